//! Seeded worlds satisfy the invariants, are deterministic, and find planted flaws.

use highwater_simulation::report::Counts;
use highwater_simulation::scenario::ScriptAction;
use highwater_simulation::{Profile, Scenario, ScenarioOptions, UnknownFlaw, run, sweep};

fn scenario_options() -> ScenarioOptions {
    ScenarioOptions::default()
}

/// Runs `count` seeds, which must all pass.
fn counts(profile: Option<Profile>, from: u64, count: u64) -> Counts {
    let sweep =
        sweep(from, count, 2, &ScenarioOptions { profile, ..scenario_options() }, &|| true).expect("no flaw");
    let failed = sweep.failed.map(|(seed, outcome)| (seed, outcome.place, outcome.violation));
    assert_eq!((failed, sweep.seeds), (None, count), "{profile:?}");
    sweep.counts
}

#[test]
fn seeds_of_every_profile_hold_and_settle() {
    for profile in Profile::ALL {
        assert_eq!(counts(Some(profile), 0, 12).settled, 12, "{}", profile.name());
    }
}

#[test]
fn worlds_are_not_vacuous() {
    let counts = counts(None, 100, 40);
    assert!(counts.steps >= 40 * 2_000, "{counts:?}");
    for (what, count, least) in [
        ("elections of the quorum", counts.quorum_elections, 80),
        ("elections of partitions", counts.partition_elections, 100),
        ("metadata", counts.metadata_batches, 400),
        ("truncations", counts.truncations, 20),
        ("restarts", counts.restarts, 80),
        ("restarts with loss", counts.lossy_restarts, 5),
        ("acknowledged", counts.acknowledged, 1_000),
        ("read", counts.read, 1_000),
    ] {
        assert!(count >= least, "{what}: {count}, expected {least} at least; {counts:?}");
    }
    for kind in
        ["cut", "one-way cut", "crash", "power loss", "pause", "lost message", "late message", "stalled disk"]
    {
        assert!(counts.faults.get(kind).is_some_and(|&count| count > 0), "no {kind}: {:?}", counts.faults);
    }
}

#[test]
fn idempotent_producers_send_again_what_is_not_acknowledged() {
    let counts = counts(Some(Profile::Retries), 100, 40);
    assert!(counts.repeated >= 40, "{counts:?}");
    assert!(counts.truncations >= 20 && counts.restarts >= 80, "{counts:?}");
}

/// In these worlds every timeout is several times the message delay, so a missed wake-up shows as a long
/// wait.
#[test]
fn where_nothing_breaks_nobody_is_given_up() {
    let counts = counts(Some(Profile::Calm), 0, 100);
    assert!(
        counts.acknowledged >= 1_000 && counts.read >= 1_000 && counts.time_us > 100_000_000,
        "{counts:?}"
    );
    assert!(counts.faults.is_empty(), "{counts:?}");
}

#[test]
fn same_seed_is_the_same_run() {
    for seed in [3, 17, 40] {
        let scenario = Scenario::from_seed(seed, &scenario_options());
        let (one, other) = (run(&scenario, true).expect("runs"), run(&scenario, true).expect("runs"));
        assert_eq!(one.trace, other.trace, "seed {seed}");
        assert_eq!(one.counts, other.counts, "seed {seed}");
        assert!(one.trace.is_some_and(|trace| trace.lines().count() > 1_000), "seed {seed}");
    }
}

#[test]
fn threads_change_nothing() {
    let one = sweep(0, 16, 1, &scenario_options(), &|| true).expect("no flaw");
    let three = sweep(0, 16, 3, &scenario_options(), &|| true).expect("no flaw");
    assert_eq!(one.counts, three.counts);
    assert_eq!(one.seeds, three.seeds);
}

#[test]
fn written_scenario_runs_as_the_drawn_one() {
    for seed in [5, 23, 31] {
        let drawn = run(&Scenario::from_seed(seed, &scenario_options()), false).expect("runs");
        let written = Scenario { script: Some(drawn.script.clone()), ..drawn.scenario.clone() };
        let read = Scenario::from_json(&written.to_json()).expect("what was written can be read");
        assert_eq!(read, written);
        let again = run(&read, false).expect("runs");
        assert_eq!((again.place, again.counts), (drawn.place, drawn.counts), "seed {seed}");
    }
}

