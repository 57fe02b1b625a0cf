//! Timers.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};

/// A timer of a core has expired.
pub(crate) struct Timers {
    /// How many have expired before it at the same instant.
    pub(crate) expired_at_once: usize,
}

fn time_passes(timers: &Timers) -> Outcome {
    ensure!(timers.expired_at_once < 20, "time to pass", "a timer that keeps expiring at the same instant");
    Ok(())
}

checks! {
    Timers: ["kraft/liveness/1" => time_passes];
}
