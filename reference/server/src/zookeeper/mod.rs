//! A broker on ZooKeeper: its agent (`highwater-zookeeper-mode`), its session, and its connections to other
//! brokers.
//!
//! | task | purpose |
//! |---|---|
//! | agent | owns the [`Agent`], feeds it inputs, and carries out its effects |
//! | session | maintains a session, opens a new one when it ends, and sets the agent's watches |
//! | one per broker | sends the controller's requests to that broker, retrying until it responds |
//!
//! The node sends its controller requests to the agent ([`Peers`]). Other brokers reach the agent through
//! Kafka's APIs for this ([`Handle`]).
//!
//! # Invariants
//! - ZooKeeper requests are sent in the order in which the agent made them, in one session.
//! - Sessions are kept alive by a dedicated thread, so a busy broker does not look dead.
//! - A broker that shuts down cleanly leaves no znode behind, so nobody waits for its session to expire.

mod access;
mod agent;
mod channel;
mod client;

use std::sync::OnceLock;
use std::time::Duration;

use highwater_core::controller::ControllerRequest;
use highwater_core::{NodeId, Uuid};
use highwater_log::files::uuid;
use highwater_node::message::PeerRequest;
use highwater_wire::ErrorCode;
use highwater_zookeeper_mode::{Input, Order, RemainingPartitions, tree};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use zookeeper_client::{Client, Connector, CreateMode, Error};

pub(crate) use access::Access;
use access::acls;
pub(crate) use agent::{Dependencies, start};

use crate::peer::TcpPeers;
use crate::runtime::Peers;

/// How long a starting broker waits for ZooKeeper: this many session timeouts, but at least `CONNECT_LEAST`.
/// The servers may be starting alongside it, or in other brokers.
const CONNECT_SESSIONS: u32 = 2;
const CONNECT_LEAST: Duration = Duration::from_secs(30);

/// The delay between attempts to join.
const RETRY: Duration = Duration::from_millis(100);

/// A job for the agent's task.
#[derive(Debug)]
pub(crate) enum Job {
    /// Handle this input.
    Input(Input),
    /// A request from the node. If `elected` is set it is for the active controller, wherever that is.
    /// Otherwise it is for this broker's own controller.
    Node { elected: bool, correlation: u64, request: ControllerRequest },
    /// A controller's request to this broker.
    Order(Order, oneshot::Sender<ErrorCode>),
    /// A controlled shutdown request from a broker with this broker epoch.
    Shutdown(NodeId, i64, oneshot::Sender<RemainingPartitions>),
    /// A session has started.
    Session(Client),
    /// Delete this broker's znodes and exit.
    Stop(oneshot::Sender<()>),
}

/// A handle to the agent.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    jobs: mpsc::UnboundedSender<Job>,
}

impl Handle {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<Job>) {
        let (jobs, receiver) = mpsc::unbounded_channel();
        (Self { jobs }, receiver)
    }

    /// Applies a controller's request. `None` if the broker has stopped.
    pub(crate) async fn order(&self, order: Order) -> Option<ErrorCode> {
        let (reply, answer) = oneshot::channel();
        self.jobs.send(Job::Order(order, reply)).ok()?;
        answer.await.ok()
    }

    /// Asks the controller to move the leaderships of a broker that is shutting down. `None` if the agent has
    /// stopped.
    pub(crate) async fn shut_down(&self, broker: NodeId, broker_epoch: i64) -> Option<RemainingPartitions> {
        let (reply, answer) = oneshot::channel();
        self.jobs.send(Job::Shutdown(broker, broker_epoch, reply)).ok()?;
        answer.await.ok()
    }

    /// Deletes the broker's znodes from ZooKeeper.
    pub(crate) async fn stop(&self) {
        let (reply, answer) = oneshot::channel();
        if self.jobs.send(Job::Stop(reply)).is_ok() {
            // It may have exited already.
            let _ = answer.await;
        }
    }
}

/// Routes requests to other nodes. If the cluster has no quorum, controller requests go to the agent.
#[derive(Debug)]
pub(crate) struct Routes {
    pub(crate) tcp: TcpPeers,
    pub(crate) agent: Option<Handle>,
}

impl Peers for Routes {
    fn send(&mut self, to: NodeId, correlation: u64, request: PeerRequest) {
        match (&self.agent, request) {
            (Some(agent), PeerRequest::Controller(request)) => {
                let elected = to == highwater_node::ELECTED;
                // The agent outlives the node.
                let _ = agent.jobs.send(Job::Node { elected, correlation, request });
            }
            (_, request) => self.tcp.send(to, correlation, request),
        }
    }
}

