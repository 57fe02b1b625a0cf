//! Probes of a cluster.

use super::Player;
use crate::play::environment::{HasEnvironment, not_yet, retried};
use crate::play::probe::{A_NUMBER, mismatch, probes, resolve};
use crate::play::steps::wrong;
use crate::play::{Act, End, ProbeExchange};
use crate::scenario::{Member, ProbeStep};

impl Player {
    /// Sends a probe. Retries only while there is no response, the node is not yet in the role being probed,
    /// or a value needed for the request is unavailable.
    pub(super) fn ask(&mut self, ask: &ProbeStep) -> Result<(), End> {
        let node = self.resolve(ask.node)?;
        self.environment.is_up(node)?;
        self.wait(|player| player.ask_once(node, ask))
    }

    pub(super) fn ask_once(&mut self, node: Member, ask: &ProbeStep) -> Result<(), End> {
        let (question, expected) =
            match resolve(self.environment.system.as_mut(), &self.environment.members, node, ask) {
                Err(End::Fault(fault)) => retried(Err(fault), "", A_NUMBER)?,
                resolved => resolved?,
            };
        let answer = probes(self.environment.system.as_mut())?.ask(node, &question);
        let exchange = ProbeExchange {
            node,
            question,
            answer: retried(answer, "no response, ", &expected.to_string())?,
        };
        self.environment.note_once(Act::Asked(exchange.clone()));
        if expected.is_met_by(&exchange.answer) {
            return Ok(());
        }
        let (found, expected) = mismatch(&exchange, &expected, ask);
        Err(if exchange.answer.passes() { not_yet(found, expected) } else { wrong(found, expected) })
    }
}
