//! Runs many cases on one target.
//!
//! # The outcome of a run
//! | case verdict | when | the run |
//! |---|---|---|
//! | pass | everything went as written | holds |
//! | fail | a MUST does not hold, a SHOULD under `strict`, or acknowledged data is lost | is violated |
//! | fail | a SHOULD or a choice that varies | holds, and the failure is reported |
//! | xfail | it fails as expected | holds |
//! | xpass | it passes unexpectedly, so the file of expected failures is out of date | is violated |
//! | skip | the target lacks what it needs | holds, if something else was played |
//! | inconclusive | the target itself failed, or the machine was too slow | is incomplete |
//!
//! A violation outranks an inconclusive result. A run in which nothing was played is incomplete, never a
//! pass.
//!
//! Each case gets a fresh system. Results are in case order, whichever thread played them. A case that panics
//! fails and the others continue. A builder that panicked is not reused.
//!
//! # Not here
//! Randomised schedules: see [`random`](crate::random).

mod item;
mod known;
mod one_node;
mod prepared;
pub mod registry;
pub(crate) mod timing;
mod waits;

use std::cmp::Reverse;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

pub(crate) use item::is_within;
pub use item::{Expected, Item, all};
pub use known::{Hits, Known};
pub use registry::{Kind, Registry, Target, TargetRequest, not_built};

use crate::checks::is_data_loss;
use crate::play::{self, Act, Failure, Played, panic_message, play};
use crate::results::{CaseReport, NOT_PLAYED, NOT_STARTED, Report, Verdict, quoted, story};
use crate::scenario::{ExpectedOutcome, RequirementLevel, Scenario, ScenarioKind, Step};
use crate::targets::Builder;
use crate::wording::when;
use waits::{Waits, has_no_system};

/// The options of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Seeds all randomness in the systems.
    pub seed: u64,
    /// Whether a SHOULD that does not hold is a violation.
    pub strict: bool,
    /// Whether to stop starting cases after the first violation.
    pub fail_fast: bool,
    /// How many cases to play concurrently, if the target allows it.
    pub threads: usize,
    /// Cases that are expected to fail, each with the reason.
    pub expected: Expected,
    /// The command that replays a case, if it is not `highwater conformance`. Target, flaw and seed are
    /// appended.
    pub command: Option<String>,
    /// Whether passing cases also get a story.
    pub tell_all: bool,
}

impl Default for Options {
    fn default() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            seed: 1,
            strict: false,
            fail_fast: false,
            threads,
            expected: Expected::new(),
            command: None,
            tell_all: false,
        }
    }
}

/// Receives the progress of a run.
pub trait Observer: Sync {
    /// Called after each case, when `done` of `total` have been played.
    fn played(&self, _case: &CaseReport, _done: usize, _total: usize) {}

    /// Called when a model's generated tests, or a search, have finished.
    fn explored(&self, _part: &CaseReport) {}

    /// Called with a progress line from a search.
    fn progress(&self, _line: &str) {}

    /// Called with something that the user should know about how the run is played.
    fn note(&self, _text: &str) {}

    /// Whether to start the next case.
    fn goes_on(&self) -> bool {
        true
    }
}

/// An observer that ignores everything.
#[derive(Debug, Clone, Copy, Default)]
pub struct Silent;

impl Observer for Silent {}

