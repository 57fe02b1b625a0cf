//! `isr`, for a cluster.
//!
//! In a real cluster, fetches, proposals and metadata flow on their own. A path is therefore split into
//! phases, each made of one action that a step must trigger and the actions that follow automatically. Links
//! that a phase does not use are cut, and messages still in flight at its end are held.

use std::collections::BTreeSet;

use super::{Run, at, between, name, names, script};
use crate::family::Family;
use crate::isr::state::{ALTER, DIVERGING, FETCH, NOBODY, RECORDS};
use crate::isr::{Acks, Action, Election, Isr, Message, MinIsr, State};

type Transition = super::Transition<State, Action>;
type Links = BTreeSet<(u8, u8)>;

const SETTLE: &str = "settle";

struct Script {
    replicas: u8,
    acks: Acks,
    steps: Vec<String>,
    cut: Links,
    held: Vec<Message>,
}

pub(crate) fn write(run: &Run<'_, Isr>) -> super::Script {
    let (bounds, rules) = (run.model.bounds(), run.rules);
    // The model's controller elects any candidate, and Kafka's the first.
    let mut replicas = vec![0];
    for node in run.walk.iter().map(|step| step.after.controller.leader).chain(0..bounds.nodes) {
        replicas.extend((node != NOBODY && !replicas.contains(&node)).then_some(node));
    }
    let mut head = format!(
        "cluster: {}\ncontrollers: {}\ntopic: t on {} min-isr {} unclean {}",
        names(0..=bounds.nodes),
        name(bounds.nodes),
        names(replicas),
        if rules.min_isr == MinIsr::One { 1 } else { bounds.min_isr },
        if rules.election == Election::Unclean { "on" } else { "off" },
    );
    let mut steps = steps(bounds.nodes, rules.acks, run.walk);
    // The invariants excuse what these settings lose.
    let may_lose =
        rules.acks != Acks::All || rules.min_isr == MinIsr::One || rules.election == Election::Unclean;
    if let Some(Transition { after: last, .. }) = run.walk.last().filter(|_| may_lose) {
        head.push_str("\nloses: t");
        let down = (0..bounds.nodes).filter(|node| !last.nodes[usize::from(*node)].is_up());
        steps.extend(down.map(|node| at("start", node)).chain(["heal; settle".to_owned()]));
        let acknowledged = (0..last.ghost.produced).filter(|value| last.ghost.acknowledged >> value & 1 == 1);
        steps.extend(acknowledged.map(|value| format!("expect t reads has x{}", value + 1)));
    }
    script(&head, steps)
}

/// Returns the steps for a cluster with `replicas` replicas and one controller. A producer waits for its response, so
/// `acks` applies only to a record that is acknowledged within its phase. The others are sent with acks=1.
pub fn steps(replicas: u8, acks: Acks, walk: &[Transition]) -> Vec<String> {
    let mut script = Script { replicas, acks, steps: Vec::new(), cut: Links::new(), held: Vec::new() };
    for phase in walk.chunk_by(|_, next| !needs_cause(next)) {
        script.phase(phase);
    }
    // A final write makes the player require convergence, and exposes damage that only shows with a new
    // record.
    script.steps.push("produce t x0 anyhow".to_owned());
    script.steps
}

fn needs_cause(step: &Transition) -> bool {
    match step.action {
        Action::Elect { .. } => step.before.controller.leader != NOBODY,
        Action::Fetch { .. } | Action::Expand { .. } | Action::Learn { .. } | Action::Lose { .. } => false,
        _ => handled(step).is_none(),
    }
}

fn handled(step: &Transition) -> Option<Message> {
    match step.action {
        Action::HandleFetch { slot }
        | Action::HandleResponse { slot }
        | Action::HandleAlter { slot }
        | Action::HandleRefusal { slot } => Some(step.before.messages[usize::from(slot)]),
        _ => None,
    }
}

impl Script {
    /// The model's `NOBODY` is the controller.
    fn member(&self, node: u8) -> u8 {
        node.min(self.replicas)
    }

    fn selector(&self, message: Message) -> Option<String> {
        let kind = match message.kind() {
            FETCH => "fetch",
            RECORDS | DIVERGING => "fetch-answer",
            ALTER => "alter-partition",
            _ => return None,
        };
        Some(between(kind, self.member(message.from()), self.member(message.to())))
    }

