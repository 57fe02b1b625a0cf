//! Follows epochs, logs and deliveries, in every role.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::zab::log::{EpochChange, StoredEpochs};
use highwater_conformance_suite::checks::zab::safety::{Copies, Delivery};

use super::{CheckResult, Node, Server};
use crate::checks::zab::broadcast::{Appended, CompletedFlush};
use crate::checks::zab::log::{LogEnd, Restart};
use crate::checks::zab::observed::{Proposals, Voters, bit, wide};
use crate::checks::zab::safety::{Delivered, LoggedRun};

/// What the whole ensemble has proposed and delivered.
#[derive(Default)]
pub(super) struct History {
    pub(super) proposals: Proposals,
    /// The last transaction that any server has delivered, and the epoch in which that happened.
    delivered: u64,
    delivered_in: u64,
    /// Servers that have lost a disk.
    pub(super) wiped: u64,
}

impl History {
    pub(super) fn check_delivery(
        &mut self,
        servers: &[Server],
        at: usize,
        voters: Voters,
        before: u64,
    ) -> CheckResult {
        let server = &servers[at];
        let (zxid, logged, epoch) = (server.committed, server.is.zab.logged, server.is.zab.current);
        let (latest, latest_in, proposals) = (self.delivered, self.delivered_in, &self.proposals);
        Delivery { node: server.is.node, before, zxid }.check()?;
        Delivered { zxid, logged, epoch, leads: server.leads(), latest, latest_in, proposals }.check()?;
        if zxid > latest {
            (self.delivered, self.delivered_in) = (zxid, epoch);
        } else if proposals.contains(logged, server.was.zab.logged) {
            return Ok(());
        }
        // Disks are slow to read, so the count stops at a quorum.
        let mut holders = self.wiped;
        for server in servers {
            if !voters.is_quorum(holders) && server.disk.durable().holds(self.delivered) {
                holders |= bit(server.is.node);
            }
        }
        Copies { zxid: self.delivered, voters: voters.count(), copies: voters.among(holders) }.check()
    }
}

impl Server {
    pub(super) fn check_epochs(&self, voters: Voters, proposals: &mut Proposals) -> CheckResult {
        let (node, was, is) = (self.is.node, self.was.zab, self.is.zab);
        let (accepted, current) = (is.accepted, is.current);
        EpochChange { node, before: &was, after: &is }.check()?;
        StoredEpochs { node, accepted, current }.check()?;
        LogEnd { accepted, logged: is.logged }.check()?;
        let learns = was.elected.is_some_and(|leader| leader != self.is.node);
        if accepted > was.accepted
            && !self.links.iter().any(|link| link.to_leader && link.leader.epoch == accepted)
        {
            self.check_new_epoch(voters)?;
        }
        // A starting server may adopt the epoch of its last transaction, since it has the whole history
        // before that.
        if current == was.current || self.starts() && current == is.logged >> 32 {
            Ok(())
        } else if learns {
            self.check_joined_epoch()
        } else {
            self.check_discovery(voters, proposals)
        }
    }

    pub(super) fn check_flush(&mut self, node: &Node) -> CheckResult {
        if let Some((syncs, sure)) = self.flush.take()
            && syncs == self.disk.syncs()
        {
            CompletedFlush { flushed: wide(node.zab().history().flushed()), covered: sure }.check()?;
        }
        Ok(())
    }

    fn starts(&self) -> bool {
        self.was.zab.round == 0 && self.was.zab.elected.is_none()
    }

    pub(super) fn check_log(&self, node: &Node, proposals: &mut Proposals) -> CheckResult {
        let (before, last) = (self.was.zab.logged, self.is.zab.logged);
        if self.starts() {
            Restart { logged: last, on_disk: before }.check()?;
        } else if last == before {
            return Ok(());
        } else if self.leads()
            && let Some(epoch) = proposals.epochs.get_mut(&self.is.zab.current)
        {
            Appended { epoch: self.is.zab.current, before, last }.check()?;
            epoch.last = last;
        }
        let history = node.zab().history();
        let mut after = wide(history.base());
        for run in history.runs() {
            let (first, last) = (wide(run.begin()), wide(run.end()));
            LoggedRun { after, first, last, proposals }.check()?;
            after = last;
        }
        Ok(())
    }
}
