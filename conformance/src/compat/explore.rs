//! Generated tests and guided search.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use highwater_conformance_suite as suite;
use suite::explore::{self as current, Coverage, set};
use suite::results::{CaseReport, Report};
use suite::scenario::ScenarioKind;
use suite::suite::{Known, Observer, Options};

use super::each;
use super::registry::Target;
use super::scenario::Scenario;

/// See [`current::Part`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    /// Its id in reports.
    pub id: &'static str,
    /// The kind of system that it tests.
    pub about: ScenarioKind,
    inner: current::Part,
}

/// All parts, in the order in which they are played.
pub static PARTS: &[Part] = &{
    let mut parts = [Part::of(current::PARTS[0]); current::PARTS.len()];
    let mut index = 0;
    while index < parts.len() {
        parts[index] = Part::of(current::PARTS[index]);
        index += 1;
    }
    parts
};

impl From<Part> for current::Part {
    fn from(Part { id, about, mut inner }: Part) -> Self {
        (inner.id, inner.about) = (id, about);
        inner
    }
}

impl Part {
    const fn of(inner: current::Part) -> Self {
        Self { id: inner.id, about: inner.about, inner }
    }

    fn current(self) -> current::Part {
        self.into()
    }

    /// See [`current::Part::is_named`].
    pub fn is_named(&self, word: &str) -> bool {
        self.current().is_named(word)
    }

    /// See [`current::Part::is_search`].
    pub fn is_search(&self) -> bool {
        self.current().is_search()
    }

    /// See [`current::Part::is_dynamic`].
    pub fn is_dynamic(&self) -> bool {
        self.current().is_dynamic()
    }

    /// See [`current::Part::model`].
    pub fn model(&self) -> Option<&'static str> {
        self.current().model()
    }

    /// See [`current::Part::set`].
    pub fn set(&self) -> Result<Set, String> {
        self.current().set().map(Into::into)
    }
}

/// A set of scenarios.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Set {
    /// The transition classes that were found in the model.
    pub classes: BTreeSet<String>,
    /// The scenarios, most valuable first.
    pub scenarios: Vec<Scenario>,
}

impl From<set::Set> for Set {
    fn from(it: set::Set) -> Self {
        Self { classes: it.classes, scenarios: each(&it.scenarios) }
    }
}

impl From<Set> for set::Set {
    fn from(it: Set) -> Self {
        Self { classes: it.classes, scenarios: each(&it.scenarios) }
    }
}

impl Set {
    /// See [`set::Set::covering`].
    pub fn covering(model: &str, candidates: Vec<(Scenario, BTreeSet<String>)>) -> Self {
        let candidates = candidates.into_iter().map(|(scenario, classes)| (scenario.into(), classes));
        set::Set::covering(model, candidates.collect()).into()
    }
}

impl fmt::Display for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        set::Set::from(self.clone()).fmt(f)
    }
}

impl FromStr for Set {
    type Err = <set::Set as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        set::Set::from_str(text).map(Into::into)
    }
}

/// What to play, and for how long.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Plan {
    /// All by default.
    pub parts: Vec<Part>,
    /// Search for this long. If unset, a fixed number of schedules is played.
    pub time: Option<Duration>,
    /// Overrides the number of schedules that each search plays.
    pub schedules: Option<usize>,
    /// Schedules from an earlier search, which are played first.
    pub corpus: Vec<Scenario>,
    /// Maximum number of runs spent shrinking a failure.
    pub shrink_runs: u32,
    /// Known failures, which end only their own schedule.
    pub known: Known,
}

impl Plan {
    /// A value for [`Plan::time`] that keeps a run through an adapter within five minutes.
    pub const TIME_MAX: Duration = current::Plan::TIME_MAX;

    fn current(&self) -> current::Plan {
        let mut plan = current::Plan::default();
        (plan.parts, plan.corpus, plan.known) = (each(&self.parts), each(&self.corpus), self.known.clone());
        (plan.time, plan.schedules, plan.shrink_runs) = (self.time, self.schedules, self.shrink_runs);
        plan
    }
}

impl Default for Plan {
    fn default() -> Self {
        let current::Plan { time, schedules, shrink_runs, known, .. } = current::Plan::default();
        Self { parts: PARTS.to_vec(), time, schedules, corpus: Vec::new(), shrink_runs, known }
    }
}

/// The result of a plan.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Explored {
    /// One for each part.
    pub cases: Vec<CaseReport>,
    /// One for each model whose tests were played.
    pub coverage: Vec<Coverage>,
    /// Schedules to seed the next search with.
    pub corpus: Vec<Scenario>,
}

impl Explored {
    /// Adds these parts to the report of the written cases.
    pub fn added_to(&self, report: Report) -> Report {
        let mut explored = current::Explored::default();
        explored.cases.clone_from(&self.cases);
        explored.added_to(report)
    }
}

/// See [`current::run`].
pub fn run(
    target: &Target,
    plan: &Plan,
    options: &Options,
    observer: &dyn Observer,
) -> Result<Explored, String> {
    let explored = current::run(&target.current(), &plan.current(), options, observer)?;
    Ok(Explored { corpus: each(&explored.corpus), cases: explored.cases, coverage: explored.coverage })
}

/// See [`current::unfinished`].
pub fn unfinished(target: &Target, plan: &Plan, options: &Options, part: &Part, because: &str) -> CaseReport {
    current::unfinished(&target.current(), &plan.current(), options, &part.current(), because)
}

/// See [`suite::conforms_with_search`].
pub fn conforms(target: &Target) -> Result<Report, String> {
    suite::conforms_with_search(&target.current())
}
