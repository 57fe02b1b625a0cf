//! DescribeLogDirs: the log directories and the sizes of their replicas (KIP-113, KIP-827).

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use highwater_log::directory_name;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_node::message::{LogId, TopicPartition};
use highwater_wire::messages::describe_log_dirs::response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use highwater_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

use super::{Call, Handled};
use crate::moves::{Moves, Progress};

/// An unknown value.
const UNKNOWN: i64 = -1;

/// A replica or its future log.
struct Held {
    directory: PathBuf,
    topic: String,
    partition: DescribeLogDirsPartition,
}

/// What clients call a log directory: its absolute path, without a slash at the end.
pub(super) fn name_of(directory: &Path) -> String {
    let absolute = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    absolute.components().collect::<PathBuf>().display().to_string()
}

/// Answers DescribeLogDirs.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeLogDirsRequest,
) -> Handled<DescribeLogDirsResponse> {
    let wanted: Option<HashSet<(String, i32)>> = request.topics.map(|topics| {
        let partitions = topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.to_string(), *index)));
        partitions.collect()
    });
    let futures = call.context.moves.as_ref().map(Moves::progress).unwrap_or_default();
    let mut held = call.context.node.look(move |node| held(node, wanted.as_ref(), &futures)).await?;
    let config = &call.context.config;
    let mut results = Vec::new();
    for directory in config.directories().skip(1) {
        let here = held.extract_if(.., |held| held.directory == directory);
        results.push(describe(directory, here.collect()));
    }
    if !held.is_empty() || config.partition_directories().any(|directory| directory == config.log_directory) {
        results.insert(0, describe(&config.log_directory, held));
    }
    Ok(DescribeLogDirsResponse { results, ..Default::default() })
}

fn held(
    node: &Node<RealDisk>,
    wanted: Option<&HashSet<(String, i32)>>,
    futures: &BTreeMap<TopicPartition, Progress>,
) -> Vec<Held> {
    let mut held = Vec::new();
    for replica in node.replicas() {
        let LogId::Partition(id) = replica.id else { continue };
        let Some(topic) = node.image().topic(id.topic).map(|topic| &topic.name) else { continue };
        if wanted.is_some_and(|wanted| !wanted.contains(&(topic.clone(), id.partition))) {
            continue;
        }
        let mut add = |directory: &Path, size: Option<u64>, lag: i64, is_future_key| {
            let partition = DescribeLogDirsPartition {
                partition_index: id.partition,
                partition_size: size.and_then(|size| i64::try_from(size).ok()).unwrap_or(UNKNOWN),
                offset_lag: lag.max(0),
                is_future_key,
            };
            held.push(Held { directory: directory.to_owned(), topic: topic.clone(), partition });
        };
        let (disk, log) = (node.disk(), replica.log);
        let directory = disk.directory_of(&directory_name(topic, id.partition)).unwrap_or(disk.path());
        add(directory, node.log_size(replica.id), replica.high_watermark.unwrap_or(0) - log.end(), false);
        if let Some(future) = futures.get(&id).filter(|future| future.directory != directory) {
            add(&future.directory, Some(future.size), log.end() - future.end.unwrap_or(log.start()), true);
        }
    }
    // The partitions of a topic are in order already.
    held.sort_by(|one, other| one.topic.cmp(&other.topic));
    held
}

fn describe(directory: &Path, held: Vec<Held>) -> DescribeLogDirsResult {
    let topics = held.chunk_by(|one, next| one.topic == next.topic).map(|run| DescribeLogDirsTopic {
        name: run[0].topic.as_str().into(),
        partitions: run.iter().map(|held| held.partition.clone()).collect(),
    });
    let (total_bytes, usable_bytes) = match rustix::fs::statvfs(directory) {
        Ok(volume) => {
            let bytes =
                |blocks: u64| i64::try_from(blocks.saturating_mul(volume.f_frsize)).unwrap_or(i64::MAX);
            (bytes(volume.f_blocks), bytes(volume.f_bavail))
        }
        Err(_) => (UNKNOWN, UNKNOWN),
    };
    DescribeLogDirsResult {
        log_dir: name_of(directory).into(),
        topics: topics.collect(),
        total_bytes,
        usable_bytes,
        ..Default::default()
    }
}
