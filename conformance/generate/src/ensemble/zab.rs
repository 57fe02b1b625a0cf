//! Discovery, synchronisation and broadcast.

use highwater_conformance_suite::scenario::{Kind, Member};
use highwater_conformance_suite::targets::ensemble::{Peer, Transition, ZabView};
use highwater_model::family::Family;
use highwater_model::scenario::zab::{Asleep, arriving, in_flight, steps};
use highwater_model::zab::state::{SERVERS_MAX, Zxid, counter_of, epoch_of, phase};
use highwater_model::zab::{Action, Bounds, Rules, State, Zab};
use stateright::Model;

use super::{Edge, Graph, Test, enabled, tours};
use crate::walk;

pub(super) const BOUNDS: Bounds = Bounds {
    servers: 3,
    epochs: 3,
    transactions: 3,
    counter: 3,
    restarts: 1,
    snapshots: 0,
    stabilise: 0,
    full_election: 0,
};
const STATES_MAX: usize = 150_000;
/// The packets that actions deliver.
const KINDS: [Kind; 12] = {
    use Kind::*;
    [LeaderInfo, AckEpoch, Trunc, Diff, Snap, NewLeader, AckNewLeader, UpToDate, Proposal, Ack, Commit, Flush]
};

#[derive(Clone, Hash)]
pub(super) struct Staged {
    model: State,
    asleep: Asleep,
    restarted: [bool; SERVERS_MAX],
}

pub(super) fn tests() -> Result<Vec<Test>, String> {
    let mut tests = Vec::new();
    for servers in [2, 3] {
        let model = Zab::new(Bounds { servers, ..BOUNDS }, Rules::default());
        let start = Staged {
            model: established(&model, servers - 1),
            asleep: [None; SERVERS_MAX],
            restarted: [false; SERVERS_MAX],
        };
        let prelude: Vec<String> =
            (1..=servers).map(|server| format!("connect c{server} to n{server}")).collect();
        tests.extend(tours(&model, &start, STATES_MAX, servers, &prelude.join("; "))?);
    }
    Ok(tests)
}

/// Returns a scenario's initial state. The last server leads, and one committed transaction stands in for the
/// client sessions.
fn established(model: &Zab, last: u8) -> State {
    let mut state = model.init_states()[0];
    loop {
        let next = enabled(model, &state).into_iter().find(|action| match action {
            Action::Elect { leader, .. } | Action::Join { leader, .. } => *leader == last,
            Action::Propose { .. } => state.transactions == 0,
            action => arriving(&state, *action).is_some(),
        });
        match next.and_then(|action| model.next_state(&state, action)) {
            Some(next) => state = next,
            None => return state,
        }
    }
}

pub(super) fn wide(zxid: Zxid) -> u64 {
    u64::from(epoch_of(zxid)) << 32 | u64::from(counter_of(zxid))
}

pub(super) fn peer(state: &State, at: usize, restarted: bool) -> Peer {
    let server = &state.servers[at];
    let zab = ZabView {
        accepted: server.accepted.into(),
        current: server.current.into(),
        logged: wide(server.last()),
        round: server.ballot.round().into(),
        elected: (server.leader != 0).then_some(Member(server.leader)),
    };
    let serves = matches!(server.phase, phase::ESTABLISHED | phase::SERVING);
    Peer { node: Member(at as u8 + 1), zab, serves, observes: false, restarted }
}

/// Whether real servers can be made to take an action.
fn is_playable(state: &State, action: Action) -> bool {
    let server = |at: u8| &state.servers[usize::from(at)];
    let vote = |at: u8| (server(at).current, server(at).last(), at);
    let learners = |leader: usize| state.learners(leader).count();
    match action {
        Action::Elect { leader, follower } => vote(leader) > vote(follower),
        // A leader with no learners soon steps down by itself, which `GiveUp` covers.
        Action::Disconnect { learner } => learners(state.leader_of(learner.into())) > 1,
        // In the model a proposal waits for UPTODATE, but on a real connection it would be sent first.
        Action::Propose { leader } => {
            state.learners(leader.into()).all(|at| state.servers[at].phase != phase::READY)
        }
        _ => true,
    }
}

impl Graph for Zab {
    type State = Staged;

    fn edges(&self, from: &Staged) -> Result<Vec<Edge<Staged>>, String> {
        let (state, mut edges) = (&from.model, Vec::new());
        let held = in_flight(self, state);
        for action in enabled(self, state).into_iter().filter(|action| is_playable(state, *action)) {
            let Some(model) = self.next_state(state, action) else { continue };
            let mut edge = Edge { to: Staged { model, ..*from }, steps: Vec::new(), classes: Vec::new() };
            edge.steps =
                steps(self, &mut edge.to.asleep, &held, &walk::Transition::new(*state, action, model));
            if let Some((word, sender, receiver)) = arriving(state, action) {
                let kind = KINDS.into_iter().find(|kind| kind.word() == word).ok_or("an unknown packet")?;
                let class = Transition::of_packet(
                    kind,
                    &peer(state, sender, false),
                    &peer(state, receiver, from.restarted[receiver]),
                );
                edge.classes.push(class.to_string());
                edge.to.restarted[receiver] &= !peer(&model, receiver, false).serves;
            }
            match action {
                Action::Elect { leader, follower } | Action::Join { leader, follower } => {
                    edge.register(state, leader.into(), follower.into())
                }
                Action::GiveUp { leader: server }
                | Action::Restart { server }
                | Action::CrashInSync { learner: server } => edge.to.restarted[usize::from(server)] = true,
                _ => {}
            }
            edges.push(edge);
        }
        Ok(edges)
    }
}

impl Edge<Staged> {
    /// Adds the class of a learner's first packet.
    fn register(&mut self, before: &State, leader: usize, learner: usize) {
        let mut elected = *before;
        (elected.servers[leader].leader, elected.servers[learner].leader) =
            (leader as u8 + 1, leader as u8 + 1);
        let (from, to) = (peer(&elected, learner, false), peer(&elected, leader, self.to.restarted[leader]));
        self.classes.push(Transition::of_packet(Kind::FollowerInfo, &from, &to).to_string());
    }
}
