//! `server.properties`: how a file is interpreted, and how each mistake is reported.

use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::Uuid;
use highwater_core::controller::{MetadataVersion, TOPIC_CONFIG};
use highwater_log::files::meta_properties::MetaProperties;
use highwater_server::config::table::{self, Dynamic, Support};
use highwater_server::config::{Bootstrap, NodeFile, Place, Roles, ServerConfig, parse_override};

/// A minimal configuration of a combined node.
const COMBINED: &str = "process.roles=broker,controller\n\
    node.id=1\n\
    controller.quorum.voters=1@127.0.0.1:9093\n\
    listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
    controller.listener.names=CONTROLLER\n";

const BROKER: &str = "process.roles=broker\n\
    node.id=2\n\
    controller.quorum.voters=1@127.0.0.1:9093\n\
    listeners=PLAINTEXT://127.0.0.1:9092\n\
    controller.listener.names=CONTROLLER\n";

const CONTROLLER: &str = "process.roles=controller\n\
    node.id=1\n\
    controller.quorum.voters=1@127.0.0.1:9093\n\
    listeners=CONTROLLER://127.0.0.1:9093\n\
    controller.listener.names=CONTROLLER\n";

fn read(text: &str) -> ServerConfig {
    ServerConfig::read("s.properties", text.as_bytes(), &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn errors(text: &str) -> String {
    match ServerConfig::read("s.properties", text.as_bytes(), &[]) {
        Ok(config) => panic!("is taken: {config:?}"),
        Err(error) => error.to_string(),
    }
}

fn warnings(text: &str) -> Vec<String> {
    read(text).warnings.iter().map(ToString::to_string).collect()
}

/// `base` with each of `lines` replacing the line of the same key, or appended.
fn with(base: &str, lines: &str) -> String {
    let key = |line: &str| line.split('=').next().map(str::to_owned);
    let mut text: Vec<String> = base.lines().map(str::to_owned).collect();
    for line in lines.lines() {
        match text.iter().position(|old| key(old) == key(line)) {
            Some(index) => line.clone_into(&mut text[index]),
            None => text.push(line.to_owned()),
        }
    }
    text.join("\n")
}

#[test]
fn file_of_a_combined_node_is_read() {
    let config = read(COMBINED);
    assert_eq!((config.node_id, config.roles), (NodeId(1), Roles::COMBINED));
    let shown: Vec<String> = config.listeners.iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["PLAINTEXT://127.0.0.1:9092", "CONTROLLER://127.0.0.1:9093"]);
    let advertised: Vec<String> = config.advertised_listeners.iter().map(ToString::to_string).collect();
    assert_eq!(advertised, ["PLAINTEXT://127.0.0.1:9092"]);
    assert_eq!(config.inter_broker_listener.as_deref(), Some("PLAINTEXT"));
    assert!(config.is_controller_listener("CONTROLLER") && !config.is_controller_listener("PLAINTEXT"));
    assert_eq!(config.voters.len(), 1);
    assert_eq!(config.log_directory, PathBuf::from("/tmp/kafka-logs"));
    assert_eq!(config.metrics_listener, None);
    assert_eq!(config.warnings, []);
}

#[test]
fn roles_apart_are_read() {
    let broker = read(BROKER);
    assert_eq!((broker.roles, broker.advertised_listeners.len()), (Roles::BROKER, 1));
    let controller = read(CONTROLLER);
    assert_eq!(controller.roles, Roles::CONTROLLER);
    assert_eq!((controller.advertised_listeners.len(), controller.inter_broker_listener), (0, None));
}

#[test]
fn listeners_without_a_host_are_bound_to_loopback() {
    let without = with(COMBINED, "listeners=PLAINTEXT://:9092,CONTROLLER://:9093");
    let config = read(&without);
    assert!(config.listeners.iter().all(|listener| listener.host == "127.0.0.1"), "{:?}", config.listeners);
    assert_eq!(config.advertised_listeners[0].host, "127.0.0.1");
    assert!(warnings(&without)[0].contains("bound to loopback only"));
    // Kafka's default listener is bound to loopback too.
    let default: String = BROKER
        .lines()
        .filter(|line| !line.starts_with("listeners="))
        .fold(String::new(), |a, b| a + b + "\n");
    assert_eq!(read(&default).listeners[0].to_string(), "PLAINTEXT://127.0.0.1:9092");
    assert_eq!(
        read(&with(COMBINED, "highwater.metrics.listener=9404")).metrics_listener,
        Some(("127.0.0.1".into(), 9404))
    );
    assert_eq!(
        read(&with(COMBINED, "highwater.metrics.listener=[::]:1")).metrics_listener,
        Some(("::".into(), 1))
    );
}

#[test]
fn node_config_has_kafkas_defaults_and_the_directorys_identity() {
    let identity = MetaProperties { cluster_id: "c".into(), node_id: NodeId(1), directory_id: Some(Uuid(7)) };
    let config = read(&with(COMBINED, "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"));
    let node = config
        .node_config(&identity, Bootstrap::default(), |name| (name == "PLAINTEXT").then_some(4711))
        .expect("its own directory");
    assert_eq!((node.cluster_id.as_str(), node.directory_id, node.node_id), ("c", Uuid(7), NodeId(1)));
    assert_eq!((node.listeners.len(), node.listeners[0].port), (1, 4711));
    assert_eq!((node.quorum_fetch_max_bytes, node.message_max_bytes), (1 << 20, (1 << 20) + 12));
    assert_eq!((node.log_retention, node.log_retention_bytes), (Some(Duration::from_secs(604_800)), None));
    assert_eq!(node.leader_rebalance_interval, Some(Duration::from_secs(300)));
    let other = MetaProperties { node_id: NodeId(9), ..identity.clone() };
    let refused = config.node_config(&other, Bootstrap::default(), |_| None).expect_err("another's");
    assert!(refused.contains("found node.id 9, expected 1"), "{refused}");
    let old = MetaProperties { directory_id: None, ..identity };
    assert!(
        config
            .node_config(&old, Bootstrap::default(), |_| None)
            .expect_err("without an id")
            .contains("directory.id")
    );
}

#[test]
fn values_reach_the_node() {
    let identity = MetaProperties { cluster_id: "c".into(), node_id: NodeId(1), directory_id: Some(Uuid(7)) };
    let lines = "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=500\nreplica.lag.time.max.ms=3000\n\
        controller.quorum.election.timeout.ms=1500\nnum.partitions=4\nmin.insync.replicas=2\nauto.leader.rebalance.enable=FALSE\n\
        log.retention.minutes=5\nlog.retention.hours=3\nlog.flush.interval.messages=1\nunclean.leader.election.enable=true\n\
        broker.rack=r\nlog.retention.bytes=9";
    let node = read(&with(COMBINED, lines))
        .node_config(&identity, Bootstrap::default(), |_| None)
        .expect("its own directory");
    assert_eq!(node.broker_session_timeout, Duration::from_secs(3));
    assert_eq!(node.broker_heartbeat_interval, Duration::from_millis(500));
    assert_eq!(node.replica_lag_time_max, Duration::from_secs(3));
    assert_eq!(node.quorum_election_timeout, Duration::from_millis(1500));
    assert_eq!((node.num_partitions, node.min_insync_replicas), (4, 2));
    assert_eq!(node.leader_rebalance_interval, None);
    let said: Vec<(&str, &str)> =
        node.topic_defaults.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    assert_eq!(
        said,
        [
            ("log.flush.interval.messages", "1"),
            ("log.retention.bytes", "9"),
            ("log.retention.hours", "3"),
            ("log.retention.minutes", "5"),
            ("min.insync.replicas", "2"),
            ("unclean.leader.election.enable", "true"),
        ]
    );
    assert_eq!(node.log_retention, Some(Duration::from_secs(300)));
    assert_eq!((node.log_flush_interval_messages, node.log_retention_bytes), (Some(1), Some(9)));
    assert_eq!((node.unclean_leader_election_enable, node.rack.as_deref()), (true, Some("r")));
}

/// Each mistake and its full error message.
#[test]
fn mistakes_are_reported_with_line_key_value_and_cure() {
    let combined = [
        (
            "num.partitions=0",
            "s.properties:6: num.partitions: found \"0\", expected a whole number from 1 to 2147483647. Correct it, or remove it to use the default, 1.",
        ),
        (
            "delete.topic.enable=yes",
            "s.properties:6: delete.topic.enable: found \"yes\", expected true or false. Correct it, or remove it to use the default, true.",
        ),
        (
            "node.id=-1",
            "s.properties:2: node.id: found \"-1\", expected a whole number from 0 to 2147483647. Correct it.",
        ),
        (
            "broker.id=3",
            "s.properties:6: broker.id: found 3, expected 1, the same as node.id. Remove broker.id: it is the old name of node.id.",
        ),
        (
            "process.roles=broker,zookeeper",
            "s.properties:1: process.roles: found \"broker,zookeeper\", expected a list of broker, controller. Correct it.",
        ),
        (
            "controller.quorum.voters=2@127.0.0.1:9093",
            "s.properties:3: controller.quorum.voters: found voters 2, expected a list that includes this node, 1, since it is a controller. Add 1@HOST:PORT, or remove controller from process.roles.",
        ),
        (
            "listeners=PLAINTEXT://h:9092",
            "s.properties:5: controller.listener.names: found CONTROLLER, which is not in listeners, expected names that are in listeners. Add CONTROLLER://HOST:PORT to listeners.",
        ),
        (
            "listeners=CONTROLLER://h:9093",
            "s.properties:4: listeners: found only controller listeners, expected at least one that is not in controller.listener.names, for clients and other brokers. Add PLAINTEXT://HOST:PORT to listeners.",
        ),
        (
            "listeners=PLAINTEXT://h:1,CONTROLLER://h:1",
            "s.properties:4: listeners: found PLAINTEXT://h:1 and CONTROLLER://h:1 on the same port, expected a separate port for each. Change one of the ports.",
        ),
    ];
    let controller = [(
        "listeners=CONTROLLER://a:1,PLAINTEXT://a:2",
        "s.properties:4: listeners: found the listener PLAINTEXT://a:2, expected only controller listeners on a controller-only node. Remove it from listeners, add it to controller.listener.names, or add broker to process.roles.",
    )];
    let broker = [
        (
            "controller.quorum.voters=2@127.0.0.1:9093",
            "s.properties:3: controller.quorum.voters: found voters 2, expected a list without this node, 2, since it is not a controller. Remove 2, or add controller to process.roles.",
        ),
        (
            "controller.quorum.voters=1@127.0.0.1",
            "s.properties:3: controller.quorum.voters: found \"1@127.0.0.1\", expected a comma-separated list of ID@HOST:PORT. Use a value such as 1@127.0.0.1:9093.",
        ),
        (
            "controller.quorum.voters=1@0.0.0.0:9093",
            "s.properties:3: controller.quorum.voters: found \"1@0.0.0.0:9093\", expected an address that other nodes can connect to. Use the controller's host name or address.",
        ),
        (
            "controller.quorum.voters=1@a:1,1@b:2",
            "s.properties:3: controller.quorum.voters: found voter 1 twice, at a:1 and b:2, expected each voter once. Remove one of them.",
        ),
        (
            "controller.quorum.bootstrap.servers=1@a:9093",
            "s.properties:6: controller.quorum.bootstrap.servers: found \"1@a:9093\", expected a comma-separated list of HOST:PORT, without node ids. Use a value such as 127.0.0.1:9093.",
        ),
        (
            "controller.quorum.voters=",
            "s.properties:3: controller.quorum.voters: found nothing, expected the controllers of the cluster. Set controller.quorum.voters=ID@HOST:PORT, listing every controller of the cluster. For voters that change, set controller.quorum.bootstrap.servers=HOST:PORT instead.",
        ),
        (
            "listeners=PLAINTEXT:9092",
            "s.properties:4: listeners: found \"PLAINTEXT:9092\", expected a comma-separated list of NAME://HOST:PORT. Use a value such as PLAINTEXT://127.0.0.1:9092.",
        ),
        (
            "listeners=PLAINTEXT://a:1,PLAINTEXT://b:2",
            "s.properties:4: listeners: found PLAINTEXT twice, PLAINTEXT://a:1 and PLAINTEXT://b:2, expected each name once. Rename one of them.",
        ),
        (
            "listeners=PLAINTEXT://a:1,INSIDE://a:2",
            "s.properties:4: listeners: found the listener INSIDE, which is not in listener.security.protocol.map, expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Add INSIDE:PROTOCOL to listener.security.protocol.map, along with all other listeners.",
        ),
        (
            "listeners=PLAINTEXT://a:1,CONTROLLER://a:2",
            "s.properties:4: listeners: found the controller listener CONTROLLER://a:2, expected only broker listeners on a broker-only node. Remove it from listeners; or add controller to process.roles, and this node to controller.quorum.voters.",
        ),
        (
            "listener.security.protocol.map=PLAINTEXT:TLS,CONTROLLER:PLAINTEXT",
            "s.properties:6: listener.security.protocol.map: found PLAINTEXT:TLS, expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Correct it.",
        ),
        (
            "inter.broker.listener.name=INSIDE",
            "s.properties:6: inter.broker.listener.name: found the inter-broker listener INSIDE, expected one that is advertised: PLAINTEXT. Set inter.broker.listener.name to one of them.",
        ),
        (
            "advertised.listeners=PLAINTEXT://0.0.0.0:9092",
            "s.properties:6: advertised.listeners: found PLAINTEXT://0.0.0.0:9092 as the advertised address, expected a host that clients can connect to. Set advertised.listeners=PLAINTEXT://HOST:9092.",
        ),
        (
            "listeners=PLAINTEXT://[::]:9092",
            "s.properties:4: listeners: found PLAINTEXT://[::]:9092 as the advertised address, expected a host that clients can connect to. Set advertised.listeners=PLAINTEXT://HOST:9092.",
        ),
        (
            "controller.listener.names=",
            "s.properties:5: controller.listener.names: found nothing, expected the name of the controller listener. Set controller.listener.names=CONTROLLER.",
        ),
        (
            "log.dirs=/a,/a/",
            "s.properties:6: log.dirs: found /a/ twice, expected each directory once. Remove one of them.",
        ),
        (
            "broker.heartbeat.interval.ms=9000",
            "s.properties:6: broker.heartbeat.interval.ms: found 9000, expected less than broker.session.timeout.ms, 9000. Set it to a quarter of that, so that a lost heartbeat does no harm.",
        ),
        (
            "replica.fetch.wait.max.ms=30001\nreplica.socket.timeout.ms=40000",
            "s.properties:6: replica.fetch.wait.max.ms: found 30001, expected at most replica.lag.time.max.ms, 30000, since followers would leave the ISR while they wait. Lower it, or raise the other setting.",
        ),
        (
            "group.min.session.timeout.ms=1800001",
            "s.properties:6: group.min.session.timeout.ms: found minimum 1800001 and maximum 1800000, expected group.min.session.timeout.ms to be at most group.max.session.timeout.ms. Lower the minimum or raise the maximum.",
        ),
        (
            "max.connections.per.ip=0",
            "s.properties:6: max.connections.per.ip: found 0, which lets nobody connect, expected 1 or more. Raise it, or list the allowed hosts in max.connections.per.ip.overrides.",
        ),
        (
            "max.connections.per.ip.overrides=a",
            "s.properties:6: max.connections.per.ip.overrides: found \"a\", expected a comma-separated list of HOST:COUNT. Use a value such as 127.0.0.1:200.",
        ),
        (
            "log.retention.ms=0",
            "s.properties:6: log.retention.ms: found 0, expected 1 or more, or -1 for no limit. Correct it, or remove it.",
        ),
        (
            "socket.send.buffer.bytes=0",
            "s.properties:6: socket.send.buffer.bytes: found 0, expected 1 or more, or -1 for the system default. Correct it, or remove it to use the default, -1.",
        ),
        (
            "remote.log.storage.system.enable=true",
            "s.properties:6: remote.log.storage.system.enable: found \"true\", expected the default, false. Remove it: tiered storage is not supported.",
        ),
        (
            "highwater.metrics.listener=a:b",
            "s.properties:6: highwater.metrics.listener: found \"a:b\", expected HOST:PORT or PORT. Use a value such as 127.0.0.1:9404, or remove it to turn metrics off.",
        ),
        (
            "broker.rack=\\u12",
            "s.properties:6: found \"\\\\u12\", expected \\u and four hexadecimal digits. Write a literal backslash twice.",
        ),
    ];
    for (base, cases) in [(COMBINED, &combined[..]), (CONTROLLER, &controller), (BROKER, &broker)] {
        for (lines, expected) in cases {
            assert_eq!(errors(&with(base, lines)), *expected, "{lines}");
        }
    }
}

#[test]
fn mistakes_are_reported_all_at_once_by_line() {
    let text =
        "num.partitions=x\nprocess.roles=broker\nlog.dirs=/a,/a/\nauthorizer.class.name=A\nlisteners=\n";
    let message = errors(text);
    let begins: Vec<&str> =
        message.lines().map(|line| line.split(": found").next().unwrap_or(line)).collect();
    assert_eq!(
        begins,
        [
            "s.properties:1: num.partitions",
            "s.properties:3: log.dirs",
            "s.properties:4: authorizer.class.name",
            "s.properties:5: listeners",
            "s.properties: controller.listener.names",
            "s.properties: controller.quorum.voters",
            "s.properties: node.id",
        ]
    );
}

#[test]
fn file_without_roles_is_one_of_zookeeper() {
    let config = read("broker.id=1\nzookeeper.connect=a:2181,b:2181/kafka\n");
    let zookeeper = config.zookeeper.expect("a ZooKeeper");
    assert_eq!(zookeeper.connect, "a:2181,b:2181/kafka");
    assert_eq!(zookeeper.session_timeout, std::time::Duration::from_secs(18));
    assert_eq!((config.roles, config.voters.len(), config.node_id.0), (Roles::BROKER, 0, 1));
}

#[test]
fn file_without_roles_and_zookeeper_is_none() {
    let message = errors("broker.id=1\n");
    assert!(message.contains("process.roles: found nothing, which means ZooKeeper mode"), "{message}");
    assert!(message.contains("zookeeper.connect"), "{message}");
    let message = errors("broker.id=1\nzookeeper.connect=localhost:x\n");
    assert!(message.contains("Use a value such as 127.0.0.1:2181"), "{message}");
}

#[test]
fn keys_that_do_nothing_are_warned_of_by_line() {
    let lines = "num.partition=3\nnum.io.threads=9\nnum.io.threads=10\nzookeeper.connect=a\nxyzzy=1\nlog.cleaner.enable=true\n";
    assert_eq!(
        warnings(&format!("{COMBINED}{lines}")),
        [
            "s.properties:6: num.partition: is an unknown key and has no effect; did you mean num.partitions?",
            "s.properties:7: num.io.threads: is set again in line 8, which takes precedence",
            "s.properties:8: num.io.threads: has no effect: the node runs as one task on the num.network.threads pool",
            "s.properties:9: zookeeper.connect: has no effect when process.roles is set, since the quorum holds the metadata; remove it",
            "s.properties:10: xyzzy: is an unknown key and has no effect",
        ]
    );
}

#[test]
fn compaction_is_not_warned_of() {
    let lines = "log.cleanup.policy=compact,delete\nlog.cleaner.backoff.ms=100\nlog.cleaner.enable=false\n";
    assert_eq!(warnings(&format!("{COMBINED}{lines}")), [""; 0]);
}

#[test]
fn overrides_take_the_place_of_lines() {
    let given = |text| parse_override(text).expect("a key and a value");
    let overrides = [given("num.partitions=7"), given(" node.id =1")];
    let config = ServerConfig::read("s", COMBINED.as_bytes(), &overrides).expect("a configuration");
    let key = table::find("num.partitions").expect("a key");
    let setting = config.setting(key);
    assert_eq!((setting.value, setting.place), (Some("7"), Place::Override(1)));
    assert_eq!(config.warnings, []);
    let error = ServerConfig::read("s", COMBINED.as_bytes(), &[given("num.partitions=-7")]);
    let message = error.expect_err("a fault").to_string();
    assert!(message.starts_with("--override: num.partitions: found \"-7\""), "{message}");
    assert!(parse_override("num.partitions").is_err() && parse_override("=3").is_err());
}

#[test]
fn settings_tell_what_holds_and_where_from() {
    let config = read(COMBINED);
    let setting = |name| config.setting(table::find(name).expect("a key"));
    assert_eq!((setting("node.id").value, setting("node.id").place), (Some("1"), Place::Line(2)));
    assert_eq!((setting("num.partitions").value, setting("num.partitions").place), (Some("1"), Place::Unset));
    assert_eq!(setting("broker.rack").value, None);
    assert_eq!(config.settings().count(), table::keys().len());
    let dynamic = |name| table::find(name).map(|key| key.dynamic);
    assert_eq!(dynamic("min.insync.replicas"), Some(Dynamic::ClusterWide));
    assert_eq!(dynamic("listeners"), Some(Dynamic::PerBroker));
    assert_eq!(dynamic("node.id"), Some(Dynamic::No));
}

#[test]
fn sample_file_of_kafka_is_taken() {
    // The settings of config/server.properties as Kafka 4 ships it.
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
        advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\n\
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
        num.network.threads=3\nnum.io.threads=8\nsocket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
        socket.request.max.bytes=104857600\nlog.dirs=/tmp/kraft-combined-logs\nnum.partitions=1\nnum.recovery.threads.per.data.dir=2\n\
        offsets.topic.replication.factor=1\nshare.coordinator.state.topic.replication.factor=1\n\
        share.coordinator.state.topic.min.isr=1\ntransaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
        log.retention.hours=168\nlog.segment.bytes=1073741824\nlog.retention.check.interval.ms=300000\n";
    let config = read(text);
    assert_eq!(config.advertised_listeners[0].to_string(), "PLAINTEXT://localhost:9092");
    assert_eq!(config.advertised_listeners.len(), 1);
    let warned: Vec<&str> = config.warnings.iter().map(|warning| warning.key.as_str()).collect();
    assert_eq!(
        warned.iter().filter(|key| key.starts_with("share.") || key.starts_with("transaction.")).count(),
        2
    );
}

#[test]
fn files_written_for_a_cluster_are_read() {
    let voters = [(1, 2001), (2, 2002)];
    let further = [("num.partitions".to_owned(), "3".to_owned()), ("node.id".to_owned(), "2".to_owned())];
    for roles in [Roles::COMBINED, Roles::CONTROLLER] {
        let directory = Path::new("/tmp/a b\\c");
        let file = NodeFile {
            zookeeper: None,
            id: 1,
            roles,
            host: "127.0.0.1",
            broker_port: 1001,
            controller_port: 2001,
            voters: &voters,
            log_directory: directory,
            further: &further,
        };
        let config = read(&file.text());
        assert_eq!((config.node_id, config.roles, config.voters.len()), (NodeId(2), roles, 2));
        assert_eq!(config.log_directory, directory);
        assert_eq!(config.warnings, []);
    }
}

#[test]
fn keys_of_one_value_only_take_that_value() {
    for key in table::keys().iter().filter(|key| matches!(key.support, Support::OnlyDefault(_))) {
        let Some(default) = key.default else { continue };
        let line = format!("{}={default}", key.name);
        let config = read(&with(BROKER, &line));
        assert!(
            config.warnings.iter().all(|warning| warning.key != key.name),
            "{line}: {:?}",
            config.warnings
        );
    }
}

#[test]
fn bytes_of_any_kind_give_an_error_or_a_configuration() {
    for bytes in [
        &b"\xff\xfe\x00"[..],
        b"process.roles",
        b"=\n:\n \\",
        b"process.roles=broker\nlisteners=\x80://\xff:1",
    ] {
        assert!(ServerConfig::read("s", bytes, &[]).is_err());
    }
}

#[test]
fn file_that_is_not_there_is_reported_by_name() {
    let error = ServerConfig::load(Path::new("/nowhere/s.properties"), &[]).expect_err("no such file");
    assert!(error.to_string().starts_with("/nowhere/s.properties: found "), "{error}");
}

#[test]
fn bootstrap_snapshot_is_read_as_it_was_written() {
    let directory = tempfile::tempdir().expect("a directory");
    assert_eq!(Bootstrap::load(directory.path()), Ok(Bootstrap::default()));
    let written = Bootstrap { metadata_version: MetadataVersion(17), eligible_leader_replicas: false };
    std::fs::write(directory.path().join(Bootstrap::FILE), written.encode(1)).expect("a file");
    assert_eq!(Bootstrap::load(directory.path()), Ok(written));
    std::fs::write(directory.path().join(Bootstrap::FILE), b"no batch").expect("a file");
    let reported = Bootstrap::load(directory.path()).expect_err("damaged");
    assert!(
        reported.contains("bootstrap.checkpoint, byte 0: found ") && reported.contains("Restore"),
        "{reported}"
    );
}

#[test]
fn keys_that_topics_fall_back_to_are_known() {
    for key in TOPIC_CONFIG {
        for synonym in key.synonyms {
            let known = table::find(synonym.name).unwrap_or_else(|| panic!("{} is not known", synonym.name));
            let default = known.default.map(|default| synonym.convert(default));
            assert!(default.is_none_or(|default| default == key.default), "{}: another default", known.name);
        }
    }
}

#[test]
fn broker_on_zookeeper_may_host_a_server_of_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let place = directory.path().display();
    let text = format!(
        "broker.id=1\nzookeeper.connect=127.0.0.1:2181\nhighwater.coordination.dataDir={place}\n\
         highwater.coordination.clientPort=2181\nhighwater.coordination.tickTime=500\n"
    );
    let config = read(&text);
    let hosted = config.coordination.expect("a server");
    assert_eq!((hosted.client_port, hosted.replica.tick), (2181, Duration::from_millis(500)));
    assert_eq!(hosted.data_directory, directory.path());
    let without = read("broker.id=1\nzookeeper.connect=127.0.0.1:2181\n");
    assert!(without.coordination.is_none());
}

