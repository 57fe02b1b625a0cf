//! The voter set and its majorities.

use alloc::vec::Vec;

use super::{Config, Identity, OpenError, ReplicaKey};
use crate::batch::Voter;
use crate::{NodeId, Offset, Uuid};

/// The maximum number of voters in a quorum.
pub(super) const VOTERS_MAX: usize = 64;

/// The voters, sorted by id.
///
/// - At most 64, with unique ids. Empty only on a node that has yet to learn them from the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voters {
    keys: Vec<ReplicaKey>,
}

/// A subset of the voters, with one bit per index in [`Voters`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct VoterSet(u64);

impl VoterSet {
    pub(super) fn insert(&mut self, index: usize) {
        self.0 |= 1 << index;
    }

    pub(super) fn contains(self, index: usize) -> bool {
        self.0 >> index & 1 == 1
    }

    pub(super) fn count(self) -> usize {
        self.0.count_ones() as usize
    }
}

impl Voters {
    pub(super) fn configured(config: &Config) -> Result<Self, OpenError> {
        Self::of(config.voters.clone())
    }

    /// The voters of a VotersRecord.
    ///
    /// # Errors
    /// If there are too many, or an id appears twice.
    pub fn recorded(voters: &[Voter]) -> Result<Self, OpenError> {
        Self::of(voters.iter().map(|voter| voter.key).collect())
    }

    fn of(mut keys: Vec<ReplicaKey>) -> Result<Self, OpenError> {
        keys.sort_unstable();
        if keys.len() > VOTERS_MAX {
            return Err(OpenError::TooManyVoters { found: keys.len() });
        }
        if let Some(pair) = keys.windows(2).find(|pair| pair[0].id == pair[1].id) {
            return Err(OpenError::DuplicateVoter(pair[0].id));
        }
        Ok(Self { keys })
    }

    /// The number of voters.
    pub fn count(&self) -> usize {
        self.keys.len()
    }

    /// The voters.
    pub fn keys(&self) -> &[ReplicaKey] {
        &self.keys
    }

    /// Their ids.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.keys.iter().map(|key| key.id)
    }

    /// The smallest number of voters that is more than half.
    pub fn majority(&self) -> usize {
        self.keys.len() / 2 + 1
    }

    /// The key of the voter with this id.
    pub fn key(&self, id: NodeId) -> Option<ReplicaKey> {
        self.index(id).map(|index| self.keys[index])
    }

    pub(super) fn index(&self, id: NodeId) -> Option<usize> {
        self.keys.iter().position(|key| key.id == id)
    }

    /// This replica's index, if it is a voter. Directories must match too, unless either side does not know
    /// the directory.
    pub(super) fn index_of(&self, replica: ReplicaKey, identity: Identity) -> Option<usize> {
        let index = self.index(replica.id)?;
        is_same(self.keys[index], replica, identity).then_some(index)
    }

    /// The largest offset that `count` voters have reached. `reached` gives each voter's progress.
    pub(super) fn reached_by(&self, count: usize, reached: impl Fn(usize) -> Offset) -> Offset {
        // With so few voters, counting for each is cheaper than sorting.
        let voters = 0..self.keys.len();
        let by_enough =
            |offset: &Offset| voters.clone().filter(|&voter| reached(voter) >= *offset).count() >= count;
        voters.clone().map(&reached).filter(by_enough).max().unwrap_or(0)
    }
}

/// Whether `replica` matches `voter`. A voter configured without a directory id matches any directory
/// (KIP-853, kraft.version 0).
pub(super) fn is_same(voter: ReplicaKey, replica: ReplicaKey, identity: Identity) -> bool {
    voter.id == replica.id
        && (identity == Identity::IdOnly
            || voter.directory == Uuid::ZERO
            || voter.directory == replica.directory)
}
