//! The history of client responses, server reports and candidates' leadership beliefs, and its invariants.
//!
//! | invariant | meaning | clause |
//! |---|---|---|
//! | one leader per epoch | no two servers lead in the same epoch | `zab/safety/4` |
//! | nothing taken back | a server never rolls back what it has delivered while it stays up | `zab/safety/3` |
//! | growing zxids | an acknowledged request has a higher zxid than everything acknowledged before it was sent | `zab/safety/6` |
//! | durable nodes | at the end, every server has each znode's last acknowledged value, or a later one that was in doubt | `zab/safety/8` |
//! | no two believe | no two candidates believe they lead at the same time, unless the first one's session was forcibly expired | `zk-election/safety/2` |
//! | growing tokens | a later leader has a higher token, except one whose session was forcibly expired and that has not noticed yet | `zk-election/safety/1` |
//!
//! The suite's clients change znodes one request at a time, so each znode's possible values are known and no
//! search is needed. Sequential and ephemeral znodes are left to the scenario's expectations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::View;
use super::expect::znode_text;
use crate::play::invariant::{Broken, broken};
use crate::scenario::{Change, Client, Member, Role, Value};
use crate::targets::ensemble::{LeadershipInterval, Znode};

/// A client's write request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Changed {
    /// The client.
    pub client: Client,
    /// The changes, all in one request.
    pub changes: Vec<Change>,
    /// The outcome.
    pub outcome: Outcome,
    /// The service's own message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub told: String,
}

/// The outcome of a write request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The request was applied.
    Acknowledged {
        /// The transaction that applied it.
        zxid: u64,
    },
    /// None of the request was applied.
    Refused,
    /// The request may have been applied, or still may be.
    InDoubt,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acknowledged { zxid } => write!(f, "acknowledged, as {zxid:#x}"),
            Self::Refused => f.write_str("refused"),
            Self::InDoubt => f.write_str("in doubt"),
        }
    }
}

/// The history so far.
#[derive(Debug, Default)]
pub struct History {
    /// By epoch.
    leaders: BTreeMap<u64, Member>,
    /// Current leaders, each with its zxid when it was first seen leading.
    leading: BTreeMap<Member, u64>,
    /// The last zxid of each server that has stayed up since.
    delivered: BTreeMap<Member, u64>,
    /// The highest acknowledged zxid.
    last: u64,
    /// The possible values of each znode, by path. `None` means that it may be missing.
    nodes: BTreeMap<String, BTreeSet<Option<Value>>>,
    /// Tokens of candidates whose sessions were forcibly expired.
    expired: BTreeSet<(Client, u64)>,
}

