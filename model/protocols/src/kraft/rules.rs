//! The protocol's rules, each correct by default, and the bounds that make the model finite.

use crate::family::tables::{bound, rule, with_defaults};
use crate::family::{Bound, Granularity, Rule, Scale};
use crate::voting::{LogCheck, VoteRules};

with_defaults! {
    /// The rules of KRaft's consensus protocol. `Default` is the correct protocol.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct Rules {
        /// What a voter requires of a candidate's log (`kraft/vote/2`).
        pub vote: VoteRules = VoteRules::default(),
        /// How long a vote is remembered (`kraft/vote/1`).
        pub vote_memory: VoteMemory = VoteMemory::WholeEpoch,
        /// The vote is on disk before the response is sent (`kraft/vote/3`).
        pub durable_vote: bool = true,
        /// A candidate counts only votes of its own epoch (`kraft/vote/4`).
        pub vote_epoch_check: bool = true,
        /// When a voter grants a repeated request from the candidate it voted for (`kraft/vote/1`).
        pub repeated_vote: RepeatedVote = RepeatedVote::WhileUnattached,
        /// A candidate needs more than half of all voters (`kraft/vote/5`).
        pub election_majority: bool = true,
        /// A voter that sees a later epoch gives up its role (`kraft/epoch/1`).
        pub step_down: bool = true,
        /// A leader's role after a restart (`kraft/epoch/2`).
        pub restart_role: RestartRole = RestartRole::Resigned,
        /// What identifies a voter (`kraft/epoch/3`).
        pub identity: Identity = Identity::DirectoryId,
        /// What BeginQuorumEpoch does (`kraft/epoch/4`).
        pub begin_quorum: BeginQuorum = BeginQuorum::Once,
        /// A new leader appends a LeaderChange record (`kraft/commit/2`).
        pub leader_change: bool = true,
        /// Which high watermarks a leader may move to (`kraft/commit/1`).
        pub commit_gate: CommitGate = CommitGate::OwnEpochExclusive,
        /// A commit needs more than half of all voters (`kraft/commit/3`).
        pub commit_majority: bool = true,
        /// The high watermark never moves back (`kraft/commit/4`).
        pub high_watermark_max: bool = true,
        /// How a follower sets its high watermark (`kraft/commit/5`).
        pub follower_high_watermark: FollowerHighWatermark = FollowerHighWatermark::VerifiedEnd,
        /// What a new leader knows of the high watermark (`kraft/commit/4`).
        pub leader_high_watermark: LeaderHighWatermark = LeaderHighWatermark::Carried,
        /// When a leader records a follower's progress (`kraft/fetch/1`).
        pub fetch_count: FetchCount = FetchCount::AfterValidation,
        /// A leader answers only fetches of its own epoch (`kraft/fetch/2`).
        pub fetch_request_fence: bool = true,
        /// A leader compares the last fetched epoch with its own log (`kraft/fetch/3`).
        pub divergence_check: bool = true,
        /// How a follower matches a response to its outstanding fetch (`kraft/fetch/4`).
        pub fetch_correlation: FetchCorrelation = FetchCorrelation::Exact,
        /// A follower flushes before its next fetch (`kraft/flush/1`).
        pub follower_flush: bool = true,
        /// A candidate flushes before it reports its log end (`kraft/flush/3`).
        pub candidate_flush: bool = true,
        /// When a leader flushes (`kraft/flush/2`).
        pub leader_flush: LeaderFlush = LeaderFlush::BeforeCounting,
    }
}

/// How long a vote is remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteMemory {
    /// Until a later epoch. A voter that knows an epoch's leader also casts no vote in that epoch.
    WholeEpoch,
    /// Until the voter becomes a follower, and followers vote too (flaw A08).
    UntilFollowing,
}

/// When a voter grants a repeated request from the candidate it voted for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepeatedVote {
    /// While it knows of no leader.
    WhileUnattached,
    /// Also while it follows that candidate.
    Always,
}

