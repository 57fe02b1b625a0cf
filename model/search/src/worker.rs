//! A search's worker threads, and the state that they share in a round.
//!
//! A worker gathers a batch of successors before it touches the table, and then prefetches all their slots at
//! once. Nearly every lookup in a large table misses all caches, and batching overlaps the misses.
//!
//! With several processes, a successor owned by another process is set aside for it, and incoming states go
//! through the same batches. The calling thread services the links between batches.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::exchange::{Codec, Exchange, Mailbox, OutgoingStates, PAYLOAD_STATES};
use super::fingerprint::fingerprint;
use super::frontier::{CHUNK_STATES, Chunk, Frontier};
use super::limits::{Limits, Reporter};
use super::options::Progress;
use super::outcome::Cut;
use super::peers::{Payload, Share};
use super::spec::{Abstraction, Predicate, Spec};
use super::table::{Insertion, SEGMENTS, Table};

/// How many successors a worker gathers before it looks them up.
const BATCH: usize = 128;

/// Batches between polls of the links to other processes, which is half a millisecond.
const BATCHES_BETWEEN: u32 = 16;

/// The size of a worker's cache of sent fingerprints. Half a megabyte fits in the CPU cache.
const REMEMBERED: usize = 1 << 16;

/// Means that no fingerprint was found. A state with this fingerprint would go unnoticed, but the odds are
/// 2^-64.
pub(crate) const NONE: u64 = u64::MAX;

/// What to look for in a level's successors.
pub(crate) enum SearchGoal<'q, M: Spec> {
    /// States that meet a test. Finds the least fingerprint for each test, followed by the least deadlocked
    /// state of the previous level.
    Tests(&'q [Test<M>]),
    /// Only records links.
    Links,
    /// The least parent of each of these fingerprints. Nothing is inserted.
    Parents(&'q [u64]),
}

/// A test on new states.
pub(crate) struct Test<M: Spec> {
    /// The predicate to evaluate.
    pub(crate) predicate: Predicate<M>,
    /// The result that meets the test.
    pub(crate) wanted: bool,
}

/// Counters shared by this process's workers.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) generated: AtomicU64,
    pub(crate) unique: AtomicU64,
    pub(crate) expanded: AtomicU64,
}

impl Counts {
    pub(crate) fn progress(
        &self,
        level: u32,
        unique_before: u64,
        memory_bytes: u64,
        elapsed: Duration,
    ) -> Progress {
        let unique = self.unique.load(Relaxed);
        let next = unique.saturating_sub(unique_before);
        Progress {
            generated: self.generated.load(Relaxed),
            unique,
            depth: level - u32::from(next == 0),
            queue: unique_before.saturating_sub(self.expanded.load(Relaxed)),
            next,
            memory_bytes,
            elapsed,
            ..Progress::default()
        }
    }
}

/// State shared by the workers of a round.
pub(crate) struct Round<'r, M: Spec> {
    pub(crate) model: &'r M,
    pub(crate) symmetry: bool,
    pub(crate) abstraction: Option<Abstraction<M>>,
    /// See [`Observer::represented`](super::Observer::represented).
    pub(crate) represented: Option<&'r AtomicU64>,
    pub(crate) limits: Limits<'r>,
    pub(crate) goal: &'r SearchGoal<'r, M>,
    pub(crate) table: &'r Table,
    pub(crate) frontier: &'r Frontier<M::State>,
    pub(crate) mailbox: &'r Mailbox<M::State>,
    pub(crate) codec: Option<Codec<M::State>>,
    /// The fingerprints that this process inserts. The rest go to other processes.
    pub(crate) share: Share,
    /// Whether to expand states. If not, only incoming states are inserted.
    pub(crate) expands: bool,
    /// How many new fingerprints each worker may insert in each segment.
    pub(crate) shares: Vec<u32>,
    pub(crate) counts: &'r Counts,
    pub(crate) level: u32,
    pub(crate) unique_before: u64,
    pub(crate) table_bytes: u64,
    /// Whether the search spills to disk when memory runs out.
    pub(crate) spills: bool,
    /// Set to end the round.
    pub(crate) stop: AtomicBool,
    pub(crate) cut: OnceLock<Cut>,
}