/// Connects to ZooKeeper and gets the cluster id. The first broker sets it, using the id in its data
/// directory if there is one.
///
/// # Errors
/// A message, if ZooKeeper is unreachable or refuses.
pub(crate) async fn join(access: &Access, known: Option<String>) -> Result<(Client, String), String> {
    let config = &access.config;
    let connect = &config.connect;
    let time_limit = (config.session_timeout * CONNECT_SESSIONS).max(CONNECT_LEAST);
    let new = known.unwrap_or_else(random_id);
    let deadline = tokio::time::Instant::now() + time_limit;
    loop {
        let joining = async {
            let client = open(access).await?;
            let id = cluster_id(&client, access, &new).await?;
            Ok::<_, Error>((client, id))
        };
        let why = match tokio::time::timeout_at(deadline, joining).await {
            Ok(Ok((client, id))) => {
                let id = tree::decode_cluster_id(&id);
                let id =
                    id.map_err(|why| format!("zookeeper.connect={connect}: {}: {why}", tree::CLUSTER_ID))?;
                return Ok((client, id));
            }
            Ok(Err(error @ (Error::NoAuth | Error::AuthFailed | Error::InvalidAcl))) => {
                return Err(format!(
                    "zookeeper.connect={connect}: {error}. Compare the Client section of the JAAS file in KAFKA_OPTS with ZooKeeper's users."
                ));
            }
            Ok(Err(error @ Error::BadArguments(_))) => {
                return Err(format!("zookeeper.connect={connect}: {error}"));
            }
            // The servers may have lost their leader or be busy, so retry.
            Ok(Err(error)) => format!(" ({error})"),
            Err(_) => String::new(),
        };
        if tokio::time::Instant::now() >= deadline {
            return Err(format!(
                "zookeeper.connect={connect}: no response within {time_limit:?}{why}. Start ZooKeeper, or correct the address."
            ));
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Generates an unused broker id from the counter that Kafka's brokers use.
///
/// # Errors
/// A message, if ZooKeeper refuses or the ids are exhausted.
pub(crate) async fn generate_id(client: &Client, reserved: i32) -> Result<NodeId, String> {
    let failed = |why: String| format!("could not generate a broker id: {why}. Restart, or set broker.id.");
    let stat =
        client.set_data("/brokers/seqid", &[], None).await.map_err(|error| failed(error.to_string()))?;
    reserved
        .checked_add(stat.version)
        .map(NodeId)
        .ok_or_else(|| failed("reserved.broker.max.id is too large".to_owned()))
}

/// Opens a session, and creates the znodes that every cluster has.
async fn open(access: &Access) -> Result<Client, Error> {
    let config = &access.config;
    // Connect without the chroot path, which the first broker has to create.
    let (servers, root) = config.connect.split_at(config.connect.find('/').unwrap_or(config.connect.len()));
    let mut client = loop {
        match connect(servers.to_owned(), access.connector()).await {
            Ok(client) => break client,
            Err(Error::NoHosts | Error::Timeout | Error::ConnectionLoss | Error::SessionExpired) => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err(error) => return Err(error),
        }
    };
    if root.len() > 1 {
        client.mkdir(root, &CreateMode::Persistent.with_acls(acls(access.sets_acls, "/"))).await?;
        client =
            client.chroot(root.to_owned()).map_err(|_| Error::BadArguments(&"the chroot path is invalid"))?;
    }
    for path in tree::PERSISTENT {
        create(&client, access, path, &[]).await?;
    }
    Ok(client)
}

/// Opens a session on a dedicated thread, since the runtime that connects also keeps the session alive. A
/// busy broker, for example one creating ten thousand logs, must still send heartbeats.
async fn connect(servers: String, connector: Connector) -> Result<Client, Error> {
    static SESSIONS: OnceLock<Option<Runtime>> = OnceLock::new();
    let sessions = SESSIONS.get_or_init(|| {
        let threads = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("zookeeper")
            .enable_all()
            .build();
        threads.inspect_err(|error| tracing::warn!("cannot start the ZooKeeper session thread: {error}")).ok()
    });
    let connecting = async move { connector.connect(&servers).await };
    match sessions {
        Some(sessions) => sessions.spawn(connecting).await.unwrap_or(Err(Error::ConnectionLoss)),
        None => connecting.await,
    }
}

/// Creates a persistent znode unless it exists. Returns whether it was created.
async fn create(client: &Client, access: &Access, path: &str, data: &[u8]) -> Result<bool, Error> {
    match client.create(path, data, &CreateMode::Persistent.with_acls(acls(access.sets_acls, path))).await {
        Ok(_) => Ok(true),
        Err(Error::NodeExists) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads the cluster id znode, creating it with `new` if it does not exist.
async fn cluster_id(client: &Client, access: &Access, new: &str) -> Result<Vec<u8>, Error> {
    create(client, access, "/cluster", &[]).await?;
    loop {
        match client.get_data(tree::CLUSTER_ID).await {
            Ok((data, _)) => return Ok(data),
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
        create(client, access, tree::CLUSTER_ID, &tree::encode_cluster_id(new)).await?;
    }
}

/// A new random id as text. It never starts with a hyphen, which tools would take for an option.
fn random_id() -> String {
    loop {
        let text = uuid::format(random_uuid());
        if !text.starts_with('-') {
            return text;
        }
    }
}

/// A new random id.
pub(crate) fn random_uuid() -> Uuid {
    let half = || u128::from(crate::server::seed());
    Uuid(half() << 64 | half())
}
