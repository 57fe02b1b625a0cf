//! The lab's driver for the suite's ensembles: servers, disks, a network and clients. Nothing is random; every message takes the same time.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_ensemble::{
    Config, Flusher, Input, Instant, LinkId, Mode, OpenError, Output, Replica, ServerId,
};
use highwater_lab::{Driver, Lab};
use highwater_log::disk::{Loss, SimulatedDisk};

use super::clients::Clients;
use super::monitor::{Monitor, Sent, view};
use super::network::{Load, Network, Piece, Way};
use crate::scenario::{Kind, Member, Post, State};
use crate::targets::Fault;
use crate::targets::ensemble::Notice;

/// A server without its network.
pub(super) type Node = Replica<SimulatedDisk>;

/// How long a message takes, in microseconds.
const WAY: u64 = 1_000;
/// How long a flush takes.
const FLUSH: u64 = 2_000;
/// The connect timeout for a host that does not respond.
const SILENCE: u64 = 400_000;
/// More steps than this at one instant count as a livelock.
const MOMENT_MAX: u32 = 100_000;

/// This many connections in a row without a fault count as a livelock, which would take minutes to wait out.
const DIALS_MAX: u32 = 1_000;
/// The time of an alarm that is not set.
const NEVER: u64 = u64::MAX;

/// The rules of both cores.
#[cfg(feature = "flaws")]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules {
    pub(super) zab: highwater_core::zab::Rules,
    pub(super) tree: highwater_core::coordination::Rules,
}

/// Without the feature `flaws` the rules are constants.
#[cfg(not(feature = "flaws"))]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules;

/// The servers and everything between them.
pub(super) struct Stage {
    /// Its processes are indexes into `servers`.
    pub(super) lab: Lab<usize, Event, Fault>,
    pub(super) servers: Vec<Server>,
    pub(super) network: Network,
    pub(super) clients: Clients,
    pub(super) monitor: Monitor,
    rules: Rules,
    seed: u64,
    /// Connections made since the last fault.
    dials: u32,
}

/// A server, up or down.
pub(super) struct Server {
    pub(super) name: Member,
    config: Config,
    disk: SimulatedDisk,
    pub(super) node: Option<Box<Node>>,
    /// Its incarnation. Events for an earlier one are dropped.
    pub(super) life: u32,
    /// Its next deadline; `NEVER` while it is down or paused.
    alarm: u64,
    /// Inputs queued while it is paused.
    still: Option<VecDeque<Given>>,
}

/// An input, or a completed flush.
enum Given {
    Input(Input),
    Flush(Flusher<SimulatedDisk>, u64),
}

pub(super) enum Event {
    /// A message or flush arrives.
    Arrives { way: Way, piece: Piece },
    /// A connection attempt times out or is refused.
    Undialled { from: Member, life: u32, to: Member },
    /// A connection is made.
    Dial { from: Member, life: u32, to: Member },
    /// A notification cannot be delivered.
    Unreachable { from: Member, life: u32, to: Member },
    /// Everything queued on a link has been written.
    Drained { server: Member, life: u32, link: LinkId },
    /// A client's frame arrives, or its connection closes.
    FromClient { connection: u64, frame: Option<Bytes> },
    /// A server's bytes arrive at a client, or its connection closes.
    ToClient { connection: u64, bytes: Option<Bytes> },
    /// Clients check their timers.
    Tick,
}

fn alarm(node: &Node) -> u64 {
    node.deadline().map_or(NEVER, |at| at.0)
}

pub(super) fn id(member: Member) -> ServerId {
    ServerId(member.0)
}

pub(super) fn member(id: ServerId) -> Member {
    Member(id.0)
}

impl Driver for Stage {
    type Id = usize;
    type Event = Event;
    type Violation = Fault;

