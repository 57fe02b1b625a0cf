//! `highwater cluster` from a user's point of view: how the cluster reacts when processes are killed, paused
//! and cut off.
//!
//! Each test has its own cluster, directory and free ports. Its processes exit however the test ends, because
//! nodes exit with their parent.

#![expect(clippy::print_stdout, reason = "what a test prints is shown if it fails")]

use std::future::Future;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use highwater_client::producer::Record;
use highwater_client::{Admin, Cluster, ClusterConfig, Producer, ProducerConfig};
use highwater_conformance_servers::Reached;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::{Builder, Setup};
use highwater_wire::messages::create_topics::request::CreatableTopic;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{command, contains, ends, fed, prints, text};

/// The timeout for every wait.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Short timeouts, so that failures are detected quickly.
const QUICK: [&str; 6] = [
    "broker.session.timeout.ms=2000",
    "broker.heartbeat.interval.ms=200",
    "controller.quorum.election.timeout.ms=500",
    "controller.quorum.fetch.timeout.ms=1000",
    "replica.lag.time.max.ms=1500",
    "auto.leader.rebalance.enable=false",
];

/// The same for ZooKeeper mode.
const QUICK_ON_ZOOKEEPER: [&str; 4] = [
    "zookeeper.session.timeout.ms=4000",
    "highwater.coordination.tickTime=500",
    "replica.lag.time.max.ms=1500",
    "auto.leader.rebalance.enable=false",
];

/// Waits until `found` returns a value.
fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "in vain waited until {what}");
        sleep(Duration::from_millis(20));
    }
}

fn run<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async { tokio::time::timeout(WAIT_TIMEOUT, future).await.expect("it takes too long") })
}

/// A running cluster. Dropping it kills its processes.
struct Running {
    process: Child,
    directory: PathBuf,
    addresses: Vec<SocketAddr>,
}

impl Drop for Running {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Print diagnostics for debugging.
            let status = command(&["cluster", "status", "--dir"]).arg(&self.directory).output();
            println!("{}\n{}", status.as_ref().map(text).unwrap_or_default(), self.errors());
            for node in 1..=4 {
                let log = std::fs::read_to_string(self.directory.join(format!("node-{node}.log")));
                println!("node {node}:\n{}", log.unwrap_or_default());
            }
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Running {
    /// Starts a cluster, and waits until `brokers` brokers are serving.
    fn start(directory: &Path, shape: &[&str], brokers: usize) -> Self {
        let errors = std::fs::File::create(directory.join("errors")).expect("a file");
        let mut command = command(&["cluster"]);
        command.args(shape).arg("--dir").arg(directory);
        let quick: &[&str] = if shape.contains(&"--zookeeper") { &QUICK_ON_ZOOKEEPER } else { &QUICK };
        for property in quick {
            command.args(["--property", property]);
        }
        let mut process =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors).spawn().expect("it starts");
        let lines = BufReader::new(process.stdout.take().expect("its output")).lines();
        let mut running = Self { process, directory: directory.to_owned(), addresses: Vec::new() };
        // The lines end if the process exits.
        for line in lines.take(brokers) {
            let line = line.expect("a line");
            running
                .addresses
                .push(line.parse().unwrap_or_else(|_| panic!("found {line:?}, expected an address")));
        }
        assert_eq!(running.addresses.len(), brokers, "{}", running.errors());
        running
    }

    fn errors(&self) -> String {
        std::fs::read_to_string(self.directory.join("errors")).unwrap_or_default()
    }

