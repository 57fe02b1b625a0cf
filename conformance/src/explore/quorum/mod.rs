//! The search of quorums.

use std::collections::BTreeSet;

use super::domain::{Domain, Job, Run};
use crate::play::Verdict;
use crate::scenario::Scenario;
use crate::target::{Builder, Capability};

/// The domain of quorums.
#[derive(Debug, Clone, Copy)]
pub struct Quorums;

impl Domain for Quorums {
    fn name(&self) -> &'static str {
        "quorums"
    }
    fn heads(&self, _can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        Err(Capability::Quorum)
    }
    fn default_runs(&self) -> usize {
        0
    }
    fn run(&self, _job: &Job, _builder: &mut dyn Builder, _seed: u64) -> Run {
        Run::empty(Verdict::Skip { because: "there is no search of quorums yet".to_owned() })
    }
}
