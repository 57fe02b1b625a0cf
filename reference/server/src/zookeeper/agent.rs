//! The agent's task, and the task that maintains its session.

use std::collections::HashMap;
use std::time::{Duration, Instant as Clock};

use highwater_core::{NodeId, Token};
use highwater_node::message::{Input as ToNode, PeerRequest, PeerResponse};
use highwater_wire::ErrorCode;
use highwater_wire::messages::ControlledShutdownRequest;
use highwater_zookeeper_mode::{
    Agent, Config, Effect, Input, Op, RemainingPartitions, Rules, Watched, ZkRequest, ZkResponse, tree,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use zookeeper_client::Client;

use super::channel::{self, ControllerChannelManager};
use super::{Access, Handle, Job, client, open};
use crate::peer::TcpPeers;
use crate::runtime::{NodeHandle, Peers, now};

/// The delay between attempts to open a new session.
const RETRY: Duration = Duration::from_millis(200);

/// How long a stopping broker waits for ZooKeeper to delete its znodes.
const LEAVE_MAX: Duration = Duration::from_secs(1);

/// An agent's dependencies.
pub(crate) struct Dependencies {
    pub(crate) config: Config,
    pub(crate) zookeeper: Access,
    /// The session that the server started with.
    pub(crate) client: Client,
    /// The origin of the node's clock.
    pub(crate) origin: Clock,
    pub(crate) node: NodeHandle,
    /// For requests to the controller.
    pub(crate) peers: TcpPeers,
    pub(crate) connection_setup_timeout: Duration,
    pub(crate) request_timeout: Duration,
}

/// Starts the agent of a node.
pub(crate) fn start(surroundings: Dependencies, handle: &Handle, jobs: mpsc::UnboundedReceiver<Job>) {
    let Dependencies { config, zookeeper, client, origin, node, peers, .. } = surroundings;
    let (setup, answer) = (surroundings.connection_setup_timeout, surroundings.request_timeout);
    let channels = channel::ChannelConfig { connector: node.connectors.brokers.clone(), setup, answer };
    let me = config.node.node_id;
    let (pending, answers) = mpsc::unbounded_channel();
    highwater_net::spawn(wait_for_answers(answers, handle.jobs.clone()));
    let driver = Driver {
        pending_responses: pending,
        agent: Agent::new(config.clone(), Rules::default(), crate::server::seed(), now(origin)),
        me,
        listener: config.inter_broker_listener,
        origin,
        node,
        peers,
        jobs: handle.jobs.clone(),
        client: None,
        sets_acls: zookeeper.sets_acls,
        orders: ControllerChannelManager::new(me, channels.clone()),
        channels,
        obeyed: HashMap::new(),
        stopping: HashMap::new(),
        next: 0,
    };
    driver.node.clone().spawn_essential(Box::pin(driver.run(jobs, zookeeper, client)));
}

struct Driver {
    agent: Agent,
    me: NodeId,
    listener: String,
    origin: Clock,
    node: NodeHandle,
    peers: TcpPeers,
    jobs: mpsc::UnboundedSender<Job>,
    client: Option<Client>,
    sets_acls: bool,
    /// Feeds the task that awaits ZooKeeper's responses.
    pending_responses: mpsc::UnboundedSender<(u64, client::PendingResponse)>,
    orders: ControllerChannelManager,
    channels: channel::ChannelConfig,
    /// Controller requests awaiting a response.
    obeyed: HashMap<Token, oneshot::Sender<ErrorCode>>,
    /// Controlled shutdown requests awaiting a response.
    stopping: HashMap<Token, oneshot::Sender<RemainingPartitions>>,
    next: Token,
}

/// Forwards ZooKeeper's responses in request order, so that an older state is never mistaken for a newer one.
async fn wait_for_answers(
    mut pending: mpsc::UnboundedReceiver<(u64, client::PendingResponse)>,
    jobs: mpsc::UnboundedSender<Job>,
) {
    while let Some((number, pending)) = pending.recv().await {
        let answer = pending.await;
        if jobs.send(Job::Input(Input::Answer { number, answer })).is_err() {
            return;
        }
    }
}

/// Maintains a session, and reports each time one starts or ends.
async fn keep_session(zookeeper: Access, first: Client, jobs: mpsc::UnboundedSender<Job>) {
    let mut next = Some(first);
    loop {
        let client = match next.take() {
            Some(client) => client,
            None => match open(&zookeeper).await {
                Ok(client) => client,
                Err(error) => {
                    tracing::warn!("no session with ZooKeeper: {error}");
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
            },
        };
        tracing::info!(session = %client.session_id(), "session with ZooKeeper");
        let mut state = client.state_watcher();
        let mut watches = JoinSet::new();
        if jobs.send(Job::Session(client.clone())).is_err() {
            return;
        }
        for watched in Watched::ALL {
            watches.spawn(client::watch(client.clone(), watched, jobs.clone()));
        }
        drop(client);
        while !state.changed().await.is_terminated() {}
        tracing::warn!("the session with ZooKeeper has ended");
        if jobs.send(Job::Input(Input::Expired)).is_err() {
            return;
        }
    }
}

impl Driver {
    async fn run(mut self, mut jobs: mpsc::UnboundedReceiver<Job>, zookeeper: Access, client: Client) {
        let mut tasks = JoinSet::new();
        tasks.spawn(keep_session(zookeeper, client, self.jobs.clone()));
        loop {
            self.carry_out().await;
            let deadline = self.agent.deadline().map(|at| self.origin + Duration::from_micros(at.0));
            let job = tokio::select! {
                job = jobs.recv() => job,
                () = until(deadline), if deadline.is_some() => {
                    self.agent.elapse(now(self.origin));
                    continue;
                }
            };
            match job {
                Some(Job::Stop(done)) => {
                    tasks.shutdown().await;
                    self.leave().await;
                    // The caller may have stopped waiting.
                    let _ = done.send(());
                    return;
                }
                Some(job) => self.take(job),
                None => return,
            }
        }
    }

    fn take(&mut self, job: Job) {
        let input = match job {
            Job::Input(input) => {
                if input == Input::Expired {
                    self.client = None;
                }
                input
            }
            Job::Node { elected: true, correlation, request } => {
                Input::OfNode { token: correlation, request }
            }
            Job::Node { elected: false, correlation, request } => {
                Input::OfOthers { token: correlation, request }
            }
            Job::Order(order, reply) => {
                let token = self.token();
                self.obeyed.insert(token, reply);
                Input::Order { token, order }
            }
            Job::Shutdown(broker, broker_epoch, reply) => {
                let token = self.token();
                self.stopping.insert(token, reply);
                Input::ControlledShutdown { token, broker, broker_epoch }
            }
            Job::Session(client) => {
                let session = client.session_id().0;
                self.client = Some(client);
                Input::Session(session)
            }
            // Already handled by the caller.
            Job::Stop(_) => return,
        };
        self.agent.set_clock(now(self.origin), crate::server::wall_ms());
        self.agent.handle(now(self.origin), input);
    }

    fn token(&mut self) -> Token {
        self.next += 1;
        self.next
    }

    async fn carry_out(&mut self) {
        while let Some(effect) = self.agent.poll() {
            match effect {
                Effect::Ask { number, ask } => self.ask(number, ask).await,
                Effect::Tell(update) => self.tell_node(ToNode::Told(Box::new(update))).await,
                Effect::Reply { token: correlation, response } => {
                    let input = match response {
                        Some(response) => {
                            ToNode::Response { correlation, response: PeerResponse::Controller(response) }
                        }
                        None => ToNode::Failed { correlation },
                    };
                    self.tell_node(input).await;
                }
                Effect::Forward { token, to, request } => {
                    self.peers.send(to, token, PeerRequest::Controller(request));
                }
                Effect::Shutdown { token, still_led } => {
                    if let Some(reply) = self.stopping.remove(&token) {
                        let _ = reply.send(still_led);
                    }
                }
                Effect::AskToStop { to, broker_epoch } => self.ask_to_stop(to, broker_epoch),
                Effect::Obeyed { token, error } => {
                    if let Some(reply) = self.obeyed.remove(&token) {
                        let _ = reply.send(error);
                    }
                }
                Effect::Order { to, broker_epoch, address, order } => {
                    self.orders.send(to, broker_epoch, address, order);
                }
                Effect::Forget(broker) => self.orders.forget(broker),
                Effect::ForgetAll => self.orders.forget_all(),
                Effect::Report(report) => tracing::info!("{report}"),
            }
        }
    }

    /// Sends an input to the node, unless it has stopped.
    async fn tell_node(&self, input: ToNode) {
        let _ = self.node.tell(input).await;
    }

    async fn ask(&mut self, number: u64, ask: ZkRequest) {
        let pending = match &self.client {
            Some(client) => client::ask(client, ask, self.sets_acls).await,
            None => Box::pin(std::future::ready(ZkResponse::Lost)),
        };
        // The receiver only ends with this task.
        let _ = self.pending_responses.send((number, pending));
    }

    fn ask_to_stop(&self, to: NodeId, broker_epoch: i64) {
        let (node, listener, jobs) = (self.node.clone(), self.listener.clone(), self.jobs.clone());
        let (me, channels) = (self.me, self.channels.clone());
        highwater_net::spawn(async move {
            let address = node.look(move |node| {
                let broker = node.image().broker(to)?;
                let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == listener)?;
                Some((endpoint.host.clone(), endpoint.port))
            });
            let request = ControlledShutdownRequest { broker_id: me.0, broker_epoch };
            let still_led = match address.await {
                Ok(Some(address)) => match channel::ask_once(&address, &request, me, &channels).await {
                    Ok(response) if response.error_code == 0 => Ok(response
                        .remaining_partitions
                        .into_iter()
                        .map(|partition| (partition.topic_name.to_string(), partition.partition_index))
                        .collect()),
                    Ok(response) => Err(ErrorCode(response.error_code)),
                    Err(why) => {
                        tracing::info!(controller = to.0, "{why}");
                        Err(ErrorCode::NOT_CONTROLLER)
                    }
                },
                _ => Err(ErrorCode::NOT_CONTROLLER),
            };
            let _ = jobs.send(Job::Input(Input::StillLed(still_led)));
        });
    }

    /// Deletes this broker's znodes, so that others need not wait for its session to expire.
    async fn leave(&mut self) {
        let Some(client) = self.client.take() else { return };
        let delete = |path: String| ZkRequest::Write(vec![vec![Op::Delete { path }]]);
        let mut asks = Vec::new();
        if self.agent.broker_epoch().is_some() {
            asks.push(delete(tree::broker(self.me)));
        }
        if self.agent.controller_epoch().is_some() {
            asks.push(delete(tree::CONTROLLER.to_owned()));
        }
        let leave = async {
            for ask in asks {
                client::ask(&client, ask, self.sets_acls).await.await;
            }
        };
        if tokio::time::timeout(LEAVE_MAX, leave).await.is_err() {
            tracing::warn!("ZooKeeper is not responding: this broker's znodes will expire with its session");
        }
        // Closing the session ends it at once, provided there is time to send the request.
        let mut state = client.state_watcher();
        drop(client);
        let _ = tokio::time::timeout(Duration::from_millis(100), async {
            while !state.changed().await.is_terminated() {}
        })
        .await;
    }
}

async fn until(deadline: Option<Clock>) {
    match deadline {
        Some(deadline) => sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}
