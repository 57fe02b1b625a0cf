//! Counts the messages from other nodes that were refused as invalid, and logs some of them.

use std::fmt::Display;

use highwater_core::Instant;
use highwater_log::disk::Disk;

use super::{OwnerAction, QuorumLog};

impl<D: Disk> QuorumLog<D> {
    /// How many messages it has refused as invalid since it was opened.
    pub fn invalid_messages(&self) -> u64 {
        self.invalid.count()
    }

    /// Counts an invalid message, and reports it unless there have been too many lately.
    pub(super) fn report_invalid(&mut self, now: Instant, what: impl Display) {
        self.left.extend(self.invalid.record(now, &what).map(OwnerAction::Report));
    }
}