#[test]
fn mistakes_of_a_hosted_server_are_reported_with_all_others() {
    let message = errors(
        "broker.id=1\nzookeeper.connect=127.0.0.1:2181\nnum.partitions=0\nhighwater.coordination.clientPort=x\n\
         highwater.coordination.tickTme=500\n",
    );
    let lines: Vec<&str> = message.lines().collect();
    assert_eq!(
        lines,
        [
            "s.properties:3: num.partitions: found \"0\", expected a whole number from 1 to 2147483647. Correct it, \
             or remove it to use the default, 1.",
            "s.properties:4: highwater.coordination.clientPort: found \"x\", expected a whole number from 0 to 65535. Correct it.",
            "s.properties:5: highwater.coordination.tickTme: found an unknown key, expected a ZooKeeper 3.9 key. Did \
             you mean tickTime?",
            "s.properties: highwater.coordination.dataDir: found nothing, expected a directory. Set it to the data directory.",
        ]
    );
}

#[test]
fn server_of_zookeeper_is_refused_beside_a_quorum() {
    let message = errors(&with(
        COMBINED,
        "highwater.coordination.clientPort=2181\nhighwater.coordination.dataDir=/tmp/x",
    ));
    assert!(
        message.contains(
            "highwater.coordination.clientPort: found a coordination server, expected none when process.roles"
        ),
        "{message}"
    );
}

#[test]
fn settings_that_prevent_losses_reach_the_node() {
    let identity = MetaProperties { cluster_id: "c".into(), node_id: NodeId(1), directory_id: Some(Uuid(7)) };
    let lines = "highwater.last.known.leader.election.enable=false\nhighwater.replica.recopy.enable=true";
    for (text, is_set) in [(COMBINED.to_owned(), false), (with(COMBINED, lines), true)] {
        let node = read(&text).node_config(&identity, Bootstrap::default(), |_| None).expect("its directory");
        assert_eq!(node.last_known_leader_election, !is_set);
        assert_eq!(node.topic_defaults.contains_key("highwater.replica.recopy.enable"), is_set);
    }
    let message = errors(&with("zookeeper.connect=127.0.0.1:2181\nbroker.id=1", lines));
    assert!(message.contains("election.enable: found false, expected true when zookeeper"), "{message}");
}
