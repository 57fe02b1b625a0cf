//! The nodes, their ports, and their configuration files.
//!
//! A layout is created once and stored in the cluster's directory, so a restarted cluster has the same nodes
//! and ports.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use highwater_coordination::ServiceConfig;
use highwater_core::NodeId;
use highwater_log::disk::RealDisk;
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::uuid;
use highwater_server::config::{NodeFile, Roles, ServerConfig};
use highwater_tool::storage::{self, FormatArgs, StorageArgs, StorageCommand};
use serde::{Deserialize, Serialize};

use crate::ClusterError;
use crate::ports::Ports;

/// The file in the cluster's directory that stores the layout.
const FILE: &str = "cluster.json";

/// The format version of that file.
const VERSION: u32 = 1;

/// The maximum number of nodes. The number of proxies between them grows quadratically.
pub const NODES_MAX: u16 = 16;

/// The property prefix for a coordination server hosted by a broker.
const HOSTED: &str = "highwater.coordination.";

/// The maximum size of a layout file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The nodes of a cluster, and the proxies between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    version: u32,
    /// `cluster.id`.
    pub cluster_id: String,
    /// The nodes, in id order.
    pub nodes: Vec<NodePlan>,
    /// `zookeeper.connect`, if an external ZooKeeper elects the controller. No node then has the controller
    /// role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<String>,
    /// The proxy from each node to each controller. Empty if nodes connect directly.
    pub quorum_doors: Vec<QuorumProxy>,
    /// The proxies from each node to each server of the built-in ensemble. Empty if there is no ensemble, or
    /// nodes connect directly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble_doors: Vec<EnsembleProxy>,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePlan {
    /// `node.id`.
    pub id: i32,
    /// Its broker's ports, if it is a broker.
    pub broker: Option<BrokerPorts>,
    /// Its controller's port, if it is a controller.
    pub controller: Option<u16>,
    /// The ports of its coordination server, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coordination: Option<ServerPorts>,
}

/// A coordination server's ports: `clientPort`, and the two in `server.N=HOST:PORT:ELECTION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerPorts {
    /// For its clients, the brokers.
    pub client: u16,
    /// For servers that follow it.
    pub learners: u16,
    /// For elections.
    pub election: u16,
}

/// The ports of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerPorts {
    /// For clients.
    pub client: u16,
    /// For other brokers.
    pub internal: u16,
    /// The port advertised to other brokers: the proxy in front of [`BrokerPorts::internal`], or that port
    /// itself.
    pub told: u16,
}

/// The proxy through which a node reaches a controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumProxy {
    /// The connecting node.
    pub from: i32,
    /// The controller.
    pub to: i32,
    /// The proxy's port.
    pub port: u16,
}

/// The proxies through which a node reaches a coordination server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnsembleProxy {
    /// The connecting node.
    pub from: i32,
    /// The server.
    pub to: i32,
    /// The proxies' ports.
    pub ports: ServerPorts,
}

/// How the controller is elected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControllerElection {
    /// By a quorum of this many dedicated controllers. With 0, every node is both broker and controller.
    Quorum(u16),
    /// By the ZooKeeper at this address.
    ZooKeeper(String),
    /// By a built-in ensemble of this many dedicated servers. With 0, each broker hosts a server.
    Ensemble(u16),
}

/// The requested shape of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    /// The number of brokers.
    pub nodes: u16,
    /// How the controller is elected.
    pub electorate: ControllerElection,
    /// Whether nodes connect directly, without proxies.
    pub direct: bool,
    /// The first broker's client port; the other brokers use the following ports. `None` picks free ports.
    pub port: Option<u16>,
}

/// An address on loopback.
pub(crate) fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

impl ControllerElection {
    /// The number of nodes that are not brokers.
    fn others(&self) -> u16 {
        match self {
            Self::Quorum(others) | Self::Ensemble(others) => *others,
            Self::ZooKeeper(_) => 0,
        }
    }
}

