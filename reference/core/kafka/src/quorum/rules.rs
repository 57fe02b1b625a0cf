//! The rules of the quorum core, named as in the models `kraft` and `kraft-voters` where they have them.

use crate::rules;

rules! {
    /// The rules of KRaft's consensus protocol. `Default` is the correct protocol.
    #[non_exhaustive]
    pub struct QuorumRules {
        /// What a voter requires of a candidate's log (`kraft/vote/2`).
        log_check: LogCheck = LogCheck::EpochThenOffset,
        /// How long a vote is remembered (`kraft/vote/1`).
        vote_memory: VoteMemory = VoteMemory::WholeEpoch,
        /// The vote is on disk before the response is sent (`kraft/vote/3`).
        durable_vote: bool = true,
        /// An epoch that a node has only heard of is on disk before the node reports it (`kraft/epoch/7`; not
        /// in the model).
        durable_epoch: bool = true,
        /// A pre-vote does not count as a vote (`kraft/prevote/1`; not in the model, which has no pre-vote).
        promise_free: bool = true,
        /// A candidate counts only votes from its own epoch (`kraft/vote/4`).
        vote_epoch_check: bool = true,
        /// A candidate needs more than half of all voters (`kraft/vote/5`).
        election_majority: bool = true,
        /// A node that learns of a later epoch gives up its role (`kraft/epoch/1`).
        step_down: bool = true,
        /// The role a leader takes when it restarts (`kraft/epoch/2`).
        restart_role: RestartRole = RestartRole::Resigned,
        /// What identifies a voter (`kraft/epoch/3`).
        identity: Identity = Identity::DirectoryId,
        /// How often a leader announces itself (`kraft/epoch/4`).
        begin_quorum: BeginQuorum = BeginQuorum::UntilHeard,
        /// A leader that has announced its resignation is no reason to refuse a pre-vote (`kraft/epoch/8`;
        /// not in the model, which has no pre-vote).
        resignation_frees: bool = true,
        /// Which nodes search for the leader (`kraft/epoch/6`; not in the model, whose announcements
        /// persist).
        search: Search = Search::Everyone,
        /// Which nodes may campaign and receive votes (`kraft/observers/1`; not in the model, which has no
        /// observers).
        candidates: Candidates = Candidates::Voters,
        /// A leader that does not hear from a majority resigns (`kraft/check-quorum/1`; not in the model).
        check_quorum: CheckQuorum = CheckQuorum::OfOthers,
        /// Which high watermarks a leader may move to (`kraft/commit/1`).
        commit_gate: CommitGate = CommitGate::OwnEpochExclusive,
        /// A leader needs more than half of all voters to commit (`kraft/commit/3`).
        commit_majority: bool = true,
        /// The high watermark never moves back (`kraft/commit/4`).
        high_watermark_max: bool = true,
        /// How a follower sets its high watermark (`kraft/commit/5`).
        follower_high_watermark: FollowerHighWatermark = FollowerHighWatermark::VerifiedEnd,
        /// When a leader records a follower's progress (`kraft/fetch/1`).
        fetch_count: FetchCount = FetchCount::AfterValidation,
        /// A leader serves only fetches from its own epoch (`kraft/fetch/2`).
        fetch_request_fence: bool = true,
        /// A leader compares the last fetched epoch with its own log (`kraft/fetch/3`).
        divergence_check: bool = true,
        /// How a follower matches a response to its outstanding fetch (`kraft/fetch/4`).
        fetch_correlation: FetchCorrelation = FetchCorrelation::Exact,
        /// A follower rejects batches from a later epoch than its fetch (`kraft/fetch/6`; not in the model).
        batch_epoch_check: bool = true,
        /// A voter flushes before its next fetch (`kraft/flush/1`).
        follower_flush: bool = true,
        /// A candidate flushes before it reports its log end (`kraft/flush/3`).
        candidate_flush: bool = true,
        /// When a leader flushes (`kraft/flush/2`).
        leader_flush: LeaderFlush = LeaderFlush::BeforeCounting,

        // Voter changes (KIP-853), snapshots (KIP-630) and pre-vote (KIP-996).
        /// A leader changes the voters only after it has committed a record of its epoch (`kraft/voters/3`).
        own_epoch_commit: bool = true,
        /// A change waits until the previous one is committed (`kraft/voters/1`).
        one_change_at_a_time: bool = true,
        /// An addition never also removes the voter that has the same node id (`kraft/voters/1`).
        one_voter_per_change: bool = true,
        /// A candidate counts votes in its latest voter set, committed or not (`kraft/voters/2`).
        elect_by_latest_set: bool = true,
        /// Truncating a voter set restores the one before it (`kraft/voters/2`).
        truncation_reverts_voters: bool = true,
        /// A restarted node reads the voter sets in its log (`kraft/voters/2`).
        restart_reads_voters: bool = true,
        /// Only an observer that has caught up is added (`kraft/voters/5`).
        catch_up: bool = true,
        /// An observer's fetch does not count (`kraft/observers/1`).
        observers_not_counted: bool = true,
        /// A leader that has removed itself does not count its own log (`kraft/voters/4`).
        removed_leader_not_counted: bool = true,
        /// A candidate outside its voter set does not count its own vote (`kraft/voters/4`).
        removed_candidate_not_counted: bool = true,
        /// A leader resigns once its removal is committed (`kraft/voters/4`).
        removed_leader_resigns: bool = true,
        /// A voter may campaign until it knows that its removal is committed (`kraft/voters/4`).
        leaving_voter_campaigns: bool = true,
        /// A node votes for candidates outside its voter set (`kraft/voters/6`).
        votes_for_outsiders: bool = true,
        /// A controller votes even if it is outside its own voter set (`kraft/voters/6`).
        observers_vote: bool = true,
        /// A node votes only if the request names its directory id (`kraft/voters/8`).
        directory_in_votes: bool = true,
        /// A fetch counts only from the directory id in the voter set (`kraft/voters/8`).
        directory_in_fetches: bool = true,
        /// A snapshot ends at or below the high watermark (`kraft/snapshot/2`).
        snapshot_committed: bool = true,
        /// A log with no record after its snapshot votes by the snapshot's epoch (`kraft/snapshot/4`).
        snapshot_epoch: bool = true,
        /// A snapshot holds a voter set (`kraft/voters/7`).
        snapshot_has_voters: bool = true,
        /// That set is the last one below the snapshot's end (`kraft/voters/7`).
        snapshot_voters_at_end: bool = true,
        /// A follower that installs a snapshot takes its voter set (`kraft/snapshot/5`).
        install_replaces_voters: bool = true,
        /// A follower that installs a snapshot discards its log (`kraft/snapshot/5`).
        install_discards_log: bool = true,
        /// A fetch at the leader's log start must have the snapshot's epoch (`kraft/snapshot/1`).
        log_start_validated: bool = true,
        /// With pre-vote on, a voter asks before it raises its epoch (`kraft/prevote/1`).
        pre_vote: bool = true,
        /// A follower that hears its leader rejects pre-votes (`kraft/prevote/2`).
        follower_rejects_pre_vote: bool = true,
        /// A leader rejects pre-votes (`kraft/prevote/2`).
        leader_rejects_pre_vote: bool = true,
        /// A pre-vote is granted only to a log that is at least as up to date (`kraft/prevote/3`).
        pre_vote_log_check: bool = true,
        /// A candidate does not count its pre-votes as votes (`kraft/prevote/4`).
        pre_vote_is_no_vote: bool = true,
        /// A node that asks for pre-votes keeps the vote that it has cast (`kraft/prevote/4`).
        pre_vote_keeps_vote: bool = true,
    }
}

