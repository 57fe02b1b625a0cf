//! Renders runs as one page with a matrix of cases and targets. Each case expands to its scenario, and each
//! failure to its diagram. Failures come first, and cases that every target skipped are folded at the end.
//!
//! The page is self-contained and follows the reader's light or dark preference. Everything except expanding
//! for print works without scripts.

use std::collections::BTreeMap;

use highwater_model::trace::html::{head, lines};
use highwater_model::trace::layout::Frame;
use highwater_model::trace::words::clean;
use highwater_model::trace::{Story, svg};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::{closing, folded};
use crate::play::Failure;
use crate::results::group;
use crate::results::{CaseReport, Outcome, Report, Verdict};
use crate::selection::about;
use crate::wording::join;

/// With more failures than this, all start collapsed.
const OPEN_MAX: usize = 2;

/// Expands every case for printing, and the case named in the URL fragment.
const SCRIPT: &str = r#"
addEventListener("beforeprint", () => document.querySelectorAll("details").forEach((one) => { one.open = true; }));
if (location.hash) { const one = document.getElementById(decodeURIComponent(location.hash.slice(1))); if (one) { one.open = true; } }
"#;

/// Renders the page for these runs.
///
/// # Errors
/// None at present.
pub fn render(reports: &[Report]) -> Result<String, String> {
    Ok(page(reports).into_string())
}

/// A case's id, and its result in each run.
type Row<'a> = (&'a str, Vec<Option<&'a CaseReport>>);

