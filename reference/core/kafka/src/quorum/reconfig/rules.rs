//! The switches.

use crate::rules;

rules! {
    /// The rules of KIP-853, KIP-630 and KIP-996. `Default` is the correct protocol.
    #[non_exhaustive]
    pub struct Rules {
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
