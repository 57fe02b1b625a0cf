//! The rules of the Zab core, named as in the model `zab` where it has them.

use crate::rules;

rules! {
    /// The rules of fast leader election and of Zab. `Default` is the correct protocol.
    pub struct Rules {
        /// How two votes are compared (`zab/vote/1`).
        vote_order: VoteOrder = VoteOrder::Total,
        /// Votes from an earlier round are not counted (`zab/vote/5`).
        vote_round: bool = true,
        /// A server that finds others following it leads only if they elected it in its current round
        /// (`zab/vote/9`).
        elected_round: bool = true,
        /// Which votes from servers that already have a leader form a quorum (`zab/vote/9`).
        settled_votes: SettledVotes = SettledVotes::OneLeader,
        /// A looking server resends its notifications (`zab/vote/10`).
        notified_again: bool = true,
        /// Histories are compared by current epoch before zxid, in votes and when a learner acknowledges an epoch (`zab/vote/2`).
        vote_epoch: bool = true,
        /// Observers count towards no quorum (`zab/discovery/1`).
        observers_apart: bool = true,
        /// A leader proposes no epoch until a quorum has connected (`zab/discovery/1`).
        introduction_quorum: bool = true,
        /// Which epoch a leader proposes (`zab/discovery/2`).
        epoch_proposal: EpochProposal = EpochProposal::BeyondAll,
        /// A leader has the new epoch on disk before it proposes it (`zab/discovery/3`).
        epoch_stored_first: bool = true,
        /// A leader proceeds only once a quorum has acknowledged its epoch (`zab/discovery/5`).
        epoch_quorum: bool = true,
        /// A learner is sent only what it lacks (`zab/sync/1`).
        difference: bool = true,
        /// A learner truncates what its leader does not have before it receives what it lacks (`zab/sync/2`).
        truncation: bool = true,
        /// When a learner starts being sent proposals (`zab/sync/4`).
        forwarding: Forwarding = Forwarding::SinceSync,
        /// When a learner starts being sent commits (`zab/sync/5`).
        commits: Commits = Commits::SinceSync,
        /// When a learner flushes the history it was synchronised with (`zab/sync/7`).
        sync_flush: SyncFlush = SyncFlush::BeforeAck,
        /// When a learner writes its current epoch (`zab/sync/8`, `zab/sync/9`).
        epoch_write: EpochWrite = EpochWrite::AfterTransactions,
        /// A learner whose synchronisation is interrupted trusts only what is on its disk (`zab/sync/10`).
        failed_sync: FailedSync = FailedSync::DiskCounts,
        /// A leader does not serve until a quorum has its history (`zab/sync/13`).
        history_quorum: bool = true,
        /// A server can pass on the history it was synchronised with, and a learner rejects transactions that
        /// would leave a gap (`zab/sync/12`).
        sync_listed: bool = true,
        /// A learner owes no acknowledgements for the history it was synchronised with (`zab/broadcast/6`).
        sync_acknowledged: bool = true,
        /// A leader steps down when its counter is exhausted (`zab/broadcast/2`).
        counter_limit: bool = true,
    }
}

/// How two votes are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum VoteOrder {
    /// By epoch, then by zxid, then by server id.
    Total,
    /// With equal zxids the larger server id wins, whatever the epochs (flaw C01).
    ServerBeforeEpoch,
    /// Within an epoch the larger server id wins, whatever the zxids (flaw E63).
    ServerBeforeZxid,
}

/// Which votes from servers that already have a leader form a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SettledVotes {
    /// Votes for the same leader in the same epoch.
    OneLeader,
    /// Only votes that also agree in round and zxid (flaw C05).
    Identical,
}

/// Which epoch a leader proposes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EpochProposal {
    /// One more than the greatest that any of the quorum has accepted.
    BeyondAll,
    /// One more than its own accepted epoch, raised only if a learner has accepted an epoch above that
    /// proposal (flaw C25).
    NotBelowAll,
}

/// When a learner starts being sent proposals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Forwarding {
    /// Immediately after the history it is synchronised with.
    SinceSync,
    /// Once it has acknowledged NEWLEADER (flaw C32).
    SinceAck,
}

/// When a learner starts being sent commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Commits {
    /// As soon as it is synchronised.
    SinceSync,
    /// Once it has acknowledged NEWLEADER (flaw C34).
    SinceAck,
}

/// When a learner flushes the history it was synchronised with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SyncFlush {
    /// Before it acknowledges NEWLEADER.
    BeforeAck,
    /// It is written before the acknowledgement, but flushed asynchronously (flaw C13b).
    InItsOwnTime,
    /// It is flushed when UPTODATE arrives (flaw C13).
    AtUpToDate,
}

/// When a learner writes its current epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EpochWrite {
    /// At NEWLEADER, after the transactions.
    AfterTransactions,
    /// At NEWLEADER, before the transactions (flaw C14).
    BeforeTransactions,
    /// At UPTODATE (flaw C24).
    AtUpToDate,
}

/// What a learner trusts after an interrupted synchronisation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FailedSync {
    /// Its disk. Unflushed transactions are flushed before they are acknowledged to the next leader.
    DiskCounts,
    /// Its memory, which it wrongly assumes is on disk (flaw C11).
    MemoryCounts,
}
