//! How a step of a story differs from the same step under the correct rules.

use serde_json::Value;

use super::phrases;
use crate::{Event, LaneView, Mark, Step, Story, words};

/// How many differing values a sentence names.
const VALUES_MAX: usize = 2;

#[derive(Default)]
pub(super) struct Difference {
    /// The events that only the story's step has.
    extra: Vec<Event>,
    /// The correct step, with the events that only it has.
    missing: Option<Step>,
    /// Each differing value, as in `n1 with epoch 0 instead of 1`.
    values: Vec<String>,
    /// Whether the step cannot be taken at all.
    is_impossible: bool,
}

impl Difference {
    /// Compares the step from state `from` with `correct`. `with_hidden` also compares what no lane shows.
    pub(super) fn between(story: &Story, from: usize, correct: &Step, with_hidden: bool) -> Self {
        let step = &story.steps[from];
        let only = |one: &Step, other: &Step| -> Vec<Event> {
            let differs =
                |event: &&Event| !matches!(event, Event::Lose { .. }) && !other.events.contains(event);
            one.events.iter().filter(differs).cloned().collect()
        };
        let (extra, missing) = (only(step, correct), only(correct, step));
        let mut values = Vec::new();
        for (lane, (is, due)) in step.scene.lanes.iter().zip(&correct.scene.lanes).enumerate() {
            shown_values(&words::lane_name(story, lane), is, due, &mut values);
        }
        // A model may drop a message that its receiver will ignore. Handling it is then the step that differs.
        let only_sends = extra.iter().all(|event| matches!(event, Event::Send { .. }));
        if values.is_empty() && missing.is_empty() && only_sends {
            if !with_hidden {
                return Self::default();
            }
            hidden_values("", &step.scene.state, &correct.scene.state, &mut values);
        }
        let missing = (!missing.is_empty()).then(|| Step { events: missing, ..correct.clone() });
        Self { extra, missing, values, is_impossible: false }
    }

    /// For a step that cannot be taken. It is compared with the one of `others` that has the same cause, if any has.
    pub(super) fn impossible(story: &Story, from: usize, others: &[Step]) -> Self {
        let step = &story.steps[from];
        let is_alike =
            |other: &&Step| other.action == step.action && other.events.first() == step.events.first();
        let missing =
            others.iter().find(is_alike).and_then(|other| Self::between(story, from, other, false).missing);
        Self { extra: step.events.clone(), missing, values: Vec::new(), is_impossible: true }
    }

    pub(super) fn size(&self) -> usize {
        self.extra.len() + self.missing.as_ref().map_or(0, |step| step.events.len()) + self.values.len()
    }

    /// What happens, and what would under the correct rules.
    pub(super) fn describe(mut self, story: &Story, from: usize) -> (String, Option<String>) {
        let step = &story.steps[from];
        // The response to a wrong commit differs too, which says nothing new.
        let commits = self.extra.iter().any(|event| matches!(event, Event::Note { mark: Mark::Commit, .. }));
        let says_more = |correct: &Step| {
            !commits || correct.events.iter().any(|event| matches!(event, Event::Note { .. }))
        };
        let instead = self.missing.filter(says_more).map(|correct| phrases::step(story, from, &correct));
        if !self.extra.is_empty() {
            let has = |kind: fn(&Event) -> bool| self.extra.iter().any(kind);
            let only_arrives = self.is_impossible
                && has(|event| matches!(event, Event::Receive { .. }))
                && !has(|event| matches!(event, Event::Note { .. }));
            let happens = phrases::step(story, from, &Step { events: self.extra, ..step.clone() });
            return (if only_arrives { happens + ", and it is accepted" } else { happens }, instead);
        }
        self.values.truncate(VALUES_MAX);
        let effect = if self.values.is_empty() {
            "but leaves out a message".to_owned()
        } else {
            format!("which leaves {}", self.values.join(", and "))
        };
        (format!("{}, {effect}", phrases::step(story, from, step)), instead)
    }
}

fn shown_values(lane: &str, is: &LaneView, due: &LaneView, values: &mut Vec<String>) {
    for words::Change { name, before: due, after: is } in words::changes(due, is) {
        values.push(match (is.as_str(), due.as_str()) {
            ("-", _) => format!("{lane} without {name}={due}"),
            (_, "-") => format!("{lane} with {name}={is}"),
            _ => format!("{lane} with {name}={is} instead of {due}"),
        });
    }
    let (Some(is), Some(due)) = (&is.log, &due.log) else { return };
    let unflushed =
        is.records.iter().zip(0..).find(|(_, at)| {
            is.flushed.is_some_and(|end| *at >= end) && due.flushed.is_none_or(|end| *at < end)
        });
    match unflushed {
        Some((record, _)) if is.records == due.records => {
            values.push(format!("{lane} with {} not on disk", words::record(record)))
        }
        _ if is != due => {
            values.push(format!("{lane} with the log {} instead of {}", words::log(is), words::log(due)))
        }
        _ => {}
    }
}

fn hidden_values(path: &str, is: &Value, due: &Value, values: &mut Vec<String>) {
    match (is, due) {
        _ if is == due => {}
        (Value::Object(one), Value::Object(other))
            if one.keys().any(|key| !key.starts_with('#')) && one.get("tag") == other.get("tag") =>
        {
            for key in one.keys().chain(other.keys().filter(|key| !one.contains_key(*key))) {
                let is_variant = key == "value" && one.contains_key("tag");
                let path = if is_variant { path.to_owned() } else { format!("{path}.{key}") };
                hidden_values(&path, &is[key], &due[key], values);
            }
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            for (at, (is, due)) in one.iter().zip(other).enumerate() {
                hidden_values(&format!("{path}[{at}]"), is, due, values);
            }
        }
        _ => {
            let (is, due) = (crate::itf::text(is), crate::itf::text(due));
            values.push(format!("{} at {is} instead of {due}", path.trim_start_matches('.')));
        }
    }
}
