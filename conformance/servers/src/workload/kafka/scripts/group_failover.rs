//! Scripts about group coordinators whose writes fail, or which lose their partitions and get them back.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{JoinGroupRequest, TxnOffsetCommitRequest};
use tokio::time::{Instant, sleep, sleep_until};

use super::consumer_groups::Consumer;
use super::groups::{Member, with_user_data};
use super::requests::Request;
use super::script::{LONG_MS, Script};
use super::topics::{DELETE, SET};
use super::transactions::Producer;
use crate::application::consumer_protocol;
use crate::workload::kafka::commits::GROUP_KEY;
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, wrong};

/// The stages in which a [moving group](Script::moving_group) has a new coordinator.
pub(super) const TERMS: [Stage; 4] = [Stage::Healthy, Stage::Isolated, Stage::Rejoined, Stage::Restarted];

/// More than the default of `message.max.bytes`.
pub(super) const OVERSIZE: usize = 1_100_000;

/// The pause between two requests to a coordinator that is cut off.
const RETRY_MS: u64 = 200;

/// By then a write has timed out and was retried, unless its timeout is above the default of `offsets.commit.timeout.ms`.
pub(super) const RETRIED: Duration = Duration::from_millis(5000 + 2 * RETRY_MS);

impl Script {
    /// Another group with an offset. If a coordinator will be cut off, it is this group's.
    pub(super) async fn moving_group(&mut self, suffix: &str) -> Step<Self> {
        let mut group = self.other(suffix);
        if let Ok(roles) = self.attempt.roles() {
            group.try_name_at(roles.isolated, GROUP_KEY).await?;
        }
        group.ok("a new group", group.commit(1, "")).await?;
        Ok(group)
    }

    /// Waits for a stage, until the nodes name the same coordinator, and until all that it has loaded is committed.
    pub(super) async fn await_coordinator(&mut self, stage: Stage) -> Step {
        self.await_stage(stage).await?;
        self.client.avoided = self.attempt.isolated();
        if self.client.avoided.is_some() {
            self.await_takeover().await?;
        }
        eventually!(self, "how many coordinators the nodes name", self.coordinators().await?.len(), 1);
        self.offsets().await.map(drop)
    }

    async fn coordinators(&mut self) -> Step<Vec<i32>> {
        let mut all = Vec::new();
        for node in self.client.nodes() {
            self.node = Some(node);
            all.push(self.coordinator_id(GROUP_KEY).await?);
        }
        all.dedup();
        Ok(all)
    }

    /// A former coordinator must stop serving reads too.
    async fn others_refuse(&mut self) -> Step {
        for node in self.client.nodes() {
            eventually!(
                self,
                "whether a node serves a group that it does not coordinate",
                {
                    let found = self.once(node, self.fetch_offset(false), LONG_MS).await?;
                    matches!(found, Some((ErrorCode::NONE, _)))
                        && !self.coordinators().await?.contains(&self.id_of(node))
                },
                false
            );
        }
        Ok(())
    }

    /// Repeats a request at the node that is cut off until it succeeds, and after that stage at the coordinator.
    pub(super) async fn insist<R: Request>(&mut self, node: Node, request: R) -> Step<Option<R::Part>> {
        // The first is given up soon, so that the second finds its write in flight.
        let mut wait_ms = 300;
        while self.attempt.isolated().is_some() {
            match self.once(node, request.clone(), wait_ms).await? {
                Some((ErrorCode::NONE, part)) => return Ok(Some(part)),
                Some((code @ ErrorCode::UNKNOWN_SERVER_ERROR, _)) => {
                    let step = format!("{:?} at a coordinator that is cut off", R::API_KEY);
                    return Err(wrong(&step, &format_args!("{code}"), &format_args!("another error")));
                }
                _ => {}
            }
            wait_ms = LONG_MS;
            sleep_ms(RETRY_MS).await;
        }
        let (code, part) = self.ask("a retry", request, ErrorCode::NONE).await?;
        Ok((code == ErrorCode::NONE).then_some(part))
    }
}