/// maud escapes every value that is not `PreEscaped`.
fn page(reports: &[Report]) -> Markup {
    let mut rows = BTreeMap::new();
    for (place, report) in reports.iter().enumerate() {
        for case in &report.cases {
            rows.entry(case.id.as_str()).or_insert_with(|| vec![None; reports.len()])[place] = Some(case);
        }
    }
    let worst_first =
        reports.iter().flat_map(closing::worst_first).filter(|case| case.verdict != Verdict::Inconclusive);
    let mut failed: Vec<Row<'_>> =
        worst_first.filter_map(|case| rows.remove_entry(case.id.as_str())).collect();
    let is_skipped = |(_, cases): &Row<'_>| cases.iter().flatten().all(|case| case.verdict == Verdict::Skip);
    let (skipped, rows): (Vec<Row<'_>>, Vec<Row<'_>>) = rows.into_iter().partition(is_skipped);
    let violates = |(_, cases): &Row<'_>| cases.iter().flatten().any(|case| case.violates);
    // Expand failures only if there are few, since many would hide the matrix.
    let expands = failed.iter().filter(|row| violates(row)).count() <= OPEN_MAX;
    failed.sort_by_key(|row| !violates(row));
    let (title, mut diagrams) = (join(reports.iter().map(subject), ", "), 0);
    html! {
        (DOCTYPE)
        html lang="en" {
            (head(&title, include_str!("../../templates/report.css")))
            body style={ "--targets: " (reports.len()) } {
                header {
                    p class="kind" { "Highwater conformance" }
                    h1 { (title) }
                    (totals(reports))
                }
                main {
                    div class="matrix" {
                        div class="head" {
                            span {} span {}
                            @for report in reports { span class="target" { (subject(report)) } }
                        }
                        @if !failed.is_empty() { h2 { "Failures " span { "worst first" } } }
                        @for row in &failed { (case(reports, row, expands && violates(row), &mut diagrams)) }
                        @for rows in rows.chunk_by(|one, other| group(one.0) == group(other.0)) {
                            @let name = group(rows[0].0);
                            h2 { (name) @if !about(name).is_empty() { " " span { (about(name)) } } }
                            @for row in rows { (case(reports, row, false, &mut diagrams)) }
                        }
                        (skips(reports, &skipped))
                    }
                }
                footer {
                    p {
                        "Highwater " (env!("CARGO_PKG_VERSION"))
                        ". A failed MUST is a violation. A failed SHOULD is one only with "
                        code { "--strict" } ", and behaviour that may vary is none. Losing acknowledged data always is. Skipped cases were not run."
                    }
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
        "\n"
    }
}

/// The cases that no target played, as one row for each target and reason.
fn skips(reports: &[Report], rows: &[Row<'_>]) -> Markup {
    html! {
        @if !rows.is_empty() { h2 { "Skipped" } }
        @for (place, report) in reports.iter().enumerate() {
            @let cases: Vec<&CaseReport> = rows.iter().filter_map(|(_, cases)| cases[place]).collect();
            @for (reason, cases) in folded::by_reason(&cases) {
                details class="skipped" {
                    summary {
                        span class="id" { (cases.len()) }
                        span class="title" {
                            @if reports.len() > 1 { span class="target" { (subject(report)) } ": " } (clean(&reason))
                        }
                    }
                    dl class="body" {
                        @for case in cases { div { dt { (clean(&case.id)) } dd { (clean(&case.title)) } } }
                    }
                }
            }
        }
    }
}

fn subject(report: &Report) -> String {
    clean(&report.subject()).into_owned()
}

fn totals(reports: &[Report]) -> Markup {
    html! {
        table class="runs" {
            thead {
                tr {
                    th { "Target" } th { "Outcome" } th class="number" { "Cases" }
                    @for verdict in Verdict::ALL { th class="number" { (verdict.word()) } }
                    th class="number" { "Seed" }
                }
            }
            tbody {
                @for report in reports {
                    @let counts = Verdict::ALL.map(|verdict| report.totals.of(verdict));
                    tr {
                        td class="target" { (subject(report)) @if report.strict { " " span class="aside" { "strict" } } }
                        @match report.outcome {
                            Outcome::Holds => td class="good" { strong { "holds" } },
                            Outcome::Incomplete => td class="warn" { strong { "incomplete" } },
                            Outcome::Violated => td class="bad" { strong { "violated" } },
                        }
                        td class="number" { (report.totals.cases) }
                        @for count in counts { td.number.zero[count == 0] { (count) } }
                        td class="number" { (report.seed) }
                    }
                }
            }
        }
    }
}

/// `diagrams` counts the failures on the page so far.
fn case(reports: &[Report], (id, cases): &Row<'_>, is_open: bool, diagrams: &mut usize) -> Markup {
    let runs: Vec<(&Report, &CaseReport)> =
        reports.iter().zip(cases).filter_map(|(report, case)| Some((report, (*case)?))).collect();
    let failures = || runs.iter().filter_map(|(report, case)| Some((report, case, case.failure.as_ref()?)));
    let Some((_, first)) = runs.first() else { return html! {} };
    html! {
        "\n"
        details id=(clean(id)) open[is_open] {
            summary {
                span class="id" { (clean(id)) }
                span class="title" {
                    (clean(&first.title)) @if !first.stake().is_empty() { " " span class="stake" { (first.stake()) } }
                }
                @for case in cases { (cell(*case)) }
            }
            div class="body" {
                dl {
                    @if !first.clauses.is_empty() {
                        div { dt { "Clauses" } dd { @for clause in &first.clauses { code { (clause) } " " } } }
                    }
                    @if let Some(source) = &first.source { div { dt { "Source" } dd { (source) } } }
                    @for (report, case) in &runs {
                        @if let Some(note) = &case.because {
                            div { dt class="target" { (subject(report)) } dd { (lines(note)) } }
                        }
                    }
                }
                @if !first.scenario.is_empty() {
                    ol class="scenario" {
                        @for (number, line) in (1..).zip(first.scenario.lines().map(clean)) {
                            @let (code, comment) = line.split_at(line.find('#').unwrap_or(line.len()));
                            @let is_bad = failures().any(|(.., failure)| failure.line == number);
                            li class=[is_bad.then_some("bad")] { code { (code) span class="comment" { (comment) } } }
                        }
                    }
                }
                @for (report, case, found) in failures() { (failure(report, case, found, diagrams)) }
            }
        }
    }
}

fn cell(case: Option<&CaseReport>) -> Markup {
    let sign = match case.map(|case| case.verdict) {
        None => " ",
        Some(Verdict::Pass) => "✓",
        Some(Verdict::Fail | Verdict::Xfail) => "✗",
        Some(Verdict::Xpass) => "!",
        Some(Verdict::Skip) => "–",
        Some(Verdict::Inconclusive) => "?",
    };
    let (class, word) = case.map_or(("none", ""), |case| (class(case), case.verdict.word()));
    html! { span class={ "cell " (class) } { span aria-hidden="true" { (sign) } " " (word) } }
}

fn failure(report: &Report, case: &CaseReport, failure: &Failure, diagrams: &mut usize) -> Markup {
    *diagrams += 1;
    html! {
        section class={ "failure " (class(case)) } {
            h3 { span class="target" { (subject(report)) } ": " (case.verdict.word()) }
            dl {
                div { dt { "Step" } dd { code { (lines(&failure.step)) } } }
                div { dt { "Found" } dd { (lines(&failure.found)) } }
                div { dt { "Expected" } dd { (clean(&failure.expected)) } }
                @if let Some(invariant) = &failure.invariant { div { dt { "Invariant" } dd { code { (invariant) } } } }
                div { dt { "Repeat" } dd { code { (clean(&case.repeat)) } } }
            }
            @if let Some(story) = &case.story { div class="diagram" { (PreEscaped(diagram(story, *diagrams))) } }
        }
    }
}

fn class(case: &CaseReport) -> &'static str {
    match case.verdict {
        Verdict::Pass => "good",
        _ if case.violates => "bad",
        Verdict::Skip => "none",
        _ => "warn",
    }
}

/// Renders a failure's diagram with unique ids, since a page has many diagrams.
fn diagram(story: &Story, number: usize) -> String {
    let labels = format!("aria-labelledby=\"hw-title-{number} hw-desc-{number}\"");
    svg::render(story, &Frame { standalone: false, ..Frame::default() })
        .replacen("aria-labelledby=\"hw-title hw-desc\"", &labels, 1)
        .replacen("<title id=\"hw-title\">", &format!("<title id=\"hw-title-{number}\">"), 1)
        .replacen("<desc id=\"hw-desc\">", &format!("<desc id=\"hw-desc-{number}\">"), 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::testing::{case, report};
    use crate::scenario::RequirementLevel;

    #[test]
    fn page_has_a_row_a_case_and_a_column_a_target() {
        let passed = |id| case(id, RequirementLevel::Must, Verdict::Pass, false);
        let one = report(vec![passed("DT-01"), passed("KE-01")]);
        let mut two = report(vec![
            case("KE-01", RequirementLevel::Must, Verdict::Fail, true),
            case("KH-01", RequirementLevel::Should, Verdict::Skip, false),
        ]);
        two.target = "exec:a <b>".to_owned();
        let page = render(&[one, two]).expect("a page");
        assert!(page.contains("--targets: 2"), "{page}");
        assert_eq!(page.matches("<details id=").count(), 2);
        let places =
            ["id=\"KE-01\"", "id=\"DT-01\"", "t has no messages", "<dt>KH-01"].map(|text| page.find(text));
        assert!(places[0].is_some() && places.is_sorted(), "the failure, the pass, the skip: {page}");
        assert!(page.contains("exec:a &lt;b&gt;") && !page.contains("exec:a <b>"), "{page}");
        assert!(page.contains("<details id=\"KE-01\" open>"), "{page}");
        assert!(page.contains("highwater conformance --target t --seed 1 KE-01"), "{page}");
    }

    #[test]
    fn failure_keeps_its_lines() {
        let mut failed = case("KE-01", RequirementLevel::Must, Verdict::Fail, true);
        let failure = failed.failure.as_mut().unwrap();
        (failure.step, failure.found) = ("kill n1\nstart n1".to_owned(), "n1 exited\n<b>".to_owned());
        let page = render(&[report(vec![failed])]).expect("a page");
        assert!(page.contains("kill n1<br>start n1") && page.contains("n1 exited<br>&lt;b&gt;"), "{page}");
    }

    #[test]
    fn workload_has_a_line_a_note_and_no_scenario() {
        let mut workload = case("workload-kafka", RequirementLevel::Must, Verdict::Pass, false);
        workload.because = Some("left out: one\nleft out: <b>".to_owned());
        workload.scenario.clear();
        let page = render(&[report(vec![workload])]).expect("a page");
        assert!(page.contains("left out: one<br>left out: &lt;b&gt;") && !page.contains("<ol"), "{page}");
    }

    #[test]
    fn page_needs_nothing_from_outside() {
        let page = render(&[report(vec![case("KE-01", RequirementLevel::Must, Verdict::Fail, true)])])
            .expect("a page");
        for outside in ["http:", "https:", "src=", "@import", "url("] {
            let found = page.replace("http://www.w3.org/2000/svg", "");
            assert!(!found.contains(outside), "{outside}");
        }
    }
}
