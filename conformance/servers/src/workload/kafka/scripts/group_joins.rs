//! Scripts about a classic rebalance with too many members, with requests that are sent twice, or with nobody who joins.

use highwater_wire::ErrorCode;
use highwater_wire::messages::JoinGroupRequest;
use tokio::task::JoinSet;

use super::group_codes::{FULL, REJOIN};
use super::groups::{Member, PREPARING};
use super::script::Script;
use crate::workload::kafka::{CLASSIC_GROUP_SIZE, MEMBERS_MAX};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms, sorted};

/// Sends a new member's JoinGroup, which waits until the result is dropped. Kafka never answers one that is repeated.
async fn begin_join(s: &mut Script, member: &mut Member) -> Step<JoinSet<Step>> {
    member.join.member_id =
        s.gets("a new member", member.join.clone(), ErrorCode::MEMBER_ID_REQUIRED).await?.member_id;
    let (mut waiting, mut fork, join) = (JoinSet::new(), s.fork(), member.join.clone());
    waiting.spawn(async move { fork.whole("a join that is repeated", join).await.map(drop) });
    Ok(waiting)
}

/// During a rebalance the first to join fill the group, and an old member that comes too late is removed.
pub(super) async fn full_classic_group(s: &mut Script) -> Step {
    s.needs_setting(CLASSIC_GROUP_SIZE)?;
    s.create_group(1).await?;
    let [mut late, mut dynamic, extra] = [(); 3].map(|()| Member::new(s, None));
    late.join_alone(s).await?;
    let (first, mut joins) = (begin_join(s, &mut dynamic).await?, JoinSet::new());
    for number in 1..MEMBERS_MAX {
        let (mut member, mut fork) = (Member::new(s, Some(&number.to_string())), s.fork());
        joins.spawn(async move { member.join(&mut fork).await.map(|_| member) });
    }
    s.await_group(PREPARING, MEMBERS_MAX + 1).await?;
    s.gets("a new member in a rebalance", extra.join.clone(), FULL).await?;
    same("a refused member's id", &*s.gets("an old member", late.join.clone(), FULL).await?.member_id, "")?;
    s.gets("a member that came too late", late.heartbeat(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
    // Kafka notices only at the next join that nobody is missing.
    let leader = dynamic.join(s).await?.leader;
    drop(first);
    let mut members = vec![dynamic];
    while let Some(joined) = joins.join_next().await {
        members.push(joined.map_err(|_| End::Stalled)??);
    }
    members.sort_by_key(|it| it.join.member_id != leader);
    s.gets("a new member before the assignment", extra.join.clone(), FULL).await?;
    members[0].take_assignment(s, &[&members[0]]).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("a new member of a stable group", extra.join.clone(), FULL).await?;
        same("a follower's generation", members[1].join(s).await?.generation_id, members[0].generation)?;
        s.ok("a member of a full group", members[0].heartbeat()).await?;
    }
    s.ok("a follower", members[1].leave()).await?;
    s.gets("a group with room", extra.join, ErrorCode::MEMBER_ID_REQUIRED).await.map(drop)
}

/// A JoinGroup or SyncGroup takes the place of the same member's earlier one.
pub(super) async fn repeated_requests(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let [mut leader, mut follower] =
        [Member::new(s, None), Member::second(s)].map(|it| it.with(&["other", "range"]));
    leader.join(s).await?;
    let first = begin_join(s, &mut follower).await?;
    s.await_group(PREPARING, 2).await?;
    follower = follower.with(&["range"]);
    let (mut one, mut other) = (s.fork(), s.fork());
    let probe = JoinGroupRequest { member_id: "stranger".into(), ..leader.clone().with(&["other"]).join };
    let (joined, _) = tokio::try_join!(follower.join(&mut one), async {
        eventually!(
            s,
            "the result for a protocol that a repeated join has dropped",
            s.ask("a stranger", probe.clone(), ErrorCode::NONE).await?.0,
            ErrorCode::INCONSISTENT_GROUP_PROTOCOL
        );
        leader.join(s).await
    })?;
    drop(first);
    same("the protocol after a repeated join", joined.protocol_name.as_deref(), Some("range"))?;

    let sync = async |s: &mut Script| match s.ask("a follower", follower.sync(&[]), ErrorCode::NONE).await? {
        // Kafka does not answer the earlier one.
        (REJOIN, _) => std::future::pending().await,
        (code, synced) => {
            same("a repeated SyncGroup", (code, &synced.assignment), (ErrorCode::NONE, &follower.assignment))
        }
    };
    let either = async {
        tokio::select! {
            result = sync(&mut one) => result,
            result = sync(&mut other) => result,
        }
    };
    tokio::try_join!(either, async {
        sleep_ms(200).await;
        leader.take_assignment(s, &[&leader, &follower]).await
    })?;
    s.has_members(&[&leader, &follower]).await
}

/// While only static members are left and none rejoins, the rebalance outlasts its timeout. It ends with the next member.
pub(super) async fn absent_instances(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let [mut absent, mut leaving] = ["absent", "leaving"].map(|id| Member::new(s, Some(id)));
    absent.join_alone(s).await?;
    absent.join_with(s, &mut leaving, 0).await?;
    absent.take_assignment(s, &[&absent, &leaving]).await?;
    leaving.take_assignment(s, &[]).await?;
    // Successors change the timeout without a rebalance, which a slow machine would miss.
    for member in [&mut absent, &mut leaving] {
        (member.join.member_id, member.join.rebalance_timeout_ms) = ("".into(), 100);
        member.join(s).await?;
    }
    s.ok("a follower", leaving.leave()).await?;
    sleep_ms(300).await;
    s.gets("a static member that has not rejoined", absent.heartbeat(), REJOIN).await?;
    let mut new = Member::second(s);
    let joined = new.join(s).await?;
    absent.generation = absent.generation.wrapping_add(1);
    same(
        "the generation, leader and members",
        (joined.generation_id, &joined.leader, sorted(joined.members.iter().map(|it| &it.member_id))),
        (absent.generation, &new.join.member_id, sorted([&absent.join.member_id, &new.join.member_id])),
    )?;
    new.take_assignment(s, &[&absent, &new]).await?;
    s.has_members(&[&absent, &new]).await
}
