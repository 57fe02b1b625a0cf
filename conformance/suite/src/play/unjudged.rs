//! Support for tests of other checkers, which need a flawed run to continue past its first wrong step.

use super::{Played, Player, open};
use crate::scenario::Scenario;
use crate::targets::Builder;

/// Plays a quorum scenario without the checks of single steps. Invariants still end the run.
pub fn play(scenario: &Scenario, builder: &mut dyn Builder, seed: u64) -> Played {
    match open(scenario, builder, seed) {
        Err(verdict) => Played::new(verdict, Vec::new()),
        Ok(system) => {
            let mut player = Player::new(system, scenario, builder);
            player.judge.blind = true;
            player.play(&scenario.steps)
        }
    }
}
