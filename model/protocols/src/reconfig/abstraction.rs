//! The [abstraction](crate::check::Spec::abstraction) of a state. Each comment argues why a change loses no violation.

use super::Machine;
use super::state::{State, role};

impl Machine {
    /// A node in the last epoch neither votes nor campaigns again, so most of what it knows has no effect.
    #[inline(never)]
    pub(super) fn abstract_state(&self, state: &mut State) {
        let last = self.bounds.epochs;
        let may_add = self.is_kraft && state.used.changes < self.bounds.changes;
        for node in &mut state.nodes {
            if node.leads() && !may_add {
                // An acknowledgement of what is committed only shows that a new voter has caught up.
                node.matched = node.matched.map(|end| if end <= node.commit { 0 } else { end });
            }
            if node.epoch < last {
                continue;
            }
            // Its timer matters only to leases, and KRaft has none.
            if self.is_kraft && self.rules.pre_vote_keeps_vote {
                node.heard = 0;
            }
            if node.leads() {
                // It may read during a transfer too, which is stricter.
                node.role = role::LEADER;
            } else {
                node.role = role::FOLLOWER;
                // The properties demand more of a higher high watermark. Only a snapshot reads it too.
                if state.used.snapshots >= self.bounds.snapshots {
                    node.commit = node.commit.max(node.log.shared(state.committed));
                }
            }
        }
        // Allowing another transfer once the last one is over only adds behaviours.
        if state.such(|node| matches!(node.role, role::SUCCESSOR | role::TRANSFERRING)) == 0 {
            state.used.transfers = 0;
        }
    }
}
