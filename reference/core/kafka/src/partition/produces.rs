//! The produce requests that wait for a leader's high watermark.

use alloc::collections::VecDeque;

use crate::{Instant, Offset, Token};

/// A produce request that waits for the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct WaitingProduce {
    pub(super) token: Token,
    pub(super) base: Offset,
    pub(super) end: Offset,
    pub(super) deadline: Instant,
}

/// Waiting requests, in the order of their end offsets.
///
/// A driver asks for the next deadline after every input, so that must not depend on how many requests wait.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Produces {
    queue: VecDeque<WaitingProduce>,
    /// The deadlines in `queue` that no later request undercuts. They ascend, so the first is the earliest.
    minima: VecDeque<Instant>,
}

impl Produces {
    pub(super) fn iter(&self) -> impl Iterator<Item = &WaitingProduce> {
        self.queue.iter()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.minima.front().copied()
    }

    pub(super) fn insert(&mut self, waiting: WaitingProduce) {
        if self.queue.back().is_none_or(|last| last.end <= waiting.end) {
            self.queue.push_back(waiting);
            push_minimum(&mut self.minima, waiting.deadline);
        } else {
            // A retry of an earlier batch.
            self.queue.insert(self.queue.partition_point(|other| other.end <= waiting.end), waiting);
            self.find_minima();
        }
    }

    /// Takes the first request, if its records are below the high watermark.
    pub(super) fn pop_committed(&mut self, high_watermark: Offset) -> Option<WaitingProduce> {
        let first = *self.queue.front().filter(|first| first.end <= high_watermark)?;
        self.queue.pop_front();
        if self.deadline() == Some(first.deadline) {
            self.minima.pop_front();
        }
        Some(first)
    }

    pub(super) fn retain(&mut self, keep: impl FnMut(&WaitingProduce) -> bool) {
        self.queue.retain(keep);
        self.find_minima();
    }

    fn find_minima(&mut self) {
        self.minima.clear();
        for waiting in &self.queue {
            push_minimum(&mut self.minima, waiting.deadline);
        }
    }
}

fn push_minimum(minima: &mut VecDeque<Instant>, deadline: Instant) {
    while minima.back().is_some_and(|last| *last > deadline) {
        minima.pop_back();
    }
    minima.push_back(deadline);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rng;

    #[test]
    fn deadline_is_the_earliest_whatever_the_timeouts() {
        let (mut produces, mut rng, mut end) = (Produces::default(), Rng::new(1), 0);
        for token in 0..5_000 {
            match rng.below(20) {
                0 => produces.retain(|waiting| waiting.token % 3 != token % 3),
                1..8 => drop(produces.pop_committed(end)),
                kind => {
                    end += 1;
                    let end = if kind == 8 { end - 5 } else { end };
                    produces.insert(WaitingProduce { token, base: 0, end, deadline: Instant(rng.below(9)) });
                }
            }
            assert_eq!(produces.deadline(), produces.iter().map(|waiting| waiting.deadline).min());
            assert!(produces.iter().is_sorted_by_key(|waiting| waiting.end));
        }
    }
}
