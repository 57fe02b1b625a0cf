//! Converts ensemble scenes into story steps: servers failing, leading and following, clients changing
//! znodes, and candidates leading and waiting.
//!
//! The servers' lanes come first, then the clients'.

use highwater_model::trace::{Event, LaneView, Mark};

use super::cluster::fates;
use super::{Told, lane_of};
use crate::play::ensemble::{Outcome, View};
use crate::play::{Act, Played};
use crate::scenario::{Client, Expectation, Member, OfEnsemble, Prospect, Role, Scenario, Step as Does, Who};

/// Returns the clients that a scenario names, sorted by name.
pub(super) fn clients(scenario: &Scenario) -> Vec<Client> {
    let mut clients: Vec<Client> = scenario.steps.iter().filter_map(|line| client_of(&line.step)).collect();
    clients.sort_unstable();
    clients.dedup();
    clients
}

fn client_of(step: &Does) -> Option<Client> {
    match step {
        Does::Client(deed) => Some(deed.client()),
        Does::Kill { node: Who::Client(client) }
        | Does::Stop { node: Who::Client(client) }
        | Does::Isolate { node: Who::Client(client) }
        | Does::Heal { node: Some(Who::Client(client)) }
        | Does::Expect(Expectation::Ensemble(OfEnsemble {
            prospect: Prospect::Leads(client) | Prospect::Waits(client),
            ..
        })) => Some(*client),
        _ => None,
    }
}

/// Builds the story's steps.
pub(super) fn steps(scenario: &Scenario, played: &Played) -> Vec<Told> {
    let (members, clients) = (&scenario.ensemble, clients(scenario));
    let lane = |client: Client| members.len() + clients.iter().position(|one| *one == client).unwrap_or(0);
    let mut before = View::default();
    let mut steps = Vec::new();
    for (place, scene) in played.scenes.iter().enumerate() {
        let step = scenario.steps.get(place).map(|line| &line.step);
        // If the ensemble could no longer be observed, reuse the previous view.
        let after = scene.ensemble.clone().unwrap_or_else(|| before.clone());
        let states = |view: &View| (view.down.clone(), view.paused.clone(), view.cut.clone());
        let mut events = fates(members, step, &states(&before), &states(&after));
        for act in &scene.acts {
            if let Act::Changed(changed) = act {
                let mark = if matches!(changed.outcome, Outcome::Acknowledged { .. }) {
                    Mark::Commit
                } else {
                    Mark::Plain
                };
                let told =
                    if changed.told.is_empty() { String::new() } else { format!(" ({})", changed.told) };
                let text = format!("{}: {}{told}", scene.step, changed.outcome);
                events.push(Event::Note { lane: lane(changed.client), mark, text });
            }
        }
        for member in members {
            let role = |view: &View| view.servers.get(member).copied().flatten().map(|server| server.role);
            let (was, is) = (role(&before), role(&after));
            let note = |mark, text: &str| Event::Note {
                lane: lane_of(members, *member),
                mark,
                text: text.to_owned(),
            };
            match is {
                Some(Role::Leader) if was != is => events.push(note(Mark::Elected, "leads the ensemble")),
                _ if was == Some(Role::Leader) && is != was => {
                    events.push(note(Mark::Deposed, "stops leading the ensemble"));
                }
                _ => {}
            }
        }
        for client in &clients {
            let leads = |view: &View| view.candidates.get(client).and_then(|standing| standing.leads);
            let (was, is) = (leads(&before), leads(&after));
            let mut note = |mark, text| events.push(Event::Note { lane: lane(*client), mark, text });
            match (was, is) {
                (was, Some(token)) if was != is => {
                    note(Mark::Elected, format!("leads, with the token {token:#x}"))
                }
                (Some(_), None) => note(Mark::Deposed, "leads no more".to_owned()),
                _ => {}
            }
        }
        let about = step.and_then(client_of).map(lane);
        let named = step.and_then(|step| step.members().first().copied());
        steps.push(Told {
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
    let lane = |up: bool, role: &str| LaneView { up, role: role.to_owned(), fields: Vec::new(), log: None };
    let server = |member: &Member| {
        if view.down.contains(member) {
            return lane(false, "");
        }
        if view.paused.contains(member) {
            return lane(true, "paused");
        }
        let Some(server) = view.servers.get(member).copied().flatten() else { return lane(true, "") };
        // A server that is not serving yet may already have elected a leader.
        let elected =
            view.zab.get(member).and_then(|zab| zab.elected).filter(|_| server.role == Role::Unattached);
        let role =
            elected.map_or_else(|| server.role.word().to_owned(), |leader| format!("elected {leader}"));
        let mut told = lane(true, &role);
        told.fields.push(("epoch".to_owned(), server.epoch().to_string()));
        told.fields.push(("zxid".to_owned(), format!("{:#x}", server.zxid)));
        if let Some(zab) = view.zab.get(member) {
            told.fields.push(("accepted".to_owned(), zab.accepted.to_string()));
            told.fields.push(("current".to_owned(), zab.current.to_string()));
        }
        told
    };
    let client = |client: &Client| match view.candidates.get(client) {
        None => lane(true, ""),
        Some(standing) if standing.leads.is_some() => lane(true, "leading"),
        Some(standing) if standing.offers => lane(true, "waiting"),
        Some(_) => lane(true, "without an offer"),
    };
    members.iter().map(server).chain(clients.iter().map(client)).collect()
}
