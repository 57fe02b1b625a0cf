//! Scripts about requests to groups that are invalid, or that reach the wrong node.

use highwater_wire::messages::{
    ConsumerGroupHeartbeatRequest as Heartbeat, JoinGroupRequest, OffsetCommitRequest, SyncGroupRequest,
    TxnOffsetCommitRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::consumer_groups::Consumer;
use super::group_codes::{INCONSISTENT, NOT_FOUND, UNKNOWN};
use super::groups::Member;
use super::requests::Request;
use super::script::{LONG_MS, Script, needs};
use super::transactions::Producer;
use crate::application::consumer_protocol;
use crate::workload::kafka::commits::GROUP_KEY;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Stage, Step, same};

/// The longest string of Kafka's protocol, also in flexible versions.
const STRING_MAX: usize = i16::MAX as usize;

async fn all_refuse<R: Request>(s: &mut Script, step: &str, request: R, code: ErrorCode) -> Step {
    let version = s.version;
    for node in s.client.shared.context.nodes() {
        (s.node, s.version) = (Some(node), version);
        s.gets(step, request.clone(), code).await?;
    }
    Ok(())
}

/// Any node refuses some of them. The empty group id serves only for offsets.
pub(super) async fn invalid_group_requests(s: &mut Script) -> Step {
    s.needs_setting("group.min.session.timeout.ms")?;
    s.create_group(1).await?;
    let mut stranger = Member::new(s, None);
    let join = JoinGroupRequest { protocol_type: "".into(), ..stranger.join.clone() };
    s.gets("no protocol type", join, INCONSISTENT).await?;
    stranger.join.member_id = "stranger".into();
    let invalid = ErrorCode::INVALID_SESSION_TIMEOUT;
    for (session_timeout_ms, code) in
        [(-1, invalid), (499, invalid), (500, UNKNOWN), (1_800_000, UNKNOWN), (1_800_001, invalid)]
    {
        let join = JoinGroupRequest { session_timeout_ms, ..stranger.join.clone() };
        s.gets(&format!("a session of {session_timeout_ms} ms"), join, code).await?;
    }
    let sync = stranger.sync(&[]);
    s.gets("an empty group", sync.clone(), UNKNOWN).await?;
    all_refuse(s, "no protocol type", SyncGroupRequest { protocol_type: None, ..sync.clone() }, INCONSISTENT)
        .await?;
    all_refuse(s, "no protocol", SyncGroupRequest { protocol_name: None, ..sync }, INCONSISTENT).await?;
    let mut join = Member::new(s, None).join;
    join.member_id = s.gets("a new member", join.clone(), ErrorCode::MEMBER_ID_REQUIRED).await?.member_id;
    join.group_instance_id = Some("instance".into());
    let (code, _) = s.ask("an instance with a dynamic member's id", join, ErrorCode::NONE).await?;
    same("whether an instance with a dynamic member's id is refused", code.is_error(), true)?;

    let mut unnamed = s.fork();
    unnamed.name = "".into();
    unnamed.ok("the empty group id", unnamed.commit(2, "m")).await?;
    let found = unnamed.ok("the empty group id", unnamed.fetch_offset(true)).await?;
    same("the offset of the empty group id", found, vec![(0, 2, 0, "m".to_owned())])?;
    unnamed.gets("the empty group id", unnamed.delete_offset(), ErrorCode::INVALID_GROUP_ID).await?;
    unnamed.ok("the empty group id", unnamed.delete_group()).await?;
    needs(s.client.shared.support().consumer_protocol, "ConsumerGroupHeartbeat")?;
    all_refuse(s, "the empty group id", unnamed.describe_consumer_group(), ErrorCode::INVALID_GROUP_ID)
        .await?;
    let new = Consumer::new(s, "new");
    for blank in ["", " "] {
        for (step, version, request) in [
            ("a blank group id", 1, Heartbeat { group_id: blank.into(), ..new.full() }),
            ("a blank member id", 1, Heartbeat { member_id: blank.into(), ..new.full() }),
            ("a blank instance id", 1, Heartbeat { instance_id: Some(blank.into()), ..new.full() }),
            ("a blank rack", 1, Heartbeat { rack_id: Some(blank.into()), ..new.full() }),
            ("a blank id that stays", 0, Heartbeat { member_id: blank.into(), ..new.bare(1) }),
            ("a blank id that leaves", 0, Heartbeat { member_id: blank.into(), ..new.bare(LEAVE) }),
        ] {
            s.version = Some(version);
            all_refuse(s, step, request, ErrorCode::INVALID_REQUEST).await?;
        }
    }
    let request = Heartbeat { server_assignor: Some("Range".into()), ..new.bare(1) };
    all_refuse(s, "an unknown assignor", request, ErrorCode::UNSUPPORTED_ASSIGNOR).await?;

    // What is refused creates no group.
    let mut missing = s.other("missing");
    let join =
        JoinGroupRequest { member_id: "stranger".into(), ..Member::new(&missing, None).with(&[]).join };
    missing.gets("no such group, and no protocols", join, UNKNOWN).await?;
    let new = Consumer::new(&missing, "new");
    for epoch in [1, LEAVE] {
        missing.gets("no such group", new.bare(epoch), NOT_FOUND).await?;
    }
    missing.gets("no such group", missing.describe_consumer_group(), NOT_FOUND).await?;
    missing.gets("no such group", missing.describe_group(), NOT_FOUND).await.map(drop)
}

