//! Produce: appends records (KIP-98, KIP-110, KIP-890, KIP-951).
//!
//! # Invariants
//! - Each partition of a request gets one response, in request order.
//! - A connection's next request is not read until this one's transaction is verified, so its batches keep their order.
//! - With acks=0, the connection is closed if anything was not appended, so that the producer looks up the
//!   leader again.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::batch::{BatchHeader, Codec};
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::producer::{AppendOrigin, VerificationGuard};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_node::message::{ClientResponse, Produce, Produced, Refusal, TopicPartition};
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::produce::request::TopicProduceData;
use highwater_wire::messages::produce::response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use highwater_wire::messages::{ProduceRequest, ProduceResponse};
use highwater_wire::{ErrorCode, Str, Uuid};
use tokio::time::Instant;

use super::topics::Denials;
use super::verification::{Operation, verify};
use super::{Call, Context, Later, RequestOutcome, ResponseAction, answered, decode, ready};
use super::{WRONG_TYPE, cluster};
use crate::authorizer::DENIED;
use crate::metrics::Metrics;
use crate::quotas::{PRODUCER_BYTE_RATE, Quota};
use crate::runtime::{Pending, Stopped};

/// The first version that identifies topics by id.
const IDS_SINCE: i16 = 13;
/// The first version that allows zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;
/// The first version whose errors include the current leader (KIP-951).
const LEADERS_SINCE: i16 = 10;
/// The first version whose clients know TRANSACTION_ABORTABLE. Later ones add partitions to the transaction (KIP-890).
const ABORTABLE_SINCE: i16 = 11;

/// The result of checking a partition before it is sent to the node.
type Checked = Result<Bytes, (ErrorCode, &'static str)>;

/// A transactional id, with its producer id and epoch.
type Transaction = (Str, (i64, i16));

/// A request in flight in the node.
struct Open {
    context: Arc<Context>,
    header: ApiHeader,
    listener: Arc<str>,
    acks: Acks,
    throttle_time_ms: i32,
    topics: Vec<OpenTopic>,
}

struct OpenTopic {
    name: Str,
    id: Uuid,
    partitions: Vec<(i32, Outcome)>,
}

/// The outcome for a partition.
enum Outcome {
    /// Sent to the node, which responds in request order.
    Submitted(Sent),
    /// Rejected without asking the node.
    Refused(ErrorCode, &'static str),
}

/// The amount produced to a partition, for the metrics.
#[derive(Clone, Copy)]
struct Sent {
    records: u64,
    bytes: u64,
}

impl Sent {
    /// Measures a batch. An invalid one counts as no records.
    fn of(batch: &Bytes) -> Self {
        let records = BatchHeader::parse(batch).map_or(0, |header| header.count);
        Self { records: u64::try_from(records).unwrap_or(0), bytes: batch.len() as u64 }
    }

    fn count(self, metrics: &Metrics) {
        metrics.messages_in.inc_by(self.records);
        metrics.bytes_in.inc_by(self.bytes);
    }
}

/// Hands the batches to the node.
pub(super) async fn begin(call: Call<'_>, body: Bytes) -> Result<ResponseAction, ResponseAction> {
    let Call { context, client, header, .. } = call;
    let quota = Quota::wait(call, PRODUCER_BYTE_RATE).await?;
    let throttle_time_ms = quota.map_or(0, |quota| quota.record(body.len(), Instant::now()));
    let request: ProduceRequest = decode(header, body)?;
    let transaction = match transaction(&request) {
        Ok(transaction) => transaction,
        Err((error, message)) => return refuse(header, &request, error, message),
    };
    if let Some((id, _)) = &transaction
        && let Err(error) = call.access.transactional_id(id)
    {
        return refuse(header, &request, error, DENIED);
    }
    let acks = match request.acks {
        0 => Acks::None,
        1 => Acks::Leader,
        -1 => Acks::All,
        _ => return refuse(header, &request, ErrorCode::INVALID_REQUIRED_ACKS, "acks must be 0, 1 or -1"),
    };
    let ids = topic_ids(context, header.version, &request.topic_data).await?;
    let by_ids = header.version >= IDS_SINCE;
    let denials =
        Denials::of(call, by_ids, &request.topic_data, |topic| (&topic.name, topic.topic_id)).await?;
    let ids = denials.hide(ids);
    let catalog = context.node.catalog();
    let mut requested = Vec::new();
    let topics = request.topic_data.into_iter().zip(ids).enumerate().map(|(place, (topic, id))| {
        let partitions = topic.partition_data.into_iter().map(|partition| {
            let outcome = match check(header.version, id, partition.records) {
                _ if denials.get(place) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                    Outcome::Refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED, DENIED)
                }
                Ok(_) if catalog.is_internal(id, partition.index) => Outcome::Refused(
                    ErrorCode::INVALID_TOPIC_EXCEPTION,
                    "clients cannot write to an internal topic",
                ),
                Ok(records) => {
                    let sent = Sent::of(&records);
                    requested.push((TopicPartition { topic: id, partition: partition.index }, records));
                    Outcome::Submitted(sent)
                }
                Err((error, message)) => Outcome::Refused(error, message),
            };
            (partition.index, outcome)
        });
        let partitions = partitions.collect();
        OpenTopic {
            name: topic.name,
            id: if header.version >= IDS_SINCE { topic.topic_id } else { id },
            partitions,
        }
    });
    let mut topics: Vec<OpenTopic> = topics.collect();
    let guard = match transaction {
        Some(it) => {
            Box::pin(drop_unverified(context, header.version, it, &mut topics, &mut requested)).await?
        }
        None => VerificationGuard::default(),
    };
    let timeout_ms = request.timeout_ms.max(0).unsigned_abs();
    let produce = Produce { acks, timeout_ms, partitions: requested };
    let pending = context.node.append(None, produce, AppendOrigin::Client(guard)).await?;
    let (context, listener) = (context.clone(), client.listener.clone());
    let open = Open { context, header: header.clone(), listener, acks, throttle_time_ms, topics };
    let later: Later = Box::pin(open.answer(pending));
    Ok(ResponseAction::Later(later))
}

