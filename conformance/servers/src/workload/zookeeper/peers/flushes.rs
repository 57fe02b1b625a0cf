//! The server's disk stalls or fails. If it acknowledges or commits all the same, it loses power, and must keep its promise.

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::encode;
use highwater_jute::quorum::packet;
use highwater_supervisor::DiskError;
use tokio::time::sleep;

use super::broadcasts::{Broadcast, Start, established};
use super::commits::Learners;
use super::epochs::PROTOCOL;
use super::kills::LOGS_FIRST;
use super::wire::{self, Vote};
use super::{ACCEPTS, LEADER, Peers, Played, SERVER, what, widen};
use crate::workload::disk::{Disk, Early, Held, SLOW_FLUSH, any_file, during_stall};
use crate::workload::{Completed, Nemesis, Requirement, Stop};

pub(super) const STORES_HISTORY: Requirement = (
    "zab/sync/8",
    "that a learner acknowledges NEWLEADER only once its history and the epoch are on its disk",
);
const COUNTS_FLUSHED: Requirement =
    ("zab/broadcast/4", "that a leader counts itself only for transactions that it has flushed");

/// Only whole blocks are lost, and so many transactions fill more than one.
pub(super) const COUNT: i64 = 160;

/// The least epoch and zxid of the server's later votes.
pub(super) type Promise = (i64, i64);

fn disk_for(nemesis: &Nemesis<'_, Op>, held: Held) -> Option<Disk<Op>> {
    if held.has_errors() { nemesis.failing_disk(SERVER) } else { nemesis.disk(SERVER) }.ok()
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
        if let Err(why) = nemesis.disk(SERVER) {
            return Ok(Err(why));
        }
        self.require_epoch_kept(nemesis, Held::All).await?;
        self.require_history_kept(nemesis, Held::Logs, COUNT).await?;
        self.require_history_kept(nemesis, Held::All, 0).await?;
        self.interrupt_synchronisations(nemesis).await?;
        for held in [Held::All, Held::LogsAfterFirst] {
            self.require_proposals_kept(nemesis, held, client_address).await?;
        }
        Ok(Ok(()))
    }

    /// The epochs and a snapshot usually get their names by renames.
    pub(super) async fn lose_renames(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        if let Err(why) = nemesis.can_lose_renames(SERVER) {
            return Ok(Err(why));
        }
        for held in [Held::Nothing, Held::Directories] {
            self.require_epoch_kept(nemesis, held).await?;
            self.require_history_kept(nemesis, held, 0).await?;
        }
        let (tree, held) = (wire::tree(0), Held::Nothing);
        let step = async |peers: &mut Self, disk: Option<Disk<Op>>| {
            let admitted = async {
                let leader = peers.admit(Start::Snapshot(&tree, |_, zero| zero + 1)).await?;
                Ok((leader.proposed >> 32, leader.proposed))
            };
            during_stall(disk, held, admitted).await
        };
        self.require_kept(nemesis, (STORES_HISTORY, "acknowledge a SNAP"), held, step).await.map(Ok)
    }

    /// Fails with what it lacks, and otherwise records the sequence itself.
    pub(super) async fn fail_disk(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        errors: &[DiskError],
        client_address: &str,
    ) -> Result<Completed, Stop> {
        if let Err(why) = nemesis.failing_disk(SERVER) {
            return Ok(Err(why));
        }
        for held in errors.iter().map(|error| Held::Failing(*error, any_file)) {
            self.require_epoch_kept(nemesis, held).await?;
            self.require_history_kept(nemesis, held, 0).await?;
            self.require_proposals_kept(nemesis, held, client_address).await?;
        }
        Ok(Ok(()))
    }

    async fn require_epoch_kept(&mut self, nemesis: &mut Nemesis<'_, Op>, held: Held) -> Result<(), Stop> {
        let step = async |peers: &mut Self, disk| peers.accept_stalled(disk, held).await;
        if self.promised(nemesis, (ACCEPTS, "accept an epoch"), held, step).await?.is_some() {
            let step = what(&format!("keep an epoch that it acknowledged {}", held.when()));
            nemesis.require(ACCEPTS, &step, async || self.offer_old_epochs().await).await?;
        }
        Ok(())
    }

    async fn require_history_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        held: Held,
        count: i64,
    ) -> Result<(), Stop> {
        let step = async |peers: &mut Self, disk| peers.synchronise_stalled(disk, held, count).await;
        self.require_kept(nemesis, (STORES_HISTORY, "acknowledge NEWLEADER"), held, step).await
    }

    async fn require_proposals_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        held: Held,
        client_address: &str,
    ) -> Result<(), Stop> {
        let step = async |peers: &mut Self, disk| peers.log_stalled(disk, held).await;
        self.require_kept(nemesis, (LOGS_FIRST, "acknowledge a proposal"), held, step).await?;
        let step = async |peers: &mut Self, disk| peers.commit_stalled(disk, held, client_address).await;
        self.require_kept(nemesis, (COUNTS_FLUSHED, "commit with a bare quorum"), held, step).await
    }

    async fn accept_stalled(&mut self, disk: Option<Disk<Op>>, held: Held) -> Played<Early<()>> {
        let vote = established(Vote { leader: self.id(LEADER), ..self.new_round().await? });
        let mut link = self.report_leader("a leader and its followers", vote).await?;
        let epoch = self.accepted.end() + 1;
        widen(&mut self.accepted, epoch);
        during_stall(disk, held, async {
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

    /// Plays a step, and returns what it has promised without its disk. After that, or after errors, the server loses power.
    async fn promised<T>(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        (requirement, deed): (Requirement, &str),
        held: Held,
        step: impl AsyncFn(&mut Self, Option<Disk<Op>>) -> Played<Early<T>>,
    ) -> Result<Option<T>, Stop> {
        let (disk, when) = (disk_for(nemesis, held), if held.has_errors() { "" } else { " after a stall" });
        let awaited = what(&format!("{deed}{when}"));
        let early = nemesis.require(requirement, &awaited, async || step(self, disk.clone()).await).await?;
        disk.filter(|_| held.has_errors()).inspect(|disk| disk.record_played_errors(deed));
        if early.is_some() || held.has_errors() {
            nemesis.crash(&[SERVER])?;
            nemesis.start(&[SERVER])?;
            self.connections.clear();
        }
        Ok(early.map(|(promise, _)| promise))
    }

    pub(super) async fn require_kept(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        (requirement, deed): (Requirement, &str),
        held: Held,
        step: impl AsyncFn(&mut Self, Option<Disk<Op>>) -> Played<Early<Promise>>,
    ) -> Result<(), Stop> {
        let Some((epoch, zxid)) = self.promised(nemesis, (requirement, deed), held, step).await? else {
            return Ok(());
        };
        let vote = nemesis.until(&what("vote after a crash"), async || self.new_round().await).await?;
        if vote.epoch >= epoch && vote.zxid >= zxid {
            return Ok(());
        }
        let lost = match vote.zxid < zxid {
            true => format!("the zxid {:#x} instead of {zxid:#x}", vote.zxid),
            false => format!("the epoch {} instead of {epoch}", vote.epoch),
        };
        let found = format!(
            "n{SERVER}, whose peers the suite plays, went on to {deed} {}, and returned from a crash with {lost}",
            held.when()
        );
        Err(Stop::Violated(requirement, found))
    }
}
