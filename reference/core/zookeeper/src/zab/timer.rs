//! Timer deadlines and handlers.

use super::role::Role;
use super::{Reason, Zab};
use crate::Instant;

/// A core's timers. It has at most one of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A looking server resends its notification.
    Notify,
    /// A looking server has received no better vote since a quorum agreed with its own.
    Conclude,
    /// A learner retries its connection.
    Connect,
    /// A learner's leader has been silent for too long.
    Silence,
    /// An elected server has waited too long for a quorum.
    Establish,
    /// A leader sends pings and checks which learners are alive.
    Beat,
}

const TIMERS: [Timer; 6] =
    [Timer::Conclude, Timer::Notify, Timer::Connect, Timer::Silence, Timer::Establish, Timer::Beat];

impl Zab {
    /// The earliest timer deadline.
    pub fn deadline(&self) -> Option<Instant> {
        TIMERS.into_iter().filter_map(|timer| self.runs_out(timer)).min()
    }

    /// Fires each timer that is due, once.
    pub fn elapse(&mut self, now: Instant) {
        for timer in TIMERS {
            if self.runs_out(timer).is_some_and(|moment| moment <= now) {
                self.expire(now, timer);
            }
        }
    }

    /// This timer's deadline, if it is armed.
    pub fn runs_out(&self, timer: Timer) -> Option<Instant> {
        match (&self.role, timer) {
            (Role::Looking(looking), Timer::Notify) => Some(looking.notify),
            (Role::Looking(looking), Timer::Conclude) => looking.conclude,
            (Role::Learning(learning), Timer::Connect) => learning.retry,
            (Role::Learning(learning), Timer::Silence) => Some(learning.deadline),
            (Role::Leading(leading), Timer::Establish) => leading.deadline,
            (Role::Leading(leading), Timer::Beat) => Some(leading.beat),
            _ => None,
        }
    }

    /// Fires this timer regardless of the time. Does nothing if it is not armed.
    pub fn expire(&mut self, now: Instant, timer: Timer) {
        if self.runs_out(timer).is_none() {
            return;
        }
        let before = self.before();
        match timer {
            Timer::Notify => self.notify_again(now),
            Timer::Conclude => self.conclude(now),
            Timer::Connect => self.connect_again(),
            Timer::Silence => self.leave(now, Reason::Silent),
            Timer::Establish => self.look(now),
            Timer::Beat => self.beat(now),
        }
        self.assert_invariants(before);
    }
}
