//! Follows a follower or observer.

use highwater_conformance_suite::checks::Observation;
use highwater_jute::quorum::packet;

use super::link::{FromLeader, Packet};
use super::{CheckResult, Node, Server};
use crate::checks::zab::broadcast::{Applied, LearnerLog, SentAck};
use crate::checks::zab::discovery::{EpochReply, SentAckEpoch, SentLearnerInfo};
use crate::checks::zab::observed::{Proposals, wide};
use crate::checks::zab::sync::{LearnerEntered, SentAckNewLeader, ServingLearner};

impl Server {
    /// What the leader of its current epoch has sent.
    fn received(&self) -> FromLeader {
        let link = self.links.iter().rfind(|link| link.to_leader && link.leader.epoch == self.is.zab.current);
        link.map(|link| link.leader).unwrap_or_default()
    }

    /// Checks a learner that has raised its current epoch.
    pub(super) fn check_joined_epoch(&self) -> CheckResult {
        LearnerEntered { epoch: self.is.zab.current, history: self.received().history, disk: &self.disk }
            .check()
    }

    pub(super) fn check_to_leader(
        &mut self,
        link: usize,
        packet: &Packet,
        proposals: &Proposals,
    ) -> CheckResult {
        let (before, zxid, disk) = (&self.was.zab, packet.zxid, &self.disk);
        let FromLeader { epoch, history, proposed, .. } = self.links[link].leader;
        match packet.kind {
            packet::FOLLOWER_INFO | packet::OBSERVER_INFO => {
                SentLearnerInfo { reported: zxid >> 32, accepted: before.accepted }.check()
            }
            packet::ACK_EPOCH => {
                let current = packet.current_epoch();
                self.links[link].learner.last = Some(zxid);
                EpochReply { proposed: epoch, accepted: before.accepted, current }.check()?;
                SentAckEpoch { epoch, current, last: zxid, before, disk }.check()
            }
            packet::ACK if zxid as u32 == 0 => {
                SentAckNewLeader { epoch, history, proposed, logged: self.is.zab.logged, disk, proposals }
                    .check()
            }
            packet::ACK if !self.is.observes => {
                self.links[link].learner.acked = zxid;
                SentAck { zxid, disk }.check()
            }
            _ => Ok(()),
        }
    }

    /// Checks a learner that serves clients.
    pub(super) fn check_following(&self, node: &Node, delivered_before: u64) -> CheckResult {
        let FromLeader { up_to_date, committed, proposed, .. } = self.received();
        ServingLearner { has_received_up_to_date: up_to_date }.check()?;
        let (logged, flushed) = (self.is.zab.logged, wide(node.zab().history().flushed()));
        let mut acked = 0;
        for link in &self.links {
            if link.is_open && link.learner.acked > acked {
                acked = link.learner.acked;
            }
        }
        LearnerLog { is_observer: self.is.observes, proposed, committed, logged, flushed, acked }.check()?;
        Applied { delivered: self.committed, committed: committed.max(delivered_before) }.check()
    }
}
