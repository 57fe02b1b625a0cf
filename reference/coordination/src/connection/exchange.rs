//! One connection of a client, from its first byte to its last.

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

/// How long a connection may take to say what it is.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long somebody who was told something may take to hang up.
const GOODBYE: Duration = Duration::from_secs(1);

/// Why a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// Its client closed it, or the server did in good order.
    Closed,
    /// It broke, or was closed for what came.
    Because(String),
}

impl End {
    /// That a client is gone is no news.
    fn broken(doing: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe => {
                Self::Closed
            }
            _ => Self::Because(format!("{doing}: {error}")),
        }
    }
}

/// Serves a connection to its end.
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
        // Were it closed with something unread, such as the end of the line, the answer might be lost.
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
    // Whatever showed first, that is why.
    let end = client.cut_for().map_or(end, |reason| End::Because(reason.to_owned()));
    drop(entry);
    // If the replica has stopped, there is nobody to be told.
    let _ = context.replica.tell(Job::Input(Input::ClientClosed { client: id })).await;
    if end == End::Closed {
        // What was said last is to arrive: a reset would overtake it.
        let _ = stream.shutdown().await;
    }
    end
}

/// Reads frames, until there is a reason to stop.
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
        // What was asked is answered still: the half that writes ends the connection.
        let Some(filled) = filled else { return pending().await };
        match filled {
            Ok(0) => return End::Closed,
            Ok(_) => {}
            Err(error) => return End::broken("reading", &error),
        }
    }
}

/// Reads what there is. Room is made once there is something.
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

/// In ZooKeeper's words, which people look for.
fn too_long(length: i32, max: usize) -> String {
    format!(
        "Len error. A message with advertised length of {length} is either a malformed message or too large to process \
         (length is greater than jute.maxbuffer={max})"
    )
}
