//! A node's storage. It tracks which writes have been flushed, and a crash loses the rest.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use raft::eraftpb::{Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Ready, Storage, StorageError};

/// One change to the storage.
pub enum Write {
    /// Overwrites the log, starting at the first of these entries.
    Entries(Vec<Entry>),
    HardState(HardState),
    Commit(u64),
    /// Replaces the log with a leader's snapshot.
    Install(Snapshot),
    /// Replaces the entries covered by the node's own snapshot, keeping this many trailing entries.
    Compact(Snapshot, u64),
}

#[derive(Clone, Default)]
struct Content {
    hard_state: HardState,
    snapshot: Snapshot,
    /// Index and term of the entry just before the first one in `entries`.
    base: (u64, u64),
    entries: Vec<Entry>,
}

impl Content {
    /// Returns the position in `entries` of the entry with this index.
    fn place(&self, index: u64) -> usize {
        index.checked_sub(self.base.0 + 1).expect("an index after the compacted entries") as usize
    }

    fn change(&mut self, write: &Write) {
        match write {
            Write::Entries(entries) => {
                let place = self.place(entries[0].index);
                assert!(place <= self.entries.len(), "entry {} leaves a gap in the log", entries[0].index);
                self.entries.truncate(place);
                self.entries.extend_from_slice(entries);
            }
            Write::HardState(hard_state) => self.hard_state = hard_state.clone(),
            Write::Commit(commit) => self.hard_state.commit = *commit,
            Write::Install(snapshot) => {
                self.base = (snapshot.get_metadata().index, snapshot.get_metadata().term);
                self.entries.clear();
                self.keep(snapshot);
            }
            Write::Compact(snapshot, trailing) => {
                let last = snapshot.get_metadata().index.saturating_sub(*trailing);
                if last > self.base.0 {
                    let place = self.place(last);
                    self.base = (last, self.entries[place].term);
                    self.entries.drain(..=place);
                }
                self.keep(snapshot);
            }
        }
    }

    fn keep(&mut self, snapshot: &Snapshot) {
        self.hard_state.commit = self.hard_state.commit.max(snapshot.get_metadata().index);
        self.snapshot = snapshot.clone();
    }
}

#[derive(Default)]
pub struct Disk {
    written: Content,
    flushed: Content,
    /// Unflushed writes, with their sequence numbers.
    journal: VecDeque<(u64, Write)>,
    writes: u64,
    /// Defers every Nth read where the library allows it. 0 disables this.
    pub slow_reads: u64,
    reads: Cell<u64>,
    /// Deferred entry reads that the library must be notified about.
    pub fetches: RefCell<Vec<GetEntriesContext>>,
}

impl Disk {
    /// Creates empty storage for a node in a group with these voters.
    pub fn new(voters: Vec<u64>) -> Self {
        let mut blank = Content::default();
        blank.snapshot.mut_metadata().mut_conf_state().voters = voters;
        Self { written: blank.clone(), flushed: blank, ..Self::default() }
    }

    pub fn write(&mut self, write: Write) {
        self.written.change(&write);
        self.writes += 1;
        self.journal.push_back((self.writes, write));
    }

    /// Writes the state that a `Ready` needs persisted. Returns the sequence number of the last write.
    pub fn save(&mut self, ready: &Ready) -> u64 {
        if !ready.snapshot().is_empty() {
            self.write(Write::Install(ready.snapshot().clone()));
        }
        if !ready.entries().is_empty() {
            self.write(Write::Entries(ready.entries().clone()));
        }
        if let Some(hard_state) = ready.hs() {
            self.write(Write::HardState(hard_state.clone()));
        }
        self.writes
    }

    /// Flushes all writes up to this sequence number.
    pub fn flush(&mut self, last: u64) {
        let count = self.journal.partition_point(|(number, _)| *number <= last);
        self.journal.drain(..count).for_each(|(_, write)| self.flushed.change(&write));
    }

    /// Discards unflushed writes.
    pub fn crash(&mut self) {
        self.written = self.flushed.clone();
        self.journal.clear();
    }

    /// Whether a crash would lose anything.
    pub fn is_dirty(&self) -> bool {
        !self.journal.is_empty()
    }

    /// The term that would survive a crash.
    pub fn flushed_term(&self) -> u64 {
        self.flushed.hard_state.term
    }

    pub fn latest_snapshot(&self) -> &Snapshot {
        &self.written.snapshot
    }

    fn postpones(&self) -> bool {
        self.reads.set(self.reads.get() + 1);
        self.reads.get().is_multiple_of(self.slow_reads)
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let conf_state = self.written.snapshot.get_metadata().get_conf_state();
        Ok(RaftState::new(self.written.hard_state.clone(), conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.written.base.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        if context.can_async() && self.postpones() {
            self.fetches.borrow_mut().push(context);
            return Err(Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        let (stored, max_size) = (&self.written, max_size.into());
        // An entry takes at least two bytes.
        let most = max_size.map_or(usize::MAX, |bytes| bytes as usize / 2 + 1);
        let mut entries =
            stored.entries[stored.place(low)..stored.place(high)].iter().take(most).cloned().collect();
        raft::util::limit_size(&mut entries, max_size);
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let (base, term) = self.written.base;
        if index <= base {
            return if index == base { Ok(term) } else { Err(Error::Store(StorageError::Compacted)) };
        }
        let entry = self.written.entries.get(self.written.place(index));
        entry.map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.written.base.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.written.base.0 + self.written.entries.len() as u64)
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let snapshot = &self.written.snapshot;
        if snapshot.get_metadata().index < request_index.max(1) || self.postpones() {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        Ok(snapshot.clone())
    }
}
