//! Cuts a history down to an anomaly, and shows that as text or as a diagram.

use std::collections::{BTreeMap, BTreeSet};

use highwater_story::{Event, Lane, LaneKind, LaneView, Mark, Scene, Step, Story};

use crate::Anomaly;
use crate::operation::{Action, Fault, Node, Operation, Outcome, Protocol, Time};

/// How many faults and elections are shown. Each message takes the place of one, down to the minimum. The cut history has them all.
const EVENTS_MAX: usize = 14;
const EVENTS_MIN: usize = 4;

/// A failure that no operation shows is drawn with this many of the requests that failed in this time before it.
const FAILED_MAX: usize = 6;
const RECENT: Time = 15_000_000;

/// The longest note that a diagram shows in full.
const NOTE_MAX: usize = 44;

fn faults<T: Protocol>(all: &[Operation<T>]) -> impl Iterator<Item = usize> {
    (0..all.len()).filter(|at| all[*at].op.as_fault().is_some())
}

fn last_time<T>(all: &[Operation<T>], anomaly: &Anomaly) -> Time {
    anomaly.operations.iter().map(|at| all[*at].end.unwrap_or(all[*at].start)).max().unwrap_or(0)
}

fn in_order<T>(all: &[Operation<T>], positions: impl IntoIterator<Item = usize>) -> Vec<usize> {
    let sorted: BTreeSet<_> = positions.into_iter().map(|at| (all[at].start, at)).collect();
    sorted.into_iter().map(|(_, at)| at).collect()
}

/// The last request that each node failed in each way before this time, or else the last fault or request.
pub(crate) fn leading_up_to<T: Protocol>(all: &[Operation<T>], time: Time) -> Vec<usize> {
    let before = || (0..all.len()).rev().filter(|at| all[*at].start <= time);
    let (is_fault, mut kinds) = (|at: &usize| all[*at].op.as_fault().is_some(), BTreeSet::new());
    // A request that still waited at the end has no error.
    let has_failed = |one: &Operation<T>| {
        !one.is_ok() && one.error.is_some() && one.end.is_some_and(|end| end.saturating_add(RECENT) >= time)
    };
    let failed = before().filter(|at| !is_fault(at) && has_failed(&all[*at]));
    let mut shown: Vec<usize> =
        failed.filter(|at| kinds.insert((all[*at].node, &all[*at].error))).take(FAILED_MAX).collect();
    shown.extend(before().find(is_fault).or(before().next()));
    shown
}

pub(crate) fn cut<T: Protocol>(all: &[Operation<T>], anomaly: &Anomaly) -> Vec<Operation<T>> {
    let last = last_time(all, anomaly);
    let around = faults(all).chain(anomaly.context.iter().copied()).filter(|at| all[*at].start <= last);
    let kept = in_order(all, around.chain(anomaly.operations.iter().copied()));
    kept.into_iter().map(|at| all[at].clone()).collect()
}

/// The anomaly's operations, and the faults and elections closest to them.
fn shown<T: Protocol>(all: &[Operation<T>], anomaly: &Anomaly) -> Vec<usize> {
    let last = last_time(all, anomaly);
    let distance = |at: &usize| {
        let time = all[*at].start;
        let to = |one: &Operation<T>| {
            one.start.saturating_sub(time).max(time.saturating_sub(one.end.unwrap_or(one.start)))
        };
        anomaly.operations.iter().map(|at| to(&all[*at])).min()
    };
    let elections = anomaly.context.iter().copied().filter(|at| all[*at].op.election().is_some());
    let mut around: Vec<usize> = faults(all).chain(elections).filter(|at| all[*at].start <= last).collect();
    around.sort_by_cached_key(distance);
    around.truncate(EVENTS_MAX.saturating_sub(anomaly.messages.len()).max(EVENTS_MIN));
    in_order(all, around.into_iter().chain(anomaly.operations.iter().copied()))
}

fn seconds(time: Time) -> String {
    format!("{}.{:03}", time / 1_000_000, time % 1_000_000 / 1000)
}

fn result<T: Protocol>(operation: &Operation<T>, anomaly: &Anomaly) -> String {
    match (operation.outcome, &operation.error) {
        (Outcome::Ok, _) => operation.op.response(anomaly.offset),
        (_, Some(error)) => error.clone(),
        (Outcome::Failed, None) => "failed".to_owned(),
        (_, None) => "no response".to_owned(),
    }
}

/// An election that is only context is shown as a note, and not as a request.
fn election<T: Protocol>(all: &[Operation<T>], anomaly: &Anomaly, at: usize) -> Option<(Node, String)> {
    all[at].op.election().filter(|_| !anomaly.operations.contains(&at))
}

fn origin<T>(all: &[Operation<T>], anomaly: &Anomaly) -> Time {
    all.iter().map(|one| one.start).chain(anomaly.messages.iter().map(|one| one.start)).min().unwrap_or(0)
}

