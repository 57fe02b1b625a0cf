//! Tests connections and the four-letter words with a client that does only what it is told.

use std::net::SocketAddr;
use std::time::Duration;

use highwater_coordination::{Mode, Server, ServiceConfig};
use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader};
use highwater_jute::request::{AddWatchRequest, CreateRequest, MultiRequest, ReadRequest, SetDataRequest};
use highwater_jute::{Acl, ErrorCode, Id, Record, Request, encode};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

async fn within<T>(act: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(120), act).await.expect("within two minutes")
}

fn config(directory: &TempDir, text: &str) -> ServiceConfig {
    let data = directory.path().display();
    let text = format!("dataDir={data}\n4lw.commands.whitelist=*\nmaxSessionTimeout=600000\n{text}");
    ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).unwrap()
}

async fn alone(text: &str) -> (TempDir, Server) {
    let directory = tempfile::tempdir().unwrap();
    let mut server = Server::start(config(&directory, &format!("clientPort=0\n{text}"))).await.unwrap();
    within(server.serves()).await.unwrap();
    (directory, server)
}

/// Three servers, the leader first.
async fn three(text: &str) -> (highwater_ports::Reservations, Vec<(TempDir, Server)>) {
    let mut reserved = highwater_ports::Reservations::default();
    let line =
        |id| format!("server.{id}=127.0.0.1:{}:{}\n", reserved.any().unwrap(), reserved.any().unwrap());
    let lines: String = (1..=3).map(line).collect();
    let mut servers = Vec::new();
    for id in 1..=3 {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("myid"), id.to_string()).unwrap();
        let config =
            config(&directory, &format!("clientPort=0\ninitLimit=200\nsyncLimit=200\n{text}{lines}"));
        servers.push((directory, Server::start(config).await.unwrap()));
    }
    for index in 0..3 {
        if within(servers[index].1.serves()).await.unwrap() == Mode::Leading {
            servers.swap(0, index);
        }
    }
    (reserved, servers)
}

struct Client {
    stream: TcpStream,
    session: ConnectResponse,
}

impl Client {
    async fn new(address: SocketAddr) -> Self {
        Self::resume(address, &ConnectResponse::default(), 600_000).await
    }

    async fn resume(address: SocketAddr, session: &ConnectResponse, timeout: i32) -> Self {
        let (session_id, password) = (session.session_id, session.password.clone());
        let request = ConnectRequest { timeout, session_id, password, ..ConnectRequest::default() };
        let mut client =
            Self { stream: TcpStream::connect(address).await.unwrap(), session: session.clone() };
        client.stream.write_all(&encode(&encode(&request))).await.unwrap();
        client.session = ConnectResponse::read(&mut &client.frame().await.expect("a session")[..]).unwrap();
        assert_eq!(client.session.timeout, timeout);
        client
    }

    async fn frame(&mut self) -> Option<Vec<u8>> {
        let mut frame = vec![0; within(self.stream.read_u32()).await.ok()? as usize];
        within(self.stream.read_exact(&mut frame)).await.unwrap();
        Some(frame)
    }

    /// The error code, or `None` if the connection is closed instead.
    async fn ask(&mut self, request: &Request) -> Option<i32> {
        let mut frame = encode(&RequestHeader { xid: 26, op: request.op().number() });
        request.write(&mut frame);
        self.stream.write_all(&encode(&frame)).await.unwrap();
        Some(ReplyHeader::read(&mut &self.frame().await?[..]).unwrap().err)
    }
}

async fn word(address: SocketAddr, word: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(word).await.unwrap();
    let mut answer = String::new();
    within(stream.read_to_string(&mut answer)).await.unwrap();
    answer
}

fn watch(path: &str) -> ReadRequest {
    ReadRequest { path: path.to_owned(), watch: true }
}

fn set_root() -> Request {
    Request::SetData(SetDataRequest { path: "/".to_owned(), data: None, version: -1 })
}

/// `coordination/session/6`
#[tokio::test]
async fn connection_whose_session_has_moved_is_closed_and_can_take_it_back() {
    let (_ports, servers) = three("").await;
    let [leader, follower, other] = [0, 1, 2].map(|index| servers[index].1.address());
    let multi = Request::Multi(MultiRequest { ops: vec![set_root()] });
    let writes = [leader, follower].into_iter().flat_map(|home| [(home, set_root()), (home, multi.clone())]);
    for (home, request) in writes.chain([(leader, Request::Ping(()))]) {
        let mut client = Client::new(home).await;
        drop(Client::resume(other, &client.session, 600_000).await);
        assert_eq!(client.ask(&request).await, None, "{request:?}");
        assert_eq!(Client::resume(home, &client.session, 600_000).await.ask(&request).await, Some(0));
    }
}

#[tokio::test]
async fn silent_connection_is_closed_although_its_session_lives_on_elsewhere() {
    let (_ports, servers) = three("tickTime=500\n").await;
    let mut left = Client::resume(servers[1].1.address(), &ConnectResponse::default(), 5000).await;
    let mut moved = Client::resume(servers[0].1.address(), &left.session, 600_000).await;
    assert_eq!(left.frame().await, None);
    assert_eq!(moved.ask(&set_root()).await, Some(0));
}

#[tokio::test]
async fn half_a_connect_request_does_not_hold_a_connection_for_ever() {
    let (_directory, server) = alone("").await;
    assert_eq!(word(server.address(), &[0, 0, 0, 44, 0]).await, "");
}

