//! Invariants about what can happen next. They run the specification's own actions on a copy of the nodes, without faults.
//!
//! They ignore messages in flight. So they are checked only where there are none, which losing them always reaches.

use super::bounds::subsets;
use super::properties::{last_voters, latest_leader};
use super::{Action, Id, Kraft, Node, ReplicaKey, Role, State, is_majority, voter_sets};
use crate::collections::BitSet;

/// Nodes that are a majority of the committed voter set, and of every uncommitted one, can elect one of themselves.
pub(super) fn electable(model: &Kraft, state: &State) -> bool {
    if !state.network.is_empty() {
        return true;
    }
    let committed = &state.history.committed;
    let voters = last_voters(state, committed);
    let is_quorum = |running: &BitSet<ReplicaKey>| {
        is_majority(voters, |voter| running.contains(voter))
            && state.nodes.iter().all(|node| {
                // An added node that has since followed a later leader, as an observer, rejects this log.
                let counts = |voter: &ReplicaKey| {
                    let is_ahead = state.nodes[usize::from(voter.id)].log_end().epoch > node.log_end().epoch;
                    running.contains(voter) && (voters.contains(voter) || !is_ahead)
                };
                let shared = node.log.iter().zip(committed).take_while(|(a, b)| a == b).count();
                voter_sets(&node.log[shared..]).all(|uncommitted| is_majority(uncommitted, counts))
            })
    };
    let mut quorums = subsets(state.nodes.iter().map(|node| node.key).collect());
    quorums.retain(is_quorum);
    let is_minimal = |one: &&BitSet<_>| !quorums.iter().any(|other| other != *one && other.is_subset(one));
    quorums.iter().filter(is_minimal).all(|running| {
        running.iter().any(|&candidate| {
            let mut cluster = Cluster::of(model, state);
            for key in running {
                cluster.take(Action::Resign(key.id));
                if cluster.has_fetched(*key) {
                    cluster.take(Action::Timeout(key.id));
                }
            }
            // Each peer can spoil a round with a later epoch, and each lost pre-vote takes a timeout to give up.
            (0..2 * running.len() + 2).any(|_| {
                cluster.campaign(candidate, running.iter().copied());
                cluster.node(candidate).is_leader()
            })
        })
    })
}

/// While a majority hears from the leader, no node that starts a pre-vote can raise its epoch above the leader's.
pub(super) fn stable_leader(model: &Kraft, state: &State) -> bool {
    !can_disrupt(model, state, |_, _| true)
}

/// The same, for the nodes that are not the leader's voters.
pub(super) fn no_outside_disruption(model: &Kraft, state: &State) -> bool {
    !can_disrupt(model, state, |leader, node| !leader.voters.contains(&node.key))
}

fn can_disrupt(model: &Kraft, state: &State, is_suspect: fn(&Node, &Node) -> bool) -> bool {
    let applies = model.bounds.pre_vote && state.network.is_empty();
    let Some(leader) = latest_leader(state).filter(|_| applies) else { return false };
    state.nodes.iter().filter(|node| node.epoch == leader.epoch && is_suspect(leader, node)).any(|node| {
        let mut cluster = Cluster::of(model, state);
        let hears = |&voter: &ReplicaKey| {
            let peer = cluster.node(voter);
            voter == leader.key
                || peer.key == voter && peer.epoch == leader.epoch && cluster.has_fetched(voter)
        };
        if !node.voters.contains(&leader.key)
            || !is_majority(&leader.voters, |voter| *voter != node.key && hears(voter))
        {
            return false;
        }
        cluster.campaign(node.key, node.voters.iter().copied());
        cluster.node(node.key).epoch > leader.epoch
    })
}

/// Every node can come to know the leader of the latest epoch.
pub(super) fn leader_can_be_followed(model: &Kraft, state: &State) -> bool {
    announced(model, state)
        .is_none_or(|(leader, cluster)| cluster.nodes.iter().all(|node| node.leader == Some(leader)))
}

/// That leader can commit its whole log without a new record, unless it first commits its own removal.
pub(super) fn leader_can_commit(model: &Kraft, state: &State) -> bool {
    announced(model, state).is_none_or(|(leader, mut cluster)| {
        // A follower needs at most a fetch for each record that it drops or copies, and a few for a snapshot.
        let longest = state.nodes.iter().map(|node| node.log.len()).max().unwrap_or(0);
        (0..2 * longest + 5).any(|_| {
            cluster.take(Action::Flush(leader.id));
            (0..model.bounds.nodes).for_each(|id| cluster.take(Action::SendFetch(id)));
            let leader = cluster.node(leader);
            let has_disks = is_majority(&leader.voters, |&voter| cluster.node(voter).key == voter);
            leader.high_watermark == leader.log.len() || !leader.is_leader() || !has_disks
        })
    })
}

/// The latest leader, and the nodes once it has announced itself and they have given up their pre-votes.
fn announced<'a>(model: &'a Kraft, state: &State) -> Option<(ReplicaKey, Cluster<'a>)> {
    let leader = latest_leader(state).filter(|_| state.network.is_empty())?.key;
    let mut cluster = Cluster::of(model, state);
    for node in state.nodes.iter().filter(|node| node.key != leader) {
        if matches!(node.role, Role::Prospective { .. }) {
            cluster.take(Action::Timeout(node.key.id));
        }
        cluster.take(Action::SendBeginQuorumEpoch(leader.id, node.key));
    }
    Some((leader, cluster))
}

/// The receiver of the request that `send` sends, if it or its response would change a node.
pub(super) fn useful_receiver(model: &Kraft, state: &State, send: &Action) -> Option<Id> {
    let request =
        model.step_by_rules(&mut Node::clone(&state.nodes[usize::from(send.node())]), send).ok()??;
    let mut cluster = Cluster::of(model, state);
    cluster.take(send.clone());
    cluster.nodes.iter().zip(&state.nodes).any(|(is, was)| *is != **was).then_some(request.to.id)
}

/// Nodes on a network that delivers at once.
struct Cluster<'a> {
    model: &'a Kraft,
    nodes: Vec<Node>,
}

impl<'a> Cluster<'a> {
    fn of(model: &'a Kraft, state: &State) -> Self {
        Self { model, nodes: state.nodes.iter().map(|node| Node::clone(node)).collect() }
    }

    fn node(&self, key: ReplicaKey) -> &Node {
        &self.nodes[usize::from(key.id)]
    }

    fn has_fetched(&self, key: ReplicaKey) -> bool {
        matches!(self.node(key).role, Role::Follower { has_fetched: true, .. })
    }

    /// Takes the action if it is enabled, and delivers its request and the response.
    fn take(&mut self, action: Action) {
        if let Ok(Some(message)) =
            self.model.step_by_rules(&mut self.nodes[usize::from(action.node())], &action)
        {
            self.take(Action::Receive(message));
        }
    }

    /// A timeout, a round of pre-votes and a round of votes.
    fn campaign(&mut self, candidate: ReplicaKey, peers: impl Iterator<Item = ReplicaKey> + Clone) {
        self.take(Action::Timeout(candidate.id));
        peers.clone().chain(peers).for_each(|peer| self.take(Action::SendVoteRequest(candidate.id, peer)));
    }
}
