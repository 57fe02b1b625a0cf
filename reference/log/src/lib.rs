//! Kafka's on-disk log: record batches stored verbatim in segments, with their indexes and checkpoints.
//!
//! ```text
//! data directory                      one [`DataDirectory`]
//!   meta.properties                   its owner
//!   recovery-point-offset-checkpoint  and three more: an offset per log
//!   .kafka_cleanshutdown              the last shutdown was clean
//!   topic-0/                          one [`Log`]
//!     00000000000000000000.log        batches, stored verbatim
//!     00000000000000000000.index      sparse map from offset to position
//!     00000000000000000000.timeindex  sparse map from timestamp to offset
//!     00000000000000000000.txnindex   aborted transactions
//!     leader-epoch-checkpoint         where leader epochs begin
//!     00000000000000000000.snapshot   idempotent producer state below this offset
//!   __cluster_metadata-0/             the same, and
//!     quorum-state                    the vote
//!     OFFSET-EPOCH.checkpoint         snapshots
//! ```
//! All formats are Kafka's own. Kafka's tools read what this crate writes, and this crate opens what Kafka
//! wrote (`.ci/kafka-log`).
//!
//! # Durability
//! | after | a machine crash loses |
//! |---|---|
//! | [`Log::create`] | possibly the log, which is only as durable as its records |
//! | [`Log::append`] | possibly data since the last flush: its tail, all of it, or any sectors |
//! | [`Log::flush`], [`Log::truncate`], [`Log::restart`], [`Log::forget_before`] | nothing that they cover |
//! | a segment roll | nothing of that segment, its indexes or its leader epochs |
//! | a step of [`Log::compact`] | possibly the work of its pass, but no record that the pass would keep |
//! | writing any of [`files`] | nothing: they are replaced atomically |
//!
//! On a [`disk::QueuedDisk`] these calls do not block, and the table holds once their queue has run. A segment
//! that has rolled but is not synced yet is marked `OFFSET.unsynced`. If a crash tears it, the later ones are removed.
//!
//! So only the last segment can be torn, and opening a log scans only that one. It truncates the tail at the
//! first invalid batch and reports this ([`Recovery`]). Damage that a crash cannot explain (in an earlier
//! segment, or in records known to have been flushed) is an error, and nothing is changed. The error gives
//! the file, the position, what was found, what was expected and how to fix it ([`Damage`]).
//!
//! # Invariants
//! - A batch enters a log only after its checksum, offsets and leader epoch are checked.
//! - After a failed write or sync the log is unusable, because it is unknown what reached the disk, and
//!   syncing again would not tell.
//! - The real and the simulated disk ([`disk`]) behave the same as long as nothing fails.
//!
//! # Sources
//! Kafka's record batch format 2 (KIP-98), leader epochs (KIP-101, KIP-279), snapshots (KIP-630),
//! `quorum-state` (KIP-595, KIP-853), directory ids (KIP-858), clean shutdown with the broker epoch
//! (KIP-966). The formats were taken from Kafka's sources and are tested against Kafka 4.3.1.
//!
//! # Not implemented
//! - A batch's checksum does not cover its base offset. In the very last batch, a bit flip that increases it
//!   slightly looks like a gap.
//! - A batch's checksum does not cover its leader epoch. Below the recovery point it is checked against the
//!   checkpoint. Above it, a bit flip that increases it goes undetected.
//! - In the last segment above the recovery point, bit rot cannot be told from a torn write. The log is
//!   truncated there, with a note that valid batches follow ([`Cut::sound_behind`]). The lost records must be
//!   recovered from other replicas.
//! - Remote storage, memory maps, preallocation.

mod buffer;
mod cleaner;
mod config;
mod directory;
pub mod disk;
mod error;
pub mod files;
mod index;
mod join;
mod log;
mod producers;
mod range;
pub mod records;
mod scan;
mod segment;
pub mod shared;
mod sync;

pub use cleaner::{Compaction, Compression};
pub use config::{FlushPolicy, LogConfig, Recorded, Retention};
pub use directory::{DataDirectory, METADATA, PartitionDirectory, directory_name, has_metadata};
pub use error::{Damage, LogError, advice};
pub use join::{MainDirectory, join_directories, join_log_directories};
pub use log::{
    CompactionStep, CopyStep, Cut, Flushed, Flusher, FutureLog, Log, LogFiles, LogRead, ReadLimits,
    ReadState, Recovery, Replacement, TimestampOffset, Truncation,
};
pub use producers::LogProducers;
pub use range::{FileRange, Records};

// The former name.
#[doc(hidden)]
pub use advice as cure;
