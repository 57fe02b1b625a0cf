//! Servers as they ship, disks, a network and clients, in virtual time. Nothing here is left to chance: every way takes the same time.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_ensemble::{
    Config, Flusher, Input, Instant, LinkId, Mode, OpenError, Output, Replica, ServerId,
};
use highwater_log::disk::{Loss, SimulatedDisk};

use super::clients::Clients;
use super::monitor::{Monitor, Sent, view};
use super::network::{Load, Network, Piece, Way};
use crate::scenario::{Kind, Member, Post, State};
use crate::target::Fault;
use crate::target::ensemble::Notice;

/// A server without its network.
pub(super) type Node = Replica<SimulatedDisk>;

/// How long it takes from one to another, in microseconds.
const WAY: u64 = 1_000;
/// How long a flush takes.
const FLUSH: u64 = 2_000;
/// How long it takes until who connects to a host that does not answer gives up.
const SILENCE: u64 = 400_000;
/// So many things happen at one moment at most: more are a loop without end.
const MOMENT_MAX: u32 = 100_000;

/// So many connections in a row without any fault are a livelock, which would take minutes to wait out.
const DIALS_MAX: u32 = 1_000;
/// The time of what does not happen.
const NEVER: u64 = u64::MAX;

/// The rules of both cores.
#[cfg(feature = "flaws")]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules {
    pub(super) zab: highwater_core::zab::Rules,
    pub(super) tree: highwater_core::coordination::Rules,
}

/// In what ships they are constants.
#[cfg(not(feature = "flaws"))]
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules;

/// Servers and all that is between them.
pub(super) struct Stage {
    pub(super) now: u64,
    pub(super) servers: Vec<Server>,
    pub(super) network: Network,
    pub(super) clients: Clients,
    pub(super) monitor: Monitor,
    rules: Rules,
    /// The latest first.
    events: Vec<(u64, Event)>,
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
    /// Counts starts: what was meant for an earlier one comes to nothing.
    pub(super) life: u32,
    /// When it wants to be woken, as of its last step; `NEVER` while it is down or stands still.
    alarm: u64,
    /// What waits for a server that stands still.
    still: Option<VecDeque<Given>>,
}

/// What comes to a server.
enum Given {
    Input(Input),
    Flush(Flusher<SimulatedDisk>, u64),
}

pub(super) enum Event {
    /// Something comes to the end of its way.
    Arrives { way: Way, piece: Piece },
    /// Who was dialled does not answer, or refuses.
    Undialled { from: Member, life: u32, to: Member },
    /// A connection is made.
    Dial { from: Member, life: u32, to: Member },
    /// A notification cannot be delivered.
    Unreachable { from: Member, life: u32, to: Member },
    /// All that was given to a link is written.
    Drained { server: Member, life: u32, link: LinkId },
    /// Bytes of a client come to a server, or the end of its connection.
    FromClient { connection: u64, frame: Option<Bytes> },
    /// The same the other way.
    ToClient { connection: u64, bytes: Option<Bytes> },
    /// A client looks what it has to do.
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

impl Stage {
    /// Starts these servers on blank disks, all at once.
    pub(super) fn new(configs: Vec<Config>, rules: Rules, seed: u64) -> Result<Self, Fault> {
        let servers = configs.into_iter().map(|config| {
            let disk = SimulatedDisk::new(seed.wrapping_add(config.id.0.into()));
            Server { name: member(config.id), config, disk, node: None, life: 0, alarm: NEVER, still: None }
        });
        let mut stage = Self {
            now: 0,
            servers: servers.collect(),
            network: Network::default(),
            clients: Clients::default(),
            monitor: Monitor::default(),
            rules,
            events: Vec::new(),
            seed,
            dials: 0,
        };
        stage.push(0, Event::Tick);
        stage.servers.sort_by_key(|server| server.name);
        for node in stage.servers.iter().map(|server| server.name).collect::<Vec<_>>() {
            stage.start(node)?;
        }
        Ok(stage)
    }

    pub(super) fn push(&mut self, micros: u64, event: Event) {
        let due = self.now + micros;
        let place = self.events.iter().position(|(other, _)| *other <= due);
        self.events.insert(place.unwrap_or(self.events.len()), (due, event));
    }

    /// Lets time pass.
    pub(super) fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        self.run(time, |_| false).map(drop)
    }

    /// Lets time pass until it is so, or the time is up. Whether it is so.
    pub(super) fn run(&mut self, time: Duration, is_so: impl Fn(&Self) -> bool) -> Result<bool, Fault> {
        let end = self.now + u64::try_from(time.as_micros()).unwrap_or(u64::MAX / 2);
        let mut at_once = 0;
        while !is_so(self) {
            let (mut alarm, mut sleeper) = (NEVER, Member(0));
            for server in &self.servers {
                let at = if server.alarm > self.now { server.alarm } else { self.now + 1 };
                if at < alarm {
                    (alarm, sleeper) = (at, server.name);
                }
            }
            let event = self.events.last().map_or(NEVER, |(due, _)| *due);
            let next = alarm.min(event);
            if next > end {
                self.now = end;
                return Ok(false);
            }
            // A timer that is not set anew comes again after a microsecond.
            at_once = if next > self.now + 1 { 0 } else { at_once + 1 };
            if at_once > MOMENT_MAX {
                let found = format!("{MOMENT_MAX} things that happen at one moment, and no end of it");
                return Err(Fault::Violated(found));
            }
            self.now = self.now.max(next);
            if alarm < event {
                let now = Instant(self.now);
                self.step(sleeper, |node| node.elapse(now))?;
            } else if let Some((_, event)) = self.events.pop() {
                self.happen(event)?;
            }
        }
        Ok(true)
    }

