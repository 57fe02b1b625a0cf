//! Translates between the node's types and Kafka's messages.
//!
//! Requests between nodes use Kafka's own APIs, each in its newest version. [`encode`] turns the node's
//! request into a frame, and [`decode`] parses the response frame. The server side uses individual functions,
//! which its API handlers call.
//!
//! # Invariants
//! - Every field that a core needs round-trips unchanged. Property tests check this for each kind of request
//!   and response.
//! - Unexpected input (another topic, an unknown error code) is an error, never guessed at.
//! - A response covering several topics or resources is matched to the request by name, not by position.
//!   Missing parts count as failed. If the wire format has no top-level error, an error for the whole request
//!   is repeated on each part.
//!
//! # Differences from Kafka
//! - Responses to brokers have no field for an error message, so the receiver sees the error code's name.
//! - A client's request goes to the controller as the broker's own, not in an Envelope. Without access
//!   control the controller need not know the client.
//! - AlterPartition carries one broker epoch for all partitions. Entries from an earlier epoch are not sent,
//!   and get STALE_BROKER_EPOCH as they would from the controller.

pub(crate) mod brokers;
pub(crate) mod configs;
pub(crate) mod elections;
pub(crate) mod features;
pub(crate) mod fetch;
#[cfg(test)]
mod forwarded_tests;
#[cfg(test)]
mod tests;
pub(crate) mod topics;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse};
use highwater_core::partition::PartitionError;
use highwater_node::message::{PeerRequest, PeerResponse};
use highwater_quorum::kafka;
pub(crate) use highwater_quorum::kafka::{Untranslatable, election as quorum};
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages as wire;
use highwater_wire::{ApiRequest, ErrorCode, Str};

/// The details about itself that a node puts in its requests.
#[derive(Debug, Clone)]
pub(crate) struct SenderInfo {
    /// The details for quorum members, some of which go in all requests.
    pub(crate) quorum: kafka::SenderInfo,
    /// `node.id`.
    pub(crate) node: NodeId,
    /// The timeout for client requests forwarded to the controller, in milliseconds.
    pub(crate) timeout_ms: i32,
}

/// Returns an error with this message.
pub(crate) fn untranslatable<T>(what: impl Into<String>) -> Result<T, Untranslatable> {
    Err(Untranslatable(what.into()))
}

/// Encodes a request to another node.
pub(crate) fn encode(
    request: &PeerRequest,
    sender_info: &SenderInfo,
    correlation: i32,
) -> Result<Frame, Untranslatable> {
    let asking = RequestEncoder { sender_info, correlation };
    match request {
        PeerRequest::Quorum(request) => kafka::encode(request, &sender_info.quorum, correlation),
        PeerRequest::Fetch(fetch) => asking.frame(&fetch::replica(fetch, sender_info.node, sender_info)),
        PeerRequest::Controller(request) => encode_for_controller(request, &asking),
    }
}

/// Decodes another node's response to `request`.
pub(crate) fn decode(request: &PeerRequest, frame: Bytes) -> Result<PeerResponse, Untranslatable> {
    Ok(match request {
        PeerRequest::Quorum(request) => {
            let (response, bytes) = kafka::decode(request, frame)?;
            PeerResponse::Quorum(response, bytes)
        }
        PeerRequest::Fetch(_) => {
            PeerResponse::Fetch(fetch::replica_answered(answer::<wire::FetchRequest>(frame)?)?)
        }
        PeerRequest::Controller(request) => PeerResponse::Controller(decode_of_controller(request, frame)?),
    })
}

fn encode_for_controller(
    request: &ControllerRequest,
    asking: &RequestEncoder<'_>,
) -> Result<Frame, Untranslatable> {
    let timeout_ms = asking.sender_info.timeout_ms;
    match request {
        ControllerRequest::RegisterBroker(register) => asking.frame(&brokers::register(register)),
        ControllerRequest::Heartbeat(heartbeat) => asking.frame(&brokers::heartbeat(heartbeat)),
        ControllerRequest::UnregisterBroker(broker) => asking.frame(&brokers::unregister(*broker)),
        ControllerRequest::AlterPartitions(requested) => asking.frame(&brokers::alter_partitions(requested)),
        ControllerRequest::AllocateProducerIds { broker, broker_epoch } => {
            asking.frame(&brokers::allocate_producer_ids(*broker, *broker_epoch))
        }
        ControllerRequest::CreateTopics { topics, validate_only } => {
            asking.frame(&topics::create_topics(topics, *validate_only, timeout_ms))
        }
        ControllerRequest::CreatePartitions { topics, validate_only } => {
            asking.frame(&topics::create_partitions(topics, *validate_only, timeout_ms))
        }
        ControllerRequest::DeleteTopics(topics) => asking.frame(&topics::delete_topics(topics, timeout_ms)),
        ControllerRequest::ElectLeaders { kind, partitions } => {
            asking.frame(&elections::elect_leaders(*kind, partitions.as_deref(), timeout_ms))
        }
        ControllerRequest::AlterConfigs { changes, validate_only } => {
            asking.frame(&configs::alter_configs(changes, *validate_only))
        }
        ControllerRequest::UpdateFeatures { updates, validate_only } => {
            asking.frame(&features::update_features(updates, *validate_only, timeout_ms))
        }
    }
}

