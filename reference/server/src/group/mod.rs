//! Group coordinators: one group core for each partition of `__consumer_offsets` that this broker leads.
//!
//! The core makes the decisions ([`highwater_core::group`]). This module drives it: it passes in requests and
//! the time, appends the core's records to its partition, and returns its responses. Each coordinator is a
//! task that follows its partition's leadership. When this broker becomes the leader, it loads the log and
//! then serves. When the broker loses leadership, it drops all its state. Once started, a task lives as long
//! as the node.
//!
//! # What a coordinator does
//! | when | it |
//! |---|---|
//! | this broker leads the partition in a new epoch | reads the log in chunks from its start to its end at that time, waiting for the high watermark |
//! | a request arrives | hands it to the core, which responds at once or later |
//! | the core has records to append | hands them to the node as one batch with acks=all, in the core's order, and reports each result |
//! | an append fails because this broker is not the leader | tells the core, and reloads if the leadership turns out to be unchanged |
//! | the broker loses leadership, or leads in another epoch | tells the core, and drops the work in flight |
//! | a topic is deleted | deletes its offsets |
//!
//! # Invariants
//! - Requests from one connection to one group reach the core in arrival order.
//! - A term's records are appended in that term or not at all: the node checks the epoch on append
//!   ([`NodeHandle::submit_as_leader`]).
//! - A core only leads once it has loaded everything that was in the log when its term began, and all of that
//!   is committed.
//! - Queues are bounded: callers wait while a coordinator is busy.
//!
//! # Differences from Kafka
//! - Kafka loads up to the log end, committed or not. Here clients are told that the coordinator is loading
//!   until the high watermark reaches that point. A leader whose ISR is too small to commit anything could
//!   not serve offset commits anyway.
//! - A new epoch on the same leader reloads the log. Kafka keeps its state.
//! - Deleted topics are detected before offsets are committed or read, and twice a second
//!   ([`TOPICS_INTERVAL`]), not on every metadata change.
//!
//! # Not implemented
//! - Writing compressed records (`offsets.topic.compression.codec`). Reading them works.
//! - Several commits in one batch (`group.coordinator.append.linger.ms`).

mod coordinator;
mod load;
mod topics;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use highwater_core::group::{Config, GroupError, GroupRequest, GroupResponse, partition_of};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::config::ServerConfig;
use crate::runtime::{LedPartitions, NodeHandle, Stopped};
use coordinator::{Coordinator, Job};
use topics::Topics;

/// How many requests may wait for a coordinator.
const QUEUE: usize = 256;

/// How often to check for deleted topics.
const TOPICS_INTERVAL: Duration = Duration::from_millis(500);

/// A handle to this broker's coordinators.
#[derive(Debug)]
pub(crate) struct Coordinators {
    leads: watch::Receiver<LedPartitions>,
    routes: Arc<Routes>,
    /// Asks the keeper to check for deleted topics now, and to signal when it has.
    checks: mpsc::Sender<oneshot::Sender<()>>,
}

/// The coordinators by partition.
type Routes = RwLock<BTreeMap<i32, mpsc::Sender<Job>>>;

/// A response that is ready or pending.
#[derive(Debug)]
pub(crate) enum Reply {
    /// Ready.
    Known(GroupResponse),
    /// Pending.
    Awaited(oneshot::Receiver<GroupResponse>),
}

impl Reply {
    /// Waits for the response.
    pub(crate) async fn get(self) -> Result<GroupResponse, Stopped> {
        match self {
            Self::Known(response) => Ok(response),
            Self::Awaited(response) => response.await.map_err(|_| Stopped),
        }
    }
}

impl Coordinators {
    /// Starts the coordinators on the current runtime.
    pub(crate) fn start(node: &NodeHandle, config: &ServerConfig) -> Self {
        let (leads, routes) = (node.leads(), Arc::new(Routes::default()));
        let keeper = CoordinatorManager {
            node: node.clone(),
            leads: leads.clone(),
            routes: routes.clone(),
            core: core_config(config),
            commit_timeout: config.groups.commit_timeout,
            origin: Instant::now(),
        };
        let (checks, receiver) = mpsc::channel(QUEUE);
        highwater_net::spawn(keeper.run(receiver));
        Self { leads, routes, checks }
    }

