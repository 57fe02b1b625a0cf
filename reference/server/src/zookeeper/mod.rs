//! A broker on ZooKeeper: its agent (`highwater-zookeeper-mode`), with a session, and ways to other brokers.
//!
//! | task | does |
//! |---|---|
//! | agent | owns the [`Agent`], gives it what comes, and carries out what it wants |
//! | session | keeps a session; when one has ended, the next; watches what the agent wants to know of |
//! | one for each broker | tells it what the controller orders, until it has answered |
//!
//! The node reaches its agent in the place of controllers ([`Peers`]); others reach it through the APIs that Kafka has for this
//! ([`Handle`]).
//!
//! # Invariants
//! - What is asked of ZooKeeper is sent in the order in which the agent asked, in one session.
//! - Sessions are kept by a thread that does nothing else: a busy broker is not a dead one.
//! - A broker that has stopped in good order leaves no node behind: nobody waits for its session to end.

mod agent;
mod client;
mod orders;

use std::sync::OnceLock;
use std::time::Duration;

use highwater_core::controller::ControllerRequest;
use highwater_core::{NodeId, Uuid};
use highwater_log::files::uuid;
use highwater_node::message::PeerRequest;
use highwater_wire::ErrorCode;
use highwater_zookeeper_mode::{Input, Order, StillLed, tree};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use zookeeper_client::{Acls, Client, CreateMode, Error};

pub(crate) use agent::{Surroundings, start};

use crate::config::ZooKeeper;
use crate::peer::TcpPeers;
use crate::runtime::Peers;

/// How long a broker that starts waits for ZooKeeper: so many sessions, but no less than this. Its servers may be starting beside it, or in other brokers.
const CONNECT_SESSIONS: u32 = 2;
const CONNECT_LEAST: Duration = Duration::from_secs(30);

/// Between two tries to join.
const RETRY: Duration = Duration::from_millis(100);

/// What the agent's task is asked to do.
#[derive(Debug)]
pub(crate) enum Job {
    /// Take this input.
    Input(Input),
    /// The node asks, under this number; `elected`: the active controller, wherever it is, else this broker as such.
    Node { elected: bool, correlation: u64, request: ControllerRequest },
    /// A controller tells this broker.
    Order(Order, oneshot::Sender<ErrorCode>),
    /// A broker wants to stop, in this broker epoch.
    Shutdown(NodeId, i64, oneshot::Sender<StillLed>),
    /// A session began.
    Session(Client),
    /// Leave nothing behind, and end.
    Stop(oneshot::Sender<()>),
}

/// Reaches the agent.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    jobs: mpsc::UnboundedSender<Job>,
}

impl Handle {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<Job>) {
        let (jobs, receiver) = mpsc::unbounded_channel();
        (Self { jobs }, receiver)
    }

    /// Has the broker obey a controller. Without an answer it has stopped.
    pub(crate) async fn order(&self, order: Order) -> Option<ErrorCode> {
        let (reply, answer) = oneshot::channel();
        self.jobs.send(Job::Order(order, reply)).ok()?;
        answer.await.ok()
    }

    /// Has the controller move the leaderships of a broker that wants to stop. Without an answer it has stopped.
    pub(crate) async fn shut_down(&self, broker: NodeId, broker_epoch: i64) -> Option<StillLed> {
        let (reply, answer) = oneshot::channel();
        self.jobs.send(Job::Shutdown(broker, broker_epoch, reply)).ok()?;
        answer.await.ok()
    }

    /// Takes the broker's nodes out of ZooKeeper.
    pub(crate) async fn stop(&self) {
        let (reply, answer) = oneshot::channel();
        if self.jobs.send(Job::Stop(reply)).is_ok() {
            // It may have ended already.
            let _ = answer.await;
        }
    }
}

/// The other nodes; and, if the cluster has no quorum, the agent in the place of controllers.
#[derive(Debug)]
pub(crate) struct Ways {
    pub(crate) tcp: TcpPeers,
    pub(crate) agent: Option<Handle>,
}

impl Peers for Ways {
    fn send(&mut self, to: NodeId, correlation: u64, request: PeerRequest) {
        match (&self.agent, request) {
            (Some(agent), PeerRequest::Controller(request)) => {
                let elected = to == highwater_node::ELECTED;
                // The agent ends after the node.
                let _ = agent.jobs.send(Job::Node { elected, correlation, request });
            }
            (_, request) => self.tcp.send(to, correlation, request),
        }
    }
}

