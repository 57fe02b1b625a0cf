//! The requests of idempotent producers, lookups and consumer groups, over the wire.

use std::time::Duration;

use bytes::Bytes;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::Acks;
use highwater_conformance_suite::targets::cluster::application::{
    Applications, Groups, Membership, Position, Sequence,
};
use highwater_wire::messages::join_group::request::JoinGroupRequestProtocol;
use highwater_wire::messages::offset_commit::request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use highwater_wire::messages::offset_fetch::request::OffsetFetchRequestTopic;
use highwater_wire::messages::sync_group::request::SyncGroupRequestAssignment;
use highwater_wire::messages::{
    FindCoordinatorRequest, HeartbeatRequest, InitProducerIdRequest, JoinGroupRequest, OffsetCommitRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use highwater_wire::{ApiRequest, ErrorCode, Str};

use crate::client::{self, name};
use crate::records::{Draft, Stored};
use crate::system::Cluster;
use crate::wire::{CONSUMER, LATEST, Listener, Wire};

/// The newest versions that address a single group, and identify topics by name.
pub(crate) const FIND_ONE_COORDINATOR: i16 = 3;
pub(crate) const FETCH_ONE_GROUP: i16 = 7;
pub(crate) const COMMIT_BY_NAME: i16 = 9;

/// The member sends no heartbeats between steps, so its session must outlast any case. Brokers allow at least
/// five minutes by default.
const SESSION_MS: i32 = 240_000;

/// How long a coordinator waits for other members, such as one whose JoinGroup was abandoned.
const REBALANCE_MS: i32 = 5_000;

/// The response timeout, which is longer than a rebalance or the replication of a commit.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) const PROTOCOL_TYPE: Str = Str::from_static("consumer");
pub(crate) const ASSIGNOR: Str = Str::from_static("range");

fn check(code: i16) -> Result<(), Fault> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code @ (ErrorCode::UNSUPPORTED_VERSION
        | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
        | ErrorCode::INVALID_SESSION_TIMEOUT) => {
            Err(Fault::Unsupported(format!("the broker responds with {}", name(code))))
        }
        code => Err(Fault::Refused(name(code))),
    }
}

fn no_partition() -> Fault {
    Fault::InDoubt("the response names no partition".to_owned())
}

/// Version 0 of the consumer protocol: a subscription to these topics, or an assignment of these partitions of each.
pub(crate) fn consumer_protocol(topics: &[&str], assigned: Option<&[i32]>) -> Bytes {
    let counted = assigned.iter().flat_map(|all| [all.len() as i32].into_iter().chain(all.iter().copied()));
    let partitions: Vec<u8> = counted.flat_map(i32::to_be_bytes).collect();
    let entry = |topic: &&str| {
        [&i16::try_from(topic.len()).unwrap_or(i16::MAX).to_be_bytes(), topic.as_bytes(), &partitions]
            .concat()
    };
    let entries: Vec<u8> = topics.iter().flat_map(entry).collect();
    // Starts with the version, and ends with empty user data.
    [&[0, 0], &(topics.len() as i32).to_be_bytes()[..], &entries, &[0; 4]].concat().into()
}

impl Cluster {
    /// Runs an operation against a running node.
    fn at<T>(
        &mut self,
        node: Member,
        what: impl AsyncFnOnce(&mut Wire) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let done = self.of_node(node, async |wire| what(wire).await.map(Some))?;
        done.ok_or_else(|| Fault::Refused(format!("{node} is not running")))
    }

    fn request<R: ApiRequest + Clone>(
        &mut self,
        node: Member,
        request: &R,
        highest: i16,
    ) -> Result<R::Response, Fault> {
        self.at(node, async |wire| {
            let answer = wire.ask_in(node, request, highest, Some(RESPONSE_TIMEOUT)).await;
            if wire.dialect.given_up(R::API_KEY).is_some() {
                wire.needs(R::API_KEY, 0)?;
            }
            answer.map_err(Fault::from)
        })
    }

