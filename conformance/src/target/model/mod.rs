//! The models as targets: what the suite demands of others is possible here, and a case that the model cannot play is a wrong case.
//!
//! A model decides nothing by itself: a step of a scenario chooses among the actions that are enabled. What is not enabled is refused, or
//! is beyond the room that the model's state has, which is said.

mod election;
mod kraft;

use std::collections::BTreeSet;

pub use election::ElectionModel;
pub use kraft::KraftModel;

use super::{Builder, Capability, Fault, Setup, System};

/// The models, each for the scenarios that it can play: `kraft` for quorums, `zk-election` for candidates.
#[derive(Debug, Clone, Copy)]
pub struct Models {
    kraft: Option<KraftModel>,
    election: Option<ElectionModel>,
}

impl Default for Models {
    fn default() -> Self {
        Self { kraft: Some(KraftModel::default()), election: Some(ElectionModel::default()) }
    }
}

impl Models {
    /// The model that has this flaw, with it.
    ///
    /// # Errors
    /// If none has a flaw of this id.
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        match ElectionModel::with_flaw(id) {
            Ok(election) => Ok(Self { kraft: None, election: Some(election) }),
            Err(_) => Ok(Self { kraft: Some(KraftModel::with_flaw(id)?), election: None }),
        }
    }
}

impl Builder for Models {
    fn name(&self) -> String {
        "model".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        let kraft = self.kraft.iter().flat_map(Builder::capabilities);
        kraft.chain(self.election.iter().flat_map(Builder::capabilities)).collect()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let none = || Fault::Unsupported("the flaw belongs to another model".to_owned());
        if setup.ensemble.is_empty() {
            self.kraft.as_mut().ok_or_else(none)?.build(setup)
        } else {
            self.election.as_mut().ok_or_else(none)?.build(setup)
        }
    }
}
