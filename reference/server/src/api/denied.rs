//! The responses to requests that need an operation on the cluster, from a client that is not allowed it.

use bytes::Bytes;
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::write_txn_markers::response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use highwater_wire::messages::{self as wire, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode};

use super::forwarded::Forwarded;
use super::{Call, Handled, ResponseAction, decode, fetch, ready};
use crate::authorizer::{DENIED, denial};

const ERROR: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

/// Answers with CLUSTER_AUTHORIZATION_FAILED.
#[cfg_attr(not(debug_assertions), inline)]
pub(super) fn respond(call: Call<'_>, body: Bytes) -> Handled<ResponseAction> {
    let (header, message) = (call.header, Some(DENIED.into()));
    // For a response with an error code of its own.
    macro_rules! whole {
        ($request:ident $(, $field:ident = $value:expr)*) => {{
            type Response = <wire::$request as ApiRequest>::Response;
            ready::<wire::$request>(header, &Response { error_code: ERROR.0, $($field: $value,)* ..Default::default() })
        }};
    }
    match header.api {
        ApiKey::CreateAcls => refused::<wire::CreateAclsRequest>(call, body),
        ApiKey::DeleteAcls => refused::<wire::DeleteAclsRequest>(call, body),
        ApiKey::AlterClientQuotas => refused::<wire::AlterClientQuotasRequest>(call, body),
        ApiKey::ElectLeaders => refused::<wire::ElectLeadersRequest>(call, body),
        ApiKey::AlterPartitionReassignments => {
            refused::<wire::AlterPartitionReassignmentsRequest>(call, body)
        }
        ApiKey::UpdateFeatures => refused::<wire::UpdateFeaturesRequest>(call, body),
        ApiKey::UnregisterBroker => refused::<wire::UnregisterBrokerRequest>(call, body),
        ApiKey::WriteTxnMarkers => markers(header, decode(header, body)?),
        ApiKey::Fetch if header.version < fetch::IDS_SINCE => {
            whole!(FetchRequest, responses = fetch::refuse_all(decode(header, body)?, ERROR))
        }
        ApiKey::AlterUserScramCredentials => refused::<wire::AlterUserScramCredentialsRequest>(call, body),
        ApiKey::DescribeUserScramCredentials => {
            let results = super::scram_credentials::undescribed(&decode(header, body)?, ERROR);
            whole!(DescribeUserScramCredentialsRequest, error_message = message, results = results)
        }
        ApiKey::DescribeClientQuotas => {
            whole!(DescribeClientQuotasRequest, error_message = message, entries = None)
        }
        ApiKey::DescribeAcls => whole!(DescribeAclsRequest, error_message = message),
        ApiKey::DescribeCluster => whole!(DescribeClusterRequest, error_message = message),
        ApiKey::DescribeQuorum => whole!(DescribeQuorumRequest, error_message = message),
        ApiKey::ListPartitionReassignments => {
            whole!(ListPartitionReassignmentsRequest, error_message = message)
        }
        ApiKey::AddRaftVoter => whole!(AddRaftVoterRequest, error_message = message),
        ApiKey::RemoveRaftVoter => whole!(RemoveRaftVoterRequest, error_message = message),
        ApiKey::ControllerRegistration => whole!(ControllerRegistrationRequest, error_message = message),
        ApiKey::AlterReplicaLogDirs => {
            let response = super::alter_replica_log_dirs::refused(decode(header, body)?, ERROR);
            ready::<wire::AlterReplicaLogDirsRequest>(header, &response)
        }
        ApiKey::DescribeLogDirs => whole!(DescribeLogDirsRequest),
        ApiKey::AddPartitionsToTxn => whole!(AddPartitionsToTxnRequest),
        ApiKey::Fetch => whole!(FetchRequest),
        ApiKey::FetchSnapshot => whole!(FetchSnapshotRequest),
        ApiKey::Vote => whole!(VoteRequest),
        ApiKey::BeginQuorumEpoch => whole!(BeginQuorumEpochRequest),
        ApiKey::EndQuorumEpoch => whole!(EndQuorumEpochRequest),
        ApiKey::UpdateRaftVoter => whole!(UpdateRaftVoterRequest),
        ApiKey::BrokerRegistration => whole!(BrokerRegistrationRequest),
        ApiKey::BrokerHeartbeat => whole!(BrokerHeartbeatRequest),
        ApiKey::AlterPartition => whole!(AlterPartitionRequest),
        ApiKey::AllocateProducerIds => whole!(AllocateProducerIdsRequest),
        ApiKey::AssignReplicasToDirs => whole!(AssignReplicasToDirsRequest),
        ApiKey::Envelope => whole!(EnvelopeRequest),
        other => Err(ResponseAction::Close(format!("{}: {DENIED}", other.name()))),
    }
}

fn refused<R: Forwarded>(call: Call<'_>, body: Bytes) -> Handled<ResponseAction> {
    let request: R = decode(call.header, body)?;
    request.check_size(call)?;
    ready::<R>(call.header, &request.refused(&denial(ERROR)))
}

fn markers(header: &ApiHeader, request: WriteTxnMarkersRequest) -> Handled<ResponseAction> {
    let partition =
        |partition_index| WritableTxnMarkerPartitionResult { partition_index, error_code: ERROR.0 };
    let markers = request.markers.into_iter().map(|marker| {
        let topics = marker.topics.into_iter().map(|topic| WritableTxnMarkerTopicResult {
            name: topic.name,
            partitions: topic.partition_indexes.into_iter().map(partition).collect(),
        });
        WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() }
    });
    ready::<WriteTxnMarkersRequest>(header, &WriteTxnMarkersResponse { markers: markers.collect() })
}
