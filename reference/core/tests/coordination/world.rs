//! A single-server ensemble: the core and its clients, with nothing between them that can fail.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use highwater_core::coordination::{
    Client, Database, IncomingRequest, Loader, Proposer, Settings, SnapshotError, authenticate, is_proposed,
};
use highwater_core::{Instant, ServerId, Token, Zxid};
use highwater_jute::connect::WatcherEvent;
use highwater_jute::request::CreateSessionRequest;
use highwater_jute::{ErrorCode, Id, Request, Response, Transaction};

/// The default settings, with TTL nodes.
pub(crate) fn settings() -> Settings {
    Settings { ttl_nodes: true, ..Settings::default() }
}

/// Feeds a snapshot to a loader in pieces, as if from a socket, and advances `input` past it. Returns `None` if it ends early.
pub(crate) fn load(input: &mut &[u8], zxid: Zxid, piece: usize) -> Result<Option<Database>, SnapshotError> {
    let mut loader = Loader::new(settings());
    let mut given = 0;
    loop {
        given = (given + piece).min(input.len());
        let progress = loader.read(&input[..given])?;
        *input = &input[progress.used..];
        given -= progress.used;
        if progress.is_complete || given == input.len() {
            return Ok(loader.finish(zxid));
        }
    }
}

/// ZooKeeper's `tickTime`.
pub(crate) const TICK: Duration = Duration::from_secs(2);

/// A frame that a client receives, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Frame {
    /// A watch event, with the zxid that triggered it.
    Event(WatcherEvent, i64),
    /// A response, with the last zxid before it.
    Answer(Result<Response, ErrorCode>, i64),
}

#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) session: i64,
    pub(crate) identities: Vec<Id>,
    /// The server that it is connected to.
    pub(crate) via: ServerId,
    /// Its unread frames.
    pub(crate) inbox: Vec<Frame>,
}

#[derive(Debug, Clone)]
pub(crate) struct World {
    settings: Settings,
    pub(crate) database: Database,
    pub(crate) proposer: Proposer,
    pub(crate) zxid: Zxid,
    pub(crate) now: Instant,
    /// The wall-clock time, in milliseconds.
    pub(crate) time: i64,
    /// Uncommitted proposals, each with the connection waiting for it.
    pub(crate) pending: VecDeque<(Option<Token>, Transaction)>,
    /// All committed transactions.
    pub(crate) log: Vec<Transaction>,
    pub(crate) peers: BTreeMap<Token, Peer>,
}

impl World {
    pub(crate) fn new(settings: Settings) -> Self {
        let database = Database::new(settings);
        let now = Instant(0);
        Self {
            settings,
            proposer: Proposer::new(&database, TICK, now),
            database,
            zxid: Zxid::ZERO,
            now,
            time: 1,
            pending: VecDeque::new(),
            log: Vec::new(),
            peers: BTreeMap::new(),
        }
    }

    /// Proposes `request`. `waiting` is the connection to respond to, if any.
    pub(crate) fn propose(
        &mut self,
        waiting: Option<Token>,
        session: i64,
        identities: &[Id],
        request: Request,
    ) {
        self.zxid.counter += 1;
        self.time += 1;
        // Round-trip through the wire format, which some requests do not survive.
        let mut bytes = Vec::new();
        request.write(&mut bytes);
        let transaction = match Request::read(request.op(), &mut &bytes[..]) {
            Ok(request) => {
                let via = waiting.map_or(ServerId(1), |client| self.peers[&client].via);
                let requested = IncomingRequest { session, cxid: 0, via, identities, request };
                self.proposer.prepare(&self.database, requested, self.zxid, self.time, self.now)
            }
            Err(_) => Proposer::refuse(session, 0, ErrorCode::MarshallingError, self.zxid, self.time),
        };
        self.pending.push_back((waiting, transaction));
    }

