//! One replica of a partition: the protocol core and its log.

use std::sync::Arc;

use bytes::Bytes;
use highwater_core::partition::{self, AlterPartition, Partition, PartitionError};
use highwater_core::{Epoch, Instant, NodeId, Offset, Token, producer};
use highwater_log::disk::{Backlog, Disk};
use highwater_log::{Log, LogProducers, Truncation};

use crate::deletes::FollowerStarts;
use crate::fetcher::{FetchOrder, Fetchers, SentFetch};
use crate::flushing::Flushing;
use crate::follow::Diverged;
use crate::message::TopicPartition;
use crate::moves::MovePhase;
use crate::ports::{Fatal, Ports};
use crate::sessions::Sessions;
use crate::settings::TopicSettings;
use crate::strays::Assignment;
use crate::timers::Timer;
use crate::tombstones::Copying;

/// A replica.
///
/// - `turn` is set if and only if the core is following a leader.
/// - `armed` is the core's deadline as registered with the timers.
#[derive(Debug)]
pub(crate) struct Replica<D: Disk> {
    /// The topic name.
    pub(crate) topic: String,
    pub(crate) log: Log<D>,
    pub(crate) core: Partition,
    pub(crate) producers: LogProducers,
    pub(crate) producer_rules: producer::Rules,
    /// The topic's effective settings, shared by all its replicas.
    pub(crate) settings: Arc<TopicSettings>,
    pub(crate) follower_starts: FollowerStarts,
    pub(crate) copying: Copying,
    pub(crate) turn: Option<FetchOrder>,
    /// Not fetched until this time, because the last response was an error or it is throttled.
    pub(crate) paused: Option<Instant>,
    /// The high watermark in the last response that counted towards the follower's throttle.
    pub(crate) leader_high_watermark: Offset,
    /// What the metadata said of it before it had a role.
    pub(crate) assignment: Assignment,
    pub(crate) armed: Option<Instant>,
    /// Not compacted until this time, because the last pass failed.
    pub(crate) cleaner_paused: Option<Instant>,
    /// Whether its log took no more records as of the last drain, because of what the disk has queued.
    pub(crate) waits_for_disk: bool,
    pub(crate) move_phase: MovePhase,
    /// Whether it has declined fetched records since it began to wait.
    has_declined: bool,
    /// A leader's response that waits for the reads of its truncation.
    pub(crate) diverged: Option<Box<Diverged>>,
    /// The result of those reads, while that response is handled.
    pub(crate) truncation: Option<Box<Truncation>>,
    /// The log start that a crash cannot undo, if the disk is queued.
    pub(crate) saved_start: Option<Offset>,
    /// The state as of the last drain.
    moved: Moved,
    /// Followers that have this partition in their session and were fully caught up as of `moved`.
    watchers: Vec<NodeId>,
    pub(crate) flushing: Flushing,
}

/// The replica state whose changes followers may need to hear about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Moved {
    leads: bool,
    leader_epoch: Epoch,
    partition_epoch: i32,
    start: Offset,
    end: Offset,
    high_watermark: Offset,
}

impl Moved {
    fn of(core: &Partition) -> Self {
        Self {
            leads: core.role() == partition::Role::Leader,
            leader_epoch: core.leader_epoch(),
            partition_epoch: core.state().partition_epoch,
            start: core.log().start(),
            end: core.log().end(),
            high_watermark: core.high_watermark(),
        }
    }
}

/// A replica's output for other parts of the broker.
#[derive(Debug, Default)]
pub(crate) struct Emitted {
    /// Waiting fetches that now have something to return.
    pub(crate) woken: Vec<Token>,
    /// Results of produce requests.
    pub(crate) produced: Vec<(Token, Result<Offset, PartitionError>)>,
    /// An ISR change to request from the controller.
    pub(crate) alteration: Option<AlterPartition>,
    /// Whether the log start offset needs a checkpoint.
    pub(crate) start_moved: bool,
}

impl<D: Disk> Replica<D> {
    pub(crate) fn new(topic: String, log: Log<D>, core: Partition, settings: Arc<TopicSettings>) -> Self {
        Self {
            topic,
            waits_for_disk: false,
            move_phase: MovePhase::Idle,
            has_declined: false,
            diverged: None,
            truncation: None,
            saved_start: None,
            log,
            moved: Moved::of(&core),
            watchers: Vec::new(),
            core,
            producers: LogProducers::default(),
            producer_rules: producer::Rules::default(),
            settings,
            follower_starts: FollowerStarts::none(),
            copying: Copying::default(),
            turn: None,
            paused: None,
            leader_high_watermark: Offset::MAX,
            assignment: Assignment::Unknown,
            armed: None,
            cleaner_paused: None,
            flushing: Flushing::default(),
        }
    }

    /// Applies the topic's current settings. Returns whether the core needs draining.
    pub(crate) fn configure(&mut self, now: Instant, settings: &Arc<TopicSettings>) -> bool {
        if self.settings == *settings {
            return false;
        }
        self.settings = settings.clone();
        self.log.set_config(settings.log.clone());
        let changed = self.core.config().min_isr != settings.min_isr;
        if changed {
            self.core.set_min_isr(now, settings.min_isr);
        }
        changed
    }

