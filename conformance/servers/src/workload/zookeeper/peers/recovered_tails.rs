//! The server restarts with an uncommitted tail in its log, and its next leader lacks that tail.

use highwater_conformance_history::zookeeper::Op;

use super::broadcasts::{BATCH, KEEPS_UP, Start};
use super::{Peers, restart, what};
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
            played = self.lead_busily(start, 1, client_address).await.map(drop);
            if played.is_ok() {
                break;
            }
        }
        // A server that the synchronisation has damaged fails at its next one.
        Ok(played.map_err(Into::into))
    }
}
