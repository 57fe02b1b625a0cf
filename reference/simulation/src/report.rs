//! The results of runs.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::Violation;
use crate::scenario::{FaultKind, Scenario, Script};

/// A position in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Place {
    /// Events so far.
    pub step: u64,
    /// Virtual time, in microseconds.
    pub time_us: u64,
}

/// The result of one run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The scenario that was run.
    pub scenario: Scenario,
    /// Where it ended.
    pub place: Place,
    /// The violation, if any.
    pub violation: Option<Violation>,
    /// A script of everything that happened.
    pub script: Script,
    /// Event counts.
    pub counts: Counts,
    /// A step-by-step trace, if requested.
    pub trace: Option<String>,
}

/// Event counts, which show that a run was not vacuous.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Runs.
    pub worlds: u64,
    /// Events under faults.
    pub steps: u64,
    /// All events: deliveries, timers, flushes, client operations, starts.
    pub events: u64,
    /// Messages delivered between nodes.
    pub deliveries: u64,
    /// Quorum leader elections.
    pub quorum_elections: u64,
    /// Partition leaders that took over.
    pub partition_elections: u64,
    /// Metadata batches committed.
    pub metadata_batches: u64,
    /// Log truncations.
    pub truncations: u64,
    /// Starts after the first.
    pub restarts: u64,
    /// Restarts that lost records.
    pub lossy_restarts: u64,
    /// Client requests answered.
    pub operations: u64,
    /// Records acknowledged to their producers.
    pub acknowledged: u64,
    /// Idempotent producers' batches that were acknowledged after a retry.
    pub repeated: u64,
    /// Records read by consumers.
    pub read: u64,
    /// Elections of the last leader because no replica was eligible (KIP-966).
    pub forsaken: u64,
    /// Runs that settled after their faults.
    pub settled: u64,
    /// Virtual time, in microseconds.
    pub time_us: u64,
    /// Partitions with weaker checks after an allowed data loss, by cause.
    pub tainted: BTreeMap<&'static str, u64>,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Runs by profile.
    pub profiles: BTreeMap<String, u64>,
}

impl Counts {
    pub(crate) fn fault(&mut self, kind: FaultKind) {
        *self.faults.entry(kind.name()).or_default() += 1;
    }

    /// Adds another run's counts.
    pub fn add(&mut self, other: &Counts) {
        let pairs: [(&mut u64, u64); 17] = [
            (&mut self.worlds, other.worlds),
            (&mut self.steps, other.steps),
            (&mut self.events, other.events),
            (&mut self.deliveries, other.deliveries),
            (&mut self.quorum_elections, other.quorum_elections),
            (&mut self.partition_elections, other.partition_elections),
            (&mut self.metadata_batches, other.metadata_batches),
            (&mut self.truncations, other.truncations),
            (&mut self.restarts, other.restarts),
            (&mut self.lossy_restarts, other.lossy_restarts),
            (&mut self.operations, other.operations),
            (&mut self.acknowledged, other.acknowledged),
            (&mut self.repeated, other.repeated),
            (&mut self.read, other.read),
            (&mut self.forsaken, other.forsaken),
            (&mut self.settled, other.settled),
            (&mut self.time_us, other.time_us),
        ];
        for (mine, its) in pairs {
            *mine += its;
        }
        for (why, count) in &other.tainted {
            *self.tainted.entry(why).or_default() += count;
        }
        for (kind, count) in &other.faults {
            *self.faults.entry(kind).or_default() += count;
        }
        for (profile, count) in &other.profiles {
            *self.profiles.entry(profile.clone()).or_default() += count;
        }
    }
}
