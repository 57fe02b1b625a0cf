//! Synchronisation of a leader with its learners.

use super::is_quorum;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::{checks, ensure};

/// A server serves clients.
pub struct Serving {
    pub node: Member,
    pub epoch: u64,
    pub voters: usize,
    /// How many voters have the epoch's history, or may have.
    pub synchronised: usize,
}

fn quorum_is_synchronised(&Serving { node, epoch, voters, synchronised }: &Serving) -> Outcome {
    ensure!(
        is_quorum(synchronised, voters),
        "that a quorum has its history first",
        "{node} serving in epoch {epoch}"
    );
    Ok(())
}

checks! {
    Serving: ["zab/sync/13" => quorum_is_synchronised];
}
