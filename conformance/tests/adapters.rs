//! Runs the suite on the adapters in `conformance/adapters`. `.ci/adapters` builds them and runs this test,
//! which needs Python and Go.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use highwater_conformance::admission::{Admission, Trace, admit};
use highwater_conformance::case::cases;
use highwater_conformance::play::{Verdict, play};
use highwater_conformance::report::{self, Outcome, Report, terminal};
use highwater_conformance::suite::{self, Options, Silent, Target};
use highwater_conformance::targets::Builder;
use highwater_conformance::targets::exec::{Adapter, Limits, check};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The command line for a program that `.ci/adapters` builds.
fn built(path: &str) -> String {
    let path = root().join("target/adapters").join(path);
    assert!(path.exists(), "{}: is not there; .ci/adapters builds it and runs this", path.display());
    format!("exec '{}'", path.display())
}

fn tikv() -> String {
    built("debug/highwater-adapter-tikv-raft")
}

fn etcd() -> String {
    built("etcd-raft")
}

fn toy() -> String {
    format!("exec python3 '{}'", root().join("conformance/adapters/toy/toy.py").display())
}

/// Plays every case twice. It must pass or be skipped for a missing capability, and both runs must be
/// identical.
fn passes_every_case(command: &str, name: &str) {
    let mut adapter = start(command);
    assert_eq!(adapter.name(), name);
    let mut passed = Vec::new();
    for case in cases().expect("cases that can be read") {
        let played = play(&case.scenario, &mut adapter, 1);
        match &played.verdict {
            Verdict::Pass => passed.push(case.id),
            Verdict::Skip { because } => assert!(because.contains(" has no "), "{}: {because}", case.id),
            other => panic!("{} on {name}: {other:?}\n{:#?}", case.id, played.scenes),
        }
        if !played.events.is_empty() {
            let (quorum, pre_vote) = (case.scenario.quorum.clone(), case.scenario.pre_vote == Some(true));
            let trace = Trace { quorum, pre_vote, push: true, watched: None, events: played.events.clone() };
            let said = admit(&trace, Default::default());
            assert!(matches!(said, Admission::Admitted { .. }), "{} on {name}: {said}", case.id);
        }
        assert_eq!(
            play(&case.scenario, &mut adapter, 1),
            played,
            "{}: another course the second time",
            case.id
        );
    }
    for id in ["DT-04", "DT-06", "KE-02", "KE-05", "KH-01"] {
        assert!(passed.contains(&id), "{name} was not asked {id}; {passed:?}");
    }
}

fn start(command: &str) -> Adapter {
    Adapter::start(command, Limits::default()).unwrap_or_else(|error| panic!("{error}"))
}

fn makes_sense(command: &str) {
    let report = check(command, Limits::default());
    let wrong: Vec<String> = report.wrong().map(ToString::to_string).collect();
    assert!(report.is_fine(), "{}\n{:?}", wrong.join("\n"), report.broke);
}

fn variant(switches: &str) -> String {
    format!("exec python3 '{}' {switches}", root().join("conformance/tests/variants/variant.py").display())
}

/// Runs the written cases that `words` select, as the command would.
fn run(command: &str, words: &str) -> Report {
    let owned = command.to_owned();
    let target = Target::new(command, 1, move || match Adapter::start(&owned, Limits::default()) {
        Ok(adapter) => Ok(Box::new(adapter)),
        Err(misbehaviour) => Err(misbehaviour.to_string()),
    });
    let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    let items = suite::select(suite::all().expect("cases"), &words).expect("cases of these names");
    suite::run(&target, &items, &Options::default(), &Silent).expect("an adapter that starts")
}

#[track_caller]
fn holds(command: &str, words: &str, passes: usize) {
    let report = run(command, words);
    assert!(
        report.outcome == Outcome::Holds && report.totals.pass >= passes,
        "{}",
        terminal::render(&report)
    );
}

