//! Properties of the cores: the model's own properties, checked on the model state the cores map to, and
//! refinement of the model by every step.

use highwater_core::quorum::{Request, RoleName};
use highwater_model::check::SpecProperty;
use highwater_model::kraft::{self, Kraft};

use super::message::Body;
use super::state::State;
use super::{Bounds, QuorumCores};
use crate::properties::{self, Held, Marked, holds};

/// The bit of [`State::broken`] that is set when a step matches no model step.
const REFINES: usize = 15;

impl Marked for State {
    fn broken(&self) -> u16 {
        self.broken
    }
}

/// Returns the model's safety properties.
pub(super) fn of_model(kraft: &Kraft) -> Vec<Held<Kraft>> {
    properties::of_model(kraft, REFINES)
}

/// Returns a bitmask of the model's properties that `picture` violates, plus a bit if the last step failed
/// refinement.
pub(super) fn broken(
    kraft: &Kraft,
    properties: &[Held<Kraft>],
    picture: &kraft::State,
    refines: bool,
) -> u16 {
    properties::broken(kraft, properties, picture) | u16::from(!refines) << REFINES
}

/// Returns all properties.
pub(super) fn properties(model: &[Held<Kraft>], bounds: &Bounds) -> Vec<SpecProperty<QuorumCores>> {
    let mut properties = properties::of_cores(model);
    properties.push(SpecProperty::always(
        "refines-kraft",
        "kraft/refinement/1",
        "each step of the cores maps to one model step, a short fixed sequence of them, or none",
        holds::<_, REFINES>,
    ));
    properties.extend(witnesses(bounds));
    properties
}

/// Returns the witnesses that show the properties do not hold vacuously, limited to those reachable within
/// the bounds.
fn witnesses(bounds: &Bounds) -> Vec<SpecProperty<QuorumCores>> {
    let mut witnesses = vec![
        SpecProperty::sometimes(
            "leader-of-the-last-epoch",
            "kraft/safety/1",
            "a leader is elected in the last epoch",
            |model: &QuorumCores, state: &State| {
                let last = i32::from(model.bounds.epochs);
                model.leaders(state).any(|leader| leader.core().epoch() == last)
            },
        ),
        SpecProperty::sometimes(
            "follower-learns-high-watermark",
            "kraft/commit/5",
            "a follower's high watermark advances",
            |model: &QuorumCores, state: &State| {
                model.all(state).any(|voter| {
                    voter.core().role() == RoleName::Follower
                        && voter.core().high_watermark().is_some_and(|offset| offset > 0)
                })
            },
        ),
    ];
    if bounds.records > 0 {
        witnesses.push(SpecProperty::sometimes(
            "record-committed",
            "kraft/commit/3",
            "a leader's high watermark passes a client's record",
            |_, state: &State| state.committed.records().any(|record| kraft::state::record_value(record) > 0),
        ));
    }
    if bounds.epochs > 1 && bounds.voters > 2 {
        witnesses.push(SpecProperty::sometimes(
            "leader-of-each-epoch",
            "kraft/safety/1",
            "one behaviour has a leader in every epoch",
            |model: &QuorumCores, state: &State| {
                (1..=model.bounds.epochs).all(|epoch| state.leaders.get(epoch) != 0)
            },
        ));
        witnesses.push(SpecProperty::sometimes(
            "two-leaders-of-different-epochs",
            "kraft/epoch/1",
            "an old leader does not yet know that there is a new one",
            |model: &QuorumCores, state: &State| {
                let mut epochs = model.leaders(state).map(|leader| leader.core().epoch());
                epochs.next().is_some_and(|first| epochs.any(|other| other != first))
            },
        ));
        witnesses.push(SpecProperty::sometimes(
            "truncation-ahead",
            "kraft/fetch/3",
            "a message in flight makes its receiver truncate its log",
            truncation_ahead,
        ));
    }
    if bounds.faults > 0 && bounds.restarts > 0 {
        witnesses.push(SpecProperty::sometimes(
            "loss-ahead",
            "kraft/flush/1",
            "a voter that may crash holds records that the crash would lose",
            |model: &QuorumCores, state: &State| {
                state.restarts < model.bounds.restarts
                    && state.faults() < model.bounds.faults
                    && model.all(state).any(|voter| voter.flushed() < voter.end())
            },
        ));
        witnesses.push(SpecProperty::sometimes(
            "commit-after-restart",
            "kraft/epoch/2",
            "a record is committed, and some voter has restarted",
            |_, state: &State| state.restarts > 0 && !state.committed.is_empty(),
        ));
    }
    if bounds.faults > 0 && bounds.restarts + bounds.resignations > 0 {
        witnesses.push(SpecProperty::sometimes(
            "leader-resigned",
            "kraft/epoch/5",
            "a leader has resigned",
            |model: &QuorumCores, state: &State| {
                model.all(state).any(|voter| voter.core().role() == RoleName::Resigned)
            },
        ));
    }
    if bounds.pre_vote > 0 {
        witnesses.push(SpecProperty::sometimes(
            "pre-vote-asked",
            "kraft/prevote/1",
            "a voter requests pre-votes",
            |model: &QuorumCores, state: &State| {
                model.sets.value(state.lasting).iter().any(|name| {
                    let message = model.messages.value(*name);
                    matches!(&message.body, Body::Request(Request::Vote(vote)) if vote.pre_vote)
                })
            },
        ));
    }
    witnesses
}

fn truncation_ahead(model: &QuorumCores, state: &State) -> bool {
    state.in_flight().any(|message| {
        let to = model.messages.value(message).to;
        let after = model.voters.value(model.arrive(state, message).voter);
        after.voter.end() < model.voter(state, to).end()
    })
}
