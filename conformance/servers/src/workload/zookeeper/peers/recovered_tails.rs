//! The server restarts with an uncommitted tail in its log, and its next leader lacks that tail.

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::quorum::packet;

use super::broadcasts::{BATCH, Broadcast, KEEPS_UP, Start};
use super::{Peers, Played, restart, same, what};
use crate::workload::zookeeper::connection::Report;
use crate::workload::{Completed, Nemesis, Stop};

/// Only the first synchronisation after a restart shows anything, and a slow server may give that up.
const RESTARTS_MAX: usize = 3;

impl Peers {
    /// The leader sends this snapshot of what was committed, or else a TRUNC. The server must then apply what follows.
    pub(super) async fn replace_recovered_tail(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        snapshot: Option<&[u8]>,
        client_address: &str,
    ) -> Result<Completed, Stop> {
        let mut played = Ok(());
        for _ in 0..RESTARTS_MAX {
            let join = async || self.lead_busily(Start::Diff, 1, client_address).await;
            let committed = nemesis.require(KEEPS_UP, &what("join a leader"), join).await?[0] - BATCH;
            restart(nemesis)?;
            self.zxid_after_kill(nemesis).await?;
            let start = snapshot
                .map_or(Start::Truncate(committed), |tree| Start::Snapshot(tree, |last, _| last - BATCH));
            played = match self.admit(start).await {
                Ok(leader) => require_commits(nemesis, leader, client_address).await?,
                Err(why) => Err(why),
            };
            if played.is_ok() {
                break;
            }
        }
        // A server that the synchronisation has damaged fails at its next one.
        Ok(played.map_err(Into::into))
    }
}

/// The server may give its leader up. While it serves, it must come to show exactly what is committed.
async fn require_commits(
    nemesis: &mut Nemesis<'_, Op>,
    mut leader: Broadcast,
    client_address: &str,
) -> Result<Played, Stop> {
    let committed = leader.proposed - BATCH;
    let serves = async || {
        leader.queue(packet::PING, leader.proposed);
        if let Err(why) = leader.flush().await {
            return Ok(Err(why));
        }
        let served = Report::of(client_address).await?.zxid;
        same("the zxid that it serves", served, committed).map(Ok)
    };
    nemesis.require(KEEPS_UP, &what("apply the commits that follow its recovered tail"), serves).await
}
