//! Targets that are real processes behind sockets, held to the suite through Kafka's protocol or ZooKeeper's.
//!
//! | target | is |
//! |---|---|
//! | `launch:FILE`: [`Started`] or [`StartedEnsemble`] with a [`Launch`] | nodes of any product on this machine |
//! | `reference-tcp`: [`Started`] with [`Product::Reference`] | nodes of `highwater broker` on this machine |
//! | `kafka-real`: [`Started`] with [`Product::Kafka`] | the same of Apache Kafka, from a directory of jars |
//! | `kafka:HOST:PORT,…`: [`Reached`] | any cluster that is there already: a black box, without faults |
//! | `exec:COMMAND` with `kafka-protocol`: [`Adapted`] | brokers that an adapter starts and injects faults into |
//! | `coordination-tcp`: [`StartedEnsemble`] with [`Product::Coordination`] | servers of `highwater coordination` on this machine |
//! | `zookeeper-real`: [`StartedEnsemble`] with [`Product::ZooKeeper`] | the same of Apache ZooKeeper, from a directory of jars |
//! | `zookeeper:HOST:PORT,…`: [`ReachedEnsemble`] | any service that is there already and speaks ZooKeeper's protocol |
//!
//! ```text
//! suite ── traits ──► system ──► nodes ──► highwater-supervisor: signals, proxies, namespaces
//!                        └─────► wire, client ── Kafka's protocol ──► broker and controller listeners of each node
//! ```
//!
//! It is a crate of its own, not a feature of `highwater-conformance`: within a workspace a feature that one package wants is on for all, and
//! whoever tests a system of their own, or the cores alone, has no use for tokio and a client of Kafka's protocol.
//!
//! # Invariants
//! - No process outlives the suite, whatever way that ends, nor do its files. Where the guards are killed as well, as all is at
//!   the end of a PID namespace, files stay in the directory of temporary ones.
//! - A record leaves at most once; an error says whether it may have been written (`client`).
//! - Nothing sleeps for a fixed time but [`Clock::pass`](highwater_conformance::target::cluster::Clock::pass), which is asked to. All else looks
//!   again and again until a deadline.
//! - A topic has a name of its own in each scenario, so that a cluster can serve several, one after the other. A cluster is used again only
//!   if all its nodes come up again and answer, with all disks; and only if its launch file says `reuse`.
//!
//! # What differs from a simulated target
//! - Time is real: a session that ends, ends when the brokers' clocks say so (`reference-tcp` 1.5 s, `kafka-real` 3 s).
//! - Links are cut by proxies, or for root between namespaces ([`network`]).
//! - A killed process loses nothing that it wrote: [`Lifecycle::crash`](highwater_conformance::target::Lifecycle::crash) is unsupported.
//! - A node that was started is not waited for. It may be long in coming, as where it finds no quorum.
//!
//! # Not implemented
//! - Observation of the metadata quorum's log, so that scenarios of quorums are skipped: they are the cores', step by step.
//! - Nodes that are only broker or only controller; TLS and SASL; IPv6 within namespaces.
//! - Windows and macOS: signals, namespaces and guards are those of Linux.

mod adapted;
mod admin;
mod application;
mod build;
mod client;
mod compat;
mod ensemble;
mod launch;
mod nodes;
mod offers;
mod probe;
mod product;
mod ready;
mod records;
mod running;
mod settings;
mod starter;
mod system;
mod trailing;
mod voters;
mod wire;

pub use adapted::Adapted;
pub use build::{Reached, Started};
pub use ensemble::{ReachedEnsemble, StartedEnsemble};
pub use highwater_supervisor::{Process, network, tethered};
pub use launch::Launch;
pub use product::Product;
pub use running::{Running, RunningNode};

/// Where a node is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The host of both ports.
    pub host: String,
    /// Its broker's port, or that for clients of a coordination service.
    pub broker: u16,
    /// Its controller's port, if it is known; of a server of a coordination service the one that its followers connect to.
    pub controller: Option<u16>,
    /// The port for votes of a server of a coordination service.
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
