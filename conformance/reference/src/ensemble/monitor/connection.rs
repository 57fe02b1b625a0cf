//! Rules for what a server sends its clients: the order and content of responses, and watch events.

use std::collections::VecDeque;

use highwater_jute::codec::Record;
use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, xid,
};
use highwater_jute::{DecodeError, ErrorCode, OpCode, Request, Response, Stat};

use super::super::clients::{WRONG_PASSWORD, failed};
use super::disk::number;
use super::history::Ledger;
use super::service::Service;
use super::{CheckResult, Server};
use highwater_conformance_suite::targets::ensemble::tree::{Entry, Tree, split};

/// A client's connection, as its server sees it.
#[derive(Default)]
pub(super) struct Connection {
    pub(super) id: u64,
    /// The session, once the server has granted it.
    session: Option<i64>,
    /// The latest zxid reported to the client.
    seen: u64,
    has_wrong_password: bool,
    /// Whether the client was active since the server last answered its leader's ping.
    is_touched: bool,
    waiting: VecDeque<Waiting>,
    watches: Vec<Watch>,
}

struct Waiting {
    xid: i32,
    request: Request,
    /// What the server's leader had committed when the request arrived.
    committed: u64,
}

struct Watch {
    path: String,
    /// The event that it waits for. A deletion fires it too.
    event: i32,
    since: i64,
}

impl Watch {
    fn is_due(&self, tree: &Tree) -> bool {
        match (self.event, tree.get(&self.path)) {
            (event::NODE_CREATED, entry) => entry.is_some(),
            (_, None) => true,
            (event::NODE_DATA_CHANGED, Some(entry)) => entry.mzxid > self.since,
            (_, Some(entry)) => entry.pzxid > self.since,
        }
    }
}

fn unreadable(error: DecodeError) -> String {
    format!("sends a client an unreadable message: {error}")
}

impl Server {
    pub(super) fn hear_client(&mut self, id: u64, mut frame: &[u8], ledger: &Ledger, now: u64) {
        let Some(connection) = self.connections.iter_mut().find(|known| known.id == id) else {
            // Other frames may still arrive on a connection that the server has closed.
            if let Ok(ConnectRequest { protocol_version: 0, last_zxid_seen, password, .. }) =
                ConnectRequest::read(&mut frame)
            {
                self.connections.push(Connection {
                    id,
                    seen: last_zxid_seen.cast_unsigned(),
                    has_wrong_password: password == WRONG_PASSWORD,
                    ..Connection::default()
                });
            }
            return;
        };
        let (Some(session), Ok(RequestHeader { xid, op })) =
            (connection.session, RequestHeader::read(&mut frame))
        else {
            return;
        };
        let Some(Ok(request)) = OpCode::from_number(op).map(|op| Request::read(op, &mut frame)) else {
            return;
        };
        self.touched.insert(session, now);
        connection.is_touched = true;
        if let Request::SetWatches(set) = &request {
            for (paths, event) in [
                (&set.data, event::NODE_DATA_CHANGED),
                (&set.exist, event::NODE_CREATED),
                (&set.child, event::NODE_CHILDREN_CHANGED),
            ] {
                connection.watches.extend(paths.iter().map(|path| Watch {
                    path: path.clone(),
                    event,
                    since: set.relative_zxid,
                }));
            }
        }
        if xid != xid::PING {
            let committed = if ledger.delivered_in <= self.is.zab.current { ledger.delivered } else { 0 };
            connection.waiting.push_back(Waiting { xid, request, committed });
        }
    }

