//! One server: the production core, its disk, and the driver that applies the core's effects.

use highwater_core::zab::{
    Config, Effect, Epochs, History as Shape, Input, Link, Notification, Packet, Reason, RoleName, Rules,
    Run, Saved, Timer, Zab,
};
use highwater_core::{Instant, ServerId, Zxid};
use highwater_model::zab::state::{History, Zxid as SmallZxid, counter_of, epoch_of, zxid};

/// The clock is frozen. The search decides when a timeout fires.
const NOW: Instant = Instant(0);

/// A zxid beyond any log. A leader whose log starts here has no transactions to send.
const BEYOND_ALL: Zxid = Zxid { epoch: u32::MAX, counter: u32::MAX };

/// A server.
///
/// - `epochs`, and `log` up to `flushed`, are on disk. A crash loses everything else.
/// - The first `snapshot` transactions are in a snapshot. The core knows only where it ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    /// The server's index, which a core's hash omits.
    pub(crate) index: u8,
    pub(crate) core: Zab,
    pub(crate) epochs: Epochs,
    pub(crate) log: History,
    /// The number of transactions that survive a crash.
    pub(crate) flushed: u8,
    pub(crate) snapshot: u8,
    /// The flush in progress.
    pub(crate) flushing: Option<(Zxid, u32)>,
    /// The epoch that a leader has proposed, or 0 until it does.
    pub(crate) proposed: u8,
}

/// A packet on a link. Links are numbered by their learner's index.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Message {
    pub(crate) link: u8,
    pub(crate) packet: Packet,
    /// The contents of the snapshot sent with the packet.
    pub(crate) state: History,
}

/// A server's local events, which exclude packets and elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    /// The flush in progress completes.
    Flushed,
    /// A client's request becomes a transaction.
    Append,
    /// A leader times out.
    Resign,
    /// The process restarts.
    Restart {
        /// The number of transactions that survive, including all flushed ones.
        kept: u8,
    },
    /// The link to its presumed leader is established.
    Connected {
        /// The leader's index.
        to: u8,
    },
    /// A link breaks.
    Broken {
        /// The link's number.
        link: u8,
    },
}

/// Settings shared by every server in a search, and options for the driver.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ensemble {
    pub(crate) servers: u8,
    pub(crate) counter: u8,
    pub(crate) rules: Rules,
    /// Whether flushes complete immediately.
    pub(crate) flushes_at_once: bool,
    /// Whether a leader's log lacks the transactions that a learner is missing.
    pub(crate) sends_snapshot: bool,
}

/// A server's output.
#[derive(Debug)]
pub(crate) enum Said {
    Send(Message),
    Close { link: u8, reason: Reason },
    Connect { to: u8 },
    Notify { to: u8, notification: Notification },
}

impl Event {
    /// A small positive number that identifies the event.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::Flushed => 1,
            Self::Append => 2,
            Self::Resign => 3,
            Self::Restart { kept } => 16 + u64::from(kept),
            Self::Connected { to } => 32 + u64::from(to),
            Self::Broken { link } => 48 + u64::from(link),
        }
    }
}

/// The id of the server with this index.
pub(crate) fn id_of(index: u8) -> ServerId {
    ServerId(index + 1)
}

/// The index of the server with this id.
pub(crate) fn index_of(id: ServerId) -> u8 {
    id.0 - 1
}

/// Narrows an epoch to the model's type.
pub(crate) fn small_epoch(epoch: u32) -> u8 {
    u8::try_from(epoch).expect("epochs are bounded")
}

/// Narrows a zxid to the model's type.
pub(crate) fn small(large: Zxid) -> SmallZxid {
    zxid(small_epoch(large.epoch), u8::try_from(large.counter).expect("counters are bounded"))
}

fn large(small: SmallZxid) -> Zxid {
    Zxid { epoch: epoch_of(small).into(), counter: counter_of(small).into() }
}

/// Counts the transactions in `log` up to and including `through`.
fn count_through(log: History, through: Zxid) -> u8 {
    log.truncated(small(through)).len()
}

impl Ensemble {
    /// Returns a server at its first start.
    pub(crate) fn first(&self, index: u8) -> Server {
        self.open(index, Epochs::default(), History::default(), 0).0
    }

    /// Starts a server from its disk.
    fn open(&self, index: u8, epochs: Epochs, log: History, snapshot: u8) -> (Server, Vec<Said>) {
        let mut config = Config::new(id_of(index), (0..self.servers).map(id_of).collect());
        config.counter_max = self.counter.into();
        // Round numbers would distinguish otherwise identical states.
        config.round_max = 1;
        let base = large(log.prefix(snapshot).last());
        let mut shape = Shape::empty_from(base);
        for zxid in log.zxids().skip(snapshot.into()) {
            shape.append(Run::one(large(zxid))).expect("a log has no gaps");
        }
        shape.flush_to(shape.last());
        let saved = Saved { epochs, history: shape, committed: base };
        let core = Zab::open(config, self.rules, saved, NOW).expect("what a driver saved can be opened");
        let flushed = log.len();
        let mut server = Server { index, core, epochs, log, flushed, snapshot, flushing: None, proposed: 0 };
        let said = self.carry_out(&mut server, History::default());
        (server, said)
    }

