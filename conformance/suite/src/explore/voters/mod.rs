//! The search for quorums with voter changes. It works like the fixed-quorum search, with its own moves and
//! classes.

mod class;
mod moves;

use std::collections::BTreeSet;

pub use class::{VoterStatus, classes};
pub(super) use class::{classes_of, shape};
pub(super) use moves::next_move;

use super::domain::{Domain, Job, Run, scenario};
use super::quorum::Quorums;
use crate::play::RECOVERY;
use crate::scenario::{Member, Scenario, Step};
use crate::targets::{Builder, Capability};

/// Initial number of nodes, and how many of them are voters.
const SIZES: [(u8, u8); 7] = [(3, 3), (4, 3), (3, 1), (4, 4), (3, 2), (2, 2), (5, 4)];

/// The search domain for quorums with voter changes.
#[derive(Debug, Clone, Copy)]
pub struct DynamicQuorums;

/// Returns a head with `nodes` nodes, of which the first `voters` are voters. It is checked only by
/// invariants and ends with a recovery.
pub fn head(nodes: u8, voters: u8, pre_vote: Option<bool>) -> Scenario {
    let mut head = Scenario {
        title: format!("A schedule for {nodes} nodes, with {voters} as the first voters"),
        clauses: vec![RECOVERY.to_owned()],
        observers: (voters + 1..=nodes).map(Member).collect(),
        ..super::quorum::head(nodes, pre_vote)
    };
    head.needs.insert(Capability::VoterChanges);
    head
}

impl Domain for DynamicQuorums {
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        let modes: BTreeSet<Option<bool>> = Quorums.heads(can)?.iter().map(|head| head.pre_vote).collect();
        let led = [Step::Campaign { node: Member(1), loses: false }, Step::Settle];
        let of_size = |(nodes, voters)| modes.iter().map(move |mode| head(nodes, voters, *mode));
        Ok(SIZES.into_iter().flat_map(of_size).map(|head| scenario(&head, &led)).collect())
    }

    fn default_runs(&self) -> usize {
        400
    }

    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
        Quorums.run(job, builder, seed)
    }
}

// The former name.
#[doc(hidden)]
pub use VoterStatus as Standing;
