//! A Kafka client built on tokio. It works with this broker and any other that speaks the protocol.
//!
//! | part | does |
//! |---|---|
//! | [`Connection`] | requests and responses over one socket, in the newest version that both sides support |
//! | [`Cluster`] | bootstrap, brokers, leaders, coordinators, connections to them, and retries |
//! | [`Admin`] | topics, configuration, elections, groups, offsets, records, transactions, the quorum |
//! | [`Producer`] | per-partition batching, Kafka-compatible key partitioning, retries, idempotence |
//! | [`Consumer`] | fetches, positions, commits, groups |
//! | [`assign`] | partition assignment within a group: range, round-robin, sticky |
//! | [`codec`] | record compression and decompression |
//!
//! # Invariants
//! - An error says whether the request may have taken effect ([`ClientError::is_in_doubt`]).
//! - Reading, decompression and buffering are all bounded, whatever a broker sends.
//! - Group members speak Kafka's `consumer` protocol byte for byte, so they can share groups with other
//!   clients.
//!
//! # Not implemented
//! - Writing transactions, and share groups.
//! - Fetch sessions (each fetch lists all its partitions) and fetching from followers (KIP-392).
//! - Rack-aware assignment and the cooperative-sticky assignor. In a classic group, rebalances are eager.

pub mod admin;
pub mod assign;
pub mod cluster;
/// Record compression.
pub use highwater_compression as codec;
pub mod connection;
pub mod consumer;
mod error;
pub mod producer;

pub use admin::Admin;
pub use cluster::{Cluster, ClusterConfig, TopicPartition};
pub use connection::{Connection, ConnectionConfig};
pub use consumer::{Consumer, ConsumerConfig};
pub use error::ClientError;
pub use highwater_security::{Connector, Settings as SecuritySettings};
pub use producer::{Producer, ProducerConfig};
