//! One representative for the states that differ only in the names of their nodes.

use super::Machine;
use super::state::{NODES_MAX, Node, Nodes, State, Voters, has};
use crate::orders::{ORDERS, Order, orders};

/// How each of [`ORDERS`], read as each node's new position, maps each set of nodes.
static RENAMED: [[Nodes; 16]; 24] = {
    let mut table = [[0; 16]; 24];
    let mut at = 0;
    while at < 24 * 16 * NODES_MAX {
        let (order, nodes, node) = (at / (16 * NODES_MAX), at / NODES_MAX % 16, at % NODES_MAX);
        table[order][nodes] |= (nodes as u8 >> node & 1) << ORDERS[order][node];
        at += 1;
    }
    table
};

impl Machine {
    /// The least state among the renamings that sort the nodes by a name-independent key.
    #[inline(never)]
    pub(super) fn representative(&self, state: &State) -> State {
        let count = usize::from(self.bounds.nodes);
        let keys: [u64; NODES_MAX] = std::array::from_fn(|node| key(state, node));
        let mut least: Option<State> = None;
        for (index, places) in orders(count).iter().enumerate() {
            let mut sorted = [0; NODES_MAX];
            (0..NODES_MAX).for_each(|node| sorted[usize::from(places[node] & 3)] = keys[node]);
            if sorted[..count].is_sorted_by(|one, other| one >= other) {
                let renamed = if index == 0 { *state } else { renamed(state, index) };
                if least.is_none_or(|least| renamed.words() < least.words()) {
                    least = Some(renamed);
                }
            }
        }
        least.unwrap_or(*state)
    }
}

fn key(state: &State, node: usize) -> u64 {
    let me = &state.nodes[node];
    let sets = [state.initial.ids(), state.new_disks, me.voters.ids(), me.snapshot_voters.ids()];
    let member = sets.iter().fold(0, |bits, &set| bits << 1 | u8::from(has(set, node)));
    let acknowledged = state.nodes.iter().map(|leader| leader.matched[node]).sum();
    u64::from_be_bytes([
        member,
        me.epoch,
        me.role,
        me.log.len(),
        me.commit,
        me.snapshot,
        me.heard,
        acknowledged,
    ])
}

/// Returns the state with its nodes permuted by `ORDERS[order]`.
pub(super) fn renamed(state: &State, order: usize) -> State {
    let (places, table): (&Order, _) = (&ORDERS[order], &RENAMED[order]);
    let nodes = |nodes: Nodes| table[usize::from(nodes & 15)];
    let voters =
        |set: Voters| Voters::new(nodes(set.incoming()), nodes(set.outgoing()), nodes(set.new_disks()));
    let mut next = State {
        committed: state.committed.map_voters(voters),
        initial: voters(state.initial),
        new_disks: nodes(state.new_disks),
        ..*state
    };
    for (old, &place) in state.nodes.iter().zip(places) {
        let mut matched = [0; NODES_MAX];
        (0..NODES_MAX).for_each(|peer| matched[usize::from(places[peer] & 3)] = old.matched[peer]);
        next.nodes[usize::from(place & 3)] = Node {
            log: old.log.map_voters(voters),
            voters: voters(old.voters),
            snapshot_voters: voters(old.snapshot_voters),
            contacts: nodes(old.contacts),
            new_disks: nodes(old.new_disks),
            matched,
            ..*old
        };
    }
    next
}
