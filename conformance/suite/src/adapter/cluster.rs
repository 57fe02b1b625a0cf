//! The adapter protocol for clusters of brokers: topics, clients and probes.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::process::lock;
use super::protocol::{Act, json, missing};
use super::{Adapter, Remote, millis, typed};
use crate::scenario::{Member, Value};
use crate::targets::cluster::{Acks, Clients, Election, PartitionView, Partitions, ReplicaView, Topic};
use crate::targets::probe::{ProbeParameter, ProbeRequest, ProbeResponse, Probes};
use crate::targets::{Capability, Fault, System};

/// Client operations and queries on a cluster of brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum ClusterAct {
    /// Creates a topic with one partition.
    Create(Topic),
    /// Deletes a topic.
    Delete {
        /// The topic.
        topic: String,
    },
    /// Changes a topic setting.
    Configure {
        /// The topic.
        topic: String,
        /// The setting's name in Kafka.
        key: String,
        /// The new value.
        value: String,
    },
    /// Requests a leader election.
    Elect {
        /// The topic.
        topic: String,
        /// The election type.
        election: Election,
    },
    /// Returns a node's [`PartitionView`] of a topic, or `null` if the node does not respond or does not know
    /// the topic.
    Partition {
        /// The node.
        node: Member,
        /// The topic.
        topic: String,
    },
    /// Returns the [`ReplicaView`] of a node's own replica, or `null`.
    Replica {
        /// The node.
        node: Member,
        /// The topic.
        topic: String,
    },
    /// Returns the name of the active controller according to a node, or `null`.
    Controller {
        /// The node.
        node: Member,
    },
    /// Produces records, one request each and without retries. Returns the list of their offsets, which is
    /// empty for acks=0.
    Produce {
        /// The node to send to, whether or not it leads. Defaults to the leader.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Member>,
        /// The topic.
        topic: String,
        /// The acknowledgement to wait for.
        acks: Acks,
        /// The records.
        values: Vec<Value>,
        /// The timeout in milliseconds.
        within_ms: u64,
    },
    /// Consumes all committed records. Returns a list of (offset, record) pairs.
    Consume {
        /// The node to read from, whether or not it leads. Defaults to the leader.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Member>,
        /// The topic.
        topic: String,
        /// The timeout in milliseconds.
        within_ms: u64,
    },
    /// Returns why a topic may legitimately have lost acknowledged records, or `null`. The reason is that
    /// more replicas lost unflushed data than the protocol tolerates. Used only in random schedules.
    LostByRight {
        /// The topic.
        topic: String,
    },
    /// Sends a crafted request to a node once, and returns the node's response.
    Ask {
        /// The node.
        node: Member,
        /// The request.
        question: ProbeRequest,
    },
    /// Returns a node's value of a number needed to craft a request, or `null`.
    Landmark {
        /// The node.
        node: Member,
        /// The topic. If omitted, the quorum's log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        topic: Option<String>,
        /// The number to look up.
        landmark: ProbeParameter,
    },
}

impl Adapter {
    /// Returns the hosts and ports of the `count` most recently built brokers. The adapter must have the
    /// capability `kafka-protocol`.
    ///
    /// # Errors
    /// If the adapter does not list that many.
    pub fn brokers(&self, count: usize) -> Result<Vec<(String, u16)>, Fault> {
        let mut session = lock(&self.session);
        let process = session.process()?;
        let exchange = process.ask(Act::Brokers)?;
        let listed = exchange.answer.as_ref().ok().and_then(|ok| typed::<Vec<String>>(ok).ok());
        addresses(&listed.unwrap_or_default(), count)
            .map_err(|expected| process.rejects(&exchange, &expected).into())
    }
}

/// Parses the response to `brokers`. The error says what was expected.
pub(super) fn addresses(listed: &[String], count: usize) -> Result<Vec<(String, u16)>, String> {
    let address = |text: &String| {
        let (host, port) =
            text.rsplit_once(':').filter(|(host, _)| !host.is_empty() && !host.contains('/'))?;
        Some((host.to_owned(), port.parse().ok()?))
    };
    let all: Option<Vec<_>> = listed.iter().map(address).collect();
    let expected =
        || format!("a list of {count} addresses such as \"127.0.0.1:9092\", one for each node of build");
    all.filter(|all| all.len() == count).ok_or_else(expected)
}

impl ClusterAct {
    /// The act's name in `do`, and the capabilities that each imply support for it.
    pub(super) fn promise(&self) -> (&'static str, &'static [Capability]) {
        use Capability as C;
        match self {
            Self::Create(_) => ("create", &[C::Cluster]),
            Self::Delete { .. } => ("delete", &[C::Cluster]),
            Self::Configure { .. } => ("configure", &[C::Cluster]),
            Self::Elect { .. } => ("elect", &[C::Cluster]),
            Self::Partition { .. } => ("partition", &[C::Cluster]),
            Self::Replica { .. } => ("replica", &[C::Cluster]),
            Self::Controller { .. } => ("controller", &[C::Cluster]),
            Self::Produce { .. } => ("produce", &[C::Cluster]),
            Self::Consume { node: None, .. } => ("consume", &[C::Cluster]),
            Self::Consume { node: Some(_), .. } => ("consume", &[C::FollowerReads]),
            Self::LostByRight { .. } => ("lost-by-right", &[]),
            Self::Ask { .. } => ("ask", &[C::Probes]),
            Self::Landmark { .. } => ("landmark", &[C::Probes]),
        }
    }

