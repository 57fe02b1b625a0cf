//! The logs of a cluster's processes, which outlast its directories.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

use super::Nodes;
use super::layout::label;

/// Of a longer log, only the end is saved.
const SAVED_BYTES_MAX: u64 = 16 << 20;

/// Open files, each with the name under which it is saved.
#[derive(Debug, Default)]
pub(crate) struct Logs(Vec<(String, io::Result<File>)>);

impl Nodes {
    pub(crate) fn open_logs(&self) -> Logs {
        let mut all = Vec::new();
        for who in self.layout.sites.keys() {
            for (path, extension) in self.instance(*who).all_logs().iter().zip(["log", "own.log"]) {
                all.push((format!("{}.{extension}", label(&self.launch, *who)), File::open(path)));
            }
        }
        all.retain(|(_, file)| !file.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound));
        Logs(all)
    }
}

impl Logs {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn save(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        for (name, file) in &self.0 {
            let file = file.as_ref().map_err(|error| io::Error::other(format!("{name}: {error}")))?;
            let from = file.metadata()?.len().saturating_sub(SAVED_BYTES_MAX);
            fs::write(folder.join(name), read_at(file, from, SAVED_BYTES_MAX)?)?;
        }
        Ok(())
    }
}

/// Its process may still write, so a log is read only up to a limit.
pub(super) fn read_at(mut log: &File, from: u64, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    log.seek(SeekFrom::Start(from))?;
    log.take(bytes_max).read_to_end(&mut bytes)?;
    Ok(bytes)
}
