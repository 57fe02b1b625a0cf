//! The handle through which other tasks reach the node.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use highwater_core::producer::AppendOrigin;
use highwater_core::{Instant, NodeId, Token};
use highwater_log::disk::RealDisk;
use highwater_node::message::{
    ClientRequest, ClientResponse, Fetch, Input, PeerRequest, PeerResponse, Produce,
};
use highwater_node::{FetchRanges, FetchTransactions, IsolationLevel, Node, RequestOptions};
use tokio::sync::{mpsc, oneshot, watch};

use super::catalog::Catalog;
use super::leads::{CoordinatorTopic, Leads, LedPartitions, Term};
use crate::controllers::Controllers;
use crate::security::Connectors;

/// A closure that reads the node.
type Inspection = Box<dyn FnOnce(&Node<RealDisk>) + Send>;

/// A closure that mutates the node, given the node's time.
type Call = Box<dyn FnOnce(&mut Node<RealDisk>, Instant) + Send>;

/// The response to a consumer's fetch, with the records that stay in files, and its transactions.
pub(crate) type Fetched = (ClientResponse, FetchRanges, FetchTransactions);

/// A job for the node's task.
pub(super) enum Job {
    /// Handle an input that needs no response.
    Input(Input),
    /// Handle a client's request.
    Client {
        token: Token,
        request: ClientRequest,
        options: RequestOptions,
        reply: oneshot::Sender<ClientResponse>,
    },
    /// Handle a client's request as the leader in this term. If the node no longer is, the reply is dropped.
    Leader {
        term: Term,
        token: Token,
        request: ClientRequest,
        options: RequestOptions,
        reply: oneshot::Sender<ClientResponse>,
    },
    /// Handle another node's request.
    Peer { token: Token, from: NodeId, request: PeerRequest, reply: oneshot::Sender<PeerResponse> },
    /// A consumer's fetch. With `in_files`, it may leave records in their files.
    Fetch {
        token: Token,
        fetch: Fetch,
        isolation: IsolationLevel,
        in_files: bool,
        reply: oneshot::Sender<Fetched>,
    },
    /// Look.
    Look(Inspection),
    /// Mutate the node.
    Call(Call),
    /// Stop as in a crash, without sending or writing anything.
    Abandon,
    /// Stop likewise, and report this failure.
    Fail(String),
}

/// A handle to the node. Clones refer to the same node.
#[derive(Debug, Clone)]
pub struct NodeHandle {
    jobs: mpsc::Sender<Job>,
    tokens: Arc<AtomicU64>,
    leads: Leads,
    catalog: watch::Receiver<Catalog>,
    /// The controllers' addresses.
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) connectors: Arc<Connectors>,
}

/// The node has stopped, or stopped before it responded. The request's outcome is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stopped;

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node has stopped")
    }
}

impl std::error::Error for Stopped {}

/// A pending response. Dropping it tells the node that no one is waiting.
#[derive(Debug)]
pub struct Pending<R = ClientResponse> {
    answer: oneshot::Receiver<R>,
    /// Set until the response arrives.
    open: Option<(Token, mpsc::Sender<Job>)>,
}

impl NodeHandle {
    pub(super) fn new(
        jobs: mpsc::Sender<Job>,
        leads: Leads,
        catalog: watch::Receiver<Catalog>,
        controllers: Arc<Controllers>,
        connectors: Arc<Connectors>,
    ) -> Self {
        Self { jobs, tokens: Arc::default(), leads, catalog, controllers, connectors }
    }

    /// The metadata that the node last published.
    pub(crate) fn catalog(&self) -> Catalog {
        *self.catalog.borrow()
    }

    /// Changes whenever the node has applied metadata.
    pub(crate) fn catalogs(&self) -> watch::Receiver<Catalog> {
        self.catalog.clone()
    }

    /// Like [`NodeHandle::submit`], for a fetch. With `in_files`, large reads come back as file ranges.
    pub(crate) async fn submit_fetch(
        &self,
        fetch: Fetch,
        isolation: IsolationLevel,
        in_files: bool,
    ) -> Result<Pending<Fetched>, Stopped> {
        self.open(|token, reply| Job::Fetch { token, fetch, isolation, in_files, reply }).await
    }

    /// What the broker leads of a coordinator's topic.
    pub(crate) fn leads(&self, topic: CoordinatorTopic) -> watch::Receiver<LedPartitions> {
        self.leads[topic as usize].clone()
    }

