//! Testing beyond the written cases: tests generated from the models, and a search guided by model coverage.
//!
//! `specs/search.md` describes the method. [`run`] plays the [`Part`]s of a [`Plan`]. A [`Domain`](domain::Domain) knows one kind of system:
//! which steps make sense, and how to map what is observed to abstract states and transition classes. The players in [`play`](crate::play)
//! judge each step, so a failure replays as an ordinary scenario.

pub mod archive;
pub mod cluster;
pub mod domain;
pub mod ensemble;
mod fuzz;
mod part;
mod pool;
pub mod quorum;
mod report;
mod runner;
mod search;
pub mod set;
mod shrink;
pub mod voters;
mod workload;

use std::collections::BTreeSet;
use std::time::Duration;

pub use part::{PARTS, Part, domain_of};
pub use report::unfinished;
pub use runner::run;

use crate::results::{CaseReport, Report};
use crate::scenario::Scenario;
use crate::suite::Known;
use crate::targets::workload::WorkloadOptions;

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
    /// How to run the workloads.
    pub workload: WorkloadOptions,
}

impl Plan {
    /// A value for [`Plan::time`] that keeps a run through an adapter within five minutes.
    pub const TIME_MAX: Duration = Duration::from_secs(200);
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            parts: PARTS.to_vec(),
            time: None,
            schedules: None,
            corpus: Vec::new(),
            shrink_runs: 2000,
            known: Known::default(),
            workload: WorkloadOptions::default(),
        }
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

/// Which of a model's transition classes were seen on the target, in its generated tests or in the search.
#[derive(Debug, Clone, serde::Serialize)]
#[non_exhaustive]
pub struct Coverage {
    /// The model.
    pub model: &'static str,
    /// The classes that were seen.
    pub reached: BTreeSet<String>,
    /// The classes that were not seen.
    pub missed: BTreeSet<String>,
}

impl Explored {
    /// Adds these parts to the report of the written cases.
    pub fn added_to(&self, report: Report) -> Report {
        let Report { target, flaw, seed, strict, mut cases, .. } = report;
        cases.extend(self.cases.iter().cloned());
        Report::of(&target, flaw.as_deref(), seed, strict, cases)
    }
}
