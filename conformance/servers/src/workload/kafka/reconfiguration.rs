//! Changes the settings of running brokers in ways that would disturb the scripts (KIP-226, KIP-402).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_wire::Str;
use highwater_wire::messages::join_group::request::JoinGroupRequestProtocol;
use highwater_wire::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, DescribeGroupsRequest, IncrementalAlterConfigsRequest,
    JoinGroupRequest, alter_configs,
};
use tokio::time::timeout;

use super::admin::TOPIC;
use super::client::{Client, Failure, TIMEOUT, check};
use super::commits::coordinator;
use super::scripts::{BROKER, DELETE, SET, TOPICS};
use super::topic_settings::{OF_BROKER, OF_CLUSTER, alter, compare, describe, values};
use super::topics::{NewTopic, create_topic};
use super::{Kafka, RETENTION_MINUTES};
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

const PER_ADDRESS: &str = "max.connections.per.ip";
const OVERRIDES: &str = "max.connections.per.ip.overrides";
const IN_TOTAL: &str = "max.connections";

/// Two limits. Kafka applies them to its controllers too, so they leave room for the connections of the nodes.
const FEW: usize = 40;
const MANY: usize = 80;

/// At `max.connections`, Kafka lets a new connection wait. One that is not served in this time counts as refused.
const QUEUED: Duration = Duration::from_millis(250);

/// The last version of JoinGroup that admits a member with its first request.
pub(super) const JOINS_AT_ONCE: i16 = 3;

struct Changes<'a, 'n> {
    kafka: &'a Kafka,
    nemesis: &'a mut Nemesis<'n, Op>,
    client: Client,
    /// The broker that gets settings of its own, and its id.
    node: Node,
    id: String,
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let (context, nodes) = (&kafka.shared.context, nemesis.all());
    let completed = if let Err(why) = is_possible(kafka, nemesis) {
        Err(why)
    } else {
        kafka.await_health(nemesis).await?;
        let (client, node, id) = (kafka.client("admin"), nodes[0], context.ids[&nodes[0]].to_string());
        let mut changes = Changes { kafka, nemesis, client, node, id };
        changes.play().await?
    };
    context.statuses.record_sequence("reconfiguration", completed.err());
    Ok(())
}

/// Whether the cluster is small, and takes settings from the suite.
pub(super) fn is_possible(kafka: &Kafka, nemesis: &Nemesis<'_, Op>) -> Completed {
    if nemesis.all().len() > 2 {
        Err(Reason::needs("a cluster with one or two nodes"))
    } else if !kafka.shared.support().is_current {
        Err("it needs the APIs of Kafka 4.1".into())
    } else if !kafka.shared.context.settings.contains_key(RETENTION_MINUTES) {
        Err(format!("the launch file does not pass {RETENTION_MINUTES} on").into())
    } else {
        Ok(())
    }
}

/// The client's address as brokers see it. They show it for the members of a group.
async fn own_address(client: &mut Client) -> Result<String, Failure> {
    let group_id = Str::from(format!("{}address-{}", client.shared.context.prefix, client.rng.u32(..)));
    let node = coordinator(client, &group_id).await?;
    let request = JoinGroupRequest {
        group_id: group_id.clone(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "address".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "address".into(), ..Default::default() }],
        ..Default::default()
    };
    check(client.ask(node, request, JOINS_AT_ONCE, 2 * TIMEOUT).await?.error_code)?;
    let request = DescribeGroupsRequest { groups: vec![group_id], ..Default::default() };
    let groups = client.ask(node, request, i16::MAX, TIMEOUT).await?.groups;
    let member = groups.iter().flat_map(|it| &it.members).next().ok_or_else(|| Failure::missing("member"))?;
    Ok(member.client_host.rsplit('/').next().unwrap_or_default().to_owned())
}

