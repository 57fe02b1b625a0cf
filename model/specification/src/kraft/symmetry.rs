//! Renames nodes, so that the search visits only one of the states that differ in nothing else.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Body, Fetched, Id, Message, Node, Record, ReplicaKey, Role, State, Value, VoterSet};

/// The least renaming, among those that sort the nodes by what does not depend on names.
pub(super) fn representative(state: &State) -> State {
    let ranks: Vec<_> = state.nodes.iter().map(|node| rank(state, node)).collect();
    let mut least: Option<State> = None;
    each_sorting(&ranks, &mut Vec::with_capacity(ranks.len()), &mut |names| {
        let renamed = if names.is_sorted() { state.clone() } else { Renaming(names).state(state) };
        if least.as_ref().is_none_or(|least| renamed < *least) {
            least = Some(renamed);
        }
    });
    least.expect("some order sorts the nodes")
}

fn rank(state: &State, node: &Node) -> impl Ord + use<> {
    let is_own = |key: Option<ReplicaKey>| key.map(|key| key == node.key);
    let sent = state.network.iter().filter(|message| message.from == node.key).count();
    let awaited = state.network.iter().filter(|message| message.to == node.key).count();
    // What changes least often comes first, so that most steps keep the order.
    let first_led =
        state.history.elections.iter().find(|won| won.1 == node.key.id).map_or(u8::MAX, |won| won.0);
    let is_prospective = matches!(node.role, Role::Prospective { .. });
    (
        first_led,
        node.log_end(),
        node.epoch,
        is_own(node.voted),
        is_own(node.leader),
        is_prospective,
        sent,
        awaited,
    )
}

/// Completes `names`, the new name of each node, in every way that sorts `ranks`.
fn each_sorting(ranks: &[impl Ord], names: &mut Vec<Id>, visit: &mut impl FnMut(&[Id])) {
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
        let mut nodes: Vec<Arc<Node>> = state.nodes.iter().map(|node| self.node(node).into()).collect();
        nodes.sort_by_key(|node| node.key);
        let mut history = super::History::clone(&state.history);
        history.elections = history.elections.iter().map(|&(epoch, id)| (epoch, self.id(id))).collect();
        history.wiped = history.wiped.iter().map(|&id| self.id(id)).collect();
        self.records(&mut history.committed);
        State {
            nodes,
            network: state.network.iter().map(|message| self.message(message)).collect(),
            initial_voters: self.voters(&state.initial_voters),
            history: history.into(),
        }
    }

    fn node(&self, node: &Node) -> Node {
        let mut log = node.log.clone();
        self.records(&mut log);
        let role = match &node.role {
            Role::Prospective { granted } => Role::Prospective { granted: self.keys(granted) },
            Role::Candidate { granted } => Role::Candidate { granted: self.keys(granted) },
            Role::Leader { end_offsets } => Role::Leader {
                end_offsets: end_offsets.iter().map(|(&key, &end)| (self.key(key), end)).collect(),
            },
            Role::Unattached | Role::Resigned | Role::Follower { .. } => node.role.clone(),
        };
        Node {
            key: self.key(node.key),
            voted: node.voted.map(|key| self.key(key)),
            leader: node.leader.map(|key| self.key(key)),
            log,
            snapshot_voters: self.voters(&node.snapshot_voters),
            role,
            voters: self.voters(&node.voters),
            kafka: node.kafka.renamed(self),
            ..*node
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
                snapshot.voters = self.voters(&snapshot.voters);
            }
            _ => {}
        }
        Message { from: self.key(message.from), to: self.key(message.to), epoch: message.epoch, body }
    }

    fn records(&self, records: &mut [Record]) {
        for record in records {
            if let Value::Voters(voters) = &mut record.value {
                *voters = self.voters(voters);
            }
        }
    }

    pub(super) fn voters(&self, voters: &VoterSet) -> VoterSet {
        let is_same = voters.iter().all(|&key| voters.contains(&self.key(key)));
        if is_same { voters.clone() } else { self.keys(voters).into() }
    }

    pub(super) fn keys(&self, keys: &BTreeSet<ReplicaKey>) -> BTreeSet<ReplicaKey> {
        keys.iter().map(|&key| self.key(key)).collect()
    }

    fn key(&self, key: ReplicaKey) -> ReplicaKey {
        ReplicaKey { id: self.id(key.id), ..key }
    }

    fn id(&self, id: Id) -> Id {
        self.0[usize::from(id)]
    }
}
