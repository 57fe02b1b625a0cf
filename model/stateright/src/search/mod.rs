//! Breadth-first search that gives the single-threaded result on any number of threads.
//!
//! A level is a queue of chunks. Threads take chunks in order and turn each into a batch (`batch.rs`), only
//! reading the visited set. Batches are merged in chunk order (`ledger.rs`) by whichever thread finds the
//! next one ready. Only the merge inserts, counts, numbers states and decides to stop.

mod batch;
mod checkpoint;
mod cycles;
mod ledger;
mod memory;
mod trail;

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, MutexGuard, RwLock};

use highwater_search::parts::{Limits, Table};
use stateright::{Expectation, HasDiscoveries, Property};

pub(crate) use self::batch::Sink;
use self::batch::{Batch, Level, Worker};
use self::checkpoint::Store;
use self::ledger::Ledger;
pub(crate) use self::ledger::Tally;
pub(crate) use self::trail::{Found, Tree};
use crate::builder::Settings;
use crate::space::Space;
use crate::subject::{Subject, not_deterministic};
use crate::{Checkable, Limit};

/// How many batches per thread may wait for an earlier one. They hold states that may turn out to be
/// duplicates.
const AHEAD: usize = 4;

const POISONED: &str = "another thread of the search panicked";

/// One search of a model.
pub(crate) struct Task<'a, M: Checkable> {
    /// `safety`, or `liveness` for the second search that `eventually` properties need under a reduction.
    pub(crate) name: &'static str,
    pub(crate) subject: Subject<'a, M>,
    pub(crate) properties: Vec<Property<M>>,
    pub(crate) settings: &'a Settings<M>,
    /// Whether it only looks for shorter paths to known violations. It then has no checkpoints, and ends once
    /// it has found them all.
    pub(crate) shortens: bool,
}

impl<M: Checkable> Task<'_, M> {
    fn finish_when(&self) -> &HasDiscoveries {
        if self.shortens { &HasDiscoveries::All } else { &self.settings.finish_when }
    }
}

/// Why a search ended.
#[derive(Debug)]
pub(crate) enum End {
    /// Every state was checked.
    Complete,
    /// `finish_when` is satisfied.
    Discovered,
    Limit(Limit),
    Failed(Failure),
}

/// Why a search failed, and the number of the state where it did.
#[derive(Debug)]
pub(crate) enum Failure {
    Panic { state: Option<u32>, message: String },
    Unsound { state: Option<u32>, message: String },
}

impl From<String> for End {
    fn from(message: String) -> Self {
        Self::Failed(Failure::Unsound { state: None, message })
    }
}

/// The results of a search.
pub(crate) struct Searched {
    pub(crate) end: End,
    pub(crate) tally: Tally,
    pub(crate) tree: Tree,
    /// Whether a final checkpoint was written, or why it could not be.
    pub(crate) saved: Result<bool, String>,
}

/// Runs a task. Model panics outside the expansion of a state are not caught here.
pub(crate) fn search<M: Checkable, S: Space<M>>(
    task: &Task<'_, M>,
    space: &S,
    limits: Limits<'_>,
) -> Searched {
    let is_goal = |index: &usize| task.properties[*index].expectation == Expectation::Eventually;
    let (goals, safety): (Vec<usize>, Vec<usize>) = (0..task.properties.len()).partition(is_goal);
    let worker = || Worker::new(space.scratch(task.subject.model));
    let mut workers = vec![worker()];
    let table = RwLock::new(Table::new(false));
    let next_level = &Mutex::default();
    let mut ledger = Ledger::new(task, &goals, &table, next_level, limits);
    let sorts = !task.subject.has_stable_order();
    let mut store = None;
    let mut end = begin(task, space, &mut workers[0].scratch, sorts, &mut ledger, &mut store).err();
    let began = end.is_none();
    let end = loop {
        if let Some(end) = end.or_else(|| ledger.next_level()) {
            break end;
        }
        if let Some(store) = &mut store {
            store.save_if_due(&ledger);
        }
        let (tests, settled): (Vec<_>, Vec<_>) =
            safety.iter().partition(|index| ledger.tally.found[**index].is_none());
        let threads = task.settings.threads.min(ledger.waiting.len());
        workers.resize_with(threads.max(workers.len()), worker);
        let level =
            Level { task, space, limits, next_level, tests: &tests, settled: &settled, goals: &goals, sorts };
        end = expand_level(&level, &table, &mut ledger, &mut workers[..threads]);
    };
    drop(workers);
    let end =
        if matches!(end, End::Limit(_)) && began && ledger.is_satisfied() { End::Discovered } else { end };
    let saved = match (&store, &end) {
        (Some(store), End::Limit(_)) if began => store.save(&ledger).map(|()| true),
        (Some(store), End::Complete | End::Discovered) => store.remove().map(|()| false),
        _ => Ok(false),
    };
    ledger.finish(&end);
    let (tally, trail) = ledger.into_parts();
    drop(table);
    Searched { end, tally, tree: trail.into_tree(), saved }
}

