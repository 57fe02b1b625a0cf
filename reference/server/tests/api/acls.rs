//! The authorizer. Every client is anonymous: the nodes' address may do everything, and the guest's what a test allows.

use bytes::Bytes;
use highwater_core::controller::KeptKind;
use highwater_server::Server;
use highwater_wire::acl::AclOperation::{self, All, ClusterAction, Create, Describe, Read, Write};
use highwater_wire::acl::ResourceType::{self, Cluster, Group, Topic, TransactionalId};
use highwater_wire::acl::{AclPermissionType, CLUSTER_NAME};
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::create_acls::request::AclCreation;
use highwater_wire::messages::*;
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str};
use tokio::net::TcpSocket;

use crate::harness::{
    append, batch, delete_records, error, fetch, fetched, list, more_partitions, produce, with_node,
};
use crate::layouts::{separate, serve, set};
use crate::support::{
    Connection, abandon_all, address, create, creation, deletion, found, places, run, topic, until,
};

const GUEST: &str = "127.0.0.2";
const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const OPEN: [(&str, &str); 5] = [
    AUTHORIZER,
    ("allow.everyone.if.no.acl.found", "true"),
    ("offsets.topic.replication.factor", "1"),
    ("offsets.topic.num.partitions", "1"),
    ("group.consumer.assignment.interval.ms", "0"),
];

/// A message with these fields, and defaults for the rest.
macro_rules! with {
    ($($kind:ident)::+ $(, $field:ident = $value:expr)*) => {{
        #[allow(clippy::needless_update, reason = "some messages have no other fields")]
        let message = $($kind)::+ { $($field: $value,)* ..Default::default() };
        message
    }};
}

fn acl(host: &str, operation: AclOperation, resource: ResourceType, name: &str) -> AclCreation {
    AclCreation {
        resource_type: resource as i8,
        resource_name: if resource == Cluster { CLUSTER_NAME } else { name }.into(),
        principal: "User:ANONYMOUS".into(),
        host: host.into(),
        operation: operation as i8,
        permission_type: AclPermissionType::Allow as i8,
        ..Default::default()
    }
}

async fn add(admin: &mut Connection, creations: impl Into<Vec<AclCreation>>) {
    let results = admin.ask(&CreateAclsRequest { creations: creations.into() }, 3).await.results;
    assert!(results.iter().all(|result| result.error_code == 0), "{results:?}");
}

/// Removes the guest's ACLs.
fn revocation() -> DeleteAclsRequest {
    let filter = delete_acls::request::DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: Some(GUEST.into()),
        operation: 1,
        permission_type: 1,
    };
    DeleteAclsRequest { filters: vec![filter; 2] }
}

async fn guest(server: &Server, listener: &str) -> Connection {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(format!("{GUEST}:0").parse().unwrap()).unwrap();
    Connection::over(socket.connect(address(server, listener)).await.unwrap())
}

fn for_nodes() -> [AclCreation; 4] {
    [Cluster, Topic, Group, TransactionalId].map(|resource| acl("127.0.0.1", All, resource, "*"))
}

fn with_guest(test: impl AsyncFnOnce(&Server, Connection, Connection)) {
    with_node(&OPEN, async |server, mut admin| {
        enable_groups(&mut admin).await;
        add(&mut admin, for_nodes()).await;
        test(&server, admin, guest(&server, "PLAINTEXT").await).await;
    });
}

fn metadata(name: &str) -> MetadataRequest {
    with!(
        MetadataRequest,
        topics = Some(vec![with!(metadata::request::MetadataRequestTopic, name = Some(name.into()))])
    )
}

/// Checks that every version of a request is denied.
async fn denied<R: ApiRequest<Response: std::fmt::Debug>>(guest: &mut Connection, request: R) -> ApiKey {
    for version in R::VERSIONS {
        let response = format!("{:?}", guest.ask(&request, version).await);
        let is_denied = [29, 30, 31, 53].iter().any(|code| response.contains(&format!("error_code: {code}")));
        assert!(is_denied, "{} v{version}: {response}", R::NAME);
    }
    R::API_KEY
}

