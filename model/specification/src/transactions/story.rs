//! Shows a path with a lane for each producer, the coordinator and each partition.

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, LogView, Mark, RecordView, Story};

use super::actions::Action;
use super::{
    Batch, Consumed, Decision, Instance, Marker, Record, Request, State, Status, TransactionId, Transactions,
};
use crate::partitions::PartitionId;

#[derive(Clone, Copy)]
enum Actor {
    Producer(Instance),
    Coordinator,
    Leader(PartitionId),
}

impl Actor {
    fn lane(self, state: &State) -> usize {
        match self {
            Self::Producer(id) => id,
            Self::Coordinator => state.producers.len(),
            Self::Leader(id) => state.producers.len() + 1 + id,
        }
    }

    fn head(self) -> Lane {
        match self {
            Self::Producer(id) => Lane { name: format!("producer-{}", letter(id)), kind: LaneKind::Client },
            Self::Coordinator => Lane { name: "coordinator".into(), kind: LaneKind::Node },
            Self::Leader(id) => Lane { name: format!("t-{id}"), kind: LaneKind::Node },
        }
    }
}

pub(super) fn redraw(model: &Transactions, start: &State, steps: &[(Action, State)], story: &mut Story) {
    let producers = (0..start.producers.len()).map(Actor::Producer);
    let actors = producers.chain([Actor::Coordinator]).chain((0..start.partitions.len()).map(Actor::Leader));
    let views = |state| actors.clone().map(|actor| view(model, state, actor)).collect();
    story.lanes = actors.clone().map(Actor::head).collect();
    story.start.lanes = views(start);
    let mut before = start;
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        step.events = events(before, *action);
        step.events.extend(consequences(model, before, after));
        step.scene.lanes = views(after);
        before = after;
    }
}

pub(super) fn sentence(action: Action) -> String {
    let (actor, _, text) = deed(action);
    format!("{} {text}", actor.head().name)
}

fn deed(action: Action) -> (Actor, Mark, String) {
    use Actor::*;
    let receives = |request, how| {
        let (from, to, text) = message(request);
        (to, Mark::Plain, format!("receives {how} {}: {text}", from.head().name))
    };
    match action {
        Action::Send(id, partition) => (Producer(id), Mark::Plain, format!("has a record for t-{partition}")),
        Action::End(id, decision) => (Producer(id), Mark::Plain, format!("decides to {}", verb(decision))),
        Action::Receive(request) => receives(request, "from"),
        Action::ReceiveDelayed(request) => receives(request, "late from"),
        Action::ReceiveFromDeposed(marker) => receives(Request::WriteTxnMarkers(marker), "from a deposed"),
        Action::Delay(request) => {
            let (from, _, text) = message(request);
            (from, Mark::Timeout, format!("gets no response to {text}"))
        }
        Action::TimeOut => (Coordinator, Mark::Timeout, "times the transaction out".into()),
        Action::Complete => (Coordinator, Mark::Plain, "completes the transaction".into()),
        Action::FailOver => (Coordinator, Mark::Elected, "moves to another broker".into()),
        Action::VerifyAtDeposed(Record { partition, transaction, .. }) => (
            Leader(partition),
            Mark::Plain,
            format!("verifies {} with a deposed coordinator", name(transaction)),
        ),
        Action::AppendVerified(Record { partition, transaction, .. }) => {
            (Leader(partition), Mark::Append, format!("accepts {}", name(transaction)))
        }
        Action::Replicate(id) => (Leader(id), Mark::Commit, "replicates its log".into()),
        Action::Elect { partition, keep } => {
            (Leader(partition), Mark::Elected, format!("gets a new leader, whose log ends at {keep}"))
        }
    }
}

fn events(state: &State, action: Action) -> Vec<Event> {
    let arrow = |request, remark| {
        let (from, to, text) = message(request);
        let (from, to, text) = (from.lane(state), to.lane(state), text + remark);
        [Event::Send { from, to, text: text.clone() }, Event::Receive { from, to, text }]
    };
    match action {
        Action::Receive(request) => arrow(request, "").into(),
        Action::ReceiveFromDeposed(marker) => arrow(Request::WriteTxnMarkers(marker), " (deposed)").into(),
        Action::Delay(request) => arrow(request, " (delayed)")[..1].into(),
        Action::ReceiveDelayed(request) => arrow(request, " (delayed)")[1..].into(),
        _ => {
            let (actor, mark, text) = deed(action);
            vec![Event::Note { lane: actor.lane(state), mark, text }]
        }
    }
}

