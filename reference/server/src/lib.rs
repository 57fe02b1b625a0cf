//! The broker: a node behind sockets that speak Kafka's protocol.
//!
//! One OS thread owns the node ([`runtime`]) and does nothing but its steps; sockets live on a tokio runtime beside it. What decides is in
//! the node and its cores, which the simulation runs as they are; here are bytes, connections and clocks.
//!
//! # Parts
//! | part | does |
//! |---|---|
//! | [`config`] | reads `server.properties` in Kafka's names, checks all of it, and says what is wrong by file and line |
//! | [`runtime`] | the node's task, and the handle by which all others reach it |
//! | connection | sockets, frames, limits |
//! | [`api`] | answers requests, one module an API |
//! | group | coordinators of groups, over `__consumer_offsets` |
//! | peer | what nodes ask of each other, both sides |
//! | controllers | where the controllers are |
//! | voters | adds, removes and updates voters; keeps this controller's own entry up to date |
//! | zookeeper | clusters without a quorum: the session, and what the controller tells |
//! | (another crate) | a server of the coordination service in the same process, if the file asks for one: [`highwater_coordination`] |
//! | translate | between the node's types and Kafka's messages |
//! | metrics | what is counted and looked at, in the words of Kafka's exporters |
//! | server | puts them together, starts and stops them |
//!
//! # Not implemented
//! - TLS and SASL, quotas.
//! - Kafka lets go of the listeners first when it stops; here they serve until the node has stopped.

pub mod api;
mod block_on;
mod connection;
mod controllers;
mod directories;
mod group;
mod metrics;
mod peer;
pub mod runtime;
mod server;
mod stopping;
mod translate;
mod voters;
mod zookeeper;

pub use block_on::block_on;
#[doc(inline)]
pub use highwater_server_config as config;
pub use server::{BoundListener, Server, Sockets, StartError};
