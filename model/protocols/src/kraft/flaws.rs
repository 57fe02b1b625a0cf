//! Historical bugs and harmless controls, each a change to the rules.

use super::rules::{
    BeginQuorum, Bounds, CommitGate, FetchCorrelation, LIVENESS_BOUNDS, LeaderFlush, LeaderHighWatermark,
    RULES, RepeatedVote, RestartRole, Rules,
};
use crate::family::tables::after;
use crate::family::{Control, Flaw};
use crate::voting::LogCheck;

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// The flaws, ordered by id.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("A01", "commit-old-epoch", "commit-gate")
        .summary("a leader counts replicas of an earlier epoch's record, and the record is overwritten (Figure 8)")
        .source("Raft, Figure 8; logcabin#44; CCF#4472, CCF#4485")
        .bounds(|bounds| bounds.epochs = 4)
        .breaks(&[
            after(20, "leader-completeness"),
            after(24, "committed-durable"),
            after(27, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A02", "commit-gate-inclusive", "commit-gate")
        .summary("a new leader commits up to its LeaderChange record without the record itself")
        .source("KAFKA-12619")
        .change(|rules| rules.commit_gate = CommitGate::OwnEpochInclusive)
        .bounds(|bounds| bounds.epochs = 4)
        .breaks(&[
            after(20, "leader-completeness"),
            after(24, "committed-durable"),
            after(27, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A03", "vote-not-persisted", "durable-vote")
        .summary("a voter forgets its vote on restart and votes again in the same epoch")
        .source("nodedb#161; raft-java#57; robustmq#2039")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, restarts: 1, ..*bounds })
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("A06", "no-log-check", "log-check")
        .summary("a candidate without the committed record is elected")
        .source("Raft 5.4.1")
        .breaks(&[
            after(12, "leader-completeness"),
            after(16, "committed-durable"),
            after(16, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A07", "log-check-by-length", "log-check")
        .summary("a longer log of an older epoch is elected over a committed record")
        .source("Raft 5.4.1")
        .change(|rules| rules.vote.log_check = LogCheck::OffsetOnly)
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[
            after(16, "leader-completeness"),
            after(20, "committed-durable"),
            after(20, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A08", "vote-forgotten-by-follower", "vote-memory")
        .summary("a voter that follows a leader forgets its vote, and votes for another candidate in the same epoch")
        .source("CCF#8094; camunda#5368; akka-raft#56")
        .bounds(|bounds| bounds.epochs = 1)
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("A11", "stale-vote-reply", "vote-reply-epoch")
        .summary("a vote of an earlier epoch is counted in a later one")
        .source("little-raft#44; akka-raft#46")
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("A14", "diverged-fetch-counted", "fetch-count")
        .summary("a leader counts a fetch from a diverged log as an acknowledgement")
        .source("KAFKA-13141 (its KRaft form); openraft cecb5de8")
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[
            after(9, "committed-durable"),
            after(12, "leader-completeness"),
            after(16, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A15", "fetch-epoch-ignored", "fetch-epoch")
        .summary("neither side checks the epoch of a fetch, and a late response undoes an acknowledgement")
        .source("kafka-tlaplus v3.5, lines marked CHECK; Kip320FirstTry")
        .bounds(|bounds| *bounds = Bounds { epochs: 3, duplicates: 1, ..*bounds })
        .breaks(&[after(20, "committed-durable"), after(21, "state-machine-safety")])
        .keeps(&["election-safety", "leader-append-only"]),
    flaw("A17", "unverified-high-watermark", "follower-high-watermark")
        .summary("a follower applies the leader's high watermark to a tail that the leader has not verified")
        .source("copycat#265; scylladb#9965")
        .breaks(&[after(16, "state-machine-safety")])
        .keeps(&[
            "election-safety",
            "leader-append-only",
            "log-matching",
            "leader-completeness",
            "committed-durable",
        ]),
    flaw("A20", "no-flush-before-fetch", "follower-flush")
        .summary("a follower acknowledges records that it then loses in a crash")
        .source("KAFKA-10533")
        .bounds(|bounds| bounds.restarts = 1)
        .breaks(&[
            after(13, "leader-completeness"),
            after(9, "committed-durable"),
            after(17, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("A23", "restart-as-leader", "restart-role")
        .summary("a leader restarts as leader of the same epoch, and writes a new record in place of one that it lost")
        .source("KAFKA-10527")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, records: 2, restarts: 1, ..*bounds })
        .breaks(&[
            after(9, "unique-record"),
            after(9, "log-matching"),
            after(4, "leader-append-only"),
            after(11, "committed-durable"),
            after(12, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "high-watermark-monotone"]),
    flaw("A24", "restart-without-vote", "restart-role")
        .summary("a leader restarts unattached and votes again in the epoch that it led")
        .source("KAFKA-10661")
        .change(|rules| rules.restart_role = RestartRole::Unattached)
        .bounds(|bounds| *bounds = Bounds { epochs: 1, restarts: 1, ..*bounds })
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("A30", "blank-voter", "identity")
        .summary("a voter comes back with an empty disk under its old identity, and votes")
        .source("KIP-853; KAFKA-12181; ZOOKEEPER-261")
        .bounds(|bounds| bounds.wipes = 1)
        .breaks(&[
            after(13, "leader-completeness"),
            after(7, "election-safety"),
            after(17, "committed-durable"),
            after(17, "state-machine-safety"),
        ])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("E01", "no-leader-change-record", "leader-change")
        .summary("without a LeaderChange record, an earlier leader's records stay uncommitted until a client writes")
        .source("Raft 8 (the no-op); KIP-595, LeaderChangeMessage")
        .bounds(|bounds| *bounds = LIVENESS_BOUNDS)
        .breaks(&[after(15, "record-committed-eventually")])
        .keeps(&[
            "election-safety",
            "leader-append-only",
            "log-matching",
            "leader-completeness",
            "state-machine-safety",
            "committed-durable",
        ]),
    flaw("E02", "high-watermark-follows-count", "high-watermark-max")
        .summary("a late fetch lowers the leader's high watermark")
        .source("KAFKA-16530 (the same assignment, by another cause)")
        .bounds(|bounds| *bounds = Bounds { epochs: 1, records: 1, duplicates: 1, ..*bounds })
        .breaks(&[after(14, "high-watermark-monotone")])
        .keeps(&[
            "election-safety",
            "leader-append-only",
            "log-matching",
            "leader-completeness",
            "committed-durable",
        ]),
    flaw("E03", "leader-counts-unflushed", "leader-flush")
        .summary("a leader counts itself for records that it then loses in a crash")
        .source("kafka-tlaplus RaftFsync, LeaderFsyncBeforeIncludeInQuorum")
        .bounds(|bounds| bounds.restarts = 1)
        .breaks(&[
            after(13, "leader-completeness"),
            after(9, "committed-durable"),
            after(18, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("E04", "no-divergence-check", "divergence-check")
        .summary("a leader serves a follower whose log has diverged before the fetch offset")
        .source("KIP-595, Fetch with LastFetchedEpoch")
        .bounds(|bounds| bounds.records = 1)
        .breaks(&[
            after(11, "log-matching"),
            after(9, "committed-durable"),
            after(10, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "unique-record"]),
    flaw("E05", "stale-answer-taken", "fetch-correlation")
        .summary("a follower accepts a late response from the leader of an earlier epoch")
        .source("KIP-595; Kip320FirstTry")
        .change(|rules| rules.fetch_correlation = FetchCorrelation::Offset)
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[after(27, "state-machine-safety")])
        .keeps(&["election-safety", "leader-append-only"]),
    flaw("E06", "answers-matched-by-offset", "fetch-correlation")
        .summary("a follower matches responses by offset alone, and a duplicated diverging response truncates records that it has acknowledged")
        .source("openraft 2bdfae5d, fbbf37b1")
        .change(|rules| rules.fetch_correlation = FetchCorrelation::EpochAndOffset)
        .bounds(|bounds| *bounds = Bounds { epochs: 3, duplicates: 1, ..*bounds })
        .breaks(&[after(21, "state-machine-safety")])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("E07", "no-step-down", "step-down")
        .summary("a leader that learns of a later epoch adopts it and keeps leading")
        .source("nebula#685, nebula#2405")
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-append-only", "high-watermark-monotone"]),
    flaw("E08", "no-begin-quorum-epoch", "begin-quorum-epoch")
        .summary("voters never learn who leads, and keep campaigning against the leader")
        .source("KIP-595; KAFKA-16536")
        .bounds(|bounds| *bounds = LIVENESS_BOUNDS)
        .breaks(&[after(12, "leader-elected")])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("E09", "candidate-not-flushed", "candidate-flush")
        .summary("a candidate wins votes for records that it loses in a crash before the votes are counted")
        .source("found by this model")
        .bounds(|bounds| bounds.restarts = 1)
        .breaks(&[
            after(17, "leader-completeness"),
            after(21, "committed-durable"),
            after(21, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
    flaw("E40", "elected-by-one-less", "election-majority")
        .summary("a candidate treats half of the voters as a majority, so two candidates lead one epoch")
        .source("ours; Raft 5.2")
        .bounds(|bounds| bounds.epochs = 1)
        .breaks(&[after(2, "election-safety")]),
    flaw("E41", "committed-by-one-less", "commit-majority")
        .summary("a leader treats half of the voters as a majority, and commits records that only it has")
        .source("ours; Raft 5.3")
        .breaks(&[
            after(9, "leader-completeness"),
            after(6, "committed-durable"),
            after(12, "state-machine-safety"),
        ])
        .keeps(&["election-safety", "leader-append-only", "log-matching"]),
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[
    Control {
        name: "leader-starts-without-high-watermark",
        summary: "a new leader forgets the high watermark, and learns it again by committing",
        change: |rules| rules.leader_high_watermark = LeaderHighWatermark::Unknown,
        bounds: |bounds| *bounds = Bounds { epochs: 3, records: 1, ..*bounds },
    },
    Control {
        name: "begin-quorum-epoch-twice",
        summary: "a follower receives its leader's announcement again and sends a second fetch while one is in flight",
        change: |rules| rules.begin_quorum = BeginQuorum::Resent,
        bounds: |bounds| *bounds = Bounds { epochs: 3, records: 1, ..*bounds },
    },
    Control {
        name: "same-candidate-granted-again",
        summary: "a follower grants a repeated vote request from the leader that it voted for",
        change: |rules| rules.repeated_vote = RepeatedVote::Always,
        bounds: |bounds| *bounds = Bounds { epochs: 3, duplicates: 1, ..*bounds },
    },
    Control {
        name: "fetch-request-not-fenced",
        summary: "a leader counts late fetches from earlier epochs: none reaches past the start of its own epoch",
        change: |rules| rules.fetch_request_fence = false,
        bounds: |bounds| *bounds = Bounds { epochs: 3, records: 1, ..*bounds },
    },
    Control {
        name: "answers-matched-by-position-alone",
        summary: "a follower accepts late responses from earlier epochs if their offset and last fetched epoch match its own",
        change: |rules| rules.fetch_correlation = FetchCorrelation::Position,
        bounds: |bounds| *bounds = Bounds { epochs: 3, records: 1, ..*bounds },
    },
    Control {
        name: "leader-flushes-before-it-serves",
        summary: "a leader serves only what it has flushed, which is stricter than safety requires",
        change: |rules| rules.leader_flush = LeaderFlush::BeforeServing,
        bounds: |bounds| *bounds = Bounds { epochs: 3, restarts: 1, ..*bounds },
    },
];
