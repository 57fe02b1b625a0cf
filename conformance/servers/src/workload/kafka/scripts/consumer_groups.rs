//! Scripts about groups with the consumer protocol (KIP-848).

use std::collections::BTreeSet;

use highwater_wire::messages::consumer_group_describe::response::{Assignment, DescribedGroup};
use highwater_wire::messages::consumer_group_heartbeat::request::TopicPartitions;
use highwater_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest as Heartbeat, IncrementalAlterConfigsRequest,
    OffsetCommitRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::group_codes::{FULL, REJOIN};
use super::groups::{Member, SHORT_MS};
use super::script::{LONG_MS, Script, needs};
use super::topics::SET;
use crate::workload::kafka::admin::GROUP;
use crate::workload::kafka::consumer_members::{LEAVE, LEAVE_STATIC};
use crate::workload::kafka::members::assigned;
use crate::workload::kafka::settings::CONSUMER_SESSION;
use crate::workload::kafka::{GROUP_SIZE, MEMBERS_MAX};
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, sorted};

/// Another interval than the brokers' own.
const INTERVAL_MS: i32 = 345;

pub(super) type Partitions = BTreeSet<(Uuid, i32)>;

fn flat<'a>(topics: impl Iterator<Item = (Uuid, &'a Vec<i32>)>) -> Partitions {
    topics.flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, *index))).collect()
}

fn by_topic(partitions: &Partitions) -> Vec<TopicPartitions> {
    let topic = |all: &[(Uuid, i32)]| TopicPartitions {
        topic_id: all[0].0,
        partitions: all.iter().map(|it| it.1).collect(),
    };
    Vec::from_iter(partitions.iter().copied()).chunk_by(|one, next| one.0 == next.0).map(topic).collect()
}

pub(super) fn described(assignment: &Assignment) -> Partitions {
    flat(assignment.topic_partitions.iter().map(|it| (it.topic_id, &it.partitions)))
}

#[derive(Clone)]
pub(super) struct Consumer {
    /// Its first heartbeat, with all fields.
    pub(super) join: Heartbeat,
    pub(super) epoch: i32,
    pub(super) owned: Partitions,
    /// The last assignment that it got.
    pub(super) assigned: Partitions,
}

