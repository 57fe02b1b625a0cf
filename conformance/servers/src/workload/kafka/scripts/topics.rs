//! Scripts that create, extend, configure and delete topics.

use std::sync::Arc;

use highwater_wire::messages::create_partitions::request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use highwater_wire::messages::create_topics::request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeConfigsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest, MetadataRequest,
    alter_configs,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::script::Script;
use crate::workload::kafka::AUTO_CREATION;
use crate::workload::kafka::admin::TOPIC;
pub(super) use crate::workload::kafka::topic_settings::OF_TOPIC;
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::recorder::lock;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sorted};

/// The operations of IncrementalAlterConfigs.
pub(in crate::workload::kafka) const SET: i8 = 0;
pub(in crate::workload::kafka) const DELETE: i8 = 1;
pub(in crate::workload::kafka) const APPEND: i8 = 2;
pub(super) const SUBTRACT: i8 = 3;

/// The types of ElectLeaders.
pub(in crate::workload::kafka) const PREFERRED: i8 = 0;
pub(in crate::workload::kafka) const UNCLEAN: i8 = 1;

pub(super) const UNKNOWN_BROKER: i32 = 9999;
pub(super) const TIMEOUT_MS: i32 = 30_000;

pub(super) fn creating(topic: CreatableTopic) -> CreateTopicsRequest {
    CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: false }
}

pub(in crate::workload::kafka) const NO_ROLL_BY_AGE: (&str, &str) = ("segment.ms", "864000000");

impl Script {
    pub(super) fn broker_ids(&self) -> Vec<i32> {
        self.client.shared.context.nodes().into_iter().map(|node| self.id_of(node)).collect()
    }

    pub(super) fn topic(
        &self,
        num_partitions: i32,
        replication_factor: i16,
        config: &[(&str, &str)],
    ) -> CreatableTopic {
        let config = config
            .iter()
            .map(|&(key, value)| CreatableTopicConfig { name: key.into(), value: Some(value.into()) });
        CreatableTopic {
            name: self.name.clone(),
            num_partitions,
            replication_factor,
            assignments: Vec::new(),
            configs: config.collect(),
        }
    }

    pub(super) fn assigned_topic(&self, replicas: Vec<Vec<i32>>) -> CreatableTopic {
        let one = |(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids };
        CreatableTopic { assignments: (0..).zip(replicas).map(one).collect(), ..self.topic(-1, -1, &[]) }
    }

    /// Creates the script's topic, and returns its id.
    pub(super) async fn begin_topic(&mut self, topic: CreatableTopic) -> Step<Uuid> {
        let id = self.ok("a new topic", creating(topic)).await?.topic_id;
        lock(&self.topics).insert(self.name.clone());
        self.partition = Partition::new(&self.name, 0, id, 0, Policy::Nothing);
        Ok(id)
    }

    /// Returns once each node lists the topic.
    pub(super) async fn create_as(&mut self, topic: CreatableTopic) -> Step {
        let shared = Arc::clone(&self.client.shared);
        self.attempt.note_wait("other scripts to create their topics".to_owned())?;
        let _permit = shared.creations.acquire().await;
        let id = self.begin_topic(topic).await?;
        for node in self.client.shared.context.nodes() {
            eventually!(
                self,
                "the new topic's id",
                {
                    self.node = Some(node);
                    self.ok("a new topic", self.metadata()).await?.topic_id
                },
                id
            );
        }
        Ok(())
    }

    /// Creates the script's topic, with one replicated partition whose segments never roll by age.
    pub(super) async fn create(&mut self, config: &[(&str, &str)]) -> Step {
        let replicas = lock(&self.client.shared.view).replication_factor() as i16;
        self.create_as(self.topic(1, replicas, &[config, &[NO_ROLL_BY_AGE]].concat())).await
    }

    /// Creates the script's topic, with one partition on each of these brokers.
    pub(super) async fn create_on(&mut self, brokers: &[i32]) -> Step {
        self.create_as(self.assigned_topic(brokers.iter().map(|id| vec![*id]).collect())).await
    }

