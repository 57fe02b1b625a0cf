//! Checks a [`Trace`] against the unbounded rules in [`stream`].

use super::stream::{self, NodeName, Verdict};
use super::{Admission, PartialState, Seen, Trace};
use crate::scenario::{Member, Role};

/// Checks a trace by the rules on each event.
pub fn admit(trace: &Trace) -> Admission {
    match stream::check_document(&document(trace)) {
        Verdict::Admitted { .. } => Admission::Admitted { states: 1 },
        Verdict::Refused { at, clause, rule, .. } => {
            let possible = vec![format!("only steps that keep {clause}: {rule}")];
            Admission::Refused { at, event: trace.events[at].clone(), possible }
        }
        Verdict::Incomplete { admitted, because } => Admission::Incomplete { admitted, because },
    }
}

fn document(trace: &Trace) -> stream::Document {
    let name = |member: &Member| NodeName(member.0.into());
    let mut document = stream::Document::default();
    document.quorum = trace.quorum.iter().map(name).collect();
    document.watched = trace.watched.as_ref().map(|watched| watched.iter().map(name).collect());
    (document.pre_vote, document.push) = (trace.pre_vote, trace.push);
    for event in &trace.events {
        let seen = match &event.seen {
            Seen::Down => stream::Seen::Down,
            Seen::Wiped => stream::Seen::Wiped,
            Seen::Started(partial_state) => stream::Seen::Started(state(partial_state)),
            Seen::Up(partial_state) => stream::Seen::Up(state(partial_state)),
        };
        document.events.push(stream::Event::new(name(&event.node), event.number, seen));
    }
    document
}

fn state(partial_state: &PartialState) -> stream::State {
    let mut state = stream::State::default();
    state.role = partial_state.role.map(|role| match role {
        Role::Leader => stream::Role::Leader,
        Role::Follower => stream::Role::Follower,
        Role::Candidate => stream::Role::Candidate,
        Role::Unattached => stream::Role::Unattached,
        Role::Observer => stream::Role::Observer,
    });
    (state.epoch, state.high_watermark) = (partial_state.epoch, partial_state.high_watermark);
    state.log = partial_state
        .log
        .as_ref()
        .map(|log| log.iter().map(|entry| stream::Entry::new(entry.epoch, entry.value.clone())).collect());
    state
}
