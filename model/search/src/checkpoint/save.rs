//! Writing checkpoints.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::super::exchange::Exchange;
use super::super::levels::Levels;
use super::super::options::Observer;
use super::super::parameters::SearchParameters;
use super::super::stage::Stage;
use super::manifest::{self, Holds, Manifest, SavedDiscovery};
use super::{Checkpoints, Saved};
use crate::Payload;

/// The size of the write buffer.
const BUFFER_BYTES: usize = 1 << 20;

/// Writes one process's part of a search's checkpoints.
pub(crate) struct Saver<'a> {
    checkpoints: Checkpoints<'a>,
    parameters: &'a SearchParameters,
    observer: Option<&'a dyn Observer>,
    process: usize,
    stage: Stage,
    /// Checkpoints count their levels through all stages, so that the highest is the newest.
    earlier_levels: u32,
    saved: Instant,
    /// The file of fingerprints added since the last checkpoint. `None` right after one.
    visited: Option<Writing>,
    /// The fingerprint files of all processes.
    files: Vec<manifest::File>,
    /// The level of the last checkpoint.
    level: Option<u32>,
    /// Whether a write failed. The last checkpoint is kept, and no more are written.
    failed: bool,
}

impl<'a> Saver<'a> {
    pub(crate) fn new(
        checkpoints: Checkpoints<'a>,
        parameters: &'a SearchParameters,
        observer: Option<&'a dyn Observer>,
        process: usize,
    ) -> Self {
        Self {
            checkpoints,
            parameters,
            observer,
            process,
            stage: Stage::Exact,
            earlier_levels: 0,
            saved: Instant::now(),
            visited: None,
            files: Vec::new(),
            level: None,
            failed: false,
        }
    }

    /// The checkpoint settings and the search's parameters.
    pub(super) fn terms(&self) -> (Checkpoints<'a>, &'a SearchParameters) {
        (self.checkpoints, self.parameters)
    }

    pub(crate) fn stage(&self) -> Stage {
        self.stage
    }

    /// Starts over after `levels` more levels. The last checkpoint stays until the new stage has one.
    pub(crate) fn begin_stage(&mut self, stage: Stage, levels: u32) {
        self.stage = stage;
        self.earlier_levels += levels;
        self.visited = None;
        self.files.clear();
    }

    /// Resumes from a checkpoint, whose fingerprints need not be written again.
    pub(super) fn resume(&mut self, manifest: &Manifest) {
        self.level = Some(manifest.level);
        self.files = manifest.files.iter().filter(|file| file.holds == Holds::Visited).cloned().collect();
    }

    /// The level after which the search can resume.
    pub(crate) fn level(&self) -> Option<u32> {
        self.level
    }

    /// Records the last level's new fingerprints, and writes a checkpoint if one is due. All processes call
    /// this between levels.
    pub(crate) fn between_levels(
        &mut self,
        sweep: &mut dyn Levels,
        found: impl FnOnce() -> Vec<SavedDiscovery>,
        exchange: &mut Exchange<'_>,
    ) {
        if self.failed {
            return;
        }
        let noted = self.note(sweep);
        let due = self.saved.elapsed() >= self.checkpoints.every;
        let Some(said) = exchange.ask(&[u64::from(due), u64::from(noted.is_err())]) else { return };
        if said.iter().any(|said| said[1] != 0) {
            if let Some(complaint) = first_complaint(exchange, noted.err().unwrap_or_default()) {
                self.fail(&complaint);
            }
            return;
        }
        if said.iter().all(|said| said[0] == 0) {
            return;
        }
        let began = Instant::now();
        match self.save(sweep, found(), exchange) {
            Some(Ok(bytes)) => {
                let saved =
                    Saved { level: self.earlier_levels + sweep.level(), bytes, took: began.elapsed() };
                if let Some(observer) = self.observer {
                    observer.checkpoint(Ok(saved));
                }
            }
            Some(Err(complaint)) => self.fail(&complaint),
            // A process was lost. The next level will detect that.
            None => {}
        }
        self.saved = Instant::now();
    }

    /// Removes the checkpoints of a finished search, since there is nothing to resume.
    pub(crate) fn finish(self) {
        remove_outdated(self.checkpoints.directory, u32::MAX, &[]);
    }

    fn fail(&mut self, complaint: &str) {
        self.failed = true;
        self.visited = None;
        if let Some(observer) = self.observer {
            observer.checkpoint(Err(complaint));
        }
    }

    /// Appends the fingerprints of the most recently found states.
    fn note(&mut self, sweep: &mut dyn Levels) -> Result<(), String> {
        let mut visited = match self.visited.take() {
            Some(visited) => visited,
            None => Writing::begin(self.checkpoints.directory, "visited", self.process)?,
        };
        sweep.write_fingerprints(&mut |bytes| visited.write(bytes))?;
        self.visited = Some(visited);
        Ok(())
    }

