//! `storage`: data directories, after Kafka's `StorageTool`.
//!
//! | command | does |
//! |---|---|
//! | `random-uuid` | prints an id for a cluster |
//! | `format` | makes the directory of a property file this node's |
//! | `info` | says what is in that directory |
//!
//! `format` writes `bootstrap.checkpoint`, the features that the cluster begins with, then `meta.properties`, whose directory it is.
//! With `--standalone` or `--initial-controllers` it first writes the initial voters, as a snapshot of the metadata log at offset 0.
//! Kafka reads both, and runs on a directory that was formatted here; this broker on one that Kafka formatted.
//!
//! # Invariants
//! - A directory that is another node's or cluster's is refused, and so is one with logs and without `meta.properties`: nothing in it
//!   is changed.
//! - A directory is formatted or it is not: `meta.properties` comes last, durably.
//! - No directory is touched that a running broker holds.
//!
//! # Where it differs from Kafka
//! - The default of `--release-version` is 4.0-IV3, with `eligible.leader.replicas.version` at 1, where that level of
//!   `metadata.version` can have it. Kafka's is the newest, with all features.
//! - A wrong property file is exit code 2, told as the server tells it.
//! - Kafka formats a directory with logs in it that has no `meta.properties`.
//!
//! # Not implemented
//! - SCRAM (`--add-scram`): refused by name.
//! - `version-mapping` and `feature-dependencies`.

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

use crate::{ExitKind, ToolError};
pub(crate) use release::{release_level, release_name};
pub(crate) use voters::fixed_endpoints;

/// The arguments of `storage`.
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
#[derive(Debug, Clone, Args)]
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
    /// Not supported: there is no authentication
    #[arg(short = 'S', long, hide = true)]
    pub add_scram: Vec<String>,
}

/// The arguments of `storage info`.
#[derive(Debug, Clone, Args)]
pub struct InfoArgs {
    /// The server's properties file
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
}

/// Does what the arguments say. Warnings about the property file go to `err`.
pub fn run(args: &StorageArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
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
            let mut exit = ExitKind::Success;
            for directory in config.directories() {
                if info::run(directory, out)? == ExitKind::Problems {
                    exit = ExitKind::Problems;
                }
            }
            Ok(exit)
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

/// A random identity. As in Kafka, none whose text begins with a dash, which a shell would take for an option; version 4 rules out those
/// that Kafka keeps for itself.
pub fn random_uuid() -> Uuid {
    loop {
        let id = Uuid(::uuid::Uuid::new_v4().as_u128());
        if !uuid::format(id).starts_with('-') {
            return id;
        }
    }
}