    fn happen(&mut self, event: Event) -> Result<(), Fault> {
        match event {
            Event::Arrives { way, piece } => self.arrive(way, piece)?,
            Event::Undialled { from, life, to } => {
                self.give(from, life, Given::Input(Input::DialFailed { to: id(to) }))?;
            }
            Event::Dial { from, life, to } => self.dial(from, life, to)?,
            // Who is up by now was reached by what was kept for it.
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

    /// Whether all that run serve, and who leads.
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
        let (now, rules, seed) = (Instant(self.now), self.rules, self.seed.wrapping_mul(31));
        let server = self.server(node)?;
        if server.node.is_some() {
            return Ok(());
        }
        server.life += 1;
        let seed = seed.wrapping_add(u64::from(server.life) << 8 | u64::from(node.0));
        let (config, disk) = (server.config.clone(), server.disk.clone());
        self.monitor.begin(&config, &disk);
        let opened = open(rules, config, disk, seed, now);
        // A server that does not start over what it wrote itself is broken by its own doing.
        let refused = |error| Fault::Violated(format!("{node} does not start over what it wrote: {error}"));
        self.server(node)?.node = Some(Box::new(opened.map_err(refused)?));
        let kept = self.network.begins(node);
        self.send_all(kept);
        self.step(node, |_| {})
    }

    /// The process ends; of a machine that fails, what was not flushed is lost.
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
        let seed = self.seed.wrapping_add(self.now);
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
        self.monitor.resume(node, self.now);
        let server = self.server(node)?;
        let life = server.life;
        server.alarm = server.node.as_deref().map_or(NEVER, alarm);
        for given in server.still.take().into_iter().flatten() {
            self.give(node, life, given)?;
        }
        Ok(())
    }

    /// Hands something to a server, once it does not stand still.
    fn give(&mut self, node: Member, life: u32, given: Given) -> Result<(), Fault> {
        let now = Instant(self.now);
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
                self.monitor.input(node, &input, self.now);
                self.step(node, |node| node.handle(now, input))
            }
            Given::Flush(flusher, covers) => {
                let flushed = self.monitor.flush(node, flusher, covers);
                self.step(node, |node| node.flushed(now, flushed))
            }
        }
    }

    pub(super) fn give_input(&mut self, node: Member, life: u32, input: Input) -> Result<(), Fault> {
        self.give(node, life, Given::Input(input))
    }

    /// Lets a server do something, and carries out what it wants.
    fn step(&mut self, node: Member, act: impl FnOnce(&mut Node)) -> Result<(), Fault> {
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
        let judged = self.monitor.judge(node, &replica, self.now);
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
                let wrong =
                    |why| Fault::Broken(format!("{node} sends what is no packet of ZooKeeper's: {why}"));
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
            Output::Stopped(why) => return Err(Fault::Violated(format!("{node} stops by itself: {why}"))),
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

    /// A server is told what another never said.
    pub(super) fn tell(&mut self, notice: &Notice) -> Result<(), Fault> {
        let state: i32 = match notice.state {
            State::Looking => 0,
            State::Following => 1,
            State::Leading => 2,
        };
        // As ZooKeeper has it on the port of the election, of the version without the ensemble's members.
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
                "{from} connects to {to} again and again, although nothing fails (zab/liveness/1)"
            )));
        }
        let other = self.server(to)?.life;
        let [own, theirs] = self.network.connect([(from, life), (to, other)]);
        self.give_input(to, other, Input::LinkOpened { link: theirs, dialled: None })?;
        self.give_input(from, life, Input::LinkOpened { link: own, dialled: Some(id(to)) })
    }

    fn arrive(&mut self, way: Way, piece: Piece) -> Result<(), Fault> {
        match self.network.admit(way, piece) {
            Some(piece) => self.deliver(way, piece),
            None => Ok(()),
        }
    }

    fn deliver(&mut self, way: Way, piece: Piece) -> Result<(), Fault> {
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

    /// Lets what waited behind something go on.
    fn go_on(&mut self, way: Way) -> Result<(), Fault> {
        while let Some(piece) = self.network.next(way) {
            self.deliver(way, piece)?;
        }
        Ok(())
    }

    pub(super) fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.network.cut.remove(&(from, to));
        self.network.ways().into_iter().try_for_each(|way| self.go_on(way))
    }

    /// What is held back arrives. Whether there was any.
    pub(super) fn deliver_held(&mut self, post: &Post) -> Result<bool, Fault> {
        let Some((way, piece)) = self.network.release(post) else { return Ok(false) };
        self.deliver(way, piece)?;
        self.go_on(way)?;
        Ok(true)
    }

    /// What is held back is lost; a packet, with its connection. Whether there was any.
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
