//! Scripts about writes that mix producers, and about writes and markers at a broker that does not lead.

use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::BatchBuilder;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;
use highwater_wire::messages::produce::request::PartitionProduceData;

use super::records::{BY_NAME, batch_from, batch_of};
use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::txn_producer::OLD_PRODUCE;
use crate::workload::scripts::{Step, eventually, same, sorted};

fn transactional(id: i64, epoch: i16, sequence: i32) -> Vec<u8> {
    batch_from(BatchBuilder::default().producer(id, epoch, sequence).transactional(), "k", &[now()])
}

/// A request with the script's transactional id, and a batch for each partition.
fn write_each(s: &Script, batches: Vec<Vec<u8>>) -> ProduceRequest {
    let mut request = ProduceRequest { transactional_id: Some(s.name.clone()), ..s.produce(Vec::new()) };
    let one = |(index, batch): (i32, Vec<u8>)| PartitionProduceData { index, records: Some(batch.into()) };
    request.topic_data[0].partition_data = (0..).zip(batches).map(one).collect();
    request
}

/// Each partition's error code and offset.
async fn results(s: &mut Script, version: i16, request: &ProduceRequest) -> Step<Vec<(ErrorCode, i64)>> {
    s.version = Some(version);
    let all = s.whole("several batches", request.clone()).await?.responses;
    let all = all.into_iter().flat_map(|it| it.partition_responses);
    let all = sorted(all.map(|it| (it.index, it.error_code, it.base_offset)));
    Ok(all.into_iter().map(|(_, code, offset)| (ErrorCode(code), offset)).collect())
}

/// A request is in one transaction at most. Its other batches need no verification, and do not join the transaction.
pub(super) async fn mixed_producers(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    let (id, epoch, other) = (producer.id, producer.epoch, s.producer_id().await?);
    s.create_partitions(3).await?;
    producer.write(s, "k").await?;
    for index in [1, 2] {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    for version in [OLD_PRODUCE, BY_NAME + 1] {
        for second in [transactional(other, epoch, 0), transactional(id, epoch + 1, 0)] {
            let request = write_each(s, vec![transactional(id, epoch, 1), second, batch_of("k", &[now()])]);
            let refused = vec![(ErrorCode::INVALID_PRODUCER_ID_MAPPING, -1); 3];
            same("the results for two producers or epochs", results(s, version, &request).await?, refused)?;
        }
    }
    let idempotent = |id| batch_from(BatchBuilder::default().producer(id, 0, 0), "k", &[now()]);
    let request =
        write_each(s, vec![transactional(id, epoch, 1), transactional(id, epoch, 0), idempotent(other)]);
    eventually!(
        s,
        "the results for an open transaction, a partition that was not added, and another producer",
        results(s, OLD_PRODUCE, &request).await?,
        vec![(ErrorCode::NONE, 1), (ErrorCode::TRANSACTION_ABORTABLE, -1), (ErrorCode::NONE, 1)]
    );
    eventually!(
        s,
        "the results in a version that adds partitions",
        results(s, BY_NAME + 1, &request).await?,
        vec![(ErrorCode::NONE, 1); 3]
    );
    let topics = s.await_state("Ongoing").await?.topics;
    same(
        "the transaction's partitions",
        topics.into_iter().flat_map(|it| it.partitions).collect(),
        vec![0, 1],
    )?;

    // The connection must close. A broker that ignores the request lets the script wait in vain.
    let request = ProduceRequest { acks: 0, ..s.produce(transactional(id, epoch, 0)) };
    let answer = s.once(s.client.shared.context.nodes()[0], request, LONG_MS).await?;
    same("the response to a transaction without its id, with acks=0", answer.map(|it| it.0), None)?;

    producer.end(s, false).await?;
    s.await_state("CompleteAbort").await?;
    for (index, end, keys) in [(0, 3, ""), (1, 3, "k"), (2, 2, "k k")] {
        s.partition.index = index;
        same("the end after the markers", s.offset(LATEST).await?, end)?;
        eventually!(s, "the committed keys", s.keys(true).await?.as_str(), keys);
    }
    Ok(())
}

/// Only a partition's leader begins a transaction or takes a marker.
pub(super) async fn misdirected_writes(s: &mut Script) -> Step {
    let producer = Producer::newest(s).await?;
    let nodes = s.client.shared.context.nodes();
    s.create_replicas(&nodes[..nodes.len().min(2)], &[]).await?;
    let (moved, unknown) = (ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let cases = [
        ("an unknown partition", 1, unknown, unknown),
        ("a follower", 0, moved, moved),
        ("a broker without a replica", 0, moved, unknown),
    ];
    for (node, (step, index, of_write, of_marker)) in nodes.into_iter().zip(cases) {
        s.partition.index = index;
        for is_version_2 in [false, true] {
            s.node = Some(node);
            Producer { is_version_2, ..producer.clone() }.produce(s, step, "k", of_write).await?;
        }
        s.node = Some(node);
        s.gets(step, s.abort_marker((producer.id, producer.epoch), 0), of_marker).await?;
    }
    s.partition.index = 0;
    same("the end after misdirected writes", s.offset(LATEST).await?, 0)?;
    let step = "a transaction that only misdirected writes would have begun";
    producer.try_end(s, step, true, ErrorCode::INVALID_TXN_STATE).await.map(drop)
}
