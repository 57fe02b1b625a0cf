//! The quorum core's inputs and outputs.
//!
//! Requests and responses mirror Kafka's, with the fields that the protocol needs. A response is delivered
//! together with its request, so the core never has to guess which one it answers. The driver keeps each
//! request until it is answered or abandoned.

use alloc::vec::Vec;

use crate::{Epoch, EpochEnd, Extent, NO_EPOCH, NodeId, Offset, Token, Uuid};

/// A voter: the node and the directory that holds its log (KIP-853). A replaced disk has a different
/// directory id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    /// `node.id`.
    pub id: NodeId,
    /// `directory.id`, or [`Uuid::ZERO`] if unknown.
    pub directory: Uuid,
}

/// A voter's durable state (`quorum-state`), written atomically as one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct ElectionState {
    /// The epoch, which is 0 before any election.
    pub epoch: Epoch,
    /// The leader of the epoch, once known.
    pub leader: Option<NodeId>,
    /// The candidate this voter voted for in the epoch. May be dropped once the leader is known.
    pub voted: Option<ReplicaKey>,
}

/// Identifies a snapshot of everything below `end`, whose last record has `epoch` (KIP-630).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotId {
    /// The offset after the last record in it.
    pub end: Offset,
    /// The epoch of that record.
    pub epoch: Epoch,
}

/// A request between controllers, or from an observer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Request {
    /// Requests a vote or a pre-vote (KIP-996).
    Vote(VoteRequest),
    /// Announces the leader.
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    /// Announces that the leader resigns.
    EndQuorumEpoch(EndQuorumEpochRequest),
    /// Requests records. Also reports the sender's log end, which acknowledges everything before it.
    Fetch(FetchRequest),
    /// Requests a chunk of a snapshot.
    FetchSnapshot(FetchSnapshotRequest),
}

/// The response to the [`Request`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Response {
    /// Answers [`Request::Vote`].
    Vote(VoteResponse),
    /// Answers [`Request::BeginQuorumEpoch`].
    BeginQuorumEpoch(EpochResponse),
    /// Answers [`Request::EndQuorumEpoch`].
    EndQuorumEpoch(EpochResponse),
    /// Answers [`Request::Fetch`].
    Fetch(FetchResponse),
    /// Answers [`Request::FetchSnapshot`].
    FetchSnapshot(FetchSnapshotResponse),
}

impl Response {
    /// The responder's epoch, and that epoch's leader if known.
    pub fn epoch_and_leader(&self) -> (Epoch, Option<NodeId>) {
        match self {
            Self::Vote(response) => (response.epoch, response.leader),
            Self::BeginQuorumEpoch(response) | Self::EndQuorumEpoch(response) => {
                (response.epoch, response.leader)
            }
            Self::Fetch(response) => (response.epoch, response.leader),
            Self::FetchSnapshot(response) => (response.epoch, response.leader),
        }
    }
}

/// `Vote`, version 2.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoteRequest {
    /// The candidate's epoch. In a pre-vote, the sender's current epoch.
    pub epoch: Epoch,
    /// The sender.
    pub candidate: ReplicaKey,
    /// The receiver, as the candidate knows it.
    pub voter: ReplicaKey,
    /// The epoch of the last record in the candidate's log.
    pub last_epoch: Epoch,
    /// The end of the candidate's log.
    pub last_offset: Offset,
    /// Whether this is a pre-vote, which is not binding.
    pub pre_vote: bool,
}

impl VoteRequest {
    /// Whether no candidate could send this request. Its log end is impossible, or its last epoch is not
    /// below the candidate's epoch (for a pre-vote, is above it).
    pub(super) fn contradicts_itself(&self) -> bool {
        let is_ahead =
            if self.pre_vote { self.last_epoch > self.epoch } else { self.last_epoch >= self.epoch };
        is_ahead || ends_nowhere(self.last_offset, self.last_epoch)
    }
}

