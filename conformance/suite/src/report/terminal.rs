//! Renders a run for the terminal.
//!
//! ```text
//! KH  commits and high watermarks of the quorum
//!   pass  KH-01  A record of an older epoch on a majority is not yet committed
//! ```
//!
//! Failures come before these rows, in full and worst first, with what was found, what was expected, the line,
//! and the command that repeats the case. Of many with one finding, only the first is in full. Skipped cases have
//! no rows, and are counted by reason. The last lines are a summary. The text contains colour escapes, which the
//! output stream strips unless it is a terminal.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};
use highwater_model::trace::words::clean;

use super::{closing, folded};
use crate::results::group;
use crate::results::{CaseReport, NOT_STARTED, Outcome, Report, Verdict};
use crate::selection::about;

const BOLD: Style = Style::new().bold();
const FAINT: Style = Style::new().dimmed();
const RED: Style = AnsiColor::Red.on_default().bold();
const GREEN: Style = AnsiColor::Green.on_default();
const YELLOW: Style = AnsiColor::Yellow.on_default();

/// Renders the whole report.
pub fn render(report: &Report) -> String {
    // One cause, such as an interrupt, can leave hundreds of cases without a verdict. Only the first is shown in full.
    let (mut causes, mut repeated, mut sections) = (BTreeSet::new(), Vec::new(), Vec::new());
    for alike in folded::by_finding(closing::worst_first(report)) {
        let (first, others) = (alike[0], &alike[1..]);
        if first.verdict == Verdict::Inconclusive && !causes.insert(&first.because) {
            repeated.push(first);
        } else if others.is_empty() {
            sections.push(failure(first));
        } else {
            let others = format!("{} more cases: {}", others.len(), folded::ids(others));
            sections.push(format!("{}  {:<10}{}\n", failure(first), "also in", clean(&others)));
        }
    }
    let (skipped, mut played): (Vec<_>, Vec<_>) =
        report.cases.iter().partition(|case| case.verdict == Verdict::Skip);
    played.retain(|case| !case.because.as_ref().is_some_and(|why| why.starts_with(NOT_STARTED)));
    sections.extend([
        by_reason(&repeated, "more inconclusive"),
        rows(&played),
        by_reason(&skipped, "skipped"),
    ]);
    let last = [closing::permitted_losses, closing::profiles, closing::failures, summary];
    sections.push(last.map(|lines| lines(report)).concat() + "\n");
    sections.retain(|section| !section.is_empty());
    sections.join("\n")
}

/// A row for each case, by group.
fn rows(cases: &[&CaseReport]) -> String {
    let mut text = String::new();
    let width = |parts: bool| {
        cases.iter().filter(|case| is_part(case) == parts).map(|case| case.id.len()).max().unwrap_or(0)
    };
    let widths = [width(false), width(true)];
    let mut last = None;
    for case in cases {
        let of = group(&case.id);
        if last != Some(of) && !about(of).is_empty() {
            let gap = if last.is_some() { "\n" } else { "" };
            let _ = writeln!(text, "{gap}{BOLD}{of}{BOLD:#}  {}", about(of));
        }
        last = Some(of);
        text.push_str(&row(case, widths[usize::from(is_part(case))]));
        if case.verdict == Verdict::Pass || case.is_explored() && case.verdict == Verdict::Xfail {
            for note in case.because.iter().flat_map(|because| because.lines()) {
                let _ = writeln!(text, "{:18}{FAINT}{}{FAINT:#}", "", clean(note));
            }
        }
    }
    text
}

/// Whether a case represents generated tests or a search, and so has no file of its own.
fn is_part(case: &CaseReport) -> bool {
    crate::explore::PARTS.iter().any(|part| part.id == case.id)
}

fn row(case: &CaseReport, width: usize) -> String {
    let style = style(case);
    let stake = case.stake();
    let stake = if stake.is_empty() { String::new() } else { format!("  {FAINT}({stake}){FAINT:#}") };
    format!(
        "  {style}{:<12}{style:#}  {:<width$}  {}{stake}\n",
        if case.violates { case.verdict.word().to_uppercase() } else { case.verdict.word().to_owned() },
        case.id,
        clean(&case.title),
    )
}

fn style(case: &CaseReport) -> Style {
    match case.verdict {
        Verdict::Pass => GREEN,
        _ if case.violates => RED,
        Verdict::Skip => FAINT,
        _ => YELLOW,
    }
}

