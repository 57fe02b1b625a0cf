//! Tests servers over real sockets, with a third-party client and with bytes that no client would send.

use std::net::SocketAddr;
use std::time::Duration;

use highwater_coordination::{Server, ServiceConfig};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, EnsembleUpdate, Error, EventType};

/// The timeout for every wait in these tests.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

async fn within<T>(what: &str, act: impl Future<Output = T>) -> T {
    timeout(WAIT_TIMEOUT, act).await.unwrap_or_else(|_| panic!("{what}: not within {WAIT_TIMEOUT:?}"))
}

async fn start(directory: &TempDir, text: &str) -> Server {
    let text =
        format!("dataDir={}\n4lw.commands.whitelist=*\ntickTime=500\n{text}", directory.path().display());
    let config = ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).unwrap();
    Server::start(config).await.unwrap()
}

/// A standalone server that is serving, with these lines in its configuration.
async fn alone_in(directory: &TempDir, text: &str) -> Server {
    let mut server = start(directory, &format!("clientPort=0\n{text}")).await;
    within("a server alone", server.serves()).await.unwrap();
    server
}

/// Such a server in a new directory, and a client of it.
async fn alone(text: &str) -> (TempDir, Server, Client) {
    let directory = tempfile::tempdir().unwrap();
    let server = alone_in(&directory, text).await;
    let client = client(server.address()).await;
    (directory, server, client)
}

const OPEN: CreateOptions<'_> = CreateMode::Persistent.with_acls(Acls::anyone_all());

async fn client(address: SocketAddr) -> Client {
    within("a session", Client::connect(&address.to_string())).await.unwrap()
}

async fn word(address: SocketAddr, word: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(word.as_bytes()).await.unwrap();
    let mut answer = String::new();
    within(word, stream.read_to_string(&mut answer)).await.unwrap();
    answer
}

/// Waits until the server closes the connection, discarding anything that it sends first.
async fn closed(mut stream: TcpStream) {
    let reading = async {
        let mut bytes = [0; 4096];
        while let Ok(1..) = stream.read(&mut bytes).await {}
    };
    within("the end of a connection", reading).await;
}

#[tokio::test]
async fn a_watch_tells_of_what_another_client_does() {
    let (_directory, server, one) = alone("").await;
    let other = client(server.address()).await;
    one.create("/a", b"1", &OPEN).await.unwrap();
    let (data, stat, watcher) = one.get_and_watch_data("/a").await.unwrap();
    assert_eq!((data.as_slice(), stat.version), (&b"1"[..], 0));
    other.set_data("/a", b"2", Some(0)).await.unwrap();
    assert_eq!(within("an event", watcher.changed()).await.event_type, EventType::NodeDataChanged);
    assert_eq!(other.set_data("/a", b"3", Some(0)).await.unwrap_err(), Error::BadVersion);
}

#[tokio::test]
async fn what_was_acknowledged_is_there_after_a_restart() {
    let (directory, server, first) = alone("").await;
    first.create("/kept", b"x", &OPEN).await.unwrap();
    drop(first);
    within("the end", server.stop()).await.unwrap();
    let server = alone_in(&directory, "").await;
    assert_eq!(client(server.address()).await.get_data("/kept").await.unwrap().0, b"x");
}

#[tokio::test]
async fn a_connection_that_makes_no_sense_ends_and_no_other_does() {
    let (_directory, server, good) = alone("").await;
    let hostile: [&[u8]; 5] = [
        // A length above jute.maxbuffer, a negative length, an invalid ConnectRequest, an empty frame, and
        // HTTP.
        &[0x7f, 0xff, 0xff, 0xff],
        &[0xff, 0xff, 0xff, 0xff],
        &[0, 0, 0, 3, 1, 2, 3],
        &[0, 0, 0, 0],
        b"GET / HTTP/1.1\r\n\r\n",
    ];
    for bytes in hostile {
        let mut stream = TcpStream::connect(server.address()).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        closed(stream).await;
    }
    assert!(good.check_stat("/").await.unwrap().is_some());
}

#[tokio::test]
async fn words_are_answered_if_they_are_allowed() {
    let (_directory, server, _client) = alone("").await;
    assert_eq!(word(server.address(), "ruok").await, "imok");
    assert!(word(server.address(), "srvr").await.contains("Mode: standalone\n"));
    assert!(word(server.address(), "mntr").await.contains("zk_server_state\tstandalone\n"));
    assert!(word(server.address(), "dump").await.contains("Session Sets (1)/(1):"));
    let directory = tempfile::tempdir().unwrap();
    let text = format!("dataDir={}\nclientPort=0\n", directory.path().display());
    let server = Server::start(ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).unwrap()).await.unwrap();
    let refused = word(server.address(), "ruok").await;
    assert_eq!(refused, "ruok is not executed because it is not in the whitelist.\n");
}

#[tokio::test]
async fn more_connections_of_an_address_than_allowed_are_closed() {
    let (_directory, server, one) = alone("maxClientCnxns=2\n").await;
    let other = client(server.address()).await;
    closed(TcpStream::connect(server.address()).await.unwrap()).await;
    for client in [one, other] {
        assert!(client.check_stat("/").await.unwrap().is_some());
    }
}

