//! `cargo spec transactions` and `cargo spec groups`, and the flags that all specifications share.

use std::fs;
use std::process::ExitCode;

use serde_json::Value;

const SPECS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../specs");

fn run(line: &str) -> Result<(String, ExitCode), clap::Error> {
    let threads = (!line.contains("--walks")).then_some("--threads=1");
    highwater_specification::run(line.split_whitespace().chain(threads).map(Into::into).collect())
}

#[track_caller]
fn expect(line: &str, code: u8, text: &str) -> String {
    let (report, found) = run(line).unwrap();
    assert!(found == code.into() && report.contains(text), "{line}: expected {text:?} in\n{report}");
    report
}

fn refusal(line: &str) -> String {
    run(line).expect_err(line).to_string()
}

/// The cells of the table rows on a page that begin with a flag, without backticks.
fn rows(page: &str) -> Vec<Vec<String>> {
    let page = fs::read_to_string(format!("{SPECS}/{page}")).unwrap().replace('`', "");
    let rows = page.lines().filter(|line| line.starts_with("| --"));
    rows.map(|row| row.split('|').skip(1).map(|cell| cell.trim().to_owned()).collect()).collect()
}

/// Runs the rows of both pages whose second cell is a number of states in this range.
fn assert_documented_searches_hold(sizes: std::ops::Range<u64>) {
    for name in ["transactions", "groups"] {
        let mut rows = rows(&format!("specifications/{name}.md"));
        rows.retain(|row| row[1].replace(',', "").parse().is_ok_and(|states| sizes.contains(&states)));
        assert!(!rows.is_empty(), "{name}");
        for row in rows {
            expect(&format!("{name} {}", row[0]), 0, &format!(" {} states", row[1]));
        }
    }
}

#[test]
fn documented_searches_hold_in_their_number_of_states() {
    assert_documented_searches_hold(0..400_000);
}

#[test]
#[ignore = "minutes: .ci/specifications"]
fn full_larger_documented_searches_hold() {
    assert_documented_searches_hold(400_000..u64::MAX);
}

#[test]
fn documented_shortcomings_break_their_properties() {
    for name in ["transactions", "groups"] {
        let mut rows = rows(&format!("specifications/{name}.md"));
        rows.retain(|row| row[1].starts_with(char::is_alphabetic));
        assert!(!rows.is_empty(), "{name}");
        for row in rows {
            for property in row[1].split(", ") {
                expect(
                    &format!("{name} {} --property {property}", row[0]),
                    1,
                    &format!("{property} is violated"),
                );
            }
        }
    }
}

#[test]
fn every_rule_matters_at_bounds_that_hold_with_it() {
    for name in ["transactions", "groups"] {
        let help = refusal(&format!("{name} --without ?"));
        let rules = help.split_once("possible values: ").unwrap().1.split_once(']').unwrap().0;
        for rule in rules.split(", ") {
            let report = expect(&format!("{name} --without {rule}"), 1, "is violated after");
            let bounds = report.lines().next().unwrap().strip_prefix("bounds: ").unwrap();
            expect(&format!("{name} {bounds}"), 0, "holds");
        }
    }
}

#[test]
fn flaws_break_what_their_pages_say() {
    let mut checked = 0;
    for entry in fs::read_dir(format!("{SPECS}/flaws")).unwrap() {
        let page = fs::read_to_string(entry.unwrap().path()).unwrap().replace('`', "");
        let Some(command) = page.lines().find_map(|line| line.strip_prefix("cargo spec ")) else { continue };
        for row in page.lines().filter(|line| line.starts_with('|')).skip(2) {
            let [_, _, clause, property, steps, _] = Vec::from_iter(row.split('|').map(str::trim))[..] else {
                panic!("{row}")
            };
            let report = expect(
                &format!("{command} --property {property}"),
                1,
                &format!("violated after {steps} steps"),
            );
            assert!(
                [" forbids that", " is switched off"]
                    .iter()
                    .any(|words| report.contains(&format!("{clause}{words}"))),
                "{report}"
            );
            checked += 1;
        }
    }
    assert!(checked >= 20);
}

#[test]
fn forbidden_step_is_named_by_every_search() {
    for (line, text) in [
        ("kraft --flaw A03", "kraft/vote/3 forbids step 5"),
        ("kraft --flaw A03 --walks 3000", "crashes and restarts  ✗ forbidden"),
        ("isr --unclean-election", "isr/elect/1 forbids step"),
        ("zookeeper --flaw B25 --stateright", "zk-controller/fence/3 forbids that"),
        ("zookeeper-recipe --flaw D10", "zk-election/watch/2 forbids step 5"),
    ] {
        expect(line, 1, text);
    }
}

