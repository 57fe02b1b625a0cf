//! Implements ensemble steps in terms of a target's individual acts.

use super::history::{Changed, Outcome};
use super::{Player, REQUEST};
use crate::play::environment::{HasEnvironment, LOOK, met};
use crate::play::held_messages::HoldsMessages;
use crate::play::steps::wrong;
use crate::play::{Act, End};
use crate::scenario::{
    Base, Changes, Client, ClientAction, ClientMessage, ExpectedOutcome, ForgedNotification, NodeRef, Step,
    Term,
};
use crate::targets::Fault;
use crate::targets::ensemble::{Notice, ZabView};

/// Builds a forged notification, with numbers relative to its receiver's.
pub(super) fn notice(notification: &ForgedNotification, own: &ZabView) -> Notice {
    let &ForgedNotification { from, to, state, leader, .. } = notification;
    let number = |term: &Option<Term>, current: u64| match term {
        None => current,
        Some(Term { base: Base::Current, plus }) => current.saturating_add_signed(*plus),
        Some(Term { plus, .. }) => u64::try_from(*plus).unwrap_or(0),
    };
    let round = number(&notification.round, own.round);
    let (epoch, zxid) = (number(&notification.epoch, own.current), number(&notification.zxid, own.logged));
    Notice { from, to, state, leader, round, epoch, zxid }
}

impl Player {
    /// Performs a step.
    pub(super) fn perform(&mut self, step: &Step) -> Result<(), End> {
        if let Step::Expect(expectation) = step {
            return self.expect(expectation);
        }
        self.candidates =
            self.statuses()?.into_iter().map(|(client, status)| (client, status.events)).collect();
        self.epochs.before(step);
        self.oracle.is_fault_free &= matches!(
            step,
            Step::Client(
                ClientAction::Connect { .. } | ClientAction::Change(_) | ClientAction::Expire { .. }
            ) | Step::Kill { node: NodeRef::Client(_) }
                | Step::Stop { node: NodeRef::Client(_) }
        );
        match step {
            Step::Kill { node: NodeRef::Client(client) } => {
                self.candidates.remove(client);
                self.sessions()?.kill(*client)?;
                self.oracle.leaves(*client, false);
                Ok(())
            }
            Step::Stop { node: NodeRef::Client(client) } => {
                self.candidates.remove(client);
                self.sessions()?.close(*client)?;
                self.oracle.leaves(*client, true);
                Ok(())
            }
            Step::Isolate { node: NodeRef::Client(client) } => Ok(self.lines()?.isolate(*client)?),
            Step::Heal { node: Some(NodeRef::Client(client)) } => Ok(self.lines()?.heal(*client)?),
            Step::ForgeNotification(notification) => self.spread(notification),
            Step::Client(action) => self.client(action),
            step if self.perform_on_environment(step)? || self.perform_on_messages(step)? => Ok(()),
            _ => Err(wrong("a step of others", "one of ensembles")),
        }
    }

    /// Sends a server a forged notification, with numbers relative to its own.
    fn spread(&mut self, notification: &ForgedNotification) -> Result<(), End> {
        let to = notification.to;
        self.environment.is_up(to)?;
        let silent = || wrong(format!("{to}, which does not respond"), "a server that takes messages");
        let own = self.servers()?.zab(to)?.ok_or_else(silent)?;
        Ok(self.servers()?.notify(&notice(notification, &own))?)
    }

    fn client(&mut self, action: &ClientAction) -> Result<(), End> {
        let within = self.environment.within;
        match action {
            ClientAction::Connect { client, to } => {
                let to = to.map(|to| self.resolve(to)).transpose()?;
                self.oracle.leaves(*client, false);
                Ok(self.sessions()?.connect(*client, to, within)?)
            }
            ClientAction::Offer { client } => self.offer(*client),
            ClientAction::Resign { client } => {
                self.candidates.remove(client);
                Ok(self.candidates()?.resign(*client, within)?)
            }
            ClientAction::Expire { client } => {
                if let Some(candidates) = self.environment.system.candidates() {
                    self.history.expires(*client, &candidates.beliefs()?);
                }
                let expired = self.sessions()?.expire(*client);
                // Under faults, the session may survive the attempt.
                self.oracle.is_fault_free &= expired.is_ok();
                if self.oracle.is_fault_free {
                    self.oracle.leaves(*client, true);
                }
                Ok(expired?)
            }
            ClientAction::Change(changes) => self.change(changes),
            ClientAction::Hold(message) => {
                self.environment.holds.add(message);
                Ok(self.lines()?.hold(*message)?)
            }
            ClientAction::Deliver(message) => {
                self.wait(|player| player.is_held(*message))?;
                self.environment.holds.remove(message);
                Ok(self.lines()?.deliver(*message)?)
            }
            ClientAction::Drop(message) => {
                self.wait(|player| player.is_held(*message))?;
                self.environment.holds.remove(message);
                Ok(self.lines()?.lose(*message)?)
            }
        }
    }