/// Each kind of write waits at a coordinator that is cut off, times out, and is retried there. All get a response, and what
/// succeeds lasts.
pub(super) async fn deposed_group_coordinator(s: &mut Script) -> Step {
    let node = s.attempt.roles()?.isolated;
    s.create_partitions(2).await?;
    s.fork().take_name_at(node, GROUP_KEY).await?;
    let (mut committed, mut cleared) = (s.moving_group("a").await?, s.moving_group("b").await?);
    let (mut deleted, mut assigned) = (s.moving_group("c").await?, s.moving_group("d").await?);
    let (mut replaced, mut consumers) = (s.moving_group("e").await?, s.moving_group("f").await?);
    let (mut preparing, mut completing) = (s.moving_group("g").await?, s.moving_group("h").await?);
    let (mut leader, mut instance) = (Member::new(&assigned, None), Member::new(&replaced, Some("instance")));
    let (mut idle, mut follower) = (Member::new(&completing, None), Member::second(&completing));
    let (successor, newcomer) = (instance.join.clone(), Member::new(&preparing, Some("new")).join);
    let (mut second, mut syncing) = (Member::second(&assigned), assigned.fork());
    leader.join_alone(&mut assigned).await?;
    leader.join_with(&mut assigned, &mut second, 0).await?;
    instance.join_alone(&mut replaced).await?;
    Member::new(&preparing, None).join_alone(&mut preparing).await?;
    idle.join_alone(&mut completing).await?;
    idle.join_with(&mut completing, &mut follower, 0).await?;
    consumers.lengthen_sessions().await?;
    let mut consumer = Consumer::new(&consumers, "a");
    consumers.settle(&mut [&mut consumer], &[2]).await?;
    consumer.join.rack_id = Some("another".into());

    s.await_stage(Stage::Isolated).await?;
    let (mut reader, retried) = (committed.fork(), Instant::now() + RETRIED);
    let (sync, join, ..) = tokio::try_join!(
        assigned.insist(node, leader.sync(&[&leader, &second])),
        replaced.insist(node, successor),
        committed.insist(node, committed.commit(2, "")),
        cleared.insist(node, cleared.delete_offset()),
        deleted.insist(node, deleted.delete_group()),
        consumers.insist(node, consumer.full()),
        preparing.once(node, newcomer, LONG_MS),
        completing.once(node, follower.sync(&[]), LONG_MS),
        async {
            sleep_ms(200).await;
            let early = syncing.once(node, second.sync(&[]), 300).await?;
            same(
                "whether an assignment comes before it is stored",
                matches!(early, Some((ErrorCode::NONE, _))),
                false,
            )?;
            s.await_takeover().await?;
            for time in [Instant::now(), retried] {
                sleep_until(time).await;
                for is_stable in [false, true] {
                    if let Some((ErrorCode::NONE, all)) =
                        reader.once(node, reader.fetch_offset(is_stable), 200).await?
                    {
                        same("the offset while a commit waits", all.first().map(|it| it.1), Some(1))?;
                    }
                }
            }
            s.await_stage(Stage::Rejoined).await
        }
    )?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        for group in
            [&mut committed, &mut cleared, &mut deleted, &mut assigned, &mut replaced, &mut consumers]
        {
            group.await_coordinator(stage).await?;
        }
        committed.others_refuse().await?;
        same("an acknowledged commit", committed.offsets().await?, vec![2])?;
        same("a deleted offset", cleared.offsets().await?, vec![])?;
        same("a deleted group's offsets", deleted.offsets().await?, vec![])?;
        let racks = consumers.describe_consumers().await?.members.into_iter().map(|it| it.rack_id);
        same("an acknowledged rack", racks.collect(), vec![consumer.join.rack_id.clone()])?;
        if sync.is_some() {
            assigned.has_members(&[&leader, &second]).await?;
        }
        // A new generation is not stored until its leader assigns.
        if let Some(joined) = join.as_ref().filter(|it| it.generation_id == instance.generation) {
            instance.join.member_id = joined.member_id.clone();
            replaced.has_members(&[&instance]).await?;
        }
    }
    Ok(())
}

