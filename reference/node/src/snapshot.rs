//! Taking and loading metadata snapshots (KIP-630). The quorum handles their files and chunks.

use highwater_core::quorum::SnapshotId;
use highwater_log::disk::Disk;

use crate::broker::Dirty;
use crate::node::Node;
use crate::ports::Fatal;
use crate::store;

impl<D: Disk> Node<D> {
    /// Handles the log restarting at the end of `snapshot`, whose contents replace everything applied so far.
    pub(crate) fn restarted(&mut self, snapshot: SnapshotId) -> Result<(), Fatal> {
        if self.metadata.applied >= snapshot.end {
            return Ok(());
        }
        let loaded = store::load_snapshot(self.directory.disk(), snapshot)?;
        self.metadata.load(snapshot, loaded);
        crate::foreign::report(&self.metadata.kept, &mut self.metadata.reported, &mut self.ports);
        if let Some(broker) = &mut self.broker {
            broker.note_assignments(self.config.node_id, &self.metadata.image);
            broker.dirty = Dirty { all: true, ..Dirty::default() };
        }
        Ok(())
    }

    /// Snapshots the applied state if the log has grown enough, and deletes the log before the snapshot.
    pub(crate) fn snapshot_if_due(&mut self) -> Result<(), Fatal> {
        if !self.metadata.quorum.snapshot_is_due() || self.metadata.image.is_in_transaction() {
            return Ok(());
        }
        let snapshot = SnapshotId { end: self.metadata.applied, epoch: self.metadata.applied_epoch };
        let (now, contained) = (self.config.timestamp_ms(self.ports.now), self.metadata.applied_timestamp);
        let voters = self.quorum().voters_below(snapshot.end);
        let bytes =
            store::snapshot_of(snapshot, &self.metadata.image, &self.metadata.kept, voters, now, contained);
        self.metadata.quorum.take_snapshot(self.ports.now, snapshot, &bytes)?;
        self.drain_quorum()
    }
}
