//! Frames on a socket, each within a deadline and a size limit.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use highwater_conformance_history::operation::Node;
use highwater_net::{TcpStream, simulation};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::time::{Instant, timeout, timeout_at};

use crate::ensemble::four_letter_word;

/// Far more than the workload's largest response.
const FRAME_MAX: usize = 4 << 20;

/// The limit for the answer to a four-letter word.
const WORD_TIMEOUT: Duration = Duration::from_millis(1500);

/// Why a connection is of no more use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Broken {
    Closed(String),
    TimedOut,
    /// The server sent this, which the protocol does not allow.
    Invalid(String),
}

fn closed(error: std::io::Error) -> Broken {
    Broken::Closed(format!("the connection failed: {}", error.kind()))
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) node: Node,
    stream: TcpStream,
    received: BytesMut,
}

/// Appends a frame.
pub(super) fn frame(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend([0; 4]);
    write(out);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

async fn connect(source: Option<Ipv4Addr>, address: &str) -> std::io::Result<TcpStream> {
    if let (Some(source), Ok(server)) = (source, address.parse::<SocketAddrV4>())
        && server.ip().is_loopback()
        && !simulation::is_active()
    {
        let socket = TcpSocket::new_v4()?;
        // Some systems have only one loopback address.
        if socket.bind(SocketAddr::from((source, 0))).is_ok() {
            return socket.connect(SocketAddr::V4(server)).await.map(TcpStream::from);
        }
    }
    TcpStream::connect(address).await
}

impl Connection {
    pub(super) async fn open(node: Node, address: &str, deadline: Instant) -> Result<Self, Broken> {
        Self::open_from(None, node, address, deadline).await
    }

    /// Connects from this loopback address, if the server has one too.
    pub(super) async fn open_from(
        source: Option<Ipv4Addr>,
        node: Node,
        address: &str,
        deadline: Instant,
    ) -> Result<Self, Broken> {
        let stream = timeout_at(deadline, connect(source, address)).await;
        let stream = stream.map_err(|_| Broken::TimedOut)?.map_err(closed)?;
        stream.set_nodelay(true).map_err(closed)?;
        Ok(Self { node, stream, received: BytesMut::new() })
    }

    /// Its own address, and the server's.
    pub(super) fn addresses(&self) -> Result<(SocketAddr, SocketAddr), Broken> {
        self.stream.addresses().map_err(closed)
    }

    pub(super) async fn send(&mut self, frames: &[u8], deadline: Instant) -> Result<(), Broken> {
        timeout_at(deadline, self.stream.write_all(frames))
            .await
            .map_err(|_| Broken::TimedOut)?
            .map_err(closed)
    }

    /// The next frame. After a timeout it can be called again.
    pub(super) async fn receive(&mut self, deadline: Instant) -> Result<Bytes, Broken> {
        loop {
            if let Some(length) =
                self.received.first_chunk().map(|length| u32::from_be_bytes(*length) as usize)
            {
                if length > FRAME_MAX {
                    return Err(Broken::Invalid(format!("a frame of {length} bytes")));
                }
                if self.received.len() >= 4 + length {
                    self.received.advance(4);
                    return Ok(self.received.split_to(length).freeze());
                }
            }
            self.received.reserve(16 << 10);
            let read = timeout_at(deadline, self.stream.read_buf(&mut self.received)).await;
            if read.map_err(|_| Broken::TimedOut)?.map_err(closed)? == 0 {
                return Err(Broken::Closed("the server closed the connection".to_owned()));
            }
        }
    }
}

/// A server's answer to a four-letter word.
pub(super) async fn ask_word(address: &str, word: &str) -> Result<String, String> {
    let answer = timeout(WORD_TIMEOUT, four_letter_word(address, word)).await;
    let answer = answer.map_err(|_| format!("does not answer {word}"))?;
    answer.map_err(|error| format!("does not answer {word}: {}", error.kind()))
}

/// What a server says to `srvr`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) is_leader: bool,
    pub(super) zxid: i64,
    /// The major and minor version.
    pub(super) release: Option<(u32, u32)>,
}

impl Report {
    pub(super) async fn of(address: &str) -> Result<Self, String> {
        Self::parse(&ask_word(address, "srvr").await?).ok_or_else(|| "does not serve".to_owned())
    }

    fn parse(answer: &str) -> Option<Self> {
        let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
        let release = field("Zookeeper version: ").and_then(|version| {
            let mut numbers = version.split('.').map(str::parse);
            Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
        });
        let is_leader = matches!(field("Mode: ")?, "leader" | "standalone");
        Some(Self { is_leader, zxid: i64::from_str_radix(field("Zxid: 0x")?, 16).ok()?, release })
    }
}
