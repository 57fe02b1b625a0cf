//! Follows an elected leader.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::zab::discovery::EnteredEpoch;
use highwater_conformance_suite::checks::zab::safety::Leadership;
use highwater_conformance_suite::checks::zab::sync::Serving;
use highwater_conformance_suite::scenario::Member;
use highwater_jute::quorum::packet;

use super::link::{Link, Packet};
use super::{CheckResult, Node, Server};
use crate::checks::zab::broadcast::{AckWait, Commit, Outstanding, QuorumWait, ReportedCommit, Wait};
use crate::checks::zab::discovery::{NewEpoch, SentLeaderInfo, counts};
use crate::checks::zab::observed::{Epoch, Proposals, Voters, bit, number, wide};
use crate::checks::zab::safety::{SentCommit, SentProposal};
use crate::checks::zab::sync::{
    Established, IdleLink, LeaderEntered, SentNewLeader, SentUpToDate, SyncStart,
};

/// How many ticks a leader may take to notice a timeout.
const SLACK_TICKS: u64 = 4;

impl Server {
    fn learners(&self, fits: impl Fn(&Link) -> bool) -> u64 {
        let mut set = 0;
        for link in &self.links {
            if !link.to_leader && fits(link) {
                set |= bit(link.peer);
            }
        }
        set
    }

    /// How many voters there are among itself and the learners whose link `fits`.
    fn count(&self, voters: Voters, fits: impl Fn(&Link) -> bool) -> usize {
        voters.among(bit(self.is.node) | self.learners(fits))
    }

    pub(super) fn hear_learner(&mut self, link: usize, packet: &Packet, now: u64) {
        let (own, zxid) = (self.is.zab, packet.zxid);
        let Link { peer, learner, heard_at, owes_since, .. } = &mut self.links[link];
        *heard_at = now;
        match packet.kind {
            packet::FOLLOWER_INFO | packet::OBSERVER_INFO => {
                (*peer, learner.accepted) = (Member(number(&packet.data, 0, 8) as u8), zxid >> 32)
            }
            packet::ACK_EPOCH => {
                learner.last = Some(zxid);
                learner.counts = counts(packet.current_epoch(), zxid, (own.current, own.logged));
            }
            packet::ACK if zxid as u32 == 0 => learner.synced = true,
            packet::ACK => (learner.acked, *owes_since) = (learner.acked.max(zxid), now),
            // A list of sessions, each with its timeout.
            packet::PING | packet::REVALIDATE if !packet.data.is_empty() => {
                if packet.kind == packet::REVALIDATE {
                    self.adopted.insert(number(&packet.data, 0, 8).cast_signed(), *peer);
                }
                self.touched
                    .extend(packet.data.chunks(12).map(|session| (number(session, 0, 8).cast_signed(), now)));
            }
            _ => {}
        }
    }

    /// Checks a leader that has raised its own accepted epoch.
    pub(super) fn check_new_epoch(&self, voters: Voters) -> CheckResult {
        let links = self.links.iter().filter(|link| !link.to_leader);
        let learners = &Vec::from_iter(links.map(|link| (link.peer, link.learner.accepted)));
        NewEpoch { leader: self.is.node, epoch: self.is.zab.accepted, voters, learners }.check()
    }

    /// Checks a leader that has raised its own current epoch.
    pub(super) fn check_discovery(&self, voters: Voters, proposals: &mut Proposals) -> CheckResult {
        let (node, epoch, logged) = (self.is.node, self.is.zab.current, self.was.zab.logged);
        let accepted = self.count(voters, |link| link.leader.epoch == epoch && link.learner.counts);
        EnteredEpoch { node, epoch, voters: voters.count(), accepted }.check()?;
        LeaderEntered { epoch, logged, disk: &self.disk }.check()?;
        let earlier = proposals.epochs.insert(epoch, Epoch { leader: node, initial: logged, last: logged });
        Leadership { node, epoch, earlier: earlier.map(|it| it.leader), has_just_begun: true }.check()
    }

