//! A member of a quorum, without network or clock.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::{self, BatchBuilder};
use highwater_core::quorum::{
    self, ChangeError, Membership, Quorum, QuorumRules, ReplicaKey, Request, SnapshotId, VoterChange,
};
use highwater_core::{Epoch, Instant, NO_EPOCH, NodeId, Offset, Rng, Token, Uuid};
use highwater_log::disk::Disk;
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::quorum_state;
use highwater_log::files::snapshot::{self, SnapshotReader};
use highwater_log::{DataDirectory, Flushed, Flusher, Log, LogConfig, METADATA};

use crate::config::{Config, Fatal, OpenError};
use crate::log::{OwnerAction, QuorumLog, voter, voter_history};
use crate::machine::StateMachine;
use crate::message::{Committed, Input, Output, ProposeError, Status};
use crate::waiting::{Outstanding, Waiter, Waiting};

/// How many bytes of the log are applied at a time.
const APPLY_BYTES: usize = 1 << 20;

/// The approximate maximum size of a batch of proposals.
const BATCH_BYTES: usize = 1 << 20;

/// Bytes of state per snapshot record.
const SNAPSHOT_RECORD: usize = 32 << 10;

/// A member of a quorum: the quorum core, its log on a disk, and the state machine that the log is applied
/// to.
///
/// Pass it inputs and the time ([`Replica::handle`], [`Replica::elapse`]), then call [`Replica::poll`] until
/// it returns no more outputs. Proposals made between two polls are appended as one batch, with one flush.
///
/// - `applied <= committed <=` the end of the log, except while a snapshot is being loaded.
/// - The state machine reflects exactly the records below `applied`.
/// - Every proposal and every read ends in exactly one output.
/// - Nothing happens after [`Output::Stopped`].
#[derive(Debug)]
pub struct Replica<D: Disk, S: StateMachine> {
    config: Config,
    log: QuorumLog<D>,
    directory: DataDirectory<D>,
    machine: S,
    now: Instant,
    applied: Offset,
    /// The epoch of the last record below `applied`.
    applied_epoch: Epoch,
    /// Its timestamp.
    applied_ms: i64,
    serves: bool,
    proposals: Vec<(Token, Bytes)>,
    reads: Vec<Token>,
    waiting: Waiting,
    outstanding: Outstanding,
    outputs: VecDeque<Output<S::Answer>>,
    stopped: bool,
}

impl<D: Disk, S: StateMachine> Replica<D, S> {
    /// Formats a blank disk for this member, and returns its directory id. A disk that already belongs to
    /// this member is left unchanged.
    ///
    /// Call this once, when the member is set up. A member that formats any blank disk automatically forgets
    /// its votes when it loses its disk.
    ///
    /// # Errors
    /// If the disk belongs to another member.
    pub fn format(config: &Config, disk: &D) -> Result<Uuid, OpenError> {
        let directory_id = Some(Uuid(uuid::Uuid::new_v4().as_u128()));
        let cluster_id = config.cluster_id.clone();
        DataDirectory::format(disk, &MetaProperties { cluster_id, node_id: config.id, directory_id })?;
        Ok(meta_properties::load(disk)?.and_then(|found| found.directory_id).unwrap_or_default())
    }

    /// Like [`Replica::format`], for the first member of a quorum whose voters can change. It is the only
    /// voter until it adds others.
    ///
    /// # Errors
    /// If the disk belongs to another member.
    pub fn format_standalone(config: &Config, disk: &D) -> Result<Uuid, OpenError> {
        Self::format_dynamic(config, disk, true)
    }

    /// Like [`Replica::format`], for a member that joins a quorum whose voters can change, or that has lost
    /// its disk. It asks the members in [`Config::voters`] for the leader, and is an observer until it is
    /// added.
    ///
    /// # Errors
    /// If the disk belongs to another member.
    pub fn format_joining(config: &Config, disk: &D) -> Result<Uuid, OpenError> {
        Self::format_dynamic(config, disk, false)
    }

