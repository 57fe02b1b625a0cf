//! Log configuration. Kafka's name for each setting is in parentheses.

use highwater_core::{Epoch, Offset};

/// A log's settings.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LogConfig {
    /// The maximum segment size in bytes, unless it holds a single batch (`segment.bytes`). At most 2^31 - 1.
    pub segment_bytes: u32,
    /// The maximum span of a segment's record timestamps, in milliseconds (`segment.ms`).
    pub segment_ms: Option<u64>,
    /// The number of bytes between index entries (`index.interval.bytes`).
    pub index_interval_bytes: u32,
    /// The maximum size of a segment's index in bytes. A segment rolls when its index is full
    /// (`segment.index.bytes`).
    pub index_bytes_max: u32,
    /// When a flush is due.
    pub flush: FlushPolicy,
    /// What [`Log::retain`](crate::Log::retain) deletes.
    pub retention: Retention,
}

/// When a flush is due: at whichever limit is reached first, or never if neither is set. A segment is always
/// flushed before the next one begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct FlushPolicy {
    /// The number of unflushed records that makes a flush due (`flush.messages`). 1 flushes after every
    /// append.
    pub records: Option<u64>,
    /// How long a record may stay unflushed, in milliseconds (`flush.ms`).
    pub interval_ms: Option<u64>,
}

/// How much of a log is kept. Whole segments are deleted, oldest first, including the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Retention {
    /// The minimum number of bytes to keep (`retention.bytes`).
    pub bytes: Option<u64>,
    /// A segment is kept until its newest record reaches this age, in milliseconds (`retention.ms`).
    pub ms: Option<u64>,
}

/// The data directory's checkpoints for a log, stored outside the log's own directory. Empty by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Recorded {
    /// Whether the process shut down cleanly, so that nothing needs to be scanned (`.kafka_cleanshutdown`).
    pub clean: bool,
    /// Records below this offset were flushed, so damage to them is not a torn write
    /// (`recovery-point-offset-checkpoint`).
    pub recovery_point: Offset,
    /// Records below this offset were deleted (`log-start-offset-checkpoint`).
    pub start: Offset,
    /// Whether data that a crashed process left in the page cache stays unflushed, and counts as such. By
    /// default it is flushed when the log is opened.
    pub leaves_unflushed: bool,
    /// An offset and the epoch of the record before it, from a snapshot that ends there.
    pub base: Option<(Offset, Epoch)>,
}

impl FlushPolicy {
    /// After every append.
    pub const EVERY_APPEND: Self = Self { records: Some(1), interval_ms: None };
    /// Never flush automatically, and rely on the page cache and the other replicas. Kafka's default for
    /// topics.
    pub const NEVER: Self = Self { records: None, interval_ms: None };
}

impl Default for LogConfig {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: Some(7 * 24 * 3600 * 1000),
            index_interval_bytes: 4096,
            index_bytes_max: 10 << 20,
            flush: FlushPolicy::NEVER,
            retention: Retention::default(),
        }
    }
}
