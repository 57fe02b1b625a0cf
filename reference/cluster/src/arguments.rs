//! The command line of `highwater cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use highwater_server::config::parse_override;

use crate::control::Command;
use crate::faults::FaultArguments;
use crate::layout::NODES_MAX;

/// What `highwater cluster` is told.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ClusterArguments {
    #[command(flatten)]
    pub(crate) run: RunArguments,
    #[command(subcommand)]
    pub(crate) order: Option<Orders>,
}

/// How a cluster is run.
#[derive(Debug, Clone, Args)]
pub(crate) struct RunArguments {
    /// The number of nodes, or of brokers with --controllers; by default as many as DIR has, or 3
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    pub(crate) nodes: Option<u16>,
    /// Run M dedicated controllers; by default each node is both broker and controller
    #[arg(long, value_name = "M", value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    pub(crate) controllers: Option<u16>,
    /// Elect the controller through ZooKeeper instead of KRaft. Give a comma-separated list of servers, or no value to run
    /// a ZooKeeper server in each broker
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, default_missing_value = "", conflicts_with = "controllers",
        value_parser = zookeeper)]
    pub(crate) zookeeper: Option<String>,
    /// Run M dedicated ZooKeeper servers; by default each broker hosts one
    #[arg(long, value_name = "M", requires = "zookeeper", value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    pub(crate) ensemble: Option<u16>,
    /// The first broker's client port; the others use the following ports. Free ports by default
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=i64::from(u16::MAX - NODES_MAX)))]
    pub(crate) port: Option<u16>,
    /// Keep logs and data in this directory for the next start; by default they are deleted on exit
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Set a property on all nodes; may be repeated
    #[arg(long = "override", alias = "property", value_name = "KEY=VALUE", value_parser = parse_override)]
    pub(crate) properties: Vec<(String, String)>,
    /// Connect nodes directly instead of through proxies: slightly faster, but links cannot be cut
    #[arg(long)]
    pub(crate) direct: bool,
    /// Pass clients through proxies too, and read every message, so that `highwater cluster fault` works; slower
    #[arg(long = "message-faults", conflicts_with = "direct")]
    pub(crate) faults: bool,
    /// Use TLS and SASL: make certificates and a user, and write client settings. Implies --direct
    #[arg(long, conflicts_with_all = ["faults", "zookeeper"])]
    pub(crate) secure: bool,
    /// Print events line by line instead of the live view
    #[arg(long)]
    pub(crate) plain: bool,
}

/// Validates a comma-separated list of `HOST:PORT` with an optional path. An empty string is also valid.
fn zookeeper(text: &str) -> Result<String, String> {
    let servers = text.split('/').next().unwrap_or_default();
    let is_server = |server: &str| {
        server.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
    };
    match text.is_empty() || servers.split(',').all(is_server) {
        true => Ok(text.to_owned()),
        false => Err("expected HOST:PORT, such as 127.0.0.1:2181, or no value to use the built-in ZooKeeper"
            .to_owned()),
    }
}

/// The cluster that a command goes to.
#[derive(Debug, Clone, Args)]
pub(crate) struct Place {
    /// The cluster's directory
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

/// The node that a command applies to.
#[derive(Debug, Clone, Args)]
pub(crate) struct ToNode {
    /// The node's id
    #[arg(value_name = "NODE")]
    pub(crate) node: i32,
    #[command(flatten)]
    pub(crate) place: Place,
}

/// Commands for a running cluster.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Orders {
    #[command(flatten)]
    Other(OrderArguments),
    /// Hold, delay, drop or repeat single messages, or return errors; needs a cluster started with --message-faults
    Fault {
        #[command(subcommand)]
        fault: FaultArguments,
        /// The cluster's directory
        #[arg(long, value_name = "DIR", global = true)]
        dir: Option<PathBuf>,
    },
}

/// Commands for its nodes and links.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum OrderArguments {
    /// Kill a node with SIGKILL
    Kill(ToNode),
    /// Shut a node down cleanly, and wait until it exits
    Stop(ToNode),
    /// Start a stopped node
    Start(ToNode),
    /// Pause a node with SIGSTOP
    Pause(ToNode),
    /// Resume a paused node
    Resume(ToNode),
    /// Cut the link between two nodes; with --sender, one way
    Cut {
        /// The node at one end
        #[arg(value_name = "A")]
        node: i32,
        /// The node at the other end
        #[arg(value_name = "B", required_unless_present = "from")]
        other: Option<i32>,
        /// Cut one way only: drop traffic from B to A
        #[arg(long = "sender", alias = "from", value_name = "B", conflicts_with = "other")]
        from: Option<i32>,
        #[command(flatten)]
        place: Place,
    },
    /// Cut all links of a node
    Isolate(ToNode),
    /// Heal the link between two nodes, both ways; all links if none are named
    Heal {
        /// The node at one end
        #[arg(value_name = "A", requires = "other")]
        node: Option<i32>,
        /// The node at the other end
        #[arg(value_name = "B")]
        other: Option<i32>,
        #[command(flatten)]
        place: Place,
    },
    /// Show the cluster's status
    Status {
        /// Write the status as JSON; to standard output without FILE or with `-`
        #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
        json: Option<PathBuf>,
        #[command(flatten)]
        place: Place,
    },
}

impl OrderArguments {
    /// The command, and the cluster to send it to.
    pub(crate) fn command(&self) -> (Command, &Place) {
        match self {
            Self::Kill(to) => (Command::Kill { node: to.node }, &to.place),
            Self::Stop(to) => (Command::Stop { node: to.node }, &to.place),
            Self::Start(to) => (Command::Start { node: to.node }, &to.place),
            Self::Pause(to) => (Command::Pause { node: to.node }, &to.place),
            Self::Resume(to) => (Command::Resume { node: to.node }, &to.place),
            Self::Isolate(to) => (Command::Isolate { node: to.node }, &to.place),
            Self::Cut { node, other: Some(other), place, .. } => {
                (Command::Cut { node: *node, other: *other }, place)
            }
            // Without `other`, clap guarantees that `from` is set.
            Self::Cut { node, from, place, .. } => {
                (Command::CutFrom { node: *node, from: from.unwrap_or(*node) }, place)
            }
            Self::Heal { node, other, place } => (Command::Heal { between: node.zip(*other) }, place),
            Self::Status { place, .. } => (Command::Status, place),
        }
    }
}
