//! Batches that stay in their segment file until the kernel sends them to a socket.

use std::fmt;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::batch::BatchHeader;

use crate::LogError;
use crate::disk::{Access, Disk, File};
use crate::scan::{Scan, ScanError};
use crate::segment::{LOCATE_CHUNK, Segment, SegmentFile};

/// Before bytes are sent without waiting, one in so many is looked for in the page cache. Looking for every page
/// would cost as much as copying them.
const PROBE_EVERY: usize = 64 << 10;
/// How many bytes are sent at once in that way.
const PROBED_MAX: usize = 1 << 20;

/// The result of [`Log::read_or_range`](crate::Log::read_or_range).
#[derive(Debug, Clone)]
pub enum Records {
    /// The batches themselves.
    Bytes(Bytes),
    /// Where they are.
    Range(FileRange),
}

/// Whole batches in a segment file. The range stays readable if retention or compaction removes the segment.
#[derive(Debug, Clone)]
pub struct FileRange {
    file: Arc<dyn Source>,
    truncations: u64,
    position: u64,
    remaining: usize,
    end: Offset,
    /// How its first and last batch were found.
    access: Access,
}

/// What a segment file shares with its ranges.
#[derive(Debug, Default)]
pub(crate) struct Sending {
    /// How often the file has been truncated. Senders hold the read lock.
    truncations: RwLock<u64>,
    /// Set when sending fails. Later fetches use ordinary reads, which either work or report the disk's error.
    failed: AtomicBool,
}

/// A segment file without its disk's type.
trait Source: fmt::Debug + Send + Sync {
    fn parts(&self) -> (&str, Option<BorrowedFd<'_>>, &Sending);

    fn is_cached(&self, position: u64) -> bool;
}

impl<D: Disk> Source for SegmentFile<D> {
    fn parts(&self) -> (&str, Option<BorrowedFd<'_>>, &Sending) {
        (&self.path, self.file.descriptor(), &self.sending)
    }

    fn is_cached(&self, position: u64) -> bool {
        self.file.read_cached_at(position, &mut [0]).is_ok()
    }
}

impl Sending {
    pub(crate) fn truncations(&self) -> u64 {
        *self.truncations.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Invalidates all ranges of the file. Call it before truncating.
    pub(crate) fn invalidate(&self) {
        *self.truncations.write().unwrap_or_else(PoisonError::into_inner) += 1;
    }
}

impl FileRange {
    /// Below this size, copying costs less than the extra system calls.
    pub const MIN: usize = 64 << 10;
    /// No range is longer.
    pub const MAX: usize = 64 << 20;

    /// The bytes not yet sent.
    pub fn remaining(&self) -> usize {
        self.remaining
    }

    /// The offset at which the next read starts.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Sends as much as the socket takes, and returns the number of bytes. It may wait for the disk.
    ///
    /// # Errors
    /// If the socket would block or is broken, the file cannot be read, or the log was truncated after the range was taken.
    pub fn send_to(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        self.send(socket, self.remaining)
    }

    /// Like [`FileRange::send_to`], but returns `None` if the next bytes do not seem to be in the page cache.
    ///
    /// # Errors
    /// The same.
    pub fn send_cached_to(&mut self, socket: BorrowedFd<'_>) -> io::Result<Option<usize>> {
        let count = self.remaining.min(PROBED_MAX);
        let mut probes = (0..count).step_by(PROBE_EVERY).chain(count.checked_sub(1));
        let is_cached =
            self.access == Access::Cached && probes.all(|at| self.file.is_cached(self.position + at as u64));
        is_cached.then(|| self.send(socket, count)).transpose()
    }

    fn send(&mut self, socket: BorrowedFd<'_>, count: usize) -> io::Result<usize> {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, Interrupted, WouldBlock};

        let (path, file, sending) = self.file.parts();
        let truncations = sending.truncations.read().unwrap_or_else(PoisonError::into_inner);
        if *truncations != self.truncations {
            return Err(io::Error::other(format!("{path} was truncated while its records were being sent")));
        }
        let file = file.ok_or(io::ErrorKind::Unsupported)?;
        let error = loop {
            match sendfile(socket, file, self.position, count) {
                Ok(0) if self.remaining > 0 => break io::ErrorKind::UnexpectedEof.into(),
                Ok(sent) => {
                    self.position += sent as u64;
                    self.remaining -= sent;
                    return Ok(sent);
                }
                Err(error) => match error.kind() {
                    Interrupted => {}
                    WouldBlock | BrokenPipe | ConnectionReset | ConnectionAborted => return Err(error),
                    _ => break error,
                },
            }
        };
        sending.failed.store(true, Ordering::Relaxed);
        Err(io::Error::new(error.kind(), format!("sending {path}: {error}")))
    }
}

#[cfg(target_os = "linux")]
fn sendfile(
    socket: BorrowedFd<'_>,
    file: BorrowedFd<'_>,
    mut position: u64,
    count: usize,
) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(socket, file, Some(&mut position), count)?)
}

#[cfg(not(target_os = "linux"))]
fn sendfile(_: BorrowedFd<'_>, _: BorrowedFd<'_>, _: u64, _: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

impl<D: Disk> Segment<D> {
    /// The batches that [`SegmentFile::read`] would return, as a range. Returns `None` if they should be read instead.
    pub(crate) fn range(
        &self,
        access: Access,
        position: u64,
        first: &BatchHeader,
        limit: Offset,
        bytes_max: usize,
    ) -> Result<Option<FileRange>, LogError> {
        let (log, bytes_max) = (&self.log, bytes_max.max(first.size));
        let bound = self.size.min(position.saturating_add(bytes_max as u64));
        if !cfg!(target_os = "linux")
            || !(FileRange::MIN as u64..=FileRange::MAX as u64).contains(&(bound - position))
            || log.file.descriptor().is_none()
            || log.sending.failed.load(Ordering::Relaxed)
        {
            return Ok(None);
        }
        // The index leads to a batch near the end, so the batches before it are not read at all.
        let is_past = |entry: &crate::index::OffsetEntry| {
            u64::from(entry.position) > bound || self.base() + i64::from(entry.relative) >= limit
        };
        let near = self.offsets.last_before(is_past)?.map_or(0, |entry| u64::from(entry.position));
        let near = near.max(position);
        let mut scan = Scan::new(&log.file, near, self.size, LOCATE_CHUNK).with_access(access);
        let end = loop {
            match scan.header() {
                // The index or the segment is damaged. A read does not use the index, and reports damage.
                Err(ScanError::Batch(_)) => return Ok(None),
                Ok(Some(batch)) if scan.position() == near && batch.end_offset() > limit => return Ok(None),
                Ok(None) if scan.position() == near => return Ok(None),
                Err(error) => return Err(log.fault(error, scan.position())),
                Ok(None) => break self.end,
                Ok(Some(batch))
                    if batch.end_offset() > limit || scan.position() + batch.size as u64 > bound =>
                {
                    break batch.base_offset;
                }
                Ok(Some(batch)) => scan.pass(batch.size),
            }
        };
        let remaining = (scan.position() - position) as usize;
        let truncations = log.sending.truncations();
        let range = FileRange { file: log.clone(), truncations, position, remaining, end, access };
        Ok((remaining >= FileRange::MIN && scan.position() <= bound).then_some(range))
    }
}
