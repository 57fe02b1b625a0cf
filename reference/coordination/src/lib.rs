//! The coordination service: an [ensemble](highwater_ensemble) server behind sockets that speak ZooKeeper's
//! protocol.
//!
//! ```text
//! client ─ frames ─ connection ─┐                ┌─ outbox ─ connection
//! peer   ─ frames ─ election   ─┼─ jobs ─ task ──┼─ outbox ─ link, election
//!          bytes  ─ link       ─┘   (owns the    └─ flushes, on a thread
//!                                    replica)
//! ```
//!
//! This crate handles sockets, limits and settings, and the replica handles the protocol. This server and a
//! ZooKeeper 3.9 server can replace each other in a running ensemble, on the same data directory.

mod clock;
mod config;
mod connection;
mod disk;
mod outbox;
mod peer;
mod runtime;
mod security;
mod server;
mod words;

pub use clock::java_date;
pub use config::{ConfigError, Fault, LOOPBACK, Member, Place, SecurityConfig, ServiceConfig, Warning};
pub use highwater_ensemble::Mode;
pub use server::{Server, StartError};
