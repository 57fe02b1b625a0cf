//! Reads what a coordinator writes to its partition of an internal topic.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_core::group::partition_of;
use highwater_wire::messages::metadata::response::MetadataResponsePartition;

use super::script::Script;
use crate::records::{self, Decoded};
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::scripts::{End, Step, is_current};

/// The partition of a script's group or transactional id, read up to `offset`.
pub(super) struct InternalLog {
    s: Script,
    offset: i64,
}

impl Script {
    pub(super) fn internal_topic(&mut self, topic: &str) -> Self {
        let mut s = Self { name: topic.into(), ..self.fork() };
        s.partition.name = s.name.clone();
        s
    }

    /// A fork for the partition of the script's name in an internal topic. Also returns that topic's partitions, as `node` or any knows them.
    pub(super) async fn internal_partition(
        &mut self,
        topic: &str,
        node: Option<Node>,
    ) -> Step<(Self, Vec<MetadataResponsePartition>)> {
        let mut s = Self { node, ..self.internal_topic(topic) };
        let found = s.ok(topic, s.metadata()).await?;
        let index = partition_of(&self.name, found.partitions.len() as i32);
        s.partition = Partition::new(topic, 0, found.topic_id, index, Policy::Nothing);
        Ok((s, found.partitions))
    }
}

impl InternalLog {
    pub(super) async fn open_at_end(of: &mut Script, topic: &str) -> Step<Self> {
        let (mut s, _) = of.internal_partition(topic, None).await?;
        Ok(Self { offset: s.offset(LATEST).await?, s })
    }

    /// Visits each record that has been committed since the last call.
    pub(super) async fn read_on(&mut self, mut visit: impl FnMut(Decoded<'_>)) -> Step {
        let Self { s, offset } = self;
        let (step, end) = ("a coordinator's records", s.offset(LATEST).await?);
        while *offset < end {
            let bytes = s.read(step, s.fetch(*offset)).await?.records.unwrap_or_default();
            let mut times = Vec::new();
            let next = records::decode(&bytes, &mut |record: Decoded<'_>| {
                times.push(record.time);
                visit(record);
                Ok(())
            });
            times
                .into_iter()
                .try_for_each(|time| is_current("the timestamp of a coordinator's record", time))?;
            let failure = |found| End::Wrong { step: step.to_owned(), found };
            match next.map_err(failure)? {
                Some(next) => *offset = next,
                None => s.attempt.retry(failure(format!("no batch at offset {offset}"))).await?,
            }
        }
        Ok(())
    }
}
