//! The parameters of the model, and the actions that its bounds offer.

use super::{Action, Body, Difference, Flaw, Id, Message, Node, ReplicaKey, State, Step, flaws, kafka};
use crate::collections::{BitSet, List, Member};

/// The specification at some bounds.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Kraft {
    pub bounds: Bounds,
    pub flaw: Option<Flaw>,
    /// Where to follow Kafka 4.3.1. Not used together with a flaw.
    pub differences: Vec<Difference>,
    /// The properties to check. Empty for all.
    pub only: Vec<String>,
}

impl Kraft {
    /// The correct protocol.
    pub fn new(bounds: Bounds) -> Self {
        Self { bounds, flaw: None, differences: Vec::new(), only: Vec::new() }
    }

    pub(super) fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw) || self.differences.iter().any(|one| one.relaxes() == Some(flaw))
    }

    /// [`Kraft::step`], as a flaw or Kafka's rules change it.
    pub(super) fn step_by_rules(&self, node: &mut Node, action: &Action) -> Step {
        match self.flaw {
            Some(flaw) => flaws::step(self, flaw, node, action),
            None if self.differences.is_empty() => self.step(node, action),
            None => kafka::step(self, node, action),
        }
    }
}

/// What makes the model finite, and which features are on. `cargo spec kraft --help` describes the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Bounds {
    pub nodes: u8,
    pub observers: u8,
    pub epochs: u8,
    pub messages: u8,
    pub records: u8,
    pub changes: u8,
    pub snapshots: u8,
    pub wipes: u8,
    pub pre_vote: bool,
    pub resignations: bool,
    pub restarts: bool,
    pub late_flushes: bool,
    pub duplicates: bool,
}

impl Bounds {
    /// Three voters, two epochs, one message in flight, and no optional feature.
    pub const PLAIN: Self = Self {
        nodes: 3,
        observers: 0,
        epochs: 2,
        messages: 1,
        records: 0,
        changes: 0,
        snapshots: 0,
        wipes: 0,
        pre_vote: false,
        resignations: false,
        restarts: false,
        late_flushes: false,
        duplicates: false,
    };

    /// The searches of `cargo spec kraft`. The first has the four epochs that Figure 8 needs.
    pub const DEFAULTS: [Self; 5] = [
        Self { epochs: 4, ..Self::PLAIN },
        Self { observers: 1, pre_vote: true, changes: 1, snapshots: 1, ..Self::PLAIN },
        Self { changes: 2, ..Self::PLAIN },
        Self { messages: 2, ..Self::PLAIN },
        Self { restarts: true, late_flushes: true, ..Self::PLAIN },
    ];

    /// Every action that the bounds leave. Each one's guard is in its function.
    pub(super) fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let history = &state.history;
        for (id, node) in (0..).zip(&state.nodes) {
            actions.push(Action::Timeout(id));
            if state.network.len() < self.messages.into() {
                actions.push(Action::SendFetch(id));
                for peer in state.nodes.iter().map(|peer| peer.key).filter(|peer| peer.id != id) {
                    actions
                        .extend([Action::SendVoteRequest(id, peer), Action::SendBeginQuorumEpoch(id, peer)]);
                    actions.extend(self.resignations.then_some(Action::SendEndQuorumEpoch(id, peer)));
                }
            }
            actions.extend((history.records < self.records).then(|| Action::Append(id, history.records + 1)));
            actions.extend((history.snapshots < self.snapshots).then_some(Action::TakeSnapshot(id)));
            actions.extend(self.resignations.then_some(Action::Resign(id)));
            actions.extend(self.late_flushes.then_some(Action::Flush(id)));
            actions.extend(self.restarts.then_some(Action::Restart(id)));
            if history.wiped.len() < self.wipes.into() && !history.wiped.contains(&id) {
                actions.push(Action::LoseDisk(id, state.initial_voters));
            }
            if history.changes < self.changes && node.is_leader() {
                let known =
                    state.nodes.iter().flat_map(|peer| [peer.key, ReplicaKey { directory: 0, ..peer.key }]);
                let others = subsets(known.collect()).into_iter().filter(|voters| *voters != node.voters);
                actions.extend(others.map(|voters| Action::ChangeVoters(id, voters)));
            }
        }
        for message in &state.network {
            actions.extend([Action::Receive(message.clone()), Action::Lose(message.clone())]);
            actions.extend(self.duplicates.then(|| Action::Duplicate(message.clone())));
        }
    }
}

pub(super) fn subsets(keys: BitSet<ReplicaKey>) -> List<BitSet<ReplicaKey>, 8> {
    let mut subsets = List::from_iter([BitSet::new()]);
    for &key in &keys {
        for without in 0..subsets.len() {
            subsets.push(&subsets[without] | &[key].into());
        }
    }
    subsets
}

pub(super) const NODES_MAX: usize = 9;
/// Directory ids that a set has room for, per node. The bounds use two, since a node loses its disk at most once.
const DIRECTORIES: usize = 3;
const _: () = assert!(NODES_MAX * DIRECTORIES <= BitSet::<ReplicaKey>::CAPACITY);

impl Member for ReplicaKey {
    const ALL: &'static [Self] = &{
        let (mut all, mut bit) = ([Self { id: 0, directory: 0 }; NODES_MAX * DIRECTORIES], 0);
        while bit < all.len() {
            all[bit] = Self { id: (bit / DIRECTORIES) as Id, directory: (bit % DIRECTORIES) as u8 };
            bit += 1;
        }
        all
    };

    fn bit(self) -> Option<usize> {
        let (id, directory) = (usize::from(self.id), usize::from(self.directory));
        (id < NODES_MAX && directory < DIRECTORIES).then_some(id * DIRECTORIES + directory)
    }
}

/// It only fills the unused slots of a set.
impl Default for Message {
    fn default() -> Self {
        let key = ReplicaKey::default();
        Self { from: key, to: key, epoch: 0, body: Body::FencedLeaderEpoch }
    }
}

impl Action {
    /// The node that takes the step.
    pub fn node(&self) -> Id {
        use Action::*;
        match self {
            Timeout(id) | Resign(id) | SendFetch(id) | TakeSnapshot(id) | Flush(id) | Restart(id) => *id,
            SendVoteRequest(id, _) | SendBeginQuorumEpoch(id, _) | SendEndQuorumEpoch(id, _) => *id,
            Append(id, _) | ChangeVoters(id, _) | LoseDisk(id, _) => *id,
            Receive(message) | Duplicate(message) | Lose(message) => message.to.id,
        }
    }

    /// The message that the node handles.
    pub(super) fn received(&self) -> Option<&Message> {
        match self {
            Self::Receive(message) | Self::Duplicate(message) => Some(message),
            _ => None,
        }
    }
}