    fn format_dynamic(config: &Config, disk: &D, votes: bool) -> Result<Uuid, OpenError> {
        if meta_properties::load(disk)?.is_some() {
            return Self::format(config, disk);
        }
        let key = ReplicaKey { id: config.id, directory: Uuid(uuid::Uuid::new_v4().as_u128()) };
        let voters = Vec::from_iter(votes.then(|| voter(key, Vec::new())));
        snapshot::save_initial(disk, METADATA, config.clock_origin_ms, &voters)?;
        let (cluster_id, directory_id) = (config.cluster_id.clone(), Some(key.directory));
        DataDirectory::format(disk, &MetaProperties { cluster_id, node_id: config.id, directory_id })?;
        Ok(key.directory)
    }

    /// Opens this member's disk. The state machine starts as `blank`, unless there is a snapshot. `seed`
    /// should differ on each start.
    ///
    /// # Errors
    /// If the disk is unformatted, belongs to another member, is damaged, or does not match the settings. The
    /// message says how to fix it.
    pub fn open(config: Config, disk: D, blank: S, seed: u64, now: Instant) -> Result<Self, OpenError> {
        Self::open_under(Default::default(), config, disk, blank, seed, now)
    }

    /// The same with modified protocol rules, for the suite's own tests.
    ///
    /// # Errors
    /// As [`Replica::open`].
    pub fn open_under(
        rules: QuorumRules,
        config: Config,
        disk: D,
        blank: S,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        check(&config)?;
        let election = quorum_state::load(&disk, METADATA)?.unwrap_or_default();
        let latest = snapshot::latest(&disk, METADATA)?;
        // Load it before opening the log, so that a damaged snapshot is rejected before anything is repaired.
        let loaded = latest.map(|id| load_snapshot(&disk, id)).transpose()?;
        let (machine, contained) = loaded.unwrap_or((blank, -1));
        let directory = DataDirectory::open(&disk, &config.cluster_id, config.id)?;
        let directory_id = directory.properties().directory_id.unwrap_or_default();
        let mut recorded = directory.recorded(METADATA);
        recorded.base = latest.map(|snapshot| (snapshot.end, snapshot.epoch));
        let kept =
            LogConfig { segment_bytes: config.segment_bytes, segment_ms: None, ..LogConfig::default() };
        let (log, recovery) = Log::open(&disk, METADATA, kept, recorded)?;
        let settings = config.of_log();
        let mut rng = Rng::new(seed);
        let outstanding = Outstanding::from(rng.roll() >> 16);
        let view = log.view().clone();
        let core = config.of_core(directory_id);
        let mut membership = Membership::default();
        membership.history = voter_history(&disk, &log, latest)?;
        membership.contacts =
            config.voters.iter().map(|voter| voter.id).filter(|id| *id != config.id).collect();
        let core = Quorum::open_under(core, membership, rules, election, view, latest, rng, now)
            .map_err(|error| OpenError { place: METADATA.to_owned(), message: error.to_string() })?;
        let mut replica = Self {
            log: QuorumLog::new(settings, disk, core, log),
            config,
            directory,
            machine,
            now,
            applied: latest.map_or(0, |snapshot| snapshot.end),
            applied_epoch: latest.map_or(NO_EPOCH, |snapshot| snapshot.epoch),
            applied_ms: contained,
            serves: false,
            proposals: Vec::new(),
            reads: Vec::new(),
            waiting: Waiting::default(),
            outstanding,
            outputs: VecDeque::new(),
            stopped: false,
        };
        if let Some(cut) = recovery.cut {
            let (file, position, bytes, found) = (cut.file, cut.position, cut.bytes, cut.found);
            let what = format!("cut {bytes} bytes off {file} from byte {position} on: {found}");
            replica.outputs.push_back(Output::Report(what));
        }
        replica.log.drain(now)?;
        replica.settle()?;
        Ok(replica)
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.step(now, |replica| replica.take(input));
    }

