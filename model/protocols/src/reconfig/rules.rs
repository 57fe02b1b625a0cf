//! The switches and bounds of the shared state machine. Each model lists those that apply to it, with their clauses.

use super::state::LOG_MAX;
use crate::family::tables::with_defaults;

with_defaults! {
    /// The rules that can be broken. All are `true` in the correct protocols.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    #[non_exhaustive]
    pub struct Rules {
        /// A leader commits by counting only in its own epoch. Its flaw, A01, belongs to `kraft` and `raft`; here only a test turns it off.
        pub commit_gate: bool = true,

        /// A leader changes the voters only after it has committed a record of its own epoch.
        pub own_epoch_commit: bool = true,
        /// A change waits until the previous one is committed.
        pub one_change_at_a_time: bool = true,
        /// Without joint consensus, a change adds or removes one voter.
        pub one_voter_per_change: bool = true,
        /// A candidate counts votes in its latest voter set, committed or not.
        pub elect_by_latest_set: bool = true,
        /// Truncating a voter change restores the set before it.
        pub truncation_reverts_voters: bool = true,
        /// A restarted node reads the voter changes in its log.
        pub restart_reads_voters: bool = true,
        /// Only an observer that has caught up is added.
        pub catch_up: bool = true,
        /// An observer's acknowledgement does not count.
        pub observers_not_counted: bool = true,

        /// A leader that has removed itself does not count its own log.
        pub removed_leader_not_counted: bool = true,
        /// A candidate outside its own voter set does not count its own vote.
        pub removed_candidate_not_counted: bool = true,
        /// A leader resigns once its removal is committed.
        pub removed_leader_resigns: bool = true,
        /// A voter may campaign until it knows that its removal is committed.
        pub leaving_voter_campaigns: bool = true,
        /// A node votes for candidates outside its voter set.
        pub votes_for_outsiders: bool = true,
        /// A node votes even if it is outside its own voter set.
        pub observers_vote: bool = true,

        /// A vote counts only from the directory id in the voter set.
        pub directory_in_votes: bool = true,
        /// A fetch counts only from the directory id in the voter set.
        pub directory_in_fetches: bool = true,

        /// A snapshot covers only committed records.
        pub snapshot_committed: bool = true,
        /// A log with no record after its snapshot ends in the snapshot's epoch.
        pub snapshot_epoch: bool = true,
        /// A snapshot holds a voter set.
        pub snapshot_has_voters: bool = true,
        /// That set is the last one below the snapshot's end.
        pub snapshot_voters_at_end: bool = true,
        /// Installing a snapshot replaces the node's voter set.
        pub install_replaces_voters: bool = true,
        /// Installing a snapshot discards the whole log.
        pub install_discards_log: bool = true,
        /// A fetch at the log start is validated against the snapshot's epoch.
        pub log_start_validated: bool = true,

        /// A node raises its epoch only after winning a pre-vote.
        pub pre_vote: bool = true,
        /// A follower that hears from its leader rejects pre-votes.
        pub follower_rejects_pre_vote: bool = true,
        /// A leader rejects pre-votes.
        pub leader_rejects_pre_vote: bool = true,
        /// A pre-vote compares logs, as a vote does.
        pub pre_vote_log_check: bool = true,
        /// Pre-votes do not count as votes.
        pub pre_vote_is_no_vote: bool = true,
        /// A node keeps its vote when it starts a pre-vote.
        pub pre_vote_keeps_vote: bool = true,

        /// In a joint configuration an election needs a majority of C-old too.
        pub joint_election: bool = true,
        /// In a joint configuration a commit needs a majority of C-old too.
        pub joint_commit: bool = true,
        /// The two majorities are counted separately, not as one of the union.
        pub separate_majorities: bool = true,
        /// C-new is appended only after the joint configuration is committed.
        pub joint_committed_first: bool = true,

        /// A leader without recent responses from a quorum has no lease, and steps down.
        pub check_quorum: bool = true,
        /// Only voters count towards that quorum.
        pub check_quorum_voters_only: bool = true,
        /// A leader that has removed itself does not count towards it either.
        pub check_quorum_without_removed_leader: bool = true,
        /// A follower that hears from its leader rejects votes.
        pub sticky_leader: bool = true,
        /// A restarted node rejects votes for one election timeout.
        pub sticky_after_restart: bool = true,
        /// The lease that a response grants ends before the follower's election timeout.
        pub lease_within_timeout: bool = true,
        /// A leader serves reads only after it has committed a record of its own epoch.
        pub read_after_own_commit: bool = true,
        /// Sending TimeoutNow ends the lease.
        pub transfer_ends_lease: bool = true,
        /// The lease is not restored if the transfer times out.
        pub no_lease_after_transfer: bool = true,
    }
}

/// The parameters that make the state space finite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Bounds {
    /// Nodes, voters or not.
    pub nodes: u8,
    /// Initial voters.
    pub voters: u8,
    /// Epochs (Raft: terms).
    pub epochs: u8,
    /// Voter changes. Entering and leaving a joint configuration count as one.
    pub changes: u8,
    /// Records that clients append.
    pub records: u8,
    /// 1 if nodes may crash and restart, any number of times.
    pub restarts: u8,
    /// 1 if election timers are tracked, for pre-vote, CheckQuorum and leases.
    pub timers: u8,
    /// Nodes that lose their disk. KRaft only.
    pub wipes: u8,
    /// Snapshots taken. KRaft only.
    pub snapshots: u8,
    /// 1 if several voters may change at once, through joint consensus. Raft only.
    pub joint: u8,
    /// Leadership transfers. Raft only.
    pub transfers: u8,
}

impl Bounds {
    /// Three voters, two epochs, and no optional feature.
    pub(crate) const PLAIN: Self = Self {
        nodes: 3,
        voters: 3,
        epochs: 2,
        changes: 0,
        records: 0,
        restarts: 0,
        timers: 0,
        wipes: 0,
        snapshots: 0,
        joint: 0,
        transfers: 0,
    };

    #[inline]
    pub(crate) fn admit(&self) -> Result<(), String> {
        let Self { nodes, voters, epochs, changes, records, .. } = *self;
        if voters > nodes {
            return Err(format!("--voters {voters} is more than --nodes {nodes}; use --voters {nodes}"));
        }
        let longest = epochs + records + changes * (1 + self.joint);
        if longest > LOG_MAX {
            return Err(format!(
                "--epochs {epochs}, --changes {changes} and --records {records} can put {longest} records in a log, \
                 which holds {LOG_MAX}; lower one of them"
            ));
        }
        Ok(())
    }
}
