//! Tests which `zoo.cfg` settings are honoured, warned about or rejected.

use std::fs;
use std::time::Duration;

use highwater_coordination::{ConfigError, Place, ServiceConfig};
use tempfile::TempDir;

/// Creates a data directory with a `myid`. Returns it and its `dataDir` line.
fn directory(id: &str) -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("myid"), id).unwrap();
    let line = format!("dataDir={}\n", directory.path().display());
    (directory, line)
}

fn read(text: &str) -> Result<ServiceConfig, ConfigError> {
    ServiceConfig::read("zoo.cfg", text.as_bytes(), &[])
}

const ENSEMBLE: &str = "clientPort=2181\ninitLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:2888:3888\n\
                        server.2=127.0.0.1:2889:3889\nserver.3=127.0.0.1:2890:3890:observer\n";

#[test]
fn the_file_that_zookeeper_comes_with_is_obeyed() {
    let config =
        read("tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=/tmp/zookeeper\nclientPort=2181\n").unwrap();
    assert_eq!(config.warnings, []);
    assert_eq!((config.client_host.as_str(), config.client_port), ("127.0.0.1", 2181));
    assert_eq!(config.replica.session_timeout_min, Duration::from_secs(4));
    assert_eq!(config.replica.session_timeout_max, Duration::from_secs(40));
    assert!(config.members.is_empty());
}

