//! Servers in their own directories, and a small client.

use std::future::Future;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::path::Path;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use highwater_core::{NodeId, Uuid};
use highwater_log::DataDirectory;
use highwater_log::disk::RealDisk;
use highwater_log::files::meta_properties::MetaProperties;
use highwater_server::config::{NodeFile, Roles, ServerConfig};
use highwater_server::{Server, Sockets};
use highwater_wire::ApiRequest;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::create_topics::request::CreatableTopic;
use highwater_wire::messages::{ApiVersionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// The timeout for everything in these tests.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) const CLUSTER: &str = "dGVzdHRlc3R0ZXN0dGVzdA";

/// Runs a test on its own runtime, which ends with it.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.expect("a runtime");
    runtime.block_on(async { timeout(WAIT_TIMEOUT, test).await.expect("the test takes too long") });
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    found(what, async || is_so().await.then_some(())).await;
}

/// Polls until `look` returns a value. For events that have no notification.
pub(crate) async fn found<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(Instant::now() < deadline, "in vain waited until {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// One node's formatted directory, configuration and sockets.
pub(crate) struct Place {
    pub(crate) config: ServerConfig,
    pub(crate) sockets: Sockets,
    /// Removed on drop.
    _directory: tempfile::TempDir,
}

/// The places for a cluster of combined nodes, with ids from 1.
pub(crate) fn places(count: usize, further: &[(&str, &str)]) -> Vec<Place> {
    let sockets: Vec<Sockets> = (0..count)
        .map(|_| ["PLAINTEXT", "CONTROLLER"].map(|name| (name.to_owned(), socket())).into())
        .collect();
    let port = |sockets: &Sockets, name: &str| sockets[name].local_addr().expect("a bound socket").port();
    let voters: Vec<(i32, u16)> =
        (1..).zip(&sockets).map(|(id, sockets)| (id, port(sockets, "CONTROLLER"))).collect();
    let further: Vec<(String, String)> =
        further.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    (1..)
        .zip(sockets)
        .map(|(id, sockets)| {
            let directory = tempfile::tempdir().expect("a directory");
            let file = NodeFile {
                zookeeper: None,
                id,
                roles: Roles::COMBINED,
                host: "127.0.0.1",
                broker_port: port(&sockets, "PLAINTEXT"),
                controller_port: port(&sockets, "CONTROLLER"),
                voters: &voters,
                log_directory: directory.path(),
                further: &further,
            };
            let config = ServerConfig::read("server.properties", file.text().as_bytes(), &[]);
            let config = config.expect("a configuration");
            format(directory.path(), id, Uuid(0xd000 + u128::from(id.unsigned_abs())));
            Place { config, sockets, _directory: directory }
        })
        .collect()
}

pub(crate) fn socket() -> StdListener {
    StdListener::bind("127.0.0.1:0").expect("a port")
}

pub(crate) fn format(directory: &Path, id: i32, directory_id: Uuid) {
    let disk = RealDisk::open(directory).expect("the directory");
    let directory_id = Some(directory_id);
    let properties = MetaProperties { cluster_id: CLUSTER.to_owned(), node_id: NodeId(id), directory_id };
    DataDirectory::format(&disk, &properties).expect("formatted");
}

impl Place {
    /// Starts this place's node, on the same ports as before.
    pub(crate) async fn start(&self) -> Server {
        let again = |(name, socket): (&String, &StdListener)| {
            (name.clone(), socket.try_clone().expect("another handle"))
        };
        let sockets = self.sockets.iter().map(again).collect();
        Server::start(self.config.clone(), sockets).await.expect("the server starts")
    }

    /// Starts the node, waits until it is ready, and connects to it.
    pub(crate) async fn serve(&self) -> (Server, Connection) {
        let server = self.start().await;
        server.serves().await.expect("it serves");
        let connection = Connection::to(&server).await;
        (server, connection)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.config.log_directory
    }
}

/// Starts the nodes of a cluster.
pub(crate) async fn start_all(places: &[Place]) -> Vec<Server> {
    let mut servers = Vec::new();
    for place in places {
        servers.push(place.start().await);
    }
    servers
}

/// Starts the nodes of a cluster, and waits until all are ready.
pub(crate) async fn serve_all(places: &[Place]) -> Vec<Server> {
    let servers = start_all(places).await;
    for server in &servers {
        server.serves().await.expect("it serves");
    }
    servers
}

pub(crate) async fn abandon_all(servers: impl IntoIterator<Item = Server>) {
    for server in servers {
        server.abandon().await;
    }
}

/// Runs a test on a single node, which may not be ready yet.
pub(crate) fn with_server(further: &[(&str, &str)], test: impl AsyncFnOnce(&Server)) {
    run(async {
        let place = &places(1, further)[0];
        let server = place.start().await;
        test(&server).await;
        server.abandon().await;
    });
}

/// The number of registered, unfenced brokers according to this node.
pub(crate) async fn brokers(server: &Server) -> usize {
    let count =
        server.node().look(|node| node.image().brokers().values().filter(|broker| !broker.fenced).count());
    count.await.expect("it runs")
}

pub(crate) fn topic(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic { name: name.into(), num_partitions, replication_factor, ..Default::default() }
}

pub(crate) fn creation(topics: Vec<CreatableTopic>) -> CreateTopicsRequest {
    CreateTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() }
}

