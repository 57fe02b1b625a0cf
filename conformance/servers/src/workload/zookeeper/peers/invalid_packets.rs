//! Quorum packets that break off or cannot be read, and a health check that is aimed at the wrong port.

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;
use tokio::time::{Instant, sleep};

use super::broadcasts::Start;
use super::wire::{LEADING, PATIENCE, write_packet};
use super::{Connection, LATER_ANSWER, Nemesis, Peers, Played, SERVER, Stop, address, same, what};
use crate::workload::Requirement;

const LEAVES: Requirement = (
    "zab/broadcast/8",
    "that a follower leaves its leader at a partial or invalid proposal, and does not log it",
);
const KEEPS_LEADING: Requirement =
    ("clients/recovery/1", "that a leader still admits its peers after a connection in another protocol");

const HEALTH_CHECK: &[u8] = b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n";

/// Less than a transaction's header.
const INVALID_TRANSACTION: [u8; 3] = [0; 3];

/// A packet's kind, zxid and length, and the header of its transaction.
const HEADERS_BYTES: usize = 16 + 32;

impl Peers {
    pub(super) async fn send_invalid_packets(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
    ) -> Result<(), Stop> {
        nemesis.require(LEAVES, &what("drop a partial proposal"), async || self.break_off().await).await?;
        nemesis.require(LEAVES, &what("refuse a proposal"), async || self.propose_invalid().await).await?;
        let check = async || self.send_health_checks(client_address).await;
        nemesis.require(KEEPS_LEADING, &what("ignore HTTP requests"), check).await
    }

    async fn break_off(&mut self) -> Played {
        let mut leader = self.admit(Start::Diff).await?;
        let last = leader.proposed;
        leader.propose(1);
        leader.unsent.truncate(HEADERS_BYTES);
        leader.flush().await?;
        sleep(LATER_ANSWER).await;
        drop(leader);
        same("its last zxid after a part of a proposal", self.new_round().await?.zxid, last)
    }

    /// The connection stays open.
    async fn propose_invalid(&mut self) -> Played {
        let mut leader = self.admit(Start::Diff).await?;
        let last = leader.proposed;
        write_packet(&mut leader.unsent, packet::PROPOSAL, last + 1, Some(INVALID_TRANSACTION.into()));
        leader.flush().await?;
        sleep(LATER_ANSWER).await;
        same("its last zxid after an invalid proposal", self.new_round().await?.zxid, last)
    }

    /// Both ports must take new connections while those of the checks are open.
    async fn send_health_checks(&mut self, client_address: &str) -> Played {
        let own = self.new_round().await?;
        let _learners = self.withhold_establishment(client_address).await?;
        let mut checks = Vec::new();
        for port in self.ports[&SERVER].iter().map(address) {
            let (end, failed) =
                (Instant::now() + PATIENCE, |broken| format!("a connection to {port} failed: {broken:?}"));
            let mut check = Connection::open(SERVER, &port, end).await.map_err(failed)?;
            check.send(HEALTH_CHECK, end).await.map_err(failed)?;
            checks.push(check);
        }
        sleep(LATER_ANSWER).await;
        self.connections.clear();
        same("its state after HTTP requests", self.ask().await?.state, LEADING)?;
        self.join(self.asker, own.epoch, own.zxid).await?.skip_synchronisation().await
    }
}
