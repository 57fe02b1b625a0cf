//! When the bytes in a buffer arrived, so that each message's delay runs from its own arrival.

use std::collections::VecDeque;

use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Arrivals {
    total: u64,
    /// The total after each read, with its time.
    reads: VecDeque<(u64, Instant)>,
}

impl Arrivals {
    /// Notes that `count` bytes were read into a buffer that already had `buffered`.
    pub(crate) fn note(&mut self, buffered: usize, count: usize, at: Instant) {
        self.reads.drain(..self.before(buffered));
        self.total += count as u64;
        self.reads.push_back((self.total, at));
    }

    /// Forgets all reads. No message may end in them.
    pub(crate) fn clear(&mut self) {
        self.reads.clear();
    }

    /// When the byte arrived that has `buffered` bytes behind it.
    pub(crate) fn time(&self, buffered: usize) -> Instant {
        self.reads.get(self.before(buffered)).map_or_else(Instant::now, |(_, at)| *at)
    }

    /// How many reads came before that byte's.
    fn before(&self, buffered: usize) -> usize {
        self.reads.partition_point(|(total, _)| total + (buffered as u64) < self.total)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn later_reads_do_not_change_an_arrival() {
        let (mut arrivals, now) = (Arrivals::default(), Instant::now());
        let [first, second, third] = [1, 2, 3].map(|seconds| now + Duration::from_secs(seconds));
        arrivals.note(0, 10, first);
        arrivals.note(10, 10, second);
        assert_eq!([15, 10, 9, 0].map(|behind| arrivals.time(behind)), [first, first, second, second]);
        arrivals.note(5, 10, third);
        assert_eq!([10, 9].map(|behind| arrivals.time(behind)), [second, third]);
        assert_eq!(arrivals.reads.len(), 2);
    }
}
