//! Scripts that compare whole responses about groups, in each version.

use std::net::IpAddr;

use highwater_wire::messages::consumer_group_describe::response as consumers;
use highwater_wire::messages::describe_groups::response::{DescribedGroup, DescribedGroupMember};
use highwater_wire::messages::join_group::response::JoinGroupResponseMember;
use highwater_wire::messages::list_groups::response::ListedGroup;
use highwater_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest as Heartbeat, DescribeGroupsRequest,
    JoinGroupRequest, JoinGroupResponse, ListGroupsRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::consumer_groups::{Consumer, in_order};
use super::group_codes::UNKNOWN;
use super::groups::Member;
use super::script::Script;
use crate::application::consumer_protocol;
use crate::workload::kafka::consumer_members::LEAVE_STATIC;
use crate::workload::scripts::{Stage, Step, same, sorted};

/// Read, Delete, Describe, DescribeConfigs and AlterConfigs.
const OPERATIONS: i32 = (1 << 3) | (1 << 6) | (1 << 8) | (1 << 10) | (1 << 11);

/// Returns a member's host, which must be an address after a slash.
fn host(found: Option<&Str>) -> Step<Str> {
    let address = found.and_then(|it| it.split_once('/')).and_then(|it| it.1.parse::<IpAddr>().ok());
    same("whether a member's host is an address", address.is_some(), true)?;
    Ok(found.cloned().unwrap_or_default())
}

/// LeaveGroup must answer each of these member ids and instance ids in its place.
async fn leave_each(s: &mut Script, cases: &[(&str, Option<&str>, ErrorCode)]) -> Step {
    let mut request = Member::new(s, None).leave();
    request.members.clear();
    for &(id, instance, _) in cases {
        let mut member = Member::new(s, instance);
        member.join.member_id = id.into();
        request.members.extend(member.leave().members);
    }
    s.version = Some(3);
    let left = s.whole("several members", request).await?.members;
    let found =
        left.iter().map(|it| (&*it.member_id, it.group_instance_id.as_deref(), ErrorCode(it.error_code)));
    same("the results of LeaveGroup", found.collect(), cases.to_vec())
}

/// The only member is in this state.
async fn check_description(s: &mut Script, member: &Member, version: i16, state: &'static str) -> Step<Str> {
    let (is_stable, include_authorized_operations) = (state == "Stable", version % 2 == 1);
    s.version = Some(version);
    let found = s
        .ok("a group", DescribeGroupsRequest { include_authorized_operations, ..s.describe_group() })
        .await?;
    let first = found.members.first();
    let client_host = host(first.map(|it| &it.client_host))?;
    // Kafka keeps the last assignment during a rebalance.
    let kept = first.filter(|_| !is_stable).map(|it| it.member_assignment.clone());
    let expected = DescribedGroup {
        group_id: s.name.clone(),
        group_state: state.into(),
        protocol_type: "consumer".into(),
        protocol_data: if is_stable { "range" } else { "" }.into(),
        members: vec![DescribedGroupMember {
            member_id: member.join.member_id.clone(),
            group_instance_id: member.join.group_instance_id.clone().filter(|_| version >= 4),
            client_id: s.client.name.as_str().into(),
            client_host: client_host.clone(),
            member_metadata: if is_stable {
                member.join.protocols[0].metadata.clone()
            } else {
                Default::default()
            },
            member_assignment: kept.unwrap_or_else(|| member.assignment.clone()),
        }],
        authorized_operations: if include_authorized_operations && version >= 3 {
            OPERATIONS
        } else {
            i32::MIN
        },
        ..Default::default()
    };
    same("the group's description", found, expected).map(|()| client_host)
}