impl Consumer {
    pub(super) fn new(s: &Script, id: &str) -> Self {
        let join = Heartbeat {
            group_id: s.name.clone(),
            member_id: id.into(),
            rack_id: Some("rack".into()),
            rebalance_timeout_ms: LONG_MS,
            subscribed_topic_names: Some(vec![s.partition.name.clone()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        Self { join, epoch: 0, owned: Partitions::new(), assigned: Partitions::new() }
    }

    /// A heartbeat that says nothing but who sends it.
    pub(super) fn bare(&self, member_epoch: i32) -> Heartbeat {
        let Heartbeat { group_id, member_id, instance_id, .. } = self.join.clone();
        Heartbeat { group_id, member_id, member_epoch, instance_id, ..Default::default() }
    }

    pub(super) fn full(&self) -> Heartbeat {
        let topic_partitions = Some(by_topic(&self.owned));
        Heartbeat { member_epoch: self.epoch, topic_partitions, ..self.join.clone() }
    }

    pub(super) async fn send(&mut self, s: &mut Script, request: Heartbeat) -> Step {
        let mut response = s.ok("a member", request).await?;
        if response.assignment.is_none()
            && s.may_have_repeated
            && let Some(request) = self.asking_for_assignment(s, response.member_epoch).await?
        {
            response = s.ok("a member", request).await?;
        }
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            self.assigned = flat(assignment.topic_partitions.iter().map(|it| (it.topic_id, &it.partitions)));
        }
        Ok(())
    }

    /// A heartbeat that failed may have taken effect, and its retry does not get the new assignment. A full one does.
    /// This one repeats the described subscription and gives no partition up. Only from Kafka 4.3 does the description have those to revoke.
    async fn asking_for_assignment(&self, s: &mut Script, epoch: i32) -> Step<Option<Heartbeat>> {
        let mut members = s.describe_consumers().await?.members.into_iter();
        let own =
            members.find(|it| it.member_id == self.join.member_id && it.member_epoch == epoch && epoch > 0);
        Ok(own.map(|own| Heartbeat {
            rebalance_timeout_ms: self.join.rebalance_timeout_ms,
            topic_partitions: Some(by_topic(&(&described(&own.assignment) | &self.owned))),
            subscribed_topic_names: Some(own.subscribed_topic_names),
            ..self.bare(epoch)
        }))
    }

    /// Joins, or says only what it owns. Returns the size of its assignment.
    pub(super) async fn beat(&mut self, s: &mut Script) -> Step<usize> {
        let rest = if self.epoch == 0 { self.full() } else { self.bare(self.epoch) };
        self.send(s, Heartbeat { topic_partitions: self.full().topic_partitions, ..rest }).await?;
        Ok(self.assigned.len())
    }

    pub(super) fn commit(&self, s: &Script, epoch: i32) -> OffsetCommitRequest {
        OffsetCommitRequest {
            member_id: self.join.member_id.clone(),
            generation_id_or_member_epoch: epoch,
            ..s.commit(1, "")
        }
    }
}

/// Sorts the lists of a description.
pub(super) fn in_order(mut group: DescribedGroup) -> DescribedGroup {
    group.members.sort_by_key(|it| it.member_id.clone());
    for member in &mut group.members {
        member.subscribed_topic_names.sort();
        for Assignment { topic_partitions } in [&mut member.assignment, &mut member.target_assignment] {
            topic_partitions.sort_by_key(|it| it.topic_id);
            topic_partitions.iter_mut().for_each(|it| it.partitions.sort_unstable());
        }
    }
    group
}

impl Script {
    pub(super) async fn create_consumer_group(&mut self, partitions: usize) -> Step {
        self.create_group(partitions).await?;
        self.lengthen_sessions().await
    }

    pub(super) fn alter_group(&self, key: &str, value: i32) -> IncrementalAlterConfigsRequest {
        let mut request = self.alter(SET, key, &value.to_string());
        request.resources[0].resource_type = GROUP;
        request
    }

    pub(super) async fn set_for_group(&mut self, key: &str, value: i32) -> Step {
        // Kafka's own bounds refuse the scripts' values.
        self.needs_setting(CONSUMER_SESSION)?;
        self.ok("a group's setting", self.alter_group(key, value)).await
    }

    /// Gives the group long sessions, and waits until its coordinator knows that.
    pub(super) async fn lengthen_sessions(&mut self) -> Step {
        needs(self.client.shared.support().consumer_protocol, "KIP-848 groups")?;
        for (key, value) in
            [("consumer.session.timeout.ms", LONG_MS), ("consumer.heartbeat.interval.ms", INTERVAL_MS)]
        {
            self.set_for_group(key, value).await?;
        }
        let first = Consumer::new(self, "first");
        eventually!(
            self,
            "the group's heartbeat interval",
            self.ok("a join", first.full()).await?.heartbeat_interval_ms,
            INTERVAL_MS
        );
        same(
            "the epoch of a member that leaves",
            self.ok("leaving", first.bare(LEAVE)).await?.member_epoch,
            LEAVE,
        )
    }

    /// The members follow their assignments until the group is stable, and they own these numbers of partitions.
    pub(super) async fn settle(&mut self, members: &mut [&mut Consumer], counts: &[usize]) -> Step {
        eventually!(
            self,
            "the group's state, and how many partitions its members own",
            {
                for place in (0..members.len()).cycle().take(2 * members.len()) {
                    let member = &mut *members[place];
                    member.owned.clone_from(&member.assigned);
                    member.beat(self).await?;
                    let all = sorted(members.iter().flat_map(|it| it.owned.union(&it.assigned)));
                    same(
                        "a partition with two owners",
                        all.windows(2).find(|pair| pair[0] == pair[1]),
                        None,
                    )?;
                }
                let state = self.describe_consumers().await?.group_state;
                (
                    state,
                    members.iter().map(|it| it.owned.intersection(&it.assigned).count()).collect::<Vec<_>>(),
                )
            },
            (Str::from_static("Stable"), counts.to_vec())
        );
        for member in members {
            member.owned.clone_from(&member.assigned);
        }
        Ok(())
    }

    /// How many partitions SyncGroup gives it.
    pub(super) async fn classic_partitions(&mut self, classic: &Member) -> Step<Option<usize>> {
        Ok(assigned(self.ok("a classic member", classic.sync(&[])).await?.assignment).map(|all| all.len()))
    }

    /// The classic member joins until each owns one of two partitions.
    pub(super) async fn share_with(&mut self, classic: &mut Member, new: &mut Consumer) -> Step {
        eventually!(
            self,
            "how many partitions both members own",
            {
                classic.join(self).await?;
                let own = self.classic_partitions(classic).await?;
                new.owned.clone_from(&new.assigned);
                (own, new.beat(self).await?)
            },
            (Some(1), 1)
        );
        Ok(())
    }

    pub(super) fn first_heartbeat(&self) -> Heartbeat {
        Consumer::new(self, "first").full()
    }

    pub(super) fn describe_consumer_group(&self) -> ConsumerGroupDescribeRequest {
        ConsumerGroupDescribeRequest { group_ids: vec![self.name.clone()], ..Default::default() }
    }

    /// Its lists are sorted.
    pub(super) async fn describe_consumers(&mut self) -> Step<DescribedGroup> {
        self.ok("a group", self.describe_consumer_group()).await.map(in_order)
    }

    /// The next coordinator must describe the group in the same way.
    async fn restart_consumer_group(&mut self) -> Step {
        let before = self.describe_consumers().await?;
        self.await_stage(Stage::Restarted).await?;
        // This waits until all that the coordinator has loaded is committed.
        same("the group's offsets", self.offsets().await?.is_empty(), false)?;
        let after = self.describe_consumers().await?;
        after
            .members
            .iter()
            .zip(&before.members)
            .try_for_each(|(after, before)| same("a member's description", after, before))?;
        same("the group's description", after, before)
    }
}

/// The nodes restart while a member has a partition to revoke.
pub(super) async fn reconciliation(s: &mut Script) -> Step {
    s.create_consumer_group(6).await?;
    let [mut first, mut second, mut third] = ["a", "b", "c"].map(|id| Consumer::new(s, id));
    let invalid = [
        ("no member id", Heartbeat { member_id: Str::default(), ..first.full() }, ErrorCode::INVALID_REQUEST),
        (
            "no rebalance timeout",
            Heartbeat { rebalance_timeout_ms: -1, ..first.full() },
            ErrorCode::INVALID_REQUEST,
        ),
        (
            "no subscription",
            Heartbeat { subscribed_topic_names: None, ..first.full() },
            ErrorCode::INVALID_REQUEST,
        ),
        (
            "no list of partitions",
            Heartbeat { topic_partitions: None, ..first.full() },
            ErrorCode::INVALID_REQUEST,
        ),
        ("epoch -2 without an instance id", first.bare(LEAVE_STATIC), ErrorCode::INVALID_REQUEST),
        ("epoch -3", first.bare(-3), ErrorCode::INVALID_REQUEST),
        (
            "an unknown assignor",
            Heartbeat { server_assignor: Some("other".into()), ..first.full() },
            ErrorCode::UNSUPPORTED_ASSIGNOR,
        ),
        ("an unknown member", first.bare(1), ErrorCode::UNKNOWN_MEMBER_ID),
    ];
    for (step, request, code) in invalid {
        s.gets(step, request, code).await?;
    }
    s.settle(&mut [&mut first], &[6]).await?;
    let alone = first.clone();
    s.settle(&mut [&mut first, &mut second], &[3, 3]).await?;
    s.gets("the previous epoch with revoked partitions", alone.full(), ErrorCode::FENCED_MEMBER_EPOCH)
        .await?;
    s.gets("the previous epoch without partitions", first.bare(alone.epoch), ErrorCode::FENCED_MEMBER_EPOCH)
        .await?;
    let retry = s.ok("a lost response", Heartbeat { member_epoch: alone.epoch, ..first.full() }).await?;
    same(
        "the epoch and assignment after a lost response",
        (retry.member_epoch, retry.assignment.is_some()),
        (first.epoch, true),
    )?;
    let before = first.clone();
    third.beat(s).await?;
    eventually!(s, "the partitions that a member keeps", first.beat(s).await?, 2);
    for is_restarted in [false, true] {
        if is_restarted {
            s.restart_consumer_group().await?;
        }
        first.send(s, first.bare(first.epoch)).await?;
        first.beat(s).await?;
        same("the epoch of a member that has not revoked", first.epoch, before.epoch)?;
        same("the partitions of a member that must wait", third.beat(s).await?, 0)?;
        for &(_, index) in &before.owned {
            s.partition.index = index;
            s.ok("a partition that is not revoked yet", first.commit(s, first.epoch)).await?;
        }
        s.gets("a later epoch", first.commit(s, i32::MAX), ErrorCode::STALE_MEMBER_EPOCH).await?;
        s.gets("a later epoch", first.bare(i32::MAX), ErrorCode::FENCED_MEMBER_EPOCH).await?;
        s.gets("an outsider", s.commit(1, ""), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        s.gets("a group with members", s.delete_group(), ErrorCode::NON_EMPTY_GROUP).await?;
        s.gets("a subscribed topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        eventually!(s, "whether the group is listed", s.is_listed("consumer", "Reconciling").await?, true);
    }
    s.settle(&mut [&mut first, &mut second, &mut third], &[2, 2, 2]).await?;
    same("whether the uniform assignor is sticky", first.owned.is_subset(&before.owned), true)?;
    let is_current = s.is_kafka_4_3();
    for partition in &before.owned {
        s.partition.index = partition.1;
        let code =
            if first.owned.contains(partition) { ErrorCode::NONE } else { ErrorCode::STALE_MEMBER_EPOCH };
        if code.is_error() || is_current {
            s.gets("an older epoch", first.commit(s, before.epoch), code).await?;
        }
    }
    for (id, epoch, code) in [
        ("a", first.epoch, ErrorCode::NONE),
        ("a", before.epoch, ErrorCode::STALE_MEMBER_EPOCH),
        ("stranger", 1, ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        let mut request = s.fetch_offset(true);
        (request.groups[0].member_id, request.groups[0].member_epoch) = (Some(id.into()), epoch);
        s.gets("a member and its epoch", request, code).await?;
    }
    let before = first.clone();
    for member in [second, third] {
        s.ok("leaving", member.bare(LEAVE)).await?;
    }
    s.settle(&mut [&mut first], &[6]).await?;
    for (_, index) in &first.owned - &before.owned {
        s.partition.index = index;
        s.gets(
            "an epoch before the partition came",
            first.commit(s, before.epoch),
            ErrorCode::STALE_MEMBER_EPOCH,
        )
        .await?;
    }
    s.ok("leaving", first.bare(LEAVE)).await?;
    s.ok("an outsider of an empty group", s.commit(1, "")).await?;
    s.ok("an empty group", s.delete_group()).await?;
    same("a deleted group's offsets", s.offsets().await?, vec![])
}

/// A static member's partitions wait for its successor.
pub(super) async fn static_consumer(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let instance = |s: &Script, id| {
        let mut member = Consumer::new(s, id);
        member.join.instance_id = Some("instance".into());
        member
    };
    let (mut current, mut dynamic) = (instance(s, "a"), Consumer::new(s, "dynamic"));
    s.settle(&mut [&mut current, &mut dynamic], &[1, 1]).await?;
    for (id, restarts) in [("b", false), ("c", true)] {
        let old = std::mem::replace(&mut current, instance(s, id));
        s.gets("an instance that has not left", current.full(), ErrorCode::UNRELEASED_INSTANCE_ID).await?;
        s.ok("leaving for a while", old.bare(LEAVE_STATIC)).await?;
        if restarts {
            s.restart_consumer_group().await?;
        }
        same("the other member's partitions", dynamic.beat(s).await?, 1)?;
        s.settle(&mut [&mut current, &mut dynamic], &[1, 1]).await?;
        same(
            "the successor's partitions and epoch",
            (&current.owned, current.epoch),
            (&old.owned, old.epoch),
        )?;
        for epoch in [old.epoch, LEAVE] {
            s.gets("a replaced member", old.bare(epoch), ErrorCode::FENCED_INSTANCE_ID).await?;
        }
        s.gets("a replaced member", old.commit(s, old.epoch), ErrorCode::UNKNOWN_MEMBER_ID).await?;
    }
    s.ok("leaving for good", current.bare(LEAVE)).await?;
    s.settle(&mut [&mut dynamic], &[2]).await?;
    current = instance(s, "d");
    s.settle(&mut [&mut current, &mut dynamic], &[1, 1]).await
}

/// Assignments follow names, a pattern, and the topics themselves.
pub(super) async fn subscriptions(s: &mut Script) -> Step {
    s.create_consumer_group(1).await?;
    let (mut matching, mut longer, mut later) = (s.other("x"), s.other("xx"), s.other("y"));
    matching.create_partitions(1).await?;
    longer.create_partitions(1).await?;
    let [mut named, mut pattern] = ["a", "b"].map(|id| Consumer::new(s, id));
    let invalid = Heartbeat { subscribed_topic_regex: Some("(".into()), ..pattern.full() };
    s.gets("an invalid pattern", invalid, ErrorCode::INVALID_REGULAR_EXPRESSION).await?;
    named.join.server_assignor = Some("range".into());
    pattern.join.subscribed_topic_names = Some(Vec::new());
    pattern.join.subscribed_topic_regex =
        Some(format!(r"(^{0}\-[x]$)|(^{0}-\d*y)|({0}\.xx)", s.name).as_str().into());
    s.settle(&mut [&mut named, &mut pattern], &[1, 1]).await?;
    same("the matching partitions", &pattern.owned, &[(matching.partition.id, 0)].into())?;
    let group = s.describe_consumers().await?;
    let rack = group.members.first().and_then(|it| it.rack_id.as_deref());
    same("the assignor and a member's rack", (&*group.assignor_name, rack), ("range", Some("rack")))?;
    // No heartbeat tells this coordinator.
    s.ok("one more partition", s.extend(2, None)).await?;
    s.restart_consumer_group().await?;
    s.settle(&mut [&mut named, &mut pattern], &[2, 1]).await?;
    later.create_partitions(1).await?;
    s.settle(&mut [&mut named, &mut pattern], &[2, 2]).await?;
    later.ok("a subscribed topic", later.delete_topic()).await?;
    eventually!(
        s,
        "whether a deleted topic is described",
        {
            let members = s.describe_consumers().await?.members;
            let all = members.iter().flat_map(|it| [&it.assignment, &it.target_assignment]);
            all.flat_map(|it| &it.topic_partitions).any(|it| it.topic_id == later.partition.id)
        },
        false
    );
    later.create_partitions(1).await?;
    eventually!(
        s,
        "whether a topic that was created again is assigned",
        {
            s.settle(&mut [&mut named, &mut pattern], &[2, 2]).await?;
            pattern.owned.contains(&(later.partition.id, 0))
        },
        true
    );
    pattern
        .send(s, Heartbeat { subscribed_topic_regex: Some(Str::default()), ..pattern.bare(pattern.epoch) })
        .await?;
    s.settle(&mut [&mut named, &mut pattern], &[2, 0]).await?;
    named
        .send(s, Heartbeat { subscribed_topic_names: Some(vec![longer.name]), ..named.bare(named.epoch) })
        .await?;
    s.settle(&mut [&mut named, &mut pattern], &[1, 0]).await?;
    s.ok("a topic that is no longer subscribed", s.delete_offset()).await
}

/// The rebalance timeout removes a member only if it has not revoked, also at the next coordinator.
pub(super) async fn revocation_timeout(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    s.await_stage(Stage::Quiet).await?;
    let [mut slow, mut other] = ["a", "b"].map(|id| Consumer::new(s, id));
    slow.join.rebalance_timeout_ms = SHORT_MS.into();
    s.settle(&mut [&mut slow], &[2]).await?;
    s.attempt.set_deadline(SHORT_MS.into());
    s.settle(&mut [&mut slow, &mut other], &[1, 1]).await?;
    s.attempt.end_deadline();
    sleep_ms(u64::from(SHORT_MS) + 200).await;
    s.ok("leaving", other.bare(LEAVE)).await?;
    s.settle(&mut [&mut slow], &[2]).await?;

    s.await_stage(Stage::NodeLost).await?;
    other = Consumer::new(s, "c");
    other.beat(s).await?;
    s.attempt.set_deadline(SHORT_MS.into());
    eventually!(s, "the partitions that a member keeps", slow.beat(s).await?, 1);
    s.attempt.end_deadline();
    s.await_stage(Stage::Restarted).await?;
    s.until("a member that does not revoke", slow.full(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
    s.settle(&mut [&mut other], &[2]).await
}

/// A classic member keeps its place while the group changes its protocol both ways.
pub(super) async fn migration(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut classic, mut new) = (Member::new(s, Some("instance")), Consumer::new(s, "new"));
    classic.join_alone(s).await?;
    same("the partitions of a member that must wait", new.beat(s).await?, 0)?;
    s.until("a classic member that must revoke", classic.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS)
        .await?;
    s.ok("a classic member that must revoke", classic.commit(s)).await?;
    let former = classic.clone();
    s.share_with(&mut classic, &mut new).await?;
    s.settle(&mut [&mut new], &[1]).await?;
    s.restart_consumer_group().await?;
    s.ok("a classic member", classic.heartbeat()).await?;
    s.gets("an older generation", former.heartbeat(), ErrorCode::ILLEGAL_GENERATION).await?;
    s.gets("an older generation", former.sync(&[]), ErrorCode::ILLEGAL_GENERATION).await?;
    s.ok("leaving", new.bare(LEAVE)).await?;
    s.until("the remaining classic member", classic.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS).await?;
    classic.join_alone(s).await?;
    eventually!(s, "whether the group is classic again", s.is_listed("classic", "Stable").await?, true);
    same("the group's offsets", s.offsets().await?, vec![1])
}

/// An upgrade releases a join that waits. A cooperative classic member keeps what its subscription says it owns.
pub(super) async fn cooperative_upgrade(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let (mut classic, mut new) = (Member::new(s, None), Consumer::new(s, "new"));
    let (waiting, mut fork) = (Member::new(s, Some("waiting")), s.fork());
    classic.join_alone(s).await?;
    tokio::try_join!(fork.gets("a join during an upgrade", waiting.join.clone(), REJOIN), async {
        s.until("a rebalance", classic.heartbeat(), REJOIN).await?;
        same("the partitions of a member that must wait", new.beat(s).await?, 0)
    })?;
    s.ok("an instance id alone", waiting.leave()).await?;
    eventually!(
        s,
        "the partitions of a member that must wait, and the group's state",
        (new.beat(s).await?, &*s.describe_consumers().await?.group_state),
        (0, "Reconciling")
    );
    // Version 1 adds the owned partitions, in the form of an assignment without its version and user data.
    let (metadata, owned) = (&mut classic.join.protocols[0].metadata, &classic.assignment);
    *metadata = [&[0, 1], &metadata[2..], &owned[2..owned.len() - 4]].concat().into();
    classic.join(s).await?;
    same("the partitions that a classic member keeps", s.classic_partitions(&classic).await?, Some(1))?;
    same("a partition that is not revoked yet", new.beat(s).await?, 0)?;
    s.gets("a classic member that must revoke", classic.heartbeat(), REJOIN).await?;
    classic = classic.with(&["range"]);
    s.share_with(&mut classic, &mut new).await?;
    s.ok("a classic member", classic.leave()).await?;
    s.settle(&mut [&mut new], &[2]).await?;

    classic = Member::new(s, None);
    classic.join(s).await?;
    eventually!(s, "the partitions that a member keeps", new.beat(s).await?, 1);
    classic.join(s).await?;
    same(
        "the partitions of a classic member that must wait",
        s.classic_partitions(&classic).await?,
        Some(0),
    )?;
    s.ok("a classic member that must wait", classic.heartbeat()).await?;
    new.owned.clone_from(&new.assigned);
    new.beat(s).await?;
    s.gets("a classic member whose partition is free", classic.heartbeat(), REJOIN).await.map(drop)
}

/// `range` gives a member the same partitions of each topic. `uniform` balances unequal subscriptions.
pub(super) async fn assignors(s: &mut Script) -> Step {
    s.create_consumer_group(6).await?;
    let mut second = s.other("second");
    second.create_partitions(6).await?;
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|id| {
        let mut member = Consumer::new(s, id);
        member.join.server_assignor = Some("range".into());
        member.join.subscribed_topic_names = Some(vec![s.name.clone(), second.name.clone()]);
        member
    });
    s.settle(&mut [&mut a, &mut b, &mut c], &[4, 4, 4]).await?;
    for member in [&a, &b, &c] {
        let indexes: BTreeSet<i32> = member.owned.iter().map(|it| it.1).collect();
        same("how many partition numbers a member has", indexes.len(), 2)?;
    }
    s.ok("leaving", c.bare(LEAVE)).await?;
    a.join.subscribed_topic_names = Some(vec![s.name.clone()]);
    a.send(s, a.full()).await?;
    s.settle(&mut [&mut a, &mut b], &[3, 9]).await?;
    for member in [&mut a, &mut b] {
        member.join.server_assignor = Some("uniform".into());
        member.send(s, member.full()).await?;
    }
    // A new assignor alone need not start a rebalance. A third owner would leave Kafka more than one balanced result.
    c = Consumer::new(s, "d");
    c.join.subscribed_topic_names = Some(vec![s.other("missing").name]);
    s.settle(&mut [&mut a, &mut b, &mut c], &[6, 6, 0]).await?;
    same("whether a member has only its own topic", a.owned.iter().all(|it| it.0 == s.partition.id), true)
}

/// Classic members join, replace each other, expire and leave in a group that keeps the consumer protocol.
pub(super) async fn classic_members(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let mut new = Consumer::new(s, "");
    s.version = Some(0);
    let given = s.ok("no member id in version 0", new.full()).await?;
    same(
        "whether the coordinator gives a member id",
        given.member_id.as_deref().is_some_and(|id| !id.is_empty()),
        true,
    )?;
    (new.join.member_id, new.epoch) = (given.member_id.unwrap_or_default(), given.member_epoch);
    new.send(s, new.full()).await?;
    s.settle(&mut [&mut new], &[2]).await?;
    s.version = Some(8);
    s.gets("a version without member epochs", new.commit(s, new.epoch), ErrorCode::UNSUPPORTED_VERSION)
        .await?;

    let mut classic = Member::new(s, Some("instance"));
    s.share_with(&mut classic, &mut new).await?;
    let other = classic.clone().with(&["other"]);
    s.gets("another protocol", other.sync(&[]), ErrorCode::INCONSISTENT_GROUP_PROTOCOL).await?;
    let mut stranger = Member::new(s, Some("stranger")).with(&["other"]);
    s.gets("no common protocol", stranger.join.clone(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL).await?;
    stranger = stranger.with(&["range"]);
    stranger.join.protocol_type = "connect".into();
    s.gets("another protocol type", stranger.join, ErrorCode::INCONSISTENT_GROUP_PROTOCOL).await?;
    let old = std::mem::replace(&mut classic, Member::new(s, Some("instance")));
    s.share_with(&mut classic, &mut new).await?;
    s.gets("a replaced member", old.heartbeat(), ErrorCode::FENCED_INSTANCE_ID).await?;
    s.ok("a classic member", classic.leave()).await?;
    s.settle(&mut [&mut new], &[2]).await?;

    let mut silent = Member::new(s, Some("silent"));
    silent.join.session_timeout_ms = SHORT_MS.into();
    silent.join(s).await?;
    eventually!(s, "the members after a classic session", s.describe_consumers().await?.members.len(), 1);
    s.settle(&mut [&mut new], &[2]).await
}

pub(super) async fn full_group(s: &mut Script) -> Step {
    s.needs_setting(GROUP_SIZE)?;
    s.create_consumer_group(1).await?;
    let mut members: Vec<_> =
        (0..MEMBERS_MAX).map(|number| Consumer::new(s, &format!("m{number}"))).collect();
    for member in &mut members {
        member.beat(s).await?;
    }
    let mut last = Consumer::new(s, "last");
    s.gets("a full group", last.full(), FULL).await?;
    s.gets("a full group", Member::new(s, Some("instance")).join, FULL).await?;
    members[0].beat(s).await?;
    s.ok("leaving", members[1].bare(LEAVE)).await?;
    last.beat(s).await.map(drop)
}
