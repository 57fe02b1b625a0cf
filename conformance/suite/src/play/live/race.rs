//! The `race` step. A broken lease is visible for only a few milliseconds, after a new leader has committed a
//! record and before the old one finds out. Nothing is written before that, because a node that misses a
//! record cannot be elected.

use std::time::Duration;

use super::{BRIEF_CALL, LOOK, MINORITY_CALL_TIMEOUT, Player, answered};
use crate::play::End;
use crate::scenario::Member;

/// The polling interval.
const PACE: Duration = Duration::from_millis(4);

impl Player {
    pub(super) fn race(&mut self, time: Duration) -> Result<(), End> {
        let (until, before) = (self.now + time, self.leaders());
        while self.now < until {
            self.pass(PACE)?;
            let new = self.leaders().into_iter().filter(|leader| !before.contains(leader));
            let Some((_, node)) = new.max() else { continue };
            self.read_once(node, BRIEF_CALL)?;
            if self.attempt(node, "r", MINORITY_CALL_TIMEOUT)?.is_some() {
                return self.leaders().into_iter().try_for_each(|(_, node)| self.read_once(node, LOOK));
            }
            if self.is_simulated {
                self.now += MINORITY_CALL_TIMEOUT;
            }
        }
        Ok(())
    }

    /// The nodes that claim to lead, oldest term first.
    fn leaders(&self) -> Vec<(Option<u64>, Member)> {
        let claims = self.statuses.iter().filter(|(_, status)| status.leads);
        let mut leaders: Vec<_> = claims.map(|(node, status)| (status.term, *node)).collect();
        leaders.sort_unstable();
        leaders
    }

    /// Reads at a node and checks the result. A lease read needs no messages, so it needs no time either.
    pub(super) fn read_once(&mut self, node: Member, within: Duration) -> Result<(), End> {
        if self.reads
            && let Some(list) = answered(self.live()?.read(node, within))?
        {
            self.history.read(node, &list)?;
        }
        Ok(())
    }
}
