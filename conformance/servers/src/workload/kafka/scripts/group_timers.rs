//! Scripts about what starts, renews and cancels the timeouts of members. Each case has its own group.

use highwater_wire::ErrorCode;
use tokio::time::Instant;

use super::consumer_groups::Consumer;
use super::group_codes::REJOIN;
use super::groups::{Member, SHORT_MS};
use super::requests::Request;
use super::script::Script;
use super::session_transitions;
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms};

pub(super) fn with_short_session(s: &Script, instance: Option<&str>) -> Member {
    let mut member = Member::new(s, instance);
    member.join.session_timeout_ms = SHORT_MS.into();
    member
}

impl Script {
    /// A failure does not count if a short timeout may have passed. Unlike a deadline, this suits cases that run at once.
    fn timely<T>(&self, since: Instant, result: Step<T>) -> Step<T> {
        if result.is_err() && since.elapsed().as_millis() + 100 > SHORT_MS.into() {
            self.attempt.disturb();
        }
        result
    }

    /// Repeats a request for longer than a short timeout.
    pub(super) async fn renew<R: Request>(
        &mut self,
        step: &str,
        mut renewed: Instant,
        request: R,
        code: ErrorCode,
    ) -> Step {
        for _ in 0..9 {
            let previous = std::mem::replace(&mut renewed, Instant::now());
            let result = self.until(step, request.clone(), code).await;
            self.timely(previous, result)?;
            sleep_ms(200).await;
        }
        Ok(())
    }
}

