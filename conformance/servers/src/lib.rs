//! Targets that are real processes, tested over sockets with Kafka's or ZooKeeper's protocol.
//!
//! | target | tests |
//! |---|---|
//! | `launch:FILE`: [`Started`] or [`StartedEnsemble`] with a [`Launch`] | nodes of any product on this machine |
//! | `reference-tcp`: [`Started`] with [`Product::Reference`] | nodes of `highwater broker` on this machine |
//! | `kafka-real`: [`Started`] with [`Product::Kafka`] | nodes of Apache Kafka on this machine, from a directory of jars |
//! | `kafka:HOST:PORT,…`: [`Reached`] | any existing cluster, as a black box without faults |
//! | `exec:COMMAND` with `kafka-protocol`: [`Adapted`] | brokers that an adapter starts and injects faults into |
//! | `coordination-tcp`: [`StartedEnsemble`] with [`Product::Coordination`] | servers of `highwater coordination` on this machine |
//! | `zookeeper-real`: [`StartedEnsemble`] with [`Product::ZooKeeper`] | servers of Apache ZooKeeper on this machine, from a directory of jars |
//! | `zookeeper:HOST:PORT,…`: [`ReachedEnsemble`] | any existing service that speaks ZooKeeper's protocol |
//! | the workloads of `reference`: [`Simulated`] | our two servers within this process, in virtual time |
//!
//! ```text
//! suite ── traits ──► system ──► nodes ──► highwater-supervisor: signals, proxies, namespaces
//!                        └─────► wire, client ── Kafka's protocol ──► broker and controller listeners of each node
//! ```
//!
//! This is a separate crate, not a feature of `highwater-conformance`, because a feature that one package in
//! a workspace enables is on for all. Users who test their own system, or only the cores, do not need tokio
//! or a Kafka client.
//!
//! # Invariants
//! - No process or file outlives the suite, however it exits. If the guards are killed too, as happens when a
//!   PID namespace ends, files remain in the temporary directory.
//! - A record is sent at most once, and an error says whether it may have been written (`client`).
//! - Only [`Clock::pass`](highwater_conformance_suite::targets::cluster::Clock::pass) sleeps for a fixed time, as
//!   requested. Everything else polls until a deadline.
//! - Topic names are unique to each scenario, so one cluster can run several scenarios in turn. A cluster is
//!   reused only if its launch file says `reuse`, and all its nodes come back up with all their disks and
//!   respond.
//!
//! # Differences from a simulated target
//! - Time is real: a session expires by the brokers' clocks (`reference-tcp` 1.5 s, `kafka-real` 3 s).
//! - Links are cut by proxies or, as root, between namespaces ([`network`]).
//! - [`Lifecycle::crash`](highwater_conformance_suite::targets::Lifecycle::crash) loses only whole blocks that were never flushed,
//!   and only if the launch file has `power_loss`.
//! - The suite does not wait for a node that it starts. The node may take a long time, for example if it
//!   finds no quorum.
//!
//! # Not implemented
//! - Firing a controller's timers, and reading a follower's metadata log. So of the quorum's scenarios only
//!   counterexamples are played (`controllers`).
//! - Broker-only and controller-only nodes, TLS and SASL on nodes that the suite starts, and IPv6 within namespaces.
//! - Windows and macOS. Signals, namespaces and guards are Linux-specific.

mod adapted;
mod admin;
mod application;
mod at_once;
mod build;
mod client;
mod compat;
mod controllers;
mod ensemble;
mod faults;
mod features;
mod held_messages;
mod launch;
mod log_names;
mod machine;
mod nodes;
mod offers;
mod power_loss;
mod probe;
mod product;
mod proxy_ports;
mod ready;
mod records;
mod running;
mod settings;
mod simulated;
mod starter;
mod system;
mod trailing;
mod voters;
mod wire;
mod workload;

pub use adapted::Adapted;
pub use build::{Reached, Started};
pub use ensemble::{ReachedEnsemble, StartedEnsemble};
pub use highwater_supervisor::{Process, network, tethered};
pub use launch::Launch;
pub use product::Product;
pub use running::{Running, RunningNode};
pub use simulated::{Simulated, SimulatedMain, SimulatedStart};
#[doc(hidden)]
pub use workload::sequence_names;

/// The address of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The host of both ports.
    pub host: String,
    /// Its broker port, or a coordination server's client port.
    pub broker: u16,
    /// Its controller port, if known. For a coordination server, the port that its followers connect to.
    pub controller: Option<u16>,
    /// A coordination server's election port.
    pub election: Option<u16>,
}

impl Place {
    fn broker_address(&self) -> String {
        format!("{}:{}", self.host, self.broker)
    }

    fn controller_address(&self) -> Option<String> {
        self.controller.map(|port| format!("{}:{port}", self.host))
    }
}
