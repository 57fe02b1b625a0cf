//! A running member: a replica on its own thread, usable from any thread.
//!
//! - One thread owns the replica and only runs its steps. Another does the flushes, so that a slow disk does
//!   not cost a leader its leadership.
//! - `Config::waiting_max` bounds the program's pending requests. The protocol bounds those between members:
//!   one fetch and a few votes at a time each.
//! - The transport never blocks the thread, and the thread never blocks the transport.

mod driver;
mod tcp;

use std::fmt;
use std::sync::Arc;
use std::sync::mpsc;
use std::thread;
use std::time::{Instant as Clock, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use highwater_core::quorum::{ReplicaKey, Request, Response, VoterChange};
use highwater_core::{Instant, NodeId};
use highwater_log::Flushed;
use highwater_log::disk::Disk;
use tokio::sync::{oneshot, watch};

use crate::config::{Config, OpenError};
use crate::machine::StateMachine;
use crate::message::{Committed, ProposeError, Status, VoterError};
use crate::replica::Replica;
use driver::Driver;

pub use tcp::{Addresses, Tcp};

/// Carries requests between this member and the others.
///
/// It may lose, delay, duplicate and reorder messages, like any network.
pub trait Transport: Send + 'static {
    /// Called once, before anything else. Pass incoming requests and responses to `inbox`.
    fn start(&mut self, inbox: Inbox);

    /// Sends a request without blocking. Report the outcome with [`Inbox::answered`] or [`Inbox::failed`] and
    /// the same correlation id, or not at all.
    fn send(&mut self, to: NodeId, correlation: u64, request: Request);
}

/// Where a transport delivers a member's incoming messages.
#[derive(Clone)]
pub struct Inbox {
    put: Arc<dyn Fn(TransportEvent) -> Result<(), Stopped> + Send + Sync>,
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox").finish_non_exhaustive()
    }
}

/// The member has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stopped;

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the member has stopped: check why, and use another member")
    }
}

impl std::error::Error for Stopped {}

/// A message from the transport.
enum TransportEvent {
    Request { request: Request, reply: oneshot::Sender<(Response, Bytes)> },
    Response { correlation: u64, response: Response, bytes: Bytes },
    Failed { correlation: u64 },
}

impl Inbox {
    /// Handles another member's request. Returns the response and its payload.
    ///
    /// # Errors
    /// If the member has stopped.
    pub async fn serve(&self, request: Request) -> Result<(Response, Bytes), Stopped> {
        let (reply, answer) = oneshot::channel();
        (self.put)(TransportEvent::Request { request, reply })?;
        answer.await.map_err(|_| Stopped)
    }

    /// Delivers the response to [`Transport::send`], with its payload.
    ///
    /// # Errors
    /// If the member has stopped.
    pub fn answered(&self, correlation: u64, response: Response, bytes: Bytes) -> Result<(), Stopped> {
        (self.put)(TransportEvent::Response { correlation, response, bytes })
    }

    /// Reports that a request will get no response.
    ///
    /// # Errors
    /// If the member has stopped.
    pub fn failed(&self, correlation: u64) -> Result<(), Stopped> {
        (self.put)(TransportEvent::Failed { correlation })
    }
}

type Inspection<S> = Box<dyn FnOnce(&S, Status) + Send>;
type Read<S> = Box<dyn FnOnce(Result<&S, ProposeError>) + Send>;

/// An input to the member's thread.
enum Event<S: StateMachine> {
    Mail(TransportEvent),
    Propose { record: Bytes, reply: oneshot::Sender<Result<Committed<S::Answer>, ProposeError>> },
    Read(Read<S>),
    Look(Inspection<S>),
    Change { change: VoterChange, reply: oneshot::Sender<Result<(), VoterError>> },
    Voters(oneshot::Sender<Vec<ReplicaKey>>),
    Flushed(Flushed),
    Resign,
    Stop,
}

/// A running member. It stops when all its clones are dropped, or on [`Member::stop`].
pub struct Member<S: StateMachine> {
    events: mpsc::Sender<Event<S>>,
    ended: watch::Receiver<Option<Result<(), String>>>,
    _alive: Arc<Alive<S>>,
}

impl<S: StateMachine> Clone for Member<S> {
    fn clone(&self) -> Self {
        Self { events: self.events.clone(), ended: self.ended.clone(), _alive: self._alive.clone() }
    }
}

impl<S: StateMachine> fmt::Debug for Member<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("ended", &*self.ended.borrow()).finish_non_exhaustive()
    }
}

/// Stops the thread when the last `Member` is dropped. The channel does not close then, since transports hold
/// the inbox.
struct Alive<S: StateMachine>(mpsc::Sender<Event<S>>);

impl<S: StateMachine> Drop for Alive<S> {
    fn drop(&mut self) {
        // The thread may have stopped already.
        let _ = self.0.send(Event::Stop);
    }
}

