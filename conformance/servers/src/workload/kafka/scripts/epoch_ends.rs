//! A script about the end of a leader epoch that has no records.

use highwater_conformance_history::kafka::LATEST;

use super::script::Script;
use crate::workload::scripts::{Roles, Step, same};

/// A leader knows its own epoch before it has a record of it, whether its log is empty or not (KIP-279).
pub(super) async fn unwritten_epoch(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    s.create_replicas(&[isolated, spare], &[]).await?;
    for (end, nodes) in [(0, [spare, isolated]), (1, [isolated, spare])] {
        s.move_to(&nodes).await?;
        let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
        let found = s.ok("the current epoch", s.end_of(epoch, -1)).await?;
        same("an epoch without records, and its end", (found.leader_epoch, found.end_offset), (epoch, end))?;
        s.append(s.produce_one("k"), end).await?;
    }
    Ok(())
}
