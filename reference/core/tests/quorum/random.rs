//! Random schedules that check the properties. The simulation has many more kinds of fault.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::Rng;
use highwater_core::quorum::{Config, Input, Quorum, Rules, Timer};
use highwater_lab::{Cluster, Driver};

use crate::quorum::world::{Violation, World, cluster};

/// Takes random steps, then runs on a stable network with `stopped` voters down. The others must soon follow one leader and
/// replicate its records.
pub(crate) fn converge(
    rules: Rules,
    seed: u64,
    (voters, observers, stopped): (i32, i32, i32),
) -> Result<(), Violation> {
    let mut world = match random_walk(rules, seed, voters, observers, 500, false) {
        Ok(world) => world,
        Err((step, violation)) => return Err(format!("step {step}: {violation}")),
    };
    let mut ids: Vec<NodeId> = world.members.keys().copied().collect();
    for &id in &ids {
        let member = world.member(id);
        member.slow_disk = false;
        let known = &member.config;
        let timed = Config { pre_vote: known.pre_vote, ..Config::new(known.me, known.voters.clone()) };
        let is_new = member.config != timed;
        member.config = timed;
        if is_new && world.core(id).is_some() {
            world.crash(id);
        }
        if world.core(id).is_none() {
            world.start(id).expect("what was saved is in order");
        }
        world.flush(id);
    }
    for _ in 0..stopped {
        // The seed decides which voter stops.
        let voters_up = ids.len() as u64 - observers.unsigned_abs() as u64;
        world.crash(ids.remove((seed % voters_up) as usize));
    }
    world.pass(Duration::from_secs(10));
    let leads = |id: &NodeId| world.core(*id).is_some_and(Quorum::is_active);
    let leaders: Vec<NodeId> = ids.iter().copied().filter(leads).collect();
    let [leader] = leaders[..] else { return Err(format!("liveness: {leaders:?} lead\n{}", world.status())) };
    world.append(leader, None);
    world.pass(Duration::from_millis(10));
    let end = world.core(leader).and_then(Quorum::high_watermark);
    for id in ids {
        let core = world.core(id).expect("it is up");
        if core.leader() != Some(leader) || core.high_watermark() != end || Some(core.log().end()) != end {
            return Err(format!("liveness: {id} does not keep up\n{}", world.status()));
        }
    }
    world.check()
}

/// Takes random steps. Returns the first violation, with its step.
pub(crate) fn random_walk(
    rules: Rules,
    seed: u64,
    voters: i32,
    observers: i32,
    steps: u32,
    wipes: bool,
) -> Result<World, (u32, Violation)> {
    let mut rng = Rng::new(seed);
    let pre_vote = rng.below(3) == 0;
    let timed = rng.below(2) == 0;
    let mut world = cluster(rules, voters, observers, |config| {
        if timed {
            *config = Config::new(config.me, config.voters.clone());
        }
        config.pre_vote = pre_vote;
    });
    world.batch = 1 + rng.below(3) as usize;
    for member in world.members.values_mut() {
        member.slow_disk = rng.below(2) == 0;
    }
    let wipes = wipes && rng.below(8) == 0;
    for step in 0..steps {
        take_step(&mut world, &mut rng, voters + observers, wipes);
        world.check().map_err(|violation| (step, violation))?;
    }
    Ok(world)
}

fn take_step(world: &mut World, rng: &mut Rng, nodes: i32, wipes: bool) {
    let id = NodeId(1 + rng.below(nodes as u64) as i32);
    let messages = world.lab.queue.len();
    let index = if messages == 0 { 0 } else { rng.below(messages as u64) as usize };
    let up = world.core(id).is_some();
    match rng.below(100) {
        0..70 if messages > 0 => world.deliver(index),
        70..72 if messages > 0 => world.duplicate(index),
        72..76 if messages > 0 => world.lose(index, index.is_multiple_of(2)),
        76..82 if up => {
            let timers: Vec<Timer> = world.core(id).expect("it is up").timers().collect();
            if !timers.is_empty() {
                let timer = timers[rng.below(timers.len() as u64) as usize];
                world.expire(id, timer);
            }
        }
        82..88 => {
            world.append(id, None);
        }
        88..94 => world.flush(id),
        94..95 if up => world.input(id, Input::Resign),
        95..97 if up => world.crash(id),
        97..99 if !up => world.start(id).expect("what was saved is in order"),
        99 if !up && wipes => world.wipe(id),
        99 if up => {
            let high_watermark = world.core(id).and_then(|quorum| quorum.high_watermark()).unwrap_or(0);
            if high_watermark > 0 && rng.below(2) == 0 {
                world.take_snapshot(id, high_watermark);
                world.forget_before(id, high_watermark);
            }
        }
        _ => {}
    }
    if messages > 40 {
        world.lab.queue.remove(0);
    }
}
