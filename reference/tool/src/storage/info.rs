//! `storage info`.

use std::io::Write;
use std::path::Path;

use highwater_log::files::meta_properties::{self, MetaProperties};
use highwater_log::files::uuid;

use crate::{ExitKind, ToolError};

pub(super) fn run<'a>(
    directories: impl IntoIterator<Item = &'a Path>,
    out: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let mut directories: Vec<&Path> = directories.into_iter().collect();
    directories.sort();
    let (mut first, mut problems) = (None::<MetaProperties>, Vec::new());
    for directory in &directories {
        match (metadata(directory), &first) {
            (Err(problem), _) => problems.push(problem),
            (Ok(found), None) => first = Some(found),
            (Ok(found), Some(first)) if found.cluster_id != first.cluster_id => {
                problems.push("Mismatched cluster IDs between storage directories.".to_owned());
            }
            (Ok(found), Some(first)) if found.node_id != first.node_id => {
                problems.push("Mismatched node IDs between storage directories.".to_owned());
            }
            _ => {}
        }
    }
    let found = directories.iter().filter(|directory| directory.is_dir());
    let found: Vec<String> = found.map(|directory| directory.display().to_string()).collect();
    list(["log directory", "log directories"], &found, out)?;
    if let Some(found) = first {
        let id =
            found.directory_id.map(|id| format!("directory.id={}, ", uuid::format(id))).unwrap_or_default();
        writeln!(
            out,
            "Found metadata: {{cluster.id={}, {id}node.id={}, version=1}}",
            found.cluster_id, found.node_id.0
        )?;
        writeln!(out)?;
    }
    list(["problem", "problems"], &problems, out)?;
    Ok(if problems.is_empty() { ExitKind::Success } else { ExitKind::Problems })
}

fn list([one, several]: [&str; 2], items: &[String], out: &mut dyn Write) -> std::io::Result<()> {
    if items.is_empty() {
        return Ok(());
    }
    writeln!(out, "Found {}:", if items.len() == 1 { one } else { several })?;
    items.iter().try_for_each(|item| writeln!(out, "  {item}"))?;
    writeln!(out)
}

/// The properties in the directory's `meta.properties`.
fn metadata(directory: &Path) -> Result<MetaProperties, String> {
    let (place, path) = (directory.display(), directory.join(meta_properties::NAME));
    if !directory.exists() {
        return Err(format!("{place} does not exist"));
    } else if !directory.is_dir() {
        return Err(format!("{place} is not a directory"));
    } else if !path.exists() {
        return Err(format!("{place} is not formatted."));
    }
    let read = highwater_text::read_bytes(&path, highwater_settings::FILE_SIZE_MAX);
    let found = read.map_err(|error| error.to_string()).and_then(|bytes| meta_properties::decode(&bytes));
    found.map_err(|why| format!("Error loading {}: {why}", path.display()))
}
