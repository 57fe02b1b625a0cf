//! Settings of the kind that Strimzi generates: mutual TLS between the nodes, with secrets from providers.

use std::fs;

use highwater_core::Uuid;
use highwater_security::{Acceptor, Authority, KubernetesResource};
use highwater_server::config::ServerConfig;
use highwater_server::{Server, Sockets};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Connection, address, creation, format, run, socket, topic};

const LISTENERS: [(&str, &str); 4] = [
    ("CONTROLPLANE-9090", "SSL"),
    ("REPLICATION-9091", "SSL"),
    ("PLAIN-9092", "PLAINTEXT"),
    ("SCRAM-9094", "SASL_SSL"),
];

const COMMON: &str = "
config.providers=strimzienv,strimzisecrets,strimzifile,strimzidir
config.providers.strimzienv.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.strimzisecrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider
config.providers.strimzifile.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.strimzidir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.strimzidir.param.allowed.paths=HOME
controller.listener.names=CONTROLPLANE-9090
sasl.enabled.mechanisms=
ssl.endpoint.identification.algorithm=HTTPS
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:CN=operator,O=io.strimzi;User:CN=shop-kafka;User:ANONYMOUS
";

const OF_BROKER: &str = "
inter.broker.listener.name=REPLICATION-9091
broker.rack=${strimzidir:HOME:rack.id}
listener.name.scram-9094.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.scram-9094.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required ;
listener.name.scram-9094.max.connection.creation.rate=10
metric.reporters=com.example.Reporter
";

fn stores(listener: &str) -> String {
    let settings = [
        "keystore.type=PEM",
        "keystore.key=${strimzidir:HOME:node.pem}",
        "keystore.certificate.chain=${strimzidir:HOME:node.pem}",
        "truststore.type=PEM",
        "truststore.certificates=${strimzidir:HOME:ca.crt}",
        "client.auth=required",
    ];
    settings.map(|setting| format!("listener.name.{}.ssl.{setting}\n", listener.to_lowercase())).concat()
}

#[test]
fn broker_joins_its_controller_and_forwards_to_it() {
    run(async {
        let (home, authority) = (tempfile::tempdir().unwrap(), Authority::new("cluster-ca").unwrap());
        let store = authority.issue("shop-kafka", &["127.0.0.1"]).unwrap();
        for (name, text) in [("node.pem", &*store), ("ca.crt", &authority.certificate), ("rack.id", "east")] {
            fs::write(home.path().join(name), text).unwrap();
        }
        let mut of_controller = Sockets::from(LISTENERS.map(|(name, _)| (name.to_owned(), socket())));
        let of_broker = of_controller.split_off("PLAIN-9092");
        let voter = of_controller["CONTROLPLANE-9090"].local_addr().unwrap();
        let mut servers = Vec::new();
        for (id, role, sockets, known, own) in [
            (0, "controller", of_controller, &LISTENERS[..1], ""),
            (1, "broker", of_broker, &LISTENERS[..], OF_BROKER),
        ] {
            let listeners = sockets.iter().map(|(name, it)| format!("{name}://{}", it.local_addr().unwrap()));
            let listeners = Vec::from_iter(listeners).join(",");
            let protocols =
                Vec::from_iter(known.iter().map(|(name, protocol)| format!("{name}:{protocol}"))).join(",");
            let stores: String =
                known.iter().filter(|it| it.1.contains("SSL")).map(|it| stores(it.0)).collect();
            let text = format!(
                "{COMMON}{own}{stores}node.id={id}\nprocess.roles={role}\ncontroller.quorum.voters=0@{voter}\n\
                 listeners={listeners}\nadvertised.listeners={listeners}\nlistener.security.protocol.map={protocols}\n\
                 log.dirs=HOME/{id}\nmetadata.log.dir=HOME/{id}"
            );
            let text = text.replace("HOME", home.path().to_str().unwrap());
            let config = ServerConfig::read("strimzi.properties", text.as_bytes(), &[]).unwrap();
            format(&config.log_directory, id, Uuid(0xd000 + servers.len() as u128));
            servers.push(Server::start(config, sockets).await.unwrap());
        }
        servers[1].serves().await.unwrap();
        let mut connection = Connection::open(address(&servers[1], "PLAIN-9092")).await;
        assert_eq!(connection.ask(&creation(vec![topic("t", 1, 1)]), 7).await.topics[0].error_code, 0);
    });
}

/// Reads a Secret from a stand-in for the API server, whose certificate is for `host`. Returns the request too.
async fn secret(host: &str, status: u16) -> (Result<Vec<u8>, String>, String) {
    let (home, authority) = (tempfile::tempdir().unwrap(), Authority::new("kubernetes").unwrap());
    fs::write(home.path().join("ca"), &authority.certificate).unwrap();
    fs::write(home.path().join("token"), "ticket\n").unwrap();
    let store = authority.issue("api", &[host]).unwrap();
    let settings = [
        ("security.protocol", "SSL"),
        ("ssl.keystore.key", &store),
        ("ssl.keystore.certificate.chain", &store),
    ];
    let acceptor = Acceptor::new(&settings.into_iter().collect()).unwrap();
    let mut listener = highwater_net::TcpListener::bind("127.0.0.1", 0, 1).unwrap();
    let port = listener.local_addr().unwrap().port();
    let variable = move |name: &str| match name.strip_prefix("KUBERNETES_")? {
        "SERVICE_HOST" => Some("127.0.0.1".to_owned()),
        "SERVICE_PORT" => Some(port.to_string()),
        "CERTS_CA_FILE" => Some(home.path().join("ca").display().to_string()),
        "AUTH_SERVICEACCOUNT_TOKEN" => Some(home.path().join("token").display().to_string()),
        _ => None,
    };
    let read = tokio::task::spawn_blocking(move || KubernetesResource::Secret.read("shop/node-0", &variable));
    let mut request = String::new();
    if let Ok((mut stream, _)) = acceptor.accept(listener.accept("api").await.0).await {
        while !request.ends_with("\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap().into());
        }
        let body = r#"{"data": {"k": "dGVh"}}"#;
        let response = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
    }
    (read.await.unwrap().map(|values| values["k"].clone()), request)
}

#[test]
fn token_goes_only_to_the_api_server_and_refusals_say_why() {
    run(async {
        let (value, request) = secret("127.0.0.1", 200).await;
        assert_eq!(value.unwrap(), b"tea");
        assert!(
            request.starts_with("GET /api/v1/namespaces/shop/secrets/node-0 ")
                && request.contains("Bearer ticket\r")
        );
        assert!(secret("127.0.0.1", 403).await.0.unwrap_err().contains("needs a role"));
        let (value, request) = secret("other", 200).await;
        assert!(value.unwrap_err().contains("certificate") && request.is_empty());
        assert!(
            KubernetesResource::Secret
                .read("a/b", &|_| None)
                .unwrap_err()
                .contains("only in a Kubernetes pod")
        );
    });
}
