//! The server is killed as soon as it has acknowledged a proposal, and must return with it.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::zookeeper::Op;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::broadcasts::{BATCH, Broadcast, KEEPS_UP, Start};
use super::wire::tree;
use super::{LATER_ANSWER, Nemesis, Peers, Played, SERVER, Settings, Stop, restart, setting, what};
use crate::workload::Requirement;
use crate::workload::zookeeper::SNAP_SIZE_LIMIT;

pub(super) const LOGS_FIRST: Requirement =
    ("zab/broadcast/3", "that a follower acknowledges a proposal only once it is in its log");

/// No further kill is prepared after this time, so a server that starts slowly gets only one.
const TIME: Duration = Duration::from_secs(2);

/// With a greater `snapCount`, no snapshot is brought about.
const BACKLOG_MAX: i64 = 2000;

/// How often the other tasks get a turn between two packets, which takes less than a timer's millisecond.
const TURNS: usize = 40;

/// Proposals arrive while a flush is under way, before and after commits that make a snapshot due and roll the log. Nothing follows
/// them that could bring about another flush.
async fn send_burst(leader: &mut Broadcast, backlog: i64, rng: &mut Rng) -> Played {
    leader.propose(backlog);
    leader.await_ack(None).await?;
    // A snapshot that began as it joined may end.
    sleep(LATER_ANSWER).await;
    let acknowledged = leader.proposed;
    for commits in [false, true] {
        leader.propose(1);
        if commits {
            leader.commit(acknowledged);
        }
        leader.flush().await?;
        if rng.u8(..3) == 0 {
            sleep(Duration::from_millis(1)).await;
        }
        for _ in 0..TURNS {
            yield_now().await;
        }
    }
    leader.propose(1);
    leader.await_ack(None).await
}

impl Peers {
    /// Returns the server's last zxid. It has logged nothing since its last restart.
    pub(super) async fn kill_at_acks(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        settings: &Settings,
        rng: &mut Rng,
    ) -> Result<i64, Stop> {
        // ZooKeeper counts preallocated space against this limit, so it would start a file for each proposal.
        let rolls_by_size = settings.contains_key(SNAP_SIZE_LIMIT);
        let backlog = setting(settings, "snapCount")
            .filter(|count| *count <= BACKLOG_MAX && !rolls_by_size)
            .unwrap_or(BATCH);
        // With an empty tree, restarts and snapshots are quick.
        let (empty, end) = (tree(0), Instant::now() + TIME);
        let mut start = Start::Snapshot(&empty, |_, zero| zero + 1);
        restart(nemesis)?;
        self.connections.clear();
        loop {
            let burst = async || {
                let mut leader = self.admit(start).await?;
                send_burst(&mut leader, backlog, rng).await.map(|()| leader)
            };
            // The link stays open, since a server may flush its log when it loses its leader.
            let leader = nemesis.require(KEEPS_UP, &what("acknowledge a burst"), burst).await?;
            restart(nemesis)?;
            let acknowledged = leader.proposed;
            drop(leader);
            let last = self.zxid_after_kill(nemesis).await?;
            if last < acknowledged {
                let found = format!(
                    "n{SERVER}, whose peers the suite plays, was killed when it had acknowledged {acknowledged:#x}, and returned with {last:#x}"
                );
                return Err(Stop::Violated(LOGS_FIRST, found));
            }
            if Instant::now() >= end {
                return Ok(last);
            }
            start = Start::Diff;
        }
    }
}
