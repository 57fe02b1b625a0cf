//! Scripts that read the markers in a log, which consumers skip.

use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::{BatchBuilder, BatchHeader};
use highwater_wire::ErrorCode;

use super::cleaner_passes::horizon;
use super::cleanup::{COMPACT, HOUR};
use super::records::batch_from;
use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Stage, Step, eventually, is_current, same};

/// Later than that of any coordinator.
const COORDINATOR_EPOCH: i32 = 1_000_000;

/// Enough to fill a segment, which then grows when they get delete horizons.
const EMPTY_TRANSACTIONS: i16 = 28;

/// The markers from this offset to the high watermark.
async fn markers_from(s: &mut Script, mut offset: i64) -> Step<Vec<BatchHeader>> {
    let (end, mut all) = (s.offset(LATEST).await?, Vec::new());
    while offset < end {
        let data = s.read("markers", s.fetch(offset)).await?;
        let Some(last) = whole_batches(&data).last() else { break };
        offset = last.header().end_offset();
        all.extend(whole_batches(&data).map(|it| *it.header()).filter(BatchHeader::is_control));
    }
    Ok(all)
}

/// One pass gives a delete horizon to the marker of each empty transaction, whatever its producer wrote before it.
pub(super) async fn empty_transactions(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[COMPACT[0], COMPACT[1], ("delete.retention.ms", HOUR)])
        .await?;
    let idempotent = s.producer_id().await?;
    s.append(s.produce(batch_from(BatchBuilder::default().producer(idempotent, 0, 0), "a", &[now()])), 0)
        .await?;
    let needed = producer.write(s, "b").await? + 1;
    producer.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    for number in 0..EMPTY_TRANSACTIONS {
        let by = if number % 3 == 0 { (producer.id, producer.epoch) } else { (idempotent, number) };
        s.ok("an empty transaction", s.abort_marker(by, COORDINATOR_EPOCH)).await?;
    }
    s.roll().await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(
            s,
            "the markers without a delete horizon, and whether all markers are left",
            {
                let all = markers_from(s, 0).await?;
                let lasting = all.iter().filter(|it| horizon(**it).is_none()).map(|it| it.base_offset);
                (
                    Vec::from_iter(lasting),
                    all.iter().filter(|it| it.count == 1).count() > EMPTY_TRANSACTIONS as usize,
                )
            },
            (vec![needed], true)
        );
    }
    same("the committed keys", s.keys(true).await?.as_str(), "a b")
}

/// A marker for a group coordinator's partition and for another is written once to each, or is fenced in both.
pub(super) async fn offset_markers(s: &mut Script) -> Step {
    let mut offsets = Script { name: OFFSETS_TOPIC.into(), ..s.fork() };
    offsets.partition.name = offsets.name.clone();
    s.ok("a group's coordinator", s.fetch_all_offsets()).await?;
    let topic = offsets.ok("the offsets topic", offsets.metadata()).await?;
    let chosen = &topic.partitions[s.client.rng.usize(..topic.partitions.len().max(1))];
    offsets.partition =
        Partition::new(OFFSETS_TOPIC, 0, topic.topic_id, chosen.partition_index, Policy::Nothing);
    let leader = s.broker("a leader", chosen.leader_id)?;
    s.create_replicas(&[leader], &[]).await?;
    s.append(s.produce_one("a"), 0).await?;
    let (id, start) = (s.producer_id().await?, offsets.offset(LATEST).await?);
    for (step, epoch, coordinator_epoch, code) in [
        ("a first marker", 3, 5, ErrorCode::NONE),
        ("an earlier producer epoch", 2, 5, ErrorCode::INVALID_PRODUCER_EPOCH),
        ("an earlier coordinator epoch", 3, 4, ErrorCode::TRANSACTION_COORDINATOR_FENCED),
        ("later epochs", 4, 6, ErrorCode::NONE),
    ] {
        let mut request = s.abort_marker((id, epoch), coordinator_epoch);
        request.markers[0].topics.append(&mut offsets.abort_marker((id, epoch), 0).markers[0].topics);
        s.node = Some(leader);
        let response = s.whole(step, request).await?;
        let results = response.markers.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
        let codes = Vec::from_iter(results.map(|it| ErrorCode(it.error_code)));
        if codes.iter().any(|code| code.is_retriable()) {
            s.attempt.disturb();
        }
        same(&format!("the results of WriteTxnMarkers for {step}"), codes, vec![code; 2])?;
    }
    for (s, start) in [(s, 0), (&mut offsets, start)] {
        let mut own = markers_from(s, start).await?;
        own.retain(|it| it.producer_id == id);
        same(
            "the epochs of a producer's markers",
            own.iter().map(|it| it.producer_epoch).collect(),
            vec![3, 4],
        )?;
        own.iter().try_for_each(|it| is_current("the timestamp of a marker", it.max_timestamp))?;
    }
    Ok(())
}
