//! The flaws of `raft-members`. Their bounds start from three voters, two terms and no optional feature.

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
        .summary("a new leader changes the voters before it has committed an entry of its own term")
        .source("Ongaro's correction of 2015; axon-server-se#120; KAFKA-16537")
        .bounds(|bounds| *bounds = Bounds { nodes: 4, voters: 4, epochs: 3, changes: 2, ..*bounds })
        .breaks(&[after(6, "leader-completeness"), after(6, "election-safety")]),
    flaw("F02", "overlapping-changes", "one-change-at-a-time")
        .summary("a leader appends a second voter change before the first is committed")
        .source("Ongaro's dissertation, 4.1; KAFKA-16537; NuRaft#67")
        .bounds(|bounds| bounds.changes = 2)
        .breaks(&[
            after(5, "leader-completeness"),
            after(6, "election-safety"),
            after(6, "state-machine-safety"),
            after(6, "electable"),
        ]),
    flaw("F03", "two-voters-in-one-change", "one-voter-per-change")
        .summary("one change adds or removes several voters, without joint consensus")
        .source("Ongaro's dissertation, 4.1")
        .bounds(|bounds| bounds.changes = 1)
        .breaks(&[
            after(4, "leader-completeness"),
            after(5, "election-safety"),
            after(5, "state-machine-safety"),
            after(5, "electable"),
        ]),
    flaw("F04", "elected-by-old-set", "elect-by-latest-set")
        .summary("a candidate counts votes in the last voter set that it knows to be committed")
        .source("etcd#7280; etcd#12133; raft-rs#221")
        .bounds(|bounds| *bounds = Bounds { voters: 1, changes: 2, restarts: 1, ..*bounds })
        .breaks(&[after(10, "election-safety"), after(6, "electable")])
        .keeps(&["leader-completeness", "state-machine-safety"]),
    flaw("F05", "voters-survive-truncation", "truncation-reverts-voters")
        .summary("a node keeps a voter set whose entry it has truncated")
        .source("camunda#57393; canonical/raft#250")
        .bounds(|bounds| bounds.changes = 1)
        .breaks(&[after(5, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F12", "leaving-voter-never-campaigns", "leaving-voter-campaigns")
        .summary("a node stops campaigning as soon as its log removes it")
        .source("RedisLabs/raft#50; scylladb#10618")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, ..*bounds })
        .breaks(&[after(3, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F13", "outsider-gets-no-vote", "votes-for-outsiders")
        .summary("a node rejects a candidate that is not in its own voter set")
        .source("RedisLabs/raft#50; Ongaro's dissertation, 4.1")
        .bounds(|bounds| *bounds = Bounds { voters: 2, changes: 1, ..*bounds })
        .breaks(&[after(5, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F14", "observer-never-votes", "observers-vote")
        .summary("a node does not vote until its own log makes it a voter")
        .source("raft-rs#57")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 1, changes: 1, ..*bounds })
        .breaks(&[after(2, "electable")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F24", "no-pre-vote", "pre-vote")
        .summary("a node whose timer expires raises its term at once, so a cut-off voter deposes the leader")
        .source("KIP-996; Ongaro's dissertation, 4.2.3 and 9.6")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(3, "stable-leader")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F30", "joint-election-by-new", "joint-election")
        .summary("in a joint configuration a candidate needs only a majority of C-new")
        .source("Ongaro's dissertation, 4.3; no known incident")
        .bounds(|bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds })
        .breaks(&[
            after(5, "election-safety"),
            after(7, "leader-completeness"),
            after(9, "state-machine-safety"),
        ]),
    flaw("F31", "joint-commit-by-new", "joint-commit")
        .summary("in a joint configuration a leader commits with a majority of C-new alone")
        .source("Ongaro's dissertation, 4.3; async-raft#62")
        .bounds(|bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds })
        .breaks(&[
            after(4, "leader-completeness"),
            after(5, "state-machine-safety"),
            after(6, "election-safety"),
            after(6, "electable"),
        ]),
    flaw("F32", "joint-majority-of-union", "separate-majorities")
        .summary("a joint configuration is counted as one set, the union of C-old and C-new")
        .source("async-raft#62")
        .bounds(|bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds })
        .breaks(&[
            after(6, "leader-completeness"),
            after(7, "election-safety"),
            after(7, "state-machine-safety"),
            after(7, "electable"),
        ]),
    flaw("F33", "joint-left-early", "joint-committed-first")
        .summary("a leader appends C-new before the joint configuration is committed")
        .source("camunda#61854")
        .bounds(|bounds| *bounds = Bounds { changes: 1, joint: 1, ..*bounds })
        .breaks(&[
            after(5, "leader-completeness"),
            after(6, "election-safety"),
            after(6, "state-machine-safety"),
            after(6, "electable"),
        ]),
    flaw("F34", "read-without-check-quorum", "check-quorum")
        .summary("a leader serves reads for as long as it believes that it leads")
        .source("sofa-jraft#25; consul#54")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F35", "lease-from-non-voters", "check-quorum-voters-only")
        .summary("CheckQuorum counts responses from non-voters")
        .source("hashicorp/raft#308")
        .bounds(|bounds| *bounds = Bounds { nodes: 4, timers: 1, ..*bounds })
        .breaks(&[after(8, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F36", "removed-leader-keeps-lease", "check-quorum-without-removed-leader")
        .summary("a leader that has removed itself counts itself in CheckQuorum")
        .source("KAFKA-16531")
        .bounds(|bounds| *bounds = Bounds { nodes: 2, voters: 2, changes: 1, timers: 1, ..*bounds })
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F37", "vote-during-lease", "sticky-leader")
        .summary("a follower votes while it hears from its leader, which still counts on it for its lease")
        .source("Ongaro's dissertation, 4.2.3 and 6.4.1; sofa-jraft#25")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F38", "vote-right-after-restart", "sticky-after-restart")
        .summary("a restarted follower forgets that it has just heard from the leader, and votes or campaigns at once")
        .source("tikv#15035")
        .bounds(|bounds| *bounds = Bounds { restarts: 1, timers: 1, ..*bounds })
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F39", "lease-outlasts-timeout", "lease-within-timeout")
        .summary("a leader's lease lasts longer than its followers' election timeout")
        .source("tikv#9728")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F40", "read-before-own-commit", "read-after-own-commit")
        .summary("a new leader serves reads before it has committed an entry of its own term")
        .source("etcd#7331; tikv#6340; redisraft#22")
        .bounds(|bounds| bounds.timers = 1)
        .breaks(&[after(6, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F41", "read-during-transfer", "transfer-ends-lease")
        .summary("a leader keeps its lease after sending TimeoutNow")
        .source("openraft#1749")
        .bounds(|bounds| *bounds = Bounds { timers: 1, transfers: 1, ..*bounds })
        .breaks(&[after(7, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
    flaw("F42", "lease-after-aborted-transfer", "no-lease-after-transfer")
        .summary("a leader whose transfer has timed out serves lease reads again")
        .source("etcd#12704; etcd-io/raft#99")
        .bounds(|bounds| *bounds = Bounds { timers: 1, transfers: 1, ..*bounds })
        .breaks(&[after(8, "fresh-reads")])
        .keeps(&["election-safety", "leader-completeness", "state-machine-safety"]),
];

pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "early-change-with-three-nodes",
    summary: "F01 on three nodes, where any two changes of one set have overlapping majorities",
    change: |rules| rules.own_epoch_commit = false,
    bounds: |bounds| *bounds = Bounds { epochs: 3, changes: 2, ..*bounds },
}];
