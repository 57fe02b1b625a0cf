//! Topics that come and go, with changes of their partitions and settings. This is the load on the controller.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_conformance_history::kafka::{Op, Topic};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::create_partitions::request::CreatePartitionsTopic;
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::update_features::request::FeatureUpdateKey;
use highwater_wire::messages::{
    CreatePartitionsRequest, DeleteTopicsRequest, DescribeConfigsRequest, ElectLeadersRequest, FetchRequest,
    IncrementalAlterConfigsRequest, ProduceRequest, UpdateFeaturesRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::client::{Client, Failure, TIMEOUT, check, record, record_read};
use super::pipelines;
use super::producers::{Batch, IN_FLIGHT_MAX, produce};
use super::readers::{Position, fetch};
use super::scripts::SET;
use super::topic_settings::alter;
use super::topics::{ADMIN_TIMEOUT, ADMIN_TIMEOUT_MS, NewTopic, Partition, Policy, create_topic, in_history};
use crate::workload::recorder::lock;

/// The names of these topics contain this.
pub(super) const TEMPORARY: &str = "temporary-";

/// How many of them each client has at once, and how many partitions each gets.
const TOPICS_MAX: usize = 2;
const PARTITIONS_MAX: i32 = 2;

/// The first version of Produce and of Fetch that identifies topics by id, and the last of DeleteTopics that does not.
const BY_ID: i16 = 13;
const DELETE_BY_NAME: i16 = 5;

/// A setting that can take many values without any effect.
const SETTING: &str = "max.message.bytes";
const SETTING_FROM: u32 = 2_000_000;

/// The types of a topic and a group in requests about settings.
pub(super) const TOPIC: i8 = 2;
pub(super) const GROUP: i8 = 32;

/// The types of an update of a feature.
pub(super) const UPGRADE: i8 = 1;
pub(super) const SAFE_DOWNGRADE: i8 = 2;

pub(super) const GROUP_SETTING: &str = "consumer.session.timeout.ms";

struct Admin {
    client: Client,
    /// The oldest first. Each has its first partition.
    topics: VecDeque<(NewTopic, Partition)>,
    /// A topic that was deleted for sure, whose name can be used again.
    deleted: Option<NewTopic>,
    /// The names that are not used again.
    retired: BTreeSet<String>,
    /// Makes its names and values unique.
    count: u32,
    /// The node that last made a change. With ZooKeeper only the controller can.
    node: Node,
    /// Whether a topic may get `segment.ms=1`. A broker may have a lower bound for it.
    may_roll_often: bool,
}

/// A client that `follows_controller` still reaches a controller that has just been cut off.
pub(super) async fn run(mut client: Client, follows_controller: bool) {
    let (node, may_roll_often) = (client.any_node(), client.shared.support().is_current);
    let mut admin = Admin {
        client,
        topics: VecDeque::new(),
        deleted: None,
        retired: BTreeSet::new(),
        count: 0,
        node,
        may_roll_often,
    };
    let mut has_failed = false;
    loop {
        admin.client.pause(if admin.client.shared.is_churning() { 40 } else { 400 }).await;
        let controller = lock(&admin.client.shared.view).controller();
        let controller = controller.filter(|node| !admin.client.shared.context.is_only_controller(*node));
        admin.node = controller.filter(|_| follows_controller && !has_failed).unwrap_or(admin.node);
        admin.count += 1;
        let (what, result) = match admin.client.rng.u8(..8) {
            _ if admin.topics.is_empty() => ("CreateTopics", admin.create().await),
            0 | 1 if admin.topics.len() < TOPICS_MAX => ("CreateTopics", admin.create().await),
            0 | 1 => ("DeleteTopics", admin.delete().await),
            2 => ("CreatePartitions", admin.extend().await),
            3 | 4 => ("IncrementalAlterConfigs", admin.configure().await),
            _ => {
                admin.exercise().await;
                continue;
            }
        };
        match &result {
            Err(failure) if failure.is_unsupported() && what.ends_with("Topics") => {
                return admin.client.leave_out("topics that come and go", failure);
            }
            Err(failure) if failure.is_unsupported() => admin.client.leave_out(what, failure),
            Ok(()) if what != "CreateTopics" => {}
            _ => admin.client.report(admin.node, what, &result),
        }
        has_failed = result.is_err();
        if has_failed {
            admin.node = admin.client.any_node();
        }
    }
}

impl Admin {
    fn any(&mut self) -> &mut (NewTopic, Partition) {
        let place = self.client.rng.usize(..self.topics.len());
        &mut self.topics[place]
    }

    /// A topic whose creation has an unknown outcome is left alone for good, since the request may still arrive.
    async fn create(&mut self) -> Result<(), Failure> {
        let (node, client) = (self.node, &mut self.client);
        let has_ids = client.version::<ProduceRequest>(node, BY_ID).await? == BY_ID
            && client.version::<FetchRequest>(node, BY_ID).await? == BY_ID;
        let replicas = lock(&client.shared.view).replication_factor();
        // A topic without the setting must not get that of an earlier topic with its name.
        let mut config = BTreeMap::from_iter(
            client.rng.bool().then(|| (SETTING.to_owned(), (SETTING_FROM + self.count).to_string())),
        );
        let rolls_often = client.shared.is_churning() && self.may_roll_often;
        if rolls_often {
            config.insert("segment.ms".to_owned(), "1".to_owned());
        }
        let (name, incarnation) = match self.deleted.take().filter(|_| has_ids) {
            Some(deleted) => (deleted.name, deleted.incarnation + 1),
            None => (format!("{}{TEMPORARY}{}-{}", client.shared.context.prefix, client.name, self.count), 0),
        };
        let topic = NewTopic { name, incarnation, partitions: 1, replicas, config };
        let created = create_topic(client, node, &topic).await;
        if let Err(failure @ Failure::Code(ErrorCode::INVALID_CONFIG | ErrorCode::POLICY_VIOLATION)) =
            &created
            && rolls_often
        {
            self.may_roll_often = false;
            client.leave_out("topics with segment.ms=1", failure);
        }
        let id = created?;
        if id != Uuid::default() {
            lock(&client.shared.incarnations).entry(topic.name.clone()).or_default().push(id);
        }
        let partition = Partition::new(&topic.name, incarnation, id, 0, Policy::Nothing);
        self.topics.push_back((topic, partition));
        if self.client.shared.is_churning() {
            self.write_to_all().await;
        }
        Ok(())
    }

    /// The new log may still wait for the disk, while the others do not.
    async fn write_to_all(&mut self) {
        let all = Vec::from_iter(self.topics.iter().map(|it| it.1.clone()));
        let node = all.iter().find_map(|it| it.leader(&self.client)).map_or(self.node, |it| it.0);
        pipelines::write(&mut self.client, node, &all, 2 * IN_FLIGHT_MAX).await;
    }

    async fn delete(&mut self) -> Result<(), Failure> {
        let Some((topic, partition)) = self.topics.pop_front() else { return Ok(()) };
        self.describe_if_listed(self.node, &partition).await;
        delete_topic(&mut self.client, self.node, &partition).await?;
        self.deleted =
            (partition.id != Uuid::default() && !self.retired.contains(&topic.name)).then_some(topic);
        Ok(())
    }

    /// A request by name that arrives late would change a later topic with that name, so after an unknown outcome the name is not used again.
    fn retire_unless(&mut self, name: &str, result: &Result<(), Failure>) {
        if result.as_ref().is_err_and(|failure| !failure.is_definite()) {
            self.retired.insert(name.to_owned());
        }
    }

    async fn extend(&mut self) -> Result<(), Failure> {
        let (topic, _) = self.any();
        if topic.partitions == PARTITIONS_MAX {
            return Ok(());
        }
        topic.partitions += 1;
        let topic = topic.clone();
        let result = create_partitions(&mut self.client, self.node, &topic).await;
        self.retire_unless(&topic.name, &result);
        result
    }

    async fn configure(&mut self) -> Result<(), Failure> {
        let (partition, value) = (self.any().1.clone(), (SETTING_FROM + self.count).to_string());
        let result = alter_configs(&mut self.client, self.node, &partition, &[(SETTING, value)]).await;
        self.retire_unless(&partition.name, &result);
        result
    }

    /// Writes to a topic, and reads its records and its setting from any replica. The history has the outcomes.
    async fn exercise(&mut self) {
        let partition = self.any().1.clone();
        let Some(view) = partition.newest(&self.client) else { return };
        let (Some(leader), Some(&replica)) = (view.leader, self.client.rng.choice(&view.replicas)) else {
            return;
        };
        let batch = Batch::draw(&mut self.client, &partition, view.epoch);
        drop(produce(&mut self.client, leader, batch).await);
        drop(
            fetch(
                &mut self.client,
                replica,
                &partition,
                Position { offset: 0, epoch: view.epoch, bytes: 1 << 20 },
            )
            .await,
        );
        self.describe_if_listed(replica, &partition).await;
    }

    /// A node that lists this topic cannot describe an earlier one with its name.
    async fn describe_if_listed(&mut self, node: Node, partition: &Partition) {
        if lock(&self.client.shared.view).at(node, partition).is_some() {
            drop(describe(&mut self.client, node, partition, SETTING).await);
        }
    }
}

/// A request that adds this many records to the metadata log, unless it was made with this `value` last time.
/// Groups can be configured before they exist, so their settings are the cheapest metadata.
pub(super) fn metadata_records(prefix: &str, count: usize, value: u64) -> IncrementalAlterConfigsRequest {
    let value = Some((50_000 + value % 10_000).to_string().into());
    let config = AlterableConfig { name: GROUP_SETTING.into(), config_operation: 0, value };
    let resource = |number| AlterConfigsResource {
        resource_type: GROUP,
        resource_name: format!("{prefix}-{number}").into(),
        configs: vec![config.clone()],
    };
    IncrementalAlterConfigsRequest { resources: (0..count).map(resource).collect(), validate_only: false }
}

/// Changes settings of a topic, without recording that.
pub(super) async fn set_configs(
    client: &mut Client,
    node: Node,
    topic: highwater_wire::Str,
    config: &[(&str, String)],
) -> Result<(), Failure> {
    alter(client, node, (TOPIC, &topic), SET, config).await
}

/// Changes settings of the partition's topic.
pub(super) async fn alter_configs(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    config: &[(&str, String)],
) -> Result<(), Failure> {
    let recorded = config.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect();
    let op = Topic { topic: partition.topic.clone(), partitions: None, config: recorded };
    let pending = client.begin(node, Op::AlterConfigs(op));
    let result = set_configs(client, node, partition.name.clone(), config).await;
    record(pending, &result, |_, ()| {});
    result
}

/// Returns one setting of the partition's topic.
pub(super) async fn describe(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    key: &str,
) -> Result<Str, Failure> {
    let resource = DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: partition.name.clone(),
        configuration_keys: Some(vec![key.into()]),
    };
    let op = Topic { topic: partition.topic.clone(), ..Topic::default() };
    let pending = client.begin(node, Op::DescribeConfigs(op.clone()));
    let result = client
        .ask(
            node,
            DescribeConfigsRequest { resources: vec![resource], ..Default::default() },
            i16::MAX,
            TIMEOUT,
        )
        .await
        .and_then(|response| {
            let result = response.results.into_iter().next().ok_or_else(|| Failure::missing("topic"))?;
            check(result.error_code)?;
            result
                .configs
                .into_iter()
                .find(|config| config.name == key)
                .and_then(|config| config.value)
                .ok_or_else(|| Failure::missing("setting"))
        });
    record_read(pending, &result, |recorded, value| {
        *recorded = Op::DescribeConfigs(Topic {
            config: [(key.to_owned(), value.chars().take(40).collect())].into(),
            ..op
        });
    });
    result
}

