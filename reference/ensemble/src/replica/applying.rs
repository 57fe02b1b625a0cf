//! Applies committed transactions to the tree and responds to the waiting clients.

use highwater_core::Zxid;
use highwater_jute::response::OpResult;
use highwater_jute::{ErrorCode, Response, Transaction, Txn};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::clients::Waiting;
use super::{Replica, Role};
use crate::files::damaged;
use crate::message::ClientId;
use crate::pop_front_if;

/// How many bytes of the log to read at a time.
const READ_BYTES: usize = 1 << 20;

impl<D: Disk> Replica<D> {
    /// Applies the committed transactions up to `through`.
    pub(super) fn apply_through(&mut self, through: Zxid) -> Result<(), LogError> {
        // First, the transactions logged before the last start.
        loop {
            let (from, to) = (self.database.last_zxid(), self.unread.min(through));
            if from >= to {
                break;
            }
            let read = self.log.read(from, to, READ_BYTES)?;
            if read.is_empty() {
                let expected = format!("the committed transactions up to {to}");
                let advice = "Start this server with an empty directory, so that it copies everything from the others.";
                return Err(damaged(
                    "the log",
                    None,
                    format!("no transaction after {from}"),
                    expected,
                    advice,
                ));
            }
            for (zxid, bytes) in read {
                let transaction = Transaction::read(&bytes).map_err(|error| {
                    let advice = "A later version wrote it; run that version.";
                    damaged(
                        "the log",
                        None,
                        format!("transaction {zxid}: {error}"),
                        "a transaction that this version can read",
                        advice,
                    )
                })?;
                self.apply(transaction);
            }
        }
        while let Some(transaction) =
            pop_front_if(&mut self.logged, |next| Zxid::from(next.header.zxid) <= through)
        {
            self.apply(transaction);
        }
        Ok(())
    }

    fn apply(&mut self, transaction: Transaction) {
        self.since_snapshot += 1;
        if matches!(self.role, Role::Looking) {
            return self.database.catch_up(transaction);
        }
        let header = transaction.header;
        let ends = matches!(transaction.txn, Txn::CloseSession(_));
        let result = self.database.apply(transaction);
        self.deliver_notices();
        let Some(client) = self.clients.of_session(header.session_id) else { return };
        self.answer(client, header.cxid, result);
        if ends {
            // Also on expiry: closing the connection is how the session's client finds out.
            self.close_client(client);
        }
    }

    /// Responds to a client if the transaction came from its request.
    fn answer(&mut self, client: ClientId, cxid: i32, result: Result<Response, ErrorCode>) {
        match self.clients.get(client).and_then(|client| client.line.front()) {
            Some(Waiting::Session { says_read_only })
                if matches!(result, Ok(Response::CreateSession(()))) =>
            {
                let says_read_only = *says_read_only;
                let session = self.clients.session(client);
                self.clients.next(client);
                self.answer_session(client, says_read_only, session);
            }
            Some(Waiting::Write { xid }) if *xid == cxid && has_moved(&result) => {
                return self.close_moved(client);
            }
            Some(Waiting::Write { xid }) if *xid == cxid => {
                self.clients.next(client);
                let mut body = std::mem::take(&mut self.scratch);
                body.clear();
                if let Ok(response) = &result {
                    response.write(&mut body);
                }
                self.reply(client, cxid, result.map(|_| ()), &body);
                self.scratch = body;
            }
            _ => return,
        }
        self.advance(client);
    }

    /// Sends watch events. Call it after each change to the tree, before any later read.
    pub(super) fn deliver_notices(&mut self) {
        while let Some(notice) = self.database.poll_notice() {
            let mut frame = Vec::with_capacity(32 + notice.path.len());
            notice.write(&mut frame);
            for client in &notice.clients {
                let client = ClientId(*client);
                if self.clients.get(client).is_some_and(|client| notice.is_for(&client.identities)) {
                    self.clients.send(client, 0, &[&frame]);
                }
            }
        }
    }
}

/// Whether the leader rejected a write because its session has moved to another server.
fn has_moved(result: &Result<Response, ErrorCode>) -> bool {
    match result {
        Ok(Response::Multi(multi)) => {
            multi.results.contains(&OpResult::Error(ErrorCode::SessionMoved.number()))
        }
        Ok(_) => false,
        Err(error) => *error == ErrorCode::SessionMoved,
    }
}
