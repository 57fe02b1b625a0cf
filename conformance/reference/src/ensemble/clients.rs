//! Clients of the service: sessions and writes. In an audit they also read, watch, sync and change servers,
//! so that writes meet other requests. The workload checks the responses to those.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::Bytes;
use highwater_ensemble::{ClientId, Input};
use highwater_jute::codec::Record;
use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, xid};
use highwater_jute::request::{
    CheckRequest, CreateRequest, DeleteRequest, MultiRequest, PathRequest, ReadRequest, SetDataRequest,
    SetWatchesRequest,
};
use highwater_jute::response::OpResult;
use highwater_jute::{Acl, CreateMode, ErrorCode, OpCode, Request, Response, encode};

use super::stage::{Event, Stage};
use highwater_conformance_suite::scenario::{Change, Client as Name, Member};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::ensemble::tree::split;

/// The session timeout.
const SESSION: Duration = Duration::from_secs(4);
/// How often a client checks its timers.
const TICK: u64 = 50_000;
/// The delay from a client to a server, in microseconds.
const WAY: u64 = 1_000;
/// How long a client that is bound to a server waits between connection attempts.
const BACKOFF: u64 = 500_000;
/// How long a session may take to end.
const ENDING: Duration = Duration::from_secs(20);
/// The client that closes other clients' sessions. No scenario uses this name.
const GHOST: Name = Name(0);

/// A password that clients try in an audit.
const WRONG_PASSWORD: [u8; 16] = [0xff; 16];

/// All clients and their connections.
#[derive(Default)]
pub(super) struct Clients {
    all: BTreeMap<Name, Client>,
    connections: BTreeMap<u64, Connection>,
    last_number: u64,
    /// Whether clients pipeline extra requests around their writes.
    pub(super) audits: bool,
}

struct Connection {
    client: Name,
    server: Member,
    life: u32,
    /// Whether the server knows about it. It opens with the first frame.
    is_open: bool,
}

/// A client, with or without a session.
#[derive(Default)]
struct Client {
    /// The only server that it connects to, if it is bound to one.
    only: Option<Member>,
    session: Option<(i64, Vec<u8>)>,
    connection: Option<u64>,
    /// Whether the server has accepted the connection.
    is_connected: bool,
    /// How many connections it has tried.
    tries: usize,
    came: Vec<u8>,
    last_seen: i64,
    last_xid: i32,
    /// Its last request.
    last_request: Option<(i32, OpCode)>,
    answer: Option<Result<u64, Fault>>,
    /// In an audit, the znode that it last wrote.
    watched: Option<String>,
    heard: u64,
    said: u64,
}

impl Client {
    fn lose(&mut self) {
        self.connection = None;
        self.is_connected = false;
        self.came.clear();
        if self.last_request.take().is_some() {
            self.answer = Some(Err(Fault::InDoubt("the connection was lost".to_owned())));
        }
    }
}

impl Stage {
    /// Opens a new session for a client.
    pub(super) fn connect(
        &mut self,
        name: Name,
        only: Option<Member>,
        within: Duration,
    ) -> Result<(), Fault> {
        if self.clients.all.contains_key(&name) {
            self.close(name)?;
        }
        self.clients.all.insert(name, Client { only, ..Client::default() });
        self.wait_for_session(name, within)
    }

    fn wait_for_session(&mut self, name: Name, within: Duration) -> Result<(), Fault> {
        if self.clients.all.entry(name).or_default().connection.is_none() && self.clients.audits {
            self.dial_server(name);
        }
        let is_connected =
            |stage: &Self| stage.clients.all.get(&name).is_some_and(|client| client.is_connected);
        if self.run(within, is_connected)? {
            return Ok(());
        }
        Err(Fault::Refused(format!("{name} got no session within {} s", within.as_secs())))
    }

    /// Changes znodes in one request.
    pub(super) fn change(&mut self, name: Name, changes: &[Change], within: Duration) -> Result<u64, Fault> {
        // Varies the requests around the write.
        let rng = fastrand::Rng::with_seed(self.lab.now.0).u8(..18);
        let variant = rng % 6;
        if self.clients.audits && rng < 6 {
            self.move_on(name);
        }
        self.wait_for_session(name, within)?;
        let audited = changes
            .last()
            .map(Change::path)
            .filter(|path| self.clients.audits && !path.starts_with("/zookeeper"));
        if let Some(path) = audited
            && variant < 2
        {
            self.send(name, &Request::Sync(PathRequest { path: path.to_owned() }));
        }
        let requested = self.write(name, changes);
        self.await_answer(name, requested);
        if let Some(path) = audited {
            let read = |path: &str| ReadRequest { path: path.to_owned(), watch: true };
            let request = match variant % 3 {
                0 => Request::GetData(read(path)),
                1 => Request::Exists(read(path)),
                _ => Request::GetChildren2(read(split(path).0)),
            };
            self.send(name, &request);
            self.clients.all.entry(name).or_default().watched = Some(path.to_owned());
        }
        let has_answer =
            |stage: &Self| stage.clients.all.get(&name).is_none_or(|client| client.answer.is_some());
        self.run(within, has_answer)?;
        let client = self.clients.all.get_mut(&name);
        let answer = client.and_then(|client| {
            client.last_request = None;
            client.answer.take()
        });
        answer.unwrap_or_else(|| Err(Fault::InDoubt(format!("no response within {} s", within.as_secs()))))
    }

