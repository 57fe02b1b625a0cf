//! A quiet ensemble passes from one quorum to the next, as fast as it elects.
//!
//! Under the clients' load every epoch has writes, and snapshots soon cover what a synchronisation has left in a log. Here a
//! server returns with nothing, little or much to catch up on or to truncate, and a moment later it restarts, or leads
//! servers that are further behind. The history's checks judge what is read.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::Instant;

use super::connection::Report;
use super::requests::{ping, sync};
use super::{Nemesis, Stop, Workload, ZooKeeper};
use crate::workload::FAILS_OVER;
use crate::workload::message_rules::rule_for;
use crate::workload::schedule::MATCH;

/// The changes of quorum end at either limit. An ensemble that needs all its servers gets a quarter of each.
const TIME: Duration = Duration::from_secs(38);
const CHANGES: u32 = 64;

/// How often a minority joins a stalled leader in any case. A slow server misses the moment.
const STALLED_JOINS: u32 = 2;

/// How many batches of writes a quorum may get. The most exceed some of the drawn `commitLogCount` and `snapCount`.
const BATCHES: [usize; 10] = [0, 0, 0, 1, 1, 1, 3, 12, 25, 80];

/// How long the client waits for a response that may never come.
pub(super) const BRIEFLY: Duration = Duration::from_millis(100);

/// How long a restarted server may take to join a leader that is about to step down.
const JOINING: Duration = Duration::from_millis(1500);

/// Rules that leave the last writes of an epoch unfinished.
const UNFINISHED_WRITES: [&str; 3] = ["hold all PROPOSAL", "hold all ACK", "hold all COMMIT,INFORM"];

/// Rules under which no follower gets to serve in a new epoch.
const UNFINISHED_EPOCHS: [&str; 4] =
    ["hold all ACKEPOCH", "hold all NEWLEADER", "hold all NEWLEADER-ACK", "hold all UPTODATE"];

impl ZooKeeper {
    /// No fault is in effect before or after.
    pub(super) async fn change_quorums(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        if !self.has_reports || !nemesis.can(Capability::Processes) {
            self.context.statuses.leave_out("random quorums, which need kills and `srvr`".to_owned());
            return Ok(());
        }
        let (all, share) = (nemesis.all(), if self.context.voters < 3 { 4 } else { 1 });
        let end = Instant::now() + TIME / share;
        let spent = self.rejoin(nemesis).await?;
        let mut leader = self.require_service(nemesis, &all, 1).await?;
        // Few ensembles have a minority of two voters, and the random changes seldom come to this.
        let minority = (self.context.voters - 1) / 2;
        let joins = if minority > 1 && nemesis.has_proxies() { STALLED_JOINS } else { 0 };
        for _ in 0..joins {
            let mut quorum = nemesis.others(leader);
            let away = Vec::from_iter(quorum.drain(..minority - 1).chain([leader]));
            self.join_stalled_leader(nemesis, leader, &quorum, &away).await?;
            leader = self.require_service(nemesis, &quorum, 1).await?;
        }
        for _ in (spent + joins..CHANGES / share).take_while(|_| Instant::now() < end) {
            let quorum = self.change_quorum(nemesis, leader).await?;
            let batches = self.requests.pick(&BATCHES);
            leader = self.require_service(nemesis, &quorum, batches).await?;
        }
        nemesis.repair()?;
        self.await_health(nemesis).await?;
        self.require_service(nemesis, &all, 1).await.map(drop)
    }

    /// Draws a quorum, mostly a bare one, with some of the observers. Returns it and the other servers.
    fn draw_quorum(&mut self) -> (Vec<Node>, Vec<Node>) {
        let mut voters = self.context.nodes();
        let observers = voters.split_off(self.context.voters);
        self.requests.rng.shuffle(&mut voters);
        let size = if self.requests.one_in(6) { voters.len() } else { voters.len() / 2 + 1 };
        let (near, far): (Vec<Node>, Vec<Node>) = observers.iter().partition(|_| self.requests.rng.bool());
        ([&voters[..size], &near].concat(), [&voters[size..], &far].concat())
    }

    /// Returns the servers that now run and reach each other.
    async fn change_quorum(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        leader: Node,
    ) -> Result<Vec<Node>, Stop> {
        let (quorum, away) = self.draw_quorum();
        let has_messages = nemesis.has_proxies() && self.context.voters > 1;
        let has_tail = nemesis.can(Capability::Links) && away.contains(&leader) && !self.requests.one_in(3);
        // They keep their memory, but the others take longer to miss them.
        let keep_running = nemesis.can(Capability::Links) && self.requests.one_in(4);
        nemesis.heal()?;
        if has_tail && has_messages && away.len() > 1 && self.requests.rng.bool() {
            self.join_stalled_leader(nemesis, leader, &quorum, &away).await?;
            return Ok(quorum);
        }
        if has_tail || keep_running {
            nemesis.isolate(&away)?;
        }
        if has_tail {
            self.write_unfinished(leader).await;
            self.read_minority(&away).await;
        } else if has_messages && self.requests.one_in(4) {
            nemesis.add_rule(self.requests.pick(&UNFINISHED_WRITES))?;
            self.write_unfinished(leader).await;
        }
        // The first cut may show that connections bypass it.
        let keep_running = keep_running && nemesis.can(Capability::Links);
        let restarted: Vec<Node> = quorum.iter().copied().filter(|_| self.requests.one_in(3)).collect();
        nemesis.kill(&restarted)?;
        if !keep_running {
            nemesis.kill(&away)?;
            nemesis.heal()?;
        }
        nemesis.release();
        if has_messages && !keep_running && self.requests.one_in(6) {
            return self.interrupt_epoch(nemesis, &quorum).await;
        }
        nemesis.start(&quorum)?;
        Ok(quorum)
    }

