//! Turns a part of the run into a case in the report.

use std::time::Duration;

use super::domain::scenario;
use super::part::SEARCH_LIVE;
use super::runner::Runner;
use super::search::Tally;
use super::{Coverage, Part, Plan};
use crate::play::{self, Played};
use crate::results::{CaseReport, Verdict, story};
use crate::scenario::{Scenario, parse};
use crate::suite::{Known, Options, Target, play_caught};

/// Number of missed classes that a case names. The coverage file lists them all.
const MISSED_SHOWN: usize = 3;

/// A finished part.
pub(super) struct Done {
    pub(super) title: String,
    pub(super) tally: Tally,
    /// The failing schedule after shrinking.
    pub(super) shrunk: Option<Scenario>,
    pub(super) interrupted: bool,
}

pub(super) fn search_title(
    tally: &Tally,
    states: usize,
    replayed: usize,
    depths: Option<&[usize]>,
) -> String {
    let corpus = if replayed > 0 { format!(" ({replayed} from the corpus)") } else { String::new() };
    let depths = depths.unwrap_or_default();
    let depth = match (depths.iter().min(), depths.iter().max()) {
        (Some(least), Some(most)) if least < most => format!("exhaustive to depth {least}..{most}"),
        (_, Some(depth @ 1..)) => format!("exhaustive to depth {depth}"),
        _ => "no exhaustive search".to_owned(),
    };
    format!("{} schedules{corpus}, {} steps, {states} abstract states; {depth}", tally.played, tally.steps)
}

pub(super) fn add_coverage(case: &mut CaseReport, Coverage { reached, missed, .. }: &Coverage) {
    let all = reached.len() + missed.len();
    case.title += &format!("; {} of {all} transition classes reached", reached.len());
    if case.verdict == Verdict::Pass && !missed.is_empty() {
        let shown: Vec<&str> =
            missed.iter().step_by(missed.len().div_ceil(MISSED_SHOWN)).map(String::as_str).collect();
        let note = format!(
            "{} not reached (--coverage FILE lists them), such as: {}",
            missed.len(),
            shown.join("; ")
        );
        case.because = Some(case.because.take().map_or(note.clone(), |first| format!("{first}\n{note}")));
    }
}

/// Returns the report for a part that did not finish.
pub fn unfinished(target: &Target, plan: &Plan, options: &Options, part: &Part, because: &str) -> CaseReport {
    CaseReport::inconclusive(part.id, "not finished", because, repeat(target, plan, options, part))
}

/// Builds the command that repeats a part. A search starts from the generated tests of its kind, so its
/// command names those too.
fn repeat(target: &Target, plan: &Plan, options: &Options, part: &Part) -> String {
    let mut words = vec![format!("highwater conformance {}", target.flags(options.seed))];
    if part.is_workload() {
        words.extend(plan.workload.time.map(|time| format!("--workload-time {}s", time.as_secs().max(1))));
        words.extend(plan.workload.nodes.map(|nodes| format!("--nodes {nodes}")));
        words.extend(plan.workload.dedicated_controllers.then(|| "--dedicated-controllers".to_owned()));
        words.extend(plan.workload.sequences.iter().map(|name| format!("--sequence {name}")));
        words.extend(plan.workload.except_sequences.iter().map(|name| format!("--except-sequence {name}")));
        // A real cluster that runs alone plays other sequences.
        words.extend(
            target.asked.filter(|_| target.starts_processes).map(|count| format!("--threads {count}")),
        );
    } else {
        words.extend(plan.time.map(|time| format!("--search-time {}s", time.as_secs().max(1))));
    }
    let schedules = plan.schedules.filter(|_| part.is_search());
    words.extend(schedules.map(|count| format!("--schedules {count}")));
    let needed = |other: &&Part| {
        other.id == part.id
            || part.is_search()
                && part.id != SEARCH_LIVE
                && other.kind() == part.kind()
                && other.model().is_some()
    };
    words.extend(plan.parts.iter().filter(needed).map(|part| part.id.to_owned()));
    words.join(" ") + &plan.known.flags()
}

