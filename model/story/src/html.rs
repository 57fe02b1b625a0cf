//! Renders a story as a single page to step through, with the diagram and every state in full.
//!
//! The page is self-contained, including its style and script. Without the script, all states are listed in
//! order. With it, one is shown at a time, selected by ←, →, Home, End, the buttons, a click on the diagram,
//! or `#step-5` in the URL.
//!
//! maud escapes every value that is not `PreEscaped`.

mod card;

use std::borrow::Cow;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::explain::Explanation;
use super::layout::Frame;
use super::messages::{Message, MessageIndex, MessageOutcome, Moment};
use super::words::{self, Ending, Repeat, clean};
use super::{Event, Mark, Story, legend, svg};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; base-uri 'none'; form-action 'none'";

/// The `head` of a self-contained page. The conformance report uses it too; it is not a stable interface.
#[doc(hidden)]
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

/// Text that keeps its line breaks. The conformance report uses it too; it is not a stable interface.
#[doc(hidden)]
pub fn lines(text: &str) -> Markup {
    html! { @for (place, line) in text.lines().enumerate() { @if place > 0 { br; } (clean(line)) } }
}

/// Renders `story` as an HTML page.
pub fn render(story: &Story) -> String {
    render_explained(story, &Explanation::default())
}

/// Renders the page with the summary of `explanation` first, and its forbidden step marked.
pub fn render_explained(story: &Story, explanation: &Explanation) -> String {
    let title: Vec<&str> = [Some(&story.model), story.switched.as_ref(), Some(&story.claim)]
        .into_iter()
        .flatten()
        .map(String::as_str)
        .filter(|part| !part.is_empty())
        .collect();
    let (ending, lead) = match words::ending(story) {
        Ending::Violation => ("violation", "Highwater counterexample"),
        Ending::Witness if words::is_path(story) => ("witness", "Highwater run"),
        Ending::Witness => ("witness", "Highwater witness"),
    };
    let diagram = svg::render_explained(story, explanation, &Frame { standalone: false, ..Frame::default() });
    let message_index = MessageIndex::of(story);
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(&clean(&title.join(" · ")), include_str!("../templates/story.css")))
            body class=(ending) {
                (header(story, explanation, lead))
                main {
                    div class="diagram" id="diagram" { (PreEscaped(diagram)) }
                    div class="panel" id="panel" {
                        (navigation(story))
                        @for index in 0..=story.steps.len() { (section(story, explanation, &message_index, index)) }
                        p class="help" id="help" hidden {
                            kbd { "←" } " " kbd { "→" } " one step, "
                            kbd { "Home" } " " kbd { "End" } " first and last step, or click in the diagram."
                        }
                    }
                }
                script { (PreEscaped(include_str!("../templates/story.js"))) }
            }
        }
        "\n"
    };
    page.into_string()
}

fn header(story: &Story, explanation: &Explanation, lead: &str) -> Markup {
    let landmarks: Vec<_> =
        (0..=story.steps.len()).filter_map(|index| Some((index, landmark(story, index)?))).collect();
    html! {
        header class="page" {
            p class="kind" { (lead) }
            h1 { (clean(&words::subject(story))) }
            p class="outcome" { (clean(&words::outcome(story))) }
            @for sentence in &explanation.summary { p class="explanation" { (clean(sentence)) } }
            dl class="claim" {
                @if !words::is_path(story) {
                    div { dt { "Property" } dd { strong { (clean(&story.claim)) } (code(&story.clause)) } }
                    div { dt { "Expected" } dd { (clean(&story.summary)) } }
                    @if explanation.found.is_none() { div { dt { "Found" } dd { (clean(&words::found(story))) } } }
                }
                @if !story.command.is_empty() {
                    div {
                        dt { "Reproduce" }
                        dd class="command" {
                            code id="command" { (clean(&story.command)) }
                            button type="button" id="copy" hidden { "Copy" }
                        }
                    }
                }
            }
            @if !landmarks.is_empty() || explanation.forbidden.is_some() {
                p class="landmarks" {
                    @if let Some(forbidden) = &explanation.forbidden {
                        a class="forbidden" href={ "#step-" (forbidden.step) } { "Forbidden: step " (forbidden.step) }
                    }
                    @for (step, name) in &landmarks { a href={ "#step-" (step) } { (name) } }
                }
            }
            @let entries = legend::of(story);
            @if !entries.is_empty() {
                details open {
                    summary { "Legend" }
                    dl class="legend" { @for (symbol, meaning) in entries { dt { code { (symbol) } } dd { (meaning) } } }
                }
            }
        }
    }
}

fn navigation(story: &Story) -> Markup {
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
                @for index in 0..=story.steps.len() {
                    li {
                        a href={ "#step-" (index) } class=(classes(story, index))
                            title={ (name(index)) @if let Some(name) = landmark(story, index) { ": " (name) } }
                        { (index) }
                    }
                }
            }
        }
    }
}

fn name(index: usize) -> String {
    if index == 0 { "Start".to_string() } else { format!("Step {index}") }
}

fn landmark(story: &Story, index: usize) -> Option<Cow<'_, str>> {
    words::scene(story, index).landmark.as_deref().map(clean)
}

/// The first step of the loop, if the story ends in one.
fn loop_start(story: &Story) -> Option<usize> {
    if let Some(Repeat::Steps { first, .. }) = words::repeats(story) { Some(first) } else { None }
}

fn classes(story: &Story, index: usize) -> String {
    let is_looped = loop_start(story).is_some_and(|first| index >= first);
    let is_landmark = landmark(story, index).is_some();
    class_list(&[(is_landmark, "landmark"), (is_looped, "looped"), (index == story.steps.len(), "final")])
}

