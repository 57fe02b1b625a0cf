//! The transactions that leaders have proposed.

use std::collections::BTreeMap;

use highwater_conformance_suite::scenario::Member;

/// An epoch that a quorum has acknowledged.
pub(crate) struct Epoch {
    pub(crate) leader: Member,
    /// Where the leader's log ended when the epoch began, and where it ends now.
    pub(crate) initial: u64,
    pub(crate) last: u64,
}

/// All proposed transactions. Each has one predecessor, so they form a tree.
#[derive(Default)]
pub(crate) struct Proposals {
    pub(crate) epochs: BTreeMap<u64, Epoch>,
}

impl Proposals {
    /// Where the history that an epoch began with ends.
    pub(crate) fn initial(&self, epoch: u64) -> u64 {
        self.epochs.get(&epoch).map_or(0, |epoch| epoch.initial)
    }

    /// The predecessor of a transaction, if it was proposed.
    pub(crate) fn before(&self, zxid: u64) -> Option<u64> {
        let epoch = self.epochs.get(&(zxid >> 32)).filter(|epoch| zxid <= epoch.last)?;
        Some(if zxid as u32 <= 1 { epoch.initial } else { zxid - 1 })
    }

    /// Whether the history that ends with `last` contains `zxid`.
    pub(crate) fn contains(&self, mut last: u64, zxid: u64) -> bool {
        while last >> 32 > zxid >> 32 {
            last = self.initial(last >> 32);
        }
        zxid <= last
    }
}
