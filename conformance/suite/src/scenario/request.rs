//! The requests that probes send, and their responses.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Member, Value};

/// A probe request, with numbers of type `N`. [`Member`]s stand for node ids. A member outside the cluster
/// stands for an id that no node has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    tag = "ask",
    rename_all = "kebab-case",
    deny_unknown_fields,
    bound(deserialize = "N: Deserialize<'de>")
)]
#[schemars(rename = "Question")]
pub enum ProbeRequest<N = i64> {
    /// Fetch from partition 0, without waiting.
    Fetch {
        /// The topic.
        topic: String,
        /// The follower to fetch as. If omitted, fetches as a consumer.
        #[serde(rename = "as", default, skip_serializing_if = "Option::is_none")]
        reader: Option<Member>,
        /// The fetcher's current leader epoch. Optional.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<N>,
        /// The fetch offset.
        offset: N,
        /// The epoch of the fetcher's last record (KIP-595). Optional.
        #[serde(rename = "last-epoch", default, skip_serializing_if = "Option::is_none")]
        last_epoch: Option<N>,
        /// The fetcher's broker epoch (KIP-903). Optional.
        #[serde(rename = "broker-epoch", default, skip_serializing_if = "Option::is_none")]
        broker_epoch: Option<N>,
    },
    /// OffsetForLeaderEpoch: the end offset of an epoch.
    EndOffset {
        /// The topic.
        topic: String,
        /// The epoch to look up.
        epoch: N,
        /// The sender's current leader epoch. Optional.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        current: Option<N>,
    },
    /// ListOffsets, as a client.
    ListOffsets {
        /// The topic.
        topic: String,
        /// The offset to look up.
        at: Edge,
        /// The sender's current leader epoch. Optional.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<N>,
    },
    /// Metadata: the leader and its epoch.
    Metadata {
        /// The topic.
        topic: String,
    },
    /// DeleteRecords: moves the log start to this offset. This probe changes state.
    DeleteRecords {
        /// The topic.
        topic: String,
        /// The offset of the first record to keep.
        before: N,
    },
    /// AlterPartition: asks the active controller to change the ISR.
    AlterPartition {
        /// The topic.
        topic: String,
        /// The sender.
        from: Member,
        /// Its leader epoch.
        #[serde(rename = "leader-epoch")]
        leader_epoch: N,
        /// The partition epoch that it knows.
        #[serde(rename = "partition-epoch")]
        partition_epoch: N,
        /// Its broker epoch. Defaults to its real one.
        #[serde(rename = "broker-epoch", default, skip_serializing_if = "Option::is_none")]
        broker_epoch: Option<N>,
        /// The requested ISR.
        isr: Vec<Member>,
    },
    /// The quorum's Vote request.
    Vote {
        /// The candidate, which need not be a voter. Defaults to some node other than the receiver.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Member>,
        /// The candidate's epoch.
        epoch: N,
        /// The epoch of its last record.
        #[serde(rename = "last-epoch")]
        last_epoch: N,
        /// Its log end offset.
        end: N,
        /// Whether this is a pre-vote (KIP-996).
        #[serde(default)]
        pre: bool,
    },
    /// Fetch from the quorum's log, without waiting.
    QuorumFetch {
        /// The node to fetch as. Defaults to some node other than the receiver.
        #[serde(rename = "as", default, skip_serializing_if = "Option::is_none")]
        reader: Option<Member>,
        /// The fetcher's epoch.
        epoch: N,
        /// The fetch offset.
        offset: N,
        /// The epoch of its last record.
        #[serde(rename = "last-epoch")]
        last_epoch: N,
    },
    /// BeginQuorumEpoch: a node claims to lead the quorum.
    BeginEpoch {
        /// The sender.
        from: Member,
        /// The epoch it claims to lead.
        epoch: N,
    },
    /// EndQuorumEpoch: a node announces that it no longer leads the quorum.
    EndEpoch {
        /// The sender.
        from: Member,
        /// The epoch it resigns from.
        epoch: N,
    },
}

/// One end of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Edge {
    /// The log start.
    Earliest,
    /// The end for consumers: the high watermark.
    Latest,
}

