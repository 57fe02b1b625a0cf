//! One client's connections, and what an error says about the outcome of a request.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use highwater_client::connection::PendingResponse;
use highwater_client::{ClientError, Connection, ConnectionConfig};
use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::{Node, Outcome};
use highwater_wire::messages::CreateTopicsResponse;
use highwater_wire::{ApiRequest, ErrorCode, Uuid};

use super::response_partitions::Partitions;
use super::responses::{Checked, Exchange, SAME_PARTITIONS};
use super::{Shared, errors};
use crate::compat::AllVersions;
use crate::workload::recorder::Pending;
use crate::workload::transcript::{Body, TranscriptWriter, error_name};

/// The timeout for connecting, and for a request that waits for nothing.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);

/// No response to these clients is nearly as large.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// The errors that a broker returns only before it has changed anything. After any other, a write may still take effect.
const REFUSALS: &[ErrorCode] = &[
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::UNKNOWN_PRODUCER_ID,
    ErrorCode::INVALID_RECORD,
    ErrorCode::MESSAGE_TOO_LARGE,
    ErrorCode::RECORD_LIST_TOO_LARGE,
    ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
    ErrorCode::OFFSET_OUT_OF_RANGE,
    ErrorCode::ILLEGAL_GENERATION,
    ErrorCode::UNKNOWN_MEMBER_ID,
    ErrorCode::FENCED_INSTANCE_ID,
    ErrorCode::REBALANCE_IN_PROGRESS,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::INVALID_CONFIG,
    ErrorCode::INVALID_REPLICATION_FACTOR,
    ErrorCode::PRODUCER_FENCED,
    ErrorCode::INVALID_TXN_STATE,
    ErrorCode::INVALID_PRODUCER_ID_MAPPING,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::TRANSACTION_ABORTABLE,
    ErrorCode::TRANSACTION_COORDINATOR_FENCED,
    ErrorCode::STALE_MEMBER_EPOCH,
    ErrorCode::FENCED_MEMBER_EPOCH,
    ErrorCode::UNRELEASED_INSTANCE_ID,
];

/// Why a request did not succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    Code(ErrorCode),
    /// The broker lacks the API.
    Unsupported(&'static str),
    Unsent(String),
    NoResponse(String),
}

impl Failure {
    pub(super) fn is(&self, code: ErrorCode) -> bool {
        *self == Self::Code(code)
    }

    pub(super) fn is_unsupported(&self) -> bool {
        matches!(
            self,
            Self::Unsupported(_)
                | Self::Code(ErrorCode::UNSUPPORTED_VERSION | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT)
        )
    }

    /// Whether the request surely had no effect.
    pub(super) fn is_definite(&self) -> bool {
        match self {
            Self::Code(code) => REFUSALS.contains(code),
            Self::Unsupported(_) | Self::Unsent(_) => true,
            Self::NoResponse(_) => false,
        }
    }

    pub(super) fn missing(what: &str) -> Self {
        Self::NoResponse(format!("the response lacks the {what}"))
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Code(code) => f.write_str(&error_name(*code)),
            Self::Unsupported(api) => write!(f, "the broker has no {api}"),
            Self::Unsent(why) | Self::NoResponse(why) => f.write_str(why),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Unsupported { api, .. } => Self::Unsupported(api),
            ClientError::Unreachable { because, .. } | ClientError::Unsent { because, .. } => {
                Self::Unsent(because)
            }
            ClientError::InDoubt { because, .. } => Self::NoResponse(because),
            other => Self::NoResponse(other.to_string()),
        }
    }
}

pub(super) fn check(code: i16) -> Result<(), Failure> {
    ErrorCode(code).check().map_err(Failure::Code)
}

/// For a wait that repeats a request until it succeeds, or the broker turns out to lack the API.
pub(super) fn decided<T>(result: Result<T, Failure>) -> Result<Result<T, Failure>, String> {
    match result {
        Err(failure) if !failure.is_unsupported() => Err(failure.to_string()),
        result => Ok(result),
    }
}

/// Ends an operation with this result. `respond` fills a successful response in.
pub(super) fn record<T>(
    pending: Pending<Op>,
    result: &Result<T, Failure>,
    respond: impl FnOnce(&mut Op, &T),
) {
    match result {
        Ok(response) => pending.ok(|op| respond(op, response)),
        Err(Failure::Unsent(_) | Failure::Unsupported(_)) => pending.discard(),
        Err(failure) => {
            let outcome = if failure.is_definite() { Outcome::Failed } else { Outcome::Unknown };
            pending.end(outcome, Some(failure.to_string()), |_| {});
        }
    }
}

/// Like [`record`], for a read. One that failed shows nothing.
pub(super) fn record_read<T>(
    pending: Pending<Op>,
    result: &Result<T, Failure>,
    respond: impl FnOnce(&mut Op, &T),
) {
    if result.is_ok() { record(pending, result, respond) } else { pending.discard() }
}

