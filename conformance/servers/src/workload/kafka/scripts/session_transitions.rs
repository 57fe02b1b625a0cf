//! The timers of classic members around an interrupted rebalance, a refused request, and a change of protocol.

use highwater_wire::ErrorCode;
use tokio::time::Instant;

use super::consumer_groups::Consumer;
use super::group_codes::UNKNOWN;
use super::group_timers::with_short_session;
use super::groups::{Member, SHORT_MS};
use super::script::Script;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Step, eventually, sleep_ms};

/// Creates the group, with one consumer.
async fn first_consumer(s: &mut Script) -> Step<Consumer> {
    s.ok("a new group", s.commit(1, "")).await?;
    s.lengthen_sessions().await?;
    let mut consumer = Consumer::new(s, "new");
    s.settle(&mut [&mut consumer], &[2]).await.map(|()| consumer)
}

/// A dynamic member joins a consumer group and syncs. On a slow machine it may be gone already.
async fn with_short_rebalance(s: &mut Script) -> Step<Member> {
    let mut member = Member::new(s, None);
    member.join.rebalance_timeout_ms = SHORT_MS.into();
    member.join(s).await?;
    s.whole("a classic member", member.sync(&[])).await.map(|_| member)
}

/// Members that must be removed in the end. The topic must have two partitions.
pub(super) async fn removals(mut s: Script) -> Step {
    tokio::try_join!(
        wrong_generation(s.other("wrong"), false),
        wrong_generation(s.other("mixed"), true),
        interrupted_sync(s.other("interrupted")),
        refused_sync(s.other("refused")),
        ignored_downgrade(s.other("ignored"))
    )
    .map(drop)
}

/// Requests in another generation renew no session.
async fn wrong_generation(mut s: Script, is_mixed: bool) -> Step {
    if is_mixed {
        first_consumer(&mut s).await?;
    } else {
        s.ok("a new group", s.commit(1, "")).await?;
    }
    let (mut member, step) = (with_short_session(&s, Some("instance")), "a later generation");
    member.join(&mut s).await?;
    s.whole("a member", member.sync(&[&member])).await?;
    member.generation = i32::MAX;
    eventually!(
        s,
        "the result for a member whose requests are all refused",
        {
            sleep_ms(200).await;
            s.whole(step, member.commit(&s)).await?;
            s.whole(step, member.sync(&[])).await?;
            s.ask(step, member.heartbeat(), UNKNOWN).await?.0
        },
        UNKNOWN
    );
    Ok(())
}

/// A SyncGroup waits for longer than the session, until the leader leaves. Then the session runs again.
async fn interrupted_sync(mut s: Script) -> Step {
    s.ok("a new group", s.commit(1, "")).await?;
    let (mut leader, mut follower) = (Member::new(&s, None), with_short_session(&s, Some("instance")));
    leader.join_alone(&mut s).await?;
    leader.join_with(&mut s, &mut follower, 0).await?;
    let mut syncing = s.fork();
    tokio::try_join!(syncing.whole("a leader that leaves", follower.sync(&[])), async {
        sleep_ms(u64::from(SHORT_MS) + 200).await;
        s.ok("the leader", leader.leave()).await
    })?;
    s.await_group("Empty", 0).await
}

/// The rebalance timeout also begins when it is SyncGroup that tells a member to rejoin.
async fn refused_sync(mut s: Script) -> Step {
    first_consumer(&mut s).await?;
    let (classic, mut later) = (with_short_rebalance(&mut s).await?, Consumer::new(&s, "later"));
    eventually!(
        s,
        "the result for a classic member that syncs and never rejoins",
        {
            later.beat(&mut s).await?;
            s.ask("a classic member behind its target", classic.sync(&[]), UNKNOWN).await?.0
        },
        UNKNOWN
    );
    Ok(())
}

/// The rebalance after a downgrade ends with the member's own rebalance timeout.
async fn ignored_downgrade(mut s: Script) -> Step {
    let consumer = first_consumer(&mut s).await?;
    let classic = with_short_rebalance(&mut s).await?;
    s.ok("leaving", consumer.bare(LEAVE)).await?;
    eventually!(
        s,
        "the result for a member that never rejoins after a downgrade",
        s.ask("a downgraded group", classic.heartbeat(), UNKNOWN).await?.0,
        UNKNOWN
    );
    Ok(())
}

/// Members that must outlast their sessions without heartbeats. The topic must have two partitions.
pub(super) async fn renewals(mut s: Script) -> Step {
    tokio::try_join!(
        rebalancing_commits(s.other("commits")),
        repeated_syncs(s.other("syncs")),
        downgraded_join(s.other("join"))
    )
    .map(drop)
}

async fn rebalancing_commits(mut s: Script) -> Step {
    s.ok("a new group", s.commit(1, "")).await?;
    let (mut leader, mut follower) = (Member::new(&s, None), with_short_session(&s, Some("instance")));
    leader.join_alone(&mut s).await?;
    let began = Instant::now();
    leader.join_with(&mut s, &mut follower, 0).await?;
    s.ok("the leader", leader.leave()).await?;
    s.renew("a member that only commits during a rebalance", began, follower.commit(&s), ErrorCode::NONE)
        .await
}

async fn repeated_syncs(mut s: Script) -> Step {
    first_consumer(&mut s).await?;
    let (mut classic, began) = (with_short_session(&s, Some("instance")), Instant::now());
    classic.join(&mut s).await?;
    s.renew("a classic member that only syncs", began, classic.sync(&[]), ErrorCode::NONE).await
}

/// A downgraded member is no new one, so its session does not end while its JoinGroup waits.
async fn downgraded_join(mut s: Script) -> Step {
    let (consumer, mut joining) = (first_consumer(&mut s).await?, s.fork());
    let (mut late, mut waiting) = (Member::new(&s, Some("late")), with_short_session(&s, Some("waiting")));
    late.join(&mut s).await?;
    let began = Instant::now();
    waiting.join(&mut joining).await?;
    s.ok("leaving", consumer.bare(LEAVE)).await?;
    let (joined, delay) =
        tokio::join!(joining.ok("a join that waits after a downgrade", waiting.join), async {
            // Nothing tells when the JoinGroup arrives, except for how long this takes.
            s.whole("a group", s.describe_group()).await?;
            let delay = began.elapsed();
            sleep_ms(u64::from(SHORT_MS) + 200).await;
            late.join(&mut s).await.map(|_| delay)
        });
    if delay?.as_millis() > (SHORT_MS / 2).into() && joined.is_err() {
        s.attempt.disturb();
    }
    joined.map(drop)
}
