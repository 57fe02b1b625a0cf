//! Scripts about fields of requests and responses that ordinary clients leave unset or unread.

use highwater_conformance_history::kafka::{LATEST, MAX_TIMESTAMP};
use highwater_wire::ErrorCode;
use highwater_wire::messages::add_partitions_to_txn::request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use highwater_wire::messages::{
    AddPartitionsToTxnRequest, FetchRequest, InitProducerIdRequest, ListOffsetsRequest,
};

use super::records::{BY_NAME, DEBUGGING, FUTURE_REPLICA, batch_of};
use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::wire::CONSUMER;
use crate::workload::kafka::commits::TRANSACTION_KEY;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Step, eventually, same, sleep_ms, sorted};

/// The first version of Fetch that has the replica id in `replica_state` (KIP-903).
const WITH_REPLICA_STATE: i16 = 15;

/// Only a `read_committed` fetch that reads the log lists aborted transactions. Errors have no offsets.
pub(super) async fn fetch_fields(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_partitions(1).await?;
    let mut request = FetchRequest { isolation_level: 1, ..s.fetch(1) };
    request.topics[0].partitions[0].last_fetched_epoch =
        s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let it = s.read("an offset beyond an empty log", request).await?;
    let found = (it.diverging_epoch.end_offset, it.aborted_transactions.map(|all| all.len()));
    same("where an empty log diverges, and its aborted transactions", found, (0, None))?;
    producer.write(s, "aborted").await?;
    producer.end(s, false).await?;
    s.await_state("CompleteAbort").await?;
    s.append(s.produce_one("k"), 2).await?;
    same("the offset of an open transaction", producer.write(s, "open").await?, 3)?;
    s.append(s.produce_one("k"), 4).await?;
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let (none, later) = (ErrorCode::NONE, epoch.saturating_add(100));
    // The offset, the current and the last fetched epoch, and the error and the aborted transactions.
    let cases = [
        ("an aborted record", (0, -1, -1), none, Some(vec![(producer.id, 0)])),
        ("the record after a marker", (2, epoch, epoch), none, Some(vec![])),
        ("the last stable offset", (3, -1, -1), none, Some(vec![])),
        ("the high watermark", (5, -1, -1), none, Some(vec![])),
        ("a diverging log", (6, -1, epoch), none, None),
        ("an offset after the end", (6, -1, -1), ErrorCode::OFFSET_OUT_OF_RANGE, None),
        ("a later leader epoch", (0, later, -1), ErrorCode::UNKNOWN_LEADER_EPOCH, None),
    ];
    for (step, fields, code, aborted) in cases {
        for isolation_level in [0, 1] {
            let mut request = FetchRequest { isolation_level, ..s.fetch(0) };
            let one = &mut request.topics[0].partitions[0];
            (one.fetch_offset, one.current_leader_epoch, one.last_fetched_epoch) = fields;
            let response = s.gets(step, request, code).await?;
            let it = &response.responses[0].partitions[0];
            let step = format!("{step} at isolation level {isolation_level}");
            same(
                &format!("the log start, last stable offset and high watermark for {step}"),
                [it.log_start_offset, it.last_stable_offset, it.high_watermark],
                if code == none { [0, 3, 5] } else { [-1; 3] },
            )?;
            let listed = it.aborted_transactions.as_ref();
            same(
                &format!("the aborted transactions for {step}"),
                listed.map(|all| Vec::from_iter(all.iter().map(|it| (it.producer_id, it.first_offset)))),
                aborted.clone().filter(|_| isolation_level == 1),
            )?;
            same(
                &format!("the current leader, preferred read replica and endpoints for {step}"),
                (it.current_leader.leader_id, it.preferred_read_replica, response.node_endpoints.len()),
                (-1, -1, 0),
            )?;
        }
    }
    producer.end(s, false).await
}

