//! TLS and SASL for each listener, and for connections to other nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use highwater_security::sasl::{SaslServer, Scram};
use highwater_security::{Acceptor, Connector};

use crate::BoundListener;
use crate::config::ServerConfig;

const TO_BROKERS: &str = "sasl.mechanism.inter.broker.protocol";
const TO_CONTROLLERS: &str = "sasl.mechanism.controller.protocol";

/// How this node connects to others. It uses the settings of the listener that it connects to.
#[derive(Debug)]
pub(crate) struct Connectors {
    pub(crate) brokers: Connector,
    pub(crate) controllers: Connector,
}

/// Each listener's acceptor, by its name.
type Acceptors = BTreeMap<String, Arc<Acceptor>>;

/// Reads all stores and key sets.
pub(crate) fn load(config: &ServerConfig) -> Result<(Acceptors, Arc<Connectors>), String> {
    let mut acceptors = Acceptors::new();
    for name in config.listeners.iter().map(|listener| &listener.name) {
        let acceptor = Acceptor::new(&config.security_settings(name).into_iter().collect());
        let acceptor = acceptor.map_err(|why| format!("the listener {name}: {why}"))?;
        let has_scram = acceptor
            .sasl()
            .into_iter()
            .flat_map(SaslServer::mechanisms)
            .any(|name| Scram::named(name).is_some());
        if has_scram && config.zookeeper.is_some() {
            return Err(format!(
                "the listener {name}: SCRAM is not supported on ZooKeeper: use PLAIN, OAUTHBEARER or KRaft"
            ));
        }
        acceptors.insert(name.clone(), Arc::new(acceptor));
    }
    let to = |listener: Option<&String>, key| match listener {
        Some(name) => connector(config, &acceptors, name, key)
            .map_err(|why| format!("connections to the listener {name}: {why}")),
        None => Ok(Connector::default()),
    };
    let brokers = to(config.inter_broker_listener.as_ref(), TO_BROKERS)?;
    let controllers =
        to(config.controller_listener_names.first().filter(|_| config.zookeeper.is_none()), TO_CONTROLLERS)?;
    Ok((acceptors, Arc::new(Connectors { brokers, controllers })))
}

/// `key` names the mechanism.
fn connector(
    config: &ServerConfig,
    acceptors: &Acceptors,
    listener: &str,
    key: &str,
) -> Result<Connector, String> {
    let mut settings = config.security_settings(listener);
    let mechanism = settings.get(key).cloned().unwrap_or_default();
    if let Some(sasl) = acceptors.get(listener).and_then(|acceptor| acceptor.sasl()) {
        if sasl.begin(&mechanism).is_none() {
            return Err(format!(
                "set {key} to one of its mechanisms: {}",
                sasl.mechanisms().collect::<Vec<_>>().join(", ")
            ));
        }
        if key == TO_CONTROLLERS && Scram::named(&mechanism).is_some() && config.voters.len() != 1 {
            return Err(format!(
                "{key}: voters cannot use SCRAM, since they need a leader to learn the credentials. Use PLAIN or mutual TLS"
            ));
        }
    }
    settings.insert("sasl.mechanism".to_owned(), mechanism);
    Connector::new(&settings.into_iter().collect())
        .map_err(|why| why.replace("sasl.mechanism:", &format!("{key}:")))
}

/// Warns if other machines can read the metrics.
pub(crate) fn warn_if_metrics_are_open(address: SocketAddr) {
    if !address.ip().to_canonical().is_loopback() {
        tracing::warn!(
            %address,
            "highwater.metrics.listener is open to the network without authentication: bind it to 127.0.0.1, or restrict it with a firewall"
        );
    }
}

/// Warns if other machines can use a listener without saying who they are.
pub(crate) fn warn_if_open(listener: &BoundListener, acceptor: &Acceptor) {
    if !listener.address.ip().to_canonical().is_loopback() && !acceptor.authenticates() {
        tracing::warn!(
            listener = &*listener.name, address = %listener.address,
            "this listener is open to the network without authentication: use SASL_SSL, or SSL with ssl.client.auth=required"
        );
    }
}
