//! `kraft`, for a quorum. The messages that a step leaves in flight determine how the next action is translated.
//!
//! # How actions are translated
//! | action | step |
//! |---|---|
//! | a timeout, or notice that a leader resigned | `expire` |
//! | a vote request arrives; one that is reused leaves a copy | `deliver vote`, preceded by `copy vote` |
//! | an announcement arrives | `bring announcement`; the leader resends it if the first is gone |
//! | a fetch is sent and arrives before its sender does anything else | `bring position` |
//! | a fetch is sent and arrives after other events | `beat`, and later `deliver position` |
//! | a message arrives, arrives twice, is lost | `deliver`, preceded by `copy`, `drop` |
//! | a record is appended, a leader resigns | `append`, `resign` |
//! | a restart, with or without losing a tail; a lost disk | `kill` or `crash`, then `start`; `wipe`. Each is deferred until the node next acts |
//! | a tail is written and later lost in a crash | preceded by `hold flush`, for systems that would flush it immediately |

use std::collections::BTreeMap;

use super::{Run, Script, Transition, at, between, names, script};
use crate::family::Family;
use crate::kraft::rules::granularity;
use crate::kraft::state::{Message, kind};
use crate::kraft::{Action, Kraft, State};

type Taken = Transition<State, Action>;

pub(crate) fn write(run: &Run<'_, Kraft>) -> Script {
    let bounds = run.model.bounds();
    if bounds.grain & !granularity::CONNECTIONS != 0 {
        return Err("its granularity makes several messages one step; omit --granularity".to_owned());
    }
    lines(bounds.nodes, run.walk, true)
}

/// The quorum and the steps. If `patient`, a node's fault is put off until the node next acts.
///
/// # Errors
/// If there is no step.
pub fn lines(nodes: u8, walk: &[Taken], patient: bool) -> Result<Vec<String>, String> {
    script(&format!("pre-vote: off\nquorum: {}", names(0..nodes)), Translator::steps(walk, patient))
}

/// Translates a trace into scenario steps.
struct Translator<'a> {
    walk: &'a [Taken],
    /// The steps of pending faults, each applied when its node next acts.
    pending: BTreeMap<u8, Vec<String>>,
    /// Whether faults are deferred until then.
    patient: bool,
    /// The steps so far.
    steps: Vec<String>,
}

/// `deliver records n1 -> n2`.
fn say(verb: &str, message: Message) -> String {
    let fields = message.fields();
    let kind = match fields.kind {
        kind::VOTE_GRANTED => "vote-answer",
        kind::FETCH => "position",
        _ => "records",
    };
    between(&format!("{verb} {kind}"), fields.from, fields.to)
}

fn to(message: Message) -> u8 {
    u8::try_from(message.fields().to).unwrap_or(u8::MAX)
}

impl<'a> Translator<'a> {
    fn steps(walk: &'a [Taken], patient: bool) -> Vec<String> {
        let mut translator = Self { walk, patient, pending: BTreeMap::new(), steps: Vec::new() };
        walk.iter().enumerate().for_each(|(place, taken)| translator.translate(place, taken));
        translator.steps.extend(translator.pending.into_values().flatten());
        translator.steps
    }

    fn translate(&mut self, place: usize, taken: &Taken) {
        self.hold_flushes(place);
        let Taken { action, before, .. } = taken;
        match *action {
            Action::FetchTimeout { node }
            | Action::ElectionTimeout { node }
            | Action::EndQuorumEpoch { node } => {
                self.on(node, at("expire", node));
            }
            Action::RequestVote { voter, candidate } => {
                let requested = before.nodes[usize::from(candidate)].asked;
                let again = self.walk[place + 1..].iter().any(|later| {
                    later.action == *action && later.before.nodes[usize::from(candidate)].asked == requested
                });
                if again {
                    self.on(voter, between("copy vote", candidate, voter));
                }
                self.on(voter, between("bring vote", candidate, voter));
                // In the model, the candidate learns of a later epoch immediately.
                if requested < before.nodes[usize::from(voter)].ballot.epoch {
                    self.on(candidate, between("deliver vote-answer", voter, candidate));
                }
            }
            Action::BeginQuorumEpoch { voter, epoch } => {
                let leader = before.leaders.get(epoch).saturating_sub(1);
                self.on(voter, between("bring announcement", leader, voter));
            }
            // A fetch that arrives before its sender does anything else is translated at its arrival.
            Action::Fetch { node } if self.arrival(place, node).is_some() => {}
            Action::Fetch { node } => self.on(node, at("beat", node)),
            Action::Deliver { message } => self.on(to(message), self.arrives(place, message)),
            Action::Duplicate { message } => {
                self.on(to(message), say("copy", message));
                self.steps.push(self.arrives(place, message));
            }
            Action::Lose { message } => self.steps.push(say("drop", message)),
            Action::Append { node } => {
                self.on(node, format!("{} x{}", at("append", node), taken.after.produced));
            }
            Action::Resign { node } => self.on(node, at("resign", node)),
            Action::Restart { node, lost } => {
                self.fault(node, vec![at(if lost { "crash" } else { "kill" }, node), at("start", node)]);
            }
            Action::Wipe { node } => self.fault(node, vec![at("wipe", node)]),
            // Only relevant to liveness.
            Action::Stabilise { .. } => {}
        }
    }

