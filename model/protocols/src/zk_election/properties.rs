//! The election model's properties.

use crate::check::SpecProperty;
use crate::coordination::Link;
use crate::family::tables::{applicable, property};

use super::state::{HERD, Phase, REUSED, STALE_WRITE, State};
use super::{Bounds, ZkElection};

/// All properties. A witness is included only if the bounds allow it, and liveness only if faults stop.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<ZkElection>> {
    let reserve = if bounds.stabilises() { bounds.candidates } else { 0 };
    let offers = bounds.offers.saturating_sub(reserve);
    let has_rivals = offers >= 2 && bounds.candidates >= 2;
    applicable(&[
        property("mutual-exclusion", "zk-election/safety/1")
            .summary("once the resource has accepted a newer leader, it accepts nothing from an older one")
            .always(|_, state: &State| state.stain & STALE_WRITE == 0),
        property("belief", "zk-election/safety/2")
            .summary("if two candidates believe that they lead, at most one has a live session")
            .always(|_, state: &State| believers(state, true) <= 1),
        property("ephemeral-session", "zk-election/safety/3")
            .summary("every ephemeral node is owned by a live session")
            .always(owners_live),
        property("no-herd", "zk-election/safety/4")
            .summary("a deletion wakes at most one candidate")
            .always(|_, state: &State| state.stain & HERD == 0),
        property("sequence-unique", "zk-election/safety/5")
            .summary("no sequence number is assigned twice")
            .always(|_, state: &State| state.stain & REUSED == 0),
        property("single-offer", "zk-election/safety/6")
            .summary("a session owns at most one offer")
            .always(single),
        property("leads", "zk-election/lead/1")
            .summary("a candidate leads with a live session and the resource has accepted it")
            .sometimes(|_, state: &State| {
                state.clients.iter().any(|client| {
                    client.phase == Phase::LEADING && client.link == Link::UP && client.own == state.latest
                })
            }),
        property("hands-over", "zk-election/session/2")
            .summary("the resource accepts a second leader after the first one's offer is deleted")
            .only_if(offers >= 2)
            .sometimes(|_, state: &State| state.latest > 1 && !state.exists(1) && state.exists(state.latest)),
        property("two-believe", "zk-election/session/4")
            .summary("two candidates believe that they lead, one of them without a session")
            .only_if(has_rivals)
            .sometimes(|_, state: &State| believers(state, false) >= 2),
        property("zombie-is-fenced", "zk-election/resource/1")
            .summary("a running candidate believes that it leads, but the resource would reject it")
            .only_if(has_rivals)
            .sometimes(|_, state: &State| {
                state.clients.iter().any(|client| {
                    client.phase.believes()
                        && client.link == Link::EXPIRED
                        && state.number(client.own) < state.token
                })
            }),
        property("event-in-flight", "zk-election/watch/3")
            .summary("a watch event is in flight to a candidate")
            .only_if(has_rivals)
            .sometimes(|_, state: &State| state.clients.iter().any(|client| client.phase == Phase::WOKEN)),
        property("watches-across-a-gap", "zk-election/lead/2")
            .summary("a candidate watches a predecessor whose number is not its own minus one")
            .only_if(has_rivals && offers >= 3)
            .sometimes(|_, state: &State| {
                state.clients.iter().any(|client| {
                    client.phase == Phase::WAITING
                        && state.exists(client.target)
                        && state.number(client.target) + 1 < state.number(client.own)
                })
            }),
        property("storm-survived", "zk-election/session/5")
            .summary("a candidate leads again after all sessions ended at once")
            .only_if(bounds.storms > 0 && offers >= 2)
            .sometimes(|model, state: &State| state.storms > 0 && model.led(state)),
        property("leader-eventually", "zk-election/liveness/1")
            .summary("once faults stop, some candidate leads, if any is alive")
            .only_if(bounds.stabilises())
            .leads_to(|model, state: &State| state.stabilised != 0 && model.alive(state), ZkElection::led),
    ])
}

/// How many candidates believe that they lead. With `live`, counts only those with a live session.
fn believers(state: &State, live: bool) -> usize {
    state.clients.iter().filter(|client| client.phase.believes() && (!live || client.link.live())).count()
}

fn owners_live(_: &ZkElection, state: &State) -> bool {
    state.offers.iter().all(|offer| offer.has_live_session(|client| state.clients[client].link))
}

fn single(_: &ZkElection, state: &State) -> bool {
    let present = |client: u8| state.offers.iter().filter(|offer| offer.is_of(client)).count();
    (0..state.clients.len() as u8).all(|client| present(client) <= 1)
}