    fn order(&self, order: &[&str]) -> String {
        let directory = self.directory.to_str().expect("a path");
        ends(0, &[&["cluster"], order, &["--dir", directory]].concat())
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.order(&["status", "--json"])).expect("JSON")
    }

    fn node(&self, id: i64) -> Value {
        let status = self.status();
        let nodes = status["nodes"].as_array().expect("nodes");
        nodes.iter().find(|node| node["id"] == id).expect("the node").clone()
    }

    /// The only partition, if it is known.
    fn partition(&self) -> Option<Partition> {
        let status = self.status();
        let partition = status["partitions"].as_array()?.first()?;
        let number = |value: &Value| value.as_i64();
        let isr = partition["isr"].as_array()?.iter().filter_map(number);
        let replicas = partition["replicas"].as_array()?.iter();
        Some(Partition {
            leader: number(&partition["leader"])?,
            epoch: number(&partition["leader_epoch"])?,
            isr: isr.collect(),
            ends: replicas
                .map(|replica| (number(&replica["log_end"]), number(&replica["high_watermark"])))
                .collect(),
        })
    }

    /// The quorum's leader and epoch.
    fn quorum(&self) -> Option<(i64, i64)> {
        let status = self.status();
        Some((status["quorum"]["leader"].as_i64()?, status["quorum"]["epoch"].as_i64()?))
    }

    async fn client(&self) -> Cluster {
        let places: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        let config = ClusterConfig::new(&places.join(",")).expect("places");
        Cluster::connect(config).await.expect("a cluster")
    }

    /// Creates a topic with one partition, and waits until all nodes have it.
    fn create_topic(&self, replicas: i16) -> Partition {
        run(async {
            let topic = CreatableTopic {
                name: "orders".into(),
                num_partitions: 1,
                replication_factor: replicas,
                ..Default::default()
            };
            let created = Admin::new(self.client().await).create_topics(vec![topic], false).await;
            assert_eq!(created.expect("a response").first().map(|topic| topic.error_code), Some(0));
        });
        until("the topic is known", || self.partition())
    }

    /// Writes a record to the whole ISR, and returns its offset.
    fn write(&self, value: &'static str) -> i64 {
        run(async {
            let producer = Producer::new(self.client().await, ProducerConfig::default()).expect("a producer");
            producer.write(Record::new("orders", value)).await.expect("acknowledged").offset
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Partition {
    leader: i64,
    epoch: i64,
    isr: Vec<i64>,
    /// LEO and HW of each replica.
    ends: Vec<(Option<i64>, Option<i64>)>,
}

fn scratch() -> TempDir {
    tempfile::Builder::new().prefix("hw-").tempdir().expect("a directory")
}

fn follower_of(partition: &Partition) -> i64 {
    *partition.isr.iter().find(|id| **id != partition.leader).expect("a follower")
}

#[test]
fn killed_leader_is_replaced_and_comes_back_with_what_was_written() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3"], 3);
    let before = cluster.create_topic(3);
    assert_eq!(cluster.write("one"), 0);
    cluster.order(&["kill", &before.leader.to_string()]);
    assert_eq!(cluster.node(before.leader)["process"], "killed");
    let after = until("another leads", || cluster.partition().filter(|now| now.leader != before.leader));
    assert!(after.epoch > before.epoch);
    assert_eq!(cluster.write("two"), 1);
    cluster.order(&["start", &before.leader.to_string()]);
    let mut last = None;
    until("all replicas have both, and are in sync", || {
        let now = cluster.partition()?;
        let is_so = now.isr.len() == 3 && now.ends == [(Some(2), Some(2)); 3];
        if last.as_ref() != Some(&now) {
            // The history is shown if the test fails.
            println!("{now:?}");
            last = Some(now);
        }
        is_so.then_some(())
    });
    let output = cluster.errors();
    assert!(output.contains(&format!("node {}: killed", before.leader)), "{output}");
    assert!(output.contains("orders-0: ISR shrank to"), "{output}");
}

#[test]
fn suite_finds_a_broker_that_the_first_address_does_not_list_yet() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3"], 3);
    let [first, third] =
        [1, 3].map(|id| cluster.node(id)["address"].as_str().expect("an address").to_owned());
    let finds = |addresses: &str, brokers: u8| {
        let setup = Setup { cluster: (1..=brokers).map(Member).collect(), ..Setup::default() };
        Reached::new(addresses).and_then(|mut reached| reached.build(&setup)).ok().map(drop)
    };
    until("node 1 lists all brokers", || finds(&first, 3));
    cluster.order(&["stop", "3"]);
    until("node 1 lists two brokers", || finds(&first, 2));
    cluster.order(&["isolate", "1"]);
    cluster.order(&["start", "3"]);
    until("the third broker is found", || finds(&format!("{first},{third}"), 3));
    assert!(finds(&first, 2).is_some(), "node 1 is still behind");
}

#[test]
fn faults_reach_the_messages_of_clients_and_of_followers() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3", "--message-faults"], 3);
    let follower = follower_of(&cluster.create_topic(3));
    cluster.order(&["fault", "add", "drop Produce response to clients topic=orders"]);
    assert_eq!((cluster.write("one"), cluster.write("two")), (0, 1));
    contains(&cluster.order(&["fault", "wait"]), &["-> client: Produce response", "offset=0"]);
    cluster.order(&["fault", "add", &format!("hold all Fetch response to n{follower} topic=orders")]);
    assert_eq!(cluster.write("three"), 2);
    until("the follower is out", || cluster.partition().filter(|now| !now.isr.contains(&follower)));
    let listed: Value = serde_json::from_str(&cluster.order(&["fault", "list", "--json"])).expect("JSON");
    assert_eq!(listed["violations"], serde_json::json!([]));
    assert!(listed["checks"]["kraft/vote/1"].is_u64() && listed["checks"]["isr/read/3"].is_u64(), "{listed}");
    assert!(listed["faults"][1]["held"][0]["message"].is_string(), "{listed}");
    contains(&cluster.order(&["fault", "clear"]), &["removed 2 faults"]);
    until("it is back", || cluster.partition().filter(|now| now.isr.contains(&follower)));
    let place = directory.path().display();
    prints(
        2,
        &format!("cluster fault add drop any to n9 --dir {place}"),
        &["found node 9, expected one of [1,2,3]"],
    );
    prints(2, &format!("cluster fault add lose Produce --dir {place}"), &["expected an action"]);
    cluster.order(&["fault", "add", "hold", "EndTxn", "request"]);
    prints(
        1,
        &format!("cluster fault wait --timeout 1ms --dir {place}"),
        &["fault 3 has matched no message"],
    );
}

