//! The paths and JSON contents of the znodes that hold a Kafka cluster's metadata.
//!
//! They match the latest formats that Kafka 3.9 reads and writes (`kafka.zk.ZkData`). Decoders ignore unknown
//! fields, and return a descriptive error if a required field is missing.

use std::collections::BTreeMap;

use highwater_core::collect::CollectTree;
use highwater_core::controller::{Endpoint, PartitionRegistration};
use highwater_core::partition::{LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_log::files::uuid;
use serde_json::{Map, Value, json};

/// The ephemeral znode that names the controller.
pub const CONTROLLER: &str = "/controller";
/// The controller epoch, in decimal.
pub const CONTROLLER_EPOCH: &str = "/controller_epoch";
/// The cluster id.
pub const CLUSTER_ID: &str = "/cluster/id";
/// The parent of the brokers' ephemeral znodes.
pub const BROKER_IDS: &str = "/brokers/ids";
/// The parent of the topics.
pub const TOPICS: &str = "/brokers/topics";
/// The parent of the topic deletion markers.
pub const DELETE_TOPICS: &str = "/admin/delete_topics";
/// The parent of the configuration change notifications.
pub const CONFIG_CHANGES: &str = "/config/changes";
/// The parent of the topic configurations.
pub const TOPIC_CONFIGS: &str = "/config/topics";
/// The parent of the broker configurations.
pub const BROKER_CONFIGS: &str = "/config/brokers";
/// The last block of producer ids allocated.
pub const PRODUCER_IDS: &str = "/latest_producer_id_block";
/// Where leaders before Kafka 2.7 announced ISR changes.
pub const ISR_CHANGES: &str = "/isr_change_notification";
/// Where brokers announce lost disks.
pub const DIRECTORY_EVENTS: &str = "/log_dir_event_notification";

/// The name that stands for all brokers in place of a broker id.
const ALL_BROKERS: &str = "<default>";

/// The znodes that a broker creates if they are missing, parents first.
pub const PERSISTENT: &[&str] = &[
    "/consumers",
    "/brokers",
    BROKER_IDS,
    TOPICS,
    "/brokers/seqid",
    "/config",
    CONFIG_CHANGES,
    TOPIC_CONFIGS,
    BROKER_CONFIGS,
    "/config/clients",
    "/config/users",
    "/config/ips",
    "/admin",
    DELETE_TOPICS,
    ISR_CHANGES,
    PRODUCER_IDS,
    DIRECTORY_EVENTS,
];

/// The path of a broker.
pub fn broker(id: NodeId) -> String {
    format!("{BROKER_IDS}/{}", id.0)
}

/// The path of a topic.
pub fn topic(name: &str) -> String {
    format!("{TOPICS}/{name}")
}

/// The parent path of a topic's partitions.
pub fn partitions(topic: &str) -> String {
    format!("{TOPICS}/{topic}/partitions")
}

/// The path of a partition.
pub fn partition(topic: &str, index: i32) -> String {
    format!("{TOPICS}/{topic}/partitions/{index}")
}

/// The path of a partition's state, which names its leader.
pub fn state(topic: &str, index: i32) -> String {
    format!("{TOPICS}/{topic}/partitions/{index}/state")
}

/// The path of a topic's deletion marker.
pub fn deletion(topic: &str) -> String {
    format!("{DELETE_TOPICS}/{topic}")
}

/// The path of a topic's configuration.
pub fn topic_config(name: &str) -> String {
    format!("{TOPIC_CONFIGS}/{name}")
}

/// The path of a broker's configuration, by its decimal id. An empty id means all brokers.
pub fn broker_config(id: &str) -> String {
    format!("{BROKER_CONFIGS}/{}", if id.is_empty() { ALL_BROKERS } else { id })
}

/// Converts a name under [`BROKER_CONFIGS`] to a decimal broker id, or to the empty string for all brokers.
pub fn configured_broker(name: &str) -> &str {
    if name == ALL_BROKERS { "" } else { name }
}

fn bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}

