//! An ensemble server without a network or a clock.
//!
//! | module | contents |
//! |---|---|
//! | this one | the interface, and carrying out the Zab core's effects in order |
//! | `open` | recovery of the latest snapshot, the log after it, and the epochs |
//! | `clients` | client connections and their pending requests |
//! | `sessions` | creating and resuming sessions |
//! | `authentication` | clients' identities, and which of them the server requires |
//! | `requests` | client requests, answered locally or turned into transactions by the leader |
//! | `applying` | applying committed transactions to the tree, with responses and watches |
//! | `leading` | request processing and session expiry on the leader |
//! | `links` | streams between a learner and its leader |
//! | `snapshots` | taking snapshots in slices, sending and receiving them |
//! | `flushes` | flushing files on other threads |
//! | `metrics` | counters for the four-letter words |

mod applying;
mod authentication;
mod clients;
mod flushes;
mod leading;
mod links;
mod metrics;
mod open;
mod requests;
mod sessions;
mod snapshots;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use highwater_core::coordination::{Database, SessionIds, Settings};
use highwater_core::zab::{Effect, Input as ZabInput, Link, Packet, Reason, RoleName, Zab};
use highwater_core::{Instant, Zxid};
use highwater_jute::Transaction;
use highwater_log::LogError;
use highwater_log::disk::Disk;

use self::clients::Clients;
use self::flushes::Flushes;
use self::leading::Leading;
use self::links::LinkState;
use self::snapshots::{Restoring, SnapshotInProgress};
use crate::config::Config;
use crate::files::{TransactionLog, epochs};
use crate::message::{ClientId, Input, LinkId, Mode, Output, Status};
use crate::pop_back_if;
use crate::wire::{read_notification, write_notification};

pub use self::authentication::{Authentication, SaslServer};
pub use self::flushes::{Flushed, Flusher};
pub use self::metrics::{BufferStats, Metrics};

/// A server: the Zab core and the tree, backed by a log and snapshots on disk.
///
/// Pass in inputs and the time ([`Replica::handle`], [`Replica::elapse`]), then call [`Replica::poll`] until
/// there are no more outputs. Everything that arrives between two polls shares one log write and one flush,
/// so a busy driver should pass in many inputs before polling.
///
/// - The tree is the result of the transactions applied so far, all of which are committed.
/// - Anything a client is told is already in the tree and durable on a majority.
/// - Clients are served only while this server sees an established epoch. When it ends, all are disconnected.
/// - Nothing happens after [`Output::Stopped`].
#[derive(Debug)]
pub struct Replica<D: Disk> {
    config: Config,
    /// The version of the membership config.
    members_version: i64,
    disk: D,
    settings: Settings,
    zab: Zab,
    log: TransactionLog<D>,
    database: Database,
    session_ids: SessionIds,
    role: Role,
    /// The start of the last epoch that it has led since startup.
    led: Zxid,
    now: Instant,
    /// The transactions of the packet that the core is handling.
    carried: VecDeque<(Transaction, Bytes)>,
    /// The transactions after `unread` that are logged but not yet applied.
    logged: VecDeque<Transaction>,
    /// Unapplied transactions up to this zxid must be read from the log.
    unread: Zxid,
    clients: Clients,
    authentication: Authentication,
    links: BTreeMap<Link, LinkState<D>>,
    flushes: Flushes<D>,
    taking: Option<SnapshotInProgress<D>>,
    restoring: Option<Restoring<D>>,
    /// The number of transactions applied since the last snapshot began.
    since_snapshot: u32,
    /// The number of transactions that triggers the next snapshot.
    snapshot_after: u32,
    /// The size of the last snapshot.
    snapshot_bytes: u64,
    outputs: VecDeque<Output>,
    /// Whether anything has happened since the last [`Replica::say`].
    has_updates: bool,
    /// A buffer for response bodies.
    scratch: Vec<u8>,
    metrics: Metrics,
    keeps_digests: bool,
    stopped: bool,
}