/// Plays `items` on a target.
///
/// # Errors
/// If the target cannot be reached. The message gives its address and the cause.
pub fn run(
    target: &Target,
    items: &[Item],
    options: &Options,
    observer: &dyn Observer,
) -> Result<Report, String> {
    // Connect before playing anything, so that a mistyped address is the only error reported.
    let mut first = target.builder()?;
    let can = first.capabilities();
    if items.iter().filter(|item| play::needs(&item.scenario).is_subset(&can)).nth(1).is_some() {
        target.find_at_once(first.as_mut(), observer);
    }
    let threads = target.threads(options.threads).min(items.len()).max(1);
    let mut order: Vec<usize> = (0..items.len()).collect();
    if target.starts_processes && threads > 1 {
        order.sort_by_key(|place| Reverse(likely_seconds(&items[*place].scenario)));
    }
    let (next, done, violated, crowded, too_slow, waits) = Default::default();
    let shared =
        Shared { target, items, order, options, observer, next, done, violated, crowded, too_slow, waits };
    let results: Mutex<Vec<Option<CaseReport>>> = Mutex::new(vec![None; items.len()]);
    let keep = |place: usize, case: CaseReport| {
        results.lock().unwrap_or_else(PoisonError::into_inner)[place] = Some(case);
    };
    let (mut first, mut pauses) = (Some(first), target.starts_processes && threads > 1);
    while shared.next.load(Ordering::Relaxed) < items.len() && shared.goes_on() {
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(|| shared.work(None, pauses, &keep));
            }
            shared.work(first.take(), pauses, &keep);
        });
        pauses = pauses && shared.play_crowded_alone(&keep);
    }
    let results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    let cases = results.into_iter().zip(items).map(|(case, item)| {
        case.unwrap_or_else(|| {
            let because = match options.fail_fast && shared.violated.load(Ordering::Relaxed) {
                true => "an earlier case failed",
                false => "the run was interrupted",
            };
            unfinished(target, item, options, &format!("{NOT_STARTED}: {because}"))
        })
    });
    let flaw = target.flaw.as_deref();
    Ok(Report::of(&target.name, flaw, options.seed, options.strict, cases.collect()))
}

/// Builds the report for a case that did not finish.
pub fn unfinished(target: &Target, item: &Item, options: &Options, because: &str) -> CaseReport {
    let verdict = play::Verdict::Inconclusive { because: because.to_owned() };
    Reporter { target, options }.report(item, &Played::new(verdict, Vec::new()), 0.0)
}

/// Roughly how long a scenario waits on real processes.
fn likely_seconds(scenario: &Scenario) -> usize {
    let of = |step: &Step| match step {
        Step::Produce(produce) if produce.fate != ExpectedOutcome::Acknowledged => 6,
        Step::Campaign { .. } => 10,
        Step::Kill { .. } | Step::Pause { .. } | Step::Isolate { .. } | Step::Cut { .. } => 3,
        Step::Crash { .. } | Step::Hold(_) => 3,
        Step::Stop { .. } | Step::Wipe { .. } | Step::Settle => 1,
        _ => 0,
    };
    scenario.steps.iter().map(|line| of(&line.step)).sum()
}

/// If so many cases that were too slow wait to be played alone, and the first of them does not pass, the others are skipped.
const TOO_SLOW_MAX: usize = 3;

struct Shared<'a> {
    target: &'a Target,
    items: &'a [Item],
    /// The places of the items, in the order in which they start.
    order: Vec<usize>,
    options: &'a Options,
    observer: &'a dyn Observer,
    next: AtomicUsize,
    done: AtomicUsize,
    violated: AtomicBool,
    /// The places of the cases that got no system, or found the machine too slow, each with how it ended.
    crowded: Mutex<Vec<(usize, Option<String>)>>,
    /// How many of them found it too slow.
    too_slow: AtomicUsize,
    /// Only for a target of processes.
    waits: Waits,
}

