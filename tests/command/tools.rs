//! The console tools against a real node, with the options and spellings of Kafka's. `.ci/kafka-tools` compares
//! them with Kafka's own.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use highwater_ports::Reservations;

use crate::support::{command, contains, ends, fed, piped, prints, scratch, text, utf8};

/// A process that ends with the test.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    /// Waits for the next line of its output.
    pub(crate) fn line(&mut self) -> String {
        let mut line = String::new();
        BufReader::with_capacity(1, self.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        line
    }

    /// Sends SIGTERM, and returns whether it exits with success.
    pub(crate) fn stop(&mut self) -> bool {
        assert!(Command::new("kill").arg(self.0.id().to_string()).status().unwrap().success());
        self.0.wait().unwrap().success()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A broker that is its own controller. `home` has its `server.properties` and its `log`.
pub(crate) struct Node {
    pub(crate) server: String,
    controller: String,
    pub(crate) home: PathBuf,
    _process: Running,
    _ports: Reservations,
}

impl Node {
    /// `HOME` in `more` stands for the node's directory. Later lines win.
    pub(crate) fn start(cluster: &str, more: &str) -> Self {
        let (home, mut ports) = (scratch("node"), Reservations::default());
        let [server, controller] = [(); 2].map(|()| format!("127.0.0.1:{}", ports.any().unwrap()));
        let file = home.join("server.properties");
        let properties = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@{controller}\n\
             listeners=PLAINTEXT://{server},CONTROLLER://{controller}\ncontroller.listener.names=CONTROLLER\n\
             log.dirs=HOME/data\noffsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n\
             group.initial.rebalance.delay.ms=0\n{more}"
        );
        fs::write(&file, properties.replace("HOME", utf8(&home))).unwrap();
        ends(0, &["storage", "format", "-t", cluster, "-c", utf8(&file)]);
        let mut broker = command(&["broker", utf8(&file)]);
        let broker = broker.stdout(Stdio::piped()).stderr(File::create(home.join("log")).unwrap());
        let mut process = Running(broker.spawn().unwrap());
        assert!(process.line().contains("serves"), "{}", fs::read_to_string(home.join("log")).unwrap());
        Self { server, controller, home, _process: process, _ports: ports }
    }

    /// A tool with this node's address. The line is split at spaces.
    pub(crate) fn tool(&self, line: &str) -> Command {
        let mut words: Vec<&str> = line.split(' ').collect();
        words.splice(1..1, ["--bootstrap-server", &self.server]);
        command(&words)
    }

    /// Runs a tool on this input. It must exit with `code`.
    pub(crate) fn feed(&self, code: i32, line: &str, input: &str) -> String {
        let output = fed(&mut self.tool(line), input);
        assert_eq!(output.status.code(), Some(code), "{line:?}: {}", text(&output));
        text(&output)
    }

    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        self.feed(code, line, "")
    }
}

#[test]
fn topics_are_found_by_id_and_by_javas_patterns() {
    let node = Node::start("cluster", "");
    node.run(0, "topics -create -topic=t -partitions 3 --if-not-exists --if-not-exists");
    node.run(0, "topics --create --topic -u");
    let described = node.run(0, "topics --describe --topic t --partition-size-limit-per-response 1");
    assert_eq!(described.lines().count(), 4, "{described}");
    let id = described.split_once("TopicId: ").unwrap().1.split('\t').next().unwrap();
    assert_eq!(node.run(0, &format!("topics --describe --topic-id={id} --topic -u")), described);
    let missing = "topics --describe --topic-id -EXY6aqzQY-32P5TStzaFg";
    contains(&node.run(1, missing), &["TopicId '-EXY6aqzQY-32P5TStzaFg' does not exist"]);
    assert_eq!(node.run(0, &format!("{missing} --if-exists")), "");
    // Options that would be ignored must not lead to a deletion.
    for wrong in [
        "topics --delete --topic t --partitions 1",
        "groups --delete --group g --topic t",
        "groups --delete --group g --dry-run",
    ] {
        contains(&node.run(2, wrong), &["cannot be used with"]);
    }
    assert_eq!(node.run(0, "topics --list --topic (?!-).*"), "t\n");
}

#[test]
fn configs_and_features_go_to_a_controller() {
    let node = Node::start("cluster", "");
    let ask = |line: &str, parts: &[&str]| {
        let (tool, rest) = line.split_once(' ').unwrap();
        prints(0, &format!("{tool} --bootstrap-controller {} {rest}", node.controller), parts)
    };
    ask("configs --describe --entity-type brokers --entity-name 1", &["Dynamic configs for broker 1 are:"]);
    ask("configs --alter --broker-defaults --add-config log.retention.ms=7000", &["Completed updating"]);
    let deadline = Instant::now() + Duration::from_secs(120);
    while !ask("configs --describe --entity-type brokers", &["broker 1"]).contains("log.retention.ms=7000") {
        assert!(Instant::now() < deadline, "the controller does not show the change");
    }
    ask("configs --describe --broker 7", &["The broker '7' doesn't exist"]);
    ask("features describe --node-id 1", &["Feature: metadata.version"]);
    contains(&node.run(0, "configs --describe --topic none"), &["The topic 'none' doesn't exist"]);
    let upgraded = node.run(0, "features upgrade --release-version 4.1 --dry-run");
    contains(
        &upgraded,
        &["metadata.version can be upgraded to 27", "eligible.leader.replicas.version can be"],
    );
}

