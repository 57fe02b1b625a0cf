//! Records that go from a segment file to the socket without passing through this process.
//!
//! A response is encoded with a placeholder of the right length for each file range. The encoder shares long byte
//! strings instead of copying them, so each placeholder becomes a piece of the frame. The writer recognises it by its
//! address, and sends the range in its place.
//!
//! `sendfile` waits for the disk, and a connection may share its thread with the node. So what does not seem to be in the
//! page cache is sent from another thread.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_log::FileRange;
use highwater_node::FetchRanges;
use highwater_security::WriteHalf;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::spawn_blocking;

/// Limits the threads that send, so that a stalled disk leaves enough for the other disks' work.
static SENDERS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(crate::runtime::readers_max()));

/// The wait for another thread, or for the part of a range that it sends.
pub(super) type Sending = Pin<Box<dyn Future<Output = io::Result<Progress>> + Send>>;

pub(super) enum Progress {
    /// A thread is free.
    Permitted(SemaphorePermit<'static>),
    /// It has sent a part, and this is the rest.
    Sent(FileRange),
}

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

    /// Sends a part of the first range, and returns the number of bytes. `sending` holds its state between calls.
    pub(super) fn poll_send(
        &self,
        poller: &mut Context<'_>,
        writer: &WriteHalf<'_>,
        sending: &mut Option<Sending>,
    ) -> Poll<io::Result<usize>> {
        // A simulated disk has no ranges, and a connection with TLS gets none.
        let socket: &TcpStream = writer
            .as_plain()
            .and_then(highwater_net::WriteHalf::as_real)
            .ok_or(io::ErrorKind::Unsupported)?
            .as_ref();
        let mut ranges = self.ranges();
        let Some(range) = ranges.front_mut() else { return Poll::Ready(Ok(0)) };
        let before = range.remaining();
        while range.remaining() == before {
            if let Some(elsewhere) = sending {
                let rest = ready!(elsewhere.as_mut().poll(poller));
                *sending = None;
                match rest {
                    // Room may have been made since. Only a call under `try_io` clears the readiness without losing that.
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        match socket.try_io(Interest::WRITABLE, || has_room(socket)) {
                            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                                return Poll::Ready(Err(error));
                            }
                            _ => {}
                        }
                    }
                    Ok(Progress::Permitted(permit)) => {
                        *sending =
                            Some(Box::pin(send(permit, range.clone(), socket.as_fd().try_clone_to_owned()?)));
                    }
                    Ok(Progress::Sent(rest)) => *range = rest,
                    Err(error) => return Poll::Ready(Err(error)),
                }
                continue;
            }
            ready!(socket.poll_write_ready(poller))?;
            match socket.try_io(Interest::WRITABLE, || range.send_cached_to(socket.as_fd())) {
                Ok(Some(_)) => {}
                Ok(None) => {
                    *sending = Some(Box::pin(async {
                        SENDERS.acquire().await.map(Progress::Permitted).map_err(io::Error::other)
                    }));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        let sent = before - range.remaining();
        if range.remaining() == 0 {
            ranges.pop_front();
        }
        Poll::Ready(Ok(sent))
    }
}

/// Sends a part of a range from another thread. That has its own descriptor of the socket, since it may outlive the
/// connection.
async fn send(
    permit: SemaphorePermit<'static>,
    mut range: FileRange,
    socket: OwnedFd,
) -> io::Result<Progress> {
    let sent = spawn_blocking(move || {
        let _permit = permit;
        range.send_to(socket.as_fd()).map(|_| Progress::Sent(range))
    });
    sent.await?
}

/// Fails with [`io::ErrorKind::WouldBlock`] if the socket takes no bytes now.
fn has_room(socket: &TcpStream) -> io::Result<()> {
    match poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&Timespec::default())) {
        Ok(0) => Err(io::ErrorKind::WouldBlock.into()),
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
