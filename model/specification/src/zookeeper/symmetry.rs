//! Renames brokers and candidates, so that the search visits fewer states that differ only in those names.

use std::collections::BTreeSet;

use highwater_stateright::story::Story;

use super::recipe::{self, Recipe};
use super::{LeaderAndIsr, Session, State, ZooKeeper, story};
use crate::check::Specification;

/// Sorts the clients by a key of their ids. Returns the new id of each.
fn sort<T, K: Ord>(clients: &mut Vec<T>, key: impl Fn(usize) -> K) -> Vec<usize> {
    let mut sorted: Vec<_> = clients.drain(..).enumerate().collect();
    sorted.sort_by_key(|(id, _)| key(*id));
    let mut names = vec![0; sorted.len()];
    for (old, client) in sorted {
        names[old] = clients.len();
        clients.push(client);
    }
    names
}

fn rename_owner(owner: &mut Option<Session>, names: &[usize]) {
    if let Some(Session::Current(id) | Session::Previous(id) | Session::Ended(id)) = owner {
        *id = names[*id];
    }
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
        let names = sort(&mut next.candidates, |id| (state.candidates[id], first_offer(id)));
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
        let mut next = state.clone();
        let names = sort(&mut next.brokers, |id| {
            let (broker, first) = (&state.brokers[id], &state.partitions[0]);
            (
                (broker.phase, broker.connection, broker.registered, broker.expiry_pending),
                (broker.context.epoch, broker.controller_epoch),
                (first.leader == Some(id), first.isr.contains(&id)),
                broker.partitions.get(&0).map(|known| known.zk_version),
                state.requests.iter().any(|request| request.to == id),
            )
        });
        let rename_set = |set: &mut BTreeSet<usize>| *set = set.iter().map(|&id| names[id]).collect();
        let rename_partition = |partition: &mut LeaderAndIsr| {
            partition.leader = partition.leader.map(|id| names[id]);
            rename_set(&mut partition.isr);
        };
        if names.is_sorted() {
            return next;
        }
        sort(&mut next.broker_ids, |id| names[id]);
        next.broker_ids
            .iter_mut()
            .chain([&mut next.controller])
            .for_each(|owner| rename_owner(owner, &names));
        next.partitions.iter_mut().for_each(rename_partition);
        for broker in &mut next.brokers {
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
