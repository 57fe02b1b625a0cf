//! The trait through which state machines plug into a lab, and the event loop.

use std::time::Duration;

use highwater_core::Instant;

use crate::Lab;

/// More steps than this at one instant count as a livelock.
const STEPS_PER_INSTANT_MAX: u32 = 200_000;

/// Owns a [`Lab`] and some state machines. It passes events and time to them, and turns their outputs into writes and new events.
pub trait Driver: Sized {
    /// Identifies a process.
    type Id: Copy + Ord;
    /// A message, or anything else that happens at a set time.
    type Event;
    /// What [`Lab::report`] records.
    type Violation;

    /// The driver's lab.
    fn lab(&mut self) -> &mut Lab<Self::Id, Self::Event, Self::Violation>;

    /// Handles an event.
    fn receive(&mut self, event: Self::Event);

    /// When the next timer of a running process fires, on the process's [clock](Lab::clock). By default there are no timers.
    fn deadline(&self, _id: Self::Id) -> Option<Instant> {
        None
    }

    /// Fires the timers of a process that are due.
    fn wake(&mut self, _id: Self::Id) {}

    /// Whether the event at `index` in the queue can happen now. One that cannot is overtaken by later ones.
    fn is_ready(&self, _index: usize) -> bool {
        true
    }

    /// Handles the event at `index` in the queue, without moving the clock.
    fn deliver(&mut self, index: usize) {
        let event = self.lab().queue.remove(index);
        self.receive(event);
    }

    /// Handles events until none is ready, without moving the clock or firing timers. Panics on a livelock.
    fn deliver_all(&mut self) {
        for _ in 0..STEPS_PER_INSTANT_MAX {
            let Some(index) = first_ready(self) else { return };
            self.deliver(index);
        }
        panic!("livelock: messages are still in flight after {STEPS_PER_INSTANT_MAX} deliveries");
    }

    /// Moves the clock to the next event or timer, and handles it. Returns false if there is none.
    fn step(&mut self) -> bool {
        step_until(self, Instant(u64::MAX))
    }

    /// Runs for `time`, or until a violation is reported.
    fn pass(&mut self, time: Duration) {
        self.pass_until(time, |_| false);
    }

    /// Runs until `done` holds, and returns true. Returns false after `limit`, or once a violation is reported. Panics on a livelock.
    fn pass_until(&mut self, limit: Duration, mut done: impl FnMut(&Self) -> bool) -> bool {
        let end = self.lab().now + limit;
        let mut steps = 0;
        while self.lab().violation.is_none() {
            if done(self) {
                return true;
            }
            let before = self.lab().now.0;
            if !step_until(self, end) {
                self.lab().now = end;
                break;
            }
            steps = if self.lab().now.0 == before { steps + 1 } else { 0 };
            assert!(steps < STEPS_PER_INSTANT_MAX, "livelock: {steps} steps at {before} microseconds");
        }
        false
    }
}

/// Handles the next event or timers, unless they are after `end`. At the same instant, events come first, then timers in the order of ids.
fn step_until(driver: &mut impl Driver, end: Instant) -> bool {
    // Plain loops and integers: the suite runs this unoptimised.
    let (now, processes) = (driver.lab().now.0, driver.lab().processes.len());
    let (mut timer_at, mut first) = (u64::MAX, processes);
    for process in 0..processes {
        let at = fires_at(driver, process);
        if at < timer_at {
            (timer_at, first) = (at, process);
        }
    }
    if let Some(index) = first_ready(driver) {
        let at = driver.lab().queue.entries[index].at.0;
        if at <= timer_at && at <= end.0 {
            driver.lab().now.0 = if at > now { at } else { now };
            driver.deliver(index);
            return true;
        }
    }
    if first == processes || timer_at > end.0 {
        return false;
    }
    driver.lab().now.0 = timer_at;
    for process in first..processes {
        if process == first || driver.lab().violation.is_none() && fires_at(driver, process) <= timer_at {
            let id = driver.lab().processes[process].id;
            driver.wake(id);
        }
    }
    true
}

/// When the next timer of a process fires, in microseconds: not before now, and `u64::MAX` for never.
fn fires_at(driver: &mut impl Driver, process: usize) -> u64 {
    let lab = driver.lab();
    let (now, process) = (lab.now.0, lab.processes[process]);
    let (Some(runs_from), false) = (process.runs_from, process.is_suspended) else { return u64::MAX };
    let Some(deadline) = driver.deadline(process.id) else { return u64::MAX };
    let earliest = runs_from.0.max(now);
    match process.clock {
        Some(clock) => clock.when(deadline, Instant(earliest)).0,
        None => deadline.0.max(earliest),
    }
}

fn first_ready(driver: &mut impl Driver) -> Option<usize> {
    (0..driver.lab().queue.len()).find(|&index| driver.is_ready(index))
}
