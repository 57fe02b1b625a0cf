//! Validates traces against the `kraft` model.

use std::collections::BTreeSet;

use highwater_model::check::fingerprint;
use highwater_model::family::Family;
use highwater_model::kraft::state::{LOG_MAX, NODES_MAX, Node, record_epoch, record_value, role};
use highwater_model::kraft::{Action, Bounds, Kraft, Rules, State};
use rustc_hash::FxHashSet;
use stateright::Model;

use super::{Admission, Event, PartialState, Seen, Trace};
use crate::scenario::{Member, Role, Value};
use crate::targets::Entry;

/// Maximum number of states tracked at once.
const STATES_MAX: usize = 100_000;
/// Maximum number of model steps per node step.
const STEPS_MAX: usize = 3;
/// Maximum number of possible alternatives to report.
const ALTERNATIVES_MAX: usize = 8;

/// Limits on in-flight and duplicated messages, from what is usually enough up to the model's capacity.
const LENIENCE: [(u8, u8); 4] = [(2, 0), (3, 0), (4, 1), (4, 60)];

/// Checks whether a trace is a behaviour of the model with these rules.
///
/// It tries low message limits first, then higher ones. A trace is admitted as soon as one attempt succeeds,
/// and refused only if it fails at the model's full capacity.
pub fn admit(trace: &Trace, rules: Rules) -> Admission {
    let incomplete = |admitted, because: String| Admission::Incomplete { admitted, because };
    if trace.pre_vote {
        return incomplete(0, "the model has no pre-vote; record a quorum with pre-vote off".to_owned());
    }
    if trace.push {
        return incomplete(0, "in the model followers fetch, and these leaders push records".to_owned());
    }
    if trace.quorum.len() > NODES_MAX || trace.quorum.is_empty() {
        return incomplete(0, format!("the model has room for 1 to {NODES_MAX} voters"));
    }
    if trace.events.is_empty() {
        return incomplete(0, "the trace has no events, so nothing was checked".to_owned());
    }
    if let Err((at, because)) = complete(trace) {
        return incomplete(at, because);
    }
    let mut verdict = incomplete(0, "nothing was tried".to_owned());
    for (messages, duplicates) in LENIENCE {
        verdict = walk(trace, rules, messages, duplicates);
        // Higher limits would only add states.
        if !matches!(verdict, Admission::Refused { .. }) {
            break;
        }
    }
    verdict
}

/// Checks that no events are missing and that all come from voters.
fn complete(trace: &Trace) -> Result<(), (usize, String)> {
    let mut numbers = vec![0; trace.quorum.len()];
    for (at, event) in trace.events.iter().enumerate() {
        let (Event { node, number, .. }, place) = (event, at + 1);
        let Some(index) = trace.quorum.iter().position(|member| member == node) else {
            return Err((at, format!("event {place} is from {node}, which is not a voter")));
        };
        numbers[index] += 1;
        let expected = numbers[index];
        if *number != expected {
            let because =
                format!("event {place} is number {number} of {node}, expected {expected}: one is missing");
            return Err((at, because));
        }
        // The model does cover a node that has just restarted on a blank disk, but that node does nothing.
        if let Seen::Up(PartialState { role: Some(Role::Observer), epoch: Some(1..), .. }) = event.seen {
            return Err((at, format!("the model has no observers, and {node} follows as one")));
        }
    }
    Ok(())
}

fn walk(trace: &Trace, rules: Rules, messages: u8, duplicates: u8) -> Admission {
    let mut follower = Follower::new(trace, rules, messages, duplicates);
    for (at, event) in trace.events.iter().enumerate() {
        let node = trace.quorum.iter().position(|member| *member == event.node).unwrap_or_default();
        match follower.follow(node, &event.seen) {
            Ok(true) => {}
            Ok(false) => {
                return Admission::Refused { at, event: event.clone(), possible: follower.possible(node) };
            }
            Err(because) => return Admission::Incomplete { admitted: at, because },
        }
    }
    Admission::Admitted { states: follower.states.len() }
}

/// A bitmask of node indices.
type Nodes = u8;

struct Follower {
    kraft: Kraft,
    members: Vec<Member>,
    /// Nodes that are not observed.
    unseen: Nodes,
    down: Nodes,
    /// Client values in order of first appearance.
    values: Vec<Value>,
    states: States,
}

/// Distinct states in discovery order, deduplicated by fingerprint as in any model search.
#[derive(Clone, Default)]
struct States {
    all: Vec<State>,
    known: FxHashSet<u64>,
}

impl States {
    fn insert(&mut self, state: State) {
        if self.known.insert(fingerprint(&state)) {
            self.all.push(state);
        }
    }

