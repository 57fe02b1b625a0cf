//! The controller's decisions on a partition's leader, ISR and ELR.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::Image;
use highwater_core::partition::PartitionState;

use super::metadata::is_active;
use super::words::Words;

/// A partition's ISR in the controller's metadata.
pub(crate) struct Isr<'a> {
    pub(crate) image: &'a Image,
    pub(crate) state: &'a PartitionState,
}

fn isr_is_unfenced(&Isr { image, state }: &Isr<'_>) -> Outcome {
    ensure!(
        state.isr.iter().all(|node| is_active(image, *node)),
        "no member that is fenced or shutting down",
        "{}",
        state.words()
    );
    Ok(())
}

/// The first state of a partition.
pub(crate) struct NewPartition<'a> {
    pub(crate) image: &'a Image,
    pub(crate) state: &'a PartitionState,
}

fn first_isr_has_active_replicas(&NewPartition { image, state }: &NewPartition<'_>) -> Outcome {
    ensure!(
        state.replicas.iter().all(|node| state.isr.contains(node) == is_active(image, *node))
            && state.leader.map_or(state.isr.is_empty(), |leader| state.isr.contains(&leader)),
        "exactly the active replicas in the first ISR, and a leader among them",
        "{}",
        state.words()
    );
    Ok(())
}

/// A partition's ELR after a decision.
pub(crate) struct Elr<'a> {
    pub(crate) state: &'a PartitionState,
    /// The effective `min.insync.replicas`.
    pub(crate) min_isr: usize,
    pub(crate) has_new_min_isr: bool,
}

impl Elr<'_> {
    fn must_be_empty(&self) -> bool {
        self.has_new_min_isr || self.state.isr.len() >= self.min_isr
    }
}

fn elr_is_emptied(elr: &Elr<'_>) -> Outcome {
    ensure!(
        elr.state.elr.is_empty() || !elr.must_be_empty(),
        "an empty ELR once records can be committed without its members",
        "{}, with min.insync.replicas {}",
        elr.state.words(),
        elr.min_isr
    );
    Ok(())
}

/// A partition before and after an election of preferred leaders.
pub(crate) struct PreferredElection<'a> {
    pub(crate) old: &'a PartitionState,
    pub(crate) new: &'a PartitionState,
}

fn elects_preferred_replica(&PreferredElection { old, new }: &PreferredElection<'_>) -> Outcome {
    let expected = old.replicas.first().copied().filter(|first| old.isr.contains(first)).or(old.leader);
    ensure!(
        new.leader == expected && (new.leader == old.leader || new.leader_epoch > old.leader_epoch),
        "the preferred replica in a new epoch if it is in the ISR, and otherwise no change",
        "an election for all partitions that goes from {} to {}",
        old.words(),
        new.words()
    );
    Ok(())
}

checks! {
    Isr<'_>: ["isr/safety/10" => isr_is_unfenced];
    NewPartition<'_>: ["isr/isr/6" => first_isr_has_active_replicas];
    Elr<'_>: ["isr/elr/3" => elr_is_emptied];
    PreferredElection<'_>: ["isr/elect/2" => elects_preferred_replica];
}
