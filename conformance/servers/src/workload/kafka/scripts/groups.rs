//! Scripts about groups with the classic protocol.

use bytes::Bytes;
use highwater_wire::messages::join_group::request::JoinGroupRequestProtocol;
use highwater_wire::messages::leave_group::request::MemberIdentity;
use highwater_wire::messages::sync_group::request::SyncGroupRequestAssignment;
use highwater_wire::messages::{
    DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    ListGroupsRequest, OffsetCommitRequest, SyncGroupRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::offsets::WITH_RETENTION;
use super::script::{LONG_MS, Script};
use crate::application::{PROTOCOL_TYPE, consumer_protocol};
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, sorted};

/// A timeout that a script waits for.
pub(super) const SHORT_MS: u16 = 1500;

pub(super) const PREPARING: &str = "PreparingRebalance";

/// Sticky assignors and Kafka Streams keep their state in a subscription's user data.
const USER_DATA: &[u8] = b"\xff\0\x80\x01";

/// A subscription of [`consumer_protocol`], which ends with empty user data, with this instead.
pub(super) fn with_user_data(subscription: &[u8], data: &[u8]) -> Bytes {
    let head = &subscription[..subscription.len() - size_of::<i32>()];
    [head, &(data.len() as i32).to_be_bytes(), data].concat().into()
}

#[derive(Clone)]
pub(super) struct Member {
    /// Has its ids, its timeouts and its protocols.
    pub(super) join: JoinGroupRequest,
    pub(super) generation: i32,
    /// What the group's leader gives it.
    pub(super) assignment: Bytes,
    topic: Str,
}

impl Member {
    /// It subscribes to the script's topic, and gets the first two partitions.
    pub(super) fn new(s: &Script, instance: Option<&str>) -> Self {
        let join = JoinGroupRequest {
            group_id: s.name.clone(),
            session_timeout_ms: LONG_MS,
            rebalance_timeout_ms: LONG_MS,
            group_instance_id: instance.map(Str::from),
            protocol_type: PROTOCOL_TYPE,
            ..Default::default()
        };
        let topic = s.partition.name.clone();
        Self { join, generation: -1, assignment: consumer_protocol(&[&topic], Some(&[0, 1])), topic }
            .with(&["range"])
    }

    /// One that gets no partition.
    pub(super) fn second(s: &Script) -> Self {
        Self { assignment: consumer_protocol(&[&s.partition.name], Some(&[])), ..Self::new(s, None) }
    }

    pub(super) fn with(mut self, protocols: &[&str]) -> Self {
        let protocol =
            |name: &&str| JoinGroupRequestProtocol { name: (*name).into(), metadata: self.metadata(name) };
        self.join.protocols = protocols.iter().map(protocol).collect();
        self
    }

    /// An absent topic tells the protocols apart.
    fn metadata(&self, protocol: &str) -> Bytes {
        with_user_data(&consumer_protocol(&[&self.topic, protocol], None), USER_DATA)
    }

    fn id(&self) -> Str {
        self.join.member_id.clone()
    }

    pub(super) async fn join(&mut self, s: &mut Script) -> Step<JoinGroupResponse> {
        if self.join.member_id.is_empty() && self.join.group_instance_id.is_none() && s.version.is_none() {
            self.join.member_id =
                s.gets("a new member", self.join.clone(), ErrorCode::MEMBER_ID_REQUIRED).await?.member_id;
        }
        let joined = s.ok("a member", self.join.clone()).await?;
        (self.join.member_id, self.generation) = (joined.member_id.clone(), joined.generation_id);
        Ok(joined)
    }

    pub(super) async fn join_alone(&mut self, s: &mut Script) -> Step {
        let joined = self.join(s).await?;
        same("the only member's leader and members", (joined.leader, joined.members.len()), (self.id(), 1))?;
        self.take_assignment(s, &[&*self]).await
    }

    /// Another member joins, and this one rejoins after a delay. Returns their responses.
    pub(super) async fn join_with(
        &mut self,
        s: &mut Script,
        other: &mut Self,
        delay_ms: u64,
    ) -> Step<(JoinGroupResponse, JoinGroupResponse)> {
        let mut fork = s.fork();
        let rejoin = async {
            s.until("a rebalance", self.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS).await?;
            s.ok("a member that must rejoin", self.commit(s)).await?;
            s.gets("a member that must rejoin", self.sync(&[]), ErrorCode::REBALANCE_IN_PROGRESS).await?;
            sleep_ms(delay_ms).await;
            self.join(s).await
        };
        tokio::try_join!(rejoin, other.join(&mut fork))
    }

