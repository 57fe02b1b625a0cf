//! Finds out whether a real file can be read without waiting for the disk.
//!
//! Linux says so on most local file systems (`RWF_NOWAIT`). Elsewhere, as on overlayfs, FUSE, NFS and macOS, only
//! what was just written is taken to be in the page cache.

use std::fs;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Writes are remembered in two spans, each of at most this duration and about this size.
const SPAN: Duration = Duration::from_secs(5);
const SPAN_BYTES: u64 = 32 << 20;

/// What is known about one file's pages.
#[derive(Debug, Default)]
pub(super) struct PageCache {
    lacks_nowait: AtomicBool,
    /// Where and when the last two spans of writes began, the later one first.
    spans: Mutex<[Option<(u64, Instant)>; 2]>,
}

impl PageCache {
    fn spans(&self) -> MutexGuard<'_, [Option<(u64, Instant)>; 2]> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes an append at `position`.
    pub(super) fn written(&self, position: u64, now: Instant) {
        let mut spans = self.spans();
        let goes_on = |(from, began): (u64, Instant)| {
            (from..from + SPAN_BYTES).contains(&position) && now.duration_since(began) < SPAN
        };
        if !spans[0].is_some_and(goes_on) {
            *spans = [Some((position, now)), spans[0]];
        }
    }

    /// Whether the bytes from `position` on were just written.
    pub(super) fn is_recent(&self, position: u64, now: Instant) -> bool {
        let spans = *self.spans();
        spans.iter().flatten().any(|(from, began)| *from <= position && now.duration_since(*began) < 2 * SPAN)
    }

    /// Fills the buffer from the page cache, or fails with [`io::ErrorKind::WouldBlock`]. Returns `None` if the
    /// system cannot do that for this file.
    pub(super) fn read(
        &self,
        file: &fs::File,
        position: u64,
        buffer: &mut [u8],
    ) -> Option<io::Result<usize>> {
        if self.lacks_nowait.load(Ordering::Relaxed) {
            return None;
        }
        match read_nowait(file, position, buffer) {
            Ok(count) if count == buffer.len() => Some(Ok(count)),
            Err(error) if !matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                // Systems refuse the flag with various errors. If the disk has failed, an ordinary read reports it.
                self.lacks_nowait.store(true, Ordering::Relaxed);
                None
            }
            _ => Some(Err(io::ErrorKind::WouldBlock.into())),
        }
    }
}

#[cfg(target_os = "linux")]
fn read_nowait(file: &fs::File, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
    use rustix::io::{ReadWriteFlags, preadv2};
    Ok(preadv2(file, &mut [io::IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT)?)
}

#[cfg(not(target_os = "linux"))]
fn read_nowait(_: &fs::File, _: u64, _: &mut [u8]) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_writes_are_recent() {
        let (cache, start) = (PageCache::default(), Instant::now());
        assert!(!cache.is_recent(0, start));
        cache.written(100, start);
        assert!(cache.is_recent(100, start + SPAN) && !cache.is_recent(99, start));
        assert!(!cache.is_recent(100, start + 2 * SPAN));
        let later = start + 3 * SPAN;
        cache.written(200, later);
        assert!(cache.is_recent(200, later) && !cache.is_recent(100, later));
        cache.written(200 + SPAN_BYTES, later);
        assert!(cache.is_recent(200, later));
        cache.written(200 + 2 * SPAN_BYTES, later);
        assert!(cache.is_recent(200 + SPAN_BYTES, later) && !cache.is_recent(200, later));
    }
}
