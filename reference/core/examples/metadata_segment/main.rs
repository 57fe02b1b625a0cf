//! Writes a `__cluster_metadata` segment with every record type, and reads segments that Kafka wrote.
//! `.ci/kafka-metadata` uses it to check both directions against Kafka.
//!
//! - `metadata_segment write FILE`: writes the test samples, in order.
//! - `metadata_segment decide FILE`: writes a controller's decisions for a scripted scenario, and prints the
//!   resulting partitions.
//! - `metadata_segment retrace FILE...`: replays the decisions of Kafka's controller about brokers, leaders
//!   and ISRs on ours. Fails unless the records match.
//! - `metadata_segment read FILE...`: fails unless every record is known, re-encodes to exactly the bytes
//!   that Kafka wrote, and is consistent with the records before it. Prints a count per type, and the
//!   partitions.
#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::{env, fs};

use highwater_core::batch::{BatchBuilder, ControlRecord, RecordBatch, batches, control_batch};
use highwater_core::controller::{
    Config, ConfigResource, ControllerRequest, Heartbeat, Image, MetadataRecord, NewTopic, RegisterBroker,
    Rules, Timer, TopicReference,
};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{NodeId, Uuid};

#[path = "../../tests/controller/requests.rs"]
mod requests;
mod retrace;
#[path = "../../tests/controller/samples.rs"]
mod samples;
#[path = "../../tests/controller/world.rs"]
#[allow(dead_code, reason = "shared with the controller's tests")]
mod world;

use requests::{
    alter_partition, assigned_topic, broker_epoch, create_topic, nodes, registration, set_config,
};
use world::{World, config_with_elr};

/// 2024-01-01, in milliseconds since 1970.
const TIMESTAMP: i64 = 1_704_067_200_000;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let command = arguments.next();
    let files: Vec<String> = arguments.collect();
    match (command.as_deref(), &files[..]) {
        (Some("write"), [file]) => write(Path::new(file)),
        (Some("decide"), [file]) => decide(Path::new(file)),
        (Some("read"), [_, ..]) => read(&files),
        (Some("retrace"), [_, ..]) => retrace::retrace(&files),
        _ => Err("usage: metadata_segment write FILE | decide FILE | read FILE... | retrace FILE...".into()),
    }
}

/// Writes a LeaderChange batch, then the samples in batches of three.
fn write(file: &Path) -> Result<(), Box<dyn Error>> {
    let mut segment = first_batch();
    let mut base = 1;
    for samples in samples::samples().chunks(3) {
        segment.extend(batch(base, samples.iter().map(|(record, version)| (record, *version))));
        base += samples.len() as i64;
    }
    fs::write(file, segment)?;
    Ok(())
}

fn first_batch() -> Vec<u8> {
    let voter = ReplicaKey { id: NodeId(1), directory: Uuid::ZERO };
    let (leader, voters) = (voter.id, vec![voter]);
    let leader_change = ControlRecord::LeaderChange { version: 0, leader, granting: voters.clone(), voters };
    control_batch(0, 1, TIMESTAMP, &[leader_change])
}

/// A batch of epoch 1, with each record at its version.
fn batch<'a>(base: i64, records: impl Iterator<Item = (&'a MetadataRecord, u16)>) -> Vec<u8> {
    let mut batch = BatchBuilder::new(base, 1);
    for (record, version) in records {
        let mut value = Vec::new();
        record.encode(version, &mut value);
        batch.record(TIMESTAMP, None, Some(&value));
    }
    batch.build()
}

/// Registers a broker in a rack of its own, and unfences it.
fn join(world: &mut World, id: i32, incarnation: u128) {
    let request = RegisterBroker { rack: Some(format!("rack-{id}")), ..registration(id, incarnation, -1) };
    world.ask(ControllerRequest::RegisterBroker(request));
    world.ask(ControllerRequest::Heartbeat(world.heartbeat(id)));
}

fn create(world: &mut World, name: &str, assignments: &[&[i32]], configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    world.ask(create_topic(NewTopic { configs, ..assigned_topic(name, assignments) }));
}

