//! Files written by earlier versions open without loss. `tests/formats/README.md` lists the samples.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use highwater_cluster::layout::Layout;
use serde_json::Value;
use tempfile::TempDir;

/// A copy of a sample, used as the working directory for commands.
struct Sample(TempDir);

struct Server {
    process: Child,
    address: String,
}

impl Sample {
    fn copy(name: &str) -> Self {
        Self::of_version(1, name)
    }

    fn of_version(version: u32, name: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let source = format!("{}/tests/formats/v{version}/{name}/.", env!("CARGO_MANIFEST_DIR"));
        assert!(Command::new("cp").args(["-R", &source]).arg(directory.path()).status().unwrap().success());
        Self(directory)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
        command.args(line.split_whitespace()).current_dir(self.0.path());
        command
    }

    /// Runs a command that must exit with this code, and returns its standard output.
    fn run(&self, code: i32, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
        out.into_owned()
    }

    fn serve(&self, line: &str) -> Server {
        let mut command = self.command(&format!("{line} --until-end-of-input --log-level error"));
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut server = Server { process, address: String::new() };
        let mut ready = String::new();
        BufReader::new(server.process.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
        let address = ready.split([' ', '/']).find(|word| word.starts_with("127.0.0.1:"));
        server.address = address.unwrap_or_else(|| panic!("{line} did not start: {ready}")).to_owned();
        server
    }

    fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).unwrap();
    }
}

/// Reads back what `fill` in `write.sh` stored.
fn assert_filled(sample: &Sample, broker: &Server) {
    let tool = |line: &str| sample.run(0, &format!("{line} --bootstrap-server {}", broker.address));
    let consume = "consume --topic orders --from-beginning --timeout-ms 120000";
    let fields = "--property print.offset=true --property print.headers=true --property print.key=true";
    let records: String = (0..12).map(|n| format!("Offset:{n}\th:{n}\tkey{n}\tvalue{n}\n")).collect();
    assert_eq!(tool(&format!("{consume} --max-messages 12 {fields}")), records);
    assert_eq!(tool(&format!("{consume} --max-messages 1 --group readers")), "value5\n");
    assert_eq!(tool("topics --list"), "__consumer_offsets\norders\n");
    let settings = tool("configs --describe --topic orders");
    assert!(settings.contains(" retention.ms=-1 ") && settings.contains(" segment.bytes=400 "), "{settings}");
}

#[test]
fn kraft_node_opens_after_a_clean_stop() {
    let sample = Sample::copy("kraft");
    assert_filled(&sample, &sample.serve("broker server.properties"));
}

#[test]
fn kraft_node_opens_after_a_crash() {
    let sample = Sample::copy("kraft-crashed");
    assert_filled(&sample, &sample.serve("broker server.properties"));
}

#[test]
fn node_with_several_directories_opens() {
    let sample = Sample::of_version(2, "kraft");
    assert_filled(&sample, &sample.serve("broker server.properties"));
}

#[test]
fn node_with_a_compacted_topic_opens() {
    let sample = Sample::of_version(6, "compacted");
    let dump = sample.run(0, &format!("dump-log --files data/table-0/{:020}.log", 0));
    assert!(dump.contains("count: 0") && dump.contains("deleteHorizonMs: OptionalLong["), "{dump}");
    let broker = sample.serve("broker server.properties");
    let consume = "consume --topic table --from-beginning --timeout-ms 120000 --max-messages 5";
    let fields = "--property print.offset=true --property print.key=true";
    let records = sample.run(0, &format!("{consume} {fields} --bootstrap-server {}", broker.address));
    assert_eq!(
        records,
        "Offset:2\tc\t1\nOffset:5\ta\t3\nOffset:6\tb\tnull\nOffset:7\td\t1\nOffset:8\tz\t1\n"
    );
}

