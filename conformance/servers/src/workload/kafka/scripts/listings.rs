//! Scripts about what clients discover a cluster with, in every version: Metadata, FindCoordinator and ApiVersions.

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_topic_partitions::request::{Cursor, TopicRequest};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{
    ApiVersionsRequest, DescribeConfigsRequest, DescribeTopicPartitionsRequest, FindCoordinatorRequest,
    MetadataRequest, MetadataResponse,
};
use highwater_wire::{ApiKey, ErrorCode, Str, Uuid};

use super::script::Script;
use super::topics::OF_TOPIC;
use crate::features::Features;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::commits::{GROUP_KEY, TRANSACTION_KEY};
use crate::workload::kafka::view::INTERNAL_TOPICS;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

const NEWEST_METADATA: i16 = 13;

/// The first version of FindCoordinator with several keys.
const SEVERAL_KEYS: i16 = 4;

/// The keys of Vote, AlterPartition, Envelope and the other requests that nodes send to controllers.
const CONTROLLER_APIS: [i16; 12] = [52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82];

fn named(name: &str) -> MetadataRequestTopic {
    MetadataRequestTopic { name: Some(name.into()), ..Default::default() }
}

impl Script {
    /// A node's Metadata in a fixed order, without the controller, which may be any broker.
    pub(super) async fn listing(&mut self, node: Node, version: i16, name: &str) -> Step<MetadataResponse> {
        (self.node, self.version) = (Some(node), Some(version));
        let request = MetadataRequest { topics: Some(vec![named(name)]), ..self.metadata() };
        let mut found = self.whole("a topic", request).await?;
        let has_controller = found.brokers.iter().any(|it| it.node_id == found.controller_id);
        same("whether a listed broker stands for the controller", has_controller, version > 0)?;
        found.brokers.sort_by_key(|it| it.node_id);
        found.topics.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index));
        Ok(MetadataResponse { controller_id: -1, throttle_time_ms: 0, ..found })
    }

    /// The name, id and error of each topic in a response.
    async fn listed(
        &mut self,
        version: i16,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Step<Vec<(Option<Str>, Uuid, i16)>> {
        self.version = Some(version);
        let found = self.whole("some topics", MetadataRequest { topics, ..self.metadata() }).await?.topics;
        Ok(sorted(found.into_iter().map(|it| (it.name, it.topic_id, it.error_code))))
    }

    /// Compares each version of Metadata, and DescribeTopicPartitions, with the newest, unless that changes meanwhile.
    async fn compare_listings(&mut self, node: Node) -> Step {
        let name = self.name.clone();
        let mut before = self.listing(node, NEWEST_METADATA, &name).await?;
        for version in 0..NEWEST_METADATA {
            let found = self.listing(node, version, &name).await?;
            self.node = Some(node);
            let it = self.describe_partition().await?;
            let after = self.listing(node, NEWEST_METADATA, &name).await?;
            if after == before {
                same(&format!("Metadata v{version}"), found, in_version(before, version))?;
                let listed =
                    after.topics.first().and_then(|topic| topic.partitions.get(it.partition_index as usize));
                same(
                    "a described partition",
                    Some((it.leader_id, it.leader_epoch, &it.isr_nodes, &it.offline_replicas)),
                    listed.map(|it| (it.leader_id, it.leader_epoch, &it.isr_nodes, &it.offline_replicas)),
                )?;
            }
            before = after;
        }
        Ok(())
    }
}

/// What is left of a response in an older version. Version 0 omits the replicas that are offline, and has an error for them.
fn in_version(mut all: MetadataResponse, version: i16) -> MetadataResponse {
    all.cluster_id.take_if(|_| version < 2);
    all.brokers.iter_mut().for_each(|it| _ = it.rack.take_if(|_| version == 0));
    for topic in &mut all.topics {
        topic.topic_id = if version < 10 { Uuid::default() } else { topic.topic_id };
        for it in &mut topic.partitions {
            if version == 0 && !it.offline_replicas.is_empty() {
                it.replica_nodes.retain(|id| !it.offline_replicas.contains(id));
                it.isr_nodes.retain(|id| !it.offline_replicas.contains(id));
                it.error_code =
                    if it.leader_id < 0 { it.error_code } else { ErrorCode::REPLICA_NOT_AVAILABLE.0 };
            }
            it.leader_epoch = if version < 7 { -1 } else { it.leader_epoch };
            it.offline_replicas.retain(|_| version >= 5);
        }
    }
    all
}

/// Each version describes the same partitions, also with a lost broker, and those that are added meanwhile.
pub(super) async fn metadata_versions(s: &mut Script) -> Step {
    s.create_ring(2, &[]).await?;
    s.compare_listings(s.client.shared.context.nodes()[0]).await?;
    s.await_stage(Stage::NodeLost).await?;
    let gone = s.attempt.lost()?;
    let ([lost, next, _], count) = (s.await_loss().await?, s.broker_ids().len() as i32);
    s.ok("a partition on a lost broker", s.extend(count + 1, Some(vec![lost, next]))).await?;
    let index = std::mem::replace(&mut s.partition.index, count);
    s.await_partition("a new partition on a lost broker", (next, vec![next], vec![lost])).await?;
    s.partition.index = index;
    let node = s.client.shared.context.nodes().into_iter().find(|node| *node != gone);
    s.compare_listings(node.unwrap_or(gone)).await
}

