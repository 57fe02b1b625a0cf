//! Random schedules, to find what nobody thought to test. They run on any target and are checked only by
//! invariants.
//!
//! proptest draws a schedule from a seed as a list of actions ([`draw`]). While it is played on a fresh
//! system, each draw is resolved into a [scenario step](crate::scenario) that applies in the current state,
//! or into nothing. The steps taken form a plain scenario. All the suite's invariants are checked after each
//! act ([`play::invariant`](crate::play::invariant)). For clusters these are the ones in
//! [`history`](crate::play::cluster::history), and every acknowledged record must be readable at the end.
//!
//! # Failures
//! The lowest-numbered failing schedule, regardless of thread count, is shrunk in two stages (`shrink`).
//! First proptest removes draws, replaying each attempt. Then steps are removed from the plain scenario as
//! long as it still violates the same invariant. The result is written with `judge: invariants`, so that it
//! can be played on other systems too, and is replayed once as written.
//!
//! # Passing
//! A run that exercised nothing proves nothing, so it is incomplete unless it had leaders and records
//! ([`Counts`]).
//!
//! # Not covered
//! Quorum liveness (only safety is checked, not that a leader is eventually elected), expectations, more than
//! five voters, and coverage feedback (schedules do not depend on what earlier ones reached).

pub mod cluster;
pub mod draw;
mod report;
mod shrink;

pub use report::{report, report_except, unfinished};

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use crate::play::{Act, OnlineRun, Played, Situation, Verdict, caught_outside_steps, play, play_online};
use crate::scenario::{self, Judge, Member, Role, Scenario, Step};
use crate::suite::{Hits, Known, Target, timing};
use crate::targets::{Builder, Capability};

/// The kind of system that schedules run on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScheduleKind {
    /// Quorums of three and five voters.
    Quorums,
    /// Clusters of three brokers.
    Clusters,
}

/// The settings of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The kind of system.
    pub of: ScheduleKind,
    /// The number of schedules.
    pub schedules: u32,
    /// The seed for all randomness, in both the draws and the systems.
    pub seed: u64,
    /// The number of schedules played at once, if the target allows.
    pub threads: usize,
    /// Maximum number of runs spent shrinking.
    pub shrink_max: u32,
}

/// Totals across all schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Schedules that were played.
    pub schedules: u64,
    /// Steps that were taken.
    pub steps: u64,
    /// Steps that were skipped as impossible.
    pub passed_over: u64,
    /// Epochs that had a leader. For clusters, records that were sent.
    pub leaders: u64,
    /// Client records that were committed or acknowledged.
    pub records: u64,
    /// Nodes that were stopped.
    pub stops: u64,
}

/// The totals of schedules on quorums.
impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(ScheduleKind::Quorums))
    }
}

/// A failing schedule.
#[derive(Debug, Clone)]
pub struct Found {
    /// Its number, from 1.
    pub number: u32,
    /// The number of steps before shrinking.
    pub steps: usize,
    /// The number of runs spent shrinking.
    pub plays: u32,
    /// The shrunk scenario.
    pub scenario: Scenario,
    /// The result of replaying it as written.
    pub played: Played,
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The totals.
    pub counts: Counts,
    /// The first failing schedule.
    pub found: Option<Found>,
    /// Why the run is incomplete, if it is.
    pub incomplete: Option<String>,
}

/// Plays schedules until one fails or `goes_on` returns false.
///
/// # Errors
/// If the target cannot be reached, or supports nothing that could be played.
pub fn run(target: &Target, plan: &Plan, goes_on: &(dyn Fn() -> bool + Sync)) -> Result<Outcome, String> {
    run_except(target, plan, &Known::default(), goes_on).map(|(outcome, _)| outcome)
}