/// Connects to ZooKeeper, and finds out the cluster's id. The first broker gives it one: that of its data directory, if that has any.
///
/// # Errors
/// A sentence, if ZooKeeper is not there, or refuses.
pub(crate) async fn join(config: &ZooKeeper, known: Option<String>) -> Result<(Client, String), String> {
    let connect = &config.connect;
    let patience = (config.session_timeout * CONNECT_SESSIONS).max(CONNECT_LEAST);
    let new = known.unwrap_or_else(random_id);
    let deadline = tokio::time::Instant::now() + patience;
    loop {
        let joining = async {
            let client = open(config).await?;
            let id = cluster_id(&client, &new).await?;
            Ok::<_, Error>((client, id))
        };
        let why = match tokio::time::timeout_at(deadline, joining).await {
            Ok(Ok((client, id))) => {
                let id = tree::decode_cluster_id(&id);
                let id =
                    id.map_err(|why| format!("zookeeper.connect={connect}: {}: {why}", tree::CLUSTER_ID))?;
                return Ok((client, id));
            }
            Ok(Err(error @ (Error::NoAuth | Error::AuthFailed | Error::BadArguments(_)))) => {
                return Err(format!("zookeeper.connect={connect}: {error}"));
            }
            // Its servers may have lost their leader, or be busy: they come back.
            Ok(Err(error)) => format!(" ({error})"),
            Err(_) => String::new(),
        };
        if tokio::time::Instant::now() >= deadline {
            return Err(format!(
                "zookeeper.connect={connect}: no response within {patience:?}{why}. Start ZooKeeper, or correct the address."
            ));
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// A broker id that nobody has had, from the counter that Kafka's brokers use.
///
/// # Errors
/// A sentence, if ZooKeeper refuses or the ids are used up.
pub(crate) async fn generate_id(client: &Client, reserved: i32) -> Result<NodeId, String> {
    let failed = |why: String| format!("could not generate a broker id: {why}. Restart, or set broker.id.");
    let stat =
        client.set_data("/brokers/seqid", &[], None).await.map_err(|error| failed(error.to_string()))?;
    reserved
        .checked_add(stat.version)
        .map(NodeId)
        .ok_or_else(|| failed("reserved.broker.max.id is too large".to_owned()))
}

/// A new session, with the nodes that every cluster has.
async fn open(config: &ZooKeeper) -> Result<Client, Error> {
    // Without the path, which the first broker creates.
    let (servers, root) = config.connect.split_at(config.connect.find('/').unwrap_or(config.connect.len()));
    let mut client = loop {
        match connect(servers.to_owned(), config.session_timeout).await {
            Ok(client) => break client,
            Err(Error::NoHosts | Error::Timeout | Error::ConnectionLoss | Error::SessionExpired) => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err(error) => return Err(error),
        }
    };
    if root.len() > 1 {
        client.mkdir(root, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
        client =
            client.chroot(root.to_owned()).map_err(|_| Error::BadArguments(&"the chroot path is invalid"))?;
    }
    for path in tree::PERSISTENT {
        create(&client, path, &[]).await?;
    }
    Ok(client)
}

/// A new session, on a thread of its own: who connects is the task that keeps it. A broker that is busy, with making ten thousand logs for example, lives all the same, and has to say so.
async fn connect(servers: String, session_timeout: Duration) -> Result<Client, Error> {
    static SESSIONS: OnceLock<Option<Runtime>> = OnceLock::new();
    let sessions = SESSIONS.get_or_init(|| {
        let threads = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("zookeeper")
            .enable_all()
            .build();
        threads.inspect_err(|error| tracing::warn!("cannot start the ZooKeeper session thread: {error}")).ok()
    });
    let connecting = async move {
        let connector = Client::connector().with_session_timeout(session_timeout);
        connector.connect(&servers).await
    };
    match sessions {
        Some(sessions) => sessions.spawn(connecting).await.unwrap_or(Err(Error::ConnectionLoss)),
        None => connecting.await,
    }
}

/// Creates a node that stays, unless it is there; whether it was not.
async fn create(client: &Client, path: &str, data: &[u8]) -> Result<bool, Error> {
    match client.create(path, data, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await {
        Ok(_) => Ok(true),
        Err(Error::NodeExists) => Ok(false),
        Err(error) => Err(error),
    }
}

/// What stands in the node of the cluster's id; if there is none, `new` is made it.
async fn cluster_id(client: &Client, new: &str) -> Result<Vec<u8>, Error> {
    create(client, "/cluster", &[]).await?;
    loop {
        match client.get_data(tree::CLUSTER_ID).await {
            Ok((data, _)) => return Ok(data),
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
        create(client, tree::CLUSTER_ID, &tree::encode_cluster_id(new)).await?;
    }
}

/// A new identity, as text. It does not begin with what tools take for an option.
fn random_id() -> String {
    loop {
        let text = uuid::format(random_uuid());
        if !text.starts_with('-') {
            return text;
        }
    }
}

/// A new identity.
pub(crate) fn random_uuid() -> Uuid {
    let half = || u128::from(crate::server::seed());
    Uuid(half() << 64 | half())
}