impl FetchRequest {
    /// Whether no replica could send this request. Its position is impossible, or it has records from an
    /// epoch after its own.
    pub(super) fn contradicts_itself(&self) -> bool {
        self.epoch < 0 || self.last_epoch > self.epoch || ends_nowhere(self.offset, self.last_epoch)
    }
}

/// Whether no log could end like this. A log without a last epoch must be empty.
fn ends_nowhere(end: Offset, last_epoch: Epoch) -> bool {
    end < 0 || last_epoch < NO_EPOCH || last_epoch == NO_EPOCH && end > 0
}

/// The response to a [`VoteRequest`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoteResponse {
    /// Why the request was not considered at all.
    pub error: Option<QuorumError>,
    /// The voter's epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if the voter knows it.
    pub leader: Option<NodeId>,
    /// Whether the vote is granted.
    pub granted: bool,
}

/// `BeginQuorumEpoch`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BeginQuorumEpochRequest {
    /// The epoch that begins.
    pub epoch: Epoch,
    /// The epoch's leader, which is the sender.
    pub leader: NodeId,
    /// The receiver, as the leader knows it.
    pub voter: ReplicaKey,
}

/// `EndQuorumEpoch`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndQuorumEpochRequest {
    /// The epoch that ends.
    pub epoch: Epoch,
    /// The epoch's leader, which is the sender.
    pub leader: NodeId,
    /// The preferred successors, most up to date first.
    pub successors: Vec<NodeId>,
}

/// The response to [`BeginQuorumEpochRequest`] and [`EndQuorumEpochRequest`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochResponse {
    /// The error, if any.
    pub error: Option<QuorumError>,
    /// The receiver's epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if the receiver knows it.
    pub leader: Option<NodeId>,
}

/// `Fetch` of the metadata log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchRequest {
    /// The fetching replica.
    pub replica: ReplicaKey,
    /// The epoch in which it follows.
    pub epoch: Epoch,
    /// The end of its log. A voter has flushed everything below it.
    pub offset: Offset,
    /// The epoch of its last record.
    pub last_epoch: Epoch,
    /// Its high watermark, if known. The leader responds immediately if it has a later one.
    pub high_watermark: Option<Offset>,
    /// How long the leader may wait for something new to return, in milliseconds.
    pub max_wait_ms: u32,
}

/// The response to a [`FetchRequest`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchResponse {
    /// The error, if any.
    pub error: Option<QuorumError>,
    /// The receiver's epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if the receiver knows it.
    pub leader: Option<NodeId>,
    /// The leader's high watermark, if it knows one.
    pub high_watermark: Option<Offset>,
    /// Where the leader's log starts.
    pub log_start: Offset,
    /// Where the follower must truncate, if its log has diverged.
    pub diverging: Option<EpochEnd>,
    /// The snapshot that the follower must fetch instead of records.
    pub snapshot: Option<SnapshotId>,
    /// The records. In an outgoing response, these are the records that may be sent. The driver sends any
    /// prefix of whole batches and updates this field to match. In an incoming response, they are the records
    /// received, already validated.
    pub records: Vec<Extent>,
}

/// `FetchSnapshot`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchSnapshotRequest {
    /// The fetching replica.
    pub replica: ReplicaKey,
    /// The epoch in which it follows.
    pub epoch: Epoch,
    /// The snapshot to fetch.
    pub snapshot: SnapshotId,
    /// The byte position to read from.
    pub position: u64,
}

/// The response to a [`FetchSnapshotRequest`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchSnapshotResponse {
    /// The error, if any.
    pub error: Option<QuorumError>,
    /// The receiver's epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if the receiver knows it.
    pub leader: Option<NodeId>,
    /// The snapshot being fetched.
    pub snapshot: SnapshotId,
    /// The snapshot's total size in bytes. The core leaves it 0 for the driver to fill in.
    pub size: u64,
    /// The byte position of this chunk.
    pub position: u64,
    /// The length of this chunk. The core leaves it 0, and the driver reads and attaches the bytes and fills
    /// it in.
    pub length: u64,
}

