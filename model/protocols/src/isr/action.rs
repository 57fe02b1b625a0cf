//! Actions: the atomic steps of a replica, the controller or the network.

use super::Isr;
use super::rules::{Acks, Election, Fence, LastMember, Registration, reserve};
use super::state::{
    ALTER, DIVERGING, EMPTY, FETCH, Follower, Message, NOBODY, NODES_MAX, REFUSED, State, UNCLEAN, members,
};
use crate::family::tables::action_kinds;

/// One step. Slots are indices into [`State::messages`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// A presumed leader appends a client's record. With [`NOBODY`], the record reaches no broker (acks=0).
    Produce {
        /// The appending replica.
        leader: u8,
    },
    /// A follower sends a fetch. At `atomic-fetch` granularity it also handles the response.
    Fetch {
        /// The fetching replica.
        follower: u8,
    },
    /// A presumed leader handles a fetch and responds.
    HandleFetch {
        /// The request.
        slot: u8,
    },
    /// A follower handles a fetch response.
    HandleResponse {
        /// The response.
        slot: u8,
    },
    /// The controller handles an AlterPartition request.
    HandleAlter {
        /// The request.
        slot: u8,
    },
    /// A leader learns that its AlterPartition request named an ineligible replica.
    HandleRefusal {
        /// The response.
        slot: u8,
    },
    /// A message is lost.
    Lose {
        /// The message.
        slot: u8,
    },
    /// A leader proposes removing a lagging follower from the ISR.
    Shrink {
        /// The proposing leader.
        leader: u8,
        /// The follower to remove.
        follower: u8,
    },
    /// A leader proposes adding a caught-up follower to the ISR.
    Expand {
        /// The proposing leader.
        leader: u8,
        /// The follower to add.
        follower: u8,
    },
    /// A broker receives the controller's latest metadata.
    Learn {
        /// The broker.
        node: u8,
    },
    /// A broker's session expires. The controller fences it and, if it was the leader, elects a successor.
    Fence {
        /// The fenced broker.
        node: u8,
        /// The new leader, or [`NOBODY`].
        successor: u8,
    },
    /// The controller receives a heartbeat from a fenced broker.
    Unfence {
        /// The broker to unfence.
        node: u8,
    },
    /// The controller elects a leader, because there is none or another replica is preferred.
    Elect {
        /// The new leader.
        node: u8,
    },
    /// A broker shuts down with its log flushed and its clean-shutdown marker written.
    ShutDown {
        /// The broker.
        node: u8,
    },
    /// A broker crashes; its log keeps the first `keep` records.
    Crash {
        /// The broker.
        node: u8,
        /// How much of the log survives.
        keep: u8,
    },
    /// A stopped broker starts and registers.
    Restart {
        /// The broker.
        node: u8,
    },
    /// No more faults happen after this step (liveness only).
    Stabilise,
}

action_kinds! {
    pub fn kind {
        Produce => "produce",
        Fetch => "fetch",
        HandleFetch => "handle-fetch",
        HandleResponse => "handle-response",
        HandleAlter => "handle-alter",
        HandleRefusal => "handle-refusal",
        Lose => "lose",
        Shrink => "shrink",
        Expand => "expand",
        Learn => "learn",
        Fence => "fence",
        Unfence => "unfence",
        Elect => "elect",
        ShutDown => "shut-down",
        Crash => "crash",
        Restart => "restart",
        Stabilise => "stabilise",
    }
}

impl Action {
    /// The weak-fairness class. There is one per kind and replica for the steps that brokers, the controller
    /// and the network must eventually take. Faults, new records and unneeded elections have none.
    pub(super) fn fairness(&self) -> Option<u8> {
        let class = |kind: u8, node: u8| Some(kind * NODES_MAX as u8 + node);
        match *self {
            Self::Fetch { follower } => class(0, follower),
            Self::Learn { node } => class(1, node),
            Self::Fence { node, .. } => class(2, node),
            Self::Unfence { node } => class(3, node),
            Self::Restart { node } => class(4, node),
            Self::Expand { leader, .. } => class(5, leader),
            Self::Elect { .. } => class(6, 0),
            Self::HandleFetch { .. } => class(6, 1),
            Self::HandleResponse { .. } => class(6, 2),
            Self::HandleAlter { .. } => class(7, 0),
            Self::HandleRefusal { .. } => class(7, 1),
            _ => None,
        }
    }
}

