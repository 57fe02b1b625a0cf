//! What must happen within the scenario's time limit.

use std::fmt::{self, Display};
use std::time::Duration;

use crate::checks::{Mismatch, Outcome};
use crate::scenario::{Member, Value};
use crate::targets::Fault;
use crate::wording::{names, prefixed};
use crate::{checks, ensure};

/// What a player waits for.
#[derive(Clone, Copy)]
pub(crate) enum Awaited<'a> {
    LeaderAmong(&'a [Member]),
    CommitBy(&'a [Member]),
    /// These nodes have not applied this acknowledged record yet.
    Apply(&'a [Member], &'a Value),
    /// The end of the adapter's own membership changes.
    Steady,
    /// These voters at every node. The text describes a node that does not have them yet.
    Voters(&'a [Member], &'a str),
    TransferTo(Member),
}

impl Display for Awaited<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::LeaderAmong(nodes) => write!(f, "a leader among {}", names(nodes)),
            Self::CommitBy(nodes) => write!(f, "{} to commit a record", names(nodes)),
            Self::Apply(nodes, value) => write!(f, "{} to apply the acknowledged {value}", names(nodes)),
            Self::Steady => f.write_str("the adapter's membership changes to end"),
            Self::Voters(voters, _) => write!(f, "the voters {} at every node", names(voters)),
            Self::TransferTo(node) => write!(f, "{node} to lead"),
        }
    }
}

/// Something has not happened yet.
pub(crate) struct Wait<'a> {
    pub(crate) awaited: Awaited<'a>,
    pub(crate) waited: Duration,
    /// The scenario's time limit.
    pub(crate) within: Duration,
    /// Describes all nodes.
    pub(crate) nodes: &'a dyn Fn() -> String,
    /// Why the last proposal failed.
    pub(crate) last_error: Option<&'a str>,
}

impl Wait<'_> {
    fn has_time_left(&self, found: impl FnOnce(String) -> String) -> Outcome {
        let (awaited, seconds) = (self.awaited, self.within.as_secs());
        ensure!(self.waited < self.within, "{awaited} within {seconds} s", "{}", found((self.nodes)()));
        Ok(())
    }
}

fn majority_makes_progress(wait: &Wait<'_>) -> Outcome {
    let (Awaited::LeaderAmong(_) | Awaited::CommitBy(_) | Awaited::Apply(..)) = wait.awaited else {
        return Ok(());
    };
    wait.has_time_left(|nodes| nodes + &prefixed("; the last proposal: ", wait.last_error))
}

fn adapters_changes_end(wait: &Wait<'_>) -> Outcome {
    let Awaited::Steady = wait.awaited else { return Ok(()) };
    wait.has_time_left(|nodes| format!("`steady` still returning null: {nodes}"))
}

fn requested_voters_take_effect(wait: &Wait<'_>) -> Outcome {
    let Awaited::Voters(_, behind) = wait.awaited else { return Ok(()) };
    wait.has_time_left(|nodes| format!("{behind}: {nodes}"))
}

fn repeated_transfers_succeed(wait: &Wait<'_>) -> Outcome {
    let Awaited::TransferTo(node) = wait.awaited else { return Ok(()) };
    wait.has_time_left(|nodes| format!("transfers to {node} failing: {nodes}"))
}

/// A read at every node, once the faults have ended.
pub(crate) struct Reads<'a> {
    pub(crate) outcomes: &'a [(Member, Result<(), Fault>)],
    /// For how long every node has refused reads.
    pub(crate) refused_seconds: u64,
    /// For how long each read was retried, and how long all nodes may refuse.
    pub(crate) within_seconds: u64,
}

fn reads_are_answered(&Reads { outcomes, refused_seconds, within_seconds }: &Reads<'_>) -> Outcome {
    let found = match outcomes.iter().find(|(_, outcome)| matches!(outcome, Err(Fault::InDoubt(_)))) {
        Some((node, Err(fault))) => format!("no response to a read at {node} ({fault})"),
        _ if refused_seconds >= within_seconds => "every node refusing reads".to_owned(),
        _ => return Ok(()),
    };
    Err(Mismatch::new(
        found,
        format!("a read to succeed within {within_seconds} s once the faults have ended"),
    ))
}

checks! {
    Wait<'_>: [
        "live/progress/1" => majority_makes_progress,
        "live/members/1" => adapters_changes_end,
        "live/members/2" => requested_voters_take_effect,
        "live/transfer/1" => repeated_transfers_succeed,
    ];
    Reads<'_>: ["live/read/2" => reads_are_answered];
}
