//! Scripts for what brokers and voters ask of a controller: forwarded requests (KIP-590), and changes of voters that must be refused (KIP-853).

use bytes::Bytes;
use highwater_wire::frame::Frame;
use highwater_wire::header::{correlation_of, decode_response};
use highwater_wire::messages::update_raft_voter::request::{KRaftVersionFeature, Listener};
use highwater_wire::messages::{
    AddRaftVoterRequest, DescribeClusterRequest, EnvelopeRequest, ListPartitionReassignmentsRequest,
    RemoveRaftVoterRequest, UpdateRaftVoterRequest,
};
use highwater_wire::{ErrorCode, Uuid};

use super::controllers::{Admin, SETTING};
use super::requests::Request;
use super::script::{Script, has_code};
use super::topics::{PREFERRED, SET, TIMEOUT_MS, UNKNOWN_BROKER, creating};
use crate::wire::describe_quorum;
use crate::workload::scripts::{End, Stage, Step, eventually, same, wrong};

/// `User:ANONYMOUS`, as Kafka's default principal builder writes it.
const PRINCIPAL: &[u8] = b"\0\0\x05User\x0aANONYMOUS\0\0";

const CORRELATION: i32 = 4711;

pub(super) fn envelope<R: Request>(request: &R, version: i16) -> Step<EnvelopeRequest> {
    let frame = Frame::request(request, version, CORRELATION, Some("forwarded".into()));
    let frame = frame.map_err(|error| End::Unsupported(error.to_string()))?;
    Ok(EnvelopeRequest {
        request_data: Bytes::from(frame.to_bytes()).slice(size_of::<i32>()..),
        request_principal: Some(PRINCIPAL.into()),
        client_host_address: vec![127, 0, 0, 1].into(),
    })
}

impl Admin {
    /// Sends an envelope, and returns the response inside its own.
    pub(super) async fn relay<R: Request>(
        &mut self,
        outer: EnvelopeRequest,
        version: i16,
    ) -> Step<R::Response> {
        let step = format!("{:?} v{version} in an envelope", R::API_KEY);
        let inner = self.ok(&step, outer).await?.response_data.unwrap_or_default();
        same(&format!("the correlation id of {step}"), correlation_of(&inner).ok(), Some(CORRELATION))?;
        decode_response::<R>(version, inner).map_err(|error| wrong(&step, &error, &"a response"))
    }

    /// The error of a forwarded request is inside the envelope.
    async fn forward<R: Request>(&mut self, request: R, version: i16, expected: ErrorCode) -> Step {
        let response = self.relay::<R>(envelope(&request, version)?, version).await?;
        has_code::<R>("an envelope", response, expected)
    }
}

