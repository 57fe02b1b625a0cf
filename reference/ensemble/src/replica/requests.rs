//! Client request handling.

use bytes::Bytes;
use highwater_core::coordination::{self, is_proposed};
use highwater_jute::codec::Record;
use highwater_jute::connect::{ReplyHeader, RequestHeader};
use highwater_jute::quorum::packet;
use highwater_jute::{ErrorCode, OpCode, Request};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::clients::{Client, Waiting};
use super::leading::Requester;
use super::{Replica, Role};
use crate::message::ClientId;

/// A client's next request is held back while its backlog of responses exceeds this many bytes.
const BACKLOG_BYTES_MAX: usize = 1 << 20;

impl<D: Disk> Replica<D> {
    /// Whether a client's next frame should be passed in now, given the bytes that the driver has yet to
    /// write to it.
    ///
    /// A driver that holds frames back until then bounds the memory used for responses, and slows busy
    /// clients down before their writes would be rejected with `ThrottledOp` (`coordination/session/10`).
    pub fn has_room_for(&self, client: ClientId, unwritten_bytes: usize) -> bool {
        self.clients.get(client).is_none_or(|known| {
            let is_crowded = self.clients.waiting() >= self.config.outstanding_max / 2;
            known.backlog() + unwritten_bytes <= BACKLOG_BYTES_MAX && (known.line.is_empty() || !is_crowded)
        })
    }

    pub(super) fn take_frame(&mut self, client: ClientId, frame: Bytes) -> Result<(), LogError> {
        match self.clients.get(client) {
            None | Some(Client { is_refused: true, .. }) => {}
            Some(known) if known.session.is_none() => self.connect(client, &frame),
            Some(_) => self.take_request(client, &frame)?,
        }
        Ok(())
    }

    fn take_request(&mut self, client: ClientId, frame: &Bytes) -> Result<(), LogError> {
        self.touch(client);
        let mut body = &frame[..];
        let Ok(RequestHeader { xid, op }) = RequestHeader::read(&mut body) else {
            let found = frame.len();
            self.report_of(
                client,
                format_args!("was disconnected: found a frame of {found} bytes, expected a request"),
            );
            self.close_client(client);
            return Ok(());
        };
        if !self.is_authenticated(client) && ![OpCode::Auth.number(), OpCode::Sasl.number()].contains(&op) {
            self.refuse_unauthenticated(client, xid);
            return Ok(());
        }
        // These operations are internal to servers, except for a check, which is only valid inside a multi.
        let others = [OpCode::CreateSession, OpCode::DeleteContainer, OpCode::Check, OpCode::Error];
        let Some(op) = OpCode::from_number(op).filter(|op| !others.contains(op)) else {
            self.report_of(
                client,
                format_args!("was disconnected: found the operation {op}, expected a client operation"),
            );
            let error = ErrorCode::Unimplemented.number();
            self.queue(client, Waiting::Aside { xid, zxid: -1, error, body: Vec::new(), is_last: true });
            return Ok(());
        };
        let request = match Request::read(op, &mut &body[..]) {
            Ok(request) => request,
            Err(error) if matches!(op, OpCode::Auth | OpCode::Sasl) => {
                self.report_of(client, format_args!("was disconnected: found a malformed {op:?}: {error}"));
                self.close_client(client);
                return Ok(());
            }
            Err(_) if self.has_left(client) => {
                self.queue(client, Waiting::Moved);
                return Ok(());
            }
            Err(error) => {
                self.report_of(client, format_args!("sent a malformed {op:?}, which was rejected: {error}"));
                self.tell(client, xid, ErrorCode::MarshallingError);
                return Ok(());
            }
        };
        match request {
            Request::Auth(auth) => self.take_auth(client, xid, &auth, body),
            Request::Sasl(sasl) => self.take_sasl(client, xid, &sasl.token.unwrap_or_default()),
            // Never forwarded: a real ZooKeeper as leader might change the members, which this server cannot follow.
            Request::Reconfig(_) => self.tell(client, xid, ErrorCode::ReconfigDisabled),
            request if is_proposed(&request) => {
                if self.clients.waiting() >= self.config.outstanding_max {
                    self.tell(client, xid, ErrorCode::ThrottledOp);
                    return Ok(());
                }
                self.clients.wait(client, Waiting::Write { xid });
                if let Some(known) = self.clients.get_mut(client) {
                    known.largest_write = known.largest_write.max(frame.len());
                }
                let session = self.clients.session(client).map_or(0, |(session, _)| session);
                match &self.role {
                    // Forward the raw body for the leader to parse.
                    Role::Following(link) => self.forward(*link, session, xid, op, body, client),
                    _ => self.propose(session, xid, client, request),
                }
            }
            _ if self.has_left(client) => self.queue(client, Waiting::Moved),
            Request::Sync(request) => {
                self.clients.wait(client, Waiting::Sync { xid, request, is_done: false });
                match &self.role {
                    Role::Following(link) => {
                        let session = self.clients.session(client).map_or(0, |(session, _)| session);
                        let link = *link;
                        if let Some(link) = self.links.get_mut(&link) {
                            link.syncs.push_back(client);
                        }
                        self.forward(link, session, xid, op, body, client);
                    }
                    _ => self.sync(Requester::Client(client))?,
                }
            }
            request => {
                if self.clients.get(client).is_some_and(|client| client.line.is_empty()) {
                    self.answer_read(client, xid, &request);
                } else {
                    let written = self.clients.get(client).map_or(0, |known| known.largest_write);
                    let estimated_bytes = self.database.estimate_answer(&request).max(written);
                    self.clients.wait(client, Waiting::Read { xid, request, estimated_bytes });
                }
            }
        }
        Ok(())
    }

