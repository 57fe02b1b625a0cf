//! Leader election.

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::{checks, ensure};

/// A server has ended its election.
pub struct Elected<'a> {
    pub node: Member,
    pub leader: Member,
    pub voters: &'a [Member],
}

fn leader_is_a_voter(&Elected { node, leader, voters }: &Elected<'_>) -> Outcome {
    ensure!(voters.contains(&leader), "a voter", "{leader} elected at {node}");
    Ok(())
}

checks! {
    Elected<'_>: ["zab/vote/11" => leader_is_a_voter];
}
