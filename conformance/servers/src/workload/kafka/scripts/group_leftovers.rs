//! Scripts that delete groups and offsets of each kind, and use their names again. Nothing may return at the next coordinator.

use highwater_wire::ErrorCode;
use highwater_wire::messages::{DeleteGroupsRequest, OffsetCommitRequest, SyncGroupRequest};

use super::consumer_groups::Consumer;
use super::group_codes::{NOT_FOUND, REJOIN};
use super::groups::Member;
use super::offsets::WITH_RETENTION;
use super::script::Script;
use crate::application::consumer_protocol;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, sorted};

/// A little more than the nodes' `offsets.retention.check.interval.ms`.
const EXPIRY_CHECK_MS: u64 = 2200;

/// What a group has had, in this order. All have left.
#[derive(Clone, Copy)]
enum Past {
    Classic,
    Consumer,
    Pattern,
}

const PASTS: [&[Past]; 6] = [
    &[],
    &[Past::Classic],
    &[Past::Consumer],
    &[Past::Pattern],
    &[Past::Classic, Past::Consumer],
    &[Past::Consumer, Past::Classic],
];

/// Creates an empty group with the offsets 1 to 4: two for its own topic, and two for each of the others.
async fn create_with_past(mut s: Script, past: &[Past], others: &[Script]) -> Step<Script> {
    s.ok("two partitions", s.commit_each(&[(0, 1, ""), (1, 2, "")])).await?;
    for other in others {
        let topics = other.commit_each(&[(0, 3, ""), (1, 4, "")]).topics;
        s.ok("another topic", OffsetCommitRequest { topics, ..s.commit(0, "") }).await?;
    }
    for step in past {
        let (mut classic, mut new) = (Member::new(&s, Some("instance")), Consumer::new(&s, "new"));
        if let Past::Classic = step {
            classic.join_alone(&mut s).await?;
            s.ok("the last member", classic.leave()).await?;
            continue;
        }
        new.join.subscribed_topic_regex = matches!(step, Past::Pattern).then(|| s.partition.name.clone());
        new.beat(&mut s).await?;
        // Its short session may have ended.
        s.whole("leaving", new.bare(LEAVE)).await?;
    }
    Ok(s)
}

/// One request deletes two topics. Another deletes groups with each past, beside one with a member and one that is missing.
pub(super) async fn deleted_groups(s: &mut Script) -> Step {
    let mut topics = [s.other("x"), s.other("y")];
    s.create_consumer_group(2).await?;
    for topic in &mut topics {
        topic.create_partitions(2).await?;
    }
    let mut busy = Consumer::new(s, "busy");
    busy.beat(s).await?;
    let (mut kept, mut deleted) = (Vec::new(), Vec::new());
    for (number, past) in PASTS.into_iter().enumerate() {
        let [one, other] = ["kept", "deleted"].map(|it| s.other(&format!("{it}-{number}")));
        let both =
            tokio::try_join!(create_with_past(one, past, &topics), create_with_past(other, past, &topics))?;
        kept.push(both.0);
        deleted.push(both.1);
    }
    let mut expected =
        vec![(s.other("missing").name, NOT_FOUND.0), (s.name.clone(), ErrorCode::NON_EMPTY_GROUP.0)];
    expected.extend(deleted.iter().map(|it| (it.name.clone(), 0)));
    let (groups_names, mut found) = (Vec::from_iter(expected.iter().map(|it| it.0.clone())), Vec::new());
    for node in s.client.nodes() {
        s.node = Some(node);
        let results = s
            .whole("eight groups", DeleteGroupsRequest { groups_names: groups_names.clone() })
            .await?
            .results;
        found.extend(results.into_iter().map(|it| (it.group_id, it.error_code)));
    }
    found.retain(|it| it.1 != ErrorCode::NOT_COORDINATOR.0);
    same("the results of DeleteGroups", sorted(found), sorted(expected))?;
    let mut request = topics[0].delete_topic();
    request.topics.extend(topics[1].delete_topic().topics);
    s.ok("two topics with offsets", request).await?;
    for group in &mut kept {
        eventually!(s, "the offsets without those of deleted topics", group.offsets().await?, vec![1, 2]);
    }

    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        // One script serves for all, since each new one would have to connect.
        let mut group = s.fork();
        for (all, expected) in [(&kept, &[1, 2][..]), (&deleted, &[])] {
            for it in all {
                group.name = it.name.clone();
                same("the offsets of a kept or deleted group", &group.offsets().await?[..], expected)?;
            }
        }
        for it in &deleted {
            group.name = it.name.clone();
            group.gets("a deleted group", group.describe_group(), NOT_FOUND).await?;
            group.gets("a deleted group", group.describe_consumer_group(), NOT_FOUND).await?;
        }
    }
    Ok(())
}

