//! Recovery times: what do clients notice when something goes wrong in a cluster with Kafka's default
//! timeouts?
//!
//! Safety says nothing about delays. A cluster that takes a minute to elect a leader loses no data, and
//! neither does one in which everyone retries constantly. So each [`FaultScenario`] is run in several worlds, and
//! the results go in a [`table`]. Time is virtual, so the table is the same on every machine. Any change to a
//! timeout or a retry rate shows up in it, and has to be deliberate.

use std::fmt::Write as _;

use highwater_node::Rules;

use crate::Violation;
use crate::numbered::numbered;
use crate::scenario::{
    Fault, Limits, MessageFault, MessageFaultKind, Operation, Rates, SCENARIO_VERSION, Scenario, Script,
    ScriptAction, ScriptEntry, Shape, Tail, Timing, Topics,
};
use crate::world::{ClusterRoles, Seen, World};

/// The number of worlds per trouble.
const WORLDS: usize = 20;
/// How long each world is observed.
const WATCHED_MS: u64 = 60_000;
/// When the faults start.
const WRONG_MS: u64 = 5_000;
/// The interval between produced records.
const PRODUCE_MS: usize = 50;
/// More messages than any link carries.
const MESSAGES: u64 = 20_000;
const SECOND_US: u64 = 1_000_000;

/// A failure scenario.
#[derive(Debug, Clone, Copy)]
pub struct FaultScenario {
    /// Its description.
    pub name: &'static str,
    faults: fn(&ClusterRoles) -> Vec<Fault>,
    /// The fault applied to every hundredth message, optionally only between controllers.
    mischief: Option<(MessageFaultKind, FaultScope)>,
    controllers: i32,
    /// Changes to Kafka's default timing.
    timing: fn(&mut Timing),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultScope {
    Controllers,
    All,
}

const fn fault_scenario(name: &'static str, faults: fn(&ClusterRoles) -> Vec<Fault>) -> FaultScenario {
    FaultScenario { name, faults, mischief: None, controllers: 3, timing: |_| {} }
}

const fn without_pre_votes(faults: fn(&ClusterRoles) -> Vec<Fault>) -> FaultScenario {
    FaultScenario {
        timing: |timing| timing.quorum_pre_vote = false,
        ..fault_scenario("the same, without pre-votes", faults)
    }
}

/// The failure scenarios, in table order.
pub const FAULT_SCENARIOS: &[FaultScenario] = &[
    fault_scenario("nothing", |_| Vec::new()),
    FaultScenario { controllers: 1, ..fault_scenario("nothing, with a single controller", |_| Vec::new()) },
    fault_scenario("the active controller is killed", |it| vec![killed(it.controller, 10)]),
    without_pre_votes(|it| vec![killed(it.controller, 10)]),
    fault_scenario("the active controller shuts down cleanly", |it| vec![stopped(it.controller, 10)]),
    FaultScenario {
        controllers: 5,
        ..fault_scenario(
            "the active one of five controllers shuts down cleanly, and another is paused for 10 s",
            |it| {
                let pause = Fault::Pause { node: it.voters[0], for_us: 10 * SECOND_US };
                vec![pause, stopped(it.controller, 10)]
            },
        )
    },
    fault_scenario("the active controller receives nothing for 10 s", |it| {
        let (from, to) = (it.voters.clone(), vec![it.controller]);
        vec![Fault::Cut { from, to, both_ways: false, for_us: 10 * SECOND_US }]
    }),
    fault_scenario("a controller is cut off for 15 s, and misses that a follower is killed", cut_off),
    without_pre_votes(cut_off),
    fault_scenario("only one of three controllers runs for 10 s", |it| {
        vec![killed(it.controller, 10), killed(it.voters[0], 10)]
    }),
    fault_scenario("all controllers are killed, and restart after 1 s", all_controllers_killed),
    without_pre_votes(all_controllers_killed),
    FaultScenario {
        mischief: Some((MessageFaultKind::Lost, FaultScope::Controllers)),
        ..fault_scenario("1% of the messages between controllers are lost", |_| Vec::new())
    },
    fault_scenario("the partition's leader is killed", |it| vec![killed(it.leader, 20)]),
    fault_scenario("the partition's leader shuts down cleanly", |it| vec![stopped(it.leader, 10)]),
    fault_scenario("a follower is killed", |it| vec![killed(it.followers[0], 20)]),
    fault_scenario("a follower cannot reach its leader for 40 s", |it| {
        let (from, to) = (vec![it.followers[0]], vec![it.leader]);
        vec![Fault::Cut { from, to, both_ways: true, for_us: 40 * SECOND_US }]
    }),
    FaultScenario {
        timing: |timing| timing.replica_lag_time_max = 1_000,
        ..fault_scenario("a follower is paused for 3 s, `replica.lag.time.max.ms` is 1 s", |it| {
            vec![Fault::Pause { node: it.followers[0], for_us: 3 * SECOND_US }]
        })
    },
    FaultScenario {
        mischief: Some((MessageFaultKind::Broken, FaultScope::All)),
        ..fault_scenario("1% of the messages break their connection", |_| Vec::new())
    },
];

fn killed(node: i32, seconds: u64) -> Fault {
    Fault::Crash { node, tail: Tail::Kept, down_us: seconds * SECOND_US }
}

fn stopped(node: i32, seconds: u64) -> Fault {
    Fault::ShutDown { node, down_us: seconds * SECOND_US }
}

/// The controller comes back with a log that is too short for it to be elected.
fn cut_off(roles: &ClusterRoles) -> Vec<Fault> {
    let others = roles.voters.iter().skip(1).chain([&roles.controller]).copied().collect();
    let cut = Fault::Cut { from: vec![roles.voters[0]], to: others, both_ways: true, for_us: 15 * SECOND_US };
    vec![cut, killed(roles.followers[0], 20)]
}

fn all_controllers_killed(roles: &ClusterRoles) -> Vec<Fault> {
    let others = roles.voters.iter().map(|&voter| killed(voter, 1));
    others.chain([killed(roles.controller, 1)]).collect()
}

/// The observations of a trouble across all its worlds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The trouble's name.
    pub name: &'static str,
    seen: Vec<Seen>,
}

