//! Historical Kafka replication bugs, permitted data losses, and controls. Each is a change to the rules.

use crate::family::tables::after;
use crate::family::{Control, Flaw};

use super::rules::{Acks, Bounds, Election, RULES, Rules};

/// Starts a flaw that turns off `rule`.
const fn flaw(id: &'static str, name: &'static str, rule: &'static str) -> Flaw<Bounds, Rules> {
    Flaw::new(id, name, rule, RULES)
}

/// The flaws, ordered by id.
pub(super) const FLAWS: &[Flaw<Bounds, Rules>] = &[
    flaw("B01", "truncate-to-high-watermark", "truncation")
        .summary("a new follower truncates to its own high watermark, and loses a record that only the leader knows to be committed")
        .source("KIP-101 scenario 1; KAFKA-1211")
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[after(9, "strong-isr")])
        .keeps(&["replication-quorum-superset", "isr-unfenced"]),
    flaw("B03", "end-offset-without-epoch", "divergence")
        .summary("a leader reports where the next epoch starts, but not which epoch ends there, so a follower keeps records that the leader never had")
        .source("KIP-279; KAFKA-6361")
        .bounds(|bounds| *bounds = Bounds { epochs: bounds.epochs.max(3), records: 3, min_isr: 1, ..*bounds })
        .breaks(&[after(11, "log-matching"), after(15, "converges")]),
    flaw("B06", "zombie-fetch", "fetch-fence")
        .summary("a fetch sent in an old epoch counts in a new one, although its sender has truncated since")
        .source("KIP-320; KAFKA-6880")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, epochs: 3, changes: 3, ..*bounds })
        .breaks(&[after(14, "strong-isr")]),
    flaw("B07", "no-truncation-under-same-leader", "comparison")
        .summary("a follower that missed an epoch sees the same leader as before, and keeps a record that this leader has truncated")
        .source("KAFKA-7164")
        .bounds(|bounds| {
            *bounds = Bounds { nodes: 3, epochs: 3, records: 2, changes: 3, min_isr: 2, ..*bounds }
        })
        .breaks(&[after(16, "strong-isr")]),
    flaw("B08", "expansion-below-epoch-start", "expansion")
        .summary("a new leader with a stale high watermark admits a follower that lacks what the old leader committed")
        .source("KAFKA-7128")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, epochs: 3, changes: 4, min_isr: 1, ..*bounds })
        .breaks(&[after(15, "strong-isr"), after(17, "leader-completeness")]),
    flaw("B11", "committed-isr-only", "maximal-isr")
        .summary("the high watermark does not wait for a replica that is being added to the ISR")
        .source("KIP-497")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, changes: 3, ..*bounds })
        .breaks(&[after(12, "strong-isr"), after(14, "leader-completeness")]),
    flaw("B12", "no-partition-epoch-check", "partition-epoch")
        .summary("the controller applies a late AlterPartition over a newer ISR")
        .source("KIP-497; AlterPartition's partition epoch")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, changes: 5, min_isr: 1, ..*bounds })
        .breaks(&[
            after(6, "strong-isr"),
            after(4, "replication-quorum-superset"),
            after(8, "leader-completeness"),
        ]),
    flaw("B14", "diverging-fetch-counted", "diverging-fetch")
        .summary("a leader counts the offset of a follower that it is telling to truncate")
        .source("KAFKA-13141")
        .bounds(|bounds| bounds.records = 2)
        .breaks(&[after(7, "strong-isr")]),
    flaw("B15", "stale-response", "response-fence")
        .summary("a diverging response from an old epoch truncates the log of a replica that is now the leader")
        .source("KAFKA-13207")
        .bounds(|bounds| bounds.epochs = 3)
        .breaks(&[after(9, "leader-append-only"), after(15, "leader-completeness")]),
    flaw("B17", "stale-broker-epoch", "broker-epoch")
        .summary("a follower joins the ISR on the strength of a log that it has since lost in a crash")
        .source("KIP-903; KAFKA-14139")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, crashes: 1, ..*bounds })
        .breaks(&[after(14, "strong-isr"), after(16, "leader-completeness")]),
    flaw("B20", "last-replica-standing", "last-member")
        .summary("the ISR's last member stays in it although it crashes and loses committed records")
        .source("KIP-966")
        .bounds(|bounds| bounds.crashes = 1)
        .breaks(&[after(12, "leader-completeness"), after(8, "durability")]),
    flaw("B38a", "unclean-election", "election")
        .summary("with unclean.leader.election.enable, the first replica to return leads, and records that it lacks are lost")
        .source("KIP-106")
        .change(|rules| rules.election = Election::Unclean)
        .legal()
        .bounds(|bounds| *bounds = Bounds { records: 2, crashes: 1, min_isr: 1, ..*bounds })
        .breaks(&[
            after(5, "leader-completeness"),
            after(4, "strong-isr"),
            after(4, "durability"),
            after(5, "read-stability"),
            after(9, "no-truncation-below-high-watermark"),
        ])
        .keeps(&["log-matching", "isr-unfenced", "leader-append-only"]),
    flaw("B38b", "acks-1", "acks")
        .summary("with acks=1, the leader acknowledges a record and fails before any other replica has it")
        .source("Kafka producer configuration")
        .legal()
        .breaks(&[
            after(3, "leader-completeness"),
            after(1, "candidate-completeness"),
            after(7, "durability"),
        ])
        .keeps(&["strong-isr", "read-stability", "log-matching"]),
    flaw("B38c", "min-isr-1", "min-isr")
        .summary("with min.insync.replicas=1, the ISR shrinks to the leader, which acknowledges a record, crashes and loses its tail")
        .source("Kafka topic configuration")
        .legal()
        .bounds(|bounds| bounds.crashes = 1)
        .breaks(&[after(4, "durability")]),
    flaw("B38d", "acks-0", "acks")
        .summary("with acks=0, a record counts as written once it is sent, and it never arrives")
        .source("Kafka producer configuration")
        .change(|rules| rules.acks = Acks::None)
        .legal()
        .breaks(&[after(1, "durability"), after(1, "leader-completeness")])
        .keeps(&["strong-isr", "read-stability", "log-matching"]),
    flaw("B43", "refused-copy-granted", "refusal")
        .summary("the controller rejects an AlterPartition but grants a delayed copy of it, so the leader commits without an ISR member")
        .source("found by simulation in Kafka's rules: KIP-497, KIP-841")
        .bounds(|bounds| *bounds = Bounds { unfence: 1, min_isr: 1, ..*bounds })
        .breaks(&[
            after(9, "replication-quorum-superset"),
            after(10, "strong-isr"),
            after(12, "leader-completeness"),
        ]),
    flaw("E20", "commit-below-min-isr", "high-watermark-gate")
        .summary("the high watermark moves while the ISR is below min.insync.replicas, and the controller elects from the ELR")
        .source("KIP-966 (B21a)")
        .breaks(&[after(5, "read-stability"), after(4, "strong-isr")])
        .keeps(&["log-matching"]),
    flaw("E21", "fenced-member", "fenced-member")
        .summary("a broker that is down and fenced is added to the ISR")
        .source("KIP-841; KAFKA-13916 (B18)")
        .bounds(|bounds| bounds.crashes = 1)
        .breaks(&[after(7, "isr-unfenced")])
        .keeps(&["log-matching"]),
    flaw("E22", "elected-from-outside", "election")
        .summary("the controller elects a replica that is in neither ISR nor ELR")
        .source("KAFKA-708 (B22)")
        .bounds(|bounds| bounds.min_isr = 1)
        .breaks(&[after(5, "leader-completeness"), after(4, "durability")])
        .keeps(&["log-matching"]),
    flaw("E23", "read-uncommitted", "read-limit")
        .summary("a consumer reads up to the leader's log end, and what it read is gone after the next election")
        .source("the reason for the high watermark")
        .breaks(&[after(3, "read-stability")])
        .keeps(&["strong-isr", "leader-completeness", "log-matching"]),
    flaw("E24", "unclean-stays-eligible", "unclean-registration")
        .summary("a broker that lost its tail comes back and is elected from the ELR")
        .source("KAFKA-15586 (B21b)")
        .bounds(|bounds| bounds.crashes = 1)
        .breaks(&[after(11, "leader-completeness"), after(9, "candidate-completeness")])
        .keeps(&["log-matching"]),
    flaw("E25", "same-incarnation", "registration")
        .summary("a crashed leader resumes its epoch without the records that it lost, and writes a new record in their place")
        .source("KIP-380; KAFKA-7235 (B28)")
        .bounds(|bounds| *bounds = Bounds { records: 2, crashes: 1, ..*bounds })
        .breaks(&[after(8, "log-matching"), after(8, "strong-isr")]),
    flaw("E26", "elr-for-ever", "elr-life")
        .summary("the ELR is kept after the ISR has recovered, and a replica that missed later records is elected")
        .source("KAFKA-16540 (B21c)")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, changes: 5, ..*bounds })
        .breaks(&[
            after(15, "leader-completeness"),
            after(8, "replication-quorum-superset"),
            after(12, "candidate-completeness"),
        ]),
    flaw("E27", "follower-state-kept", "follower-state")
        .summary("a re-elected leader counts what a follower had during its earlier epoch")
        .source("Vanlightly, replication correctness 6.5.4 (B19)")
        .bounds(|bounds| *bounds = Bounds { nodes: 3, epochs: 3, changes: 3, ..*bounds })
        .breaks(&[after(14, "strong-isr")]),
    flaw("E28", "high-watermark-over-unverified-tail", "follower-high-watermark")
        .summary("a follower adopts the leader's high watermark from a diverging response")
        .source("the ISR counterpart of A17 (copycat#265, scylladb#9965)")
        .bounds(|bounds| *bounds = Bounds { records: 2, min_isr: 1, ..*bounds })
        .breaks(&[after(8, "read-stability"), after(8, "no-truncation-below-high-watermark")])
        .keeps(&["strong-isr", "log-matching"]),
    flaw("E29", "older-incarnation-counted", "incarnation-fence")
        .summary("a fetch sent before a follower's crash arrives after its return, and counts for records that it has lost")
        .source("KIP-903: Fetch carries the broker epoch")
        .bounds(|bounds| bounds.crashes = 1)
        .breaks(&[after(15, "strong-isr"), after(17, "leader-completeness")]),
];

/// Changes that look like flaws but are harmless.
pub(super) const CONTROLS: &[Control<Bounds, Rules>] = &[
    Control {
        name: "min-isr-of-one",
        summary: "min.insync.replicas=1 loses nothing as long as no disk loses its tail",
        change: |_| {},
        bounds: |bounds| *bounds = Bounds { records: 2, crashes: 1, min_isr: 1, ..*bounds },
    },
    Control {
        name: "clean-crashes-of-all",
        summary: "every replica may stop and restart: the records on their disks are enough",
        change: |_| {},
        bounds: |bounds| *bounds = Bounds { crashes: 2, changes: 5, ..*bounds },
    },
    Control {
        name: "paused-broker",
        summary: "a fenced broker that keeps running does no harm",
        change: |_| {},
        bounds: |bounds| *bounds = Bounds { records: 2, unfence: 1, ..*bounds },
    },
];