impl<M: Spec> Round<'_, M> {
    fn end(&self, cut: Option<Cut>) {
        if let Some(cut) = cut {
            self.cut.get_or_init(|| cut);
        }
        self.stop.store(true, Relaxed);
    }

    fn memory_bytes(&self) -> u64 {
        self.table_bytes + self.frontier.bytes()
    }
}

/// The extra work that the calling thread does between batches.
pub(crate) struct Housekeeping<'t, 'r, 'x> {
    pub(crate) reporter: &'t mut Reporter<'r>,
    pub(crate) exchange: &'t mut Exchange<'x>,
    pub(crate) batches: u32,
}

impl Housekeeping<'_, '_, '_> {
    fn attend<M: Spec>(&mut self, round: &Round<'_, M>) {
        self.reporter.report_among(self.exchange, false, |elapsed| {
            round.counts.progress(round.level, round.unique_before, round.memory_bytes(), elapsed)
        });
        self.batches += 1;
        if !self.exchange.is_alone() && self.batches.is_multiple_of(BATCHES_BETWEEN) {
            let cut = self.exchange.exchange_states(round.mailbox, Duration::ZERO);
            if cut.is_some() || (round.expands && self.exchange.is_congested()) {
                round.end(cut);
            }
        }
    }
}

/// One thread's state in a search. It outlives the threads, which last one round.
pub(crate) struct Worker<M: Spec> {
    /// Whether it records how each state was reached.
    links: bool,
    /// The states that it is expanding.
    chunk: Chunk<M::State>,
    /// New states that it found.
    pub(crate) out: Chunk<M::State>,
    actions: Vec<M::Action>,
    /// The batch: successors, their fingerprints, their prefetched slots and their parents.
    states: Vec<M::State>,
    fingerprints: Vec<u64>,
    peeked: Vec<u64>,
    parents: Vec<u64>,
    /// A payload from another process, and how many of its states were consumed.
    payload: Option<(Payload, usize)>,
    /// Outgoing states, by process.
    departures: Vec<OutgoingStates<M::State>>,
    /// A direct-mapped cache of recently sent fingerprints. Most successors recur soon, and their owner
    /// already has them.
    remembered: Vec<u64>,
    /// New fingerprints in this round, by segment.
    pub(crate) taken: Vec<u32>,
    /// What the goal found in this level.
    pub(crate) found: Vec<u64>,
    pub(crate) fired: Vec<u64>,
    pub(crate) terminal: u64,
}

impl<M: Spec> Worker<M> {
    pub(crate) fn new(kinds: usize, processes: usize, links: bool) -> Self {
        Self {
            links,
            chunk: Vec::new(),
            out: Vec::new(),
            actions: Vec::new(),
            states: Vec::new(),
            fingerprints: Vec::new(),
            peeked: Vec::new(),
            parents: Vec::new(),
            payload: None,
            departures: (0..processes).map(OutgoingStates::new).collect(),
            remembered: if processes > 1 && !links { vec![0; REMEMBERED] } else { Vec::new() },
            taken: vec![0; SEGMENTS],
            found: Vec::new(),
            fired: vec![0; kinds],
            terminal: 0,
        }
    }

    /// Whether it still holds successors that the table had no room for.
    pub(crate) fn is_busy(&self) -> bool {
        !self.states.is_empty() || self.payload.is_some()
    }

    /// Adds an initial state. Returns false if another process owns it.
    pub(crate) fn begin_with(&mut self, model: &M, symmetry: bool, share: Share, state: M::State) -> bool {
        let state = if symmetry { model.canonical(&state) } else { state };
        let fingerprint = fingerprint(&state);
        let own = share.owns(fingerprint);
        if own {
            self.add(state, fingerprint, NONE);
        }
        own
    }

