//! The server dies as it begins a snapshot and the next log file. It must pass over both.

use highwater_conformance_history::zookeeper::Op;

use super::broadcasts::{BATCH, KEEPS_UP, Start};
use super::kills::LOGS_FIRST;
use super::{Peers, SERVER, what};
use crate::workload::files::torn::{begin_zookeeper_files, skip_zookeeper_block};
use crate::workload::{Completed, Nemesis, Stop};

impl Peers {
    /// The second kill shows that what it logs afterwards is kept too. It leaves a block that was
    /// written out of order, which is no part of the log.
    pub(super) async fn interrupt_snapshot(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
    ) -> Result<Completed, Stop> {
        for is_first in [true, false] {
            let last = nemesis
                .require(KEEPS_UP, &what("join a leader"), async || self.admit(Start::Diff).await)
                .await?
                .proposed;
            let damage = match is_first {
                true => "or snapshots have just been begun",
                false => "have zeros before their last transaction",
            };
            let count = nemesis.kill_during(&[SERVER], damage, |files| match is_first {
                true => begin_zookeeper_files(files, last - BATCH, last + 1),
                false => skip_zookeeper_block(files),
            })?;
            nemesis.start(&[SERVER])?;
            let found = self.zxid_after_kill(nemesis).await?;
            if found != last {
                let found = format!(
                    "n{SERVER}, whose peers the suite plays, had acknowledged {last:#x}, and returned with {found:#x} from a kill after which logs {damage}"
                );
                return Err(Stop::Violated(LOGS_FIRST, found));
            }
            if is_first && count == 0 {
                return Ok(Err("no file under {{dir}} is in ZooKeeper's format".into()));
            }
        }
        Ok(Ok(()))
    }
}
