//! The errors that faults may cause.

use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{Index, Seen};

/// A coordinator gets these from its own log. They do not make its clients look for another coordinator.
const OF_THE_LOG: [&str; 3] =
    ["NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND"];

pub(super) fn coordinators_translate_log_errors(index: &Index<'_>) -> Checked {
    for group in index.groups.values() {
        group.joins.iter().chain(&group.syncs).try_for_each(is_translated)?;
        group.consumer_heartbeats.iter().try_for_each(is_translated)?;
        group.commits.iter().try_for_each(is_translated)?;
    }
    index.inits.values().flatten().try_for_each(is_translated)?;
    index.transactions.all.iter().flat_map(|one| &one.ends).try_for_each(is_translated)
}

fn is_translated<T>(one: &Seen<'_, T>) -> Checked {
    let error = one.error.as_deref().unwrap_or_default();
    ensure!(
        !OF_THE_LOG.contains(&error),
        [*one],
        "NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE",
        "the coordinator {} responded with {error}",
        one.place()
    );
    Ok(())
}
