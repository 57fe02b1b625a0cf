//! Reads that may block for a long time. They are used only in simulated time, where waiting is free.

use super::{CALL, LOOK, Player};
use crate::checks::Observation;
use crate::checks::live::progress::Reads;
use crate::play::End;
use crate::scenario::Member;
use crate::targets::Fault;

impl Player {
    /// Reads at one of `nodes` before anything new is committed. After a fault, the read hits a newly elected
    /// leader.
    pub(super) fn read_early(&mut self, nodes: &[Member]) -> Result<(), End> {
        if self.reads && self.is_simulated {
            let node = nodes[(self.now.as_millis() / LOOK.as_millis()) as usize % nodes.len()];
            self.read_at(node, 1)?.ok();
        }
        Ok(())
    }

    /// Without faults, every node must answer or refuse a read, and at least one must answer.
    pub(super) fn demand_reads(&mut self) -> Result<(), End> {
        if !(self.reads && self.is_simulated) {
            return Ok(());
        }
        let tries = self.environment.within.as_secs().max(1);
        let mut refused_seconds = 0;
        loop {
            let mut outcomes = Vec::new();
            for node in self.environment.members.clone() {
                outcomes.push((node, self.read_at(node, tries)?));
            }
            let all_refuse = outcomes.iter().all(|(_, outcome)| matches!(outcome, Err(Fault::Refused(_))));
            if all_refuse {
                self.pass(CALL)?;
                refused_seconds += CALL.as_secs();
            }
            Reads { outcomes: &outcomes, refused_seconds, within_seconds: tries }.check()?;
            if !all_refuse {
                return Ok(());
            }
        }
    }

    /// Retries a read up to `tries` times until the node answers or refuses. Returns the last attempt's
    /// outcome.
    fn read_at(&mut self, node: Member, mut tries: u64) -> Result<Result<(), Fault>, End> {
        loop {
            tries -= 1;
            match self.live()?.read(node, CALL) {
                Ok(list) => return Ok(Ok(self.history.read(node, &list)?)),
                Err(Fault::InDoubt(_)) if tries > 0 => self.pass(LOOK)?,
                Err(fault @ (Fault::InDoubt(_) | Fault::Refused(_))) => return Ok(Err(fault)),
                Err(fault) => return Err(fault.into()),
            }
        }
    }
}
