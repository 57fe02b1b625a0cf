//! Random schedules that check the properties. The ensemble's simulation has many more kinds of fault.

use std::time::Duration;

use highwater_core::zab::{Input, Rules, Timer, Zab};
use highwater_core::{Rng, ServerId};
use highwater_lab::{Cluster, Driver};

use crate::zab::world::{Violation, World, ensemble, leader};

pub(crate) const TIMERS: [Timer; 6] =
    [Timer::Notify, Timer::Conclude, Timer::Connect, Timer::Silence, Timer::Establish, Timer::Beat];

/// Takes random steps, then runs on a stable network with `stopped` participants down. The others must soon follow one leader and
/// deliver its proposals.
pub(crate) fn converge(
    rules: Rules,
    seed: u64,
    (participants, observers, stopped): (u8, u8, u8),
) -> Result<(), Violation> {
    let mut world = match random_walk(rules, seed, participants, observers, 500) {
        Ok(world) => world,
        Err((step, violation)) => return Err(format!("step {step}: {violation}")),
    };
    world.lab.isolated.clear();
    let mut ids: Vec<ServerId> = world.members.keys().copied().collect();
    for &id in &ids {
        world.member(id).slow_disk = false;
        if world.core(id).is_none() {
            world.restart(id);
        }
        world.flush(id);
    }
    for _ in 0..stopped {
        // The seed picks the server.
        let up = ids.len() as u64 - u64::from(observers);
        world.crash(ids.remove((seed % up) as usize));
    }
    world.pass(Duration::from_secs(180));
    world.check()?;
    let Some(leader) = leader(&world) else {
        return Err(format!("leader-established: none\n{}", world.status()));
    };
    keep_up(&world, &ids, leader)?;
    if world.propose_any(leader) {
        world.pass(Duration::from_millis(10));
        world.check()?;
        keep_up(&world, &ids, leader)?;
    }
    world.check()
}

/// Checks that these servers are serving with the leader and have delivered everything it has.
fn keep_up(world: &World, ids: &[ServerId], leader: ServerId) -> Result<(), Violation> {
    let end = |zab: &Zab| (zab.leader(), zab.committed(), zab.history().last());
    let expected = world.core(leader).map(end);
    for &id in ids {
        let core = world.core(id).filter(|core| core.established().is_some());
        if core.map(end) != expected {
            return Err(format!("leader-established: {id} does not keep up\n{}", world.status()));
        }
    }
    Ok(())
}

/// Takes random steps. Returns the first violation, with its step.
pub(crate) fn random_walk(
    rules: Rules,
    seed: u64,
    participants: u8,
    observers: u8,
    steps: u32,
) -> Result<World, (u32, Violation)> {
    let mut rng = Rng::new(seed);
    let few_counters = rng.below(4) == 0;
    let mut world = ensemble(rules, participants, observers, |config| {
        if few_counters {
            config.counter_max = 3;
        }
    });
    let ids: Vec<ServerId> = world.members.keys().copied().collect();
    for id in ids {
        world.member(id).slow_disk = rng.below(2) == 0;
        world.start(id).expect("a blank disk is in order");
    }
    for step in 0..steps {
        take_step(&mut world, &mut rng, participants + observers);
        world.check().map_err(|violation| (step, violation))?;
    }
    Ok(world)
}

fn take_step(world: &mut World, rng: &mut Rng, servers: u8) {
    let id = ServerId(1 + rng.below(u64::from(servers)) as u8);
    let next: Vec<usize> = (0..world.lab.queue.len()).filter(|&index| world.is_ready(index)).collect();
    let index = if next.is_empty() { None } else { Some(next[rng.below(next.len() as u64) as usize]) };
    let up = world.core(id).is_some();
    match (rng.below(1000), index) {
        (0..800, Some(index)) => world.deliver(index),
        (800..815, Some(index)) => world.lose(index),
        (815..860, _) if up => {
            let running = TIMERS
                .into_iter()
                .filter(|&timer| world.core(id).is_some_and(|zab| zab.runs_out(timer).is_some()));
            let running: Vec<Timer> = running.collect();
            let timer = running[rng.below(running.len() as u64) as usize];
            // These timeouts fire rarely.
            if !matches!(timer, Timer::Silence | Timer::Establish) || rng.below(8) == 0 {
                world.expire(id, timer);
            }
        }
        (860..920, _) => {
            world.propose_any(id);
        }
        (920..970, _) => world.flush(id),
        (970..971, _) if up => world.input(id, Input::Resign),
        (971..978, _) if up => world.crash(id),
        (978..990, _) if !up => world.restart(id),
        (990..993, _) => {
            let links = world.open_links();
            if !links.is_empty() {
                world.cut(links[rng.below(links.len() as u64) as usize]);
            }
        }
        (993..995, _) => {
            world.lab.isolated.insert(id);
        }
        (995..998, _) => world.lab.isolated.clear(),
        (998.., _) if up => world.snapshot(id),
        _ => {}
    }
    if world.lab.queue.len() > 200 {
        world.lose(0);
    }
}
