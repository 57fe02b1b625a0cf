//! Runs the parts of a plan, and divides the time among them.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::archive::Archive;
use super::domain::{Job, Run, scenario};
use super::part::{Kind, SEARCH_LIVE};
use super::pool::{self, Pool};
use super::report::{self, Done};
use super::search::{BATCH, Search, Tally};
use super::shrink::shrink;
use super::{Coverage, Explored, PARTS, Part, Plan};
use crate::play::needs;
use crate::results::{CaseReport, NOT_STARTED, Verdict};
use crate::scenario::{Scenario, ScenarioKind};
use crate::suite::timing::has_deadline;
use crate::suite::{Observer, Options, Target};
use crate::targets::Capability;

/// Maximum number of corpus schedules per kind of system.
const CORPUS_MAX: usize = 500;
/// The exhaustive search gets 1/N of the schedules and of the time.
const EXHAUSTIVE_SHARE: u32 = 6;
/// Default number of schedules per part on an external cluster or ensemble, where each takes seconds.
const EXTERNAL_RUNS: usize = 8;
/// The same, for generated tests that each need a system of their own.
const ON_REQUEST_RUNS: usize = 2;
/// The same, for a target that can hold individual messages, as simulated ones can.
const EXTERNAL_SIMULATED_RUNS: usize = 100;
/// The same, for a library that runs its own timers.
const LIVE_RUNS: usize = 12;
/// Default number of schedules for `search-live`.
const SIMULATED_RUNS: usize = 300;
/// The minimum `--search-time` that includes the long schedule.
const LONG_SCHEDULE_FROM: Duration = Duration::from_secs(60);
/// How many clusters play the default schedules beside a workload, if at least this many may run at once.
const SEARCHES_BESIDE: usize = 2;
const BESIDE_FROM: usize = 8;
/// Cap on time budgets, so that a deadline never overflows.
const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Plays the parts of a plan on a target.
///
/// # Errors
/// If the target cannot be reached.
pub fn run(
    target: &Target,
    plan: &Plan,
    options: &Options,
    observer: &dyn Observer,
) -> Result<Explored, String> {
    let mut explored = Explored { corpus: plan.corpus.clone(), ..Explored::default() };
    if plan.parts.is_empty() {
        return Ok(explored);
    }
    let mut first = target.builder()?;
    let (name, can) = (first.name(), first.capabilities());
    let searched = &can - &first.capabilities_on_request();
    target.find_at_once(first.as_mut(), observer);
    drop(first);
    let (is_live, is_dynamic) = (can.contains(&Capability::Live), can.contains(&Capability::VoterChanges));
    let is_simulated = is_live && crate::play::live::is_simulated(&can);
    let is_live = is_live && !can.contains(&Capability::Quorum);
    let (threads, is_violated) = (target.threads(options.threads), &AtomicBool::new(false));
    let runner = Runner {
        target,
        plan,
        options,
        observer,
        threads,
        is_beside_workload: false,
        is_violated,
        name,
        can,
        searched,
        is_live,
        is_simulated,
        is_dynamic,
    };
    for (part, (core, runs)) in plan.parts.iter().filter_map(|part| Some((part, part.fuzzed?))) {
        if !runner.has_failed_fast() {
            let case = runner.fuzz(part, core, runs)?;
            // Few targets can be fuzzed, so report the skip only if the part was requested by name.
            if case.verdict != Verdict::Skip || plan.parts != PARTS {
                explored.cases.push(runner.announce(case));
            }
        }
    }
    let workloads = if runner.searches_beside_workload() {
        let searcher = Runner { threads: SEARCHES_BESIDE, is_beside_workload: true, ..runner.clone() };
        let worker = Runner { threads: threads - SEARCHES_BESIDE, ..runner.clone() };
        let mut beside = explored.clone();
        let workloads = std::thread::scope(|scope| {
            let searches = scope.spawn(|| searcher.searches(&mut beside));
            let workloads = worker.workloads();
            searches.join().unwrap_or_else(|panic| resume_unwind(panic)).and(workloads)
        })?;
        // The workload's load may have kept a schedule from its verdict.
        let was_crowded = beside.cases.iter().any(|case| case.verdict == Verdict::Inconclusive);
        match was_crowded && observer.goes_on() && !is_violated.load(Relaxed) {
            true => runner.searches(&mut explored)?,
            false => explored = beside,
        }
        workloads
    } else {
        let workloads = runner.workloads()?;
        runner.searches(&mut explored)?;
        workloads
    };
    explored.cases.extend(workloads);
    explored.cases.sort_by_key(|case| PARTS.iter().position(|part| part.id == case.id));
    Ok(explored)
}

