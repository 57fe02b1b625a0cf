//! The lab's driver for an ensemble on simulated disks, with its connections and clients.

mod faults;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::Bytes;
use highwater_core::Rng;
use highwater_ensemble::{
    ClientId, Config, Flusher, Input, Instant, LinkId, Mode, Output, Replica, ServerId,
};
use highwater_lab::{Driver, Lab};
use highwater_log::disk::SimulatedDisk;

use crate::checks::{Checks, Seen};
use crate::client::Client;

use self::faults::FAULTS_END;

/// The deadline for the ensemble to recover, in microseconds.
const END: u64 = 60_000_000;
/// The session timeout that clients ask for.
const SESSION_TIMEOUT_MS: i32 = 1000;

type Node = Replica<SimulatedDisk>;

pub(crate) struct World {
    lab: Lab<usize, Event>,
    servers: Vec<Server>,
    /// Connections between servers.
    connections: Vec<Connection>,
    /// Client connections, by id.
    client_connections: BTreeMap<u64, ClientConnection>,
    clients: Vec<Client>,
    /// The latest undeliverable notification from each server to each other.
    kept: BTreeMap<(usize, usize), Bytes>,
    checks: Checks,
    steps: u64,
    is_traced: bool,
}

struct Server {
    config: Config,
    disk: SimulatedDisk,
    node: Option<Node>,
    seen: Seen,
    /// Whether its disk is full. A server that stops for that reason is restarted.
    is_full: bool,
}

struct Connection {
    ends: [(usize, LinkId); 2],
    /// When the last bytes arrive at each end.
    last: [u64; 2],
    /// Whether each end is still open.
    open: [bool; 2],
    /// Whether the connection has stopped delivering.
    is_broken: bool,
}

struct ClientConnection {
    client: usize,
    /// `None` once that server has crashed.
    server: Option<usize>,
    last: [u64; 2],
}

pub(crate) enum Event {
    Input(usize, Input),
    Flush(usize, Flusher<SimulatedDisk>),
    /// The first server dials the second.
    Dial(usize, usize),
    Start(usize),
    /// The server's disk has room again.
    Room(usize),
    /// The client takes its next step.
    Act(usize),
    /// Bytes arrive on a client's connection, or it closes.
    ToClient(u64, Option<Bytes>),
    Fault,
}

fn id_of(server: usize) -> ServerId {
    ServerId(server as u8 + 1)
}

fn index_of(id: ServerId) -> usize {
    usize::from(id.0) - 1
}

