//! The lab's driver for the suite's ensembles: servers, disks, a network and clients. Nothing is random; every message takes the same time.

use std::time::Duration;

use bytes::Bytes;
use highwater_ensemble::{Config, Flusher, Input, Instant, Mode, OpenError, Output, Replica, ServerId};
use highwater_lab::{Driver, Lab};
use highwater_log::disk::{Loss, SimulatedDisk};

use super::clients::Clients;
use super::monitor::{Monitor, Sent, view};
use super::network::{Channel, Load, Network, Piece};
use crate::checks::zab::liveness::Connect;
use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::scenario::{Kind, Member, MessageSelector, State};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::ensemble::Notice;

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
    pub(super) lab: Lab<Member, Event, Fault>,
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
    /// Its next deadline, as of its last step.
    alarm: Option<Instant>,
}

/// A `life` is an incarnation of a server. Events for an earlier one are dropped.
pub(super) enum Event {
    /// A message or flush arrives.
    Arrives { way: Channel, piece: Piece },
    /// A server gets an input.
    Input { node: Member, life: u32, input: Input },
    /// A server's flush completes. The number is the log end at the time it began.
    Flushed { node: Member, life: u32, flusher: Flusher<SimulatedDisk>, covers: u64 },
    /// A connection is made.
    Dial { from: Member, life: u32, to: Member },
    /// A notification cannot be delivered.
    Unreachable { from: Member, life: u32, to: Member },
    /// A client's frame arrives, or its connection closes.
    FromClient { connection: u64, frame: Option<Bytes> },
    /// A server's bytes arrive at a client, or its connection closes.
    ToClient { connection: u64, bytes: Option<Bytes> },
    /// Clients check their timers.
    Tick,
}

pub(super) fn id(member: Member) -> ServerId {
    ServerId(member.0)
}

pub(super) fn member(id: ServerId) -> Member {
    Member(id.0)
}

impl Driver for Stage {
    type Id = Member;
    type Event = Event;
    type Violation = Fault;

    fn lab(&mut self) -> &mut Lab<Member, Event, Fault> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        let result = self.happen(event);
        self.lab.report(result);
    }

    fn deadline(&self, node: Member) -> Option<Instant> {
        let alarm = self.find(node)?.alarm?;
        Some(if alarm.0 > self.lab.now.0 { alarm } else { self.lab.after(1) })
    }

    fn wake(&mut self, node: Member) {
        let now = self.lab.now;
        let result = self.call(node, |node| node.elapse(now));
        self.lab.report(result);
    }
}

