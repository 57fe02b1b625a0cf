//! Sets and clears the replication throttles of a reassignment.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use highwater_client::admin::{Admin, ResourceKind};
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::{ErrorCode, Str};

use super::{Assignment, State, joined, plural, reason};
use crate::ToolError;

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const DIRECTORY_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Throttles the planned moves and those in progress: the original replicas as leaders, and the new ones as followers.
pub(super) async fn set(
    admin: &Admin,
    state: &State,
    plan: &Assignment,
    rate: i64,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let (mut topics, mut brokers) = (BTreeMap::<&Str, [BTreeSet<String>; 2]>::new(), BTreeSet::new());
    for (of, replicas) in state.moving.iter().map(|(of, moving)| (of, &moving.replicas)).chain(plan) {
        let original = state.original(of);
        for id in original.iter().chain(replicas) {
            let [leaders, followers] = topics.entry(&of.topic).or_default();
            if original.contains(id) { leaders } else { followers }.insert(format!("{}:{id}", of.partition));
            brokers.insert(*id);
        }
    }
    for (topic, lists) in topics {
        let settings = Vec::from_iter(REPLICAS.into_iter().zip(lists.map(|list| Some(joined(list)))));
        alter(admin, ResourceKind::Topic, topic, &settings).await?;
    }
    for id in brokers.into_iter().filter(|id| state.brokers.contains_key(id)) {
        alter(admin, ResourceKind::Broker, &id.to_string(), &RATES.map(|key| (key, Some(rate.to_string()))))
            .await?;
    }
    Ok(writeln!(out, "The inter-broker throttle limit was set to {rate} B/s")?)
}

/// Throttles the moves between the log directories of these brokers.
pub(super) async fn set_for_directories(
    admin: &Admin,
    brokers: BTreeSet<i32>,
    rate: i64,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    for id in brokers {
        alter(admin, ResourceKind::Broker, &id.to_string(), &[(DIRECTORY_RATE, Some(rate.to_string()))])
            .await?;
    }
    Ok(writeln!(out, "The replica-alter-dir throttle limit was set to {rate} B/s")?)
}

/// Removes the throttles of the live brokers, and of the plan's topics.
pub(super) async fn clear(
    admin: &Admin,
    state: &State,
    plan: &Assignment,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let brokers = state.brokers.keys();
    writeln!(
        out,
        "Clearing broker-level throttles on broker{} {}",
        plural(brokers.len()),
        joined(brokers.clone())
    )?;
    for id in brokers {
        alter(
            admin,
            ResourceKind::Broker,
            &id.to_string(),
            &[RATES[0], RATES[1], DIRECTORY_RATE].map(|key| (key, None)),
        )
        .await?;
    }
    let topics: BTreeSet<&Str> = plan.keys().map(|of| &of.topic).collect();
    if topics.is_empty() {
        return Ok(());
    }
    writeln!(out, "Clearing topic-level throttles on topic{} {}", plural(topics.len()), joined(&topics))?;
    for topic in topics {
        alter(admin, ResourceKind::Topic, topic, &REPLICAS.map(|key| (key, None))).await?;
    }
    Ok(())
}

/// Sets or deletes settings of a topic or broker.
async fn alter(
    admin: &Admin,
    kind: ResourceKind,
    name: &str,
    settings: &[(&str, Option<String>)],
) -> Result<(), ToolError> {
    const SET: i8 = 0;
    const DELETE: i8 = 1;
    let what = if kind == ResourceKind::Topic { "topic" } else { "broker" };
    let configs = settings.iter().cloned().map(|(key, value)| AlterableConfig {
        name: key.into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(Str::from),
    });
    let resource = AlterConfigsResource {
        resource_type: kind as i8,
        resource_name: name.into(),
        configs: configs.collect(),
    };
    let alter = || admin.alter_resource(resource.clone());
    for result in admin.cluster().retry("IncrementalAlterConfigs", true, alter).await? {
        // A topic that was deleted meanwhile needs no throttle.
        if ![ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION].contains(&ErrorCode(result.error_code)) {
            let why = reason(result.error_code, result.error_message);
            return Err(ToolError::Refused(format!("cannot change the throttle of {what} {name}: {why}")));
        }
    }
    Ok(())
}
