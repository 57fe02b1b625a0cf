//! Brokers and partitions as seen by a listener's clients. Shared by several APIs.

use highwater_core::NodeId;
use highwater_core::controller::{Endpoint, INTERNAL_TOPICS, Image, PartitionRegistration, directory_id};
use highwater_core::partition::PartitionState;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::{ErrorCode, Str};

/// The maximum length of a topic name.
const NAME_MAX: usize = 249;

/// A broker's address for the clients of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) id: i32,
    pub(super) host: Str,
    pub(super) port: i32,
    pub(super) rack: Option<Str>,
}

/// A registered broker's address on this listener.
pub(super) fn address(image: &Image, id: NodeId, listener: &str) -> Option<Address> {
    let broker = image.broker(id)?;
    let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == listener)?;
    Some(address_of(id, endpoint, broker.rack.as_deref()))
}

/// The address of an endpoint.
pub(super) fn address_of(id: NodeId, endpoint: &Endpoint, rack: Option<&str>) -> Address {
    let (host, port) = (endpoint.host.as_str().into(), endpoint.port.into());
    Address { id: id.0, host, port, rack: rack.map(Into::into) }
}

/// The brokers that are not fenced and have this listener, by id.
pub(super) fn alive(image: &Image, listener: &str) -> Vec<Address> {
    let brokers = image.brokers().iter().filter(|(_, broker)| !broker.fenced);
    brokers.filter_map(|(id, _)| address(image, *id, listener)).collect()
}

/// The broker reported to clients as the controller. Any live broker will do, since each forwards controller
/// requests. Prefers the active controller if it is also a broker, which saves a hop, and then this broker.
pub(super) fn controller_for_clients(node: &Node<RealDisk>, alive: &[Address]) -> i32 {
    let preferred = [node.active_controller(), Some(node.id())];
    let is_alive = |id: &NodeId| alive.iter().any(|broker| broker.id == id.0);
    let preferred = preferred.into_iter().flatten().find(is_alive).map(|id| id.0);
    preferred.or_else(|| alive.first().map(|broker| broker.id)).unwrap_or(-1)
}

/// Whether a replica cannot be reached through this listener.
pub(super) fn is_offline(
    image: &Image,
    partition: &PartitionRegistration,
    place: usize,
    listener: &str,
) -> bool {
    let Some(broker) = partition.state.replicas.get(place).and_then(|id| image.broker(*id)) else {
        return true;
    };
    let has_listener = broker.endpoints.iter().any(|endpoint| endpoint.name == listener);
    let lost =
        partition.directories.get(place).is_some_and(|id| !directory_id::is_online(*id, &broker.directories));
    broker.fenced || !has_listener || lost
}

/// The replicas that cannot be reached through this listener.
pub(super) fn offline_replicas(image: &Image, partition: &PartitionRegistration, listener: &str) -> Vec<i32> {
    let replicas = partition.state.replicas.iter().enumerate();
    let offline = replicas.filter(|(place, _)| is_offline(image, partition, *place, listener));
    offline.map(|(_, id)| id.0).collect()
}

/// The partition's leader if clients of this listener can reach it, or else the error.
pub(super) fn leader(
    image: &Image,
    state: &PartitionState,
    listener: &str,
    version: i16,
) -> (i32, ErrorCode) {
    match state.leader {
        Some(leader) if address(image, leader, listener).is_some() => (leader.0, ErrorCode::NONE),
        // Clients do not know this error before version 6.
        Some(leader) if image.broker(leader).is_some() && version >= 6 => (-1, ErrorCode::LISTENER_NOT_FOUND),
        _ => (-1, ErrorCode::LEADER_NOT_AVAILABLE),
    }
}

/// Whether this is a valid topic name.
pub(super) fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !matches!(name, "" | "." | "..") && name.len() <= NAME_MAX && name.bytes().all(is_allowed)
}

/// Whether this is an internal topic.
pub(super) fn is_internal(name: &str) -> bool {
    INTERNAL_TOPICS.contains(&name)
}

/// The error for a topic that does not exist.
pub(super) fn absent(name: &str) -> ErrorCode {
    if is_valid_name(name) {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    } else {
        ErrorCode::INVALID_TOPIC_EXCEPTION
    }
}
