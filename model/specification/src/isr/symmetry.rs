//! Brokers are interchangeable, so our search visits one of the states that differ only in their ids.

use highwater_search::fingerprint;

use super::{Broker, BrokerId, Controller, Fetch, Message, Proposal, Role, State};
use crate::collections::{BitSet, List, Map};

/// Sorts the brokers by what does not depend on ids. Any order would be sound, since it only renames.
pub(super) fn representative(state: &State) -> State {
    let own: List<_, 8> = (0..state.brokers.len()).map(|id| own(state, id)).collect();
    let mentions = |id| mentions(state, &own, id);
    let mut order: List<BrokerId, 8> = (0..own.len()).collect();
    order.sort_by(|&a, &b| own[a].cmp(&own[b]).then_with(|| mentions(a).cmp(&mentions(b))));
    if order.is_sorted() { state.clone() } else { reorder(state, &order) }
}

/// A hash of a broker's own state, and of the controller's record of it.
fn own(state: &State, id: BrokerId) -> u64 {
    let (broker, controller) = (&state.brokers[id], &state.controller);
    let role = match &broker.role {
        Role::Leader(leader) => (0u64, leader.leader_epoch, true),
        Role::Follower { leader_epoch, compares_logs, .. } => (1, *leader_epoch, *compares_logs),
        Role::Unattached => (2, 0, true),
        Role::Down => (3, 0, true),
    };
    let Controller { isr, elr, fenced, unassigned, adding, removing, .. } = controller;
    let sets = [isr, elr, fenced, unassigned, adding, removing]
        .iter()
        .fold(0, |all, set| 2 * all + u8::from(set.contains(&id)));
    let leads = controller.leader.or(controller.last_known_leader) == Some(id);
    let epoch = controller.broker_epochs[id];
    let hash = fingerprint(&(role, leads, sets, &broker.log, broker.high_watermark, broker.unclean, epoch));
    // The role comes first, so that the first leader keeps its id.
    role.0 << 62 | hash >> 2
}

/// A hash of what the other brokers and the messages say of it.
fn mentions(state: &State, own: &[u64], id: BrokerId) -> u64 {
    let by_brokers = state.brokers.iter().enumerate().map(|(other, broker)| {
        let as_leader = broker.leader().map(|leader| {
            let pending = leader.pending_isr.as_ref().map(|isr| isr.contains(&id));
            (leader.isr.contains(&id), pending, leader.alive_broker_epochs.get(&id))
        });
        let follows = matches!(broker.role, Role::Follower { leader, .. } if leader == id);
        fingerprint(&(as_leader, broker.followers.get(&id), follows, own[other]))
    });
    // Only this broker keeps an identity.
    let by_messages = state.messages.iter().map(|message| {
        let mut message = rename(message, |other| BrokerId::from(other == id));
        if let Message::AlterPartition { broker_epochs, .. } = &mut message {
            broker_epochs.remove(&0);
        }
        fingerprint(&message)
    });
    by_brokers.chain(by_messages).fold(0, u64::wrapping_add)
}

fn rename_set(set: &mut BitSet<BrokerId>, new: impl Fn(BrokerId) -> BrokerId) {
    *set = set.iter().map(|&id| new(id)).collect();
}

fn rename_keys<T: Copy + Default, const N: usize>(
    map: &mut Map<BrokerId, T, N>,
    new: impl Fn(BrokerId) -> BrokerId,
) {
    if !map.is_empty() {
        *map = map.iter().map(|(&id, &value)| (new(id), value)).collect();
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
    let mut names = List::<_, 8>::from(order);
    order.iter().enumerate().for_each(|(id, &old)| names[old] = id);
    let new = |old: BrokerId| names[old];
    let mut brokers: Vec<_> = order.iter().map(|&old| state.brokers[old].clone()).collect();
    let is_unchanged = |broker: &Broker| {
        broker.followers.is_empty()
            && match broker.role {
                Role::Down | Role::Unattached => true,
                Role::Follower { leader, .. } => new(leader) == leader,
                Role::Leader(_) => false,
            }
    };
    for broker in brokers.iter_mut().filter(|broker| !is_unchanged(broker)) {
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
    let mut messages = Vec::from_iter(state.messages.iter().map(|message| rename(message, new)));
    messages.sort();
    State { brokers, controller, messages, history: state.history.clone() }
}