    /// Moves an unbound client's session to the next server, and tries a wrong password at the old one.
    fn move_on(&mut self, name: Name) {
        let Some(client) =
            self.clients.all.get_mut(&name).filter(|client| client.only.is_none() && client.is_connected)
        else {
            return;
        };
        let (Some(connection), Some((session, _))) = (client.connection, client.session.clone()) else {
            return;
        };
        client.lose();
        self.push(WAY, Event::FromClient { connection, frame: None });
        let only = self.clients.connections.get(&connection).map(|known| known.server);
        self.clients.all.insert(
            GHOST,
            Client { only, session: Some((session, WRONG_PASSWORD.to_vec())), ..Client::default() },
        );
        self.dial_server(GHOST);
        self.kill(GHOST);
    }

    /// Closes a client's session and stops the client.
    pub(super) fn close(&mut self, name: Name) -> Result<(), Fault> {
        self.ask(name, &Request::CloseSession(()));
        if self.clients.audits {
            // A write after the end of its session must have no effect.
            let path = "/after-close".to_owned();
            self.write(
                name,
                &[Change::Create { path, value: String::new(), ephemeral: true, sequential: true }],
            );
        }
        let is_over =
            |stage: &Self| stage.clients.all.get(&name).is_none_or(|client| client.connection.is_none());
        // In an audit, later steps should overlap a close that is still in flight.
        self.run(if self.clients.audits { Duration::from_micros(TICK) } else { SESSION }, is_over)?;
        self.kill(name);
        Ok(())
    }

    /// Kills the client without closing its session.
    pub(super) fn kill(&mut self, name: Name) {
        if let Some(connection) = self.clients.all.remove(&name).and_then(|client| client.connection) {
            self.push(WAY, Event::FromClient { connection, frame: None });
        }
    }

    /// Ends a live client's session by taking it over with its password and closing it.
    pub(super) fn expire(&mut self, name: Name) -> Result<(), Fault> {
        let client = self.clients.all.get(&name);
        let Some((session, password)) = client.and_then(|client| client.session.clone()) else {
            return Err(Fault::Refused(format!("{name} has no session")));
        };
        let last_seen = client.map_or(0, |client| client.last_seen);
        let is_over = |stage: &Self| {
            let mut running = stage.servers.iter().filter_map(|server| stage.node(server.name));
            running.all(|node| !node.database().has_session(session))
        };
        let until = self.lab.now.0 + ENDING.as_micros() as u64;
        while self.lab.now.0 < until {
            let ghost = Client { session: Some((session, password.clone())), last_seen, ..Client::default() };
            self.clients.all.insert(GHOST, ghost);
            if self.wait_for_session(GHOST, Duration::from_secs(1)).is_ok() {
                self.ask(GHOST, &Request::CloseSession(()));
            }
            let is_done = self.run(Duration::from_secs(1), is_over)?;
            self.kill(GHOST);
            if is_done {
                return Ok(());
            }
        }
        Err(Fault::InDoubt(format!("the session of {name} did not end when it was closed")))
    }

    // ---- client timers ----

    /// Each client connects if it has no connection, drops a silent one, and pings.
    pub(super) fn tick(&mut self) {
        self.push(TICK, Event::Tick);
        let time = SESSION.as_micros() as u64;
        for name in self.clients.all.keys().copied().collect::<Vec<_>>() {
            let Some(client) = self.clients.all.get_mut(&name) else { continue };
            match client.connection {
                // In an audit, a rejected client backs off. Otherwise its attempts would be most of the work.
                None if self.clients.audits
                    && client.only.is_some()
                    && self.lab.now.0 < client.said + BACKOFF => {}
                None => self.dial_server(name),
                Some(connection) if self.lab.now.0 > client.heard + time * 2 / 3 => {
                    client.lose();
                    self.push(WAY, Event::FromClient { connection, frame: None });
                }
                Some(connection) if client.is_connected && self.lab.now.0 > client.said + time / 3 => {
                    client.said = self.lab.now.0;
                    let ping = encode(&RequestHeader { xid: xid::PING, op: OpCode::Ping.number() });
                    self.push(WAY, Event::FromClient { connection, frame: Some(ping.into()) });
                }
                Some(_) => {}
            }
        }
    }

