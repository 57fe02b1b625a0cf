//! Whether what was seen of a running system is a behaviour of the model.
//!
//! A trace ([`Trace`]) is a row of events: what a node is like after a step, and what the step came of. Events are made after what they tell is
//! persistent, one a step. Of each event anything may be missing, and of a quorum whole nodes: what is not said may be anything.
//!
//! The model is followed in all states at once that fit what was seen so far. An event is admitted if from one of them a step of its node, or a short row of
//! steps, leads to what the event says, while all else that is seen stays as it is; between events, whatever nobody sees may
//! happen. If none fits, the trace is no behaviour of the model, and the first event that does not fit is named together with what would have been
//! possible there.
//!
//! That search has the bounds of the model [`kraft`](highwater_model::kraft): four voters, three clients' records, seven epochs, no pre-vote, no
//! leaders that push. All other traces are held to the same clauses by [`stream`], in one pass. See `specs/traces.md`.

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
use crate::target::{Entry, NodeView};

pub use highwater_conformance_trace as stream;

/// The model's states are searched for traces of up to this many events. Longer ones go to [`stream`] first.
pub const MODEL_EVENTS_MAX: usize = 256;

/// Whether a trace is a behaviour of the model with these rules. Rules other than the default are judged only within the model's bounds.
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
        // The search also takes a restart for no step at all, and does not see what it loses.
        Admission::Admitted { .. } if refuses_a_start => unbounded,
        judged => judged,
    }
}

/// What was seen of a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Trace {
    /// The voters, blank at the beginning.
    pub quorum: Vec<Member>,
    /// Whether candidates asked for the promise of votes first.
    #[serde(default)]
    pub pre_vote: bool,
    /// Whether leaders send records to followers, rather than these fetch them.
    #[serde(default)]
    pub push: bool,
    /// Which of them were watched; all, if left out. Of the others nothing is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched: Option<Vec<Member>>,
    /// What happened, in an order that is possible.
    pub events: Vec<Event>,
}

/// A step of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Event {
    /// Which node.
    pub node: Member,
    /// Which step of that node: 1 and up, without gaps.
    pub number: u64,
    /// What it came of, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// What the node is like afterwards.
    pub seen: Seen,
}

/// What a step came of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// A message arrived.
    Message {
        /// Its kind.
        kind: Kind,
        /// Who sent it.
        from: Member,
    },
    /// An election timer ran out.
    Timer,
    /// Anything else: a client, an operator, time.
    Other,
}

/// What is known of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Seen {
    /// It is down.
    Down,
    /// It came up again, and is like that.
    Started(Glimpse),
    /// It lost its disk, and is on a blank one.
    Wiped,
    /// It is up, and like that.
    Up(Glimpse),
}

impl Seen {
    /// Whether a node can be like that of which this is the last event.
    fn fits(&self, view: Option<&NodeView>) -> bool {
        match (self, view) {
            (Self::Down, view) => view.is_none(),
            (Self::Wiped, view) => view.is_some_and(|view| view.log.is_empty()),
            (_, None) => false,
            (Self::Started(glimpse) | Self::Up(glimpse), Some(view)) => glimpse.fits(&view.into()),
        }
    }
}

/// Part of what a node is like. What is left out may be anything.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Glimpse {
    /// What it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Its epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Its log, from offset 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Vec<Entry>>,
    /// Its high watermark; 0 if it knows none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<u64>,
}

impl Glimpse {
    /// Whether two can be of the same node at the same moment.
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

impl From<&NodeView> for Glimpse {
    fn from(view: &NodeView) -> Self {
        Self {
            role: Some(view.role),
            epoch: Some(view.epoch),
            log: (view.log_start == 0).then(|| view.log.clone()),
            high_watermark: Some(view.committed),
        }
    }
}

/// What is said of a trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Admission {
    /// It is a behaviour of the model.
    Admitted {
        /// In how many states the model may be at the end.
        states: usize,
    },
    /// It is none.
    Refused {
        /// The place of the first event that does not fit, from 0.
        at: usize,
        /// That event.
        event: Event,
        /// What that node could have been like instead.
        possible: Vec<String>,
    },
    /// It was not judged to the end.
    Incomplete {
        /// How many events fit.
        admitted: usize,
        /// Why it went no further.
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

impl fmt::Display for Glimpse {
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

/// What a node is like that was never up before.
fn blank() -> NodeView {
    let (epoch, log_start, committed) = (0, 0, 0);
    NodeView {
        role: Role::Unattached,
        epoch,
        leader: None,
        voted: None,
        log_start,
        log: Vec::new(),
        committed,
    }
}

/// What a node that is seen like this was before its first step. In a quorum whose voters change, some start as observers.
fn initial(view: Option<&NodeView>) -> Option<NodeView> {
    let observes = view.is_some_and(|view| view.role == Role::Observer);
    Some(NodeView { role: if observes { Role::Observer } else { Role::Unattached }, ..blank() })
}

/// Writes down what happens, step by step.
#[derive(Debug, Clone, Default)]
pub struct Recorder {
    last: BTreeMap<Member, Option<NodeView>>,
    numbers: BTreeMap<Member, u64>,
    events: Vec<Event>,
}

impl Recorder {
    /// Notes what has changed since the last time.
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

    /// Notes that a node lost its disk, and is on a blank one.
    pub fn wiped(&mut self, node: Member, view: Option<NodeView>) {
        self.push(node, None, Seen::Wiped);
        self.last.insert(node, view);
    }

    /// What happened.
    pub fn events(self) -> Vec<Event> {
        self.events
    }

    /// What happened since this was last asked.
    pub fn take(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Notes what the nodes wrote down themselves, and looks whether it can be: a node's steps are numbered without gaps, and after the last it is as it is seen to be.
    ///
    /// # Errors
    /// What was found, and what was expected.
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
            self.events.push(event);
        }
        for (node, view) in views {
            let before = self.last.insert(*node, view.clone()).unwrap_or_else(|| initial(view.as_ref()));
            match last.get(node) {
                None if before.as_ref().map(Glimpse::from) == view.as_ref().map(Glimpse::from) => {}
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
        self.events.push(Event { node, number: *number, cause, seen });
    }
}
