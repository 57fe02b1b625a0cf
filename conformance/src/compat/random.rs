//! Unguided random schedules.

use std::collections::BTreeSet;

use highwater_conformance_suite::play::{Played, Situation};
use highwater_conformance_suite::random::{self as current, Counts, Plan};
use highwater_conformance_suite::results::{CaseReport, Report};
use highwater_conformance_suite::suite::{Hits, Known};
use proptest::strategy::Strategy;

use super::capability::{self, Capability};
use super::registry::Target;
use super::scenario::Scenario;
use super::step::Step;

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

impl From<current::Found> for Found {
    fn from(it: current::Found) -> Self {
        Self {
            number: it.number,
            steps: it.steps,
            plays: it.plays,
            scenario: it.scenario.into(),
            played: it.played,
        }
    }
}

impl From<Found> for current::Found {
    fn from(it: Found) -> Self {
        Self {
            number: it.number,
            steps: it.steps,
            plays: it.plays,
            scenario: it.scenario.into(),
            played: it.played,
        }
    }
}

impl From<current::Outcome> for Outcome {
    fn from(it: current::Outcome) -> Self {
        Self { counts: it.counts, found: it.found.map(Into::into), incomplete: it.incomplete }
    }
}

impl From<Outcome> for current::Outcome {
    fn from(it: Outcome) -> Self {
        Self { counts: it.counts, found: it.found.map(Into::into), incomplete: it.incomplete }
    }
}

/// See [`current::run`].
pub fn run(target: &Target, plan: &Plan, goes_on: &(dyn Fn() -> bool + Sync)) -> Result<Outcome, String> {
    current::run(&target.current(), plan, goes_on).map(Into::into)
}

/// See [`current::run_except`].
pub fn run_except(
    target: &Target,
    plan: &Plan,
    known: &Known,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Result<(Outcome, Hits), String> {
    current::run_except(&target.current(), plan, known, goes_on).map(|(outcome, hits)| (outcome.into(), hits))
}

/// See [`current::report`].
pub fn report(target: &Target, plan: &Plan, outcome: &Outcome, seconds: f64) -> Report {
    current::report(&target.current(), plan, &outcome.clone().into(), seconds)
}

/// See [`current::report_except`].
pub fn report_except(
    target: &Target,
    plan: &Plan,
    known: &Known,
    outcome: &Outcome,
    hits: &Hits,
    seconds: f64,
) -> Report {
    current::report_except(&target.current(), plan, known, &outcome.clone().into(), hits, seconds)
}

/// See [`current::unfinished`].
pub fn unfinished(target: &Target, plan: &Plan, known: &Known, because: &str) -> CaseReport {
    current::unfinished(&target.current(), plan, known, because)
}

/// Random schedules for quorums.
pub(crate) mod draw {
    use super::*;
    use current::draw::{Draw, Mix};

    /// See [`current::draw::draws`].
    pub fn draws(can: &BTreeSet<Capability>, mix: Mix) -> impl Strategy<Value = Vec<Draw>> + use<> {
        current::draw::draws(&capability::current(can), mix)
    }

    /// See [`current::draw::Resolver`].
    pub struct Resolver(current::draw::Resolver);

    impl Resolver {
        /// A resolver of these draws.
        pub fn new(draws: &[Draw]) -> Self {
            Self(current::draw::Resolver::new(draws))
        }

        /// The next step, if there is one.
        pub fn next(&mut self, at: &Situation) -> Option<Step> {
            self.0.next(at).map(Into::into)
        }
    }
}

/// Random schedules for clusters.
pub(crate) mod cluster {
    use super::*;
    use current::cluster::Draw;

    /// See [`current::cluster::draws`].
    pub fn draws(can: &BTreeSet<Capability>) -> impl Strategy<Value = Vec<Draw>> + use<> {
        current::cluster::draws(&capability::current(can))
    }

    /// See [`current::cluster::Resolver`].
    pub struct Resolver(current::cluster::Resolver);

    impl Resolver {
        /// A resolver of these draws.
        pub fn new(draws: &[Draw]) -> Self {
            Self(current::cluster::Resolver::new(draws))
        }

        /// The next step, if there is one.
        pub fn next(&mut self, at: &Situation) -> Option<Step> {
            self.0.next(at).map(Into::into)
        }
    }
}
