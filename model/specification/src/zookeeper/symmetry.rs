//! Renames brokers and candidates, so that the search visits fewer states that differ only in those names.

use std::cmp::Ordering;

use highwater_stateright::story::Story;

use super::recipe::{self, Recipe};
use super::{Broker, BrokerSet, ControllerContext, LeaderAndIsr, Session, State, ZooKeeper, story};
use crate::check::Specification;
use crate::collections::List;

/// The old ids in a stable order, and the new id of each. It descends, which renames less, as low ids act first.
fn sort(clients: usize, compare: impl Fn(usize, usize) -> Ordering) -> (List<usize>, List<usize>) {
    let mut order: List<usize> = (0..clients).collect();
    let mut names = order.clone();
    order.sort_by(|&a, &b| compare(b, a));
    order.iter().enumerate().for_each(|(new, &old)| names[old] = new);
    (order, names)
}

fn rename_owner(owner: &mut Option<Session>, names: &[usize]) {
    if let Some(Session::Current(id) | Session::Previous(id) | Session::Ended(id)) = owner {
        *id = names[*id];
    }
}

/// Whether these new ids may change what a broker knows.
fn is_renamed(broker: &Broker, names: &[usize]) -> bool {
    let changes = |LeaderAndIsr { leader, isr, .. }: &LeaderAndIsr| {
        leader.is_some_and(|id| names[id] != id) || isr.iter().any(|&id| !isr.contains(&names[id]))
    };
    broker.partitions.iter().any(|(_, known)| changes(known))
        || broker.context != ControllerContext::default()
}

impl Specification for Recipe {
    const NAME: &'static str = "zookeeper-recipe";

    fn redraw(&self, start: &Self::State, steps: &[(Self::Action, Self::State)], story: &mut Story) {
        story::redraw(story::recipe_lanes, story::recipe_deed, start, steps, story);
    }

    fn representative(&self, state: &recipe::State) -> recipe::State {
        let mut next = state.clone();
        let first_offer =
            |id| state.offers.iter().position(|offer| offer.owner.map(Session::client) == Some(id));
        let (order, names) = sort(state.candidates.len(), |a, b| {
            state.candidates[a].cmp(&state.candidates[b]).then_with(|| first_offer(a).cmp(&first_offer(b)))
        });
        next.candidates.iter_mut().zip(&order).for_each(|(new, &old)| *new = state.candidates[old]);
        next.offers.iter_mut().for_each(|offer| rename_owner(&mut offer.owner, &names));
        next
    }
}

impl Specification for ZooKeeper {
    const NAME: &'static str = "zookeeper";

    fn redraw(&self, start: &Self::State, steps: &[(Self::Action, Self::State)], story: &mut Story) {
        story::redraw(story::controller_lanes, story::controller_deed, start, steps, story);
    }

    /// Brokers with equal keys keep their order, so a few equivalent states stay apart.
    fn representative(&self, state: &State) -> State {
        let key = |id: usize| {
            let (broker, first) = (&state.brokers[id], &state.partitions[0]);
            let version = broker.partitions.get(&0).map(|known| known.zk_version);
            let flags = [
                broker.registered,
                broker.expiry_pending,
                first.leader == Some(id),
                first.isr.contains(&id),
                version.is_some(),
                state.requests.iter().any(|request| request.to == id),
            ];
            let flags = flags.into_iter().fold(0, |all, flag| 2 * all + u8::from(flag));
            let (phase, connection) = (broker.phase as u8, broker.connection as u8);
            let key = [
                broker.context.epoch,
                phase,
                connection,
                flags,
                broker.controller_epoch,
                version.unwrap_or(0),
            ];
            key.into_iter().fold(0, |all, byte| all << 8 | u64::from(byte))
        };
        let keys: List<_> = (0..state.brokers.len()).map(key).collect();
        if keys.is_sorted_by(|one, next| one >= next) {
            return state.clone();
        }
        let (order, names) = sort(keys.len(), |a, b| keys[a].cmp(&keys[b]));
        let (names, all) = (names.as_slice(), BrokerSet::from_iter(0..keys.len()));
        let rename_set = |set: &mut BrokerSet| {
            if *set != all {
                *set = set.iter().map(|&id| names[id]).collect();
            }
        };
        let rename_partition = |partition: &mut LeaderAndIsr| {
            partition.leader = partition.leader.map(|id| names[id]);
            rename_set(&mut partition.isr);
        };
        let mut next = State {
            brokers: order.iter().map(|&old| state.brokers[old].clone()).collect(),
            broker_ids: order.iter().map(|&old| state.broker_ids[old]).collect(),
            partitions: state.partitions.clone(),
            requests: state.requests.clone(),
            history: state.history.clone(),
            ..*state
        };
        next.broker_ids.iter_mut().chain([&mut next.controller]).for_each(|owner| rename_owner(owner, names));
        next.partitions.iter_mut().for_each(rename_partition);
        for broker in next.brokers.iter_mut().filter(|broker| is_renamed(broker, names)) {
            let broker = &mut **broker;
            let context = &mut broker.context;
            broker.partitions.values_mut().chain(&mut context.partitions).for_each(rename_partition);
            rename_set(&mut context.live_brokers);
            rename_set(&mut context.same_broker_epoch);
            context.unsent = context.unsent.iter().map(|&(to, partition)| (names[to], partition)).collect();
        }
        for request in &mut next.requests {
            request.to = names[request.to];
            rename_partition(&mut request.state);
        }
        next.requests.sort();
        next.history.leaders.values_mut().for_each(|id| *id = names[*id]);
        next
    }
}
