//! What the models' stories share.
//!
//! A note continues a sentence that starts with its lane's name, because explanations quote it so.

use crate::check::{Spec, Walk};
use crate::trace::{Event, Lane, LaneKind, Mark};

/// The note on the step from which liveness is checked.
pub(crate) const FAULTS_STOP: &str = "sees all faults stop";

/// The note on a high watermark that changes.
#[inline]
pub(crate) fn moves(name: &str, from: u8, to: u8) -> String {
    format!("moves its {name} {}from {from} to {to}", if to < from { "back " } else { "" })
}

/// Collects the events of one step. Each model's `story.rs` adds the methods for its own actions.
pub(crate) struct Narrator<'a, M, S> {
    pub(crate) model: &'a M,
    pub(crate) before: &'a S,
    pub(crate) after: &'a S,
    events: Vec<Event>,
}

impl<'a, M, S> Narrator<'a, M, S> {
    /// The events that `narrate` reports for the step from `before` to `after`.
    pub(crate) fn collect(
        model: &'a M,
        before: &'a S,
        after: &'a S,
        narrate: impl FnOnce(&mut Self),
    ) -> Vec<Event> {
        let mut narrator = Self { model, before, after, events: Vec::new() };
        narrate(&mut narrator);
        narrator.events
    }

    pub(crate) fn note(&mut self, lane: impl Into<usize>, mark: Mark, text: impl Into<String>) {
        self.events.push(Event::Note { lane: lane.into(), mark, text: text.into() });
    }

    pub(crate) fn send(&mut self, from: impl Into<usize>, to: impl Into<usize>, text: &str) {
        self.events.push(Event::Send { from: from.into(), to: to.into(), text: text.to_owned() });
    }

    pub(crate) fn receive(&mut self, from: impl Into<usize>, to: impl Into<usize>, text: &str) {
        self.events.push(Event::Receive { from: from.into(), to: to.into(), text: text.to_owned() });
    }

    pub(crate) fn lose(&mut self, from: impl Into<usize>, to: impl Into<usize>, text: &str) {
        self.events.push(Event::Lose { from: from.into(), to: to.into(), text: text.to_owned() });
    }

    /// A message that is sent and received in this step.
    pub(crate) fn message(&mut self, from: usize, to: usize, text: &str) {
        self.transmit(from, to, text, true);
    }

    /// A message that is sent in this step, and either `arrives` or is lost.
    pub(crate) fn transmit(&mut self, from: usize, to: usize, text: &str, arrives: bool) {
        self.send(from, to, text);
        if arrives { self.receive(from, to, text) } else { self.lose(from, to, text) }
    }

    /// A request and its response, both in this step.
    pub(crate) fn call(&mut self, client: impl Into<usize>, server: usize, request: &str, response: &str) {
        let client = client.into();
        self.message(client, server, request);
        self.message(server, client, response);
    }
}

/// The lanes of `count` nodes, numbered from 1 after `prefix`, and then the `others`.
#[inline]
pub(crate) fn lanes(prefix: &str, count: u8, others: &[(&str, LaneKind)]) -> Vec<Lane> {
    let nodes = (1..=count).map(|number| Lane { name: format!("{prefix}{number}"), kind: LaneKind::Node });
    nodes.chain(others.iter().map(|&(name, kind)| Lane { name: name.to_owned(), kind })).collect()
}

/// The states of a path, from its start.
pub(crate) fn states<M: Spec>(walk: &Walk<M>) -> Vec<&M::State> {
    std::iter::once(&walk.start).chain(walk.steps.iter().map(|(_, state)| state)).collect()
}

/// A landmark at the first state of the path that passes `test`, if any does.
pub(crate) fn landmark<M: Spec>(
    walk: &Walk<M>,
    name: &str,
    test: impl Fn(&M::State) -> bool,
) -> Option<(usize, String)> {
    states(walk).into_iter().position(test).map(|at| (at, name.to_owned()))
}
