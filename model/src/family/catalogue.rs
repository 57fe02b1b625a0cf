//! All models, by name.

use super::entry::{Entry, Of, SecondSearch};
use super::request::{Usage, find_named};
use crate::isr::Isr;
use crate::kraft::Kraft;
use crate::kraft_voters::KraftVoters;
use crate::raft::Raft;
use crate::raft_members::RaftMembers;
use crate::zab::Zab;
use crate::zk_controller::ZkController;
use crate::zk_election::ZkElection;

/// A client's record beside two voter changes takes ten times the states, so only `--deep` has both in one search.
const RECORDS: SecondSearch =
    SecondSearch { default: &[("records", 1), ("changes", 1)], deep: &[("records", 1)] };

static CATALOGUE: [&dyn Entry; 8] = [
    &Of::<Zab>::NEW,
    &Of::<ZkElection>::NEW,
    &Of::<ZkController>::NEW,
    &Of::<Isr>::NEW,
    &Of::<Kraft>::NEW,
    &Of::<Raft>::NEW,
    &Of::<KraftVoters>::with(RECORDS),
    &Of::<RaftMembers>::with(RECORDS),
];

/// Every model, in the order of Kafka's history.
pub fn catalogue() -> &'static [&'static dyn Entry] {
    &CATALOGUE
}

/// The model with this name.
pub fn find(name: &str) -> Result<&'static dyn Entry, Usage> {
    find_named(catalogue(), |entry| entry.name(), name, &format!("there is no model {name}")).copied()
}

/// The models that have a flaw with this id.
pub(super) fn models_with_flaw(id: &str) -> Vec<&'static str> {
    let has = |entry: &&&dyn Entry| entry.card().flaws.iter().any(|flaw| flaw.id.eq_ignore_ascii_case(id));
    catalogue().iter().filter(has).map(|entry| entry.name()).collect()
}
