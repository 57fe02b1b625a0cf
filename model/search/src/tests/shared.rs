//! A search split over processes, or resumed from a checkpoint, gets the same result as a plain one.
//!
//! The processes are threads here, and exchange payloads through in-memory queues.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytemuck::Pod;
use tempfile::TempDir;

use super::models::{Counters, Puzzle};
use super::{FULL, transcript, verdict};
use crate::{
    Checkpoints, Cut, Observer, Options, Outcome, Payload, Peers, Progress, PropertyVerdict, Saved,
    SearchParameters, Setting, Spec, Stop, Verdict, search, search_in,
};

/// State shared by all processes.
#[derive(Default)]
struct SharedQueues {
    /// Each process's queue of (step, sender, payload).
    mail: Vec<Mutex<VecDeque<(u64, usize, Payload)>>>,
    notices: Vec<Mutex<VecDeque<(usize, Payload)>>>,
    /// Steps that each process has closed.
    closed: Vec<AtomicU64>,
    broken: AtomicBool,
}

/// One process's view of the shared state.
struct ProcessView {
    room: Arc<SharedQueues>,
    index: usize,
    step: u64,
}

impl ProcessView {
    fn all(count: usize) -> Vec<Self> {
        let room = Arc::new(SharedQueues {
            mail: (0..count).map(|_| Mutex::default()).collect(),
            notices: (0..count).map(|_| Mutex::default()).collect(),
            closed: (0..count).map(|_| AtomicU64::new(0)).collect(),
            broken: AtomicBool::new(false),
        });
        (0..count).map(|index| Self { room: Arc::clone(&room), index, step: 0 }).collect()
    }
}

impl Peers for ProcessView {
    fn index(&self) -> usize {
        self.index
    }

    fn count(&self) -> usize {
        self.room.mail.len()
    }

    fn send(&mut self, to: usize, payload: Payload) {
        let step = self.room.closed[self.index].load(SeqCst);
        self.room.mail[to].lock().unwrap().push_back((step, self.index, payload));
    }

    fn receive(&mut self) -> Option<(usize, Payload)> {
        let mut mail = self.room.mail[self.index].lock().unwrap();
        let position = mail.iter().position(|(step, _, _)| *step == self.step)?;
        mail.remove(position).map(|(_, from, payload)| (from, payload))
    }

    fn close(&mut self) {
        self.room.closed[self.index].fetch_add(1, SeqCst);
    }

    fn closed(&self) -> bool {
        self.room.closed.iter().all(|closed| closed.load(SeqCst) > self.step)
    }

    fn next_step(&mut self) {
        self.step += 1;
    }

    fn notify(&mut self, notice: Payload) {
        for to in (0..self.count()).filter(|to| *to != self.index) {
            self.room.notices[to].lock().unwrap().push_back((self.index, Arc::clone(&notice)));
        }
    }

    fn notice(&mut self) -> Option<(usize, Payload)> {
        self.room.notices[self.index].lock().unwrap().pop_front()
    }

    fn turn(&mut self, timeout: Duration) {
        std::thread::sleep(timeout.min(Duration::from_micros(50)));
    }

    fn is_broken(&self) -> bool {
        self.room.broken.load(SeqCst)
    }

    fn waiting_bytes(&self) -> u64 {
        0
    }

    fn sent_bytes(&self) -> u64 {
        0
    }
}

/// Runs the search in `count` processes, and returns each one's result.
pub(super) fn shared<M: Spec<State: Pod>>(
    model: &M,
    count: usize,
    options: &Options<'_>,
    checkpoints: Option<Checkpoints<'_>>,
) -> Vec<Result<Outcome<M>, String>>
where
    M::Action: Send,
{
    let parameters = SearchParameters(vec![("the model".to_owned(), "the same".to_owned())]);
    let run = |mut view: ProcessView| {
        let setting = Setting { charter: &parameters, peers: Some(&mut view), checkpoints };
        search_in(model, options, setting)
    };
    let run = &run;
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            ProcessView::all(count).into_iter().map(|view| scope.spawn(move || run(view))).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

/// A scratch directory for a test, removed on drop.
pub(super) fn scratch() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

pub(super) fn every_level(directory: &Path) -> Checkpoints<'_> {
    Checkpoints { directory, every: Duration::ZERO, resume: false }
}

pub(super) fn resuming(directory: &Path) -> Option<Checkpoints<'_>> {
    Some(Checkpoints { resume: true, ..every_level(directory) })
}

pub(super) const EXHAUSTED: Options<'_> = Options { witness: Some("half"), ..FULL };

