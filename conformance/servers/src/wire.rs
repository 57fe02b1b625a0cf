//! Queries nodes over the wire about partitions, replicas and the controller.
//!
//! | to observe | the suite sends |
//! |---|---|
//! | a node's view of a partition's leader, epoch, ISR and ELR | Metadata. While replicas are missing from the ISR, also DescribeTopicPartitions if the node supports it |
//! | a replica's log end | ListOffsets as a debugging tool, which may query any replica (replica id -2) |
//! | a replica's high watermark | Fetch as a consumer that may read from followers (KIP-392) |
//! | a node's view of the active controller | a Fetch of the metadata log, whose response always names the leader and epoch |
//! | the same, if only brokers are reachable or that Fetch is refused | DescribeQuorum, which a broker forwards. A controller that does not lead may name the leader |
//! | the same, without DescribeQuorum | Metadata, for its controller id |
//!
//! If Metadata has no leader epochs (before Kafka 2.1), the leader changes that the nodes report are counted
//! instead.
//!
//! A node that does not respond quickly gives no result, and the caller asks again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use highwater_client::{ClientError, Connection, ConnectionConfig, Connector};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::{PartitionView, ReplicaView};
use highwater_core::Uuid;
use highwater_wire::messages::describe_quorum::request::{PartitionData, TopicData};
use highwater_wire::messages::describe_topic_partitions::request::TopicRequest;
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic};
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::list_offsets::response::ListOffsetsPartitionResponse;
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::metadata::response::{MetadataResponseBroker, MetadataResponsePartition};
use highwater_wire::messages::{
    DescribeQuorumRequest, DescribeTopicPartitionsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
    MetadataResponse,
};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str};

use crate::Place;
use crate::client::name;
use crate::compat::{AllVersions, Dialect, LeaderCount};
use crate::settings::ClientSettings;

/// The response timeout for a node that has responded before.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// The initial timeout for a node that has not responded yet, because it is starting or nothing serves its
/// port. It doubles with each timeout.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(400);

/// The newest version of Fetch that identifies topics by name.
pub(crate) const FETCH_BY_NAME: i16 = 12;

/// The topic id for fetching the metadata log.
pub(crate) const METADATA_TOPIC: Uuid = Uuid(1);

/// The replica ids in ListOffsets for a consumer, and for a debugging tool that may query any replica.
pub(crate) const CONSUMER: i32 = -1;
pub(crate) const ANY_REPLICA: i32 = -2;

/// The special timestamps of ListOffsets.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;

/// The clause that an [invalid response](Connection::invalid_response) violates, and what it expects.
pub(crate) const VALID_RESPONSES: (&str, &str) =
    ("clients/protocol/1", "one valid response to each request, in order");

/// The listener of a node that a request is sent to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listener {
    Broker,
    Controller,
}

/// A node's address and connections.
#[derive(Debug)]
struct NodeConnections {
    /// Its id in the protocol.
    broker_id: i32,
    place: Place,
    broker: Option<Connection>,
    controller: Option<Connection>,
    timeout: Duration,
}

/// The connections to all nodes.
#[derive(Debug, Default)]
pub(crate) struct Wire {
    nodes: BTreeMap<Member, NodeConnections>,
    /// The nodes that are running and not paused. Set before each operation that may use any node.
    pub(crate) awake: Vec<Member>,
    pub(crate) settings: ClientSettings,
    pub(crate) connector: Connector,
    pub(crate) dialect: Dialect,
    /// The leader counts by topic, used if Metadata has no leader epochs.
    leaders: BTreeMap<String, LeaderCount>,
    /// The settings that the suite gave each topic.
    pub(crate) topic_settings: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether any node was killed, paused or cut off.
    pub(crate) is_disturbed: bool,
    /// The suffix of the scenario's group names.
    pub(crate) group_suffix: u32,
    /// Why the last look at a node's partition or replica gave no value.
    pub(crate) errors: BTreeMap<Member, String>,
    /// The connections that carried a Produce with `acks=0`. They stay open, since a broker may drop the requests of a closed one.
    pub(crate) unacknowledged: Vec<(Member, Connection)>,
    /// Whether an invalid response is a violation. Otherwise it counts as none, as from a node that is not ready.
    is_checking: bool,
}

