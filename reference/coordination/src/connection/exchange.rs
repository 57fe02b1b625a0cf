//! Handles one client connection from start to finish.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use highwater_ensemble::{ClientId, Input};
use highwater_net::Incoming;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::ReadHalf;
use tokio::sync::watch;
use tokio::time::timeout;

use super::client::Client;
use super::listener::Stage;
use crate::outbox::WriteEnd;
use crate::runtime::Job;
use crate::server::Context;
use crate::words::{self, Word};

/// How long a new connection has to send its first four bytes.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a peer has to hang up after the response.
const GOODBYE: Duration = Duration::from_secs(1);

/// Why a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The client closed it, or the server closed it cleanly.
    Closed,
    /// It broke, or was closed because of what the client sent.
    Because(String),
}

impl End {
    /// Classifies an I/O error. A client that went away counts as a normal close.
    fn broken(doing: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe => {
                Self::Closed
            }
            _ => Self::Because(format!("{doing}: {error}")),
        }
    }
}

/// Serves a connection until it ends.
pub(super) async fn run(
    context: &Arc<Context>,
    mut stream: TcpStream,
    address: SocketAddr,
    stage: watch::Receiver<Stage>,
) -> End {
    let mut incoming = Incoming::new(context.config.replica.frame_bytes_max);
    let prefix = async {
        while incoming.prefix().is_none() {
            if stream.read_buf(incoming.room()).await? == 0 {
                return Ok(None);
            }
        }
        Ok(incoming.prefix())
    };
    let prefix = match timeout(FIRST_TIMEOUT, prefix).await {
        Ok(Ok(Some(prefix))) => prefix,
        Ok(Ok(None)) => return End::Closed,
        Ok(Err(error)) => return End::broken("reading", &error),
        Err(_) => return End::Because(format!("it sent nothing for {FIRST_TIMEOUT:?}")),
    };
    match Word::find(prefix) {
        Some(word) => tell(context, stream, word).await,
        None => serve(context, stream, address, incoming, stage).await,
    }
}

/// Answers a four-letter word.
async fn tell(context: &Arc<Context>, mut stream: TcpStream, word: Word) -> End {
    let answer = words::answer(context, word).await;
    let said = async {
        stream.write_all(answer.as_bytes()).await?;
        stream.shutdown().await?;
        // Closing with unread input, such as a trailing newline, could discard the response.
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    match timeout(GOODBYE, said).await {
        Ok(Err(error)) => End::broken("writing", &error),
        _ => End::Closed,
    }
}

/// Serves a client.
async fn serve(
    context: &Arc<Context>,
    mut stream: TcpStream,
    address: SocketAddr,
    incoming: Incoming,
    stage: watch::Receiver<Stage>,
) -> End {
    let id = ClientId(context.replica.number());
    let client = Arc::new(Client::new(id, address, context.traffic.clone()));
    if context.replica.tell(Job::Client(client.clone(), address.ip())).await.is_err() {
        return End::Closed;
    }
    let entry = context.gate.know(client.clone());
    let (reader, mut writer) = stream.split();
    let writing = async {
        loop {
            match client.outbox.write(&mut writer).await {
                // A replica that has stopped closes the outbox, which ends this loop.
                Ok(true) => _ = context.replica.tell(Job::Drained).await,
                Ok(false) => {}
                Err(end) => return end,
            }
            client.written();
        }
    };
    let end = tokio::select! {
        end = read(context, &client, reader, incoming, stage) => end,
        end = writing => match end {
            WriteEnd::Closed => End::Closed,
            WriteEnd::Stalled => End::Because("it is not reading its responses".to_owned()),
            WriteEnd::Broken(error) => End::broken("writing", &error),
        },
    };
    // If the server cut the connection, that is the reason, whichever half noticed first.
    let end = client.cut_for().map_or(end, |reason| End::Because(reason.to_owned()));
    drop(entry);
    // If the replica has stopped, it does not need to know.
    let _ = context.replica.tell(Job::Input(Input::ClientClosed { client: id })).await;
    if end == End::Closed {
        // Shut down cleanly so that the last response arrives. A reset would overtake it.
        let _ = stream.shutdown().await;
    }
    end
}

/// Reads frames until the connection has to end.
async fn read(
    context: &Arc<Context>,
    client: &Client,
    mut reader: ReadHalf<'_>,
    mut incoming: Incoming,
    mut stage: watch::Receiver<Stage>,
) -> End {
    loop {
        loop {
            let frame = match incoming.next_frame() {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(length) => return End::Because(too_long(length, context.config.replica.frame_bytes_max)),
            };
            client.ask(frame.len()).await;
            if context.replica.tell(Job::Frame(client.id, frame)).await.is_err() {
                return End::Closed;
            }
        }
        let filled = tokio::select! {
            biased;
            _ = stage.wait_for(|stage| *stage != Stage::Serving) => None,
            filled = fill(&mut reader, &mut incoming) => Some(filled),
        };
        // Pending requests are still answered. The writing half ends the connection.
        let Some(filled) = filled else { return pending().await };
        match filled {
            Ok(0) => return End::Closed,
            Ok(_) => {}
            Err(error) => return End::broken("reading", &error),
        }
    }
}

/// Reads the available data. Buffer space is allocated only once there is some.
async fn fill(reader: &mut ReadHalf<'_>, incoming: &mut Incoming) -> io::Result<usize> {
    loop {
        reader.readable().await?;
        let filled = reader.try_read_buf(incoming.room());
        incoming.let_go();
        match filled {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            filled => return filled,
        }
    }
}

/// Uses ZooKeeper's wording, which people search for.
fn too_long(length: i32, max: usize) -> String {
    format!(
        "Len error. A message with advertised length of {length} is either a malformed message or too large to process \
         (length is greater than jute.maxbuffer={max})"
    )
}
