//! Checkpoints: a search saved to disk between two levels, so that another run can resume it.
//!
//! Between two levels, a search consists of the visited fingerprints, the frontier and some counters. The
//! visited set only grows, so each level's new fingerprints are written once. A checkpoint adds the frontier,
//! and replaces the previous one.
//!
//! # On disk
//!
//! Each process writes to a directory on its machine; several may share one. Numbers and states are
//! little-endian.
//!
//! | file | what |
//! |---|---|
//! | `level-L.process-P.visited` | fingerprints, 8 bytes each, that process P added between the previous checkpoint and that of level L |
//! | `level-L.process-P.waiting` | the states of level L that process P owned, in their in-memory layout |
//! | `level-L.manifest` | JSON: format, search parameters (`charter`), numbers, what was found, and all files of all processes with size and CRC-32C; then a line with the CRC-32C of the JSON |
//! | `*.partial-P` | being written |
//!
//! # What makes them safe
//!
//! - A file is renamed into place once it is on disk, and the rename is durable once its directory is synced.
//! - The manifest is written when all processes have written every file that it lists, so an existing manifest is complete.
//! - Files that only the previous checkpoint needed are removed once all processes have the new manifest. So a crash at any moment leaves
//!   a usable checkpoint.
//! - A manifest or file with the wrong size or checksum is rejected by name before the search starts.
//!
//! # Resuming
//!
//! The number of processes may change. Each file is read by one process that has it, which forwards the
//! contents to their new owners. Together the directories must hold the files of all former processes; files
//! may be copied.

mod load;
mod manifest;
mod save;

use std::path::Path;
use std::time::Duration;

pub(crate) use load::{Unloaded, load};
pub(crate) use manifest::SavedDiscovery;
pub(crate) use save::Saver;

/// Where checkpoints are written, and how often.
#[derive(Debug, Clone, Copy)]
pub struct Checkpoints<'a> {
    /// The directory, which must exist.
    pub directory: &'a Path,
    /// The interval between checkpoints. They are written only at the end of a level.
    pub every: Duration,
    /// Resume from the existing checkpoint. Without this, an existing checkpoint is an error.
    pub resume: bool,
}

/// A checkpoint that was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Saved {
    /// The last level that it covers.
    pub level: u32,
    /// Bytes that this process wrote since the previous checkpoint.
    pub bytes: u64,
    /// How long the search waited for it.
    pub took: Duration,
}
