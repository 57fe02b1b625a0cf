//! Shows a path with a lane for ZooKeeper, and one for each of its clients.

use std::fmt::Debug;

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, Mark, Story};

use super::{Action, Broker, Down, LeaderAndIsr, State, recipe};
use crate::collections::Shared;

/// Each with its name.
type Lanes = Vec<(String, LaneView)>;
/// The client that acts, or `None` for ZooKeeper, and what it does.
type Deed = (Option<usize>, String);

pub(super) fn redraw<S, A>(
    lanes: fn(&S) -> Lanes,
    deed: fn(&A) -> Deed,
    start: &S,
    steps: &[(A, S)],
    story: &mut Story,
) {
    let views = |state| lanes(state).into_iter().map(|(_, view)| view).collect();
    story.lanes = lanes(start).into_iter().map(|(name, _)| Lane { name, kind: LaneKind::Node }).collect();
    story.start.lanes = views(start);
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        let (client, text) = deed(action);
        step.scene.lanes = views(after);
        step.events = vec![Event::Note { lane: client.map_or(0, |id| id + 1), mark: Mark::Plain, text }];
    }
}

pub(super) fn controller_deed(action: &Action) -> Deed {
    let (id, text): (_, &str) = match *action {
        Action::RegisterBroker(id) => (id, "registers"),
        Action::CreateController { id, response_lost: false } => (id, "creates /controller"),
        Action::CreateController { id, .. } => (id, "creates /controller, and gets no response"),
        Action::FindController(id) => (id, "finds that /controller exists"),
        Action::WatchController(id) => (id, "watches /controller"),
        Action::HandleControllerDeletion(id) => (id, "learns that /controller is deleted"),
        Action::HandleExpiry(id) => (id, "learns that its session was replaced"),
        Action::OnControllerFailover(id) => (id, "reads the brokers and partitions"),
        Action::HandleBrokerChange(id) => (id, "reads the brokers again"),
        Action::ElectLeader { id, partition, leader: None } => {
            (id, &format!("writes that p{partition} has no leader"))
        }
        Action::ElectLeader { id, partition, leader: Some(leader) } => {
            (id, &format!("writes that b{leader} leads p{partition}"))
        }
        Action::SendLeaderAndIsr { id, to } => (id, &format!("sends LeaderAndIsr to b{to}")),
        Action::HandleLeaderAndIsr { id, .. } => (id, "receives LeaderAndIsr"),
        Action::ShrinkIsr { id, partition, follower } => {
            (id, &format!("drops b{follower} from the ISR of p{partition}"))
        }
        Action::Connect(id) => (id, "connects"),
        Action::Disconnect(id) => (id, "loses its connection"),
        Action::Pause(id) => (id, "pauses"),
        Action::Resume(id) => (id, "resumes"),
        Action::Crash(id) => (id, "crashes"),
        Action::IncrementEpoch(id) => (id, "increments /controller_epoch"),
        Action::AdoptEpoch(id) => (id, "adopts the epoch in /controller_epoch"),
        Action::Expire(session) => return (None, format!("expires a session of b{}", session.client())),
        Action::StopFaults => return (None, "sees all faults stop".into()),
    };
    (Some(id), text.into())
}

pub(super) fn recipe_deed(action: &recipe::Action) -> Deed {
    use recipe::Action;
    let (id, text) = match *action {
        Action::Create { id, response_lost: false } => (Some(id), "creates an offer"),
        Action::Create { id, .. } => (Some(id), "creates an offer, and gets no response"),
        Action::FindOwnOffer(id) => (Some(id), "takes an existing offer as its own"),
        Action::GetChildren(id) => (Some(id), "lists the offers"),
        Action::WatchPredecessor(id) => (Some(id), "looks for its predecessor"),
        Action::HandleWatchEvent(id) => (Some(id), "receives a watch event"),
        Action::Write(id) => (Some(id), "writes to the resource"),
        Action::Resign(id) => (Some(id), "resigns"),
        Action::Leave(id) => (Some(id), "leaves"),
        Action::Reconnect(id) => (Some(id), "reconnects"),
        Action::NewSession(id) => (Some(id), "opens a new session"),
        Action::Disconnect(id) => (Some(id), "loses its connection"),
        Action::Pause(id) => (Some(id), "pauses"),
        Action::Resume(id) => (Some(id), "resumes"),
        Action::Crash(id) => (Some(id), "crashes"),
        Action::ExpireSession(id) => return (None, format!("expires the session of c{id}")),
        Action::ExpirePreviousSession(_) => (None, "expires a former session"),
        Action::StopZooKeeper => (None, "stops"),
        Action::StartZooKeeper { storm: false } => (None, "restarts"),
        Action::StartZooKeeper { .. } => (None, "restarts, and expires every session"),
        Action::StopFaults => (None, "sees all faults stop"),
    };
    (id, text.into())
}

pub(super) fn controller_lanes(state: &State) -> Lanes {
    let tree = [
        ("/controller", list(state.controller.map(debug))),
        ("/controller_epoch", debug(state.controller_epoch)),
        ("/brokers/ids", list(state.broker_ids.iter().flatten().map(debug))),
        ("partitions", list(state.partitions.iter().enumerate().map(partition))),
    ];
    let broker = |(id, broker): (usize, &Shared<Broker>)| {
        let fields = [
            ("connection", debug(broker.connection)),
            ("expiry-pending", debug(broker.expiry_pending)),
            ("registered", debug(broker.registered)),
            ("own-epoch", debug(broker.context.epoch)),
            ("live-brokers", debug(broker.context.live_brokers)),
            ("unsent", debug(broker.context.unsent.len())),
            ("seen-epoch", debug(broker.controller_epoch)),
            ("partitions", list(broker.partitions.iter().map(|(&id, known)| partition((id, known))))),
        ];
        lane(&format!("b{id}"), broker.connection != Down, &debug(broker.phase), &fields)
    };
    [lane("zk", true, "", &tree)].into_iter().chain(state.brokers.iter().enumerate().map(broker)).collect()
}

pub(super) fn recipe_lanes(state: &recipe::State) -> Lanes {
    let offers =
        state.offers.iter().filter_map(|offer| Some(format!("{}:{:?}", offer.sequence, offer.owner?)));
    let mut lanes = vec![lane("zk", !state.outage, "", &[("/election", list(offers))])];
    for (id, candidate) in state.candidates.iter().enumerate() {
        let token = candidate.offer.map(|offer| debug(state.offers[offer].sequence));
        let fields = [("connection", debug(candidate.connection)), ("token", list(token))];
        lanes.push(lane(&format!("c{id}"), candidate.connection != Down, &debug(candidate.phase), &fields));
    }
    lanes.push(lane("resource", true, "", &[("token", debug(state.token))]));
    lanes
}

fn lane(name: &str, up: bool, role: &str, fields: &[(&str, String)]) -> (String, LaneView) {
    let fields = fields.iter().map(|(name, value)| ((*name).into(), value.clone())).collect();
    (name.into(), LaneView { up, role: role.to_lowercase(), fields, log: None })
}

fn partition((id, state): (usize, &LeaderAndIsr)) -> String {
    let LeaderAndIsr { leader, leader_epoch, isr, zk_version } = state;
    format!("p{id}(leader {}, epoch {leader_epoch}, isr {isr:?}, v{zk_version})", list(leader.map(debug)))
}

fn debug(value: impl Debug) -> String {
    format!("{value:?}")
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().reduce(|all, item| format!("{all},{item}")).unwrap_or_else(|| "-".into())
}
