//! Vote, BeginQuorumEpoch and EndQuorumEpoch (KIP-595, KIP-853, KIP-996).
//!
//! Each message covers only the metadata log: one topic, one partition. Errors about the whole request (its
//! cluster id) go in the response's top-level error. Errors from the quorum core go in the partition's.

use highwater_core::quorum::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, QuorumError, ReplicaKey, VoteRequest,
    VoteResponse,
};
use highwater_core::{Epoch, NodeId, Uuid};
use highwater_wire::messages::{begin_quorum_epoch, end_quorum_epoch, vote};
use highwater_wire::{ErrorCode, Str};

use super::{SenderInfo, Untranslatable, untranslatable};

/// The topic of the metadata log.
pub const METADATA_TOPIC: Str = Str::from_static("__cluster_metadata");

/// Every error a quorum can return.
pub const QUORUM_ERRORS: &[QuorumError] = {
    use QuorumError::*;
    &[
        NotLeaderOrFollower,
        RequestTimedOut,
        InvalidRequest,
        FencedLeaderEpoch,
        UnknownLeaderEpoch,
        InconsistentVoterSet,
        SnapshotNotFound,
        PositionOutOfRange,
        InvalidVoterKey,
    ]
};

/// Parses an error code as a quorum error. `None` for 0.
pub fn quorum_error(code: i16) -> Result<Option<QuorumError>, Untranslatable> {
    if code == 0 {
        return Ok(None);
    }
    match QUORUM_ERRORS.iter().find(|error| **error as i16 == code) {
        Some(error) => Ok(Some(*error)),
        None => untranslatable(format!("{}, which no quorum says", ErrorCode(code))),
    }
}

/// The code of an error.
pub fn code(error: Option<QuorumError>) -> i16 {
    error.map_or(0, |error| error as i16)
}

/// Encodes a leader id for the wire.
pub fn leader_id(leader: Option<NodeId>) -> i32 {
    leader.map_or(-1, |leader| leader.0)
}

/// Decodes a leader id from the wire.
pub fn leader(id: i32) -> Option<NodeId> {
    (id >= 0).then_some(NodeId(id))
}

/// Encodes a log's last epoch for the wire. An empty log has 0, because Kafka rejects negative epochs.
pub fn last_epoch(epoch: Epoch) -> Epoch {
    epoch.max(0)
}

/// Fails if a response has a top-level error.
pub fn whole(name: &str, code: i16) -> Result<(), Untranslatable> {
    match ErrorCode(code).check() {
        Ok(()) => Ok(()),
        Err(code) => untranslatable(format!("{name} was refused: {code}")),
    }
}

/// The item of a list that has exactly one.
pub(super) fn only<T>(items: Vec<T>) -> Option<T> {
    <[T; 1]>::try_from(items).ok().map(|[item]| item)
}

/// Extracts the metadata log's partition from the message called `$what`, which must contain no other.
macro_rules! only_partition {
    ($what:expr, $topics:expr, $name:ident, $index:ident) => {
        only($topics)
            .filter(|topic| topic.$name == METADATA_TOPIC)
            .and_then(|topic| only(topic.partitions))
            .filter(|partition| partition.$index == 0)
            .ok_or_else(|| elsewhere($what))
    };
}
pub(super) use only_partition;

/// The error for a message about anything other than the metadata log.
pub fn elsewhere(name: &str) -> Untranslatable {
    Untranslatable(format!("{name} is not about partition 0 of {METADATA_TOPIC} alone"))
}

// ---- Vote ----

/// Builds the wire request.
pub fn vote(request: &VoteRequest, sender_info: &SenderInfo) -> vote::VoteRequest {
    let partition = vote::request::PartitionData {
        partition_index: 0,
        replica_epoch: request.epoch,
        replica_id: request.candidate.id.0,
        replica_directory_id: request.candidate.directory,
        voter_directory_id: request.voter.directory,
        last_offset_epoch: last_epoch(request.last_epoch),
        last_offset: request.last_offset,
        pre_vote: request.pre_vote,
    };
    vote::VoteRequest {
        cluster_id: Some(sender_info.cluster.clone()),
        voter_id: request.voter.id.0,
        topics: vec![vote::request::TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }],
    }
}

/// Parses the wire request.
pub fn parse_vote(request: vote::VoteRequest) -> Result<VoteRequest, Untranslatable> {
    let partition = only_partition!("Vote", request.topics, topic_name, partition_index)?;
    Ok(VoteRequest {
        epoch: partition.replica_epoch,
        candidate: ReplicaKey { id: NodeId(partition.replica_id), directory: partition.replica_directory_id },
        voter: ReplicaKey { id: NodeId(request.voter_id), directory: partition.voter_directory_id },
        last_epoch: partition.last_offset_epoch,
        last_offset: partition.last_offset,
        pre_vote: partition.pre_vote,
    })
}

/// Builds the wire response.
pub fn vote_answer(answer: &VoteResponse) -> vote::VoteResponse {
    let partition = vote::response::PartitionData {
        partition_index: 0,
        error_code: code(answer.error),
        leader_id: leader_id(answer.leader),
        leader_epoch: answer.epoch,
        vote_granted: answer.granted,
    };
    let topics = vec![vote::response::TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }];
    vote::VoteResponse { topics, ..Default::default() }
}

