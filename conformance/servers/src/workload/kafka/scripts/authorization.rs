//! Scripts that send each request under each permission of an [authorizer](crate::workload::kafka::authorizer).
//!
//! A request that is allowed may fail for any other reason, so most name a member or a producer that does not exist.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::acl::AclOperation::{
    self, All, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write,
};
use highwater_wire::acl::AclPermissionType::{Allow, Deny};
use highwater_wire::acl::ResourceType::{self, Cluster, Group, Topic, TransactionalId};
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::describe_topic_partitions::request::{Cursor, TopicRequest};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{
    AlterConfigsRequest, ConsumerGroupHeartbeatRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, DescribeClientQuotasRequest, DescribeGroupsRequest, DescribeTopicPartitionsRequest,
    DescribeTransactionsRequest, FindCoordinatorRequest, IncrementalAlterConfigsRequest,
    ListTransactionsRequest, MetadataRequest, ProduceRequest, alter_configs,
};
use highwater_wire::{ErrorCode, Uuid};

use super::acls::Acl;
use super::cluster::BROKER;
use super::groups::Member;
use super::records::BY_NAME;
use super::requests::Request;
use super::script::{Boxed, LONG_MS, Script};
use super::topics::{SET, creating};
use super::transactions::Producer;
use crate::workload::kafka::AUTO_CREATION;
use crate::workload::kafka::admin::{GROUP, TOPIC};
use crate::workload::kafka::commits::{GROUP_KEY, TRANSACTION_KEY};
use crate::workload::kafka::topic_settings::{altering, describing};
use crate::workload::scripts::{Step, same, wrong};

/// Stands for the highest version of a request.
const NEWEST: i16 = i16::MAX;

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

