//! Shows a path with a lane for ZooKeeper, and one for each of its clients.

use std::fmt::Debug;

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, Mark, Story};

use super::{Broker, Down, LeaderAndIsr, State, recipe};

/// Each with its name.
type Lanes = Vec<(String, LaneView)>;

pub(super) fn redraw<S, A: Debug>(lanes: fn(&S) -> Lanes, start: &S, steps: &[(A, S)], story: &mut Story) {
    let views = |state| lanes(state).into_iter().map(|(_, view)| view).collect();
    story.lanes = lanes(start).into_iter().map(|(name, _)| Lane { name, kind: LaneKind::Node }).collect();
    story.start.lanes = views(start);
    let mut before = &story.start.lanes;
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        step.scene.lanes = views(after);
        // The action goes on the first lane that it changes.
        let lane = before.iter().zip(&step.scene.lanes).position(|(was, is)| was != is).unwrap_or(0);
        step.events = vec![Event::Note { lane, mark: Mark::Plain, text: format!("{action:?}") }];
        before = &step.scene.lanes;
    }
}

pub(super) fn controller_lanes(state: &State) -> Lanes {
    let tree = [
        ("/controller", list(state.controller.map(debug))),
        ("/controller_epoch", debug(state.controller_epoch)),
        ("/brokers/ids", list(state.broker_ids.iter().flatten().map(debug))),
        ("partitions", list(state.partitions.iter().enumerate().map(partition))),
    ];
    let broker = |(id, broker): (usize, &Broker)| {
        let fields = [
            ("connection", debug(broker.connection)),
            ("expiry-pending", debug(broker.expiry_pending)),
            ("registered", debug(broker.registered)),
            ("own-epoch", debug(broker.context.epoch)),
            ("live-brokers", debug(&broker.context.live_brokers)),
            ("unsent", debug(broker.context.unsent.len())),
            ("seen-epoch", debug(broker.controller_epoch)),
            ("partitions", list(broker.partitions.iter().map(|(&id, known)| partition((id, known))))),
        ];
        lane(&format!("b{id}"), broker.connection != Down, &debug(broker.phase), &fields)
    };
    [lane("zk", true, "service", &tree)]
        .into_iter()
        .chain(state.brokers.iter().enumerate().map(broker))
        .collect()
}

pub(super) fn recipe_lanes(state: &recipe::State) -> Lanes {
    let offers =
        state.offers.iter().filter_map(|offer| Some(format!("{}:{:?}", offer.sequence, offer.owner?)));
    let mut lanes = vec![lane("zk", !state.outage, "service", &[("/election", list(offers))])];
    for (id, candidate) in state.candidates.iter().enumerate() {
        let token = candidate.offer.map(|offer| debug(state.offers[offer].sequence));
        let fields = [("connection", debug(candidate.connection)), ("token", list(token))];
        lanes.push(lane(&format!("c{id}"), candidate.connection != Down, &debug(candidate.phase), &fields));
    }
    lanes.push(lane("resource", true, "service", &[("token", debug(state.token))]));
    lanes
}

fn lane(name: &str, up: bool, role: &str, fields: &[(&str, String)]) -> (String, LaneView) {
    let fields = fields.iter().map(|(name, value)| ((*name).into(), value.clone())).collect();
    (name.into(), LaneView { up, role: role.to_lowercase(), fields, log: None })
}

fn partition((id, state): (usize, &LeaderAndIsr)) -> String {
    let LeaderAndIsr { leader, leader_epoch, isr, zk_version } = state;
    format!("p{id}(leader {}@{leader_epoch}, isr {isr:?}, v{zk_version})", list(leader.map(debug)))
}

fn debug(value: impl Debug) -> String {
    format!("{value:?}")
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().reduce(|all, item| format!("{all},{item}")).unwrap_or_else(|| "-".into())
}
