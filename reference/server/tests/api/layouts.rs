//! Brokers and controllers as separate nodes, with different files.

use highwater_server::Server;
use highwater_server::config::{NodeFile, Roles, ServerConfig};
use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_configs::request as replace;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::incremental_alter_configs::request as alter;
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;
use highwater_wire::messages::*;

use crate::harness::{SOON, error, with_node};
use crate::support::{
    Connection, Place, abandon_all, address, api_versions, brokers, create, creation, deletion, places, run,
    serve_all, topic, until,
};

type Settings<'a> = &'a [(&'a str, &'a str)];

/// Brokers 1 and 2, followed by this many controllers.
pub(crate) fn separate(
    controllers: usize,
    of_brokers: Settings<'_>,
    of_controllers: Settings<'_>,
) -> Vec<Place> {
    let mut places = places(2 + controllers, &[]);
    let port = |place: &Place, name: &str| place.sockets[name].local_addr().expect("bound").port();
    let voters: Vec<_> = (1..).zip(&places).skip(2).map(|(id, it)| (id, port(it, "CONTROLLER"))).collect();
    for (id, place) in (1..).zip(&mut places) {
        let (roles, own, unused) = match id {
            1 | 2 => (Roles::BROKER, of_brokers, "CONTROLLER"),
            _ => (Roles::CONTROLLER, of_controllers, "PLAINTEXT"),
        };
        let further: Vec<_> =
            SOON.iter().chain(own).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let file = NodeFile {
            zookeeper: None,
            id,
            roles,
            host: "127.0.0.1",
            broker_port: port(place, "PLAINTEXT"),
            controller_port: port(place, "CONTROLLER"),
            voters: &voters,
            log_directory: place.directory(),
            further: &further,
        };
        place.config = ServerConfig::read("server.properties", file.text().as_bytes(), &[]).expect("valid");
        place.sockets.remove(unused);
    }
    places
}

/// Starts the nodes, and connects to both brokers.
pub(crate) async fn serve(places: &[Place]) -> (Vec<Server>, [Connection; 2]) {
    let servers = serve_all(places).await;
    for server in &servers {
        until("both brokers are known", async || brokers(server).await == 2).await;
    }
    let connections = [Connection::to(&servers[0]).await, Connection::to(&servers[1]).await];
    (servers, connections)
}

fn with_brokers(
    of_brokers: Settings<'_>,
    of_controller: Settings<'_>,
    test: impl AsyncFnOnce([Connection; 2]),
) {
    run(async {
        let places = separate(1, of_brokers, of_controller);
        let (servers, connections) = serve(&places).await;
        test(connections).await;
        abandon_all(servers).await;
    });
}

/// The partition count and replication factor of a topic, which is created if it is missing.
async fn shape(connection: &mut Connection, name: &str) -> (usize, usize) {
    let topics = Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
    loop {
        let topic = connection.ask(&request, 12).await.topics.remove(0);
        if error(topic.error_code) != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            assert_eq!(error(topic.error_code), ErrorCode::NONE);
            return (topic.partitions.len(), topic.partitions[0].replica_nodes.len());
        }
    }
}

