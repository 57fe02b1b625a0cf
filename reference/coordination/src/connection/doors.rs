//! The port for clients, and how many may come in.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr, TcpListener as StdListener, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use highwater_ensemble::ClientId;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::client::Client;
use super::exchange::{self, End};
use super::reasons::Reasons;
use crate::server::Context;

/// When the other end of a silent connection is asked whether it is still there.
const KEEPALIVE: Duration = Duration::from_secs(120);

/// How long a listener rests that could not accept: the process is out of files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How far a server is in stopping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It is not.
    Serving,
    /// Nothing more is read.
    Draining,
}

/// Binds a listener. Connections that come before somebody accepts them wait.
pub(crate) fn bind(host: &str, port: u16, backlog: u32) -> io::Result<StdListener> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve");
    for address in (host, port).to_socket_addrs()? {
        match bind_to(address, backlog) {
            Ok(listener) => return Ok(listener),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn bind_to(address: SocketAddr, backlog: u32) -> io::Result<StdListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // A restart must not wait for the connections of the process before to be forgotten.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// Who may come in, and who is in.
#[derive(Debug)]
pub(crate) struct Doors {
    max: usize,
    per_ip_max: usize,
    open: Mutex<Open>,
    reasons: Reasons,
    stage: watch::Sender<Stage>,
}

#[derive(Debug, Default)]
struct Open {
    all: usize,
    by_ip: HashMap<IpAddr, usize>,
    clients: BTreeMap<ClientId, Arc<Client>>,
}

/// A connection that came in. To drop it makes room for another.
struct Entry {
    doors: Arc<Doors>,
    ip: IpAddr,
}

/// A client that is in. To drop it forgets it.
pub(super) struct Presence {
    doors: Arc<Doors>,
    id: ClientId,
}

impl Doors {
    /// With `maxCnxns` and `maxClientCnxns`.
    pub(crate) fn new(max: usize, per_ip_max: usize) -> Arc<Self> {
        let stage = watch::Sender::new(Stage::Serving);
        Arc::new(Self { max, per_ip_max, open: Mutex::default(), reasons: Reasons::default(), stage })
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many connections there are.
    pub(crate) fn count(&self) -> usize {
        self.open().all
    }

    /// The clients that are connected, in the order in which they came.
    pub(crate) fn clients(&self) -> Vec<Arc<Client>> {
        self.open().clients.values().cloned().collect()
    }

    /// Lets nobody in any more, and reads from nobody.
    pub(crate) fn close(&self) {
        self.stage.send_replace(Stage::Draining);
    }

    /// Waits until all are out.
    pub(crate) async fn empty(&self) {
        // Every connection holds a receiver, and the listener.
        self.stage.closed().await;
    }

    fn closed(&self, address: SocketAddr, reason: &dyn fmt::Display) {
        self.reasons.tell(&format_args!("closed the connection from {address}: {reason}"));
    }

    pub(super) fn know(self: &Arc<Self>, client: Arc<Client>) -> Presence {
        let id = client.id;
        self.open().clients.insert(id, client);
        Presence { doors: self.clone(), id }
    }

    fn enter(self: &Arc<Self>, ip: IpAddr) -> Result<Entry, String> {
        let mut open = self.open();
        if open.all >= self.max {
            return Err(format!("{} connections are already open, the limit of maxCnxns", open.all));
        }
        let of_ip = open.by_ip.entry(ip).or_default();
        if *of_ip >= self.per_ip_max {
            let of_ip = *of_ip;
            return Err(format!("Too many connections from {ip} - max is {of_ip} (maxClientCnxns)"));
        }
        *of_ip += 1;
        open.all += 1;
        Ok(Entry { doors: self.clone(), ip })
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut open = self.doors.open();
        open.all -= 1;
        if let Some(of_ip) = open.by_ip.get_mut(&self.ip) {
            *of_ip -= 1;
            if *of_ip == 0 {
                open.by_ip.remove(&self.ip);
            }
        }
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.doors.open().clients.remove(&self.id);
    }
}

/// Takes connections in until the doors are closed.
pub(crate) async fn listen(listener: TcpListener, context: Arc<Context>) {
    let doors = context.doors.clone();
    let mut stage = doors.stage.subscribe();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stage.wait_for(|stage| *stage != Stage::Serving) => return,
        };
        match accepted {
            Ok((stream, address)) => admit(stream, address, &context),
            // It went away before it came in.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                tracing::error!("accepting a connection: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

fn admit(stream: TcpStream, address: SocketAddr, context: &Arc<Context>) {
    let doors = &context.doors;
    let entry = match doors.enter(address.ip()) {
        Ok(entry) => entry,
        Err(reason) => return doors.closed(address, &reason),
    };
    if let Err(error) = prepare(&stream) {
        return doors.closed(address, &error);
    }
    let (context, stage) = (context.clone(), doors.stage.subscribe());
    tokio::spawn(async move {
        match exchange::run(&context, stream, address, stage).await {
            End::Closed => tracing::debug!(%address, "a connection ended"),
            End::Because(reason) => entry.doors.closed(address, &reason),
        }
    });
}

/// Answers leave at once, and ends that are gone are noticed.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))
}