pub(super) async fn timed_out_group_writes(s: &mut Script) -> Step {
    await_first_responses(s, Duration::ZERO).await
}

/// These are sent late, so they still wait when their coordinator learns that it was deposed.
pub(super) async fn abandoned_group_writes(s: &mut Script) -> Step {
    await_first_responses(s, RETRIED / 2).await
}

/// Each kind of write is sent once to a coordinator that has been cut off for `delay`. No retry hides its own response, and what
/// succeeds lasts.
async fn await_first_responses(s: &mut Script, delay: Duration) -> Step {
    async fn succeeds<R: Request>(s: &mut Script, node: Node, request: R) -> Step<bool> {
        Ok(matches!(s.once(node, request, LONG_MS).await?, Some((ErrorCode::NONE, _))))
    }
    let node = s.attempt.roles()?.isolated;
    s.create_partitions(1).await?;
    s.fork().take_name_at(node, GROUP_KEY).await?;
    let (mut committed, mut cleared) = (s.moving_group("a").await?, s.moving_group("b").await?);
    let (mut deleted, mut classic) = (s.moving_group("c").await?, s.moving_group("d").await?);
    let mut consumers = s.moving_group("e").await?;
    let (mut member, mut consumer) = (Member::new(&classic, None), Consumer::new(&consumers, "a"));
    member.join_alone(&mut classic).await?;
    consumers.lengthen_sessions().await?;
    consumers.settle(&mut [&mut consumer], &[1]).await?;
    let requests = (committed.commit(2, ""), cleared.delete_offset(), deleted.delete_group());

    s.await_stage(Stage::Isolated).await?;
    let timed_out = Instant::now() + RETRIED;
    sleep(delay).await;
    let (is_committed, is_cleared, is_deleted, has_member_left, has_consumer_left, ()) = tokio::try_join!(
        succeeds(&mut committed, node, requests.0),
        succeeds(&mut cleared, node, requests.1),
        succeeds(&mut deleted, node, requests.2),
        succeeds(&mut classic, node, member.leave()),
        succeeds(&mut consumers, node, consumer.bare(LEAVE)),
        async {
            s.await_takeover().await?;
            sleep_until(timed_out).await;
            s.await_stage(Stage::Rejoined).await
        }
    )?;
    for (step, is_confirmed, group, offsets) in [
        ("the offsets after a confirmed OffsetCommit", is_committed, &mut committed, vec![2]),
        ("the offsets after a confirmed OffsetDelete", is_cleared, &mut cleared, vec![]),
        ("the offsets after a confirmed DeleteGroups", is_deleted, &mut deleted, vec![]),
    ] {
        if is_confirmed {
            group.await_coordinator(Stage::Rejoined).await?;
            same(step, group.offsets().await?, offsets)?;
        }
    }
    if has_member_left {
        classic.await_coordinator(Stage::Rejoined).await?;
        let members = classic.ok("a group that was left", classic.describe_group()).await?.members;
        same("the members after the last one's confirmed LeaveGroup", members.len(), 0)?;
    }
    if has_consumer_left {
        consumers.await_coordinator(Stage::Rejoined).await?;
        same(
            "the members after a confirmed departure",
            consumers.describe_consumers().await?.members.len(),
            0,
        )?;
    }
    Ok(())
}

/// A static member's first join, with user data that is too large for the coordinator's log.
fn oversized_join(s: &Script, instance: &str) -> JoinGroupRequest {
    let mut join = Member::new(s, Some(instance)).join;
    let subscription = consumer_protocol(&[&s.partition.name, &join.protocols[0].name], None);
    join.protocols[0].metadata = with_user_data(&subscription, &vec![0; OVERSIZE]);
    join
}