/// # Errors
/// If the node has sent an invalid response on this connection.
pub(crate) fn check_responses(node: Member, connection: &Connection) -> Result<(), Fault> {
    let (clause, expected) = VALID_RESPONSES;
    connection.invalid_response().map_or(Ok(()), |found| {
        Err(Fault::Violated(format!("{clause}: found {node} sent {found}; expected {expected}")))
    })
}

/// A connection config with this timeout.
pub(crate) fn connection_config(wait: Duration) -> ConnectionConfig {
    ConnectionConfig { connect_timeout: wait, request_timeout: wait, ..ConnectionConfig::default() }
}

/// A DescribeQuorum request for the metadata log.
pub(crate) fn describe_quorum() -> DescribeQuorumRequest {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topic_name = Str::from_static("__cluster_metadata");
    DescribeQuorumRequest { topics: vec![TopicData { topic_name, partitions }] }
}

/// A Metadata request for one topic.
pub(crate) fn metadata_request(topic: &str, allow_auto_topic_creation: bool) -> MetadataRequest {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    MetadataRequest { topics, allow_auto_topic_creation, ..Default::default() }
}

impl Wire {
    /// Names the nodes in id order, so n1 has the lowest id.
    pub(crate) fn new(places: &BTreeMap<i32, Place>) -> Self {
        let connections = |(&id, place): (&i32, &Place)| NodeConnections {
            broker_id: id,
            place: place.clone(),
            broker: None,
            controller: None,
            timeout: FIRST_RESPONSE_TIMEOUT,
        };
        let seats = (1..=9).map(Member).zip(places.iter().map(connections)).collect();
        Self { nodes: seats, group_suffix: fastrand::u32(..), ..Self::default() }
    }

