//! The metadata that connections need for each request, without a round trip to the node's task.

use highwater_core::controller::INTERNAL_TOPICS;
use highwater_core::{Offset, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::Node;

/// Published before anyone can observe the metadata that it describes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Catalog {
    /// The applied metadata offset. Anything looked up at a lower offset may be stale.
    pub(crate) applied: Offset,
    /// Id and partition count of the internal topics that exist.
    internal: [Option<(Uuid, usize)>; INTERNAL_TOPICS.len()],
}

impl Catalog {
    pub(super) fn of(node: &Node<RealDisk>) -> Self {
        let image = node.image();
        let internal = INTERNAL_TOPICS.map(|name| {
            let id = image.topic_id(name)?;
            Some((id, image.topic(id)?.partitions.len()))
        });
        Self { applied: node.metadata_applied(), internal }
    }

    /// Whether this is a partition of an internal topic, whose records clients may not change.
    pub(crate) fn is_internal(&self, topic: Uuid, partition: i32) -> bool {
        let Ok(partition) = usize::try_from(partition) else { return false };
        self.internal.iter().flatten().any(|(id, count)| *id == topic && partition < *count)
    }
}