#[test]
fn paused_follower_leaves_the_isr_and_comes_back_when_it_is_resumed() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3"], 3);
    let follower = follower_of(&cluster.create_topic(3));
    cluster.order(&["pause", &follower.to_string()]);
    assert_eq!(cluster.node(follower)["process"], "paused");
    until("the ISR is without it", || cluster.partition().filter(|now| !now.isr.contains(&follower)));
    cluster.order(&["resume", &follower.to_string()]);
    until("the ISR has it again", || cluster.partition().filter(|now| now.isr.contains(&follower)));
    assert_eq!(cluster.node(follower)["process"], "running");
}

#[test]
fn isolated_leader_of_the_quorum_is_deposed_and_follows_once_healed() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "1", "--controllers", "3"], 1);
    let (leader, epoch) = until("somebody leads", || cluster.quorum());
    cluster.order(&["isolate", &leader.to_string()]);
    let (next, later) = until("another leads", || cluster.quorum().filter(|now| now.0 != leader));
    assert!(later > epoch, "{next} leads in epoch {later}, {leader} led in {epoch}");
    cluster.order(&["heal"]);
    until("the old leader follows", || {
        let believed = cluster.node(leader)["quorum"]["leader"].as_i64();
        (believed.is_some() && believed != Some(leader)).then_some(())
    });
}

#[test]
fn follower_that_is_cut_from_its_leader_leaves_the_isr_though_both_live() {
    let directory = scratch();
    // The controller is not a broker, so the cut only separates leader and follower.
    let cluster = Running::start(directory.path(), &["--nodes", "3", "--controllers", "1"], 3);
    let before = cluster.create_topic(3);
    let follower = follower_of(&before);
    let (leader, follower_id) = (before.leader.to_string(), follower.to_string());
    cluster.order(&["cut", &leader, &follower_id]);
    // A caught-up follower stays in sync however long it is silent. This write is acknowledged once it leaves
    // the ISR.
    assert_eq!(cluster.write("one"), 0);
    until("the ISR is without it", || cluster.partition().filter(|now| !now.isr.contains(&follower)));
    assert_eq!(cluster.node(follower)["process"], "running");
    cluster.order(&["heal", &leader, &follower_id]);
    until("the ISR has it again", || cluster.partition().filter(|now| now.isr.len() == 3));
}

#[test]
fn cluster_that_was_kept_has_the_same_ports_and_records() {
    let directory = scratch();
    let mut cluster = Running::start(directory.path(), &["--nodes", "1"], 1);
    cluster.create_topic(1);
    assert_eq!(cluster.write("one"), 0);
    assert!(cluster.order(&["stop", "1"]).contains("node 1: stopped"));
    assert_eq!(cluster.node(1)["process"], "stopped");
    let directory_name = cluster.directory.to_str().expect("a path").to_owned();
    let refused = ends(2, &["cluster", "--dir", &directory_name]);
    assert!(refused.contains("another process is running this cluster"), "{refused}");
    let addresses = cluster.addresses.clone();
    cluster.process.kill().expect("killed");
    cluster.process.wait().expect("its end");
    let refused = ends(2, &["cluster", "--nodes", "2", "--dir", &directory_name]);
    assert!(refused.contains("found a cluster with --nodes 1"), "{refused}");
    let again = Running::start(directory.path(), &[], 1);
    assert_eq!(again.addresses, addresses);
    assert_eq!(again.write("two"), 1);
}

