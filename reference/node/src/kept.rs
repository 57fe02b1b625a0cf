//! ACLs, client quotas and SCRAM credentials in the metadata log. The controller's core does not see them.

use highwater_core::batch::BatchBuilder;
use highwater_core::controller::{KeptRecord, KeptRecords};
use highwater_core::{Extent, Instant, Offset};
use highwater_log::disk::Disk;

use crate::node::Node;
use crate::ports::Fatal;

impl<D: Disk> Node<D> {
    /// The committed records beside the image.
    pub fn kept(&self) -> &KeptRecords {
        &self.metadata.kept
    }

    /// The offset since which [`Node::kept`] has not changed.
    pub fn kept_version(&self) -> Offset {
        self.metadata.kept_version
    }

    /// Appends records as one batch, in a step of its own. They count once the returned extent is committed.
    /// Returns `None` if there are none, or this is not the active controller.
    pub fn append_kept(&mut self, now: Instant, records: &[KeptRecord]) -> Option<Extent> {
        let mut appended = None;
        self.step(now, |node| {
            node.drain_controller()?;
            let control = node.control.as_mut().filter(|control| control.core.is_active());
            let (Some(control), false) = (control, records.is_empty()) else { return Ok(()) };
            let count =
                u32::try_from(records.len()).map_err(|error| Fatal::new("a batch of metadata", error))?;
            let (now, epoch) = (node.ports.now, node.metadata.quorum.core().epoch());
            let timestamp = node.config.timestamp_ms(now);
            appended = node.metadata.quorum.append(now, epoch, count, |extent| {
                let mut batch = BatchBuilder::new(extent.base, extent.epoch);
                for record in records {
                    batch.record(timestamp, None, Some(record.bytes()));
                }
                batch.build()
            })?;
            if let Some(extent) = appended {
                control.core.skip(extent);
            }
            Ok(())
        });
        appended
    }
}
