//! What is answered to whom: one module an API.
//!
//! A connection calls [`begin`] for each request in the order in which they came, and sends the answers in that order. Most APIs are
//! answered within the call; those that may wait long (Produce, Fetch, those of groups) hand their request to the node in it and leave the answer for
//! [later](Begun::Later), so that the connection goes on reading.
//!
//! What only the controller decides is sent on to it through the node, and waited for as long as the request says. What a request wants to know
//! of the cluster is looked up between two steps of the node.
//!
//! # Invariants
//! - What a connection asks reaches the node in the order in which it was asked.
//! - A request that cannot be read closes its connection, and no other; so does one that the listener does not serve.
//! - ApiVersions in a version that is not known is answered, in version 0 with UNSUPPORTED_VERSION (KIP-511); nothing else unknown is.
//! - ApiVersions names the APIs that are served ([`is_served`]), and a few that are always refused so that clients fail fast.
//! - An answer is bounded: by what a fetch may bring, by what there is, or by what was asked, never by a number in the request alone.
//!
//! # Where it differs from Kafka
//! - A broker that created or deleted topics for a client answers once it knows of it itself, if that takes less than half a second. So who asks
//!   next is not told that there is no such topic.
//! - A topic that Metadata creates is waited for in the same way, up to a second.
//! - Controllers are told to clients as Kafka does it, by the id of a broker that lives: here that of the active controller, if it is a broker too.
//! - AlterConfigs replaces what this broker knows to be set; Kafka's controller replaces what is set.
//! - Configuration of brokers can change while they run only where it stands for that of topics.
//! - The results of UpdateFeatures for single features, before version 2, all say the same.
//!
//! # What is not implemented
//! - Transactions: FindCoordinator and InitProducerId refuse transactional ids with TRANSACTIONAL_ID_AUTHORIZATION_FAILED, the error on which
//!   producers give up at once; the other APIs are not advertised.
//! - Reassignment of replicas, access control, quotas (no answer is ever throttled), delegation tokens, SCRAM, client metrics, share groups, the
//!   consumer groups of KIP-848.
//! - Documentation strings in DescribeConfigs; loggers as resources.

mod alter_configs;
pub(crate) mod api_versions;
mod budget;
mod cluster;
pub(crate) mod controller;
mod create_partitions;
mod create_topics;
mod creation;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod elect_leaders;
mod fetch;
mod find_coordinator;
pub(crate) mod forward;
mod groups;
mod heartbeat;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod raft_voters;
mod rare;
mod sync_group;
mod topics;
mod unregister_broker;
mod unsupported;
mod update_features;
mod zookeeper;

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::frame::Frame;
use highwater_wire::header::{HeaderError, RequestHeader};
use highwater_wire::messages::FetchRequest;
use highwater_wire::{Api, Request, Str};

use crate::config::ServerConfig;
use crate::connection::Files;
use crate::group::Coordinators;
use crate::metrics::Metrics;
use crate::peer::serve;
use crate::runtime::{NodeHandle, Stopped};
use crate::translate;
use crate::zookeeper::Handle;
use fetch::Sessions;
use init_producer_id::ProducerIds;
use rare::Rare;
use topics::Topics;

/// What all connections of a server share.
#[derive(Debug)]
pub struct Context {
    /// The node.
    pub node: NodeHandle,
    /// What the server was told at its start.
    pub config: Arc<ServerConfig>,
    /// `cluster.id`, as the data directory has it.
    pub cluster_id: Str,
    /// In a cluster without a quorum: what the broker does by ZooKeeper.
    pub(crate) zookeeper: Option<Handle>,
    /// What the APIs keep between requests.
    pub(crate) state: State,
    /// What is counted.
    pub(crate) metrics: Arc<Metrics>,
    rare: Rare,
}

/// What the APIs keep between requests.
#[derive(Debug)]
pub(crate) struct State {
    /// The ids of topics by name.
    pub(crate) topics: Topics,
    /// What consumers fetch.
    pub(crate) sessions: Sessions,
    /// The ids that idempotent producers get.
    pub(crate) producer_ids: ProducerIds,
    /// Who coordinates groups.
    pub(crate) coordinators: Coordinators,
}

impl Context {
    /// Of a server that starts, on the runtime that it is to run on.
    #[cfg_attr(not(debug_assertions), inline)]
    pub fn new(node: NodeHandle, config: Arc<ServerConfig>, cluster_id: Str) -> Self {
        Self::with(node, config, cluster_id, Rare::new())
    }

    #[inline(never)]
    fn with(node: NodeHandle, config: Arc<ServerConfig>, cluster_id: Str, rare: Rare) -> Self {
        let sessions = Sessions::new(config.topics.fetch_sessions_max);
        let coordinators = Coordinators::start(&node, &config);
        let state =
            State { topics: Topics::default(), sessions, producer_ids: ProducerIds::default(), coordinators };
        Self { node, config, cluster_id, zookeeper: None, state, metrics: Metrics::new(), rare }
    }
}

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ListenerKind {
    /// Clients and brokers.
    Broker,
    /// Clients and brokers of a cluster on ZooKeeper, the controller among them.
    OnZooKeeper,
    /// Controllers, brokers as observers of the quorum, and admin clients.
    Controller,
}

