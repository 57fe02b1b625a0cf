//! Gives a log offsets that do not fit into 32 bits. No run could write that many records, so a proxy leaves a gap, as a cleaner may.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::ProduceRequest;

use super::cleanup::COMPACT;
use super::records::FILLER;
use super::script::Script;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same};

/// A few batches later, an offset does not fit into 32 bits without a sign either.
const GAP: i64 = (1 << 32) - 20;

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
            "whether a follower fetches on from a batch behind a gap of almost 2^32 offsets",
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

    /// Returns the record's offset.
    async fn write_key(&mut self, key: &str) -> Step<i64> {
        Ok(self.ok("a record behind a gap", self.produce_one(key)).await?.base_offset)
    }
}

/// Kafka's indexes hold offsets relative to their segment, in 31 bits. So neither a follower nor the cleaner may put
/// records from both sides of the gap into one segment.
pub(super) async fn compacted_gap(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_segmented_on(Some(&[lagging, spare]), &[COMPACT[0], COMPACT[1], (MIN_ISR, "1")]).await?;
    s.append(s.produce_one("a"), 0).await?;
    let end = s.skip_offsets([lagging, spare]).await?;
    s.append(s.produce_one("b"), end).await?;
    let mut offsets = vec![0, end];
    // After the first pass, what is left of the first two segments would fit into one.
    for (key, left) in [("c", "a b c"), ("d", "a b c d")] {
        s.write_key(key).await?;
        offsets.push(s.write_key(key).await?);
        s.await_compaction(left, left).await?;
    }
    s.move_to(&[lagging, spare]).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for (place, &from) in offsets.iter().enumerate() {
            eventually!(
                s,
                "the offsets of the records on both sides of a gap",
                Vec::from_iter(
                    s.keyed_records(from, 1 << 20, false).await?.iter().filter_map(|it| it.offset)
                ),
                offsets[place..].to_vec()
            );
        }
    }
    Ok(())
}
