//! The log cleaner: what a compaction pass keeps. `specs/compaction.md` has the rules.
//!
//! A pass first maps each key of the dirty records to its latest offset, and then copies the log without the records that the map
//! supersedes. It does no I/O and is not generic: [`Log::compact`](crate::Log::compact) feeds it batches and writes what it keeps.

mod offset_map;
mod rewrite;
mod transactions;

use std::borrow::Cow;

use highwater_core::Offset;
use highwater_core::batch::{BatchHeader, Codec, Record, RecordBatch, Records, batches};
use highwater_core::producer::{Marker, Producers};

use crate::{Damage, LogError};
use offset_map::OffsetMap;
use rewrite::Rewriter;
pub(crate) use rewrite::{delete_horizon, placeholder};
use transactions::{Aborted, Transactions, is_open};

/// How many bytes a step reads, and roughly how many it processes after decompression. A larger batch gets a
/// step of its own.
pub(crate) const STEP_BYTES: usize = 256 << 10;

/// Compaction settings. The defaults are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Compaction {
    /// A pass is due when more than this share of the cleanable bytes is dirty (`min.cleanable.dirty.ratio`).
    pub min_dirty_ratio: f64,
    /// How long a tombstone is kept after its first pass, in milliseconds (`delete.retention.ms`).
    pub delete_retention_ms: i64,
    /// The minimum age of a record before it is compacted, in milliseconds (`min.compaction.lag.ms`).
    pub min_lag_ms: i64,
    /// The age at which a dirty record makes a pass due, in milliseconds (`max.compaction.lag.ms`).
    pub max_lag_ms: Option<i64>,
    /// The memory limit of the offset map (`log.cleaner.dedupe.buffer.size`).
    pub map_bytes: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        Self {
            min_dirty_ratio: 0.5,
            delete_retention_ms: 24 * 3600 * 1000,
            min_lag_ms: 0,
            max_lag_ms: None,
            map_bytes: 128 << 20,
        }
    }
}

/// Compression codecs, supplied by the caller so that this crate does not depend on them.
pub trait Compression {
    /// Decompresses a batch's records. Returns `None` on failure.
    fn decompress(&self, codec: Codec, payload: &[u8]) -> Option<Vec<u8>>;

    /// Compresses records into a batch payload, or says why it cannot.
    fn compress(&self, codec: Codec, records: &[u8]) -> Result<Vec<u8>, String>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Maps the keys of the dirty records.
    Map,
    /// Copies what is kept.
    Copy,
}

/// One pass over a log.
#[derive(Debug)]
pub(crate) struct Pass {
    directory: String,
    phase: Phase,
    /// The next offset to read.
    pub(crate) next: Offset,
    /// Earlier passes have mapped the records below this offset.
    dirty: Offset,
    /// Only records below this offset are removed. It is lowered if the map fills up.
    pub(crate) end: Offset,
    high_watermark: Offset,
    now_ms: i64,
    /// The delete horizon that this pass gives to tombstones and markers.
    horizon_ms: i64,
    map: OffsetMap,
    pub(crate) transactions: Transactions,
    /// Whether an unreadable batch was copied. It may hold any key, so no later tombstone may be removed.
    copied_unreadable: bool,
    /// Whether expired tombstones and markers stay too.
    pub(crate) keeps_tombstones: bool,
    /// Whether an expired tombstone or marker was left out.
    pub(crate) removed_tombstone: bool,
}

impl Pass {
    /// A pass over the log in `directory`, whose records from `dirty` to `end` were not compacted yet.
    pub(crate) fn new(
        directory: &str,
        settings: &Compaction,
        (dirty, end): (Offset, Offset),
        high_watermark: Offset,
        now_ms: i64,
    ) -> Self {
        Self {
            directory: directory.to_owned(),
            phase: Phase::Map,
            next: dirty,
            dirty,
            end,
            high_watermark,
            now_ms,
            horizon_ms: now_ms.saturating_add(settings.delete_retention_ms),
            map: OffsetMap::new(settings.map_bytes),
            transactions: Transactions::default(),
            copied_unreadable: false,
            keeps_tombstones: false,
            removed_tombstone: false,
        }
    }

    /// The offset up to which [`Pass::map`] needs batches, or `None` once the map is complete.
    pub(crate) fn maps_to(&self) -> Option<Offset> {
        match self.phase {
            Phase::Map => Some(self.end),
            Phase::Copy => None,
        }
    }

