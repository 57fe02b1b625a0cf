//! Requests about transactions to other brokers, in batches.
//!
//! A broker answers a connection's requests in order, and one transaction may wait long for its replicas. So
//! each request has a connection to itself. It takes all the parts that have queued up for that broker.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Waker;

use highwater_core::NodeId;
use highwater_security::Stream;
use highwater_wire::{ApiRequest, Str};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::lane::{broker_address, connect_to};
use super::versions::Versions;
use crate::config::ServerConfig;
use crate::runtime::NodeHandle;

/// How many requests of one API may be in flight to a broker.
const CONNECTIONS_MAX: usize = 4;

/// How many parts a request may have.
const PARTS_MAX: usize = 1024;

/// A request that consists of independent parts.
pub(crate) trait Batched: ApiRequest<Response: Send> + Send + Sync + 'static {
    /// Identifies a part in the response. A request has each key once.
    type Key: Ord + Send + Sync;
    type Part: Debug + Send;
    type Outcome: Debug + Send;
    /// The oldest version that can carry the parts.
    const OLDEST: i16;

    fn key(part: &Self::Part) -> Self::Key;
    fn join(parts: Vec<Self::Part>) -> Self;
    fn split(response: Self::Response) -> Result<BTreeMap<Self::Key, Self::Outcome>, String>;
}

type Queued<R> = (<R as Batched>::Part, oneshot::Sender<<R as Batched>::Outcome>);

/// Sends one API's requests to the other brokers.
#[derive(Debug)]
pub(crate) struct Brokers<R: Batched> {
    node: NodeHandle,
    config: Arc<ServerConfig>,
    /// Each is bounded by the number of callers.
    queues: Mutex<BTreeMap<NodeId, mpsc::UnboundedSender<Queued<R>>>>,
}

impl<R: Batched> Brokers<R> {
    pub(crate) fn new(node: &NodeHandle, config: &Arc<ServerConfig>) -> Self {
        Self { node: node.clone(), config: config.clone(), queues: Mutex::default() }
    }

    /// Sends a part. Returns `None`, and logs the reason, if its outcome is unknown.
    pub(crate) async fn ask(&self, to: NodeId, part: R::Part) -> Option<R::Outcome> {
        let (reply, outcome) = oneshot::channel();
        self.queue(to).send((part, reply)).ok()?;
        outcome.await.ok()
    }

    fn queue(&self, to: NodeId) -> mpsc::UnboundedSender<Queued<R>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let open = || {
            let (queue, parts) = mpsc::unbounded_channel();
            let (node, config) = (self.node.clone(), self.config.clone());
            let client = format!("node-{}", config.node_id.0).into();
            highwater_net::spawn(Arc::new(Broker { id: to, node, config, client }).serve::<R>(parts));
            queue
        };
        queues.entry(to).or_insert_with(open).clone()
    }
}

/// Another broker.
struct Broker {
    id: NodeId,
    node: NodeHandle,
    config: Arc<ServerConfig>,
    client: Str,
}

/// An idle connection, and the version to use on it.
type Connection = (Stream, i16);

impl Broker {
    async fn serve<R: Batched>(self: Arc<Self>, mut parts: mpsc::UnboundedReceiver<Queued<R>>) {
        let (mut queued, mut idle) = (VecDeque::new(), Vec::new());
        let mut requests: JoinSet<Result<Connection, String>> = JoinSet::new();
        // Log each error once, until a request succeeds again.
        let mut last_error = None;
        loop {
            tokio::select! {
                biased;
                Some(ended) = requests.join_next() => match ended.unwrap_or_else(|error| Err(error.to_string())) {
                    Ok(connection) => {
                        idle.push(connection);
                        last_error = None;
                    }
                    Err(why) => {
                        // The queued parts fail too, so that their callers look for the leader again.
                        queued.clear();
                        idle.clear();
                        if last_error.as_ref() != Some(&why) {
                            tracing::info!(peer = self.id.0, api = R::API_KEY.name(), "no response: {why}");
                            last_error = Some(why);
                        }
                    }
                },
                part = parts.recv() => match part {
                    Some(part) => queued.push_back(part),
                    None => return,
                },
            }
            queued.extend(std::iter::from_fn(|| parts.try_recv().ok()));
            while requests.len() < CONNECTIONS_MAX
                && let Some(batch) = take_batch::<R>(&mut queued)
            {
                requests.spawn(highwater_net::task(self.clone().send::<R>(idle.pop(), batch)));
            }
        }
    }

