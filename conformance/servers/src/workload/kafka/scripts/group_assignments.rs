//! Scripts about when a consumer group (KIP-848) gets a new epoch and target, and how classic members follow.

use highwater_wire::ErrorCode;
use highwater_wire::messages::ConsumerGroupHeartbeatRequest as Heartbeat;

use super::consumer_groups::Consumer;
use super::group_codes::{INCONSISTENT, REJOIN};
use super::groups::{Member, PREPARING};
use super::script::{Script, needs};
use crate::application::consumer_protocol;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Stage, Step, eventually, same};

/// The default of `group.consumer.max.assignment.interval.ms`.
const LONGEST_INTERVAL_MS: u16 = 15_000;

/// A static classic member that subscribes to this topic alone.
fn classic_reader(s: &Script, instance: &str, topic: &str) -> Member {
    let mut member = Member::new(s, Some(instance));
    member.join.protocols[0].metadata = consumer_protocol(&[topic], None);
    member
}

/// It joins, gets this many partitions, and has no further step to take.
async fn rejoin(s: &mut Script, classic: &mut Member, count: usize) -> Step {
    classic.join(s).await?;
    same("a classic member's partitions", s.classic_partitions(classic).await?, Some(count))?;
    s.ok("a classic member that has rejoined", classic.heartbeat()).await.map(drop)
}

/// Within `consumer.assignment.interval.ms` members follow the last target, except where they unsubscribe.
pub(super) async fn delayed_target(s: &mut Script) -> Step {
    needs(s.is_kafka_4_3(), "assignment intervals")?;
    s.create_consumer_group(2).await?;
    let [mut owner, mut new] = ["a", "b"].map(|id| Consumer::new(s, id));
    s.attempt.set_deadline(LONGEST_INTERVAL_MS.into());
    s.settle(&mut [&mut owner], &[2]).await?;
    s.set_for_group("consumer.assignment.interval.ms", LONGEST_INTERVAL_MS.into()).await?;
    // Responses show this one, so it tells when the coordinator has both. A stable member gets all of it.
    s.set_for_group("consumer.heartbeat.interval.ms", 4000).await?;
    eventually!(s, "the new interval", s.ok("a member", owner.full()).await?.heartbeat_interval_ms, 4000);
    let (epoch, mut classic) = (owner.epoch, Member::new(s, None));
    same("a new member's partitions and epoch", (new.beat(s).await?, new.epoch), (0, epoch))?;
    rejoin(s, &mut classic, 0).await?;
    same("a new classic member's generation", classic.generation, epoch)?;
    same("the owner's partitions and epoch", (owner.beat(s).await?, owner.epoch), (2, epoch))?;
    owner.join.subscribed_topic_names = Some(Vec::new());
    owner.send(s, owner.full()).await?;
    same("the partitions of a member that has unsubscribed", owner.assigned.len(), 0)?;
    owner.owned.clear();
    same("its partitions and epoch after revoking", (owner.beat(s).await?, owner.epoch), (0, epoch))?;
    same("the partitions of a member without a target", new.beat(s).await?, 0)?;
    let group = s.describe_consumers().await?;
    let found = (&*group.group_state, group.group_epoch, group.assignment_epoch);
    same("the group's state and epochs", found, ("Assigning", epoch.wrapping_add(3), epoch))?;
    s.attempt.end_deadline();
    s.ok("a classic member", classic.leave()).await?;
    s.set_for_group("consumer.assignment.interval.ms", 0).await?;
    s.settle(&mut [&mut owner, &mut new], &[0, 2]).await
}

