//! Scripts about limits that are lowered below what a broker has stored. They bind new requests, and not what it loads or replicates.

use highwater_wire::ErrorCode;
use tokio::task::JoinSet;

use super::consumer_groups::Consumer;
use super::group_codes::{FULL, REJOIN};
use super::groups::{Member, PREPARING};
use super::records::batch_of;
use super::script::Script;
use super::topics::SET;
use crate::client::now;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::kafka::{CLASSIC_GROUP_SIZE, GROUP_SIZE, MEMBERS_MAX};
use crate::workload::scripts::{End, Stage, Step, same};

/// A node that was down must copy the large batches, and the others must recover them.
pub(super) async fn lowered_batch_size(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    s.create_replicas(&nodes, &[]).await?;
    s.await_stage(Stage::LastMoment).await?;
    let large = s.produce(batch_of("a", &[now(); 4]));
    s.append(large.clone(), 0).await?;
    s.ok("a lower limit", s.alter(SET, "max.message.bytes", "1000")).await?;
    s.until("a batch above the new limit", large.clone(), ErrorCode::MESSAGE_TOO_LARGE).await?;
    s.ok("a batch below the new limit", s.produce_one("b")).await?;
    let keys = s.keys(false).await?;

    s.await_stage(Stage::Restarted).await?;
    same("the keys of batches above a new limit", s.keys(false).await?, keys)?;
    s.gets("a batch above the new limit", large, ErrorCode::MESSAGE_TOO_LARGE).await.map(drop)
}

impl Script {
    /// Lowers a limit on members by one from the next start on, so that each attempt has one to exceed. Returns the current limit.
    async fn lower_group_size(&mut self, key: &'static str) -> Step<usize> {
        self.needs_setting(key)?;
        let limit = self.broker_value(key).await?.and_then(|value| value.parse::<usize>().ok());
        let limit = limit.filter(|it| (3..=MEMBERS_MAX).contains(it));
        let limit = limit.ok_or_else(|| End::Unsupported(format!("the broker does not describe {key}")))?;
        self.client.shared.context.later_settings.set(&[(key, &(limit - 1).to_string())]);
        Ok(limit)
    }
}

/// A coordinator that loads a group with too many members starts a rebalance (KIP-389).
pub(super) async fn lowered_classic_group_size(s: &mut Script) -> Step {
    let size = s.lower_group_size(CLASSIC_GROUP_SIZE).await?;
    s.create_group(1).await?;
    let (mut leader, mut joins) = (Member::new(s, None), JoinSet::new());
    leader.join_alone(s).await?;
    for _ in 1..size {
        let (mut member, mut fork) = (Member::second(s), s.fork());
        joins.spawn(async move { member.join(&mut fork).await });
    }
    s.await_group(PREPARING, size).await?;
    leader.join(s).await?;
    while let Some(joined) = joins.join_next().await {
        joined.map_err(|_| End::Stalled)??;
    }
    leader.take_assignment(s, &[&leader]).await?;

    s.await_setting((CLASSIC_GROUP_SIZE, &(size - 1).to_string())).await?;
    // Kafka accepts any heartbeat while the coordinator loads.
    same("the members of a loaded group", s.ok("a group", s.describe_group()).await?.members.len(), size)?;
    s.gets("a member of a group above the new limit", leader.heartbeat(), REJOIN).await.map(drop)
}

/// The members stay, and nobody joins until the group is below the new limit.
pub(super) async fn lowered_consumer_group_size(s: &mut Script) -> Step {
    let size = s.lower_group_size(GROUP_SIZE).await?;
    s.create_consumer_group(1).await?;
    let mut members = Vec::from_iter((0..size).map(|number| Consumer::new(s, &format!("m{number}"))));
    for member in &mut members {
        member.beat(s).await?;
    }

    s.await_setting((GROUP_SIZE, &(size - 1).to_string())).await?;
    same("the members of a group above the new limit", s.describe_consumers().await?.members.len(), size)?;
    let mut last = Consumer::new(s, "last");
    for member in &mut members[..2] {
        s.gets("a group that is not below the new limit", last.full(), FULL).await?;
        member.beat(s).await?;
        s.ok("leaving", member.bare(LEAVE)).await?;
    }
    last.beat(s).await.map(drop)
}
