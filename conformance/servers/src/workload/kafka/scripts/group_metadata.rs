//! Scripts about what a group derives from its members: its leader, protocol, assignor and subscribed topics.

use highwater_wire::ErrorCode;
use highwater_wire::messages::{
    ConsumerGroupHeartbeatRequest as Heartbeat, ListGroupsRequest, OffsetCommitRequest, SyncGroupRequest,
};

use super::consumer_groups::Consumer;
use super::group_codes::{INCONSISTENT, NOT_FOUND};
use super::groups::{Member, PREPARING};
use super::offsets::WITH_RETENTION;
use super::script::Script;
use crate::application::consumer_protocol;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Stage, Step, eventually, same};

/// Waits until ListGroups without a filter has this type, protocol type and state.
async fn await_listing(s: &mut Script, expected: [&str; 3]) -> Step {
    eventually!(
        s,
        "the group's listed type, protocol type and state",
        {
            let all = s.ok("no filter", ListGroupsRequest::default()).await?.groups;
            all.into_iter()
                .find(|it| it.group_id == s.name)
                .map(|it| [it.group_type, it.protocol_type, it.group_state])
        },
        Some(expected.map(Into::into))
    );
    Ok(())
}

/// Only the follower subscribes to the topic, and the leader's id is not the lowest.
pub(super) async fn unequal_members(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut leader = Member::new(s, Some("z")).with(&["other", "range"]);
    let mut follower = Member::new(s, Some("a"));
    for protocol in &mut leader.join.protocols {
        protocol.metadata = consumer_protocol(&["absent"], None);
    }
    // Its user data has one byte.
    leader.assignment = vec![0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7].into();
    // Alone, it would get its preferred protocol.
    let preferred = leader.join.protocols.remove(0);
    leader.join(s).await?;
    leader.join.protocols.insert(0, preferred);
    leader.join_with(s, &mut follower, 0).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        let sync = leader.sync(&[&leader, &follower]);
        s.gets(
            "another protocol type",
            SyncGroupRequest { protocol_type: Some("connect".into()), ..sync.clone() },
            INCONSISTENT,
        )
        .await?;
        for request in [sync, follower.sync(&[])] {
            let synced = s.ok("a member", request).await?;
            same(
                "the protocol in SyncGroup",
                [synced.protocol_type.as_deref(), synced.protocol_name.as_deref()],
                [Some("consumer"), Some("range")],
            )?;
        }
        s.gets(
            "a protocol that only one member has",
            Member::new(s, None).with(&["other"]).join,
            INCONSISTENT,
        )
        .await?;
        s.gets("a follower's topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        if s.client.shared.support().consumer_protocol {
            s.gets("an upgrade with user data in an assignment", s.first_heartbeat(), NOT_FOUND).await?;
        }
        for (member, expected) in [(&mut follower, (false, 0)), (&mut leader, (true, 2))] {
            member.join.member_id = "".into();
            let joined = member.join(s).await?;
            same(
                "a successor's skip_assignment and members",
                (joined.skip_assignment, joined.members.len()),
                expected,
            )?;
        }
        await_listing(s, ["classic", "consumer", "Stable"]).await?;
    }
    // The rebalance waits for a member that has only asked for its id, until that one leaves.
    let (mut pending, mut fork) = (Member::new(s, None), s.fork());
    pending.join.member_id =
        s.gets("a new member", pending.join.clone(), ErrorCode::MEMBER_ID_REQUIRED).await?.member_id;
    let (joined, ()) = tokio::try_join!(leader.join(&mut fork), async {
        s.await_group(PREPARING, 2).await?;
        s.ok("a follower", follower.leave()).await?;
        s.ok("a member that has not joined", pending.leave()).await
    })?;
    same("the remaining member's protocol", joined.protocol_name.as_deref(), Some("other"))?;
    s.ok("a topic that is no longer subscribed", s.delete_offset()).await
}

/// Assignments follow the members alone. Any new topic would make the coordinator look at the group again.
pub(super) async fn unchanged_topics(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let mut second = s.other("second");
    second.create_partitions(1).await?;
    s.await_stage(Stage::Idle).await?;
    let [mut named, mut pattern] = ["a", "b"].map(|id| Consumer::new(s, id));
    s.settle(&mut [&mut named], &[2]).await?;
    // Kafka would resolve a second pattern only after 10 s.
    (pattern.join.subscribed_topic_names, pattern.join.subscribed_topic_regex) = (None, Some(s.name.clone()));
    s.settle(&mut [&mut named, &mut pattern], &[1, 1]).await?;
    let names = Some(vec![s.name.clone(), second.name]);
    named.send(s, Heartbeat { subscribed_topic_names: names, ..named.bare(named.epoch) }).await?;
    s.ok("leaving", pattern.bare(LEAVE)).await?;
    s.settle(&mut [&mut named], &[3]).await
}

