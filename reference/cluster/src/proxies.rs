//! The proxies between nodes, and those in front of the brokers' client ports.

use highwater_proxy::Messages;
use highwater_supervisor::proxy::{self, Owners, Route, Sender};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::ClusterError;
use crate::layout::{BrokerPorts, EnsembleProxy, Layout, NodePlan, QuorumProxy, loopback};
use crate::links::{Links, TrafficKind};
use crate::ports::Ports;

/// Opens the proxies between nodes. With `messages` they understand the protocols. Dropping the result closes them.
pub(crate) async fn between_nodes(
    layout: &Layout,
    links: &Links,
    messages: Option<&Messages>,
    ports: &mut Ports,
) -> Result<JoinSet<()>, ClusterError> {
    let mut ways = Vec::new();
    let mut route =
        |port, from, to, behind, talk| ways.push((port, Route { from, to, target: loopback(behind), talk }));
    for QuorumProxy { from, to, port } in layout.quorum_doors.iter().copied() {
        let Some(behind) = layout.node(to).and_then(|node| node.controller) else { continue };
        route(port, Sender::Node(from), to, behind, TrafficKind::Quorum);
    }
    for EnsembleProxy { from, to, ports } in layout.ensemble_doors.iter().copied() {
        let Some(behind) = layout.node(to).and_then(|node| node.coordination) else { continue };
        route(ports.client, Sender::Node(from), to, behind.client, TrafficKind::Sessions);
        route(ports.learners, Sender::Node(from), to, behind.learners, TrafficKind::Ensemble);
        route(ports.election, Sender::Node(from), to, behind.election, TrafficKind::Ensemble);
    }
    for node in &layout.nodes {
        if let Some(ports) = node.broker.filter(|ports| ports.told != ports.internal) {
            route(ports.told, Sender::ClientId, node.id, ports.internal, TrafficKind::Brokers);
        }
    }
    open(ways, links, messages, ports).await
}

/// Opens a proxy at each broker's client port, and moves the broker to a free one in `behind`. Cuts do not affect these
/// proxies, and their traffic is not counted.
pub(crate) async fn for_clients(
    behind: &mut Layout,
    messages: &Messages,
    ports: &mut Ports,
) -> Result<JoinSet<()>, ClusterError> {
    let mut ways = Vec::new();
    for NodePlan { id, broker, .. } in &mut behind.nodes {
        let Some(BrokerPorts { client, .. }) = broker else { continue };
        let public = std::mem::replace(client, ports.free()?);
        // No node owns a client's socket.
        let from = Sender::Owner(Owners::default());
        ways.push((public, Route { from, to: *id, target: loopback(*client), talk: TrafficKind::Brokers }));
    }
    open(ways, &Links::default(), Some(messages), ports).await
}

async fn open(
    ways: Vec<(u16, Route)>,
    links: &Links,
    messages: Option<&Messages>,
    ports: &mut Ports,
) -> Result<JoinSet<()>, ClusterError> {
    let mut proxies = JoinSet::new();
    for (port, way) in ways {
        let listener = TcpListener::bind(loopback(port)).await.map_err(|error| {
            ClusterError::Refused(format!(
                "cannot listen on 127.0.0.1:{port}, the proxy for node {}: {error}. Stop the process that uses the \
                 port, or use another directory.",
                way.to
            ))
        })?;
        ports.release(port);
        match messages {
            Some(messages) => proxies.spawn(messages.clone().serve(listener, way, links.clone())),
            None => proxies.spawn(proxy::serve(listener, way, links.clone())),
        };
    }
    Ok(proxies)
}
