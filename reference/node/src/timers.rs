//! Timers: one ordered set for everything whose deadline is not tracked by its own core.

use std::collections::BTreeSet;

use highwater_core::{Instant, NodeId};

use crate::message::TopicPartition;

/// The event that a timer triggers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// The timeout of an unanswered request, by correlation id.
    Request(u64),
    /// The earliest deadline of a partition core.
    Partition(TopicPartition),
    /// The time-based flush of a partition.
    Flush(TopicPartition),
    /// The deadline of a waiting fetch, by token.
    WaitingFetch(u64),
    /// The deadline of a DeleteRecords that is waiting for followers, by token.
    Delete(u64),
    /// The retry of a failed fetch from this leader.
    Fetcher(NodeId),
    /// Creating the files of more new partitions.
    Make,
    /// The next registration or heartbeat.
    Lifecycle,
    /// The timeout of a controlled shutdown.
    ShutDown,
    /// The next checkpoint of the high watermarks.
    Checkpoint,
    /// The next retention check, by age and size.
    Retention,
    /// The next step of the log cleaner.
    Clean,
}

/// The armed timers, each at most once.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    due: BTreeSet<(Instant, Timer)>,
}

impl Timers {
    /// Sets, moves or cancels a timer. `armed` is the owner's copy of its current deadline.
    pub(crate) fn arm(&mut self, timer: Timer, armed: &mut Option<Instant>, deadline: Option<Instant>) {
        if *armed == deadline {
            return;
        }
        if let Some(earlier) = armed.take() {
            self.due.remove(&(earlier, timer));
        }
        if let Some(deadline) = deadline {
            self.due.insert((deadline, timer));
        }
        *armed = deadline;
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.due.first().map(|(deadline, _)| *deadline)
    }

    /// Disarms and returns the earliest timer that is due. Its owner must clear its `armed` copy.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        let (deadline, timer) = *self.due.first()?;
        (deadline <= now).then(|| {
            self.due.pop_first();
            timer
        })
    }
}
