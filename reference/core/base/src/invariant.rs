//! Assertions that name their clause, and stay on in release builds.

use core::fmt;

/// Panics unless the condition holds. Takes the condition, its clause in `specs/`, and what was found, as for
/// `format!`.
///
/// Use it only for what a core guarantees whatever its peers send. Anything else is an
/// [`InvalidMessage`](crate::InvalidMessage).
#[doc(hidden)]
#[macro_export]
macro_rules! invariant {
    ($holds:expr, $clause:literal, $($found:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            $crate::broken_invariant($clause, format_args!($($found)+));
        }
    }};
}

/// Not inlined, so that an assertion that holds costs only its comparison.
#[doc(hidden)]
#[cold]
#[inline(never)]
#[track_caller]
pub fn broken_invariant(clause: &str, found: fmt::Arguments<'_>) -> ! {
    panic!("broken invariant {clause}: {found}")
}
