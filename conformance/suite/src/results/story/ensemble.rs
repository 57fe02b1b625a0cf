//! Converts ensemble scenes into story steps: servers failing, leading and following, clients changing
//! znodes, and candidates leading and waiting.
//!
//! The servers' lanes come first, then the clients'.

use std::collections::BTreeSet;

use highwater_model::trace::{LaneView, Mark};

use super::cluster::fault_events;
use super::{Draft, bracketed, lane_of, lane_view, note};
use crate::play::ensemble::{Outcome, View};
use crate::play::{Act, Played};
use crate::scenario::{
    Client, EnsembleExpectation, Expectation, Member, NodeRef, OfEnsemble, Role, Scenario, Step as Does,
};

/// Returns the clients that a scenario names, sorted by name.
pub(super) fn clients(scenario: &Scenario) -> Vec<Client> {
    let clients: BTreeSet<Client> = scenario.steps.iter().filter_map(|line| client_of(&line.step)).collect();
    clients.into_iter().collect()
}

fn client_of(step: &Does) -> Option<Client> {
    match step {
        Does::Client(action) => Some(action.client()),
        Does::Kill { node: NodeRef::Client(client) }
        | Does::Stop { node: NodeRef::Client(client) }
        | Does::Isolate { node: NodeRef::Client(client) }
        | Does::Heal { node: Some(NodeRef::Client(client)) }
        | Does::Expect(Expectation::Ensemble(OfEnsemble {
            prospect: EnsembleExpectation::Leads(client) | EnsembleExpectation::Waits(client),
            ..
        })) => Some(*client),
        _ => None,
    }
}

/// Builds the story's steps.
pub(super) fn steps(scenario: &Scenario, played: &Played) -> Vec<Draft> {
    let (members, clients) = (&scenario.ensemble, clients(scenario));
    let lane = |client: Client| members.len() + clients.iter().position(|one| *one == client).unwrap_or(0);
    let mut before = View::default();
    let mut steps = Vec::new();
    for (place, scene) in played.scenes.iter().enumerate() {
        let step = scenario.steps.get(place).map(|line| &line.step);
        // If the ensemble could no longer be observed, reuse the previous view.
        let after = scene.ensemble.clone().unwrap_or_else(|| before.clone());
        let states = |view: &View| (view.down.clone(), view.paused.clone(), view.cut.clone());
        let mut events = fault_events(members, step, &states(&before), &states(&after));
        for act in &scene.acts {
            if let Act::Changed(changed) = act {
                let is_done = matches!(changed.outcome, Outcome::Acknowledged { .. });
                let text = format!("{}: {}{}", scene.step, changed.outcome, bracketed(&changed.told));
                events.push(note(
                    lane(changed.client),
                    if is_done { Mark::Commit } else { Mark::Plain },
                    text,
                ));
            }
        }
        for (lane, member) in members.iter().enumerate() {
            match [&before, &after].map(|view| view.role(*member) == Some(Role::Leader)) {
                [false, true] => events.push(note(lane, Mark::Elected, "leads the ensemble")),
                [true, false] => events.push(note(lane, Mark::Deposed, "stops leading the ensemble")),
                _ => {}
            }
        }
        for (lane, client) in (members.len()..).zip(&clients) {
            match [&before, &after].map(|view| view.candidates.get(client)?.leads) {
                [was, Some(token)] if was != Some(token) => {
                    events.push(note(lane, Mark::Elected, format!("leads, with the token {token:#x}")));
                }
                [Some(_), None] => events.push(note(lane, Mark::Deposed, "leads no more")),
                _ => {}
            }
        }
        let about = step.and_then(client_of).map(lane);
        let named = step.and_then(|step| step.members().first().copied());
        steps.push(Draft {
            action: scene.step.clone(),
            is_quiet: events.is_empty() && step.is_none_or(|step| matches!(step, Does::Expect(_))),
            events,
            lanes: lanes(members, &clients, &after),
            about: about.or_else(|| named.map(|member| lane_of(members, member))).unwrap_or(0),
        });
        before = after;
    }
    steps
}

fn lanes(members: &[Member], clients: &[Client], view: &View) -> Vec<LaneView> {
    let server = |member: &Member| {
        if view.down.contains(member) {
            return lane_view(false, "");
        }
        if view.paused.contains(member) {
            return lane_view(true, "paused");
        }
        let Some(server) = view.servers.get(member).copied().flatten() else { return lane_view(true, "") };
        // A server that is not serving yet may already have elected a leader.
        let elected =
            view.zab.get(member).and_then(|zab| zab.elected).filter(|_| server.role == Role::Unattached);
        let role =
            elected.map_or_else(|| server.role.word().to_owned(), |leader| format!("elected {leader}"));
        let mut shown = lane_view(true, &role);
        shown.fields.push(("epoch".to_owned(), server.epoch().to_string()));
        shown.fields.push(("zxid".to_owned(), format!("{:#x}", server.zxid)));
        if let Some(zab) = view.zab.get(member) {
            shown.fields.push(("accepted".to_owned(), zab.accepted.to_string()));
            shown.fields.push(("current".to_owned(), zab.current.to_string()));
        }
        shown
    };
    let client = |client: &Client| match view.candidates.get(client) {
        None => lane_view(true, ""),
        Some(status) if status.leads.is_some() => lane_view(true, "leading"),
        Some(status) if status.offers => lane_view(true, "waiting"),
        Some(_) => lane_view(true, "without an offer"),
    };
    members.iter().map(server).chain(clients.iter().map(client)).collect()
}