/// What applications see of a step.
fn consequences(model: &Transactions, before: &State, after: &State) -> Vec<Event> {
    let mut events = Vec::new();
    let mut note =
        |actor: Actor, mark, text| events.push(Event::Note { lane: actor.lane(after), mark, text });
    for (id, old) in before.transactions() {
        let new = after.producers[id.producer].transactions[id.number];
        if let (None, Some(decision)) = (old.acknowledged, new.acknowledged) {
            note(
                Actor::Producer(id.producer),
                Mark::Plain,
                format!("is told that {} {}s", name(id), verb(decision)),
            );
        }
        for (at, (old, new)) in before.partitions.iter().zip(&after.partitions).enumerate() {
            match (model.consume(old, id), model.consume(new, id)) {
                (Consumed::NotYet | Consumed::Never, Consumed::Read) => {
                    note(Actor::Leader(at), Mark::Commit, format!("shows {} to consumers", name(id)));
                }
                (Consumed::NotYet | Consumed::Read, Consumed::Never) => {
                    note(Actor::Leader(at), Mark::Truncate, format!("drops {}", name(id)));
                }
                _ => {}
            }
        }
    }
    events
}

/// The sender, the receiver and the text.
fn message(request: Request) -> (Actor, Actor, String) {
    use Actor::*;
    match request {
        Request::InitProducerId(id) => (Producer(id), Coordinator, "InitProducerId".into()),
        Request::AddPartitionsToTxn(Record { partition, epoch, transaction }) => (
            Producer(transaction.producer),
            Coordinator,
            format!("AddPartitionsToTxn t-{partition} epoch={epoch}"),
        ),
        Request::Produce(Record { partition, epoch, transaction }) => (
            Producer(transaction.producer),
            Leader(partition),
            format!("Produce {} epoch={epoch}", name(transaction)),
        ),
        Request::Verify(Record { partition, epoch, .. }) => {
            (Leader(partition), Coordinator, format!("AddPartitionsToTxn epoch={epoch}"))
        }
        Request::EndTxn { transaction, epoch, decision } => {
            (Producer(transaction.producer), Coordinator, format!("EndTxn {} epoch={epoch}", verb(decision)))
        }
        Request::WriteTxnMarkers(Marker { partition, decision, epoch, .. }) => {
            (Coordinator, Leader(partition), format!("WriteTxnMarkers {} epoch={epoch}", verb(decision)))
        }
    }
}

fn view(model: &Transactions, state: &State, actor: Actor) -> LaneView {
    let (role, fields, log) = match actor {
        Actor::Producer(id) => {
            let producer = &state.producers[id];
            let last = || name(TransactionId { producer: id, number: producer.transactions.len() - 1 });
            let role = producer.open().map_or("idle".into(), |_| format!("in {}", last()));
            (role, vec![("epoch".into(), producer.epoch.to_string())], None)
        }
        Actor::Coordinator => {
            let role = match state.coordinator.status {
                Status::Prepare(decision) => format!("Prepare{decision:?}"),
                Status::Complete(decision) => format!("Complete{decision:?}"),
                status => format!("{status:?}"),
            };
            let epoch = ("epoch".into(), state.coordinator.producer_epoch.to_string());
            (role, vec![epoch, ("partitions".into(), format!("{:?}", state.coordinator.partitions))], None)
        }
        Actor::Leader(id) => {
            let partition = &state.partitions[id];
            let records = partition.log.iter().map(record_view).collect();
            let log =
                LogView { records, high_watermark: Some(partition.high_watermark as u64), flushed: None };
            (String::new(), vec![("lso".into(), model.last_stable_offset(partition).to_string())], Some(log))
        }
    };
    LaneView { up: true, role, fields, log }
}

fn record_view(batch: &Batch) -> RecordView {
    let value = match batch {
        Batch::Data(record) => name(record.transaction),
        Batch::Control(marker) => verb(marker.decision).to_uppercase(),
    };
    RecordView { epoch: batch.epoch().into(), value }
}

fn verb(decision: Decision) -> &'static str {
    if decision == Decision::Commit { "commit" } else { "abort" }
}

fn letter(id: Instance) -> char {
    char::from(b'a' + id as u8)
}

/// `b1` is the first transaction of the second producer.
fn name(id: TransactionId) -> String {
    format!("{}{}", letter(id.producer), id.number + 1)
}
