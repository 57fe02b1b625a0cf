//! Scripts about what the members of a consumer group (KIP-848) keep when others come and go, or its protocol changes.

use highwater_wire::ErrorCode;
use highwater_wire::messages::ConsumerGroupHeartbeatRequest as Heartbeat;

use super::consumer_groups::Consumer;
use super::group_codes::{FENCED, NOT_FOUND, REJOIN, UNKNOWN};
use super::groups::Member;
use super::script::Script;
use crate::application::consumer_protocol;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::kafka::members::assigned;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sorted};

/// A consumer that takes no partition from the others.
fn bystander(s: &Script) -> Consumer {
    let mut member = Consumer::new(s, "bystander");
    member.join.subscribed_topic_names = Some(vec!["absent".into()]);
    member
}

/// Two classic members keep their identities, generation and partitions in an upgrade, and their protocols in a downgrade.
pub(super) async fn converted_members(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let mut unread = s.other("unread");
    unread.create_partitions(1).await?;
    unread.name = s.name.clone();
    let mut members = [(Some("instance"), 1), (None, 0)].map(|(instance, index)| {
        let mut member = Member::new(s, instance);
        member.assignment = consumer_protocol(&[&s.name], Some(&[index]));
        member
    });
    let ([first, second], mut new) = (&mut members, bystander(s));
    first.join_alone(s).await?;
    first.join_with(s, second, 0).await?;
    first.take_assignment(s, &[first, second]).await?;
    second.take_assignment(s, &[]).await?;
    let classic = s.ok("a group", s.describe_group()).await?.members;
    let identities = sorted(
        classic.into_iter().map(|it| (it.member_id, it.group_instance_id, it.client_id, it.client_host)),
    );
    new.beat(s).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.offsets().await?;
        let mut group = s.describe_consumers().await?;
        same("the epoch after an upgrade", group.group_epoch, first.generation.wrapping_add(1))?;
        group.members.retain(|it| it.member_id != new.join.member_id);
        for it in &group.members {
            let found = [&it.assignment, &it.target_assignment]
                .map(|it| Vec::from_iter(it.topic_partitions.iter().flat_map(|it| it.partitions.clone())));
            let index = i32::from(it.instance_id.is_some());
            same(
                "an upgraded member's epoch, type, partitions and target",
                (it.member_epoch, it.member_type, found),
                (first.generation, 0, [vec![index], vec![index]]),
            )?;
        }
        let found =
            group.members.into_iter().map(|it| (it.member_id, it.instance_id, it.client_id, it.client_host));
        same("the upgraded members", &sorted(found), &identities)?;
    }
    s.ok("leaving", new.bare(LEAVE)).await?;
    let found = s.ok("a downgraded group", s.describe_group()).await?.members.into_iter();
    let found = found.map(|it| (it.member_id, it.group_instance_id, it.client_id, it.client_host));
    same("the downgraded members", sorted(found), identities)?;
    s.gets("a subscribed topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
    unread.await_stage(Stage::Restarted).await?;
    unread.ok("a topic that a downgraded group does not read", unread.delete_offset()).await?;
    // The rebalance must wait for the second member, so its timeouts are as long as they were.
    let (generation, mut fork) = (first.generation.wrapping_add(2), s.fork());
    let (one, other) = tokio::try_join!(first.join(&mut fork), async {
        s.ok("a group", s.describe_group()).await?;
        second.join(s).await
    })?;
    for it in [one, other] {
        let found = (it.generation_id, it.protocol_name.as_deref());
        same("the generation and protocol after a downgrade", found, (generation, Some("range")))?;
    }
    Ok(())
}

/// A classic member replaces a static consumer. The group keeps its protocol, because another consumer remains.
pub(super) async fn mixed_successor(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut old, mut other) = (Consumer::new(s, "old"), bystander(s));
    (old.join.instance_id, old.join.server_assignor) = (Some("instance".into()), Some("range".into()));
    s.settle(&mut [&mut old, &mut other], &[2, 0]).await?;
    let mut classic = Member::new(s, Some("instance"));
    classic.join(s).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("a replaced member", old.full(), FENCED).await?;
        eventually!(
            s,
            "the successor's partitions",
            {
                other.beat(s).await?;
                classic.join(s).await?;
                s.classic_partitions(&classic).await?
            },
            Some(2)
        );
        let group = s.describe_consumers().await?;
        same("the assignor that a successor inherits", &*group.assignor_name, "range")?;
        same("the members' types", sorted(group.members.iter().map(|it| it.member_type)), vec![0, 1])?;
    }
    s.ok("leaving", other.bare(LEAVE)).await?;
    s.gets("a downgraded group", classic.heartbeat(), REJOIN).await.map(drop)
}

