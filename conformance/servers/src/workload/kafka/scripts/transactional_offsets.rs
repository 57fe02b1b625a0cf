//! Scripts about offsets that transactions commit (KIP-447).

use highwater_wire::messages::{OffsetCommitRequest, TxnOffsetCommitRequest};
use highwater_wire::{ErrorCode, Str};

use super::groups::Member;
use super::offsets::WITH_RETENTION;
use super::script::{LONG_MS, OFFSET_FETCH_BY_NAME, Script};
use super::transactions::Producer;
use crate::workload::kafka::txn_producer::OLD_END;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

#[derive(Clone, Copy)]
enum Write {
    Plain,
    Deletion,
    /// By the producer with this index.
    Transactional(usize),
}

/// The writes to each partition's offset.
const ORDERS: [&[Write]; 6] = {
    use Write::{Deletion, Plain, Transactional};
    [
        &[Transactional(0), Plain],
        &[Plain, Transactional(0)],
        &[Transactional(0), Transactional(1)],
        &[Transactional(1), Transactional(0)],
        &[Transactional(0), Plain, Transactional(0)],
        &[Transactional(1), Deletion],
    ]
};

/// The last write to an offset wins, whichever marker comes last, and whichever coordinator gets the markers.
pub(super) async fn overlapping_offsets(s: &mut Script) -> Step {
    let mut ids = [s.other("a"), s.other("b")];
    let mut producers = [Producer::newest(&mut ids[0]).await?, Producer::newest(&mut ids[1]).await?];
    s.create_partitions(ORDERS.len()).await?;
    let (mut group, mut offset, mut expected) = (s.moving_group("group").await?, 1, Vec::new());
    for stage in [Stage::Healthy, Stage::Rejoined] {
        expected.clear();
        for (index, writes) in (0..).zip(ORDERS) {
            group.partition.index = index;
            for &write in writes {
                offset += 1;
                match write {
                    Write::Plain => group.ok("an offset", group.commit(offset, "")).await?,
                    Write::Deletion => group.ok("a pending offset", group.delete_offset()).await?,
                    Write::Transactional(by) => {
                        let request = TxnOffsetCommitRequest {
                            transactional_id: ids[by].name.clone(),
                            group_id: group.name.clone(),
                            ..producers[by].commit(&group, offset)
                        };
                        group.ok("an offset", request).await?;
                    }
                }
            }
            expected.extend((!matches!(writes, [.., Write::Deletion])).then_some(offset));
        }
        group.await_stage(stage).await?;
        for (producer, id) in producers.iter_mut().zip(&mut ids) {
            id.await_stage(stage).await?;
            producer.end(id, true).await?;
            id.await_state("CompleteCommit").await?;
        }
        same("the last offsets that were written", &group.offsets().await?, &expected)?;
    }
    group.await_stage(Stage::Restarted).await?;
    same("the last offsets that were written", group.offsets().await?, expected)
}

/// An offset does not expire while another is pending for its partition, and neither does a group that has only a pending one, until it is aborted.
pub(super) async fn pending_expiry(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_group(2).await?;
    let (mut aborted, mut new) = (s.other("aborted"), s.other("new"));
    let request = TxnOffsetCommitRequest { group_id: aborted.name.clone(), ..producer.commit(s, 2) };
    aborted.ok("a new group", request).await?;
    producer.end(s, false).await?;
    let request = TxnOffsetCommitRequest { group_id: new.name.clone(), ..producer.commit(s, 2) };
    new.ok("a new group", request).await?;
    s.ok("an offset", producer.commit(s, 2)).await?;
    for index in 0..2 {
        (s.partition.index, s.version) = (index, Some(WITH_RETENTION));
        s.ok("a retention time", OffsetCommitRequest { retention_time_ms: 1, ..s.commit(3, "") }).await?;
    }
    eventually!(s, "an expired offset", s.any_offset().await?, Some(-1));
    s.partition.index = 0;
    same("an expired offset before a pending one", s.any_offset().await?, Some(3))?;
    s.await_stage(Stage::Rejoined).await?;
    new.await_stage(Stage::Rejoined).await?;
    aborted.await_stage(Stage::Rejoined).await?;
    aborted
        .until(
            "a group whose only offset was aborted",
            aborted.describe_group(),
            ErrorCode::GROUP_ID_NOT_FOUND,
        )
        .await?;
    producer.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    same("the offsets of a group that a transaction created", new.offsets().await?, vec![2])
}