#[test]
fn every_api_is_denied_to_a_client_without_acls() {
    with_guest(async |server, mut admin, mut c| {
        let id = create(&mut admin, "t", 1, 1).await;
        let (t, mut controller) = (|| Str::from("t"), guest(server, "CONTROLLER").await);
        // These need nothing, or filter their response.
        let mut covered = vec![
            ApiKey::ApiVersions,
            ApiKey::ListGroups,
            ApiKey::ListTransactions,
            ApiKey::SaslHandshake,
            ApiKey::SaslAuthenticate,
        ];
        macro_rules! deny {
            ($on:expr, $($request:expr),* $(,)?) => { $(covered.push(Box::pin(denied(&mut $on, $request)).await);)* };
        }
        macro_rules! deny_empty {
            ($on:expr, $($request:ident),* $(,)?) => { deny!($on, $($request::default()),*) };
        }
        macro_rules! one_partition {
            ($($kind:ident)::+) => { vec![with!($($kind)::+, partitions = vec![Default::default()])] };
        }
        let replica_state = with!(fetch::request::ReplicaState, replica_id = 2);
        let mut markers =
            vec![with!(write_txn_markers::request::WritableTxnMarker, topics = vec![Default::default()])];
        markers[0].topics[0].partition_indexes.push(0);
        let fetched = with!(offset_fetch::request::OffsetFetchRequestTopic, partition_indexes = vec![0]);
        let producers = describe_producers::request::TopicRequest { name: t(), partition_indexes: vec![0] };
        let by_id = with!(delete_topics::request::DeleteTopicState, topic_id = id);
        deny!(
            c,
            produce("t", id, -1, Some(batch(&["x"]))),
            fetch("t", id, 0),
            FetchRequest { replica_id: 2, replica_state, ..fetch("t", id, 0) },
            list("t", -1),
            list("absent", -1),
            metadata("t"),
            metadata("absent"),
            delete_records("t", 0),
            creation(vec![topic("t", 1, 1)]),
            DeleteTopicsRequest { topics: vec![by_id], ..deletion("absent") },
            more_partitions("t", 2),
            crate::log_directories::moving("t", "/absent".as_ref()),
            set("flush.ms", "1"),
            revocation(),
            CreateAclsRequest { creations: vec![acl(GUEST, All, Cluster, "")] },
            WriteTxnMarkersRequest { markers },
            DescribeProducersRequest { topics: vec![producers] },
            with!(AlterConfigsRequest, resources = vec![Default::default()]),
            with!(DescribeConfigsRequest, resources = vec![Default::default()]),
            with!(AlterClientQuotasRequest, entries = vec![Default::default()]),
            with!(AlterUserScramCredentialsRequest, deletions = vec![Default::default()]),
            DescribeUserScramCredentialsRequest::default(),
            with!(DescribeTopicPartitionsRequest, topics = vec![Default::default()]),
            with!(
                OffsetForLeaderEpochRequest,
                topics = one_partition!(offset_for_leader_epoch::request::OffsetForLeaderTopic)
            ),
            with!(
                OffsetCommitRequest,
                topics = one_partition!(offset_commit::request::OffsetCommitRequestTopic)
            ),
            with!(
                TxnOffsetCommitRequest,
                topics = one_partition!(txn_offset_commit::request::TxnOffsetCommitRequestTopic)
            ),
            with!(
                AddPartitionsToTxnRequest,
                v3_and_below_topics = one_partition!(add_partitions_to_txn::request::AddPartitionsToTxnTopic)
            ),
            with!(
                ElectLeadersRequest,
                topic_partitions = Some(one_partition!(elect_leaders::request::TopicPartitions))
            ),
            with!(OffsetFetchRequest, topics = Some(vec![fetched]), groups = vec![Default::default()]),
            with!(FindCoordinatorRequest, coordinator_keys = vec![t()]),
            with!(SyncGroupRequest, protocol_type = Some(t()), protocol_name = Some(t())),
            with!(DescribeGroupsRequest, groups = vec![t()]),
            with!(ConsumerGroupDescribeRequest, group_ids = vec![t()]),
            DeleteGroupsRequest { groups_names: vec![t()] },
            DescribeTransactionsRequest { transactional_ids: vec![t()] },
            with!(InitProducerIdRequest, transactional_id = None),
            with!(InitProducerIdRequest, transactional_id = Some(t())),
        );
        deny_empty!(
            c,
            JoinGroupRequest,
            HeartbeatRequest,
            LeaveGroupRequest,
            OffsetDeleteRequest,
            ConsumerGroupHeartbeatRequest,
            AddOffsetsToTxnRequest,
            EndTxnRequest,
            DescribeAclsRequest,
            DescribeClientQuotasRequest,
            DescribeQuorumRequest,
            ListPartitionReassignmentsRequest,
            AlterPartitionReassignmentsRequest,
            UpdateFeaturesRequest,
            UnregisterBrokerRequest,
            AddRaftVoterRequest,
            RemoveRaftVoterRequest
        );
        deny!(controller, fetch("t", id, 0));
        deny_empty!(
            controller,
            DescribeClusterRequest,
            VoteRequest,
            BeginQuorumEpochRequest,
            EndQuorumEpochRequest,
            FetchSnapshotRequest,
            UpdateRaftVoterRequest,
            ControllerRegistrationRequest,
            BrokerRegistrationRequest,
            BrokerHeartbeatRequest,
            AlterPartitionRequest,
            AllocateProducerIdsRequest,
            AssignReplicasToDirsRequest,
            EnvelopeRequest
        );
        // Its older versions have no error code.
        assert_eq!(c.ask(&DescribeLogDirsRequest::default(), 1).await.results, []);
        covered.push(ApiKey::DescribeLogDirs);
        for listener in server.listeners() {
            for api in ApiKey::ALL.iter().filter(|api| highwater_server::api::is_served(listener.kind, **api))
            {
                assert!(covered.contains(api), "add {api:?} to this test");
            }
        }
        let topics = admin.ask(&with!(MetadataRequest, topics = None), 12).await.topics;
        assert_eq!(Vec::from_iter(topics.iter().map(|it| (it.topic_id, it.partitions.len()))), [(id, 1)]);
        assert_eq!(admin.ask(&list("t", -1), 9).await.topics[0].partitions[0].offset, 0);
    });
}

