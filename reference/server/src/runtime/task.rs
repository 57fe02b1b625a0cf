//! The task that owns the node.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use highwater_core::{Epoch, Instant, NodeId, Offset, Token};
use highwater_log::disk::RealDisk;
use highwater_node::message::{ClientRequest, ClientResponse, Input, Output, PeerRequest, PeerResponse};
use highwater_node::{Node, OpenError};
use rustc_hash::FxHashMap;
use tokio::sync::{mpsc, oneshot, watch};

use super::catalog::Catalog;
use super::disk::{Done, Workers};
use super::handle::{Fetched, Job, NodeHandle};
use super::leads::Observer;
use super::trace::TraceFile;
use crate::controllers::Controllers;
use crate::security::Connectors;
use crate::server::wall_ms;

/// The maximum number of jobs handled before timers and outputs are processed.
const BATCH_MAX: usize = 64;

/// Carries requests to other nodes.
pub trait Peers: Send + 'static {
    /// Sends a request without blocking. The outcome comes back as [`Input::Response`] or [`Input::Failed`]
    /// with the same correlation id, or not at all.
    fn send(&mut self, to: NodeId, correlation: u64, request: PeerRequest);
}

/// A running node.
#[derive(Debug)]
pub struct NodeTask {
    /// The handle to the node.
    pub handle: NodeHandle,
    /// How it ended, once it has: `Ok` if it was told to stop, or else the reason.
    pub ended: watch::Receiver<Option<Result<(), String>>>,
}

/// The requests waiting for the node. Tokens come from a counter, so a fast hash is safe.
#[derive(Default)]
struct Waiting {
    clients: FxHashMap<Token, oneshot::Sender<ClientResponse>>,
    fetches: FxHashMap<Token, oneshot::Sender<Fetched>>,
    peers: FxHashMap<Token, oneshot::Sender<PeerResponse>>,
}

struct Driver<P: Peers> {
    node: Node<RealDisk>,
    peers: P,
    origin: Clock,
    waiting: Waiting,
    workers: Workers,
    observer: Observer,
    catalog: watch::Sender<Catalog>,
    controllers: Arc<Controllers>,
    /// The epoch and voter set offset last passed to `controllers`.
    followed: Option<(Epoch, Option<Offset>)>,
    trace: Option<TraceFile>,
}

/// Opens a node and runs it as a task on the current runtime. It shares threads with the connections, so a
/// request need not wake another thread at each stage. `origin` is the
/// node's time zero. At most `jobs_max` requests can be queued.
///
/// # Errors
/// If the node cannot be opened.
pub(crate) async fn spawn<P: Peers>(
    origin: Clock,
    jobs_max: usize,
    trace_file: Option<PathBuf>,
    controllers: Arc<Controllers>,
    connectors: Arc<Connectors>,
    open: impl FnOnce(Instant) -> Result<Node<RealDisk>, OpenError> + Send + 'static,
    peers: impl FnOnce(NodeHandle) -> P,
) -> Result<NodeTask, OpenError> {
    let (sender, jobs) = mpsc::channel(jobs_max.max(1));
    let (observer, leads) = Observer::new();
    let catalog = watch::Sender::new(Catalog::default());
    let handle = NodeHandle::new(sender, leads, catalog.subscribe(), controllers.clone(), connectors);
    let (ending, ended) = watch::channel(None);
    let (opening, opened) = oneshot::channel();
    let peers = peers(handle.clone());
    let life = async move {
        let traced = open(now(origin)).and_then(|node| {
            let trace = trace_file.map(|path| TraceFile::open(path, node.quorum())).transpose();
            let refused = |message| OpenError { place: "highwater.quorum.trace.file".into(), message };
            Ok((node, trace.map_err(refused)?))
        });
        let end = match traced {
            Ok((node, trace)) => {
                // The caller may have gone.
                let _ = opening.send(Ok(()));
                let driver = Driver {
                    node,
                    peers,
                    origin,
                    waiting: Waiting::default(),
                    workers: Workers::new(),
                    observer,
                    catalog,
                    controllers,
                    followed: None,
                    trace,
                };
                driver.run(jobs).await
            }
            Err(error) => {
                let text = error.to_string();
                let _ = opening.send(Err(error));
                Err(text)
            }
        };
        ending.send_replace(Some(end));
    };
    highwater_net::spawn(life);
    match opened.await {
        Ok(opened) => opened?,
        Err(_) => {
            let message = "ended before the node was open".into();
            return Err(OpenError { place: "the node's task".into(), message });
        }
    }
    Ok(NodeTask { handle, ended })
}

