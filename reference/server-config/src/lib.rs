//! `server.properties`: a broker's configuration, with Kafka's key names and defaults.
//!
//! [`ServerConfig::load`] reads the file as Kafka does (see [`properties`] for the format), applies
//! `--override KEY=VALUE`, and checks every value against the [`table`] of all Kafka 4.3 keys: type, range,
//! and level of support here. Related settings are then cross-checked: roles, voters, listeners, timeouts.
//!
//! Sources: Kafka's documentation of broker configuration (4.3), KIP-595 and KIP-631 (roles, voters,
//! controller listeners), KIP-103 (several listeners), KIP-226 (dynamic configuration).
//!
//! # Invariants
//! - All errors are reported at once, sorted by line, each with what was found, what was expected, and how to
//!   fix it.
//! - No setting is silently ignored: a key is honoured, gets a warning, or is rejected.
//! - Defaults are Kafka's, with one exception: a listener without a host is bound to loopback.
//! - Apart from loopback, the server only listens on addresses that the file names.
//! - Loading only reads files and variables that the configuration names, and resolves no host names.
//! - A security setting that a listener would need is never ignored, even if it is misspelt.
//!
//! # Differences from Kafka
//! - The default, `listeners=PLAINTEXT://:9092`, binds all addresses in Kafka. Here it binds loopback and
//!   advertises 127.0.0.1.
//! - `highwater.metrics.listener` is our own key: `HOST:PORT`, or `PORT` on loopback, serves metrics in
//!   Prometheus format. If it is unset, no metrics are served.
//! - `highwater.quorum.trace.file` names a file to which the node appends its quorum events
//!   (`specs/traces.md`).
//! - `highwater.last.known.leader.election.enable` and `highwater.replica.recopy.enable` prevent two losses
//!   that Kafka's rules allow (`specs/manual/broker.md`).
//! - `highwater.coordination.KEY` keys are also our own. They make a broker on ZooKeeper host a coordination
//!   server, with `KEY` as in `zoo.cfg`. Without them it hosts none.
//! - A key that is set twice gets a warning naming both lines. Kafka also takes the last value, but silently.
//! - Kafka reports only the first error, without its line.
//! - The directories of `log.dirs` fail as a unit.
//! - A file without `process.roles` configures a broker on ZooKeeper, as in Kafka before 4.0. It has
//!   `zookeeper.connect`, and `broker.id` or `node.id`.
//!
//! # Not implemented
//! - Per-listener settings (`listener.name.NAME.KEY`) other than those of TLS and SASL.
//! - Configuration providers other than Kafka's own three.

mod authorizer;
mod bootstrap;
mod build;
mod consumer_groups;
#[doc(hidden)]
pub mod dynamic;
mod hosted;
mod listener;
mod providers;
mod quorum;
mod security;
pub mod table;
mod values;
mod write;
mod zookeeper;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use authorizer::AuthorizerConfig;
pub use bootstrap::Bootstrap;
pub use consumer_groups::ConsumerGroups;
use highwater_coordination::{SecurityConfig, ServiceConfig};
use highwater_core::NodeId;
use highwater_core::controller::Endpoint;
use highwater_log::files::meta_properties::MetaProperties;
use highwater_node::NodeConfig;
pub use highwater_node::Roles;
pub use highwater_settings::{ConfigError, Fault, Place, Warning, properties};
pub use listener::{LOOPBACK, Listener};
pub use quorum::parse_voter;
use values::Values;
pub use write::NodeFile;

