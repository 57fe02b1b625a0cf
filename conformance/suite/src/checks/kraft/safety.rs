//! Raft's safety properties, and the order of a node's offsets.

use std::collections::BTreeMap;

use super::state::entry_at;
use crate::checks::{Mismatch, Outcome};
use crate::scenario::Member;
use crate::targets::design::Design;
use crate::targets::{Entry, NodeView, Progress};
use crate::wording::names;
use crate::{checks, ensure};

fn entry_text(entry: &Entry) -> String {
    let value = entry.value.as_deref().unwrap_or("a record of the protocol's own");
    format!("{value} of epoch {}", entry.epoch)
}

/// A node that leads an epoch, and the first node that was seen leading it.
pub(crate) struct Leader {
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    pub(crate) first: Member,
}

fn one_leader_per_epoch(&Leader { node, epoch, first }: &Leader) -> Outcome {
    ensure!(node == first, "one leader an epoch", "{first} and {node}, both leaders of epoch {epoch}");
    Ok(())
}

/// Two views of a node that has led one epoch all the time in between.
pub(crate) struct LeaderStep<'a> {
    pub(crate) node: Member,
    pub(crate) before: &'a NodeView,
    pub(crate) after: &'a NodeView,
    /// The latest epoch whose leader advanced its high watermark, and the offset it reached.
    pub(crate) last_commit: (u64, u64),
}

fn leader_installs_no_snapshot(&LeaderStep { node, before, after, .. }: &LeaderStep<'_>) -> Outcome {
    let (epoch, start, end) = (after.epoch, after.log_start, before.log_end());
    ensure!(
        start <= end,
        "a start at or before {end}, where its log ended: a leader installs no snapshot",
        "{node}, leader of epoch {epoch}, whose log begins at {start}"
    );
    Ok(())
}

fn leader_only_appends(&LeaderStep { node, before, after, .. }: &LeaderStep<'_>) -> Outcome {
    let compacted = usize::try_from(after.log_start.saturating_sub(before.log_start)).unwrap_or(0);
    let is_kept = before.log.iter().skip(compacted).zip(&after.log).all(|(was, is)| was == is);
    ensure!(
        is_kept && after.log_end() >= before.log_end(),
        "a leader to append only",
        "{node}, leader of epoch {}, with other records than before",
        after.epoch
    );
    Ok(())
}

fn leader_commits_as_far_as_earlier_ones(step: &LeaderStep<'_>) -> Outcome {
    let LeaderStep { node, before, after, last_commit: (epoch, reached) } = *step;
    ensure!(
        after.committed <= before.committed || after.epoch <= epoch || after.committed >= reached,
        "at least {reached}, which the leader of epoch {epoch} committed",
        "the high watermark {} of {node}, leader of epoch {}",
        after.committed,
        after.epoch
    );
    Ok(())
}

/// The logs of two nodes at one moment.
pub(crate) struct LogPair<'a>(pub(crate) [(Member, &'a NodeView); 2]);

fn logs_match(&LogPair([(one, first), (other, second)]): &LogPair<'_>) -> Outcome {
    let start = first.log_start.max(second.log_start);
    let end = first.log_end().min(second.log_end());
    let both = |offset| Some((offset, entry_at(first, offset)?, entry_at(second, offset)?));
    // The logs must agree at and below the last offset where their epochs agree.
    let mut below = (start..end).rev().filter_map(both).skip_while(|(_, a, b)| a.epoch != b.epoch).peekable();
    let Some(&(agreed, ..)) = below.peek() else { return Ok(()) };
    for (offset, a, b) in below {
        ensure!(
            a == b,
            "the same",
            "{} at offset {offset} of {one} and {} of {other}, although offset {agreed} is of the same epoch",
            entry_text(a),
            entry_text(b)
        );
    }
    Ok(())
}

/// A record below a node's high watermark, and the first one that was committed at its offset.
pub(crate) struct CommittedRecord<'a> {
    pub(crate) node: Member,
    pub(crate) offset: u64,
    pub(crate) entry: &'a Entry,
    pub(crate) first: &'a Entry,
}

