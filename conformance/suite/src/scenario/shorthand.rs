//! Steps that the searches and random schedules share.

use std::collections::BTreeSet;

use super::{Member, NodeRef, Step};

pub(crate) fn start(node: Member) -> Step {
    Step::Start { node: node.into() }
}

pub(crate) fn resume(node: Member) -> Step {
    Step::Resume { node: node.into() }
}

pub(crate) fn isolate(node: Member) -> Step {
    Step::Isolate { node: node.into() }
}

/// Crashes a node's machine, or kills its process.
pub(crate) fn fail(node: impl Into<NodeRef>, crashes: bool) -> Step {
    let node = node.into();
    if crashes { Step::Crash { node } } else { Step::Kill { node } }
}

pub(crate) fn restart(node: Member) -> [Step; 2] {
    [fail(node, false), start(node)]
}

/// Appends a record, which the search gives a unique value.
pub(crate) fn append(node: Member) -> Step {
    Step::Append { node, value: "x".to_owned(), refused: false }
}

/// Starts the nodes that are down, and then resumes those that are paused.
pub(crate) fn revive(down: &BTreeSet<Member>, paused: &BTreeSet<Member>) -> Vec<Step> {
    down.iter().copied().map(start).chain(paused.iter().copied().map(resume)).collect()
}
