//! Request handling, with one module per API.
//!
//! A connection calls [`begin`] for each request in arrival order, and sends the responses in that order.
//! Most APIs respond within the call. Those that may wait a long time (Produce, Fetch, the group APIs) hand
//! their request to the node and respond [later](ResponseAction::Later), so that the connection can keep reading.
//!
//! Requests that only the controller can decide are forwarded to it, and awaited for up to the
//! request's timeout. Cluster state is read between two steps of the node.
//!
//! # Invariants
//! - A connection's requests reach the node in the order in which they were sent.
//! - A malformed request closes its own connection and no other. So does a request that the listener does not
//!   serve.
//! - ApiVersions in an unknown version gets a version 0 response with UNSUPPORTED_VERSION (KIP-511). No other
//!   unknown request gets a response.
//! - ApiVersions lists the APIs that are served ([`is_served`]), and a few that are always refused so that
//!   clients fail fast.
//! - Every request passes the authorizer, also one inside an Envelope. Its handler checks each resource that it names.
//! - A response's size is bounded by the fetch limit, the existing data, or the request's contents, never
//!   just by a number in the request.
//!
//! # Differences from Kafka
//! - A broker that changes metadata for a client waits up to half a second to see the change itself before it
//!   responds. So the client's next request does not find a new topic missing.
//! - Metadata waits in the same way for a topic it creates, for up to a second.
//! - As in Kafka, clients get a live broker's id as the controller. Here it is the active controller's, if
//!   that is also a broker.
//! - On ZooKeeper, and for broker settings, AlterConfigs replaces the keys that this broker knows to be set.
//!   Kafka replaces those that are actually set.
//! - The only broker settings that can change at runtime are the defaults for topics.
//!
//! # Not implemented
//! - Moves between log directories, delegation tokens, client metrics, share groups, streams groups.
//! - Documentation strings in DescribeConfigs, and loggers as resources.

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
pub(crate) mod api_versions;
mod assign_replicas_to_dirs;
mod budget;
mod client_quotas;
mod cluster;
mod consumer_group_describe;
mod consumer_group_heartbeat;
pub(crate) mod controller;
mod create_partitions;
mod create_topics;
mod creation;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod denied;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod elect_leaders;
mod end_txn;
mod envelope;
mod fetch;
mod find_coordinator;
pub(crate) mod forward;
mod forwarded;
mod groups;
mod heartbeat;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod raft_voters;
mod rare;
mod requester;
pub(crate) mod sasl;
mod scram_credentials;
pub(crate) mod starting;
mod sync_group;
mod topics;
mod txn_offset_commit;
mod unregister_broker;
mod unsupported;
mod update_features;
pub(crate) mod verification;
pub(crate) mod write_txn_markers;
mod zookeeper;

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, ApiHeaderError};
use highwater_wire::messages::{FetchRequest, FetchResponse};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str};

use crate::authorizer::{Access, Authorizer};
use crate::config::ServerConfig;
use crate::connection::Files;
use crate::group::Coordinators;
use crate::metrics::Metrics;
use crate::moves::Moves;
use crate::peer::serve;
use crate::principal::Principal;
use crate::quotas::Quotas;
use crate::runtime::{NodeHandle, Stopped};
use crate::transaction::TransactionCoordinators;
use crate::translate;
use crate::zookeeper::Handle;
use fetch::Sessions;
use init_producer_id::ProducerIds;
use rare::Rare;
use topics::Topics;

/// The state shared by all connections of a server.
#[derive(Debug)]
pub struct Context {
    /// The node.
    pub node: NodeHandle,
    /// The server's startup configuration.
    pub config: Arc<ServerConfig>,
    /// `cluster.id`, from the data directory.
    pub cluster_id: Str,
    /// The broker's ZooKeeper agent, in a cluster without a quorum.
    pub(crate) zookeeper: Option<Handle>,
    /// The moves between log directories, on a broker that has several.
    pub(crate) moves: Option<Moves>,
    /// State that the APIs keep between requests.
    pub(crate) state: State,
    /// The server's metrics.
    pub(crate) metrics: Arc<Metrics>,
    rare: Rare,
}

