//! The server is killed at each change of its files in a TRUNC and in a SNAP, and must return with what was committed.

use std::collections::VecDeque;
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::zookeeper::Op;
use tokio::time::Instant;

use super::broadcasts::{BATCH, KEEPS_UP, Start};
use super::kills::LOGS_FIRST;
use super::{Peers, SERVER, what, wire};
use crate::workload::crash_points::{NO_CHANGE, Passes, record_end, unless_held};
use crate::workload::zookeeper::ZooKeeper;
use crate::workload::{Completed, Nemesis, Stop};

/// No kill is prepared after this time. Ensembles that run at once share the changes out.
const TIME: Duration = Duration::from_secs(5);
const TIME_ALONE: Duration = Duration::from_secs(30);

impl Peers {
    /// The leaders send SNAP and TRUNC in turn, each until it brings no change about at which the run has not killed a server.
    pub(super) async fn crash_while_synchronising(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
        rng: &mut Rng,
    ) -> Result<Completed, Stop> {
        let (tree, began, mut completed) = (wire::tree(0), Instant::now(), Err(NO_CHANGE.into()));
        let mut kinds = VecDeque::from(["SNAP", "TRUNC"].map(|how| (how, Passes::default())));
        while let Some((how, passes)) = kinds.pop_front() {
            let disk = match nemesis.disk(SERVER) {
                Ok(disk) => disk,
                Err(why) => return Ok(Err(why)),
            };
            if began.elapsed() >= if disk.context.is_alone { TIME_ALONE } else { TIME } {
                record_end(&disk.context.statuses, true);
                break;
            }
            let join = async || self.lead_busily(Start::Diff, 1, client_address).await;
            let committed = nemesis.require(KEEPS_UP, &what("join a leader"), join).await?[0] - BATCH;
            let Some(stall) = passes.hold::<ZooKeeper>(&disk, rng) else { break };
            let start = match how {
                "SNAP" => Start::Snapshot(&tree, |last, _| last - BATCH),
                _ => Start::Truncate(committed),
            };
            if let Some(joined) = unless_held(&stall, self.admit(start)).await {
                // A slow server may have given the leader up.
                if joined.is_err() || passes.has_more() {
                    kinds.push_back((how, passes));
                } else if kinds.is_empty() {
                    record_end(&disk.context.statuses, false);
                }
                continue;
            }
            kinds.push_back((how, passes));
            nemesis.kill(&[SERVER])?;
            drop(stall);
            nemesis.start(&[SERVER])?;
            let last = self.zxid_after_kill(nemesis).await?;
            if last < committed {
                let found = format!(
                    "n{SERVER}, whose peers the suite plays, was killed in a {how} to {committed:#x}, and returned with {last:#x}"
                );
                return Err(Stop::Violated(LOGS_FIRST, found));
            }
            completed = Ok(());
        }
        Ok(completed)
    }
}
