//! The byte budget of a fetch response, and the reads that fill it.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_core::Offset;
use highwater_log::disk::Disk;
use highwater_log::{FileRange, Log, LogError, LogRead, ReadLimits, ReadState, Records};

use crate::message::{FetchPartition, TopicPartition};
use crate::transactions::{FetchedTransactions, IsolationLevel};

/// How many queued reads one fetch or session may hold.
const READS_MAX: usize = 256;

/// How many of them may find a batch that does not fit. An almost full response does not try all other partitions.
const MISSES_MAX: usize = 8;

/// The queued reads of a fetch or a session, by partition and fetch offset.
pub(crate) type FetchReads = BTreeMap<(TopicPartition, Offset), (ReadLimits, LogRead<Records>)>;

/// The byte budget of a response.
pub(crate) struct ByteBudget {
    left: usize,
    /// The bytes in the response so far.
    pub(crate) total: usize,
    /// Those that are subject to the leader's throttle.
    pub(crate) throttled: usize,
    /// How much of `left` the reads that have not ended may need.
    reserved: usize,
    /// How many queued reads found a batch that does not fit.
    misses: usize,
    /// Whether large reads may stay in their files.
    pub(crate) takes_ranges: bool,
    /// The last partition's records, if they did.
    pub(crate) range: Option<FileRange>,
    /// How a consumer reads.
    pub(crate) isolation: Option<IsolationLevel>,
    /// The last partition's transactions, if the consumer must hear of any.
    pub(crate) transactions: Option<FetchedTransactions>,
    pub(crate) reads: FetchReads,
    /// The numbers and partitions of those that were queued for this response.
    pub(crate) begun: Vec<(u64, TopicPartition)>,
}

impl ByteBudget {
    /// Creates a budget of `max_bytes`. `reads` were queued by earlier attempts to respond.
    pub(crate) fn new(max_bytes: u32, reads: FetchReads) -> Self {
        let left = max_bytes as usize;
        Self {
            left,
            total: 0,
            throttled: 0,
            reserved: 0,
            misses: 0,
            takes_ranges: false,
            range: None,
            isolation: None,
            transactions: None,
            reads,
            begun: Vec::new(),
        }
    }

    /// Reads one partition's records between two offsets, and counts them. Returns `None` if they do not fit, or have
    /// to be read on another thread first. `kept` may have them in memory, within a size.
    pub(crate) fn read<D: Disk>(
        &mut self,
        log: &Log<D>,
        part: &FetchPartition,
        from: Offset,
        to: Offset,
        kept: impl FnOnce(usize) -> Option<Bytes>,
    ) -> Result<Option<Records>, LogError> {
        if self.left == 0 && self.total > 0 {
            return Ok(None);
        }
        let max = self.left.min(part.max_bytes as usize);
        let mut limits = ReadLimits::new(to, max.max(1));
        limits.takes_range = self.takes_ranges;
        limits.at_least_one = self.total == 0;
        let records = match kept(max) {
            Some(bytes) => Some(Records::Bytes(bytes)),
            None => self.read_or_queue(log, part, from, limits)?,
        };
        let Some(records) = records else { return Ok(None) };
        let size = length(&records);
        // A batch that is larger than what may be sent goes first or not at all: nobody is stuck before it.
        if size > max && self.total > 0 {
            return Ok(None);
        }
        self.left = self.left.saturating_sub(size);
        self.total += size;
        Ok(Some(records))
    }

    fn read_or_queue<D: Disk>(
        &mut self,
        log: &Log<D>,
        part: &FetchPartition,
        from: Offset,
        mut limits: ReadLimits,
    ) -> Result<Option<Records>, LogError> {
        let (key, is_first) = ((part.partition, part.fetch.offset), self.total == 0 && self.reserved == 0);
        // A response has room for many partitions that lag a little. If the guess is too low, a read waits for the next response.
        let expected = || log.bytes_expected(from).max(1).min(part.max_bytes.max(1) as usize);
        if let Some((earlier, read)) = self.reads.get(&key).filter(|(earlier, _)| earlier.end <= limits.end) {
            match read.state(log)? {
                ReadState::Running => {
                    self.reserved += earlier.bytes_max.min(expected());
                    return Ok(None);
                }
                // If its batch was too large to follow others and may now go first, it is read again.
                ReadState::Done(records) if length(records) > 0 || earlier.at_least_one || !is_first => {
                    self.misses += usize::from(length(records) == 0);
                    return Ok(Some(records.clone()));
                }
                _ => {}
            }
        }
        self.reads.remove(&key);
        if let Some(records) = log.try_records(from, limits)? {
            return Ok(Some(records));
        }
        // Behind a read that has not ended, the limit is known only if there is room for both.
        let knows_limit = self.reserved == 0 || self.reserved + expected() <= self.left;
        if knows_limit && (self.reads.len() < READS_MAX && self.misses < MISSES_MAX || is_first) {
            limits.at_least_one = is_first;
            let read = log.queue_records(from, limits);
            self.reserved += limits.bytes_max.min(expected());
            self.begun.push((read.number(), part.partition));
            self.reads.insert(key, (limits, read));
        }
        Ok(None)
    }
}

fn length(records: &Records) -> usize {
    match records {
        Records::Bytes(bytes) => bytes.len(),
        Records::Range(range) => range.remaining(),
    }
}
