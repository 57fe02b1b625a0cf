//! The parts that several observations have in common.

mod disk;
mod proposals;

use highwater_conformance_suite::checks::zab::is_quorum;
use highwater_conformance_suite::scenario::Member;
use highwater_core::Zxid;

pub(crate) use disk::{Disk, number};
pub(crate) use proposals::{Epoch, Proposals};

/// The voters of an ensemble. Like other sets of servers, it has one [`bit`] for each.
#[derive(Clone, Copy, Default)]
pub(crate) struct Voters(u64);

pub(crate) fn bit(node: Member) -> u64 {
    1 << (node.0 % 64)
}

impl Voters {
    pub(crate) fn new(voters: impl IntoIterator<Item = Member>) -> Self {
        Self(voters.into_iter().fold(0, |set, node| set | bit(node)))
    }

    pub(crate) fn has(self, node: Member) -> bool {
        self.0 & bit(node) != 0
    }

    pub(crate) fn count(self) -> usize {
        self.0.count_ones() as usize
    }

    /// How many of the servers are voters.
    pub(crate) fn among(self, servers: u64) -> usize {
        (self.0 & servers).count_ones() as usize
    }

    pub(crate) fn is_quorum(self, servers: u64) -> bool {
        is_quorum(self.among(servers), self.count())
    }
}

/// A zxid as one number.
pub(crate) fn wide(zxid: Zxid) -> u64 {
    (zxid.epoch as u64) << 32 | zxid.counter as u64
}