    pub(super) fn sync(&self, members: &[&Self]) -> SyncGroupRequest {
        let HeartbeatRequest { group_id, generation_id, member_id, group_instance_id } = self.heartbeat();
        let one =
            |it: &&Self| SyncGroupRequestAssignment { member_id: it.id(), assignment: it.assignment.clone() };
        SyncGroupRequest {
            group_id,
            generation_id,
            member_id,
            group_instance_id,
            protocol_type: Some(PROTOCOL_TYPE),
            protocol_name: self.join.protocols.last().map(|it| it.name.clone()),
            assignments: members.iter().map(one).collect(),
        }
    }

    pub(super) async fn take_assignment(&self, s: &mut Script, members: &[&Self]) -> Step {
        same("the assignment", &s.ok("a member", self.sync(members)).await?.assignment, &self.assignment)
    }

    pub(super) fn heartbeat(&self) -> HeartbeatRequest {
        let JoinGroupRequest { group_id, member_id, group_instance_id, .. } = self.join.clone();
        HeartbeatRequest { group_id, generation_id: self.generation, member_id, group_instance_id }
    }

    pub(super) fn commit(&self, s: &Script) -> OffsetCommitRequest {
        let HeartbeatRequest { generation_id, member_id, group_instance_id, .. } = self.heartbeat();
        OffsetCommitRequest {
            generation_id_or_member_epoch: generation_id,
            member_id,
            group_instance_id,
            ..s.commit(1, "")
        }
    }

    pub(super) fn leave(&self) -> LeaveGroupRequest {
        let HeartbeatRequest { group_id, member_id, group_instance_id, .. } = self.heartbeat();
        LeaveGroupRequest {
            group_id,
            member_id,
            members: vec![MemberIdentity { member_id: self.id(), group_instance_id, reason: None }],
        }
    }

    /// Its heartbeat, its SyncGroup and its commit must get this error code.
    async fn gets(&self, s: &mut Script, step: &str, code: ErrorCode) -> Step {
        s.gets(step, self.commit(s), code).await?;
        s.gets(step, self.heartbeat(), code).await?;
        s.gets(step, self.sync(&[]), code).await.map(drop)
    }
}

impl Script {
    pub(super) fn describe_group(&self) -> DescribeGroupsRequest {
        DescribeGroupsRequest { groups: vec![self.name.clone()], ..Default::default() }
    }

    /// Whether the coordinator lists the group with this type and in this state.
    pub(super) async fn is_listed(&mut self, kind: &str, state: &str) -> Step<bool> {
        let request =
            ListGroupsRequest { types_filter: vec![kind.into()], states_filter: vec![state.into()] };
        Ok(self.ok("a type and a state", request).await?.groups.iter().any(|it| it.group_id == self.name))
    }

    pub(super) async fn await_group(&mut self, state: &'static str, members: usize) -> Step {
        eventually!(
            self,
            "the group's state and size",
            {
                let group = self.ok("a group", self.describe_group()).await?;
                (group.group_state, group.members.len())
            },
            (Str::from_static(state), members)
        );
        Ok(())
    }

    /// The group must be stable with these members.
    pub(super) async fn has_members(&mut self, members: &[&Member]) -> Step {
        for member in members {
            member.gets(self, "a member of a stable group", ErrorCode::NONE).await?;
            member.take_assignment(self, &[]).await?;
        }
        let group = self.ok("a group", self.describe_group()).await?;
        same(
            "the group's state and protocol",
            [&*group.group_state, &group.protocol_type, &group.protocol_data],
            ["Stable", "consumer", "range"],
        )?;
        let found = group.members.into_iter().map(|it| {
            (it.member_id, it.group_instance_id, it.client_id, it.member_metadata, it.member_assignment)
        });
        let client = Str::from(self.client.name.as_str());
        let expected = members.iter().map(|it| {
            (
                it.id(),
                it.join.group_instance_id.clone(),
                client.clone(),
                it.metadata("range"),
                it.assignment.clone(),
            )
        });
        same("the group's members", sorted(found), sorted(expected))
    }
}

