//! The command line.

mod bounds;
mod checker;
#[cfg(feature = "suite")]
mod modes;
#[cfg(all(test, feature = "full"))]
mod released;
#[cfg(feature = "full")]
mod servers;
#[cfg(feature = "suite")]
mod suite;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Command, CommandFactory, FromArgMatches, Parser, ValueEnum};

pub(crate) use checker::*;
#[cfg(feature = "full")]
pub(crate) use servers::*;
#[cfg(feature = "suite")]
pub(crate) use suite::*;

/// The parser, with its grouped help.
pub(crate) fn command() -> Command {
    let command = Arguments::command();
    #[cfg(feature = "suite")]
    let command = modes::added(command);
    crate::help::grouped(command)
}

/// Parses a command line whose first word is the program.
pub(crate) fn parse(words: impl Iterator<Item = OsString>) -> Result<Arguments, clap::Error> {
    #[cfg(feature = "full")]
    let words = crate::tool::respelled(words.collect())?;
    let mut matches = command().try_get_matches_from(words)?;
    #[cfg(feature = "suite")]
    if let Some(words) = modes::as_flags(command, &matches) {
        matches = command().try_get_matches_from(words)?;
    }
    Arguments::from_arg_matches_mut(&mut matches)
}

/// Check, test and run Kafka's three leader elections: ZooKeeper, ISR and KRaft
#[derive(Debug, Parser)]
#[command(name = "highwater", version, max_term_width = 110, after_help = EXITS)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) subcommand: Subcommand,
}