/// Runs all troubles on `threads` threads.
///
/// # Errors
/// The violation, and the trouble in which it occurred.
pub fn measure(threads: usize) -> Result<Vec<Row>, (&'static str, Violation)> {
    let played = numbered(threads, |number| {
        let fault_scenario = FAULT_SCENARIOS.get(number as usize / WORLDS)?;
        Some(play(fault_scenario, number % WORLDS as u64))
    });
    let mut rows: Vec<Row> =
        FAULT_SCENARIOS.iter().map(|it| Row { name: it.name, seen: Vec::new() }).collect();
    for (number, seen) in played {
        let row = &mut rows[number as usize / WORLDS];
        row.seen.push(seen.map_err(|violation| (row.name, violation))?);
    }
    Ok(rows)
}

fn play(fault_scenario: &FaultScenario, seed: u64) -> Result<Seen, Violation> {
    let mut shape = shape(fault_scenario.controllers);
    (fault_scenario.timing)(&mut shape.timing);
    let script =
        Some(Script { happenings: Vec::new(), mischief: message_faults(fault_scenario, &shape, seed) });
    let scenario = Scenario { version: SCENARIO_VERSION, seed, flaw: None, shape, script };
    let mut world = World::new(scenario, Rules::default(), false);
    world.watch(WRONG_MS * 1_000, |roles| {
        let faults = (fault_scenario.faults)(roles).into_iter().map(ScriptAction::Fault);
        let faults = faults.map(|what| ScriptEntry { at_us: WRONG_MS * 1_000, what });
        let mut entries: Vec<ScriptEntry> = faults.chain(operations()).collect();
        entries.sort_by_key(|entry| entry.at_us);
        entries
    })
}

/// Applies the fault to every hundredth message, at a different offset in each world.
fn message_faults(fault_scenario: &FaultScenario, shape: &Shape, seed: u64) -> Vec<MessageFault> {
    let Some((kind, among)) = fault_scenario.mischief else { return Vec::new() };
    let nodes =
        || shape.nodes.iter().filter(|node| among == FaultScope::All || node.controller).map(|node| node.id);
    let ways = nodes().flat_map(|from| nodes().map(move |to| (from, to))).filter(|(from, to)| from != to);
    let numbers = (seed * 7 % 100..MESSAGES).step_by(100);
    ways.flat_map(|(from, to)| numbers.clone().map(move |number| MessageFault { from, to, number, kind }))
        .collect()
}