/// A node's response to a probe, with numbers of type `N`. As in Kafka, -1 means none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "is", rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Answer")]
pub enum ProbeResponse<N = i64> {
    /// An error.
    Refused {
        /// The Kafka error name.
        error: String,
    },
    /// For a fetch: the position matches the node's log, and these client records come next. An actual
    /// response has as many as the node returns. An expected response lists a prefix of them, and is empty
    /// only if there must be none.
    Records {
        /// The records.
        values: Vec<Value>,
    },
    /// For a fetch: the fetcher's log has diverged.
    Diverging {
        /// The largest epoch known to the node that is not above the requested one.
        epoch: N,
        /// That epoch's end offset.
        end: N,
    },
    /// For a fetch from the quorum's log: the requested offset is in a snapshot.
    Snapshot,
    /// For `end-offset`.
    EpochEnd {
        /// The largest epoch known to the node that is not above the requested one.
        epoch: N,
        /// That epoch's end offset.
        end: N,
    },
    /// For `list-offsets`.
    Offset {
        /// The leader epoch at that offset.
        epoch: N,
        /// The offset.
        offset: N,
    },
    /// For `metadata`.
    Leader {
        /// The leader, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Member>,
        /// The leader epoch.
        epoch: N,
    },
    /// For `vote`: the vote or pre-vote is granted.
    Granted,
    /// For `vote`: it is denied.
    Denied,
    /// For `alter-partition`, `delete-records`, `begin-epoch` and `end-epoch`: the request was carried out or
    /// acknowledged.
    Done,
}

impl ProbeRequest {
    /// The node in whose name the request is sent, if it names one.
    pub fn sender(&self) -> Option<Member> {
        match self {
            Self::Fetch { reader, .. } | Self::QuorumFetch { reader, .. } => *reader,
            Self::Vote { from, .. } => *from,
            Self::AlterPartition { from, .. }
            | Self::BeginEpoch { from, .. }
            | Self::EndEpoch { from, .. } => Some(*from),
            Self::EndOffset { .. }
            | Self::ListOffsets { .. }
            | Self::Metadata { .. }
            | Self::DeleteRecords { .. } => None,
        }
    }
}

impl ProbeResponse {
    /// Whether `found` satisfies this expected response.
    pub fn is_met_by(&self, found: &Self) -> bool {
        match (self, found) {
            (Self::Records { values: expected }, Self::Records { values: found }) => {
                if expected.is_empty() {
                    found.is_empty()
                } else {
                    found.starts_with(expected)
                }
            }
            _ => self == found,
        }
    }

    /// Whether this is a transient error: the node does not have the assumed role, or not yet.
    pub fn passes(&self) -> bool {
        const PASSING: [&str; 7] = [
            "NOT_LEADER_OR_FOLLOWER",
            "LEADER_NOT_AVAILABLE",
            "OFFSET_NOT_AVAILABLE",
            "UNKNOWN_TOPIC_OR_PARTITION",
            "UNKNOWN_TOPIC_ID",
            "NOT_CONTROLLER",
            "REQUEST_TIMED_OUT",
        ];
        matches!(self, Self::Refused { error } if PASSING.contains(&error.as_str()))
    }
}

/// A number that must be looked up on a node before a probe can be built from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Landmark")]
pub enum ProbeParameter {
    /// The leader epoch of a topic, or the epoch of the quorum.
    Epoch,
    /// The partition epoch of a topic, according to the active controller.
    PartitionEpoch,
    /// The broker epoch of a node, according to the active controller.
    BrokerEpoch(Member),
    /// The leader epoch of this record in the node's log.
    EpochOf(Value),
    /// The offset of this record in the node's log.
    OffsetOf(Value),
    /// The node's log start offset.
    Start,
    /// The node's log end offset.
    End,
}

// ---- canonical text form ----

