//! The quorum core and its log. Carries out on disk all of the core's effects that do not need the state
//! machine. Both [`Replica`](crate::Replica) and the broker's node, whose metadata is a quorum's state, are
//! built on it.
//!
//! - State that must be durable before a message is sent is on disk before [`QuorumLog::poll`] returns the
//!   message. On a queued disk, the log's directory is [held](Order::Hold) instead, and the owner must wait.
//! - The core only sees bytes that have been validated: checksum, offsets, epochs.
//! - `incoming` is empty except while a response is being handled.

mod followers;
mod invalid;
mod payloads;
mod unapplied;
mod voters;

use std::collections::VecDeque;

use bytes::Bytes;
use highwater_core::batch::ControlRecord;
use highwater_core::quorum::{self, Effect, Quorum, ReplicaKey, SnapshotId};
use highwater_core::{Epoch, Extent, Instant, InvalidMessages, NodeId, Offset, Token};
use highwater_log::disk::{Disk, Order};
use highwater_log::files::quorum_state;
use highwater_log::files::snapshot::{self, SnapshotWriter};
use highwater_log::{Flushed, Flusher, Log, LogError, METADATA, records};

use crate::config::Fatal;
use followers::Followers;
pub use followers::QuorumReplica;
pub use voters::{KRAFT_VERSION, voter, voter_history};

/// An action left for the owner to carry out, in order.
#[derive(Debug)]
pub enum OwnerAction {
    /// Send a request.
    Send(NodeId, quorum::Request),
    /// Respond to a request, with the payload.
    Reply(Token, quorum::Response, Bytes),
    /// Flush the log.
    Flush,
    /// [`QuorumLog::committed`] has advanced.
    Committed,
    /// The state machine has become the leader.
    Lead {
        /// The epoch.
        epoch: Epoch,
        /// The offset of its first record.
        start: Offset,
    },
    /// The state machine is no longer the leader.
    Unlead,
    /// The log now starts at the end of this snapshot.
    Restarted(SnapshotId),
    /// A log message for the operator.
    Report(String),
}

/// Settings for serving and snapshotting a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSettings {
    /// The maximum bytes of records per response.
    pub fetch_bytes_max: u32,
    /// The maximum bytes of a snapshot per response.
    pub snapshot_part_bytes: u32,
    /// A snapshot is due after this many bytes of log.
    pub snapshot_bytes: u64,
    /// The wall-clock time at the driver's time zero, in milliseconds since 1970.
    pub clock_origin_ms: i64,
}

impl LogSettings {
    /// Converts `now` to wall-clock time.
    pub fn timestamp_ms(&self, now: Instant) -> i64 {
        self.clock_origin_ms.saturating_add(i64::try_from(now.0 / 1000).unwrap_or(i64::MAX))
    }
}

/// A quorum core with its log and snapshots. Pass it inputs, then get the owner's actions from
/// [`QuorumLog::poll`].
#[derive(Debug)]
pub struct QuorumLog<D: Disk> {
    core: Quorum,
    log: Log<D>,
    disk: D,
    settings: LogSettings,
    committed: Offset,
    /// Bytes appended since the latest snapshot.
    grown: u64,
    fetching: Option<SnapshotWriter<D>>,
    incoming: Bytes,
    /// The VotersRecords in `incoming`.
    incoming_voters: voters::History,
    /// The fetching replicas, while this node leads.
    followers: Followers,
    flush_requested: bool,
    invalid: InvalidMessages,
    /// The responses that wait for a queued read.
    unread: Vec<(Token, payloads::Unread)>,
    unapplied: unapplied::Unapplied,
    left: VecDeque<OwnerAction>,
}

impl<D: Disk> QuorumLog<D> {
    /// Wraps a core and its log. The core's initial effects wait for the first [`QuorumLog::drain`].
    pub fn new(settings: LogSettings, disk: D, core: Quorum, log: Log<D>) -> Self {
        let committed = core.snapshot().map_or(0, |snapshot| snapshot.end);
        let grown = log.size();
        Self {
            core,
            log,
            disk,
            settings,
            committed,
            grown,
            fetching: None,
            incoming: Bytes::new(),
            incoming_voters: Vec::new(),
            followers: Followers::none(),
            flush_requested: false,
            invalid: InvalidMessages::default(),
            unread: Vec::new(),
            unapplied: Default::default(),
            left: VecDeque::new(),
        }
    }

