//! The protocol's rules, each with its known faulty variants, and the model's bounds.

use super::state::{ROUNDS_MAX, SERVERS_MAX};
use crate::family::tables::{bound, rule, with_defaults};
use crate::family::{Bound, Granularity, Rule, Scale};

with_defaults! {
    /// The rules of Zab. `Default` is the correct protocol.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct Rules {
        /// How two votes are compared.
        pub vote_order: VoteOrder = VoteOrder::Total,
        /// Whether histories are compared by current epoch before zxid.
        pub vote_epoch: bool = true,
        /// Which epoch a leader proposes.
        pub epoch_proposal: EpochProposal = EpochProposal::BeyondAll,
        /// Whether a leader has the new epoch on disk before it proposes it.
        pub epoch_stored_first: bool = true,
        /// Whether a leader waits until a quorum has acknowledged its epoch.
        pub epoch_quorum: bool = true,
        /// Whether a learner drops what the leader lacks before it receives what it is missing.
        pub truncation: bool = true,
        /// When a learner starts receiving proposals.
        pub forwarding: Forwarding = Forwarding::SinceSync,
        /// When a learner starts receiving commits.
        pub commits: Commits = Commits::SinceSync,
        /// What a learner does with a proposal that it already has.
        pub repeated_proposal: RepeatedProposal = RepeatedProposal::Ignored,
        /// When a learner flushes the synchronised transactions.
        pub sync_flush: SyncFlush = SyncFlush::BeforeAck,
        /// When a learner writes its current epoch.
        pub epoch_write: EpochWrite = EpochWrite::AfterTransactions,
        /// Which history a learner uses after an interrupted synchronisation.
        pub failed_sync: FailedSync = FailedSync::DiskCounts,
        /// What a learner reports as its last zxid.
        pub last_zxid: LastZxid = LastZxid::OfHistory,
        /// Whether a server can pass on transactions that it received through synchronisation.
        pub sync_listed: bool = true,
        /// Whether a leader steps down when its counter is exhausted.
        pub counter_limit: bool = true,
        /// Whether an acknowledgement counts only while the transaction is on the follower's disk.
        pub acks_end: bool = true,
        /// Which servers the oracle lets lead.
        pub oracle: Oracle = Oracle::MostRecent,
    }
}

/// How two votes are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteOrder {
    /// By epoch, then by zxid, then by server id.
    Total,
    /// With equal zxids the higher server id wins, regardless of epoch (flaw C01).
    ServerBeforeEpoch,
}

/// Which servers the oracle lets lead when elections are not modelled in full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Oracle {
    /// A server whose history is at least as recent as a quorum's, as fast leader election guarantees.
    MostRecent,
    /// Any server (control).
    Anybody,
}

/// Which epoch a leader proposes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochProposal {
    /// One more than the greatest that any of the quorum has accepted.
    BeyondAll,
    /// One more than its own, raised only if a member has accepted an epoch above that (flaw C25).
    NotBelowAll,
}

/// When a learner starts receiving proposals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Forwarding {
    /// From the first proposal that the synchronisation did not include.
    SinceSync,
    /// The same, but this leader's last earlier proposal is sent a second time (flaw C33; harmless alone).
    Overlapping,
    /// After it acknowledges NEWLEADER (flaw C32).
    SinceAck,
}

/// When a learner starts receiving commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Commits {
    /// From its synchronisation on.
    SinceSync,
    /// After it acknowledges NEWLEADER. UPTODATE commits only what it acknowledged (flaw C34).
    SinceAck,
}

/// What a learner does with a proposal that it already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepeatedProposal {
    /// It ignores it.
    Ignored,
    /// It leaves the leader (flaw C33).
    Refused,
}

/// When a learner flushes the synchronised transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncFlush {
    /// Before it acknowledges NEWLEADER.
    BeforeAck,
    /// They are written before that, but flushed asynchronously (flaw C13b).
    InItsOwnTime,
    /// They are written when UPTODATE arrives (flaw C13).
    AtUpToDate,
}

/// When a learner writes its current epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochWrite {
    /// At NEWLEADER, after the transactions.
    AfterTransactions,
    /// At NEWLEADER, before the transactions (flaw C14).
    BeforeTransactions,
    /// At UPTODATE (flaw C24).
    AtUpToDate,
}

/// Which history a learner uses after an interrupted synchronisation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedSync {
    /// The one on disk.
    DiskCounts,
    /// The one in memory, including a snapshot that was never saved (flaw C11).
    MemoryCounts,
}

/// What a learner reports as its last zxid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastZxid {
    /// The zxid of its last transaction.
    OfHistory,
    /// The zxid that a DIFF announces, as soon as its first packet arrives (flaw C18).
    OfDiff,
}