/// One member goes through a rebalance in each version.
pub(super) async fn classic_versions(s: &mut Script) -> Step {
    s.create_group(2).await?;
    let strangers = [("a", None, UNKNOWN), ("", Some("b"), UNKNOWN), ("", None, UNKNOWN)];
    let mut missing = s.other("missing");
    missing.offsets().await?;
    leave_each(&mut missing, &strangers).await?;
    let mut member = Member::new(s, Some("instance"));
    member.join_alone(s).await?;
    let id = member.join.member_id.clone();
    for version in 0..=9 {
        let since = |first: i16, text: &str| (version >= first).then(|| Str::from(text));
        let stranger = JoinGroupRequest { member_id: "stranger".into(), ..Member::second(s).join };
        s.version = Some(version);
        let expected = JoinGroupResponse {
            error_code: UNKNOWN.0,
            protocol_name: (version < 7).then(Str::default),
            member_id: "stranger".into(),
            ..Default::default()
        };
        same("a refused join", s.gets("a stranger", stranger, UNKNOWN).await?, expected)?;
        let expected = JoinGroupResponse {
            generation_id: member.generation.wrapping_add(1),
            protocol_type: since(7, "consumer"),
            protocol_name: Some("range".into()),
            leader: id.clone(),
            member_id: id.clone(),
            members: vec![JoinGroupResponseMember {
                member_id: id.clone(),
                group_instance_id: since(5, "instance"),
                metadata: member.join.protocols[0].metadata.clone(),
            }],
            ..Default::default()
        };
        s.version = Some(version);
        same("the leader's join", member.join(s).await?, expected)?;
        check_description(s, &member, version.min(6), "CompletingRebalance").await?;
        member.assignment = consumer_protocol(&[&s.name], Some(&[i32::from(version % 2)]));
        s.version = Some(version.min(5));
        let synced = s.ok("the leader", member.sync(&[&member])).await?;
        same(
            "the protocol and assignment",
            (synced.protocol_type, synced.protocol_name, &synced.assignment),
            (since(5, "consumer"), since(5, "range"), &member.assignment),
        )?;
        s.version = Some(version.min(4));
        s.ok("a member", member.heartbeat()).await?;
        check_description(s, &member, version.min(6), "Stable").await?;
        let request = ListGroupsRequest {
            states_filter: vec!["Empty".into(), " sTABLE ".into()],
            types_filter: vec!["other".into(), "CLASSIC".into()],
        };
        s.version = Some(version.min(5));
        let mut listed = s.ok("filters in another case", request).await?.groups;
        listed.retain(|it| it.group_id == s.name);
        let expected = ListedGroup {
            group_id: s.name.clone(),
            protocol_type: "consumer".into(),
            group_state: since(4, "Stable").unwrap_or_default(),
            group_type: since(5, "classic").unwrap_or_default(),
        };
        same("the listed group", listed, vec![expected])?;
    }
    let before = check_description(s, &member, 6, "Stable").await?;
    s.await_coordinator(Stage::Restarted).await?;
    same("a member's host", check_description(s, &member, 5, "Stable").await?, before)?;
    let instance = Some("instance");
    leave_each(s, &strangers).await?;
    leave_each(
        s,
        &[
            ("a", instance, ErrorCode::FENCED_INSTANCE_ID),
            ("", instance, ErrorCode::NONE),
            (&id, None, UNKNOWN),
        ],
    )
    .await?;
    let group = s.ok("an empty group", s.describe_group()).await?;
    same(
        "an empty group's state and protocol",
        [&*group.group_state, &group.protocol_type, &group.protocol_data],
        ["Empty", "consumer", ""],
    )?;
    s.version = Some(4);
    s.gets("the first version with known ids", Member::second(s).join, ErrorCode::MEMBER_ID_REQUIRED)
        .await
        .map(drop)
}

/// The only member of a group in this epoch has both partitions.
async fn check_consumer(s: &mut Script, member: &Consumer, member_epoch: i32) -> Step {
    // This waits until what the coordinator has written is committed.
    s.offsets().await?;
    for version in [0, 1] {
        let request = ConsumerGroupDescribeRequest {
            include_authorized_operations: version == 0,
            ..s.describe_consumer_group()
        };
        s.version = Some(version);
        let found = in_order(s.ok("a group", request).await?);
        let topic = consumers::TopicPartitions {
            topic_id: s.partition.id,
            topic_name: s.name.clone(),
            partitions: vec![0, 1],
        };
        let assignment = consumers::Assignment { topic_partitions: vec![topic] };
        let expected = consumers::DescribedGroup {
            group_id: s.name.clone(),
            group_state: if member_epoch == member.epoch { "Stable" } else { "Reconciling" }.into(),
            group_epoch: member.epoch,
            assignment_epoch: member.epoch,
            assignor_name: "range".into(),
            members: vec![consumers::Member {
                member_id: member.join.member_id.clone(),
                instance_id: member.join.instance_id.clone(),
                rack_id: member.join.rack_id.clone(),
                member_epoch,
                client_id: s.client.name.as_str().into(),
                client_host: host(found.members.first().map(|it| &it.client_host))?,
                subscribed_topic_names: vec![s.name.clone()],
                subscribed_topic_regex: Some(Str::default()),
                assignment: assignment.clone(),
                target_assignment: assignment,
                member_type: if version == 0 { -1 } else { 1 },
            }],
            authorized_operations: if version == 0 { OPERATIONS } else { i32::MIN },
            ..Default::default()
        };
        same("the group's description", found, expected)?;
    }
    Ok(())
}

