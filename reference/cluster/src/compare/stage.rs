//! A cluster under measurement: its nodes and the proxies between them. Only the experiment polls it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_client::admin::Admin;
use highwater_client::{Cluster, ClusterConfig};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::metrics::{self, LeaderWatch, Seen};
use crate::ClusterError;
use crate::control::{Command, Done, Order, submit};
use crate::layout::{self, Layout, NodePlan, Shape, loopback};
use crate::links::Links;
use crate::ports::Ports;
use crate::process::ProcessEvent;
use crate::proxies;
use crate::state::ProcessState;
use crate::supervisor::Supervisor;

/// The timeout for any wait.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The polling interval.
const INTERVAL: Duration = Duration::from_millis(10);

/// A cluster. Its nodes are killed when this is dropped, or [ended](Stage::end).
pub(super) struct Stage {
    pub(super) layout: Layout,
    pub(super) links: Links,
    directory: PathBuf,
    /// Each node's metrics address. Dedicated coordination servers have none.
    metrics: BTreeMap<i32, SocketAddr>,
    orders: mpsc::Sender<Order>,
    supervisor_task: JoinHandle<()>,
    _proxies: JoinSet<()>,
    _ports: Ports,
}

pub(super) fn failed(what: &str, error: &dyn std::fmt::Display) -> ClusterError {
    ClusterError::Failed(format!("{what}: {error}"))
}

impl Stage {
    /// Starts a cluster in a new directory, and waits until all nodes are serving.
    pub(super) async fn start(
        program: &Path,
        directory: PathBuf,
        shape: Shape,
        properties: &[(String, String)],
    ) -> Result<Self, ClusterError> {
        std::fs::create_dir_all(&directory)
            .map_err(|error| ClusterError::file(&directory, "cannot be created", &error))?;
        let mut ports = Ports::default();
        let layout = Layout::reserving(shape, &mut ports)?;
        let mut metrics = BTreeMap::new();
        for node in layout.nodes.iter().filter(|node| !node.is_server_alone()) {
            metrics.insert(node.id, ports.free()?);
        }
        for node in &layout.nodes {
            let port =
                metrics.get(&node.id).map(|port| ("highwater.metrics.listener".to_owned(), port.to_string()));
            let properties: Vec<(String, String)> = properties.iter().cloned().chain(port).collect();
            layout.prepare(&directory, node, &properties)?;
        }
        let links = Links::default();
        let proxies = proxies::between_nodes(&layout, &links, None, &mut ports).await?;
        let (tell, news) = mpsc::unbounded_channel();
        let mut supervisor =
            Supervisor::new(program.to_owned(), directory.clone(), layout.clone(), links.clone(), tell);
        for node in &layout.nodes {
            supervisor.start(node.id).map_err(ClusterError::Failed)?;
        }
        let (orders, receiver) = mpsc::channel(1);
        let stage = Self {
            supervisor_task: tokio::spawn(keep(supervisor, news, receiver)),
            metrics: metrics.into_iter().map(|(id, port)| (id, loopback(port))).collect(),
            _proxies: proxies,
            _ports: ports,
            layout,
            links,
            directory,
            orders,
        };
        stage.serves().await?;
        Ok(stage)
    }

