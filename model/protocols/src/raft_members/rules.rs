//! The rules of `raft-members`, with their clauses.

use crate::family::Rule;
use crate::family::tables::rule;
use crate::reconfig::Rules;

pub(super) const RULES: &[Rule<Rules>] = &[
    rule("own-epoch-commit", "raft/members/2")
        .summary("a leader changes the configuration only after it has committed an entry of its own term")
        .off(|rules| rules.own_epoch_commit = false),
    rule("one-change-at-a-time", "raft/members/1")
        .summary("a leader appends a configuration only after the previous one is committed")
        .off(|rules| rules.one_change_at_a_time = false),
    rule("one-voter-per-change", "raft/members/1")
        .summary("without joint consensus a change adds or removes one server")
        .off(|rules| rules.one_voter_per_change = false),
    rule("elect-by-latest-set", "raft/members/3")
        .summary("a candidate counts votes in its latest configuration, committed or not")
        .off(|rules| rules.elect_by_latest_set = false),
    rule("truncation-reverts-voters", "raft/members/3")
        .summary("deleting a configuration entry restores the configuration before it")
        .off(|rules| rules.truncation_reverts_voters = false),
    rule("leaving-voter-campaigns", "raft/members/4")
        .summary("a server may campaign until it knows that its removal is committed")
        .off(|rules| rules.leaving_voter_campaigns = false),
    rule("votes-for-outsiders", "raft/members/5")
        .summary("a server votes for candidates outside its configuration")
        .off(|rules| rules.votes_for_outsiders = false),
    rule("observers-vote", "raft/members/5")
        .summary("a server votes even while it is outside its own configuration")
        .off(|rules| rules.observers_vote = false),
    rule("pre-vote", "raft/prevote/1")
        .summary("a server raises its term only after winning a pre-vote")
        .off(|rules| rules.pre_vote = false),
    rule("joint-election", "raft/joint/1")
        .summary("in a joint configuration an election needs a majority of C-old too")
        .off(|rules| rules.joint_election = false),
    rule("joint-commit", "raft/joint/1")
        .summary("in a joint configuration a commit needs a majority of C-old too")
        .off(|rules| rules.joint_commit = false),
    rule("separate-majorities", "raft/joint/2")
        .summary("the majorities of C-old and C-new are counted separately")
        .off(|rules| rules.separate_majorities = false),
    rule("joint-committed-first", "raft/joint/3")
        .summary("C-new is appended only after the joint configuration is committed")
        .off(|rules| rules.joint_committed_first = false),
    rule("check-quorum", "raft/lease/1")
        .summary("a leader without recent responses from a quorum has no lease, and steps down")
        .off(|rules| rules.check_quorum = false),
    rule("check-quorum-voters-only", "raft/lease/1")
        .summary("only voters count in CheckQuorum")
        .off(|rules| rules.check_quorum_voters_only = false),
    rule("check-quorum-without-removed-leader", "raft/lease/1")
        .summary("a leader that has removed itself does not count in CheckQuorum")
        .off(|rules| rules.check_quorum_without_removed_leader = false),
    rule("sticky-leader", "raft/lease/2")
        .summary("a follower that hears from its leader rejects votes")
        .off(|rules| rules.sticky_leader = false),
    rule("sticky-after-restart", "raft/lease/2")
        .summary("a restarted server rejects votes for one election timeout")
        .off(|rules| rules.sticky_after_restart = false),
    rule("lease-within-timeout", "raft/lease/3")
        .summary("the lease that a response gives ends before the follower's election timeout")
        .off(|rules| rules.lease_within_timeout = false),
    rule("read-after-own-commit", "raft/lease/4")
        .summary("a leader serves reads only after it has committed an entry of its own term")
        .off(|rules| rules.read_after_own_commit = false),
    rule("transfer-ends-lease", "raft/transfer/2")
        .summary("sending TimeoutNow ends the leader's lease")
        .off(|rules| rules.transfer_ends_lease = false),
    rule("no-lease-after-transfer", "raft/transfer/2")
        .summary("a transfer that times out does not restore the lease")
        .off(|rules| rules.no_lease_after_transfer = false),
];
