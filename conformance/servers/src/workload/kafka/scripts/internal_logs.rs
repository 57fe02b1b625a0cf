//! Reads what a coordinator writes to its partition of an internal topic.

use highwater_conformance_history::kafka::LATEST;
use highwater_core::group::partition_of;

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
}

impl InternalLog {
    pub(super) async fn open_at_end(of: &mut Script, topic: &str) -> Step<Self> {
        let mut s = of.internal_topic(topic);
        let found = s.ok(topic, s.metadata()).await?;
        let index = partition_of(&of.name, found.partitions.len() as i32);
        s.partition = Partition::new(topic, 0, found.topic_id, index, Policy::Nothing);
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
