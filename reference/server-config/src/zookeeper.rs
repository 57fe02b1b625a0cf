//! The settings of a broker on ZooKeeper.

use highwater_settings::shown;

use super::ZooKeeper;
use super::build::ROLES;
use super::listener::host_and_port;
use super::table::elements;
use super::values::Values;

pub(super) const ZOOKEEPER: &str = "zookeeper.connect";
const TLS: &str = "zookeeper.ssl.client.enable";
pub(super) const ACLS: &str = "zookeeper.set.acl";
const GENERATES_ID: &str = "broker.id.generation.enable";
const RESERVED_IDS: &str = "reserved.broker.max.id";

/// Keys that Kafka 4.0 removed. They are not in the table, but still apply to a broker on ZooKeeper.
pub(super) const KEYS: &[&str] = &[TLS, ACLS, GENERATES_ID, RESERVED_IDS];

const DEFAULT_PORT: u16 = 2181;
const DEFAULT_RESERVED_IDS: i32 = 1000;

/// Reads `zookeeper.connect`, which selects ZooKeeper mode if `process.roles` is not set.
pub(super) fn read(values: &mut Values) -> Option<ZooKeeper> {
    if values.is_tried(ROLES) && values.given(ROLES) != Some("") {
        warn_beside_quorum(values);
        return None;
    }
    let given = values.some_text(ZOOKEEPER)?.to_owned();
    let (servers, root) = given.split_at(given.find('/').unwrap_or(given.len()));
    let with_port = |server: &str| match host_and_port(server) {
        Some(_) => server.to_owned(),
        None => format!("{server}:{DEFAULT_PORT}"),
    };
    let servers: Vec<String> = elements(servers).map(with_port).collect();
    let is_server =
        |server: &String| host_and_port(server).is_some_and(|(host, port)| !host.is_empty() && port > 0);
    if servers.is_empty() || !servers.iter().all(is_server) {
        let advice = "Use a value such as 127.0.0.1:2181 or 127.0.0.1:2181/kafka.";
        values.refuse(ZOOKEEPER, shown(&given), "a comma-separated list of HOST:PORT", advice);
    }
    for key in [TLS, ACLS] {
        if let Some(value) = values.given(key).filter(|value| !value.eq_ignore_ascii_case("false")).map(shown)
            && !values.is_on(key)
        {
            values.refuse(key, value, "true or false", "Correct it.");
        }
    }
    if values.is_on(TLS) {
        let advice = "TLS to ZooKeeper is not supported: remove it, and use its clientPort with SASL.";
        values.refuse(TLS, "true", "false", advice);
    }
    let session_timeout = values.milliseconds("zookeeper.session.timeout.ms", 1);
    Some(ZooKeeper { connect: servers.join(",") + root, session_timeout })
}

fn warn_beside_quorum(values: &mut Values) {
    if values.some_text(ZOOKEEPER).is_some() {
        let message =
            format!("has no effect when {ROLES} is set, since the quorum holds the metadata; remove it");
        values.warn(values.place(ZOOKEEPER), ZOOKEEPER, message);
    }
    for key in KEYS {
        if values.is_tried(key) {
            values.take_unknown(values.place(key), key);
        }
    }
}

/// The number above which generated ids start, if the broker is to get its id from ZooKeeper.
pub(super) fn generated_ids_above(values: &mut Values) -> Option<i32> {
    let has_id = values.is_tried("node.id") || values.number("broker.id") != -1;
    if has_id || (values.is_tried(GENERATES_ID) && !values.is_on(GENERATES_ID)) {
        return None;
    }
    let Some(text) = values.given(RESERVED_IDS).map(str::to_owned) else { return Some(DEFAULT_RESERVED_IDS) };
    let reserved = text.parse().ok().filter(|reserved| *reserved >= 0);
    if reserved.is_none() {
        values.refuse(RESERVED_IDS, shown(&text), "a whole number, 0 or more", "Correct it, or remove it.");
    }
    reserved.or(Some(DEFAULT_RESERVED_IDS))
}

impl super::ServerConfig {
    /// `zookeeper.set.acl`: whether only the brokers' SASL user may change the znodes that this broker creates.
    pub fn sets_zookeeper_acls(&self) -> bool {
        self.sets_zookeeper_acls
    }
}
