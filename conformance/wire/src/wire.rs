//! What is asked of nodes over the wire: what they say of partitions, replicas and the controller.
//!
//! | seen | asked |
//! |---|---|
//! | leader, epoch, ISR, ELR of a partition, as a node knows it | Metadata; DescribeTopicPartitions, if the node has it, while replicas are missing from the ISR |
//! | end of a replica's log | ListOffsets as the tool that looks at any replica (replica id -2) |
//! | high watermark of a replica | Fetch as a consumer that may read of followers (KIP-392) |
//! | active controller as a node knows it | a Fetch of the metadata log, whose answer names leader and epoch, whatever else it says |
//! | the same, where only brokers can be reached, or that is refused | DescribeQuorum, which a broker hands on; a controller that does not lead may name who does |
//! | the same, without DescribeQuorum | Metadata's controller id |
//!
//! Where Metadata has no leader epochs (before Kafka 2.1), the changes of leader that the nodes report are counted instead.
//!
//! A node that does not answer soon has said nothing: who asks asks again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use highwater_client::{ClientError, Connection, ConnectionConfig};
use highwater_conformance::scenario::Member;
use highwater_conformance::target::Fault;
use highwater_conformance::target::cluster::{PartitionView, ReplicaView};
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
use highwater_wire::{Api, ErrorCode, Request, Str};

use crate::Place;
use crate::compat::{Broad, Dialect, LeaderCount};
use crate::settings::ClientSettings;

/// How long a node that has answered before may take to answer.
const PATIENCE: Duration = Duration::from_millis(2_000);

/// How long one may take at first that has not: it starts, or it is a port at which nobody answers yet. It doubles with each time-out.
const IMPATIENCE: Duration = Duration::from_millis(400);

/// The newest version of Fetch that names topics by name.
pub(crate) const FETCH_BY_NAME: i16 = 12;

/// A topic's id, in Fetch of the metadata log.
pub(crate) const METADATA_TOPIC: Uuid = Uuid(1);

/// Who asks in ListOffsets: a consumer, and a tool that looks at any replica.
pub(crate) const CONSUMER: i32 = -1;
pub(crate) const ANY_REPLICA: i32 = -2;

/// What ListOffsets is asked for.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;

/// The listener of a node that a request is sent to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listener {
    Broker,
    Controller,
}

/// A node as it is reached.
#[derive(Debug)]
struct Seat {
    /// The id under which the suite started it.
    id: i32,
    /// The id that it has in the protocol.
    broker_id: i32,
    place: Place,
    broker: Option<Connection>,
    controller: Option<Connection>,
    patience: Duration,
}

/// All nodes as they are reached.
#[derive(Debug)]
pub(crate) struct Wire {
    seats: BTreeMap<Member, Seat>,
    pub(crate) settings: ClientSettings,
    pub(crate) dialect: Dialect,
    /// By topic, where Metadata has no leader epochs.
    leaders: BTreeMap<String, LeaderCount>,
    /// By topic, the settings that the suite gave it.
    pub(crate) topic_settings: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether any node was killed, paused or cut off.
    pub(crate) is_disturbed: bool,
    /// What the names of the scenario's groups end in.
    pub(crate) group_suffix: u32,
}

/// How a connection is made that waits so long.
pub(crate) fn connection_config(wait: Duration) -> ConnectionConfig {
    ConnectionConfig { connect_timeout: wait, request_timeout: wait, ..ConnectionConfig::default() }
}

/// Asks what the quorum is like.
pub(crate) fn describe_quorum() -> DescribeQuorumRequest {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topic_name = Str::from_static("__cluster_metadata");
    DescribeQuorumRequest { topics: vec![TopicData { topic_name, partitions }] }
}

impl Wire {
    /// Nodes by the order of their ids: n1 is the lowest.
    pub(crate) fn new(places: &BTreeMap<i32, Place>) -> Self {
        let seat = |(&id, place): (&i32, &Place)| Seat {
            id,
            broker_id: id,
            place: place.clone(),
            broker: None,
            controller: None,
            patience: IMPATIENCE,
        };
        let members = (1..=9).map(Member);
        Self {
            seats: members.zip(places.iter().map(seat)).collect(),
            settings: ClientSettings::default(),
            dialect: Dialect::default(),
            leaders: BTreeMap::new(),
            topic_settings: BTreeMap::new(),
            is_disturbed: false,
            group_suffix: fastrand::u32(..),
        }
    }

