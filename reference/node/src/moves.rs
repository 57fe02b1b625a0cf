//! The node's part in moving a replica to another log directory. The driver makes [the copy](highwater_log::FutureLog).

use bytes::Bytes;
use highwater_core::Instant;
use highwater_log::disk::{Disk, QueuedDisk};
use highwater_log::{Log, LogError};

use crate::message::TopicPartition;
use crate::node::Node;

/// How far the move of a replica to another log directory has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MovePhase {
    /// It is not being copied.
    Idle,
    /// It is being copied. As in Kafka, it is not compacted meanwhile.
    Copying,
    /// Its last records are being copied, so new ones wait.
    Finishing,
}

impl<D: Disk> Node<D> {
    /// Its replicas, each after the name of its folder.
    pub fn replica_folders(&self) -> impl Iterator<Item = (&str, TopicPartition)> {
        self.broker
            .iter()
            .flat_map(|broker| &broker.replicas)
            .map(|(id, replica)| (replica.log.directory(), *id))
    }

    /// Lends out a replica's log, whose records must stay as they are, and then enters `phase`. Returns `None` if there is no
    /// such replica, or the node has stopped. An error stops it.
    pub fn step_move<T>(
        &mut self,
        now: Instant,
        id: TopicPartition,
        phase: MovePhase,
        act: impl FnOnce(&mut Log<QueuedDisk<D>>) -> Result<T, LogError>,
    ) -> Option<T> {
        let mut result = None;
        self.step(now, |node| {
            let Some(broker) = &mut node.broker else { return Ok(()) };
            let Some(replica) = broker.replicas.get_mut(&id) else { return Ok(()) };
            result = Some(act(&mut replica.log)?);
            replica.move_phase = phase;
            let directory = replica.log.directory().to_owned();
            broker.drain(&mut node.ports, id, &Bytes::new())?;
            node.resume(&directory)
        });
        result
    }
}
