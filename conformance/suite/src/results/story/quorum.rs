//! Converts quorum scenes into story steps.
//!
//! A message appears where it was first seen in flight, and where it was delivered or lost. A step that
//! delivers very many (such as `settle`) shows only those with new information. See [`MESSAGES_MAX`].

use std::collections::{BTreeMap, HashSet};

use highwater_model::trace::{Event, LaneView, LogView, Mark, RecordView};

use super::{Draft, lane_of, lane_view, note};
use crate::play::{Act, Played};
use crate::scenario::{Line, LiveStep, Member, NodeRef, Role, Scenario, Step as Does, VoterStep};
use crate::targets::{Entry, Envelope, NodeView};
use crate::wording::names;

/// A step with more messages than this omits those that carry nothing new.
const MESSAGES_MAX: usize = 14;

/// Builds the story's steps.
pub(super) fn steps(scenario: &Scenario, played: &Played) -> Vec<Draft> {
    let members = &scenario.quorum;
    let mut before: BTreeMap<Member, Option<NodeView>> = BTreeMap::new();
    let mut steps = Vec::new();
    // The final checks get their own scene if they fail.
    let end = Line { line: 0, step: Does::Settle };
    for (scene, line) in played.scenes.iter().zip(scenario.steps.iter().chain([&end])) {
        // If the quorum could no longer be observed, reuse the previous views.
        let after = if scene.views.is_empty() { before.clone() } else { scene.views.clone() };
        let mut events = step_events(members, &line.step);
        events.extend(messages(members, &scene.acts));
        for (lane, member) in members.iter().enumerate() {
            let seen = |views: &BTreeMap<Member, Option<NodeView>>| views.get(member).cloned().flatten();
            events.extend(changes(lane, seen(&before).as_ref(), seen(&after).as_ref()));
        }
        steps.push(Draft {
            action: scene.step.clone(),
            is_quiet: events.is_empty() && matches!(line.step, Does::Expect(_)),
            events,
            lanes: members.iter().map(|member| lane(after.get(member).and_then(Option::as_ref))).collect(),
            about: line.step.members().first().map_or(0, |member| lane_of(members, *member)),
        });
        before = after;
    }
    steps
}

/// Returns events for what the step itself does to a node.
fn step_events(members: &[Member], step: &Does) -> Vec<Event> {
    if let Does::Heal { node: None } = step {
        return (0..members.len()).map(|lane| note(lane, Mark::Plain, "is reached again")).collect();
    }
    let event = node_change(step)
        .and_then(|(who, mark, text)| Some(note(lane_of(members, who.member()?), mark, text)));
    event.into_iter().collect()
}

/// Returns the one node that a step acts on, and what it does to it.
fn node_change(step: &Does) -> Option<(NodeRef, Mark, String)> {
    Some(match step {
        Does::Kill { node } => (*node, Mark::Crash, "is killed".to_owned()),
        Does::Crash { node } => (*node, Mark::Crash, "crashes, and loses what it has not flushed".to_owned()),
        Does::Start { node } => (*node, Mark::Restart, "starts".to_owned()),
        Does::Wipe { node } => (*node, Mark::Restart, "comes back on a blank disk".to_owned()),
        Does::Cut { from, to } => (*to, Mark::Plain, format!("no longer hears {from}")),
        Does::Isolate { node } => (*node, Mark::Plain, "is cut off".to_owned()),
        Does::Heal { node } => ((*node)?, Mark::Plain, "is reached again".to_owned()),
        Does::Append { node, value, refused: false } => {
            (NodeRef::Node(*node), Mark::Append, format!("is given {value}"))
        }
        Does::Append { node, value, refused: true } => {
            (NodeRef::Node(*node), Mark::Plain, format!("is given {value}, and must refuse it"))
        }
        Does::Resign { node } => (NodeRef::Node(*node), Mark::Plain, "is asked to resign".to_owned()),
        Does::Live(LiveStep::Reconfigure { voters, at }) => {
            ((*at)?, Mark::Append, format!("is asked for the voters {}", names(voters)))
        }
        Does::Live(LiveStep::Read { at }) => (*at, Mark::Plain, "is asked for a read".to_owned()),
        Does::Live(LiveStep::Transfer { from, to }) => {
            (*from, Mark::Plain, format!("is asked to hand over to {to}"))
        }
        Does::Voters(VoterStep::Add(add)) => {
            (add.at?.into(), Mark::Append, format!("is asked to add {}", add.voter))
        }
        Does::Voters(VoterStep::Remove(remove)) => {
            (remove.at?.into(), Mark::Append, format!("is asked to remove {}", remove.voter))
        }
        Does::Voters(VoterStep::Snapshot(node)) => {
            ((*node).into(), Mark::Plain, "takes a snapshot".to_owned())
        }
        _ => return None,
    })
}

