//! Warns of elections and truncations that may lose acknowledged records.

use std::ops::Range;

use highwater_core::controller::{Image, MetadataRecord};
use highwater_core::partition::LeaderRecovery;
use highwater_core::{NodeId, Offset};

use crate::config::NodeConfig;

const LAST_KNOWN_LEADER: &str = "highwater.last.known.leader.election.enable";

/// The active controller's warning about a committed record that `image` does not have yet (`isr/elect/4`).
pub(crate) fn election_warning(
    config: &NodeConfig,
    image: &Image,
    record: &MetadataRecord,
) -> Option<String> {
    let MetadataRecord::PartitionChange(change) = record else { return None };
    let old = image.partition(change.topic, change.partition)?;
    let (topic, partition, leader) = (&image.topic(change.topic)?.name, change.partition, change.leader);
    if !config.last_known_leader_election {
        let had_candidate = !old.isr.is_empty() || !old.elr.is_empty();
        let (isr, elr) = (change.isr.as_ref().unwrap_or(&old.isr), change.elr.as_ref().unwrap_or(&old.elr));
        return (had_candidate && isr.is_empty() && elr.is_empty()).then(|| {
            format!(
                "{topic}-{partition}: no replica is known to have every acknowledged record, and {LAST_KNOWN_LEADER}=false. \
                 It stays offline until an unclean election; first stop the brokers whose logs are behind (isr/elect/4)"
            )
        });
    }
    let is_unclean =
        change.recovery == LeaderRecovery::Recovering as i8 || old.isr.is_empty() && old.elr.is_empty();
    // A sole replica is elected like this after every crash, and overrules no other.
    (is_unclean && old.last_known_elr == [NodeId(leader)] && old.replicas.len() > 1).then(|| {
        format!(
            "{topic}-{partition}: elected the last known leader, broker {leader}, after its unclean shutdown. If it has lost \
             acknowledged records, the other replicas will truncate them too. {LAST_KNOWN_LEADER}=false prevents this \
             (isr/elect/4)"
        )
    })
}

/// A follower's warning about the offsets that it truncates (`isr/truncate/6`). Its high watermark lags, above all after
/// a restart, so it cannot rule out that they were committed.
pub(crate) fn truncation_warning(
    name: &str,
    leader: NodeId,
    offsets: Range<Offset>,
    high_watermark: Offset,
) -> String {
    let loss = if offsets.start < high_watermark {
        format!("Acknowledged records are lost: the log was committed below offset {high_watermark}")
    } else {
        "They may have been acknowledged with acks=1 or, if an election was unclean, with acks=all".to_owned()
    };
    format!(
        "{name}: truncating offsets {} to {} to match the leader, broker {}. {loss} (isr/truncate/6)",
        offsets.start,
        offsets.end - 1,
        leader.0
    )
}
