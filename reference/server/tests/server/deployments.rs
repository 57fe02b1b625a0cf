//! `server.properties` in the forms that container images, charts and operators generate.

use std::fs;

use highwater_coordination::ServiceConfig;
use highwater_core::batch::BatchBuilder;
use highwater_security::Authority;
use highwater_server::config::{ServerConfig, table};
use highwater_server::{Server, Sockets};
use highwater_wire::messages::ProduceRequest;
use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};

use crate::support::{Connection, brokers, create, run, until};

const NODE: &str = "process.roles=controller,broker\nnode.id=0\ncontroller.quorum.voters=0@localhost:9093\n\
    listeners=CLIENT://localhost:9092,CONTROL-9093://localhost:9093\ncontroller.listener.names=CONTROL-9093\n\
    inter.broker.listener.name=CLIENT\n\
    listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROL-9093:PLAINTEXT,UNUSED:SASL_SSL\n";

fn read(text: &str) -> Result<ServerConfig, String> {
    ServerConfig::read("s", text.as_bytes(), &[]).map_err(|error| error.to_string())
}

#[test]
fn settings_that_no_listener_uses_are_warned_of_without_their_values() {
    for line in [
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
        "ssl.endpoint.identification.algorithm=",
        "ssl.keystore.password=hunter2",
        "listener.name.unused.plain.sasl.jaas.config=hunter2",
        "listener.name.client.max.connections=3",
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
    ] {
        let warnings = read(&format!("{NODE}{line}")).unwrap().warnings;
        let [warning] = &warnings[..] else { panic!("{line}: {warnings:?}") };
        assert!(
            warning.message.starts_with("has no effect") && !warning.message.contains("hunter2"),
            "{warning}"
        );
    }
}

