//! The rules for followers and observers.

use highwater_jute::quorum::packet;

use super::disk::number;
use super::history::Ledger;
use super::link::{FromLeader, Packet};
use super::{CheckResult, Node, Server, wide};

/// The current epoch in an ACKEPOCH, or `None` if the acknowledgement must not be counted.
pub(super) fn promised(packet: &Packet) -> Option<u64> {
    Some(number(&packet.data, 0, 4)).filter(|epoch| epoch >> 31 == 0)
}

impl Server {
    /// What the leader of its current epoch has sent.
    fn received(&self) -> FromLeader {
        let link = self.links.iter().rfind(|link| link.to_leader && link.leader.epoch == self.is.zab.current);
        link.map(|link| link.leader).unwrap_or_default()
    }

    /// Checks a learner that has raised its current epoch.
    pub(super) fn judge_joined_epoch(&mut self) -> CheckResult {
        let (epoch, history) = (self.is.zab.current, self.received().history);
        require!(history.is_some(), "zab/sync/9", "enters epoch {epoch} before NEWLEADER");
        require!(
            history.is_some_and(|last| self.durable().holds(last)),
            "zab/sync/8",
            "enters epoch {epoch} before the leader's history is on its disk"
        );
        Ok(())
    }

    pub(super) fn judge_to_leader(&mut self, link: usize, packet: &Packet, ledger: &Ledger) -> CheckResult {
        let (was, zxid, FromLeader { epoch, history, proposed, .. }) =
            (self.was.zab, packet.zxid, self.links[link].leader);
        match packet.kind {
            packet::FOLLOWER_INFO | packet::OBSERVER_INFO => {
                require!(
                    zxid >> 32 == was.accepted,
                    "zab/discovery/1",
                    "reports accepted epoch {}, but has {}",
                    zxid >> 32,
                    was.accepted
                );
            }
            packet::ACK_EPOCH => {
                let current = promised(packet);
                require!(
                    epoch >= was.accepted + u64::from(current.is_some()),
                    "zab/discovery/4",
                    "acknowledges epoch {epoch} after it accepted epoch {}",
                    was.accepted
                );
                require!(
                    self.durable().accepted == epoch,
                    "zab/discovery/4",
                    "acknowledges epoch {epoch}, which is not on its disk"
                );
                // An uncounted acknowledgement with an empty history requests a snapshot.
                let is_true = zxid == was.logged && current.is_none_or(|epoch| epoch == was.current)
                    || (current, zxid) == (None, 0);
                require!(
                    is_true,
                    "zab/discovery/4",
                    "misreports its history (epoch {}, {:#x}) in ACKEPOCH",
                    was.current,
                    was.logged
                );
                self.links[link].learner.last = Some(zxid);
            }
            packet::ACK if zxid as u32 == 0 => {
                let (logged, durable) = (self.is.zab.logged, self.durable());
                require!(
                    history.is_some_and(|last| durable.holds(last)),
                    "zab/sync/7",
                    "acknowledges NEWLEADER before the leader's history is on its disk"
                );
                require!(
                    durable.current == epoch,
                    "zab/sync/8",
                    "acknowledges NEWLEADER of epoch {epoch} with current epoch {} on its disk",
                    durable.current
                );
                for last in [logged, durable.last()] {
                    require!(
                        ledger.contains(proposed, last),
                        "zab/sync/2",
                        "acknowledges NEWLEADER and keeps {last:#x}, which is not in the history that it was given"
                    );
                }
            }
            packet::PING => self.judge_touches(&packet.data)?,
            packet::ACK if !self.is.observes => {
                self.links[link].learner.acked = zxid;
                require!(
                    self.durable().holds(zxid),
                    "zab/broadcast/3",
                    "acknowledges {zxid:#x}, which is not on its disk"
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks a learner that serves clients.
    pub(super) fn judge_following(&self, node: &Node, delivered_before: u64) -> CheckResult {
        let FromLeader { up_to_date, committed, proposed, .. } = self.received();
        require!(up_to_date, "zab/sync/14", "serves clients before UPTODATE");
        let flushed = wide(node.zab().history().flushed());
        let is_acked = flushed <= committed
            || self.links.iter().any(|link| link.is_open && link.learner.acked >= flushed);
        require!(
            is_acked || self.is.observes,
            "zab/broadcast/3",
            "has {flushed:#x} on its disk, but does not acknowledge it"
        );
        require!(
            self.is.zab.logged == proposed,
            "zab/broadcast/3",
            "has logged up to {:#x}, but was sent up to {proposed:#x}",
            self.is.zab.logged
        );
        require!(
            self.committed == committed.max(delivered_before),
            "zab/broadcast/5",
            "has delivered up to {:#x}, but was sent commits up to {committed:#x}",
            self.committed
        );
        Ok(())
    }
}
