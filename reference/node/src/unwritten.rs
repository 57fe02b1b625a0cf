//! Collects the batches that one step appends to a partition, so that they take one write.
//!
//! The partition's core and producer state count a batch at once. The log gets it before the step does anything but produce,
//! and so before any fetch or response. If the write fails, the node stops and sends none of the step's responses.

use highwater_core::batch::BatchHeader;
use highwater_core::producer::AppendOrigin;
use highwater_core::{Extent, Instant, Token};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use crate::broker::Broker;
use crate::message::{ClientRequest, Produce, TopicPartition};
use crate::node::Node;
use crate::ports::Fatal;
use crate::produce::failed;
use crate::replica::Replica;

/// Larger writes save nothing more, and outgrow the processor's cache.
const COLLECTED_MAX: usize = 256 << 10;

/// Batches of one partition that all fit into its active segment. There are none between steps.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    partition: Option<TopicPartition>,
    bytes: Vec<u8>,
    /// Where the last batch begins.
    last: usize,
    /// The size of the previous write, as a guess at the next.
    expected: usize,
}

impl Unwritten {
    /// Whether a batch for this partition may be added.
    pub(crate) fn accepts(&self, id: TopicPartition) -> bool {
        self.partition == Some(id) && self.bytes.len() < COLLECTED_MAX
    }

    /// Adds a batch, and returns the copy. Once that has its offsets, call [`Unwritten::append_last`].
    pub(crate) fn add(&mut self, id: TopicPartition, batch: &[u8]) -> &mut [u8] {
        (self.partition, self.last) = (Some(id), self.bytes.len());
        self.bytes.reserve(self.expected.saturating_sub(self.last).max(batch.len()));
        self.bytes.extend_from_slice(batch);
        &mut self.bytes[self.last..]
    }

    /// Applies the last batch to the producer state. If it may begin a segment it is written now, since a roll saves that state.
    pub(crate) fn append_last<D: Disk>(&mut self, replica: &mut Replica<D>) -> Result<(), LogError> {
        let (earlier, last) = self.bytes.split_at(self.last);
        if replica.log.has_room_for(&BatchHeader::parse(last)?, earlier.len()) {
            return replica.producers.append(&replica.log, last);
        }
        replica.log.append_verified(earlier)?;
        replica.append(last)?;
        self.bytes.clear();
        Ok(())
    }
}

impl<D: Disk> Broker<D> {
    pub(crate) fn write_unwritten(&mut self) -> Result<(), Fatal> {
        let Unwritten { partition, bytes, expected, .. } = &mut self.unwritten;
        let Some(id) = partition.take() else { return Ok(()) };
        let replica = self.replicas.get_mut(&id).expect("producing removes no replica");
        let (bytes, base) = (std::mem::take(bytes), replica.log.view().end());
        replica.log.append_verified(&bytes).map_err(|error| failed(&replica.topic, id, error))?;
        *expected = bytes.len().min(COLLECTED_MAX);
        if !bytes.is_empty() && replica.core.high_watermark() <= base {
            let extent = Extent { epoch: replica.core.leader_epoch(), base, end: replica.log.view().end() };
            self.unreplicated.insert(id, extent, bytes);
        }
        Ok(())
    }
}

impl<D: Disk> Node<D> {
    /// Handles produce requests in one step. Consecutive batches for a partition take one write, and a waiting fetch gets them all.
    pub fn handle_produces(
        &mut self,
        now: Instant,
        requests: impl IntoIterator<Item = (Token, Produce, AppendOrigin)>,
    ) {
        self.step(now, |node| {
            requests.into_iter().try_for_each(|(token, produce, origin)| {
                node.take_client(token, ClientRequest::Produce(produce), origin.into())
            })
        });
    }
}
