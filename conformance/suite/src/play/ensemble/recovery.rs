//! The final phase of a run with `judge: invariants`. All faults stop, and the service must make progress and
//! have kept its guarantees.

use super::expect::Polled;
use super::schedule::{Schedule, remove_one};
use super::{Outcome, REQUEST};
use crate::checks::Observation;
use crate::checks::zab::liveness::NewWrite;
use crate::checks::zab::safety::TreeRead;
use crate::play::environment::{HasEnvironment, LOOK};
use crate::play::held_messages::HoldsMessages;
use crate::play::invariant::Broken;
use crate::play::{Act, End};
use crate::scenario::{Change, Changes, Client, ClientAction, ExpectedOutcome, Step};

/// The client that makes the final write.
const LAST: Client = Client(99);
/// Simulated time is cheap, and a correct server may wait a minute before resending a notification
/// (`zab/vote/10`).
const SIMULATED_FACTOR: u32 = 3;

impl Schedule {
    pub(super) fn recover(&mut self) -> Result<(), End> {
        self.player.epochs.thaw();
        self.player.repair()?;
        for client in std::mem::take(&mut self.isolated) {
            self.player.lines()?.heal(client)?;
        }
        if self.player.environment.system.servers().is_some() {
            let mut attempts = 0;
            self.eventually(|schedule| schedule.commits(&mut attempts))?;
            self.eventually(|Self { player, .. }| match player.compare_trees() {
                Err(End::NotYet { found, .. }) => Ok(TreeRead { error: Some(&found) }.check()),
                agreed => Ok(agreed?.and_then(|tree| player.oracle.allows(&tree))),
            })?;
        }
        // Each candidate must get to lead in turn, since that is the only way a lost watch shows up.
        while !self.player.candidates.is_empty() {
            self.eventually(Self::hands_over)?;
        }
        Ok(())
    }

    /// Keeps delivering held messages until `look` succeeds or times out.
    fn eventually(&mut self, mut look: impl FnMut(&mut Self) -> Polled) -> Result<(), End> {
        let within =
            self.player.environment.within * if self.player.is_simulated { SIMULATED_FACTOR } else { 1 };
        let (until, mut pause) = (self.player.environment.now()? + within, self.pace().1);
        loop {
            for selector in self.try_held()? {
                if self.player.letters()?.held(&selector)? > 0 {
                    self.player.letters()?.deliver(&selector)?;
                    remove_one(&mut self.selectors, &selector);
                }
            }
            for message in &self.letters {
                if self.player.lines()?.is_held(*message)? {
                    self.player.lines()?.deliver(*message)?;
                }
            }
            let Err(broken) = look(self)? else { return Ok(()) };
            if self.player.environment.now()? >= until {
                let expected = format!("{}, within {} s", broken.expected, within.as_secs());
                return Err(Broken { expected, ..broken }.into());
            }
            self.player.environment.clock()?.pass(pause)?;
            pause = (pause * 2).min(LOOK * 10);
        }
    }

    /// Checks that all servers are serving and that a new write is acknowledged.
    fn commits(&mut self, attempts: &mut u32) -> Polled {
        if let Err(broken) = self.player.find_leader()? {
            return Ok(Err(broken));
        }
        *attempts += 1;
        let (path, value) = (format!("/recovered-{attempts}"), String::new());
        let changes = vec![Change::Create { path, value, ephemeral: false, sequential: false }];
        let write = Changes { client: LAST, changes, fate: ExpectedOutcome::Anyhow };
        self.player.perform(&Step::Client(ClientAction::Change(write)))?;
        self.player.write_timeout =
            self.player.write_timeout.map(|write_timeout| REQUEST.min(write_timeout * 2));
        let Some(Act::Changed(changed)) = self.player.environment.acts.last() else { return Ok(Ok(())) };
        let zxid = if let Outcome::Acknowledged { zxid } = changed.outcome { Some(zxid) } else { None };
        Ok(NewWrite { zxid, outcome: &changed.outcome, message: &changed.told }.check())
    }

    /// Checks that one candidate leads, and stops it.
    fn hands_over(&mut self) -> Polled {
        if let Err(broken) = self.player.one_leads()? {
            return Ok(Err(broken));
        }
        for (client, status) in self.player.view()?.candidates {
            if status.leads.is_some() {
                self.player.candidates.remove(&client);
                self.player.sessions()?.close(client)?;
            }
        }
        Ok(Ok(()))
    }
}