/// All topics or none, topics that are named twice or by id, and cursors (KIP-516, KIP-966).
pub(super) async fn topic_selections(s: &mut Script) -> Step {
    s.create_partitions(3).await?;
    let (name, id, no_id) = (s.name.clone(), s.partition.id, Uuid::default());
    for (version, topics) in [(0, Some(vec![])), (1, None), (NEWEST_METADATA, None)] {
        let own = s.listed(version, topics).await?.into_iter().filter(|it| it.0.as_ref() == Some(&name));
        same("a topic among all", own.map(|it| it.2).collect(), vec![0])?;
    }
    for version in [1, NEWEST_METADATA] {
        same("the topics of an empty list", s.listed(version, Some(vec![])).await?, vec![])?;
    }
    let (own, invalid) = ((Some(name.clone()), id, 0), ErrorCode::INVALID_REQUEST.0);
    let by_id = |topic_id| MetadataRequestTopic { name: None, topic_id };
    for version in [10, 11] {
        same("a name twice", s.listed(version, Some(vec![named(&name); 2])).await?, vec![own.clone()])?;
        let both = MetadataRequestTopic { topic_id: id, ..named(&name) };
        for topic in [both, by_id(id), by_id(no_id)] {
            let refused = (Some(topic.name.clone().unwrap_or_default()), topic.topic_id, invalid);
            let found = s.listed(version, Some(vec![topic, named(&name)])).await?;
            same(
                "an id in an older version",
                found,
                sorted([refused, (Some(name.clone()), no_id, invalid)]),
            )?;
        }
    }
    let unknown = Uuid(!id.0);
    let found = s.listed(12, Some([id, unknown, id].map(by_id).to_vec())).await?;
    same("three ids", found, vec![(None, unknown, ErrorCode::UNKNOWN_TOPIC_ID.0), own])?;
    let (absent, illegal) = (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::INVALID_TOPIC_EXCEPTION);
    let [longest, too_long] = [249, 250].map(|length| format!("{:n<length$}", format!("{name}._Z")));
    for (name, code) in
        [(&*longest, absent), (&too_long, illegal), ("", illegal), (".", illegal), ("..", illegal)]
    {
        let found = s.listed(NEWEST_METADATA, Some(vec![named(name)])).await?;
        same("a name that no topic has", found, vec![(Some(name.into()), no_id, code.0)])?;
    }
    for is_wanted in [false, true] {
        let request = MetadataRequest { include_topic_authorized_operations: is_wanted, ..s.metadata() };
        let found = s.ok("a topic", request).await?;
        same("whether operations are listed", found.topic_authorized_operations > 0, is_wanted)?;
    }

    let from = |topics: &[&Str], partition_index, response_partition_limit| DescribeTopicPartitionsRequest {
        topics: topics.iter().map(|name| TopicRequest { name: (*name).clone() }).collect(),
        response_partition_limit,
        cursor: Some(Cursor { topic_name: name.clone(), partition_index }),
    };
    for request in [from(&[], 1, 1), from(&[&name], 1, 0)] {
        let found = s.ok("one partition", request).await?;
        let page = found
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it.partition_index)));
        let next = found.next_cursor.map(|it| (it.topic_name, it.partition_index));
        same("a page and its cursor", (page.collect(), next), (vec![(id, 1)], Some((name.clone(), 2))))?;
    }
    for request in [from(&[&name], -1, 1), from(&[&s.other("unknown").name], 0, 1)] {
        s.gets("an invalid cursor", request, ErrorCode::INVALID_REQUEST).await?;
    }
    Ok(())
}

/// The partition of a group or a transactional id, by Java's hash of its name.
fn partition_of(key: &str, count: usize) -> usize {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0) as usize % count.max(1)
}