/// Gives a new cluster the groups of KIP-848.
async fn enable_groups(admin: &mut Connection) {
    let update = with!(
        update_features::request::FeatureUpdateKey,
        feature = "group.version".into(),
        max_version_level = 1
    );
    assert_eq!(
        admin.ask(&with!(UpdateFeaturesRequest, feature_updates = vec![update]), 2).await.error_code,
        0
    );
}

#[test]
fn revocation_reaches_an_open_fetch_session() {
    with_guest(async |_, mut admin, mut c| {
        let id = create(&mut admin, "t", 1, 1).await;
        append(&mut admin, id, "x").await;
        add(&mut admin, [acl(GUEST, Read, Topic, "t")]).await;
        let first = c.ask(&FetchRequest { session_epoch: 0, ..fetch("t", id, 0) }, 17).await;
        assert!(!fetched(&first).2.is_empty());
        admin.ask(&revocation(), 3).await;
        let next = c.ask(&with!(FetchRequest, session_id = first.session_id, session_epoch = 1), 17).await;
        assert_eq!(fetched(&next), (ErrorCode::TOPIC_AUTHORIZATION_FAILED, -1, Bytes::new()));
    });
}

#[test]
fn listings_and_regular_expressions_show_only_what_the_client_may_describe() {
    with_guest(async |_, mut admin, mut c| {
        let mut ids = [create(&mut admin, "a", 1, 1).await, create(&mut admin, "b", 1, 1).await];
        add(&mut admin, [acl(GUEST, Write, Topic, "a"), acl(GUEST, Read, Group, "g")]).await;
        let all = with!(MetadataRequest, topics = None, include_topic_authorized_operations = true);
        let shown =
            c.ask(&all, 12).await.topics.into_iter().map(|it| (it.topic_id, it.topic_authorized_operations));
        assert_eq!(Vec::from_iter(shown), [(ids[0], (1 << Write as i8) | (1 << Describe as i8))]);
        assert_eq!(c.ask(&with!(DescribeTopicPartitionsRequest), 0).await.topics.len(), 1);

        let mut heartbeat = with!(
            ConsumerGroupHeartbeatRequest,
            group_id = "g".into(),
            member_id = "m".into(),
            rebalance_timeout_ms = 60_000,
            subscribed_topic_regex = Some(".*".into()),
            topic_partitions = Some(Vec::new())
        );
        let mut assigned = async || {
            c.ask(&with!(FindCoordinatorRequest, key = "g".into()), 3).await;
            let response = c.ask(&heartbeat, 1).await;
            heartbeat.member_epoch = response.member_epoch;
            Some(Vec::from_iter(response.assignment?.topic_partitions.iter().map(|it| it.topic_id)))
        };
        assert_eq!(found("it has joined", &mut assigned).await, [ids[0]]);
        add(&mut admin, [acl(GUEST, Describe, Topic, "b")]).await;
        ids.sort_unstable();
        assert_eq!(assigned().await.unwrap(), ids);

        assert_eq!(c.ask(&ListGroupsRequest::default(), 5).await.groups.len(), 1);
        admin.ask(&revocation(), 3).await;
        assert_eq!(c.ask(&ListGroupsRequest::default(), 5).await.groups, []);
    });
}