fn object(data: &[u8]) -> Result<Map<String, Value>, String> {
    match serde_json::from_slice(data) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(other) => Err(format!("found {other}, expected a JSON object")),
        Err(error) => {
            Err(format!("found {:?}, expected a JSON object: {error}", String::from_utf8_lossy(data)))
        }
    }
}

fn number<T: TryFrom<i64>>(object: &Map<String, Value>, key: &str) -> Result<T, String> {
    let value = object.get(key).and_then(Value::as_i64).and_then(|number| T::try_from(number).ok());
    value.ok_or_else(|| format!("found {key} {:?}, expected a number", object.get(key)))
}

fn text<'a>(object: &'a Map<String, Value>, key: &str) -> Result<&'a str, String> {
    let value = object.get(key).and_then(Value::as_str);
    value.ok_or_else(|| format!("found {key} {:?}, expected a string", object.get(key)))
}

fn nodes(value: Option<&Value>) -> Result<Vec<NodeId>, String> {
    let ids = value.and_then(Value::as_array).map(|ids| {
        let id = |id: &Value| id.as_i64().and_then(|id| i32::try_from(id).ok()).map(NodeId);
        ids.iter().map(id).collect::<Option<Vec<NodeId>>>()
    });
    ids.flatten().ok_or_else(|| format!("found {value:?}, expected a list of broker ids"))
}

pub(crate) fn ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|id| id.0).collect()
}

// ---- the cluster, the controller ----

/// Encodes the contents of [`CLUSTER_ID`].
pub fn encode_cluster_id(id: &str) -> Vec<u8> {
    bytes(&json!({ "version": "1", "id": id }))
}

/// Decodes the id in [`CLUSTER_ID`].
///
/// # Errors
/// A description of the invalid data.
pub fn decode_cluster_id(data: &[u8]) -> Result<String, String> {
    text(&object(data)?, "id").map(str::to_owned)
}

/// Encodes the contents of [`CONTROLLER`].
pub fn encode_controller(id: NodeId, timestamp_ms: i64) -> Vec<u8> {
    let timestamp = timestamp_ms.to_string();
    bytes(&json!({ "version": 2, "brokerid": id.0, "timestamp": timestamp, "kraftControllerEpoch": -1 }))
}

/// Decodes the controller's id in [`CONTROLLER`].
///
/// # Errors
/// A description of the invalid data.
pub fn decode_controller(data: &[u8]) -> Result<NodeId, String> {
    number(&object(data)?, "brokerid").map(NodeId)
}

/// Decodes the epoch in [`CONTROLLER_EPOCH`].
///
/// # Errors
/// A description of the invalid data.
pub fn decode_epoch(data: &[u8]) -> Result<i32, String> {
    let text = String::from_utf8_lossy(data);
    text.trim().parse().map_err(|_| format!("found {text:?}, expected a number"))
}

// ---- brokers ----

/// A broker, as described by its znode.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Broker {
    /// Its endpoints.
    pub endpoints: Vec<Endpoint>,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// Kafka's security protocol names, indexed by id.
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Encodes a broker's znode.
pub fn encode_broker(broker: &Broker, timestamp_ms: i64) -> Vec<u8> {
    let protocol = |endpoint: &Endpoint| {
        let number = usize::try_from(endpoint.security_protocol).unwrap_or_default();
        PROTOCOLS.get(number).copied().unwrap_or(PROTOCOLS[0])
    };
    let host = |host: &str| if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let url = |endpoint: &Endpoint| format!("{}://{}:{}", endpoint.name, host(&endpoint.host), endpoint.port);
    let protocols: Map<String, Value> =
        broker.endpoints.iter().map(|each| (each.name.clone(), protocol(each).into())).collect();
    // For clients that only support plaintext.
    let plain = broker.endpoints.iter().find(|endpoint| endpoint.security_protocol == 0);
    let mut value = json!({
        "version": 5,
        "host": plain.map(|endpoint| endpoint.host.as_str()),
        "port": plain.map_or(-1, |endpoint| i32::from(endpoint.port)),
        "jmx_port": -1,
        "timestamp": timestamp_ms.to_string(),
        "endpoints": broker.endpoints.iter().map(url).collect::<Vec<String>>(),
        "listener_security_protocol_map": protocols,
        "features": {},
    });
    if let Some(rack) = &broker.rack {
        value["rack"] = rack.as_str().into();
    }
    bytes(&value)
}