/// The settings that the topic `t` has of its own.
async fn own_settings(connection: &mut Connection) -> Vec<String> {
    let resource =
        DescribeConfigsResource { resource_type: 2, resource_name: "t".into(), configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let configs = connection.ask(&request, 4).await.results.remove(0).configs;
    let own = configs.into_iter().filter(|config| config.config_source == 1);
    own.map(|config| format!("{}={}", config.name, config.value.unwrap_or_default())).collect()
}

pub(crate) fn set(name: &str, value: &str) -> IncrementalAlterConfigsRequest {
    let config = alter::AlterableConfig { name: name.into(), config_operation: 0, value: Some(value.into()) };
    let resource =
        alter::AlterConfigsResource { resource_type: 2, resource_name: "t".into(), configs: vec![config] };
    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
}

#[test]
fn automatic_topic_takes_what_the_broker_sets_and_the_rest_from_the_controller() {
    let (partitions, factor) = (("num.partitions", "3"), ("default.replication.factor", "2"));
    let cases: [(Settings<'_>, Settings<'_>, _); 3] = [
        (&[partitions, factor], &[], (3, 2)),
        (&[], &[partitions, factor], (3, 2)),
        (&[("num.partitions", "1")], &[partitions, factor], (1, 2)),
    ];
    for (of_brokers, of_controller, expected) in cases {
        with_brokers(of_brokers, of_controller, async |[mut broker, _]| {
            assert_eq!(shape(&mut broker, "made").await, expected, "{of_brokers:?}");
        });
    }
}

#[test]
fn automatic_transaction_topic_has_its_own_settings() {
    let settings =
        [("transaction.state.log.num.partitions", "4"), ("transaction.state.log.replication.factor", "2")];
    with_brokers(&settings, &[], async |[mut broker, _]| {
        assert_eq!(shape(&mut broker, "__transaction_state").await, (4, 2));
    });
}

#[test]
fn requested_topic_takes_and_reports_the_controllers_defaults() {
    let of_brokers = [("num.partitions", "5"), ("log.retention.ms", "1000000")];
    let of_controller =
        [("num.partitions", "3"), ("default.replication.factor", "2"), ("log.retention.ms", "2000000")];
    with_brokers(&of_brokers, &of_controller, async |[mut broker, _]| {
        let created = broker.ask(&creation(vec![topic("t", -1, -1)]), 7).await.topics.remove(0);
        assert_eq!((created.num_partitions, created.replication_factor), (3, 2));
        let retention = created.configs.into_iter().flatten().find(|config| config.name == "retention.ms");
        assert_eq!(retention.and_then(|config| config.value).as_deref(), Some("2000000"));
        assert_eq!(shape(&mut broker, "t").await, (3, 2));
    });
}

#[test]
fn only_the_controller_checks_a_groups_settings() {
    let lower: Settings<'_> = &[("group.consumer.min.session.timeout.ms", "10000")];
    for (of_brokers, of_controller, expected) in
        [(lower, &[][..], ErrorCode::INVALID_CONFIG), (&[], lower, ErrorCode::NONE)]
    {
        with_brokers(of_brokers, of_controller, async |[mut broker, _]| {
            let (name, value) = ("consumer.session.timeout.ms".into(), Some("10000".into()));
            let configs = vec![alter::AlterableConfig { name, config_operation: 0, value }];
            let resources =
                vec![alter::AlterConfigsResource { resource_type: 32, resource_name: "g".into(), configs }];
            let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
            assert_eq!(error(broker.ask(&request, 1).await.responses[0].error_code), expected);
        });
    }
}

#[test]
fn only_the_controller_forbids_deletion() {
    let forbids: Settings<'_> = &[("delete.topic.enable", "false")];
    for (of_brokers, of_controller, version, expected) in [
        (forbids, &[][..], 5, ErrorCode::NONE),
        (&[], forbids, 5, ErrorCode::TOPIC_DELETION_DISABLED),
        (&[], forbids, 2, ErrorCode::INVALID_REQUEST),
    ] {
        with_brokers(of_brokers, of_controller, async |[mut broker, _]| {
            create(&mut broker, "t", 1, 1).await;
            assert_eq!(error(broker.ask(&deletion("t"), version).await.responses[0].error_code), expected);
        });
    }
}

#[test]
fn features_rise_through_a_broker_in_every_version() {
    with_brokers(&[], &[], async |[mut broker, _]| {
        for (version, level, upgrade_type, expected, after) in [
            (0, 26, 1, ErrorCode::NONE, 26),
            (1, 27, 1, ErrorCode::NONE, 27),
            (2, 28, 1, ErrorCode::NONE, 28),
            (2, 29, 3, ErrorCode::INVALID_UPDATE_VERSION, 28),
            (2, 27, 1, ErrorCode::INVALID_UPDATE_VERSION, 28),
        ] {
            let update = FeatureUpdateKey {
                feature: "metadata.version".into(),
                max_version_level: level,
                upgrade_type,
                ..Default::default()
            };
            let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
            assert_eq!(error(broker.ask(&request, version).await.error_code), expected, "{level}");
            let features = broker.ask(&api_versions(), 4).await.finalized_features;
            let finalized = features.iter().find(|feature| feature.name == "metadata.version");
            assert_eq!(finalized.map(|feature| feature.max_version_level), Some(after));
        }
    });
}

#[test]
fn client_sees_its_setting_at_once_and_another_broker_replaces_it() {
    with_brokers(&[], &[], async |[mut one, mut other]| {
        create(&mut one, "t", 1, 1).await;
        for round in 1..=20 {
            let value = round.to_string();
            assert_eq!(one.ask(&set("retention.bytes", &value), 1).await.responses[0].error_code, 0);
            assert_eq!(own_settings(&mut one).await, [format!("retention.bytes={value}")]);
            let configs = vec![replace::AlterableConfig { name: "flush.ms".into(), value: Some("7".into()) }];
            let resource =
                replace::AlterConfigsResource { resource_type: 2, resource_name: "t".into(), configs };
            let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
            assert_eq!(other.ask(&request, 2).await.responses[0].error_code, 0);
            assert_eq!(own_settings(&mut other).await, ["flush.ms=7"]);
            let mut unset = set("flush.ms", "");
            unset.resources[0].configs[0].config_operation = 1;
            assert_eq!(other.ask(&unset, 1).await.responses[0].error_code, 0);
        }
    });
}

#[test]
fn every_replica_describes_its_producers() {
    with_brokers(&[], &[], async |mut connections| {
        for (name, replicas, expected) in [("both", 2, [0, 0]), ("one", 1, [0, 6])] {
            create(&mut connections[0], name, 1, replicas).await;
            let topic =
                describe_producers::request::TopicRequest { name: name.into(), partition_indexes: vec![0] };
            let request = DescribeProducersRequest { topics: vec![topic] };
            until("each broker has opened its replica", async || {
                let mut codes = Vec::new();
                for connection in &mut connections {
                    codes.push(connection.ask(&request, 0).await.topics[0].partitions[0].error_code);
                }
                codes.sort_unstable();
                codes == expected
            })
            .await;
        }
    });
}

#[test]
fn standby_refuses_and_a_broker_follows_the_new_controller() {
    run(async {
        let places = separate(3, &[], &[("controller.quorum.election.timeout.ms", "500")]);
        let (mut servers, [mut broker, _]) = serve(&places).await;
        create(&mut broker, "before", 1, 1).await;
        let active = servers[0].node().look(|node| node.active_controller()).await.expect("it runs");
        let active = active.expect("a controller").0 as usize - 1;
        let standby = &servers[if active == 2 { 3 } else { 2 }];
        let mut standby = Connection::open(address(standby, "CONTROLLER")).await;
        // Even a request with a fault of its own, so that the sender goes to the active controller.
        let refused = standby.ask(&set("no.such.setting", "1"), 1).await;
        assert_eq!(error(refused.responses[0].error_code), ErrorCode::NOT_CONTROLLER);
        servers.remove(active).stop().await.expect("it stops");
        create(&mut broker, "after", 1, 1).await;
        abandon_all(servers).await;
    });
}

#[test]
fn acls_are_answered_as_without_an_authorizer() {
    with_node(&[], async |server, broker| {
        let disabled = ErrorCode::SECURITY_DISABLED.0;
        for mut connection in [broker, Connection::open(address(&server, "CONTROLLER")).await] {
            let c = &mut connection;
            let advertised = c.ask(&api_versions(), 4).await.api_keys;
            let acls = advertised.iter().filter(|api| (29..=31).contains(&api.api_key));
            assert_eq!(acls.map(|api| (api.min_version, api.max_version)).collect::<Vec<_>>(), [(1, 3); 3]);
            let (resource_type, operation, permission_type) = (2, 3, 3);
            for version in 1..=3 {
                let filter = DescribeAclsRequest {
                    resource_type_filter: resource_type,
                    operation,
                    permission_type,
                    ..Default::default()
                };
                let described: DescribeAclsResponse = c.ask(&filter, version).await;
                assert_eq!(described.error_code, disabled);
                let acl = create_acls::request::AclCreation {
                    resource_type,
                    operation,
                    permission_type,
                    ..Default::default()
                };
                let request = CreateAclsRequest { creations: vec![acl; 2] };
                let created: CreateAclsResponse = c.ask(&request, version).await;
                assert_eq!(created.results.iter().map(|it| it.error_code).collect::<Vec<_>>(), [disabled; 2]);
                let filter = delete_acls::request::DeleteAclsFilter {
                    resource_type_filter: resource_type,
                    operation,
                    permission_type,
                    ..Default::default()
                };
                let request = DeleteAclsRequest { filters: vec![filter] };
                let deleted: DeleteAclsResponse = c.ask(&request, version).await;
                assert_eq!(
                    deleted.filter_results.iter().map(|it| it.error_code).collect::<Vec<_>>(),
                    [disabled]
                );
            }
            let unknown = DescribeAclsRequest::default();
            c.send(&unknown, 3).await;
            assert_eq!(c.frame().await, None);
        }
    });
}
