//! Checks the epochs and log ends that servers report between steps (capability `epochs`).

use std::collections::{BTreeMap, BTreeSet};

use super::View;
use crate::play::invariant::{Broken, broken};
use crate::scenario::{Member, Role, Scenario, Step, Who};
use crate::targets::ensemble::ZabView;

#[derive(Debug, Default)]
pub(super) struct Epochs {
    voters: Vec<Member>,
    /// Each server's last report.
    seen: BTreeMap<Member, ZabView>,
    /// Servers that have not run since their last report.
    frozen: BTreeSet<Member>,
    wiped: BTreeSet<Member>,
    leaders: BTreeMap<u64, Member>,
    /// The highest zxid that any server has delivered.
    delivered: u64,
}

impl Epochs {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let voters = scenario.ensemble.iter().filter(|node| !scenario.observers.contains(node));
        Self { voters: voters.copied().collect(), ..Self::default() }
    }

    /// Notes that a step is about to be taken.
    pub(super) fn before(&mut self, step: &Step) {
        match step {
            Step::Kill { node } | Step::Crash { node } | Step::Pause { node } => {
                self.frozen.extend(node.member())
            }
            Step::Start { node: Who::Node(node) } | Step::Resume { node: Who::Node(node) } => {
                _ = self.frozen.remove(node)
            }
            Step::Start { .. } | Step::Resume { .. } => self.thaw(),
            Step::Wipe { node } => {
                for node in
                    node.member().map_or_else(|| self.seen.keys().copied().collect(), |node| vec![node])
                {
                    self.seen.remove(&node);
                    self.wiped.insert(node);
                }
            }
            _ => {}
        }
    }

    /// Notes that any server may be running again.
    pub(super) fn thaw(&mut self) {
        self.frozen.clear();
    }

    /// Checks a view. Rules that compare servers apply only if all were observed at the same instant.
    pub(super) fn look(&mut self, view: &View, is_atomic: bool) -> Result<(), Broken> {
        for (node, zab) in &view.zab {
            let ZabView { accepted, current, elected, .. } = *zab;
            if let Some(before) = self.seen.insert(*node, *zab)
                && (accepted < before.accepted || current < before.current)
            {
                let found = format!("{node} with accepted epoch {accepted} and current epoch {current}");
                let expected = format!("at least {} and {}, as before", before.accepted, before.current);
                return broken("zab/log/1", found, expected);
            }
            if let Some(leader) = elected.filter(|leader| !self.voters.contains(leader)) {
                return broken("zab/vote/11", format!("{leader} elected at {node}"), "a voter");
            }
        }
        if !is_atomic || view.zab.is_empty() {
            return Ok(());
        }
        // Assume nothing about a voter whose state is unknown.
        let is_known = |node: &&Member| {
            !self.wiped.contains(node) && (view.zab.contains_key(node) || self.frozen.contains(node))
        };
        let known: Vec<&ZabView> =
            self.voters.iter().filter(is_known).filter_map(|node| self.seen.get(node)).collect();
        let no_quorum = |lacks: &dyn Fn(&ZabView) -> bool| {
            2 * known.iter().filter(|zab| lacks(zab)).count() >= self.voters.len()
        };
        for (node, &ZabView { accepted, current, .. }) in &view.zab {
            if current > accepted {
                let found = format!("{node} with current epoch {current} and accepted epoch {accepted}");
                return broken("zab/log/3", found, "no later current epoch");
            }
            if no_quorum(&|zab| zab.accepted < current) {
                let found = format!("{node} in epoch {current}");
                return broken("zab/discovery/5", found, "that a quorum accepts it first");
            }
            let Some(Some(server)) = view.servers.get(node) else { continue };
            if !matches!(server.role, Role::Leader | Role::Follower | Role::Observer) {
                continue;
            }
            if no_quorum(&|zab| zab.current < current) {
                let found = format!("{node} serving in epoch {current}");
                return broken("zab/sync/13", found, "that a quorum has its history first");
            }
            if server.role == Role::Leader && *self.leaders.entry(current).or_insert(*node) != *node {
                let found = format!("{} and {node}, both leaders in epoch {current}", self.leaders[&current]);
                return broken("zab/safety/4", found, "one");
            }
            if server.zxid as u32 != 0 {
                self.delivered = self.delivered.max(server.zxid);
            }
        }
        if no_quorum(&|zab| zab.logged < self.delivered) {
            let found = format!("{:#x} delivered", self.delivered);
            return broken("zab/safety/8", found, "it in the logs of a quorum");
        }
        Ok(())
    }
}
