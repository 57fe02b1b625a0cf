//! One round of a workload: one cluster, from its start to its history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use highwater_client::Connector;
use highwater_conformance_history::operation::{Node, Protocol, Time};
use highwater_conformance_history::{Anomaly, History};
use highwater_conformance_suite::targets::workload::WorkloadObserver;
use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_net::simulation::Simulation;
use highwater_proxy::Violation;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use super::left_out::LeftOut;
use super::scripts::ScriptFailure;
use super::scripts::shares::Shares;
use super::sequences::Turns;
use super::servers::Servers;
use super::shape::{Shape, draw};
use super::status::Violated;
use super::{
    Clusters, Context, NEVER_SERVED, Nemesis, RECOVERS, Recorder, SERVES, Statuses, Stop, Workload, schedule,
};
use crate::ensemble::wait_for_service;
use crate::launch::file::Method;
use crate::launch::{CLIENT, CONTROLLER};
use crate::nodes::{Logs, Nodes, Plan};
use crate::ready::wait_for_brokers;
use crate::simulated::SimulatedNodes;
use crate::starter::Starter;
use crate::wire::Wire;
use crate::{Launch, Simulated};

/// How long the clients may take to succeed for the first time, before the faults begin anyway.
const WARM_UP: Duration = Duration::from_secs(30);

/// How much longer than its faults a round may take, at full speed.
const OVERTIME: Duration = Duration::from_secs(600);

/// What the proxies' checks expect.
const BETWEEN_NODES: &str = "that the messages between the nodes follow the clause";

/// What to run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Round<'a> {
    pub(super) seed: u64,
    pub(super) nodes: Option<u8>,
    /// If not, the seed decides.
    pub(super) has_dedicated_controllers: bool,
    /// How long faults are injected.
    pub(super) time: Duration,
    /// How much longer, as long as a sequence has not been played.
    pub(super) extension: Duration,
    /// Whether real clusters run one at a time.
    pub(super) is_alone: bool,
    pub(super) turns: Option<&'a Turns>,
    pub(super) shares: Option<&'a Shares>,
    /// If there are any, no other sequence is drawn.
    pub(super) sequences: &'a [String],
}

/// A violation that no operation shows.
pub(super) struct Unrecorded {
    pub(super) anomaly: Anomaly,
    /// What the proxies saw, if they found it.
    pub(super) messages: Vec<String>,
    pub(super) script: Option<ScriptFailure>,
}

/// What happened.
pub(super) struct Played {
    pub(super) nodes: usize,
    pub(super) history: History,
    pub(super) faults: usize,
    /// In their order, but the proxies' come first.
    pub(super) violated: Vec<Unrecorded>,
    /// What those refer to: the history, and the faults after it.
    pub(super) evidence: History,
    pub(super) logs: Logs,
    /// Why the round ended early, unless by a violation.
    pub(super) inconclusive: Option<String>,
    /// Whether that was for lack of CPU time.
    pub(super) was_overloaded: bool,
    pub(super) notes: BTreeSet<String>,
    pub(super) left_out: LeftOut,
    pub(super) warnings: Vec<Anomaly>,
}

#[derive(Default)]
struct Cluster {
    nodes: Option<Servers>,
    can: BTreeSet<Capability>,
    addresses: BTreeMap<Node, String>,
    controllers: BTreeMap<Node, String>,
    ids: BTreeMap<Node, i32>,
    settings: BTreeMap<String, String>,
    /// How many nodes do not vote.
    non_voters: usize,
}