#[test]
fn node_with_transactions_and_a_consumer_group_opens() {
    let sample = Sample::of_version(9, "transactions");
    for (log, file, expected) in [
        ("ledger", "txnindex", "firstOffset: 2 lastOffset: 3 lastStableOffset: 4"),
        ("ledger", "log --deep-iteration", "endTxnMarker: ABORT"),
        ("__transaction_state", "log --transaction-log-decoder", r#"{"topic":"ledger","partitionIds":[0]}"#),
        ("__consumer_offsets", "log --offsets-decoder", r#""subscribedTopicNames":["ledger"]"#),
    ] {
        let dump = sample.run(0, &format!("dump-log --files data/{log}-0/{:020}.{file}", 0));
        assert!(dump.contains(expected) && !dump.contains("Error at"), "{dump}");
    }
    let broker = sample.serve("broker server.properties");
    let tool = |line: &str| sample.run(0, &format!("{line} --bootstrap-server {}", broker.address));
    // The last record comes after the open transaction, which has long timed out.
    let consume = "consume --topic ledger --from-beginning --timeout-ms 120000 --max-messages 3";
    assert_eq!(tool(&format!("{consume} --isolation-level read_committed")), "first\nsecond\nplain\n");
    assert!(tool("groups --list --type consumer").contains("readers"));
    let offsets = tool("groups --describe --group readers").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(offsets.contains("readers ledger 0 5 "), "{offsets}");
}

#[test]
fn node_with_acls_and_quotas_opens() {
    let sample = Sample::of_version(10, "acls");
    let broker = sample.serve("broker server.properties");
    let tool = |code, line: &str| sample.run(code, &format!("{line} --bootstrap-server {}", broker.address));
    tool(1, "configs --describe --topic kept-secret");
    tool(0, "configs --describe --topic removed-secret");
    let quotas = tool(0, "configs --describe --entity-type users --entity-type clients");
    assert_eq!(
        quotas,
        "Quota configs for user-principal 'kept', the default client-id are producer_byte_rate=1024.0\n"
    );
}

#[test]
fn node_with_scram_credentials_opens() {
    let sample = Sample::of_version(10, "scram");
    let broker = sample.serve("broker server.properties");
    let line = "configs --describe --entity-type users --command-config client.properties --bootstrap-server";
    let users = sample.run(0, &format!("{line} {}", broker.address));
    assert_eq!(
        users,
        "SCRAM credential configs for user-principal 'ann' are SCRAM-SHA-512=iterations=4096\n"
    );
}

#[test]
fn controller_finds_the_voters_in_its_snapshot_and_its_log() {
    let sample = Sample::of_version(4, "voters");
    let controller = sample.serve("broker two.properties --override listeners=CONTROLLER://127.0.0.1:0");
    let status =
        sample.run(0, &format!("quorum --bootstrap-controller {} describe --status", controller.address));
    let voters = status.lines().find(|line| line.starts_with("CurrentVoters")).unwrap();
    assert!(voters.contains(r#"[{"id": 2, "directoryId": ""#) && !voters.contains(r#""id": 1"#), "{status}");
}

#[test]
fn broker_on_zookeeper_opens() {
    let sample = Sample::copy("zookeeper-mode");
    let zookeeper = sample.serve("coordination zoo.cfg");
    let broker = format!("broker server.properties --override zookeeper.connect={}", zookeeper.address);
    assert_filled(&sample, &sample.serve(&broker));
}

/// A broker would rebuild an index or a producer snapshot that it cannot read; the tools do not.
#[test]
fn offline_tools_read_indexes_snapshots_and_metadata() {
    let sample = Sample::copy("kraft");
    for (suffix, entry, count) in [
        ("log", "isvalid: true", 3),
        ("index", "position: ", 2),
        ("timeindex", "timestamp: ", 2),
        ("snapshot", "producerId: ", 3),
    ] {
        let dump = sample.run(0, &format!("dump-log --files data/orders-0/{:020}.{suffix}", 6));
        assert_eq!(dump.lines().filter(|line| line.contains(entry)).count(), count, "{dump}");
    }
    assert_eq!(
        sample.run(0, "metadata --directory data ls /image/topics/byName"),
        "__consumer_offsets\norders\n"
    );
    assert!(sample.run(0, "storage info -c server.properties").contains("Zm9ybWF0LXNhbXBsZXMtMQ"));
}

#[test]
fn coordination_server_opens_its_snapshot_and_log() {
    let sample = Sample::copy("coordination");
    let server = sample.serve("coordination zoo.cfg");
    let zk = |line: &str| sample.run(0, &format!("zk --server {} --timeout 60s {line}", server.address));
    assert_eq!(zk("get /queue"), "second\n");
    assert_eq!(zk("ls /queue").matches("n-").count(), 19);
    for number in 1..20 {
        assert_eq!(zk(&format!("get /queue/n-{number:010}")), format!("value{number}\n"));
    }
    assert_eq!(zk("create -s /queue/n-"), "Created /queue/n-0000000020\n");
}

#[test]
fn search_resumes_from_its_checkpoint_to_the_same_result() {
    assert_resumes(
        &Sample::copy("search"),
        "check kraft --epochs 2 --records 1 --messages 1 --search safety",
    );
    assert_resumes(&Sample::of_version(11, "search"), "check zab --epochs 3 --search safety");
}

fn assert_resumes(sample: &Sample, search: &str) {
    let resumed = sample.run(0, &format!("{search} --checkpoint checkpoint --resume --json -"));
    let [resumed, whole] = [resumed, sample.text("report.json")].map(|text| text.parse::<Value>().unwrap());
    for field in ["verdict", "generated", "unique", "depth", "terminal"] {
        assert_eq!(resumed["runs"][0][field], whole["runs"][0][field], "{field}");
    }
}

#[test]
fn traces_of_brokers_are_admitted() {
    let verdict = Sample::of_version(3, "traces").run(0, "admit n1.jsonl n2.jsonl n3.jsonl");
    assert!(verdict.contains("admitted"), "{verdict}");
}

#[test]
fn scenario_traces_and_report_keep_their_verdicts() {
    let sample = Sample::copy("suite");
    sample.run(0, "replay found.scenario --target reference");
    sample.run(1, "replay found.scenario --target model --flaw A06");
    assert!(sample.run(0, "admit trace.json").starts_with("12 events"));
    assert!(sample.run(1, "admit flawed-trace.json").contains("event 13"));
    sample.run(0, "conformance --target reference KE-01 --with report.json --html page.html");
    assert!(sample.text("page.html").contains("KH-01"));
}

#[test]
fn simulation_replays_its_scenario() {
    let report = Sample::copy("simulation").run(0, "simulate --scenario scenario.json");
    assert!(report.contains("200 under faults"), "{report}");
}

/// Reads the layout without starting the cluster, because its fixed ports may be taken.
#[test]
fn cluster_layout_is_read_whole() {
    let sample = Sample::copy("cluster");
    let layout = Layout::load(sample.0.path()).unwrap().unwrap();
    assert_eq!(serde_json::to_value(layout).unwrap(), sample.text("cluster.json").parse::<Value>().unwrap());
}