const DENIALS: [(ResourceType, ErrorCode); 4] = [
    (Topic, DENIED),
    (Group, ErrorCode::GROUP_AUTHORIZATION_FAILED),
    (TransactionalId, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
    (Cluster, ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
];

/// The ACLs of one of a script's resources. The others have none, and are open.
#[derive(Debug, Clone, Copy)]
struct Permissions {
    resource: ResourceType,
    allowed: AclOperation,
    denied: Option<AclOperation>,
}

impl Permissions {
    /// Each operation alone, all but each, and none.
    fn each(resource: ResourceType) -> impl Iterator<Item = Self> {
        let alone = resource.operations().iter().map(|it| (*it, None));
        let all_but = resource.operations().iter().chain(&[All]).map(|it| (All, Some(*it)));
        alone.chain(all_but).map(move |(allowed, denied)| Self { resource, allowed, denied })
    }

    fn allows(self, operation: AclOperation) -> bool {
        let implies = match operation {
            Describe => [Read, Write, Delete, Alter].contains(&self.allowed),
            DescribeConfigs => self.allowed == AlterConfigs,
            _ => false,
        };
        (implies || [All, operation].contains(&self.allowed))
            && self.denied.is_none_or(|it| it != All && it != operation)
    }

    /// As a response gives them.
    fn bits(self) -> i32 {
        self.resource.operations().iter().filter(|it| self.allows(**it)).map(|it| 1 << *it as i8).sum()
    }

    fn step(self, what: &str) -> String {
        match self.denied {
            Some(denied) => format!("{what} if a {} denies {denied}", self.resource),
            None => format!("{what} if a {} allows only {}", self.resource, self.allowed),
        }
    }

    async fn apply(self, s: &mut Script) -> Step {
        let acls = [(Allow, self.allowed)].into_iter().chain(self.denied.map(|it| (Deny, it)));
        let name = s.name.clone();
        let acls = acls.map(|(permission, operation)| Acl::new(permission, operation, self.resource, &name));
        s.set_acls(&[&name], &Vec::from_iter(acls)).await
    }

    /// Sends a request that needs this operation, in each of these versions.
    #[inline(never)]
    fn require<'a, R: Request>(
        self,
        s: &'a mut Script,
        operation: AclOperation,
        versions: &'a [i16],
        request: R,
    ) -> Boxed<'a, ()> {
        Box::pin(async move {
            for version in versions.iter().map(|it| R::HIGHEST.min(*it)) {
                let step = self.step(&format!("{:?} up to v{version}", R::API_KEY));
                let node = s.client.any_node();
                s.version = Some(version);
                let Some((code, _)) = s.once(node, request.clone(), LONG_MS).await? else {
                    s.attempt.note_disconnection();
                    return Err(wrong(&step, &"no response", &"a response"));
                };
                self.judge(&step, operation, code)?;
            }
            Ok(())
        })
    }

    fn judge(self, step: &str, operation: AclOperation, code: ErrorCode) -> Step {
        let found = DENIALS.iter().find(|it| it.1 == code).map(|it| it.0);
        match (self.allows(operation), found) {
            (true, None) => Ok(()),
            (false, Some(resource)) if resource == self.resource => Ok(()),
            (true, _) => Err(wrong(step, &format_args!("{code}"), &format_args!("no denial"))),
            (false, _) => {
                Err(wrong(step, &format_args!("{code}"), &format_args!("a denial of the {}", self.resource)))
            }
        }
    }

    /// Only a client that may describe the topic learns its id from its name, or its name from its id.
    async fn try_references(self, s: &mut Script) -> Step {
        let (name, id, is_visible) = (s.name.clone(), s.partition.id, self.allows(Describe));
        for (by_id, given_name, given_id) in [(false, Some(name.clone()), Uuid::ZERO), (true, None, id)] {
            let topic = MetadataRequestTopic { name: given_name.clone(), topic_id: given_id };
            let step = self.step(if by_id { "a topic's id" } else { "a topic's name" });
            let request = MetadataRequest { topics: Some(vec![topic]), ..s.metadata() };
            let it = s.gets(&step, request, if is_visible { ErrorCode::NONE } else { DENIED }).await?;
            same(
                &format!("the name, id and presence of partitions in Metadata for {step}"),
                (it.name, it.topic_id, !it.partitions.is_empty()),
                if is_visible {
                    (Some(name.clone()), id, true)
                } else {
                    (given_name.clone(), given_id, false)
                },
            )?;
            // A deletion by name also needs Describe.
            if self.allows(Delete) && (by_id || is_visible) {
                continue;
            }
            let topics = vec![DeleteTopicState { name: given_name, topic_id: given_id }];
            let all = s.whole(&step, DeleteTopicsRequest { topics, ..s.delete_topic() }).await?.responses;
            same(
                &format!("the error, name and id in DeleteTopics for {step}"),
                Vec::from_iter(all.into_iter().map(|it| (it.error_code, it.name, it.topic_id))),
                vec![(DENIED.0, (is_visible || !by_id).then(|| name.clone()), given_id)],
            )?;
        }
        let cursor = Some(Cursor { topic_name: name.clone(), partition_index: 0 });
        let request =
            DescribeTopicPartitionsRequest { topics: Vec::new(), response_partition_limit: 1, cursor };
        let listed = s.whole("all topics", request).await?.topics;
        let own = listed.iter().find(|it| it.name.as_ref() == Some(&name));
        let found = own.map(|it| it.topic_authorized_operations);
        same(&self.step("the operations on a page of all topics"), found, is_visible.then(|| self.bits()))
    }

    /// Each way to read or change its settings. Nothing is changed.
    async fn try_settings(
        self,
        s: &mut Script,
        resource_type: i8,
        name: &str,
        setting: (&str, &str),
    ) -> Step {
        self.require(s, DescribeConfigs, &[1, NEWEST], describing(resource_type, name, None)).await?;
        let incremental = altering((resource_type, name), SET, &[setting]);
        let incremental = IncrementalAlterConfigsRequest { validate_only: true, ..incremental };
        self.require(s, AlterConfigs, &[NEWEST], incremental).await?;
        let resource_name = name.into();
        let resource = alter_configs::request::AlterConfigsResource {
            resource_type,
            resource_name,
            configs: Vec::new(),
        };
        self.require(
            s,
            AlterConfigs,
            &[NEWEST],
            AlterConfigsRequest { resources: vec![resource], validate_only: true },
        )
        .await
    }
}

impl Script {
    fn find(&self, key_type: i8) -> FindCoordinatorRequest {
        FindCoordinatorRequest { key_type, coordinator_keys: vec![self.name.clone()], ..Default::default() }
    }

    fn stranger(&self) -> Member {
        let mut member = Member::new(self, None);
        member.join.member_id = "stranger".into();
        member
    }

    fn strange_heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest { member_epoch: 7, ..self.first_heartbeat() }
    }

    async fn lift_acls(&mut self) -> Step {
        self.set_acls(&[&self.name.clone()], &[]).await
    }
}

/// No coordinator has given this id out.
fn strange_producer() -> Producer {
    Producer { id: i64::MAX - 1, ..Producer::default() }
}

