//! The servers of an ensemble, and their quorums.

use alloc::vec::Vec;

use super::{Config, OpenError};
use crate::ServerId;

/// The largest epoch that fits in a zxid, which is signed in ZooKeeper.
pub(super) const EPOCH_MAX: u32 = i32::MAX as u32;

/// A set of servers, with one bit per id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct ServerSet([u64; 4]);

impl ServerSet {
    pub(super) fn of(ids: &[ServerId]) -> Self {
        let mut set = Self::default();
        ids.iter().for_each(|&id| set.insert(id));
        set
    }

    pub(super) fn insert(&mut self, id: ServerId) {
        self.0[usize::from(id.0 >> 6)] |= 1 << (id.0 & 63);
    }

    pub(super) fn remove(&mut self, id: ServerId) {
        self.0[usize::from(id.0 >> 6)] &= !(1 << (id.0 & 63));
    }

    pub(super) fn extend(&mut self, others: Self) {
        self.0.iter_mut().zip(others.0).for_each(|(word, other)| *word |= other);
    }

    pub(super) fn contains(self, id: ServerId) -> bool {
        self.0[usize::from(id.0 >> 6)] >> (id.0 & 63) & 1 == 1
    }

    pub(super) fn count(self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }
}

/// The servers of an ensemble, fixed for as long as a server is up.
///
/// - Each server appears exactly once, in one of the lists. At least one is a participant.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Servers {
    pub(super) participants: Vec<ServerId>,
    participating: ServerSet,
    observing: ServerSet,
}

impl Servers {
    pub(super) fn configured(config: &Config) -> Result<Self, OpenError> {
        let mut participants = config.participants.clone();
        participants.sort_unstable();
        let mut all = config.participants.clone();
        all.extend(&config.observers);
        all.sort_unstable();
        if participants.is_empty() {
            return Err(OpenError::NoParticipants);
        }
        if let Some(pair) = all.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(OpenError::DuplicateServer(pair[0]));
        }
        if !all.contains(&config.me) {
            return Err(OpenError::NotAServer(config.me));
        }
        let participating = ServerSet::of(&participants);
        Ok(Self { participants, participating, observing: ServerSet::of(&config.observers) })
    }

    pub(super) fn participates(&self, id: ServerId) -> bool {
        self.participating.contains(id)
    }

    pub(super) fn knows(&self, id: ServerId) -> bool {
        self.participating.contains(id) || self.observing.contains(id)
    }

    /// Whether these participants are more than half of all.
    pub(super) fn is_quorum(&self, participants: ServerSet) -> bool {
        participants.count() >= self.quorum()
    }

    /// The smallest number of participants that is more than half.
    pub(super) fn quorum(&self) -> usize {
        self.participants.len() / 2 + 1
    }
}
