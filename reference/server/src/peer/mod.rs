//! Requests between nodes over TCP: the client side ([`TcpPeers`]) and the server side ([`serve`]).
//!
//! Nodes use Kafka's own APIs, with one connection per peer and lane. Lanes separate kinds of request that
//! must not queue behind each other: a vote behind a long fetch, or a heartbeat behind the creation of ten
//! thousand partitions.
//!
//! # Invariants
//! - A lane's requests go out in the order in which the node sent them.
//! - When a connection breaks, each request in flight on it is failed exactly once. So is each request that
//!   waited for a failed connection attempt. Requests not yet sent when a connection breaks go out on the
//!   next one.
//! - The node never blocks on a lane.
//! - A connection is closed if a request on it goes unanswered for longer than the node's timeout, since a
//!   new connection may take another route.
//!
//! # Addresses
//! Controller addresses come from [`Controllers`](crate::controllers::Controllers). Broker addresses come
//! from their registrations in the image, looked up on each connect. A lane connects when it has something to
//! send, and keeps the connection open. The node decides when to retry, with its own backoffs.
//!
//! # Peers that run Kafka
//! A connection begins with ApiVersions, so that requests suit an [older release](versions). What Kafka's
//! leaders leave out of a response is [asked for](bounds), and its controllers are told of
//! [new disks](directories).

mod bounds;
mod brokers;
mod directories;
mod lane;
pub(crate) mod serve;
mod versions;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::ControllerRequest;
use highwater_core::quorum;
use highwater_node::NodeConfig;
use highwater_node::message::PeerRequest;
use highwater_security::Stream;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::{ApiRequest, Str};
use tokio::sync::mpsc;

pub(crate) use brokers::{Batched, Brokers};
pub(crate) use directories::keep_assigned;
pub(crate) use lane::connect_to;

use crate::controllers::Address;
use crate::runtime::{NodeHandle, Peers};
use crate::translate::SenderInfo;

/// Kinds of request that must not queue behind each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Lane {
    /// Votes and leader announcements.
    Quorum,
    /// Fetches of the metadata log and of snapshots.
    QuorumFetch,
    /// Follower fetches.
    ReplicaFetch,
    /// A broker's own requests: registration, heartbeats, ISR changes.
    Broker,
    /// Forwarded client requests.
    Forward,
}

impl Lane {
    fn of(request: &PeerRequest) -> Self {
        match request {
            PeerRequest::Quorum(quorum::Request::Fetch(_) | quorum::Request::FetchSnapshot(_)) => {
                Self::QuorumFetch
            }
            PeerRequest::Quorum(_) => Self::Quorum,
            PeerRequest::Fetch(_) => Self::ReplicaFetch,
            PeerRequest::Controller(
                ControllerRequest::RegisterBroker(_)
                | ControllerRequest::Heartbeat(_)
                | ControllerRequest::AlterPartitions(_),
            ) => Self::Broker,
            PeerRequest::Controller(_) => Self::Forward,
        }
    }
}

/// How long a request may go unanswered before its connection is dropped.
#[derive(Debug, Clone, Copy)]
struct RequestTimeouts {
    quorum: Duration,
    replica: Duration,
    controller: Duration,
}

impl RequestTimeouts {
    /// The timeout for a request, which is at least the node's own.
    fn with(self, request: &PeerRequest) -> Duration {
        match request {
            PeerRequest::Quorum(quorum::Request::Fetch(fetch)) => {
                self.quorum + Duration::from_millis(fetch.max_wait_ms.into())
            }
            PeerRequest::Quorum(_) => self.quorum,
            PeerRequest::Fetch(fetch) => self.replica + Duration::from_millis(fetch.max_wait_ms.into()),
            PeerRequest::Controller(_) => self.controller,
        }
    }
}

/// The state shared by all lanes.
#[derive(Debug)]
struct Shared {
    node: NodeHandle,
    sender_info: SenderInfo,
    /// Without a quorum, controllers are brokers.
    has_quorum: bool,
    /// The listener at which brokers reach each other.
    inter_broker: Option<String>,
    connection_setup_timeout: Duration,
    timeouts: RequestTimeouts,
}

/// A request queued for a lane.
#[derive(Debug)]
struct Sending {
    correlation: u64,
    request: PeerRequest,
}

/// The other nodes, over TCP.
#[derive(Debug)]
pub(crate) struct TcpPeers {
    shared: Arc<Shared>,
    /// Held by each lane as long as it runs.
    running: mpsc::Sender<()>,
    /// Each lane, with its controller's address at the time it was opened.
    lanes: HashMap<(NodeId, Lane), (Option<Address>, mpsc::UnboundedSender<Sending>)>,
}

impl TcpPeers {
    /// Creates this node's peers. Lanes run on the current runtime, and each holds `running` until it ends.
    pub(crate) fn new(
        node: NodeHandle,
        sender_info: SenderInfo,
        config: &NodeConfig,
        inter_broker: Option<String>,
        connection_setup_timeout: Duration,
        running: mpsc::Sender<()>,
    ) -> Self {
        let timeouts = RequestTimeouts {
            quorum: config.quorum_request_timeout,
            replica: config.replica_socket_timeout,
            controller: config.controller_request_timeout,
        };
        let has_quorum = !config.zookeeper;
        let shared =
            Shared { node, sender_info, has_quorum, inter_broker, connection_setup_timeout, timeouts };
        Self { shared: Arc::new(shared), running, lanes: HashMap::new() }
    }
}

impl Peers for TcpPeers {
    /// A lane's queue is bounded by the number of requests that the node keeps in flight.
    fn send(&mut self, to: NodeId, correlation: u64, request: PeerRequest) {
        let lane = Lane::of(&request);
        let address =
            if lane == Lane::ReplicaFetch { None } else { self.shared.node.controllers.address(to) };
        if address.is_some() && self.lanes.get(&(to, lane)).is_some_and(|(opened, _)| *opened != address) {
            // The controller has moved, and another process may still answer at the old address.
            self.lanes.remove(&(to, lane));
        }
        let (_, sender) = self.lanes.entry((to, lane)).or_insert_with(|| {
            let (sender, requests) = mpsc::unbounded_channel();
            let (shared, running) = (self.shared.clone(), self.running.clone());
            highwater_net::spawn(async move {
                lane::run(shared, to, lane, requests).await;
                drop(running);
            });
            (address, sender)
        });
        // A lane runs as long as its sender is kept.
        let _ = sender.send(Sending { correlation, request });
    }
}

/// Sends a request of the lane's own on an idle connection, and waits for the response.
async fn ask<R: ApiRequest>(
    stream: &mut Stream,
    request: &R,
    version: i16,
    client: &Str,
) -> Result<R::Response, String> {
    const RESPONSE_MAX: u32 = 16 << 20;
    let frame = Frame::request(request, version, -1, Some(client.clone()));
    let frame = frame.map_err(|error| format!("{} has {error}", R::NAME))?;
    let response = stream.exchange(&frame.to_bytes(), RESPONSE_MAX).await;
    let response = response.map_err(|error| format!("{}: {error}", R::NAME))?;
    decode_response::<R>(version, response).map_err(|error| format!("the response to {} {error}", R::NAME))
}
