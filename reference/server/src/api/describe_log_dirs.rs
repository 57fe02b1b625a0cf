//! DescribeLogDirs: the log directories and the sizes of their replicas (KIP-113, KIP-827).

use std::collections::HashSet;
use std::path::Path;

use highwater_log::directory_name;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_node::message::{LogId, TopicPartition};
use highwater_wire::messages::describe_log_dirs::response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use highwater_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

use super::{Call, Handled};

/// An unknown value.
const UNKNOWN: i64 = -1;

/// A replica: topic, partition index, size in bytes, and how far its log end lags its high watermark.
type Held = (String, i32, i64, i64);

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
    let mut held = call.context.node.look(move |node| held(node, wanted.as_ref())).await?;
    let config = &call.context.config;
    let mut results = Vec::new();
    for directory in config.directories().skip(1) {
        let here =
            held.extract_if(.., |(topic, index, ..)| directory.join(directory_name(topic, *index)).is_dir());
        results.push(describe(directory, here.collect()));
    }
    if !held.is_empty() || config.partition_directories().any(|directory| directory == config.log_directory) {
        results.insert(0, describe(&config.log_directory, held));
    }
    Ok(DescribeLogDirsResponse { results, ..Default::default() })
}

fn held(node: &Node<RealDisk>, wanted: Option<&HashSet<(String, i32)>>) -> Vec<Held> {
    let held = node.replicas().filter_map(|replica| {
        let LogId::Partition(TopicPartition { topic, partition }) = replica.id else { return None };
        let name = node.image().topic(topic)?.name.clone();
        let lag = (replica.high_watermark.unwrap_or(0) - replica.log.end()).max(0);
        let size = node.log_size(replica.id).and_then(|size| i64::try_from(size).ok()).unwrap_or(UNKNOWN);
        Some((name, partition, size, lag))
    });
    let is_wanted =
        |(name, index, ..): &Held| wanted.is_none_or(|wanted| wanted.contains(&(name.clone(), *index)));
    let mut held: Vec<Held> = held.filter(is_wanted).collect();
    held.sort_unstable();
    held
}

fn describe(directory: &Path, held: Vec<Held>) -> DescribeLogDirsResult {
    let partition = |&(_, partition_index, partition_size, offset_lag): &Held| DescribeLogDirsPartition {
        partition_index,
        partition_size,
        offset_lag,
        is_future_key: false,
    };
    let topics = held.chunk_by(|one, next| one.0 == next.0).map(|run| DescribeLogDirsTopic {
        name: run[0].0.as_str().into(),
        partitions: run.iter().map(partition).collect(),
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
        log_dir: directory.display().to_string().into(),
        topics: topics.collect(),
        total_bytes,
        usable_bytes,
        ..Default::default()
    }
}
