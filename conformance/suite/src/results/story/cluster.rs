//! Converts cluster scenes into story steps: node failures and restarts, leader changes, and responses to
//! clients.
//!
//! The last lane is for the clients. A node's lane shows its own view of each topic.

use std::collections::{BTreeMap, BTreeSet};

use highwater_model::trace::{Event, LaneView, Mark};

use super::{Draft, bracketed, lane_of, lane_view};
use crate::play::cluster::{Outcome, PartitionReport, View};
use crate::play::{Act, Played};
use crate::scenario::{Member, Scenario, Step as Does};
use crate::wording::{join, names_or, prefixed};

/// Builds the story's steps.
pub(super) fn steps(scenario: &Scenario, played: &Played) -> Vec<Draft> {
    let members = &scenario.cluster;
    // The head's topics are created first, and everything is read at the end.
    let in_head = scenario.topics.len();
    let mut before = View::default();
    let mut steps = Vec::new();
    for (place, scene) in played.scenes.iter().enumerate() {
        let step = place.checked_sub(in_head).and_then(|place| scenario.steps.get(place));
        // If the cluster could no longer be observed, reuse the previous view.
        let after = scene.cluster.clone().unwrap_or_else(|| before.clone());
        let states = |view: &View| (view.down.clone(), view.paused.clone(), view.cut.clone());
        let mut events =
            fault_events(members, step.map(|line| &line.step), &states(&before), &states(&after));
        events.extend(step.and_then(|line| late(members, &line.step)));
        events.extend(scene.acts.iter().filter_map(|act| client(members, act)));
        for member in members {
            events.extend(changes(members, *member, &before, &after));
        }
        let named = step.and_then(|line| line.step.members().first().copied());
        let is_expectation = step.is_some_and(|line| matches!(line.step, Does::Expect(_)));
        steps.push(Draft {
            action: scene.step.clone(),
            is_quiet: events.is_empty() && is_expectation,
            events,
            lanes: members.iter().map(|member| lane(*member, &after)).chain([lane_view(true, "")]).collect(),
            about: named.map_or(members.len(), |member| lane_of(members, member)),
        });
        before = after;
    }
    steps
}

/// Nodes that are down, nodes that are paused, and links that are cut.
type States = (BTreeSet<Member>, BTreeSet<Member>, BTreeSet<(Member, Member)>);

/// Returns events for nodes that fail or come back, and links that are cut or healed.
pub(super) fn fault_events(
    members: &[Member],
    step: Option<&Does>,
    before: &States,
    after: &States,
) -> Vec<Event> {
    let mut events = Vec::new();
    for (lane, member) in members.iter().enumerate() {
        let mut note = |mark: Mark, text: &str| events.push(super::note(lane, mark, text));
        let how = match step {
            Some(Does::Crash { .. }) => "crashes, and loses what it has not flushed",
            Some(Does::Stop { .. }) => "stops in good order",
            _ => "is killed",
        };
        match (before.0.contains(member), after.0.contains(member)) {
            (false, true) => note(Mark::Crash, how),
            (true, false) => note(Mark::Restart, "starts"),
            _ => {}
        }
        match (before.1.contains(member), after.1.contains(member)) {
            (false, true) => note(Mark::Plain, "stands still"),
            (true, false) => note(Mark::Plain, "goes on"),
            _ => {}
        }
        let unheard = |states: &States| -> Vec<String> {
            states.2.iter().filter(|(_, to)| to == member).map(|(from, _)| from.to_string()).collect()
        };
        match unheard(after) {
            is if is == unheard(before) => {}
            is if is.is_empty() => note(Mark::Plain, "hears all again"),
            is => note(Mark::Plain, &format!("does not hear {}", is.join(", "))),
        }
    }
    events
}

/// Returns the event for delivering or dropping a held message.
fn late(members: &[Member], step: &Does) -> Option<Event> {
    let (selector, expected) = match step {
        Does::Deliver(selector) => (selector, "arrives late"),
        Does::Drop(selector) => (selector, "is lost"),
        _ => return None,
    };
    let text = format!("{} of {} {expected}", selector.kind.word().replace('-', " "), selector.from);
    Some(Event::Note { lane: lane_of(members, selector.to), mark: Mark::Plain, text })
}

