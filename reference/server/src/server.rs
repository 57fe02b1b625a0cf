//! A server: the node's task, its listeners and its peer connections, with orderly startup and shutdown.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_log::disk::{RealDisk, SimulatedDisk};
use highwater_log::files::meta_properties;
use highwater_net::{TcpListener, bind};
pub(crate) use highwater_net::{seed, wall_ms};
use highwater_node::message::Input;
use highwater_node::{Node, NodeConfig, Rules};
use highwater_quorum::kafka;
use highwater_security::Acceptor;
use highwater_wire::Str;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::api::{Context, ListenerKind};
use crate::config::ServerConfig;
use crate::connection::{Gate, listen};
use crate::controllers::Controllers;
use crate::flaws::Flaws;
use crate::moves::Moves;
use crate::peer::TcpPeers;
use crate::runtime::{NodeHandle, NodeTask, spawn};
use crate::security::{self, Connectors};
use crate::stopping::nobody_answers;
use crate::translate::SenderInfo;
use crate::zookeeper::{self, Access, Dependencies, Routes};
use crate::{directories, metrics, voters};

/// How long connections may take to drain once the node has stopped.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// How long a node may take to stop beyond its controlled shutdown timeout.
const STOP_MAX: Duration = Duration::from_secs(10);

/// How often a server checks whether its broker is ready.
const READY_INTERVAL: Duration = Duration::from_millis(2);

/// Pre-bound sockets, by listener name. They let a caller that starts several nodes know all their ports
/// before any of them runs.
pub type Sockets = BTreeMap<String, StdListener>;

/// Why a server failed to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartError(String);

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StartError {}

/// A listener and its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundListener {
    /// Its name, in upper case.
    pub name: Arc<str>,
    /// Its kind.
    pub kind: ListenerKind,
    /// Its bound address. The port is never 0.
    pub address: SocketAddr,
}

/// A running server. If dropped, it keeps running as long as its runtime does.
#[derive(Debug)]
pub struct Server {
    context: Arc<Context>,
    node: NodeTask,
    listeners: Vec<BoundListener>,
    metrics_address: Option<SocketAddr>,
    gate: Arc<Gate>,
    /// Closes once all lanes to other nodes have ended.
    lanes: mpsc::Receiver<()>,
    /// The hosted coordination server, if any. It starts first and stops last.
    coordination: Option<highwater_coordination::Server>,
    began: Instant,
}

