//! Applies each proposed transaction to the sequential specification, to compare the servers with it.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_suite::checks::coordination::node::WriteResult;
use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_conformance_suite::scenario::{Change, Member};
use highwater_conformance_suite::targets::ensemble::tree::Tree;
use highwater_core::coordination::Database;
use highwater_jute::codec::Record;
use highwater_jute::connect::{ConnectRequest, ConnectResponse};
use highwater_jute::{ErrorCode, Transaction, Txn};

use super::super::clients::refusal;
use super::{CheckResult, Server};
use crate::checks::coordination::node::DatabaseState;
use crate::checks::coordination::session::{
    ClosedSession, Expiry, ForwardedWrite, GrantedWrite, NewSession, RequestAfterClose, Session,
};
use crate::checks::zab::broadcast::{Applied, Proposal};
use crate::checks::zab::observed::wide;
use crate::checks::zab::safety::ProposedWrite;

/// The state that results from the transactions up to a zxid.
#[derive(Clone, Default)]
struct State {
    tree: Tree,
    /// Sorted by id.
    sessions: Vec<Session>,
    /// The digest of the first database that was seen in this state.
    digest: Option<i64>,
}

#[derive(Default)]
pub(in super::super) struct Service {
    /// Requests that have not yet become a transaction, by session and xid, each with the server it was sent
    /// to.
    requests: BTreeMap<(i64, i32), (Member, Vec<Change>)>,
    /// The state at each zxid. There is none after a request that touches `/zookeeper`.
    states: BTreeMap<u64, State>,
}

fn error_of(txn: &Txn) -> Option<ErrorCode> {
    match txn {
        Txn::Error(error) => ErrorCode::from_number(error.err),
        Txn::Multi(multi) => multi.txns.iter().find_map(error_of),
        _ => None,
    }
}

impl Server {
    /// Records a new connection, or that a session is active.
    pub(super) fn hear_client(&mut self, id: u64, mut frame: &[u8], now: u64) {
        match self.connections.get(&id) {
            Some(&Some(session)) => _ = self.touched.insert(session, now),
            Some(None) => {}
            // Other frames may still arrive on a connection that the server has closed.
            None => {
                if let Ok(ConnectRequest { protocol_version: 0, .. }) = ConnectRequest::read(&mut frame) {
                    self.connections.insert(id, None);
                }
            }
        }
    }

    /// Records the session that a connection's first response grants.
    pub(super) fn answer_client(&mut self, id: u64, bytes: &[u8]) {
        if let Some(session @ None) = self.connections.get_mut(&id)
            && let Some(mut body) = bytes.get(4..)
            && let Ok(granted) = ConnectResponse::read(&mut body)
        {
            *session = Some(granted.session_id);
            self.adopted.insert(granted.session_id, self.is.node);
        }
    }
}

impl Service {
    /// Records a write that a client sends.
    pub(in super::super) fn ask(&mut self, session: i64, xid: i32, via: Member, changes: &[Change]) {
        self.requests.insert((session, xid), (via, changes.to_vec()));
    }

    /// Checks what a leader has appended in this step.
    pub(super) fn check_proposals(&mut self, server: &mut Server, now: u64) -> CheckResult {
        let (mut before, last) = (server.was.zab.logged, server.is.zab.logged);
        if last == before || !server.leads() {
            return Ok(());
        }
        let files = server.disk.written();
        for zxid in before.max(last >> 32 << 32) + 1..=last {
            let written = files.transaction(zxid).and_then(|bytes| Transaction::read(bytes).ok());
            Proposal { zxid, written: written.as_ref() }.check()?;
            let transaction = written.expect("the check requires a transaction");
            let (key, error) =
                ((transaction.header.session_id, transaction.header.cxid), error_of(&transaction.txn));
            let is_write = !matches!(transaction.txn, Txn::CreateSession(_) | Txn::CloseSession(_));
            let (via, changes) = is_write.then(|| self.requests.remove(&key)).flatten().unzip();
            if let (Some(via), Some(&owner)) = (via, server.adopted.get(&key.0)) {
                ForwardedWrite { via, owner, error }.check()?;
            }
            if is_write {
                ProposedWrite { zxid, error, via }.check()?;
            }
            let state = if before == 0 { Some(State::default()) } else { self.states.get(&before).cloned() };
            let is_specified =
                !changes.iter().flatten().any(|change| change.path().starts_with("/zookeeper"));
            if let Some(mut state) = state.filter(|_| is_specified) {
                match changes {
                    Some(changes) => state.write(&transaction, &changes)?,
                    None => state.open_or_close(&transaction, server, now)?,
                }
                self.states.insert(zxid, State { digest: None, ..state });
            }
            before = zxid;
        }
        Ok(())
    }

    /// Checks the database of a serving server.
    pub(super) fn check_database(&mut self, database: &Database, zxid: u64) -> CheckResult {
        Applied { delivered: wide(database.last_zxid()), committed: zxid }.check()?;
        let Some(State { tree, sessions, digest: first }) = self.states.get_mut(&zxid) else { return Ok(()) };
        let digest = database.digest();
        DatabaseState { database, zxid, tree, sessions, digest, first_digest: *first.get_or_insert(digest) }
            .check()
    }
}

impl State {
    fn open_or_close(
        &mut self,
        Transaction { header, txn, .. }: &Transaction,
        leader: &mut Server,
        now: u64,
    ) -> CheckResult {
        let id = header.session_id;
        match (txn, self.sessions.binary_search_by_key(&id, |session| session.id)) {
            (Txn::CreateSession(created), Ok(at) | Err(at)) => {
                NewSession { id, sessions: &self.sessions }.check()?;
                self.sessions.insert(at, Session { id, timeout_ms: created.timeout, xid: 0 });
                leader.touched.insert(id, now);
            }
            (Txn::CloseSession(closed), Ok(at)) => {
                if let Some(paths) = &closed.paths {
                    ClosedSession { id, paths, tree: &self.tree }.check()?;
                }
                let timeout = Duration::from_millis(self.sessions.remove(at).timeout_ms as u64);
                // A close requested by the client itself has an xid.
                if header.cxid == 0 {
                    let heard_at = leader.serves_since.max(leader.touched.get(&id).copied().unwrap_or(0));
                    Expiry { timeout, silence: Duration::from_micros(now - heard_at) }.check()?;
                }
                self.tree.close(id, header.zxid);
            }
            _ => {}
        }
        Ok(())
    }

    fn write(&mut self, Transaction { header, txn, .. }: &Transaction, changes: &[Change]) -> CheckResult {
        let (zxid, error) = (header.zxid, error_of(txn));
        let Some(session) = self.sessions.iter_mut().find(|session| session.id == header.session_id) else {
            return RequestAfterClose { request: "a write", was_granted: error.is_none() }.check();
        };
        if matches!(error, Some(ErrorCode::SessionMoved | ErrorCode::BadArguments)) {
            return Ok(());
        }
        let after = self.tree.after(changes, session.id, zxid);
        let error = error.map(|error| refusal(error).unwrap_or(error.name()));
        WriteResult { error, possible: std::slice::from_ref(&after) }
            .check()
            .map_err(|it| Violation { found: format!("{zxid:#x} decided as {}", it.found), ..it })?;
        if let Ok(tree) = after {
            GrantedWrite { zxid, xid: header.cxid, last_xid: session.xid }.check()?;
            (self.tree, session.xid) = (tree, header.cxid);
        }
        Ok(())
    }
}
