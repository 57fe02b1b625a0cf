//! Rules for epochs, logs and deliveries, which hold in every role.

use std::collections::BTreeMap;

use super::{CheckResult, Node, Server, Voters, bit, wide};
use highwater_conformance_suite::scenario::Member;

/// An epoch that a quorum has acknowledged.
pub(super) struct Epoch {
    pub(super) leader: Member,
    /// Where the leader's log ended when the epoch began, and where it ends now.
    pub(super) initial: u64,
    pub(super) last: u64,
}

/// All proposed transactions. Each has one predecessor, so they form a tree.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) epochs: BTreeMap<u64, Epoch>,
    /// The last transaction that any server has delivered, and the epoch in which that happened.
    pub(super) delivered: u64,
    pub(super) delivered_in: u64,
    /// Servers that have lost a disk.
    pub(super) wiped: u64,
}

impl Ledger {
    /// The predecessor of a transaction, if it was proposed.
    pub(super) fn before(&self, zxid: u64) -> Option<u64> {
        let epoch = self.epochs.get(&(zxid >> 32)).filter(|epoch| zxid <= epoch.last)?;
        Some(if zxid as u32 <= 1 { epoch.initial } else { zxid - 1 })
    }

    /// Whether the history that ends with `last` contains `zxid`.
    pub(super) fn contains(&self, mut last: u64, zxid: u64) -> bool {
        while last >> 32 > zxid >> 32 {
            last = self.epochs.get(&(last >> 32)).map_or(0, |epoch| epoch.initial);
        }
        zxid <= last
    }

    pub(super) fn judge_delivery(
        &mut self,
        servers: &mut [Server],
        at: usize,
        voters: Voters,
        before: u64,
    ) -> CheckResult {
        let server = &servers[at];
        let (committed, delivered, was, is) =
            (server.committed, self.delivered, server.was.zab, server.is.zab);
        require!(
            committed >= before,
            "zab/safety/3",
            "is at {committed:#x}, but had already delivered {before:#x}"
        );
        require!(
            self.contains(is.logged, committed),
            "zab/safety/3",
            "has delivered {committed:#x}, but its log ends at {:#x}",
            is.logged
        );
        require!(
            self.contains(committed.max(delivered), committed.min(delivered)),
            "zab/safety/1",
            "delivers {committed:#x}, but another server has delivered {delivered:#x}"
        );
        if server.leads() && is.current > self.delivered_in {
            require!(
                committed >= delivered,
                "zab/safety/2",
                "leads epoch {} without {delivered:#x}, which was delivered",
                is.current
            );
        }
        if committed > delivered {
            require!(
                server.leads(),
                "zab/broadcast/5",
                "delivers {committed:#x}, which no leader has committed"
            );
            (self.delivered, self.delivered_in) = (committed, is.current);
        } else if self.contains(is.logged, was.logged) {
            return Ok(());
        }
        let mut holders = self.wiped;
        for server in servers {
            if !voters.is_quorum(holders) && server.durable().holds(self.delivered) {
                holders |= bit(server.is.node);
            }
        }
        require!(
            voters.is_quorum(holders),
            "zab/safety/8",
            "leaves {:#x} delivered but not on the disks of any quorum",
            self.delivered
        );
        Ok(())
    }
}

impl Server {
    pub(super) fn judge_epochs(&mut self, voters: Voters, ledger: &mut Ledger) -> CheckResult {
        let (was, is) = (self.was.zab, self.is.zab);
        let (accepted, current) = (is.accepted, is.current);
        require!(
            accepted >= was.accepted && current >= was.current,
            "zab/log/1",
            "goes back to accepted epoch {accepted} and current epoch {current}"
        );
        require!(
            accepted >= current.max(is.logged >> 32),
            "zab/log/3",
            "has accepted epoch {accepted}, current epoch {current} and log end {:#x}",
            is.logged
        );
        let learns = was.elected.is_some_and(|leader| leader != self.is.node);
        if accepted > was.accepted
            && !self.links.iter().any(|link| link.to_leader && link.leader.epoch == accepted)
        {
            self.judge_new_epoch(voters)?;
        }
        // A starting server may adopt the epoch of its last transaction, since it has the whole history
        // before that.
        if current == was.current || self.starts() && current == is.logged >> 32 {
            Ok(())
        } else if learns {
            self.judge_joined_epoch()
        } else {
            self.judge_discovery(voters, ledger)
        }
    }

    pub(super) fn judge_flush(&mut self, node: &Node) -> CheckResult {
        if let Some((syncs, sure)) = self.flush.take()
            && syncs == self.disk.operations().syncs
        {
            let flushed = wide(node.zab().history().flushed());
            require!(
                flushed <= sure,
                "zab/broadcast/3",
                "treats {flushed:#x} as durable after a flush that began before it was written"
            );
        }
        Ok(())
    }

    fn starts(&self) -> bool {
        self.was.zab.round == 0 && self.was.zab.elected.is_none()
    }

    pub(super) fn judge_log(&self, node: &Node, ledger: &mut Ledger) -> CheckResult {
        let (before, last) = (self.was.zab.logged, self.is.zab.logged);
        if self.starts() {
            require!(
                last == before,
                "zab/log/2",
                "starts with a history up to {last:#x}, but its disk has one up to {before:#x}"
            );
        } else if last == before {
            return Ok(());
        } else if self.leads()
            && let Some(epoch) = ledger.epochs.get_mut(&self.is.zab.current)
        {
            require!(
                last > before && last >> 32 == self.is.zab.current,
                "zab/broadcast/1",
                "proposes {last:#x} after {before:#x} in epoch {}",
                self.is.zab.current
            );
            epoch.last = last;
        }
        let history = node.zab().history();
        let mut end = wide(history.base());
        for run in history.runs() {
            let first = wide(run.begin());
            require!(
                ledger.before(wide(run.end())).is_some(),
                "zab/safety/7",
                "logs {:#x}, which no leader has proposed",
                wide(run.end())
            );
            require!(
                end + 1 == first || ledger.before(first) == Some(end),
                "zab/safety/6",
                "logs {first:#x} right after {end:#x}, unlike the leader that proposed it"
            );
            end = wide(run.end());
        }
        Ok(())
    }
}
