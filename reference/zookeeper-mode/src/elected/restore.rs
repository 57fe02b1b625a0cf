//! Builds a new controller's image from the tree (zk-controller/restore/1).
//!
//! | stage | reads |
//! |---|---|
//! | 1 | brokers, topics, configuration, producer ids, deletions |
//! | 2 | the state of each partition |
//! | 3 | for missing states, which of their parent znodes exist |
//!
//! A partition without a state was only partly created, by a controller that did not finish or by a tool that
//! leaves the rest to the controller. It gets its first leader and ISR here, as soon as one of its replicas
//! is live.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::collect::CollectTree;
use highwater_core::controller::{
    ConfigKey, ConfigRecord, FeatureLevelRecord, Image, MetadataRecord, MetadataVersion,
    PartitionRegistration, ProducerIdsRecord, RegisterBrokerRecord, TopicRecord,
};
use highwater_core::partition::{LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Rng, Uuid};

use super::write::UntrackedZnodes;
use super::{Live, registration};
use crate::agent::Out;
use crate::message::{Mode, Node, Op, ZkRequest, ZkResponse};
use crate::tree::{self, Assignment};

/// The metadata version for decisions: 3.5-IV0. It predates transactions, directories and eligible leader
/// replicas. It also bumps the leader epoch whenever a replica leaves the ISR, which is how a Kafka leader
/// learns of that.
const VERSION: MetadataVersion = MetadataVersion(11);

/// A partition by topic and index.
type Named = (String, i32);

/// A restore in progress. The default has sent no requests, and waits to be restarted.
#[derive(Debug, Default)]
pub(crate) struct Restore {
    pending: BTreeSet<u64>,
    got: Vec<ZkResponse>,
    found: Option<Found>,
    missing: Vec<Named>,
}

#[derive(Debug, Default)]
struct Found {
    brokers: BTreeMap<NodeId, Live>,
    topics: BTreeMap<String, Topic>,
    configs: Vec<(ConfigKey, BTreeMap<String, String>)>,
    next_producer_id: i64,
    deletions: Vec<String>,
    notes: UntrackedZnodes,
}

#[derive(Debug)]
struct Topic {
    id: Option<Uuid>,
    partitions: BTreeMap<i32, (Assignment, Option<PartitionState>)>,
}

/// The restored state.
#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) image: Image,
    pub(crate) live: BTreeMap<NodeId, Live>,
    /// Dead brokers that lead partitions or are in their ISRs.
    pub(crate) gone: Vec<NodeId>,
    pub(crate) notes: UntrackedZnodes,
    /// Operations that add what is missing from the tree.
    pub(crate) repairs: Vec<Op>,
    /// Topics marked for deletion.
    pub(crate) deletions: Vec<String>,
    /// Whether some partitions were left out of the image because no broker can lead them yet.
    pub(crate) waits_for_brokers: bool,
}

impl Restore {
    pub(crate) fn begin(out: &mut Out) -> Self {
        let asks = [
            ZkRequest::Children(tree::BROKER_IDS.to_owned()),
            ZkRequest::Children(tree::TOPICS.to_owned()),
            ZkRequest::Children(tree::TOPIC_CONFIGS.to_owned()),
            ZkRequest::Children(tree::BROKER_CONFIGS.to_owned()),
            ZkRequest::Get(vec![tree::PRODUCER_IDS.to_owned()]),
            ZkRequest::Names(tree::DELETE_TOPICS.to_owned()),
        ];
        let requested = asks.into_iter().map(|ask| out.ask(ask)).collect_tree();
        Self { pending: requested, ..Self::default() }
    }

    /// Handles the next response. Returns the restored state once it is complete.
    ///
    /// # Errors
    /// The reason, if the connection was lost or a znode is invalid.
    pub(crate) fn take(
        &mut self,
        number: u64,
        answer: ZkResponse,
        rng: &mut Rng,
        out: &mut Out,
    ) -> Result<Option<Restored>, String> {
        if !self.pending.remove(&number) {
            return Ok(None);
        }
        if answer == ZkResponse::Lost {
            return Err("the connection to ZooKeeper was lost".to_owned());
        }
        self.got.push(answer);
        if !self.pending.is_empty() {
            return Ok(None);
        }
        let got = std::mem::take(&mut self.got);
        let Some(mut found) = self.found.take() else {
            let found = first_stage(got)?;
            let states = found.partitions().map(|(name, index)| tree::state(&name, index)).collect();
            self.pending.insert(out.ask(ZkRequest::Get(states)));
            self.found = Some(found);
            return Ok(None);
        };
        let Some(ZkResponse::Nodes(nodes)) = got.into_iter().next() else { return Err(unexpected()) };
        if !self.missing.is_empty() {
            let there: Vec<bool> = nodes.iter().map(Option::is_some).collect();
            return restored(found, &self.missing, &there, rng).map(Some);
        }
        self.missing = found.take_states(nodes)?;
        if self.missing.is_empty() {
            return restored(found, &[], &[], rng).map(Some);
        }
        let above = |(name, index): &Named| [tree::partitions(name), tree::partition(name, *index)];
        self.pending.insert(out.ask(ZkRequest::Get(self.missing.iter().flat_map(above).collect())));
        self.found = Some(found);
        Ok(None)
    }
}