#[test]
fn outcome_is_the_same_in_any_number_of_processes() {
    let counters = Counters { counters: 6, top: 6, forbidden_sum: Some(17) };
    for symmetry in [false, true] {
        for stop in [Stop::Exhausted, Stop::FirstViolation] {
            for threads in [1, 3] {
                let options = Options { symmetry, stop, threads, ..EXHAUSTED };
                let alone = transcript(&search(&counters, &options));
                for count in [1, 2, 3, 5] {
                    for outcome in shared(&counters, count, &options, None) {
                        assert_eq!(transcript(&outcome.expect("a search")), alone, "{count} processes");
                    }
                }
            }
        }
    }
    let alone = transcript(&search(&Puzzle, &EXHAUSTED));
    for outcome in shared(&Puzzle, 4, &EXHAUSTED, None) {
        assert_eq!(transcript(&outcome.expect("a search")), alone);
    }
}

#[test]
fn memory_limit_of_one_process_ends_all() {
    let options = Options { memory_bytes_max: Some(500_000), ..EXHAUSTED };
    for outcome in shared(&Puzzle, 3, &options, None) {
        let outcome = outcome.expect("a search");
        assert_eq!(outcome.cut, Some(Cut::Memory));
        assert_eq!(verdict(&outcome, "odd"), PropertyVerdict::Unknown);
    }
}

/// Interrupts a search once it has found a given number of states, and records its checkpoints.
#[derive(Default)]
pub(super) struct Interrupter {
    at: u64,
    pub(super) cancel: AtomicBool,
    pub(super) calls: AtomicU64,
    saved: Mutex<Vec<u32>>,
    failed: Mutex<Vec<String>>,
}

impl Interrupter {
    pub(super) fn at(at: u64) -> Self {
        Self { at, ..Self::default() }
    }

    pub(super) fn options<'a>(&'a self, options: Options<'a>) -> Options<'a> {
        Options { cancel: Some(&self.cancel), observer: Some(self), ..options }
    }
}

impl Observer for Interrupter {
    fn progress(&self, progress: &Progress) {
        self.calls.fetch_add(1, SeqCst);
        if progress.unique >= self.at {
            self.cancel.store(true, SeqCst);
        }
    }

    fn checkpoint(&self, saved: Result<Saved, &str>) {
        match saved {
            Ok(saved) => self.saved.lock().unwrap().push(saved.level),
            Err(reason) => self.failed.lock().unwrap().push(reason.to_owned()),
        }
    }
}

/// Searches half of the puzzle in `count` processes, and leaves a checkpoint.
fn interrupted(directory: &Path, count: usize) -> u32 {
    let interrupter = Interrupter::at(90_000);
    let outcomes = shared(&Puzzle, count, &interrupter.options(EXHAUSTED), Some(every_level(directory)));
    let levels: Vec<Option<u32>> =
        outcomes.into_iter().map(|outcome| outcome.expect("a search").checkpoint).collect();
    let saved = interrupter.saved.lock().unwrap().iter().copied().max();
    assert!(levels.iter().all(|level| *level == saved), "{levels:?} {saved:?}");
    saved.expect("a checkpoint")
}

#[test]
fn search_goes_on_from_a_checkpoint_in_another_number_of_processes() {
    let whole = transcript(&search(&Puzzle, &EXHAUSTED));
    for (before, after) in [(1, 1), (1, 3), (3, 2), (2, 5)] {
        let directory = scratch();
        assert!(interrupted(directory.path(), before) > 15);
        for outcome in shared(&Puzzle, after, &EXHAUSTED, resuming(directory.path())) {
            assert_eq!(transcript(&outcome.expect("a sound checkpoint")), whole, "{before} then {after}");
        }
        // A search that ran to completion leaves no checkpoint.
        assert_eq!(fs::read_dir(directory.path()).expect("the directory").count(), 0);
    }
}

fn resumed(directory: &Path, count: usize) -> String {
    let refusals: Vec<String> = shared(&Puzzle, count, &EXHAUSTED, resuming(directory))
        .into_iter()
        .map(|outcome| outcome.err().expect("a refusal"))
        .collect();
    assert!(refusals.iter().all(|refusal| *refusal == refusals[0]), "{refusals:?}");
    refusals[0].clone()
}

/// The newest file of a kind.
fn file(directory: &Path, kind: &str) -> PathBuf {
    let paths = fs::read_dir(directory).expect("the directory").map(|entry| entry.expect("an entry").path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == kind)).max().expect("a file")
}

