//! Rules for an elected leader.

use highwater_jute::quorum::packet;

use super::disk::number;
use super::history::{Epoch, Ledger};
use super::learner::promised;
use super::link::{Link, Packet};
use super::{CheckResult, Node, Server, Voters, bit, wide};
use highwater_conformance_suite::scenario::Member;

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

    /// Whether it forms a quorum with the learners whose link `fits`.
    fn has_quorum(&self, voters: Voters, fits: impl Fn(&Link) -> bool) -> bool {
        voters.is_quorum(bit(self.is.node) | self.learners(fits))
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
                learner.promised =
                    promised(packet).is_some_and(|current| (current, zxid) <= (own.current, own.logged));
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
    pub(super) fn judge_new_epoch(&self, voters: Voters) -> CheckResult {
        let epoch = self.is.zab.accepted;
        require!(
            self.has_quorum(voters, |_| true),
            "zab/discovery/1",
            "proposes epoch {epoch} before a quorum has connected"
        );
        require!(
            self.has_quorum(voters, |link| link.learner.accepted < epoch),
            "zab/discovery/2",
            "proposes epoch {epoch}, which is not above what its quorum has accepted"
        );
        Ok(())
    }

    /// Checks a leader that has raised its own current epoch.
    pub(super) fn judge_discovery(&mut self, voters: Voters, ledger: &mut Ledger) -> CheckResult {
        let (epoch, last) = (self.is.zab.current, self.was.zab.logged);
        let counts = |link: &Link| link.leader.epoch == epoch && link.learner.promised;
        require!(
            self.has_quorum(voters, counts),
            "zab/discovery/5",
            "enters epoch {epoch} without a quorum of first-time acknowledgements from voters that are not ahead of it"
        );
        require!(
            self.durable().holds(last),
            "zab/sync/15",
            "enters epoch {epoch} before {last:#x} is on its disk"
        );
        if let Some(Epoch { leader, .. }) =
            ledger.epochs.insert(epoch, Epoch { leader: self.is.node, initial: last, last })
        {
            return Err(format!("leads epoch {epoch}, as {leader} did before (zab/safety/4)"));
        }
        Ok(())
    }

    pub(super) fn judge_to_learner(&mut self, link: usize, packet: &Packet, ledger: &Ledger) -> CheckResult {
        let (own, zxid, kind) = (self.is.zab, packet.zxid, packet.kind);
        let before = self.links[link].leader.proposed;
        self.links[link].note_from_leader(packet);
        let Link { peer, learner, leader: sent, .. } = self.links[link];
        let initial = || ledger.epochs.get(&sent.epoch).map_or(0, |epoch| epoch.initial);
        match kind {
            packet::LEADER_INFO => {
                require!(
                    self.durable().accepted == sent.epoch,
                    "zab/discovery/3",
                    "proposes epoch {}, which is not the accepted one on its disk",
                    sent.epoch
                );
                let is_new =
                    own.accepted > self.was.zab.accepted || self.was.zab.elected == Some(self.is.node);
                require!(
                    is_new,
                    "zab/discovery/2",
                    "proposes epoch {}, which it had accepted before its election",
                    sent.epoch
                );
            }
            packet::DIFF | packet::TRUNC | packet::SNAP => {
                require!(
                    own.current == sent.epoch && learner.last.is_some(),
                    "zab/discovery/5",
                    "synchronises {peer} before epoch {} is acknowledged",
                    sent.epoch
                );
                require!(
                    ledger.contains(own.logged, sent.proposed),
                    "zab/sync/2",
                    "leaves {peer} with {:#x}, which it does not have itself",
                    sent.proposed
                );
                let (last, end) = (learner.last.unwrap_or(0), self.committed.max(initial()));
                let begins = ledger
                    .epochs
                    .iter()
                    .filter(|(_, epoch)| epoch.initial == sent.proposed)
                    .map(|(epoch, _)| epoch << 32 | 1);
                let lost = begins
                    .chain([sent.proposed + 1])
                    .find(|next| ledger.contains(last, *next) && ledger.contains(end, *next));
                require!(
                    lost.is_none(),
                    "zab/sync/16",
                    "truncates {peer} to {:#x}, although both have more of the epoch's history",
                    sent.proposed
                );
            }
            packet::PROPOSAL | packet::INFORM => {
                require!(
                    zxid <= before || ledger.before(zxid) == Some(before),
                    "zab/safety/9",
                    "sends {peer} {zxid:#x} right after {before:#x}"
                );
            }
            packet::COMMIT => {
                require!(
                    zxid <= before,
                    "zab/safety/9",
                    "sends {peer} the commit of {zxid:#x} without its proposal"
                );
            }
            packet::NEW_LEADER => {
                require!(
                    ledger.contains(before, initial()),
                    "zab/sync/1",
                    "sends {peer} NEWLEADER without its history up to {:#x}",
                    initial()
                );
            }
            packet::UP_TO_DATE => {
                require!(
                    self.is.serves && learner.synced,
                    "zab/sync/13",
                    "sends {peer} UPTODATE before NEWLEADER is acknowledged"
                );
            }
            _ => return Ok(()),
        }
        require!(
            sent.committed <= self.committed || sent.committed <= initial(),
            "zab/broadcast/4",
            "tells {peer} that {:#x} is committed, which it is not",
            sent.committed
        );
        Ok(())
    }

    /// Checks an established leader.
    pub(super) fn judge_leading(
        &mut self,
        voters: Voters,
        node: &Node,
        committed_before: u64,
        now: u64,
    ) -> CheckResult {
        let (me, own, committed) = (bit(self.is.node), self.is.zab, self.committed);
        if !self.was.serves {
            let epoch = own.current;
            let counts = |link: &Link| link.leader.epoch == epoch && link.learner.synced;
            require!(
                self.has_quorum(voters, counts),
                "zab/sync/13",
                "serves before a quorum has acknowledged NEWLEADER"
            );
            require!(
                committed == self.was.zab.logged,
                "zab/sync/13",
                "serves without having committed its history"
            );
            let is_stored =
                self.durable().current == epoch && node.zab().established().map(u64::from) == Some(epoch);
            require!(is_stored, "zab/discovery/5", "leads an epoch that is not the current one on its disk");
        } else if committed > committed_before {
            let acked = self.learners(|link| link.is_open && link.learner.acked >= committed);
            let is_safe =
                voters.is_quorum(acked) || voters.is_quorum(acked | me) && self.durable().holds(committed);
            require!(
                is_safe,
                "zab/broadcast/4",
                "commits {committed:#x} before a quorum has acknowledged it from disk"
            );
        }
        if committed < own.logged {
            let flushed = if wide(node.zab().history().flushed()) > committed { me } else { 0 };
            let acked = self.learners(|link| link.is_open && link.learner.acked > committed);
            require!(
                !voters.is_quorum(acked | flushed),
                "zab/broadcast/4",
                "stays at {committed:#x}, although a quorum has acknowledged more"
            );
        }
        let config = node.zab().config();
        let (tick, mut heard) = (config.tick.as_micros() as u64, me);
        let patience = tick * (SLACK_TICKS + config.sync_limit as u64);
        for Link { peer, learner, leader: sent, is_open, has_backlog, heard_at, owes_since, .. } in
            &mut self.links
        {
            let is_behind = learner.acked < own.logged && sent.history < Some(own.logged);
            if !(is_behind && *is_open && sent.up_to_date && voters.has(*peer) && self.was.serves)
                || *owes_since == 0
            {
                *owes_since = now;
            }
            require!(
                now <= *owes_since + patience,
                "zab/broadcast/6",
                "keeps {peer}, which has left a proposal unacknowledged for too long"
            );
            if *is_open && sent.up_to_date && !*has_backlog {
                require!(
                    sent.proposed == own.logged || !voters.has(*peer),
                    "zab/sync/4",
                    "has not sent {peer} the proposal {:#x}",
                    own.logged
                );
                require!(
                    sent.committed == committed,
                    "zab/sync/5",
                    "has not sent {peer} the commit of {committed:#x}"
                );
            }
            let limit = if sent.up_to_date { config.sync_limit } else { config.init_limit };
            if now <= *heard_at + tick * limit as u64 {
                heard |= bit(*peer);
            }
        }
        if voters.is_quorum(heard) {
            self.quorum_at = now;
        }
        require!(
            now <= self.quorum_at + patience,
            "zab/broadcast/6",
            "still leads long after it last heard from a quorum"
        );
        Ok(())
    }
}
