//! Loops and stalls that would keep a leader from being established.

use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Instant;

/// This many connections in a row without a fault count as a livelock, which would take minutes to wait out.
const CONNECTIONS_MAX: u32 = 1_000;

/// A server connects to another.
pub(crate) struct Connect {
    pub(crate) from: Member,
    pub(crate) to: Member,
    /// How many connections the servers have made since the last fault.
    pub(crate) count: u32,
}

fn connections_last(&Connect { from, to, count }: &Connect) -> Outcome {
    ensure!(
        count <= CONNECTIONS_MAX,
        "a connection to last while nothing fails",
        "{from} reconnecting to {to} again and again"
    );
    Ok(())
}

/// A learner whose connection was refused has not tried again.
pub(crate) struct RefusedConnection {
    pub(crate) at: Instant,
    pub(crate) now: Instant,
    pub(crate) tick: Duration,
}

fn retries_or_gives_up(&RefusedConnection { at, now, tick }: &RefusedConnection) -> Outcome {
    ensure!(now <= at + 2 * tick, "it to reconnect or give up", "it idle after a refused connection");
    Ok(())
}

/// A core's timer expires.
pub(crate) struct TimerExpiry {
    /// How many times in a row one has expired without time passing.
    pub(crate) repeats: usize,
}

fn time_passes(&TimerExpiry { repeats }: &TimerExpiry) -> Outcome {
    ensure!(repeats < 20, "time to pass", "a timer that keeps expiring at the same instant");
    Ok(())
}

checks! {
    Connect: ["zab/liveness/1" => connections_last];
    RefusedConnection: ["zab/liveness/1" => retries_or_gives_up];
    TimerExpiry: ["zab/liveness/1" => time_passes];
}
