//! The target `textbook`: Raft as in Ongaro's dissertation, as a live library in simulated time.
//!
//! KRaft has no joint consensus, leases or TimeoutNow, so the reference cannot show that the suite finds bugs in them. This Raft has all three, and
//! the rules and flaws of the model `raft-members`. It flushes every write at once and takes no snapshots.

mod group;
mod node;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::BTreeSet;

use highwater_model::raft_members::Dissertation;
use highwater_model::reconfig::{Protocol, Rules};

use highwater_conformance_suite::targets::{Builder, Capability, Fault, Setup, System};

/// Builds groups of the textbook Raft.
#[derive(Debug, Clone, Copy, Default)]
pub struct Textbook {
    rules: Rules,
}

impl Textbook {
    /// The ids of its flaws.
    pub fn flaws() -> impl Iterator<Item = &'static str> {
        Dissertation::FLAWS.iter().map(|flaw| flaw.id)
    }

    /// The target with a flaw from `raft-members`, given by id or name.
    ///
    /// # Errors
    /// If there is no such flaw.
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let Some(flaw) =
            Dissertation::FLAWS.iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id) || flaw.name == id)
        else {
            let known: Vec<&str> = Self::flaws().collect();
            return Err(format!("the target textbook has no flaw {id}; it has {}", known.join(" ")));
        };
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        Ok(Self { rules })
    }
}

impl Builder for Textbook {
    fn name(&self) -> String {
        "textbook".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [
            C::Processes,
            C::Links,
            C::Pauses,
            C::Live,
            C::LinearizableReads,
            C::Steady,
            C::LeaderTransfer,
            C::Reconfiguration,
        ]
        .into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        setup.without_config()?;
        if setup.quorum.is_empty() {
            return Err(Fault::Unsupported("clusters or ensembles".to_owned()));
        }
        Ok(Box::new(group::Group::new(&setup.quorum, self.rules, setup.seed)))
    }
}