pub(super) async fn topic_permissions(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    let (name, producer, mut written) = (s.name.clone(), strange_producer(), 0);
    let mut group = s.other("group");
    group.ok("an offset", group.commit(1, "")).await?;
    // The group must exist, and keep its offset.
    let mut delete_offset = group.delete_offset();
    delete_offset.topics[0].partitions[0].partition_index = 1;
    for it in Permissions::each(Topic) {
        it.apply(s).await?;
        it.require(s, Write, &[3, 12, NEWEST], s.produce_one("k")).await?;
        written += 3 * i64::from(it.allows(Write));
        it.require(s, Read, &[4, 12, NEWEST], s.fetch(0)).await?;
        it.require(s, Read, &[NEWEST], s.describe_producers()).await?;
        it.require(s, Describe, &[1, NEWEST], s.look_up(LATEST, -1)).await?;
        it.require(s, Delete, &[NEWEST], s.delete_records(0)).await?;
        it.require(s, Describe, &[4, NEWEST], s.metadata()).await?;
        let topics = vec![TopicRequest { name: name.clone() }];
        it.require(s, Describe, &[NEWEST], DescribeTopicPartitionsRequest { topics, ..Default::default() })
            .await?;
        it.try_settings(s, TOPIC, &name, ("retention.ms", "-1")).await?;
        it.require(s, Alter, &[NEWEST], CreatePartitionsRequest { validate_only: true, ..s.extend(3, None) })
            .await?;
        it.require(
            s,
            Create,
            &[NEWEST],
            CreateTopicsRequest { validate_only: true, ..creating(s.topic(1, 1, &[])) },
        )
        .await?;

        it.require(s, Read, &[2, 9, NEWEST], s.commit(1, "")).await?;
        it.require(s, Describe, &[1, 7, 9, NEWEST], s.fetch_offset(false)).await?;
        it.require(s, Read, &[NEWEST], delete_offset.clone()).await?;
        it.require(s, Describe, &[NEWEST], s.strange_heartbeat()).await?;
        it.require(s, Write, &[NEWEST], producer.add(s)).await?;
        it.require(s, Read, &[3, NEWEST], producer.commit(s, 1)).await?;
        if !it.allows(Delete) {
            it.require(s, Delete, &[5, NEWEST], s.delete_topic()).await?;
        }
        it.try_references(s).await?;

        let all = MetadataRequest { topics: None, include_topic_authorized_operations: true, ..s.metadata() };
        let listed =
            s.whole("all topics", all).await?.topics.into_iter().find(|it| it.name.as_ref() == Some(&name));
        let found = listed.map(|it| it.topic_authorized_operations);
        same(&it.step("the listed operations"), found, it.allows(Describe).then(|| it.bits()))?;
        let offsets = Vec::from_iter(it.allows(Describe).then_some(1));
        same(&it.step("all offsets of a group"), group.offsets().await?, offsets)?;
    }
    s.lift_acls().await?;
    same("the end of a log after denied writes", s.offset(LATEST).await?, written)?;
    s.ok("a topic without ACLs", s.delete_topic()).await
}

/// A denial comes before the lookup, so it does not show that a topic is missing. It also keeps Metadata from creating one.
pub(super) async fn missing_topic_permissions(s: &mut Script) -> Step {
    s.needs_setting(AUTO_CREATION)?;
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    for it in Permissions::each(Topic) {
        it.apply(s).await?;
        it.require(s, Write, &[BY_NAME], s.produce_one("k")).await?;
        it.require(s, Read, &[BY_NAME], s.fetch(0)).await?;
        it.require(s, Read, &[NEWEST], s.describe_producers()).await?;
        it.require(s, Describe, &[NEWEST], s.look_up(LATEST, -1)).await?;
        it.require(s, Delete, &[NEWEST], s.delete_records(0)).await?;

        let (step, code) = (it.step("a missing topic"), if it.allows(Describe) { unknown } else { DENIED });
        s.gets(&step, s.metadata(), code).await?;
        s.version = Some(5);
        s.gets(&step, s.delete_topic(), code).await?;
        if !(it.allows(Describe) && it.allows(Create)) {
            let request = MetadataRequest { allow_auto_topic_creation: true, ..s.metadata() };
            s.gets(&it.step("a creation on demand"), request, DENIED).await?;
        }
        if it.allows(Create) {
            let request = CreateTopicsRequest { validate_only: true, ..creating(s.topic(1, 1, &[])) };
            let new = s.ok(&step, request).await?;
            same(
                &it.step("the error and presence of a new topic's settings"),
                (new.topic_config_error_code, new.configs.is_some_and(|all| !all.is_empty())),
                if it.allows(DescribeConfigs) { (0, true) } else { (DENIED.0, false) },
            )?;
        }
    }
    s.lift_acls().await?;
    s.gets("a topic whose creation was denied", s.metadata(), unknown).await.map(drop)
}