pub(super) async fn rebalances(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let (mut first, mut second) = (Member::new(s, None), Member::second(s));
    for version in 0..4 {
        let mut old = first.clone();
        s.version = Some(version);
        old.join_alone(s).await?;
        s.version = Some(version);
        s.ok("the last member", old.leave()).await?;
        s.version = Some(version);
        s.gets("a member that has left", old.leave(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
    }
    first.join_alone(s).await?;
    let join = || second.join.clone();
    let invalid = [
        (
            "a session of 1 ms",
            JoinGroupRequest { session_timeout_ms: 1, ..join() },
            ErrorCode::INVALID_SESSION_TIMEOUT,
        ),
        (
            "an endless session",
            JoinGroupRequest { session_timeout_ms: i32::MAX, ..join() },
            ErrorCode::INVALID_SESSION_TIMEOUT,
        ),
        (
            "an unknown member",
            JoinGroupRequest { member_id: "stranger".into(), ..join() },
            ErrorCode::UNKNOWN_MEMBER_ID,
        ),
        (
            "another protocol type",
            JoinGroupRequest { protocol_type: "connect".into(), ..join() },
            ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        ),
        ("no common protocol", second.clone().with(&["other"]).join, ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
    ];
    for (step, request, code) in invalid {
        s.gets(step, request, code).await?;
    }
    let former = first.clone();
    first = first.with(&["other", "range"]);
    let (leader, follower) = first.join_with(s, &mut second, 0).await?;
    for joined in [&leader, &follower] {
        let found = (joined.generation_id, &joined.leader, joined.protocol_name.as_deref());
        same(
            "the generation, leader and protocol",
            found,
            (former.generation.wrapping_add(1), &first.id(), Some("range")),
        )?;
    }
    let told = sorted(leader.members.into_iter().map(|it| (it.member_id, it.metadata)));
    same("the leader's list", told, sorted([&first, &second].map(|it| (it.id(), it.metadata("range")))))?;
    same("the follower's list", follower.members.len(), 0)?;
    s.gets("a member without an assignment", second.commit(s), ErrorCode::REBALANCE_IN_PROGRESS).await?;
    s.ok("a member without an assignment", second.heartbeat()).await?;
    same("the generation of a repeated join", second.join(s).await?.generation_id, first.generation)?;
    let mut fork = s.fork();
    tokio::try_join!(second.take_assignment(&mut fork, &[]), async {
        sleep_ms(100).await;
        first.take_assignment(s, &[&first, &second]).await
    })?;

    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        let joined = second.join(s).await?;
        same(
            "a follower's needless join",
            (joined.generation_id, joined.leader),
            (first.generation, first.id()),
        )?;
        s.has_members(&[&first, &second]).await?;
        former.gets(s, "an older generation", ErrorCode::ILLEGAL_GENERATION).await?;
        Member { generation: i32::MAX, ..first.clone() }
            .gets(s, "a later generation", ErrorCode::ILLEGAL_GENERATION)
            .await?;
        s.gets(
            "another protocol",
            first.clone().with(&["other"]).sync(&[]),
            ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        )
        .await?;
        s.gets("an outsider", s.commit(1, ""), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        s.gets("a group with members", s.delete_group(), ErrorCode::NON_EMPTY_GROUP).await?;
        s.gets("a subscribed topic", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        eventually!(s, "whether the group is listed", s.is_listed("classic", "Stable").await?, true);
        same(
            "whether other filters match",
            s.is_listed("classic", "Empty").await? || s.is_listed("consumer", "Stable").await?,
            false,
        )?;
    }
    // The leader's join starts a rebalance, also if nothing has changed.
    for _ in 0..2 {
        second.join_with(s, &mut first, 0).await?;
        first.take_assignment(s, &[&first]).await?;
        same("an omitted assignment", s.ok("a member", second.sync(&[])).await?.assignment, Bytes::new())?;
    }
    s.ok("the leader", first.leave()).await?;
    s.gets("the remaining member", second.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS).await?;
    second.join_alone(s).await?;
    first.gets(s, "a member that has left", ErrorCode::UNKNOWN_MEMBER_ID).await?;
    s.ok("the last member", second.leave()).await?;
    s.ok("an outsider of an empty group", s.commit(1, "")).await?;
    s.ok("an empty group", s.delete_group()).await?;
    s.until("a deleted group", s.describe_group(), ErrorCode::GROUP_ID_NOT_FOUND).await
}

/// A new process takes the place of a static member without a rebalance, and fences it (KIP-345, KIP-814).
pub(super) async fn static_member(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let (mut current, mut dynamic) = (Member::new(s, Some("instance")), Member::second(s));
    current.join_alone(s).await?;
    current.join_with(s, &mut dynamic, 0).await?;
    current.take_assignment(s, &[&current, &dynamic]).await?;
    for (stage, version) in [(Stage::Healthy, 8), (Stage::Healthy, 9), (Stage::Restarted, 9)] {
        s.await_stage(stage).await?;
        s.has_members(&[&current, &dynamic]).await?;
        let old = std::mem::replace(&mut current, Member::new(s, Some("instance")));
        s.version = Some(version);
        let joined = current.join(s).await?;
        let expected = (old.generation, if version < 9 { old.id() } else { current.id() }, version == 9);
        same(
            "the successor's generation, leader and skip_assignment",
            (joined.generation_id, joined.leader, joined.skip_assignment),
            expected,
        )?;
        old.gets(s, "a replaced member", ErrorCode::FENCED_INSTANCE_ID).await?;
        s.gets("a replaced member", old.join.clone(), ErrorCode::FENCED_INSTANCE_ID).await?;
        s.gets("a replaced member", old.leave(), ErrorCode::FENCED_INSTANCE_ID).await?;
    }
    s.has_members(&[&current, &dynamic]).await?;
    s.ok("an instance id alone", Member::new(s, Some("instance")).leave()).await?;
    dynamic.join_alone(s).await?;
    current.gets(s, "a removed instance", ErrorCode::UNKNOWN_MEMBER_ID).await?;
    current = Member::new(s, Some("instance"));
    let (joined, _) = dynamic.join_with(s, &mut current, 0).await?;
    same(
        "the instances in the leader's list",
        sorted(joined.members.into_iter().map(|it| it.group_instance_id)),
        vec![None, Some("instance".into())],
    )
}

/// A dynamic member that does not rejoin is removed long before its session ends. A static one stays, until it misses its SyncGroup.
pub(super) async fn rebalance_timeout(s: &mut Script) -> Step {
    s.create_group(1).await?;
    s.await_stage(Stage::Quiet).await?;
    let [mut lasting, mut dynamic, mut new] = [Some("instance"), None, None].map(|instance| {
        let mut member = Member::new(s, instance);
        member.join.rebalance_timeout_ms = SHORT_MS.into();
        member
    });
    s.attempt.set_deadline(SHORT_MS.into());
    lasting.join_alone(s).await?;
    lasting.join_with(s, &mut dynamic, 0).await?;
    lasting.take_assignment(s, &[&lasting, &dynamic]).await?;
    // Its predecessor's SyncGroup counts for a successor.
    lasting.join.member_id = Str::default();
    lasting.join(s).await?;
    dynamic.take_assignment(s, &[]).await?;
    s.attempt.end_deadline();
    sleep_ms(u64::from(SHORT_MS) + 200).await;
    s.has_members(&[&lasting, &dynamic]).await?;

    s.await_stage(Stage::Restarted).await?;
    s.has_members(&[&lasting, &dynamic]).await?;
    let joined = new.join(s).await?;
    same(
        "the members after the timeout",
        sorted(joined.members.into_iter().map(|it| it.member_id)),
        sorted([lasting.id(), new.id()]),
    )?;
    s.until("a leader that never assigns", new.heartbeat(), ErrorCode::UNKNOWN_MEMBER_ID).await
}

/// A session does not end while its member waits for a rebalance, but does so afterwards.
pub(super) async fn session_timeout(s: &mut Script) -> Step {
    s.create_group(1).await?;
    s.await_stage(Stage::Quiet).await?;
    let (mut lasting, mut silent) = (Member::new(s, None), Member::second(s));
    lasting.join_alone(s).await?;
    lasting.join_with(s, &mut silent, 0).await?;
    lasting.take_assignment(s, &[&lasting, &silent]).await?;
    silent = silent.with(&["other", "range"]);
    silent.join.session_timeout_ms = SHORT_MS.into();
    s.attempt.set_deadline(SHORT_MS.into());
    lasting.join_with(s, &mut silent, 0).await?;
    silent = silent.with(&["range"]);
    lasting.take_assignment(s, &[&lasting, &silent]).await?;
    s.attempt.set_deadline(2 * u64::from(SHORT_MS));
    let (joined, _) = lasting.join_with(s, &mut silent, u64::from(SHORT_MS) + 200).await?;
    same("the members after a long rebalance", joined.members.len(), 2)?;
    lasting.take_assignment(s, &[&lasting, &silent]).await?;
    s.attempt.end_deadline();

    s.await_stage(Stage::Restarted).await?;
    s.until("the rebalance after a session has ended", lasting.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS)
        .await?;
    lasting.join_alone(s).await
}

pub(super) async fn missing_group(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut stranger = Member::new(s, None);
    (stranger.join.member_id, stranger.generation) = ("stranger".into(), 1);
    let mut unnamed = s.fork();
    unnamed.name = Str::default();
    for (s, code) in [(&mut *s, ErrorCode::UNKNOWN_MEMBER_ID), (&mut unnamed, ErrorCode::INVALID_GROUP_ID)] {
        stranger.join.group_id = s.name.clone();
        s.gets("no such group", stranger.join.clone(), code).await?;
        s.gets("no such group", stranger.heartbeat(), code).await?;
        s.gets("no such group", stranger.sync(&[]), code).await?;
        s.gets("no such group", stranger.leave(), code).await?;
    }
    let join = Member::new(s, Some("instance")).with(&[]).join;
    s.gets("no protocols", join, ErrorCode::INCONSISTENT_GROUP_PROTOCOL).await?;
    // A group without offsets outlasts its members, until the next check for expired offsets.
    eventually!(
        s,
        "the result of deleting a group that was just left",
        {
            let mut member = Member::new(s, Some("instance"));
            member.join(s).await?;
            s.ok("the last member", member.leave()).await?;
            s.ask("a group without offsets", s.delete_group(), ErrorCode::NONE).await?.0
        },
        ErrorCode::NONE
    );
    Ok(())
}

/// A JoinGroup or SyncGroup that waits gets its response when its member leaves or is replaced, or another rebalance begins.
pub(super) async fn waiting_members(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let (mut leader, mut fork) = (Member::new(s, None), s.fork());
    leader.join_alone(s).await?;
    let mut instance = Member::new(s, Some("instance"));
    let (mut second, mut third) = (instance.clone(), instance.clone());
    instance.join.session_timeout_ms = SHORT_MS.into();
    let mut other = s.fork();
    let mut watcher = s.fork();
    let replaced = async {
        fork.gets("a member that is replaced", instance.join.clone(), ErrorCode::FENCED_INSTANCE_ID).await?;
        // The successor of a new member is no new one, so its session does not end while it waits.
        sleep_ms(u64::from(SHORT_MS) + 200).await;
        watcher.ok("a member that waits", instance.leave()).await
    };
    tokio::try_join!(replaced, async {
        s.await_group(PREPARING, 2).await?;
        other.gets("a member that leaves", instance.join.clone(), ErrorCode::UNKNOWN_MEMBER_ID).await
    })?;
    leader.join_alone(s).await?;

    leader.join_with(s, &mut second, 0).await?;
    s.await_group("CompletingRebalance", 2).await?;
    // Another rebalance releases it, whether its SyncGroup has arrived or not.
    let (step, code) = ("a leader that rejoins", ErrorCode::REBALANCE_IN_PROGRESS);
    leader = leader.with(&["other", "range"]);
    let rejoin = async {
        fork.gets(step, second.sync(&[]), code).await?;
        second.join(&mut fork).await
    };
    tokio::try_join!(rejoin, async {
        sleep_ms(200).await;
        leader.join(s).await
    })?;
    tokio::try_join!(
        fork.gets("a member that is replaced", second.sync(&[]), ErrorCode::FENCED_INSTANCE_ID),
        async {
            sleep_ms(200).await;
            third.join(&mut other).await
        },
        async {
            s.await_group(PREPARING, 2).await?;
            s.ok("the only member that has not rejoined", leader.leave()).await
        }
    )?;
    third.take_assignment(s, &[&third]).await?;
    s.has_members(&[&third]).await
}

/// What starts a rebalance does so before and after the leader has assigned.
pub(super) async fn rebalance_causes(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut leader = Member::new(s, None);
    leader.join_alone(s).await?;
    for is_stable in [false, true] {
        let mut follower = Member::second(s);
        // The longest timeout counts.
        follower.join.rebalance_timeout_ms = 50;
        for (topic, user_data) in [("one", &[][..]), ("another", &[]), ("another", USER_DATA)] {
            follower.join.protocols[0].metadata =
                with_user_data(&consumer_protocol(&[topic], None), user_data);
            let (joined, _) = leader.join_with(s, &mut follower, 150).await?;
            let expected = sorted([&leader, &follower].map(|it| it.join.protocols[0].metadata.clone()));
            for joined in [joined, leader.join(s).await?] {
                same(
                    "the subscriptions",
                    &sorted(joined.members.into_iter().map(|it| it.metadata)),
                    &expected,
                )?;
            }
            if is_stable {
                leader.take_assignment(s, &[&leader, &follower]).await?;
            }
        }
        s.gets("a stranger", Member::new(s, Some("stranger")).leave(), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        s.ok("a group that nobody has left", leader.heartbeat()).await?;
        s.ok("a follower", follower.leave()).await?;
        s.gets("the remaining member", leader.heartbeat(), ErrorCode::REBALANCE_IN_PROGRESS).await?;
        s.gets("a group in a rebalance", s.delete_group(), ErrorCode::NON_EMPTY_GROUP).await?;
        s.gets("a group in a rebalance", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        s.gets("an outsider in a rebalance", s.commit(1, ""), ErrorCode::UNKNOWN_MEMBER_ID).await?;
        leader.join_alone(s).await?;
    }
    s.ok("the last member", leader.leave()).await?;
    let mut old = Member::new(s, Some("instance")).with(&["range", "other"]);
    old.join(s).await?;
    old.clone().with(&["range"]).take_assignment(s, &[&old]).await?;
    let mut new = Member::new(s, Some("instance")).with(&["other"]);
    new.join_alone(s).await?;
    same("whether a successor with another protocol rebalances", new.generation > old.generation, true)
}

/// A group of other clients than consumers, whose members vote on its protocol.
pub(super) async fn other_protocol(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut members = [["a", "b", "c"], ["c", "b", "a"], ["d", "b", "a"]].map(|protocols| {
        let mut member = Member::new(s, Some(protocols[0])).with(&protocols);
        member.join.protocol_type = "connect".into();
        member
    });
    let ([first, second, third], mut forks) = (&mut members, [s.fork(), s.fork()]);
    same("the only member's protocol", first.join(s).await?.protocol_name.as_deref(), Some("a"))?;
    let [one, other] = &mut forks;
    let (joined, ..) = tokio::try_join!(second.join(one), third.join(other), async {
        s.await_group(PREPARING, 3).await?;
        first.join(s).await
    })?;
    let found = (joined.protocol_type.as_deref(), joined.protocol_name.as_deref());
    same("the protocol with the most votes", found, (Some("connect"), Some("b")))?;
    let sync = SyncGroupRequest {
        protocol_type: joined.protocol_type,
        protocol_name: joined.protocol_name,
        ..first.sync(&[])
    };
    s.ok("the leader", sync).await?;
    s.version = Some(WITH_RETENTION);
    let commit = OffsetCommitRequest { retention_time_ms: 1, group_instance_id: None, ..first.commit(s) };
    s.ok("a retention time", commit).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("a group of other clients", s.delete_offset(), ErrorCode::NON_EMPTY_GROUP).await?;
        s.await_group("Stable", 3).await?;
        if s.client.shared.support().consumer_protocol {
            s.gets("a classic group", s.describe_consumer_group(), ErrorCode::GROUP_ID_NOT_FOUND).await?;
            s.gets("a group of other clients", s.first_heartbeat(), ErrorCode::GROUP_ID_NOT_FOUND).await?;
        }
    }
    same("an old offset that other clients may read", s.offsets().await?, vec![1])?;
    s.ok("an offset that keeps the empty group", first.commit(s)).await?;
    let mut all = first.leave();
    all.members.extend(
        [third.leave(), Member::new(s, Some("stranger")).leave(), second.leave()]
            .into_iter()
            .flat_map(|it| it.members),
    );
    let codes: Vec<_> =
        s.whole("four members", all).await?.members.iter().map(|it| ErrorCode(it.error_code)).collect();
    same(
        "the results of LeaveGroup",
        codes,
        vec![ErrorCode::NONE, ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::NONE],
    )?;
    s.await_group("Empty", 0).await
}
