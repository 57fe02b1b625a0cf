//! Trace validation: checks whether the observed behaviour of a running system is a behaviour of the model.
//!
//! A [`Trace`] is a sequence of events, each giving a node's state after a step and the step's cause. There
//! is one event per step, emitted after the state it reports is durable. Any part of an event may be omitted,
//! and so may entire nodes. Anything omitted is unconstrained.
//!
//! The validator tracks every model state that is consistent with the trace so far. An event is admitted if,
//! from one of those states, one step or a short sequence of steps by its node leads to the reported state
//! without changing anything else that is observed. Unobserved steps may happen between events. If no state
//! fits, the trace is not a behaviour of the model, and the first such event is reported along with what was
//! possible at that point.
//!
//! This search is limited by the bounds of the [`kraft`](highwater_model::kraft) model: four voters, three
//! client records, seven epochs, no pre-vote and no push replication. [`stream`] checks all other traces
//! against the same clauses in a single pass. See `specs/traces.md`.

mod kraft;
#[cfg(test)]
mod tests;
mod unbounded;

use std::collections::BTreeMap;
use std::fmt;

use highwater_model::kraft::Rules;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::{Kind, Member, Role};
use crate::targets::{Entry, NodeView};

pub use highwater_conformance_trace as stream;

/// The model's states are searched for traces of up to this many events. Longer ones go to [`stream`] first.
pub const MODEL_EVENTS_MAX: usize = 256;

/// Checks whether a trace is a behaviour of the model with these rules. Non-default rules are checked only
/// within the model's bounds.
pub fn admit(trace: &Trace, rules: Rules) -> Admission {
    if rules != Rules::default() {
        return kraft::admit(trace, rules);
    }
    let unbounded = unbounded::admit(trace);
    if trace.events.len() > MODEL_EVENTS_MAX && !matches!(unbounded, Admission::Incomplete { .. }) {
        return unbounded;
    }
    let refuses_a_start =
        matches!(&unbounded, Admission::Refused { event, .. } if matches!(event.seen, Seen::Started(_)));
    match kraft::admit(trace, rules) {
        Admission::Incomplete { .. } => unbounded,
        // The search can treat a restart as no step at all, and then misses what the restart loses.
        Admission::Admitted { .. } if refuses_a_start => unbounded,
        judged => judged,
    }
}

/// The observed behaviour of a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Trace {
    /// The voters, which all start blank.
    pub quorum: Vec<Member>,
    /// Whether candidates ran a pre-vote first.
    #[serde(default)]
    pub pre_vote: bool,
    /// Whether leaders push records to followers, instead of followers fetching them.
    #[serde(default)]
    pub push: bool,
    /// The voters that were observed, or all if omitted. Nothing is known about the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched: Option<Vec<Member>>,
    /// The events, in an order in which they could have happened.
    pub events: Vec<Event>,
}

/// A step of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Event {
    /// The node that took the step.
    pub node: Member,
    /// The step's sequence number at that node, from 1 and without gaps.
    pub number: u64,
    /// The step's cause, for human readers only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The node's state after the step.
    pub seen: Seen,
}

/// The cause of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// A message arrived.
    Message {
        /// Its kind.
        kind: Kind,
        /// Its sender.
        from: Member,
    },
    /// An election timer fired.
    Timer,
    /// Anything else, such as a client, an operator or the passage of time.
    Other,
}

/// The observed state of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Seen {
    /// The node is down.
    Down,
    /// The node restarted and is in this state.
    Started(PartialState),
    /// The node lost its disk and has a blank one.
    Wiped,
    /// The node is up and in this state.
    Up(PartialState),
}

impl Seen {
    /// Whether `view` is consistent with this being the node's last event.
    fn fits(&self, view: Option<&NodeView>) -> bool {
        match (self, view) {
            (Self::Down, view) => view.is_none(),
            (Self::Wiped, view) => view.is_some_and(|view| view.log.is_empty()),
            (_, None) => false,
            (Self::Started(glimpse) | Self::Up(glimpse), Some(view)) => glimpse.fits(&view.into()),
        }
    }
}

