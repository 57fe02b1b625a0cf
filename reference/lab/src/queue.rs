//! Pending events, ordered by time.

use std::collections::VecDeque;
use std::ops::Index;

use highwater_core::Instant;

/// Pending events, earliest first. Events of the same instant keep the order in which they were added.
#[derive(Debug, Clone)]
pub struct Queue<Id, E> {
    pub(crate) entries: VecDeque<Entry<Id, E>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry<Id, E> {
    pub(crate) at: Instant,
    /// The process whose crash drops the event, and whose pause delays it.
    pub(crate) owner: Option<Id>,
    /// Its stable id, if it was posted.
    id: Option<u64>,
    event: E,
}

impl<Id, E> Queue<Id, E> {
    pub(crate) fn insert(&mut self, at: Instant, owner: Option<Id>, id: Option<u64>, event: E) {
        let index = self.entries.partition_point(|entry| entry.at.0 <= at.0);
        self.entries.insert(index, Entry { at, owner, id, event });
    }

    /// The [posted](crate::Lab::post) events with their ids, in order.
    pub fn posted(&self) -> impl Iterator<Item = (u64, &E)> {
        self.entries.iter().filter_map(|entry| Some((entry.id?, &entry.event)))
    }

    /// The index of the posted event with this id, if it is still pending.
    pub fn position(&self, id: u64) -> Option<usize> {
        self.entries.iter().position(|entry| entry.id == Some(id))
    }

    /// The time of the earliest event.
    pub fn next_at(&self) -> Option<Instant> {
        self.entries.front().map(|entry| entry.at)
    }

    /// The number of pending events.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no event is pending.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The events, in order.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.entries.iter().map(|entry| &entry.event)
    }

    /// Removes the event at `index`. Panics if there is none.
    pub fn remove(&mut self, index: usize) -> E {
        self.entries.remove(index).expect("a pending event").event
    }

    /// Drops the events for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&E) -> bool) {
        self.entries.retain(|entry| keep(&entry.event));
    }
}

impl<Id, E> Index<usize> for Queue<Id, E> {
    type Output = E;

    fn index(&self, index: usize) -> &E {
        &self.entries[index].event
    }
}
