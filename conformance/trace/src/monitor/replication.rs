//! Where records come from, and when they may be removed.

use super::{Monitor, Rejection, Step};
use crate::rule::{self, Checked, require};

impl Monitor {
    /// Checks that every record was appended at that offset by the leader of its epoch.
    pub(super) fn check_records(&mut self, step: &Step<'_>, leads: bool) -> Result<(), Rejection> {
        let mut log = step.state.after.unwrap_or_default();
        if !self.logs.knows(log) {
            require(
                self.appends_unseen(log.epoch) || leads && log.epoch == step.after.epoch,
                &rule::FROM_LEADER,
            )?;
            return Err(Rejection::Unknown("continues a log whose records no event has listed".to_owned()));
        }
        for entry in step.state.log.iter().flatten() {
            require(entry.epoch <= step.after.epoch, &rule::FROM_LEADER)?;
            let may_create = leads && entry.epoch == step.after.epoch || self.appends_unseen(entry.epoch);
            self.logs.append(log, entry, may_create)?;
            log = log.with(entry);
        }
        Ok(())
    }

    /// Whether the epoch may have a leader whose log the trace does not show.
    fn appends_unseen(&self, epoch: u64) -> bool {
        self.epochs.get(&epoch).is_some_and(|epoch| epoch.leader.is_some() && epoch.leader_log.is_none())
            || self.unwatched_may_lead(epoch)
    }

    pub(super) fn check_log_change(&mut self, step: &Step<'_>, leads: bool) -> Checked {
        let epoch = self.epoch(step);
        if leads {
            // Followers may have records that the leader lost in a crash.
            epoch.leader_log = step.after.log.and(step.after.log.max(epoch.leader_log));
        }
        let leader_log = epoch.leader_log;
        let (Some(old), Some(new)) = (step.before.log, step.after.log) else { return Ok(()) };
        let only_cut = self.logs.starts_with(old, new);
        // A crash may lose the unflushed tail.
        if old == new || only_cut && step.started {
            return Ok(());
        }
        if leads {
            let first = self.logs.prefix(new, old.end.saturating_add(1));
            return require(
                self.logs.starts_with(new, old) && first.epoch == step.after.epoch,
                &rule::APPEND_ONLY,
            );
        }
        require(step.follows(), &rule::FROM_LEADER)?;
        match leader_log {
            None => require(self.appends_unseen(step.after.epoch), &rule::FROM_LEADER),
            Some(leader) if only_cut => {
                require(!self.logs.starts_with(leader, self.logs.prefix(old, new.end + 1)), &rule::DIVERGED)
            }
            Some(leader) => require(self.logs.starts_with(leader, new), &rule::FROM_LEADER),
        }
    }
}
