//! Scripts that describe the cluster, and change a default of all its brokers.

use std::net::IpAddr;

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_log_dirs::request::DescribableLogDirTopic;
use highwater_wire::messages::describe_topic_partitions::request::{Cursor, TopicRequest};
use highwater_wire::messages::{
    DescribeClusterRequest, DescribeConfigsRequest, DescribeLogDirsRequest, DescribeTopicPartitionsRequest,
    FindCoordinatorRequest, MetadataRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::records::batch_of;
use super::script::{HOUR_MS, Script};
use super::topics::{DELETE, SET};
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::OF_CLUSTER;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

/// The type of a broker in requests about settings.
pub(in crate::workload::kafka) const BROKER: i8 = 4;

/// The type of a controller's endpoint.
pub(super) const CONTROLLER: i8 = 2;

/// Every node gives the same brokers and addresses in each API, and the size of its own replica.
pub(super) async fn brokers(s: &mut Script) -> Step {
    s.create(&[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let replicas = s.partition.newest(&s.client).map(|view| view.replicas).unwrap_or_default();
    let request = DescribeClusterRequest { endpoint_type: CONTROLLER, ..Default::default() };
    s.gets("a controller's endpoint", request, ErrorCode::MISMATCHED_ENDPOINT_TYPE).await?;
    let request = DescribeClusterRequest { endpoint_type: 9, ..Default::default() };
    s.gets("an unknown type of endpoint", request, ErrorCode::UNSUPPORTED_ENDPOINT_TYPE).await?;
    for is_wanted in [false, true] {
        let request =
            DescribeClusterRequest { include_cluster_authorized_operations: is_wanted, ..Default::default() };
        let described = s.ok("the cluster's operations", request).await?.cluster_authorized_operations;
        same("whether operations are listed", described > 0, is_wanted)?;
        // Later versions lack the field.
        s.version = Some(10);
        let request = MetadataRequest { include_cluster_authorized_operations: is_wanted, ..s.metadata() };
        let listed = s.whole("the cluster's operations", request).await?.cluster_authorized_operations;
        same("the cluster's operations", listed, described)?;
    }
    let mut first = None;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for node in s.client.shared.context.nodes() {
            s.node = Some(node);
            let metadata = s.whole("a topic", s.metadata()).await?;
            let listed =
                sorted(metadata.brokers.into_iter().map(|it| (it.node_id, it.host, it.port, it.rack)));
            same("the brokers' ids", listed.iter().map(|it| it.0).collect(), sorted(s.broker_ids()))?;
            let is_unusable =
                |host: &str| host.is_empty() || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
            same(
                "a host to which no client can connect",
                listed.iter().map(|it| &*it.1).find(|it| is_unusable(it)),
                None,
            )?;
            let cluster = (metadata.cluster_id, listed);
            same("the cluster's id and addresses", &cluster, first.get_or_insert_with(|| cluster.clone()))?;
            s.node = Some(node);
            let found = s.ok("the brokers", DescribeClusterRequest::default()).await?;
            same(
                "whether a broker stands for the controller",
                s.broker_ids().contains(&found.controller_id),
                true,
            )?;
            let described =
                sorted(found.brokers.into_iter().map(|it| (it.broker_id, it.host, it.port, it.rack)));
            same("the described cluster", &(Some(found.cluster_id), described), &cluster)?;
            s.node = Some(node);
            let request =
                FindCoordinatorRequest { coordinator_keys: vec![s.name.clone()], ..Default::default() };
            let it = s.ok("a group", request).await?;
            let is_listed = cluster
                .1
                .iter()
                .any(|(id, host, port, _)| (*id, host, *port) == (it.node_id, &it.host, it.port));
            same("whether the coordinator has a broker's address", is_listed, true)?;

            let size = batch_of("k", &[0]).len() as i64;
            eventually!(
                s,
                "the size and lag of a broker's replica",
                s.stored(node).await?,
                Vec::from_iter(replicas.contains(&node).then_some((size, 0, false)))
            );
        }
    }
    Ok(())
}

/// DescribeTopicPartitions gives what Metadata gives, in pages (KIP-966).
pub(super) async fn pages(s: &mut Script) -> Step {
    let mut second = s.other("second");
    s.create_partitions(4).await?;
    second.create_on(&s.broker_ids().repeat(3)[..3]).await?;
    let mut expected = Vec::new();
    for topic in [&mut *s, &mut second] {
        expected.extend(
            (0..).zip(topic.replicas().await?).map(|(index, replicas)| (topic.partition.id, index, replicas)),
        );
    }
    let topics = [&second.name, &s.name].map(|name| TopicRequest { name: name.clone() }).to_vec();
    for limit in [1, 3, 4, 7] {
        let (mut found, mut cursor) = (Vec::new(), None);
        for page in expected.chunks(limit) {
            let request = DescribeTopicPartitionsRequest {
                topics: topics.clone(),
                response_partition_limit: limit as i32,
                cursor,
            };
            let response = s.ok("a page", request).await?;
            let before = found.len();
            for topic in response.topics {
                found.extend(
                    topic
                        .partitions
                        .into_iter()
                        .map(|it| (topic.topic_id, it.partition_index, it.replica_nodes)),
                );
            }
            same("a page of partitions", &found[before..], page)?;
            cursor = response
                .next_cursor
                .map(|it| Cursor { topic_name: it.topic_name, partition_index: it.partition_index });
        }
        same("the cursor after the last page", cursor, None)?;
    }
    let topics = vec![TopicRequest { name: s.other("unknown").name }];
    let request = DescribeTopicPartitionsRequest { topics, ..Default::default() };
    s.gets("an unknown topic", request, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await.map(drop)
}

/// A default of all brokers applies to a topic that exists, unless that has its own value. No other script has such large batches.
pub(super) async fn cluster_default(s: &mut Script) -> Step {
    const LIMIT: &str = "500000";
    let mut own = s.other("own");
    s.create_partitions(1).await?;
    own.create_as(own.topic(1, 1, &[("max.message.bytes", "900000")])).await?;
    let default = |s: &Script, operation| {
        let mut request = s.alter(operation, "message.max.bytes", LIMIT);
        (request.resources[0].resource_type, request.resources[0].resource_name) = (BROKER, Str::default());
        request
    };
    let large = batch_of("large", &[now(); 1500]);
    s.ok("a default", default(s, SET)).await?;
    let configuration_keys = Some(vec!["max.message.bytes".into()]);
    let resource =
        DescribeConfigsResource { resource_type: TOPIC, resource_name: s.name.clone(), configuration_keys };
    let describe = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    for stage in [Stage::Healthy, Stage::Restarted] {
        tokio::try_join!(s.await_stage(stage), own.await_stage(stage))?;
        eventually!(
            s,
            "a topic's limit and its source",
            {
                s.node = s.partition.leader(&s.client).map(|(node, _)| node);
                let all = s.ok("a topic", describe.clone()).await?.configs;
                all.into_iter().map(|it| (it.value, it.config_source)).collect::<Vec<_>>()
            },
            vec![(Some(LIMIT.into()), OF_CLUSTER)]
        );
        s.until("a batch above the default", s.produce(large.clone()), ErrorCode::MESSAGE_TOO_LARGE).await?;
    }
    own.append(own.produce(large.clone()), 0).await?;
    s.ok("a default", default(s, DELETE)).await?;
    while let Err(end) = s.ok("a batch after the default was deleted", s.produce(large.clone())).await {
        s.attempt.retry(end).await?;
    }
    Ok(())
}

impl Script {
    /// The size and lag of each copy of the partition at this node, and whether it is a future log.
    pub(super) async fn stored(&mut self, node: Node) -> Step<Vec<(i64, i64, bool)>> {
        let topics = Some(vec![DescribableLogDirTopic { topic: self.name.clone(), partitions: vec![0] }]);
        self.node = Some(node);
        let all = self.ok("a partition", DescribeLogDirsRequest { topics }).await?.results;
        let all = all.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
        Ok(all.map(|it| (it.partition_size, it.offset_lag, it.is_future_key)).collect())
    }

    /// Sets or deletes a setting of one broker, or the default of all.
    pub(super) async fn set_on_brokers(
        &mut self,
        node: Option<Node>,
        key: &str,
        value: Option<&str>,
    ) -> Step {
        let mut request =
            self.alter(if value.is_some() { SET } else { DELETE }, key, value.unwrap_or_default());
        let name = node.map(|node| self.id_of(node).to_string()).unwrap_or_default();
        (request.resources[0].resource_type, request.resources[0].resource_name) = (BROKER, name.into());
        self.node = node;
        self.ok("a broker's setting", request).await
    }

    /// Waits until the leader takes timestamps up to this many hours ahead, and no later ones.
    async fn await_timestamp_limit(&mut self, hours: i64) -> Step {
        for (hours, code) in [(hours - 1, ErrorCode::NONE), (hours + 1, ErrorCode::INVALID_TIMESTAMP)] {
            let request = self.produce(batch_of("k", &[now() + hours * HOUR_MS]));
            while let Err(end) = self.gets("a timestamp near the limit", request.clone(), code).await {
                self.attempt.retry(end).await?;
            }
        }
        Ok(())
    }
}

/// A topic's setting overrides its broker's, and that overrides the cluster's.
pub(super) async fn overridden_limits(s: &mut Script) -> Step {
    const KEY: &str = "log.message.timestamp.after.max.ms";
    let (nodes, hours) = (s.client.shared.context.nodes(), |count: i64| (count * HOUR_MS).to_string());
    let of_topic = KEY.trim_start_matches("log.");
    s.create_replicas(&nodes[..1], &[("message.timestamp.before.max.ms", &hours(1))]).await?;
    s.ok("no timestamp", s.produce(batch_of("k", &[-1]))).await?;
    s.set_on_brokers(Some(nodes[0]), KEY, Some(&hours(20))).await?;
    s.await_timestamp_limit(20).await?;
    s.set_on_brokers(None, KEY, Some(&hours(10))).await?;
    s.ok("a topic's limit", s.alter(SET, of_topic, &hours(30))).await?;
    s.await_timestamp_limit(30).await?;
    s.ok("a topic's limit", s.alter(DELETE, of_topic, "")).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.await_timestamp_limit(20).await?;
    }
    s.set_on_brokers(Some(nodes[0]), KEY, None).await?;
    s.await_timestamp_limit(10).await?;
    s.set_on_brokers(None, KEY, None).await
}