#[test]
fn security_that_is_asked_for_is_never_ignored() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
    let secured = NODE.replace("CLIENT:PLAINTEXT", "client:sasl_ssl");
    let on_zookeeper = "broker.id=1\nzookeeper.connect=localhost\n";
    for (text, reason) in [
        (format!("{secured}ssl.client.auht=required"), "Did you mean ssl.client.auth?"),
        (format!("{secured}listener.name.client.ssl.client.auth=yes"), "required"),
        (format!("{secured}listener.name.client.plian.sasl.jaas.config=x"), "unknown key"),
        (format!("{secured}delegation.token.secret.key=x"), "delegation tokens"),
        (NODE.replace("UNUSED", "CLIENT"), "two protocols"),
        (NODE.replace("CLIENT", "SSL").replace("listener.security", "#"), "CONTROL-9093, which is not in"),
        (format!("{on_zookeeper}security.inter.broker.protocol=SSL"), "the inter-broker listener SSL"),
        (format!("\u{feff}authorizer.class.name=Any\n{NODE}"), "other authorizers are not supported"),
        (format!("{NODE}\u{feff}authorizer.class.name=Any"), "other authorizers are not supported"),
        (format!("{on_zookeeper}zookeeper.ssl.client.enable=true"), "TLS to ZooKeeper"),
        (format!("{on_zookeeper}zookeeper.set.acl=yes"), "true or false"),
        (format!("{on_zookeeper}{authorizer}"), "not supported on ZooKeeper"),
        (format!("{NODE}{authorizer}super.users=User:a;b"), "TYPE:NAME"),
        (format!("{NODE}{authorizer}allow.everyone.if.no.acl.found=yes"), "true or false"),
    ] {
        let error = read(&text).expect_err(&text);
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn listeners_own_security_settings_come_before_the_common_ones() {
    let text = NODE.replace("CLIENT:PLAINTEXT", "CLIENT:SASL_SSL").replace("9093:PLAINTEXT", "9093:SSL")
        + "listener.name.control-9093.ssl.keystore.type=PEM\nssl.keystore.type=JKS\nssl.client.auth=required";
    let config = read(&text).unwrap();
    let values = |name| Vec::from_iter(config.security_settings(name).into_values());
    assert_eq!(values("CLIENT"), ["SASL_SSL", "JKS"]);
    assert_eq!(values("CONTROL-9093"), ["SSL", "required", "PEM"]);
    assert!(config.warnings[0].message.contains("listener.name.client.ssl.client.auth"));
}

#[test]
fn hosts_and_ports_that_kafka_fills_in_may_be_left_out() {
    for own in ["0@:9093", "0@0.0.0.0:9093"] {
        assert_eq!(read(&NODE.replace("0@localhost:9093", own)).unwrap().voters[0].host, "127.0.0.1");
    }
    let text = NODE.replace("//localhost", "//0.0.0.0") + "advertised.listeners=CLIENT://:9092";
    assert_ne!(read(&text).unwrap().advertised_listeners[0].host, "0.0.0.0");
    let config = read("process.roles=\nbroker.id=1\nzookeeper.connect=a, b:7,[::1]/kafka").unwrap();
    assert_eq!(config.zookeeper.unwrap().connect, "a:2181,b:7,[::1]:2181/kafka");
}

#[test]
fn providers_fill_in_values_within_what_they_are_allowed() {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join("zone"), "east\n").unwrap();
    fs::write(home.path().join("more"), "row=7\n").unwrap();
    let rack = |value: &str| {
        let package = "org.apache.kafka.common.config.provider";
        let text = format!(
            "{NODE}config.providers=env,file,dir,vault\nconfig.providers.vault.class=com.example.Vault\n\
             config.providers.env.class={package}.EnvVarConfigProvider\n\
             config.providers.env.param.allowlist.pattern=PA.*\n\
             config.providers.file.class={package}.FileConfigProvider\n\
             config.providers.dir.class={package}.DirectoryConfigProvider\n\
             config.providers.dir.param.allowed.paths=HOME\nssl.key.password=${{vault:unused}}\nbroker.rack={value}"
        );
        let config = read(&text.replace("HOME", home.path().to_str().unwrap()))?;
        Ok::<_, String>(config.setting(table::find("broker.rack").unwrap()).value.unwrap().to_owned())
    };
    assert_eq!(rack("${other:x}-${file:HOME/more:row}-${dir:HOME:zone}").unwrap(), "${other:x}-7-east");
    assert_eq!(rack("${env:PATH}").unwrap(), std::env::var("PATH").unwrap());
    for (value, reason) in [
        ("${env:LANG}", "allowlist.pattern"),
        ("${env:PATH_THAT_IS_NOT_SET}", "not found"),
        ("${dir:HOME:../zone}", "allowed.paths"),
        ("${file:HOME/more:column}", "no valid property column"),
        ("${vault:x}", "com.example.Vault"),
    ] {
        let error = rack(value).unwrap_err();
        assert!(error.contains("broker.rack") && error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn broker_without_an_id_gets_one_from_zookeeper_and_keeps_it() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path().display();
    let config =
        ServiceConfig::read("zoo.cfg", format!("dataDir={home}/zk\nclientPort=0").as_bytes(), &[]).unwrap();
    let zookeeper = highwater_coordination::Server::start(config).await.unwrap();
    for (directory, id) in [("a", 1001), ("b", 1002), ("a", 1001)] {
        let text = format!(
            "broker.id=-1\nzookeeper.connect={}\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs={home}/{directory}",
            zookeeper.address()
        );
        let server = Server::start(read(&text).unwrap(), Sockets::new()).await.unwrap();
        server.serves().await.unwrap();
        assert_eq!(server.config().node_id.0, id);
        server.stop().await.unwrap();
    }
}

#[test]
fn brokers_on_zookeeper_replicate_over_mutual_tls() {
    run(async {
        let (home, authority) = (tempfile::tempdir().unwrap(), Authority::new("a").unwrap());
        fs::write(home.path().join("key"), authority.issue("b", &["127.0.0.1"]).unwrap()).unwrap();
        fs::write(home.path().join("trust"), &authority.certificate).unwrap();
        let home = home.path().display();
        let config =
            ServiceConfig::read("zoo.cfg", format!("dataDir={home}/zk\nclientPort=0").as_bytes(), &[]);
        let zookeeper = highwater_coordination::Server::start(config.unwrap()).await.unwrap();
        let mut servers = Vec::new();
        for id in [1, 2] {
            let text = format!(
                "broker.id={id}\nzookeeper.connect={}\nlog.dirs={home}/{id}\nsecurity.inter.broker.protocol=SSL\n\
                 listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0\nssl.client.auth=required\nssl.keystore.type=PEM\n\
                 ssl.keystore.location={home}/key\nssl.truststore.type=PEM\nssl.truststore.location={home}/trust",
                zookeeper.address()
            );
            servers.push(Server::start(read(&text).unwrap(), Sockets::new()).await.unwrap());
        }
        for server in &servers {
            until("both are registered", async || brokers(server).await == 2).await;
        }
        let mut connection = Connection::to(&servers[1]).await;
        create(&mut connection, "t", 2, 2).await;
        let mut batch = BatchBuilder::new(0, -1);
        batch.record(0, None, None);
        let records = Some(bytes::Bytes::from(batch.build()));
        let partition_data =
            [0, 1].map(|index| PartitionProduceData { index, records: records.clone() }).into();
        let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() };
        until("the follower has a record", async || {
            connection.ask(&request, 9).await;
            servers[0]
                .node()
                .look(|node| node.replicas().any(|it| it.isr.len() == 2 && it.log.end() > 0))
                .await
                .unwrap()
        })
        .await;
    });
}

#[test]
fn options_in_the_warning_of_loopback_bind_all_addresses() {
    let by_default = "broker.id=1\nzookeeper.connect=zk\nadvertised.listeners=PLAINTEXT://kafka:9092\n";
    for text in [&NODE.replace("//localhost", "//"), by_default] {
        let warnings = read(text).expect("accepted").warnings;
        let warning =
            warnings.iter().find(|warning| warning.message.contains("loopback")).expect("a warning");
        let options: Vec<&str> = warning.message.split(" --override ").skip(1).collect();
        let config = read(&format!("{text}{}", options.join("\n"))).expect("accepted");
        assert!(config.listeners.iter().all(|listener| listener.host == "0.0.0.0"), "{warning}");
    }
}
