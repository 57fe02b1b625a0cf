//! Lists the initial state, the actions and the properties for Stateright.

use highwater_stateright::story::Story;
use stateright::{Model, Property};

use super::{
    Bounds, Broker, BrokerId, Controller, History, Isr, Message, Offset, Role, Rule, State, reassignment,
    story, symmetry, weights,
};
use crate::check::Specification;
use crate::collections::{BitSet, List, Map};

/// A step. Most have a function of the same name in the specification.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    Produce(BrokerId),
    LoseProduce,
    SendFetch(BrokerId),
    ShrinkIsr { leader: BrokerId, lagging: BitSet<BrokerId> },
    ExpandIsr { leader: BrokerId, follower: BrokerId },
    ChangeMinIsr(usize),
    Reassign(BitSet<BrokerId>),
    CompleteReassignment { leader: BrokerId },
    CancelReassignment { leader: Option<BrokerId> },
    DeleteReplica(BrokerId),
    Elect(BrokerId),
    Fence { broker: BrokerId, successor: Option<BrokerId> },
    Unfence(BrokerId),
    MakeLeader(BrokerId),
    MakeFollower(BrokerId),
    ShutDown(BrokerId),
    Crash { broker: BrokerId, keep: Offset },
    Restart(BrokerId),
    Receive(Message),
    // The retry of an AlterPartition arrives, while the first attempt is still in flight.
    ReceiveRetry(Message),
    Lose(Message),
}

impl Isr {
    fn handle(&self, state: &State, message: &Message) -> Option<State> {
        match *message {
            Message::Fetch { fetch, last_fetched_epoch, compares_logs } => {
                self.handle_fetch(state, fetch, last_fetched_epoch, compares_logs)
            }
            Message::FetchResponse { fetch, fetched, high_watermark } => {
                self.handle_fetched(state, fetch, fetched, high_watermark)
            }
            Message::AlterPartition { ref proposal, ref broker_epochs } => {
                self.handle_alter_partition(state, proposal, broker_epochs)
            }
            Message::AlterPartitionResponse { ref proposal, outcome } => {
                self.handle_outcome(state, proposal, outcome)
            }
        }
    }

    pub(super) fn invariants(&self) -> Vec<Property<Self>> {
        let always = Property::<Self>::always;
        let mut all = vec![
            always("strong-isr", super::strong_isr),
            always("candidate-completeness", super::candidate_completeness),
            always("leader-completeness", super::leader_completeness),
            always("read-stability", super::read_stability),
            always("log-matching", super::log_matching),
            always("replication-quorum-superset", super::replication_quorum_superset),
            // isr/safety/8, isr/safety/9, isr/safety/10
            always("no-truncation-below-high-watermark", |_, state| {
                !state.history.truncated_below_high_watermark
            }),
            always("leader-append-only", |_, state| !state.history.leader_truncated),
            always("isr-unfenced", |_, state| state.controller.isr.is_disjoint(&state.controller.fenced)),
        ];
        // Either may leave no replica that is known to be complete, whatever the rules.
        if !self.settings.overlapping_crashes && self.bounds.min_isr_changes == 0 {
            all.push(always("durability", super::durability));
        } else if !self.settings.unclean_election {
            all.push(always("last-known-leader-cause", super::last_known_leader_cause));
            all.push(always("last-known-leader-loss", super::last_known_leader_loss));
        }
        if self.bounds.reassignments > 0 {
            // isr/safety/11
            all.push(always("reassignment-keeps-isr", |_, state| !state.history.reassignment_shrank_isr));
            let may_empty_elr = self.settings.unclean_election || self.settings.overlapping_crashes;
            if !may_empty_elr && self.bounds.min_isr_changes == 0 {
                all.push(always("enough-candidates", reassignment::enough_candidates));
            }
        }
        all
    }

