//! Consumer fetches (KIP-74, KIP-98, KIP-227, KIP-320, KIP-392, KIP-516, KIP-951).
//!
//! A request is resolved against its [session](session) and handed to the node, which holds it while there is
//! nothing to return. Follower and metadata quorum fetches are handled by the [nodes](crate) and do not come
//! here.

mod session;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::partition::{PartitionError, PartitionFetch};
use highwater_node::message::{
    ClientResponse, Fetch, FetchPartition, FetchReader, FetchedPartition, TopicPartition,
};
use highwater_node::{FetchTransactions, IsolationLevel};
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::fetch::response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use highwater_wire::messages::{FetchRequest, FetchResponse};
use highwater_wire::{ErrorCode, Str, Uuid};
use session::{CachedPartition, Key, NO_SESSION, Scope};
use tokio::time::Instant;

pub(crate) use session::Sessions;

use super::topics::Denials;
use super::{
    Call, Context, Handled, Later, RequestOutcome, ResponseAction, WRONG_TYPE, answered, cluster, ready,
};
use crate::connection::{Files, placeholder};
use crate::quotas::{CONSUMER_BYTE_RATE, Quota};
use crate::runtime::{Fetched, Pending, Stopped};

/// The first version that identifies topics by id.
pub(super) const IDS_SINCE: i16 = 13;
/// The first version in which consumers may read from followers (KIP-392).
const FOLLOWERS_SINCE: i16 = 11;
/// The first version whose errors include the current leader (KIP-951).
const LEADERS_SINCE: i16 = 16;
/// The replica id that lets tools read a replica's whole log. Any other negative id is a consumer, even the debugging one.
const FUTURE_REPLICA: i32 = -3;

/// The isolation level of a Fetch or ListOffsets.
pub(super) fn isolation_level(id: i8) -> IsolationLevel {
    if id == 1 { IsolationLevel::ReadCommitted } else { IsolationLevel::ReadUncommitted }
}

/// A request in flight in the node.
struct Open {
    context: Arc<Context>,
    header: ApiHeader,
    listener: Arc<str>,
    scope: Scope,
    read_committed: bool,
    /// Each with its topic id, if the topic exists.
    partitions: Vec<(Key, CachedPartition, Uuid)>,
    denials: Denials,
    quota: Option<Quota>,
    /// Above 0 if the quota was exceeded before this request, which then gets no partitions.
    throttle_time_ms: i32,
}

/// Hands a request to the node.
pub(super) async fn begin(
    call: Call<'_>,
    request: FetchRequest,
    files: Option<Files>,
) -> Handled<ResponseAction> {
    let Call { context, client, header, .. } = call;
    let quota = Quota::wait(call, CONSUMER_BYTE_RATE).await?;
    let throttle_time_ms = quota.as_ref().map_or(0, |quota| quota.record(0, Instant::now()));
    let (version, uses_ids) = (header.version, header.version >= IDS_SINCE);
    let reader = match if version >= 15 { request.replica_state.replica_id } else { request.replica_id } {
        FUTURE_REPLICA => FetchReader::Debug,
        ..0 if version < FOLLOWERS_SINCE => FetchReader::ConsumerOfLeader,
        ..0 => FetchReader::Consumer,
        id => {
            return Err(ResponseAction::Close(format!(
                "expected a consumer fetch, found a fetch from replica {id}"
            )));
        }
    };
    let session = (request.session_id, request.session_epoch);
    let sessions = &context.state.sessions;
    let fetch_context =
        sessions.begin(session, uses_ids, request.topics, request.forgotten_topics_data, Instant::now());
    let mut fetch_context = match fetch_context {
        Ok(fetch_context) => fetch_context,
        Err(error) => {
            let response = FetchResponse { error_code: error.0, ..Default::default() };
            return ready::<FetchRequest>(header, &response);
        }
    };
    if throttle_time_ms > 0 {
        fetch_context.partitions.clear();
    }
    // The session's partitions too, so that a change of the ACLs applies to a consumer that is running.
    let denials =
        Denials::of(call, uses_ids, &fetch_context.partitions, |(key, _)| (&key.name, key.topic)).await?;
    let ids = topic_ids(context, uses_ids, &fetch_context.partitions).await?;
    let ids = denials.hide(ids);
    let partitions: Vec<(Key, CachedPartition, Uuid)> =
        fetch_context.partitions.into_iter().zip(ids).map(|((key, wanted), id)| (key, wanted, id)).collect();
    let known = partitions.iter().filter(|(_, _, id)| *id != Uuid::ZERO);
    let requested: Vec<FetchPartition> =
        known.map(|(key, wanted, id)| fetch_partition(key, wanted, *id)).collect();
    // Respond at once if the request names an unknown topic.
    let waits = requested.len() == partitions.len() && throttle_time_ms == 0;
    let bytes_max = i32::try_from(context.config.topics.fetch_bytes_max).unwrap_or(i32::MAX);
    let bytes_max = quota.as_ref().map_or(bytes_max, |quota| bytes_max.min(quota.burst_bytes()));
    let max_bytes = request.max_bytes.clamp(0, bytes_max);
    let fetch = Fetch {
        reader,
        max_wait_ms: if waits { request.max_wait_ms.max(0).unsigned_abs() } else { 0 },
        min_bytes: request.min_bytes.clamp(0, max_bytes).unsigned_abs(),
        max_bytes: max_bytes.unsigned_abs(),
        partitions: requested,
    };
    let isolation = isolation_level(request.isolation_level);
    let pending = context.node.submit_fetch(fetch, isolation, files.is_some()).await?;
    let (context, listener) = (context.clone(), client.listener.clone());
    let read_committed = isolation == IsolationLevel::ReadCommitted;
    let open = Open {
        context,
        read_committed,
        header: header.clone(),
        listener,
        scope: fetch_context.scope,
        partitions,
        denials,
        quota,
        throttle_time_ms,
    };
    let later: Later = Box::pin(open.answer(pending, files));
    Ok(ResponseAction::Later(later))
}

