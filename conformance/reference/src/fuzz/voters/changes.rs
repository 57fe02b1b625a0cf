//! Valid and invalid requests to change the voters.

use highwater_conformance_suite::checks::Observation;
use highwater_core::batch::Voter;
use highwater_core::quorum::{ReplicaKey, RoleName, VoterChange};
use highwater_core::{NodeId, Uuid};

use super::{CheckResult, NODES, Run, key, voter, wiped};
use crate::checks::kraft::voters::{ChangeRequest, ChangeResponse};

impl Run<'_> {
    /// A random node, sometimes with another disk.
    pub(super) fn replica(&mut self) -> ReplicaKey {
        let key = key(self.random.between(1, NODES.into()) as i32);
        if self.random.one_in(8) { wiped(key) } else { key }
    }

    fn subject(&mut self) -> ReplicaKey {
        let key = self.replica();
        match self.random.below(24) {
            0 => ReplicaKey { directory: Uuid::ZERO, ..key },
            1 => ReplicaKey { id: NodeId(self.random.pick(&[-1, 0])), ..key },
            _ => key,
        }
    }

    fn draw_change(&mut self) -> VoterChange {
        match self.random.below(10) {
            kind if kind == 0 || kind < 8 && !self.is_dynamic() => {
                let mut given: Vec<Voter> = (1..=NODES).rev().map(key).map(voter).collect();
                if self.random.one_in(3) {
                    let place = self.random.below(given.len());
                    given[place].key = self.subject();
                }
                VoterChange::Upgrade(given)
            }
            1 => VoterChange::Update(Voter {
                kraft_version_max: self.random.between(1, 9) as i16,
                ..voter(self.subject())
            }),
            2..6 => VoterChange::Remove(self.subject()),
            _ => VoterChange::Add(voter(self.subject())),
        }
    }

    pub(super) fn change(&mut self) -> CheckResult {
        let change = self.draw_change();
        // The driver always names the leader's own disk correctly.
        if matches!(&change, VoterChange::Upgrade(given) if given.iter().any(|voter| voter.key == wiped(self.config.me)))
        {
            return Ok(());
        }
        let request = ChangeRequest {
            change: &change,
            leads: self.role == RoleName::Leader,
            committed: self.committed,
            epoch_start: self.leader_state.start,
            log_end: self.core.log().end(),
            history: &self.membership.history,
            voters: &self.voters(),
        };
        let awaited = self.core.must_catch_up(&change);
        let result = self.core.change_voters(self.now, &change);
        ChangeResponse { request: &request, awaited, result: &result }.check()?;
        if let (Ok(extent), Ok(set)) = (result, request.new_voters()) {
            self.membership.history.push((extent.end - 1, set));
            let (voters, is_upgrade) = (self.voters(), matches!(change, VoterChange::Upgrade(_)));
            self.leader_state.counted.retain(|key, _| voters.contains(key) && !is_upgrade);
            self.leader_state.since = self.now;
        }
        self.step(format_args!("{change:?}"), |_| ())
    }
}
