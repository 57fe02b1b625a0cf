//! Symmetry reduction: one state represents all that differ only in server names.
//!
//! It does not apply to the full election, where the higher server id wins.

use super::Zab;
use super::state::{SERVERS_MAX, Server, State};
use crate::orders::{Order, orders};

impl Zab {
    /// The representative of the orbit of `state`. Servers are sorted by descending signature, and ties go to
    /// the arrangement with the least words.
    pub(super) fn representative(&self, state: &State) -> State {
        if self.bounds.is_full_election() {
            return *state;
        }
        let servers = usize::from(self.bounds.servers);
        let mut signatures = [[0; 3]; SERVERS_MAX];
        for (server, signature) in signatures[..servers].iter_mut().enumerate() {
            *signature = local(&state.servers[server], server);
        }
        let mut least: Option<State> = None;
        for order in orders(servers) {
            let falling = order[..servers]
                .windows(2)
                .all(|at| signatures[usize::from(at[0])] >= signatures[usize::from(at[1])]);
            if !falling {
                continue;
            }
            let arranged = arrange(state, order, servers);
            if least.is_none_or(|least| arranged.words() < least.words()) {
                least = Some(arranged);
            }
        }
        least.unwrap_or(*state)
    }
}

/// A server's name-independent signature, which is the same in every arrangement.
fn local(server: &Server, index: usize) -> [u64; 3] {
    let leader = match server.leader {
        0 => 0,
        own if usize::from(own) == index + 1 => 1,
        _ => 2,
    };
    bytemuck::cast(Server { leader, ..*server })
}

/// Returns the state with server `order[i]` renamed to `i`.
fn arrange(state: &State, order: &Order, servers: usize) -> State {
    let mut name = [0; SERVERS_MAX];
    for (new, old) in order.iter().enumerate().take(SERVERS_MAX) {
        name[usize::from(*old)] = new as u8;
    }
    let mut arranged = *state;
    for (server, new) in state.servers.iter().zip(name).take(servers) {
        let leader = if server.leader == 0 { 0 } else { name[usize::from(server.leader - 1)] + 1 };
        arranged.servers[usize::from(new)] = Server { leader, ..*server };
    }
    arranged
}

/// Every renaming of a state.
pub(super) fn renamings(state: &State, servers: usize) -> impl Iterator<Item = State> {
    orders(servers).iter().map(move |order| arrange(state, order, servers))
}
