//! The current level's unexpanded states, and those found for the next level.
//!
//! States are stored in fixed-size chunks. A worker takes a whole chunk, which is the only time it needs a
//! lock. Emptied chunks are reused for the next level, so the two levels together take little more memory
//! than the larger one, and growth never copies them.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// States in a chunk.
pub(crate) const CHUNK_STATES: usize = 1024;

/// At most [`CHUNK_STATES`] states.
pub(crate) type Chunk<S> = Vec<S>;

/// The current and next levels of a search.
pub(crate) struct Frontier<S> {
    waiting: Mutex<Vec<Chunk<S>>>,
    next: Mutex<Vec<Chunk<S>>>,
    empty: Mutex<Vec<Chunk<S>>>,
    /// The total number of allocated chunks.
    chunks: AtomicU64,
}

impl<S> Frontier<S> {
    pub(crate) fn new() -> Self {
        Self {
            waiting: Mutex::default(),
            next: Mutex::default(),
            empty: Mutex::default(),
            chunks: AtomicU64::new(0),
        }
    }

    /// Takes a chunk of this level to expand.
    pub(crate) fn take(&self) -> Option<Chunk<S>> {
        lock(&self.waiting).pop()
    }

    /// Gives back a chunk that was taken, whether partly expanded or empty.
    pub(crate) fn put_back(&self, chunk: Chunk<S>) {
        // An unallocated vector was never a chunk.
        if chunk.capacity() > 0 {
            let list = if chunk.is_empty() { &self.empty } else { &self.waiting };
            lock(list).push(chunk);
        }
    }

    /// An empty chunk to fill.
    pub(crate) fn blank(&self) -> Chunk<S> {
        lock(&self.empty).pop().unwrap_or_else(|| {
            self.chunks.fetch_add(1, Relaxed);
            Vec::with_capacity(CHUNK_STATES)
        })
    }

    /// Adds states to the next level.
    pub(crate) fn add(&self, chunk: Chunk<S>) {
        let list = if chunk.is_empty() { &self.empty } else { &self.next };
        if chunk.capacity() > 0 {
            lock(list).push(chunk);
        }
    }

    /// The number of chunks waiting to be expanded.
    pub(crate) fn waiting(&mut self) -> usize {
        exclusive(&mut self.waiting).len()
    }

    /// The chunks waiting to be expanded.
    pub(crate) fn waiting_chunks(&mut self) -> &[Chunk<S>] {
        exclusive(&mut self.waiting)
    }

    /// Adds states to this level.
    pub(crate) fn add_waiting(&mut self, chunk: Chunk<S>) {
        exclusive(&mut self.waiting).push(chunk);
    }

    /// The chunks of the next level so far.
    pub(crate) fn next_chunks(&mut self) -> &[Chunk<S>] {
        exclusive(&mut self.next)
    }

    /// Frees the next level and, with `all`, every other chunk too.
    pub(crate) fn release(&mut self, all: bool) {
        for list in
            [&mut self.next, &mut self.empty, &mut self.waiting].into_iter().take(if all { 3 } else { 1 })
        {
            *self.chunks.get_mut() -= std::mem::take(exclusive(list)).len() as u64;
        }
    }

    /// Advances to the next level, and frees all but `spare` empty chunks.
    pub(crate) fn advance(&mut self, spare: usize) {
        let next = std::mem::take(exclusive(&mut self.next));
        let waiting = std::mem::replace(exclusive(&mut self.waiting), next);
        debug_assert!(waiting.is_empty(), "the level before was not finished");
        let empty = exclusive(&mut self.empty);
        if empty.len() > spare {
            *self.chunks.get_mut() -= (empty.len() - spare) as u64;
            empty.truncate(spare);
        }
    }

    /// Bytes in use.
    pub(crate) fn bytes(&self) -> u64 {
        self.chunks.load(Relaxed) * (CHUNK_STATES * size_of::<S>()) as u64
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds this")
}

fn exclusive<T>(mutex: &mut Mutex<T>) -> &mut T {
    mutex.get_mut().expect("no thread panics while it holds this")
}