#[test]
fn an_ensemble_is_read_with_its_roles_and_reported_as_zookeeper_tells_it() {
    let (_directory, data) = directory("2\n");
    let config = read(&format!("{data}{ENSEMBLE}")).unwrap();
    assert_eq!(config.id.0, 2);
    assert_eq!(config.replica.voters.iter().map(|id| id.0).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(config.replica.observers.iter().map(|id| id.0).collect::<Vec<_>>(), [3]);
    assert_eq!(
        config.replica.members,
        "server.1=127.0.0.1:2888:3888:participant\nserver.2=127.0.0.1:2889:3889:participant\n\
         server.3=127.0.0.1:2890:3890:observer\nversion=0"
    );
}

#[test]
fn share_of_the_snapshot_that_a_learner_is_sent_of_the_log_is_as_in_zookeeper() {
    let share = |value| {
        let config = read(&format!("dataDir=/x\nclientPort=1\nsnapshotSizeFactor={value}\n"));
        config.map(|config| (config.replica.log_sent_permille, config.warnings.len()))
    };
    assert_eq!(
        ["0.33", "1", "0", "-1", "0.0001"].map(|value| share(value).unwrap()),
        [(Some(330), 0), (Some(1000), 0), (Some(0), 0), (None, 0), (Some(1), 0)]
    );
    assert!(share("1.5").unwrap_err().to_string().contains("expected a number up to 1"));
}

#[test]
fn all_faults_are_reported_at_once_by_line() {
    let text = "dataDir=\ntickTime=soon\nclientPort=99999\nsecureClientPort=2182\nsnapCount=x\nserver.300=a:1:2\nserver.1=a:1\n";
    let error = read(text).unwrap_err();
    let places: Vec<Place> = error.faults.iter().map(|fault| fault.place).collect();
    assert_eq!(places, (1..=7).map(Place::Line).collect::<Vec<_>>());
    let message = error.to_string();
    for said in [
        "zoo.cfg:1: dataDir",
        "\"soon\"",
        "0 to 65535",
        "TLS",
        "a whole number",
        "0 to 255",
        "no election port",
    ] {
        assert!(message.contains(said), "{said}: {message}");
    }
}

#[test]
fn keys_without_effect_and_unknown_ones_are_warned_of() {
    let config = read("dataDir=/x\nclientPort=1\nflushDelay=1\nadmin.serverPort=8080\n").unwrap();
    assert_eq!(
        config.warnings.iter().map(|warning| warning.place).collect::<Vec<_>>(),
        [Place::Line(3), Place::Line(4)]
    );
    let config = read("dataDir=/x\nclientPort=1\nautopurge.purgeInteval=1\n").unwrap();
    assert!(config.warnings[0].message.ends_with("did you mean autopurge.purgeInterval?"));
}

#[test]
fn a_server_without_its_number_is_told_to_write_it() {
    for (id, found) in [("4", "\"4\""), ("x", "\"x\""), ("", "nothing")] {
        let (_directory, data) = directory(id);
        let message = read(&format!("{data}{ENSEMBLE}")).unwrap_err().to_string();
        assert!(message.contains(found) && message.contains("one of 1, 2, 3"), "{message}");
    }
}

#[test]
fn an_override_stands_over_the_file() {
    let overrides = [("clientPort".to_owned(), "7".to_owned())];
    let config = ServiceConfig::read("zoo.cfg", b"dataDir=/x\nclientPort=1\n", &overrides).unwrap();
    assert_eq!((config.client_port, config.warnings.len()), (7, 0));
}

#[test]
fn a_server_on_the_network_that_serves_loopback_only_is_warned_of() {
    let (_directory, data) = directory("1");
    let text = format!("{data}{}", ENSEMBLE.replace("127.0.0.1", "10.0.0.1"));
    let config = read(&text).unwrap();
    assert_eq!(config.client_host, "127.0.0.1");
    assert!(config.warnings.iter().any(|warning| warning.message.contains("clientPortAddress")));
    let config = read(&format!("{text}clientPortAddress=0.0.0.0\n")).unwrap();
    assert_eq!((config.client_host.as_str(), config.warnings.len()), ("0.0.0.0", 0));
}

#[test]
fn standalone_server_takes_its_client_port_from_its_only_line() {
    let config = read("dataDir=/x\nstandaloneEnabled=true\nserver.1=localhost:2888:3888;2181\n").unwrap();
    assert_eq!((config.client_port, config.members.len()), (2181, 0));
    let config = read("dataDir=/x\nclientPort=7\nserver.1=localhost:2888:3888;0.0.0.0:2181\n").unwrap();
    assert_eq!((config.client_host.as_str(), config.client_port), ("127.0.0.1", 7));
}

#[test]
fn numbers_are_read_as_zookeeper_reads_them() {
    let config = read(
        "dataDir=/x\ndataLogDir=\nclientPort=1\njute.maxbuffer=0x1fffff\nautopurge.purgeInterval=-1\n\
         maxClientCnxns=-1\nsnapCount=1\n",
    )
    .unwrap();
    assert_eq!((config.replica.frame_bytes_max, config.replica.snapshots_kept), (0x1f_ffff, None));
    assert_eq!((config.connections_per_ip_max, config.replica.snapshot_every), (usize::MAX, 2));
    assert_eq!(config.log_directory, config.data_directory);
    assert_eq!(config.warnings.len(), 1, "{:?}", config.warnings);
}

#[test]
fn members_may_be_in_a_dynamic_file() {
    let (directory, data) = directory("0");
    let path = directory.path().join("zoo.cfg.dynamic");
    let text = format!("{data}initLimit=5\nsyncLimit=2\ndynamicConfigFile={}\n", path.display());
    assert!(read(&text).unwrap_err().to_string().starts_with("zoo.cfg:4: dynamicConfigFile: found in "));
    fs::write(&path, "server.0=localhost:1:2:participant;3\nserver.1=localhost:4:5;\nversion=100000000\n")
        .unwrap();
    let config = read(&text).unwrap();
    assert_eq!((config.id.0, config.members.len(), config.client_port), (0, 2, 3));
}

#[test]
fn tls_and_sasl_are_never_dropped_even_behind_a_byte_order_mark() {
    for (line, reason) in [
        ("secureClientPort=2281", "load_secured"),
        ("sslquorum=true", "Did you mean sslQuorum"),
        ("sslQuorum=True", "load_secured"),
        ("java.security.auth.login.config=/x", "load_secured"),
        ("zookeeper.sessionRequireClientSASLAuth=true", "load_secured"),
    ] {
        let error = read(&format!("\u{feff}{line}\ndataDir=/x\nclientPort=1\n")).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn ttl_nodes_stay_off_beside_server_255() {
    let (_directory, data) = directory("1");
    let text = format!("{data}{ENSEMBLE}extendedTypesEnabled=true\n");
    assert!(read(&text).unwrap().replica.ttl_nodes);
    let config = read(&text.replace("server.3", "server.255")).unwrap();
    assert!(!config.replica.ttl_nodes && config.warnings[0].message.contains("below 255"));
}
