//! Collects the operations of a round's clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use highwater_conformance_history::operation::{Node, Operation, Outcome, Time};
use highwater_net::event_time;

/// A round ends once its history holds about this many bytes, so that a server that floods cannot exhaust the memory.
const BYTES_MAX: usize = 1 << 30;

/// About what an operation takes, without the records or data that it read.
const OPERATION_BYTES: usize = 400;

#[derive(Debug)]
struct Recorded<T> {
    operations: Vec<Operation<T>>,
    /// Copies of those that have begun and not ended, by their numbers.
    waiting: BTreeMap<u64, Operation<T>>,
    begun: u64,
    bytes: usize,
    is_closed: bool,
    /// The faults after the history has ended.
    later_faults: Vec<Operation<T>>,
}

impl<T> Recorded<T> {
    fn add(&mut self, operation: Operation<T>) {
        if !self.is_closed {
            self.bytes += OPERATION_BYTES;
            self.operations.push(operation);
        } else if operation.client.is_empty() {
            self.later_faults.push(operation);
        }
    }
}

/// Clones share the history.
#[derive(Debug)]
pub(super) struct Recorder<T> {
    origin: Instant,
    recorded: Arc<Mutex<Recorded<T>>>,
}

impl<T> Clone for Recorder<T> {
    fn clone(&self) -> Self {
        Self { origin: self.origin, recorded: Arc::clone(&self.recorded) }
    }
}

/// Locks a mutex. A client that panicked is reported through its status.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T> Recorder<T> {
    pub(super) fn new() -> Self {
        Self {
            origin: event_time(),
            recorded: Arc::new(Mutex::new(Recorded {
                operations: Vec::new(),
                waiting: BTreeMap::new(),
                begun: 0,
                bytes: 0,
                is_closed: false,
                later_faults: Vec::new(),
            })),
        }
    }

    pub(super) fn now(&self) -> Time {
        self.time_of(event_time())
    }

    pub(super) fn time_of(&self, instant: Instant) -> Time {
        u64::try_from((instant - self.origin).as_micros()).unwrap_or(Time::MAX)
    }

    /// Call this before sending the request.
    pub(super) fn begin(&self, client: &str, node: Option<Node>, op: T) -> Pending<T>
    where
        T: Clone,
    {
        let (client, start) = (client.to_owned(), self.now());
        let operation =
            Operation { client, start, end: None, node, outcome: Outcome::Unknown, error: None, op };
        let mut recorded = lock(&self.recorded);
        recorded.begun += 1;
        let number = recorded.begun;
        if !recorded.is_closed {
            recorded.waiting.insert(number, operation.clone());
        }
        Pending { recorder: self.clone(), number, operation: Some(operation) }
    }

    /// Adds an operation that has ended.
    pub(super) fn add(&self, operation: Operation<T>) {
        lock(&self.recorded).add(operation);
    }

    /// Ends the history. No write may be waiting.
    pub(super) fn close(&self) {
        let mut recorded = lock(&self.recorded);
        recorded.is_closed = true;
        recorded.waiting.clear();
    }

    pub(super) fn is_closed(&self) -> bool {
        lock(&self.recorded).is_closed
    }

    /// Counts the size of something that a server returned, and that an operation keeps.
    pub(super) fn count(&self, bytes: usize) {
        lock(&self.recorded).bytes += bytes;
    }

    pub(super) fn is_full(&self) -> bool {
        lock(&self.recorded).bytes > BYTES_MAX
    }

    pub(super) fn len(&self) -> usize {
        lock(&self.recorded).operations.len()
    }

    /// Looks at the operations that have ended.
    pub(super) fn inspect<R>(&self, look: impl FnOnce(&[Operation<T>]) -> R) -> R {
        look(&lock(&self.recorded).operations)
    }

    /// What [`Self::take`] would return if all clients ended now.
    pub(super) fn so_far(&self) -> Vec<Operation<T>>
    where
        T: Clone,
    {
        let recorded = lock(&self.recorded);
        let mut operations =
            Vec::from_iter(recorded.operations.iter().chain(recorded.waiting.values()).cloned());
        drop(recorded);
        operations.sort_by_key(|operation| operation.start);
        operations
    }

    /// The operations that have ended, in the order of the starts.
    pub(super) fn take(&self) -> Vec<Operation<T>> {
        let mut operations = std::mem::take(&mut lock(&self.recorded).operations);
        operations.sort_by_key(|operation| operation.start);
        operations
    }

    pub(super) fn take_later_faults(&self) -> Vec<Operation<T>> {
        std::mem::take(&mut lock(&self.recorded).later_faults)
    }
}

/// An operation that has begun. If it is dropped, its outcome is recorded as unknown.
#[derive(Debug)]
pub(super) struct Pending<T> {
    recorder: Recorder<T>,
    number: u64,
    operation: Option<Operation<T>>,
}

impl<T> Pending<T> {
    /// Records its end. `respond` fills the response's fields in.
    pub(super) fn end(mut self, outcome: Outcome, error: Option<String>, respond: impl FnOnce(&mut T)) {
        if let Some(operation) = &mut self.operation {
            (operation.end, operation.outcome, operation.error) = (Some(self.recorder.now()), outcome, error);
            respond(&mut operation.op);
        }
    }

    pub(super) fn ok(self, respond: impl FnOnce(&mut T)) {
        self.end(Outcome::Ok, None, respond);
    }

    /// Leaves it out of the history. Only for a request that was never sent, or a read that shows nothing.
    pub(super) fn discard(mut self) {
        self.operation = None;
    }
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        let mut recorded = lock(&self.recorder.recorded);
        recorded.waiting.remove(&self.number);
        if let Some(operation) = self.operation.take() {
            recorded.add(operation);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_so_far_has_each_request_that_was_sent_once() {
        let recorder = Recorder::new();
        let [answered, unsent, _waiting] =
            ["answered", "unsent", "waiting"].map(|op| recorder.begin("c", None, op));
        answered.ok(|_| {});
        unsent.discard();
        let found = Vec::from_iter(recorder.so_far().iter().map(|it| (it.op, it.outcome)));
        assert_eq!(found, [("answered", Outcome::Ok), ("waiting", Outcome::Unknown)]);
    }
}
