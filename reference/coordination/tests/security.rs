//! TLS and SASL over real sockets. `.ci/zookeeper-security` adds kazoo and ZooKeeper's own client and server.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use highwater_coordination::{Server, ServiceConfig};
use highwater_jute::connect::{ConnectRequest, ReplyHeader, RequestHeader};
use highwater_jute::{Acl, ErrorCode, Id, OpCode, Record, encode};
use highwater_net::TcpStream;
use highwater_ports::Reservations;
use highwater_security::zookeeper::TlsConnector;
use highwater_security::{Authority, Stream};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, Error, SaslOptions};

const SASL: &str = "java.security.auth.login.config=@/jaas\n";
const TLS: &str = "secureClientPort=0\nssl.keyStore.location=@/server\nssl.trustStore.location=@/ca\n";
const QUORUM_STORES: &str = "ssl.quorum.keyStore.location=@/server\nssl.quorum.trustStore.location=@/ca\n";
const OWN: CreateOptions<'_> = CreateMode::Persistent.with_acls(Acls::creator_all());

/// The steps of a rolling upgrade, each on top of the one before.
const QUORUM_STEPS: [&str; 3] = [
    "portUnification=true\nquorum.auth.enableSasl=true\n",
    "sslQuorum=true\nquorum.auth.learnerRequireSasl=true\n",
    "portUnification=false\nquorum.auth.serverRequireSasl=true\n",
];

const JAAS: &str = "\u{feff}Server { MODULE user_ann=hunter2 user_bob=hunter2 user_root=hunter2; };\r
QuorumServer { MODULE user_peer=hunter2; };
QuorumLearner { MODULE username=peer password=hunter2; };
Kerberos { com.sun.security.auth.module.Krb5LoginModule required; };";

async fn within<T>(act: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), act).await.expect("in time")
}

/// A directory with stores and a JAAS file. In settings, `@` stands for it.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        let (site, mut authority) = (Self(tempfile::tempdir().unwrap()), Authority::new("ca").unwrap());
        site.write(
            "jaas",
            &JAAS.replace("MODULE", "org.apache.zookeeper.server.auth.DigestLoginModule required"),
        );
        site.write("ca", &authority.certificate);
        site.write("server", &authority.issue("server", &["127.0.0.1"]).unwrap());
        site.write("foreign", &Authority::new("ca").unwrap().issue("ann", &["127.0.0.1"]).unwrap());
        for name in ["ann", "bob", "root"] {
            site.write(name, &authority.issue(name, &[]).unwrap());
        }
        authority.expiry = SystemTime::now() - Duration::from_secs(3600);
        site.write("expired", &authority.issue("ann", &[]).unwrap());
        site
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.0.path().display())
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    async fn start(&self, id: usize, text: &str) -> Result<Server, String> {
        std::fs::create_dir_all(self.path(&id.to_string())).unwrap();
        self.write(&format!("{id}/myid"), &id.to_string());
        self.write("zoo.cfg", &format!("dataDir=@/{id}\n{text}").replace("@/", &self.path("")));
        let loaded = ServiceConfig::load_secured(self.path("zoo.cfg").as_ref(), &[]);
        assert!(!format!("{loaded:?}").contains("hunter2"));
        let (config, security) = loaded.map_err(|error| error.to_string())?;
        Server::start_secured(config, security).await.map_err(|error| error.to_string())
    }

    async fn alone(&self, text: &str) -> Server {
        let mut server = self.start(1, text).await.unwrap();
        within(server.serves()).await.unwrap();
        server
    }

    /// Connects in plaintext, or with TLS and this key store, which is none if it is empty.
    async fn connect(&self, address: SocketAddr, store: Option<&str>) -> io::Result<Stream> {
        let socket = TcpStream::connect(address).await?;
        let Some(store) = store else { return Ok(socket.into()) };
        let stores = [("trustStore.location", "ca"), ("keyStore.location", store)];
        let stores =
            stores.into_iter().filter(|(_, name)| !name.is_empty()).map(|(key, name)| (key, self.path(name)));
        within(TlsConnector::new(&stores.collect(), "").unwrap().connect(socket, "127.0.0.1")).await
    }

    async fn session(&self, address: SocketAddr, store: Option<&str>) -> io::Result<Stream> {
        let mut stream = self.connect(address, store).await?;
        let hello = ConnectRequest { timeout: 60_000, ..ConnectRequest::default() };
        within(stream.exchange(&encode(&encode(&hello)), 100)).await?;
        Ok(stream)
    }
}

