//! The HTML of a [`Page`]. maud escapes every value that is not `PreEscaped`.

use highwater_model::trace::html::head;
use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::{Failure, Page, Row};

/// Expands every case for printing, and the case named in the URL fragment.
const SCRIPT: &str = r#"
addEventListener("beforeprint", () => document.querySelectorAll("details").forEach((one) => { one.open = true; }));
if (location.hash) { const one = document.getElementById(decodeURIComponent(location.hash.slice(1))); if (one) { one.open = true; } }
"#;

pub(super) fn page(page: &Page) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            (head(&page.title, page.style))
            body style={ "--targets: " (page.columns.len()) } {
                header {
                    p class="kind" { "Highwater conformance" }
                    h1 { (page.title) }
                    (totals(page))
                }
                main {
                    div class="matrix" {
                        div class="head" {
                            span {} span {}
                            @for column in &page.columns { span class="target" { (column.name) } }
                        }
                        @for group in &page.groups {
                            h2 { (group.name) @if !group.about.is_empty() { " " span { (group.about) } } }
                            @for row in &group.rows { (case(row)) }
                        }
                    }
                }
                footer {
                    p {
                        "Highwater " (page.version) ". A failed MUST is a violation. A failed SHOULD is one only with "
                        code { "--strict" } ", and behaviour that may vary never is. Skipped cases were not run."
                    }
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
        "\n"
    }
}

fn totals(page: &Page) -> Markup {
    html! {
        table class="runs" {
            thead {
                tr {
                    th { "Target" } th { "Outcome" } th class="number" { "Cases" }
                    @for word in &page.words { th class="number" { (word) } }
                    th class="number" { "Seed" }
                }
            }
            tbody {
                @for column in &page.columns {
                    tr {
                        td class="target" { (column.name) @if column.strict { " " span class="aside" { "strict" } } }
                        td class=(column.class) { strong { (column.outcome) } }
                        td class="number" { (column.cases) }
                        @for count in &column.counts { td.number.zero[*count == 0] { (count) } }
                        td class="number" { (column.seed) }
                    }
                }
            }
        }
    }
}

fn case(row: &Row) -> Markup {
    html! {
        "\n"
        details id=(row.id) open[row.open] {
            summary {
                span class="id" { (row.id) }
                span class="title" { (row.title) @if !row.stake.is_empty() { " " span class="stake" { (row.stake) } } }
                @for cell in &row.cells {
                    span class={ "cell " (cell.class) } { span aria-hidden="true" { (cell.sign) } " " (cell.word) }
                }
            }
            div class="body" {
                dl {
                    @if !row.clauses.is_empty() {
                        div { dt { "Clauses" } dd { @for clause in &row.clauses { code { (clause) } " " } } }
                    }
                    @if let Some(source) = &row.source { div { dt { "Source" } dd { (source) } } }
                    @for (target, note) in &row.notes { div { dt class="target" { (target) } dd { (note) } } }
                }
                ol class="scenario" {
                    @for line in &row.lines {
                        li class=[line.bad.then_some("bad")] { code { (line.code) span class="comment" { (line.comment) } } }
                    }
                }
                @for one in &row.failures { (failure(one)) }
            }
        }
    }
}

fn failure(failure: &Failure) -> Markup {
    html! {
        section class={ "failure " (failure.class) } {
            h3 { span class="target" { (failure.target) } ": " (failure.word) }
            dl {
                div { dt { "Step" } dd { code { (failure.step) } } }
                div { dt { "Found" } dd { (failure.found) } }
                div { dt { "Expected" } dd { (failure.expected) } }
                @if let Some(invariant) = &failure.invariant { div { dt { "Invariant" } dd { code { (invariant) } } } }
                div { dt { "Repeat" } dd { code { (failure.repeat) } } }
            }
            @if let Some(diagram) = &failure.diagram { div class="diagram" { (PreEscaped(diagram)) } }
        }
    }
}