    /// Queues the job for a request, which gets a new token and a channel for its response.
    async fn open<R>(
        &self,
        job: impl FnOnce(Token, oneshot::Sender<R>) -> Job,
    ) -> Result<Pending<R>, Stopped> {
        let (reply, answer) = oneshot::channel();
        let token = self.tokens.fetch_add(1, Ordering::Relaxed);
        self.send(job(token, reply)).await?;
        Ok(Pending { answer, open: Some((token, self.jobs.clone())) })
    }

    pub(super) async fn send(&self, job: Job) -> Result<(), Stopped> {
        self.jobs.send(job).await.map_err(|_| Stopped)
    }

    /// Queues a client's request, waiting while the queue is full.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn submit(&self, request: ClientRequest) -> Result<Pending, Stopped> {
        self.submit_with(request, RequestOptions::default()).await
    }

    /// Like [`NodeHandle::submit`], with options.
    pub(crate) async fn submit_with(
        &self,
        request: ClientRequest,
        options: RequestOptions,
    ) -> Result<Pending, Stopped> {
        self.open(|token, reply| Job::Client { token, request, options, reply }).await
    }

    /// Queues batches. With a term, the node appends them only if it still leads in that term when it dequeues them. So a
    /// caller that has not yet seen its term end cannot append after its successors. Otherwise the response
    /// is [`Stopped`], whether or not the node has stopped.
    ///
    /// # Errors
    /// If the node has stopped.
    pub(crate) async fn append(
        &self,
        term: Option<Term>,
        produce: Produce,
        origin: AppendOrigin,
    ) -> Result<Pending, Stopped> {
        let (request, options) = (ClientRequest::Produce(produce), origin.into());
        self.open(|token, reply| match term {
            Some(term) => Job::Leader { term, token, request, options, reply },
            None => Job::Client { token, request, options, reply },
        })
        .await
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// If the node has stopped, or stops before it responds.
    pub async fn ask(&self, request: ClientRequest) -> Result<ClientResponse, Stopped> {
        self.submit(request).await?.await
    }

    /// Queues another node's request, waiting while the queue is full.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn submit_of_peer(
        &self,
        from: NodeId,
        request: PeerRequest,
    ) -> Result<Pending<PeerResponse>, Stopped> {
        self.open(|token, reply| Job::Peer { token, from, request, reply }).await
    }

    /// Passes on another node's request and waits for the response.
    ///
    /// # Errors
    /// If the node has stopped, or stops before it responds.
    pub async fn serve(&self, from: NodeId, request: PeerRequest) -> Result<PeerResponse, Stopped> {
        self.submit_of_peer(from, request).await?.await
    }

    /// Reads the node between two of its steps. `look` runs in the node's task, so it should be short.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn look<R: Send + 'static>(
        &self,
        look: impl FnOnce(&Node<RealDisk>) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        // The caller may have stopped waiting.
        let job = Job::Look(Box::new(move |node| drop(reply.send(look(node)))));
        self.send(job).await?;
        answer.await.map_err(|_| Stopped)
    }

    /// Like [`NodeHandle::look`], for closures that change the node or need its time.
    pub(crate) async fn call<R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Node<RealDisk>, Instant) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.send(Job::Call(Box::new(move |node, now| drop(reply.send(call(node, now)))))).await?;
        answer.await.map_err(|_| Stopped)
    }

    /// Gives the node an input that needs no response: a peer's response, a flush, a shutdown.
    ///
    /// # Errors
    /// If the node has stopped.
    pub async fn tell(&self, input: Input) -> Result<(), Stopped> {
        self.send(Job::Input(input)).await
    }

    /// Stops the node as a crash would: it sends and writes nothing more.
    ///
    /// # Errors
    /// If it has stopped already.
    pub async fn abandon(&self) -> Result<(), Stopped> {
        self.send(Job::Abandon).await
    }
}

impl<R> Future for Pending<R> {
    type Output = Result<R, Stopped>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = Pin::new(&mut self.answer).poll(context);
        if answer.is_ready() {
            self.open = None;
        }
        answer.map_err(|_| Stopped)
    }
}

impl<R> Drop for Pending<R> {
    fn drop(&mut self) {
        if let Some((token, jobs)) = self.open.take() {
            // If the queue is full, the request stays until it times out, and its response is discarded.
            let _ = jobs.try_send(Job::Input(Input::Forget { token }));
        }
    }
}
