//! The server joins a leader whose writes never pause, and later passes those transactions on.
//!
//! Some proposals are always uncommitted, so each snapshot that it takes begins in the middle of a log file.

use std::collections::VecDeque;
use std::time::Duration;

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use highwater_jute::txn::ErrorTxn;
use highwater_jute::{ErrorCode, Transaction, Txn, TxnHeader};
use highwater_net::TcpListener;
use tokio::time::{Instant, sleep};

use super::wire::{FOLLOWING, Link, PATIENCE, QUIET, SIGNATURE, Vote, write_packet};
use super::{LATER_ANSWER, LEADER, Nemesis, Peers, Played, SYNCHRONISES, Stop, restart, same, what, widen};
use crate::workload::zookeeper::connection::Report;
use crate::workload::{Completed, Requirement};

pub(super) const KEEPS_UP: Requirement =
    ("zab/sync/14", "that a learner takes the proposals and commits that arrive while it joins");

/// How many proposals are sent at once, and stay uncommitted until the next ones.
pub(super) const BATCH: i64 = 8;

/// How many batches follow UPTODATE. With the smallest `snapCount`, two snapshots or more fall before the restart, and one or two after.
const BEFORE_RESTART: usize = 40;
const AFTER_RESTART: usize = 17;

/// The counter in the zxid of the first snapshot. The proposals that follow pass 2^31, and then no longer fit a signed integer.
const COUNTER: i64 = (1 << 31) - 2 * BATCH;

/// The session of the failed requests. No server has opened it.
const UNKNOWN_SESSION: i64 = 2 << 56;

/// The time between batches, in which a snapshot may end.
const PAUSE: Duration = Duration::from_millis(8);

/// How often the server is asked whether it has applied the commits.
const POLLS: usize = 50;

/// How a synchronisation begins.
#[derive(Clone, Copy)]
pub(super) enum Start<'a> {
    Diff,
    Truncate(i64),
    /// A tree, and its zxid given the server's last one and the start of the new epoch.
    Snapshot(&'a [u8], fn(i64, i64) -> i64),
}

/// The leader's end of a link.
pub(super) struct Broadcast {
    pub(super) link: Link,
    pub(super) unsent: Vec<u8>,
    pub(super) proposed: i64,
    committed: i64,
}

/// The vote of a follower whose election has ended, in a later round.
pub(super) fn established(vote: Vote) -> Vote {
    Vote { state: FOLLOWING, round: vote.round + 5, ..vote }
}

impl Broadcast {
    pub(super) fn new(link: Link, epoch: i64) -> Self {
        Self::after(link, epoch << 32)
    }

    /// Its proposals go on from this zxid.
    pub(super) fn after(link: Link, zxid: i64) -> Self {
        Self { link, unsent: Vec::new(), proposed: zxid, committed: zxid }
    }

    pub(super) fn queue(&mut self, kind: i32, zxid: i64) {
        write_packet(&mut self.unsent, kind, zxid, None);
    }

    pub(super) fn queue_snapshot(&mut self, tree: &[u8], zxid: i64) {
        self.queue(packet::SNAP, zxid);
        self.unsent.extend([tree, SIGNATURE].concat());
    }

    /// Queues proposals. Failed requests fit any tree.
    pub(super) fn propose(&mut self, count: i64) {
        for zxid in self.proposed + 1..=self.proposed + count {
            let txn = Txn::Error(ErrorTxn { err: ErrorCode::NoNode.number() });
            self.propose_for(UNKNOWN_SESSION, zxid as i32, txn);
        }
    }

    /// Queues the proposal for a session's request.
    pub(super) fn propose_for(&mut self, session_id: i64, cxid: i32, txn: Txn) {
        self.proposed += 1;
        let header = TxnHeader { session_id, cxid, zxid: self.proposed, time: 0, op: txn.op().number() };
        let mut data = Vec::new();
        Transaction { header, txn, digest: None }.write(&mut data);
        write_packet(&mut self.unsent, packet::PROPOSAL, self.proposed, Some(data));
    }

    /// Queues the commits up to this zxid.
    pub(super) fn commit(&mut self, through: i64) {
        (self.committed + 1..=through).for_each(|zxid| self.queue(packet::COMMIT, zxid));
        self.committed = through;
    }

    /// Queues the next batch, and the commits of the one before.
    fn advance(&mut self) {
        self.propose(BATCH);
        self.commit(self.proposed - BATCH);
    }

