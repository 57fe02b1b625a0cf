//! The limits that end a search early, and progress reporting.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Instant;
use super::exchange::Exchange;
use super::options::{Observer, Options, Progress};
use super::outcome::Cut;

/// Time between two reports to the observer within a level.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// The clock and the limits of one search, for all of its threads.
#[derive(Clone, Copy)]
pub struct Limits<'a> {
    options: &'a Options<'a>,
    began: Instant,
    /// The part of the memory limit that the table and the frontier must leave free.
    reserved: u64,
}

impl<'a> Limits<'a> {
    /// Starts the clock.
    pub fn start(options: &'a Options<'a>) -> Self {
        Self { options, began: Instant::now(), reserved: 0 }
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Whether the search was cancelled or ran out of time.
    #[inline]
    pub fn out_of_time(&self) -> Option<Cut> {
        if self.options.cancel.is_some_and(|cancel| cancel.load(Ordering::Relaxed)) {
            Some(Cut::Interrupted)
        } else if self.options.time_max.is_some_and(|time_max| self.elapsed() >= time_max) {
            Some(Cut::Time)
        } else {
            None
        }
    }

    /// Whether `bytes` exceeds the memory limit.
    pub fn out_of_memory(&self, bytes: u64) -> Option<Cut> {
        self.options.memory_bytes_max.is_some_and(|max| bytes > max - self.reserved).then_some(Cut::Memory)
    }

    /// The same limits for a search that can spill. Duplicate detection on disk needs two bits per table
    /// slot.
    pub(crate) fn spilling(self) -> Self {
        Self { reserved: self.spill().and(self.options.memory_bytes_max).map_or(0, |max| max / 32), ..self }
    }

    /// The observer to notify of spills, and the spill directory.
    pub(crate) fn spill(&self) -> Option<(&'a dyn Observer, &'a Path)> {
        let observer = self.options.observer?;
        Some((observer, observer.spill_directory()?))
    }

    /// How many bytes of a level are read back from disk at a time.
    pub(crate) fn refill_bytes(&self) -> u64 {
        self.options.memory_bytes_max.unwrap_or(0) / 16
    }

    /// A progress reporter for the calling thread.
    pub fn reporter(&self) -> Reporter<'a> {
        Reporter { observer: self.options.observer, began: self.began, reported: self.began }
    }
}

/// Reports progress to the observer, at a limited rate.
pub struct Reporter<'a> {
    observer: Option<&'a dyn Observer>,
    began: Instant,
    reported: Instant,
}

impl Reporter<'_> {
    /// A reporter that reports nothing.
    pub(crate) fn silent() -> Self {
        Self { observer: None, began: Instant::now(), reported: Instant::now() }
    }

    /// Notifies the observer, if there is one and the interval has passed; `due` forces a report.
    pub fn report(&mut self, due: bool, progress: impl FnOnce(Duration) -> Progress) {
        let Some(observer) = self.observer else { return };
        if due || self.reported.elapsed() >= REPORT_INTERVAL {
            observer.progress(&progress(self.began.elapsed()));
            self.reported = Instant::now();
        }
    }

    /// Like `report`, but also sends the progress to the other processes, and gives the observer the total.
    pub(crate) fn report_among(
        &mut self,
        exchange: &mut Exchange<'_>,
        due: bool,
        progress: impl FnOnce(Duration) -> Progress,
    ) {
        if exchange.is_alone() {
            self.report(due, progress);
        } else if due || self.reported.elapsed() >= REPORT_INTERVAL {
            let whole = exchange.whole(progress(self.began.elapsed()));
            if let Some(observer) = self.observer {
                observer.progress(&whole);
            }
            self.reported = Instant::now();
        }
    }
}