    /// All nodes.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.nodes.keys().copied().collect()
    }

    fn connections(&mut self, node: Member) -> Result<&mut NodeConnections, Fault> {
        let known = self.nodes.len();
        let unknown = || Fault::Unsupported(format!("{node}: there are {known} nodes"));
        self.nodes.get_mut(&node).ok_or_else(unknown)
    }

    /// Sets a node's id in the protocol.
    pub(crate) fn set_id(&mut self, node: Member, id: i32) -> Result<(), Fault> {
        self.connections(node)?.broker_id = id;
        Ok(())
    }

    /// A node's id in the protocol. Fails if the cluster has no such node.
    pub(crate) fn broker_id(&mut self, node: Member) -> Result<i32, Fault> {
        Ok(self.connections(node)?.broker_id)
    }

    /// Each node's id in the protocol, by its number.
    pub(crate) fn ids(&self) -> BTreeMap<i32, i32> {
        self.nodes.iter().map(|(node, connections)| (node.0.into(), connections.broker_id)).collect()
    }

    /// Brokers may choose their own ids. Identifies them by address, or by port if they spell their host
    /// differently.
    fn learn_ids(&mut self, brokers: &[MetadataResponseBroker]) {
        let ports: Vec<u16> = self.nodes.values().map(|connections| connections.place.broker).collect();
        for connections in self.nodes.values_mut() {
            let is_unique = ports.iter().filter(|port| **port == connections.place.broker).count() == 1;
            let is_it = |broker: &&MetadataResponseBroker| {
                (ports.len() == 1 && brokers.len() == 1)
                    || broker.port == i32::from(connections.place.broker)
                        && (is_unique || broker.host == connections.place.host)
            };
            if let Some(broker) = brokers.iter().find(is_it) {
                connections.broker_id = broker.node_id;
            }
        }
    }

    /// The node with this protocol id, or `None` for a negative id such as -1.
    pub(crate) fn member(&self, id: i32) -> Result<Option<Member>, Fault> {
        if id < 0 {
            return Ok(None);
        }
        let found = self.nodes.iter().find(|(_, connections)| connections.broker_id == id);
        let (member, _) =
            found.ok_or_else(|| Fault::Broken(format!("found node {id}, expected one of the cluster's")))?;
        Ok(Some(*member))
    }

    pub(crate) fn members_of(&self, ids: &[i32]) -> Result<Vec<Member>, Fault> {
        let members: Result<Vec<Option<Member>>, Fault> = ids.iter().map(|id| self.member(*id)).collect();
        let mut members: Vec<Member> = members?.into_iter().flatten().collect();
        members.sort();
        Ok(members)
    }

    /// Where clients reach a node.
    pub(crate) fn address(&mut self, node: Member) -> Result<String, Fault> {
        Ok(self.connections(node)?.place.broker_address())
    }

    pub(crate) fn controller_address(&mut self, node: Member) -> Result<String, Fault> {
        let address = self.connections(node)?.place.controller_address();
        address.ok_or_else(|| Fault::Unsupported(format!("{node} has no controller address")))
    }

    /// Drops the connections to a node that is down or paused.
    pub(crate) fn forget(&mut self, node: Member) {
        self.is_disturbed = true;
        if let Some(connections) = self.nodes.get_mut(&node) {
            (connections.broker, connections.controller, connections.timeout) =
                (None, None, FIRST_RESPONSE_TIMEOUT);
        }
    }

    /// Runs a step's requests. An invalid response ends them, and overrules their result.
    pub(crate) async fn checked<T>(
        &mut self,
        requests: impl AsyncFnOnce(&mut Self) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.is_checking = true;
        let result = requests(self).await;
        self.is_checking = false;
        for (node, NodeConnections { broker, controller, .. }) in &self.nodes {
            broker.iter().chain(controller).try_for_each(|connection| check_responses(*node, connection))?;
        }
        self.unacknowledged.iter().try_for_each(|(node, connection)| check_responses(*node, connection))?;
        result
    }

    /// Sends a request to a node's broker and returns its response.
    pub(crate) async fn ask<R: ApiRequest + Clone>(
        &mut self,
        node: Member,
        request: &R,
    ) -> Result<R::Response, NoResponse> {
        self.ask_in(node, request, i16::MAX, None).await
    }

    /// Like `ask`, with a version no higher than `highest` and an optional timeout.
    pub(crate) async fn ask_in<R: ApiRequest + Clone>(
        &mut self,
        node: Member,
        request: &R,
        highest: i16,
        wait: Option<Duration>,
    ) -> Result<R::Response, NoResponse> {
        self.send_to(node, Listener::Broker, request, highest, wait).await
    }

    pub(crate) async fn send_to<R: ApiRequest + Clone>(
        &mut self,
        node: Member,
        listener: Listener,
        request: &R,
        highest: i16,
        wait: Option<Duration>,
    ) -> Result<R::Response, NoResponse> {
        let connection = self.connect(node, listener).await?;
        let version = self.dialect.version::<R>(&connection, listener, highest)?;
        let wait = wait.unwrap_or(self.connections(node)?.timeout);
        let began = Instant::now();
        let answer = connection.submit(&AllVersions(request.clone()), version).await?.within(wait).await;
        let timed_out = began.elapsed() >= wait;
        let connections = self.connections(node)?;
        match &answer {
            _ if listener == Listener::Controller => {}
            Ok(_) => {
                connections.timeout = RESPONSE_TIMEOUT;
                self.dialect.answered(R::API_KEY);
            }
            Err(ClientError::InDoubt { because, .. }) => {
                connections.timeout = (2 * connections.timeout).min(RESPONSE_TIMEOUT);
                if self.dialect.is_on_trial(R::API_KEY, timed_out) {
                    // An invalid response may only show that the broker lacks the API, which the case's skip says.
                    self.connections(node)?.broker = None;
                    if self.serves(node).await {
                        self.dialect.unanswered(R::API_KEY, because);
                    }
                }
            }
            Err(_) => {}
        }
        Ok(answer?.0)
    }

    /// Returns the connection to a node, opening one if needed. A connection that timed out is closed.
    pub(crate) async fn connect(
        &mut self,
        node: Member,
        listener: Listener,
    ) -> Result<Connection, NoResponse> {
        let (connector, is_checking) = (self.connector.clone(), self.is_checking);
        let controller =
            (listener == Listener::Controller).then(|| self.controller_address(node)).transpose()?;
        let connections = self.connections(node)?;
        let (held, place) = match controller {
            Some(address) => (&mut connections.controller, address),
            None => (&mut connections.broker, connections.place.broker_address()),
        };
        if let Some(connection) = held.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(connection.clone());
        }
        held.iter().filter(|_| is_checking).try_for_each(|closed| check_responses(node, closed))?;
        let began = Instant::now();
        let opened =
            Connection::open_secured(&place, &connection_config(connections.timeout), &connector).await;
        if opened.is_err() && listener == Listener::Broker && began.elapsed() >= connections.timeout {
            connections.timeout = (2 * connections.timeout).min(RESPONSE_TIMEOUT);
        }
        let connection = held.insert(opened?).clone();
        if listener == Listener::Broker {
            self.dialect.learn(&connection);
        }
        Ok(connection)
    }

    /// Whether a node answers the one request that every broker supports.
    async fn serves(&mut self, node: Member) -> bool {
        let Ok(connection) = self.connect(node, Listener::Broker).await else { return false };
        connection.ask_for(&AllVersions(MetadataRequest::default()), i16::MAX, RESPONSE_TIMEOUT).await.is_ok()
    }

    /// Whether the suite knows where the node's controller listens.
    pub(crate) fn has_controller_port(&self) -> bool {
        self.nodes.values().any(|connections| connections.place.controller.is_some())
    }

    /// A node's view of partition 0 of a topic.
    pub(crate) async fn partition(
        &mut self,
        node: Member,
        topic: &str,
    ) -> Result<Option<PartitionView>, Fault> {
        let Some(found) = self.partition_metadata(node, topic).await? else { return Ok(None) };
        // Only a replica outside the ISR can be in the ELR.
        if found.isr_nodes.len() < found.replica_nodes.len()
            && self.dialect.has(ApiKey::DescribeTopicPartitions, 0)
        {
            let request = DescribeTopicPartitionsRequest {
                topics: vec![TopicRequest { name: topic.into() }],
                ..Default::default()
            };
            let answer = match self.ask(node, &request).await {
                Ok(answer) => answer,
                Err(NoResponse::Fault(fault)) => return Err(fault),
                Err(NoResponse::Asking(error)) => {
                    self.errors
                        .insert(node, format!("does not respond to DescribeTopicPartitions ({error})"));
                    return Ok(None);
                }
            };
            let mut partitions = answer.topics.into_iter().flat_map(|topic| topic.partitions);
            if let Some(found) = partitions.find(|found| found.partition_index == 0) {
                let elr = self.members_of(&found.eligible_leader_replicas.unwrap_or_default())?;
                return self.view((node, topic), found.leader_id, found.leader_epoch, &found.isr_nodes, elr);
            }
        }
        self.view((node, topic), found.leader_id, found.leader_epoch, &found.isr_nodes, Vec::new())
    }

    /// Partition 0 of a topic in a node's Metadata.
    pub(crate) async fn partition_metadata(
        &mut self,
        node: Member,
        topic: &str,
    ) -> Result<Option<MetadataResponsePartition>, Fault> {
        self.errors.remove(&node);
        let answer = self.metadata(node, Some(topic)).await;
        let Some(answer) = self.if_answered(node, ApiKey::Metadata, answer)? else { return Ok(None) };
        self.is_success(node, ApiKey::Metadata, answer.topics.first().map(|topic| topic.error_code));
        let mut partitions = answer.topics.into_iter().flat_map(|topic| topic.partitions);
        Ok(partitions.find(|found| found.partition_index == 0))
    }

    fn view(
        &mut self,
        (node, topic): (Member, &str),
        leader: i32,
        epoch: i32,
        isr: &[i32],
        elr: Vec<Member>,
    ) -> Result<Option<PartitionView>, Fault> {
        let (leader, isr) = (self.member(leader)?, self.members_of(isr)?);
        self.dialect.has_epochs |= epoch >= 0;
        let leader_epoch = match u64::try_from(epoch) {
            Ok(epoch) => epoch,
            // The broker has epochs, and this partition has none yet.
            Err(_) if self.dialect.has_epochs && leader.is_some() => return Ok(None),
            // With ZooKeeper, Kafka omits the epoch of a leaderless partition.
            Err(_) if self.dialect.has_epochs => 0,
            Err(_) => self.leaders.entry(topic.to_owned()).or_default().epoch(node, leader),
        };
        Ok(Some(PartitionView { leader, leader_epoch, isr, elr }))
    }

    /// Fetches a node's Metadata for the brokers and, optionally, one topic.
    pub(crate) async fn metadata(
        &mut self,
        node: Member,
        topic: Option<&str>,
    ) -> Result<MetadataResponse, NoResponse> {
        self.connect(node, Listener::Broker).await?;
        let mut request = metadata_request(topic.unwrap_or_default(), false);
        if topic.is_none() {
            request.topics = Some(Vec::new());
        } else if !self.dialect.has(ApiKey::Metadata, 4) {
            // Before version 4, naming a topic may create it. Null, or an empty list in version 0, requests
            // all topics.
            request.topics = (!self.dialect.has(ApiKey::Metadata, 1)).then(Vec::new);
        }
        let mut answer = self.ask(node, &request).await?;
        answer.topics.retain(|found| found.name.as_deref() == topic);
        self.learn_ids(&answer.brokers);
        Ok(answer)
    }

    /// The log end and high watermark of a node's own replica.
    pub(crate) async fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault> {
        // Read the log end last, so that it is never below the high watermark read before it.
        self.errors.remove(&node);
        let mut fetched = self.fetch(node, topic, 0, 1, "suite", 0).await;
        // The first records have been deleted.
        if matches!(&fetched, Ok(Some(it)) if ErrorCode(it.error_code) == ErrorCode::OFFSET_OUT_OF_RANGE)
            && let Ok(Some(start)) = self.list_offsets(node, topic, ANY_REPLICA, EARLIEST, -1).await
            && start.error_code == 0
        {
            fetched = self.fetch(node, topic, start.offset, 1, "suite", 0).await;
        }
        let Some(fetched) = self.if_answered(node, ApiKey::Fetch, fetched)? else { return Ok(None) };
        let end = self.list_offsets(node, topic, ANY_REPLICA, LATEST, -1).await;
        let Some(end) = self.if_answered(node, ApiKey::ListOffsets, end)? else { return Ok(None) };
        let mut known = |api, found: Option<(i16, i64)>| {
            let is_success = self.is_success(node, api, found.map(|(code, _)| code));
            found.filter(|_| is_success).and_then(|(_, offset)| u64::try_from(offset).ok())
        };
        Ok(Some(ReplicaView {
            high_watermark: known(ApiKey::Fetch, fetched.map(|it| (it.error_code, it.high_watermark))),
            log_end: known(ApiKey::ListOffsets, end.map(|it| (it.error_code, it.offset))),
        }))
    }

    /// Like [`if_any`], but keeps the cause in `errors`.
    fn if_answered<T>(
        &mut self,
        node: Member,
        api: ApiKey,
        response: Result<T, NoResponse>,
    ) -> Result<Option<T>, Fault> {
        if let Err(why) = &response {
            self.errors.insert(node, format!("does not respond to {} ({why})", api.name()));
        }
        if_any(response)
    }

    /// Whether a partition's error code means success, and otherwise adds it to `errors`. `None` stands for a
    /// response that omits the partition.
    pub(crate) fn is_success(&mut self, node: Member, api: ApiKey, code: Option<i16>) -> bool {
        let error = match code {
            Some(0) => return true,
            Some(code) => format!("responds to {} with {}", api.name(), name(ErrorCode(code))),
            None => format!("omits the partition from its response to {}", api.name()),
        };
        let errors = self.errors.entry(node).or_default();
        if !errors.contains(&error) {
            errors.extend([if errors.is_empty() { "" } else { ", and " }, &error]);
        }
        false
    }

    /// Looks up an offset of partition 0 on a node.
    pub(crate) async fn list_offsets(
        &mut self,
        node: Member,
        topic: &str,
        replica_id: i32,
        timestamp: i64,
        current_leader_epoch: i32,
    ) -> Result<Option<ListOffsetsPartitionResponse>, NoResponse> {
        let partitions = vec![ListOffsetsPartition { partition_index: 0, current_leader_epoch, timestamp }];
        let mut request = ListOffsetsRequest {
            replica_id,
            topics: vec![ListOffsetsTopic { name: topic.into(), partitions }],
            ..Default::default()
        };
        loop {
            let answer = self.ask(node, &request).await?;
            let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
            let code = ErrorCode(found.as_ref().map_or(0, |found| found.error_code));
            if request.replica_id == CONSUMER || !code.is_error() || code.is_retriable() {
                return Ok(found);
            }
            // A broker without replication may support only consumers.
            request.replica_id = CONSUMER;
        }
    }

    /// Fetches from partition 0 as a consumer, letting the broker wait up to `max_wait_ms` for records.
    /// Followers respond too.
    pub(crate) async fn fetch(
        &mut self,
        node: Member,
        topic: &str,
        fetch_offset: i64,
        bytes: i32,
        rack: &str,
        max_wait_ms: i32,
    ) -> Result<Option<Fetched>, NoResponse> {
        let partition = FetchPartition { fetch_offset, partition_max_bytes: bytes, ..Default::default() };
        let topic = FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: max_wait_ms.min(1),
            max_bytes: bytes,
            rack_id: rack.into(),
            topics: vec![topic],
            ..Default::default()
        };
        let answer = self.ask_in(node, &request, FETCH_BY_NAME, None).await?;
        if answer.error_code != 0 {
            return Ok(Some(Fetched { error_code: answer.error_code, ..Default::default() }));
        }
        Ok(answer.responses.into_iter().flat_map(|topic| topic.partitions).next())
    }

    /// The active controller and its epoch, according to a node. Fails with [`Fault::Unsupported`] if no
    /// broker is ever the controller.
    pub(crate) async fn controller(&mut self, node: Member) -> Result<Option<(Member, i32)>, Fault> {
        if self.connections(node)?.place.controller.is_some() {
            return self.controller_by_fetch(node).await;
        } else if !self.has_controller_port() {
            return self.controller_by_quorum(node, Listener::Broker).await;
        }
        // A node that is only a broker would forward the question, and wait for as long as it is cut off.
        for other in self.members() {
            if self.connections(other)?.place.controller.is_some()
                && let Some(known) = self.controller_by_fetch(other).await?
            {
                return Ok(Some(known));
            }
        }
        Ok(None)
    }

    async fn controller_by_fetch(&mut self, node: Member) -> Result<Option<(Member, i32)>, Fault> {
        let partition = FetchPartition {
            current_leader_epoch: 1,
            last_fetched_epoch: 0,
            partition_max_bytes: 1,
            ..Default::default()
        };
        let topic =
            FetchTopic { topic_id: METADATA_TOPIC, partitions: vec![partition], ..Default::default() };
        let request = FetchRequest { max_bytes: 1, topics: vec![topic], ..Default::default() };
        let answer = match self.send_to(node, Listener::Controller, &request, i16::MAX, None).await {
            Ok(answer) => answer,
            Err(NoResponse::Asking(ClientError::Unsupported { .. })) => {
                return self.controller_by_quorum(node, Listener::Broker).await;
            }
            Err(silence) => return if_any(Err(silence)),
        };
        let partition = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(partition) = partition else {
            // This controller does not accept fetches from unknown nodes.
            return self.controller_by_quorum(node, Listener::Controller).await;
        };
        let known = partition.current_leader;
        Ok(self.member(known.leader_id)?.map(|leader| (leader, known.leader_epoch)))
    }

    /// Finds the controller with DescribeQuorum. A broker forwards the request. A controller may name the
    /// leader even if it refuses the request.
    async fn controller_by_quorum(
        &mut self,
        node: Member,
        listener: Listener,
    ) -> Result<Option<(Member, i32)>, Fault> {
        let answer = match self.send_to(node, listener, &describe_quorum(), i16::MAX, None).await {
            Ok(answer) => answer,
            Err(NoResponse::Asking(ClientError::Unsupported { .. })) => {
                return self.controller_by_metadata(node).await;
            }
            Err(silence) => return if_any(Err(silence)),
        };
        let partition = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
        // No quorum has a leader in epoch 0, so a refusal with that epoch carries no information.
        let Some(found) = partition.filter(|found| found.leader_epoch > 0) else {
            let is_stub = listener == Listener::Broker && !self.dialect.has_quorum;
            return if is_stub { self.controller_by_metadata(node).await } else { Ok(None) };
        };
        self.dialect.has_quorum = true;
        Ok(self.controlling(found.leader_id)?.map(|leader| (leader, found.leader_epoch)))
    }

    /// Finds the controller in Metadata, as brokers without KRaft report it. They give no epoch.
    async fn controller_by_metadata(&mut self, node: Member) -> Result<Option<(Member, i32)>, Fault> {
        let Some(answer) = if_any(self.metadata(node, None).await)? else { return Ok(None) };
        Ok(self.controlling(answer.controller_id)?.map(|leader| (leader, 0)))
    }

    /// The broker with the controller's id.
    fn controlling(&mut self, id: i32) -> Result<Option<Member>, Fault> {
        let found =
            self.nodes.iter().find(|(_, connections)| connections.broker_id == id).map(|(member, _)| *member);
        self.dialect.has_controller |= found.is_some();
        if !self.dialect.has_controller {
            return Err(Fault::Unsupported(
                "the cluster names none of its brokers as the controller".to_owned(),
            ));
        }
        Ok(found)
    }
}