/// A partial view of a node's state. Omitted fields are unconstrained.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Glimpse")]
pub struct PartialState {
    /// Its role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Its epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Its log, from offset 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Vec<Entry>>,
    /// Its high watermark, or 0 if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<u64>,
}

impl PartialState {
    /// Whether both could describe the same node at the same moment.
    fn fits(&self, other: &Self) -> bool {
        fn agree<T: PartialEq>(one: Option<&T>, other: Option<&T>) -> bool {
            one.is_none() || other.is_none() || one == other
        }
        agree(self.role.as_ref(), other.role.as_ref())
            && agree(self.epoch.as_ref(), other.epoch.as_ref())
            && agree(self.log.as_ref(), other.log.as_ref())
            && agree(self.high_watermark.as_ref(), other.high_watermark.as_ref())
    }
}

impl From<&NodeView> for PartialState {
    fn from(view: &NodeView) -> Self {
        Self {
            role: Some(view.role),
            epoch: Some(view.epoch),
            log: (view.log_start == 0).then(|| view.log.clone()),
            high_watermark: Some(view.committed),
        }
    }
}

/// The verdict on a trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Admission {
    /// The trace is a behaviour of the model.
    Admitted {
        /// The number of states that the model may end in.
        states: usize,
    },
    /// The trace is not a behaviour of the model.
    Refused {
        /// The zero-based index of the first event that does not fit.
        at: usize,
        /// That event.
        event: Event,
        /// The states that the node could have been in instead.
        possible: Vec<String>,
    },
    /// The trace could not be checked to the end.
    Incomplete {
        /// The number of events that fit.
        admitted: usize,
        /// Why checking stopped.
        because: String,
    },
}

impl fmt::Display for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admitted { states: 1 } => write!(f, "admitted"),
            Self::Admitted { states } => {
                write!(f, "admitted: the model may be in {states} states at the end")
            }
            Self::Refused { at, event, possible } => {
                writeln!(f, "refused: event {} is not a step of the model", at + 1)?;
                writeln!(f, "  found    {event}")?;
                for (place, what) in possible.iter().enumerate() {
                    writeln!(f, "  {} {what}", if place == 0 { "possible" } else { "        " })?;
                }
                Ok(())
            }
            Self::Incomplete { admitted, because } => {
                write!(f, "incomplete: {admitted} events fit; {because}")
            }
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.node, self.seen)?;
        match &self.cause {
            Some(Cause::Message { kind, from }) => write!(f, ", upon {} of {from}", kind.word()),
            Some(Cause::Timer) => write!(f, ", as its timer ran out"),
            Some(Cause::Other) | None => Ok(()),
        }
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down => write!(f, "down"),
            Self::Wiped => write!(f, "on a blank disk"),
            Self::Started(glimpse) => write!(f, "started, {glimpse}"),
            Self::Up(glimpse) => write!(f, "{glimpse}"),
        }
    }
}

impl fmt::Display for PartialState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = self.role.map_or("?", Role::word);
        let number = |number: Option<u64>| number.map_or_else(|| "?".to_owned(), |number| number.to_string());
        let entry = |entry: &Entry| format!("{}@{}", entry.value.as_deref().unwrap_or("-"), entry.epoch);
        let log = self
            .log
            .as_ref()
            .map_or_else(|| "?".to_owned(), |log| log.iter().map(entry).collect::<Vec<_>>().join(" "));
        let (epoch, high_watermark) = (number(self.epoch), number(self.high_watermark));
        write!(f, "{role} in epoch {epoch}, log [{log}], high watermark {high_watermark}")
    }
}

/// The view of a node that has never run.
pub(crate) fn blank() -> NodeView {
    let (role, log) = (Role::Unattached, Vec::new());
    NodeView { role, epoch: 0, leader: None, voted: None, log_start: 0, log, committed: 0 }
}