    /// What a search must reach if the bounds allow it, so that it does not pass because nothing happens.
    fn witnesses(&self) -> impl Iterator<Item = Property<Self>> {
        let Bounds { nodes, epochs, changes, min_isr, spare, reassignments, .. } = self.bounds;
        let nodes = nodes - spare;
        let sometimes = Property::<Self>::sometimes;
        let acknowledged = sometimes("acknowledged", |_, state| !state.history.acknowledged.is_empty());
        let failover = sometimes("failover", |_, state| {
            let committed = state.leader().and_then(|leader| leader.log[..leader.high_watermark].last());
            committed.is_some_and(|record| record.leader_epoch > 1)
        });
        let zombie =
            sometimes("zombie", |_, state| state.brokers.iter().filter_map(|one| one.leader()).count() > 1);
        let pending = sometimes("pending", |_, state| {
            state
                .brokers
                .iter()
                .filter_map(|one| one.leader())
                .any(|leader| *leader.maximal_isr() != leader.isr)
        });
        let elr = sometimes("elr", |_, state| !state.controller.elr.is_empty());
        let removed = sometimes("removed", |_, state| {
            state.controller.unassigned.iter().any(|&id| !state.brokers[id].log.is_empty())
        });
        let removes = reassignments > 0
            && epochs > 1
            && changes > 2
            && self.bounds.proposals > 0
            && nodes + spare > min_isr;
        let elects = nodes > 1 && epochs > 1 && changes > 0;
        let has_elr = usize::from(changes) + min_isr > nodes && min_isr > 1 && self.rules_off.is_empty();
        let expands = nodes > 1 && changes > 1 && self.bounds.proposals > 0;
        [
            (true, acknowledged),
            (elects, failover),
            (elects, zombie),
            (expands, pending),
            (has_elr, elr),
            (removes, removed),
        ]
        .into_iter()
        .filter_map(|(possible, witness)| possible.then_some(witness))
    }
}

fn remove(mut state: State, message: &Message) -> Option<State> {
    state.messages.remove(state.messages.iter().position(|sent| sent == message)?);
    Some(state)
}

fn nonempty_subsets(ids: impl Iterator<Item = BrokerId>) -> List<BitSet<BrokerId>> {
    let mut subsets = List::<BitSet<_>>::new();
    for id in ids {
        let only = BitSet::from([id]);
        for without in 0..subsets.len() {
            subsets.push(&subsets[without] | &only);
        }
        subsets.push(only);
    }
    subsets
}

impl Model for Isr {
    type State = State;
    type Action = Action;

    /// Broker 0 leads epoch 1, all replicas know it and are in the ISR, and all logs are empty.
    fn init_states(&self) -> Vec<State> {
        let (nodes, replicas) = (self.bounds.nodes, self.bounds.nodes - self.bounds.spare);
        let follower = Broker {
            role: Role::Follower { leader: 0, leader_epoch: 1, compares_logs: true },
            log: List::new(),
            high_watermark: 0,
            followers: Map::new(),
            unclean: false,
        };
        let controller = Controller {
            leader: Some(0),
            leader_epoch: 1,
            isr: (0..replicas).collect(),
            unassigned: (replicas..nodes).collect(),
            min_isr: if self.without(Rule::MinIsr) { 1 } else { self.bounds.min_isr },
            broker_epochs: (0..nodes).map(|_| 1).collect(),
            ..Controller::default()
        };
        let mut brokers = vec![follower.clone().into(); replicas];
        brokers.resize(nodes, Broker { role: Role::Unattached, ..follower }.into());
        let state = State { brokers, controller, messages: Vec::new(), history: History::default() };
        Vec::from_iter(self.make_leader(&state, 0))
    }