    pub(super) fn check_to_learner(
        &mut self,
        link: usize,
        packet: &Packet,
        proposals: &Proposals,
    ) -> CheckResult {
        let (own, zxid, committed) = (self.is.zab, packet.zxid, self.committed);
        let before = self.links[link].leader.proposed;
        self.links[link].note_from_leader(packet);
        let Link { peer: learner, learner: received, leader: sent, .. } = self.links[link];
        let epoch = sent.epoch;
        match packet.kind {
            packet::LEADER_INFO => {
                let (leader, disk) = (self.is.node, &self.disk);
                SentLeaderInfo { leader, epoch, before: &self.was.zab, after: &own, disk }.check()?
            }
            packet::DIFF | packet::TRUNC | packet::SNAP => {
                let (learner_last, kept, current, logged) =
                    (received.last, sent.proposed, own.current, own.logged);
                SyncStart { learner, epoch, learner_last, kept, current, logged, committed, proposals }
                    .check()?
            }
            packet::PROPOSAL | packet::INFORM => SentProposal { learner, zxid, before, proposals }.check()?,
            packet::COMMIT => SentCommit { learner, zxid, proposed: before }.check()?,
            packet::NEW_LEADER => SentNewLeader { learner, epoch, proposed: before, proposals }.check()?,
            packet::UP_TO_DATE => {
                SentUpToDate { learner, is_established: self.is.serves, has_acknowledged: received.synced }
                    .check()?
            }
            _ => return Ok(()),
        }
        ReportedCommit { learner, reported: sent.committed, committed, initial: proposals.initial(epoch) }
            .check()
    }

    /// Checks an established leader.
    pub(super) fn check_leading(
        &mut self,
        voters: Voters,
        node: &Node,
        committed_before: u64,
        now: u64,
    ) -> CheckResult {
        let (leader, own, committed, disk) = (self.is.node, self.is.zab, self.committed, &self.disk);
        if !self.was.serves {
            let current = own.current;
            let synchronised = self.count(voters, |link| link.leader.epoch == current && link.learner.synced);
            Serving { node: leader, epoch: current, voters: voters.count(), synchronised }.check()?;
            let epoch = node.zab().established().map(u64::from);
            Established { epoch, current, history: self.was.zab.logged, committed, disk }.check()?;
        } else if committed > committed_before {
            let acked = self.learners(|link| link.is_open && link.learner.acked >= committed);
            let is_durable = &|zxid| disk.durable().holds(zxid);
            Commit { leader, zxid: committed, voters, acked, is_durable }.check()?;
        }
        if committed < own.logged {
            let flushed = wide(node.zab().history().flushed());
            let acked = self.learners(|link| link.is_open && link.learner.acked > committed);
            Outstanding { leader, committed, flushed, voters, acked }.check()?;
        }
        self.check_links(voters, node, now)
    }

    /// Checks what an established leader has sent its learners, and how long it has waited for them.
    fn check_links(&mut self, voters: Voters, node: &Node, now: u64) -> CheckResult {
        let (config, logged, committed) = (node.zab().config(), self.is.zab.logged, self.committed);
        let (tick, mut heard) = (config.tick.as_micros() as u64, bit(self.is.node));
        let (limit, tolerance) = (tick * config.sync_limit as u64, tick * SLACK_TICKS);
        for Link { peer, learner, leader: sent, is_open, has_backlog, heard_at, owes_since, .. } in
            &mut self.links
        {
            let (is_behind, is_voter) =
                (learner.acked < logged && sent.history < Some(logged), voters.has(*peer));
            if is_behind && *is_open && sent.up_to_date && is_voter && self.was.serves && *owes_since != 0 {
                AckWait(*peer, Wait { since: *owes_since, now, limit, tolerance }).check()?;
            } else {
                *owes_since = now;
            }
            if *is_open && sent.up_to_date && !*has_backlog {
                let (sent_proposal, sent_commit) = (sent.proposed, sent.committed);
                IdleLink { learner: *peer, is_voter, sent_proposal, sent_commit, logged, committed }
                    .check()?;
            }
            let ticks = if sent.up_to_date { config.sync_limit } else { config.init_limit };
            if now <= *heard_at + tick * ticks as u64 {
                heard |= bit(*peer);
            }
        }
        if voters.is_quorum(heard) {
            self.quorum_at = now;
        }
        QuorumWait(Wait { since: self.quorum_at, now, limit, tolerance }).check()
    }
}
