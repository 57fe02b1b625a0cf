//! Follower fetches and their sessions (KIP-227).

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::partition::{PartitionFetch, PartitionFetched};

use super::TopicPartition;

/// The session id and epoch of a fetch request.
///
/// | epoch | id | the request lists |
/// |---|---|---|
/// | -1 | 0, or a session to close | all partitions, without creating a session |
/// | 0 | 0, or a session to close | all partitions, and asks for a session |
/// | 1 and up | the session | the changes since the previous fetch, which had the previous epoch |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchSession {
    /// The session id assigned by the leader, or 0 for none.
    pub id: i32,
    /// The fetch's sequence number within the session.
    pub epoch: i32,
}

impl FetchSession {
    /// A sessionless fetch.
    pub const NONE: Self = Self { id: 0, epoch: -1 };

    /// Starts a session without closing another.
    pub const NEW: Self = Self { id: 0, epoch: 0 };

    /// The first incremental fetch of a new session.
    pub fn first_incremental(id: i32) -> Self {
        Self { id, epoch: 1 }
    }

    /// The former name of [`Self::first_incremental`].
    #[doc(hidden)]
    pub fn begun(id: i32) -> Self {
        Self::first_incremental(id)
    }

    /// Starts a session that replaces this one.
    pub fn anew(self) -> Self {
        Self { epoch: 0, ..self }
    }

    /// The next fetch in the session. The epoch wraps to 1, since 0 starts a session.
    pub fn next(self) -> Self {
        Self { epoch: self.epoch.checked_add(1).unwrap_or(1), ..self }
    }

    /// Whether the request lists all partitions.
    pub fn is_full(self) -> bool {
        self.epoch <= 0
    }
}

/// A fetch session error. The numbers are the protocol's error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i16)]
pub enum FetchSessionError {
    /// This follower has no such session.
    NotFound = 70,
    /// The session expects another epoch, because a request was lost, delayed or duplicated.
    InvalidEpoch = 71,
}

/// A follower's fetch of partitions that the receiver leads.
#[derive(Debug, Clone)]
pub struct ReplicaFetch {
    /// Its broker epoch.
    pub broker_epoch: i64,
    /// The session.
    pub session: FetchSession,
    /// The partitions to fetch: all of them in a full fetch, and otherwise those that changed.
    pub partitions: Vec<ReplicaFetchPartition>,
    /// The partitions to remove from the session.
    pub forgotten: Vec<TopicPartition>,
    /// How long the leader may wait for data, in milliseconds.
    pub max_wait_ms: u32,
    /// The number of bytes that ends the wait early.
    pub min_bytes: u32,
    /// The byte limit across all partitions, though at least one batch is returned.
    pub max_bytes: u32,
}

/// A follower's fetch of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaFetchPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// The fetch position.
    pub fetch: PartitionFetch,
    /// The follower's log start offset, for the low watermark of DeleteRecords (KIP-107).
    pub log_start: Offset,
    /// The byte limit, though at least one batch is returned.
    pub max_bytes: u32,
}

/// The response to a [`ReplicaFetch`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaFetched {
    /// The session id for the next incremental fetch, or 0 if the next must be a full fetch.
    pub session: i32,
    /// The results with their record bytes. A full fetch covers all partitions, and an incremental one only
    /// those with something to report.
    pub answers: Vec<(TopicPartition, PartitionFetched, Bytes)>,
}
