//! The flaws of `kraft-voters`. Their bounds start from three voters, two epochs and no optional feature.

use crate::family::{Break, Control, Flaw};
use crate::reconfig::rules::FLAW;
use crate::reconfig::{Bounds, Rules};

pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    Flaw {
        id: "F01",
        name: "change-before-own-commit",
        summary: "a new leader changes the voters before it has committed a record of its own epoch",
        rule: "own-epoch-commit",
        change: |rules| rules.own_epoch_commit = false,
        bounds: |bounds| *bounds = Bounds { nodes: 4, voters: 4, epochs: 3, changes: 2, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 7 },
            Break { claim: "election-safety", steps: 6 },
            Break { claim: "log-matching", steps: 6 },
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
            Break { claim: "leader-completeness", steps: 6 },
            Break { claim: "election-safety", steps: 7 },
            Break { claim: "state-machine-safety", steps: 7 },
            Break { claim: "electable", steps: 7 },
            Break { claim: "log-matching", steps: 10 },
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
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "election-safety", steps: 6 },
            Break { claim: "state-machine-safety", steps: 6 },
            Break { claim: "electable", steps: 6 },
            Break { claim: "log-matching", steps: 9 },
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
        breaks: &[Break { claim: "election-safety", steps: 12 }, Break { claim: "electable", steps: 8 }],
        keeps: &["leader-completeness", "state-machine-safety"],
        source: "etcd#7280; etcd#12133; raft-rs#221",
        ..FLAW
    },
    Flaw {
        id: "F05",
        name: "voters-survive-truncation",
        summary: "a node keeps a voter set whose record it has truncated",
        rule: "truncation-reverts-voters",
        change: |rules| rules.truncation_reverts_voters = false,
        bounds: |bounds| bounds.changes = 1,
        breaks: &[Break { claim: "electable", steps: 6 }, Break { claim: "voters-match-log", steps: 6 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "camunda#57393; canonical/raft#250",
        ..FLAW
    },
    Flaw {
        id: "F06",
        name: "voters-forgotten-at-restart",
        summary: "a restarted node takes its voters from the snapshot and ignores the changes in its log",
        rule: "restart-reads-voters",
        change: |rules| rules.restart_reads_voters = false,
        bounds: |bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, ..*bounds },
        breaks: &[
            Break { claim: "election-safety", steps: 11 },
            Break { claim: "voters-match-log", steps: 5 },
            Break { claim: "electable", steps: 8 },
        ],
        keeps: &["leader-completeness", "state-machine-safety"],
        source: "camunda#57389",
        ..FLAW
    },
    Flaw {
        id: "F07",
        name: "added-before-caught-up",
        summary: "a leader adds a voter that has not caught up",
        rule: "catch-up",
        change: |rules| rules.catch_up = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 1, changes: 1, ..*bounds },
        breaks: &[Break { claim: "quorum-caught-up", steps: 2 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "Ongaro's dissertation, 4.2.1; KIP-853",
        ..FLAW
    },
    Flaw {
        id: "F08",
        name: "observer-counted",
        summary: "a leader counts an observer's fetch towards the high watermark",
        rule: "observers-not-counted",
        change: |rules| rules.observers_not_counted = false,
        bounds: |bounds| bounds.nodes = 4,
        breaks: &[
            Break { claim: "leader-completeness", steps: 4 },
            Break { claim: "state-machine-safety", steps: 5 },
        ],
        keeps: &["election-safety"],
        source: "KIP-595; no known incident",
        ..FLAW
    },
    Flaw {
        id: "F09",
        name: "removed-leader-counts-itself",
        summary: "a leader that has removed itself still counts its own log",
        rule: "removed-leader-not-counted",
        change: |rules| rules.removed_leader_not_counted = false,
        bounds: |bounds| *bounds = Bounds { nodes: 4, voters: 4, changes: 1, ..*bounds },
        breaks: &[Break { claim: "electable", steps: 8 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KAFKA-16530",
        ..FLAW
    },
    Flaw {
        id: "F10",
        name: "removed-candidate-counts-itself",
        summary: "a candidate outside its own voter set counts its own vote",
        rule: "removed-candidate-not-counted",
        change: |rules| rules.removed_candidate_not_counted = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 2, epochs: 3, changes: 1, ..*bounds },
        breaks: &[
            Break { claim: "election-safety", steps: 7 },
            Break { claim: "leader-completeness", steps: 8 },
            Break { claim: "state-machine-safety", steps: 9 },
        ],
        source: "Ongaro's dissertation, 4.2.2; no known incident",
        ..FLAW
    },
    Flaw {
        id: "F11",
        name: "removed-leader-stays",
        summary: "a leader goes on leading after its removal is committed",
        rule: "removed-leader-resigns",
        change: |rules| rules.removed_leader_resigns = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds },
        breaks: &[Break { claim: "no-removed-leader", steps: 6 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KAFKA-16537; Ongaro's dissertation, 4.2.2",
        ..FLAW
    },
    Flaw {
        id: "F12",
        name: "leaving-voter-never-campaigns",
        summary: "a node stops campaigning as soon as its log removes it",
        rule: "leaving-voter-campaigns",
        change: |rules| rules.leaving_voter_campaigns = false,
        bounds: |bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds },
        breaks: &[Break { claim: "electable", steps: 4 }],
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
        breaks: &[Break { claim: "electable", steps: 8 }],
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
        breaks: &[Break { claim: "electable", steps: 4 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "raft-rs#57",
        ..FLAW
    },
    Flaw {
        id: "F15",
        name: "vote-by-node-id",
        summary: "a voter set is matched by node id alone, so a replaced disk votes without having been added",
        rule: "directory-in-votes",
        change: |rules| rules.directory_in_votes = false,
        bounds: |bounds| bounds.wipes = 1,
        breaks: &[
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "election-safety", steps: 3 },
            Break { claim: "log-matching", steps: 6 },
            Break { claim: "state-machine-safety", steps: 6 },
        ],
        source: "KIP-853; dragonboat#256; cockroach#756",
        ..FLAW
    },
    Flaw {
        id: "F16",
        name: "fetch-by-node-id",
        summary: "a leader counts the fetch of a replaced disk for the voter that had its node id",
        rule: "directory-in-fetches",
        change: |rules| rules.directory_in_fetches = false,
        bounds: |bounds| bounds.wipes = 1,
        breaks: &[
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "state-machine-safety", steps: 6 },
        ],
        keeps: &["election-safety"],
        source: "KIP-853; redpanda#415; cockroach#756",
        ..FLAW
    },
    Flaw {
        id: "F17",
        name: "snapshot-of-uncommitted",
        summary: "a node takes a snapshot at its log end instead of its high watermark",
        rule: "snapshot-committed",
        change: |rules| rules.snapshot_committed = false,
        bounds: |bounds| bounds.snapshots = 1,
        breaks: &[Break { claim: "state-machine-safety", steps: 2 }],
        keeps: &["election-safety", "leader-completeness"],
        source: "KIP-630; no known incident",
        ..FLAW
    },
    Flaw {
        id: "F18",
        name: "snapshot-drops-epoch",
        summary: "a log with no record after its snapshot reports last epoch 0",
        rule: "snapshot-epoch",
        change: |rules| rules.snapshot_epoch = false,
        bounds: |bounds| *bounds = Bounds { snapshots: 1, records: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 8 },
            Break { claim: "state-machine-safety", steps: 9 },
        ],
        keeps: &["election-safety"],
        source: "RedisLabs/raft#14; NuRaft#668",
        ..FLAW
    },
    Flaw {
        id: "F19",
        name: "snapshot-drops-voters",
        summary: "a snapshot holds no voter set, so a node that loads it falls back to the initial voters",
        rule: "snapshot-has-voters",
        change: |rules| rules.snapshot_has_voters = false,
        bounds: |bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, snapshots: 1, ..*bounds },
        breaks: &[
            Break { claim: "election-safety", steps: 13 },
            Break { claim: "voters-match-log", steps: 8 },
            Break { claim: "electable", steps: 9 },
        ],
        source: "swarmkit#238; RATIS-1128",
        ..FLAW
    },
    Flaw {
        id: "F20",
        name: "snapshot-with-pending-voters",
        summary: "a snapshot holds the node's latest voter set, which may be uncommitted",
        rule: "snapshot-voters-at-end",
        change: |rules| rules.snapshot_voters_at_end = false,
        bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, snapshots: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 11 },
            Break { claim: "voters-match-log", steps: 6 },
            Break { claim: "electable", steps: 7 },
        ],
        source: "canonical/raft#250; canonical/raft#354",
        ..FLAW
    },
    Flaw {
        id: "F21",
        name: "install-keeps-voters",
        summary: "a follower that installs a snapshot keeps the voter set that it had",
        rule: "install-replaces-voters",
        change: |rules| rules.install_replaces_voters = false,
        bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, snapshots: 1, ..*bounds },
        breaks: &[
            Break { claim: "leader-completeness", steps: 10 },
            Break { claim: "voters-match-log", steps: 8 },
        ],
        source: "openraft#1808; async-raft#133",
        ..FLAW
    },
    Flaw {
        id: "F22",
        name: "install-keeps-diverged-log",
        summary: "a follower that installs a snapshot keeps its own records after the snapshot's end",
        rule: "install-discards-log",
        change: |rules| rules.install_discards_log = false,
        bounds: |bounds| *bounds = Bounds { nodes: 4, snapshots: 1, records: 1, ..*bounds },
        breaks: &[Break { claim: "log-matching", steps: 9 }],
        source: "hashicorp/raft#704",
        ..FLAW
    },
    Flaw {
        id: "F23",
        name: "log-start-not-validated",
        summary: "a leader accepts any fetch at its log start, since it has no record to compare the epoch with",
        rule: "log-start-validated",
        change: |rules| rules.log_start_validated = false,
        bounds: |bounds| *bounds = Bounds { snapshots: 1, records: 1, ..*bounds },
        breaks: &[
            Break { claim: "state-machine-safety", steps: 6 },
            Break { claim: "log-matching", steps: 7 },
        ],
        keeps: &["election-safety", "leader-completeness"],
        source: "KIP-630; no known incident",
        ..FLAW
    },
    Flaw {
        id: "F24",
        name: "no-pre-vote",
        summary: "a node whose timer expires raises its epoch at once, so a removed or cut-off voter deposes the leader",
        rule: "pre-vote",
        change: |rules| rules.pre_vote = false,
        bounds: |bounds| *bounds = Bounds { changes: 1, timers: 1, ..*bounds },
        breaks: &[
            Break { claim: "no-outside-disruption", steps: 5 },
            Break { claim: "stable-leader", steps: 3 },
        ],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KIP-996; Ongaro's dissertation, 4.2.3 and 9.6",
        ..FLAW
    },
    Flaw {
        id: "F25",
        name: "pre-vote-despite-leader",
        summary: "a follower grants a pre-vote while it hears from its leader",
        rule: "follower-rejects-pre-vote",
        change: |rules| rules.follower_rejects_pre_vote = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "stable-leader", steps: 5 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "KIP-996; Ongaro's dissertation, 9.6",
        ..FLAW
    },
    Flaw {
        id: "F26",
        name: "leader-grants-pre-vote",
        summary: "a leader grants a pre-vote, because it checks only the timer that followers keep",
        rule: "leader-rejects-pre-vote",
        change: |rules| rules.leader_rejects_pre_vote = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "stable-leader", steps: 5 }],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "braft#463",
        ..FLAW
    },
    Flaw {
        id: "F27",
        name: "pre-vote-without-log-check",
        summary: "a pre-vote is granted without comparing logs",
        rule: "pre-vote-log-check",
        change: |rules| rules.pre_vote_log_check = false,
        bounds: |bounds| *bounds = Bounds { changes: 2, timers: 1, ..*bounds },
        breaks: &[
            Break { claim: "no-outside-disruption", steps: 9 },
            Break { claim: "stable-leader", steps: 9 },
        ],
        keeps: &["election-safety", "leader-completeness", "state-machine-safety"],
        source: "ClickHouse/NuRaft#134",
        ..FLAW
    },
    Flaw {
        id: "F28",
        name: "pre-vote-counted-as-vote",
        summary: "a candidate counts granted pre-votes as votes",
        rule: "pre-vote-is-no-vote",
        change: |rules| rules.pre_vote_is_no_vote = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[
            Break { claim: "election-safety", steps: 2 },
            Break { claim: "leader-completeness", steps: 5 },
            Break { claim: "log-matching", steps: 6 },
            Break { claim: "state-machine-safety", steps: 6 },
        ],
        source: "canonical/raft#196",
        ..FLAW
    },
    Flaw {
        id: "F29",
        name: "pre-vote-clears-vote",
        summary: "a node clears its vote when it starts a pre-vote, although its epoch stays the same",
        rule: "pre-vote-keeps-vote",
        change: |rules| rules.pre_vote_keeps_vote = false,
        bounds: |bounds| bounds.timers = 1,
        breaks: &[Break { claim: "election-safety", steps: 7 }],
        keeps: &["leader-completeness", "state-machine-safety"],
        source: "canonical/raft#196",
        ..FLAW
    },
];

pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "early-change-with-three-nodes",
    summary: "F01 on three nodes, where any two changes of one set have overlapping majorities",
    change: |rules| rules.own_epoch_commit = false,
    bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, ..*bounds },
}];