/// What a heartbeat leaves out stays, and only a full one gets the assignment again. A static member returns under its own id.
pub(super) async fn consumer_fields(s: &mut Script) -> Step {
    s.create_consumer_group(2).await?;
    let mut member = Consumer::new(s, "a");
    (member.join.instance_id, member.join.server_assignor) = (Some("instance".into()), Some("range".into()));
    s.settle(&mut [&mut member], &[2]).await?;
    for (stage, rack) in [(Stage::Healthy, "one"), (Stage::Restarted, "another")] {
        s.await_stage(stage).await?;
        check_consumer(s, &member, member.epoch).await?;
        // The member's next heartbeats return to an older connection.
        s.fork().ok("a newer connection", member.full()).await?;
        member.join.rack_id = Some(rack.into());
        for (step, request, has_assignment) in [
            ("all fields", member.full(), true),
            ("no rebalance timeout", Heartbeat { rebalance_timeout_ms: -1, ..member.full() }, false),
            ("no subscription", Heartbeat { subscribed_topic_names: None, ..member.full() }, false),
            ("no partitions", Heartbeat { topic_partitions: None, ..member.full() }, false),
            ("no field", Heartbeat { instance_id: None, ..member.bare(member.epoch) }, false),
        ] {
            let found = s.ok(step, request).await?;
            same(
                &format!("the id and epoch for {step}, and whether there is an assignment"),
                (found.member_id.as_deref(), found.member_epoch, found.assignment.is_some()),
                (Some("a"), member.epoch, has_assignment),
            )?;
        }
        let mut request = s.fetch_offset(false);
        request.groups[0].member_epoch = member.epoch;
        // Kafka 4.3.1 gives UNKNOWN_SERVER_ERROR.
        let (code, _) = s.ask("an epoch without a member id", request, UNKNOWN).await?;
        same("whether an epoch without a member id is refused", code.is_error(), true)?;
        let left = s.ok("leaving for a while", member.bare(LEAVE_STATIC)).await?;
        same("the id of a member that leaves", left.member_id.as_deref(), Some("a"))?;
        check_consumer(s, &member, LEAVE_STATIC).await?;
        let before = member.clone();
        member.assigned.clear();
        member.send(s, member.join.clone()).await?;
        same("what a member returns to", (member.epoch, &member.assigned), (before.epoch, &before.assigned))?;
        check_consumer(s, &member, member.epoch).await?;
    }
    let instance = Some("instance");
    leave_each(
        s,
        &[
            ("b", None, UNKNOWN),
            ("b", instance, ErrorCode::FENCED_INSTANCE_ID),
            ("", instance, ErrorCode::NONE),
        ],
    )
    .await?;
    let group = s.describe_consumers().await?;
    same(
        "an empty group's state, epoch and assignor",
        (&*group.group_state, group.group_epoch, &*group.assignor_name),
        ("Empty", member.epoch.wrapping_add(1), "uniform"),
    )
}

/// A classic member of a consumer group gets its assignment in the version of its subscription, or in the last one known.
pub(super) async fn subscription_versions(s: &mut Script) -> Step {
    s.create_consumer_group(1).await?;
    s.settle(&mut [&mut Consumer::new(s, "new")], &[1]).await?;
    let mut classic = Member::new(s, None).with(&["other"]);
    // The owned partitions, the generation, the rack, and a future field.
    let added: [&[u8]; 4] = [&[0; 4], &[255; 4], b"\0\x04rack", &[7]];
    let base = consumer_protocol(&["absent"], None);
    for version in 0..=4 {
        let metadata = [&[0, version], &base[2..], &added[..version.into()].concat()].concat();
        classic.join.protocols[0].metadata = metadata.into();
        // The first join needs no known id in this version.
        s.version = (version == 0).then_some(3);
        let joined = classic.join(s).await?;
        same(
            "a classic member's protocol, leader and list",
            (
                joined.protocol_type.as_deref(),
                joined.protocol_name.as_deref(),
                &*joined.leader,
                joined.members.len(),
            ),
            ((version > 0).then_some("consumer"), Some("other"), "", 0),
        )?;
        let synced = s.ok("a classic member", classic.sync(&[])).await?;
        same(
            "a classic member's protocol and assignment",
            (synced.protocol_type.as_deref(), synced.protocol_name.as_deref(), &synced.assignment[..]),
            (Some("consumer"), Some("other"), &[0, version.min(3), 0, 0, 0, 0, 255, 255, 255, 255]),
        )?;
        s.offsets().await?;
        let members = s.describe_consumers().await?.members;
        let found = members.iter().find(|it| it.member_id == classic.join.member_id);
        host(found.map(|it| &it.client_host))?;
        same(
            "a classic member's epoch, rack, client and topics",
            found.map(|it| {
                (it.member_epoch, it.rack_id.as_deref(), &*it.client_id, it.subscribed_topic_names.clone())
            }),
            Some((
                classic.generation,
                (version >= 3).then_some("rack"),
                s.client.name.as_str(),
                vec!["absent".into()],
            )),
        )?;
    }
    Ok(())
}

