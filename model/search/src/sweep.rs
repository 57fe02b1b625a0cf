//! Breadth-first search, level by level, on any number of threads and processes.
//!
//! A level is processed in rounds. In a round, workers take chunks of the level's states and insert their
//! successors into the table. New states go to the next level. A round ends when the level is done or the
//! table has to grow. Only the calling thread grows it, between rounds. A worker keeps its unfinished work
//! for the next round.
//!
//! With several processes, each owns a share of the fingerprints, and its table and frontier hold only that
//! share. A level is over when all processes are done with it and nothing is in flight. They then sum their
//! results, so that each knows the same totals as a single-process search would.

mod disk;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::exchange::{Codec, Exchange, Mailbox};
use super::frontier::Frontier;
use super::limits::{Limits, Reporter};
use super::options::{Observer, Options};
use super::outcome::Cut;
use super::peers::Share;
use super::spec::{Abstraction, Spec};
use super::spill::Spill;
use super::table::{Insertion, Table};
use super::worker::{Counts, Housekeeping, NONE, Round, SearchGoal, Worker};

/// How long an idle process waits for work before it rechecks clocks and flags.
const IDLE_WAIT: Duration = Duration::from_millis(20);

/// A search in progress.
pub(crate) struct Sweep<'a, M: Spec> {
    model: &'a M,
    symmetry: bool,
    abstraction: Option<Abstraction<M>>,
    represented: Option<&'a AtomicU64>,
    limits: Limits<'a>,
    reporter: Reporter<'a>,
    table: Table,
    frontier: Frontier<M::State>,
    mailbox: Mailbox<M::State>,
    workers: Vec<Worker<M>>,
    counts: Counts,
    /// The level being computed. The initial states are level 1.
    level: u32,
    /// [`Counts::unique`] at the start of this level.
    unique_before: u64,
    /// The same, summed over all processes.
    all_before: u64,
    memory_bytes_peak: u64,
    totals: Totals,
    /// The on-disk part, once memory has run out.
    spill: Option<Spill<'a>>,
    /// [`Counts::unique`] when it last included no duplicates of states on disk.
    settled: u64,
}

/// Totals over all processes, as of the last completed level.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Totals {
    /// Successors generated.
    pub(crate) generated: u64,
    /// Distinct states.
    pub(crate) unique: u64,
    /// States without successors.
    pub(crate) terminal: u64,
    /// The sum of each process's peak memory.
    pub(crate) memory_bytes_peak: u64,
    /// How often each kind of action led to a state.
    pub(crate) fired: Vec<u64>,
}

/// The results of a level.
pub(crate) struct Found {
    /// In the order of the goal, with [`NONE`] where nothing was found.
    pub(crate) fingerprints: Vec<u64>,
    /// Why the level was cut short, if it was.
    pub(crate) cut: Option<Cut>,
}

impl<'a, M: Spec> Sweep<'a, M> {
    /// Creates a sweep. With `links`, it records how each state was reached.
    pub(crate) fn new(
        model: &'a M,
        options: &Options<'a>,
        limits: Limits<'a>,
        reporter: Reporter<'a>,
        codec: Option<Codec<M::State>>,
        links: bool,
        exchange: &mut Exchange<'_>,
    ) -> Self {
        exchange.begin_sweep();
        let kinds = model.action_kinds().len();
        let processes = exchange.share().count;
        Self {
            model,
            symmetry: options.symmetry,
            abstraction: None,
            represented: options
                .observer
                .filter(|_| options.symmetry && !links)
                .and_then(Observer::represented),
            limits: if codec.is_some() { limits.spilling() } else { limits },
            reporter,
            table: Table::new(links),
            frontier: Frontier::new(),
            mailbox: Mailbox::new(codec),
            workers: (0..options.threads.max(1)).map(|_| Worker::new(kinds, processes, links)).collect(),
            counts: Counts::default(),
            level: 0,
            unique_before: 0,
            all_before: 0,
            memory_bytes_peak: 0,
            totals: Totals { fired: vec![0; kinds], ..Totals::default() },
            spill: None,
            settled: 0,
        }
    }

    /// Applies the model's abstraction to the initial states and to every successor.
    pub(crate) fn use_abstraction(&mut self) {
        self.abstraction = self.model.abstraction();
    }