impl Shared<'_> {
    fn goes_on(&self) -> bool {
        self.observer.goes_on() && !(self.options.fail_fast && self.violated.load(Ordering::Relaxed))
    }

    /// Plays cases until none are left, or until one should be played alone.
    fn work(&self, mut builder: Option<Box<dyn Builder>>, pauses: bool, keep: &dyn Fn(usize, CaseReport)) {
        let is_crowded = || self.too_slow.load(Ordering::Relaxed) > 0 || self.waits.never_has_system();
        while self.goes_on() && !(pauses && is_crowded()) {
            let Some(&place) = self.order.get(self.next.fetch_add(1, Ordering::Relaxed)) else { return };
            let case = self.case(place, pauses, &mut builder);
            if !pauses {
                self.give_up_without_system(&case);
            }
            let done = self.done.fetch_add(1, Ordering::Relaxed) + 1;
            self.observer.played(&case, done, self.items.len());
            keep(place, case);
        }
    }

    /// Plays the cases again that the other systems may have kept from a verdict, as long as that helps. Returns whether it has.
    fn play_crowded_alone(&self, keep: &dyn Fn(usize, CaseReport)) -> bool {
        let too_slow = self.too_slow.swap(0, Ordering::Relaxed);
        let places = std::mem::take(&mut *self.crowded.lock().unwrap_or_else(PoisonError::into_inner));
        let mut builder = None;
        for (number, (place, first)) in places.into_iter().enumerate().take_while(|_| self.goes_on()) {
            let mut case = self.case(place, false, &mut builder);
            if let Some(first) = first.filter(|_| case.verdict == Verdict::Pass) {
                let own = case.because.map(|own| own + "; ").unwrap_or_default();
                case.because = Some(format!("{own}passed alone; beside other cases, {first}"));
            }
            self.give_up_without_system(&case);
            // Servers that spin overload the machine themselves. Each further case would take minutes.
            if let Some(used) = builder.take_if(|_| case.violates && too_slow >= TOO_SLOW_MAX + number) {
                let why =
                    "which fails alone, after several cases found the machine too slow; try --threads 1";
                self.target.knowledge.halt(used.as_ref(), format!("{NOT_PLAYED} {}, {why}", case.id));
            }
            let has_helped = case.verdict != Verdict::Inconclusive;
            // The run cannot pass any more, and the workload may find a violation that needs no deadline.
            if !has_helped && too_slow >= TOO_SLOW_MAX + number {
                let why = "which has no verdict alone either, after several cases found the machine too slow";
                self.target.knowledge.no_system.get_or_init(|| format!("{NOT_PLAYED} {}, {why}", case.id));
            }
            self.observer.played(&case, self.done.load(Ordering::Relaxed), self.items.len());
            keep(place, case);
            if !has_helped {
                return false;
            }
        }
        !self.waits.never_has_system()
    }

    /// Called after a case that no other can have kept from its system.
    fn give_up_without_system(&self, case: &CaseReport) {
        if self.waits.never_has_system() {
            let why = format!("{NOT_PLAYED} {}: no case has had a system to play on", case.id);
            self.target.knowledge.no_system.get_or_init(|| why);
        }
    }

    /// For `is_crowded`, see [`timing::Leniency`].
    fn case(&self, place: usize, is_crowded: bool, builder: &mut Option<Box<dyn Builder>>) -> CaseReport {
        let (item, began) = (&self.items[place], Instant::now());
        let is_built_in = crate::case::SOURCES.iter().any(|source| source.text == item.text);
        let (mut played, mut note) = self.play(item, is_built_in, is_crowded, builder);
        let is_refused = matches!(played.verdict, play::Verdict::Skip { .. }) && played.scenes.is_empty();
        let has_needs = |one: &dyn Builder| play::needs(&item.scenario).is_subset(&one.capabilities());
        let mut reduced = None;
        if is_refused
            && is_built_in
            && self.target.is_foreign
            && builder.as_deref().is_some_and(has_needs)
            && let Some(scenario) = one_node::reduced(&item.scenario)
        {
            let alone = Item { scenario, ..item.clone() };
            let (again, its_note) = self.play(&alone, is_built_in, is_crowded, builder);
            if !matches!(again.verdict, play::Verdict::Skip { .. }) || !again.scenes.is_empty() {
                (played, note) = (again, its_note.or_else(|| Some("played on one node".to_owned())));
                reduced = Some(alone);
            }
        }
        self.too_slow.fetch_add(played.verdict.was_too_slow().into(), Ordering::Relaxed);
        let reporter = Reporter { target: self.target, options: self.options };
        let mut case =
            reporter.report(reduced.as_ref().unwrap_or(item), &played, began.elapsed().as_secs_f64());
        case.because = case.because.or(note);
        if has_no_system(&played) || played.verdict.was_too_slow() {
            self.crowded.lock().unwrap_or_else(PoisonError::into_inner).push((place, case.because.clone()));
        }
        if self.target.starts_processes {
            self.waits.count(&played, &case);
        }
        if let Some(used) = builder.as_ref().filter(|_| case.violates)
            && let Some(why) =
                used.unusable().or_else(|| never_starts(item, &case)).or_else(|| self.waits.too_many())
        {
            self.target.knowledge.halt(used.as_ref(), format!("{NOT_PLAYED} {}: {why}", case.id));
            *builder = None;
        }
        self.violated.fetch_or(case.violates, Ordering::Relaxed);
        case
    }

    /// Plays a case, twice if its failure may be due to timing. Also returns a note on an earlier attempt.
    fn play(
        &self,
        Item { id, scenario, .. }: &Item,
        is_built_in: bool,
        is_crowded: bool,
        kept: &mut Option<Box<dyn Builder>>,
    ) -> (Played, Option<String>) {
        let unplayed = |because| Played::new(play::Verdict::Inconclusive { because }, Vec::new());
        let can = match kept.take().map_or_else(|| self.target.builder(), Ok) {
            Ok(builder) => kept.insert(builder).capabilities(),
            Err(because) => return (unplayed(because), None),
        };
        let how = if is_built_in { play::play_case } else { play };
        let mut attempt = || match kept.take().map_or_else(|| self.target.builder(), Ok) {
            Ok(mut builder) => {
                let played = try_play(|| how(scenario, builder.as_mut(), self.options.seed));
                if let Ok(played) = &played {
                    timing::stop_if_late(builder.as_mut(), &played.verdict);
                }
                *kept = played.is_ok().then_some(builder);
                played.unwrap_or_else(|panicked| *panicked)
            }
            Err(because) => unplayed(because),
        };
        if !timing::is_real_time(self.target, &can, scenario) || self.options.expected.contains_key(id) {
            return (attempt(), None);
        }
        // A system that is known to be wrong would take twice as long for little.
        let is_settled = self.waits.has_been_in_vain()
            || self.violated.load(Ordering::Relaxed) && self.target.threads(self.options.threads) == 1;
        let leniency = timing::Leniency {
            doubts_expectations: is_built_in && scenario.about() != ScenarioKind::Quorum && !is_settled,
            varies: scenario.demand == RequirementLevel::Varies,
            is_crowded,
        };
        timing::confirmed(leniency, &|| self.goes_on(), attempt, |played| &mut played.verdict)
    }
}

