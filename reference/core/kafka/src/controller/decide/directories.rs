//! Follows replicas into other directories when their broker registers (KIP-858). Kafka's brokers report such moves with
//! AssignReplicasToDirs.

use alloc::vec::Vec;

use super::Decision;
use super::partition_change::nothing;
use crate::controller::record::PartitionChangeRecord;
use crate::{NodeId, Uuid};

/// Kafka never elects a replica with this directory. Earlier versions wrote it for a broker that had registered none.
const LOST_DIRECTORY: Uuid = Uuid(2);

impl Decision<'_> {
    /// Gives a directory of its new registration to each of a broker's replicas whose own is gone, if that cannot cost another
    /// replica its records: the broker still has the data of its clean shutdown, or there is no other replica. The rest get
    /// theirs when they have caught up.
    pub(super) fn follow_replicas(&mut self, broker: NodeId, was_clean: bool) {
        let new = self.default_directory(broker);
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        for (topic, index) in hosted {
            let Some(old) = self.image.registration(topic, index) else { continue };
            let replicas = &old.state.replicas;
            let Some(at) = replicas.iter().position(|&replica| replica == broker) else { continue };
            let has_moved = !self.has_directory(old, broker) && (was_clean || replicas.len() == 1);
            let is_lost = old.directories.get(at) == Some(&LOST_DIRECTORY);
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
}
