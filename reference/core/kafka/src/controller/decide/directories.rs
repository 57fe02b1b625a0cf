//! Which log directory holds each replica, and what happens when one fails (KIP-858).
//!
//! Brokers report moves with AssignReplicasToDirs. Where it is safe, replicas are also followed as soon as their broker registers.

use alloc::vec::Vec;

use super::Decision;
use crate::controller::message::ControllerError;
use crate::controller::record::{BrokerRegistrationChangeRecord, PartitionChangeRecord};
use crate::controller::{Controller, directory_id};
use crate::partition::PartitionError;
use crate::{NodeId, Uuid};

use super::isr::BrokerChange;
use super::partition_change::nothing;

impl Controller {
    /// Records the directory of each of a broker's replicas, given as (topic, partition, directory). Returns
    /// a result for each. They hold once the records are committed.
    ///
    /// # Errors
    /// If this controller is not active, the broker is not registered with this epoch, or the metadata
    /// version has no directories.
    pub fn assign_directories(
        &mut self,
        broker: NodeId,
        broker_epoch: i64,
        replicas: &[(Uuid, i32, Uuid)],
    ) -> Result<Vec<Result<(), PartitionError>>, ControllerError> {
        let decided = self.decide(|decision| {
            decision.check_broker_epoch(broker, broker_epoch)?;
            if !decision.version().has_directories() {
                let message = "upgrade metadata.version to 3.7-IV2 first";
                return Err(ControllerError::new(ControllerError::UNSUPPORTED_VERSION, message));
            }
            let results =
                replicas.iter().map(|replica| decision.assign_directory(broker, *replica)).collect();
            decision
                .leave_lost_directories(broker, replicas.iter().map(|(topic, index, _)| (*topic, *index)));
            Ok(results)
        });
        decided.unwrap_or_else(|| Err(ControllerError::not_controller()))
    }

    /// Removes failed directories from a broker's registration, and their replicas from the leaderships and
    /// ISRs. Does nothing unless this controller is active and the broker is registered with this epoch.
    pub fn fail_directories(&mut self, broker: NodeId, broker_epoch: i64, failed: &[Uuid]) {
        self.decide(|decision| {
            let registration = decision.image.broker(broker).filter(|known| known.epoch == broker_epoch);
            let mut directories = registration.map(|known| known.directories.clone()).unwrap_or_default();
            let before = directories.len();
            directories.retain(|directory| !failed.contains(directory));
            // A broker without a directory stops by itself, and the record cannot express it.
            if directories.len() == before || directories.is_empty() {
                return;
            }
            decision.record(BrokerRegistrationChangeRecord {
                broker,
                broker_epoch,
                fenced: 0,
                in_controlled_shutdown: 0,
                directories,
                cordoned_directories: None,
            });
            let hosted: Vec<_> = decision.image.hosted_by(broker).collect();
            decision.leave_lost_directories(broker, hosted.into_iter());
        });
    }
}

impl Decision<'_> {
    /// Gives a directory of its new registration to each of a broker's replicas whose own is gone, if that cannot cost another
    /// replica its records: the broker still has the data of its clean shutdown, or there is no other replica. The rest get
    /// theirs when they have caught up.
    pub(super) fn follow_replicas(&mut self, broker: NodeId, registered: &[Uuid], was_clean: bool) {
        let new = directory_id::of_new_replica(registered);
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        for (topic, index) in hosted {
            let Some(old) = self.image.registration(topic, index) else { continue };
            let replicas = &old.state.replicas;
            let Some(at) = replicas.iter().position(|&replica| replica == broker) else { continue };
            let Some(&directory) = old.directories.get(at) else { continue };
            let has_moved =
                !directory_id::is_online(directory, registered) && (was_clean || replicas.len() == 1);
            let is_lost = directory == directory_id::LOST;
            if (has_moved || is_lost) && old.state.partition_epoch < i32::MAX {
                let mut directories = old.directories.clone();
                directories[at] = new;
                self.record(PartitionChangeRecord {
                    directories: Some(directories),
                    ..nothing(topic, index)
                });
            }
        }
    }

    fn assign_directory(
        &mut self,
        broker: NodeId,
        (topic, index, directory): (Uuid, i32, Uuid),
    ) -> Result<(), PartitionError> {
        self.image.topic(topic).ok_or(PartitionError::UnknownTopicId)?;
        let old = self.image.registration(topic, index).ok_or(PartitionError::UnknownTopicOrPartition)?;
        let position = old.state.replicas.iter().position(|replica| *replica == broker);
        let position = position.ok_or(PartitionError::NotLeaderOrFollower)?;
        if old.directories.get(position) == Some(&directory) || old.state.partition_epoch == i32::MAX {
            return Ok(());
        }
        let mut directories = old.directories.clone();
        // A partition from before directories has none, which counts as migrating.
        directories.resize(old.state.replicas.len(), directory_id::MIGRATING);
        directories[position] = directory;
        self.record(PartitionChangeRecord { directories: Some(directories), ..nothing(topic, index) });
        Ok(())
    }

    /// Takes the broker out of those of these partitions whose replica is not in one of its directories. The
    /// others get a leader if they can now have one.
    fn leave_lost_directories(&mut self, broker: NodeId, partitions: impl Iterator<Item = (Uuid, i32)>) {
        let (lost, kept) = partitions.partition(|(topic, index)| {
            self.image.registration(*topic, *index).is_some_and(|old| !self.has_directory(old, broker))
        });
        self.update_partitions(lost, Some(BrokerChange::Goes(broker)));
        self.update_partitions(kept, None);
    }
}