/// Like [`run`], but a known failure ends only its own schedule, and is counted.
///
/// # Errors
/// As [`run`].
pub fn run_except(
    target: &Target,
    plan: &Plan,
    known: &Known,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Result<(Outcome, Hits), String> {
    let first = target.builder()?;
    let can = first.capabilities();
    let needed: &[Capability] = match plan.of {
        ScheduleKind::Quorums => &[Capability::Quorum, Capability::Timers, Capability::Messages],
        ScheduleKind::Clusters => &[Capability::Cluster, Capability::Processes, Capability::Links],
    };
    if plan.of == ScheduleKind::Quorums
        && !can.contains(&Capability::Quorum)
        && can.contains(&Capability::Live)
    {
        return Err("random schedules of a live library are the part search-quorums; run `search-quorums --schedules N`".to_owned());
    }
    if let Some(missing) = needed.iter().find(|one| !can.contains(one)) {
        return Err(format!("{} has no {missing}, which random schedules need", target.name));
    }
    let (next, least) = (AtomicU32::new(1), AtomicU32::new(u32::MAX));
    let (shared, results) = (Shared { target, plan, known, can, next, least, goes_on }, Results::default());
    let threads = plan.threads.min(target.at_once).max(1);
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(|| shared.work(None, &results));
        }
        shared.work(Some(first), &results);
    });
    let Tally { counts, failed, hits, mut incomplete } =
        results.into_inner().unwrap_or_else(PoisonError::into_inner);
    if !goes_on() {
        incomplete.get_or_insert_with(|| "interrupted".to_owned());
    }
    let found = failed.map(|failed| shared.shrunk(failed)).transpose()?;
    if found.is_none() && (counts.leaders == 0 || counts.records == 0) {
        incomplete.get_or_insert_with(|| format!("nothing happened in them: {}", counts.describe(plan.of)));
    }
    Ok((Outcome { counts, found, incomplete }, hits))
}

/// Builds a schedule's head.
fn head(plan: &Plan, can: &BTreeSet<Capability>, number: u32) -> Scenario {
    let mut scenario = Scenario {
        title: format!("Random schedule {number} of the seed {}", plan.seed),
        judge: Judge::Invariants,
        ..Scenario::default()
    };
    match plan.of {
        ScheduleKind::Quorums => {
            // One schedule in four of each mix has five voters.
            let voters = if number % 16 < 4 { 5 } else { 3 };
            scenario.quorum = (1..=voters).map(Member).collect();
            let chooses = can.contains(&Capability::PreVote) && can.contains(&Capability::NoPreVote);
            scenario.pre_vote = chooses.then_some(number.is_multiple_of(3));
        }
        ScheduleKind::Clusters => cluster::head(&mut scenario),
    }
    scenario
}

/// A failing schedule.
struct Failed {
    number: u32,
    head: Scenario,
    online_run: OnlineRun,
}

/// The draws of a schedule.
#[derive(Debug, Clone)]
enum Drawn {
    Quorum(Vec<draw::Draw>),
    Cluster(Vec<cluster::Draw>),
}

impl Drawn {
    fn play(&self, head: &Scenario, builder: &mut dyn Builder, seed: u64) -> OnlineRun {
        match self {
            Self::Quorum(draws) => {
                let mut resolver = draw::Resolver::new(draws);
                run_online(head, builder, seed, &mut |at| resolver.next(at))
            }
            Self::Cluster(draws) => {
                let mut resolver = cluster::Resolver::new(draws);
                run_online(head, builder, seed, &mut |at| resolver.next(at))
            }
        }
    }
}

/// Plays a schedule, treating a panic outside any step as a failure of the target.
fn run_online(
    head: &Scenario,
    builder: &mut dyn Builder,
    seed: u64,
    next: &mut dyn FnMut(&Situation) -> Option<Step>,
) -> OnlineRun {
    caught_outside_steps(|| play_online(head, builder, seed, next))
        .unwrap_or_else(|because| OnlineRun::unplayed(Verdict::Inconclusive { because }))
}

struct Shared<'a> {
    target: &'a Target,
    plan: &'a Plan,
    known: &'a Known,
    can: BTreeSet<Capability>,
    next: AtomicU32,
    /// The lowest number of any failed schedule.
    least: AtomicU32,
    goes_on: &'a (dyn Fn() -> bool + Sync),
}

/// The combined results of all threads.
#[derive(Default)]
struct Tally {
    counts: Counts,
    /// The lowest-numbered failure.
    failed: Option<Failed>,
    hits: Hits,
    incomplete: Option<String>,
}

type Results = Mutex<Tally>;