    /// Returns the server after `event`, and its output.
    pub(crate) fn happen(&self, server: &Server, event: Event) -> (Server, Vec<Said>) {
        let mut after = server.clone();
        match event {
            Event::Flushed => assert!(after.flush(), "only a flush that was begun is done"),
            Event::Append => {
                if let Ok(run) = after.core.append(NOW, 1) {
                    after.append(run);
                }
            }
            Event::Resign => after.core.handle(NOW, Input::Resign),
            Event::Restart { kept } => {
                return self.open(server.index, server.epochs, server.log.prefix(kept), server.snapshot);
            }
            Event::Connected { to } => {
                after.core.handle(NOW, Input::Connected { link: Link(server.index.into()), to: id_of(to) });
            }
            Event::Broken { link } => after.core.handle(NOW, Input::Broken { link: Link(link.into()) }),
        }
        let said = self.carry_out(&mut after, History::default());
        (after, said)
    }

    /// Returns the server after a packet arrives, and its output.
    pub(crate) fn hear(&self, server: &Server, message: &Message) -> (Server, Vec<Said>) {
        let mut after = server.clone();
        if self.sends_snapshot {
            after.core.send_log_from(BEYOND_ALL);
        }
        let link = Link(message.link.into());
        after.core.handle(NOW, Input::Packet { link, packet: message.packet });
        after.core.send_log_from(Zxid::ZERO);
        let said = self.carry_out(&mut after, message.state);
        (after, said)
    }

    /// Delivers a notification to the server and returns its output.
    pub(crate) fn notified(&self, server: &mut Server, from: u8, notification: Notification) -> Vec<Said> {
        server.core.handle(NOW, Input::Notification { from: id_of(from), notification });
        self.carry_out(server, History::default())
    }

    /// Fires an election timer.
    pub(crate) fn expire(&self, server: &mut Server, timer: Timer) -> Vec<Said> {
        server.core.expire(NOW, timer);
        self.carry_out(server, History::default())
    }

    /// Applies the core's effects. `arrived` is the snapshot that came with the packet being handled.
    fn carry_out(&self, server: &mut Server, arrived: History) -> Vec<Said> {
        let mut said = server.carry_out(arrived);
        while self.flushes_at_once && server.flush() {
            said.extend(server.carry_out(arrived));
        }
        if !server.leads() {
            server.proposed = 0;
        }
        said
    }
}

impl Server {
    /// Whether it was elected and has not stepped down since.
    pub(crate) fn leads(&self) -> bool {
        matches!(self.core.role(), RoleName::Elected | RoleName::Leading)
    }

    /// The number of transactions it has applied.
    pub(crate) fn delivered(&self) -> u8 {
        count_through(self.log, self.core.committed())
    }

    fn append(&mut self, run: Run) {
        for zxid in run.zxids() {
            self.log = self.log.with(small(zxid));
        }
    }

    /// Completes the flush in progress, if there is one.
    fn flush(&mut self) -> bool {
        let Some((through, turn)) = self.flushing.take() else { return false };
        self.flushed = self.flushed.max(count_through(self.log, through));
        self.core.handle(NOW, Input::Flushed { through, turn });
        true
    }

    fn carry_out(&mut self, arrived: History) -> Vec<Said> {
        let mut said = Vec::new();
        while let Some(effect) = self.core.poll() {
            match effect {
                Effect::SaveAccepted { epoch } => self.epochs.accepted = epoch,
                Effect::SaveCurrent { epoch } => self.epochs.current = epoch,
                Effect::Append(run) => self.append(run),
                Effect::Truncate { through } => {
                    self.log = self.log.truncated(small(through));
                    self.flushed = self.flushed.min(self.log.len());
                    self.flushing = None;
                }
                Effect::Restore { .. } => {
                    self.log = arrived;
                    (self.flushed, self.snapshot, self.flushing) = (arrived.len(), arrived.len(), None);
                }
                Effect::Flush { through, turn } => self.flushing = Some((through, turn)),
                Effect::Notify { to, notification } => {
                    said.push(Said::Notify { to: index_of(to), notification });
                }
                Effect::Connect { to } => said.push(Said::Connect { to: index_of(to) }),
                Effect::Send { link, packet } => {
                    if let Packet::LeaderInfo { epoch } = packet {
                        self.proposed = small_epoch(epoch);
                    }
                    let is_snapshot = matches!(packet, Packet::Snapshot { .. });
                    let state =
                        if is_snapshot { self.log.prefix(self.delivered()) } else { History::default() };
                    said.push(Said::Send(Message { link: number(link), packet, state }));
                }
                Effect::Close { link, reason } => said.push(Said::Close { link: number(link), reason }),
                // These only matter to clients. The search observes them directly.
                Effect::Committed { .. }
                | Effect::Lead { .. }
                | Effect::Unlead { .. }
                | Effect::Follow { .. }
                | Effect::Unfollow { .. }
                | Effect::Synced { .. } => {}
            }
        }
        said
    }
}

fn number(link: Link) -> u8 {
    u8::try_from(link.0).expect("links are numbered by their learners")
}
