//! How a node discovers a dynamic quorum, and how it is reached in one (KIP-853).

use highwater_core::NodeId;
use highwater_core::batch::VoterEndpoint;
use highwater_settings::shown;

use super::listener::{LOOPBACK, Listener, host_and_port, is_wildcard};
use super::values::Values;
use super::zookeeper::ZOOKEEPER;
use super::{Roles, ServerConfig};

pub(super) const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";

/// `controller.quorum.bootstrap.servers`: a comma-separated list of `HOST:PORT`.
pub(super) fn bootstrap_servers(values: &mut Values, on_zookeeper: bool) -> Vec<(String, u16)> {
    let mut servers = Vec::new();
    for element in values.list(BOOTSTRAP_SERVERS) {
        match host_and_port(&element) {
            _ if on_zookeeper => {
                let expected = format!("none when {ZOOKEEPER} is set");
                values.refuse(BOOTSTRAP_SERVERS, "a quorum", expected, "Remove it.");
                break;
            }
            Some((host, port @ 1..)) => {
                let host = if host.is_empty() || is_wildcard(host) { LOOPBACK } else { host };
                servers.push((host.to_owned(), port));
            }
            _ => {
                let expected = "a comma-separated list of HOST:PORT, without node ids";
                let advice = "Use a value such as 127.0.0.1:9093.";
                values.refuse(BOOTSTRAP_SERVERS, shown(&element), expected, advice);
            }
        }
    }
    servers
}

/// `controller.quorum.auto.join.enable`.
pub(super) fn joins_by_itself(values: &mut Values, roles: Roles) -> bool {
    let joins = values.is_on(AUTO_JOIN);
    if joins && !roles.controller {
        let advice = "Remove it, or add controller to process.roles.";
        values.refuse(AUTO_JOIN, "true", "false on a node that is not a controller", advice);
    }
    joins
}

/// Parses a voter from `storage format --initial-controllers`, without its directory: `ID@HOST:PORT`.
pub fn parse_voter(text: &str) -> Option<(NodeId, &str, u16)> {
    let (id, address) = text.split_once('@')?;
    let (host, port) = host_and_port(address)?;
    let id = id.parse().ok().filter(|id| *id >= 0)?;
    (!host.is_empty() && !is_wildcard(host) && port > 0).then_some((NodeId(id), host, port))
}

impl ServerConfig {
    /// `controller.quorum.bootstrap.servers`: the hosts and ports to ask for the quorum's leader.
    pub fn bootstrap_servers(&self) -> &[(String, u16)] {
        &self.bootstrap_servers
    }

    /// `controller.quorum.auto.join.enable`: whether a controller that is not a voter asks to become one.
    pub fn joins_by_itself(&self) -> bool {
        self.joins_by_itself
    }

    /// The endpoints at which other nodes reach this controller, in `controller.listener.names` order. Empty
    /// on a broker. Each comes from `advertised.listeners`, or else `controller.quorum.voters`, or else
    /// `listeners`. `ports` is called where the port is 0.
    pub fn controller_endpoints(&self, ports: &dyn Fn(&str) -> Option<u16>) -> Vec<VoterEndpoint> {
        let mut endpoints = Vec::new();
        for name in &self.controller_listener_names {
            let named = |listeners: &[Listener]| listeners.iter().find(|each| each.name == *name).cloned();
            let Some(bound) = named(&self.listeners) else { continue };
            let voter = self.voters.iter().find(|voter| voter.id == self.node_id && endpoints.is_empty());
            let (host, port) = match (named(&self.advertised_controllers), voter) {
                (Some(advertised), _) => (advertised.host, advertised.port),
                (None, Some(voter)) => (voter.host.clone(), voter.port),
                (None, None) => (String::new(), bound.port),
            };
            let host = if host.is_empty() { bound.reachable_host() } else { host };
            let port = if port == 0 { ports(name).unwrap_or(0) } else { port };
            endpoints.push(VoterEndpoint { name: name.clone(), host, port });
        }
        endpoints
    }
}
