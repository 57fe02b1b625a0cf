//! Trials: inputs that schedules rarely produce, fed to a copy of a core in a state that a schedule has
//! reached.
//!
//! A stale response that differs from the awaited one in a single field is very unlikely to arise by chance.
//! A trial fabricates it, checks what the copy does, and drops the copy, so the schedule continues
//! undisturbed. `specs/search/trials.md` lists the trials.

mod controller;
mod partition;
mod producers;
mod quorum;
#[cfg(all(test, feature = "flaws"))]
mod tests;
mod tree;
mod zab;

use std::collections::BTreeSet;

use highwater_core::controller::Controller;
use highwater_core::coordination::Database;
use highwater_core::partition::Partition;
use highwater_core::quorum::Quorum;
use highwater_core::zab::Zab;
use highwater_core::{Instant, Rng, Token};
use highwater_log::disk::SimulatedDisk;
use highwater_node::Node;
use highwater_node::message::TopicPartition;

use super::Check;

/// No request in a schedule uses this token.
const TOKEN: Token = Token::MAX;

/// Chooses the trials for one play. Each state gets at most one, and always the same one, so that a failure
/// can be replayed.
#[derive(Default)]
pub(super) struct Trials {
    seen: BTreeSet<u64>,
}

impl Trials {
    /// Returns an RNG seeded only by the state, for one in `sparse` new states.
    fn rng(&mut self, state: &[i64], sparse: u64) -> Option<Rng> {
        let mut hash = 0;
        for part in state {
            hash = Rng::new(hash ^ *part as u64).roll();
        }
        (hash.is_multiple_of(sparse) && self.seen.insert(hash)).then(|| Rng::new(hash))
    }

    pub(super) fn quorum(&mut self, core: &Quorum, now: Instant) -> Check {
        let (log, voted) = (core.log(), core.election().voted.map_or(0, |key| key.id.0));
        let place = i64::from(core.config().me.id.0) << 8 | core.voters().count() as i64;
        let state = [
            place,
            core.role() as i64,
            core.epoch().into(),
            voted.into(),
            log.start(),
            log.end(),
            log.last_epoch().into(),
        ];
        self.rng(&state, 2).map_or(Ok(()), |mut rng| quorum::run(core, now, &mut rng))
    }

    pub(super) fn node(&mut self, node: &Node<SimulatedDisk>, now: Instant) -> Check {
        for (id, core) in node.partitions() {
            self.replica(node, id, core, now)?;
        }
        node.controller().map_or(Ok(()), |core| self.controller(core, &node.config().cluster_id, now))
    }

    fn replica(
        &mut self,
        node: &Node<SimulatedDisk>,
        id: TopicPartition,
        core: &Partition,
        now: Instant,
    ) -> Check {
        let (log, config) = (core.log(), core.config());
        let state =
            [config.broker_epoch, core.state().partition_epoch.into(), log.end(), log.last_epoch().into()];
        let Some(mut rng) = self.rng(&state, 1) else { return Ok(()) };
        producers::match_log(node, id, log)?;
        match rng.below(32) {
            0 => producers::run(node, id, &mut rng),
            1..12 => partition::run(core, now, &mut rng),
            _ => Ok(()),
        }
    }

    fn controller(&mut self, core: &Controller, cluster: &str, now: Instant) -> Check {
        if !core.is_active() {
            return Ok(());
        }
        let mut state = vec![core.applied()];
        state.extend(
            core.image().brokers().values().map(|broker| 2 * broker.epoch + i64::from(broker.fenced)),
        );
        self.rng(&state, 4).map_or(Ok(()), |mut rng| controller::run(core, cluster, now, &mut rng))
    }

    pub(super) fn server(&mut self, core: &Zab, database: &Database, now: Instant) -> Check {
        let place = i64::from(core.config().me.0) << 8 | core.config().participants.len() as i64;
        let state = [place, core.role() as i64, core.epochs().accepted.into(), core.history().last().into()];
        let Some(mut rng) = self.rng(&state, 5) else { return Ok(()) };
        if rng.below(3) == 0 { tree::run(database, &mut rng) } else { zab::run(core, now, &mut rng) }
    }
}

/// Picks a random item. `items` must not be empty.
fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.below(items.len() as u64) as usize]
}