/// Builds the report of a played case.
struct Reporter<'a> {
    target: &'a Target,
    options: &'a Options,
}

impl Reporter<'_> {
    fn report(&self, item: &Item, played: &Played, seconds: f64) -> CaseReport {
        let Item { id, scenario, text } = item;
        let reason = self.options.expected.get(id);
        let (verdict, because) = match (&played.verdict, reason) {
            (play::Verdict::Pass, None) => (Verdict::Pass, passed_over(played)),
            (play::Verdict::Pass, Some(reason)) => (
                Verdict::Xpass,
                Some(format!("expected to fail ({reason}); remove it from the expected failures")),
            ),
            (play::Verdict::Fail(_), None) => (Verdict::Fail, None),
            (play::Verdict::Fail(_), Some(reason)) => (Verdict::Xfail, Some(reason.clone())),
            (play::Verdict::Skip { because }, _) => (Verdict::Skip, Some(because.clone())),
            (play::Verdict::Inconclusive { because }, _) => (Verdict::Inconclusive, Some(because.clone())),
        };
        let clause = played.verdict.failure().and_then(|failure| failure.invariant.as_deref());
        let at_stake = match scenario.demand {
            _ if clause.is_some_and(is_data_loss) => true,
            RequirementLevel::Must => true,
            RequirementLevel::Should => self.options.strict,
            RequirementLevel::Varies => false,
        };
        let repeat = self.repeat(id);
        let failure = played.verdict.failure().cloned();
        let has_story = failure.is_some() || self.options.tell_all && !played.scenes.is_empty();
        let subject = self.target.subject(id, scenario, &repeat);
        CaseReport {
            id: id.clone(),
            title: scenario.title.clone(),
            clauses: scenario.clauses.clone(),
            source: scenario.source.clone(),
            demand: scenario.demand,
            verdict,
            violates: verdict == Verdict::Xpass || verdict == Verdict::Fail && at_stake,
            because,
            story: has_story.then(|| story::tell(&subject, played)),
            events: if self.options.tell_all { played.events.clone() } else { Vec::new() },
            failure,
            repeat,
            seconds,
            scenario: text.clone(),
        }
    }

    /// The command that replays a case.
    fn repeat(&self, id: &str) -> String {
        let (rest, strict) = (self.target.flags(self.options.seed), when(self.options.strict, " --strict"));
        match &self.options.command {
            Some(command) => format!("{command} {rest}"),
            None => format!("highwater conformance {rest}{strict} {}", quoted(id)),
        }
    }
}

