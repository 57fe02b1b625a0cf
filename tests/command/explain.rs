//! Explanations, ITF traces and `highwater explain`.

use std::fs;

use serde_json::{Value, json};

use crate::support::{self, command, contains, ends, fed, prints, scratch, text, utf8};

/// Runs `explain` on this input. It must exit with `code`.
fn explain(code: i32, input: &str, flags: &[&str]) -> String {
    let output = fed(command(&["explain", "-"]).args(flags), input);
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    text(&output)
}

fn trace(model: &str, flaw: &str) -> Value {
    let output = command(&["check", model, "--flaw", flaw, "--itf", "-"]).output().expect("the command runs");
    serde_json::from_slice(&output.stdout).expect("JSON alone")
}

#[test]
fn figure_8_is_explained_in_every_format() {
    let directory = scratch("formats");
    let formats = ["json", "junit", "svg", "html", "itf"];
    let flags = formats.map(|name| format!("--{name}={}", utf8(&directory.join(name))));
    let printed =
        ends(1, &[&["check", "kraft", "--flaw", "A01"][..], &flags.each_ref().map(String::as_str)].concat());
    let files = formats.map(|name| fs::read_to_string(directory.join(name)).expect("a file"));
    let scenario = explain(1, &files[4], &["--scenario", "-"]);
    for output in files.iter().chain([&printed, &scenario]) {
        contains(
            output,
            &[
                "In step 17, n1 commits LC@1, a record of epoch 1, while leading epoch 3.",
                "kraft/commit/1 forbids that",
                "high watermark advances only to offsets",
                "In step 20, n2 leads epoch 4 without LC@1, which n1 committed in step 17.",
            ],
        );
    }
    for output in [&printed, &files[2], &files[3]] {
        contains(output, &["kraft/commit/1 forbids step 17", "opens its epoch (LeaderChange)"]);
    }
}

#[test]
fn each_model_explains_its_trace_and_writes_it_as_a_scenario() {
    for (model, flaw, step, found, line) in [
        ("zab", "C25", 5, "n3 is elected with the vote of n1", "deliver follower-info"),
        ("zab", "C18", 15, "n3 counts y@1 as committed, in the place of x@1", "deliver ack-epoch"),
        ("zk-election", "D10", 5, "n2 is waiting", "expect one leads"),
        ("zk-controller", "B25", 7, "a deposed controller's change", "refused BADVERSION"),
        ("isr", "B15", 9, "dropping x@1", "deliver fetch n1 -> n2"),
        ("kraft", "A03", 5, "n2 leads epoch 1, which n1 already led in step 4", "crash n1"),
        ("raft", "E19", 7, "n3 leads term 1, which n1 already led", "bring vote"),
        ("kraft-voters", "F07", 2, "is on disk only at n1", "add-voter n2 at n1"),
        ("raft-members", "F03", 3, "n3 leads term 2 without {1}@1", "reconfigure n1 at n1"),
    ] {
        let trace = trace(model, flaw).to_string();
        let story: Value = serde_json::from_str(&explain(1, &trace, &["--json"])).expect("JSON");
        assert_eq!(story["explanation"]["forbidden"]["step"], step, "{model} {flaw}");
        contains(&story["explanation"]["found"].to_string(), &[found]);
        let scenario = explain(1, &trace, &["--scenario", "-"]);
        contains(&scenario, &[line]);
        highwater_conformance_suite::scenario::parse(&scenario).expect("a scenario");
    }
}

#[test]
fn of_several_rules_the_one_that_forbids_the_step_is_named() {
    let report = support::json(&[
        "check",
        "zk-election",
        "--without",
        "set-watches",
        "--without",
        "fence",
        "--property",
        "mutual-exclusion",
    ]);
    assert_eq!(report["runs"][0]["counterexample"]["explanation"]["forbidden"]["rule"]["name"], "fence");
    prints(
        1,
        "check zk-election --without stop-before-delete --without fence",
        &["zk-election/lead/3 forbids that"],
    );
}

