//! What can be varied: settings that operators choose, and rules that known bugs break.

use super::{Bounds, Isr};

/// Choices that are not bugs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "Settings")]
pub struct Settings {
    /// The producer's acks
    #[arg(long, default_value = "all")]
    pub acks: Acks,
    /// unclean.leader.election.enable=true
    #[arg(long)]
    pub unclean_election: bool,
    /// highwater.last.known.leader.election.enable=false
    #[arg(long)]
    pub no_last_known_leader: bool,
    /// Let min.insync.replicas or more brokers crash before any of them has rejoined the ISR
    #[arg(long)]
    pub overlapping_crashes: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Acks {
    #[default]
    All,
    #[value(name = "1")]
    Leader,
    #[value(name = "0")]
    None,
}

/// A rule that can be switched off. Those up to `Registration` have their names from the fast model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Rule {
    /// An acknowledgement needs min.insync.replicas replicas (B38c)
    MinIsr,
    /// The high watermark waits for proposed members (B11)
    MaximalIsr,
    /// Nothing commits below min.insync.replicas (E20)
    HighWatermarkGate,
    /// A broker forgets its followers when its leader epoch ends (E27)
    FollowerState,
    /// Consumers read below the high watermark (E23)
    ReadLimit,
    /// A diverging response does not move the high watermark (E28)
    FollowerHighWatermark,
    /// A leader serves only its own epoch (B06)
    FetchFence,
    /// A follower accepts only responses of its own epoch (B15)
    ResponseFence,
    /// A leader drops fetches of a broker's earlier process (E29)
    IncarnationFence,
    /// A diverging fetch does not count (B14)
    DivergingFetch,
    /// Followers truncate by epoch, not to their high watermark (B01)
    Truncation,
    /// A diverging response names the epoch that ends (B03)
    Divergence,
    /// Logs are compared in every leader epoch (B07)
    Comparison,
    /// A new member has reached the start of the leader's epoch (B08)
    Expansion,
    /// AlterPartition needs the newest partition epoch (B12)
    PartitionEpoch,
    /// AlterPartition needs each member's registered epoch (B17)
    BrokerEpoch,
    /// No fenced broker joins the ISR (E21)
    FencedMember,
    /// Rejecting a member bumps the partition epoch (B43; not in Kafka)
    Refusal,
    /// Leaders come from the ISR or the ELR (E22)
    Election,
    /// The last member leaves the ISR for the ELR (B20)
    LastMember,
    /// A broker that crashed leaves the ELR (E24)
    UncleanRegistration,
    /// The ELR is emptied when the ISR is large enough (E26)
    ElrLife,
    /// A broker returns under a new broker epoch (E25)
    Registration,
    /// Changing min.insync.replicas empties the ELR (isr/elr/3; KAFKA-16540)
    ClearElr,
    /// A leader that goes straight to a later epoch forgets its followers (isr/commit/3; not in Kafka)
    ReElection,
    /// Metadata that repeats the leader's partition epoch leaves its proposal pending (isr/commit/1; not in Kafka)
    RepeatedPartitionEpoch,
    /// A fetch's broker epoch is compared with that of the last fetch (isr/fetch/3; not in Kafka)
    FetchedBrokerEpoch,
    /// Raising min.insync.replicas bumps the partition epoch (isr/elr/4; not in Kafka)
    MinIsrEpoch,
    /// A leader applies min.insync.replicas before an ISR that arrives with it (isr/elr/4; not in Kafka)
    MinIsrFirst,
    /// A reassignment waits for its adding replicas (isr/reassign/2, KIP-455)
    AddingInIsr,
    /// A reassignment to fewer replicas waits for all of them (isr/reassign/3, KAFKA-15665)
    TargetInIsr,
    /// Removing a replica starts a new leader epoch (isr/reassign/5)
    RemovalEpoch,
    /// A cancellation that would need an unclean election is refused (isr/reassign/6)
    CleanCancellation,
    /// A complete replica is removed only if min.insync.replicas stay in the ISR and the ELR (isr/reassign/4, not in Kafka)
    RemovalMinIsr,
}

impl Rule {
    /// The rule set `kafka-4.3.1` lacks these. `specs/verdicts/kafka-isr-rules.md` cites its source for each.
    pub const NOT_IN_KAFKA: [Self; 7] = [
        Self::ReElection,
        Self::RepeatedPartitionEpoch,
        Self::Refusal,
        Self::FetchedBrokerEpoch,
        Self::MinIsrEpoch,
        Self::MinIsrFirst,
        Self::RemovalMinIsr,
    ];

    /// Small bounds at which a property fails without this rule.
    pub fn bounds(self) -> Bounds {
        use Rule::*;
        let two = Bounds { nodes: 2, changes: 3, crashes: 0, ..Bounds::default() };
        let three = Bounds { nodes: 3, epochs: 3, changes: 2, proposals: 0, ..two };
        let moving = Bounds { min_isr: 1, changes: 4, spare: 1, reassignments: 1, ..two };
        match self {
            HighWatermarkGate | ReadLimit | FencedMember | Truncation => two,
            MaximalIsr | Election | PartitionEpoch | RepeatedPartitionEpoch => Bounds { min_isr: 1, ..two },
            MinIsr | LastMember | UncleanRegistration | Registration => Bounds { crashes: 1, ..two },
            BrokerEpoch | Expansion => Bounds { crashes: 1, ..two },
            IncarnationFence | FetchedBrokerEpoch => Bounds { epochs: 1, crashes: 1, fetches: 2, ..two },
            FollowerHighWatermark | DivergingFetch => Bounds { records: 2, min_isr: 1, ..two },
            ResponseFence => Bounds { epochs: 3, ..two },
            Divergence => Bounds { epochs: 3, records: 3, changes: 2, ..two },
            Refusal => Bounds { min_isr: 1, proposals: 2, ..two },
            FollowerState | ReElection => three,
            FetchFence => Bounds { fetches: 2, ..three },
            Comparison => Bounds { records: 2, ..three },
            ElrLife => Bounds { nodes: 3, epochs: 1, ..two },
            AddingInIsr => Bounds { nodes: 3, ..moving },
            TargetInIsr => Bounds { nodes: 3, spare: 0, ..moving },
            RemovalEpoch | CleanCancellation => Bounds { epochs: 3, reassignments: 3, ..moving },
            RemovalMinIsr => Bounds { nodes: 3, min_isr: 2, ..moving },
            ClearElr => Bounds { min_isr_changes: 1, ..two },
            MinIsrEpoch | MinIsrFirst => Bounds { min_isr: 1, min_isr_changes: 1, ..two },
        }
    }
}

impl Isr {
    pub(super) fn without(&self, rule: Rule) -> bool {
        self.rules_off.contains(&rule)
    }
}
