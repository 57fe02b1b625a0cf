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
use highwater_node::FetchRanges;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Every placeholder is a prefix of this. Nothing touches these pages, so they take no memory.
static PLACEHOLDER: LazyLock<Bytes> = LazyLock::new(|| vec![0; FileRange::MAX].into());

/// The file ranges of one connection's unwritten responses, in the order of their placeholders.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files(Arc<Mutex<VecDeque<FileRange>>>);

/// The bytes that stand for a range.
pub(crate) fn placeholder(range: &FileRange) -> Bytes {
    PLACEHOLDER.slice(..range.remaining())
}

impl Files {
    fn ranges(&self) -> MutexGuard<'_, VecDeque<FileRange>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues the ranges of the frame that is written next. Their placeholders are in the order of the partitions.
    pub(crate) fn extend(&self, mut ranges: FetchRanges) {
        if !ranges.is_empty() {
            ranges.sort_unstable_by_key(|(partition, _)| *partition);
            self.ranges().extend(ranges.into_iter().map(|(_, range)| range));
        }
    }

    /// The index of the first placeholder among these pieces.
    pub(super) fn first_in(&self, pieces: &[io::IoSlice<'_>]) -> Option<usize> {
        if self.ranges().is_empty() {
            return None;
        }
        pieces.iter().position(|piece| PLACEHOLDER.as_ptr_range().contains(&piece.as_ptr()))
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