/// `read_committed` binds only consumers. Fetch and ListOffsets differ in which replica ids those are.
pub(super) async fn replica_ids(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_partitions(1).await?;
    let time = now() - 60_000;
    s.append(s.produce(batch_of("k", &[time])), 0).await?;
    same("the offset of an open transaction", producer.write(s, "open").await?, 1)?;
    for replica_id in [CONSUMER, DEBUGGING, FUTURE_REPLICA] {
        for version in [BY_NAME, WITH_REPLICA_STATE - 1, WITH_REPLICA_STATE] {
            let mut request = FetchRequest { isolation_level: 1, ..s.fetch(1) };
            match version {
                WITH_REPLICA_STATE => request.replica_state.replica_id = replica_id,
                _ => request.replica_id = replica_id,
            }
            s.version = Some(version);
            let data = s.read("an open transaction", request).await?;
            let step = format!("the unstable batches for replica {replica_id} in version {version}");
            same(&step, whole_batches(&data).count(), usize::from(replica_id == FUTURE_REPLICA))?;
        }
        for (timestamp, stable, unstable) in [(LATEST, 1, 2), (MAX_TIMESTAMP, -1, 1), (time + 1, -1, 1)] {
            let request = ListOffsetsRequest { replica_id, isolation_level: 1, ..s.look_up(timestamp, -1) };
            same(
                &format!("an offset in an open transaction for replica {replica_id}"),
                s.ok("an open transaction", request).await?.offset,
                if replica_id == CONSUMER { stable } else { unstable },
            )?;
        }
    }
    producer.end(s, false).await
}

/// From version 4 on, AddPartitionsToTxn adds or verifies for several transactions, each with its results.
pub(super) async fn batched_additions(s: &mut Script) -> Step {
    let mut first = Producer::newest(s).await?;
    s.create_partitions(2).await?;
    let node = s.transaction_coordinator().await?;
    let (mut other, mut unknown) = (s.other("second"), s.other("unknown"));
    other.take_name_at(node, TRANSACTION_KEY).await?;
    unknown.take_name_at(node, TRANSACTION_KEY).await?;
    let mut second = Producer::newest(&mut other).await?;
    let fenced = Producer { epoch: first.epoch + 1, ..first.clone() };
    let part = |of: &Script, producer: &Producer, verify_only, results: &[(i32, ErrorCode)]| {
        let partitions = results.iter().map(|it| it.0).collect();
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: of.name.clone(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only,
            topics: vec![AddPartitionsToTxnTopic { name: of.partition.name.clone(), partitions }],
        };
        (transaction, Vec::from_iter(results.iter().map(|(index, code)| (of.name.clone(), *index, code.0))))
    };
    let (none, absent) = (ErrorCode::NONE, ErrorCode::TRANSACTION_ABORTABLE);
    let unmapped = ErrorCode::INVALID_PRODUCER_ID_MAPPING;
    let refused = [(0, ErrorCode::OPERATION_NOT_ATTEMPTED), (2, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)];
    let rounds = [
        [
            part(&unknown, &first, false, &[(0, unmapped)]),
            part(s, &first, false, &[(0, none)]),
            part(&other, &second, true, &[(0, absent)]),
        ],
        [
            part(&other, &second, false, &refused),
            part(s, &first, true, &[(0, none), (1, absent)]),
            part(&unknown, &first, true, &[(1, unmapped)]),
        ],
        [
            part(s, &fenced, true, &[(0, ErrorCode::PRODUCER_FENCED)]),
            part(&unknown, &first, true, &refused),
            part(&other, &second, false, &[(1, none)]),
        ],
    ];
    for (version, round) in [4, 5, 4].into_iter().zip(rounds) {
        let (transactions, results): (Vec<_>, Vec<_>) = round.into_iter().unzip();
        let request = AddPartitionsToTxnRequest { transactions, ..Default::default() };
        eventually!(
            s,
            "the results of three transactions",
            {
                s.version = Some(version);
                let mut found = Vec::new();
                for one in s.whole("three transactions", request.clone()).await?.results_by_transaction {
                    for it in one.topic_results.iter().flat_map(|topic| &topic.results_by_partition) {
                        let id = one.transactional_id.clone();
                        found.push((id, it.partition_index, it.partition_error_code));
                    }
                }
                sorted(found)
            },
            sorted(results.concat())
        );
    }
    for (own, producer, index) in [(s, &mut first, 0), (&mut other, &mut second, 1)] {
        let added = own.await_state("Ongoing").await?.topics.into_iter().flat_map(|it| it.partitions);
        same("the partitions that were added", added.collect(), vec![index])?;
        producer.end(own, false).await?;
    }
    Ok(())
}

