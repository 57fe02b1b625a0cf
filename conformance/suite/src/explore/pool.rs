//! Plays jobs on several threads, each with its own builder, and returns the results in job order.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::domain::{Domain, Job, Run};
use super::runner::Runner;
use crate::play::{Verdict, caught_outside_steps};
use crate::suite::{Known, Target, timing};
use crate::targets::Builder;

/// The threads of one search.
pub(super) struct Pool<'a> {
    jobs: Sender<(usize, Job, Instant)>,
    runs: Receiver<(usize, Job, Option<Run>)>,
    /// The index of the job in this batch after which no other starts.
    failed: &'a AtomicUsize,
    pub(super) known: &'a Known,
}

/// Starts the threads, passes them to `search`, and stops them afterwards.
pub(super) fn with<T>(domain: &dyn Domain, runner: &Runner<'_>, search: impl FnOnce(&Pool<'_>) -> T) -> T {
    let Runner { target, options, threads, .. } = *runner;
    let (can, known) = (&runner.can, &runner.plan.known);
    let leniency = timing::Leniency { is_crowded: runner.is_beside_workload, ..Default::default() };
    let (jobs, waiting) = channel::<(usize, Job, Instant)>();
    let (done, runs) = channel();
    let (waiting, failed) = (&Mutex::new(waiting), &AtomicUsize::new(usize::MAX));
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let done = done.clone();
            scope.spawn(move || {
                let mut builder = None;
                let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).recv();
                while let Ok((place, job, deadline)) = next() {
                    let wanted = place < failed.load(Ordering::Relaxed)
                        && Instant::now() < deadline
                        && runner.goes_on();
                    let run = wanted.then(|| {
                        let mut attempt = || play(domain, target, &job, &mut builder, options.seed);
                        match timing::is_real_time(target, can, &job.head) {
                            true => {
                                timing::confirmed(leniency, &|| runner.goes_on(), attempt, |run| {
                                    &mut run.verdict
                                })
                                .0
                            }
                            false => attempt(),
                        }
                    });
                    let is_last = |Run { verdict, .. }: &Run| {
                        known.new_failure(verdict).is_some()
                            || runner.is_beside_workload && matches!(verdict, Verdict::Inconclusive { .. })
                    };
                    if run.as_ref().is_some_and(is_last) {
                        failed.fetch_min(place, Ordering::Relaxed);
                    }
                    if done.send((place, job, run)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(done);
        search(&Pool { jobs, runs, failed, known })
    })
}

/// A builder that broke or panicked is not reused.
fn play(
    domain: &dyn Domain,
    target: &Target,
    job: &Job,
    kept: &mut Option<Box<dyn Builder>>,
    seed: u64,
) -> Run {
    let played = caught_outside_steps(|| {
        let mut builder = kept.take().map_or_else(|| target.builder(), Ok)?;
        let run = domain.run(job, builder.as_mut(), seed);
        timing::stop_if_late(builder.as_mut(), &run.verdict);
        if !matches!(run.verdict, Verdict::Inconclusive { .. }) {
            *kept = Some(builder);
        }
        Ok(run)
    });
    played.flatten().unwrap_or_else(|because| Run::empty(Verdict::Inconclusive { because }))
}

impl Pool<'_> {
    /// Plays the jobs up to the first failure. No job starts after the deadline or an interrupt.
    pub(super) fn play(&self, jobs: Vec<Job>, deadline: Instant) -> Vec<(Job, Run)> {
        self.failed.store(usize::MAX, Ordering::Relaxed);
        let mut results = vec![None; jobs.len()];
        for (place, job) in jobs.into_iter().enumerate() {
            self.jobs.send((place, job, deadline)).expect("the queue outlives the pool");
        }
        for (place, job, run) in self.runs.iter().take(results.len()) {
            results[place] = run.map(|run| (job, run));
        }
        let mut results = Vec::from_iter(results.into_iter().flatten());
        let failed = results.iter().position(|(_, run)| self.known.new_failure(&run.verdict).is_some());
        results.truncate(failed.map_or(usize::MAX, |place| place + 1));
        results
    }
}
