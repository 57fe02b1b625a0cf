//! Holds individual messages between nodes.
//!
//! A message is held at the point of arrival, so it survives any later fault of its sender, receiver or link. A response
//! belongs to the connection of its request, which ends with the process that sent the request.

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::quorum::{Request, Response};
use highwater_node::message::{PeerRequest, PeerResponse};

use super::World;
use super::event::Event;
use crate::Violation;

/// The kind of a message between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Letter {
    /// A follower's partition fetch.
    Fetch,
    /// The response to a partition fetch.
    FetchAnswer,
    /// A leader's request to change the ISR.
    AlterPartition,
    /// The response to an ISR change.
    AlterPartitionAnswer,
    /// A broker's heartbeat.
    Heartbeat,
    /// The response to a heartbeat.
    HeartbeatAnswer,
    /// A broker's registration.
    Registration,
    /// The response to a registration.
    RegistrationAnswer,
    /// A fetch of the metadata log.
    Metadata,
    /// The response to a metadata fetch.
    MetadataAnswer,
}

/// The result of delivering a held message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// The message arrived.
    Arrived,
    /// No such message is held.
    NoneKept,
    /// The receiver is not running.
    NobodyListens,
    /// The message is a response, and the process that sent the request has exited.
    NobodyAsks,
}

/// A kind of message from one node to another, by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Way {
    pub(crate) letter: Letter,
    pub(crate) from: usize,
    pub(crate) to: usize,
}

/// Messages to hold, and held messages.
#[derive(Debug, Default)]
pub(super) struct Post {
    /// For each entry, the next matching message is held.
    holding: Vec<Way>,
    /// For each entry, a copy of the next matching message is held.
    copying: Vec<Way>,
    /// Held messages, oldest first.
    kept: Vec<(Way, Event)>,
}

impl World {
    /// Holds the next such message.
    pub(crate) fn hold(&mut self, way: Way) {
        self.post.holding.push(way);
    }

    /// Holds a copy of the next such message that arrives.
    pub(crate) fn copy(&mut self, way: Way) {
        self.post.copying.push(way);
    }

    /// How many such messages are held.
    pub(crate) fn kept(&self, way: Way) -> usize {
        self.post.kept.iter().filter(|(kept, _)| *kept == way).count()
    }

    /// Drops the oldest such held message. Returns whether there was one.
    pub(crate) fn lose(&mut self, way: Way) -> bool {
        self.take_kept(way).is_some()
    }

    /// Delivers the oldest such held message.
    pub(crate) fn deliver(&mut self, way: Way) -> Result<Delivery, Violation> {
        let Some(event) = self.take_kept(way) else { return Ok(Delivery::NoneKept) };
        match &event {
            Event::Response { to, life, .. } if !self.lives(*to, *life) => return Ok(Delivery::NobodyAsks),
            _ if !self.nodes[way.to].is_up() => return Ok(Delivery::NobodyListens),
            _ => {}
        }
        if self.lab.story.is_recording() {
            let told = self.told(&event);
            self.note(|| format!("late: {told}"));
        }
        if let Some(event) = self.leave_copy(way, event) {
            self.take_place(event)?;
        }
        Ok(Delivery::Arrived)
    }

    /// Returns the event, unless it is a message to hold.
    pub(super) fn keep_back(&mut self, event: Event) -> Option<Event> {
        if self.post.holding.is_empty() && self.post.copying.is_empty() {
            return Some(event);
        }
        let Some(way) = way_of(&event) else { return Some(event) };
        if let Some(place) = self.post.holding.iter().position(|held| *held == way) {
            self.post.holding.remove(place);
            self.post.kept.push((way, event));
            return None;
        }
        self.leave_copy(way, event)
    }

    /// Returns the event, and holds a copy if one was requested.
    fn leave_copy(&mut self, way: Way, event: Event) -> Option<Event> {
        if let Some(place) = self.post.copying.iter().position(|copied| *copied == way) {
            self.post.copying.remove(place);
            self.post.kept.extend(again(&event).map(|copy| (way, copy)));
        }
        Some(event)
    }

    fn take_kept(&mut self, way: Way) -> Option<Event> {
        let place = self.post.kept.iter().position(|(kept, _)| *kept == way)?;
        Some(self.post.kept.remove(place).1)
    }
}

/// A copy of a message.
fn again(event: &Event) -> Option<Event> {
    match event {
        Event::Request { to, from, life, correlation, request } => Some(Event::Request {
            to: *to,
            from: *from,
            life: *life,
            correlation: *correlation,
            request: request.clone(),
        }),
        Event::Response { to, from, life, correlation, response } => Some(Event::Response {
            to: *to,
            from: *from,
            life: *life,
            correlation: *correlation,
            response: response.clone(),
        }),
        _ => None,
    }
}

/// The kind, sender and receiver of a message event.
fn way_of(event: &Event) -> Option<Way> {
    let (letter, from, to) = match event {
        Event::Request { to, from, request, .. } => (letter_of(request)?, *from, *to),
        Event::Response { to, from, response, .. } => (letter_of_answer(response)?, *from, *to),
        _ => return None,
    };
    Some(Way { letter, from, to })
}

fn letter_of(request: &PeerRequest) -> Option<Letter> {
    match request {
        PeerRequest::Fetch(_) => Some(Letter::Fetch),
        PeerRequest::Quorum(Request::Fetch(_)) => Some(Letter::Metadata),
        PeerRequest::Controller(ControllerRequest::AlterPartitions(_)) => Some(Letter::AlterPartition),
        PeerRequest::Controller(ControllerRequest::Heartbeat(_)) => Some(Letter::Heartbeat),
        PeerRequest::Controller(ControllerRequest::RegisterBroker(_)) => Some(Letter::Registration),
        PeerRequest::Quorum(_) | PeerRequest::Controller(_) => None,
    }
}

fn letter_of_answer(response: &PeerResponse) -> Option<Letter> {
    match response {
        PeerResponse::Fetch(_) => Some(Letter::FetchAnswer),
        PeerResponse::Quorum(Response::Fetch(_), _) => Some(Letter::MetadataAnswer),
        PeerResponse::Controller(ControllerResponse::AlterPartitions(_)) => {
            Some(Letter::AlterPartitionAnswer)
        }
        PeerResponse::Controller(ControllerResponse::Heartbeat(_)) => Some(Letter::HeartbeatAnswer),
        PeerResponse::Controller(ControllerResponse::RegisterBroker(_)) => Some(Letter::RegistrationAnswer),
        PeerResponse::Quorum(..) | PeerResponse::Controller(_) => None,
    }
}
