//! Leaders fail before NEWLEADER. What they have removed from the server's log, or added to it, then counts
//! for no more than is on its disk.

use std::time::Duration;

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use tokio::time::timeout;

use super::broadcasts::{BATCH, Broadcast, Start, established};
use super::flushes::{COUNT, Promise, STORES_HISTORY};
use super::{Peers, Played, SYNCHRONISES, same, what, widen};
use crate::workload::disk::{Disk, Early, Held, during_stall};
use crate::workload::{Nemesis, Requirement, Stop};

const FLUSHES_HISTORY: Requirement =
    ("zab/sync/15", "that a leader flushes its own history before it synchronises others");

/// Time for an election and its epoch. A server that takes longer may be waiting for its flush.
const UNTIL_ESTABLISHED: Duration = Duration::from_millis(1200);

impl Peers {
    pub(super) async fn interrupt_synchronisations(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
    ) -> Result<(), Stop> {
        let step = async |peers: &mut Self, disk| peers.repeat_truncated(disk).await;
        let deed = "acknowledge transactions that it had truncated before";
        self.require_kept(nemesis, (STORES_HISTORY, deed), Held::Logs, step).await?;
        let step = what("send each transaction once that it has logged twice");
        nemesis.require(SYNCHRONISES, &step, async || self.pass_on_repeated().await).await?;
        let step = async |peers: &mut Self, disk| peers.lead_unflushed(disk).await;
        let deed = "lead with the transactions of an unfinished DIFF";
        self.require_kept(nemesis, (FLUSHES_HISTORY, deed), Held::Logs, step).await
    }

    /// One leader's proposals are truncated by the next. The third has them, and sends them again.
    async fn repeat_truncated(&mut self, disk: Option<Disk<Op>>) -> Played<Early<Promise>> {
        let mut first = self.admit(Start::Diff).await?;
        let (kept, last) = (first.proposed, first.proposed + COUNT);
        first.propose(COUNT);
        first.await_ack(None).await?;
        drop(first);
        let (mut second, ..) = self.propose("a leader and its followers", established, 1).await?;
        second.send(packet::TRUNC, kept, None).await?;
        drop(second);
        let (link, own, epoch) = self.propose("a leader and its followers", established, 1).await?;
        // A server may put the truncation off until NEWLEADER.
        if own.zxid != last {
            same("its last zxid after a TRUNC", own.zxid, kept)?;
        }
        let mut third = Broadcast::after(link, own.zxid);
        third.queue(packet::DIFF, last);
        third.propose(last - own.zxid);
        third.commit(last);
        third.queue(packet::NEW_LEADER, epoch << 32);
        widen(&mut self.current, epoch);
        during_stall(disk.inspect(Disk::free_preallocated), Held::Logs, async {
            third.await_new_leader_ack(epoch << 32).await.map(|()| (epoch, last))
        })
        .await
    }

    /// The server leads, and a learner lacks what [`Self::repeat_truncated`] has sent twice. Another has a transaction
    /// of the second leader, and must lose only that, even if the server has not applied its own log yet.
    async fn pass_on_repeated(&mut self) -> Played {
        let (own, _quorum) = self.begin_synchronisation(|own| (own.epoch, own.zxid)).await?;
        let kept = own.zxid - COUNT;
        let ends = Vec::from_iter((1..=COUNT / BATCH).map(|batch| kept + batch * BATCH));
        self.gets_snapshot(own, kept, &ends).await?;
        let epoch = (own.zxid >> 32) + 1;
        let last = (epoch << 32) + 1;
        match self.join(self.asker, own.epoch.min(epoch), last).await?.receive().await? {
            Some((packet::TRUNC | packet::SNAP, zxid, _)) if zxid == own.zxid => Ok(()),
            other => {
                Err(format!("a learner at {last:#x} got {other:x?}, not TRUNC or SNAP with {:#x}", own.zxid))
            }
        }
    }

    /// Half of a DIFF arrives, and then the server is elected. It may have kept that half or not.
    async fn lead_unflushed(&mut self, disk: Option<Disk<Op>>) -> Played<Early<Promise>> {
        let (link, before, _) = self.propose("a leader and its followers", established, 1).await?;
        let (mut leader, sent) = (Broadcast::after(link, before.zxid), before.zxid + COUNT);
        leader.queue(packet::DIFF, sent + COUNT);
        leader.propose(COUNT);
        leader.commit(sent);
        let mut stall = disk.inspect(Disk::free_preallocated).and_then(|disk| disk.stall(Held::Logs));
        leader.flush().await?;
        drop(leader);
        let mut establish = Box::pin(self.establish());
        let (own, _) = match timeout(UNTIL_ESTABLISHED, &mut establish).await {
            Ok(result) => result?,
            Err(_) => {
                stall = None;
                establish.await?
            }
        };
        if !(before.zxid..=sent).contains(&own.zxid) {
            return Err(format!("it has {:#x} after a DIFF that broke off at {sent:#x}", own.zxid));
        }
        Ok(stall.filter(|_| own.zxid > before.zxid).map(|stall| ((own.epoch, own.zxid), vec![stall])))
    }
}
