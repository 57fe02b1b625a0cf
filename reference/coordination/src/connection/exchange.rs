//! Handles one client connection from start to finish.

use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use highwater_ensemble::{ClientId, Input};
use highwater_net::{Incoming, TcpStream};
use highwater_security::{ReadHalf, Stream, looks_like_tls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::client::{Client, SESSIONLESS_TIMEOUT};
use super::listener::{Presence, Stage};
use crate::outbox::{WriteEnd, send};
use crate::runtime::Job;
use crate::security::Transport;
use crate::server::Context;
use crate::words::{self, Word};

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
    socket: TcpStream,
    address: SocketAddr,
    transport: &Transport,
    stage: watch::Receiver<Stage>,
) -> End {
    let (mut stream, subject) = match timeout(SESSIONLESS_TIMEOUT, transport.accept(socket)).await {
        Ok(Ok(accepted)) => accepted,
        Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
            context.failed_handshakes.fetch_add(1, Relaxed);
            return End::Because(error.to_string());
        }
        Ok(Err(error)) => return End::broken("the TLS handshake", &error),
        Err(_) => return End::Because(format!("it completed no TLS handshake in {SESSIONLESS_TIMEOUT:?}")),
    };
    let client = Arc::new(Client::new(ClientId(context.replica.number()), address, context.traffic.clone()));
    client.touch();
    let entry = context.gate.know(client.clone());
    let mut incoming = Incoming::new(context.config.replica.frame_bytes_max);
    let prefix = async {
        while incoming.prefix().is_none() {
            if stream.read_buf(incoming.room()).await? == 0 {
                return Ok(None);
            }
        }
        Ok(incoming.prefix())
    };
    let prefix = match timeout(SESSIONLESS_TIMEOUT, prefix).await {
        Ok(Ok(Some(prefix))) => prefix,
        Ok(Ok(None)) => return End::Closed,
        Ok(Err(error)) => return End::broken("reading", &error),
        Err(_) => return End::Because(format!("it sent nothing for {SESSIONLESS_TIMEOUT:?}")),
    };
    match Word::find(prefix) {
        Some(word) => {
            client.ask_word();
            tell(context, stream, word, incoming, entry).await
        }
        None if looks_like_tls(prefix) => {
            End::Because("it sent TLS to a plaintext port: TLS needs secureClientPort".to_owned())
        }
        None => serve(context, stream, subject, client, entry, incoming, stage).await,
    }
}

/// Answers a four-letter word.
async fn tell(
    context: &Arc<Context>,
    mut stream: Stream,
    word: Word,
    mut incoming: Incoming,
    entry: Presence,
) -> End {
    let mut mask = None;
    if word == Word::Stmk && context.config.words.contains(word.name()) {
        let reading = async {
            while incoming.room().len() < 12 && stream.read_buf(incoming.room()).await? > 0 {}
            Ok::<_, io::Error>(incoming.room().get(4..12).and_then(|bytes| bytes.try_into().ok()))
        };
        match timeout(SESSIONLESS_TIMEOUT, reading).await {
            Ok(Ok(Some(bytes))) => mask = Some(i64::from_be_bytes(bytes)),
            Ok(Err(error)) => return End::broken("reading", &error),
            _ => return End::Because("found stmk alone, expected a mask of eight bytes after it".to_owned()),
        }
    }
    let answer = words::answer(context, word, mask).await;
    context.traffic.sent.fetch_add(1, Relaxed);
    drop(entry);
    // A long response gets as long as it takes, while the peer reads.
    for piece in answer.as_bytes().chunks(64 << 10) {
        match timeout(SESSIONLESS_TIMEOUT, send(&mut stream, piece)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return End::broken("writing", &error),
            Err(_) => return End::Because("it is not reading the response".to_owned()),
        }
    }
    let said = async {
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
    mut stream: Stream,
    subject: Option<String>,
    client: Arc<Client>,
    entry: Presence,
    incoming: Incoming,
    stage: watch::Receiver<Stage>,
) -> End {
    let id = client.id;
    if context.replica.tell(Job::Client(client.clone(), subject, context.security.sasl())).await.is_err() {
        return End::Closed;
    }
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
        biased;
        end = read(context, &client, reader, incoming, stage) => end,
        end = writing => match end {
            WriteEnd::Closed => End::Closed,
            WriteEnd::Stalled => End::Because("it is not reading its responses".to_owned()),
            WriteEnd::Broken(error) => End::broken("writing", &error),
        },
        end = unauthenticated(context, id) => end,
    };
    // If the server cut the connection, that is the reason, whichever half noticed first.
    let end = client.cut_for().map_or(end, |reason| End::Because(reason.to_owned()));
    drop(entry);
    // If the replica has stopped, it does not need to know.
    let _ = context.replica.tell(Job::Input(Input::ClientClosed { client: id })).await;
    if end == End::Closed {
        // Shut down cleanly so that the last response arrives. A reset would overtake it.
        let _ = timeout(GOODBYE, stream.shutdown()).await;
    }
    end
}

