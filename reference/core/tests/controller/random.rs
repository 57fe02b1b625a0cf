//! Random runs. The invariants must hold after every step, whatever brokers and clients request and whichever
//! controller leads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_core::controller::{
    Config, ConfigResource, ControllerRequest, ElectionKind, MorePartitions, RegisterBroker, Rules, Timer,
    TopicReference,
};
use highwater_core::partition::LeaderRecovery;
use highwater_core::{NodeId, Offset};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::controller::invariants::{self, Before};
use crate::controller::requests::{
    alter_partition, assigned_topic, broker_epoch, create_topic, placed_topic, registration, set_config,
};
use crate::controller::world::{World, config, config_with_elr};

/// One step. A step that does not apply in the current state does nothing.
#[derive(Debug, Clone)]
pub(crate) enum Step {
    Register { broker: i32, incarnation: u8, clean: bool },
    Heartbeat { broker: i32, fence: bool, stop: bool, caught_up: bool },
    Expire { broker: i32 },
    ExpireTogether,
    Elapse,
    Unregister { broker: i32 },
    Create { name: u8, partitions: i32, replicas: i16 },
    Assign { name: u8, replicas: Vec<i32> },
    Delete { name: u8 },
    More { name: u8, count: i32 },
    Alter { partition: Index, isr: u8, stale: bool, old_epochs: bool, recovered: bool },
    Elect { unclean: bool },
    Config { name: u8, key: bool, value: u8 },
    Lead { controller: usize, keeps: Index },
    Restart { controller: usize, from_snapshot: bool },
    Commit { upto: Index },
    Hold,
    Release,
}

fn step() -> impl Strategy<Value = Step> {
    let broker = 1..=4i32;
    prop_oneof![
        3 => (broker.clone(), any::<u8>(), any::<bool>())
            .prop_map(|(broker, incarnation, clean)| Step::Register { broker, incarnation: incarnation % 3, clean }),
        6 => (broker.clone(), prop::bool::weighted(0.1), prop::bool::weighted(0.15), prop::bool::weighted(0.9))
            .prop_map(|(broker, fence, stop, caught_up)| Step::Heartbeat { broker, fence, stop, caught_up }),
        3 => broker.clone().prop_map(|broker| Step::Expire { broker }),
        1 => Just(Step::ExpireTogether),
        1 => Just(Step::Elapse),
        1 => broker.prop_map(|broker| Step::Unregister { broker }),
        2 => (0..4u8, 0..4i32, 0..5i16)
            .prop_map(|(name, partitions, replicas)| Step::Create { name, partitions, replicas }),
        1 => (0..4u8, prop::collection::vec(0..5i32, 0..4))
            .prop_map(|(name, replicas)| Step::Assign { name, replicas }),
        1 => (0..4u8).prop_map(|name| Step::Delete { name }),
        1 => (0..4u8, 0..6i32).prop_map(|(name, count)| Step::More { name, count }),
        6 => (any::<Index>(), any::<u8>(), prop::bool::weighted(0.1), prop::bool::weighted(0.1), any::<bool>())
            .prop_map(|(partition, isr, stale, old_epochs, recovered)| Step::Alter {
                partition,
                isr,
                stale,
                old_epochs,
                recovered,
            }),
        1 => any::<bool>().prop_map(|unclean| Step::Elect { unclean }),
        1 => (0..5u8, any::<bool>(), any::<u8>()).prop_map(|(name, key, value)| Step::Config { name, key, value }),
        1 => (0..2usize, any::<Index>()).prop_map(|(controller, keeps)| Step::Lead { controller, keeps }),
        1 => (0..2usize, any::<bool>())
            .prop_map(|(controller, from_snapshot)| Step::Restart { controller, from_snapshot }),
        1 => any::<Index>().prop_map(|upto| Step::Commit { upto }),
        1 => Just(Step::Hold),
        1 => Just(Step::Release),
    ]
}

/// Generates a run: a cluster configuration and a list of steps.
pub(crate) fn run() -> impl Strategy<Value = (Config, Vec<Step>)> {
    let set_up =
        (any::<bool>(), any::<bool>(), any::<bool>(), 3..8usize).prop_map(|(elr, unclean, last, batch)| {
            let base = if elr { config_with_elr() } else { config() };
            Config {
                unclean_election: unclean,
                last_known_leader: last,
                records_per_batch_max: batch,
                ..base
            }
        });
    (set_up, prop::collection::vec(step(), 1..80))
}

/// Plays a run and returns the first violation, if any. Calls `see` with the world after every step.
pub(crate) fn play(
    config: Config,
    rules: Rules,
    steps: &[Step],
    mut see: impl FnMut(&World),
) -> Result<(), String> {
    let mut world = World::with_brokers(config, rules, 4);
    let mut before = Before::new();
    for (at, step) in steps.iter().enumerate() {
        if matches!(step, Step::Lead { .. } | Step::Restart { .. }) {
            before.clear();
        }
        take(&mut world, step);
        invariants::check(&world, &mut before)
            .map_err(|error| format!("after step {at}, {step:?}: {error}"))?;
        see(&world);
    }
    Ok(())
}