/// The node's time.
pub(crate) fn now(origin: Clock) -> Instant {
    Instant(u64::try_from(tokio::time::Instant::from_std(origin).elapsed().as_micros()).unwrap_or(u64::MAX))
}

impl<P: Peers> Driver<P> {
    async fn run(mut self, mut jobs: mpsc::Receiver<Job>) -> Result<(), String> {
        self.node.queue_disk_work_and_reads();
        let end = highwater_net::catch_panic(Box::pin(self.serve(&mut jobs))).await.flatten();
        // The directory stays locked until the last work has let go of it.
        self.node.abandon_disk_work();
        self.workers.cancel_reads();
        while self.workers.next().await.is_some() {}
        end
    }

    async fn serve(&mut self, jobs: &mut mpsc::Receiver<Job>) -> Result<(), String> {
        let (mut batch, mut produces) = (Vec::with_capacity(BATCH_MAX), Vec::new());
        // Only reset when the deadline changes, which most steps do not do.
        let mut alarm = pin!(tokio::time::sleep_until(self.origin.into()));
        loop {
            if let Some(end) = self.hand_out() {
                return end;
            }
            let deadline = self.node.deadline().map(|at| (self.origin + Duration::from_micros(at.0)).into());
            if let Some(deadline) = deadline.filter(|deadline| *deadline != alarm.deadline()) {
                alarm.as_mut().reset(deadline);
            }
            let received = tokio::select! {
                biased;
                Some(done) = self.workers.next() => {
                    let now = self.read_clocks();
                    match done? {
                        Done::Work(work) => self.node.disk_worked(now, work),
                        Done::Read(read) => self.node.disk_has_read(now, &read),
                    }
                    self.record()?;
                    continue;
                }
                received = jobs.recv_many(&mut batch, BATCH_MAX) => received,
                () = alarm.as_mut(), if deadline.is_some() => {
                    let now = self.read_clocks();
                    self.node.elapse(now);
                    self.record()?;
                    continue;
                }
            };
            if received == 0 {
                return Err("all handles to the node were dropped".to_owned());
            }
            let mut jobs = batch.drain(..).peekable();
            while let Some(job) = jobs.next() {
                match job {
                    Job::Client { token, request: ClientRequest::Produce(produce), options, reply } => {
                        self.waiting.clients.insert(token, reply);
                        produces.push((token, produce, options.origin));
                        if !matches!(
                            jobs.peek(),
                            Some(Job::Client { request: ClientRequest::Produce(_), .. })
                        ) {
                            let now = self.read_clocks();
                            self.node.handle_produces(now, produces.drain(..));
                        }
                    }
                    Job::Abandon => return Ok(()),
                    Job::Fail(why) => return Err(why),
                    job => self.take(job),
                }
                self.record()?;
            }
            let now = now(self.origin);
            if self.node.deadline().is_some_and(|deadline| deadline <= now) {
                self.node.elapse(now);
                self.record()?;
            }
        }
    }

    /// Gives the node the wall-clock time, and returns the monotonic time.
    fn read_clocks(&mut self) -> Instant {
        let now = now(self.origin);
        self.node.set_clock(now, wall_ms());
        now
    }

