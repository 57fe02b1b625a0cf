//! Discovery, synchronisation and broadcast.
//!
//! Real servers do not wait for their turn, so the scenario holds the packets that are in flight in the
//! model. A server that is looking in the model stays paused or down until the model has it find a leader.

use highwater_conformance_suite::scenario::{Kind, Member};
use highwater_conformance_suite::targets::ensemble::{Peer, Transition, ZabView};
use highwater_model::family::Family;
use highwater_model::zab::state::{Mode, Plan, SERVERS_MAX, Zxid, counter_of, epoch_of, phase};
use highwater_model::zab::{Action, Bounds, Rules, State, Zab};
use stateright::Model;

use super::{Edge, Graph, Test, enabled, tours};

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

/// Kind, sender and receiver, by index.
type Packet = (Kind, usize, usize);

#[derive(Clone, Hash)]
pub(super) struct Staged {
    model: State,
    /// The verb that wakes each server, if it is paused or down.
    asleep: [Option<&'static str>; SERVERS_MAX],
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

/// Returns the packet that an action delivers. For a synchronisation, this is the first packet.
fn arriving(state: &State, action: Action) -> Option<Packet> {
    let down = |kind, learner: u8| (kind, state.leader_of(learner.into()), learner.into());
    let up = |kind, learner: u8| (kind, learner.into(), state.leader_of(learner.into()));
    Some(match action {
        Action::LeaderInfo { learner } => down(Kind::LeaderInfo, learner),
        Action::AckEpoch { learner, .. } => up(Kind::AckEpoch, learner),
        Action::Sync { learner } => down(Kind::Trunc, learner),
        Action::NewLeader { learner } => match Plan::unpack(state.servers[usize::from(learner)].plan).mode {
            Mode::Diff => down(Kind::Diff, learner),
            Mode::Snap => down(Kind::Snap, learner),
            Mode::Trunc => down(Kind::NewLeader, learner),
        },
        Action::AckNewLeader { learner } => up(Kind::AckNewLeader, learner),
        Action::UpToDate { learner } => down(Kind::UpToDate, learner),
        Action::Proposal { learner } => down(Kind::Proposal, learner),
        Action::Ack { learner } => up(Kind::Ack, learner),
        Action::Commit { learner } => down(Kind::Commit, learner),
        Action::Log { leader } => (Kind::Flush, leader.into(), leader.into()),
        _ => return None,
    })
}

fn in_flight(model: &Zab, state: &State) -> Vec<Packet> {
    enabled(model, state).into_iter().filter_map(|action| arriving(state, action)).collect()
}

fn say(verb: &str, (kind, from, to): Packet) -> String {
    format!("{verb} {} n{} -> n{}", kind.word(), from + 1, to + 1)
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
            let arrives = arriving(state, action);
            let sent = in_flight(self, &model)
                .into_iter()
                .filter(|packet| !held.contains(packet) || arrives == Some(*packet));
            let mut edge = Edge {
                to: Staged { model, ..*from },
                steps: sent.map(|packet| say("hold", packet)).collect(),
                classes: Vec::new(),
            };
            if let Some(packet @ (kind, sender, receiver)) = arrives {
                let class = Transition::of_packet(
                    kind,
                    &peer(state, sender, false),
                    &peer(state, receiver, from.restarted[receiver]),
                );
                edge.classes.push(class.to_string());
                edge.steps.push(say("deliver", packet));
                edge.to.restarted[receiver] &= !peer(&model, receiver, false).serves;
            }
            edge.act(state, action, &held);
            edges.push(edge);
        }
        Ok(edges)
    }
}

impl Edge<Staged> {
    /// Adds the steps for an action, except for delivering its packet.
    fn act(&mut self, before: &State, action: Action, held: &[Packet]) {
        let ended = match action {
            Action::Elect { leader, follower } | Action::Join { leader, follower } => {
                for server in [leader, follower] {
                    self.steps.extend(
                        self.to.asleep[usize::from(server)]
                            .take()
                            .map(|verb| format!("{verb} n{}", server + 1)),
                    );
                }
                return self.register(before, leader.into(), follower.into());
            }
            Action::Propose { leader } => {
                return self.steps.push(format!("create c{} /t{} x anyhow", leader + 1, before.transactions));
            }
            Action::GiveUp { leader } => Some(("kill", usize::from(leader))),
            Action::Restart { server } => Some(("crash", usize::from(server))),
            // The transactions are written, and the epoch waits for their flush.
            Action::CrashInSync { learner } => {
                self.steps.push(say("hold", (Kind::Flush, learner.into(), learner.into())));
                self.steps.extend(
                    arriving(before, Action::NewLeader { learner }).map(|packet| say("deliver", packet)),
                );
                Some(("kill", usize::from(learner)))
            }
            _ => None,
        };
        let after = self.to.model;
        let left = (0..SERVERS_MAX).filter(|at| before.servers[*at].learns() && !after.servers[*at].learns());
        for learner in left.filter(|at| ended.is_none_or(|(_, server)| server != *at)) {
            self.steps.push(format!("pause n{}", learner + 1));
            self.to.asleep[learner] = Some("resume");
            let packet = held.iter().find(|(_, from, to)| *from == learner || *to == learner);
            let ping = (Kind::Ping, before.leader_of(learner), learner);
            match packet {
                Some(packet) => self.steps.push(say("drop", *packet)),
                None if ended.is_none() => self.steps.extend([say("hold", ping), say("drop", ping)]),
                None => {}
            }
        }
        if let Some((verb, server)) = ended {
            self.steps.push(format!("{verb} n{}", server + 1));
            (self.to.asleep[server], self.to.restarted[server]) = (Some("start"), true);
        }
    }

    /// An election takes time. It is over once the learner's first packet arrives.
    fn register(&mut self, before: &State, leader: usize, learner: usize) {
        let mut elected = *before;
        (elected.servers[leader].leader, elected.servers[learner].leader) =
            (leader as u8 + 1, leader as u8 + 1);
        let (from, to) = (peer(&elected, learner, false), peer(&elected, leader, self.to.restarted[leader]));
        self.classes.push(Transition::of_packet(Kind::FollowerInfo, &from, &to).to_string());
        let first = (Kind::FollowerInfo, learner, leader);
        self.steps.insert(0, say("hold", first));
        self.steps.push(say("deliver", first));
    }
}