impl Server {
    /// Starts a server on the current runtime. Listeners missing from `sockets` are bound as configured.
    ///
    /// # Errors
    /// If an address cannot be bound, or the data directory is not this node's, is not formatted, or is
    /// damaged.
    #[cfg_attr(not(debug_assertions), inline)]
    pub fn start(
        config: ServerConfig,
        sockets: Sockets,
    ) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        // In a debug build the box compiles everything here, and not again in each test. In a release build the caller compiles the start-up and the
        // rare requests; the `#[inline(never)]` functions below keep the rest in this crate.
        Box::pin(Self::open(config, sockets))
    }

    /// Starts a KRaft node in a [simulated process](highwater_net::simulation::Process), with `disk` as its only directory. An empty disk is
    /// formatted first.
    ///
    /// # Errors
    /// As [`Server::start`].
    #[cfg_attr(not(debug_assertions), inline)]
    pub fn start_simulated(
        config: ServerConfig,
        disk: SimulatedDisk,
    ) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        Box::pin(Self::start_broker(config, Sockets::new(), Some(disk), Instant::now()))
    }

    async fn open(config: ServerConfig, sockets: Sockets) -> Result<Self, StartError> {
        let began = Instant::now();
        let coordination = match &config.coordination {
            Some(hosted) => {
                let started = highwater_coordination::Server::start_secured(
                    hosted.clone(),
                    config.coordination_security(),
                )
                .await;
                let started =
                    started.map_err(|error| StartError(format!("the coordination server: {error}")))?;
                tracing::info!(address = %started.address(), "coordination server");
                Some(started)
            }
            None => None,
        };
        match Self::start_broker(config, sockets, None, began).await {
            Ok(server) => Ok(Self { coordination, ..server }),
            Err(error) => {
                if let Some(coordination) = coordination {
                    // Only the first error is reported.
                    let _ = coordination.stop().await;
                }
                Err(error)
            }
        }
    }

    async fn start_broker(
        mut config: ServerConfig,
        mut sockets: Sockets,
        simulated: Option<SimulatedDisk>,
        began: Instant,
    ) -> Result<Self, StartError> {
        let flaws = Flaws::of(&config).map_err(StartError)?;
        if let Some(flaw) = &config.flaw {
            tracing::warn!("highwater.flaw={flaw}: this server breaks a rule on purpose");
        }
        let (acceptors, connectors) = security::load(&config).map_err(StartError)?;
        let joined = match &config.zookeeper {
            Some(zookeeper) => {
                // Problems with the directory are reported later.
                let disk = RealDisk::open(&config.log_directory).ok();
                let known = disk.and_then(|disk| meta_properties::load(&disk).ok()?);
                let (cluster_id, node_id) = known.map(|found| (found.cluster_id, found.node_id)).unzip();
                let access = Access::new(zookeeper, config.sets_zookeeper_acls()).map_err(StartError)?;
                let (client, cluster_id) = join(&access, cluster_id).await.map_err(StartError)?;
                if let Some(reserved) = config.generated_ids_above {
                    config.assign_id(match node_id {
                        Some(id) => id,
                        None => zookeeper::generate_id(&client, reserved).await.map_err(StartError)?,
                    });
                }
                Some(((client, access), cluster_id))
            }
            None => None,
        };
        let config = Arc::new(config);
        if let Some((_, cluster_id)) = &joined {
            for directory in config.directories() {
                directories::format_if_new(directory, config.node_id, cluster_id).map_err(StartError)?;
            }
        }
        let opened = match simulated {
            Some(disk) => directories::open_simulated(&config, disk),
            None => directories::open(&config),
        };
        let (disk, identity, bootstrap) = opened.map_err(StartError)?;
        let mut bound = Vec::new();
        for listener in &config.listeners {
            let socket = match sockets.remove(&listener.name) {
                Some(socket) => TcpListener::from_std(socket),
                None => TcpListener::bind(&listener.host, listener.port, config.limits.listen_backlog),
            };
            let socket = socket.map_err(|error| {
                StartError(format!(
                    "cannot listen on {listener}: {error}. If another process uses the port, stop it or change listeners."
                ))
            })?;
            bound.push(prepare(socket, &listener.name, &config)?);
        }
        let metrics = bind_metrics(&config)?;
        let listeners: Vec<BoundListener> = bound.iter().map(|(listener, _)| listener.clone()).collect();
        let node_config =
            config.node_config(&identity, bootstrap, |name| port_of(&listeners, name)).map_err(StartError)?;
        let cluster_id: Str = node_config.cluster_id.clone().into();
        let (running, lanes) = mpsc::channel(1);
        let client = joined.map(|(client, _)| client);
        let own = config.controller_endpoints(&|name| port_of(&listeners, name));
        let controllers = Arc::new(Controllers::new(&config, own));
        let (node, agent) =
            start_node(&config, node_config, controllers, connectors, disk, running, client).await?;
        // If the node has stopped already, `serves` and `ended` say why.
        let _ = node.handle.call(move |node, _| node.set_producer_rules(flaws.producer)).await;
        let mut context = Context::new(node.handle.clone(), config.clone(), cluster_id);
        context.zookeeper = agent;
        if config.roles.broker && config.directories().count() > 1 {
            context.moves = Moves::start(node.handle.clone()).await.ok();
        }
        let context = Arc::new(context);
        crate::transaction::start(context.clone(), flaws.transaction);
        if config.roles.controller {
            highwater_net::spawn(voters::keep_up(context.clone()));
        }
        if config.roles.broker && config.zookeeper.is_none() {
            highwater_net::spawn(crate::peer::keep_assigned(context.clone()));
        }
        let gate = Gate::new(&config);
        highwater_net::spawn(crate::reconfigure::follow(node.handle.clone(), config.clone(), gate.clone()));
        for (listener, socket) in bound {
            tracing::info!(listener = &*listener.name, address = %listener.address, "listening");
            let acceptor = acceptors[&*listener.name].clone();
            security::warn_if_open(&listener, &acceptor);
            accept(socket, listener, acceptor, context.clone(), gate.clone());
        }
        let metrics_address = match metrics {
            Some((socket, address)) => {
                tracing::info!(%address, "metrics");
                security::warn_if_metrics_are_open(address);
                let (metrics, node) = (context.metrics.clone(), node.handle.clone());
                highwater_net::spawn(metrics::serve(socket, metrics, node, gate.clone()));
                Some(address)
            }
            None => None,
        };
        Ok(Self { context, node, listeners, metrics_address, gate, lanes, coordination: None, began })
    }

    /// The handle to the node.
    pub fn node(&self) -> &NodeHandle {
        &self.node.handle
    }

    /// Its startup configuration.
    pub fn config(&self) -> &ServerConfig {
        &self.context.config
    }

    /// Its listeners, in configuration order.
    pub fn listeners(&self) -> &[BoundListener] {
        &self.listeners
    }

    /// The address that serves metrics, if any.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// The number of open connections from clients and nodes.
    pub fn connections(&self) -> usize {
        self.gate.count()
    }

    /// When startup began.
    pub fn began(&self) -> Instant {
        self.began
    }

    /// Waits until the server is ready: its broker is registered and not fenced. A controller is ready at
    /// once.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn serves(&self) -> Result<(), StartError> {
        loop {
            let look = self.node().look(|node| {
                !node.config().roles.broker || (node.broker_epoch().is_some() && !node.fenced())
            });
            match look.await {
                Ok(true) => return Ok(()),
                Ok(false) => tokio::time::sleep(READY_INTERVAL).await,
                Err(stopped) => {
                    let ended = self.node.ended.borrow().clone();
                    let why = ended.and_then(Result::err).unwrap_or_else(|| stopped.to_string());
                    return Err(StartError(placed(self.config(), &why)));
                }
            }
        }
    }

    /// Waits until the node or the hosted coordination server stops on its own after a disk failure, and
    /// returns the reason.
    pub async fn ended(&mut self) -> Result<(), String> {
        let node = node_ended(&mut self.node, &self.context.config);
        match &mut self.coordination {
            None => node.await,
            Some(coordination) => tokio::select! {
                biased;
                ended = node => ended,
                ended = coordination.ended() => ended.map_err(|why| format!("the coordination server {why}")),
            },
        }
    }

    /// Shuts down cleanly: leaderships move, the controller resigns, logs are flushed, and requests in flight
    /// are answered.
    ///
    /// # Errors
    /// If the node stopped for another reason, or did not stop in time.
    pub async fn stop(mut self) -> Result<(), String> {
        tracing::info!("stopping");
        // It may have stopped on its own.
        let _ = self.node.handle.tell(Input::ShutDown).await;
        let time_limit = self.node.handle.look(|node| node.config().controlled_shutdown_timeout).await;
        let time_limit = time_limit.unwrap_or_default() + STOP_MAX;
        let (node, config) = (self.node.handle.clone(), self.context.config.clone());
        let leave = async {
            tokio::select! {
                biased;
                ended = node_ended(&mut self.node, &self.context.config) => ended,
                () = nobody_answers(&node, &config) => {
                    tracing::warn!("no controller is available to move leaderships: stopping without a controlled shutdown");
                    let _ = node.tell(Input::ShutDown).await;
                    node_ended(&mut self.node, &self.context.config).await
                }
            }
        };
        let ended = timeout(time_limit, leave).await;
        let ended = ended.unwrap_or_else(|_| Err(format!("the node did not stop within {time_limit:?}")));
        if let Some(zookeeper) = &self.context.zookeeper {
            zookeeper.stop().await;
        }
        self.gate.close();
        if timeout(DRAIN_MAX, self.gate.empty()).await.is_err() {
            tracing::warn!("{} connections were not drained in time", self.gate.count());
            self.gate.cut();
        }
        if let Some(moves) = &self.context.moves
            && timeout(STOP_MAX, moves.ended()).await.is_err()
        {
            tracing::warn!("a move between log directories is still waiting for its disk");
        }
        // Nothing is ever sent: the channel is closed when the last lane has ended.
        let _ = timeout(DRAIN_MAX, self.lanes.recv()).await;
        let hosted = match self.coordination {
            Some(coordination) => {
                coordination.stop().await.map_err(|why| format!("the coordination server {why}"))
            }
            None => Ok(()),
        };
        tracing::info!("stopped");
        ended.and(hosted)
    }

    /// Stops as in a crash, for tests. Only what is on disk survives.
    pub async fn abandon(mut self) {
        let _ = self.node.handle.abandon().await;
        let _ = node_ended(&mut self.node, &self.context.config).await;
        self.gate.cut();
        self.gate.empty().await;
        if let Some(moves) = &self.context.moves {
            moves.ended().await;
        }
        if let Some(coordination) = self.coordination {
            // The other servers take over its sessions, as after a crash.
            let _ = coordination.stop().await;
        }
    }
}

