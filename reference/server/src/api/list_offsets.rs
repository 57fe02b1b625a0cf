//! ListOffsets: offsets by time, and log start and end offsets (KIP-79, KIP-320, KIP-734, KIP-1005).

use std::collections::HashSet;

use highwater_core::partition::PartitionError;
use highwater_node::message::{
    ClientRequest, ClientResponse, ListOffsets, OffsetAt, OffsetQuery, OffsetReader, TopicPartition,
};
use highwater_wire::messages::list_offsets::request::ListOffsetsPartition;
use highwater_wire::messages::list_offsets::response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use highwater_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::fetch::isolation_level;
use super::{Call, Handled, ResponseAction, WRONG_TYPE};

/// The replica ids of clients, and of tools that may query any replica.
const CLIENT: i32 = -1;
const DEBUG: i32 = -2;

/// The special negative timestamps, with the first version that allows them.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: (i64, i16) = (-3, 7);
const EARLIEST_LOCAL: (i64, i16) = (-4, 8);
const LATEST_TIERED: (i64, i16) = (-5, 9);
const EARLIEST_PENDING_UPLOAD: (i64, i16) = (-6, 11);

/// The first version whose clients know OFFSET_NOT_AVAILABLE.
const NOT_AVAILABLE_SINCE: i16 = 5;

/// The query for a partition.
enum Lookup {
    /// The node looks it up.
    Node(OffsetAt),
    /// There is no such offset, since nothing is stored remotely.
    Nothing,
    /// The query is rejected.
    Refused(ErrorCode),
}

impl Lookup {
    /// The query for the node. Even if there is no offset to find, the node checks partition, leader and
    /// epoch.
    fn query(&self) -> Option<OffsetAt> {
        match self {
            Self::Node(at) => Some(*at),
            Self::Nothing => Some(OffsetAt::Earliest),
            Self::Refused(_) => None,
        }
    }
}

/// Answers ListOffsets.
pub(super) async fn respond(call: Call<'_>, request: ListOffsetsRequest) -> Handled<ListOffsetsResponse> {
    let names: Vec<&Str> = request.topics.iter().map(|topic| &topic.name).collect();
    let ids = call.context.state.topics.ids(&call.context.node, &names).await?;
    let mut seen = HashSet::new();
    let named = request.topics.iter();
    let named =
        named.flat_map(|topic| topic.partitions.iter().map(|each| (&topic.name, each.partition_index)));
    let repeated: HashSet<_> = named.filter(|key| !seen.insert(*key)).collect();
    let (mut queries, mut parts) = (Vec::new(), Vec::new());
    for (topic, id) in request.topics.iter().zip(ids) {
        let denial = call.access.topic(&topic.name).err();
        for partition in &topic.partitions {
            let is_repeated = repeated.contains(&(&topic.name, partition.partition_index));
            let requested = offset_query(call.header.version, partition, id, is_repeated);
            let requested = denial.map_or(requested, Lookup::Refused);
            if let Some(at) = requested.query() {
                let leader_epoch = partition.current_leader_epoch;
                let partition = TopicPartition { topic: id, partition: partition.partition_index };
                queries.push(OffsetQuery { partition, leader_epoch, at });
            }
            parts.push(requested);
        }
    }
    let reader = match request.replica_id {
        CLIENT => OffsetReader::Client,
        DEBUG => OffsetReader::Debug,
        _ => OffsetReader::Replica,
    };
    let requested = ClientRequest::ListOffsets(ListOffsets { reader, partitions: queries });
    let pending =
        call.context.node.submit_with(requested, isolation_level(request.isolation_level).into()).await?;
    let ClientResponse::ListOffsets(found) = pending.await? else {
        return Err(ResponseAction::Close(WRONG_TYPE.to_owned()));
    };
    let (mut found, mut parts) = (found.into_iter().map(|(_, found)| found), parts.into_iter());
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let mut answer = ListOffsetsPartitionResponse {
                partition_index: partition.partition_index,
                ..Default::default()
            };
            match parts.next() {
                Some(requested @ (Lookup::Node(_) | Lookup::Nothing)) => match found.next() {
                    Some(Ok(Some(found))) if matches!(requested, Lookup::Node(_)) => {
                        answer.timestamp = found.timestamp;
                        answer.offset = found.offset;
                        answer.leader_epoch = found.leader_epoch;
                    }
                    Some(Ok(_)) => {}
                    Some(Err(error)) => answer.error_code = error_code(call, &topic.name, error).0,
                    None => answer.error_code = ErrorCode::UNKNOWN_SERVER_ERROR.0,
                },
                Some(Lookup::Refused(error)) => answer.error_code = error.0,
                None => {}
            }
            answer
        });
        ListOffsetsTopicResponse { name: topic.name.clone(), partitions: partitions.collect() }
    });
    Ok(ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
}

fn offset_query(version: i16, partition: &ListOffsetsPartition, topic: Uuid, is_repeated: bool) -> Lookup {
    if is_repeated {
        return Lookup::Refused(ErrorCode::INVALID_REQUEST);
    }
    let named = [MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD];
    let timestamp = partition.timestamp;
    if timestamp < EARLIEST && !named.iter().any(|&(named, since)| timestamp == named && version >= since) {
        return Lookup::Refused(ErrorCode::UNSUPPORTED_VERSION);
    }
    if topic == Uuid::ZERO {
        return Lookup::Refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    match timestamp {
        LATEST => Lookup::Node(OffsetAt::Latest),
        EARLIEST => Lookup::Node(OffsetAt::Earliest),
        timestamp if timestamp == EARLIEST_LOCAL.0 => Lookup::Node(OffsetAt::Earliest),
        timestamp if timestamp == MAX_TIMESTAMP.0 => Lookup::Node(OffsetAt::MaxTimestamp),
        timestamp if timestamp == LATEST_TIERED.0 || timestamp == EARLIEST_PENDING_UPLOAD.0 => {
            Lookup::Nothing
        }
        timestamp => Lookup::Node(OffsetAt::Timestamp(timestamp)),
    }
}

fn error_code(call: Call<'_>, name: &Str, error: PartitionError) -> ErrorCode {
    match error {
        PartitionError::OffsetNotAvailable if call.header.version < NOT_AVAILABLE_SINCE => {
            ErrorCode::LEADER_NOT_AVAILABLE
        }
        error => call.context.state.topics.error(name, error),
    }
}
