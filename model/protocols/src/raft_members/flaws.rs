//! The flaws of `raft-members`. Their bounds start from three voters, two terms and no optional feature.

use crate::family::{Break, Control, Flaw};
use crate::reconfig::rules::FLAW;
use crate::reconfig::{Bounds, Rules};

pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    Flaw {
        id: "F01",
        name: "change-before-own-commit",
        summary: "a new leader changes the voters before it has committed an entry of its own term",
        rule: "own-epoch-commit",
        change: |rules| rules.own_epoch_commit = false,
        bounds: |bounds| *bounds = Bounds { nodes: 4, voters: 4, epochs: 3, changes: 2, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 6 },
            Break { claim: "election-safety", steps: 6 },
        ],
        source: "Ongaro's correction of 2015; axon-server-se#120; KAFKA-16537",
        ..FLAW
    },
    Flaw {
        id: "F02",
        name: "overlapping-changes",
        summary: "a leader appends a second voter change before the first is committed",
        rule: "one-change-at-a-time",
        change: |rules| rules.one_change_at_a_time = false,
        bounds: |bounds| bounds.changes = 2,
        breaks: &[
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "election-safety", steps: 6 },
            Break { claim: "state-machine-safety", steps: 6 },
            Break { claim: "electable", steps: 6 },
        ],
        source: "Ongaro's dissertation, 4.1; KAFKA-16537; NuRaft#67",
        ..FLAW
    },
    Flaw {
        id: "F03",
        name: "two-voters-in-one-change",
        summary: "one change adds or removes several voters, without joint consensus",
        rule: "one-voter-per-change",
        change: |rules| rules.one_voter_per_change = false,
        bounds: |bounds| bounds.changes = 1,
        breaks: &[
            Break { claim: "leader-completeness", steps: 4 },
            Break { claim: "election-safety", steps: 5 },
            Break { claim: "state-machine-safety", steps: 5 },
            Break { claim: "electable", steps: 5 },
        ],
        source: "Ongaro's dissertation, 4.1",
        ..FLAW
    },
    Flaw {
        id: "F04",
        name: "elected-by-old-set",
        summary: "a candidate counts votes in the last voter set that it knows to be committed",
        rule: "elect-by-latest-set",
        change: |rules| rules.elect_by_latest_set = false,
        bounds: |bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, ..*bounds },
        breaks: &[Break { claim: "election-safety", steps: 10 }, Break { claim: "electable", steps: 6 }],
        keeps: &["leader-completeness", "state-machine-safety"],
        source: "etcd#7280; etcd#12133; raft-rs#221",
        ..FLAW
    },
    Flaw {
        id: "F05",
        name: "voters-survive-truncation",
        summary: "a node keeps a voter set whose entry it has truncated",
        rule: "truncation-reverts-voters",
        change: |rules| rules.truncation_reverts_voters = false,
        bounds: |bounds| bounds.changes = 1,
        breaks: &[Break { claim: "electable", steps: 5 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "camunda#57393; canonical/raft#250",
        ..FLAW
    },
    Flaw {
        id: "F12",
        name: "leaving-voter-never-campaigns",
        summary: "a node stops campaigning as soon as its log removes it",
        rule: "leaving-voter-campaigns",
        change: |rules| rules.leaving_voter_campaigns = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds },
        breaks: &[Break { claim: "electable", steps: 3 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "RedisLabs/raft#50; scylladb#10618",
        ..FLAW
    },
    Flaw {
        id: "F13",
        name: "outsider-gets-no-vote",
        summary: "a node rejects a candidate that is not in its own voter set",
        rule: "votes-for-outsiders",
        change: |rules| rules.votes_for_outsiders = false,
        bounds: |bounds| *bounds = Bounds { voters: 2, changes: 1, ..*bounds },
        breaks: &[Break { claim: "electable", steps: 5 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "RedisLabs/raft#50; Ongaro's dissertation, 4.1",
        ..FLAW
    },
    Flaw {
        id: "F14",
        name: "observer-never-votes",
        summary: "a node does not vote until its own log makes it a voter",
        rule: "observers-vote",
        change: |rules| rules.observers_vote = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 1, changes: 1, ..*bounds },
        breaks: &[Break { claim: "electable", steps: 2 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "raft-rs#57",
        ..FLAW
    },
    Flaw {
        id: "F24",
        name: "no-pre-vote",
        summary: "a node whose timer expires raises its term at once, so a cut-off voter deposes the leader",
        rule: "pre-vote",
        change: |rules| rules.pre_vote = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "stable-leader", steps: 3 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KIP-996; Ongaro's dissertation, 4.2.3 and 9.6",
        ..FLAW
    },
    Flaw {
        id: "F30",
        name: "joint-election-by-new",
        summary: "in a joint configuration a candidate needs only a majority of C-new",
        rule: "joint-election",
        change: |rules| rules.joint_election = false,
        bounds: |bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds },
        breaks: &[
            Break { claim: "election-safety", steps: 5 },
            Break { claim: "leader-completeness", steps: 7 },
            Break { claim: "state-machine-safety", steps: 9 },
        ],
        source: "Ongaro's dissertation, 4.3; no known incident",
        ..FLAW
    },
    Flaw {
        id: "F31",
        name: "joint-commit-by-new",
        summary: "in a joint configuration a leader commits with a majority of C-new alone",
        rule: "joint-commit",
        change: |rules| rules.joint_commit = false,
        bounds: |bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 4 },
            Break { claim: "state-machine-safety", steps: 5 },
            Break { claim: "election-safety", steps: 6 },
            Break { claim: "electable", steps: 6 },
        ],
        source: "Ongaro's dissertation, 4.3; async-raft#62",
        ..FLAW
    },
    Flaw {
        id: "F32",
        name: "joint-majority-of-union",
        summary: "a joint configuration is counted as one set, the union of C-old and C-new",
        rule: "separate-majorities",
        change: |rules| rules.separate_majorities = false,
        bounds: |bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 6 },
            Break { claim: "election-safety", steps: 7 },
            Break { claim: "state-machine-safety", steps: 7 },
            Break { claim: "electable", steps: 7 },
        ],
        source: "async-raft#62",
        ..FLAW
    },
    Flaw {
        id: "F33",
        name: "joint-left-early",
        summary: "a leader appends C-new before the joint configuration is committed",
        rule: "joint-committed-first",
        change: |rules| rules.joint_committed_first = false,
        bounds: |bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "election-safety", steps: 6 },
            Break { claim: "state-machine-safety", steps: 6 },
            Break { claim: "electable", steps: 6 },
        ],
        source: "camunda#61854",
        ..FLAW
    },
    Flaw {
        id: "F34",
        name: "read-without-check-quorum",
        summary: "a leader serves reads for as long as it believes that it leads",
        rule: "check-quorum",
        change: |rules| rules.check_quorum = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "sofa-jraft#25; consul#54",
        ..FLAW
    },
    Flaw {
        id: "F35",
        name: "lease-from-non-voters",
        summary: "CheckQuorum counts answers from non-voters",
        rule: "check-quorum-voters-only",
        change: |rules| rules.check_quorum_voters_only = false,
        bounds: |bounds| *bounds = Bounds { nodes: 4, timers: 1, ..*bounds },
        breaks: &[Break { claim: "fresh-reads", steps: 8 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "hashicorp/raft#308",
        ..FLAW
    },
    Flaw {
        id: "F36",
        name: "removed-leader-keeps-lease",
        summary: "a leader that has removed itself counts itself in CheckQuorum",
        rule: "check-quorum-without-removed-leader",
        change: |rules| rules.check_quorum_without_removed_leader = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, timers: 1, ..*bounds },
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KAFKA-16531",
        ..FLAW
    },
    Flaw {
        id: "F37",
        name: "vote-during-lease",
        summary: "a follower votes while it hears from its leader, which still counts on it for its lease",
        rule: "sticky-leader",
        change: |rules| rules.sticky_leader = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "Ongaro's dissertation, 4.2.3 and 6.4.1; sofa-jraft#25",
        ..FLAW
    },
    Flaw {
        id: "F38",
        name: "vote-right-after-restart",
        summary: "a restarted follower forgets that it has just heard from the leader, and votes or campaigns at once",
        rule: "sticky-after-restart",
        change: |rules| rules.sticky_after_restart = false,
        bounds: |bounds| *bounds = Bounds { restarts: 1, timers: 1, ..*bounds },
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "tikv#15035",
        ..FLAW
    },
    Flaw {
        id: "F39",
        name: "lease-outlasts-timeout",
        summary: "a leader's lease lasts longer than its followers' election timeout",
        rule: "lease-within-timeout",
        change: |rules| rules.lease_within_timeout = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "tikv#9728",
        ..FLAW
    },
    Flaw {
        id: "F40",
        name: "read-before-own-commit",
        summary: "a new leader serves reads before it has committed an entry of its own term",
        rule: "read-after-own-commit",
        change: |rules| rules.read_after_own_commit = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "fresh-reads", steps: 6 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "etcd#7331; tikv#6340; redisraft#22",
        ..FLAW
    },
    Flaw {
        id: "F41",
        name: "read-during-transfer",
        summary: "a leader keeps its lease after sending TimeoutNow",
        rule: "transfer-ends-lease",
        change: |rules| rules.transfer_ends_lease = false,
        bounds: |bounds| *bounds = Bounds { timers: 1, transfers: 1, ..*bounds },
        breaks: &[Break { claim: "fresh-reads", steps: 7 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "openraft#1749",
        ..FLAW
    },
    Flaw {
        id: "F42",
        name: "lease-after-aborted-transfer",
        summary: "a leader whose transfer has timed out serves lease reads again",
        rule: "no-lease-after-transfer",
        change: |rules| rules.no_lease_after_transfer = false,
        bounds: |bounds| *bounds = Bounds { timers: 1, transfers: 1, ..*bounds },
        breaks: &[Break { claim: "fresh-reads", steps: 8 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "etcd#12704; etcd-io/raft#99",
        ..FLAW
    },
];

pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "early-change-with-three-nodes",
    summary: "F01 on three nodes, where any two changes of one set have overlapping majorities",
    change: |rules| rules.own_epoch_commit = false,
    bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, ..*bounds },
}];