/// OffsetFetch and OffsetDelete name a missing topic, one that is subscribed, and one that is not.
pub(super) async fn offset_lists(s: &mut Script) -> Step {
    const INDEXES: [i32; 3] = [2, 0, 1];
    s.create_group(2).await?;
    let (mut missing, mut unread) = (s.other("missing"), s.other("unread"));
    (missing.partition.name, missing.partition.id) = (missing.name.clone(), Uuid(s.partition.id.0 ^ 1));
    unread.create_partitions(2).await?;
    unread.name = s.name.clone();
    let mut request = unread.commit_each(&[(0, -2, ""), (1, i64::MAX, "m")]);
    request.topics[0].partitions[0].committed_metadata = None;
    s.ok("a negative offset without metadata", request).await?;
    let step = "2,049 characters of two UTF-16 units";
    s.gets(step, s.commit(2, &"𝄞".repeat(2049)), ErrorCode::OFFSET_METADATA_TOO_LARGE).await?;
    let mut member = Member::new(s, None);
    member.join_alone(s).await?;

    let (mut fetch, mut delete) = (s.fetch_all_offsets(), s.delete_offset());
    delete.topics.clear();
    for topic in [&missing, &*s, &unread] {
        let (mut one, mut deleted) = (topic.fetch_offset(false), topic.delete_offset().topics);
        one.topics.iter_mut().flatten().for_each(|it| it.partition_indexes = INDEXES.into());
        one.groups[0].topics.iter_mut().flatten().for_each(|it| it.partition_indexes = INDEXES.into());
        fetch.topics.get_or_insert_default().extend(one.topics.into_iter().flatten());
        fetch.groups[0]
            .topics
            .get_or_insert_default()
            .extend(one.groups[0].topics.take().into_iter().flatten());
        deleted[0].partitions = vec![deleted[0].partitions[0].clone(); 3];
        deleted[0].partitions.iter_mut().zip(INDEXES).for_each(|(it, index)| it.partition_index = index);
        delete.topics.extend(deleted);
    }
    let topics = [&missing, &*s, &unread].map(|it| (it.partition.name.clone(), it.partition.id));
    let place = |name: &Str, id: Uuid| topics.iter().position(|it| it.0 == *name || it.1 == id);
    let all = || (0..3).flat_map(|topic| (0..3).map(move |index| (topic, index)));
    s.await_coordinator(Stage::Restarted).await?;
    for version in 1..=10 {
        macro_rules! offsets {
            ($topic:ident, $id:expr) => {
                $topic.partitions.iter().map(|it| {
                    let value = (it.committed_offset, it.committed_leader_epoch, it.metadata.as_deref());
                    (place(&$topic.name, $id), it.partition_index, ErrorCode(it.error_code), value)
                })
            };
        }
        s.version = Some(version);
        let response = s.whole("three topics", fetch.clone()).await?;
        let new = || response.groups.iter().flat_map(|group| &group.topics);
        let old = response.topics.iter().flat_map(|topic| offsets!(topic, Uuid::default()));
        let mut found: Vec<_> = old.chain(new().flat_map(|topic| offsets!(topic, topic.topic_id))).collect();
        found.sort_by_key(|it| (it.0, it.1));
        let (has_ids, epoch) = (new().any(|it| it.name.is_empty()), if version < 5 { -1 } else { 0 });
        let expected = all().map(|(topic, index)| {
            let value = match (topic, index) {
                (1, 0) => (1, epoch, Some("")),
                (2, 0) => (-2, epoch, Some("")),
                (2, 1) => (i64::MAX, epoch, Some("m")),
                _ => (-1, -1, Some("")),
            };
            let code = if has_ids && topic == 0 { ErrorCode::UNKNOWN_TOPIC_ID } else { ErrorCode::NONE };
            (Some(topic), index, code, value)
        });
        same("the offsets of three topics", found, expected.collect())?;
    }
    let deleted = s.whole("three topics", delete).await?.topics;
    let found = deleted.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|it| (place(&topic.name, Uuid::default()), it.partition_index, it.error_code))
    });
    let expected = all().map(|(topic, index)| {
        let code = match (topic, index) {
            (0, _) | (_, 2) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            (1, _) => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
            _ => ErrorCode::NONE,
        };
        (Some(topic), index, code.0)
    });
    same("the results of OffsetDelete", sorted(found), expected.collect())?;
    same("the offsets that are left", s.offsets().await?, vec![1])
}
