//! Requests waiting for a record to be applied, and requests in flight.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_core::quorum::Request;
use highwater_core::{Epoch, Instant, NodeId, Offset, Token};

/// A request waiting for a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// Waits for its own record.
    Proposal(Token),
    /// Waits for a record appended after the read was requested.
    Read(Token),
    /// Waits for its VotersRecord.
    Change(Token),
}

/// Requests waiting for records that this member appended as leader, in offset order.
///
/// - All belong to the epoch it leads. The queue is emptied when it loses leadership.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    line: VecDeque<(Offset, Epoch, Waiter)>,
}

impl Waiting {
    pub(crate) fn count(&self) -> usize {
        self.line.len()
    }

    /// Offsets must not decrease.
    pub(crate) fn push(&mut self, offset: Offset, epoch: Epoch, waiter: Waiter) {
        self.line.push_back((offset, epoch, waiter));
    }

    /// Pops the next waiter at or before the record just applied. The flag is false if it waited for an
    /// earlier offset or another epoch, so its record is not in the log.
    pub(crate) fn next(&mut self, offset: Offset, epoch: Epoch) -> Option<(Waiter, bool)> {
        let &(waited, of, waiter) = self.line.front().filter(|(waited, ..)| *waited <= offset)?;
        self.line.pop_front();
        Some((waiter, (waited, of) == (offset, epoch)))
    }

    /// Removes all waiters.
    pub(crate) fn give_up(&mut self) -> impl Iterator<Item = Waiter> {
        std::mem::take(&mut self.line).into_iter().map(|(_, _, waiter)| waiter)
    }
}

/// Requests in flight. Each gets a response, fails, or times out at its deadline.
#[derive(Debug, Default)]
pub(crate) struct Outstanding {
    sent: BTreeMap<u64, (NodeId, Request, Instant)>,
    deadlines: BTreeSet<(Instant, u64)>,
    last: u64,
}

impl Outstanding {
    /// Correlation ids continue from `start`, so late responses from before a restart match nothing.
    pub(crate) fn from(start: u64) -> Self {
        Self { last: start, ..Self::default() }
    }

    /// Registers an outgoing request and returns its correlation id.
    pub(crate) fn send(&mut self, to: NodeId, request: Request, deadline: Instant) -> u64 {
        self.last += 1;
        self.sent.insert(self.last, (to, request, deadline));
        self.deadlines.insert((deadline, self.last));
        self.last
    }

    /// Removes and returns the request with this correlation id.
    pub(crate) fn settle(&mut self, correlation: u64) -> Option<(NodeId, Request)> {
        let (to, request, deadline) = self.sent.remove(&correlation)?;
        self.deadlines.remove(&(deadline, correlation));
        Some((to, request))
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Removes and returns a request that has timed out.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<(NodeId, Request)> {
        let &(deadline, correlation) = self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.settle(correlation)
    }
}
