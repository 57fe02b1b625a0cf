//! `topics`: modelled on Kafka's `TopicCommand`.
//!
//! | action | prints |
//! |---|---|
//! | `--create` | `Created topic NAME.` |
//! | `--delete`, `--alter` | nothing |
//! | `--list` | one name per line |
//! | `--describe` | one line per topic and one per partition, as in Kafka |
//!
//! `--topic` is a regular expression, except with `--create`. An error from a broker gives exit code 1, and
//! is printed with Kafka's prefix: `Error while executing topic command : …`.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use clap::Args;
use highwater_client::admin::{Admin, ConfigResource};
use highwater_client::{ClientError, TopicPartition};
use highwater_core::controller::topic_config_key;
use highwater_log::files::uuid;
use highwater_wire::messages::create_partitions::request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use highwater_wire::messages::create_topics::request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use highwater_wire::messages::describe_configs::response::DescribeConfigsResult;
use highwater_wire::messages::describe_topic_partitions::response::{
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use highwater_wire::messages::list_partition_reassignments::response::OngoingPartitionReassignment;
use highwater_wire::{ErrorCode, Str, Uuid};

use crate::online::{self, Place, block_on, pair};
use crate::options::LikeKafka;
use crate::pattern::Pattern;
use crate::print::Printable;
use crate::{ExitKind, ToolError, table, unsupported};

/// How long `--describe` waits for the list of reassignments.
const REASSIGNMENTS_WAIT: Duration = Duration::from_secs(3);

/// The arguments of `topics`.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("action").required(true).multiple(false).args(["create", "delete", "alter", "describe", "list"])))]
#[command(like_kafka("topics"))]
pub struct TopicsArgs {
    #[command(flatten)]
    place: Place,
    /// Create a topic
    #[arg(long, requires = "topic")]
    create: bool,
    /// Delete topics
    #[arg(long, alias = "del", requires = "topic")]
    delete: bool,
    /// Add partitions to topics
    #[arg(long, requires = "topic", requires = "partitions")]
    alter: bool,
    /// Describe topics
    #[arg(long)]
    describe: bool,
    /// List topics
    #[arg(long)]
    list: bool,
    /// The topic; a regular expression, except with --create
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// With --describe: the topic's id, which overrides --topic
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = topic_id, conflicts_with_all = ["create", "delete", "alter", "list"])]
    topic_id: Option<Uuid>,
    /// The number of partitions
    #[arg(long, aliases = ["part", "partition"], value_name = "N", conflicts_with_all = ["delete", "describe", "list"])]
    partitions: Option<i32>,
    /// The number of replicas per partition
    #[arg(long, value_name = "N", conflicts_with_all = ["delete", "alter", "describe", "list"])]
    replication_factor: Option<i16>,
    /// The replicas of each partition, such as 1:2:3,2:3:1
    #[arg(long, value_name = "LIST", conflicts_with_all = ["replication_factor", "delete", "describe", "list"])]
    replica_assignment: Option<String>,
    /// Configuration of the new topic; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = config, conflicts_with_all = ["delete", "alter", "describe", "list"])]
    config: Vec<(String, String)>,
    /// Do not fail if the topic does not exist
    #[arg(long)]
    if_exists: bool,
    /// Do not fail if the topic already exists
    #[arg(long, requires = "create")]
    if_not_exists: bool,
    /// Exclude internal topics
    #[arg(long)]
    exclude_internal: bool,
    /// Only partitions with a replica outside the ISR
    #[arg(long, requires = "describe")]
    under_replicated_partitions: bool,
    /// Only partitions without a leader
    #[arg(long, requires = "describe")]
    unavailable_partitions: bool,
    /// Only partitions whose ISR is smaller than min.insync.replicas
    #[arg(long, requires = "describe")]
    under_min_isr_partitions: bool,
    /// Only partitions whose ISR size equals min.insync.replicas
    #[arg(long, requires = "describe")]
    at_min_isr_partitions: bool,
    /// Only topics with configuration overrides
    #[arg(long, requires = "describe")]
    topics_with_overrides: bool,
    /// The most partitions that one response describes
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(i32).range(1..))]
    partition_size_limit_per_response: i32,
    #[arg(long, hide = true)]
    delete_config: Vec<String>,
}

fn topic_id(text: &str) -> Result<Uuid, &'static str> {
    uuid::parse(text).ok_or("expected a topic id of 22 characters, as --describe shows it")
}

