//! A connection's write queue.
//!
//! The replica's task adds bytes and never blocks. The connection's task takes everything available at once.
//! Small pieces are coalesced, so that a hundred responses take one write.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use highwater_security::{Stream, WriteHalf};
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;
use tokio::time::timeout;

/// Pieces smaller than this are coalesced by copying. Larger ones are written in place.
const COPIED_MAX: usize = 4 << 10;

/// The maximum number of pieces per write.
const SLICES_MAX: usize = 32;

/// How long the peer may go without reading any pending data.
const WRITE_TIMEOUT: Duration = if cfg!(test) { Duration::from_millis(500) } else { Duration::from_secs(30) };

/// Bytes queued for a socket.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    /// Wakes a writer that is blocked because the peer is not reading.
    cut: Notify,
}

#[derive(Debug, Default)]
struct State {
    pieces: VecDeque<Bytes>,
    /// Coalesced bytes that follow all of `pieces`.
    tail: BytesMut,
    /// The bytes in `pieces` and `tail`, plus those being written.
    length: usize,
    /// Whether to report once everything is written.
    report: bool,
    /// Whether to close once everything is written.
    closed: bool,
    /// Whether to close immediately.
    cut: bool,
    waker: Option<Waker>,
}

/// Why writing stopped.
#[derive(Debug)]
pub(crate) enum WriteEnd {
    /// [`Outbox::close`] or [`Outbox::cut`] was called.
    Closed,
    /// The peer has read nothing for [`WRITE_TIMEOUT`].
    Stalled,
    /// The connection broke.
    Broken(io::Error),
}

impl Outbox {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends bytes. Returns the number of bytes now queued.
    pub(crate) fn push(&self, bytes: Bytes) -> usize {
        let mut state = self.state();
        state.length += bytes.len();
        if bytes.len() < COPIED_MAX {
            state.tail.extend_from_slice(&bytes);
        } else {
            let tail = state.tail.split().freeze();
            state.pieces.extend([tail, bytes].into_iter().filter(|piece| !piece.is_empty()));
        }
        let length = state.length;
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        length
    }

    /// Requests a report the next time the outbox drains.
    pub(crate) fn report(&self) {
        self.state().report = true;
    }

