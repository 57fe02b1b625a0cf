//! Steps for a live library beyond faults and proposals: membership changes, leadership transfers and lease
//! races.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::text::check::{StepError, each_step};
use super::text::words::Words;
use super::{Acks, Capability, ExpectedOutcome, Member, NodeRef, Produce, Scenario, Step};
use crate::wording::prefixed;

/// The verbs that [`step`] parses, each with its syntax.
pub(super) const VERBS: &[(&str, &str)] = &[
    ("pass", "pass MILLISECONDS"),
    ("propose", "propose [to NODE] VALUE… [fails|anyhow]"),
    ("race", "race MILLISECONDS"),
    ("read", "read NODE"),
    ("reconfigure", "reconfigure NODE… [at NODE]"),
    ("transfer", "transfer NODE -> NODE"),
];

/// A step of a scenario with `needs: live`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum LiveStep {
    /// Exactly these nodes become the voters. The others stay as non-voters.
    Reconfigure {
        /// The new voters.
        voters: Vec<Member>,
        /// The node to ask once, accepting any outcome. If omitted, the change must complete.
        at: Option<NodeRef>,
    },
    /// A leadership transfer is requested once, accepting any outcome.
    Transfer {
        /// The current leader.
        from: NodeRef,
        /// The intended new leader.
        to: Member,
    },
    /// Time passes with no client activity.
    Pass {
        /// The duration in milliseconds.
        ms: u16,
    },
    /// Time passes until a new leader has committed a record. A read goes to that leader just before, and to
    /// every leader just after.
    Race {
        /// The maximum wait in milliseconds.
        ms: u16,
    },
    /// A linearizable read is sent once. If the node answers, the result is checked.
    Read {
        /// The node that is asked.
        at: NodeRef,
    },
}

impl From<LiveStep> for Step {
    fn from(step: LiveStep) -> Self {
        Self::Live(step)
    }
}

impl LiveStep {
    /// The capabilities that a library needs for it, besides `live`.
    pub(crate) fn needs(&self) -> &'static [Capability] {
        match self {
            Self::Reconfigure { .. } => &[Capability::Reconfiguration],
            Self::Transfer { .. } => &[Capability::LeaderTransfer],
            Self::Read { .. } => &[Capability::LinearizableReads],
            Self::Pass { .. } | Self::Race { .. } => &[],
        }
    }

    /// All nodes that it names.
    pub(super) fn who(&self) -> Vec<NodeRef> {
        match self {
            Self::Reconfigure { voters, at } => {
                at.iter().copied().chain(voters.iter().copied().map(NodeRef::Node)).collect()
            }
            Self::Transfer { from, to } => vec![*from, NodeRef::Node(*to)],
            Self::Read { at } => vec![*at],
            Self::Pass { .. } | Self::Race { .. } => Vec::new(),
        }
    }
}

impl fmt::Display for LiveStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reconfigure { voters, at } => {
                write!(f, "reconfigure{}{}", prefixed(" ", voters), prefixed(" at ", at))
            }
            Self::Transfer { from, to } => write!(f, "transfer {from} -> {to}"),
            Self::Pass { ms } => write!(f, "pass {ms}"),
            Self::Race { ms } => write!(f, "race {ms}"),
            Self::Read { at } => write!(f, "read {at}"),
        }
    }
}

impl Produce {
    /// The step `propose`: records for a live library, which has no topics.
    pub fn proposal(to: Option<NodeRef>, values: Vec<String>, expected: ExpectedOutcome) -> Self {
        Self { topic: String::new(), to, acks: Acks::All, values, fate: expected }
    }
}

/// Parses the rest of a step with one of the [`VERBS`].
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    const TIME: &str = "a number of milliseconds, at most 65535";
    Ok(Step::Live(match verb {
        "propose" => {
            let to = words.flag("to").then(|| words.who()).transpose()?;
            let (values, expected) = words.records(&["fails", "anyhow"])?;
            return Ok(Step::Produce(Produce::proposal(to, values, expected)));
        }
        "pass" => LiveStep::Pass { ms: words.number(TIME)? },
        "race" => LiveStep::Race { ms: words.number(TIME)? },
        "read" => LiveStep::Read { at: words.who()? },
        "transfer" => {
            let from = words.who()?;
            words.exactly("->")?;
            LiveStep::Transfer { from, to: words.node()? }
        }
        _ => {
            let voters = words.nodes(&["at"])?;
            LiveStep::Reconfigure { voters, at: words.flag("at").then(|| words.who()).transpose()? }
        }
    }))
}

pub(super) fn check(scenario: &Scenario) -> Result<(), StepError> {
    if let Some(offset) =
        scenario.config.get(Scenario::SEED_OFFSET).filter(|text| text.parse::<u64>().is_err())
    {
        return Err(format!("found {}={offset}, expected a whole number", Scenario::SEED_OFFSET).into());
    }
    each_step(scenario, |step| {
        if let Step::Live(LiveStep::Reconfigure { voters, .. }) = step
            && (voters.is_empty() || BTreeSet::from_iter(voters).len() < voters.len())
        {
            return Err(format!("found \"{step}\", expected at least one voter, and each only once"));
        }
        let fits = match step {
            Step::Produce(produce) => produce.topic.is_empty() && produce.acks == Acks::All,
            Step::Kill { .. } | Step::Crash { .. } | Step::Start { .. } | Step::Settle => true,
            Step::Pause { .. } | Step::Resume { .. } => true,
            Step::Cut { .. } | Step::Isolate { .. } | Step::Heal { .. } => true,
            Step::Campaign { loses, .. } => !loses,
            Step::Live(_) => true,
            _ => false,
        };
        if !fits || step.who().iter().any(|who| matches!(who, NodeRef::Controller | NodeRef::Client(_))) {
            return Err(format!(
                "found \"{step}\" with needs: live, expected propose, settle, kill, crash, start, restart, pause, resume, cut, \
                 isolate, heal, campaign, transfer, reconfigure, read, pass or race, of n1, n2, …, leader or former"
            ));
        }
        Ok(())
    })
}