/// State that the APIs keep between requests.
#[derive(Debug)]
pub(crate) struct State {
    /// Topic ids by name.
    pub(crate) topics: Topics,
    /// Consumers' fetch sessions.
    pub(crate) sessions: Sessions,
    /// The ids for idempotent producers.
    pub(crate) producer_ids: ProducerIds,
    /// The group coordinators.
    pub(crate) coordinators: Coordinators,
    /// The transaction coordinators.
    pub(crate) transactions: TransactionCoordinators,
    /// The ACLs.
    pub(crate) authorizer: Authorizer,
    /// The client quotas, and their use.
    pub(crate) quotas: Quotas,
    /// Held during each [change](crate::kept::change) of ACLs or quotas.
    pub(crate) kept_changes: tokio::sync::Mutex<()>,
    /// Whether the broker serves clients yet.
    started: starting::Started,
}

impl Context {
    /// Creates a server's context. Must be called on the runtime that the server will run on.
    #[cfg_attr(not(debug_assertions), inline)]
    pub fn new(node: NodeHandle, config: Arc<ServerConfig>, cluster_id: Str) -> Self {
        Self::with(node, config, cluster_id, Rare::new())
    }

    #[inline(never)]
    fn with(node: NodeHandle, config: Arc<ServerConfig>, cluster_id: Str, rare: Rare) -> Self {
        let sessions = Sessions::new(config.topics.fetch_sessions_max);
        // A server does not get this far with an unknown flaw.
        let group_rules = crate::flaws::Flaws::of(&config).unwrap_or_default().group;
        let coordinators = Coordinators::start(&node, &config, group_rules);
        let state = State {
            topics: Topics::default(),
            sessions,
            producer_ids: ProducerIds::default(),
            coordinators,
            transactions: TransactionCoordinators::new(&node, &config),
            authorizer: Authorizer::default(),
            quotas: Quotas::default(),
            kept_changes: tokio::sync::Mutex::default(),
            started: starting::Started::default(),
        };
        Self { node, config, cluster_id, zookeeper: None, moves: None, state, metrics: Metrics::new(), rare }
    }
}

/// The kind of peers that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ListenerKind {
    /// Clients and brokers.
    Broker,
    /// Clients and brokers of a cluster on ZooKeeper, including the controller.
    OnZooKeeper,
    /// Controllers, brokers as observers of the quorum, and admin clients.
    Controller,
}

/// The peer of a connection.
#[derive(Debug)]
pub struct Client {
    /// Its address.
    pub address: SocketAddr,
    /// The listener's kind.
    pub kind: ListenerKind,
    /// The listener's name, in upper case.
    pub listener: Arc<str>,
    /// The software name and version that the client sent in ApiVersions (KIP-511).
    pub software: Option<(Str, Str)>,
}

tokio::task_local! {
    /// How many connections were admitted before the one that this task serves. The released `Client` cannot grow.
    pub(crate) static CONNECTION: u64;
}

/// A deferred response.
pub type Later = Pin<Box<dyn Future<Output = RequestOutcome> + Send>>;

/// A handler's result. `Err` ends the request early.
pub(crate) type Handled<T> = Result<T, ResponseAction>;

/// A running handler.
type Handler<'a> = Pin<Box<dyn Future<Output = Handled<ResponseAction>> + Send + 'a>>;

/// What a handler knows besides the request's body.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) context: &'a Arc<Context>,
    pub(crate) client: &'a Client,
    pub(crate) header: &'a ApiHeader,
    pub(crate) principal: &'a Principal,
    pub(crate) access: &'a Access,
}

impl<'a> Call<'a> {
    /// Decodes the body for a handler that decides how it is answered.
    fn begin<R: ApiRequest, F>(self, body: Bytes, handler: impl FnOnce(Self, R) -> F) -> Handler<'a>
    where
        F: Future<Output = Handled<ResponseAction>> + Send + 'a,
    {
        match decode(self.header, body) {
            Ok(request) => Box::pin(handler(self, request)),
            Err(refused) => Box::pin(std::future::ready(Err(refused))),
        }
    }

