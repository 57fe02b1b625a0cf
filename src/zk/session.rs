//! The shell's session: one request at a time, with pings and reconnects in between.
//!
//! It speaks the protocol itself because the shell shows what client libraries hide: null data, events as
//! they arrive, and the server's answer to removing a watch.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, xid,
};
use highwater_jute::request::{AuthRequest, SetWatches2Request, SetWatchesRequest, WatchesRequest, watcher};
use highwater_jute::{ErrorCode, Record, Request, encode};
use highwater_text::printable;

use super::connection::{Connector, read_frame};
use super::{line, shown};
use crate::output::Failure;

/// How long the service may take to close the session.
const CLOSING_MAX: Duration = Duration::from_secs(1);

/// The pause between rounds of attempts to reconnect.
const RETRY: Duration = Duration::from_millis(100);

/// How to connect.
#[derive(Debug, Clone)]
pub(super) struct Options {
    /// `HOST:PORT,…[/ROOT]`.
    pub(super) servers: String,
    pub(super) timeout: Duration,
    /// Whether a server that is cut off from its ensemble will do.
    pub(super) read_only: bool,
    /// The file with the settings of TLS and SASL.
    pub(super) configuration: Option<PathBuf>,
}

type Answer = Result<Vec<u8>, ErrorCode>;

/// Takes each watch event with its zxid.
type Watcher = Box<dyn Fn(&WatcherEvent, i64) + Send>;

enum Job {
    Ask(Request, Sender<Answer>),
    Forget(WatchesRequest),
    /// A frame from the connection with this number, or `None` at its end.
    Frame(u64, Option<Vec<u8>>),
    Stop,
}

/// An open session. Dropping it closes it, which deletes its ephemeral nodes.
pub(super) struct Session {
    jobs: Sender<Job>,
    root: String,
}

impl Session {
    /// Connects to the first of the servers that answers.
    pub(super) fn open(
        options: &Options,
        watcher: impl Fn(&WatcherEvent, i64) + Send + 'static,
    ) -> Result<Self, Failure> {
        let (hosts, root) =
            options.servers.split_at(options.servers.find('/').unwrap_or(options.servers.len()));
        let servers = printable(&options.servers);
        if !root.is_empty() {
            line::path(root).map_err(|why| Failure::usage(format!("{servers}: {why}")))?;
        }
        let root = root.trim_end_matches('/').to_owned();
        let with_port = |host: &str| {
            let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
            if has_port { host.to_owned() } else { format!("{host}:2181") }
        };
        let (jobs, queue) = channel();
        let mut worker = Worker {
            connector: Connector::new(options.configuration.as_deref()).map_err(Failure::usage)?,
            hosts: hosts.split(',').map(str::trim).map(with_port).collect(),
            root: root.clone(),
            timeout: options.timeout,
            hello: ConnectRequest {
                timeout: i32::try_from(options.timeout.as_millis()).unwrap_or(i32::MAX),
                password: vec![0; 16],
                read_only: Some(options.read_only),
                ..ConnectRequest::default()
            },
            jobs: jobs.clone(),
            watcher: Box::new(watcher),
            stream: None,
            connection: 0,
            heard: Instant::now(),
            said: Instant::now(),
            xid: 0,
            pending: None,
            auths: Vec::new(),
            watches: BTreeSet::new(),
            end: None,
        };
        worker.connect().map_err(|why| Failure::failed(format!("{servers}: {why}")))?;
        thread::spawn(move || worker.run(&queue));
        Ok(Self { jobs, root })
    }

    /// Sends a request, and reads an `R` from the beginning of its response.
    pub(super) fn ask<R: Record>(&self, request: Request) -> Result<R, ErrorCode> {
        let body = self.send(request).recv().unwrap_or(Err(ErrorCode::ConnectionLoss))?;
        R::read(&mut &body[..]).map_err(|_| ErrorCode::MarshallingError)
    }

