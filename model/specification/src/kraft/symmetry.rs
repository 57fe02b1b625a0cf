//! Renames nodes, so that the search visits only one of the states that differ in nothing else.

use super::bounds::NODES_MAX;
use super::{Body, Fetched, Id, Message, Node, Record, ReplicaKey, Role, State, Value};
use crate::collections::{BitSet, List};

/// The least renaming, among those that sort the nodes by what does not depend on names.
pub(super) fn representative(state: &State) -> State {
    let ranks: List<_, NODES_MAX> = state.nodes.iter().map(|node| rank(state, node)).collect();
    if ranks.is_sorted_by(|one, next| one < next) {
        return state.clone();
    }
    let mut least: Option<State> = None;
    each_sorting(&ranks, &mut List::new(), &mut |names| {
        let renamed = if names.is_sorted() { state.clone() } else { Renaming(names).state(state) };
        if least.as_ref().is_none_or(|least| renamed < *least) {
            least = Some(renamed);
        }
    });
    least.expect("some order sorts the nodes")
}

/// Nodes that differ may have the same rank, which only adds renamings to try.
fn rank(state: &State, node: &Node) -> u64 {
    let whose = |key: Option<ReplicaKey>| key.map_or(0, |key| 1 + u8::from(key == node.key));
    let sent = state.network.iter().filter(|message| message.from == node.key).count() as u8;
    let awaited = state.network.iter().filter(|message| message.to == node.key).count() as u8;
    let first_led =
        state.history.elections.iter().find(|won| won.1 == node.key.id).map_or(u8::MAX, |won| won.0);
    let (end, choices) = (node.log_end(), 3 * whose(node.voted) + whose(node.leader));
    let is_prospective = matches!(node.role, Role::Prospective { .. }).into();
    // What changes least often comes first, so that most steps keep the order. It descends, as low ids act first.
    let (led, end_offset) = (!first_led, end.offset as u8);
    !u64::from_be_bytes([led, end.epoch, end_offset, node.epoch, choices, is_prospective, sent, awaited])
}

/// Completes `names`, the new name of each node, in every way that sorts `ranks`.
fn each_sorting(ranks: &[u64], names: &mut List<Id, NODES_MAX>, visit: &mut impl FnMut(&[Id])) {
    let Some(rank) = ranks.get(names.len()) else { return visit(names) };
    let first = ranks.iter().filter(|other| *other < rank).count() as Id;
    for name in first..ranks.iter().filter(|other| *other <= rank).count() as Id {
        if !names.contains(&name) {
            names.push(name);
            each_sorting(ranks, names, visit);
            names.pop();
        }
    }
}

pub(super) struct Renaming<'a>(&'a [Id]);

impl Renaming<'_> {
    fn state(&self, state: &State) -> State {
        let mut next = state.clone();
        next.nodes.iter_mut().for_each(|node| self.node(node));
        next.nodes.sort_by_key(|node| node.key.id);
        next.network = state.network.iter().map(|message| self.message(message)).collect();
        self.keys(&mut next.initial_voters);
        let history = &mut *next.history;
        history.elections = history.elections.iter().map(|&(epoch, id)| (epoch, self.id(id))).collect();
        history.wiped = history.wiped.iter().map(|&id| self.id(id)).collect();
        self.records(&mut history.committed);
        next
    }

    fn node(&self, node: &mut Node) {
        node.key = self.key(node.key);
        node.voted = node.voted.map(|key| self.key(key));
        node.leader = node.leader.map(|key| self.key(key));
        self.records(&mut node.log);
        self.keys(&mut node.snapshot_voters);
        self.keys(&mut node.voters);
        node.kafka.rename(self);
        match &mut node.role {
            Role::Prospective { granted } | Role::Candidate { granted } => self.keys(granted),
            Role::Leader { end_offsets } => {
                *end_offsets = end_offsets.iter().map(|(&key, &end)| (self.key(key), end)).collect();
            }
            Role::Unattached | Role::Resigned | Role::Follower { .. } => {}
        }
    }

    fn message(&self, message: &Message) -> Message {
        let mut body = message.body.clone();
        match &mut body {
            Body::FetchResponse { fetched: Fetched::Records(record), .. } => {
                self.records(record.as_mut_slice())
            }
            Body::FetchSnapshotResponse { snapshot: Some(snapshot), .. } => {
                self.records(&mut snapshot.records);
                self.keys(&mut snapshot.voters);
            }
            _ => {}
        }
        Message { from: self.key(message.from), to: self.key(message.to), epoch: message.epoch, body }
    }

    fn records(&self, records: &mut [Record]) {
        for record in records {
            if let Value::Voters(voters) = &mut record.value {
                self.keys(voters);
            }
        }
    }

    pub(super) fn keys(&self, keys: &mut BitSet<ReplicaKey>) {
        *keys = keys.iter().map(|&key| self.key(key)).collect();
    }

    fn key(&self, key: ReplicaKey) -> ReplicaKey {
        ReplicaKey { id: self.id(key.id), ..key }
    }

    fn id(&self, id: Id) -> Id {
        self.0[usize::from(id)]
    }
}