fn config(text: &str) -> Result<(String, String), String> {
    if text.contains('=') { pair(text) } else { Err("expected KEY=VALUE".to_owned()) }
}

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &TopicsArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    if !args.delete_config.is_empty() {
        unsupported::warn("topics", "--delete-config", err)?;
    }
    for (key, value) in &args.config {
        warn_if_kafka_refuses(key, value, err)?;
    }
    let done = block_on(async {
        let admin = args.place.admin(err).await?;
        match () {
            () if args.create => create(args, &admin, out).await,
            () if args.delete => delete(args, &admin).await,
            () if args.alter => alter(args, &admin).await,
            () if args.describe => describe(args, &admin, out).await,
            () => {
                for name in found(args, &admin, false).await? {
                    writeln!(out, "{name}")?;
                }
                Ok(())
            }
        }
    });
    match done {
        Ok(()) => Ok(ExitKind::Success),
        Err(ToolError::Refused(why)) => {
            Err(ToolError::Refused(format!("Error while executing topic command : {why}")))
        }
        Err(error) => Err(error),
    }
}

/// Warns of a topic setting that works here but would not on Kafka.
pub(crate) fn warn_if_kafka_refuses(key: &str, value: &str, err: &mut dyn Write) -> Result<(), ToolError> {
    if let Some(expected) = topic_config_key(key).and_then(|key| key.kafka_expects(value)) {
        writeln!(err, "warning: Kafka refuses {key}={value}; it expects {expected}")?;
    }
    Ok(())
}

/// An error with the broker's message, or else the name of its error code.
pub(crate) fn refusal(code: i16, message: Option<&Str>, about: &str) -> ToolError {
    let message = message.filter(|message| !message.is_empty());
    ToolError::Refused(match message {
        Some(message) => message.to_string(),
        None => format!("{about}: {}", ErrorCode(code)),
    })
}

/// Fails with a [`refusal`] unless the code is 0.
pub(crate) fn check(code: i16, message: Option<&Str>, about: &str) -> Result<(), ToolError> {
    if code == 0 { Ok(()) } else { Err(refusal(code, message, about)) }
}

fn replicas(text: &str) -> Result<Vec<Vec<i32>>, ToolError> {
    let mut all: Vec<Vec<i32>> = Vec::new();
    for (partition, list) in text.split(',').enumerate() {
        let brokers = online::numbers(&list.replace(':', ","))?;
        if brokers.iter().enumerate().any(|(at, broker)| brokers[..at].contains(broker)) {
            return Err(ToolError::Usage(format!(
                "--replica-assignment: partition {partition} lists a broker twice ({list}); list each once"
            )));
        }
        if all.first().is_some_and(|first| first.len() != brokers.len()) {
            return Err(ToolError::Usage(format!(
                "--replica-assignment: partition {partition} has {} replicas, expected {} like partition 0",
                brokers.len(),
                all[0].len()
            )));
        }
        all.push(brokers);
    }
    Ok(all)
}

async fn create(args: &TopicsArgs, admin: &Admin, out: &mut dyn Write) -> Result<(), ToolError> {
    let name = args.topic.clone().unwrap_or_default();
    if name.contains(['.', '_']) {
        writeln!(
            out,
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could \
             collide. To avoid issues it is best to use either, but not both."
        )?;
    }
    if args.partitions.is_some_and(|count| count < 1)
        || args.replication_factor.is_some_and(|count| count < 1)
    {
        return Err(ToolError::Usage("--partitions and --replication-factor must be at least 1".to_owned()));
    }
    let assignments = args.replica_assignment.as_deref().map(replicas).transpose()?.unwrap_or_default();
    let by_hand = !assignments.is_empty();
    if let Some(count) =
        args.partitions.filter(|count| by_hand && usize::try_from(*count) != Ok(assignments.len()))
    {
        let listed = assignments.len();
        return Err(ToolError::Usage(format!(
            "--partitions is {count}, but --replica-assignment lists {listed}; give only one of them"
        )));
    }
    let config = |(name, value): &(String, String)| CreatableTopicConfig {
        name: name.trim().into(),
        value: Some(value.trim().into()),
    };
    let topic = CreatableTopic {
        name: name.as_str().into(),
        num_partitions: if by_hand { -1 } else { args.partitions.unwrap_or(-1) },
        replication_factor: if by_hand { -1 } else { args.replication_factor.unwrap_or(-1) },
        assignments: (0..)
            .zip(assignments)
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids })
            .collect(),
        configs: args.config.iter().map(config).collect(),
    };
    let results = admin.create_topics(vec![topic], false).await?;
    for result in results {
        match ErrorCode(result.error_code) {
            ErrorCode::NONE => writeln!(out, "Created topic {name}.")?,
            ErrorCode::TOPIC_ALREADY_EXISTS if args.if_not_exists => {}
            code => return Err(refusal(code.0, result.error_message.as_ref(), &name)),
        }
    }
    Ok(())
}

