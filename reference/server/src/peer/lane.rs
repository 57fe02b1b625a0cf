//! A lane: one connection to one peer, reopened when it breaks.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_core::controller::ControllerRequest;
use highwater_core::quorum::Request;
use highwater_net::Incoming;
use highwater_node::message::{Input, PeerRequest, PeerResponse, ReplicaFetched};
use highwater_quorum::kafka::{self, Untranslatable};
use highwater_security::sasl::Session;
use highwater_security::{Connector, ReadHalf, Stream, WriteHalf};
use highwater_wire::header::correlation_of;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::versions::Versions;
use super::{Lane, Sending, Shared, bounds};
use crate::connection::Outgoing;
use crate::controllers::Address;
use crate::runtime::{NodeHandle, Stopped};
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
    let mut last_error: Option<String> = None;
    while let Some(first) = requests.recv().await {
        let (sent, out, versions) = (VecDeque::new(), Outgoing::default(), Versions::default());
        let mut connection = Connection { to, versions, sent, next: 0, out, held: None };
        let broken = match open(&shared, to, lane, &first.request).await {
            Ok((mut stream, versions)) => {
                last_error = None;
                connection.versions = versions;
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
                if last_error.as_ref() != Some(&why) {
                    tracing::info!(peer = to.0, ?lane, "no connection: {why}");
                    last_error = Some(why);
                }
            }
        }
        let held = connection.held.map(|held| held.correlation);
        for correlation in connection.sent.into_iter().map(|sent| sent.correlation).chain(held) {
            if fail(&shared, correlation).await.is_err() {
                return;
            }
        }
    }
}

async fn fail(shared: &Shared, correlation: u64) -> Result<(), Stopped> {
    shared.node.tell(Input::Failed { correlation }).await
}

/// Connects, and asks which versions the peer serves. It has as long for that as for the first request.
async fn open(
    shared: &Shared,
    to: NodeId,
    lane: Lane,
    first: &PeerRequest,
) -> Result<(Stream, Versions), String> {
    let mut stream = connect(shared, to, lane).await?;
    if lane == Lane::Quorum {
        return Ok((stream, Versions::default()));
    }
    let versions =
        timeout(shared.timeouts.with(first), Versions::of(&mut stream, &shared.sender_info.quorum.name));
    let versions = versions.await.map_err(|_| "no response in time".to_owned())??;
    Ok((stream, versions))
}

/// Connects to the peer's current address.
async fn connect(shared: &Shared, to: NodeId, lane: Lane) -> Result<Stream, String> {
    let connectors = &shared.node.connectors;
    let connector = if is_to_quorum(shared, lane) { &connectors.controllers } else { &connectors.brokers };
    connect_to(connector, address(shared, to, lane).await?, shared.connection_setup_timeout).await
}

pub(crate) async fn connect_to(
    connector: &Connector,
    (host, port): Address,
    within: Duration,
) -> Result<Stream, String> {
    match timeout(within, connector.connect(&host, port)).await {
        Ok(connected) => connected.map_err(|error| format!("connecting to {host}:{port}: {error}")),
        Err(_) => Err(format!("connecting to {host}:{port}: no response within {within:?}")),
    }
}

/// Without a quorum controllers are brokers, too.
fn is_to_quorum(shared: &Shared, lane: Lane) -> bool {
    lane != Lane::ReplicaFetch && shared.has_quorum
}

async fn address(shared: &Shared, to: NodeId, lane: Lane) -> Result<(String, u16), String> {
    if is_to_quorum(shared, lane) {
        return shared
            .node
            .controllers
            .address(to)
            .ok_or_else(|| format!("controller {} has no known address", to.0));
    }
    broker_address(&shared.node, shared.inter_broker.clone(), to).await
}

pub(super) async fn broker_address(
    node: &NodeHandle,
    listener: Option<String>,
    to: NodeId,
) -> Result<Address, String> {
    let name = listener.unwrap_or_default();
    let found = node.look(move |node| {
        let broker = node.image().brokers().get(&to)?;
        let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == name)?;
        Some((endpoint.host.clone(), endpoint.port))
    });
    let found = found.await.map_err(|stopped| stopped.to_string())?;
    found.ok_or_else(|| format!("broker {} has not registered an inter-broker listener", to.0))
}

/// The requests in flight on a connection.
struct Connection {
    to: NodeId,
    versions: Versions,
    /// In send order, which is also the order of the responses.
    sent: VecDeque<Sent>,
    next: i32,
    out: Outgoing,
    /// The next request. It waits here until the others are answered, if the SASL session has to be renewed.
    held: Option<Sending>,
}