    /// Commits the oldest proposal.
    pub(crate) fn commit(&mut self) {
        let (waiting, transaction) = self.pending.pop_front().expect("a proposal");
        self.log.push(transaction.clone());
        let response = self.database.apply(transaction);
        self.deliver();
        if let Some(peer) = waiting.and_then(|token| self.peers.get_mut(&token)) {
            peer.inbox.push(Frame::Answer(response, self.database.last_zxid().into()));
        }
    }

    /// Fails over to a new leader, which rebuilds its state from its own log.
    #[allow(dead_code, reason = "the example that includes this file has a leader of its own")]
    pub(crate) fn take_over(&mut self) {
        self.database = Database::new(self.settings);
        for transaction in &self.log {
            self.database.catch_up(transaction.clone());
        }
        self.proposer = Proposer::new(&self.database, TICK, self.now);
    }

    pub(crate) fn commit_all(&mut self) {
        while !self.pending.is_empty() {
            self.commit();
        }
    }

    fn deliver(&mut self) {
        while let Some(notice) = self.database.poll_notice() {
            for client in &notice.clients {
                let Some(peer) = self.peers.get_mut(client) else { continue };
                if notice.is_for(&peer.identities) {
                    let event = WatcherEvent { kind: notice.kind, state: 3, path: notice.path.clone() };
                    peer.inbox.push(Frame::Event(event, notice.zxid));
                }
            }
        }
    }

    /// Connects a client and creates `session`.
    pub(crate) fn connect(&mut self, client: Token, session: i64, timeout: i32) {
        self.propose(None, session, &[], Request::CreateSession(CreateSessionRequest { timeout }));
        self.commit_all();
        self.resume(client, session);
    }

    /// Connects a client and resumes `session`.
    pub(crate) fn resume(&mut self, client: Token, session: i64) {
        let address = Id { scheme: "ip".to_owned(), id: "127.0.0.1".to_owned() };
        let (identities, via, inbox) = (vec![address], ServerId(1), Vec::new());
        self.peers.insert(client, Peer { session, identities, via, inbox });
    }

    pub(crate) fn disconnect(&mut self, client: Token) {
        self.database.disconnect(client);
        self.peers.remove(&client);
    }

    /// Pipelines a client's requests and returns all responses. All writes are proposed before the first is
    /// committed.
    pub(crate) fn ask(&mut self, client: Token, requests: Vec<Request>) -> Vec<Frame> {
        let Peer { session, identities, .. } = self.peers[&client].clone();
        let mut reads = Vec::new();
        for request in requests {
            if is_proposed(&request) {
                self.propose(Some(client), session, &identities, request);
                reads.push(None);
            } else {
                reads.push(Some(request));
            }
        }
        for read in reads {
            match read {
                None => self.commit(),
                Some(request) => {
                    let answer = self.read(client, &request);
                    let is_auth = matches!(request, Request::Auth(_));
                    let zxid = if is_auth { 0 } else { self.database.last_zxid().into() };
                    self.peers.get_mut(&client).expect("a client").inbox.push(Frame::Answer(answer, zxid));
                }
            }
        }
        std::mem::take(&mut self.peers.get_mut(&client).expect("a client").inbox)
    }

    fn read(&mut self, client: Token, request: &Request) -> Result<Response, ErrorCode> {
        if let Request::Auth(auth) = request {
            let ids = authenticate(&auth.scheme, &auth.auth, None).ok_or(ErrorCode::AuthFailed)?;
            let known = &mut self.peers.get_mut(&client).expect("a client").identities;
            known.retain(|id| !ids.contains(id));
            known.extend(ids);
            return Ok(Response::Auth(()));
        }
        let Peer { session, identities, .. } = self.peers[&client].clone();
        let who = Client { connection: client, session, identities: &identities };
        let mut body = Vec::new();
        let read = self.database.read(&who, request, &mut body);
        self.deliver();
        read?;
        let mut rest = &body[..];
        let response = Response::read(request.op(), &mut rest).expect("a response that can be read");
        assert!(rest.is_empty(), "{request:?} gets a response with {} extra bytes", rest.len());
        Ok(response)
    }
}
