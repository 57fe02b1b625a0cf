//! Starts the cluster of a round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::workload::WorkloadObserver;
use highwater_conformance_suite::targets::{Capability, Fault};
use tokio::runtime::Runtime;

use super::servers::Servers;
use super::shape::{Shape, list_ids};
use super::{Requirement, SERVES, Statuses};
use crate::ensemble::wait_for_service;
use crate::launch::file::Method;
use crate::launch::{CLIENT, CONTROLLER};
use crate::nodes::{KEEPS_RUNNING, NOT_READY, Nodes, Plan, violating_exit};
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
    /// With what was found.
    Violated(Requirement, String),
    Other(Fault),
}

impl Unstarted {
    /// For a cluster that starts with ids from 1, and not with its drawn ones. Nodes may refuse those, but if they take them they must serve.
    fn for_ids(self, launch: &Launch, shape: &Shape) -> Self {
        let Self::Other(Fault::Broken(why)) = self else { return self };
        let ids = list_ids(&shape.node_ids()).unwrap_or_default();
        let found = format!("it starts with node ids from 1, and twice did not with {ids}: {why}");
        let advice = "If the product does not support such ids, write {{id}} for {{node.id}}";
        // A lone node's own id is easily written out as a 1.
        match why.contains(NOT_READY) && shape.ids.len() > 1 && launch.has_only_drawn_ids() {
            true => Self::Violated(
                SERVES,
                format!("a cluster does not form, although its nodes run; {found}\n{advice}"),
            ),
            false => Self::Other(Fault::Broken(format!(
                "{found}\nEach id in {} must be {{{{node.id}}}}. {advice}",
                launch.origin
            ))),
        }
    }
}

impl From<Fault> for Unstarted {
    fn from(fault: Fault) -> Self {
        match violating_exit(&fault) {
            Some(found) => Self::Violated(KEEPS_RUNNING, format!("while the cluster first started, {found}")),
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
    let starter = Starter::new(Arc::clone(launch))?;
    if let Err(why) = launch.power_loss() {
        statuses.leave_out(format!("power losses ({why})"));
    }
    let start = |shape: &Shape| {
        // Only proxies can hold single messages.
        let plan = starter.plan(&shape.ids, &shape.settings);
        let plan = Plan {
            method: if launch.allows_proxies() { Some(Method::Proxies) } else { plan.method },
            non_voters: shape.non_voters.clone(),
            has_dedicated_controllers: shape.has_dedicated_controllers,
            id_offset: shape.id_offset,
            ..plan
        };
        let cluster = starter.start_as(&plan, |nodes| serving(runtime, launch, nodes))?;
        Ok::<_, Unstarted>(Cluster { shape: shape.clone(), can: starter.capabilities(), ..cluster })
    };
    let has_settings = !shape.settings.is_empty();
    let start_without_settings = |cause: &str| {
        let cluster = start(&Shape { settings: BTreeMap::new(), ..shape.clone() })?;
        let mut lines = cause.lines().map(str::trim);
        let first = lines.next().unwrap_or_default();
        let named = lines.clone().find(|line| shape.settings.keys().any(|key| line.contains(key)));
        let last = named.or(lines.next_back()).unwrap_or_default();
        statuses.leave_out(format!("the drawn settings, with which {first} {last}"));
        Ok::<_, Unstarted>(cluster)
    };
    let starts_from_1 = || shape.id_offset != 0 && start(&Shape { id_offset: 0, ..shape.clone() }).is_ok();
    match start(shape) {
        // The machine may only have been busier the first time.
        Err(Unstarted::Other(_)) if starts_from_1() => start(shape).map_err(|it| it.for_ids(launch, shape)),
        Err(Unstarted::Other(fault)) if has_settings => start_without_settings(&fault.to_string()),
        Err(Unstarted::Violated(KEEPS_RUNNING, found))
            if has_settings && observer.accepts(KEEPS_RUNNING.0, &found) =>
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
