//! `--target launch:FILE`, `highwater launch`, and adapters that only inject faults.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{command, contains, ends, piped, prints, scratch, text, utf8};

const REFERENCE: &str = include_str!("../../conformance/launch/reference.toml");

fn write(text: impl AsRef<[u8]>) -> (PathBuf, String) {
    let home = scratch("it's here");
    fs::write(home.join("mine.toml"), text).expect("a launch file");
    let target = format!("launch:{}/mine.toml", utf8(&home));
    (home, target)
}

/// The single error message that a launch file produces.
fn refusal(text: &str) -> String {
    let output = ends(2, &["conformance", "--target", &write(text).1]);
    assert_eq!(output.matches("highwater: ").count(), 1, "{output}");
    output
}

pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_so() {
        assert!(Instant::now() < deadline, "in vain waited until {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The process ids recorded in the file `pids`.
fn pids(home: &Path) -> Vec<String> {
    fs::read_to_string(home.join("pids")).unwrap_or_default().lines().map(str::to_owned).collect()
}

fn runs(pid: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

#[test]
fn product_that_does_not_start_is_one_message_with_cause_last_lines_and_cure() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("its address").port();
    let fixed = format!("command = 'sleep 600'\nfixed_ports = {{ client = {port} }}");
    let cases: [(&str, &[&str]); 10] = [
        ("command = './brokre'", &["(exit status: 127)", "| /bin/sh", "not found", "Check node.command in"]),
        ("command = ['./brokre']", &["n1 cannot run ./brokre in", "No such file", "Check node.command"]),
        (
            "command = 'echo no such flag >&2; exit 3'",
            &["n1 exited unexpectedly (exit status: 3)", "| no such flag"],
        ),
        ("command = 'echo Address already in use; exit 1'", &["A port is in use", "{{port.NAME}}"]),
        (
            "command = 'echo ERROR address in use; seq 999; exit 1'",
            &["| ERROR address", "| 999", "A port is in use"],
        ),
        ("command = 'true'", &["must keep running"]),
        (
            "command = 'true'\nsetup = 'echo no disk; false'",
            &["n1 failed in `setup`", "| no disk", "node.setup"],
        ),
        (
            "command = 'true'\nsetup = 'sleep 600'\nready_timeout = '50ms'",
            &["did not finish `setup` within 50ms"],
        ),
        (
            "command = 'true'\n[[services]]\nname = 'store'\ncommand = 'echo full; exit 1'",
            &["the service store exited unexpectedly", "| full", "services.store.command"],
        ),
        (&fixed, &[&format!("port {port} of n1 is in use"), "node.fixed_ports.client"]),
    ];
    for (node, output) in cases {
        contains(&refusal(&format!("nodes = 1\n[node]\n{node}")), output);
    }
    prints(2, "conformance --target launch:/nowhere.toml", &["/nowhere.toml", "No such file"]);
}

#[test]
fn node_that_never_gets_ready_is_reported_and_ended() {
    let (home, target) =
        write("[node]\ncommand = 'sleep 600 & echo $! >> pids; wait'\nready_timeout = '500ms'");
    let output = ends(2, &["conformance", "--target", &target]);
    contains(
        &output,
        &["n1 is not ready after 500ms: nothing listens on", "{{port.client}}", "raise node.ready_timeout"],
    );
    assert!(!pids(&home).iter().any(|pid| runs(pid)));
}

#[test]
fn nothing_is_left_when_the_suite_is_killed() {
    let daemon = "command = 'setsid sleep 600 & echo $! >> pids'";
    let service =
        "name = 'store'\ncommand = 'sleep 600 & echo $! >> pids; echo up; wait'\nready = { log = 'up' }";
    let (home, target) = write(format!("[node]\n{daemon}\n[[services]]\n{service}"));
    let temporary = scratch("tmp");
    let mut suite = command(&["conformance", "--target", &target]);
    let mut suite = suite.env("TMPDIR", &temporary).stdout(Stdio::null()).spawn().expect("it starts");
    until("the service and three nodes run", || pids(&home).len() == 4);
    assert!(pids(&home).iter().all(|pid| runs(pid)));
    suite.kill().expect("it is killed");
    suite.wait().expect("its end");
    until("they have ended", || !pids(&home).iter().any(|pid| runs(pid)));
    until("their files are gone", || fs::read_dir(&temporary).expect("a directory").next().is_none());
}

#[test]
fn adapter_that_hangs_and_its_daemon_end_when_the_suite_is_killed() {
    let home = scratch("adapter");
    let target = "exec:setsid sleep 600 & echo $! >> pids; echo $$ >> pids; exec sleep 600";
    let mut suite =
        command(&["conformance", "--target", target]).current_dir(&home).spawn().expect("it starts");
    until("both run", || pids(&home).len() == 2);
    suite.kill().expect("it is killed");
    suite.wait().expect("its end");
    until("they have ended", || !pids(&home).iter().any(|pid| runs(pid)));
}

#[test]
fn file_saved_as_utf16_with_a_daemon_passes_a_case() {
    let plain = r#"command = ["{{program}}", "broker", "{{dir}}/server.properties"]"#;
    assert!(REFERENCE.contains(plain));
    let daemon = "command = 'setsid {{program}} broker {{dir}}/server.properties & echo $! >> pids'";
    let text = format!("\u{feff}nodes = 1\n{}", REFERENCE.replace(plain, daemon)).replace('\n', "\r\n");
    let (home, target) = write(text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    let output = ends(0, &["conformance", "--target", &target, "RQ-05", "IC-01"]);
    contains(&output, &["1 pass", "1 skip", "has nodes = [1]"]);
    assert!(!pids(&home).is_empty() && !pids(&home).iter().any(|pid| runs(pid)));
}

/// Plays two cases on a lone broker with these lines added to its `setup`, and returns the output and the most
/// clusters that existed at once.
fn two_cases(head: &str, setup: &str, data: &str) -> (String, usize) {
    let counted = format!("setup = '''\nls $TMPDIR | grep -c hw-nodes >> counts\n{setup}\n");
    let text = REFERENCE.replace("setup = '''\n", &counted).replace("log.dirs={{data}}", data);
    let (home, target) = write(format!("nodes = 1\n{head}\n{text}"));
    let mut suite = command(&["conformance", "--target", &target, "--threads", "2", "RQ-07", "RQ-14"]);
    let output = text_of(suite.env("TMPDIR", scratch("tmp")));
    contains(&output, &["2 pass: holds"]);
    let counts = fs::read_to_string(home.join("counts")).expect("the counts");
    (output, counts.lines().map(|count| count.parse().expect("a number")).max().expect("a cluster"))
}

fn text_of(command: &mut std::process::Command) -> String {
    text(&command.output().expect("it runs"))
}

#[test]
fn clusters_run_at_once_unless_they_would_share_something() {
    let own = "log.dirs={{data}}";
    let (output, most) = two_cases("", "", own);
    assert!(most == 2 && !output.contains("at a time"), "{most}: {output}");
    assert_eq!(two_cases("at_once = 1", "", own).1, 1);

    let (output, most) = two_cases("", "rm -rf fixed", "log.dirs={{here}}/fixed");
    contains(&output, &["one cluster at a time: n1 writes to", "/fixed/", "set at_once"]);
    assert_eq!(most, 1);

    // A name that only one cluster can have, as of a container.
    let named = "if [ -e name ]; then echo the name is taken; exit 1; fi; ln -sfn {{dir}} name";
    contains(
        &two_cases("", named, own).0,
        &["one cluster at a time: beside another cluster, n1 failed in `setup`"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_error_code_is_named_in_place_of_a_missing_offset() {
    let (home, target) = write(REFERENCE);
    let scenario = home.join("no-replica.scenario");
    // After a fault the suite no longer tests whether a node reports its offsets.
    let steps = "pause n2; resume n2\ncreate t on n1\nexpect t high-watermark 0 at n2";
    fs::write(&scenario, format!("title: t\ncluster: n1 n2\nwithin: 5s\n{steps}\n")).expect("a scenario");
    let output = text_of(&mut command(&["replay", utf8(&scenario), "--target", &target]));
    contains(&output, &["n2, which responds to Fetch with NOT_LEADER_OR_FOLLOWER"]);
}

/// A `highwater launch` process and its responses.
pub(crate) struct Launcher(Child, BufReader<ChildStdout>);

impl Launcher {
    pub(crate) fn start(text: &str, flags: &[&str]) -> Self {
        let (home, _) = write(text);
        let mut child = piped(command(&["launch", utf8(&home.join("mine.toml"))]).args(flags));
        let answers = BufReader::new(child.stdout.take().expect("a pipe"));
        Self(child, answers)
    }

    pub(crate) fn answer(&mut self) -> Value {
        let mut line = String::new();
        self.1.read_line(&mut line).expect("a line");
        serde_json::from_str(&line).expect("JSON")
    }

    pub(crate) fn order(&mut self, line: &str) -> Value {
        writeln!(self.0.stdin.as_ref().expect("a pipe"), "{line}").expect("it reads");
        self.answer()
    }
}

#[test]
fn launched_broker_serves_with_its_settings_until_the_input_closes() {
    let mut launcher = Launcher::start(REFERENCE, &["--nodes", "1", "--override", "num.partitions=7"]);
    let node = launcher.answer()["nodes"][0].take();
    TcpStream::connect(node["address"].as_str().expect("an address")).expect("it listens");
    let directory = Path::new(node["directory"].as_str().expect("a directory"));
    contains(
        &fs::read_to_string(directory.join("server.properties")).expect("a file"),
        &["num.partitions=7"],
    );
    assert!(runs(&node["pid"].to_string()));
    assert!(launcher.0.wait().expect("its end").success());
    assert!(!runs(&node["pid"].to_string()) && !directory.exists());
}

#[test]
fn launched_nodes_obey_commands_and_end_when_the_launcher_is_killed() {
    let mut launcher = Launcher::start("[node]\ncommand = ['sleep', '600']", &["--down"]);
    let pids = |answer: Value| [0, 1, 2].map(|node| answer["nodes"][node]["pid"].to_string());
    assert_eq!(pids(launcher.answer()), ["null"; 3]);
    let [first, second, _] = pids(launcher.order("start n1 n2"));
    assert_eq!(pids(launcher.order("kill n1")), ["null", &second, "null"]);
    assert!(!runs(&first) && runs(&second));
    for (line, error) in [
        ("kil n2", "expected start, kill"),
        ("kill", "found no node"),
        ("kill n2 n4", "expected a node: n1 to n3"),
        ("kill n1", "n1 is not running"),
        ("start n2", "n2 runs already"),
        ("cut n1 n2", "links cannot be cut"),
    ] {
        contains(&launcher.order(line)["error"].to_string(), &[error]);
    }
    assert!(runs(&second));
    launcher.0.kill().expect("it is killed");
    launcher.0.wait().expect("its end");
    until("the node has ended", || !runs(&second));
}

#[test]
fn launched_node_that_dies_ends_the_launcher_with_its_last_lines() {
    let mut launcher = Launcher::start("[node]\ncommand = 'echo no disk; exit 3'", &["--down"]);
    launcher.answer();
    launcher.order("start n1");
    let _open = launcher.0.stdin.take();
    let output = launcher.0.wait_with_output().expect("its end");
    assert_eq!(output.status.code(), Some(1));
    contains(&text(&output), &["n1 exited unexpectedly", "| no disk"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_cut_that_would_leak_is_skipped_with_the_port() {
    let leaking = REFERENCE.replace("{{advertised.controller}}", "{{port.controller}}");
    let (_, target) = write(leaking.replace("\"namespaces\", ", ""));
    let output = text(&command(&["conformance", "--target", &target, "IC-04"]).output().expect("it runs"));
    contains(&output, &["1 skip", "bypassing the proxies", "{{advertised.controller}}"]);
}

/// The report of a workload on three nodes, which must hold.
fn workload_with(launch: &str) -> String {
    let options = ["--nodes=3", "--threads=1", "--workload-time=1s", "--sequence=failover"];
    ends(0, &[&["conformance", "--target", &write(launch).1, "workload"], &options[..]].concat())
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_fetches_that_bypass_the_proxies_are_not_reported_as_missing() {
    let list = "[lists.direct]\neach = '{{node.id}}@{{host}}:{{port.controller}}'\n[node]";
    let setup = "[ {{id}} != 3 ] || sed -i 's/voters=.*/voters={{list.direct}}/' {{dir}}/server.properties\n{{program}} storage";
    let output = workload_with(&REFERENCE.replace("[node]", list).replace("{{program}} storage", setup));
    contains(&output, &["left out: counts of votes and fetches between the nodes (n3 reaches n"]);
}

/// `follower-pace` fails it unless its rule matches a topic whose name no proxy has seen.
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_quorum_without_proxies_holds() {
    let output = workload_with(&REFERENCE.replace("{{advertised.controller}}", "{{port.controller}}"));
    contains(&output, &["at {{port.controller}}, bypassing the proxies"]);
}

#[test]
fn cluster_that_does_not_start_names_its_drawn_ids() {
    let (_, target) = write(
        REFERENCE.replace("{{program}} storage", "[ {{node.id}} != 0 ] || exit 3\n{{program}} storage"),
    );
    let output = ends(3, &["conformance", "--target", &target, "workload", "--nodes=3", "--threads=1"]);
    contains(&output, &["it starts with node ids from 1, and twice did not with n1=0 n2=1 n3=2"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_cluster_that_does_not_form_with_its_drawn_ids_fails_unless_the_file_has_other_ids() {
    // The node with the id 0 runs, and never listens.
    let file = REFERENCE.replace("120s", "30s").replace(
        r#"["{{program}}", "broker", "{{dir}}/server.properties"]"#,
        "'[ {{node.id}} != 0 ] || exec sleep 600; exec {{program}} broker {{dir}}/server.properties'",
    );
    let run = |code, file: String| {
        let (home, target) = write(file);
        let flags = ["--nodes=2", "--threads=1", "--histories", utf8(&home)];
        ends(code, &[&["conformance", "--target", &target, "workload"], &flags[..]].concat())
    };
    contains(&run(1, file.clone()), &["clients/recovery/7", "although its nodes run", "n1=0 n2=1"]);
    contains(&run(3, file.replace("[node]", "[node]\nenv.NUMBER = '{{id}}'")), &["must be {{node.id}}"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_adapter_that_only_injects_faults_passes_a_case_of_failover() {
    let (root, highwater) = (env!("CARGO_MANIFEST_DIR"), env!("CARGO_BIN_EXE_highwater"));
    let adapter = format!("'{root}/conformance/launch/faults_only.py' '{highwater}'");
    contains(
        &ends(0, &["adapter", "check", &adapter]),
        &["\"do\":\"brokers\"", "\"do\":\"kill\"", " 0 do not"],
    );
    contains(&ends(0, &["conformance", "--target", &format!("exec:{adapter}"), "IC-01"]), &["1 pass"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_lone_broker_gets_a_search_and_the_cases_that_need_no_other_node() {
    let (_, target) = write(format!("nodes = 1\n{REFERENCE}"));
    let output = ends(0, &["conformance", "--target", &target, "RQ-04", "search-clusters"]);
    contains(&output, &["played on one node", "8 schedules", "2 pass: holds"]);
}