    fn lab(&mut self) -> &mut Lab<usize, Event, Fault> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        let result = self.happen(event);
        self.lab.report(result);
    }

    fn deadline(&self, index: usize) -> Option<Instant> {
        let alarm = self.servers[index].alarm;
        Some(Instant(if alarm > self.lab.now.0 { alarm } else { self.lab.now.0 + 1 }))
    }

    fn wake(&mut self, index: usize) {
        let now = self.lab.now;
        let result = self.call(self.servers[index].name, |node| node.elapse(now));
        self.lab.report(result);
    }
}

impl Stage {
    /// Starts these servers on empty disks, all at once.
    pub(super) fn new(configs: Vec<Config>, rules: Rules, seed: u64) -> Result<Self, Fault> {
        let servers = configs.into_iter().map(|config| {
            let disk = SimulatedDisk::new(seed.wrapping_add(config.id.0.into()));
            Server { name: member(config.id), config, disk, node: None, life: 0, alarm: NEVER, still: None }
        });
        let mut stage = Self {
            lab: Lab::new(seed),
            servers: servers.collect(),
            network: Network::default(),
            clients: Clients::default(),
            monitor: Monitor::default(),
            rules,
            seed,
            dials: 0,
        };
        stage.push(0, Event::Tick);
        stage.servers.sort_by_key(|server| server.name);
        for index in 0..stage.servers.len() {
            stage.lab.start(index);
            stage.start(stage.servers[index].name)?;
        }
        Ok(stage)
    }

    pub(super) fn push(&mut self, micros: u64, event: Event) {
        self.lab.schedule(self.lab.after(micros), event);
    }

    pub(super) fn run_for(&mut self, time: Duration) -> Result<(), Fault> {
        self.run(time, |_| false).map(drop)
    }

    /// Runs until `done` holds or the time is up. Returns whether it holds.
    pub(super) fn run(&mut self, time: Duration, done: impl Fn(&Self) -> bool) -> Result<bool, Fault> {
        let (mut last, mut at_once) = (self.lab.now.0, 0);
        let is_done = self.pass_until(time, |stage| {
            // A timer that is not reset fires again after a microsecond.
            at_once = if stage.lab.now.0 > last + 1 { 0 } else { at_once + 1 };
            last = stage.lab.now.0;
            at_once > MOMENT_MAX || done(stage)
        });
        self.lab.check()?;
        if at_once > MOMENT_MAX {
            return Err(Fault::Violated(format!(
                "more than {MOMENT_MAX} events at one instant, with no end in sight"
            )));
        }
        Ok(is_done)
    }

    fn happen(&mut self, event: Event) -> Result<(), Fault> {
        match event {
            Event::Arrives { way, piece } => self.arrive(way, piece)?,
            Event::Undialled { from, life, to } => {
                self.give(from, life, Given::Input(Input::DialFailed { to: id(to) }))?;
            }
            Event::Dial { from, life, to } => self.dial(from, life, to)?,
            // A server that has started since has received the notification that was kept for it.
            Event::Unreachable { to, .. } if self.is_up(to) => {}
            Event::Unreachable { from, life, to } => {
                self.give(from, life, Given::Input(Input::Unreachable { server: id(to) }))?;
            }
            Event::Drained { server, life, link } => {
                self.give(server, life, Given::Input(Input::LinkDrained { link }))?;
            }
            Event::FromClient { connection, frame } => self.take_from_client(connection, frame)?,
            Event::ToClient { connection, bytes } => self.take_to_client(connection, bytes)?,
            Event::Tick => self.tick(),
        }
        Ok(())
    }

    // ---- servers ----

    pub(super) fn find(&self, node: Member) -> Option<&Server> {
        self.servers.iter().find(|server| server.name.0 == node.0)
    }

    pub(super) fn node(&self, node: Member) -> Option<&Node> {
        self.find(node).filter(|server| server.still.is_none())?.node.as_deref()
    }

    pub(super) fn is_up(&self, node: Member) -> bool {
        self.find(node).is_some_and(|server| server.node.is_some())
    }

