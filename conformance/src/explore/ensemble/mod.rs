//! The search of ensembles.

use std::collections::BTreeSet;

use super::domain::{Domain, Job, Run};
use crate::play::Verdict;
use crate::scenario::Scenario;
use crate::target::{Builder, Capability};

/// The domain of ensembles.
#[derive(Debug, Clone, Copy)]
pub struct Ensembles;

impl Domain for Ensembles {
    fn name(&self) -> &'static str {
        "ensembles"
    }
    fn heads(&self, _can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        Err(Capability::Ensemble)
    }
    fn default_runs(&self) -> usize {
        0
    }
    fn run(&self, _job: &Job, _builder: &mut dyn Builder, _seed: u64) -> Run {
        Run::empty(Verdict::Skip { because: "there is no search of ensembles yet".to_owned() })
    }
}
