//! The rules of `raft-members`, with their clauses.

use crate::family::Rule;
use crate::reconfig::Rules;

pub(super) const RULES: &[Rule<Rules>] = &[
    Rule {
        name: "own-epoch-commit",
        clause: "raft/members/2",
        summary: "a leader changes the configuration only after it has committed an entry of its own term",
        off: |rules| rules.own_epoch_commit = false,
    },
    Rule {
        name: "one-change-at-a-time",
        clause: "raft/members/1",
        summary: "a leader appends a configuration only after the previous one is committed",
        off: |rules| rules.one_change_at_a_time = false,
    },
    Rule {
        name: "one-voter-per-change",
        clause: "raft/members/1",
        summary: "without joint consensus a change adds or removes one server",
        off: |rules| rules.one_voter_per_change = false,
    },
    Rule {
        name: "elect-by-latest-set",
        clause: "raft/members/3",
        summary: "a candidate counts votes in its latest configuration, committed or not",
        off: |rules| rules.elect_by_latest_set = false,
    },
    Rule {
        name: "truncation-reverts-voters",
        clause: "raft/members/3",
        summary: "deleting a configuration entry restores the configuration before it",
        off: |rules| rules.truncation_reverts_voters = false,
    },
    Rule {
        name: "leaving-voter-campaigns",
        clause: "raft/members/4",
        summary: "a server may campaign until it knows that its removal is committed",
        off: |rules| rules.leaving_voter_campaigns = false,
    },
    Rule {
        name: "votes-for-outsiders",
        clause: "raft/members/5",
        summary: "a server votes for candidates outside its configuration",
        off: |rules| rules.votes_for_outsiders = false,
    },
    Rule {
        name: "observers-vote",
        clause: "raft/members/5",
        summary: "a server votes even while it is outside its own configuration",
        off: |rules| rules.observers_vote = false,
    },
    Rule {
        name: "pre-vote",
        clause: "raft/prevote/1",
        summary: "a server raises its term only after winning a pre-vote",
        off: |rules| rules.pre_vote = false,
    },
    Rule {
        name: "joint-election",
        clause: "raft/joint/1",
        summary: "in a joint configuration an election needs a majority of C-old too",
        off: |rules| rules.joint_election = false,
    },
    Rule {
        name: "joint-commit",
        clause: "raft/joint/1",
        summary: "in a joint configuration a commit needs a majority of C-old too",
        off: |rules| rules.joint_commit = false,
    },
    Rule {
        name: "separate-majorities",
        clause: "raft/joint/2",
        summary: "the majorities of C-old and C-new are counted separately",
        off: |rules| rules.separate_majorities = false,
    },
    Rule {
        name: "joint-committed-first",
        clause: "raft/joint/3",
        summary: "C-new is appended only after the joint configuration is committed",
        off: |rules| rules.joint_committed_first = false,
    },
    Rule {
        name: "check-quorum",
        clause: "raft/lease/1",
        summary: "a leader without recent answers from a quorum has no lease, and steps down",
        off: |rules| rules.check_quorum = false,
    },
    Rule {
        name: "check-quorum-voters-only",
        clause: "raft/lease/1",
        summary: "only voters count in CheckQuorum",
        off: |rules| rules.check_quorum_voters_only = false,
    },
    Rule {
        name: "check-quorum-without-removed-leader",
        clause: "raft/lease/1",
        summary: "a leader that has removed itself does not count in CheckQuorum",
        off: |rules| rules.check_quorum_without_removed_leader = false,
    },
    Rule {
        name: "sticky-leader",
        clause: "raft/lease/2",
        summary: "a follower that hears from its leader rejects votes",
        off: |rules| rules.sticky_leader = false,
    },
    Rule {
        name: "sticky-after-restart",
        clause: "raft/lease/2",
        summary: "a restarted server rejects votes for one election timeout",
        off: |rules| rules.sticky_after_restart = false,
    },
    Rule {
        name: "lease-within-timeout",
        clause: "raft/lease/3",
        summary: "the lease that an answer gives ends before the follower's election timeout",
        off: |rules| rules.lease_within_timeout = false,
    },
    Rule {
        name: "read-after-own-commit",
        clause: "raft/lease/4",
        summary: "a leader serves reads only after it has committed an entry of its own term",
        off: |rules| rules.read_after_own_commit = false,
    },
    Rule {
        name: "transfer-ends-lease",
        clause: "raft/transfer/2",
        summary: "sending TimeoutNow ends the leader's lease",
        off: |rules| rules.transfer_ends_lease = false,
    },
    Rule {
        name: "no-lease-after-transfer",
        clause: "raft/transfer/2",
        summary: "a transfer that times out does not restore the lease",
        off: |rules| rules.no_lease_after_transfer = false,
    },
];