    /// Closes the connection once everything is written.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
    }

    /// Closes the connection immediately.
    pub(crate) fn cut(&self) {
        let mut state = self.state();
        state.cut = true;
        state.pieces.clear();
        state.tail = BytesMut::new();
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
        self.cut.notify_one();
    }

    /// The number of bytes waiting to be written.
    pub(crate) fn waiting(&self) -> usize {
        self.state().length
    }

    /// Whether the outbox has drained and a report was requested.
    fn is_to_report(&self) -> bool {
        let mut state = self.state();
        state.length == 0 && std::mem::take(&mut state.report)
    }

    /// Waits for data to write and takes it. Returns `None` once there will be no more.
    async fn take(&self) -> Option<VecDeque<Bytes>> {
        poll_fn(|context| {
            let mut state = self.state();
            if state.cut {
                return Poll::Ready(None);
            }
            let mut pieces = std::mem::take(&mut state.pieces);
            if !state.tail.is_empty() {
                pieces.push_back(std::mem::take(&mut state.tail).freeze());
            }
            if !pieces.is_empty() {
                return Poll::Ready(Some(pieces));
            }
            if state.closed {
                return Poll::Ready(None);
            }
            state.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Waits for data and writes it. Returns whether the outbox has drained and [`Outbox::report`] requested
    /// a report.
    ///
    /// # Errors
    /// The reason that writing must stop.
    pub(crate) async fn write(&self, writer: &mut WriteHalf<'_>) -> Result<bool, WriteEnd> {
        let mut pieces = self.take().await.ok_or(WriteEnd::Closed)?;
        while !pieces.is_empty() {
            let count = tokio::select! {
                biased;
                written = write_some(writer, &pieces) => written?,
                () = self.cut.notified() => return Err(WriteEnd::Closed),
            };
            advance(&mut pieces, count);
            let mut state = self.state();
            state.length -= count;
            if state.cut {
                return Err(WriteEnd::Closed);
            }
        }
        Ok(self.is_to_report())
    }
}

/// Writes to a connection that has no outbox. TLS would keep the end in its buffer without the flush.
pub(crate) async fn send(stream: &mut Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn write_some(writer: &mut WriteHalf<'_>, pieces: &VecDeque<Bytes>) -> Result<usize, WriteEnd> {
    let mut slices = [IoSlice::new(&[]); SLICES_MAX];
    let count = pieces.len().min(SLICES_MAX);
    for (slice, piece) in slices.iter_mut().zip(pieces) {
        *slice = IoSlice::new(piece);
    }
    // The socket usually has room, so no timer is needed.
    let written = match writer.as_plain().map(|socket| socket.try_write_vectored(&slices[..count])) {
        Some(Ok(written)) => Ok(written),
        Some(Err(error)) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => {
            let writing = async {
                let written = writer.write_vectored(&slices[..count]).await?;
                writer.flush().await.map(|()| written)
            };
            timeout(WRITE_TIMEOUT, writing).await.map_err(|_| WriteEnd::Stalled)?
        }
    };
    match written {
        Ok(0) => Err(WriteEnd::Broken(io::ErrorKind::WriteZero.into())),
        Ok(written) => Ok(written),
        Err(error) => Err(WriteEnd::Broken(error)),
    }
}

fn advance(pieces: &mut VecDeque<Bytes>, mut count: usize) {
    while let Some(piece) = pieces.front_mut() {
        if piece.len() > count {
            piece.advance(count);
            return;
        }
        count -= piece.len();
        pieces.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    async fn pair() -> (Stream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (near, far) = tokio::join!(TcpStream::connect(listener.local_addr().unwrap()), listener.accept());
        (highwater_net::TcpStream::from(near.unwrap()).into(), far.unwrap().0)
    }

    #[tokio::test]
    async fn pieces_of_all_sizes_arrive_in_order() {
        let (mut near, mut far) = pair().await;
        let outbox = Outbox::default();
        let mut sent = Vec::new();
        for (number, length) in
            [3, COPIED_MAX, 1, 0, 7, 3 * COPIED_MAX, COPIED_MAX - 1].into_iter().enumerate()
        {
            let piece = vec![number as u8; length];
            sent.extend_from_slice(&piece);
            outbox.push(piece.into());
        }
        outbox.report();
        outbox.close();
        assert_eq!(outbox.waiting(), sent.len());
        let mut writer = near.split().1;
        assert!(outbox.write(&mut writer).await.unwrap(), "all is written, and that was to be told");
        assert!(matches!(outbox.write(&mut writer).await, Err(WriteEnd::Closed)));
        drop(near);
        let mut received = Vec::new();
        far.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, sent);
    }

    #[tokio::test]
    async fn who_takes_nothing_is_given_up() {
        let (mut near, _far) = pair().await;
        let outbox = Outbox::default();
        outbox.push(vec![0; 64 << 20].into());
        assert!(matches!(outbox.write(&mut near.split().1).await, Err(WriteEnd::Stalled)));
    }

    #[tokio::test]
    async fn who_takes_nothing_is_cut_off_at_once() {
        let (mut near, _far) = pair().await;
        let outbox = Outbox::default();
        outbox.push(vec![0; 64 << 20].into());
        let mut writer = near.split().1;
        let cut = async {
            tokio::time::sleep(WRITE_TIMEOUT / 10).await;
            outbox.cut();
        };
        let (end, ()) = tokio::join!(outbox.write(&mut writer), cut);
        assert!(matches!(end, Err(WriteEnd::Closed)), "{end:?}");
    }

    #[tokio::test]
    async fn what_is_cut_off_gets_nothing_more() {
        let (mut near, _far) = pair().await;
        let outbox = Outbox::default();
        outbox.push(Bytes::from_static(b"late"));
        outbox.cut();
        assert!(matches!(outbox.write(&mut near.split().1).await, Err(WriteEnd::Closed)));
    }
}