impl Shared<'_> {
    /// Plays schedules until none are left, or a lower-numbered one has failed.
    fn work(&self, first: Option<Box<dyn Builder>>, results: &Results) {
        let tally = || results.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(mut builder) = first.or_else(|| self.target.builder().ok()) else {
            tally().incomplete = Some("the target is no longer reachable".to_owned());
            return;
        };
        while (self.goes_on)() {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number > self.plan.schedules || number > self.least.load(Ordering::Relaxed) {
                return;
            }
            let tree = self.draw(number);
            let mut head = head(self.plan, &self.can, number);
            let mut play = |head: &Scenario| {
                let mut attempt = || {
                    let run = tree.current().play(head, builder.as_mut(), self.plan.seed);
                    timing::stop_if_late(builder.as_mut(), &run.played.verdict);
                    run
                };
                match timing::is_real_time(self.target, &self.can, head) {
                    true => {
                        timing::confirmed(Default::default(), self.goes_on, attempt, |run| {
                            &mut run.played.verdict
                        })
                        .0
                    }
                    false => attempt(),
                }
            };
            let mut online_run = play(&head);
            if matches!(online_run.played.verdict, Verdict::Skip { .. }) && head.quorum.len() > 3 {
                // The target does not support five voters.
                head.quorum.truncate(3);
                online_run = play(&head);
            }
            let Tally { counts, failed, hits, incomplete } = &mut *tally();
            counts.add(&online_run);
            match &online_run.played.verdict {
                Verdict::Pass => {}
                Verdict::Fail(failure) => match self.known.matching(failure) {
                    Some(pattern) => *hits.entry(pattern.to_owned()).or_default() += 1,
                    None if number < self.least.fetch_min(number, Ordering::Relaxed) => {
                        *failed = Some(Failed { number, head, online_run })
                    }
                    None => {}
                },
                Verdict::Skip { because } | Verdict::Inconclusive { because } => {
                    incomplete.get_or_insert_with(|| format!("schedule {number}: {because}"));
                }
            }
        }
    }

    /// Returns a schedule's draws, which depend only on the seed and its number.
    fn draw(&self, number: u32) -> Box<dyn ValueTree<Value = Drawn>> {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.plan.seed.to_le_bytes());
        seed[8..12].copy_from_slice(&number.to_le_bytes());
        let config = Config { failure_persistence: None, ..Config::default() };
        let mut runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &seed));
        let drawn = match self.plan.of {
            ScheduleKind::Quorums => {
                draw::draws(&self.can, draw::Mix::of(number)).prop_map(Drawn::Quorum).boxed()
            }
            ScheduleKind::Clusters => cluster::draws(&self.can).prop_map(Drawn::Cluster).boxed(),
        };
        drawn.new_tree(&mut runner).expect("nothing is filtered out, so that there always is one")
    }

    /// Shrinks a failing schedule and replays it as written.
    fn shrunk(&self, Failed { number, head, online_run }: Failed) -> Result<Found, String> {
        let steps = online_run.taken.len();
        let clause = online_run.played.verdict.failure().and_then(|failure| failure.invariant.clone());
        let (builder, left) = (self.target.builder()?, self.plan.shrink_max);
        let mut shrinker = shrink::Shrinker { run: self, builder, left, clause };
        let (head, taken) = shrinker.shrink(head, self.draw(number), online_run.taken)?;
        let plays = left - shrinker.left;
        let mut scenario = crate::explore::domain::scenario(&head, &taken);
        scenario.clauses.extend(shrinker.clause);
        // Round-trip through text, to replay exactly what a reader will get.
        let scenario = scenario::parse(&scenario.to_string())
            .map_err(|error| format!("the schedule cannot be written: {error}"))?;
        let played = play(&scenario, self.target.builder()?.as_mut(), self.plan.seed);
        Ok(Found { number, steps, plays, scenario, played })
    }
}

impl Counts {
    fn describe(&self, of: ScheduleKind) -> String {
        let Self { schedules, steps, passed_over, leaders, records, stops } = self;
        let counted = if of == ScheduleKind::Clusters { "records sent" } else { "leaders" };
        format!(
            "{schedules} schedules, {steps} steps, {passed_over} more that were not possible; {leaders} {counted}, {records} records committed, {stops} nodes stopped"
        )
    }
    fn add(&mut self, online_run: &OnlineRun) {
        let mut leaders: BTreeSet<u64> = BTreeSet::new();
        let mut records: BTreeSet<&str> = BTreeSet::new();
        self.schedules += 1;
        self.steps += online_run.taken.len() as u64;
        for scene in &online_run.played.scenes {
            for view in scene.views.values().flatten() {
                if view.role == Role::Leader {
                    leaders.insert(view.epoch);
                }
                let committed = usize::try_from(view.committed.saturating_sub(view.log_start)).unwrap_or(0);
                records.extend(view.log.iter().take(committed).filter_map(|entry| entry.value.as_deref()));
            }
            for act in &scene.acts {
                match act {
                    Act::PassedOver(_) => self.passed_over += 1,
                    Act::Produced(produced) => {
                        self.leaders += 1;
                        if matches!(produced.outcome, crate::play::cluster::Outcome::Acknowledged { .. }) {
                            records.insert(&produced.value);
                        }
                    }
                    _ => {}
                }
            }
        }
        let stops = |step: &&Step| matches!(step, Step::Kill { .. } | Step::Crash { .. } | Step::Stop { .. });
        self.stops += online_run.taken.iter().filter(stops).count() as u64;
        self.leaders += leaders.len() as u64;
        self.records += records.len() as u64;
    }
}

// The former name.
#[doc(hidden)]
pub use ScheduleKind as Of;
