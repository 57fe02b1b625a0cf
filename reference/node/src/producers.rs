//! Deduplication for idempotent producers, with its state kept in sync with a replica's log.
//!
//! A leader calls [`Replica::judge`] before appending anything. A batch that is already in the log is not
//! appended again. Its producer gets the original offset, once the batch is replicated as far as its acks
//! require. Leaders and followers both record what they append, so that the next leader has the state too.
//! [`LogProducers`] explains how the state survives restarts and truncations.

use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::BatchHeader;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::producer::{AppendOrigin, Appended, Producers, Verdict};
use highwater_core::{Instant, Offset, Token};
use highwater_log::disk::Disk;
use highwater_log::{Damage, LogError, LogProducers, records};

use crate::message::{Produced, Refusal, TopicPartition};
use crate::node::Node;
use crate::ports::{Fatal, Ports};
use crate::replica::Replica;

impl<D: Disk> Replica<D> {
    /// Loads its producer state from disk. `clean` is whether the last shutdown was clean.
    pub(crate) fn open_producers(&mut self, clean: bool, ports: &mut Ports) -> Result<(), LogError> {
        let (producers, damages) = LogProducers::open(&self.log, clean)?;
        self.producers = producers;
        self.producers.state_mut().replicated(self.core.high_watermark());
        report(&damages, ports);
        Ok(())
    }

    /// Decides what to do with a producer's validated batches.
    pub(crate) fn judge(&self, origin: AppendOrigin, records: &[u8]) -> Result<Verdict, Refusal> {
        if let AppendOrigin::Marker { .. } = origin {
            // A repeated marker is appended again.
            return Ok(Verdict::Append);
        }
        let verdict = self.producers.state().check_from(self.producer_rules, origin, headers(records));
        verdict.map_err(|error| Refusal { error: error.into(), message: Some(error.to_string().into()) })
    }

    /// Answers a duplicate with the original batch's result, subject to the producer's acks.
    pub(crate) fn repeat(
        &mut self,
        (token, acks, deadline): (Token, Acks, Instant),
        original: &Appended,
    ) -> Result<Produced, PartitionError> {
        let base = original.base_offset();
        self.core.repeat(token, acks, (base, original.end_offset()), deadline)?;
        // As in Kafka, this is the original's timestamp, whoever assigned it.
        Ok(Produced { base, log_append_time: original.timestamp, log_start: self.core.log().start() })
    }

    /// Appends validated records that the core has already accounted for.
    pub(crate) fn append(&mut self, records: &[u8]) -> Result<(), LogError> {
        self.log.append_verified(records)?;
        self.producers.append(&self.log, records)
    }

    /// Appends the batches of `incoming` that begin before `end`. `incoming` is the validated response to a fetch from
    /// the log end.
    pub(crate) fn append_fetched(&mut self, incoming: &Bytes, end: Offset) -> Result<(), LogError> {
        let records = records::between(incoming, Offset::MIN, end);
        self.log.append_replicated_verified(&records)?;
        self.producers.append(&self.log, &records)
    }

    /// Truncates the log at the offset where the core believes it now ends.
    pub(crate) fn truncate(&mut self, end: Offset, ports: &mut Ports) -> Result<(), Fatal> {
        let read = self.truncation.take().map(|read| *read);
        let cut = self.log.truncate_with(end, read.as_ref())?;
        if cut != end {
            return Err(LogError::NoBoundary { wanted: end, end: cut }.into());
        }
        report(&self.producers.truncated_with(&self.log, read)?, ports);
        Ok(())
    }

    /// Drops the whole log and restarts it at `start`.
    pub(crate) fn restart(&mut self, start: Offset) -> Result<(), LogError> {
        self.producers.restarting(&self.log)?;
        self.log.restart(start, self.core.log().base_epoch())?;
        self.producers.restarted(&self.log);
        Ok(())
    }

    /// Deletes the records before `start`.
    pub(crate) fn forget_before(&mut self, start: Offset) -> Result<(), LogError> {
        self.log.forget_before(start)?;
        self.producers.forgotten(&self.log)
    }

    /// Closes the log cleanly.
    pub(crate) fn close(&mut self) -> Result<(), LogError> {
        self.log.close_files()?;
        self.producers.close(&self.log)
    }

    /// Expires producers that have been idle for `expiration`.
    pub(crate) fn expire_producers(&mut self, now_ms: i64, expiration: Duration) {
        self.producers.expire(now_ms, u64::try_from(expiration.as_millis()).unwrap_or(u64::MAX));
    }
}

impl<D: Disk> Node<D> {
    /// The idempotent producers of a partition as this node's replica knows them, if it holds one.
    pub fn producers(&self, partition: TopicPartition) -> Option<&Producers> {
        let replica = self.broker.as_ref()?.replicas.get(&partition)?;
        Some(replica.producers.state())
    }
}

/// Iterates over the headers of validated batches.
pub(crate) fn headers(records: &[u8]) -> impl Iterator<Item = BatchHeader> {
    let mut rest = records;
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(rest).ok()?;
        rest = rest.get(header.size..)?;
        Some(header)
    })
}

fn report(damages: &[Damage], ports: &mut Ports) {
    for damage in damages {
        ports.report(format!("removed a producer snapshot: {damage}"));
    }
}