/// A write that is too large for the coordinator's log fails, and leaves nothing behind.
pub(super) async fn refused_group_writes(s: &mut Script) -> Step {
    async fn fails<R: Request>(s: &mut Script, request: R) -> Step {
        let (code, _) = s.ask("a write above message.max.bytes", request, ErrorCode::NONE).await?;
        same(&format!("whether {:?} above message.max.bytes fails", R::API_KEY), code.is_error(), true)
    }
    s.create_consumer_group(2).await?;
    // Each record has the name of its group.
    let mut long = s.other_group(&"n".repeat(8000)).await?;
    let mut commit = long.commit(2, &"m".repeat(4000));
    commit.topics[0].partitions = vec![commit.topics[0].partitions[0].clone(); OVERSIZE / 12_000];
    fails(&mut long, commit).await?;
    same("the offsets after a refused commit", long.offsets().await?, vec![1])?;
    long.partition.index = 1;
    long.ok("another partition", long.commit(3, "")).await?;
    same("the offsets after a later commit", long.offsets().await?, vec![1, 3])?;

    let mut replaced = s.other_group("replaced").await?;
    let (mut old, successor) = (Member::new(&replaced, Some("a")), oversized_join(&replaced, "a"));
    old.join_alone(&mut replaced).await?;
    let (code, joined) =
        replaced.ask("a successor above message.max.bytes", successor, ErrorCode::NONE).await?;
    let takes_over = code == ErrorCode::NONE && joined.generation_id == old.generation;
    same("whether a successor that was not stored takes over without a rebalance", takes_over, false)?;

    let mut classic = Member::new(s, None);
    classic.join(s).await?;
    let mut sync = classic.sync(&[&classic]);
    sync.assignments[0].assignment = vec![0; OVERSIZE].into();
    fails(s, sync).await?;
    s.until("a refused assignment", classic.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS).await?;
    classic.join_alone(s).await?;

    let [mut first, mut second] = ["a", "b"].map(|id| Consumer::new(s, id));
    first.join.instance_id = Some("instance".into());
    let mut large = second.full();
    let names = (0..OVERSIZE / 20_000).map(|number| format!("{number:020000}").as_str().into());
    large.subscribed_topic_names.get_or_insert_default().extend(names);
    fails(s, large.clone()).await?;
    s.has_members(&[&classic]).await?;
    s.ok("the last member", classic.leave()).await?;
    s.settle(&mut [&mut first], &[2]).await?;
    let before = s.describe_consumers().await?;
    fails(s, large.clone()).await?;
    let join = oversized_join(s, "classic");
    fails(s, join).await?;
    same("the group after a refused join", s.describe_consumers().await?, before)?;
    s.settle(&mut [&mut first, &mut second], &[1, 1]).await?;
    s.ok("leaving for a while", first.bare(LEAVE_STATIC)).await?;
    let before = s.describe_consumers().await?;
    (large.member_id, large.instance_id) = ("c".into(), first.join.instance_id.clone());
    fails(s, large).await?;
    let mut after = s.describe_consumers().await?;
    // Kafka 4.3.1 lists the member that was not replaced twice.
    after.members.dedup();
    same("the group after a refused successor", after, before)?;
    (first.join.member_id, first.epoch) = ("d".into(), 0);
    first.assigned.clear();
    s.settle(&mut [&mut first, &mut second], &[1, 1]).await?;
    same("the offsets after a refused upgrade", s.offsets().await?, vec![1])?;

    // A refused commit neither replaces the transaction's earlier offset nor adds one.
    let mut producer = Producer::newest(s).await?;
    let mut commit = TxnOffsetCommitRequest { group_id: long.name.clone(), ..producer.commit(s, 4) };
    long.ok("an offset", commit.clone()).await?;
    let partitions = &mut commit.topics[0].partitions;
    (partitions[0].committed_offset, partitions[0].committed_metadata) = (5, Some("m".repeat(4000).into()));
    *partitions = vec![partitions[0].clone(); OVERSIZE / 12_000];
    partitions[0].partition_index = 1;
    fails(&mut long, commit).await?;
    long.ok("a stable offset after a refused commit", long.fetch_offset(true)).await?;
    producer.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    same("the offsets of a transaction with a refused commit", long.offsets().await?, vec![3, 4])
}

