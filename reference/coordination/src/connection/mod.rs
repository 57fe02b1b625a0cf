//! Client connections.
//!
//! A connection is one task with two halves. One reads frames and passes each to the replica, as long as
//! there is room. The other writes whatever the replica puts in its [`Outbox`](crate::outbox::Outbox), as
//! much at once as possible. If the first four bytes are a [four-letter word](crate::words), the response is
//! text and the connection then closes.
//!
//! # Invariants
//! - A frame's length is checked against `jute.maxbuffer` before its body is read, and memory is allocated as
//!   bytes arrive.
//! - A slow reader is throttled, and still gets every response. It is disconnected if more than 64 MiB of
//!   watch events are queued for it, or if it reads nothing for 30 s.
//! - An idle connection holds no buffers. One that is silent for longer than its session's timeout is closed,
//!   even if the session lives on at another server.
//! - A TLS handshake gets 10 s, and so does authentication where it is enforced.
//! - An error on a connection closes only that connection. The reason is logged, at most 30 times a minute.
//!
//! # Differences from ZooKeeper
//! - ZooKeeper limits the outstanding requests of all clients together (`globalOutstandingLimit`). Here each
//!   client has its own limit, so that one cannot stall the others.
//! - As in ZooKeeper, `maxCnxns` and `maxClientCnxns` also apply to four-letter words.

mod client;
mod exchange;
mod listener;
mod stats;

pub(crate) use client::{Client, Known, LastResponse};
pub(crate) use listener::{ClientPort, Gate, listen};
pub(crate) use stats::Traffic;
