//! Replays the decisions of Kafka's controller on ours.
//!
//! For every batch in Kafka's log that changes a broker's state or a partition's leader or ISR, this infers
//! the event that caused it: a session expiry, a heartbeat, a registration, an AlterPartition or an election.
//! Our controller, having applied all earlier records, gets the same event and must produce the same records.
//! Only their order across partitions may differ. Kafka batches decisions made within a few milliseconds, so
//! a batch may have to be split.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;

use highwater_core::batch::batches;
use highwater_core::controller::{
    Config, Controller, ControllerRequest, Effect, ElectionKind, Heartbeat, Image, MetadataRecord,
    NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord, RegisterBroker, RegisterBrokerRecord, Rules,
    Timer,
};
use highwater_core::partition::{AlterPartition, LeaderRecovery};
use highwater_core::{Extent, Instant, NodeId, Offset, Rng};

use crate::requests::{CLUSTER, alter_partition, broker_epoch};
use crate::world::config;

/// The event that Kafka's controller was handling.
enum Event {
    SessionEnded(NodeId),
    /// One of these requests. The log does not say which.
    Request(&'static str, Vec<ControllerRequest>),
}

/// Replays a log's segments, and prints how many decisions were reproduced.
pub(crate) fn retrace(files: &[String]) -> Result<(), Box<dyn Error>> {
    let mut image = Image::default();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut compared = 0;
    for file in files {
        let bytes = fs::read(file)?;
        for batch in batches(&bytes) {
            let batch = batch?;
            if batch.header().is_control() {
                continue;
            }
            let mut records = Vec::new();
            for record in batch.records()? {
                records.push(MetadataRecord::decode(record?.value.ok_or("a record without a value")?)?);
            }
            let kinds = retrace_batch(&image, batch.header().base_offset, &records)?;
            if !kinds.is_empty() {
                compared += comparable(&records).len();
            }
            for kind in kinds {
                *counts.entry(kind).or_default() += 1;
            }
            for record in &records {
                image.apply(record)?;
            }
        }
    }
    println!("decided again: {counts:?}, {compared} records");
    Ok(())
}

/// Reproduces a batch as one decision or, failing that, as several.
fn retrace_batch(
    image: &Image,
    base: Offset,
    records: &[MetadataRecord],
) -> Result<Vec<&'static str>, Box<dyn Error>> {
    let Some(event) = infer_event(image, records) else { return Ok(Vec::new()) };
    let error = match again(image, base, event, records) {
        Ok(kind) => return Ok(vec![kind]),
        Err(error) => error,
    };
    for cut in cuts(image, records) {
        let (decided, rest) = records.split_at(cut);
        let Ok(mut kinds) = retrace_batch(image, base, decided) else { continue };
        let mut after = image.clone();
        for record in decided {
            after.apply(record)?;
        }
        if let Ok(more) = retrace_batch(&after, base + cut as Offset, rest) {
            kinds.extend(more);
            return Ok(kinds);
        }
    }
    Err(error)
}

/// The positions in a batch where one decision may end and the next begin.
///
/// Not every position is allowed. The ISR changes from fencing a broker would pass for an AlterPartition,
/// hiding that our controller did not make them.
fn cuts(image: &Image, records: &[MetadataRecord]) -> Vec<usize> {
    let brokers: Vec<(usize, NodeId)> =
        records.iter().enumerate().filter_map(|(at, record)| Some((at, broker_of(record)?))).collect();
    // The leader is unchanged, and the ISR loses none of the batch's brokers.
    let is_alter_partition = |record: &MetadataRecord| {
        let MetadataRecord::PartitionChange(change) = record else { return false };
        let (Some(isr), Some(before)) = (&change.isr, image.partition(change.topic, change.partition)) else {
            return false;
        };
        change.leader == NO_LEADER_CHANGE
            && brokers.iter().all(|(_, id)| isr.contains(id) || !before.isr.contains(id))
    };
    // Partition changes follow the record of a broker that joins, and precede that of one that leaves. Those
    // between two brokers may belong to either.
    let is_between_brokers =
        |cut: usize| matches!(brokers[..], [(first, _), (second, _), ..] if first < cut && cut <= second);
    (1..records.len())
        .filter(|&cut| {
            is_between_brokers(cut)
                || is_alter_partition(&records[cut - 1]) != is_alter_partition(&records[cut])
        })
        .collect()
}

fn broker_of(record: &MetadataRecord) -> Option<NodeId> {
    match record {
        MetadataRecord::RegisterBroker(record) => Some(record.broker),
        MetadataRecord::BrokerRegistrationChange(record) => Some(record.broker),
        _ => None,
    }
}

/// Infers the event behind a batch, if it concerns brokers, leaders or ISRs.
fn infer_event(image: &Image, records: &[MetadataRecord]) -> Option<Event> {
    if image.is_in_transaction() {
        return None;
    }
    let about_brokers = records.iter().find_map(|record| match record {
        MetadataRecord::RegisterBroker(record) => Some(registered(image, record)),
        MetadataRecord::BrokerRegistrationChange(record) if record.fenced == 1 => {
            // Kafka fences an already fenced broker again when its leftover session expires.
            let is_new = image.broker(record.broker).is_some_and(|broker| !broker.fenced);
            is_new.then_some(Event::SessionEnded(record.broker))
        }
        MetadataRecord::BrokerRegistrationChange(record) => {
            let (comes, goes) = (record.fenced == -1, record.in_controlled_shutdown == 1);
            let heartbeat = Heartbeat {
                id: record.broker,
                broker_epoch: record.broker_epoch,
                metadata_offset: Offset::MAX,
                want_fence: false,
                want_shut_down: goes,
            };
            let kind = if comes { "broker comes" } else { "broker wants to stop" };
            (comes || goes).then(|| Event::Request(kind, vec![ControllerRequest::Heartbeat(heartbeat)]))
        }
        _ => None,
    });
    about_brokers.or_else(|| about_partitions(image, records))
}

