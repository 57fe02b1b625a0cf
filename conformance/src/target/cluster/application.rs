//! The single requests of an idempotent producer, a consumer and a group's member.
//!
//! Each goes once to one node. The suite finds leaders and coordinators, retries, and judges the answers. The text of [`Fault::Refused`] or
//! [`Fault::InDoubt`] begins with Kafka's name of the error, if there was one.

use std::time::Duration;

use crate::scenario::Member;
use crate::target::Fault;

/// A place in partition 0 of a topic. Each number is -1 if the broker does not tell it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The offset.
    pub offset: i64,
    /// The timestamp of the record there.
    pub time: i64,
    /// Its leader epoch.
    pub epoch: i32,
}

/// What makes a batch of an idempotent producer unique.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sequence {
    /// The producer's id.
    pub producer: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// The batch's number, from 0.
    pub number: i32,
}

/// A member of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The id that the coordinator gave it.
    pub id: String,
    /// The generation that it is in.
    pub generation: i32,
}

/// Producers and consumers, request by request.
#[expect(clippy::missing_errors_doc, reason = "the module says it for all")]
pub trait Applications {
    /// The leader that a node's Metadata names, and lists among the brokers.
    fn leader(&mut self, node: Member, topic: &str) -> Result<Member, Fault>;

    /// ListOffsets as a consumer: the first record at or after a time, or without one the end of the log.
    fn lookup(&mut self, node: Member, topic: &str, time: Option<i64>) -> Result<Position, Fault>;

    /// The records that the leader gives a consumer.
    fn positions(&mut self, topic: &str) -> Result<Vec<Position>, Fault>;

    /// InitProducerId: the first sequence of a new producer.
    fn producer(&mut self, node: Member) -> Result<Sequence, Fault>;

    /// Produces one record with acks=all. Returns its offset, or nothing if the broker says only that it has the record already.
    fn send(
        &mut self,
        node: Member,
        topic: &str,
        value: &str,
        sequence: Sequence,
        within: Duration,
    ) -> Result<Option<u64>, Fault>;

    /// The requests of consumer groups, if the system has them.
    fn groups(&mut self) -> Option<&mut dyn Groups> {
        None
    }
}

/// A consumer group with one member, request by request.
#[expect(clippy::missing_errors_doc, reason = "the module says it for all")]
pub trait Groups {
    /// The coordinator that a node names.
    fn coordinator(&mut self, node: Member, group: &str) -> Result<Member, Fault>;

    /// JoinGroup and SyncGroup: the member, or a new one, takes the topic.
    fn join(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: Option<&Membership>,
    ) -> Result<Membership, Fault>;

    /// Heartbeat and SyncGroup: whether the member has the topic.
    fn is_assigned(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: &Membership,
    ) -> Result<bool, Fault>;

    /// OffsetCommit, as a member or from outside the group.
    fn commit(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: Option<&Membership>,
        offset: u64,
    ) -> Result<(), Fault>;

    /// OffsetFetch.
    fn committed(&mut self, node: Member, group: &str, topic: &str) -> Result<Option<u64>, Fault>;
}