/// As spelled on the command line.
impl fmt::Display for ControllerElection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quorum(controllers) => write!(f, "--controllers {controllers}"),
            Self::ZooKeeper(servers) => write!(f, "--zookeeper {servers}"),
            Self::Ensemble(0) => write!(f, "--zookeeper"),
            Self::Ensemble(servers) => write!(f, "--zookeeper --ensemble {servers}"),
        }
    }
}

impl NodePlan {
    /// `broker,controller`, `broker,zookeeper`, or one of them.
    pub fn roles(&self) -> &'static str {
        match (self.broker, self.controller, self.coordination) {
            (Some(_), Some(_), _) => "broker,controller",
            (Some(_), _, Some(_)) => "broker,zookeeper",
            (Some(_), None, None) => "broker",
            (None, _, Some(_)) => "zookeeper",
            _ => "controller",
        }
    }

    /// Whether it is only a coordination server, in which case its file is a `zoo.cfg`.
    pub(crate) fn is_server_alone(&self) -> bool {
        self.broker.is_none() && self.coordination.is_some()
    }

    /// Its client address; `None` if it is not a broker.
    pub fn address(&self) -> Option<SocketAddr> {
        self.broker.map(|ports| loopback(ports.client))
    }
}

impl Layout {
    /// The layout stored in a directory, if any.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn load(directory: &Path) -> Result<Option<Self>, ClusterError> {
        let path = directory.join(FILE);
        let text = match highwater_text::read(&path, FILE_BYTES_MAX) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(ClusterError::file(&path, "could not be read", &error)),
        };
        let advice = "Use another directory, or remove this one if you do not need its data.";
        let wrong = |found: String| {
            ClusterError::Refused(format!(
                "{}: found {found}, expected a file written by `highwater cluster`. {advice}",
                path.display()
            ))
        };
        let layout: Self = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
        if layout.version != VERSION {
            return Err(wrong(format!("version {}", layout.version)));
        }
        Ok(Some(layout))
    }

    /// A new layout, on free ports.
    ///
    /// # Errors
    /// If there are too few free ports, or a requested port is in use.
    pub fn new(shape: Shape) -> Result<Self, ClusterError> {
        Self::reserving(shape, &mut Ports::default())
    }

    /// A new layout whose ports stay reserved in `ports`.
    pub(crate) fn reserving(shape: Shape, ports: &mut Ports) -> Result<Self, ClusterError> {
        let others = shape.electorate.others();
        let mut nodes = Vec::new();
        // Reserve the requested ports first, so that none of them is picked as a free port.
        let requested = shape.port.map_or(0..0, |first| first..first + shape.nodes);
        let mut requested =
            requested.map(|port| ports.take(port)).collect::<Result<Vec<u16>, _>>()?.into_iter();
        for id in 1..=i32::from(shape.nodes + others) {
            let is_broker = id <= i32::from(shape.nodes);
            let broker = match is_broker {
                true => {
                    let client = requested.next().map_or_else(|| ports.free(), Ok)?;
                    let internal = ports.free()?;
                    let advertised = if shape.direct { internal } else { ports.free()? };
                    Some(BrokerPorts { client, internal, told: advertised })
                }
                false => None,
            };
            // The dedicated nodes vote. If there are none, all nodes do.
            let elects = others == 0 || !is_broker;
            let (controller, coordination) = match shape.electorate {
                ControllerElection::Quorum(_) if elects => (Some(ports.free()?), None),
                ControllerElection::Ensemble(_) if elects => (None, Some(ports.of_server()?)),
                _ => (None, None),
            };
            nodes.push(NodePlan { id, broker, controller, coordination });
        }
        let (mut quorum_doors, mut ensemble_doors) = (Vec::new(), Vec::new());
        let pairs = nodes.iter().flat_map(|to| nodes.iter().map(move |from| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| !shape.direct && from.id != to.id) {
            let (from, to_id) = (from.id, to.id);
            if to.controller.is_some() {
                quorum_doors.push(QuorumProxy { from, to: to_id, port: ports.free()? });
            }
            if to.coordination.is_some() {
                ensemble_doors.push(EnsembleProxy { from, to: to_id, ports: ports.of_server()? });
            }
        }
        let cluster_id = uuid::format(storage::random_uuid());
        // Each cluster gets its own path in ZooKeeper, unless one is given.
        let zookeeper = match shape.electorate {
            ControllerElection::ZooKeeper(servers) if servers.contains('/') => Some(servers),
            ControllerElection::ZooKeeper(servers) => Some(format!("{servers}/highwater-{cluster_id}")),
            _ => None,
        };
        Ok(Self { version: VERSION, cluster_id, nodes, zookeeper, quorum_doors, ensemble_doors })
    }

    /// Stores it in a directory.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn save(&self, directory: &Path) -> Result<(), ClusterError> {
        let path = directory.join(FILE);
        let text = serde_json::to_vec_pretty(self)
            .map_err(|error| ClusterError::file(&path, "could not be written", &io::Error::other(error)))?;
        fs::write(&path, text).map_err(|error| ClusterError::file(&path, "could not be written", &error))
    }

    /// The node with this id.
    pub fn node(&self, id: i32) -> Option<&NodePlan> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Its shape. This includes the first broker's port, even if that was picked automatically.
    pub fn shape(&self) -> Shape {
        let count = |is: fn(&&NodePlan) -> bool| self.nodes.iter().filter(is).count() as u16;
        let others = count(|node| node.broker.is_none());
        let mut brokers = self.nodes.iter().filter_map(|node| node.broker);
        Shape {
            nodes: count(|node| node.broker.is_some()),
            electorate: match &self.zookeeper {
                Some(servers) => ControllerElection::ZooKeeper(servers.clone()),
                None if self.has_ensemble() => ControllerElection::Ensemble(others),
                None => ControllerElection::Quorum(others),
            },
            direct: brokers.clone().all(|ports| ports.told == ports.internal),
            port: brokers.next().map(|ports| ports.client),
        }
    }

    /// Whether ZooKeeper, built-in or external, elects the controller.
    pub fn is_on_zookeeper(&self) -> bool {
        self.zookeeper.is_some() || self.has_ensemble()
    }

    /// Whether the cluster has coordination servers of its own.
    pub fn has_ensemble(&self) -> bool {
        self.nodes.iter().any(|node| node.coordination.is_some())
    }

    /// Whether nodes connect without proxies, so that no link can be cut.
    pub fn is_direct(&self) -> bool {
        self.shape().direct
    }

    /// The port through which `from` reaches the controller `to`.
    fn controller_port(&self, from: i32, to: &NodePlan) -> Option<u16> {
        let proxy = self.quorum_doors.iter().find(|proxy| (proxy.from, proxy.to) == (from, to.id));
        proxy.map(|proxy| proxy.port).or(to.controller)
    }

    /// The ports through which `from` reaches the coordination server of `to`.
    fn server_ports(&self, from: i32, to: &NodePlan) -> Option<ServerPorts> {
        let proxy = self.ensemble_doors.iter().find(|proxy| (proxy.from, proxy.to) == (from, to.id));
        proxy.map(|proxy| proxy.ports).or(to.coordination)
    }

    /// A node's `zookeeper.connect`, or `None` if there is a quorum.
    fn connect(&self, node: i32) -> Option<String> {
        let servers = self
            .nodes
            .iter()
            .filter_map(|to| Some(loopback(self.server_ports(node, to)?.client).to_string()));
        let own: Vec<String> = servers.collect();
        self.zookeeper.clone().or_else(|| (!own.is_empty()).then(|| own.join(",")))
    }

    /// Writes a node's `server.properties`, with the cluster-wide overrides applied, and formats its data
    /// directory if needed.
    ///
    /// # Errors
    /// If the file cannot be written, or the configuration is invalid.
    pub fn prepare(
        &self,
        directory: &Path,
        node: &NodePlan,
        further: &[(String, String)],
    ) -> Result<(), ClusterError> {
        self.prepare_with(directory, node, further, Vec::new())
    }

    /// Like [`Layout::prepare`], with SCRAM credentials for a new cluster.
    pub(crate) fn prepare_with(
        &self,
        directory: &Path,
        node: &NodePlan,
        further: &[(String, String)],
        add_scram: Vec<String>,
    ) -> Result<(), ClusterError> {
        let home = home(directory, node.id);
        let data = home.join("data");
        let unwritable = |error: io::Error| ClusterError::file(&home, "could not be written", &error);
        fs::create_dir_all(&data).map_err(unwritable)?;
        let data = fs::canonicalize(&data).map_err(unwritable)?;
        let file = properties(directory, node.id);
        let text = match node.coordination {
            Some(own) => {
                let coordination = data.with_file_name("coordination");
                fs::create_dir_all(&coordination).map_err(unwritable)?;
                // A standalone server has no id.
                if self.nodes.iter().filter(|node| node.coordination.is_some()).count() > 1 {
                    fs::write(coordination.join("myid"), format!("{}\n", node.id)).map_err(unwritable)?;
                }
                let keys = self.server_keys(node, own, &coordination, further);
                match node.is_server_alone() {
                    true => keys.into_iter().map(|(key, value)| format!("{key}={value}\n")).collect(),
                    false => self.text(node, &data, further, keys),
                }
            }
            None => self.text(node, &data, further, Vec::new()),
        };
        fs::write(&file, text).map_err(|error| ClusterError::file(&file, "could not be written", &error))?;
        // Report configuration errors before any process starts. The node writes warnings to its own log.
        if node.is_server_alone() {
            let config = ServiceConfig::load(&file, &[]);
            return config.map(drop).map_err(|error| ClusterError::Refused(error.to_string()));
        }
        if self.is_on_zookeeper() {
            ServerConfig::load(&file, &[]).map_err(|error| ClusterError::Refused(error.to_string()))?;
            return self.identify(node, &data);
        }
        let format = FormatArgs {
            config: file,
            cluster_id: self.cluster_id.clone(),
            ignore_formatted: true,
            release_version: None,
            feature: Vec::new(),
            standalone: false,
            no_initial_controllers: false,
            initial_controllers: None,
            add_scram,
        };
        let arguments = StorageArgs { command: StorageCommand::Format(format) };
        storage::run(&arguments, &mut io::sink(), &mut io::sink())
            .map(drop)
            .map_err(|error| ClusterError::Refused(error.to_string()))
    }

    /// Records in a data directory which cluster and node it belongs to. The first broker to start writes the
    /// cluster id to ZooKeeper.
    fn identify(&self, node: &NodePlan, data: &Path) -> Result<(), ClusterError> {
        let refused = |why: String| ClusterError::Refused(format!("{}: {why}", data.display()));
        let disk = RealDisk::open(data).map_err(|error| refused(error.to_string()))?;
        if meta_properties::load(&disk).map_err(|error| refused(error.to_string()))?.is_some() {
            return Ok(());
        }
        let identity = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: NodeId(node.id),
            directory_id: Some(storage::random_uuid()),
        };
        meta_properties::save(&disk, &identity).map_err(|error| refused(error.to_string()))
    }

    /// A coordination server's settings, under their `zoo.cfg` names. Properties that begin with [`HOSTED`]
    /// override them.
    fn server_keys(
        &self,
        node: &NodePlan,
        own: ServerPorts,
        data: &Path,
        further: &[(String, String)],
    ) -> Vec<(String, String)> {
        let mut keys = vec![
            ("dataDir".to_owned(), data.display().to_string()),
            ("clientPort".to_owned(), own.client.to_string()),
        ];
        // The values from ZooKeeper's sample configuration.
        keys.extend(
            [("tickTime", "2000"), ("initLimit", "10"), ("syncLimit", "5")]
                .map(|(key, value)| (key.to_owned(), value.to_owned())),
        );
        let servers: Vec<(i32, ServerPorts)> =
            self.nodes.iter().filter_map(|to| Some((to.id, self.server_ports(node.id, to)?))).collect();
        if servers.len() > 1 {
            keys.extend(servers.iter().map(|(id, ports)| {
                (format!("server.{id}"), format!("127.0.0.1:{}:{}", ports.learners, ports.election))
            }));
        }
        let further: Vec<(String, String)> = further
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(HOSTED)?.to_owned(), value.clone())))
            .collect();
        keys.retain(|(key, _)| !further.iter().any(|(other, _)| other == key));
        keys.extend(further);
        keys
    }

    /// A node's `server.properties`. `hosted` holds the settings of its coordination server.
    fn text(
        &self,
        node: &NodePlan,
        data: &Path,
        further: &[(String, String)],
        hosted: Vec<(String, String)>,
    ) -> String {
        let controllers = self.nodes.iter().filter(|other| other.controller.is_some());
        let voters: Vec<(i32, u16)> =
            controllers.filter_map(|other| Some((other.id, self.controller_port(node.id, other)?))).collect();
        let mut pairs = Vec::new();
        let controller = node.controller.map(|port| format!("CONTROLLER://127.0.0.1:{port}"));
        if let Some(ports) = node.broker {
            let (client, internal, advertised) = (ports.client, ports.internal, ports.told);
            let brokers = |internal| broker_listeners(client, internal);
            let listeners: Vec<String> = [brokers(internal)].into_iter().chain(controller).collect();
            pairs.extend([
                ("listeners", listeners.join(",")),
                ("advertised.listeners", brokers(advertised)),
                (
                    "listener.security.protocol.map",
                    "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
                ),
                ("inter.broker.listener.name", "INTERNAL".to_owned()),
            ]);
        }
        // With only one or two brokers, replicate offsets to that many.
        let replicas = self.shape().nodes.min(3);
        pairs.push(("offsets.topic.replication.factor", replicas.to_string()));
        let pairs = pairs.into_iter().map(|(key, value)| (key.to_owned(), value));
        let mut pairs: Vec<(String, String)> =
            pairs.filter(|(key, _)| !further.iter().any(|(other, _)| other == key)).collect();
        pairs.extend(further.iter().filter(|(key, _)| !key.starts_with(HOSTED)).cloned());
        pairs.extend(hosted.into_iter().map(|(key, value)| (format!("{HOSTED}{key}"), value)));
        let zookeeper = self.connect(node.id);
        let file = NodeFile {
            zookeeper: zookeeper.as_deref(),
            id: node.id,
            roles: Roles { broker: node.broker.is_some(), controller: node.controller.is_some() },
            host: "127.0.0.1",
            broker_port: node.broker.map_or(0, |ports| ports.client),
            controller_port: node.controller.unwrap_or(0),
            voters: &voters,
            log_directory: data,
            further: &pairs,
        };
        file.text()
    }
}

