//! The checks of the replication of partitions. They need topic ids, because a topic that is created again under the same
//! name starts again at epoch 0.

use std::collections::BTreeMap;

use highwater_wire::{ApiKey, ErrorCode, Uuid};

use super::{Findings, Passing, Shown};
use crate::message::{Field, Fields, PARTS_MAX, Side};

/// The most leader epochs that are remembered, over all partitions.
const LEADERS_MAX: usize = 1 << 14;

type Partition = (Uuid, i64);

fn name(part: &Fields) -> String {
    let topic = part.text(Field::Topic).map(|topic| topic.escape_debug().to_string());
    let topic = topic.or_else(|| part.topic_id().map(|id| format!("{:032x}", id.0)));
    format!("{}-{}", topic.unwrap_or_default(), part.number(Field::Partition).unwrap_or_default())
}

/// What a connection's fetches have last said of a partition.
#[derive(Debug, Default)]
struct Fetched {
    epoch: Option<Shown>,
    served_epoch: i64,
    high_watermark: Option<Shown>,
}

#[derive(Debug, Default)]
pub(super) struct Link(BTreeMap<Partition, Fetched>);

impl Link {
    fn get(&mut self, partition: Partition) -> &mut Fetched {
        if self.0.len() > PARTS_MAX {
            self.0.clear();
        }
        self.0.entry(partition).or_default()
    }
}

#[derive(Debug, Default)]
pub(super) struct Partitions {
    /// The leader of each epoch of each partition.
    leaders: BTreeMap<(i64, Partition), Shown<i32>>,
    /// The leader epoch of each follower's last response about a partition, and whether it had a diverging epoch.
    served: BTreeMap<(i32, Partition), (i64, bool)>,
}

impl Partitions {
    pub(super) fn has_just_diverged(&self, follower: i32, partition: Partition) -> Option<bool> {
        self.served.get(&(follower, partition)).map(|(_, has_diverged)| *has_diverged)
    }

    fn note_response(&mut self, follower: i32, partition: Partition, epoch: i64, has_diverged: bool) {
        if self.served.len() > LEADERS_MAX {
            self.served.clear();
        }
        let last = self.served.entry((follower, partition)).or_default();
        // A follower ignores the late response of a former leader.
        if epoch >= last.0 {
            *last = (epoch, has_diverged);
        }
    }

    pub(super) fn observe(&mut self, findings: &mut Findings, link: &mut Link, passing: &Passing<'_>) {
        let message = passing.message;
        let is_fetch = passing.is(ApiKey::Fetch) && message.common.get(Field::Replica).is_some();
        if !is_fetch && !passing.is(ApiKey::AlterPartition) {
            return;
        }
        let is_request = message.side == Some(Side::Request);
        // A controller that has lost its disk can cost the quorum committed records, and with them leader epochs.
        let are_epochs_unique = findings.wiped.is_empty();
        for part in message.parts.iter().filter(|part| is_request || part.has_error(ErrorCode::NONE)) {
            let partition =
                part.topic_id().filter(|id| *id != Uuid::METADATA).zip(part.number(Field::Partition));
            let (Some(partition), Some(epoch)) = (partition, part.number(Field::Epoch)) else { continue };
            let (sender, seen) = (passing.sender(), passing.seen(Some(part)));
            if is_fetch && is_request {
                let what = || format!("the epoch in n{sender}'s fetches of {}", name(part));
                if are_epochs_unique {
                    findings.check_order("isr/fetch/1", &mut link.get(partition).epoch, (epoch, seen), what);
                }
                continue;
            }
            if is_fetch {
                self.note_response(passing.dialler, partition, epoch, part.is(Field::Diverging));
            }
            let leader = if is_fetch { Some(sender) } else { findings.node(part.number(Field::Leader)) };
            if let Some(now) = leader.filter(|_| are_epochs_unique).map(|leader| (leader, seen.clone())) {
                if self.leaders.len() > LEADERS_MAX {
                    self.leaders.pop_first();
                }
                let first = self.leaders.entry((epoch, partition)).or_insert_with(|| now.clone());
                findings
                    .check_leader("isr/elect/1", first, &now, || format!("{} in epoch {epoch}", name(part)));
            }
            if let Some(offset) = part.number(Field::HighWatermark).filter(|_| !message.is_pipelined) {
                let fetched = link.get(partition);
                if std::mem::replace(&mut fetched.served_epoch, epoch) != epoch {
                    fetched.high_watermark = None;
                }
                // Kafka moves a high watermark at the log start offset back to the base of that batch.
                let start = part.number(Field::LogStartOffset);
                fetched.high_watermark.take_if(|(before, _)| start == Some(*before));
                let what = || format!("n{sender}'s high watermark of {} in epoch {epoch}", name(part));
                findings.check_order("isr/read/3", &mut fetched.high_watermark, (offset, seen), what);
            }
        }
    }
}