/// Asserts that a case fails, and that its clause satisfies `is_expected`.
#[track_caller]
fn breaks(command: &str, case: &str, is_expected: impl Fn(&str) -> bool) {
    let report = run(command, case);
    let broken = report.cases[0].failure.as_ref().and_then(|failure| failure.invariant.as_deref());
    // On a slow machine, a lack of progress is reported with its clause, but as inconclusive.
    let suspected = report.cases[0].because.as_deref().and_then(|because| {
        Some(because.strip_prefix("the machine was too slow")?.strip_suffix(')')?.rsplit_once('(')?.1)
    });
    assert!(broken.or(suspected).is_some_and(is_expected), "{}", terminal::render(&report));
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn sound_designs_raise_no_alarm() {
    holds(&variant("bootstrap sticky chatty resends"), "KE DT-04 DT-16b", 10);
    holds(&variant("bootstrap-one sticky leads-on ranked batches durable-commit"), "", 18);
    holds(&variant("pre-vote sticky check-quorum lazy-commit paced late-appends"), "", 25);
    holds(&variant("no-opening"), "KH", 3);
    holds(&variant("live pre-vote sticky lazy-commit leads-on batches"), "LV", 15);
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn production_settings_raise_no_alarm() {
    for command in [tikv(), etcd()].map(|command| format!("{command} production")) {
        makes_sense(&command);
        holds(&command, "", 28);
    }
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn lease_reads_of_etcd_are_stale_during_a_transfer() {
    breaks(&format!("{} lease-reads", etcd()), "LV-25", |clause| clause == "live/read/1");
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn membership_change_that_is_ignored_fails() {
    let ignores = r#"sed -u -E 's/"do":"reconfigure"/"do":"pass","ms":0/'"#;
    breaks(&format!("{ignores} | {}", etcd()), "LV-16", |clause| clause == "live/members/2");
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn reads_that_never_succeed_fail_an_adapter_with_both_levels() {
    let hurries = r#"sed -u '/"do":"read"/s/"within-ms":[0-9]*/"within-ms":0/'"#;
    breaks(&format!("{hurries} | {}", etcd()), "LV-01", |clause| clause == "live/read/2");
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn steady_group_is_held_to_its_options_and_timers() {
    let claims = |option: &str| format!(r#"{} | sed -u 's/"{option}":false/"{option}":true/'"#, etcd());
    let misdirects = r#"sed -u -E '/"do":"transfer"/s/"from":("n.").*"to":"n."/"from":\1,"to":\1/'"#;
    for (command, clause) in [
        (claims("check-quorum"), "kraft/check-quorum/1"),
        (claims("pre-vote"), "kraft/prevote/1"),
        (claims("sticky"), "live/leader/3"),
        (format!("{misdirects} | {}", etcd()), "live/transfer/1"),
        (format!(r#"{} | sed -u 's/{{"check-quorum[^}}]*}}/null/'"#, etcd()), "live/members/1"),
    ] {
        let mut adapter = start(&command);
        let scenario =
            highwater_conformance::scenario::parse("title: t\nneeds: live\nquorum: n1 n2 n3\nsettle\n");
        let scenario = scenario.expect("a scenario");
        // The seed decides which options are on.
        let failure = (1..=20).find_map(|seed| match play(&scenario, &mut adapter, seed).verdict {
            Verdict::Fail(failure) => Some(failure),
            _ => None,
        });
        assert_eq!(failure.as_ref().and_then(|one| one.invariant.as_deref()), Some(clause), "{failure:?}");
    }
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn declared_design_is_held_against_the_detected_one() {
    let declaring =
        |switches, word| format!(r#"{} | sed -u 's/"votes"/"votes", "{word}"/'"#, variant(switches));
    holds(&declaring("sticky", "design:sticky"), "KE-01", 1);
    for (command, case, found) in [
        (declaring("sticky", "design:textbook"), "KE-01", r#""design:sticky" shown but not declared"#),
        (declaring("", "design:sticky"), "KE-01", r#""design:sticky" declared but not shown"#),
        (declaring("sticky", "check-quorum"), "KE-20", "n1"),
    ] {
        let report = run(&command, case);
        let failure = report.cases[0].failure.as_ref();
        assert!(
            failure.is_some_and(|failure| failure.found.contains(found)),
            "{}",
            terminal::render(&report)
        );
    }
}

#[test]
fn library_that_does_not_start_is_a_violation_unless_its_environment_may_be_at_fault() {
    let stepped = r#""quorum","timers","messages","processes","no-pre-vote""#;
    for (capabilities, kind, case, outcome) in [
        (stepped, "broken", "KE-01", Outcome::Violated),
        (stepped, "refused", "KE-01", Outcome::Violated),
        (r#""live","processes","links""#, "broken", "LV-01", Outcome::Incomplete),
    ] {
        let hello = format!(r#"{{"id":1,"ok":{{"version":1,"name":"a","capabilities":[{capabilities}]}}}}"#);
        let error = format!(r#""error":{{"kind":"{kind}","message":"no voters"}}"#);
        let report = run(&format!(r#"sed -u -e '1c{hello}' -e 's/"do".*/{error}}}/'"#), case);
        let text = terminal::render(&report);
        assert!(report.outcome == outcome && text.contains("no voters"), "{text}");
    }
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn bugs_are_found_whatever_the_design() {
    for (switches, case, clause) in [
        ("bootstrap sticky forgets-vote", "KE-08", "kraft/vote/"),
        ("pre-vote sticky any-log", "KE-05", "kraft/vote/2"),
        ("sticky leads-on longest-log", "KE-05", "kraft/vote/2"),
        ("chatty old-commit", "KH-01", "kraft/commit/1"),
        ("batches half", "KH-04", "kraft/"),
        ("sticky never-backs-up", "KE-09", "kraft/liveness/2"),
        ("sticky deaf-in-lease", "DT-05", "kraft/epoch/1"),
        ("live any-log", "LV-04", "live/"),
        ("live commits-alone", "LV-03", "live/"),
        ("live half", "LV-10", "live/"),
        ("live keeps-tail", "LV-03", "live/apply/1"),
        ("live stale-read", "LV-03", "live/read/1"),
        ("live never-backs-up", "LV-07", "live/progress/1"),
    ] {
        breaks(&variant(switches), case, |broken| broken.starts_with(clause));
    }
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn failure_names_the_capability_that_was_declared_wrongly() {
    let lie = r#"| sed -u 's/"votes"/"votes", "resigned-after-restart"/'"#;
    let report = run(&format!("{} {lie}", variant("leads-on")), "KE-07");
    let failure = report.cases[0].failure.as_ref().expect("a failure");
    assert!(
        failure.expected.contains(r#"remove "resigned-after-restart" from the capabilities"#),
        "{failure}"
    );
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn check_of_a_live_adapter_notices_cuts_that_do_nothing() {
    makes_sense(&variant("live"));
    let command = format!(r#"sed -u 's/"do":"cut"/"do":"heal"/' | {}"#, variant("live"));
    let report = check(&command, Limits { bye: std::time::Duration::from_millis(200), ..Limits::default() });
    assert!(
        report.wrong().any(|finding| finding.to_string().contains("which nothing may reach")),
        "{report}"
    );
}

#[test]
fn misbehaving_adapter_fails_once_with_the_cure() {
    let hello = r#"read -r line; echo '{"id":1,"ok":{"version":1,"name":"a","capabilities":["quorum","timers","messages","processes","no-pre-vote"]}}'"#;
    for (rest, found, advice) in [
        ("echo starting; sleep 600", "starting", "all logs to standard error"),
        ("yes flood", "flood", "all logs to standard error"),
        ("echo no disk >&2; exit 3", "no disk", "keep running until `bye`"),
    ] {
        let report = run(&format!("{hello}; read -r line; {rest}"), "KE");
        let failures: Vec<_> = report.cases.iter().filter_map(|case| case.failure.as_ref()).collect();
        let [failure] = failures[..] else { panic!("{}", terminal::render(&report)) };
        assert!(failure.found.contains(found) && failure.expected.contains(advice), "{failure}");
        assert_eq!(report.outcome, Outcome::Violated);
        let is_left_out = |case: &&report::CaseReport| {
            case.because.as_ref().is_some_and(|why| why.starts_with("not played after KE-01"))
        };
        assert!(report.cases.iter().filter(is_left_out).count() > 3, "{}", terminal::render(&report));
    }
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn tikv_raft_passes_every_case() {
    passes_every_case(&tikv(), "tikv-raft");
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn etcd_raft_passes_every_case() {
    passes_every_case(&etcd(), "etcd-raft");
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn toy_passes_every_case() {
    passes_every_case(&toy(), "toy");
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn adapter_of_tikv_raft_makes_sense() {
    makes_sense(&tikv());
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn adapter_of_etcd_raft_makes_sense() {
    makes_sense(&etcd());
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn adapter_of_toy_makes_sense() {
    makes_sense(&toy());
}

#[test]
#[ignore = "needs Python: .ci/adapters"]
fn exchange_in_the_documentation_is_what_the_toy_answers() {
    let page =
        std::fs::read_to_string(root().join("specs/adapter/messages.md")).expect("the protocol's page");
    let (_, exchange) = page.split_once("## An exchange\n").expect("the page has an exchange");
    let lines = |mark: &str| -> Vec<String> {
        exchange.lines().filter_map(|line| line.strip_prefix(mark).map(str::to_owned)).collect()
    };
    let (requests, answers) = (lines("> "), lines("< "));
    assert!(requests.len() > 10 && requests.len() == answers.len(), "{} requests", requests.len());
    let mut toy = Command::new("sh")
        .args(["-c", &toy()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the toy is started");
    let mut stdin = toy.stdin.take().expect("a pipe");
    stdin.write_all((requests.join("\n") + "\n").as_bytes()).expect("the toy reads");
    drop(stdin);
    let output = toy.wait_with_output().expect("the toy ends");
    let printed = String::from_utf8(output.stdout).expect("text");
    assert_eq!(printed.lines().map(str::to_owned).collect::<Vec<_>>(), answers);
}

#[test]
fn toy_is_as_short_as_the_documentation_says() {
    let text =
        std::fs::read_to_string(root().join("conformance/adapters/toy/toy.py")).expect("the toy's adapter");
    assert!(text.lines().count() <= 150, "{} lines, expected 150 at most", text.lines().count());
}

#[test]
#[ignore = "needs the adapters, which have to be built: .ci/adapters"]
fn recovery_lets_a_deposed_leader_without_a_timer_send_heartbeats() {
    let text = "title: t\nclauses: kraft/liveness/2\nquorum: n1 n2 n3\npre-vote: on\njudge: invariants\n\
        expire n2; exchange n2 -- n3; expire n3\n\
        deliver vote n3 -> n1; deliver vote-answer n1 -> n3; deliver vote n3 -> n1; crash n1\n";
    let scenario = highwater_conformance::scenario::parse(text).expect("a scenario");
    for command in [tikv(), etcd()] {
        let mut adapter = start(&command);
        assert_eq!(play(&scenario, &mut adapter, 1).verdict, Verdict::Pass, "{command}");
    }
}
