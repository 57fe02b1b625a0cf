//! Logs that the metadata does not assign to this broker. The metadata may be what is wrong: lost, or restored from an older
//! copy. So a log is deleted only if the broker saw its topic deleted or its replica moved away. Any other is set aside, as in
//! Kafka, and is taken back if the metadata assigns it again, other than by a reassignment.

use highwater_core::controller::{Change, Image};
use highwater_core::{NodeId, Uuid};
use highwater_log::DataDirectory;
use highwater_log::disk::Disk;

use crate::broker::Broker;
use crate::message::TopicPartition;
use crate::ports::{Fatal, Ports};
use crate::replica::Replica;

/// What a starting broker has seen of a log's partition, while it catches up with the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Assignment {
    Unknown,
    Here,
    /// It was assigned here, and then removed in a later leader epoch than that of the log's last record.
    MovedAway,
}

impl<D: Disk> Broker<D> {
    /// Notes the assignments in a snapshot.
    pub(crate) fn note_assignments(&mut self, me: NodeId, image: &Image) {
        for (id, replica) in &mut self.replicas {
            replica.note_assignment(me, image, *id);
        }
    }

    /// Notes the assignments that a record has changed.
    pub(crate) fn note_changed_assignments(&mut self, me: NodeId, image: &Image, change: &Change) {
        match *change {
            Change::Partition(topic, partition) => {
                let id = TopicPartition { topic, partition };
                if let Some(replica) = self.replicas.get_mut(&id) {
                    replica.note_assignment(me, image, id);
                }
            }
            Change::Several(ref changes) => {
                for change in changes {
                    self.note_changed_assignments(me, image, change);
                }
            }
            _ => {}
        }
    }
}

impl<D: Disk> Replica<D> {
    fn note_assignment(&mut self, me: NodeId, image: &Image, id: TopicPartition) {
        let Some(state) = image.partition(id.topic, id.partition) else { return };
        self.assignment = match self.assignment {
            _ if state.replicas.contains(&me) => Assignment::Here,
            Assignment::Here if state.leader_epoch > self.log.view().last_epoch() => Assignment::MovedAway,
            // The log is from a later assignment.
            Assignment::Here => Assignment::Unknown,
            unchanged => unchanged,
        };
    }
}

/// Renames the directories of logs, each given with its topic's id, to `NAME.ID-stray`.
pub(crate) fn set_aside<D: Disk>(
    directory: &mut DataDirectory<D>,
    logs: &[(String, Uuid)],
    ports: &mut Ports,
) -> Result<(), Fatal> {
    let logs: Vec<_> = logs.iter().map(|(name, topic)| (name.as_str(), *topic)).collect();
    for ((name, _), stray) in logs.iter().zip(directory.set_all_aside(&logs)?) {
        ports.report(format!(
            "the metadata does not assign {name} with this topic id to this broker: its records are kept in {stray}, and not \
             served. Remove that directory if the topic was deleted or moved; restore the metadata if it was lost"
        ));
    }
    Ok(())
}

/// Gives a stray log its name again, if this partition has one. Returns whether it had.
pub(crate) fn take_back<D: Disk>(
    directory: &mut DataDirectory<D>,
    name: &str,
    topic: Uuid,
    ports: &mut Ports,
) -> Result<bool, Fatal> {
    let Some(stray) = directory.take_back(name, topic)? else { return Ok(false) };
    ports.report(format!("the metadata assigns {stray} to this broker: renamed it to {name}"));
    Ok(true)
}
