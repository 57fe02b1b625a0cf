//! A server: a replica in its task, its ports, its way to the others; started and stopped in good order.

use std::fmt;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{SocketAddr, TcpListener as StdListener};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use highwater_ensemble::{Mode, Replica};
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::config::{ServiceConfig, bracketed};
use crate::connection::{Gate, Traffic, listen};
use crate::disk::Disks;
use crate::peer::{Peers, Ports};
use crate::runtime::{Ended, Handle, Job, spawn};

/// How long requests that are under way may take to be answered when the server stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// How often is looked whether they are.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// How many servers may wait to be taken in.
const PEER_BACKLOG: u32 = 128;

/// Why a server does not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartError(String);

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StartError {}

/// What connections know of their server.
pub(crate) struct Context {
    pub(crate) config: Arc<ServiceConfig>,
    pub(crate) replica: Handle,
    pub(crate) gate: Arc<Gate>,
    pub(crate) traffic: Arc<Traffic>,
    /// Where clients are served: the port is never 0.
    pub(crate) address: SocketAddr,
    /// When the server began to start.
    pub(crate) began: Instant,
}

/// A server that runs. To drop it leaves it running as long as its runtime does.
pub struct Server {
    context: Arc<Context>,
    ended: Ended,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("address", &self.context.address).finish_non_exhaustive()
    }
}

impl Server {
    /// Starts a server on the runtime that this is called on.
    ///
    /// # Errors
    /// If an address cannot be listened at, or its directory is another server's or damaged.
    pub fn start(config: ServiceConfig) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        // In a box, so that all that a server does is compiled here, and not again in each program and test that starts one.
        Box::pin(Self::open(config))
    }

    async fn open(config: ServiceConfig) -> Result<Self, StartError> {
        let began = Instant::now();
        let config = Arc::new(config);
        let disks = Disks::open(&config.data_directory, &config.log_directory).map_err(StartError)?;
        let listener =
            open_port(&config.client_host, config.client_port, config.client_backlog, "clientPort")?;
        let address = listener.local_addr().map_err(|error| StartError(error.to_string()))?;
        let ports = match config.own() {
            None => None,
            Some(own) => {
                let host = if config.listens_everywhere { "0.0.0.0" } else { &own.host };
                let key = format!("server.{}", own.id.0);
                let learners = open_port(host, own.port, PEER_BACKLOG, &key)?;
                Some(Ports { learners, elections: open_port(host, own.election_port, PEER_BACKLOG, &key)? })
            }
        };
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut replica = config.replica.clone();
        replica.clock_origin_ms = i64::try_from(since_1970.as_millis()).unwrap_or(i64::MAX);
        let place = config.data_directory.display();
        let task = spawn(
            Instant::now(),
            |now| Replica::open(replica, disks, RandomState::new().build_hasher().finish(), now),
            |handle| Peers::new(&config, handle, ports),
        );
        let task = task.map_err(|error| StartError(format!("in {place}: {error}")))?;
        let gate = Gate::new(config.connections_max, config.connections_per_ip_max);
        let (replica, traffic) = (task.handle, Arc::default());
        let context = Arc::new(Context { config, replica, gate, traffic, address, began });
        highwater_net::spawn(listen(listener, context.clone()));
        Ok(Self { context, ended: task.ended })
    }

    /// What it was told at its start.
    pub fn config(&self) -> &ServiceConfig {
        &self.context.config
    }

    /// Where it serves clients: the port is never 0.
    pub fn address(&self) -> SocketAddr {
        self.context.address
    }

    /// When it began to start.
    pub fn began(&self) -> Instant {
        self.context.began
    }

    /// Waits until it serves: it leads, or follows a leader.
    ///
    /// # Errors
    /// Why it ended before.
    pub async fn serves(&mut self) -> Result<Mode, String> {
        let mut mode = self.context.replica.mode();
        tokio::select! {
            served = mode.wait_for(|mode| *mode != Mode::Looking) => {
                if let Ok(mode) = served {
                    return Ok(*mode);
                }
            }
            ended = self.ended() => return Err(ended.err().unwrap_or_default()),
        }
        Err(self.ended().await.err().unwrap_or_default())
    }

    /// Waits until it has ended by itself: a disk failed it. Says why.
    ///
    /// # Errors
    /// Why.
    pub async fn ended(&mut self) -> Result<(), String> {
        let ended = self.ended.wait_for(Option::is_some).await.map(|ended| ended.clone());
        match ended {
            Ok(ended) => ended.unwrap_or(Ok(())).map_err(|why| self.placed(&why)),
            Err(_) => Err("the replica exited unexpectedly".to_owned()),
        }
    }

    /// Why it ended, with the directory that files are named from.
    fn placed(&self, why: &str) -> String {
        format!("in {}: {why}", self.config().data_directory.display())
    }

    /// Stops in good order: nobody is let in, what was asked is answered, and connections end. Sessions go on at the other servers.
    ///
    /// # Errors
    /// If it ended in another way than it was told to.
    pub async fn stop(mut self) -> Result<(), String> {
        tracing::info!("stopping");
        let Context { replica, gate, .. } = &*self.context;
        gate.close();
        let answered = async {
            while let Ok(1..) = replica.look(|replica| replica.status().outstanding).await {
                tokio::time::sleep(DRAIN_INTERVAL).await;
            }
        };
        if timeout(DRAIN_MAX, answered).await.is_err() {
            tracing::warn!("some requests were still pending after {DRAIN_MAX:?}");
        }
        // It may have ended by itself.
        let _ = replica.tell(Job::Stop).await;
        let gate = gate.clone();
        let ended = self.ended().await;
        if timeout(DRAIN_MAX, gate.empty()).await.is_err() {
            tracing::warn!("{} clients did not read their responses in time", gate.count());
        }
        tracing::info!("stopped");
        ended
    }
}

/// Binds a port, or says which setting it is of.
fn open_port(host: &str, port: u16, backlog: u32, key: &str) -> Result<TcpListener, StartError> {
    let listener = highwater_net::bind(host, port, backlog)
        .and_then(|listener: StdListener| TcpListener::from_std(listener));
    listener.map_err(|error| {
        StartError(format!(
            "{key}: cannot listen on {}:{port}: {error}. If another process uses the port, stop it or choose another \
             port. If the address is not local, set quorumListenOnAllIPs=true.",
            bracketed(host)
        ))
    })
}
