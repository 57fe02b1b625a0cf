//! The generated tests and the search of `highwater conformance`, with the files that they read and write.

use std::fs;
use std::path::Path;

use crate::support::{contains, ends, scratch, utf8};

fn on_model(exit: i32, words: &[&str]) -> String {
    ends(exit, &[&["conformance", "--target", "model"], words].concat())
}

#[test]
fn failure_is_written_drawn_and_found_again_by_the_command_that_it_names() {
    let directory = scratch("search-failure");
    let [scenario, svg, known] = ["found.scenario", "found.svg", "known"].map(|name| directory.join(name));
    let output =
        on_model(1, &["--flaw", "A06", "search-quorums", "--scenario", utf8(&scenario), "--svg", utf8(&svg)]);
    contains(&output, &["FAIL  search-quorums", "after shrinking", "judge: invariants"]);
    roxmltree::Document::parse(&fs::read_to_string(&svg).expect("a picture")).expect("well-formed");
    ends(1, &["replay", utf8(&scenario), "--target", "model", "--flaw", "A06"]);
    ends(0, &["replay", utf8(&scenario), "--target", "model"]);
    let line = |output: &str, name| {
        output.lines().find_map(|line| line.trim().strip_prefix(name)).expect("a line").to_owned()
    };
    let again = ends(1, &line(&output, "repeat").split_whitespace().skip(1).collect::<Vec<_>>());
    assert_eq!(line(&again, "found"), line(&output, "found"));
    fs::write(&known, "search-quorums no log check yet\n").expect("written");
    contains(
        &on_model(0, &["--flaw", "E40", "search-quorums", "--expected-failures", utf8(&known)]),
        &["1 xfail"],
    );
}

#[test]
fn generated_test_is_repeated_without_the_flags_of_the_search() {
    let output = on_model(
        1,
        &["--flaw", "E40", "--fail-fast", "--schedules", "1", "generated-raft", "search-quorums"],
    );
    let repeat = output.lines().find_map(|line| line.trim().strip_prefix("repeat")).expect("a command");
    contains(&ends(1, &repeat.split_whitespace().skip(1).collect::<Vec<_>>()), &["FAIL  generated-raft"]);
}

#[test]
fn ids_select_as_before_and_coverage_lists_what_was_missed() {
    contains(&on_model(0, &["KH-01"]), &["1 case: 1 pass"]);
    assert!(!on_model(0, &["search-quorums", "search-live", "--schedules", "40"]).contains("search-live"));
    contains(&on_model(2, &["search-quorum"]), &["the nearest is search-quorums"]);
    contains(&on_model(2, &["KH-01", "--search-time", "1m"]), &["no search is selected"]);
    let file = scratch("search-coverage").join("coverage.json");
    let output = on_model(0, &["generated-raft", "--coverage", utf8(&file)]);
    let coverage: serde_json::Value =
        serde_json::from_slice(&fs::read(&file).expect("a file")).expect("JSON");
    let [reached, missed] =
        ["reached", "missed"].map(|key| coverage[0][key].as_array().expect("a list").len());
    assert!(reached > 0 && missed > 0);
    contains(&output, &[&format!("{reached} of {} transition classes", reached + missed)]);
}

#[test]
fn stored_corpus_opens_however_it_was_saved_and_another_file_is_left_alone() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats/v3/suite/corpus.scenarios");
    let sample = fs::read_to_string(sample).expect("the sample");
    let file = scratch("search-corpus").join("corpus");
    let words = ["search-quorums", "--schedules", "3", "--corpus", utf8(&file)];
    for saved in [sample.clone(), format!("\u{feff}{}", sample.replace('\n', "\r\n"))] {
        fs::write(&file, saved).expect("written");
        contains(&on_model(0, &words), &[&format!("({} from the corpus)", sample.matches("---").count())]);
    }
    fs::write(&file, "my notes\n").expect("written");
    contains(&on_model(2, &words), &["--corpus", "line 1", "name a file that --corpus wrote"]);
    assert_eq!(fs::read_to_string(&file).expect("kept"), "my notes\n");
}

#[test]
fn search_that_runs_out_of_time_makes_the_run_incomplete() {
    let output = on_model(3, &["KH-01", "search-quorums", "--schedules", "1000000", "--search-time", "1ms"]);
    contains(&output, &["schedules left", "1 pass, 1 inconclusive"]);
}