/// A leader's role after it restarts in its own epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartRole {
    /// Resigned: it neither leads nor votes in that epoch again.
    Resigned,
    /// Leader, as if nothing had happened (flaw A23, KAFKA-10527).
    Leader,
    /// Unattached without a vote (flaw A24, KAFKA-10661, introduced by the fix for A23).
    Unattached,
}

/// What identifies a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// Its id and its directory id. With a blank disk it is a different voter, and abstains.
    DirectoryId,
    /// Its id alone (flaw A30).
    IdOnly,
}

/// What BeginQuorumEpoch does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BeginQuorum {
    /// A voter that knows no leader of the epoch becomes a follower. Other voters ignore it.
    Once,
    /// It also makes a follower fetch again, even if a fetch is already in flight (control).
    Resent,
    /// It is never sent, so voters never learn of a leader (flaw E08).
    Never,
}

/// Which high watermarks a leader may move to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitGate {
    /// Beyond the start of its own epoch.
    OwnEpochExclusive,
    /// The start of its own epoch or beyond (flaw A02, KAFKA-12619).
    OwnEpochInclusive,
    /// Any (flaw A01, Figure 8).
    Off,
}

/// How a follower sets its high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowerHighWatermark {
    /// The leader's, up to the end that the leader has verified.
    VerifiedEnd,
    /// The leader's, up to the end of its own log, verified or not (flaw A17).
    LogEnd,
}

/// What a new leader knows of the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderHighWatermark {
    /// What it knew as a follower.
    Carried,
    /// Nothing, until it commits (control).
    Unknown,
}

/// When a leader records a follower's progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchCount {
    /// After validating the position.
    AfterValidation,
    /// At once (flaw A14).
    BeforeValidation,
}

/// How a follower matches a response to its outstanding fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchCorrelation {
    /// Leader and epoch match those it follows, and fetch offset and last fetched epoch match its log.
    Exact,
    /// Fetch offset and last fetched epoch match its log, whoever the sender is (control).
    Position,
    /// Leader and epoch match those it follows, and the fetch offset is its log end (flaw E06).
    EpochAndOffset,
    /// The fetch offset is the end of its log (flaws A15, E05).
    Offset,
    /// Any response is accepted.
    Absent,
}

/// When a leader flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderFlush {
    /// Before it counts its own copy of a record. It may serve records that it is still writing.
    BeforeCounting,
    /// Everything, before it serves (a stricter control).
    BeforeServing,
    /// Asynchronously. A fetch triggers no flush, and the leader counts only what is already on its disk. No
    /// step of this model flushes for it: the code that checks an implementation against the model decides
    /// when.
    InItsOwnTime,
    /// Never. It counts what is in memory (flaw E03).
    Never,
}

