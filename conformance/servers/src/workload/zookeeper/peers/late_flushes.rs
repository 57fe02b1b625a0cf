//! A flush ends only after a new leader has replaced what it covers. It must then count for nothing.

use std::time::Duration;

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use tokio::time::{sleep, timeout};

use super::broadcasts::{BATCH, Broadcast, KEEPS_UP, Start, established};
use super::flushes::STORES_HISTORY;
use super::kills::LOGS_FIRST;
use super::{Peers, Played, SERVER, restart, what, widen};
use crate::workload::disk::{Disk, Held, SLOW_FLUSH, await_flush};
use crate::workload::{Completed, Nemesis, Stop};

/// A server that has not joined the new leader by then may be waiting for its flush, as it is allowed to. This must
/// end before [`Peers::new_round`] gives up.
const UNTIL_JOIN: Duration = Duration::from_secs(2);

impl Peers {
    /// The new leader sends this snapshot, or else a TRUNC.
    pub(super) async fn end_flush_late(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        snapshot: Option<&[u8]>,
    ) -> Result<Completed, Stop> {
        let disk = match nemesis.disk(SERVER) {
            Ok(disk) => disk,
            Err(why) => return Ok(Err(why)),
        };
        let how = if snapshot.is_some() { "SNAP" } else { "TRUNC" };
        let replace = async || self.replace_during_flush(&disk, snapshot).await;
        let (kept, _leader, completed) =
            nemesis.require(KEEPS_UP, &what(&format!("take a {how} during a flush")), replace).await?;
        // A later flush could correct what this one has stored.
        nemesis.sleep(SLOW_FLUSH).await?;
        restart(nemesis)?;
        let last = self.zxid_after_kill(nemesis).await?;
        let keeps_truncated =
            completed.is_ok() && snapshot.is_none() && (kept + 1..=kept + BATCH).contains(&last);
        if last < kept || keeps_truncated {
            let found = format!(
                "n{SERVER}, whose peers the suite plays, took a {how} to {kept:#x} during a flush, and returned from a kill with {last:#x}"
            );
            return Err(Stop::Violated(if keeps_truncated { STORES_HISTORY } else { LOGS_FIRST }, found));
        }
        Ok(completed)
    }

    /// Returns the zxid at which the server's history now ends, its leader, and whether a flush was under way.
    async fn replace_during_flush(
        &mut self,
        disk: &Disk<Op>,
        snapshot: Option<&[u8]>,
    ) -> Played<(i64, Broadcast, Completed)> {
        let mut former = self.admit(Start::Diff).await?;
        let (acknowledged, mut stall) = (former.proposed, disk.stall(Held::Logs));
        former.propose(BATCH);
        former.flush().await?;
        let is_held = await_flush(stall.as_slice()).await;
        sleep(SLOW_FLUSH / 2).await;
        drop(former);
        let (link, own, epoch) = {
            let mut join = Box::pin(self.propose("a leader and its followers", established, 1));
            match timeout(UNTIL_JOIN, &mut join).await {
                Ok(joined) => joined?,
                Err(_) => {
                    stall = None;
                    join.await?
                }
            }
        };
        let (mut leader, zero) = (Broadcast::new(link, epoch), epoch << 32);
        let kept = if snapshot.is_some() { zero + 1 } else { acknowledged };
        match snapshot {
            Some(tree) => leader.queue_snapshot(tree, kept),
            None => leader.queue(if own.zxid > kept { packet::TRUNC } else { packet::DIFF }, kept),
        }
        widen(&mut self.current, epoch);
        leader.queue(packet::NEW_LEADER, zero);
        leader.flush().await?;
        sleep(SLOW_FLUSH / 2).await;
        let completed = match &stall {
            _ if !is_held => Err("no flush was held".into()),
            None => Err("the server joined no leader while its flush was held".into()),
            _ if snapshot.is_none() && own.zxid <= kept => Err("the server had nothing to truncate".into()),
            _ => Ok(()),
        };
        drop(stall);
        leader.await_new_leader_ack(zero).await.map(|()| (kept, leader, completed))
    }
}
