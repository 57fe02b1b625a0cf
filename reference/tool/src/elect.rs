//! `elect`: modelled on Kafka's `LeaderElectionCommand`.
//!
//! Prints the partitions whose election succeeded, was not needed, or failed. Exits with 1 if any failed.

use std::collections::HashSet;
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use highwater_client::TopicPartition;
use highwater_client::admin::ElectionType;
use highwater_wire::ErrorCode;
use serde_json::Value;

use crate::online::{Place, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::{ExitKind, ToolError, input};

/// The arguments of `elect`.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("which").required(true).multiple(false).args(["topic", "all_topic_partitions", "path_to_json_file"])))]
#[command(like_kafka("elect"))]
pub struct ElectArgs {
    #[command(flatten)]
    place: Place,
    /// Elect the preferred replica, or any live one (which may lose acknowledged records)
    #[arg(long, value_enum, ignore_case = true)]
    election_type: Election,
    /// The topic
    #[arg(long, value_name = "NAME", requires = "partition")]
    topic: Option<String>,
    /// The partition of that topic
    #[arg(long, value_name = "N", requires = "topic")]
    partition: Option<i32>,
    /// Elect leaders for all partitions
    #[arg(long)]
    all_topic_partitions: bool,
    /// Elect leaders for the partitions in this file: {"partitions": [{"topic": "t", "partition": 0}]}
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<PathBuf>,
}

/// The type of election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Election {
    /// The first replica
    Preferred,
    /// Any replica
    Unclean,
}

impl Election {
    fn shown(self) -> &'static str {
        match self {
            Self::Preferred => "PREFERRED",
            Self::Unclean => "UNCLEAN",
        }
    }
}

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &ElectArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let partitions = match (&args.topic, args.partition, &args.path_to_json_file) {
        (Some(topic), Some(partition), _) => Some(vec![TopicPartition::new(topic.as_str(), partition)]),
        (_, _, Some(path)) => Some(listed(path)?),
        _ => None,
    };
    let kind = match args.election_type {
        Election::Preferred => ElectionType::Preferred,
        Election::Unclean => ElectionType::Unclean,
    };
    let results = block_on(async {
        let admin = args.place.admin(err).await?;
        Ok(admin.elect_leaders(kind, partitions.as_deref()).await?)
    })?;
    let (mut done, mut needless, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for topic in results {
        for partition in topic.partition_result {
            let of = format!("{}-{}", topic.topic, partition.partition_id);
            match ErrorCode(partition.error_code) {
                ErrorCode::NONE => done.push(of),
                ErrorCode::ELECTION_NOT_NEEDED => needless.push(of),
                code => {
                    let message = partition.error_message.map(|message| message.to_string());
                    failed.push((of, message.unwrap_or_else(|| code.to_string())));
                }
            }
        }
    }
    let kind = args.election_type.shown();
    if !done.is_empty() {
        let done = done.join(", ");
        writeln!(out, "Successfully completed leader election ({kind}) for partitions {done}")?;
    }
    if !needless.is_empty() {
        writeln!(out, "Valid replica already elected for partitions {}", needless.join(", "))?;
    }
    for (of, why) in &failed {
        writeln!(out, "Error completing leader election ({kind}) for partition: {of}: {why}")?;
    }
    match failed.len() {
        0 => Ok(ExitKind::Success),
        count => Err(ToolError::Refused(format!("{count} replica(s) could not be elected"))),
    }
}

/// Reads the partitions listed in a JSON file.
fn listed(path: &Path) -> Result<Vec<TopicPartition>, ToolError> {
    let place = path.display();
    let wrong = |found: &str| {
        ToolError::Usage(format!(
            "{place}: {found}, expected {{\"partitions\": [{{\"topic\": \"t\", \"partition\": 0}}]}}"
        ))
    };
    let text = input::read(path, input::LIST_BYTES_MAX)?;
    let json: Value =
        serde_json::from_str(&text).map_err(|error| wrong(&format!("invalid JSON ({error})")))?;
    let list = json["partitions"].as_array().ok_or_else(|| wrong("no \"partitions\" list"))?;
    let (mut partitions, mut seen) = (Vec::new(), HashSet::new());
    for item in list {
        let partition = item["partition"].as_i64().and_then(|partition| i32::try_from(partition).ok());
        let (Some(topic), Some(partition)) = (item["topic"].as_str(), partition) else {
            return Err(wrong(&format!("found {item}")));
        };
        let partition = TopicPartition::new(topic, partition);
        if !seen.insert(partition.clone()) {
            return Err(wrong(&format!("{partition} is listed twice")));
        }
        partitions.push(partition);
    }
    Ok(partitions)
}
