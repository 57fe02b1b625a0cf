//! Historical controller bugs, each a change to the rules.

use crate::family::tables::after;
use crate::family::{Control, Flaw};

use super::rules::{Bounds, RULES, Rules};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// The flaws, ordered by id.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("B22", "anyone-may-lead", "elect-from-isr")
        .summary("no member of a partition's ISR is alive, and the controller elects any live broker")
        .source("KAFKA-708; done on purpose, this is unclean leader election (KIP-106)")
        .breaks(&[after(11, "leader-from-isr")])
        .keeps(&["controller-fence", "controller-epoch-unique", "partition-leader-unique", "registration"]),
    flaw("B23", "requests-without-controller-epoch", "request-fence")
        .summary("brokers accept requests from any controller, so a deposed one overrides its successor")
        .source("KAFKA-532")
        .bounds(|bounds| {
            *bounds = Bounds { partitions: 2, messages: 2, leader_epochs: 1, shrinks: 0, ..*bounds }
        })
        .breaks(&[after(13, "controller-fence")])
        .keeps(&["controller-epoch-unique", "controller-belief", "leader-from-isr", "registration"]),
    flaw("B24", "zombie-adopts-epoch", "own-epoch")
        .summary("a deposed controller reads the new epoch before it learns that it is deposed, and passes both fences")
        .source("KAFKA-1096")
        .breaks(&[after(8, "controller-fence"), after(7, "controller-epoch-unique")])
        .keeps(&["controller-belief", "leader-from-isr", "registration"]),
    flaw("B25", "writes-without-epoch-version", "tree-fence")
        .summary("a deposed controller's write to the tree is not conditional on /controller_epoch, and succeeds")
        .source("KAFKA-6082")
        .breaks(&[after(7, "controller-fence")])
        .keeps(&["controller-epoch-unique", "controller-belief", "partition-leader-unique", "registration"]),
    flaw("B30", "election-keeps-leader-epoch", "leader-epoch-bump")
        .summary("an election leaves the leader epoch unchanged, so two brokers lead the partition in one epoch")
        .source("the family of KAFKA-15021 and KAFKA-15109")
        .breaks(&[after(11, "partition-leader-unique")])
        .keeps(&["controller-fence", "controller-epoch-unique", "leader-from-isr", "registration"]),
    flaw("D11", "own-old-node-is-success", "node-owner")
        .summary("a broker mistakes its old session's node for its registration, and the node then expires")
        .source("KAFKA-1387, 6584, 7165, 14845")
        .breaks(&[after(3, "registration"), after(7, "controller-belief")])
        .keeps(&["controller-fence", "partition-leader-unique", "leader-from-isr"]),
    flaw("D12", "elected-twice", "elected-already")
        .summary("a broker wins the election, misses the response, and waits for ever for its own node to disappear")
        .source("KAFKA-1451")
        .breaks(&[after(5, "controller-eventually")])
        .keeps(&["controller-fence", "controller-epoch-unique", "controller-belief", "registration"]),
    flaw("D13", "does-not-resign", "new-session-resigns")
        .summary("a controller learns that its session was replaced, but carries on alongside its successor")
        .source("KAFKA-2437, 4447")
        .breaks(&[after(6, "controller-belief")])
        .keeps(&["controller-fence", "controller-epoch-unique", "partition-leader-unique", "registration"]),
    flaw("E33", "expiry-leaves-controller", "expiry-deletes")
        .summary("the service ends the controller's session but keeps its nodes, so no broker can be elected")
        .source("ours; the effect of ZOOKEEPER-1208 and ZOOKEEPER-2355")
        .breaks(&[after(2, "ephemeral-session"), after(6, "controller-eventually")])
        .keeps(&["controller-fence", "controller-epoch-unique", "controller-belief"]),
    flaw("E36", "epoch-after-creation", "win-in-one")
        .summary("/controller_epoch is incremented after /controller was created: a paused winner outranks its successor")
        .source("KAFKA-6082, its other half")
        .breaks(&[after(7, "controller-epoch-unique"), after(8, "controller-fence")])
        .keeps(&["registration", "controller-belief"]),
    flaw("E37", "election-without-version", "election-version")
        .summary("a controller uses a stale ISR and elects a replica that the leader has since dropped")
        .source("ours; the version check is as old as the leader's ISR write")
        .breaks(&[after(10, "leader-from-isr")])
        .keeps(&["controller-fence", "controller-epoch-unique", "controller-belief", "registration"]),
    flaw("E38", "isr-without-version", "isr-version")
        .summary("a deposed leader writes its ISR over its successor's state, and the leader epoch decreases")
        .source("the mutant of KAFKA-2729 and KAFKA-1382 without compare-and-set")
        .breaks(&[after(11, "leader-epoch-monotone")])
        .keeps(&["controller-fence", "controller-epoch-unique", "controller-belief", "registration"]),
    flaw("E39", "bounce-unseen", "broker-epoch")
        .summary("a broker restarts between two reads by the controller, which sees no change and sends it nothing")
        .source("KIP-380, KAFKA-7235")
        .breaks(&[after(14, "partition-led-eventually")])
        .keeps(&["controller-fence", "controller-epoch-unique", "controller-belief", "registration"]),
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[Control {
    name: "requests-out-of-order",
    summary: "two requests reach a broker out of order, and it orders them by their epochs",
    change: |_| {},
    bounds: |bounds| *bounds = Bounds { messages: 2, faults: 1, ..*bounds },
}];
