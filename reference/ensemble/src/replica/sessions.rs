//! Creating client sessions, and resuming them on another connection or server.

use bytes::Bytes;
use highwater_core::Zxid;
use highwater_core::coordination::{negotiate, password};
use highwater_core::zab::Link;
use highwater_jute::codec::Record;
use highwater_jute::connect::{ConnectRequest, ConnectResponse};
use highwater_jute::quorum::{Revalidation, packet};
use highwater_jute::request::CreateSessionRequest;
use highwater_jute::{Request, encode};
use highwater_log::disk::Disk;

use super::clients::Waiting;
use super::{Replica, Role};
use crate::message::{ClientId, Output};

impl<D: Disk> Replica<D> {
    /// Handles a client's first frame.
    pub(super) fn connect(&mut self, client: ClientId, frame: &Bytes) {
        let request = ConnectRequest::read(&mut &frame[..]);
        let request = match request {
            Ok(request) if !matches!(self.role, Role::Looking) => request,
            Ok(_) => return self.close_client(client),
            Err(error) => {
                self.report_of(
                    client,
                    format_args!("was disconnected: found no ConnectRequest in its first frame: {error}"),
                );
                return self.close_client(client);
            }
        };
        // The client would go back in time on this server (`coordination/session/8`).
        let (seen, here) = (Zxid::from(request.last_zxid_seen), self.database.last_zxid().max(self.led));
        if request.last_zxid_seen > i64::from(here) {
            self.report_of(
                client,
                format_args!(
                    "was disconnected to try another server: it has seen {seen}, but this one is at {here}"
                ),
            );
            return self.close_client(client);
        }
        let limit = |limit: std::time::Duration| i32::try_from(limit.as_millis()).unwrap_or(i32::MAX);
        let (least, most) = (limit(self.config.session_timeout_min), limit(self.config.session_timeout_max));
        let timeout = negotiate(request.timeout, least, most);
        let is_new = request.session_id == 0;
        let session = if is_new { self.unused_session_id() } else { request.session_id };
        if !is_new && request.password != password(session) {
            self.report_of(client, format_args!("was rejected: wrong password for session {session:#x}"));
            self.answer_session(client, request.read_only.is_some(), None);
            return self.close_client(client);
        }
        if let Some(earlier) = self.clients.claim(client, session, timeout) {
            self.close_client(earlier);
        }
        self.clients.wait(client, Waiting::Session { says_read_only: request.read_only.is_some() });
        if is_new {
            let request = Request::CreateSession(CreateSessionRequest { timeout });
            self.propose(session, 0, client, request);
            return;
        }
        match &mut self.role {
            Role::Leading(leading) => {
                let goes_on = leading.proposer.adopt(session, timeout, self.config.id, self.now);
                self.revalidated(session, goes_on);
            }
            Role::Following(link) => {
                let mut data = Vec::with_capacity(12);
                session.write(&mut data);
                timeout.write(&mut data);
                let link = *link;
                self.write_link(link, packet::REVALIDATE, &data, &[]);
            }
            Role::Looking => {}
        }
    }

    /// Ids come from the wall clock at startup. If that was set back, the next ones may be in use.
    fn unused_session_id(&mut self) -> i64 {
        loop {
            let session = self.session_ids.next_id();
            if !self.database.has_session(session) {
                return session;
            }
        }
    }

    /// Handles a learner's request to revalidate a session, or the leader's response.
    pub(super) fn revalidate(&mut self, link: Link, data: &[u8]) {
        match &mut self.role {
            Role::Leading(leading) => {
                let (mut rest, via) = (data, self.links.get(&link).and_then(|link| link.server));
                let (session, timeout) = (i64::read(&mut rest), i32::read(&mut rest));
                let (Ok(session_id), Ok(timeout), Some(via)) = (session, timeout, via) else {
                    return self.report_invalid("dropped an invalid REVALIDATE from a learner".to_owned());
                };
                let valid = leading.proposer.adopt(session_id, timeout, via, self.now);
                self.write_link(link, packet::REVALIDATE, &encode(&Revalidation { session_id, valid }), &[]);
            }
            Role::Following(leader) if *leader == link => match Record::read(&mut &data[..]) {
                Ok(Revalidation { session_id, valid }) => self.revalidated(session_id, valid),
                Err(error) => self.report_invalid(format!("dropped a REVALIDATE from the leader: {error}")),
            },
            _ => {}
        }
    }

    /// Handles the leader's decision on whether a session is still valid.
    fn revalidated(&mut self, session: i64, goes_on: bool) {
        let Some(client) = self.clients.of_session(session) else { return };
        let first = self.clients.get(client).and_then(|client| client.line.front());
        let Some(Waiting::Session { says_read_only }) = first else { return };
        let says_read_only = *says_read_only;
        self.clients.next(client);
        let timeout = self.clients.session(client).filter(|_| goes_on);
        self.answer_session(client, says_read_only, timeout);
        if goes_on {
            self.advance(client);
        } else {
            self.close_client(client);
        }
    }

    /// Answers a ConnectRequest with the session and its timeout, or with "no such session".
    pub(super) fn answer_session(
        &mut self,
        client: ClientId,
        says_read_only: bool,
        session: Option<(i64, i32)>,
    ) {
        let (session_id, timeout) = session.unwrap_or_default();
        let response = ConnectResponse {
            protocol_version: 0,
            timeout,
            session_id,
            password: if session.is_some() { password(session_id).to_vec() } else { vec![0; 16] },
            read_only: says_read_only.then_some(false),
        };
        self.clients.send(client, 1, &[&encode(&response)]);
    }

    /// Disconnects a client whose session has moved, without a response (`coordination/session/6`). The move
    /// may come from a connect that the client had given up, and connecting again brings the session back.
    pub(super) fn close_moved(&mut self, client: ClientId) {
        self.report_of(client, "was disconnected: its session has moved to another server");
        self.close_client(client);
    }

    /// Disconnects a client after sending its queued data.
    pub(super) fn close_client(&mut self, client: ClientId) {
        self.clients.hand_out(&mut self.outputs);
        if self.clients.remove(client).is_some() {
            self.database.disconnect(client.0);
            self.outputs.push_back(Output::CloseClient { client });
        }
    }
}
