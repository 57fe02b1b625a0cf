//! Historical bugs and harmless controls, each a change to the rules.

use super::rules::{Bounds, Forwarding, Oracle, RULES, Rules, SyncFlush};
use crate::family::tables::after;
use crate::family::{Control, Flaw};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// The properties that still hold if a committed transaction is lost.
const KEPT_IF_COMMIT_IS_LOST: &[&str] = &[
    "process-consistency",
    "established-leader-unique",
    "epoch-proposed-once",
    "primary-order",
    "integrity",
    "stream-continuous",
];

/// The properties that still hold if only `stream-continuous` is violated.
const KEPT_IF_STREAM_BREAKS: &[&str] = &[
    "process-consistency",
    "leader-log-completeness",
    "committed-log-monotonicity",
    "established-leader-unique",
    "epoch-proposed-once",
    "primary-order",
    "integrity",
    "committed-durable",
];

/// The flaws, ordered by id. Each has the smallest bounds at which it shows.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("C01", "vote-order-not-total", "vote-order")
        .summary("with equal zxids the higher server id wins regardless of epoch, and two servers swap votes for ever")
        .source("ZOOKEEPER-1419")
        .granularity("full-election")
        .bounds(|bounds| bounds.transactions = 0)
        .breaks(&[after(17, "leader-established"), after(2, "elected-most-recent")]),
    flaw("C08", "diff-without-truncation", "truncation")
        .summary("a leader sends a DIFF to a learner that has a stale proposal from an older epoch, and the learner keeps that proposal")
        .source("ZOOKEEPER-1154, 1156")
        .bounds(|bounds| bounds.transactions = 2)
        .breaks(&[after(23, "process-consistency")])
        .keeps(&[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "committed-durable",
            "stream-continuous",
        ]),
    flaw("C11", "half-applied-snapshot", "failed-sync")
        .summary("a learner that loses its leader after SNAP relies on state that is only in memory, and a crash loses it")
        .source("ZOOKEEPER-3642, 2872")
        .bounds(|bounds| *bounds = Bounds { transactions: 2, restarts: 1, snapshots: 1, ..*bounds })
        .breaks(&[
            after(26, "process-consistency"),
            after(29, "leader-log-completeness"),
            after(26, "primary-order"),
            after(17, "committed-durable"),
        ])
        .keeps(&[
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "integrity",
            "stream-continuous",
        ]),
    flaw("C13", "new-leader-acked-from-memory", "sync-flush")
        .summary("a learner acknowledges NEWLEADER before it has written what it was sent")
        .source("ZOOKEEPER-3911, 3023")
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[
            after(18, "leader-log-completeness"),
            after(20, "committed-log-monotonicity"),
            after(12, "committed-durable"),
        ])
        .keeps(KEPT_IF_COMMIT_IS_LOST),
    flaw("C13b", "new-leader-acked-before-flush", "sync-flush")
        .summary("a learner acknowledges NEWLEADER when what it was sent is written, but not flushed")
        .source("ZOOKEEPER-4646")
        .change(|rules| rules.sync_flush = SyncFlush::InItsOwnTime)
        .bounds(|bounds| *bounds = Bounds { epochs: 3, restarts: 1, ..*bounds })
        .breaks(&[
            after(18, "leader-log-completeness"),
            after(20, "committed-log-monotonicity"),
            after(12, "committed-durable"),
        ])
        .keeps(KEPT_IF_COMMIT_IS_LOST),
    flaw("C14", "epoch-before-transactions", "epoch-after-transactions")
        .summary("a learner writes its current epoch first, and crashes before it has the transactions")
        .source("ZOOKEEPER-4643, 4785")
        .bounds(|bounds| *bounds = Bounds { epochs: 3, restarts: 1, ..*bounds })
        .breaks(&[
            after(21, "leader-log-completeness"),
            after(19, "committed-log-monotonicity"),
            after(19, "committed-durable"),
        ])
        .keeps(KEPT_IF_COMMIT_IS_LOST),
    flaw("C16", "hole-passed-on", "sync-listed")
        .summary("when a server synchronises others, it omits transactions that it got by synchronisation itself")
        .source("ZOOKEEPER-4925")
        .bounds(|bounds| *bounds = Bounds { epochs: 3, transactions: 2, counter: 1, ..*bounds })
        .breaks(&[after(22, "process-consistency"), after(21, "committed-durable")])
        .keeps(&[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ]),
    flaw("C18", "last-zxid-from-diff", "last-zxid")
        .summary("a learner that loses its leader after the first packet of a DIFF believes that it has everything")
        .source("ZOOKEEPER-2355")
        .bounds(|bounds| bounds.transactions = 2)
        .breaks(&[
            after(23, "process-consistency"),
            after(26, "leader-log-completeness"),
            after(24, "committed-log-monotonicity"),
            after(23, "primary-order"),
            after(17, "committed-durable"),
        ])
        .keeps(&["established-leader-unique", "epoch-proposed-once", "integrity", "stream-continuous"]),
    flaw("C23", "epoch-not-stored-first", "epoch-stored-first")
        .summary("a leader proposes an epoch without storing it, and after it fails the same epoch is proposed again")
        .source("ZOOKEEPER-1291")
        .breaks(&[
            after(11, "established-leader-unique"),
            after(19, "committed-log-monotonicity"),
            after(5, "epoch-proposed-once"),
            after(19, "committed-durable"),
        ])
        .keeps(&[
            "process-consistency",
            "leader-log-completeness",
            "primary-order",
            "integrity",
            "stream-continuous",
        ]),
    flaw("C24", "epoch-at-up-to-date", "epoch-at-new-leader")
        .summary("a learner stores its current epoch only at UPTODATE, so it can help establish a leader and then forget that epoch")
        .source("ZOOKEEPER-1282")
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[
            after(20, "leader-log-completeness"),
            after(21, "committed-log-monotonicity"),
            after(18, "committed-durable"),
        ])
        .keeps(KEPT_IF_COMMIT_IS_LOST),
    flaw("C25", "epoch-not-raised", "epoch-beyond-all")
        .summary("a leader proposes an epoch that its follower has already accepted from another leader")
        .source("ZOOKEEPER-1343")
        .breaks(&[after(5, "epoch-proposed-once")])
        .keeps(&[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "primary-order",
            "integrity",
            "committed-durable",
            "stream-continuous",
        ]),
    flaw("C26", "no-epoch-quorum", "epoch-quorum")
        .summary("a leader proceeds before anyone has acknowledged its epoch")
        .source("ZOOKEEPER-1192")
        .breaks(&[
            after(13, "established-leader-unique"),
            after(23, "leader-log-completeness"),
            after(17, "committed-log-monotonicity"),
            after(17, "committed-durable"),
        ])
        .keeps(&[
            "process-consistency",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ]),
    flaw("C30", "counter-overflow", "counter-limit")
        .summary("the counter of a zxid overflows into the epoch")
        .source("ZOOKEEPER-1277")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, transactions: 2, counter: 1, ..*bounds })
        .breaks(&[after(13, "integrity")])
        .keeps(&[
            "process-consistency",
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "committed-durable",
            "stream-continuous",
        ]),
    flaw("C31", "zxid-only", "vote-epoch")
        .summary("histories are compared by zxid alone, so an abandoned history beats a committed one")
        .source("ZOOKEEPER-335, 1081, 1082")
        .bounds(|bounds| *bounds = Bounds { epochs: 4, transactions: 2, counter: 1, ..*bounds })
        .breaks(&[
            after(25, "leader-log-completeness"),
            after(25, "process-consistency"),
            after(24, "committed-log-monotonicity"),
            after(23, "committed-durable"),
        ])
        .keeps(&[
            "established-leader-unique",
            "epoch-proposed-once",
            "primary-order",
            "integrity",
            "stream-continuous",
        ]),
    flaw("C32", "proposals-since-ack", "proposals-since-sync")
        .summary("a joining learner misses the proposals made before it acknowledges NEWLEADER")
        .source("Zab, step 2.2 and the TLA+ specification's issue 1")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, transactions: 2, ..*bounds })
        .breaks(&[
            after(21, "process-consistency"),
            after(21, "primary-order"),
            after(19, "committed-durable"),
            after(17, "stream-continuous"),
        ])
        .keeps(&[
            "leader-log-completeness",
            "committed-log-monotonicity",
            "established-leader-unique",
            "epoch-proposed-once",
            "integrity",
        ]),
    flaw("C33", "repeated-proposal-refused", "repeated-proposal")
        .summary("a joining learner is sent a transaction twice, and refuses it")
        .source("the TLA+ specification's issue 2")
        .bounds(|bounds| bounds.epochs = 1)
        .breaks(&[after(17, "stream-continuous")])
        .keeps(KEPT_IF_STREAM_BREAKS),
    flaw("C34", "commits-since-ack", "commits-since-sync")
        .summary("a joining learner misses the commits between its synchronisation and its acknowledgement")
        .source("the TLA+ specification's issue 3")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, transactions: 2, ..*bounds })
        .breaks(&[after(22, "stream-continuous")])
        .keeps(KEPT_IF_STREAM_BREAKS),
    flaw("C35", "ack-outlives-truncation", "acks-end")
        .summary("a leader counts the acknowledgement of a follower that it has since told to truncate the transaction")
        .source("found by this model, in Leader.processAck and LearnerHandler.syncFollower")
        .bounds(|bounds| bounds.restarts = 1)
        .breaks(&[
            after(21, "leader-log-completeness"),
            after(23, "committed-log-monotonicity"),
            after(15, "committed-durable"),
        ])
        .keeps(KEPT_IF_COMMIT_IS_LOST),
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[
    Control {
        name: "anybody-may-lead",
        summary: "the election picks a leader whose history is older than its followers'. Discovery rejects \
            them, so it gets no quorum: safety does not depend on the election",
        change: |rules| rules.oracle = Oracle::Anybody,
        bounds: |bounds| *bounds = Bounds { epochs: 3, transactions: 2, ..*bounds },
    },
    Control {
        name: "proposals-overlap",
        summary: "a joining learner is sent a transaction twice, and ignores it the second time (half of C33)",
        change: |rules| rules.forwarding = Forwarding::Overlapping,
        bounds: |bounds| bounds.transactions = 2,
    },
];