    /// Writes a checkpoint. Returns the bytes that this process wrote or an error from any process, and
    /// `None` if a process was lost.
    fn save(
        &mut self,
        sweep: &mut dyn Levels,
        found: Vec<SavedDiscovery>,
        exchange: &mut Exchange<'_>,
    ) -> Option<Result<u64, String>> {
        let written = self.write_files(sweep);
        let (own, complaint) = match written {
            Ok(files) => (files, String::new()),
            Err(complaint) => (Vec::new(), complaint),
        };
        let complaint = first_complaint(exchange, complaint)?;
        let said = exchange.ask_bytes(serde_json::to_vec(&own).expect("names and numbers are JSON"))?;
        if !complaint.is_empty() {
            return Some(Err(complaint));
        }
        let mut files = std::mem::take(&mut self.files);
        files.extend(files_of(&said));
        let parameters = self.stage.parameters(self.parameters, self.earlier_levels);
        let manifest =
            Manifest::new(&parameters, self.earlier_levels + sweep.level(), sweep.totals(), found, files);
        let complaint = first_complaint(
            exchange,
            write_manifest(self.checkpoints.directory, self.process, &manifest).err().unwrap_or_default(),
        )?;
        if !complaint.is_empty() {
            return Some(Err(complaint));
        }
        remove_outdated(self.checkpoints.directory, manifest.level, &manifest.files);
        self.resume(&manifest);
        Some(Ok(own.iter().map(|file| file.bytes).sum()))
    }

    fn write_files(&mut self, sweep: &mut dyn Levels) -> Result<Vec<manifest::File>, String> {
        let level = self.earlier_levels + sweep.level();
        let directory = self.checkpoints.directory;
        let mut files = Vec::new();
        if let Some(visited) = self.visited.take() {
            files.push(visited.finish(level, Holds::Visited)?);
        }
        let mut waiting = Writing::begin(directory, "waiting", self.process)?;
        sweep.write_states(&mut |bytes| waiting.write(bytes))?;
        files.push(waiting.finish(level, Holds::Waiting)?);
        sync(directory)?;
        Ok(files)
    }
}

/// The files that the processes report having written.
fn files_of(said: &[Payload]) -> Vec<manifest::File> {
    let files =
        |said: &Payload| serde_json::from_slice::<Vec<manifest::File>>((**said).as_ref()).unwrap_or_default();
    said.iter().flat_map(files).collect()
}

fn write_manifest(directory: &Path, process: usize, manifest: &Manifest) -> Result<(), String> {
    let name = Manifest::name(manifest.level);
    let partial = directory.join(format!("{name}.partial-{process}"));
    let write = || -> io::Result<()> {
        let mut file = File::create(&partial)?;
        file.write_all(manifest.text().as_bytes())?;
        file.sync_all()?;
        fs::rename(&partial, directory.join(&name))
    };
    write().map_err(|error| refuse(&partial, &error))?;
    sync(directory)
}

/// Removes files of earlier levels that the checkpoint of `level` does not list. Other processes may do so
/// concurrently.
fn remove_outdated(directory: &Path, level: u32, keep: &[manifest::File]) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        let named = keep.iter().any(|file| path.file_name().is_some_and(|name| name == file.name.as_str()));
        let is_ours = ["manifest", "visited", "waiting"]
            .iter()
            .any(|kind| path.extension().is_some_and(|extension| extension == *kind));
        if is_ours && !named && manifest::level_of(&path).is_some_and(|of| of < level) {
            let _ = fs::remove_file(path);
        }
    }
}

/// The first error from any process, or an empty string. `None` if a process was lost.
pub(super) fn first_complaint(exchange: &mut Exchange<'_>, own: String) -> Option<String> {
    let said = exchange.ask_bytes(own.into_bytes())?;
    let complaints = said.iter().map(|said| String::from_utf8_lossy((**said).as_ref()).into_owned());
    Some(complaints.into_iter().find(|complaint| !complaint.is_empty()).unwrap_or_default())
}

/// A file being written under a temporary name.
struct Writing {
    path: PathBuf,
    process: usize,
    file: BufWriter<File>,
    bytes: u64,
    crc32c: u32,
}

impl Writing {
    fn begin(directory: &Path, what: &str, process: usize) -> Result<Self, String> {
        let path = directory.join(format!("{what}.partial-{process}"));
        let file = File::create(&path).map_err(|error| refuse(&path, &error))?;
        Ok(Self { path, process, file: BufWriter::with_capacity(BUFFER_BYTES, file), bytes: 0, crc32c: 0 })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map_err(|error| refuse(&self.path, &error))
    }

    /// Syncs the file and renames it into place.
    fn finish(mut self, level: u32, holds: Holds) -> Result<manifest::File, String> {
        let kind = if holds == Holds::Visited { "visited" } else { "waiting" };
        let name = format!("level-{level}.process-{}.{kind}", self.process);
        let mut finish = || -> io::Result<()> {
            self.file.flush()?;
            self.file.get_ref().sync_all()?;
            fs::rename(&self.path, self.path.with_file_name(&name))
        };
        finish().map_err(|error| refuse(&self.path, &error))?;
        Ok(manifest::File { name, holds, bytes: self.bytes, crc32c: self.crc32c })
    }
}

impl Drop for Writing {
    /// Removes the temporary file. A finished one has already been renamed.
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Syncs a directory.
fn sync(directory: &Path) -> Result<(), String> {
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(|error| refuse(directory, &error))
}

fn refuse(path: &Path, error: &io::Error) -> String {
    format!("{}: cannot be written: {error}", path.display())
}