fn unexpected() -> String {
    "ZooKeeper's response does not match the request".to_owned()
}

fn first_stage(got: Vec<ZkResponse>) -> Result<Found, String> {
    let mut got = got.into_iter();
    let (brokers, topics) = (children(got.next())?, children(got.next())?);
    let (topic_configs, broker_configs) = (children(got.next())?, children(got.next())?);
    let (Some(ZkResponse::Nodes(ids)), Some(ZkResponse::Names(deletions))) = (got.next(), got.next()) else {
        return Err(unexpected());
    };
    let mut found = Found { brokers: live(&brokers)?, deletions, ..Found::default() };
    for (name, node) in topics {
        let decoded = tree::decode_topic(&node.data);
        let (id, partitions) = decoded.map_err(|why| format!("{}: {why}", tree::topic(&name)))?;
        let partitions = partitions.into_iter().map(|(index, assignment)| (index, (assignment, None)));
        found.topics.insert(name, Topic { id, partitions: partitions.collect_tree() });
    }
    for (name, node) in topic_configs {
        let values = tree::decode_config(&node.data);
        let values = values.map_err(|why| format!("{}: {why}", tree::topic_config(&name)))?;
        found.configs.push((ConfigKey::topic(&name), values));
        found.notes.topic_configs.insert(name);
    }
    for (name, node) in broker_configs {
        let values = tree::decode_config(&node.data);
        let values = values.map_err(|why| format!("{}/{name}: {why}", tree::BROKER_CONFIGS))?;
        let name = tree::configured_broker(&name).to_owned();
        found.configs.push((ConfigKey { kind: ConfigKey::BROKER, name: name.clone() }, values));
        found.notes.broker_configs.insert(name);
    }
    if let Some(Some(node)) = ids.first() {
        let next = tree::decode_next_producer_id(&node.data);
        found.next_producer_id = next.map_err(|why| format!("{}: {why}", tree::PRODUCER_IDS))?;
    }
    found.notes.deletions.extend(found.deletions.iter().cloned());
    Ok(found)
}

fn children(answer: Option<ZkResponse>) -> Result<Vec<(String, Node)>, String> {
    match answer {
        Some(ZkResponse::Children(children)) => Ok(children),
        _ => Err(unexpected()),
    }
}

/// The live brokers, from the children of [`tree::BROKER_IDS`].
pub(crate) fn live(nodes: &[(String, Node)]) -> Result<BTreeMap<NodeId, Live>, String> {
    let live = nodes.iter().map(|(name, node)| {
        let place = || format!("{}/{name}", tree::BROKER_IDS);
        let id = name.parse().map(NodeId).map_err(|_| format!("{}: expected a broker id", place()))?;
        let broker = tree::decode_broker(&node.data).map_err(|why| format!("{}: {why}", place()))?;
        Ok((id, Live { epoch: node.stat.czxid, broker }))
    });
    Ok(live.collect::<Result<Vec<_>, String>>()?.into_iter().collect_tree())
}

impl Found {
    fn partitions(&self) -> impl Iterator<Item = Named> + '_ {
        let topics = self.topics.iter();
        topics.flat_map(|(name, topic)| topic.partitions.keys().map(move |index| (name.clone(), *index)))
    }

    /// Stores the states, given in the order of [`Found::partitions`]. Returns the partitions that have none.
    fn take_states(&mut self, nodes: Vec<Option<Node>>) -> Result<Vec<Named>, String> {
        let mut missing = Vec::new();
        let partitions = self.topics.iter_mut().flat_map(|(name, topic)| {
            topic.partitions.iter_mut().map(move |(index, partition)| (name, *index, partition))
        });
        for ((name, index, (assignment, state)), node) in partitions.zip(nodes) {
            let Some(node) = node else {
                missing.push((name.clone(), index));
                continue;
            };
            let decoded = tree::decode_state(&node.data, node.stat.version, assignment.replicas.clone());
            *state = Some(decoded.map_err(|why| format!("{}: {why}", tree::state(name, index)))?);
        }
        Ok(missing)
    }
}

