//! The connections of a script. Nothing that they send is in the history, so it need not be valid.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, state, xid,
};
use highwater_jute::request::{
    AuthRequest, CheckRequest, CreateRequest, CreateTtlRequest, DeleteRequest, MultiRequest, PathRequest,
    ReadRequest, SetAclRequest, SetDataRequest,
};
use highwater_jute::response::OpResult;
use highwater_jute::{Acl, CreateMode, OpCode, Record, Request, Response, Stat};
use tokio::time::Instant;

use crate::workload::Context;
use crate::workload::scripts::{Attempt, End, Step, same, sorted, wrong};
use crate::workload::transcript::TranscriptWriter;
use crate::workload::zookeeper::codec::{PASSWORD, error_name, parse_acl};
use crate::workload::zookeeper::connection::{Broken, Connection, Report, frame};
use crate::workload::zookeeper::session::{read, write_request};

/// The result of a request that succeeds.
pub(super) const OK: &str = "Ok";

const PIPELINED: &str = "a pipelined request";

/// A server that takes longer to open a session is asked again.
const CONNECTING: Duration = Duration::from_secs(10);

/// A client pings this often while it waits. Only the nemesis limits the wait.
const PING: Duration = Duration::from_secs(2);

pub(in crate::workload) struct Script {
    pub(super) context: Context<Op>,
    /// The path of its znode.
    pub(super) root: String,
    pub(super) has_ttl: bool,
    /// The loopback address that its sessions connect from, if not the usual one.
    pub(super) source: Option<Ipv4Addr>,
    pub(super) rng: Rng,
    pub(super) attempt: Attempt,
}

/// A request for a new session with the longest timeout.
pub(super) fn new_session() -> ConnectRequest {
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout: i32::MAX,
        session_id: 0,
        password: vec![0; 16],
        read_only: Some(false),
    }
}

impl Script {
    pub(super) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.root)
    }

    /// The leader, or else the last server that does not lead: an observer, if there is one. Failing that, the first server.
    pub(super) async fn server(&self, is_leader: bool) -> Option<Node> {
        for (node, address) in self.context.addresses.iter().rev() {
            if Report::of(address).await.is_ok_and(|report| report.is_leader == is_leader) {
                return Some(*node);
            }
        }
        self.context.nodes().first().copied()
    }

    /// Creates the script's znode. Returns the client that did.
    pub(super) async fn begin(&mut self) -> Step<Client> {
        let mut client = self.open(None).await?;
        client.ok("the script's znode", create(&self.root)).await?;
        Ok(client)
    }

    /// A new session on this server, or on any. It sees all earlier writes, since opening it is a write too.
    pub(super) async fn open(&mut self, node: Option<Node>) -> Step<Client> {
        self.connect(node, new_session()).await
    }

    pub(super) async fn connect(&mut self, node: Option<Node>, request: ConnectRequest) -> Step<Client> {
        self.connect_with(node, request, &[]).await
    }

    /// Sends these requests right behind the handshake.
    pub(super) async fn connect_with(
        &mut self,
        node: Option<Node>,
        request: ConnectRequest,
        behind: &[Request],
    ) -> Step<Client> {
        let mut bytes = Vec::new();
        frame(&mut bytes, |out| request.write(out));
        (1..).zip(behind).for_each(|(xid, it)| frame(&mut bytes, |out| write_request(out, xid, it)));
        loop {
            let node = node.or_else(|| self.rng.choice(self.context.nodes())).unwrap_or_default();
            let deadline = Instant::now() + CONNECTING;
            let opened = async {
                let mut connection =
                    Connection::open_from(self.source, node, &self.context.addresses[&node], deadline)
                        .await?;
                connection.send(&bytes, deadline).await?;
                let session = read(&mut &connection.receive(deadline).await?[..])?;
                Ok::<_, Broken>((connection, session))
            };
            match opened.await {
                Ok((connection, session)) => {
                    let (attempt, root) = (self.attempt.clone(), self.root.clone());
                    let transcript = attempt.transcript().writer();
                    transcript.sent(node, "connect".to_owned(), Some(Box::new(request)));
                    behind.iter().for_each(|it| {
                        transcript.sent(node, it.op().to_string(), Some(Box::new(it.clone())))
                    });
                    transcript.received(
                        node,
                        "connect response".to_owned(),
                        Some(Box::new(ConnectResponse::clone(&session))),
                    );
                    return Ok(Client {
                        connection,
                        session,
                        attempt,
                        transcript,
                        root,
                        xid: behind.len() as i32,
                        uses_fixed_xid: true,
                        zxid: 0,
                        events: Vec::new(),
                        in_flight: (1..).zip(behind.iter().map(Request::op)).collect(),
                    });
                }
                Err(broken) => self.attempt.retry(wrong(&format!("n{node}"), &broken, &"a session")).await?,
            }
        }
    }
}