/// A coordinator is the leader of its key's partition of an internal topic, which is compacted.
pub(super) async fn internal_topics(s: &mut Script) -> Step {
    s.needs_setting("offsets.topic.num.partitions")?;
    // The hash of the last is the lowest integer.
    let keys = [&*s.name, "a", "b", "c", "é😀", "a negative hash", "polygenelubricants"].map(Str::from);
    let finding = |key_type, key: &Str| FindCoordinatorRequest {
        key: key.clone(),
        key_type,
        coordinator_keys: vec![key.clone()],
    };
    let of_transactions =
        ["compression.type=uncompressed", "unclean.leader.election.enable=false", "min.insync.replicas="];
    let kinds = [(GROUP_KEY, &["compression.type=producer"][..]), (TRANSACTION_KEY, &of_transactions)];
    let node = s.client.any_node();
    for (topic, (key_type, settings)) in INTERNAL_TOPICS.into_iter().zip(kinds) {
        s.node = Some(node);
        s.ok("a first key", finding(key_type, &keys[0])).await?;
        for (version, key) in (i16::from(key_type)..=6).cycle().zip(&keys) {
            let mut all;
            eventually!(
                s,
                "a coordinator's id and address",
                {
                    all = s.listing(node, NEWEST_METADATA, topic).await?;
                    (s.node, s.version) = (Some(node), Some(version));
                    let it = s.whole("a key", finding(key_type, key)).await?;
                    let first = it
                        .coordinators
                        .into_iter()
                        .next()
                        .map(|it| (it.error_code, it.node_id, it.host, it.port));
                    if version < SEVERAL_KEYS {
                        Some((it.error_code, it.node_id, it.host, it.port))
                    } else {
                        first
                    }
                },
                all.topics.first().and_then(|it| {
                    let leader = it.partitions.get(partition_of(key, it.partitions.len()))?.leader_id;
                    let broker = all.brokers.iter().find(|it| it.node_id == leader)?;
                    Some((0, leader, broker.host.clone(), broker.port))
                })
            );
            let found = all.topics.iter().map(|it| (it.is_internal, it.partitions.len()));
            same("whether it is internal, and its partitions", found.collect(), vec![(true, 3)])?;
        }
        let resource = DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.into(),
            configuration_keys: None,
        };
        s.node = Some(node);
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let own = s
            .ok("an internal topic", request)
            .await?
            .configs
            .into_iter()
            .filter(|it| it.config_source == OF_TOPIC);
        let own: Vec<_> = own.map(|it| format!("{}={}", it.name, it.value.unwrap_or_default())).collect();
        let mut wanted = settings.iter().chain(&["cleanup.policy=compact", "segment.bytes="]);
        let missing = wanted.find(|wanted| !own.iter().any(|it| it.starts_with(**wanted)));
        same("a setting that an internal topic lacks", missing, None)?;
    }
    for (version, key_type) in [(5, 2), (6, 9)] {
        s.version = Some(version);
        let found =
            s.gets("an unknown type", finding(key_type, &keys[0]), ErrorCode::INVALID_REQUEST).await?;
        same("the key and coordinator of an unknown type", (&found.key, found.node_id), (&keys[0], -1))?;
    }
    s.version = Some(SEVERAL_KEYS - 1);
    let found = s.whole("an unknown type", finding(9, &keys[0])).await?;
    same(
        "an unknown type in an older version",
        (ErrorCode(found.error_code), found.node_id),
        (ErrorCode::INVALID_REQUEST, -1),
    )
}

/// Each version lists the same APIs. Features come with version 3, and those from level 0 with version 4 (KIP-1022).
pub(super) async fn api_versions(s: &mut Script) -> Step {
    let request =
        ApiVersionsRequest { client_software_name: "a".into(), client_software_version: "1".into() };
    let node = s.client.any_node();
    s.node = Some(node);
    let newest = s.ok("the newest version", request.clone()).await?;
    let of_controllers = newest.api_keys.iter().find(|it| CONTROLLER_APIS.contains(&it.api_key));
    same("an API that only controllers serve", of_controllers, None)?;
    for (text, is_valid) in [("a-1.B", true), ("", false), ("-a", false), ("a.", false), ("a_b", false)] {
        let code = if is_valid { ErrorCode::NONE } else { ErrorCode::INVALID_REQUEST };
        let named = ApiVersionsRequest { client_software_name: text.into(), ..request.clone() };
        for request in [named, ApiVersionsRequest { client_software_version: text.into(), ..request.clone() }]
        {
            s.gets(&format!("the software {text:?}"), request, code).await?;
        }
    }
    // A broker that named no finalized feature would be spared all checks that need one.
    if newest.supported_features.iter().any(|it| it.name == "metadata.version") {
        let is_finalized = newest.finalized_features.iter().any(|it| it.name == "metadata.version");
        same("whether metadata.version is finalized", is_finalized, true)?;
    }
    // The same holds for the feature that voter changes need (KIP-853).
    if newest.api_keys.iter().any(|it| it.api_key == ApiKey::AddRaftVoter.key()) {
        let is_supported = Features::reported(&newest).voter_changes == Some(true);
        same("whether a broker with AddRaftVoter supports kraft.version 1", is_supported, true)?;
    }
    for it in &newest.finalized_features {
        let range = newest.supported_features.iter().find(|range| range.name == it.name);
        let is_supported = range
            .is_some_and(|range| (range.min_version..=range.max_version).contains(&it.max_version_level));
        same(
            "whether a finalized level is supported and above 0",
            is_supported && it.max_version_level > 0,
            true,
        )?;
        same("whether finalized features have an epoch", newest.finalized_features_epoch >= 0, true)?;
    }
    for version in 0..4 {
        (s.node, s.version) = (Some(node), Some(version));
        let found = s.ok("an older version", request.clone()).await?;
        same("the APIs in an older version", &found.api_keys, &newest.api_keys)?;
        let features = newest.supported_features.iter().filter(|it| version == 3 && it.min_version > 0);
        same(
            "the features in an older version",
            sorted(found.supported_features.iter().map(|it| &it.name)),
            sorted(features.map(|it| &it.name)),
        )?;
    }
    Ok(())
}
