//! The phases of a search on one kind of system: given scenarios, exhaustive search to a small depth, and guided search.

use std::collections::BTreeSet;
use std::time::Instant;

use fastrand::Rng;

use super::archive::Archive;
use super::domain::{Extend, Job, Run, UNCHECKED};
use super::pool::Pool;
use super::runner::Runner;
use crate::play::Verdict;
use crate::suite::Hits;

/// Schedules are chosen in batches of this size, so results are the same for any thread count up to it.
pub(super) const BATCH: usize = 32;
/// The widest level of the exhaustive search that is kept in memory.
const LEVEL_MAX: usize = 200_000;

/// The running totals for one part of the run.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) played: usize,
    pub(super) steps: usize,
    pub(super) skipped: usize,
    /// Schedules that were not started, out of a fixed number.
    pub(super) unplayed: usize,
    /// Generated tests outside this run's sample.
    pub(super) unsampled: usize,
    /// Number of schedules that skipped a final check, and the first one's reason.
    pub(super) unchecked: Option<(usize, String)>,
    /// The reason the first skipped schedule was skipped.
    pub(super) lacks: Option<String>,
    pub(super) committed: bool,
    pub(super) classes: BTreeSet<String>,
    pub(super) hits: Hits,
    pub(super) failed: Option<(Job, Run)>,
    /// The first run in which the target itself broke.
    pub(super) broke: Option<(Job, Run)>,
}

/// One part of the run, in progress.
pub(super) struct Search<'a> {
    pub(super) id: &'a str,
    pub(super) pool: &'a Pool<'a>,
    pub(super) runner: &'a Runner<'a>,
    pub(super) archive: &'a mut Archive,
    pub(super) deadline: Instant,
    pub(super) tally: Tally,
}

impl Search<'_> {
    pub(super) fn goes_on(&self) -> bool {
        let has_broken = self.tally.broke.is_some() && self.runner.is_beside_workload;
        self.tally.failed.is_none() && !has_broken && Instant::now() < self.deadline && self.runner.goes_on()
    }

    /// Plays jobs until one fails or time runs out. Calls `passed` for each that passes or ends in a known
    /// failure.
    pub(super) fn play(&mut self, jobs: &[Job], passed: &mut dyn FnMut(Job, Run)) {
        for batch in jobs.chunks(BATCH) {
            if !self.goes_on() {
                break;
            }
            for (job, run) in self.pool.play(batch.to_vec(), self.deadline) {
                self.count(job, run, passed);
            }
            let Tally { played, classes, .. } = &self.tally;
            let (id, states, classes) = (self.id, self.archive.states(), classes.len());
            self.runner.observer.progress(&format!(
                "{id}  {played} schedules, {states} states, {classes} transition classes"
            ));
        }
    }

    /// Plays a job without adding it to the guided search's archive.
    pub(super) fn play_aside(&mut self, job: Job) {
        let archive = std::mem::take(self.archive);
        self.play(&[job], &mut |_, _| {});
        *self.archive = archive;
    }

    fn count(&mut self, job: Job, mut run: Run, passed: &mut dyn FnMut(Job, Run)) {
        let tally = &mut self.tally;
        if let Verdict::Skip { because } = run.verdict {
            tally.skipped += 1;
            tally.lacks.get_or_insert(because);
            return;
        }
        tally.played += 1;
        tally.steps += run.steps.len();
        tally.committed |= run.committed;
        run.classes.retain(|class, _| {
            let Some(why) = class.strip_prefix(UNCHECKED) else { return true };
            tally.unchecked.get_or_insert_with(|| (0, why.to_owned())).0 += 1;
            false
        });
        tally.classes.extend(run.classes.keys().cloned());
        match &run.verdict {
            Verdict::Pass => {
                self.archive.add(&job.head, &run);
                passed(job, run);
            }
            Verdict::Fail(failure) => match self.pool.known.matching(failure) {
                Some(pattern) => {
                    *tally.hits.entry(pattern.to_owned()).or_default() += 1;
                    passed(job, run);
                }
                None => tally.failed = Some((job, run)),
            },
            _ => drop(tally.broke.get_or_insert((job, run))),
        }
    }

    /// Plays one random schedule from each start, and returns the starts that the target supports.
    pub(super) fn supported(&mut self, starts: &[Job], rng: &mut Rng) -> Vec<Job> {
        let random = |start: &Job| Job { extend: Extend::Much, seed: rng.u64(..), ..start.clone() };
        let mut supported = Vec::new();
        self.play(&starts.iter().map(random).collect::<Vec<_>>(), &mut |job, _| {
            supported.push(Job::exactly(&job.head, job.before));
        });
        supported
    }

    /// Plays `runs` schedules that the archive chooses.
    pub(super) fn guided(&mut self, starts: &[Job], mut runs: usize, rng: &mut Rng) {
        while runs > 0 && !starts.is_empty() && self.goes_on() {
            let jobs: Vec<Job> = (0..BATCH.min(runs)).map(|_| self.archive.job(starts, rng)).collect();
            runs -= jobs.len();
            self.play(&jobs, &mut |_, _| {});
        }
    }

    /// Whether playing a schedule twice goes through the same states.
    fn replays(&mut self, start: &Job) -> bool {
        let job = Job { extend: Extend::Much, ..start.clone() };
        let mut seen = Vec::new();
        self.play(&[job.clone(), job], &mut |_, run| seen.push((run.steps, run.states)));
        matches!(&seen[..], [first, second] if first == second)
    }

    /// Tries every sequence of steps from each start, level by level and smallest level first, in at most
    /// `runs` schedules. Returns the depth completed from each start, or `None` if the target does not replay
    /// deterministically.
    pub(super) fn exhaustive(&mut self, starts: &[Job], mut runs: usize) -> Option<Vec<usize>> {
        if !self.replays(starts.first()?) {
            return None;
        }
        let mut levels: Vec<Vec<Job>> = starts.iter().map(|start| vec![start.clone()]).collect();
        let mut done = vec![0_usize; starts.len()];
        while let Some(at) =
            (0..levels.len()).filter(|at| !levels[*at].is_empty()).min_by_key(|at| levels[*at].len())
        {
            let level = std::mem::take(&mut levels[at]);
            let Some(left) = runs.checked_sub(level.len()).filter(|_| self.goes_on()) else { break };
            runs = left;
            let (mut next, mut passed) = (Vec::new(), 0);
            self.play(&level, &mut |job, run| {
                passed += 1;
                if next.len() <= LEVEL_MAX {
                    let longer = |step| Job::exactly(&job.head, [&job.before[..], &[step]].concat());
                    next.extend(run.next.into_iter().map(longer));
                }
            });
            if passed == level.len() {
                done[at] += 1;
                if next.len() <= LEVEL_MAX {
                    levels[at] = next;
                }
            }
        }
        Some(done.into_iter().map(|levels| levels.saturating_sub(1)).collect())
    }
}
