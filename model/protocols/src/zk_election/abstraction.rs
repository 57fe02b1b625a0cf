//! The [abstraction](crate::check::Spec::abstraction) of a state. Each comment argues why a change loses no violation.

use super::ZkElection;
use super::state::{Client, PARENT, State};
use crate::coordination::Link;

impl ZkElection {
    pub(super) fn abstract_state(&self, state: &mut State) {
        // Allowing any number of storms only adds behaviours.
        state.storms = 0;
        for at in 0..usize::from(self.bounds.candidates) {
            let client = state.clients[at];
            if client.link == Link::EXPIRED && !client.phase.believes() {
                // It can only connect, and then starts afresh like a process that was down.
                state.clients[at] = Client { link: Link::DOWN, ..Client::default() };
            } else if client.target != PARENT && !state.exists(client.target) {
                // A deleted offer never returns, so it does not matter which one a candidate waited for.
                state.clients[at].target = 0;
            }
        }
    }
}