impl<N: fmt::Display> fmt::Display for ProbeRequest<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fetch { topic, reader, epoch, offset, last_epoch, broker_epoch } => {
                write!(f, "fetch {topic}")?;
                maybe(f, "as", reader.as_ref())?;
                maybe(f, "epoch", epoch.as_ref())?;
                write!(f, " offset={offset}")?;
                maybe(f, "last-epoch", last_epoch.as_ref())?;
                maybe(f, "broker-epoch", broker_epoch.as_ref())
            }
            Self::EndOffset { topic, epoch, current } => {
                write!(f, "end-offset {topic} epoch={epoch}")?;
                maybe(f, "current", current.as_ref())
            }
            Self::ListOffsets { topic, at, epoch } => {
                let at = match at {
                    Edge::Earliest => "earliest",
                    Edge::Latest => "latest",
                };
                write!(f, "list-offsets {topic} at={at}")?;
                maybe(f, "epoch", epoch.as_ref())
            }
            Self::Metadata { topic } => write!(f, "metadata {topic}"),
            Self::DeleteRecords { topic, before } => write!(f, "delete-records {topic} before={before}"),
            Self::AlterPartition { topic, from, leader_epoch, partition_epoch, broker_epoch, isr } => {
                let isr: Vec<String> = isr.iter().map(Member::to_string).collect();
                write!(f, "alter-partition {topic} from={from} leader-epoch={leader_epoch}")?;
                write!(f, " partition-epoch={partition_epoch}")?;
                maybe(f, "broker-epoch", broker_epoch.as_ref())?;
                write!(f, " isr={}", isr.join(","))
            }
            Self::Vote { from, epoch, last_epoch, end, pre } => {
                write!(f, "{}", if *pre { "pre-vote" } else { "vote" })?;
                maybe(f, "from", from.as_ref())?;
                write!(f, " epoch={epoch} last-epoch={last_epoch} end={end}")
            }
            Self::QuorumFetch { reader, epoch, offset, last_epoch } => {
                write!(f, "quorum-fetch")?;
                maybe(f, "as", reader.as_ref())?;
                write!(f, " epoch={epoch} offset={offset} last-epoch={last_epoch}")
            }
            Self::BeginEpoch { from, epoch } => write!(f, "begin-epoch from={from} epoch={epoch}"),
            Self::EndEpoch { from, epoch } => write!(f, "end-epoch from={from} epoch={epoch}"),
        }
    }
}

fn maybe(f: &mut fmt::Formatter<'_>, key: &str, value: Option<&impl fmt::Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(f, " {key}={value}"))
}

impl<N: fmt::Display> fmt::Display for ProbeResponse<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused { error } => write!(f, "{error}"),
            Self::Records { values } if values.is_empty() => write!(f, "nothing"),
            Self::Records { values } => write!(f, "records {}", values.join(" ")),
            Self::Diverging { epoch, end } => write!(f, "diverging epoch={epoch} end={end}"),
            Self::Snapshot => write!(f, "snapshot"),
            Self::EpochEnd { epoch, end } => write!(f, "epoch={epoch} end={end}"),
            Self::Offset { epoch, offset } => write!(f, "epoch={epoch} offset={offset}"),
            Self::Leader { node: None, epoch } => write!(f, "leader=nobody epoch={epoch}"),
            Self::Leader { node: Some(node), epoch } => write!(f, "leader={node} epoch={epoch}"),
            Self::Granted => write!(f, "granted"),
            Self::Denied => write!(f, "denied"),
            Self::Done => write!(f, "done"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(values: &[&str]) -> ProbeResponse {
        ProbeResponse::Records { values: values.iter().map(|value| (*value).to_owned()).collect() }
    }

    #[test]
    fn records_that_are_expected_are_the_first_of_those_that_come() {
        assert!(records(&["a", "b"]).is_met_by(&records(&["a", "b", "c"])));
        assert!(!records(&["a", "c"]).is_met_by(&records(&["a", "b", "c"])));
        assert!(!records(&["a"]).is_met_by(&records(&[])));
        assert!(records(&[]).is_met_by(&records(&[])));
        assert!(!records(&[]).is_met_by(&records(&["a"])), "nothing is nothing");
        assert!(!records(&[]).is_met_by(&ProbeResponse::Diverging { epoch: 0, end: 0 }));
    }

    #[test]
    fn only_who_is_not_what_it_is_asked_as_is_asked_again() {
        let refused = |error: &str| ProbeResponse::Refused { error: error.to_owned() };
        assert!(refused("NOT_LEADER_OR_FOLLOWER").passes());
        assert!(!refused("FENCED_LEADER_EPOCH").passes());
        assert!(!ProbeResponse::Denied.passes());
    }
}
