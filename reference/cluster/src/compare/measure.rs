//! The experiments.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use highwater_client::admin::Admin;
use highwater_wire::messages::create_topics::request::{CreatableReplicaAssignment, CreatableTopic};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout_at};

use super::arguments::CompareArguments;
use super::journal::{self, DecisionKind, Entry};
use super::report::{Case, ControllerFailover, Mode, Pause, PauseCase, Report};
use super::stage::{Stage, failed};
use crate::ClusterError;
use crate::control::Command;
use crate::layout::{ControllerElection, Shape, loopback};
use crate::run::temporary_directory;
use crate::watch::ask_server;

/// The maximum number of partitions per topic.
const PARTITIONS_PER_TOPIC: u32 = 1_000;

/// The number of dedicated controllers or ZooKeeper servers.
const ELECTORS: u16 = 3;

/// The number of partitions in the pause experiment, unless fewer are requested.
const PAUSED_PARTITIONS: u32 = 1_000;

/// How long a cluster settles before a fault is injected.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// The time allowed for recovery after a kill, on top of the timeouts.
const WORK_MAX: Duration = Duration::from_secs(120);

/// How many times a round is attempted if the controller changes before it is killed.
const TRIES: usize = 3;

/// The maximum ZooKeeper tick, as in its sample configuration. A session lasts at least two ticks.
const TICK_MAX: Duration = Duration::from_secs(2);

/// The settings and resources of a measurement run.
pub(super) struct Measure<'a> {
    arguments: &'a CompareArguments,
    program: &'a Path,
    /// Removed at the end, not between rounds, because a file system is slow to create files right after
    /// deleting 100,000.
    directory: TempDir,
    clusters: usize,
}

/// A point in time on both the monotonic clock and the wall clock that logs use.
#[derive(Debug, Clone, Copy)]
struct Moment {
    at: Instant,
    wall_ms: f64,
}

impl Moment {
    fn now() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { at: Instant::now(), wall_ms: since.as_secs_f64() * 1e3 }
    }

    fn to(self, at: Instant) -> f64 {
        at.saturating_duration_since(self.at).as_secs_f64() * 1e3
    }

    /// Milliseconds from this moment to the first matching entry after it.
    fn first(self, entries: &[Entry], is_it: impl Fn(DecisionKind) -> bool) -> Option<f64> {
        // Log timestamps are in whole milliseconds.
        let later = |entry: &Entry| entry.at_ms as f64 >= self.wall_ms - 1.0;
        let entries = entries.iter().filter(|entry| later(entry) && is_it(entry.what));
        entries.map(|entry| (entry.at_ms as f64 - self.wall_ms).max(0.0)).min_by(f64::total_cmp)
    }
}

impl<'a> Measure<'a> {
    pub(super) fn new(arguments: &'a CompareArguments, program: &'a Path) -> Result<Self, ClusterError> {
        Ok(Self { arguments, program, directory: temporary_directory()?, clusters: 0 })
    }

