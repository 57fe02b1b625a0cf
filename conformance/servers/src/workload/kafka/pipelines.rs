//! Pipelines writes to overlapping sets of partitions. They have no sequence numbers, so only their connection keeps them in order.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use highwater_conformance_history::kafka::ALL;
use highwater_conformance_history::operation::Node;

use super::client::Client;
use super::producers::{Batch, send};
use super::topics::{Partition, Policy};
use crate::workload::Requirement;

const KEEPS_ORDER: Requirement =
    ("clients/producer/3", "that a leader appends a connection's batches in the order of its requests");

/// Kafka waits for one request after the other.
const TIMEOUT_MS: i32 = 300;

/// The first request has all the partitions, and each later one some. The history has the outcomes.
pub(super) async fn write(client: &mut Client, node: Node, partitions: &[Partition], requests: usize) {
    let mut in_flight = Vec::new();
    for number in 0..requests {
        // An unclean election may use offsets again.
        let chosen =
            partitions.iter().filter(|it| it.policy != Policy::Unclean && (number == 0 || client.rng.bool()));
        let batches =
            Vec::from_iter(Vec::from_iter(chosen).into_iter().map(|it| Batch::draw(client, it, None)));
        if !batches.is_empty() {
            let Ok(sent) = send(client, node, &batches, ALL, TIMEOUT_MS).await else { break };
            in_flight.push((batches, sent));
        }
    }
    // If a request has a response, its connection has outlasted it. So no later one can have overtaken it on another.
    let mut last = BTreeMap::new();
    for (batches, sent) in in_flight {
        for (Batch { partition, .. }, result) in batches.into_iter().zip(sent.offsets().await) {
            let name = format!("{}-{}", partition.topic, partition.index);
            if let Ok(Some(offset)) = result
                && let Some(earlier) = last.insert(name.clone(), offset).filter(|earlier| *earlier > offset)
                && !client.shared.has_reordered.swap(true, Relaxed)
            {
                let found = format!(
                    "n{node} stored a batch from the client {} at offset {earlier} of {name}, and one that was pipelined behind it at {offset}",
                    client.name
                );
                client.shared.context.statuses.violate(KEEPS_ORDER, found);
            }
        }
    }
}
