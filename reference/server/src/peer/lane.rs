//! A lane: one connection to one peer, reopened when it breaks.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use highwater_core::NodeId;
use highwater_core::quorum::Request;
use highwater_net::Incoming;
use highwater_node::message::{Input, PeerRequest, PeerResponse};
use highwater_quorum::kafka::{self, Untranslatable};
use highwater_wire::header::correlation_of;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::{Lane, Sending, Shared};
use crate::connection::Outgoing;
use crate::runtime::Stopped;
use crate::translate;

/// The maximum size of a response from another node.
const RESPONSE_MAX: usize = 1 << 30;

/// The timeout for sending a stopped node's last requests.
const LAST_WORDS_MAX: Duration = Duration::from_millis(300);

/// A request that was sent.
struct Sent {
    correlation: u64,
    /// The correlation id on this connection.
    number: i32,
    request: PeerRequest,
    deadline: Instant,
}

/// Why a connection is unusable.
enum Broken {
    /// It failed for this reason.
    Because(String),
    /// The node has stopped, so there is no one to report to.
    Stopped,
}

impl From<Stopped> for Broken {
    fn from(_: Stopped) -> Self {
        Self::Stopped
    }
}

/// Serves a lane until the node has stopped.
pub(super) async fn run(
    shared: Arc<Shared>,
    to: NodeId,
    lane: Lane,
    mut requests: mpsc::UnboundedReceiver<Sending>,
) {
    // Log each error once, until a connection succeeds again.
    let mut told: Option<String> = None;
    while let Some(first) = requests.recv().await {
        let mut connection = Connection { sent: VecDeque::new(), next: 0, out: Outgoing::default() };
        let broken = match connect(&shared, to, lane).await {
            Ok(mut stream) => {
                told = None;
                connection.talk(&shared, &mut stream, first, &mut requests).await
            }
            Err(why) => {
                // Fail the requests queued in the meantime too. The node retries on its own schedule.
                let mut next = Some(first);
                while let Some(late) = next {
                    if fail(&shared, late.correlation).await.is_err() {
                        return;
                    }
                    next = requests.try_recv().ok();
                }
                Err(Broken::Because(why))
            }
        };
        match broken {
            Ok(()) | Err(Broken::Stopped) => return,
            Err(Broken::Because(why)) => {
                if told.as_ref() != Some(&why) {
                    tracing::info!(peer = to.0, ?lane, "no connection: {why}");
                    told = Some(why);
                }
            }
        }
        for sent in connection.sent {
            if fail(&shared, sent.correlation).await.is_err() {
                return;
            }
        }
    }
}

async fn fail(shared: &Shared, correlation: u64) -> Result<(), Stopped> {
    shared.node.tell(Input::Failed { correlation }).await
}

/// Connects to the peer's current address.
async fn connect(shared: &Shared, to: NodeId, lane: Lane) -> Result<TcpStream, String> {
    let (host, port) = address(shared, to, lane).await?;
    let connecting = timeout(shared.connection_setup_timeout, TcpStream::connect((host.as_str(), port)));
    let stream = match connecting.await {
        Ok(connected) => connected.map_err(|error| format!("connecting to {host}:{port}: {error}"))?,
        Err(_) => {
            let within = shared.connection_setup_timeout;
            return Err(format!("connecting to {host}:{port}: no response within {within:?}"));
        }
    };
    stream.set_nodelay(true).map_err(|error| format!("setting TCP_NODELAY: {error}"))?;
    Ok(stream)
}

async fn address(shared: &Shared, to: NodeId, lane: Lane) -> Result<(String, u16), String> {
    // Without a quorum controllers are brokers, too.
    if lane != Lane::ReplicaFetch && shared.has_quorum {
        return shared
            .node
            .controllers
            .address(to)
            .ok_or_else(|| format!("controller {} has no known address", to.0));
    }
    let name = shared.inter_broker.clone().unwrap_or_default();
    let found = shared.node.look(move |node| {
        let broker = node.image().brokers().get(&to)?;
        let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == name)?;
        Some((endpoint.host.clone(), endpoint.port))
    });
    let found = found.await.map_err(|stopped| stopped.to_string())?;
    found.ok_or_else(|| format!("broker {} has not registered an inter-broker listener", to.0))
}

/// The requests in flight on a connection.
struct Connection {
    /// In send order, which is also the order of the responses.
    sent: VecDeque<Sent>,
    next: i32,
    out: Outgoing,
}