    /// Creates the script's topic, with all partitions on one broker.
    pub(super) async fn create_partitions(&mut self, count: usize) -> Step {
        self.create_on(&self.broker_ids()[..1].repeat(count)).await
    }

    pub(super) fn metadata(&self) -> MetadataRequest {
        let topic = MetadataRequestTopic { name: Some(self.name.clone()), ..Default::default() };
        MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: false, ..Default::default() }
    }

    pub(super) async fn replicas(&mut self) -> Step<Vec<Vec<i32>>> {
        let all = self.ok("a topic", self.metadata()).await?.partitions;
        Ok(sorted(all.into_iter().map(|it| (it.partition_index, it.replica_nodes)))
            .into_iter()
            .map(|it| it.1)
            .collect())
    }

    pub(super) fn extend(&self, count: i32, replicas: Option<Vec<i32>>) -> CreatePartitionsRequest {
        let assignments = replicas.map(|broker_ids| vec![CreatePartitionsAssignment { broker_ids }]);
        let topics = vec![CreatePartitionsTopic { name: self.name.clone(), count, assignments }];
        CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false }
    }

    pub(super) fn elect(&self, election_type: i8, index: i32) -> ElectLeadersRequest {
        let topic_partitions =
            Some(vec![TopicPartitions { topic: self.name.clone(), partitions: vec![index] }]);
        ElectLeadersRequest { election_type, topic_partitions, timeout_ms: TIMEOUT_MS }
    }

    pub(super) fn delete_topic(&self) -> DeleteTopicsRequest {
        let topics = vec![DeleteTopicState { name: None, topic_id: self.partition.id }];
        DeleteTopicsRequest { topics, topic_names: vec![self.name.clone()], timeout_ms: TIMEOUT_MS }
    }

    pub(super) fn alter(
        &self,
        config_operation: i8,
        key: &str,
        value: &str,
    ) -> IncrementalAlterConfigsRequest {
        let configs = vec![AlterableConfig { name: key.into(), config_operation, value: Some(value.into()) }];
        let resource =
            AlterConfigsResource { resource_type: TOPIC, resource_name: self.name.clone(), configs };
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
    }

    /// Waits until each node gives the topic exactly these settings.
    pub(super) async fn await_settings(&mut self, expected: &str) -> Step {
        let resource = DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: self.name.clone(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        for node in self.client.shared.context.nodes() {
            eventually!(
                self,
                "the topic's settings",
                {
                    self.node = Some(node);
                    let all = self.ok("a topic", request.clone()).await?.configs;
                    let own = all.into_iter().filter(|it| it.config_source == OF_TOPIC);
                    sorted(own.map(|it| format!("{}={}", it.name, it.value.unwrap_or_default()))).join(" ")
                },
                expected.to_owned()
            );
        }
        Ok(())
    }
}

