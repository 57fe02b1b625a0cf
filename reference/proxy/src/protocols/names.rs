//! The names of messages and error codes, and the fields that each message has.

use std::sync::LazyLock;

use highwater_jute::OpCode;
use highwater_jute::quorum::packet;
use highwater_wire::ErrorCode;

use super::kafka_apis;
use crate::message::{Field, Kind};

/// The APIs of Kafka 4.3, in the order of their keys.
const APIS: &str = "Produce Fetch ListOffsets Metadata LeaderAndIsr StopReplica UpdateMetadata ControlledShutdown OffsetCommit \
    OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups ListGroups SaslHandshake ApiVersions \
    CreateTopics DeleteTopics DeleteRecords InitProducerId OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn EndTxn \
    WriteTxnMarkers TxnOffsetCommit DescribeAcls CreateAcls DeleteAcls DescribeConfigs AlterConfigs AlterReplicaLogDirs \
    DescribeLogDirs SaslAuthenticate CreatePartitions CreateDelegationToken RenewDelegationToken ExpireDelegationToken \
    DescribeDelegationToken DeleteGroups ElectLeaders IncrementalAlterConfigs AlterPartitionReassignments \
    ListPartitionReassignments OffsetDelete DescribeClientQuotas AlterClientQuotas DescribeUserScramCredentials \
    AlterUserScramCredentials Vote BeginQuorumEpoch EndQuorumEpoch DescribeQuorum AlterPartition UpdateFeatures Envelope \
    FetchSnapshot DescribeCluster DescribeProducers BrokerRegistration BrokerHeartbeat UnregisterBroker DescribeTransactions \
    ListTransactions AllocateProducerIds ConsumerGroupHeartbeat ConsumerGroupDescribe ControllerRegistration \
    GetTelemetrySubscriptions PushTelemetry AssignReplicasToDirs ListConfigResources DescribeTopicPartitions ShareGroupHeartbeat \
    ShareGroupDescribe ShareFetch ShareAcknowledge AddRaftVoter RemoveRaftVoter UpdateRaftVoter InitializeShareGroupState \
    ReadShareGroupState WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary StreamsGroupHeartbeat \
    StreamsGroupDescribe DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets";

/// ZooKeeper's quorum packets, in the order of their types, from 1.
const PACKETS: &str = "REQUEST PROPOSAL ACK COMMIT PING REVALIDATE SYNC INFORM COMMITANDACTIVATE NEWLEADER FOLLOWERINFO UPTODATE \
    DIFF TRUNC SNAP OBSERVERINFO LEADERINFO ACKEPOCH INFORMANDACTIVATE";

/// All kinds that have a name: those with requests and responses, or those without.
pub(crate) fn named(has_sides: bool) -> &'static [(Kind, &'static str)] {
    static WITH_SIDES: LazyLock<Vec<(Kind, &str)>> = LazyLock::new(|| {
        let apis = (0..).map(Kind::Api).zip(APIS.split(' '));
        let operations = OpCode::ALL.iter().map(|op| (Kind::Operation(op.number()), op.name()));
        apis.chain(operations).chain([(Kind::Connect, "connect")]).collect()
    });
    static WITHOUT_SIDES: LazyLock<Vec<(Kind, &str)>> = LazyLock::new(|| {
        let others = [
            (Kind::NewLeaderAck, "NEWLEADER-ACK"),
            (Kind::Notification, "notification"),
            (Kind::Event, "event"),
        ];
        (1..).map(Kind::Packet).zip(PACKETS.split(' ')).chain(others).collect()
    });
    if has_sides { WITH_SIDES.as_slice() } else { WITHOUT_SIDES.as_slice() }
}

/// ZooKeeper's name for a type of quorum packet.
pub fn packet_name(kind: i32) -> String {
    name(Kind::Packet(kind))
}

pub(crate) fn name(kind: Kind) -> String {
    let has_sides = matches!(kind, Kind::Api(_) | Kind::Operation(_) | Kind::Connect);
    match (named(has_sides).iter().copied().find(|(other, _)| *other == kind), kind) {
        (Some((_, name)), _) => name.to_owned(),
        (None, Kind::Api(key)) => format!("api{key}"),
        (None, other) => format!("{other:?}"),
    }
}

/// The kind with this name, in any case. Kafka's APIs can also be given by key: `api93`.
pub(crate) fn kind(name: &str, has_sides: bool) -> Option<Kind> {
    let key = || name.strip_prefix("api")?.parse().ok().filter(|key| has_sides && *key >= 0).map(Kind::Api);
    let found = named(has_sides).iter().copied().find(|(_, other)| other.eq_ignore_ascii_case(name));
    found.map(|(kind, _)| kind).or_else(key)
}

/// The error codes of this kind's protocol.
pub(crate) fn errors(kind: Kind) -> Vec<(i64, String)> {
    if let Kind::Api(_) = kind {
        let named = |code: &ErrorCode| Some((code.0.into(), code.name()?.to_owned()));
        return ErrorCode::ALL.iter().filter_map(named).collect();
    }
    let all = highwater_jute::ErrorCode::ALL.iter();
    let all = all.map(|code| (code.number().into(), format!("{code:?}").to_uppercase()));
    all.chain([(0, "OK".to_owned())]).collect()
}

pub(crate) fn error_name(kind: Kind, code: i64) -> String {
    errors(kind)
        .into_iter()
        .find(|(other, _)| *other == code)
        .map_or_else(|| code.to_string(), |(_, name)| name)
}

/// The fields that rules can test on messages of this kind.
pub(crate) fn fields(kind: Kind) -> Vec<Field> {
    use Field::*;
    match kind {
        Kind::Api(key) => [kafka_apis::api(key).map_or(&[][..], |api| api.fields), &[ClientId]].concat(),
        Kind::Operation(_) => vec![Path, Zxid, Error],
        Kind::Connect => Vec::new(),
        Kind::Event => vec![Path],
        Kind::Packet(packet::PROPOSAL | packet::INFORM) => vec![Epoch, Zxid, Path],
        Kind::Packet(packet::REQUEST) => vec![Path],
        Kind::Packet(packet::ACK_EPOCH) => vec![Epoch, Zxid, CurrentEpoch],
        Kind::Packet(_) | Kind::NewLeaderAck => vec![Epoch, Zxid],
        Kind::Notification => vec![State, Leader, Zxid, Round, Epoch],
    }
}

/// Whether a response of this kind can be replaced by an error.
pub(crate) fn has_errors(kind: Kind) -> bool {
    match kind {
        Kind::Api(key) => kafka_apis::api(key).is_some_and(|api| api.fields.contains(&Field::Error)),
        Kind::Operation(op) => !matches!(
            OpCode::from_number(op),
            Some(OpCode::Ping | OpCode::Auth | OpCode::Sasl | OpCode::SetWatches | OpCode::SetWatches2)
        ),
        _ => false,
    }
}
