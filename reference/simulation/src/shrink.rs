//! Shrinks a failing scenario.
//!
//! The run is first recorded as a script, so that parts of it can be removed. The shrinker removes whole
//! kinds of fault, then halves, quarters and so on of the rest, down to single events. It keeps a smaller
//! scenario if that still violates the same invariant. The remaining events are then moved closer together in
//! time. Each attempt is a full run, and the number of attempts is limited.

use std::collections::BTreeSet;

use crate::Invariant;
use crate::report::Outcome;
use crate::run::run;
use crate::scenario::{Scenario, Script, ScriptAction};

/// The smallest failure found.
#[derive(Debug, Clone)]
pub struct Shrunk {
    /// The outcome of the shrunk scenario.
    pub outcome: Outcome,
    /// The number of runs used.
    pub tries: u32,
}

impl Shrunk {
    /// The scenario, with every event in its script.
    pub fn written(&self) -> Scenario {
        self.outcome.scenario.with_script(self.outcome.script.clone())
    }
}

struct Shrinking {
    best: Outcome,
    invariant: Invariant,
    tries: u32,
    tries_max: u32,
}

/// Shrinks a failed outcome in at most `tries_max` runs. Returns `None` if the outcome is not a failure.
pub fn shrink(outcome: &Outcome, tries_max: u32) -> Option<Shrunk> {
    let invariant = outcome.violation.as_ref()?.invariant;
    let mut shrinking = Shrinking { best: outcome.clone(), invariant, tries: 0, tries_max };
    if !shrinking.attempt(|_| {}) {
        // The failure does not reproduce. That is a bug in the simulator, so report the original.
        return Some(Shrunk { outcome: outcome.clone(), tries: shrinking.tries });
    }
    loop {
        let before = shrinking.size();
        shrinking.kinds();
        shrinking.divide(|script| &mut script.mischief);
        shrinking.divide(|script| &mut script.happenings);
        shrinking.closer();
        if shrinking.size() >= before || shrinking.tries >= tries_max {
            break;
        }
    }
    Some(Shrunk { outcome: shrinking.best, tries: shrinking.tries })
}

impl Shrinking {
    fn size(&self) -> (usize, u64) {
        (self.best.script.happenings.len() + self.best.script.mischief.len(), self.best.place.step)
    }

    /// Runs the best scenario with a change to its script, and keeps it if it violates the same invariant.
    fn attempt(&mut self, change: impl FnOnce(&mut Script)) -> bool {
        if self.tries >= self.tries_max {
            return false;
        }
        self.tries += 1;
        let mut script = self.best.script.clone();
        change(&mut script);
        let Ok(outcome) = run(&self.best.scenario.with_script(script), false) else { return false };
        let same = outcome.violation.as_ref().is_some_and(|found| found.invariant == self.invariant);
        if same {
            self.best = outcome;
        }
        same
    }

    /// Removes whole kinds of event.
    fn kinds(&mut self) {
        let kinds: BTreeSet<String> = self.best.script.happenings.iter().map(|it| kind(&it.what)).collect();
        self.attempt(|script| script.mischief.clear());
        for left_out in kinds {
            self.attempt(|script| script.happenings.retain(|it| kind(&it.what) != left_out));
        }
    }

    /// Removes ever shorter ranges from one of the script's lists.
    fn divide<T>(&mut self, list: fn(&mut Script) -> &mut Vec<T>) {
        let mut run = list(&mut self.best.script).len();
        while run > 0 && self.tries < self.tries_max {
            let mut to = list(&mut self.best.script).len();
            while to > 0 && self.tries < self.tries_max {
                let from = to.saturating_sub(run);
                self.attempt(|script| drop(list(script).drain(from..to)));
                to = from;
            }
            run /= 2;
        }
    }

    /// Moves the events closer together in time.
    fn closer(&mut self) {
        for (numerator, denominator) in [(1, 2), (3, 4), (9, 10)] {
            let before = self.best.clone();
            if self.retime(|at_us| at_us * numerator / denominator)
                && self.best.place.step > before.place.step
            {
                self.best = before;
            }
        }
        if let Some(first) = self.best.script.happenings.first().map(|entry| entry.at_us) {
            self.retime(|at_us| at_us - first);
        }
    }

    fn retime(&mut self, time: impl Fn(u64) -> u64) -> bool {
        self.attempt(|script| script.happenings.iter_mut().for_each(|it| it.at_us = time(it.at_us)))
    }
}

/// The kind of an event.
fn kind(what: &ScriptAction) -> String {
    match what {
        ScriptAction::Fault(fault) => fault.kind().name().to_owned(),
        ScriptAction::Operation { client, wants } => {
            let text = format!("{wants:?}");
            let name = text.split([' ', '{']).next().unwrap_or_default();
            format!("client {client} {name}")
        }
    }
}