/// Who is at the other end of a connection.
#[derive(Debug)]
pub struct Client {
    /// From where.
    pub address: SocketAddr,
    /// The listener's kind.
    pub kind: ListenerKind,
    /// The listener's name, in upper case.
    pub listener: Arc<str>,
    /// What the client said in ApiVersions of its software: name and version (KIP-511).
    pub software: Option<(Str, Str)>,
}

/// An answer that takes its time.
pub type Later = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// A request's handler. `Err` ends it early.
type Handler<'a> = Pin<Box<dyn Future<Output = Result<Begun, Begun>> + Send + 'a>>;

/// What comes of a request that took its time.
#[derive(Debug)]
pub enum Answer {
    /// This goes out.
    Frame(Frame),
    /// Nothing does: a producer that wants no acknowledgement.
    Silent,
    /// The connection is closed, for this reason: so a producer that wants no acknowledgement hears of an error.
    Close(String),
    /// The connection is closed, since the node has stopped.
    Stopped,
}

impl From<Stopped> for Answer {
    fn from(_: Stopped) -> Self {
        Self::Stopped
    }
}

/// How a request is answered.
pub enum Begun {
    /// With this.
    Ready(Frame),
    /// With what comes of this, in the order of requests. It is dropped if the connection ends first.
    Later(Later),
    /// Not at all: a producer that wants no acknowledgement.
    Silent,
    /// By closing the connection, for this reason.
    Close(String),
}

impl fmt::Debug for Begun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready(frame) => f.debug_tuple("Ready").field(frame).finish(),
            Self::Later(_) => f.write_str("Later"),
            Self::Silent => f.write_str("Silent"),
            Self::Close(reason) => f.debug_tuple("Close").field(reason).finish(),
        }
    }
}

impl From<Stopped> for Begun {
    fn from(stopped: Stopped) -> Self {
        Self::Close(stopped.to_string())
    }
}

impl Client {
    /// Nothing is known of it yet but from where it came, and to which listener.
    pub fn new(address: SocketAddr, kind: ListenerKind, listener: Arc<str>) -> Self {
        Self { address, kind, listener, software: None }
    }
}

/// Begins to answer the request that a frame (without its length) holds.
pub async fn answer(context: &Arc<Context>, client: &mut Client, frame: Bytes) -> Begun {
    answer_with(context, client, frame, None).await
}

/// Like [`answer`]. With `files`, a fetch may queue file ranges there and put placeholders in its response.
pub(crate) async fn answer_with(
    context: &Arc<Context>,
    client: &mut Client,
    frame: Bytes,
    files: Option<&Files>,
) -> Begun {
    match RequestHeader::decode(frame.clone()) {
        Ok((header, body)) => begin_with(context, client, header, body, files).await,
        Err(HeaderError::UnknownVersion { api: Api::ApiVersions, correlation, .. }) => {
            api_versions::unsupported(client.kind, correlation)
        }
        Err(HeaderError::UnknownApi { key, version })
            if raft_voters::is_served(client.kind, key, version) =>
        {
            (context.rare.voters)(context.clone(), client.kind, key, version, frame)
        }
        Err(error @ HeaderError::UnknownApi { key, version }) => {
            unsupported::refuse(client.kind, key, version, &frame)
                .unwrap_or_else(|| Begun::Close(error.to_string()))
        }
        Err(error) => Begun::Close(error.to_string()),
    }
}

/// Begins to answer a request.
pub async fn begin(context: &Arc<Context>, client: &mut Client, header: RequestHeader, body: Bytes) -> Begun {
    begin_with(context, client, header, body, None).await
}