    /// All of them.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.seats.keys().copied().collect()
    }

    fn seat(&mut self, node: Member) -> Result<&mut Seat, Fault> {
        let known = self.seats.len();
        self.seats
            .get_mut(&node)
            .ok_or_else(|| Fault::Unsupported(format!("{node}: there are {known} nodes")))
    }

    /// The id of a node.
    pub(crate) fn id(&self, node: Member) -> Result<i32, Fault> {
        let seat = self.seats.get(&node);
        let known = self.seats.len();
        seat.map(|seat| seat.id).ok_or_else(|| Fault::Unsupported(format!("{node}: there are {known} nodes")))
    }

    /// Sets the id of a node in the protocol.
    pub(crate) fn set_id(&mut self, node: Member, id: i32) -> Result<(), Fault> {
        self.seat(node)?.broker_id = id;
        Ok(())
    }

    /// The id that a node has in the protocol.
    pub(crate) fn broker_id(&self, node: Member) -> Result<i32, Fault> {
        self.seats.get(&node).map_or_else(|| self.id(node), |seat| Ok(seat.broker_id))
    }

    /// Brokers may choose their own ids. They are known by their addresses, or by their ports if they spell their hosts otherwise.
    fn learn_ids(&mut self, brokers: &[MetadataResponseBroker]) {
        let ports: Vec<u16> = self.seats.values().map(|seat| seat.place.broker).collect();
        for seat in self.seats.values_mut() {
            let is_unique = ports.iter().filter(|port| **port == seat.place.broker).count() == 1;
            let is_it = |broker: &&MetadataResponseBroker| {
                (ports.len() == 1 && brokers.len() == 1)
                    || broker.port == i32::from(seat.place.broker)
                        && (is_unique || broker.host == seat.place.host)
            };
            if let Some(broker) = brokers.iter().find(is_it) {
                seat.broker_id = broker.node_id;
            }
        }
    }

    /// Who has an id in the protocol; nobody if it is none, as -1.
    pub(crate) fn member(&self, id: i32) -> Result<Option<Member>, Fault> {
        if id < 0 {
            return Ok(None);
        }
        let found = self.seats.iter().find(|(_, seat)| seat.broker_id == id);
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
    pub(crate) fn address(&self, node: Member) -> Result<String, Fault> {
        self.id(node)?;
        Ok(self.seats.get(&node).map(|seat| seat.place.broker_address()).unwrap_or_default())
    }

    /// A node went down, or stands still: its connections are worth nothing.
    pub(crate) fn forget(&mut self, node: Member) {
        self.is_disturbed = true;
        if let Some(seat) = self.seats.get_mut(&node) {
            (seat.broker, seat.controller, seat.patience) = (None, None, IMPATIENCE);
        }
    }

    /// What a node's broker answers.
    pub(crate) async fn ask<R: Request + Clone>(
        &mut self,
        node: Member,
        request: &R,
    ) -> Result<R::Response, Silence> {
        self.ask_in(node, request, i16::MAX, None).await
    }

    /// The same, in a version not above `highest`, and as patient as said.
    pub(crate) async fn ask_in<R: Request + Clone>(
        &mut self,
        node: Member,
        request: &R,
        highest: i16,
        wait: Option<Duration>,
    ) -> Result<R::Response, Silence> {
        self.send_to(node, Listener::Broker, request, highest, wait).await
    }

    pub(crate) async fn send_to<R: Request + Clone>(
        &mut self,
        node: Member,
        listener: Listener,
        request: &R,
        highest: i16,
        wait: Option<Duration>,
    ) -> Result<R::Response, Silence> {
        let connection = self.connect(node, listener).await?;
        let version = self.dialect.version::<R>(&connection, listener, highest)?;
        let wait = wait.unwrap_or(self.seat(node)?.patience);
        let began = Instant::now();
        let answer = connection.submit(&Broad(request.clone()), version).await?.within(wait).await;
        let timed_out = began.elapsed() >= wait;
        let seat = self.seat(node)?;
        match &answer {
            _ if listener == Listener::Controller => {}
            Ok(_) => {
                seat.patience = PATIENCE;
                self.dialect.answered(R::API);
            }
            Err(ClientError::InDoubt { because, .. }) => {
                seat.patience = (2 * seat.patience).min(PATIENCE);
                if self.dialect.is_on_trial(R::API, timed_out) && self.serves(node).await {
                    self.dialect.unanswered(R::API, because);
                }
            }
            Err(_) => {}
        }
        Ok(answer?.0)
    }

    /// The connection to a node, opened if there is none. One that did not answer in time has ended.
    pub(crate) async fn connect(&mut self, node: Member, listener: Listener) -> Result<Connection, Silence> {
        let seat = self.seat(node)?;
        let (held, place) = match listener {
            Listener::Broker => (&mut seat.broker, Some(seat.place.broker_address())),
            Listener::Controller => (&mut seat.controller, seat.place.controller_address()),
        };
        let place = place.ok_or_else(|| Fault::Unsupported(format!("{node} has no controller address")))?;
        if let Some(connection) = held.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(connection.clone());
        }
        let began = Instant::now();
        let opened = Connection::open(&place, &connection_config(seat.patience)).await;
        if opened.is_err() && listener == Listener::Broker && began.elapsed() >= seat.patience {
            seat.patience = (2 * seat.patience).min(PATIENCE);
        }
        let connection = held.insert(opened?).clone();
        if listener == Listener::Broker {
            self.dialect.learn(&connection);
        }
        Ok(connection)
    }

    /// Whether a node answers the one request that every broker has.
    async fn serves(&mut self, node: Member) -> bool {
        let Ok(connection) = self.connect(node, Listener::Broker).await else { return false };
        connection.ask_for(&Broad(MetadataRequest::default()), i16::MAX, PATIENCE).await.is_ok()
    }

    /// Whether the suite knows where the node's controller listens.
    pub(crate) fn has_controller_port(&self) -> bool {
        self.seats.values().any(|seat| seat.place.controller.is_some())
    }

    /// What a node says of partition 0 of a topic.
    pub(crate) async fn partition(
        &mut self,
        node: Member,
        topic: &str,
    ) -> Result<Option<PartitionView>, Fault> {
        let Some(found) = self.partition_metadata(node, topic).await? else { return Ok(None) };
        // Only a replica outside the ISR can be in the ELR.
        if found.isr_nodes.len() < found.replica_nodes.len()
            && self.dialect.has(Api::DescribeTopicPartitions, 0)
        {
            let request = DescribeTopicPartitionsRequest {
                topics: vec![TopicRequest { name: topic.into() }],
                ..Default::default()
            };
            let answer = match self.ask(node, &request).await {
                Ok(answer) => answer,
                Err(Silence::Fault(fault)) => return Err(fault),
                Err(Silence::Asking(_)) => return Ok(None),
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
        let answer = match self.metadata(node, Some(topic)).await {
            Ok(answer) => answer,
            Err(silence) => return silence.nothing(),
        };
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
            // With ZooKeeper, Kafka leaves out the epoch of a partition without a leader.
            Err(_) if self.dialect.has_epochs => 0,
            Err(_) => self.leaders.entry(topic.to_owned()).or_default().epoch(node, leader),
        };
        Ok(Some(PartitionView { leader, leader_epoch, isr, elr }))
    }

    /// Brokers, and what a node says of a topic.
    pub(crate) async fn metadata(
        &mut self,
        node: Member,
        topic: Option<&str>,
    ) -> Result<MetadataResponse, Silence> {
        self.connect(node, Listener::Broker).await?;
        let name = |topic: &str| MetadataRequestTopic { name: Some(topic.into()), ..Default::default() };
        let topics = match topic {
            // Before version 4, naming a topic may create it. Null, or in version 0 no name, asks for all.
            Some(_) if !self.dialect.has(Api::Metadata, 4) => {
                (!self.dialect.has(Api::Metadata, 1)).then(Vec::new)
            }
            topic => Some(topic.map(name).into_iter().collect()),
        };
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let mut answer = self.ask(node, &request).await?;
        answer.topics.retain(|found| found.name.as_deref() == topic);
        self.learn_ids(&answer.brokers);
        Ok(answer)
    }

    /// End and high watermark of a node's own replica.
    pub(crate) async fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault> {
        // The end last: it is never behind a high watermark of before.
        let fetched = match self.fetch(node, topic, 0, 1, "suite").await {
            Ok(fetched) => fetched,
            Err(silence) => return silence.nothing(),
        };
        let end = match self.list_offsets(node, topic, ANY_REPLICA, LATEST, -1).await {
            Ok(end) => end,
            Err(silence) => return silence.nothing(),
        };
        let known = |code: i16, offset: i64| (code == 0).then(|| u64::try_from(offset).ok()).flatten();
        Ok(Some(ReplicaView {
            log_end: end.and_then(|end| known(end.error_code, end.offset)),
            high_watermark: fetched.and_then(|fetched| known(fetched.error_code, fetched.high_watermark)),
        }))
    }

    /// What a node says of an offset of partition 0.
    pub(crate) async fn list_offsets(
        &mut self,
        node: Member,
        topic: &str,
        replica_id: i32,
        timestamp: i64,
        current_leader_epoch: i32,
    ) -> Result<Option<ListOffsetsPartitionResponse>, Silence> {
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
            // A broker without replicas may know only consumers.
            request.replica_id = CONSUMER;
        }
    }

    /// Records of partition 0 as a consumer reads them, without waiting. Followers answer too.
    pub(crate) async fn fetch(
        &mut self,
        node: Member,
        topic: &str,
        fetch_offset: i64,
        bytes: i32,
        rack: &str,
    ) -> Result<Option<Fetched>, Silence> {
        self.fetch_within(node, topic, fetch_offset, bytes, rack, 0).await
    }

    /// The same, letting the broker wait so many milliseconds for records.
    pub(crate) async fn fetch_within(
        &mut self,
        node: Member,
        topic: &str,
        fetch_offset: i64,
        bytes: i32,
        rack: &str,
        max_wait_ms: i32,
    ) -> Result<Option<Fetched>, Silence> {
        let partition = FetchPartition { fetch_offset, partition_max_bytes: bytes, ..Default::default() };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: max_wait_ms.min(1),
            max_bytes: bytes,
            rack_id: rack.into(),
            topics: vec![FetchTopic {
                topic: topic.into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = self.ask_in(node, &request, FETCH_BY_NAME, None).await?;
        Ok(answer.responses.into_iter().flat_map(|topic| topic.partitions).next())
    }

    /// The active controller as a node knows it, and its epoch. [`Fault::Unsupported`] if no broker is ever one.
    pub(crate) async fn controller(&mut self, node: Member) -> Result<Option<(Member, i32)>, Fault> {
        if self.seat(node)?.place.controller.is_none() {
            return self.controller_by_quorum(node, Listener::Broker).await;
        }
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
            Err(Silence::Asking(ClientError::Unsupported { .. })) => {
                return self.controller_by_quorum(node, Listener::Broker).await;
            }
            Err(silence) => return silence.nothing(),
        };
        let partition = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(partition) = partition else {
            // A controller that hears no fetch of a stranger.
            return self.controller_by_quorum(node, Listener::Controller).await;
        };
        let known = partition.current_leader;
        Ok(self.member(known.leader_id)?.map(|leader| (leader, known.leader_epoch)))
    }

    /// Of a broker, which hands on; or of a controller, which may name the leader although it refuses to speak for it.
    async fn controller_by_quorum(
        &mut self,
        node: Member,
        listener: Listener,
    ) -> Result<Option<(Member, i32)>, Fault> {
        let answer = match self.send_to(node, listener, &describe_quorum(), i16::MAX, None).await {
            Ok(answer) => answer,
            Err(Silence::Asking(ClientError::Unsupported { .. })) => {
                return self.controller_by_metadata(node).await;
            }
            Err(silence) => return silence.nothing(),
        };
        let partition = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
        // No quorum has an epoch 0 with a leader: who refuses and says that says nothing.
        let Some(found) = partition.filter(|found| found.leader_epoch > 0) else {
            let is_stub = listener == Listener::Broker && !self.dialect.has_quorum;
            return if is_stub { self.controller_by_metadata(node).await } else { Ok(None) };
        };
        self.dialect.has_quorum = true;
        Ok(self.controlling(found.leader_id)?.map(|leader| (leader, found.leader_epoch)))
    }

    /// As brokers without KRaft name it. They tell no epoch.
    async fn controller_by_metadata(&mut self, node: Member) -> Result<Option<(Member, i32)>, Fault> {
        match self.metadata(node, None).await {
            Ok(answer) => Ok(self.controlling(answer.controller_id)?.map(|leader| (leader, 0))),
            Err(silence) => silence.nothing(),
        }
    }

    /// The broker that has a controller's id.
    fn controlling(&mut self, id: i32) -> Result<Option<Member>, Fault> {
        let found = self.seats.iter().find(|(_, seat)| seat.broker_id == id).map(|(member, _)| *member);
        self.dialect.has_controller |= found.is_some();
        if !self.dialect.has_controller {
            return Err(Fault::Unsupported(
                "the cluster names none of its brokers as the controller".to_owned(),
            ));
        }
        Ok(found)
    }
}

/// Why there is no answer.
#[derive(Debug)]
pub(crate) enum Silence {
    /// The node was asked, or was to be.
    Asking(ClientError),
    /// It could not even be tried.
    Fault(Fault),
}

impl From<ClientError> for Silence {
    fn from(error: ClientError) -> Self {
        Self::Asking(error)
    }
}

impl From<Fault> for Silence {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl Silence {
    /// Nothing was said, which is no fault: the node may be about to start, or to end.
    pub(crate) fn nothing<T>(self) -> Result<Option<T>, Fault> {
        match self.fault() {
            Fault::InDoubt(_) => Ok(None),
            fault => Err(fault),
        }
    }

    /// No answer, which may come another time; or none ever.
    pub(crate) fn fault(self) -> Fault {
        match self {
            Self::Fault(fault) => fault,
            Self::Asking(ClientError::Unsupported { api, .. }) => {
                Fault::Unsupported(format!("the broker has no {api}"))
            }
            Self::Asking(error) => Fault::InDoubt(error.to_string()),
        }
    }
}

impl std::fmt::Display for Silence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Asking(error) => write!(f, "{error}"),
            Self::Fault(fault) => write!(f, "{fault}"),
        }
    }
}
