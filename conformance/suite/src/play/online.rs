//! Plays runs in which each step is chosen from the current state and only invariants are checked.
//!
//! A scenario made for one system, at random or from a model's counterexample, may be impossible on another
//! system or on one without the flaw. For example, the message is not in flight or the node is not the
//! leader. Such steps are skipped and recorded ([`Act::PassedOver`]). The other steps use the same code as
//! any other run, and everything is checked after each act.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{Act, End, Failure, Played, Player, Verdict, caught, open, verdict, verdict_in};
use crate::scenario::{Line, Member, MessageSelector, Role, Scenario, Step, VoterStep};
use crate::targets::{Builder, Fault, NodeView};

/// The state between two steps.
#[derive(Debug, Clone, Default)]
pub struct Situation {
    /// All nodes.
    pub members: Vec<Member>,
    /// Nodes that are down.
    pub down: BTreeSet<Member>,
    /// Nodes that are paused (clusters only).
    pub paused: BTreeSet<Member>,
    /// Links that are cut, as (from, to).
    pub cut: BTreeSet<(Member, Member)>,
    /// Messages in flight on working links, without duplicates, oldest first.
    pub under_way: Vec<MessageSelector>,
    /// The view of each quorum node, or `None` if it is down.
    pub views: BTreeMap<Member, Option<NodeView>>,
}

impl Situation {
    /// Nodes that are up and not paused.
    pub fn up(&self) -> Vec<Member> {
        let runs = |node: &&Member| !self.down.contains(node) && !self.paused.contains(node);
        self.members.iter().filter(runs).copied().collect()
    }

    /// Nodes that are leaders.
    pub fn leaders(&self) -> Vec<Member> {
        let leads = |view: &Option<NodeView>| view.as_ref().is_some_and(|view| view.role == Role::Leader);
        self.views.iter().filter(|(_, view)| leads(view)).map(|(node, _)| *node).collect()
    }
}

/// The result of an online run, whose steps were chosen while it was played.
#[derive(Debug, Clone)]
pub struct OnlineRun {
    /// What happened, and how it ended.
    pub played: Played,
    /// The steps as they were actually taken. They form a plain scenario in which no step needs skipping.
    pub taken: Vec<Step>,
}

impl OnlineRun {
    /// A run that ended before its first step.
    pub(crate) fn unplayed(verdict: Verdict) -> Self {
        Self { played: Played::new(verdict, Vec::new()), taken: Vec::new() }
    }
    /// The result for a written scenario, which does not pass if none of its steps could be taken.
    pub(super) fn judged(mut self) -> Played {
        if self.played.verdict == Verdict::Pass && self.taken.is_empty() {
            let because = "not one of the steps could be taken here".to_owned();
            self.played.verdict = Verdict::Inconclusive { because };
        }
        self.played
    }
}

/// Plays the steps from `next` until it returns `None` or an invariant is violated. Only the scenario's head
/// is used.
pub fn play_online(
    head: &Scenario,
    builder: &mut dyn Builder,
    seed: u64,
    next: &mut dyn FnMut(&Situation) -> Option<Step>,
) -> OnlineRun {
    match open(head, builder, seed) {
        Err(verdict) => OnlineRun::unplayed(verdict),
        Ok(system) if head.is_of_cluster() => super::cluster::play_online(system, head, next),
        Ok(system) => Player::new(system, head, builder).play_online(next),
    }
}

/// The label used in place of a step when a final check fails.
pub(super) const AT_THE_END: &str = "the checks at the end";

pub(super) fn at_the_end(end: End) -> Verdict {
    verdict_in(AT_THE_END, end)
}

/// Whether a step consists of multiple acts.
fn is_of_many(step: &Step) -> bool {
    matches!(
        step,
        Step::Bring(_)
            | Step::Campaign { .. }
            | Step::Exchange { .. }
            | Step::Replicate { .. }
            | Step::Settle
    )
}

/// The outcome of trying a step.
pub(super) enum StepOutcome {
    /// It was taken, in this form.
    As(Step),
    /// It was skipped.
    Not(String),
}

impl Player {
    /// Plays the steps of a scenario that is checked only by invariants.
    pub(super) fn play_what_can_be(self, steps: &[Line]) -> Played {
        let mut lines = steps.iter();
        let mut online_run = self.play_online(&mut |_| lines.next().map(|line| line.step.clone()));
        // Point the failure at its source line.
        if let Verdict::Fail(Failure { line, .. }) = &mut online_run.played.verdict {
            let place = online_run.played.scenes.len().saturating_sub(1);
            *line = steps.get(place).map_or(0, |at| at.line);
        }
        online_run.judged()
    }