impl Stage {
    /// Starts these servers on empty disks, all at once.
    pub(super) fn new(configs: Vec<Config>, rules: Rules, seed: u64) -> Result<Self, Fault> {
        let servers = configs.into_iter().map(|config| {
            let disk = SimulatedDisk::new(seed.wrapping_add(config.id.0.into()));
            Server { name: member(config.id), config, disk, node: None, alarm: None }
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
            stage.start(stage.servers[index].name)?;
        }
        Ok(stage)
    }

    pub(super) fn push(&mut self, micros: u64, event: Event) {
        self.lab.schedule_in(micros, event);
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
        let now = self.lab.now;
        match event {
            Event::Arrives { way, piece } => self.arrive(way, piece)?,
            Event::Input { node, life, .. } | Event::Flushed { node, life, .. }
                if !self.lab.lives(node, life) => {}
            Event::Input { node, .. } | Event::Flushed { node, .. } if self.lab.is_paused(node) => {
                // The lab keeps the event until the node resumes.
                self.lab.admit(node, event);
            }
            Event::Input { node, input, .. } => {
                self.monitor.input(node, &input, now.0);
                self.call(node, |node| node.handle(now, input))?;
            }
            Event::Flushed { node, flusher, covers, .. } => {
                let flushed = self.monitor.flush(node, flusher, covers);
                self.call(node, |node| node.flushed(now, flushed))?;
            }
            Event::Dial { from, life, to } => self.dial(from, life, to)?,
            // A server that has started since has received the notification that was kept for it.
            Event::Unreachable { to, .. } if self.is_up(to) => {}
            Event::Unreachable { from, life, to } => {
                self.give_input(from, life, Input::Unreachable { server: id(to) })?
            }
            Event::FromClient { connection, frame } => self.take_from_client(connection, frame)?,
            Event::ToClient { connection, bytes } => self.take_to_client(connection, bytes)?,
            Event::Tick => self.tick(),
        }
        Ok(())
    }

    // ---- servers ----

    fn find(&self, node: Member) -> Option<&Server> {
        self.servers.iter().find(|server| server.name.0 == node.0)
    }

    pub(super) fn node(&self, node: Member) -> Option<&Node> {
        self.find(node)?.node.as_deref().filter(|_| !self.lab.is_paused(node))
    }

    pub(super) fn is_up(&self, node: Member) -> bool {
        self.lab.is_up(node)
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
        if self.is_up(node) {
            return Ok(());
        }
        let (config, disk) = self.server(node).map(|server| (server.config.clone(), server.disk.clone()))?;
        self.lab.start(node);
        let life = u64::from(self.lab.incarnation(node));
        let seed = self.seed.wrapping_mul(31).wrapping_add(life << 8 | u64::from(node.0));
        self.monitor.begin(&config, &disk);
        let opened = open(self.rules, config, disk, seed, self.lab.now);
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
        server.disk.crash(loss);
        self.lab.crash(node);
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
        self.server(node)?;
        self.lab.suspend(node);
        Ok(())
    }

    pub(super) fn resume(&mut self, node: Member) -> Result<(), Fault> {
        self.monitor.resume(node, self.lab.now.0);
        self.server(node)?;
        self.lab.resume(node).into_iter().try_for_each(|event| self.happen(event))
    }

    /// Passes an input to a server, or queues it while the server is paused.
    pub(super) fn give_input(&mut self, node: Member, life: u32, input: Input) -> Result<(), Fault> {
        self.happen(Event::Input { node, life, input })
    }

    /// Calls a server, handles its outputs, and runs the monitor.
    fn call(&mut self, node: Member, act: impl FnOnce(&mut Node)) -> Result<(), Fault> {
        let life = self.lab.incarnation(node);
        let Some(mut replica) = self.server(node)?.node.take() else { return Ok(()) };
        act(&mut replica);
        while let Some(output) = replica.poll() {
            match output {
                Output::Flush => {
                    if let Some(flusher) = replica.flusher() {
                        let piece =
                            Piece { kind: Kind::Flush, load: Load::Flush(flusher, view(&replica).logged) };
                        self.push(FLUSH, Event::Arrives { way: Channel::Disk { node, life }, piece });
                    }
                }
                output => self.carry_out(node, life, output)?,
            }
        }
        let checked = self.monitor.check(node, &replica, self.lab.now.0);
        let server = self.server(node)?;
        server.alarm = replica.deadline();
        server.node = Some(replica);
        checked.map_err(Fault::Violated)
    }

    fn carry_out(&mut self, node: Member, life: u32, output: Output) -> Result<(), Fault> {
        match output {
            Output::ClientSend { client, bytes, .. } => {
                self.monitor.sent.push(Sent::Responses(client.0, bytes.clone()));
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
                    self.push(WAY, Event::Input { node, life, input: Input::LinkDrained { link } });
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

    fn send_all(&mut self, pieces: impl IntoIterator<Item = (Channel, Piece)>) {
        pieces.into_iter().for_each(|(way, piece)| self.push(WAY, Event::Arrives { way, piece }));
    }

    fn notify(&mut self, from: Member, life: u32, to: Member, frame: Bytes) {
        self.monitor.sent.push(Sent::Notification(to, frame.clone()));
        if self.is_up(to) {
            let piece = Piece { kind: Kind::Notification, load: Load::Bytes(frame) };
            return self.push(WAY, Event::Arrives { way: Channel::Election { from, to }, piece });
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
        self.server(notice.to)?;
        let life = self.lab.incarnation(notice.to);
        self.give_input(notice.to, life, Input::Notification { from: id(notice.from), frame: frame.into() })
    }

    fn dial(&mut self, from: Member, life: u32, to: Member) -> Result<(), Fault> {
        if !self.lab.lives(from, life) {
            return Ok(());
        }
        let is_cut = !self.lab.reaches(from, to) || !self.lab.reaches(to, from);
        if is_cut || !self.is_up(to) {
            let micros = if is_cut { SILENCE } else { WAY };
            self.push(micros, Event::Input { node: from, life, input: Input::DialFailed { to: id(to) } });
            return Ok(());
        }
        let all_run = self.servers.iter().all(|server| self.node(server.name).is_some());
        let is_whole = all_run && self.lab.cuts.is_empty() && self.network.is_clear();
        self.dials = if is_whole { self.dials + 1 } else { 0 };
        Connect { from, to, count: self.dials }.check().map_err(|it| Fault::Violated(it.into()))?;
        let other = self.lab.incarnation(to);
        let [own, theirs] = self.network.connect([(from, life), (to, other)]);
        self.give_input(to, other, Input::LinkOpened { link: theirs, dialled: None })?;
        self.give_input(from, life, Input::LinkOpened { link: own, dialled: Some(id(to)) })
    }

    fn arrive(&mut self, way: Channel, piece: Piece) -> Result<(), Fault> {
        self.network.admit(way, piece, &self.lab.cuts).map_or(Ok(()), |piece| self.hand_over(way, piece))
    }

    fn hand_over(&mut self, way: Channel, piece: Piece) -> Result<(), Fault> {
        if !matches!(piece.kind, Kind::Ping | Kind::Notification | Kind::Other)
            && let Some((from, to)) = self.network.ends_of(way)
        {
            self.monitor.arrives(piece.kind, from, to);
        }
        match (way, piece.load) {
            (Channel::Disk { node, life }, Load::Flush(flusher, covers)) => {
                self.happen(Event::Flushed { node, life, flusher, covers })
            }
            (Channel::Election { from, to }, Load::Bytes(frame)) => {
                let life = self.lab.incarnation(to);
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
    fn go_on(&mut self, way: Channel) -> Result<(), Fault> {
        while let Some(piece) = self.network.next(way, &self.lab.cuts) {
            self.hand_over(way, piece)?;
        }
        Ok(())
    }

    pub(super) fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.lab.heal(from, to);
        self.network.ways().into_iter().try_for_each(|way| self.go_on(way))
    }

    /// Delivers a held message. Returns whether there was one.
    pub(super) fn deliver_held(&mut self, selector: &MessageSelector) -> Result<bool, Fault> {
        let Some((way, piece)) = self.network.release(selector) else { return Ok(false) };
        self.hand_over(way, piece)?;
        self.go_on(way)?;
        Ok(true)
    }

    /// Drops a held message, and its connection if it has one. Returns whether there was one.
    pub(super) fn lose_held(&mut self, selector: &MessageSelector) -> Result<bool, Fault> {
        let Some((way, _)) = self.network.release(selector) else { return Ok(false) };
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
