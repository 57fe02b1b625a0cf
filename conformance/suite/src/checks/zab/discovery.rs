//! Agreement on a new epoch.

use super::is_quorum;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::{checks, ensure};

/// A server has made an epoch its current one.
pub struct EnteredEpoch {
    pub node: Member,
    pub epoch: u64,
    pub voters: usize,
    /// How many voters have accepted the epoch, or may have.
    pub accepted: usize,
}

fn quorum_has_accepted(&EnteredEpoch { node, epoch, voters, accepted }: &EnteredEpoch) -> Outcome {
    ensure!(is_quorum(accepted, voters), "that a quorum accepts it first", "{node} in epoch {epoch}");
    Ok(())
}

checks! {
    EnteredEpoch: ["zab/discovery/5" => quorum_has_accepted];
}