impl Connection {
    /// Sends and receives until the connection breaks or the node stops. The latter is not an error.
    async fn talk(
        &mut self,
        shared: &Shared,
        stream: &mut TcpStream,
        first: Sending,
        requests: &mut mpsc::UnboundedReceiver<Sending>,
    ) -> Result<(), Broken> {
        self.send(shared, first).await?;
        let (mut reader, mut writer) = stream.split();
        let mut incoming = Incoming::for_batches(RESPONSE_MAX);
        loop {
            let patience = self.sent.front().map(|sent| sent.deadline);
            tokio::select! {
                biased;
                request = requests.recv() => match request {
                    Some(request) => self.send(shared, request).await?,
                    // Its last requests may announce its resignation.
                    None => return self.flush(&mut writer).await,
                },
                written = write(&mut writer, &mut self.out), if self.out.has_remaining() => {
                    written.map_err(|error| Broken::Because(format!("writing: {error}")))?;
                }
                read = read(&mut reader, &mut incoming) => {
                    read.map_err(|error| Broken::Because(format!("reading: {error}")))?;
                    let too_long = |length| Broken::Because(format!("a response of {length} bytes, expected 0 to {RESPONSE_MAX}"));
                    while let Some(frame) = incoming.next_frame().map_err(too_long)? {
                        self.receive(shared, frame).await?;
                    }
                }
                () = until(patience), if patience.is_some() => {
                    return Err(Broken::Because("no response in time".to_owned()));
                }
            }
        }
    }

    async fn flush(&mut self, writer: &mut WriteHalf<'_>) -> Result<(), Broken> {
        let written = timeout(LAST_WORDS_MAX, writer.write_all_buf(&mut self.out)).await;
        match written {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(Broken::Because(format!("writing: {error}"))),
            Err(_) => Err(Broken::Because("timed out sending the last requests".to_owned())),
        }
    }

    async fn send(&mut self, shared: &Shared, sending: Sending) -> Result<(), Broken> {
        let Sending { correlation, request } = sending;
        let number = self.next;
        self.next = self.next.wrapping_add(1);
        let frame = match &request {
            PeerRequest::Quorum(asked @ (Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_))) => {
                kafka::encode_located(asked, &shared.speaker.quorum, number, &shared.node.controllers.own)
            }
            _ => translate::encode(&request, &shared.speaker, number),
        };
        match frame {
            Ok(frame) => {
                self.out.push(frame.pieces);
                let deadline = Instant::now() + shared.patience.with(&request);
                self.sent.push_back(Sent { correlation, number, request, deadline });
            }
            Err(error) => {
                tracing::error!("a request to another node was not sent: {error}");
                fail(shared, correlation).await?;
            }
        }
        Ok(())
    }

    /// Handles a response, which belongs to the oldest request.
    async fn receive(&mut self, shared: &Shared, frame: Bytes) -> Result<(), Broken> {
        let Some(sent) = self.sent.pop_front() else {
            return Err(Broken::Because("an unsolicited response".to_owned()));
        };
        let found = correlation_of(&frame);
        if found != Ok(sent.number) {
            fail(shared, sent.correlation).await?;
            return Err(Broken::Because("a response to a different request".to_owned()));
        }
        let input = match decode(shared, &sent.request, frame) {
            Ok(response) => Input::Response { correlation: sent.correlation, response },
            Err(error) => {
                tracing::warn!("dropped a response from another node: {error}");
                Input::Failed { correlation: sent.correlation }
            }
        };
        Ok(shared.node.tell(input).await?)
    }
}

/// Decodes a response, and records any address it gives for the quorum leader.
fn decode(shared: &Shared, request: &PeerRequest, frame: Bytes) -> Result<PeerResponse, Untranslatable> {
    let PeerRequest::Quorum(request) = request else { return translate::decode(request, frame) };
    let mut address = None;
    let (response, bytes) = kafka::decode_located(request, frame, &mut address)?;
    if let ((epoch, Some(leader)), Some((host, port))) = (response.epoch_and_leader(), address) {
        shared.node.controllers.heard(epoch, leader, (host.to_string(), port));
    }
    Ok(PeerResponse::Quorum(response, bytes))
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => tokio::time::sleep(Duration::MAX).await,
    }
}

async fn write(writer: &mut WriteHalf<'_>, out: &mut Outgoing) -> io::Result<()> {
    match writer.write_buf(out).await? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        _ => Ok(()),
    }
}

async fn read(reader: &mut ReadHalf<'_>, incoming: &mut Incoming) -> io::Result<()> {
    match reader.read_buf(incoming.room()).await? {
        0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the other end closed the connection")),
        _ => Ok(()),
    }
}
