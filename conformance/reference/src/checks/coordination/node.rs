//! Znodes, compared with the sequential specification.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::targets::ensemble::tree::Tree;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::coordination::Database;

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

checks! {
    DatabaseState<'_>: [
        "coordination/session/3" => has_the_sessions,
        "coordination/session/4" => has_the_ephemerals,
        "coordination/node/2" => has_the_nodes,
        "coordination/node/2" => has_the_same_digest
    ];
}