    /// Kills a quorum while it establishes an epoch. Returns the next one.
    async fn interrupt_epoch(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        quorum: &[Node],
    ) -> Result<Vec<Node>, Stop> {
        nemesis.kill(quorum)?;
        nemesis.add_rule(self.requests.pick(&UNFINISHED_EPOCHS))?;
        nemesis.start(quorum)?;
        nemesis.await_match(MATCH).await;
        nemesis.sleep(BRIEFLY).await?;
        nemesis.kill(quorum)?;
        nemesis.release();
        let (next, _) = self.draw_quorum();
        nemesis.start(&next)?;
        Ok(next)
    }

    /// Returns whether all requests were answered.
    async fn call_briefly(&mut self, node: Node, ops: Vec<Op>) -> bool {
        let timeout = std::mem::replace(&mut self.session.request_timeout, BRIEFLY);
        let replies = self.session.call_on(node, ops).await;
        self.session.request_timeout = timeout;
        replies.is_ok()
    }

    pub(super) async fn write_unfinished(&mut self, leader: Node) {
        let markers = (0..self.requests.pick(&[1, 1, 2, 5])).map(|_| self.requests.marker()).collect();
        self.call_briefly(leader, markers).await;
    }

    /// No server may show writes that only a minority has.
    async fn read_minority(&mut self, minority: &[Node]) {
        for &node in minority {
            self.call_briefly(node, vec![self.requests.markers()]).await;
        }
    }

    /// A minority joins a leader whose proposals do not reach the others. Those then go on without it.
    async fn join_stalled_leader(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        leader: Node,
        quorum: &[Node],
        minority: &[Node],
    ) -> Result<(), Stop> {
        let joiners: Vec<Node> = minority.iter().copied().filter(|node| *node != leader).collect();
        // A server joins only a leader that a quorum of others follows.
        nemesis.repair()?;
        self.await_health(nemesis).await?;
        nemesis.kill(&joiners)?;
        for &node in quorum {
            nemesis.add_rule(&rule_for(Self::STALLED_FOLLOWER, leader, node))?;
        }
        self.write_unfinished(leader).await;
        nemesis.start(&joiners)?;
        nemesis.wait_for(JOINING, async || self.leader_of(minority).await.is_ok()).await?;
        self.read_minority(minority).await;
        nemesis.kill(&nemesis.all())?;
        nemesis.release();
        nemesis.start(quorum)
    }

    /// Writes to a quorum, and reads from each of its servers. Returns its leader.
    pub(super) async fn require_service(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        quorum: &[Node],
        mut batches: usize,
    ) -> Result<Node, Stop> {
        let names: Vec<String> = quorum.iter().map(|node| format!("n{node}")).collect();
        let serves = async || {
            // An attempt that was cut short has left responses behind.
            self.session.disconnect();
            let leader = self.leader_of(quorum).await?;
            self.write_batches(leader, &mut batches).await?;
            for &node in quorum.iter().filter(|node| **node != leader).chain([&leader]) {
                self.read_after_sync(node, leader, self.requests.markers()).await?;
                if self.requests.one_in(2 * quorum.len() as u32) {
                    self.read_znodes(node).await?;
                }
            }
            Ok(leader)
        };
        nemesis.require(FAILS_OVER, &format!("the quorum of {} to serve", names.join(", ")), serves).await
    }

    /// Reads from a server that must catch up without a further write.
    pub(super) async fn read_after_sync(&mut self, node: Node, leader: Node, read: Op) -> Result<(), String> {
        if self.is_ahead_of_followers() {
            self.write_batches(leader, &mut 1).await?;
        }
        let replies = self.session.call_on(node, vec![sync(), read]).await;
        if replies.is_err() {
            // The session's expiry would be a write, and could bring that server up to date.
            self.session.call_on(leader, vec![ping()]).await?;
        }
        replies.map(drop)
    }

    /// ZooKeeper's leader reports the start of its epoch as a zxid. Until the first write, followers refuse a client that has seen it.
    pub(super) fn is_ahead_of_followers(&self) -> bool {
        self.session.last_zxid as u32 == 0
    }

    /// Fails unless all these servers serve.
    pub(super) async fn leader_of(&self, quorum: &[Node]) -> Result<Node, String> {
        let mut leader = None;
        for &node in quorum {
            let report =
                Report::of(&self.context.addresses[&node]).await.map_err(|why| format!("n{node} {why}"))?;
            leader = leader.or(report.is_leader.then_some(node));
        }
        leader.ok_or_else(|| "none of them leads".to_owned())
    }

    /// Counts `left` down. The first and the last write are markers, or the only one.
    async fn write_batches(&mut self, leader: Node, left: &mut usize) -> Result<(), String> {
        let first = *left;
        while *left > 0 {
            let ops = match *left == first || *left == 1 {
                true => vec![self.requests.marker()],
                false => (0..6).flat_map(|_| self.requests.writes()).collect(),
            };
            self.session.call_on(leader, ops).await?.iter().for_each(|reply| self.requests.note(reply));
            *left -= 1;
        }
        Ok(())
    }
}
