//! Arguments of the subcommands that run servers and clusters.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

pub(super) const TOPICS_EXAMPLES: &str = "\
Examples:
  highwater topics --bootstrap-server 127.0.0.1:9092 --create --topic t --partitions 3 --replication-factor 3
  highwater topics --bootstrap-server 127.0.0.1:9092 --describe --topic 't.*'
  highwater topics --bootstrap-server 127.0.0.1:9092 --list";

pub(super) const GROUPS_EXAMPLES: &str = "\
Examples:
  highwater groups --bootstrap-server 127.0.0.1:9092 --list --state
  highwater groups --bootstrap-server 127.0.0.1:9092 --describe --group g --members --verbose
  highwater groups --bootstrap-server 127.0.0.1:9092 --reset-offsets --to-earliest --group g --topic t --execute";

pub(super) const BROKER_EXAMPLES: &str = "\
Examples:
  highwater broker server.properties
  highwater broker --override log.dirs=/tmp/1 --override node.id=1 server.properties

SIGTERM or Ctrl-C starts a controlled shutdown, which moves leaderships first. A second signal stops it immediately.
Exit code 1: it failed, or did not shut down cleanly.";

/// The arguments of `broker`.
#[derive(Debug, Args)]
pub(crate) struct BrokerArguments {
    /// The server.properties file
    #[arg(value_name = "server.properties")]
    pub(crate) file: PathBuf,
    /// Override a property in the file; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) overrides: Vec<(String, String)>,
    /// Exit when standard input closes, so that the server ends with its parent
    #[arg(long, hide = true)]
    pub(crate) until_end_of_input: bool,
    /// The log level; logs go to standard error
    #[arg(long, value_enum, default_value_t = LogLevel::Info)]
    pub(crate) log_level: LogLevel,
}

pub(super) const COORDINATION_EXAMPLES: &str = "\
Examples:
  highwater coordination zoo.cfg
  highwater coordination --override dataDir=/tmp/1 --override clientPort=2181 /dev/null

Prints a line to standard output when it is ready. SIGTERM or Ctrl-C shuts it down cleanly; a second signal stops it immediately.
Exit code 1: it failed, or did not shut down cleanly.";

/// The arguments of `coordination`.
#[derive(Debug, Args)]
pub(crate) struct CoordinationArguments {
    /// The zoo.cfg file
    #[arg(value_name = "zoo.cfg")]
    pub(crate) file: PathBuf,
    /// Override a key in the file; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) overrides: Vec<(String, String)>,
    /// Exit when standard input closes, so that the server ends with its parent
    #[arg(long, hide = true)]
    pub(crate) until_end_of_input: bool,
    /// The log level; logs go to standard error
    #[arg(long, value_enum, default_value_t = LogLevel::Info)]
    pub(crate) log_level: LogLevel,
}

pub(super) const ZK_EXAMPLES: &str = "\
Examples:
  highwater zk create /a hello
  highwater zk --server 127.0.0.1:2181,127.0.0.1:2182 get -s /a
  highwater zk                                    interactive; type help for the commands

Exit code 1: a command failed, or the service cannot be reached.";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

/// Parses `KEY=VALUE`.
fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

pub(super) const CLUSTER_EXAMPLES: &str = "\
Examples:
  highwater cluster                               three nodes, each both broker and controller
  highwater cluster --nodes 3 --controllers 3     three brokers, three controllers
  highwater cluster --zookeeper                   ZooKeeper mode, as before Kafka 4
  highwater cluster --zookeeper --ensemble 3      three brokers, three coordination servers
  highwater cluster --port 9092                   brokers on ports 9092, 9093 and 9094
  highwater cluster --dir /tmp/demo               keep the data for the next start
  highwater cluster kill 1 --dir /tmp/demo        in another terminal
  highwater cluster cut 1 2 --dir /tmp/demo       1 and 2 cannot reach each other
  highwater cluster cut 1 --sender 2 --dir /tmp/demo   drop traffic from 2 to 1
  highwater cluster status --json --dir /tmp/demo

Prints HOST:PORT to standard output for each broker when it is ready. Ctrl-C or SIGTERM stops all nodes; a second signal kills them.
Exit codes: 1 if the cluster failed while running; 2 if it could not start, or refused a command.";

pub(super) const LAUNCH_EXAMPLES: &str = "\
Examples:
  highwater launch conformance/launch/reference.toml
  highwater launch my-broker.toml --nodes 5 --override log.retention.ms=60000

Each line of standard input is a command: start, kill, crash, stop, pause, resume or wipe with nodes (kill n1 n2), or cut or heal
with a sender and a receiver (cut n1 n2). Standard output has a line of JSON at the start and after each command.
The nodes end, and their files are removed, when standard input closes or this process ends (specs/launch.md).
Exit code 1: a node ended by itself; 2: the cluster did not start.";

/// The arguments of `launch`.
#[derive(Debug, Args)]
pub(crate) struct LaunchArguments {
    /// The launch file
    pub(crate) file: PathBuf,
    /// The number of nodes; by default 3, or the nearest that the file allows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) nodes: Option<u8>,
    /// Give every node a setting; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) overrides: Vec<(String, String)>,
    /// Set the nodes up, but leave them down until `start`
    #[arg(long)]
    pub(crate) down: bool,
}

pub(super) const COMPARE_EXAMPLES: &str = "\
Examples:
  highwater compare --quick                       a rough result in a minute
  highwater compare --json why.json --svg why.svg   up to 10,000 partitions; takes ten minutes
  highwater compare --partitions 1000 --session-timeout 9s --pause 0s

Keep the machine idle while it runs. specs/benchmarks.md describes the method.
Exit code 1: a cluster did not reach the expected state.";

/// What is measured, and where the report goes.
#[derive(Debug, Args)]
pub(crate) struct ComparisonArguments {
    #[command(flatten)]
    pub(crate) of: highwater_cluster::compare::CompareArguments,
    /// Write the report as JSON, with every round; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Plot the controller failover as SVG; `-` is standard output
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
}

pub(super) const HISTORY_EXAMPLES: &str = "\
Examples:
  highwater history highwater-kafka-seed-1.jsonl --svg anomaly.svg
  cat client-*.jsonl | highwater history -

specs/histories.md describes the format. Exit codes: 1 if there is an anomaly; 3 if the history is too short to decide.";

/// The history to check, and where the evidence goes.
#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// The history, as JSON Lines; `-` is standard input
    #[arg(value_name = "HISTORY")]
    pub(crate) history: PathBuf,
    /// Write all anomalies as JSON; to standard output without FILE or with `-`
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(crate) json: Option<PathBuf>,
    /// Write only the operations that show the first anomaly, as a history
    #[arg(long, value_name = "FILE")]
    pub(crate) cut: Option<PathBuf>,
    /// Draw those operations as an SVG space-time diagram
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Write those operations as one self-contained HTML page
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
}