impl Runner<'_> {
    pub(super) fn unfinished(&self, part: &Part, because: &str) -> CaseReport {
        unfinished(self.target, self.plan, self.options, part, because)
    }
    pub(super) fn report(&self, part: &Part, done: &Done, took: Duration) -> CaseReport {
        let (verdict, because) = verdict(part, done, &self.plan.known);
        let (title, seconds) = (done.title.clone(), took.as_secs_f64());
        let mut case = CaseReport { title, verdict, because, seconds, ..self.unfinished(part, "") };
        if let (Some(shrunk), Some((job, run))) = (&done.shrunk, &done.tally.failed) {
            let (long, short) = (run.steps.len(), shrunk.steps.len());
            case.because =
                Some(format!("a schedule of {long} steps fails; {short} are left after shrinking"));
            let replayed = match self.is_slow_to_repeat(run) {
                true => Err("it is not shrunk or replayed, since each attempt would wait as long".to_owned()),
                false => self.replay(shrunk),
            };
            let verdict = match replayed {
                Ok((written, played)) => {
                    let (target, repeat) = (self.target, &case.repeat);
                    let subject = target.subject(part.id, &written, repeat);
                    case.story = Some(story::tell(&subject, &played));
                    case.scenario = written.to_string();
                    played.verdict
                }
                // A failure seen once is a violation, even if it does not reproduce.
                Err(why) => {
                    case.because = Some(format!("a schedule of {long} steps failed, but {why}"));
                    let whole = scenario(&job.head, &run.steps);
                    let played = Played::new(run.verdict.clone(), run.scenes.clone());
                    let subject = self.target.subject(part.id, &whole, &case.repeat);
                    case.story = (!played.scenes.is_empty()).then(|| story::tell(&subject, &played));
                    case.scenario = whole.to_string();
                    played.verdict
                }
            };
            case.failure = verdict.failure().cloned();
            match self.options.expected.get(part.id) {
                Some(reason) => (case.verdict, case.because) = (Verdict::Xfail, Some(reason.clone())),
                None => (case.verdict, case.violates) = (Verdict::Fail, true),
            }
        } else if let Some((job, run)) = &done.tally.broke {
            case.scenario = scenario(&job.head, &run.steps).to_string();
        }
        case
    }

    /// Plays a failing scenario from its text, as `highwater replay` will.
    fn replay(&self, shrunk: &Scenario) -> Result<(Scenario, Played), String> {
        let written = parse(&shrunk.to_string())
            .map_err(|error| format!("it cannot be written as a scenario: {error}"))?;
        let builder = self.target.builder().map_err(|error| format!("it cannot be replayed: {error}"))?;
        let (played, _) = play_caught(&written, builder, self.options.seed);
        match played.verdict {
            play::Verdict::Fail(_) => Ok((written, played)),
            _ => Err("not when it was replayed: the target is not deterministic".to_owned()),
        }
    }
}

/// Returns the verdict and reason for a part in which nothing failed.
fn verdict(part: &Part, done: &Done, known: &Known) -> (Verdict, Option<String>) {
    let Tally { played, unplayed, lacks, committed, broke, .. } = &done.tally;
    let (verdict, because) = match (broke.as_ref().map(|(_, run)| &run.verdict), lacks) {
        (Some(play::Verdict::Inconclusive { because }), _) => (Verdict::Inconclusive, because.clone()),
        _ if done.interrupted => (Verdict::Inconclusive, "the run was interrupted".to_owned()),
        _ if *unplayed > 0 => (
            Verdict::Inconclusive,
            format!(
                "its share of the time ended with {unplayed} schedules left; give more with --search-time TIME"
            ),
        ),
        (_, Some(lacks)) if *played == 0 => (Verdict::Skip, lacks.clone()),
        _ if *played == 0 => {
            (Verdict::Inconclusive, "no time was left; give more with --search-time TIME".to_owned())
        }
        _ if part.model().is_none() && !committed => {
            (Verdict::Inconclusive, "no schedule committed a write, so little was tested".to_owned())
        }
        _ if done.tally.hits.is_empty() => return (Verdict::Pass, left_out(&done.tally, known)),
        _ => return (Verdict::Xfail, left_out(&done.tally, known)),
    };
    (verdict, Some(because))
}

/// Describes what a passing part did not test, one line per reason.
fn left_out(
    Tally { skipped, lacks, unsampled, unchecked, hits, .. }: &Tally,
    known: &Known,
) -> Option<String> {
    let mut lines = known.notes(hits);
    if let Some(lacks) = lacks {
        lines.push(format!("{skipped} skipped, the first because: {lacks}"));
    }
    if *unsampled > 0 {
        lines.push(format!("{unsampled} are not in this seed's sample; --search-time TIME plays them all"));
    }
    if let Some((count, why)) = unchecked {
        lines.push(format!("{count} ended without all final checks, the first because of: {why}"));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}
