//! The bytes of a TLS connection.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, BytesMut};
use highwater_net::TcpStream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use crate::lock;

const READ_BYTES: usize = 64 << 10;

/// A connection that its two halves share.
#[derive(Clone)]
pub(crate) struct Encrypted(Arc<Mutex<TlsStream<Buffered>>>);

impl std::fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Encrypted")
    }
}

impl Encrypted {
    pub(super) fn new(stream: TlsStream<Buffered>) -> Self {
        Self(Arc::new(Mutex::new(stream)))
    }
}

impl Drop for Encrypted {
    fn drop(&mut self) {
        if Arc::strong_count(&self.0) == 1 {
            // Sends `close_notify` if the socket has room. The peer sees the end either way.
            let _ = Pin::new(self).poll_shutdown(&mut Context::from_waker(Waker::noop()));
        }
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(Pin::new(&mut *lock(&self.0)).poll_read(context, buffer)) {
            // Many clients send no `close_notify`. Frames have lengths, so a cut is noticed without it.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            read => read.map_err(super::explain),
        })
    }
}

/// A socket with a buffer while it has unread bytes. rustls would make a system call for every 4 KiB.
pub(super) struct Buffered {
    socket: TcpStream,
    unread: BytesMut,
}

impl Buffered {
    pub(super) fn new(socket: TcpStream) -> Self {
        Self { socket, unread: BytesMut::new() }
    }
}

impl AsyncRead for Buffered {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { socket, unread } = self.get_mut();
        if unread.is_empty() {
            ready!(socket.split().0.poll_read_ready(context))?;
            let mut arrived = BytesMut::with_capacity(READ_BYTES);
            ready!(pin!(socket.read_buf(&mut arrived)).poll(context))?;
            *unread = arrived;
        }
        let count = unread.len().min(buffer.remaining());
        buffer.put_slice(&unread[..count]);
        unread.advance(count);
        if unread.is_empty() {
            *unread = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

macro_rules! writes_to {
    ($type:ty, |$this:ident| $inner:expr) => {
        impl AsyncWrite for $type {
            fn poll_write(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                self.poll_write_vectored(context, &[IoSlice::new(bytes)])
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                let $this = self.get_mut();
                Pin::new(&mut $inner).poll_write_vectored(context, slices)
            }

            fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                let $this = self.get_mut();
                Pin::new(&mut $inner).poll_flush(context)
            }

            fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                let $this = self.get_mut();
                Pin::new(&mut $inner).poll_shutdown(context)
            }

            fn is_write_vectored(&self) -> bool {
                true
            }
        }
    };
}

writes_to!(Encrypted, |this| *lock(&this.0));
writes_to!(Buffered, |this| this.socket);
