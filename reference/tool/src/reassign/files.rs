//! The JSON files of Kafka's tool.

use std::collections::BTreeSet;
use std::path::Path;

use highwater_client::TopicPartition;
use highwater_wire::Str;
use serde_json::{Value, json};

use super::Assignment;
use super::directories::Directories;
use crate::{ToolError, input};

/// Leaves the choice of a log directory to the broker.
const ANY: &str = "any";

/// Reads `--reassignment-json-file`.
pub(super) fn assignment(path: &Path) -> Result<(Assignment, Directories), ToolError> {
    let (mut assignment, mut directories) = (Assignment::new(), Directories::new());
    let number = |value: &Value| i32::try_from(value.as_u64()?).ok();
    read(path, "partitions", |item| {
        let replicas: Option<Vec<i32>> =
            item["replicas"].as_array().and_then(|ids| ids.iter().map(number).collect());
        let (Some(topic), Some(index), Some(replicas)) =
            (item["topic"].as_str(), number(&item["partition"]), replicas)
        else {
            return Err(r#"{"topic": "t", "partition": 0, "replicas": [1, 2]}"#);
        };
        if replicas.is_empty() || replicas.iter().collect::<BTreeSet<_>>().len() < replicas.len() {
            return Err("one or more replicas, each once");
        }
        if let Some(paths) = item.get("log_dirs") {
            let expected = r#"log_dirs with "any" or an absolute path for each replica"#;
            let paths = paths.as_array().filter(|paths| paths.len() == replicas.len()).ok_or(expected)?;
            for (broker, path) in replicas.iter().zip(paths).filter(|(_, path)| **path != ANY) {
                // The broker may run on Windows.
                let path = path.as_str().filter(|path| path.contains(['/', '\\'])).ok_or(expected)?;
                directories.insert((*broker, TopicPartition::new(topic, index)), path.into());
            }
        }
        assignment
            .insert(TopicPartition::new(topic, index), replicas)
            .map_or(Ok(()), |_| Err("each partition once"))
    })?;
    Ok((assignment, directories))
}

/// Reads `--topics-to-move-json-file`.
pub(super) fn topics(path: &Path) -> Result<BTreeSet<Str>, ToolError> {
    let mut topics = BTreeSet::new();
    read(path, "topics", |item| {
        let name = item["topic"].as_str().ok_or(r#"{"topic": "t"}"#)?;
        topics.insert(name.into()).then_some(()).ok_or("each topic once")
    })?;
    Ok(topics)
}

/// Passes each item of a file's list to `take`, whose error says what it expected.
fn read(
    path: &Path,
    list: &str,
    mut take: impl FnMut(&Value) -> Result<(), &'static str>,
) -> Result<(), ToolError> {
    let wrong = |why: String| ToolError::Usage(format!("{}: {why}", path.display()));
    let text = input::read(path, input::LIST_BYTES_MAX)?;
    let json: Value =
        serde_json::from_str(&text).map_err(|error| wrong(format!("invalid JSON ({error})")))?;
    if let Some(version) = json.get("version").filter(|version| **version != 1) {
        return Err(wrong(format!("found version {version}, expected 1")));
    }
    let items = json[list].as_array().filter(|items| !items.is_empty());
    let items = items.ok_or_else(|| wrong(format!("expected a list \"{list}\" that is not empty")))?;
    items.iter().try_for_each(|item| {
        take(item).map_err(|expected| wrong(format!("found {item}, expected {expected}")))
    })
}

/// The text of a reassignment file.
pub(super) fn show(assignment: &Assignment, directories: &Directories) -> String {
    let item = |(of, replicas): (&TopicPartition, &Vec<i32>)| {
        let directory = |broker: &i32| directories.get(&(*broker, of.clone())).map_or(ANY, |path| path);
        let directories: Vec<&str> = replicas.iter().map(directory).collect();
        json!({"topic": &*of.topic, "partition": of.partition, "replicas": replicas, "log_dirs": directories})
    };
    json!({"version": 1, "partitions": assignment.iter().map(item).collect::<Value>()}).to_string()
}
