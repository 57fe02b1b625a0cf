//! Turns a script's attempts into its verdict.

use std::fmt;
use std::sync::{Arc, Mutex};

use super::attempt::Progress;
use super::{Body, End, Stage};
use crate::workload::{Reason, Requirement};

/// A violation takes this many wrong responses at one step, or at any steps, or this many waits in vain.
const WRONG_AT_ONE_STEP: usize = 3;
const WRONG_AT_ANY_STEP: usize = 5;
const WAITS_IN_VAIN: usize = 2;
pub(in crate::workload) const ATTEMPTS_MAX: usize = 6;

pub(super) const TOO_SLOW: &str = "the servers responded too slowly";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    LeftOut(Reason),
    /// It is left out, unless other scripts need another attempt. Fewer run in that one, so it may then be in time.
    TooSlow,
    /// It needs another attempt.
    Undecided,
    Failed {
        failure: ScriptFailure,
        stalls: bool,
    },
}

/// How an attempt ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::workload) struct ScriptFailure {
    pub(in crate::workload) script: String,
    attempt: usize,
    stage: Stage,
    /// The step, and what was found there.
    found: String,
}

impl ScriptFailure {
    pub(in crate::workload) fn is_like(&self, other: &Self) -> bool {
        self.stage.words() == other.stage.words() && self.found == other.found
    }
}

impl fmt::Display for ScriptFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { script, attempt, stage, found } = self;
        write!(f, "in attempt {attempt} of the script {script}{}, {found}", stage.words())
    }
}

/// A script that has not passed yet.
pub(super) struct Pending<S> {
    pub(super) name: String,
    pub(super) requirement: Requirement,
    pub(super) body: Body<S>,
    pub(super) progress: Arc<Mutex<Progress>>,
    /// The step of each wrong response so far.
    pub(super) wrong: Vec<String>,
    /// Likewise for the connections that a server closed.
    disconnections: Vec<String>,
    pub(super) waits_in_vain: usize,
    /// The latest stage in which an attempt failed.
    failed_in: Stage,
    /// How its last attempt failed.
    pub(super) last: Option<String>,
    /// Why the attempts since then were left out.
    pub(super) lack: Option<Reason>,
    /// See [`Attempt::suspect`](super::Attempt::suspect).
    pub(super) suspects: Vec<String>,
}

pub(super) fn new<S>(&(name, requirement, body): &(&str, Requirement, Body<S>)) -> Pending<S> {
    Pending {
        name: name.replace('_', "-"),
        requirement,
        body,
        progress: Arc::default(),
        wrong: Vec::new(),
        disconnections: Vec::new(),
        waits_in_vain: 0,
        failed_in: Stage::default(),
        last: None,
        lack: None,
        suspects: Vec::new(),
    }
}

impl<S> Pending<S> {
    pub(super) fn count(&mut self, attempt: usize, progress: Progress) -> Verdict {
        let stage = progress.stage;
        let found = match progress.end {
            Some(Ok(())) => return Verdict::Passed,
            Some(Err(End::Unsupported(why))) => return self.leave_out(stage, why.into()),
            Some(Err(End::NotDrawn(what))) => {
                return self.leave_out(stage, Reason::Needs(format!("a cluster with {what}")));
            }
            Some(Err(End::TooSlow)) => {
                return match self.leave_out(stage, TOO_SLOW.into()) {
                    Verdict::LeftOut(_) => Verdict::TooSlow,
                    verdict => verdict,
                };
            }
            Some(Err(End::Wrong { step, found })) => {
                let steps =
                    if progress.was_disconnected { &mut self.disconnections } else { &mut self.wrong };
                steps.extend((!progress.is_disturbed).then(|| step.clone()));
                format!("{step}: {found}")
            }
            Some(Err(End::Stalled)) | None => {
                self.waits_in_vain += 1;
                format!("waited in vain for {}", progress.waits_for)
            }
        };
        let failure = ScriptFailure { script: self.name.clone(), attempt, stage, found };
        let stalls = self.waits_in_vain == WAITS_IN_VAIN;
        let repeats =
            stalls || is_violation(&self.wrong) || repeats_of_last(&self.disconnections) == ATTEMPTS_MAX;
        if progress.is_conclusive || repeats {
            return Verdict::Failed { failure, stalls };
        }
        (self.last, self.lack, self.failed_in) = (Some(failure.to_string()), None, self.failed_in.max(stage));
        self.suspects.extend(progress.suspects);
        Verdict::Undecided
    }

