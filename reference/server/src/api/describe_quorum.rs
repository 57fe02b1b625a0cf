//! DescribeQuorum: the metadata quorum as its leader sees it (KIP-595, KIP-836, KIP-853).
//!
//! A node that is not the quorum leader forwards the request and relays the response. If there is no leader,
//! the client gets a prompt error and retries.

use highwater_core::batch::VoterEndpoint;
use highwater_core::{Epoch, Instant, NodeId};
use highwater_log::disk::RealDisk;
use highwater_node::{Node, QuorumReplica};
use highwater_wire::messages::describe_quorum::response::{
    Listener, Node as VoterNode, PartitionData, ReplicaState, TopicData,
};
use highwater_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use highwater_wire::{ErrorCode, Str};

use super::requester::{self, Requester};
use super::{Call, Context, Handled, ListenerKind, forward};

/// The only topic with a quorum. It has one partition.
const TOPIC: &str = "__cluster_metadata";

/// Answers DescribeQuorum.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeQuorumRequest,
) -> Handled<DescribeQuorumResponse> {
    if let Some(refusal) = refusal(&request) {
        return Ok(refusal);
    }
    let looked = call.context.clone();
    let described = call.context.node.look(move |node| match node.quorum().is_active() {
        true => Ok(described(&looked, node)),
        false => Err((node.quorum().leader(), node.quorum().epoch())),
    });
    let response = match described.await? {
        Ok(response) => response,
        Err((leader, epoch)) if call.client.kind == ListenerKind::Controller => not_leader(leader, epoch),
        Err((None, epoch)) => not_leader(None, epoch),
        Err((Some(leader), _)) => {
            let (requester, version) = (Requester::of(call), call.header.version);
            let timeout = forward::FORWARD_TIMEOUT;
            match requester::ask(requester.as_ref(), call.context, leader, &request, version, timeout).await {
                Ok(response) => response,
                Err(error) => DescribeQuorumResponse {
                    error_code: error.code,
                    error_message: Some(error.message.into()),
                    ..Default::default()
                },
            }
        }
    };
    Ok(response)
}

/// The error response, if the request is for anything but the metadata log.
fn refusal(request: &DescribeQuorumRequest) -> Option<DescribeQuorumResponse> {
    let is_known = |name: &Str, index: i32| name == TOPIC && index == 0;
    let mut requested = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |partition| (&topic.topic_name, partition.partition_index))
    });
    if request.topics.is_empty() || requested.all(|(name, index)| is_known(name, index)) {
        return None;
    }
    let unknown = |partition_index| PartitionData {
        partition_index,
        error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0,
        error_message: None,
        ..Default::default()
    };
    let topics = request.topics.iter().map(|topic| TopicData {
        topic_name: topic.topic_name.clone(),
        partitions: topic.partitions.iter().map(|partition| unknown(partition.partition_index)).collect(),
    });
    Some(DescribeQuorumResponse { error_message: None, topics: topics.collect(), ..Default::default() })
}

fn answer(partition: PartitionData) -> DescribeQuorumResponse {
    let topic = TopicData { topic_name: Str::from_static(TOPIC), partitions: vec![partition] };
    DescribeQuorumResponse { error_message: None, topics: vec![topic], ..Default::default() }
}

fn not_leader(leader: Option<NodeId>, epoch: Epoch) -> DescribeQuorumResponse {
    answer(PartitionData {
        error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER.0,
        error_message: None,
        leader_id: leader.map_or(-1, |leader| leader.0),
        leader_epoch: epoch,
        high_watermark: -1,
        ..Default::default()
    })
}

/// The leader's view of the quorum.
fn described(context: &Context, node: &Node<RealDisk>) -> DescribeQuorumResponse {
    let quorum = node.quorum();
    let timestamp = |at: Option<Instant>| at.map_or(-1, |at| node.config().timestamp_ms(at));
    let state = |replica: &QuorumReplica| ReplicaState {
        replica_id: replica.key.id.0,
        replica_directory_id: replica.key.directory,
        log_end_offset: replica.log_end,
        last_fetch_timestamp: timestamp(replica.last_fetch),
        last_caught_up_timestamp: timestamp(replica.last_caught_up),
    };
    let (voters, observers): (Vec<_>, Vec<_>) =
        node.quorum_replicas().into_iter().partition(|replica| replica.is_voter);
    let listener = |endpoint: VoterEndpoint| Listener {
        name: endpoint.name.into(),
        host: endpoint.host.into(),
        port: endpoint.port,
    };
    let nodes = quorum.voters().ids().map(|id| VoterNode {
        node_id: id.0,
        listeners: context.node.controllers.endpoints(id).into_iter().map(listener).collect(),
    });
    let mut response = answer(PartitionData {
        error_message: None,
        leader_id: node.id().0,
        leader_epoch: quorum.epoch(),
        high_watermark: quorum.high_watermark().unwrap_or(-1),
        current_voters: voters.iter().map(state).collect(),
        observers: observers.iter().map(state).collect(),
        ..Default::default()
    });
    response.nodes = nodes.collect();
    response
}
