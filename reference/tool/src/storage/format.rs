//! `storage format`.

use std::io::{self, Write};
use std::path::Path;

use highwater_core::controller::{KeptRecord, ScramCredential};
use highwater_log::METADATA;
use highwater_log::disk::{RealDisk, replace};
use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::{partition_metadata, snapshot};
use highwater_security::sasl::Scram;
use highwater_server_config::{Bootstrap, ServerConfig};

use super::{FormatArgs, random_uuid, release, voters};
use crate::{ExitKind, ToolError, now_ms};

pub(super) fn run(
    args: &FormatArgs,
    config: &ServerConfig,
    out: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    if config.node_id.0 < 0 {
        return Err(ToolError::Usage(
            "this broker gets its id from ZooKeeper and formats its directories itself; just start it."
                .to_owned(),
        ));
    }
    let voters = voters::initial(args, config)?;
    let (bootstrap, levels) =
        release::bootstrap(args, !config.bootstrap_servers().is_empty() && config.voters.is_empty())?;
    let credentials = args.add_scram.iter().map(|text| credential(text)).collect::<Result<Vec<_>, _>>();
    let credentials = credentials.map_err(|why| ToolError::Refused(format!("--add-scram: {why}.")))?;
    if !credentials.is_empty()
        && (bootstrap.metadata_version < ScramCredential::SINCE || config.zookeeper.is_some())
    {
        return Err(ToolError::Refused(
            "--add-scram needs KRaft, at metadata.version 3.5-IV2 or later.".to_owned(),
        ));
    }
    let cluster_id = args.cluster_id.as_str();
    if cluster_id.is_empty() || cluster_id.trim() != cluster_id || cluster_id.chars().any(char::is_control) {
        return Err(ToolError::Refused(format!(
            "--cluster-id: found {cluster_id:?}, expected an id from `highwater storage random-uuid`."
        )));
    }
    let mut blank = Vec::new();
    for directory in config.directories() {
        if !is_formatted(directory, cluster_id, config)? {
            blank.push(directory);
        } else if !args.ignore_formatted {
            return Err(ToolError::Refused(format!(
                "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.",
                directory.display()
            )));
        }
    }
    if blank.is_empty() {
        writeln!(out, "All of the log directories are already formatted.")?;
        return Ok(ExitKind::Success);
    }
    let open = |directory| RealDisk::open(directory).map_err(|error| unwritable(directory, &error));
    let disks = blank.into_iter().map(open).collect::<Result<Vec<_>, _>>()?;
    let records = bootstrap.records_with(&levels).into_iter().map(|record| {
        let (name, level) = (record.name, record.level);
        format!("ApiMessageAndVersion(FeatureLevelRecord(name='{name}', featureLevel={level}) at version 0)")
    });
    let (records, version) = (records.collect::<Vec<_>>().join(", "), bootstrap.metadata_version);
    writeln!(
        out,
        "Bootstrap metadata: BootstrapMetadata(records=[{records}], metadataVersionLevel={version}, source=format command)"
    )?;
    for disk in disks {
        let directory = disk.path();
        let is_main = directory == config.log_directory;
        let voters = voters.as_deref().filter(|_| is_main);
        let kind = match voters {
            Some(_) => "dynamic metadata voter",
            None if is_main => "metadata",
            None => "data",
        };
        let release = release::release_name(version);
        writeln!(
            out,
            "Formatting {kind} directory {} with metadata.version {release}.",
            directory.display()
        )?;
        replace(&disk, Bootstrap::FILE, &bootstrap.encode_with_credentials(&levels, &credentials, now_ms()))
            .map_err(|error| unwritable(directory, &error))?;
        if let Some(voters) = voters {
            snapshot::save_initial(&disk, METADATA, now_ms(), voters)
                .map_err(|error| unwritable(directory, &error))?;
        }
        let own = voters.and_then(|voters| voters.iter().find(|voter| voter.key.id == config.node_id));
        let properties = MetaProperties {
            cluster_id: cluster_id.to_owned(),
            node_id: config.node_id,
            directory_id: Some(own.map_or_else(random_uuid, |voter| voter.key.directory)),
        };
        meta_properties::save(&disk, &properties).map_err(|error| unwritable(directory, &error))?;
    }
    Ok(ExitKind::Success)
}

/// Reads an argument of `--add-scram`. An error quotes nothing of it.
fn credential(text: &str) -> Result<KeptRecord, String> {
    const FORM: &str = "expected SCRAM-SHA-256=[name=NAME,password=PASSWORD], or the same with SCRAM-SHA-512";
    let (mechanism, list) =
        text.trim().strip_suffix(']').and_then(|text| text.split_once("=[")).ok_or(FORM)?;
    let scram = Scram::named(mechanism).ok_or(FORM)?;
    let password = scram.parse_password(list)?;
    let credential = scram.credential(password.salted.expose(), &password.salt, password.iterations);
    let name = password.name.filter(|name| !name.is_empty()).ok_or(FORM)?;
    Ok(ScramCredential::record(&name, scram.number(), Some(credential)).ok_or("the name is too long")?)
}

fn unwritable(directory: &Path, error: &dyn std::fmt::Display) -> ToolError {
    ToolError::Refused(format!(
        "{}: could not format it: {error}. Set log.dirs to a writable directory that no broker is using.",
        directory.display()
    ))
}

/// Whether the directory is already formatted for this node. Fails if it belongs to another node, or is
/// unformatted but holds logs.
fn is_formatted(directory: &Path, cluster_id: &str, config: &ServerConfig) -> Result<bool, ToolError> {
    let refuse = |message: String| Err(ToolError::Refused(message));
    let path = directory.join(meta_properties::NAME);
    let bytes = match highwater_text::read_bytes(&path, highwater_settings::FILE_SIZE_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return match log_in(directory) {
                Some(log) => refuse(format!(
                    "{}: found the log {log} and no meta.properties, expected an empty directory. Restore \
                     meta.properties if you need the log; otherwise empty this directory, or set log.dirs to another.",
                    directory.display()
                )),
                None => Ok(false),
            };
        }
        Err(error) => {
            let place = path.display();
            return refuse(format!(
                "{place}: could not read it: {error}. Set log.dirs to a readable directory."
            ));
        }
    };
    let found = match meta_properties::decode(&bytes) {
        Ok(found) => found,
        Err(found) => {
            return refuse(format!(
                "{}: found {found}, expected version=1, cluster.id and node.id. Restore the file, or set log.dirs to another directory.",
                path.display()
            ));
        }
    };
    if found.cluster_id != cluster_id {
        return refuse(format!(
            "Invalid cluster.id in: {}. Expected {cluster_id}, but read {}",
            path.display(),
            found.cluster_id
        ));
    }
    if found.node_id != config.node_id {
        return refuse(format!(
            "Stored node id {} doesn't match previous node id {} in {}. If you moved your data, make sure your configured node id \
             matches. If you intend to create a new node, you should remove all data in your data directories.",
            found.node_id.0,
            config.node_id.0,
            path.display()
        ));
    }
    Ok(true)
}

/// Finds a subdirectory of `directory` that holds a log.
fn log_in(directory: &Path) -> Option<String> {
    let entries = std::fs::read_dir(directory).ok()?;
    let logs = entries.flatten().filter(|entry| {
        let path = entry.path();
        path.join(partition_metadata::NAME).is_file() || path.join("00000000000000000000.log").is_file()
    });
    logs.map(|entry| entry.file_name().to_string_lossy().into_owned()).min()
}
