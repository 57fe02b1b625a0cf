//! Starts the cluster of a round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::workload::WorkloadObserver;
use highwater_conformance_suite::targets::{Capability, Fault};
use tokio::runtime::Runtime;

use super::Statuses;
use super::servers::Servers;
use super::shape::Shape;
use crate::ensemble::wait_for_service;
use crate::launch::file::Method;
use crate::launch::{CLIENT, CONTROLLER};
use crate::nodes::{KEEPS_RUNNING, Nodes, Plan, violating_exit};
use crate::ready::wait_for_brokers;
use crate::simulated::SimulatedNodes;
use crate::starter::Starter;
use crate::wire::Wire;
use crate::{Launch, Simulated};

#[derive(Default)]
pub(super) struct Cluster {
    pub(super) nodes: Option<Servers>,
    pub(super) can: BTreeSet<Capability>,
    pub(super) addresses: BTreeMap<Node, String>,
    pub(super) controllers: BTreeMap<Node, String>,
    pub(super) ids: BTreeMap<Node, i32>,
    /// With the settings that the nodes accepted.
    pub(super) shape: Shape,
}

/// Why a cluster of real processes did not start.
pub(super) enum Unstarted {
    /// A node's exit violates [`KEEPS_RUNNING`]. This is what was found.
    Violated(String),
    Other(Fault),
}

impl From<Fault> for Unstarted {
    fn from(fault: Fault) -> Self {
        match violating_exit(&fault) {
            Some(found) => Self::Violated(format!("while the cluster first started, {found}")),
            None => Self::Other(fault),
        }
    }
}

pub(super) async fn simulate(servers: &Simulated, shape: Shape) -> Result<Cluster, Fault> {
    let nodes = SimulatedNodes::launch(servers, &shape).await?;
    let addresses = nodes.addresses(CLIENT).filter(|(id, _)| shape.serves(*id)).collect();
    Ok(Cluster {
        addresses,
        controllers: nodes.addresses(CONTROLLER).filter(|(id, _)| !shape.non_voters.contains(id)).collect(),
        ids: nodes.ids(),
        nodes: Some(Servers::Simulated(Box::new(nodes))),
        can: servers.capabilities(),
        shape,
    })
}

/// Nodes that refuse the drawn settings start again without them. So do nodes whose crash the user has accepted.
pub(super) fn launch(
    runtime: &Runtime,
    launch: &Arc<Launch>,
    shape: &Shape,
    observer: &dyn WorkloadObserver,
    statuses: &Statuses,
) -> Result<Cluster, Unstarted> {
    let Shape { ids, non_voters, has_dedicated_controllers, id_offset, settings } = shape;
    let starter = Starter::new(Arc::clone(launch))?;
    if let Err(why) = launch.power_loss() {
        statuses.leave_out(format!("power losses ({why})"));
    }
    let start = |settings: &BTreeMap<String, String>| {
        // Only proxies can hold single messages.
        let plan = starter.plan(ids, settings);
        let plan = Plan {
            method: if launch.allows_proxies() { Some(Method::Proxies) } else { plan.method },
            non_voters: non_voters.clone(),
            has_dedicated_controllers: *has_dedicated_controllers,
            id_offset: *id_offset,
            ..plan
        };
        let cluster = starter.start_as(&plan, |nodes| serving(runtime, launch, nodes))?;
        let shape = Shape { settings: settings.clone(), ..shape.clone() };
        Ok::<_, Unstarted>(Cluster { shape, can: starter.capabilities(), ..cluster })
    };
    let start_without_settings = |cause: &str| {
        let cluster = start(&BTreeMap::new())?;
        let mut lines = cause.lines().map(str::trim);
        let first = lines.next().unwrap_or_default();
        let named = lines.clone().find(|line| settings.keys().any(|key| line.contains(key)));
        let last = named.or(lines.next_back()).unwrap_or_default();
        statuses.leave_out(format!("the drawn settings, with which {first} {last}"));
        Ok::<_, Unstarted>(cluster)
    };
    match start(settings) {
        Err(Unstarted::Other(fault)) if !settings.is_empty() => start_without_settings(&fault.to_string()),
        Err(Unstarted::Violated(found))
            if !settings.is_empty() && observer.accepts(KEEPS_RUNNING.0, &found) =>
        {
            statuses.violate(KEEPS_RUNNING, found.clone());
            start_without_settings(&found)
        }
        started => started,
    }
}

fn serving(runtime: &Runtime, launch: &Launch, mut nodes: Nodes) -> Result<Cluster, Fault> {
    let places = nodes.places();
    let ids = if launch.is_ensemble() {
        wait_for_service(runtime, &mut nodes)?;
        nodes.expected_ids().unwrap_or_default()
    } else {
        let mut wire = Wire::new(&places);
        wait_for_brokers(runtime, &mut wire, &mut nodes)?;
        wire.ids()
    };
    nodes.begin_use();
    nodes.stop_judging_exits();
    let serving = places.iter().filter(|(node, _)| !nodes.is_only_controller(**node));
    let addresses = serving.map(|(node, place)| (*node, place.broker_address())).collect();
    let controllers =
        places.iter().filter_map(|(node, place)| Some((*node, place.controller_address()?))).collect();
    Ok(Cluster {
        nodes: Some(Servers::Launched(Box::new(nodes))),
        addresses,
        controllers,
        ids,
        ..Cluster::default()
    })
}
