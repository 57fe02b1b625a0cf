//! A client that pipelines requests, keeps its session and watches across servers, and records all that it sends and gets.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use highwater_conformance_history::operation::{Node, Outcome};
use highwater_conformance_history::zookeeper::{
    Connect, Event, EventType, Invalid, NO_RESPONSE, Op, Plain, SetWatches, WatchKind, is_path,
};
use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, state, xid,
};
use highwater_jute::request::AuthRequest;
use highwater_jute::{ErrorCode, OpCode, Record, Request, Response};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::codec::{self, PASSWORD};
use super::connection::{Broken, Connection, frame};
use crate::workload::Context;

/// How long a client waits for a response, unless it is told otherwise.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A request with its response filled in.
#[derive(Debug, Clone)]
pub(super) struct Reply {
    pub(super) op: Op,
    pub(super) error: Option<String>,
}

impl Reply {
    pub(super) fn is_missing(&self) -> bool {
        self.error.as_deref() == Some("NoNode")
    }
}

/// The paths that a client watches.
#[derive(Debug, Clone, Default)]
pub(super) struct Watches {
    pub(super) data: BTreeSet<String>,
    pub(super) exist: BTreeSet<String>,
    pub(super) child: BTreeSet<String>,
    pub(super) persistent: BTreeSet<String>,
    pub(super) recursive: BTreeSet<String>,
}

impl Watches {
    fn remove(&mut self, path: &str, kind: WatchKind) {
        let is = |other| kind == other || kind == WatchKind::Any;
        for (is_meant, paths) in [
            (is(WatchKind::Data), &mut self.data),
            (is(WatchKind::Data), &mut self.exist),
            (is(WatchKind::Children), &mut self.child),
            (is(WatchKind::Persistent), &mut self.persistent),
            (is(WatchKind::Recursive), &mut self.recursive),
        ] {
            _ = is_meant && paths.remove(path);
        }
    }

    fn note(&mut self, reply: &Reply) {
        let (paths, call) = match (&reply.op, &reply.error) {
            (Op::Exists(call), _) if call.watch && reply.is_missing() => (&mut self.exist, call),
            (Op::Exists(call) | Op::GetData(call), None) if call.watch => (&mut self.data, call),
            (Op::GetChildren(call), None) if call.watch => (&mut self.child, call),
            (Op::AddWatch(call), None) if call.kind == Some(WatchKind::Recursive) => {
                (&mut self.recursive, call)
            }
            (Op::AddWatch(call), None) => (&mut self.persistent, call),
            (Op::RemoveWatches(call), None) => {
                return self.remove(&call.path, call.kind.unwrap_or(WatchKind::Any));
            }
            _ => return,
        };
        paths.insert(call.path.clone());
    }

    fn restoring(&self, relative_zxid: i64) -> Option<Op> {
        let all = [&self.data, &self.exist, &self.child, &self.persistent, &self.recursive];
        let [data, exist, child, persistent, recursive] = all.map(|paths| paths.iter().cloned().collect());
        let request =
            SetWatches { relative_zxid, data, exist, child, persistent, recursive, xid: None, zxid: None };
        all.iter().any(|paths| !paths.is_empty()).then(|| Op::SetWatches(Box::new(request)))
    }
}

#[derive(Debug)]
pub(super) struct Session {
    context: Context<Op>,
    /// The client's name in the statuses. In the history, the number of its session follows.
    client: String,
    sessions: u32,
    name: String,
    /// The session's id and password.
    credentials: Option<(i64, Vec<u8>)>,
    /// The timeout that it asks for, or was granted.
    pub(super) timeout: Duration,
    pub(super) request_timeout: Duration,
    /// If set, the requests of a call are sent one by one, with this time between them.
    pub(super) send_gap: Option<Duration>,
    /// How long it lets the responses to its requests pile up.
    pub(super) read_delay: Duration,
    pub(super) user: Option<&'static str>,
    /// The last error with which a server has refused that user.
    pub(super) auth_error: Option<String>,
    pub(super) last_zxid: i64,
    /// That of its last response, even if the history does not get it.
    pub(super) header_zxid: i64,
    pub(super) watches: Watches,
    /// The last xid that was sent, and the last that was answered on this connection.
    xid: u32,
    answered: u32,
    connection: Option<Connection>,
}