/// The sorted topics that match `--topic-id` or `--topic`. If `needed` is set, no match is an error.
async fn found(args: &TopicsArgs, admin: &Admin, needed: bool) -> Result<Vec<Str>, ToolError> {
    let id = args.topic_id.filter(|id| *id != Uuid::ZERO);
    let pattern = args.topic.as_deref().filter(|_| id.is_none()).map(Pattern::new).transpose()?;
    let mut names = Vec::new();
    for topic in admin.topics(None).await?.topics {
        let name = topic.name.unwrap_or_default();
        let is_named = pattern.as_ref().map_or(Ok(true), |pattern| pattern.matches(&name))?;
        if is_named
            && id.is_none_or(|id| id == topic.topic_id)
            && !(topic.is_internal && args.exclude_internal)
        {
            names.push(name);
        }
    }
    names.sort();
    let requested = id
        .map(|id| format!("TopicId '{}'", uuid::format(id)))
        .or(args.topic.as_ref().map(|topic| format!("Topic '{topic}'")));
    match requested.filter(|_| names.is_empty() && needed && !args.if_exists) {
        Some(requested) => Err(ToolError::Refused(format!("{requested} does not exist as expected"))),
        None => Ok(names),
    }
}

async fn delete(args: &TopicsArgs, admin: &Admin) -> Result<(), ToolError> {
    let names = found(args, admin, true).await?;
    if names.is_empty() {
        return Ok(());
    }
    for result in admin.delete_topics(&names).await? {
        check(result.error_code, result.error_message.as_ref(), &result.name.unwrap_or_default())?;
    }
    Ok(())
}

async fn alter(args: &TopicsArgs, admin: &Admin) -> Result<(), ToolError> {
    let names = found(args, admin, true).await?;
    let lists = args.replica_assignment.as_deref().map(replicas).transpose()?;
    let known = admin.topics(Some(&names)).await?.topics;
    let count = |name: &Str| {
        let topic = known.iter().find(|topic| topic.name.as_ref() == Some(name));
        topic.map_or(0, |topic| topic.partitions.len())
    };
    let topic = |name: &Str| CreatePartitionsTopic {
        name: name.clone(),
        count: args.partitions.unwrap_or(-1),
        // The list covers all partitions, but brokers expect only the new ones.
        assignments: lists.as_ref().map(|lists| {
            let new = lists.iter().skip(count(name));
            new.map(|broker_ids| CreatePartitionsAssignment { broker_ids: broker_ids.clone() }).collect()
        }),
    };
    for result in admin.create_partitions(names.iter().map(topic).collect(), false).await? {
        check(result.error_code, result.error_message.as_ref(), &result.name)?;
    }
    Ok(())
}

async fn describe(args: &TopicsArgs, admin: &Admin, out: &mut dyn Write) -> Result<(), ToolError> {
    let names = found(args, admin, true).await?;
    if names.is_empty() {
        return Ok(());
    }
    let live: Vec<i32> = admin.cluster().view().brokers.keys().copied().collect();
    let resources: Vec<ConfigResource> = names.iter().cloned().map(ConfigResource::topic).collect();
    let configs: BTreeMap<Str, DescribeConfigsResult> = admin
        .describe_configs(&resources, false)
        .await?
        .into_iter()
        .map(|result| (result.resource_name.clone(), result))
        .collect();
    let moving = reassignments(admin).await?;
    let only_some = args.under_replicated_partitions
        || args.unavailable_partitions
        || args.under_min_isr_partitions
        || args.at_min_isr_partitions;
    for topic in described(admin, &names, args.partition_size_limit_per_response).await? {
        let name = topic.name.clone().unwrap_or_default();
        if topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0 {
            // The topic was deleted in the meantime.
            continue;
        }
        check(topic.error_code, None, &name)?;
        let config = configs.get(&name);
        let moving = |partition: &DescribeTopicPartitionsResponsePartition| {
            moving.get(&TopicPartition::new(name.clone(), partition.partition_index))
        };
        // Replicas that are being added do not count yet.
        let factor = |partition: &DescribeTopicPartitionsResponsePartition| {
            let is_added =
                |id: &&i32| moving(partition).is_some_and(|moving| moving.adding_replicas.contains(id));
            partition.replica_nodes.iter().filter(|id| !is_added(id)).count()
        };
        if !only_some && (!args.topics_with_overrides || overridden(config)) {
            head(&topic, &name, topic.partitions.first().map_or(0, factor), config, out)?;
        }
        if args.topics_with_overrides {
            continue;
        }
        let min_isr = value(config, "min.insync.replicas").and_then(|value| value.parse().ok()).unwrap_or(1);
        for partition in &topic.partitions {
            let (isr, replicas) = (partition.isr_nodes.len(), factor(partition));
            let led = partition.leader_id >= 0;
            let wanted = !only_some
                || (args.under_replicated_partitions && isr < replicas)
                || (args.unavailable_partitions && (!led || !live.contains(&partition.leader_id)))
                || (args.under_min_isr_partitions && (!led || isr < min_isr))
                || (args.at_min_isr_partitions && isr == min_isr);
            if wanted {
                row(&name, partition, moving(partition), out)?;
            }
        }
    }
    Ok(())
}

