//! Scripts about the settings that DescribeConfigs gives for topics and brokers, and the changes that a broker refuses.

use highwater_wire::ErrorCode;
use highwater_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::cluster::BROKER;
use super::script::Script;
use super::topics::{APPEND, SET, UNKNOWN_BROKER};
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::topic_settings::{
    BOOLEAN, INT, LONG, OF_BROKER, OF_CLUSTER, OF_DEFAULT, OF_FILE, OF_TOPIC, STRING, compare, describing,
    values,
};
use crate::workload::kafka::{AUTO_CREATION, FETCH_BYTES, PARTITIONS, RACK, RETENTION_MINUTES, ROLL};
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

/// The first version of DescribeConfigs with types.
const WITH_TYPES: i16 = 3;

/// Each setting of a topic that has none of its own, and of one that has all. Also in older versions, and for some keys only.
pub(super) async fn described_topics(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_MINUTES)?;
    s.needs_setting(ROLL)?;
    let (mut plain, context) = (s.other("plain"), s.client.shared.context.clone());
    plain.create_partitions(1).await?;
    s.create_as(s.topic(1, 1, &values(OF_TOPIC))).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        for node in context.nodes() {
            for (name, sources) in [(s.name.clone(), &[OF_TOPIC][..]), (plain.name.clone(), &[])] {
                eventually!(
                    s,
                    "a topic's description",
                    {
                        s.node = Some(node);
                        let all = s.ok("a topic", describing(TOPIC, &name, None)).await?.configs;
                        compare(&all, sources, &[OF_BROKER, OF_CLUSTER], &context.settings)
                    },
                    Ok(())
                );
            }
        }
    }
    for (version, include_synonyms) in (1..=4).flat_map(|version| [(version, false), (version, true)]) {
        let request = describing(TOPIC, &s.name, Some(&["segment.ms", "unknown", "flush.ms"]));
        s.version = Some(version);
        let all = s.ok("some keys", DescribeConfigsRequest { include_synonyms, ..request }).await?.configs;
        let found = all.iter().map(|it| {
            let sources =
                it.synonyms.iter().map(|it| it.source).filter(|it| [OF_TOPIC, OF_FILE].contains(it));
            (&*it.name, it.config_source, it.config_type, sources.collect::<Vec<_>>())
        });
        let expected =
            [("flush.ms", &[OF_TOPIC][..]), ("segment.ms", &[OF_TOPIC, OF_FILE])].map(|(name, sources)| {
                let kind = if version < WITH_TYPES { 0 } else { LONG };
                (name, OF_TOPIC, kind, if include_synonyms { sources.to_vec() } else { Vec::new() })
            });
        same("the source, type and synonyms of some keys", sorted(found), expected.to_vec())?;
    }
    let all = s.ok("an empty list of keys", describing(TOPIC, &s.name, Some(&[]))).await?.configs;
    same("the description for no keys", compare(&all, &[OF_TOPIC], &[], &context.settings), Ok(()))
}