pub(super) async fn wrong_group_coordinator(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut member = Member::new(s, None);
    member.join_alone(s).await?;
    s.await_coordinator(Stage::Restarted).await?;
    let coordinator = s.coordinator_id(GROUP_KEY).await?;
    let mut others = s.client.shared.context.nodes();
    others.retain(|node| s.id_of(*node) != coordinator);
    for node in others {
        macro_rules! refuses {
            ($($request:expr),*) => {$(
                s.node = Some(node);
                s.gets("another node", $request, ErrorCode::NOT_COORDINATOR).await?;
            )*};
        }
        refuses!(
            member.join.clone(),
            member.sync(&[]),
            member.heartbeat(),
            member.leave(),
            s.delete_offset()
        );
        s.version = Some(2);
        refuses!(member.leave());
        s.version = Some(5);
        refuses!(s.describe_group());
        if s.client.shared.support().consumer_protocol {
            refuses!(s.first_heartbeat(), s.describe_consumer_group());
        }
    }
    s.has_members(&[&member]).await
}

/// Such a member may read any topic, and its group cannot be upgraded.
pub(super) async fn unreadable_subscription(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut member = Member::new(s, None);
    // What it read in the last generation no longer counts.
    for metadata in [consumer_protocol(&["absent"], None), vec![0; 3].into()] {
        member.join.protocols[0].metadata = metadata;
        member.join_alone(s).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("an unknown subscription", s.delete_offset(), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).await?;
        if s.client.shared.support().consumer_protocol {
            s.gets("an unknown subscription", s.first_heartbeat(), NOT_FOUND).await?;
        }
        member.take_assignment(s, &[]).await?;
    }
    s.ok("the last member", member.leave()).await?;
    s.ok("an empty group", s.delete_offset()).await
}

/// A name may have 32,767 bytes. A longer one fits no record, so it gets an error or ends the connection.
pub(super) async fn long_names(s: &mut Script) -> Step {
    async fn fails<R: Request>(s: &mut Script, field: &str, request: R) -> Step {
        let step = format!("whether {:?} succeeds with too long {field}", R::API_KEY);
        for node in s.client.nodes() {
            let found = s.once(node, request.clone(), LONG_MS).await?;
            same(&step, matches!(found, Some((ErrorCode::NONE, _))), false)?;
        }
        Ok(())
    }
    let (longest, long) = (Str::from("n".repeat(STRING_MAX)), || Str::from("n".repeat(STRING_MAX + 1)));
    s.create_consumer_group(1).await?;
    let mut classic = s.other_group("classic").await?;
    let join = || Member::new(&classic, Some("instance")).join;
    let mut protocol = join();
    protocol.protocols[0].name = long();
    for (field, request) in [
        ("a group id", JoinGroupRequest { group_id: long(), ..join() }),
        ("an instance id", JoinGroupRequest { group_instance_id: Some(long()), ..join() }),
        ("a protocol type", JoinGroupRequest { protocol_type: long(), ..join() }),
        ("a protocol", protocol),
    ] {
        fails(s, field, request).await?;
    }
    // A member id is somewhat longer than its instance id.
    let mut member = Member::new(&classic, Some(&"n".repeat(32_000)));
    member.join.protocols[0].name = longest.clone();
    member.join_alone(&mut classic).await?;
    classic.ok("the last member", member.leave()).await?;

    let (mut first, new) = (Consumer::new(s, "first"), Consumer::new(s, "new"));
    first.join.rack_id = Some(longest);
    first.beat(s).await?;
    for (field, request) in [
        ("a rack", Heartbeat { rack_id: Some(long()), ..new.full() }),
        ("a topic", Heartbeat { subscribed_topic_names: Some(vec![long()]), ..new.full() }),
        ("a member id", Heartbeat { member_id: long(), ..new.full() }),
    ] {
        fails(s, field, request).await?;
    }
    let request = JoinGroupRequest { member_id: long(), ..Member::new(s, None).join };
    fails(s, "a member id", request).await?;
    let request = OffsetCommitRequest { group_id: long(), ..s.commit(2, "") };
    fails(s, "a group id", request).await?;
    same("the members after names that are too long", s.describe_consumers().await?.members.len(), 1)?;

    let mut producer = Producer::newest(s).await?;
    s.ok("an offset", producer.commit(s, 2)).await?;
    let request = TxnOffsetCommitRequest { group_id: long(), ..producer.commit(s, 3) };
    fails(s, "a group id", request).await?;
    producer.end(s, false).await.map(drop)
}