/// The protocol's rules by name.
pub const RULES: &[Rule<Rules>] = &[
    rule("log-check", "kraft/vote/2")
        .summary("a vote goes only to a log at least as up to date: last epoch first, then end offset")
        .off(|rules| rules.vote.log_check = LogCheck::Absent),
    rule("vote-memory", "kraft/vote/1")
        .summary("a voter votes once per epoch, and not at all once it knows the epoch's leader")
        .off(|rules| rules.vote_memory = VoteMemory::UntilFollowing),
    rule("durable-vote", "kraft/vote/3")
        .summary("the epoch and the vote are on disk before the vote response is sent")
        .off(|rules| rules.durable_vote = false),
    rule("vote-reply-epoch", "kraft/vote/4")
        .summary("a candidate counts only votes that were cast in its own epoch")
        .off(|rules| rules.vote_epoch_check = false),
    rule("election-majority", "kraft/vote/5")
        .summary("a leader is elected by more than half of all voters")
        .off(|rules| rules.election_majority = false),
    rule("step-down", "kraft/epoch/1")
        .summary("a voter that learns of a later epoch gives up its role in the earlier one")
        .off(|rules| rules.step_down = false),
    rule("restart-role", "kraft/epoch/2")
        .summary("a leader that restarts comes back resigned: it neither leads nor votes in its epoch again")
        .off(|rules| rules.restart_role = RestartRole::Leader),
    rule("identity", "kraft/epoch/3")
        .summary("a voter is identified by its id and directory id: with a blank disk it abstains")
        .off(|rules| rules.identity = Identity::IdOnly),
    rule("begin-quorum-epoch", "kraft/epoch/4")
        .summary("a leader announces itself to every voter until each follows it")
        .off(|rules| rules.begin_quorum = BeginQuorum::Never),
    rule("leader-change", "kraft/commit/2")
        .summary("a new leader appends a LeaderChange record, so that its epoch has something to commit")
        .off(|rules| rules.leader_change = false),
    rule("commit-gate", "kraft/commit/1")
        .summary("a leader's high watermark advances only to offsets past the start of its own epoch")
        .off(|rules| rules.commit_gate = CommitGate::Off),
    rule("commit-majority", "kraft/commit/3")
        .summary("the high watermark is an offset that more than half of all voters have reached")
        .off(|rules| rules.commit_majority = false),
    rule("high-watermark-max", "kraft/commit/4")
        .summary("a leader's high watermark never decreases, even if the count of replicas does")
        .off(|rules| rules.high_watermark_max = false),
    rule("follower-high-watermark", "kraft/commit/5")
        .summary("a follower's high watermark is the leader's, up to the end that the leader has verified")
        .off(|rules| rules.follower_high_watermark = FollowerHighWatermark::LogEnd),
    rule("fetch-count", "kraft/fetch/1")
        .summary("a fetch counts as an acknowledgement only after its position is validated")
        .off(|rules| rules.fetch_count = FetchCount::BeforeValidation),
    rule("fetch-epoch", "kraft/fetch/2")
        .summary("fetch requests and responses carry the epoch, and both sides drop those from another epoch")
        .off(|rules| {
            rules.fetch_request_fence = false;
            rules.fetch_correlation = FetchCorrelation::Offset;
        }),
    rule("divergence-check", "kraft/fetch/3")
        .summary("a leader serves records only if its log matches the fetch's offset and last epoch")
        .off(|rules| rules.divergence_check = false),
    rule("fetch-correlation", "kraft/fetch/4")
        .summary(
            "a follower accepts only the response to its outstanding fetch: same leader, epoch and position",
        )
        .off(|rules| rules.fetch_correlation = FetchCorrelation::Absent),
    rule("follower-flush", "kraft/flush/1")
        .summary("a follower flushes records before its fetch acknowledges them")
        .off(|rules| rules.follower_flush = false),
    rule("leader-flush", "kraft/flush/2")
        .summary("a leader counts itself only for records that it has flushed")
        .off(|rules| rules.leader_flush = LeaderFlush::Never),
    rule("candidate-flush", "kraft/flush/3")
        .summary("a candidate flushes its log up to the end that its vote request reports")
        .off(|rules| rules.candidate_flush = false),
];

/// The size of the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Voters.
    pub nodes: u8,
    /// The last epoch that anyone campaigns for.
    pub epochs: u8,
    /// Client records.
    pub records: u8,
    /// Messages in flight at a time.
    pub messages: u8,
    /// Restarts, with or without loss of unflushed records.
    pub restarts: u8,
    /// Leaders that resign.
    pub resignations: u8,
    /// Messages that are delivered and stay in flight.
    pub duplicates: u8,
    /// Restarts, resignations and duplicates together.
    pub faults: u8,
    /// Disks lost.
    pub wipes: u8,
    /// The last epoch with faults, after which the network is stable. 0 means that faults never stop
    /// (safety).
    pub stable_after: u8,
    /// Which exchanges are one atomic step: bits of [`granularity`].
    pub grain: u8,
}

impl Bounds {
    /// The largest bounds that a state can hold, so that no bound disables an action. Meant for following an
    /// external trace, not for searching.
    pub fn widest(nodes: u8) -> Self {
        Self {
            nodes,
            epochs: 7,
            records: 3,
            messages: 4,
            restarts: 60,
            resignations: 60,
            duplicates: 60,
            faults: 240,
            wipes: nodes,
            stable_after: 0,
            grain: 0,
        }
    }
}

