//! The operation that each API requires.

use highwater_wire::ApiKey;
use highwater_wire::acl::AclOperation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite,
    Read, Write,
};
use highwater_wire::acl::ResourceType::{self, Cluster, Group, Topic, TransactionalId};

use crate::api::ListenerKind;
use crate::transaction::partitions::OF_BROKERS_SINCE;

/// What a client must be allowed to do.
#[derive(Debug, Clone, Copy)]
pub(super) enum Required {
    Nothing,
    /// One of these on the cluster. Otherwise the request does not reach its handler.
    OnCluster(&'static [AclOperation]),
    /// This on each resource of the type. The handler asks about each, and is denied any other type.
    OnEach(&'static [(ResourceType, AclOperation)]),
    /// The first operation on the cluster, or else the second on each resource of the type.
    OnClusterOr(AclOperation, ResourceType, AclOperation),
}

/// The table. A request without a row is denied.
pub(super) fn required(api: ApiKey, version: i16, listener: ListenerKind) -> Option<Required> {
    use Required::{Nothing, OnCluster, OnClusterOr, OnEach};
    let is_controller = listener == ListenerKind::Controller;
    Some(match api {
        ApiKey::DescribeCluster if is_controller => OnCluster(&[Alter]),
        ApiKey::Fetch if is_controller => OnCluster(&[ClusterAction]),
        ApiKey::AddPartitionsToTxn if version >= OF_BROKERS_SINCE => OnCluster(&[ClusterAction]),
        ApiKey::ApiVersions | ApiKey::DescribeCluster => Nothing,

        ApiKey::Produce | ApiKey::AddPartitionsToTxn => OnEach(&[(Topic, Write), (TransactionalId, Write)]),
        // A consumer needs the first, and a follower the second.
        ApiKey::Fetch => OnEach(&[(Topic, Read), (Cluster, ClusterAction)]),
        // To create a topic, Metadata also needs what CreateTopics does.
        ApiKey::Metadata | ApiKey::ListOffsets | ApiKey::DescribeTopicPartitions => {
            OnEach(&[(Topic, Describe)])
        }
        ApiKey::OffsetForLeaderEpoch => OnClusterOr(ClusterAction, Topic, Describe),
        ApiKey::DescribeProducers => OnEach(&[(Topic, Read)]),
        ApiKey::DeleteRecords => OnEach(&[(Topic, Delete)]),
        ApiKey::CreateTopics => OnClusterOr(Create, Topic, Create),
        ApiKey::DeleteTopics => OnClusterOr(Delete, Topic, Delete),
        ApiKey::CreatePartitions => OnEach(&[(Topic, Alter)]),
        ApiKey::DescribeConfigs => {
            OnEach(&[(Topic, DescribeConfigs), (Group, DescribeConfigs), (Cluster, DescribeConfigs)])
        }
        ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => {
            OnEach(&[(Topic, AlterConfigs), (Group, AlterConfigs), (Cluster, AlterConfigs)])
        }

        ApiKey::FindCoordinator => OnEach(&[(Group, Describe), (TransactionalId, Describe)]),
        ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Heartbeat | ApiKey::LeaveGroup => {
            OnEach(&[(Group, Read)])
        }
        ApiKey::ConsumerGroupHeartbeat => OnEach(&[(Group, Read), (Topic, Describe)]),
        ApiKey::OffsetCommit => OnEach(&[(Group, Read), (Topic, Read)]),
        ApiKey::OffsetFetch | ApiKey::ConsumerGroupDescribe => {
            OnEach(&[(Group, Describe), (Topic, Describe)])
        }
        ApiKey::OffsetDelete => OnEach(&[(Group, Delete), (Topic, Read)]),
        ApiKey::DescribeGroups => OnEach(&[(Group, Describe)]),
        ApiKey::ListGroups => OnClusterOr(Describe, Group, Describe),
        ApiKey::DeleteGroups => OnEach(&[(Group, Delete)]),

        // A producer without a transactional id needs the second, or the third on any topic (KIP-679).
        ApiKey::InitProducerId => {
            OnEach(&[(TransactionalId, Write), (Cluster, IdempotentWrite), (Topic, Write)])
        }
        ApiKey::AddOffsetsToTxn => OnEach(&[(TransactionalId, Write), (Group, Read)]),
        ApiKey::TxnOffsetCommit => OnEach(&[(TransactionalId, Write), (Group, Read), (Topic, Read)]),
        ApiKey::EndTxn => OnEach(&[(TransactionalId, Write)]),
        ApiKey::DescribeTransactions => OnEach(&[(TransactionalId, Describe), (Topic, Describe)]),
        ApiKey::ListTransactions => OnEach(&[(TransactionalId, Describe)]),
        ApiKey::WriteTxnMarkers => OnCluster(&[ClusterAction, Alter]),

        ApiKey::DescribeAcls
        | ApiKey::DescribeLogDirs
        | ApiKey::DescribeQuorum
        | ApiKey::ListPartitionReassignments => OnCluster(&[Describe]),
        ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::ElectLeaders
        | ApiKey::AlterPartitionReassignments
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::UpdateFeatures
        | ApiKey::UnregisterBroker
        | ApiKey::AddRaftVoter
        | ApiKey::RemoveRaftVoter => OnCluster(&[Alter]),
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => Nothing,
        ApiKey::DescribeUserScramCredentials => OnCluster(&[Describe]),
        ApiKey::AlterUserScramCredentials => OnCluster(&[Alter]),
        ApiKey::DescribeClientQuotas => OnCluster(&[DescribeConfigs]),
        ApiKey::AlterClientQuotas => OnCluster(&[AlterConfigs]),
        ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::FetchSnapshot
        | ApiKey::UpdateRaftVoter
        | ApiKey::ControllerRegistration
        | ApiKey::BrokerRegistration
        | ApiKey::BrokerHeartbeat
        | ApiKey::AlterPartition
        | ApiKey::AllocateProducerIds
        | ApiKey::AssignReplicasToDirs
        | ApiKey::Envelope
        | ApiKey::LeaderAndIsr
        | ApiKey::UpdateMetadata
        | ApiKey::StopReplica
        | ApiKey::ControlledShutdown => OnCluster(&[ClusterAction]),
        _ => return None,
    })
}

impl Required {
    /// The operations on the cluster of which any one is enough.
    pub(super) fn on_cluster(&self) -> &[AclOperation] {
        match self {
            Self::OnCluster(any) => any,
            Self::OnClusterOr(operation, ..) => std::slice::from_ref(operation),
            Self::Nothing | Self::OnEach(_) => &[],
        }
    }

    /// The operation on each resource of a type.
    pub(super) fn on(self, resource: ResourceType) -> Option<AclOperation> {
        match self {
            Self::OnEach(each) => {
                each.iter().find(|(own, _)| *own == resource).map(|(_, operation)| *operation)
            }
            Self::OnClusterOr(_, own, operation) => (own == resource).then_some(operation),
            Self::OnCluster(any) => any.first().copied().filter(|_| resource == Cluster),
            Self::Nothing => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_api_has_a_row() {
        for api in ApiKey::ALL {
            for listener in [ListenerKind::Broker, ListenerKind::Controller] {
                let has_row = api.versions().all(|version| required(*api, version, listener).is_some());
                assert!(has_row, "add {api:?} to the table of required operations");
            }
        }
    }
}