fn decode_of_controller(
    request: &ControllerRequest,
    frame: Bytes,
) -> Result<ControllerResponse, Untranslatable> {
    Ok(match request {
        ControllerRequest::RegisterBroker(_) => {
            brokers::registered(&answer::<wire::BrokerRegistrationRequest>(frame)?)
        }
        ControllerRequest::Heartbeat(_) => brokers::heard(&answer::<wire::BrokerHeartbeatRequest>(frame)?),
        ControllerRequest::UnregisterBroker(_) => {
            brokers::unregistered(&answer::<wire::UnregisterBrokerRequest>(frame)?)
        }
        ControllerRequest::AlterPartitions(requested) => {
            brokers::altered(requested, answer::<wire::AlterPartitionRequest>(frame)?)?
        }
        ControllerRequest::AllocateProducerIds { .. } => {
            brokers::allocated(&answer::<wire::AllocateProducerIdsRequest>(frame)?)
        }
        ControllerRequest::CreateTopics { topics, .. } => {
            topics::topics_created(topics, answer::<wire::CreateTopicsRequest>(frame)?)
        }
        ControllerRequest::CreatePartitions { topics, .. } => {
            topics::partitions_created(topics, answer::<wire::CreatePartitionsRequest>(frame)?)
        }
        ControllerRequest::DeleteTopics(topics) => {
            topics::topics_deleted(topics, &answer::<wire::DeleteTopicsRequest>(frame)?)
        }
        ControllerRequest::ElectLeaders { .. } => {
            elections::leaders_elected(answer::<wire::ElectLeadersRequest>(frame)?)
        }
        ControllerRequest::AlterConfigs { changes, .. } => {
            configs::configs_altered(changes, answer::<wire::IncrementalAlterConfigsRequest>(frame)?)
        }
        ControllerRequest::UpdateFeatures { .. } => {
            features::features_updated(answer::<wire::UpdateFeaturesRequest>(frame)?)
        }
    })
}

/// A request being encoded.
struct RequestEncoder<'a> {
    sender_info: &'a SenderInfo,
    correlation: i32,
}

impl RequestEncoder<'_> {
    /// Encodes a request in its newest version.
    fn frame<R: ApiRequest>(&self, request: &R) -> Result<Frame, Untranslatable> {
        let name = self.sender_info.quorum.name.clone();
        Frame::request(request, *R::VERSIONS.end(), self.correlation, Some(name))
            .map_err(|error| Untranslatable(format!("{} has {error}", R::NAME)))
    }
}

/// Decodes the response to an `R` in its newest version.
fn answer<R: ApiRequest>(frame: Bytes) -> Result<R::Response, Untranslatable> {
    decode_response::<R>(*R::VERSIONS.end(), frame)
        .map_err(|error| Untranslatable(format!("the response to {} {error}", R::NAME)))
}

/// An error for a request to the controller.
pub(crate) fn rejection(code: ErrorCode, why: impl ToString) -> ControllerError {
    ControllerError { code: code.0, message: why.to_string() }
}

/// Converts the error code of a response that has no message to a result.
pub(crate) fn accepted(code: i16) -> Result<(), ControllerError> {
    match ErrorCode(code) {
        code if code.is_error() => Err(rejection(code, format_args!("the controller returned {code}"))),
        _ => Ok(()),
    }
}

/// Parses an error code as a partition error. `None` for 0.
pub(crate) fn partition_error(code: i16) -> Result<Option<PartitionError>, Untranslatable> {
    if code == 0 {
        return Ok(None);
    }
    match PARTITION_ERRORS.iter().find(|error| **error as i16 == code) {
        Some(error) => Ok(Some(*error)),
        None => untranslatable(format!("{}, which is not a partition error", ErrorCode(code))),
    }
}

/// Every error a partition can return.
const PARTITION_ERRORS: &[PartitionError] = {
    use PartitionError::*;
    &[
        OffsetOutOfRange,
        CorruptMessage,
        UnknownTopicOrPartition,
        LeaderNotAvailable,
        NotLeaderOrFollower,
        RequestTimedOut,
        MessageTooLarge,
        InvalidTopic,
        NotEnoughReplicas,
        NotEnoughReplicasAfterAppend,
        InvalidTimestamp,
        NotController,
        InvalidRequest,
        UnsupportedForMessageFormat,
        PolicyViolation,
        OutOfOrderSequenceNumber,
        DuplicateSequenceNumber,
        InvalidProducerEpoch,
        InvalidTxnState,
        StorageError,
        UnknownProducerId,
        FencedLeaderEpoch,
        UnknownLeaderEpoch,
        UnsupportedCompressionType,
        StaleBrokerEpoch,
        OffsetNotAvailable,
        InvalidRecord,
        InvalidUpdateVersion,
        UnknownTopicId,
        IneligibleReplica,
        NewLeaderElected,
    ]
};

/// Converts node ids for the wire.
pub(crate) fn ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}

/// Converts wire ids to node ids.
pub(crate) fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Converts an error code and its message to a result.
pub(crate) fn outcome(code: i16, message: Option<Str>) -> Result<(), ControllerError> {
    match code {
        0 => Ok(()),
        code => Err(ControllerError { code, message: message.map(String::from).unwrap_or_default() }),
    }
}

/// The error code and message of a result.
pub(crate) fn codes<T>(result: Result<T, ControllerError>) -> (i16, Option<Str>) {
    match result {
        Ok(_) => (0, None),
        Err(error) => (error.code, Some(error.message.into())),
    }
}

/// The error for a part that is missing from a response.
pub(crate) fn unanswered() -> ControllerError {
    rejection(ErrorCode::UNKNOWN_SERVER_ERROR, "the controller did not respond to this part of the request")
}