/// Infers a node's view before its first step from `view`. In a quorum with voter changes, some nodes start
/// as observers.
fn initial(view: Option<&NodeView>) -> Option<NodeView> {
    let observes = view.is_some_and(|view| view.role == Role::Observer);
    Some(NodeView { role: if observes { Role::Observer } else { Role::Unattached }, ..blank() })
}

/// How many records the logs in a recorder's events may hold together. Each event has its node's whole log.
const RECORDS_MAX: usize = 250_000;

/// Records a trace step by step. Past 250,000 records in all, its events leave their logs out.
#[derive(Debug, Clone, Default)]
pub struct Recorder {
    last: BTreeMap<Member, Option<NodeView>>,
    numbers: BTreeMap<Member, u64>,
    events: Vec<Event>,
    /// The records in the logs of `events`, and in those that were left out.
    records: usize,
}

impl Recorder {
    /// Records the changes since the last call.
    pub fn note(&mut self, views: &BTreeMap<Member, Option<NodeView>>, cause: &Cause) {
        for (node, view) in views {
            let last = self.last.entry(*node).or_insert_with(|| initial(view.as_ref()));
            if last == view {
                continue;
            }
            let seen = match view {
                None => Seen::Down,
                Some(view) if last.is_none() => Seen::Started(view.into()),
                Some(view) => Seen::Up(view.into()),
            };
            self.push(*node, Some(cause.clone()), seen);
            self.last.insert(*node, view.clone());
        }
    }

    /// Records that a node lost its disk and has a blank one.
    pub fn wiped(&mut self, node: Member, view: Option<NodeView>) {
        self.push(node, None, Seen::Wiped);
        self.last.insert(node, view);
    }

    /// Returns the recorded events.
    pub fn events(self) -> Vec<Event> {
        self.events
    }

    /// Takes the events recorded since the last call.
    pub fn take(&mut self) -> Vec<Event> {
        self.records = 0;
        std::mem::take(&mut self.events)
    }

    /// Records events reported by the nodes themselves. Checks that each node's steps are numbered without
    /// gaps, and that its last event matches its current view.
    ///
    /// # Errors
    /// What was found and what was expected.
    pub fn told(
        &mut self,
        events: Vec<Event>,
        views: &BTreeMap<Member, Option<NodeView>>,
    ) -> Result<(), (String, String)> {
        let mut last = BTreeMap::new();
        for event in events {
            let number = self.numbers.entry(event.node).or_default();
            *number += 1;
            if event.number != *number {
                let found = format!("event {} of {}, which says {event}", event.number, event.node);
                return Err((found, format!("its event {number}")));
            }
            last.insert(event.node, event.seen.clone());
            self.keep(event);
        }
        for (node, view) in views {
            let before = self.last.insert(*node, view.clone()).unwrap_or_else(|| initial(view.as_ref()));
            match last.get(node) {
                None if before.as_ref().map(PartialState::from) == view.as_ref().map(PartialState::from) => {}
                None => return Err((format!("no event of {node}"), "one of its last step".to_owned())),
                Some(seen) if seen.fits(view.as_ref()) => {}
                Some(seen) => {
                    let is = view.as_ref().map_or(Seen::Down, |view| Seen::Up(view.into()));
                    return Err((
                        format!("{node} {seen}, by its last event"),
                        format!("{is}, as it is seen"),
                    ));
                }
            }
        }
        Ok(())
    }

    fn push(&mut self, node: Member, cause: Option<Cause>, seen: Seen) {
        let number = self.numbers.entry(node).or_default();
        *number += 1;
        let number = *number;
        self.keep(Event { node, number, cause, seen });
    }

    fn keep(&mut self, mut event: Event) {
        if let Seen::Started(glimpse) | Seen::Up(glimpse) = &mut event.seen {
            self.records += glimpse.log.as_ref().map_or(0, Vec::len);
            glimpse.log.take_if(|_| self.records > RECORDS_MAX);
        }
        self.events.push(event);
    }
}

// The former name.
#[doc(hidden)]
pub use PartialState as Glimpse;