/// Parses the wire response.
pub fn vote_answered(response: vote::VoteResponse) -> Result<VoteResponse, Untranslatable> {
    whole("Vote", response.error_code)?;
    let partition = only_partition!("the response to Vote", response.topics, topic_name, partition_index)?;
    Ok(VoteResponse {
        error: quorum_error(partition.error_code)?,
        epoch: partition.leader_epoch,
        leader: leader(partition.leader_id),
        granted: partition.vote_granted,
    })
}

/// The responses to BeginQuorumEpoch and EndQuorumEpoch differ only in their types.
macro_rules! epoch_answers {
    ($module:ident :: $Response:ident, $name:literal, $answer:ident, $answered:ident) => {
        /// Builds the wire response.
        pub fn $answer(answer: &EpochResponse) -> $module::$Response {
            use $module::response::{PartitionData, TopicData};
            let partition = PartitionData {
                partition_index: 0,
                error_code: code(answer.error),
                leader_id: leader_id(answer.leader),
                leader_epoch: answer.epoch,
            };
            let topics = vec![TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }];
            $module::$Response { topics, ..Default::default() }
        }

        /// Parses the wire response.
        pub fn $answered(response: $module::$Response) -> Result<EpochResponse, Untranslatable> {
            whole($name, response.error_code)?;
            let what = concat!("the response to ", $name);
            let partition = only_partition!(what, response.topics, topic_name, partition_index)?;
            Ok(EpochResponse {
                error: quorum_error(partition.error_code)?,
                epoch: partition.leader_epoch,
                leader: leader(partition.leader_id),
            })
        }
    };
}

// ---- BeginQuorumEpoch ----

/// Builds the wire request.
pub fn begin(
    request: &BeginQuorumEpochRequest,
    sender_info: &SenderInfo,
) -> begin_quorum_epoch::BeginQuorumEpochRequest {
    use begin_quorum_epoch::request::{BeginQuorumEpochRequest, PartitionData, TopicData};
    let partition = PartitionData {
        partition_index: 0,
        voter_directory_id: request.voter.directory,
        leader_id: request.leader.0,
        leader_epoch: request.epoch,
    };
    BeginQuorumEpochRequest {
        cluster_id: Some(sender_info.cluster.clone()),
        voter_id: request.voter.id.0,
        topics: vec![TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }],
        leader_endpoints: Vec::new(),
    }
}

/// Parses the wire request.
pub fn parse_begin(
    request: begin_quorum_epoch::BeginQuorumEpochRequest,
) -> Result<BeginQuorumEpochRequest, Untranslatable> {
    let partition = only_partition!("BeginQuorumEpoch", request.topics, topic_name, partition_index)?;
    Ok(BeginQuorumEpochRequest {
        epoch: partition.leader_epoch,
        leader: NodeId(partition.leader_id),
        voter: ReplicaKey { id: NodeId(request.voter_id), directory: partition.voter_directory_id },
    })
}

epoch_answers!(
    begin_quorum_epoch::BeginQuorumEpochResponse,
    "BeginQuorumEpoch",
    begin_answer,
    begin_answered
);

// ---- EndQuorumEpoch ----

/// Builds the wire request.
pub fn end(
    request: &EndQuorumEpochRequest,
    sender_info: &SenderInfo,
) -> end_quorum_epoch::EndQuorumEpochRequest {
    use end_quorum_epoch::request::{EndQuorumEpochRequest, PartitionData, ReplicaInfo, TopicData};
    // The order of successors is only a hint, so the node id is enough.
    let candidate = |id: &NodeId| ReplicaInfo { candidate_id: id.0, candidate_directory_id: Uuid::ZERO };
    let partition = PartitionData {
        partition_index: 0,
        leader_id: request.leader.0,
        leader_epoch: request.epoch,
        preferred_candidates: request.successors.iter().map(candidate).collect(),
        ..Default::default()
    };
    EndQuorumEpochRequest {
        cluster_id: Some(sender_info.cluster.clone()),
        topics: vec![TopicData { topic_name: METADATA_TOPIC, partitions: vec![partition] }],
        leader_endpoints: Vec::new(),
    }
}

/// Parses the wire request.
pub fn parse_end(
    request: end_quorum_epoch::EndQuorumEpochRequest,
) -> Result<EndQuorumEpochRequest, Untranslatable> {
    let partition = only_partition!("EndQuorumEpoch", request.topics, topic_name, partition_index)?;
    let candidates = partition.preferred_candidates.iter().map(|candidate| candidate.candidate_id);
    let successors = candidates.chain(partition.preferred_successors.iter().copied()).map(NodeId);
    Ok(EndQuorumEpochRequest {
        epoch: partition.leader_epoch,
        leader: NodeId(partition.leader_id),
        successors: successors.collect(),
    })
}

epoch_answers!(end_quorum_epoch::EndQuorumEpochResponse, "EndQuorumEpoch", end_answer, end_answered);

// The former names.
#[doc(hidden)]
pub use {parse_begin as begin_asked, parse_end as end_asked, parse_vote as vote_asked};