/// Returns the length of the response.
async fn ask(stream: &mut Stream, op: OpCode, body: &[&[u8]]) -> Result<usize, ErrorCode> {
    let request = [encode(&RequestHeader { xid: 1, op: op.number() }), body.concat()].concat();
    let response =
        within(stream.exchange(&encode(&request), 2 << 20)).await.map_err(|_| ErrorCode::ConnectionLoss)?;
    match ReplyHeader::read(&mut &response[..]).unwrap().err {
        0 => Ok(response.len()),
        error => Err(ErrorCode::from_number(error).unwrap()),
    }
}

async fn create(stream: &mut Stream, scheme: &str, id: &str) -> Result<usize, ErrorCode> {
    let acl = vec![Acl { perms: 31, id: Id { scheme: scheme.into(), id: id.into() } }];
    ask(stream, OpCode::Create, &[b"\0\0\0\x02/a", &encode(&vec![7_u8; 500_000]), &encode(&acl), &[0; 4]])
        .await
}

async fn get(stream: &mut Stream) -> Result<usize, ErrorCode> {
    ask(stream, OpCode::GetData, &[b"\0\0\0\x02/a\0"]).await
}

async fn log_in(server: &Server, user: &'static str, password: &'static str) -> Result<Client, Error> {
    let connector = Client::connector()
        .with_session_timeout(Duration::from_secs(60))
        .with_sasl(SaslOptions::digest_md5(user, password));
    let client = within(connector.connect(&server.address().to_string())).await?;
    within(client.sync("/")).await.map(|()| client)
}

#[tokio::test]
async fn sasl_users_own_their_znodes_and_strangers_are_turned_away() {
    let site = Site::new();
    let server =
        site.alone(&format!("clientPort=0\n{SASL}superUser.1=root\nsessionRequireClientSASLAuth=true")).await;
    log_in(&server, "ann", "hunter2").await.unwrap().create("/a", b"", &OWN).await.unwrap();
    for (user, error) in [("ann", None), ("bob", Some(Error::NoAuth)), ("root", None)] {
        assert_eq!(
            log_in(&server, user, "hunter2").await.unwrap().get_data("/a").await.err(),
            error,
            "{user}"
        );
    }
    for (user, password) in [("ann", "wrong"), ("peer", "hunter2")] {
        assert_eq!(log_in(&server, user, password).await.err(), Some(Error::AuthFailed));
    }
    let mut stranger = site.session(server.address(), None).await.unwrap();
    assert_eq!(get(&mut stranger).await, Err(ErrorCode::SessionClosedRequireSaslAuth));
    assert_eq!(get(&mut stranger).await, Err(ErrorCode::ConnectionLoss));
}

#[tokio::test]
async fn a_certificate_is_an_identity_while_it_is_trusted() {
    let site = Site::new();
    let address = site.alone(&format!("{TLS}X509AuthenticationProvider.superUser=CN=root")).await.address();
    let mut ann = site.session(address, Some("ann")).await.unwrap();
    for scheme in ["x509", "sasl"] {
        assert_eq!(create(&mut ann, scheme, "ann").await, Err(ErrorCode::InvalidAcl));
    }
    create(&mut ann, "x509", "CN=ann").await.unwrap();
    for (store, error) in [("bob", Some(ErrorCode::NoAuth)), ("root", None)] {
        assert_eq!(get(&mut site.session(address, Some(store)).await.unwrap()).await.err(), error);
    }
    for store in [None, Some(""), Some("foreign"), Some("expired")] {
        assert!(site.session(address, store).await.is_err(), "{store:?}");
    }
    let next = Authority::new("next").unwrap();
    site.write("ca", &next.certificate);
    site.write("server", &next.issue("server", &["127.0.0.1"]).unwrap());
    site.session(address, Some("server")).await.unwrap();
    assert!(site.session(address, Some("ann")).await.is_err());
    assert!(get(&mut ann).await.unwrap() > 500_000, "open connections stay");
}

#[tokio::test]
async fn a_unified_port_takes_both_and_the_scheme_is_enforced() {
    let site = Site::new();
    let more = "client.portUnification=true\nssl.clientAuth=want\nenforce.auth.enabled=true\nenforce.auth.schemes=x509";
    let address = site.alone(&format!("clientPort=0\n{TLS}{more}")).await.address();
    let refused = ErrorCode::SessionClosedRequireSaslAuth;
    for (store, error) in [(None, refused), (Some(""), refused), (Some("ann"), ErrorCode::NoNode)] {
        assert_eq!(get(&mut site.session(address, store).await.unwrap()).await, Err(error));
    }
}