    pub(super) fn judge_answers(&mut self, id: u64, mut bytes: &[u8], service: &Service) -> CheckResult {
        require!(
            self.is.serves || self.was.serves,
            "zab/log/2",
            "responds to a client before a leader has synchronised it"
        );
        let Some(connection) = self.connections.iter_mut().find(|known| known.id == id) else {
            return Ok(());
        };
        let (applied, tree) = (self.committed, service.states.get(&self.committed).map(|state| &state.tree));
        while let Some((frame, rest)) = bytes.split_at_checked(4 + number(bytes, 0, 4) as usize) {
            bytes = rest;
            let mut body = &frame[4..];
            let Some(session) = connection.session else {
                let granted = ConnectResponse::read(&mut body).map_err(unreadable)?.session_id;
                connection.session = Some(granted);
                self.adopted.insert(granted, self.is.node);
                require!(
                    granted == 0 || !connection.has_wrong_password,
                    "coordination/session/2",
                    "resumes a session with a wrong password"
                );
                require!(
                    granted == 0 || applied >= connection.seen,
                    "coordination/session/8",
                    "is at {applied:#x}, but accepts a client that has seen {:#x}",
                    connection.seen
                );
                continue;
            };
            let header = ReplyHeader::read(&mut body).map_err(unreadable)?;
            if header.xid == xid::NOTIFICATION {
                connection.judge_event(&WatcherEvent::read(&mut body).map_err(unreadable)?, tree)?;
                continue;
            }
            let zxid = header.zxid.cast_unsigned();
            require!(
                connection.seen <= zxid && zxid <= applied,
                "coordination/watch/2",
                "is at {applied:#x}, and responds as of {zxid:#x} to a client that has seen {:#x}",
                connection.seen
            );
            connection.seen = zxid;
            if header.xid != xid::PING {
                connection.judge_answer(session, &header, body, service)?;
            }
        }
        Ok(())
    }

    /// Checks that a learner's ping lists its active sessions, each with its timeout.
    pub(super) fn judge_touches(&mut self, ping: &[u8]) -> CheckResult {
        for connection in &mut self.connections {
            let names_it = |entry| Some(number(entry, 0, 8).cast_signed()) == connection.session;
            require!(
                !connection.is_touched || ping.chunks(12).any(names_it),
                "coordination/session/4",
                "does not report an active session to its leader"
            );
            connection.is_touched = false;
        }
        Ok(())
    }

    /// Checks that no client is owed anything at the end of a step.
    pub(super) fn judge_waiting_clients(&self, service: &Service) -> CheckResult {
        for connection in &self.connections {
            let (Some(session), Some(state)) = (connection.session, service.states.get(&self.committed))
            else {
                continue;
            };
            require!(self.is.serves, "zab/sync/14", "keeps a client connected without having a leader");
            require!(
                state.sessions.iter().any(|known| known.id == session),
                "coordination/session/5",
                "keeps a client connected after its session has ended"
            );
            connection.judge_watches(&state.tree)?;
            let write = connection
                .waiting
                .front()
                .filter(|first| !matches!(first.request, Request::CloseSession(())));
            if let Some((zxid, _)) = write.and_then(|first| service.decided.get(&(session, first.xid))) {
                require!(
                    *zxid > self.committed,
                    "coordination/node/3",
                    "has applied {zxid:#x}, but does not respond to the client that waits for it"
                );
            }
        }
        Ok(())
    }
}

impl Connection {
    fn judge_event(
        &mut self,
        WatcherEvent { kind, path, .. }: &WatcherEvent,
        tree: Option<&Tree>,
    ) -> CheckResult {
        let Some(tree) = tree else { return Ok(()) };
        let count = self.watches.len();
        self.watches.retain(|watch| match watch.event {
            _ if watch.path != *path => true,
            // The znode may be gone again by the end of the step.
            event::NODE_CREATED => *kind != event::NODE_CREATED,
            awaited => !([awaited, event::NODE_DELETED].contains(kind) && watch.is_due(tree)),
        });
        require!(
            self.watches.len() < count,
            "coordination/watch/1",
            "sends an event of type {kind} for {path}, although no such watch should fire"
        );
        Ok(())
    }

