//! The last lines of a terminal report: how many applicable cases passed, and which failure to look at first.

use std::fmt::Write as _;

use highwater_model::trace::words::clean;

use crate::checks::is_data_loss;
use crate::results::{CaseReport, NOT_PLAYED, Report, Verdict, quoted};
use crate::scenario::{self, Scenario};
use crate::selection::Profile;
use crate::wording::{first_line, names};

/// The number of failures named in the last lines.
const FAILURES_NAMED: usize = 5;

/// Returns the cases that failed or gave no verdict, worst first.
///
/// Violations come before tolerated failures. Among violations, lost or contradictory data comes first, then
/// other broken invariants, then unmet expectations and lack of progress. The shorter scenario wins a tie.
pub fn worst_first(report: &Report) -> Vec<&CaseReport> {
    let is_open =
        |case: &&CaseReport| matches!(case.verdict, Verdict::Fail | Verdict::Xpass | Verdict::Inconclusive);
    let mut cases: Vec<&CaseReport> = report.cases.iter().filter(is_open).collect();
    cases.sort_by_key(|case| {
        let Some(failure) = &case.failure else { return (!case.violates, 3, 0) };
        let harm = match failure.invariant.as_deref() {
            Some(clause) if clause.contains("/safety/") => 0,
            Some(clause) if !clause.contains("/liveness/") => 1,
            _ => 2,
        };
        (!case.violates, harm, case.scenario.lines().count())
    });
    cases
}

pub(super) fn has_lost_data(case: &CaseReport) -> bool {
    case.failure.as_ref().and_then(|failure| failure.invariant.as_deref()).is_some_and(is_data_loss)
}

/// Names the cases in which losing acknowledged records is no violation.
pub(super) fn permitted_losses(report: &Report) -> String {
    let may_lose = |case: &&CaseReport| {
        case.verdict == Verdict::Pass && scenario::read(&case.scenario).is_ok_and(|one| !one.loses.is_empty())
    };
    let permitted = names(report.cases.iter().filter(may_lose).map(|case| &case.id));
    let is_expected = |case: &&CaseReport| case.verdict == Verdict::Xfail && has_lost_data(case);
    let expected = names(report.cases.iter().filter(is_expected).map(|case| &case.id));
    let line =
        |what: &str, ids: &str| if ids.is_empty() { String::new() } else { format!("{what}: {ids}\n") };
    line("may lose records, as Kafka does by unclean election, deletion or compaction", &permitted)
        + &line("lost acknowledged data, which the expected failures allow", &expected)
}

/// Returns one line for each profile that had a written case played.
pub(super) fn profiles(report: &Report) -> String {
    // The target could have played a case that was skipped because the run was cut short.
    let verdict = |case: &CaseReport| match &case.because {
        Some(why) if why.starts_with(NOT_PLAYED) => Verdict::Inconclusive,
        _ => case.verdict,
    };
    let cases: Vec<(Verdict, Scenario)> = (report.cases.iter().filter(|case| !case.is_explored()))
        .filter_map(|case| Some((verdict(case), scenario::read(&case.scenario).ok()?)))
        .collect();
    let played = || cases.iter().filter(|(verdict, _)| was_played(*verdict)).map(|(_, scenario)| scenario);
    // The two quorum profiles overlap. A target is a KRaft quorum if it played a case that Raft libraries
    // cannot.
    let is_kraft =
        played().any(|one| Profile::KraftQuorum.includes(one) && !Profile::RaftLibrary.includes(one));
    let other = if is_kraft { Profile::RaftLibrary } else { Profile::KraftQuorum };
    // Most adapters test a library either live or message by message, so the other level's cases do not apply
    // to them.
    let applies = |one: &Scenario| played().any(|other| other.is_live() == one.is_live());
    let mut text = String::new();
    for profile in Profile::ALL.iter().filter(|profile| **profile != other) {
        let verdicts: Vec<Verdict> = cases
            .iter()
            .filter(|(_, one)| profile.includes(one) && applies(one))
            .map(|(verdict, _)| *verdict)
            .collect();
        if !verdicts.iter().copied().any(was_played) {
            continue;
        }
        let count = |verdict| verdicts.iter().filter(|one| **one == verdict).count();
        let (passed, skipped) = (count(Verdict::Pass) + count(Verdict::Xpass), count(Verdict::Skip));
        let (apply, systems) = (verdicts.len() - skipped, profile.systems());
        let _ = write!(text, "passed {passed} of {apply} that {systems} can play");
        if skipped > 0 {
            let _ = write!(text, "; skipped {skipped} more, which need what this target does not offer");
        }
        text.push('\n');
    }
    text
}