/// Runs a scenario with registrations, topics, fencing, eligible leader replicas, an unclean election, a
/// transaction, configuration and producer ids.
fn decide(file: &Path) -> Result<(), Box<dyn Error>> {
    let world = &mut World::new(Config { records_per_batch_max: 4, ..config_with_elr() }, Rules::default());
    world.lead(0, 0);
    for id in 1..=3 {
        join(world, id, id as u128);
    }
    create(
        world,
        "orders",
        &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2], &[1, 2, 3]],
        &[("min.insync.replicas", "3")],
    );
    create(world, "careless", &[&[1, 2]], &[("unclean.leader.election.enable", "true")]);
    create(world, "gone", &[&[1]], &[]);
    world.ask(ControllerRequest::DeleteTopics(vec![TopicReference::Name("gone".into())]));
    let careless = world.image().topic_id("careless").ok_or("no topic")?;
    let state = world.image().partition(careless, 0).filter(|state| state.leader.is_some());
    let shrink = alter_partition(world.image(), state.ok_or("nobody leads")?, &nodes(&[1]));
    world.ask(ControllerRequest::AlterPartitions(vec![(careless, 0, shrink)]));
    world.ask(ControllerRequest::AllocateProducerIds { broker: NodeId(9), broker_epoch: 0 });
    let broker_epoch = broker_epoch(world.image(), NodeId(2));
    world.ask(ControllerRequest::AllocateProducerIds { broker: NodeId(2), broker_epoch });
    world.expire(Timer::Session(NodeId(1)));
    join(world, 1, 11);
    world.ask(ControllerRequest::Heartbeat(Heartbeat { want_shut_down: true, ..world.heartbeat(3) }));
    world.expire(Timer::Session(NodeId(2)));
    world.ask(set_config(ConfigResource::Topic("orders".into()), "retention.ms", "1000"));
    let mut segment = first_batch();
    for decided in &world.log[1..] {
        let records = decided.records.iter().map(|record| (record, decided.version.of(record)));
        segment.extend(batch(decided.end - decided.records.len() as i64, records));
    }
    fs::write(file, segment)?;
    print_partitions(world.image());
    Ok(())
}

/// Reads the segments of a log in order, or a snapshot.
fn read(files: &[String]) -> Result<(), Box<dyn Error>> {
    let mut image = Image::default();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for file in files {
        let bytes = fs::read(file)?;
        for batch in batches(&bytes) {
            read_batch(&batch?, &mut image, &mut counts).map_err(|error| format!("{file}: {error}"))?;
        }
    }
    println!("{counts:?}");
    print_partitions(&image);
    Ok(())
}

fn read_batch(
    batch: &RecordBatch<'_>,
    image: &mut Image,
    counts: &mut BTreeMap<&str, usize>,
) -> Result<(), Box<dyn Error>> {
    if batch.header().is_control() {
        *counts.entry("control").or_default() += 1;
        return Ok(());
    }
    for record in batch.records()? {
        let record = record?;
        let value = record.value.ok_or("a metadata record without a value")?;
        let decoded = MetadataRecord::decode(value)?;
        let version = value.get(2).copied().unwrap_or(0).into();
        let mut encoded = Vec::new();
        decoded.encode(version, &mut encoded);
        if encoded != value {
            return Err(format!("{decoded:?} was {value:02x?}, is {encoded:02x?}").into());
        }
        image.apply(&decoded)?;
        *counts.entry(decoded.name()).or_default() += 1;
    }
    Ok(())
}

/// Prints the state of each broker, then one line per partition as MetadataShell shows it.
fn print_partitions(image: &Image) {
    for (id, broker) in image.brokers() {
        println!("broker {} epoch={} fenced={}", id.0, broker.epoch, broker.fenced);
    }
    let ids = |list: &[NodeId]| list.iter().map(|id| id.0).collect::<Vec<_>>();
    for topic in image.topics().values() {
        for (index, partition) in &topic.partitions {
            let state = &partition.state;
            println!(
                "partition {}-{index} replicas={:?} isr={:?} elr={:?} lastKnownElr={:?} leader={} leaderEpoch={} partitionEpoch={}",
                topic.name,
                ids(&state.replicas),
                ids(&state.isr),
                ids(&state.elr),
                ids(&state.last_known_elr),
                state.leader.map_or(-1, |leader| leader.0),
                state.leader_epoch,
                state.partition_epoch,
            );
        }
    }
}
