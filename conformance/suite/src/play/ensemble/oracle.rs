//! Checks client responses against the sequential specification of znodes. It needs only the responses, so it
//! works on any target.
//!
//! A write in doubt may take effect at any later time, so the top-level znodes that it names are no longer
//! checked. A session may have expired unnoticed, so the oracle keeps every tree that explains the responses
//! so far.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Changed, Outcome};
use crate::checks::coordination::node::WriteResult;
use crate::checks::coordination::session::RemainingZnode;
use crate::checks::zab::safety::{FoundZnode, WrittenZnode};
use crate::checks::{Observation, Violation};
use crate::scenario::{Change, Client};
use crate::targets::ensemble::Znode;
use crate::targets::ensemble::tree::{Entry, REFUSALS, Tree};

/// Maximum number of possible trees. A request that would exceed it is treated as in doubt.
const TREES_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Oracle {
    trees: Vec<Tree>,
    /// Top-level names that are not checked.
    unknown: BTreeSet<String>,
    /// Prefixes of names that are not checked.
    numbered: Vec<String>,
    /// The session of each client that has one, numbered by the oracle.
    sessions: BTreeMap<Client, i64>,
    opened: i64,
    /// Whether sessions end only on an explicit step, because time is simulated and there has been no fault.
    pub(super) is_fault_free: bool,
}

fn top(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or_default()
}

impl Oracle {
    pub(super) fn new(is_fault_free: bool) -> Self {
        let unknown = ["zookeeper", "election"].map(str::to_owned).into();
        Self { trees: vec![Tree::default()], unknown, is_fault_free, ..Self::default() }
    }

    /// Notes that a client abandons its session. Its znodes may linger unless the service confirmed the
    /// close.
    pub(super) fn leaves(&mut self, client: Client, is_confirmed: bool) {
        if let Some(session) = self.sessions.remove(&client)
            && is_confirmed
            && self.is_fault_free
        {
            self.trees.iter_mut().for_each(|tree| tree.close(session, 0));
        }
    }

    fn knows(&self, path: &str) -> bool {
        !self.unknown.contains(top(path)) && !self.numbered.iter().any(|start| path.starts_with(start))
    }

    fn is_orphan(&self, entry: &Entry) -> bool {
        entry.owner.is_some_and(|owner| !self.sessions.values().any(|session| *session == owner))
    }

    fn may_vanish(&self, entry: &Entry) -> bool {
        entry.owner.is_some() && (!self.is_fault_free || self.is_orphan(entry))
    }

    pub(super) fn changed(
        &mut self,
        Changed { client, changes, outcome, told: reported }: &Changed,
    ) -> Result<(), Violation> {
        let refusal = REFUSALS.into_iter().find(|name| reported.starts_with(name));
        if *outcome == Outcome::Refused && refusal.is_none() {
            return Ok(());
        }
        let tops: Vec<&str> = changes.iter().map(|change| top(change.path())).collect();
        // Gaps between sequence numbers are legal, so the name of a sequential node is not known.
        let numbered =
            changes.iter().filter(|change| matches!(change, Change::Create { sequential: true, .. }));
        self.numbered.extend(numbered.map(|change| change.path().to_owned()));
        let is_known = *outcome != Outcome::InDoubt && changes.iter().all(|change| self.knows(change.path()));
        let Some(before) = is_known.then(|| self.after_expiries(&tops)).flatten() else {
            if *outcome != Outcome::Refused {
                self.unknown.extend(tops.into_iter().map(str::to_owned));
            }
            return Ok(());
        };
        self.opened += 1;
        let session = *self.sessions.entry(*client).or_insert(self.opened);
        let possible: Vec<_> = before.iter().map(|tree| tree.after(changes, session, 0)).collect();
        let checked = WriteResult { error: refusal, possible: &possible }.check();
        let explaining =
            possible.into_iter().zip(before).filter(|(after, _)| after.as_ref().err() == refusal.as_ref());
        self.trees = explaining.map(|(after, before)| after.unwrap_or(before)).collect();
        checked
    }

    /// Returns the possible trees, with and without each znode under `tops` that may have vanished.
    fn after_expiries(&self, tops: &[&str]) -> Option<Vec<Tree>> {
        let (mut trees, mut next) = (self.trees.clone(), 0);
        while let Some(tree) = trees.get(next).cloned() {
            for (at, entry) in tree.0.iter().enumerate() {
                if self.may_vanish(entry) && tops.contains(&top(&entry.path)) {
                    let mut smaller = tree.clone();
                    smaller.remove(at, 0);
                    if !trees.contains(&smaller) {
                        trees.push(smaller);
                    }
                }
            }
            if trees.len() > TREES_MAX {
                return None;
            }
            next += 1;
        }
        Some(trees)
    }

    /// Checks that `found` is an allowed final tree.
    pub(super) fn allows(&self, found: &BTreeMap<String, Znode>) -> Result<(), Violation> {
        let judged = self.trees.iter().map(|tree| self.compare(tree, found));
        judged.reduce(Result::or).unwrap_or(Ok(()))
    }

    fn compare(&self, tree: &Tree, found: &BTreeMap<String, Znode>) -> Result<(), Violation> {
        for path in found.keys().filter(|path| self.knows(path)) {
            FoundZnode { path, written: tree.get(path) }.check()?;
        }
        for written in tree.0.iter().skip(1).filter(|entry| self.knows(&entry.path)) {
            let found = found.get(&written.path);
            if found.is_some() {
                RemainingZnode { path: &written.path, owner: written.owner, sessions: &self.sessions }
                    .check()?;
            }
            WrittenZnode { written, found, may_have_expired: self.may_vanish(written) }.check()?;
        }
        Ok(())
    }
}
