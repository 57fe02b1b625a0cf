//! The flaws of `kraft-voters`. Their bounds start from three voters, two epochs and no optional feature.

use super::rules::RULES;
use crate::family::tables::after;
use crate::family::{Control, Flaw};
use crate::reconfig::{Bounds, Rules};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("F01", "change-before-own-commit", "own-epoch-commit")
        .summary("a new leader changes the voters before it has committed a record of its own epoch")
        .source("Ongaro's correction of 2015; axon-server-se#120; KAFKA-16537")
        .bounds(|bounds| *bounds = Bounds { nodes: 4, voters: 4, epochs: 3, changes: 2, ..*bounds })
        .breaks(&[after(7, "leader-completeness"), after(6, "election-safety"), after(6, "log-matching")]),
    flaw("F02", "overlapping-changes", "one-change-at-a-time")
        .summary("a leader appends a second voter change before the first is committed")
        .source("Ongaro's dissertation, 4.1; KAFKA-16537; NuRaft#67")
        .bounds(|bounds| bounds.changes = 2)
        .breaks(&[
            after(6, "leader-completeness"),
            after(7, "election-safety"),
            after(7, "state-machine-safety"),
            after(7, "electable"),
            after(10, "log-matching"),
        ]),
    flaw("F03", "two-voters-in-one-change", "one-voter-per-change")
        .summary("one change adds or removes several voters, without joint consensus")
        .source("Ongaro's dissertation, 4.1")
        .bounds(|bounds| bounds.changes = 1)
        .breaks(&[
            after(5, "leader-completeness"),
            after(6, "election-safety"),
            after(6, "state-machine-safety"),
            after(6, "electable"),
            after(9, "log-matching"),
        ]),
    flaw("F04", "elected-by-old-set", "elect-by-latest-set")
        .summary("a candidate counts votes in the last voter set that it knows to be committed")
        .source("etcd#7280; etcd#12133; raft-rs#221")
        .bounds(|bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, ..*bounds })
        .breaks(&[after(12, "election-safety"), after(8, "electable")])
        .keeps(&["leader-completeness", "state-machine-safety"]),
    flaw("F05", "voters-survive-truncation", "truncation-reverts-voters")
        .summary("a node keeps a voter set whose record it has truncated")
        .source("camunda#57393; canonical/raft#250")
        .bounds(|bounds| bounds.changes = 1)
        .breaks(&[after(6, "electable"), after(6, "voters-match-log")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F06", "voters-forgotten-at-restart", "restart-reads-voters")
        .summary("a restarted node takes its voters from the snapshot and ignores the changes in its log")
        .source("camunda#57389")
        .bounds(|bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, ..*bounds })
        .breaks(&[after(11, "election-safety"), after(5, "voters-match-log"), after(8, "electable")])
        .keeps(&["leader-completeness", "state-machine-safety"]),
    flaw("F07", "added-before-caught-up", "catch-up")
        .summary("a leader adds a voter that has not caught up")
        .source("Ongaro's dissertation, 4.2.1; KIP-853")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 1, changes: 1, ..*bounds })
        .breaks(&[after(2, "quorum-caught-up")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F08", "observer-counted", "observers-not-counted")
        .summary("a leader counts an observer's fetch towards the high watermark")
        .source("KIP-595; no known incident")
        .bounds(|bounds| bounds.nodes = 4)
        .breaks(&[after(4, "leader-completeness"), after(5, "state-machine-safety")])
        .keeps(&["election-safety"]),
    flaw("F09", "removed-leader-counts-itself", "removed-leader-not-counted")
        .summary("a leader that has removed itself still counts its own log")
        .source("KAFKA-16530")
        .bounds(|bounds| *bounds = Bounds { nodes: 4, voters: 4, changes: 1, ..*bounds })
        .breaks(&[after(8, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F10", "removed-candidate-counts-itself", "removed-candidate-not-counted")
        .summary("a candidate outside its own voter set counts its own vote")
        .source("Ongaro's dissertation, 4.2.2; no known incident")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 2, epochs: 3, changes: 1, ..*bounds })
        .breaks(&[
            after(7, "election-safety"),
            after(8, "leader-completeness"),
            after(9, "state-machine-safety"),
        ]),
    flaw("F11", "removed-leader-stays", "removed-leader-resigns")
        .summary("a leader goes on leading after its removal is committed")
        .source("KAFKA-16537; Ongaro's dissertation, 4.2.2")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds })
        .breaks(&[after(6, "no-removed-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F12", "leaving-voter-never-campaigns", "leaving-voter-campaigns")
        .summary("a node stops campaigning as soon as its log removes it")
        .source("RedisLabs/raft#50; scylladb#10618")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds })
        .breaks(&[after(4, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F13", "outsider-gets-no-vote", "votes-for-outsiders")
        .summary("a node rejects a candidate that is not in its own voter set")
        .source("RedisLabs/raft#50; Ongaro's dissertation, 4.1")
        .bounds(|bounds| *bounds = Bounds { voters: 2, changes: 1, ..*bounds })
        .breaks(&[after(8, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F14", "observer-never-votes", "observers-vote")
        .summary("a node does not vote until its own log makes it a voter")
        .source("raft-rs#57")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 1, changes: 1, ..*bounds })
        .breaks(&[after(4, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F15", "vote-by-node-id", "directory-in-votes")
        .summary("a voter set is matched by node id alone, so a replaced disk votes without having been added")
        .source("KIP-853; dragonboat#256; cockroach#756")
        .bounds(|bounds| bounds.wipes = 1)
        .breaks(&[
            after(5, "leader-completeness"),
            after(3, "election-safety"),
            after(6, "log-matching"),
            after(6, "state-machine-safety"),
        ]),
    flaw("F16", "fetch-by-node-id", "directory-in-fetches")
        .summary("a leader counts the fetch of a replaced disk for the voter that had its node id")
        .source("KIP-853; redpanda#415; cockroach#756")
        .bounds(|bounds| bounds.wipes = 1)
        .breaks(&[after(5, "leader-completeness"), after(6, "state-machine-safety")])
        .keeps(&["election-safety"]),
    flaw("F17", "snapshot-of-uncommitted", "snapshot-committed")
        .summary("a node takes a snapshot at its log end instead of its high watermark")
        .source("KIP-630; no known incident")
        .bounds(|bounds| bounds.snapshots = 1)
        .breaks(&[after(2, "state-machine-safety")])
        .keeps(&["election-safety", "leader-completeness"]),
    flaw("F18", "snapshot-drops-epoch", "snapshot-epoch")
        .summary("a log with no record after its snapshot reports last epoch 0")
        .source("RedisLabs/raft#14; NuRaft#668")
        .bounds(|bounds| *bounds = Bounds { snapshots: 1, records: 1, ..*bounds })
        .breaks(&[after(8, "leader-completeness"), after(9, "state-machine-safety")])
        .keeps(&["election-safety"]),
    flaw("F19", "snapshot-drops-voters", "snapshot-has-voters")
        .summary("a snapshot holds no voter set, so a node that loads it falls back to the initial voters")
        .source("swarmkit#238; RATIS-1128")
        .bounds(|bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, snapshots: 1, ..*bounds })
        .breaks(&[after(13, "election-safety"), after(8, "voters-match-log"), after(9, "electable")]),
    flaw("F20", "snapshot-with-pending-voters", "snapshot-voters-at-end")
        .summary("a snapshot holds the node's latest voter set, which may be uncommitted")
        .source("canonical/raft#250; canonical/raft#354")
        .bounds(|bounds| *bounds = Bounds { epochs: 3, changes: 2, snapshots: 1, ..*bounds })
        .breaks(&[after(11, "leader-completeness"), after(6, "voters-match-log"), after(7, "electable")]),
    flaw("F21", "install-keeps-voters", "install-replaces-voters")
        .summary("a follower that installs a snapshot keeps the voter set that it had")
        .source("openraft#1808; async-raft#133")
        .bounds(|bounds| *bounds = Bounds { epochs: 3, changes: 2, snapshots: 1, ..*bounds })
        .breaks(&[after(10, "leader-completeness"), after(8, "voters-match-log")]),
    flaw("F22", "install-keeps-diverged-log", "install-discards-log")
        .summary("a follower that installs a snapshot keeps its own records after the snapshot's end")
        .source("hashicorp/raft#704")
        .bounds(|bounds| *bounds = Bounds { nodes: 4, snapshots: 1, records: 1, ..*bounds })
        .breaks(&[after(9, "log-matching")]),
    flaw("F23", "log-start-not-validated", "log-start-validated")
        .summary("a leader accepts any fetch at its log start, since it has no record to compare the epoch with")
        .source("KIP-630; no known incident")
        .bounds(|bounds| *bounds = Bounds { snapshots: 1, records: 1, ..*bounds })
        .breaks(&[after(6, "state-machine-safety"), after(7, "log-matching")])
        .keeps(&["election-safety", "leader-completeness"]),
    flaw("F24", "no-pre-vote", "pre-vote")
        .summary("a node whose timer expires raises its epoch at once, so a removed or cut-off voter deposes the leader")
        .source("KIP-996; Ongaro's dissertation, 4.2.3 and 9.6")
        .bounds(|bounds| *bounds = Bounds { changes: 1, timers: 1, ..*bounds })
        .breaks(&[after(5, "no-outside-disruption"), after(3, "stable-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F25", "pre-vote-despite-leader", "follower-rejects-pre-vote")
        .summary("a follower grants a pre-vote while it hears from its leader")
        .source("KIP-996; Ongaro's dissertation, 9.6")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(5, "stable-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F26", "leader-grants-pre-vote", "leader-rejects-pre-vote")
        .summary("a leader grants a pre-vote, because it checks only the timer that followers keep")
        .source("braft#463")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(5, "stable-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F27", "pre-vote-without-log-check", "pre-vote-log-check")
        .summary("a pre-vote is granted without comparing logs")
        .source("ClickHouse/NuRaft#134")
        .bounds(|bounds| *bounds = Bounds { changes: 2, timers: 1, ..*bounds })
        .breaks(&[after(9, "no-outside-disruption"), after(9, "stable-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F28", "pre-vote-counted-as-vote", "pre-vote-is-no-vote")
        .summary("a candidate counts granted pre-votes as votes")
        .source("canonical/raft#196")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[
            after(2, "election-safety"),
            after(5, "leader-completeness"),
            after(6, "log-matching"),
            after(6, "state-machine-safety"),
        ]),
    flaw("F29", "pre-vote-clears-vote", "pre-vote-keeps-vote")
        .summary("a node clears its vote when it starts a pre-vote, although its epoch stays the same")
        .source("canonical/raft#196")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(7, "election-safety")])
        .keeps(&["leader-completeness", "state-machine-safety"]),
];

pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "early-change-with-three-nodes",
    summary: "F01 on three nodes, where any two changes of one set have overlapping majorities",
    change: |rules| rules.own_epoch_commit = false,
    bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, ..*bounds },
}];