/// Decodes a broker's znode, in version 2 or later.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_broker(data: &[u8]) -> Result<Broker, String> {
    let object = object(data)?;
    let protocols = object.get("listener_security_protocol_map").and_then(Value::as_object);
    let endpoint = |value: &Value| {
        let (name, address) = value.as_str()?.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        let protocol = protocols.and_then(|map| map.get(name)).and_then(Value::as_str).unwrap_or(name);
        let number = PROTOCOLS.iter().position(|known| *known == protocol)?;
        Some(Endpoint {
            name: name.to_owned(),
            host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
            port: port.parse().ok()?,
            security_protocol: i16::try_from(number).ok()?,
        })
    };
    let listed = object.get("endpoints").and_then(Value::as_array);
    let endpoints = listed.map(|listed| listed.iter().map(endpoint).collect::<Option<Vec<Endpoint>>>());
    let endpoints = endpoints.flatten().ok_or_else(|| {
        format!(
            "found the endpoints {:?}, expected a list such as [\"PLAINTEXT://host:9092\"]",
            object.get("endpoints")
        )
    })?;
    Ok(Broker { endpoints, rack: object.get("rack").and_then(Value::as_str).map(str::to_owned) })
}

// ---- topics ----

/// A partition's replicas, as stored in its topic's znode.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment {
    /// All replicas, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The replicas being added.
    pub adding: Vec<NodeId>,
    /// The replicas being removed.
    pub removing: Vec<NodeId>,
}

/// Encodes a topic's znode.
pub fn encode_topic<'a>(
    id: Uuid,
    partitions: impl Iterator<Item = (i32, &'a PartitionRegistration)> + Clone,
) -> Vec<u8> {
    let list = |of: fn(&PartitionRegistration) -> &[NodeId], always: bool| -> Map<String, Value> {
        let partitions = partitions.clone().map(|(index, partition)| (index, of(partition)));
        let partitions = partitions.filter(|(_, nodes)| always || !nodes.is_empty());
        partitions.map(|(index, nodes)| (index.to_string(), ids(nodes).into())).collect()
    };
    bytes(&json!({
        "version": 3,
        "topic_id": uuid::format(id),
        "partitions": list(|partition| &partition.state.replicas, true),
        "adding_replicas": list(|partition| &partition.adding, false),
        "removing_replicas": list(|partition| &partition.removing, false),
    }))
}

/// Decodes a topic's znode into its id, if it has one, and its partitions.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_topic(data: &[u8]) -> Result<(Option<Uuid>, BTreeMap<i32, Assignment>), String> {
    let object = object(data)?;
    let id = match object.get("topic_id") {
        None => None,
        Some(id) => {
            let parsed = id.as_str().and_then(uuid::parse);
            Some(parsed.ok_or_else(|| format!("found the topic id {id}, expected 22 characters"))?)
        }
    };
    let partitions = object.get("partitions").and_then(Value::as_object);
    let partitions = partitions.ok_or("found no partitions, expected the replicas of each")?;
    let of = |list: &str, index: &str| match object.get(list).and_then(|list| list.get(index)) {
        None => Ok(Vec::new()),
        some => nodes(some),
    };
    let assignment = |(index, replicas): (&String, &Value)| {
        let number: i32 =
            index.parse().map_err(|_| format!("found the partition {index:?}, expected a number"))?;
        let (adding, removing) = (of("adding_replicas", index)?, of("removing_replicas", index)?);
        Ok((number, Assignment { replicas: nodes(Some(replicas))?, adding, removing }))
    };
    let assignments = partitions.iter().map(assignment).collect::<Result<Vec<_>, String>>()?;
    Ok((id, assignments.into_iter().collect_tree()))
}