pub(super) async fn delete_topic(
    client: &mut Client,
    node: Node,
    partition: &Partition,
) -> Result<(), Failure> {
    let topics = vec![DeleteTopicState { name: None, topic_id: partition.id }];
    let request = DeleteTopicsRequest {
        topics,
        topic_names: vec![partition.name.clone()],
        timeout_ms: ADMIN_TIMEOUT_MS,
    };
    let pending =
        client.begin(node, Op::DeleteTopic(Topic { topic: partition.topic.clone(), ..Topic::default() }));
    let result = client.ask(node, request, partition.highest(DELETE_BY_NAME), ADMIN_TIMEOUT).await;
    let result = result.and_then(|response| {
        check(response.responses.first().ok_or_else(|| Failure::missing("topic"))?.error_code)
    });
    record(pending, &result, |_, ()| {});
    result
}

/// Asks each node in turn until one has passed the request on. The history shows the new leaders.
pub(super) async fn elect_preferred_leaders(client: &mut Client) {
    let topic_partitions = client.shared.context.is_shared.then(|| {
        let view = lock(&client.shared.view);
        let own = |name: String| {
            let partitions = view.topic(&name)?.partitions.keys().copied().collect();
            Some(TopicPartitions { topic: Str::from(name), partitions })
        };
        view.topics().into_iter().filter_map(own).collect()
    });
    let request = ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms: 2000 };
    for node in client.shared.context.nodes() {
        match client
            .ask(node, request.clone(), i16::MAX, TIMEOUT)
            .await
            .and_then(|response| check(response.error_code))
        {
            Ok(()) => return,
            Err(failure) if failure.is_unsupported() => {
                return client.leave_out("elections of preferred leaders", &failure);
            }
            Err(_) => {}
        }
    }
}

/// Extends a topic to its number of partitions.
pub(super) async fn create_partitions(
    client: &mut Client,
    node: Node,
    topic: &NewTopic,
) -> Result<(), Failure> {
    let one = CreatePartitionsTopic {
        name: topic.name.as_str().into(),
        count: topic.partitions,
        assignments: None,
    };
    let op = Topic {
        topic: in_history(&topic.name, topic.incarnation),
        partitions: Some(topic.partitions),
        ..Topic::default()
    };
    let pending = client.begin(node, Op::CreatePartitions(op));
    let request =
        CreatePartitionsRequest { topics: vec![one], timeout_ms: ADMIN_TIMEOUT_MS, validate_only: false };
    let result = client.ask(node, request, i16::MAX, ADMIN_TIMEOUT).await;
    let result = result.and_then(|response| {
        check(response.results.first().ok_or_else(|| Failure::missing("topic"))?.error_code)
    });
    record(pending, &result, |_, ()| {});
    result
}

pub(super) fn update_feature(feature: &str, level: i16, upgrade_type: i8) -> UpdateFeaturesRequest {
    let update = FeatureUpdateKey {
        feature: feature.into(),
        max_version_level: level,
        upgrade_type,
        ..Default::default()
    };
    UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() }
}