    /// Counts on from the steps of an earlier stage or a checkpoint. One process carries them.
    pub(crate) fn count_steps(&mut self, earlier: &Totals, share: Share) {
        if share.index == 0 {
            *self.counts.generated.get_mut() = earlier.generated;
            self.workers[0].fired.clone_from(&earlier.fired);
        }
    }

    /// Finds the initial states.
    pub(crate) fn begin(&mut self, goal: &SearchGoal<'_, M>, exchange: &mut Exchange<'_>) -> Found {
        let share = exchange.share();
        let mut generated = 0;
        for mut state in self.model.init_states() {
            if self.model.within_boundary(&state) {
                if let Some(abstraction) = self.abstraction {
                    abstraction(self.model, &mut state);
                }
                generated += u64::from(self.workers[0].begin_with(self.model, self.symmetry, share, state));
            }
        }
        *self.counts.generated.get_mut() += generated;
        self.finish_level(goal, exchange)
    }

    /// Computes the successors of the last level. Returns `None` if that level was empty.
    pub(crate) fn advance(&mut self, goal: &SearchGoal<'_, M>, exchange: &mut Exchange<'_>) -> Option<Found> {
        (self.totals.unique > self.all_before).then(|| self.finish_level(goal, exchange))
    }

    /// How states are stored in a checkpoint.
    pub(crate) fn codec(&self) -> Codec<M::State> {
        self.mailbox.codec.expect("a search with checkpoints has plain states")
    }

    /// The totals over all processes.
    pub(crate) fn totals(&self) -> &Totals {
        &self.totals
    }

    /// The most recently computed level.
    pub(crate) fn level(&self) -> u32 {
        self.level
    }

    /// The number of non-empty levels.
    pub(crate) fn depth(&self) -> u32 {
        self.level.saturating_sub(u32::from(self.totals.unique == self.all_before))
    }

    /// A fingerprint's level and its least parent in the previous level, if this process has it.
    pub(crate) fn link(&self, fingerprint: u64) -> Option<(u32, u64)> {
        let link = self.table.link(fingerprint);
        self.spill.as_ref().map_or(link, |spill| spill.link(fingerprint, link))
    }

    /// Passes this process's most recently found states to `write`.
    pub(crate) fn copy_waiting(
        &mut self,
        write: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let codec = self.codec();
        self.frontier.waiting_chunks().iter().try_for_each(|chunk| write((codec.bytes)(chunk)))?;
        self.spill.as_ref().map_or(Ok(()), |spill| spill.copy_waiting(write))
    }

    /// Restores visited fingerprints from a checkpoint.
    pub(crate) fn restore_visited(&mut self, fingerprints: impl Iterator<Item = u64>) -> Result<(), Cut> {
        for fingerprint in fingerprints {
            let segment = loop {
                match self.table.insert(fingerprint) {
                    Insertion::Known => break None,
                    Insertion::New(segment) => break Some(segment),
                    Insertion::Full => self.make_room()?,
                }
            };
            if let Some(segment) = segment {
                *self.counts.unique.get_mut() += 1;
                if self.table.note_one(segment) {
                    self.make_room()?;
                }
            }
        }
        Ok(())
    }

    /// Restores states that were still to be expanded.
    pub(crate) fn restore_frontier(&mut self, states: &[M::State]) -> Result<(), Cut> {
        for state in states {
            let out = &mut self.workers[0].out;
            if out.len() == out.capacity() {
                let full = std::mem::replace(out, self.frontier.blank());
                self.frontier.add(full);
            }
            out.push(*state);
        }
        let bytes = self.note_memory();
        self.limits.out_of_memory(bytes).map_or(Ok(()), |_| self.spill(false))
    }

    /// Resumes after `level` with the restored data. `waiting` is the number of visited states, over all
    /// processes, that are still to be expanded.
    pub(crate) fn restore(
        &mut self,
        level: u32,
        waiting: u64,
        totals: Totals,
        share: Share,
    ) -> Result<(), Cut> {
        self.collect_found();
        self.frontier.advance(2 * self.workers.len());
        self.spill.iter_mut().try_for_each(Spill::advance)?;
        self.settled = self.unique();
        let in_memory: u64 = self.frontier.waiting_chunks().iter().map(|chunk| chunk.len() as u64).sum();
        let own_waiting = in_memory + self.spill.as_ref().map_or(0, Spill::waiting);
        *self.counts.expanded.get_mut() = self.unique().saturating_sub(own_waiting);
        self.level = level;
        self.all_before = totals.unique.saturating_sub(waiting);
        self.count_steps(&totals, share);
        if share.index == 0 {
            self.workers[0].terminal = totals.terminal;
        }
        self.totals = totals;
        Ok(())
    }

