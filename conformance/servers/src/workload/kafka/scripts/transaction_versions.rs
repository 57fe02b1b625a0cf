//! Scripts that commit offsets in transactions, in each version and with entries that are refused.

use highwater_wire::messages::TxnOffsetCommitRequest;
use highwater_wire::messages::txn_offset_commit::request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use highwater_wire::{ErrorCode, Str};

use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

/// The first versions of TxnOffsetCommit with leader epochs, and with TRANSACTION_ABORTABLE.
const WITH_EPOCHS: i16 = 2;
const ABORTABLE: i16 = 4;

/// The first version of TxnOffsetCommit and of EndTxn that stands for transaction version 2.
const BUMPING: i16 = 5;

/// The default of `offset.metadata.max.bytes`.
const METADATA_MAX: usize = 4096;

/// One transaction for each version of its requests commits an offset. A commit that comes after its end is refused.
pub(super) async fn offset_versions(s: &mut Script) -> Step {
    let producer = Producer::new(s, false, LONG_MS).await?;
    s.create_group(BUMPING as usize + 1).await?;
    let mut expected = Vec::new();
    for version in 0..=BUMPING {
        let (step, offset) = (&format!("version {version}"), 10 + i64::from(version));
        s.partition.index = version.into();
        if version < BUMPING {
            s.version = Some(version);
            s.ok(step, producer.add_group(s)).await?;
        }
        s.version = Some(version);
        s.ok(step, producer.commit(s, offset)).await?;
        let topics =
            s.await_state("Ongoing").await?.topics.into_iter().map(|it| (it.topic, it.partitions.len()));
        same("the topics of a transaction with offsets", topics.collect(), vec![(OFFSETS_TOPIC.into(), 1)])?;
        let end = producer.decision(s, true);
        s.version = Some(version);
        let given = s.ok(step, end).await?;
        if version == BUMPING {
            same(
                "the next producer",
                (given.producer_id, given.producer_epoch),
                (producer.id, producer.epoch + 1),
            )?;
        }
        s.await_state("CompleteCommit").await?;
        expected.push((
            s.partition.index,
            offset,
            if version < WITH_EPOCHS { -1 } else { 7 },
            "t".to_owned(),
        ));
        let code = match version {
            BUMPING => ErrorCode::INVALID_PRODUCER_EPOCH,
            ABORTABLE => ErrorCode::TRANSACTION_ABORTABLE,
            3 => ErrorCode::INVALID_TXN_STATE,
            _ => continue,
        };
        // Kafka 4.3.1 chooses the code by the first of the verifications that it sends together.
        let step = &format!("a late commit in {step}");
        eventually!(
            s,
            step,
            {
                s.version = Some(version);
                s.ask(step, producer.commit(s, 99), code).await?.0
            },
            code
        );
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        same("the offsets of all versions", &s.ok("all offsets", s.fetch_all_offsets()).await?, &expected)?;
    }
    Ok(())
}

/// Each entry of a commit has its own result, and a commit that is refused leaves nothing pending.
pub(super) async fn refused_offsets(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_group(4).await?;
    let (unknown, missing) = (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, s.other("unknown").name);
    let (own, longest) = (s.name.clone(), "m".repeat(METADATA_MAX));
    s.partition.index = 4;
    s.gets("only an unknown partition", producer.commit(s, 2), unknown).await?;
    s.partition.index = 3;
    let step = "a transaction that only a refused commit would have begun";
    producer.try_end(s, step, true, ErrorCode::INVALID_TXN_STATE).await?;

    let entries = [
        (&missing, 0, None, unknown),
        (&own, -1, None, unknown),
        (&own, 0, Some(format!("{longest}m")), ErrorCode::OFFSET_METADATA_TOO_LARGE),
        (&own, 4, None, unknown),
        (&own, 1, None, ErrorCode::NONE),
        (&own, 2, Some(longest.clone()), ErrorCode::NONE),
    ];
    let topics = [&missing, &own].map(|name| {
        let partitions = entries.iter().filter(|it| it.0 == name).map(|(_, index, metadata, _)| {
            TxnOffsetCommitRequestPartition {
                partition_index: *index,
                committed_offset: 10 + i64::from(*index),
                committed_leader_epoch: 7,
                committed_metadata: metadata.as_deref().map(Into::into),
            }
        });
        TxnOffsetCommitRequestTopic { name: name.clone(), partitions: partitions.collect() }
    });
    let request = TxnOffsetCommitRequest { topics: topics.into(), ..producer.commit(s, 0) };
    eventually!(
        s,
        "the result of each entry",
        sorted(s.whole("several entries", request.clone()).await?.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (topic.name.clone(), it.partition_index, it.error_code))
        })),
        sorted(entries.iter().map(|(name, index, _, code)| ((*name).clone(), *index, code.0)))
    );

    let (valid, stranger) = (producer.commit(s, 99), s.producer_id().await?);
    let with = |change: &dyn Fn(&mut TxnOffsetCommitRequest)| {
        let mut request = valid.clone();
        change(&mut request);
        request
    };
    let invalid = [
        ("an empty group id", with(&|it| it.group_id = Str::default()), ErrorCode::INVALID_GROUP_ID),
        (
            "another producer id",
            with(&|it| it.producer_id = stranger),
            ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ),
        (
            "an epoch that was not given",
            with(&|it| it.producer_epoch = 1000),
            ErrorCode::INVALID_PRODUCER_EPOCH,
        ),
    ];
    for (step, request, code) in invalid {
        for version in [ABORTABLE, BUMPING] {
            s.version = Some(version);
            s.gets(step, request.clone(), code).await?;
        }
    }
    s.gets("an offset that was only refused", s.fetch_offset(true), ErrorCode::NONE).await?;
    producer.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    let expected = vec![(0, 1, 0, String::new()), (1, 11, 7, String::new()), (2, 12, 7, longest)];
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        same(
            "the offsets that were accepted",
            &s.ok("all offsets", s.fetch_all_offsets()).await?,
            &expected,
        )?;
    }
    Ok(())
}