impl Connection {
    /// Sends and receives until the connection breaks or the node stops. The latter is not an error.
    async fn talk(
        &mut self,
        shared: &Shared,
        stream: &mut Stream,
        first: Sending,
        requests: &mut mpsc::UnboundedReceiver<Sending>,
    ) -> Result<(), Broken> {
        self.held = Some(first);
        let mut incoming = Incoming::for_batches(RESPONSE_MAX);
        let mut is_flushed = true;
        loop {
            if self.held.is_some()
                && self.is_ready(shared, stream).await?
                && let Some(request) = self.held.take()
            {
                self.send(shared, request).await?;
                is_flushed = false;
            }
            let (mut reader, mut writer) = stream.split();
            let deadline = self.sent.front().map(|sent| sent.deadline);
            tokio::select! {
                biased;
                request = requests.recv(), if self.held.is_none() => match request {
                    Some(request) => self.held = Some(request),
                    // Its last requests may announce its resignation.
                    None => return self.flush(&mut writer).await,
                },
                written = write(&mut writer, &mut self.out), if !is_flushed => {
                    is_flushed = true;
                    written.map_err(|error| Broken::Because(format!("writing: {error}")))?;
                }
                read = read(&mut reader, &mut incoming) => {
                    read.map_err(|error| Broken::Because(format!("reading: {error}")))?;
                    let too_long = |length| Broken::Because(format!("a response of {length} bytes, expected 0 to {RESPONSE_MAX}"));
                    while let Some(frame) = incoming.next_frame().map_err(too_long)? {
                        self.receive(shared, frame).await?;
                    }
                }
                () = until(deadline), if deadline.is_some() => {
                    return Err(Broken::Because("no response in time".to_owned()));
                }
            }
        }
    }

    /// Whether a request may be sent. Renews the session first, if that is due and nothing is in flight.
    async fn is_ready(&self, shared: &Shared, stream: &mut Stream) -> Result<bool, Broken> {
        if !stream.session.as_ref().is_some_and(Session::is_due) {
            return Ok(true);
        }
        if self.sent.is_empty() {
            let renewed = timeout(shared.connection_setup_timeout, stream.renew())
                .await
                .unwrap_or_else(|late| Err(late.into()));
            renewed.map_err(|error| Broken::Because(format!("authenticating again: {error}")))?;
        }
        Ok(self.sent.is_empty())
    }

    async fn flush(&mut self, writer: &mut WriteHalf<'_>) -> Result<(), Broken> {
        let written = timeout(LAST_WORDS_MAX, write(writer, &mut self.out)).await;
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
            PeerRequest::Quorum(requested @ (Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_))) => {
                kafka::encode_located(
                    requested,
                    &shared.sender_info.quorum,
                    number,
                    &shared.node.controllers.own,
                )
            }
            _ => translate::encode(&request, &shared.sender_info, number),
        };
        match frame.and_then(|frame| self.versions.adapt(frame).map_err(Untranslatable)) {
            Ok(frame) => {
                self.out.push(frame.pieces);
                let deadline = Instant::now() + shared.timeouts.with(&request);
                self.sent.push_back(Sent { correlation, number, request, deadline });
            }
            Err(error) => {
                tracing::error!(peer = self.to.0, "a request to another node was not sent: {error}");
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
        let input = match decode(shared, &self.versions, &sent.request, frame) {
            Ok(mut response) => {
                if let PeerResponse::Fetch(Ok(fetched)) = &mut response
                    && bounds::are_missing(fetched)
                    && let Err(why) = self.ask_for_bounds(shared, fetched).await
                {
                    tracing::info!(peer = self.to.0, "asking where the leader's logs start: {why}");
                }
                Input::Response { correlation: sent.correlation, response }
            }
            Err(error) => {
                tracing::warn!("dropped a response from another node: {error}");
                Input::Failed { correlation: sent.correlation }
            }
        };
        Ok(shared.node.tell(input).await?)
    }

    /// Uses a connection of its own. The lane is idle meanwhile, since it has one fetch at a time.
    async fn ask_for_bounds(&self, shared: &Shared, fetched: &mut ReplicaFetched) -> Result<(), String> {
        let mut stream = connect(shared, self.to, Lane::ReplicaFetch).await?;
        let request =
            timeout(shared.timeouts.replica, bounds::complete(shared, self.to, &mut stream, fetched));
        request.await.map_err(|_| "no response in time".to_owned())?
    }
}

/// Decodes a response, and records any address it gives for the quorum leader.
fn decode(
    shared: &Shared,
    versions: &Versions,
    request: &PeerRequest,
    mut frame: Bytes,
) -> Result<PeerResponse, Untranslatable> {
    if let PeerRequest::Controller(ControllerRequest::UpdateFeatures { .. }) = request {
        frame = versions.features_updated(frame).map_err(Untranslatable)?;
    }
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

/// Cancel safe.
async fn write(writer: &mut WriteHalf<'_>, out: &mut Outgoing) -> io::Result<()> {
    writer.write_all_buf(out).await?;
    writer.flush().await
}

async fn read(reader: &mut ReadHalf<'_>, incoming: &mut Incoming) -> io::Result<()> {
    match reader.read_buf(incoming.room()).await? {
        0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the other end closed the connection")),
        _ => Ok(()),
    }
}