    async fn serves(&self) -> Result<(), ClusterError> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let state = self.order(Command::Status).await?.status.unwrap_or_default();
            if state.nodes.iter().all(|node| node.process == ProcessState::Running) {
                return Ok(());
            }
            let has_failed = state.nodes.iter().any(|node| node.process == ProcessState::Failed);
            if has_failed || Instant::now() > deadline {
                let events: Vec<String> = state.events.iter().map(ToString::to_string).collect();
                return Err(ClusterError::Failed(format!(
                    "the cluster did not start:\n{}",
                    events.join("\n")
                )));
            }
            sleep(INTERVAL).await;
        }
    }

    /// Runs a command against a node.
    pub(super) async fn order(&self, command: Command) -> Result<Done, ClusterError> {
        let done = submit(&self.orders, command).await;
        let done = done.ok_or_else(|| ClusterError::Failed("the cluster has exited".to_owned()))?;
        match done.error {
            Some(why) => Err(ClusterError::Failed(why)),
            None => Ok(done),
        }
    }

    /// A node's directory.
    pub(super) fn home(&self, node: i32) -> PathBuf {
        layout::home(&self.directory, node)
    }

    /// The broker ids, in order.
    pub(super) fn brokers(&self) -> Vec<i32> {
        self.layout.nodes.iter().filter(|node| node.broker.is_some()).map(|node| node.id).collect()
    }

    /// Polls the metrics of `nodes` until `is_so` returns a value.
    pub(super) async fn until<T>(
        &self,
        what: &str,
        nodes: &[i32],
        is_so: impl Fn(&BTreeMap<i32, Seen>) -> Option<T>,
    ) -> Result<T, ClusterError> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let mut seen = BTreeMap::new();
            for node in nodes {
                if let Some(address) = self.metrics.get(node)
                    && let Ok(found) = metrics::look(*address).await
                {
                    seen.insert(*node, found);
                }
            }
            if let Some(found) = is_so(&seen) {
                return Ok(found);
            }
            if Instant::now() > deadline {
                return Err(ClusterError::Failed(format!(
                    "timed out after {} s waiting until {what}: the nodes report {seen:?}",
                    WAIT_TIMEOUT.as_secs()
                )));
            }
            sleep(INTERVAL).await;
        }
    }

    /// Waits until one of these nodes is the controller.
    pub(super) async fn controller(&self, what: &str, nodes: &[i32]) -> Result<i32, ClusterError> {
        self.until(what, nodes, |seen| seen.iter().find(|(_, seen)| seen.is_controller).map(|(id, _)| *id))
            .await
    }

    /// Starts polling these nodes for the partitions that they lead.
    pub(super) fn watch(&self, nodes: &[i32]) -> LeaderWatch {
        LeaderWatch::open(self.metrics.iter().filter(|(id, _)| nodes.contains(id)).map(|(id, at)| (*id, *at)))
    }

    /// Connects an admin client to the cluster.
    pub(super) async fn admin(&self) -> Result<Admin, ClusterError> {
        let places = self.layout.nodes.iter().filter_map(NodePlan::address);
        let places: Vec<String> = places.map(|place| place.to_string()).collect();
        let describe = |error: &dyn std::fmt::Display| failed("connecting to the cluster", error);
        let mut config = ClusterConfig::new(&places.join(",")).map_err(|error| describe(&error))?;
        // Ten thousand partitions take a while.
        config.connection.request_timeout = WAIT_TIMEOUT;
        config.api_timeout = WAIT_TIMEOUT;
        let cluster = Cluster::connect(config).await.map_err(|error| describe(&error))?;
        Ok(Admin::new(cluster))
    }

    /// Kills all nodes and waits for them to exit.
    pub(super) async fn end(self) {
        let Self { orders, supervisor_task: keeper, .. } = self;
        drop(orders);
        // The task does not panic. Even if it did, its processes would be killed with it.
        let _ = keeper.await;
    }
}

/// Runs commands until every sender is dropped, then kills all nodes.
async fn keep(
    mut supervisor: Supervisor,
    mut news: mpsc::UnboundedReceiver<ProcessEvent>,
    mut orders: mpsc::Receiver<Order>,
) {
    loop {
        tokio::select! {
            Some(news) = news.recv() => supervisor.hear(news),
            order = orders.recv() => match order {
                Some(order) => supervisor.order(order),
                None => break,
            },
        }
    }
    supervisor.kill_all();
    while !(supervisor.alive(true).is_empty() && supervisor.alive(false).is_empty()) {
        let Some(news) = news.recv().await else { return };
        supervisor.hear(news);
    }
}