pub(super) async fn group_permissions(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let (name, member, producer) = (s.name.clone(), s.stranger(), strange_producer());
    for it in Permissions::each(Group) {
        s.lift_acls().await?;
        s.ok("an offset", s.commit(1, "")).await?;
        it.apply(s).await?;
        it.require(s, Describe, &[NEWEST], s.find(GROUP_KEY)).await?;
        it.require(s, Read, &[2, NEWEST], member.join.clone()).await?;
        it.require(s, Read, &[NEWEST], member.sync(&[])).await?;
        it.require(s, Read, &[NEWEST], member.heartbeat()).await?;
        it.require(s, Read, &[2, NEWEST], member.leave()).await?;
        it.require(s, Read, &[NEWEST], s.strange_heartbeat()).await?;
        it.require(s, Describe, &[NEWEST], s.describe_consumer_group()).await?;
        it.require(s, Describe, &[0, NEWEST], s.describe_group()).await?;
        it.require(s, Describe, &[1, 7, 9, NEWEST], s.fetch_offset(false)).await?;
        it.require(s, Read, &[2, 9, NEWEST], s.commit(2, "")).await?;
        it.require(s, Read, &[NEWEST], producer.add_group(s)).await?;
        it.require(s, Read, &[3, NEWEST], producer.commit(s, 3)).await?;
        it.try_settings(s, GROUP, &name, ("consumer.session.timeout.ms", "50000")).await?;
        if it.allows(Describe) {
            let request = DescribeGroupsRequest { include_authorized_operations: true, ..s.describe_group() };
            same(
                &it.step("the operations"),
                s.ok("a group", request).await?.authorized_operations,
                it.bits(),
            )?;
        }
        it.require(s, Delete, &[NEWEST], s.delete_offset()).await?;
        it.require(s, Delete, &[NEWEST], s.delete_group()).await?;

        s.lift_acls().await?;
        let offsets = Vec::from_iter((!it.allows(Delete)).then(|| 1 + i64::from(it.allows(Read))));
        same(&it.step("the offsets after a commit and a deletion"), s.offsets().await?, offsets)?;
    }
    Ok(())
}

pub(super) async fn transaction_permissions(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    Producer::newest(s).await?;
    let (name, producer) = (s.name.clone(), strange_producer());
    for it in Permissions::each(TransactionalId) {
        it.apply(s).await?;
        it.require(s, Describe, &[NEWEST], s.find(TRANSACTION_KEY)).await?;
        it.require(s, Write, &[0, NEWEST], s.init(LONG_MS, (-1, -1))).await?;
        it.require(s, Write, &[NEWEST], producer.add(s)).await?;
        it.require(s, Write, &[NEWEST], producer.add_group(s)).await?;
        it.require(s, Write, &[3, NEWEST], producer.commit(s, 1)).await?;
        let (write, end): (ProduceRequest, _) = (producer.next_write(s, "k"), producer.decision(s, true));
        it.require(s, Write, &[NEWEST], write).await?;
        it.require(s, Write, &[3, NEWEST], end).await?;
        let describe = DescribeTransactionsRequest { transactional_ids: vec![name.clone()] };
        it.require(s, Describe, &[NEWEST], describe).await?;

        s.node = Some(s.client.any_node());
        let all = s.ok("all transactions", ListTransactionsRequest::default()).await?.transaction_states;
        let is_listed = all.iter().any(|it| it.transactional_id == name);
        same(&it.step("whether it is listed"), is_listed, it.allows(Describe))?;
    }
    s.lift_acls().await
}

/// The cluster allows only what the node and the suite need.
pub(super) async fn cluster_permissions(s: &mut Script) -> Step {
    let it = Permissions { resource: Cluster, allowed: Alter, denied: None };
    let id = s.id_of(s.client.shared.context.nodes()[0]).to_string();
    // A broker that has this ACL has the cluster's too.
    Permissions { resource: Topic, ..it }.apply(s).await?;
    it.require(s, DescribeConfigs, &[NEWEST], DescribeClientQuotasRequest::default()).await?;
    it.try_settings(s, BROKER, &id, ("log.retention.ms", "-1")).await?;
    it.try_settings(s, BROKER, "", ("log.retention.ms", "-1")).await?;
    it.require(s, Describe, &[NEWEST], Acl::any(&s.name).query()).await
}