const EXITS: &str = "\
Exit codes:
  0  every property holds, or the command succeeded
  1  a property is violated, or a server or tool failed
  2  invalid arguments or settings, or a file cannot be read or written
  3  incomplete: out of memory or time, or interrupted; never a pass";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Subcommand {
    /// Check one model or all exhaustively, and show counterexamples
    #[command(after_help = CHECK_EXAMPLES)]
    Check(Box<CheckArguments>),
    /// Replay an ITF trace or a stored counterexample, and say what went wrong
    #[command(after_help = EXPLAIN_EXAMPLES)]
    Explain(Box<ExplainArguments>),
    /// List the models, or the bounds, rules and flaws of one
    Models {
        /// The model
        #[arg(value_parser = model_names())]
        model: Option<String>,
    },
    /// List the historic bugs, or check that each is found
    Flaws(FlawsArguments),
    /// Look up a clause: its text, model rule, code, cases and flaws
    #[command(after_help = RULES_EXAMPLES)]
    Rules(RulesArguments),
    /// Play with a model in the browser
    Explore(ExploreArguments),
    /// Run simulated clusters from seeds, under faults
    #[cfg(feature = "suite")]
    #[command(after_help = SIMULATE_EXAMPLES)]
    Simulate(SimulateArguments),
    /// Run the conformance suite against a target
    #[cfg(feature = "suite")]
    #[command(after_help = CONFORMANCE_EXAMPLES)]
    Conformance(Box<ConformanceArguments>),
    /// Play a scenario file on a target
    #[cfg(feature = "suite")]
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay(ReplayArguments),
    /// Check a recorded trace against the model
    #[cfg(feature = "suite")]
    #[command(alias = "admit", after_help = VALIDATE_EXAMPLES)]
    Validate(ValidateArguments),
    /// Check what Kafka's or ZooKeeper's clients saw
    #[cfg(feature = "full")]
    #[command(after_help = HISTORY_EXAMPLES)]
    History(HistoryArguments),
    /// Check your adapter, or serve a target as one
    #[cfg(feature = "suite")]
    Adapter {
        #[command(subcommand)]
        subcommand: AdapterSubcommand,
    },
    /// Run a broker or controller from a server.properties
    #[cfg(feature = "full")]
    #[command(after_help = BROKER_EXAMPLES)]
    Broker(BrokerArguments),
    /// Run a local cluster; kill its nodes and cut its links
    #[cfg(feature = "full")]
    #[command(after_help = CLUSTER_EXAMPLES)]
    Cluster(highwater_cluster::ClusterArguments),
    /// Run any product's cluster from a launch file, for scripts
    #[cfg(feature = "full")]
    #[command(after_help = LAUNCH_EXAMPLES)]
    Launch(LaunchArguments),
    /// Measure failover with ZooKeeper and with KRaft
    #[cfg(feature = "full")]
    #[command(after_help = COMPARE_EXAMPLES)]
    Compare(ComparisonArguments),
    /// Run a ZooKeeper-compatible server from a zoo.cfg
    #[cfg(feature = "full")]
    #[command(after_help = COORDINATION_EXAMPLES)]
    Coordination(CoordinationArguments),
    /// Open a shell on any ZooKeeper (zkCli.sh)
    #[cfg(feature = "full")]
    #[command(after_help = ZK_EXAMPLES)]
    Zk(crate::zk::ZkArguments),
    /// Format or inspect a data directory (kafka-storage.sh)
    #[cfg(feature = "full")]
    Storage(highwater_tool::storage::StorageToolArgs),
    /// Create, change, list and delete topics (kafka-topics.sh)
    #[cfg(feature = "full")]
    #[command(after_help = TOPICS_EXAMPLES)]
    Topics(highwater_tool::topics::TopicsArgs),
    /// Send input lines as records (kafka-console-producer.sh)
    #[cfg(feature = "full")]
    Produce(highwater_tool::produce::ProduceArgs),
    /// Print records (kafka-console-consumer.sh)
    #[cfg(feature = "full")]
    Consume(highwater_tool::consume::ConsumeArgs),
    /// Inspect and reset consumer groups (kafka-consumer-groups.sh)
    #[cfg(feature = "full")]
    #[command(after_help = GROUPS_EXAMPLES)]
    Groups(highwater_tool::groups::GroupsArgs),
    /// Add, remove and list ACLs (kafka-acls.sh)
    #[cfg(feature = "full")]
    Acls(highwater_tool::acls::AclsArgs),
    /// Inspect and abort transactions (kafka-transactions.sh)
    #[cfg(feature = "full")]
    Transactions(highwater_tool::transactions::TransactionsArgs),
    /// Describe the quorum, change its voters (kafka-metadata-quorum.sh)
    #[cfg(feature = "full")]
    Quorum(highwater_tool::quorum::QuorumArgs),
    /// Show and change feature levels (kafka-features.sh)
    #[cfg(feature = "full")]
    Features(highwater_tool::features::FeaturesArgs),
    /// Elect preferred or unclean leaders (kafka-leader-election.sh)
    #[cfg(feature = "full")]
    Elect(highwater_tool::elect::ElectArgs),
    /// Move partitions, or drain a broker (kafka-reassign-partitions.sh)
    #[cfg(feature = "full")]
    Reassign(highwater_tool::reassign::ReassignArgs),
    /// Show and change settings (kafka-configs.sh)
    #[cfg(feature = "full")]
    Configs(highwater_tool::configs::ConfigsArgs),
    /// Print log segments, indexes and snapshots (kafka-dump-log.sh)
    #[cfg(feature = "full")]
    DumpLog(highwater_tool::dump_log::DumpLogCommand),
    /// Browse a metadata log or snapshot (kafka-metadata-shell.sh)
    #[cfg(feature = "full")]
    Metadata(highwater_tool::metadata::MetadataArgs),
    /// Print completions for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages
    Man {
        /// The output directory, which must exist
        directory: PathBuf,
    },
    /// Print the JSON Schema of a report
    Schema {
        /// The format to describe
        #[arg(default_value = "report")]
        which: SchemaOf,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum SchemaOf {
    /// What `check --json` writes
    Report,
    /// A counterexample
    Story,
    /// What `conformance --json` writes
    Conformance,
    /// A conformance scenario
    Scenario,
    /// The messages between the conformance suite and an adapter
    Adapter,
    /// What `replay --events` writes and `validate` reads
    Trace,
}
