//! Election candidates. An edge is one scenario step applied to a candidate, followed by everything the
//! candidates then do on their own.

use std::collections::BTreeMap;

use highwater_conformance_suite::explore::ensemble::clients::Candidates;
use highwater_conformance_suite::scenario::{Call, Client, ClientAction, ClientMessage, NodeRef, Step};
use highwater_conformance_suite::targets::ensemble::CandidateStatus;
use highwater_model::family::Family;
use highwater_model::zk_election::{
    Action, Bounds, CANDIDATES_MAX, OFFERS_MAX, Phase, Rules, State, ZkElection,
};
use stateright::Model;

use super::{Edge, Graph, Test, enabled, tours};

const STATES_MAX: usize = 4_000;

struct Election {
    model: ZkElection,
    /// Whether candidates are cut off and their messages held, which needs the capability `lines`.
    stalls: bool,
}

#[derive(Clone, Hash)]
struct Staged {
    model: State,
    offers: [bool; CANDIDATES_MAX],
    /// The candidate whose messages are blocked, and which kind (`None` for all).
    stalled: Option<(u8, Option<Call>)>,
    classes: Candidates,
}

pub(super) fn tests() -> Result<Vec<Test>, String> {
    let mut tests = Vec::new();
    for (candidates, stalls) in [(CANDIDATES_MAX as u8, false), (3, true)] {
        let model = ZkElection::new(
            Bounds { candidates, offers: OFFERS_MAX as u8, storms: 0, stabilise: 0 },
            Rules::default(),
        );
        let start = Staged {
            model: model.init_states()[0],
            offers: [false; CANDIDATES_MAX],
            stalled: None,
            classes: Candidates::default(),
        };
        tests.extend(tours(&Election { model, stalls }, &start, STATES_MAX, 3, "needs: candidates")?);
    }
    Ok(tests)
}

impl Election {
    /// Runs every action that the candidates take on their own.
    fn settle(&self, staged: &mut Staged) {
        let Staged { model: state, offers, stalled, .. } = staged;
        let is_natural = |action: &Action| match *action {
            Action::Offer { client, answered: true } | Action::Connect { client } => {
                offers[usize::from(client)] && *stalled != Some((client, None))
            }
            Action::Watch { client } => *stalled != Some((client, Some(Call::Exists))),
            Action::Wake { client } => *stalled != Some((client, Some(Call::Event))),
            Action::List { .. } | Action::Leave { .. } | Action::ExpireFormer { .. } => true,
            _ => false,
        };
        while let Some(next) = enabled(&self.model, state)
            .into_iter()
            .find(is_natural)
            .and_then(|action| self.model.next_state(state, action))
        {
            *state = next;
        }
    }

    /// Returns the steps that can be applied to a candidate, each with its model actions.
    fn choices(&self, from: &Staged, client: u8) -> Vec<(Step, Vec<Action>)> {
        let (name, phase) = (Client(client + 1), from.model.clients[usize::from(client)].phase);
        let (node, letter) = (NodeRef::Client(name), |kind| ClientMessage { kind, client: name });
        let (may_stall, has_room) =
            (self.stalls && from.stalled.is_none(), usize::from(from.model.created) + 1 < OFFERS_MAX);
        let own_stall = from.stalled.filter(|(stalled, _)| *stalled == client).map(|(_, kind)| kind);
        let (offers, crash) = (from.offers[usize::from(client)], vec![Action::Crash { client }]);
        let is_free = offers && own_stall.is_none();
        let choices = [
            (!offers && has_room, Step::Client(ClientAction::Offer { client: name }), vec![]),
            (
                is_free,
                Step::Client(ClientAction::Resign { client: name }),
                if phase == Phase::LEADING { vec![Action::Resign { client }] } else { crash.clone() },
            ),
            (is_free && !self.stalls, Step::Stop { node }, crash.clone()),
            (is_free && !self.stalls, Step::Kill { node }, crash),
            (
                offers && has_room && own_stall.flatten().is_none(),
                Step::Client(ClientAction::Expire { client: name }),
                vec![Action::Disconnect { client }, Action::Expire { client }],
            ),
            (offers && may_stall, Step::Isolate { node }, vec![Action::Disconnect { client }]),
            (own_stall == Some(None), Step::Heal { node: Some(node) }, vec![]),
            (
                may_stall && phase != Phase::LEADING,
                Step::Client(ClientAction::Hold(letter(if offers { Call::Event } else { Call::Exists }))),
                vec![],
            ),
            (
                phase == Phase::LISTED && own_stall == Some(Some(Call::Exists)),
                Step::Client(ClientAction::Deliver(letter(Call::Exists))),
                vec![],
            ),
            (
                phase == Phase::WOKEN && own_stall == Some(Some(Call::Event)),
                Step::Client(ClientAction::Drop(letter(Call::Event))),
                vec![Action::Disconnect { client }],
            ),
        ];
        choices
            .into_iter()
            .filter(|(is_possible, ..)| *is_possible)
            .map(|(_, step, actions)| (step, actions))
            .collect()
    }
}

impl Graph for Election {
    type State = Staged;

    fn edges(&self, from: &Staged) -> Result<Vec<Edge<Staged>>, String> {
        let clients = 0..self.model.bounds().candidates;
        let status = |client: u8| CandidateStatus {
            leads: from.model.clients[usize::from(client)].phase.believes().then_some(0),
            ..CandidateStatus::default()
        };
        let offering = clients.clone().filter(|client| from.offers[usize::from(*client)]);
        let standings: BTreeMap<_, _> = offering.map(|client| (Client(client + 1), status(client))).collect();
        let mut edges = Vec::new();
        for client in clients {
            for (step, actions) in self.choices(from, client) {
                let mut to = from.clone();
                to.model = actions
                    .iter()
                    .fold(to.model, |state, action| self.model.next_state(&state, *action).unwrap_or(state));
                match &step {
                    Step::Client(ClientAction::Offer { .. }) => to.offers[usize::from(client)] = true,
                    Step::Client(ClientAction::Resign { .. }) | Step::Stop { .. } | Step::Kill { .. } => {
                        to.offers[usize::from(client)] = false
                    }
                    Step::Client(ClientAction::Expire { .. }) => {}
                    Step::Client(ClientAction::Hold(letter)) => {
                        to.stalled = Some((client, Some(letter.kind)))
                    }
                    Step::Isolate { .. } => to.stalled = Some((client, None)),
                    _ => to.stalled = None,
                }
                // No time passes after `kill`.
                if !matches!(step, Step::Kill { .. }) {
                    self.settle(&mut to);
                }
                // Leave classes without a stall to the tests that every target can play. A held request only
                // counts once it is sent.
                let is_sent = |(stalled, _): (u8, _)| to.offers[usize::from(stalled)];
                let counts = !self.stalls || from.stalled.is_some_and(is_sent);
                let classes = to.classes.class(&step, &standings).filter(|_| counts).into_iter().collect();
                edges.push(Edge { to, steps: vec![step.to_string()], classes });
            }
        }
        Ok(edges)
    }
}
