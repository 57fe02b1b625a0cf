//! The part of a search that is on disk once memory has run out.
//!
//! When the table is full, it is appended to a file and emptied. From then on a state that is new to the table is only a *candidate*: it may
//! have been visited before. At the end of each level, and before each further spill, one sequential pass over the file finds those that were
//! (delayed duplicate detection, after Stern and Dill). The others are appended to a second file, which is the next level.
//!
//! Properties are still tested when a candidate is found. That is harmless for a duplicate, which has passed the same tests before.

use std::io;
use std::path::Path;

use super::limits::Limits;
use super::options::Observer;
use super::outcome::Cut;
use super::table::{Slots, Table};
use super::tape::Tape;

/// Bits of the filter for each candidate.
const FILTER_BITS: usize = 16;

/// The candidates of a level, in chunks, without their type.
pub(crate) struct Candidates<'c> {
    pub(crate) chunks: Vec<&'c [u8]>,
    /// The fingerprints of the chunk with this index.
    pub(crate) fingerprints: &'c dyn Fn(usize) -> Vec<u64>,
}

/// The files of one sweep.
pub(crate) struct Spill<'a> {
    limits: Limits<'a>,
    observer: &'a dyn Observer,
    directory: &'a Path,
    state_bytes: usize,
    /// Whether each fingerprint is followed by its parent and its level.
    links: bool,
    visited: Tape,
    /// The states to expand, and how many bytes of them were taken.
    waiting: Tape,
    taken: u64,
    next: Tape,
}

fn word(record: &[u8], index: usize) -> u64 {
    u64::from_ne_bytes(record[8 * index..8 * index + 8].try_into().expect("eight bytes"))
}

fn tell(observer: &dyn Observer, directory: &Path, error: &io::Error) -> Cut {
    observer.spill(Err(&format!("{}: {error}", directory.display())));
    Cut::Memory
}

impl<'a> Spill<'a> {
    /// Every error of a spill is told to the observer, and ends the search as out of memory.
    pub(crate) fn open(limits: Limits<'a>, state_bytes: usize, links: bool) -> Result<Self, Cut> {
        let (observer, directory) = limits.spill().ok_or(Cut::Memory)?;
        let tape = || Tape::create(directory).map_err(|error| tell(observer, directory, &error));
        let (visited, waiting, next) = (tape()?, tape()?, tape()?);
        Ok(Self { limits, observer, directory, state_bytes, links, visited, waiting, taken: 0, next })
    }

    fn checked<T>(&self, result: io::Result<T>) -> Result<T, Cut> {
        result.map_err(|error| tell(self.observer, self.directory, &error))
    }

    fn record_bytes(&self) -> usize {
        if self.links { 24 } else { 8 }
    }

    /// Adds the candidates that are not on disk to the next level, and returns how many are. The table holds all of them.
    pub(crate) fn settle(&mut self, table: &Table, candidates: &Candidates<'_>) -> Result<u64, Cut> {
        let visited = self.visited_among(table, candidates)?;
        let mut dropped = 0;
        for (index, chunk) in candidates.chunks.iter().enumerate() {
            for (state, fingerprint) in
                chunk.chunks_exact(self.state_bytes).zip((candidates.fingerprints)(index))
            {
                if visited.contains(table, fingerprint) {
                    dropped += 1;
                } else {
                    self.add_next(state)?;
                }
            }
        }
        Ok(dropped)
    }

    /// The file is nearly sorted, as the table is, so this reads the filter and the table in order too.
    fn visited_among(&self, table: &Table, candidates: &Candidates<'_>) -> Result<Slots, Cut> {
        let count = candidates.chunks.iter().map(|chunk| chunk.len() / self.state_bytes).sum::<usize>();
        let mut visited = Slots::of(table);
        if count == 0 || self.visited.len() == 0 {
            return Ok(visited);
        }
        // Most fingerprints on disk are no candidates, and one bit says so.
        let mut filter = vec![0_u64; (count * FILTER_BITS).min(table.slots()).div_ceil(64)];
        let bits = filter.len() as u128 * 64;
        let bit = |fingerprint: u64| ((u128::from(fingerprint) * bits) >> 64) as usize;
        for fingerprint in (0..candidates.chunks.len()).flat_map(candidates.fingerprints) {
            filter[bit(fingerprint) / 64] |= 1 << (bit(fingerprint) % 64);
        }
        let (record, mut cut) = (self.record_bytes(), None);
        self.checked(self.visited.scan(record, &mut |block| {
            for fingerprint in block.chunks_exact(record).map(|record| word(record, 0)) {
                if filter[bit(fingerprint) / 64] >> (bit(fingerprint) % 64) & 1 == 1 {
                    visited.insert(table, fingerprint);
                }
            }
            cut = self.limits.out_of_time();
            cut.is_none()
        }))?;
        cut.map_or(Ok(visited), Err)
    }

    /// Adds states to the next level as they are.
    pub(crate) fn add_next(&mut self, states: &[u8]) -> Result<(), Cut> {
        let written = self.next.append(states);
        self.checked(written)
    }

    /// Appends the table, and the states in memory that still wait to be expanded.
    pub(crate) fn take_over(&mut self, table: &Table, waiting: &[&[u8]]) -> Result<(), Cut> {
        let mut write = || {
            for (fingerprint, parent, level) in table.entries() {
                self.visited.append(&fingerprint.to_ne_bytes())?;
                if self.links {
                    self.visited.append(&parent.to_ne_bytes())?;
                    self.visited.append(&u64::from(level).to_ne_bytes())?;
                }
            }
            waiting.iter().try_for_each(|chunk| self.waiting.append(chunk))?;
            self.visited.flush().and_then(|()| self.waiting.flush())
        };
        let written = write();
        self.checked(written)?;
        self.observer.spill(Ok(self.visited.len() + self.waiting.len() + self.next.len()));
        Ok(())
    }

    /// Turns to the next level.
    pub(crate) fn advance(&mut self) -> Result<(), Cut> {
        std::mem::swap(&mut self.waiting, &mut self.next);
        self.taken = 0;
        let done = self.waiting.flush().and_then(|()| self.next.clear());
        self.checked(done)
    }

    /// How many states wait on disk.
    pub(crate) fn waiting(&self) -> u64 {
        (self.waiting.len() - self.taken) / self.state_bytes as u64
    }

    /// Takes up to so many of them.
    pub(crate) fn take(&mut self, states: usize, bytes: &mut Vec<u8>) -> Result<(), Cut> {
        self.checked(self.waiting.read(self.taken, states * self.state_bytes, bytes))?;
        self.taken += bytes.len() as u64;
        Ok(())
    }

    /// Passes the level that has just been found to `write`, for a checkpoint.
    pub(crate) fn copy_waiting(
        &self,
        write: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut written = Ok(());
        let read = self.waiting.scan(self.state_bytes, &mut |block| {
            written = write(block);
            written.is_ok()
        });
        read.map_err(|error| format!("{}: {error}", self.directory.display())).and(written)
    }

    /// The least level and parent of a fingerprint, on disk or in the table.
    pub(crate) fn link(&self, fingerprint: u64, mut least: Option<(u32, u64)>) -> Option<(u32, u64)> {
        let read = self.visited.scan(self.record_bytes(), &mut |block| {
            for record in
                block.chunks_exact(self.record_bytes()).filter(|record| word(record, 0) == fingerprint)
            {
                let link = (word(record, 2) as u32, word(record, 1));
                least = Some(least.map_or(link, |least| least.min(link)));
            }
            true
        });
        self.checked(read).ok().and(least)
    }
}