    /// Connects to the next running server, or to the one that the client is bound to.
    fn dial_server(&mut self, name: Name) {
        let up: Vec<Member> =
            self.servers.iter().map(|server| server.name).filter(|node| self.is_up(*node)).collect();
        let Some(client) = self.clients.all.get_mut(&name) else { return };
        let next = up.get(client.tries % up.len().max(1)).copied();
        client.tries += 1;
        let Some(server) =
            client.only.filter(|only| up.contains(only)).or(next.filter(|_| client.only.is_none()))
        else {
            return;
        };
        self.clients.last_number += 1;
        let connection = self.clients.last_number;
        client.connection = Some(connection);
        (client.heard, client.said) = (self.lab.now.0, self.lab.now.0);
        let (session_id, password) = client.session.clone().unwrap_or((0, vec![0; 16]));
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: client.last_seen,
            timeout: SESSION.as_millis() as i32,
            session_id,
            password,
            read_only: Some(false),
        };
        let life = self.lab.incarnation(server);
        self.clients
            .connections
            .insert(connection, Connection { client: name, server, life, is_open: false });
        self.push(WAY, Event::FromClient { connection, frame: Some(encode(&request).into()) });
    }

    fn ask(&mut self, name: Name, request: &Request) {
        let requested = self.send(name, request).map(|(_, xid)| (xid, request.op()));
        self.await_answer(name, requested);
    }

    fn await_answer(&mut self, name: Name, request: Option<(i32, OpCode)>) {
        if let Some(client) = self.clients.all.get_mut(&name) {
            (client.last_request, client.answer) = (request, None);
        }
    }

    /// Sends a write and reports it to the monitor.
    fn write(&mut self, name: Name, changes: &[Change]) -> Option<(i32, OpCode)> {
        let request = match changes {
            [change] if !matches!(change, Change::Check { .. }) => request(change),
            _ => Request::Multi(MultiRequest { ops: changes.iter().map(request).collect() }),
        };
        let (session, xid) = self.send(name, &request)?;
        let connection = self.clients.all.get(&name)?.connection?;
        self.monitor.service.ask(session, xid, self.clients.connections.get(&connection)?.server, changes);
        Some((xid, request.op()))
    }

    /// Sends a request if the client is connected, and returns its session and xid.
    fn send(&mut self, name: Name, request: &Request) -> Option<(i64, i32)> {
        let client = self.clients.all.get_mut(&name).filter(|client| client.is_connected)?;
        let (connection, session, xid) =
            (client.connection?, client.session.as_ref()?.0, client.last_xid + 1);
        (client.last_xid, client.said) = (xid, self.lab.now.0);
        let mut frame = encode(&RequestHeader { xid, op: request.op().number() });
        request.write(&mut frame);
        self.push(WAY, Event::FromClient { connection, frame: Some(frame.into()) });
        Some((session, xid))
    }

    // ---- incoming data ----

    pub(super) fn take_from_client(&mut self, connection: u64, frame: Option<Bytes>) -> Result<(), Fault> {
        let client = ClientId(connection);
        let Some(known) = self.clients.connections.get_mut(&connection) else { return Ok(()) };
        let is_first = !std::mem::replace(&mut known.is_open, true);
        let (server, life) = (known.server, known.life);
        let Some(frame) = frame else {
            self.clients.connections.remove(&connection);
            return self.give_input(server, life, Input::ClientClosed { client });
        };
        if is_first {
            let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
            self.give_input(server, life, Input::ClientOpened { client, address })?;
        }
        self.give_input(server, life, Input::ClientFrame { client, frame })
    }

    pub(super) fn take_to_client(&mut self, connection: u64, bytes: Option<Bytes>) -> Result<(), Fault> {
        let Some(name) = self.clients.connections.get(&connection).map(|known| known.client) else {
            return Ok(());
        };
        if bytes.is_none() {
            self.clients.connections.remove(&connection);
        }
        let now = self.lab.now.0;
        let client = self.clients.all.get_mut(&name);
        let Some(client) = client.filter(|client| client.connection == Some(connection)) else {
            return Ok(());
        };
        client.heard = now;
        let Some(bytes) = bytes else {
            client.lose();
            return Ok(());
        };
        client.came.extend_from_slice(&bytes);
        let was_connected = client.is_connected;
        client
            .take()
            .map_err(|why| Fault::Broken(format!("{name} received something that it cannot parse: {why}")))?;
        if !was_connected && let Some(path) = client.watched.clone() {
            let child = vec![split(&path).0.to_owned()];
            let (data, exist) = if connection.is_multiple_of(3) {
                (Vec::new(), vec![path])
            } else {
                (vec![path], Vec::new())
            };
            let watches = SetWatchesRequest { relative_zxid: client.last_seen, data, exist, child };
            self.send(name, &Request::SetWatches(watches));
        }
        Ok(())
    }

    /// Disconnects the clients of a server that has stopped.
    pub(super) fn lose_clients_of(&mut self, node: Member) {
        let known = std::mem::take(&mut self.clients.connections);
        let (lost, kept) = known.into_iter().partition(|(_, known)| known.server == node);
        self.clients.connections = kept;
        let lost: BTreeMap<u64, Connection> = lost;
        for (connection, Connection { client, .. }) in lost {
            let client = self.clients.all.get_mut(&client);
            client.filter(|client| client.connection == Some(connection)).into_iter().for_each(Client::lose);
        }
    }
}