#[test]
fn scenario_of_another_version_is_refused() {
    let scenario = Scenario::from_seed(1, &scenario_options());
    let text = scenario.to_json().replacen("\"version\": 1", "\"version\": 9", 1);
    let refused = Scenario::from_json(&text).expect_err("another version");
    assert!(refused.contains("version 9") && refused.contains("version 1"), "{refused}");
    assert!(Scenario::from_json("{}").is_err());
    let text = scenario.to_json().replacen("\"seed\"", "\"sead\"", 1);
    assert!(Scenario::from_json(&text).expect_err("an unknown field").contains("sead"));
}

#[test]
fn swarm_turns_different_things_on() {
    let kinds = |seed: u64| {
        let rates = Scenario::from_seed(seed, &scenario_options()).shape.rates;
        (rates.lost_permille > 0, rates.crash_every_ms > 0, rates.pause_every_ms > 0, rates.cut_every_ms > 0)
    };
    let distinct: std::collections::BTreeSet<_> = (0..200).map(kinds).collect();
    assert_eq!(distinct.len(), 16, "every part of these four kinds comes up alone and together");
}

/// n3 is cut off, n2 loses its tail in a crash, and n1 shuts down cleanly, leaving only n2 in the ISR.
#[test]
fn last_member_of_the_isr_that_lost_its_tail_lost_it_by_right() {
    let scenario = Scenario::from_json(include_str!("scenarios/last_member_lost_its_tail.json"));
    let outcome = run(&scenario.expect("a scenario"), false).expect("runs");
    assert_eq!(outcome.violation, None);
    assert!(outcome.counts.tainted.contains_key("the last in-sync replica lost its tail"), "{outcome:?}");
}

/// The last leader is elected when no replica is eligible. If no disk lost data, no record may be lost.
#[test]
fn crashes_without_loss_taint_nothing() {
    let counts = counts(Some(Profile::Leaders), 100, 60);
    assert!(counts.faults["crash"] > 0 && !counts.faults.contains_key("power loss"), "{counts:?}");
    assert!(counts.forsaken > 0 && counts.tainted.is_empty(), "{counts:?}");
}

#[test]
fn happenings_have_every_kind_of_fault() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..60 {
        let outcome = run(&Scenario::from_seed(seed, &scenario_options()), false).expect("runs");
        for entry in outcome.script.happenings {
            let text = match entry.what {
                ScriptAction::Fault(fault) => format!("{fault:?}"),
                ScriptAction::Operation { wants, .. } => format!("{wants:?}"),
            };
            seen.extend(text.split(' ').next().map(str::to_owned));
        }
    }
    for expected in
        ["Cut", "Crash", "ShutDown", "Pause", "Produce", "Consume", "Elect", "CreateTopic", "Configure"]
    {
        assert!(seen.contains(expected), "{expected} never happened: {seen:?}");
    }
}

#[cfg(feature = "flaws")]
#[test]
fn unknown_flaw_is_refused_with_those_that_there_are() {
    let options = ScenarioOptions { flaw: Some("Z99".to_owned()), ..scenario_options() };
    let refused = sweep(0, 1, 1, &options, &|| true).expect_err("no such flaw");
    assert_eq!(refused, UnknownFlaw::Id("Z99".to_owned()));
    assert!(refused.to_string().contains("A01"), "{refused}");
}

/// The first three crash while they install a snapshot. The others crash during a log's first roll, and then lose power.
#[test]
fn crashes_between_queued_disk_operations_lose_nothing() {
    let options = ScenarioOptions::default();
    for seed in [7_216, 24_062, 32_724, 243_391, 244_747] {
        let swept = sweep(seed, 1, 1, &options, &|| true).expect("there is no flaw");
        assert_eq!(swept.failed.and_then(|(_, outcome)| outcome.violation), None, "seed {seed}");
    }
}

#[test]
fn no_step_waits_for_a_read_where_page_caches_keep_nothing() {
    let (mut counts, mut failed) = (Counts::default(), Vec::new());
    for seed in 0..40 {
        let mut scenario = Scenario::from_seed(seed, &scenario_options());
        if scenario.shape.profile == Profile::Calm.name() {
            // Its deadlines leave no time for a disk.
            continue;
        }
        scenario.shape.evict_page_caches();
        let outcome = run(&scenario, false).expect("runs");
        counts.add(&outcome.counts);
        failed.extend(outcome.violation.map(|violation| (seed, violation)));
    }
    assert_eq!(failed, []);
    assert!(
        counts.faults["cold read"] >= 1_000 && counts.read >= 500 && counts.truncations >= 10,
        "{counts:?}"
    );
}