/// Bits of [`Bounds::grain`].
pub mod granularity {
    /// A fetch, its handling and its response are one step.
    pub const ATOMIC_FETCH: u8 = 1;
    /// A vote request, its handling and its response are one step.
    pub const ATOMIC_VOTE: u8 = 2;
    /// Messages in flight to or from a voter are lost with its connections.
    pub const CONNECTIONS: u8 = 4;
}

/// The bounds by name.
pub const BOUNDS: &[Bound<Bounds>] = &[
    bound!(nodes, 2, 4, "voters"),
    bound!(epochs, 1, 6, "the highest epoch that a candidate may campaign for"),
    bound!(records, 0, 3, "client records"),
    bound!(messages, 1, 4, "votes, fetches and responses in flight at a time"),
    bound!(restarts, 0, 3, "restarts, with or without losing unflushed records"),
    bound!(resignations, 0, 7, "leader resignations"),
    bound!(duplicates, 0, 3, "messages that are delivered and also stay in flight"),
    bound!(faults, 0, 9, "total of restarts, resignations and duplicates"),
    bound!(wipes, 0, 1, "disks lost"),
    bound!(
        "stable-after",
        stable_after,
        0,
        3,
        "the last epoch in which faults occur; 0: faults never stop (for liveness only)"
    ),
];

/// The granularities other than the default, fine one.
pub const GRANULARITIES: &[Granularity<Bounds>] = &[
    Granularity {
        name: "connections",
        summary: "a restart drops the messages to and from that voter, and all vote requests; this is what the suite's scenarios can express",
        apply: |bounds| bounds.grain |= granularity::CONNECTIONS,
        bounds: || DEFAULT_BOUNDS,
    },
    Granularity {
        name: "atomic-fetch",
        summary: "a fetch and its response are one step; hides the effects of lost or late responses, \
            including Figure 8 and KAFKA-12619",
        apply: |bounds| bounds.grain = granularity::ATOMIC_FETCH,
        bounds: || Bounds { epochs: 5, records: 1, grain: granularity::ATOMIC_FETCH, ..DEFAULT_BOUNDS },
    },
    Granularity {
        name: "atomic-vote",
        summary: "a vote request and its response are one step; hides the effects of lost or late votes",
        apply: |bounds| bounds.grain = granularity::ATOMIC_VOTE,
        bounds: || Bounds { grain: granularity::ATOMIC_VOTE, ..DEFAULT_BOUNDS },
    },
];

/// The bounds of [`Scale::Default`].
pub const DEFAULT_BOUNDS: Bounds = Bounds {
    nodes: 3,
    epochs: 4,
    records: 2,
    messages: 2,
    restarts: 1,
    resignations: 1,
    duplicates: 1,
    faults: 1,
    wipes: 0,
    stable_after: 0,
    grain: 0,
};

/// The bounds of [`Scale::Test`].
pub const TEST_BOUNDS: Bounds = Bounds { epochs: 2, records: 1, resignations: 1, wipes: 1, ..DEFAULT_BOUNDS };

/// The bounds of [`Scale::Deep`].
pub const DEEP_BOUNDS: Bounds = Bounds { messages: 3, faults: 2, ..DEFAULT_BOUNDS };

/// The bounds of [`Scale::Flaw`], the smallest that are interesting.
const FLAW_BOUNDS: Bounds =
    Bounds { epochs: 2, records: 0, restarts: 0, resignations: 0, duplicates: 0, ..DEFAULT_BOUNDS };

/// The bounds of [`Scale::Liveness`]: two epochs with faults, then three in reserve.
pub(super) const LIVENESS_BOUNDS: Bounds =
    Bounds { epochs: 5, records: 1, resignations: 1, stable_after: 2, ..FLAW_BOUNDS };

/// The bounds of each scale.
pub(super) fn bounds_at(scale: Scale) -> Bounds {
    match scale {
        Scale::Test => TEST_BOUNDS,
        Scale::Default => DEFAULT_BOUNDS,
        Scale::Deep => DEEP_BOUNDS,
        Scale::Liveness => LIVENESS_BOUNDS,
        Scale::Flaw => FLAW_BOUNDS,
    }
}

// Former names.
#[doc(hidden)]
pub use {GRANULARITIES as GRAINS, granularity as grain};
