//! One round of a workload: one cluster, from its start to its history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use highwater_client::Connector;
use highwater_conformance_history::operation::{Protocol, Time};
use highwater_conformance_history::{Anomaly, History, Message, Violation};
use highwater_conformance_suite::targets::workload::WorkloadObserver;
use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_net::simulation::Simulation;
use tokio::runtime::Builder;
use tokio::time::Instant;

use super::cluster::{self, Cluster, Unstarted};
use super::left_out::LeftOut;
use super::scripts::ScriptFailure;
use super::sequences::Turns;
use super::servers::Servers;
use super::shape::{Shape, draw, list_ids};
use super::status::Violated;
use super::{
    Clusters, Context, NEVER_SERVED, Nemesis, RECOVERS, Recorder, Requirement, SERVES, Statuses, Stop,
    Workload, schedule,
};
use crate::nodes::Logs;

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
    /// If there are any, no other sequence is drawn.
    pub(super) sequences: &'a [String],
    /// These are never drawn.
    pub(super) except_sequences: &'a [String],
}

/// What happened.
pub(super) struct Played {
    pub(super) nodes: usize,
    /// See [`list_ids`].
    pub(super) ids: Option<String>,
    pub(super) history: History,
    pub(super) operations: usize,
    pub(super) faults: usize,
    /// For each violation that the history states, the script that found it, if any.
    pub(super) scripts: Vec<Option<ScriptFailure>>,
    pub(super) logs: Logs,
    /// Why the round ended early, unless by a violation.
    pub(super) inconclusive: Option<String>,
    /// Whether that was for lack of CPU time.
    pub(super) was_overloaded: bool,
    pub(super) notes: BTreeSet<String>,
    pub(super) left_out: LeftOut,
    pub(super) warnings: Vec<Anomaly>,
}

impl Played {
    /// A round whose cluster never served, and so violated this clause.
    fn unstarted<W: Workload>(
        seed: u64,
        shape: &Shape,
        (clause, expected): Requirement,
        found: &str,
    ) -> Self {
        let listed = list_ids(&shape.node_ids());
        let description = shape.describe(seed, listed.as_deref());
        let violations = vec![Violation::new(0, clause, found, expected)];
        Self {
            nodes: shape.ids.len(),
            ids: listed,
            history: History::with_violations::<W::Op>(Vec::new(), Vec::new(), violations)
                .described(description),
            operations: 0,
            faults: 0,
            scripts: vec![None],
            logs: Logs::default(),
            inconclusive: Some(format!("the cluster did not start: {found}")),
            was_overloaded: false,
            notes: BTreeSet::new(),
            left_out: LeftOut::default(),
            warnings: Vec::new(),
        }
    }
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
    let Cluster { mut nodes, mut can, addresses, controllers, ids, shape } = match clusters {
        Clusters::Launched(launch) => {
            let shape = draw::<W>(launch, round, &mut rng, &statuses)?;
            match cluster::launch(&runtime, launch, &shape, observer, &statuses) {
                Ok(cluster) => cluster,
                Err(Unstarted::Violated(requirement, found)) => {
                    return Ok(Played::unstarted::<W>(round.seed, &shape, requirement, &found));
                }
                Err(Unstarted::Other(fault)) => return Err(fault),
            }
        }
        Clusters::Simulated(servers) => {
            let shape = draw::<W>(&servers.launch, round, &mut rng, &statuses)?;
            runtime.block_on(cluster::simulate(servers, shape))?
        }
        Clusters::Brokers(addresses, _) => Cluster {
            ids: addresses.keys().map(|id| (*id, *id)).collect(),
            addresses: addresses.clone(),
            shape: Shape::of(addresses.keys().copied()),
            ..Cluster::default()
        },
        Clusters::Servers(addresses) => {
            let addresses = BTreeMap::from_iter((1..).zip(addresses.iter().cloned()));
            Cluster { shape: Shape::of(addresses.keys().copied()), addresses, ..Cluster::default() }
        }
    };
    let (size, listed) = (shape.ids.len(), list_ids(&ids));
    let description = shape.describe(round.seed, listed.as_deref());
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
        voters: shape.voters(),
        settings: Arc::new(shape.settings),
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
        shares: round.turns.and_then(|turns| turns.shares.clone()),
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
            let found = if has_faults { found } else { format!("before any fault, {found}") };
            statuses.violate_after(statuses.played_peers().take(), requirement, found);
        }
        Err(Stop::Inconclusive(why)) => inconclusive = Some(why),
        Err(Stop::Overloaded(why)) => (inconclusive, was_overloaded) = (Some(why), true),
        Ok(()) => {}
    }
    // This drops the clients, which records the requests that still wait.
    drop(runtime);
    let (violations, logs) = (nemesis.violations(), nemesis.open_logs());
    nemesis.checks_left_out().into_iter().for_each(|what| statuses.leave_out(what));
    drop(nemesis);

    let of_proxies = violations.iter().map(|it| (between_nodes(it, |time| recorder.time_of(time)), None));
    let others = statuses.violated().into_iter().map(|it| {
        let Violated { requirement: (clause, expected), found, time, script, transcript } = it;
        let mut violation = Violation::new(recorder.time_of(time), clause, &found, expected);
        violation.messages = transcript.messages(|time| recorder.time_of(time));
        (violation, script)
    });
    let (violations, scripts) = of_proxies.chain(others).unzip();
    let operations = recorder.take();
    let faults = operations.iter().filter(|one| one.op.as_fault().is_some()).count();
    Ok(Played {
        nodes: size,
        ids: listed,
        operations: operations.len() - faults,
        faults,
        history: History::with_violations(operations, recorder.take_later_faults(), violations)
            .described(description),
        scripts,
        logs,
        inconclusive,
        was_overloaded,
        notes: statuses.notes(),
        left_out: statuses.left_out(),
        warnings: statuses.warnings(),
    })
}

fn between_nodes(
    found: &highwater_proxy::Violation,
    time_of: impl Fn(std::time::Instant) -> Time,
) -> Violation {
    let time = found.messages.last().map_or(Time::MAX, |last| time_of(last.at));
    let mut violation = Violation::new(time, found.clause, &found.what, BETWEEN_NODES);
    violation.messages =
        found.messages.iter().map(|it| Message::new(time_of(it.at), &it.from, &it.to, &it.text)).collect();
    violation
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