/// Detects a live group of three that never starts, which would make every later case wait for its deadline
/// too.
fn never_starts(item: &Item, case: &CaseReport) -> Option<String> {
    let clause =
        case.failure.as_ref().filter(|failure| failure.step == play::BEGINNING)?.invariant.as_ref()?;
    let because = format!("a new group fails without any fault ({clause}); try `highwater adapter check`");
    (item.scenario.quorum.len() == 3).then_some(because)
}

/// Describes the steps skipped in a scenario judged only by invariants. They make a pass weaker.
fn passed_over(played: &Played) -> Option<String> {
    let mut steps = Vec::new();
    for scene in &played.scenes {
        for act in &scene.acts {
            if let Act::PassedOver(because) = act {
                steps.push(format!("{}: {because}", scene.step));
            }
        }
    }
    let (count, all) = (steps.len(), played.scenes.len());
    let first = steps.first()?;
    Some(format!("{count} of {all} steps were not possible here, and were skipped; the first: {first}"))
}

/// Plays a scenario. A panic outside a step also fails it, and the builder is discarded. The player handles
/// panics inside steps.
pub fn play_caught(
    scenario: &Scenario,
    mut builder: Box<dyn Builder>,
    seed: u64,
) -> (Played, Option<Box<dyn Builder>>) {
    match try_play(|| play(scenario, builder.as_mut(), seed)) {
        Ok(played) => (played, Some(builder)),
        Err(panicked) => (*panicked, None),
    }
}

/// Calls `play`. Public only for `highwater-conformance`, whose builders have another type.
///
/// # Errors
/// The failure, if the builder panicked outside a step. It must not be used again.
#[doc(hidden)]
pub fn try_play(play: impl FnOnce() -> Played) -> Result<Played, Box<Played>> {
    catch_unwind(AssertUnwindSafe(play)).map_err(|panic| Box::new(panicked(panic.as_ref())))
}

fn panicked(panic: &(dyn std::any::Any + Send)) -> Played {
    let failure = Failure {
        line: 0,
        step: "before the first step".to_owned(),
        found: format!("a panic: {}", panic_message(panic)),
        expected: "none".to_owned(),
        invariant: None,
    };
    Played::new(play::Verdict::Fail(failure), Vec::new())
}

#[cfg(test)]
mod tests;

// The former name.
#[doc(hidden)]
pub use TargetRequest as Wish;
