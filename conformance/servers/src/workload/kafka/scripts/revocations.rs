//! Scripts in which something else happens while a member with the consumer protocol (KIP-848) has a partition to revoke.

use highwater_wire::ErrorCode;
use highwater_wire::messages::OffsetCommitRequest;

use super::consumer_groups::Consumer;
use super::groups::{Member, SHORT_MS};
use super::script::{Script, needs};
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms};

/// Returns a new member, which waits for one of the owner's two partitions.
async fn begin_revocation(s: &mut Script, owner: &mut Consumer) -> Step<Consumer> {
    s.settle(&mut [&mut *owner], &[2]).await?;
    let mut waiting = Consumer::new(s, "waiting");
    waiting.beat(s).await?;
    eventually!(s, "the partitions that a member keeps", owner.beat(s).await?, 1);
    same("the partitions of a member that must wait", waiting.beat(s).await?, 0)?;
    Ok(waiting)
}

/// The owner unsubscribes, and then gives up only the partition that it was to keep.
pub(super) async fn widened_revocation(s: &mut Script) -> Step {
    needs(s.is_kafka_4_3(), "assignment epochs (KIP-1251)")?;
    s.create_consumer_group(2).await?;
    let mut owner = Consumer::new(s, "owner");
    let mut waiting = begin_revocation(s, &mut owner).await?;
    let group = s.describe_consumers().await?;
    let found = group
        .members
        .last()
        .map(|it| (it.assignment.topic_partitions.len(), it.target_assignment.topic_partitions.len()));
    same("the topics in a waiting member's assignment and target", found, Some((0, 1)))?;
    let before = owner.clone();
    owner.join.subscribed_topic_names = Some(Vec::new());
    owner.send(s, owner.full()).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for _ in 0..2 {
            same(
                "the partitions and epoch of a member that has unsubscribed",
                (owner.beat(s).await?, owner.epoch),
                (0, before.epoch),
            )?;
            waiting.beat(s).await?;
            same("a partition with two owners", waiting.assigned.intersection(&owner.owned).next(), None)?;
            owner.owned = &before.owned - &before.assigned;
        }
    }
    s.settle(&mut [&mut owner, &mut waiting], &[0, 2]).await
}

/// The member that waits leaves. The next time the owner joins again, and then commits in its old epoch.
pub(super) async fn abandoned_revocation(s: &mut Script) -> Step {
    needs(s.is_kafka_4_3(), "assignment epochs (KIP-1251)")?;
    s.create_consumer_group(2).await?;
    let mut owner = Consumer::new(s, "owner");
    let waiting = begin_revocation(s, &mut owner).await?;
    let epoch = owner.epoch;
    s.ok("leaving", waiting.bare(LEAVE)).await?;
    eventually!(
        s,
        "the group's state",
        {
            same(
                "the partitions and epoch of a member that has not revoked",
                (owner.beat(s).await?, owner.epoch),
                (1, epoch),
            )?;
            s.describe_consumers().await?.group_state
        },
        "Reconciling".into()
    );
    owner.owned.clone_from(&owner.assigned);
    same("the partitions of a member that has revoked one of its own target", owner.beat(s).await?, 2)?;
    let mut waiting = begin_revocation(s, &mut owner).await?;
    let old = std::mem::replace(&mut owner, Consumer::new(s, "owner"));
    s.settle(&mut [&mut owner, &mut waiting], &[1, 1]).await?;
    // One of the two has moved.
    for indexes in [[0, 1], [1, 0]] {
        let request = OffsetCommitRequest {
            topics: s.commit_each(&indexes.map(|index| (index, 2, ""))).topics,
            ..old.commit(s, old.epoch)
        };
        s.gets("a kept and a revoked partition", request, ErrorCode::STALE_MEMBER_EPOCH).await?;
    }
    same("the offsets after refused commits", s.offsets().await?, vec![1])
}

/// A static member that leaves for a while has revoked, so its other partition outlasts the rebalance timeout.
pub(super) async fn static_revocation(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    s.await_stage(Stage::Quiet).await?;
    let [mut owner, mut successor] = ["owner", "successor"].map(|id| {
        let mut member = Consumer::new(s, id);
        member.join.instance_id = Some("instance".into());
        member
    });
    owner.join.rebalance_timeout_ms = SHORT_MS.into();
    s.settle(&mut [&mut owner], &[2]).await?;
    s.attempt.set_deadline(SHORT_MS.into());
    let mut waiting = begin_revocation(s, &mut owner).await?;
    let left = s.ok("leaving for a while", owner.bare(LEAVE_STATIC)).await?;
    s.attempt.end_deadline();
    same("the epoch of a member that leaves for a while", left.member_epoch, LEAVE_STATIC)?;
    sleep_ms(u64::from(SHORT_MS) + 200).await;
    same("the partitions of the member that waited", waiting.beat(s).await?, 1)?;
    successor.beat(s).await?;
    same("the successor's partitions", &successor.assigned, &owner.assigned)?;

    s.await_stage(Stage::Restarted).await?;
    s.gets("a replaced member", owner.bare(LEAVE_STATIC), ErrorCode::FENCED_INSTANCE_ID).await?;
    s.ok("an instance id alone", Member::new(s, Some("instance")).leave()).await?;
    s.gets("a removed instance", successor.full(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
    s.settle(&mut [&mut waiting], &[2]).await
}
