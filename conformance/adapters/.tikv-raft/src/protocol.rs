//! Requests and responses of the line protocol.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// A request. The act determines which fields are present.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Request {
    pub id: u64,
    #[serde(rename = "do")]
    pub act: String,
    #[serde(default)]
    pub node: String,
    #[serde(default)]
    pub message: u64,
    #[serde(default)]
    pub value: String,
    #[serde(default)]
    pub quorum: Vec<String>,
    #[serde(default)]
    pub voters: Vec<String>,
    #[serde(default)]
    pub pre_vote: bool,
    #[serde(default)]
    pub seed: u64,
    #[serde(default)]
    pub from: String,
    #[serde(default)]
    pub to: String,
    #[serde(default)]
    pub ms: u64,
    #[serde(default)]
    pub within_ms: u64,
}

/// The reason an act failed.
#[derive(Debug, Serialize)]
pub struct Failure {
    kind: &'static str,
    message: String,
}

/// The system does not support the act.
pub fn unsupported(message: impl Into<String>) -> Failure {
    Failure { kind: "unsupported", message: message.into() }
}

/// The act had no effect.
pub fn refused(message: impl Into<String>) -> Failure {
    Failure { kind: "refused", message: message.into() }
}

/// The act may have taken effect, or still may.
pub fn in_doubt(message: String) -> Failure {
    Failure { kind: "in-doubt", message }
}

/// Converts a node name to the library's id.
pub fn id_of(name: &str) -> Result<u64, Failure> {
    let id = name.strip_prefix('n').and_then(|digits| digits.parse().ok());
    id.filter(|id| *id != 0).ok_or_else(|| refused(format!("found {name:?}, expected the name of a node")))
}

/// The library failed.
pub fn broken(error: raft::Error) -> Failure {
    Failure { kind: "broken", message: error.to_string() }
}

/// A response.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Answer {
    Done { id: u64, ok: Json },
    Failed { id: u64, error: Failure },
}

impl Answer {
    pub fn new(id: u64, result: Result<Json, Failure>) -> Self {
        match result {
            Ok(ok) => Self::Done { id, ok },
            Err(error) => Self::Failed { id, error },
        }
    }
}