/// Why there is no response.
#[derive(Debug)]
pub(crate) enum NoResponse {
    /// The request was sent, or sending it failed.
    Asking(ClientError),
    /// The request could not even be attempted.
    Fault(Fault),
}

impl From<ClientError> for NoResponse {
    fn from(error: ClientError) -> Self {
        Self::Asking(error)
    }
}

impl From<Fault> for NoResponse {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// The fault says whether a response may come another time, or never will.
impl From<NoResponse> for Fault {
    fn from(silence: NoResponse) -> Self {
        match silence {
            NoResponse::Fault(fault) => fault,
            NoResponse::Asking(ClientError::Unsupported { api, .. }) => {
                Self::Unsupported(format!("the broker has no {api}"))
            }
            NoResponse::Asking(error) => Self::InDoubt(error.to_string()),
        }
    }
}

/// Treats a missing response as `None` instead of a fault, since the node may be starting or stopping.
pub(crate) fn if_any<T>(response: Result<T, NoResponse>) -> Result<Option<T>, Fault> {
    match response.map_err(Fault::from) {
        Err(Fault::InDoubt(_)) => Ok(None),
        response => response.map(Some),
    }
}

impl std::fmt::Display for NoResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Asking(error) => write!(f, "{error}"),
            Self::Fault(fault) => write!(f, "{fault}"),
        }
    }
}