    /// Adds the workers' partly filled chunks to the next level.
    fn collect_found(&mut self) {
        for worker in &mut self.workers {
            self.frontier.add(std::mem::take(&mut worker.out));
        }
    }

    fn unique(&self) -> u64 {
        self.counts.unique.load(Relaxed)
    }

    fn finish_level(&mut self, goal: &SearchGoal<'_, M>, exchange: &mut Exchange<'_>) -> Found {
        self.unique_before = self.unique();
        self.all_before = self.totals.unique;
        self.level += 1;
        let found = match goal {
            SearchGoal::Tests(tests) => tests.len() + 1,
            SearchGoal::Links => 0,
            SearchGoal::Parents(children) => children.len(),
        };
        for worker in &mut self.workers {
            worker.found.clear();
            worker.found.resize(found, NONE);
        }
        let mut cut = self.work(goal, exchange);
        if !exchange.is_alone() {
            cut = self.work_with_others(goal, exchange, cut);
        }
        let memory_bytes = self.note_memory();
        if self.spill.is_some() {
            cut = self.finish_on_disk(cut);
        }
        let least = |index| self.workers.iter().map(|worker| worker.found[index]).min().expect("a worker");
        let found = (0..found).map(least).collect();
        let found = self.add_up(Found { fingerprints: found, cut }, exchange);
        if found.cut.is_none() {
            self.collect_found();
            self.frontier.advance(2 * self.workers.len());
        }
        let (level, unique_before) = (self.level, self.unique_before);
        self.reporter.report_among(exchange, true, |elapsed| {
            self.counts.progress(level, unique_before, memory_bytes, elapsed)
        });
        found
    }

    /// Does all the work that this process currently has.
    fn work(&mut self, goal: &SearchGoal<'_, M>, exchange: &mut Exchange<'_>) -> Option<Cut> {
        let mut cut = None;
        while cut.is_none() {
            let expands = !exchange.is_congested();
            let waits = expands && self.is_waiting();
            if !waits && self.mailbox.arrived() == 0 && !self.workers.iter().any(Worker::is_busy) {
                break;
            }
            cut = self
                .make_room()
                .and_then(|()| self.refill())
                .err()
                .or_else(|| self.round(goal, exchange, expands));
        }
        cut
    }

    /// Keeps working until all processes are done with the level, or one of them cuts it short.
    fn work_with_others(
        &mut self,
        goal: &SearchGoal<'_, M>,
        exchange: &mut Exchange<'_>,
        mut cut: Option<Cut>,
    ) -> Option<Cut> {
        let mut closed = false;
        loop {
            if let Some(cut) = cut {
                exchange.announce(cut);
            }
            if !closed && (cut.is_some() || !self.is_waiting()) {
                // First send what the last round produced for other processes.
                exchange.exchange_states(&self.mailbox, Duration::ZERO);
                exchange.close();
                closed = true;
            }
            let over = closed && exchange.is_over();
            let said = exchange.exchange_states(&self.mailbox, if over { Duration::ZERO } else { IDLE_WAIT });
            cut = cut.or(said).or_else(|| self.limits.out_of_time());
            if cut.is_none() {
                cut = self.work(goal, exchange);
            }
            if over {
                exchange.next_step();
                return cut;
            }
            let (level, unique_before) = (self.level, self.unique_before);
            let memory_bytes = self.table.bytes() + self.frontier.bytes();
            self.reporter.report_among(exchange, false, |elapsed| {
                self.counts.progress(level, unique_before, memory_bytes, elapsed)
            });
        }
    }