#[test]
fn nodes_end_with_the_process_that_started_them() {
    let directory = scratch();
    let mut cluster = Running::start(directory.path(), &["--nodes", "2"], 2);
    cluster.order(&["pause", "2"]);
    cluster.process.kill().expect("killed");
    cluster.process.wait().expect("its end");
    let address = cluster.addresses.clone();
    for address in address {
        until("nobody listens", || TcpStream::connect(address).is_err().then_some(()));
    }
}

#[test]
fn killed_node_can_be_started_at_once() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "1"], 1);
    for _ in 0..5 {
        cluster.order(&["kill", "1"]);
        assert!(cluster.node(1)["pid"].is_null(), "its process has exited");
        cluster.order(&["start", "1"]);
    }
}

#[test]
fn interrupt_stops_all_nodes_in_good_order() {
    let directory = scratch();
    let mut cluster = Running::start(directory.path(), &["--nodes", "1", "--controllers", "1"], 1);
    let process = cluster.process.id().to_string();
    let sent = Command::new("kill").args(["-INT", &process]).status().expect("kill runs");
    assert!(sent.success());
    let status = until("it ends", || cluster.process.try_wait().expect("its state"));
    assert_eq!(status.code(), Some(0), "{}", cluster.errors());
    let output = cluster.errors();
    let (broker, controller) = (output.find("node 1: stopped"), output.find("node 2: stopping"));
    assert!(broker.is_some() && broker < controller, "{output}");
}

#[test]
fn node_that_cannot_start_is_told_of_with_the_end_of_its_log() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "2"], 2);
    cluster.order(&["stop", "2"]);
    let file = directory.path().join("node-2/data/meta.properties");
    std::fs::write(&file, "nonsense").expect("written");
    cluster.order(&["start", "2"]);
    until("it has failed", || (cluster.node(2)["process"] == "failed").then_some(()));
    let output = cluster.errors();
    assert!(output.contains("node 2: exited unexpectedly") && output.contains("meta.properties"), "{output}");
}

#[test]
fn cluster_of_which_no_node_can_start_ends_and_says_why() {
    let directory = scratch();
    drop(Running::start(directory.path(), &["--nodes", "1"], 1));
    let file = directory.path().join("node-1/data/__cluster_metadata-0/quorum-state");
    std::fs::write(&file, "nonsense").expect("written");
    let output = ends(1, &["cluster", "--dir", directory.path().to_str().expect("a path")]);
    assert!(output.contains("quorum-state") && output.contains("no node is serving"), "{output}");
}

#[test]
fn orders_that_make_no_sense_are_refused() {
    let directory = scratch();
    let place = directory.path().to_str().expect("a path");
    assert!(ends(2, &["cluster", "status", "--dir", place]).contains("no cluster is running there"));
    ends(2, &["cluster", "--nodes", "0"]);
    ends(2, &["cluster", "--nodes", "17"]);
    ends(2, &["cluster", "--property", "nonsense"]);
    ends(2, &["cluster", "kill", "1"]);
    ends(2, &["cluster", "cut", "1", "--dir", place]);
    ends(2, &["cluster", "heal", "1", "--dir", place]);
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("bound").port().to_string();
    assert!(ends(2, &["cluster", "--nodes", "1", "--port", &port]).contains("or choose another with --port"));
    let wrong = ends(2, &["cluster", "--nodes", "1", "--property", "broker.id=x", "--dir", place]);
    assert!(wrong.contains("broker.id"), "{wrong}");
    let cluster = Running::start(directory.path(), &["--nodes", "1"], 1);
    let refused = |order: &[&str]| ends(2, &[&["cluster"], order, &["--dir", place]].concat());
    assert!(refused(&["kill", "9"]).contains("found node 9, expected one of [1]"));
    assert!(refused(&["start", "1"]).contains("already"));
    assert!(refused(&["resume", "1"]).contains("not paused"));
    assert!(refused(&["cut", "1", "1"]).contains("expected two different nodes"));
    drop(cluster);
}

/// The controller and the ensemble's leader, once both are known.
fn elected(cluster: &Running) -> Option<(i64, i64)> {
    let status = cluster.status();
    Some((status["zookeeper"]["controller"].as_i64()?, status["zookeeper"]["leader"].as_i64()?))
}