/// A new group has nothing of a deleted one with its name. An empty one takes another protocol type.
pub(super) async fn reused_groups(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let mut classic = create_with_past(s.other("classic"), &[Past::Classic], &[]).await?;
    let mut retyped = create_with_past(s.other("retyped"), &[Past::Classic], &[]).await?;
    let mut epochs = Vec::new();
    for offset in [5, 6] {
        for group in [&mut *s, &mut classic] {
            group.ok("an empty group", group.delete_group()).await?;
            group.ok("a deleted group's name", group.commit(offset, "")).await?;
        }
        let mut new = Consumer::new(s, "new");
        new.beat(s).await?;
        epochs.push(s.describe_consumers().await?.group_epoch);
        s.ok("leaving", new.bare(LEAVE)).await?;
    }
    same("the epoch of a new group with an old name", epochs[1], epochs[0])?;
    s.ok("an empty group", s.delete_group()).await?;
    s.ok("a deleted group's name", s.commit(6, "")).await?;

    let mut member = Member::new(&retyped, Some("instance"));
    member.join.protocol_type = "connect".into();
    member.join(&mut retyped).await?;
    let sync = SyncGroupRequest { protocol_type: Some("connect".into()), ..member.sync(&[&member]) };
    retyped.ok("another protocol type", sync).await?;
    // A successor's metadata replaces the old one without a rebalance.
    let metadata = consumer_protocol(&["another"], None);
    (member.join.member_id, member.join.protocols[0].metadata) = ("".into(), metadata.clone());
    member.join(&mut retyped).await?;

    for stage in [Stage::Healthy, Stage::Restarted] {
        for group in [&mut *s, &mut classic] {
            group.await_stage(stage).await?;
            same("the offsets of a new group with an old name", group.offsets().await?, vec![6])?;
            let it = group.ok("a new group with an old name", group.describe_group()).await?;
            same("its state and protocol type", [&*it.group_state, &it.protocol_type], ["Empty", ""])?;
        }
        retyped.await_stage(stage).await?;
        retyped.offsets().await?;
        let it = retyped.ok("a group", retyped.describe_group()).await?;
        same(
            "the state, the protocol type and a successor's metadata",
            (&*it.group_state, &*it.protocol_type, &it.members[0].member_metadata),
            ("Stable", "connect", &metadata),
        )?;
    }
    let mut member = Member::new(&classic, None);
    same("the first generation under an old name", member.join(&mut classic).await?.generation_id, 1)
}

/// No offset expires during a classic rebalance, since the next subscriptions are not known yet.
async fn outlast_rebalance(mut s: Script) -> Step {
    let [mut leader, mut follower] = [(); 2].map(|()| {
        let mut member = Member::new(&s, None);
        member.join.protocols[0].metadata = consumer_protocol(&["absent"], None);
        member
    });
    leader.join_alone(&mut s).await?;
    leader.join_with(&mut s, &mut follower, 0).await?;
    s.ok("a follower", follower.leave()).await?;
    s.version = Some(WITH_RETENTION);
    s.ok("a retention time", OffsetCommitRequest { retention_time_ms: 1, ..leader.commit(&s) }).await?;
    sleep_ms(EXPIRY_CHECK_MS).await;
    let offsets = s.offsets().await?;
    s.gets("a rebalance that goes on", leader.heartbeat(), REJOIN).await?;
    same("an offset whose retention ended during a rebalance", offsets, vec![1])
}

/// What has expired stays gone where it would not expire again: beside a member that subscribes to its topic, or a new offset.
pub(super) async fn expired_groups(s: &mut Script) -> Step {
    s.create_group(2).await?;
    let mut reused = create_with_past(s.other("reused"), &[Past::Classic], &[]).await?;
    for (group, offsets) in [(&mut *s, &[(1, 3, "")][..]), (&mut reused, &[(0, 3, ""), (1, 4, "")])] {
        group.version = Some(WITH_RETENTION);
        let request = OffsetCommitRequest { retention_time_ms: 1, ..group.commit_each(offsets) };
        group.ok("a retention time", request).await?;
    }
    outlast_rebalance(s.other_group("rebalancing").await?).await?;
    eventually!(s, "the offsets beside one that expires", s.offsets().await?, vec![1]);
    Member::new(s, None).join_alone(s).await?;
    reused.until("a group whose offsets have expired", reused.describe_group(), NOT_FOUND).await?;
    reused.ok("an expired group's name", reused.commit(6, "")).await?;

    for (group, offset) in [(s, 1), (&mut reused, 6)] {
        group.await_stage(Stage::Restarted).await?;
        same("the offsets beside one that has expired", group.offsets().await?, vec![offset])?;
    }
    let it = reused.ok("an expired group's name", reused.describe_group()).await?;
    same("its state and protocol type", [&*it.group_state, &it.protocol_type], ["Empty", ""])
}