    /// Decodes the body for a handler that returns the response, and encodes that.
    fn respond<R: ApiRequest, F>(self, body: Bytes, handler: fn(Self, R) -> F) -> Handler<'a>
    where
        F: Future<Output = Handled<R::Response>> + Send + 'a,
    {
        let response = decode(self.header, body).map(|request| handler(self, request));
        Box::pin(async move { ready::<R>(self.header, &response?.await?) })
    }

    /// Responds [later](ResponseAction::Later), with the result of this future.
    pub(crate) fn defer<R: ApiRequest>(
        self,
        response: impl Future<Output = Result<R::Response, RequestOutcome>> + Send + 'static,
    ) -> Handled<ResponseAction> {
        let (version, correlation) = (self.header.version, self.header.correlation);
        Ok(ResponseAction::Later(Box::pin(async move {
            match response.await {
                Ok(response) => frame::<R>(&response, version, correlation)
                    .map_or_else(RequestOutcome::Close, RequestOutcome::Frame),
                Err(ended) => ended,
            }
        })))
    }
}

/// Why a connection is closed if the node's response does not match its request.
pub(crate) const WRONG_TYPE: &str = "the node returned the wrong type of response";

/// The outcome of a deferred request.
#[derive(Debug)]
pub enum RequestOutcome {
    /// Send this frame.
    Frame(Frame),
    /// Send nothing, for a producer with acks=0.
    Silent,
    /// Close the connection for this reason. This is how a producer with acks=0 learns of an error.
    Close(String),
    /// Close the connection because the node has stopped.
    Stopped,
}

// The former names.
#[doc(hidden)]
pub use {RequestOutcome as Answer, ResponseAction as Begun};

impl From<Stopped> for RequestOutcome {
    fn from(_: Stopped) -> Self {
        Self::Stopped
    }
}

/// How a request is answered.
pub enum ResponseAction {
    /// With this frame.
    Ready(Frame),
    /// With this future's result, in request order. It is dropped if the connection ends first.
    Later(Later),
    /// Not at all, for a producer with acks=0.
    Silent,
    /// By closing the connection, for this reason.
    Close(String),
}

impl fmt::Debug for ResponseAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready(frame) => f.debug_tuple("Ready").field(frame).finish(),
            Self::Later(_) => f.write_str("Later"),
            Self::Silent => f.write_str("Silent"),
            Self::Close(reason) => f.debug_tuple("Close").field(reason).finish(),
        }
    }
}

impl From<Stopped> for ResponseAction {
    fn from(stopped: Stopped) -> Self {
        Self::Close(stopped.to_string())
    }
}

impl Client {
    /// A new client, known only by its address and listener.
    pub fn new(address: SocketAddr, kind: ListenerKind, listener: Arc<str>) -> Self {
        Self { address, kind, listener, software: None }
    }
}

/// Starts handling the request in a frame (without its length prefix). The client is `User:ANONYMOUS`.
pub async fn answer(context: &Arc<Context>, client: &mut Client, frame: Bytes) -> ResponseAction {
    answer_with(context, client, Principal::anonymous(), frame, None).await
}

/// Like [`answer`]. With `files`, a fetch may queue file ranges there and put placeholders in its response.
pub(crate) async fn answer_with(
    context: &Arc<Context>,
    client: &mut Client,
    principal: &Principal,
    frame: Bytes,
    files: Option<&Files>,
) -> ResponseAction {
    match ApiHeader::decode(frame.clone()) {
        Ok((header, body)) => begin_with(context, client, principal, header, body, files).await,
        Err(ApiHeaderError::UnknownVersion { api: ApiKey::ApiVersions, correlation, .. }) => {
            api_versions::unsupported(client.kind, correlation)
        }
        Err(error @ ApiHeaderError::UnknownApi { key, version }) => {
            unsupported::refuse(client.kind, key, version, &frame)
                .unwrap_or_else(|| ResponseAction::Close(error.to_string()))
        }
        Err(error) => ResponseAction::Close(error.to_string()),
    }
}

/// Starts handling a request of `User:ANONYMOUS`.
pub async fn begin(
    context: &Arc<Context>,
    client: &mut Client,
    header: impl Into<ApiHeader>,
    body: Bytes,
) -> ResponseAction {
    begin_with(context, client, Principal::anonymous(), header.into(), body, None).await
}