    fn len(&self) -> usize {
        self.all.len()
    }

    fn iter(&self) -> impl Iterator<Item = &State> {
        self.all.iter()
    }
}

impl Extend<State> for States {
    fn extend<T: IntoIterator<Item = State>>(&mut self, states: T) {
        states.into_iter().for_each(|state| self.insert(state));
    }
}

impl Follower {
    fn new(trace: &Trace, rules: Rules, messages: u8, duplicates: u8) -> Self {
        let nodes = u8::try_from(trace.quorum.len()).unwrap_or(u8::MAX);
        let bounds = Bounds { messages, duplicates, ..Bounds::widest(nodes) };
        let kraft = Kraft::new(bounds, rules);
        let is_seen = |member: &Member| trace.watched.as_ref().is_none_or(|watched| watched.contains(member));
        let unseen = (0..).zip(&trace.quorum).filter(|(_, member)| !is_seen(member));
        let mut states = States::default();
        states.extend(kraft.init_states());
        Self {
            states,
            kraft,
            members: trace.quorum.clone(),
            unseen: unseen.map(|(index, _)| 1 << index).sum(),
            down: 0,
            values: Vec::new(),
        }
    }

    /// Takes an event of a node. Returns whether any state fits it, or why the model cannot tell.
    fn follow(&mut self, node: usize, seen: &Seen) -> Result<bool, String> {
        let too_many = || format!("more than {STATES_MAX} states fit what was seen so far");
        if let Seen::Started(partial_state) | Seen::Up(partial_state) = seen {
            self.take_note(partial_state)?;
        }
        if *seen == Seen::Down {
            self.down |= 1 << node;
            return Ok(true);
        }
        let reachable = self.silence().ok_or_else(too_many)?;
        // Take the restart or wipe first, if the event has one, then collect the states that fit after each
        // number of steps.
        let mut ends = States::default();
        let mut frontier = match seen {
            Seen::Started(_) => self.after(
                &reachable,
                0,
                |action| matches!(action, Action::Restart { node: who, .. } if usize::from(who) == node),
            ),
            Seen::Wiped => self.after(&reachable, 0, |action| action == Action::Wipe { node: node as u8 }),
            Seen::Up(_) | Seen::Down => reachable,
        };
        if let Seen::Started(_) = seen {
            // The model omits a restart that loses only the high watermark, since that is equivalent to
            // learning it late.
            frontier.extend(self.states.iter().map(|state| {
                let mut state = *state;
                state.nodes[node].high_watermark = 0;
                state
            }));
            frontier.extend(self.states.iter().copied());
        }
        let starts_itself = !matches!(seen, Seen::Up(_));
        for steps in 0..=STEPS_MAX {
            if steps > 0 || starts_itself {
                ends.extend(frontier.iter().filter(|state| self.fits(state, node, seen)).copied());
            }
            if steps < STEPS_MAX {
                frontier = self.steps_of(&frontier, node);
            }
            if frontier.len() > STATES_MAX {
                return Err(too_many());
            }
        }
        if ends.all.is_empty() {
            return Ok(false);
        }
        self.down &= !(1 << node);
        self.states = ends;
        Ok(true)
    }

    /// Assigns numbers to the values in a log.
    fn take_note(&mut self, partial_state: &PartialState) -> Result<(), String> {
        if partial_state.epoch.is_some_and(|epoch| epoch > 7) {
            return Err("the model has room for seven epochs".to_owned());
        }
        let Some(log) = &partial_state.log else { return Ok(()) };
        if log.len() > usize::from(LOG_MAX) {
            return Err(format!("the model has room for {LOG_MAX} records in a log"));
        }
        for value in log.iter().filter_map(|entry| entry.value.as_ref()) {
            if !self.values.contains(value) {
                self.values.push(value.clone());
            }
        }
        if self.values.len() > 3 {
            return Err("the model has room for three client records".to_owned());
        }
        Ok(())
    }

    /// Returns all states reachable through unobserved steps.
    fn silence(&self) -> Option<States> {
        let mut found = self.states.clone();
        let mut actions = Vec::new();
        let mut at = 0;
        while let Some(&state) = found.all.get(at) {
            at += 1;
            actions.clear();
            self.kraft.actions(&state, &mut actions);
            for &action in actions.iter().filter(|action| actor(**action) & self.down == 0) {
                let Some(next) = self.kraft.next_state(&state, action) else { continue };
                if self.shown(&state, &next) == 0 {
                    found.insert(uncounted(next));
                }
            }
            if found.len() > STATES_MAX {
                return None;
            }
        }
        Some(found)
    }

