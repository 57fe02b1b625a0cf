//! What the checks find, and the macros that they are written with.

use serde::{Serialize, Serializer};

/// Operations that no correct system gives together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Anomaly {
    /// The clause in `specs/` that they violate.
    pub clause: &'static str,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
    /// The operations that show it, by their position in the history.
    #[serde(skip)]
    pub(crate) operations: Vec<usize>,
    /// Operations that help to read those, such as the topic's creation and its changes of leader.
    #[serde(skip)]
    pub(crate) context: Vec<usize>,
    /// The offset that it is about.
    #[serde(skip)]
    pub(crate) offset: Option<i64>,
    /// See [`crate::Violation::messages`].
    #[serde(skip)]
    pub(crate) messages: Vec<crate::Message>,
    /// Its place among the violations that the history states. `None` if a check found it.
    #[doc(hidden)]
    #[serde(rename = "stated", serialize_with = "is_some", skip_serializing_if = "Option::is_none")]
    pub violation: Option<usize>,
}

fn is_some<S: Serializer>(position: &Option<usize>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(position.is_some())
}

/// The result of checking a history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Findings {
    /// The gravest first. Each check reports at most one per partition, group or znode.
    pub anomalies: Vec<Anomaly>,
    /// What the history is too short to decide. With any of these it does not pass.
    pub unverified: Vec<String>,
    /// Anomalies that Kafka 4.3.1 has too. They do not change the verdict.
    pub warnings: Vec<Anomaly>,
    /// One example for each kind of cycle. Kafka permits them, so they do not change the verdict.
    pub cycles: Vec<Cycle>,
}

/// Committed transactions that fit no serial order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Cycle {
    /// `G0` if each wrote to a partition before the next. `G1c` if the second also consumed a record of the first.
    pub kind: &'static str,
    /// Their names, in order.
    pub transactions: Vec<String>,
}

impl std::fmt::Display for Cycle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<&str> =
            self.transactions.iter().chain(self.transactions.first()).map(String::as_str).collect();
        write!(f, "permitted: transactions form {} cycles, such as {}", self.kind, names.join(" → "))
    }
}

impl Anomaly {
    /// Its line in a report, if it is among the [`Findings::warnings`].
    #[doc(hidden)]
    pub fn as_warning(&self) -> String {
        format!("warning: {} (breaks {}, as Kafka 4.3.1 does)", self.found, self.clause)
    }
}

/// An entry of a table of checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Check {
    /// The clause's id.
    pub clause: &'static str,
    /// The function's path below its protocol's module, such as `records::no_record_is_skipped`.
    pub function: &'static str,
    /// The module that has the table.
    #[doc(hidden)]
    pub module: &'static str,
}

/// What a check returns. The table fills the clause in.
pub(crate) type Checked = Result<(), Box<Anomaly>>;

/// A table of checks for one kind of subject, gravest first.
pub(crate) type Table<F> = &'static [(Check, F)];

/// Builds a [`Table`]: `table!["isr/read/1" => records::below_high_watermark]`.
macro_rules! table {
    ($($clause:literal => $function:path),+ $(,)?) => {
        &[$(($crate::Check { clause: $clause, function: stringify!($function), module: module_path!() }, $function)),+]
    };
}
pub(crate) use table;

/// Fails a check unless the condition holds: `ensure!(condition, [operations] at offset, "what was expected", "what was {found}")`.
/// `at offset` is optional. Both texts are format strings. Only the condition is evaluated on success.
macro_rules! ensure {
    ($holds:expr, [$($operation:expr),+] $(at $offset:expr)?, $expected:literal, $($found:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            return Err(Box::new($crate::Anomaly {
                found: format!($($found)+),
                expected: format!($expected),
                operations: [$($crate::anomaly::Positions::positions($operation)),+].concat(),
                $(offset: Some($offset),)?
                ..$crate::Anomaly::default()
            }));
        }
    }};
}
pub(crate) use ensure;

/// Operations of a history, as `ensure!` takes them.
pub(crate) trait Positions {
    fn positions(self) -> Vec<usize>;
}

impl Positions for usize {
    fn positions(self) -> Vec<usize> {
        vec![self]
    }
}

impl<T: Positions> Positions for Option<T> {
    fn positions(self) -> Vec<usize> {
        self.map(T::positions).unwrap_or_default()
    }
}

impl<T: Positions> Positions for Vec<T> {
    fn positions(self) -> Vec<usize> {
        self.into_iter().flat_map(T::positions).collect()
    }
}
