//! Checks over Kafka's protocol whether the started brokers form a cluster.

use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use tokio::runtime::Runtime;

use crate::nodes::Nodes;
use crate::wire::{NoResponse, Wire};

/// The polling interval.
pub(crate) const LOOK: Duration = Duration::from_millis(30);

/// Waits until all nodes are ready, up to their deadline.
pub(crate) fn wait_for_brokers(runtime: &Runtime, wire: &mut Wire, nodes: &mut Nodes) -> Result<(), Fault> {
    loop {
        nodes.check()?;
        match runtime.block_on(unready(wire, Some(nodes)))? {
            Some(_) if Instant::now() < nodes.deadline => std::thread::sleep(LOOK),
            Some((node, why)) => return Err(nodes.never_ready(node.0.into(), &why)),
            None => {
                nodes.learn_ids(&wire.ids());
                return Ok(());
            }
        }
    }
}

/// Returns a node that is not ready and the reason, or `None` if all are ready. As a side effect, `wire`
/// learns the ids of `nodes`, which may advertise proxies.
pub(crate) async fn unready(
    wire: &mut Wire,
    nodes: Option<&Nodes>,
) -> Result<Option<(Member, String)>, Fault> {
    let members = wire.members();
    let is_only_controller =
        |node: &Member| nodes.is_some_and(|nodes| nodes.is_only_controller(node.0.into()));
    let (controllers, expected): (Vec<_>, Vec<_>) = members.iter().copied().partition(is_only_controller);
    for &node in &expected {
        let brokers = match wire.metadata(node, None).await {
            Ok(answer) => answer.brokers,
            Err(NoResponse::Fault(fault)) => return Err(fault),
            Err(silence) => {
                return Ok(Some((node, format!("it does not respond to Kafka's Metadata: {silence}"))));
            }
        };
        let listed: Vec<String> = brokers.iter().map(|one| format!("{}:{}", one.host, one.port)).collect();
        if brokers.len() != expected.len() {
            let advice = match controllers.is_empty() {
                true => "A product without clusters needs `nodes = 1`",
                false => "The other nodes are only controllers",
            };
            let why =
                format!("its Metadata lists the brokers {listed:?}, expected {}. {advice}", expected.len());
            return Ok(Some((node, why)));
        }
        let Some(nodes) = nodes else { continue };
        for &other in &expected {
            let ports = nodes.client_ports(other.0.into());
            let Some(broker) =
                brokers.iter().find(|one| ports.iter().any(|port| one.port == i32::from(*port)))
            else {
                let why = format!(
                    "its Metadata lists the brokers {listed:?}, and none has the port of {other}, {}. \
                     Let each node advertise {{{{host}}}}:{{{{advertised.client}}}}",
                    ports[0]
                );
                return Ok(Some((node, why)));
            };
            wire.set_id(other, broker.node_id)?;
        }
    }
    // Metadata lists no controller. Their ids are taken to count as the brokers' do, such as from 0.
    if let Some(&broker) = expected.first() {
        let offset = wire.broker_id(broker)?.saturating_sub(broker.0.into());
        controllers.iter().try_for_each(|node| wire.set_id(*node, offset.saturating_add(node.0.into())))?;
    }
    let has_quorum = wire.has_controller_port();
    let mut first = None;
    for &node in &members {
        let known = match wire.controller(node).await {
            Ok(Some(known)) => known,
            Ok(None) if has_quorum => {
                let why = "it names no active controller at {{port.controller}}. If that is not a KRaft listener, rename the port";
                return Ok(Some((node, why.to_owned())));
            }
            Ok(None) | Err(Fault::Unsupported(_)) => continue,
            Err(fault) => return Err(fault),
        };
        let (other, its) = *first.get_or_insert((node, known));
        if its != known {
            let why = format!(
                "it names the controller {} in epoch {}, and {other} names {} in epoch {}",
                known.0, known.1, its.0, its.1
            );
            return Ok(Some((node, why)));
        }
    }
    Ok(None)
}