impl Client {
    fn take(&mut self) -> Result<(), String> {
        while let Some(length) =
            self.came.first_chunk::<4>().map(|length| u32::from_be_bytes(*length) as usize)
        {
            if self.came.len() < 4 + length {
                break;
            }
            let frame: Vec<u8> = self.came.drain(..4 + length).skip(4).collect();
            if self.is_connected {
                self.take_answer(&frame)?;
                continue;
            }
            let answer = ConnectResponse::read(&mut &frame[..]).map_err(|error| error.to_string())?;
            self.is_connected = answer.session_id != 0;
            // An expired session is replaced by a new one.
            self.session = self.is_connected.then_some((answer.session_id, answer.password));
        }
        Ok(())
    }

    fn take_answer(&mut self, mut frame: &[u8]) -> Result<(), String> {
        let header = ReplyHeader::read(&mut frame).map_err(|error| error.to_string())?;
        if header.xid == xid::NOTIFICATION {
            return Ok(());
        }
        self.last_seen = self.last_seen.max(header.zxid);
        let Some((_, op)) = self.last_request.filter(|(request, _)| *request == header.xid) else {
            return Ok(());
        };
        self.last_request = None;
        let mut error = ErrorCode::from_number(header.err);
        if error.is_none() && op == OpCode::Multi {
            let response = Response::read(op, &mut frame).map_err(|error| error.to_string())?;
            error = failed(&response);
        }
        self.answer = Some(match error {
            None => Ok(header.zxid.cast_unsigned()),
            Some(error) => Err(fault_of(error)),
        });
        Ok(())
    }
}

/// Why a multi failed, if it did.
fn failed(response: &Response) -> Option<ErrorCode> {
    let Response::Multi(response) = response else { return None };
    let mut errors = response.results.iter().filter_map(|result| match result {
        OpResult::Error(number) => ErrorCode::from_number(*number),
        _ => None,
    });
    errors.find(|error| *error != ErrorCode::RuntimeInconsistency)
}

/// Converts an error to a fault. It is a refusal, under its ZooKeeper name, if the request definitely had no
/// effect.
fn fault_of(error: ErrorCode) -> Fault {
    refusal(error)
        .map_or_else(|| Fault::InDoubt(error.name().to_owned()), |name| Fault::Refused(name.to_owned()))
}

pub(super) fn refusal(error: ErrorCode) -> Option<&'static str> {
    Some(match error {
        ErrorCode::NoNode => "NONODE",
        ErrorCode::NodeExists => "NODEEXISTS",
        ErrorCode::BadVersion => "BADVERSION",
        ErrorCode::NotEmpty => "NOTEMPTY",
        ErrorCode::NoChildrenForEphemerals => "NOCHILDRENFOREPHEMERALS",
        ErrorCode::NoAuth => "NOAUTH",
        ErrorCode::InvalidAcl => "INVALIDACL",
        ErrorCode::BadArguments => "BADARGUMENTS",
        _ => return None,
    })
}

fn request(change: &Change) -> Request {
    let version = |version: &Option<u32>| version.and_then(|it| i32::try_from(it).ok()).unwrap_or(-1);
    let data = |value: &str| Some(value.as_bytes().to_vec());
    match change {
        Change::Create { path, value, ephemeral, sequential } => {
            let mode = match (ephemeral, sequential) {
                (false, false) => CreateMode::Persistent,
                (false, true) => CreateMode::PersistentSequential,
                (true, false) => CreateMode::Ephemeral,
                (true, true) => CreateMode::EphemeralSequential,
            };
            let (path, data) = (path.clone(), data(value));
            Request::Create(CreateRequest { path, data, acl: Acl::open(), flags: mode.flags() })
        }
        Change::Set { path, value, version: of } => {
            Request::SetData(SetDataRequest { path: path.clone(), data: data(value), version: version(of) })
        }
        Change::Delete { path, version: of } => {
            Request::Delete(DeleteRequest { path: path.clone(), version: version(of) })
        }
        Change::Check { path, version } => {
            let version = i32::try_from(*version).unwrap_or(i32::MAX);
            Request::Check(CheckRequest { path: path.clone(), version })
        }
    }
}
