//! Steps that change or inspect the voters, and snapshots on request.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::text::check::{StepError, each_step, known};
use super::text::words::Words;
use super::{Capability, ExpectedOutcome, Member, NodeRef, Scenario, ScenarioKind, Step};
use crate::wording::prefixed;

/// The verbs that [`step`] parses, each with its syntax.
pub(super) const VERBS: &[(&str, &str)] = &[
    (
        "add-voter",
        "add-voter NODE at LEADER [refused|anyhow]; in a cluster: add-voter NODE [refused [NAME]|anyhow]",
    ),
    (
        "remove-voter",
        "remove-voter NODE at LEADER [refused|anyhow]; in a cluster: remove-voter NODE [refused [NAME]|anyhow]",
    ),
    ("snapshot", "snapshot NODE"),
];

/// A step about voters or snapshots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum VoterStep {
    /// A node becomes a voter, with its current disk.
    Add(VoterRequest),
    /// A voter is removed.
    Remove(VoterRequest),
    /// A node of a quorum takes a snapshot.
    Snapshot(Member),
    /// Expects this set of voters.
    Expect {
        /// In a quorum, the node whose voter set is checked. In a cluster, all nodes must agree.
        at: Option<Member>,
        /// The voters.
        voters: Vec<Member>,
    },
}

/// A request to add or remove a voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct VoterRequest {
    /// The node to add or remove.
    pub voter: NodeRef,
    /// In a quorum, the node that receives the request. A cluster finds its controller itself.
    pub at: Option<Member>,
    /// The expected outcome.
    pub fate: ExpectedOutcome,
}

impl From<VoterStep> for Step {
    fn from(step: VoterStep) -> Self {
        Self::Voters(step)
    }
}

impl VoterStep {
    /// The capabilities that a target needs for it, besides those in the scenario's header.
    pub(crate) fn needs(&self) -> &'static [Capability] {
        if matches!(self, Self::Snapshot(_)) { &[Capability::Snapshots] } else { &[] }
    }

    /// The node that the step is addressed to.
    pub(crate) fn at(&self) -> Option<Member> {
        match self {
            Self::Add(request) | Self::Remove(request) => request.at,
            Self::Snapshot(node) => Some(*node),
            Self::Expect { at, .. } => *at,
        }
    }

    /// All nodes that the step names, starting with the one it is addressed to.
    pub(crate) fn who(&self) -> Vec<NodeRef> {
        let others = match self {
            Self::Add(request) | Self::Remove(request) => vec![request.voter],
            Self::Snapshot(_) => Vec::new(),
            Self::Expect { voters, .. } => voters.iter().copied().map(NodeRef::Node).collect(),
        };
        self.at().map(NodeRef::Node).into_iter().chain(others).collect()
    }
}

impl fmt::Display for VoterStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = prefixed(" at ", self.at());
        match self {
            Self::Add(VoterRequest { voter, fate: expected, .. }) => {
                write!(f, "add-voter {voter}{at}{expected}")
            }
            Self::Remove(VoterRequest { voter, fate: expected, .. }) => {
                write!(f, "remove-voter {voter}{at}{expected}")
            }
            Self::Snapshot(node) => write!(f, "snapshot {node}"),
            Self::Expect { at, voters } => {
                write!(f, "expect{} voters{}", prefixed(" ", at), prefixed(" ", voters))
            }
        }
    }
}

/// Parses the rest of an `add-voter`, `remove-voter` or `snapshot` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    if verb == "snapshot" {
        return Ok(VoterStep::Snapshot(words.node()?).into());
    }
    let voter = words.who()?;
    let at = words.flag("at").then(|| words.node()).transpose()?;
    let request = VoterRequest { voter, at, fate: words.expected_outcome(&["refused", "anyhow"]) };
    Ok(if verb == "add-voter" { VoterStep::Add(request) } else { VoterStep::Remove(request) }.into())
}

/// Parses the rest of an `expect` step if it is `[NODE] voters NODE…`. Otherwise consumes nothing, so a topic
/// may still be named `voters`.
pub(super) fn expectation(all: &mut Words<'_>) -> Option<Step> {
    let mut words = all.clone();
    let at = if words.peek() == Some("voters") { None } else { Some(words.node().ok()?) };
    words.exactly("voters").ok()?;
    let voters = words.nodes(&[]).ok().filter(|voters| !voters.is_empty())?;
    *all = words;
    Some(VoterStep::Expect { at, voters }.into())
}

/// Rejects steps and observers that do not fit the kind of system.
pub(super) fn check(scenario: &Scenario) -> Result<(), StepError> {
    let is_quorum = scenario.about() == ScenarioKind::Quorum;
    if scenario.is_dynamic() {
        if scenario.about() == ScenarioKind::Ensemble
            || scenario.is_live()
            || !scenario.controllers.is_empty()
        {
            let because = "found needs: voter-changes, expected it only with quorum: or cluster:, and without needs: live or controllers:";
            return Err(because.into());
        }
        known(scenario, &scenario.observers)?;
        if scenario.observers.len() >= scenario.members().len() {
            return Err("found only observers, expected at least one voter".into());
        }
    }
    each_step(scenario, |step| {
        let Step::Voters(step) = step else { return Ok(()) };
        let lacks = match step {
            VoterStep::Snapshot(_) if is_quorum => return Ok(()),
            VoterStep::Snapshot(_) => "quorum: in the header",
            _ if !scenario.is_dynamic() => "needs: voter-changes in the header",
            VoterStep::Expect { at: None, .. } if is_quorum => "a node: expect NODE voters NODE…",
            _ if is_quorum && step.at().is_none() => "the leader that is asked: at NODE",
            _ if !is_quorum && step.at().is_some() => {
                "no node to ask in a cluster, which finds its controller itself"
            }
            VoterStep::Add(request) | VoterStep::Remove(request) => match request.fate {
                ExpectedOutcome::Refused(Some(_)) if is_quorum => {
                    "refused without a name, since only a cluster has Kafka's errors"
                }
                ExpectedOutcome::Fails => "refused or anyhow",
                _ => return Ok(()),
            },
            VoterStep::Expect { .. } => return Ok(()),
        };
        Err(format!("found \"{step}\", expected {lacks}"))
    })
}