#[test]
fn controller_judges_a_forwarded_request_by_its_client() {
    run(async {
        let places = separate(1, &OPEN, &OPEN);
        let (servers, [mut admin, _]) = serve(&places).await;
        // The brokers may create only `theirs`.
        let of_nodes =
            [acl("127.0.0.1", ClusterAction, Cluster, ""), acl("127.0.0.1", Create, Topic, "theirs")];
        add(&mut admin, [of_nodes, ["asked", "made"].map(|name| acl(GUEST, All, Topic, name))].concat())
            .await;
        until("the broker has the ACLs", async || count(&servers[0]).await == 4).await;
        let mut c = guest(&servers[0], "PLAINTEXT").await;
        create(&mut c, "asked", 1, 1).await;
        until("it is created", async || c.ask(&metadata("made"), 12).await.topics[0].error_code == 0).await;
        denied(&mut c, creation(vec![topic("theirs", 1, 1)])).await;
        abandon_all(servers).await;
    });
}

#[test]
fn envelope_gets_the_rights_of_the_principal_inside() {
    with_node(&[AUTHORIZER, ("super.users", "User:ANONYMOUS; User:a")], async |server, _| {
        let mut broker = Connection::open(address(&server, "CONTROLLER")).await;
        let inner = Frame::request(&DescribeQuorumRequest::default(), 0, 0, None).unwrap().to_bytes();
        for (principal, expected) in [
            (&b"\0\0\x05User\x02a\0\0"[..], Ok(ErrorCode::NONE)),
            (b"\0\0\x05User\x02b\0\0", Ok(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)),
            (b"\0\0\x05User\x02a", Err(ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE)),
        ] {
            let envelope = EnvelopeRequest {
                request_data: Bytes::copy_from_slice(&inner[4..]),
                request_principal: Some(principal.into()),
                client_host_address: vec![127, 0, 0, 1].into(),
            };
            let response = broker.ask(&envelope, 0).await;
            let inside =
                response.response_data.map(|data| decode_response::<DescribeQuorumRequest>(0, data).unwrap());
            assert_eq!(inside.map(|it| error(it.error_code)).ok_or(error(response.error_code)), expected);
        }
    });
}

async fn count(server: &Server) -> usize {
    server.node().look(|node| node.kept().count(KeptKind::Acl)).await.unwrap()
}

#[test]
fn concurrent_clients_add_an_acl_once_and_remove_it_once() {
    with_guest(async |server, admin, _| {
        let mut both = [admin, Connection::to(server).await];
        let request = CreateAclsRequest { creations: vec![acl(GUEST, Read, Topic, "t"); 2] };
        let applied = async || server.node().look(|node| node.metadata_applied()).await.unwrap();
        let (before, revocation, [one, other]) = (applied().await, revocation(), &mut both);
        tokio::join!(one.ask(&request, 3), other.ask(&request, 3));
        assert_eq!(count(server).await, 5);
        tokio::join!(one.ask(&revocation, 3), other.ask(&revocation, 3));
        assert_eq!((count(server).await, applied().await), (4, before + 2));
    });
}

#[test]
fn controller_that_has_not_caught_up_serves_only_super_users() {
    for (super_user, is_served) in [("User:a", false), ("User:ANONYMOUS", true)] {
        run(async {
            let places = places(3, &[OPEN[0], OPEN[1], ("super.users", super_user)]);
            let server = places[0].start().await;
            let mut c = guest(&server, "CONTROLLER").await;
            c.send(&DescribeQuorumRequest::default(), 0).await;
            assert_eq!(c.frame().await.is_some(), is_served);
            server.abandon().await;
        });
    }
}
