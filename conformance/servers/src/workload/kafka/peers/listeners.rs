//! Listens in place of dead voters, and hands over the quorum's requests to them.

use std::error::Error;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::{fmt, io};

use bytes::Bytes;
use highwater_conformance_history::operation::Node;
use highwater_net::{TcpListener, TcpStream};
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, ApiHeaderError};
use highwater_wire::messages::fetch::response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use highwater_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BeginQuorumEpochRequest, BeginQuorumEpochResponse,
    EndQuorumEpochRequest, EndQuorumEpochResponse, FetchRequest, FetchResponse, FetchSnapshotRequest,
    FetchSnapshotResponse, UpdateRaftVoterRequest, VoteRequest, VoteResponse, begin_quorum_epoch,
    end_quorum_epoch, fetch_snapshot, vote,
};
use highwater_wire::{ApiKey, EncodeError, ErrorCode, Message, Uuid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::Cluster;
use super::messages::{LogEnd, Replica, Reply};
use crate::probe::METADATA_LOG;
use crate::wire::METADATA_TOPIC;
use crate::workload::kafka::client::Sendable;
use crate::workload::transcript::{self, TranscriptWriter};

/// Far more than any request of the quorum, and than the connections of one node to another.
const FRAME_MAX: u32 = 1 << 16;
const CONNECTIONS_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Body {
    Vote {
        pre_vote: bool,
        log: LogEnd,
    },
    Begin,
    End {
        successors: Vec<i32>,
    },
    /// The high watermark is `i64::MAX` if the request has none.
    Fetch {
        log: LogEnd,
        high_watermark: i64,
    },
    FetchSnapshot {
        snapshot: LogEnd,
        position: i64,
    },
}

impl fmt::Display for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vote { pre_vote, log: (epoch, offset) } => {
                let kind = if *pre_vote { "pre-vote" } else { "vote" };
                write!(f, "a request for a {kind} with a log up to offset {offset} of epoch {epoch}")
            }
            Self::Begin => f.write_str("BeginQuorumEpoch"),
            Self::End { successors } => write!(f, "EndQuorumEpoch with the successors {successors:?}"),
            Self::Fetch { log: (epoch, offset), .. } => {
                write!(f, "a fetch from offset {offset} of epoch {epoch}")
            }
            Self::FetchSnapshot { snapshot: (epoch, offset), position } => {
                write!(f, "a fetch from byte {position} of the snapshot at offset {offset} of epoch {epoch}")
            }
        }
    }
}

/// It holds up its connection until it has a response. Dropping it sends its `fallback`, or else closes the connection.
pub(super) struct Request {
    /// The voter's id.
    pub(super) to: i32,
    pub(super) epoch: i32,
    pub(super) body: Body,
    pub(super) fallback: Option<Reply>,
    response: Option<oneshot::Sender<Reply>>,
}

impl Request {
    pub(super) fn respond(mut self, reply: Reply) {
        self.fallback = Some(reply);
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        if let Some((response, reply)) = self.response.take().zip(self.fallback.take()) {
            // The connection only ends with the listeners.
            _ = response.send(reply);
        }
    }
}

/// A request, or why a connection has ended.
pub(super) type Received = Result<Request, String>;

/// How often the node has asked for another voter set.
#[derive(Default)]
pub(super) struct VoterRequests {
    /// UpdateRaftVoter, which is accepted.
    pub(super) updates: AtomicUsize,
    /// AddRaftVoter and RemoveRaftVoter, which get no response.
    pub(super) changes: AtomicUsize,
}

pub(super) struct Listeners {
    pub(super) voter_requests: Arc<VoterRequests>,
    /// The first request that lacks a replica's id, directory id or endpoints.
    pub(super) misnamed: Arc<OnceLock<String>>,
    pub(super) received: mpsc::Receiver<Received>,
    _tasks: JoinSet<()>,
}

