//! The topics that other scripts have left behind, and the log of each one's first partition.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_history::kafka::EARLIEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_producers::request::TopicRequest;
use highwater_wire::messages::describe_producers::response::ProducerState;
use highwater_wire::messages::fetch::response::PartitionData;
use highwater_wire::messages::list_offsets::request::ListOffsetsTopic;
use highwater_wire::messages::{
    DescribeConfigsRequest, DescribeProducersRequest, FetchRequest, ListPartitionReassignmentsRequest,
    MetadataRequest,
};
use highwater_wire::{Str, Uuid};

use super::Survey;
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::readers::{self, Position};
use crate::workload::kafka::scripts::script::{HOUR_MS, Script};
use crate::workload::kafka::scripts::topics::{OF_TOPIC, TIMEOUT_MS};
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::scripts::{Step, sorted};

/// How much of each log is compared.
const LOG_BYTES: i32 = 8192;

struct Topic {
    id: Uuid,
    /// With each partition's index.
    replicas: Vec<(i32, Vec<i32>)>,
    leader: Option<Node>,
    settings: BTreeSet<(Str, Option<Str>)>,
}

type Topics = BTreeMap<Str, Topic>;

struct Log {
    /// Its start, or its end if retention or compaction may change it.
    offset: i64,
    /// What a fetch from there got, unless the log may change.
    data: Option<PartitionData>,
    end: i64,
    producers: Option<Vec<ProducerState>>,
}

/// Neither retention nor the expiry of producers applies to such a time by default.
fn is_recent(timestamp: i64) -> bool {
    timestamp > now() - 12 * HOUR_MS
}

impl Survey {
    async fn topics(&self, s: &mut Script, node: Node) -> Step<Topics> {
        let mut all = Topics::new();
        s.node = Some(node);
        for it in s.whole("all topics", MetadataRequest { topics: None, ..s.metadata() }).await?.topics {
            let Some(name) = it.name.filter(|name| self.covers(name)) else { continue };
            let first = it.partitions.iter().find(|it| it.partition_index == 0);
            let leader = first.and_then(|it| s.client.node_of(it.leader_id));
            let replicas = sorted(it.partitions.into_iter().map(|it| (it.partition_index, it.replica_nodes)));
            all.insert(name, Topic { id: it.topic_id, replicas, leader, settings: BTreeSet::new() });
        }
        let resource = |name: &Str| DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: name.clone(),
            configuration_keys: None,
        };
        let request =
            DescribeConfigsRequest { resources: all.keys().map(resource).collect(), ..Default::default() };
        s.node = Some(node);
        for result in s.whole("many topics", request).await?.results {
            let own = result.configs.into_iter().filter(|it| it.config_source == OF_TOPIC);
            all.entry(result.resource_name)
                .and_modify(|it| it.settings.extend(own.map(|it| (it.name, it.value))));
        }
        Ok(all)
    }
}

type Fetched = BTreeMap<Uuid, PartitionData>;

/// Reads committed records of these topics from these offsets.
async fn fetch(s: &mut Script, node: Node, offsets: Vec<(Uuid, i64)>) -> Step<Fetched> {
    let mut all = fetch_together(s, node, &offsets).await?;
    for (id, offset) in offsets {
        // A first batch above the limit is returned only for the first partition that has records (KIP-74).
        if all.get(&id).is_some_and(|it| offset < it.last_stable_offset && whole_batches(it).next().is_none())
        {
            all.extend(fetch_together(s, node, &[(id, offset)]).await?);
        }
    }
    Ok(all)
}

async fn fetch_together(s: &mut Script, node: Node, offsets: &[(Uuid, i64)]) -> Step<Fetched> {
    let topic = |&(id, offset)| {
        let partition = Partition::new("", 0, id, 0, Policy::Nothing);
        readers::topic(&partition, Position { offset, epoch: None, bytes: LOG_BYTES })
    };
    let topics = offsets.iter().map(topic).collect();
    s.node = Some(node);
    let all = s.whole("many logs", FetchRequest { topics, isolation_level: 1, ..Default::default() }).await?;
    Ok(all.responses.into_iter().filter_map(|mut it| Some((it.topic_id, it.partitions.pop()?))).collect())
}

fn led_by(topics: &Topics, node: Node) -> impl Iterator<Item = &Str> {
    topics.iter().filter(move |it| it.1.leader == Some(node)).map(|it| it.0)
}

/// The recent producers of the topics that this node leads.
async fn producers(s: &mut Script, node: Node, topics: &Topics) -> Step<BTreeMap<Str, Vec<ProducerState>>> {
    let topics =
        led_by(topics, node).map(|name| TopicRequest { name: name.clone(), partition_indexes: vec![0] });
    let (request, mut all) = (DescribeProducersRequest { topics: topics.collect() }, BTreeMap::new());
    s.node = Some(node);
    for mut topic in s.whole("many logs", request).await?.topics {
        if let Some(mut it) = topic.partitions.pop().filter(|it| it.error_code == 0) {
            it.active_producers.retain(|it| is_recent(it.last_timestamp));
            it.active_producers.sort_by_key(|it| it.producer_id);
            all.insert(topic.name, it.active_producers);
        }
    }
    Ok(all)
}

