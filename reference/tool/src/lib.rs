//! Command line tools for data on disk and for running clusters. They follow Kafka's tools in options,
//! wording and exit codes.
//!
//! Each tool is a clap argument struct and a `run` function, which writes to the given streams and returns a
//! result. The `highwater` command only calls it. All tools read Kafka's files as well as ours.
//!
//! | tool | modelled on | purpose |
//! |---|---|---|
//! | [`storage`] | `kafka-storage.sh` | formats or describes a data directory, generates ids |
//! | [`metadata`] | `kafka-metadata-shell.sh` | a shell over the image built from a metadata log or snapshot |
//! | [`dump_log`] | `kafka-dump-log.sh` | prints batches, records, indexes and snapshots, and reports inconsistencies |
//! | [`topics`] | `kafka-topics.sh` | creates, changes, deletes, describes and lists topics |
//! | [`produce`] | `kafka-console-producer.sh` | writes lines as records |
//! | [`consume`] | `kafka-console-consumer.sh` | prints records |
//! | [`groups`] | `kafka-consumer-groups.sh` | lists, describes, resets and deletes groups |
//! | [`transactions`] | `kafka-transactions.sh` | lists and describes transactions, finds and aborts hanging ones |
//! | [`quorum`] | `kafka-metadata-quorum.sh` | describes the metadata quorum, adds and removes controllers |
//! | [`features`] | `kafka-features.sh` | describes and changes feature levels |
//! | [`elect`] | `kafka-leader-election.sh` | elects preferred or unclean leaders |
//! | [`reassign`] | `kafka-reassign-partitions.sh` | moves partitions, drains brokers |
//! | [`acls`] | `kafka-acls.sh` | adds, removes and lists ACLs |
//! | [`configs`] | `kafka-configs.sh` | describes and changes configuration |
//!
//! # Invariants
//! - No file contents can make a tool panic, hang or allocate from an unchecked count. Decompression is
//!   bounded (`highwater-compression`).
//! - Only `storage format` changes files, and it refuses a directory that belongs to someone else.
//! - Whatever a script would parse in Kafka's output appears verbatim in ours. `specs/tools.md`
//!   lists the differences.
//! - What Kafka's tools offer works, or is in the list in `unsupported.rs`.
//! - Names and errors from outside are printed as text. Each `run` wraps its streams in `print::Printable`, which
//!   escapes whatever is formatted. Record data goes through `write_all`, and stays raw.

pub mod acls;
pub mod configs;
pub mod consume;
pub mod dump_log;
pub mod elect;
mod error;
pub mod features;
pub mod groups;
mod input;
pub mod json;
pub mod metadata;
mod offsets;
pub mod online;
mod options;
mod pattern;
mod print;
pub mod produce;
pub mod quorum;
pub mod reassign;
mod releases;
mod schemas;
mod settings;
pub mod storage;
mod table;
pub mod topics;
pub mod transactions;
mod unsupported;

pub use error::{ExitKind, ToolError};
pub use options::respell;
pub use settings::client_properties;

/// The wall-clock time, in milliseconds since 1970.
fn now_ms() -> i64 {
    i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}