#[test]
fn steps_before_the_forbidden_one_are_not_blamed() {
    for (model, flaw, allowed) in [("kraft", "A03", 4), ("isr", "B15", 8), ("raft", "E19", 6)] {
        let mut cut = trace(model, flaw);
        cut["states"].as_array_mut().expect("states").truncate(allowed + 1);
        let printed = explain(0, &cut.to_string(), &[]);
        assert!(!printed.contains("forbids"), "{printed}");
    }
    prints(1, "check isr --flaw B20 --property durability", &["isr/elr/1 forbids step 6"]);
}

#[test]
fn removed_guard_is_not_drawn() {
    let printed = prints(1, "check zk-controller --flaw B25", &["b1 ⇒ zk p0: elect, if version 0"]);
    assert!(!printed.contains("⇒ zk p0: elect, if controller epoch"), "{printed}");
}

#[test]
fn unclean_election_loses_a_record_that_was_acknowledged_before_it() {
    let printed = prints(1, "check isr --flaw B38a", &["not a bug"]);
    let stages =
        ["── Acknowledged", "── Unclean election", "── Lost"].map(|stage| printed.find(stage).expect(stage));
    assert!(stages.is_sorted(), "{printed}");
}

#[test]
fn verdict_comes_from_the_model_and_not_from_the_file() {
    for flaw in ["D01", "D10"] {
        let mut cut = trace("zk-election", flaw);
        cut["states"].as_array_mut().expect("states").pop();
        // A loop in which a candidate could still act is not fair.
        cut["loop"] = (cut["states"].as_array().expect("states").len() - 1).into();
        let printed = explain(0, &cut.to_string(), &[]);
        assert!(!printed.contains("violated") && !printed.contains("never met"), "{printed}");
    }
}

#[test]
fn damaged_trace_is_refused_with_the_place() {
    let good = trace("kraft", "E40");
    explain(1, &format!("\u{feff}{good:#}").replace('\n', "\r\n"), &[]);
    for (pointer, value, says) in [
        ("/vars", json!(3), "`vars` must be a list"),
        ("/states", json!([]), "at least one state"),
        ("/states", json!(vec![json!({}); 10_002]), "over the limit of 10000"),
        ("/states/1", json!({}), "state 1 lacks the variable voters"),
        ("/states/1/produced", json!({"#bigint": "one"}), "state 1, variable produced: a malformed #bigint"),
        ("/states/1/produced", json!({"#bigint": "300"}), "state 1 is not a state of kraft"),
        ("/states/2/produced", json!(1), "no step of kraft leads to state 2"),
        ("/#meta/highwater", json!("{"), "is damaged"),
    ] {
        let mut bad = good.clone();
        *bad.pointer_mut(pointer).expect(pointer) = value;
        contains(&explain(2, &bad.to_string(), &[]), &[says]);
    }
    contains(&explain(2, &good.to_string()[..200], &[]), &["not JSON"]);
    contains(&explain(2, &"[".repeat(1000), &[]), &["not JSON"]);
    let large = scratch("large").join("large.itf.json");
    fs::File::create(&large).and_then(|file| file.set_len(17 << 20)).expect("a file");
    contains(&ends(2, &["explain", utf8(&large)]), &["16 MiB"]);
}

#[test]
fn foreign_trace_is_drawn_and_its_names_stay_text() {
    let name = "<img>\u{1b}[2J";
    let state = |votes: Value| json!({"votes": {"#map": [["a", {"#set": votes}], [name, {"#set": []}]]}, name: {"tag": "Idle", "value": {"#tup": []}}, "mbt::actionTaken": name});
    let trace = json!({"#meta": {"source": name}, "vars": ["votes", name], "states": [state(json!([])), state(json!([{"#bigint": "-7"}]))]}).to_string();
    let printed = explain(0, &trace, &[]);
    contains(&printed, &["not checked", "a  votes {} → {-7}", "=Idle"]);
    assert!(!printed.contains('\u{1b}'));
    for format in ["--svg", "--html"] {
        let drawn = explain(0, &trace, &[format, "-"]);
        assert!(drawn.contains("&lt;img&gt;") && !drawn.contains("<img"), "{drawn}");
    }
    contains(&explain(2, &trace, &["--scenario", "-"]), &["cannot be written as a scenario"]);
}