pub(super) async fn creation(s: &mut Script) -> Step {
    let ids = s.broker_ids();
    let named = |name: &str| CreatableTopic { name: name.into(), ..s.topic(1, 1, &[]) };
    let invalid = [
        ("a name with a slash", named("a/b"), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("the name ..", named(".."), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("the name .", named("."), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("a letter outside ASCII", named("é"), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("-2 partitions", s.topic(-2, 1, &[]), ErrorCode::INVALID_PARTITIONS),
        ("-2 replicas", s.topic(1, -2, &[]), ErrorCode::INVALID_REPLICATION_FACTOR),
        (
            "both a factor and replicas",
            CreatableTopic { replication_factor: 1, ..s.assigned_topic(vec![vec![ids[0]]]) },
            ErrorCode::INVALID_REQUEST,
        ),
        ("an empty name", named(""), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("a name of 250 letters", named(&"a".repeat(250)), ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("no partitions", s.topic(0, 1, &[]), ErrorCode::INVALID_PARTITIONS),
        ("no replicas", s.topic(1, 0, &[]), ErrorCode::INVALID_REPLICATION_FACTOR),
        (
            "more replicas than brokers",
            s.topic(1, ids.len() as i16 + 1, &[]),
            ErrorCode::INVALID_REPLICATION_FACTOR,
        ),
        ("an unknown setting", s.topic(1, 1, &[("unknown", "1")]), ErrorCode::INVALID_CONFIG),
        (
            "an unknown broker",
            s.assigned_topic(vec![vec![ids[0], UNKNOWN_BROKER]]),
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        ),
        ("one broker twice", s.assigned_topic(vec![vec![ids[0]; 2]]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (
            "both a count and replicas",
            CreatableTopic { num_partitions: 1, ..s.assigned_topic(vec![vec![ids[0]]]) },
            ErrorCode::INVALID_REQUEST,
        ),
    ];
    for (step, topic, code) in invalid {
        s.gets(step, creating(topic), code).await?;
    }
    let (count, factor) = (ids.len() as i32, ids.len().min(2));
    let topic = s.topic(count, factor as i16, &[]);
    let twice = CreateTopicsRequest { topics: vec![topic.clone(); 2], ..creating(topic.clone()) };
    s.gets("one topic twice", twice, ErrorCode::INVALID_REQUEST).await?;
    let found =
        s.ok("validation", CreateTopicsRequest { validate_only: true, ..creating(topic.clone()) }).await?;
    same(
        "the partitions and replicas",
        (found.num_partitions, found.replication_factor),
        (count, factor as i16),
    )?;
    s.create_as(topic.clone()).await?;

    s.gets("as many partitions", s.extend(count, None), ErrorCode::INVALID_PARTITIONS).await?;
    s.gets("fewer partitions", s.extend(count - 1, None), ErrorCode::INVALID_PARTITIONS).await?;
    let last: Vec<i32> = ids.iter().rev().take(factor).copied().collect();
    let mut request = s.extend(count + 1, Some(last.clone()));
    request.topics[0].assignments.iter_mut().for_each(|all| all.extend_from_within(..));
    s.gets("too many assignments", request, ErrorCode::INVALID_REPLICA_ASSIGNMENT).await?;
    s.gets(
        "too few assignments",
        s.extend(count + 2, Some(last.clone())),
        ErrorCode::INVALID_REPLICA_ASSIGNMENT,
    )
    .await?;
    s.gets(
        "an unknown broker",
        s.extend(count + 1, Some(vec![UNKNOWN_BROKER])),
        ErrorCode::INVALID_REPLICA_ASSIGNMENT,
    )
    .await?;
    s.ok("validation", CreatePartitionsRequest { validate_only: true, ..s.extend(count + 5, None) }).await?;
    s.ok("one more partition", s.extend(count + 1, None)).await?;
    s.ok("an assigned partition", s.extend(count + 2, Some(last.clone()))).await?;
    let mut replicas;
    eventually!(
        s,
        "the number of partitions",
        {
            replicas = s.replicas().await?;
            replicas.len()
        },
        ids.len() + 2
    );
    same("the assigned replicas", replicas.last(), Some(&last))?;
    let is_spread = replicas[..ids.len()].iter().any(|one| one.first() != replicas[0].first());
    same("whether several brokers are preferred leaders", is_spread, ids.len() > 1)?;
    for one in &replicas {
        same("a partition's brokers", ids.iter().filter(|id| one.contains(id)).count(), factor)?;
    }
    same(
        "the brokers with replicas",
        ids.iter().filter(|id| replicas.concat().contains(id)).count(),
        ids.len(),
    )?;

    s.await_stage(Stage::Restarted).await?;
    s.gets("an existing topic", creating(topic), ErrorCode::TOPIC_ALREADY_EXISTS).await?;
    for version in 0..=13 {
        s.version = Some(version);
        same("the replicas", &s.replicas().await?, &replicas)?;
    }
    for (index, replicas) in (0..).zip(replicas) {
        let request = s.elect(PREFERRED, index);
        eventually!(
            s,
            "the preferred leader",
            {
                s.until("a preferred leader", request.clone(), ErrorCode::ELECTION_NOT_NEEDED).await?;
                let all = s.ok("a topic", s.metadata()).await?.partitions;
                all.iter().find(|it| it.partition_index == index).map(|it| it.leader_id)
            },
            replicas.first().copied()
        );
    }
    Ok(())
}

pub(super) async fn settings(s: &mut Script) -> Step {
    const POLICY: &str = "cleanup.policy";
    s.gets("an unknown topic", s.alter(SET, POLICY, "delete"), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.create_as(s.topic(1, 1, &[(POLICY, "delete"), ("flush.messages", "1")])).await?;
    s.gets("an invalid value", s.alter(SET, "retention.ms", "x"), ErrorCode::INVALID_CONFIG).await?;
    for (key, value) in [("retention.ms", "1"), ("flush.messages", "2")] {
        s.ok(
            "validation",
            IncrementalAlterConfigsRequest { validate_only: true, ..s.alter(SET, key, value) },
        )
        .await?;
    }
    s.ok("a longer list", s.alter(APPEND, POLICY, "compact")).await?;
    s.ok("a new setting", s.alter(SET, "max.message.bytes", "50")).await?;
    s.await_settings("cleanup.policy=delete,compact flush.messages=1 max.message.bytes=50").await?;
    s.until("a batch above the new limit", s.produce_one("k"), ErrorCode::MESSAGE_TOO_LARGE).await?;
    s.ok("a deletion", s.alter(DELETE, "max.message.bytes", "")).await?;
    while let Err(end) = s.ok("a batch after the limit was deleted", s.produce_one("k")).await {
        s.attempt.retry(end).await?;
    }
    // The lost node learns of this only as it catches up.
    s.await_stage(Stage::NodeLost).await?;
    s.ok("a shorter list", s.alter(SUBTRACT, POLICY, "compact")).await?;
    s.await_stage(Stage::Restarted).await?;
    s.await_settings("cleanup.policy=delete flush.messages=1").await
}

/// A topic is replaced while all nodes run, and again while one is down.
pub(super) async fn deletion(s: &mut Script) -> Step {
    s.gets("an unknown topic", s.metadata(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.gets("an unknown topic", s.extend(2, None), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.version = Some(5);
    s.gets("an unknown name", s.delete_topic(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.create(&[]).await?;
    s.version = Some(12);
    s.append(s.produce_one("k"), 0).await?;
    let (fetch, delete) = (s.fetch(0), s.delete_topic());
    s.version = Some(5);
    s.ok("a name", s.delete_topic()).await?;
    let everywhere = s.assigned_topic(vec![s.broker_ids()]);
    s.create_as(everywhere.clone()).await?;
    s.gets("a deleted id", delete, ErrorCode::UNKNOWN_TOPIC_ID).await?;
    s.gets("a deleted id", fetch, ErrorCode::UNKNOWN_TOPIC_ID).await?;
    let topics = Some(vec![MetadataRequestTopic { name: None, topic_id: s.partition.id }]);
    same(
        "the name of an id",
        s.ok("an id", MetadataRequest { topics, ..s.metadata() }).await?.name,
        Some(s.name.clone()),
    )?;
    s.append(s.produce_one("k"), 0).await?;
    s.version = Some(12);
    s.append(s.produce_one("k"), 1).await?;

    s.await_stage(Stage::NodeLost).await?;
    s.ok("an id", s.delete_topic()).await?;
    s.partition.id = s.ok("a deleted topic's name", creating(everywhere)).await?.topic_id;
    s.await_stage(Stage::Restarted).await?;
    s.append(s.produce_one("new"), 0).await?;
    for node in s.client.shared.context.nodes() {
        eventually!(
            s,
            "the new topic's records",
            {
                s.node = Some(node);
                s.keys(false).await?
            },
            "new".to_owned()
        );
    }
    Ok(())
}

pub(super) async fn automatic_creation(s: &mut Script) -> Step {
    s.needs_setting(AUTO_CREATION)?;
    let found = s
        .ok(
            "a topic that may be created",
            MetadataRequest { allow_auto_topic_creation: true, ..s.metadata() },
        )
        .await?;
    same(
        "whether it is internal, and lacks an id",
        (found.is_internal, found.topic_id == Uuid::default()),
        (false, false),
    )?;
    // At most one of two brokers is the controller's own. Each creates what it can of a list.
    for node in s.client.nodes().into_iter().take(2) {
        let expected = sorted([
            (Str::from_static("a/b"), ErrorCode::INVALID_TOPIC_EXCEPTION.0),
            (s.name.clone(), 0),
            (s.other(&format!("n{node}")).name, 0),
        ]);
        let topics =
            expected.iter().map(|it| MetadataRequestTopic { name: Some(it.0.clone()), ..Default::default() });
        let request = MetadataRequest {
            topics: Some(topics.collect()),
            allow_auto_topic_creation: true,
            ..s.metadata()
        };
        eventually!(
            s,
            "the errors of an invalid, an old and a new name",
            {
                s.node = Some(node);
                let all = s.whole("topics that may be created", request.clone()).await?.topics;
                sorted(all.into_iter().map(|it| (it.name.unwrap_or_default(), it.error_code)))
            },
            expected.clone()
        );
    }
    Ok(())
}

/// Names that collide or are as long as they may be, and requests that name a topic in the wrong way.
pub(super) async fn topic_names(s: &mut Script) -> Step {
    let (ids, mut dotted) = (s.broker_ids(), s.other("a.b_c"));
    let mut gap = s.assigned_topic(vec![vec![ids[0]]; 2]);
    gap.assignments[1].partition_index = 2;
    let mut unset = s.topic(1, 1, &[("retention.ms", "1")]);
    unset.configs[0].value = None;
    let mut invalid = vec![
        ("a gap between partitions", gap, ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (
            "a partition without replicas",
            s.assigned_topic(vec![vec![]]),
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        ),
        ("a null setting", unset, ErrorCode::INVALID_CONFIG),
        ("a colliding name", s.other("a_b.c").topic(1, 1, &[]), ErrorCode::INVALID_TOPIC_EXCEPTION),
    ];
    if ids.len() > 1 {
        let unequal = s.assigned_topic(vec![ids[..1].to_vec(), ids[..2].to_vec()]);
        let apart = s.assigned_topic(vec![vec![ids[0], ids[1], ids[0]]]);
        invalid.push(("one broker first and last", apart, ErrorCode::INVALID_REPLICA_ASSIGNMENT));
        invalid.push(("unequal replication factors", unequal, ErrorCode::INVALID_REPLICA_ASSIGNMENT));
    }
    dotted.create_partitions(1).await?;
    for (step, topic, code) in invalid {
        s.gets(step, creating(topic), code).await?;
    }
    let mut both = dotted.delete_topic();
    both.topics[0].name = Some(dotted.name.clone());
    s.gets("both a name and an id", both, ErrorCode::INVALID_REQUEST).await?;
    s.gets("neither a name nor an id", s.delete_topic(), ErrorCode::INVALID_REQUEST).await?;
    dotted.ok("a topic", dotted.delete_topic()).await?;
    let topics = Some(vec![MetadataRequestTopic { name: None, topic_id: dotted.partition.id }]);
    s.until("a deleted id", MetadataRequest { topics, ..s.metadata() }, ErrorCode::UNKNOWN_TOPIC_ID).await?;
    s.other("a_b.c").create_partitions(1).await?;

    let mut long = s.other(&"n".repeat(248_usize.saturating_sub(s.name.len())));
    for stage in [Stage::Healthy, Stage::Restarted] {
        long.await_stage(stage).await?;
        if stage == Stage::Restarted {
            same("the records under the longest name", long.keys(false).await?.as_str(), "k")?;
            long.ok("the longest name", long.delete_topic()).await?;
        }
        long.create(&[]).await?;
        long.append(long.produce_one("k"), 0).await?;
    }
    Ok(())
}

/// AlterConfigs replaces all of a topic's settings.
pub(super) async fn replaced_settings(s: &mut Script) -> Step {
    s.create_as(s.topic(1, 1, &[("max.message.bytes", "50"), ("flush.ms", "20")])).await?;
    let name = s.name.clone();
    let only = |value: &str, validate_only| {
        let configs = vec![alter_configs::request::AlterableConfig {
            name: "flush.ms".into(),
            value: Some(value.into()),
        }];
        let resource = alter_configs::request::AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: name.clone(),
            configs,
        };
        AlterConfigsRequest { resources: vec![resource], validate_only }
    };
    s.gets("an invalid value", only("x", false), ErrorCode::INVALID_CONFIG).await?;
    s.gets("a setting that is no list", s.alter(APPEND, "flush.ms", "1"), ErrorCode::INVALID_CONFIG).await?;
    s.ok("one setting", only("10", false)).await?;
    s.ok("validation", only("30", true)).await?;
    for (offset, stage) in (0..).zip([Stage::Healthy, Stage::Restarted]) {
        s.await_stage(stage).await?;
        s.await_settings("flush.ms=10").await?;
        while let Err(end) = s.append(s.produce_one("k"), offset).await {
            s.attempt.retry(end).await?;
        }
    }
    Ok(())
}

/// A refused request and a deleted topic leave no settings behind.
pub(super) async fn discarded_settings(s: &mut Script) -> Step {
    const LIMIT: (&str, &str) = ("max.message.bytes", "50");
    // This topic is not read after a restart, at which Kafka 4.3.1 may give it the deleted one's settings.
    let mut reused = s.other("reused");
    reused.create_as(reused.topic(1, 1, &[LIMIT, ("flush.ms", "20")])).await?;
    reused.ok("a topic", reused.delete_topic()).await?;
    reused.create_partitions(1).await?;
    reused.append(reused.produce_one("k"), 0).await?;
    reused.await_settings("").await?;

    s.gets("too many replicas", creating(s.topic(1, 99, &[LIMIT])), ErrorCode::INVALID_REPLICATION_FACTOR)
        .await?;
    s.create_partitions(1).await?;
    let invalid = [
        ("min.insync.replicas", "0"),
        ("retention.ms", "-2"),
        ("index.interval.bytes", "2147483648"),
        ("min.cleanable.dirty.ratio", "1.5"),
        ("unclean.leader.election.enable", "yes"),
        ("compression.type", "x"),
        ("cleanup.policy", "delete,x"),
    ];
    for (key, value) in invalid {
        let mut request = s.alter(SET, LIMIT.0, LIMIT.1);
        request.resources[0].configs.append(&mut s.alter(SET, key, value).resources[0].configs);
        s.gets(&format!("{key}={value}"), request, ErrorCode::INVALID_CONFIG).await?;
    }
    s.ok("a list that has its default", s.alter(APPEND, "cleanup.policy", "compact")).await?;
    for (offset, stage) in (0..).zip([Stage::Healthy, Stage::Restarted]) {
        s.await_stage(stage).await?;
        s.append(s.produce_one("k"), offset).await?;
        s.await_settings("cleanup.policy=delete,compact").await?;
    }
    Ok(())
}

/// A broker gets more new replicas than it may create at a time. That would hold up a larger cluster's other scripts.
pub(super) async fn many_partitions(s: &mut Script) -> Step {
    const COUNT: i32 = 210;
    if s.broker_ids().len() > 1 {
        return Err(End::NotDrawn("a single node"));
    }
    s.create_partitions(COUNT as usize).await?;
    for index in 0..COUNT {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    s.ok("a large topic", s.delete_topic()).await
}