impl Listeners {
    /// Takes each voter's id and transcript with a host and a port. `versions` are the node's own.
    pub(super) fn bind(
        cluster: &Cluster,
        ports: &[(i32, TranscriptWriter, (String, u16))],
        mut versions: ApiVersionsResponse,
    ) -> io::Result<Self> {
        versions.api_keys.retain_mut(|api| {
            let highest = ApiKey::of_key(api.api_key).map_or(-1, |known| *known.versions().end());
            api.max_version = api.max_version.min(highest);
            api.min_version <= api.max_version
        });
        let ((requests, received), mut tasks) = (mpsc::channel(CONNECTIONS_MAX), JoinSet::new());
        let voter_requests = Arc::new(VoterRequests::default());
        let misnamed = Arc::new(OnceLock::new());
        for (id, transcript, (host, port)) in ports {
            let voter = Voter {
                id: *id,
                directory: cluster
                    .followers
                    .iter()
                    .find(|it| it.id == *id)
                    .map_or(Uuid::ZERO, |it| it.directory),
                node: cluster.node,
                sender: cluster.leader,
                is_dynamic: !cluster.voters.is_empty(),
                misnamed: misnamed.clone(),
                transcript: transcript.clone(),
                versions: versions.clone(),
                requests: requests.clone(),
                voter_requests: voter_requests.clone(),
            };
            tasks.spawn(voter.listen(TcpListener::bind(host, *port, 16)?));
        }
        Ok(Self { voter_requests, misnamed, received, _tasks: tasks })
    }
}

#[derive(Clone)]
struct Voter {
    id: i32,
    directory: Uuid,
    /// The one that sends it requests.
    node: Node,
    sender: Replica,
    is_dynamic: bool,
    misnamed: Arc<OnceLock<String>>,
    transcript: TranscriptWriter,
    versions: ApiVersionsResponse,
    requests: mpsc::Sender<Received>,
    voter_requests: Arc<VoterRequests>,
}

type Failure = Box<dyn Error + Send + Sync>;