impl Driver for World {
    type Id = usize;
    type Event = Event;
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<usize, Event> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        let (now, mut result) = (self.lab.now, Ok(()));
        match event {
            Event::Input(server, input) => result = self.call(server, |node| node.handle(now, input)),
            Event::Flush(server, flusher) => {
                result = self.call(server, |node| node.flushed(now, flusher.run()))
            }
            Event::Dial(from, to) => self.dial(from, to),
            Event::Start(server) => result = self.start(server),
            Event::Room(server) => self.make_room(server),
            Event::Act(client) => self.act(client),
            Event::ToClient(connection, bytes) => result = self.deliver_to_client(connection, bytes),
            Event::Fault => self.fault(),
        }
        self.lab.report(result);
    }

    /// A timer that is already due fires a microsecond later, so that time moves on.
    fn deadline(&self, server: usize) -> Option<Instant> {
        Some(self.node(server)?.deadline()?.max(self.lab.after(1)))
    }

    fn wake(&mut self, server: usize) {
        let now = self.lab.now;
        let result = self.call(server, |node| node.elapse(now));
        self.lab.report(result);
    }
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0x9e37_79b9).wrapping_add(seed));
        let count = if rng.below(3) == 0 { 5 } else { 3 };
        let observers = u8::from(rng.below(4) == 0);
        let members: Vec<u8> = (1..=count + observers).collect();
        let servers = members.iter().map(|id| {
            let tick = Duration::from_millis(100);
            let mut config = Config::new(*id, 1..=count).with_tick(tick);
            config.observers = (count + 1..=count + observers).map(ServerId).collect();
            config.members =
                members.iter().map(|id| format!("server.{id}=h{id}:2888:3888\n")).collect::<String>()
                    + "version=0";
            config.snapshot_every = 4 + rng.below(200) as u32;
            config.snapshots_kept = (rng.below(2) == 0).then_some(2);
            config.snapshot_slice = 1 << (5 + rng.below(8));
            config.recent_max = 1 + rng.below(50) as usize;
            config.log_sent_permille = [None, Some(0), Some(330), Some(3000)][rng.below(4) as usize];
            config.log_preallocated = if rng.below(2) == 0 { 0 } else { 700 };
            config.clock_origin_ms = 1_700_000_000_000;
            config
        });
        let configs: Vec<Config> = servers.collect();
        let clients = 2 + rng.below(4) as usize;
        let mut world = Self::fault_free(rng, configs, clients);
        world.lab.schedule_in(600_000, Event::Fault);
        world
    }

    /// A world without faults.
    pub(crate) fn fault_free(mut rng: Rng, configs: Vec<Config>, clients: usize) -> Self {
        let size = configs.len();
        let server = |config| Server {
            config,
            disk: SimulatedDisk::new(rng.roll()),
            node: None,
            seen: Seen::default(),
            is_full: false,
        };
        let servers: Vec<Server> = configs.into_iter().map(server).collect();
        let mut world = Self {
            lab: Lab::new(rng.roll()),
            servers,
            connections: Vec::new(),
            client_connections: BTreeMap::new(),
            clients: (0..clients).map(Client::new).collect(),
            kept: BTreeMap::new(),
            checks: Checks::default(),
            steps: 0,
            is_traced: std::env::var_os("HIGHWATER_TRACE").is_some(),
        };
        for server in 0..size {
            let at = world.lab.dice.below(50_000);
            world.lab.schedule_in(at, Event::Start(server));
        }
        for client in 0..clients {
            world.lab.schedule_in(100_000, Event::Act(client));
        }
        world
    }

    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    pub(crate) fn digest(&self) -> Vec<i64> {
        self.servers.iter().filter_map(|server| Some(server.node.as_ref()?.database().digest())).collect()
    }

    /// Runs with faults until `FAULTS_END`, then heals everything and waits for the ensemble to recover.
    pub(crate) fn run(&mut self) -> Result<(), String> {
        self.run_for(FAULTS_END)?;
        self.heal();
        self.run_for(1_000_000)?;
        while let Some(why) = self.unsettled() {
            if self.lab.now.0 >= END {
                return Err(format!("all faults are healed, but {why}"));
            }
            self.run_for(200_000)?;
        }
        self.tell(|| format!("all is well after {} steps; {:?}", self.steps, self.checks));
        Ok(())
    }

    pub(crate) fn run_for(&mut self, micros: u64) -> Result<(), String> {
        self.pass(Duration::from_micros(micros));
        self.lab.check()
    }

    /// Schedules an input for the running incarnation of a server, at a time in microseconds.
    fn give(&mut self, server: usize, at: u64, input: Input) {
        self.lab.schedule_for(server, Instant(at), Event::Input(server, input));
    }

    /// Returns a server if it is running.
    pub(crate) fn node(&self, server: usize) -> Option<&Node> {
        self.servers[server].node.as_ref()
    }

    #[expect(clippy::print_stderr, reason = "what a test prints is shown if it fails")]
    fn tell(&self, what: impl FnOnce() -> String) {
        if self.is_traced {
            eprintln!("{:>9.3} ms  {}", self.lab.now.0 as f64 / 1000.0, what());
        }
    }

    /// Returns a random message latency.
    fn latency(&mut self) -> u64 {
        let slow = self.lab.dice.below(50) == 0;
        50 + self.lab.dice.below(if slow { 30_000 } else { 800 })
    }

    /// Why the ensemble has not recovered yet, if it has not.
    fn unsettled(&self) -> Option<String> {
        let nodes: Vec<&Node> = self.servers.iter().filter_map(|server| server.node.as_ref()).collect();
        let states: Vec<_> = nodes.iter().map(|node| node.status()).collect();
        if states.iter().filter(|state| state.mode == Mode::Leading).count() != 1 {
            return Some(format!("there is not one leader: {states:#?}"));
        }
        if states.iter().any(|state| state.mode == Mode::Looking) {
            return Some(format!("not all follow: {states:#?}"));
        }
        self.clients
            .iter()
            .position(|client| client.answers < 5)
            .map(|client| format!("client {client} is not served"))
    }

    pub(crate) fn start(&mut self, server: usize) -> Result<(), String> {
        let applied = self.checks.applied;
        let seed = self.lab.dice.roll();
        let known = &mut self.servers[server];
        if known.node.is_some() {
            return Ok(());
        }
        known.seen = Seen::from(applied);
        match Replica::open(known.config.clone(), known.disk.clone(), seed, self.lab.now) {
            Ok(mut node) => {
                // Mostly as the real server does.
                if !seed.is_multiple_of(4) {
                    node.flush_in_background();
                }
                known.node = Some(node);
            }
            Err(error) if known.is_full => {
                self.tell(|| format!("s{} does not start: {error}", server + 1));
                self.lab.schedule_in(300_000, Event::Start(server));
                return Ok(());
            }
            Err(error) => return Err(format!("server {} does not start: {error}", server + 1)),
        }
        self.tell(|| format!("s{} starts", server + 1));
        self.lab.start(server);
        self.notify_again();
        self.call(server, |_| {})
    }

    /// Calls a server, handles its outputs, and checks the invariants.
    fn call(&mut self, server: usize, act: impl FnOnce(&mut Node)) -> Result<(), String> {
        self.steps += 1;
        let Some(mut node) = self.servers[server].node.take() else { return Ok(()) };
        act(&mut node);
        while let Some(output) = node.poll() {
            if let Output::Stopped(why) = output {
                self.servers[server].node = Some(node);
                return self.stopped(server, &why);
            }
            if let Output::Flush = output {
                if let Some(flusher) = node.flusher() {
                    let micros = 30 + self.lab.dice.below(1500);
                    self.lab.schedule_for(server, self.lab.after(micros), Event::Flush(server, flusher));
                }
                continue;
            }
            self.carry_out(server, output);
        }
        let known = &mut self.servers[server];
        self.checks.look(&mut known.seen, &node)?;
        known.node = Some(node);
        Ok(())
    }

    fn carry_out(&mut self, server: usize, output: Output) {
        match output {
            Output::ClientSend { client, bytes, .. } => self.server_says(client.0, Some(bytes)),
            Output::CloseClient { client } => self.server_says(client.0, None),
            Output::Notify { to, frame } => self.notify(server, index_of(to), frame),
            Output::Dial { to } => {
                let micros = self.latency();
                self.lab.schedule_for(server, self.lab.after(micros), Event::Dial(server, index_of(to)));
            }
            Output::LinkSend { link, bytes, report } => self.send(server, link, Some(bytes), report),
            Output::CloseLink { link } => self.send(server, link, None, false),
            Output::Flush | Output::Stopped(_) => {}
            Output::Report(what) => self.tell(|| format!("s{}: {what}", server + 1)),
        }
    }

    // ---- between servers ----

    /// Keeps the latest notification for each server until it can be delivered, as the real driver does.
    fn notify(&mut self, server: usize, to: usize, frame: Bytes) {
        let micros = self.latency();
        if self.can_connect(server, to) {
            let from = id_of(server);
            return self.give(to, self.lab.now.0 + micros, Input::Notification { from, frame });
        }
        self.kept.insert((server, to), frame);
        if self.lab.dice.below(2) == 0 {
            let input = Input::Unreachable { server: id_of(to) };
            self.give(server, self.lab.now.0 + micros, input);
        }
    }

    fn notify_again(&mut self) {
        for ((server, to), frame) in std::mem::take(&mut self.kept) {
            self.notify(server, to, frame);
        }
    }

    fn can_connect(&self, from: usize, to: usize) -> bool {
        self.node(to).is_some() && self.lab.reaches(from, to) && self.lab.reaches(to, from)
    }

    fn dial(&mut self, from: usize, to: usize) {
        let dialled = id_of(to);
        if !self.can_connect(from, to) {
            let micros = if self.lab.dice.below(2) == 0 { 300 } else { 400_000 };
            return self.give(from, self.lab.now.0 + micros, Input::DialFailed { to: dialled });
        }
        let ends = [from, to].map(|server| (server, LinkId(self.lab.token())));
        let at = self.lab.now.0 + 1;
        self.connections.push(Connection { ends, last: [at; 2], open: [true; 2], is_broken: false });
        for (end, dialled) in [(1, None), (0, Some(dialled))] {
            let (server, link) = ends[end];
            self.give(server, at, Input::LinkOpened { link, dialled });
        }
    }

    /// Sends bytes on a link, or closes it.
    fn send(&mut self, server: usize, link: LinkId, bytes: Option<Bytes>, report: bool) {
        let is_it = |connection: &Connection| connection.ends.iter().position(|end| end.1 == link);
        let found = self.connections.iter().enumerate().rev().find_map(|(at, each)| Some((at, is_it(each)?)));
        let Some((at, from)) = found else { return };
        let latency = self.latency();
        let pieces = if self.lab.dice.below(8) == 0 { 3 } else { 1 };
        let connection = &mut self.connections[at];
        let (to, to_link) = connection.ends[1 - from];
        let arrives = connection.last[1 - from].max(self.lab.now.0 + latency);
        connection.last[1 - from] = arrives;
        let reaches = !connection.is_broken && connection.open[1 - from];
        if bytes.is_none() {
            connection.open[from] = false;
        }
        if report {
            self.give(server, self.lab.now.0 + latency, Input::LinkDrained { link });
        }
        if !self.lab.reaches(server, to) {
            return self.break_connection(at);
        }
        if !reaches {
            return;
        }
        let Some(mut bytes) = bytes else {
            self.connections[at].open[1 - from] = false;
            return self.give(to, arrives, Input::LinkClosed { link: to_link });
        };
        for _ in 1..pieces {
            let piece = bytes.split_to(self.lab.dice.below(bytes.len() as u64 + 1) as usize);
            self.give(to, arrives, Input::LinkBytes { link: to_link, bytes: piece });
        }
        self.give(to, arrives, Input::LinkBytes { link: to_link, bytes });
    }

    /// Each end finds out after its own delay.
    fn break_connection(&mut self, at: usize) {
        if std::mem::replace(&mut self.connections[at].is_broken, true) {
            return;
        }
        for end in 0..2 {
            if std::mem::replace(&mut self.connections[at].open[end], false) {
                let (server, link) = self.connections[at].ends[end];
                let micros = if self.lab.dice.below(2) == 0 { 200 } else { self.lab.dice.below(1_500_000) };
                let arrives = self.connections[at].last[end].max(self.lab.now.0 + micros);
                self.give(server, arrives, Input::LinkClosed { link });
            }
        }
    }

    fn break_connections_of(&mut self, server: usize) {
        for at in 0..self.connections.len() {
            if self.connections[at].ends.iter().any(|end| end.0 == server) {
                self.break_connection(at);
            }
        }
        self.connections.retain(|connection| connection.open != [false; 2]);
    }

    // ---- clients ----

    fn act(&mut self, client: usize) {
        let pause = 500 + self.lab.dice.below(30_000);
        self.lab.schedule_in(pause, Event::Act(client));
        let (servers, clients) = (self.servers.len() as u64, self.clients.len());
        let known = &mut self.clients[client];
        if let Some(connection) = known.connection {
            if known.deadline < self.lab.now.0 {
                known.disconnected();
                return self.end_client(connection);
            }
            let frame = known.ask(&mut self.lab.dice, clients);
            return frame.map_or((), |frame| self.client_says(connection, frame));
        }
        let server = self.lab.dice.below(servers) as usize;
        if self.servers[server].node.is_none() {
            return;
        }
        let (connection, last) = (self.lab.token(), [self.lab.now.0; 2]);
        self.client_connections.insert(connection, ClientConnection { client, server: Some(server), last });
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let input = Input::ClientOpened { client: ClientId(connection), address };
        self.give(server, self.lab.now.0 + 1, input);
        self.clients[client].deadline = self.lab.now.0 + 700_000;
        let frame = self.clients[client].connect(connection, SESSION_TIMEOUT_MS);
        self.client_says(connection, frame);
    }

    fn client_says(&mut self, connection: u64, frame: Vec<u8>) {
        let latency = self.latency();
        let Some(known) = self.client_connections.get_mut(&connection) else { return };
        let at = known.last[0].max(self.lab.now.0 + latency);
        known.last[0] = at;
        if let Some(server) = known.server {
            self.give(server, at, Input::ClientFrame { client: ClientId(connection), frame: frame.into() });
        }
    }

    fn end_client(&mut self, connection: u64) {
        let removed = self.client_connections.remove(&connection);
        let Some(ClientConnection { server: Some(server), last, .. }) = removed else { return };
        let input = Input::ClientClosed { client: ClientId(connection) };
        self.give(server, last[0].max(self.lab.now.0 + 100), input);
    }

    /// Sends bytes to a client, or closes its connection.
    fn server_says(&mut self, connection: u64, bytes: Option<Bytes>) {
        let latency = self.latency();
        if let Some(known) = self.client_connections.get_mut(&connection) {
            let at = known.last[1].max(self.lab.now.0 + latency);
            known.last[1] = at;
            self.lab.schedule(Instant(at), Event::ToClient(connection, bytes));
        }
    }

    fn deliver_to_client(&mut self, connection: u64, bytes: Option<Bytes>) -> Result<(), String> {
        let Some(known) = self.client_connections.get(&connection) else { return Ok(()) };
        let client = &mut self.clients[known.client];
        if client.connection != Some(connection) {
            return Ok(());
        }
        let is_over = match bytes {
            Some(bytes) => client.take(&bytes, &mut self.checks)?,
            None => true,
        };
        client.deadline = self.lab.now.0 + client.timeout() * 2 / 3;
        if is_over {
            client.disconnected();
            self.end_client(connection);
        }
        Ok(())
    }
}