/// A deletion that the log refuses leaves the group as it was, and succeeds later.
/// This needs a single broker, on which no other script has a long name.
pub(super) async fn refused_deletions(s: &mut Script) -> Step {
    /// The other scripts' batches are smaller.
    const BATCH_BYTES: usize = 30_000;
    const REFUSED: ErrorCode = ErrorCode::UNKNOWN_SERVER_ERROR;

    async fn refuses(s: &mut Script) -> Step {
        async fn is_intact(s: &mut Script, api: &str) -> Step {
            let step = format!("a group after a refused {api}");
            same(&step, &*s.ok(&step, s.describe_group()).await?.group_state, "Empty")?;
            same(&step, s.ok(&step, s.fetch_offset(true)).await?, vec![(0, 1, 0, String::new())])
        }
        let step = "a record above max.message.bytes";
        s.until(step, s.commit(1, ""), REFUSED).await?;
        s.gets(step, s.delete_offset(), REFUSED).await?;
        is_intact(s, "OffsetDelete").await?;
        s.gets(step, s.delete_group(), REFUSED).await?;
        is_intact(s, "DeleteGroups").await
    }

    // In a later attempt, offsets are kept for only a minute.
    s.attempt.set_deadline(50_000);
    s.create_group(1).await?;
    // Each record has the name of its group, so not even a tombstone fits.
    let mut long = s.other_group(&"n".repeat(BATCH_BYTES)).await?;
    let (mut log, key) = (s.internal_topic(OFFSETS_TOPIC), "max.message.bytes");
    log.undo_with(log.alter(DELETE, key, ""));
    log.ok("the offsets' log", log.alter(SET, key, &BATCH_BYTES.to_string())).await?;
    refuses(&mut long).await?;
    log.ok("the offsets' log", log.alter(DELETE, key, "")).await?;
    eventually!(
        s,
        "the result of DeleteGroups once its records fit",
        long.ask("an empty group", long.delete_group(), ErrorCode::NONE).await?.0,
        ErrorCode::NONE
    );
    same("the offsets after a deletion that was refused at first", long.offsets().await?, vec![])
}

/// Each coordinator finds the groups as the last one left them, and changes their members and protocols.
pub(super) async fn inherited_groups(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    let (mut emptied, mut s) = (s.moving_group("a").await?, s.moving_group("b").await?);
    s.lengthen_sessions().await?;
    let (mut classic, mut generation) = (Member::new(&s, Some("instance")), 0);
    classic.join_alone(&mut s).await?;
    let mut consumer = Consumer::new(&s, "new");
    consumer.join.instance_id = Some("instance".into());
    // Both have the same subscription.
    consumer.join.subscribed_topic_names.get_or_insert_default().push("range".into());
    for stage in TERMS {
        emptied.await_coordinator(stage).await?;
        emptied.ok("an outsider of an empty group", emptied.commit(1, "")).await?;
        let mut member = Member::new(&emptied, None);
        member.join_alone(&mut emptied).await?;
        same("whether the generation has grown", member.generation > generation, true)?;
        generation = member.generation;
        emptied.ok("the last member", member.leave()).await?;

        s.await_coordinator(stage).await?;
        same("the group's offsets", s.offsets().await?, vec![1])?;
        s.gets("a subscribed topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        match stage {
            Stage::Healthy => s.settle(&mut [&mut consumer], &[2]).await?,
            Stage::Isolated => {
                s.gets("a replaced member", classic.heartbeat(), ErrorCode::FENCED_INSTANCE_ID).await?;
                same("the successor's partitions", consumer.beat(&mut s).await?, 2)?;
                classic = Member::new(&s, Some("instance"));
                classic.join(&mut s).await?;
            }
            Stage::Rejoined => {
                // Otherwise the downgrade has begun a rebalance.
                if classic.generation == consumer.epoch {
                    same("the partitions after a downgrade", s.classic_partitions(&classic).await?, Some(2))?;
                }
                s.ok("a downgraded group", s.describe_group()).await?;
                s.ok("the last member", classic.leave()).await?;
                s.ok("an empty classic group", s.first_heartbeat()).await?;
                s.ok("leaving", Consumer::new(&s, "first").bare(LEAVE)).await?;
                classic = Member::new(&s, None);
                classic.join_alone(&mut s).await?;
            }
            _ => s.has_members(&[&classic]).await?,
        }
    }
    Ok(())
}