/// A silent member holds up no phase of a classic rebalance.
pub(super) async fn silent_members(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let (mut a, mut b) = (s.other_group("a").await?, s.other_group("b").await?);
    let (mut c, mut d) = (s.other_group("c").await?, s.other_group("d").await?);
    let mut e = s.other_group("e").await?;
    let never_uses_its_id = async |s: &mut Script| {
        let (mut leader, mut join) = (Member::new(s, None), with_short_session(s, None).join);
        leader.join_alone(s).await?;
        join.member_id = s.gets("a new member", join.clone(), ErrorCode::MEMBER_ID_REQUIRED).await?.member_id;
        leader.join_alone(s).await?;
        s.gets("an id that has expired", join, ErrorCode::UNKNOWN_MEMBER_ID).await
    };
    let never_rejoins = async |s: &mut Script| {
        with_short_session(s, Some("silent")).join(s).await?;
        Member::new(s, None).join_alone(s).await
    };
    let never_assigns = async |s: &mut Script| {
        let (mut leader, mut follower) = (Member::new(s, None), Member::second(s));
        leader.join_alone(s).await?;
        leader.join.session_timeout_ms = SHORT_MS.into();
        leader.join_with(s, &mut follower, 0).await?;
        s.gets("a leader that expires", follower.sync(&[]), REJOIN).await?;
        follower.join_alone(s).await
    };
    let never_syncs = async |s: &mut Script| {
        let (mut leader, mut follower) = (Member::new(s, None), Member::second(s));
        leader.join_alone(s).await?;
        [leader.join.rebalance_timeout_ms, follower.join.rebalance_timeout_ms] = [SHORT_MS.into(); 2];
        leader.join_with(s, &mut follower, 0).await?;
        s.whole("the leader", leader.sync(&[])).await?;
        s.until("a follower without SyncGroup", follower.heartbeat(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        same(
            "whether the leader must rejoin",
            s.whole("the leader", leader.heartbeat()).await?.error_code != 0,
            true,
        )
    };
    let has_one_timeout = async |s: &mut Script| {
        let mut old = with_short_session(s, None);
        s.version = Some(0);
        old.join(s).await?;
        s.until(
            "a leader with JoinGroup v0 that never assigns",
            old.heartbeat(),
            ErrorCode::UNKNOWN_MEMBER_ID,
        )
        .await
    };
    let only_replaces = async |s: &mut Script| {
        let mut old = with_short_session(s, Some("instance"));
        old.join(s).await?;
        s.whole("the leader", old.sync(&[])).await?;
        with_short_session(s, Some("instance")).join(s).await?;
        s.await_group("Empty", 0).await
    };
    tokio::try_join!(
        never_uses_its_id(&mut a),
        never_rejoins(&mut b),
        never_assigns(&mut c),
        never_syncs(&mut d),
        has_one_timeout(&mut e),
        only_replaces(s)
    )
    .map(drop)
}

/// The same in groups with the consumer protocol, and across a change of protocol.
pub(super) async fn silent_consumers(s: &mut Script) -> Step {
    async fn outlives(s: &mut Script, mut member: Consumer) -> Step {
        s.settle(&mut [&mut member], &[2]).await?;
        same("the remaining members", s.describe_consumers().await?.members.len(), 1)
    }
    s.create_consumer_group(2).await?;
    let (mut a, mut b) = (s.other_group("a").await?, s.other_group("b").await?);
    let (mut c, mut d) = (s.other_group("c").await?, s.other_group("d").await?);
    tokio::try_join!(
        a.lengthen_sessions(),
        b.lengthen_sessions(),
        c.lengthen_sessions(),
        d.lengthen_sessions()
    )?;
    // This group has the brokers' own session timeout.
    let mut abandoned = s.other_group("e").await?;
    let mut instance = Consumer::new(&abandoned, "a");
    instance.join.instance_id = Some("instance".into());
    abandoned.whole("a static member", instance.full()).await?;
    abandoned.whole("leaving for a while", instance.bare(LEAVE_STATIC)).await?;

    let never_syncs = async |s: &mut Script| {
        let (mut new, mut classic) = (Consumer::new(s, "new"), Member::new(s, None));
        new.beat(s).await?;
        classic.join.rebalance_timeout_ms = SHORT_MS.into();
        classic.join(s).await?;
        outlives(s, new).await
    };
    let never_rejoins = async |s: &mut Script| {
        let (mut new, mut classic) = (Consumer::new(s, "new"), Member::new(s, None));
        classic.join.rebalance_timeout_ms = SHORT_MS.into();
        classic.join(s).await?;
        s.whole("the leader", classic.sync(&[&classic])).await?;
        eventually!(
            s,
            "the partitions of a classic member that does not rejoin",
            {
                s.whole("a classic member", classic.heartbeat()).await?;
                new.beat(s).await?
            },
            2
        );
        Ok(())
    };
    let never_revokes = async |s: &mut Script| {
        let [mut slow, mut new] = ["a", "b"].map(|id| Consumer::new(s, id));
        s.settle(&mut [&mut slow], &[2]).await?;
        slow.join.rebalance_timeout_ms = SHORT_MS.into();
        new.beat(s).await?;
        s.until("a member that does not revoke", slow.full(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        outlives(s, new).await
    };
    let is_upgraded = async |s: &mut Script| {
        let mut classic = with_short_session(s, Some("silent"));
        classic.join(s).await?;
        s.whole("the leader", classic.sync(&[&classic])).await?;
        outlives(s, Consumer::new(s, "new")).await
    };
    let is_downgraded = async |s: &mut Script| {
        let mut new = Consumer::new(s, "new");
        new.beat(s).await?;
        with_short_session(s, Some("silent")).join(s).await?;
        s.ok("leaving", new.bare(LEAVE)).await?;
        Member::new(s, None).join_alone(s).await
    };
    tokio::try_join!(
        never_syncs(&mut a),
        never_rejoins(&mut b),
        never_revokes(&mut c),
        is_upgraded(&mut d),
        session_transitions::removals(s.fork()),
        is_downgraded(s)
    )?;
    abandoned.await_stage(Stage::Rejoined).await?;
    abandoned.offsets().await?;
    eventually!(
        s,
        "the members after an instance stayed away",
        abandoned.describe_consumers().await?.members.len(),
        0
    );
    Ok(())
}

/// Members outlast their timeouts by commits, by heartbeats during a rebalance, by a SyncGroup that waits, and by rejoining.
pub(super) async fn renewed_sessions(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut a, mut b, mut c) =
        (s.other_group("a").await?, s.other_group("b").await?, s.other_group("c").await?);
    let [mut committer, mut late, mut follower, mut classic] =
        [&a, &b, &c, &*s].map(|s| with_short_session(s, None));
    let (mut leader, mut newcomer, mut new) =
        (Member::second(&c), with_short_session(&b, None), Consumer::new(s, "new"));
    classic.join.rebalance_timeout_ms = SHORT_MS.into();
    // Only the newcomer's rebalance timeout is long.
    late.join.rebalance_timeout_ms = SHORT_MS.into();
    leader.join_alone(&mut c).await?;
    // The first stage is the busiest.
    for group in [&mut a, &mut b, &mut c, &mut *s] {
        group.await_coordinator(Stage::Rejoined).await?;
    }
    let (mut joining, mut syncing) = (b.fork(), c.fork());
    let renewals = session_transitions::renewals(s.fork());
    let commits = async {
        let began = Instant::now();
        let joined = committer.join_alone(&mut a).await;
        a.timely(began, joined)?;
        a.renew("a member that only commits", began, committer.commit(&a), ErrorCode::NONE).await
    };
    let is_slow = async {
        let began = Instant::now();
        let joined = late.join(&mut b).await;
        b.timely(began, joined)?;
        let joins = async {
            let joined = newcomer.join(&mut joining).await;
            joining.timely(began, joined)
        };
        tokio::try_join!(joins, async {
            b.renew("a member that is slow to rejoin", began, late.heartbeat(), REJOIN).await?;
            b.whole("leaving", late.leave()).await
        })
    };
    let waits = async {
        let began = Instant::now();
        leader.join_with(&mut c, &mut follower, 0).await?;
        tokio::try_join!(follower.take_assignment(&mut syncing, &[]), async {
            // Nothing tells when the SyncGroup arrives, except for how long this takes.
            c.whole("a group", c.describe_group()).await?;
            if began.elapsed().as_millis() > (SHORT_MS / 2).into() {
                c.attempt.disturb();
            }
            sleep_ms(u64::from(SHORT_MS) + 200).await;
            leader.take_assignment(&mut c, &[&leader, &follower]).await
        })?;
        c.until("a follower that is silent after its wait", leader.heartbeat(), REJOIN).await
    };
    let rejoins = async {
        let began = Instant::now();
        let joined = async {
            classic.join_alone(s).await?;
            new.beat(s).await?;
            s.until("a classic member that must revoke", classic.heartbeat(), REJOIN).await?;
            s.share_with(&mut classic, &mut new).await
        }
        .await;
        s.timely(began, joined)?;
        s.renew("a classic member that has rejoined", began, classic.heartbeat(), ErrorCode::NONE).await
    };
    tokio::try_join!(commits, is_slow, waits, rejoins, renewals).map(drop)
}

/// A member that sends heartbeats has its whole rebalance timeout to assign, sync, rejoin or revoke, however short its session is.
pub(super) async fn slow_members(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut a, mut b, mut c) =
        (s.other_group("a").await?, s.other_group("b").await?, s.other_group("c").await?);
    b.lengthen_sessions().await?;
    c.set_for_group("consumer.session.timeout.ms", SHORT_MS.into()).await?;
    for group in [&mut a, &mut b, &mut c, &mut *s] {
        group.await_coordinator(Stage::Rejoined).await?;
    }
    let assigns = async {
        let (mut leader, began) = (Member::new(&a, None), Instant::now());
        leader.join.rebalance_timeout_ms = SHORT_MS.into();
        let joined = async {
            leader.join_alone(&mut a).await?;
            // The timeouts of its last join count.
            std::mem::swap(&mut leader.join.session_timeout_ms, &mut leader.join.rebalance_timeout_ms);
            leader.join(&mut a).await
        }
        .await;
        a.timely(began, joined)?;
        a.renew("a leader that is slow to assign", began, leader.heartbeat(), ErrorCode::NONE).await
    };
    tokio::try_join!(assigns, slow_classic(&mut b, true), slow_classic(s, false), slow_consumer(&mut c))
        .map(drop)
}

/// A classic member beside one with KIP-848 delays its SyncGroup, or else its JoinGroup.
async fn slow_classic(s: &mut Script, rejoins: bool) -> Step {
    let (mut classic, mut new, began) =
        (with_short_session(s, None), Consumer::new(s, "new"), Instant::now());
    let joined = async {
        classic.join_alone(s).await?;
        new.beat(s).await?;
        s.until("a classic member that must revoke", classic.heartbeat(), REJOIN).await?;
        if rejoins {
            s.share_with(&mut classic, &mut new).await?;
            classic.join(s).await?;
        }
        Ok(())
    }
    .await;
    s.timely(began, joined)?;
    let (step, code) = match rejoins {
        true => ("a classic member that is slow to sync", ErrorCode::NONE),
        false => ("a classic member that is slow to rejoin", REJOIN),
    };
    s.renew(step, began, classic.heartbeat(), code).await
}

async fn slow_consumer(s: &mut Script) -> Step {
    let ([mut slow, mut new], mut renewed) = (["a", "b"].map(|id| Consumer::new(s, id)), Instant::now());
    let settled = s.settle(&mut [&mut slow], &[2]).await;
    s.timely(renewed, settled)?;
    for _ in 0..10 {
        let previous = std::mem::replace(&mut renewed, Instant::now());
        let result = async { Ok((new.beat(s).await?, slow.beat(s).await?)) }.await;
        let (taken, _) = s.timely(previous, result)?;
        s.timely(previous, same("the partitions taken from a member that is slow to revoke", taken, 0))?;
        sleep_ms(200).await;
    }
    Ok(())
}

/// The longest rebalance timeout among the members counts in both phases. With JoinGroup v0 it is the session timeout.
pub(super) async fn longest_timeout(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let (mut old, mut hasty) = (Member::new(s, None), Member::second(s));
    hasty.join.rebalance_timeout_ms = 50;
    s.version = Some(0);
    old.join_alone(s).await?;
    s.await_stage(Stage::Restarted).await?;
    s.offsets().await?;
    let (joined, _) = old.join_with(s, &mut hasty, 200).await?;
    same("the members after the shorter of two timeouts", joined.members.len(), 2)?;
    sleep_ms(200).await;
    old.take_assignment(s, &[&old, &hasty]).await?;
    hasty.take_assignment(s, &[]).await
}