    fn phase(&mut self, phase: &[Transition]) {
        let (first, last) = (&phase[0], &phase[phase.len() - 1]);
        self.set_links(self.unused_links(phase, last));
        let late = std::mem::take(&mut self.held);
        for message in last.after.messages {
            let Some(selector) = self.selector(message) else { continue };
            self.held.push(message);
            if !late.contains(&message) {
                // A leader retries its proposal, and the retries must not overtake it within a session.
                let count = if message.kind() == ALTER { 3 } else { 1 };
                self.steps.extend(vec![format!("hold {selector}"); count]);
            }
        }
        self.cause(first, &last.after);
        let mut waits = false;
        for step in &phase[1..] {
            match handled(step).filter(|message| late.contains(message)).and_then(|it| self.selector(it)) {
                Some(selector) => self.steps.push(format!("deliver {selector}")),
                None => waits |= matches!(step.action, Action::Fetch { .. } | Action::Expand { .. }),
            }
        }
        self.steps.extend(waits.then(|| SETTLE.to_owned()));
    }

    fn cause(&mut self, Transition { before, action, after, .. }: &Transition, end: &State) {
        let (number, settle) = (after.ghost.produced, SETTLE.to_owned());
        let steps = match *action {
            Action::Produce { leader: NOBODY } => {
                let follower = name((before.controller.leader + 1) % self.replicas);
                vec![format!("produce t to {follower} acks 0 x{number} anyhow")]
            }
            Action::Produce { leader } => {
                let acks = match self.acks {
                    Acks::All if end.ghost.acknowledged >> (number - 1) & 1 == 1 => "all",
                    Acks::None => "0",
                    _ => "1",
                };
                vec![format!("produce t to {} acks {acks} x{number} anyhow", name(leader))]
            }
            Action::Elect { node: 0 } => vec!["elect preferred t".to_owned()],
            // No request elects another replica than the preferred one.
            Action::Elect { .. } => return self.end_session(before.controller.leader),
            Action::Fence { node, .. } if after.controller.fenced >> node & 1 == 0 => {
                return self.end_session(node);
            }
            Action::ShutDown { node } => vec![at("stop", node)],
            Action::Crash { node, keep } if keep < before.nodes[usize::from(node)].leo() => {
                vec![at("crash", node)]
            }
            Action::Crash { node, .. } => vec![at("kill", node)],
            Action::Restart { node } => vec![at("start", node), settle],
            _ => vec![settle],
        };
        self.steps.extend(steps);
    }

    /// Has a running broker fenced, and then unfenced.
    fn end_session(&mut self, node: u8) {
        let links = self.cut.clone();
        self.set_links(&links | &Links::from([(node, self.member(NOBODY))]));
        self.steps.push(SETTLE.to_owned());
        self.set_links(links);
    }

    /// Returns the links whose messages would take the cluster off the path.
    fn unused_links(&self, phase: &[Transition], last: &Transition) -> Links {
        let (decided, controller, mut links) = (&last.after.controller, self.member(NOBODY), Links::new());
        let sent = |kinds: &[u8], from, to| {
            let mut messages = phase.iter().flat_map(|step| step.after.messages);
            messages.any(|it| kinds.contains(&it.kind()) && (it.from(), it.to()) == (from, to))
        };
        for (node, own) in (0..self.replicas).zip(&last.after.nodes).filter(|(_, own)| own.is_up()) {
            if decided.fenced >> node & 1 == 1 {
                links.insert((self.member(node), controller));
            }
            if own.epoch < decided.epoch && own.epoch != 0 && decided.leader != node {
                links.insert((controller, self.member(node)));
            }
            if !own.leads() && decided.leader != node {
                continue;
            }
            for (other, theirs) in (0..self.replicas).zip(&last.after.nodes).filter(|it| it.0 != node) {
                if theirs.log != own.log && !sent(&[RECORDS, DIVERGING], node, other) {
                    links.insert((self.member(node), self.member(other)));
                }
                // A member whose fetches carry no new information may keep fetching.
                let dropped = own.pending() != 0 && own.pending() >> other & 1 == 0;
                let is_news = dropped || decided.isr >> other & 1 == 0 || own.high_watermark < theirs.leo();
                if is_news && !sent(&[FETCH], other, node) {
                    links.insert((self.member(other), self.member(node)));
                }
            }
        }
        links
    }

    fn set_links(&mut self, wanted: Links) {
        if !self.cut.is_subset(&wanted) {
            self.steps.push("heal".to_owned());
            self.cut.clear();
        }
        self.steps.extend(wanted.difference(&self.cut).map(|(from, to)| between("cut", *from, *to)));
        self.cut = wanted;
    }
}