    /// Maps the batches starting at [`Pass::next`]. `bytes` is empty if there are no more before
    /// [`Pass::maps_to`].
    pub(crate) fn map(
        &mut self,
        bytes: &[u8],
        producers: &Producers,
        codecs: &dyn Compression,
    ) -> Result<(), LogError> {
        if bytes.is_empty() {
            (self.phase, self.next) = (Phase::Copy, 0);
        }
        let (aborted, mut work) = (Aborted::among(bytes, producers), 0);
        for batch in batches(bytes) {
            let batch = batch.map_err(|error| self.damage(&error))?;
            let header = batch.header();
            // `compaction/keep/6`: only committed records supersede others.
            if header.is_control() || aborted.contains(header) || is_open(header, producers) {
                self.next = header.end_offset();
            } else {
                work += self.map_batch(&batch, codecs);
            }
            if self.phase != Phase::Map || work >= STEP_BYTES {
                break;
            }
        }
        Ok(())
    }

    /// Maps the keys of one batch (`compaction/keep/1`, `compaction/when/5`), and returns its decompressed size.
    fn map_batch(&mut self, batch: &RecordBatch<'_>, codecs: &dyn Compression) -> usize {
        let header = batch.header();
        let from = std::mem::replace(&mut self.next, header.end_offset());
        let Some(payload) = readable(batch, codecs) else { return STEP_BYTES };
        for record in Records::new(header, &payload).flatten().filter(|record| record.offset >= from) {
            if record.key.is_some_and(|key| !self.map.put(key, record.offset)) {
                (self.phase, self.next, self.end) = (Phase::Copy, 0, record.offset);
                break;
            }
        }
        payload.len()
    }

    /// Filters the batches starting at [`Pass::next`], and appends what is retained to `kept`. Returns
    /// whether anything changed.
    pub(crate) fn copy(
        &mut self,
        bytes: &[u8],
        producers: &Producers,
        codecs: &dyn Compression,
        kept: &mut Vec<u8>,
    ) -> Result<bool, LogError> {
        let (mut changed, mut work) = (false, 0);
        let aborted = Aborted::among(bytes, producers);
        for batch in batches(bytes) {
            let batch = batch.map_err(|error| self.damage(&error))?;
            let (header, before) = (batch.header(), kept.len());
            if header.is_control() {
                changed |= self.copy_control(&batch, producers, codecs, kept)?;
            } else if header.base_offset >= self.end {
                kept.extend_from_slice(batch.bytes());
            } else if aborted.contains(header) {
                // `compaction/keep/6`: aborted records are removed.
                if self.must_stay(header, producers) {
                    let emptied = Rewriter { batch: &batch, payload: &[], stays: &[], horizon: None };
                    emptied.write(codecs, kept).map_err(|why| self.damage(&why))?;
                }
            } else if let Some(payload) = readable(&batch, codecs) {
                work += payload.len();
                self.copy_batch(&batch, &payload, self.must_stay(header, producers), codecs, kept)?;
            } else {
                work += STEP_BYTES;
                self.copied_unreadable = true;
                kept.extend_from_slice(batch.bytes());
            }
            self.transactions.note_batch(header);
            changed |= kept[before..] != *batch.bytes();
            self.next = header.end_offset();
            if work >= STEP_BYTES {
                break;
            }
        }
        Ok(changed)
    }

    /// Copies a control batch, unless it is an expired marker (`compaction/keep/8`). Returns whether the index of aborted
    /// transactions loses an entry.
    fn copy_control(
        &mut self,
        batch: &RecordBatch<'_>,
        producers: &Producers,
        codecs: &dyn Compression,
        kept: &mut Vec<u8>,
    ) -> Result<bool, LogError> {
        let header = batch.header();
        if header.count == 0 && header.end_offset() < self.end {
            return Ok(false);
        }
        let entry = producers.aborted_in(header.base_offset..header.end_offset()).first();
        if Marker::read(header, batch.payload()).is_none() || self.transactions.note_marker(header, entry) {
            kept.extend_from_slice(batch.bytes());
            return Ok(false);
        }
        let holds_epoch = producers.get(header.producer_id).is_some_and(|producer| {
            let has_batch = producer.batches().iter().any(|batch| batch.last_offset < self.high_watermark);
            producer.epoch() == header.producer_epoch && !has_batch
        });
        // An entry without its marker would make consumers skip the producer's later transactions.
        let is_needed = entry.is_some() || holds_epoch || header.end_offset() >= self.end;
        match delete_horizon(header) {
            Some(at) if at <= self.now_ms && !is_needed && !self.keeps_tombstones => {
                self.removed_tombstone = true
            }
            Some(_) => kept.extend_from_slice(batch.bytes()),
            None => {
                let (payload, horizon) = (batch.payload(), Some(self.horizon_ms));
                Rewriter { batch, payload, stays: &[true], horizon }
                    .write(codecs, kept)
                    .map_err(|why| self.damage(&why))?;
            }
        }
        Ok(entry.is_some())
    }