impl History {
    /// Checks the state that the servers report.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn look(&mut self, view: &View) -> Result<(), Broken> {
        // A server that was down may have lost uncommitted transactions.
        self.delivered.retain(|node, _| !view.down.contains(node));
        let leads = |node: &Member| {
            let server = view.servers.get(node).copied().flatten();
            server.is_some_and(|server| server.role == Role::Leader)
        };
        self.leading.retain(|node, _| leads(node));
        for (node, server) in &view.servers {
            let Some(server) = server.filter(|server| server.role != Role::Unattached) else {
                // A leader that it has followed since may have made it discard uncommitted transactions.
                self.delivered.remove(node);
                continue;
            };
            // The zxid is from the leader's own epoch if it was delivered while leading, or if its counter is
            // still 0. Otherwise it may be the predecessor's.
            let is_own = |first: u64| server.zxid > first || server.zxid.trailing_zeros() >= 32;
            if server.role == Role::Leader && is_own(*self.leading.entry(*node).or_insert(server.zxid)) {
                let epoch = server.epoch();
                let first = *self.leaders.entry(epoch).or_insert(*node);
                if first != *node {
                    let found = format!("{first} and {node}, both leaders in epoch {epoch}");
                    return broken("zab/safety/4", found, "one");
                }
            }
            let before = self.delivered.insert(*node, server.zxid).unwrap_or(0);
            // The start of an epoch is not a transaction, and is forgotten when a server reloads its tree.
            if server.zxid < before && before as u32 != 0 {
                let found = format!("{node} at {:#x}, which was at {before:#x}", server.zxid);
                return broken("zab/safety/3", found, "its zxid never to go back");
            }
        }
        Ok(())
    }

    /// Checks and records the outcome of a request.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn changed(&mut self, changed: &Changed) -> Result<(), Broken> {
        let is_done = match changed.outcome {
            Outcome::Refused => return Ok(()),
            Outcome::InDoubt => false,
            Outcome::Acknowledged { zxid } => {
                if zxid <= self.last {
                    let expected = format!("one beyond {:#x}, which was acknowledged before", self.last);
                    return broken("zab/safety/6", format!("a change acknowledged as {zxid:#x}"), &expected);
                }
                self.last = zxid;
                true
            }
        };
        for change in &changed.changes {
            let (path, value) = match change {
                Change::Create { ephemeral: true, .. } | Change::Create { sequential: true, .. } => continue,
                Change::Check { .. } => continue,
                Change::Create { path, value, .. } | Change::Set { path, value, .. } => {
                    (path, Some(value.clone()))
                }
                Change::Delete { path, .. } => (path, None),
            };
            // A znode not seen before did not exist.
            let known = self.nodes.entry(path.clone()).or_insert_with(|| BTreeSet::from([None]));
            if is_done {
                known.clear();
            }
            known.insert(value);
        }
        Ok(())
    }

    /// The paths of all tracked znodes.
    pub(super) fn paths(&self) -> Vec<String> {
        self.nodes.keys().cloned().collect()
    }

    /// Checks a server's final value for a znode.
    pub(super) fn kept(&self, node: Member, path: &str, znode: Option<&Znode>) -> Result<(), Broken> {
        let Some(known) = self.nodes.get(path) else { return Ok(()) };
        if known.contains(&znode.map(|znode| znode.value.clone())) {
            return Ok(());
        }
        let of = |value: &Option<Value>| value.clone().unwrap_or_else(|| "that it is missing".to_owned());
        let expected = known.iter().map(of).collect::<Vec<_>>().join(", or ");
        broken("zab/safety/8", format!("{path} {} at {node}", znode_text(znode)), &expected)
    }

    /// Notes that the service is about to forcibly expire a client's session.
    pub(super) fn expires(&mut self, client: Client, beliefs: &[LeadershipInterval]) {
        let own = beliefs.iter().filter(|belief| belief.client == client && belief.until.is_none());
        self.expired.extend(own.map(|belief| (client, belief.token)));
    }

    /// Checks the candidates' leadership beliefs, given in order of their start.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn believed(&self, beliefs: &[LeadershipInterval]) -> Result<(), Broken> {
        let is_expired = |belief: &LeadershipInterval| self.expired.contains(&(belief.client, belief.token));
        for (place, later) in beliefs.iter().enumerate() {
            for earlier in &beliefs[..place] {
                // A client cut off for the expiry may reconnect to its session just before it ends, and still
                // lead just after.
                if earlier.token > later.token && !is_expired(later) {
                    let found = format!(
                        "{} leading with the token {:#x} after {} with {:#x}",
                        later.client, later.token, earlier.client, earlier.token
                    );
                    return broken("zk-election/safety/1", found, "a greater token for each new leader");
                }
                let overlaps = earlier.until.is_none_or(|until| until > later.from);
                let is_over = is_expired(earlier) || is_expired(later);
                if overlaps && earlier.client != later.client && !is_over {
                    let found = format!("{} and {}, both leading", earlier.client, later.client);
                    return broken("zk-election/safety/2", found, "the first to have stopped before");
                }
            }
        }
        Ok(())
    }
}