/// The header of a transactional batch.
fn transactional(records: &Bytes) -> Option<BatchHeader> {
    BatchHeader::parse(records).ok().filter(BatchHeader::is_transactional)
}

/// The transaction that a request writes in, if any.
fn transaction(request: &ProduceRequest) -> Result<Option<Transaction>, (ErrorCode, &'static str)> {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let batches = partitions.filter_map(|partition| transactional(partition.records.as_ref()?));
    let mut producers = batches.map(|batch| (batch.producer_id, batch.producer_epoch));
    let Some(producer) = producers.next() else { return Ok(None) };
    let Some(transactional_id) = request.transactional_id.clone() else {
        return Err((
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            "a transactional batch needs a transactional id",
        ));
    };
    if producers.any(|other| other != producer) {
        return Err((
            ErrorCode::INVALID_PRODUCER_ID_MAPPING,
            "found transactional batches of several producers, expected one",
        ));
    }
    Ok(Some((transactional_id, producer)))
}

/// Verifies the transactional batches among `requested`, and refuses those that fail. Returns the guard for the others.
async fn drop_unverified(
    context: &Arc<Context>,
    version: i16,
    (transactional_id, producer): Transaction,
    topics: &mut [OpenTopic],
    requested: &mut Vec<(TopicPartition, Bytes)>,
) -> Result<VerificationGuard, Stopped> {
    let operation = match version {
        ..ABORTABLE_SINCE => Operation::Verify,
        ABORTABLE_SINCE => Operation::VerifyAbortable,
        _ => Operation::Add,
    };
    let partitions = requested
        .iter()
        .filter_map(|(id, records)| Some((*id, transactional(records)?.base_sequence)))
        .collect();
    let (guard, failed) = verify(context, &transactional_id, producer, operation, partitions).await?;
    requested.retain(|(id, _)| !failed.contains_key(id));
    for topic in topics {
        for (partition, outcome) in &mut topic.partitions {
            if let Some(error) = failed.get(&TopicPartition { topic: topic.id, partition: *partition }) {
                *outcome = unverified(*error, version);
            }
        }
    }
    Ok(guard)
}

