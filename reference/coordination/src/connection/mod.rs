//! Connections of clients.
//!
//! A connection is one task with two halves: one reads frames and hands each to the replica, as long as there is room for more; the other writes what the replica puts into its
//! [`Outbox`](crate::outbox::Outbox), as much at a time as there is. The first four bytes may be a [four-letter word](crate::words) instead; then the answer is text, and the connection ends.
//!
//! # Invariants
//! - A frame's length is judged before any of it is read (`jute.maxbuffer`), and memory is taken as its bytes come.
//! - A client that reads slowly is throttled, and gets every answer. It is cut off if more than 64 MiB of watch events wait for it, or if it takes nothing for 30 s.
//! - A connection that waits for its client holds no buffers.
//! - Whatever is wrong with a connection ends that connection, and nothing else. The reason is logged, at most 30 times a minute.
//!
//! # Where it differs from ZooKeeper
//! - ZooKeeper limits what waits of all clients together (`globalOutstandingLimit`); here each client has a limit of its own, so that one cannot keep the others waiting.
//! - `maxCnxns` and `maxClientCnxns` hold for four-letter words, too, as there.

mod client;
mod exchange;
mod listener;
mod stats;

pub(crate) use client::{Client, Known};
pub(crate) use listener::{Gate, listen};
pub(crate) use stats::Traffic;