    pub(super) fn is_held(&mut self, message: ClientMessage) -> Result<(), End> {
        let expected = self.environment.holds.expected(message, "`hold`");
        met(self.lines()?.is_held(message)?, "nothing of the kind held back", expected)
    }

    /// Makes a client a candidate. Waits for its offer if a majority of servers could accept it and none of
    /// its messages are held.
    fn offer(&mut self, client: Client) -> Result<(), End> {
        self.candidates()?.offer(client)?;
        self.candidates.insert(client, 0);
        if 2 * self.environment.running().len() <= self.environment.members.len() {
            return Ok(());
        }
        self.wait(|player| {
            let offers = player.candidates()?.standing(client)?.offers || player.holds_any(client)?;
            met(offers, format!("{client} without an offer"), "its offer")
        })
    }

    fn holds_any(&mut self, client: Client) -> Result<bool, End> {
        let Some(lines) = self.environment.system.lines() else { return Ok(false) };
        for kind in crate::scenario::Call::ALL {
            if lines.is_held(ClientMessage { kind, client })? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    // ---- writes ----

    fn change(&mut self, changes: &Changes) -> Result<(), End> {
        let Changes { client, changes, fate: expected_outcome } = changes;
        let within = match expected_outcome {
            ExpectedOutcome::Acknowledged if self.write_timeout.is_none() => self.environment.within,
            ExpectedOutcome::Anyhow => self.write_timeout.unwrap_or(REQUEST),
            _ => REQUEST,
        };
        let (outcome, message) = match self.servers()?.change(*client, changes, within) {
            Ok(zxid) => (Outcome::Acknowledged { zxid }, String::new()),
            Err(Fault::Refused(why)) => (Outcome::Refused, why),
            Err(Fault::InDoubt(why)) => (Outcome::InDoubt, why),
            Err(fault) => return Err(fault.into()),
        };
        let changed = Changed { client: *client, changes: changes.clone(), outcome, told: message.clone() };
        let judged = self.history.changed(&changed).and_then(|()| self.oracle.changed(&changed));
        self.environment.acts.push(Act::Changed(changed));
        judged?;
        let is_as_said = match (expected_outcome, outcome) {
            (ExpectedOutcome::Anyhow, _)
            | (ExpectedOutcome::Acknowledged, Outcome::Acknowledged { .. })
            | (ExpectedOutcome::Fails, Outcome::Refused | Outcome::InDoubt)
            | (ExpectedOutcome::Refused(None), Outcome::Refused) => true,
            (ExpectedOutcome::Refused(Some(name)), Outcome::Refused) => message.starts_with(name.as_str()),
            _ => false,
        };
        if is_as_said {
            // Wait so that the next step sees what the service has sent by then. In a simulated schedule, the
            // next step should overlap it instead.
            let overlaps = self.is_simulated && self.write_timeout.is_some();
            return Ok(self.environment.clock()?.pass(LOOK / if overlaps { 100 } else { 10 })?);
        }
        let expected = match expected_outcome {
            ExpectedOutcome::Refused(Some(name)) => name,
            ExpectedOutcome::Refused(None) => "a refusal",
            ExpectedOutcome::Fails => "no acknowledgement",
            ExpectedOutcome::Acknowledged | ExpectedOutcome::Anyhow => "its acknowledgement",
        };
        let colon = if matches!(outcome, Outcome::InDoubt) && !message.is_empty() { ":" } else { "" };
        Err(wrong(format!("it {outcome}{colon} {message}").trim_end().to_owned(), expected))
    }
}
