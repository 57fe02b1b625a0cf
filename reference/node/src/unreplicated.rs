//! A leader's latest writes, kept in memory until they are committed. Followers that keep up are served without a read.
//!
//! A leader does not truncate during its epoch, and the cleaner stays below the high watermark. So a write is used only in its
//! epoch and above the high watermark, and nothing has to invalidate it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use highwater_core::partition::{Partition, Role};
use highwater_core::{Extent, Offset};

use crate::message::TopicPartition;

/// The memory for all partitions.
const BYTES_MAX: usize = 16 << 20;
/// What a write takes besides its buffer.
const OVERHEAD: usize = 192;

/// A write's partition and first offset.
type Key = (TopicPartition, Offset);

#[derive(Debug, Default)]
pub(crate) struct Unreplicated {
    writes: BTreeMap<Key, (Extent, Bytes)>,
    /// The oldest first, each with its memory.
    order: VecDeque<(Key, usize)>,
    bytes: usize,
}

fn is_usable(extent: Extent, core: &Partition) -> bool {
    core.role() == Role::Leader && core.leader_epoch() == extent.epoch && core.high_watermark() <= extent.base
}

impl Unreplicated {
    pub(crate) fn insert(&mut self, id: TopicPartition, extent: Extent, batches: Vec<u8>) {
        let size = batches.capacity() + OVERHEAD;
        if self.bytes + size <= BYTES_MAX {
            self.bytes += size;
            self.order.push_back(((id, extent.base), size));
            self.writes.insert((id, extent.base), (extent, batches.into()));
        }
    }

    /// Drops the oldest writes, up to the first that is still of use.
    pub(crate) fn trim<'a>(&mut self, core: impl Fn(TopicPartition) -> Option<&'a Partition>) {
        while let Some(&(key, size)) = self.order.front() {
            if self
                .writes
                .get(&key)
                .zip(core(key.0))
                .is_some_and(|((extent, _), core)| is_usable(*extent, core))
            {
                return;
            }
            self.order.pop_front();
            self.writes.remove(&key);
            self.bytes -= size;
        }
    }

    /// The consecutive writes from an offset on, each with its end.
    fn from<'a>(
        &'a self,
        id: TopicPartition,
        core: &'a Partition,
        offset: Offset,
    ) -> impl Iterator<Item = (Offset, &'a Bytes)> {
        let at = move |offset| {
            let (extent, bytes) = self.writes.get(&(id, offset))?;
            is_usable(*extent, core).then_some((extent.end, bytes))
        };
        std::iter::successors(at(offset), move |(end, _)| at(*end))
    }

    /// The size of the batches from an offset to the log's end, if they are all here.
    pub(crate) fn bytes_from(&self, id: TopicPartition, core: &Partition, offset: Offset) -> Option<u64> {
        let (end, size) = self
            .from(id, core, offset)
            .fold((offset, 0), |(_, size), (end, bytes)| (end, size + bytes.len()));
        (end == core.log().end()).then_some(size as u64)
    }

    /// Whole writes between two offsets, within `bytes_max`. Returns `None` if the log must be read.
    pub(crate) fn read(
        &self,
        id: TopicPartition,
        core: &Partition,
        (from, to): (Offset, Offset),
        bytes_max: usize,
    ) -> Option<Bytes> {
        let (mut writes, mut size, mut is_complete) = (Vec::new(), 0, false);
        for (end, bytes) in self.from(id, core, from).take_while(|(end, _)| *end <= to) {
            size += bytes.len();
            is_complete = end == to || size > bytes_max;
            if size > bytes_max {
                break;
            }
            writes.push(bytes.clone());
        }
        match writes.len() {
            1 if is_complete => writes.pop(),
            2.. if is_complete => Some(writes.concat().into()),
            _ => None,
        }
    }
}