/// A broker describes the settings of its file, and answers for each resource of a request.
pub(super) async fn described_brokers(s: &mut Script) -> Step {
    let kinds =
        [(AUTO_CREATION, BOOLEAN), (RACK, STRING), (FETCH_BYTES, INT), (PARTITIONS, INT), (ROLL, LONG)];
    let mut expected =
        vec![("offset.metadata.max.bytes".to_owned(), Some("4096".to_owned()), OF_DEFAULT, INT, true)];
    for (key, kind) in kinds {
        expected.push((key.to_owned(), Some(s.drawn(key)?), OF_FILE, kind, key != ROLL));
    }
    expected.sort();
    let keys = Vec::from_iter(expected.iter().map(|it| it.0.as_str()));
    s.create_partitions(1).await?;
    for node in s.client.shared.context.nodes() {
        let id = s.id_of(node).to_string();
        s.node = Some(node);
        let all = s.ok("a broker", describing(BROKER, &id, Some(&keys))).await?.configs;
        let found = all.into_iter().map(|it| {
            (
                it.name.to_string(),
                it.value.map(|it| it.to_string()),
                it.config_source,
                it.config_type,
                it.read_only,
            )
        });
        same("the value, source, type and protection of a broker's settings", &sorted(found), &expected)?;
        s.node = Some(node);
        let all = s.ok("a password", describing(BROKER, &id, Some(&["ssl.key.password"]))).await?.configs;
        same(
            "a password and its secrecy",
            all.into_iter().map(|it| (it.value, it.is_sensitive)).collect(),
            vec![(None, true)],
        )?;

        let resources = [
            (TOPIC, s.name.to_string(), ErrorCode::NONE),
            (TOPIC, format!("{}-unknown", s.name), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            (TOPIC, "a/b".to_owned(), ErrorCode::INVALID_TOPIC_EXCEPTION),
            (TOPIC, String::new(), ErrorCode::INVALID_TOPIC_EXCEPTION),
            (BROKER, String::new(), ErrorCode::NONE),
            (BROKER, id, ErrorCode::NONE),
            (BROKER, UNKNOWN_BROKER.to_string(), ErrorCode::INVALID_REQUEST),
            (BROKER, s.name.to_string(), ErrorCode::INVALID_REQUEST),
        ];
        let all = resources.iter().flat_map(|it| describing(it.0, &it.1, Some(&["flush.ms"])).resources);
        let request = DescribeConfigsRequest { resources: all.collect(), ..Default::default() };
        s.node = Some(node);
        let all = s.whole("several resources", request).await?.results;
        let found = all
            .iter()
            .map(|it| (it.resource_type, it.resource_name.to_string(), it.error_code, it.configs.len()));
        let expected = resources.map(|(kind, name, code)| {
            (kind, name, code.0, usize::from(kind == TOPIC && code == ErrorCode::NONE))
        });
        same("the error and the settings of each resource", sorted(found), sorted(expected))?;
    }
    Ok(())
}

/// Changes of a broker's settings that are invalid, or need a restart. They are only validated.
pub(super) async fn refused_changes(s: &mut Script) -> Step {
    let node = s.client.any_node();
    let (id, invalid) = (s.id_of(node).to_string(), ErrorCode::INVALID_REQUEST);
    let changes = [
        (SET, "max.connections", "100000", ErrorCode::NONE),
        (SET, "max.connections", "x", invalid),
        (SET, "max.connections", "-1", invalid),
        (9, "max.connections", "100000", invalid),
        (APPEND, "max.connections", "100000", ErrorCode::INVALID_CONFIG),
        (SET, "max.connections.per.ip", "0", invalid),
        (SET, "max.connections.per.ip.overrides", "192.0.2.1:5,192.0.2.2:0", ErrorCode::NONE),
        (SET, "max.connections.per.ip.overrides", "192.0.2.1:5,192.0.2.2:x", invalid),
        (SET, "log.retention.ms", "-1", ErrorCode::NONE),
        (SET, PARTITIONS, "1", invalid),
        (SET, AUTO_CREATION, "true", invalid),
        (SET, "ssl.keystore.type", "JKS", invalid),
    ];
    let of_brokers = changes.into_iter().flat_map(|it| [(BROKER, id.as_str(), it), (BROKER, "", it)]);
    let valid = (SET, "compression.type", "producer", invalid);
    let names = [(BROKER, "x", valid), (BROKER, "-1", valid), (TOPIC, "", valid), (99, "x", valid)];
    for (kind, name, (operation, key, value, code)) in of_brokers.chain(names).collect::<Vec<_>>() {
        let mut request =
            IncrementalAlterConfigsRequest { validate_only: true, ..s.alter(operation, key, value) };
        let resource = &mut request.resources[0];
        (resource.resource_type, resource.resource_name) = (kind, name.into());
        s.node = Some(node);
        s.gets(
            &format!("operation {operation} with {key}={value} for {name:?} of type {kind}"),
            request,
            code,
        )
        .await?;
    }
    Ok(())
}
