//! Client connections and their pending requests.
//!
//! A client gets responses in request order. A request that cannot be answered at once is queued, and the
//! client's later requests queue behind it. A write waits until its transaction is applied here, and a sync
//! until the leader has answered it.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use highwater_core::coordination::address_identity;
use highwater_jute::request::PathRequest;
use highwater_jute::{ErrorCode, Id, Request};

use super::SaslServer;
use crate::message::{ClientId, Output};

/// A connected client.
#[derive(Debug)]
pub(super) struct Client {
    /// Its remote address.
    address: IpAddr,
    /// Its identities for ACL checks.
    pub(super) identities: Vec<Id>,
    /// Its SASL exchange, if the server has SASL.
    pub(super) sasl: Option<Box<dyn SaslServer>>,
    /// Whether it has failed to authenticate. Its further frames are dropped until it is disconnected.
    pub(super) is_refused: bool,
    /// Its session id and timeout in milliseconds, set once it has requested a session.
    pub(super) session: Option<(i64, i32)>,
    /// Its pending requests, oldest first.
    pub(super) line: VecDeque<Waiting>,
    /// Responses and events waiting to be sent.
    out: Vec<u8>,
    answered: u32,
    /// The estimated size of the responses to the reads in `line`.
    promised_bytes: usize,
    /// The largest write since `line` was last empty. A read behind it may return that much.
    pub(super) largest_write: usize,
    /// Whether it has been active since the last report to the leader.
    is_touched: bool,
}

impl Client {
    /// The size of the responses, buffered or still to be produced, that have not been handed to the driver.
    pub(super) fn backlog(&self) -> usize {
        self.out.len() + self.promised_bytes
    }
}

/// A pending request.
#[derive(Debug)]
pub(super) enum Waiting {
    /// A session request. `says_read_only` is whether the response includes the read-only flag, which old
    /// clients do not know.
    Session { says_read_only: bool },
    /// A write, waiting for its transaction.
    Write { xid: i32 },
    /// A sync, waiting for the leader to confirm that all earlier proposals are committed.
    Sync { xid: i32, request: PathRequest, is_done: bool },
    /// A read, waiting for its turn.
    Read { xid: i32, request: Request, estimated_bytes: usize },
    /// An error, waiting for its turn to be sent.
    Reply { xid: i32, error: ErrorCode },
    /// A response that does not depend on the tree, with the `zxid` that ZooKeeper gives it. The client is
    /// then disconnected if `is_last`.
    Aside { xid: i32, zxid: i64, error: i32, body: Vec<u8>, is_last: bool },
    /// A request of a session that has moved to another server. It ends the connection when its turn comes.
    Moved,
}

/// All connected clients.
///
/// - A session has at most one connection. A later one takes it over.
#[derive(Debug, Default)]
pub(super) struct Clients {
    all: BTreeMap<ClientId, Client>,
    by_session: BTreeMap<i64, ClientId>,
    /// Clients with data to send. May contain duplicates.
    unsent: Vec<ClientId>,
    /// Clients that have been active since the last report to the leader.
    touched: Vec<ClientId>,
    /// The timeouts of the sessions that were active since then, on connections that have ended.
    disconnected: BTreeMap<i64, i32>,
    waiting: usize,
}

impl Clients {
    pub(super) fn open(&mut self, id: ClientId, address: IpAddr) {
        let client = Client {
            address: address.to_canonical(),
            identities: vec![address_identity(address)],
            sasl: None,
            is_refused: false,
            session: None,
            line: VecDeque::new(),
            out: Vec::new(),
            answered: 0,
            promised_bytes: 0,
            largest_write: 0,
            is_touched: false,
        };
        self.all.insert(id, client);
    }

    pub(super) fn get(&self, id: ClientId) -> Option<&Client> {
        self.all.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: ClientId) -> Option<&mut Client> {
        self.all.get_mut(&id)
    }

    /// Removes a client and returns its unsent data.
    pub(super) fn remove(&mut self, id: ClientId) -> Option<Vec<u8>> {
        self.keep_touch(id);
        let client = self.all.remove(&id)?;
        self.waiting -= client.line.len();
        if let Some((session, _)) = client.session
            && self.by_session.get(&session) == Some(&id)
        {
            self.by_session.remove(&session);
        }
        Some(client.out)
    }

    /// The leader must still hear of a connection's last request, unless another has taken its session over.
    fn keep_touch(&mut self, id: ClientId) {
        let session = self.all.get(&id).filter(|client| client.is_touched).and_then(|client| client.session);
        self.disconnected.extend(session.filter(|(session, _)| self.by_session.get(session) == Some(&id)));
    }