/// The reassignments in progress. As in Kafka, there are none if the cluster cannot or may not tell.
async fn reassignments(
    admin: &Admin,
) -> Result<BTreeMap<TopicPartition, OngoingPartitionReassignment>, ToolError> {
    // Only the controller knows, and an operator most needs a description when there is none.
    match tokio::time::timeout(REASSIGNMENTS_WAIT, crate::reassign::moving(admin)).await {
        Ok(Err(ClientError::Unsupported { .. })) | Err(_) => Ok(BTreeMap::new()),
        Ok(Err(error)) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
            Ok(BTreeMap::new())
        }
        Ok(listed) => Ok(listed?),
    }
}

/// Describes topics with their eligible leaders. For older brokers, falls back to Metadata, which lacks them.
async fn described(
    admin: &Admin,
    names: &[Str],
    page: i32,
) -> Result<Vec<DescribeTopicPartitionsResponseTopic>, ToolError> {
    if let Some(topics) = admin.topic_partitions_by(names, page).await? {
        return Ok(topics);
    }
    let topics = admin.topics(Some(names)).await?.topics;
    let partition = |partition: highwater_wire::messages::metadata::response::MetadataResponsePartition| {
        DescribeTopicPartitionsResponsePartition {
            partition_index: partition.partition_index,
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replica_nodes,
            isr_nodes: partition.isr_nodes,
            ..Default::default()
        }
    };
    let topic = |topic: highwater_wire::messages::metadata::response::MetadataResponseTopic| {
        let mut partitions: Vec<_> = topic.partitions.into_iter().map(partition).collect();
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeTopicPartitionsResponseTopic {
            error_code: topic.error_code,
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
            ..Default::default()
        }
    };
    Ok(topics.into_iter().map(topic).collect())
}

/// The config source of a default value.
const DEFAULT_SOURCE: i8 = 5;

fn overridden(config: Option<&DescribeConfigsResult>) -> bool {
    config.is_some_and(|config| config.configs.iter().any(|entry| entry.config_source != DEFAULT_SOURCE))
}

fn value<'a>(config: Option<&'a DescribeConfigsResult>, name: &str) -> Option<&'a Str> {
    config?.configs.iter().find(|entry| &*entry.name == name)?.value.as_ref()
}

fn head(
    topic: &DescribeTopicPartitionsResponseTopic,
    name: &str,
    replicas: usize,
    config: Option<&DescribeConfigsResult>,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let set = config.iter().flat_map(|config| &config.configs);
    let set = set.filter(|entry| entry.config_source != DEFAULT_SOURCE);
    let set: Vec<String> =
        set.map(|entry| format!("{}={}", entry.name, entry.value.as_deref().unwrap_or("null"))).collect();
    let mut fields = vec![format!("Topic: {name}")];
    if topic.topic_id != Uuid::ZERO {
        fields.push(format!("TopicId: {}", uuid::format(topic.topic_id)));
    }
    fields.extend([
        format!("PartitionCount: {}", topic.partitions.len()),
        format!("ReplicationFactor: {replicas}"),
        format!("Configs: {}", set.join(",")),
    ]);
    Ok(table::fields(&fields, out)?)
}

fn row(
    name: &str,
    partition: &DescribeTopicPartitionsResponsePartition,
    moving: Option<&OngoingPartitionReassignment>,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let list = |nodes: &[i32]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let leader = match partition.leader_id {
        ..0 => "none".to_owned(),
        id => id.to_string(),
    };
    let maybe = |nodes: &Option<Vec<i32>>| nodes.as_deref().map_or("N/A".to_owned(), list);
    let mut fields = vec![
        String::new(),
        format!("Topic: {name}"),
        format!("Partition: {}", partition.partition_index),
        format!("Leader: {leader}"),
        format!("Replicas: {}", list(&partition.replica_nodes)),
        format!("Isr: {}", list(&partition.isr_nodes)),
    ];
    if let Some(moving) = moving {
        fields.push(format!("Adding Replicas: {}", list(&moving.adding_replicas)));
        fields.push(format!("Removing Replicas: {}", list(&moving.removing_replicas)));
    }
    fields.push(format!("Elr: {}", maybe(&partition.eligible_leader_replicas)));
    fields.push(format!("LastKnownElr: {}", maybe(&partition.last_known_elr)));
    Ok(table::fields(&fields, out)?)
}
