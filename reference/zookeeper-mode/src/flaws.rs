//! Historic bugs of ZooKeeper-mode brokers, each expressed as a change to the rules.

use highwater_core::Flaw;

use crate::rules::{EpochSource, NodeOwner, Reelection, RequestFence, Rules, StaleVersion, TreeFence};

/// The flaws, in the order of their ids, named as in `specs/flaws`.
pub const FLAWS: &[Flaw<Rules>] = &[
    Flaw {
        id: "B23",
        name: "requests-without-controller-epoch",
        change: |rules| rules.request_fence = RequestFence::Absent,
    },
    Flaw {
        id: "B24",
        name: "zombie-adopts-epoch",
        change: |rules| rules.epoch_source = EpochSource::Watched,
    },
    Flaw {
        id: "B25",
        name: "writes-without-epoch-version",
        change: |rules| rules.tree_fence = TreeFence::Absent,
    },
    Flaw {
        id: "B27",
        name: "version-never-refreshed",
        change: |rules| rules.stale_version = StaleVersion::IsKept,
    },
    Flaw {
        id: "D11",
        name: "own-old-node-is-success",
        change: |rules| rules.node_owner = NodeOwner::BrokerId,
    },
    Flaw { id: "D12", name: "elected-twice", change: |rules| rules.reelection = Reelection::TriesAgain },
];
