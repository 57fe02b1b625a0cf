//! Client requests to a broker, and their responses.

use std::sync::Arc;

use bytes::Bytes;
use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionFetched};
use highwater_core::{Epoch, EpochEnd, NodeId, Offset, Uuid};

use super::TopicPartition;

/// A client request. Each is answered once, with the [`ClientResponse`] of the same name, unless its token is
/// forgotten first.
#[derive(Debug, Clone)]
pub enum ClientRequest {
    /// Append these batches.
    Produce(Produce),
    /// Read records.
    Fetch(Fetch),
    /// Get the node's view of the cluster.
    Metadata,
    /// Find offsets by time, or where logs begin and end.
    ListOffsets(ListOffsets),
    /// Find where leader epochs end (KIP-101, KIP-320). Only leaders answer this.
    OffsetsForLeaderEpoch(Vec<EpochQuery>),
    /// Delete records from the start of logs (KIP-107).
    DeleteRecords(DeleteRecords),
    /// A request to forward to the active controller.
    Controller(ControllerRequest),
}

/// The response to a [`ClientRequest`]. Partitions appear in request order.
#[derive(Debug, Clone)]
pub enum ClientResponse {
    /// The response to [`ClientRequest::Produce`], once all partitions have a result. It is also emitted for
    /// [`Acks::None`], although the producer is not sent it (Kafka closes the connection on an error).
    Produce(Vec<(TopicPartition, Result<Produced, Refusal>)>),
    /// The response to [`ClientRequest::Fetch`].
    Fetch(Vec<FetchedPartition>),
    /// The cluster as this node knows it.
    Metadata(ClusterView),
    /// The response to [`ClientRequest::ListOffsets`]: the matching record, if any.
    ListOffsets(Vec<(TopicPartition, Result<Option<ListedOffset>, PartitionError>)>),
    /// The response to [`ClientRequest::OffsetsForLeaderEpoch`]: the largest epoch at or below the requested
    /// one, and its end offset. `None` if the log has no such epoch, for which Kafka returns -1 in both
    /// fields.
    OffsetsForLeaderEpoch(Vec<(TopicPartition, Result<Option<EpochEnd>, PartitionError>)>),
    /// The response to [`ClientRequest::DeleteRecords`]: the low watermark, which is the lowest log start
    /// among the live replicas.
    DeleteRecords(Vec<(TopicPartition, Result<Offset, PartitionError>)>),
    /// The controller's response, or `None` if it could not be reached.
    Controller(Option<ControllerResponse>),
}

/// A produce request.
#[derive(Debug, Clone)]
pub struct Produce {
    /// The required acknowledgements.
    pub acks: Acks,
    /// How long to wait for them, in milliseconds.
    pub timeout_ms: u32,
    /// A record batch in wire format, with base offset 0, for each partition. Each partition may appear once.
    pub partitions: Vec<(TopicPartition, Bytes)>,
}

/// Records that were appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Produced {
    /// The offset of the first record.
    pub base: Offset,
    /// The timestamp assigned to them, in milliseconds since 1970, or -1 if they keep the producer's
    /// (`message.timestamp.type`).
    pub log_append_time: i64,
    /// The log start offset, or -1 if it is no longer known.
    pub log_start: Offset,
}

/// Why records were not appended, or not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The protocol error.
    pub error: PartitionError,
    /// What was found and what was expected, if that adds detail.
    pub message: Option<Arc<str>>,
}

impl From<PartitionError> for Refusal {
    fn from(error: PartitionError) -> Self {
        Self { error, message: None }
    }
}

/// The kind of client that sends a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FetchReader {
    /// A consumer that reads only from leaders, as in fetches before version 11 (KIP-392).
    ConsumerOfLeader,
    /// A consumer that reads up to the high watermark, from leaders or followers.
    Consumer,
    /// A debugging client that reads any replica up to its log end. This is replica id -3 in Kafka's fetches.
    Debug,
}

