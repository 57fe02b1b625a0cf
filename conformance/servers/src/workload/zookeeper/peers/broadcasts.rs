//! The server joins a leader whose writes never pause, and later passes those transactions on.
//!
//! Some proposals are always uncommitted, so each snapshot that it takes begins in the middle of a log file.

use std::time::Duration;

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use highwater_jute::txn::ErrorTxn;
use highwater_jute::{ErrorCode, OpCode, Transaction, Txn, TxnHeader};
use highwater_net::TcpListener;
use tokio::time::sleep;

use super::wire::{Link, QUIET, SIGNATURE, write_packet};
use super::{LATER_ANSWER, LEADER, Nemesis, Peers, Played, SYNCHRONISES, Stop, restart, same, what, widen};
use crate::workload::zookeeper::connection::Report;
use crate::workload::{Completed, Requirement};

const KEEPS_UP: Requirement =
    ("zab/sync/14", "that a learner takes the proposals and commits that arrive while it joins");

/// How many proposals are sent at once, and stay uncommitted until the next ones.
const BATCH: i64 = 8;

/// How many batches follow UPTODATE. With the smallest `snapCount`, two snapshots or more fall before the restart, and one or two after.
const BEFORE_RESTART: usize = 40;
const AFTER_RESTART: usize = 17;

/// The time between batches, in which a snapshot may end.
const PAUSE: Duration = Duration::from_millis(8);

/// How often the server is asked whether it has applied the commits.
const POLLS: usize = 50;

/// How a synchronisation begins.
#[derive(Clone, Copy)]
enum Start<'a> {
    Diff,
    Truncate(i64),
    Snapshot(&'a [u8]),
}

/// The leader's end of a link.
struct Broadcast {
    link: Link,
    unsent: Vec<u8>,
    proposed: i64,
    committed: i64,
}

impl Broadcast {
    fn queue(&mut self, kind: i32, zxid: i64) {
        write_packet(&mut self.unsent, kind, zxid, None);
    }

    /// Queues the next batch, and the commits of the one before. Failed requests fit any tree.
    fn advance(&mut self) {
        let earlier = self.proposed;
        for zxid in earlier + 1..=earlier + BATCH {
            let (session_id, op) = (i64::from(LEADER) << 56, OpCode::Error.number());
            let header = TxnHeader { session_id, cxid: zxid as i32, zxid, time: 0, op };
            let (txn, mut data) = (Txn::Error(ErrorTxn { err: ErrorCode::NoNode.number() }), Vec::new());
            Transaction { header, txn, digest: None }.write(&mut data);
            write_packet(&mut self.unsent, packet::PROPOSAL, zxid, Some(data));
        }
        (self.committed + 1..=earlier).for_each(|zxid| self.queue(packet::COMMIT, zxid));
        (self.proposed, self.committed) = (earlier + BATCH, earlier);
    }

    /// Sends what is queued, with a batch right behind it, and waits for the ACK of this zxid or else of that batch.
    async fn send(&mut self, awaited: Option<i64>) -> Played {
        self.advance();
        self.link.send_bytes(&std::mem::take(&mut self.unsent)).await?;
        self.link.skip_to("ACK", packet::ACK, awaited.unwrap_or(self.proposed)).await.map(drop)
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
            let start = snapshot.as_deref().map_or(Start::Diff, Start::Snapshot);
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

    /// Proposals and commits come before and right behind NEWLEADER and UPTODATE. Returns where each later batch ends. The last
    /// one stays uncommitted.
    async fn lead_busily(
        &mut self,
        start: Start<'_>,
        batches: usize,
        client_address: &str,
    ) -> Played<Vec<i64>> {
        let (link, own, epoch) = self.propose("a higher id", |it| it, 1).await?;
        let zero = epoch << 32;
        let mut leader = Broadcast { link, unsent: Vec::new(), proposed: zero, committed: zero };
        match start {
            Start::Diff => leader.queue(packet::DIFF, own.zxid),
            Start::Truncate(zxid) => {
                same("its last zxid after it has acknowledged a batch", own.zxid, zxid + BATCH)?;
                leader.queue(packet::TRUNC, zxid);
            }
            Start::Snapshot(tree) => {
                (leader.proposed, leader.committed) = (zero + 1, zero + 1);
                leader.queue(packet::SNAP, zero + 1);
                leader.unsent.extend([tree, SIGNATURE].concat());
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
        leader.send(None).await?;
        let mut ends = Vec::new();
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
        for (place, &last) in zxids.iter().enumerate().rev() {
            let mut link = self.join(self.asker, own.epoch.min(last >> 32), last).await?;
            let mut lacking = zxids[place + 1..].to_vec();
            loop {
                match link.receive().await? {
                    Some((packet::SNAP, ..)) => return Ok(()),
                    Some((packet::NEW_LEADER, ..)) => break,
                    Some((packet::PROPOSAL, zxid, _)) => lacking.retain(|it| *it != zxid),
                    Some(_) => {}
                    None => return Err(format!("it ended the connection of a learner at {last:#x}")),
                }
            }
            if let Some(zxid) = lacking.first() {
                return Err(format!("a learner at {last:#x} was not sent {zxid:#x}"));
            }
        }
        Ok(())
    }
}
