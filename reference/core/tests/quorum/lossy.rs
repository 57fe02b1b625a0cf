//! A slow and lossy network with Kafka's timeouts: how stable a leader is, and how fast it is replaced.

use std::time::Duration;

use highwater_core::quorum::{Config, Quorum, Rules};
use highwater_core::{NodeId, Rng};
use highwater_lab::{Cluster, Driver};

use crate::quorum::world::{World, cluster};

/// Three voters. Messages take 1 to 30 ms, and one in a hundred is silently lost.
fn lossy(seed: u64, pre_vote: bool) -> World {
    let mut world = cluster(Rules::default(), 3, 0, |config| {
        *config = Config { pre_vote, ..Config::new(config.me, config.voters.clone()) };
    });
    (world.lab.dice, world.lab.delay, world.lab.loss) = (Rng::new(seed), 1_000..30_000, 1);
    world
}

/// Runs until a leader is active.
fn await_leader(world: &mut World) -> NodeId {
    let active =
        |world: &World| (1..=3).map(NodeId).find(|id| world.core(*id).is_some_and(Quorum::is_active));
    world.pass_until(Duration::from_secs(60), |world| active(world).is_some());
    active(world).expect("a leader within a minute")
}

#[test]
fn losses_seldom_cost_leader_its_office() {
    for pre_vote in [false, true] {
        let mut epochs = 0;
        for seed in 0..40 {
            let mut world = lossy(seed, pre_vote);
            world.pass(Duration::from_secs(60));
            world.check().expect("no property is broken");
            epochs +=
                (1..=3).filter_map(|id| world.core(NodeId(id))).map(Quorum::epoch).max().expect("all are up");
        }
        assert!(epochs <= 60, "{epochs} epochs in 40 minutes, pre-vote {pre_vote}");
    }
}

#[test]
fn crash_of_leader_soon_made_up_for() {
    for pre_vote in [false, true] {
        let mut took = Vec::new();
        for seed in 0..60 {
            let mut world = lossy(seed, pre_vote);
            world.pass(Duration::from_secs(10));
            let leader = await_leader(&mut world);
            world.crash(leader);
            let crashed = world.lab.now;
            await_leader(&mut world);
            world.check().expect("no property is broken");
            took.push(world.lab.now.since(crashed));
        }
        took.sort();
        // Followers wait for 2 s after they last heard from the leader.
        assert!(took[30] < Duration::from_secs(3), "pre-vote {pre_vote}: {took:?}");
        assert!(took[59] < Duration::from_secs(10), "pre-vote {pre_vote}: {took:?}");
    }
}