/// Kafka's quorum errors, with their protocol error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i16)]
pub enum QuorumError {
    /// The receiver is not currently the leader.
    NotLeaderOrFollower = 6,
    /// A held fetch was superseded by another from the same replica, which no longer waits for this response.
    RequestTimedOut = 7,
    /// A field contradicts another, or the receiver's role.
    InvalidRequest = 42,
    /// The sender's epoch is behind.
    FencedLeaderEpoch = 74,
    /// The sender's epoch is ahead.
    UnknownLeaderEpoch = 75,
    /// The sender or the receiver is not a voter.
    InconsistentVoterSet = 94,
    /// The snapshot does not exist.
    SnapshotNotFound = 98,
    /// The position is beyond the end of the snapshot.
    PositionOutOfRange = 99,
    /// The request names a directory other than the receiver's.
    InvalidVoterKey = 125,
}

/// An event that the driver reports to the core.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Input {
    /// A request arrived. The response carries the same token and may come much later.
    Request {
        /// Identifies the request.
        token: Token,
        /// The request.
        request: Request,
    },
    /// A response arrived.
    Response {
        /// The responder.
        from: NodeId,
        /// The original request.
        request: Request,
        /// The response.
        response: Response,
    },
    /// A request will get no response, because its connection broke or it timed out.
    Failed {
        /// The node it was sent to.
        to: NodeId,
        /// The original request.
        request: Request,
    },
    /// Everything below `through` is on disk.
    Flushed {
        /// The offset after the last flushed record.
        through: Offset,
    },
    /// A snapshot is complete on disk, either from [`Effect::WriteSnapshot`] or taken by the state machine.
    Snapshot(SnapshotId),
    /// Resign if leading, because the node is stopping or its state machine cannot lead.
    Resign,
}

/// An action for the driver to perform, in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Make this durable, atomically, **before** any later effect.
    SaveElection(ElectionState),
    /// Truncate the log at this offset, before any later effect.
    Truncate {
        /// The new end.
        end: Offset,
    },
    /// Append a LeaderChange control record (KIP-595) at this extent. If the extent has room for three records, a KRaftVersionRecord and a
    /// VotersRecord with [`Quorum::recorded_voters`](super::Quorum::recorded_voters) follow in the same batch.
    AppendLeaderChange {
        /// Where to append.
        extent: Extent,
        /// The leader.
        leader: NodeId,
        /// The voters.
        voters: Vec<NodeId>,
        /// The voters that elected it.
        granting: Vec<NodeId>,
    },
    /// Append all records of the response being handled.
    AppendFetched {
        /// The end of the log after the append.
        end: Offset,
    },
    /// Flush the log, and report [`Input::Flushed`] when done.
    Flush {
        /// Flush at least up to this offset.
        through: Offset,
    },
    /// Write the bytes of the response being handled to a snapshot. Report [`Input::Snapshot`] once it is
    /// `complete` and durable.
    WriteSnapshot {
        /// The snapshot.
        snapshot: SnapshotId,
        /// The byte position to write at.
        position: u64,
        /// Whether this is the last chunk.
        complete: bool,
    },
    /// Drop the whole log and continue at the end of this snapshot, which the state machine must load.
    RestartFromSnapshot(SnapshotId),
    /// Send a request.
    Send {
        /// The receiver.
        to: NodeId,
        /// The request.
        request: Request,
    },
    /// Respond to a request.
    Reply {
        /// Identifies the request.
        token: Token,
        /// The response.
        response: Response,
    },
    /// The high watermark advanced, and the records below it may be applied.
    Committed {
        /// The high watermark.
        high_watermark: Offset,
    },
    /// The state machine leads from `start` on, once it has applied everything below (KAFKA-15345).
    Lead {
        /// The epoch.
        epoch: Epoch,
        /// The offset of its LeaderChange record.
        start: Offset,
    },
    /// The state machine no longer leads.
    Unlead {
        /// The epoch that it no longer leads.
        epoch: Epoch,
    },
}
