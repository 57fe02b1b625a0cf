//! TCP proxies between nodes. They hold traffic on cut links and count bytes. A [`Framing`] can do more with it.
//!
//! # Invariants
//! - Nothing crosses a cut link: no data, no close and no new connection. Held traffic resumes when the link
//!   is healed, as if TCP had retransmitted it.
//! - A connection is closed after being held for 30 s, like a TCP timeout. This bounds what a cut can hold.
//! - No connection blocks another, because each has its own task and buffers.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_net::{self as net, simulation};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use crate::links::{Link, Links, TrafficKind};
pub use crate::owners::Owners;

/// How long a connection is held on a link that stays cut.
const GIVE_UP: Duration = Duration::from_secs(30);

/// How long a connecting peer may take to identify itself.
const INTRODUCTION_MAX: Duration = Duration::from_secs(10);

/// How many bytes are forwarded at a time.
const BUFFER: usize = 64 << 10;

/// The backoff between connection attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// How long a connection waits for a running node to open its port.
const OPENING: Duration = Duration::from_secs(2);

/// A proxy's source and destination.
#[derive(Debug, Clone)]
pub struct Route {
    /// How the connecting node is identified.
    pub from: Sender,
    /// The destination node.
    pub to: i32,
    /// The address that it listens on.
    pub target: SocketAddr,
    /// The traffic category for its bytes.
    pub talk: TrafficKind,
}

/// How a proxy identifies the node that opened a connection. Connections from anyone else are never cut.
#[derive(Debug, Clone)]
pub enum Sender {
    /// Only this node was given the proxy's address.
    Node(i32),
    /// By the client id of the first Kafka request: `node-1`, or `controller-1`.
    ClientId,
    /// By the process that owns the socket. This works for any protocol, on Linux. A socket that is closed already
    /// has no owner, and needs a [`SenderName`].
    Owner(Owners),
}

/// The direction of traffic on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From the side that opened it.
    There,
    /// To the side that opened it.
    Back,
}

/// Forwards a connection until it ends. An error closes it at both ends.
pub type Forwarding = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

/// Forwards the connections of a proxy, for example message by message. It must call [`Connection::until_open`] before it
/// passes on what it has read.
pub trait Framing: Send + Sync {
    /// `ends` are the side that opened the connection, of which `read` has been read already, and the destination.
    fn forward(
        self: Arc<Self>,
        connection: Arc<Connection>,
        read: Vec<u8>,
        ends: [TcpStream; 2],
    ) -> Forwarding;
}

/// Serves connections until its task ends, and forwards their bytes as they come.
pub async fn serve(listener: TcpListener, route: Route, links: Links) {
    serve_framed(listener, route, links, Arc::new(Unframed)).await;
}

/// Serves connections until its task ends, and lets `framing` forward them.
pub async fn serve_framed(listener: TcpListener, route: Route, links: Links, framing: Arc<dyn Framing>) {
    let forward = move |connection, read, ends: [net::TcpStream; 2]| match ends.map(net::TcpStream::into_real)
    {
        [Ok(client), Ok(server)] => framing.clone().forward(connection, read, [client, server]),
        [Err(error), _] | [_, Err(error)] => Box::pin(async { Err(error) }),
    };
    serve_with(listener.into(), route, links, Arc::new(forward), Arc::new(|_| None)).await;
}

/// [`Framing::forward`] for connections that may be simulated.
pub type Forward = Arc<dyn Fn(Arc<Connection>, Vec<u8>, [net::TcpStream; 2]) -> Forwarding + Send + Sync>;

/// Finds the node that opened a connection in its first bytes, if the protocol names it.
pub type SenderName = Arc<dyn Fn(&[u8]) -> Option<i32> + Send + Sync>;

/// Like [`serve_framed`], on a listener that may be simulated. A simulated socket's owner is its host.
pub async fn serve_with(
    mut listener: net::TcpListener,
    route: Route,
    links: Links,
    forward: Forward,
    name: SenderName,
) {
    loop {
        let (stream, _) = listener.accept("proxy").await;
        let passing =
            pass(stream, net::event_time(), route.clone(), links.clone(), forward.clone(), name.clone());
        net::spawn(async move {
            // The two nodes see an error as a closed connection.
            let _ = passing.await;
        });
    }
}

/// One connection through a proxy.
#[derive(Debug)]
pub struct Connection {
    route: Route,
    links: Links,
    /// The sender's address, and ours.
    ends: (SocketAddr, SocketAddr),
    accepted: Instant,
    from: OnceCell<Option<i32>>,
}

impl Connection {
    /// The node that opened it, if a node did. Finding a socket's owner takes milliseconds, so it is deferred until it
    /// could matter.
    pub async fn sender(&self) -> Option<i32> {
        *self.from.get_or_init(|| self.owner()).await
    }

