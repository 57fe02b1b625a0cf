//! A follower's connection stalls for good at each step of joining its leader. Only `initLimit` frees it.

use highwater_conformance_history::zookeeper::Op;

use super::{Completed, Nemesis, Stop, ZooKeeper};
use crate::workload::Requirement;
use crate::workload::schedule::{FAILOVER, NO_MATCH};

const GIVES_UP: Requirement =
    ("clients/recovery/12", "that a learner gives up a leader that it no longer hears while it joins");

/// What a learner waits for, in this order. If the leader closes its end, that waits behind them.
const PACKETS: [&str; 4] = ["LEADERINFO", "DIFF,TRUNC,SNAP", "NEWLEADER", "UPTODATE"];

impl ZooKeeper {
    /// The ensemble has two servers, and serves before and after.
    pub(super) async fn stall_joins(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let all = nemesis.all();
        for packet in PACKETS {
            let held = nemesis.add_own_rule(&format!("hold {packet}"))?;
            let reset = nemesis.add_own_rule("drop PING")?;
            let has_stalled = nemesis.wait_for(FAILOVER, async || held.has_matched()).await?;
            drop(reset);
            if has_stalled {
                let what = format!("a follower to join again, after its connection has stalled at {packet}");
                nemesis.require(GIVES_UP, &what, async || self.leader_of(&all).await).await?;
            }
            drop(held);
            nemesis.record_release();
            self.require_service(nemesis, &all, 1).await?;
            if !has_stalled {
                return Ok(Err(NO_MATCH.into()));
            }
        }
        Ok(Ok(()))
    }
}
