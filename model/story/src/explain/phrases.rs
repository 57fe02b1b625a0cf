//! Turns steps and lanes into parts of sentences.

use crate::words::epoch_word;
use crate::{Event, LaneKind, LaneView, Mark, Step, Story, words};

/// `a`, `a and b`, or `a, b and c`.
pub(super) fn list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [only] => only.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Adds a capital and a full stop.
pub(super) fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let capital = letters.next().map(|first| first.to_ascii_uppercase());
    capital.into_iter().chain(letters).chain(['.']).collect()
}

/// What each lane does in a step from state `from`. If there are notes, only a message that causes them is named.
pub(super) fn step(story: &Story, from: usize, step: &Step) -> String {
    let name = |lane: usize| words::lane_name(story, lane);
    let has_notes = step.events.iter().any(|event| matches!(event, Event::Note { .. }));
    let mut lanes: Vec<(usize, Vec<String>)> = Vec::new();
    for (at, event) in step.events.iter().enumerate() {
        let (lane, phrase) = match event {
            Event::Note { lane, mark, text } => {
                let is_watermark = *mark == Mark::Commit && text.starts_with("moves its");
                let commit = commit(&words::scene(story, from).lanes, &step.scene.lanes, *lane);
                (*lane, commit.filter(|_| is_watermark).unwrap_or_else(|| text.clone()))
            }
            Event::Send { from, to, text } if at == 0 || !has_notes => {
                (*from, format!("sends {} “{text}”", name(*to)))
            }
            Event::Receive { from, to, text } if at == 0 => {
                (*to, format!("receives “{text}” from {}", name(*from)))
            }
            Event::Lose { from, to, text } if step.events.len() == 1 => {
                (*to, format!("never receives “{text}” from {}", name(*from)))
            }
            _ => continue,
        };
        match lanes.last_mut() {
            Some((last, phrases)) if *last == lane => phrases.push(phrase),
            _ => lanes.push((lane, vec![phrase])),
        }
    }
    if lanes.is_empty() {
        return format!("the action is {}", step.action);
    }
    let parts = lanes.iter().map(|(lane, phrases)| format!("{} {}", name(*lane), list(phrases)));
    parts.collect::<Vec<_>>().join("; ")
}

/// The records that a lane's high watermark passes in a step.
fn commit(before: &[LaneView], after: &[LaneView], lane: usize) -> Option<String> {
    let (was, is) = (before.get(lane)?, after.get(lane)?);
    let records = is.log.as_ref()?.records.get(high_watermark(was)..high_watermark(is))?;
    let (last, names) = (records.last()?, list(&records.iter().map(words::record).collect::<Vec<_>>()));
    let word = epoch_word(is);
    Some(match epoch(is) {
        _ if !acts_as_leader(was, is) => format!("counts {names} as committed"),
        Some(own) if last.epoch < own => {
            format!("commits {names}, a record of {word} {}, while leading {word} {own}", last.epoch)
        }
        _ => format!("commits {names}"),
    })
}

/// Whether a lane leads after a step, or has resigned in it.
pub(super) fn acts_as_leader(was: &LaneView, is: &LaneView) -> bool {
    words::leads(is) || words::leads(was) && epoch(was) == epoch(is)
}

/// The role, epoch and log of each node in a state.
pub(super) fn nodes(story: &Story, state: usize) -> String {
    let views = story.lanes.iter().zip(&words::scene(story, state).lanes);
    let nodes = views.filter(|(lane, view)| lane.kind == LaneKind::Node && !view.role.is_empty());
    let parts = nodes.map(|(lane, view)| {
        if !view.up {
            return format!("{} is down", lane.name);
        }
        let epoch = epoch(view).map(|epoch| format!(" in {} {epoch}", epoch_word(view))).unwrap_or_default();
        let log = view.log.as_ref().filter(|log| !log.records.is_empty());
        let log = log.map(|log| format!(" with {}", words::log(log))).unwrap_or_default();
        format!("{} is {}{epoch}{log}", lane.name, words::role(view))
    });
    parts.collect::<Vec<_>>().join("; ")
}

pub(super) fn epoch(view: &LaneView) -> Option<u64> {
    words::epoch(view)?.parse().ok()
}

pub(super) fn high_watermark(view: &LaneView) -> usize {
    let offset = view.log.as_ref().and_then(|log| log.high_watermark);
    usize::try_from(offset.unwrap_or(0)).unwrap_or(usize::MAX)
}