/// The classes that apply, separated by spaces.
fn class_list(classes: &[(bool, &str)]) -> String {
    classes.iter().filter(|(applies, _)| *applies).map(|(_, name)| *name).collect::<Vec<_>>().join(" ")
}

/// One state: the step that led to it, and every lane after that step.
fn section(
    story: &Story,
    explanation: &Explanation,
    message_index: &MessageIndex<'_>,
    index: usize,
) -> Markup {
    let scene = words::scene(story, index);
    let step = index.checked_sub(1).map(|step| &story.steps[step]);
    let before = index.checked_sub(1).map_or(&[][..], |before| &words::scene(story, before).lanes);
    let events = step.iter().flat_map(|step| step.events.iter().enumerate());
    let events: Vec<Markup> = events
        .filter_map(|(at, one)| event(story, message_index, Moment { step: index, event: at }, one))
        .collect();
    html! {
        "\n"
        section id={ "step-" (index) } class={ "state " (classes(story, index)) } data-name=(name(index)) {
            h2 {
                (name(index))
                @if let Some(step) = step.filter(|step| !step.action.is_empty()) {
                    " " span class="action" { (clean(&step.action)) }
                }
            }
            @if let Some(name) = landmark(story, index) { p class="badge landmark" { (name) } }
            @if let Some(remark) = explanation.remark(index) { p class="badge forbidden" { (clean(&remark)) } }
            @if loop_start(story) == Some(index) {
                p class="badge loop" { "The loop starts here and repeats forever." }
            }
            @if !events.is_empty() {
                ul class="events" { @for event in events { (event) } }
            } @else if index > 0 {
                p class="quiet" { "No visible events." }
            }
            @for (lane, view) in scene.lanes.iter().enumerate() {
                (card::card(story, lane, view, before.get(lane)))
            }
            @if index == story.steps.len() { (verdict(story, explanation)) }
            details {
                summary { "This state as JSON" @if !story.command.is_empty() { ", for " code { "--from" } } }
                pre { (serde_json::to_string_pretty(&scene.state).unwrap_or_default()) }
            }
        }
    }
}

/// An event as a list item. A message that ends as soon as it is sent has only one.
fn event(story: &Story, message_index: &MessageIndex<'_>, moment: Moment, event: &Event) -> Option<Markup> {
    let name = |lane: &usize| clean(&words::lane_name(story, *lane)).into_owned();
    let (at_once, known) = (message_index.ends_at_once(moment), message_index.at(moment));
    let sent = known.map_or_else(String::new, |(message, _)| match message.sent {
        Some(sent) => format!("sent in step\u{a0}{}", sent.step),
        None => "in flight at the start".to_string(),
    });
    let item = |class: &str, sign: char, what: String, text: &str, aside: &str| {
        html! {
            li class=(class) {
                span class="sign" aria-hidden="true" { (sign) }
                span class="what" { (what) }
                (code(text))
                @if !aside.is_empty() { " " span class="aside" { (aside) } }
            }
        }
    };
    Some(match event {
        Event::Send { .. } if at_once == Some(MessageOutcome::Lost) => return None,
        Event::Receive { .. } if message_index.ended_at_once(moment) => return None,
        Event::Send { from, to, text } => {
            let (sign, what) = match at_once {
                Some(_) => ('⇒', format!("{} to {}, delivered immediately", name(from), name(to))),
                None => ('→', format!("{} sends to {}", name(from), name(to))),
            };
            let goes_on = known.filter(|(message, _)| at_once.is_none() || message.ends.len() > 1);
            item("send", sign, what, text, &goes_on.map(|(message, _)| future(message)).unwrap_or_default())
        }
        Event::Receive { from, to, text } => {
            let aside = if message_index.is_again(moment) { format!("a duplicate, {sent}") } else { sent };
            item("receive", '⇥', format!("{} receives from {}", name(to), name(from)), text, &aside)
        }
        Event::Lose { from, to, text } => item(
            "lost alarm",
            '✗',
            format!("lost on its way from {} to {}", name(from), name(to)),
            text,
            &sent,
        ),
        Event::Note { lane, mark, text } => {
            let class = match mark {
                Mark::Crash | Mark::Truncate | Mark::Expire => "alarm",
                Mark::Elected => "elected",
                Mark::Commit => "commit",
                _ => "note",
            };
            item(class, words::sign(*mark), format!("{} {}", name(lane), clean(text)), "", "")
        }
    })
}

/// Describes what happens to a message after it is sent.
fn future(message: &Message<'_>) -> String {
    if message.ends.is_empty() {
        return "never delivered".to_string();
    }
    let ends: Vec<String> = message
        .ends
        .iter()
        .map(|end| match end.fate {
            MessageOutcome::Received => format!("arrives in step\u{a0}{}", end.at.step),
            MessageOutcome::Again => format!("again in step\u{a0}{}", end.at.step),
            MessageOutcome::Lost => format!("lost in step\u{a0}{}", end.at.step),
        })
        .collect();
    ends.join(", ")
}

fn verdict(story: &Story, explanation: &Explanation) -> Markup {
    html! {
        @if words::repeats(story).is_some() {
            p class="badge loop" {
                @if let Some(first) = loop_start(story) {
                    a href={ "#step-" (first) } { "Repeats from step " (first) " for ever." }
                } @else {
                    "The state never changes again."
                }
            }
        }
        div class="verdict" hidden[words::is_path(story)] {
            p { strong { (clean(&words::outcome(story))) } (code(&story.clause)) }
            p { "Expected: " (clean(&story.summary)) }
            p { (lines(&explanation.labelled_finding(story))) }
        }
    }
}

/// A space followed by `text` as code, or nothing if `text` is empty.
fn code(text: &str) -> Markup {
    html! { @if !text.is_empty() { " " code { (clean(text)) } } }
}
