//! The controller's errors, with Kafka's error codes.

use alloc::format;
use alloc::string::String;

use super::message::{ControllerError, ControllerRequest, ControllerResponse};
use crate::NodeId;

impl ControllerRequest {
    /// Builds the response that rejects this whole request.
    pub fn refused(&self, error: ControllerError) -> ControllerResponse {
        match self {
            Self::RegisterBroker(_) => ControllerResponse::RegisterBroker(Err(error)),
            Self::Heartbeat(_) => ControllerResponse::Heartbeat(Err(error)),
            Self::UnregisterBroker(_) => ControllerResponse::UnregisterBroker(Err(error)),
            Self::AlterPartitions(_) => ControllerResponse::AlterPartitions(Err(error)),
            Self::CreateTopics { .. } => ControllerResponse::CreateTopics(Err(error)),
            Self::DeleteTopics(_) => ControllerResponse::DeleteTopics(Err(error)),
            Self::CreatePartitions { .. } => ControllerResponse::CreatePartitions(Err(error)),
            Self::ElectLeaders { .. } => ControllerResponse::ElectLeaders(Err(error)),
            Self::AlterConfigs { .. } => ControllerResponse::AlterConfigs(Err(error)),
            Self::AllocateProducerIds { .. } => ControllerResponse::AllocateProducerIds(Err(error)),
            Self::UpdateFeatures { .. } => ControllerResponse::UpdateFeatures(Err(error)),
        }
    }
}

impl ControllerResponse {
    /// Returns a response of the same kind that rejects the whole request.
    pub(super) fn refused(&self, error: ControllerError) -> Self {
        match self {
            Self::RegisterBroker(_) => Self::RegisterBroker(Err(error)),
            Self::Heartbeat(_) => Self::Heartbeat(Err(error)),
            Self::UnregisterBroker(_) => Self::UnregisterBroker(Err(error)),
            Self::AlterPartitions(_) => Self::AlterPartitions(Err(error)),
            Self::CreateTopics(_) => Self::CreateTopics(Err(error)),
            Self::DeleteTopics(_) => Self::DeleteTopics(Err(error)),
            Self::CreatePartitions(_) => Self::CreatePartitions(Err(error)),
            Self::ElectLeaders(_) => Self::ElectLeaders(Err(error)),
            Self::AlterConfigs(_) => Self::AlterConfigs(Err(error)),
            Self::AllocateProducerIds(_) => Self::AllocateProducerIds(Err(error)),
            Self::UpdateFeatures(_) => Self::UpdateFeatures(Err(error)),
        }
    }
}

/// Defines constants for Kafka's error codes, each with a name, a code and a description.
macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $code:literal;)*) => {
        /// The error codes that a controller returns, numbered as in the protocol.
        impl ControllerError {
            $($(#[$doc])* pub const $name: i16 = $code;)*
        }
    };
}

codes! {
    /// An unexpected error.
    UNKNOWN_SERVER_ERROR = -1;
    /// No such topic or partition.
    UNKNOWN_TOPIC_OR_PARTITION = 3;
    /// An invalid topic name.
    INVALID_TOPIC = 17;
    /// An unsupported feature or version.
    UNSUPPORTED_VERSION = 35;
    /// A topic with this name already exists.
    TOPIC_ALREADY_EXISTS = 36;
    /// An invalid number of partitions.
    INVALID_PARTITIONS = 37;
    /// More replicas than brokers, or no replicas.
    INVALID_REPLICATION_FACTOR = 38;
    /// An invalid replica assignment.
    INVALID_REPLICA_ASSIGNMENT = 39;
    /// An invalid configuration.
    INVALID_CONFIG = 40;
    /// The receiver is not the active controller.
    NOT_CONTROLLER = 41;
    /// The request's fields contradict each other.
    INVALID_REQUEST = 42;
    /// The request asks for too much at once.
    POLICY_VIOLATION = 44;
    /// The sender's broker epoch is not its latest.
    STALE_BROKER_EPOCH = 77;
    /// The preferred replica cannot lead now.
    PREFERRED_LEADER_NOT_AVAILABLE = 80;
    /// No replica is available to lead.
    ELIGIBLE_LEADERS_NOT_AVAILABLE = 83;
    /// The partition already has the right leader.
    ELECTION_NOT_NEEDED = 84;
    /// There is no reassignment to cancel.
    NO_REASSIGNMENT_IN_PROGRESS = 85;
    /// An invalid feature level.
    INVALID_UPDATE_VERSION = 95;
    /// No topic has this id.
    UNKNOWN_TOPIC_ID = 100;
    /// Another live process is registered under this id.
    DUPLICATE_BROKER_REGISTRATION = 101;
    /// No broker with this id is registered.
    BROKER_ID_NOT_REGISTERED = 102;
    /// The sender belongs to another cluster.
    INCONSISTENT_CLUSTER_ID = 104;
    /// A registration that is inconsistent, or conflicts with others.
    INVALID_REGISTRATION = 119;
}

impl ControllerError {
    /// The receiver is not the active controller.
    pub fn not_controller() -> Self {
        Self::new(Self::NOT_CONTROLLER, "this node is not the active controller")
    }

    pub(super) fn new(code: i16, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(super) fn unknown_topic(name: &str) -> Self {
        Self::new(Self::UNKNOWN_TOPIC_OR_PARTITION, format!("there is no topic {name}"))
    }

    pub(super) fn not_registered(broker: NodeId) -> Self {
        Self::new(Self::BROKER_ID_NOT_REGISTERED, format!("broker {} is not registered", broker.0))
    }
}
