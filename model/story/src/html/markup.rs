//! The HTML of a [`Page`]. maud escapes every value that is not `PreEscaped`.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::{Card, Log, Page, State};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; base-uri 'none'; form-action 'none'";

/// The `head` of a self-contained page. The conformance report uses it too; it is not a stable interface.
pub fn head(title: &str, style: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="color-scheme" content="light dark";
            meta http-equiv="Content-Security-Policy" content=(POLICY);
            title { (title) }
            style { (PreEscaped(style)) }
        }
    }
}

pub(super) fn page(page: &Page) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            (head(&page.title, page.style))
            body class=(page.ending) {
                (header(page))
                main {
                    div class="diagram" id="diagram" { (PreEscaped(&page.diagram)) }
                    div class="panel" id="panel" {
                        (navigation(page))
                        @for state in &page.states { (section(page, state)) }
                        p class="help" id="help" hidden {
                            kbd { "←" } " " kbd { "→" } " one step, "
                            kbd { "Home" } " " kbd { "End" } " first and last step, or click in the diagram."
                        }
                    }
                }
                script { (PreEscaped(page.script)) }
            }
        }
        "\n"
    }
}

fn header(page: &Page) -> Markup {
    html! {
        header class="page" {
            p class="kind" { (page.lead) }
            h1 { (page.subject) }
            p class="outcome" { (page.outcome) }
            dl class="claim" {
                div { dt { "Property" } dd { strong { (page.claim) } (code(&page.clause)) } }
                div { dt { "Expected" } dd { (page.summary) } }
                div { dt { "Found" } dd { (page.found) } }
                @if !page.command.is_empty() {
                    div {
                        dt { "Reproduce" }
                        dd class="command" {
                            code id="command" { (page.command) }
                            button type="button" id="copy" hidden { "Copy" }
                        }
                    }
                }
            }
            @if !page.landmarks.is_empty() {
                p class="landmarks" {
                    @for (step, name) in &page.landmarks { a href={ "#step-" (step) } { (name) } }
                }
            }
        }
    }
}

fn navigation(page: &Page) -> Markup {
    html! {
        nav aria-label="Steps" {
            div class="buttons" id="buttons" hidden {
                button type="button" id="first" title="Start (Home)" aria-label="Start" { "⇤" }
                button type="button" id="back" title="Previous step (←)" aria-label="Previous step" { "←" }
                output id="position" aria-live="polite" {}
                button type="button" id="forward" title="Next step (→)" aria-label="Next step" { "→" }
                button type="button" id="last" title="End (End)" aria-label="End" { "⇥" }
            }
            ol class="ticks" start="0" {
                @for state in &page.states {
                    li {
                        a href={ "#step-" (state.index) } class=(state.classes)
                            title={ (state.name) @if let Some(landmark) = &state.landmark { ": " (landmark) } }
                        { (state.index) }
                    }
                }
            }
        }
    }
}

fn section(page: &Page, state: &State) -> Markup {
    html! {
        "\n"
        section id={ "step-" (state.index) } class={ "state " (state.classes) } data-name=(state.name) {
            h2 { (state.name) @if !state.action.is_empty() { " " span class="action" { (state.action) } } }
            @if let Some(landmark) = &state.landmark { p class="badge landmark" { (landmark) } }
            @if state.loop_begins { p class="badge loop" { "The loop starts here and repeats forever." } }
            @if !state.events.is_empty() {
                ul class="events" {
                    @for event in &state.events {
                        li class=(event.class) {
                            span class="sign" aria-hidden="true" { (event.sign) }
                            span class="what" { (event.what) }
                            (code(&event.text))
                            @if !event.aside.is_empty() { " " span class="aside" { (event.aside) } }
                        }
                    }
                }
            } @else if state.index > 0 {
                p class="quiet" { "No visible events." }
            }
            @for lane in &state.lanes { (card(lane)) }
            @if state.last { (verdict(page)) }
            details {
                summary { "This state as JSON" @if !page.command.is_empty() { ", for " code { "--from" } } }
                pre { (state.json) }
            }
        }
    }
}

fn card(lane: &Card) -> Markup {
    html! {
        article.lane.changed[lane.changed].down[!lane.up] {
            @if let Some(log) = &lane.log { p class="caption" { (log.caption) } }
            h3 {
                span class={ "name " (lane.kind) } { (lane.name) }
                @if !lane.role.is_empty() || lane.role_was.is_some() {
                    " " span.role.leads[lane.leads].new[lane.role_was.is_some()] { (lane.role) }
                }
                (former(lane.role_was.as_deref()))
            }
            @if !lane.fields.is_empty() {
                dl class="fields" {
                    @for field in &lane.fields {
                        div class=[field.was.as_ref().map(|_| "new")] {
                            dt { (field.name) }
                            dd { (field.value) (former(field.was.as_deref())) }
                        }
                    }
                }
            }
            @if let Some(log) = &lane.log { (records(&lane.name, log)) }
        }
    }
}

fn records(owner: &str, log: &Log) -> Markup {
    html! {
        div.log.changed[log.changed] {
            ol aria-label={ "log of " (owner) } {
                @for record in &log.records {
                    li class=(record.class) title=(record.title) { (record.value) sub { (record.epoch) } }
                }
                @if log.empty { li class="empty" { "empty" } }
            }
        }
    }
}

fn verdict(page: &Page) -> Markup {
    html! {
        @if let Some(again) = &page.loop_back {
            p class="badge loop" {
                @if let Some(step) = page.loop_step { a href={ "#step-" (step) } { (again) } } @else { (again) }
            }
        }
        div class="verdict" {
            p { strong { (page.outcome) } (code(&page.clause)) }
            p { "Expected: " (page.summary) }
            p { "Found: " (page.found) "." }
        }
    }
}

/// A space followed by `text` as code, or nothing if `text` is empty.
fn code(text: &str) -> Markup {
    html! { @if !text.is_empty() { " " code { (text) } } }
}

/// A space followed by the previous value, struck through.
fn former(value: Option<&str>) -> Markup {
    html! { @if let Some(value) = value { " " del { (value) } } }
}