#[test]
fn releases_are_looked_up_without_a_cluster() {
    for tool in ["features", "storage"] {
        let levels = [
            "metadata.version=25 (4.0)\nkraft.version=1\ntransaction.version=2\ngroup.version=1\n",
            "share.version=0",
        ];
        prints(0, &format!("{tool} version-mapping --release-version 4.0"), &levels);
        let line = format!("{tool} feature-dependencies --feature eligible.leader.replicas.version=1");
        prints(0, &line, &["requires:\n    metadata.version=23 (4.0-IV1)\n"]);
    }
    prints(0, "groups --validate-regex a(", &["`a(` is invalid: unclosed group."]);
}

#[test]
fn help_version_and_refusals_never_connect() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let place = format!("--bootstrap-server {}", listener.local_addr().unwrap());
    for tool in
        ["topics", "produce", "consume", "groups", "transactions", "configs", "quorum", "features", "elect"]
    {
        prints(0, &format!("{tool} {place} -help"), &["Usage:"]);
        prints(0, &format!("{tool} {place} --version"), &[env!("CARGO_PKG_VERSION")]);
    }
    for tool in ["storage", "dump-log", "metadata"] {
        prints(0, &format!("{tool} --version"), &[env!("CARGO_PKG_VERSION")]);
    }
    prints(0, &format!("topics {place} --delete --topic t --help"), &["Usage:"]);
    prints(2, &format!("topics {place} --delete --topic --help"), &["a value is required"]);
    for (line, expected) in [
        ("configs --describe --ip ::1 --user a", "give one entity, or a user and a client"),
        ("acls --add --topic t", "give --allow-principal"),
        ("acls --remove --force --topic t --operation Read", "give --allow-principal"),
        ("acls --remove --force --topic t --allow-host ::1", "--allow-principal"),
        ("acls --remove --force", "give a resource"),
        ("acls --add --topic t --allow-principal alice", "expected TYPE:NAME"),
        ("acls --add --group g --allow-principal User:a --operation Write", "has no operation WRITE"),
    ] {
        prints(2, &format!("{line} {place}"), &[expected]);
    }
    prints(2, "dump-log --share-group-state-decoder --files a.log", &["there are no share groups"]);
    assert!(listener.accept().is_err());
}

#[test]
fn headers_may_be_the_null_marker() {
    let node = Node::start("cluster", "");
    let produce = "produce --topic t --property parse.headers=true --property null.marker=NULL --socket-buffer-size 4096";
    node.feed(0, produce, "NULL\tv\na:NULL\tNULL\n");
    let consume = "consume --topic t --max-messages 2 --isolation-level read_committed --property print.headers=true \
                   --property print.delivery=true --consumer-property auto.offset.reset=by_duration:P1D";
    contains(
        &node.run(0, consume),
        &["Delivery:NOT_PRESENT\tNO_HEADERS\tv\nDelivery:NOT_PRESENT\ta:null\tnull\n"],
    );
}

#[test]
fn round_robin_partitioner_ignores_keys() {
    let node = Node::start("cluster", "num.partitions=2");
    let produce = "produce --topic t --property parse.key=true \
                   --producer-property partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
    node.feed(0, produce, &"k\tv\n".repeat(4));
    let read =
        node.run(0, "consume --topic t --from-beginning --max-messages 4 --property print.partition=true");
    contains(&read, &["Partition:0", "Partition:1"]);
}

#[test]
fn consumer_finds_new_topics_and_commits_when_it_is_stopped() {
    let node = Node::start("cluster", "");
    node.feed(0, "produce --topic a1", "one\n");
    let line = "consume --include a.* --from-beginning --consumer-property metadata.max.age.ms=100";
    let member = format!("{line} --group g --consumer-property auto.commit.interval.ms=3600000");
    let mut consumers = [line, &member].map(|line| Running(piped(&mut node.tool(line))));
    assert_eq!(consumers.each_mut().map(Running::line), ["one\n"; 2]);
    node.feed(0, "produce --topic a2", "two\n");
    assert_eq!(consumers.each_mut().map(Running::line), ["two\n"; 2]);
    assert_eq!(consumers.each_mut().map(Running::stop), [true; 2]);
    let current =
        node.run(0, "groups --reset-offsets --all-groups --all-topics --to-current --export --dry-run");
    assert_eq!(current, "\"g\",\"a1\",0,1\n\"g\",\"a2\",0,1\n");
}
