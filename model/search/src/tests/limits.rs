//! A memory limit, a time limit or an interrupt always ends a search as incomplete.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::models::{Commit, Counters, Drawing, Puzzle};
use super::shared::Interrupter;
use super::{FULL, property, transcript, verdict};
use crate::{Cut, Observer, Options, Progress, PropertyVerdict, Stop, Verdict, liveness, search};

/// More states than any test has time for.
const ENDLESS: Counters = Counters { counters: 16, top: 15, forbidden_sum: None };

#[test]
fn memory_limit_ends_as_incomplete_at_any_number_of_threads() {
    let full = search(&Puzzle, &Options { stop: Stop::Exhausted, ..Options::default() });
    for threads in 1..=4 {
        for memory_bytes_max in [0, 1, 200_000, 500_000, 1_000_000, 2_000_000] {
            let options =
                Options { threads, symmetry: true, memory_bytes_max: Some(memory_bytes_max), ..FULL };
            let outcome = search(&Puzzle, &options);
            assert_eq!(outcome.cut, Some(Cut::Memory), "{memory_bytes_max}");
            assert_ne!(outcome.verdict, Verdict::Holds);
            assert!(outcome.unique < full.unique);
            assert_eq!(verdict(&outcome, "not-farthest"), PropertyVerdict::Unknown);
            assert_eq!(verdict(&outcome, "odd"), PropertyVerdict::Unknown);
            assert_eq!(verdict(&outcome, "deadlock"), PropertyVerdict::Unknown);
            // Each thread allocates at most one more chunk before it notices the limit.
            let slack = threads as u64 * 1024 * 9 + 200_000;
            assert!(outcome.memory_bytes_peak <= memory_bytes_max + slack, "{}", outcome.memory_bytes_peak);
        }
    }
}

#[test]
fn memory_that_just_suffices_changes_nothing() {
    let options = Options { symmetry: false, ..Options::default() };
    let free = search(&Commit { managers: 6 }, &options);
    assert_eq!(free.verdict, Verdict::Holds);
    let bound = Options { memory_bytes_max: Some(free.memory_bytes_peak), ..options };
    assert_eq!(transcript(&search(&Commit { managers: 6 }, &bound)), transcript(&free));
}

#[test]
fn violation_found_before_the_cut_is_reported_as_such() {
    let model = Counters { forbidden_sum: Some(3), ..ENDLESS };
    let options = Options { memory_bytes_max: Some(4_000_000), ..FULL };
    let outcome = search(&model, &options);
    assert_eq!((outcome.verdict, outcome.cut), (Verdict::Violated, Some(Cut::Memory)));
    assert_eq!(property(&outcome, "sum").walk.as_ref().unwrap().steps.len(), 3);
}

#[test]
fn walk_beyond_the_memory_limit_is_missing_and_the_violation_is_not() {
    // The first pass finishes within the limit. With links, the second hits it well before level 20.
    let model = Counters { counters: 5, top: 8, forbidden_sum: Some(25) };
    let options = Options { symmetry: false, ..Options::default() };
    let free = search(&model, &options);
    let walked = property(&free, "sum").walk.is_some();
    let bound = Options { memory_bytes_max: Some(free.memory_bytes_peak * 9 / 10), ..options };
    let outcome = search(&model, &bound);
    assert!(walked);
    assert_eq!((outcome.verdict, outcome.cut), (Verdict::Violated, None));
    assert_eq!(outcome.unique, free.unique);
    assert_eq!(verdict(&outcome, "sum"), PropertyVerdict::Violated);
    assert!(property(&outcome, "sum").walk.is_none());
}

#[test]
fn time_limit_is_honoured_at_any_number_of_threads() {
    for threads in 1..=3 {
        let began = Instant::now();
        let time_max = Duration::from_millis(60);
        let options = Options { threads, symmetry: false, time_max: Some(time_max), ..Options::default() };
        let outcome = search(&ENDLESS, &options);
        assert!(began.elapsed() >= time_max && began.elapsed() < Duration::from_secs(5));
        assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Time)));
        assert_eq!(verdict(&outcome, "sum"), PropertyVerdict::Unknown);
        assert_eq!(verdict(&outcome, "over"), PropertyVerdict::Unknown);
        assert!(outcome.unique > 1);
    }
    let options = Options { time_max: Some(Duration::from_millis(60)), ..Options::default() };
    let outcome = liveness(&ENDLESS, &options);
    assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Time)));
}

#[test]
fn interrupt_ends_as_incomplete() {
    for threads in 1..=3 {
        let interrupter = Interrupter::at(10_000);
        let options = interrupter.options(Options { threads, symmetry: false, ..Options::default() });
        let outcome = search(&ENDLESS, &options);
        assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Interrupted)));
        assert!(interrupter.calls.load(Relaxed) >= 4, "at least one a level");
        interrupter.cancel.store(false, Relaxed);
        let outcome = liveness(&ENDLESS, &options);
        assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Interrupted)));
    }
}

#[test]
fn cancelled_before_the_start_visits_next_to_nothing() {
    let cancel = AtomicBool::new(true);
    let outcome = search(&ENDLESS, &Options { cancel: Some(&cancel), ..Options::default() });
    assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Interrupted)));
    assert!(outcome.unique <= 1);
}

/// Sanity-checks the progress reports.
#[derive(Default)]
struct Listener {
    calls: AtomicU64,
    depth: AtomicU64,
    unique: AtomicU64,
}

impl Observer for Listener {
    fn progress(&self, progress: &Progress) {
        self.calls.fetch_add(1, Relaxed);
        assert!(self.depth.swap(progress.depth.into(), Relaxed) <= progress.depth.into());
        assert!(self.unique.swap(progress.unique, Relaxed) <= progress.unique);
        assert!(progress.unique <= progress.generated && progress.queue + progress.next <= progress.unique);
        assert!(progress.memory_bytes > 0);
    }
}

#[test]
fn progress_only_ever_goes_forward() {
    for threads in 1..=3 {
        let listener = Listener::default();
        let options =
            Options { threads, observer: Some(&listener), stop: Stop::Exhausted, ..Options::default() };
        let outcome = search(&Puzzle, &options);
        assert!(listener.calls.load(Relaxed) >= 32);
        assert_eq!(listener.depth.load(Relaxed), u64::from(outcome.depth));
        assert_eq!(listener.unique.load(Relaxed), outcome.unique);
    }
    let listener = Listener::default();
    let drawing = Drawing { initial: vec![0], edges: vec![(0, 1, None), (1, 2, None)], ..Drawing::default() };
    liveness(&drawing, &Options { observer: Some(&listener), ..Options::default() });
    assert!(listener.calls.load(Relaxed) >= 3);
}