impl Session {
    pub(super) fn new(context: &Context<Op>, client: &str, timeout: Duration) -> Self {
        Self {
            context: context.clone(),
            client: client.to_owned(),
            sessions: 1,
            name: format!("{client}.1"),
            credentials: None,
            timeout,
            request_timeout: REQUEST_TIMEOUT,
            send_gap: None,
            read_delay: Duration::ZERO,
            user: None,
            auth_error: None,
            last_zxid: 0,
            header_zxid: 0,
            watches: Watches::default(),
            xid: 0,
            answered: 0,
            connection: None,
        }
    }

    /// A second client of the same session.
    pub(super) fn second_client(&self) -> Self {
        Self {
            name: format!("{}b", self.name),
            credentials: self.credentials.clone(),
            last_zxid: self.last_zxid,
            // Servers match transactions to requests by session and xid.
            xid: self.xid + 1_000_000,
            ..Self::new(&self.context, &self.client, self.timeout)
        }
    }

    pub(super) fn id(&self) -> Option<i64> {
        self.credentials.as_ref().map(|(id, _)| *id)
    }

    pub(super) fn node(&self) -> Option<Node> {
        self.connection.as_ref().map(|connection| connection.node)
    }

    pub(super) fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Records that the session sends nothing from now on.
    pub(super) fn fall_silent(&self) {
        if self.credentials.is_some() {
            self.context.recorder.begin(&self.name, self.node(), Op::Abandon(Plain::default())).ok(|_| {});
        }
    }

    /// Gives the session up. The next connect opens a new one.
    pub(super) fn abandon(&mut self) {
        self.fall_silent();
        self.forget();
    }

    fn forget(&mut self) {
        self.sessions += u32::from(self.credentials.take().is_some());
        (self.name, self.connection) = (format!("{}.{}", self.client, self.sessions), None);
        (self.last_zxid, self.xid, self.watches) = (0, 0, Watches::default());
    }

    /// Closes the session, or else abandons it.
    pub(super) async fn close(&mut self) {
        match self.call(vec![Op::Close(Plain::default())]).await.pop() {
            Some(Reply { error: None, .. }) => self.forget(),
            _ => self.abandon(),
        }
    }

    /// Drops the connection, and returns the error for the requests that it leaves unanswered.
    fn fail(&mut self, node: Node, broken: Broken) -> String {
        self.connection = None;
        let error = match broken {
            Broken::Closed(why) => why,
            Broken::TimedOut => NO_RESPONSE.to_owned(),
            Broken::Invalid(found) => {
                self.context
                    .recorder
                    .begin(&self.name, Some(node), Op::Invalid(Invalid { found }))
                    .ok(|_| {});
                "an invalid response".to_owned()
            }
        };
        self.context.statuses.failed(&self.client, format!("n{node}: {error}"));
        error
    }

    /// Connects to a server, and restores the watches. An expired session is given up.
    pub(super) async fn connect(&mut self, node: Node) -> Result<(), String> {
        let password = self.credentials.as_ref().map_or(vec![0; 16], |(_, password)| password.clone());
        if !self.handshake(node, password).await? {
            self.abandon();
            return Err(format!("n{node}: the session has expired"));
        }
        if let Some(request) = self.watches.restoring(self.last_zxid) {
            self.call(vec![request]).await;
        }
        self.node().map(drop).ok_or_else(|| format!("n{node}: the connection was lost"))
    }

    /// Tries to resume the session with a password that differs in one byte.
    pub(super) async fn guess_password(&mut self, node: Node, byte: usize) {
        let Some((_, mut password)) = self.credentials.clone() else { return };
        password.get_mut(byte).into_iter().for_each(|byte| *byte ^= 1);
        // The history has the outcome.
        _ = self.handshake(node, password).await;
    }