/// A validated server configuration.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// `node.id`. It is -1 for a broker that gets its id from ZooKeeper, until it starts.
    pub node_id: NodeId,
    /// `process.roles`.
    pub roles: Roles,
    /// The ZooKeeper that elects controllers, if `process.roles` is not set. There are no voters in that
    /// case.
    pub zookeeper: Option<ZooKeeper>,
    /// `highwater.coordination.…`: the coordination server that this broker hosts, if any.
    pub coordination: Option<ServiceConfig>,
    /// `controller.quorum.voters`, ordered by id. A node is listed if and only if it has the controller role.
    /// Empty if the quorum is found through [`ServerConfig::bootstrap_servers`].
    pub voters: Vec<VoterAddress>,
    /// The main data directory: `metadata.log.dir`, or else the first of `log.dirs`.
    pub log_directory: PathBuf,
    /// `listeners`: the addresses to bind, including controller listeners. Port 0 means any free port.
    pub listeners: Vec<Listener>,
    /// `advertised.listeners`: the addresses a broker gives to clients and other brokers. Excludes controller
    /// listeners, and is empty on a controller. Port 0 means the port that the listener of that name was
    /// bound to.
    pub advertised_listeners: Vec<Listener>,
    /// `controller.listener.names`, in upper case. Brokers reach controllers through the first.
    pub controller_listener_names: Vec<String>,
    /// `inter.broker.listener.name`, in upper case; `None` on a controller.
    pub inter_broker_listener: Option<String>,
    /// `highwater.metrics.listener`: the host and port that serve metrics, if any.
    pub metrics_listener: Option<(String, u16)>,
    /// `highwater.quorum.trace.file`: where quorum events are written, if anywhere.
    pub quorum_trace_file: Option<PathBuf>,
    /// Limits on connections and requests.
    pub limits: Limits,
    /// Topic permissions and response limits for clients.
    pub topics: Topics,
    /// Classic groups and their offsets.
    pub groups: Groups,
    /// The transaction coordinator's settings.
    pub transactions: highwater_core::transaction::Config,
    /// `highwater.flaw`: the id or name of a flaw to switch on. Only a build with the feature `flaws` starts with one.
    pub flaw: Option<String>,
    /// Consumer groups.
    pub consumer_groups: ConsumerGroups,
    /// The authorizer, if `authorizer.class.name` is set.
    pub authorizer: Option<AuthorizerConfig>,
    /// For how long a client can save up its quota: all but one of `quota.window.num` windows, and at least one.
    pub quota_window: Duration,
    /// `controlled.shutdown.enable`: whether a broker that stops moves its leaderships first.
    pub controlled_shutdown: bool,
    /// Warnings about keys that have no effect, are unknown, or are set twice. Sorted by line.
    pub warnings: Vec<Warning>,
    bootstrap_servers: Vec<(String, u16)>,
    joins_by_itself: bool,
    coordination_security: Option<SecurityConfig>,
    sets_zookeeper_acls: bool,
    add_partitions_retry_backoff: (Duration, Duration),
    advertised_controllers: Vec<Listener>,
    /// The rest of `log.dirs`.
    further_directories: Vec<PathBuf>,
    /// Whether the main directory is one of `log.dirs`.
    main_takes_partitions: bool,
    /// The node's settings, except those that come from its data directory.
    node: NodeConfig,
    settings: security::Hidden<BTreeMap<&'static str, (String, Place)>>,
    security: security::Security,
    /// `reserved.broker.max.id`, if the broker is to get its id from ZooKeeper.
    #[doc(hidden)]
    pub generated_ids_above: Option<i32>,
}

/// The ZooKeeper of a cluster without a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZooKeeper {
    /// `zookeeper.connect`: a comma-separated list of `HOST:PORT`, optionally followed by the cluster's
    /// chroot path.
    pub connect: String,
    /// `zookeeper.session.timeout.ms`: a broker counts as dead once ZooKeeper has not heard from it for this
    /// long.
    pub session_timeout: Duration,
}

impl ZooKeeper {
    /// Host and port of each server that `zookeeper.connect` names.
    pub fn servers(&self) -> impl Iterator<Item = (&str, u16)> {
        let servers = self.connect.split('/').next().unwrap_or_default().split(',');
        servers.filter_map(|server| listener::host_and_port(server.trim()))
    }
}

/// An entry of `controller.quorum.voters`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterAddress {
    /// The node id.
    pub id: NodeId,
    /// The host name or address.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Limits on the resources that clients may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// `max.connections`.
    pub connections_max: usize,
    /// `max.connections.per.ip`.
    pub connections_per_ip_max: usize,
    /// `max.connections.per.ip.overrides`: by host name or address.
    pub connections_per_ip_overrides: BTreeMap<String, usize>,
    /// `connections.max.idle.ms`: connections idle for this long are closed. `None` for never.
    pub connections_idle_max: Option<Duration>,
    /// `socket.request.max.bytes`: larger requests close their connection.
    pub request_bytes_max: usize,
    /// `queued.max.requests`: how many requests may wait for the node.
    pub queued_requests_max: usize,
    /// `num.network.threads`.
    pub network_threads: usize,
    /// `socket.send.buffer.bytes`. `None` for the system default.
    pub send_buffer_bytes: Option<usize>,
    /// `socket.receive.buffer.bytes`. `None` for the system default.
    pub receive_buffer_bytes: Option<usize>,
    /// `socket.listen.backlog.size`.
    pub listen_backlog: u32,
    /// `socket.connection.setup.timeout.ms`: the timeout for connecting to another node.
    pub connection_setup_timeout: Duration,
    /// `request.timeout.ms`: the default timeout for requests to another node.
    pub request_timeout: Duration,
}

/// Topic permissions and response limits for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topics {
    /// `auto.create.topics.enable`.
    pub auto_create: bool,
    /// `delete.topic.enable`.
    pub may_delete: bool,
    /// `fetch.max.bytes`: the maximum size that a fetch may request.
    pub fetch_bytes_max: usize,
    /// `max.incremental.fetch.session.cache.slots`.
    pub fetch_sessions_max: usize,
    /// `max.request.partition.size.limit`: the maximum number of partitions in a DescribeTopicPartitions
    /// response.
    pub partitions_per_answer_max: usize,
}

/// Classic groups and their offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Groups {
    /// `group.min.session.timeout.ms`.
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`.
    pub session_timeout_max: Duration,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`.
    pub size_max: usize,
    /// `offset.metadata.max.bytes`.
    pub metadata_bytes_max: usize,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval: Duration,
    /// `offsets.commit.timeout.ms`.
    pub commit_timeout: Duration,
    /// `offsets.topic.num.partitions`.
    pub topic_partitions: i32,
    /// `offsets.topic.replication.factor`.
    pub topic_replication_factor: i16,
    /// `offsets.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
}

