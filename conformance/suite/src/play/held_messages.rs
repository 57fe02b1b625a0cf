//! Holding messages between brokers, or between the servers of an ensemble.
//!
//! Time keeps running in these systems, and so does everything that is not held. A step that delivers a
//! delayed message therefore first waits for it to be held.

use std::fmt::Display;
use std::time::Duration;

use super::environment::{HasEnvironment, LOOK, met};
use super::steps::wrong;
use super::{End, unsupported};
use crate::scenario::{MessageSelector, Step};
use crate::targets::cluster::HeldMessages;
use crate::targets::{Capability, Fault};

/// The messages that steps have asked to hold, and have not yet delivered or dropped.
#[derive(Debug, Default)]
pub(super) struct Holds(Vec<String>);

impl Holds {
    pub(super) fn add(&mut self, message: impl Display) {
        self.0.push(message.to_string());
    }

    pub(super) fn remove(&mut self, message: impl Display) {
        let message = message.to_string();
        if let Some(place) = self.0.iter().position(|it| *it == message) {
            self.0.remove(place);
        }
    }

    /// What a step that waits for this message expects. Unless one of these `steps` came before, the scenario is at fault.
    pub(super) fn expected(&self, message: impl Display, steps: &str) -> String {
        match self.0.contains(&message.to_string()) {
            true => format!("{message} to be sent"),
            false => format!("{message}; add a {steps} step before it is sent"),
        }
    }
}

/// A player on a system whose messages can be held.
pub(super) trait HoldsMessages: HasEnvironment {
    /// Performs a step on messages. Returns false for any other kind of step.
    fn perform_on_messages(&mut self, step: &Step) -> Result<bool, End> {
        match step {
            Step::Hold(selector) => self.letters()?.hold(selector)?,
            Step::Copy(selector) => self.letters()?.copy(selector)?,
            Step::Deliver(selector) => self.deliver(selector)?,
            Step::Drop(selector) => {
                self.expect_held(selector)?;
                self.letters()?.lose(selector)?;
            }
            _ => return Ok(false),
        }
        match step {
            Step::Hold(selector) | Step::Copy(selector) => self.environment().holds.add(selector),
            Step::Deliver(selector) | Step::Drop(selector) => self.environment().holds.remove(selector),
            _ => {}
        }
        Ok(true)
    }

    /// Waits until a matching message is held.
    fn expect_held(&mut self, selector: &MessageSelector) -> Result<(), End> {
        let expected = self.environment().holds.expected(selector, "`hold` or `copy`");
        self.wait(|player| {
            met(player.letters()?.held(selector)? > 0, "nothing of the kind held back", &expected)
        })
    }

    /// Checks that no matching message is held, now or for the given time.
    fn expect_not_held(&mut self, selector: &MessageSelector, for_seconds: Option<u32>) -> Result<(), End> {
        let until = self.environment().now()? + Duration::from_secs(for_seconds.unwrap_or(0).into());
        loop {
            let held = self.letters()?.held(selector)?;
            if held > 0 {
                let for_so_long =
                    for_seconds.map_or_else(String::new, |seconds| format!(", for {seconds} s"));
                return Err(wrong(format!("{selector} held back"), format!("none{for_so_long}")));
            }
            if self.environment().now()? >= until {
                return Ok(());
            }
            self.environment().clock()?.pass(LOOK)?;
        }
    }

    /// Delivers the oldest matching message.
    fn deliver(&mut self, selector: &MessageSelector) -> Result<(), End> {
        self.expect_held(selector)?;
        self.environment().is_up(selector.to)?;
        if self.environment().paused.contains(&selector.to) {
            return Err(wrong(format!("{} paused", selector.to), "a node that takes messages"));
        }
        match self.letters()?.deliver(selector) {
            Err(Fault::Refused(why)) => Err(wrong(why, "a running recipient")),
            other => Ok(other?),
        }
    }

    fn letters(&mut self) -> Result<&mut dyn HeldMessages, Fault> {
        self.environment().system.letters().ok_or_else(|| unsupported(Capability::LateMessages))
    }
}

impl<P: HasEnvironment> HoldsMessages for P {}
