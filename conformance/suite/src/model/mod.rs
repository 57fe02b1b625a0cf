//! The models as targets. They show that the suite's demands can be met: a case that the model cannot play is
//! wrong.
//!
//! A model decides nothing by itself. Each scenario step chooses among the enabled actions. An action that is
//! not enabled is refused, or reported as exceeding the model's bounds.

mod election;
mod kraft;

use std::collections::BTreeSet;

pub use election::ElectionModel;
pub use kraft::KraftModel;

use crate::targets::{Builder, Capability, Fault, Setup, System};

/// The models, each used for the scenarios it can play: `kraft` for quorums, `zk-election` for candidates.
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
    /// The model that has this flaw, with the flaw enabled.
    ///
    /// # Errors
    /// If no model has a flaw with this id.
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
