//! Historical Raft bugs, each a change to one rule, and controls that break nothing.

use crate::family::tables::after;
use crate::family::{Control, Flaw};

use super::rules::{Bounds, RULES, Rules, Truncation};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// The flaws, from [`Scale::Flaw`](crate::family::Scale::Flaw): three servers, two terms, no records, one
/// message in flight.
pub(crate) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("A01", "commit-old-epoch", "commit-gate")
        .summary("a leader commits entries of earlier terms by counting replicas (Figure 8)")
        .source("Raft paper, Figure 8; logcabin#44; CCF#4485")
        .bounds(|bounds| bounds.terms = 4)
        .breaks(&[
            after(22, "leader-completeness"),
            after(25, "state-machine-safety"),
            after(25, "committed-on-majority"),
        ])
        .keeps(&["election-safety", "log-matching", "leader-append-only", "commit-monotone"]),
    flaw("E10", "consistency-check-skipped", "consistency-check")
        .summary("a follower appends whatever it is sent, without checking the previous entry")
        .source("Raft paper, 5.3; ours")
        .breaks(&[
            after(14, "log-matching"),
            after(13, "state-machine-safety"),
            after(12, "committed-on-majority"),
        ])
        .keeps(&["election-safety"]),
    flaw("E11", "truncate-always", "truncation")
        .summary("a follower deletes everything after prevLogIndex, whether or not it conflicts")
        .source("SandTable: WRaft#1, RaftOS#2; conformance case DT-17")
        .change(|rules| rules.truncation = Truncation::Always)
        .bounds(|bounds| (bounds.terms, bounds.records, bounds.messages) = (1, 1, 2))
        .breaks(&[after(8, "committed-on-majority"), after(10, "state-machine-safety")])
        .keeps(&["election-safety", "log-matching"]),
    flaw("E12", "conflict-kept", "truncation")
        .summary("a follower keeps a conflicting entry and reports success")
        .source("Raft paper, 5.3; ours")
        .breaks(&[after(11, "committed-on-majority"), after(13, "state-machine-safety")])
        .keeps(&["election-safety"]),
    flaw("E13", "commit-unverified-tail", "commit-bound")
        .summary("a follower applies leaderCommit up to the end of its log, verified or not")
        .source("copycat#265, scylladb#9965: the pushed form of A17")
        .breaks(&[after(12, "state-machine-safety")])
        .keeps(&["election-safety", "log-matching", "leader-completeness", "committed-on-majority"]),
    flaw("E14", "vote-of-another-term", "vote-of-term")
        .summary("a candidate counts a vote from an earlier term")
        .source("little-raft#44, akka-raft#46: A11 in Raft")
        .bounds(|bounds| bounds.messages = 2)
        .breaks(&[after(9, "election-safety")]),
    flaw("E15", "acknowledge-own-end", "acknowledgement")
        .summary("a follower acknowledges its whole log, including the unverified tail")
        .source("CCF#6016; conformance case KH-12")
        .breaks(&[after(9, "committed-on-majority")])
        .keeps(&["election-safety", "log-matching"]),
    flaw("E16", "commit-goes-back", "commit-grows")
        .summary("a follower adopts leaderCommit even when it is below its own commitIndex")
        .source("SandTable: PySyncObj#2; conformance case KH-06")
        .breaks(&[after(11, "commit-monotone")])
        .keeps(&["election-safety", "log-matching", "leader-completeness", "state-machine-safety"]),
    flaw("E17", "stale-append-obeyed", "stale-append")
        .summary("servers obey AppendEntries from an earlier term, even leaders")
        .source("Raft paper, Figure 2, AppendEntries 1; ours")
        .breaks(&[
            after(10, "leader-append-only"),
            after(13, "state-machine-safety"),
            after(13, "committed-on-majority"),
        ])
        .keeps(&["election-safety"]),
    flaw("E18", "no-no-op", "no-op")
        .summary("a leader begins its term without a no-op, so its predecessors' entries stay uncommitted \
            until a client writes")
        .source("Ongaro's thesis, 6.4; Raft paper, 8")
        .bounds(|bounds| bounds.records = 1)
        .breaks(&[after(17, "log-committed"), after(11, "logs-converge")])
        .keeps(&["leader-elected"]),
    flaw("E19", "vote-twice", "one-vote")
        .summary("a server grants every vote request, however many come in one term")
        .source("Raft paper, 5.2; ours")
        .bounds(|bounds| bounds.terms = 1)
        .breaks(&[after(8, "election-safety")]),
    flaw("E50", "no-walk-back", "walk-back")
        .summary("a rejection leaves nextIndex unchanged, so a log that lacks the previous entry is never repaired")
        .source("Raft paper, 5.3; ours")
        .bounds(|bounds| bounds.records = 1)
        .breaks(&[after(10, "logs-converge")])
        .keeps(&["leader-elected"]),
    flaw("E51", "commit-by-half", "commit-majority")
        .summary("half of the servers are enough to commit")
        .source("Raft paper, 5.3; ours")
        .breaks(&[after(4, "committed-on-majority")])
        .keeps(&["election-safety"]),
    flaw("E52", "no-log-check", "log-check")
        .summary("a server votes without comparing logs")
        .source("Raft paper, 5.4.1: A06 in Raft")
        .breaks(&[after(11, "leader-completeness")])
        .keeps(&["election-safety"]),
    flaw("E53", "ballot-forgotten", "ballot-durable")
        .summary("term and vote are kept in memory only")
        .source("nodedb#161, raft-java#57: A03 in Raft")
        .breaks(&[after(7, "election-safety")]),
    flaw("E54", "acknowledge-unflushed", "flush-before-ack")
        .summary("a server acknowledges entries that are not on its disk")
        .source("KAFKA-10533: A20 in Raft")
        .breaks(&[after(7, "committed-on-majority")])
        .keeps(&["election-safety"]),
    flaw("E55", "leader-stays", "step-down")
        .summary("a leader that learns of a later term adopts it and keeps leading")
        .source("nebula#685: A13 in Raft")
        .breaks(&[after(9, "election-safety")]),
    flaw("E56", "same-term-again", "new-term")
        .summary("a candidate that times out campaigns again in the same term, so a split vote stays split")
        .source("Raft paper, 5.2; ours")
        .bounds(|bounds| bounds.records = 1)
        .breaks(&[after(7, "leader-elected")]),
];

/// Changes that must violate nothing.
pub(crate) const CONTROLS: &[Control<Bounds, Rules>] = &[
    Control {
        name: "no-op-off-is-safe",
        summary: "without the no-op, a term may begin with no entry; the commit gate alone keeps Raft safe, \
            but liveness is lost (E18)",
        change: |rules| rules.no_op = false,
        bounds: |bounds| (bounds.terms, bounds.records) = (3, 2),
    },
    Control {
        name: "gate-off-in-three-terms",
        summary: "Figure 8 needs four terms: with a bound of three, the missing gate goes unnoticed",
        change: |rules| rules.commit_gate = false,
        bounds: |bounds| (bounds.terms, bounds.records) = (3, 1),
    },
    Control {
        name: "late-success-with-three-servers",
        summary: "a success from an earlier term is counted: with three servers, one follower's \
            acknowledgement already committed the entry, so it cannot have changed",
        change: |rules| rules.reply_of_term = false,
        bounds: |bounds| bounds.terms = 3,
    },
];