    pub(crate) fn run(&mut self, round: &Round<'_, M>, mut attendant: Option<Housekeeping<'_, '_, '_>>) {
        loop {
            self.insert_batch(round);
            if let Some(attendant) = &mut attendant {
                attendant.attend(round);
            }
            if let Some(cut) = round.limits.out_of_time() {
                round.end(Some(cut));
            }
            if round.stop.load(Relaxed) || !self.gather_batch(round) {
                break;
            }
        }
        round.frontier.put_back(std::mem::take(&mut self.chunk));
        self.dispatch(round.mailbox, 1);
    }

    /// Posts each outgoing batch that has at least `states_min` states.
    fn dispatch(&mut self, mailbox: &Mailbox<M::State>, states_min: usize) {
        for departure in &mut self.departures {
            if departure.states.len() >= states_min {
                mailbox.depart(departure.take());
            }
        }
    }

    /// Fills the batch from incoming states and by expanding states. Returns false if there is no more work.
    fn gather_batch(&mut self, round: &Round<'_, M>) -> bool {
        let mut expanded = 0;
        let (mut generated, mut represented) = (0, 0);
        let arrived = round.codec.is_some_and(|codec| self.unpack(round, codec));
        while round.expands && self.states.len() < BATCH {
            let Some(state) = self.chunk.pop() else {
                round.frontier.put_back(std::mem::take(&mut self.chunk));
                match round.frontier.take() {
                    Some(chunk) => self.chunk = chunk,
                    None => break,
                }
                continue;
            };
            generated += self.expand(round, &state);
            expanded += 1;
            if round.represented.is_some() {
                represented += round.model.orbit_size(&state).unwrap_or(0);
            }
        }
        if let Some(counter) = round.represented {
            counter.fetch_add(represented, Relaxed);
        }
        round.counts.expanded.fetch_add(expanded, Relaxed);
        round.counts.generated.fetch_add(generated, Relaxed);
        if round.share.count > 1 {
            self.dispatch(round.mailbox, PAYLOAD_STATES);
        }
        arrived || expanded > 0
    }

    /// Fills the batch with states from other processes. Returns false if there are none.
    fn unpack(&mut self, round: &Round<'_, M>, codec: Codec<M::State>) -> bool {
        let record = size_of::<M::State>() + if self.links { size_of::<u64>() } else { 0 };
        let mut arrived = false;
        while self.states.len() < BATCH {
            let Some((payload, taken)) = self.payload.take().or_else(|| Some((round.mailbox.take()?, 0)))
            else {
                break;
            };
            arrived = true;
            let bytes = (*payload).as_ref();
            let count = bytes.len() / record;
            let end = count.min(taken + BATCH - self.states.len());
            let before = self.states.len();
            (codec.append)(
                &bytes[taken * size_of::<M::State>()..end * size_of::<M::State>()],
                &mut self.states,
            );
            self.fingerprints.extend(self.states[before..].iter().map(fingerprint));
            if self.links {
                let parents = &bytes[count * size_of::<M::State>()..];
                let word = |bytes: &[u8]| u64::from_ne_bytes(bytes.try_into().expect("chunks of eight"));
                self.parents.extend(parents.chunks_exact(8).take(end).skip(taken).map(word));
            }
            if end < count {
                self.payload = Some((payload, end));
            }
        }
        arrived
    }

    #[inline]
    fn expand(&mut self, round: &Round<'_, M>, state: &M::State) -> u64 {
        let model = round.model;
        let parent = if self.links { fingerprint(state) } else { NONE };
        let mut actions = std::mem::take(&mut self.actions);
        actions.clear();
        model.actions(state, &mut actions);
        let mut ends = true;
        let mut generated = 0;
        for action in &actions {
            let Some(mut next) = model.next_state(state, *action) else { continue };
            // This comes first, so that a step that the abstraction undoes cannot hide a deadlock.
            if let Some(abstraction) = round.abstraction {
                abstraction(model, &mut next);
            }
            ends = ends && next == *state;
            if !model.within_boundary(&next) {
                continue;
            }
            generated += 1;
            self.fired[model.kind_of(action)] += 1;
            self.gather(round, next, parent);
        }
        self.actions = actions;
        if ends {
            self.terminal += 1;
            if let SearchGoal::Tests(tests) = round.goal
                && !model.may_end(state)
            {
                let deadlock = &mut self.found[tests.len()];
                *deadlock = fingerprint(state).min(*deadlock);
            }
        }
        generated
    }

