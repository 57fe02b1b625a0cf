//! The broker: a node behind sockets that speak Kafka's protocol.
//!
//! One task owns the node ([`runtime`]) and only runs its steps. Sockets run alongside it on a tokio runtime.
//! All decisions are made in the node and its cores, which the simulation runs unchanged. This crate handles
//! bytes, connections and clocks.
//!
//! # Parts
//! | part | purpose |
//! |---|---|
//! | [`config`] | reads and validates `server.properties`, with Kafka's key names, and reports errors by file and line |
//! | [`runtime`] | the node's task, and the handle through which everything else reaches it |
//! | connection | sockets, frames, limits |
//! | [`api`] | handles requests, one module per API |
//! | principal, authorizer | who a client is, and what the ACLs allow it |
//! | quotas | throttles producers and consumers |
//! | kept | caches and changes the records of ACLs and quotas |
//! | coordinator | runs a coordinator's core: follows leadership, loads, appends |
//! | group | group coordinators, backed by `__consumer_offsets` |
//! | transaction | transaction coordinators, backed by `__transaction_state` |
//! | security | TLS and SASL for each listener, and towards other nodes |
//! | pattern | the regular expressions in requests |
//! | flaws | switches a flaw on, in a build for testing the suite |
//! | peer | requests between nodes, client and server side |
//! | controllers | controller addresses |
//! | voters | adds, removes and updates voters; keeps this controller's own entry up to date |
//! | zookeeper | clusters without a quorum: the session, and the controller's updates |
//! | (another crate) | an in-process coordination server, if configured: [`highwater_coordination`] |
//! | translate | converts between the node's types and Kafka's messages |
//! | moves | moves replicas between log directories |
//! | reconfigure | applies broker settings that change at run time |
//! | metrics | counters and gauges, named as in Kafka's exporters |
//! | server | wires the parts together, and starts and stops them |
//!
//! # Not implemented
//! - Kerberos and delegation tokens.
//! - Kafka closes its listeners first on shutdown. Here they serve until the node has stopped.

pub mod api;
mod authorizer;
mod block_on;
mod connection;
mod controllers;
mod coordinator;
mod directories;
mod flaws;
mod group;
mod kept;
mod metrics;
mod moves;
mod pattern;
mod peer;
mod principal;
mod quotas;
mod reconfigure;
pub mod runtime;
mod security;
mod server;
mod stopping;
mod transaction;
mod translate;
mod voters;
mod zookeeper;

pub use block_on::block_on;
#[doc(inline)]
pub use highwater_server_config as config;
pub use server::{BoundListener, Server, Sockets, StartError};
