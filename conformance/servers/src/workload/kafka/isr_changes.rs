//! Sequences of faults that keep a change of the ISR pending. Each needs several rules for messages at once.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::kafka::{Membership, Op};
use highwater_conformance_history::operation::Node;
use tokio::time::Instant;

use super::client::{Client, Failure};
use super::commits::{commit, commit_at_coordinator, coordinator, fetch_offsets};
use super::scripts::GROUPS;
use super::topics::Partition;
use super::{EXPIRY_INTERVAL, Kafka};
use crate::workload::message_rules::rule_for;
use crate::workload::recorder::lock;
use crate::workload::schedule::{FAILOVER, MATCH};
use crate::workload::{Completed, Nemesis, Stop, Workload};

/// How a leader may fail to learn that the controller has changed its ISR.
const LOST_RESPONSES: [&str; 3] = ["drop", "error REQUEST_TIMED_OUT", "hold all"];

/// The follower has left the leader's other ISRs by then.
const SHRINKING: Duration = Duration::from_millis(400);

/// Time for the leader to repeat its request, and for a few writes.
const WRITES: Duration = Duration::from_millis(1500);

/// How many groups are tried for one whose coordinator is not the controller.
const GROUPS_MAX: usize = 6;

/// The controller adds a follower to the ISR, and neither its response nor the metadata tells the leader. The follower falls behind again and is
/// elected, so the leader must have waited for it (KIP-497).
pub(super) async fn unconfirmed_expansion(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    let view = |one: &Partition| lock(&kafka.shared.view).newest(&one.topic, one.index).cloned();
    // The controller's own messages may bypass the proxies.
    let controller = lock(&kafka.shared.view).controller();
    let candidates = kafka.partitions.iter().filter(|one| !one.is_idle()).filter_map(|one| {
        let view = view(one).filter(|view| view.replicas.len() >= 3 && view.leader != controller)?;
        let successor = view.replicas.iter().find(|node| Some(**node) != view.leader)?;
        Some((one, view.leader?, *successor))
    });
    let Some((partition, leader, follower)) = rng.choice(candidates.collect::<Vec<_>>()) else {
        return Ok(Err("only the controller leads partitions with three replicas".into()));
    };

    nemesis.add_rule(&rule_for(Kafka::UNHEARD_FOLLOWER, leader, follower))?;
    let silenced = Instant::now();
    let has_left = async || view(partition).is_some_and(|view| !view.isr.contains(&follower));
    if !nemesis.wait_for(FAILOVER, has_left).await? {
        return Ok(Err("a follower that was not heard stayed in the ISR".into()));
    }
    let lag_time = silenced.elapsed();
    // Kafka 4.3.1 forgets a pending expansion when it applies the record of the shrink before it.
    for pause in [Duration::ZERO, SHRINKING] {
        nemesis.sleep(pause).await?;
        if !nemesis.wait_for(FAILOVER, async || has_applied_shrinks(kafka, leader, follower)).await? {
            return Ok(Err("a leader's metadata did not show its smaller ISRs in time".into()));
        }
    }
    nemesis.release();
    nemesis.add_rule(&format!("hold all Fetch response to n{leader} topic=__cluster_metadata"))?;
    let loss = LOST_RESPONSES[rng.usize(..LOST_RESPONSES.len())];
    let response = format!(
        "AlterPartition response to n{leader} topic={} partition={}",
        partition.name, partition.index
    );
    nemesis.add_rule(&format!("{loss} {response}"))?;
    nemesis.add_rule(&format!("watch {response} error=INVALID_UPDATE_VERSION"))?;
    let has_joined = async || {
        lock(&kafka.shared.view).at(follower, partition).is_some_and(|view| view.isr.contains(&follower))
    };
    if !nemesis.wait_for(MATCH, has_joined).await? {
        return Ok(Err("the follower did not join the ISR in time".into()));
    }
    nemesis.await_match(WRITES).await;
    nemesis.add_rule(&rule_for(Kafka::UNHEARD_FOLLOWER, leader, follower))?;
    // For `replica.lag.time.max.ms` a leader also waits for a follower that it has not proposed.
    nemesis.sleep(lag_time + WRITES).await?;
    nemesis.kill(&[leader])?;
    nemesis
        .wait_for(FAILOVER, async || view(partition).is_some_and(|view| view.leader != Some(leader)))
        .await?;
    Ok(Ok(()))
}