    fn take(&mut self, job: Job) {
        let now = self.read_clocks();
        match job {
            Job::Input(input) => {
                if let Input::Forget { token } = input {
                    self.waiting.clients.remove(&token);
                    self.waiting.peers.remove(&token);
                    self.waiting.fetches.remove(&token);
                    self.node.take_ranges(token);
                    self.node.take_transactions(token);
                }
                self.node.handle(now, input);
            }
            Job::Client { token, request, options, reply } => {
                self.waiting.clients.insert(token, reply);
                self.node.handle_client(now, token, request, options);
            }
            Job::Fetch { token, fetch, isolation, in_files, reply } => {
                if in_files {
                    self.node.allow_ranges(token);
                }
                self.waiting.fetches.insert(token, reply);
                self.node.handle_client(now, token, ClientRequest::Fetch(fetch), isolation.into());
            }
            Job::Leader { term, token, request, options, reply } => {
                if term.holds(&self.node) {
                    self.waiting.clients.insert(token, reply);
                    self.node.handle_client(now, token, request, options);
                }
            }
            Job::Peer { token, from, request, reply } => {
                self.waiting.peers.insert(token, reply);
                self.node.handle(now, Input::Request { token, from, request });
            }
            Job::Look(look) => {
                self.publish();
                look(&self.node);
            }
            Job::Call(call) => call(&mut self.node, now),
            Job::Abandon | Job::Fail(_) => {}
        }
    }

    /// Called after every step of the node. A trace with a gap would be worthless, so a failed write stops
    /// the node.
    fn record(&mut self) -> Result<(), String> {
        if self.trace.is_some() {
            self.node.wait_for_quorum_state();
        }
        match &mut self.trace {
            // A step that failed may not have reached the disk. The next start shows what did.
            Some(trace) if !self.node.stopped() => trace.record(self.node.quorum()),
            _ => Ok(()),
        }
    }

    /// Updates the node state that other tasks read without asking it.
    fn publish(&mut self) {
        let quorum = self.node.quorum();
        let state = (quorum.epoch(), quorum.recorded_voters().map(|(offset, _)| offset));
        if self.followed.replace(state) != Some(state) {
            self.controllers.follow(quorum);
        }
        if self.catalog.borrow().applied != self.node.metadata_applied() {
            self.catalog.send_replace(Catalog::of(&self.node));
        }
    }

    /// Dispatches the node's outputs, and returns its result if it has stopped. Callers that stopped waiting
    /// are ignored.
    fn hand_out(&mut self) -> Option<Result<(), String>> {
        while let Some(work) = self.node.disk_work() {
            self.workers.begin(work);
        }
        while let Some(read) = self.node.disk_read() {
            self.workers.begin_read(read);
        }
        self.publish();
        self.observer.look(&self.node);
        while let Some(output) = self.node.poll() {
            match output {
                Output::Send { to, correlation, request } => self.peers.send(to, correlation, request),
                Output::Reply { token, response } => {
                    if let Some(reply) = self.waiting.peers.remove(&token) {
                        let _ = reply.send(response);
                    }
                }
                Output::Answer { token, response } => {
                    if let Some(reply) = self.waiting.clients.remove(&token) {
                        let _ = reply.send(response);
                    } else if let Some(reply) = self.waiting.fetches.remove(&token) {
                        let _ = reply.send((
                            response,
                            self.node.take_ranges(token),
                            self.node.take_transactions(token),
                        ));
                    }
                }
                Output::Flush(_) => {
                    return Some(Err("the node asked for a flush outside its queues".to_owned()));
                }
                Output::Report(report) => tracing::warn!("{report}"),
                Output::Stopped(Some(reason)) => return Some(Err(reason)),
                Output::Stopped(None) => {
                    return Some(
                        self.trace.as_mut().map_or(Ok(()), |trace| trace.record(self.node.quorum())),
                    );
                }
            }
        }
        None
    }
}
