//! Brokers are interchangeable, so our search visits one of the states that differ only in their ids.

use std::collections::{BTreeMap, BTreeSet};

use super::{BrokerId, Controller, Fetch, Message, Proposal, Role, State};

/// Sorts the brokers by what does not depend on ids. Any order would be sound, since it only renames.
pub(super) fn representative(state: &State) -> State {
    let mut order: Vec<BrokerId> = (0..state.brokers.len()).collect();
    order.sort_by(|&a, &b| {
        own(state, a).cmp(&own(state, b)).then_with(|| mentions(state, a).cmp(&mentions(state, b)))
    });
    if order.is_sorted() { state.clone() } else { reorder(state, &order) }
}

/// A broker's own state, and the controller's record of it.
fn own(state: &State, id: BrokerId) -> impl Ord {
    let (broker, controller) = (&state.brokers[id], &state.controller);
    let role = match &broker.role {
        Role::Leader(leader) => (0, leader.leader_epoch, true),
        Role::Follower { leader_epoch, compares_logs, .. } => (1, *leader_epoch, *compares_logs),
        Role::Unattached => (2, 0, true),
        Role::Down => (3, 0, true),
    };
    let Controller { isr, elr, fenced, unassigned, adding, removing, .. } = controller;
    let sets = [isr, elr, fenced, unassigned, adding, removing].map(|set| set.contains(&id));
    let leads = controller.leader.or(controller.last_known_leader) == Some(id);
    (role, leads, sets, &broker.log, broker.high_watermark, broker.unclean, controller.broker_epochs[id])
}

/// What the other brokers and the messages say of it.
fn mentions(state: &State, id: BrokerId) -> impl Ord {
    let by_brokers = state.brokers.iter().enumerate().map(|(other, broker)| {
        let as_leader = broker.leader().map(|leader| {
            let pending = leader.pending_isr.as_ref().map(|isr| isr.contains(&id));
            (leader.isr.contains(&id), pending, leader.alive_broker_epochs.get(&id))
        });
        let follows = matches!(broker.role, Role::Follower { leader, .. } if leader == id);
        (as_leader, broker.followers.get(&id), follows, own(state, other))
    });
    // Only this broker keeps an identity.
    let by_messages = state.messages.iter().map(|message| {
        let mut message = rename(message, |other| BrokerId::from(other == id));
        if let Message::AlterPartition { broker_epochs, .. } = &mut message {
            broker_epochs.remove(&0);
        }
        message
    });
    (sorted(by_brokers), sorted(by_messages))
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}

fn rename_set(set: &mut BTreeSet<BrokerId>, new: impl Fn(BrokerId) -> BrokerId) {
    for id in std::mem::take(set) {
        set.insert(new(id));
    }
}

fn rename_keys<T>(map: &mut BTreeMap<BrokerId, T>, new: impl Fn(BrokerId) -> BrokerId) {
    for (id, value) in std::mem::take(map) {
        map.insert(new(id), value);
    }
}

fn rename(message: &Message, new: impl Fn(BrokerId) -> BrokerId + Copy) -> Message {
    let rename_proposal = |proposal: &mut Proposal| {
        proposal.leader = new(proposal.leader);
        rename_set(&mut proposal.isr, new);
    };
    let mut message = message.clone();
    match &mut message {
        Message::Fetch { fetch, .. } | Message::FetchResponse { fetch, .. } => {
            *fetch = Fetch { follower: new(fetch.follower), leader: new(fetch.leader), ..*fetch };
        }
        Message::AlterPartition { proposal, broker_epochs } => {
            rename_proposal(proposal);
            rename_keys(broker_epochs, new);
        }
        Message::AlterPartitionResponse { proposal, .. } => rename_proposal(proposal),
    }
    message
}

/// The state in which broker `order[id]` has become `id`.
fn reorder(state: &State, order: &[BrokerId]) -> State {
    let new = |old| order.iter().position(|&id| id == old).expect("the order has every broker");
    let mut brokers: Vec<_> = order.iter().map(|&old| state.brokers[old].clone()).collect();
    for broker in &mut brokers {
        rename_keys(&mut broker.followers, new);
        match &mut broker.role {
            Role::Down | Role::Unattached => {}
            Role::Follower { leader, .. } => *leader = new(*leader),
            Role::Leader(leader) => {
                rename_set(&mut leader.isr, new);
                leader.pending_isr.iter_mut().for_each(|isr| rename_set(isr, new));
                rename_keys(&mut leader.alive_broker_epochs, new);
            }
        }
    }
    let mut controller = state.controller.clone();
    controller.leader = controller.leader.map(new);
    controller.last_known_leader = controller.last_known_leader.map(new);
    let Controller { isr, elr, fenced, unassigned, adding, removing, .. } = &mut controller;
    for set in [isr, elr, fenced, unassigned, adding, removing] {
        rename_set(set, new);
    }
    controller.broker_epochs = order.iter().map(|&old| state.controller.broker_epochs[old]).collect();
    let messages = sorted(state.messages.iter().map(|message| rename(message, new)));
    State { brokers, controller, messages, history: state.history.clone() }
}
