//! What makes the state space finite.

use super::{Action, Message, State};

/// The bounds of a search. `cargo spec isr --help` describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    pub nodes: usize,
    pub min_isr: usize,
    pub epochs: u8,
    pub records: u8,
    pub changes: u8,
    pub crashes: u8,
    pub min_isr_changes: u8,
    pub fetches: usize,
    pub proposals: usize,
    pub spare: usize,
    pub reassignments: u8,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            nodes: 3,
            min_isr: 2,
            epochs: 2,
            records: 1,
            changes: 2,
            crashes: 1,
            min_isr_changes: 0,
            fetches: 1,
            proposals: 1,
            spare: 0,
            reassignments: 0,
        }
    }
}

impl Bounds {
    /// Once the changes are used up, nothing starts that could need another.
    pub(super) fn allow(&self, state: &State, action: &Action) -> bool {
        let State { controller, history, messages, .. } = state;
        let may_change = controller.partition_epoch < self.changes;
        match action {
            Action::Produce(_) | Action::LoseProduce => history.produced < self.records,
            Action::SendFetch(_) => state.fetches().count() < self.fetches,
            Action::ShrinkIsr { .. } | Action::ExpandIsr { .. } | Action::ReceiveRetry(_) => {
                may_change && messages.len() - state.fetches().count() < self.proposals
            }
            Action::ChangeMinIsr(_) => may_change && history.min_isr_changes < self.min_isr_changes,
            Action::CancelReassignment { .. } if history.reassignments == self.reassignments => false,
            Action::CompleteReassignment { .. }
            | Action::CancelReassignment { .. }
            | Action::Elect(_)
            | Action::Fence { successor: Some(_), .. } => may_change && controller.leader_epoch < self.epochs,
            Action::Fence { broker, .. } => may_change || !controller.isr.contains(broker),
            Action::Reassign(_) | Action::Restart(_) | Action::Receive(Message::AlterPartition { .. }) => {
                may_change
            }
            Action::ShutDown(_) | Action::Crash { .. } => history.crashes < self.crashes,
            // A leader retries for as long as it waits, so a loss would only be a delay.
            Action::Lose(
                Message::AlterPartition { proposal, .. } | Message::AlterPartitionResponse { proposal, .. },
            ) => !state.is_pending(proposal),
            _ => true,
        }
    }
}