impl Changes<'_, '_> {
    async fn play(&mut self) -> Result<Completed, Stop> {
        let (client, node) = (&mut self.client, self.node);
        let versions = [
            client.version::<AlterConfigsRequest>(node, i16::MAX).await,
            client.version::<IncrementalAlterConfigsRequest>(node, i16::MAX).await,
            client.version::<DescribeConfigsRequest>(node, i16::MAX).await,
            client.version::<DescribeGroupsRequest>(node, i16::MAX).await,
            client.version::<JoinGroupRequest>(node, JOINS_AT_ONCE).await,
        ];
        if let Some(lack) = versions.into_iter().filter_map(Result::err).find(Failure::is_unsupported) {
            return Ok(Err(lack.to_string().into()));
        }
        self.change_defaults().await?;
        self.limit_connections().await.map(Ok)
    }

    /// Repeats a request until it succeeds.
    async fn require<R>(
        &mut self,
        what: &str,
        mut request: impl AsyncFnMut(&mut Client, Node) -> Result<R, Failure>,
    ) -> Result<R, Stop> {
        let attempt =
            async || request(&mut self.client, self.node).await.map_err(|failure| failure.to_string());
        self.nemesis.require(TOPICS, what, attempt).await
    }

    /// Changes the settings of the broker, or the defaults of the cluster.
    async fn alter(&mut self, source: i8, config_operation: i8, all: &[(&str, &str)]) -> Result<(), Stop> {
        let name = if source == OF_BROKER { self.id.clone() } else { String::new() };
        let alter = async |client: &mut Client, node| {
            alter(client, node, (BROKER, &name), config_operation, all).await
        };
        self.require("a change of the brokers' settings", alter).await
    }

    /// Removes the broker's settings with AlterConfigs, which replaces them all.
    async fn clear_broker(&mut self) -> Result<(), Stop> {
        let resource = alter_configs::request::AlterConfigsResource {
            resource_type: BROKER,
            resource_name: self.id.as_str().into(),
            configs: Vec::new(),
        };
        let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
        let replace = async |client: &mut Client, node| {
            let results = client.ask(node, request.clone(), i16::MAX, TIMEOUT).await?.responses;
            check(results.first().ok_or_else(|| Failure::missing("resource"))?.error_code)
        };
        self.require("the removal of a broker's settings", replace).await
    }

    /// Each default of topics is set for the cluster and then for one broker, and removed again.
    async fn change_defaults(&mut self) -> Result<(), Stop> {
        let create = async |client: &mut Client, node| {
            let name = format!("{}defaults-{}", client.shared.context.prefix, client.rng.u32(..));
            let topic =
                NewTopic { name, incarnation: 0, partitions: 1, replicas: 1, config: BTreeMap::new() };
            create_topic(client, node, &topic).await.map(|_| topic.name)
        };
        let topic = self.require("a new topic", create).await?;
        // A script that ended early may have left some.
        self.clear_broker().await?;
        self.alter(OF_CLUSTER, SET, &values(OF_CLUSTER)).await?;
        self.await_defaults(&topic, &[OF_CLUSTER]).await?;
        self.alter(OF_BROKER, SET, &values(OF_BROKER)).await?;
        self.await_defaults(&topic, &[OF_BROKER, OF_CLUSTER]).await?;
        self.alter(OF_CLUSTER, DELETE, &values(OF_CLUSTER)).await?;
        self.await_defaults(&topic, &[OF_BROKER]).await?;
        self.clear_broker().await?;
        self.await_defaults(&topic, &[]).await
    }

    /// Waits until each node describes the topic, itself and the cluster with the values of these sources.
    async fn await_defaults(&mut self, topic: &str, sources: &[i8]) -> Result<(), Stop> {
        let (context, client) = (&self.kafka.shared.context, &mut self.client);
        for node in self.nemesis.all() {
            let own =
                Vec::from_iter(sources.iter().copied().filter(|it| *it != OF_BROKER || node == self.node));
            let resources = [
                (context.ids[&node].to_string(), own.first().copied()),
                (String::new(), own.last().copied().filter(|it| *it == OF_CLUSTER)),
            ];
            let are_described = async || {
                let all = describe(client, node, TOPIC, topic).await.map_err(|it| it.to_string())?;
                compare(&all, &own, &[], &context.settings)?;
                for (name, source) in &resources {
                    let all = describe(client, node, BROKER, name).await.map_err(|it| it.to_string())?;
                    for (key, value) in values(source.unwrap_or(OF_CLUSTER)) {
                        let found = all.iter().find(|it| it.name == key && it.config_source <= OF_CLUSTER);
                        let found = found.map(|it| (it.value.as_deref(), it.config_source, it.read_only));
                        let expected = source.map(|source| (Some(value), source, false));
                        if found != expected {
                            return Err(format!(
                                "the broker {name:?} has {key} as {found:?} instead of {expected:?}"
                            ));
                        }
                    }
                }
                Ok(())
            };
            self.nemesis
                .require(TOPICS, &format!("n{node} to describe changed defaults"), are_described)
                .await?;
        }
        Ok(())
    }

