//! Scripts about the limits of admin requests, and the result of each entry in one.

use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::alter_replica_log_dirs::request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use highwater_wire::messages::describe_log_dirs::request::DescribableLogDirTopic;
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::{
    AlterConfigsRequest, AlterReplicaLogDirsRequest, ApiVersionsRequest, CreateTopicsRequest,
    DescribeLogDirsRequest, IncrementalAlterConfigsRequest, UpdateFeaturesRequest,
};

use super::records::batch_of;
use super::script::{Script, needs};
use super::topics::{APPEND, DELETE, PREFERRED, SET, SUBTRACT, TIMEOUT_MS};
use crate::workload::kafka::PARTITIONS;
use crate::workload::kafka::admin::{GROUP, SAFE_DOWNGRADE, TOPIC, UPGRADE, update_feature};
use crate::workload::kafka::last_settings::TRANSACTION_VERSION;
use crate::workload::kafka::topic_settings::{OF_DEFAULT, OF_FILE, describing};
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

const UNSAFE_DOWNGRADE: i8 = 3;

/// The source of a group's own setting.
const OF_GROUP: i8 = 8;

const SESSION: &str = "consumer.session.timeout.ms";
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

/// The upgrade type must suit the change of level. A request succeeds as a whole, and a feature's last entry
/// counts. The updates are only validated.
pub(super) async fn feature_updates(s: &mut Script) -> Step {
    needs(s.client.shared.support().version_2, "transaction.version 2")?;
    needs(s.client.shared.support().eligible_leaders, "eligible leader replicas")?;
    let (txn, elr) = (TRANSACTION_VERSION, "eligible.leader.replicas.version");
    let (metadata, kraft) = ("metadata.version", "kraft.version");
    let request =
        ApiVersionsRequest { client_software_name: "highwater".into(), client_software_version: "1".into() };
    let all = s.ok("the features", request).await?.finalized_features;
    let [of_metadata, of_kraft] = [metadata, kraft]
        .map(|name| all.iter().find(|it| it.name == name).map_or(0, |it| it.max_version_level));
    for (updates, is_valid) in [
        (vec![(txn, 2, UPGRADE), (elr, 1, UPGRADE), (metadata, of_metadata, UPGRADE)], true),
        (vec![(txn, 2, SAFE_DOWNGRADE), (kraft, of_kraft, SAFE_DOWNGRADE)], true),
        (vec![(txn, 1, UNSAFE_DOWNGRADE), (elr, 0, SAFE_DOWNGRADE)], true),
        (vec![(txn, 2, 0)], false),
        (vec![(txn, 2, 4)], false),
        (vec![(txn, -1, SAFE_DOWNGRADE)], false),
        (vec![(txn, 2, UPGRADE), (elr, 1000, UPGRADE)], false),
        (vec![(txn, 1, UPGRADE), (txn, 2, UPGRADE)], true),
        (vec![(txn, 2, UPGRADE), (txn, 1, UPGRADE)], false),
        (vec![(kraft, of_kraft + 1, SAFE_DOWNGRADE)], false),
        (vec![(kraft, 1000, UPGRADE)], false),
        (vec![(elr, 0, SAFE_DOWNGRADE), (metadata, 7, SAFE_DOWNGRADE)], false),
    ] {
        let mut request = UpdateFeaturesRequest { validate_only: true, ..Default::default() };
        for &(name, level, kind) in &updates {
            request.feature_updates.extend(update_feature(name, level, kind).feature_updates);
        }
        let step = format!("the features, levels and upgrade types {updates:?}");
        let code = if is_valid { ErrorCode::NONE } else { ErrorCode::INVALID_UPDATE_VERSION };
        s.gets(&step, request.clone(), code).await?;
        // Later versions have no result for each feature.
        s.version = Some(1);
        let found = s.whole(&step, request).await?;
        let results = sorted(found.results.iter().map(|it| (&*it.feature, it.error_code)));
        let expected = sorted(updates.iter().filter(|_| is_valid).map(|it| (it.0, 0)));
        same(&step, (found.error_code, results), (code.0, expected))?;
    }
    Ok(())
}

fn of_group(s: &Script, changes: &[(i8, &str, i32)], validate_only: bool) -> IncrementalAlterConfigsRequest {
    let mut request = IncrementalAlterConfigsRequest { validate_only, ..s.alter_group("", 0) };
    let all = changes.iter().flat_map(|it| s.alter(it.0, it.1, &it.2.to_string()).resources);
    request.resources[0].configs = all.flat_map(|it| it.configs).collect();
    request
}