pub(crate) fn deletion(name: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 10_000, ..Default::default() }
}

/// Creates a topic with this many partitions and replicas, and returns its id.
pub(crate) async fn create(connection: &mut Connection, name: &str, partitions: i32, replicas: i16) -> Uuid {
    let request = creation(vec![topic(name, partitions, replicas)]);
    let response = connection.ask(&request, newest::<CreateTopicsRequest>()).await;
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
    response.topics[0].topic_id
}

pub(crate) async fn delete(connection: &mut Connection, name: &str) {
    assert_eq!(connection.ask(&deletion(name), 5).await.responses[0].error_code, 0);
}

/// An ApiVersions request as clients send it from version 3.
pub(crate) fn api_versions() -> ApiVersionsRequest {
    ApiVersionsRequest { client_software_name: "test".into(), client_software_version: "1".into() }
}

pub(crate) fn address(server: &Server, name: &str) -> SocketAddr {
    let listener = server.listeners().iter().find(|listener| *listener.name == *name);
    listener.expect("such a listener").address
}

/// A wire-level connection to a server.
pub(crate) struct Connection {
    pub(crate) stream: TcpStream,
    bytes: BytesMut,
    correlation: i32,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> Self {
        Self::over(TcpStream::connect(address).await.expect("a connection"))
    }

    pub(crate) fn over(stream: TcpStream) -> Self {
        Self { stream, bytes: BytesMut::new(), correlation: 0 }
    }

    /// Connects to a server's listener for clients.
    pub(crate) async fn to(server: &Server) -> Self {
        Self::open(address(server, "PLAINTEXT")).await
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.expect("written");
    }

    /// Sends a request without waiting for its response.
    pub(crate) async fn send<R: ApiRequest>(&mut self, request: &R, version: i16) {
        self.correlation += 1;
        let frame = Frame::request(request, version, self.correlation, Some("test".into()));
        self.write(&frame.expect("a frame").to_bytes()).await;
    }

    /// The next frame, without its length prefix. `None` if the server closed the connection.
    pub(crate) async fn frame(&mut self) -> Option<Bytes> {
        loop {
            if let Some(prefix) = self.bytes.first_chunk::<4>() {
                let length = u32::from_be_bytes(*prefix) as usize;
                if self.bytes.len() >= 4 + length {
                    self.bytes.advance(4);
                    return Some(self.bytes.split_to(length).freeze());
                }
            }
            match self.stream.read_buf(&mut self.bytes).await {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }

    pub(crate) async fn receive<R: ApiRequest>(&mut self, version: i16) -> R::Response {
        let frame = self.frame().await.expect("a response");
        decode_response::<R>(version, frame).expect("the response to the request")
    }

    pub(crate) async fn ask<R: ApiRequest>(&mut self, request: &R, version: i16) -> R::Response {
        self.send(request, version).await;
        self.receive::<R>(version).await
    }
}

/// The newest version of an API.
pub(crate) fn newest<R: ApiRequest>() -> i16 {
    *R::VERSIONS.end()
}

/// Sends a request in every version, and checks that each response decodes in the same version.
pub(crate) async fn every_version<R: ApiRequest>(connection: &mut Connection, request: R) {
    for version in R::VERSIONS {
        connection.send(&request, version).await;
        let Some(frame) = connection.frame().await else {
            panic!("{} v{version} closed the connection", R::NAME);
        };
        let decoded = decode_response::<R>(version, frame);
        assert_eq!(decoded.err(), None, "{} v{version}", R::NAME);
    }
}