    #[inline(always)]
    fn gather(&mut self, round: &Round<'_, M>, state: M::State, parent: u64) {
        let state = if round.symmetry { round.model.canonical(&state) } else { state };
        let fingerprint = fingerprint(&state);
        if !round.share.owns(fingerprint) {
            // With links, the owner must learn of every parent.
            if !self.links {
                let remembered = &mut self.remembered[fingerprint as usize % REMEMBERED];
                if std::mem::replace(remembered, fingerprint) == fingerprint {
                    return;
                }
            }
            let departure = &mut self.departures[round.share.owner(fingerprint)];
            if departure.states.capacity() == 0 {
                departure.states.reserve(PAYLOAD_STATES + BATCH);
            }
            departure.states.push(state);
            if self.links {
                departure.parents.push(parent);
            }
            return;
        }
        self.add(state, fingerprint, parent);
    }

    #[inline(always)]
    fn add(&mut self, state: M::State, fingerprint: u64, parent: u64) {
        self.fingerprints.push(fingerprint);
        self.states.push(state);
        if self.links {
            self.parents.push(parent);
        }
    }

    /// Inserts the batch, or as much of it as there is room for.
    fn insert_batch(&mut self, round: &Round<'_, M>) {
        let mut done = self.fingerprints.len();
        if let SearchGoal::Parents(children) = round.goal {
            for (fingerprint, parent) in self.fingerprints.iter().zip(&self.parents) {
                if let Ok(child) = children.binary_search(fingerprint) {
                    self.found[child] = self.found[child].min(*parent);
                }
            }
        } else {
            self.peeked.clear();
            self.peeked.extend(self.fingerprints.iter().map(|fingerprint| round.table.peek(*fingerprint)));
            let mut new = 0;
            for position in 0..self.fingerprints.len() {
                let fingerprint = self.fingerprints[position];
                let insertion = if self.links {
                    round.table.insert_linked(fingerprint, self.parents[position], round.level)
                } else if self.peeked[position] == fingerprint {
                    Insertion::Known
                } else {
                    round.table.insert(fingerprint)
                };
                match insertion {
                    Insertion::Known => {}
                    Insertion::New(segment) => {
                        new += 1;
                        self.taken[segment] += 1;
                        if self.taken[segment] >= round.shares[segment] {
                            round.end(None);
                        }
                        self.add_state(round, position);
                    }
                    Insertion::Full => {
                        round.end(None);
                        done = position;
                        break;
                    }
                }
            }
            round.counts.unique.fetch_add(new, Relaxed);
        }
        self.states.drain(..done);
        self.fingerprints.drain(..done);
        if self.links {
            self.parents.drain(..done);
        }
    }

    /// Tests a new state and adds it to the next level.
    #[inline]
    fn add_state(&mut self, round: &Round<'_, M>, position: usize) {
        let state = self.states[position];
        let fingerprint = self.fingerprints[position];
        if let SearchGoal::Tests(tests) = round.goal {
            for (test, found) in tests.iter().zip(&mut self.found) {
                if (test.predicate)(round.model, &state) == test.wanted && fingerprint < *found {
                    *found = fingerprint;
                }
            }
        }
        if self.out.len() == self.out.capacity() {
            let full = std::mem::replace(&mut self.out, round.frontier.blank());
            round.frontier.add(full);
            if let Some(cut) = round.limits.out_of_memory(round.memory_bytes()) {
                round.end((!round.spills).then_some(cut));
            }
        }
        debug_assert!(self.out.len() < CHUNK_STATES);
        self.out.push(state);
    }
}