/// Returns the event for a client's request and its response. A read from a given node is in that node's lane.
fn client(members: &[Member], act: &Act) -> Option<Event> {
    let note = |mark: Mark, text: String| Some(Event::Note { lane: members.len(), mark, text });
    let at = |node: Member, text: String| Some(super::note(lane_of(members, node), Mark::Plain, text));
    match act {
        Act::Produced(produced) => {
            let mark = match produced.outcome {
                Outcome::Acknowledged { .. } => Mark::Commit,
                Outcome::Sent => Mark::Append,
                Outcome::Refused | Outcome::InDoubt => Mark::Plain,
            };
            let (to, reported) = (prefixed(" to ", produced.to), bracketed(&produced.told));
            note(
                mark,
                format!("{} in {}{to}: {}{reported}", produced.value, produced.topic, produced.outcome),
            )
        }
        Act::Consumed(consumed) => {
            let values = names_or(consumed.records.iter().map(|(_, value)| value), "nothing");
            match consumed.at {
                Some(node) => at(node, format!("serves {values} from {}", consumed.topic)),
                None => note(Mark::Plain, format!("read {values} from {}", consumed.topic)),
            }
        }
        Act::Asked(exchange) => at(exchange.node, super::probe(exchange)),
        _ => None,
    }
}

/// Returns the topics that a node claims to lead, with their epochs.
fn led(member: Member, view: &View) -> BTreeMap<&str, u64> {
    let epoch = |said: &BTreeMap<Member, PartitionReport>| {
        let partition = said.get(&member)?.partition.as_ref()?;
        (partition.leader == Some(member)).then_some(partition.leader_epoch)
    };
    view.topics.iter().filter_map(|(topic, said)| Some((topic.as_str(), epoch(said)?))).collect()
}

fn changes(members: &[Member], member: Member, before: &View, after: &View) -> Vec<Event> {
    let mut events = Vec::new();
    let mut note =
        |mark: Mark, text: String| events.push(Event::Note { lane: lane_of(members, member), mark, text });
    if after.down.contains(&member) || after.paused.contains(&member) {
        return events;
    }
    let (was, is) = (led(member, before), led(member, after));
    for (topic, epoch) in &is {
        if was.get(topic) != Some(epoch) {
            note(Mark::Elected, format!("leads {topic} in epoch {epoch}"));
        }
    }
    for (topic, epoch) in was.iter().filter(|(topic, _)| !is.contains_key(*topic)) {
        note(Mark::Deposed, format!("stops leading {topic}, which it led in epoch {epoch}"));
    }
    let mark = |view: &View, topic: &str| view.topics.get(topic)?.get(&member)?.replica?.high_watermark;
    for topic in after.topics.keys() {
        let (was, is) = (mark(before, topic), mark(after, topic));
        if let Some(is) = is.filter(|is| was.is_some_and(|was| was < *is)) {
            note(Mark::Commit, format!("moves the high watermark of {topic} to {is}"));
        }
    }
    events
}

fn lane(member: Member, view: &View) -> LaneView {
    if view.down.contains(&member) {
        return lane_view(false, "");
    }
    if view.paused.contains(&member) {
        return lane_view(false, "paused");
    }
    let led = led(member, view);
    let mut lane = lane_view(true, if led.is_empty() { "broker" } else { "leader" });
    let mut field = |name: String, value: String| lane.fields.push((name, value));
    // Diagrams are coloured by epoch.
    if let Some(epoch) = led.values().next() {
        field("epoch".to_owned(), epoch.to_string());
    }
    for (topic, said) in &view.topics {
        let Some(PartitionReport { partition, replica }) = said.get(&member) else { continue };
        if let Some(partition) = partition {
            let leader = names_or(partition.leader, "nobody");
            field(topic.clone(), format!("{leader} in epoch {}", partition.leader_epoch));
            field(format!("{topic} ISR"), join(&partition.isr, ","));
            if !partition.elr.is_empty() {
                field(format!("{topic} ELR"), join(&partition.elr, ","));
            }
        }
        for (name, offset) in
            replica.iter().flat_map(|own| [("LEO", own.log_end), ("HW", own.high_watermark)])
        {
            if let Some(offset) = offset {
                field(format!("{topic} {name}"), offset.to_string());
            }
        }
    }
    if let Some(Some(controller)) = view.controller.get(&member) {
        lane.fields.push(("controller".to_owned(), controller.to_string()));
    }
    lane
}
