//! The search of clusters.

use std::collections::BTreeSet;

use super::domain::{Domain, Job, Run};
use crate::play::Verdict;
use crate::scenario::Scenario;
use crate::target::{Builder, Capability};

/// The domain of clusters.
#[derive(Debug, Clone, Copy)]
pub struct Clusters;

impl Domain for Clusters {
    fn name(&self) -> &'static str {
        "clusters"
    }
    fn heads(&self, _can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        Err(Capability::Cluster)
    }
    fn default_runs(&self) -> usize {
        0
    }
    fn run(&self, _job: &Job, _builder: &mut dyn Builder, _seed: u64) -> Run {
        Run::empty(Verdict::Skip { because: "there is no search of clusters yet".to_owned() })
    }
}
