//! Sends a controller's requests to other brokers, each over its own connection. Requests go one at a time,
//! and each is retried until it gets a response.
//!
//! An unresponsive broker does not delay the others. Its queue is bounded by its lifetime: once ZooKeeper
//! reports it gone, the queue is dropped.

use std::collections::HashMap;
use std::time::Duration;

use highwater_core::NodeId;
use highwater_security::{Connector, Stream};
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::{ApiRequest, ErrorCode};
use highwater_zookeeper_mode::Order;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::controllers::Address;
use crate::peer::connect_to;

/// The retry delay after a failure, as in Kafka.
const RETRY: Duration = Duration::from_millis(100);

/// The maximum response size.
const RESPONSE_MAX: u32 = 64 << 20;

/// How to reach another broker.
#[derive(Debug, Clone)]
pub(super) struct ChannelConfig {
    pub(super) connector: Connector,
    /// The timeout for accepting a connection.
    pub(super) setup: Duration,
    /// The timeout for responding.
    pub(super) answer: Duration,
}

/// The request queue for one broker.
struct Lane {
    broker_epoch: i64,
    orders: mpsc::UnboundedSender<(Address, Order)>,
    task: AbortHandle,
}

/// The request queues for all brokers.
pub(super) struct ControllerChannelManager {
    me: NodeId,
    channels: ChannelConfig,
    lanes: HashMap<NodeId, Lane>,
}

impl ControllerChannelManager {
    pub(super) fn new(me: NodeId, channels: ChannelConfig) -> Self {
        Self { me, channels, lanes: HashMap::new() }
    }

    /// Queues a request for a broker. If its broker epoch has changed, the earlier requests are dropped.
    pub(super) fn send(&mut self, to: NodeId, broker_epoch: i64, address: Address, order: Order) {
        if self.lanes.get(&to).is_some_and(|lane| lane.broker_epoch != broker_epoch) {
            self.forget(to);
        }
        let (me, channels) = (self.me, self.channels.clone());
        let lane = self.lanes.entry(to).or_insert_with(|| {
            let (orders, receiver) = mpsc::unbounded_channel();
            let task = highwater_net::spawn(send_requests(me, to, receiver, channels)).abort_handle();
            Lane { broker_epoch, orders, task }
        });
        // The task only ends with its lane.
        let _ = lane.orders.send((address, order));
    }

    pub(super) fn forget(&mut self, broker: NodeId) {
        if let Some(lane) = self.lanes.remove(&broker) {
            lane.task.abort();
        }
    }

    pub(super) fn forget_all(&mut self) {
        self.lanes.drain().for_each(|(_, lane)| lane.task.abort());
    }
}

impl Drop for ControllerChannelManager {
    fn drop(&mut self) {
        self.forget_all();
    }
}

async fn send_requests(
    me: NodeId,
    to: NodeId,
    mut orders: mpsc::UnboundedReceiver<(Address, Order)>,
    channels: ChannelConfig,
) {
    let mut connection = None;
    while let Some((address, order)) = orders.recv().await {
        let mut is_reported = false;
        loop {
            let error = match deliver(&mut connection, &address, &order, me, &channels).await {
                Ok(ErrorCode::NONE) => break,
                // There is a newer controller, or the broker has restarted. ZooKeeper will report it.
                Ok(error) => {
                    tracing::info!(broker = to.0, "a controller request was rejected: {error}");
                    break;
                }
                Err(error) => error,
            };
            connection = None;
            if !std::mem::replace(&mut is_reported, true) {
                tracing::info!(broker = to.0, "a controller request got no response: {error}");
            }
            tokio::time::sleep(RETRY).await;
        }
    }
}

async fn deliver(
    connection: &mut Option<Connection>,
    address: &Address,
    order: &Order,
    me: NodeId,
    channels: &ChannelConfig,
) -> Result<ErrorCode, String> {
    let connection = match connection {
        Some(connection) => connection,
        None => connection.insert(Connection::open(address, me, channels).await?),
    };
    let code = match order {
        Order::LeaderAndIsr(request) => connection.ask(request).await?.error_code,
        Order::UpdateMetadata(request) => connection.ask(request).await?.error_code,
        Order::StopReplica(request) => connection.ask(request).await?.error_code,
    };
    Ok(ErrorCode(code))
}

/// Sends one request to another broker, without retries.
///
/// # Errors
/// Why there is no response.
pub(super) async fn ask_once<R: ApiRequest>(
    address: &Address,
    request: &R,
    me: NodeId,
    channels: &ChannelConfig,
) -> Result<R::Response, String> {
    Connection::open(address, me, channels).await?.ask(request).await
}

struct Connection {
    stream: Stream,
    client: String,
    correlation: i32,
    timeout: Duration,
}

impl Connection {
    async fn open(address: &Address, me: NodeId, channels: &ChannelConfig) -> Result<Self, String> {
        let stream = connect_to(&channels.connector, address.clone(), channels.setup).await?;
        let client = format!("controller-{}", me.0);
        Ok(Self { stream, client, correlation: 0, timeout: channels.answer })
    }

    /// Sends a request in its newest version, which Kafka brokers support from 3.4.
    async fn ask<R: ApiRequest>(&mut self, request: &R) -> Result<R::Response, String> {
        self.correlation = self.correlation.wrapping_add(1);
        let version = *R::VERSIONS.end();
        let frame = Frame::request(request, version, self.correlation, Some(self.client.as_str().into()));
        let frame = frame.map_err(|error| format!("{} has {error}", R::NAME))?;
        let response = timeout(self.timeout, self.stream.exchange(&frame.to_bytes(), RESPONSE_MAX)).await;
        let response = response.map_err(|_| format!("{}: no response in time", R::NAME))?;
        let response = response.map_err(|error| format!("{}: {error}", R::NAME))?;
        decode_response::<R>(version, response)
            .map_err(|error| format!("the response to {} {error}", R::NAME))
    }
}
