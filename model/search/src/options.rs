//! How a search is run, and who hears of it.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::checkpoint::Saved;

/// How a search is run; none of it changes what a complete search finds.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// Worker threads, at least 1.
    pub threads: usize,
    /// Visit one representative per orbit of node names.
    pub symmetry: bool,
    /// When to stop.
    pub stop: Stop<'a>,
    /// The `Sometimes` claim whose witness is wanted as a walk. Violations always come with theirs.
    pub witness: Option<&'a str>,
    /// Bytes that the visited set, the frontier and the graph may take together.
    pub memory_bytes_max: Option<u64>,
    /// Wall time that the search may take.
    pub time_max: Option<Duration>,
    /// Set from outside (Ctrl-C) to end the search as incomplete.
    pub cancel: Option<&'a AtomicBool>,
    /// Told how the search goes, from the thread that called it.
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
    /// At the end of the first level that violates a claim (every claim violated on that level is reported).
    FirstViolation,
    /// At the end of the level by which each of these claims is violated or, of a `sometimes`, witnessed. A claim
    /// that never is keeps the search going to its end.
    Decided(&'a [&'a str]),
    /// When every state is visited: each violated claim gets its own shortest counterexample.
    Exhausted,
}

impl Stop<'_> {
    /// Whether a search may end at the end of a level, once it found what `found` says of a claim's name.
    pub(crate) fn satisfied(self, violated: bool, found: impl Fn(&str) -> bool) -> bool {
        match self {
            Self::FirstViolation => violated,
            Self::Decided(claims) => claims.iter().all(|claim| found(claim)),
            Self::Exhausted => false,
        }
    }
}

/// Hears of the progress of a search.
pub trait Observer: Sync {
    /// Called at least once a level and, on long levels, several times a second at the most.
    fn progress(&self, progress: &Progress);

    /// Called when a checkpoint was written; or when one could not be, with the reason. Then the last one stays, and there is no
    /// other.
    fn checkpoint(&self, _saved: Result<Saved, &str>) {}
}

/// How far a search has come: of all processes, if several share it.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Successors generated so far, the initial states included.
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
    /// Since the start.
    pub elapsed: Duration,
    /// Processes that share the search.
    pub processes: usize,
    /// The most states that a process owns, in units of what each would if all had the same.
    pub skew: f64,
    /// Bytes that processes sent each other.
    pub sent_bytes: u64,
}

impl Default for Progress {
    /// Of a search that has not begun, by one process.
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