    fn judge_watches(&self, tree: &Tree) -> CheckResult {
        for watch in &self.watches {
            require!(
                !watch.is_due(tree),
                "coordination/watch/2",
                "has not notified a client of a change to {}, which it watches",
                watch.path
            );
        }
        Ok(())
    }

    fn judge_answer(
        &mut self,
        session: i64,
        header: &ReplyHeader,
        mut body: &[u8],
        service: &Service,
    ) -> CheckResult {
        let Some(Waiting { request, committed, xid }) =
            self.waiting.pop_front().filter(|first| first.xid == header.xid)
        else {
            return Err("responds to a client out of order (coordination/node/3)".to_owned());
        };
        let (zxid, error) = (self.seen, ErrorCode::from_number(header.err));
        let Some(tree) = service.states.get(&zxid).map(|state| &state.tree) else { return Ok(()) };
        self.judge_watches(tree)?;
        let response = error
            .is_none()
            .then(|| Response::read(request.op(), &mut body))
            .transpose()
            .map_err(unreadable)?;
        let (path, event) = match (request, response.is_some()) {
            (Request::Exists(read), false) => (read.path, Some(event::NODE_CREATED)),
            (Request::Exists(read) | Request::GetData(read), found) => {
                (read.path, found.then_some(event::NODE_DATA_CHANGED))
            }
            (Request::GetChildren2(read), found) => {
                (read.path, found.then_some(event::NODE_CHILDREN_CHANGED))
            }
            (Request::Sync(_), _) => {
                require!(
                    zxid >= committed,
                    "coordination/session/12",
                    "completes a sync at {zxid:#x}, but {committed:#x} was committed before the sync arrived"
                );
                return Ok(());
            }
            (Request::SetWatches(_) | Request::CloseSession(()), _) => return Ok(()),
            _ => {
                let reported = error.or_else(|| response.as_ref().and_then(failed));
                let is_true = service
                    .decided
                    .get(&(session, xid))
                    .is_some_and(|(at, decided)| *at <= zxid && *decided == reported);
                require!(
                    is_true,
                    "coordination/node/3",
                    "responds to a write at {zxid:#x} with an uncommitted outcome"
                );
                return Ok(());
            }
        };
        require!(
            is_read_of(tree, &path, response.as_ref()),
            "coordination/node/2",
            "reads {path} at {zxid:#x} with data, children or a stat that the requests do not produce"
        );
        self.watches.extend(event.map(|event| Watch { path, event, since: header.zxid }));
        Ok(())
    }
}

fn is_read_of(tree: &Tree, path: &str, response: Option<&Response>) -> bool {
    match (response, tree.get(path)) {
        (None, None) => true,
        (Some(Response::Exists(stat)), Some(entry)) => is_stat_of(entry, stat),
        (Some(Response::GetData(read)), Some(entry)) => {
            is_stat_of(entry, &read.stat) && read.data.as_deref() == Some(entry.value.as_bytes())
        }
        // The root also contains `/zookeeper`.
        (Some(Response::GetChildren2(read)), Some(entry)) if path == "/" => {
            read.children.len() as i32 == entry.children + 1 && read.stat.pzxid == entry.pzxid
        }
        (Some(Response::GetChildren2(read)), Some(entry)) => {
            let is_listed = |(parent, name): (&str, &str)| {
                parent != path || read.children.iter().any(|child| child == name)
            };
            is_stat_of(entry, &read.stat)
                && read.children.len() as i32 == entry.children
                && tree.0.iter().all(|other| is_listed(split(&other.path)))
        }
        _ => false,
    }
}

fn is_stat_of(entry: &Entry, stat: &Stat) -> bool {
    (stat.czxid, stat.mzxid, stat.pzxid, stat.ephemeral_owner)
        == (entry.czxid, entry.mzxid, entry.pzxid, entry.owner.unwrap_or(0))
        && (stat.version, stat.data_length) == (entry.version as i32, entry.value.len() as i32)
        && (stat.num_children, stat.cversion) == (entry.children, 2 * entry.creations - entry.children)
}