pub(super) fn play<W: Workload>(
    clusters: &Clusters,
    round: Round<'_>,
    observer: &dyn WorkloadObserver,
    goes_on: &dyn Fn() -> bool,
) -> Result<Played, Fault> {
    let (mut rng, statuses) = (Rng::with_seed(round.seed), Statuses::default());
    let is_simulated = matches!(clusters, Clusters::Simulated(_));
    let runtime = match is_simulated {
        true => Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(|error| Fault::Broken(error.to_string()))?,
        false => {
            crate::system::runtime(Builder::new_multi_thread().worker_threads(1).max_blocking_threads(4))?
        }
    };
    let handle = runtime.handle().clone();
    // Its draws must differ from the clients'.
    let _simulation = is_simulated.then(|| (handle.enter(), Simulation::begin(!round.seed)));
    let Cluster { mut nodes, mut can, addresses, controllers, ids, settings, non_voters } = match clusters {
        Clusters::Launched(launch) => launch_cluster::<W>(&runtime, launch, round, &mut rng, &statuses)?,
        Clusters::Simulated(servers) => {
            runtime.block_on(simulate_cluster::<W>(servers, round, &mut rng, &statuses))?
        }
        Clusters::Brokers(addresses, _) => Cluster {
            ids: addresses.keys().map(|id| (*id, *id)).collect(),
            addresses: addresses.clone(),
            ..Cluster::default()
        },
        Clusters::Servers(addresses) => {
            Cluster { addresses: (1..).zip(addresses.iter().cloned()).collect(), ..Cluster::default() }
        }
    };
    let dedicated = controllers.keys().filter(|node| !addresses.contains_key(node)).count();
    let size = dedicated + addresses.len();
    let mut shown = String::from(if dedicated > 0 { " that are only controllers" } else { "" });
    shown.extend(settings.iter().map(|(key, value)| format!(" {key}={value}")));
    can.retain(|capability| size > 1 || *capability != Capability::Links);
    let context = Context {
        seed: round.seed,
        recorder: Recorder::new(),
        connector: if let Clusters::Brokers(_, connector) = clusters {
            connector.clone()
        } else {
            Connector::default()
        },
        statuses: statuses.clone(),
        addresses: Arc::new(addresses),
        controllers: Arc::new(controllers),
        ids: Arc::new(ids),
        voters: size - non_voters,
        settings: Arc::new(settings),
        later_settings: nodes.as_ref().map(Servers::later_settings).unwrap_or_default(),
        prefix: match &mut nodes {
            Some(nodes) => nodes.launched().map_or("", |nodes| nodes.topic_prefix()).to_owned(),
            None => format!("highwater-{:08x}-", fastrand::u32(..)),
        },
        is_shared: nodes.is_none(),
        has_wipes: size >= 3
            && [Capability::LostDisks, Capability::LostTails].iter().any(|it| can.contains(it))
            && rng.bool(),
        has_crashes: matches!(round.seed % 4, 0 | 3)
            || can.contains(&Capability::Processes) && !can.contains(&Capability::GracefulStop),
        // These clusters take snapshots most often.
        has_voter_changes: round.seed % 3 == 1,
        // These clusters have three or more nodes.
        has_strict_coordinators: matches!(round.seed % 6, 3 | 4),
        has_exact_zxids: false,
        crash_points: round.turns.map(|turns| turns.crash_points.clone()).unwrap_or_default(),
        shares: round.shares.cloned(),
        is_alone: round.is_alone,
        slowdown: if round.is_alone { 2 } else { 1 },
    };
    let recorder = context.recorder.clone();
    let mut nemesis = Nemesis::new(
        context.clone(),
        nodes,
        can,
        goes_on,
        observer,
        Instant::now() + round.time + round.extension + OVERTIME * context.slowdown,
    );
    let (mut inconclusive, mut was_overloaded) = (None, false);
    match runtime.block_on(drive::<W>(context, &mut nemesis, rng, round)) {
        Err(Stop::Violated(requirement, found)) => {
            let has_faults = recorder.so_far().iter().any(|one| one.op.as_fault().is_some());
            statuses.leave_out_rest(requirement.0);
            statuses
                .violate(requirement, if has_faults { found } else { format!("before any fault, {found}") });
        }
        Err(Stop::Inconclusive(why)) => inconclusive = Some(why),
        Err(Stop::Overloaded(why)) => (inconclusive, was_overloaded) = (Some(why), true),
        Ok(()) => {}
    }
    // This drops the clients, which records the requests that still wait.
    drop(runtime);
    let (violations, logs) = (nemesis.violations(), nemesis.open_logs());
    drop(nemesis);

    let operations = recorder.take();
    let others = statuses.violated();
    let evidence = W::Op::history(match violations.is_empty() && others.is_empty() {
        true => Vec::new(),
        false => operations.iter().cloned().chain(recorder.take_later_faults()).collect(),
    });
    let of_proxies = violations.into_iter().map(|Violation { clause, what, messages, .. }| {
        let time = messages.last().map_or(Time::MAX, |(time, _)| recorder.time_of(*time));
        Unrecorded {
            anomaly: evidence.anomaly_at(time, clause, &what, BETWEEN_NODES),
            messages: messages.into_iter().map(|(_, message)| message).collect(),
            script: None,
        }
    });
    let others =
        others.into_iter().map(|Violated { requirement: (clause, expected), found, time, script }| {
            let anomaly = evidence.anomaly_at(recorder.time_of(time), clause, &found, expected);
            Unrecorded { anomaly, messages: Vec::new(), script }
        });
    Ok(Played {
        nodes: size,
        faults: operations.iter().filter(|one| one.op.as_fault().is_some()).count(),
        history: W::Op::history(operations).described(format!(
            "seed {}, {size} nodes, {} voters{shown}",
            round.seed,
            size - non_voters
        )),
        violated: of_proxies.chain(others).collect(),
        evidence,
        logs,
        inconclusive,
        was_overloaded,
        notes: statuses.notes(),
        left_out: statuses.left_out(),
        warnings: statuses.warnings(),
    })
}

