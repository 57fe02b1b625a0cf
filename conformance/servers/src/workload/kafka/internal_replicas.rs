//! The coordinators' topics get the replication factors of their settings. This is checked before the first reassignment.

use super::settings::{OFFSETS_REPLICAS, TRANSACTION_REPLICAS};
use super::view::INTERNAL_TOPICS;
use super::{Kafka, Stop};
use crate::workload::Requirement;
use crate::workload::recorder::lock;

const AS_SET: Requirement =
    ("clients/responses/3", "that an internal topic has the replication factor of its setting");

pub(super) fn check(kafka: &Kafka) -> Result<(), Stop> {
    // Before KIP-115 the factor was limited to the live brokers.
    if !kafka.shared.support().is_current {
        return Ok(());
    }
    let view = lock(&kafka.shared.view);
    for (topic, key) in INTERNAL_TOPICS.into_iter().zip([OFFSETS_REPLICAS, TRANSACTION_REPLICAS]) {
        let found = view.newest(topic, 0).map(|it| it.replicas.len().to_string());
        if let (Some(found), Some(set)) = (found, kafka.shared.context.settings.get(key))
            && found != *set
        {
            return Err(Stop::Violated(AS_SET, format!("{found} replicas of {topic} with {key}={set}")));
        }
    }
    Ok(())
}