/// Each new subscription and each departure adds one to the group epoch. Other heartbeats add nothing.
pub(super) async fn group_epochs(s: &mut Script) -> Step {
    async fn adds(s: &mut Script, step: &str, member: &mut Consumer, request: Heartbeat, added: i32) -> Step {
        let expected = s.describe_consumers().await?.group_epoch.wrapping_add(added);
        member.send(s, request).await?;
        same(&format!("the group epoch after {step}"), s.describe_consumers().await?.group_epoch, expected)
    }
    needs(s.is_kafka_4_3(), "assignment epochs (KIP-1251)")?;
    s.create_consumer_group(2).await?;
    let [mut a, mut b, mut idle] = ["a", "b", "idle"].map(|id| Consumer::new(s, id));
    for (member, pattern) in [(&mut a, Some(&s.name)), (&mut b, Some(&s.name)), (&mut idle, None)] {
        member.join.subscribed_topic_names = Some(Vec::new());
        member.join.subscribed_topic_regex = pattern.cloned();
    }
    s.settle(&mut [&mut a], &[2]).await?;
    for (step, member, added) in [("a join without topics", &mut idle, 0), ("a known pattern", &mut b, 1)] {
        let request = member.full();
        adds(s, step, member, request, added).await?;
    }
    s.settle(&mut [&mut a, &mut b, &mut idle], &[1, 1, 0]).await?;
    let (topic, absent) = (s.name.clone(), s.other("absent").name);
    let names = |all| Heartbeat { subscribed_topic_names: Some(all), ..b.bare(0) };
    let changes = [
        ("an assignor", Heartbeat { server_assignor: Some("uniform".into()), ..b.bare(0) }, 0),
        ("a name that the pattern matches", names(vec![topic.clone()]), 1),
        ("a missing topic", names(vec![topic.clone(), absent.clone()]), 1),
        ("the same names in another order", names(vec![absent, topic]), 0),
        ("an empty pattern", Heartbeat { subscribed_topic_regex: Some("".into()), ..b.bare(0) }, 1),
    ];
    for (step, change, added) in changes {
        let request = Heartbeat { member_epoch: b.epoch, ..change };
        adds(s, step, &mut b, request, added).await?;
    }
    for member in [&mut idle, &mut a] {
        let request = member.bare(LEAVE);
        adds(s, "a departure", member, request, 1).await?;
    }
    s.gets("a topic that is still named", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
    s.settle(&mut [&mut b], &[2]).await
}

/// A classic member is told to rejoin once all partitions that it waits for are free, or its target is newer.
pub(super) async fn awaited_partitions(s: &mut Script) -> Step {
    s.create_consumer_group(6).await?;
    let [mut a, mut b] = ["a", "b"].map(|id| Consumer::new(s, id));
    s.settle(&mut [&mut a, &mut b], &[3, 3]).await?;
    let mut classic = classic_reader(s, "instance", &s.name);
    classic.join(s).await?;
    for member in [&mut a, &mut b] {
        eventually!(s, "the partitions that a member keeps", member.beat(s).await?, 2);
    }
    rejoin(s, &mut classic, 0).await?;
    a.owned.clone_from(&a.assigned);
    a.beat(s).await?;
    s.ok("a classic member that waits for one of two partitions", classic.heartbeat()).await?;
    rejoin(s, &mut classic, 1).await?;

    s.await_stage(Stage::Restarted).await?;
    // This waits until the coordinator has loaded the group.
    s.offsets().await?;
    same("a classic member's partitions", s.classic_partitions(&classic).await?, Some(1))?;
    s.ok("a classic member that still waits", classic.heartbeat()).await?;
    b.owned.clone_from(&b.assigned);
    b.beat(s).await?;
    s.gets("a classic member whose last partition is free", classic.heartbeat(), REJOIN).await?;
    rejoin(s, &mut classic, 2).await?;
    s.ok("leaving", a.bare(LEAVE)).await?;
    eventually!(s, "the partitions of the remaining consumer", b.beat(s).await?, 3);
    s.gets("a classic member behind its target", classic.sync(&[]), REJOIN).await?;
    rejoin(s, &mut classic, 3).await
}

/// A static successor with the same subscription changes a stable group's protocol without a rebalance.
pub(super) async fn converting_successors(s: &mut Script) -> Step {
    needs(s.is_kafka_4_3(), "assignment epochs (KIP-1251)")?;
    s.create_consumer_group(2).await?;
    // Both subscribe, so any new target would take a partition from the first.
    let [mut first, mut idle] = ["instance", "idle"].map(|instance| classic_reader(s, instance, &s.name));
    // Version 3 with a missing topic and null user data. The leader leaves the other member out.
    let base = consumer_protocol(&[&s.name, "absent"], Some(&[0, 1]));
    first.assignment = [&[0, 3], &base[2..base.len() - 4], &[255; 4]].concat().into();
    first.join_alone(s).await?;
    first.join_with(s, &mut idle, 0).await?;
    first.take_assignment(s, &[&first]).await?;
    same("an omitted assignment", s.classic_partitions(&idle).await?, Some(0))?;
    let generation = first.generation;
    for (stage, id) in [(Stage::Healthy, "a"), (Stage::Restarted, "b")] {
        let mut new = Consumer::new(s, id);
        new.join.instance_id = Some("instance".into());
        same("the partitions and epoch after an upgrade", (new.beat(s).await?, new.epoch), (2, generation))?;
        let group = s.describe_consumers().await?;
        let found = (&*group.group_state, group.group_epoch, group.assignment_epoch);
        same("an upgraded group", found, ("Stable", generation, generation))?;
        s.ok("the other member of an upgraded group", idle.heartbeat()).await?;
        let mut classic = classic_reader(s, "instance", &s.name);
        same("the generation after a downgrade", classic.join(s).await?.generation_id, generation)?;
        s.await_stage(stage).await?;
        s.offsets().await?;
        for (member, count) in [(&classic, 2), (&idle, 0)] {
            same("the partitions after a downgrade", s.classic_partitions(member).await?, Some(count))?;
            s.ok("a member of a downgraded group", member.heartbeat()).await?;
        }
        s.await_group("Stable", 2).await?;
    }
    let mut last = Consumer::new(s, "c");
    last.join.instance_id = Some("instance".into());
    last.beat(s).await?;
    classic_reader(s, "instance", "absent").join(s).await?;
    let group = s.ok("a downgraded group", s.describe_group()).await?;
    same("the state after a successor with other topics", &*group.group_state, PREPARING)
}

/// A classic member may join a consumer group only with a protocol that all of its classic members support.
pub(super) async fn common_protocols(s: &mut Script) -> Step {
    const ADMITTED: ErrorCode = ErrorCode::MEMBER_ID_REQUIRED;
    s.create_consumer_group(1).await?;
    Consumer::new(s, "new").beat(s).await?;
    let [mut first, mut second] = ["first", "second"].map(|id| Member::new(s, Some(id)).with(&[id, "both"]));
    for (member, preferred) in [(&mut first, "first"), (&mut second, "second")] {
        same("a classic member's protocol", member.join(s).await?.protocol_name.as_deref(), Some(preferred))?;
        let members = s.describe_consumers().await?.members;
        let found = members.iter().find(|it| it.member_id == member.join.member_id);
        let is_read = found.map(|it| it.subscribed_topic_names.iter().any(|name| &**name == preferred));
        same("whether the first protocol has the subscription", is_read, Some(true))?;
    }
    let join = |s: &Script, protocols: &[&str]| Member::new(s, None).with(protocols).join;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("protocols that one member has each", join(s, &["first", "second"]), INCONSISTENT).await?;
        s.gets("a common protocol after an unknown one", join(s, &["other", "both"]), ADMITTED).await?;
    }
    s.ok("a classic member", second.leave()).await?;
    s.gets("the remaining member's protocol", join(s, &["first"]), ADMITTED).await?;
    s.gets("the protocol of a member that has left", join(s, &["second"]), INCONSISTENT).await.map(drop)
}
