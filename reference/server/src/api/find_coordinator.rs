//! FindCoordinator: finds a group's coordinator (KIP-699).
//!
//! A group's offsets are in one partition of [`OFFSETS_TOPIC`], whose leader coordinates the group. The topic
//! is created on the first lookup.
//!
//! There are no transactions. A lookup for a transactional id gets an authorisation error with a message that
//! explains why. That is the only error on which the Java, librdkafka and kafka-python producers all give up
//! at once. On any other, at least one of them retries until it times out.

use std::collections::BTreeSet;

use highwater_core::controller::Image;
use highwater_core::group::partition_of;
use highwater_wire::messages::find_coordinator::response::Coordinator;
use highwater_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, cluster, creation};
use crate::runtime::OFFSETS_TOPIC;

/// The error message for clients that want transactions.
pub(super) const NO_TRANSACTIONS: &str =
    "transactions are not supported by this broker: remove transactional.id";

/// The first version with multiple keys per request.
const SEVERAL_SINCE: i16 = 4;

/// Key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// Answers FindCoordinator.
pub(super) async fn respond(
    call: Call<'_>,
    request: FindCoordinatorRequest,
) -> Handled<FindCoordinatorResponse> {
    let keys = if call.header.version >= SEVERAL_SINCE {
        request.coordinator_keys
    } else {
        vec![request.key.clone()]
    };
    let coordinators = match request.key_type {
        GROUP => of_groups(call, keys).await?,
        TRANSACTION => {
            let error = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
            keys.into_iter().map(|key| refused(key, error, NO_TRANSACTIONS.into())).collect()
        }
        kind => {
            let refused = |key| {
                let message = format!("unknown coordinator type {kind}: use 0 for groups");
                refused(key, ErrorCode::INVALID_REQUEST, message)
            };
            keys.into_iter().map(refused).collect::<Vec<_>>()
        }
    };
    Ok(response(call.header.version, coordinators))
}

fn response(version: i16, mut coordinators: Vec<Coordinator>) -> FindCoordinatorResponse {
    if version >= SEVERAL_SINCE {
        return FindCoordinatorResponse { coordinators, ..Default::default() };
    }
    let one = coordinators.pop().unwrap_or_default();
    FindCoordinatorResponse {
        error_code: one.error_code,
        error_message: one.error_message,
        node_id: one.node_id,
        host: one.host,
        port: one.port,
        ..Default::default()
    }
}

fn refused(key: Str, error: ErrorCode, message: String) -> Coordinator {
    let (error_code, error_message) = (error.0, Some(message.into()));
    Coordinator { key, node_id: -1, port: -1, error_code, error_message, ..Default::default() }
}

async fn of_groups(call: Call<'_>, keys: Vec<Str>) -> Handled<Vec<Coordinator>> {
    let is_there = call.context.node.look(|node| node.image().topic_id(OFFSETS_TOPIC).is_some());
    if !is_there.await? {
        let topics = BTreeSet::from([Str::from_static(OFFSETS_TOPIC)]);
        // If the topic cannot be created yet, there is no coordinator and the client retries.
        creation::create_missing(call, &topics).await?;
    }
    let listener = call.client.listener.clone();
    let found = call.context.node.look(move |node| {
        keys.into_iter().map(|key| of_group(node.image(), &listener, key)).collect::<Vec<_>>()
    });
    Ok(found.await?)
}

fn of_group(image: &Image, listener: &str, key: Str) -> Coordinator {
    let topic = image.topic_id(OFFSETS_TOPIC).and_then(|id| image.topic(id));
    let leader = topic.and_then(|topic| {
        let partitions = i32::try_from(topic.partitions.len()).ok().filter(|count| *count > 0)?;
        let partition = topic.partitions.get(&partition_of(&key, partitions))?;
        partition.state.leader
    });
    match leader.and_then(|leader| cluster::address(image, leader, listener)) {
        Some(cluster::Address { id, host, port, .. }) => {
            Coordinator { key, node_id: id, host, port, error_message: None, ..Default::default() }
        }
        None => {
            let message = format!("the group's partition of {OFFSETS_TOPIC} currently has no leader");
            refused(key, ErrorCode::COORDINATOR_NOT_AVAILABLE, message)
        }
    }
}