    pub(super) async fn run(mut self, tell: &mut dyn FnMut(&str)) -> Result<Report, ClusterError> {
        let mut deaths = Vec::new();
        for partitions in self.arguments.sizes() {
            let mut cases = Mode::ALL.map(|mode| Case { mode, partitions, rounds: Vec::new() });
            // Alternate the modes so that background load affects both.
            for round in 1..=self.arguments.repetitions() {
                for &mut Case { mode, ref mut rounds, .. } in &mut cases {
                    let death = self.death_of_a_controller(mode, partitions, tell).await?;
                    tell(&format!(
                        "{mode}, {partitions} partitions, round {round}: session expired after {:.0} ms, last leader \
                         elected {:.0} ms later",
                        death.session_over_ms,
                        death.work_ms()
                    ));
                    rounds.push(death);
                }
            }
            deaths.extend(cases.into_iter().filter(|case| !case.rounds.is_empty()));
        }
        let mut pauses = Vec::new();
        if !self.arguments.pause.is_zero() {
            let largest = self.arguments.sizes().last().copied().unwrap_or(PAUSED_PARTITIONS);
            let partitions = largest.min(PAUSED_PARTITIONS);
            for mode in Mode::ALL {
                let mut rounds = Vec::new();
                for round in 1..=self.arguments.repetitions() {
                    let pause = self.pause(mode, partitions).await?;
                    tell(&format!(
                        "{mode}, leader paused, round {round}: {} sessions lost, {} partitions moved",
                        pause.sessions_lost, pause.partitions_moved
                    ));
                    rounds.push(pause);
                }
                let pause_ms = millis(self.arguments.pause);
                pauses.push(PauseCase { mode, partitions, pause_ms, rounds });
            }
        }
        Ok(Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            nodes: self.arguments.nodes,
            session_timeout_ms: millis(self.arguments.session_timeout),
            tick_ms: millis(self.tick()),
            deaths,
            pauses,
        })
    }

    fn tick(&self) -> Duration {
        (self.arguments.session_timeout / 2).min(TICK_MAX)
    }

    /// Starts a cluster with this many dedicated controllers if it has a quorum. The modes' timeouts are equivalent.
    async fn start(&mut self, mode: Mode, controllers: u16) -> Result<Stage, ClusterError> {
        self.clusters += 1;
        let directory = self.directory.path().join(self.clusters.to_string());
        let session = self.arguments.session_timeout;
        let (electorate, times) = match mode {
            Mode::KRaft => (
                ControllerElection::Quorum(controllers),
                [("broker.session.timeout.ms", session), ("broker.heartbeat.interval.ms", session / 4)],
            ),
            Mode::ZooKeeper => (
                ControllerElection::Ensemble(ELECTORS),
                [("zookeeper.session.timeout.ms", session), ("highwater.coordination.tickTime", self.tick())],
            ),
        };
        let mut properties = times.map(|(key, time)| (key.to_owned(), millis(time).to_string())).to_vec();
        properties.push(("auto.leader.rebalance.enable".to_owned(), "false".to_owned()));
        let shape = Shape { nodes: self.arguments.nodes, electorate, direct: false, port: None };
        Stage::start(self.program, directory, shape, &properties).await
    }

    /// Runs one round, retrying if the killed node was no longer the controller. Creating thousands of files
    /// can stall a node for longer than its peers will wait.
    async fn death_of_a_controller(
        &mut self,
        mode: Mode,
        partitions: u32,
        tell: &mut dyn FnMut(&str),
    ) -> Result<ControllerFailover, ClusterError> {
        for _ in 0..TRIES {
            if let Some(death) = self.death(mode, partitions).await? {
                return Ok(death);
            }
            tell(&format!(
                "{mode}, {partitions} partitions: the controller changed before it was killed; discarding this round"
            ));
        }
        let why = format!(
            "the controller changed before it could be killed, {TRIES} times. Keep the machine idle, or try a longer --session-timeout"
        );
        Err(failed("waiting for a stable cluster", &why))
    }

    /// Kills the controller, which leads every partition. Returns `None` if the logs do not record its death.
    async fn death(
        &mut self,
        mode: Mode,
        partitions: u32,
    ) -> Result<Option<ControllerFailover>, ClusterError> {
        let stage = self.start(mode, 0).await?;
        let brokers = stage.brokers();
        let victim = stage.controller("there is a controller", &brokers).await?;
        let others: Vec<i32> = brokers.iter().copied().filter(|id| *id != victim).collect();
        // Rotate the successor among the other brokers.
        let replicas = |index: u32| {
            let first = index as usize % others.len();
            let followers = others.iter().cycle().skip(first).take(2).copied();
            [victim].into_iter().chain(followers).collect()
        };
        create(&stage.admin().await?, partitions, replicas).await?;
        stage
            .until("the controller leads all partitions and has followers", &brokers, |seen| {
                let victim = seen.get(&victim)?;
                (victim.leads == partitions && victim.under_replicated == 0).then_some(())
            })
            .await?;
        sleep(SETTLE_TIME).await;
        let mut watch = stage.watch(&others);
        let before = stage.links.traffic();
        let killed = Moment::now();
        stage.order(Command::Kill { node: victim }).await?;
        let deadline = killed.at + self.arguments.session_timeout + self.tick() * 2 + WORK_MAX;
        let (mut first, mut resolution) = (None, Duration::ZERO);
        let last = loop {
            let led = timeout_at(deadline, watch.next()).await;
            let led = led.map_err(|_| {
                failed(
                    "after killing the controller",
                    &format!("timed out waiting for leaders of all {partitions} partitions"),
                )
            })?;
            if led.partitions > 0 {
                first.get_or_insert(led.at);
                resolution = resolution.max(led.unseen);
            }
            if led.partitions >= partitions {
                break led.at;
            }
        };
        let bytes = stage.links.traffic().since(&before);
        drop(watch);
        // Every surviving node's log has these entries soon.
        let entries = self.journal(&stage, mode, &others)?;
        let times = killed
            .first(&entries, |what| what == DecisionKind::Elected)
            .zip(killed.first(&entries, |what| what == DecisionKind::Gone(victim)));
        stage.end().await;
        Ok(times.map(|(controller_ms, session_over_ms)| ControllerFailover {
            controller_ms,
            session_over_ms,
            first_leader_ms: killed.to(first.unwrap_or(last)),
            last_leader_ms: killed.to(last),
            resolution_ms: resolution.as_secs_f64() * 1e3,
            bytes,
        }))
    }

    /// Collects the entries from the logs of all voters or servers. May contain duplicates.
    fn journal(&self, stage: &Stage, mode: Mode, alive: &[i32]) -> Result<Vec<Entry>, ClusterError> {
        let mut entries = Vec::new();
        for node in &stage.layout.nodes {
            let home = stage.home(node.id);
            let read = match mode {
                Mode::KRaft
                    if node.controller.is_some() && (node.broker.is_none() || alive.contains(&node.id)) =>
                {
                    journal::of_quorum(&home.join("data"))
                }
                Mode::ZooKeeper if node.coordination.is_some() => {
                    journal::of_ensemble(&home.join("coordination"))
                }
                _ => continue,
            };
            entries.extend(read.map_err(|error| failed(&format!("the log of node {}", node.id), &error))?);
        }
        Ok(entries)
    }

    /// Pauses the leader of the quorum or ensemble.
    async fn pause(&mut self, mode: Mode, partitions: u32) -> Result<Pause, ClusterError> {
        let stage = self.start(mode, ELECTORS).await?;
        let brokers = stage.brokers();
        let admin = stage.admin().await?;
        create(&admin, partitions, |index| {
            brokers.iter().cycle().skip(index as usize % brokers.len()).take(3).copied().collect()
        })
        .await?;
        stage
            .until("all partitions have a leader and followers", &brokers, |seen| {
                let leads: u32 = seen.values().map(|seen| seen.leads).sum();
                let lacks: u32 = seen.values().map(|seen| seen.under_replicated).sum();
                (leads == partitions && lacks == 0).then_some(())
            })
            .await?;
        let leader = leader(&stage, mode).await?;
        sleep(SETTLE_TIME).await;
        let before = leaders(&admin).await?;
        let mut watch = stage.watch(&brokers);
        let paused = Moment::now();
        stage.order(Command::Pause { node: leader }).await?;
        let woken = paused.at + self.arguments.pause;
        // By this time, any broker that loses its session has done so and rejoined.
        let end = woken + self.arguments.session_timeout * 2 + self.tick() * 2;
        let (mut is_paused, mut lacks_since) = (true, None);
        let mut leaderless = Duration::ZERO;
        let mut are_all_heard = false;
        while Instant::now() < end {
            if is_paused && Instant::now() >= woken {
                is_paused = false;
                stage.order(Command::Resume { node: leader }).await?;
            }
            let until = if is_paused { woken } else { end };
            let Ok(led) = timeout_at(until, watch.next()).await else { continue };
            are_all_heard |= led.partitions >= partitions;
            let lacks = are_all_heard && led.partitions < partitions;
            match (lacks, lacks_since) {
                (true, None) => lacks_since = Some(led.at),
                (false, Some(since)) => {
                    leaderless += led.at - since;
                    lacks_since = None;
                }
                _ => {}
            }
        }
        leaderless += lacks_since.map_or(Duration::ZERO, |since| end - since);
        drop(watch);
        let after = leaders(&admin).await?;
        let entries = self.journal(&stage, mode, &brokers)?;
        let mut entries: Vec<Entry> =
            entries.into_iter().filter(|entry| entry.at_ms as f64 >= paused.wall_ms - 1.0).collect();
        // All nodes have the same log.
        entries.sort_unstable();
        entries.dedup();
        let count = |is_it: fn(DecisionKind) -> bool| {
            u32::try_from(entries.iter().filter(|entry| is_it(entry.what)).count()).unwrap_or(u32::MAX)
        };
        let epochs = |leaders: &BTreeMap<(String, i32), i32>| {
            leaders.values().map(|epoch| i64::from(*epoch)).sum::<i64>()
        };
        let moved = after.iter().filter(|(partition, epoch)| before.get(*partition) != Some(*epoch)).count();
        let pause = Pause {
            sessions_lost: count(|what| matches!(what, DecisionKind::Gone(_))),
            controllers: count(|what| what == DecisionKind::Elected),
            partitions_moved: u32::try_from(moved).unwrap_or(u32::MAX),
            elections: u32::try_from(epochs(&after) - epochs(&before)).unwrap_or(0),
            leaderless_ms: leaderless.as_secs_f64() * 1e3,
        };
        stage.end().await;
        Ok(pause)
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Creates topics with `partitions` partitions in total.
async fn create(
    admin: &Admin,
    partitions: u32,
    replicas: impl Fn(u32) -> Vec<i32>,
) -> Result<(), ClusterError> {
    let all: Vec<u32> = (0..partitions).collect();
    let topics =
        all.chunks(PARTITIONS_PER_TOPIC as usize).enumerate().map(|(number, indexes)| CreatableTopic {
            name: format!("load-{number}").as_str().into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: (0..)
                .zip(indexes)
                .map(|(partition_index, index)| CreatableReplicaAssignment {
                    partition_index,
                    broker_ids: replicas(*index),
                })
                .collect(),
            ..Default::default()
        });
    let created = admin.create_topics(topics.collect(), false).await;
    let created = created.map_err(|error| failed("creating partitions", &error))?;
    match created.iter().find(|topic| topic.error_code != 0) {
        Some(topic) => {
            Err(failed("creating partitions", &format!("error {} for {}", topic.error_code, topic.name)))
        }
        None => Ok(()),
    }
}

/// The leader epoch of each partition.
async fn leaders(admin: &Admin) -> Result<BTreeMap<(String, i32), i32>, ClusterError> {
    let topics =
        admin.topics(None).await.map_err(|error| failed("looking up partition leaders", &error))?.topics;
    let mut epochs = BTreeMap::new();
    for topic in topics {
        let name = topic.name.unwrap_or_default();
        epochs.extend(
            topic.partitions.iter().map(|each| ((name.to_string(), each.partition_index), each.leader_epoch)),
        );
    }
    Ok(epochs)
}

/// Finds the leader of the quorum or ensemble.
async fn leader(stage: &Stage, mode: Mode) -> Result<i32, ClusterError> {
    let none = || failed("looking for the leader", &"no node reports that it leads");
    match mode {
        Mode::KRaft => {
            let controllers = stage.layout.nodes.iter().filter(|node| node.controller.is_some());
            let controllers: Vec<i32> = controllers.map(|node| node.id).collect();
            stage.controller("a controller leads", &controllers).await
        }
        Mode::ZooKeeper => {
            for node in &stage.layout.nodes {
                let Some(ports) = node.coordination else { continue };
                if let Ok(Some(server)) = ask_server(loopback(ports.client)).await
                    && server.leads()
                {
                    return Ok(node.id);
                }
            }
            Err(none())
        }
    }
}
