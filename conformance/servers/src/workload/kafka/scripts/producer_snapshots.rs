//! Scripts about producers that only a snapshot remembers.

use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;

use super::records::batch_from;
use super::script::Script;
use crate::client::now;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Roles, Stage, Step, same, sorted};

/// A producer's id, epoch, last sequence, last timestamp, coordinator epoch and open transaction.
type Known = (i64, i32, i32, i64, i32, i64);

impl Script {
    pub(super) async fn producers(&mut self) -> Step<Vec<Known>> {
        let all = self.ok("a partition", self.describe_producers()).await?.active_producers;
        Ok(sorted(all.into_iter().map(|it| {
            let (id, epoch, start) = (it.producer_id, it.producer_epoch, it.current_txn_start_offset);
            (id, epoch, it.last_sequence, it.last_timestamp, it.coordinator_epoch, start)
        })))
    }
}

/// Producers outlast their records and a clean stop, whether those were in a deleted segment or in the active one.
/// After a crash, Kafka 4.3.1 may rebuild its snapshots from the records that are left.
pub(super) async fn remembered_producers(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let (node, time) = (nodes[nodes.len() - 1], now());
    s.create_segmented_on(Some(&[node]), &[]).await?;
    // A leader takes any producer id, so a snapshot must hold the least and the greatest.
    let [early, marked, unwritten, late] = [0, 1, 1 << 32, i64::MAX];
    let from = |id, epoch, sequence, count| {
        batch_from(BatchBuilder::default().producer(id, epoch, sequence), "k", &vec![time; count])
    };
    // A producer, its epoch, the first sequence, size and offset of its batch, and its next sequence.
    let batches = [(marked, 3, 0, 2, 0, 2), (early, 2, i32::MAX, 2, 2, 1), (late, 1, 4, 1, 10, 5)];
    for (id, epoch, sequence, count, offset, _) in &batches[..2] {
        s.append(s.produce(from(*id, *epoch, *sequence, *count)), *offset).await?;
    }
    for id in [marked, unwritten] {
        s.ok("a marker", s.abort_marker((id, 3), 5)).await?;
    }
    s.roll().await?;

    s.await_without_kill(Stage::StillLost, node).await?;
    s.append(s.produce(from(late, 1, 4, 1)), 10).await?;
    s.append(s.produce_one("k"), 11).await?;
    let before = s.producers().await?;
    same("the number of producers", before.len(), 4)?;
    s.ok("the records of all producers", s.delete_records(11)).await?;
    for stage in [Stage::StillLost, Stage::Restarted] {
        s.await_without_kill(stage, node).await?;
        same("the producers without records", &s.producers().await?, &before)?;
        for (id, epoch, sequence, count, offset, next) in batches {
            let found =
                s.ok("the retry of a deleted batch", s.produce(from(id, epoch, sequence, count))).await?;
            same("its offset and the log start", (found.base_offset, found.log_start_offset), (offset, 11))?;
            s.gets("a gap", s.produce(from(id, epoch, next + 1, 1)), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)
                .await?;
            s.gets("an older epoch", s.produce(from(id, epoch - 1, 0, 1)), ErrorCode::INVALID_PRODUCER_EPOCH)
                .await?;
        }
        let (marker, gap) = (s.abort_marker((unwritten, 3), 4), s.produce(from(unwritten, 3, 1, 1)));
        s.gets("an earlier coordinator", marker, ErrorCode::TRANSACTION_COORDINATOR_FENCED).await?;
        s.gets("a gap after a marker", gap, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
    }
    for ((id, epoch, .., next), offset) in batches.into_iter().zip(12..) {
        s.append(s.produce(from(id, epoch, next, 1)), offset).await?;
    }
    Ok(())
}

/// A leader truncates two segments, back to the snapshot of its last roll but one. Only that has the producer's deleted batch.
pub(super) async fn truncated_producer(s: &mut Script) -> Step {
    let (Roles { isolated, spare, .. }, time) = (s.attempt.roles()?, now());
    s.needs_clean_rejoin()?;
    s.create_segmented_on(Some(&[isolated, spare]), &[(MIN_ISR, "1")]).await?;
    let id = s.producer_id().await?;
    let from = |sequence| batch_from(BatchBuilder::default().producer(id, 0, sequence), "k", &[time]);
    s.append(s.produce(from(0)), 0).await?;
    for offset in 1..4 {
        s.append(s.produce_one("k"), offset).await?;
    }
    let before = s.producers().await?;
    s.ok("the records of a producer", s.delete_records(3)).await?;
    s.await_isr(&[isolated, spare]).await?;
    s.await_stage(Stage::Isolated).await?;
    for sequence in 1..4 {
        s.once(isolated, ProduceRequest { acks: 1, ..s.produce(from(sequence)) }, 300).await?;
    }
    s.await_takeover().await?;
    s.append(s.produce_one("k"), 4).await?;
    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&[isolated, spare]).await?;
    same("a producer without records after a truncation", s.producers().await?, before)?;
    s.append(s.produce(from(0)), 0).await?;
    s.append(s.produce(from(1)), 5).await
}