    /// Binds a session to a client. Returns the session's previous client, which must be disconnected.
    pub(super) fn claim(&mut self, id: ClientId, session: i64, timeout_ms: i32) -> Option<ClientId> {
        // Its earlier timeout must not replace this one.
        self.disconnected.remove(&session);
        let client = self.all.get_mut(&id)?;
        client.session = Some((session, timeout_ms));
        self.by_session.insert(session, id).filter(|earlier| *earlier != id)
    }

    /// Returns the client connected with this session.
    pub(super) fn of_session(&self, session: i64) -> Option<ClientId> {
        self.by_session.get(&session).copied()
    }

    /// Formats a client's address for messages.
    pub(super) fn place(&self, id: ClientId) -> String {
        self.all.get(&id).map_or_else(|| "somewhere".to_owned(), |client| client.address.to_string())
    }

    pub(super) fn session(&self, id: ClientId) -> Option<(i64, i32)> {
        self.all.get(&id)?.session
    }

    pub(super) fn all(&self) -> Vec<ClientId> {
        self.all.keys().copied().collect()
    }

    pub(super) fn with_session(&self) -> usize {
        self.by_session.len()
    }

    /// The number of unanswered requests.
    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    pub(super) fn wait(&mut self, id: ClientId, what: Waiting) {
        if let Some(client) = self.all.get_mut(&id) {
            if let Waiting::Read { estimated_bytes, .. } = &what {
                client.promised_bytes += estimated_bytes;
            }
            client.line.push_back(what);
            self.waiting += 1;
        }
    }

    /// Pops a client's oldest pending request.
    pub(super) fn next(&mut self, id: ClientId) -> Option<Waiting> {
        let client = self.all.get_mut(&id)?;
        let next = client.line.pop_front();
        if let Some(Waiting::Read { estimated_bytes, .. }) = &next {
            client.promised_bytes -= estimated_bytes;
        }
        if client.line.is_empty() {
            client.largest_write = 0;
        }
        self.waiting -= usize::from(next.is_some());
        next
    }

    /// Marks a client as active.
    pub(super) fn touch(&mut self, id: ClientId) {
        if let Some(client) = self.all.get_mut(&id)
            && !std::mem::replace(&mut client.is_touched, true)
        {
            self.touched.push(id);
        }
    }

    /// Returns the sessions that have been active since the last call.
    pub(super) fn take_touched(&mut self) -> Vec<(i64, i32)> {
        let touched = std::mem::take(&mut self.touched);
        let session = |id| {
            let client = self.all.get_mut(&id)?;
            client.is_touched = false;
            client.session
        };
        std::mem::take(&mut self.disconnected)
            .into_iter()
            .chain(touched.into_iter().filter_map(session))
            .collect()
    }

    /// Queues a frame with a length prefix. It answers `answered` of the client's frames.
    pub(super) fn send(&mut self, id: ClientId, answered: u32, parts: &[&[u8]]) {
        let Some(client) = self.all.get_mut(&id) else { return };
        if client.out.is_empty() {
            self.unsent.push(id);
        }
        let length: usize = parts.iter().map(|part| part.len()).sum();
        client.out.extend_from_slice(&(length as u32).to_be_bytes());
        parts.iter().for_each(|part| client.out.extend_from_slice(part));
        client.answered += answered;
    }

    /// Moves all unsent data to `outputs`.
    pub(super) fn hand_out(&mut self, outputs: &mut VecDeque<Output>) {
        for id in self.unsent.drain(..) {
            let Some(client) = self.all.get_mut(&id).filter(|client| !client.out.is_empty()) else {
                continue;
            };
            let (bytes, answered) =
                (std::mem::take(&mut client.out).into(), std::mem::take(&mut client.answered));
            outputs.push_back(Output::ClientSend { client: id, bytes, answered });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(clients: &mut Clients, id: u64, session: i64, timeout_ms: i32) {
        clients.open(ClientId(id), IpAddr::from([127, 0, 0, 1]));
        if let Some(earlier) = clients.claim(ClientId(id), session, timeout_ms) {
            clients.remove(earlier);
        }
    }

    #[test]
    fn last_request_of_a_connection_is_reported_once() {
        let mut clients = Clients::default();
        connect(&mut clients, 1, 7, 4000);
        connect(&mut clients, 2, 8, 4000);
        clients.touch(ClientId(1));
        clients.all().into_iter().for_each(|id| drop(clients.remove(id)));
        assert_eq!([clients.take_touched(), clients.take_touched()], [vec![(7, 4000)], vec![]]);
    }

    #[test]
    fn resumed_session_is_not_reported_with_its_earlier_timeout() {
        for has_ended in [false, true] {
            let mut clients = Clients::default();
            connect(&mut clients, 1, 7, 4000);
            clients.touch(ClientId(1));
            if has_ended {
                clients.remove(ClientId(1));
            }
            connect(&mut clients, 2, 7, 9000);
            assert_eq!(clients.take_touched(), []);
        }
    }
}