async fn drive<W: Workload>(
    context: Context<W::Op>,
    nemesis: &mut Nemesis<'_, W::Op>,
    mut rng: Rng,
    round: Round<'_>,
) -> Result<(), Stop> {
    let statuses = context.statuses.clone();
    // The round ends with nothing played, so it does not pass even if the user has accepted this failure.
    let before_faults = |stop| match stop {
        Stop::Violated(RECOVERS, why) => {
            statuses.violate(SERVES, why.clone());
            Stop::Inconclusive(why)
        }
        stop => stop,
    };
    let workload = W::start(context.clone(), rng.fork(), nemesis).await.map_err(before_faults)?;
    nemesis.until("the new cluster", async || workload.health().await).await.map_err(before_faults)?;
    nemesis.wait_for(WARM_UP, async || statuses.never_served().is_empty()).await?;

    nemesis.show("the first faults");
    let began = Instant::now();
    workload.inject_own_faults(nemesis).await?;
    // These can take a JVM's whole time, and no other cluster plays the drawn sequences meanwhile.
    let mut end = if round.is_alone { Instant::now() } else { began } + round.time;
    // Real clusters that run at once should end at once.
    if round.turns.is_some() && !round.is_alone {
        end -= workload.time_of_later_faults().min(round.time / 3);
    }
    schedule::run(&workload, nemesis, &context, rng.fork(), round, end).await?;

    nemesis.show("recovery and the last reads");
    workload.await_health(nemesis).await?;
    nemesis.await_service_since(Instant::now()).await?;
    let never_served = statuses.never_served().into_values().next();
    workload.finish(nemesis).await?;
    never_served.map_or(Ok(()), |client| Err(Stop::Inconclusive(format!("{NEVER_SERVED}. {client}"))))
}

async fn simulate_cluster<W: Workload>(
    servers: &Simulated,
    round: Round<'_>,
    rng: &mut Rng,
    statuses: &Statuses,
) -> Result<Cluster, Fault> {
    let shape = draw::<W>(&servers.launch, round, rng, statuses)?;
    let nodes = SimulatedNodes::launch(servers, &shape).await?;
    let addresses = nodes.addresses(CLIENT).filter(|(id, _)| shape.serves(*id)).collect();
    let Shape { ids, non_voters, settings, .. } = shape;
    Ok(Cluster {
        addresses,
        controllers: nodes.addresses(CONTROLLER).filter(|(id, _)| !non_voters.contains(id)).collect(),
        nodes: Some(Servers::Simulated(Box::new(nodes))),
        can: servers.capabilities(),
        ids: ids.iter().map(|id| (*id, *id)).collect(),
        settings,
        non_voters: non_voters.len(),
    })
}

fn launch_cluster<W: Workload>(
    runtime: &Runtime,
    launch: &Arc<Launch>,
    round: Round<'_>,
    rng: &mut Rng,
    statuses: &Statuses,
) -> Result<Cluster, Fault> {
    let Shape { ids, non_voters, has_dedicated_controllers, settings } =
        draw::<W>(launch, round, rng, statuses)?;
    let starter = Starter::new(Arc::clone(launch))?;
    if let Err(why) = launch.power_loss() {
        statuses.leave_out(format!("power losses ({why})"));
    }
    let start = |settings: &BTreeMap<String, String>| {
        // Only proxies can hold single messages.
        let plan = starter.plan(&ids, settings);
        let plan = Plan {
            method: if launch.allows_proxies() { Some(Method::Proxies) } else { plan.method },
            non_voters: non_voters.clone(),
            has_dedicated_controllers,
            judges_exits: false,
            ..plan
        };
        starter.start_as(&plan, |nodes| serving(runtime, launch, nodes))
    };
    let cluster = match start(&settings) {
        Ok(cluster) => Cluster { settings, ..cluster },
        Err(fault) if settings.is_empty() => return Err(fault),
        Err(fault) => {
            let cluster = start(&BTreeMap::new())?;
            let cause = fault.to_string();
            let mut lines = cause.lines().map(str::trim);
            let first = lines.next().unwrap_or_default();
            let named = lines.clone().find(|line| settings.keys().any(|key| line.contains(key)));
            let last = named.or(lines.next_back()).unwrap_or_default();
            statuses.leave_out(format!("the drawn settings, with which {first} {last}"));
            cluster
        }
    };
    Ok(Cluster { can: starter.capabilities(), non_voters: non_voters.len(), ..cluster })
}

fn serving(runtime: &Runtime, launch: &Launch, mut nodes: Nodes) -> Result<Cluster, Fault> {
    let (places, mut ids) = (nodes.places(), BTreeMap::new());
    if launch.is_ensemble() {
        wait_for_service(runtime, &mut nodes)?;
    } else {
        let mut wire = Wire::new(&places);
        wait_for_brokers(runtime, &mut wire, &mut nodes)?;
        for member in wire.members() {
            ids.insert(member.0.into(), wire.broker_id(member)?);
        }
    }
    nodes.begin_use();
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
