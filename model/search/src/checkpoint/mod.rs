//! Checkpoints: a search on disk, as it was between two levels, for another run to go on from.
//!
//! What a search knows between two levels is the fingerprints that it visited, the states that it found last, and some numbers.
//! The visited ones only ever become more, and those that a level added are the fingerprints of the states that it found. So
//! they are written once, level by level, as they come; a checkpoint adds the states that wait to be expanded, and replaces the
//! ones before.
//!
//! # On disk
//!
//! Each process writes into a directory of its machine; several may share one. Numbers are little-endian, as the states are.
//!
//! | file | what |
//! |---|---|
//! | `level-L.process-P.visited` | fingerprints, 8 bytes each, that process P added since the checkpoint before that of level L |
//! | `level-L.process-P.waiting` | the states of level L that process P owned, as they lie in memory |
//! | `level-L.manifest` | JSON: format, charter, numbers, what was found, and all files of all processes with size and CRC-32C; then a line with the CRC-32C of the JSON |
//! | `*.partial-P` | being written |
//!
//! # What makes them safe
//!
//! - A file gets its name once it is on disk, and a name stands once its directory is, too.
//! - The manifest is written when all processes have written all that it names. A manifest that is there is complete.
//! - What only the checkpoint before needed is removed when all processes have the new manifest. So a crash at any moment leaves
//!   one to go on from.
//! - A manifest or file that does not have the size and sum that it should is refused, by name, before anything is searched.
//!
//! # Going on
//!
//! The number of processes may be another one. Each file is read by one process that has it, which sends the others what they
//! own now. If the directories are local ones, those of all former processes must be there among them; files may be copied.

mod load;
mod manifest;
mod save;

use std::path::Path;
use std::time::Duration;

pub(crate) use load::{Unloaded, load};
pub(crate) use manifest::FoundBefore;
pub(crate) use save::Saver;

/// Where checkpoints are, and how often there is a new one.
#[derive(Debug, Clone, Copy)]
pub struct Checkpoints<'a> {
    /// The directory, which exists.
    pub directory: &'a Path,
    /// The time between two; they are made at the end of levels only.
    pub every: Duration,
    /// Go on from the one that is there. Without this, one that is there is refused.
    pub resume: bool,
}

/// A checkpoint was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Saved {
    /// The level after which a search goes on from it.
    pub level: u32,
    /// Bytes that this process wrote for it, and since the one before.
    pub bytes: u64,
    /// How long the search waited for it.
    pub took: Duration,
}