    /// A failure that counts is cleared only if this attempt has come through its stage.
    fn leave_out(&mut self, reached: Stage, reason: Reason) -> Verdict {
        if self.wrong.is_empty() && self.waits_in_vain == 0 || reached > self.failed_in {
            return Verdict::LeftOut(reason);
        }
        self.lack = Some(reason);
        Verdict::Undecided
    }

    /// Why it has no verdict after its last attempt.
    pub(super) fn doubt(self) -> String {
        let last = self.last.unwrap_or_default();
        match self.lack {
            Some(reason) => format!("a script failed, and could not be tried again ({reason}): {last}"),
            None => format!("a script never ran undisturbed: {last}"),
        }
    }
}

/// Whether wrong responses at these steps, of which the last is new, are too many for chance.
pub(in crate::workload) fn is_violation(wrong: &[String]) -> bool {
    repeats_of_last(wrong) == WRONG_AT_ONE_STEP || wrong.len() == WRONG_AT_ANY_STEP
}

fn repeats_of_last(steps: &[String]) -> usize {
    steps.iter().filter(|step| Some(*step) == steps.last()).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::scripts::{Step, same};

    fn after(is_disturbed: bool, ends: Vec<Step>) -> (Verdict, String) {
        let mut script = new::<()>(&("a_b", ("clause", ""), |()| Box::pin(async { Ok(()) })));
        let mut verdict = Verdict::Undecided;
        for (attempt, end) in (1..).zip(ends) {
            assert_eq!(verdict, Verdict::Undecided);
            let mut progress = Progress::default();
            (progress.end, progress.is_disturbed) = (Some(end), is_disturbed);
            verdict = script.count(attempt, progress);
        }
        (verdict, script.doubt())
    }

    fn wrong() -> Step {
        same("the offset", 1, 2)
    }

    fn left_out() -> Step {
        Err(End::Unsupported("no proxy".to_owned()))
    }

    #[test]
    fn failure_outlasts_attempts_that_are_left_out() {
        let doubt = "a script failed, and could not be tried again (no proxy): in attempt 1 of the script a-b, the offset: 1 instead of 2";
        assert_eq!(after(false, vec![wrong(), left_out()]), (Verdict::Undecided, doubt.to_owned()));
        assert_eq!(after(false, vec![Err(End::Stalled), Err(End::NotDrawn("kills"))]).0, Verdict::Undecided);
        assert_eq!(after(false, vec![wrong(), left_out(), Ok(())]).0, Verdict::Passed);
        assert!(matches!(
            after(false, vec![wrong(), left_out(), wrong(), wrong()]).0,
            Verdict::Failed { .. }
        ));
    }

    #[test]
    fn attempt_that_is_left_out_in_a_later_stage_clears_a_failure() {
        let left_out_after = |failed_in| {
            let mut script = new::<()>(&("a", ("clause", ""), |()| Box::pin(async { Ok(()) })));
            [(failed_in, wrong()), (Stage::NodeLost, left_out())].map(|(stage, end)| {
                let mut progress = Progress::default();
                (progress.stage, progress.end) = (stage, Some(end));
                script.count(1, progress)
            })
        };
        assert_eq!(left_out_after(Stage::Healthy)[1], Verdict::LeftOut("no proxy".into()));
        assert_eq!(left_out_after(Stage::NodeLost)[1], Verdict::Undecided);
        assert_eq!(left_out_after(Stage::Restarted)[1], Verdict::Undecided);
    }

    #[test]
    fn slow_attempt_clears_no_failure() {
        assert_eq!(after(false, vec![Err(End::TooSlow)]).0, Verdict::TooSlow);
        let (verdict, doubt) = after(false, vec![wrong(), Err(End::TooSlow)]);
        assert_eq!(verdict, Verdict::Undecided);
        assert!(doubt.contains(TOO_SLOW), "{doubt}");
    }

    #[test]
    fn script_without_a_failure_that_counts_is_left_out() {
        assert_eq!(after(false, vec![left_out()]).0, Verdict::LeftOut("no proxy".into()));
        assert_eq!(after(true, vec![wrong(), left_out()]).0, Verdict::LeftOut("no proxy".into()));
    }
}
