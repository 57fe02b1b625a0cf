//! Groups and their committed offsets.

use std::collections::BTreeMap;

use highwater_wire::messages::describe_groups::response::DescribedGroup;
use highwater_wire::messages::leave_group::request::MemberIdentity;
use highwater_wire::messages::leave_group::response::MemberResponse;
use highwater_wire::messages::list_groups::response::ListedGroup;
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
    DeleteGroupsRequest, DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest,
    OffsetFetchRequest, OffsetFetchResponse,
};
use highwater_wire::{ApiRequest, ErrorCode, Str};

use super::{Admin, by_topic};
use crate::cluster::{Lane, TopicPartition};
use crate::error::{ClientError, check};

/// A group's committed position in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch of the preceding record, or -1 if unknown.
    pub leader_epoch: i32,
    /// The metadata that the member committed with the offset.
    pub metadata: Option<Str>,
}

/// The result for each partition.
pub type PartitionErrorCodes = BTreeMap<TopicPartition, ErrorCode>;

/// The newest versions that identify topics by name.
pub(crate) const OFFSET_COMMIT_BY_NAME: i16 = 9;
pub(crate) const OFFSET_FETCH_BY_NAME: i16 = 9;

impl Admin {
    /// Sends a request to a group's coordinator, and looks the coordinator up again if it has moved.
    async fn coordinator<R: ApiRequest>(
        &self,
        group: &Str,
        request: &R,
        highest: i16,
        again: bool,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        self.cluster()
            .retry(R::API_KEY.name(), again, || async {
                let node = self.cluster().coordinator(group).await?;
                let connection = self.cluster().broker(node, Lane::Ask).await?;
                let answer = connection.ask_for(request, highest, self.request_timeout()).await?;
                match ErrorCode(code(&answer)) {
                    code @ (ErrorCode::NOT_COORDINATOR
                    | ErrorCode::COORDINATOR_NOT_AVAILABLE
                    | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => {
                        Err(ClientError::broker(R::API_KEY.name(), format!("group {group}"), code.0, None))
                    }
                    _ => Ok(answer),
                }
            })
            .await
    }

    /// Lists the groups on all brokers.
    ///
    /// # Errors
    /// If a broker does not respond, or responds with an error.
    pub async fn list_groups(&self, states: &[Str], types: &[Str]) -> Result<Vec<ListedGroup>, ClientError> {
        self.cluster().retry("Metadata", true, || self.cluster().refresh(Some(&[]))).await?;
        let request = ListGroupsRequest { states_filter: states.to_vec(), types_filter: types.to_vec() };
        let mut groups: BTreeMap<Str, ListedGroup> = BTreeMap::new();
        for id in self.cluster().view().brokers.keys().copied().collect::<Vec<_>>() {
            let ask = || async {
                let answer = self.broker(id).await?.ask(&request).await?;
                check("ListGroups", || format!("broker {id}"), answer.error_code, None)?;
                Ok(answer)
            };
            let answer = self.cluster().retry("ListGroups", true, ask).await?;
            groups.extend(answer.groups.into_iter().map(|group| (group.group_id.clone(), group)));
        }
        Ok(groups.into_values().collect())
    }

    /// Describes a group's state and members. A missing group is reported as `Dead` or with
    /// GROUP_ID_NOT_FOUND.
    ///
    /// # Errors
    /// If there is no response, or the response is an error.
    pub async fn describe_group(&self, group: &Str) -> Result<DescribedGroup, ClientError> {
        let request =
            DescribeGroupsRequest { groups: vec![group.clone()], include_authorized_operations: false };
        let first =
            |answer: &DescribeGroupsResponse| answer.groups.first().map_or(0, |group| group.error_code);
        let answer = self.coordinator(group, &request, i16::MAX, true, first).await?;
        let about = || format!("group {group}");
        let described = answer.groups.into_iter().next().ok_or_else(|| {
            ClientError::broker("DescribeGroups", about(), ErrorCode::GROUP_ID_NOT_FOUND.0, None)
        })?;
        check("DescribeGroups", about, described.error_code, described.error_message.clone())?;
        Ok(described)
    }

    /// Deletes an empty group and its offsets.
    ///
    /// # Errors
    /// If there is no response, or the response is an error.
    pub async fn delete_group(&self, group: &Str) -> Result<(), ClientError> {
        let request = DeleteGroupsRequest { groups_names: vec![group.clone()] };
        let first =
            |answer: &DeleteGroupsResponse| answer.results.first().map_or(0, |group| group.error_code);
        let answer = self.coordinator(group, &request, i16::MAX, false, first).await?;
        check("DeleteGroups", || format!("group {group}"), first(&answer), None)
    }

    /// Fetches a group's committed offsets for the given partitions, or for all partitions that have one.
    ///
    /// # Errors
    /// If there is no response, or it contains any error, including for a single partition.
    pub async fn group_offsets(
        &self,
        group: &Str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        let request = offset_fetch(group, partitions);

        let answer = self.coordinator(group, &request, OFFSET_FETCH_BY_NAME, true, fetch_code).await?;
        offsets_of(group, answer)
    }

    /// Sets a group's committed offsets from outside the group, which must be empty.
    ///
    /// # Errors
    /// If there is no response. Per-partition errors are in the result.
    pub async fn alter_group_offsets(
        &self,
        group: &Str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<PartitionErrorCodes, ClientError> {
        let request =
            OffsetCommitRequest { group_id: group.clone(), topics: committed(offsets), ..Default::default() };
        let answer = self.coordinator(group, &request, OFFSET_COMMIT_BY_NAME, true, commit_code).await?;
        let mut results = PartitionErrorCodes::new();
        for topic in answer.topics {
            for partition in topic.partitions {
                let of = TopicPartition::new(topic.name.clone(), partition.partition_index);
                results.insert(of, ErrorCode(partition.error_code));
            }
        }
        Ok(results)
    }

    /// Deletes a group's committed offsets for these partitions.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error. Per-partition errors are in the result.
    pub async fn delete_group_offsets(
        &self,
        group: &Str,
        partitions: &[TopicPartition],
    ) -> Result<PartitionErrorCodes, ClientError> {
        let partition = |partition_index| OffsetDeleteRequestPartition { partition_index };
        let topics = by_topic(partitions).into_iter().map(|(name, partitions)| OffsetDeleteRequestTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
        });
        let request = OffsetDeleteRequest { group_id: group.clone(), topics: topics.collect() };
        let answer = self.coordinator(group, &request, i16::MAX, false, |answer| answer.error_code).await?;
        check("OffsetDelete", || format!("group {group}"), answer.error_code, None)?;
        let mut results = PartitionErrorCodes::new();
        for topic in answer.topics {
            for partition in topic.partitions {
                let of = TopicPartition::new(topic.name.clone(), partition.partition_index);
                results.insert(of, ErrorCode(partition.error_code));
            }
        }
        Ok(results)
    }

    /// Removes members from a group, including static members.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error. Per-member errors are in the result.
    pub async fn remove_members(
        &self,
        group: &Str,
        members: Vec<MemberIdentity>,
    ) -> Result<Vec<MemberResponse>, ClientError> {
        let request = LeaveGroupRequest { group_id: group.clone(), members, ..Default::default() };
        let answer = self.coordinator(group, &request, i16::MAX, false, |answer| answer.error_code).await?;
        check("LeaveGroup", || format!("group {group}"), answer.error_code, None)?;
        Ok(answer.members)
    }
}

fn commit_code(answer: &OffsetCommitResponse) -> i16 {
    let first = answer.topics.first().and_then(|topic| topic.partitions.first());
    first.map_or(0, |partition| partition.error_code)
}

/// The group's error code, in a single-group or multi-group version.
pub(crate) fn fetch_code(answer: &OffsetFetchResponse) -> i16 {
    answer.groups.first().map_or(answer.error_code, |group| group.error_code)
}

/// Builds the topic list of an OffsetCommit request.
pub(crate) fn committed(
    offsets: &BTreeMap<TopicPartition, CommittedOffset>,
) -> Vec<OffsetCommitRequestTopic> {
    let mut topics: BTreeMap<Str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for (of, committed) in offsets {
        topics.entry(of.topic.clone()).or_default().push(OffsetCommitRequestPartition {
            partition_index: of.partition,
            committed_offset: committed.offset,
            committed_leader_epoch: committed.leader_epoch,
            committed_metadata: Some(committed.metadata.clone().unwrap_or_default()),
        });
    }
    let topic = |(name, partitions)| OffsetCommitRequestTopic { name, partitions, ..Default::default() };
    topics.into_iter().map(topic).collect()
}

/// Builds an OffsetFetch request that means the same in single-group and multi-group versions.
pub(crate) fn offset_fetch(group: &Str, partitions: Option<&[TopicPartition]>) -> OffsetFetchRequest {
    let topics = partitions.map(by_topic);
    let single = |(name, partition_indexes)| OffsetFetchRequestTopic { name, partition_indexes };
    let many = |(name, partition_indexes)| OffsetFetchRequestTopics {
        name,
        partition_indexes,
        ..Default::default()
    };
    OffsetFetchRequest {
        group_id: group.clone(),
        topics: topics.clone().map(|topics| topics.into_iter().map(single).collect()),
        groups: vec![OffsetFetchRequestGroup {
            group_id: group.clone(),
            member_id: None,
            member_epoch: -1,
            topics: topics.map(|topics| topics.into_iter().map(many).collect()),
        }],
        require_stable: false,
    }
}

/// Extracts the offsets from an OffsetFetch response, omitting partitions without a committed offset.
pub(crate) fn offsets_of(
    group: &Str,
    answer: OffsetFetchResponse,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let about = || format!("group {group}");
    check("OffsetFetch", about, answer.error_code, None)?;
    let mut found = BTreeMap::new();
    let mut take = |topic: &Str, index, code, (offset, leader_epoch), metadata| {
        let of = TopicPartition::new(topic.clone(), index);
        check("OffsetFetch", || format!("group {group}, partition {of}"), code, None)?;
        if offset >= 0 {
            found.insert(of, CommittedOffset { offset, leader_epoch, metadata });
        }
        Ok::<(), ClientError>(())
    };
    for topic in answer.topics {
        for each in topic.partitions {
            let position = (each.committed_offset, each.committed_leader_epoch);
            take(&topic.name, each.partition_index, each.error_code, position, each.metadata)?;
        }
    }
    for group in answer.groups {
        check("OffsetFetch", about, group.error_code, None)?;
        for topic in group.topics {
            for each in topic.partitions {
                let position = (each.committed_offset, each.committed_leader_epoch);
                take(&topic.name, each.partition_index, each.error_code, position, each.metadata)?;
            }
        }
    }
    Ok(found)
}