/// How a voter compares a candidate's log with its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LogCheck {
    /// The later epoch wins, and within an epoch the longer log (Raft 5.4.1).
    EpochThenOffset,
    /// The longer log wins, whatever its epochs (flaw A07).
    OffsetOnly,
    /// Any log will do (flaw A06).
    Absent,
}

/// How long a vote is remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum VoteMemory {
    /// Until a later epoch. A node that knows an epoch's leader grants no vote in it.
    WholeEpoch,
    /// Until the voter starts following. Followers vote too (flaw A08).
    UntilFollowing,
}

/// The role a leader takes when it restarts in its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RestartRole {
    /// Resigned. It never leads or votes in that epoch again.
    Resigned,
    /// Leader, as if there had been no restart (flaw A23, KAFKA-10527).
    Leader,
    /// Unattached without a vote (flaw A24, KAFKA-10661, introduced by the fix for A23).
    Unattached,
}

/// What identifies a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Identity {
    /// Its id and its directory id. With a blank disk it is a different voter, and abstains.
    DirectoryId,
    /// Its id alone (flaw A30).
    IdOnly,
}

/// How often a leader announces itself to a voter. Announcements persist in the model, so its `Once`
/// corresponds to `UntilHeard` here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BeginQuorum {
    /// Until the voter has responded, and again whenever it falls silent (KAFKA-16536).
    UntilHeard,
    /// Once, whether or not the announcement arrives (flaw A35).
    Once,
    /// Never, so voters learn of a leader only by asking (flaw E08).
    Never,
}

/// Which nodes ask one voter after another when they do not know the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Search {
    /// Voters and observers.
    Everyone,
    /// Only observers. Voters wait to be told (used with flaws A35 and E08, which a search would mask).
    Observers,
}

/// Which nodes may campaign and receive votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Candidates {
    /// Voters.
    Voters,
    /// Observers as well (flaw A43, KAFKA-17067).
    Anyone,
}

/// Whose fetches keep a leader from resigning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CheckQuorum {
    /// Enough other voters to form a majority with the leader. A sole voter needs none.
    OfOthers,
    /// It never resigns for lack of fetches (flaw A36, KAFKA-15489).
    Absent,
}

/// Which high watermarks a leader may move to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CommitGate {
    /// Beyond the start of its own epoch.
    OwnEpochExclusive,
    /// The start of its own epoch or beyond (flaw A02, KAFKA-12619).
    OwnEpochInclusive,
    /// Any (flaw A01, Figure 8).
    Off,
}

/// How a follower sets its high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FollowerHighWatermark {
    /// The leader's, up to the end that the leader has verified.
    VerifiedEnd,
    /// The leader's, up to the end of its own log, verified or not (flaw A17).
    LogEnd,
}

/// When a leader records a follower's progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FetchCount {
    /// After the position has been validated.
    AfterValidation,
    /// Before validating it (flaw A14).
    BeforeValidation,
    /// When it responds, counting the records sent as if they had arrived (flaw E45).
    WhenServed,
}

/// How a follower matches a response to its outstanding fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FetchCorrelation {
    /// The leader and epoch are the ones it follows, and the fetch offset and last fetched epoch match its
    /// log.
    Exact,
    /// The fetch offset and last fetched epoch match its log, whoever responds (control).
    Position,
    /// The leader and epoch are the ones it follows, and the fetch offset is its log end (flaw E06).
    EpochAndOffset,
    /// The fetch offset is the end of its log (flaws A15, E05).
    Offset,
}

/// When a leader flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LeaderFlush {
    /// Before counting its own log towards a commit. It may serve records that it is still writing.
    BeforeCounting,
    /// Before serving any record (control: stricter).
    BeforeServing,
    /// Never. It counts records that are only in memory (flaw E03).
    Never,
}
