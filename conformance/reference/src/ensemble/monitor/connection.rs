//! Follows what a server and its clients send each other: requests, responses and watch events.

use std::collections::VecDeque;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::targets::ensemble::tree::Tree;
use highwater_jute::codec::Record;
use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, xid,
};
use highwater_jute::{ErrorCode, OpCode, Request, Response};

use super::super::clients::{WRONG_PASSWORD, failed};
use super::history::History;
use super::service::Service;
use super::{CheckResult, Error, Server};
use crate::checks::coordination::node::{PendingWrite, ReadResponse, ResponseOrder, WriteResponse};
use crate::checks::coordination::session::{ActiveSession, GrantedSession, OpenConnection, SyncResponse};
use crate::checks::coordination::watch::{PendingWatches, ResponseZxid, SentEvent, Watch};
use crate::checks::zab::log::ClientOutput;
use crate::checks::zab::observed::number;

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

impl Server {
    pub(super) fn hear_client(&mut self, id: u64, mut frame: &[u8], history: &History, now: u64) {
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
            let committed = if history.delivered_in <= self.is.zab.current { history.delivered } else { 0 };
            connection.waiting.push_back(Waiting { xid, request, committed });
        }
    }

    pub(super) fn check_responses(
        &mut self,
        id: u64,
        mut bytes: &[u8],
        service: &Service,
    ) -> Result<(), Error> {
        ClientOutput { served: self.was.serves, serves: self.is.serves }.check()?;
        let Some(connection) = self.connections.iter_mut().find(|known| known.id == id) else {
            return Ok(());
        };
        let (applied, tree) = (self.committed, service.states.get(&self.committed).map(|state| &state.tree));
        while let Some((frame, rest)) = bytes.split_at_checked(4 + number(bytes, 0, 4) as usize) {
            bytes = rest;
            let mut body = &frame[4..];
            let Some(session) = connection.session else {
                let granted = ConnectResponse::read(&mut body)?.session_id;
                connection.session = Some(granted);
                self.adopted.insert(granted, self.is.node);
                if granted != 0 {
                    let Connection { has_wrong_password, seen, .. } = *connection;
                    GrantedSession { has_wrong_password, seen, applied }.check()?;
                }
                continue;
            };
            let header = ReplyHeader::read(&mut body)?;
            if header.xid == xid::NOTIFICATION {
                connection.check_event(&WatcherEvent::read(&mut body)?, tree)?;
                continue;
            }
            let zxid = header.zxid.cast_unsigned();
            ResponseZxid { zxid, seen: connection.seen, applied }.check()?;
            connection.seen = zxid;
            if header.xid != xid::PING {
                connection.check_response(session, &header, body, service)?;
            }
        }
        Ok(())
    }

    /// Checks that a learner's ping lists its active sessions, each with its timeout.
    pub(super) fn check_touches(&mut self, ping: &[u8]) -> CheckResult {
        for connection in &mut self.connections {
            if let (true, Some(id)) = (std::mem::take(&mut connection.is_touched), connection.session) {
                let reported =
                    &Vec::from_iter(ping.chunks(12).map(|entry| number(entry, 0, 8).cast_signed()));
                ActiveSession { id, reported }.check()?;
            }
        }
        Ok(())
    }

    /// Checks that no client is owed anything at the end of a step.
    pub(super) fn check_waiting_clients(&self, service: &Service) -> CheckResult {
        for connection in &self.connections {
            let (Some(session), Some(state)) = (connection.session, service.states.get(&self.committed))
            else {
                continue;
            };
            OpenConnection { session, serves: self.is.serves, sessions: &state.sessions }.check()?;
            PendingWatches { watches: &connection.watches, tree: &state.tree }.check()?;
            let write = connection
                .waiting
                .front()
                .filter(|first| !matches!(first.request, Request::CloseSession(())));
            if let Some((zxid, _)) = write.and_then(|first| service.decided.get(&(session, first.xid))) {
                PendingWrite { zxid: *zxid, applied: self.committed }.check()?;
            }
        }
        Ok(())
    }
}

impl Connection {
    fn check_event(
        &mut self,
        WatcherEvent { kind, path, .. }: &WatcherEvent,
        tree: Option<&Tree>,
    ) -> CheckResult {
        let Some(tree) = tree else { return Ok(()) };
        SentEvent { kind: *kind, path, watches: &self.watches, tree }.check()?;
        self.watches.retain(|watch| !watch.ends_with(*kind, path, tree));
        Ok(())
    }

    fn check_response(
        &mut self,
        session: i64,
        header: &ReplyHeader,
        mut body: &[u8],
        service: &Service,
    ) -> Result<(), Error> {
        ResponseOrder { xid: header.xid, oldest: self.waiting.front().map(|first| first.xid) }.check()?;
        let Waiting { request, committed, xid } =
            self.waiting.pop_front().expect("the check requires a request");
        let (zxid, error) = (self.seen, ErrorCode::from_number(header.err));
        let Some(tree) = service.states.get(&zxid).map(|state| &state.tree) else { return Ok(()) };
        PendingWatches { watches: &self.watches, tree }.check()?;
        let response = error.is_none().then(|| Response::read(request.op(), &mut body)).transpose()?;
        let (path, event) = match (request, response.is_some()) {
            (Request::Exists(read), false) => (read.path, Some(event::NODE_CREATED)),
            (Request::Exists(read) | Request::GetData(read), found) => {
                (read.path, found.then_some(event::NODE_DATA_CHANGED))
            }
            (Request::GetChildren2(read), found) => {
                (read.path, found.then_some(event::NODE_CHILDREN_CHANGED))
            }
            (Request::Sync(_), _) => return Ok(SyncResponse { zxid, committed }.check()?),
            (Request::SetWatches(_) | Request::CloseSession(()), _) => return Ok(()),
            _ => {
                let error = error.or_else(|| response.as_ref().and_then(failed));
                let transaction = service.decided.get(&(session, xid)).copied();
                return Ok(WriteResponse { zxid, error, transaction }.check()?);
            }
        };
        ReadResponse { path: &path, response: response.as_ref(), zxid, tree }.check()?;
        self.watches.extend(event.map(|event| Watch { path, event, since: header.zxid }));
        Ok(())
    }
}