/// Assembles the restored state. For each missing state, `there` says whether its two parent znodes exist.
fn restored(found: Found, missing: &[Named], there: &[bool], rng: &mut Rng) -> Result<Restored, String> {
    let Found { brokers, topics, configs, next_producer_id, deletions, notes } = found;
    let mut image = Image::default();
    let mut apply = |record: MetadataRecord| image.apply(&record).map_err(|error| error.to_string());
    apply(FeatureLevelRecord { name: MetadataVersion::FEATURE.into(), level: VERSION.0 }.into())?;
    let mut gone = BTreeSet::new();
    let (mut repairs, mut waits_for_brokers) = (Repairs::new(missing, there), false);
    let mut records: Vec<MetadataRecord> = Vec::new();
    for (name, Topic { id, partitions }) in topics {
        let is_doomed = deletions.contains(&name);
        let new_id = || Uuid(u128::from(rng.roll()) << 64 | u128::from(rng.roll()));
        let topic = id.unwrap_or_else(new_id);
        records.push(TopicRecord { name: name.clone(), topic }.into());
        let mut registrations = Vec::new();
        for (index, (assignment, state)) in partitions {
            let is_missing = state.is_none();
            let state = state.unwrap_or_else(|| first_state(assignment.replicas.clone(), &brokers));
            if is_missing {
                if state.leader.is_none() && !is_doomed {
                    waits_for_brokers = true;
                    continue;
                }
                repairs.add(&name, index, &state);
            }
            gone.extend(
                state.leader.iter().chain(&state.isr).filter(|id| !brokers.contains_key(id)).copied(),
            );
            let Assignment { adding, removing, .. } = assignment;
            registrations
                .push((index, PartitionRegistration { state, directories: Vec::new(), adding, removing }));
        }
        if id.is_none() {
            let partitions = registrations.iter().map(|(index, partition)| (*index, partition));
            let data = tree::encode_topic(topic, partitions);
            repairs.ops.push(Op::Set { path: tree::topic(&name), data, version: None });
        }
        let partitions = registrations.iter();
        records.extend(partitions.map(|(index, partition)| registration(topic, *index, partition).into()));
    }
    // Dead brokers are registered briefly, so that their leaderships move through the normal code path.
    let absent = gone.iter().map(|id| (*id, Live { epoch: -1, broker: tree::Broker::default() }));
    for (id, live) in brokers.iter().map(|(id, live)| (*id, live.clone())).chain(absent) {
        apply(live.record(id).into())?;
    }
    for record in records {
        apply(record)?;
    }
    for (resource, values) in configs {
        for (key, value) in values {
            let (resource_type, resource_name) = (resource.kind, resource.name.clone());
            apply(ConfigRecord { resource_type, resource_name, key, value: Some(value) }.into())?;
        }
    }
    if next_producer_id > 0 {
        apply(ProducerIdsRecord { broker: NodeId(-1), broker_epoch: -1, next: next_producer_id }.into())?;
    }
    let (gone, repairs) = (gone.into_iter().collect(), repairs.ops);
    Ok(Restored { image, live: brokers, gone, notes, repairs, deletions, waits_for_brokers })
}

/// A partition's initial state. The live replicas form the ISR, and the first of them leads.
fn first_state(replicas: Vec<NodeId>, live: &BTreeMap<NodeId, Live>) -> PartitionState {
    let isr: Vec<NodeId> = replicas.iter().copied().filter(|id| live.contains_key(id)).collect();
    PartitionState {
        leader: isr.first().copied(),
        isr: if isr.is_empty() { replicas.clone() } else { isr },
        replicas,
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader_epoch: 0,
        partition_epoch: 0,
        recovery: LeaderRecovery::Recovered,
    }
}

/// Creates missing state znodes and their missing parents.
struct Repairs {
    ops: Vec<Op>,
    there: BTreeSet<String>,
}

impl Repairs {
    fn new(missing: &[Named], there: &[bool]) -> Self {
        let paths =
            missing.iter().flat_map(|(name, index)| [tree::partitions(name), tree::partition(name, *index)]);
        let there = paths.zip(there).filter(|(_, there)| **there).map(|(path, _)| path).collect_tree();
        Self { ops: Vec::new(), there }
    }

    fn add(&mut self, name: &str, index: i32, state: &PartitionState) {
        for path in [tree::partitions(name), tree::partition(name, index)] {
            if self.there.insert(path.clone()) {
                self.ops.push(Op::Create { path, data: Vec::new(), mode: Mode::Persistent });
            }
        }
        // A state records the epoch of the controller that changed it, and this one has never been changed.
        let data = tree::encode_state(state, 0);
        self.ops.push(Op::Create { path: tree::state(name, index), data, mode: Mode::Persistent });
    }
}

impl Live {
    /// The record that registers a live broker.
    pub(crate) fn record(&self, broker: NodeId) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            broker,
            is_migrating: false,
            incarnation: Uuid::ZERO,
            broker_epoch: self.epoch,
            endpoints: self.broker.endpoints.clone(),
            features: Vec::new(),
            rack: self.broker.rack.clone(),
            fenced: false,
            in_controlled_shutdown: false,
            directories: Vec::new(),
            cordoned_directories: None,
        }
    }
}
