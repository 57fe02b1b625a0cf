//! The workloads on real servers, and `highwater history`.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::support::{command, contains, ends, fed, prints, scratch, text, utf8};

pub(crate) const REFERENCE: &str = include_str!("../../conformance/launch/reference.toml");
const COORDINATION: &str = include_str!("../../conformance/launch/coordination.toml");
pub(crate) const START: &str = r#"command = ["{{program}}", "broker", "{{dir}}/server.properties"]"#;
const LOST_RECORD: &str = include_str!("../formats/v8/histories/kafka.jsonl");

/// Runs the workload on one broker that `script` starts, in `home`. The only faults are kills.
fn run_on_one_broker(home: &Path, script: &str, flags: &[&str]) -> Output {
    assert!(REFERENCE.contains(START));
    let file = REFERENCE.replace(START, &format!("command = '''{script}'''")).replace("power_loss", "#");
    fs::write(home.join("mine.toml"), format!("nodes = 1\nfaults = ['kill']\n{file}"))
        .expect("a launch file");
    let mut run = command(&[
        "conformance",
        "--target",
        "launch:mine.toml",
        "workload",
        "--threads",
        "1",
        "--workload-time",
        "1s",
    ]);
    run.args(flags).current_dir(home).output().expect("the command runs")
}

fn on_one_broker(code: i32, home: &Path, script: &str, flags: &[&str]) -> String {
    let output = run_on_one_broker(home, script, flags);
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    text(&output)
}

#[test]
fn broker_that_loses_records_in_a_kill_leaves_its_history_and_a_picture() {
    let home = scratch("home");
    let forgetful =
        "echo forgetting; rm -f {{data}}/plain-*/0*; exec {{program}} broker {{dir}}/server.properties";
    let printed = on_one_broker(1, &home, forgetful, &["--svg", "lost.svg"]);
    contains(&printed, &["kill n1", "Produce plain-", "isr/safety/3", "highwater-kafka-seed-1.cut.jsonl"]);
    contains(&printed, &["also violates clients/", "logs are in highwater-kafka-seed-1.logs"]);
    contains(&printed, &["left out: the rest of a cluster's checks", "--threads 1 workload-kafka"]);
    contains(&printed, &["the node ids in the messages and logs of seed 1: n1=0"]);
    let log = fs::read_to_string(home.join("highwater-kafka-seed-1.logs/n1.log")).expect("a log");
    assert!(log.matches("forgetting").count() > 1, "{log}");
    let picture = fs::read_to_string(home.join("lost.svg")).expect("a picture");
    roxmltree::Document::parse(&picture).expect("SVG");
    contains(&picture, &["is killed", "Produce"]);

    let found = printed.lines().find_map(|line| line.trim().strip_prefix("found")).expect("a finding").trim();
    let [whole, cut] =
        ["jsonl", "cut.jsonl"].map(|extension| home.join("highwater-kafka-seed-1").with_extension(extension));
    for history in [&whole, &cut] {
        contains(&ends(1, &["history", utf8(history)]), &[found]);
    }
    let lines = |path| fs::read_to_string(path).expect("a history").lines().count();
    assert!(10 * lines(&cut) < lines(&whole));
}

/// A broker that does this when it gets the drawn settings.
fn with_drawn_settings(script: &str) -> String {
    let file = "{{dir}}/server.properties";
    format!("if grep -q log.roll.ms {file}; then {script}; fi; exec {{{{program}}}} broker {file}")
}

const CRASH: &str = "echo out of bounds; ulimit -c 0; kill -ABRT $$";