    /// Returns whether the server accepts the session.
    async fn handshake(&mut self, node: Node, password: Vec<u8>) -> Result<bool, String> {
        (self.connection, self.answered) = (None, 0);
        let deadline = Instant::now() + self.request_timeout;
        let opened = Connection::open(node, &self.context.addresses[&node], deadline).await;
        let mut connection = opened.map_err(|broken| format!("n{node}: {}", self.fail(node, broken)))?;
        let connect = Connect {
            resume: self.id(),
            last_zxid: Some(self.last_zxid).filter(|zxid| *zxid > 0),
            wrong_password: self.credentials.as_ref().is_some_and(|(_, right)| *right != password),
            identities: Some(self.user.iter().map(|user| format!("digest:{user}")).collect()),
            ..Connect::default()
        };
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout: self.timeout.as_millis() as i32,
            session_id: self.id().unwrap_or(0),
            password,
            read_only: Some(false),
        };
        let pending = self.context.recorder.begin(&self.name, Some(node), Op::Connect(connect));
        let response = exchange(&mut connection, |out| request.write(out), deadline).await;
        let response = match response.and_then(writable) {
            Ok(response) if response.timeout > 0 => response,
            Ok(_) => {
                pending.end(Outcome::Failed, Some("SessionExpired".to_owned()), |_| {});
                return Ok(false);
            }
            Err(broken) => {
                let error = self.fail(node, broken);
                pending.end(Outcome::Unknown, Some(error.clone()), |_| {});
                return Err(format!("n{node}: {error}"));
            }
        };
        let granted = response.timeout.unsigned_abs();
        pending.ok(|op| {
            if let Op::Connect(connect) = op {
                (connect.session, connect.timeout) = (Some(response.session_id), Some(granted));
            }
        });
        (self.credentials, self.timeout) =
            (Some((response.session_id, response.password)), Duration::from_millis(granted.into()));
        if let Some(user) = self.user {
            let auth = AuthRequest {
                kind: 0,
                scheme: "digest".to_owned(),
                auth: format!("{user}:{PASSWORD}").into(),
            };
            let write = |out: &mut Vec<u8>| write_request(out, xid::AUTH, &Request::Auth(auth));
            let broken = match exchange::<ReplyHeader>(&mut connection, write, deadline).await {
                Ok(ReplyHeader { err: 0, xid: xid::AUTH, .. }) => None,
                Ok(ReplyHeader { err: 0, xid, .. }) => {
                    Some(Broken::Invalid(format!("a response with xid {xid}, expected {}", xid::AUTH)))
                }
                Ok(ReplyHeader { err, .. }) => {
                    let error = self.auth_error.insert(format!("auth: {}", codec::error_name(err)));
                    Some(Broken::Closed(error.clone()))
                }
                Err(broken) => Some(broken),
            };
            broken.map_or(Ok(()), |broken| Err(format!("n{node}: {}", self.fail(node, broken))))?;
        }
        self.connection = Some(connection);
        Ok(true)
    }

    /// Sends requests at once, and returns the replies. If there are fewer, the connection is lost.
    pub(super) async fn call(&mut self, ops: Vec<Op>) -> Vec<Reply> {
        let Some(connection) = &mut self.connection else { return Vec::new() };
        let (node, mut frames, mut waiting, mut replies) =
            (connection.node, Vec::new(), VecDeque::new(), Vec::new());
        let mut result = Ok(());
        for mut op in ops {
            if let Some(gap) = self.send_gap.filter(|_| !frames.is_empty() && result.is_ok()) {
                let earlier = std::mem::take(&mut frames);
                result = connection.send(&earlier, Instant::now() + self.request_timeout).await;
                // A timer would round no time up to a millisecond.
                if gap.is_zero() { yield_now().await } else { sleep(gap).await }
            }
            self.xid += 1;
            op.header_mut().into_iter().for_each(|(xid, _)| *xid = Some(self.xid));
            let request = codec::request(&op);
            let xid = match request.op() {
                OpCode::Ping => xid::PING,
                OpCode::SetWatches | OpCode::SetWatches2 => xid::SET_WATCHES,
                _ => self.xid as i32,
            };
            frame(&mut frames, |out| write_request(out, xid, &request));
            waiting.push_back((
                self.context.recorder.begin(&self.name, Some(node), op.clone()),
                xid,
                request.op(),
                op,
            ));
        }
        if result.is_ok() {
            result = connection.send(&frames, Instant::now() + self.request_timeout).await;
        }
        if !self.read_delay.is_zero() {
            sleep(self.read_delay).await;
        }
        while let (Ok(()), Some((_, xid, code, op))) = (&result, waiting.front()) {
            let answered = match self.receive(Instant::now() + self.request_timeout).await {
                Ok((header, body)) if header.xid == *xid => {
                    self.header_zxid = header.zxid;
                    reply(op.clone(), *code, header, &body)
                }
                Ok((header, _)) => {
                    Err(Broken::Invalid(format!("a response with xid {}, expected {xid}", header.xid)))
                }
                Err(broken) => Err(broken),
            };
            result = answered.and_then(|(outcome, mut reply)| {
                let is_rejected = outcome == Outcome::Failed && reply.op.is_write();
                if !self.context.has_exact_zxids && (is_rejected || matches!(reply.op, Op::Ping(_))) {
                    reply.op.header_mut().into_iter().for_each(|(_, zxid)| *zxid = None);
                }
                let (xid, zxid) = reply.op.header().unwrap_or_default();
                (self.answered, self.last_zxid) = (xid.unwrap_or(0), self.last_zxid.max(zxid.unwrap_or(0)));
                self.watches.note(&reply);
                if let Some((pending, ..)) = waiting.pop_front() {
                    pending.end(outcome, reply.error.clone(), |op| op.clone_from(&reply.op));
                }
                let lost = reply.error.clone().filter(|error| error.starts_with("Session"));
                replies.push(reply);
                lost.map_or(Ok(()), |error| Err(Broken::Closed(format!("it follows a {error}"))))
            });
        }
        match result {
            Ok(()) => self.context.statuses.succeeded(&self.client),
            Err(broken) => {
                let mut error = self.fail(node, broken);
                for (pending, ..) in waiting {
                    pending.end(Outcome::Unknown, Some(error), |_| {});
                    error = "it follows a request without a response".to_owned();
                }
            }
        }
        replies
    }

    /// Connects if it must, and fails unless every request is answered.
    pub(super) async fn call_on(&mut self, node: Node, ops: Vec<Op>) -> Result<Vec<Reply>, String> {
        if self.node() != Some(node) {
            self.connect(node).await?;
        }
        let replies = self.call(ops).await;
        self.node().map(|_| replies).ok_or_else(|| format!("n{node}: a request got no response"))
    }

    /// Waits, and records the events that arrive.
    pub(super) async fn listen(&mut self, time: Duration) {
        let Some(node) = self.node() else { return sleep(time).await };
        let deadline = Instant::now() + time;
        let broken = match self.receive(deadline).await {
            Err(Broken::TimedOut) => return,
            Err(broken) => broken,
            Ok((header, _)) => Broken::Invalid(format!("a response with xid {} to no request", header.xid)),
        };
        self.fail(node, broken);
        sleep_until(deadline.min(Instant::now() + Duration::from_millis(20))).await;
    }

    /// The next frame that is not an event.
    async fn receive(&mut self, deadline: Instant) -> Result<(ReplyHeader, bytes::Bytes), Broken> {
        while let Some(connection) = &mut self.connection {
            let (node, frame) = (connection.node, connection.receive(deadline).await?);
            let mut body = &frame[..];
            let header: ReplyHeader = read(&mut body)?;
            if header.xid != xid::NOTIFICATION {
                // Data is kept only as a label, but a list of short names takes several times its size.
                self.context.recorder.count(body.len());
                return Ok((header, frame.slice_ref(body)));
            }
            self.note_event(node, header.zxid, read(&mut body)?)?;
            // A flood of events must not keep the deadline from passing.
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(Broken::TimedOut)
    }

    fn note_event(&mut self, node: Node, zxid: i64, it: WatcherEvent) -> Result<(), Broken> {
        let (event, ended): (_, &[WatchKind]) = match it.kind {
            event::NODE_CREATED => (EventType::Created, &[WatchKind::Data]),
            event::NODE_DELETED => (EventType::Deleted, &[WatchKind::Data, WatchKind::Children]),
            event::NODE_DATA_CHANGED => (EventType::DataChanged, &[WatchKind::Data]),
            event::NODE_CHILDREN_CHANGED => (EventType::ChildrenChanged, &[WatchKind::Children]),
            other => return Err(Broken::Invalid(format!("an event of type {other}"))),
        };
        // Clients pass it on as the state of their connection.
        if it.state != state::SYNC_CONNECTED {
            return Err(Broken::Invalid(format!(
                "an event with the state {} in place of SyncConnected",
                it.state
            )));
        }
        let path = codec::valid(it.path, is_path).map_err(Broken::Invalid)?;
        ended.iter().for_each(|kind| self.watches.remove(&path, *kind));
        let event =
            Event { path, event, after: Some(self.answered), zxid: Some(zxid).filter(|zxid| *zxid > 0) };
        self.context.recorder.begin(&self.name, Some(node), Op::Event(event)).ok(|_| {});
        Ok(())
    }
}