fn messages(members: &[Member], acts: &[Act]) -> Vec<Event> {
    let count = acts.iter().filter(|act| matches!(act, Act::Delivered(_))).count();
    let idle = if count > MESSAGES_MAX { idle(acts) } else { HashSet::new() };
    let lane = |member: Member| lane_of(members, member);
    let event = |act: &Act| match act {
        Act::Sent(message) | Act::Delivered(message) | Act::Copied(message) | Act::Lost(message) => {
            let (from, to, text) = (lane(message.from), lane(message.to), words(message));
            (!idle.contains(&message.id)).then_some(match act {
                Act::Sent(_) => Event::Send { from, to, text },
                Act::Lost(_) => Event::Lose { from, to, text },
                _ => Event::Receive { from, to, text },
            })
        }
        Act::Expired(node) => Some(note(lane(*node), Mark::Timeout, "its timer runs out")),
        Act::Asked(exchange) => Some(note(lane(exchange.node), Mark::Plain, super::probe(exchange))),
        _ => None,
    };
    let omitted = format!("and {} more messages that change nothing", idle.len());
    acts.iter().filter_map(event).chain((!idle.is_empty()).then(|| note(0, Mark::Plain, omitted))).collect()
}

/// Returns the messages that are sent and delivered within a step and repeat an earlier one in that step on
/// the same link.
fn idle(acts: &[Act]) -> HashSet<u64> {
    let (mut sent, mut delivered, mut idle) = (HashSet::new(), HashSet::new(), HashSet::new());
    for act in acts {
        match act {
            Act::Sent(envelope) => _ = sent.insert(envelope.id),
            Act::Delivered(envelope) if !delivered.insert((envelope.from, envelope.to, words(envelope))) => {
                _ = idle.insert(envelope.id)
            }
            _ => {}
        }
    }
    idle.retain(|id| sent.contains(id));
    idle
}

fn words(envelope: &Envelope) -> String {
    let kind = envelope.kind.word().replace('-', " ");
    if envelope.text.is_empty() { kind } else { format!("{kind}: {}", envelope.text) }
}

/// Returns events for a node's state changes.
fn changes(lane: usize, before: Option<&NodeView>, after: Option<&NodeView>) -> Vec<Event> {
    let Some(after) = after else { return Vec::new() };
    let mut events = Vec::new();
    let mut note = |mark: Mark, text: String| events.push(Event::Note { lane, mark, text });
    let led = before.filter(|before| before.role == Role::Leader).map(|before| before.epoch);
    let leads = (after.role == Role::Leader).then_some(after.epoch);
    match (led, leads) {
        (led, Some(epoch)) if led != Some(epoch) => note(Mark::Elected, format!("leads epoch {epoch}")),
        (Some(epoch), None) => note(Mark::Deposed, format!("leads epoch {epoch} no more")),
        _ => {}
    }
    let Some(before) = before else { return events };
    let kept = before.log.iter().zip(&after.log).take_while(|(was, is)| was == is).count();
    let same_start = before.log_start == after.log_start;
    if same_start && kept < before.log.len() {
        note(Mark::Truncate, format!("truncates its log at offset {}", after.log_start + kept as u64));
    }
    if after.committed > before.committed {
        note(Mark::Commit, format!("moves its high watermark to {}", after.committed));
    }
    events
}

/// Builds a node's lane. `view` is `None` if the node is down.
fn lane(view: Option<&NodeView>) -> LaneView {
    let Some(view) = view else { return lane_view(false, "") };
    let mut fields = vec![("epoch".to_owned(), view.epoch.to_string())];
    let mut named = |name: &str, member: Option<Member>| {
        fields.extend(member.map(|member| (name.to_owned(), member.to_string())));
    };
    named("leader", view.leader.filter(|_| view.role != Role::Leader));
    named("voted", view.voted);
    if view.log_start > 0 {
        fields.push(("log starts at".to_owned(), view.log_start.to_string()));
    }
    // Targets do not say what a control record is, but a leader's first one opens its epoch.
    let record = |(at, entry): (usize, &Entry)| {
        let opens =
            at.checked_sub(1).map_or(view.log_start == 0, |before| view.log[before].epoch < entry.epoch);
        let control = if opens && entry.epoch > 0 { "LC" } else { "ctl" };
        RecordView { epoch: entry.epoch, value: entry.value.as_deref().unwrap_or(control).to_owned() }
    };
    // A diagram's log starts at 0, so the records replaced by a snapshot are drawn as one placeholder.
    let gap = (view.log_start > 0).then(|| RecordView { epoch: 0, value: "…".to_owned() });
    let shift = view.log_start - u64::from(gap.is_some());
    let records = gap.into_iter().chain(view.log.iter().enumerate().map(record)).collect();
    let log = LogView { records, high_watermark: Some(view.committed.saturating_sub(shift)), flushed: None };
    LaneView { fields, log: Some(log), ..lane_view(true, view.role.word()) }
}
