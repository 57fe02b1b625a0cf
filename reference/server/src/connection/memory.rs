//! `queued.max.request.bytes`: the memory of the requests that are being read, over all connections (KIP-72).

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::config::ServerConfig;

/// Requests up to this size reserve nothing, so that heartbeats and metadata requests never wait behind large ones.
const SMALL: usize = 32 << 10;

/// How long a sender may be silent while others wait for the memory of its request.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The pool. A request reserves its whole length at once, in order of arrival, so two that are half read cannot block each other.
#[derive(Debug)]
pub(super) struct MemoryPool {
    free: Semaphore,
    size: usize,
}

impl MemoryPool {
    pub(super) fn new(config: &ServerConfig) -> Self {
        let size = config.queued_request_bytes_max().min(Semaphore::MAX_PERMITS);
        Self { free: Semaphore::new(size), size }
    }

    /// Waits until a request of this length may be read. One that is larger than the pool takes all of it.
    pub(super) async fn reserve(&self, length: usize) -> Option<SemaphorePermit<'_>> {
        if length <= SMALL {
            return None;
        }
        // The semaphore is never closed.
        self.free.acquire_many(u32::try_from(length.min(self.size)).unwrap_or(u32::MAX)).await.ok()
    }

    /// Whether a further request would have to wait.
    pub(super) fn is_exhausted(&self) -> bool {
        self.free.available_permits() == 0
    }
}
