//! Errors that reach the application.

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::{checks, ensure};

/// The errors that Kafka's clients retry.
const RETRIABLE: [&str; 22] = [
    "BROKER_NOT_AVAILABLE",
    "COORDINATOR_LOAD_IN_PROGRESS",
    "COORDINATOR_NOT_AVAILABLE",
    "CORRUPT_MESSAGE",
    "FENCED_LEADER_EPOCH",
    "INCONSISTENT_TOPIC_ID",
    "KAFKA_STORAGE_ERROR",
    "LEADER_NOT_AVAILABLE",
    "LISTENER_NOT_FOUND",
    "NETWORK_EXCEPTION",
    "NOT_COORDINATOR",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "NOT_LEADER_OR_FOLLOWER",
    "OFFSET_NOT_AVAILABLE",
    "REPLICA_NOT_AVAILABLE",
    "REQUEST_TIMED_OUT",
    "THROTTLING_QUOTA_EXCEEDED",
    "UNKNOWN_LEADER_EPOCH",
    "UNKNOWN_TOPIC_ID",
    "UNKNOWN_TOPIC_OR_PARTITION",
    "UNSTABLE_OFFSET_COMMIT",
];

/// A node responds to a valid request with an error.
pub(crate) struct ErrorResponse<'a> {
    pub(crate) node: Member,
    /// The name of the API.
    pub(crate) request: &'a str,
    /// Kafka's name for the error.
    pub(crate) error: &'a str,
}

fn error_is_retriable(&ErrorResponse { node, request, error }: &ErrorResponse<'_>) -> Outcome {
    ensure!(
        RETRIABLE.contains(&error),
        "success, or an error that clients retry",
        "{node}, which responds to {request} with {error}"
    );
    Ok(())
}

checks! {
    ErrorResponse<'_>: ["clients/errors/1" => error_is_retriable];
}