    /// Returns the nodes that a step visibly changed.
    fn shown(&self, before: &State, after: &State) -> Nodes {
        let differs = |node: &usize| !looks_same(&before.nodes[*node], &after.nodes[*node]);
        (0..self.members.len()).filter(differs).map(|node| 1 << node).sum::<Nodes>() & !self.unseen
    }

    /// Returns the states after one action that `takes` accepts and that is not visible at the `quiet` nodes.
    fn after(&self, states: &States, quiet: Nodes, takes: impl Fn(Action) -> bool) -> States {
        let (mut found, mut actions) = (States::default(), Vec::new());
        for state in states.iter() {
            self.kraft.actions(state, &mut actions);
            let taken = actions.drain(..).filter(|action| takes(*action));
            let next = taken.filter_map(|action| self.kraft.next_state(state, action));
            found.extend(next.filter(|next| self.shown(state, next) & quiet == 0).map(uncounted));
        }
        found
    }

    /// Returns the states after one more step that is visible only at `node`.
    fn steps_of(&self, states: &States, node: usize) -> States {
        let others = !(1 << node);
        self.after(states, others, |action| {
            let begins_anew = matches!(action, Action::Restart { .. } | Action::Wipe { .. });
            !begins_anew && actor(action) & self.down & others == 0
        })
    }

    fn fits(&self, state: &State, node: usize, seen: &Seen) -> bool {
        let at = &state.nodes[node];
        match seen {
            Seen::Down => true,
            Seen::Wiped => at.log.is_empty(),
            Seen::Started(partial_state) | Seen::Up(partial_state) => {
                partial_state.fits(&self.partial_state(at))
            }
        }
    }

    fn partial_state(&self, node: &Node) -> PartialState {
        let entry = |record| {
            let value = usize::from(record_value(record)).checked_sub(1);
            let name =
                |place: usize| self.values.get(place).cloned().unwrap_or_else(|| format!("record {place}"));
            Entry { epoch: record_epoch(record).into(), value: value.map(name) }
        };
        PartialState {
            role: Some(match node.role {
                role::LEADER => Role::Leader,
                role::FOLLOWER => Role::Follower,
                role::CANDIDATE => Role::Candidate,
                role::GONE => Role::Observer,
                _ => Role::Unattached,
            }),
            epoch: Some(node.ballot.epoch.into()),
            log: Some(node.log.records().map(entry).collect()),
            high_watermark: Some(node.high_watermark.into()),
        }
    }

    /// Describes the states that a node could be in after its next step.
    fn possible(&self, node: usize) -> Vec<String> {
        let Some(reachable) = self.silence() else { return Vec::new() };
        let here = reachable.iter().map(|state| state.nodes[node]);
        let next = self.steps_of(&reachable, node);
        let next = next.iter().map(|state| state.nodes[node]);
        let alternatives: BTreeSet<String> =
            here.chain(next).map(|at| self.partial_state(&at).to_string()).collect();
        let more = alternatives.len().saturating_sub(ALTERNATIVES_MAX);
        let mut alternatives: Vec<String> = alternatives.into_iter().take(ALTERNATIVES_MAX).collect();
        if more > 0 {
            alternatives.push(format!("and {more} more"));
        }
        alternatives
    }
}

/// Clears the fault counters, which only bound the model, so that otherwise equal states merge.
fn uncounted(state: State) -> State {
    State { restarts: 0, resignations: 0, duplicates: 0, ..state }
}

/// Whether two nodes look the same from outside.
fn looks_same(one: &Node, other: &Node) -> bool {
    // A resigned leader is indistinguishable from an unattached voter.
    let role = |node: &Node| if node.role == role::RESIGNED { role::UNATTACHED } else { node.role };
    one.log == other.log
        && one.high_watermark == other.high_watermark
        && one.ballot.epoch == other.ballot.epoch
        && role(one) == role(other)
}

/// Returns the node that acts, if any. For a message, that is the receiver.
fn actor(action: Action) -> Nodes {
    match action {
        Action::FetchTimeout { node }
        | Action::ElectionTimeout { node }
        | Action::EndQuorumEpoch { node }
        | Action::Fetch { node }
        | Action::Append { node }
        | Action::Resign { node }
        | Action::Restart { node, .. }
        | Action::Wipe { node } => 1 << node,
        Action::RequestVote { voter, .. } | Action::BeginQuorumEpoch { voter, .. } => 1 << voter,
        Action::Deliver { message } | Action::Duplicate { message } => 1 << message.fields().to,
        Action::Lose { .. } | Action::Stabilise { .. } => 0,
    }
}