/// A broker looks for NOT_CONTROLLER only on the envelope.
pub(super) async fn envelopes(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let (_, mut active, standbys) = s.controllers().await?;
    for mut standby in standbys {
        for request in [envelope(&s.extend(9, None), 3)?, envelope(&describe_quorum(), 2)?] {
            standby.gets("a standby", request, ErrorCode::NOT_CONTROLLER).await?;
        }
    }
    let request = envelope(&DescribeClusterRequest::default(), 0)?;
    active.gets("a request that no broker forwards", request, ErrorCode::INVALID_REQUEST).await?;
    let mut request = envelope(&s.extend(9, None), 3)?;
    request.request_data = request.request_data.slice(..request.request_data.len() - 4);
    active.gets("a request that is cut short", request, ErrorCode::UNSUPPORTED_VERSION).await?;

    let none = ErrorCode::NONE;
    for (version, count) in [(1, 2), (3, 3)] {
        active.forward(s.extend(count, None), version, none).await?;
    }
    active.forward(creating(s.topic(1, 1, &[])), 7, ErrorCode::TOPIC_ALREADY_EXISTS).await?;
    active.forward(s.alter(SET, SETTING, "7"), 1, none).await?;
    active.forward(s.elect(PREFERRED, 9), 2, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    active.forward(s.reassign(None), 0, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS).await?;
    active
        .forward(ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics: None }, 0, none)
        .await?;
    active.forward(describe_quorum(), 2, none).await?;
    eventually!(s, "a forwarded setting", active.setting().await?, Some("7".to_owned()));
    eventually!(s, "the partitions after forwarded requests", s.replicas().await?.len(), 3);
    active.forward(s.delete_topic(), 5, none).await?;
    s.until("a deleted topic", s.metadata(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await
}

/// A broker hides a change of controllers from its clients, and the deposed controller refuses an envelope that it has begun.
/// What the broker forwards has the same result however often it arrives.
pub(super) async fn forwarded_failover(s: &mut Script) -> Step {
    let spare = s.attempt.roles()?.spare;
    s.create_replicas(&[spare], &[]).await?;
    let (quorum, mut deposed, _) = s.controllers().await?;
    let mut unknown = s.delete_topic();
    unknown.topics[0].topic_id = Uuid(!s.partition.id.0);

    s.await_stage(Stage::Isolated).await?;
    // A request may time out after that.
    s.attempt.set_deadline(TIMEOUT_MS as u64 / 2);
    if quorum.leader_id != s.id_of(s.attempt.deposed) {
        s.attempt.disturb();
    }
    let (step, mut admins) = ("a change of controllers", [(); 6].map(|()| Admin::at_broker(s, spare)));
    let [creator, extender, deleter, changer, elector, mover] = &mut admins;
    let extension = envelope(&s.extend(2, Some(vec![s.id_of(spare)])), 3)?;
    tokio::try_join!(
        deposed.gets(step, extension, ErrorCode::NOT_CONTROLLER),
        creator.gets(step, creating(s.topic(1, 1, &[])), ErrorCode::TOPIC_ALREADY_EXISTS),
        extender.gets(step, s.extend(1, None), ErrorCode::INVALID_PARTITIONS),
        deleter.gets(step, unknown, ErrorCode::UNKNOWN_TOPIC_ID),
        changer.ok(step, s.alter(SET, SETTING, "7")),
        elector.gets(step, s.elect(PREFERRED, 9), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        mover.gets(step, s.reassign(None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS),
    )?;
    s.attempt.end_deadline();
    eventually!(s, "a setting from the next controller", changer.setting().await?, Some("7".to_owned()));
    Ok(())
}

/// All are about a voter that does not exist, so none can harm the quorum.
pub(super) async fn refused_voters(s: &mut Script) -> Step {
    let cluster_id = Some(s.ok("the brokers", DescribeClusterRequest::default()).await?.cluster_id);
    let (quorum, mut active, mut standbys) = s.controllers().await?;
    let (voter_id, voter_directory_id, epoch) = (UNKNOWN_BROKER, Uuid(1 << 100), quorum.leader_epoch);
    let remove = RemoveRaftVoterRequest { cluster_id: cluster_id.clone(), voter_id, voter_directory_id };
    let add = AddRaftVoterRequest {
        cluster_id: cluster_id.clone(),
        voter_id,
        voter_directory_id,
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    let update = |current_leader_epoch, max_supported_version| UpdateRaftVoterRequest {
        cluster_id: cluster_id.clone(),
        current_leader_epoch,
        voter_id,
        voter_directory_id,
        listeners: vec![Listener { name: "CONTROLLER".into(), host: "localhost".into(), port: 0 }],
        k_raft_version_feature: KRaftVersionFeature { min_supported_version: 0, max_supported_version },
    };
    for admin in standbys.iter_mut().chain([&mut active]) {
        let (step, other, code) =
            ("another cluster", Some("other".into()), ErrorCode::INCONSISTENT_CLUSTER_ID);
        admin.gets(step, AddRaftVoterRequest { cluster_id: other.clone(), ..add.clone() }, code).await?;
        admin
            .gets(step, RemoveRaftVoterRequest { cluster_id: other.clone(), ..remove.clone() }, code)
            .await?;
        admin.gets(step, UpdateRaftVoterRequest { cluster_id: other, ..update(epoch, 1) }, code).await?;
        admin.gets("a later epoch", update(epoch + 1, 1), ErrorCode::UNKNOWN_LEADER_EPOCH).await?;
        let named = admin
            .gets("an earlier epoch", update(epoch - 1, 1), ErrorCode::FENCED_LEADER_EPOCH)
            .await?
            .current_leader;
        same(
            "the leader that UpdateRaftVoter names",
            (named.leader_id, named.leader_epoch),
            (quorum.leader_id, epoch),
        )?;
    }
    for admin in &mut standbys {
        let (step, code) = ("a standby", ErrorCode::NOT_LEADER_OR_FOLLOWER);
        admin.gets(step, update(epoch, 1), code).await?;
        admin.gets(step, remove.clone(), code).await?;
    }
    active.gets("no supported kraft.version", update(epoch, -1), ErrorCode::INVALID_REQUEST).await?;
    active.gets("no listener", add, ErrorCode::INVALID_REQUEST).await?;
    let is_static = quorum.current_voters.iter().all(|it| it.replica_directory_id == Uuid::ZERO);
    let code = if is_static { ErrorCode::UNSUPPORTED_VERSION } else { ErrorCode::VOTER_NOT_FOUND };
    for node in s.client.nodes() {
        Admin::at_broker(s, node).gets("an unknown voter at a broker", remove.clone(), code).await?;
    }
    active.gets("an unknown voter", remove, code).await.map(drop)
}