    /// Adds or removes a voter. Unless it is rejected, it completes with [`Output::Readable`] and the same
    /// token: with success once it is committed, or with [`ProposeError::Unknown`].
    ///
    /// # Errors
    /// If the change is rejected. Nothing was done.
    pub fn change_voters(
        &mut self,
        now: Instant,
        token: Token,
        change: &VoterChange,
    ) -> Result<(), ChangeError> {
        let mut result = Err(ChangeError::NotLeader);
        self.step(now, |replica| {
            result = replica.log.change_voters(now, change)?.map(|extent| {
                replica.waiting.push(extent.end - 1, extent.epoch, Waiter::Change(token));
            });
            Ok(())
        });
        result
    }

    /// Takes a snapshot of what is applied, and discards the log before it. Does nothing if the latest snapshot is up to date.
    pub fn snapshot(&mut self, now: Instant) {
        self.step(now, |replica| replica.take_snapshot().map(drop));
    }

    /// Advances time, and fires the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        self.step(now, |replica| {
            replica.log.elapse(now)?;
            while let Some((to, request)) = replica.outstanding.pop_due(now) {
                replica.log.handle(now, quorum::Input::Failed { to, request })?;
            }
            Ok(())
        });
    }

    /// The latest time at which to call [`Replica::elapse`].
    pub fn deadline(&self) -> Option<Instant> {
        let deadlines = [self.log.core().deadline(), self.outstanding.deadline()];
        deadlines.into_iter().flatten().min().filter(|_| !self.stopped)
    }

    /// The next output.
    pub fn poll(&mut self) -> Option<Output<S::Answer>> {
        if self.outputs.is_empty() && !(self.proposals.is_empty() && self.reads.is_empty()) {
            self.step(self.now, Self::append);
        }
        self.outputs.pop_front()
    }

    /// Performs the requested flush.
    pub fn flush(&mut self, now: Instant) {
        self.step(now, |replica| replica.log.flush(now));
    }

    /// Sets the wall-clock time at `now`, in milliseconds since 1970. Only the timestamps of records depend on it.
    pub fn set_clock(&mut self, now: Instant, wall_ms: i64) {
        self.log.set_clock(now, wall_ms);
    }

    /// A handle that flushes the log on another thread; `None` if there is nothing to flush. Pass its result
    /// to [`Replica::flushed`].
    pub fn flusher(&mut self) -> Option<Flusher<D>> {
        let mut flusher = None;
        self.step(self.now, |replica| {
            flusher = replica.log.flusher()?;
            match flusher {
                Some(_) => Ok(()),
                // A snapshot already flushed the log, but the core is still waiting to hear that.
                None => replica.log.flush(replica.now),
            }
        });
        flusher
    }

    /// Handles a flusher's result.
    pub fn flushed(&mut self, now: Instant, flushed: Flushed) {
        self.step(now, |replica| replica.log.flushed(now, flushed));
    }

    /// The locally applied state. On a follower it may be stale.
    pub fn machine(&self) -> &S {
        &self.machine
    }

    /// Its status.
    pub fn status(&self) -> Status {
        let core = self.log.core();
        Status {
            id: self.config.id,
            role: core.role(),
            epoch: core.epoch(),
            leader: core.leader(),
            serves: self.serves,
            committed: self.log.committed(),
            applied: self.applied,
            log_start: core.log().start(),
            log_end: core.log().end(),
        }
    }

    /// The quorum core, for inspection.
    pub fn quorum(&self) -> &Quorum {
        self.log.core()
    }

    /// Its log, for inspection.
    pub fn log(&self) -> &Log<D> {
        self.log.log()
    }

    /// Shuts down cleanly, so that the next start need not scan the log.
    ///
    /// # Errors
    /// If the disk fails. No data is lost if this fails or is never called.
    pub fn close(mut self) -> Result<(), OpenError> {
        if self.stopped {
            return Ok(());
        }
        self.log.log_mut().flush()?;
        self.log.log_mut().close_files()?;
        self.directory.checkpoint([(self.log.log(), self.log.committed())])?;
        Ok(self.directory.close(None)?)
    }

    // ---- steps ----

    fn step(&mut self, now: Instant, act: impl FnOnce(&mut Self) -> Result<(), Fatal>) {
        if self.stopped {
            return;
        }
        self.now = now;
        if let Err(Fatal(why)) = act(self).and_then(|()| self.settle()) {
            // Drop the pending outputs, but fail the waiting callers.
            self.outputs.clear();
            self.give_up(ProposeError::Stopped);
            self.outputs.push_back(Output::Stopped(why));
            self.stopped = true;
        }
    }

    fn take(&mut self, input: Input) -> Result<(), Fatal> {
        match input {
            Input::Request { token, request } => {
                self.log.handle(self.now, quorum::Input::Request { token, request })
            }
            Input::Response { correlation, response, bytes } => match self.outstanding.settle(correlation) {
                Some((to, request)) => self.log.answered(self.now, to, request, response, bytes),
                None => Ok(()),
            },
            Input::Failed { correlation } => match self.outstanding.settle(correlation) {
                Some((to, request)) => self.log.handle(self.now, quorum::Input::Failed { to, request }),
                None => Ok(()),
            },
            Input::Propose { token, record } => {
                let max = self.config.record_bytes_max;
                let refused = match self.refusal() {
                    None if record.len() > max => Some(ProposeError::TooLong { found: record.len(), max }),
                    refused => refused,
                };
                match refused {
                    None => self.proposals.push((token, record)),
                    Some(error) => self.outputs.push_back(Output::Proposed { token, result: Err(error) }),
                }
                Ok(())
            }
            Input::Read { token } => {
                match self.refusal() {
                    None => self.reads.push(token),
                    Some(error) => self.outputs.push_back(Output::Readable { token, result: Err(error) }),
                }
                Ok(())
            }
            Input::Resign => self.log.handle(self.now, quorum::Input::Resign),
        }
    }

    /// Why proposals are currently rejected, if they are.
    fn refusal(&self) -> Option<ProposeError> {
        if !self.serves {
            return Some(self.not_leader());
        }
        let max = self.config.waiting_max;
        let wait = self.waiting.count() + self.proposals.len() + self.reads.len();
        (wait >= max).then_some(ProposeError::Busy { max })
    }

    fn not_leader(&self) -> ProposeError {
        // The leader is this member itself if its epoch's first record is not committed yet. Naming it would
        // not help.
        let leader = self.log.core().leader().filter(|leader| *leader != self.config.id);
        ProposeError::NotLeader { leader }
    }

    /// Appends the proposals made since the last call. Reads wait for the last record, or for a no-op record
    /// without a value if there is none.
    fn append(&mut self) -> Result<(), Fatal> {
        let mut proposals = std::mem::take(&mut self.proposals).into_iter().peekable();
        loop {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while let Some((token, record)) =
                proposals.next_if(|(_, record)| bytes == 0 || bytes + record.len() <= BATCH_BYTES)
            {
                bytes += record.len() + 1;
                batch.push((token, record));
            }
            let is_last = proposals.peek().is_none();
            if batch.is_empty() && self.reads.is_empty() {
                return Ok(());
            }
            let reads = if is_last { std::mem::take(&mut self.reads) } else { Vec::new() };
            self.append_batch(&batch, &reads)?;
            if is_last {
                return Ok(());
            }
        }
    }

    fn append_batch(&mut self, batch: &[(Token, Bytes)], reads: &[Token]) -> Result<(), Fatal> {
        let timestamp = self.log.timestamp_ms(self.now);
        let count = u32::try_from(batch.len().max(1)).unwrap_or(u32::MAX);
        // Register the waiters first, since the steps that follow can complete them.
        let (base, epoch) = (self.log.core().log().end(), self.log.core().epoch());
        for ((token, _), offset) in batch.iter().zip(base..) {
            self.waiting.push(offset, epoch, Waiter::Proposal(*token));
        }
        for token in reads {
            self.waiting.push(base + Offset::from(count) - 1, epoch, Waiter::Read(*token));
        }
        let appended = self.log.append(self.now, epoch, count, |extent| {
            let mut builder = BatchBuilder::new(extent.base, extent.epoch);
            for (_, record) in batch {
                builder.record(timestamp, None, Some(record));
            }
            if batch.is_empty() {
                builder.record(timestamp, None, None);
            }
            builder.build()
        })?;
        if appended.is_none() {
            // Should not happen: a member only serves while it leads.
            self.give_up(self.not_leader());
        }
        Ok(())
    }

    /// Carries out the consequences of a step.
    fn settle(&mut self) -> Result<(), Fatal> {
        loop {
            while let Some(left) = self.log.poll() {
                self.carry_out(left)?;
            }
            self.apply_committed()?;
            if !self.log.snapshot_is_due() || !self.take_snapshot()? {
                return Ok(());
            }
        }
    }

    fn carry_out(&mut self, left: OwnerAction) -> Result<(), Fatal> {
        match left {
            OwnerAction::Send(to, request) => {
                let wait = match &request {
                    Request::Fetch(fetch) => Duration::from_millis(fetch.max_wait_ms.into()),
                    _ => Duration::ZERO,
                };
                let deadline = self.now + (self.config.request_timeout + wait);
                let correlation = self.outstanding.send(to, request.clone(), deadline);
                self.outputs.push_back(Output::Send { to, correlation, request });
            }
            OwnerAction::Reply(token, response, bytes) => {
                self.outputs.push_back(Output::Reply { token, response, bytes });
            }
            OwnerAction::Flush => self.outputs.push_back(Output::Flush),
            OwnerAction::Committed => {}
            OwnerAction::Lead { .. } => {
                self.apply_committed()?;
                self.serves = self.log.core().is_active();
            }
            OwnerAction::Unlead => {
                self.serves = false;
                // Complete the requests that are known to be committed first.
                self.apply_committed()?;
                self.give_up(self.not_leader());
            }
            OwnerAction::Restarted(snapshot) => self.restarted(snapshot)?,
            OwnerAction::Report(what) => self.outputs.push_back(Output::Report(what)),
        }
        Ok(())
    }

    /// Fails all pending requests. Those that had no effect get `why`.
    fn give_up(&mut self, why: ProposeError) {
        for (token, _) in std::mem::take(&mut self.proposals) {
            self.outputs.push_back(Output::Proposed { token, result: Err(why) });
        }
        for token in std::mem::take(&mut self.reads) {
            self.outputs.push_back(Output::Readable { token, result: Err(why) });
        }
        for waiter in self.waiting.give_up() {
            self.outputs.push_back(match waiter {
                Waiter::Proposal(token) => Output::Proposed { token, result: Err(ProposeError::Unknown) },
                Waiter::Read(token) => Output::Readable { token, result: Err(why) },
                Waiter::Change(token) => Output::Readable { token, result: Err(ProposeError::Unknown) },
            });
        }
    }

    // ---- the state machine ----

    fn apply_committed(&mut self) -> Result<(), Fatal> {
        while self.applied < self.log.committed() {
            let (from, to) = (self.applied, self.log.committed());
            let bytes = self.log.log().read(from, to, APPLY_BYTES)?;
            for batch in batch::batches(&bytes) {
                let batch = batch.map_err(|error| Fatal::new("applying the log", error))?;
                self.apply(&batch)?;
            }
            if self.applied == from {
                let found = format!("found nothing there at {from}, expected what is committed up to {to}");
                return Err(Fatal::new("applying the log", found));
            }
        }
        Ok(())
    }

    fn apply(&mut self, batch: &batch::RecordBatch<'_>) -> Result<(), Fatal> {
        let header = *batch.header();
        let epoch = header.leader_epoch;
        if header.is_control() {
            self.answer(header.end_offset() - 1, epoch, None);
        } else {
            let records = batch.records().map_err(|error| Fatal::new("applying the log", error))?;
            for record in records {
                let record = record.map_err(|error| Fatal::new("applying the log", error))?;
                let answer = record.value.map(|value| self.machine.apply(record.offset, epoch, value));
                self.answer(record.offset, epoch, answer);
            }
        }
        self.applied = header.end_offset();
        self.applied_epoch = epoch;
        self.applied_ms = header.max_timestamp;
        Ok(())
    }

    /// Completes the requests waiting for this record.
    fn answer(&mut self, offset: Offset, epoch: Epoch, mut answer: Option<S::Answer>) {
        while let Some((waiter, is_it)) = self.waiting.next(offset, epoch) {
            self.outputs.push_back(match waiter {
                Waiter::Read(token) => {
                    let result = if is_it { Ok(()) } else { Err(self.not_leader()) };
                    Output::Readable { token, result }
                }
                Waiter::Change(token) => {
                    Output::Readable { token, result: is_it.then_some(()).ok_or(ProposeError::Unknown) }
                }
                Waiter::Proposal(token) => {
                    let answer = answer.take().filter(|_| is_it);
                    let result = answer.map(|answer| Committed { offset, answer });
                    Output::Proposed { token, result: result.ok_or(ProposeError::Unknown) }
                }
            });
        }
    }

    fn restarted(&mut self, snapshot: SnapshotId) -> Result<(), Fatal> {
        if self.applied < snapshot.end {
            (self.machine, self.applied_ms) = load_snapshot(self.directory.disk(), snapshot)?;
            self.applied = snapshot.end;
            self.applied_epoch = snapshot.epoch;
        }
        Ok(())
    }

    /// Returns whether a snapshot was taken.
    fn take_snapshot(&mut self) -> Result<bool, Fatal> {
        let known = self.log.core().snapshot().map_or(0, |snapshot| snapshot.end);
        if self.applied <= known {
            return Ok(false);
        }
        let mut state = Vec::new();
        if let Err(error) = self.machine.snapshot(&mut state) {
            self.log.put_off_snapshot();
            self.outputs.push_back(Output::Report(format!("no snapshot was taken: {error}")));
            return Ok(false);
        }
        let id = SnapshotId { end: self.applied, epoch: self.applied_epoch };
        let at = self.log.timestamp_ms(self.now);
        let voters = self.log.core().voters_below(id.end);
        let bytes =
            snapshot::encode_with_voters(id, at, self.applied_ms, voters, state.chunks(SNAPSHOT_RECORD));
        self.log.take_snapshot(self.now, id, &bytes)?;
        Ok(true)
    }
}