/// Starts handling the request inside an Envelope. The box keeps the dispatch from being compiled with the rare requests too.
#[inline(never)]
fn begin_forwarded<'a>(
    context: &'a Arc<Context>,
    client: &'a mut Client,
    principal: &'a Principal,
    header: ApiHeader,
    body: Bytes,
) -> Pin<Box<dyn Future<Output = ResponseAction> + Send + 'a>> {
    Box::pin(begin_with(context, client, principal, header, body, None))
}

async fn begin_with(
    context: &Arc<Context>,
    client: &mut Client,
    principal: &Principal,
    header: ApiHeader,
    body: Bytes,
    files: Option<&Files>,
) -> ResponseAction {
    if !is_served(client.kind, header.api) {
        return ResponseAction::Close(format!(
            "{} is not served on the listener {}",
            header.api.name(),
            client.listener
        ));
    }
    if context.state.started.holds_back(client.kind, header.api)
        && let Err(refused) = Box::pin(starting::wait(context, header.api)).await
    {
        return refused;
    }
    let access = match context.config.authorizer {
        None => Access::FULL,
        Some(_) => match Box::pin(Access::of(context, client, principal, &header)).await {
            Ok(access) => access,
            Err(refused) => return refused,
        },
    };
    let call = Call { context, client, header: &header, principal, access: &access };
    if !access.admits() {
        return (context.rare.deny)(call, body).unwrap_or_else(|refused| refused);
    }
    // Only Produce and Fetch are awaited in place. Inlining every handler makes one huge function, which is slow to compile.
    let handler: Handler<'_> = match header.api {
        ApiKey::Produce => {
            return produce::begin(call, body).await.unwrap_or_else(|refused| refused);
        }
        ApiKey::Fetch => return fetch(call, body, files).await.unwrap_or_else(|refused| refused),
        ApiKey::AddPartitionsToTxn => call.begin(body, add_partitions_to_txn::begin),
        ApiKey::AddOffsetsToTxn => call.begin(body, add_offsets_to_txn::begin),
        ApiKey::EndTxn => call.begin(body, end_txn::begin),
        ApiKey::Metadata => call.respond(body, metadata::respond),
        ApiKey::ListOffsets => call.respond(body, list_offsets::respond),
        ApiKey::OffsetForLeaderEpoch => call.respond(body, offset_for_leader_epoch::respond),
        ApiKey::WriteTxnMarkers => call.begin(body, write_txn_markers::begin),
        ApiKey::JoinGroup => call.begin(body, join_group::begin),
        ApiKey::SyncGroup => call.begin(body, sync_group::begin),
        ApiKey::Heartbeat => call.begin(body, heartbeat::begin),
        ApiKey::ConsumerGroupHeartbeat => call.begin(body, consumer_group_heartbeat::begin),
        ApiKey::TxnOffsetCommit => call.begin(body, txn_offset_commit::begin),
        ApiKey::OffsetCommit => call.begin(body, offset_commit::begin),
        ApiKey::OffsetFetch => call.begin(body, offset_fetch::begin),
        ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch | ApiKey::FetchSnapshot => {
            Box::pin(serve::quorum(call, body))
        }
        ApiKey::BrokerHeartbeat => call.begin(body, serve::broker_heartbeat),
        ApiKey::AlterPartition => call.begin(body, serve::alter_partition),
        ApiKey::LeaderAndIsr => call.respond(body, zookeeper::leader_and_isr),
        ApiKey::UpdateMetadata => call.respond(body, zookeeper::update_metadata),
        ApiKey::StopReplica => call.respond(body, zookeeper::stop_replica),
        // The only request that changes what is known of the client.
        ApiKey::ApiVersions => (context.rare.api_versions)(context, client, &header, body),
        _ => (context.rare.begin)(call, body),
    };
    handler.await.unwrap_or_else(|refused| refused)
}

