//! Each setting of a topic, and where its value comes from (KIP-226).

use std::collections::BTreeMap;

use highwater_conformance_history::operation::Node;
use highwater_wire::Str;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_configs::response::DescribeConfigsResourceResult;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::RETENTION_MINUTES;
use super::client::{Client, Failure, TIMEOUT, check};
use super::topics::ADMIN_TIMEOUT;

/// The sources of a value. The lowest that has one counts.
pub(super) const OF_TOPIC: i8 = 1;
pub(super) const OF_BROKER: i8 = 2;
pub(super) const OF_CLUSTER: i8 = 3;
pub(super) const OF_FILE: i8 = 4;
pub(super) const OF_DEFAULT: i8 = 5;

/// The types of values.
pub(super) const BOOLEAN: i8 = 1;
pub(super) const STRING: i8 = 2;
pub(super) const INT: i8 = 3;
pub(super) const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

pub(super) const NEVER: &str = "9223372036854775807";
const WEEK_MS: &str = "604800000";

/// A setting's name, type and default, a value that harms no topic, and its name at a broker if that may be changed at will.
type Row = (&'static str, i8, &'static str, &'static str, &'static str);

const SETTINGS: &[Row] = &[
    ("cleanup.policy", LIST, "delete", "delete", "log.cleanup.policy"),
    ("compression.gzip.level", INT, "-1", "4", "compression.gzip.level"),
    ("compression.lz4.level", INT, "9", "5", "compression.lz4.level"),
    ("compression.type", STRING, "producer", "gzip", "compression.type"),
    ("compression.zstd.level", INT, "3", "6", "compression.zstd.level"),
    ("delete.retention.ms", LONG, "86400000", "90000001", "log.cleaner.delete.retention.ms"),
    ("file.delete.delay.ms", LONG, "60000", "60002", "log.segment.delete.delay.ms"),
    ("flush.messages", LONG, NEVER, "9000003", "log.flush.interval.messages"),
    ("flush.ms", LONG, NEVER, "9000004", "log.flush.interval.ms"),
    ("follower.replication.throttled.replicas", LIST, "", "0:9998", ""),
    ("index.interval.bytes", INT, "4096", "4005", "log.index.interval.bytes"),
    ("leader.replication.throttled.replicas", LIST, "", "0:9999", ""),
    ("max.compaction.lag.ms", LONG, NEVER, "9000000006", "log.cleaner.max.compaction.lag.ms"),
    ("max.message.bytes", INT, "1048588", "1050007", "message.max.bytes"),
    ("message.timestamp.after.max.ms", LONG, "3600000", "3600008", "log.message.timestamp.after.max.ms"),
    ("message.timestamp.before.max.ms", LONG, NEVER, "9000000009", "log.message.timestamp.before.max.ms"),
    ("message.timestamp.type", STRING, "CreateTime", "LogAppendTime", "log.message.timestamp.type"),
    ("min.cleanable.dirty.ratio", DOUBLE, "0.5", "0.25", "log.cleaner.min.cleanable.ratio"),
    ("min.compaction.lag.ms", LONG, "0", "10", "log.cleaner.min.compaction.lag.ms"),
    ("min.insync.replicas", INT, "1", "1", ""),
    ("preallocate", BOOLEAN, "false", "false", "log.preallocate"),
    ("retention.bytes", LONG, "-1", "9000000011", "log.retention.bytes"),
    ("retention.ms", LONG, WEEK_MS, "9000000012", "log.retention.ms"),
    ("segment.bytes", INT, "1073741824", "900000013", "log.segment.bytes"),
    ("segment.index.bytes", INT, "10485760", "9000014", "log.index.size.max.bytes"),
    ("segment.jitter.ms", LONG, "0", "15", "log.roll.jitter.ms"),
    ("segment.ms", LONG, WEEK_MS, "900000016", "log.roll.ms"),
    ("unclean.leader.election.enable", BOOLEAN, "false", "false", "unclean.leader.election.enable"),
];

/// The name and value that a source gives a setting. A broker's value differs from those of the topic and the cluster.
fn given(&(name, _, default, other, at_broker): &Row, source: i8) -> Option<(&'static str, &'static str)> {
    match source {
        OF_TOPIC => Some((name, other)),
        _ if at_broker.is_empty() => None,
        OF_BROKER => Some((at_broker, default)),
        _ => Some((at_broker, other)),
    }
}

