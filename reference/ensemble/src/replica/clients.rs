//! Connections of clients, and who waits for what.
//!
//! A client is answered in the order in which it asked. So what cannot be answered at once stands in a line, and all that the client asks later
//! behind it: a write until its transaction is applied here, a sync until the leader has answered it.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use highwater_jute::request::PathRequest;
use highwater_jute::{Id, Request};

use crate::message::{ClientId, Output};

/// Somebody who is connected.
#[derive(Debug)]
pub(super) struct Client {
    /// Where it is.
    address: IpAddr,
    /// All that it is.
    pub(super) identities: Vec<Id>,
    /// Its session and the time-out in milliseconds, from when it asked for one.
    pub(super) session: Option<(i64, i32)>,
    /// What it waits for, the oldest first.
    pub(super) line: VecDeque<Waiting>,
    /// Answers and events that are to be sent.
    out: Vec<u8>,
    answered: u32,
    /// The estimated size of the answers to the reads in `line`.
    promised_bytes: usize,
    /// The largest write since `line` was last empty. A read behind it may return that much.
    pub(super) largest_write: usize,
    /// Heard of since the leader was last told.
    is_touched: bool,
}

impl Client {
    /// Bytes of answers that are made or promised, and not yet handed to the driver.
    pub(super) fn backlog(&self) -> usize {
        self.out.len() + self.promised_bytes
    }
}

/// What a client waits for.
#[derive(Debug)]
pub(super) enum Waiting {
    /// The session that it asked for. Whether the answer says if it can write, which old clients do not know.
    Session { says_read_only: bool },
    /// The transaction that becomes of its request.
    Write { xid: i32 },
    /// The leader's word that all is committed that had been proposed.
    Sync { xid: i32, request: PathRequest, is_done: bool },
    /// Its turn.
    Read { xid: i32, request: Request, estimated_bytes: usize },
    /// Its turn to get this error code (0 for success), and to be disconnected if `is_last`.
    Reply { xid: i32, error: i32, is_last: bool },
}

/// All who are connected.
///
/// - A session has one connection at most: a later one takes it over.
#[derive(Debug, Default)]
pub(super) struct Clients {
    all: BTreeMap<ClientId, Client>,
    by_session: BTreeMap<i64, ClientId>,
    /// Those with something to send; some more than once.
    unsent: Vec<ClientId>,
    /// Those heard of since the leader was last told.
    touched: Vec<ClientId>,
    waiting: usize,
}

impl Clients {
    pub(super) fn open(&mut self, id: ClientId, address: IpAddr) {
        let identity = Id { scheme: "ip".into(), id: address.to_string() };
        let client = Client {
            address,
            identities: vec![identity],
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

    /// Forgets a client, with what was to be sent.
    pub(super) fn remove(&mut self, id: ClientId) -> Option<Vec<u8>> {
        let client = self.all.remove(&id)?;
        self.waiting -= client.line.len();
        if let Some((session, _)) = client.session
            && self.by_session.get(&session) == Some(&id)
        {
            self.by_session.remove(&session);
        }
        Some(client.out)
    }

    /// A client asks for a session. Who has it already, and is to be disconnected.
    pub(super) fn claim(&mut self, id: ClientId, session: i64, timeout_ms: i32) -> Option<ClientId> {
        let client = self.all.get_mut(&id)?;
        client.session = Some((session, timeout_ms));
        self.by_session.insert(session, id).filter(|earlier| *earlier != id)
    }

    /// Who is connected with a session.
    pub(super) fn of_session(&self, session: i64) -> Option<ClientId> {
        self.by_session.get(&session).copied()
    }

    /// Where a client is, for people.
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

    /// How many requests are not answered.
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

    /// Takes the first of a client's line.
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

    /// Notes that a client is there.
    pub(super) fn touch(&mut self, id: ClientId) {
        if let Some(client) = self.all.get_mut(&id)
            && !std::mem::replace(&mut client.is_touched, true)
        {
            self.touched.push(id);
        }
    }

    /// Sessions heard of since the last time.
    pub(super) fn take_touched(&mut self) -> Vec<(i64, i32)> {
        let touched = std::mem::take(&mut self.touched);
        let session = |id| {
            let client = self.all.get_mut(&id)?;
            client.is_touched = false;
            client.session
        };
        touched.into_iter().filter_map(session).collect()
    }

    /// Sends a frame, whose length is put in front. It answers `answered` of the client's.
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

    /// Hands out all that is to be sent.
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
