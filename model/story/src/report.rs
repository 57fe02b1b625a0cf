//! The report of a model run: the JSON of `--json`, and the source of what the command prints.

use highwater_search::{Cut, Fired, PropertyVerdict, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Story;

/// All runs of one command.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    /// One per search.
    pub runs: Vec<RunReport>,
}

impl Report {
    /// The worst verdict of all runs: violated, then incomplete, then holds.
    pub fn verdict(&self) -> Verdict {
        let rank = |verdict: &Verdict| match verdict {
            Verdict::Violated => 2,
            Verdict::Incomplete => 1,
            Verdict::Holds => 0,
        };
        self.runs.iter().map(|run| run.verdict).max_by_key(rank).unwrap_or(Verdict::Incomplete)
    }
}

/// One search of one model.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunReport {
    /// The model's name.
    pub model: String,
    /// `safety` or `liveness`.
    pub search: String,
    /// The granularity, `fine` by default.
    pub grain: String,
    /// The bounds in force, by name.
    pub bounds: serde_json::Map<String, serde_json::Value>,
    /// The flaw, rule or control that was switched.
    pub switched: Option<String>,
    /// Whether orbits of node names were counted instead of states.
    pub symmetry: bool,
    /// The overall verdict.
    pub verdict: Verdict,
    /// What cut an incomplete search short.
    pub cut: Option<Cut>,
    /// If checkpoints were written: the level after which `--resume` continues.
    pub checkpoint: Option<u32>,
    /// Successors generated, including the initial states.
    pub generated: u64,
    /// Distinct states; orbits under symmetry.
    pub unique: u64,
    /// Levels, including that of the initial states.
    pub depth: u32,
    /// States without successors.
    pub terminal: u64,
    /// Wall time in seconds.
    pub seconds: f64,
    /// The search's peak memory, in bytes.
    pub memory_bytes_peak: u64,
    /// The probability that two distinct states shared a fingerprint.
    pub collision_probability: f64,
    /// The verdict on each property.
    pub properties: Vec<PropertyReport>,
    /// How often each kind of action fired.
    pub actions: Vec<Fired>,
    /// The story of the requested property, or of the first one violated.
    pub counterexample: Option<Story>,
}

/// The verdict on one property.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PropertyReport {
    /// The property's name.
    pub name: String,
    /// `always`, `sometimes`, `leads-to` or `deadlock`.
    pub kind: String,
    /// The clause in `specs/`.
    pub clause: String,
    /// The verdict.
    pub verdict: PropertyVerdict,
    /// The length of the shortest counterexample, if there is one.
    pub steps: Option<usize>,
}
