//! Translates a path through the model into scenario steps.
//!
//! In a real cluster, fetches, proposals and metadata flow on their own. A path is therefore split into
//! phases, each made of one action that a step must trigger and the actions that follow automatically. Links
//! that a phase does not use are cut, and messages still in flight at its end are held.

use std::collections::BTreeSet;

use highwater_conformance_suite::explore::cluster::steps::{cut, elect, produce};
use highwater_conformance_suite::scenario::{Kind, Member, MessageSelector, Step};
use highwater_conformance_suite::targets::cluster::{Acks, Election};
use highwater_model::isr::state::{ALTER, DIVERGING, FETCH, NOBODY, RECORDS};
use highwater_model::isr::{Action, Message};

use super::Transition;

type Links = BTreeSet<(Member, Member)>;

struct Script {
    replicas: u8,
    steps: Vec<Step>,
    cut: Links,
    held: Vec<Message>,
}

/// Returns the steps for a cluster with `replicas` replicas and one controller.
pub(super) fn steps(replicas: u8, walk: &[Transition]) -> Vec<Step> {
    let mut script = Script { replicas, steps: Vec::new(), cut: Links::new(), held: Vec::new() };
    for phase in walk.chunk_by(|_, next| !needs_cause(next)) {
        script.phase(phase);
    }
    // A final write makes the player require convergence, and exposes damage that only shows with a new
    // record.
    script.steps.push(produce(None, Acks::All, 0));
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
    fn member(&self, node: u8) -> Member {
        Member(node.min(self.replicas) + 1)
    }

    fn selector(&self, message: Message) -> Option<MessageSelector> {
        let kind = match message.kind() {
            FETCH => Kind::Fetch,
            RECORDS | DIVERGING => Kind::FetchAnswer,
            ALTER => Kind::AlterPartition,
            _ => return None,
        };
        Some(MessageSelector { kind, from: self.member(message.from()), to: self.member(message.to()) })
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
                let count = if selector.kind == Kind::AlterPartition { 3 } else { 1 };
                self.steps.extend(vec![Step::Hold(selector); count]);
            }
        }
        self.cause(first);
        let mut waits = false;
        for step in &phase[1..] {
            match handled(step).filter(|message| late.contains(message)).and_then(|it| self.selector(it)) {
                Some(selector) => self.steps.push(Step::Deliver(selector)),
                None => waits |= matches!(step.action, Action::Fetch { .. } | Action::Expand { .. }),
            }
        }
        self.steps.extend(waits.then_some(Step::Settle));
    }

    fn cause(&mut self, Transition { before, action, after }: &Transition) {
        let who = |node| self.member(node).into();
        let steps = match *action {
            Action::Produce { leader } => {
                vec![produce(Some(self.member(leader)), Acks::Leader, after.ghost.produced.into())]
            }
            Action::Elect { .. } => vec![elect(Election::Preferred)],
            Action::ShutDown { node } => vec![Step::Stop { node: who(node) }],
            Action::Crash { node, keep } if keep < before.nodes[usize::from(node)].leo() => {
                vec![Step::Crash { node: who(node) }]
            }
            Action::Crash { node, .. } => vec![Step::Kill { node: who(node) }],
            Action::Restart { node } => vec![Step::Start { node: who(node) }, Step::Settle],
            _ => vec![Step::Settle],
        };
        self.steps.extend(steps);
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
            self.steps.push(Step::Heal { node: None });
            self.cut.clear();
        }
        self.steps.extend(wanted.difference(&self.cut).map(|(from, to)| cut(*from, *to)));
        self.cut = wanted;
    }
}