pub(super) struct Client {
    connection: Connection,
    pub(super) session: ConnectResponse,
    attempt: Attempt,
    transcript: TranscriptWriter,
    root: String,
    /// That of the last request.
    pub(super) xid: i32,
    /// Whether the next auth or setWatches has a fixed xid, as from the Java client, or an ordinary one, as from go-zookeeper.
    /// They take turns.
    pub(super) uses_fixed_xid: bool,
    /// That of the last response.
    pub(super) zxid: i64,
    /// Each with its zxid.
    events: Vec<(WatcherEvent, i64)>,
    /// The xid and operation of each request without a response.
    in_flight: VecDeque<(i32, OpCode)>,
}

impl Client {
    pub(super) fn node(&self) -> Node {
        self.connection.node
    }

    /// Its own address, and the server's.
    pub(super) fn addresses(&self) -> Step<(SocketAddr, SocketAddr)> {
        self.connection.addresses().map_err(|broken| self.fail("a connection's addresses", broken))
    }

    /// A request to go on with its session.
    pub(super) fn resumption(&self) -> ConnectRequest {
        let ConnectResponse { session_id, password, .. } = self.session.clone();
        ConnectRequest { session_id, password, ..new_session() }
    }

    /// A server that loses its leader closes all connections, so that is no wrong response by itself.
    pub(super) fn fail(&self, step: &str, broken: Broken) -> End {
        // On a slow machine, a shorter session may expire before the same step each time.
        const LASTING_MS: i32 = 10_000;
        match broken {
            Broken::Invalid(_) => {}
            Broken::Closed(_) if self.session.timeout >= LASTING_MS => self.attempt.note_disconnection(),
            Broken::Closed(_) | Broken::TimedOut => self.attempt.disturb(),
        }
        wrong(step, &broken, &"a response")
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> Result<(), Broken> {
        self.connection.send(bytes, Instant::now() + 10 * CONNECTING).await
    }

    async fn send_request(&mut self, xid: i32, request: &Request) -> Result<(), Broken> {
        let mut bytes = Vec::new();
        frame(&mut bytes, |out| write_request(out, xid, request));
        self.send(&bytes).await
    }

    /// Does not wait for the response, which [`Self::receive`] skips.
    pub(super) async fn ping(&mut self) -> Step {
        self.send_request(xid::PING, &Request::Ping(())).await.map_err(|broken| self.fail("a ping", broken))
    }

    /// The next frame that is no event and no response to a ping.
    pub(super) async fn receive(&mut self) -> Result<(ReplyHeader, bytes::Bytes), Broken> {
        loop {
            let frame = match self.connection.receive(Instant::now() + PING).await {
                Err(Broken::TimedOut) => {
                    self.send_request(xid::PING, &Request::Ping(())).await?;
                    continue;
                }
                frame => frame?,
            };
            let mut body = &frame[..];
            let header: ReplyHeader = read(&mut body)?;
            match header.xid {
                xid::PING => {}
                xid::NOTIFICATION if self.events.len() < 100_000 => {
                    let event: WatcherEvent = read(&mut body)?;
                    self.transcript.received(self.node(), "event".to_owned(), Some(Box::new(event.clone())));
                    self.events.push((event, header.zxid));
                }
                _ => return Ok((header, frame.slice_ref(body))),
            }
        }
    }

    /// Like [`Self::encode`], with any body.
    pub(super) fn encode_with(&mut self, op: OpCode, write_body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        self.transcript.sent(self.node(), op.to_string(), None);
        self.next_frame(op, write_body)
    }

    fn next_frame(&mut self, op: OpCode, write_body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        self.xid += 1;
        let fixed = match op {
            OpCode::Auth => Some(xid::AUTH),
            OpCode::SetWatches | OpCode::SetWatches2 => Some(xid::SET_WATCHES),
            _ => None,
        };
        let xid = fixed.filter(|_| self.uses_fixed_xid).unwrap_or(self.xid);
        self.uses_fixed_xid ^= fixed.is_some();
        self.in_flight.push_back((xid, op));
        let mut bytes = Vec::new();
        frame(&mut bytes, |out| {
            RequestHeader { xid, op: op.number() }.write(out);
            write_body(out);
        });
        bytes
    }

    /// The frame of the next request, which the caller must send.
    pub(super) fn encode(&mut self, request: &Request) -> Vec<u8> {
        self.transcript.sent(self.node(), request.op().to_string(), Some(Box::new(request.clone())));
        self.next_frame(request.op(), |out| request.write(out))
    }

    /// Like [`Self::encode`], without a body.
    pub(super) fn encode_header(&mut self, op: OpCode) -> Vec<u8> {
        self.encode_with(op, |_| {})
    }

    /// Sends requests at once, and does not wait for their responses.
    pub(super) async fn post(&mut self, requests: Vec<Request>) -> Step {
        let bytes: Vec<u8> = requests.iter().flat_map(|request| self.encode(request)).collect();
        self.post_bytes(&bytes).await
    }

    pub(super) async fn post_bytes(&mut self, bytes: &[u8]) -> Step {
        self.send(bytes).await.map_err(|broken| self.fail(PIPELINED, broken))
    }

    /// The response to the oldest request in flight, or the name of its error.
    pub(super) async fn next_response(&mut self) -> Step<Result<Response, String>> {
        self.attempt.note_wait(format!("{PIPELINED}: no response"))?;
        self.read_response().await.map_err(|broken| self.fail(PIPELINED, broken))
    }

    /// The response to the oldest request in flight, which must succeed. A close is wrong too, if the same server still
    /// takes a write from the `witness`.
    pub(super) async fn next_ok(&mut self, step: &str, witness: &mut Self) -> Step<Response> {
        self.attempt.note_wait(format!("{step}: no response"))?;
        match self.read_response().await {
            Ok(result) => result.map_err(|error| wrong(step, &error, &OK)),
            Err(closed @ Broken::Closed(_)) => {
                witness.ok("another connection", set(&self.root)).await?;
                Err(wrong(step, &closed, &"a response"))
            }
            Err(broken) => Err(self.fail(step, broken)),
        }
    }

    pub(super) async fn skip_responses(&mut self) -> Step {
        while !self.in_flight.is_empty() {
            _ = self.next_response().await?;
        }
        Ok(())
    }

    async fn exchange(&mut self, request: &Request) -> Result<Result<Response, String>, Broken> {
        let bytes = self.encode(request);
        self.send(&bytes).await?;
        self.read_response().await
    }

    async fn read_response(&mut self) -> Result<Result<Response, String>, Broken> {
        let (xid, op) = self.in_flight.pop_front().expect("a request is in flight");
        let (result, node) = (self.response_to(xid, op).await, self.node());
        match &result {
            Ok(Ok(it)) => {
                self.transcript.received(node, format!("{op} response"), Some(Box::new(it.clone())))
            }
            Ok(Err(error)) => self.transcript.received(node, format!("{op} response ({error})"), None),
            Err(broken) => self.transcript.received(node, format!("no response to {op}: {broken:?}"), None),
        }
        result
    }

    async fn response_to(&mut self, xid: i32, op: OpCode) -> Result<Result<Response, String>, Broken> {
        let (header, body) = self.receive().await?;
        self.zxid = header.zxid;
        match header.err {
            _ if header.xid != xid => Err(Broken::Invalid(format!("the xid {} for {xid}", header.xid))),
            0 => {
                let mut rest = &body[..];
                match Response::read(op, &mut rest) {
                    Ok(response) if rest.is_empty() => Ok(Ok(response)),
                    Ok(_) => {
                        Err(Broken::Invalid(format!("{} bytes behind the response to {op}", rest.len())))
                    }
                    Err(error) => Err(Broken::Invalid(error.to_string())),
                }
            }
            code => Ok(Err(error_name(code))),
        }
    }

    /// Returns the response, or the name of its error.
    pub(super) async fn ask(&mut self, step: &str, request: Request) -> Step<Result<Response, String>> {
        let step = format!("{} for {step}", request.op());
        self.attempt.note_wait(format!("{step}: no response"))?;
        let result = self.exchange(&request).await.map_err(|broken| self.fail(&step, broken))?;
        if matches!(result.as_ref().map_err(String::as_str), Err("SessionExpired" | "ThrottledOp")) {
            self.attempt.disturb();
        }
        Ok(result)
    }

    pub(super) async fn ok(&mut self, step: &str, request: Request) -> Step<Response> {
        let op = request.op();
        self.ask(step, request).await?.map_err(|error| wrong(&format!("{op} for {step}"), &error, &OK))
    }

    /// Sends a request that must get this error, or [`OK`]. A multi gets the results of its operations.
    pub(super) async fn gets(&mut self, step: &str, request: Request, expected: &str) -> Step {
        let op = request.op();
        same(&format!("{op} for {step}"), self.results(step, request).await?.as_str(), expected)
    }

    /// What [`Self::gets`] compares.
    pub(super) async fn results(&mut self, step: &str, request: Request) -> Step<String> {
        let result = |one: &OpResult| error_name(if let OpResult::Error(code) = one { *code } else { 0 });
        Ok(match self.ask(step, request).await? {
            Ok(Response::Multi(multi) | Response::MultiRead(multi)) => {
                multi.results.iter().map(result).collect::<Vec<_>>().join(" ")
            }
            Ok(_) => OK.to_owned(),
            Err(error) => error,
        })
    }

    pub(super) async fn is_closed(&mut self) -> Step<bool> {
        self.attempt.note_wait("a response or the end of the connection".to_owned())?;
        match self.exchange(&exists("/")).await {
            Ok(_) => Ok(false),
            Err(Broken::Closed(_)) => Ok(true),
            Err(broken) => Err(self.fail("a connection that should be closed", broken)),
        }
    }

    /// Whether the connection ends before the oldest request in flight gets any response.
    pub(super) async fn gets_no_response(&mut self) -> Step<bool> {
        self.attempt.note_wait("a response or the end of the connection".to_owned())?;
        self.in_flight.pop_front();
        match self.receive().await {
            Ok(_) => Ok(false),
            Err(Broken::Closed(_)) => Ok(true),
            Err(broken) => Err(self.fail("a request that may end its connection", broken)),
        }
    }

    /// Whether the server closes the connection while the client sends nothing.
    pub(super) async fn ends_within(&mut self, time: Duration) -> bool {
        matches!(self.connection.receive(Instant::now() + time).await, Err(Broken::Closed(_)))
    }

    pub(super) async fn log_in(&mut self, user: &str) -> Step {
        self.gets("a user", auth("digest", &format!("{user}:{PASSWORD}")), OK).await
    }

    pub(super) async fn stat(&mut self, path: &str) -> Step<Option<Stat>> {
        match self.ask("a znode", exists(path)).await? {
            Ok(Response::Exists(stat)) => Ok(Some(stat)),
            Err(error) if error == "NoNode" => Ok(None),
            other => Err(wrong("exists for a znode", &other, &"a stat or NoNode")),
        }
    }

    pub(super) async fn descendants(&mut self, path: &str) -> Step<i32> {
        match self.ok("a znode", Request::GetAllChildrenNumber(on(path))).await? {
            Response::GetAllChildrenNumber(it) => Ok(it.number),
            other => Err(wrong("a znode's descendants", &other, &"a number")),
        }
    }

    /// The sorted list in a response to getChildren or getEphemerals.
    pub(super) async fn list(&mut self, request: Request) -> Step<Vec<String>> {
        match self.ok("a list", request).await? {
            Response::GetChildren(it) | Response::GetEphemerals(it) => Ok(sorted(it.children)),
            other => Err(wrong("a list", &other, &"names")),
        }
    }

    /// Sends a write, which must cause exactly these events under the script's znode, in any order.
    pub(super) async fn fires(&mut self, step: &str, request: Request, expected: &[&str]) -> Step {
        self.ok(step, request).await?;
        self.ok(step, Request::Sync(on("/"))).await?;
        let found = sorted(self.take_events().into_iter().map(|(words, _)| words));
        same(&format!("the events after {step}"), found, sorted(expected.iter().map(|it| (*it).to_owned())))
    }

    /// The events under the script's znode since the last call, in order, each with its zxid.
    pub(super) fn take_events(&mut self) -> Vec<(String, i64)> {
        let words = |it: WatcherEvent| {
            let kind = match it.kind {
                _ if it.state != state::SYNC_CONNECTED => "another state",
                event::NODE_CREATED => "created",
                event::NODE_DELETED => "deleted",
                event::NODE_DATA_CHANGED => "changed",
                event::NODE_CHILDREN_CHANGED => "children",
                _ => "another type",
            };
            Some(format!("{kind} .{}", it.path.strip_prefix(&self.root)?))
        };
        self.events.drain(..).filter_map(|(event, zxid)| Some((words(event)?, zxid))).collect()
    }
}

pub(super) fn on(path: &str) -> PathRequest {
    PathRequest { path: path.to_owned() }
}

pub(super) fn reading(path: &str) -> ReadRequest {
    ReadRequest { path: path.to_owned(), watch: false }
}

pub(super) fn watching(path: &str) -> ReadRequest {
    ReadRequest { watch: true, ..reading(path) }
}

pub(super) fn exists(path: &str) -> Request {
    Request::Exists(reading(path))
}

pub(in crate::workload::zookeeper) fn creation(path: &str, mode: CreateMode) -> CreateRequest {
    CreateRequest {
        path: path.to_owned(),
        data: Some(b"first".to_vec()),
        acl: Acl::open(),
        flags: mode.flags(),
    }
}

pub(super) fn create(path: &str) -> Request {
    create_as(path, CreateMode::Persistent)
}

pub(in crate::workload::zookeeper) fn create_as(path: &str, mode: CreateMode) -> Request {
    let request = creation(path, mode);
    if mode == CreateMode::Container { Request::CreateContainer(request) } else { Request::Create(request) }
}

pub(super) fn create_ttl(path: &str, mode: CreateMode, ttl: i64) -> Request {
    let CreateRequest { path, data, acl, flags } = creation(path, mode);
    Request::CreateTtl(CreateTtlRequest { path, data, acl, flags, ttl })
}

pub(super) fn create_guarded(path: &str, acl: &str) -> Request {
    Request::Create(CreateRequest { acl: parse_acl(acl), ..creation(path, CreateMode::Persistent) })
}

pub(in crate::workload::zookeeper) fn delete(path: &str) -> Request {
    Request::Delete(DeleteRequest { path: path.to_owned(), version: -1 })
}

pub(in crate::workload::zookeeper) fn set(path: &str) -> Request {
    Request::SetData(SetDataRequest { path: path.to_owned(), data: Some(b"next".to_vec()), version: -1 })
}

pub(in crate::workload::zookeeper) fn set_acl(path: &str, acl: &str) -> Request {
    Request::SetAcl(SetAclRequest { path: path.to_owned(), acl: parse_acl(acl), version: -1 })
}

pub(in crate::workload::zookeeper) fn check(path: &str, version: i32) -> Request {
    Request::Check(CheckRequest { path: path.to_owned(), version })
}

pub(in crate::workload::zookeeper) fn multi<const N: usize>(ops: [Request; N]) -> Request {
    Request::Multi(MultiRequest { ops: ops.into() })
}

pub(super) fn auth(scheme: &str, secret: &str) -> Request {
    Request::Auth(AuthRequest { kind: 0, scheme: scheme.to_owned(), auth: secret.into() })
}