    pub(super) async fn flush(&mut self) -> Played {
        self.link.send_bytes(&std::mem::take(&mut self.unsent)).await
    }

    /// Sends what is queued, and waits for the ACK of this zxid or else of the last proposal.
    pub(super) async fn await_ack(&mut self, awaited: Option<i64>) -> Played {
        self.flush().await?;
        if let Some(zxid) = awaited {
            return self.link.skip_to("ACK", packet::ACK, zxid).await.map(drop);
        }
        // A follower with a slow disk would give a silent leader up.
        let (end, mut pinged) = (Instant::now() + PATIENCE, Instant::now());
        while Instant::now() < end {
            if pinged.elapsed() >= QUIET {
                self.link.send(packet::PING, self.proposed, None).await?;
                pinged = Instant::now();
            }
            if !self.link.is_quiet().await {
                let (kind, zxid, _) = self.link.receive().await?.ok_or("the connection ended before ACK")?;
                if kind == packet::ACK && zxid >= self.proposed {
                    return Ok(());
                }
            }
        }
        Err("no ACK came".to_owned())
    }

    /// Sends so many proposals at once. Each must get one ACK, in order.
    pub(super) async fn await_each_ack(&mut self, count: i64) -> Played {
        self.propose(count);
        self.flush().await?;
        for zxid in self.proposed - count + 1..=self.proposed {
            same("the zxid in its next ACK", self.link.expect("ACK", packet::ACK).await?.0, zxid)?;
        }
        Ok(())
    }

    /// Like [`Self::await_ack`]. The ACK of a proposal does not stand for that of NEWLEADER.
    pub(super) async fn await_new_leader_ack(&mut self, zero: i64) -> Played {
        self.flush().await?;
        while self.link.skip_to("ACK", packet::ACK, zero).await? != zero {}
        Ok(())
    }

    /// Like [`Self::await_ack`], with a batch right behind what is queued.
    async fn send(&mut self, awaited: Option<i64>) -> Played {
        self.advance();
        self.await_ack(awaited).await
    }
}

impl Peers {
    /// The suite takes the place of the proxies for [`LEADER`]'s quorum port, which would miss the other followers' ACKs.
    pub(super) async fn broadcast(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
    ) -> Result<Completed, Stop> {
        self.proxy_ports = nemesis.close_proxies(LEADER, "quorum");
        let are_free =
            async || self.proxy_ports.iter().all(|(host, port)| TcpListener::bind(host, *port, 8).is_ok());
        if !nemesis.wait_for(10 * QUIET, are_free).await? {
            return Ok(Err(format!("the suite cannot listen in place of n{LEADER}'s proxies").into()));
        }
        let snapshot = self.snapshot.take();
        let replace_history = async || {
            let start = snapshot
                .as_deref()
                .map_or(Start::Diff, |tree| Start::Snapshot(tree, |_, zero| zero + COUNTER));
            let batches = self.lead_busily(start, 1, client_address).await?;
            self.lead_busily(Start::Truncate(batches[0] - BATCH), BEFORE_RESTART, client_address).await
        };
        let step = what("join a busy leader by SNAP and by TRUNC");
        let mut zxids = nemesis.require(KEEPS_UP, &step, replace_history).await?;
        restart(nemesis)?;
        let extend = async || self.lead_busily(Start::Diff, AFTER_RESTART, client_address).await;
        zxids.extend(nemesis.require(KEEPS_UP, &what("join a busy leader by DIFF"), extend).await?);
        let step = what("synchronise learners that are ever further behind");
        nemesis.require(SYNCHRONISES, &step, async || self.fall_behind(&zxids).await).await?;
        Ok(Ok(()))
    }