    /// A group's real name. As with topics, it is unique to the scenario.
    fn group(&mut self, group: &str) -> Str {
        self.now(async |wire| format!("{group}-{:08x}", wire.group_suffix).into())
    }

    /// SyncGroup: returns the member's assignment. The leader of a new generation supplies it.
    fn sync(
        &mut self,
        node: Member,
        group: &str,
        member: &Membership,
        assignment: Option<Bytes>,
    ) -> Result<Bytes, Fault> {
        let member_id = Str::from(member.id.as_str());
        let own = |assignment| SyncGroupRequestAssignment { member_id: member_id.clone(), assignment };
        let request = SyncGroupRequest {
            group_id: self.group(group),
            generation_id: member.generation,
            assignments: assignment.map(own).into_iter().collect(),
            member_id,
            group_instance_id: None,
            protocol_type: Some(PROTOCOL_TYPE),
            protocol_name: Some(ASSIGNOR),
        };
        let answer = self.request(node, &request, i16::MAX)?;
        check(answer.error_code).map(|()| answer.assignment)
    }
}

impl Applications for Cluster {
    fn leader(&mut self, node: Member, topic: &str) -> Result<Member, Fault> {
        let topic = self.real(topic);
        self.at(node, async |wire| {
            let answer = wire.metadata(node, Some(&topic)).await?;
            let found = answer.topics.first().ok_or_else(no_partition)?;
            check(found.error_code)?;
            let found =
                found.partitions.iter().find(|found| found.partition_index == 0).ok_or_else(no_partition)?;
            // This error only means that a follower is down.
            if found.error_code != ErrorCode::REPLICA_NOT_AVAILABLE.0 {
                check(found.error_code)?;
            }
            let is_listed = answer.brokers.iter().any(|broker| broker.node_id == found.leader_id);
            let unlisted =
                || Fault::Refused(format!("the leader, id {}, is not among the brokers", found.leader_id));
            wire.member(found.leader_id)?.filter(|_| is_listed).ok_or_else(unlisted)
        })
    }

    fn lookup(&mut self, node: Member, topic: &str, time: Option<i64>) -> Result<Position, Fault> {
        let topic = self.real(topic);
        self.at(node, async |wire| {
            let found = wire.list_offsets(node, &topic, CONSUMER, time.unwrap_or(LATEST), -1).await?;
            let found = found.ok_or_else(no_partition)?;
            check(found.error_code)?;
            Ok(Position { offset: found.offset, time: found.timestamp, epoch: found.leader_epoch })
        })
    }

    fn positions(&mut self, topic: &str) -> Result<Vec<Position>, Fault> {
        let topic = self.real(topic);
        let records = self.with_awake(async |wire| wire.read(&topic).await)?;
        let position = |it: &Stored| Position { offset: it.offset, time: it.time, epoch: it.epoch };
        Ok(records.iter().map(position).collect())
    }

    fn producer(&mut self, node: Member) -> Result<Sequence, Fault> {
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        let answer = self.request(node, &request, i16::MAX)?;
        check(answer.error_code)?;
        Ok(Sequence { producer: answer.producer_id, epoch: answer.producer_epoch, number: 0 })
    }

    fn send(
        &mut self,
        node: Member,
        topic: &str,
        value: &str,
        sequence: Sequence,
        within: Duration,
    ) -> Result<Option<u64>, Fault> {
        let topic = self.real(topic);
        let producer = Some((sequence.producer, sequence.epoch, sequence.number));
        let draft = Draft { value, time: client::now(), padding: 0, is_keyed: false, producer };
        self.at(node, async |wire| {
            let connection = wire.connect(node, Listener::Broker).await?;
            client::send(&connection, &topic, Acks::All, &draft, within).await.or_else(|error| {
                match error.code() {
                    Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) => Ok(None),
                    _ => Err(client::failed(Acks::All, error)),
                }
            })
        })
    }

    fn groups(&mut self) -> Option<&mut dyn Groups> {
        Some(self)
    }
}