async fn node_ended(node: &mut NodeTask, config: &ServerConfig) -> Result<(), String> {
    let ended = node.ended.wait_for(Option::is_some).await.map(|ended| ended.clone());
    match ended {
        Ok(ended) => ended.unwrap_or(Ok(())).map_err(|why| placed(config, &why)),
        Err(_) => Err("the node exited unexpectedly".to_owned()),
    }
}

/// Prefixes an error with the directory that its file names are relative to.
fn placed(config: &ServerConfig, why: &str) -> String {
    format!("in {}: {why}", config.log_directory.display())
}

/// Binds `highwater.metrics.listener`, if there is one.
fn bind_metrics(config: &ServerConfig) -> Result<Option<(tokio::net::TcpListener, SocketAddr)>, StartError> {
    /// Scrapers are few and infrequent.
    const BACKLOG: u32 = 16;
    let Some((host, port)) = &config.metrics_listener else { return Ok(None) };
    let bound = bind(host, *port, BACKLOG).and_then(|socket| {
        let address = socket.local_addr()?;
        Ok((tokio::net::TcpListener::from_std(socket)?, address))
    });
    let failed = |error| StartError(format!("highwater.metrics.listener={host}:{port}: {error}"));
    bound.map(Some).map_err(failed)
}

fn prepare(
    socket: TcpListener,
    name: &str,
    config: &ServerConfig,
) -> Result<(BoundListener, TcpListener), StartError> {
    let failed = |error: std::io::Error| StartError(format!("the listener {name}: {error}"));
    let address = socket.local_addr().map_err(failed)?;
    let kind = match config.is_controller_listener(name) {
        _ if config.zookeeper.is_some() => ListenerKind::OnZooKeeper,
        true => ListenerKind::Controller,
        false => ListenerKind::Broker,
    };
    Ok((BoundListener { name: name.into(), kind, address }, socket))
}