/// An idempotent producer always gets a new id. A refusal has no producer, and a leader names no leader.
pub(super) async fn producer_fields(s: &mut Script) -> Step {
    let producer = Producer::newest(s).await?;
    s.create_partitions(1).await?;
    let request = InitProducerIdRequest { transactional_id: None, ..s.init(0, (producer.id, 7)) };
    let given = s.ok("an idempotent producer with an id", request).await?;
    let found = (given.producer_id != producer.id, given.producer_epoch);
    same("whether an idempotent producer's id is new, and its epoch", found, (true, 0))?;
    let (step, fenced) = ("an epoch that was not given", ErrorCode::PRODUCER_FENCED);
    let it = s.gets(step, s.init(LONG_MS, (producer.id, 1000)), fenced).await?;
    same("the producer in a refused InitProducerId", (it.producer_id, it.producer_epoch), (-1, -1))?;
    let end = Producer { epoch: 1000, ..producer }.decision(s, false);
    let it = s.gets(step, end, fenced).await?;
    same("the producer in a refused EndTxn", (it.producer_id, it.producer_epoch), (-1, -1))?;

    s.append(s.produce_one("k"), 0).await?;
    for request in [s.produce_one("k"), s.produce(Vec::new())] {
        let found = s.whole("a write at the leader", request).await?;
        let leader = found.responses[0].partition_responses[0].current_leader.leader_id;
        same("the current leader and the endpoints", (leader, found.node_endpoints.len()), (-1, 0))?;
    }
    for (step, suffix, index, code) in [
        ("an unknown partition", "", 1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("an unknown topic", "-unknown", 0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("an invalid topic name", "/", 0, ErrorCode::INVALID_TOPIC_EXCEPTION),
    ] {
        let mut request = s.describe_producers();
        request.topics[0].name = format!("{}{suffix}", s.name).as_str().into();
        request.topics[0].partition_indexes = vec![index];
        same("the partition of an error", s.gets(step, request, code).await?.partition_index, index)?;
    }
    Ok(())
}

/// A transaction must not begin after the lowest sequence that failed verification in the newest epoch.
pub(super) async fn unverified_epochs(s: &mut Script) -> Step {
    let old = Producer::new(s, false, LONG_MS).await?;
    let mut new = Producer::new(s, false, LONG_MS).await?;
    s.create_partitions(1).await?;
    let at = |of: &Producer, sequence| Producer { sequences: [(0, sequence)].into(), ..of.clone() };
    let (fenced, unverified) = (ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::TRANSACTION_ABORTABLE);
    for (producer, code) in [(at(&old, 2), fenced), (at(&new, 5), unverified), (at(&old, 0), fenced)] {
        producer.produce(s, "a partition that was not added", "late", code).await?;
    }
    s.ok("a partition", new.add(s)).await?;
    // The leader looks for expired producers meanwhile, and must keep what it knows of this one.
    sleep_ms(700).await;
    let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
    at(&new, 6).produce(s, "the batch after an unverified one", "late", gap).await?;
    at(&new, 5).produce(s, "a batch after those of an earlier epoch", "a", ErrorCode::NONE).await?;
    new.end(s, true).await
}