/// The id of each partition's topic.
async fn topic_ids(
    context: &Context,
    uses_ids: bool,
    partitions: &[(Key, CachedPartition)],
) -> Result<Vec<Uuid>, Stopped> {
    if uses_ids {
        return Ok(partitions.iter().map(|(key, _)| key.topic).collect());
    }
    let mut names: Vec<&Str> = partitions.iter().map(|(key, _)| &key.name).collect();
    names.sort_unstable();
    names.dedup();
    let ids = context.state.topics.ids(&context.node, &names).await?;
    let by_name: HashMap<&Str, Uuid> = names.into_iter().zip(ids).collect();
    Ok(partitions.iter().map(|(key, _)| by_name.get(&key.name).copied().unwrap_or(Uuid::ZERO)).collect())
}

fn fetch_partition(key: &Key, wanted: &CachedPartition, topic: Uuid) -> FetchPartition {
    FetchPartition {
        partition: TopicPartition { topic, partition: key.partition },
        fetch: PartitionFetch {
            leader_epoch: wanted.leader_epoch,
            offset: wanted.offset,
            last_epoch: wanted.last_epoch,
        },
        max_bytes: wanted.max_bytes.max(0).unsigned_abs(),
    }
}

impl Open {
    async fn answer(self, pending: Pending<Fetched>, files: Option<Files>) -> RequestOutcome {
        let (mut fetched, ranges, transactions) = match pending.await {
            Ok((ClientResponse::Fetch(fetched), ranges, transactions)) => (fetched, ranges, transactions),
            Ok(_) => return RequestOutcome::Close(WRONG_TYPE.to_owned()),
            Err(stopped) => return stopped.into(),
        };
        for (index, range) in &ranges {
            // The response must keep every placeholder, in this order, and one with an error has no records.
            assert!(fetched[*index].answer.error.is_none(), "only a successful read has a file range");
            fetched[*index].records = placeholder(range);
        }
        let (header, response) = match self.respond(fetched, transactions).await {
            Ok(responded) => responded,
            Err(stopped) => return stopped.into(),
        };
        let answer = answered::<FetchRequest>(&header, &response);
        if let (Some(files), RequestOutcome::Frame(_)) = (files, &answer) {
            files.extend(ranges);
        }
        answer
    }

