//! `zab`, for an ensemble.
//!
//! Real servers do not wait for their turn, so the scenario holds the packets that are in flight in the
//! model. A server that is looking in the model stays paused or down until the model has it find a leader.

use stateright::Model;

use super::{Run, Script, Transition, at, between, name, names, script};
use crate::family::Family;
use crate::zab::state::{Mode, Plan, SERVERS_MAX};
use crate::zab::{Action, State, Zab};

/// Kind, sender and receiver, by index.
pub type Packet = (&'static str, usize, usize);
/// The verb that wakes each server, if it is paused or down.
pub type Asleep = [Option<&'static str>; SERVERS_MAX];

pub(crate) fn write(run: &Run<'_, Zab>) -> Script {
    let bounds = run.model.bounds();
    if bounds.full_election != 0 {
        return Err("the full election starts from histories that no step can set up".to_owned());
    }
    // An ensemble starts with a leader, and the model without.
    let servers = 0..bounds.servers;
    let connects = servers.clone().map(|server| format!("connect c{} to {}", server + 1, name(server)));
    let mut lines: Vec<String> = connects.chain(servers.clone().map(|server| at("kill", server))).collect();
    let mut asleep = [Some("start"); SERVERS_MAX];
    for step in run.walk {
        lines.extend(steps(run.model, &mut asleep, &in_flight(run.model, &step.before), step));
    }
    let order = ids(bounds.servers, run.walk);
    let renamed = |word: &str| {
        servers
            .clone()
            .find(|server| name(*server) == word)
            .map_or_else(|| word.to_owned(), |server| name(order[usize::from(server)]))
    };
    let lines = lines.iter().map(|line| line.split(' ').map(renamed).collect::<Vec<_>>().join(" ")).collect();
    script(&format!("ensemble: {}", names(servers)), lines)
}

/// An index for each server. Between equal histories the highest id wins, so the servers that lead first get those.
fn ids(servers: u8, walk: &[Transition<State, Action>]) -> Vec<usize> {
    let wins_tie = |server: u8, step: &Transition<State, Action>| {
        let history = |at: u8| {
            (step.before.servers[usize::from(at)].current, step.before.servers[usize::from(at)].last())
        };
        matches!(step.action, Action::Elect { leader, follower } if leader == server && history(leader) == history(follower))
    };
    let rank =
        |server: u8| (walk.iter().position(|step| wins_tie(server, step)).unwrap_or(usize::MAX), server);
    (0..servers).map(|server| (0..servers).filter(|other| rank(*other) > rank(server)).count()).collect()
}

/// Returns the packet that an action delivers. For a synchronisation, this is the first packet.
pub fn arriving(state: &State, action: Action) -> Option<Packet> {
    let down = |kind, learner: u8| (kind, state.leader_of(learner.into()), learner.into());
    let up = |kind, learner: u8| (kind, learner.into(), state.leader_of(learner.into()));
    Some(match action {
        Action::LeaderInfo { learner } => down("leader-info", learner),
        Action::AckEpoch { learner, .. } => up("ack-epoch", learner),
        Action::Sync { learner } => down("trunc", learner),
        Action::NewLeader { learner } => match Plan::unpack(state.servers[usize::from(learner)].plan).mode {
            Mode::Diff => down("diff", learner),
            Mode::Snap => down("snap", learner),
            Mode::Trunc => down("new-leader", learner),
        },
        Action::AckNewLeader { learner } => up("ack-new-leader", learner),
        Action::UpToDate { learner } => down("up-to-date", learner),
        Action::Proposal { learner } => down("proposal", learner),
        Action::Ack { learner } => up("ack", learner),
        Action::Commit { learner } => down("commit", learner),
        Action::Log { leader } => ("flush", leader.into(), leader.into()),
        _ => return None,
    })
}

/// The packets that can arrive next.
pub fn in_flight(model: &Zab, state: &State) -> Vec<Packet> {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);
    actions.into_iter().filter_map(|action| arriving(state, action)).collect()
}

fn say(verb: &str, (kind, from, to): Packet) -> String {
    between(&format!("{verb} {kind}"), from, to)
}

/// The steps for an action, before which the packets `held` are in flight.
pub fn steps(
    model: &Zab,
    asleep: &mut Asleep,
    held: &[Packet],
    step: &Transition<State, Action>,
) -> Vec<String> {
    let (before, action, after) = (&step.before, step.action, &step.after);
    let arrives = arriving(before, action);
    let sent = in_flight(model, after)
        .into_iter()
        .filter(|packet| !held.contains(packet) || arrives == Some(*packet));
    let mut steps: Vec<String> = sent.map(|packet| say("hold", packet)).collect();
    steps.extend(arrives.map(|packet| say("deliver", packet)));
    let ended = match action {
        Action::Elect { leader, follower } | Action::Join { leader, follower } => {
            for server in [leader, follower] {
                steps.extend(asleep[usize::from(server)].take().map(|verb| at(verb, server)));
            }
            // An election takes time. It is over once the learner's first packet arrives.
            let first = ("follower-info", follower.into(), leader.into());
            steps.insert(0, say("hold", first));
            steps.push(say("deliver", first));
            return steps;
        }
        Action::Propose { leader } => {
            steps.push(format!("create c{} /t{} x anyhow", leader + 1, before.transactions));
            return steps;
        }
        Action::GiveUp { leader } => Some(("kill", usize::from(leader))),
        Action::Restart { server } => Some(("crash", usize::from(server))),
        // The transactions are written, and the epoch waits for their flush.
        Action::CrashInSync { learner } => {
            steps.push(say("hold", ("flush", learner.into(), learner.into())));
            steps
                .extend(arriving(before, Action::NewLeader { learner }).map(|packet| say("deliver", packet)));
            Some(("kill", usize::from(learner)))
        }
        _ => None,
    };
    let left = (0..SERVERS_MAX).filter(|at| before.servers[*at].learns() && !after.servers[*at].learns());
    for learner in left.filter(|at| ended.is_none_or(|(_, server)| server != *at)) {
        steps.push(at("pause", learner));
        asleep[learner] = Some("resume");
        let packet = held.iter().find(|(_, from, to)| *from == learner || *to == learner);
        let ping = ("ping", before.leader_of(learner), learner);
        match packet {
            Some(packet) => steps.push(say("drop", *packet)),
            None if ended.is_none() => steps.extend([say("hold", ping), say("drop", ping)]),
            None => {}
        }
    }
    if let Some((verb, server)) = ended {
        steps.push(at(verb, server));
        asleep[server] = Some("start");
    }
    steps
}
