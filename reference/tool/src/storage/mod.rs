//! `storage`: manages data directories, modelled on Kafka's `StorageTool`.
//!
//! | command | purpose |
//! |---|---|
//! | `random-uuid` | prints a new cluster id |
//! | `format` | formats the directory named in a property file for this node |
//! | `info` | describes that directory |
//! | `version-mapping`, `feature-dependencies` | show the feature levels of Kafka's releases |
//!
//! `format` writes `bootstrap.checkpoint` (the cluster's initial features), then `meta.properties` (the
//! directory's owner). With `--standalone` or `--initial-controllers` it first writes the initial voters, as
//! a snapshot of the metadata log at offset 0. Kafka reads both, so it runs on a directory formatted here.
//! This broker also runs on one formatted by Kafka.
//!
//! # Invariants
//! - A directory is refused and left unchanged if it belongs to another node or cluster, or has logs but no
//!   `meta.properties`.
//! - Formatting is atomic: `meta.properties` is written last, and durably.
//! - A directory held by a running broker is never touched.
//!
//! # Where it differs from Kafka
//! - `--release-version` defaults to 4.0-IV3, and `eligible.leader.replicas.version` is 1 if the
//!   `metadata.version` supports it. Kafka defaults to the newest release, with all features.
//! - An invalid property file gives exit code 2, with the same message as the server's.
//! - Kafka formats a directory that has logs but no `meta.properties`.

mod format;
mod info;
mod release;
mod voters;

use std::io::Write;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use highwater_core::Uuid;
use highwater_log::files::uuid;
use highwater_server_config::ServerConfig;

use crate::options::LikeKafka;
use crate::print::Printable;
use crate::releases::Lookup;
use crate::{ExitKind, ToolError};
pub(crate) use release::{release_level, release_name};
pub(crate) use voters::fixed_endpoints;

/// The arguments of `storage`, with every subcommand.
#[derive(Debug, Clone, Args)]
#[command(like_kafka("storage"), args_override_self = true)]
pub struct StorageToolArgs {
    #[command(subcommand)]
    command: Command,
}

/// [`StorageCommand`] is exhaustive, so the other commands are beside it.
#[derive(Debug, Clone, Subcommand)]
enum Command {
    #[command(flatten)]
    Directories(StorageCommand),
    #[command(flatten)]
    Lookup(Lookup),
}

impl StorageToolArgs {
    /// Runs the tool, as [`run`] does.
    pub fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
        match &self.command {
            Command::Directories(command) => run(&StorageArgs { command: command.clone() }, out, err),
            Command::Lookup(lookup) => lookup.run(&mut Printable(out)),
        }
    }
}

/// The arguments of `storage`, for the subcommands of [`StorageCommand`].
#[derive(Debug, Clone, Args)]
pub struct StorageArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: StorageCommand,
}

/// What `storage` can do.
#[derive(Debug, Clone, Subcommand)]
pub enum StorageCommand {
    /// Print a random id, for a new cluster
    RandomUuid,
    /// Format the node's log directories
    Format(FormatArgs),
    /// Describe the node's log directories
    Info(InfoArgs),
}

/// The arguments of `storage format`.
#[derive(Clone, Args)]
#[command(infer_long_args = true)]
pub struct FormatArgs {
    /// The server's properties file
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// The cluster id
    #[arg(short = 't', long, allow_hyphen_values = true, value_name = "ID")]
    pub cluster_id: String,
    /// Skip directories that are already formatted, instead of failing
    #[arg(short = 'g', long)]
    pub ignore_formatted: bool,
    /// The release that sets the cluster's initial feature levels, 3.3-IV3 to 4.3-IV0 [default: 4.0-IV3]
    #[arg(short, long, value_name = "VERSION")]
    pub release_version: Option<String>,
    /// The level of a feature, as FEATURE=LEVEL; may be repeated
    #[arg(short, long, value_name = "FEATURE=LEVEL")]
    pub feature: Vec<String>,
    /// Start a quorum whose only voter is this controller; others can be added later
    #[arg(short, long, conflicts_with_all = ["no_initial_controllers", "initial_controllers"])]
    pub standalone: bool,
    /// Join an existing quorum, as an observer until `quorum add-controller`
    #[arg(short = 'N', long, conflicts_with = "initial_controllers")]
    pub no_initial_controllers: bool,
    /// Start a quorum with these voters; give every one of them the same list
    #[arg(short = 'I', long, value_name = "ID@HOST:PORT:DIRECTORY,…")]
    pub initial_controllers: Option<String>,
    /// Give a new cluster a user, as SCRAM-SHA-512=[name=NAME,password=PASSWORD]; may be repeated
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    pub add_scram: Vec<String>,
}

/// Leaves out the passwords.
impl std::fmt::Debug for FormatArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FormatArgs")
            .field("config", &self.config)
            .field("cluster_id", &self.cluster_id)
            .finish_non_exhaustive()
    }
}

/// The arguments of `storage info`.
#[derive(Debug, Clone, Args)]
pub struct InfoArgs {
    /// The server's properties file
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
}

/// Runs the tool. Warnings about the property file go to `err`.
pub fn run(args: &StorageArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    match &args.command {
        StorageCommand::RandomUuid => {
            writeln!(out, "{}", uuid::format(random_uuid()))?;
            Ok(ExitKind::Success)
        }
        StorageCommand::Format(args) => {
            let config = load(&args.config, err)?;
            format::run(args, &config, out)
        }
        StorageCommand::Info(args) => {
            let config = load(&args.config, err)?;
            info::run(config.directories(), out)
        }
    }
}

fn load(path: &std::path::Path, err: &mut dyn Write) -> Result<ServerConfig, ToolError> {
    let config = ServerConfig::load(path, &[])?;
    for warning in &config.warnings {
        writeln!(err, "{warning}")?;
    }
    Ok(config)
}

/// Generates a random id. As in Kafka, it never starts with a dash, which would look like a command line
/// option. Using version 4 rules out the ids that Kafka reserves.
pub fn random_uuid() -> Uuid {
    loop {
        let id = Uuid(::uuid::Uuid::new_v4().as_u128());
        if !uuid::format(id).starts_with('-') {
            return id;
        }
    }
}
