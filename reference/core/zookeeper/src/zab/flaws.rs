//! Historic bugs, each a change to the rules.

use super::{
    Commits, EpochProposal, EpochWrite, FailedSync, Forwarding, Rules, SettledVotes, SyncFlush, VoteOrder,
};
use crate::Flaw;

/// The flaws, sorted by id and named as in `specs/flaws`.
pub const FLAWS: &[Flaw<Rules>] = &[
    Flaw {
        id: "C01",
        name: "vote-order-not-total",
        change: |rules| rules.vote_order = VoteOrder::ServerBeforeEpoch,
    },
    Flaw { id: "C02", name: "elected-in-an-old-round", change: |rules| rules.elected_round = false },
    Flaw {
        id: "C05",
        name: "settled-votes-compared-whole",
        change: |rules| rules.settled_votes = SettledVotes::Identical,
    },
    Flaw { id: "C06", name: "observer-counted", change: |rules| rules.observers_apart = false },
    Flaw { id: "C08", name: "diff-without-truncation", change: |rules| rules.truncation = false },
    Flaw {
        id: "C11",
        name: "half-applied-snapshot",
        change: |rules| rules.failed_sync = FailedSync::MemoryCounts,
    },
    Flaw {
        id: "C13",
        name: "new-leader-acked-from-memory",
        change: |rules| rules.sync_flush = SyncFlush::AtUpToDate,
    },
    Flaw {
        id: "C13b",
        name: "new-leader-acked-before-flush",
        change: |rules| rules.sync_flush = SyncFlush::InItsOwnTime,
    },
    Flaw {
        id: "C14",
        name: "epoch-before-transactions",
        change: |rules| rules.epoch_write = EpochWrite::BeforeTransactions,
    },
    Flaw { id: "C16", name: "hole-passed-on", change: |rules| rules.sync_listed = false },
    Flaw { id: "C23", name: "epoch-not-stored-first", change: |rules| rules.epoch_stored_first = false },
    Flaw {
        id: "C24",
        name: "epoch-at-up-to-date",
        change: |rules| rules.epoch_write = EpochWrite::AtUpToDate,
    },
    Flaw {
        id: "C25",
        name: "epoch-not-raised",
        change: |rules| rules.epoch_proposal = EpochProposal::NotBelowAll,
    },
    Flaw { id: "C26", name: "no-epoch-quorum", change: |rules| rules.epoch_quorum = false },
    Flaw { id: "C30", name: "counter-overflow", change: |rules| rules.counter_limit = false },
    Flaw { id: "C31", name: "zxid-only", change: |rules| rules.vote_epoch = false },
    Flaw { id: "C32", name: "proposals-since-ack", change: |rules| rules.forwarding = Forwarding::SinceAck },
    Flaw { id: "C34", name: "commits-since-ack", change: |rules| rules.commits = Commits::SinceAck },
    Flaw { id: "E60", name: "votes-of-any-round", change: |rules| rules.vote_round = false },
    Flaw { id: "E61", name: "epoch-before-quorum", change: |rules| rules.introduction_quorum = false },
    Flaw { id: "E62", name: "history-owed", change: |rules| rules.sync_acknowledged = false },
    Flaw {
        id: "E63",
        name: "server-before-history",
        change: |rules| rules.vote_order = VoteOrder::ServerBeforeZxid,
    },
    Flaw { id: "E64", name: "notified-once", change: |rules| rules.notified_again = false },
    Flaw { id: "E65", name: "whole-tree-always", change: |rules| rules.difference = false },
    Flaw { id: "E66", name: "leads-before-sync", change: |rules| rules.history_quorum = false },
];