/// A request that a client can send, and a script can keep with its response.
pub(super) trait Sendable: ApiRequest<Response: Clone + Body> + Body {}

impl<R: ApiRequest<Response: Clone + Body> + Body> Sendable for R {}

/// A request that is on its way.
pub(super) struct InFlight<R> {
    response: PendingResponse<AllVersions<R>>,
    on: Arc<Checked>,
    /// Those that the response must name.
    partitions: Option<Partitions>,
    version: i16,
    transcript: Option<TranscriptWriter>,
}

impl<R: Sendable> InFlight<R> {
    pub(super) async fn response(self, wait: Duration) -> Result<R::Response, Failure> {
        let (api, node) = (R::API_KEY.name(), self.on.exchange.node);
        let response = self.response.within(wait).await.inspect_err(|_| self.on.check());
        let response = response.map(|it| it.0).map_err(Failure::from);
        match (&self.transcript, &response) {
            (Some(to), Ok(it)) => to.received(node, format!("{api} response"), Some(Box::new(it.clone()))),
            (Some(to), Err(failure)) => to.received(node, format!("no response to {api}: {failure}"), None),
            (None, _) => {}
        }
        let response = response?;
        // It fails, so that no entry is taken for that of another partition.
        let difference = |asked| Partitions::of_response(&response, self.version)?.difference(asked);
        let Some(difference) = self.partitions.as_ref().and_then(difference) else { return Ok(response) };
        Err(self.on.exchange.reject(SAME_PARTITIONS, api, format!("a response to {api} that {difference}")))
    }
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) name: String,
    pub(super) shared: Arc<Shared>,
    pub(super) rng: Rng,
    /// Whether it must see only what transactions have committed. Other clients draw an isolation level for each fetch.
    pub(super) reads_committed: bool,
    /// A node that it asks only when told to.
    pub(super) avoided: Option<Node>,
    /// Whether it also sends invalid requests.
    pub(super) is_script: bool,
    /// Where a script or a played peer keeps its last requests.
    pub(super) transcript: Option<TranscriptWriter>,
    /// Whether it connects to the controller ports of nodes that are brokers too.
    is_peer: bool,
    connections: BTreeMap<Node, Arc<Checked>>,
    /// How many values it has made.
    values: u64,
}

impl Client {
    pub(super) fn new(name: &str, shared: &Arc<Shared>, rng: Rng) -> Self {
        Self {
            name: name.to_owned(),
            shared: Arc::clone(shared),
            rng,
            connections: BTreeMap::new(),
            avoided: None,
            is_script: false,
            transcript: None,
            is_peer: false,
            values: 0,
            reads_committed: false,
        }
    }

    /// The same reader, on connections of its own.
    pub(super) fn fork(&mut self) -> Self {
        Self { reads_committed: self.reads_committed, ..Self::new(&self.name, &self.shared, self.rng.fork()) }
    }

    /// A client of the nodes' controller ports.
    pub(super) fn peer(&mut self) -> Self {
        let transcript = self.transcript.clone();
        Self { is_peer: true, transcript, ..Self::new(&self.name, &self.shared, self.rng.fork()) }
    }

    /// A value that no other write has.
    pub(super) fn unique(&mut self) -> String {
        self.values += 1;
        let number = self.name.trim_start_matches(|c: char| !c.is_ascii_digit());
        format!("{}{number}.{}", &self.name[..1], self.values)
    }

    /// True once in so many times, while faults are injected.
    pub(super) fn misbehaves(&mut self, one_in: u8) -> bool {
        !self.shared.is_ending() && self.rng.u8(..one_in) == 0
    }

    /// All but the avoided one.
    pub(super) fn nodes(&self) -> Vec<Node> {
        self.shared.context.nodes().into_iter().filter(|node| Some(*node) != self.avoided).collect()
    }

    pub(super) fn any_node(&mut self) -> Node {
        self.rng.choice(self.nodes()).unwrap_or_default()
    }

    /// The node with this id in Kafka's protocol.
    pub(super) fn node_of(&self, id: i32) -> Option<Node> {
        self.shared.context.ids.iter().find(|(_, other)| **other == id).map(|(node, _)| *node)
    }

    pub(super) async fn pause(&mut self, at_most_ms: u64) {
        tokio::time::sleep(self.shared.context.pause(&mut self.rng, at_most_ms)).await;
    }

    /// Does nothing for this long, or until the faults end.
    pub(super) async fn stall(&self, time: Duration) {
        const STEPS: u32 = 20;
        for _ in 0..STEPS {
            if !self.shared.is_ending() {
                tokio::time::sleep(time / STEPS).await;
            }
        }
    }

    pub(super) fn begin(&self, node: Node, op: Op) -> Pending<Op> {
        self.shared.context.recorder.begin(&self.name, Some(node), op)
    }

    /// Updates the client's status. `what` names the request.
    pub(super) fn report<T>(&self, node: Node, what: &str, result: &Result<T, Failure>) {
        match result {
            Ok(_) => self.shared.context.statuses.succeeded(&self.name),
            Err(failure) => self.report_failure(node, what, failure),
        }
    }