/// Waits until each node gives the group's heartbeat interval and session timeout these values and sources.
async fn await_times(s: &mut Script, times: [(i32, i8); 2]) -> Step {
    let expected = Vec::from(times.map(|(value, source)| (Some(value), source)));
    for node in s.client.shared.context.nodes() {
        eventually!(
            s,
            "a group's heartbeat interval and session timeout, with their sources",
            {
                s.node = Some(node);
                let request = describing(GROUP, &s.name, Some(&[HEARTBEAT, SESSION]));
                let mut all = s.ok("a group", request).await?.configs;
                all.sort_by_key(|it| it.name == SESSION);
                let number = |text: &str| text.parse::<i32>().ok();
                Vec::from_iter(all.iter().map(|it| (it.value.as_deref().and_then(number), it.config_source)))
            },
            expected.clone()
        );
    }
    Ok(())
}

/// A group's settings stay within the broker's bounds, and its session timeout above its heartbeat interval.
pub(super) async fn group_settings(s: &mut Script) -> Step {
    needs(s.client.shared.support().consumer_protocol, "KIP-848 groups")?;
    let least: i32 = s.drawn("group.consumer.min.session.timeout.ms")?;
    let most: i32 = s.drawn("group.consumer.max.session.timeout.ms")?;
    let session: i32 = s.drawn("group.consumer.session.timeout.ms")?;
    let fastest: i32 = s.drawn("group.consumer.min.heartbeat.interval.ms")?;
    let heartbeat: i32 = s.drawn("group.consumer.heartbeat.interval.ms")?;
    let mut bounds = vec![
        (SESSION, least, least - 1),
        (SESSION, most, most + 1),
        (HEARTBEAT, fastest, fastest - 1),
        (HEARTBEAT, session - 1, session),
    ];
    let is_kafka_4_3 = s.is_kafka_4_3();
    let of_broker = if is_kafka_4_3 { OF_FILE } else { OF_DEFAULT };
    bounds.extend(is_kafka_4_3.then_some(("consumer.assignment.interval.ms", 0, -1)));
    for (key, valid, invalid) in bounds {
        for (value, code) in [(valid, ErrorCode::NONE), (invalid, ErrorCode::INVALID_CONFIG)] {
            s.gets(&format!("{key}={value}"), of_group(s, &[(SET, key, value)], true), code).await?;
        }
    }
    s.ok("two settings", of_group(s, &[(SET, HEARTBEAT, session), (SET, SESSION, most)], false)).await?;
    await_times(s, [(session, OF_GROUP), (most, OF_GROUP)]).await?;
    for (step, change) in [
        ("a timeout as short as the group's interval", (SET, SESSION, session)),
        ("a default timeout as short as the group's interval", (DELETE, SESSION, 0)),
        ("a setting that is no list", (APPEND, SESSION, most)),
        ("a topic's setting", (SET, "flush.ms", 10)),
    ] {
        s.gets(step, of_group(s, &[change], false), ErrorCode::INVALID_CONFIG).await?;
    }
    let mut nameless = of_group(s, &[(SET, SESSION, most)], true);
    nameless.resources[0].resource_name = "".into();
    s.gets("a group without a name", nameless, ErrorCode::INVALID_REQUEST).await?;
    s.ok("a deletion", of_group(s, &[(DELETE, HEARTBEAT, 0)], false)).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        await_times(s, [(heartbeat, of_broker), (most, OF_GROUP)]).await?;
    }
    Ok(())
}

/// Both APIs that alter settings refuse invalid resources, and apply the rest.
pub(super) async fn resource_results(s: &mut Script) -> Step {
    s.create_as(s.topic(1, 1, &[("flush.messages", "9")])).await?;
    let names = ["", "-twice", "-unknown"].map(|suffix| format!("{}{suffix}", s.name));
    let [own, twice, unknown] = names.each_ref().map(String::as_str);
    let (repeated, invalid) = (ErrorCode::INVALID_REQUEST.0, ErrorCode::INVALID_TOPIC_EXCEPTION.0);
    let expected = [
        (TOPIC, twice, repeated),
        (TOPIC, "a/b", invalid),
        (TOPIC, unknown, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0),
        (TOPIC, own, 0),
        (TOPIC, twice, repeated),
    ];
    let (mut newer, mut older) = (IncrementalAlterConfigsRequest::default(), AlterConfigsRequest::default());
    for (resource_type, name, _) in expected {
        let mut resource = s.alter(SET, "flush.ms", "10").resources.remove(0);
        resource.resource_name = name.into();
        newer.resources.push(resource);
        let configs = vec![AlterableConfig { name: "flush.ms".into(), value: Some("20".into()) }];
        older.resources.push(AlterConfigsResource { resource_type, resource_name: name.into(), configs });
    }
    let all = s.whole("five resources", newer).await?.responses;
    let found = sorted(all.iter().map(|it| (it.resource_type, &*it.resource_name, it.error_code)));
    same("the results of IncrementalAlterConfigs", found, sorted(expected))?;
    s.gets("a setting that is no list", s.alter(SUBTRACT, "flush.ms", "1"), ErrorCode::INVALID_CONFIG)
        .await?;
    s.ok("a setting that does not exist", s.alter(DELETE, "unknown", "")).await?;
    s.await_settings("flush.messages=9 flush.ms=10").await?;

    // Kafka 4.3.1 never responds to an AlterConfigs with a repeated resource beside one that it forwards.
    older.resources.retain(|it| it.resource_name != twice);
    let all = s.whole("three resources", older.clone()).await?.responses;
    let found = sorted(all.iter().map(|it| (it.resource_type, &*it.resource_name, it.error_code)));
    same("the results of AlterConfigs", found, sorted(expected.into_iter().filter(|it| it.1 != twice)))?;
    s.await_settings("flush.ms=20").await?;
    older.resources.retain(|it| it.resource_name == own);
    older.resources[0].configs.extend_from_within(..);
    s.gets("one key twice", older.clone(), ErrorCode::INVALID_REQUEST).await?;
    older.resources[0].configs.clear();
    s.ok("no settings", older).await?;
    s.await_settings("").await
}

