//! Workloads: concurrent clients under faults, judged by their history (`specs/workloads.md`).

use std::path::PathBuf;
use std::time::Duration;

use highwater_model::trace::Story;

/// How to run the workloads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkloadOptions {
    /// How long faults are injected, if not for the default time.
    pub time: Option<Duration>,
    /// The size of every cluster. By default the seed decides.
    pub nodes: Option<u8>,
    /// Whether every Kafka cluster has three nodes that are only controllers. By default the seed decides.
    pub dedicated_controllers: bool,
    /// The names of the only sequences of faults that are drawn. If there are none, all are.
    pub sequences: Vec<String>,
    /// The names of sequences of faults that are never drawn.
    pub except_sequences: Vec<String>,
    /// Where to save all histories. By default only those of failures are saved, in the working directory.
    pub histories: Option<PathBuf>,
}

/// What the runner gives a target that runs a workload.
pub trait WorkloadObserver: Sync {
    /// Whether to go on.
    fn goes_on(&self) -> bool;

    /// Shows progress.
    fn progress(&self, line: &str);

    /// Whether the user already knows this failure, so that the workload continues past it.
    fn is_known(&self, clause: &str, found: &str) -> bool;

    /// Like [`Self::is_known`], without counting the failure in the report.
    #[doc(hidden)]
    fn accepts(&self, clause: &str, found: &str) -> bool {
        self.is_known(clause, found)
    }

    /// Whether the workload should end at its first violation.
    #[doc(hidden)]
    fn fails_fast(&self) -> bool {
        false
    }

    /// The command that repeats the cluster with this seed.
    fn repeat(&self, seed: u64) -> String;
}

/// A request to run a workload.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct WorkloadRequest<'a> {
    /// The options that the user gave.
    pub options: &'a WorkloadOptions,
    /// The seed of the first cluster. Later ones count up from it.
    pub seed: u64,
    /// How many clusters may run at once.
    pub at_once: usize,
    /// The runner.
    pub observer: &'a dyn WorkloadObserver,
}

/// The result of a workload.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct WorkloadReport {
    /// What was run, in one line.
    pub title: String,
    /// What was left out, and where the histories are.
    pub notes: Vec<String>,
    /// Why there is no verdict, unless there is a failure.
    pub inconclusive: Option<String>,
    /// The first violation that is not a known one.
    pub failure: Option<WorkloadFailure>,
}

/// A violation that a workload found.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct WorkloadFailure {
    /// The seed of its cluster.
    pub seed: u64,
    /// The violated clause.
    pub clause: String,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
    /// The operations and faults that show it, one per line.
    pub operations: String,
    /// The same, as a diagram.
    pub story: Option<Story>,
}
