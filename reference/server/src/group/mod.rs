//! Group coordinators: one group core for each partition of `__consumer_offsets` that this broker leads.
//!
//! The core makes the decisions ([`highwater_core::group`]), and [`crate::coordinator`] drives it. This module
//! routes requests to it, and tells it of topics and settings.
//!
//! # Differences from Kafka
//! - Topics are looked at before ConsumerGroupHeartbeat and the requests for offsets, and twice a second
//!   ([`TOPICS_INTERVAL`]), not on every metadata change.
//!
//! # Not implemented
//! - Writing compressed records (`offsets.topic.compression.codec`). Reading them works.
//! - Several commits in one batch (`group.coordinator.append.linger.ms`).

mod coordinator;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use highwater_core::group::{Config, GroupError, MetadataImage, Request, Response, Rules};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval};

use crate::config::ServerConfig;
use crate::coordinator::{QUEUE, Routes};
use crate::runtime::{CoordinatorTopic, LedPartitions, NodeHandle, Stopped};
use coordinator::{GroupCoordinator, Job};
use topics::Topics;

/// How often to check for deleted topics.
const TOPICS_INTERVAL: Duration = Duration::from_millis(500);

/// A handle to this broker's coordinators.
#[derive(Debug)]
pub(crate) struct Coordinators {
    routes: Arc<Routes<Job>>,
    node: NodeHandle,
    /// What the coordinators have been told.
    topics: watch::Receiver<Topics>,
    /// Asks the keeper to check for deleted topics now, and to signal when it has.
    checks: mpsc::Sender<oneshot::Sender<()>>,
}

/// A response that is ready or pending.
#[derive(Debug)]
pub(crate) enum Reply {
    /// Ready.
    Known(Response),
    /// Pending.
    Awaited(oneshot::Receiver<Response>),
}

impl Reply {
    /// Waits for the response.
    pub(crate) async fn get(self) -> Result<Response, Stopped> {
        match self {
            Self::Known(response) => Ok(response),
            Self::Awaited(response) => response.await.map_err(|_| Stopped),
        }
    }
}

impl Coordinators {
    /// Starts the coordinators on the current runtime.
    pub(crate) fn start(node: &NodeHandle, config: &ServerConfig, rules: Rules) -> Self {
        let routes = Arc::new(Routes::new(node, CoordinatorTopic::Offsets));
        let (published, topics) =
            watch::channel(Topics::new(config.consumer_groups.clone(), config.authorizer.is_some()));
        let keeper = CoordinatorManager {
            published,
            node: node.clone(),
            leads: node.leads(CoordinatorTopic::Offsets),
            routes: routes.clone(),
            core: core_config(config),
            rules,
            commit_timeout: config.groups.commit_timeout,
        };
        let (checks, receiver) = mpsc::channel(QUEUE);
        highwater_net::spawn(keeper.run(receiver));
        Self { routes, node: node.clone(), topics, checks }
    }

    /// Returns once the coordinators have been told of every change to topics so far. A request submitted afterwards cannot mix up the offsets
    /// of a deleted topic with those of a new topic of the same name.
    pub(crate) async fn forget_deleted_topics(&self) -> Result<(), Stopped> {
        if self.topics.borrow().applied == Some(self.node.catalog().applied) {
            return Ok(());
        }
        let (done, checked) = oneshot::channel();
        self.checks.send(done).await.map_err(|_| Stopped)?;
        checked.await.map_err(|_| Stopped)
    }

    /// The topics and settings that the coordinators work with.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.topics.borrow().image.clone()
    }

    /// A group's partition, or `None` if `__consumer_offsets` is unknown.
    pub(crate) fn partition(&self, group: &str) -> Option<i32> {
        self.routes.partition(group)
    }

    /// The partitions that this broker leads.
    pub(crate) fn led(&self) -> Vec<i32> {
        self.routes.led()
    }

    /// Hands a request to a partition's coordinator, waiting while its queue is full.
    pub(crate) async fn submit(&self, partition: Option<i32>, request: Request) -> Reply {
        let Some(route) = self.routes.get(partition) else {
            return Reply::Known(request.refused(GroupError::NotCoordinator));
        };
        let (reply, answer) = oneshot::channel();
        // If the task has ended, so has the node.
        let _ = route.send(Job::Ask { request: request.into(), reply }).await;
        Reply::Awaited(answer)
    }
}

/// Starts coordinators for the partitions this broker leads, and checks for deleted topics.
struct CoordinatorManager {
    published: watch::Sender<Topics>,
    node: NodeHandle,
    leads: watch::Receiver<LedPartitions>,
    routes: Arc<Routes<Job>>,
    core: Config,
    rules: Rules,
    commit_timeout: Duration,
}

impl CoordinatorManager {
    /// Runs until the node stops.
    async fn run(mut self, mut receiver: mpsc::Receiver<oneshot::Sender<()>>) {
        let mut ticks = interval(TOPICS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut topics = self.published.borrow().clone();
        let mut waiting: Vec<oneshot::Sender<()>> = Vec::new();
        loop {
            for done in waiting.drain(..) {
                // The client may have gone.
                let _ = done.send(());
            }
            tokio::select! {
                biased;
                count = receiver.recv_many(&mut waiting, QUEUE) => if count == 0 {
                    return;
                },
                changed = self.leads.changed() => if changed.is_err() {
                    return;
                },
                _ = ticks.tick() => {}
            }
            if self.leads.borrow_and_update().epochs.is_empty() && waiting.is_empty() {
                continue;
            }
            // Check before starting coordinators, so that any topic deleted after an offset was committed for
            // it is detected.
            match topics.deleted(&self.node).await {
                Ok(deleted) => self.forget(deleted.into()).await,
                Err(Stopped) => return,
            }
            self.published.send_replace(topics.clone());
            let open = |partition| {
                GroupCoordinator::new(partition, self.core.clone(), self.rules, self.published.subscribe())
            };
            self.routes.start_new(&self.node, self.commit_timeout, open);
        }
    }

    /// Tells the coordinators to delete the offsets of deleted topics.
    async fn forget(&self, deleted: Arc<[String]>) {
        if deleted.is_empty() {
            return;
        }
        for route in self.routes.all() {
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
