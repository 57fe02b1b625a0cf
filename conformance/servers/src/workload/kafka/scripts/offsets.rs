//! Scripts about committed offsets.

use std::collections::BTreeMap;

use highwater_wire::messages::offset_commit::request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use highwater_wire::messages::offset_delete::request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use highwater_wire::messages::offset_fetch::request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use highwater_wire::messages::{
    DeleteGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
};
use highwater_wire::{ApiKey, ErrorCode};

use super::consumer_groups::Consumer;
use super::group_failover::TERMS;
use super::groups::Member;
use super::script::{HOUR_MS, Script, needs};
use crate::workload::kafka::EXPIRY_INTERVAL;
use crate::workload::kafka::commits::GROUP_KEY;
use crate::workload::scripts::{Stage, Step, eventually, same};

/// The last version of OffsetCommit with a retention time.
pub(super) const WITH_RETENTION: i16 = 4;

/// The first version of OffsetFetch with topic ids.
const FETCH_BY_ID: i16 = 10;

/// The same for OffsetCommit.
pub(super) const COMMIT_BY_ID: i16 = 10;

impl Script {
    /// A commit from outside the group, with the leader epoch 0.
    pub(super) fn commit(&self, committed_offset: i64, metadata: &str) -> OffsetCommitRequest {
        let partitions = vec![OffsetCommitRequestPartition {
            partition_index: self.partition.index,
            committed_offset,
            committed_leader_epoch: 0,
            committed_metadata: Some(metadata.into()),
        }];
        let topics = vec![OffsetCommitRequestTopic {
            name: self.partition.name.clone(),
            topic_id: self.partition.id,
            partitions,
        }];
        OffsetCommitRequest { group_id: self.name.clone(), topics, ..Default::default() }
    }

    /// The same for several partitions, each with its offset and metadata.
    pub(super) fn commit_each(&self, entries: &[(i32, i64, &str)]) -> OffsetCommitRequest {
        let mut request = self.commit(0, "");
        let one = |&(partition_index, offset, metadata): &(i32, i64, &str)| OffsetCommitRequestPartition {
            partition_index,
            ..self.commit(offset, metadata).topics[0].partitions[0].clone()
        };
        request.topics[0].partitions = entries.iter().map(one).collect();
        request
    }

    pub(super) fn fetch_offset(&self, require_stable: bool) -> OffsetFetchRequest {
        let (name, partition_indexes) = (self.partition.name.clone(), vec![self.partition.index]);
        let old =
            OffsetFetchRequestTopic { name: name.clone(), partition_indexes: partition_indexes.clone() };
        let topics =
            Some(vec![OffsetFetchRequestTopics { name, topic_id: self.partition.id, partition_indexes }]);
        let groups =
            vec![OffsetFetchRequestGroup { group_id: self.name.clone(), topics, ..Default::default() }];
        OffsetFetchRequest { group_id: self.name.clone(), topics: Some(vec![old]), groups, require_stable }
    }

    pub(super) fn fetch_all_offsets(&self) -> OffsetFetchRequest {
        let mut request = self.fetch_offset(true);
        (request.topics, request.groups[0].topics) = (None, None);
        request
    }

    /// All of the group's offsets, in ascending order.
    pub(super) async fn offsets(&mut self) -> Step<Vec<i64>> {
        // The next version leaves deleted topics out in any case.
        self.version = Some(9);
        let all = self.ok("all offsets", self.fetch_all_offsets()).await?;
        Ok(crate::workload::scripts::sorted(all.into_iter().map(|(_, offset, ..)| offset)))
    }

    pub(super) fn delete_offset(&self) -> OffsetDeleteRequest {
        let partitions = vec![OffsetDeleteRequestPartition { partition_index: self.partition.index }];
        let topics = vec![OffsetDeleteRequestTopic { name: self.partition.name.clone(), partitions }];
        OffsetDeleteRequest { group_id: self.name.clone(), topics }
    }

    pub(super) fn delete_group(&self) -> DeleteGroupsRequest {
        DeleteGroupsRequest { groups_names: vec![self.name.clone()] }
    }

