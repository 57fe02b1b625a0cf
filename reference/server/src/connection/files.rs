//! Records that go from a segment file to the socket without passing through this process.
//!
//! A response is encoded with a placeholder of the right length for each file range. The encoder shares long byte
//! strings instead of copying them, so each placeholder becomes a piece of the frame. The writer recognises it by its
//! address, and sends the range in its place.

use std::collections::VecDeque;
use std::io;
use std::os::fd::AsFd;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_log::FileRange;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// No response has more ranges: its limit is a 32-bit number of bytes, which only the first range may exceed.
const RANGES_MAX: usize = u32::MAX as usize / FileRange::MIN + 1;

/// The placeholder of a response's range `n` starts at byte `n`. Nothing touches these pages, so they take no memory.
static PLACEHOLDERS: LazyLock<Bytes> = LazyLock::new(|| vec![0; RANGES_MAX + FileRange::MAX].into());

/// The file ranges of one connection's unwritten responses, in the order of their placeholders.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files(Arc<Mutex<VecDeque<FileRange>>>);

/// The bytes that stand for a response's range number `number`.
pub(crate) fn placeholder(number: usize, range: &FileRange) -> Bytes {
    PLACEHOLDERS.slice(number..number + range.remaining())
}

/// The number of the range that a piece stands for, if it is a placeholder.
fn number(piece: &[u8]) -> Option<usize> {
    piece.as_ptr().addr().checked_sub(PLACEHOLDERS.as_ptr().addr()).filter(|at| *at < PLACEHOLDERS.len())
}

impl Files {
    fn ranges(&self) -> MutexGuard<'_, VecDeque<FileRange>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues the ranges of the frame that is written next, in the order of their placeholders.
    pub(crate) fn extend(&self, mut ranges: Vec<Option<FileRange>>, pieces: &[Bytes]) {
        if !ranges.is_empty() {
            self.ranges().extend(pieces.iter().filter_map(|piece| ranges[number(piece)?].take()));
        }
    }

    /// The index of the first placeholder among these pieces.
    pub(super) fn first_in(&self, pieces: &[io::IoSlice<'_>]) -> Option<usize> {
        if self.ranges().is_empty() {
            return None;
        }
        pieces.iter().position(|piece| number(piece).is_some())
    }

    /// Sends a part of the first range, and returns the number of bytes.
    pub(super) fn poll_send(&self, poller: &mut Context<'_>, socket: &TcpStream) -> Poll<io::Result<usize>> {
        let mut ranges = self.ranges();
        let Some(range) = ranges.front_mut() else { return Poll::Ready(Ok(0)) };
        loop {
            ready!(socket.poll_write_ready(poller))?;
            match socket.try_io(Interest::WRITABLE, || range.send_to(socket.as_fd())) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => {
                    if range.remaining() == 0 {
                        ranges.pop_front();
                    }
                    return Poll::Ready(sent);
                }
            }
        }
    }
}
