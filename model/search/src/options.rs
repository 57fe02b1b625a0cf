//! Search options and progress observers.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use super::checkpoint::Saved;

/// How a search is run. No option changes what a complete search finds.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// Worker threads, at least 1.
    pub threads: usize,
    /// Visit one representative per orbit of node names.
    pub symmetry: bool,
    /// When to stop.
    pub stop: Stop<'a>,
    /// The `Sometimes` property for which to return a path to a witness. Violations always come with a path.
    pub witness: Option<&'a str>,
    /// The memory limit in bytes, for the visited set, the frontier and the graph together.
    pub memory_bytes_max: Option<u64>,
    /// The wall-time limit.
    pub time_max: Option<Duration>,
    /// Set from outside (Ctrl-C) to end the search as incomplete.
    pub cancel: Option<&'a AtomicBool>,
    /// Receives progress reports, on the thread that called the search.
    pub observer: Option<&'a dyn Observer>,
}

impl Default for Options<'_> {
    fn default() -> Self {
        Self {
            threads: 1,
            symmetry: true,
            stop: Stop::FirstViolation,
            witness: None,
            memory_bytes_max: None,
            time_max: None,
            cancel: None,
            observer: None,
        }
    }
}

/// When a search ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop<'a> {
    /// At the end of the first level that violates a property. All properties violated on that level are
    /// reported.
    FirstViolation,
    /// At the end of the level by which each of these properties is violated or, for a `sometimes`,
    /// witnessed. If one never is, the search runs to completion.
    Decided(&'a [&'a str]),
    /// When every state is visited. Each violated property gets its own shortest counterexample.
    Exhausted,
}

impl Stop<'_> {
    /// Whether the search may stop after this level. `found` says whether the named property is decided.
    pub(crate) fn satisfied(self, violated: bool, found: impl Fn(&str) -> bool) -> bool {
        match self {
            Self::FirstViolation => violated,
            Self::Decided(properties) => properties.iter().all(|property| found(property)),
            Self::Exhausted => false,
        }
    }
}

/// Receives a search's progress, and decides whether it may spill to disk.
pub trait Observer: Sync {
    /// Called at least once per level and, on long levels, at most a few times per second.
    fn progress(&self, progress: &Progress);

    /// Called when a checkpoint was written, or with the reason if it could not be. After a failure the last
    /// checkpoint is kept, and no more are written.
    fn checkpoint(&self, _saved: Result<Saved, &str>) {}

    /// Where [`search_in`](super::search_in) keeps states once [`Options::memory_bytes_max`] is reached. By default the search ends there.
    fn spill_directory(&self) -> Option<&Path> {
        None
    }

    /// Called after each spill with the bytes on disk, or with the error that ends the search as out of memory.
    fn spill(&self, _bytes: Result<u64, &str>) {}

    /// Whether a safety search may use the model's [abstraction](super::Spec::abstraction), which changes its counts but no verdict
    /// and no path. It never does without symmetry, or while it counts [represented](Self::represented) states.
    fn abstracts(&self) -> bool {
        false
    }

    /// A counter to which a safety search with symmetry adds the [size](super::Spec::orbit_size) of each orbit
    /// that it expands. It leaves out other processes, and the levels before a checkpoint.
    fn represented(&self) -> Option<&AtomicU64> {
        None
    }
}

/// The progress of a search, summed over all its processes.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Successors generated so far, including the initial states.
    pub generated: u64,
    /// Distinct states (or orbits, under symmetry) so far.
    pub unique: u64,
    /// Levels begun; the initial states are level 1.
    pub depth: u32,
    /// States of this level that are still to be expanded.
    pub queue: u64,
    /// States found for the next level.
    pub next: u64,
    /// Bytes in use now.
    pub memory_bytes: u64,
    /// Time since the start.
    pub elapsed: Duration,
    /// Processes that share the search.
    pub processes: usize,
    /// The most states that any process owns, relative to the average.
    pub skew: f64,
    /// Bytes that processes sent each other.
    pub sent_bytes: u64,
}

impl Default for Progress {
    /// The progress of a single-process search that has not started.
    fn default() -> Self {
        Self {
            generated: 0,
            unique: 0,
            depth: 0,
            queue: 0,
            next: 0,
            memory_bytes: 0,
            elapsed: Duration::ZERO,
            processes: 1,
            skew: 1.0,
            sent_bytes: 0,
        }
    }
}
