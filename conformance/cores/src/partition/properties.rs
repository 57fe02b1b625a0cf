//! Properties of the cores: the model's own properties, checked on the model state the cores map to,
//! refinement of the model by every step, and properties the model cannot express.

use highwater_core::partition::{LeaderRecovery, PartitionError, Role};
use highwater_model::check::SpecProperty;
use highwater_model::isr::state::{GHOST_RECOVERED, GHOST_TRUNCATED, epoch_of};
use highwater_model::isr::{self, Isr};

use super::message::Body;
use super::state::State;
use super::{Bounds, PartitionCores};
use crate::numbering::small;
use crate::properties::{self, Held, Marked, holds};

/// Violations in a step that the model's state cannot record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StepViolations {
    /// The step matches no model step.
    pub(super) strays: bool,
    /// A leader's high watermark decreased.
    pub(super) high_watermark_back: bool,
    /// A producer got an acknowledgement for a value that no leader with a large enough ISR has committed.
    pub(super) acknowledged_too_soon: bool,
}

const STRAYS: usize = 15;
const HIGH_WATERMARK_BACK: usize = 14;
const PROMISED_TOO_SOON: usize = 13;

impl Marked for State {
    fn broken(&self) -> u16 {
        self.broken
    }
}

/// Returns the model's safety properties.
pub(super) fn of_model(isr: &Isr) -> Vec<Held<Isr>> {
    properties::of_model(isr, PROMISED_TOO_SOON)
}

/// Returns a bitmask of the model's properties that `picture` violates, combined with `wrongs`.
pub(super) fn broken(
    isr: &Isr,
    properties: &[Held<Isr>],
    picture: &isr::State,
    wrongs: StepViolations,
) -> u16 {
    properties::broken(isr, properties, picture)
        | u16::from(wrongs.strays) << STRAYS
        | u16::from(wrongs.high_watermark_back) << HIGH_WATERMARK_BACK
        | u16::from(wrongs.acknowledged_too_soon) << PROMISED_TOO_SOON
}

/// Returns all properties.
pub(super) fn properties(model: &[Held<Isr>], bounds: &Bounds) -> Vec<SpecProperty<PartitionCores>> {
    let mut properties = properties::of_cores(model);
    properties.push(SpecProperty::always(
        "refines-isr",
        "isr/refinement/1",
        "each step of the cores and the controller maps to one model step, a short fixed sequence of them, \
         or none",
        holds::<_, STRAYS>,
    ));
    properties.push(SpecProperty::always(
        "leader-high-watermark-monotone",
        "isr/commit/1",
        "a leader's high watermark never decreases while it leads",
        holds::<_, HIGH_WATERMARK_BACK>,
    ));
    properties.push(SpecProperty::always(
        "promised-is-committed",
        "isr/produce/1",
        "a record with acks=all is acknowledged only once it is committed on enough replicas",
        holds::<_, PROMISED_TOO_SOON>,
    ));
    properties.push(SpecProperty::always(
        "elections-are-clean",
        "isr/elect/4",
        "the controller never falls back on the last known leader",
        |model: &PartitionCores, state: &State| {
            model.register(state).partition.recovery == LeaderRecovery::Recovered
        },
    ));
    properties.extend(witnesses(bounds));
    properties
}