#[test]
fn cluster_with_a_zookeeper_of_its_own_outlives_controller_and_ensemble_leader() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3", "--zookeeper"], 3);
    cluster.create_topic(3);
    assert_eq!(cluster.write("one"), 0);
    let (controller, leader) = until("both are known", || elected(&cluster));
    let output = cluster.order(&["status"]);
    assert!(
        output.contains(&format!("zookeeper  controller {controller}, ensemble led by {leader} in epoch")),
        "{output}"
    );
    assert!(
        output.contains("broker,zookeeper") && output.contains("bytes between nodes  brokers "),
        "{output}"
    );
    cluster.order(&["kill", &controller.to_string()]);
    until("there are another controller and a leader that lives", || {
        elected(&cluster).filter(|now| now.0 != controller && now.1 != controller)
    });
    until("another leads, in sync with who lives", || {
        cluster.partition().filter(|now| now.leader != controller && !now.isr.contains(&controller))
    });
    assert_eq!(cluster.write("two"), 1);
    cluster.order(&["start", &controller.to_string()]);
    until("it is back", || cluster.partition().filter(|now| now.isr.len() == 3));
}

#[test]
fn isolated_controller_of_zookeeper_is_replaced() {
    let directory = scratch();
    let cluster = Running::start(directory.path(), &["--nodes", "3", "--zookeeper", "--ensemble", "1"], 3);
    let (controller, leader) = until("both are known", || elected(&cluster));
    assert_eq!(leader, 4);
    assert_eq!(cluster.node(4)["roles"], "zookeeper");
    cluster.order(&["isolate", &controller.to_string()]);
    let others = until("another is elected", || elected(&cluster).filter(|now| now.0 != controller));
    assert_eq!(others.1, 4);
}

#[test]
fn nonsense_for_a_zookeeper_of_its_own_is_refused_before_anything_starts() {
    let directory = scratch();
    let place = directory.path().to_str().expect("a path");
    let wrong = ["--property", "highwater.coordination.tickTime=soon", "--property", "num.partitions=0"];
    let refusal = ends(2, &[&["cluster", "--zookeeper", "--dir", place][..], &wrong].concat());
    contains(&refusal, &["highwater.coordination.tickTime", "num.partitions"]);
    prints(2, "cluster --zookeeper nonsense", &["HOST:PORT"]);
    prints(2, "cluster --zookeeper 127.0.0.1:1 --ensemble 3", &["--ensemble"]);
    ends(2, &["cluster", "--ensemble", "3"]);
}

#[test]
fn secure_cluster_replicates_for_its_users_only_and_stays_secure() {
    let directory = tempfile::tempdir().expect("a directory");
    let (admin, guest) =
        (directory.path().join("security/client.properties"), directory.path().join("guest"));
    let authorizer =
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let mut cluster = Running::start(directory.path(), &["--secure", "--nodes", "2", authorizer], 2);
    let address = cluster.addresses[0].to_string();
    let tool = |settings: &Path, line: &str, input: &str| {
        let mut command = command(&Vec::from_iter(line.split(' ')));
        text(&fed(command.args(["--bootstrap-server", &address, "--command-config"]).arg(settings), input))
    };
    let password = std::fs::read_to_string(admin.with_file_name("password")).expect("a password");
    let settings = std::fs::read_to_string(&admin).expect("settings");
    std::fs::write(&guest, settings.replace("admin\"", "guest\"")).expect("written");
    contains(&tool(&guest, "topics --list", ""), &["SASL_AUTHENTICATION_FAILED"]);
    tool(
        &admin,
        &format!("configs --alter --user guest --add-config SCRAM-SHA-512=[password={password}]"),
        "",
    );
    contains(
        &tool(
            &admin,
            "topics --create --topic t --replica-assignment 1:2 --config min.insync.replicas=2",
            "",
        ),
        &["Created"],
    );
    // Without TLS, a record of this size would be sent from its file.
    let record = "x".repeat(600_000) + "\n";
    assert_eq!(tool(&admin, "produce --topic t", &record), "");
    assert!(
        tool(&admin, "consume --topic t --partition 0 --offset 0 --max-messages 1", "").starts_with(&record)
    );
    until("the guest is let in, and sees nothing", || {
        tool(&guest, "topics --list", "").trim().is_empty().then_some(())
    });
    contains(&cluster.errors(), &["security/client.properties"]);
    let logs = [1, 2].map(|node| {
        std::fs::read_to_string(directory.path().join(format!("node-{node}.log"))).expect("a log")
    });
    assert!(!(cluster.errors() + &logs.concat()).contains(&password));
    cluster.order(&["kill", "1"]);
    cluster.order(&["kill", "2"]);
    drop(cluster);
    cluster = Running::start(directory.path(), &[], 2);
    assert_eq!(tool(&guest, "topics --list", ""), "t\n", "{}", cluster.errors());
}
