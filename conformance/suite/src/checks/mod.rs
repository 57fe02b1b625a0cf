//! The checks of the clauses in `specs/`, as functions of what was observed.
//!
//! An observation is a plain struct that says what was seen, with as much history as its clauses need. A check is a function
//! of one observation. The table at the end of each file ([`checks!`](crate::checks!)) gives each check its clause. Players and
//! fuzzers only build observations, and call [`Observation::check`].

#[doc(hidden)]
pub mod clients;
#[doc(hidden)]
pub mod coordination;
#[doc(hidden)]
pub mod isr;
#[doc(hidden)]
pub mod kraft;
#[doc(hidden)]
pub mod live;
#[doc(hidden)]
pub mod zab;
#[doc(hidden)]
pub mod zk_election;

use std::fmt;

/// The tables of every protocol.
const ALL: &[&[&[Check]]] =
    &[clients::ALL, coordination::ALL, isr::ALL, kraft::ALL, live::ALL, zab::ALL, zk_election::ALL];

/// Every check that can apply to any target.
pub fn all() -> impl Iterator<Item = &'static Check> {
    ALL.iter().copied().flatten().copied().flatten()
}

/// The checks of a clause, such as `kraft/vote/1`.
pub fn find(clause: &str) -> impl Iterator<Item = &'static Check> {
    all().filter(move |check| check.clause == clause)
}

/// Something that was seen on a system.
pub trait Observation {
    /// Runs the checks of this kind of observation, in the order of their table.
    ///
    /// # Errors
    /// The first that fails.
    fn check(&self) -> Result<(), Violation>;
}

/// An entry of a table of checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Check {
    /// The clause's id.
    pub clause: &'static str,
    /// The type of the observation.
    pub observation: &'static str,
    /// The function's name.
    pub function: &'static str,
    /// The module that has the function.
    #[doc(hidden)]
    pub module: &'static str,
}

impl Check {
    #[doc(hidden)]
    pub const fn new(
        clause: &'static str,
        observation: &'static str,
        function: &'static str,
        module: &'static str,
    ) -> Self {
        Self { clause, observation, function, module }
    }
}

/// What a check returns.
pub type Outcome = Result<(), Mismatch>;

/// Why a check fails.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mismatch {
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
}

impl Mismatch {
    /// Says what was found, and what was expected instead.
    pub fn new(found: impl Into<String>, expected: impl Into<String>) -> Self {
        Self { found: found.into(), expected: expected.into() }
    }

    /// The violation of a clause that this is.
    pub fn of(self, clause: &'static str) -> Violation {
        Violation { invariant: clause, found: self.found, expected: self.expected }
    }
}

/// A violated clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The clause.
    pub invariant: &'static str,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
}

/// The form that [`Fault::Violated`](crate::targets::Fault::Violated) holds.
impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: found {}; expected {}", self.invariant, self.found, self.expected)
    }
}

impl From<Violation> for String {
    fn from(violation: Violation) -> Self {
        violation.to_string()
    }
}

/// Fails a check unless the condition holds: `ensure!(condition, "what was expected", "what was {found}")`. Both texts are
/// format strings, and are built only on failure.
#[macro_export]
macro_rules! ensure {
    ($holds:expr, $expected:literal, $($found:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            return Err($crate::checks::Mismatch::new(format!($($found)+), format!($expected)));
        }
    }};
}

/// The table of a file's checks: `checks! { Vote<'_>: ["kraft/vote/1" => one_vote_per_epoch]; }`. It implements
/// [`Observation`](crate::checks::Observation) for each type, and defines `CHECKS`.
#[macro_export]
macro_rules! checks {
    ($($observation:ty: [$($clause:literal => $function:path),+ $(,)?];)+) => {
        $(impl $crate::checks::Observation for $observation {
            fn check(&self) -> Result<(), $crate::checks::Violation> {
                $(if let Err(mismatch) = $function(self) {
                    return Err(mismatch.of($clause));
                })+
                Ok(())
            }
        })+

        pub(super) const CHECKS: &[$crate::checks::Check] = &[$($(
            $crate::checks::Check::new($clause, stringify!($observation), stringify!($function), module_path!()),
        )+)+];
    };
}

/// Whether a violation of this clause means that something a client saw acknowledged is gone or changed.
pub(crate) fn is_data_loss(clause: &str) -> bool {
    const OF_BROKERS: [&str; 5] =
        ["isr/safety/3", "isr/safety/4", "isr/safety/5", "isr/safety/6", "clients/group/1"];
    const OF_OTHERS: [&str; 7] = [
        "zab/safety/2",
        "zab/safety/8",
        "kraft/safety/5",
        "kraft/safety/6",
        "kraft/safety/8",
        "live/apply/1",
        "live/commit/1",
    ];
    OF_BROKERS.contains(&clause) || OF_OTHERS.contains(&clause)
}

/// Whether a stall alone can violate this clause. Two candidates lead if one is not scheduled in time to give up,
/// and a node may exit at a timeout of its own.
pub(crate) fn relies_on_clocks(clause: &str) -> bool {
    matches!(clause, "zk-election/safety/2" | "clients/recovery/2")
}
