//! Scripts about the versions, limits and lists in requests about transactions.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{AddOffsetsToTxnRequest, ListTransactionsRequest};

use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

/// The default of `transaction.max.timeout.ms`.
const TIMEOUT_MAX_MS: i32 = 900_000;

/// Each API has PRODUCER_FENCED from its own version on. A successor also fences the retry of a bump.
pub(super) async fn fenced_versions(s: &mut Script) -> Step {
    let old = Producer::new(s, false, TIMEOUT_MAX_MS).await?;
    s.create_partitions(1).await?;
    s.gets(
        "too long a timeout",
        s.init(TIMEOUT_MAX_MS + 1, (-1, -1)),
        ErrorCode::INVALID_TRANSACTION_TIMEOUT,
    )
    .await?;
    let bump = s.init(LONG_MS, (old.id, old.epoch));
    s.ok("a bump", bump.clone()).await?;
    Producer::newest(s).await?;
    let offsets = AddOffsetsToTxnRequest {
        transactional_id: s.name.clone(),
        producer_id: old.id,
        producer_epoch: old.epoch,
        group_id: s.name.clone(),
    };
    for version in 0..=4 {
        let step = &format!("a fenced producer in version {version}");
        let since = |first| {
            if version < first { ErrorCode::INVALID_PRODUCER_EPOCH } else { ErrorCode::PRODUCER_FENCED }
        };
        let end = old.decision(s, false);
        s.version = Some(version);
        s.gets(step, end, since(2)).await?;
        s.version = Some(version);
        s.gets(step, offsets.clone(), since(2)).await?;
        if version <= 3 {
            s.version = Some(version);
            s.gets(step, old.add(s), since(2)).await?;
        }
        if version >= 3 {
            s.version = Some(version);
            s.gets(step, bump.clone(), since(4)).await?;
        }
    }
    let s = &mut s.other("unknown");
    let given = s.ok("a bump of an unknown id", s.init(LONG_MS, (old.id, 7))).await?;
    same(
        "whether its producer id is new, and its epoch",
        (given.producer_id != old.id, given.producer_epoch),
        (true, 0),
    )
}

/// Requests that are refused leave an open transaction as it is.
pub(super) async fn undisturbed_transaction(s: &mut Script) -> Step {
    let old = Producer::new(s, false, LONG_MS).await?;
    s.create_partitions(1).await?;
    let at = |of: &Producer, sequence| Producer { sequences: [(0, sequence)].into(), ..of.clone() };
    let (unverified, gap) = (ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    at(&old, 5).produce(s, "a partition that was not added", "late", unverified).await?;
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    producer.produce(s, "a partition that was not added", "late", unverified).await?;
    s.ok("a partition", producer.add(s)).await?;
    at(&producer, 1).produce(s, "the batch after an unverified one in a new epoch", "late", gap).await?;
    old.produce(
        s,
        "an epoch that only the coordinator has fenced",
        "late",
        ErrorCode::INVALID_PRODUCER_EPOCH,
    )
    .await?;
    producer.write(s, "a").await?;
    let (step, id) = ("another producer id", s.producer_id().await?);
    s.gets(step, s.init(LONG_MS, (id, producer.epoch)), ErrorCode::PRODUCER_FENCED).await?;
    for is_version_2 in [false, true] {
        let stranger = Producer { id, is_version_2, ..at(&producer, 0) };
        stranger.produce(s, step, "late", ErrorCode::INVALID_PRODUCER_ID_MAPPING).await?;
        let later = Producer { epoch: 1000, is_version_2, ..at(&producer, 0) };
        later.produce(s, "an epoch that was not given", "late", ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        Producer { is_version_2, ..at(&producer, 2) }
            .produce(s, "a gap in a transaction", "late", gap)
            .await?;
    }
    let mut internal = producer.add(s);
    internal.v3_and_below_topics[0].name = OFFSETS_TOPIC.into();
    s.gets("an internal topic", internal, ErrorCode::TOPIC_AUTHORIZATION_FAILED).await?;
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a")
}

/// One request adds two topics. The next coordinator lists the transaction, and ends it in both.
pub(super) async fn listed_transaction(s: &mut Script) -> Step {
    let (mut producer, mut other) = (Producer::new(s, false, LONG_MS).await?, s.other("second"));
    tokio::try_join!(s.create_partitions(1), other.create_partitions(1))?;
    let mut both = producer.add(s);
    both.v3_and_below_topics.extend(producer.add(&other).v3_and_below_topics);
    s.ok("two topics", both).await?;

    s.await_stage(Stage::Restarted).await?;
    let topics = s.await_state("Ongoing").await?.topics.into_iter().map(|it| (it.topic, it.partitions));
    same(
        "the transaction's topics",
        sorted(topics),
        vec![(s.name.clone(), vec![0]), (other.name.clone(), vec![0])],
    )?;
    let mut list = ListTransactionsRequest {
        state_filters: vec!["Empty".into(), "Ongoing".into(), "Other".into()],
        producer_id_filters: vec![-2, producer.id],
        duration_filter: 1,
        transactional_id_pattern: None,
    };
    eventually!(
        s,
        "the number of listed transactions, and the unknown states",
        s.ok("filters", list.clone())
            .await
            .map(|it| (it.transaction_states.len(), it.unknown_state_filters))?,
        (1, vec!["Other".into()])
    );
    list.state_filters = vec!["Other".into()];
    same("the transactions in an unknown state", s.ok("filters", list).await?.transaction_states.len(), 0)?;
    producer.end(s, true).await?;
    for partition in [s.partition.clone(), other.partition] {
        s.partition = partition;
        eventually!(s, "whether a topic has its marker", s.offset(LATEST).await? > 0, true);
    }
    Ok(())
}

/// Each marker of a request has its own result in each partition.
pub(super) async fn several_markers(s: &mut Script) -> Step {
    let ids = [Producer::newest(s).await?.id, s.producer_id().await?];
    s.create_partitions(2).await?;
    for (index, id, epoch, coordinator_epoch) in [(0, ids[0], 3, 1), (1, ids[1], 1, 3)] {
        s.partition.index = index;
        s.ok("a marker", s.abort_marker((id, epoch), coordinator_epoch)).await?;
    }
    let mut both = s.abort_marker((ids[0], 2), 2);
    both.markers.extend(s.abort_marker((ids[1], 2), 2).markers);
    both.markers.iter_mut().for_each(|it| it.topics[0].partition_indexes = vec![1, 2, 0]);
    let (all, unknown) =
        (s.whole("two markers", both).await?.markers, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0);
    for (id, codes, epochs) in [
        (ids[0], [ErrorCode::INVALID_PRODUCER_EPOCH.0, 0, unknown], (2, 2)),
        (ids[1], [0, ErrorCode::TRANSACTION_COORDINATOR_FENCED.0, unknown], (1, 3)),
    ] {
        let own = all.iter().filter(|it| it.producer_id == id).flat_map(|it| &it.topics);
        let found = sorted(own.flat_map(|it| &it.partitions).map(|it| (it.partition_index, it.error_code)));
        same("a marker's results", found, (0..).zip(codes).collect())?;
        let found = s.producer_state(id).await?.map(|it| (it.producer_epoch, it.coordinator_epoch));
        same("the producer's and the coordinator's epoch", found, Some(epochs))?;
    }
    Ok(())
}
