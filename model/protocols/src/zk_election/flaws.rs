//! Historical bugs in this recipe and its clients, each a change to the rules.

use crate::family::tables::after;
use crate::family::{Control, Flaw};

use super::rules::{Bounds, RULES, Rules};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// All safety properties.
const SAFETY: &[&str] =
    &["mutual-exclusion", "belief", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"];

/// The flaws, ordered by id.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("D01", "pause-without-fencing", "fence")
        .summary("a leader pauses past its session, a successor writes, and the old leader's write is accepted")
        .source("ZooKeeper session semantics; the fencing-token literature")
        .breaks(&[after(8, "mutual-exclusion")])
        .keeps(&["belief", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"]),
    flaw("D02", "leads-by-former-session", "session-ownership")
        .summary("a restarted candidate mistakes its old session's offer for its own, leads, and loses the offer")
        .source("CURATOR-696 (regression of CURATOR-644 and 645)")
        .breaks(&[after(8, "belief")])
        .keeps(&["mutual-exclusion", "ephemeral-session", "no-herd", "sequence-unique"]),
    flaw("D07", "blind-create-retry", "find-own-offer")
        .summary("a candidate misses the response to its create, creates a second offer, and waits behind its first")
        .source("ZooKeeper Recipes, \"Recoverable Errors and the GUID\"")
        .breaks(&[after(3, "single-offer"), after(7, "leader-eventually")])
        .keeps(&["mutual-exclusion", "belief", "ephemeral-session", "sequence-unique"]),
    flaw("D08", "predecessor-gone-so-i-lead", "list-again")
        .summary("a candidate woken by its watch leads without reading the children again")
        .source("ZooKeeper Recipes, \"Leader Election\"")
        .bounds(|bounds| *bounds = Bounds { candidates: 3, offers: 3, ..*bounds })
        .breaks(&[after(8, "belief")])
        .keeps(&["mutual-exclusion", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"]),
    flaw("D09", "herd", "predecessor-watch")
        .summary("every candidate watches the parent, and one deletion wakes them all")
        .source("ZooKeeper Recipes, \"Leader Election\"")
        .bounds(|bounds| *bounds = Bounds { candidates: 3, offers: 3, ..*bounds })
        .breaks(&[after(6, "no-herd")])
        .keeps(&["mutual-exclusion", "belief", "ephemeral-session", "sequence-unique", "single-offer"]),
    flaw("D10", "watch-after-read", "atomic-watch")
        .summary("a candidate's predecessor is deleted between the check and the watch, so nothing wakes it")
        .source("the gap that `exists` with a watch closes; Kafka's form is KAFKA-1029")
        .breaks(&[after(8, "leader-eventually")])
        .keeps(SAFETY),
    flaw("D17", "reconnect-without-watches", "set-watches")
        .summary("a client reconnects within its session without registering its watch again")
        .source("KAFKA-13461")
        .breaks(&[after(9, "leader-eventually")])
        .keeps(SAFETY),
    flaw("E30", "predecessor-by-arithmetic", "predecessor-by-order")
        .summary("a candidate looks for its own number minus one, and mistakes a gap for the head of the queue")
        .source("ours; ZooKeeper's LeaderElectionSupport warns that numbers may not be contiguous")
        .bounds(|bounds| *bounds = Bounds { candidates: 3, offers: 3, ..*bounds })
        .breaks(&[after(6, "belief")])
        .keeps(&["mutual-exclusion", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"]),
    flaw("E31", "sequence-reused", "sequence-counter")
        .summary("the service numbers offers from those that exist, so a number is reused and fences nothing")
        .source("ours; the counter is the parent's cversion in ZooKeeper")
        .breaks(&[after(3, "sequence-unique"), after(8, "mutual-exclusion")])
        .keeps(&["belief", "ephemeral-session", "single-offer"]),
    flaw("E32", "expiry-leaves-nodes", "expiry-deletes")
        .summary("the service ends a session but keeps its offers, so the queue never advances")
        .source("ours; the effect of ZOOKEEPER-1208 and ZOOKEEPER-2355")
        .breaks(&[after(2, "ephemeral-session"), after(7, "leader-eventually")])
        .keeps(&["mutual-exclusion", "belief", "no-herd", "sequence-unique", "single-offer"]),
    flaw("E34", "leads-on-after-expiry", "expiry-deposes")
        .summary("a leader learns that its session has expired, and keeps leading under the new one")
        .source("ours; Kafka's form is KAFKA-2437")
        .breaks(&[after(7, "belief")])
        .keeps(&["mutual-exclusion", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"]),
    flaw("E35", "deletes-before-it-stops", "stop-before-delete")
        .summary("a resigning leader deletes its offer first, and leads alongside its successor")
        .source("ours; LeaderElectionSupport's stop and Curator's close use the correct order")
        .breaks(&[after(5, "belief")])
        .keeps(&["mutual-exclusion", "ephemeral-session", "no-herd", "sequence-unique", "single-offer"]),
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "leader-alone-is-paused",
    summary: "with one candidate there is no one to fence, so a stateless resource accepts no stale write",
    change: |_| {},
    bounds: |bounds| bounds.candidates = 1,
}];
