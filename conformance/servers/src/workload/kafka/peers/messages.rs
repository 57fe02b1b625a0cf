//! The requests of played voters, and what their responses have in common.

use std::fmt;

use highwater_wire::messages::fetch::request::{FetchTopic, ReplicaState};
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use highwater_wire::messages::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, FetchRequest, FetchResponse, FetchSnapshotRequest,
    VoteRequest, begin_quorum_epoch, end_quorum_epoch, fetch_snapshot, vote,
};
use highwater_wire::{ErrorCode, Uuid};

use super::Cluster;
use crate::client::FETCH_BYTES;
use crate::probe::{METADATA_LOG, position};
use crate::wire::METADATA_TOPIC;
use crate::workload::kafka::client::Sendable;

/// The epoch of a log's last record, and its end offset.
pub(super) type LogEnd = (i32, i64);

/// A static voter has no directory id.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replica {
    pub(super) id: i32,
    pub(super) directory: Uuid,
}

/// A response with a top-level error names no epoch.
#[derive(Debug, Default)]
pub(super) struct Reply {
    pub(super) code: i16,
    pub(super) epoch: Option<i32>,
    pub(super) leader: Option<i32>,
    pub(super) is_granted: bool,
    /// Its records are also the part of a snapshot.
    pub(super) fetched: Fetched,
    pub(super) snapshot_bytes: i64,
}

impl Reply {
    pub(super) fn new(code: i16, epoch: i32, leader: i32) -> Self {
        Self { code, epoch: Some(epoch), leader: (leader >= 0).then_some(leader), ..Self::default() }
    }

    pub(super) fn committing(mut self, high_watermark: i64) -> Self {
        self.fetched.high_watermark = high_watermark;
        self
    }

    fn or_refusal(reply: Option<Self>, code: i16) -> Self {
        reply.filter(|_| code == 0).unwrap_or(Self { code, ..Self::default() })
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", ErrorCode(self.code))?;
        if self.is_granted {
            f.write_str(" and its vote")?;
        }
        match (self.epoch, self.leader) {
            (Some(epoch), Some(leader)) => write!(f, " in epoch {epoch}, which {leader} leads"),
            (Some(epoch), None) => write!(f, " in epoch {epoch}, without a leader"),
            (None, _) => Ok(()),
        }
    }
}

pub(super) trait QuorumRequest: Sendable + Clone {
    fn reply(response: Self::Response) -> Reply;
}

macro_rules! replies {
    ($($request:ty => |$part:ident| $reply:expr;)*) => {$(
        impl QuorumRequest for $request {
            fn reply(response: Self::Response) -> Reply {
                let part = response.topics.into_iter().flat_map(|it| it.partitions).next();
                Reply::or_refusal(part.map(|$part| $reply), response.error_code)
            }
        }
    )*};
}

replies! {
    VoteRequest => |it| Reply { is_granted: it.vote_granted, ..Reply::new(it.error_code, it.leader_epoch, it.leader_id) };
    BeginQuorumEpochRequest => |it| Reply::new(it.error_code, it.leader_epoch, it.leader_id);
    EndQuorumEpochRequest => |it| Reply::new(it.error_code, it.leader_epoch, it.leader_id);
    FetchSnapshotRequest => |it| Reply {
        fetched: Fetched { records: Some(it.unaligned_records), ..Fetched::default() },
        snapshot_bytes: it.size,
        ..Reply::new(it.error_code, it.current_leader.leader_epoch, it.current_leader.leader_id)
    };
}

impl QuorumRequest for FetchRequest {
    fn reply(response: FetchResponse) -> Reply {
        let reply = response.responses.into_iter().flat_map(|it| it.partitions).next().map(|it| {
            let reply =
                Reply::new(it.error_code, it.current_leader.leader_epoch, it.current_leader.leader_id);
            Reply { fetched: it, ..reply }
        });
        Reply::or_refusal(reply, response.error_code)
    }
}