/// Dispatches a Fetch, whose meaning depends on the listener.
async fn fetch(call: Call<'_>, body: Bytes, files: Option<&Files>) -> Handled<ResponseAction> {
    if call.client.kind == ListenerKind::Controller {
        return serve::quorum(call, body).await;
    }
    let request: FetchRequest = decode(call.header, body)?;
    if translate::fetch::fetcher(&request).is_some() {
        if call.access.cluster().is_err() {
            let responses = fetch::refuse_all(request, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
            return ready::<FetchRequest>(call.header, &FetchResponse { responses, ..Default::default() });
        }
        return serve::fetch_as_leader(call, request).await;
    }
    fetch::begin(call, request, files.cloned()).await
}

/// Whether a listener of this kind serves an API.
pub fn is_served(kind: ListenerKind, api: impl Into<ApiKey>) -> bool {
    use ListenerKind::{Broker, Controller, OnZooKeeper};
    match api.into() {
        ApiKey::ApiVersions
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::Fetch
        | ApiKey::CreateTopics
        | ApiKey::CreatePartitions
        | ApiKey::DeleteTopics
        | ApiKey::DescribeConfigs
        | ApiKey::IncrementalAlterConfigs
        | ApiKey::AlterConfigs
        | ApiKey::DescribeCluster
        | ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::ElectLeaders
        | ApiKey::ListPartitionReassignments => true,
        ApiKey::DescribeQuorum
        | ApiKey::UpdateFeatures
        | ApiKey::AlterPartitionReassignments
        | ApiKey::UnregisterBroker
        | ApiKey::AddRaftVoter
        | ApiKey::AlterClientQuotas
        | ApiKey::AlterUserScramCredentials
        | ApiKey::RemoveRaftVoter => {
            matches!(kind, Broker | Controller)
        }
        ApiKey::Produce
        | ApiKey::Metadata
        | ApiKey::WriteTxnMarkers
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::DeleteRecords
        | ApiKey::InitProducerId
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions
        | ApiKey::FindCoordinator
        | ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::OffsetFetch
        | ApiKey::OffsetDelete
        | ApiKey::TxnOffsetCommit
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::DeleteGroups
        | ApiKey::DescribeLogDirs
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTopicPartitions => matches!(kind, Broker | OnZooKeeper),
        ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::FetchSnapshot
        | ApiKey::BrokerRegistration
        | ApiKey::BrokerHeartbeat
        | ApiKey::UpdateRaftVoter
        | ApiKey::ControllerRegistration
        | ApiKey::Envelope
        | ApiKey::AssignReplicasToDirs => kind == Controller,
        ApiKey::AlterPartition | ApiKey::AllocateProducerIds => matches!(kind, Controller | OnZooKeeper),
        ApiKey::LeaderAndIsr | ApiKey::UpdateMetadata | ApiKey::StopReplica | ApiKey::ControlledShutdown => {
            kind == OnZooKeeper
        }
        ApiKey::DescribeClientQuotas | ApiKey::DescribeUserScramCredentials => kind == Broker,
        _ => false,
    }
}

/// Decodes a request, or closes its connection.
pub(crate) fn decode<R: ApiRequest>(header: &ApiHeader, body: Bytes) -> Handled<R> {
    R::decode_lenient(header.version, body)
        .map_err(|error| ResponseAction::Close(format!("{} v{} {error}", header.api.name(), header.version)))
}

/// Encodes a response frame. An error is the reason to close the connection.
pub(crate) fn frame<R: ApiRequest>(
    response: &R::Response,
    version: i16,
    correlation: i32,
) -> Result<Frame, String> {
    Frame::response::<R>(response, version, correlation)
        .map_err(|error| format!("the response to {} v{version} has {error}", R::API_KEY.name()))
}

/// Responds immediately.
pub(crate) fn ready<R: ApiRequest>(header: &ApiHeader, response: &R::Response) -> Handled<ResponseAction> {
    frame::<R>(response, header.version, header.correlation)
        .map(ResponseAction::Ready)
        .map_err(ResponseAction::Close)
}

/// Encodes a deferred response.
pub(crate) fn answered<R: ApiRequest>(header: &ApiHeader, response: &R::Response) -> RequestOutcome {
    frame::<R>(response, header.version, header.correlation)
        .map_or_else(RequestOutcome::Close, RequestOutcome::Frame)
}
