//! Znodes, compared with the sequential specification.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::targets::ensemble::tree::{Entry, Tree, split};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::coordination::Database;
use highwater_jute::{ErrorCode, Response, Stat};

use super::session::Session;

/// `/zookeeper` and its two children, which the specification leaves out.
const OWN_NODES: usize = 3;

/// A serving server's database, and what the transactions up to its zxid produce.
pub(crate) struct DatabaseState<'a> {
    pub(crate) database: &'a Database,
    pub(crate) zxid: u64,
    pub(crate) tree: &'a Tree,
    /// Sorted by id.
    pub(crate) sessions: &'a [Session],
    /// The database's digest, and that of the first one that was seen at this zxid.
    pub(crate) digest: i64,
    pub(crate) first_digest: i64,
}

fn has_the_sessions(&DatabaseState { database, zxid, sessions, .. }: &DatabaseState<'_>) -> Outcome {
    ensure!(
        database.sessions().eq(sessions.iter().map(|session| (session.id, session.timeout_ms))),
        "what the transactions produce",
        "other sessions at {zxid:#x}"
    );
    Ok(())
}

fn has_the_ephemerals(&DatabaseState { database, zxid, tree, .. }: &DatabaseState<'_>) -> Outcome {
    let found = database.counts().ephemerals;
    let expected = tree.0.iter().filter(|entry| entry.owner.is_some()).count();
    ensure!(
        found == expected,
        "{expected}, which the requests produce",
        "{found} ephemeral nodes at {zxid:#x}"
    );
    Ok(())
}

fn has_the_nodes(&DatabaseState { database, zxid, tree, .. }: &DatabaseState<'_>) -> Outcome {
    let (found, expected) = (database.counts().nodes, tree.0.len() + OWN_NODES);
    ensure!(found == expected, "{expected}, which the requests produce", "{found} nodes at {zxid:#x}");
    Ok(())
}

fn has_the_same_digest(&DatabaseState { zxid, digest, first_digest, .. }: &DatabaseState<'_>) -> Outcome {
    ensure!(digest == first_digest, "the one that was seen there before", "another tree at {zxid:#x}");
    Ok(())
}

/// A server has responded to a read.
pub(crate) struct ReadResponse<'a> {
    pub(crate) path: &'a str,
    /// `None` for an error.
    pub(crate) response: Option<&'a Response>,
    /// The zxid in the response, and what the requests up to it produce.
    pub(crate) zxid: u64,
    pub(crate) tree: &'a Tree,
}

fn read_matches_the_tree(&ReadResponse { path, response, zxid, tree }: &ReadResponse<'_>) -> Outcome {
    let matches = match (response, tree.get(path)) {
        (None, None) => true,
        (Some(Response::Exists(stat)), Some(entry)) => is_stat_of(entry, stat),
        (Some(Response::GetData(read)), Some(entry)) => {
            is_stat_of(entry, &read.stat) && read.data.as_deref() == Some(entry.value.as_bytes())
        }
        // The root also contains `/zookeeper`.
        (Some(Response::GetChildren2(read)), Some(entry)) if path == "/" => {
            read.children.len() as i32 == entry.children + 1 && read.stat.pzxid == entry.pzxid
        }
        (Some(Response::GetChildren2(read)), Some(entry)) => {
            let is_listed = |(parent, name): (&str, &str)| {
                parent != path || read.children.iter().any(|child| child == name)
            };
            is_stat_of(entry, &read.stat)
                && read.children.len() as i32 == entry.children
                && tree.0.iter().all(|other| is_listed(split(&other.path)))
        }
        _ => false,
    };
    ensure!(
        matches,
        "what the requests produce",
        "other data, children or another stat in a read of {path} at {zxid:#x}"
    );
    Ok(())
}

fn is_stat_of(entry: &Entry, stat: &Stat) -> bool {
    (stat.czxid, stat.mzxid, stat.pzxid, stat.ephemeral_owner)
        == (entry.czxid, entry.mzxid, entry.pzxid, entry.owner.unwrap_or(0))
        && (stat.version, stat.data_length) == (entry.version as i32, entry.value.len() as i32)
        && (stat.num_children, stat.cversion) == (entry.children, 2 * entry.creations - entry.children)
}

/// A server has responded to a request.
pub(crate) struct ResponseOrder {
    pub(crate) xid: i32,
    /// The connection's oldest request without a response.
    pub(crate) oldest: Option<i32>,
}

fn responds_in_order(&ResponseOrder { xid, oldest }: &ResponseOrder) -> Outcome {
    ensure!(oldest == Some(xid), "the order of the requests", "a response to request {xid}");
    Ok(())
}

/// A server has responded to a write.
pub(crate) struct WriteResponse {
    pub(crate) zxid: u64,
    pub(crate) error: Option<ErrorCode>,
    /// The zxid and error of the write's transaction, if there is one.
    pub(crate) transaction: Option<(u64, Option<ErrorCode>)>,
}

fn reports_the_committed_result(&WriteResponse { zxid, error, transaction }: &WriteResponse) -> Outcome {
    ensure!(
        transaction.is_some_and(|(at, decided)| at <= zxid && decided == error),
        "the result of its transaction",
        "a response to a write at {zxid:#x} with an uncommitted outcome"
    );
    Ok(())
}

/// A client's oldest request has become a transaction, and has no response at the end of a step.
pub(crate) struct PendingWrite {
    pub(crate) zxid: u64,
    pub(crate) applied: u64,
}

fn responds_once_applied(&PendingWrite { zxid, applied }: &PendingWrite) -> Outcome {
    ensure!(zxid > applied, "a response to its client", "{zxid:#x} applied, and no response");
    Ok(())
}

checks! {
    DatabaseState<'_>: [
        "coordination/session/3" => has_the_sessions,
        "coordination/session/4" => has_the_ephemerals,
        "coordination/node/2" => has_the_nodes,
        "coordination/node/2" => has_the_same_digest
    ];
    ReadResponse<'_>: ["coordination/node/2" => read_matches_the_tree];
    ResponseOrder: ["coordination/node/3" => responds_in_order];
    WriteResponse: ["coordination/node/3" => reports_the_committed_result];
    PendingWrite: ["coordination/node/3" => responds_once_applied];
}
