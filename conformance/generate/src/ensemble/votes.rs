//! Fast leader election from one server's point of view. The others are down, and the notifications that the
//! model sends it are forged.

use highwater_conformance_suite::scenario::{Member, State as Says};
use highwater_conformance_suite::targets::ensemble::{Notice, Transition};
use highwater_model::family::Family;
use highwater_model::zab::{Action, Bounds, Rules, State, Zab};
use stateright::Model;

use super::zab::{BOUNDS, peer};
use super::{Edge, Graph, Test, enabled, scenario, walks};

/// The index of `n2`, which has peers with both a lower and a higher id.
const RECEIVER: usize = 1;
const PRELUDE: &str = "create c1 /a x anyhow; crash n1; kill n3";
/// State limit for each of the model's initial states.
const STATES_MAX: usize = 2_000;

struct Votes(Zab);

pub(super) fn tests() -> Result<Vec<Test>, String> {
    let votes = Votes(Zab::new(Bounds { full_election: 1, epochs: 2, ..BOUNDS }, Rules::default()));
    let (mut covered, mut tests) = (Default::default(), Vec::new());
    for start in votes.0.init_states() {
        for walk in walks(&votes, &start, &covered, STATES_MAX, usize::MAX)? {
            covered.extend(walk.classes.iter().cloned());
            tests.push((
                scenario(3, &format!("{PRELUDE}\n{}", walk.steps.join("\n")))?,
                walk.classes.into_iter().collect(),
            ));
        }
    }
    Ok(tests)
}

/// Returns the notification that `from` would now send to [`RECEIVER`], as a step and a class.
fn notification(state: &State, from: usize) -> (String, String) {
    let (sender, hearer) = (peer(state, from, false), peer(state, RECEIVER, false));
    let leader = Member(state.servers[from].ballot.vote());
    let history = peer(state, usize::from(leader.0 - 1), false).zab;
    let (says, words) = match sender.zab.elected {
        None => (Says::Looking, "looking for"),
        Some(leader) if leader == sender.node => (Says::Leading, "leading"),
        Some(_) => (Says::Following, "following"),
    };
    let (own, round, epoch, zxid) = (hearer.zab, sender.zab.round, history.current, history.logged);
    let mut step = format!("forge notification {} -> {} {words} {leader}", sender.node, hearer.node);
    for (key, order) in [
        ("round", round.cmp(&own.round)),
        ("epoch", epoch.cmp(&own.current)),
        ("zxid", zxid.cmp(&own.logged)),
    ] {
        if order.is_ne() {
            step += &format!(" {key}=current{:+}", order as i8);
        }
    }
    let notice = Notice { from: sender.node, to: hearer.node, state: says, leader, round, epoch, zxid };
    (step, Transition::of_notice(&notice, &hearer).to_string())
}

impl Graph for Votes {
    type State = State;

    fn edges(&self, state: &State) -> Result<Vec<Edge<State>>, String> {
        let is_hearer = |server: u8| usize::from(server) == RECEIVER;
        let mut actions = enabled(&self.0, state);
        // With the others down, a real server does not wait once it can decide.
        if let Some(decision) = actions
            .iter()
            .find(|action| matches!(action, Action::Decide { server, .. } if is_hearer(*server)))
        {
            actions = vec![*decision];
        } else if state.servers[RECEIVER].leader == 0 {
            // The model leaves out notifications that change nothing. A server must ignore them too.
            actions.retain(|action| !matches!(action, Action::Notify { to, .. } if is_hearer(*to)));
            actions.extend([0, 2].map(|from| Action::Notify { from, to: RECEIVER as u8 }));
        }
        let edge = |action| {
            let (steps, classes) = match action {
                Action::Notify { from, to } if is_hearer(to) => {
                    [notification(state, from.into())].into_iter().unzip()
                }
                Action::Abandon { server } if is_hearer(server) => {
                    (vec!["restart n2".to_owned()], Vec::new())
                }
                _ => (Vec::new(), Vec::new()),
            };
            Edge { to: self.0.next_state(state, action).unwrap_or(*state), steps, classes }
        };
        Ok(actions.into_iter().map(edge).collect())
    }
}
