//! The individual requests of an idempotent producer, a consumer and a group member.
//!
//! Each is sent once, to one node. The suite finds leaders and coordinators, retries, and checks the
//! responses. The message of [`Fault::Refused`] or [`Fault::InDoubt`] begins with the Kafka error name, if
//! there was one.

use std::time::Duration;

use crate::scenario::Member;
use crate::targets::Fault;

/// A position in partition 0 of a topic. A field is -1 if the broker does not report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The offset.
    pub offset: i64,
    /// The timestamp of the record there.
    pub time: i64,
    /// Its leader epoch.
    pub epoch: i32,
}

/// Identifies a batch from an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sequence {
    /// The producer's id.
    pub producer: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// The batch's sequence number, starting at 0.
    pub number: i32,
}

/// A member of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The member id assigned by the coordinator.
    pub id: String,
    /// The member's generation.
    pub generation: i32,
}

/// Producers and consumers, request by request.
#[expect(clippy::missing_errors_doc, reason = "the module says it for all")]
pub trait Applications {
    /// Returns the leader that a node's Metadata response names and lists among the brokers.
    fn leader(&mut self, node: Member, topic: &str) -> Result<Member, Fault>;

    /// ListOffsets as a consumer: the first record at or after `time`, or the log end if no time is given.
    fn lookup(&mut self, node: Member, topic: &str, time: Option<i64>) -> Result<Position, Fault>;

    /// Returns the positions of the records that the leader serves to a consumer.
    fn positions(&mut self, topic: &str) -> Result<Vec<Position>, Fault>;

    /// InitProducerId: the first sequence of a new producer.
    fn producer(&mut self, node: Member) -> Result<Sequence, Fault>;

    /// Produces one record with acks=all. Returns its offset, or `None` if the broker only reports it as a
    /// duplicate.
    fn send(
        &mut self,
        node: Member,
        topic: &str,
        value: &str,
        sequence: Sequence,
        within: Duration,
    ) -> Result<Option<u64>, Fault>;

    /// The consumer group requests, if the system supports them.
    fn groups(&mut self) -> Option<&mut dyn Groups> {
        None
    }
}

/// A consumer group with one member, request by request.
#[expect(clippy::missing_errors_doc, reason = "the module says it for all")]
pub trait Groups {
    /// Returns the group's coordinator according to a node.
    fn coordinator(&mut self, node: Member, group: &str) -> Result<Member, Fault>;

    /// JoinGroup and SyncGroup: assigns the topic to `member`, or to a new member.
    fn join(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: Option<&Membership>,
    ) -> Result<Membership, Fault>;

    /// Heartbeat and SyncGroup: whether the topic is assigned to the member.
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
