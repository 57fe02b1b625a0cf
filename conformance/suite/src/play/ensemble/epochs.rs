//! Follows the epochs and log ends that servers report between steps (capability `epochs`).

use std::collections::{BTreeMap, BTreeSet};

use super::View;
use crate::checks::zab::discovery::EnteredEpoch;
use crate::checks::zab::log::{EpochChange, StoredEpochs};
use crate::checks::zab::safety::{Copies, Leadership};
use crate::checks::zab::sync::Serving;
use crate::checks::zab::vote::Elected;
use crate::checks::{Observation, Violation};
use crate::scenario::{Member, NodeRef, Role, Scenario, Step};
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
            Step::Start { node: NodeRef::Node(node) } | Step::Resume { node: NodeRef::Node(node) } => {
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
    pub(super) fn look(&mut self, view: &View, is_atomic: bool) -> Result<(), Violation> {
        for (&node, after) in &view.zab {
            if let Some(before) = self.seen.insert(node, *after) {
                EpochChange { node, before: &before, after }.check()?;
            }
            if let Some(leader) = after.elected {
                Elected { node, leader, voters: &self.voters }.check()?;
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
        let voters = self.voters.len();
        let all_but =
            |lacks: &dyn Fn(&ZabView) -> bool| voters - known.iter().filter(|zab| lacks(zab)).count();
        for (&node, &ZabView { accepted, current: epoch, .. }) in &view.zab {
            StoredEpochs { node, accepted, current: epoch }.check()?;
            EnteredEpoch { node, epoch, voters, accepted: all_but(&|zab| zab.accepted < epoch) }.check()?;
            let Some(Some(server)) = view.servers.get(&node) else { continue };
            if !matches!(server.role, Role::Leader | Role::Follower | Role::Observer) {
                continue;
            }
            Serving { node, epoch, voters, synchronised: all_but(&|zab| zab.current < epoch) }.check()?;
            if server.role == Role::Leader {
                let earlier = self.leaders.get(&epoch).copied();
                Leadership { node, epoch, earlier, has_just_begun: false }.check()?;
                self.leaders.insert(epoch, node);
            }
            if server.zxid as u32 != 0 {
                self.delivered = self.delivered.max(server.zxid);
            }
        }
        let zxid = self.delivered;
        Copies { zxid, voters, copies: all_but(&|zab| zab.logged < zxid) }.check()
    }
}