/// Returns the state machine in a snapshot, and the timestamp of its last record.
fn load_snapshot<D: Disk, S: StateMachine>(disk: &D, id: SnapshotId) -> Result<(S, i64), Fatal> {
    let name = snapshot::name(id);
    let reader = SnapshotReader::open(disk, METADATA, id)?;
    let reader =
        reader.ok_or_else(|| Fatal::new(&name, "found no such file, expected the latest snapshot"))?;
    let mut state = Vec::new();
    let contained = reader.load(|record| state.extend_from_slice(record.value.unwrap_or_default()))?;
    let machine = S::restore(&mut &state[..]).map_err(|error| {
        Fatal::new(name, format!("found a state that the program does not understand: {error}. Start the version of the program that wrote it"))
    })?;
    Ok((machine, contained))
}

/// Rejects inconsistent settings.
fn check(config: &Config) -> Result<(), OpenError> {
    let refuse = |place: &str, message: String| Err(OpenError { place: place.to_owned(), message });
    let NodeId(id) = config.id;
    if id < 0 {
        return refuse("id", format!("found {id}, expected 0 or more"));
    }
    if config.fetch_wait_max * 2 >= config.fetch_timeout {
        let (found, silence) = (config.fetch_wait_max, config.fetch_timeout);
        return refuse(
            "fetch_wait_max",
            format!(
                "found {found:?}, expected less than half of fetch_timeout, which is {silence:?}: lower it"
            ),
        );
    }
    Ok(())
}
