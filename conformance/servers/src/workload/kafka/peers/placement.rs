//! A controller places new partitions on brokers in several racks (KIP-36). The node's own broker may register too, in a rack of its own.

use std::collections::BTreeSet;

use highwater_conformance_history::kafka::Op;
use highwater_core::NodeId;
use highwater_core::controller::{MetadataRecord as Record, PartitionRecord, RegisterBrokerRecord};
use highwater_wire::messages::CreateTopicsRequest;
use highwater_wire::messages::create_topics::request::CreatableTopic;

use super::contents::Contents;
use super::image::{ACTIVE, FENCED, STOPPING};
use super::others::{Attempt, Miss, Others};
use super::rollbacks::code_of;
use super::{Halt, PATIENCE, played_uuid};
use crate::workload::Nemesis;
use crate::workload::kafka::scripts::REPLICAS;

/// No broker is in controlled shutdown here, since a new controller of Kafka's would still give it replicas.
const UNFENCED: [i32; 4] = [ACTIVE[0], ACTIVE[1], ACTIVE[2], STOPPING];
const RACKS: [&[i32]; 3] =
    [&[UNFENCED[0], UNFENCED[1], FENCED[0]], &[UNFENCED[2], UNFENCED[3]], &[FENCED[1]]];

/// The partitions and replicas of each topic. The first has enough that a random choice lets every broker lead.
const TOPICS: [(i32, i16); 2] = [(96, 3), (3, 6)];

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, REPLICAS, "spread new partitions over racks", Others::place_replicas).await
}

impl Others {
    /// Nothing is committed, so no broker creates a log.
    async fn place_replicas(&mut self) -> Attempt {
        let brokers = RACKS.concat().into_iter().map(|id| {
            let rack = rack_of(id).map(|rack| format!("played-{rack}"));
            RegisterBrokerRecord { rack, in_controlled_shutdown: false, ..self.cluster.broker(id) }.into()
        });
        let mut log = self.activate_with(&Vec::from_iter(brokers)).await?;
        let placed = self.create_placed_topics(&mut log).await;
        placed.map_err(|miss| log.unless_fenced(&UNFENCED, miss))
    }

    async fn create_placed_topics(&mut self, log: &mut Contents) -> Attempt {
        let topics = Vec::from(TOPICS.map(|(num_partitions, replication_factor)| CreatableTopic {
            name: format!("played-placed-{replication_factor}").as_str().into(),
            num_partitions,
            replication_factor,
            ..Default::default()
        }));
        let request =
            CreateTopicsRequest { topics, timeout_ms: PATIENCE.as_millis() as i32, validate_only: false };
        let count: i32 = TOPICS.iter().map(|it| it.0).sum();
        let has_all = |log: &Contents| partitions(log).count() == count as usize;
        self.ask_until_appended(request, code_of::<CreateTopicsRequest>, log, "partitions", has_all).await?;
        if let Some((it, fault)) = partitions(log).find_map(|it| Some((it, fault_of(it)?))) {
            return Err(Miss::Late(format!("with the racks {RACKS:?}, a new partition has {fault}: {it:?}")));
        }
        match UNFENCED.iter().find(|id| partitions(log).all(|it| it.leader != **id)) {
            Some(id) => Err(Miss::Late(format!("broker {id} leads none of {count} new partitions"))),
            None => Ok(()),
        }
    }
}

fn rack_of(id: i32) -> Option<usize> {
    RACKS.iter().position(|rack| rack.contains(&id))
}

fn partitions(log: &Contents) -> impl Iterator<Item = &PartitionRecord> {
    let placed = BTreeSet::from_iter(log.metadata.iter().filter_map(|record| match record {
        Record::Topic(it) if it.name.starts_with("played-") => Some(it.topic),
        _ => None,
    }));
    log.metadata.iter().filter_map(move |record| match record {
        Record::Partition(it) if placed.contains(&it.topic) => Some(it),
        _ => None,
    })
}

fn fault_of(it: &PartitionRecord) -> Option<&'static str> {
    let ids = BTreeSet::from_iter(it.replicas.iter().map(|id| id.0));
    let racks = BTreeSet::from_iter(ids.iter().copied().map(rack_of));
    let played = || it.replicas.iter().enumerate().filter(|(_, id)| rack_of(id.0).is_some());
    let faults = [
        ("a broker twice", ids.len() < it.replicas.len()),
        ("too few racks", racks.len() < RACKS.len()),
        ("a first replica that does not lead", it.replicas.first() != Some(&NodeId(it.leader))),
        (
            "a fenced broker in place of another in its rack",
            ids.contains(&FENCED[0]) && !RACKS[0].iter().all(|id| ids.contains(id)),
        ),
        (
            "an ISR other than its unfenced replicas",
            played().any(|(_, id)| it.isr.contains(id) == FENCED.contains(&id.0)),
        ),
        (
            "a replica outside its broker's only directory",
            played().any(|(at, id)| it.directories.get(at) != Some(&played_uuid(id.0))),
        ),
    ];
    faults.into_iter().find_map(|(fault, has_it)| has_it.then_some(fault))
}