    /// Returns the step that delivers a message. It takes the latest one in flight, unless this is a copy or
    /// another is the latest.
    fn arrives(&self, place: usize, message: Message) -> String {
        let on_its_way = |other: &Message| say("deliver", *other) == say("deliver", message);
        // A copy is held back so that nothing overtakes it.
        let copied = |message: &Message| {
            self.walk[..place].iter().any(|taken| taken.action == Action::Duplicate { message: *message })
        };
        let mut sent: Vec<Message> = Vec::new();
        for taken in &self.walk[..place] {
            let before: Vec<Message> = taken.before.in_flight().collect();
            sent.extend(
                taken.after.in_flight().filter(on_its_way).filter(|message| !before.contains(message)),
            );
        }
        let comes_later = self.walk[place + 1..].iter().any(|taken| match taken.action {
            Action::Deliver { message: other } | Action::Duplicate { message: other } => {
                other != message && sent.contains(&other) && !copied(&other)
            }
            _ => false,
        });
        if copied(&message) || comes_later || sent.last() != Some(&message) {
            say("deliver", message)
        } else {
            say("bring", message)
        }
    }

    /// Adds a step at a node, after any pending fault.
    fn on(&mut self, node: u8, step: String) {
        self.steps.extend(self.pending.remove(&node).into_iter().flatten().chain([step]));
    }

    /// Adds the steps of a fault, after any earlier one that is still pending.
    fn fault(&mut self, node: u8, steps: Vec<String>) {
        let due = if self.patient { self.pending.insert(node, steps) } else { Some(steps) };
        self.steps.extend(due.into_iter().flatten());
    }

    /// Returns where the fetch sent at `place` arrives, provided its sender does nothing before then.
    fn arrival(&self, place: usize, node: u8) -> Option<usize> {
        let Taken { before, after, .. } = &self.walk[place];
        let before: Vec<Message> = before.in_flight().collect();
        let sent = after.in_flight().find(|message| !before.contains(message))?;
        for (later, taken) in self.walk.iter().enumerate().skip(place + 1) {
            let index = usize::from(node);
            match taken.action {
                Action::Deliver { message } | Action::Duplicate { message } if message == sent => {
                    return Some(later);
                }
                _ if taken.before.nodes[index] != taken.after.nodes[index] => return None,
                _ => {}
            }
        }
        // It never arrives.
        None
    }

    /// Holds flushes before writing a tail that a later crash loses.
    fn hold_flushes(&mut self, place: usize) {
        let Taken { before, after, .. } = &self.walk[place];
        for index in 0..before.nodes.len() {
            let (was, is) = (&before.nodes[index], &after.nodes[index]);
            if is.log.len() <= was.log.len() || was.flushed < was.log.len() {
                continue;
            }
            let falls = self.walk[place + 1..].iter().find_map(|later| {
                let flushed = later.before.nodes[index].flushed;
                match later.action {
                    Action::Restart { node, lost } if usize::from(node) == index => {
                        Some(lost && flushed <= was.log.len())
                    }
                    _ if flushed > was.log.len() => Some(false),
                    _ => None,
                }
            });
            if falls == Some(true) {
                self.steps.push(between("hold flush", index, index));
            }
        }
    }
}
