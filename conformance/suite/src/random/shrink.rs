//! Shrinks a failing schedule.

use proptest::strategy::ValueTree;

use super::{Drawn, OnlineRun, Scenario, Shared, run_online};
use crate::play::Verdict;
use crate::scenario::{Member, Step};
use crate::targets::Builder;

/// Plays progressively shorter schedules.
pub(super) struct Shrinker<'a> {
    pub(super) run: &'a Shared<'a>,
    pub(super) builder: Box<dyn Builder>,
    /// The number of runs left.
    pub(super) left: u32,
    /// The invariant that the schedule violates, if any. It identifies the failure.
    pub(super) clause: Option<String>,
}

impl Shrinker<'_> {
    /// Whether a run has the same failure. A new failure must not shrink into a known one.
    fn fails_alike(&self, online_run: &OnlineRun) -> bool {
        let failure = self.run.known.new_failure(&online_run.played.verdict);
        failure.is_some_and(|failure| failure.invariant == self.clause)
    }

    /// Returns the shrunk head and steps.
    pub(super) fn shrink(
        &mut self,
        head: Scenario,
        mut tree: Box<dyn ValueTree<Value = Drawn>>,
        mut best: Vec<Step>,
    ) -> Result<(Scenario, Vec<Step>), String> {
        // Shrink the draws first, using at most half the runs, since it is the steps that get printed.
        let reserve = self.left / 2;
        let mut may_go_on = tree.simplify();
        while may_go_on && self.left > reserve {
            let drawn = tree.current();
            let online_run = self.play(|builder, seed| drawn.play(&head, builder, seed))?;
            may_go_on = match online_run {
                Some(online_run) if self.fails_alike(&online_run) => {
                    best = online_run.taken;
                    tree.simplify()
                }
                Some(_) => tree.complicate(),
                None => false,
            };
        }
        self.shorten(head, best)
    }

    /// Removes steps from a plain scenario, first in large chunks and then one by one, until none can be
    /// removed.
    fn shorten(&mut self, mut head: Scenario, mut best: Vec<Step>) -> Result<(Scenario, Vec<Step>), String> {
        let mut size = best.len().div_ceil(2).max(1);
        loop {
            let mut shorter = false;
            let mut at = 0;
            while at < best.len() {
                let mut fewer = best.clone();
                fewer.drain(at..(at + size).min(best.len()));
                match self.fails(&head, &fewer)? {
                    Some(taken) if taken.len() < best.len() => {
                        best = taken;
                        shorter = true;
                    }
                    _ => at += size,
                }
            }
            if size > 1 {
                size /= 2;
            } else if !shorter {
                break;
            }
        }
        // Reduce to three voters if the others are unused.
        let uses = |node: Member| best.iter().any(|step| step.members().contains(&node));
        if head.quorum.len() > 3 && !head.quorum[3..].iter().any(|node| uses(*node)) {
            let mut fewer = head.clone();
            fewer.quorum.truncate(3);
            if let Some(taken) = self.fails(&fewer, &best)? {
                (head, best) = (fewer, taken);
            }
        }
        Ok((head, best))
    }

    /// Returns the steps as taken, if they still fail for the same cause.
    fn fails(&mut self, head: &Scenario, steps: &[Step]) -> Result<Option<Vec<Step>>, String> {
        let mut steps = steps.iter().cloned();
        let online_run = self.play(|builder, seed| run_online(head, builder, seed, &mut |_| steps.next()))?;
        Ok(online_run.filter(|online_run| self.fails_alike(online_run)).map(|online_run| online_run.taken))
    }

    /// Plays one run, if any are left.
    fn play(
        &mut self,
        how: impl FnOnce(&mut dyn Builder, u64) -> OnlineRun,
    ) -> Result<Option<OnlineRun>, String> {
        if self.left == 0 || !(self.run.goes_on)() {
            return Ok(None);
        }
        self.left -= 1;
        let online_run = how(self.builder.as_mut(), self.run.plan.seed);
        if matches!(online_run.played.verdict, Verdict::Inconclusive { .. }) {
            // Do not reuse a builder that broke.
            self.builder = self.run.target.builder()?;
        }
        Ok(Some(online_run))
    }
}
