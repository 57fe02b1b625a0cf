//! `meta.properties`: the cluster and node that own a data directory.

use std::collections::BTreeMap;

use highwater_core::{NodeId, Uuid};

use super::uuid;
use crate::LogError;
use crate::disk::{Disk, replace};

/// The file's name, in the data directory.
pub const NAME: &str = "meta.properties";

const EXPECTED: &str = "version=1, cluster.id and node.id, one property per line";
const ADVICE: &str =
    "If this is the right directory, restore the file; if you do not need its data, format a new one.";

/// The file's contents. Version 0, which Kafka writes on ZooKeeper and keeps after a migration, calls the node `broker.id`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MetaProperties {
    /// The cluster id: 22 characters, or whatever it was formatted with.
    pub cluster_id: String,
    /// The node.
    pub node_id: NodeId,
    /// The directory id, which is lost along with the disk (KIP-858, KIP-853).
    pub directory_id: Option<Uuid>,
}

/// Parses the file, or describes what was found instead.
pub fn decode(bytes: &[u8]) -> Result<MetaProperties, String> {
    decode_with_version(bytes).map(|(properties, _)| properties)
}

fn decode_with_version(bytes: &[u8]) -> Result<(MetaProperties, u8), String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "invalid UTF-8".to_owned())?;
    let mut properties = BTreeMap::new();
    for line in text.lines().map(str::trim_start) {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let (key, value) = property(line).ok_or_else(|| format!("the line {line:?}"))?;
        properties.insert(key, value);
    }
    let property = |name: &str| properties.get(name).ok_or_else(|| format!("no {name}"));
    let (version, key) = match properties.get("version").map_or("0", String::as_str) {
        "1" => (1, "node.id"),
        "0" if properties.contains_key("cluster.id") => (0, "broker.id"),
        "0" => return Err("version 0, from a broker that is not in KRaft mode".to_owned()),
        other => return Err(format!("version {other:?}")),
    };
    let node = property(key)?;
    let node_id = node.trim().parse().ok().filter(|id| *id >= 0).ok_or_else(|| format!("{key} {node:?}"))?;
    let directory_id = match properties.get("directory.id") {
        None => None,
        Some(text) => Some(uuid::parse(text.trim()).ok_or_else(|| format!("directory.id {text:?}"))?),
    };
    let cluster_id = property("cluster.id")?.clone();
    Ok((MetaProperties { cluster_id, node_id: NodeId(node_id), directory_id }, version))
}

/// Parses a line of a Java properties file: a key and a value separated by `=`, `:` or a space, with
/// backslash escapes. Line continuations are rejected.
fn property(line: &str) -> Option<(String, String)> {
    let (mut key, mut value) = (String::new(), String::new());
    let mut in_value = false;
    let mut characters = line.chars().peekable();
    while let Some(character) = characters.next() {
        let part = if in_value { &mut value } else { &mut key };
        match character {
            '\\' => part.push(match characters.next()? {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\u{c}',
                'u' => {
                    let digits: String = characters.by_ref().take(4).collect();
                    char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?
                }
                other => other,
            }),
            ' ' | '\t' | '=' | ':' if !in_value => {
                in_value = true;
                let mut separated = !character.is_whitespace();
                while let Some(next) = characters.peek() {
                    match next {
                        ' ' | '\t' => {}
                        '=' | ':' if !separated => separated = true,
                        _ => break,
                    }
                    characters.next();
                }
            }
            other => part.push(other),
        }
    }
    Some((key, value))
}

/// Encodes the file.
pub fn encode(properties: &MetaProperties) -> Vec<u8> {
    encode_as(properties, "node.id", 1)
}

fn encode_as(properties: &MetaProperties, key: &str, version: u8) -> Vec<u8> {
    let mut text = "#\n".to_owned();
    text += &format!("cluster.id={}\n", escaped(&properties.cluster_id));
    if let Some(directory) = properties.directory_id {
        text += &format!("directory.id={}\n", uuid::format(directory));
    }
    text += &format!("{key}={}\nversion={version}\n", properties.node_id.0);
    text.into_bytes()
}

fn escaped(value: &str) -> String {
    let mut text = String::new();
    for character in value.chars() {
        match character {
            '\\' | '=' | ':' | '#' | '!' | ' ' => text.extend(['\\', character]),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            '\t' => text.push_str("\\t"),
            other => text.push(other),
        }
    }
    text
}

/// Loads the file, or returns `None` if the directory is not formatted.
pub fn load<D: Disk>(disk: &D) -> Result<Option<MetaProperties>, LogError> {
    super::load(disk, NAME, decode, EXPECTED, ADVICE)
}

/// Whether the file is in version 0, so that a broker on ZooKeeper formatted the directory.
pub fn is_of_zookeeper<D: Disk>(disk: &D) -> Result<bool, LogError> {
    let found = super::load(disk, NAME, decode_with_version, EXPECTED, ADVICE)?;
    Ok(found.is_some_and(|(_, version)| version == 0))
}

/// Like [`save`], in version 0. Kafka on ZooKeeper accepts no other.
pub fn save_for_zookeeper<D: Disk>(disk: &D, properties: &MetaProperties) -> Result<(), LogError> {
    replace(disk, NAME, &encode_as(properties, "broker.id", 0)).map_err(LogError::io(NAME, "replace it"))
}

/// Writes the file into a directory that is being formatted.
pub fn save<D: Disk>(disk: &D, properties: &MetaProperties) -> Result<(), LogError> {
    replace(disk, NAME, &encode(properties)).map_err(LogError::io(NAME, "replace it"))
}
