//! The controller rules that historical bugs have broken. Names match the ISR model's where it has the same
//! rule.

use crate::rules;

rules! {
    /// The controller's rules, each with its clause in `specs/`. `Default` is the correct protocol.
    pub struct Rules {
        /// When a new quorum leader starts deciding (`kraft/activation/1`).
        activation: Activation = Activation::CaughtUp,
        /// Whether AlterPartition is conditional on the partition epoch (`isr/isr/2`).
        partition_epoch: Fence = Fence::Checked,
        /// Whether AlterPartition is conditional on the broker epoch of each member (`isr/isr/3`).
        broker_epoch: Fence = Fence::Checked,
        /// Whether fenced brokers are rejected as ISR members (`isr/isr/4`).
        fenced_member: Fence = Fence::Checked,
        /// What happens to the partition epoch after a member is rejected (`isr/isr/7`).
        refusal: Refusal = Refusal::UsesUpEpoch,
        /// Whether a recovering leader is barred from adding ISR members (`isr/elect/3`).
        recovering_isr: Fence = Fence::Checked,
        /// Which replicas can be elected when unclean election is off (`isr/elect/1`).
        election: Election = Election::Clean,
        /// What happens to the last ISR member when its broker is fenced, with eligible leader replicas
        /// enabled (`isr/elr/1`).
        last_member: LastMember = LastMember::Leaves,
        /// How registering after an unclean shutdown affects eligibility (`isr/elr/2`).
        unclean_registration: UncleanRegistration = UncleanRegistration::LeavesElr,
        /// When the eligible leader replicas are cleared (`isr/elr/3`).
        elr: ElrLife = ElrLife::UntilMinIsr,
        /// The state against which simultaneous session expirations are decided (`isr/broker/2`).
        expirations: Expirations = Expirations::InSequence,
        /// Which replicas form a new partition's initial ISR (`isr/isr/6`).
        first_isr: FirstIsr = FirstIsr::Active,
    }
}

/// When a quorum leader starts deciding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Activation {
    /// Once everything before its epoch is applied (KAFKA-15345).
    #[default]
    CaughtUp,
    /// Immediately, based on whatever it has applied.
    AtOnce,
}

/// Whether a condition is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Fence {
    /// The condition is checked.
    #[default]
    Checked,
    /// The condition is not checked.
    Open,
}

/// What happens to the partition epoch after a member is rejected as ineligible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Refusal {
    /// It is bumped, so that no copy of the rejected request is granted later.
    #[default]
    UsesUpEpoch,
    /// It is unchanged, as in Kafka.
    LeavesEpoch,
}

/// Which replicas the controller can elect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Election {
    /// A member of the ISR, or of the ELR if the ISR is empty.
    #[default]
    Clean,
    /// Like `Clean`, falling back to any live broker.
    Anyone,
}

/// When the ELR is emptied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ElrLife {
    /// As soon as the ISR has min.insync.replicas members again.
    #[default]
    UntilMinIsr,
    /// Never. A replica that was once eligible stays eligible.
    Forever,
}

/// What happens to the last member of the ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum LastMember {
    /// Leaves the ISR like any other.
    #[default]
    Leaves,
    /// Stays in the ISR, whatever happens to it.
    Stays,
}

/// The effect of a registration without a clean shutdown marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum UncleanRegistration {
    /// The broker leaves the ISR and the ELR.
    #[default]
    LeavesElr,
    /// It stays.
    StaysInElr,
}

/// How sessions that expire together are handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Expirations {
    /// Each is decided on the state that the previous one left.
    #[default]
    InSequence,
    /// All are decided on the state before the first.
    FromOneBase,
}

/// The initial ISR of a new partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum FirstIsr {
    /// Its replicas on brokers that are neither fenced nor in controlled shutdown.
    #[default]
    Active,
    /// All its replicas.
    All,
}
