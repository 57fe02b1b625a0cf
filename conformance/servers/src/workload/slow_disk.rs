//! A node's disk is slow. Its flushes, reads, snapshots and removals then overlap with later requests, and a kill finds them half done.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;

use super::{Completed, Nemesis, Stop, Workload};

/// Also ends any cut, so that the node may have to truncate or to take a snapshot. May leave the node down.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    node: Node,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let stall = nemesis.disk(node).ok().and_then(|disk| disk.slow_down(rng.u64(..)));
    nemesis.heal()?;
    let (kills, time) = (rng.bool(), Duration::from_millis(rng.u64(2000..4000)));
    workload.churn_files(time);
    nemesis.sleep(time).await?;
    if kills && (W::SURVIVES_KILL_WHILE_JOINING || workload.health().await.is_ok()) {
        nemesis.kill(&[node])?;
    }
    let has_delayed = stall.is_some_and(|stall| stall.held() > 0);
    Ok(if has_delayed { Ok(()) } else { Err("no call on a file was delayed".into()) })
}
