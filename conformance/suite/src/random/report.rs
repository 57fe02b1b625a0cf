//! Reports a run of random schedules in the same form as any other run of the suite.

use super::{Found, Outcome, Plan, ScheduleKind};
use crate::play;
use crate::results::{CaseReport, Report, Verdict, story};
use crate::scenario::Scenario;
use crate::suite::{Hits, Known, Target};

/// Builds the report, with all schedules as one case. If one failed, it becomes the case's scenario.
pub fn report(target: &Target, plan: &Plan, outcome: &Outcome, seconds: f64) -> Report {
    report_except(target, plan, &Known::default(), outcome, &Hits::new(), seconds)
}

/// The report of [`run_except`](super::run_except). A run with only known failures is an expected failure, not a pass.
pub fn report_except(
    target: &Target,
    plan: &Plan,
    known: &Known,
    outcome: &Outcome,
    hits: &Hits,
    seconds: f64,
) -> Report {
    let mut case = CaseReport { seconds, ..unfinished(target, plan, known, "") };
    case.title = format!("{}, of {}", outcome.counts.describe(plan.of), case.title);
    match (&outcome.found, &outcome.incomplete) {
        (Some(found), _) => failed(&mut case, target, found),
        (None, Some(because)) => case.because = Some(because.clone()),
        (None, None) => {
            case.verdict = if hits.is_empty() { Verdict::Pass } else { Verdict::Xfail };
            case.because = Some(known.notes(hits).join("\n")).filter(|notes| !notes.is_empty());
        }
    }
    Report::of(&target.name, target.flaw.as_deref(), plan.seed, true, vec![case])
}

/// Returns the single case for a run that did not finish.
pub fn unfinished(target: &Target, plan: &Plan, known: &Known, because: &str) -> CaseReport {
    let (id, of) = match plan.of {
        ScheduleKind::Quorums => ("random-quorums", "quorums of three and five voters"),
        ScheduleKind::Clusters => ("random-clusters", "clusters of three brokers"),
    };
    CaseReport::inconclusive(id, of, because, repeat(target, plan) + &known.flags())
}

fn failed(case: &mut CaseReport, target: &Target, found: &Found) {
    let Found { number, steps, plays, scenario, played } = found;
    let Scenario { title, .. } = scenario;
    let left = scenario.steps.len();
    case.scenario = scenario.to_string();
    case.because =
        Some(format!("schedule {number} fails; shrunk from {steps} steps to {left} in {plays} runs"));
    let subject = target.subject(&case.id, scenario, &case.repeat);
    case.story = Some(story::tell(&subject, played));
    if let play::Verdict::Fail(failure) = &played.verdict {
        (case.verdict, case.violates, case.failure) = (Verdict::Fail, true, Some(failure.clone()));
    } else {
        // This is not a pass, but there is no violation to show either.
        case.verdict = Verdict::Inconclusive;
        case.because = Some(format!(
            "{title} failed, but not when it was replayed: {:?}; the target is not deterministic",
            played.verdict
        ));
    }
}

/// Returns the command that draws and plays the same schedules again.
fn repeat(target: &Target, plan: &Plan) -> String {
    let of = if plan.of == ScheduleKind::Clusters { " --of clusters" } else { "" };
    format!("highwater conformance random {}{of} {}", plan.schedules, target.flags(plan.seed))
}
