//! The state of a world, apart from its state machines: time, events, network faults, and which processes run.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use highwater_core::{Instant, Rng};

use crate::{Clock, Queue};

/// A world whose processes are named by `Id`, with events `E` and violations `V`.
#[derive(Debug, Clone)]
pub struct Lab<Id, E, V = String> {
    /// Virtual time.
    pub now: Instant,
    /// The seeded source of randomness.
    pub dice: Rng,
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
    /// Every process that the lab has heard of, ordered by id.
    pub(crate) processes: Vec<Process<Id>>,
    pub(crate) violation: Option<V>,
    /// One entry for each [`Lab::cut`] of a link that was already cut.
    overlapping_cuts: Vec<(Id, Id)>,
    /// The events that wait for suspended processes, oldest first.
    waiting: Vec<(Id, E)>,
    last_token: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Process<Id> {
    pub(crate) id: Id,
    /// When it can next take a step: never while it is down, and not before the end of a pause.
    pub(crate) runs_from: Option<Instant>,
    pub(crate) is_suspended: bool,
    /// `None` if it reads the lab's time.
    pub(crate) clock: Option<Clock>,
    /// How many times it has started.
    incarnation: u32,
}

impl<Id: Copy + Ord, E, V> Lab<Id, E, V> {
    /// An empty world at time zero, with a perfect network.
    pub fn new(seed: u64) -> Self {
        Self {
            now: Instant(0),
            dice: Rng::new(seed),
            queue: Queue { entries: VecDeque::new() },
            delay: 0..0,
            loss: 0,
            isolated: BTreeSet::new(),
            cuts: BTreeSet::new(),
            story: Story::default(),
            processes: Vec::new(),
            violation: None,
            overlapping_cuts: Vec::new(),
            waiting: Vec::new(),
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

    /// Cuts a link in one direction. Cuts may overlap: the link opens once each has been healed.
    pub fn cut(&mut self, from: Id, to: Id) {
        if !self.cuts.insert((from, to)) {
            self.overlapping_cuts.push((from, to));
        }
    }

    /// Undoes one [`Lab::cut`] of a link.
    pub fn heal(&mut self, from: Id, to: Id) {
        if let Some(index) = self.overlapping_cuts.iter().position(|link| *link == (from, to)) {
            self.overlapping_cuts.swap_remove(index);
        } else {
            self.cuts.remove(&(from, to));
        }
    }

    /// Opens all links.
    pub fn heal_all(&mut self) {
        self.isolated.clear();
        self.cuts.clear();
        self.overlapping_cuts.clear();
    }

    /// Schedules an event.
    pub fn schedule(&mut self, at: Instant, event: E) {
        self.queue.insert(at, None, None, event);
    }

    /// Schedules an event `micros` microseconds from now.
    pub fn schedule_in(&mut self, micros: u64, event: E) {
        self.schedule(self.after(micros), event);
    }

    /// Schedules an event for now, with a new [token](Lab::token) as its id. Unlike an index, the id stays valid; see [`Queue::position`].
    pub fn post(&mut self, event: E) -> u64 {
        let id = self.token();
        self.queue.insert(self.now, None, Some(id), event);
        id
    }

    /// Schedules an event for the running incarnation of a process. It is dropped if the process is down or crashes first.
    pub fn schedule_for(&mut self, id: Id, at: Instant, event: E) {
        if let Some(runs_from) = self.find(id).and_then(|process| process.runs_from) {
            self.queue.insert(at.max(runs_from), Some(id), None, event);
        }
    }

    /// Marks a process as running in a new incarnation, so that its timers fire.
    pub fn start(&mut self, id: Id) {
        let now = self.now;
        let process = self.process(id);
        process.runs_from = Some(now);
        process.incarnation += 1;
    }

    /// Marks a process as down, and drops its events.
    pub fn crash(&mut self, id: Id) {
        self.resume(id);
        self.process(id).runs_from = None;
        self.queue.entries.retain(|entry| entry.owner != Some(id));
    }

    /// How many times a process has started.
    pub fn incarnation(&self, id: Id) -> u32 {
        self.find(id).map_or(0, |process| process.incarnation)
    }

    /// Whether a process is running or paused.
    pub fn is_up(&self, id: Id) -> bool {
        self.find(id).is_some_and(|process| process.runs_from.is_some())
    }

    /// Whether this incarnation of a process is still up.
    pub fn lives(&self, id: Id, incarnation: u32) -> bool {
        self.find(id).is_some_and(|process| process.runs_from.is_some() && process.incarnation == incarnation)
    }

    /// Delays the timers and events of a running process until `until`.
    pub fn pause(&mut self, id: Id, until: Instant) {
        let Some(runs_from) = &mut self.process(id).runs_from else { return };
        *runs_from = until.max(*runs_from);
        let entries = self.queue.entries.make_contiguous();
        for entry in entries.iter_mut().filter(|entry| entry.owner == Some(id)) {
            entry.at = entry.at.max(until);
        }
        entries.sort_by_key(|entry| entry.at);
    }

    /// Pauses a process until it is resumed or crashes. Its timers do not fire, and [`Lab::admit`] keeps its events.
    pub fn suspend(&mut self, id: Id) {
        self.process(id).is_suspended = true;
    }

    /// Ends a pause or suspension, and returns the events kept during the suspension. Events that a pause has delayed stay delayed.
    pub fn resume(&mut self, id: Id) -> Vec<E> {
        let now = self.now;
        let process = self.process(id);
        process.is_suspended = false;
        process.runs_from = process.runs_from.map(|from| from.min(now));
        self.waiting.extract_if(.., |(owner, _)| *owner == id).map(|(_, event)| event).collect()
    }

    /// Whether a process is paused or suspended.
    pub fn is_paused(&self, id: Id) -> bool {
        self.find(id).is_some_and(|process| process.is_suspended || process.runs_from > Some(self.now))
    }

    /// Takes an event that has reached a process, and returns it unless it has to wait for the end of a pause or suspension.
    pub fn admit(&mut self, id: Id, event: E) -> Option<E> {
        match self.find(id) {
            Some(Process { is_suspended: true, .. }) => self.waiting.push((id, event)),
            Some(&Process { runs_from: Some(until), .. }) if until.0 > self.now.0 => {
                self.schedule(until, event)
            }
            _ => return Some(event),
        }
        None
    }

    /// A process's own clock, which outlives its crashes. [`Driver::deadline`](crate::Driver::deadline) is a time on this clock.
    ///
    /// ```
    /// use highwater_lab::{Clock, Driver, Instant, Lab};
    ///
    /// struct Alarm(Lab<u8, ()>);
    ///
    /// impl Driver for Alarm {
    ///     type Id = u8;
    ///     type Event = ();
    ///     type Violation = String;
    ///
    ///     fn lab(&mut self) -> &mut Lab<u8, ()> {
    ///         &mut self.0
    ///     }
    ///
    ///     fn receive(&mut self, (): ()) {}
    ///
    ///     fn deadline(&self, _id: u8) -> Option<Instant> {
    ///         Some(Instant(1_600))
    ///     }
    /// }
    ///
    /// let mut alarm = Alarm(Lab::new(0));
    /// *alarm.0.clock(1) = Clock::new(100, 500_000);
    /// alarm.0.start(1);
    /// alarm.step();
    /// assert_eq!((alarm.0.now, alarm.0.time_of(1)), (Instant(1_000), Instant(1_600)));
    /// ```
    pub fn clock(&mut self, id: Id) -> &mut Clock {
        self.process(id).clock.get_or_insert_default()
    }

    /// The time on a process's clock.
    pub fn time_of(&self, id: Id) -> Instant {
        match self.find(id) {
            Some(Process { clock: Some(clock), .. }) => clock.at(self.now),
            _ => self.now,
        }
    }

    fn find(&self, id: Id) -> Option<&Process<Id>> {
        // A plain loop: the suite runs this unoptimised.
        let mut rest = self.processes.as_slice();
        while let [process, others @ ..] = rest {
            if process.id == id {
                return Some(process);
            }
            rest = others;
        }
        None
    }

    fn process(&mut self, id: Id) -> &mut Process<Id> {
        let index = self.processes.partition_point(|process| process.id < id);
        if self.processes.get(index).is_none_or(|process| process.id != id) {
            let process = Process { id, runs_from: None, is_suspended: false, clock: None, incarnation: 0 };
            self.processes.insert(index, process);
        }
        &mut self.processes[index]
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
