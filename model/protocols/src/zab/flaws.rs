//! Historical bugs and harmless controls, each a change to the rules.

use super::rules::{
    Bounds, Commits, EpochProposal, EpochWrite, FailedSync, Forwarding, LastZxid, Oracle, RepeatedProposal,
    Rules, SyncFlush, VoteOrder,
};
use crate::family::{Break, Control, Flaw};

/// The flaws, ordered by id. Each has the smallest bounds at which it shows.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    Flaw {
        id: "C01",
        name: "vote-order-not-total",
        summary: "with equal zxids the higher server id wins regardless of epoch, and two servers swap votes for ever",
        rule: "vote-order",
        change: |rules| rules.vote_order = VoteOrder::ServerBeforeEpoch,
        bounds: |bounds| {
            bounds.transactions = 0;
        },
        breaks: &[
            Break { claim: "leader-established", steps: 17 },
            Break { claim: "elected-most-recent", steps: 2 },
        ],
        keeps: &[],
        legal: false,
        grain: Some("full-election"),
        source: "ZOOKEEPER-1419",
    },
    Flaw {
        id: "C08",
        name: "diff-without-truncation",
        summary: "a leader sends a DIFF to a learner that has a stale proposal from an older epoch, and the learner keeps that proposal",
        rule: "truncation",
        change: |rules| rules.truncation = false,
        bounds: |bounds| {
            bounds.transactions = 2;
        },
        breaks: &[Break { claim: "process-consistency", steps: 23 }],
        keeps: &[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "committed-durable",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1154, 1156",
    },
    Flaw {
        id: "C11",
        name: "half-applied-snapshot",
        summary: "a learner that loses its leader after SNAP relies on state that is only in memory, and a crash loses it",
        rule: "failed-sync",
        change: |rules| rules.failed_sync = FailedSync::MemoryCounts,
        bounds: |bounds| {
            bounds.transactions = 2;
            bounds.restarts = 1;
            bounds.snapshots = 1;
        },
        breaks: &[
            Break { claim: "process-consistency", steps: 26 },
            Break { claim: "leader-log-completeness", steps: 29 },
            Break { claim: "primary-order", steps: 26 },
            Break { claim: "committed-durable", steps: 17 },
        ],
        keeps: &[
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-3642, 2872",
    },
    Flaw {
        id: "C13",
        name: "new-leader-acked-from-memory",
        summary: "a learner acknowledges NEWLEADER before it has written what it was sent",
        rule: "sync-flush",
        change: |rules| rules.sync_flush = SyncFlush::AtUpToDate,
        bounds: |bounds| {
            bounds.epochs = 3;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 18 },
            Break { claim: "committed-log-monotonicity", steps: 20 },
            Break { claim: "committed-durable", steps: 12 },
        ],
        keeps: &[
            "process-consistency",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-3911, 3023",
    },
    Flaw {
        id: "C13b",
        name: "new-leader-acked-before-flush",
        summary: "a learner acknowledges NEWLEADER when what it was sent is written, but not flushed",
        rule: "sync-flush",
        change: |rules| rules.sync_flush = SyncFlush::InItsOwnTime,
        bounds: |bounds| {
            bounds.epochs = 3;
            bounds.restarts = 1;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 18 },
            Break { claim: "committed-log-monotonicity", steps: 20 },
            Break { claim: "committed-durable", steps: 12 },
        ],
        keeps: &[
            "process-consistency",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-4646",
    },
    Flaw {
        id: "C14",
        name: "epoch-before-transactions",
        summary: "a learner writes its current epoch first, and crashes before it has the transactions",
        rule: "epoch-after-transactions",
        change: |rules| rules.epoch_write = EpochWrite::BeforeTransactions,
        bounds: |bounds| {
            bounds.epochs = 3;
            bounds.restarts = 1;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 21 },
            Break { claim: "committed-log-monotonicity", steps: 19 },
            Break { claim: "committed-durable", steps: 19 },
        ],
        keeps: &[
            "process-consistency",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-4643, 4785",
    },
    Flaw {
        id: "C16",
        name: "hole-passed-on",
        summary: "when a server synchronises others, it omits transactions that it got by synchronisation itself",
        rule: "sync-listed",
        change: |rules| rules.sync_listed = false,
        bounds: |bounds| {
            bounds.epochs = 3;
            bounds.transactions = 2;
            bounds.counter = 1;
        },
        breaks: &[
            Break { claim: "process-consistency", steps: 22 },
            Break { claim: "committed-durable", steps: 21 },
        ],
        keeps: &[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-4925",
    },
    Flaw {
        id: "C18",
        name: "last-zxid-from-diff",
        summary: "a learner that loses its leader after the first packet of a DIFF believes that it has everything",
        rule: "last-zxid",
        change: |rules| rules.last_zxid = LastZxid::OfDiff,
        bounds: |bounds| {
            bounds.transactions = 2;
        },
        breaks: &[
            Break { claim: "process-consistency", steps: 23 },
            Break { claim: "leader-log-completeness", steps: 26 },
            Break { claim: "committed-log-monotonicity", steps: 24 },
            Break { claim: "primary-order", steps: 23 },
            Break { claim: "committed-durable", steps: 17 },
        ],
        keeps: &["established-leader-unique", "epoch-proposed-once", "integrity", "stream-continuous"],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-2355",
    },
    Flaw {
        id: "C23",
        name: "epoch-not-stored-first",
        summary: "a leader proposes an epoch without storing it, and after it fails the same epoch is proposed again",
        rule: "epoch-stored-first",
        change: |rules| rules.epoch_stored_first = false,
        bounds: |_| {},
        breaks: &[
            Break { claim: "established-leader-unique", steps: 11 },
            Break { claim: "committed-log-monotonicity", steps: 19 },
            Break { claim: "epoch-proposed-once", steps: 5 },
            Break { claim: "committed-durable", steps: 19 },
        ],
        keeps: &[
            "process-consistency",
            "leader-log-completeness",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1291",
    },
    Flaw {
        id: "C24",
        name: "epoch-at-up-to-date",
        summary: "a learner stores its current epoch only at UPTODATE, so it can help establish a leader and then forget that epoch",
        rule: "epoch-at-new-leader",
        change: |rules| rules.epoch_write = EpochWrite::AtUpToDate,
        bounds: |bounds| {
            bounds.epochs = 3;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 20 },
            Break { claim: "committed-log-monotonicity", steps: 21 },
            Break { claim: "committed-durable", steps: 18 },
        ],
        keeps: &[
            "process-consistency",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1282",
    },
    Flaw {
        id: "C25",
        name: "epoch-not-raised",
        summary: "a leader proposes an epoch that its follower has already accepted from another leader",
        rule: "epoch-beyond-all",
        change: |rules| rules.epoch_proposal = EpochProposal::NotBelowAll,
        bounds: |_| {},
        breaks: &[Break { claim: "epoch-proposed-once", steps: 5 }],
        keeps: &[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "primary-order",
            "integrity",
            "committed-durable",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1343",
    },
    Flaw {
        id: "C26",
        name: "no-epoch-quorum",
        summary: "a leader proceeds before anyone has acknowledged its epoch",
        rule: "epoch-quorum",
        change: |rules| rules.epoch_quorum = false,
        bounds: |_| {},
        breaks: &[
            Break { claim: "established-leader-unique", steps: 13 },
            Break { claim: "leader-log-completeness", steps: 23 },
            Break { claim: "committed-log-monotonicity", steps: 17 },
            Break { claim: "committed-durable", steps: 17 },
        ],
        keeps: &[
            "process-consistency",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1192",
    },
    Flaw {
        id: "C30",
        name: "counter-overflow",
        summary: "the counter of a zxid overflows into the epoch",
        rule: "counter-limit",
        change: |rules| rules.counter_limit = false,
        bounds: |bounds| {
            bounds.epochs = 1;
            bounds.transactions = 2;
            bounds.counter = 1;
        },
        breaks: &[Break { claim: "integrity", steps: 13 }],
        keeps: &[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "committed-durable",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-1277",
    },
    Flaw {
        id: "C31",
        name: "zxid-only",
        summary: "histories are compared by zxid alone, so an abandoned history beats a committed one",
        rule: "vote-epoch",
        change: |rules| rules.vote_epoch = false,
        bounds: |bounds| {
            bounds.epochs = 4;
            bounds.transactions = 2;
            bounds.counter = 1;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 25 },
            Break { claim: "process-consistency", steps: 25 },
            Break { claim: "committed-log-monotonicity", steps: 24 },
            Break { claim: "committed-durable", steps: 23 },
        ],
        keeps: &[
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "ZOOKEEPER-335, 1081, 1082",
    },
    Flaw {
        id: "C32",
        name: "proposals-since-ack",
        summary: "a joining learner misses the proposals made before it acknowledges NEWLEADER",
        rule: "proposals-since-sync",
        change: |rules| rules.forwarding = Forwarding::SinceAck,
        bounds: |bounds| {
            bounds.epochs = 1;
            bounds.transactions = 2;
        },
        breaks: &[
            Break { claim: "process-consistency", steps: 21 },
            Break { claim: "primary-order", steps: 21 },
            Break { claim: "committed-durable", steps: 19 },
            Break { claim: "stream-continuous", steps: 17 },
        ],
        keeps: &[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "integrity",
        ],
        legal: false,
        grain: None,
        source: "Zab, step 2.2 and the TLA+ specification's issue 1",
    },
    Flaw {
        id: "C33",
        name: "repeated-proposal-refused",
        summary: "a joining learner is sent a transaction twice, and refuses it",
        rule: "repeated-proposal",
        change: |rules| {
            rules.forwarding = Forwarding::Overlapping;
            rules.repeated_proposal = RepeatedProposal::Refused;
        },
        bounds: |bounds| {
            bounds.epochs = 1;
        },
        breaks: &[Break { claim: "stream-continuous", steps: 17 }],
        keeps: &[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "committed-durable",
        ],
        legal: false,
        grain: None,
        source: "the TLA+ specification's issue 2",
    },
    Flaw {
        id: "C34",
        name: "commits-since-ack",
        summary: "a joining learner misses the commits between its synchronisation and its acknowledgement",
        rule: "commits-since-sync",
        change: |rules| rules.commits = Commits::SinceAck,
        bounds: |bounds| {
            bounds.epochs = 1;
            bounds.transactions = 2;
        },
        breaks: &[Break { claim: "stream-continuous", steps: 22 }],
        keeps: &[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "committed-durable",
        ],
        legal: false,
        grain: None,
        source: "the TLA+ specification's issue 3",
    },
    Flaw {
        id: "C35",
        name: "ack-outlives-truncation",
        summary: "a leader counts the acknowledgement of a follower that it has since told to truncate the transaction",
        rule: "acks-end",
        change: |rules| rules.acks_end = false,
        bounds: |bounds| {
            bounds.restarts = 1;
        },
        breaks: &[
            Break { claim: "leader-log-completeness", steps: 21 },
            Break { claim: "committed-log-monotonicity", steps: 23 },
            Break { claim: "committed-durable", steps: 15 },
        ],
        keeps: &[
            "process-consistency",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ],
        legal: false,
        grain: None,
        source: "found by this model, in Leader.processAck and LearnerHandler.syncFollower",
    },
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[
    Control {
        name: "anybody-may-lead",
        summary: "the election picks a leader whose history is older than its followers'. Discovery rejects \
            them, so it gets no quorum: safety does not depend on the election",
        change: |rules| rules.oracle = Oracle::Anybody,
        bounds: |bounds| {
            bounds.epochs = 3;
            bounds.transactions = 2;
        },
    },
    Control {
        name: "proposals-overlap",
        summary: "a joining learner is sent a transaction twice, and ignores it the second time (half of C33)",
        change: |rules| rules.forwarding = Forwarding::Overlapping,
        bounds: |bounds| bounds.transactions = 2,
    },
];
