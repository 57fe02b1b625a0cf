//! A server of an ensemble without its network and without a clock.
//!
//! | part | does |
//! |---|---|
//! | here | the interface; what the Zab core wants, done in order |
//! | `open` | recovery: the latest snapshot, what is in the log after it, the epochs |
//! | `clients` | connections of clients, and who waits for what |
//! | `sessions` | how a client gets its session, and goes on with it |
//! | `requests` | what clients ask: answered here, or made a transaction by the leader |
//! | `applying` | committed transactions: into the tree, answers, watches |
//! | `leading` | what a leader makes of requests, and when sessions end |
//! | `links` | streams between a learner and its leader |
//! | `snapshots` | taken in slices, sent, received |
//! | `flushes` | files made durable on other threads |

mod applying;
mod clients;
mod flushes;
mod leading;
mod links;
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
use self::snapshots::{Restoring, Taking};
use crate::config::Config;
use crate::files::{TransactionLog, epochs};
use crate::message::{ClientId, Input, LinkId, Mode, Output, Status};
use crate::pop_back_if;
use crate::wire::{read_notification, write_notification};

pub use self::flushes::{Flushed, Flusher};

/// A server: the Zab core and the tree over a log and snapshots on a disk.
///
/// Inputs and the time go in ([`Replica::handle`], [`Replica::elapse`]); what is wanted comes out of [`Replica::poll`], which has to be called until
/// there is nothing left. What comes between two polls is written to the log at once, and goes through one flush: so a driver that is busy hands in
/// many inputs before it polls.
///
/// - The tree is what the transactions up to the last applied one add up to; these are committed.
/// - What a client is told is in the tree already, and is durable on a majority.
/// - Clients are served only between the establishment of an epoch and its end as this server sees it; then all are disconnected.
/// - After [`Output::Stopped`] nothing happens any more.
#[derive(Debug)]
pub struct Replica<D: Disk> {
    config: Config,
    /// The number of the members' text.
    members_version: i64,
    disk: D,
    settings: Settings,
    zab: Zab,
    log: TransactionLog<D>,
    database: Database,
    session_ids: SessionIds,
    role: Role,
    /// The beginning of the epoch that it led last, since it started.
    led: Zxid,
    now: Instant,
    /// Transactions that came with the packet that the core is handling.
    carried: VecDeque<(Transaction, Bytes)>,
    /// What is in the log and not in the tree: all after `unread`.
    logged: VecDeque<Transaction>,
    /// What is in the log up to here and not in the tree has to be read.
    unread: Zxid,
    clients: Clients,
    links: BTreeMap<Link, LinkState<D>>,
    flushes: Flushes<D>,
    taking: Option<Taking<D>>,
    restoring: Option<Restoring<D>>,
    /// Transactions applied since the last snapshot was begun.
    since_snapshot: u32,
    /// So many call for the next.
    snapshot_after: u32,
    /// How many bytes the last snapshot has.
    snapshot_bytes: u64,
    outputs: VecDeque<Output>,
    /// Whether something has happened since the last [`Replica::say`].
    has_news: bool,
    /// Bodies of answers are made here.
    scratch: Vec<u8>,
    stopped: bool,
}

/// What a server is to its clients.
#[derive(Debug)]
enum Role {
    /// Nobody is served.
    Looking,
    /// Transactions are made here.
    Leading(Box<Leading>),
    /// Transactions are asked for there.
    Following(Link),
}

