//! The interface to a cluster of brokers: client operations and the observable state of partitions.
//!
//! Nodes act as both controller and broker. Time passes by itself (real processes) or when the suite advances
//! it (simulation). Either way the suite polls until a deadline, and never sleeps for a fixed time.

pub mod application;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Fault;
pub use crate::scenario::{Acks, Election, Topic};
use crate::scenario::{Member, MessageSelector, Step, Value};

/// A node's view of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PartitionView {
    /// The leader.
    #[serde(default)]
    pub leader: Option<Member>,
    /// The leader epoch.
    pub leader_epoch: u64,
    /// The in-sync replicas, sorted by name.
    pub isr: Vec<Member>,
    /// The eligible leader replicas (KIP-966), if the cluster supports them.
    #[serde(default)]
    pub elr: Vec<Member>,
}

/// Topics and their partitions.
pub trait Partitions {
    /// Creates a topic, and returns once the controller has it.
    fn create(&mut self, topic: &Topic) -> Result<(), Fault>;

    /// Checks a step's requirements that are known only at run time, such as request versions or control over
    /// replica placement. Called for the remaining steps after each topic is created.
    ///
    /// # Errors
    /// [`Fault::Unsupported`] with what is missing, which skips the scenario.
    fn offers(&mut self, _step: &Step) -> Result<(), Fault> {
        Ok(())
    }

    /// Deletes a topic, and returns once the controller has done so. A refusal is [`Fault::Refused`] with the
    /// Kafka error name, such as `UNKNOWN_TOPIC_OR_PARTITION`.
    fn delete(&mut self, topic: &str) -> Result<(), Fault>;

    /// Returns a node's view of partition 0 of a topic, or `None` if the node does not respond or does not
    /// know the topic.
    fn partition(&mut self, node: Member, topic: &str) -> Result<Option<PartitionView>, Fault>;

    /// Returns the log end and high watermark of a node's own replica of partition 0, as far as the node
    /// reports them.
    fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault>;

    /// Why the last look at a node's partition, replica or offsets gave no value, to follow the node's name:
    /// `responds to Fetch with CORRUPT_MESSAGE`.
    fn last_error(&mut self, _node: Member) -> Option<String> {
        None
    }

    /// Returns why a topic may legitimately have lost acknowledged records, if the target can tell: more
    /// replicas lost unflushed data than the protocol tolerates.
    fn lost_by_right(&mut self, _topic: &str) -> Option<String> {
        None
    }

    /// The [classes](crate::explore::cluster::class::Class) of the messages handled since the last call, if the target can tell.
    /// They guide the search and count as coverage; no verdict depends on them.
    fn transitions(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Requests an election. A refusal is [`Fault::Refused`] with the Kafka error name, such as
    /// `ELECTION_NOT_NEEDED`.
    fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault>;

    /// Changes a topic setting. A refusal is [`Fault::Refused`] with the Kafka error name.
    fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault>;

    /// Returns the active controller according to a node.
    fn controller(&mut self, node: Member) -> Result<Option<Member>, Fault>;
}

/// A node's view of its own replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReplicaView {
    /// Its log end offset (LEO).
    #[serde(default)]
    pub log_end: Option<u64>,
    /// Its high watermark.
    #[serde(default)]
    pub high_watermark: Option<u64>,
}

/// Producers and consumers.
pub trait Clients {
    /// Produces records in order to the leader named in the metadata, one request each and without retries.
    /// Returns their offsets, or none for acks=0. Stops at the first record that is not acknowledged in time,
    /// with [`Fault::Refused`] if it was definitely not written and [`Fault::InDoubt`] otherwise. Either
    /// message begins with the Kafka error name, if there was one.
    fn produce(
        &mut self,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault>;

    /// Like `produce`, but sends to the given node, whether or not it leads.
    fn produce_to(
        &mut self,
        node: Member,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault>;

    /// Consumes partition 0 from its first offset up to the high watermark, and returns each record's offset
    /// and value. If the leader cannot be read in time, the partial result is discarded and the error is
    /// [`Fault::Refused`] or [`Fault::InDoubt`].
    fn consume(&mut self, topic: &str, within: Duration) -> Result<Vec<(u64, Value)>, Fault>;

    /// Like `consume`, but reads from the given node, whether or not it leads, up to the high watermark it
    /// knows (KIP-392).
    fn consume_at(
        &mut self,
        node: Member,
        _topic: &str,
        _within: Duration,
    ) -> Result<Vec<(u64, Value)>, Fault> {
        Err(Fault::Unsupported(format!("reading from {node}, whoever leads")))
    }

    /// The individual requests for idempotent producers, lookups and groups, if the system supports them.
    fn applications(&mut self) -> Option<&mut dyn application::Applications> {
        None
    }
}

/// The cluster's clock.
pub trait Clock {
    /// Lets `time` pass, in virtual or real time.
    fn pass(&mut self, time: Duration) -> Result<(), Fault>;

    /// The time elapsed in the system since it was built, including during requests, if it does not run on
    /// wall-clock time.
    fn elapsed(&mut self) -> Option<Duration> {
        None
    }
}

/// The network between nodes. Cuts do not affect clients.
pub trait Links {
    /// Cuts the link from one node to another.
    fn cut(&mut self, from: Member, to: Member) -> Result<(), Fault>;

    /// Restores the link.
    fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault>;
}

/// Pausing and resuming processes: SIGSTOP and SIGCONT.
pub trait Pauses {
    /// Pauses the node.
    fn pause(&mut self, node: Member) -> Result<(), Fault>;

    /// Resumes the node.
    fn resume(&mut self, node: Member) -> Result<(), Fault>;
}

/// Holds back individual messages between cluster nodes or ensemble servers. A held message stays in flight
/// whatever happens to its sender or the link, but a response is lost with the process that sent the request.
/// Ensemble servers use connections, so later messages on the same connection wait too, and losing a message
/// closes the connection.
pub trait HeldMessages {
    /// Holds back the next matching message until it is delivered or lost.
    fn hold(&mut self, selector: &MessageSelector) -> Result<(), Fault>;

    /// Duplicates the next matching message that arrives, and holds back the copy.
    fn copy(&mut self, selector: &MessageSelector) -> Result<(), Fault>;

    /// Returns the number of matching messages that are held back.
    fn held(&mut self, selector: &MessageSelector) -> Result<usize, Fault>;

    /// Delivers the oldest matching held message. Fails with [`Fault::Refused`] if its receiver is down or
    /// has restarted since sending the request.
    fn deliver(&mut self, selector: &MessageSelector) -> Result<(), Fault>;

    /// Drops the oldest matching held message.
    fn lose(&mut self, selector: &MessageSelector) -> Result<(), Fault>;
}

// The former name.
#[doc(hidden)]
pub use HeldMessages as Letters;
