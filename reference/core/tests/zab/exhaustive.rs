//! Explores every schedule within bounds, to catch what random schedules may miss.
//!
//! Packets on different connections arrive in any order. A server may crash at any point, losing what it has
//! not flushed, and restart at any later point. Connections may break, and flushes take time. To keep the
//! search finite, notifications arrive immediately and timers fire only when nothing else can happen, so no
//! quorum ever waits for a slow vote. Random schedules do not have these restrictions.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use highwater_core::ServerId;
use highwater_core::zab::{RoleName, Rules, Timer};
use highwater_lab::{Cluster, Driver};

use crate::zab::world::{Body, Violation, World, ensemble};

/// How often each fault may happen.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct Budget {
    pub(crate) transactions: u8,
    pub(crate) stops: u8,
    pub(crate) breaks: u8,
    /// The number of servers with slow flushes, starting from s1.
    pub(crate) slow: u8,
    /// Whether to start before the first election rather than with a serving ensemble.
    pub(crate) blank: bool,
}

#[derive(Debug, Clone, Copy)]
enum Action {
    Deliver(usize),
    Flush(ServerId),
    Propose(ServerId),
    Stop(ServerId),
    Start(ServerId),
    Break(usize),
    Expire(ServerId, Timer),
}

/// What the search reached.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) states: usize,
    pub(crate) committed_max: usize,
    pub(crate) epoch_max: u32,
}

/// Explores all schedules of three servers. Returns the first violation, with the state that shows it.
pub(crate) fn search(rules: Rules, budget: Budget) -> Result<Seen, Violation> {
    let mut world = ensemble(rules, 3, 0, |_| {});
    for id in (1..=3).map(ServerId) {
        world.start(id).expect("a blank disk is in order");
    }
    notify(&mut world);
    if !budget.blank {
        world.deliver_all();
    }
    for id in (1..=budget.slow).map(ServerId) {
        world.member(id).slow_disk = true;
    }
    let mut known = HashSet::new();
    let mut seen = Seen::default();
    let mut stack = vec![(actions(&world, budget), world, budget)];
    while let Some((left, world, budget)) = stack.last_mut() {
        let Some(action) = left.pop() else {
            stack.pop();
            continue;
        };
        let (mut next, mut rest) = (world.clone(), *budget);
        act(&mut next, &mut rest, action);
        notify(&mut next);
        if let Err(violation) = next.check() {
            return Err(format!("{violation}\n{}", next.status()));
        }
        let mut hasher = DefaultHasher::new();
        (&next, rest).hash(&mut hasher);
        if known.insert(hasher.finish()) {
            seen.committed_max = seen.committed_max.max(next.committed.len());
            let epochs = next.members.values().filter_map(|member| member.host.core.as_ref()?.established());
            seen.epoch_max = epochs.fold(seen.epoch_max, u32::max);
            stack.push((actions(&next, rest), next, rest));
        }
    }
    seen.states = known.len();
    Ok(seen)
}

/// Delivers all notifications.
fn notify(world: &mut World) {
    let next =
        |world: &World| world.lab.queue.iter().position(|envelope| matches!(envelope.body, Body::Notice(_)));
    while let Some(index) = next(world) {
        world.deliver(index);
    }
}

fn actions(world: &World, budget: Budget) -> Vec<Action> {
    let mut actions: Vec<Action> =
        (0..world.lab.queue.len()).filter(|&index| world.is_ready(index)).map(Action::Deliver).collect();
    for (&id, member) in &world.members {
        if member.host.flushing.is_some() {
            actions.push(Action::Flush(id));
        }
        if member.host.core.is_none() {
            actions.push(Action::Start(id));
        }
    }
    if actions.is_empty() {
        for timer in [Timer::Conclude, Timer::Connect, Timer::Notify] {
            let runs = |id: &&ServerId| world.core(**id).is_some_and(|zab| zab.runs_out(timer).is_some());
            if let Some(&id) = world.members.keys().find(runs) {
                actions.push(Action::Expire(id, timer));
                break;
            }
        }
    }
    for (&id, member) in &world.members {
        let Some(zab) = &member.host.core else { continue };
        if budget.transactions > 0 && zab.role() == RoleName::Leading {
            actions.push(Action::Propose(id));
        }
        if budget.stops > 0 {
            actions.push(Action::Stop(id));
        }
    }
    if budget.breaks > 0 {
        actions.extend((0..world.open_links().len()).map(Action::Break));
    }
    actions
}

fn act(world: &mut World, budget: &mut Budget, action: Action) {
    match action {
        Action::Deliver(index) => world.deliver(index),
        Action::Flush(id) => world.flush(id),
        Action::Propose(id) => {
            budget.transactions -= 1;
            world.propose_any(id);
        }
        Action::Stop(id) => {
            budget.stops -= 1;
            world.crash(id);
        }
        Action::Start(id) => world.restart(id),
        Action::Break(index) => {
            budget.breaks -= 1;
            world.cut(world.open_links()[index]);
        }
        Action::Expire(id, timer) => world.expire(id, timer),
    }
}

#[test]
fn no_schedule_within_bounds_breaks_a_property() {
    let begins = Budget { transactions: 1, stops: 0, breaks: 0, slow: 3, blank: true };
    let serves = Budget { transactions: 1, stops: 1, breaks: 0, slow: 0, blank: false };
    for (budget, epochs) in [(begins, 1), (serves, 2)] {
        let seen = search(Rules::default(), budget).unwrap_or_else(|violation| panic!("{violation}"));
        assert_eq!((seen.committed_max, seen.epoch_max), (1, epochs), "nothing was tried: {seen:?}");
    }
}