fn committed_record_never_changes(record: &CommittedRecord<'_>) -> Outcome {
    let CommittedRecord { node, offset, entry, first } = *record;
    if entry == first {
        return Ok(());
    }
    let found = format!("{} committed at offset {offset} of {node}", entry_text(entry));
    Err(Mismatch::new(found, format!("{}, which was committed there", entry_text(first))))
}

/// A leader's log, and everything that was committed so far.
pub(crate) struct LeaderLog<'a> {
    pub(crate) node: Member,
    pub(crate) view: &'a NodeView,
    /// The records by offset, each with the epoch in which a node first knew that it was committed.
    pub(crate) committed: &'a BTreeMap<u64, (Entry, u64)>,
}

fn leader_has_every_committed_record(&LeaderLog { node, view, committed }: &LeaderLog<'_>) -> Outcome {
    for (offset, (entry, known_in)) in committed.range(view.log_start..) {
        let held = entry_at(view, *offset);
        if *known_in <= view.epoch && held != Some(entry) {
            let held = held.map_or_else(|| "nothing".to_owned(), entry_text);
            let found = format!("{held} at offset {offset} of {node}, leader of epoch {}", view.epoch);
            let expected = format!("{}, which was committed there in epoch {known_in}", entry_text(entry));
            return Err(Mismatch::new(found, expected));
        }
    }
    Ok(())
}

/// The last committed record and the voters' disks. By log matching, a disk that has it has all earlier ones.
pub(crate) struct Disks<'a> {
    pub(crate) offset: u64,
    pub(crate) entry: &'a Entry,
    /// The number of voters that committed it.
    pub(crate) voters: usize,
    /// The disks of those voters, where their contents are known.
    pub(crate) known: &'a [(Member, &'a NodeView)],
    pub(crate) design: &'a Design,
}

fn committed_record_is_on_a_majority(&Disks { offset, entry, voters, known, design }: &Disks<'_>) -> Outcome {
    let lacks = |view: &NodeView| offset >= view.log_start && entry_at(view, offset) != Some(entry);
    let lacking = || known.iter().filter(|(_, view)| lacks(view)).map(|(node, _)| node);
    ensure!(
        design.commits(voters - lacking().count(), voters),
        "it in the logs of more than half of {voters}",
        "{} committed at offset {offset}, which {} lack",
        entry_text(entry),
        names(lacking())
    );
    Ok(())
}

/// A node's log, and how far it reports to have come.
pub(crate) struct Offsets<'a> {
    pub(crate) node: Member,
    pub(crate) view: &'a NodeView,
    pub(crate) progress: &'a Progress,
}

fn offsets_are_in_order(&Offsets { node, view, progress }: &Offsets<'_>) -> Outcome {
    let Progress { snapshot, applied, committed } = *progress;
    let (start, end) = (view.log_start, view.log_end());
    ensure!(
        [start, snapshot, applied, committed, end].is_sorted(),
        "log start <= snapshot <= applied <= high watermark <= log end",
        "{node}, whose log begins at {start} and ends at {end}, with a snapshot up to {snapshot}, records applied up to {applied} and committed up to {committed}"
    );
    Ok(())
}

checks! {
    Leader: ["kraft/safety/1" => one_leader_per_epoch];
    LeaderStep<'_>: [
        "kraft/snapshot/3" => leader_installs_no_snapshot,
        "kraft/safety/2" => leader_only_appends,
        "kraft/safety/9" => leader_commits_as_far_as_earlier_ones,
    ];
    LogPair<'_>: ["kraft/safety/4" => logs_match];
    CommittedRecord<'_>: ["kraft/safety/6" => committed_record_never_changes];
    LeaderLog<'_>: ["kraft/safety/5" => leader_has_every_committed_record];
    Disks<'_>: ["kraft/safety/8" => committed_record_is_on_a_majority];
    Offsets<'_>: ["kraft/snapshot/2" => offsets_are_in_order];
}
