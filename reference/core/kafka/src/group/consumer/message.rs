//! ConsumerGroupHeartbeat and ConsumerGroupDescribe, with the fields of Kafka's schemas.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::TopicFilter;
use crate::Uuid;
use crate::group::assign::TopicPartitions;

/// A topic's id and a partition's index.
pub type TopicIdPartition = (Uuid, i32);

/// ConsumerGroupHeartbeat. A field that is `None` has not changed since the last one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct ConsumerGroupHeartbeat {
    /// The group id.
    pub group_id: String,
    /// The member id.
    pub member_id: String,
    /// Whether a member may join without an id, and is given one. Version 0 only (KIP-1082).
    pub generates_member_id: bool,
    /// The member epoch; 0 to join, -1 to leave, or -2 from a static member that will be back.
    pub member_epoch: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// How long the member may take to revoke partitions, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topics that it subscribes to by name.
    pub subscribed_topic_names: Option<BTreeSet<String>>,
    /// The regular expression that it subscribes to, or an empty string.
    pub subscribed_topic_regex: Option<String>,
    /// The assignor that it prefers.
    pub server_assignor: Option<String>,
    /// The partitions that it owns.
    pub owned: Option<BTreeSet<TopicIdPartition>>,
    /// `client.id` from the request header.
    pub client_id: String,
    /// The client's address in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
    /// The connection that it came on. One that was opened later has a higher number.
    pub connection: u64,
    /// The topics that the client may describe, if there is an authorizer.
    pub filter: Option<TopicFilter>,
}

/// The response to a successful [`ConsumerGroupHeartbeat`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct ConsumerGroupHeartbeatResponse {
    /// The member id.
    pub member_id: String,
    /// The member epoch.
    pub member_epoch: i32,
    /// When to send the next heartbeat.
    pub heartbeat_interval: Duration,
    /// The partitions that the member may own, sorted. `None` if it knows them.
    pub assignment: Option<Vec<TopicIdPartition>>,
}

/// A consumer group's description.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DescribedConsumerGroup {
    /// Its state, in Kafka's spelling.
    pub group_state: &'static str,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// The assignor that most members prefer.
    pub assignor_name: &'static str,
    /// The members, sorted by id.
    pub members: Vec<DescribedConsumer>,
}

/// The description of a consumer group's member.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DescribedConsumer {
    /// Its id.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// Its epoch.
    pub member_epoch: i32,
    /// `client.id`.
    pub client_id: String,
    /// Its address.
    pub client_host: String,
    /// The topics that it subscribes to by name.
    pub subscribed_topic_names: Vec<String>,
    /// The regular expression that it subscribes to, or an empty string.
    pub subscribed_topic_regex: String,
    /// What it owns, including what it is revoking, with the topics' ids.
    pub assignment: Vec<(Uuid, TopicPartitions)>,
    /// What it will own.
    pub target_assignment: Vec<(Uuid, TopicPartitions)>,
    /// Whether it uses the classic protocol.
    pub is_classic: bool,
}