    /// Copies the records that are not superseded (`compaction/keep/1`, `compaction/keep/3`) or expired (`compaction/keep/4`).
    fn copy_batch(
        &mut self,
        batch: &RecordBatch<'_>,
        payload: &[u8],
        must_stay: bool,
        codecs: &dyn Compression,
        kept: &mut Vec<u8>,
    ) -> Result<(), LogError> {
        let header = batch.header();
        // Older values of a tombstone's key are gone only if the tombstone was mapped. The horizon applies to
        // the whole batch.
        let is_mapped = header.end_offset() <= self.end;
        let horizon = delete_horizon(header);
        let has_expired = is_mapped && !self.copied_unreadable && horizon.is_some_and(|at| at <= self.now_ms);
        let has_expired = has_expired && !self.keeps_tombstones;
        // The map of the last pass filled up within this batch, so it is committed.
        let is_resumed = header.base_offset < self.dirty && self.dirty < header.end_offset();
        let (mut stays, mut has_tombstone) = (Vec::new(), false);
        for Record { offset, key, value, .. } in Records::new(header, payload).flatten() {
            let latest = key.and_then(|key| self.map.get(key));
            let is_tombstone = key.is_some() && value.is_none();
            let goes = latest.is_some_and(|latest| latest > offset) || is_tombstone && has_expired;
            self.removed_tombstone |= is_tombstone && has_expired;
            // A transaction's record is in the map only if it was committed.
            let is_committed = !header.is_transactional() || is_resumed || latest == Some(offset);
            has_tombstone |= is_tombstone && !goes && is_committed;
            stays.push(!goes);
        }
        let new_horizon = horizon.or((has_tombstone && is_mapped).then_some(self.horizon_ms));
        if !stays.contains(&true) && !must_stay {
            return Ok(());
        }
        if !stays.contains(&false) && new_horizon == horizon {
            kept.extend_from_slice(batch.bytes());
            return Ok(());
        }
        let rewriter = Rewriter { batch, payload, stays: &stays, horizon: new_horizon };
        rewriter.write(codecs, kept).map_err(|why| self.damage(&why))
    }

    /// Whether a batch must be kept even if it has no records left (`compaction/keep/5`).
    fn must_stay(&self, header: &BatchHeader, producers: &Producers) -> bool {
        // A producer's batches above the high watermark may still be truncated.
        let last_committed = producers.get(header.producer_id).and_then(|producer| {
            producer.batches().iter().rev().find(|batch| batch.last_offset < self.high_watermark)
        });
        header.end_offset() >= self.end
            || last_committed.is_some_and(|last| last.last_offset == header.last_offset())
    }

    fn damage(&self, found: &dyn std::fmt::Display) -> LogError {
        let found = format!("{found} in the batch at or after offset {}", self.next);
        let advice = "Restore the segment, or remove this replica's directory so that it is copied from the leader again.";
        Damage::new(&self.directory, found, "a valid batch", advice).into()
    }
}

/// The records of a batch, decompressed, if all of them can be read. Earlier versions stored compressed batches unchecked.
fn readable<'a>(batch: &RecordBatch<'a>, codecs: &dyn Compression) -> Option<Cow<'a, [u8]>> {
    let payload = match batch.header().codec() {
        _ if batch.header().count == 0 => Cow::Borrowed(&[][..]),
        Codec::None => Cow::Borrowed(batch.payload()),
        codec => Cow::Owned(codecs.decompress(codec, batch.payload())?),
    };
    let is_sound = Records::new(batch.header(), &payload).all(|record| record.is_ok());
    is_sound.then_some(payload)
}
