//! Flushes a replica's log as `flush.messages` and `flush.ms` ask.
//!
//! Kafka flushes within the append that reaches `flush.messages`. Here another thread does, so whatever acknowledges that append
//! waits: a leader's response to the producer, and a follower's next fetch.

use std::collections::VecDeque;

use highwater_core::partition::{PartitionError, Role};
use highwater_core::{Instant, Offset, Token};
use highwater_log::disk::Disk;
use highwater_log::{Flushed, Flusher};

use crate::fetcher::Fetchers;
use crate::message::{LogId, TopicPartition};
use crate::ports::{Fatal, Ports};
use crate::replica::Replica;
use crate::timers::Timer;

/// A produce request, and its result for one partition.
type Decided = (Token, Result<Offset, PartitionError>);

#[derive(Debug, Default)]
pub(crate) struct Flushing {
    /// The deadline of `flush.ms`, as registered with the timers.
    pub(crate) armed: Option<Instant>,
    is_requested: bool,
    /// The results that wait for a flush, oldest first, each with the log end at its time.
    held: VecDeque<(Offset, Decided)>,
}

impl<D: Disk> Replica<D> {
    /// Whether `flush.messages` records below `end` are unflushed.
    fn is_flush_due_at(&self, end: Offset) -> bool {
        let behind = u64::try_from(end - self.core.log().flushed()).unwrap_or(0);
        self.settings.log.flush.records.is_some_and(|every| behind >= every)
    }

    /// Holds the fetcher and the `produced` results while a flush is due, and adds the results that need wait no longer.
    pub(crate) fn await_flush(
        &mut self,
        id: TopicPartition,
        fetchers: &mut Fetchers,
        ports: &mut Ports,
        produced: &mut Vec<Decided>,
    ) {
        let end = self.core.log().end();
        let is_due = self.is_flush_due_at(end);
        if let Some(turn) = self.turn {
            fetchers.set_flushing(turn.leader, id, is_due);
        }
        if is_due {
            self.ask_flush(id, ports);
        } else if self.flushing.held.is_empty() {
            return;
        }
        self.flushing.held.extend(produced.drain(..).map(|decided| (end, decided)));
        while let Some(&(end, (token, result))) = self.flushing.held.front() {
            produced.push(match result {
                Ok(_) if !self.is_flush_due_at(end) => (token, result),
                Ok(_) if self.core.role() == Role::Leader => return,
                _ => (token, result.and(Err(PartitionError::NotLeaderOrFollower))),
            });
            self.flushing.held.pop_front();
        }
    }

    /// Requests a flush if `flush.messages` records are unflushed. Otherwise schedules one after `flush.ms`.
    pub(crate) fn flush_if_due(&mut self, id: TopicPartition, ports: &mut Ports) {
        let log = self.core.log();
        if self.is_flush_due_at(log.end()) {
            self.ask_flush(id, ports);
        } else if log.flushed() < log.end()
            && self.flushing.armed.is_none()
            && let Some(after) = self.settings.flush_after
        {
            let deadline = Some(ports.now + after);
            ports.timers.arm(Timer::Flush(id), &mut self.flushing.armed, deadline);
        }
    }

    /// Handles the expiry of the flush timer.
    pub(crate) fn flush_is_due(&mut self, id: TopicPartition, ports: &mut Ports) {
        self.flushing.armed = None;
        if self.core.log().flushed() < self.core.log().end() {
            self.ask_flush(id, ports);
        }
    }

    /// Requests a flush unless one is already pending.
    fn ask_flush(&mut self, id: TopicPartition, ports: &mut Ports) {
        if !self.flushing.is_requested {
            self.flushing.is_requested = true;
            ports.flush(LogId::Partition(id));
        }
    }

    /// Returns a flusher to run on another thread, or `None` if there is nothing to flush.
    pub(crate) fn flusher(&mut self, id: TopicPartition) -> Result<Option<Flusher<D>>, Fatal> {
        let flusher = self.log.flusher();
        let flusher = flusher
            .map_err(|error| Fatal::new(format!("flushing {}-{}", self.topic, id.partition), error))?;
        self.flushing.is_requested &= flusher.is_some();
        Ok(flusher)
    }

    /// Applies a flusher's result.
    pub(crate) fn flushed(
        &mut self,
        id: TopicPartition,
        flushed: Flushed,
        ports: &mut Ports,
    ) -> Result<(), Fatal> {
        self.flushing.is_requested = false;
        let flushed = self.log.flushed(flushed);
        let through = flushed
            .map_err(|error| Fatal::new(format!("flushing {}-{}", self.topic, id.partition), error))?;
        self.core.flushed(through);
        // Records appended in the meantime may make another flush due.
        self.flush_if_due(id, ports);
        Ok(())
    }

    /// Flushes the log.
    pub(crate) fn flush(&mut self, id: TopicPartition) -> Result<(), Fatal> {
        self.flushing.is_requested = false;
        let flushed = self.log.flush();
        let through = flushed
            .map_err(|error| Fatal::new(format!("flushing {}-{}", self.topic, id.partition), error))?;
        self.core.flushed(through);
        Ok(())
    }
}