/// Translates the coordinator's errors that a producer would not retry into one that it does.
fn unverified(error: ErrorCode, version: i16) -> Outcome {
    const UNABLE: &str = "could not verify that the partition is part of the transaction";
    match error {
        ErrorCode::INVALID_TXN_STATE | ErrorCode::TRANSACTION_ABORTABLE => {
            Outcome::Refused(error, "the partition was not added to the transaction")
        }
        ErrorCode::INVALID_PRODUCER_EPOCH => {
            Outcome::Refused(error, "the producer's epoch is not the current one")
        }
        ErrorCode::CONCURRENT_TRANSACTIONS if version > ABORTABLE_SINCE => Outcome::Refused(error, UNABLE),
        ErrorCode::CONCURRENT_TRANSACTIONS
        | ErrorCode::NETWORK_EXCEPTION
        // The coordinator has not heard of another of the request's topics yet.
        | ErrorCode::OPERATION_NOT_ATTEMPTED
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NOT_COORDINATOR => Outcome::Refused(ErrorCode::NOT_ENOUGH_REPLICAS, UNABLE),
        ErrorCode::UNKNOWN_TOPIC_ID if version < IDS_SINCE => {
            Outcome::Refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, UNABLE)
        }
        error => Outcome::Refused(error, UNABLE),
    }
}

async fn topic_ids(
    context: &Context,
    version: i16,
    topics: &[TopicProduceData],
) -> Result<Vec<Uuid>, ResponseAction> {
    if version >= IDS_SINCE {
        return Ok(topics.iter().map(|topic| topic.topic_id).collect());
    }
    let names: Vec<&Str> = topics.iter().map(|topic| &topic.name).collect();
    Ok(context.state.topics.ids(&context.node, &names).await?)
}

/// Runs the checks that do not need the node. The node validates the records' contents.
fn check(version: i16, topic: Uuid, records: Option<Bytes>) -> Checked {
    if topic == Uuid::ZERO {
        let unknown = if version >= IDS_SINCE {
            ErrorCode::UNKNOWN_TOPIC_ID
        } else {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        };
        return Err((unknown, "there is no such topic"));
    }
    let Some(records) = records.filter(|records| !records.is_empty()) else {
        return Err((ErrorCode::INVALID_RECORD, "found no records, expected one batch"));
    };
    let is_zstd = || BatchHeader::parse(&records).is_ok_and(|header| header.codec() == Codec::Zstd);
    if version < ZSTD_SINCE && is_zstd() {
        return Err((ErrorCode::UNSUPPORTED_COMPRESSION_TYPE, "zstd needs version 7 of Produce"));
    }
    Ok(records)
}

/// Rejects a whole request.
fn refuse(
    header: &ApiHeader,
    request: &ProduceRequest,
    error: ErrorCode,
    message: &'static str,
) -> Result<ResponseAction, ResponseAction> {
    if request.acks == 0 {
        return Err(ResponseAction::Close(format!("rejected a producer with acks=0: {message}")));
    }
    let topics = request.topic_data.iter().map(|topic| TopicProduceResponse {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partition_responses: topic
            .partition_data
            .iter()
            .map(|partition| refused(partition.index, error, Some(message)))
            .collect(),
    });
    let response = ProduceResponse { responses: topics.collect(), ..Default::default() };
    ready::<ProduceRequest>(header, &response)
}

fn refused(index: i32, error: ErrorCode, message: Option<&str>) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: error.0,
        base_offset: -1,
        error_message: message.map(Into::into),
        ..Default::default()
    }
}

