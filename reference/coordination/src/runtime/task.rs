//! The task that owns the replica.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::Instant;
use highwater_ensemble::{ClientId, Input, LinkId, Mode, OpenError, Output, Replica};
use highwater_net::{LogLimit, wall_ms};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant as Clock;

use super::flush::Flushers;
use super::{Handle, JOBS_MAX, Job};
use crate::connection::Client;
use crate::disk::Disks;
use crate::outbox::Outbox;
use crate::peer::Peers;

/// The maximum number of jobs handled before their outputs are dispatched.
const BATCH_MAX: usize = 512;

/// A client is disconnected when its queued watch events exceed this. Responses are bounded by throttling its
/// requests instead.
const CLIENT_UNWRITTEN_MAX: usize = 64 << 20;

/// A link with more than this queued is closed, since the other server is not keeping up.
const LINK_UNWRITTEN_MAX: usize = 256 << 20;

/// The replica's exit status, once it has stopped: `Ok` if it was told to stop, otherwise the reason.
pub(crate) type Ended = watch::Receiver<Option<Result<(), String>>>;

/// A running replica.
pub(crate) struct Task {
    /// The handle to it.
    pub(crate) handle: Handle,
    /// Its exit status.
    pub(crate) ended: Ended,
}

struct Driver {
    replica: Replica<Disks>,
    origin: Clock,
    clients: HashMap<ClientId, Arc<Client>>,
    /// Frames of throttled clients, oldest first. Their connections bound how many there are.
    held: BTreeMap<ClientId, VecDeque<Bytes>>,
    links: HashMap<LinkId, Arc<Outbox>>,
    peers: Peers,
    flushers: Flushers<Disks>,
    mode: watch::Sender<Mode>,
    /// Rate-limits log messages that peers can trigger at will.
    reports: LogLimit,
}

/// Opens a replica and runs it as a task on the current runtime. `origin` is the instant that corresponds to
/// its configured `clock_origin_ms`.
///
/// # Errors
/// If the replica cannot be opened.
pub(crate) fn spawn(
    origin: Clock,
    open: impl FnOnce(Instant) -> Result<Replica<Disks>, OpenError>,
    peers: impl FnOnce(Handle) -> Peers,
) -> Result<Task, OpenError> {
    let replica = open(now(origin))?;
    let (sender, jobs) = mpsc::channel(JOBS_MAX);
    let (mode, receiver) = watch::channel(Mode::Looking);
    let handle = Handle { jobs: sender.clone(), numbers: Arc::default(), mode: receiver };
    let driver = Driver {
        replica,
        origin,
        clients: HashMap::new(),
        held: BTreeMap::new(),
        links: HashMap::new(),
        peers: peers(handle.clone()),
        flushers: Flushers::new(sender),
        mode,
        reports: LogLimit::default(),
    };
    let (ending, ended) = watch::channel(None);
    highwater_net::spawn(async move {
        let end = driver.run(jobs).await;
        ending.send_replace(Some(end));
    });
    Ok(Task { handle, ended })
}

/// The current time on the replica's clock.
fn now(origin: Clock) -> Instant {
    Instant(u64::try_from(origin.elapsed().as_micros()).unwrap_or(u64::MAX))
}

impl Driver {
    async fn run(mut self, mut jobs: mpsc::Receiver<Job<Disks>>) -> Result<(), String> {
        let end = highwater_net::catch_panic(Box::pin(self.serve(&mut jobs))).await.flatten();
        // Queued responses are still written.
        for client in self.clients.values() {
            client.outbox.close();
        }
        for link in self.links.values() {
            link.close();
        }
        end
    }

    async fn serve(&mut self, jobs: &mut mpsc::Receiver<Job<Disks>>) -> Result<(), String> {
        let mut batch = Vec::with_capacity(BATCH_MAX);
        // Reset only when the deadline changes, which most steps do not cause.
        let mut alarm = pin!(tokio::time::sleep_until(self.origin));
        loop {
            if let Some(end) = self.hand_out() {
                break end;
            }
            let deadline = self.replica.deadline().map(|at| self.origin + Duration::from_micros(at.0));
            if let Some(deadline) = deadline.filter(|deadline| *deadline != alarm.deadline()) {
                alarm.as_mut().reset(deadline);
            }
            tokio::select! {
                biased;
                _ = jobs.recv_many(&mut batch, BATCH_MAX) => {}
                () = alarm.as_mut(), if deadline.is_some() => {}
            }
            self.replica.set_wall_clock(now(self.origin), wall_ms());
            let mut stops = false;
            for job in batch.drain(..) {
                stops |= self.take(job);
            }
            if stops {
                break self.replica.prepare_stop().map_err(|error| error.to_string());
            }
            let now = now(self.origin);
            if self.replica.deadline().is_some_and(|deadline| deadline <= now) {
                self.replica.elapse(now);
            }
            self.release_held(now);
        }
    }

