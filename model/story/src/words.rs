//! Phrases that all renderers share.

use std::borrow::Cow;

use super::{Event, LaneView, LogView, Mark, RecordView, Story};

/// How a story ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// A property is violated.
    Violation,
    /// A witness is reached, or the story is about no property.
    Witness,
}

/// How `story` ends.
pub fn ending(story: &Story) -> Ending {
    if story.kind == "sometimes" || is_path(story) { Ending::Witness } else { Ending::Violation }
}

/// Whether `story` is about no property, and so has no verdict.
pub(crate) fn is_path(story: &Story) -> bool {
    story.kind == "path"
}

/// The model and what was switched in it: `kraft with A01 commit-old-epoch`.
pub fn subject(story: &Story) -> String {
    match &story.switched {
        Some(switched) if switched.starts_with("without ") => format!("{} {switched}", story.model),
        Some(switched) => format!("{} with {switched}", story.model),
        None => story.model.clone(),
    }
}

/// The property's outcome: `leader-completeness is violated after 12 steps`.
pub fn outcome(story: &Story) -> String {
    let after = after_steps(story.steps.len());
    match (story.kind.as_str(), repeats(story)) {
        ("path", _) => format!("the state {after}"),
        ("sometimes", _) => format!("{} is reached {after}", story.claim),
        ("deadlock", _) => format!("deadlock {after}"),
        (_, Some(Repeat::Steps { first, last })) if first == last => {
            format!("{} is never met: step {first} repeats for ever", story.claim)
        }
        (_, Some(Repeat::Steps { first, last })) => {
            format!("{} is never met: steps {first} to {last} repeat for ever", story.claim)
        }
        (_, Some(Repeat::Stays)) => format!("{} is never met: nothing changes any more {after}", story.claim),
        ("leads-to", None) => format!("{} is never met: the run ends {after}", story.claim),
        (_, None) => format!("{} is violated {after}", story.claim),
    }
}

fn after_steps(count: usize) -> String {
    match count {
        0 => "at the start".to_string(),
        1 => "after 1 step".to_string(),
        _ => format!("after {count} steps"),
    }
}

/// What was found, in one line, for the end of a story.
pub fn found(story: &Story) -> String {
    let state = match story.steps.len() {
        0 => "the state at the start".to_string(),
        last => format!("the state after step {last}"),
    };
    match (story.kind.as_str(), repeats(story)) {
        ("path", _) => state,
        ("sometimes", _) => format!("{state} is a witness"),
        ("deadlock", _) => format!("no step is possible in {state}, and a liveness goal is still unmet"),
        (_, Some(Repeat::Steps { first, last })) if first == last => {
            format!("a fair behaviour in which step {first} repeats for ever")
        }
        (_, Some(Repeat::Steps { first, last })) => {
            format!("a fair behaviour in which steps {first} to {last} repeat for ever")
        }
        (_, Some(Repeat::Stays)) => format!("a fair behaviour that stays in {state} for ever"),
        ("leads-to", None) => format!("no step is possible in {state}, and the goal was not reached"),
        (_, None) => format!("{state} violates it"),
    }
}

/// What a lasso repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// These steps, numbered from 1.
    Steps {
        /// The first step of the loop.
        first: usize,
        /// The last step of the story.
        last: usize,
    },
    /// No step: the last state never changes.
    Stays,
}

/// What `story` repeats for ever, if it is a lasso.
pub fn repeats(story: &Story) -> Option<Repeat> {
    let last = story.steps.len();
    let to = story.loop_to?;
    Some(if to < last { Repeat::Steps { first: to + 1, last } } else { Repeat::Stays })
}

/// A lane's name; an unknown lane is shown as `?4`.
pub fn lane_name(story: &Story, lane: usize) -> Cow<'_, str> {
    match story.lanes.get(lane) {
        Some(lane) => Cow::Borrowed(&lane.name),
        None => Cow::Owned(format!("?{}", lane.saturating_add(1))),
    }
}

/// The scene after step `index`; 0 is the start.
pub fn scene(story: &Story, index: usize) -> &super::Scene {
    match index.checked_sub(1).and_then(|step| story.steps.get(step)) {
        Some(step) => &step.scene,
        None => &story.start,
    }
}

/// A lane's epoch (or term), taken from its fields.
pub fn epoch(view: &LaneView) -> Option<&str> {
    let is_epoch = |(name, _): &&(String, String)| name == "epoch" || name == "term";
    view.fields.iter().find(is_epoch).map(|(_, value)| value.as_str())
}

/// What a lane calls its epoch.
pub(crate) fn epoch_word(view: &LaneView) -> &'static str {
    if view.fields.iter().any(|(name, _)| name == "term") { "term" } else { "epoch" }
}

/// Whether a lane believes that it is the leader.
pub fn leads(view: &LaneView) -> bool {
    view.role.starts_with("lead") || matches!(view.role.as_str(), "controller" | "active")
}

/// The state of a lane in a word or two: `leader`, `down`, `paused`.
pub fn role(view: &LaneView) -> String {
    match (view.up, view.role.as_str()) {
        (true, role) => role.to_string(),
        (false, "") => "down".to_string(),
        (false, role) if matches!(role, "down" | "crashed" | "paused" | "stopped") => role.to_string(),
        (false, role) => format!("{role}, down"),
    }
}

