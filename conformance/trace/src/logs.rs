//! All logs of a quorum as one tree, with a branch for each epoch.
//!
//! By log matching, the [`Position`] of its last record identifies a whole log. No log is stored or compared record by record.

use rustc_hash::FxHashMap;

use crate::rule::{self, Checked, require};
use crate::{Entry, Position};

/// The records of one epoch.
#[derive(Default)]
struct Branch {
    /// The log to which they were appended.
    base: Position,
    end: u64,
    /// The values by offset, where the trace gives them.
    values: Vec<(u64, Option<String>)>,
    depth: usize,
    /// The epoch of an ancestor. These skew-binary jump pointers reach any ancestor in logarithmic time.
    jump: u64,
}

pub(crate) struct Logs(FxHashMap<u64, Branch>);

impl Logs {
    /// Creates a tree with only the empty log.
    pub(crate) fn new() -> Self {
        Self([(0, Branch::default())].into_iter().collect())
    }

    /// Whether some node has had this log. `append`, `prefix` and `starts_with` accept only such logs.
    pub(crate) fn knows(&self, log: Position) -> bool {
        let within = |branch: &Branch| branch.base.end < log.end && log.end <= branch.end;
        log == Position::default() || self.0.get(&log.epoch).is_some_and(within)
    }

    /// Checks that `entry` can follow `log`. Records not seen before are added if `may_create`.
    pub(crate) fn append(&mut self, log: Position, entry: &Entry, may_create: bool) -> Checked {
        let longer = log.with(entry);
        require(entry.epoch >= log.epoch.max(1) && longer.end > log.end, &rule::LOG_MATCHING)?;
        if may_create && !self.0.contains_key(&entry.epoch) {
            self.0.insert(entry.epoch, self.branch_from(log));
        }
        let branch = self.0.get_mut(&entry.epoch).ok_or(&rule::FROM_LEADER)?;
        require(entry.epoch == log.epoch || branch.base == log, &rule::LOG_MATCHING)?;
        if longer.end > branch.end {
            require(may_create, &rule::FROM_LEADER)?;
            branch.end = longer.end;
            if entry.count.is_none() {
                branch.values.push((log.end, entry.value.clone()));
            }
        } else if entry.count.is_none()
            && let Ok(index) = branch.values.binary_search_by_key(&log.end, |(offset, _)| *offset)
        {
            require(branch.values[index].1 == entry.value, &rule::UNIQUE_RECORD)?;
        }
        Ok(())
    }

    fn branch_from(&self, base: Position) -> Branch {
        let parent = &self.0[&base.epoch];
        let next = &self.0[&parent.jump];
        let equally_far = parent.depth - next.depth == next.depth - self.0[&next.jump].depth;
        let jump = if equally_far { next.jump } else { base.epoch };
        Branch { base, end: base.end, values: Vec::new(), depth: parent.depth + 1, jump }
    }

    /// The first `end` records of a log, or all if it has fewer.
    pub(crate) fn prefix(&self, log: Position, end: u64) -> Position {
        let (mut epoch, end) = (log.epoch, end.min(log.end));
        if end == 0 {
            return Position::default();
        }
        loop {
            let branch = &self.0[&epoch];
            if branch.base.end < end {
                return Position { epoch, end };
            }
            epoch = if self.0[&branch.jump].base.end >= end { branch.jump } else { branch.base.epoch };
        }
    }

    pub(crate) fn starts_with(&self, log: Position, prefix: Position) -> bool {
        self.prefix(log, prefix.end) == prefix
    }
}
