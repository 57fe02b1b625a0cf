//! The active controller's decisions. Each reads the image and adds records. Records are applied immediately,
//! so the next decision sees their effects.

mod brokers;
mod configs;
mod directories;
mod elections;
mod features;
mod isr;
mod partition_change;
mod placement;
mod producer_ids;
mod reassignment;
mod topics;

use alloc::string::String;
use alloc::vec::Vec;

use super::image::{Image, Undo};
use super::message::ControllerError;
use super::record::{MetadataRecord, MetadataVersion};
use super::{Config, Rules};
use crate::{NodeId, Offset, Rng, Uuid, invariant};
pub(super) use brokers::BrokerHeartbeatState;
use features::ELIGIBLE_LEADER_REPLICAS;
use partition_change::ElectionRule;
pub use reassignment::Reassignment;

/// The maximum number of partitions that one request may create, as in Kafka.
const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// A decision in progress.
///
/// - `image` is the previous image with `records` applied. Undoing `journal` restores the previous image.
pub(super) struct Decision<'a> {
    pub(super) config: &'a Config,
    pub(super) rules: Rules,
    pub(super) completes_reassignments: bool,
    pub(super) image: &'a mut Image,
    pub(super) rng: &'a mut Rng,
    /// The offset of the decision's first record, if the decision fits in one batch.
    pub(super) next: Offset,
    pub(super) records: Vec<MetadataRecord>,
    pub(super) journal: Vec<Undo>,
}

/// A topic's election settings.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopicRules {
    min_isr: usize,
    unclean: bool,
}

impl Decision<'_> {
    /// Adds a record, and applies it.
    pub(super) fn record(&mut self, record: impl Into<MetadataRecord>) {
        let record = record.into();
        let applied = self.image.apply_noting(&record, &mut self.journal);
        invariant!(applied.is_ok(), "controller/log/2", "it decided {record:?}, which gives {applied:?}");
        self.records.push(record);
    }

    /// Undoes everything decided so far.
    pub(super) fn take_back(&mut self) {
        self.records.clear();
        self.image.undo(core::mem::take(&mut self.journal));
    }

    fn version(&self) -> MetadataVersion {
        self.image.metadata_version().unwrap_or(MetadataVersion::DEFAULT)
    }

    /// Whether partitions have eligible leader replicas (KIP-966).
    fn has_elr(&self) -> bool {
        self.version().has_eligible_leader_replicas()
            && self.image.features().contains_key(ELIGIBLE_LEADER_REPLICAS)
    }

    /// Checks that the broker is registered with this epoch.
    fn check_broker_epoch(&self, broker: NodeId, epoch: i64) -> Result<(), ControllerError> {
        let registration =
            self.image.broker(broker).ok_or_else(|| ControllerError::not_registered(broker))?;
        if registration.epoch != epoch {
            let message = alloc::format!("broker {} has epoch {}, not {epoch}", broker.0, registration.epoch);
            return Err(ControllerError::new(ControllerError::STALE_BROKER_EPOCH, message));
        }
        Ok(())
    }

    /// Resolves a topic's settings from its own configuration, the cluster-wide default, or this controller's
    /// file, in that order.
    fn topic_rules(&self, topic: Uuid) -> TopicRules {
        let name = self.image.topic(topic).map_or("", |topic| topic.name.as_str());
        let min_isr =
            self.image.topic_config(name, configs::MIN_ISR).and_then(|value| value.trim().parse().ok());
        let unclean = self.image.topic_config(name, configs::UNCLEAN_ELECTION);
        TopicRules {
            min_isr: min_isr.unwrap_or(self.config.min_isr),
            unclean: unclean
                .map_or(self.config.unclean_election, |value| value.trim().eq_ignore_ascii_case("true")),
        }
    }

    /// The rule for elections that nobody requested.
    fn election_rule(&self, rules: TopicRules) -> ElectionRule {
        if rules.unclean { ElectionRule::Unclean } else { ElectionRule::Online }
    }

    /// Generates an unused topic id. Its text form in Kafka's tools never starts with a dash, which would
    /// look like an option.
    fn new_topic_id(&mut self) -> Uuid {
        loop {
            let high = u128::from(self.rng.roll());
            let id = Uuid(high << 64 | u128::from(self.rng.roll()));
            let is_reserved = id == Uuid::ZERO || id == Uuid::METADATA;
            let has_dash = id.0 >> 122 == 62;
            if !is_reserved && !has_dash && self.image.topic(id).is_none() {
                return id;
            }
        }
    }
}

/// Formats broker ids for messages, like `1, 2, 3`.
fn listed(brokers: &[NodeId]) -> String {
    let ids: Vec<String> = brokers.iter().map(|broker| alloc::format!("{}", broker.0)).collect();
    ids.join(", ")
}