    /// Offers every action that the bounds allow. Its function decides whether it is enabled.
    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        use Action::*;
        let ids = 0..self.bounds.nodes;
        for (id, broker) in state.brokers.iter().enumerate() {
            let others = ids.clone().filter(|&other| other != id);
            actions.extend([Produce(id), SendFetch(id), Elect(id), MakeLeader(id), MakeFollower(id)]);
            actions.extend([Fence { broker: id, successor: None }, Unfence(id), ShutDown(id), Restart(id)]);
            actions.extend((0..=broker.log.len()).map(|keep| Crash { broker: id, keep }));
            if state.controller.leader == Some(id) {
                actions.extend(others.clone().map(|other| Fence { broker: id, successor: Some(other) }));
            }
            if broker.leader().is_some() {
                actions.extend(others.clone().map(|follower| ExpandIsr { leader: id, follower }));
                let subsets = nonempty_subsets(others).into_iter();
                actions.extend(subsets.map(|lagging| ShrinkIsr { leader: id, lagging }));
            }
        }
        for message in &state.messages {
            actions.extend([Receive(message.clone()), Lose(message.clone())]);
            if matches!(message, Message::AlterPartition { .. }) {
                actions.push(ReceiveRetry(message.clone()));
            }
        }
        actions.extend((1..=self.bounds.nodes).map(ChangeMinIsr).chain([LoseProduce]));
        if state.history.reassignments < self.bounds.reassignments {
            actions.extend(nonempty_subsets(ids).into_iter().map(Reassign));
        }
        let Controller { isr, unassigned, adding, removing, .. } = &state.controller;
        if !adding.is_empty() || !removing.is_empty() {
            actions.extend(isr.iter().map(|&leader| CompleteReassignment { leader }));
            actions.extend(
                isr.iter().copied().map(Some).chain([None]).map(|leader| CancelReassignment { leader }),
            );
        }
        actions.extend(unassigned.iter().copied().map(DeleteReplica));
        actions.retain(|action| self.bounds.allow(state, action));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = match action {
            Action::Produce(id) => self.produce(state, id),
            Action::LoseProduce => self.lose_produce(state),
            Action::SendFetch(id) => self.send_fetch(state, id),
            Action::ShrinkIsr { leader, lagging } => self.shrink_isr(state, leader, &lagging),
            Action::ExpandIsr { leader, follower } => self.expand_isr(state, leader, follower),
            Action::ChangeMinIsr(min_isr) => self.change_min_isr(state, min_isr),
            Action::Reassign(target) => self.reassign(state, &target),
            Action::CompleteReassignment { leader } => self.complete_reassignment(state, leader),
            Action::CancelReassignment { leader } => self.cancel_reassignment(state, leader),
            Action::DeleteReplica(id) => reassignment::delete_replica(state, id),
            Action::Elect(id) => self.elect(state, id),
            Action::Fence { broker, successor } => self.fence(state, broker, successor),
            Action::Unfence(id) => self.unfence(state, id),
            Action::MakeLeader(id) => self.make_leader(state, id),
            Action::MakeFollower(id) => self.make_follower(state, id),
            Action::ShutDown(id) => self.shut_down(state, id),
            Action::Crash { broker, keep } => self.crash(state, broker, keep),
            Action::Restart(id) => self.restart(state, id),
            Action::Receive(message) => remove(self.handle(state, &message)?, &message),
            Action::ReceiveRetry(message) => self.handle(state, &message),
            Action::Lose(message) => remove(state.clone(), &message),
        }?;
        self.consume(&mut next);
        next.messages.sort();
        (next != *state).then_some(next)
    }

    fn format_action(&self, action: &Action) -> String {
        story::sentence(action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = self.invariants();
        all.retain(|property| self.only.is_empty() || self.only.iter().any(|name| name == property.name));
        all.extend(self.witnesses());
        all
    }
}

impl Specification for Isr {
    const NAME: &'static str = "isr";

    fn representative(&self, state: &State) -> State {
        symmetry::representative(state)
    }

    fn redraw(&self, start: &State, steps: &[(Action, State)], story: &mut Story) {
        story::redraw(start, steps, story);
    }

    fn weight(&self, state: &State, action: &Action, speed: impl FnMut(usize) -> f64) -> f64 {
        weights::weight(state, action, speed)
    }
}
