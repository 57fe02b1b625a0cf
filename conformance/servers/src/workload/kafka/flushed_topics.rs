//! Topics that flush their records, so that a power loss of all nodes must leave them.

use std::path::Path;

use highwater_conformance_history::kafka::Op;
use highwater_wire::ErrorCode;

use super::admin;
use super::client::{Client, Failure, at_any_node};
use super::lookups::range;
use super::topics::{NewTopic, Partition, Policy, create_topic};
use super::whole_logs::read_all;
use crate::workload::disk::is_log;
use crate::workload::{Nemesis, Requirement, Stop};

pub(super) const TOPIC: &str = "flushed";

/// As one batch, the records of so many fill more than a block, also if they are compressed.
pub(super) const LARGE_BATCH: usize = 500;

pub(super) fn is_own_log(path: &Path) -> bool {
    is_log(path) && path.parent().is_some_and(|folder| folder.to_string_lossy().contains(TOPIC))
}

/// Creates a topic with one partition on all brokers. [`is_own_log`] knows its files.
pub(super) async fn create(
    client: &mut Client,
    suffix: &str,
    config: &[(&str, &str)],
) -> Result<Partition, Failure> {
    let context = &client.shared.context;
    let (name, replicas) = (format!("{}{TOPIC}{suffix}", context.prefix), context.nodes().len());
    let config = config.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    let topic = NewTopic { name, incarnation: 0, partitions: 1, replicas, config };
    let id = at_any_node(client, async |client, node| create_topic(client, node, &topic).await).await?;
    Ok(Partition::new(&topic.name, 0, id, 0, Policy::Nothing))
}

pub(super) async fn require_records(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    requirement: Requirement,
    partition: &Partition,
    acknowledged: i64,
) -> Result<(), Stop> {
    let end = async || {
        partition.newest(client).ok_or("no node lists its topic")?;
        match range(client, partition).await.map_err(|failure| failure.to_string())? {
            (_, end) if end < acknowledged => {
                Err(format!("it has {end} of {acknowledged} acknowledged records"))
            }
            _ => {
                let (node, epoch) = partition.known_leader(client).map_err(|failure| failure.to_string())?;
                read_all(client, node, partition, epoch).await.map_err(|failure| failure.to_string())
            }
        }
    };
    nemesis.require(requirement, &format!("{partition} after a power loss of all nodes"), end).await
}

pub(super) async fn delete(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    partition: &Partition,
) -> Result<(), Stop> {
    let delete = async || {
        let node = client.any_node();
        match admin::delete_topic(client, node, partition).await {
            Ok(())
            | Err(Failure::Code(ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) => {
                Ok(())
            }
            Err(failure) if failure.is_unsupported() => Ok(()),
            Err(failure) => Err(failure.to_string()),
        }
    };
    nemesis.until(&format!("the deletion of {}", partition.topic), delete).await
}
