//! An agent's inputs and effects.

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::{NodeId, Token};
use highwater_node::message::MetadataUpdate;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest};

// ---- ZooKeeper ----

/// A znode's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stat {
    /// The transaction that created it.
    pub czxid: i64,
    /// The number of changes to its contents.
    pub version: i32,
    /// The owning session, or 0 if it is not ephemeral.
    pub owner: i64,
    /// When it was created, in milliseconds since 1970.
    pub ctime_ms: i64,
}

/// A znode.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Node {
    /// Its contents.
    pub data: Vec<u8>,
    /// Its metadata.
    pub stat: Stat,
}

/// A znode's lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Until it is deleted.
    Persistent,
    /// Until the session ends.
    Ephemeral,
    /// Until it is deleted. ZooKeeper appends a sequence number to its name.
    Sequential,
}

/// An operation in a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "path, contents and expected version, as everywhere in ZooKeeper")]
pub enum Op {
    /// Succeeds only if the znode has this version.
    Check { path: String, version: i32 },
    /// Creates a znode. It must not exist, and its parent must.
    Create { path: String, data: Vec<u8>, mode: Mode },
    /// Replaces the contents of an existing znode.
    Set { path: String, data: Vec<u8>, version: Option<i32> },
    /// Deletes an existing znode that has no children.
    Delete { path: String },
}

/// A request to ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ZkRequest {
    /// Reads these znodes. The response is [`ZkResponse::Nodes`].
    Get(Vec<String>),
    /// Lists the names of this znode's children. The response is [`ZkResponse::Names`].
    Names(String),
    /// Reads this znode's children. The response is [`ZkResponse::Children`].
    Children(String),
    /// Pipelined transactions, each of them atomic. The response is [`ZkResponse::Written`] if all succeed.
    Write(Vec<Vec<Op>>),
}

/// ZooKeeper's response to a [`ZkRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ZkResponse {
    /// The znodes in request order, with `None` for those that do not exist.
    Nodes(Vec<Option<Node>>),
    /// The names. Empty if the znode does not exist.
    Names(Vec<String>),
    /// The children, by name. Any deleted during the read are omitted.
    Children(Vec<(String, Node)>),
    /// All transactions succeeded.
    Written,
    /// At least one transaction was rejected. The fields describe the first failure.
    Refused {
        /// The path.
        path: String,
        /// Whether the cause was a version mismatch. Otherwise the znode already existed, was missing, or had
        /// children.
        by_version: bool,
    },
    /// The connection was lost, so the outcome is unknown.
    Lost,
}

// The former names.
#[doc(hidden)]
pub use {RemainingPartitions as StillLed, ZkRequest as Ask, ZkResponse as Answer};

/// The paths that the driver watches while it has a session. It sends [`Input::Changed`] at the start of the
/// session and after each change, in both cases after setting the watch for the next change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Watched {
    /// The existence of `/controller`.
    Controller,
    /// The children of `/brokers/ids`.
    Brokers,
    /// The children of `/brokers/topics`.
    Topics,
    /// The children of `/admin/delete_topics`.
    Deletions,
    /// The children of `/config/changes`.
    Configs,
    /// The children of `/log_dir_event_notification`.
    Directories,
}

impl Watched {
    /// All watches.
    pub const ALL: [Self; 6] =
        [Self::Controller, Self::Brokers, Self::Topics, Self::Deletions, Self::Configs, Self::Directories];
}

// ---- controllers and brokers ----

/// A request from a controller to a broker.
#[derive(Debug, Clone, PartialEq)]
pub enum Order {
    /// The partitions that it leads and follows.
    LeaderAndIsr(LeaderAndIsrRequest),
    /// The cluster's metadata.
    UpdateMetadata(UpdateMetadataRequest),
    /// The replicas that it no longer holds.
    StopReplica(StopReplicaRequest),
}

/// The partitions (topic and index) that a broker in controlled shutdown still leads, or the controller's
/// error.
pub type RemainingPartitions = Result<Vec<(String, i32)>, ErrorCode>;

/// An agent's input.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// A session with this id began. Requests from earlier sessions get no response.
    Session(i64),
    /// The session ended, and all its znodes are gone.
    Expired,
    /// A response from ZooKeeper.
    Answer {
        /// The number of the request.
        number: u64,
        /// The response.
        answer: ZkResponse,
    },
    /// A watched path may have changed.
    Changed(Watched),
    /// A request from this broker's node: a registration, a heartbeat, or a request for the active
    /// controller, wherever that is.
    OfNode {
        /// Returned with the response.
        token: Token,
        /// The request.
        request: ControllerRequest,
    },
    /// An external request to this broker as the controller.
    OfOthers {
        /// Returned with the response.
        token: Token,
        /// The request.
        request: ControllerRequest,
    },
    /// A broker that is shutting down asks this one, as the controller, to move its leaderships.
    ControlledShutdown {
        /// Returned with the response.
        token: Token,
        /// The broker that is shutting down.
        broker: NodeId,
        /// Its broker epoch, or -1 if it gives none.
        broker_epoch: i64,
    },
    /// The controller's response to [`Effect::AskToStop`].
    StillLed(RemainingPartitions),
    /// A request from a controller to this broker.
    Order {
        /// Returned with the response.
        token: Token,
        /// The request.
        order: Order,
    },
}

/// An action for the driver. Effects must be carried out in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send a request to ZooKeeper.
    Ask {
        /// Returned with the response.
        number: u64,
        /// The request.
        ask: ZkRequest,
    },
    /// Pass metadata to this broker's node.
    Tell(MetadataUpdate),
    /// Respond to [`Input::OfNode`] or [`Input::OfOthers`].
    Reply {
        /// The request's token.
        token: Token,
        /// The response, or `None` if no controller could respond.
        response: Option<ControllerResponse>,
    },
    /// Forward the node's request to the controller's broker, which responds directly to the node.
    Forward {
        /// The request's token.
        token: Token,
        /// The controller.
        to: NodeId,
        /// The request.
        request: ControllerRequest,
    },
    /// Respond to [`Input::ControlledShutdown`].
    Shutdown {
        /// The request's token.
        token: Token,
        /// The response.
        still_led: RemainingPartitions,
    },
    /// Ask the controller to move this broker's leaderships. The response is [`Input::StillLed`].
    AskToStop {
        /// The controller.
        to: NodeId,
        /// This broker's epoch.
        broker_epoch: i64,
    },
    /// Respond to [`Input::Order`], which has taken effect by this point.
    Obeyed {
        /// The request's token.
        token: Token,
        /// The error, if any.
        error: ErrorCode,
    },
    /// Send a request to another broker, in effect order, and retry until it responds.
    Order {
        /// The receiver.
        to: NodeId,
        /// Its broker epoch. Pending requests for any other epoch of that broker are obsolete.
        broker_epoch: i64,
        /// Its inter-broker address.
        address: (String, u16),
        /// The request.
        order: Order,
    },
    /// Drop the pending requests to this broker.
    Forget(NodeId),
    /// Drop all pending requests, because this broker is no longer the controller.
    ForgetAll,
    /// A line for the operator's log.
    Report(String),
}