fn port_of(listeners: &[BoundListener], name: &str) -> Option<u16> {
    listeners.iter().find(|listener| *listener.name == *name).map(|listener| listener.address.port())
}

#[inline(never)]
fn accept(
    socket: TcpListener,
    listener: BoundListener,
    acceptor: Arc<Acceptor>,
    context: Arc<Context>,
    gate: Arc<Gate>,
) {
    highwater_net::spawn(listen(socket, listener.kind, listener.name, acceptor, context, gate));
}

type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

#[inline(never)]
fn join(
    access: &Access,
    known: Option<String>,
) -> Boxed<'_, Result<(zookeeper_client::Client, String), String>> {
    Box::pin(zookeeper::join(access, known))
}

#[inline(never)]
fn start_node(
    config: &ServerConfig,
    node_config: NodeConfig,
    controllers: Arc<Controllers>,
    connectors: Arc<Connectors>,
    disk: RealDisk,
    running: mpsc::Sender<()>,
    client: Option<(zookeeper_client::Client, Access)>,
) -> Boxed<'_, Result<(NodeTask, Option<zookeeper::Handle>), StartError>> {
    Box::pin(open_node(config, node_config, controllers, connectors, disk, running, client))
}

async fn open_node(
    config: &ServerConfig,
    node_config: NodeConfig,
    controllers: Arc<Controllers>,
    connectors: Arc<Connectors>,
    disk: RealDisk,
    running: mpsc::Sender<()>,
    client: Option<(zookeeper_client::Client, Access)>,
) -> Result<(NodeTask, Option<zookeeper::Handle>), StartError> {
    let origin = tokio::time::Instant::now().into_std();
    let node_config = NodeConfig { clock_origin_ms: wall_ms(), ..node_config };
    let sender_info = SenderInfo {
        quorum: kafka::SenderInfo {
            cluster: node_config.cluster_id.clone().into(),
            name: format!("node-{}", node_config.node_id.0).into(),
            snapshot_bytes_max: i32::try_from(node_config.quorum_snapshot_chunk_bytes).unwrap_or(i32::MAX),
        },
        node: node_config.node_id,
        timeout_ms: i32::try_from(node_config.controller_request_timeout.as_millis()).unwrap_or(i32::MAX),
    };
    let (inter_broker, setup) =
        (config.inter_broker_listener.clone(), config.limits.connection_setup_timeout);
    let timeouts = node_config.clone();
    let peers = |node: NodeHandle| {
        TcpPeers::new(node, sender_info.clone(), &timeouts, inter_broker.clone(), setup, running.clone())
    };
    let agent = client.map(|client| (client, zookeeper::Handle::new()));
    let handle = agent.as_ref().map(|(_, (handle, _))| handle.clone());
    let routes = |node: NodeHandle| Routes { tcp: peers(node), agent: handle.clone() };
    let directory = config.log_directory.display();
    let (contacts, rules) = (controllers.contacts(), Flaws::of(config).map_err(StartError)?.quorum);
    let open = move |now| Node::open_under(node_config, contacts, Rules::default(), rules, disk, seed(), now);
    let trace_file = config.quorum_trace_file.clone();
    let node =
        spawn(origin, config.limits.queued_requests_max, trace_file, controllers, connectors, open, routes)
            .await
            .map_err(|error| StartError(format!("in {directory}: {error}")))?;
    if let Some(((client, access), (handle, jobs))) = agent {
        let surroundings = Dependencies {
            config: highwater_zookeeper_mode::Config {
                node: timeouts.clone(),
                inter_broker_listener: inter_broker.clone().unwrap_or_default(),
            },
            zookeeper: access,
            client,
            origin,
            node: node.handle.clone(),
            peers: peers(node.handle.clone()),
            connection_setup_timeout: setup,
            request_timeout: config.limits.request_timeout,
        };
        zookeeper::start(surroundings, &handle, jobs);
    }
    Ok((node, handle))
}
