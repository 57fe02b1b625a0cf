//! The state of a world, apart from its state machines: time, events, network faults, and which processes run.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use highwater_core::{Dice, Instant};

use crate::Queue;

/// A world whose processes are named by `Id`, with events `E` and violations `V`.
#[derive(Debug, Clone)]
pub struct Lab<Id, E, V = String> {
    /// Virtual time.
    pub now: Instant,
    /// The seeded source of randomness.
    pub dice: Dice,
    /// Messages in flight, and other events.
    pub queue: Queue<Id, E>,
    /// How long a message takes, in microseconds. Zero by default.
    pub delay: Range<u64>,
    /// The percentage of messages that are lost.
    pub loss: u64,
    /// Processes that are cut off from all others.
    pub isolated: BTreeSet<Id>,
    /// Links that are cut in one direction, as (from, to).
    pub cuts: BTreeSet<(Id, Id)>,
    /// The trace of the run, if it is being recorded.
    pub story: Story,
    /// Every process that ever ran, ordered by id.
    pub(crate) processes: Vec<Process<Id>>,
    pub(crate) violation: Option<V>,
    last_token: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Process<Id> {
    pub(crate) id: Id,
    /// When it can next take a step: never while it is down, and not before the end of a pause.
    pub(crate) runs_from: Option<Instant>,
}

impl<Id: Copy + Ord, E, V> Lab<Id, E, V> {
    /// An empty world at time zero, with a perfect network.
    pub fn new(seed: u64) -> Self {
        Self {
            now: Instant(0),
            dice: Dice::new(seed),
            queue: Queue { entries: VecDeque::new() },
            delay: 0..0,
            loss: 0,
            isolated: BTreeSet::new(),
            cuts: BTreeSet::new(),
            story: Story::default(),
            processes: Vec::new(),
            violation: None,
            last_token: 0,
        }
    }

    /// Returns a unique number, for matching a response with its request.
    pub fn token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    /// The instant `micros` microseconds from now.
    pub fn after(&self, micros: u64) -> Instant {
        Instant(self.now.0.saturating_add(micros))
    }

    /// Draws the arrival time of a message sent now.
    pub fn arrival(&mut self) -> Instant {
        let jitter = self.dice.below((self.delay.end - self.delay.start).max(1));
        self.after(self.delay.start + jitter)
    }

    /// Sends a message, subject to `loss` and `delay`. The driver decides what a cut does to it; see [`Lab::reaches`].
    pub fn send(&mut self, message: E) {
        if self.dice.below(100) >= self.loss {
            let at = self.arrival();
            self.schedule(at, message);
        }
    }

    /// Whether the link from one process to another is open.
    pub fn reaches(&self, from: Id, to: Id) -> bool {
        !self.isolated.contains(&from) && !self.isolated.contains(&to) && !self.cuts.contains(&(from, to))
    }

    /// Schedules an event.
    pub fn schedule(&mut self, at: Instant, event: E) {
        self.queue.insert(at, None, event);
    }

    /// Schedules an event for the running incarnation of a process. It is dropped if the process is down or crashes first.
    pub fn schedule_for(&mut self, id: Id, at: Instant, event: E) {
        if let Some(runs_from) = *self.runs_from(id) {
            self.queue.insert(at.max(runs_from), Some(id), event);
        }
    }

    /// Marks a process as running, so that its timers fire.
    pub fn start(&mut self, id: Id) {
        *self.runs_from(id) = Some(self.now);
    }

    /// Marks a process as down, and drops its events.
    pub fn crash(&mut self, id: Id) {
        *self.runs_from(id) = None;
        self.queue.entries.retain(|entry| entry.owner != Some(id));
    }

    /// Delays the timers and events of a running process until `until`.
    pub fn pause(&mut self, id: Id, until: Instant) {
        let Some(runs_from) = self.runs_from(id) else { return };
        *runs_from = until.max(*runs_from);
        let entries = self.queue.entries.make_contiguous();
        for entry in entries.iter_mut().filter(|entry| entry.owner == Some(id)) {
            entry.at = entry.at.max(until);
        }
        entries.sort_by_key(|entry| entry.at);
    }

    fn runs_from(&mut self, id: Id) -> &mut Option<Instant> {
        let index = self.processes.partition_point(|process| process.id < id);
        if self.processes.get(index).is_none_or(|process| process.id != id) {
            self.processes.insert(index, Process { id, runs_from: None });
        }
        &mut self.processes[index].runs_from
    }

    /// Records the result of a step. The first violation stops the event loop until [`Lab::check`] returns it.
    pub fn report(&mut self, result: Result<(), V>) {
        if let Err(violation) = result {
            self.violation.get_or_insert(violation);
        }
    }

    /// Returns the first violation since the last call, if there was one.
    pub fn check(&mut self) -> Result<(), V> {
        self.violation.take().map_or(Ok(()), Err)
    }
}

/// Lines that describe a run. They are only formatted while recording is on.
#[derive(Debug, Clone, Default)]
pub struct Story(Option<String>);

impl Story {
    /// Turns recording on.
    pub fn record(&mut self) {
        self.0.get_or_insert_default();
    }

    /// Whether recording is on.
    pub fn is_recording(&self) -> bool {
        self.0.is_some()
    }

    /// Adds a line, if recording is on.
    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        if let Some(text) = &mut self.0 {
            text.push_str(&line());
            text.push('\n');
        }
    }

    /// Returns the lines so far, and turns recording off.
    pub fn take(&mut self) -> String {
        self.0.take().unwrap_or_default()
    }
}
