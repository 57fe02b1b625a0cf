//! Connections between a learner and its leader. The port is always open, whichever server leads, so an early
//! learner waits in the replica instead of retrying.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use highwater_core::ServerId;
use highwater_ensemble::{Input, LinkId};
use highwater_net::TcpListener;
use highwater_security::ReadHalf;
use tokio::io::AsyncReadExt;

use super::handshake::{Connection, Handshakes};
use crate::config::ServiceConfig;
use crate::outbox::{Outbox, WriteEnd};
use crate::runtime::{Handle, Job, Stopped};

/// The read size.
const READ: usize = 64 << 10;

/// Attempts to connect, and the delay between them. A ZooKeeper leader opens its port only when it starts
/// leading, and may not be ready yet.
const TRIES: u32 = 50;
const RETRY: Duration = Duration::from_millis(20);

/// Accepts followers and observers.
pub(super) async fn accept(mut listener: TcpListener, handshakes: Arc<Handshakes>, replica: Handle) {
    loop {
        let (stream, address) = listener.accept("quorum").await;
        let (handshakes, replica) = (handshakes.clone(), replica.clone());
        highwater_net::spawn(async move {
            match handshakes.accept(stream, address, |stream| std::future::ready(Ok((stream, ())))).await {
                Ok((connection, ())) => run(connection, None, &replica).await,
                Err(error) if handshakes.log.allows() => {
                    tracing::warn!(%address, "closed a learner's connection: {error}")
                }
                Err(_) => {}
            }
        });
    }
}

/// Connects to a leader, and reports the result to the replica.
pub(super) async fn dial(
    config: Arc<ServiceConfig>,
    handshakes: Arc<Handshakes>,
    to: ServerId,
    replica: Handle,
) {
    let Some(member) = config.member(to) else { return };
    let mut tries = 1;
    let connected = loop {
        match handshakes.connect(member, member.port, &[]).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused && tries < TRIES => {
                tries += 1;
                tokio::time::sleep(RETRY).await;
            }
            connected => break connected,
        }
    };
    match connected {
        Ok(connection) => run(connection, Some(to), &replica).await,
        Err(error) => {
            tracing::info!("cannot follow server {} at {}:{}: {error}", to.0, member.host, member.port);
            // If the replica has stopped, it does not need to know.
            let _ = replica.tell(Job::Input(Input::DialFailed { to })).await;
        }
    }
}

async fn run(Connection { mut stream, first }: Connection, dialled: Option<ServerId>, replica: &Handle) {
    let link = LinkId(replica.number());
    let outbox = Arc::new(Outbox::default());
    if replica.tell(Job::Link(link, outbox.clone(), dialled)).await.is_err() {
        return;
    }
    let (mut reader, mut writer) = stream.split();
    let writing = async {
        loop {
            match outbox.write(&mut writer).await {
                Ok(false) => {}
                // If the replica has stopped, the reading half ends too.
                Ok(true) => drop(replica.tell(Job::Input(Input::LinkDrained { link })).await),
                Err(end) => return end,
            }
        }
    };
    tokio::select! {
        biased;
        end = read(&mut reader, first, link, replica) => match end {
            Ok(Ok(()) | Err(Stopped)) => {}
            Err(error) => tracing::info!("a connection between servers broke: {error}"),
        },
        end = writing => match end {
            WriteEnd::Closed => {}
            WriteEnd::Stalled => tracing::warn!("closed a connection to a server that is not reading"),
            WriteEnd::Broken(error) => tracing::info!("a connection between servers broke: {error}"),
        },
    }
    let _ = replica.tell(Job::Input(Input::LinkClosed { link })).await;
}

async fn read(
    reader: &mut ReadHalf<'_>,
    first: Option<u8>,
    link: LinkId,
    replica: &Handle,
) -> io::Result<Result<(), Stopped>> {
    let mut buffer = BytesMut::from(first.as_slice());
    loop {
        poll_fn(|context| reader.poll_read_ready(context)).await?;
        buffer.reserve(READ);
        if reader.read_buf(&mut buffer).await? == 0 {
            return Ok(Ok(()));
        }
        let bytes = buffer.split().freeze();
        if replica.tell(Job::Input(Input::LinkBytes { link, bytes })).await.is_err() {
            return Ok(Err(Stopped));
        }
    }
}