/// A fetch request.
///
/// It waits until `min_bytes` are available or it times out, or until any partition has an error, diverges or
/// is no longer led here.
#[derive(Debug, Clone)]
pub struct Fetch {
    /// The kind of client.
    pub reader: FetchReader,
    /// How long to wait, in milliseconds.
    pub max_wait_ms: u32,
    /// The number of bytes that ends the wait early.
    pub min_bytes: u32,
    /// The byte limit across all partitions, though at least one batch is returned.
    pub max_bytes: u32,
    /// The partitions to fetch, each listed once.
    pub partitions: Vec<FetchPartition>,
}

/// A fetch of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// The fetch position and leader epoch.
    pub fetch: PartitionFetch,
    /// The byte limit, though the first partition with data returns at least one batch.
    pub max_bytes: u32,
}

/// The fetch response for one partition.
#[derive(Debug, Clone)]
pub struct FetchedPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// Error, high watermark, log start, diverging epoch, and the extents of the bytes.
    pub answer: PartitionFetched,
    /// The leader of `answer.leader_epoch`, as far as this node knows. It is returned with errors as the
    /// current leader (KIP-320, KIP-951).
    pub leader: Option<NodeId>,
    /// Whole batches.
    pub records: Bytes,
}

/// A ListOffsets request.
#[derive(Debug, Clone)]
pub struct ListOffsets {
    /// The kind of requester.
    pub reader: OffsetReader,
    /// The query for each partition.
    pub partitions: Vec<OffsetQuery>,
}

/// The kind of requester of a ListOffsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OffsetReader {
    /// A client, which sees records below the high watermark. Replica id -1.
    Client,
    /// A follower, or anything else that may see a leader's log end. Replica id 0 or greater.
    Replica,
    /// A debugging client, which may ask any replica for its log end. Replica id -2.
    Debug,
}

/// An offset to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetQuery {
    /// The partition.
    pub partition: TopicPartition,
    /// The requester's current leader epoch, or [`NO_EPOCH`](highwater_core::NO_EPOCH) if unspecified.
    pub leader_epoch: Epoch,
    /// The offset to look up.
    pub at: OffsetAt,
}

/// The kind of offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OffsetAt {
    /// The high watermark for clients, and otherwise the log end. Timestamp -1.
    Latest,
    /// The start. Timestamp -2 (and -4, as long as nothing is stored remotely).
    Earliest,
    /// The record with the largest timestamp (KIP-734). Timestamp -3.
    MaxTimestamp,
    /// The first record at or after this time, in milliseconds since 1970.
    Timestamp(i64),
}

/// An offset that was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedOffset {
    /// The timestamp of its record in milliseconds since 1970, or -1 for the start and the end.
    pub timestamp: i64,
    /// The offset.
    pub offset: Offset,
    /// The leader epoch of its record, or the leader's current epoch for the end.
    /// [`NO_EPOCH`](highwater_core::NO_EPOCH) if unknown.
    pub leader_epoch: Epoch,
}

/// A query for the end offset of an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochQuery {
    /// The partition.
    pub partition: TopicPartition,
    /// The requester's current leader epoch, or [`NO_EPOCH`](highwater_core::NO_EPOCH) if unspecified.
    pub current_leader_epoch: Epoch,
    /// The epoch to look up.
    pub epoch: Epoch,
}

/// A DeleteRecords request.
#[derive(Debug, Clone)]
pub struct DeleteRecords {
    /// How long to wait for all live replicas to delete the records, in milliseconds.
    pub timeout_ms: u32,
    /// The offset of the first record to keep in each partition, or `None` for the high watermark (-1). Each
    /// partition may appear once.
    pub partitions: Vec<(TopicPartition, Option<Offset>)>,
}

/// A node's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterView {
    /// The active controller, if known.
    pub controller: Option<NodeId>,
    /// Unfenced brokers.
    pub brokers: Vec<NodeId>,
    /// Topics by name.
    pub topics: Vec<TopicView>,
}

/// A topic's name, its id, and each partition's leader and leader epoch.
pub type TopicView = (String, Uuid, Vec<(Option<NodeId>, i32)>);
