//! Gives a log offsets that do not fit into 32 bits. No run could write that many records, so a proxy leaves a gap, as a cleaner may.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_core::batch::BatchBuilder;
use highwater_wire::messages::ProduceRequest;

use super::cleanup::COMPACT;
use super::records::FILLER;
use super::script::Script;
use crate::client::now;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same};

/// It does not fit into 32 bits, and a few batches later the low 32 bits of an offset wrap around.
const GAP: i64 = (1 << 33) - 20;

impl Script {
    /// The follower gets a filler behind a gap, and becomes the only replica before it can learn that its log diverges.
    /// The topic's `min.insync.replicas` must be 1. Returns the log's end.
    pub(super) async fn skip_offsets(&mut self, [leader, follower]: [Node; 2]) -> Step<i64> {
        self.await_isr(&[leader, follower]).await?;
        let responses = format!("all Fetch response to n{follower} topic={}", self.name);
        let shift = self.attempt.add_rule(&format!("shift {GAP} {responses} records=yes"))?;
        let refusal =
            self.attempt.add_rule(&format!("error NOT_LEADER_OR_FOLLOWER {responses} diverging=yes"))?;
        eventually!(
            self,
            "whether a follower fetches on from a batch behind a gap of over 2^32 offsets",
            {
                // The rule of another script may take a response first.
                self.ok("a filler", ProduceRequest { acks: 1, ..self.produce_one(FILLER) }).await?;
                if !shift.matches().await {
                    return Err(End::Unsupported("no proxy saw a follower replicate".to_owned()));
                }
                refusal.matches().await
            },
            true
        );
        self.ok("the follower alone", self.reassign(Some(&[self.id_of(follower)]))).await?;
        // It has left the ISR, and the rules would keep it out.
        if !self.reassignments().await?.is_empty() {
            return Err(End::TooSlow);
        }
        self.move_to(&[follower]).await?;
        let end = self.offset(LATEST).await?;
        same(&format!("the end of a log with a gap of {GAP} offsets"), end, end.clamp(GAP + 1, GAP + 1000))?;
        Ok(end)
    }

    /// Several of these batches fit into a segment.
    async fn append_small(&mut self, key: &str, offset: i64) -> Step {
        let mut batch = BatchBuilder::default();
        batch.record(now(), Some(key.as_bytes()), Some(b"v"));
        self.append(self.produce(batch.build()), offset).await
    }

    async fn offsets_from(&mut self, offset: i64) -> Step<Vec<i64>> {
        Ok(self.keyed_records(offset, 1 << 20, false).await?.iter().filter_map(|it| it.offset).collect())
    }

    /// A fetch from each of the records gets it and the later ones.
    async fn has_offsets(&mut self, offsets: &[i64]) -> Step {
        eventually!(self, "the offsets of a log with a gap", self.offsets_from(0).await?, offsets.to_vec());
        for (place, &from) in offsets.iter().enumerate().skip(1) {
            same(
                "the offsets from a record behind a gap",
                &self.offsets_from(from).await?[..],
                &offsets[place..],
            )?;
        }
        Ok(())
    }
}

/// Kafka's indexes hold offsets relative to their segment, in 31 bits. So neither a follower nor the cleaner may put
/// records from both sides of the gap into one segment, although all would fit.
pub(super) async fn compacted_gap(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    let config = [COMPACT[0], COMPACT[1], (MIN_ISR, "1"), ("index.interval.bytes", "1")];
    s.create_segmented_on(Some(&[lagging, spare]), &config).await?;
    s.append_small("a", 0).await?;
    let end = s.skip_offsets([lagging, spare]).await?;
    for (offset, key) in (end..).zip(["b", "c", "d", "d"]) {
        s.append_small(key, offset).await?;
    }
    let left = [0, end, end + 1, end + 3];
    same("the first offset of a fetch behind a gap", s.offsets_from(end).await?.first(), Some(&end))?;
    s.await_compaction("a b c d", "a b c d").await?;
    s.has_offsets(&left).await?;
    s.move_to(&[lagging, spare]).await?;
    s.has_offsets(&left).await?;
    s.await_stage(Stage::Restarted).await?;
    s.has_offsets(&left).await
}
