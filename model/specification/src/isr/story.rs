//! Shows a path with a lane for each broker, and one for the controller.

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, LogView, Mark, RecordView, Story};

use super::{Action, Broker, BrokerId, Controller, Fetch, Fetched, Message, Outcome, Record, Role, State};
use crate::collections::BitSet;

pub(super) fn redraw(start: &State, steps: &[(Action, State)], story: &mut Story) {
    let views = |state: &State| {
        state
            .brokers
            .iter()
            .map(|broker| broker_view(broker))
            .chain([with_promises(controller_view(&state.controller), state)])
            .collect()
    };
    let names = (0..start.brokers.len()).map(Some).chain([None]).map(name);
    story.lanes = names.map(|name| Lane { name, kind: LaneKind::Node }).collect();
    story.start.lanes = views(start);
    let mut before = start;
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        (step.events, step.scene.lanes) = (events(before, action, after), views(after));
        before = after;
    }
}

/// The broker that acts. `None` is the controller.
fn actor(action: &Action) -> Option<BrokerId> {
    use Action::*;
    match action {
        Produce(id) | SendFetch(id) | MakeLeader(id) | MakeFollower(id) | ShutDown(id) | Restart(id)
        | DeleteReplica(id) => Some(*id),
        ShrinkIsr { leader: id, .. } | ExpandIsr { leader: id, .. } | Crash { broker: id, .. } => Some(*id),
        Receive(message) | ReceiveRetry(message) | Lose(message) => message.receiver(),
        LoseProduce
        | ChangeMinIsr(_)
        | Elect(_)
        | Fence { .. }
        | Unfence(_)
        | Reassign(_)
        | CompleteReassignment { .. }
        | CancelReassignment { .. } => None,
    }
}

pub(super) fn sentence(action: &Action) -> String {
    format!("{} {}", name(actor(action)), deed(action).1)
}

fn deed(action: &Action) -> (Mark, String) {
    let from =
        |verb, message| (Mark::Plain, format!("{verb} from {}: {}", name(sender(message)), text(message)));
    match action {
        Action::Produce(_) => (Mark::Append, "appends a record".into()),
        Action::LoseProduce => (Mark::Plain, "does nothing, while a record reaches no broker".into()),
        Action::SendFetch(_) => (Mark::Plain, "fetches".into()),
        Action::ShrinkIsr { lagging, .. } => (Mark::Timeout, format!("finds {} lagging", set(lagging))),
        Action::ExpandIsr { follower, .. } => (Mark::Plain, format!("finds n{} caught up", follower + 1)),
        Action::ChangeMinIsr(to) => (Mark::Plain, format!("sets min.insync.replicas={to}")),
        Action::Reassign(target) => (Mark::Plain, format!("reassigns to {}", set(target))),
        Action::CompleteReassignment { .. } => (Mark::Plain, "completes the reassignment".into()),
        Action::CancelReassignment { .. } => (Mark::Plain, "cancels the reassignment".into()),
        Action::DeleteReplica(_) => (Mark::Plain, "deletes its replica".into()),
        Action::Elect(id) => (Mark::Elected, format!("elects n{}", id + 1)),
        Action::Fence { broker, successor: None } => (Mark::Timeout, format!("fences n{}", broker + 1)),
        Action::Fence { broker, successor } => {
            (Mark::Elected, format!("fences n{} and elects {}", broker + 1, name(*successor)))
        }
        Action::Unfence(id) => (Mark::Plain, format!("unfences n{}", id + 1)),
        Action::MakeLeader(_) | Action::MakeFollower(_) => (Mark::Plain, "gets the newest metadata".into()),
        Action::ShutDown(_) => (Mark::Crash, "shuts down".into()),
        Action::Crash { keep, .. } => {
            (Mark::Crash, format!("crashes, and keeps its log below offset {keep}"))
        }
        Action::Restart(_) => (Mark::Restart, "restarts".into()),
        Action::Receive(message) => from("receives", message),
        Action::ReceiveRetry(message) => from("receives a retry", message),
        Action::Lose(message) => from("never receives", message),
    }
}

fn events(before: &State, action: &Action, after: &State) -> Vec<Event> {
    let lane = |id: Option<BrokerId>| id.unwrap_or(before.brokers.len());
    let parts = |message: &Message| (lane(sender(message)), lane(message.receiver()), text(message));
    let note = |(mark, text)| Event::Note { lane: lane(actor(action)), mark, text };
    let mut events = vec![match action {
        Action::Receive(message) => {
            let (from, to, text) = parts(message);
            Event::Receive { from, to, text }
        }
        Action::Lose(message) => {
            let (from, to, text) = parts(message);
            Event::Lose { from, to, text }
        }
        _ => note(deed(action)),
    }];
    let was = &before.controller;
    if after
        .controller
        .leader
        .is_some_and(|id| was.leader != Some(id) && !was.isr.contains(&id) && !was.elr.contains(&id))
    {
        events.push(Event::Note {
            lane: lane(None),
            mark: Mark::Expire,
            text: "so holds an unclean election".into(),
        });
    }
    let acknowledged = after.history.acknowledged.difference(&before.history.acknowledged);
    events.extend(acknowledged.map(|value| note((Mark::Commit, format!("acknowledges x{value}")))));
    let sent = after.messages.iter().filter(|message| !before.messages.contains(message));
    events.extend(sent.map(parts).map(|(from, to, text)| Event::Send { from, to, text }));
    events
}

