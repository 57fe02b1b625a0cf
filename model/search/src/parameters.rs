//! Identifies a search, so that processes and checkpoints can be checked against each other.

use std::collections::HashSet;
use std::hash::Hash;

use super::fingerprint::fingerprint;
use super::spec::Spec;

/// What must match between all processes of a search, and between a checkpoint and the search that resumes
/// it: named values such as the version, model, bounds and rules.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct SearchParameters(pub Vec<(String, String)>);

impl SearchParameters {
    /// Adds a value that must match.
    pub fn add(&mut self, name: &str, value: impl ToString) {
        self.0.push((name.to_owned(), value.to_string()));
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The first difference from other parameters: its name, the value here, and the value there.
    pub fn difference(&self, other: &Self) -> Option<(String, String, String)> {
        let value = |parameters: &Self, name: &str| parameters.get(name).unwrap_or("nothing").to_owned();
        let names = self.0.iter().chain(&other.0).map(|(name, _)| name);
        let differs = |name: &&String| value(self, name) != value(other, name);
        names.into_iter().find(differs).map(|name| (name.clone(), value(self, name), value(other, name)))
    }
}

/// How many states [`signature`] looks at.
const SIGNED_STATES: usize = 4096;

/// A checksum that distinguishes models with the same name, bounds and rules but different code. It covers
/// the fingerprints of the first states in breadth-first order, and the number of actions in each.
pub fn signature<M: Spec>(model: &M, symmetry: bool) -> u64 {
    let known_as = |state: M::State| if symmetry { model.canonical(&state) } else { state };
    let mut seen = HashSet::new();
    let mut states = Vec::new();
    let mut words: Vec<u64> = vec![size_of::<M::State>() as u64];
    let mut add = |state: M::State, states: &mut Vec<M::State>| {
        let fingerprint = fingerprint(&state);
        if states.len() < SIGNED_STATES && seen.insert(fingerprint) {
            states.push(state);
        }
        fingerprint
    };
    for state in model.init_states() {
        words.push(add(known_as(state), &mut states));
    }
    let mut actions = Vec::new();
    let mut at = 0;
    while let Some(state) = states.get(at).copied() {
        actions.clear();
        model.actions(&state, &mut actions);
        words.push(actions.len() as u64);
        for action in &actions {
            if let Some(next) = model.next_state(&state, *action).filter(|next| model.within_boundary(next)) {
                words.push(add(known_as(next), &mut states));
            }
        }
        at += 1;
    }
    fingerprint(&Words(&words))
}

/// Hashes whole words without the length prefix that a slice adds.
pub(crate) struct Words<'w>(pub(crate) &'w [u64]);

impl Hash for Words<'_> {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.0.iter().for_each(|word| hasher.write_u64(*word));
    }
}