impl<D: Disk> Replica<D> {
    /// Takes an input.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.step(now, |replica| replica.take(input));
    }

    /// Lets time pass: what is due is done.
    pub fn elapse(&mut self, now: Instant) {
        self.step(now, |replica| {
            replica.zab.elapse(now);
            replica.carry_out_all()?;
            replica.expire_sessions();
            replica.continue_snapshot()
        });
    }

    /// When [`Replica::elapse`] has something to do, at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        let leading = match &self.role {
            Role::Leading(leading) => leading.deadline(&self.database),
            _ => None,
        };
        let deadlines = [self.zab.deadline(), leading, self.taking.as_ref().map(Taking::deadline)];
        deadlines.into_iter().flatten().min().filter(|_| !self.stopped)
    }

    /// The next that is wanted.
    pub fn poll(&mut self) -> Option<Output> {
        if self.outputs.is_empty() && std::mem::take(&mut self.has_news) {
            self.attempt(Self::say);
        }
        self.outputs.pop_front()
    }

    /// Does a flush that was asked for, here.
    pub fn flush(&mut self, now: Instant) {
        if let Some(flusher) = self.flusher() {
            self.flushed(now, flusher.run());
        }
    }

    /// What does a flush that was asked for on another thread; `None` if it is superfluous by now. To be called once for each [`Output::Flush`]; two
    /// may be under way at a time. What comes of it belongs into [`Replica::flushed`].
    pub fn flusher(&mut self) -> Option<Flusher<D>> {
        let mut flusher = None;
        self.step(self.now, |replica| {
            flusher = replica.next_flusher()?;
            Ok(())
        });
        flusher
    }

    /// A flush has been done on another thread.
    pub fn flushed(&mut self, now: Instant, flushed: Flushed) {
        self.step(now, |replica| replica.take_flushed(flushed));
    }

    /// How the server stands.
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

    /// The tree, the sessions and the watches, to be looked at. Watches are known by the numbers of connections.
    pub fn database(&self) -> &Database {
        &self.database
    }

    /// The Zab core, to be looked at.
    pub fn zab(&self) -> &Zab {
        &self.zab
    }

    /// The session of a client, once it has one, and its time-out in milliseconds.
    pub fn session(&self, client: ClientId) -> Option<(i64, i32)> {
        self.clients.session(client)
    }

    // ---- steps ----

    fn step(&mut self, now: Instant, act: impl FnOnce(&mut Self) -> Result<(), LogError>) {
        self.now = now;
        self.has_news = true;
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
            // What it had not said yet is not said.
            self.outputs.clear();
            self.outputs.push_back(Output::Stopped(error.to_string()));
            self.stopped = true;
        }
    }

    /// Does what is done once for many inputs: transactions are appended together, and each connection gets one piece.
    fn say(&mut self) -> Result<(), LogError> {
        self.append_prepared()?;
        self.begin_snapshot_if_due()?;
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
                Err(found) => self.report(format!("dropped a notification from server {}: {found}", from.0)),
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

    /// Reports what a client did that it may not do.
    fn report_of(&mut self, client: ClientId, what: impl std::fmt::Display) {
        self.report(format!("a client at {} {what}", self.clients.place(client)));
    }

    /// Milliseconds since 1970, as far as this server knows.
    fn time_ms(&self) -> i64 {
        self.config.clock_origin_ms.saturating_add_unsigned(self.now.0 / 1000)
    }

    // ---- what the Zab core wants ----

    fn carry_out_all(&mut self) -> Result<(), LogError> {
        while let Some(effect) = self.zab.poll() {
            self.carry_out(effect)?;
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
                    if !matches!(reason, Reason::RoleChanged | Reason::NotLeading) {
                        self.report(format!("closed a connection to another server: {reason}"));
                    }
                }
            }
            Effect::Lead { epoch } => self.begin_leading(epoch),
            Effect::Follow { epoch: _, leader: _, link } => self.role = Role::Following(link),
            Effect::Unlead { .. } | Effect::Unfollow { .. } => {
                self.role = Role::Looking;
                for client in self.clients.all() {
                    self.close_client(client);
                }
            }
            Effect::Synced { token } => self.synced(token),
        }
        Ok(())
    }

    /// Learners that end before this are sent the tree: the log would be longer (`zab/sync/17`).
    fn log_sent_from(&self) -> Zxid {
        let recent = u32::try_from(self.config.recent_max).unwrap_or(u32::MAX);
        let bytes = log_sent_bytes(&self.config, self.snapshot_bytes);
        self.zab.history().before_last(recent).min(self.log.before_last(bytes))
    }

    /// A packet for the core, with the transactions in it.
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

/// So many bytes of the log are sent to a learner rather than a snapshot of `snapshot_bytes`.
fn log_sent_bytes(config: &Config, snapshot_bytes: u64) -> u64 {
    match config.log_sent_permille {
        None => 0,
        Some(0) => u64::MAX,
        Some(permille) => snapshot_bytes.saturating_mul(permille.into()) / 1000,
    }
}

/// After each piece of a snapshot others have their turn for so long.
const SLICE_PAUSE: Duration = Duration::from_millis(1);
