//! `highwater simulate` from a user's point of view: reproducible output, exit codes and errors.

use std::fs;
use std::process::Output;

use highwater_simulation::{Scenario, ScenarioOptions};

use crate::support::{command, contains, ends, prints, scratch, utf8};

fn simulate(arguments: &[&str]) -> Output {
    command(&["simulate"]).args(arguments).output().expect("the command runs")
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn seeds_that_hold_end_with_0_and_tell_what_there_was() {
    let output = simulate(&["--seeds", "5", "--steps", "500"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    contains(&text(&output), &["elections", "acknowledged", "faults", "5 seeds hold, 0 to 4"]);
}

#[test]
fn output_is_the_same_at_any_number_of_threads() {
    let one = simulate(&["--seeds", "6", "--steps", "500", "--threads", "1"]);
    let three = simulate(&["--seeds", "6", "--steps", "500", "--threads", "3"]);
    assert_eq!(text(&one), text(&three));
    let json =
        |threads: &str| text(&simulate(&["--seeds", "6", "--steps", "500", "--json", "--threads", threads]));
    assert_eq!(json("1"), json("2"));
}

#[test]
fn traces_of_a_seed_are_the_same_bytes() {
    let one = simulate(&["--seed", "7", "--steps", "300", "--trace"]);
    assert_eq!(text(&one), text(&simulate(&["--seed", "7", "--steps", "300", "--trace"])));
    assert!(text(&one).lines().count() > 100, "{}", text(&one));
}

#[test]
fn virtual_time_ends_the_faults() {
    prints(0, "simulate --seed 3 --for 1s", &[]);
}

#[test]
fn scenario_in_a_file_runs() {
    let path = scratch("scenario").join("seed.json");
    let options = ScenarioOptions { steps: Some(200), ..ScenarioOptions::default() };
    fs::write(&path, Scenario::from_seed(4, &options).to_json()).expect("a file");
    ends(0, &["simulate", "--scenario", utf8(&path)]);
    fs::write(&path, "{}").expect("a file");
    ends(2, &["simulate", "--scenario", utf8(&path)]);
    ends(2, &["simulate", "--scenario", "/nowhere/at/all.json"]);
}

#[test]
fn nonsense_is_refused_with_2() {
    for flags in ["--seed 1 --seeds 2", "--nodes 0", "--profile sideways", "--seeds 0"] {
        prints(2, &format!("simulate {flags}"), &[]);
    }
}