    /// Creates the script's topic, and commits an offset so that the group is never removed.
    pub(super) async fn create_group(&mut self, partitions: usize) -> Step {
        self.needs_setting(EXPIRY_INTERVAL)?;
        self.create_partitions(partitions).await?;
        self.ok("a new group", self.commit(1, "")).await
    }

    /// Another such group, which reads the same topic.
    pub(super) async fn other_group(&mut self, suffix: &str) -> Step<Self> {
        let mut other = self.other(suffix);
        other.ok("a new group", other.commit(1, "")).await?;
        Ok(other)
    }
}

pub(super) async fn commits(s: &mut Script) -> Step {
    s.create_group(3).await?;
    s.ok("an empty group", s.delete_group()).await?;
    s.gets("a deleted group", s.delete_group(), ErrorCode::GROUP_ID_NOT_FOUND).await?;
    s.gets("a deleted group", s.delete_offset(), ErrorCode::GROUP_ID_NOT_FOUND).await?;
    same(
        "no offset",
        s.ok("a deleted group", s.fetch_offset(true)).await?,
        vec![(0, -1, -1, String::new())],
    )?;
    for (version, code) in [(8, ErrorCode::ILLEGAL_GENERATION), (9, ErrorCode::GROUP_ID_NOT_FOUND)] {
        s.version = Some(version);
        s.gets(
            "a generation of a deleted group",
            OffsetCommitRequest { generation_id_or_member_epoch: 1, ..s.commit(1, "") },
            code,
        )
        .await?;
    }
    for version in 1..=10 {
        s.version = Some(version.max(2));
        s.ok("an offset", s.commit(version.into(), "m")).await?;
        s.version = Some(version);
        let expected = (0, version.into(), if version < 6 { -1 } else { 0 }, "m".to_owned());
        same("the committed offset", s.ok("an offset", s.fetch_offset(false)).await?, vec![expected])?;
        // A topic has its id also if the commit had only its name.
        if s.has_version(ApiKey::OffsetFetch, FETCH_BY_ID).await? {
            let all = s.whole("all offsets", s.fetch_all_offsets()).await?.groups;
            let ids = all.iter().flat_map(|group| &group.topics).map(|topic| topic.topic_id);
            same("the ids of a group's topics", ids.collect(), vec![s.partition.id])?;
        }
    }
    s.gets("4,097 bytes of metadata", s.commit(1, &"m".repeat(4097)), ErrorCode::OFFSET_METADATA_TOO_LARGE)
        .await?;
    // The limit counts characters, and applies to each partition. Of two entries the later one wins.
    let request =
        s.commit_each(&[(1, 4, ""), (0, 5, &"m".repeat(4097)), (1, 6, ""), (2, 7, &"é".repeat(4096))]);
    s.ok("partitions beside one with too much metadata", request).await?;
    same("the offsets after a partly refused commit", s.offsets().await?, vec![6, 7, 10])?;
    s.partition.index = 3;
    s.gets("an unknown partition", s.commit(1, ""), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.gets("an unknown partition", s.delete_offset(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.partition.index = 2;
    s.ok("4,096 bytes of metadata", s.commit(2, &"m".repeat(4096))).await?;
    s.ok("an offset", s.delete_offset()).await?;
    s.partition.index = 1;
    s.ok("offset 0", s.commit(0, "")).await?;

    let mut other = s.other("deleted");
    other.create_partitions(1).await?;
    s.ok("another topic", OffsetCommitRequest { group_id: s.name.clone(), ..other.commit(7, "") }).await?;
    same("the offsets of two topics", s.offsets().await?, vec![0, 7, 10])?;
    other.ok("a topic with an offset", other.delete_topic()).await?;
    eventually!(s, "the offsets without a deleted topic's", s.offsets().await?, vec![0, 10]);

    s.await_stage(Stage::Restarted).await?;
    let expected = vec![(0, 10, 0, "m".to_owned()), (1, 0, 0, String::new())];
    for version in [7, 9, 10] {
        s.version = Some(version);
        same("all offsets", &s.ok("all offsets", s.fetch_all_offsets()).await?, &expected)?;
    }
    let coordinator = s.coordinator_id(GROUP_KEY).await?;
    for node in s.client.shared.context.nodes() {
        let code = if s.client.node_of(coordinator) == Some(node) {
            ErrorCode::NONE
        } else {
            ErrorCode::NOT_COORDINATOR
        };
        s.node = Some(node);
        s.gets("each node", s.commit(0, ""), code).await?;
        for version in [1, 7, 9] {
            (s.node, s.version) = (Some(node), Some(version));
            s.gets("each node", s.fetch_offset(false), code).await?;
        }
    }
    Ok(())
}

/// An offset outlives its retention time while a member subscribes to its topic (KIP-211).
pub(super) async fn offset_expiry(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let mut unread = s.other("unread");
    unread.create_partitions(2).await?;
    let mut member = Member::new(s, None);
    member.join_alone(s).await?;
    let mut commits = vec![(s.commit(1, ""), 1), (unread.commit(2, ""), HOUR_MS)];
    unread.partition.index = 1;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        commits.push((unread.commit(3, ""), 1));
        for (commit, retention_time_ms) in std::mem::take(&mut commits) {
            s.version = Some(WITH_RETENTION);
            s.ok(
                "a retention time",
                OffsetCommitRequest { retention_time_ms, topics: commit.topics, ..member.commit(s) },
            )
            .await?;
        }
        eventually!(s, "whether an expired offset is left", s.offsets().await?.contains(&3), false);
        same("the offsets that are read or young", s.offsets().await?, vec![1, 2])?;
    }
    s.ok("the last member", member.leave()).await?;
    eventually!(s, "the offsets of the empty group", s.offsets().await?, vec![2]);
    (s.version, unread.partition.index) = (Some(WITH_RETENTION), 0);
    let last = OffsetCommitRequest { group_id: s.name.clone(), retention_time_ms: 1, ..unread.commit(4, "") };
    s.ok("the last offset", last).await?;
    s.until("a group whose offsets have expired", s.describe_group(), ErrorCode::GROUP_ID_NOT_FOUND).await
}

/// Random commits and deletions at one coordinator after another, compared with a map.
pub(super) async fn random_offsets(s: &mut Script) -> Step {
    s.create_partitions(4).await?;
    let mut s = s.moving_group("group").await?;
    let mut model = BTreeMap::from([(0, (0, 1, 0, String::new()))]);
    for stage in TERMS {
        s.await_coordinator(stage).await?;
        for _ in 0..10 {
            let found = s.ok("all offsets", s.fetch_all_offsets()).await?;
            same("all offsets", found, model.values().cloned().collect())?;
            let rng = &mut s.client.rng;
            let (index, offset, epoch) = (rng.i32(0..4), rng.i64(0..3) << 31, rng.i32(-1..2));
            let metadata = "é".repeat(rng.usize(..3));
            s.partition.index = index;
            match rng.u8(..10) {
                0 if !model.is_empty() => {
                    s.ask("an empty group", s.delete_group(), ErrorCode::NONE).await?;
                    model.clear();
                }
                1..4 if model.len() > 1 => {
                    s.ok("an offset", s.delete_offset()).await?;
                    model.remove(&index);
                }
                choice => {
                    let mut request = s.commit(offset, &metadata);
                    request.topics[0].partitions[0].committed_leader_epoch = epoch;
                    s.version = Some(9 + i16::from(choice % 2));
                    s.ok("an offset", request).await?;
                    model.insert(index, (index, offset, epoch, metadata));
                }
            }
        }
    }
    Ok(())
}

/// A topic that is created again at once has none of the old offsets, and keeps its own.
pub(super) async fn recreated_offsets(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    let mut group = s.moving_group("group").await?;
    (group.partition.index, group.version) = (1, Some(9));
    group.ok("a topic's name", group.commit(2, "")).await?;
    s.ok("a topic with offsets", s.delete_topic()).await?;
    s.create_partitions(2).await?;
    if s.has_version(ApiKey::OffsetCommit, COMMIT_BY_ID).await? {
        group.gets("the old topic's id", group.commit(3, ""), ErrorCode::UNKNOWN_TOPIC_ID).await?;
    } else {
        // Without an id, the deletion may still take the new topic's offset with it.
        eventually!(s, "the old topic's offsets", group.offsets().await?, vec![]);
    }
    group.partition = s.partition.clone();
    group.ok("the new topic", group.commit(4, "")).await?;
    eventually!(s, "whether an old offset is left", group.offsets().await?.contains(&2), false);
    for stage in TERMS {
        group.await_coordinator(stage).await?;
        same("the new topic's offsets", group.offsets().await?, vec![4])?;
    }
    Ok(())
}

/// A topic is deleted just as a coordinator is lost. Its offsets may remain, but not for its successor's id.
pub(super) async fn unseen_deletion(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    for (api, version) in [(ApiKey::OffsetCommit, COMMIT_BY_ID), (ApiKey::OffsetFetch, FETCH_BY_ID)] {
        needs(s.has_version(api, version).await?, "offsets with topic ids")?;
    }
    // Consecutive names have consecutive partitions of `__consumer_offsets`.
    let mut groups = [s.other_group("0").await?, s.other_group("1").await?, s.other_group("2").await?];
    s.await_stage(Stage::NodeLost).await?;
    s.node = s.client.shared.context.nodes_except(s.attempt.lost()?).pop();
    s.ok("a topic with offsets", s.delete_topic()).await?;
    s.await_stage(Stage::Restarted).await?;
    s.create_partitions(1).await?;
    for group in &mut groups {
        group.partition = s.partition.clone();
        group.await_coordinator(Stage::Restarted).await?;
        let found = group.ok("a new topic's id", group.fetch_offset(true)).await?;
        same("the offset of a new topic with an old name", found, vec![(0, -1, -1, String::new())])?;
    }
    Ok(())
}

/// A topic's offsets stay when it grows, and go when it is deleted, also where members subscribe to it.
pub(super) async fn subscribed_offsets(s: &mut Script) -> Step {
    s.create_consumer_group(1).await?;
    let (mut stable, mut completing) = (s.other_group("stable").await?, s.other_group("completing").await?);
    Member::new(&stable, None).join_alone(&mut stable).await?;
    Member::new(&completing, None).join(&mut completing).await?;
    s.ok("one more partition", s.extend(2, None)).await?;
    s.settle(&mut [&mut Consumer::new(s, "a")], &[2]).await?;
    same("the offsets of a topic that has grown", s.offsets().await?, vec![1])?;
    s.ok("a subscribed topic", s.delete_topic()).await?;
    for group in [s, &mut stable, &mut completing] {
        eventually!(
            group,
            "the offsets of a subscribed topic that was deleted",
            group.offsets().await?,
            vec![]
        );
    }
    Ok(())
}

/// The next coordinator reads metadata and racks of the lengths at which a varint gets another byte.
pub(super) async fn stored_lengths(s: &mut Script) -> Step {
    let metadata = [126, 127, 128, 255].map(|length| "m".repeat(length));
    let racks = [127, 16_382, 16_383];
    s.create_consumer_group(metadata.len()).await?;
    let entries = Vec::from_iter((0..).zip(&metadata).map(|(index, it)| (index, 2, it.as_str())));
    s.ok("long metadata", s.commit_each(&entries)).await?;
    for length in racks {
        let mut member = Consumer::new(s, &length.to_string());
        member.join.rack_id = Some("r".repeat(length).into());
        member.beat(s).await?;
    }
    s.await_coordinator(Stage::Restarted).await?;
    let found = s.ok("all offsets", s.fetch_all_offsets()).await?.into_iter().map(|it| it.3);
    same("long metadata", found.collect(), metadata.to_vec())?;
    let found = s.describe_consumers().await?.members.into_iter().filter_map(|it| it.rack_id);
    same("the lengths of the racks", found.map(|it| it.len()).collect(), racks.to_vec())
}