/// A leader can neither replicate nor shrink its ISRs, until the writes of its clients and coordinators have timed out. Then they are committed
/// after all, and the leader restarts.
pub(super) async fn pending_shrink(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    let mut client = kafka.client("late");
    let Some((group, leader)) = group_beside_controller(&mut client).await else {
        return Ok(Err("no coordinator was found beside the controller".into()));
    };
    let (late, other) = (&kafka.partitions[..1], &kafka.partitions[1..2]);
    // Without an offset the group could expire meanwhile.
    if let Err(failure) = commit(&mut client, leader, &group, other).await {
        return Ok(Err(format!("its first commit failed: {failure}").into()));
    }
    // Holding the request could hold up the broker's heartbeats too.
    nemesis.add_rule(&format!("error REQUEST_TIMED_OUT all AlterPartition request from n{leader}"))?;
    nemesis.add_rule(&format!("hold all Fetch request from nodes to n{leader} topic!=__cluster_metadata"))?;
    let result = commit(&mut client, leader, &group, late).await;
    nemesis.release();
    // Before Kafka 4 a coordinator forgets a commit that has timed out, until it loads its log again. Only an unrelated feature tells of that release.
    let is_current =
        kafka.shared.support().version_2 && kafka.shared.context.settings.contains_key(EXPIRY_INTERVAL);
    if !is_current {
        return Ok(Err("its check of offsets needs Kafka 4 and the drawn settings".into()));
    }
    if !matches!(result, Err(Failure::Code(_))) {
        return Ok(Err("the coordinator reported no timeout for a commit that was not replicated".into()));
    }

    // A later commit of the group is behind that one in the log, so it settles its outcome.
    let mut settled = async |nemesis: &mut Nemesis<'_, Op>| {
        let mut read = async || {
            commit_at_coordinator(&mut client, &group, other).await?;
            let node = coordinator(&mut client, &group.group).await?;
            fetch_offsets(&mut client, node, &group.group, late).await
        };
        nemesis.until("a commit after a timeout", async || read().await.map_err(|it| it.to_string())).await
    };
    let before = settled(nemesis).await?;
    nemesis.kill(&[leader])?;
    nemesis.start(&[leader])?;
    let after = settled(nemesis).await?;
    if before != after {
        let [before, after] =
            [before, after].map(|it| it.map_or("no offset".to_owned(), |it| format!("offset {it}")));
        let found = format!(
            "a commit of {} in {} timed out at n{leader}. After a later commit the group had {before} there, and after a restart of n{leader} {after}",
            late[0], group.group
        );
        kafka.shared.context.statuses.violate(GROUPS, found);
    }
    Ok(Ok(()))
}

/// A group that no other client uses, and its coordinator.
async fn group_beside_controller(client: &mut Client) -> Option<(Membership, Node)> {
    for number in 0..GROUPS_MAX {
        let group = format!("{}late-{number}", client.shared.context.prefix);
        let node = coordinator(client, &group).await.ok()?;
        if Some(node) != lock(&client.shared.view).controller() {
            return Some((Membership { group, ..Membership::default() }, node));
        }
    }
    None
}

/// Whether a broker's own metadata lacks the follower in each ISR in which another node's does.
fn has_applied_shrinks(kafka: &Kafka, broker: Node, follower: Node) -> bool {
    let (view, nodes) = (lock(&kafka.shared.view), kafka.shared.context.nodes());
    kafka.partitions.iter().all(|partition| {
        let lacks = |node| view.at(node, partition).is_some_and(|it| !it.isr.contains(&follower));
        lacks(broker) || !nodes.iter().any(|node| lacks(*node))
    })
}