/// All that a topic, a broker or the cluster is to be given.
pub(super) fn values(source: i8) -> Vec<(&'static str, &'static str)> {
    SETTINGS.iter().filter_map(|row| given(row, source)).collect()
}

pub(super) fn describing(resource_type: i8, name: &str, keys: Option<&[&str]>) -> DescribeConfigsRequest {
    let configuration_keys = keys.map(|keys| keys.iter().copied().map(Str::from).collect());
    let resource = DescribeConfigsResource { resource_type, resource_name: name.into(), configuration_keys };
    DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, ..Default::default() }
}

pub(super) async fn describe(
    client: &mut Client,
    node: Node,
    kind: i8,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let mut response = client.ask(node, describing(kind, name, None), i16::MAX, TIMEOUT).await?;
    let result = response.results.pop().ok_or_else(|| Failure::missing("resource"))?;
    check(result.error_code).map(|()| result.configs)
}

/// Applies one operation to these settings of a resource.
pub(super) fn altering(
    (resource_type, name): (i8, &str),
    config_operation: i8,
    all: &[(&str, impl AsRef<str>)],
) -> IncrementalAlterConfigsRequest {
    let configs = all.iter().map(|(name, value)| AlterableConfig {
        name: (*name).into(),
        config_operation,
        value: Some(value.as_ref().into()),
    });
    let resource =
        AlterConfigsResource { resource_type, resource_name: name.into(), configs: configs.collect() };
    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
}

/// Sends the request of [`altering`]. The history lacks it.
pub(super) async fn alter(
    client: &mut Client,
    node: Node,
    resource: (i8, &str),
    operation: i8,
    all: &[(&str, impl AsRef<str>)],
) -> Result<(), Failure> {
    let request = altering(resource, operation, all);
    let results = client.ask(node, request, i16::MAX, ADMIN_TIMEOUT).await?.responses;
    check(results.first().ok_or_else(|| Failure::missing("resource"))?.error_code)
}

/// Compares the description of a topic with the [`values`] of these sources, the drawn settings and the defaults.
/// A value from one of the `foreign` sources is someone else's choice.
pub(super) fn compare(
    all: &[DescribeConfigsResourceResult],
    sources: &[i8],
    foreign: &[i8],
    drawn: &BTreeMap<String, String>,
) -> Result<(), String> {
    for row @ &(name, kind, default, _, at_broker) in SETTINGS {
        let it = all.iter().find(|it| it.name == name).ok_or_else(|| format!("{name} is missing"))?;
        let value = it.value.as_deref().unwrap_or("null");
        let synonyms = it.synonyms.iter().filter(|it| sources.contains(&it.source));
        let synonyms = Vec::from_iter(
            synonyms.map(|it| (it.source, (&*it.name, it.value.as_deref().unwrap_or("null")))),
        );
        let set = Vec::from_iter(sources.iter().filter_map(|source| Some((*source, given(row, *source)?))));
        let minutes = drawn.get(RETENTION_MINUTES).and_then(|minutes| minutes.parse::<i64>().ok());
        let source = it.config_source;
        let is_in_file = it.synonyms.iter().any(|it| it.source == OF_FILE && it.name == at_broker);
        let effective = match (set.first(), drawn.get(at_broker), minutes) {
            (Some((source, (_, value))), ..) => ((*value).to_owned(), *source),
            // The controller gives the cluster a `min.insync.replicas`.
            _ if foreign.contains(&source) || at_broker.is_empty() && source == OF_CLUSTER => continue,
            (_, Some(value), _) => (value.clone(), OF_FILE),
            // Kafka reports a value in another unit as the default.
            (.., Some(minutes)) if name == "retention.ms" && !is_in_file => {
                ((minutes * 60_000).to_string(), source.max(OF_FILE))
            }
            // The launch file may have settings of its own.
            _ if source == OF_FILE => continue,
            _ => (default.to_owned(), OF_DEFAULT),
        };
        let found = ((value.to_owned(), source), it.config_type, it.read_only || it.is_sensitive, synonyms);
        let expected = (effective, kind, false, set);
        if found != expected {
            return Err(format!(
                "the value, source, type, protection and synonyms of {name} are {found:?} instead of {expected:?}"
            ));
        }
    }
    Ok(())
}
