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
use crate::checks::Observation;
use crate::checks::zab::safety::{AcknowledgedWrite, Delivery, FinalValue, Leadership};
use crate::checks::zk_election::safety::Succession;
use crate::play::invariant::Broken;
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
                let earlier = self.leaders.get(&epoch).copied();
                Leadership { node: *node, epoch, earlier, has_just_begun: false }.check()?;
                self.leaders.insert(epoch, *node);
            }
            // The start of an epoch is not a transaction, and is forgotten when a server reloads its tree.
            if let Some(before) = self.delivered.insert(*node, server.zxid).filter(|zxid| *zxid as u32 != 0) {
                Delivery { node: *node, before, zxid: server.zxid }.check()?;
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
                AcknowledgedWrite { zxid, last: self.last }.check()?;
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
        let Some(possible) = self.nodes.get(path) else { return Ok(()) };
        FinalValue { node, path, found: znode, possible }.check()
    }

    /// Notes that the service is about to forcibly expire a client's session.
    pub(super) fn expires(&mut self, client: Client, beliefs: &[LeadershipInterval]) {
        let own = beliefs.iter().filter(|interval| interval.client == client && interval.until.is_none());
        self.expired.extend(own.map(|interval| (client, interval.token)));
    }

    /// Checks the candidates' leadership beliefs, given in order of their start.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn believed(&self, beliefs: &[LeadershipInterval]) -> Result<(), Broken> {
        let is_expired =
            |interval: &LeadershipInterval| self.expired.contains(&(interval.client, interval.token));
        for (place, later) in beliefs.iter().enumerate() {
            for earlier in &beliefs[..place] {
                let (is_earlier_expired, is_later_expired) = (is_expired(earlier), is_expired(later));
                Succession { earlier, later, is_earlier_expired, is_later_expired }.check()?;
            }
        }
        Ok(())
    }
}
