//! The election model's properties.

use crate::check::SpecProperty;
use crate::coordination::{Link, Tie};

use super::state::{HERD, Phase, REUSED, STALE_WRITE, State};
use super::{Bounds, ZkElection};

/// All properties. Liveness is included only if faults eventually stop.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<ZkElection>> {
    let mut claims = vec![
        SpecProperty::always(
            "mutual-exclusion",
            "zk-election/safety/1",
            "once the resource has accepted a newer leader, it accepts nothing from an older one",
            |_, state: &State| state.stain & STALE_WRITE == 0,
        ),
        SpecProperty::always(
            "belief",
            "zk-election/safety/2",
            "if two candidates believe that they lead, at most one has a live session",
            |_, state: &State| believers(state, true) <= 1,
        ),
        SpecProperty::always(
            "ephemeral-session",
            "zk-election/safety/3",
            "every ephemeral node is owned by a live session",
            |_, state: &State| owners_live(state),
        ),
        SpecProperty::always(
            "no-herd",
            "zk-election/safety/4",
            "a deletion wakes at most one candidate",
            |_, state: &State| state.stain & HERD == 0,
        ),
        SpecProperty::always(
            "sequence-unique",
            "zk-election/safety/5",
            "no sequence number is assigned twice",
            |_, state: &State| state.stain & REUSED == 0,
        ),
        SpecProperty::always(
            "single-offer",
            "zk-election/safety/6",
            "a session owns at most one offer",
            |_, state: &State| single(state),
        ),
    ];
    claims.extend(witnesses(bounds));
    if bounds.stabilises() {
        claims.push(SpecProperty::leads_to(
            "leader-eventually",
            "zk-election/liveness/1",
            "once faults stop, some candidate leads, if any is alive",
            |model: &ZkElection, state: &State| state.stabilised != 0 && model.alive(state),
            |model: &ZkElection, state: &State| model.led(state),
        ));
    }
    claims
}

/// Witnesses that the properties above are not vacuous. Each is included only if the bounds allow it.
fn witnesses(bounds: &Bounds) -> Vec<SpecProperty<ZkElection>> {
    let reserve = if bounds.stabilises() { bounds.candidates } else { 0 };
    let offers = bounds.offers.saturating_sub(reserve);
    let mut witnesses = vec![SpecProperty::sometimes(
        "leads",
        "zk-election/lead/1",
        "a candidate leads with a live session and the resource has accepted it",
        |_, state: &State| {
            state.clients.iter().any(|client| {
                client.phase == Phase::LEADING && client.link == Link::UP && client.own == state.latest
            })
        },
    )];
    if offers >= 2 {
        witnesses.push(SpecProperty::sometimes(
            "hands-over",
            "zk-election/session/2",
            "the resource accepts a second leader after the first one's offer is deleted",
            |_, state: &State| state.latest > 1 && !state.exists(1) && state.exists(state.latest),
        ));
    }
    if offers >= 2 && bounds.candidates >= 2 {
        witnesses.push(SpecProperty::sometimes(
            "two-believe",
            "zk-election/session/4",
            "two candidates believe that they lead, one of them without a session",
            |_, state: &State| believers(state, false) >= 2,
        ));
        witnesses.push(SpecProperty::sometimes(
            "zombie-is-fenced",
            "zk-election/resource/1",
            "a running candidate believes that it leads, but the resource would reject it",
            |_, state: &State| {
                state.clients.iter().any(|client| {
                    client.phase.believes()
                        && client.link == Link::EXPIRED
                        && state.number(client.own) < state.token
                })
            },
        ));
        witnesses.push(SpecProperty::sometimes(
            "event-in-flight",
            "zk-election/watch/3",
            "a watch event is in flight to a candidate",
            |_, state: &State| state.clients.iter().any(|client| client.phase == Phase::WOKEN),
        ));
    }
    if offers >= 3 && bounds.candidates >= 2 {
        witnesses.push(SpecProperty::sometimes(
            "watches-across-a-gap",
            "zk-election/lead/2",
            "a candidate watches a predecessor whose number is not its own minus one",
            |_, state: &State| {
                state.clients.iter().any(|client| {
                    client.phase == Phase::WAITING
                        && state.exists(client.target)
                        && state.number(client.target) + 1 < state.number(client.own)
                })
            },
        ));
    }
    if bounds.storms > 0 && offers >= 2 {
        witnesses.push(SpecProperty::sometimes(
            "storm-survived",
            "zk-election/session/5",
            "a candidate leads again after all sessions ended at once",
            |model: &ZkElection, state: &State| state.storms > 0 && model.led(state),
        ));
    }
    witnesses
}

/// How many candidates believe that they lead. With `live`, counts only those with a live session.
fn believers(state: &State, live: bool) -> usize {
    state.clients.iter().filter(|client| client.phase.believes() && (!live || client.link.live())).count()
}

fn owners_live(state: &State) -> bool {
    state.offers.iter().all(|offer| match (offer.client(), offer.tie()) {
        (None, _) | (Some(_), Tie::Former) => true,
        (Some(client), Tie::Present) => state.clients[usize::from(client)].link.live(),
        (Some(_), Tie::Orphan) => false,
    })
}

fn single(state: &State) -> bool {
    let present = |client: u8| state.offers.iter().filter(|offer| offer.is_of(client)).count();
    (0..state.clients.len() as u8).all(|client| present(client) <= 1)
}