pub(super) fn write_request(out: &mut Vec<u8>, xid: i32, request: &Request) {
    RequestHeader { xid, op: request.op().number() }.write(out);
    request.write(out);
}

pub(super) fn read<R: Record>(bytes: &mut &[u8]) -> Result<R, Broken> {
    R::read(bytes).map_err(|error| Broken::Invalid(format!("a frame that cannot be decoded: {error}")))
}

pub(super) async fn exchange<R: Record>(
    connection: &mut Connection,
    write: impl FnOnce(&mut Vec<u8>),
    deadline: Instant,
) -> Result<R, Broken> {
    let mut bytes = Vec::new();
    frame(&mut bytes, write);
    connection.send(&bytes, deadline).await?;
    read(&mut &connection.receive(deadline).await?[..])
}

/// These clients accept no read-only server.
fn writable(response: ConnectResponse) -> Result<ConnectResponse, Broken> {
    match response.read_only {
        Some(true) if response.timeout > 0 => Err(Broken::Invalid("a read-only session".to_owned())),
        _ => Ok(response),
    }
}

fn reply(mut op: Op, code: OpCode, header: ReplyHeader, mut body: &[u8]) -> Result<(Outcome, Reply), Broken> {
    use ErrorCode::{
        BadArguments, BadVersion, InvalidAcl, NoAuth, NoChildrenForEphemerals, NoNode, NoWatcher, NodeExists,
        NotEmpty, SessionExpired, SessionMoved, ThrottledOp, Unimplemented,
    };
    let invalid = |found: String| Broken::Invalid(format!("{found}, in response to {code}"));
    let mut error = (header.err != 0).then(|| codec::error_name(header.err));
    let mut outcome = match ErrorCode::from_number(header.err) {
        // Clients do not use the zxid of a ping.
        None if header.err == 0 && header.zxid < 0 && code != OpCode::Ping => {
            return Err(invalid(format!("the zxid {}", header.zxid)));
        }
        None if header.err == 0 => Outcome::Ok,
        // The workload sends only valid requests.
        None | Some(BadArguments | InvalidAcl) => return Err(invalid(error.unwrap_or_default())),
        Some(NoNode | NodeExists | BadVersion | NotEmpty | NoChildrenForEphemerals | NoAuth | NoWatcher)
        | Some(SessionExpired | SessionMoved | ThrottledOp | Unimplemented) => Outcome::Failed,
        Some(_) => Outcome::Unknown,
    };
    if header.err == 0 {
        let response = Response::read(code, &mut body).map_err(|error| invalid(error.to_string()))?;
        codec::respond(&mut op, response).map_err(invalid)?;
    }
    if let (Op::Multi(multi), None) = (&op, &error) {
        let mut results = multi.ops.iter().filter_map(|op| op.call()?.result.as_ref());
        error = results.clone().find(|result| *result != "Ok").or(results.next()).cloned();
        outcome = if error.is_some() { Outcome::Failed } else { outcome };
    }
    op.header_mut().into_iter().for_each(|(_, zxid)| *zxid = Some(header.zxid).filter(|zxid| *zxid >= 0));
    Ok((outcome, Reply { op, error }))
}
