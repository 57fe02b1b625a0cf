//! The invariants checked after every step.

use std::collections::BTreeMap;

use highwater_core::zab::RoleName;
use highwater_ensemble::{Replica, ServerId, Zxid};
use highwater_lab::invariant::{rival_leader, states_agree};
use highwater_log::disk::SimulatedDisk;

/// The checker's state for the whole ensemble.
#[derive(Default)]
pub(crate) struct Checks {
    /// The tree digest at each zxid.
    trees: BTreeMap<Zxid, i64>,
    /// The leader of each epoch.
    leaders: BTreeMap<u32, ServerId>,
    /// The last transaction acknowledged to a client.
    acknowledged: Zxid,
    /// The last transaction that any server has applied.
    pub(crate) applied: Zxid,
}

impl std::fmt::Debug for Checks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { trees, leaders, acknowledged, applied } = self;
        let trees = trees.len();
        write!(
            f,
            "{trees} trees up to {applied}, writes acknowledged up to {acknowledged}, leaders {leaders:?}"
        )
    }
}

/// The checker's state for one server since it started.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    zxid: Zxid,
    /// Until this zxid its tree may be ahead of the zxid it reports, because it was loaded from a snapshot.
    exact_from: Zxid,
    /// Where its log begins.
    base: Zxid,
    epoch: Option<u32>,
}

impl Seen {
    /// The state for a server that starts when the ensemble is at `applied`.
    pub(crate) fn from(applied: Zxid) -> Self {
        Self { exact_from: applied, ..Self::default() }
    }
}

impl Checks {
    /// Records that a write was acknowledged to a client.
    pub(crate) fn acknowledge(&mut self, zxid: Zxid) {
        self.acknowledged = self.acknowledged.max(zxid);
    }

    /// Checks a server after a step.
    pub(crate) fn look(&mut self, seen: &mut Seen, replica: &Replica<SimulatedDisk>) -> Result<(), String> {
        let (zab, database) = (replica.zab(), replica.database());
        let me = zab.config().me;
        let established = zab.established();
        if established != seen.epoch {
            seen.epoch = established;
            if let Some(epoch) = established.filter(|_| zab.role() == RoleName::Leading) {
                if let Some(first) = rival_leader(&mut self.leaders, epoch, me) {
                    return Err(format!("{first} and {me} both lead epoch {epoch}"));
                }
                let last = zab.history().last();
                if last < self.acknowledged {
                    let lost = self.acknowledged;
                    return Err(format!(
                        "{me} leads epoch {epoch} with a log up to {last}; a client was told of {lost}"
                    ));
                }
            }
        }
        let zxid = database.last_zxid();
        if zxid == seen.zxid {
            return Ok(());
        }
        if zxid < seen.zxid {
            return Err(format!("{me} went back from {} to {zxid}", seen.zxid));
        }
        // A snapshot from the leader replaces the tree, and may include transactions that the leader applied
        // later.
        let base = zab.history().base();
        if base != seen.base && zab.role() == RoleName::Joining {
            seen.exact_from = self.applied.max(zxid);
        }
        seen.base = base;
        seen.zxid = zxid;
        self.applied = self.applied.max(zxid);
        // Checking a whole tree costs as much as everything else, so check every fourth transaction, the same
        // ones on all servers.
        if zxid < seen.exact_from || !zxid.counter.is_multiple_of(4) {
            return Ok(());
        }
        if !states_agree(&mut self.trees, zxid, database.digest()) {
            return Err(format!("{me} has another tree as of {zxid} than another server had"));
        }
        for (session, path) in database.ephemerals() {
            if !database.has_session(session) {
                return Err(format!("{me} has {path} of session {session:#x}, which is over, as of {zxid}"));
            }
        }
        Ok(())
    }
}