    async fn owner(&self) -> Option<i32> {
        match &self.route.from {
            Sender::Owner(owners) => owners.of(self.ends, self.accepted).await,
            _ => None,
        }
    }

    /// The node that it leads to.
    pub fn receiver(&self) -> i32 {
        self.route.to
    }

    /// The receiver's own address.
    #[doc(hidden)]
    pub fn target(&self) -> SocketAddr {
        self.route.target
    }

    /// When the proxy accepted it.
    pub fn accepted(&self) -> Instant {
        self.accepted
    }

    /// Counts forwarded bytes as traffic.
    pub fn count(&self, bytes: usize) {
        self.links.count(self.route.talk, bytes);
    }

    /// Waits until the link in this direction is not cut.
    ///
    /// # Errors
    /// If it stays cut for so long that the connection is to be closed.
    pub async fn until_open(&self, direction: Direction) -> io::Result<()> {
        match direction {
            Direction::There => self.open(|from, to| [(from, to); 2]).await,
            Direction::Back => self.open(|from, to| [(to, from); 2]).await,
        }
    }

    /// Waits until neither of the links in `needed(sender, receiver)` is cut.
    async fn open(&self, needed: fn(i32, i32) -> [Link; 2]) -> io::Result<()> {
        let to = self.route.to;
        if self.links.has_cut_at(to)
            && let Some(from) = self.sender().await
        {
            timeout(GIVE_UP, self.links.until_whole(needed(from, to))).await?;
        }
        Ok(())
    }

    /// Opens a connection to the destination.
    ///
    /// A proxy cannot forward a refused connection, only close it, and senders handle the two differently: a
    /// ZooKeeper follower that connects before its new leader is listening would abandon that leader. So the
    /// proxy retries for them.
    ///
    /// # Errors
    /// If the destination does not listen.
    pub async fn connect(&self) -> io::Result<TcpStream> {
        self.dial().await?.into_real()
    }

    /// Like [`Self::connect`], also in a simulation.
    ///
    /// # Errors
    /// The same.
    pub async fn dial(&self) -> io::Result<net::TcpStream> {
        let deadline = Instant::now() + OPENING;
        let may_open = || matches!(&self.route.from, Sender::Owner(owners) if owners.runs(self.route.to));
        loop {
            match net::TcpStream::connect(self.route.target).await {
                Err(_) if may_open() && Instant::now() < deadline => sleep(PAUSE).await,
                connected => return connected,
            }
        }
    }

    /// Forwards incoming bytes while the link is not cut.
    async fn pump(
        &self,
        mut from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
        direction: Direction,
    ) -> io::Result<()> {
        let mut buffer = vec![0; BUFFER];
        loop {
            let count = from.read(&mut buffer).await;
            self.until_open(direction).await?;
            match count? {
                0 => return to.shutdown().await,
                count => {
                    to.write_all(&buffer[..count]).await?;
                    self.count(count);
                }
            }
        }
    }

    /// Identifies the sender at the first cut, because its socket has no owner once it is killed. Never
    /// returns.
    async fn find_sender_in_time(&self) -> io::Result<()> {
        if !self.from.initialized() {
            self.links.until_cut_at(self.route.to).await;
            self.sender().await;
        }
        std::future::pending().await
    }
}

struct Unframed;

impl Framing for Unframed {
    fn forward(
        self: Arc<Self>,
        connection: Arc<Connection>,
        read: Vec<u8>,
        ends: [TcpStream; 2],
    ) -> Forwarding {
        Box::pin(async move {
            let [(client_reader, client_writer), (server_reader, mut server_writer)] =
                ends.map(TcpStream::into_split);
            server_writer.write_all(&read).await?;
            connection.count(read.len());
            let there = connection.pump(client_reader, server_writer, Direction::There);
            let back = connection.pump(server_reader, client_writer, Direction::Back);
            tokio::try_join!(there, back).map(drop)
        })
    }
}

async fn pass(
    mut client: net::TcpStream,
    accepted: Instant,
    route: Route,
    links: Links,
    forward: Forward,
    name: SenderName,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (own, peer) = client.addresses()?;
    let (from, said) = match route.from {
        Sender::Node(from) => (Some(Some(from)), Vec::new()),
        Sender::ClientId => {
            let (from, said) = timeout(INTRODUCTION_MAX, introduction(&mut client)).await??;
            (Some(from), said)
        }
        Sender::Owner(_) if simulation::is_active() => {
            (Some(simulation::host_at(peer).map(i32::from)), Vec::new())
        }
        Sender::Owner(_) => (None, Vec::new()),
    };
    let ends = (peer, own);
    let connection = Arc::new(Connection { route, links, ends, accepted, from: OnceCell::new_with(from) });
    if connection.links.has_cut_at(connection.route.to) {
        let sender = async || match connection.owner().await {
            None => named_sender(&client, &name).await,
            owner => owner,
        };
        connection.from.get_or_init(sender).await;
    }
    // A handshake needs both directions.
    connection.open(|from, to| [(from, to), (to, from)]).await?;
    let server = connection.dial().await?;
    server.set_nodelay(true)?;
    tokio::select! {
        biased;
        never = connection.find_sender_in_time() => never,
        ended = forward(connection.clone(), said, [client, server]) => ended,
    }
}

