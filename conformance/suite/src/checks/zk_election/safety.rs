//! The safety properties.

use crate::checks::Outcome;
use crate::targets::ensemble::LeadershipInterval;
use crate::{checks, ensure};

/// Two intervals in which a candidate believed that it led, in order of their start.
pub(crate) struct Succession<'a> {
    pub(crate) earlier: &'a LeadershipInterval,
    pub(crate) later: &'a LeadershipInterval,
    /// Whether the session behind each was forcibly expired.
    pub(crate) is_earlier_expired: bool,
    pub(crate) is_later_expired: bool,
}

fn tokens_grow(&Succession { earlier, later, is_later_expired, .. }: &Succession<'_>) -> Outcome {
    // A client cut off for the expiry may reconnect to its session just before it ends, and still lead just
    // after.
    ensure!(
        earlier.token <= later.token || is_later_expired,
        "a greater token for each new leader",
        "{} leading with the token {:#x} after {} with {:#x}",
        later.client,
        later.token,
        earlier.client,
        earlier.token
    );
    Ok(())
}

fn one_live_leader(succession: &Succession<'_>) -> Outcome {
    let &Succession { earlier, later, is_earlier_expired, is_later_expired } = succession;
    let overlaps = earlier.until.is_none_or(|until| until > later.from);
    ensure!(
        !overlaps || earlier.client == later.client || is_earlier_expired || is_later_expired,
        "the first to have stopped before",
        "{} and {}, both leading",
        earlier.client,
        later.client
    );
    Ok(())
}

checks! {
    Succession<'_>: ["zk-election/safety/1" => tokens_grow, "zk-election/safety/2" => one_live_leader];
}
