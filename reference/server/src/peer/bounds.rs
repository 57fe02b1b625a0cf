//! Finds out where a Kafka leader's log starts and ends, after it has refused a fetch as out of range.
//!
//! Our leaders say that in the refusal. Kafka's do not, and expect their followers to ask with ListOffsets.
//! The offsets are added to the refusal here, so the node sees the same from both.

use highwater_core::partition::{PartitionError, PartitionFetched};
use highwater_core::{EpochEnd, NO_EPOCH, NodeId, Offset};
use highwater_node::message::{ReplicaFetched, TopicPartition};
use highwater_security::Stream;
use highwater_wire::Str;
use highwater_wire::messages::ListOffsetsRequest;
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};

use super::{Shared, ask};

/// Every Kafka release with topic ids has this version.
const VERSION: i16 = 6;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// A partition as its follower knows it.
struct Followed {
    id: TopicPartition,
    topic: Str,
    leader_epoch: i32,
    end: Offset,
}

fn lacks_bounds(answer: &PartitionFetched) -> bool {
    answer.error == Some(PartitionError::OffsetOutOfRange) && answer.log_start < 0
}

/// Whether a response needs [`complete`].
pub(super) fn are_missing(fetched: &ReplicaFetched) -> bool {
    fetched.answers.iter().any(|(_, answer, _)| lacks_bounds(answer))
}

/// Adds the leader's offsets to its refusals. A partition for which it gives none is left as it is, and the
/// node fetches it again after a backoff.
pub(super) async fn complete(
    shared: &Shared,
    leader: NodeId,
    stream: &mut Stream,
    fetched: &mut ReplicaFetched,
) -> Result<(), String> {
    let refused = fetched.answers.iter().filter(|(_, answer, _)| lacks_bounds(answer));
    let ids: Vec<TopicPartition> = refused.map(|(id, ..)| *id).collect();
    let followed = shared.node.look(move |node| {
        let followed = |id: TopicPartition| {
            let replica = node.replica(id).filter(|replica| replica.leader == Some(leader))?;
            let topic = node.image().topic(id.topic)?.name.as_str().into();
            Some(Followed { id, topic, leader_epoch: replica.epoch, end: replica.log.end() })
        };
        ids.into_iter().filter_map(followed).collect::<Vec<_>>()
    });
    let followed = followed.await.map_err(|stopped| stopped.to_string())?;
    let ends = list(shared, stream, &followed, LATEST).await?;
    let starts = list(shared, stream, &followed, EARLIEST).await?;
    let mut refusals = fetched.answers.iter_mut();
    for ((followed, start), end) in followed.iter().zip(starts).zip(ends) {
        if let (Some((_, answer, _)), Some(start), Some(end)) =
            (refusals.find(|(id, ..)| *id == followed.id), start, end)
        {
            answer.log_start = start;
            answer.diverging = (end < followed.end).then_some(EpochEnd { epoch: NO_EPOCH, end });
        }
    }
    Ok(())
}

/// Asks for one offset of each partition. The leader answers only in the follower's leader epoch, and the
/// node drops a refusal from another epoch.
async fn list(
    shared: &Shared,
    stream: &mut Stream,
    followed: &[Followed],
    timestamp: i64,
) -> Result<Vec<Option<Offset>>, String> {
    let mut request = ListOffsetsRequest { replica_id: shared.sender_info.node.0, ..Default::default() };
    for Followed { id, topic, leader_epoch, .. } in followed {
        let partition = ListOffsetsPartition {
            partition_index: id.partition,
            current_leader_epoch: *leader_epoch,
            timestamp,
        };
        request.topics.push(ListOffsetsTopic { name: topic.clone(), partitions: vec![partition] });
    }
    let response = ask(stream, &request, VERSION, &shared.sender_info.quorum.name).await?;
    let mut found = std::collections::HashMap::new();
    for topic in &response.topics {
        let listed = topic.partitions.iter().filter(|listed| listed.error_code == 0 && listed.offset >= 0);
        found.extend(listed.map(|listed| ((&topic.name, listed.partition_index), listed.offset)));
    }
    Ok(followed
        .iter()
        .map(|followed| found.get(&(&followed.topic, followed.id.partition)).copied())
        .collect())
}
