//! What a leader makes of requests.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::coordination::{Asked, Database, Proposer, is_proposed};
use highwater_core::zab::{Input as ZabInput, Link};
use highwater_core::{Instant, ServerId, Token, Zxid};
use highwater_jute::quorum::packet;
use highwater_jute::request::PathRequest;
use highwater_jute::txn::ErrorTxn;
use highwater_jute::{ErrorCode, Id, OpCode, Request, Transaction, Txn, TxnHeader};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::clients::Waiting;
use super::{Replica, Role};
use crate::config::Config;
use crate::message::ClientId;
use crate::pop_front_if;

/// So many sessions are being closed at a time, and more only when these are gone everywhere that counts: however many are over at once, what others ask
/// waits behind no more than these (`coordination/session/9`).
const CLOSING_MAX: usize = 1000;

/// How often nodes are looked for whose time is over (`znode.container.checkIntervalMs`).
const OUTLIVED_INTERVAL: Duration = Duration::from_secs(60);

/// With TTL nodes the leader looks every tick, so that a short time to live is not stretched to a minute.
fn outlived_interval(config: &Config) -> Duration {
    if config.ttl_nodes { config.tick.min(OUTLIVED_INTERVAL) } else { OUTLIVED_INTERVAL }
}

/// What only a leader has.
#[derive(Debug)]
pub(super) struct Leading {
    pub(super) proposer: Proposer,
    /// Transactions that are appended together.
    prepared: Vec<Transaction>,
    /// The zxid of the next.
    next: Zxid,
    /// Who waits for all that had been proposed when they asked.
    syncs: VecDeque<(Token, Asker)>,
    last_token: Token,
    outlived_at: Instant,
}

/// Who asked for a sync.
#[derive(Debug, Clone, Copy)]
pub(super) enum Asker {
    /// A client of this server.
    Client(ClientId),
    /// A learner, for one of its clients.
    Learner(Link),
}

impl Leading {
    pub(super) fn deadline(&self, database: &Database) -> Option<Instant> {
        let expiry = self.proposer.deadline().filter(|_| self.proposer.closing(database) < CLOSING_MAX);
        expiry.into_iter().chain([self.outlived_at]).min()
    }
}

impl<D: Disk> Replica<D> {
    pub(super) fn begin_leading(&mut self, epoch: u32) {
        let last = self.zab.history().last();
        let next = if last.epoch == epoch { last.counter + 1 } else { 1 };
        // One alone has no epochs to tell of.
        if self.config.voters.len() > 1 {
            self.led = Zxid { epoch, counter: 0 };
        }
        self.role = Role::Leading(Box::new(Leading {
            proposer: Proposer::new(&self.database, self.config.tick, self.now),
            prepared: Vec::new(),
            next: Zxid { epoch, counter: next },
            syncs: VecDeque::new(),
            last_token: 0,
            outlived_at: self.now + outlived_interval(&self.config),
        }));
    }

    /// Makes a transaction of a request.
    pub(super) fn prepare(
        &mut self,
        session: i64,
        cxid: i32,
        via: ServerId,
        identities: &[Id],
        request: Request,
    ) {
        let time_ms = self.time_ms();
        let Role::Leading(leading) = &mut self.role else { return };
        let asked = Asked { session, cxid, via, identities, request };
        let transaction = leading.proposer.prepare(&self.database, asked, leading.next, time_ms, self.now);
        leading.push(transaction);
    }

