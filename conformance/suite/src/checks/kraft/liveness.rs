//! Progress once the faults have ended.

use super::state::log_text;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::NodeView;
use crate::wording::join;
use crate::{checks, ensure};

/// Nodes that are up and connected, and whose timers have fired many times.
pub(crate) struct Recovery<'a> {
    pub(crate) nodes: &'a [(Member, &'a NodeView)],
    /// The offset after the new record that their leader is replicating, if there is one.
    pub(crate) record_end: Option<u64>,
}

impl Recovery<'_> {
    pub(crate) fn is_complete(&self) -> bool {
        self.record_end.is_some_and(|end| self.nodes.iter().all(|(_, view)| view.committed >= end))
    }
}

fn new_record_is_committed(recovery: &Recovery<'_>) -> Outcome {
    let state = |(node, view): &(Member, &NodeView)| {
        format!("{node} {} in epoch {} with {}", view.role.word(), view.epoch, log_text(view))
    };
    ensure!(
        recovery.is_complete(),
        "a leader, and a new record committed on all of them, once the faults have ended",
        "{}",
        join(recovery.nodes.iter().map(state), "; ")
    );
    Ok(())
}

checks! {
    Recovery<'_>: ["kraft/liveness/2" => new_record_is_committed];
}