/// The listeners of a broker with these ports.
pub(crate) fn broker_listeners(client: u16, internal: u16) -> String {
    format!("PLAINTEXT://127.0.0.1:{client},INTERNAL://127.0.0.1:{internal}")
}

/// A node's directory.
pub(crate) fn home(directory: &Path, id: i32) -> PathBuf {
    directory.join(format!("node-{id}"))
}

/// A node's property file. For a dedicated coordination server it is in `zoo.cfg` format.
pub(crate) fn properties(directory: &Path, id: i32) -> PathBuf {
    home(directory, id).join("server.properties")
}

/// The file that receives a node's standard error.
pub(crate) fn log(directory: &Path, id: i32) -> PathBuf {
    directory.join(format!("node-{id}.log"))
}

/// Locks a directory, so that no other process runs its cluster.
pub(crate) fn hold(directory: &Path) -> Result<File, ClusterError> {
    let path = directory.join("lock");
    let file =
        File::create(&path).map_err(|error| ClusterError::file(&path, "could not be created", &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => Err(ClusterError::Refused(format!(
            "{}: another process is running this cluster. Stop it, or use another directory.",
            directory.display()
        ))),
        Err(fs::TryLockError::Error(error)) => Err(ClusterError::file(&path, "could not be locked", &error)),
    }
}

// The former names.
#[doc(hidden)]
pub use {ControllerElection as Electorate, EnsembleProxy as EnsembleDoor, QuorumProxy as QuorumDoor};
