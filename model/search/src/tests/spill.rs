//! A search that spills to disk gets the same result as one in memory (`check/spill/1`).

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use super::models::{Counters, Puzzle};
use super::shared::{EXHAUSTED, every_level, resuming, scratch, shared};
use super::{FULL, transcript};
use crate::{Cut, Observer, Options, Progress, Stop, Verdict, search};

/// Counts spills, and interrupts the search once it has found a given number of states.
#[derive(Default)]
struct Disk {
    directory: PathBuf,
    spills: AtomicU64,
    errors: Mutex<Vec<String>>,
    interrupt_at: Option<u64>,
    cancel: AtomicBool,
}

impl Observer for Disk {
    fn progress(&self, progress: &Progress) {
        // No model here is this large. Without a cap, a search that forgot its states would never end.
        self.cancel.fetch_or(progress.unique >= self.interrupt_at.unwrap_or(20_000_000), SeqCst);
    }

    fn spill_directory(&self) -> Option<&Path> {
        Some(&self.directory)
    }

    fn spill(&self, bytes: Result<u64, &str>) {
        match bytes {
            Ok(_) => drop(self.spills.fetch_add(1, SeqCst)),
            Err(why) => self.errors.lock().unwrap().push(why.to_owned()),
        }
    }
}

impl Disk {
    fn new() -> Self {
        Self { directory: scratch().keep(), ..Self::default() }
    }

    fn options<'a>(&'a self, bytes: u64, options: Options<'a>) -> Options<'a> {
        Options { memory_bytes_max: Some(bytes), observer: Some(self), cancel: Some(&self.cancel), ..options }
    }

    /// Fails unless the search spilled and left no files behind.
    fn finish(self) {
        assert!(self.spills.load(SeqCst) > 0);
        fs::remove_dir(&self.directory).unwrap();
    }
}

const MEMORY: u64 = 1 << 20;

/// Every move of the puzzle is reversible, so half of each level's successors are already on disk.
#[test]
fn counts_and_paths_are_those_of_a_search_in_memory() {
    let whole = search(&Puzzle, &FULL);
    assert!(
        whole.memory_bytes_peak > 2 * MEMORY && whole.claims.iter().any(|property| property.walk.is_some())
    );
    for (threads, processes) in [(1, 1), (3, 1), (2, 2)] {
        let disk = Disk::new();
        for outcome in shared(&Puzzle, processes, &disk.options(MEMORY, Options { threads, ..FULL }), None) {
            let outcome = outcome.unwrap();
            assert_eq!(transcript(&outcome), transcript(&whole), "{threads} threads, {processes} processes");
            assert!(outcome.memory_bytes_peak <= MEMORY * processes as u64, "{}", outcome.memory_bytes_peak);
        }
        disk.finish();
    }
}

/// These levels exceed the memory limit, and each state has many parents.
#[test]
fn counterexample_is_the_same_after_spills_within_a_level() {
    let counters = Counters { counters: 7, top: 5, forbidden_sum: Some(17) };
    for (stop, threads) in [(Stop::FirstViolation, 1), (Stop::Exhausted, 2)] {
        let (options, disk) = (Options { stop, threads, ..EXHAUSTED }, Disk::new());
        let outcome = shared(&counters, 1, &disk.options(5 * MEMORY / 4, options), None).remove(0).unwrap();
        assert_eq!(outcome.verdict, Verdict::Violated);
        assert_eq!(transcript(&outcome), transcript(&search(&counters, &options)));
        disk.finish();
    }
}

#[test]
fn checkpoint_is_written_and_resumed_within_the_memory() {
    let (model, checkpoints) = (Counters { counters: 7, top: 5, forbidden_sum: None }, scratch());
    let run = |disk: &Disk, checkpoints| {
        shared(&model, 1, &disk.options(MEMORY, FULL), checkpoints).remove(0).unwrap()
    };
    let (first, second) = (Disk { interrupt_at: Some(150_000), ..Disk::new() }, Disk::new());
    let half = run(&first, Some(every_level(checkpoints.path())));
    assert_eq!(half.cut, Some(Cut::Interrupted));
    first.finish();
    assert_eq!(transcript(&run(&second, resuming(checkpoints.path()))), transcript(&search(&model, &FULL)));
    second.finish();
    fs::remove_dir(checkpoints.path()).unwrap();
}

#[test]
fn disk_that_fails_ends_the_search_with_the_cause() {
    let disk = Disk::new();
    fs::remove_dir(&disk.directory).unwrap();
    let outcome = shared(&Puzzle, 1, &disk.options(MEMORY, EXHAUSTED), None).remove(0).unwrap();
    assert_eq!((outcome.verdict, outcome.cut), (Verdict::Incomplete, Some(Cut::Memory)));
    let errors = disk.errors.lock().unwrap();
    assert!(errors.len() == 1 && errors[0].starts_with(&disk.directory.display().to_string()), "{errors:?}");
}