#[test]
fn damaged_checkpoint_is_refused_by_name() {
    for kind in ["visited", "waiting", "manifest"] {
        for count in [1, 2] {
            let directory = scratch();
            interrupted(directory.path(), 2);
            let path = file(directory.path(), kind);
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            let sound = fs::read(&path).expect("the file");
            let mut bytes = sound.clone();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            fs::write(&path, &bytes).expect("the file");
            let refusal = resumed(directory.path(), count);
            assert!(refusal.contains(&name) && refusal.contains("damaged"), "{refusal}");
            fs::write(&path, &sound[..sound.len() - 3]).expect("the file");
            let refusal = resumed(directory.path(), count);
            assert!(refusal.contains(&name), "{refusal}");
            assert!(refusal.contains("torn") || refusal.contains("damaged"), "{refusal}");
            fs::write(&path, b"").expect("the file");
            let refusal = resumed(directory.path(), count);
            assert!(refusal.contains(&name) && refusal.contains("torn"), "{refusal}");
            fs::remove_file(&path).expect("the file");
            let refusal = resumed(directory.path(), count);
            assert!(
                refusal.contains("is missing from every process's directory")
                    || refusal.contains("has no checkpoint"),
                "{refusal}"
            );
        }
    }
}

#[test]
fn checkpoint_that_does_not_fit_into_memory_is_incomplete_and_stays() {
    for count in [1, 2] {
        let directory = scratch();
        let level = interrupted(directory.path(), count);
        let options = Options { memory_bytes_max: Some(1 << 18), ..EXHAUSTED };
        for outcome in shared(&Puzzle, count, &options, resuming(directory.path())) {
            let outcome = outcome.expect("nothing is refused");
            let found = (outcome.verdict, outcome.cut, outcome.checkpoint);
            assert_eq!(found, (Verdict::Incomplete, Some(Cut::Memory), Some(level)));
        }
        let later =
            shared(&Puzzle, 1, &EXHAUSTED, resuming(directory.path())).remove(0).expect("it is still sound");
        assert_eq!(transcript(&later), transcript(&search(&Puzzle, &EXHAUSTED)));
    }
}

#[test]
fn checkpoint_of_another_search_is_refused_and_one_in_the_way_too() {
    let directory = scratch();
    interrupted(directory.path(), 1);
    let parameters = SearchParameters(vec![("the model".to_owned(), "another".to_owned())]);
    let refusal = |resume| {
        let checkpoints = Some(Checkpoints { resume, ..every_level(directory.path()) });
        let setting = Setting { charter: &parameters, peers: None, checkpoints };
        search_in(&Puzzle, &EXHAUSTED, setting).err().expect("a refusal")
    };
    assert!(refusal(true).contains("the model is the same there and another here"), "{}", refusal(true));
    assert!(refusal(false).contains("has a checkpoint"), "{}", refusal(false));
}

#[test]
fn checkpoint_that_cannot_be_written_leaves_the_search_alone() {
    let directory = scratch();
    // Put a directory where a file should go.
    fs::create_dir(directory.path().join("waiting.partial-1")).expect("a directory");
    let observer = Interrupter::at(u64::MAX);
    let options = Options { observer: Some(&observer), ..EXHAUSTED };
    let whole = transcript(&search(&Puzzle, &EXHAUSTED));
    for outcome in shared(&Puzzle, 2, &options, Some(every_level(directory.path()))) {
        assert_eq!(transcript(&outcome.expect("a search")), whole);
    }
    let failed = observer.failed.lock().unwrap();
    assert!(failed.len() == 2 && failed[0].contains("waiting.partial-1: cannot be written"), "{failed:?}");
}

/// Simulates a file system that loses writes after any step of a checkpoint.
#[test]
fn crash_at_any_moment_leaves_a_checkpoint_to_go_on_from() {
    let directory = scratch();
    let whole = transcript(&search(&Puzzle, &EXHAUSTED));
    let level = interrupted(directory.path(), 2);
    // A crash leaves some of the next checkpoint's files, and temporary files.
    for leftover in ["visited.partial-0", "waiting.partial-1"] {
        fs::write(directory.path().join(leftover), b"torn").expect("a file");
    }
    fs::write(directory.path().join(format!("level-{}.process-0.visited", level + 1)), b"torn")
        .expect("a file");
    fs::write(directory.path().join(format!("level-{}.manifest.partial-0", level + 1)), b"{")
        .expect("a file");
    for outcome in shared(&Puzzle, 2, &EXHAUSTED, resuming(directory.path())) {
        assert_eq!(transcript(&outcome.expect("a sound checkpoint")), whole);
    }
}

#[test]
fn violation_found_before_the_checkpoint_is_reported_after_it() {
    let model = Counters { counters: 5, top: 8, forbidden_sum: Some(6) };
    let directory = scratch();
    let interrupter = Interrupter::at(20_000);
    for outcome in shared(&model, 2, &interrupter.options(EXHAUSTED), Some(every_level(directory.path()))) {
        assert_eq!(outcome.expect("a search").verdict, Verdict::Violated);
    }
    let whole = transcript(&search(&model, &EXHAUSTED));
    for outcome in shared(&model, 3, &EXHAUSTED, resuming(directory.path())) {
        assert_eq!(transcript(&outcome.expect("a sound checkpoint")), whole);
    }
}
