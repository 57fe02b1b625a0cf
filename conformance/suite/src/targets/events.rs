//! The steps of a quorum's nodes, as they or the suite record them for trace validation.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Entry, NodeView};
use crate::scenario::{Kind, Member, Role};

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
            (Self::Started(partial_state) | Self::Up(partial_state), Some(view)) => {
                partial_state.fits(&view.into())
            }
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
    pub(crate) fn fits(&self, other: &Self) -> bool {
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
            Self::Started(partial_state) => write!(f, "started, {partial_state}"),
            Self::Up(partial_state) => write!(f, "{partial_state}"),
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
    pub fn record_events(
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

    /// The former name of [`Self::record_events`].
    #[doc(hidden)]
    pub fn told(
        &mut self,
        events: Vec<Event>,
        views: &BTreeMap<Member, Option<NodeView>>,
    ) -> Result<(), (String, String)> {
        self.record_events(events, views)
    }

    fn push(&mut self, node: Member, cause: Option<Cause>, seen: Seen) {
        let number = self.numbers.entry(node).or_default();
        *number += 1;
        let number = *number;
        self.keep(Event { node, number, cause, seen });
    }

    fn keep(&mut self, mut event: Event) {
        if let Seen::Started(partial_state) | Seen::Up(partial_state) = &mut event.seen {
            self.records += partial_state.log.as_ref().map_or(0, Vec::len);
            partial_state.log.take_if(|_| self.records > RECORDS_MAX);
        }
        self.events.push(event);
    }
}