    async fn send<R: Batched>(
        self: Arc<Self>,
        idle: Option<Connection>,
        batch: BTreeMap<R::Key, Queued<R>>,
    ) -> Result<Connection, String> {
        let (parts, mut replies): (Vec<_>, BTreeMap<_, _>) =
            batch.into_iter().map(|(key, (part, reply))| (part, (key, reply))).unzip();
        let exchange = timeout(self.config.limits.request_timeout, self.exchange(idle, R::join(parts)));
        let (connection, response) = tokio::select! {
            biased;
            answered = exchange => answered.map_err(|_| "request.timeout.ms has passed".to_owned())??,
            () = self.fenced() => return Err("it has left the cluster".to_owned()),
        };
        for (key, outcome) in R::split(response)? {
            if let Some(reply) = replies.remove(&key) {
                // The caller may have gone.
                let _ = reply.send(outcome);
            }
        }
        if replies.is_empty() { Ok(connection) } else { Err("it left out a transaction".to_owned()) }
    }

    async fn exchange<R: Batched>(
        &self,
        idle: Option<Connection>,
        request: R,
    ) -> Result<(Connection, R::Response), String> {
        let (mut stream, version) = match idle.and_then(still_open) {
            Some(connection) => connection,
            None => Box::pin(self.connect::<R>()).await?,
        };
        let response = super::ask(&mut stream, &request, version, &self.client).await?;
        Ok(((stream, version), response))
    }

    async fn connect<R: Batched>(&self) -> Result<Connection, String> {
        let address = broker_address(&self.node, self.config.inter_broker_listener.clone(), self.id).await?;
        let mut stream =
            connect_to(&self.node.connectors.brokers, address, self.config.limits.connection_setup_timeout)
                .await?;
        let version = Versions::of(&mut stream, &self.client).await?.newest(R::API_KEY);
        if version < R::OLDEST {
            return Err(format!(
                "it has this API only up to version {version}; upgrade it to Kafka 3.6 or later"
            ));
        }
        Ok((stream, version))
    }

    /// Returns once a change of metadata shows the broker as fenced or gone. Its partitions then have other leaders.
    async fn fenced(&self) {
        let (id, mut catalogs) = (self.id, self.node.catalogs());
        catalogs.mark_unchanged();
        while catalogs.changed().await.is_ok()
            && self.node.look(move |node| node.image().broker(id).is_some_and(|broker| !broker.fenced)).await
                == Ok(true)
        {}
    }
}

/// The connection, unless the broker closed it while it was idle.
fn still_open((mut stream, version): Connection) -> Option<Connection> {
    let mut context = std::task::Context::from_waker(Waker::noop());
    let is_silent = Pin::new(&mut stream).poll_read(&mut context, &mut ReadBuf::new(&mut [0])).is_pending();
    is_silent.then_some((stream, version))
}

/// Takes the first part of each key. Parts that nobody waits for any longer are dropped.
fn take_batch<R: Batched>(queued: &mut VecDeque<Queued<R>>) -> Option<BTreeMap<R::Key, Queued<R>>> {
    let mut batch = BTreeMap::new();
    for (part, reply) in std::mem::take(queued).into_iter().filter(|(_, reply)| !reply.is_closed()) {
        let key = R::key(&part);
        if batch.len() < PARTS_MAX && !batch.contains_key(&key) {
            batch.insert(key, (part, reply));
        } else {
            queued.push_back((part, reply));
        }
    }
    (!batch.is_empty()).then_some(batch)
}