/// Lists each reason once, with the cases it applies to.
fn by_reason(cases: &[&CaseReport], what: &str) -> String {
    let line = |(reason, cases): (String, Vec<&CaseReport>)| {
        format!("{} {what}: {}: {}\n", cases.len(), clean(&reason), folded::ids(&cases))
    };
    folded::by_reason(cases).into_iter().map(line).collect()
}

/// Renders a failed case in full.
pub fn failure(case: &CaseReport) -> String {
    let style = style(case);
    let word = case.verdict.word().to_uppercase();
    let mut text = format!("{style}{word}{style:#}  {BOLD}{}{BOLD:#}  {}\n", case.id, clean(&case.title));
    let mut line = |name: &str, what: &str| {
        for (place, what) in what.split('\n').enumerate() {
            let _ = writeln!(text, "  {:<10}{}", if place == 0 { name } else { "" }, clean(what));
        }
    };
    if !case.clauses.is_empty() {
        line("clauses", &case.clauses.join(" "));
    }
    if let Some(source) = &case.source {
        line("source", source);
    }
    if let Some(failure) = &case.failure {
        let at = if failure.line > 0 { format!("line {}: ", failure.line) } else { String::new() };
        line("step", &format!("{at}{}", failure.step));
        line("found", &failure.found);
        line("expected", &failure.expected);
        if let Some(invariant) = &failure.invariant {
            line("invariant", invariant);
        }
    }
    if let Some(because) = &case.because {
        line("because", because);
    }
    if case.verdict == Verdict::Fail && !case.violates {
        let at_stake = match case.demand {
            crate::scenario::RequirementLevel::Should => "a SHOULD: a violation under --strict only",
            _ => "nothing: a choice of a version or a configuration",
        };
        line("at stake", at_stake);
    }
    if case.violates && !case.stake().is_empty() && closing::has_lost_data(case) {
        line("at stake", "acknowledged data: a violation whatever the level of the case");
    }
    if is_part(case) {
        for (place, text) in case.scenario.lines().enumerate() {
            line(if place == 0 { "scenario" } else { "" }, text);
        }
    }
    line("repeat", &case.repeat);
    text
}