impl<S: StateMachine> Member<S> {
    /// Opens a disk that [`Replica::format`] formatted for this member, and starts. The state machine starts
    /// as `blank`, unless there is a snapshot.
    ///
    /// # Errors
    /// As [`Replica::open`], or if the thread cannot be spawned.
    pub fn start<D: Disk>(
        config: Config,
        disk: D,
        blank: S,
        mut transport: impl Transport,
    ) -> Result<Self, OpenError> {
        let origin = Clock::now();
        let config = Config { clock_origin_ms: wall_ms(), ..config };
        let seed = uuid::Uuid::new_v4().as_u64_pair().0;
        let name = format!("quorum-{}", config.id.0);
        let replica = Replica::open(config, disk, blank, seed, Instant(0))?;

        let (events, received) = mpsc::channel();
        let (ending, ended) = watch::channel(None);
        let put = {
            let events = events.clone();
            move |mail| events.send(Event::Mail(mail)).map_err(|_| Stopped)
        };
        transport.start(Inbox { put: Arc::new(put) });
        let flushes = events.clone();
        let run = move || {
            let end =
                Driver::new(replica, transport, origin, flushes).and_then(|driver| driver.run(&received));
            if let Err(why) = &end {
                tracing::error!("a member of a quorum has stopped: {why}");
            }
            ending.send_replace(Some(end));
        };
        thread::Builder::new().name(name).spawn(run).map_err(|error| OpenError {
            place: "the member's thread".to_owned(),
            message: format!("could not start it: {error}"),
        })?;
        Ok(Self { _alive: Arc::new(Alive(events.clone())), events, ended })
    }

    /// Proposes a record, waits until it is committed and applied, and returns the state machine's answer.
    ///
    /// Dropping the future does not cancel the proposal.
    ///
    /// # Errors
    /// After [`ProposeError::Unknown`] or [`ProposeError::Stopped`] the record may or may not be committed.
    /// After any other error it is not.
    pub async fn propose(&self, record: impl Into<Bytes>) -> Result<Committed<S::Answer>, ProposeError> {
        let record = record.into();
        self.call(|reply| Event::Propose { record, reply }).await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// A linearizable read: the state includes every record acknowledged before this call. It goes through
    /// the log, so it costs as much as a proposal; concurrent reads share one record.
    ///
    /// `look` runs on the member's thread and should be short.
    ///
    /// # Errors
    /// If this member is not the leader, or loses leadership before the read completes.
    pub async fn read<R: Send + 'static>(
        &self,
        look: impl FnOnce(&S) -> R + Send + 'static,
    ) -> Result<R, ProposeError> {
        let read = |reply: oneshot::Sender<_>| {
            Event::Read(Box::new(move |machine| _ = reply.send(machine.map(look))))
        };
        self.call(read).await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Reads the locally applied state, which may be stale, and the member's status. Works on any member,
    /// without a round trip.
    ///
    /// # Errors
    /// If the member has stopped.
    pub async fn look<R: Send + 'static>(
        &self,
        look: impl FnOnce(&S, Status) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        self.call(|reply| Event::Look(Box::new(move |machine, status| _ = reply.send(look(machine, status)))))
            .await
    }

    /// The member's status.
    ///
    /// # Errors
    /// If the member has stopped.
    pub async fn status(&self) -> Result<Status, Stopped> {
        self.look(|_, status| status).await
    }

    /// Makes a member a voter, and waits until that is committed. It must have been formatted by [`Replica::format_joining`], which returned its
    /// directory id, and have caught up. Every member's [`Transport`] must be able to reach it.
    ///
    /// # Errors
    /// If this member does not lead, another change is in progress, or the new member is behind.
    pub async fn add_voter(&self, key: ReplicaKey) -> Result<(), VoterError> {
        self.change(VoterChange::Add(crate::log::voter(key, Vec::new()))).await
    }

    /// Makes a voter an observer, and waits until that is committed. A leader that removes itself resigns then.
    ///
    /// # Errors
    /// If this member does not lead, another change is in progress, or the running voters would not be a
    /// majority.
    pub async fn remove_voter(&self, key: ReplicaKey) -> Result<(), VoterError> {
        self.change(VoterChange::Remove(key)).await
    }

    async fn change(&self, change: VoterChange) -> Result<(), VoterError> {
        self.call(|reply| Event::Change { change, reply }).await.unwrap_or(Err(VoterError::Unknown))
    }

    /// Sends an event to the member's thread, and waits for the reply. The thread ignores a caller that has stopped waiting.
    async fn call<R>(&self, event: impl FnOnce(oneshot::Sender<R>) -> Event<S>) -> Result<R, Stopped> {
        let (reply, response) = oneshot::channel();
        self.events.send(event(reply)).map_err(|_| Stopped)?;
        response.await.map_err(|_| Stopped)
    }

    /// The voters according to this member's log, ordered by id. The last change may not be committed yet.
    ///
    /// # Errors
    /// If the member has stopped.
    pub async fn voters(&self) -> Result<Vec<ReplicaKey>, Stopped> {
        self.call(Event::Voters).await
    }

    /// Resigns if it is the leader, and names the most up-to-date voters as successors.
    ///
    /// # Errors
    /// If the member has stopped.
    pub fn resign(&self) -> Result<(), Stopped> {
        self.events.send(Event::Resign).map_err(|_| Stopped)
    }

    /// Shuts down cleanly, and waits for that.
    ///
    /// # Errors
    /// If it had already failed, or did not shut down cleanly.
    pub async fn stop(&self) -> Result<(), String> {
        // The thread may have stopped already.
        let _ = self.events.send(Event::Stop);
        self.ended().await
    }

    /// Waits until it has stopped.
    ///
    /// # Errors
    /// The reason, if it failed.
    pub async fn ended(&self) -> Result<(), String> {
        let mut ended = self.ended.clone();
        match ended.wait_for(Option::is_some).await {
            Ok(end) => end.clone().unwrap_or(Ok(())),
            Err(_) => Err("the member's thread panicked: see standard error".to_owned()),
        }
    }
}

/// The wall-clock time, in milliseconds since 1970.
fn wall_ms() -> i64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_1970.as_millis()).unwrap_or(i64::MAX)
}
