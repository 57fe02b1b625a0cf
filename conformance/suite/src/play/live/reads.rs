//! Reads that may block for a long time. They are used only in simulated time, where waiting is free.

use super::{CALL, LOOK, Player};
use crate::play::End;
use crate::play::invariant::Broken;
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
        let tries = self.ground.within.as_secs().max(1);
        let mut found = "every node refusing reads".to_owned();
        for _ in 0..tries {
            let mut outcomes = Vec::new();
            for node in self.ground.members.clone() {
                outcomes.push((node, self.read_at(node, tries)?));
            }
            if let Some((node, Err(fault))) =
                outcomes.iter().find(|one| matches!(one.1, Err(Fault::InDoubt(_))))
            {
                found = format!("no response to a read at {node} ({fault})");
                break;
            }
            if outcomes.iter().any(|(_, outcome)| outcome.is_ok()) {
                return Ok(());
            }
            self.pass(CALL)?;
        }
        let expected = format!("a read to succeed within {tries} s once the faults have ended");
        Err(Broken { invariant: "live/read/2", found, expected }.into())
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