/// Completes if authentication is enforced and the client takes too long over it, whatever it sends meanwhile.
async fn unauthenticated(context: &Context, client: ClientId) -> End {
    if !context.security.authentication.enforced.is_empty() {
        let check = Box::pin(async {
            tokio::time::sleep(SESSIONLESS_TIMEOUT).await;
            context.replica.look(move |replica| replica.is_authenticated(client)).await
        });
        if check.await == Ok(false) {
            return End::Because(format!("it did not authenticate within {SESSIONLESS_TIMEOUT:?}"));
        }
    }
    pending().await
}

/// Reads frames until the connection has to end.
async fn read(
    context: &Arc<Context>,
    client: &Client,
    mut reader: ReadHalf<'_>,
    mut incoming: Incoming,
    mut stage: watch::Receiver<Stage>,
) -> End {
    let tick = context.config.replica.tick;
    // It is set anew only when it rings. The first check learns the session's timeout.
    let mut alarm = pin!(sleep_until(Instant::now() + tick.min(SESSIONLESS_TIMEOUT)));
    loop {
        loop {
            let frame = match incoming.next_frame() {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(length) => return End::Because(too_long(length, context.config.replica.frame_bytes_max)),
            };
            client.ask(&frame).await;
            if context.replica.tell(Job::Frame(client.id, frame)).await.is_err() {
                return End::Closed;
            }
        }
        let filled = tokio::select! {
            biased;
            _ = stage.wait_for(|stage| *stage != Stage::Serving) => None,
            filled = fill(&mut reader, &mut incoming) => Some(filled),
            () = alarm.as_mut() => {
                let deadline = client.deadline(tick);
                if deadline <= Instant::now() {
                    return End::Because("it has been silent for longer than its timeout".to_owned());
                }
                alarm.as_mut().reset(deadline);
                continue;
            }
        };
        // Pending requests are still answered. The writing half ends the connection.
        let Some(filled) = filled else { return pending().await };
        match filled {
            Ok(0) => return End::Closed,
            Ok(_) => client.touch(),
            Err(error) => return End::broken("reading", &error),
        }
    }
}

/// Reads the available data. Buffer space is allocated only once there is some.
async fn fill(reader: &mut ReadHalf<'_>, incoming: &mut Incoming) -> io::Result<usize> {
    poll_fn(|context| {
        std::task::ready!(reader.poll_read_ready(context))?;
        let filled = pin!(reader.read_buf(incoming.room())).poll(context);
        incoming.let_go();
        filled
    })
    .await
}

/// Uses ZooKeeper's wording, which people search for.
fn too_long(length: i32, max: usize) -> String {
    format!(
        "Len error. A message with advertised length of {length} is either a malformed message or too large to process \
         (length is greater than jute.maxbuffer={max})"
    )
}