/// The coordinator moves before the rebalance that follows a downgrade. The remaining member is as it was.
pub(super) async fn reloaded_downgrade(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut classic, mut new) = (Member::new(s, Some("instance")), Consumer::new(s, "new"));
    s.settle(&mut [&mut new], &[2]).await?;
    s.share_with(&mut classic, &mut new).await?;
    s.ok("leaving", new.bare(LEAVE)).await?;
    s.await_coordinator(Stage::Restarted).await?;
    s.gets("a member that left before a downgrade", new.commit(s, new.epoch), UNKNOWN).await?;
    s.ok("a member of a downgraded group", classic.commit(s)).await?;
    // A coordinator may keep a placeholder, whose expiry begins the rebalance.
    let mut members = s.ok("a downgraded group", s.describe_group()).await?.members;
    members.retain(|it| {
        it.group_instance_id.is_some() || assigned(it.member_assignment.clone()) != Some(Vec::new())
    });
    same(
        "the members with an instance id or partitions",
        Vec::from_iter(members.into_iter().map(|it| (it.member_id, it.group_instance_id))),
        vec![(classic.join.member_id, classic.join.group_instance_id)],
    )
}

/// Under either one-way policy a classic member may join a consumer group. Only one of them downgrades it.
pub(super) async fn one_way_migration(s: &mut Script) -> Step {
    const POLICY: &str = "group.consumer.migration.policy";
    let code = match s.needs_value((POLICY, "downgrade")).await {
        Err(End::Unsupported(_)) => s.needs_value((POLICY, "upgrade")).await.map(|()| NOT_FOUND)?,
        result => result.map(|()| ErrorCode::NONE)?,
    };
    s.attempt.rely_on_leader();
    s.create_consumer_group(2).await?;
    let mut new = Consumer::new(s, "new");
    new.beat(s).await?;
    Member::new(s, None).join(s).await?;
    s.ok("leaving", new.bare(LEAVE)).await?;
    s.gets("a group whose last consumer has left", s.describe_group(), code).await.map(drop)
}

/// `range` takes static members first, by their instance ids, and gives the first ones a partition more.
pub(super) async fn ordered_ranges(s: &mut Script) -> Step {
    s.create_consumer_group(6).await?;
    let [mut a, mut b, mut c, mut d] =
        [("z", Some("1")), ("y", Some("2")), ("a", None), ("b", None)].map(|(id, instance)| {
            let mut member = Consumer::new(s, id);
            (member.join.instance_id, member.join.server_assignor) =
                (instance.map(Into::into), Some("range".into()));
            member
        });
    s.settle(&mut [&mut d, &mut c, &mut b, &mut a], &[1, 1, 2, 2]).await?;
    let indexes = [a, b, c, d].into_iter().flat_map(|it| it.owned).map(|it| it.1);
    same("the partitions of the members in their order", indexes.collect::<Vec<_>>(), (0..6).collect())
}

/// An administrator removes two members at once. The others keep their partitions, and may retry in their previous epoch.
pub(super) async fn removed_consumers(s: &mut Script) -> Step {
    s.create_consumer_group(4).await?;
    let [mut a, mut b, mut c, mut d] = ["a", "b", "c", "d"].map(|id| Consumer::new(s, id));
    c.join.instance_id = Some("instance".into());
    // They join in the opposite order, so that a new assignment would differ from a sticky one.
    s.settle(&mut [&mut d, &mut c, &mut b, &mut a], &[1; 4]).await?;
    let (mut request, mut dynamic) = (Member::new(s, Some("instance")).leave(), Member::new(s, None));
    dynamic.join.member_id = "a".into();
    request.members.extend(dynamic.leave().members);
    s.ok("two consumers", request).await?;
    let before = [b.clone(), d.clone()];
    s.settle(&mut [&mut b, &mut d], &[2, 2]).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for member in [&a, &c] {
            s.gets("a removed member", member.full(), UNKNOWN).await?;
        }
        for (member, old) in [&b, &d].into_iter().zip(&before) {
            same("whether a member has kept its partition", old.owned.is_subset(&member.owned), true)?;
            let retry = s.ok("a lost response", Heartbeat { member_epoch: old.epoch, ..old.full() }).await?;
            let count = retry.assignment.map(|it| it.topic_partitions[0].partitions.len());
            same(
                "the epoch and partitions after a lost response",
                (retry.member_epoch, count),
                (member.epoch, Some(2)),
            )?;
        }
    }
    Ok(())
}
