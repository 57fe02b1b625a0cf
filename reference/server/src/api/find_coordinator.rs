//! FindCoordinator: finds the coordinator of a group or a transactional id (KIP-699).
//!
//! It is the leader of the key's partition of `__consumer_offsets` or `__transaction_state`. Each topic is
//! created on the first lookup.

use std::collections::BTreeSet;

use highwater_core::controller::Image;
use highwater_wire::messages::find_coordinator::response::Coordinator;
use highwater_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use highwater_wire::{ErrorCode, Str};

use super::unsupported::NO_SHARE_GROUPS;
use super::{Call, Handled, cluster, creation};
use crate::authorizer::DENIED;
use crate::runtime::CoordinatorTopic;

/// The first version with multiple keys per request.
const SEVERAL_SINCE: i16 = 4;

/// Key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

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
        GROUP => find_allowed(call, CoordinatorTopic::Offsets, keys).await?,
        TRANSACTION => find_allowed(call, CoordinatorTopic::TransactionState, keys).await?,
        SHARE => refuse_all(keys, ErrorCode::INVALID_REQUEST, NO_SHARE_GROUPS.into()),
        kind => {
            let message = format!("unknown coordinator type {kind}: use 0 for groups, or 1 for transactions");
            refuse_all(keys, ErrorCode::INVALID_REQUEST, message.into())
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

fn refused(key: Str, error: ErrorCode, message: Str) -> Coordinator {
    let (error_code, error_message) = (error.0, Some(message));
    Coordinator { key, node_id: -1, port: -1, error_code, error_message, ..Default::default() }
}

fn refuse_all(keys: Vec<Str>, error: ErrorCode, message: Str) -> Vec<Coordinator> {
    keys.into_iter().map(|key| refused(key, error, message.clone())).collect()
}

/// A client that is denied all its keys does not cause the topic to be created.
async fn find_allowed(
    call: Call<'_>,
    topic: CoordinatorTopic,
    mut keys: Vec<Str>,
) -> Handled<Vec<Coordinator>> {
    let mut coordinators = Vec::new();
    keys.retain(|key| {
        let checked = match topic {
            CoordinatorTopic::Offsets => call.access.group(key),
            CoordinatorTopic::TransactionState => call.access.transactional_id(key),
        };
        coordinators.extend(checked.err().map(|error| refused(key.clone(), error, Str::from_static(DENIED))));
        checked.is_ok()
    });
    if !keys.is_empty() {
        coordinators.extend(find_all(call, topic, keys).await?);
    }
    Ok(coordinators)
}

async fn find_all(call: Call<'_>, topic: CoordinatorTopic, keys: Vec<Str>) -> Handled<Vec<Coordinator>> {
    let topics = BTreeSet::from([Str::from_static(topic.name())]);
    // The client retries, and more brokers may have joined by then.
    if let Some((name, error)) = creation::create_missing(call, &topics).await?.pop() {
        let settings = match topic {
            CoordinatorTopic::Offsets => "offsets.topic",
            CoordinatorTopic::TransactionState => "transaction.state.log",
        };
        let message =
            format!("creating {name} failed with {error}: check the broker's {settings}.* settings");
        return Ok(refuse_all(keys, ErrorCode::COORDINATOR_NOT_AVAILABLE, message.into()));
    }
    let listener = call.client.listener.clone();
    let found = call.context.node.look(move |node| {
        keys.into_iter().map(|key| find(node.image(), topic, &listener, key)).collect::<Vec<_>>()
    });
    Ok(found.await?)
}

fn find(image: &Image, topic: CoordinatorTopic, listener: &str, key: Str) -> Coordinator {
    match topic.leader(image, &key).and_then(|leader| cluster::address(image, leader, listener)) {
        Some(cluster::Address { id, host, port, .. }) => {
            Coordinator { key, node_id: id, host, port, error_message: None, ..Default::default() }
        }
        None => {
            let message = format!("its partition of {} currently has no leader", topic.name());
            refused(key, ErrorCode::COORDINATOR_NOT_AVAILABLE, message.into())
        }
    }
}
