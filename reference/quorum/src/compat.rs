//! Constructors that take the rules of the first releases.

use highwater_core::Instant;
use highwater_core::quorum::{QuorumRules, Rules};
use highwater_log::disk::Disk;

use crate::{Config, OpenError, Replica, StateMachine};

impl<D: Disk, S: StateMachine> Replica<D, S> {
    /// Like [`Replica::open_under`], with only the rules for fixed voters.
    ///
    /// # Errors
    /// As [`Replica::open`].
    pub fn open_flawed(
        rules: Rules,
        config: Config,
        disk: D,
        blank: S,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Self::open_under(rules.into(), config, disk, blank, seed, now)
    }

    /// Like [`Replica::open_flawed`], with the rest of the rules too.
    ///
    /// # Errors
    /// As [`Replica::open`].
    pub fn open_with_rules(
        (rules, others): (Rules, QuorumRules),
        config: Config,
        disk: D,
        blank: S,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Self::open_under(rules.with_rest(others), config, disk, blank, seed, now)
    }
}