    /// The leader, if all servers are up and serving.
    pub(super) fn leader(&self) -> Option<Member> {
        let mut leader = None;
        for server in &self.servers {
            match server.node.as_ref()?.status().mode {
                Mode::Leading | Mode::Standalone => leader = Some(server.name),
                Mode::Looking => return None,
                Mode::Following | Mode::Observing => {}
            }
        }
        leader
    }

    fn server(&mut self, node: Member) -> Result<&mut Server, Fault> {
        self.servers
            .iter_mut()
            .find(|server| server.name.0 == node.0)
            .ok_or_else(|| Fault::Broken(format!("there is no server {node}")))
    }

    pub(super) fn start(&mut self, node: Member) -> Result<(), Fault> {
        let (now, rules, seed) = (self.lab.now, self.rules, self.seed.wrapping_mul(31));
        let server = self.server(node)?;
        if server.node.is_some() {
            return Ok(());
        }
        server.life += 1;
        let seed = seed.wrapping_add(u64::from(server.life) << 8 | u64::from(node.0));
        let (config, disk) = (server.config.clone(), server.disk.clone());
        self.monitor.begin(&config, &disk);
        let opened = open(rules, config, disk, seed, now);
        // A server must be able to open what it wrote itself.
        let refused = |error| Fault::Violated(format!("{node} cannot restart from its own files: {error}"));
        self.server(node)?.node = Some(Box::new(opened.map_err(refused)?));
        let kept = self.network.begins(node);
        self.send_all(kept);
        self.call(node, |_| {})
    }

    /// Kills the process. `loss` determines what its disk loses.
    pub(super) fn end(&mut self, node: Member, loss: Loss) -> Result<(), Fault> {
        let server = self.server(node)?;
        server.node = None;
        server.still = None;
        server.alarm = NEVER;
        server.disk.crash(loss);
        self.monitor.end(node);
        self.dials = 0;
        let last = self.network.ends(node);
        self.send_all(last);
        self.lose_clients_of(node);
        Ok(())
    }