/// A key and its effective value, for DescribeConfigs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Setting<'a> {
    /// The key.
    pub key: &'static table::Key,
    /// Its value, if it has one. Secrets are not hidden.
    pub value: Option<&'a str>,
    /// Where it is set, or [`Place::Unset`] if the default applies.
    pub place: Place,
}

/// Parses an `--override KEY=VALUE` into key and value.
///
/// # Errors
/// A message, if the text does not have that form.
pub fn parse_override(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => Err(format!("found {text:?}, expected KEY=VALUE, for example num.partitions=3")),
    }
}

impl ServerConfig {
    /// Reads a file and applies the `--override` pairs.
    pub fn load(path: &Path, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        let (file, bytes) = highwater_settings::load(path)?;
        Self::read(&file, &bytes, overrides)
    }

    /// `add.partitions.to.txn.retry.backoff.ms` and `.max.ms`: how often and for how long a leader tries to add a partition
    /// while the previous transaction is ending.
    pub fn add_partitions_retry_backoff(&self) -> (Duration, Duration) {
        self.add_partitions_retry_backoff
    }

    /// Parses a file's bytes. `file` is its name in messages.
    pub fn read(file: &str, bytes: &[u8], overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        build::build(Values::read(file, bytes, overrides))
    }

    /// Builds the node's configuration, with the identity and bootstrap features from its data directory.
    /// `ports` gives each listener's actual port, and is called where the file says 0.
    ///
    /// The caller must set [`NodeConfig::clock_origin_ms`].
    ///
    /// # Errors
    /// A message, if the data directory is not this node's, or was formatted by Kafka before 3.7 and has no
    /// id.
    pub fn node_config(
        &self,
        directory: &MetaProperties,
        bootstrap: Bootstrap,
        ports: impl Fn(&str) -> Option<u16>,
    ) -> Result<NodeConfig, String> {
        let (found, expected) = (directory.node_id.0, self.node_id.0);
        let place = self.log_directory.display();
        if found != expected {
            return Err(format!(
                "{place}/meta.properties: found node.id {found}, expected {expected} as in the properties file. Set \
                 log.dirs to this node's directory, or correct node.id."
            ));
        }
        let Some(directory_id) = directory.directory_id else {
            return Err(format!(
                "{place}/meta.properties: found no directory.id. Reformat the directory with `highwater storage \
                 format`, or add the line directory.id= with an id from `highwater storage random-uuid`."
            ));
        };
        let endpoint = |listener: &Listener| Endpoint {
            name: listener.name.clone(),
            host: listener.host.clone(),
            port: if listener.port == 0 { ports(&listener.name).unwrap_or(0) } else { listener.port },
            security_protocol: self.security_protocol(&listener.name),
        };
        Ok(NodeConfig {
            cluster_id: directory.cluster_id.clone(),
            directory_id,
            listeners: self.advertised_listeners.iter().map(endpoint).collect(),
            metadata_version: bootstrap.metadata_version,
            eligible_leader_replicas: bootstrap.eligible_leader_replicas,
            ..self.node.clone()
        })
    }

    /// All data directories, the main one first.
    pub fn directories(&self) -> impl Iterator<Item = &Path> {
        std::iter::once(&self.log_directory).chain(&self.further_directories).map(PathBuf::as_path)
    }

    /// The directories that hold partitions: `log.dirs`.
    pub fn partition_directories(&self) -> impl Iterator<Item = &Path> {
        self.directories().skip(usize::from(!self.main_takes_partitions))
    }

    /// Sets the id that the file left unset.
    #[doc(hidden)]
    pub fn assign_id(&mut self, id: NodeId) {
        (self.node_id, self.node.node_id, self.generated_ids_above) = (id, id, None);
    }

    /// A key's effective value: as set, or Kafka's default.
    pub fn setting(&self, key: &'static table::Key) -> Setting<'_> {
        match self.settings.0.get(key.name) {
            Some((value, place)) => Setting { key, value: Some(value), place: *place },
            None => Setting { key, value: key.default, place: Place::Unset },
        }
    }

    /// `queued.max.request.bytes`: the memory for requests that are being read. If it is not set, there is room for
    /// `queued.max.requests` of the largest size.
    pub fn queued_request_bytes_max(&self) -> usize {
        let set = self.settings.0.get("queued.max.request.bytes").and_then(|(value, _)| value.parse().ok());
        let by_count = self.limits.queued_requests_max.saturating_mul(self.limits.request_bytes_max);
        set.filter(|bytes| *bytes > 0).unwrap_or(by_count)
    }

    /// The effective value of every key, ordered by name.
    pub fn settings(&self) -> impl Iterator<Item = Setting<'_>> {
        table::keys().iter().map(|key| self.setting(key))
    }

    /// Whether a listener of this name is for controllers.
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.controller_listener_names.iter().any(|controller| controller == name)
    }
}
