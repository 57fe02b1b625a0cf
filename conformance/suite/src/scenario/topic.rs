//! Topics, and what producers and operators can ask of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Member;

pub(crate) const MIN_ISR: &str = "min.insync.replicas";
pub(crate) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// A topic with one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<Member>,
    /// `min.insync.replicas`.
    pub min_isr: u8,
    /// `unclean.leader.election.enable`. Defaults to the cluster's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unclean: Option<bool>,
}

/// What a producer waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Acks {
    /// Nothing: acks=0.
    None,
    /// The leader's write: acks=1.
    Leader,
    /// Replication to the in-sync replicas: acks=all.
    #[default]
    All,
}

/// The type of a requested leader election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Election {
    /// The first replica, if it is in the ISR.
    Preferred,
    /// Any live replica, if there is no leader.
    Unclean,
}