/// The settings of two servers, and their ports.
fn pair(reserved: &mut Reservations) -> (String, [u16; 4]) {
    let ports @ [a, b, c, d] = [(); 4].map(|()| reserved.any().unwrap());
    let members = format!("server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\n");
    (format!("clientPort=0\ninitLimit=10\nsyncLimit=10\n{members}{SASL}{QUORUM_STORES}"), ports)
}

#[tokio::test]
async fn servers_one_step_apart_in_a_rolling_upgrade_form_an_ensemble() {
    let mut reserved = Reservations::default();
    for steps in [[0, 1], [1, 0], [1, 2], [2, 1], [2, 3], [3, 3]] {
        let (site, text, mut servers) = (Site::new(), pair(&mut reserved).0, Vec::new());
        for (id, step) in (1..).zip(steps) {
            servers.push(site.start(id, &(text.clone() + &QUORUM_STEPS[..step].concat())).await.unwrap());
        }
        for server in &mut servers {
            within(server.serves()).await.unwrap();
        }
        log_in(&servers[0], "ann", "hunter2").await.unwrap().create("/a", &[7; 200_000], &OWN).await.unwrap();
        let (data, _) = log_in(&servers[1], "ann", "hunter2").await.unwrap().get_data("/a").await.unwrap();
        assert_eq!(data, [7; 200_000], "{steps:?}");
    }
}

#[tokio::test]
async fn only_a_member_hears_a_vote() {
    let mut reserved = Reservations::default();
    let all = QUORUM_STEPS.concat();
    for (more, store, hears) in [
        ("sslQuorum=true", Some("server"), true),
        ("sslQuorum=true", None, false),
        ("sslQuorum=true", Some("foreign"), false),
        ("sslQuorum=true", Some("ann"), false),
        ("sslQuorum=true\nssl.quorum.hostnameVerification=false", Some("ann"), true),
        (&all, Some("server"), false),
    ] {
        let (site, (text, ports)) = (Site::new(), pair(&mut reserved));
        let _server = site.start(1, &(text + more)).await.unwrap();
        let vote = async {
            let mut stream = site.connect(([127, 0, 0, 1], ports[1]).into(), store).await?;
            // The greeting of server 2, and the first byte of a notification.
            stream.write_all(&[0, 0, 0, 0, 0, 0, 0, 2, 0]).await?;
            stream.read_u32().await
        };
        assert_eq!(within(vote).await.is_ok(), hears, "{more} {store:?}");
    }
}

#[tokio::test]
async fn a_setting_that_cannot_be_honoured_stops_the_start() {
    let site = Site::new();
    site.write("damaged", "Server { hunter2 };");
    for (line, reason) in [
        ("ssl.keyStore.location=@/damaged", "ssl.keyStore.location=@/damaged: it is damaged"),
        ("ssl.keyStore.passwordPath=@/none", "ssl.keyStore.passwordPath=@/none: "),
        ("ssl.trustStore.location=", "set ssl.trustStore.location"),
        ("ssl.keystore.password=hunter2", "expected keyStore.password"),
        ("ssl.keyStore.type=BCFKS", "not supported"),
        ("ssl.crl=true", "not supported"),
        ("ssl.clientAuth=required", "need or want or none"),
        ("ssl.enabledProtocols=TLSv1.1", "ssl.enabledProtocols and ssl.ciphersuites"),
        ("java.security.auth.login.config=@/damaged", "@/damaged: section 1"),
        ("java.security.auth.login.config=\nsessionRequireClientSASLAuth=true", "Server is missing"),
        ("sasl.serverconfig=Kerberos", "Kerberos, which is not supported"),
        ("sessionRequireClientSaslAuth=true", "Did you mean"),
        ("enforce.auth.enabled=true", "enforce.auth.schemes: found nothing"),
        ("quorum.auth.serverRequireSasl=true", "Set quorum.auth.learnerRequireSasl"),
        ("authProvider.1=my.Provider", "Java classes"),
    ] {
        let error = site
            .start(1, &format!("{TLS}{SASL}ssl.keyStore.password=hunter2\n{line}"))
            .await
            .expect_err(line);
        assert!(
            error.contains(&reason.replace("@/", &site.path(""))) && !error.contains("hunter2"),
            "{error}"
        );
    }
}
