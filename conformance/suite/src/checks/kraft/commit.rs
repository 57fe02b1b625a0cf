//! The high watermark.

use std::fmt::Display;

use super::Offset;
use super::voters::VoterSet;
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::design::Design;
use crate::wording::names;
use crate::{checks, ensure};

/// A node's high watermark.
pub struct HighWatermark<'a> {
    /// The node.
    pub node: &'a dyn Display,
    /// Its high watermark.
    pub offset: Offset,
    /// The previous one, or 0 if the node has just started.
    pub before: Offset,
    /// The end of its log.
    pub log_end: Offset,
}

fn is_within_the_log(&HighWatermark { node, offset, log_end, .. }: &HighWatermark<'_>) -> Outcome {
    ensure!(
        offset <= log_end,
        "a high watermark within its own log",
        "the high watermark {offset} at {node}, whose log ends at {log_end}"
    );
    Ok(())
}

fn never_decreases(&HighWatermark { node, offset, before, .. }: &HighWatermark<'_>) -> Outcome {
    ensure!(offset >= before, "at least {before}, where it was", "the high watermark {offset} at {node}");
    Ok(())
}

/// A node is the first to report a record as committed, and the record is of an earlier epoch than the node's.
pub(crate) struct OldRecordCommit {
    pub(crate) node: Member,
    pub(crate) leads: bool,
    pub(crate) epoch: u64,
    pub(crate) offset: u64,
    pub(crate) record_epoch: u64,
    /// How many nodes have the record.
    pub(crate) copies: usize,
    pub(crate) nodes: usize,
}

/// A record on every node can never be overwritten (Raft 5.4.2).
fn is_on_every_node(commit: &OldRecordCommit, expected: &str) -> Outcome {
    let OldRecordCommit { node, epoch, offset, record_epoch, copies, nodes, .. } = commit;
    ensure!(
        copies == nodes,
        "{expected}",
        "{node} in epoch {epoch}, committing offset {offset} of epoch {record_epoch}"
    );
    Ok(())
}

fn leader_commits_its_own_epoch(commit: &OldRecordCommit) -> Outcome {
    let expected = "older entries to be committed only with one of its own epoch";
    if commit.leads { is_on_every_node(commit, expected) } else { Ok(()) }
}

fn follower_commits_after_its_leader(commit: &OldRecordCommit) -> Outcome {
    if commit.leads { Ok(()) } else { is_on_every_node(commit, "no commit that a leader has not made") }
}

/// A node is the first to report a record of its epoch as committed.
pub(crate) struct Commit<'a> {
    pub(crate) node: Member,
    pub(crate) leads: bool,
    pub(crate) offset: u64,
    /// The voters whose acknowledgement may have reached it, itself included.
    pub(crate) acknowledged: &'a [Member],
    /// Whether it is one of them, and its copy is known not to be on its disk.
    pub(crate) is_own_copy_unflushed: bool,
    pub(crate) voters: VoterSet<'a>,
    pub(crate) design: &'a Design,
}

impl Commit<'_> {
    fn is_enough(&self, copies: usize) -> bool {
        self.design.commits(copies, self.voters.count())
    }
}

fn only_flushed_copies_count(commit: &Commit<'_>) -> Outcome {
    let Commit { node, offset, acknowledged, is_own_copy_unflushed: true, .. } = commit else {
        return Ok(());
    };
    ensure!(
        !commit.is_enough(acknowledged.len()) || commit.is_enough(acknowledged.len() - 1),
        "only flushed copies to count",
        "{node} committing offset {offset} with its own copy, which is not flushed"
    );
    Ok(())
}

fn is_acknowledged(commit: &Commit<'_>) -> Outcome {
    let Commit { node, offset, acknowledged, voters, .. } = *commit;
    ensure!(
        commit.is_enough(acknowledged.len()),
        "acknowledgements from more than half of {voters}",
        "{node} committing offset {offset}, acknowledged by {} at most",
        names(acknowledged)
    );
    Ok(())
}

fn leader_has_acknowledgements(commit: &Commit<'_>) -> Outcome {
    if commit.leads { is_acknowledged(commit) } else { Ok(()) }
}

fn follower_has_acknowledgements(commit: &Commit<'_>) -> Outcome {
    if commit.leads { Ok(()) } else { is_acknowledged(commit) }
}

checks! {
    HighWatermark<'_>: ["kraft/commit/5" => is_within_the_log, "kraft/safety/7" => never_decreases];
    OldRecordCommit: [
        "kraft/commit/1" => leader_commits_its_own_epoch,
        "kraft/commit/5" => follower_commits_after_its_leader,
    ];
    Commit<'_>: [
        "kraft/flush/2" => only_flushed_copies_count,
        "kraft/commit/3" => leader_has_acknowledgements,
        "kraft/commit/5" => follower_has_acknowledgements,
    ];
}