    fn send(&self, request: Request) -> Receiver<Answer> {
        let (reply, answer) = channel();
        // If the worker is gone, so is `reply`, and the receiver notices.
        let _ = self.jobs.send(Job::Ask(request, reply));
        answer
    }

    /// Keeps watches from being set again after a reconnect.
    pub(super) fn forget(&self, watches: WatchesRequest) {
        let _ = self.jobs.send(Job::Forget(watches));
    }

    /// The path that stands for `/`, or nothing.
    pub(super) fn root(&self) -> &str {
        &self.root
    }

    /// The server's path for one of the user's.
    pub(super) fn outer(&self, path: &str) -> String {
        if path == "/" && !self.root.is_empty() { self.root.clone() } else { format!("{}{path}", self.root) }
    }

    /// The user's path for one of the server's.
    pub(super) fn inner<'a>(&self, path: &'a str) -> &'a str {
        inner(&self.root, path)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // If the service does not respond, the session expires later.
        let _ = self.send(Request::CloseSession(())).recv_timeout(CLOSING_MAX);
        let _ = self.jobs.send(Job::Stop);
    }
}

fn inner<'a>(root: &str, path: &'a str) -> &'a str {
    match path.strip_prefix(root) {
        Some("") => "/",
        Some(rest) if rest.starts_with('/') => rest,
        _ => path,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Watch {
    Child,
    Data,
    Exist,
    Persistent,
    Recursive,
}

/// The thread that owns the connection.
struct Worker {
    connector: Connector,
    hosts: Vec<String>,
    root: String,
    /// How long to try to connect.
    timeout: Duration,
    /// The next ConnectRequest: the session, its timeout and the last zxid seen.
    hello: ConnectRequest,
    jobs: Sender<Job>,
    watcher: Watcher,
    stream: Option<UnixStream>,
    connection: u64,
    heard: Instant,
    said: Instant,
    xid: i32,
    pending: Option<(Request, Sender<Answer>)>,
    /// What a new connection is told again.
    auths: Vec<AuthRequest>,
    watches: BTreeSet<(Watch, String)>,
    /// Why the session is over.
    end: Option<ErrorCode>,
}

impl Worker {
    fn run(mut self, queue: &Receiver<Job>) {
        loop {
            let timeout = Duration::from_millis(self.hello.timeout.unsigned_abs().into());
            let pause =
                if self.stream.is_some() || self.end.is_some() { (timeout / 3).max(RETRY) } else { RETRY };
            match queue.recv_timeout(pause) {
                Ok(Job::Ask(request, reply)) => self.ask(request, reply),
                Ok(Job::Forget(watches)) => self.forget(&watches),
                Ok(Job::Frame(connection, _)) if connection != self.connection => {}
                Ok(Job::Frame(_, frame)) => {
                    if frame.and_then(|frame| self.take(&frame)).is_none() {
                        self.disconnect();
                    }
                }
                Ok(Job::Stop) | Err(RecvTimeoutError::Disconnected) => return self.disconnect(),
                Err(RecvTimeoutError::Timeout) if self.end.is_some() => {}
                // The next request reports a failure.
                Err(RecvTimeoutError::Timeout) if self.stream.is_none() => _ = self.connect(),
                Err(RecvTimeoutError::Timeout) if self.heard.elapsed() > timeout => self.disconnect(),
                Err(RecvTimeoutError::Timeout) => self.write(xid::PING, &Request::Ping(())),
            }
            // Events alone would not keep the session alive.
            if self.stream.is_some() && self.said.elapsed() > timeout / 3 {
                self.write(xid::PING, &Request::Ping(()));
            }
        }
    }

    fn ask(&mut self, request: Request, reply: Sender<Answer>) {
        let deadline = Instant::now() + self.timeout;
        while self.stream.is_none()
            && self.end.is_none()
            && self.connect().is_err()
            && Instant::now() < deadline
        {
            thread::sleep(RETRY);
        }
        if self.stream.is_none() || self.end.is_some() {
            let _ = reply.send(Err(self.end.unwrap_or(ErrorCode::ConnectionLoss)));
            return;
        }
        self.xid = self.xid % i32::MAX + 1;
        self.pending = Some((request.clone(), reply));
        self.write(self.xid_of(&request), &request);
    }

    fn xid_of(&self, request: &Request) -> i32 {
        if matches!(request, Request::Auth(_)) { xid::AUTH } else { self.xid }
    }

    /// Tries each server once. The error is the last one's.
    fn connect(&mut self) -> Result<(), String> {
        let mut why = String::new();
        let share = self.timeout / u32::try_from(self.hosts.len()).unwrap_or(u32::MAX);
        for _ in 0..self.hosts.len() {
            let dialled =
                self.connector.dial(&self.hosts[0], &self.hello, share.max(Duration::from_millis(1)));
            // After a failure, now or later, the next one is tried first.
            self.hosts.rotate_left(1);
            match dialled.and_then(|(stream, granted)| self.begin(stream, granted)) {
                Ok(()) => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => why = error.to_string(),
                Err(error) => {
                    why = match error.kind() {
                        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => "no response".to_owned(),
                        io::ErrorKind::UnexpectedEof => "it closed the connection".to_owned(),
                        _ => error.to_string(),
                    };
                    why += ". Is it running and serving clients?";
                }
            }
        }
        Err(why)
    }

    fn begin(&mut self, stream: UnixStream, granted: ConnectResponse) -> io::Result<()> {
        if granted.timeout <= 0 {
            self.end = Some(ErrorCode::SessionExpired);
            return Ok(());
        }
        let hello = &mut self.hello;
        (hello.session_id, hello.password, hello.timeout) =
            (granted.session_id, granted.password, granted.timeout);
        stream.set_write_timeout(Some(Duration::from_millis(granted.timeout.unsigned_abs().into())))?;
        let (mut reader, jobs, connection) = (stream.try_clone()?, self.jobs.clone(), self.connection);
        thread::spawn(move || {
            while let Ok(frame) = read_frame(&mut reader)
                && jobs.send(Job::Frame(connection, Some(frame))).is_ok()
            {}
            let _ = jobs.send(Job::Frame(connection, None));
        });
        (self.stream, self.heard) = (Some(stream), Instant::now());
        for auth in self.auths.clone() {
            self.write(xid::AUTH, &Request::Auth(auth));
        }
        if !self.watches.is_empty() {
            self.write(xid::SET_WATCHES, &self.set_watches());
        }
        Ok(())
    }

    fn set_watches(&self) -> Request {
        let of = |wanted| {
            self.watches.iter().filter(|(kind, _)| *kind == wanted).map(|(_, path)| path.clone()).collect()
        };
        let [data, exist, child, persistent, recursive]: [Vec<String>; 5] =
            [Watch::Data, Watch::Exist, Watch::Child, Watch::Persistent, Watch::Recursive].map(of);
        let relative_zxid = self.hello.last_zxid_seen;
        // Servers before 3.6 know only the first.
        if persistent.is_empty() && recursive.is_empty() {
            return Request::SetWatches(SetWatchesRequest { relative_zxid, data, exist, child });
        }
        Request::SetWatches2(SetWatches2Request { relative_zxid, data, exist, child, persistent, recursive })
    }

    fn write(&mut self, xid: i32, request: &Request) {
        let mut frame = encode(&RequestHeader { xid, op: request.op().number() });
        request.write(&mut frame);
        self.said = Instant::now();
        if self.stream.as_mut().is_none_or(|stream| stream.write_all(&encode(&frame)).is_err()) {
            self.disconnect();
        }
    }

    fn disconnect(&mut self) {
        if let Some(stream) = self.stream.take() {
            // This ends its reader. It fails if the connection is gone already.
            let _ = stream.shutdown(Shutdown::Both);
            self.connection += 1;
        }
        if let Some((_, reply)) = self.pending.take() {
            let _ = reply.send(Err(ErrorCode::ConnectionLoss));
        }
    }

    /// Handles a frame. Returns `None` if it is malformed.
    fn take(&mut self, mut frame: &[u8]) -> Option<()> {
        self.heard = Instant::now();
        let header = ReplyHeader::read(&mut frame).ok()?;
        if header.xid == xid::NOTIFICATION {
            let WatcherEvent { kind, path, .. } = WatcherEvent::read(&mut frame).ok()?;
            let spent: &[Watch] = match kind {
                event::NODE_DELETED => &[Watch::Data, Watch::Exist, Watch::Child],
                event::NODE_CHILDREN_CHANGED => &[Watch::Child],
                _ => &[Watch::Data, Watch::Exist],
            };
            for watch in spent {
                self.watches.remove(&(*watch, path.clone()));
            }
            self.tell(kind, &path, header.zxid);
            return Some(());
        }
        if self.pending.as_ref().is_none_or(|(request, _)| self.xid_of(request) != header.xid) {
            return Some(());
        }
        let (request, reply) = self.pending.take()?;
        self.hello.last_zxid_seen = self.hello.last_zxid_seen.max(header.zxid);
        let error =
            (header.err != 0).then(|| ErrorCode::from_number(header.err).unwrap_or(ErrorCode::SystemError));
        self.note(request, error);
        let _ = reply.send(error.map_or_else(|| Ok(frame.to_vec()), Err));
        Some(())
    }

    /// Remembers what an answered request has changed about the session.
    fn note(&mut self, request: Request, error: Option<ErrorCode>) {
        let mut watch = |kind, path| _ = self.watches.insert((kind, path));
        match (request, error) {
            (Request::GetData(read) | Request::Exists(read), None) if read.watch => {
                watch(Watch::Data, read.path)
            }
            (Request::Exists(read), Some(ErrorCode::NoNode)) if read.watch => watch(Watch::Exist, read.path),
            (Request::GetChildren(read) | Request::GetChildren2(read), None) if read.watch => {
                watch(Watch::Child, read.path)
            }
            (Request::AddWatch(add), None) => {
                watch(if add.mode == 0 { Watch::Persistent } else { Watch::Recursive }, add.path)
            }
            (Request::RemoveWatches(watches), None) => self.forget(&watches),
            (Request::Auth(auth), None) => self.auths.push(auth),
            // The server closes the connection, and the next one does without this identity.
            (Request::Auth(_), Some(_)) => self.disconnect(),
            (Request::CloseSession(()), _) => self.end = Some(ErrorCode::SessionExpired),
            _ => {}
        }
    }

    fn forget(&mut self, WatchesRequest { path, kind }: &WatchesRequest) {
        let kinds = [
            (Watch::Child, watcher::CHILDREN, shown::CHILD_WATCH_REMOVED),
            (Watch::Data, watcher::DATA, shown::DATA_WATCH_REMOVED),
            (Watch::Exist, watcher::DATA, shown::DATA_WATCH_REMOVED),
            (Watch::Persistent, watcher::PERSISTENT, shown::PERSISTENT_WATCH_REMOVED),
            (Watch::Recursive, watcher::PERSISTENT_RECURSIVE, shown::PERSISTENT_WATCH_REMOVED),
        ];
        let mut events = BTreeSet::new();
        for (watch, meant, event) in kinds {
            if [meant, watcher::ANY].contains(kind) && self.watches.remove(&(watch, path.clone())) {
                events.insert(event);
            }
        }
        events.into_iter().for_each(|event| self.tell(event, path, -1));
    }

    fn tell(&self, kind: i32, path: &str, zxid: i64) {
        (self.watcher)(
            &WatcherEvent { kind, path: inner(&self.root, path).to_owned(), ..WatcherEvent::default() },
            zxid,
        );
    }
}