/// One changed value in a lane. A missing value is `-`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// `role`, `log`, or a field's name.
    pub name: String,
    /// The value before.
    pub before: String,
    /// The value after.
    pub after: String,
}

/// The changes to one lane's role and fields, role first. The log is not included.
pub fn changes(before: &LaneView, after: &LaneView) -> Vec<Change> {
    let mut changes = Vec::new();
    let mut note = |name: &str, before: Option<&str>, after: Option<&str>| {
        if before != after {
            let or_none = |value: Option<&str>| match value {
                None | Some("") => "-".to_string(),
                Some(value) => value.to_string(),
            };
            changes.push(Change { name: name.to_string(), before: or_none(before), after: or_none(after) });
        }
    };
    let (was, is) = (role(before), role(after));
    note("role", Some(&was), Some(&is));
    // Models list the same fields in the same order in every state. If not, report fields as removed and
    // added.
    let same_names = before.fields.iter().map(|field| &field.0).eq(after.fields.iter().map(|field| &field.0));
    if same_names {
        for ((name, was), (_, is)) in before.fields.iter().zip(&after.fields) {
            note(name, Some(was), Some(is));
        }
        return changes;
    }
    let find = |fields: &[(String, String)]| -> std::collections::HashMap<String, String> {
        fields.iter().cloned().collect()
    };
    let (olds, news) = (find(&before.fields), find(&after.fields));
    for (name, was) in &before.fields {
        note(name, Some(was), news.get(name).map(String::as_str));
    }
    for (name, is) in after.fields.iter().filter(|(name, _)| !olds.contains_key(name)) {
        note(name, None, Some(is));
    }
    changes
}

/// `x@2`: a record's value and epoch. Nothing else is written with `@`.
pub(crate) fn record(record: &RecordView) -> String {
    format!("{}@{}", record.value, record.epoch)
}

/// Formats a log on one line, as in `[x@1 LC@2 | ~y@2]`. The bar is the high watermark, and a tilde marks a
/// record that is not on disk.
pub fn log(log: &LogView) -> String {
    let mut parts: Vec<String> = Vec::with_capacity(log.records.len() + 1);
    let mut bar = log.high_watermark;
    for (offset, record) in (0u64..).zip(&log.records) {
        if bar == Some(offset) {
            parts.push("|".to_string());
            bar = None;
        }
        let tilde = if log.flushed.is_some_and(|flushed| offset >= flushed) { "~" } else { "" };
        parts.push(format!("{tilde}{}", self::record(record)));
    }
    match bar {
        Some(at) if at == log.records.len() as u64 => parts.push("|".to_string()),
        // Only a broken protocol puts the high watermark past the end of the log.
        Some(at) => parts.push(format!("… |{at}")),
        None => {}
    }
    format!("[{}]", parts.join(" "))
}

/// The log of a lane, if it has one.
pub fn log_of(view: &LaneView) -> Option<String> {
    view.log.as_ref().map(log)
}

/// An event as a sentence: `n1 sends n2: Vote epoch=1`.
pub fn sentence(story: &Story, event: &Event, again: bool) -> String {
    let name = |lane: &usize| lane_name(story, *lane);
    match event {
        Event::Send { from, to, text } => format!("{} sends {}: {text}", name(from), name(to)),
        Event::Receive { from, to, text } => {
            let again = if again { " again" } else { "" };
            format!("{} receives from {}{again}: {text}", name(to), name(from))
        }
        Event::Lose { from, to, text } => {
            format!("lost on the way from {} to {}: {text}", name(from), name(to))
        }
        Event::Note { lane, text, .. } => format!("{} {text}", name(lane)),
    }
}

/// The symbol for a mark in a transcript.
pub fn sign(mark: Mark) -> char {
    match mark {
        Mark::Plain => '·',
        Mark::Timeout => '◷',
        Mark::Elected => '★',
        Mark::Deposed => '☆',
        Mark::Append => '+',
        Mark::Truncate => '−',
        Mark::Commit => '✓',
        Mark::Crash => '✝',
        Mark::Restart => '↻',
        Mark::Expire => '⊘',
    }
}

/// `text` made safe for terminals and XML: control characters become `�`, and line breaks `⏎`.
pub fn clean(text: &str) -> Cow<'_, str> {
    let bad = |character: char| {
        character.is_control()
            || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
    };
    if !text.contains(bad) {
        return Cow::Borrowed(text);
    }
    let mend = |character: char| match character {
        '\n' => '⏎',
        '\t' => ' ',
        character if bad(character) => '\u{fffd}',
        character => character,
    };
    Cow::Owned(text.chars().map(mend).collect())
}

/// How many records a log has kept since `before`, and those that it has lost.
pub(super) fn kept_and_cut<'a>(log: &LogView, before: Option<&'a LogView>) -> (usize, &'a [RecordView]) {
    let Some(before) = before else { return (log.records.len(), &[]) };
    let kept = before.records.iter().zip(&log.records).take_while(|(was, is)| was == is).count();
    (kept, &before.records[kept..])
}