fn take(world: &mut World, step: &Step) {
    match step.clone() {
        Step::Register { broker, incarnation, clean } => {
            let previous = if clean { broker_epoch(world.image(), NodeId(broker)) } else { -1 };
            let incarnation = 16 * broker as u128 + u128::from(incarnation);
            world.ask(ControllerRequest::RegisterBroker(registration(broker, incarnation, previous)));
        }
        Step::Heartbeat { broker, fence, stop, caught_up } => {
            let mut heartbeat = world.heartbeat(broker);
            heartbeat.want_fence = fence;
            heartbeat.want_shut_down = stop;
            heartbeat.metadata_offset = if caught_up { heartbeat.metadata_offset } else { 0 };
            world.ask(ControllerRequest::Heartbeat(heartbeat));
        }
        Step::Expire { broker } => _ = world.expire(Timer::Session(NodeId(broker))),
        Step::ExpireTogether => _ = world.elapse(Duration::from_secs(20)),
        Step::Elapse => _ = world.elapse(Duration::from_secs(3)),
        Step::Unregister { broker } => _ = world.ask(ControllerRequest::UnregisterBroker(NodeId(broker))),
        Step::Create { name, partitions, replicas } => {
            world.ask(create_topic(placed_topic(&self::name(name), partitions, replicas)));
        }
        Step::Assign { name, replicas } => {
            world.ask(create_topic(assigned_topic(&self::name(name), &[&replicas])));
        }
        Step::Delete { name } => {
            world.ask(ControllerRequest::DeleteTopics(vec![TopicReference::Name(self::name(name))]));
        }
        Step::More { name, count } => {
            let more = MorePartitions { name: self::name(name), count, assignments: Vec::new() };
            world.ask(ControllerRequest::CreatePartitions { topics: vec![more], validate_only: false });
        }
        Step::Alter { partition, isr, stale, old_epochs, recovered } => {
            alter(world, partition, isr, stale, old_epochs, recovered);
        }
        Step::Elect { unclean } => {
            let kind = if unclean { ElectionKind::Unclean } else { ElectionKind::Preferred };
            world.ask(ControllerRequest::ElectLeaders { kind, partitions: None });
        }
        Step::Config { name, key, value } => {
            let resource = if name == 4 {
                ConfigResource::Broker(None)
            } else {
                ConfigResource::Topic(self::name(name))
            };
            let (key, value) = if key {
                ("min.insync.replicas", (1 + value % 3).to_string())
            } else {
                ("unclean.leader.election.enable", (value % 2 == 0).to_string())
            };
            world.ask(set_config(resource, key, &value));
        }
        Step::Lead { controller, keeps } => _ = world.lead(controller, uncommitted_offset(world, keeps)),
        Step::Restart { controller, from_snapshot } => world.restart(controller, from_snapshot),
        Step::Commit { upto } => _ = world.commit(uncommitted_offset(world, upto)),
        Step::Hold => world.commits = false,
        Step::Release => {
            world.commits = true;
            world.settle();
        }
    }
}

fn name(name: u8) -> String {
    format!("topic-{name}")
}

/// An offset from the high watermark to the end of the log.
fn uncommitted_offset(world: &World, which: Index) -> Offset {
    world.high_watermark + which.index((world.end() - world.high_watermark) as usize + 1) as Offset
}

