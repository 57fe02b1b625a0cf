//! Makes the coordinators' topics need all their replicas during the faults of some clusters. The loss of any node then makes a
//! coordinator's writes fail while it stays the coordinator, so it must take back what they changed.

use std::sync::atomic::Ordering::Relaxed;

use highwater_conformance_history::kafka::Op;

use super::Kafka;
use super::admin::set_configs;
use super::client::{Failure, at_any_node};
use super::topics::MIN_ISR;
use super::view::{INTERNAL_TOPICS, OFFSETS_TOPIC};
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Stop};

/// The history has only the workload's own topics, so it lacks this change.
async fn set_minimum(kafka: &Kafka, topic: &str, replicas: usize) -> Result<(), Failure> {
    let config = [(MIN_ISR, replicas.to_string())];
    at_any_node(&mut kafka.client("admin"), async |client, node| {
        set_configs(client, node, topic.into(), &config).await
    })
    .await
}

fn replicas(kafka: &Kafka, topic: &str) -> usize {
    lock(&kafka.shared.view).newest(topic, 0).map_or(0, |view| view.replicas.len())
}

pub(super) async fn begin(kafka: &Kafka) {
    if replicas(kafka, OFFSETS_TOPIC) < 2 || !kafka.shared.context.has_strict_coordinators {
        return;
    }
    for topic in INTERNAL_TOPICS.into_iter().filter(|topic| replicas(kafka, topic) > 1) {
        let result = set_minimum(kafka, topic, replicas(kafka, topic)).await;
        kafka.shared.has_strict_offsets.fetch_or(!result.as_ref().is_err_and(Failure::is_definite), Relaxed);
        if let Err(failure) = result {
            kafka.client("admin").leave_out(&format!("{MIN_ISR} for {topic}"), &failure);
        }
    }
}

pub(super) async fn end(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !kafka.shared.has_strict_offsets.swap(false, Relaxed) {
        return Ok(());
    }
    for topic in INTERNAL_TOPICS.into_iter().filter(|topic| replicas(kafka, topic) > 1) {
        let lower = async || set_minimum(kafka, topic, 1).await.map_err(|failure| failure.to_string());
        nemesis.until(&format!("a lower {MIN_ISR} of {topic}"), lower).await?;
    }
    Ok(())
}
