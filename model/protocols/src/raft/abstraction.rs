//! The [abstraction](crate::check::Spec::abstraction) of a state. Each function argues why it loses no violation.

use super::Raft;
use super::state::{Kind, Role, State};
use crate::voting::{Ballot, NOBODY, median};

/// The number of servers that the arguments assume.
pub(super) const SERVERS: usize = 3;

impl Raft {
    pub(super) fn abstract_state(&self, state: &mut State) {
        forget_elections(state);
        raise_commit_indices(state);
        if self.forgets {
            state.retain(|state, message| self.matters(state, message));
        }
        skip_terms(state);
        // If the only record is lost everywhere it may be produced again, which only adds behaviours.
        let carried = state.in_flight().map(|message| message.parts().entry.0.into());
        let logs = state.logs[..SERVERS].iter().chain([&state.committed]).map(|log| log.0);
        if self.bounds.records == 1 {
            state.produced = crate::values::Values::of(logs.chain(carried)).len();
        }
    }
}

/// Forgets the details of elections that are over.
fn forget_elections(state: &mut State) {
    let [a, b, c] = [0, 1, 2].map(|server| state.term(server));
    let median = median([a, b, c]);
    let (mut contested, mut held) = (0u8, state.committed.len());
    for server in 0..SERVERS {
        let (term, role) = (state.term(server), state.role(server));
        contested |= u8::from(role == Role::Candidate) << term;
        if role != Role::Follower && term < median {
            held = committed_entries(state, server);
        }
    }
    for server in 0..SERVERS {
        if state.role(server) != Role::Follower {
            continue;
        }
        let (Ballot { epoch: term, voted }, id) = (state.ballots[server], server as u8 + 1);
        let is_in = |other: usize, role| state.role(other) == role && state.term(other) == term;
        let is_wanted = match voted {
            NOBODY => contested >> term & 1 == 1 || a.min(b).min(c) < term,
            _ => is_in(usize::from(voted - 1), Role::Candidate),
        };
        // A vote that no candidate can use is only read as having been cast.
        if !is_wanted {
            let leader = (0..SERVERS).find(|&other| is_in(other, Role::Leader));
            state.ballots[server].voted = leader.map_or(id, |leader| leader as u8 + 1);
        }
    }
    // Terms that no further campaign can win count as won, and leaders of all terms must hold the committed entries,
    // except those that a deposed one lacks. Both are stricter.
    let past = u8::MAX >> (7 - median) >> u8::from(a.min(b).min(c) < median);
    state.won |= past & !contested;
    state.committed_in &= u32::MAX << (3 * held);
}

/// Moves a follower to just below the terms of the other servers and of all messages. All it can do until then is time out.
fn skip_terms(state: &mut State) {
    let floor = state.in_flight().map(|message| message.parts().term).fold(median_term(state), u8::min);
    for server in 0..SERVERS {
        if state.role(server) == Role::Follower && state.term(server) < floor {
            state.ballots[server] = Ballot { epoch: floor - 1, voted: server as u8 + 1 };
        }
    }
}

fn median_term(state: &State) -> u8 {
    median([0, 1, 2].map(|server| state.term(server)))
}

/// How many of the committed entries a server holds.
fn committed_entries(state: &State, server: usize) -> u8 {
    (((state.logs[server].0 ^ state.committed.0).trailing_zeros() / 5) as u8).min(state.committed.len())
}

/// Tells every server at once which of its entries are committed, so that requests need not.
///
/// A commitIndex decides nothing but other ones, and the properties demand more of a higher one. One that is too high stays as
/// it is. A server is not told of entries that a request in flight may overwrite.
fn raise_commit_indices(state: &mut State) {
    let committed = state.committed;
    if committed.len() == 0 {
        return;
    }
    let mut known = [0, 1, 2].map(|server| committed_entries(state, server));
    for message in crate::slots::filled(std::mem::take(&mut state.messages)) {
        let mut parts = message.parts();
        if parts.kind == Kind::Append {
            if parts.entry != committed.get(parts.index + 1) {
                known[parts.to] = known[parts.to].min(parts.index);
            }
            if parts.commit <= committed.len() {
                parts.commit = 0;
            }
        }
        crate::slots::put(&mut state.messages, parts.pack());
    }
    for (server, known) in known.into_iter().enumerate() {
        state.set_commit(server, state.commit(server).max(known));
    }
}
