//! `storage info`.

use std::io::Write;
use std::path::Path;

use highwater_log::files::meta_properties;
use highwater_log::files::uuid;

use crate::{ExitKind, ToolError};

pub(super) fn run(directory: &Path, out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    if directory.is_dir() {
        writeln!(out, "Found log directory:\n  {}\n", directory.display())?;
    }
    match metadata(directory) {
        Ok(found) => writeln!(out, "Found metadata: {{{found}}}\n")?,
        Err(problem) => {
            writeln!(out, "Found problem:\n  {problem}\n")?;
            return Ok(ExitKind::Problems);
        }
    }
    Ok(ExitKind::Success)
}

/// The properties in the directory's `meta.properties`.
fn metadata(directory: &Path) -> Result<String, String> {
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
    let found = found.map_err(|why| format!("Error loading {}: {why}", path.display()))?;
    let id = found.directory_id.map(|id| format!("directory.id={}, ", uuid::format(id))).unwrap_or_default();
    Ok(format!("cluster.id={}, {id}node.id={}, version=1", found.cluster_id, found.node_id.0))
}