    pub(super) fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        self.end(node, Loss::Everything)?;
        self.monitor.wipe(node);
        let seed = self.seed.wrapping_add(self.lab.now.0);
        self.server(node)?.disk = SimulatedDisk::new(seed);
        self.start(node)
    }

    pub(super) fn pause(&mut self, node: Member) -> Result<(), Fault> {
        let server = self.server(node)?;
        server.still.get_or_insert_default();
        server.alarm = NEVER;
        Ok(())
    }

    pub(super) fn resume(&mut self, node: Member) -> Result<(), Fault> {
        self.monitor.resume(node, self.lab.now.0);
        let server = self.server(node)?;
        let life = server.life;
        server.alarm = server.node.as_deref().map_or(NEVER, alarm);
        for given in server.still.take().into_iter().flatten() {
            self.give(node, life, given)?;
        }
        Ok(())
    }

    /// Passes an input to a server, or queues it while the server is paused.
    fn give(&mut self, node: Member, life: u32, given: Given) -> Result<(), Fault> {
        let now = self.lab.now;
        let server = self.server(node)?;
        if server.life != life || server.node.is_none() {
            return Ok(());
        }
        if let Some(still) = &mut server.still {
            still.push_back(given);
            return Ok(());
        }
        match given {
            Given::Input(input) => {
                self.monitor.input(node, &input, self.lab.now.0);
                self.call(node, |node| node.handle(now, input))
            }
            Given::Flush(flusher, covers) => {
                let flushed = self.monitor.flush(node, flusher, covers);
                self.call(node, |node| node.flushed(now, flushed))
            }
        }
    }

    pub(super) fn give_input(&mut self, node: Member, life: u32, input: Input) -> Result<(), Fault> {
        self.give(node, life, Given::Input(input))
    }

    /// Calls a server, handles its outputs, and runs the monitor.
    fn call(&mut self, node: Member, act: impl FnOnce(&mut Node)) -> Result<(), Fault> {
        let server = self.server(node)?;
        let life = server.life;
        let Some(mut replica) = server.node.take() else { return Ok(()) };
        act(&mut replica);
        while let Some(output) = replica.poll() {
            match output {
                Output::Flush => {
                    if let Some(flusher) = replica.flusher() {
                        let piece =
                            Piece { kind: Kind::Flush, load: Load::Flush(flusher, view(&replica).logged) };
                        self.push(FLUSH, Event::Arrives { way: Way::Disk { node, life }, piece });
                    }
                }
                output => self.carry_out(node, life, output)?,
            }
        }
        let judged = self.monitor.judge(node, &replica, self.lab.now.0);
        let server = self.server(node)?;
        server.alarm = alarm(&replica);
        server.node = Some(replica);
        judged.map_err(Fault::Violated)
    }

    fn carry_out(&mut self, node: Member, life: u32, output: Output) -> Result<(), Fault> {
        match output {
            Output::ClientSend { client, bytes, .. } => {
                self.monitor.sent.push(Sent::Answers(client.0, bytes.clone()));
                self.push(WAY, Event::ToClient { connection: client.0, bytes: Some(bytes) });
            }
            Output::CloseClient { client } => {
                self.monitor.sent.push(Sent::ClientClosed(client.0));
                self.push(WAY, Event::ToClient { connection: client.0, bytes: None });
            }
            Output::Notify { to, frame } => self.notify(node, life, member(to), frame),
            Output::Dial { to } => self.push(WAY, Event::Dial { from: node, life, to: member(to) }),
            Output::LinkSend { link, bytes, report } => {
                let sent = self.network.send(link, &bytes);
                let wrong = |why| Fault::Broken(format!("{node} sends an invalid ZooKeeper packet: {why}"));
                for (way, piece) in sent.map_err(wrong)? {
                    if let Load::Bytes(bytes) = &piece.load {
                        self.monitor.sent.push(Sent::Packets(link, bytes.clone()));
                    }
                    self.push(WAY, Event::Arrives { way, piece });
                }
                if report {
                    self.monitor.sent.push(Sent::Backlog(link));
                    self.push(WAY, Event::Drained { server: node, life, link });
                }
            }
            Output::CloseLink { link } => {
                self.monitor.sent.push(Sent::LinkClosed(link));
                let end = self.network.close(link);
                self.send_all(end);
            }
            Output::Stopped(why) => return Err(Fault::Violated(format!("{node} stops unexpectedly: {why}"))),
            Output::Report(_) | Output::Flush => {}
        }
        Ok(())
    }

    // ---- between servers ----

    fn send_all(&mut self, pieces: impl IntoIterator<Item = (Way, Piece)>) {
        pieces.into_iter().for_each(|(way, piece)| self.push(WAY, Event::Arrives { way, piece }));
    }

    fn notify(&mut self, from: Member, life: u32, to: Member, frame: Bytes) {
        self.monitor.sent.push(Sent::Notification(to, frame.clone()));
        if self.is_up(to) {
            let piece = Piece { kind: Kind::Notification, load: Load::Bytes(frame) };
            return self.push(WAY, Event::Arrives { way: Way::Election { from, to }, piece });
        }
        self.network.keep(from, to, frame);
        self.push(WAY, Event::Unreachable { from, life, to });
    }

    /// Delivers a forged notification.
    pub(super) fn tell(&mut self, notice: &Notice) -> Result<(), Fault> {
        let state: i32 = match notice.state {
            State::Looking => 0,
            State::Following => 1,
            State::Leading => 2,
        };
        // ZooKeeper's election format, in the version without the member list.
        let mut frame = state.to_be_bytes().to_vec();
        for number in [u64::from(notice.leader.0), notice.zxid, notice.round, notice.epoch] {
            frame.extend_from_slice(&number.to_be_bytes());
        }
        frame.extend_from_slice(&1_i32.to_be_bytes());
        let life = self.server(notice.to)?.life;
        self.give_input(notice.to, life, Input::Notification { from: id(notice.from), frame: frame.into() })
    }

    fn dial(&mut self, from: Member, life: u32, to: Member) -> Result<(), Fault> {
        if !self.find(from).is_some_and(|server| server.life == life && server.node.is_some()) {
            return Ok(());
        }
        let is_cut = [(from, to), (to, from)].iter().any(|link| self.network.cut.contains(link));
        if is_cut || !self.is_up(to) {
            let micros = if is_cut { SILENCE } else { WAY };
            self.push(micros, Event::Undialled { from, life, to });
            return Ok(());
        }
        let is_whole =
            self.network.is_clear() && self.servers.iter().all(|server| self.node(server.name).is_some());
        self.dials = if is_whole { self.dials + 1 } else { 0 };
        if self.dials > DIALS_MAX {
            return Err(Fault::Violated(format!(
                "{from} keeps reconnecting to {to}, although nothing fails (zab/liveness/1)"
            )));
        }
        let other = self.server(to)?.life;
        let [own, theirs] = self.network.connect([(from, life), (to, other)]);
        self.give_input(to, other, Input::LinkOpened { link: theirs, dialled: None })?;
        self.give_input(from, life, Input::LinkOpened { link: own, dialled: Some(id(to)) })
    }

    fn arrive(&mut self, way: Way, piece: Piece) -> Result<(), Fault> {
        match self.network.admit(way, piece) {
            Some(piece) => self.hand_over(way, piece),
            None => Ok(()),
        }
    }

    fn hand_over(&mut self, way: Way, piece: Piece) -> Result<(), Fault> {
        if !matches!(piece.kind, Kind::Ping | Kind::Notification | Kind::Other)
            && let Some((from, to)) = self.network.ends_of(way)
        {
            self.monitor.arrives(piece.kind, from, to);
        }
        match (way, piece.load) {
            (Way::Disk { node, life }, Load::Flush(flusher, covers)) => {
                self.give(node, life, Given::Flush(flusher, covers))
            }
            (Way::Election { from, to }, Load::Bytes(frame)) => {
                let life = self.server(to)?.life;
                self.give_input(to, life, Input::Notification { from: id(from), frame })
            }
            (way, load) => {
                let is_end = matches!(load, Load::End);
                let Some((node, life, link)) = self.network.reach(way, is_end) else { return Ok(()) };
                let input = match load {
                    Load::Bytes(bytes) => Input::LinkBytes { link, bytes },
                    _ => Input::LinkClosed { link },
                };
                self.give_input(node, life, input)
            }
        }
    }

    /// Delivers the messages that were queued behind a held one.
    fn go_on(&mut self, way: Way) -> Result<(), Fault> {
        while let Some(piece) = self.network.next(way) {
            self.hand_over(way, piece)?;
        }
        Ok(())
    }

    pub(super) fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.network.cut.remove(&(from, to));
        self.network.ways().into_iter().try_for_each(|way| self.go_on(way))
    }

    /// Delivers a held message. Returns whether there was one.
    pub(super) fn deliver_held(&mut self, post: &Post) -> Result<bool, Fault> {
        let Some((way, piece)) = self.network.release(post) else { return Ok(false) };
        self.hand_over(way, piece)?;
        self.go_on(way)?;
        Ok(true)
    }

    /// Drops a held message, and its connection if it has one. Returns whether there was one.
    pub(super) fn lose_held(&mut self, post: &Post) -> Result<bool, Fault> {
        let Some((way, _)) = self.network.release(post) else { return Ok(false) };
        self.dials = 0;
        for (node, life, link) in self.network.sever(way) {
            self.give_input(node, life, Input::LinkClosed { link })?;
        }
        self.go_on(way)?;
        Ok(true)
    }
}

#[cfg(feature = "flaws")]
fn open(
    rules: Rules,
    config: Config,
    disk: SimulatedDisk,
    seed: u64,
    now: Instant,
) -> Result<Node, OpenError> {
    Replica::open_flawed(rules.zab, rules.tree, config, disk, seed, now)
}

#[cfg(not(feature = "flaws"))]
fn open(_: Rules, config: Config, disk: SimulatedDisk, seed: u64, now: Instant) -> Result<Node, OpenError> {
    Replica::open(config, disk, seed, now)
}