async fn begin_with(
    context: &Arc<Context>,
    client: &mut Client,
    header: RequestHeader,
    body: Bytes,
    files: Option<&Files>,
) -> Begun {
    if !is_served(client.kind, header.api) {
        return Begun::Close(format!(
            "{} is not served on the listener {}",
            header.api.name(),
            client.listener
        ));
    }
    // Only Produce and Fetch are awaited in place. Inlining every handler makes one huge function, which is slow to compile.
    let begun: Handler<'_> = match header.api {
        Api::Produce => {
            return produce::begin(context, client, &header, body).await.unwrap_or_else(|refused| refused);
        }
        Api::Fetch => {
            return fetch(context, client, &header, body, files).await.unwrap_or_else(|refused| refused);
        }
        Api::Metadata => Box::pin(metadata::begin(context, client, &header, body)),
        Api::ListOffsets => Box::pin(list_offsets::begin(context, &header, body)),
        Api::OffsetForLeaderEpoch => Box::pin(offset_for_leader_epoch::begin(context, &header, body)),
        Api::JoinGroup => Box::pin(join_group::begin(context, client, &header, body)),
        Api::SyncGroup => Box::pin(sync_group::begin(context, &header, body)),
        Api::Heartbeat => Box::pin(heartbeat::begin(context, &header, body)),
        Api::OffsetCommit => Box::pin(offset_commit::begin(context, &header, body)),
        Api::OffsetFetch => Box::pin(offset_fetch::begin(context, &header, body)),
        Api::Vote | Api::BeginQuorumEpoch | Api::EndQuorumEpoch | Api::FetchSnapshot => {
            Box::pin(serve::quorum(context, &header, body))
        }
        Api::BrokerHeartbeat => Box::pin(serve::broker_heartbeat(context, &header, body)),
        Api::AlterPartition => Box::pin(serve::alter_partition(context, &header, body)),
        Api::LeaderAndIsr => Box::pin(zookeeper::leader_and_isr(context, &header, body)),
        Api::UpdateMetadata => Box::pin(zookeeper::update_metadata(context, &header, body)),
        Api::StopReplica => Box::pin(zookeeper::stop_replica(context, &header, body)),
        _ => (context.rare.begin)(context, client, &header, body),
    };
    begun.await.unwrap_or_else(|refused| refused)
}

/// Fetch, which asks for different things at different listeners.
async fn fetch(
    context: &Arc<Context>,
    client: &Client,
    header: &RequestHeader,
    body: Bytes,
    files: Option<&Files>,
) -> Result<Begun, Begun> {
    if client.kind == ListenerKind::Controller {
        return serve::quorum(context, header, body).await;
    }
    let request: FetchRequest = decode(header, body)?;
    if translate::fetch::fetcher(&request).is_some() {
        return serve::fetch_as_leader(context, header, request).await;
    }
    fetch::begin(context, client, header, request, files.cloned()).await
}

/// Whether a listener of this kind serves an API.
pub fn is_served(kind: ListenerKind, api: Api) -> bool {
    use ListenerKind::{Broker, Controller, OnZooKeeper};
    match api {
        Api::ApiVersions
        | Api::Fetch
        | Api::CreateTopics
        | Api::CreatePartitions
        | Api::DeleteTopics
        | Api::DescribeConfigs
        | Api::IncrementalAlterConfigs
        | Api::AlterConfigs
        | Api::DescribeCluster
        | Api::ElectLeaders
        | Api::ListPartitionReassignments => true,
        Api::DescribeQuorum | Api::UpdateFeatures | Api::UnregisterBroker => {
            matches!(kind, Broker | Controller)
        }
        Api::Produce
        | Api::Metadata
        | Api::ListOffsets
        | Api::OffsetForLeaderEpoch
        | Api::DeleteRecords
        | Api::InitProducerId
        | Api::FindCoordinator
        | Api::JoinGroup
        | Api::SyncGroup
        | Api::Heartbeat
        | Api::LeaveGroup
        | Api::OffsetCommit
        | Api::OffsetFetch
        | Api::OffsetDelete
        | Api::DescribeGroups
        | Api::ListGroups
        | Api::DeleteGroups
        | Api::DescribeLogDirs
        | Api::DescribeProducers
        | Api::DescribeTopicPartitions => matches!(kind, Broker | OnZooKeeper),
        Api::Vote
        | Api::BeginQuorumEpoch
        | Api::EndQuorumEpoch
        | Api::FetchSnapshot
        | Api::BrokerRegistration
        | Api::BrokerHeartbeat => kind == Controller,
        Api::AlterPartition | Api::AllocateProducerIds => matches!(kind, Controller | OnZooKeeper),
        Api::LeaderAndIsr | Api::UpdateMetadata | Api::StopReplica | Api::ControlledShutdown => {
            kind == OnZooKeeper
        }
    }
}

/// Reads a request, or closes its connection.
pub(crate) fn decode<R: Request>(header: &RequestHeader, body: Bytes) -> Result<R, Begun> {
    R::decode_lenient(header.version, body)
        .map_err(|error| Begun::Close(format!("{} v{} {error}", header.api.name(), header.version)))
}

/// The frame of a response to a request.
pub(crate) fn frame<R: Request>(header: &RequestHeader, response: &R::Response) -> Result<Frame, Begun> {
    Frame::response::<R>(response, header.version, header.correlation).map_err(|error| {
        Begun::Close(format!("the response to {} v{} has {error}", header.api.name(), header.version))
    })
}

/// Answers a request.
pub(crate) fn ready<R: Request>(header: &RequestHeader, response: &R::Response) -> Result<Begun, Begun> {
    frame::<R>(header, response).map(Begun::Ready)
}

/// The answer to a request that took its time.
pub(crate) fn answered<R: Request>(header: &RequestHeader, response: &R::Response) -> Answer {
    match Frame::response::<R>(response, header.version, header.correlation) {
        Ok(frame) => Answer::Frame(frame),
        Err(error) => {
            Answer::Close(format!("the response to {} v{} has {error}", header.api.name(), header.version))
        }
    }
}
