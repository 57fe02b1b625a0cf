//! Scripts about the values that the controller accepts for a setting, and how it combines them.

use highwater_wire::ErrorCode;
use highwater_wire::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest};

use super::cluster::BROKER;
use super::script::{Script, needs};
use super::topics::{APPEND, DELETE, SET, SUBTRACT, creating};
use crate::workload::kafka::topic_settings::{OF_CLUSTER, describing};
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Step, eventually, same};

const LIST: &str = "leader.replication.throttled.replicas";

fn validating(request: IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsRequest {
    IncrementalAlterConfigsRequest { validate_only: true, ..request }
}

/// Each change of a list starts from the last one that took effect.
pub(super) async fn list_settings(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut twice = s.alter(SET, LIST, "9:9");
    twice.resources[0].configs.extend_from_within(..);
    s.gets("one key twice", twice, ErrorCode::INVALID_REQUEST).await?;
    for (operation, value, validated) in
        [(APPEND, "1:1,2:2,3:3", SET), (APPEND, "2:2,4:4", DELETE), (SUBTRACT, "3:3,5:5,1:1", APPEND)]
    {
        s.ok("validation", validating(s.alter(validated, LIST, "9:9"))).await?;
        s.ok("several items", s.alter(operation, LIST, value)).await?;
    }
    // Only appending can make a value longer than a string of the protocol, which no DescribeConfigs could return.
    let room = i16::MAX as usize - "2:2,4:4,".len();
    for (length, code) in [(room, ErrorCode::NONE), (room + 1, ErrorCode::INVALID_CONFIG)] {
        let request = validating(s.alter(APPEND, LIST, &format!("{:0<length$}", "9:")));
        s.gets(&format!("an item of {length} bytes"), request, code).await?;
    }
    s.await_settings(&format!("{LIST}=2:2,4:4")).await
}

/// The brokers' default for a topic's setting has the type and the bounds of that setting. The changes are only validated.
pub(super) async fn default_values(s: &mut Script) -> Step {
    let changes = [
        (APPEND, "log.cleanup.policy", "compact", true),
        (SUBTRACT, "log.cleanup.policy", "compact", true),
        (APPEND, "log.retention.ms", "1", false),
        (SET, "log.cleanup.policy", "delete,x", false),
        (SET, "log.index.interval.bytes", "0", true),
        (SET, "log.index.interval.bytes", "-1", false),
        (SET, "log.index.interval.bytes", "2147483648", false),
        (SET, "log.flush.interval.messages", "2147483648", true),
        (SET, "log.message.timestamp.type", "x", false),
    ];
    for (operation, key, value, is_valid) in changes {
        let mut request = validating(s.alter(operation, key, value));
        (request.resources[0].resource_type, request.resources[0].resource_name) = (BROKER, "".into());
        let step = format!("operation {operation} with {key}={value} for the cluster");
        let (code, ()) = s.ask(&step, request, ErrorCode::NONE).await?;
        // Kafka gives most invalid values INVALID_REQUEST, which it means to change (KAFKA-13609).
        let is_refused = [ErrorCode::INVALID_CONFIG, ErrorCode::INVALID_REQUEST].contains(&code);
        let found = if is_refused { ErrorCode::INVALID_CONFIG } else { code };
        same(&step, found, if is_valid { ErrorCode::NONE } else { ErrorCode::INVALID_CONFIG })?;
    }
    Ok(())
}

/// The last valid value of a new topic's setting, and the first invalid one.
pub(super) async fn setting_bounds(s: &mut Script) -> Step {
    let bounds = [
        ("retention.ms", "-1", "-2"),
        ("segment.ms", "1", "0"),
        ("delete.retention.ms", "0", "-1"),
        ("max.message.bytes", "2147483647", "2147483648"),
        ("min.cleanable.dirty.ratio", "0", "-0.1"),
        ("min.cleanable.dirty.ratio", "1", "1.1"),
        ("unclean.leader.election.enable", "TRUE", "1"),
        ("message.timestamp.type", "CreateTime", "createtime"),
    ];
    for (key, valid, invalid) in bounds {
        for (value, code) in [(valid, ErrorCode::NONE), (invalid, ErrorCode::INVALID_CONFIG)] {
            let topic = s.topic(1, 1, &[("flush.ms", "10"), (key, value)]);
            let request = CreateTopicsRequest { validate_only: true, ..creating(topic) };
            s.gets(&format!("{key}={value}"), request, code).await?;
        }
    }
    Ok(())
}

/// With eligible leader replicas, all brokers must have the same `min.insync.replicas` (KIP-966).
pub(super) async fn shared_minimum(s: &mut Script) -> Step {
    needs(s.client.shared.support().eligible_leaders, "eligible leader replicas")?;
    let id = s.broker_ids()[0];
    let changes = [
        ("one broker's minimum", SET, id.to_string()),
        ("no minimum for the cluster", DELETE, String::new()),
    ];
    for (step, operation, name) in changes {
        let mut request = validating(s.alter(operation, MIN_ISR, "1"));
        (request.resources[0].resource_type, request.resources[0].resource_name) = (BROKER, name.into());
        s.node = s.client.node_of(id);
        s.gets(step, request, ErrorCode::INVALID_CONFIG).await?;
    }
    // Otherwise each node would take that of its own file.
    eventually!(
        s,
        "whether the cluster has had a minimum from its start",
        {
            let all = s.ok("the cluster", describing(BROKER, "", None)).await?.configs;
            all.iter().any(|it| it.name == MIN_ISR && it.config_source == OF_CLUSTER)
        },
        true
    );
    Ok(())
}