    pub(super) fn report_failure(&self, node: Node, what: &str, failure: &Failure) {
        self.shared.context.statuses.failed(&self.name, format!("{what} at n{node}: {failure}"));
    }

    /// Notes that the workload does without something, because of this failure.
    pub(super) fn leave_out(&self, what: &str, failure: &Failure) {
        self.shared.context.statuses.leave_out(format!("{what} ({failure})"));
    }

    /// Whether it connects to the node's controller port.
    fn is_at_controller(&self, node: Node) -> bool {
        self.is_peer || self.shared.context.is_only_controller(node)
    }

    pub(super) async fn connect(&mut self, node: Node) -> Result<Connection, Failure> {
        Ok(self.checked(node).await?.connection.clone())
    }

    async fn checked(&mut self, node: Node) -> Result<Arc<Checked>, Failure> {
        if let Some(open) = self.connections.get(&node).filter(|it| !it.connection.is_closed()) {
            return Ok(Arc::clone(open));
        }
        self.disconnect(node);
        let context = &self.shared.context;
        let addresses = if self.is_at_controller(node) { &context.controllers } else { &context.addresses };
        let address = addresses.get(&node).ok_or_else(|| Failure::Unsent("no such node".to_owned()))?;
        let client_id = self.name.as_str().into();
        let config = ConnectionConfig {
            client_id,
            connect_timeout: TIMEOUT,
            request_timeout: TIMEOUT,
            frame_bytes_max: RESPONSE_BYTES_MAX,
        };
        let connection = Connection::open_secured(address, &config, &self.shared.context.connector).await?;
        let checked = Arc::new(Checked { connection, exchange: self.exchange(node) });
        self.connections.insert(node, Arc::clone(&checked));
        Ok(checked)
    }

    pub(super) fn exchange(&self, node: Node) -> Exchange {
        Exchange { shared: Arc::clone(&self.shared), client: self.name.clone(), node }
    }

    /// Closes a connection. Responses that are on their way are lost.
    pub(super) fn disconnect(&mut self, node: Node) {
        self.connections.remove(&node).inspect(|it| it.connection.close());
    }

    /// The newest version up to `highest` that a node supports.
    pub(super) async fn version<R: ApiRequest>(&mut self, node: Node, highest: i16) -> Result<i16, Failure> {
        Ok(self.connect(node).await?.version::<AllVersions<R>>(highest)?)
    }

    /// Sends a request without waiting for its response.
    pub(super) async fn send<R: Sendable>(
        &mut self,
        node: Node,
        request: R,
        highest: i16,
    ) -> Result<InFlight<R>, Failure> {
        let on = self.checked(node).await?;
        let version = on.connection.version::<AllVersions<R>>(highest)?;
        // Scripts and played peers also send requests that are refused as a whole, and compare the responses themselves.
        let is_checked = !self.is_script && !self.is_at_controller(node);
        let partitions = is_checked.then(|| Partitions::of_request(&request, version)).flatten();
        let (request, transcript) = (AllVersions(request), self.transcript.clone());
        let response = on.connection.submit(&request, version).await?;
        if let Some(transcript) = &transcript {
            transcript.sent(node, format!("{} v{version}", R::API_KEY.name()), Some(Box::new(request.0)));
        }
        Ok(InFlight { response, on, partitions, version, transcript })
    }

    pub(super) async fn ask<R: Sendable>(
        &mut self,
        node: Node,
        request: R,
        highest: i16,
        wait: Duration,
    ) -> Result<R::Response, Failure> {
        let response = self.send(node, request, highest).await?.response(wait).await?;
        if !self.is_at_controller(node) {
            for code in errors::errors_in(&response) {
                errors::judge(&self.shared, node, R::API_KEY, code, !self.is_script);
                if code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS {
                    self.shared.loads[&node].notify_waiters();
                }
            }
        }
        self.name_topics(&response);
        Ok(response)
    }

    /// Rules name topics, and most messages between the nodes have only their ids. No proxy sees this client's requests, and the
    /// metadata log may bypass them too.
    fn name_topics(&self, response: &dyn Any) {
        if let Some((created, messages)) =
            response.downcast_ref::<CreateTopicsResponse>().zip(self.shared.messages.as_ref())
        {
            let named = created.topics.iter().filter(|it| it.topic_id != Uuid::default());
            named.for_each(|it| messages.name_topic(it.topic_id, &it.name));
        }
    }
}

/// Tries each node until one succeeds. With ZooKeeper, only the controller changes topics.
pub(super) async fn at_any_node<T>(
    client: &mut Client,
    request: impl AsyncFn(&mut Client, Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut result = Err(Failure::Unsent("there is no node".to_owned()));
    for node in client.shared.context.nodes() {
        result = request(client, node).await;
        if result.is_ok() {
            break;
        }
    }
    result
}