    /// Combines this process's results for a level with those of the others.
    fn add_up(&mut self, own: Found, exchange: &mut Exchange<'_>) -> Found {
        let fired = |kind: usize| self.workers.iter().map(|worker| worker.fired[kind]).sum::<u64>();
        let kinds = self.totals.fired.len();
        let mut words = vec![
            own.cut.map_or(0, Cut::code),
            self.counts.generated.load(Relaxed),
            self.unique(),
            self.workers.iter().map(|worker| worker.terminal).sum(),
            self.memory_bytes_peak,
        ];
        words.extend((0..kinds).map(fired));
        let head = words.len();
        words.extend(&own.fingerprints);
        let Some(said) = exchange.ask(&words) else {
            return Found { cut: Some(own.cut.unwrap_or(Cut::PeerLost)), ..own };
        };
        let sum = |index: usize| said.iter().map(|words| words[index]).sum::<u64>();
        self.totals = Totals {
            generated: sum(1),
            unique: sum(2),
            terminal: sum(3),
            memory_bytes_peak: sum(4),
            fired: (head - kinds..head).map(sum).collect(),
        };
        let least = |index: usize| said.iter().map(|words| words[index]).min().unwrap_or(NONE);
        Found {
            fingerprints: (head..words.len()).map(least).collect(),
            cut: said.iter().find_map(|words| Cut::from_code(words[0])),
        }
    }

    /// Runs the workers until there is nothing left to do, the table is full, or a limit is reached.
    fn round(&mut self, goal: &SearchGoal<'_, M>, exchange: &mut Exchange<'_>, expands: bool) -> Option<Cut> {
        // A thread is only worth starting for at least one chunk or payload.
        let waiting = self.frontier.waiting() + self.mailbox.arrived();
        let helpers = self.workers.len().min(waiting).saturating_sub(1);
        let busy_helpers = self.workers.iter().rposition(Worker::is_busy).unwrap_or(0);
        let helpers = helpers.max(busy_helpers);
        let round = Round {
            model: self.model,
            symmetry: self.symmetry,
            abstraction: self.abstraction,
            represented: self.represented,
            limits: self.limits,
            goal,
            table: &self.table,
            frontier: &self.frontier,
            mailbox: &self.mailbox,
            codec: self.mailbox.codec.filter(|_| !exchange.is_alone()),
            share: if matches!(goal, SearchGoal::Parents(_)) { Share::WHOLE } else { exchange.share() },
            expands,
            shares: self.table.shares(helpers + 1),
            counts: &self.counts,
            level: self.level,
            unique_before: self.unique_before,
            table_bytes: self.table.bytes(),
            spills: self.can_spill(),
            stop: AtomicBool::new(false),
            cut: OnceLock::new(),
        };
        let (own, others) = self.workers.split_first_mut().expect("a worker");
        let attendant = Housekeeping { reporter: &mut self.reporter, exchange, batches: 0 };
        if helpers == 0 {
            own.run(&round, Some(attendant));
        } else {
            let round = &round;
            let mut others =
                others[..helpers].iter_mut().map(|other| Box::new(move || other.run(round, None)) as Job<'_>);
            in_parallel(Box::new(|| own.run(round, Some(attendant))), &mut others);
        }
        let cut = round.cut.get().copied();
        for worker in &mut self.workers {
            self.table.note(&worker.taken);
            worker.taken.fill(0);
        }
        cut
    }

    fn make_room(&mut self) -> Result<(), Cut> {
        self.grow_table().or_else(|_| self.spill(true))
    }

    fn grow_table(&mut self) -> Result<(), Cut> {
        let frontier_bytes = self.frontier.bytes();
        let mut peak = self.note_memory();
        if let Some(cut) = self.limits.out_of_memory(peak) {
            return Err(cut);
        }
        let room = self.table.make_room(|table_bytes| {
            let bytes = table_bytes + frontier_bytes;
            match self.limits.out_of_memory(bytes) {
                Some(cut) => Err(cut),
                None => {
                    peak = peak.max(bytes);
                    Ok(())
                }
            }
        });
        self.memory_bytes_peak = self.memory_bytes_peak.max(peak);
        room
    }

    fn note_memory(&mut self) -> u64 {
        let bytes = self.table.bytes() + self.frontier.bytes();
        self.memory_bytes_peak = self.memory_bytes_peak.max(bytes);
        bytes
    }
}

type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

/// Runs `own` on this thread and each of `others` on a new one. Not generic, so that the thread code is compiled once for all models.
fn in_parallel<'a>(own: Box<dyn FnOnce() + '_>, others: &mut dyn Iterator<Item = Job<'a>>) {
    std::thread::scope(|scope| {
        for other in others {
            scope.spawn(other);
        }
        own();
    });
}
