//! Messages between nodes: their faults, cuts, and holding individual ones.
//!
//! A message is held at the point of arrival, so it survives any later fault of its sender, receiver or link. A response
//! belongs to the connection of its request, which ends with the process that sent the request.

use highwater_core::Rng;
use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::quorum::{Request, Response};
use highwater_lab::network::{self, Faults};
use highwater_node::message::{PeerRequest, PeerResponse};

use super::World;
use super::event::{Body, Event, Message};
use crate::Violation;
use crate::random::{Draw, Purpose, keyed};
use crate::scenario::{MessageFault, MessageFaultKind, Rates, bound_us};

/// The kind of a message between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageKind {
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

/// A kind of message, with the indices of its sender and receiver.
pub(crate) type Channel = (MessageKind, usize, usize);

impl World {
    /// Enables message faults, and restarts message numbering.
    pub(super) fn begin_message_faults(&mut self) {
        let entry = |it: &MessageFault| {
            Some(((self.index(it.from)?, self.index(it.to)?, it.number), it.kind.fault().0))
        };
        self.network.faults = match &self.scenario.script {
            None => Faults::Drawn,
            Some(script) => Faults::Scripted(script.mischief.iter().filter_map(entry).collect()),
        };
        self.network.renumber();
    }

    /// The message faults drawn so far.
    pub(super) fn drawn_message_faults(&self) -> Vec<MessageFault> {
        let id = |node: usize| self.ledger.ids[node].0;
        let mischief = |&((from, to, number), fault)| MessageFault {
            from: id(from),
            to: id(to),
            number,
            kind: MessageFaultKind::of(fault),
        };
        self.network.drawn.iter().map(mischief).collect()
    }

    /// Sends a message on the network.
    pub(super) fn send(&mut self, message: Message) {
        let rates = &self.scenario.shape.rates;
        let transmission =
            self.network.transmission(message.from, message.to, |rng| draw_fault(rng, rates, message.kind()));
        if let Some(fault) = transmission.fault {
            self.counts.fault(MessageFaultKind::of(fault).fault().1);
        }
        if self.lab.reaches(message.from, message.to) {
            self.lab.transmit(message, transmission, Message::failure);
        }
    }

    /// Sends a client's message, or one to a client. These are only lost if the node goes down.
    pub(super) fn send_client(&mut self, client: u32, number: u64, event: Event) {
        let number = number * 2 + u64::from(matches!(event, Event::Answered { .. }));
        let mut rng = keyed(self.scenario.seed, Purpose::Clients, client.into(), number);
        self.lab.schedule_in(self.network.delay(&mut rng), event);
    }

    /// Adds or removes one cut on each link from these nodes to those, and optionally back.
    pub(crate) fn cut(&mut self, from: &[usize], to: &[usize], both_ways: bool, cut: bool) {
        for &from in from {
            for &to in to.iter().filter(|&&to| to != from) {
                if cut { self.lab.cut(from, to) } else { self.lab.heal(from, to) }
            }
        }
        if both_ways {
            self.cut(to, from, false, cut);
        }
    }

    /// Returns a message that arrives, unless it is to be held.
    pub(super) fn intercept(&mut self, message: Message) -> Option<Message> {
        match message.kind() {
            Some(kind) => self.holds.intercept((kind, message.from, message.to), message),
            None => Some(message),
        }
    }

    /// Delivers the oldest such held message.
    pub(crate) fn deliver_held(&mut self, way: Channel) -> Result<Delivery, Violation> {
        let Some(message) = self.holds.release(&way) else { return Ok(Delivery::NoneKept) };
        if matches!(message.body, Body::Response(_)) && !self.lab.lives(message.to, message.life) {
            return Ok(Delivery::NobodyAsks);
        }
        if !self.nodes[message.to].is_up() {
            return Ok(Delivery::NobodyListens);
        }
        self.holds.delivered(way, &message);
        let event = Event::Message(message);
        self.trace("late: ", &event);
        self.dispatch(event).map(|()| Delivery::Arrived)
    }
}

/// Draws a message's fault, if any: a general one, or one specific to its kind.
fn draw_fault(rng: &mut Rng, rates: &Rates, kind: Option<MessageKind>) -> Option<network::Fault> {
    let general = network::Rates {
        lost: rates.lost_permille,
        broken: rates.broken_permille,
        twice: rates.twice_permille,
        late: rates.late_permille,
        late_us: bound_us(rates.late_ms_max),
    };
    general.draw(rng).or_else(|| {
        let (permille, ms_max) = match kind? {
            MessageKind::Fetch => (rates.late_fetch_permille, rates.late_fetch_ms_max),
            MessageKind::AlterPartition => (rates.late_alter_permille, rates.late_alter_ms_max),
            _ => return None,
        };
        rng.permille(permille).then(|| network::Fault::Late(rng.below(bound_us(ms_max))))
    })
}

impl Message {
    /// Its kind, if it has one by which it can be held.
    fn kind(&self) -> Option<MessageKind> {
        Some(match &self.body {
            Body::Request(request) => match **request {
                PeerRequest::Fetch(_) => MessageKind::Fetch,
                PeerRequest::Quorum(Request::Fetch(_)) => MessageKind::Metadata,
                PeerRequest::Controller(ControllerRequest::AlterPartitions(_)) => MessageKind::AlterPartition,
                PeerRequest::Controller(ControllerRequest::Heartbeat(_)) => MessageKind::Heartbeat,
                PeerRequest::Controller(ControllerRequest::RegisterBroker(_)) => MessageKind::Registration,
                PeerRequest::Quorum(_) | PeerRequest::Controller(_) => return None,
            },
            Body::Response(response) => match &**response {
                PeerResponse::Fetch(_) => MessageKind::FetchAnswer,
                PeerResponse::Quorum(Response::Fetch(_), _) => MessageKind::MetadataAnswer,
                PeerResponse::Controller(response) => match response {
                    ControllerResponse::AlterPartitions(_) => MessageKind::AlterPartitionAnswer,
                    ControllerResponse::Heartbeat(_) => MessageKind::HeartbeatAnswer,
                    ControllerResponse::RegisterBroker(_) => MessageKind::RegistrationAnswer,
                    _ => return None,
                },
                PeerResponse::Quorum(..) => return None,
            },
        })
    }
}
