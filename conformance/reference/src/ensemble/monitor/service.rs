//! Compares each proposed transaction, and each server's database, with the sequential specification.

use std::collections::BTreeMap;

use highwater_core::coordination::Database;
use highwater_jute::{ErrorCode, Transaction, Txn};

use super::super::clients::refusal;
use super::disk::Files;
use super::{CheckResult, Server};
use highwater_conformance_suite::scenario::{Change, Member};
use highwater_conformance_suite::targets::ensemble::tree::Tree;

/// `/zookeeper` and its two children, which the specification leaves out.
const OWN_NODES: usize = 3;

#[derive(Clone, Copy)]
pub(super) struct Session {
    pub(super) id: i64,
    timeout_ms: i32,
    /// The last of its requests that took effect.
    xid: i32,
}

/// The state that results from the transactions up to a zxid.
#[derive(Clone, Default)]
pub(super) struct State {
    pub(super) tree: Tree,
    /// Sorted by id.
    pub(super) sessions: Vec<Session>,
    /// The digest of the first database that was seen in this state.
    digest: Option<i64>,
}

#[derive(Default)]
pub(in super::super) struct Service {
    /// Requests that have not yet become a transaction, by session and xid, each with the server it was sent
    /// to.
    asked: BTreeMap<(i64, i32), (Member, Vec<Change>)>,
    /// The zxid and error of each request that has become a transaction.
    pub(super) decided: BTreeMap<(i64, i32), (u64, Option<ErrorCode>)>,
    /// The state at each zxid. There is none after a request that touches `/zookeeper`.
    pub(super) states: BTreeMap<u64, State>,
}

fn error_of(txn: &Txn) -> Option<ErrorCode> {
    match txn {
        Txn::Error(error) => ErrorCode::from_number(error.err),
        Txn::Multi(multi) => multi.txns.iter().find_map(error_of),
        _ => None,
    }
}

impl Service {
    /// Records a write that a client sends.
    pub(in super::super) fn ask(&mut self, session: i64, xid: i32, via: Member, changes: &[Change]) {
        self.asked.insert((session, xid), (via, changes.to_vec()));
    }

    /// Checks what a leader has appended in this step.
    pub(super) fn judge_proposals(&mut self, server: &mut Server, now: u64) -> CheckResult {
        let (mut before, last) = (server.was.zab.logged, server.is.zab.logged);
        if last == before || !server.leads() {
            return Ok(());
        }
        let files = Files::written(&server.disk);
        for zxid in before.max(last >> 32 << 32) + 1..=last {
            let Some(Ok(transaction)) = files.transaction(zxid).map(Transaction::read) else {
                return Err(format!("proposes {zxid:#x} without writing it to its log (zab/broadcast/4)"));
            };
            let (key, error) =
                ((transaction.header.session_id, transaction.header.cxid), error_of(&transaction.txn));
            let is_write = !matches!(transaction.txn, Txn::CreateSession(_) | Txn::CloseSession(_));
            let (via, changes) = is_write.then(|| self.asked.remove(&key)).flatten().unzip();
            if let (Some(via), Some(home), None | Some(ErrorCode::SessionMoved)) =
                (via, server.adopted.get(&key.0), error)
            {
                let verb = if error.is_none() { "grants" } else { "refuses" };
                require!(
                    error.is_none() == (via == *home),
                    "coordination/session/6",
                    "{verb} a request from {via} for a session that is attached to {home}"
                );
            }
            if changes.is_some() {
                self.decided.insert(key, (zxid, error));
            }
            require!(
                !is_write || changes.is_some() || error.is_some(),
                "zab/safety/7",
                "proposes {zxid:#x} for a request that no client made, or for the second time"
            );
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
    pub(super) fn judge_database(&mut self, database: &Database, zxid: u64) -> CheckResult {
        let applied = super::wide(database.last_zxid());
        require!(
            applied == zxid,
            "zab/broadcast/5",
            "has applied up to {applied:#x}, but {zxid:#x} is committed"
        );
        let Some(state) = self.states.get_mut(&zxid) else { return Ok(()) };
        let sessions = state.sessions.iter().map(|session| (session.id, session.timeout_ms));
        require!(
            database.sessions().eq(sessions),
            "coordination/session/3",
            "has sessions at {zxid:#x} that differ from what the transactions produce"
        );
        let (counts, digest) = (database.counts(), database.digest());
        let ephemerals = state.tree.0.iter().filter(|entry| entry.owner.is_some()).count();
        require!(
            counts.ephemerals == ephemerals,
            "coordination/session/4",
            "has {} ephemeral nodes at {zxid:#x}, but the requests produce {ephemerals}",
            counts.ephemerals
        );
        require!(
            counts.nodes == state.tree.0.len() + OWN_NODES,
            "coordination/node/2",
            "has nodes at {zxid:#x} that differ from what the requests produce"
        );
        require!(
            *state.digest.get_or_insert(digest) == digest,
            "coordination/node/2",
            "has a different tree at {zxid:#x} than was seen there before"
        );
        Ok(())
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
            (Txn::CreateSession(_), Ok(_)) => {
                return Err(format!("opens the session {id:#x} twice (coordination/session/1)"));
            }
            (Txn::CreateSession(created), Err(at)) => {
                self.sessions.insert(at, Session { id, timeout_ms: created.timeout, xid: 0 });
                leader.touched.insert(id, now);
            }
            (Txn::CloseSession(closed), Ok(at)) => {
                let is_exact = |paths: &Vec<String>| {
                    self.tree.0.iter().all(|entry| paths.contains(&entry.path) == (entry.owner == Some(id)))
                        && paths.iter().all(|path| self.tree.get(path).is_some())
                };
                require!(
                    closed.paths.as_ref().is_none_or(is_exact),
                    "coordination/session/4",
                    "closes a session without deleting exactly its own nodes"
                );
                let timeout_ms = self.sessions.remove(at).timeout_ms;
                let silent_ms =
                    (now - leader.serves_since.max(leader.touched.get(&id).copied().unwrap_or(0))) / 1000;
                // A close requested by the client itself has an xid.
                require!(
                    header.cxid != 0 || silent_ms >= timeout_ms as u64,
                    "coordination/session/4",
                    "expires a session of {timeout_ms} ms after {silent_ms} ms of silence"
                );
                self.tree.close(id, header.zxid);
            }
            _ => {}
        }
        Ok(())
    }

    fn write(&mut self, Transaction { header, txn, .. }: &Transaction, changes: &[Change]) -> CheckResult {
        let (zxid, error) = (header.zxid, error_of(txn));
        let Some(session) = self.sessions.iter_mut().find(|session| session.id == header.session_id) else {
            require!(
                error.is_some(),
                "coordination/session/5",
                "grants a request as {zxid:#x} after its session has ended"
            );
            return Ok(());
        };
        if matches!(error, Some(ErrorCode::SessionMoved | ErrorCode::BadArguments)) {
            return Ok(());
        }
        let after = self.tree.after(changes, session.id, zxid);
        let found = error.map_or("success", |error| refusal(error).unwrap_or(error.name()));
        let expected = after.as_ref().err().copied().unwrap_or("success");
        require!(
            found == expected,
            "coordination/node/3",
            "decides {zxid:#x} as {found}, but the preceding requests imply {expected}"
        );
        if let Ok(tree) = after {
            require!(
                header.cxid > session.xid,
                "coordination/session/6",
                "grants a request as {zxid:#x} after a later one of the same session"
            );
            (self.tree, session.xid) = (tree, header.cxid);
        }
        Ok(())
    }
}