/// The last line: `model, seed 1: 12 cases: 11 pass, 1 skip`.
pub fn summary(report: &Report) -> String {
    let totals = &report.totals;
    let counts: Vec<String> = Verdict::ALL
        .into_iter()
        .filter(|verdict| totals.of(*verdict) > 0)
        .map(|verdict| match verdict {
            Verdict::Fail if totals.tolerated > 0 => {
                format!("{} fail ({} tolerated)", totals.fail, totals.tolerated)
            }
            verdict => format!("{} {}", totals.of(verdict), verdict.word()),
        })
        .collect();
    let counts = if counts.is_empty() { String::new() } else { format!(": {}", counts.join(", ")) };
    let (style, word) = match report.outcome {
        Outcome::Holds => (GREEN, "holds"),
        Outcome::Violated => (RED, "violated"),
        Outcome::Incomplete if totals.inconclusive == 0 => (YELLOW, "incomplete: nothing was played"),
        Outcome::Incomplete => (YELLOW, "incomplete"),
    };
    let subject = report.subject();
    format!(
        "target {}, seed {}: {} {}{counts}: {style}{word}{style:#}",
        clean(&subject),
        report.seed,
        totals.cases,
        if totals.cases == 1 { "case" } else { "cases" },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::testing::{case, report};
    use crate::scenario::RequirementLevel;

    /// Renders the report without colour escapes.
    fn plain(report: &Report) -> String {
        let text = render(report);
        let mut parts = text.split('\u{1b}');
        let first = parts.next();
        first.into_iter().chain(parts.filter_map(|part| Some(part.split_once('m')?.1))).collect()
    }

    #[test]
    fn failures_come_first_with_the_command_that_repeats_them_and_skips_have_no_rows() {
        let output = plain(&report(vec![
            case("KE-01", RequirementLevel::Must, Verdict::Pass, false),
            case("KH-01", RequirementLevel::Must, Verdict::Fail, true),
            case("KH-02", RequirementLevel::Must, Verdict::Skip, false),
            case("KH-03", RequirementLevel::Should, Verdict::Fail, false),
        ]));
        assert_eq!(
            output,
            "\
FAIL  KH-01  The title of <KH-01>
  clauses   kraft/commit/1
  step      line 3: expect n1 log lacks x
  found     n1 with <x>
  expected  that its log lacks x
  invariant kraft/safety/5
  repeat    highwater conformance --target t --seed 1 KH-01

FAIL  KH-03  The title of <KH-03>
  clauses   kraft/commit/1
  step      line 3: expect n1 log lacks x
  found     n1 with <x>
  expected  that its log lacks x
  invariant kraft/safety/5
  at stake  a SHOULD: a violation under --strict only
  repeat    highwater conformance --target t --seed 1 KH-03

KE  elections of the quorum
  pass          KE-01  The title of <KE-01>

KH  commits and high watermarks of the quorum
  FAIL          KH-01  The title of <KH-01>
  fail          KH-03  The title of <KH-03>  (should)

1 skipped: t has no messages: KH-02

passed 1 of 3 that Raft libraries can play; skipped 1 more, which need what this target does not offer
worst failure  KH-01  The title of <KH-01> (breaks kraft/safety/5)
also failed    KH-03  The title of <KH-03> (breaks kraft/safety/5)
target t, seed 1: 4 cases: 1 pass, 2 fail (1 tolerated), 1 skip: violated
"
        );
    }

    #[test]
    fn many_failures_with_one_finding_are_shown_once() {
        let failed = |id: &str| case(id, RequirementLevel::Must, Verdict::Fail, true);
        let mut cases = Vec::from(["CL-01", "CL-02", "CL-03", "CL-04", "CL-05", "CL-06"].map(failed));
        cases[1].failure.as_mut().unwrap().found = "something else".to_owned();
        cases[2].violates = false;
        let output = plain(&report(cases));
        let in_full = Vec::from_iter(output.lines().filter_map(|line| line.strip_prefix("FAIL  ")?.get(..5)));
        assert_eq!(in_full, ["CL-01", "CL-02", "CL-03"], "{output}");
        assert!(output.contains("--seed 1 CL-01\n  also in   3 more cases: CL-04 CL-05 CL-06\n"), "{output}");
        assert!(output.contains("  FAIL          CL-06"), "{output}");
    }

    #[test]
    fn cases_that_never_started_are_named_and_have_no_rows() {
        let inconclusive = |(id, why): (&str, &str)| CaseReport {
            because: Some(why.to_owned()),
            ..case(id, RequirementLevel::Must, Verdict::Inconclusive, false)
        };
        let why = format!("{NOT_STARTED}: the run was interrupted");
        let cases = [("CL-01", "n1 was killed"), ("CL-02", &why), ("CL-03", &why), ("CL-04", &why)];
        let output = plain(&report(cases.map(inconclusive).into()));
        let rows =
            Vec::from_iter(output.lines().filter_map(|it| it.strip_prefix("  inconclusive  ")?.get(..5)));
        assert_eq!(rows, ["CL-01"], "{output}");
        assert!(output.contains("INCONCLUSIVE  CL-02") && output.contains(": CL-03 CL-04\n"), "{output}");
    }

    #[test]
    fn run_in_which_nothing_was_played_says_so() {
        let output = plain(&report(vec![case("KH-01", RequirementLevel::Must, Verdict::Skip, false)]));
        assert!(output.ends_with("1 case: 1 skip: incomplete: nothing was played\n"), "{output}");
    }

    #[test]
    fn log_of_a_server_keeps_its_lines_and_stays_out_of_the_summary() {
        let mut exited = case("workload-kafka", RequirementLevel::Must, Verdict::Fail, true);
        exited.failure.as_mut().unwrap().found = "n1 exited. Its last lines:\n  | one\n  | two".to_owned();
        let output = plain(&report(vec![exited]));
        let found = "  found     n1 exited. Its last lines:\n              | one\n              | two\n";
        assert!(output.contains(found), "{output}");
        assert!(output.contains("worst failure  workload-kafka  n1 exited (breaks"), "{output}");
    }

    #[test]
    fn hostile_text_stays_text() {
        let mut hostile = case("KH-01", RequirementLevel::Must, Verdict::Fail, true);
        hostile.title = "\u{1b}[2Jgone".to_owned();
        let output = render(&report(vec![hostile]));
        assert!(!output.contains("\u{1b}[2J"), "{output:?}");
    }
}
