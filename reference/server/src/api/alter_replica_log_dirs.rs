//! AlterReplicaLogDirs: moves replicas between this broker's log directories (KIP-113).

use std::collections::BTreeMap;
use std::path::Path;

use highwater_log::{FutureLog, directory_name};
use highwater_node::message::{LogId, TopicPartition};
use highwater_wire::messages::alter_replica_log_dirs::response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use highwater_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use highwater_wire::{ErrorCode, Str};

use super::describe_log_dirs::name_of;
use super::{Call, Context, Handled};
use crate::runtime::Stopped;

/// Answers once the moves have begun. If a partition is named twice, the last directory counts.
pub(super) async fn respond(
    call: Call<'_>,
    request: AlterReplicaLogDirsRequest,
) -> Handled<AlterReplicaLogDirsResponse> {
    let known: BTreeMap<_, _> =
        call.context.config.partition_directories().map(|path| (name_of(path), path)).collect();
    let mut wanted = BTreeMap::<Str, BTreeMap<i32, Option<&Path>>>::new();
    for directory in request.dirs {
        let path = known.get(&*directory.path).copied();
        for topic in directory.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            wanted.entry(topic.name).or_default().extend(topic.partitions.iter().map(|index| (*index, path)));
        }
    }
    let mut results = Vec::new();
    for (topic_name, directories) in wanted {
        let mut partitions = Vec::new();
        for (partition_index, directory) in directories {
            let ErrorCode(error_code) =
                alter(call.context, topic_name.clone(), partition_index, directory).await?;
            partitions.push(AlterReplicaLogDirPartitionResult { partition_index, error_code });
        }
        results.push(AlterReplicaLogDirTopicResult { topic_name, partitions });
    }
    Ok(AlterReplicaLogDirsResponse { results, ..Default::default() })
}

async fn alter(
    context: &Context,
    topic: Str,
    partition: i32,
    to: Option<&Path>,
) -> Result<ErrorCode, Stopped> {
    let name = directory_name(&topic, partition);
    if !FutureLog::can_name(&name) {
        return Ok(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let Some(to) = to else { return Ok(ErrorCode::LOG_DIR_NOT_FOUND) };
    let (folder, directory) = (name.clone(), to.to_owned());
    let found = context.node.look(move |node| {
        let image = node.image();
        let has_partition =
            |id: &_| image.topic(*id).is_some_and(|it| it.partitions.contains_key(&partition));
        let error = match image
            .topic_id(&topic)
            .filter(has_partition)
            .map(|topic| TopicPartition { topic, partition })
        {
            Some(id) if node.log_size(LogId::Partition(id)).is_some() => return Ok(id),
            Some(_) => ErrorCode::REPLICA_NOT_AVAILABLE,
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        };
        // No partition has such an index, and its folder's name could be another topic's.
        if partition >= 0 {
            node.disk().prefer_directory(&folder, &directory);
        }
        Err(error)
    });
    match (found.await?, &context.moves) {
        (Ok(id), Some(moves)) => moves.request(id, name, to.to_owned()).await,
        (Ok(_), None) => Ok(ErrorCode::NONE),
        (Err(error), _) => Ok(error),
    }
}

/// The response that gives each partition the same error.
pub(super) fn refused(
    request: AlterReplicaLogDirsRequest,
    ErrorCode(error_code): ErrorCode,
) -> AlterReplicaLogDirsResponse {
    let partition = |partition_index| AlterReplicaLogDirPartitionResult { partition_index, error_code };
    let results = request.dirs.into_iter().flat_map(|directory| directory.topics).map(|topic| {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        AlterReplicaLogDirTopicResult { topic_name: topic.name, partitions }
    });
    AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
}
