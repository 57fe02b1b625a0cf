//! Formats records of `__consumer_offsets` as JSON, as Kafka does.
//!
//! Fields are in the order of Kafka's schemas. Fields that a version lacks are omitted, as are tagged fields
//! with their default value. The subscriptions and assignments of consumer group members are decoded. Invalid
//! ones, and those of other kinds of group, are shown in Base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use highwater_core::Uuid;
use highwater_core::group::assign::{Assignment, Subscription, TopicPartitions};
use highwater_core::group::{Decoded, GroupMetadataValue, GroupRecord, MemberMetadata, OffsetCommitValue};
use highwater_log::files::uuid;
use serde_json::{Map, Value, json};

/// The protocol type of consumers.
const CONSUMER: &str = "consumer";

/// The highest supported version of the consumer protocol.
const PROTOCOL_HIGHEST: i16 = 3;

/// Formats a record's key as `{"type":…,"data":{…}}` and its payload as `{"version":…,"data":{…}}` or
/// `<DELETE>`.
///
/// # Errors
/// A message, if the record is not recognised.
pub(crate) fn record(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(String, String), String> {
    let decoded = GroupRecord::decode(key, value).map_err(|error| error.to_string())?;
    let (kind, version, record) = match decoded {
        Decoded::Known { key_version, value_version, record } => (key_version, value_version, record),
        Decoded::Unknown { key_version } => {
            return Err(format!("Found a record of the type {key_version}, expected 0 to 2."));
        }
    };
    let (key, value) = match record {
        GroupRecord::OffsetCommit { key, value } => {
            let shown = json!({"group": key.group, "topic": key.topic, "partition": key.partition});
            (shown, value.map(|value| offset(&value, version.unwrap_or_default())))
        }
        GroupRecord::GroupMetadata { group, value } => {
            (json!({ "group": group }), value.map(|value| metadata(&value, version.unwrap_or_default())))
        }
    };
    let payload = match (value, version) {
        (Some(value), Some(version)) => json!({"version": version.to_string(), "data": value}).to_string(),
        _ => "<DELETE>".to_owned(),
    };
    Ok((json!({"type": kind.to_string(), "data": key}).to_string(), payload))
}

fn offset(value: &OffsetCommitValue, version: i16) -> Value {
    let mut data = Map::new();
    data.insert("offset".into(), value.offset.into());
    if version >= 3 {
        data.insert("leaderEpoch".into(), value.leader_epoch.into());
    }
    data.insert("metadata".into(), value.metadata.as_str().into());
    data.insert("commitTimestamp".into(), value.commit_timestamp.into());
    if version == 1 {
        data.insert("expireTimestamp".into(), value.expire_timestamp.into());
    }
    if value.topic_id != Uuid::ZERO {
        data.insert("topicId".into(), uuid::format(value.topic_id).into());
    }
    Value::Object(data)
}

fn metadata(value: &GroupMetadataValue, version: i16) -> Value {
    let mut data = Map::new();
    data.insert("protocolType".into(), value.protocol_type.as_str().into());
    data.insert("generation".into(), value.generation.into());
    data.insert("protocol".into(), value.protocol.as_deref().into());
    data.insert("leader".into(), value.leader.as_deref().into());
    if version >= 2 {
        data.insert("currentStateTimestamp".into(), value.current_state_timestamp.into());
    }
    let is_consumer = value.protocol_type == CONSUMER;
    let members = value.members.iter().map(|each| member(each, version, is_consumer));
    data.insert("members".into(), members.collect());
    Value::Object(data)
}

fn member(member: &MemberMetadata, version: i16, is_consumer: bool) -> Value {
    let mut data = Map::new();
    data.insert("memberId".into(), member.member_id.as_str().into());
    if version >= 3 {
        data.insert("groupInstanceId".into(), member.group_instance_id.as_deref().into());
    }
    data.insert("clientId".into(), member.client_id.as_str().into());
    data.insert("clientHost".into(), member.client_host.as_str().into());
    if version >= 1 {
        data.insert("rebalanceTimeout".into(), member.rebalance_timeout.into());
    }
    data.insert("sessionTimeout".into(), member.session_timeout.into());
    let shown = |bytes: &[u8], show: fn(&[u8]) -> Option<Value>| {
        let shown = if is_consumer { show(bytes) } else { None };
        shown.unwrap_or_else(|| STANDARD.encode(bytes).into())
    };
    data.insert("subscription".into(), shown(&member.subscription, subscription));
    data.insert("assignment".into(), shown(&member.assignment, assignment));
    Value::Object(data)
}

/// The version at the start of the bytes, if it is supported.
fn protocol_version(bytes: &[u8]) -> Option<i16> {
    let version = i16::from_be_bytes(*bytes.first_chunk()?);
    (0..=PROTOCOL_HIGHEST).contains(&version).then_some(version)
}

fn subscription(bytes: &[u8]) -> Option<Value> {
    let version = protocol_version(bytes)?;
    let subscription = Subscription::decode(bytes).ok()?;
    let mut data = Map::new();
    data.insert("topics".into(), subscription.topics.into());
    data.insert("userData".into(), subscription.user_data.map(|bytes| STANDARD.encode(bytes)).into());
    if version >= 1 {
        data.insert("ownedPartitions".into(), partitions(&subscription.owned_partitions));
    }
    if version >= 2 {
        data.insert("generationId".into(), subscription.generation_id.into());
    }
    if version >= 3 {
        data.insert("rackId".into(), subscription.rack_id.into());
    }
    Some(Value::Object(data))
}

fn assignment(bytes: &[u8]) -> Option<Value> {
    protocol_version(bytes)?;
    let assignment = Assignment::decode(bytes).ok()?;
    let mut data = Map::new();
    data.insert("assignedPartitions".into(), partitions(&assignment.assigned_partitions));
    data.insert("userData".into(), assignment.user_data.map(|bytes| STANDARD.encode(bytes)).into());
    Some(Value::Object(data))
}

fn partitions(list: &[TopicPartitions]) -> Value {
    list.iter().map(|each| json!({"topic": each.topic, "partitions": each.partitions})).collect()
}