    fn play_online(mut self, next: &mut dyn FnMut(&Situation) -> Option<Step>) -> OnlineRun {
        let mut taken = Vec::new();
        let verdict = loop {
            let situation = match self.situation() {
                Ok(situation) => situation,
                Err(fault) => break verdict(&Line { line: 0, step: Step::Settle }, fault.into()),
            };
            let Some(step) = next(&situation) else {
                let verdict = match self.finish() {
                    Ok(None) => break Verdict::Pass,
                    Ok(Some(why)) => {
                        self.acts.push(Act::PassedOver(why));
                        Verdict::Pass
                    }
                    Err(end) => at_the_end(end),
                };
                self.record_last_scene();
                break verdict;
            };
            match self.in_scene(&step, |player| player.take_or_skip(&step)) {
                Ok(StepOutcome::As(as_it_went)) => taken.push(as_it_went),
                // A multi-act step has effects even if it did not reach its goal.
                Ok(StepOutcome::Not(_)) if is_of_many(&step) => taken.push(step),
                Ok(StepOutcome::Not(_)) => {}
                Err(end) => {
                    taken.push(step.clone());
                    break verdict(&Line { line: 0, step }, end);
                }
            }
        };
        OnlineRun { played: self.played(verdict), taken }
    }

    /// Returns the current situation, without dropping or delivering any message.
    fn situation(&mut self) -> Result<Situation, Fault> {
        let mut under_way: Vec<MessageSelector> = Vec::new();
        if self.system.messages().is_some() {
            for envelope in self.pending()?.iter() {
                let selector = super::steps::selector_of(envelope);
                if self.arrives(envelope) && !under_way.contains(&selector) {
                    under_way.push(selector);
                }
            }
        }
        Ok(Situation {
            members: self.members.clone(),
            down: self.down.clone(),
            paused: BTreeSet::new(),
            cut: self.cut.clone(),
            under_way,
            views: Rc::unwrap_or_clone(self.views()?),
        })
    }

    /// Runs the final checks. If the target does not support one, returns the reason.
    pub(super) fn finish(&mut self) -> Result<Option<String>, End> {
        let unsupported = |checked| match checked {
            Ok(()) => Ok(None),
            Err(End::Fault(Fault::Unsupported(why))) => Ok(Some(why)),
            Err(end) => Err(end),
        };
        let audit = unsupported(caught(|| self.audit())?)?;
        let recovery = if self.recovers { unsupported(caught(|| self.recover())?)? } else { None };
        Ok(audit.or(recovery))
    }

    /// Like `take_and_look`, and records why a step was skipped.
    pub(super) fn take_or_skip(&mut self, step: &Step) -> Result<StepOutcome, End> {
        let went = self.take_and_look(step)?;
        if let StepOutcome::Not(because) = &went {
            self.acts.push(Act::PassedOver(because.clone()));
        }
        Ok(went)
    }

    pub(super) fn take_and_look(&mut self, step: &Step) -> Result<StepOutcome, End> {
        let went = self.take(step);
        let went = self.look_after(went)?;
        self.audit_if_suspect()?;
        self.system.self_check()?;
        Ok(went)
    }

    /// Takes a step, if possible.
    fn take(&mut self, step: &Step) -> Result<StepOutcome, End> {
        let must_be_up = match step {
            Step::Start { .. } | Step::Wipe { .. } | Step::Cut { .. } | Step::Isolate { .. } => Vec::new(),
            Step::Heal { .. } | Step::Hold(_) | Step::Copy(_) | Step::Expect(_) => Vec::new(),
            Step::Voters(step) => Vec::from_iter(step.at()),
            other => other.members(),
        };
        if let Some(down) = must_be_up.into_iter().find(|node| self.down.contains(node)) {
            return Ok(StepOutcome::Not(format!("{down} is down")));
        }
        let end = match self.perform(step) {
            Ok(()) => return Ok(StepOutcome::As(step.clone())),
            Err(end) => end,
        };
        match (end, step) {
            // Its timer fired once and everything was delivered, which is exactly what a winning campaign
            // does.
            (End::Wrong { .. }, Step::Campaign { node, loses: true }) => {
                Ok(StepOutcome::As(Step::Campaign { node: *node, loses: false }))
            }
            (end @ End::Wrong { .. }, Step::Expect(_) | Step::Voters(VoterStep::Expect { .. })) => Err(end),
            (end, _) => end.reason_to_skip().map(StepOutcome::Not),
        }
    }
}
