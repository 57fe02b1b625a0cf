//! Historic bugs, each a change to the rules.

use super::{
    BeginQuorum, Candidates, CheckQuorum, CommitGate, FetchCorrelation, FetchCount, FollowerHighWatermark,
    Identity, LeaderFlush, LogCheck, QuorumRules, RestartRole, Search, VoteMemory,
};
use crate::Flaw;

/// The flaws, sorted by id and named as in `specs/flaws`.
pub const QUORUM_FLAWS: &[Flaw<QuorumRules>] = &[
    Flaw { id: "A01", name: "commit-old-epoch", change: |rules| rules.commit_gate = CommitGate::Off },
    Flaw {
        id: "A02",
        name: "commit-gate-inclusive",
        change: |rules| rules.commit_gate = CommitGate::OwnEpochInclusive,
    },
    Flaw { id: "A03", name: "vote-not-persisted", change: |rules| rules.durable_vote = false },
    Flaw { id: "A06", name: "no-log-check", change: |rules| rules.log_check = LogCheck::Absent },
    Flaw { id: "A07", name: "log-check-by-length", change: |rules| rules.log_check = LogCheck::OffsetOnly },
    Flaw {
        id: "A08",
        name: "vote-forgotten-by-follower",
        change: |rules| rules.vote_memory = VoteMemory::UntilFollowing,
    },
    Flaw { id: "A11", name: "stale-vote-reply", change: |rules| rules.vote_epoch_check = false },
    Flaw {
        id: "A14",
        name: "diverged-fetch-counted",
        change: |rules| rules.fetch_count = FetchCount::BeforeValidation,
    },
    Flaw {
        id: "A15",
        name: "fetch-epoch-ignored",
        change: |rules| {
            rules.fetch_request_fence = false;
            rules.fetch_correlation = FetchCorrelation::Offset;
        },
    },
    Flaw {
        id: "A17",
        name: "unverified-high-watermark",
        change: |rules| rules.follower_high_watermark = FollowerHighWatermark::LogEnd,
    },
    Flaw { id: "A20", name: "no-flush-before-fetch", change: |rules| rules.follower_flush = false },
    Flaw { id: "A23", name: "restart-as-leader", change: |rules| rules.restart_role = RestartRole::Leader },
    Flaw {
        id: "A24",
        name: "restart-without-vote",
        change: |rules| rules.restart_role = RestartRole::Unattached,
    },
    Flaw { id: "A30", name: "blank-voter", change: |rules| rules.identity = Identity::IdOnly },
    Flaw {
        id: "A35",
        name: "begin-quorum-epoch-once",
        change: |rules| {
            rules.begin_quorum = BeginQuorum::Once;
            rules.search = Search::Observers;
        },
    },
    Flaw { id: "A36", name: "no-check-quorum", change: |rules| rules.check_quorum = CheckQuorum::Absent },
    Flaw { id: "A43", name: "observer-campaigns", change: |rules| rules.candidates = Candidates::Anyone },
    Flaw {
        id: "E02",
        name: "high-watermark-follows-count",
        change: |rules| rules.high_watermark_max = false,
    },
    Flaw {
        id: "E03",
        name: "leader-counts-unflushed",
        change: |rules| rules.leader_flush = LeaderFlush::Never,
    },
    Flaw { id: "E04", name: "no-divergence-check", change: |rules| rules.divergence_check = false },
    Flaw {
        id: "E05",
        name: "stale-answer-taken",
        change: |rules| rules.fetch_correlation = FetchCorrelation::Offset,
    },
    Flaw {
        id: "E06",
        name: "answers-matched-by-offset",
        change: |rules| rules.fetch_correlation = FetchCorrelation::EpochAndOffset,
    },
    Flaw { id: "E07", name: "no-step-down", change: |rules| rules.step_down = false },
    Flaw {
        id: "E08",
        name: "no-begin-quorum-epoch",
        change: |rules| {
            rules.begin_quorum = BeginQuorum::Never;
            rules.search = Search::Observers;
        },
    },
    Flaw { id: "E09", name: "candidate-not-flushed", change: |rules| rules.candidate_flush = false },
    Flaw { id: "E40", name: "elected-by-one-less", change: |rules| rules.election_majority = false },
    Flaw { id: "E41", name: "committed-by-one-less", change: |rules| rules.commit_majority = false },
    Flaw { id: "E42", name: "later-batches-taken", change: |rules| rules.batch_epoch_check = false },
    Flaw { id: "E44", name: "epoch-forgotten", change: |rules| rules.durable_epoch = false },
    Flaw {
        id: "E45",
        name: "counted-when-served",
        change: |rules| rules.fetch_count = FetchCount::WhenServed,
    },
    Flaw { id: "E46", name: "resigned-leader-shields", change: |rules| rules.resignation_frees = false },
    Flaw { id: "E47", name: "promise-binds", change: |rules| rules.promise_free = false },
    Flaw { id: "F01", name: "change-before-own-commit", change: |rules| rules.own_epoch_commit = false },
    Flaw { id: "F02", name: "overlapping-changes", change: |rules| rules.one_change_at_a_time = false },
    Flaw { id: "F03", name: "two-voters-in-one-change", change: |rules| rules.one_voter_per_change = false },
    Flaw { id: "F04", name: "elected-by-old-set", change: |rules| rules.elect_by_latest_set = false },
    Flaw {
        id: "F05",
        name: "voters-survive-truncation",
        change: |rules| rules.truncation_reverts_voters = false,
    },
    Flaw {
        id: "F06",
        name: "voters-forgotten-at-restart",
        change: |rules| rules.restart_reads_voters = false,
    },
    Flaw { id: "F07", name: "added-before-caught-up", change: |rules| rules.catch_up = false },
    Flaw { id: "F08", name: "observer-counted", change: |rules| rules.observers_not_counted = false },
    Flaw {
        id: "F09",
        name: "removed-leader-counts-itself",
        change: |rules| rules.removed_leader_not_counted = false,
    },
    Flaw {
        id: "F10",
        name: "removed-candidate-counts-itself",
        change: |rules| rules.removed_candidate_not_counted = false,
    },
    Flaw { id: "F11", name: "removed-leader-stays", change: |rules| rules.removed_leader_resigns = false },
    Flaw {
        id: "F12",
        name: "leaving-voter-never-campaigns",
        change: |rules| rules.leaving_voter_campaigns = false,
    },
    Flaw { id: "F13", name: "outsider-gets-no-vote", change: |rules| rules.votes_for_outsiders = false },
    Flaw { id: "F14", name: "observer-never-votes", change: |rules| rules.observers_vote = false },
    Flaw { id: "F15", name: "vote-by-node-id", change: |rules| rules.directory_in_votes = false },
    Flaw { id: "F16", name: "fetch-by-node-id", change: |rules| rules.directory_in_fetches = false },
    Flaw { id: "F17", name: "snapshot-of-uncommitted", change: |rules| rules.snapshot_committed = false },
    Flaw { id: "F18", name: "snapshot-drops-epoch", change: |rules| rules.snapshot_epoch = false },
    Flaw { id: "F19", name: "snapshot-drops-voters", change: |rules| rules.snapshot_has_voters = false },
    Flaw {
        id: "F20",
        name: "snapshot-with-pending-voters",
        change: |rules| rules.snapshot_voters_at_end = false,
    },
    Flaw { id: "F21", name: "install-keeps-voters", change: |rules| rules.install_replaces_voters = false },
    Flaw {
        id: "F22",
        name: "install-keeps-diverged-log",
        change: |rules| rules.install_discards_log = false,
    },
    Flaw { id: "F23", name: "log-start-not-validated", change: |rules| rules.log_start_validated = false },
    Flaw { id: "F24", name: "no-pre-vote", change: |rules| rules.pre_vote = false },
    Flaw {
        id: "F25",
        name: "pre-vote-despite-leader",
        change: |rules| rules.follower_rejects_pre_vote = false,
    },
    Flaw { id: "F26", name: "leader-grants-pre-vote", change: |rules| rules.leader_rejects_pre_vote = false },
    Flaw { id: "F27", name: "pre-vote-without-log-check", change: |rules| rules.pre_vote_log_check = false },
    Flaw { id: "F28", name: "pre-vote-counted-as-vote", change: |rules| rules.pre_vote_is_no_vote = false },
    Flaw { id: "F29", name: "pre-vote-clears-vote", change: |rules| rules.pre_vote_keeps_vote = false },
];
