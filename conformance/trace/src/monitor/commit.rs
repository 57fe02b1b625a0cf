//! High watermarks.

use super::{Monitor, Step};
use crate::rule::{self, Checked, require};
use crate::{NodeName, Position, Role};

/// What is known to be committed.
#[derive(Default)]
pub(super) struct Committed {
    pub(super) log: Position,
    /// `log` was committed in this epoch or earlier.
    pub(super) epoch: u64,
    /// The greatest high watermark. It exceeds `log` if events omit logs.
    end: u64,
    /// Whether a leader's event has omitted its high watermark.
    unseen: bool,
}

impl Monitor {
    pub(super) fn check_commit(&mut self, step: &Step<'_>, leads: bool) -> Checked {
        let Step { name, before, after, .. } = *step;
        if after.role != Role::Observer && after.log.is_none_or(|log| log.epoch == after.epoch) {
            let held = self.epoch(step).held.entry(name).or_default();
            *held = after.log.map_or(u64::MAX, |log| log.end).max(*held);
        }
        let committed = self.committed.log;
        match after.high_watermark {
            Some(offset) => self.check_high_watermark(step, offset, leads)?,
            None => self.committed.unseen |= leads,
        }
        let loses = self.holds_committed(before.log) && !self.holds_committed(after.log);
        if self.ordered && (loses || committed != self.committed.log) {
            let holds = |voter: &&NodeName| {
                let node = if **voter == name { after } else { self.node(**voter) };
                node.wiped || self.holds_committed(node.log)
            };
            let holders = self.voters.difference(&self.unwatched).filter(holds).count();
            require(self.is_majority(holders), &rule::DURABLE)?;
        }
        Ok(())
    }

    fn holds_committed(&self, log: Option<Position>) -> bool {
        log.is_none_or(|log| self.logs.starts_with(log, self.committed.log))
    }

    fn check_high_watermark(&mut self, step: &Step<'_>, offset: u64, leads: bool) -> Checked {
        let Step { before, after, .. } = *step;
        let may_forget = step.started || leads && !step.was_leading();
        require(may_forget || Some(offset) >= before.high_watermark, &rule::MONOTONIC)?;
        require(after.log.is_none_or(|log| offset <= log.end), &rule::COMMITTED_STAYS)?;
        let below = after.log.map(|log| self.logs.prefix(log, offset));
        let is_new = offset > self.committed.end;
        let rises = !step.started && before.high_watermark.is_some_and(|old| offset > old);
        if leads && (rises || is_new && before.high_watermark.is_some()) {
            require(below.is_none_or(|log| log.epoch == after.epoch), &rule::OWN_EPOCH)?;
            let holders = self.epoch(step).held.values().filter(|end| **end >= offset).count();
            require(self.is_majority(holders), &rule::REPLICATED)?;
        } else if is_new {
            let learned_unseen = before.high_watermark.is_none() && (leads || !self.unwatched.is_empty());
            require(
                self.committed.unseen || learned_unseen || self.unwatched_may_lead(after.epoch),
                &rule::LEARNED,
            )?;
        }
        require(!rises || leads || self.push || step.follows(), &rule::LEARNED)?;
        if let Some(log) = below.filter(|log| !self.logs.starts_with(self.committed.log, *log)) {
            require(self.holds_committed(below), &rule::COMMITTED_STAYS)?;
            (self.committed.log, self.committed.epoch) = (log, after.epoch);
        }
        self.committed.end = self.committed.end.max(offset);
        Ok(())
    }
}