pub(crate) fn listing<T: Protocol>(all: &[Operation<T>], anomaly: &Anomaly) -> String {
    let origin = origin(all, anomaly);
    let line = |at: usize| {
        let operation = &all[at];
        let what = match (operation.op.as_fault(), election(all, anomaly, at)) {
            (Some(fault), _) => fault.to_string(),
            (None, Some((node, note))) => format!("n{node} {note}"),
            (None, None) => {
                let (request, result) = (operation.op.request(anomaly.offset), result(operation, anomaly));
                let end =
                    operation.end.map(|end| format!(" at {}", seconds(end - origin))).unwrap_or_default();
                format!("{} → {}: {request} → {result}{end}", operation.client, operation.place())
            }
        };
        format!("{:>8} {what}", seconds(operation.start - origin))
    };
    let shown = shown(all, anomaly);
    let mut omitted = in_order(all, faults(all).filter(|at| !shown.contains(at))).into_iter().peekable();
    let mut lines = Vec::new();
    for &at in &shown {
        let count = std::iter::from_fn(|| omitted.next_if(|fault| all[*fault].start < all[at].start)).count();
        let gap = (count > 0).then(|| format!("{:>8} faults and repairs not shown: {count}", "…"));
        lines.extend(gap.into_iter().chain([line(at)]).map(|line| (all[at].start, line)));
    }
    for message in &anomaly.messages {
        lines.push((message.start, format!("{:>8} {message}", seconds(message.start - origin))));
    }
    lines.sort_by_key(|(time, _)| *time);
    Vec::from_iter(lines.into_iter().map(|(_, line)| line)).join("\n")
}

/// The node with a name such as `n1`.
fn node_named(name: &str) -> Option<Node> {
    name.strip_prefix('n')?.parse().ok()
}

/// The lanes of a diagram: nodes, then clients. `None` stands for a node that the client did not know.
struct Lanes<'a> {
    nodes: Vec<Option<Node>>,
    clients: Vec<&'a str>,
}

impl Lanes<'_> {
    fn node(&self, node: Option<Node>) -> usize {
        self.nodes.iter().position(|one| *one == node).unwrap_or(0)
    }

    fn client(&self, client: &str) -> usize {
        self.nodes.len() + self.clients.iter().position(|one| *one == client).unwrap_or(0)
    }

    fn named(&self, name: &str) -> usize {
        node_named(name).map_or_else(|| self.client(name), |node| self.node(Some(node)))
    }

    fn all(&self) -> Vec<Lane> {
        let name = |node: &Option<Node>| node.map_or_else(|| "cluster".to_owned(), |node| format!("n{node}"));
        let nodes = self.nodes.iter().map(|node| Lane { name: name(node), kind: LaneKind::Node });
        nodes
            .chain(self.clients.iter().map(|name| Lane { name: (*name).to_owned(), kind: LaneKind::Client }))
            .collect()
    }

    /// The state after all faults up to `time`, shown or not.
    fn scene<T: Protocol>(&self, all: &[Operation<T>], faults: &[usize], time: Time) -> Scene {
        let (mut absent, mut cut) = (BTreeMap::new(), BTreeSet::<(Node, Node)>::new());
        for fault in
            faults.iter().filter(|at| all[**at].start <= time).filter_map(|at| all[*at].op.as_fault())
        {
            match fault.action {
                Action::Kill | Action::Stop => absent.extend(fault.nodes.iter().map(|node| (*node, "down"))),
                Action::Pause => absent.extend(fault.nodes.iter().map(|node| (*node, "paused"))),
                Action::Start | Action::Resume | Action::Wipe => {
                    absent.retain(|node, _| !fault.nodes.contains(node))
                }
                Action::Cut => cut.extend(&fault.links),
                Action::Heal => cut.retain(|link| !fault.links.contains(link)),
                _ => {}
            }
        }
        let view = |node: Option<Node>| {
            let role = node.and_then(|node| absent.get(&node).copied());
            let to: Vec<String> =
                cut.iter().filter(|(from, _)| Some(*from) == node).map(|(_, to)| format!("n{to}")).collect();
            let fields = if to.is_empty() { Vec::new() } else { vec![("cut to".to_owned(), to.join(" "))] };
            LaneView { up: role.is_none(), role: role.unwrap_or_default().to_owned(), fields, log: None }
        };
        let lanes = self.nodes.iter().copied().chain(self.clients.iter().map(|_| None)).map(view).collect();
        Scene { landmark: None, lanes, state: serde_json::Value::Null }
    }

    fn notes(&self, fault: &Fault) -> Vec<Event> {
        let (mark, word) = match fault.action {
            Action::Kill => (Mark::Crash, "is killed"),
            Action::Stop => (Mark::Crash, "stops"),
            Action::Start => (Mark::Restart, "starts"),
            Action::Wipe => (Mark::Restart, "starts with an empty disk"),
            Action::Pause => (Mark::Timeout, "is paused"),
            Action::Stall => (Mark::Timeout, "waits for its disk"),
            Action::DiskError => (Mark::Timeout, "gets disk errors"),
            Action::Resume => (Mark::Plain, "resumes"),
            Action::Cut => (Mark::Expire, "cannot reach"),
            Action::Heal => (Mark::Plain, "reaches"),
            _ => return notes(self.node(fault.nodes.first().copied()), Mark::Plain, &fault.to_string()),
        };
        let mut texts: BTreeMap<Node, String> =
            fault.nodes.iter().map(|node| (*node, word.to_owned())).collect();
        for (from, to) in &fault.links {
            *texts.entry(*from).or_insert_with(|| word.to_owned()) += &format!(" n{to}");
        }
        texts
            .into_iter()
            .map(|(node, text)| Event::Note { lane: self.node(Some(node)), mark, text })
            .collect()
    }
}