    async fn respond(
        self,
        fetched: Vec<FetchedPartition>,
        transactions: FetchTransactions,
    ) -> Result<(ApiHeader, FetchResponse), Stopped> {
        let version = self.header.version;
        let mut fetched = fetched.into_iter().enumerate();
        let mut transactions = transactions.into_iter().peekable();
        let mut leaders = Vec::new();
        let mut answers = Vec::with_capacity(self.partitions.len());
        let wants_session = matches!(self.scope, Scope::Full { wants_session: true });
        let mut kept = Vec::new();
        for (key, wanted, id) in self.partitions {
            let (index, answer) = if id == Uuid::ZERO { None } else { fetched.next() }.unzip();
            let mut data = match answer {
                None if self.denials.get(answers.len()) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                    refused(key.partition, ErrorCode::TOPIC_AUTHORIZATION_FAILED)
                }
                Some(answer) => data(&key, answer, version, &mut leaders),
                None if version >= IDS_SINCE => refused(key.partition, ErrorCode::UNKNOWN_TOPIC_ID),
                None => refused(key.partition, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            };
            if id != Uuid::ZERO && data.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0 {
                self.context.state.topics.forget(&key.name);
            }
            if self.read_committed
                && data.error_code == ErrorCode::NONE.0
                && data.diverging_epoch.end_offset < 0
            {
                data.aborted_transactions = Some(Vec::new());
            }
            if let Some((_, found)) = transactions.next_if(|(at, _)| Some(*at) == index) {
                data.last_stable_offset = found.last_stable_offset;
                if let Some(listed) = &mut data.aborted_transactions {
                    listed.extend(found.aborted.iter().map(|it| AbortedTransaction {
                        producer_id: it.producer_id,
                        first_offset: it.first_offset,
                    }));
                }
            }
            let bytes = data.records.as_ref().map_or(0, |records| records.len() as u64);
            self.context.metrics.bytes_out.inc_by(bytes);
            if wants_session {
                kept.push((key.clone(), wanted.with_response(&data)));
            }
            answers.push((key, data));
        }
        let sessions = &self.context.state.sessions;
        let session_id = match self.scope {
            Scope::Full { wants_session: false } => NO_SESSION,
            Scope::Full { wants_session: true } => {
                sessions.open(version >= IDS_SINCE, kept.into_iter(), Instant::now())
            }
            Scope::Incremental(id) => {
                sessions.filter(id, &mut answers);
                id
            }
        };
        let mut response = FetchResponse { session_id, responses: by_topic(answers), ..Default::default() };
        if let Some(quota) = self.quota {
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            let bytes = partitions.filter_map(|data| data.records.as_ref()).map(Bytes::len).sum();
            response.throttle_time_ms = quota.record(bytes, Instant::now()).max(self.throttle_time_ms);
        }
        if !leaders.is_empty() {
            let listener = self.listener;
            leaders.sort_unstable();
            leaders.dedup();
            let addresses = self.context.node.look(move |node| {
                let address = |leader: &_| cluster::address(node.image(), *leader, &listener);
                leaders.iter().filter_map(address).collect::<Vec<_>>()
            });
            let endpoint =
                |cluster::Address { id, host, port, rack }| NodeEndpoint { node_id: id, host, port, rack };
            response.node_endpoints = addresses.await?.into_iter().map(endpoint).collect();
        }
        Ok((self.header, response))
    }
}

/// Gives every partition of a request the same error.
pub(super) fn refuse_all(request: FetchRequest, error: ErrorCode) -> Vec<FetchableTopicResponse> {
    let topics = request.topics.into_iter().map(|topic| FetchableTopicResponse {
        topic: topic.topic,
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|it| refused(it.partition, error)).collect(),
    });
    topics.collect()
}

fn refused(partition_index: i32, error: ErrorCode) -> PartitionData {
    // Null or empty, exactly where Kafka sends each.
    let is_unknown = matches!(error, ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let is_denied =
        matches!(error, ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    PartitionData {
        partition_index,
        error_code: error.0,
        high_watermark: -1,
        aborted_transactions: (is_unknown || is_denied).then(Vec::new),
        records: Some(Bytes::new()),
        ..Default::default()
    }
}

/// Builds a partition's response. Adds its leader to `leaders` if the client should be told about it.
fn data(
    key: &Key,
    fetched: FetchedPartition,
    version: i16,
    leaders: &mut Vec<highwater_core::NodeId>,
) -> PartitionData {
    let answer = fetched.answer;
    let error = match answer.error {
        None => ErrorCode::NONE,
        Some(PartitionError::UnknownTopicId) if version < IDS_SINCE => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Some(error) => ErrorCode(error as i16),
    };
    let mut data = if error != ErrorCode::NONE {
        refused(key.partition, error)
    } else {
        PartitionData {
            partition_index: key.partition,
            high_watermark: answer.high_watermark,
            last_stable_offset: answer.high_watermark,
            log_start_offset: answer.log_start,
            aborted_transactions: None,
            records: Some(fetched.records),
            ..Default::default()
        }
    };
    if let Some(diverging) = answer.diverging {
        data.diverging_epoch = EpochEndOffset { epoch: diverging.epoch, end_offset: diverging.end };
    }
    if version >= LEADERS_SINCE
        && matches!(error, ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH)
    {
        data.current_leader = LeaderIdAndEpoch {
            leader_id: fetched.leader.map_or(-1, |leader| leader.0),
            leader_epoch: answer.leader_epoch,
        };
        leaders.extend(fetched.leader);
    }
    data
}

/// Groups consecutive partitions of the same topic.
fn by_topic(answers: Vec<(Key, PartitionData)>) -> Vec<FetchableTopicResponse> {
    let mut topics: Vec<FetchableTopicResponse> = Vec::new();
    for (key, data) in answers {
        match topics.last_mut() {
            Some(last) if last.topic_id == key.topic && last.topic == key.name => last.partitions.push(data),
            _ => topics.push(FetchableTopicResponse {
                topic: key.name,
                topic_id: key.topic,
                partitions: vec![data],
            }),
        }
    }
    topics
}
