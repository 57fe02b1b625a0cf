//! Seeded ensemble simulations: three to five servers on simulated disks, a faulty network, and clients that
//! check their histories. Every guarantee is checked after each step.
//!
//! `HIGHWATER_SEEDS=0..100000` overrides the default seeds. `HIGHWATER_TRACE=1` prints a trace (use it with
//! one seed).
//!
//! # What is checked
//! - Servers that have applied the same last transaction have the same tree, however they got there.
//! - Each epoch has one serving leader, whose log contains everything acknowledged to any client.
//! - A client gets responses in request order and never goes back in time, even across servers.
//! - A client reads its last acknowledged write or one of its later writes.
//! - An ephemeral znode exists only while its session does.
//! - Once the faults stop there is one leader, all servers follow it, and all clients are served.
//!
//! # Faults
//! Servers pause, or crash with or without losing unflushed data (tails, single sectors). Connections break.
//! Servers are partitioned in one or both directions. Disks fill up for a while, which stops their servers.
//! Disk corruption is covered by the tests in `src/files` instead.

mod checks;
mod client;
mod world;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use highwater_core::Rng;
use highwater_ensemble::{Config, Mode};
use highwater_log::disk::Loss;

use crate::world::World;

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("HIGHWATER_SEEDS") else { return 0..300 };
    let (from, to) = text.split_once("..").expect("HIGHWATER_SEEDS is like 0..1000");
    from.parse().expect("a number")..to.parse().expect("a number")
}

#[test]
fn ensembles_keep_their_promises_whatever_breaks() {
    let seeds = seeds();
    let next = AtomicU64::new(seeds.start);
    let run = || {
        let mut steps = 0;
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return steps;
            }
            let mut world = World::new(seed);
            if let Err(broken) = world.run() {
                panic!(
                    "seed {seed}: {broken}\nagain: HIGHWATER_SEEDS={seed}..{} HIGHWATER_TRACE=1",
                    seed + 1
                );
            }
            steps += world.steps();
        }
    };
    let steps: u64 = std::thread::scope(|scope| {
        let threads = [(); 2].map(|()| scope.spawn(run));
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .sum()
    });
    assert!(steps > 0, "a run in which nothing happened proves nothing");
}

/// `zab/sync/17`: a follower is down while the others continue, take snapshots, and optionally restart.
#[test]
fn learner_behind_its_leaders_snapshot_gets_the_log_if_that_is_less() {
    let is_sent_the_log = |log_sent_permille, starts_anew: bool| {
        let configs = (1..=3).map(|id| {
            let mut config = Config::new(id, 1..=3).with_tick(Duration::from_millis(100));
            (config.snapshot_every, config.recent_max) = (100, 5);
            config.log_sent_permille = log_sent_permille;
            config
        });
        let mut world = World::fault_free(Rng::new(1), configs.collect(), 3);
        world.run_for(1_000_000)?;
        let last = world.node(0).expect("it runs").status().logged;
        world.end(0, Loss::Nothing);
        world.run_for(3_000_000)?;
        for server in [1, 2].into_iter().filter(|_| starts_anew) {
            world.end(server, Loss::Nothing);
            world.start(server)?;
            let snapshot = world.node(server).expect("it runs").database().last_zxid();
            assert!(last < snapshot, "{last} is not before the snapshot as of {snapshot}");
        }
        world.run_for(1_000_000)?;
        world.start(0)?;
        world.run_for(1_000_000)?;
        let node = world.node(0).expect("it runs");
        assert_eq!(node.status().mode, Mode::Following);
        // Transactions received in a snapshot are not in its log.
        Ok::<_, String>(node.zab().history().base() <= last)
    };
    for starts_anew in [false, true] {
        assert_eq!(is_sent_the_log(Some(0), starts_anew), Ok(true), "without a limit");
        assert_eq!(
            is_sent_the_log(Some(1), starts_anew),
            Ok(false),
            "longer than a thousandth of the snapshot"
        );
        assert_eq!(is_sent_the_log(None, starts_anew), Ok(false), "never");
    }
}

#[test]
fn same_seed_is_the_same_world() {
    let run = |seed| {
        let mut world = World::new(seed);
        world.run().expect("a seed that is fine");
        (world.steps(), world.digest())
    };
    assert_eq!(run(7), run(7));
}