impl Open {
    async fn answer(self, pending: Pending) -> RequestOutcome {
        let results = match pending.await {
            Ok(ClientResponse::Produce(results)) => results,
            Ok(_) => return RequestOutcome::Close(WRONG_TYPE.to_owned()),
            Err(stopped) => return stopped.into(),
        };
        if self.acks == Acks::None {
            return self.silence(&results);
        }
        let mut results = results.into_iter().map(|(_, result)| result);
        let (mut responses, mut moved) = (Vec::with_capacity(self.topics.len()), Vec::new());
        for topic in &self.topics {
            let mut partition_responses = Vec::with_capacity(topic.partitions.len());
            for (index, outcome) in &topic.partitions {
                let response = match outcome {
                    Outcome::Refused(error, message) => refused(*index, *error, Some(message)),
                    Outcome::Submitted(sent) => match results.next() {
                        Some(Ok(produced)) => {
                            sent.count(&self.context.metrics);
                            appended(*index, produced)
                        }
                        Some(Err(refusal)) => self.refused(topic, *index, refusal),
                        None => refused(*index, ErrorCode::UNKNOWN_SERVER_ERROR, None),
                    },
                };
                if response.error_code != 0 {
                    self.context.metrics.failed_produces.inc();
                }
                if response.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0 {
                    moved.push(TopicPartition { topic: topic.id, partition: *index });
                }
                partition_responses.push(response);
            }
            let (name, topic_id) = (topic.name.clone(), topic.id);
            responses.push(TopicProduceResponse { name, topic_id, partition_responses });
        }
        let mut response =
            ProduceResponse { responses, throttle_time_ms: self.throttle_time_ms, ..Default::default() };
        if self.header.version >= LEADERS_SINCE && !moved.is_empty() {
            let listener = self.listener.clone();
            match self.context.node.look(move |node| leaders(node, &listener, &moved)).await {
                Ok(leaders) => name_leaders(&mut response, leaders),
                Err(stopped) => return stopped.into(),
            }
        }
        answered::<ProduceRequest>(&self.header, &response)
    }

    /// The outcome for a producer with acks=0.
    fn silence(&self, results: &[(TopicPartition, Result<Produced, Refusal>)]) -> RequestOutcome {
        let refused =
            self.topics.iter().flat_map(|topic| &topic.partitions).find_map(|(_, outcome)| match outcome {
                Outcome::Refused(error, message) => Some(format!("{error}: {message}")),
                Outcome::Submitted(_) => None,
            });
        let failed = results.iter().find_map(|(_, result)| result.as_ref().err());
        let failed = failed.map(|refusal| {
            let error = ErrorCode(refusal.error as i16);
            refusal.message.as_ref().map_or(error.to_string(), |message| format!("{error}: {message}"))
        });
        match refused.or(failed) {
            Some(reason) => {
                RequestOutcome::Close(format!("rejected records from a producer with acks=0: {reason}"))
            }
            None => RequestOutcome::Silent,
        }
    }

    fn refused(&self, topic: &OpenTopic, index: i32, refusal: Refusal) -> PartitionProduceResponse {
        let mut error = ErrorCode(refusal.error as i16);
        if refusal.error == PartitionError::UnknownTopicId && self.header.version < IDS_SINCE {
            self.context.state.topics.forget(&topic.name);
            error = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        }
        refused(index, error, refusal.message.as_deref())
    }
}

fn appended(index: i32, produced: Produced) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        base_offset: produced.base,
        log_append_time_ms: produced.log_append_time,
        log_start_offset: produced.log_start,
        ..Default::default()
    }
}

/// A partition's leader and its address.
type Leader = (TopicPartition, LeaderIdAndEpoch, Option<NodeEndpoint>);

fn leaders(node: &Node<RealDisk>, listener: &str, partitions: &[TopicPartition]) -> Vec<Leader> {
    let image = node.image();
    let leader = |id: &TopicPartition| {
        let state = image.partition(id.topic, id.partition)?;
        let leader = LeaderIdAndEpoch {
            leader_id: state.leader.map_or(-1, |leader| leader.0),
            leader_epoch: state.leader_epoch,
        };
        let address = state.leader.and_then(|leader| cluster::address(image, leader, listener));
        let endpoint = address.map(|address| NodeEndpoint {
            node_id: address.id,
            host: address.host,
            port: address.port,
            rack: address.rack,
        });
        Some((*id, leader, endpoint))
    };
    partitions.iter().filter_map(leader).collect()
}

fn name_leaders(response: &mut ProduceResponse, leaders: Vec<Leader>) {
    let mut endpoints: BTreeMap<i32, NodeEndpoint> = BTreeMap::new();
    let mut by_partition = HashMap::with_capacity(leaders.len());
    for (id, leader, endpoint) in leaders {
        endpoints.extend(endpoint.map(|endpoint| (endpoint.node_id, endpoint)));
        by_partition.insert(id, leader);
    }
    for topic in &mut response.responses {
        for partition in &mut topic.partition_responses {
            let id = TopicPartition { topic: topic.topic_id, partition: partition.index };
            if partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0
                && let Some(leader) = by_partition.get(&id)
            {
                partition.current_leader = leader.clone();
            }
        }
    }
    response.node_endpoints = endpoints.into_values().collect();
}