impl Voter {
    async fn listen(self, mut listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            while connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            let (stream, voter) = (listener.accept("controller").await.0, self.clone());
            connections.spawn(async move {
                // A node may close its connections at any time.
                if let Some(error) = voter.serve(stream).await.err().filter(|it| !it.is::<io::Error>()) {
                    _ = voter.requests.send(Err(error.to_string())).await;
                }
            });
        }
    }

    /// Serves one request at a time, as Kafka does. One that is not for the quorum ends the connection.
    async fn serve(&self, mut stream: TcpStream) -> Result<(), Failure> {
        stream.set_nodelay(true)?;
        loop {
            let length = stream.read_u32().await?;
            if length > FRAME_MAX {
                return Err(format!("a frame of {length} bytes").into());
            }
            let mut frame = vec![0; length as usize];
            stream.read_exact(&mut frame).await?;
            let Some(response) = self.respond(frame.into()).await? else { return Ok(()) };
            stream.write_all(&response.to_bytes()).await?;
        }
    }

    async fn respond(&self, frame: Bytes) -> Result<Option<Frame>, Failure> {
        let (header, bytes) = match ApiHeader::decode(frame) {
            Err(ApiHeaderError::UnknownVersion { api: ApiKey::ApiVersions, correlation, .. }) => {
                let refusal = ApiVersionsResponse {
                    error_code: ErrorCode::UNSUPPORTED_VERSION.0,
                    ..self.versions.clone()
                };
                return Ok(Some(Frame::response::<ApiVersionsRequest>(&refusal, 0, correlation)?));
            }
            decoded => decoded?,
        };
        Ok(Some(match header.api {
            ApiKey::ApiVersions => {
                Frame::response::<ApiVersionsRequest>(&self.versions, header.version, header.correlation)?
            }
            ApiKey::UpdateRaftVoter => {
                self.voter_requests.updates.fetch_add(1, Ordering::Relaxed);
                self.note_request(&header, None);
                self.framed::<UpdateRaftVoterRequest>(&header, Default::default())?
            }
            ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter => {
                self.voter_requests.changes.fetch_add(1, Ordering::Relaxed);
                self.note_request(&header, None);
                return Ok(None);
            }
            _ => {
                let Some((epoch, body)) = self.decode(&header, bytes.clone())? else { return Ok(None) };
                // A voter that only shares this address never votes.
                if header.api == ApiKey::Vote
                    && ![-1, self.id].contains(&VoteRequest::decode(header.version, bytes)?.voter_id)
                {
                    return Ok(Some(self.encode(&header, &body, Reply::new(0, epoch, -1))?));
                }
                let (response, reply) = oneshot::channel();
                let request = Request {
                    to: self.id,
                    epoch,
                    body: body.clone(),
                    fallback: None,
                    response: Some(response),
                };
                self.requests.send(Ok(request)).await?;
                let Ok(reply) = reply.await else { return Ok(None) };
                self.encode(&header, &body, reply)?
            }
        }))
    }

    fn note_request(&self, header: &ApiHeader, body: Option<Box<dyn transcript::Body>>) {
        self.transcript.received(self.node, format!("{} v{}", header.api.name(), header.version), body);
    }

    fn expect(&self, header: &ApiHeader, holds: bool, lacking: &str) {
        if !holds {
            self.misnamed.get_or_init(|| format!("sent {} without {lacking}", header.api.name()));
        }
    }

    /// `directory` is `None` if the request has no such field.
    fn expect_sender(&self, header: &ApiHeader, id: i32, directory: Option<Uuid>) {
        self.expect(header, id == self.sender.id, "its own id");
        let is_own = directory.is_none_or(|it| it == self.sender.directory);
        self.expect(header, is_own || !self.is_dynamic, "its own directory id");
    }

    /// A voter with a new disk can only abstain if it is told which disk is meant. Another voter may share this address.
    fn expect_receiver(&self, header: &ApiHeader, id: i32, directory: Uuid) {
        let is_named = id >= 0 && (id != self.id || directory == self.directory);
        self.expect(header, is_named || !self.is_dynamic, "the voter's id and directory id");
    }

    /// The epoch and the body of a request to the quorum.
    fn decode(&self, header: &ApiHeader, bytes: Bytes) -> Result<Option<(i32, Body)>, Failure> {
        macro_rules! partition {
            ($request:ty) => {{
                let request = <$request>::decode(header.version, bytes)?;
                self.note_request(header, Some(Box::new(request.clone())));
                let first = request.topics.iter().flat_map(|it| &it.partitions).next().cloned();
                (request, first.ok_or("a request without a partition")?)
            }};
        }
        Ok(Some(match header.api {
            ApiKey::Vote => {
                let (request, it) = partition!(VoteRequest);
                self.expect_sender(header, it.replica_id, Some(it.replica_directory_id));
                self.expect_receiver(header, request.voter_id, it.voter_directory_id);
                (
                    it.replica_epoch,
                    Body::Vote { pre_vote: it.pre_vote, log: (it.last_offset_epoch, it.last_offset) },
                )
            }
            ApiKey::BeginQuorumEpoch => {
                let (request, it) = partition!(BeginQuorumEpochRequest);
                self.expect_sender(header, it.leader_id, None);
                self.expect_receiver(header, request.voter_id, it.voter_directory_id);
                // The voter's set may lack the leader.
                self.expect(
                    header,
                    !request.leader_endpoints.is_empty() || !self.is_dynamic,
                    "its endpoints",
                );
                (it.leader_epoch, Body::Begin)
            }
            ApiKey::EndQuorumEpoch => {
                let (_, it) = partition!(EndQuorumEpochRequest);
                self.expect_sender(header, it.leader_id, None);
                let candidates = it.preferred_candidates.iter().map(|it| it.candidate_id);
                (
                    it.leader_epoch,
                    Body::End { successors: candidates.chain(it.preferred_successors).collect() },
                )
            }
            ApiKey::Fetch => {
                let (request, it) = partition!(FetchRequest);
                let id = request.replica_state.replica_id.max(request.replica_id);
                self.expect_sender(header, id, Some(it.replica_directory_id));
                let log = (it.last_fetched_epoch, it.fetch_offset);
                (it.current_leader_epoch, Body::Fetch { log, high_watermark: it.high_watermark })
            }
            ApiKey::FetchSnapshot => {
                let (request, it) = partition!(FetchSnapshotRequest);
                self.expect_sender(header, request.replica_id, Some(it.replica_directory_id));
                let snapshot = (it.snapshot_id.epoch, it.snapshot_id.end_offset);
                (it.current_leader_epoch, Body::FetchSnapshot { snapshot, position: it.position })
            }
            _ => return Ok(None),
        }))
    }

    fn encode(&self, header: &ApiHeader, body: &Body, reply: Reply) -> Result<Frame, EncodeError> {
        let (error_code, leader_epoch, leader_id) =
            (reply.code, reply.epoch.unwrap_or(-1), reply.leader.unwrap_or(-1));
        macro_rules! response {
            ($response:ident in $api:ident $(, $field:ident: $value:expr)?) => {{
                use $api::response::{PartitionData, TopicData};
                let part = PartitionData { partition_index: 0, error_code, leader_id, leader_epoch, $($field: $value)? };
                $response { topics: vec![TopicData { topic_name: METADATA_LOG, partitions: vec![part] }], ..Default::default() }
            }};
        }
        match *body {
            Body::Vote { .. } => self.framed::<VoteRequest>(
                header,
                response!(VoteResponse in vote, vote_granted: reply.is_granted),
            ),
            Body::Begin => self.framed::<BeginQuorumEpochRequest>(
                header,
                response!(BeginQuorumEpochResponse in begin_quorum_epoch),
            ),
            Body::End { .. } => self.framed::<EndQuorumEpochRequest>(
                header,
                response!(EndQuorumEpochResponse in end_quorum_epoch),
            ),
            Body::Fetch { .. } => {
                let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
                let records = Some(reply.fetched.records.unwrap_or_default());
                let partitions = vec![PartitionData { error_code, current_leader, records, ..reply.fetched }];
                let responses = vec![FetchableTopicResponse {
                    topic: METADATA_LOG,
                    topic_id: METADATA_TOPIC,
                    partitions,
                }];
                self.framed::<FetchRequest>(header, FetchResponse { responses, ..Default::default() })
            }
            Body::FetchSnapshot { snapshot: (epoch, end_offset), position } => {
                use fetch_snapshot::response::{
                    LeaderIdAndEpoch, PartitionSnapshot, SnapshotId, TopicSnapshot,
                };
                let partitions = vec![PartitionSnapshot {
                    index: 0,
                    error_code,
                    snapshot_id: SnapshotId { end_offset, epoch },
                    size: reply.snapshot_bytes,
                    position,
                    unaligned_records: reply.fetched.records.unwrap_or_default(),
                    current_leader: LeaderIdAndEpoch { leader_id, leader_epoch },
                }];
                let topics = vec![TopicSnapshot { name: METADATA_LOG, partitions }];
                self.framed::<FetchSnapshotRequest>(
                    header,
                    FetchSnapshotResponse { topics, ..Default::default() },
                )
            }
        }
    }

    fn framed<R: Sendable>(&self, header: &ApiHeader, response: R::Response) -> Result<Frame, EncodeError> {
        let frame = Frame::response::<R>(&response, header.version, header.correlation)?;
        self.transcript.sent(self.node, format!("{} response", header.api.name()), Some(Box::new(response)));
        Ok(frame)
    }
}