/// The node that the first bytes name, if they have arrived.
async fn named_sender(client: &net::TcpStream, name: &SenderName) -> Option<i32> {
    let mut said = [0; 64];
    let count = timeout(PAUSE, client.as_real()?.peek(&mut said)).await.ok()?.ok()?;
    name(&said[..count])
}

/// Identifies the connecting node from the header of its first request, and also returns the bytes read. The
/// id is `None` if the peer is not a cluster node.
async fn introduction(client: &mut net::TcpStream) -> io::Result<(Option<i32>, Vec<u8>)> {
    // Size, API key, version, correlation id, and the length of the client id.
    let mut said = vec![0; 14];
    client.read_exact(&mut said).await?;
    let length = i16::from_be_bytes([said[12], said[13]]);
    // No node has a longer client id.
    let Some(length) = usize::try_from(length).ok().filter(|length| *length <= 16) else {
        return Ok((None, said));
    };
    said.resize(14 + length, 0);
    client.read_exact(&mut said[14..]).await?;
    let name = std::str::from_utf8(&said[14..]).ok();
    let id = name.and_then(|name| name.strip_prefix("node-").or_else(|| name.strip_prefix("controller-")));
    let from = id.and_then(|id| id.parse().ok());
    Ok((from, said))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Process, Tree};

    fn loopback(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    /// The timeout for each test.
    const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

    /// Long enough for anything in flight to arrive.
    const SILENCE: Duration = Duration::from_millis(100);

    fn run(test: impl Future<Output = io::Result<()>>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let done = runtime.block_on(async { timeout(WAIT_TIMEOUT, test).await });
        done.expect("the test takes too long").expect("no error");
    }

    /// Starts a proxy for node 2, which listens on `target`. Returns the proxy's address.
    async fn proxy(from: Sender, target: SocketAddr, links: &Links) -> io::Result<SocketAddr> {
        let proxy = TcpListener::bind(loopback(0)).await?;
        let address = proxy.local_addr()?;
        tokio::spawn(serve(proxy, Route { from, to: 2, target, talk: TrafficKind::Brokers }, links.clone()));
        Ok(address)
    }

    /// Starts an echo server as node 2, behind a proxy. Returns the proxy's address.
    async fn echo(from: Sender, links: &Links) -> io::Result<SocketAddr> {
        let node = TcpListener::bind(loopback(0)).await?;
        let target = node.local_addr()?;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = node.accept().await {
                tokio::spawn(async move {
                    let (mut reader, mut writer) = stream.split();
                    tokio::io::copy(&mut reader, &mut writer).await
                });
            }
        });
        proxy(from, target, links).await
    }

    async fn is_echoed(stream: &mut TcpStream, what: &[u8]) -> io::Result<()> {
        stream.write_all(what).await?;
        hears(stream, what).await
    }

    async fn hears(stream: &mut TcpStream, what: &[u8]) -> io::Result<()> {
        let mut heard = vec![0; what.len()];
        stream.read_exact(&mut heard).await?;
        assert_eq!(heard, what);
        Ok(())
    }

    async fn is_held(stream: &mut TcpStream, what: &[u8]) -> io::Result<()> {
        stream.write_all(what).await?;
        let heard = timeout(SILENCE, stream.read_u8()).await;
        assert!(heard.is_err(), "heard {heard:?}");
        Ok(())
    }

    /// The start of a request with this client id.
    fn request_from(client: &str) -> Vec<u8> {
        [&[0; 13][..], &[client.len() as u8], client.as_bytes()].concat()
    }

    #[test]
    fn cut_holds_what_is_said_and_healing_lets_it_go_on() {
        run(async {
            let links = Links::default();
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &links).await?).await?;
            is_echoed(&mut stream, b"one").await?;
            links.cut([(1, 2)]);
            is_held(&mut stream, b"two").await?;
            links.heal(|link| link == (1, 2));
            hears(&mut stream, b"two").await
        });
    }

    #[test]
    fn cut_of_the_way_back_holds_the_answer() {
        run(async {
            let links = Links::default();
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &links).await?).await?;
            is_echoed(&mut stream, b"one").await?;
            links.cut([(2, 1)]);
            is_held(&mut stream, b"two").await?;
            links.heal(|_| true);
            hears(&mut stream, b"two").await
        });
    }

    #[test]
    fn cut_of_other_nodes_holds_nothing() {
        run(async {
            let links = Links::default();
            links.cut([(3, 2), (2, 3), (1, 3)]);
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &links).await?).await?;
            is_echoed(&mut stream, b"one").await
        });
    }

    #[test]
    fn new_connection_waits_until_the_link_is_healed() {
        run(async {
            let links = Links::default();
            links.cut([(2, 1)]);
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &links).await?).await?;
            is_held(&mut stream, b"one").await?;
            links.heal(|_| true);
            hears(&mut stream, b"one").await
        });
    }

    #[test]
    fn node_is_known_by_the_name_in_its_first_request() {
        run(async {
            let links = Links::default();
            let address = echo(Sender::ClientId, &links).await?;
            links.cut([(1, 2)]);
            let mut cut = TcpStream::connect(address).await?;
            is_held(&mut cut, &request_from("node-1")).await?;
            let mut other = TcpStream::connect(address).await?;
            is_echoed(&mut other, &request_from("node-3")).await
        });
    }

    #[test]
    fn controller_that_zookeeper_elected_is_known_by_its_name() {
        run(async {
            let links = Links::default();
            let address = echo(Sender::ClientId, &links).await?;
            links.cut([(1, 2)]);
            let mut cut = TcpStream::connect(address).await?;
            is_held(&mut cut, &request_from("controller-1")).await
        });
    }

    #[test]
    fn what_goes_through_a_proxy_is_counted_both_ways() {
        run(async {
            let links = Links::default();
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &links).await?).await?;
            is_echoed(&mut stream, b"seven b").await?;
            // The second count may lag behind its bytes.
            while links.traffic().brokers < 14 {
                tokio::task::yield_now().await;
            }
            assert_eq!((links.traffic().brokers, links.traffic().total()), (14, 14));
            Ok(())
        });
    }

    #[test]
    fn node_is_known_by_the_process_that_owns_its_socket() {
        run(async {
            let (links, owners) = (Links::default(), Owners::default());
            let address = echo(Sender::Owner(owners.clone()), &links).await?;
            // A child of node 1 repeatedly sends a line and waits for its echo.
            let script =
                "exec 3<>/dev/tcp/127.0.0.1/$0; while echo x >&3 && read -r _ <&3; do sleep 0.01; done";
            let mut wrapper = std::process::Command::new("sh");
            wrapper.args(["-c", r#"bash -c "$0" "$1"; :"#, script, &address.port().to_string()]);
            let node = Process::start(&mut wrapper)?;
            owners.set(1, Some(node.tree().clone()));
            let talks = async || {
                let before = links.traffic().total();
                while links.traffic().total() < before + 12 {
                    sleep(Duration::from_millis(5)).await;
                }
            };
            talks().await;
            assert!(node.tree().peers().contains(&address));
            links.cut([(1, 2)]);
            assert!(timeout(3 * SILENCE, talks()).await.is_err(), "node 1 is heard over a cut link");
            let mut client = TcpStream::connect(address).await?;
            is_echoed(&mut client, b"one").await?;
            links.heal(|_| true);
            talks().await;
            Ok(())
        });
    }

    #[test]
    fn connection_waits_for_a_node_that_is_about_to_listen() {
        run(async {
            let (node, owners) = (tokio::net::TcpSocket::new_v4()?, Owners::default());
            node.bind(loopback(0))?;
            owners.set(2, Some(Tree::new(i32::MAX, String::new())));
            let address = proxy(Sender::Owner(owners), node.local_addr()?, &Links::default()).await?;
            let mut stream = TcpStream::connect(address).await?;
            is_held(&mut stream, b"one").await?;
            hears(&mut node.listen(1)?.accept().await?.0, b"one").await
        });
    }

    #[test]
    fn answer_follows_a_request_whose_sender_has_closed_its_half() {
        run(async {
            let mut stream = TcpStream::connect(echo(Sender::Node(1), &Links::default()).await?).await?;
            stream.write_all(b"one").await?;
            stream.shutdown().await?;
            hears(&mut stream, b"one").await
        });
    }

    #[test]
    fn node_that_is_gone_ends_the_connection() {
        run(async {
            let node = TcpListener::bind(loopback(0)).await?;
            let address = proxy(Sender::Node(1), node.local_addr()?, &Links::default()).await?;
            drop(node);
            let mut stream = TcpStream::connect(address).await?;
            assert!(stream.read_u8().await.is_err());
            Ok(())
        });
    }
}
