//! A node leaves and returns, while connections are reset at the messages that this causes.
//!
//! A cut or a kill seldom meets a message that is sent only once. Nothing restarts after the resets, so each node must retry by
//! itself, with whatever the interrupted exchange has left in its memory.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability::{GracefulStop, Processes};

use super::own_rule::OwnRule;
use super::schedule::{FAILOVER, NO_MATCH};
use super::{Completed, Nemesis, Stop, Workload};

/// The cluster must be healthy, and is healthy afterwards.
pub(super) async fn play<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    follower: Node,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let leader = || workload.leaders().get(W::QUORUM_ROLE).copied();
    let node = leader().filter(|_| rng.u8(..3) > 0).unwrap_or(follower);
    // The next reset could repair what one has broken, so the last one varies.
    let drawn = W::RESETS.iter().filter(|_| rng.bool());
    let mut rules =
        drawn.map(|it| nemesis.add_own_rule(&format!("drop {it}"))).collect::<Result<Vec<_>, _>>()?;
    let mut has_matched = false;
    match rng.u8(..3) {
        0 if nemesis.can(GracefulStop) => _ = nemesis.stop(node).await?,
        1 if nemesis.can(Processes) => nemesis.kill(&[node])?,
        _ => nemesis.isolate(&[node])?,
    }
    let has_other_leader = async || leader().is_some_and(|it| it != node);
    // A leader that returns now may be elected with its uncommitted tail. If a reset then deposes it, ZooKeeper 3.9.5 keeps that tail.
    if nemesis.voters() >= 3 && !nemesis.wait_for(FAILOVER, has_other_leader).await? {
        has_matched = std::mem::take(&mut rules).iter().any(OwnRule::has_matched);
    }
    nemesis.sleep(Duration::from_millis(rng.u64(1000..3000))).await?;
    nemesis.repair()?;
    workload.await_health(nemesis).await?;
    has_matched |= rules.iter().any(OwnRule::has_matched);
    drop(rules);
    nemesis.record_release();
    Ok(if has_matched { Ok(()) } else { Err(NO_MATCH.into()) })
}

#[cfg(test)]
mod tests {
    use highwater_proxy::Rule;

    use super::super::kafka::Kafka;
    use super::super::zookeeper::ZooKeeper;
    use super::*;

    #[test]
    fn proxies_know_each_message() {
        for message in [Kafka::RESETS, ZooKeeper::RESETS].concat() {
            assert!(format!("drop {message}").parse::<Rule>().is_ok(), "{message}");
        }
    }
}
