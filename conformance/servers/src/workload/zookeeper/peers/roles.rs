//! What a follower and a leader tell their peers. Servers of one make may do without some of it, but ZooKeeper's rely on it.

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use tokio::time::sleep;

use super::broadcasts::{BATCH, Broadcast, Start, established};
use super::wire::{FOLLOWING, LEADING, LOOKING, Vote};
use super::{LATER_ANSWER, LEADER, Nemesis, Peers, Played, SERVER, Stop, same, what, widen};
use crate::workload::Requirement;
use crate::workload::zookeeper::connection::Report;

const ACKNOWLEDGES: Requirement = (
    "zab/broadcast/3",
    "that a follower acknowledges NEWLEADER first, serves after UPTODATE, and acknowledges each proposal in turn",
);
const REPORTS: Requirement = (
    "zab/vote/8",
    "that a leader or follower answers a looking server with its role and the established epoch",
);

impl Peers {
    pub(super) async fn try_roles(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
    ) -> Result<(), Stop> {
        let step = async || self.lead_stepwise(client_address).await;
        nemesis.require(ACKNOWLEDGES, &what("answer each packet"), step).await?;
        let as_leader = async || {
            let _learners = self.withhold_establishment(client_address).await?;
            self.challenge(self.asker, LEADING, SERVER).await
        };
        nemesis.require(REPORTS, &what("say that it leads"), as_leader).await?;
        let as_follower = async || {
            let _leader = self.admit(Start::Diff).await?;
            self.challenge(LEADER, FOLLOWING, LEADER).await
        };
        nemesis.require(REPORTS, &what("say that it follows"), as_follower).await
    }

    /// A greater vote from a later round does not disturb an established epoch.
    async fn challenge(&mut self, from: Node, state: i32, leader: Node) -> Played {
        let (own, epoch) = (self.ask().await?, *self.current.end());
        same("its state", own.state, state)?;
        let greater =
            Vote { state: LOOKING, leader: self.id(from), round: own.round + 1, epoch: epoch + 1, ..own };
        self.notify(&[from], greater).await?;
        sleep(LATER_ANSWER).await;
        same(
            "its vote in an established epoch",
            self.ask().await?,
            Vote { leader: self.id(leader), epoch, ..own },
        )
    }

    /// ZooKeeper's leader drops a learner that sends anything before the ACK of NEWLEADER, and counts an ACK for one zxid only.
    async fn lead_stepwise(&mut self, client_address: &str) -> Played {
        let (mut link, own, epoch) = self.propose("a leader and its followers", established, 1).await?;
        let zero = epoch << 32;
        widen(&mut self.current, epoch);
        for (kind, zxid) in [(packet::DIFF, own.zxid), (packet::PING, zero), (packet::NEW_LEADER, zero)] {
            link.send(kind, zxid, None).await?;
        }
        same("the zxid in the ACK of NEWLEADER", link.expect("ACK", packet::ACK).await?.0, zero)?;
        self.current = epoch..=epoch;
        same("whether it serves before UPTODATE", Report::of(client_address).await.is_ok(), false)?;
        link.send(packet::UP_TO_DATE, -1, None).await?;
        same("the zxid in the ACK of UPTODATE", link.expect("ACK", packet::ACK).await?.0, zero)?;
        let mut leader = Broadcast::new(link, epoch);
        for count in [BATCH, 1, BATCH] {
            leader.await_each_ack(count).await?;
        }
        Ok(())
    }
}