/// One client produces and another consumes.
fn operations() -> impl Iterator<Item = ScriptEntry> {
    (0..WATCHED_MS).step_by(PRODUCE_MS).flat_map(|at_ms| {
        let produce = Operation::Produce { partition: 0, acks: -1, records: 1 };
        let consume = Operation::Consume { partition: 0, from_start: false };
        [(0, produce), (1, consume)].map(|(client, wants)| ScriptEntry {
            at_us: at_ms * 1_000,
            what: ScriptAction::Operation { client, wants },
        })
    })
}

/// Controllers, three brokers, and a partition on all three.
fn shape(controllers: i32) -> Shape {
    let nodes = (1..=controllers + 3).map(|id| (id, id > controllers, id <= controllers));
    let mut shape = Shape::plain("pace", nodes);
    shape.topics = Topics { count: 1, replication_factor: 3, min_insync_replicas: 2, ..shape.topics };
    shape.limits = Limits { time_us: Some(WATCHED_MS * 1_000), settle_us: 120 * SECOND_US, ..shape.limits };
    shape.rates = Rates { clients: 2, idempotent_clients: 1, ..shape.rates };
    shape
}

/// The table in Markdown, as it appears in `specs/simulation.md`. Times are the median and maximum over all
/// worlds, in milliseconds. The other columns aggregate all worlds.
pub fn table(rows: &[Row]) -> String {
    let mut text = String::from(
        "| what goes wrong | next controller | quorum elections | other leaders | nothing acknowledged for | nothing read for | acknowledged | in µs | messages |\n\
         |---|---|---|---|---|---|---|---|---|\n",
    );
    for Row { name, seen } in rows {
        let total = |of: fn(&Seen) -> u64| seen.iter().map(of).sum::<u64>();
        let acknowledged = total(|seen| seen.acknowledged);
        let _ = writeln!(
            text,
            "| {name} | {} | {} | {} | {} | {} | {acknowledged} | {} | {} |",
            spread(seen.iter().filter_map(|seen| seen.elected_us).collect()),
            total(|seen| seen.elections.0),
            total(|seen| seen.elections.1),
            spread(seen.iter().map(|seen| seen.unacknowledged_us).collect()),
            spread(seen.iter().map(|seen| seen.unread_us).collect()),
            total(|seen| seen.waited_us) / acknowledged.max(1),
            total(|seen| seen.messages),
        );
    }
    text
}

fn spread(mut times_us: Vec<u64>) -> String {
    times_us.sort_unstable();
    match times_us.as_slice() {
        [] => "-".to_owned(),
        [.., longest] => format!("{} to {} ms", times_us[times_us.len() / 2] / 1_000, longest / 1_000),
    }
}

// The former names.
#[doc(hidden)]
pub use {FAULT_SCENARIOS as TROUBLES, FaultScenario as Trouble};

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the first world of a trouble.
    fn seen(name: &str) -> Seen {
        let fault_scenario =
            FAULT_SCENARIOS.iter().find(|fault_scenario| fault_scenario.name == name).expect("a trouble");
        play(fault_scenario, 0).unwrap_or_else(|violation| panic!("{name}: {violation}"))
    }

    #[test]
    fn nothing_is_noticed_where_nothing_goes_wrong() {
        let seen = seen("nothing");
        assert_eq!((seen.elected_us, seen.elections), (None, (0, 0)));
        assert!(seen.unacknowledged_us < 60_000 && seen.unread_us < 60_000, "{seen:?}");
        // Out of 1,200. The first second is spent finding the leader.
        assert!(seen.acknowledged > 1_150, "{seen:?}");
    }

    #[test]
    fn controller_that_is_killed_is_followed_by_another_and_no_client_notices() {
        let seen = seen("the active controller is killed");
        assert_eq!(seen.elections, (1, 0));
        assert!(seen.elected_us.is_some_and(|it| (1_000_000..3_000_000).contains(&it)), "{seen:?}");
        assert!(seen.unacknowledged_us < 60_000 && seen.unread_us < 60_000, "{seen:?}");
    }

    #[test]
    fn leader_that_is_killed_is_missed_for_a_session() {
        let seen = seen("the partition's leader is killed");
        assert_eq!(seen.elections, (0, 1));
        assert!((7_000_000..12_000_000).contains(&seen.unacknowledged_us), "{seen:?}");
        assert!((7_000_000..12_000_000).contains(&seen.unread_us), "{seen:?}");
    }
}
