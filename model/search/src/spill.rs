//! The part of a search that is on disk once memory has run out.
//!
//! Levels move to disk first. When the table alone fills the memory, it is written to a file and emptied. A
//! state that is new to the table is then only a *candidate*, since it may have been visited before. At the
//! end of each level, and before the table is emptied, one sequential pass over that file finds the
//! duplicates (delayed duplicate detection, after Stern and Dill). The remaining candidates are the next
//! level.
//!
//! Properties are still tested when a candidate is found. That is harmless for a duplicate, which has passed
//! the same tests before.

use std::io;
use std::path::Path;

use super::limits::Limits;
use super::options::Observer;
use super::outcome::Cut;
use super::table::{Slots, Table};
use super::tape::Tape;

/// Filter bits per candidate.
const FILTER_BITS: usize = 16;

/// The files of one sweep.
pub(crate) struct Spill<'a> {
    limits: Limits<'a>,
    observer: &'a dyn Observer,
    directory: &'a Path,
    state_bytes: usize,
    /// Whether each fingerprint is followed by its parent and its level.
    links: bool,
    visited: Tape,
    /// Whether `visited` holds the whole table except the candidates. Never true with links, which keep
    /// changing during a level.
    is_current: bool,
    /// Records of a fingerprint and a state.
    candidates: Tape,
    /// The states to expand. `taken` counts the bytes already read.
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
    /// Creates the files. Any spill error is reported to the observer, and ends the search as out of memory.
    pub(crate) fn open(limits: Limits<'a>, state_bytes: usize, links: bool) -> Result<Self, Cut> {
        let (observer, directory) = limits.spill().ok_or(Cut::Memory)?;
        let tape = || Tape::create(directory).map_err(|error| tell(observer, directory, &error));
        let (visited, candidates, waiting, next) = (tape()?, tape()?, tape()?, tape()?);
        Ok(Self {
            limits,
            observer,
            directory,
            state_bytes,
            links,
            visited,
            is_current: false,
            candidates,
            waiting,
            taken: 0,
            next,
        })
    }

    fn checked<T>(&self, result: io::Result<T>) -> Result<T, Cut> {
        result.map_err(|error| tell(self.observer, self.directory, &error))
    }

    fn record_bytes(&self) -> usize {
        if self.links { 24 } else { 8 }
    }

    /// Adds a candidate that is in the table.
    pub(crate) fn add_candidate(&mut self, fingerprint: u64, state: &[u8]) -> Result<(), Cut> {
        let written =
            self.candidates.append(&fingerprint.to_ne_bytes()).and_then(|()| self.candidates.append(state));
        self.checked(written)
    }

    /// Moves the unvisited candidates to the next level, and returns the number of duplicates.
    pub(crate) fn settle(&mut self, table: &Table) -> Result<u64, Cut> {
        let flushed = self.candidates.flush().and_then(|()| self.visited.flush());
        self.checked(flushed)?;
        let new = self.unvisited(table)?;
        let moved = self.keep(table, &new);
        self.report();
        self.checked(moved)
    }

    /// Finds the unvisited candidates. The file has sorted runs in table order, so the filter and the table
    /// are read sequentially too.
    fn unvisited(&self, table: &Table) -> Result<Slots, Cut> {
        let (mut new, record) = (Slots::of(table), 8 + self.state_bytes);
        let count = self.candidates.len() as usize / record;
        if count == 0 {
            return Ok(new);
        }
        // Most fingerprints on disk are not candidates, and one filter bit rules them out.
        let mut filter = vec![0_u64; (count * FILTER_BITS).min(table.slots()).div_ceil(64)];
        let bits = filter.len() as u128 * 64;
        let bit = |fingerprint: u64| ((u128::from(fingerprint) * bits) >> 64) as usize;
        self.checked(self.candidates.scan(record, &mut |block| {
            for fingerprint in block.chunks_exact(record).map(|record| word(record, 0)) {
                filter[bit(fingerprint) / 64] |= 1 << (bit(fingerprint) % 64);
                new.set(table, fingerprint, true);
            }
            true
        }))?;
        let (record, mut cut) = (self.record_bytes(), None);
        self.checked(self.visited.scan(record, &mut |block| {
            for fingerprint in block.chunks_exact(record).map(|record| word(record, 0)) {
                if filter[bit(fingerprint) / 64] >> (bit(fingerprint) % 64) & 1 == 1 {
                    new.set(table, fingerprint, false);
                }
            }
            cut = self.limits.out_of_time();
            cut.is_none()
        }))?;
        cut.map_or(Ok(new), Err)
    }

    /// Moves the `new` candidates to the next level, and returns how many others were dropped.
    fn keep(&mut self, table: &Table, new: &Slots) -> io::Result<u64> {
        let (record, mut dropped, mut written) = (8 + self.state_bytes, 0, Ok(()));
        self.candidates.scan(record, &mut |block| {
            written = block.chunks_exact(record).try_for_each(|candidate| {
                let is_new = new.contains(table, word(candidate, 0));
                dropped += u64::from(!is_new);
                if is_new { self.next.append(&candidate[8..]) } else { Ok(()) }
            });
            written.is_ok()
        })?;
        written?;
        if self.is_current {
            new.fingerprints(table)
                .try_for_each(|fingerprint| self.visited.append(&fingerprint.to_ne_bytes()))?;
        }
        self.candidates.clear().map(|()| dropped)
    }

    fn report(&self) {
        self.observer.spill(Ok([&self.visited, &self.candidates, &self.waiting, &self.next]
            .map(Tape::len)
            .iter()
            .sum()));
    }

    /// Adds states to the next level without checking for duplicates.
    pub(crate) fn add_next(&mut self, states: &[u8]) -> Result<(), Cut> {
        let written = self.next.append(states);
        self.checked(written)
    }

    /// Adds states that are still to be expanded in this level.
    pub(crate) fn add_waiting(&mut self, states: &[u8]) -> Result<(), Cut> {
        let written = self.waiting.append(states).and_then(|()| self.waiting.flush());
        self.checked(written)
    }

    /// Saves a table that has no candidates, before it is emptied. With `is_restoring`, the next table also
    /// gets fingerprints from a checkpoint.
    pub(crate) fn save(&mut self, table: &Table, is_restoring: bool) -> Result<(), Cut> {
        let mut write = || {
            for (fingerprint, parent, level) in table.entries().take_while(|_| !self.is_current) {
                self.visited.append(&fingerprint.to_ne_bytes())?;
                if self.links {
                    self.visited.append(&parent.to_ne_bytes())?;
                    self.visited.append(&u64::from(level).to_ne_bytes())?;
                }
            }
            self.visited.flush()
        };
        let written = write();
        self.is_current = !self.links && !is_restoring;
        self.report();
        self.checked(written)
    }

    /// Advances to the next level.
    pub(crate) fn advance(&mut self) -> Result<(), Cut> {
        std::mem::swap(&mut self.waiting, &mut self.next);
        self.taken = 0;
        let done = self.waiting.flush().and_then(|()| self.next.clear());
        self.checked(done)
    }

    /// The number of states waiting on disk.
    pub(crate) fn waiting(&self) -> u64 {
        (self.waiting.len() - self.taken) / self.state_bytes as u64
    }

    /// Reads up to `states` of the waiting states.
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