/// A transaction that commits brings back no offset of a deleted group or topic.
pub(super) async fn deleted_pending_offsets(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_group(2).await?;
    s.partition.index = 1;
    for deletes_topic in [false, true] {
        s.ok("an offset", producer.commit(s, 2)).await?;
        if deletes_topic {
            s.ok("another partition", s.commit_each(&[(0, 3, "")])).await?;
            s.ok("a topic with a pending offset", s.delete_topic()).await?;
        } else {
            s.ok("a group with a pending offset", s.delete_group()).await?;
        }
        eventually!(s, "the offsets after a deletion", s.offsets().await?, vec![]);
        producer.end(s, true).await?;
        s.await_state("CompleteCommit").await?;
        same("the offsets after a deletion and a commit", s.offsets().await?, vec![])?;
    }
    s.await_stage(Stage::Restarted).await?;
    same("the offsets after a deletion and a commit", s.offsets().await?, vec![])
}

impl Script {
    async fn any_offset(&mut self) -> Step<Option<i64>> {
        Ok(self.ok("any offset", self.fetch_offset(false)).await?.first().map(|it| it.1))
    }

    /// Which of three partitions of this topic and of a missing one get an error in a stable fetch.
    async fn unstable_partitions(&mut self) -> Step<Vec<(Str, i32, i16)>> {
        let mut request = self.fetch_offset(true);
        let topics = request.groups[0].topics.get_or_insert_default();
        topics[0].partition_indexes = vec![0, 1, 2];
        topics.push(topics[0].clone());
        topics[1].name = "absent".into();
        self.version = Some(OFFSET_FETCH_BY_NAME);
        let groups = self.whole("two topics", request).await?.groups;
        let all = groups.iter().flat_map(|group| &group.topics).flat_map(|topic| {
            topic.partitions.iter().map(|it| (topic.name.clone(), it.partition_index, it.error_code))
        });
        Ok(sorted(all.filter(|it| it.2 != 0)))
    }
}

/// Two producers have offsets pending in one group during the restart (KIP-447).
pub(super) async fn pending_offsets(s: &mut Script) -> Step {
    let mut first = Producer::newest(s).await?;
    s.create_group(3).await?;
    let mut other = s.other("second");
    let mut second = Producer::new(&mut other, false, LONG_MS).await?;
    s.ok("an offset", first.commit(s, 2)).await?;
    first.end(s, false).await?;
    same("the offsets after an abort", s.offsets().await?, vec![1])?;
    let mut member = Member::new(s, None);
    member.join_alone(s).await?;
    let own = member.heartbeat();
    let members = [
        (Str::from_static("stranger"), own.generation_id, ErrorCode::UNKNOWN_MEMBER_ID),
        (own.member_id.clone(), i32::MAX, ErrorCode::ILLEGAL_GENERATION),
        (own.member_id, own.generation_id, ErrorCode::NONE),
    ];
    for (member_id, generation_id, code) in members {
        s.gets(
            "a member and its generation",
            TxnOffsetCommitRequest { member_id, generation_id, ..first.commit(s, 3) },
            code,
        )
        .await?;
    }
    s.ok("no member", first.commit(s, 4)).await?;
    s.version = Some(OLD_END);
    s.gets("a group that was not added", second.commit(&other, 5), ErrorCode::TRANSACTION_ABORTABLE).await?;
    other.ok("a group", second.add_group(&other)).await?;
    for index in [0, 1] {
        (other.partition.index, s.version) = (index, Some(OLD_END));
        s.ok("an offset", second.commit(&other, 5)).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for (index, code) in [
            (2, ErrorCode::NONE),
            (1, ErrorCode::UNSTABLE_OFFSET_COMMIT),
            (0, ErrorCode::UNSTABLE_OFFSET_COMMIT),
        ] {
            s.partition.index = index;
            s.gets("a stable offset", s.fetch_offset(true), code).await?;
        }
        let pending = [0, 1].map(|index| (s.name.clone(), index, ErrorCode::UNSTABLE_OFFSET_COMMIT.0));
        eventually!(s, "the unstable partitions of six", s.unstable_partitions().await?, pending.to_vec());
        s.gets("all stable offsets", s.fetch_all_offsets(), ErrorCode::UNSTABLE_OFFSET_COMMIT).await?;
        same(
            "the offset before the pending ones",
            s.ok("any offset", s.fetch_offset(false)).await?,
            vec![(0, 1, 0, String::new())],
        )?;
    }
    second.end(&mut other, false).await?;
    other.await_state("CompleteAbort").await?;
    s.gets("the other producer's offset", s.fetch_offset(true), ErrorCode::UNSTABLE_OFFSET_COMMIT).await?;
    first.end(s, true).await?;
    same(
        "the offsets after the commit",
        s.ok("all offsets", s.fetch_all_offsets()).await?,
        vec![(0, 4, 7, "t".to_owned())],
    )
}