/// Returns the witnesses that show the properties do not hold vacuously, limited to those reachable within
/// the bounds.
fn witnesses(bounds: &Bounds) -> Vec<SpecProperty<PartitionCores>> {
    let mut witnesses = Vec::new();
    if bounds.changes > 0 {
        witnesses.push(SpecProperty::sometimes(
            "shrunk",
            "isr/isr/5",
            "the controller has accepted a smaller ISR, and the leader knows it",
            |model: &PartitionCores, state: &State| {
                let all = usize::from(model.bounds.replicas);
                model.all(state).any(|replica| {
                    replica.leads() && replica.host.core.as_ref().is_some_and(|core| core.isr().len() < all)
                })
            },
        ));
        witnesses.push(SpecProperty::sometimes(
            "proposed",
            "isr/commit/1",
            "a leader's maximal ISR exceeds its committed one",
            |model: &PartitionCores, state: &State| {
                let mut cores = model.all(state).filter_map(|replica| replica.host.core.as_ref());
                cores.any(|core| core.maximal_isr().len() > core.isr().len())
            },
        ));
    }
    if bounds.changes > 1 {
        witnesses.push(SpecProperty::sometimes(
            "expanded",
            "isr/isr/1",
            "after two changes, all replicas are in the ISR",
            |model: &PartitionCores, state: &State| {
                let partition = &model.register(state).partition;
                partition.partition_epoch > 1 && partition.isr.len() == usize::from(model.bounds.replicas)
            },
        ));
    }
    if bounds.records > 0 {
        witnesses.push(SpecProperty::sometimes(
            "acknowledged",
            "isr/produce/1",
            "a record is acknowledged",
            |_, state: &State| state.acknowledged != 0,
        ));
    }
    if bounds.epochs > 1 && bounds.changes > 0 {
        witnesses.extend(witnesses_of_elections(bounds));
    }
    if bounds.crashes > 0 && bounds.changes > 1 {
        witnesses.push(SpecProperty::sometimes(
            "refused",
            "isr/isr/3",
            "the controller rejects an ineligible member",
            |model: &PartitionCores, state: &State| {
                state.in_flight().any(|name| {
                    let ineligible = Err(PartitionError::IneligibleReplica);
                    matches!(&model.messages.value(name).body, Body::Altered { result, .. } if *result == ineligible)
                })
            },
        ));
    }
    if bounds.crashes > 0 && bounds.min_isr > 1 && bounds.changes > 1 {
        witnesses.push(SpecProperty::sometimes(
            "recovered",
            "isr/elr/2",
            "a replica that crashed uncleanly is in the ISR again",
            |_, state: &State| state.stain & GHOST_RECOVERED != 0,
        ));
    }
    witnesses
}

fn witnesses_of_elections(bounds: &Bounds) -> Vec<SpecProperty<PartitionCores>> {
    let mut witnesses = vec![
        SpecProperty::sometimes(
            "leader-of-the-last-epoch",
            "isr/elect/1",
            "a replica leads in the last epoch",
            |model: &PartitionCores, state: &State| {
                let last = model.bounds.epochs;
                model.all(state).any(|replica| replica.leads() && state.epoch(replica.epoch()) == last)
            },
        ),
        SpecProperty::sometimes(
            "zombie",
            "isr/fetch/1",
            "two replicas believe that they lead",
            |model: &PartitionCores, state: &State| {
                model.all(state).filter(|replica| replica.leads()).count() > 1
            },
        ),
    ];
    if bounds.min_isr == 1 && bounds.crashes > 0 && bounds.changes >= bounds.replicas {
        witnesses.push(SpecProperty::sometimes(
            "nobody-leads",
            "isr/elr/1",
            "a replica has learned that there is no leader",
            |model: &PartitionCores, state: &State| {
                model.all(state).any(|replica| replica.role() == Some(Role::Leaderless))
            },
        ));
    }
    if bounds.epochs > 2 && bounds.changes > 2 {
        witnesses.push(SpecProperty::sometimes(
            "preferred-again",
            "isr/elect/2",
            "the first replica leads again, while the previous leader still believes that it leads",
            |model: &PartitionCores, state: &State| {
                let first = model.replica(state, 0);
                let others = model.all(state).filter(|replica| replica.index != 0 && replica.leads());
                first.leads() && others.into_iter().any(|other| other.epoch() < first.epoch())
            },
        ));
    }
    if bounds.records > 0 {
        witnesses.push(SpecProperty::sometimes(
            "truncated",
            "isr/truncate/1",
            "a follower has truncated records",
            |_, state: &State| state.stain & GHOST_TRUNCATED != 0,
        ));
    }
    if bounds.records > 0 && bounds.changes > 1 {
        witnesses.push(SpecProperty::sometimes(
            "failover",
            "isr/elect/1",
            "a second leader commits its own record",
            |model: &PartitionCores, state: &State| {
                model.all(state).filter(|replica| replica.leads()).any(|leader| {
                    let committed = &leader.log()[..usize::from(leader.high_watermark())];
                    let epoch = small(leader.epoch());
                    epoch > 0 && committed.iter().any(|record| epoch_of(*record) == epoch)
                })
            },
        ));
    }
    witnesses
}