/// A text as notes that are short enough to be drawn in full.
fn notes(lane: usize, mark: Mark, text: &str) -> Vec<Event> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut().filter(|line| line.len() + word.len() < NOTE_MAX) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(word.to_owned()),
        }
    }
    lines.into_iter().map(|text| Event::Note { lane, mark, text }).collect()
}

fn message(from: usize, to: usize, text: String) -> Vec<Event> {
    vec![Event::Send { from, to, text: text.clone() }, Event::Receive { from, to, text }]
}

fn lanes<'a, T: Protocol>(all: &'a [Operation<T>], anomaly: &'a Anomaly, shown: &[usize]) -> Lanes<'a> {
    let (mut nodes, mut clients) = (BTreeSet::new(), Vec::new());
    for &at in shown {
        match (all[at].op.as_fault(), election(all, anomaly, at)) {
            (Some(fault), _) => {
                let ends = fault.links.iter().flat_map(|&(from, to)| [from, to]);
                nodes.extend(fault.nodes.iter().copied().chain(ends).map(Some));
            }
            (None, Some((node, _))) => drop(nodes.insert(Some(node))),
            (None, None) => {
                nodes.insert(all[at].node);
                clients.extend(Some(all[at].client.as_str()).filter(|client| !clients.contains(client)));
            }
        }
    }
    for name in anomaly.messages.iter().flat_map(|one| [one.from.as_str(), &one.to]) {
        nodes.extend(node_named(name).map(Some));
        clients.extend(Some(name).filter(|name| node_named(name).is_none() && !clients.contains(name)));
    }
    if nodes.is_empty() {
        nodes.insert(None);
    }
    Lanes { nodes: nodes.into_iter().collect(), clients }
}

pub(crate) fn tell<T: Protocol>(
    all: &[Operation<T>],
    anomaly: &Anomaly,
    system: &str,
    command: &str,
) -> Story {
    let shown = shown(all, anomaly);
    let lanes = lanes(all, anomaly, &shown);

    let mut steps: Vec<(Time, Vec<Event>)> = Vec::new();
    for &at in &shown {
        let operation = &all[at];
        let (client, node) = (lanes.client(&operation.client), lanes.node(operation.node));
        if let Some(fault) = operation.op.as_fault() {
            steps.push((operation.start, lanes.notes(fault)));
        } else if let Some((leader, note)) = election(all, anomaly, at) {
            steps.push((operation.start, notes(lanes.node(Some(leader)), Mark::Elected, &note)));
        } else {
            steps.push((operation.start, message(client, node, operation.op.request(anomaly.offset))));
            // Error codes are single words.
            let is_response =
                operation.is_ok() || operation.error.as_ref().is_some_and(|error| !error.contains(' '));
            let result = result(operation, anomaly);
            let events = if is_response {
                message(node, client, result)
            } else {
                notes(client, Mark::Timeout, &result)
            };
            steps.extend(operation.end.map(|end| (end, events)));
        }
    }
    for one in &anomaly.messages {
        steps.push((one.start, message(lanes.named(&one.from), lanes.named(&one.to), one.text.clone())));
    }
    steps.sort_by_key(|(time, _)| *time);
    if let Some((_, events)) = steps.last_mut() {
        let last = anomaly.operations.iter().map(|at| &all[*at]).max_by_key(|one| one.end);
        let client = last.filter(|last| last.op.as_fault().is_none()).map(|last| lanes.client(&last.client));
        events.extend(notes(
            anomaly.messages.last().map(|last| lanes.named(&last.to)).or(client).unwrap_or(0),
            Mark::Expire,
            &format!("violates {}", anomaly.clause),
        ));
    }

    let (origin, faults) = (origin(all, anomaly), in_order(all, faults(all)));
    let first = steps.first().map_or(0, |(time, _)| time.saturating_sub(1));
    let step = |(time, events): (Time, Vec<Event>)| Step {
        action: format!("{} s", seconds(time - origin)),
        events,
        scene: lanes.scene(all, &faults, time),
    };
    Story {
        model: system.to_owned(),
        switched: None,
        claim: format!("workload-{}", T::NAME),
        kind: "always".to_owned(),
        clause: anomaly.clause.to_owned(),
        summary: anomaly.expected.clone(),
        command: command.to_owned(),
        lanes: lanes.all(),
        start: lanes.scene(all, &faults, first),
        steps: steps.into_iter().map(step).collect(),
        loop_to: None,
    }
}
