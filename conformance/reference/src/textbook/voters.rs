//! Configurations, single or joint, and their quorums.

use std::collections::BTreeSet;

use highwater_model::reconfig::Rules;

use highwater_conformance_suite::scenario::Member;

pub(super) type Set = BTreeSet<Member>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Config {
    /// C-old, in a joint configuration.
    pub(super) old: Option<Set>,
    pub(super) new: Set,
}

impl Config {
    pub(super) fn single(new: Set) -> Self {
        Self { old: None, new }
    }

    pub(super) fn contains(&self, node: Member) -> bool {
        self.new.contains(&node) || self.old.as_ref().is_some_and(|old| old.contains(&node))
    }

    /// Whether the nodes that `agree` form a quorum. C-old is ignored unless `counts_old`.
    pub(super) fn is_quorum(&self, rules: &Rules, counts_old: bool, agree: impl Fn(Member) -> bool) -> bool {
        let is_majority = |set: &Set| 2 * set.iter().filter(|node| agree(**node)).count() > set.len();
        match self.old.as_ref().filter(|_| counts_old) {
            None => is_majority(&self.new),
            Some(old) if rules.separate_majorities => is_majority(old) && is_majority(&self.new),
            Some(old) => is_majority(&(old | &self.new)),
        }
    }
}
