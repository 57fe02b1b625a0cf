//! The switches and bounds of the shared state machine. Each model lists those that apply to it, with their clauses.

use super::state::LOG_MAX;
use crate::family::Flaw;

/// Defines [`Rules`], with every switch on by default.
macro_rules! switches {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The rules that can be broken. All are `true` in the correct protocols.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Rules {
            $($(#[$doc])* pub $name: bool,)*
        }

        impl Default for Rules {
            fn default() -> Self {
                Self { $($name: true,)* }
            }
        }
    };
}

switches! {
    /// A leader commits by counting only in its own epoch. Its flaw, A01, belongs to `kraft` and `raft`; here only a test turns it off.
    commit_gate,

    /// A leader changes the voters only after it has committed a record of its own epoch.
    own_epoch_commit,
    /// A change waits until the previous one is committed.
    one_change_at_a_time,
    /// Without joint consensus, a change adds or removes one voter.
    one_voter_per_change,
    /// A candidate counts votes in its latest voter set, committed or not.
    elect_by_latest_set,
    /// Truncating a voter change restores the set before it.
    truncation_reverts_voters,
    /// A restarted node reads the voter changes in its log.
    restart_reads_voters,
    /// Only an observer that has caught up is added.
    catch_up,
    /// An observer's acknowledgement does not count.
    observers_not_counted,

    /// A leader that has removed itself does not count its own log.
    removed_leader_not_counted,
    /// A candidate outside its own voter set does not count its own vote.
    removed_candidate_not_counted,
    /// A leader resigns once its removal is committed.
    removed_leader_resigns,
    /// A voter may campaign until it knows that its removal is committed.
    leaving_voter_campaigns,
    /// A node votes for candidates outside its voter set.
    votes_for_outsiders,
    /// A node votes even if it is outside its own voter set.
    observers_vote,

    /// A vote counts only from the directory id in the voter set.
    directory_in_votes,
    /// A fetch counts only from the directory id in the voter set.
    directory_in_fetches,

    /// A snapshot covers only committed records.
    snapshot_committed,
    /// A log with no record after its snapshot ends in the snapshot's epoch.
    snapshot_epoch,
    /// A snapshot holds a voter set.
    snapshot_has_voters,
    /// That set is the last one below the snapshot's end.
    snapshot_voters_at_end,
    /// Installing a snapshot replaces the node's voter set.
    install_replaces_voters,
    /// Installing a snapshot discards the whole log.
    install_discards_log,
    /// A fetch at the log start is validated against the snapshot's epoch.
    log_start_validated,

    /// A node raises its epoch only after winning a pre-vote.
    pre_vote,
    /// A follower that hears from its leader rejects pre-votes.
    follower_rejects_pre_vote,
    /// A leader rejects pre-votes.
    leader_rejects_pre_vote,
    /// A pre-vote compares logs, as a vote does.
    pre_vote_log_check,
    /// Pre-votes do not count as votes.
    pre_vote_is_no_vote,
    /// A node keeps its vote when it starts a pre-vote.
    pre_vote_keeps_vote,

    /// In a joint configuration an election needs a majority of C-old too.
    joint_election,
    /// In a joint configuration a commit needs a majority of C-old too.
    joint_commit,
    /// The two majorities are counted separately, not as one of the union.
    separate_majorities,
    /// C-new is appended only after the joint configuration is committed.
    joint_committed_first,

    /// A leader without recent responses from a quorum has no lease, and steps down.
    check_quorum,
    /// Only voters count towards that quorum.
    check_quorum_voters_only,
    /// A leader that has removed itself does not count towards it either.
    check_quorum_without_removed_leader,
    /// A follower that hears from its leader rejects votes.
    sticky_leader,
    /// A restarted node rejects votes for one election timeout.
    sticky_after_restart,
    /// The lease that a response grants ends before the follower's election timeout.
    lease_within_timeout,
    /// A leader serves reads only after it has committed a record of its own epoch.
    read_after_own_commit,
    /// Sending TimeoutNow ends the lease.
    transfer_ends_lease,
    /// The lease is not restored if the transfer times out.
    no_lease_after_transfer,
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

/// A row of a model's table of bounds. The flag is the field's name.
macro_rules! bound {
    ($field:ident, $min:expr, $max:expr, $summary:literal) => {
        $crate::family::Bound {
            name: stringify!($field),
            summary: $summary,
            min: $min,
            max: $max,
            get: |bounds| bounds.$field,
            set: |bounds, value| bounds.$field = value,
        }
    };
}
pub(crate) use bound;

/// The defaults shared by both models' flaws, for struct update syntax.
pub(crate) const FLAW: Flaw<Bounds, Rules> = Flaw {
    id: "",
    name: "",
    summary: "",
    rule: "",
    change: |_| {},
    bounds: |_| {},
    breaks: &[],
    keeps: &[],
    legal: false,
    grain: None,
    source: "",
};