impl Groups for Cluster {
    fn coordinator(&mut self, node: Member, group: &str) -> Result<Member, Fault> {
        let request = FindCoordinatorRequest { key: self.group(group), ..Default::default() };
        let answer = self.request(node, &request, FIND_ONE_COORDINATOR)?;
        check(answer.error_code)?;
        let found = self.now(async |wire| match wire.member(answer.node_id) {
            // Clients connect to the address, so an id that Metadata does not list is harmless.
            Err(unknown) => {
                let brokers = wire.metadata(node, None).await?.brokers;
                let broker = brokers.iter().find(|one| one.host == answer.host && one.port == answer.port);
                wire.member(broker.ok_or(unknown)?.node_id)
            }
            found => found,
        })?;
        found.ok_or_else(|| Fault::Refused(name(ErrorCode::COORDINATOR_NOT_AVAILABLE)))
    }

    fn join(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: Option<&Membership>,
    ) -> Result<Membership, Fault> {
        let topic = self.real(topic);
        let mut request = JoinGroupRequest {
            group_id: self.group(group),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            member_id: member.map(|member| member.id.as_str().into()).unwrap_or_default(),
            protocol_type: PROTOCOL_TYPE,
            protocols: vec![JoinGroupRequestProtocol {
                name: ASSIGNOR,
                metadata: consumer_protocol(&[&topic], None),
            }],
            ..Default::default()
        };
        let mut answer = self.request(node, &request, i16::MAX)?;
        if answer.error_code == ErrorCode::MEMBER_ID_REQUIRED.0 {
            request.member_id = answer.member_id;
            answer = self.request(node, &request, i16::MAX)?;
        }
        check(answer.error_code)?;
        let member = Membership { id: answer.member_id.to_string(), generation: answer.generation_id };
        self.sync(node, group, &member, Some(consumer_protocol(&[&topic], Some(&[0]))))?;
        Ok(member)
    }

    fn is_assigned(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: &Membership,
    ) -> Result<bool, Fault> {
        let request = HeartbeatRequest {
            group_id: self.group(group),
            generation_id: member.generation,
            member_id: member.id.as_str().into(),
            group_instance_id: None,
        };
        check(self.request(node, &request, i16::MAX)?.error_code)?;
        // A broker may re-encode the assignment in another version.
        let topic = self.real(topic);
        Ok(self.sync(node, group, member, None)?.windows(topic.len()).any(|bytes| bytes == topic.as_bytes()))
    }

    fn commit(
        &mut self,
        node: Member,
        group: &str,
        topic: &str,
        member: Option<&Membership>,
        offset: u64,
    ) -> Result<(), Fault> {
        let committed_offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
        let request = OffsetCommitRequest {
            group_id: self.group(group),
            generation_id_or_member_epoch: member.map_or(-1, |member| member.generation),
            member_id: member.map(|member| member.id.as_str().into()).unwrap_or_default(),
            topics: vec![OffsetCommitRequestTopic {
                name: self.real(topic).into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = self.request(node, &request, COMMIT_BY_NAME)?;
        let found = answer.topics.iter().flat_map(|topic| &topic.partitions).next();
        check(found.ok_or_else(no_partition)?.error_code)
    }

    fn committed(&mut self, node: Member, group: &str, topic: &str) -> Result<Option<u64>, Fault> {
        let request = OffsetFetchRequest {
            group_id: self.group(group),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: self.real(topic).into(),
                partition_indexes: vec![0],
            }]),
            // As real consumers do.
            require_stable: true,
            ..Default::default()
        };
        let answer = self.request(node, &request, FETCH_ONE_GROUP)?;
        check(answer.error_code)?;
        let Some(found) = answer.topics.iter().flat_map(|topic| &topic.partitions).next() else {
            return Ok(None);
        };
        check(found.error_code).map(|()| u64::try_from(found.committed_offset).ok())
    }
}
