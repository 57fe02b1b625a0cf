//! The server's disk stalls. If it acknowledges or commits all the same, it loses power, and must keep its promise.

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::encode;
use highwater_jute::quorum::packet;
use tokio::time::sleep;

use super::broadcasts::{Broadcast, Start, established};
use super::commits::Learners;
use super::epochs::PROTOCOL;
use super::kills::LOGS_FIRST;
use super::wire::Vote;
use super::{ACCEPTS, LEADER, Peers, Played, SERVER, what, widen};
use crate::workload::disk::{Disk, Early, Held, SLOW_FLUSH, during_stall};
use crate::workload::{Completed, Nemesis, Requirement, Stop};

const STORES_HISTORY: Requirement = (
    "zab/sync/8",
    "that a learner acknowledges NEWLEADER only once its history and the epoch are on its disk",
);
const COUNTS_FLUSHED: Requirement =
    ("zab/broadcast/4", "that a leader counts itself only for transactions that it has flushed");

/// Only whole blocks are lost, and so many transactions fill more than one.
const COUNT: i64 = 160;

/// The least epoch and zxid of the server's later votes.
type Promise = (i64, i64);

fn crash(nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    nemesis.crash(&[SERVER])?;
    nemesis.start(&[SERVER])
}

/// Each follower acknowledges the proposals up to this zxid, which is then committed.
async fn acknowledge(learners: &mut Learners, last: i64) -> Played {
    for link in learners.others.iter_mut().map(|(_, link)| link).chain([&mut learners.decisive]) {
        let mut zxid = 0;
        while zxid < last {
            zxid = link.skip_to("PROPOSAL", packet::PROPOSAL, zxid + 1).await?;
            link.send(packet::ACK, zxid, None).await?;
        }
    }
    learners.decisive.skip_to("COMMIT", packet::COMMIT, last).await.map(drop)
}

impl Peers {
    pub(super) async fn stall_disk(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
    ) -> Result<Completed, Stop> {
        let disk = match nemesis.disk(SERVER) {
            Ok(disk) => disk,
            Err(why) => return Ok(Err(why)),
        };
        let accept = async || self.accept_stalled(disk.clone()).await;
        if let Some(_stall) = nemesis.require(ACCEPTS, &what("accept an epoch after a stall"), accept).await?
        {
            crash(nemesis)?;
            let step = what("keep an epoch that it acknowledged while its disk stalled");
            nemesis.require(ACCEPTS, &step, async || self.offer_old_epochs().await).await?;
        }
        for (held, count) in [(Held::Logs, COUNT), (Held::All, 0)] {
            let step = async |peers: &mut Self, disk| peers.synchronise_stalled(disk, held, count).await;
            self.require_kept(nemesis, STORES_HISTORY, "acknowledge NEWLEADER", step).await?;
        }
        for held in [Held::All, Held::LogsAfterFirst] {
            let step = async |peers: &mut Self, disk| peers.log_stalled(disk, held).await;
            self.require_kept(nemesis, LOGS_FIRST, "acknowledge a proposal", step).await?;
            let step = async |peers: &mut Self, disk| peers.commit_stalled(disk, held, client_address).await;
            self.require_kept(nemesis, COUNTS_FLUSHED, "commit with a bare quorum", step).await?;
        }
        Ok(Ok(()))
    }

    async fn accept_stalled(&mut self, disk: Disk<Op>) -> Played<Early<()>> {
        let vote = established(Vote { leader: LEADER.into(), ..self.new_round().await? });
        let mut link = self.report_leader("a leader and its followers", vote).await?;
        let epoch = self.accepted.end() + 1;
        widen(&mut self.accepted, epoch);
        during_stall(Some(disk), Held::All, async {
            link.send(packet::LEADER_INFO, epoch << 32, Some(encode(&PROTOCOL))).await?;
            link.expect("ACKEPOCH", packet::ACK_EPOCH).await.map(|_| self.accepted = epoch..=epoch)
        })
        .await
    }

    /// The difference has this many committed transactions.
    async fn synchronise_stalled(
        &mut self,
        disk: Option<Disk<Op>>,
        held: Held,
        count: i64,
    ) -> Played<Early<Promise>> {
        let (link, own, epoch) = self.propose("a leader and its followers", established, 1).await?;
        let (mut leader, zero) = (Broadcast::new(link, epoch), epoch << 32);
        leader.queue(packet::DIFF, own.zxid);
        leader.propose(count);
        leader.commit(leader.proposed);
        leader.queue(packet::NEW_LEADER, zero);
        widen(&mut self.current, epoch);
        let last = if count > 0 { leader.proposed } else { 0 };
        during_stall(disk.inspect(Disk::free_preallocated), held, async {
            leader.await_new_leader_ack(zero).await.map(|()| (epoch, last))
        })
        .await
    }

    /// The first proposal begins a flush, and the others arrive during it.
    async fn log_stalled(&mut self, disk: Option<Disk<Op>>, held: Held) -> Played<Early<Promise>> {
        let mut leader = self.admit(Start::Diff).await?;
        during_stall(disk.inspect(Disk::free_preallocated), held, async {
            leader.propose(1);
            leader.flush().await?;
            sleep(SLOW_FLUSH / 3).await;
            leader.propose(COUNT);
            leader.await_ack(None).await.map(|()| (leader.proposed >> 32, leader.proposed))
        })
        .await
    }

    /// Likewise with the requests of a follower.
    async fn commit_stalled(
        &mut self,
        disk: Option<Disk<Op>>,
        held: Held,
        client_address: &str,
    ) -> Played<Early<Promise>> {
        let mut learners = self.withhold_establishment(client_address).await?;
        learners.others.retain(|(peer, _)| Some(*peer) != self.observer);
        let epoch = *self.accepted.end();
        // The epoch's first transaction may begin a new file.
        self.request_session(&mut learners.decisive, 1).await?;
        acknowledge(&mut learners, (epoch << 32) + 1).await?;
        during_stall(disk.inspect(Disk::free_preallocated), held, async {
            self.request_session(&mut learners.decisive, 2).await?;
            sleep(SLOW_FLUSH / 3).await;
            for number in 3..=COUNT {
                self.request_session(&mut learners.decisive, number).await?;
            }
            let last = (epoch << 32) + COUNT;
            acknowledge(&mut learners, last).await.map(|()| (epoch, last))
        })
        .await
    }

    async fn require_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        requirement: Requirement,
        deed: &str,
        step: impl AsyncFn(&mut Self, Option<Disk<Op>>) -> Played<Early<Promise>>,
    ) -> Result<(), Stop> {
        let (disk, awaited) = (nemesis.disk(SERVER).ok(), what(&format!("{deed} after a stall")));
        let early = nemesis.require(requirement, &awaited, async || step(self, disk.clone()).await).await?;
        let Some(((epoch, zxid), _stall)) = early else { return Ok(()) };
        crash(nemesis)?;
        self.connections.clear();
        let vote = nemesis.until(&what("vote after a crash"), async || self.new_round().await).await?;
        if vote.epoch >= epoch && vote.zxid >= zxid {
            return Ok(());
        }
        let lost = match vote.zxid < zxid {
            true => format!("the zxid {:#x} instead of {zxid:#x}", vote.zxid),
            false => format!("the epoch {} instead of {epoch}", vote.epoch),
        };
        let found = format!(
            "n{SERVER}, whose peers the suite plays, did not wait for its stalled disk to {deed}, and returned from a crash with {lost}"
        );
        Err(Stop::Violated(requirement, found))
    }
}
