//! The server starts without its epoch files, as from a backup of its snapshots and logs.

use highwater_conformance_history::zookeeper::Op;

use super::broadcasts::{KEEPS_UP, Start};
use super::{Peers, SERVER, what};
use crate::workload::files::damage::remove_epochs;
use crate::workload::{Completed, Nemesis, Requirement, Stop};

const DERIVES_EPOCHS: Requirement =
    ("zab/log/4", "that a server without epoch files uses the epoch of its last zxid");

impl Peers {
    /// Its log ends in its accepted epoch, so neither epoch may change.
    pub(super) async fn lose_epoch_files(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
    ) -> Result<Completed, Stop> {
        nemesis.require(KEEPS_UP, &what("join a leader"), async || self.admit(Start::Diff).await).await?;
        let count = nemesis.kill_during(&[SERVER], "of epochs have been removed", remove_epochs)?;
        nemesis.start(&[SERVER])?;
        self.connections.clear();
        if count == 0 {
            return Ok(Err("no file under {{dir}} has the name of ZooKeeper's epoch files".into()));
        }
        let step = what("refuse old epochs without its epoch files");
        nemesis.require(DERIVES_EPOCHS, &step, async || self.offer_old_epochs().await).await.map(Ok)
    }
}
