//! Measures a search's memory use. Heap memory owned by states shows only in the size of the process.

use std::time::{Duration, Instant};

/// The interval between readings.
const INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct Memory {
    /// The smallest size seen, since another thread may free memory while the search runs.
    least: u64,
    now: u64,
    read: Instant,
}

impl Memory {
    pub(super) fn new() -> Self {
        let now = resident_bytes().unwrap_or(0);
        Self { least: now, now, read: Instant::now() }
    }

    /// How much the resident set has grown, or 0 if the system does not report it.
    pub(super) fn growth(&mut self) -> u64 {
        if self.read.elapsed() >= INTERVAL {
            self.now = resident_bytes().unwrap_or(self.now);
            self.least = self.least.min(self.now);
            self.read = Instant::now();
        }
        self.now - self.least
    }
}

fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes =
        status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"))?;
    Some(kibibytes.parse::<u64>().ok()? * 1024)
}
