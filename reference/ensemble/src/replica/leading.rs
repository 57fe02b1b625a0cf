//! Request processing on the leader.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::coordination::{Database, IncomingRequest, Proposer, is_proposed};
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

/// The maximum number of sessions being closed at a time. More are closed only once these closes have taken
/// effect, so however many sessions expire at once, other requests wait behind at most this many
/// (`coordination/session/9`).
const CLOSING_MAX: usize = 1000;

/// How often to check for expired znodes (`znode.container.checkIntervalMs`).
const OUTLIVED_INTERVAL: Duration = Duration::from_secs(60);

/// With TTL nodes the leader checks every tick, so that a short TTL is not stretched to a minute.
fn outlived_interval(config: &Config) -> Duration {
    if config.ttl_nodes { config.tick.min(OUTLIVED_INTERVAL) } else { OUTLIVED_INTERVAL }
}

/// Leader-only state.
#[derive(Debug)]
pub(super) struct Leading {
    pub(super) proposer: Proposer,
    /// Transactions to append as one batch.
    prepared: Vec<Transaction>,
    /// The zxid of the next transaction.
    next: Zxid,
    /// Pending syncs, each waiting for all proposals made before it.
    syncs: VecDeque<(Token, Requester)>,
    last_token: Token,
    outlived_at: Instant,
    /// When it began to lead.
    pub(super) since: Instant,
}

/// The origin of a sync request.
#[derive(Debug, Clone, Copy)]
pub(super) enum Requester {
    /// A client of this server.
    Client(ClientId),
    /// A learner, on behalf of one of its clients.
    Learner(Link),
}

impl Leading {
    pub(super) fn pending_syncs(&self) -> usize {
        self.syncs.len()
    }

    pub(super) fn deadline(&self, database: &Database) -> Option<Instant> {
        let expiry = self.proposer.deadline().filter(|_| self.proposer.closing(database) < CLOSING_MAX);
        expiry.into_iter().chain([self.outlived_at]).min()
    }
}

impl<D: Disk> Replica<D> {
    pub(super) fn begin_leading(&mut self, epoch: u32) {
        let last = self.zab.history().last();
        let next = if last.epoch == epoch { last.counter + 1 } else { 1 };
        // A sole voter does not report epochs.
        if self.config.voters.len() > 1 {
            self.led = Zxid { epoch, counter: 0 };
        }
        self.reset_proposal_sizes();
        let mut proposer = Proposer::new(&self.database, self.config.tick, self.now);
        proposer.set_providers(&self.authentication.providers);
        self.role = Role::Leading(Box::new(Leading {
            proposer,
            prepared: Vec::new(),
            next: Zxid { epoch, counter: next },
            syncs: VecDeque::new(),
            last_token: 0,
            since: self.now,
            outlived_at: self.now + outlived_interval(&self.config),
        }));
    }

    /// Turns a request into a transaction.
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
        let requested = IncomingRequest { session, cxid, via, identities, request };
        let transaction =
            leading.proposer.prepare(&self.database, requested, leading.next, time_ms, self.now);
        leading.push(transaction);
    }

    /// Handles a request forwarded by a learner.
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
            return self.sync(Requester::Learner(link));
        }
        let request = OpCode::from_number(op).and_then(|op| Request::read(op, &mut &body[..]).ok());
        match request.filter(is_proposed) {
            Some(request) => self.prepare(session, cxid, via, identities, request),
            None => {
                // An error transaction keeps the client's responses in order.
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

    /// Appends and proposes the transactions prepared since the last call.
    pub(super) fn append_prepared(&mut self) -> Result<(), LogError> {
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        let prepared = std::mem::take(&mut leading.prepared);
        let (Some(first), Ok(count)) = (prepared.first(), u32::try_from(prepared.len())) else {
            return Ok(());
        };
        let Ok(run) = self.zab.append(self.now, count) else {
            // The core no longer leads. Its next effects say so and disconnect the waiting clients.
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
            self.metrics.proposals.add(bytes.len());
            self.log.append(transaction.header.zxid.into(), Bytes::from(bytes))?;
            self.logged.push_back(transaction);
        }
        self.carry_out_all()
    }

    /// Closes expired sessions and deletes expired znodes.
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

    /// Starts a sync, which completes when all proposals so far are committed.
    pub(super) fn sync(&mut self, asker: Requester) -> Result<(), LogError> {
        self.append_prepared()?;
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        leading.last_token += 1;
        let token = leading.last_token;
        leading.syncs.push_back((token, asker));
        self.zab.handle(self.now, ZabInput::Sync { token });
        self.carry_out_all()
    }

    /// Completes a sync.
    pub(super) fn synced(&mut self, token: Token) {
        let Role::Leading(leading) = &mut self.role else { return };
        match pop_front_if(&mut leading.syncs, |(requested, _)| *requested == token) {
            Some((_, Requester::Client(client))) => self.client_synced(client),
            Some((_, Requester::Learner(link))) => self.write_link(link, packet::SYNC, &[], &[]),
            None => {}
        }
    }

    /// Marks a client's oldest pending sync as done.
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
        // The last counter value is never used, because the core gives up its epoch first.
        self.next.counter = self.next.counter.wrapping_add(1);
    }
}