/// The protocol's rules by name.
pub(super) const RULES: &[Rule<Rules>] = &[
    rule("vote-order", "zab/vote/1")
        .summary("votes are totally ordered: by epoch, then zxid, then server")
        .off(|rules| rules.vote_order = VoteOrder::ServerBeforeEpoch),
    rule("vote-epoch", "zab/vote/2")
        .summary("histories are compared by the servers' current epochs first, and only then by last zxid")
        .off(|rules| rules.vote_epoch = false),
    rule("epoch-beyond-all", "zab/discovery/2")
        .summary("a new epoch is higher than every epoch that a member of the quorum has accepted")
        .off(|rules| rules.epoch_proposal = EpochProposal::NotBelowAll),
    rule("epoch-stored-first", "zab/discovery/3")
        .summary("a leader has the new epoch on disk before it proposes it")
        .off(|rules| rules.epoch_stored_first = false),
    rule("epoch-quorum", "zab/discovery/5")
        .summary("a leader proceeds only after a quorum has acknowledged its epoch")
        .off(|rules| rules.epoch_quorum = false),
    rule("truncation", "zab/sync/2")
        .summary("a learner truncates what the leader lacks before it receives the missing transactions")
        .off(|rules| rules.truncation = false),
    rule("proposals-since-sync", "zab/sync/4")
        .summary("a learner receives every proposal from the start of its synchronisation")
        .off(|rules| rules.forwarding = Forwarding::SinceAck),
    rule("commits-since-sync", "zab/sync/5")
        .summary("a learner receives every commit from the start of its synchronisation")
        .off(|rules| rules.commits = Commits::SinceAck),
    rule("repeated-proposal", "zab/sync/6").summary("a learner ignores a proposal that it already has").off(
        |rules| {
            rules.forwarding = Forwarding::Overlapping;
            rules.repeated_proposal = RepeatedProposal::Refused;
        },
    ),
    rule("sync-flush", "zab/sync/7")
        .summary("a learner flushes the synchronised transactions before it acknowledges NEWLEADER")
        .off(|rules| rules.sync_flush = SyncFlush::AtUpToDate),
    rule("epoch-after-transactions", "zab/sync/8")
        .summary("a learner writes its current epoch after the transactions that come with it")
        .off(|rules| rules.epoch_write = EpochWrite::BeforeTransactions),
    rule("epoch-at-new-leader", "zab/sync/9")
        .summary("a learner has its current epoch on disk before it acknowledges NEWLEADER")
        .off(|rules| rules.epoch_write = EpochWrite::AtUpToDate),
    rule("failed-sync", "zab/sync/10")
        .summary("a learner whose synchronisation was interrupted relies only on what is on its disk")
        .off(|rules| rules.failed_sync = FailedSync::MemoryCounts),
    rule("last-zxid", "zab/sync/11")
        .summary("a learner's last zxid is that of a transaction that it has")
        .off(|rules| rules.last_zxid = LastZxid::OfDiff),
    rule("sync-listed", "zab/sync/12")
        .summary("a server can pass on transactions that it got by synchronisation")
        .off(|rules| rules.sync_listed = false),
    rule("counter-limit", "zab/broadcast/2")
        .summary("a leader steps down when its zxid counter is exhausted")
        .off(|rules| rules.counter_limit = false),
    rule("acks-end", "zab/broadcast/4")
        .summary(
            "a leader counts a follower only for what it has on disk now, not for what it once acknowledged",
        )
        .off(|rules| rules.acks_end = false),
];

/// The size of the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Servers, all of which vote.
    pub servers: u8,
    /// The highest epoch that may be proposed. In the full election, the highest round.
    pub epochs: u8,
    /// Total transactions across all epochs.
    pub transactions: u8,
    /// The most transactions that an epoch's counter can number.
    pub counter: u8,
    /// Restarts that lose in-memory state.
    pub restarts: u8,
    /// Snapshots sent where the missing transactions would have been enough.
    pub snapshots: u8,
    /// 1 adds the step after which faults stop. Liveness is checked from there.
    pub stabilise: u8,
    /// 1 at `full-election` granularity.
    pub full_election: u8,
}

impl Bounds {
    /// Whether elections are modelled in full and the rest is abstracted.
    pub const fn is_full_election(&self) -> bool {
        self.full_election != 0
    }

    /// Whether this many servers are a quorum.
    pub const fn is_quorum(&self, servers: usize) -> bool {
        2 * servers > self.servers as usize
    }
}

/// The table of bounds.
pub(super) const BOUNDS: &[Bound<Bounds>] = &[
    bound!(servers, 2, SERVERS_MAX as u8, "servers"),
    bound!(epochs, 1, 6, "the highest epoch that may be proposed (in the full election: the highest round)"),
    bound!(transactions, 0, 5, "total transactions proposed, across all epochs"),
    bound!(counter, 1, 3, "transactions that fit in one epoch's counter"),
    bound!(restarts, 0, 3, "restarts, which lose whatever was only in memory"),
    bound!(snapshots, 0, 2, "snapshots sent where a DIFF would have been enough"),
    bound!(stabilise, 0, 1, "1: faults may stop for good, and liveness is checked from then on"),
];

/// The granularities other than the default, fine one.
pub(super) const GRANULARITIES: &[Granularity<Bounds>] = &[Granularity {
    name: "full-election",
    summary: "models votes, rounds and notifications in full; a leader is established once a quorum follows it, and there are no writes",
    apply: |bounds| {
        bounds.full_election = 1;
        bounds.epochs = bounds.epochs.min(ROUNDS_MAX);
    },
    bounds: || Bounds { epochs: 3, full_election: 1, ..bounds_at(Scale::Default) },
}];

/// The bounds of each scale.
pub(super) const fn bounds_at(scale: Scale) -> Bounds {
    let bounds = Bounds {
        servers: 3,
        epochs: 2,
        transactions: 2,
        counter: 3,
        restarts: 1,
        snapshots: 1,
        stabilise: 0,
        full_election: 0,
    };
    match scale {
        Scale::Test => Bounds { transactions: 1, ..bounds },
        Scale::Default => Bounds { epochs: 4, ..bounds },
        Scale::Deep => Bounds { epochs: 4, transactions: 3, ..bounds },
        Scale::Liveness => Bounds { epochs: 4, transactions: 1, snapshots: 0, stabilise: 1, ..bounds },
        Scale::Flaw => Bounds { transactions: 1, restarts: 0, snapshots: 0, ..bounds },
    }
}