    /// Records that the client is alive.
    fn touch(&mut self, client: ClientId) {
        match &mut self.role {
            Role::Leading(leading) => {
                if let Some((session, timeout)) = self.clients.session(client) {
                    leading.proposer.touch(session, timeout, self.now);
                }
            }
            _ => self.clients.touch(client),
        }
    }

    /// Whether the client's session has moved to another server. Only the leader knows.
    fn has_left(&self, client: ClientId) -> bool {
        let Role::Leading(leading) = &self.role else { return false };
        let session = self.clients.session(client);
        session.is_some_and(|(session, _)| leading.proposer.has_left(session, self.config.id))
    }

    /// Queues an error behind the client's pending requests.
    fn tell(&mut self, client: ClientId, xid: i32, error: ErrorCode) {
        self.queue(client, Waiting::Reply { xid, error });
    }

    pub(super) fn queue(&mut self, client: ClientId, what: Waiting) {
        self.clients.wait(client, what);
        self.advance(client);
    }

    /// Turns a request into a transaction, or forwards it to the leader.
    pub(super) fn propose(&mut self, session: i64, cxid: i32, client: ClientId, request: Request) {
        match &self.role {
            Role::Leading(_) => {
                // Move the identities out and back to avoid a copy.
                let lent = |client: &mut Client| std::mem::take(&mut client.identities);
                let identities = self.clients.get_mut(client).map_or_else(Vec::new, lent);
                self.prepare(session, cxid, self.config.id, &identities, request);
                if let Some(client) = self.clients.get_mut(client) {
                    client.identities = identities;
                }
            }
            Role::Following(link) => {
                let mut body = Vec::new();
                request.write(&mut body);
                self.forward(*link, session, cxid, request.op(), &body, client);
            }
            Role::Looking => {}
        }
    }

    fn forward(
        &mut self,
        link: highwater_core::zab::Link,
        session: i64,
        cxid: i32,
        op: OpCode,
        body: &[u8],
        client: ClientId,
    ) {
        let mut data = Vec::with_capacity(16 + body.len());
        session.write(&mut data);
        cxid.write(&mut data);
        op.number().write(&mut data);
        data.extend_from_slice(body);
        let identities = self.clients.get(client).map_or(&[][..], |client| &client.identities);
        if let Some(link) = self.links.get_mut(&link) {
            link.write(packet::REQUEST, &data, identities);
        }
    }

    /// Answers a read, or any other request that changes no znode.
    fn answer_read(&mut self, client: ClientId, xid: i32, request: &Request) {
        let mut body = std::mem::take(&mut self.scratch);
        body.clear();
        let Some(known) = self.clients.get(client) else { return };
        let session = known.session.map_or(0, |(session, _)| session);
        let who = coordination::Client { connection: client.0, session, identities: &known.identities };
        let result = self.database.read(&who, request, &mut body);
        // Send events before the response, or the client would mistake them for later changes.
        self.deliver_notices();
        self.reply(client, xid, result, &body);
        self.scratch = body;
    }

    /// Sends a response to a client.
    pub(super) fn reply(&mut self, client: ClientId, xid: i32, result: Result<(), ErrorCode>, body: &[u8]) {
        let err = result.err().map_or(0, ErrorCode::number);
        let header = ReplyHeader { xid, zxid: self.database.last_zxid().into(), err };
        self.send_reply(client, header, if err == 0 { body } else { &[] });
    }

    fn send_reply(&mut self, client: ClientId, header: ReplyHeader, body: &[u8]) {
        let mut head = [0; 16];
        head[..4].copy_from_slice(&header.xid.to_be_bytes());
        head[4..12].copy_from_slice(&header.zxid.to_be_bytes());
        head[12..].copy_from_slice(&header.err.to_be_bytes());
        self.clients.send(client, 1, &[&head, body]);
    }

    /// Answers the requests at the front of a client's queue that are ready.
    pub(super) fn advance(&mut self, client: ClientId) {
        loop {
            let first = self.clients.get(client).and_then(|client| client.line.front());
            match first {
                Some(
                    Waiting::Session { .. } | Waiting::Write { .. } | Waiting::Sync { is_done: false, .. },
                )
                | None => return,
                Some(_) => {}
            }
            match self.clients.next(client) {
                Some(Waiting::Read { xid, request, .. }) => self.answer_read(client, xid, &request),
                Some(Waiting::Sync { xid, request, .. }) => {
                    self.answer_read(client, xid, &Request::Sync(request))
                }
                Some(Waiting::Moved) => return self.close_moved(client),
                Some(Waiting::Reply { xid, error }) => self.reply(client, xid, Err(error), &[]),
                Some(Waiting::Aside { xid, zxid, error, body, is_last }) => {
                    self.send_reply(client, ReplyHeader { xid, zxid, err: error }, &body);
                    if is_last {
                        return self.close_client(client);
                    }
                }
                _ => return,
            }
        }
    }
}
