//! TxnOffsetCommit (KIP-98, KIP-447, KIP-890).

use highwater_core::group::{
    MetadataImage, OffsetCommit, OffsetCommitPartition, OffsetCommitTopic, Request, Transaction,
};
use highwater_node::message::TopicPartition;
use highwater_wire::messages::txn_offset_commit::response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use highwater_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use highwater_wire::{ErrorCode, Uuid};

use super::groups::{self, CommitResults, NamedTopic, ask, owned};
use super::verification::{self, Operation};
use super::{Call, Handled, ResponseAction};
use crate::runtime::{OFFSETS_TOPIC, Stopped};

/// The first version whose clients retry after COORDINATOR_LOAD_IN_PROGRESS.
const LOADING_SINCE: i16 = 2;
/// The first version with TRANSACTION_ABORTABLE.
const ABORTABLE_SINCE: i16 = 4;
/// The first version that needs no AddOffsetsToTxn.
const ADDS_SINCE: i16 = 5;

/// Verifies the transaction, and hands the offsets of existing partitions to the group's coordinator.
pub(super) async fn begin(call: Call<'_>, mut request: TxnOffsetCommitRequest) -> Handled<ResponseAction> {
    let named = request.topics.iter().map(|topic| NamedTopic {
        name: topic.name.clone(),
        id: Uuid::ZERO,
        partitions: topic.partitions.iter().map(|partition| partition.partition_index).collect(),
    });
    groups::check_budgets(call.header.api, &request.group_id, &Vec::from_iter(named))?;
    let denied = take_denied(call, &mut request);
    call.context.state.coordinators.forget_deleted_topics().await?;
    let (image, version) = (call.context.state.coordinators.image(), call.header.version);
    let commit = to_commit(&image, &request);
    let verified = if commit.topics.is_empty() {
        Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    } else {
        verify(&call, &image, &request).await?
    };
    let reply = match verified {
        Ok(transaction) => {
            Ok(ask(call.context, &request.group_id, Request::TxnOffsetCommit(commit, transaction)).await)
        }
        Err(error) => Err(error),
    };
    call.defer::<TxnOffsetCommitRequest>(async move {
        let mut results = match reply {
            Ok(reply) => CommitResults::of(reply.get().await?)?,
            Err(error) => CommitResults::all(error),
        };
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                let partition_index = partition.partition_index;
                let error = match exists(&image, &topic.name, partition_index).then(|| results.take()) {
                    Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) if version < LOADING_SINCE => {
                        ErrorCode::COORDINATOR_NOT_AVAILABLE
                    }
                    result => result.unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
                };
                TxnOffsetCommitResponsePartition { partition_index, error_code: error.0 }
            });
            TxnOffsetCommitResponseTopic { partitions: partitions.collect(), name: topic.name }
        });
        Ok(TxnOffsetCommitResponse { topics: topics.chain(denied).collect(), ..Default::default() })
    })
}

/// Removes the topics for which the client may not commit, and returns their responses.
fn take_denied(call: Call<'_>, request: &mut TxnOffsetCommitRequest) -> Vec<TxnOffsetCommitResponseTopic> {
    let whole = call
        .access
        .transactional_id(&request.transactional_id)
        .and_then(|()| call.access.group(&request.group_id));
    let mut denied = Vec::new();
    request.topics.retain(|topic| {
        let Err(error) = whole.and_then(|()| call.access.topic(&topic.name)) else { return true };
        let partitions = topic.partitions.iter().map(|it| TxnOffsetCommitResponsePartition {
            partition_index: it.partition_index,
            error_code: error.0,
        });
        denied.push(TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        });
        false
    });
    denied
}

fn exists(image: &MetadataImage, topic: &str, partition: i32) -> bool {
    image.topics().get(topic).is_some_and(|(_, count)| (0..*count).contains(&partition))
}

fn to_commit(image: &MetadataImage, request: &TxnOffsetCommitRequest) -> OffsetCommit {
    let topics = request.topics.iter().map(|topic| {
        let known = topic.partitions.iter().filter(|it| exists(image, &topic.name, it.partition_index));
        let partitions = known.map(|partition| OffsetCommitPartition {
            partition_index: partition.partition_index,
            committed_offset: partition.committed_offset,
            committed_leader_epoch: partition.committed_leader_epoch,
            committed_metadata: owned(&partition.committed_metadata),
        });
        OffsetCommitTopic {
            name: topic.name.to_string(),
            topic_id: Uuid::ZERO,
            partitions: partitions.collect(),
        }
    });
    OffsetCommit {
        group_id: request.group_id.to_string(),
        generation_id: request.generation_id,
        member_id: request.member_id.to_string(),
        group_instance_id: owned(&request.group_instance_id),
        retention_time_ms: -1,
        names_missing_group: false,
        topics: topics.filter(|topic| !topic.partitions.is_empty()).collect(),
    }
}

/// Makes sure that the group's partition of `__consumer_offsets` is in the transaction, and so gets its marker.
async fn verify(
    call: &Call<'_>,
    image: &MetadataImage,
    request: &TxnOffsetCommitRequest,
) -> Result<Result<Transaction, ErrorCode>, Stopped> {
    if request.group_id.is_empty() {
        return Ok(Err(ErrorCode::INVALID_GROUP_ID));
    }
    let partition = call.context.state.coordinators.partition(&request.group_id);
    let Some((&(topic, _), partition)) = image.topics().get(OFFSETS_TOPIC).zip(partition) else {
        return Ok(Err(ErrorCode::NOT_COORDINATOR));
    };
    let operation = match call.header.version {
        ..ABORTABLE_SINCE => Operation::Verify,
        ABORTABLE_SINCE..ADDS_SINCE => Operation::VerifyAbortable,
        ADDS_SINCE.. => Operation::Add,
    };
    let (id, epoch) = (request.producer_id, request.producer_epoch);
    let partitions = vec![(TopicPartition { topic, partition }, -1)];
    let (guard, failed) =
        verification::verify(call.context, &request.transactional_id, (id, epoch), operation, partitions)
            .await?;
    Ok(match failed.into_values().next() {
        // Only with verification turned off. No marker would ever end such a transaction.
        None if id < 0 || epoch < 0 => Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING),
        None => Ok(Transaction::new(id, epoch, guard)),
        Some(ErrorCode::NETWORK_EXCEPTION) => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        Some(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR) => {
            Err(ErrorCode::NOT_COORDINATOR)
        }
        Some(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::REQUEST_TIMED_OUT,
        ) => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        Some(error) => Err(error),
    })
}
