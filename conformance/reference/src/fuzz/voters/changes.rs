//! Valid and invalid requests to change the voters, and their expected results.

use highwater_core::batch::Voter;
use highwater_core::quorum::{ChangeError, ReplicaKey, RoleName, VoterChange};
use highwater_core::{NodeId, Uuid};

use super::{CheckResult, NODES, Run, key, voter, wiped};

fn is_valid(key: ReplicaKey) -> bool {
    key.id.0 >= 0 && key.directory != Uuid::ZERO
}

impl Run<'_> {
    /// A random node, sometimes with another disk.
    pub(super) fn replica(&mut self) -> ReplicaKey {
        let key = key(self.chance.between(1, NODES.into()) as i32);
        if self.chance.one_in(8) { wiped(key) } else { key }
    }

    fn subject(&mut self) -> ReplicaKey {
        let key = self.replica();
        match self.chance.below(24) {
            0 => ReplicaKey { directory: Uuid::ZERO, ..key },
            1 => ReplicaKey { id: NodeId(self.chance.pick(&[-1, 0])), ..key },
            _ => key,
        }
    }

    fn draw_change(&mut self) -> VoterChange {
        match self.chance.below(10) {
            kind if kind == 0 || kind < 8 && !self.is_dynamic() => {
                let mut given: Vec<Voter> = (1..=NODES).rev().map(key).map(voter).collect();
                if self.chance.one_in(3) {
                    let place = self.chance.below(given.len());
                    given[place].key = self.subject();
                }
                VoterChange::Upgrade(given)
            }
            1 => VoterChange::Update(Voter {
                kraft_version_max: self.chance.between(1, 9) as i16,
                ..voter(self.subject())
            }),
            2..6 => VoterChange::Remove(self.subject()),
            _ => VoterChange::Add(voter(self.subject())),
        }
    }

    /// The voter set after a change, or every reason to refuse it.
    fn outcome(&self, change: &VoterChange) -> Result<Vec<Voter>, Vec<ChangeError>> {
        let recorded = self.membership.history.last();
        let mut set = recorded.map_or_else(Vec::new, |(_, set)| set.clone());
        let has = |key: ReplicaKey| set.iter().any(|voter| voter.key == key);
        let mut reasons = vec![
            (self.role != RoleName::Leader, ChangeError::NotLeader),
            (self.committed <= self.leader_state.start, ChangeError::EpochNotCommitted),
            (recorded.is_some_and(|(offset, _)| *offset >= self.committed), ChangeError::Pending),
            (recorded.is_none() && !matches!(change, VoterChange::Upgrade(_)), ChangeError::Static),
        ];
        match change {
            VoterChange::Add(new) => {
                reasons.push((!is_valid(new.key), ChangeError::InvalidKey));
                let is_duplicate = set.iter().any(|voter| voter.key.id == new.key.id);
                reasons.push((is_duplicate, ChangeError::Duplicate(new.key.id)));
                set.push(new.clone());
            }
            VoterChange::Remove(key) => {
                reasons.push((!is_valid(*key), ChangeError::InvalidKey));
                reasons.push((!has(*key), ChangeError::NotFound));
                set.retain(|voter| voter.key != *key);
                reasons.push((set.is_empty(), ChangeError::LastVoter));
            }
            VoterChange::Update(new) => {
                reasons.push((!has(new.key), ChangeError::NotFound));
                set.iter_mut().filter(|voter| voter.key == new.key).for_each(|voter| *voter = new.clone());
            }
            VoterChange::Upgrade(given) => {
                reasons.push((recorded.is_some(), ChangeError::Upgraded));
                for ReplicaKey { id, .. } in self.voters() {
                    let found = given.iter().find(|voter| voter.key.id == id && is_valid(voter.key));
                    reasons.push((found.is_none(), ChangeError::Absent(id)));
                    set.extend(found.cloned());
                }
            }
            _ => unreachable!("the fuzzer draws no other change"),
        }
        let reasons: Vec<ChangeError> =
            reasons.into_iter().filter(|(applies, _)| *applies).map(|(_, error)| error).collect();
        if reasons.is_empty() { Ok(set) } else { Err(reasons) }
    }

    pub(super) fn change(&mut self) -> CheckResult {
        let change = self.draw_change();
        // The driver always names the leader's own disk correctly.
        if matches!(&change, VoterChange::Upgrade(given) if given.iter().any(|voter| voter.key == wiped(self.config.me)))
        {
            return Ok(());
        }
        let joins = if let VoterChange::Add(voter) = &change { Some(voter.key) } else { None };
        rule!(
            self.core.must_catch_up(&change) == joins,
            "kraft/voters/5",
            "the wrong node to wait for before {change:?}"
        );
        let (expected, end) = (self.outcome(&change), self.core.log().end());
        match (self.core.change_voters(self.now, &change), expected) {
            (Ok(extent), Ok(set)) => {
                let count = if matches!(change, VoterChange::Upgrade(_)) { 2 } else { 1 };
                rule!(
                    (extent.base, extent.end) == (end, end + count),
                    "kraft/voters/2",
                    "{change:?} at {extent:?}"
                );
                self.membership.history.push((extent.end - 1, set));
                let voters = self.voters();
                self.leader_state.counted.retain(|key, _| voters.contains(key) && count == 1);
                self.leader_state.since = self.now;
            }
            (Err(error), Err(reasons)) if reasons.contains(&error) => {}
            (found, expected) => {
                let is_early =
                    expected.as_ref().is_err_and(|reasons| *reasons == [ChangeError::EpochNotCommitted]);
                let clause = if is_early { "kraft/voters/3" } else { "kraft/voters/1" };
                return Err(format!("{clause}: {found:?} for {change:?}, instead of {expected:?}"));
            }
        }
        self.step(format_args!("{change:?}"), |_| ())
    }
}
