//! The card that shows the full state of a lane, and what changed in it.

use std::collections::HashMap;

use maud::{Markup, html};

use super::class_list;
use crate::layout::hue;
use crate::words::{self, clean};
use crate::{LaneKind, LaneView, LogView, RecordView, Story};

pub(super) fn card(story: &Story, lane: usize, view: &LaneView, before: Option<&LaneView>) -> Markup {
    let changes = before.map(|before| words::changes(before, view)).unwrap_or_default();
    let was: HashMap<&str, &str> =
        changes.iter().map(|change| (change.name.as_str(), change.before.as_str())).collect();
    let changed = !changes.is_empty() || before.is_some_and(|before| before.log != view.log);
    let (name, role) = (words::lane_name(story, lane), words::role(view));
    // A field may also be named `role`, so compare the roles directly to detect a change.
    let role_was = before.map(words::role).filter(|was| *was != role);
    let kind = match story.lanes.get(lane).map(|lane| lane.kind) {
        Some(LaneKind::Service) => "service",
        Some(LaneKind::Client) => "client",
        Some(LaneKind::Node) | None => "node",
    };
    html! {
        article.lane.changed[changed].down[!view.up] {
            @if let Some(log) = &view.log {
                p class="caption" {
                    "end " (log.records.len())
                    @if let Some(mark) = log.high_watermark { " · high watermark " (mark) }
                    @if let Some(flushed) = log.flushed { " · on disk below " (flushed) }
                }
            }
            h3 {
                span class={ "name " (kind) } { (clean(&name)) }
                @if !role.is_empty() || role_was.is_some() {
                    " " span.role.leads[words::leads(view)].new[role_was.is_some()] { (clean(&role)) }
                }
                (former(role_was.as_deref().map(or_dash)))
            }
            @if !view.fields.is_empty() {
                dl class="fields" {
                    @for (name, value) in &view.fields {
                        @let was = was.get(name.as_str()).copied();
                        div class=[was.map(|_| "new")] {
                            dt { (clean(name)) }
                            dd { (clean(or_dash(value))) (former(was)) }
                        }
                    }
                }
            }
            @if let Some(log) = &view.log {
                (records(&clean(&name), log, before.and_then(|before| before.log.as_ref())))
            }
        }
    }
}

/// A log's records, followed by those that were truncated since `before`.
fn records(owner: &str, log: &LogView, before: Option<&LogView>) -> Markup {
    let (kept, cut) = words::kept_and_cut(log, before);
    let end = log.records.len() as u64;
    let item = |class: &str, title: String, record: &RecordView| {
        html! { li class=(class) title=(title) { (clean(&words::record(record))) } }
    };
    let held = (0..).zip(&log.records).map(|(offset, record)| {
        let committed = log.high_watermark.is_some_and(|mark| offset < mark);
        let flushed = log.flushed.is_none_or(|flushed| offset < flushed);
        let class = class_list(&[
            (true, &format!("h{}", hue(record.epoch))),
            (committed, "committed"),
            (log.high_watermark.is_some_and(|mark| mark.min(end) == offset + 1), "mark"),
            (log.high_watermark == Some(0) && offset == 0, "zero"),
            (!flushed, "unflushed"),
            (offset >= kept as u64, "fresh"),
        ]);
        let mut title = format!("offset {offset}, epoch {}", record.epoch);
        title.push_str(if committed { ", known here to be committed" } else { "" });
        title.push_str(if flushed { "" } else { ", not on disk" });
        item(&class, title, record)
    });
    let truncated = (kept..).zip(cut).map(|(offset, record)| {
        item("cut", format!("was at offset {offset}, epoch {}; truncated in this step", record.epoch), record)
    });
    html! {
        div.log.changed[before.is_some_and(|before| before != log)] {
            ol aria-label={ "log of " (owner) } {
                @for item in held.chain(truncated) { (item) }
                @if log.records.is_empty() && cut.is_empty() { li class="empty" { "empty" } }
            }
        }
    }
}

fn or_dash(value: &str) -> &str {
    if value.is_empty() { "-" } else { value }
}

/// A space followed by the previous value, struck through.
fn former(value: Option<&str>) -> Markup {
    html! { @if let Some(value) = value { " " del { (clean(value)) } } }
}