    /// A learner passes on a request.
    pub(super) fn take_forwarded(
        &mut self,
        link: Link,
        session: i64,
        cxid: i32,
        op: i32,
        body: &[u8],
        identities: &[Id],
    ) -> Result<(), LogError> {
        let Some(via) = self.links.get(&link).and_then(|link| link.server) else { return Ok(()) };
        if op == OpCode::Sync.number() {
            return self.sync(Asker::Learner(link));
        }
        let request = OpCode::from_number(op).and_then(|op| Request::read(op, &mut &body[..]).ok());
        match request.filter(is_proposed) {
            Some(request) => self.prepare(session, cxid, via, identities, request),
            None => {
                // Its client is answered in its turn, too.
                let time = self.time_ms();
                let Role::Leading(leading) = &mut self.role else { return Ok(()) };
                let op = OpCode::Error.number();
                let header = TxnHeader { session_id: session, cxid, zxid: leading.next.into(), time, op };
                let txn = Txn::Error(ErrorTxn { err: ErrorCode::MarshallingError.number() });
                leading.push(Transaction { header, txn, digest: None });
            }
        }
        Ok(())
    }

    /// Appends what was prepared since the last time, and proposes it.
    pub(super) fn append_prepared(&mut self) -> Result<(), LogError> {
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        let prepared = std::mem::take(&mut leading.prepared);
        let (Some(first), Ok(count)) = (prepared.first(), u32::try_from(prepared.len())) else {
            return Ok(());
        };
        let Ok(run) = self.zab.append(self.now, count) else {
            // It leads no more, and says so next: those who asked are disconnected.
            return self.carry_out_all();
        };
        assert_eq!(
            run.begin(),
            first.header.zxid.into(),
            "transactions have the numbers that the core gives them"
        );
        for transaction in prepared {
            let mut bytes = Vec::with_capacity(128);
            transaction.write(&mut bytes);
            self.log.append(transaction.header.zxid.into(), Bytes::from(bytes))?;
            self.logged.push_back(transaction);
        }
        self.carry_out_all()
    }

    /// Closes sessions whose time is over, and deletes nodes whose time is.
    pub(super) fn expire_sessions(&mut self) {
        let (now, time_ms, me) = (self.now, self.time_ms(), self.config.id);
        loop {
            let Role::Leading(leading) = &mut self.role else { return };
            if leading.proposer.closing(&self.database) >= CLOSING_MAX {
                break;
            }
            let Some(session) = leading.proposer.expire(now) else { break };
            self.prepare(session, 0, me, &[], Request::CloseSession(()));
        }
        let Role::Leading(leading) = &mut self.role else { return };
        if leading.outlived_at <= now {
            leading.outlived_at = now + outlived_interval(&self.config);
            for path in self.database.outlived(time_ms) {
                self.prepare(0, 0, me, &[], Request::DeleteContainer(PathRequest { path }));
            }
        }
    }

    /// Somebody wants to know when all that has been proposed is committed.
    pub(super) fn sync(&mut self, asker: Asker) -> Result<(), LogError> {
        self.append_prepared()?;
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        leading.last_token += 1;
        let token = leading.last_token;
        leading.syncs.push_back((token, asker));
        self.zab.handle(self.now, ZabInput::Sync { token });
        self.carry_out_all()
    }

    /// It is.
    pub(super) fn synced(&mut self, token: Token) {
        let Role::Leading(leading) = &mut self.role else { return };
        match pop_front_if(&mut leading.syncs, |(asked, _)| *asked == token) {
            Some((_, Asker::Client(client))) => self.client_synced(client),
            Some((_, Asker::Learner(link))) => self.write_link(link, packet::SYNC, &[], &[]),
            None => {}
        }
    }

    /// The oldest sync of a client is answered.
    pub(super) fn client_synced(&mut self, client: ClientId) {
        let line = self.clients.get_mut(client).into_iter().flat_map(|client| &mut client.line);
        let mut open = line.filter_map(|waiting| match waiting {
            Waiting::Sync { is_done, .. } if !*is_done => Some(is_done),
            _ => None,
        });
        if let Some(is_done) = open.next() {
            *is_done = true;
            self.advance(client);
        }
    }
}

impl Leading {
    fn push(&mut self, transaction: Transaction) {
        self.prepared.push(transaction);
        // The last number is never used: the core gives up its epoch before.
        self.next.counter = self.next.counter.wrapping_add(1);
    }
}
