//! Consumers' fetches whose records stay in the segment files, for a driver that sends them from there.

use highwater_core::Token;
use highwater_log::FileRange;
use highwater_log::disk::Disk;

use crate::Node;

/// The records that a fetch left in files, each with the index of its partition in the response.
pub type FetchRanges = Vec<(usize, FileRange)>;

impl<D: Disk> Node<D> {
    /// Lets the fetch that is about to arrive with this token leave large reads in their files. Its response then has
    /// no bytes for those partitions. Call [`Node::take_ranges`] when the fetch is answered or forgotten.
    pub fn allow_ranges(&mut self, token: Token) {
        self.ports.ranges.insert(token, Vec::new());
    }

    /// Takes the records that belong to the response with this token.
    pub fn take_ranges(&mut self, token: Token) -> FetchRanges {
        self.ports.ranges.remove(&token).unwrap_or_default()
    }
}
