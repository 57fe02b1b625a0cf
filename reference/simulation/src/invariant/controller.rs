//! CTRL: committed metadata is monotonic: broker epochs, leader epochs and partition epochs never decrease.

use std::collections::BTreeSet;

use highwater_core::controller::{Change, MetadataRecord};
use highwater_core::partition::PartitionState;
use highwater_core::{NodeId, Uuid, batch};
use highwater_node::message::TopicPartition;

use super::election;
use crate::ledger::{Crashed, Ledger, LogIndex, Loss};
use crate::violation::Check;
use crate::{Invariant, Violation};

/// Applies a committed metadata batch to the ledger and checks its changes. Returns the partitions that need
/// checking.
pub(crate) fn metadata_committed(
    ledger: &mut Ledger,
    bytes: &[u8],
    unclean_allowed: bool,
) -> Result<Vec<LogIndex>, Violation> {
    let wrong = |found: String, expected: &str| Violation::new(Invariant::Controller, found, expected);
    let batch = batch::RecordBatch::parse(bytes)
        .map_err(|error| wrong(format!("a committed batch: {error}"), "a valid batch"))?;
    if batch.header().is_control() {
        return Ok(Vec::new());
    }
    let records =
        batch.records().map_err(|error| wrong(format!("a committed batch: {error}"), "valid records"))?;
    let mut partitions: BTreeSet<(Uuid, i32)> = BTreeSet::new();
    let mut brokers: BTreeSet<NodeId> = BTreeSet::new();
    for record in records {
        let record =
            record.map_err(|error| wrong(format!("a committed record: {error}"), "a valid record"))?;
        let value = record.value.unwrap_or_default();
        let record = MetadataRecord::decode(value)
            .map_err(|error| wrong(format!("a committed record: {error}"), "a metadata record"))?;
        broker_epoch(ledger, &record)?;
        let touched = touched(ledger, &record);
        let before: Vec<Option<PartitionState>> =
            touched.iter().map(|key| ledger.image.partition(key.0, key.1).cloned()).collect();
        let change = ledger
            .image
            .apply(&record)
            .map_err(|error| wrong(format!("{}: {error}", record.name()), "a record that can be applied"))?;
        for (key, before) in touched.iter().zip(before) {
            partition_changed(ledger, *key, before, unclean_allowed)?;
        }
        partitions.extend(touched);
        note(&change, &mut brokers);
    }
    settle(ledger, partitions, &brokers)
}

/// Checks a record's change to a partition: its epochs are monotonic and its leader is eligible.
fn partition_changed(
    ledger: &mut Ledger,
    (topic, partition): (Uuid, i32),
    before: Option<PartitionState>,
    unclean_allowed: bool,
) -> Check {
    let log = ledger.partition(TopicPartition { topic, partition });
    let (Some(before), Some(after)) = (before, ledger.image.partition(topic, partition).cloned()) else {
        return Ok(());
    };
    epochs(ledger, log, &before, &after)?;
    if !election::is_unclean(&before, &after) {
        return Ok(());
    }
    if unclean_allowed {
        ledger.logs[log].tainted.get_or_insert("an unclean election");
    } else if ledger.may_lack_eligible_replica(log, &before)
        && after.leader.is_some_and(|leader| before.last_known_elr == [leader])
    {
        ledger.forsaken += 1;
        // The last leader is elected (KIP-966). It has everything committed, unless its disk lost it.
        if ledger.has_lost_committed(after.leader, log) {
            ledger.logs[log]
                .tainted
                .get_or_insert("every eligible replica crashed, and the last leader lost its tail");
        }
        return Ok(());
    }
    election::elected(ledger, log, &before, &after)
}

/// The partitions that a record changes, as far as they are known before it is applied.
fn touched(ledger: &Ledger, record: &MetadataRecord) -> Vec<(Uuid, i32)> {
    match record {
        MetadataRecord::Partition(record) => vec![(record.topic, record.partition)],
        MetadataRecord::PartitionChange(record) => vec![(record.topic, record.partition)],
        MetadataRecord::RemoveTopic(record) => {
            let partitions = ledger.image.topic(record.topic).map(|topic| topic.partitions.keys());
            partitions.into_iter().flatten().map(|&partition| (record.topic, partition)).collect()
        }
        // The partitions with something to clear, in the named topic or in all topics.
        MetadataRecord::ClearElr(record) => {
            let named = ledger.image.topic_id(&record.topic);
            let topics = ledger.image.topics().iter();
            let topics = topics.filter(|(id, _)| record.topic.is_empty() || named == Some(**id));
            let partitions = topics.flat_map(|(&id, topic)| {
                let cleared = topic.partitions.iter().filter(|(_, partition)| {
                    !partition.state.elr.is_empty() || !partition.state.last_known_elr.is_empty()
                });
                cleared.map(move |(&partition, _)| (id, partition))
            });
            partitions.collect()
        }
        _ => Vec::new(),
    }
}

