//! Scenario vocabulary for broker clusters: node references, producers, elections and partition expectations.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Client, Content, Member, Value};
use crate::scenario::Acks;

/// A reference to a node, by name or by role. Quorum scenarios allow only names. Ensemble scenarios also
/// allow clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
#[schemars(rename = "Who")]
pub enum NodeRef {
    /// `n1`, `n2`, …
    Node(Member),
    /// `controller`: the active controller when the step runs.
    Controller,
    /// `leader`: the leader of the ensemble, or of the cluster's first topic, when the step runs.
    Leader,
    /// `former`: the node that `controller` or `leader` last resolved to, or that `locate` found.
    Former,
    /// `c1`, `c2`, …
    Client(Client),
}

impl NodeRef {
    /// The node, if it is referred to by name.
    pub fn member(self) -> Option<Member> {
        match self {
            Self::Node(member) => Some(member),
            Self::Controller | Self::Leader | Self::Former | Self::Client(_) => None,
        }
    }
}

impl From<Member> for NodeRef {
    fn from(member: Member) -> Self {
        Self::Node(member)
    }
}

impl fmt::Display for NodeRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(member) => write!(f, "{member}"),
            Self::Controller => f.write_str("controller"),
            Self::Leader => f.write_str("leader"),
            Self::Former => f.write_str("former"),
            Self::Client(client) => write!(f, "{client}"),
        }
    }
}

impl FromStr for NodeRef {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "controller" => Ok(Self::Controller),
            "leader" => Ok(Self::Leader),
            "former" => Ok(Self::Former),
            name if is_client(name) => name.parse().map(Self::Client),
            name => name.parse().map(Self::Node),
        }
    }
}

fn is_client(name: &str) -> bool {
    let digits = name.strip_prefix('c').unwrap_or_default();
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Records that a producer writes one after another, each in its own request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Produce {
    /// The topic.
    pub topic: String,
    /// The node to send to, whether or not it is the leader. Defaults to the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<NodeRef>,
    /// The acknowledgement level to wait for.
    #[serde(default)]
    pub acks: Acks,
    /// The records.
    pub values: Vec<Value>,
    /// The required outcome of each record.
    #[serde(default)]
    pub fate: ExpectedOutcome,
}

/// The required outcome of sending a record.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Fate")]
pub enum ExpectedOutcome {
    /// It is acknowledged. Refused attempts are retried until then.
    #[default]
    Acknowledged,
    /// It is not acknowledged, but refused or in doubt.
    Fails,
    /// It is refused, with this Kafka error name if one is given.
    Refused(Option<String>),
    /// Any outcome is accepted.
    Anyhow,
}

/// An expectation about a topic's partition.
///
/// It must hold at every running node with two-way links to a majority of the cluster, or at the one node
/// that it names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct OfTopic {
    /// The topic.
    pub topic: String,
    /// The expected state.
    pub sight: PartitionExpectation,
    /// Check only this node's view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Member>,
    /// Once true, it must stay true for this many seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_seconds: Option<u32>,
}

/// The expected state of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Sight")]
pub enum PartitionExpectation {
    /// This node is the leader.
    Leader(NodeRef),
    /// There is a leader, and it is not this node.
    LeaderNot(NodeRef),
    /// There is no leader.
    NoLeader,
    /// There is a leader, and it is running.
    Led,
    /// These are the in-sync replicas, in any order.
    Isr(Vec<Member>),
    /// This node is not an in-sync replica.
    IsrLacks(Member),
    /// These are the eligible leader replicas (KIP-966), in any order.
    Elr(Vec<Member>),
    /// The records that a consumer reads from the beginning.
    Reads(Content),
    /// The high watermark of the named node, or else of the leader.
    HighWatermark(u64),
    /// The log end offset of the named node, or else of the leader.
    LogEnd(u64),
}