/// The log does not record whether the broker had shut down cleanly, so both variants are tried.
fn registered(image: &Image, record: &RegisterBrokerRecord) -> Event {
    let before = broker_epoch(image, record.broker);
    let request = |previous_broker_epoch| {
        ControllerRequest::RegisterBroker(RegisterBroker {
            id: record.broker,
            cluster: CLUSTER.into(),
            incarnation: record.incarnation,
            previous_broker_epoch,
            listeners: record.endpoints.clone(),
            features: record
                .features
                .iter()
                .map(|one| (one.name.clone(), (one.lowest, one.highest)))
                .collect(),
            rack: record.rack.clone(),
            directories: record.directories.clone(),
        })
    };
    Event::Request("registration", vec![request(-1), request(before)])
}

fn about_partitions(image: &Image, records: &[MetadataRecord]) -> Option<Event> {
    let changes: Vec<&PartitionChangeRecord> = records
        .iter()
        .filter_map(|record| match record {
            MetadataRecord::PartitionChange(change) => Some(change),
            _ => None,
        })
        .collect();
    let first = changes.first()?;
    if first.isr.is_none() && first.leader != NO_LEADER_CHANGE {
        let named = |change: &&PartitionChangeRecord| {
            Some((image.topic(change.topic)?.name.clone(), change.partition))
        };
        let partitions = Some(changes.iter().filter_map(named).collect());
        let elect = |kind| ControllerRequest::ElectLeaders { kind, partitions: Clone::clone(&partitions) };
        let either = vec![elect(ElectionKind::Preferred), elect(ElectionKind::Unclean)];
        return Some(Event::Request("election", either));
    }
    let request_for = |change: &&PartitionChangeRecord| {
        let state = image.partition(change.topic, change.partition).filter(|state| state.leader.is_some())?;
        let recovery = match change.recovery {
            NO_RECOVERY_CHANGE => state.recovery,
            1 => LeaderRecovery::Recovering,
            _ => LeaderRecovery::Recovered,
        };
        let request = alter_partition(image, state, change.isr.as_ref().unwrap_or(&state.isr));
        Some((change.topic, change.partition, AlterPartition { recovery, ..request }))
    };
    let requests = changes.iter().filter_map(request_for).collect();
    Some(Event::Request("other ISRs", vec![ControllerRequest::AlterPartitions(requests)]))
}

/// Replays the event on our controller and compares the records.
fn again(
    image: &Image,
    base: Offset,
    event: Event,
    expected: &[MetadataRecord],
) -> Result<&'static str, Box<dyn Error>> {
    let (kind, decided) = match event {
        Event::SessionEnded(broker) => {
            let decided = decide(image, base, |controller| {
                controller.expire(Instant::default(), Timer::Session(broker))
            });
            ("broker goes", vec![decided])
        }
        Event::Request(kind, requests) => {
            let ask = |request: ControllerRequest| {
                decide(image, base, |controller| controller.handle(Instant::default(), 1, request))
            };
            (kind, requests.into_iter().map(ask).collect())
        }
    };
    let expected = comparable(expected);
    if decided.iter().any(|decided| comparable(decided) == expected) {
        return Ok(kind);
    }
    Err(format!(
        "at {base}, {kind}: Kafka decided\n{expected:#?}\nours\n{:#?}",
        decided.iter().map(|one| comparable(one)).collect::<Vec<_>>()
    )
    .into())
}

fn decide(image: &Image, base: Offset, ask: impl FnOnce(&mut Controller)) -> Vec<MetadataRecord> {
    let config =
        Config { default_replication_factor: 1, min_isr: 1, bootstrap_features: BTreeMap::new(), ..config() };
    let now = Instant::default();
    // Its epoch starts with one record, so that its decisions land at the same offsets as Kafka's.
    let mut controller =
        Controller::open(config, Rules::default(), image.clone(), base - 1, Rng::new(1), now);
    controller.lead(now, 1, base - 1);
    ask(&mut controller);
    let mut decided = Vec::new();
    let mut end = base;
    while let Some(effect) = controller.poll() {
        if let Effect::Append { records, epoch, .. } = effect {
            let base = end;
            end += records.len() as Offset;
            controller.appended(Extent { epoch, base, end });
            decided.extend(records);
        }
    }
    decided
}

/// The parts that are compared, sorted: partition changes, broker state changes, and which brokers
/// registered.
fn comparable(records: &[MetadataRecord]) -> Vec<String> {
    let mut texts: Vec<String> = records
        .iter()
        .filter_map(|record| match record {
            MetadataRecord::PartitionChange(_) => Some(format!("{record:?}")),
            MetadataRecord::BrokerRegistrationChange(change) => {
                let stands = (change.fenced, change.in_controlled_shutdown);
                (stands != (0, 0)).then(|| format!("broker {} {stands:?}", change.broker))
            }
            // Kafka uses the offset of the batch's first record as the broker epoch, so ours may differ.
            MetadataRecord::RegisterBroker(record) => {
                Some(format!("{} registers, fenced {}", record.broker, record.fenced))
            }
            _ => None,
        })
        .collect();
    texts.sort();
    texts
}