/// DescribeLogDirs lists the partitions that it is asked for, or all, and each volume's size if it is known (KIP-827).
pub(super) async fn described_directories(s: &mut Script) -> Step {
    let (node, size) = (s.client.node_of(s.broker_ids()[0]), batch_of("k", &[0]).len() as i64);
    s.create_partitions(3).await?;
    for (index, offset) in [(0, 0), (1, 0), (2, 0), (2, 1)] {
        s.partition.index = index;
        s.append(s.produce_one("k"), offset).await?;
    }
    let some = DescribableLogDirTopic { topic: s.name.clone(), partitions: vec![2, 9, 0] };
    for (step, topics, expected) in [
        ("all partitions", None, vec![(0, size), (1, size), (2, 2 * size)]),
        ("some partitions", Some(vec![some]), vec![(0, size), (2, 2 * size)]),
        ("no partitions", Some(vec![]), vec![]),
    ] {
        let is_all = topics.is_none();
        s.node = node;
        let all = s.ok(step, DescribeLogDirsRequest { topics }).await?.results;
        let listed = all.iter().flat_map(|it| &it.topics).filter(|it| !is_all || it.name == s.name);
        let found = listed.flat_map(|it| &it.partitions).map(|it| (it.partition_index, it.partition_size));
        same(&format!("the sizes of {step}"), sorted(found), expected)?;
        let is_plausible = |total, usable| (total, usable) == (-1, -1) || (1..=total).contains(&usable);
        let fits = all.iter().all(|it| it.error_code == 0 && is_plausible(it.total_bytes, it.usable_bytes));
        same("whether there are directories, each with usable bytes", !all.is_empty() && fits, true)?;
    }
    Ok(())
}

/// A future log's name has at most 255 bytes, and a request at most 10,000 new partitions, also by default.
/// ElectLeaders lists a topic without partitions, and AlterReplicaLogDirs does not.
pub(super) async fn entry_limits(s: &mut Script) -> Step {
    let long = format!("{:n<213}", &*s.name);
    let topics = vec![
        AlterReplicaLogDirTopic { name: s.name.clone(), partitions: vec![] },
        AlterReplicaLogDirTopic { name: long.as_str().into(), partitions: vec![10, 9] },
    ];
    let dirs = vec![AlterReplicaLogDir { path: "/unknown".into(), topics }];
    let all = s.whole("a long name", AlterReplicaLogDirsRequest { dirs }).await?.results;
    let found =
        sorted(all.iter().flat_map(|it| &it.partitions).map(|it| (it.partition_index, it.error_code)));
    let expected = vec![(9, ErrorCode::LOG_DIR_NOT_FOUND.0), (10, ErrorCode::INVALID_TOPIC_EXCEPTION.0)];
    same("the topics and results of two moves", (all.len(), found), (1, expected))?;

    let mut request = s.elect(PREFERRED, 0);
    let empty = TopicPartitions { topic: long.as_str().into(), partitions: vec![] };
    request.topic_partitions.get_or_insert_default().push(empty);
    let all = s.whole("a topic without partitions", request).await?.replica_election_results;
    let found = sorted(all.iter().map(|it| (&*it.topic, it.partition_result.len())));
    same("each topic's number of elections", found, vec![(&*s.name, 1), (long.as_str(), 0)])?;

    let default: i32 = s.drawn(PARTITIONS)?;
    for (step, count, rest) in [("a default count", -1, 10_001 - default), ("a negative count", -2, 10_001)] {
        let topics = vec![s.topic(count, 1, &[]), s.other("rest").topic(rest, 1, &[])];
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: true };
        s.gets(&format!("10001 partitions with {step}"), request, ErrorCode::POLICY_VIOLATION).await?;
    }
    Ok(())
}
