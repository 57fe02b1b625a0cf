//! A quorum that a search drives step by step. It is checked like any other run, but records no scenes.

use std::rc::Rc;

use super::judge::{StepJudge, Transition};
use super::online::at_the_end;
use super::steps::selector_of;
use super::{Player, Verdict, caught, open, verdict_in};
use crate::scenario::{Member, MessageSelector, Role, Scenario, Step};
use crate::targets::design::Quirk;
use crate::targets::{Builder, Envelope};

/// One run.
pub(crate) struct Session {
    player: Player,
    pending: Rc<[Envelope]>,
}

/// A message that can be delivered.
pub(crate) struct InFlight {
    pub(crate) id: u64,
    pub(crate) selector: MessageSelector,
    pub(crate) held: bool,
}

impl Session {
    pub(crate) fn open(head: &Scenario, builder: &mut dyn Builder, seed: u64) -> Result<Self, Verdict> {
        let mut player = Player::new(open(head, builder, seed)?, head, builder);
        player.records = false;
        let mut session = Self { player, pending: Rc::default() };
        session.take(&Step::Heal { node: None })?;
        Ok(session)
    }

    /// Takes or skips a step. An error ends the run.
    pub(crate) fn take(&mut self, step: &Step) -> Result<(), Verdict> {
        let player = &mut self.player;
        player.acts.clear();
        let taken = caught(|| player.take_and_look(step).and_then(|_| Ok(player.pending()?)));
        self.pending = taken.flatten().map_err(|end| verdict_in(&step.to_string(), end))?;
        Ok(())
    }

    /// Runs the final checks. If the target does not support one, returns the reason.
    pub(crate) fn finish(&mut self) -> Result<Option<String>, Verdict> {
        self.player.finish().map_err(at_the_end)
    }

    /// Whether a node led at the last look, even if that look found a violation.
    pub(crate) fn was_seen_leading(&self, node: Member) -> bool {
        let views = self.player.cache.views.as_ref().unwrap_or(&self.player.checked);
        matches!(views.get(&node), Some(Some(view)) if view.role == Role::Leader)
    }

    pub(crate) fn judge(&self) -> &StepJudge {
        &self.player.judge
    }

    /// Takes the nodes' transitions since the last call.
    pub(crate) fn transitions(&mut self) -> Vec<Transition> {
        std::mem::take(&mut self.player.judge.transitions)
    }

    /// Whether voters reject candidates while they have a leader.
    pub(crate) fn is_sticky(&self) -> bool {
        self.player.design.has(Quirk::Sticky)
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.player.members
    }

    pub(crate) fn is_down(&self, node: Member) -> bool {
        self.player.down.contains(&node)
    }

    pub(crate) fn has_cuts(&self) -> bool {
        !self.player.cut.is_empty()
    }

    /// Returns the deliverable messages, oldest first.
    pub(crate) fn in_flight(&self) -> Vec<InFlight> {
        let mut all = Vec::with_capacity(self.pending.len());
        for envelope in self.pending.iter() {
            if self.player.arrives(envelope) {
                let (id, selector) = (envelope.id, selector_of(envelope));
                all.push(InFlight { id, selector, held: self.player.held.contains(&id) });
            }
        }
        all
    }
}
