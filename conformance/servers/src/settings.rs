//! The `client.` keys of a scenario's `config`. They configure the suite's own clients, and are not passed to
//! the nodes.

use std::collections::BTreeMap;
use std::str::FromStr;

use highwater_conformance_suite::targets::{Fault, Setup};

/// How the suite's clients behave. specs/scenarios.md describes each key.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientSettings {
    pub(crate) batch_padding: u8,
    pub(crate) keys: bool,
    pub(crate) exact_names: bool,
    pub(crate) auto_create: bool,
    pub(crate) trailing_bytes: u8,
    pub(crate) fetch_bytes: Option<i32>,
    pub(crate) auth_ip: Option<String>,
    pub(crate) read_burst: u16,
    pub(crate) reconfig: bool,
    pub(crate) ttl_ms: Option<u64>,
}

impl ClientSettings {
    /// Splits the config into the clients' settings and the rest, which is for the nodes.
    pub(crate) fn split(setup: &Setup) -> Result<(Self, BTreeMap<String, String>), Fault> {
        let (mut clients, mut nodes) = (Self::default(), BTreeMap::new());
        for (key, value) in &setup.config {
            match key.as_str() {
                "client.batch.padding" => clients.batch_padding = parse(key, value)?,
                "client.keys" => clients.keys = parse(key, value)?,
                "client.exact.names" => clients.exact_names = parse(key, value)?,
                "client.auto.create" => clients.auto_create = parse(key, value)?,
                "client.trailing.bytes" => clients.trailing_bytes = parse(key, value)?,
                "client.fetch.bytes" => clients.fetch_bytes = Some(parse(key, value)?),
                "client.auth.ip" => clients.auth_ip = Some(value.clone()),
                "client.read.burst" => clients.read_burst = parse(key, value)?,
                "client.reconfig" => clients.reconfig = parse(key, value)?,
                "client.ttl.ms" => clients.ttl_ms = Some(parse(key, value)?),
                // Kafka and ZooKeeper have keys with this prefix too.
                _ => drop(nodes.insert(key.clone(), value.clone())),
            }
        }
        Ok((clients, nodes))
    }

    /// The clients' settings for a system that the suite did not start. Its settings cannot be changed, and
    /// only the scenario's own data may be.
    pub(crate) fn of_external_system(setup: &Setup, system: &str) -> Result<Self, Fault> {
        let (clients, nodes) = Self::split(setup)?;
        if let Some((key, value)) = nodes.first_key_value() {
            return Err(Fault::Unsupported(format!(
                "{key}={value}: the suite did not start this {system}, so it cannot configure it"
            )));
        }
        if clients.exact_names || clients.auto_create || clients.reconfig {
            return Err(Fault::Unsupported(format!(
                "its client settings could damage a {system} that others use"
            )));
        }
        Ok(clients)
    }
}

fn parse<T: FromStr>(key: &str, value: &str) -> Result<T, Fault> {
    value.parse().map_err(|_| Fault::Broken(format!("{key} cannot be {value}; see specs/scenarios.md")))
}
