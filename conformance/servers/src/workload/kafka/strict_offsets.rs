//! Makes `__consumer_offsets` need all its replicas during the faults of some clusters. The loss of any node then makes a
//! coordinator's writes fail while it stays the coordinator, so it must take back what they changed.

use std::sync::atomic::Ordering::Relaxed;

use highwater_conformance_history::kafka::Op;

use super::Kafka;
use super::admin::set_configs;
use super::client::{Failure, at_any_node};
use super::topics::MIN_ISR;
use super::view::OFFSETS_TOPIC;
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Stop};

/// The history has only the workload's own topics, so it lacks this change.
async fn set_minimum(kafka: &Kafka, replicas: usize) -> Result<(), Failure> {
    let config = [(MIN_ISR, replicas.to_string())];
    at_any_node(&mut kafka.client("admin"), async |client, node| {
        set_configs(client, node, OFFSETS_TOPIC.into(), &config).await
    })
    .await
}

pub(super) async fn begin(kafka: &mut Kafka) {
    let replicas = lock(&kafka.shared.view).newest(OFFSETS_TOPIC, 0).map_or(0, |view| view.replicas.len());
    if replicas < 2 || kafka.rng.u8(..3) > 0 {
        return;
    }
    let result = set_minimum(kafka, replicas).await;
    kafka.shared.has_strict_offsets.store(!result.as_ref().is_err_and(Failure::is_definite), Relaxed);
    if let Err(failure) = result {
        kafka.client("admin").leave_out(&format!("{MIN_ISR} for {OFFSETS_TOPIC}"), &failure);
    }
}

pub(super) async fn end(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !kafka.shared.has_strict_offsets.swap(false, Relaxed) {
        return Ok(());
    }
    let lower = async || set_minimum(kafka, 1).await.map_err(|failure| failure.to_string());
    nemesis.until(&format!("a lower {MIN_ISR} of {OFFSETS_TOPIC}"), lower).await
}