/// The logs that this node leads.
async fn logs(s: &mut Script, node: Node, topics: &Topics) -> Step<BTreeMap<Str, Log>> {
    let mut request = s.look_up(EARLIEST, -1);
    let one = request.topics.remove(0);
    request.topics =
        led_by(topics, node).map(|name| ListOffsetsTopic { name: name.clone(), ..one.clone() }).collect();
    s.node = Some(node);
    let starts = s.whole("many logs", request).await?.topics;
    let starts: Vec<_> = starts.into_iter().map(|it| (it.partitions[0].offset, it.name)).collect();
    let mut fetched =
        fetch(s, node, starts.iter().map(|(start, name)| (topics[name].id, *start)).collect()).await?;
    let (mut producers, mut all) = (producers(s, node, topics).await?, BTreeMap::new());
    for (start, name) in starts {
        let Topic { id, settings, .. } = &topics[&name];
        let Some(data) = fetched.remove(id).filter(|it| it.error_code == 0) else { continue };
        let is_lasting =
            !settings.iter().any(|(key, _)| key.contains("retention") || key.contains("cleanup"))
                && whole_batches(&data).next().is_some_and(|it| is_recent(it.header().max_timestamp));
        // Kafka may forget a producer whose batches are deleted.
        let producers = producers.remove(&name).filter(|_| is_lasting && start == 0);
        let end = data.high_watermark;
        let offset = if is_lasting { start } else { end };
        all.insert(name, Log { offset, data: is_lasting.then_some(data), end, producers });
    }
    Ok(all)
}

/// The first `count` batches, and the aborted transactions that begin among them.
fn contents(data: &PartitionData, count: usize) -> impl PartialEq + std::fmt::Debug + use<> {
    let batches: Vec<_> = whole_batches(data).take(count).map(|it| *it.header()).collect();
    let last = batches.last().map(|it| it.base_offset);
    let aborted = data.aborted_transactions.iter().flatten().map(|it| (it.first_offset, it.producer_id));
    (sorted(aborted.filter(|it| Some(it.0) <= last)), batches)
}

impl Survey {
    /// A marker that is sent again makes a log longer, and after a crash its start may go back.
    fn compare_replica(&mut self, name: &Str, new: &PartitionData, log: &Log) {
        let found = (new.error_code, new.high_watermark.min(log.end));
        self.same(name, "a replica's error and high watermark in another script's log", found, (0, log.end));
        let Some(old) = &log.data else { return };
        // A response ends with its segment, and replicas roll at different offsets.
        let count = whole_batches(new).count().clamp(1, whole_batches(old).count());
        self.same(
            name,
            "a replica's batches in another script's log",
            contents(new, count),
            contents(old, count),
        );
        if new.high_watermark == log.end {
            self.same(
                name,
                "another script's last stable offset",
                new.last_stable_offset,
                old.last_stable_offset,
            );
        }
    }
}

/// Each node has the same topics, with their ids, replicas and settings. Each replica has the log that its leader had.
pub(in crate::workload::kafka::scripts) async fn reloaded_topics(s: &mut Script) -> Step {
    let (mut survey, _) = Survey::begin(s).await?;
    let request = ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics: None };
    s.ok("all topics", request).await?.topics.iter().for_each(|it| survey.leave_out(&it.name));
    let (nodes, any, mut old_logs) = (s.client.nodes(), s.client.any_node(), BTreeMap::new());
    let before = survey.topics(s, any).await?;
    for &node in &nodes {
        old_logs.extend(logs(s, node, &before).await?);
    }
    while survey.needs_look(s).await? {
        let mut views = Vec::new();
        for &node in &nodes {
            let after = survey.topics(s, node).await?;
            for name in before.keys().chain(after.keys()) {
                let [new, old] = [&after, &before].map(|all| all.get(name).map(|it| (it.id, &it.replicas)));
                survey.same(name, "the id and replicas of another script's topic", new, old);
                let Some((new, old)) = after.get(name).zip(before.get(name)) else { continue };
                survey.same(
                    name,
                    "a lost setting of another script's topic",
                    old.settings.difference(&new.settings).next(),
                    None,
                );
                // Kafka 4.3.1 can add the settings of a deleted topic with this name, and then delete records.
                if new.settings != old.settings {
                    old_logs.remove(name);
                }
            }
            views.push((node, after));
        }
        for (node, after) in views {
            let id = s.id_of(node);
            let own = || old_logs.iter().filter(|it| before[it.0].replicas[0].1.contains(&id));
            let producers = producers(s, node, &after).await?;
            let offsets = own().map(|(name, log)| (before[name].id, log.offset)).collect();
            let mut fetched = fetch(s, node, offsets).await?;
            for (name, log) in own() {
                let data = fetched.remove(&before[name].id).unwrap_or_default();
                survey.compare_replica(name, &data, log);
                if let Some((new, old)) = producers.get(name).zip(log.producers.as_ref())
                    && data.high_watermark == log.end
                {
                    survey.same(name, "the producers of another script's log", new, old);
                }
            }
        }
    }
    Ok(())
}