fn was_played(verdict: Verdict) -> bool {
    !matches!(verdict, Verdict::Skip | Verdict::Inconclusive)
}

/// Lists the failures, worst first, with the command that draws the worst one.
pub(super) fn failures(report: &Report) -> String {
    let mut failed = worst_first(report);
    failed.retain(|case| case.verdict == Verdict::Fail);
    let mut text = String::new();
    for (place, case) in failed.iter().take(FAILURES_NAMED).enumerate() {
        let label = if place == 0 { "worst failure" } else { "also failed" };
        let what = match &case.failure {
            Some(failure) if case.is_explored() => first_line(&failure.found),
            _ => &case.title,
        };
        let clause = case.failure.as_ref().and_then(|failure| failure.invariant.as_deref());
        let clause = clause.map_or_else(String::new, |clause| format!(" (breaks {clause})"));
        let _ = writeln!(text, "{label:<14} {}", clean(&format!("{}  {what}{clause}", case.id)));
    }
    if let Some(rest @ [_, ..]) = failed.get(FAILURES_NAMED..) {
        let _ = writeln!(text, "{:<14} and {} more", "", rest.len());
    }
    // A workload does not repeat exactly. Its failure is drawn from the saved history, as its note says.
    if let Some(worst) = failed.iter().find(|case| case.story.is_some() && !case.scenario.is_empty()) {
        let command = format!("{} --svg {}", worst.repeat, quoted(&format!("{}.svg", worst.id)));
        let _ = writeln!(text, "{:<14} {}", "draw it", clean(&command));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::testing::{case, report};
    use crate::scenario::RequirementLevel;

    #[test]
    fn lost_data_comes_before_other_violations_and_those_before_the_rest() {
        let failed = |id, violates, clause: Option<&str>| {
            let mut failed = case(id, RequirementLevel::Must, Verdict::Fail, violates);
            failed.failure.as_mut().unwrap().invariant = clause.map(str::to_owned);
            failed
        };
        let report = report(vec![
            case("A", RequirementLevel::Must, Verdict::Inconclusive, false),
            failed("B", false, Some("kraft/safety/5")),
            failed("C", true, None),
            failed("D", true, Some("kraft/vote/1")),
            failed("E", true, Some("kraft/safety/5")),
            case("F", RequirementLevel::Must, Verdict::Pass, false),
        ]);
        let ids: Vec<&str> = worst_first(&report).iter().map(|case| case.id.as_str()).collect();
        assert_eq!(ids, ["E", "D", "C", "B", "A"]);
    }

    #[test]
    fn skipped_cases_of_the_profile_are_counted_apart_and_others_not_at_all() {
        let of = |verdict, head: &str| CaseReport {
            scenario: format!("title: t\n{head}\n"),
            ..case("KH-01", RequirementLevel::Must, verdict, false)
        };
        let mut cases = vec![
            of(Verdict::Pass, "quorum: n1"),
            of(Verdict::Fail, "quorum: n1"),
            of(Verdict::Skip, "quorum: n1\nneeds: flushes"),
            of(Verdict::Skip, "cluster: n1"),
            of(Verdict::Skip, "quorum: n1\nneeds: pull"),
        ];
        assert_eq!(
            profiles(&report(cases.clone())),
            "passed 1 of 2 that Raft libraries can play; skipped 1 more, which need what this target does not offer\n"
        );
        let mut cut_short = cases.clone();
        cut_short[2].because = Some(format!("{NOT_PLAYED} KH-01: 10 cases have waited in vain"));
        assert_eq!(profiles(&report(cut_short)), "passed 1 of 3 that Raft libraries can play\n");
        cases[4].verdict = Verdict::Pass;
        assert!(profiles(&report(cases)).starts_with("passed 2 of 3 that KRaft quorums can play;"));
    }
}