    /// The longest the act may take, according to its arguments.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Produce { within_ms, .. } | Self::Consume { within_ms, .. } => {
                Duration::from_millis(*within_ms)
            }
            _ => Duration::ZERO,
        }
    }

    /// Performs the act on one of the suite's targets.
    pub(super) fn answer(self, system: &mut dyn System) -> Result<Json, Fault> {
        let (word, _) = self.promise();
        let missing = || missing(word);
        let within = self.takes();
        match self {
            Self::Create(topic) => json(system.partitions().ok_or_else(missing)?.create(&topic)),
            Self::Delete { topic } => json(system.partitions().ok_or_else(missing)?.delete(&topic)),
            Self::Configure { topic, key, value } => {
                json(system.partitions().ok_or_else(missing)?.configure(&topic, &key, &value))
            }
            Self::Elect { topic, election } => {
                json(system.partitions().ok_or_else(missing)?.elect(&topic, election))
            }
            Self::Partition { node, topic } => {
                json(system.partitions().ok_or_else(missing)?.partition(node, &topic))
            }
            Self::Replica { node, topic } => {
                json(system.partitions().ok_or_else(missing)?.replica(node, &topic))
            }
            Self::Controller { node } => json(system.partitions().ok_or_else(missing)?.controller(node)),
            Self::Produce { node, topic, acks, values, .. } => {
                let clients = system.clients().ok_or_else(missing)?;
                json(match node {
                    None => clients.produce(&topic, acks, &values, within),
                    Some(node) => clients.produce_to(node, &topic, acks, &values, within),
                })
            }
            Self::Consume { node, topic, .. } => {
                let clients = system.clients().ok_or_else(missing)?;
                json(match node {
                    None => clients.consume(&topic, within),
                    Some(node) => clients.consume_at(node, &topic, within),
                })
            }
            Self::LostByRight { topic } => {
                json(Ok(system.partitions().ok_or_else(missing)?.lost_by_right(&topic)))
            }
            Self::Ask { node, question } => json(system.probes().ok_or_else(missing)?.ask(node, &question)),
            Self::Landmark { node, topic, landmark: parameter } => {
                json(system.probes().ok_or_else(missing)?.landmark(node, topic.as_deref(), &parameter))
            }
        }
    }
}

impl From<ClusterAct> for Act {
    fn from(act: ClusterAct) -> Self {
        Self::Cluster(act)
    }
}

impl Partitions for Remote {
    requests! {
        fn create(topic: &Topic) = ClusterAct::Create(topic.clone());
        fn delete(topic: &str) = ClusterAct::Delete { topic: topic.to_owned() };
        fn partition(node: Member, topic: &str) -> Option<PartitionView> =
            ClusterAct::Partition { node, topic: topic.to_owned() };
        fn replica(node: Member, topic: &str) -> Option<ReplicaView> =
            ClusterAct::Replica { node, topic: topic.to_owned() };
        fn elect(topic: &str, election: Election) = ClusterAct::Elect { topic: topic.to_owned(), election };
        fn configure(topic: &str, key: &str, value: &str) =
            ClusterAct::Configure { topic: topic.to_owned(), key: key.to_owned(), value: value.to_owned() };
        fn controller(node: Member) -> Option<Member> = ClusterAct::Controller { node };
    }

    fn lost_by_right(&mut self, topic: &str) -> Option<String> {
        // A target that cannot tell gets no excuse. An unresponsive adapter will fail the next act anyway.
        self.ask(ClusterAct::LostByRight { topic: topic.to_owned() }).ok().flatten()
    }
}

fn produce(node: Option<Member>, topic: &str, acks: Acks, values: &[Value], within: Duration) -> ClusterAct {
    let (topic, values) = (topic.to_owned(), values.to_vec());
    ClusterAct::Produce { node, topic, acks, values, within_ms: millis(within) }
}

impl Clients for Remote {
    requests! {
        fn produce(topic: &str, acks: Acks, values: &[Value], within: Duration) -> Vec<u64> =
            produce(None, topic, acks, values, within);
        fn produce_to(node: Member, topic: &str, acks: Acks, values: &[Value], within: Duration) -> Vec<u64> =
            produce(Some(node), topic, acks, values, within);
        fn consume(topic: &str, within: Duration) -> Vec<(u64, Value)> =
            ClusterAct::Consume { node: None, topic: topic.to_owned(), within_ms: millis(within) };
    }

    fn consume_at(
        &mut self,
        node: Member,
        topic: &str,
        within: Duration,
    ) -> Result<Vec<(u64, Value)>, Fault> {
        if !self.can(&[Capability::FollowerReads]) {
            return Err(Fault::Unsupported(format!("reading from {node}, whoever leads")));
        }
        self.ask(ClusterAct::Consume { node: Some(node), topic: topic.to_owned(), within_ms: millis(within) })
    }
}

impl Probes for Remote {
    requests! {
        fn ask(node: Member, question: &ProbeRequest) -> ProbeResponse =
            ClusterAct::Ask { node, question: question.clone() };
        fn landmark(node: Member, topic: Option<&str>, parameter: &ProbeParameter) -> Option<i64> =
            ClusterAct::Landmark { node, topic: topic.map(str::to_owned), landmark: parameter.clone() };
    }
}