/// Each request is for the node that led when the cluster was described, unless it names another.
impl Cluster {
    pub(super) fn vote(&self, candidate: Replica, epoch: i32, log: LogEnd) -> VoteRequest {
        self.vote_of(self.leader, candidate, epoch, log)
    }

    pub(super) fn vote_of(&self, voter: Replica, candidate: Replica, epoch: i32, log: LogEnd) -> VoteRequest {
        let partitions = vec![vote::request::PartitionData {
            replica_epoch: epoch,
            replica_id: candidate.id,
            replica_directory_id: candidate.directory,
            voter_directory_id: voter.directory,
            last_offset_epoch: log.0,
            last_offset: log.1,
            ..Default::default()
        }];
        let topics = vec![vote::request::TopicData { topic_name: METADATA_LOG, partitions }];
        VoteRequest { cluster_id: Some(self.id.clone()), voter_id: voter.id, topics }
    }

    pub(super) fn begin(&self, leader: Replica, leader_epoch: i32) -> BeginQuorumEpochRequest {
        use begin_quorum_epoch::request::{PartitionData, TopicData};
        let Replica { id: voter_id, directory: voter_directory_id } = self.leader;
        let part =
            PartitionData { partition_index: 0, voter_directory_id, leader_id: leader.id, leader_epoch };
        let topics = vec![TopicData { topic_name: METADATA_LOG, partitions: vec![part] }];
        BeginQuorumEpochRequest { cluster_id: Some(self.id.clone()), voter_id, topics, ..Default::default() }
    }

    /// The node is the only successor.
    pub(super) fn end(&self, leader: Replica, leader_epoch: i32) -> EndQuorumEpochRequest {
        self.end_with(&[self.leader], leader, leader_epoch)
    }

    pub(super) fn end_with(
        &self,
        successors: &[Replica],
        leader: Replica,
        leader_epoch: i32,
    ) -> EndQuorumEpochRequest {
        use end_quorum_epoch::request::{PartitionData, ReplicaInfo, TopicData};
        let candidate =
            |it: &Replica| ReplicaInfo { candidate_id: it.id, candidate_directory_id: it.directory };
        let preferred_candidates = successors.iter().map(candidate).collect();
        let part =
            PartitionData { leader_id: leader.id, leader_epoch, preferred_candidates, ..Default::default() };
        let topics = vec![TopicData { topic_name: METADATA_LOG, partitions: vec![part] }];
        EndQuorumEpochRequest { cluster_id: Some(self.id.clone()), topics, ..Default::default() }
    }

    pub(super) fn fetch(&self, replica: Replica, epoch: i32, log: LogEnd) -> FetchRequest {
        let mut part = position(epoch, log.1, log.0);
        part.replica_directory_id = replica.directory;
        FetchRequest {
            cluster_id: Some(self.id.clone()),
            replica_state: ReplicaState { replica_id: replica.id, replica_epoch: -1 },
            max_bytes: FETCH_BYTES,
            topics: vec![FetchTopic {
                topic: METADATA_LOG,
                topic_id: METADATA_TOPIC,
                partitions: vec![part],
            }],
            ..Default::default()
        }
    }

    pub(super) fn fetch_snapshot(&self, replica: Replica, epoch: i32, id: LogEnd) -> FetchSnapshotRequest {
        use fetch_snapshot::request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
        let partitions = vec![PartitionSnapshot {
            current_leader_epoch: epoch,
            snapshot_id: SnapshotId { end_offset: id.1, epoch: id.0 },
            replica_directory_id: replica.directory,
            ..Default::default()
        }];
        FetchSnapshotRequest {
            cluster_id: Some(self.id.clone()),
            replica_id: replica.id,
            max_bytes: FETCH_BYTES,
            topics: vec![TopicSnapshot { name: METADATA_LOG, partitions }],
        }
    }
}

pub(super) fn pre(mut request: VoteRequest) -> VoteRequest {
    request.topics[0].partitions[0].pre_vote = true;
    request
}