/// Two members share a pattern, and outvote the third on the assignor. The votes never tie, since Kafka 4.4.0 then rebalances for ever.
pub(super) async fn shared_pattern(s: &mut Script) -> Step {
    s.create_consumer_group(1).await?;
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|id| Consumer::new(s, id));
    for member in [&mut a, &mut b] {
        (member.join.subscribed_topic_names, member.join.subscribed_topic_regex) =
            (None, Some(s.name.clone()));
        member.join.server_assignor = Some("range".into());
    }
    a.join.instance_id = Some("instance".into());
    c.join.subscribed_topic_names = Some(vec!["absent".into()]);
    let vote = |c: &Consumer, name: &str| Heartbeat { server_assignor: Some(name.into()), ..c.bare(c.epoch) };
    s.settle(&mut [&mut a, &mut c], &[1, 0]).await?;
    a.send(s, Heartbeat { instance_id: None, ..a.bare(a.epoch) }).await?;
    same(
        "whether a full heartbeat with a pattern gets the assignment",
        s.ok("a member", a.full()).await?.assignment.is_some(),
        true,
    )?;
    b.beat(s).await?;
    c.send(s, vote(&c, "uniform")).await?;
    let group = s.describe_consumers().await?;
    same("the assignor with the most votes", &*group.assignor_name, "range")?;
    let found = group
        .members
        .first()
        .map(|it| (it.member_epoch, &it.instance_id, &it.subscribed_topic_regex, &*it.client_id));
    let expected = (a.epoch, &a.join.instance_id, &a.join.subscribed_topic_regex, s.client.name.as_str());
    same("a member's epoch, instance, pattern and client", found, Some(expected))?;
    s.gets("a consumer group", s.describe_group(), NOT_FOUND).await?;
    c.send(s, vote(&c, "range")).await?;
    s.ok("leaving", a.bare(LEAVE)).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("a matching topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        s.settle(&mut [&mut b, &mut c], &[1, 0]).await?;
    }
    s.ok("leaving", b.bare(LEAVE)).await?;
    await_listing(s, ["consumer", "consumer", "Assigning"]).await?;
    s.ok("a topic that no pattern matches", s.delete_offset()).await
}

/// An upgraded group's offsets expire as their subscribers leave. Then the group is deleted for good.
pub(super) async fn consumer_expiry(s: &mut Script) -> Step {
    s.create_consumer_group(1).await?;
    let mut second = s.other("second");
    second.create_partitions(1).await?;
    // It also subscribes to the topic that is named like its protocol.
    let (mut classic, mut new) = (Member::new(s, None).with(&[&second.name]), Consumer::new(s, "new"));
    classic.assignment = consumer_protocol(&[&s.name], Some(&[0]));
    classic.join_alone(s).await?;
    s.gets("a member epoch in a classic group", new.bare(1), NOT_FOUND).await?;
    for topics in [s.commit(1, "").topics, second.commit(2, "").topics] {
        s.version = Some(WITH_RETENTION);
        s.ok("a retention time", OffsetCommitRequest { retention_time_ms: 1, topics, ..classic.commit(s) })
            .await?;
    }
    new.beat(s).await?;
    same("the offsets of subscribed topics", s.offsets().await?, vec![1, 2])?;
    s.ok("a classic member", classic.leave()).await?;
    eventually!(s, "whether an expired offset is left", s.offsets().await?.contains(&2), false);
    same("the offset of a subscribed topic", s.offsets().await?, vec![1])?;
    s.ok("leaving", new.bare(LEAVE)).await?;

    s.await_coordinator(Stage::Rejoined).await?;
    s.until("a group whose offsets have expired", s.describe_consumer_group(), NOT_FOUND).await?;
    s.version = Some(5);
    same(
        "a missing group's state",
        &*s.ok("an older version", s.describe_group()).await?.group_state,
        "Dead",
    )?;
    s.ok("a new group of the same name", s.commit(3, "")).await?;
    s.await_stage(Stage::Restarted).await?;
    same("the new group's offsets", s.offsets().await?, vec![3])?;
    await_listing(s, ["classic", "", "Empty"]).await
}