    /// Handles a job. Returns whether to stop.
    fn take(&mut self, job: Job<Disks>) -> bool {
        let now = now(self.origin);
        match job {
            Job::Client(client, subject, sasl) => {
                let (id, address) = (client.id, client.address.ip());
                self.clients.insert(id, client);
                self.replica.handle(now, Input::ClientOpened { client: id, address });
                self.replica.secure_client(id, subject, sasl);
            }
            Job::Frame(client, frame) => {
                // The connection may have been closed in the meantime.
                let Some(known) = self.clients.get(&client) else { return false };
                if !self.held.contains_key(&client)
                    && self.replica.has_room_for(client, known.outbox.waiting())
                {
                    self.replica.handle(now, Input::ClientFrame { client, frame });
                } else {
                    self.held.entry(client).or_default().push_back(frame);
                }
            }
            // Held frames are retried after every batch.
            Job::Drained => {}
            Job::Link(link, outbox, dialled) => {
                self.links.insert(link, outbox);
                self.replica.handle(now, Input::LinkOpened { link, dialled });
            }
            Job::Input(input) => {
                let is_known = match &input {
                    Input::ClientClosed { client } => self.clients.remove(client).is_some(),
                    Input::LinkClosed { link } => self.links.remove(link).is_some(),
                    Input::LinkBytes { link, .. } | Input::LinkDrained { link } => {
                        self.links.contains_key(link)
                    }
                    _ => true,
                };
                if is_known {
                    self.replica.handle(now, input);
                }
            }
            Job::Flushed(flushed) => self.replica.flushed(now, flushed),
            Job::Look(look) => look(&mut self.replica),
            Job::Stop => return true,
        }
        false
    }

    /// Passes held frames to the replica while it has room.
    fn release_held(&mut self, now: Instant) {
        self.held.retain(|&client, frames| {
            let Some(known) = self.clients.get(&client) else { return false };
            // Request the report first, so that an outbox that drains in between still wakes this task.
            known.outbox.report();
            while self.replica.has_room_for(client, known.outbox.waiting())
                && let Some(frame) = frames.pop_front()
            {
                self.replica.handle(now, Input::ClientFrame { client, frame });
            }
            !frames.is_empty()
        });
    }

    /// Dispatches the replica's outputs. Returns its exit status if it has stopped.
    fn hand_out(&mut self) -> Option<Result<(), String>> {
        while let Some(output) = self.replica.poll() {
            match output {
                Output::ClientSend { client, bytes, answered } => {
                    let Some(known) = self.clients.get(&client) else { continue };
                    let zxid = self.replica.database().last_zxid().into();
                    if known.answer(bytes, zxid) > CLIENT_UNWRITTEN_MAX && answered == 0 {
                        known.cut("it is not reading: more than 64 MiB are queued for it");
                        self.clients.remove(&client);
                        self.replica.handle(now(self.origin), Input::ClientClosed { client });
                    }
                }
                Output::CloseClient { client } => {
                    if let Some(client) = self.clients.remove(&client) {
                        client.outbox.close();
                    }
                }
                Output::Notify { to, frame } => self.peers.notify(to, frame),
                Output::Dial { to } => self.peers.dial(to),
                Output::LinkSend { link, bytes, report } => {
                    let Some(outbox) = self.links.get(&link) else { continue };
                    if report {
                        outbox.report();
                    }
                    if outbox.push(bytes) > LINK_UNWRITTEN_MAX {
                        tracing::warn!(
                            "closed a connection to another server: more than 256 MiB are queued for it"
                        );
                        outbox.cut();
                        self.links.remove(&link);
                        self.replica.handle(now(self.origin), Input::LinkClosed { link });
                    }
                }
                Output::CloseLink { link } => {
                    if let Some(outbox) = self.links.remove(&link) {
                        outbox.close();
                    }
                }
                Output::Flush => {
                    if let Some(flusher) = self.replica.flusher()
                        && let Err(error) = self.flushers.flush(flusher)
                    {
                        return Some(Err(format!("flushing: {error}")));
                    }
                }
                Output::Report(report) if self.reports.allows() => {
                    tracing::warn!("{}", highwater_text::printable(&report))
                }
                Output::Report(_) => {}
                Output::Stopped(reason) => return Some(Err(reason)),
            }
        }
        let mode = self.replica.status().mode;
        self.mode.send_if_modified(|known| {
            let changed = *known != mode;
            *known = mode;
            changed
        });
        None
    }
}
