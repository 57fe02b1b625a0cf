//! Changes to a node's log.

use std::fmt::{self, Display};

use super::state::NodeState;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::Entry;
use crate::{checks, ensure};

/// A step has changed a node's log.
pub(crate) struct LogChange<'a> {
    pub(crate) node: Member,
    pub(crate) before: &'a NodeState,
    pub(crate) after: &'a NodeState,
    /// If the step delivered records, the epoch in which they were sent.
    pub(crate) sent_in: Option<u64>,
    pub(crate) is_restart: bool,
    /// The first record seen anywhere with the offset and epoch of the log's last one.
    pub(crate) first_seen: Option<&'a Entry>,
    /// Its state when it last acknowledged its log to its leader.
    pub(crate) acknowledged: Option<&'a NodeState>,
}

impl Display for LogChange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, before, after, .. } = self;
        write!(f, "{node} in epoch {}, going from {} to {}", after.epoch, before.log_text(), after.log_text())
    }
}

impl LogChange<'_> {
    fn drops_acknowledged(&self) -> bool {
        self.acknowledged.is_some_and(|state| {
            state.epoch == self.after.epoch
                && state.is_prefix_of(self.before)
                && !state.is_prefix_of(self.after)
        })
    }
}

fn older_epoch_is_ignored(change: &LogChange<'_>) -> Outcome {
    let Some(epoch) = change.sent_in else { return Ok(()) };
    ensure!(epoch >= change.before.epoch, "a message of epoch {epoch} to be ignored", "{change}");
    Ok(())
}

fn no_record_of_a_later_epoch(change: &LogChange<'_>) -> Outcome {
    ensure!(
        change.after.log.last().is_none_or(|last| last.epoch <= change.after.epoch),
        "no entry of a later epoch than its own",
        "{change}"
    );
    Ok(())
}

fn offset_and_epoch_identify_a_record(change: &LogChange<'_>) -> Outcome {
    ensure!(
        change.first_seen.is_none_or(|first| change.after.log.last() == Some(first)),
        "the entry that had this offset and epoch before",
        "{change}"
    );
    Ok(())
}

fn acknowledged_records_survive_a_restart(change: &LogChange<'_>) -> Outcome {
    ensure!(
        !(change.is_restart && change.drops_acknowledged()),
        "what it has acknowledged to survive a restart",
        "{change}"
    );
    Ok(())
}

/// A snapshot may replace a log that the leader has not counted yet. If it has counted it, an invariant catches
/// that.
fn acknowledged_records_are_kept(change: &LogChange<'_>) -> Outcome {
    let has_installed = change.after.log_start > change.before.log_start;
    ensure!(
        change.is_restart || has_installed || !change.drops_acknowledged(),
        "it to keep what it has acknowledged to the leader of that epoch",
        "{change}"
    );
    Ok(())
}

checks! {
    LogChange<'_>: [
        "kraft/fetch/2" => older_epoch_is_ignored,
        "kraft/fetch/6" => no_record_of_a_later_epoch,
        "kraft/safety/3" => offset_and_epoch_identify_a_record,
        "kraft/flush/1" => acknowledged_records_survive_a_restart,
        "kraft/fetch/4" => acknowledged_records_are_kept,
    ];
}