#[tokio::test]
async fn ipv4_client_of_a_dual_stack_socket_is_known_by_its_ipv4_address() {
    let (_directory, server) = alone("clientPortAddress=::ffff:127.0.0.1\n").await;
    let address = SocketAddr::from(([127, 0, 0, 1], server.address().port()));
    let mut client = Client::new(address).await;
    for (id, error) in [("127.0.0.1", 0), ("127.0.0.2", ErrorCode::NoAuth.number())] {
        let (path, acl) =
            (format!("/{id}"), vec![Acl { perms: 31, id: Id { scheme: "ip".into(), id: id.into() } }]);
        let create = CreateRequest { path: path.clone(), data: None, acl, flags: 0 };
        assert_eq!(client.ask(&Request::Create(create)).await, Some(0));
        assert_eq!(client.ask(&Request::GetData(watch(&path))).await, Some(error));
    }
    assert!(word(address, b"cons").await.starts_with(" /127.0.0.1:"));
}

#[tokio::test]
async fn cons_has_zookeepers_fields_in_their_order() {
    let (_directory, server) = alone("").await;
    let mut client = Client::new(server.address()).await;
    client.ask(&set_root()).await;
    let output = word(server.address(), b"cons").await;
    let [first, own, ""] = output.lines().collect::<Vec<_>>()[..] else { panic!("{output}") };
    assert!(own.ends_with("[0](queued=0,recved=1,sent=0)"), "{output}");
    let fields = first.split_once("[1](").unwrap().1.strip_suffix(')').unwrap().split(',');
    let (names, values): (Vec<_>, Vec<_>) = fields.map(|field| field.split_once('=').unwrap()).unzip();
    assert_eq!(
        names.join(" "),
        "queued recved sent sid lop est to lcxid lzxid lresp llat minlat avglat maxlat"
    );
    assert_eq!(values[..5], ["0", "2", "2", &format!("{:#x}", client.session.session_id), "SETD"]);
    assert_eq!(values[6..9], ["600000", "0x1a", "0x100000002"]);
}

#[tokio::test]
async fn words_list_data_watches_with_their_paths_escaped() {
    let (_directory, server) = alone("").await;
    let mut client = Client::new(server.address()).await;
    client.ask(&Request::Exists(watch("/a\x1b[2J\n"))).await;
    client.ask(&Request::GetChildren(watch("/"))).await;
    client.ask(&Request::AddWatch(AddWatchRequest { path: "/p".to_owned(), mode: 0 })).await;
    let (id, odd) = (format!("{:#x}", client.session.session_id), r"/a\u{1b}[2J\n");
    assert_eq!(word(server.address(), b"wchc").await, format!("{id}\n\t{odd}\n\t/p\n\n"));
    assert_eq!(word(server.address(), b"wchp").await, format!("{odd}\n\t{id}\n/p\n\t{id}\n\n"));
    assert_eq!(word(server.address(), b"wchs").await, "1 connections watching 2 paths\nTotal watches:2\n");
    assert!(word(server.address(), b"mntr").await.contains("zk_znode_count\t5\nzk_watch_count\t4\n"));
}

#[tokio::test]
async fn words_give_the_directories_sizes_and_the_trace_mask() {
    let log = tempfile::tempdir().unwrap();
    let (data, server) = alone(&format!("dataLogDir={}\n", log.path().display())).await;
    let _client = Client::new(server.address()).await;
    let [data, log] = [&data, &log].map(|directory| {
        let files = std::fs::read_dir(directory.path().join("version-2")).unwrap();
        files.map(|file| file.unwrap().metadata().unwrap().len()).sum::<u64>()
    });
    assert_eq!(word(server.address(), b"dirs").await, format!("datadir_size: {data}\nlogdir_size: {log}\n"));
    assert_eq!(word(server.address(), b"gtmk").await, "306");
    assert_eq!(word(server.address(), b"stmk\0\0\0\0\0\0\x01\0").await, "256");
    assert_eq!(word(server.address(), b"gtmk").await, "256");
}

#[test]
fn missing_directory_is_refused_if_it_may_not_be_created() {
    let directory = tempfile::tempdir().unwrap();
    let text = format!("dataDir={}\nclientPort=0\ndatadir.autocreate=false\n", directory.path().display());
    let error = ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).unwrap_err().to_string();
    assert!(error.contains("datadir.autocreate: found no directory"), "{error}");
    std::fs::create_dir(directory.path().join("version-2")).unwrap();
    assert_eq!(ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).unwrap().warnings.len(), 0);
}

#[tokio::test]
async fn files_in_the_wrong_one_of_the_two_directories_are_refused() {
    for (file, in_log, key) in [("log.1", false, "dataDir: found"), ("snapshot.0", true, "dataLogDir: found")]
    {
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let wrong = directories[usize::from(in_log)].path().join("version-2");
        std::fs::create_dir(&wrong).unwrap();
        std::fs::write(wrong.join(file), "").unwrap();
        let text = format!("clientPort=0\ndataLogDir={}\n", directories[1].path().display());
        let error = Server::start(config(&directories[0], &text)).await.unwrap_err().to_string();
        assert!(error.starts_with(key) && error.contains(file) && error.contains("swapped"), "{error}");
    }
}
