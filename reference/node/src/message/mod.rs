//! A node's inputs and outputs.

mod client;
mod replica;
mod zookeeper;

use bytes::Bytes;
pub use client::*;
use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::{NodeId, Token, Uuid, quorum};
use highwater_log::Flushed;
pub use replica::*;
pub use zookeeper::*;

/// A partition, identified by topic id and index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: Uuid,
    /// Its index in the topic.
    pub partition: i32,
}

/// Identifies one of a node's logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogId {
    /// `__cluster_metadata`.
    Metadata,
    /// A replica of a partition.
    Partition(TopicPartition),
}

/// An event that the driver passes to a node.
#[derive(Debug, Clone)]
pub enum Input {
    /// A request from another node.
    Request {
        /// Identifies the request among all that this node has yet to answer.
        token: Token,
        /// The sender.
        from: NodeId,
        /// The request.
        request: PeerRequest,
    },
    /// Another node's response to an [`Output::Send`].
    Response {
        /// The request's correlation id.
        correlation: u64,
        /// The response.
        response: PeerResponse,
    },
    /// An [`Output::Send`] will get no response, because the connection broke.
    Failed {
        /// The request's correlation id.
        correlation: u64,
    },
    /// A request from a client.
    Client {
        /// Identifies the request among all that this node has yet to answer.
        token: Token,
        /// The request.
        request: ClientRequest,
    },
    /// The client that sent a request is gone, so no response is needed.
    Forget {
        /// Identifies the request.
        token: Token,
    },
    /// A metadata update from a controller elected through ZooKeeper. Only for nodes in such a cluster.
    Told(Box<MetadataUpdate>),
    /// Run the flush requested by [`Output::Flush`] in this step.
    Flush(LogId),
    /// The flush requested by [`Output::Flush`] has run outside the node, using the
    /// [`Flusher`](crate::Flusher) from [`Node::flusher`](crate::Node::flusher).
    Flushed {
        /// The log.
        log: LogId,
        /// The result.
        flushed: Flushed,
    },
    /// Shut down cleanly: move leaderships, resign, flush, and mark the shutdown as clean. A second
    /// `ShutDown` stops waiting for leaderships to move, for example when there is no controller to move
    /// them.
    ShutDown,
}

/// An action for the driver to carry out.
#[derive(Debug, Clone)]
pub enum Output {
    /// Send a request. Messages to one node stay in order if the network preserves it.
    Send {
        /// The recipient.
        to: NodeId,
        /// The id to use in [`Input::Response`] or [`Input::Failed`]. The driver may also report neither.
        correlation: u64,
        /// The request.
        request: PeerRequest,
    },
    /// Respond to another node's request.
    Reply {
        /// The request's token.
        token: Token,
        /// The response.
        response: PeerResponse,
    },
    /// Respond to a client.
    Answer {
        /// The request's token.
        token: Token,
        /// The response.
        response: ClientResponse,
    },
    /// This log should be flushed soon. Either pass in [`Input::Flush`], or call
    /// [`Node::flusher`](crate::Node::flusher), run the flusher (if any) on another thread, and pass in
    /// [`Input::Flushed`]. Only one flush per log is requested at a time.
    Flush(LogId),
    /// A message for the operator's log that needs no action, such as a dropped malformed response or a
    /// truncated torn tail.
    Report(String),
    /// The node has stopped, either on request or after a disk failure. In the latter case this holds the
    /// reason.
    Stopped(Option<String>),
}

/// A request between nodes.
#[derive(Debug, Clone)]
pub enum PeerRequest {
    /// A quorum request.
    Quorum(quorum::Request),
    /// A follower's fetch from a partition leader.
    Fetch(ReplicaFetch),
    /// A broker's request to the active controller.
    Controller(ControllerRequest),
}

/// The response to a [`PeerRequest`].
#[derive(Debug, Clone)]
pub enum PeerResponse {
    /// A quorum response, with the bytes of its records or of a snapshot.
    Quorum(quorum::Response, Bytes),
    /// The response to [`PeerRequest::Fetch`]. An error means that there is no such session and the request
    /// had no effect.
    Fetch(Result<ReplicaFetched, FetchSessionError>),
    /// The response to [`PeerRequest::Controller`].
    Controller(ControllerResponse),
}
