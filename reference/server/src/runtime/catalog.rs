//! The metadata that connections need for each request, without a round trip to the node's task.

use highwater_core::controller::{GROUP_VERSION, INTERNAL_TOPICS, KeptKind, TRANSACTION_VERSION};
use highwater_core::{Offset, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::Node;

/// Published before anyone can observe the metadata that it describes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Catalog {
    /// The applied metadata offset. Anything looked up at a lower offset may be stale.
    pub(crate) applied: Offset,
    /// The level of `group.version`.
    pub(crate) group_version: i16,
    /// The level of `transaction.version`.
    pub(crate) transaction_version: i16,
    /// The offset at which the ACLs or quotas last changed.
    pub(crate) kept_version: Offset,
    pub(crate) has_quotas: bool,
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
        let [group_version, transaction_version] =
            [GROUP_VERSION, TRANSACTION_VERSION].map(|name| image.features().get(name).copied().unwrap_or(0));
        Self {
            applied: node.metadata_applied(),
            group_version,
            transaction_version,
            kept_version: node.kept_version(),
            has_quotas: node.kept().of(KeptKind::ClientQuota).next().is_some(),
            internal,
        }
    }

    /// Whether this is a partition of an internal topic, whose records clients may not change.
    pub(crate) fn is_internal(&self, topic: Uuid, partition: i32) -> bool {
        let Ok(partition) = usize::try_from(partition) else { return false };
        self.internal.iter().flatten().any(|(id, count)| *id == topic && partition < *count)
    }
}