    /// The core.
    pub fn core(&self) -> &Quorum {
        &self.core
    }

    /// The log.
    pub fn log(&self) -> &Log<D> {
        &self.log
    }

    /// The log, for separate reads or for closing it.
    pub fn log_mut(&mut self) -> &mut Log<D> {
        &mut self.log
    }

    /// Sets the wall-clock time at `now`, in milliseconds since 1970, for the timestamps of records.
    pub fn set_clock(&mut self, now: Instant, wall_ms: i64) {
        self.settings.clock_origin_ms = wall_ms.saturating_sub_unsigned(now.0 / 1000);
    }

    pub(crate) fn timestamp_ms(&self, now: Instant) -> i64 {
        self.settings.timestamp_ms(now)
    }

    /// Offsets below this are known to be committed.
    pub fn committed(&self) -> Offset {
        self.committed
    }

    /// The next action for the owner.
    pub fn poll(&mut self) -> Option<OwnerAction> {
        self.left.pop_front()
    }

    // ---- inputs ----

    /// Handles any input except a response.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn handle(&mut self, now: Instant, input: quorum::Input) -> Result<(), Fatal> {
        if let quorum::Input::Request { request: quorum::Request::Fetch(fetch), .. } = &input {
            self.followers.note(now, &self.core, fetch);
        }
        self.core.handle(now, input);
        self.drain(now)
    }

    /// Fires the timers that are due.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn elapse(&mut self, now: Instant) -> Result<(), Fatal> {
        self.core.elapse(now);
        self.drain(now)
    }

    /// Handles a response and its payload.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn answered(
        &mut self,
        now: Instant,
        from: NodeId,
        request: quorum::Request,
        mut response: quorum::Response,
        mut bytes: Bytes,
    ) -> Result<(), Fatal> {
        if let quorum::Response::Fetch(fetch) = &mut response {
            bytes = records::whole(&bytes);
            records::align(&self.log, &mut fetch.diverging)?;
        }
        let voters = checked(&request, &mut response, &bytes).and_then(|()| match &response {
            quorum::Response::Fetch(fetch) if !fetch.records.is_empty() => {
                let end = fetch.records.last().map_or(0, |last| last.end);
                voters::in_batches(&records::between(&bytes, Offset::MIN, end))
            }
            _ => Ok(Vec::new()),
        });
        self.incoming_voters = match voters {
            Ok(voters) => voters,
            Err(why) => {
                self.report_invalid(now, format_args!("a response from {from} on the quorum's log: {why}"));
                return self.handle(now, quorum::Input::Failed { to: from, request });
            }
        };
        self.incoming = bytes;
        let done = self.handle(now, quorum::Input::Response { from, request, response });
        self.incoming = Bytes::new();
        done
    }

    /// Appends a batch of `count` records, which `build` creates for the assigned extent. Returns `None` if
    /// this node does not lead `epoch`.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn append(
        &mut self,
        now: Instant,
        epoch: Epoch,
        count: u32,
        build: impl FnOnce(Extent) -> Vec<u8>,
    ) -> Result<Option<Extent>, Fatal> {
        let Ok(extent) = self.core.append(now, epoch, count) else { return Ok(None) };
        self.write(&build(extent))?;
        self.drain(now)?;
        Ok(Some(extent))
    }

    /// Performs the requested flush.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn flush(&mut self, now: Instant) -> Result<(), Fatal> {
        self.flush_requested = false;
        let through = self.log.flush()?;
        self.handle(now, quorum::Input::Flushed { through })
    }

    /// Returns a flusher to run on another thread, or `None` if there is nothing to flush. In that case call
    /// [`flush`](Self::flush) to notify the core, which is waiting for it.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn flusher(&mut self) -> Result<Option<Flusher<D>>, Fatal> {
        let flusher = self.log.flusher()?;
        self.flush_requested &= flusher.is_some();
        Ok(flusher)
    }

    /// Handles a flusher's result.
    ///
    /// # Errors
    /// If the disk failed.
    pub fn flushed(&mut self, now: Instant, flushed: Flushed) -> Result<(), Fatal> {
        self.flush_requested = false;
        let through = self.log.flushed(flushed)?;
        if through < self.log.view().end() {
            // Records appended in the meantime need a flush too.
            self.flush_requested = true;
            self.left.push_back(OwnerAction::Flush);
        }
        self.handle(now, quorum::Input::Flushed { through })
    }

    // ---- effects ----

    /// Carries out the core's effects in order.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn drain(&mut self, now: Instant) -> Result<(), Fatal> {
        while let Some(effect) = self.core.poll() {
            self.carry_out(now, effect)?;
        }
        if let Some(invalid) = self.core.take_invalid_message() {
            self.report_invalid(now, format_args!("a message about the quorum's log: {invalid}"));
        }
        Ok(())
    }

    fn carry_out(&mut self, now: Instant, effect: Effect) -> Result<(), Fatal> {
        match effect {
            Effect::SaveElection(state) => {
                self.disk.order(METADATA, Order::Hold);
                quorum_state::save(&self.disk, METADATA, &state)?;
            }
            Effect::Truncate { end } => {
                self.unapplied.truncate(end);
                records::truncate(&mut self.log, end)
                    .map_err(|error| Fatal::new(format!("truncating the quorum's log to {end}"), error))?;
            }
            Effect::AppendLeaderChange { extent, leader, voters, granting } => {
                let record = self.leader_change(leader, &voters, &granting);
                self.write_control(now, extent, vec![record])?;
            }
            Effect::AppendFetched { end } => {
                let bytes = records::between(&self.incoming, Offset::MIN, end);
                self.write(&bytes)?;
                self.note_fetched_voters(now, end)?;
            }
            Effect::Flush { .. } => {
                if !self.flush_requested {
                    self.flush_requested = true;
                    self.left.push_back(OwnerAction::Flush);
                }
            }
            Effect::WriteSnapshot { snapshot, position, complete } => {
                self.write_part(now, snapshot, position, complete)?;
            }
            Effect::RestartFromSnapshot(snapshot) => {
                self.unapplied = Default::default();
                self.log.restart(snapshot.end, snapshot.epoch)?;
                self.note_restored_voters(now, snapshot)?;
                delete_other_snapshots(&self.disk, snapshot)?;
                self.grown = 0;
                self.committed = self.committed.max(snapshot.end);
                self.left.push_back(OwnerAction::Restarted(snapshot));
            }
            Effect::Send { to, request } => self.left.push_back(OwnerAction::Send(to, request)),
            Effect::Reply { token, response } => self.reply(token, response)?,
            Effect::Committed { high_watermark } => {
                self.committed = self.committed.max(high_watermark);
                self.left.push_back(OwnerAction::Committed);
            }
            Effect::Lead { epoch, start } => self.left.push_back(OwnerAction::Lead { epoch, start }),
            Effect::Unlead { .. } => self.left.push_back(OwnerAction::Unlead),
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Fatal> {
        self.log.append(bytes).map_err(|error| Fatal::new("appending to the quorum's log", error))?;
        self.grown += bytes.len() as u64;
        if self.disk.queues_reads() {
            self.unapplied.append(bytes);
        }
        Ok(())
    }

    fn leader_change(&self, leader: NodeId, voters: &[NodeId], granting: &[NodeId]) -> ControlRecord {
        let known = self.core.voters();
        let key =
            |id: &NodeId| known.key(*id).unwrap_or(ReplicaKey { id: *id, directory: Default::default() });
        ControlRecord::LeaderChange {
            // Kafka 4.3 always reads this record as version 0, so its dump tool fails on other versions.
            // Version 0 has no directory ids.
            version: 0,
            leader,
            voters: voters.iter().map(key).collect(),
            granting: granting.iter().map(key).collect(),
        }
    }

    // ---- snapshots (KIP-630) ----

    /// Whether the log has grown enough since the latest snapshot.
    pub fn snapshot_is_due(&self) -> bool {
        self.grown >= self.settings.snapshot_bytes
    }

    /// Postpones the next snapshot until the log has grown by the same amount again.
    pub fn put_off_snapshot(&mut self) {
        self.grown = 0;
    }

    /// Writes `bytes` as a snapshot of the applied state, and discards the log before it. The snapshot must
    /// include [`Quorum::voters_below`] its end.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn take_snapshot(&mut self, now: Instant, id: SnapshotId, bytes: &[u8]) -> Result<(), Fatal> {
        self.grown = 0;
        let mut writer = SnapshotWriter::create(&self.disk, METADATA, id)?;
        writer.write(bytes)?;
        writer.finish()?;
        self.handle(now, quorum::Input::Snapshot(id))?;
        if self.core.snapshot() == Some(id) {
            let start = self.core.forget_before(id.end);
            self.log.forget_before(start)?;
            delete_other_snapshots(&self.disk, id)?;
        }
        Ok(())
    }

    fn write_part(
        &mut self,
        now: Instant,
        id: SnapshotId,
        position: u64,
        complete: bool,
    ) -> Result<(), Fatal> {
        if position == 0 {
            self.fetching = Some(SnapshotWriter::create(&self.disk, METADATA, id)?);
        }
        let fits = |writer: &mut SnapshotWriter<D>| writer.id() == id && writer.size() == position;
        // The core requests chunks in order, so one that does not fit is a stray. The next download starts at
        // 0.
        let Some(mut writer) = self.fetching.take_if(fits) else { return Ok(()) };
        writer.write(&self.incoming)?;
        if !complete {
            self.fetching = Some(writer);
            return Ok(());
        }
        match writer.finish() {
            Ok(()) => {
                self.core.handle(now, quorum::Input::Snapshot(id));
                Ok(())
            }
            // The leader's fault, not the disk's. The core times out on it as on any response.
            Err(LogError::Damaged(damage)) => {
                self.report_invalid(now, format_args!("a snapshot that was fetched: {damage}"));
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Deletes all snapshots except `kept`, including incomplete ones.
fn delete_other_snapshots<D: Disk>(disk: &D, kept: SnapshotId) -> Result<(), Fatal> {
    for id in snapshot::list(disk, METADATA)?.into_iter().filter(|id| *id != kept) {
        snapshot::remove(disk, METADATA, id)?;
    }
    Ok(snapshot::remove_parts(disk, METADATA)?)
}

/// Validates a response's payload before the core sees it, and fills in the fields that describe it.
fn checked(request: &quorum::Request, response: &mut quorum::Response, bytes: &Bytes) -> Result<(), String> {
    match (request, response) {
        (quorum::Request::Fetch(request), quorum::Response::Fetch(fetch)) => {
            fetch.records = records::check(bytes, request.offset).map_err(|error| error.to_string())?;
        }
        (quorum::Request::FetchSnapshot(request), quorum::Response::FetchSnapshot(part)) => {
            let length = bytes.len() as u64;
            let fits = part.position.checked_add(length).is_some_and(|end| end <= part.size);
            let other = part.snapshot != request.snapshot || part.position != request.position;
            if part.error.is_none() && (other || !fits) {
                return Err(format!(
                    "{length} bytes at {} of {} of a snapshot, where {} was asked for",
                    part.position, part.size, request.position
                ));
            }
            part.length = length;
        }
        (quorum::Request::Vote(_), quorum::Response::Vote(_))
        | (quorum::Request::BeginQuorumEpoch(_), quorum::Response::BeginQuorumEpoch(_))
        | (quorum::Request::EndQuorumEpoch(_), quorum::Response::EndQuorumEpoch(_)) => {}
        _ => return Err("a response of another kind than the request".to_owned()),
    }
    Ok(())
}

// The former name.
#[doc(hidden)]
pub use OwnerAction as Left;
