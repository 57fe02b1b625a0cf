//! Starts and cleanly stops a server: its replica task, its listeners and its peer connections.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::{Duration, Instant};

use highwater_ensemble::{Mode, Replica};
use highwater_log::disk::SimulatedDisk;
use highwater_net::{TcpListener, seed, wall_ms};
use highwater_security::zookeeper::JaasFile;
use tokio::time::timeout;

use crate::config::{SecurityConfig, ServiceConfig, bracketed};
use crate::connection::{ClientPort, Gate, Traffic, listen};
use crate::disk::Disks;
use crate::peer::{Peers, Ports};
use crate::runtime::{Ended, Handle, Job, spawn};
use crate::security::{ClientSecurity, QuorumSecurity, Transport};
use crate::words::{TRACE_MASK, Word};

/// How long requests in flight get to complete when the server stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// How often to check whether they have.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// The listen backlog of the peer ports.
const PEER_BACKLOG: u32 = 128;

/// Why a server failed to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartError(String);

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StartError {}

/// The server state that connections share.
pub(crate) struct Context {
    pub(crate) config: Arc<ServiceConfig>,
    pub(crate) replica: Handle,
    pub(crate) gate: Arc<Gate>,
    pub(crate) traffic: Arc<Traffic>,
    /// The client address. The port is never 0.
    pub(crate) address: SocketAddr,
    /// The address of `secureClientPort`. Without `clientPort`, it is `address` too.
    pub(crate) secure_address: Option<SocketAddr>,
    pub(crate) security: ClientSecurity,
    /// How many TLS handshakes with clients either side has refused.
    pub(crate) failed_handshakes: AtomicU64,
    /// When startup began.
    pub(crate) began: Instant,
    /// The value of the words `gtmk` and `stmk`.
    pub(crate) trace_mask: AtomicI64,
}