    /// Carries out the core's effects in order. `incoming` holds the records of the response being handled.
    pub(crate) fn drain(
        &mut self,
        id: TopicPartition,
        incoming: &Bytes,
        (fetchers, sessions): (&mut Fetchers, &mut Sessions),
        ports: &mut Ports,
        emitted: &mut Emitted,
    ) -> Result<(), Fatal> {
        if ports.awaiting.is_on {
            self.saved_start.get_or_insert(self.moved.start);
        }
        while let Some(effect) = self.core.poll() {
            self.carry_out(effect, incoming, ports, emitted)
                .map_err(|Fatal(why)| Fatal::new(format!("{}-{}", self.topic, id.partition), why))?;
        }
        if let Some(invalid) = self.core.take_invalid_message() {
            ports.report_invalid(format_args!("a message about {}-{}: {invalid}", self.topic, id.partition));
        }
        if ports.awaiting.is_on {
            self.await_disk(id, fetchers, ports);
        }
        self.mark_changed(id, sessions);
        let deadline = self.core.deadline();
        ports.timers.arm(Timer::Partition(id), &mut self.armed, deadline);
        let position = self.core.position();
        let leader = position.map(|(leader, _)| leader);
        if let Some((leader, fetch)) = position {
            fetchers.note(leader, id, &SentFetch { fetch, log_start: self.durable_start() });
        }
        if leader != self.turn.map(|turn| turn.leader) {
            if let Some(turn) = self.turn.take() {
                fetchers.unfollow(turn, id, ports);
            }
            self.turn = leader.map(|leader| fetchers.follow(id, leader));
            self.paused = None;
        }
        self.await_flush(id, fetchers, ports, &mut emitted.produced);
        Ok(())
    }

    /// Notes what the replica needs of the disk's queues.
    fn await_disk(&mut self, id: TopicPartition, fetchers: &mut Fetchers, ports: &mut Ports) {
        let could_fetch = self.may_fetch();
        self.waits_for_disk = matches!(self.log.backlog(), Backlog::Held | Backlog::Full);
        self.waits_for_disk |= self.move_phase == MovePhase::Finishing;
        self.has_declined &= self.waits_for_disk;
        if self.waits_for_disk {
            ports.awaiting.replicas.insert(self.log.directory().to_owned(), id);
        }
        if self.saved_start != Some(self.log.view().start()) {
            ports.awaiting.moved.insert(id);
        }
        if let Some(turn) = self.turn.filter(|_| !could_fetch && self.may_fetch()) {
            fetchers.expedite(turn.leader, id, ports);
        }
    }

    /// Whether it may send a fetch. A new replica does so while its files are being created, or it would miss its
    /// leader's first fetch and wait for the end of that.
    pub(crate) fn may_fetch(&self) -> bool {
        self.diverged.is_none() && (!self.waits_for_disk || self.core.log().end() == 0 && !self.has_declined)
    }

    /// Whether fetched records must be dropped, because they could only be kept in memory. They are fetched again.
    pub(crate) fn declines_records(&mut self) -> bool {
        self.has_declined = self.waits_for_disk;
        self.has_declined
    }

    /// The log start, as far as it is checkpointed.
    pub(crate) fn durable_start(&self) -> Offset {
        self.core.log().start().min(self.saved_start.unwrap_or(Offset::MAX))
    }

    /// Notifies the watchers, once, if anything changed that they may need to hear about.
    fn mark_changed(&mut self, id: TopicPartition, sessions: &mut Sessions) {
        let moved = Moved::of(&self.core);
        if moved == self.moved {
            return;
        }
        self.moved = moved;
        for follower in std::mem::take(&mut self.watchers) {
            // The follower was caught up, and its session has stayed active since.
            if let Some(used) = sessions.used(follower) {
                self.core.followed_until(follower, used);
            }
            sessions.mark_changed(follower, id);
        }
    }

    /// Registers a follower to be notified of the next change.
    pub(crate) fn watch(&mut self, follower: NodeId) {
        if !self.watchers.contains(&follower) {
            self.watchers.push(follower);
        }
    }

    fn carry_out(
        &mut self,
        effect: partition::Effect,
        incoming: &Bytes,
        ports: &mut Ports,
        emitted: &mut Emitted,
    ) -> Result<(), Fatal> {
        use partition::Effect;
        match effect {
            Effect::Truncate { end } => self.truncate(end, ports)?,
            Effect::Restart { start } => self.restart(start)?,
            Effect::AppendFetched { from, end } => {
                let base = self.log.segment_bases().next();
                debug_assert_eq!(from, self.log.view().end());
                self.append_fetched(incoming, end)?;
                // The first batch began before the log start, so the first segment's name no longer gives the
                // start.
                emitted.start_moved |= self.log.segment_bases().next() != base;
            }
            Effect::ForgetBefore { start } => {
                self.forget_before(start)?;
                emitted.start_moved = true;
            }
            Effect::AlterPartition(ask) => emitted.alteration = Some(ask),
            Effect::Produced { token, result } => emitted.produced.push((token, result)),
            Effect::Wake { token } => emitted.woken.push(token),
            // Followers and consumers learn of it through their waiting fetches.
            Effect::HighWatermark(offset) => self.producers.state_mut().replicated(offset),
        }
        Ok(())
    }

    /// Cancels this replica's timers and removes it from its fetcher.
    pub(crate) fn detach(&mut self, id: TopicPartition, fetchers: &mut Fetchers, ports: &mut Ports) {
        ports.awaiting.forget(id, self.log.directory());
        ports.timers.arm(Timer::Partition(id), &mut self.armed, None);
        ports.timers.arm(Timer::Flush(id), &mut self.flushing.armed, None);
        if let Some(turn) = self.turn.take() {
            fetchers.unfollow(turn, id, ports);
        }
    }
}
