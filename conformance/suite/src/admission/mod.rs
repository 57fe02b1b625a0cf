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
mod unbounded;

use std::fmt;

use highwater_model::kraft::Rules;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::Member;
pub use crate::targets::events::{Cause, Event, PartialState, Recorder, Seen};

pub use highwater_conformance_trace as stream;
// For the tests that compare the two ways.
#[doc(hidden)]
pub use {kraft::admit as admit_by_search, unbounded::admit as admit_by_rules};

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

// The former name.
#[doc(hidden)]
pub use PartialState as Glimpse;