/// Encodes a partition's state.
pub fn encode_state(state: &PartitionState, controller_epoch: i32) -> Vec<u8> {
    let mut value = json!({
        "version": 1,
        "leader": state.leader.map_or(-1, |leader| leader.0),
        "leader_epoch": state.leader_epoch,
        "controller_epoch": controller_epoch,
        "isr": ids(&state.isr),
    });
    if state.recovery != LeaderRecovery::Recovered {
        value["leader_recovery_state"] = (state.recovery as i8).into();
    }
    bytes(&value)
}

/// Decodes a partition's state, given its znode's contents and version, and its replicas.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_state(data: &[u8], version: i32, replicas: Vec<NodeId>) -> Result<PartitionState, String> {
    let object = object(data)?;
    let leader: i32 = number(&object, "leader")?;
    let recovery = match object.get("leader_recovery_state").and_then(Value::as_i64) {
        None | Some(0) => LeaderRecovery::Recovered,
        Some(1) => LeaderRecovery::Recovering,
        Some(other) => return Err(format!("found the leader recovery state {other}, expected 0 or 1")),
    };
    Ok(PartitionState {
        replicas,
        isr: nodes(object.get("isr"))?,
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: (leader >= 0).then_some(NodeId(leader)),
        leader_epoch: number(&object, "leader_epoch")?,
        partition_epoch: version,
        recovery,
    })
}

// ---- configuration ----

/// Encodes a configuration znode.
pub fn encode_config(values: &BTreeMap<String, String>) -> Vec<u8> {
    bytes(&json!({ "version": 1, "config": values }))
}

/// Decodes a configuration znode. An empty znode has no values.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_config(data: &[u8]) -> Result<BTreeMap<String, String>, String> {
    if data.is_empty() {
        return Ok(BTreeMap::new());
    }
    let object = object(data)?;
    let Some(values) = object.get("config").and_then(Value::as_object) else { return Ok(BTreeMap::new()) };
    let value = |(key, value): (&String, &Value)| match value {
        Value::String(text) => (key.clone(), text.clone()),
        other => (key.clone(), other.to_string()),
    };
    Ok(values.iter().map(value).collect_tree())
}

/// Encodes a configuration change notification. `entity` is the changed path under `/config`.
pub fn encode_config_change(entity: &str) -> Vec<u8> {
    bytes(&json!({ "version": 2, "entity_path": entity }))
}

/// Decodes a configuration change notification into the changed path under `/config`.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_config_change(data: &[u8]) -> Result<String, String> {
    text(&object(data)?, "entity_path").map(str::to_owned)
}

// ---- producer ids ----

/// Encodes the contents of [`PRODUCER_IDS`]: the first and last id of a block.
pub fn encode_producer_ids(broker: NodeId, first: i64, last: i64) -> Vec<u8> {
    let (first, last) = (first.to_string(), last.to_string());
    bytes(&json!({ "version": 1, "broker": broker.0, "block_start": first, "block_end": last }))
}

/// Decodes [`PRODUCER_IDS`] into the first free producer id.
///
/// # Errors
/// A description of the invalid data.
pub fn decode_next_producer_id(data: &[u8]) -> Result<i64, String> {
    if data.is_empty() {
        return Ok(0);
    }
    let last = text(&object(data)?, "block_end")?.to_owned();
    let next = last.parse::<i64>().ok().and_then(|last| last.checked_add(1));
    next.ok_or_else(|| format!("found block_end {last:?}, expected a number"))
}