fn alter(world: &mut World, partition: Index, isr: u8, stale: bool, old_epochs: bool, recovered: bool) {
    let image = world.image();
    let all =
        image.topics().iter().flat_map(|(&id, topic)| topic.partitions.iter().map(move |part| (id, part)));
    let all: Vec<_> = all.collect();
    if all.is_empty() {
        return;
    }
    let (topic, (&index, registration)) = all[partition.index(all.len())];
    let state = &registration.state;
    let leader = state.leader.unwrap_or(NodeId(1));
    let chosen = state.replicas.iter().enumerate();
    let chosen = chosen.filter(|&(at, &id)| id == leader || isr >> at & 1 == 1).map(|(_, &id)| id);
    let mut request = alter_partition(image, state, &chosen.collect::<Vec<_>>());
    request.leader_epoch -= i32::from(old_epochs);
    request.partition_epoch -= i32::from(old_epochs);
    request.isr.iter_mut().for_each(|(id, epoch)| *epoch -= i64::from(stale && *id != leader));
    request.recovery = if recovered { LeaderRecovery::Recovered } else { state.recovery };
    world.ask(ControllerRequest::AlterPartitions(vec![(topic, index, request)]));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_run_keeps_what_always_holds((config, steps) in run()) {
        let played = play(config, Rules::default(), &steps, |_| {});
        prop_assert!(played.is_ok(), "{}", played.unwrap_err());
    }

    #[test]
    fn replicas_are_spread_over_brokers_and_racks(
        brokers in prop::collection::vec((0..4u8, prop::bool::weighted(0.8)), 1..10),
        partitions in 1..40i32,
        replicas in 1..6i16,
    ) {
        let mut world = World::new(config(), Rules::default());
        world.lead(0, Offset::MAX);
        for (id, &(rack, unfenced)) in (1..).zip(&brokers) {
            let rack = (rack > 0).then(|| format!("rack {rack}"));
            let registration = RegisterBroker { rack, ..registration(id, id as u128, -1) };
            world.ask(ControllerRequest::RegisterBroker(registration));
            if unfenced {
                world.ask(ControllerRequest::Heartbeat(world.heartbeat(id)));
            }
        }
        world.ask(create_topic(placed_topic(&name(0), partitions, replicas)));
        let topic = world.image().topics().values().next();
        let possible = replicas as usize <= brokers.len() && brokers.iter().any(|&(_, unfenced)| unfenced);
        prop_assert_eq!(topic.is_some(), possible);
        let rack_of = |id: &NodeId| brokers[id.0 as usize - 1].0;
        let racks: BTreeSet<u8> = brokers.iter().map(|&(rack, _)| rack).collect();
        for partition in topic.into_iter().flat_map(|topic| topic.partitions.values()) {
            let state = &partition.state;
            let distinct: BTreeSet<&NodeId> = state.replicas.iter().collect();
            prop_assert_eq!(distinct.len(), replicas as usize);
            prop_assert!(brokers[state.replicas[0].0 as usize - 1].1, "the first is unfenced");
            prop_assert_eq!(state.leader, Some(state.replicas[0]));
            let used: BTreeSet<u8> = state.replicas.iter().map(rack_of).collect();
            prop_assert_eq!(used.len(), racks.len().min(replicas as usize), "as many racks as there can be");
        }
        let is_even = racks.len() == 1 && brokers.iter().all(|&(_, unfenced)| unfenced);
        if let (Some(topic), true) = (topic, is_even) {
            let leads = |id: i32| topic.partitions.values().filter(|part| part.state.leader == Some(NodeId(id))).count();
            let leads: Vec<usize> = (1..=brokers.len() as i32).map(leads).collect();
            prop_assert!(leads.iter().max().unwrap() - leads.iter().min().unwrap() <= 1, "{:?}", leads);
        }
    }
}

/// Generates the same runs every time.
pub(crate) fn runs(count: usize) -> impl Iterator<Item = (Config, Vec<Step>)> {
    let mut runner = TestRunner::deterministic();
    (0..count).map(move |_| run().new_tree(&mut runner).expect("a run").current())
}

/// Random runs prove nothing about states they never reach.
#[test]
fn random_runs_come_to_what_they_are_about() {
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for (config, steps) in runs(300) {
        let played = play(config, Rules::default(), &steps, |world| {
            for witness in witnesses(world) {
                *seen.entry(witness).or_default() += 1;
            }
        });
        assert_eq!(played, Ok(()));
    }
    let all = [
        "aborted transaction",
        "caught up late",
        "controlled shutdown",
        "eligible leader replica",
        "empty isr",
        "last known leader",
        "leaderless",
        "recovering",
        "taken back",
        "transaction",
        "uncommitted decision",
    ];
    assert_eq!(seen.keys().copied().collect::<Vec<_>>(), all, "{seen:?}");
}

fn witnesses(world: &World) -> BTreeSet<&'static str> {
    let image = world.image();
    let partitions = image.topics().values().flat_map(|topic| topic.partitions.values());
    let mut seen = BTreeSet::new();
    for state in partitions.map(|partition| &partition.state) {
        let of_partition = [
            ("leaderless", state.leader.is_none()),
            ("empty isr", state.isr.is_empty()),
            ("eligible leader replica", !state.elr.is_empty()),
            ("last known leader", !state.last_known_elr.is_empty()),
            ("recovering", state.recovery == LeaderRecovery::Recovering),
        ];
        seen.extend(of_partition.into_iter().filter(|(_, holds)| *holds).map(|(name, _)| name));
    }
    let has =
        |api_key| world.log.iter().flat_map(|batch| &batch.records).any(|record| record.api_key() == api_key);
    let is_active = |at: usize| world.controllers[at].is_active();
    let of_world = [
        ("controlled shutdown", image.brokers().values().any(|broker| broker.in_controlled_shutdown)),
        ("transaction", has(24)),
        ("aborted transaction", has(25)),
        ("uncommitted decision", world.leader.is_some_and(is_active) && world.high_watermark < world.end()),
        ("caught up late", world.leader.is_some_and(|at| !is_active(at))),
        ("taken back", world.leader.is_none() && world.high_watermark < world.end()),
    ];
    seen.extend(of_world.into_iter().filter(|(_, holds)| *holds).map(|(name, _)| name));
    seen
}
