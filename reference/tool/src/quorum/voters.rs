//! `quorum add-controller` and `quorum remove-controller` (KIP-853).

use std::io::Write;
use std::path::Path;

use clap::Args;
use highwater_core::Uuid;
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::uuid;
use highwater_server_config::{Listener, ServerConfig};
use highwater_wire::messages::add_raft_voter::request;

use crate::online::{EitherPlace, block_on};
use crate::settings::Settings;
use crate::{ExitKind, ToolError};

#[derive(Debug, Clone, Args)]
pub(super) struct AddArgs {
    /// Print what would be done, and do nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub(super) struct RemoveArgs {
    /// The controller's node id
    #[arg(short = 'i', long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    controller_id: i32,
    /// Its directory id, as `describe --status` shows it
    #[arg(short = 'd', long, value_name = "ID", allow_hyphen_values = true, value_parser = directory_id)]
    controller_directory_id: Uuid,
    /// Print what would be done, and do nothing
    #[arg(long)]
    dry_run: bool,
}

fn directory_id(text: &str) -> Result<Uuid, &'static str> {
    uuid::parse(text)
        .ok_or("expected a directory id of 22 characters, as `quorum describe --status` shows it")
}

pub(super) fn add(place: &EitherPlace, args: &AddArgs, out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let usage = |message: &str| ToolError::Usage(message.to_owned());
    let file = place.command_config.as_deref();
    let file = file.ok_or_else(|| {
        usage("add-controller needs the new controller's properties file: give it with --command-config.")
    })?;
    let config = ServerConfig::load(file, &[])?;
    if !config.roles.controller {
        return Err(usage(
            "--command-config: this node is not a controller. Add controller to its process.roles.",
        ));
    }
    let endpoints = crate::storage::fixed_endpoints(&config)?;
    let (identity, directory) = identity(&config.log_directory)?;
    let id = config.node_id.0;
    if !args.dry_run {
        let listeners = endpoints.iter().map(|each| request::Listener {
            name: each.name.as_str().into(),
            host: each.host.as_str().into(),
            port: each.port,
        });
        block_on(async {
            // Most of the file is for the server, so unknown settings get no warning.
            let admin = place.admin_with(Settings::load(Some(file), &[])?, &mut std::io::sink()).await?;
            Ok(admin.add_voter(Some(identity.cluster_id.into()), id, directory, listeners.collect()).await?)
        })?;
    }
    let shown =
        endpoints.into_iter().map(|each| Listener { name: each.name, host: each.host, port: each.port });
    let shown = shown.map(|listener| listener.to_string()).collect::<Vec<_>>().join(", ");
    let done = if args.dry_run { "DRY RUN of adding" } else { "Added" };
    writeln!(
        out,
        "{done} controller {id} with directory id {} and endpoints: {shown}",
        uuid::format(directory)
    )?;
    Ok(ExitKind::Success)
}

/// Reads `meta.properties` and the directory id from a directory that a running controller holds.
fn identity(directory: &Path) -> Result<(MetaProperties, Uuid), ToolError> {
    let path = directory.join(meta_properties::NAME);
    let refuse = |why: &dyn std::fmt::Display| {
        ToolError::Refused(format!(
            "{}: {why}. Run this on the controller's machine, after `highwater storage format --no-initial-controllers`.",
            path.display()
        ))
    };
    let bytes = highwater_text::read_bytes(&path, highwater_settings::FILE_SIZE_MAX)
        .map_err(|error| refuse(&error))?;
    let found = meta_properties::decode(&bytes).map_err(|found| refuse(&format!("found {found}")))?;
    let id = found.directory_id.ok_or_else(|| refuse(&"found no directory.id"))?;
    Ok((found, id))
}

pub(super) fn remove(
    place: &EitherPlace,
    args: &RemoveArgs,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let (id, directory) = (args.controller_id, args.controller_directory_id);
    if !args.dry_run {
        block_on(async { Ok(place.admin(err).await?.remove_voter(id, directory).await?) })?;
    }
    // Kafka prints two spaces here.
    let done = if args.dry_run { "DRY RUN of removing " } else { "Removed " };
    writeln!(out, "{done} KRaft controller {id} with directory id {}", uuid::format(directory))?;
    Ok(ExitKind::Success)
}