    /// Returns once the coordinators have been told of every topic deleted so far. A request submitted afterwards cannot mix up the offsets
    /// of a deleted topic with those of a new topic of the same name.
    pub(crate) async fn forget_deleted_topics(&self) -> Result<(), Stopped> {
        let (done, checked) = oneshot::channel();
        self.checks.send(done).await.map_err(|_| Stopped)?;
        checked.await.map_err(|_| Stopped)
    }

    /// A group's partition, or `None` if `__consumer_offsets` is unknown.
    pub(crate) fn partition(&self, group: &str) -> Option<i32> {
        let partitions = self.leads.borrow().partitions;
        (partitions > 0).then(|| partition_of(group, partitions))
    }

    /// The partitions that this broker leads.
    pub(crate) fn led(&self) -> Vec<i32> {
        self.leads.borrow().epochs.keys().copied().collect()
    }

    /// Hands a request to a partition's coordinator, waiting while its queue is full.
    pub(crate) async fn submit(&self, partition: Option<i32>, request: GroupRequest) -> Reply {
        let route = partition.and_then(|partition| {
            let routes = self.routes.read().unwrap_or_else(PoisonError::into_inner);
            routes.get(&partition).cloned()
        });
        let Some(route) = route else { return Reply::Known(request.refused(GroupError::NotCoordinator)) };
        let (reply, answer) = oneshot::channel();
        // If the task has ended, so has the node.
        let _ = route.send(Job::Ask { request, reply }).await;
        Reply::Awaited(answer)
    }
}

/// Starts coordinators for the partitions this broker leads, and checks for deleted topics.
struct CoordinatorManager {
    node: NodeHandle,
    leads: watch::Receiver<LedPartitions>,
    routes: Arc<Routes>,
    core: Config,
    commit_timeout: Duration,
    origin: Instant,
}

impl CoordinatorManager {
    /// Runs until the node stops.
    async fn run(mut self, mut receiver: mpsc::Receiver<oneshot::Sender<()>>) {
        let mut ticks = interval(TOPICS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut topics = Topics::default();
        let mut waiting: Vec<oneshot::Sender<()>> = Vec::new();
        loop {
            for done in waiting.drain(..) {
                // The client may have gone.
                let _ = done.send(());
            }
            tokio::select! {
                count = receiver.recv_many(&mut waiting, QUEUE) => if count == 0 {
                    return;
                },
                changed = self.leads.changed() => if changed.is_err() {
                    return;
                },
                _ = ticks.tick() => {}
            }
            if self.leads.borrow_and_update().epochs.is_empty() {
                continue;
            }
            // Check before starting coordinators, so that any topic deleted after an offset was committed for
            // it is detected.
            match topics.deleted(&self.node).await {
                Ok(deleted) => self.forget(deleted.into()).await,
                Err(Stopped) => return,
            }
            self.start_new();
        }
    }

    fn start_new(&self) {
        let led: Vec<i32> = self.leads.borrow().epochs.keys().copied().collect();
        let mut routes = self.routes.write().unwrap_or_else(PoisonError::into_inner);
        for partition in led {
            routes.entry(partition).or_insert_with(|| {
                let (sender, jobs) = mpsc::channel(QUEUE);
                let (node, leads) = (self.node.clone(), self.leads.clone());
                let core = self.core.clone();
                let coordinator =
                    Coordinator::new(partition, node, leads, jobs, core, self.commit_timeout, self.origin);
                self.node.spawn_essential(Box::pin(coordinator.run()));
                sender
            });
        }
    }

    /// Tells the coordinators to delete the offsets of deleted topics.
    async fn forget(&self, deleted: Arc<[String]>) {
        if deleted.is_empty() {
            return;
        }
        let routes: Vec<_> = {
            let routes = self.routes.read().unwrap_or_else(PoisonError::into_inner);
            routes.values().cloned().collect()
        };
        for route in routes {
            // If the task has ended, so has the node.
            let _ = route.send(Job::Forget(deleted.clone())).await;
        }
    }
}

/// The configuration for a group core.
fn core_config(config: &ServerConfig) -> Config {
    let groups = &config.groups;
    Config {
        initial_rebalance_delay: groups.initial_rebalance_delay,
        session_timeout_min: groups.session_timeout_min,
        session_timeout_max: groups.session_timeout_max,
        group_max_size: groups.size_max,
        offset_metadata_max: groups.metadata_bytes_max,
        offsets_retention: groups.offsets_retention,
        offsets_retention_check_interval: groups.offsets_retention_check_interval,
        ..Config::default()
    }
}
