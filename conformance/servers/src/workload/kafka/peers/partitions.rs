//! Makes a topic of a [transition](super::transitions), and compares what the controller's records do to its partition.

use highwater_core::NodeId;
use highwater_core::controller::directory_id::{LOST, UNASSIGNED};
use highwater_core::controller::{
    MetadataRecord as Record, NO_LEADER, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord,
    PartitionRecord, TopicRecord,
};
use highwater_wire::{Str, Uuid};

use super::image::{ACTIVE, LEADER_EPOCH, PARTITION_EPOCH, nodes, setting};
use super::others::{Attempt, Miss};
use super::played_uuid;
use super::transitions::Transition;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::sorted;

const LOST_DIRECTORY: Uuid = played_uuid(4);

/// In place of a topic's own value.
pub(super) const INHERITED: &str = "cluster";

pub(super) struct Partition {
    pub(super) name: Str,
    text: &'static str,
    pub(super) before: PartitionRecord,
    pub(super) after: PartitionRecord,
}

impl Partition {
    pub(super) fn new(number: i32, (text, changes): Transition) -> Self {
        let topic = played_uuid(number);
        let (before, mut after) = (parse(topic, text), parse(topic, &format!("{changes} {text}")));
        let loses_replica = before.replicas.iter().any(|id| !after.replicas.contains(id));
        after.leader_epoch += i32::from(after.leader != before.leader || loses_replica);
        let length: usize = value(text, "length").and_then(|it| it.parse().ok()).unwrap_or(0);
        let name = format!("{:n<length$}", format!("played-state-{number}"));
        Self { name: name.as_str().into(), text, before, after }
    }

    pub(super) fn value(&self, key: &str) -> Option<&str> {
        value(self.text, key)
    }

    pub(super) fn brokers(&self, key: &str) -> Option<Vec<i32>> {
        self.value(key).map(brokers)
    }

    pub(super) fn changes(&self) -> bool {
        self.before != self.after
    }

    pub(super) fn records(&self) -> Vec<Record> {
        let topic = TopicRecord { name: self.name.to_string(), topic: self.before.topic };
        let mut all: Vec<Record> = vec![topic.into(), self.before.clone().into()];
        for (key, word, default) in [(MIN_ISR, "min", "1"), (UNCLEAN_ELECTION, "unclean", "false")] {
            let value = self.value(word).unwrap_or(default);
            all.extend((value != INHERITED).then(|| setting(TOPIC, &self.name, key, Some(value))));
        }
        all
    }

    pub(super) fn compare(&self, log: &[Record]) -> Attempt {
        let mut found = self.before.clone();
        for record in log {
            match record {
                Record::PartitionChange(it) if it.topic == found.topic => found = merged(found, it.clone()),
                Record::ClearElr(it) if ["", &*self.name].contains(&it.topic.as_str()) => {
                    (found.elr, found.last_known_elr) = (None, None);
                }
                _ => {}
            }
        }
        // Kafka keeps a removed replica in the ELR, and KIP-966 permits a last known ELR beside a leader.
        found.elr.iter_mut().for_each(|all| all.retain(|id| found.replicas.contains(id)));
        found.last_known_elr.take_if(|_| ![self.before.leader, found.leader].contains(&NO_LEADER));
        match fields(&found).into_iter().zip(fields(&self.after)).find(|(found, expected)| found != expected)
        {
            Some((found, expected)) => Err(self.differs(&found, &expected)),
            None => Ok(()),
        }
    }

    pub(super) fn differs(&self, found: &str, expected: &str) -> Miss {
        let (text, first) = (self.text, ACTIVE[0]);
        Miss::Late(format!(
            "the partition `{text}` (digits are brokers from {first} on) got {found}, instead of {expected}"
        ))
    }
}

/// The first one counts.
fn value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
}

fn brokers(digits: &str) -> Vec<i32> {
    digits.bytes().map(|digit| ACTIVE[0] + i32::from(digit - b'0')).collect()
}

fn parse(topic: Uuid, text: &str) -> PartitionRecord {
    let list = |key| nodes(&brokers(value(text, key).unwrap_or_default()));
    let others = [("lost", LOST_DIRECTORY), ("failed", LOST), ("unassigned", UNASSIGNED)];
    let directory =
        |id: &NodeId| others.iter().find(|it| list(it.0).contains(id)).map_or(played_uuid(id.0), |it| it.1);
    PartitionRecord {
        partition: 0,
        topic,
        replicas: list("replicas"),
        isr: list("isr"),
        removing: list("removing"),
        adding: list("adding"),
        leader: list("isr").first().map_or(NO_LEADER, |id| id.0),
        leader_epoch: LEADER_EPOCH,
        partition_epoch: PARTITION_EPOCH,
        directories: list("replicas").iter().map(directory).collect(),
        recovery: (value(text, "recovering") == Some("true")).into(),
        elr: Some(list("elr")),
        last_known_elr: Some(list("last")),
    }
}

fn merged(old: PartitionRecord, change: PartitionChangeRecord) -> PartitionRecord {
    let names_leader = change.leader != NO_LEADER_CHANGE;
    PartitionRecord {
        replicas: change.replicas.unwrap_or(old.replicas),
        isr: change.isr.unwrap_or(old.isr),
        removing: change.removing.unwrap_or(old.removing),
        adding: change.adding.unwrap_or(old.adding),
        leader: if names_leader { change.leader } else { old.leader },
        leader_epoch: old.leader_epoch + i32::from(names_leader),
        directories: change.directories.unwrap_or(old.directories),
        recovery: if change.recovery == NO_RECOVERY_CHANGE { old.recovery } else { change.recovery },
        elr: change.elr.or(old.elr),
        last_known_elr: change.last_known_elr.or(old.last_known_elr),
        ..old
    }
}

fn fields(it: &PartitionRecord) -> [String; 10] {
    let set = |all: &[NodeId]| sorted(all.iter().map(|id| id.0));
    [
        format!("the replicas {:?}", Vec::from_iter(it.replicas.iter().map(|id| id.0))),
        format!("the leader {}", it.leader),
        format!("the ISR {:?}", set(&it.isr)),
        format!("the ELR {:?}", set(it.elr.as_deref().unwrap_or_default())),
        format!("the last known ELR {:?}", set(it.last_known_elr.as_deref().unwrap_or_default())),
        format!("the adding replicas {:?}", set(&it.adding)),
        format!("the removing replicas {:?}", set(&it.removing)),
        format!("the recovery state {}", it.recovery),
        format!("the leader epoch {}", it.leader_epoch),
        format!("the directories {:?}", it.directories),
    ]
}