/// A running server. If dropped, it keeps running for as long as its runtime does.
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
    /// Starts a server on the current runtime.
    ///
    /// # Errors
    /// If an address cannot be bound, or the directory is damaged or belongs to another server.
    pub fn start(config: ServiceConfig) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        Self::start_secured(config, SecurityConfig::default())
    }

    /// Starts a server with the TLS and SASL from [`ServiceConfig::load_secured`].
    ///
    /// # Errors
    /// As [`Server::start`], or if a store or the JAAS file cannot be used.
    pub fn start_secured(
        config: ServiceConfig,
        security: SecurityConfig,
    ) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        // Boxed so that the server is compiled once here, not again in every program and test that starts
        // one.
        Box::pin(Self::open(config, security, None))
    }

    /// Starts a server in a [simulated process](highwater_net::simulation::Process), with `disk` as its directory.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn start_simulated(
        config: ServiceConfig,
        disk: SimulatedDisk,
    ) -> Pin<Box<dyn Future<Output = Result<Self, StartError>> + Send>> {
        Box::pin(Self::open(config, SecurityConfig::default(), Some(disk)))
    }

    async fn open(
        config: ServiceConfig,
        security: SecurityConfig,
        simulated: Option<SimulatedDisk>,
    ) -> Result<Self, StartError> {
        let began = Instant::now();
        let config = Arc::new(config);
        let jaas = JaasFile::read(&security.settings()).map_err(StartError)?;
        let clients = ClientSecurity::load(&security, &jaas).map_err(StartError)?;
        let quorum = QuorumSecurity::load(&config, &security, &jaas).map_err(StartError)?;
        let disks = match simulated {
            Some(disk) => Disks::simulated(&config.data_directory, disk),
            None => Disks::open(&config.data_directory, &config.log_directory),
        };
        let disks = disks.map_err(StartError)?;
        let open_for_clients = |key, host: &str, port, transport: &Transport| {
            let listener =
                open_port(host, port, config.client_backlog, key, clients.authenticates(transport))?;
            let address = listener.local_addr().map_err(|error| StartError(error.to_string()))?;
            Ok::<_, StartError>(ClientPort { key, listener, address, transport: transport.clone() })
        };
        let plain = (!security.is_secure_only)
            .then(|| open_for_clients("clientPort", &config.client_host, config.client_port, &clients.plain))
            .transpose()?;
        let secure = security
            .secure_address
            .as_ref()
            .map(|(host, port)| open_for_clients("secureClientPort", host, *port, &clients.secure))
            .transpose()?;
        let [address, secure_address] = [&plain, &secure].map(|port| port.as_ref().map(|port| port.address));
        let address =
            address.or(secure_address).ok_or_else(|| StartError("clientPort is not set".to_owned()))?;
        let ports = match config.own() {
            None => None,
            Some(own) => {
                let everywhere = if own.host.contains(':') { "::" } else { "0.0.0.0" };
                let host = if config.listens_everywhere { everywhere } else { &own.host };
                let key = format!("server.{}", own.id.0);
                let open = |port| open_port(host, port, PEER_BACKLOG, &key, quorum.authenticates());
                Some(Ports { learners: open(own.port)?, elections: open(own.election_port)? })
            }
        };
        let mut replica = config.replica.clone();
        replica.clock_origin_ms = wall_ms();
        let place = config.data_directory.display();
        let task = spawn(
            tokio::time::Instant::now(),
            |now| {
                let mut replica = Replica::open(replica, disks, seed(), now)?;
                replica.flush_in_background();
                replica.set_authentication(clients.authentication.clone());
                if config.words.contains(Word::Hash.name()) {
                    replica.keep_digests();
                }
                Ok(replica)
            },
            |handle| Peers::new(&config, quorum, handle, ports),
        );
        let task = task.map_err(|error| StartError(format!("in {place}: {error}")))?;
        let gate = Gate::new(config.connections_max, config.connections_per_ip_max);
        let (replica, traffic) = (task.handle, Arc::default());
        let context = Arc::new(Context {
            config,
            replica,
            gate,
            traffic,
            address,
            secure_address,
            security: clients,
            failed_handshakes: AtomicU64::new(0),
            began,
            trace_mask: TRACE_MASK.into(),
        });
        for port in plain.into_iter().chain(secure) {
            highwater_net::spawn(listen(port, context.clone()));
        }
        Ok(Self { context, ended: task.ended })
    }

    /// The configuration that it was started with.
    pub fn config(&self) -> &ServiceConfig {
        &self.context.config
    }

    /// The client address. The port is never 0.
    pub fn address(&self) -> SocketAddr {
        self.context.address
    }

    /// The address of `secureClientPort`. Without `clientPort`, it is [`Server::address`] too.
    pub fn secure_address(&self) -> Option<SocketAddr> {
        self.context.secure_address
    }

    /// When startup began.
    pub fn began(&self) -> Instant {
        self.context.began
    }

    /// Waits until the server is serving, as leader or follower.
    ///
    /// # Errors
    /// The reason, if it stops first.
    pub async fn serves(&mut self) -> Result<Mode, String> {
        let mut mode = self.context.replica.mode();
        tokio::select! {
            biased;
            served = mode.wait_for(|mode| *mode != Mode::Looking) => {
                if let Ok(mode) = served {
                    return Ok(*mode);
                }
            }
            ended = self.ended() => return Err(ended.err().unwrap_or_default()),
        }
        Err(self.ended().await.err().unwrap_or_default())
    }

    /// Waits until the server stops on its own, after a disk failure or a broken invariant.
    ///
    /// # Errors
    /// The reason that it stopped.
    pub async fn ended(&mut self) -> Result<(), String> {
        let ended = self.ended.wait_for(Option::is_some).await.map(|ended| ended.clone());
        match ended {
            Ok(ended) => ended.unwrap_or(Ok(())).map_err(|why| self.placed(&why)),
            Err(_) => Err("the replica exited unexpectedly".to_owned()),
        }
    }

    /// Prefixes an error with the data directory, which file names are relative to.
    fn placed(&self, why: &str) -> String {
        format!("in {}: {why}", self.config().data_directory.display())
    }

    /// Shuts down cleanly: stops accepting clients, answers pending requests, and closes connections.
    /// Sessions continue on the other servers.
    ///
    /// # Errors
    /// If the server failed instead of stopping as requested.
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
        // It may have stopped already.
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

/// Binds a port. An error names the setting `key`.
fn open_port(
    host: &str,
    port: u16,
    backlog: u32,
    key: &str,
    authenticates: bool,
) -> Result<TcpListener, StartError> {
    let warn_if_open = |listener: &TcpListener| {
        if let Ok(address) = listener.local_addr()
            && !authenticates
            && !address.ip().to_canonical().is_loopback()
        {
            tracing::warn!(%address, "{key} is open to the network without authentication");
        }
    };
    TcpListener::bind(host, port, backlog).inspect(warn_if_open).map_err(|error| {
        StartError(format!(
            "{key}: cannot listen on {}:{port}: {error}. If another process uses the port, stop it or choose another \
             port. If the address is not local, set quorumListenOnAllIPs=true.",
            bracketed(host)
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn broken_invariant_stops_the_server_with_its_clause() {
        let directory = tempfile::tempdir().expect("a directory");
        let text = format!("dataDir={}\nclientPort=0\n", directory.path().display());
        let config = ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).expect("a configuration");
        let mut server = Server::start(config).await.expect("it starts");
        server.serves().await.expect("it serves");
        let replica = server.context.replica.clone();
        let broken = replica.look(|_| highwater_core::invariant!(false, "zab/log/3", "epochs out of order"));
        assert!(broken.await.is_err());
        let ended = timeout(Duration::from_secs(60), server.ended()).await;
        let why = ended.expect("it stops").expect_err("it fails");
        assert!(
            why.ends_with("a bug in Highwater: broken invariant zab/log/3: epochs out of order"),
            "{why}"
        );
        assert!(replica.look(|_| ()).await.is_err(), "it takes no more jobs");
    }
}