/// Fills the ledger with the initial states, or from a checkpoint.
fn begin<M: Checkable, S: Space<M>>(
    task: &Task<'_, M>,
    space: &S,
    scratch: &mut S::Scratch,
    sorts: bool,
    ledger: &mut Ledger<'_, M, S::Node>,
    store: &mut Option<Store>,
) -> Result<(), End> {
    let keys = |starts: &[(u64, M::State)]| {
        let mut keys: Vec<u64> = starts.iter().map(|(key, _)| *key).collect();
        keys.sort_unstable();
        keys
    };
    let mut starts = task.subject.starts();
    if starts.is_empty() {
        return Err("the model has no initial state within its boundary, so nothing was checked"
            .to_owned()
            .into());
    }
    if (0..8).any(|_| keys(&task.subject.starts()) != keys(&starts)) {
        return Err(not_deterministic("two calls of init_states() give different states").into());
    }
    if sorts {
        starts.sort_by_key(|(key, _)| *key);
    }
    *store = Store::open(task, &keys(&starts))?;
    let mut pack = |state| space.pack(scratch, state);
    match store {
        Some(store) if store.load(ledger)? => store.regenerate(&task.subject, starts, ledger, &mut pack)?,
        _ => ledger.begin(starts.into_iter().map(|(key, state)| (key, pack(state)))),
    }
    Ok(())
}

/// A level's chunks and batches, shared between its threads.
struct Queue<'q, 'a, M: Checkable, N> {
    ledger: &'q mut Ledger<'a, M, N>,
    /// The number of the first state of the next chunk.
    first: u32,
    taken: usize,
    merged: usize,
    ready: BTreeMap<usize, Batch<N>>,
    end: Option<End>,
}

/// Wakes the other threads when dropped, even if this one panics.
struct Waker<'a>(&'a Condvar);

impl Drop for Waker<'_> {
    fn drop(&mut self) {
        self.0.notify_all();
    }
}

fn expand_level<'a, M: Checkable, S: Space<M>>(
    level: &Level<'_, M, S>,
    table: &RwLock<Table>,
    ledger: &mut Ledger<'a, M, S::Node>,
    workers: &mut [Worker<S::Scratch>],
) -> Option<End> {
    let (first, threads) = (ledger.tally.expanded, workers.len());
    let queue = Mutex::new(Queue { ledger, first, taken: 0, merged: 0, ready: BTreeMap::new(), end: None });
    let merged = Condvar::new();
    let work = |worker: &mut Worker<S::Scratch>| {
        let _waker = (threads > 1).then(|| Waker(&merged));
        let mut held: MutexGuard<'_, Queue<'_, 'a, M, S::Node>> = queue.lock().expect(POISONED);
        loop {
            let is_ahead = |queue: &mut Queue<'_, 'a, M, S::Node>| {
                queue.end.is_none() && queue.taken - queue.merged >= AHEAD * threads
            };
            held = merged.wait_while(held, is_ahead).expect(POISONED);
            if held.end.is_some() {
                return;
            }
            let Some(chunk) = held.ledger.waiting.pop_front() else { return };
            let (position, first) = (held.taken, held.first);
            held.taken += 1;
            held.first += chunk.len() as u32;
            drop(held);
            let batch = worker.work(level, &table.read().expect(POISONED), first, chunk);
            held = queue.lock().expect(POISONED);
            let queue = &mut *held;
            let was_ahead = is_ahead(queue);
            queue.ready.insert(position, batch);
            while queue.end.is_none()
                && let Some(batch) = queue.ready.remove(&queue.merged)
            {
                queue.end = queue.ledger.merge(batch).err();
                queue.merged += 1;
            }
            if was_ahead {
                merged.notify_all();
            }
        }
    };
    let (own, others) = workers.split_first_mut().expect("a level has a chunk");
    if others.is_empty() {
        work(own);
    } else {
        std::thread::scope(|scope| {
            for other in others {
                scope.spawn(|| work(other));
            }
            work(own);
        });
    }
    queue.into_inner().expect(POISONED).end
}