#[test]
fn counterexample_is_written_as_itf() {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/one-vote.itf.json");
    highwater_specification::run(["kraft", "--flaw", "E40", "--itf", path].map(Into::into).into()).unwrap();
    let trace: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    assert_eq!(trace["states"][1]["nodes"][0]["value"]["epoch"]["#bigint"], "1");
    assert!(trace["states"][1]["#meta"]["forbidden"].as_str().unwrap().starts_with("kraft/vote/5"));
}

#[test]
fn delayed_end_txn_is_found_by_its_ticket() {
    let report = expect("transactions --flaw kafka-17754", 1, "EndTxn commit epoch=1 (delayed)");
    assert!(report.contains("shows a2 to consumers") && report.contains("transactions/safety/1"), "{report}");
}

#[test]
fn stateright_gives_the_same_verdicts_without_symmetry() {
    expect("transactions --delays 1 --stateright", 0, "holds in");
    expect("groups --partitions 1 --stateright", 0, "holds in");
    expect("transactions --flaw late-marker --stateright", 1, "receives late from coordinator");
    expect("groups --flaw G14 --stateright", 1, "VIOLATED: exactly-once");
}

#[test]
fn walks_find_flaws_at_large_bounds_and_nothing_else() {
    for (line, flaw) in [
        (
            "transactions --producers 3 --transactions 5 --partitions 3 --delays 9 --failovers 3 --elections 3",
            "G04",
        ),
        ("groups --consumers 4 --partitions 3 --epochs 30 --lost-responses 1 --transactions 1", "G17"),
    ] {
        expect(&format!("{line} --walks 200"), 3, "sampled");
        expect(&format!("{line} --walks 2000 --flaw {flaw}"), 1, "VIOLATED");
    }
}

#[test]
fn smallest_bounds_have_no_impossible_witness() {
    expect("transactions --transactions 1 --transaction-version 0", 0, "holds");
    for protocol in ["consumer", "eager", "cooperative"] {
        for bounds in ["--consumers 1", "--epochs 1", "--epochs 2", "--static-members 1 --epochs 1"] {
            expect(
                &format!("groups --protocol {protocol} --partitions 1 --transactions 1 {bounds}"),
                0,
                "holds",
            );
        }
    }
}

#[test]
fn rule_that_does_not_matter_at_the_given_bounds_says_where_it_does() {
    for (line, small) in [
        ("kraft --without log-check", "--epochs 1"),
        ("isr --without read-limit", "--nodes 1"),
        ("compaction --recopy --without recopy", "--nodes 1"),
        ("zookeeper --without tree-fence", "--epochs 1"),
        ("zookeeper-recipe --without fence", "--offers 1"),
        ("transactions --without end-bump", "--delays 0"),
        ("groups --without revocation", "--consumers 1"),
    ] {
        let report = expect(&format!("{line} {small}"), 0, "the rule is still needed");
        expect(&format!("{line} {}", report.split_once("fails at ").unwrap().1), 1, "is violated");
    }
}

#[test]
fn json_has_every_search_with_its_bounds() {
    let path = format!("{}/searches.json", env!("CARGO_TARGET_TMPDIR"));
    let (report, code) =
        highwater_specification::run(["transactions", "--json", &path].map(Into::into).into()).unwrap();
    let json: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    let versions =
        json["runs"].as_array().unwrap().iter().map(|run| run["bounds"]["transaction-version"].clone());
    assert_eq!(Vec::from_iter(versions), [2, 2, 2, 1, 1], "{report}");
    assert_eq!((code, json["verdict"].as_str()), (ExitCode::SUCCESS, Some("holds")));
}

#[test]
fn impossible_options_are_refused() {
    for (line, why) in [
        ("zookeeper --without broker-epoch --stateright", "only for liveness"),
        ("zookeeper-recipe --without atomic-watch --walks 1", "only for liveness"),
        ("transactions --flaw G13", "no such flaw"),
        ("transactions --flaw=", "no such flaw"),
        ("transactions --flaw G01 --without timeout", "cannot be used with"),
        ("transactions --transaction-version 3", "--transaction-version"),
        ("transactions --json Cargo.toml/report", "cannot be written"),
        ("groups --flaw KIP-447", "several such flaws"),
        ("groups --partitions 5", "--partitions"),
        ("groups --failovers 1", "use --lost-responses"),
        ("groups --protocol classic --lost-responses 1", "need --protocol consumer"),
        ("groups --static-members 1 --consumers 1", "--consumers 2"),
        ("groups --property exactly-once", "--transactions 1"),
    ] {
        assert!(refusal(line).contains(why), "{line}: {}", refusal(line));
    }
}
