//! One server: the lab's host of a Zab core, as the search runs it.

use highwater_core::zab::{
    Config, Effect, Input, Link, Notification, Packet, Reason, RoleName, Rules, Timer, Zab,
};
use highwater_core::{ServerId, Zxid};
use highwater_lab::host::{Host, ZabHost};
use highwater_model::zab::state::{History, counter_of, epoch_of, zxid};

use crate::numbering::{NOW, small};

/// A zxid beyond any log. A leader whose log starts here has no transactions to send.
const BEYOND_ALL: Zxid = Zxid { epoch: u32::MAX, counter: u32::MAX };

/// A server. It is always up, because a restart is one step.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    /// The server's index, which a core's hash omits.
    pub(crate) index: u8,
    pub(crate) host: ZabHost<Zxid>,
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
pub(crate) enum Output {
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

/// Packs transactions as the model does.
fn pack(log: &[Zxid]) -> History {
    log.iter().fold(History::default(), |log, txn| log.with(zxid(small(txn.epoch), small(txn.counter))))
}

impl Ensemble {
    /// Returns a server at its first start.
    pub(crate) fn first(&self, index: u8) -> Server {
        let mut server = Server { index, host: ZabHost::default(), proposed: 0 };
        self.open(&mut server);
        self.carry_out(&mut server, &[]);
        server
    }

    /// Starts a server from its disk.
    fn open(&self, server: &mut Server) {
        let mut config = Config::new(id_of(server.index), (0..self.servers).map(id_of).collect());
        config.counter_max = self.counter.into();
        // Round numbers would distinguish otherwise identical states.
        config.round_max = 1;
        server.host.open(config, self.rules, NOW).expect("a host opens what it saved");
        let last = server.host.log.records.last().copied().unwrap_or_default();
        assert_eq!(server.core().history().last(), last, "a log has no gaps");
        server.proposed = 0;
    }

    /// Returns the server after `event`, and its output.
    pub(crate) fn happen(&self, server: &Server, event: Event) -> (Server, Vec<Output>) {
        let mut after = server.clone();
        match event {
            Event::Flushed => assert!(after.host.flush(NOW), "only a pending flush completes"),
            Event::Append => _ = after.host.append(NOW, 1, |zxid| zxid),
            Event::Resign => after.handle(Input::Resign),
            Event::Restart { kept } => {
                after.host.crash(kept.into());
                self.open(&mut after);
            }
            Event::Connected { to } => {
                after.handle(Input::Connected { link: Link(server.index.into()), to: id_of(to) })
            }
            Event::Broken { link } => after.handle(Input::Broken { link: Link(link.into()) }),
        }
        let outputs = self.carry_out(&mut after, &[]);
        (after, outputs)
    }

    /// Returns the server after a packet arrives, and its output.
    pub(crate) fn receive(&self, server: &Server, message: &Message) -> (Server, Vec<Output>) {
        let mut after = server.clone();
        if self.sends_snapshot {
            after.core_mut().send_log_from(BEYOND_ALL);
        }
        after.handle(Input::Packet { link: Link(message.link.into()), packet: message.packet });
        after.core_mut().send_log_from(Zxid::ZERO);
        let unpack = |txn| Zxid { epoch: epoch_of(txn).into(), counter: counter_of(txn).into() };
        let arrived: Vec<Zxid> = match message.packet {
            Packet::Proposals(run) | Packet::Informs(run) => run.zxids().collect(),
            _ => message.state.zxids().map(unpack).collect(),
        };
        let outputs = self.carry_out(&mut after, &arrived);
        (after, outputs)
    }

    /// Delivers a notification to the server and returns its output.
    pub(crate) fn notified(&self, server: &mut Server, from: u8, notification: Notification) -> Vec<Output> {
        server.handle(Input::Notification { from: id_of(from), notification });
        self.carry_out(server, &[])
    }

    /// Fires an election timer.
    pub(crate) fn expire(&self, server: &mut Server, timer: Timer) -> Vec<Output> {
        server.core_mut().expire(NOW, timer);
        self.carry_out(server, &[])
    }

    /// Carries out the core's effects. `arrived` are the transactions of the packet being handled.
    fn carry_out(&self, server: &mut Server, arrived: &[Zxid]) -> Vec<Output> {
        let mut outputs = server.drain(arrived);
        while self.flushes_at_once && server.host.flush(NOW) {
            outputs.extend(server.drain(arrived));
        }
        if !server.leads() {
            server.proposed = 0;
        }
        outputs
    }
}

impl Server {
    pub(crate) fn core(&self) -> &Zab {
        self.host.core.as_ref().expect("a server is always up")
    }

    fn core_mut(&mut self) -> &mut Zab {
        self.host.core.as_mut().expect("a server is always up")
    }

    fn handle(&mut self, input: Input) {
        self.core_mut().handle(NOW, input);
    }

    /// Whether it was elected and has not stepped down since.
    pub(crate) fn leads(&self) -> bool {
        matches!(self.core().role(), RoleName::Elected | RoleName::Leading)
    }

    pub(crate) fn log(&self) -> History {
        pack(&self.host.log.records)
    }

    /// The number of transactions it has.
    pub(crate) fn logged(&self) -> u8 {
        small(self.host.log.records.len())
    }

    /// The number of transactions that survive a crash.
    pub(crate) fn flushed(&self) -> u8 {
        small(self.host.log.flushed)
    }

    /// The number of transactions it has applied.
    pub(crate) fn delivered(&self) -> u8 {
        small(self.host.count_through(self.core().committed()))
    }

    /// Returns the effects that concern other servers. The search sees those for clients in the state.
    fn drain(&mut self, arrived: &[Zxid]) -> Vec<Output> {
        let mut outputs = Vec::new();
        while let Some(effect) = self.host.poll(NOW, arrived) {
            outputs.push(match effect {
                Effect::Notify { to, notification } => Output::Notify { to: index_of(to), notification },
                Effect::Connect { to } => Output::Connect { to: index_of(to) },
                Effect::Send { link, packet } => {
                    if let Packet::LeaderInfo { epoch } = packet {
                        self.proposed = small(epoch);
                    }
                    let is_snapshot = matches!(packet, Packet::Snapshot { .. });
                    let state =
                        if is_snapshot { self.log().prefix(self.delivered()) } else { History::default() };
                    Output::Send(Message { link: small(link.0), packet, state })
                }
                Effect::Close { link, reason } => Output::Close { link: small(link.0), reason },
                _ => continue,
            });
        }
        outputs
    }
}