impl Isr {
    /// Collects the enabled actions that change the state.
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        for node in 0..self.bounds.nodes {
            self.enabled_at(state, node, actions);
        }
        self.enabled_in_network(state, actions);
        if self.rules.acks == Acks::None && state.ghost.produced < self.bounds.records {
            actions.push(Action::Produce { leader: NOBODY });
        }
        if self.bounds.stabilise == 1 && state.ghost.stable == 0 {
            actions.push(Action::Stabilise);
        }
    }

    fn enabled_at(&self, state: &State, index: u8, actions: &mut Vec<Action>) {
        let node = &state.nodes[index as usize];
        let controller = &state.controller;
        let stable = state.ghost.stable != 0;
        if node.leads() {
            if state.ghost.produced < self.bounds.records && !stable {
                actions.push(Action::Produce { leader: index });
            }
            self.enabled_proposals(state, index, actions);
        }
        if self.may_fetch(state, index) {
            actions.push(Action::Fetch { follower: index });
        }
        if self.may_learn(state, index) {
            actions.push(Action::Learn { node: index });
        }
        self.enabled_fencing(state, index, actions);
        if controller.fenced & 1 << index != 0 && node.is_up() {
            actions.push(Action::Unfence { node: index });
        }
        if self.candidates(state) & 1 << index != 0
            && controller.leader != index
            && controller.epoch < self.epochs_left(state)
            && self.may_change(state)
            && (controller.leader == NOBODY || !stable)
        {
            actions.push(Action::Elect { node: index });
        }
        if node.is_up() && state.ghost.crashes < self.bounds.crashes && !stable {
            actions.push(Action::ShutDown { node: index });
            let unclean = (0..self.bounds.nodes)
                .filter(|&other| other != index && state.nodes[other as usize].status & UNCLEAN != 0)
                .count() as u8;
            if unclean + 1 < self.bounds.min_isr {
                for keep in 0..=node.leo() {
                    actions.push(Action::Crash { node: index, keep });
                }
            }
        }
        if !node.is_up()
            && (controller.fenced & 1 << index != 0 || self.rules.registration == Registration::None)
            && self.may_change(state)
        {
            actions.push(Action::Restart { node: index });
        }
    }

    /// Skips proposals that the controller's compare-and-set would reject. The leader would only wait for
    /// newer metadata, with a larger maximal ISR.
    fn enabled_proposals(&self, state: &State, leader: u8, actions: &mut Vec<Action>) {
        let node = &state.nodes[leader as usize];
        let outdated = node.epoch != state.controller.epoch
            || self.rules.partition_epoch == Fence::Checked
                && node.partition_epoch != state.controller.partition_epoch;
        if node.pending() != 0 || outdated || !self.may_change(state) || !state.has_room() {
            return;
        }
        for follower in (0..self.bounds.nodes).filter(|&follower| follower != leader) {
            let known = Follower::unpack(node.followers[follower as usize]);
            if node.isr() & 1 << follower != 0 {
                let behind = known.is_none_or(|known| known.leo < node.leo());
                let may_lag = state.ghost.stable == 0;
                if behind && may_lag {
                    actions.push(Action::Shrink { leader, follower });
                }
            } else if known.is_some_and(|known| {
                self.has_caught_up(node, known) && may_hope(state, follower, known.broker_epoch)
            }) {
                actions.push(Action::Expand { leader, follower });
            }
        }
    }

    fn enabled_fencing(&self, state: &State, index: u8, actions: &mut Vec<Action>) {
        let node = &state.nodes[index as usize];
        let controller = &state.controller;
        let bit = 1 << index;
        let matters = controller.isr & bit != 0 || controller.leader == index;
        let is_felt = matters || self.bounds.unfence == 1 && is_proposed(state, index);
        if controller.fenced & bit != 0
            || node.is_up() && (!is_felt || state.ghost.stable != 0)
            || matters && !self.may_change(state)
        {
            return;
        }
        let mut after = *state;
        self.fence(&mut after, index);
        let successors = self.candidates(&after);
        if controller.leader != index || successors == 0 {
            actions.push(Action::Fence { node: index, successor: NOBODY });
        } else if controller.epoch < self.epochs_left(state) {
            for successor in members(successors) {
                actions.push(Action::Fence { node: index, successor });
            }
        }
    }

    fn enabled_in_network(&self, state: &State, actions: &mut Vec<Action>) {
        let mut before = Message { head: 0, terms: 0, body: 0, tail: 0 };
        for (slot, &message) in (0u8..).zip(&state.messages) {
            if message.kind() == EMPTY || message == before {
                continue;
            }
            before = message;
            match message.kind() {
                FETCH => {
                    if self.serves(state, &message) {
                        actions.push(Action::HandleFetch { slot });
                    }
                }
                ALTER => {
                    if self.may_change(state) {
                        actions.push(Action::HandleAlter { slot });
                    }
                }
                REFUSED => actions.push(Action::HandleRefusal { slot }),
                _ => {
                    if self.accepts(state, &message) {
                        actions.push(Action::HandleResponse { slot });
                    }
                }
            }
            if self.may_lose(state, &message) {
                actions.push(Action::Lose { slot });
            }
        }
    }

    /// Only messages that nobody is waiting for can be lost. An awaited request or response would be retried
    /// until it got through, with the same content (or newer, for a response), so losing it is equivalent to
    /// delaying it.
    fn may_lose(&self, state: &State, message: &Message) -> bool {
        let waits_from = |node: u8| {
            let node = &state.nodes[node as usize];
            node.is_up() && node.epoch == message.epoch()
        };
        match message.kind() {
            FETCH..=DIVERGING if self.literal => true,
            FETCH => {
                let current = state.controller.broker_epochs[message.from() as usize];
                !waits_from(message.from()) || current != message.broker_epoch()
            }
            ALTER => {
                let sender = &state.nodes[message.from() as usize];
                !(sender.leads()
                    && waits_from(message.from())
                    && sender.partition_epoch == message.high()
                    && sender.pending() == message.low())
            }
            REFUSED => false,
            _ => !waits_from(message.to()),
        }
    }

    /// Whether the `changes` bound allows the controller another change.
    pub(super) fn may_change(&self, state: &State) -> bool {
        let reserve = if state.ghost.stable == 0 { reserve(&self.bounds).1 } else { 0 };
        state.controller.partition_epoch + reserve < self.bounds.changes
    }

    /// The highest epoch that may begin now. Some epochs are reserved for after stabilisation.
    pub(super) fn epochs_left(&self, state: &State) -> u8 {
        let reserve = if state.ghost.stable == 0 { reserve(&self.bounds).0 } else { 0 };
        self.bounds.epochs.saturating_sub(reserve)
    }

    /// A mask of the replicas that the controller may elect.
    pub(super) fn candidates(&self, state: &State) -> u8 {
        let controller = &state.controller;
        let present = !controller.fenced & ((1 << self.bounds.nodes) - 1);
        if self.rules.election == Election::Anyone {
            return present;
        }
        let in_sync = controller.isr & present;
        let eligible = controller.elr & present;
        if in_sync != 0 {
            in_sync
        } else if controller.isr == 0 && eligible != 0 {
            eligible
        } else if self.rules.election == Election::Unclean && self.nobody_to_wait_for(state) {
            present
        } else {
            0
        }
    }

    /// An unclean election requires that no ISR or ELR member is available. Before KIP-966, the last member
    /// stays in the ISR even when fenced.
    fn nobody_to_wait_for(&self, state: &State) -> bool {
        self.rules.last_member == LastMember::Stays || state.controller.isr == 0
    }
}

/// Whether a leader may propose adding a follower, given the broker epoch it knows for it. Once faults have
/// stopped, it no longer proposes followers that would be rejected: by then it has the broker metadata
/// (KIP-841, KIP-903), and each rejection uses up a change.
fn may_hope(state: &State, follower: u8, broker_epoch: u8) -> bool {
    let controller = &state.controller;
    let eligible =
        controller.fenced & 1 << follower == 0 && controller.broker_epochs[follower as usize] == broker_epoch;
    state.ghost.stable == 0 || eligible
}

/// Whether the leader has a pending ISR proposal that includes this replica. The proposal is rejected while
/// the replica is fenced.
fn is_proposed(state: &State, index: u8) -> bool {
    let leader = state.nodes.get(state.controller.leader as usize);
    leader.is_some_and(|leader| leader.leads() && leader.pending() & 1 << index != 0)
}