/// A server's role as far as clients are concerned.
#[derive(Debug)]
enum Role {
    /// No clients are served.
    Looking,
    /// Transactions are created here.
    Leading(Box<Leading>),
    /// Writes are forwarded to the leader over this link.
    Following(Link),
}

impl<D: Disk> Replica<D> {
    /// Handles an input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.step(now, |replica| replica.take(input));
    }

    /// Advances the time and does whatever is due.
    pub fn elapse(&mut self, now: Instant) {
        self.step(now, |replica| {
            replica.zab.elapse(now);
            replica.carry_out_all()?;
            replica.expire_sessions();
            replica.continue_snapshot()
        });
    }

    /// Tells the server that the wall clock reads `time_ms` (milliseconds since 1970) at `now`. This replaces
    /// [`Config::clock_origin_ms`], so that znodes' times follow a clock that is set or a machine that sleeps.
    /// Sessions and all other timeouts depend on `now` alone.
    pub fn set_wall_clock(&mut self, now: Instant, time_ms: i64) {
        self.config.clock_origin_ms = time_ms.saturating_sub_unsigned(now.0 / 1000);
    }

    /// The latest time by which [`Replica::elapse`] must be called.
    pub fn deadline(&self) -> Option<Instant> {
        let leading = match &self.role {
            Role::Leading(leading) => leading.deadline(&self.database),
            _ => None,
        };
        let deadlines =
            [self.zab.deadline(), leading, self.taking.as_ref().map(SnapshotInProgress::deadline)];
        deadlines.into_iter().flatten().min().filter(|_| !self.stopped)
    }

    /// Returns the next output.
    pub fn poll(&mut self) -> Option<Output> {
        if self.outputs.is_empty() && std::mem::take(&mut self.has_updates) {
            self.attempt(Self::say);
        }
        self.outputs.pop_front()
    }

    /// Runs a requested flush on this thread.
    pub fn flush(&mut self, now: Instant) {
        if let Some(flusher) = self.flusher() {
            self.flushed(now, flusher.run());
        }
    }

    /// Returns a requested flush to run on another thread, or `None` if it is no longer needed. Call it once
    /// for each [`Output::Flush`]. Two may run at a time. Pass the result to [`Replica::flushed`].
    pub fn flusher(&mut self) -> Option<Flusher<D>> {
        let mut flusher = None;
        self.step(self.now, |replica| {
            flusher = replica.next_flusher()?;
            Ok(())
        });
        flusher
    }

    /// Completes a flush that ran on another thread.
    pub fn flushed(&mut self, now: Instant, flushed: Flushed) {
        self.step(now, |replica| replica.take_flushed(flushed));
    }

    /// Call it at a clean stop. Otherwise, after a power loss, damage to the last acknowledged transactions may
    /// be taken for a torn write and cut off.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn prepare_stop(&self) -> Result<(), LogError> {
        self.log.sync_mark()
    }

    /// The server's status.
    pub fn status(&self) -> Status {
        let counts = self.database.counts();
        let mode = match (&self.role, self.zab.role()) {
            (Role::Looking, _) => Mode::Looking,
            (Role::Leading(_), _) if self.config.voters.len() == 1 && self.config.observers.is_empty() => {
                Mode::Standalone
            }
            (Role::Leading(_), _) => Mode::Leading,
            (Role::Following(_), RoleName::Observing) => Mode::Observing,
            (Role::Following(_), _) => Mode::Following,
        };
        Status {
            id: self.config.id,
            mode,
            leader: self.zab.leader(),
            epoch: self.zab.epochs().current,
            zxid: self.database.last_zxid(),
            processed: self.database.last_zxid().max(self.led),
            logged: self.log.last(),
            connections: self.clients.with_session(),
            sessions: counts.sessions,
            outstanding: self.clients.waiting(),
            nodes: counts.nodes,
            ephemerals: counts.ephemerals,
            watches: counts.watches,
            data_bytes: counts.bytes,
            synced_followers: self.zab.learners().filter(|(_, serves, _)| *serves).count(),
        }
    }

    /// The tree, sessions and watches, for inspection. Watches are keyed by connection id.
    pub fn database(&self) -> &Database {
        &self.database
    }

    /// The Zab core, for inspection.
    pub fn zab(&self) -> &Zab {
        &self.zab
    }

    /// A client's session id and timeout in milliseconds, once it has a session.
    pub fn session(&self, client: ClientId) -> Option<(i64, i32)> {
        self.clients.session(client)
    }

    // ---- steps ----

    fn step(&mut self, now: Instant, act: impl FnOnce(&mut Self) -> Result<(), LogError>) {
        self.now = now;
        self.has_updates = true;
        self.attempt(|replica| {
            act(replica)?;
            replica.carry_out_all()
        });
    }

    fn attempt(&mut self, act: impl FnOnce(&mut Self) -> Result<(), LogError>) {
        if self.stopped {
            return;
        }
        if let Err(error) = act(self) {
            // Discard the outputs that have not been polled yet.
            self.outputs.clear();
            self.outputs.push_back(Output::Stopped(error.to_string()));
            self.stopped = true;
        }
    }

    /// Does the work that is batched across inputs: one append for all transactions, and one chunk per
    /// connection.
    fn say(&mut self) -> Result<(), LogError> {
        self.append_prepared()?;
        self.begin_snapshot_if_due()?;
        self.ask_for_publishing();
        self.send_links()?;
        self.log.write()?;
        self.clients.hand_out(&mut self.outputs);
        Ok(())
    }

    fn take(&mut self, input: Input) -> Result<(), LogError> {
        match input {
            Input::ClientOpened { client, address } => self.clients.open(client, address),
            Input::ClientFrame { client, frame } => self.take_frame(client, frame)?,
            Input::ClientClosed { client } => {
                if self.clients.remove(client).is_some() {
                    self.database.disconnect(client.0);
                }
            }
            Input::Notification { from, frame } => match read_notification(&frame) {
                Ok(notification) => self.zab.handle(self.now, ZabInput::Notification { from, notification }),
                Err(found) => {
                    self.report_invalid(format!("dropped a notification from server {}: {found}", from.0))
                }
            },
            Input::Unreachable { server } => self.zab.handle(self.now, ZabInput::Unreachable { server }),
            Input::LinkOpened { link: LinkId(link), dialled } => {
                let link = Link(link);
                self.links.insert(link, LinkState::new(dialled));
                if let Some(to) = dialled {
                    self.zab.handle(self.now, ZabInput::Connected { link, to });
                }
            }
            Input::DialFailed { to } => self.zab.handle(self.now, ZabInput::Refused { to }),
            Input::LinkBytes { link, bytes } => self.read_link(Link(link.0), &bytes)?,
            Input::LinkDrained { link } => {
                if let Some(link) = self.links.get_mut(&Link(link.0)) {
                    link.waits = false;
                }
            }
            Input::LinkClosed { link } => {
                let link = Link(link.0);
                self.drop_link(link)?;
                self.zab.handle(self.now, ZabInput::Broken { link });
            }
        }
        Ok(())
    }

    fn report(&mut self, what: String) {
        self.outputs.push_back(Output::Report(what));
    }

    /// Counts and reports an invalid message from another server.
    fn report_invalid(&mut self, what: String) {
        self.metrics.invalid_messages += 1;
        self.report(what);
    }

    /// Reports a misbehaving client.
    fn report_of(&mut self, client: ClientId, what: impl std::fmt::Display) {
        self.report(format!("a client at {} {what}", self.clients.place(client)));
    }

    /// This server's wall-clock time, in milliseconds since 1970.
    fn time_ms(&self) -> i64 {
        self.config.clock_origin_ms.saturating_add_unsigned(self.now.0 / 1000)
    }

    // ---- effects of the Zab core ----

    fn carry_out_all(&mut self) -> Result<(), LogError> {
        while let Some(effect) = self.zab.poll() {
            self.carry_out(effect)?;
        }
        if let Some(invalid) = self.zab.take_invalid_message() {
            self.report_invalid(format!("dropped {invalid}"));
        }
        Ok(())
    }

    fn carry_out(&mut self, effect: Effect) -> Result<(), LogError> {
        match effect {
            Effect::SaveAccepted { epoch } => epochs::save_accepted(&self.disk, epoch)?,
            Effect::SaveCurrent { epoch } => epochs::save_current(&self.disk, epoch)?,
            Effect::Append(run) => {
                while let Some((transaction, bytes)) = self.carried.pop_front() {
                    let zxid = transaction.header.zxid.into();
                    if run.begin() <= zxid && zxid <= run.end() {
                        self.log.append(zxid, bytes)?;
                        self.logged.push_back(transaction);
                    }
                }
            }
            Effect::Truncate { through } => {
                self.log.truncate(through)?;
                self.unread = self.unread.min(through);
                while pop_back_if(&mut self.logged, |last| Zxid::from(last.header.zxid) > through).is_some() {
                }
            }
            Effect::Restore { through } => self.restore(through)?,
            Effect::Flush { through: _, turn } => self.ask_for_flush(turn),
            Effect::Committed { through } => self.apply_through(through)?,
            Effect::Notify { to, notification } => {
                let frame = write_notification(&notification, &self.config.members).into();
                self.outputs.push_back(Output::Notify { to, frame });
            }
            Effect::Connect { to } => self.outputs.push_back(Output::Dial { to }),
            Effect::Send { link, packet } => {
                if let Some(state) = self.links.get_mut(&link) {
                    state.send(packet);
                }
            }
            Effect::Close { link, reason } => {
                self.send_link(link)?;
                if self.drop_link(link)? {
                    self.outputs.push_back(Output::CloseLink { link: LinkId(link.0) });
                    self.report_closed(reason);
                }
            }
            Effect::Lead { epoch } => self.begin_leading(epoch),
            Effect::Follow { epoch: _, leader: _, link } => self.role = Role::Following(link),
            Effect::Unlead { .. } | Effect::Unfollow { .. } => {
                self.role = Role::Looking;
                for client in self.clients.all() {
                    self.close_client(client);
                }
                // The next leader restarts all timeouts.
                self.clients.take_touched();
            }
            Effect::Synced { token } => self.synced(token),
        }
        Ok(())
    }

    fn report_closed(&mut self, reason: Reason) {
        let what = format!("closed a connection to another server: {reason}");
        match reason {
            Reason::RoleChanged | Reason::NotLeading => {}
            Reason::Replaced
            | Reason::Silent
            | Reason::Unacknowledged
            | Reason::OldEpoch
            | Reason::AheadOfLeader => self.report(what),
            Reason::UnknownServer | Reason::Gap | Reason::CannotTruncate | Reason::Unexpected => {
                self.report_invalid(what);
            }
        }
    }

    /// Learners whose log ends before this zxid are sent the tree, because the log would be larger
    /// (`zab/sync/17`).
    fn log_sent_from(&self) -> Zxid {
        let recent = u32::try_from(self.config.recent_max).unwrap_or(u32::MAX);
        let bytes = log_sent_bytes(&self.config, self.snapshot_bytes);
        self.zab.history().before_last(recent).min(self.log.before_last(bytes))
    }

    /// Passes a packet and its transactions to the core.
    fn hand_over(
        &mut self,
        link: Link,
        packet: Packet,
        carried: impl IntoIterator<Item = (Transaction, Bytes)>,
    ) -> Result<(), LogError> {
        self.carried.extend(carried);
        if let Packet::AckEpoch { .. } = packet {
            self.zab.send_log_from(self.log_sent_from());
        }
        self.zab.handle(self.now, ZabInput::Packet { link, packet });
        self.carry_out_all()?;
        self.carried.clear();
        Ok(())
    }
}

/// Returns how many log bytes may be sent to a learner instead of a snapshot of `snapshot_bytes`.
fn log_sent_bytes(config: &Config, snapshot_bytes: u64) -> u64 {
    match config.log_sent_permille {
        None => 0,
        Some(0) => u64::MAX,
        Some(permille) => snapshot_bytes.saturating_mul(permille.into()) / 1000,
    }
}

/// The pause after each snapshot slice, which lets other work run.
const SLICE_PAUSE: Duration = Duration::from_millis(1);