fn sender(message: &Message) -> Option<BrokerId> {
    match message {
        Message::Fetch { fetch, .. } => Some(fetch.follower),
        Message::FetchResponse { fetch, .. } => Some(fetch.leader),
        Message::AlterPartition { proposal, .. } => Some(proposal.leader),
        Message::AlterPartitionResponse { .. } => None,
    }
}

fn text(message: &Message) -> String {
    match message {
        Message::Fetch { fetch: Fetch { leader_epoch, offset, broker_epoch, .. }, .. } => {
            format!("Fetch epoch={leader_epoch} offset={offset} broker-epoch={broker_epoch}")
        }
        Message::FetchResponse { fetched, high_watermark: hw, .. } => match fetched {
            Fetched::Records(None) => format!("Records [] hw={hw}"),
            Fetched::Records(Some(Record { leader_epoch, value })) => {
                format!("Records [x{value}@{leader_epoch}] hw={hw}")
            }
            Fetched::Diverging { epoch, end_offset } => {
                format!("Diverging end={end_offset} last-epoch={epoch} hw={hw}")
            }
        },
        Message::AlterPartition { proposal, .. } => {
            format!("AlterPartition partition-epoch={} isr={}", proposal.partition_epoch, set(&proposal.isr))
        }
        Message::AlterPartitionResponse { outcome, .. } => match outcome {
            Outcome::Granted { partition_epoch } => format!("Granted partition-epoch={partition_epoch}"),
            Outcome::IneligibleReplica => "INELIGIBLE_REPLICA".into(),
        },
    }
}

fn broker_view(broker: &Broker) -> LaneView {
    let (role, fields) = match &broker.role {
        Role::Down => ("down", vec![]),
        Role::Unattached => ("unattached", vec![]),
        Role::Follower { leader_epoch, .. } => ("follower", vec![("epoch".into(), leader_epoch.to_string())]),
        Role::Leader(leader) => {
            let fields = vec![
                ("epoch".into(), leader.leader_epoch.to_string()),
                ("isr".into(), set(&leader.isr)),
                ("pending".into(), leader.pending_isr.as_ref().map_or("-".into(), set)),
                ("min-isr".into(), leader.min_isr.to_string()),
            ];
            ("leader", fields)
        }
    };
    let view = |record: &Record| RecordView {
        epoch: record.leader_epoch.into(),
        value: format!("x{}", record.value),
    };
    let records = broker.log.iter().map(view).collect();
    let log = LogView { records, high_watermark: Some(broker.high_watermark as u64), flushed: None };
    LaneView { up: broker.is_up(), role: role.into(), fields, log: Some(log) }
}

fn controller_view(controller: &Controller) -> LaneView {
    let mut fields = vec![
        ("leader".into(), controller.leader.map_or("-".into(), |id| name(Some(id)))),
        ("partition-epoch".into(), controller.partition_epoch.to_string()),
        ("isr".into(), set(&controller.isr)),
        ("elr".into(), set(&controller.elr)),
        ("fenced".into(), set(&controller.fenced)),
    ];
    let Controller { unassigned, adding, removing, .. } = controller;
    let moves = [("unassigned", unassigned), ("adding", adding), ("removing", removing)];
    if moves.iter().any(|(_, ids)| !ids.is_empty()) {
        fields.extend(moves.map(|(name, ids)| (name.into(), set(ids))));
    }
    LaneView { up: true, role: "active".into(), fields, log: None }
}

/// Adds the records that clients rely on.
fn with_promises(mut view: LaneView, state: &State) -> LaneView {
    for (name, values) in
        [("acknowledged", &state.history.acknowledged), ("readable so far", &state.history.read)]
    {
        let values: Vec<String> = values.iter().map(|value| format!("x{value}")).collect();
        view.fields.extend((!values.is_empty()).then(|| (name.into(), values.join(" "))));
    }
    view
}

fn name(id: Option<BrokerId>) -> String {
    id.map_or("controller".into(), |id| format!("n{}", id + 1))
}

fn set(ids: &BitSet<BrokerId>) -> String {
    format!("{{{}}}", Vec::from_iter(ids.iter().map(|&id| name(Some(id)))).join(","))
}
