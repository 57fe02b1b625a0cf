//! The events of a world.

use highwater_core::NodeId;
use highwater_log::disk::{DiskRead, DiskWork, SimulatedDisk};
use highwater_node::Flusher;
use highwater_node::message::{ClientRequest, ClientResponse, LogId, PeerRequest, PeerResponse};

use super::World;
use crate::scenario::ScriptEntry;

/// An event. Nodes are named by index; a life is one incarnation of a node.
#[derive(Debug)]
pub(crate) enum Event {
    /// A node starts.
    Start { node: usize },
    /// A message from another node arrives.
    Message(Message),
    /// A request's connection turns out to be broken.
    Failed { to: usize, life: u32, correlation: u64 },
    /// A client request arrives.
    Requested { to: usize, client: u32, number: u64, request: Box<ClientRequest> },
    /// A probe arrives, posing as a request from another node.
    Probed { to: usize, from: NodeId, number: u64, request: Box<PeerRequest> },
    /// A response arrives at a client.
    Answered { client: u32, number: u64, response: Box<ClientResponse> },
    /// A client's request times out.
    GivesUp { client: u32, number: u64 },
    /// A node's timer.
    Timer { node: usize, life: u32 },
    /// A flush completes.
    Flushed { node: usize, life: u32, log: LogId, flusher: Option<Flusher<SimulatedDisk>> },
    /// The next operation of queued disk work completes.
    Works { node: usize, life: u32, work: DiskWork<SimulatedDisk> },
    /// A queued read completes.
    Reads { node: usize, life: u32, read: DiskRead },
    /// A cut ends.
    Heals { from: Vec<usize>, to: Vec<usize>, both_ways: bool },
    /// A node that should have stopped by now is killed.
    Killed { node: usize, life: u32, down_us: u64 },
    /// A fault or operation of the scenario.
    Happens(Box<ScriptEntry>),
    /// Checks whether the cluster has formed or settled.
    Look,
}

/// A request or response between nodes.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(super) from: usize,
    pub(super) to: usize,
    /// The incarnation of the node that sent the request.
    pub(super) life: u32,
    pub(super) correlation: u64,
    pub(super) body: Body,
}

#[derive(Debug, Clone)]
pub(super) enum Body {
    Request(Box<PeerRequest>),
    Response(Box<PeerResponse>),
}

impl Message {
    /// Tells the sender of the request that its connection broke, in whichever direction.
    pub(super) fn failure(&self) -> Event {
        let to = if matches!(self.body, Body::Request(_)) { self.from } else { self.to };
        Event::Failed { to, life: self.life, correlation: self.correlation }
    }
}

impl From<Message> for Event {
    fn from(message: Message) -> Self {
        Event::Message(message)
    }
}

impl Event {
    /// The node whose pause delays the event.
    pub(super) fn node(&self) -> Option<usize> {
        match self {
            Event::Message(Message { to, .. })
            | Event::Failed { to, .. }
            | Event::Requested { to, .. }
            | Event::Probed { to, .. } => Some(*to),
            Event::Timer { node, .. }
            | Event::Flushed { node, .. }
            | Event::Works { node, .. }
            | Event::Reads { node, .. } => Some(*node),
            _ => None,
        }
    }
}

impl World {
    /// Adds a line for an event to the trace, if its kind has one.
    pub(super) fn trace(&mut self, prefix: &str, event: &Event) {
        if !self.lab.story.is_recording() {
            return;
        }
        let name = |node: &usize| self.ledger.ids[*node];
        let line = match event {
            Event::Start { node } => format!("{} starts", name(node)),
            Event::Message(Message { from, to, body, .. }) => match body {
                Body::Request(request) => format!("{} -> {} {}", name(from), name(to), brief(request)),
                Body::Response(response) => format!("{} -> {} {}", name(from), name(to), brief(response)),
            },
            Event::Failed { to, correlation, .. } => {
                format!("{} learns that request {correlation} failed", name(to))
            }
            Event::Requested { to, client, request, .. } => {
                format!("client {client} -> {} {}", name(to), brief(request))
            }
            Event::Probed { to, from, request, .. } => {
                format!("a probe posing as {from} -> {} {}", name(to), brief(request))
            }
            Event::Answered { client, response, .. } => format!("client {client} <- {}", brief(response)),
            Event::Flushed { node, log, .. } => format!("{} flushes {log:?}", name(node)),
            Event::Killed { node, .. } => format!("{} is killed if it has not stopped", name(node)),
            Event::Happens(entry) => format!("* {:?}", entry.what),
            Event::Works { .. }
            | Event::Reads { .. }
            | Event::Look
            | Event::GivesUp { .. }
            | Event::Timer { .. }
            | Event::Heals { .. } => return,
        };
        self.note(|| format!("{prefix}{line}"));
    }
}

/// A message, truncated for the trace.
fn brief(message: &impl std::fmt::Debug) -> String {
    let mut text = format!("{message:?}");
    if let Some((at, _)) = text.char_indices().nth(400) {
        text.truncate(at);
        text.push_str("...");
    }
    text
}
