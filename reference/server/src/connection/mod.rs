//! Listeners and their inbound connections.
//!
//! A connection is one task. It reads requests while there is room for their responses, hands each to
//! [`api`](crate::api), and writes the responses in request order, batching those that are ready.
//!
//! # Invariants
//! - A frame's length is checked before any of it is read, and memory is allocated as its bytes arrive.
//! - The rest of a large request is read only once it has its share of `queued.max.request.bytes`. It keeps that share
//!   until the node has taken it.
//! - A connection has at most [`PIPELINE_MAX`] requests in flight, and at most [`UNWRITTEN_MAX`] bytes (plus
//!   one response) waiting to be written. The server stops reading from a client that does not read.
//! - A connection that is waiting for its client holds no buffers, except for one TLS record.
//! - A client has `socket.connection.setup.timeout.ms` for the TLS handshake, and as long for SASL. Until then it takes
//!   nothing from `queued.max.request.bytes`, and its requests are limited by `sasl.server.max.receive.size`.
//! - A connection ends when its client closes it, sends an invalid request, reads nothing for
//!   [`WRITE_TIMEOUT`], or sends nothing for `connections.max.idle.ms` with no request in flight. The reason
//!   is logged, at most 30 times a minute.
//! - When a connection ends, its requests waiting in the node are dropped.
//!
//! # Differences from Kafka
//! - Kafka reads a connection's next request only after answering the last. Here several can be in flight at
//!   once. They still reach the node, and are answered, in order.
//! - `max.connections.per.ip.overrides` matches addresses. Host names in it are not resolved.
//! - Above `max.connections`, Kafka closes the longest-idle connection or makes new ones wait. Here the new
//!   connection is closed.

mod authentication;
mod exchange;
mod files;
mod listener;
mod memory;
mod outgoing;

use std::time::Duration;

pub(crate) use files::{Files, placeholder};
pub(crate) use listener::{Gate, listen};
pub(crate) use outgoing::Outgoing;

/// The stage of a server's shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// Not shutting down.
    Serving,
    /// No more requests are read, but those in flight are answered.
    Draining,
    /// Connections are closed immediately.
    Cut,
}

/// The maximum number of requests in flight per connection.
pub(crate) const PIPELINE_MAX: usize = 32;

/// The capacity that a connection keeps in its empty queues.
const IDLE_QUEUE: usize = 8;

/// The number of unwritten bytes at which a connection stops taking requests.
pub(crate) const UNWRITTEN_MAX: usize = 1 << 20;

/// How long a client may go without reading any of its pending responses.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
