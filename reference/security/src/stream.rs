//! A connection with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use highwater_net as net;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use crate::sasl::{MESSAGE_BYTES_MAX, Session};
use crate::tls::{Encrypted, looks_like_tls};
use Transport::{Plain, Tls};

/// A connection, or one half of it. With TLS, written bytes may stay in a buffer until they are flushed.
#[derive(Debug)]
#[non_exhaustive]
pub struct Channel<P> {
    transport: Transport<P>,
    /// A client's SASL session. Splitting does not pass it on.
    pub session: Option<Session>,
}

#[derive(Debug)]
enum Transport<P> {
    Plain(P),
    Tls(Encrypted),
}

/// A connection.
pub type Stream = Channel<net::TcpStream>;
/// The reading half of a borrowed connection.
pub type ReadHalf<'a> = Channel<net::ReadHalf<'a>>;
/// The writing half of a borrowed connection.
pub type WriteHalf<'a> = Channel<net::WriteHalf<'a>>;
/// The reading half of a connection.
pub type OwnedReadHalf = Channel<net::OwnedReadHalf>;
/// The writing half of a connection.
pub type OwnedWriteHalf = Channel<net::OwnedWriteHalf>;

impl<P> From<P> for Channel<P> {
    fn from(socket: P) -> Self {
        Self { transport: Plain(socket), session: None }
    }
}

impl<P> Channel<P> {
    pub(crate) fn encrypted(tls: Encrypted) -> Self {
        Self { transport: Tls(tls), session: None }
    }

    /// The socket, unless there is TLS on it.
    pub fn as_plain(&self) -> Option<&P> {
        if let Plain(socket) = &self.transport { Some(socket) } else { None }
    }
}

impl Stream {
    /// Borrows its halves.
    pub fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        match &mut self.transport {
            Plain(socket) => {
                let (reader, writer) = socket.split();
                (reader.into(), writer.into())
            }
            Tls(tls) => (Channel::encrypted(tls.clone()), Channel::encrypted(tls.clone())),
        }
    }

    /// Splits it into its halves.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        match self.transport {
            Plain(socket) => {
                let (reader, writer) = socket.into_split();
                (reader.into(), writer.into())
            }
            Tls(tls) => (Channel::encrypted(tls.clone()), Channel::encrypted(tls)),
        }
    }

    /// Sends a request on an idle connection, and reads a response of at most `length_max` bytes.
    ///
    /// # Errors
    /// If the connection fails, the session cannot be renewed, or the response is longer.
    pub async fn exchange(&mut self, frame: &[u8], length_max: u32) -> io::Result<Bytes> {
        self.renew().await?;
        self.round_trip(frame, length_max).await
    }

    /// Authenticates on an idle connection, if its session [is due](Session::is_due).
    ///
    /// # Errors
    /// If that fails. The connection is then useless, as it is if the call is cancelled.
    pub async fn renew(&mut self) -> io::Result<()> {
        let Some(mut session) = self.session.take_if(|session| session.is_due()) else { return Ok(()) };
        let mut request = Some(Box::pin(session.begin()).await?);
        while let Some(frame) = request {
            request = session.advance(self.round_trip(&frame, MESSAGE_BYTES_MAX).await?)?;
        }
        self.session = Some(session);
        Ok(())
    }

    async fn round_trip(&mut self, frame: &[u8], length_max: u32) -> io::Result<Bytes> {
        self.write_all(frame).await?;
        self.flush().await?;
        let length = self.read_u32().await?;
        if length > length_max {
            return Err(io::Error::other(if looks_like_tls(length.to_be_bytes()) {
                "the listener expects TLS".to_owned()
            } else {
                format!("a response of {length} bytes, expected at most {length_max}")
            }));
        }
        // The buffer grows as bytes arrive, not to the announced length.
        let mut response = Vec::new();
        if self.take(length.into()).read_to_end(&mut response).await? < length as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(response.into())
    }
}

impl ReadHalf<'_> {
    /// Whether a read may succeed.
    #[inline]
    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.as_plain().map_or(Poll::Ready(Ok(())), |socket| socket.poll_read_ready(context))
    }
}

macro_rules! delegate {
    ($($method:ident($($name:ident: $type:ty)?) -> $output:ty;)*) => {$(
        fn $method(self: Pin<&mut Self>, context: &mut Context<'_>, $($name: $type)?) -> Poll<io::Result<$output>> {
            match &mut self.get_mut().transport {
                Plain(socket) => Pin::new(socket).$method(context, $($name)?),
                Tls(tls) => Pin::new(tls).$method(context, $($name)?),
            }
        }
    )*};
}

impl<P: AsyncRead + Unpin> AsyncRead for Channel<P> {
    delegate! { poll_read(buffer: &mut ReadBuf<'_>) -> (); }
}

impl<P: AsyncWrite + Unpin> AsyncWrite for Channel<P> {
    delegate! {
        poll_write(bytes: &[u8]) -> usize;
        poll_write_vectored(slices: &[IoSlice<'_>]) -> usize;
        poll_flush() -> ();
        poll_shutdown() -> ();
    }

    fn is_write_vectored(&self) -> bool {
        true
    }
}