/// Returns the instant at which `parts`/`whole` of the time until `end` has passed.
fn share(end: Instant, parts: u32, whole: u32) -> Instant {
    let now = Instant::now();
    now + end.saturating_duration_since(now) / whole * parts
}

#[derive(Clone)]
pub(super) struct Runner<'a> {
    pub(super) target: &'a Target,
    pub(super) plan: &'a Plan,
    pub(super) options: &'a Options,
    pub(super) observer: &'a dyn Observer,
    /// How many systems it may run at once.
    pub(super) threads: usize,
    /// If so, a part ends at its first schedule without a verdict, since it is played again afterwards.
    pub(super) is_beside_workload: bool,
    /// Whether any part has found a violation.
    is_violated: &'a AtomicBool,
    /// The target's own name, as in the skips of the written cases.
    pub(super) name: String,
    pub(super) can: BTreeSet<Capability>,
    /// The capabilities that the search uses.
    searched: BTreeSet<Capability>,
    /// Whether the target supports only the live level.
    is_live: bool,
    /// Whether its live groups run in simulated time.
    is_simulated: bool,
    /// Whether the target's voters can change.
    is_dynamic: bool,
}

impl Runner<'_> {
    /// Tells the observer and the other parts that a part has finished.
    fn announce(&self, case: CaseReport) -> CaseReport {
        self.is_violated.fetch_or(case.violates, Relaxed);
        self.observer.explored(&case);
        case
    }

    fn has_failed_fast(&self) -> bool {
        self.options.fail_fast && self.is_violated.load(Relaxed)
    }

    /// Whether a part may go on. With `--fail-fast`, one that fails interrupts the one beside it.
    pub(super) fn goes_on(&self) -> bool {
        self.observer.goes_on() && !self.has_failed_fast()
    }

    /// Whether each further attempt at this failure would wait for a deadline in real time.
    pub(super) fn is_slow_to_repeat(&self, run: &Run) -> bool {
        self.target.starts_processes && run.verdict.failure().is_some_and(has_deadline)
    }

    /// The few default schedules on real processes mostly wait, and would leave the machine idle.
    fn searches_beside_workload(&self) -> bool {
        let Plan { parts, time, schedules, corpus, .. } = self.plan;
        let is_default = time.is_none() && schedules.is_none() && corpus.is_empty();
        let has_both = parts.iter().any(Part::is_workload) && parts.iter().any(Part::plays_scenarios);
        is_default && has_both && self.target.starts_processes && self.threads >= BESIDE_FROM
    }

    fn workloads(&self) -> Result<Vec<CaseReport>, String> {
        let (mut cases, mut skipped) = (Vec::new(), Vec::new());
        for part in self.plan.parts.iter().filter(|part| part.is_workload() && !self.has_failed_fast()) {
            let case = self.announce(self.workload(part)?);
            if case.verdict == Verdict::Skip { &mut skipped } else { &mut cases }.push(case);
        }
        // A builder has at most one of the two protocols, so report a skip only if nothing else was requested.
        if skipped.len() == self.plan.parts.len() || self.target.workload.is_some() {
            cases.append(&mut skipped);
        }
        Ok(cases)
    }

    /// Plays the generated tests and the searches.
    fn searches(&self, explored: &mut Explored) -> Result<(), String> {
        // The verdict of a default run must not depend on how busy the machine is.
        let end = Instant::now() + self.plan.time.unwrap_or(CENTURY).min(CENTURY);
        let kinds: BTreeSet<Kind> =
            self.plan.parts.iter().filter(|part| part.plays_scenarios()).map(Part::kind).collect();
        let is_searchable = |kind: Kind| self.heads(kind).is_ok();
        for kind in &kinds {
            let later = kinds.iter().filter(|other| *other > kind && is_searchable(**other));
            // A kind that the target lacks gets no share. Its tests must be reported as skipped, not as out of time.
            let deadline = if is_searchable(*kind) {
                share(end, 1, 1 + later.count() as u32)
            } else {
                Instant::now() + CENTURY
            };
            self.explore(*kind, deadline, explored)?;
        }
        Ok(())
    }

    /// Plays the parts for one kind of system. The search starts from what the generated tests reached.
    fn explore(&self, kind: Kind, end: Instant, explored: &mut Explored) -> Result<(), String> {
        let parts: Vec<Part> = self
            .plan
            .parts
            .iter()
            .filter(|part| part.kind() == kind && part.plays_scenarios())
            // Few targets run in simulated time, so report the skip only if this part runs alone.
            .filter(|part| part.id != SEARCH_LIVE || self.is_simulated || self.plan.parts.len() == 1)
            .copied()
            .collect();
        let mut archive = Archive::default();
        let (mut seen, mut models) = (BTreeSet::new(), Vec::new());
        for (place, part) in parts.iter().enumerate() {
            if self.has_failed_fast() {
                explored.cases.push(self.unfinished(part, &format!("{NOT_STARTED}: an earlier case failed")));
                continue;
            }
            let (began, set) = (Instant::now(), part.set()?);
            let deadline = if place + 1 == parts.len() { end } else { share(end, 1, 2) };
            let mut done = pool::with(kind.domain(), self, |pool| {
                let (id, archive) = (part.id, &mut archive);
                let mut search =
                    Search { id, pool, runner: self, archive, deadline, tally: Tally::default() };
                let title = match part.model() {
                    Some(_) => self.generated(&mut search, kind.about, &set.scenarios),
                    None if id == SEARCH_LIVE => self.search_live(&mut search, &explored.corpus),
                    None => self.search(&mut search, kind, &mut explored.corpus),
                };
                self.conclude(pool, part, title, search.tally)
            });
            seen.append(&mut done.tally.classes);
            if let Some(model) = part.model().filter(|_| done.tally.played > 0) {
                models.push((explored.cases.len(), model, set.classes));
            }
            if let (Some(failing), None) = (&done.shrunk, part.model()) {
                let text = failing.to_string();
                explored.corpus.retain(|kept| kept.to_string() != text);
                explored.corpus.insert(0, failing.clone());
            }
            explored.cases.push(self.announce(self.report(part, &done, began.elapsed())));
        }
        for (place, model, classes) in models {
            let (reached, missed) = classes.into_iter().partition(|class| seen.contains(class));
            let coverage = Coverage { model, reached, missed };
            report::add_coverage(&mut explored.cases[place], &coverage);
            explored.coverage.push(coverage);
        }
        Ok(())
    }

    /// Returns the search's starting points for a kind of system, or the capability that the target lacks.
    fn heads(&self, kind: Kind) -> Result<Vec<Scenario>, &'static str> {
        if kind.is_dynamic && !self.is_dynamic {
            Err(Capability::VoterChanges.word())
        } else if kind.about == ScenarioKind::Quorum && !kind.is_dynamic && self.is_live {
            Ok(super::quorum::live::heads())
        } else {
            kind.domain().heads(&self.searched).map_err(Capability::word)
        }
    }

    /// The maximum number of schedules per part, unless the plan sets a time or a count.
    fn default_limit(&self, about: ScenarioKind) -> usize {
        let is_default = self.plan.time.is_none() && self.plan.schedules.is_none();
        if is_default && about == ScenarioKind::Quorum && self.is_live {
            LIVE_RUNS
        } else if !is_default || about == ScenarioKind::Quorum || self.target.at_once == usize::MAX {
            usize::MAX
        } else if self.searched.contains(&Capability::LateMessages) && !self.target.starts_processes {
            EXTERNAL_SIMULATED_RUNS
        } else {
            EXTERNAL_RUNS
        }
    }

    fn generated(&self, search: &mut Search<'_>, about: ScenarioKind, scenarios: &[Scenario]) -> String {
        let (mut jobs, limit) =
            (scenarios.iter().map(Job::of).collect::<Vec<_>>(), self.default_limit(about));
        let is_usual = |one: &Scenario| needs(one).is_subset(&self.searched);
        let is_on_request = self.searched != self.can && !scenarios.iter().any(is_usual);
        let limit = if is_on_request && limit == EXTERNAL_RUNS { ON_REQUEST_RUNS } else { limit };
        if limit < jobs.len() {
            Rng::with_seed(self.options.seed).shuffle(&mut jobs);
        }
        // Skipped scenarios do not count towards a sample.
        let mut rest = &jobs[..];
        while !rest.is_empty() && search.tally.played < limit {
            let mut playable = (0..rest.len()).filter(|at| needs(&rest[*at].given()).is_subset(&self.can));
            let wanted = limit - search.tally.played;
            let last = if wanted < rest.len() { playable.nth(wanted - 1) } else { None };
            let (next, later) = rest.split_at(last.map_or(rest.len(), |last| last + 1));
            search.play(next, &mut |_, _| {});
            rest = later;
        }
        search.tally.unsampled = rest.len();
        search.tally.unplayed = jobs.len() - rest.len() - search.tally.played - search.tally.skipped;
        format!("{} of {} scenarios played", search.tally.played, scenarios.len())
    }

    fn search(&self, search: &mut Search<'_>, kind: Kind, corpus: &mut Vec<Scenario>) -> String {
        let (domain, about) = (kind.domain(), kind.about);
        let starts: Vec<Job> = match self.heads(kind) {
            Ok(heads) => heads.iter().map(Job::of).collect(),
            Err(lacks) => {
                search.tally.lacks = Some(format!("{} has no {lacks}", self.name));
                return "0 schedules".to_owned();
            }
        };
        let fits = |one: &Scenario| {
            (one.about(), one.is_dynamic()) == (about, kind.is_dynamic)
                && (self.is_live || !one.is_live())
                && needs(one).is_subset(&self.can)
        };
        let earlier: Vec<Job> = corpus.iter().filter(|one| fits(one)).map(Job::of).collect();
        let (end, mut replayed) = (search.deadline, 0);
        search.deadline = share(end, 1, 2);
        search.play(&earlier, &mut |_, _| replayed += 1);
        let corpus_left = earlier.len() - search.tally.played - search.tally.skipped;

        let unless_given = if self.plan.time.is_some() { usize::MAX } else { domain.default_runs() };
        let runs = self.plan.schedules.unwrap_or(unless_given).min(self.default_limit(about));
        let mut rng = Rng::with_seed(self.options.seed);
        search.deadline = end;
        let before = search.tally.played;
        // A product may support none of the first cluster sizes.
        let mut supported = Vec::new();
        for starts in starts.chunks(runs.max(1)).filter(|_| runs > 0) {
            supported = search.supported(starts, &mut rng);
            if search.tally.played > before {
                break;
            }
        }
        let starts = supported;
        let left = |search: &Search<'_>| runs.saturating_sub(search.tally.played - before);
        // Guided search finds most failures sooner, so it goes first.
        let mut depths = None;
        if self.default_limit(about) > EXTERNAL_RUNS {
            search.deadline = share(end, 1, 2);
            search.guided(&starts, left(search) / 2, &mut rng);
            search.deadline = share(end, 2, EXHAUSTIVE_SHARE);
            depths = search.exhaustive(&starts, runs / EXHAUSTIVE_SHARE as usize);
            search.deadline = end;
        }
        // This takes as long as hundreds of other schedules, so only an adapter's full search plays it.
        let is_library = about == ScenarioKind::Quorum
            && !kind.is_dynamic
            && !self.is_live
            && !self.can.contains(&Capability::Probes);
        let is_full =
            runs >= domain.default_runs() && self.plan.time.is_none_or(|time| time >= LONG_SCHEDULE_FROM);
        if is_library && is_full && self.target.at_once != usize::MAX {
            search.play_aside(super::quorum::long_schedule());
        }
        search.guided(&starts, left(search), &mut rng);
        // A search with only a time limit is complete when the time runs out.
        if runs != usize::MAX && Instant::now() >= end {
            search.tally.unplayed = left(search);
        }
        search.tally.unplayed += corpus_left;

        // A corpus that was not fully replayed still has coverage that the archive lacks.
        if replayed == earlier.len() {
            corpus.retain(|one| !fits(one));
            corpus.extend(search.archive.best(CORPUS_MAX));
        }
        report::search_title(&search.tally, search.archive.states(), replayed, depths.as_deref())
    }

    /// Plays the corpus's live scenarios, then random ones. The live level exposes too little state to guide
    /// a search.
    fn search_live(&self, search: &mut Search<'_>, corpus: &[Scenario]) -> String {
        if !self.is_simulated {
            search.tally.lacks =
                Some(format!("{} does not declare live together with quorum or steady", self.target.name));
            return "0 schedules".to_owned();
        }
        let earlier: Vec<Job> = corpus.iter().filter(|one| one.is_live()).map(Job::of).collect();
        search.play(&earlier, &mut |_, _| {});
        let runs = self.plan.schedules.or(self.plan.time.is_none().then_some(SIMULATED_RUNS));
        let (mut left, mut rng) = (runs.unwrap_or(usize::MAX), Rng::with_seed(self.options.seed));
        while left > 0 && search.goes_on() {
            let jobs: Vec<Job> =
                (0..BATCH.min(left)).map(|_| super::quorum::live::simulated(&mut rng)).collect();
            left -= jobs.len();
            search.play(&jobs, &mut |_, _| {});
        }
        let Tally { played, skipped, steps, .. } = search.tally;
        search.tally.unplayed =
            earlier.len().saturating_add(runs.unwrap_or(0)).saturating_sub(played + skipped);
        format!("{played} schedules in simulated time, {steps} steps")
    }

    fn conclude(&self, pool: &Pool<'_>, part: &Part, title: String, tally: Tally) -> Done {
        let shrunk = tally.failed.as_ref().map(|(job, run)| {
            if self.is_slow_to_repeat(run) {
                return scenario(&job.head, &run.steps);
            }
            self.observer.progress(&format!("{}  shrinking a failure of {} steps", part.id, run.steps.len()));
            scenario(&job.head, &shrink(pool, job, run, self.plan.shrink_runs))
        });
        Done { title, tally, shrunk, interrupted: !self.goes_on() }
    }
}
