//! The coordination service: a server of an [ensemble](highwater_ensemble) behind sockets that speak ZooKeeper's protocol.
//!
//! ```text
//! client ─ frames ─ connection ─┐                ┌─ outbox ─ connection
//! peer   ─ frames ─ election   ─┼─ jobs ─ task ──┼─ outbox ─ link, election
//!          bytes  ─ link       ─┘   (owns the    └─ flushes, on a thread
//!                                    replica)
//! ```
//!
//! Here are sockets, limits and settings; what is said over them is the replica's. A server of ZooKeeper 3.9 can be replaced by one of ours, and the other way round, in a running ensemble and
//! on the same data directory.

mod config;
mod connection;
mod disk;
mod outbox;
mod peer;
mod runtime;
mod server;
mod words;

pub use config::{ConfigError, Fault, LOOPBACK, Member, Place, ServiceConfig, Warning};
pub use highwater_ensemble::Mode;
pub use server::{Server, StartError};