    /// Each limit holds, an override counts only for its address, and closed connections make room.
    async fn limit_connections(&mut self) -> Result<(), Stop> {
        let address = self.require("a member's address", async |client, _| own_address(client).await).await?;
        let [few, many] = [FEW, MANY].map(|count| count.to_string());
        let overridden = format!("{address}:{many}");
        // No client has this address, which is reserved for examples.
        let limits = [(PER_ADDRESS, few.as_str()), (OVERRIDES, "192.0.2.1:1000")];
        self.alter(OF_CLUSTER, SET, &limits).await?;
        self.await_room(PER_ADDRESS, 1..=FEW, 2 * TIMEOUT).await?;
        self.alter(OF_BROKER, SET, &[(OVERRIDES, &overridden)]).await?;
        self.await_room(OVERRIDES, FEW + 1..=MANY, 2 * TIMEOUT).await?;
        // Among several, Kafka exempts the listener that brokers use.
        let has_one_listener = self.has_one_listener().await?;
        let need = (!has_one_listener).then(|| Reason::needs("a broker with one listener"));
        self.kafka.shared.context.statuses.record_sequence("total-connection-limit", need);
        if has_one_listener {
            self.alter(OF_BROKER, SET, &[(IN_TOTAL, &few)]).await?;
            self.await_room(IN_TOTAL, 1..=FEW, QUEUED).await?;
        }
        self.alter(OF_CLUSTER, DELETE, &limits).await?;
        self.alter(OF_BROKER, DELETE, &[(IN_TOTAL, ""), (OVERRIDES, "")]).await?;
        self.await_room("no limit", MANY + 1..=MANY + 1, 2 * TIMEOUT).await
    }

    /// A controller's listeners do not count.
    async fn has_one_listener(&mut self) -> Result<bool, Stop> {
        let id = self.id.clone();
        let all = self
            .require("a broker's listeners", async |client, node| describe(client, node, BROKER, &id).await)
            .await?;
        let names = |key: &str| {
            let list =
                all.iter().find(|it| it.name == key).and_then(|it| it.value.as_deref()).unwrap_or_default();
            list.split(',').filter_map(|it| it.trim().split(':').next()).collect::<Vec<_>>()
        };
        let of_controller = names("controller.listener.names");
        Ok(names("listeners").iter().filter(|name| !of_controller.contains(name)).count() <= 1)
    }

    /// Waits until the broker serves this many more connections at a time.
    async fn await_room(
        &mut self,
        limit: &str,
        room: RangeInclusive<usize>,
        wait: Duration,
    ) -> Result<(), Stop> {
        let (kafka, node) = (self.kafka, self.node);
        let has_room = async || {
            let mut served = Vec::new();
            while served.len() <= MANY {
                let Ok(Ok(connection)) = timeout(wait, kafka.client("crowd").connect(node)).await else {
                    break;
                };
                served.push(connection);
            }
            // Clients must not crowd the other nodes out of the quorum.
            let has_controller = limit == IN_TOTAL && kafka.shared.context.controllers.contains_key(&node);
            let peer = match has_controller {
                true => kafka.client("crowd").peer().connect(node).await.map(|it| it.close()),
                false => Ok(()),
            };
            served.iter().for_each(|connection| connection.close());
            peer.map_err(|failure| {
                format!("its controller listener fails while its client listener is full: {failure}")
            })?;
            let count = served.len();
            room.contains(&count).then_some(()).ok_or_else(|| format!("it serves {count} more, not {room:?}"))
        };
        self.nemesis.require(TOPICS, &format!("n{node} to admit connections under {limit}"), has_room).await
    }
}
