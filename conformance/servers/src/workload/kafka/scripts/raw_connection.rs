//! A connection on which a script writes its own bytes.

use std::io;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_net::TcpStream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::connections::interrupted;
use super::script::Script;
use crate::workload::Context;
use crate::workload::kafka::client::Failure;
use crate::workload::scripts::{End, Step, sleep_ms};
use crate::workload::transcript::{CLOSES, TranscriptWriter, raw};

/// Far more than a response to ApiVersions.
const RESPONSE_BYTES_MAX: u32 = 1 << 16;

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A connection on which no request has been sent.
pub(super) async fn connect(context: &Context<Op>, node: Node) -> io::Result<Box<dyn Stream>> {
    let address = context.addresses[&node].as_str();
    let host = address.rsplit_once(':').map_or("", |it| it.0.trim_matches(['[', ']']));
    Ok(Box::new(context.connector.secure(TcpStream::connect(address).await?, host).await?))
}

pub(super) struct RawConnection {
    stream: Box<dyn Stream>,
    node: Node,
    transcript: TranscriptWriter,
}

/// Opens a connection to any node, and sends these pieces with pauses between them.
pub(super) async fn send(s: &mut Script, pieces: &[&[u8]]) -> Step<RawConnection> {
    let node = s.client.any_node();
    send_to(s, node, pieces).await
}

pub(super) async fn send_to(s: &Script, node: Node, pieces: &[&[u8]]) -> Step<RawConnection> {
    let sent = async {
        let stream = connect(&s.client.shared.context, node).await?;
        let mut connection = RawConnection { stream, node, transcript: s.attempt.transcript().writer() };
        for (number, piece) in pieces.iter().enumerate() {
            if number > 0 {
                sleep_ms(10).await;
            }
            connection.send(piece).await?;
        }
        Ok(connection)
    };
    sent.await.map_err(|error| unsent(s, &error))
}

pub(super) fn unsent(s: &Script, error: &io::Error) -> End {
    interrupted(s, Failure::Unsent(error.to_string()))
}

impl RawConnection {
    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.transcript.sent(self.node, "bytes".to_owned(), raw(bytes));
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Closes the script's side.
    pub(super) async fn shutdown(&mut self) -> io::Result<()> {
        self.transcript.sent(self.node, CLOSES.to_owned(), None);
        self.stream.shutdown().await
    }

    /// The next response. It is empty if the connection ends instead.
    pub(super) async fn receive_bytes(&mut self) -> Vec<u8> {
        let mut bytes = vec![0; self.stream.read_u32().await.unwrap_or(0).min(RESPONSE_BYTES_MAX) as usize];
        if self.stream.read_exact(&mut bytes).await.is_err() {
            bytes.clear();
        }
        let text = if bytes.is_empty() { CLOSES } else { "response" };
        self.transcript.received(self.node, text.to_owned(), raw(&bytes));
        bytes
    }

    /// The start of what [`Self::receive_bytes`] gives, in 16-bit numbers.
    pub(super) async fn receive(&mut self, count: usize) -> Vec<i16> {
        let bytes = self.receive_bytes().await;
        bytes.chunks_exact(2).take(count).map(|pair| i16::from_be_bytes([pair[0], pair[1]])).collect()
    }
}