#[tokio::test]
async fn three_servers_go_on_without_their_leader() {
    let mut reserved = highwater_ports::Reservations::default();
    let ports: Vec<u16> = (0..9).map(|_| reserved.any().unwrap()).collect();
    let lines: String = (0..3)
        .map(|id| format!("server.{id}=127.0.0.1:{}:{}\n", ports[id * 3 + 1], ports[id * 3 + 2]))
        .collect();
    let (mut directories, mut servers) = (Vec::new(), Vec::new());
    for id in 0..3 {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("myid"), id.to_string()).unwrap();
        let port = ports[id * 3];
        servers.push(
            start(&directory, &format!("clientPort={port}\ninitLimit=20\nsyncLimit=10\n{lines}")).await,
        );
        directories.push(directory);
    }
    let mut leader = None;
    for (index, server) in servers.iter_mut().enumerate() {
        if within("an ensemble", server.serves()).await.unwrap() == highwater_coordination::Mode::Leading {
            leader = Some(index);
        }
    }
    let first = servers[leader.expect("one leads")].address();
    let output = word(first, "srvr").await;
    let zxid = output.lines().find_map(|line| line.strip_prefix("Zxid: 0x")).expect("a zxid");
    assert!(
        zxid.len() > 8 && zxid.ends_with("00000000"),
        "{zxid} is not the beginning of the leader's epoch"
    );
    let addresses: Vec<String> = servers.iter().map(|server| server.address().to_string()).collect();
    let client = within("a session", Client::connect(&addresses.join(","))).await.unwrap();
    client.create("/before", b"", &OPEN).await.unwrap();
    within("the leader's end", servers.remove(leader.expect("one leads")).stop()).await.unwrap();
    let written = async {
        while let Err(error) = client.create("/after", b"", &OPEN).await {
            assert!(matches!(error, Error::ConnectionLoss), "{error}");
        }
    };
    within("a write after the leader's end", written).await;
    assert!(client.check_stat("/before").await.unwrap().is_some());
}

#[tokio::test]
async fn pipelined_reads_of_a_large_node_are_all_answered_in_order() {
    let (_directory, _server, client) = alone("minSessionTimeout=60000\nmaxSessionTimeout=60000\n").await;
    let data = vec![7; 1_000_000];
    client.create("/large", &data, &OPEN).await.unwrap();
    for _ in 0..200 {
        client.check_stat("/").await.unwrap();
    }
    // The client sends each request as soon as it is created. The second round queues behind a write.
    let round = || -> (Vec<_>, _) {
        ((0..100).map(|_| client.get_data("/large")).collect(), client.set_data("/large", &data, None))
    };
    for (version, (reads, write)) in (0..).zip([round(), round()]) {
        for read in reads {
            let (found, stat) = within("a read", read).await.unwrap();
            assert_eq!((found.len(), stat.version), (data.len(), version));
        }
        within("a write", write).await.unwrap();
    }
    let mut reader = client.new_multi_reader();
    for _ in 0..100 {
        reader.add_get_data("/large").unwrap();
    }
    assert!(matches!(within("a multi-read", reader.commit()).await, Err(Error::BadArguments(_))));
}

#[tokio::test]
async fn ip_authentication_succeeds_and_grants_no_other_address() {
    let (_directory, _server, client) = alone("").await;
    client.auth("ip", b"127.0.0.2").await.unwrap();
    let users = client.list_auth_users().await.unwrap();
    assert_eq!(users.iter().map(|user| user.user()).collect::<Vec<_>>(), ["127.0.0.1"]);
}

#[tokio::test]
async fn reconfig_is_answered_as_disabled() {
    let (_directory, _server, client) = alone("").await;
    let update = EnsembleUpdate::New { ensemble: ["server.1=127.0.0.1:1:2"].into_iter() };
    assert_eq!(client.update_ensemble(update, None).await.unwrap_err(), Error::ReconfigDisabled);
    assert!(client.check_stat("/").await.unwrap().is_some());
}

#[tokio::test]
async fn ttl_nodes_expire_once_they_are_switched_on() {
    let (_directory, _server, client) = alone("extendedTypesEnabled=true\n").await;
    for (path, ttl) in [("/long", Duration::from_secs(3600)), ("/short", Duration::from_millis(1))] {
        client.create(path, b"", &OPEN.with_ttl(ttl)).await.unwrap();
    }
    if let (Some(_), watcher) = client.check_and_watch_stat("/short").await.unwrap() {
        assert_eq!(within("the expiry", watcher.changed()).await.event_type, EventType::NodeDeleted);
    }
    assert!(client.check_stat("/long").await.unwrap().is_some());
}

#[tokio::test]
async fn standalone_server_starts_with_a_myid_as_editors_save_it() {
    for myid in [&b"2\n"[..], b"\xef\xbb\xbf2\r\n", b"\xff\xfe2\0\r\0\n\0"] {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("myid"), myid).unwrap();
        let server = alone_in(&directory, "").await;
        assert_eq!(server.config().id.0, 2);
    }
}

#[tokio::test]
async fn identities_cannot_blow_up_a_transaction() {
    let (_directory, _server, client) = alone("").await;
    client.auth("digest", &vec![b'u'; 60_000]).await.unwrap();
    let own = CreateMode::Persistent.with_acls(Acls::creator_all());
    let mut multi = client.new_multi_writer();
    for index in 0..40 {
        multi.add_create(&format!("/{index}"), b"", &own).unwrap();
    }
    assert_eq!(multi.commit().await.err().map(Error::from), Some(Error::InvalidAcl));
    client.create("/0", b"", &own).await.unwrap();
    assert!(client.auth("digest", &vec![b'v'; 60_000]).await.is_err());
}