    /// Proposals and commits come before and right behind NEWLEADER and UPTODATE. The last batch stays uncommitted.
    pub(super) async fn admit(&mut self, start: Start<'_>) -> Played<Broadcast> {
        let (link, own, epoch) = self.propose("a leader and its followers", established, 1).await?;
        let zero = epoch << 32;
        let mut leader = Broadcast::new(link, epoch);
        match start {
            Start::Diff => leader.queue(packet::DIFF, own.zxid),
            Start::Truncate(zxid) => {
                same("its last zxid after it has acknowledged a batch", own.zxid, zxid + BATCH)?;
                leader.queue(packet::TRUNC, zxid);
            }
            Start::Snapshot(tree, through) => {
                let through = through(own.zxid, zero);
                (leader.proposed, leader.committed) = (through.max(zero), through.max(zero));
                leader.queue_snapshot(tree, through);
            }
        }
        leader.advance();
        leader.advance();
        widen(&mut self.current, epoch);
        leader.queue(packet::NEW_LEADER, zero);
        leader.send(Some(zero)).await?;
        self.current = epoch..=epoch;
        leader.advance();
        leader.queue(packet::UP_TO_DATE, -1);
        leader.send(None).await.map(|()| leader)
    }

    /// Admits the server, which must then serve exactly what is committed. Returns where each later batch ends.
    pub(super) async fn lead_busily(
        &mut self,
        start: Start<'_>,
        batches: usize,
        client_address: &str,
    ) -> Played<Vec<i64>> {
        let (mut leader, mut ends) = (self.admit(start).await?, Vec::new());
        for _ in 0..batches {
            sleep(PAUSE).await;
            leader.send(None).await?;
            ends.push(leader.proposed);
        }
        let mut applied = Err(String::new());
        for _ in 0..POLLS {
            applied = Report::of(client_address).await.map(|report| report.zxid);
            if applied == Ok(leader.committed) {
                break;
            }
            sleep(LATER_ANSWER).await;
        }
        same("the zxid that it serves", applied, Ok(leader.committed)).map(|()| ends)
    }

    /// The server leads. A learner that has any of these zxids gets all later ones, until it is so far behind that it gets a snapshot.
    async fn fall_behind(&mut self, zxids: &[i64]) -> Played {
        let (own, _quorum) = self.begin_synchronisation(|own| (own.epoch, own.zxid)).await?;
        same(
            "whether a learner that lacks nothing gets a snapshot",
            self.gets_snapshot(own, own.zxid, &[]).await?,
            false,
        )?;
        // ZooKeeper may report the start of an epoch. It has no such transaction, and may have no log to truncate.
        let first = self.join(self.asker, own.epoch, self.accepted.end() << 32).await?.receive().await?;
        if !matches!(first, Some((packet::DIFF | packet::SNAP, ..))) {
            return Err(format!("a learner at the start of the epoch got {first:x?}, not DIFF or SNAP"));
        }
        for (place, &last) in zxids.iter().enumerate().rev() {
            if self.gets_snapshot(own, last, &zxids[place + 1..]).await? {
                break;
            }
        }
        Ok(())
    }

    /// Whether the server, which leads with this vote, sends a snapshot to a learner at `last`. If not, it must send the batches
    /// that end at the `later` zxids.
    pub(super) async fn gets_snapshot(&mut self, own: Vote, last: i64, later: &[i64]) -> Played<bool> {
        let mut link = self.join(self.asker, own.epoch.min(last >> 32), last).await?;
        let mut lacking = Vec::from_iter(later.iter().flat_map(|&end| end - BATCH + 1..=end));
        let (mut sent, mut uncommitted) = (last, VecDeque::new());
        loop {
            match link.receive().await? {
                // If both crashed before the rest came, the learner would have lost what it had acknowledged.
                Some((packet::SNAP, zxid, _)) if zxid < last => {
                    return Err(format!("a learner that has {last:#x} was sent a snapshot of {zxid:#x}"));
                }
                Some((packet::SNAP, ..)) => return Ok(true),
                Some((packet::NEW_LEADER, ..)) => break,
                Some((packet::PROPOSAL, zxid, _)) if zxid <= sent => {
                    return Err(format!("a learner that has {sent:#x} was sent {zxid:#x}"));
                }
                Some((packet::PROPOSAL, zxid, _)) => {
                    lacking.retain(|it| *it != zxid);
                    uncommitted.push_back(zxid);
                    sent = zxid;
                }
                Some((packet::COMMIT, zxid, _)) => {
                    same("the next COMMIT", Some(zxid), uncommitted.pop_front())?
                }
                Some(_) => {}
                None => return Err(format!("it ended the connection of a learner at {last:#x}")),
            }
        }
        same("a proposal without its COMMIT before NEWLEADER", uncommitted.front(), None)?;
        lacking
            .first()
            .map_or(Ok(false), |zxid| Err(format!("a learner at {last:#x} was not sent {zxid:#x}")))
    }
}
