//! What clients were told, what servers said, who believed to lead, and what must hold of it.
//!
//! | invariant | says | clause |
//! |---|---|---|
//! | one leader an epoch | no two servers lead in one epoch | `zab/safety/4` |
//! | nothing taken back | what a server that is up has delivered it does not take back | `zab/safety/3` |
//! | growing zxids | what is acknowledged has a greater zxid than all that was acknowledged before it was asked for | `zab/safety/6` |
//! | durable nodes | in the end every server has what was acknowledged last of a node, or what was in doubt since | `zab/safety/8` |
//! | no two believe | no two candidates believe to lead at one time, unless the session of the first was ended over its head | `zk-election/safety/2` |
//! | growing tokens | who leads later has the greater token, but for one whose session was ended over its head, and who has not heard of it yet | `zk-election/safety/1` |
//!
//! Clients of the suite change nodes one request after the other, so that of each node it is known what it may be: nothing has to be searched for. What is sequential
//! or ephemeral is left to what the scenario expects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::View;
use super::expect::told;
use crate::play::invariant::{Broken, broken};
use crate::scenario::{Change, Client, Member, Role, Value};
use crate::target::ensemble::{Belief, Znode};

/// What a client asked to be changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Changed {
    /// Who.
    pub client: Client,
    /// What, in one request.
    pub changes: Vec<Change>,
    /// What came of it.
    pub outcome: Outcome,
    /// In the service's words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub told: String,
}

/// What came of a request that changes nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// It was done by this transaction.
    Acknowledged {
        /// Which.
        zxid: u64,
    },
    /// Nothing of it was done.
    Refused,
    /// It may have been done, or may be still.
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

/// What is known so far.
#[derive(Debug, Default)]
pub struct History {
    /// By epoch.
    leaders: BTreeMap<u64, Member>,
    /// Who leads, with the zxid that it had when that was seen first.
    leading: BTreeMap<Member, u64>,
    /// The last zxid of each server that has been up since.
    delivered: BTreeMap<Member, u64>,
    /// The greatest zxid that was acknowledged.
    last: u64,
    /// By path, what a node may be: nothing where it may be missing.
    nodes: BTreeMap<String, BTreeSet<Option<Value>>>,
    /// Tokens of candidates whose sessions the service ended over their heads.
    expired: BTreeSet<(Client, u64)>,
}

impl History {
    /// Looks at what servers say.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn look(&mut self, view: &View) -> Result<(), Broken> {
        // Who was down may have lost what was not committed.
        self.delivered.retain(|node, _| !view.down.contains(node));
        let leads = |node: &Member| {
            let server = view.servers.get(node).copied().flatten();
            server.is_some_and(|server| server.role == Role::Leader)
        };
        self.leading.retain(|node, _| leads(node));
        for (node, server) in &view.servers {
            let Some(server) = server.filter(|server| server.role != Role::Unattached) else {
                // It may have been made to forget what was not committed, by a leader that it has followed since.
                self.delivered.remove(node);
                continue;
            };
            // Its last transaction is of its own epoch if it was delivered while it led, or none of the epoch was. Otherwise that may be its predecessor's.
            let is_own = |first: u64| server.zxid > first || server.zxid.trailing_zeros() >= 32;
            if server.role == Role::Leader && is_own(*self.leading.entry(*node).or_insert(server.zxid)) {
                let epoch = server.epoch();
                let first = *self.leaders.entry(epoch).or_insert(*node);
                if first != *node {
                    return broken(
                        "zab/safety/4",
                        format!("{first} and {node}, both leaders in epoch {epoch}"),
                        "one",
                    );
                }
            }
            let before = self.delivered.insert(*node, server.zxid).unwrap_or(0);
            // The beginning of an epoch is no transaction, and is forgotten when a server reloads its tree.
            if server.zxid < before && before as u32 != 0 {
                let found = format!("{node} at {:#x}, which was at {before:#x}", server.zxid);
                return broken("zab/safety/3", found, "its zxid never to go back");
            }
        }
        Ok(())
    }

    /// What came of a request.
    ///
    /// # Errors
    /// The first invariant that does not hold.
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
            // A node that was never heard of was not there.
            let known = self.nodes.entry(path.clone()).or_insert_with(|| BTreeSet::from([None]));
            if is_done {
                known.clear();
            }
            known.insert(value);
        }
        Ok(())
    }

    /// The nodes of which something is known.
    pub(super) fn paths(&self) -> Vec<String> {
        self.nodes.keys().cloned().collect()
    }

    /// What a server has in the end.
    pub(super) fn kept(&self, node: Member, path: &str, znode: Option<&Znode>) -> Result<(), Broken> {
        let Some(known) = self.nodes.get(path) else { return Ok(()) };
        if known.contains(&znode.map(|znode| znode.value.clone())) {
            return Ok(());
        }
        let of = |value: &Option<Value>| value.clone().unwrap_or_else(|| "that it is missing".to_owned());
        let expected = known.iter().map(of).collect::<Vec<_>>().join(", or ");
        broken("zab/safety/8", format!("{path} {} at {node}", told(znode)), &expected)
    }

    /// The service is about to end the session of a client over its head.
    pub(super) fn expires(&mut self, client: Client, beliefs: &[Belief]) {
        let own = beliefs.iter().filter(|belief| belief.client == client && belief.until.is_none());
        self.expired.extend(own.map(|belief| (client, belief.token)));
    }

    /// Who believed to lead, in the order in which it began.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn believed(&self, beliefs: &[Belief]) -> Result<(), Broken> {
        let is_expired = |belief: &Belief| self.expired.contains(&(belief.client, belief.token));
        for (place, later) in beliefs.iter().enumerate() {
            for earlier in &beliefs[..place] {
                // Who was cut off by that may come back to its session a moment before it ends, and lead on a moment after.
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