#[test]
fn crash_at_the_first_start_is_a_violation() {
    let home = scratch("home");
    let printed = on_one_broker(1, &home, &with_drawn_settings(CRASH), &[]);
    contains(
        &printed,
        &["while the cluster first started, n1 exited", "| out of bounds", "clients/recovery/2"],
    );
    let history = fs::read_to_string(home.join("highwater-kafka-seed-1.jsonl")).expect("a history");
    contains(&history, &["seed 1, 1 nodes", "log.roll.ms="]);
    contains(&text(&fed(&mut command(&["history", "-"]), &history)), &["| out of bounds", "violated"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_workload_goes_on_without_the_settings_after_a_refusal_or_an_accepted_crash() {
    for (script, flags) in [("echo no log.roll.ms; exit 1", &[][..]), (CRASH, &["--except", "out of bounds"])]
    {
        let printed = on_one_broker(0, &scratch("home"), &with_drawn_settings(script), flags);
        contains(&printed, &["the drawn settings, with which"]);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_exit_after_another_violation_shows_its_last_lines() {
    let home = scratch("home");
    let script = "command = '''echo >> {{dir}}/starts; [ $(wc -l < {{dir}}/starts) -lt 4 ] || { echo worn out; exit 7; }
        rm -f {{data}}/plain-*/0*; exec {{program}} broker {{dir}}/server.properties'''";
    let file = REFERENCE.replace(START, script).replace("power_loss", "#");
    fs::write(home.join("mine.toml"), format!("faults = ['kill']\n{file}")).expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --nodes 1 --threads 1";
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    contains(&text(&output), &["also violates clients/recovery/2", "| worn out"]);
}

/// Our broker waits for a heartbeat's response for half of what it takes to be its session.
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_waits_too_long_on_a_stalled_connection_fails() {
    let home = scratch("home");
    let script = "command = '''[ {{process.roles}} = broker ] && echo broker.session.timeout.ms=12000 >> {{dir}}/server.properties
        exec {{program}} broker {{dir}}/server.properties'''";
    let file = REFERENCE.replace(START, script).replace("socket.timeout.ms=2000", "socket.timeout.ms=900000");
    fs::write(home.join("mine.toml"), file).expect("a launch file");
    let flags = "--dedicated-controllers --threads 1 --workload-time 1s --sequence stalled-connection";
    let line = format!("conformance --target launch:mine.toml workload {flags}");
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    contains(
        &text(&output),
        &["clients/recovery/12", "no response to a heartbeat", "its last fetch got no response"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_node_that_waits_for_ever_for_the_metadata_log_fails() {
    let home = scratch("home");
    let file =
        REFERENCE.replace("\n{{settings}}", "\ncontroller.quorum.request.timeout.ms=900000\n{{settings}}");
    // Without kills, the sequence comes first.
    fs::write(home.join("mine.toml"), format!("faults = ['cut']\n{}", file.replace("power_loss", "#")))
        .expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --threads 1 --workload-time 1s --sequence stalled-connection";
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    contains(&text(&output), &["clients/recovery/12", "to fetch the metadata log"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_failing_fast_ends_a_cluster_during_its_faults() {
    let home = scratch("home");
    let forgetful =
        "command = 'rm -f {{data}}/plain-*/0*; exec {{program}} broker {{dir}}/server.properties'";
    fs::write(home.join("mine.toml"), REFERENCE.replace(START, forgetful)).expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --nodes 1 --threads 1 --fail-fast";
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    contains(&text(&output), &["isr/safety/3", "violated"]);
    let history = fs::read_to_string(home.join("highwater-kafka-seed-1.jsonl")).expect("a history");
    assert!(history.contains(r#""kill""#) && !history.contains(r#""recovered""#));
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_exits_after_a_kill_is_reported_with_its_last_lines() {
    let home = scratch("home");
    let once = "mkdir {{dir}}/started 2> /dev/null || { echo my log is corrupt; exit 7; }; exec {{program}} broker {{dir}}/server.properties";
    contains(
        &on_one_broker(1, &home, once, &["--svg", "exit.svg"]),
        &["kill n1", "exit status: 7", "my log is corrupt", "clients/recovery/2"],
    );
    for file in ["highwater-kafka-seed-1.jsonl", "highwater-kafka-seed-1.cut.jsonl"] {
        let printed = ends(1, &["history", utf8(&home.join(file))]);
        contains(&printed, &["kill n1", "my log is corrupt", "clients/recovery/2"]);
    }
    let picture = fs::read_to_string(home.join("exit.svg")).expect("a picture");
    roxmltree::Document::parse(&picture).expect("SVG");
    contains(&picture, &["is killed", "violates clients/recovery/2"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_taken_port_excuses_only_the_exit_that_it_may_have_caused() {
    for (code, earlier, last) in [
        (3, "true", "echo Address already in use; exit 1"),
        (1, "true", "echo Address already in use; exit 139"),
        (1, "echo Address already in use", "exit 1"),
    ] {
        let script = format!(
            "mkdir {{{{dir}}}}/started 2> /dev/null || {{ {last}; }}; {earlier}; \
            exec {{{{program}}}} broker {{{{dir}}}}/server.properties > /dev/null 2>&1"
        );
        contains(&on_one_broker(code, &scratch("home"), &script, &[]), &["exited unexpectedly"]);
    }
}

/// It does so only before its other work. Otherwise a kill at another change could find the file empty by chance.
#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn broker_that_rewrites_a_file_in_place_is_killed_while_it_is_empty() {
    let home = scratch("home");
    let script =
        "command = '''cd {{data}}; [ ! -e state ] || [ -s state ] || { echo my state is empty; exit 7; }
        sleep 0.3; echo sound > state; exec {{program}} broker {{dir}}/server.properties'''";
    let file = REFERENCE.replace(START, script).replace("power_loss", "#");
    fs::write(home.join("mine.toml"), file).expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --nodes 1 --threads 1 --sequence crash-points --fail-fast";
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    contains(&text(&output), &["created or emptied data/state", "my state is empty", "clients/recovery/2"]);
}

/// A broker discards a log at its start, unless `check` succeeds on `$log`. Returns the history.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn history_of_discarding_broker(check: &str) -> String {
    let home = scratch("home");
    let script = "command = '''cd {{data}}; sleep 0.2; for log in [!_]*/*.log; do
        [ ! -e $log ] || CHECK || rm -f ${log%/*}/0*; done
        exec {{program}} broker {{dir}}/server.properties'''";
    let file = REFERENCE.replace(START, &script.replace("CHECK", check)).replace("power_loss", "#");
    fs::write(home.join("mine.toml"), file).expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --nodes 1 --threads 1 --sequence read-errors --fail-fast";
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    contains(&text(&output), &["isr/safety/3"]);
    fs::read_to_string(home.join("highwater-kafka-seed-1.jsonl")).expect("a history")
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_discards_a_log_that_it_cannot_read_fails() {
    let history = history_of_discarding_broker("! true < $log || sha1sum $log > /dev/null");
    contains(&history, &["reads that failed", "beginning with data/"]);
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_discards_a_log_that_it_cannot_open_fails() {
    contains(&history_of_discarding_broker("true < $log"), &["opens that failed", "beginning with data/"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_hangs_after_a_kill_ends_the_run_and_is_not_left_running() {
    let home = scratch("home");
    let pid = home.join("pid");
    let hangs = format!(
        "mkdir {{{{dir}}}}/started 2> /dev/null || {{ echo $$ > '{}'; kill -STOP $$; }}; exec {{{{program}}}} broker {{{{dir}}}}/server.properties",
        pid.display()
    );
    let output = run_on_one_broker(&home, &hangs, &[]);
    // On an overloaded machine the wait gives no verdict.
    let verdict = if output.status.code() == Some(3) { "overloaded" } else { "clients/recovery/1" };
    assert!(matches!(output.status.code(), Some(1 | 3)), "{}", text(&output));
    contains(&text(&output), &["waited", verdict, "highwater-kafka-seed-1.jsonl"]);
    let pid = fs::read_to_string(pid).expect("a second start");
    assert!(!Path::new("/proc").join(pid.trim()).exists());
}

/// With this, no member can join a classic group.
const BROKEN_GROUPS: &str = "--override group.min.session.timeout.ms=900000";

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_accepted_wait_for_some_clients_leaves_the_last_reads_to_the_others() {
    let home = scratch("home");
    let script = format!(
        "mkdir {{{{dir}}}}/started 2> /dev/null || set -- {BROKEN_GROUPS}; rm -f {{{{data}}}}/idle-*/0*
        exec {{{{program}}}} broker {{{{dir}}}}/server.properties \"$@\""
    );
    let flags = ["--except", "clients/recovery/1", "--sequence", "outage"];
    contains(&on_one_broker(1, &home, &script, &flags), &["--except clients/recovery/1: "]);
    let history = fs::read_to_string(home.join("highwater-kafka-seed-1.jsonl")).expect("a history");
    assert!(history.contains(r#""recovered""#), "the last reads were left out");
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_never_serves_a_client_fails() {
    let script = format!("exec {{{{program}}}} broker {{{{dir}}}}/server.properties {BROKEN_GROUPS}");
    let printed = on_one_broker(1, &scratch("home"), &script, &[]);
    contains(&printed, &["clients/recovery/7", "never served", "INVALID_SESSION_TIMEOUT"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_differs_from_zookeeper_harmlessly_holds() {
    let home = scratch("home");
    fs::write(home.join("unlike.py"), include_str!("../zookeeper/unlike.py")).expect("a proxy");
    let both = "command = '''python3 unlike.py {{host}} {{port.client}} {{port.own}} &
        exec {{program}} coordination {{dir}}/zoo.cfg'''";
    let file = COORDINATION
        .replace("clientPort={{port.client}}", "clientPort={{port.own}}")
        .replace(r#"ports = ["client","#, r#"ports = ["client", "own","#)
        .replace(r#"command = ["{{program}}", "coordination", "{{dir}}/zoo.cfg"]"#, both)
        .replace("power_loss", "#")
        .replace("transient_disk_errors", "#");
    let run = |top: &str, file: &str| {
        fs::write(home.join("mine.toml"), format!("{top}\nfaults = ['kill', 'pause', 'cut']\n{file}"))
            .expect("a launch file");
        let line = "conformance --target launch:mine.toml ZB-01 workload --threads 1 --workload-time 10s";
        text(&command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs"))
    };
    let impatient = file.replace("[node]", "[node]\nready_timeout = '15s'");
    contains(&run("", &impatient), &["add `srvr = false` to mine.toml"]);
    let printed = run("srvr = false", &file);
    contains(&printed, &["need `srvr`", "aiming faults at the leader", "1 pass, 1 skip"]);
    contains(&printed, &["ACLs (auth: Unimplemented)", "the zxids of rejected writes"]);
}

#[test]
fn flags_of_the_workload_need_it_and_a_target_that_has_one() {
    prints(
        2,
        "conformance --target model KH --workload-time 1m",
        &["--workload-time: no workload is selected"],
    );
    for (flag, value) in [("--nodes", "3"), ("--sequence", "outage"), ("--except-sequence", "outage")] {
        let line = format!("conformance --target kafka:127.0.0.1:1 workload {flag} {value}");
        prints(2, &line, &[&format!("{flag}: the suite does not start servers")]);
    }
    prints(
        3,
        "conformance --target model workload",
        &["skip", "servers that the suite's clients can connect to"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_sequence_that_injects_no_fault_is_not_played() {
    let file = scratch("home").join("mine.toml");
    let settings = COORDINATION.replace("power_loss", "#").replace("transient_disk_errors", "#");
    fs::write(&file, format!("nodes = 1\nfaults = []\n{settings}")).expect("a launch file");
    let flags = "--threads 1 --workload-time 1s --sequence failover";
    let line = format!("conformance --target launch:{} workload {flags}", utf8(&file));
    prints(3, &line, &["--sequence failover was not played", "can be killed"]);
}

/// No other server can replace what it loses, and with this seed each stop is a power loss.
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_lone_coordination_server_holds_with_power_losses_and_damaged_files() {
    let line = "conformance --target coordination-tcp workload --nodes 1 --threads 1 --workload-time 1s";
    let report = prints(0, line, &["holds"]);
    assert!(!report.contains("damaged-"), "a damaged file was left out:\n{report}");
}

#[test]
fn misspelt_sequence_is_refused_with_the_names() {
    prints(2, "conformance --target model workload --sequence outages", &["'outage'", "pending-shrink"]);
}

#[test]
fn history_gives_one_verdict_however_it_was_saved() {
    let (home, (first, rest)) = (scratch("home"), LOST_RECORD.split_once('\n').expect("lines"));
    let reversed = rest.lines().rev().map(|line| format!("{first}\n\n  {line}\n")).collect::<String>();
    let utf16 =
        "\u{feff}".encode_utf16().chain(LOST_RECORD.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let saved = [
        LOST_RECORD.into(),
        format!("\u{feff}{}", LOST_RECORD.replace('\n', "\r\n")).into_bytes(),
        reversed.into_bytes(),
        utf16,
    ];
    let verdicts = saved.map(|bytes: Vec<u8>| {
        fs::write(home.join("h.jsonl"), bytes).expect("a history");
        ends(1, &["history", utf8(&home.join("h.jsonl"))])
    });
    contains(&verdicts[0], &["acknowledged", "isr/safety/3", "operations: violated"]);
    assert!(verdicts.iter().all(|verdict| *verdict == verdicts[0]), "{verdicts:#?}");
}

#[test]
fn stored_history_with_transactions_holds_unless_its_commit_is_an_abort() {
    let stored = include_str!("../formats/v9/histories/kafka.jsonl");
    let aborted = stored.replace("commit-txn", "abort-txn");
    for (input, message) in [(stored, "16 operations: holds"), (&aborted, "transactions/safety/1")] {
        contains(&text(&fed(&mut command(&["history", "-"]), input)), &[message]);
    }
}

#[test]
fn stored_histories_with_faults_of_disks_are_read() {
    for (stored, action) in [
        (include_str!("../formats/v12/histories/zookeeper.jsonl"), "stall"),
        (include_str!("../formats/v13/histories/zookeeper.jsonl"), "disk-error"),
    ] {
        contains(stored, &[&format!(r#""action":"{action}""#)]);
        contains(&text(&fed(&mut command(&["history", "-"]), stored)), &["holds"]);
    }
}

#[test]
fn stored_history_repeats_its_violation_and_draws_it_as_text() {
    let (stored, home) = (include_str!("../formats/v14/histories/zookeeper.jsonl"), scratch("home"));
    let marked = stored.replace("required-identity", "<b>&").replace("responses/7", "responses/<7>");
    let output = fed(command(&["history", "-", "--svg", "stated.svg"]).current_dir(&home), &marked);
    assert_eq!(output.status.code(), Some(1));
    contains(
        &text(&output),
        &["kill n1", "the script <b>&", "the file states this", "8 operations: violated"],
    );
    let picture = fs::read_to_string(home.join("stated.svg")).expect("a picture");
    roxmltree::Document::parse(&picture).expect("SVG");
    contains(&picture, &["&lt;b&gt;&amp;"]);
}

#[test]
fn history_tells_stated_violations_from_those_that_it_finds() {
    let history = r#"{"history":"kafka"}
{"client":"p","start":1,"end":2,"outcome":"ok","op":"produce","topic":"t","partition":0,"records":[{"value":"a"}],"offset":0}
{"client":"p","start":3,"end":4,"outcome":"ok","op":"produce","topic":"t","partition":0,"records":[{"value":"b"}],"offset":0}
{"op":"violation","start":5,"clause":"clients/recovery/2","found":"n1 exited","expected":"no exit"}"#;
    let run = |flags: &[&str]| text(&fed(&mut command(&[&["history", "-"], flags].concat()), history));
    contains(&run(&[]), &["also clients/recovery/2, as the file states: n1 exited"]);
    let report: serde_json::Value = serde_json::from_str(&run(&["--json", "-"])).expect("JSON");
    let stated = report["anomalies"].as_array().expect("a list").iter().map(|it| it["stated"].as_bool());
    let mut stated = Vec::from_iter(stated);
    stated.dedup();
    assert_eq!(stated, [None, Some(true)]);
}

#[test]
fn history_that_is_empty_or_cut_off_does_not_pass() {
    for (input, code, message) in [
        ("", 2, "found no lines"),
        ("{\"history\":\"kafka\"}", 3, "no operation succeeded"),
        ("{\"history\":\"kafka\"}\n{\"op\":\"fetch\",", 2, "line 2: "),
    ] {
        let output = fed(&mut command(&["history", "-"]), input);
        assert_eq!(output.status.code(), Some(code), "{input}");
        contains(&text(&output), &[message]);
    }
}

/// The report of a run that fails on one coordination server, whose zoo.cfg `sed` has edited.
fn on_one_server(edits: &str, flags: &str) -> String {
    after_script(&"sed -i 'EDITS' {{dir}}/zoo.cfg".replace("EDITS", edits), flags)
}

/// Likewise, with a script that runs before each start.
fn after_script(script: &str, flags: &str) -> String {
    let home = scratch("home");
    let deaf =
        "command = '''SCRIPT; exec {{program}} coordination {{dir}}/zoo.cfg'''".replace("SCRIPT", script);
    let lines = COORDINATION.lines().map(|line| if line.starts_with("command =") { &deaf } else { line });
    fs::write(home.join("mine.toml"), format!("nodes = 1\n{}", lines.collect::<Vec<_>>().join("\n")))
        .expect("a launch file");
    let line =
        format!("conformance --target launch:mine.toml workload --threads 1 --workload-time 1s {flags}");
    let output = command(&line.split(' ').collect::<Vec<_>>()).current_dir(&home).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    text(&output)
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_accepted_failure_of_a_script_does_not_hide_another() {
    let printed = on_one_server("/superDigest/d; /extendedTypes/d", "--except clients/responses/6");
    contains(&printed, &["clients/responses/7", "the script identities", "the superuser"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_history_has_the_messages_of_servers_that_forget_their_epochs() {
    let home = scratch("home");
    let forgetful = "command = 'rm -rf {{data}}/version-2 {{data}}/transactions/*; exec {{program}} coordination {{dir}}/zoo.cfg'";
    let lines = COORDINATION.lines().map(|line| if line.starts_with("command =") { forgetful } else { line });
    fs::write(home.join("mine.toml"), Vec::from_iter(lines).join("\n")).expect("a launch file");
    let flags = "--nodes 3 --threads 1 --workload-time 5s --sequence outage --fail-fast";
    let line = format!("conformance --target launch:mine.toml workload {flags}");
    command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
    let history = fs::read_to_string(home.join("highwater-zookeeper-seed-1.jsonl")).expect("a history");
    let stated = history.lines().filter(|line| !line.contains(r#""client":"#)).collect::<Vec<_>>().join("\n");
    let printed = text(&fed(&mut command(&["history", "-"]), &stated));
    contains(&printed, &["zab/log/1", "kill n", " → n", ": FOLLOWERINFO "]);
    contains(&history, &["node ids n1=127 n2=128 n3=129"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_enforces_no_authentication_fails() {
    let printed = on_one_server("/enforce.auth/d", "--seed 1");
    contains(
        &printed,
        &["clients/responses/7", "the script required-identity", "a client without an identity"],
    );
    contains(&printed, &["→ n1: create path=\"/script-required-identity-", ": create response path="]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_lets_everyone_pass_its_acls_fails() {
    let script = "sed -i 's/^super.users=.*/&;User:ANONYMOUS/' {{dir}}/server.properties
        exec {{program}} broker {{dir}}/server.properties";
    let printed = on_one_broker(1, &scratch("home"), script, &["--fail-fast"]);
    contains(&printed, &["clients/responses/10", "AUTHORIZATION_FAILED"]);
    contains(&printed, &[" → n1: ", "n1 → script-"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_refuses_an_authorizer_holds() {
    let script = "grep -q ^authorizer {{dir}}/server.properties && exit 2
        exec {{program}} broker {{dir}}/server.properties";
    let printed = on_one_broker(0, &scratch("home"), script, &[]);
    contains(&printed, &["n1 exits when it is given authorizer.class.name"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_crashes_with_an_authorizer_fails() {
    let script = "grep -q ^authorizer {{dir}}/server.properties && ulimit -c 0 && kill -ABRT $$
        exec {{program}} broker {{dir}}/server.properties";
    let printed = on_one_broker(1, &scratch("home"), script, &[]);
    contains(&printed, &["clients/recovery/2", "exited unexpectedly"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_takes_no_snapshots_fails() {
    let printed = on_one_server("s/^snapCount=.*/snapCount=99999999/; /snapSizeLimit/d", "--seed 2");
    contains(&printed, &["coordination/snapshot/3", "n1 has 0 after"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_purges_nothing_fails() {
    let printed = on_one_server("/purgeInterval/d", "--seed 4");
    contains(&printed, &["coordination/snapshot/4", "it still has"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_takes_damage_for_the_end_of_its_log_fails() {
    let truncate = "grep -rabo log-value-41 {{data}} | while IFS=: read file at _; do
        truncate -s $at $file; rm {{data}}/version-2/flushed; done";
    let printed = after_script(truncate, "--seed 1");
    contains(&printed, &["clients/recovery/10", "with a flipped bit in its log, n1 returns NoNode"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_broker_that_differs_from_a_recording_fails_at_that_step() {
    let lenient =
        "exec {{program}} broker {{dir}}/server.properties --override offset.metadata.max.bytes=9000";
    let home = scratch("home");
    let printed = on_one_broker(1, &home, lenient, &[]);
    let line = printed.lines().find(|line| line.contains("the script recorded-")).expect(&printed);
    contains(line, &["ErrorCode of", "of sequence", "NONE instead of OFFSET_METADATA_TOO_LARGE"]);
    let history = fs::read_to_string(home.join("highwater-kafka-seed-1.jsonl")).expect("a history");
    let stated = history.lines().find(|line| line.contains("the script recorded-")).expect("a violation");
    contains(stated, &["OffsetCommit v", "CommittedMetadata=", "OffsetCommit response"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_launch_file_that_offers_less_raises_no_alarm() {
    let deaf = r#"stop_signal = "QUIT"
command = "trap '' QUIT; exec {{program}} broker {{dir}}/server.properties""#;
    let files = [
        (format!("faults = ['kill']\n{REFERENCE}"), "nodes that stop cleanly"),
        (REFERENCE.replace(START, deaf), "nodes that stop cleanly"),
        (REFERENCE.replace("{{settings}}", ""), "does not pass"),
    ];
    for (file, left_out) in files {
        let home = scratch("home");
        fs::write(home.join("mine.toml"), file).expect("a launch file");
        let line = "conformance --target launch:mine.toml workload --nodes 1 --threads 1 --workload-time 1s";
        let output = command(&Vec::from_iter(line.split(' '))).current_dir(&home).output().expect("it runs");
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
        contains(&text(&output), &[left_out]);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_cluster_that_elects_a_lagging_replica_fails_a_script() {
    let home = scratch("home");
    let unclean = REFERENCE.replace("{{settings}}", "{{settings}}\nunclean.leader.election.enable=true");
    fs::write(home.join("mine.toml"), format!("faults = ['cut']\n{unclean}")).expect("a launch file");
    let line = "conformance --target launch:mine.toml workload --threads 1 --workload-time 1s";
    let output = command(&line.split(' ').collect::<Vec<_>>()).current_dir(&home).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    contains(&text(&output), &["clients/responses/9", "lagging-replica, while a node is cut off"]);
    contains(&text(&output), &["left out: the restart during the scripts"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_counterexample_of_zab_plays_on_real_servers_without_its_flushes() {
    let scenario = scratch("home").join("C08.scenario");
    ends(1, &["check", "zab", "--flaw", "C08", "--scenario", utf8(&scenario)]);
    let printed = ends(0, &["replay", utf8(&scenario), "--target", "coordination-tcp"]);
    contains(&printed, &["1 pass", "the flushes of real servers cannot be held"]);
}