fn note(change: &Change, brokers: &mut BTreeSet<NodeId>) {
    match change {
        Change::Broker(broker) => {
            brokers.insert(*broker);
        }
        Change::Several(changes) => changes.iter().for_each(|change| note(change, brokers)),
        _ => {}
    }
}

fn broker_epoch(ledger: &Ledger, record: &MetadataRecord) -> Check {
    let MetadataRecord::RegisterBroker(record) = record else { return Ok(()) };
    let broker = ledger.image.broker(record.broker);
    let known = broker.map_or(-1, |broker| broker.epoch);
    // The same process may register again and keep its epoch (KAFKA-16952).
    let again = broker.is_some_and(|broker| broker.incarnation == record.incarnation);
    if record.broker_epoch > known || again && record.broker_epoch == known {
        return Ok(());
    }
    let found = format!("{} registers with broker epoch {}", record.broker, record.broker_epoch);
    Invariant::Controller.fails(found, format!("an epoch above its previous one, {known}"))
}

/// Records the changed partitions in the ledger, and checks their state after the batch.
fn settle(
    ledger: &mut Ledger,
    partitions: BTreeSet<(Uuid, i32)>,
    brokers: &BTreeSet<NodeId>,
) -> Result<Vec<LogIndex>, Violation> {
    let mut changed = Vec::new();
    for (topic, partition) in partitions {
        let log = ledger.partition(TopicPartition { topic, partition });
        let state = ledger.image.partition(topic, partition).cloned();
        let (isr, elr) = state.as_ref().map_or((0, 0), |s| (ledger.set(&s.isr), ledger.set(&s.elr)));
        let is_new = ledger.logs[log].state.is_none();
        let book = &mut ledger.logs[log];
        (book.state, book.isr, book.elr) = (state, isr, elr);
        changed.push(log);
        if is_new {
            ledger.placed(log);
        }
    }
    for node in brokers.iter().filter_map(|&broker| ledger.node(broker)) {
        changed.extend(ledger.partitions().filter(|&log| {
            let book = &ledger.logs[log];
            let is_eligible = (book.isr | book.elr) >> node & 1 == 1;
            book.state.is_some() && (is_eligible || book.crashed.iter().any(|one| one.node == node))
        }));
    }
    changed.sort_unstable();
    changed.dedup();
    for &log in &changed {
        election::changed(ledger, log)?;
        forgive(ledger, log);
    }
    Ok(changed)
}

fn epochs(ledger: &Ledger, log: LogIndex, before: &PartitionState, after: &PartitionState) -> Check {
    let new_leader = after.leader.is_some() && after.leader != before.leader;
    let right = after.leader_epoch >= before.leader_epoch
        && (!new_leader || after.leader_epoch > before.leader_epoch)
        && after.partition_epoch > before.partition_epoch;
    if right {
        return Ok(());
    }
    let text = |PartitionState { leader, leader_epoch, partition_epoch, .. }: &PartitionState| {
        format!("leader {leader:?}, leader epoch {leader_epoch}, partition epoch {partition_epoch}")
    };
    let found = format!("{} goes to {}", ledger.name(log), text(after));
    Invariant::Controller.fails(found, format!("epochs that increase from {}", text(before)))
}

/// A crashed replica counts as healthy again once it has left the ISR and rejoined. Without eligible leader
/// replicas the last member never leaves, so whatever it lost is an allowed loss.
fn forgive(ledger: &mut Ledger, log: LogIndex) {
    let elr = ledger.elr;
    let epoch_of = |node: usize| ledger.image.broker(ledger.ids[node]).map_or(-1, |broker| broker.epoch);
    let isr = ledger.logs[log].isr;
    let mut crashed = ledger.logs[log].crashed.clone();
    for one in &mut crashed {
        one.left |= isr >> one.node & 1 == 0;
    }
    let is_back = |one: &Crashed| isr >> one.node & 1 == 1 && epoch_of(one.node) > one.broker_epoch;
    let lost = !elr && crashed.iter().any(|one| one.loss > Loss::Nothing && !one.left && is_back(one));
    // Or it is already the last member, and stays in the ISR whichever replica returns first.
    let lost = lost || !elr && crashed.iter().any(|one| one.loss > Loss::Nothing && isr == 1 << one.node);
    crashed.retain(|one| !(one.left && is_back(one)));
    let book = &mut ledger.logs[log];
    book.crashed = crashed;
    if lost {
        book.tainted.get_or_insert("the last in-sync replica lost its tail");
    }
}
