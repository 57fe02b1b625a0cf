//! Properties of the cores: the model's own properties, checked on the model state the cores map to.

use highwater_core::zab::{Packet, Reason, RoleName};
use highwater_model::check::SpecProperty;
use highwater_model::family::Family;
use highwater_model::zab::{self, Bounds as ModelBounds, Zab};

use super::server::Server;
use super::state::State;
use super::{Bounds, ZabCores};
use crate::properties::{self, Held, Marked};

impl Marked for State {
    fn broken(&self) -> u16 {
        self.broken
    }
}

/// Builds the model that supplies the properties. Only its server count matters.
pub(super) fn model(bounds: &Bounds) -> Zab {
    let bounds = ModelBounds {
        servers: bounds.servers,
        epochs: bounds.epochs,
        transactions: bounds.transactions,
        counter: bounds.counter,
        restarts: bounds.restarts,
        snapshots: bounds.snapshots,
        stabilise: 0,
        full_election: 0,
    };
    Zab::new(bounds, zab::Rules::default())
}

/// Returns all properties.
pub(super) fn properties(model: &[Held<Zab>], bounds: &Bounds) -> Vec<SpecProperty<ZabCores>> {
    let mut properties = properties::of_cores(model);
    properties.extend(witnesses(bounds));
    properties
}

/// Whether any server satisfies `is_so`.
fn any(model: &ZabCores, state: &State, is_so: impl Fn(&Server) -> bool) -> bool {
    model.all(state).any(is_so)
}

/// Whether the next packet for any learner satisfies `is_it`.
fn is_next(model: &ZabCores, state: &State, is_it: impl Fn(&Packet) -> bool) -> bool {
    (0..model.bounds.servers)
        .filter_map(|learner| model.line(state, learner))
        .any(|line| line.down.first().is_some_and(|message| is_it(&model.messages.value(*message).packet)))
}

/// Returns the witnesses that show the properties do not hold vacuously, limited to those reachable within
/// the bounds.
fn witnesses(bounds: &Bounds) -> Vec<SpecProperty<ZabCores>> {
    let mut witnesses = vec![SpecProperty::sometimes(
        "leader-of-the-last-epoch",
        "zab/safety/4",
        "a leader is established in the last epoch",
        |model: &ZabCores, state: &State| state.established >> model.bounds.epochs & 1 == 1,
    )];
    if bounds.transactions > 0 {
        witnesses.push(SpecProperty::sometimes(
            "follower-delivers",
            "zab/broadcast/5",
            "a follower delivers a transaction of the epoch in which it follows",
            |model: &ZabCores, state: &State| {
                any(model, state, |server| {
                    server.core().role() == RoleName::Following
                        && server.core().established() == Some(server.core().committed().epoch)
                })
            },
        ));
    }
    if bounds.transactions > 0 && bounds.restarts > 0 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "committed-without-leader",
            "zab/broadcast/4",
            "a transaction is committed before it is on its leader's disk",
            |model: &ZabCores, state: &State| {
                any(model, state, |server| {
                    server.core().role() == RoleName::Leading && server.delivered() > server.flushed()
                })
            },
        ));
    }
    if bounds.transactions > 0 && bounds.epochs > 1 && bounds.servers > 2 {
        witnesses.extend([
            SpecProperty::sometimes(
                "two-leaders",
                "zab/safety/4",
                "a leader does not yet know that another is established in a later epoch",
                |model: &ZabCores, state: &State| {
                    model.all(state).filter(|server| server.core().role() == RoleName::Leading).count() > 1
                },
            ),
            SpecProperty::sometimes(
                "learner-ahead",
                "zab/discovery/6",
                "a learner with a more recent history than its leader's is about to be rejected",
                |model: &ZabCores, state: &State| {
                    (0..model.bounds.servers).any(|learner| {
                        let Some(line) = model.line(state, learner) else { return false };
                        line.up.first().is_some_and(|next| {
                            let reaction = model.arrive(state, line.to, *next, false);
                            reaction.closed.contains(&(learner, Reason::AheadOfLeader))
                        })
                    })
                },
            ),
            SpecProperty::sometimes(
                "old-history-committed",
                "zab/sync/13",
                "a transaction that its own leader never committed is committed with the next leader's history",
                |_: &ZabCores, state: &State| {
                    let last = highwater_model::zab::state::epoch_of(state.delivered.last());
                    !state.delivered.is_empty() && last < state.delivered_in
                },
            ),
        ]);
    }
    if bounds.transactions > 1 && bounds.counter > 1 && bounds.epochs > 1 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "truncation-ahead",
            "zab/sync/2",
            "a learner is about to lose transactions that its leader does not have",
            |model: &ZabCores, state: &State| {
                is_next(model, state, |packet| matches!(packet, Packet::Truncate { .. }))
            },
        ));
    }
    if bounds.transactions > 0 && bounds.epochs > 1 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "snapshot-sent",
            "zab/sync/3",
            "a leader sends a learner its full state",
            |model: &ZabCores, state: &State| {
                is_next(model, state, |packet| matches!(packet, Packet::Snapshot { .. }))
            },
        ));
    }
    witnesses
}
