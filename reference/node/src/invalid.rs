//! Counts the messages from other nodes that were refused as invalid, and logs some of them.

use std::fmt::Display;

use highwater_log::disk::Disk;

use crate::Node;
use crate::ports::Ports;

impl Ports {
    /// Counts an invalid message, and reports it unless there have been too many lately.
    pub(crate) fn report_invalid(&mut self, what: impl Display) {
        if let Some(line) = self.invalid.record(self.now, &what) {
            self.report(line);
        }
    }
}

impl<D: Disk> Node<D> {
    /// How many messages from other nodes it has refused as invalid since it started.
    pub fn invalid_messages(&self) -> u64 {
        self.ports.invalid.count() + self.metadata.quorum.invalid_messages()
    }
}
