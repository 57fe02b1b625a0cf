//! Wraps a model's message handlers as a suite target, with an unbounded network.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_suite::scenario::{Kind, Member, Role, Value};
use highwater_conformance_suite::targets::{
    Envelope, Fault, Lifecycle, Messages, NodeView, Quorum, System, Timers,
};

/// A message. Nodes are numbered from 0.
#[derive(Clone, Copy)]
pub(super) struct Packet<B> {
    pub(super) kind: Kind,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) body: B,
}

/// An event at a node.
pub(super) enum Event<B> {
    Timeout,
    Beat,
    Append,
    Resign,
    Restart,
    Receive(Packet<B>),
}

/// The nodes of a model.
pub(super) trait Handlers {
    type Body: Copy;

    /// Returns the messages that the node sends, or `None` if the event exceeds the model's capacity.
    fn handle(&mut self, node: usize, event: Event<Self::Body>) -> Option<Vec<Packet<Self::Body>>>;

    fn view(&self, node: usize) -> NodeView;
}

pub(super) fn member(node: usize) -> Member {
    Member(node as u8 + 1)
}

pub(super) struct Network<H: Handlers> {
    nodes: H,
    down: BTreeSet<Member>,
    packets: BTreeMap<u64, Packet<H::Body>>,
    sent: u64,
}

impl<H: Handlers> Network<H> {
    pub(super) fn new(nodes: H) -> Self {
        Self { nodes, down: BTreeSet::new(), packets: BTreeMap::new(), sent: 0 }
    }

    /// Exceeding the model's capacity ends the run, because a step skipped here would be taken on other
    /// targets.
    fn handle(&mut self, node: Member, event: Event<H::Body>) -> Result<(), Fault> {
        let sent = self.nodes.handle(usize::from(node.0 - 1), event);
        for packet in sent.ok_or_else(|| Fault::Broken("the model has no room for this step".to_owned()))? {
            self.sent += 1;
            self.packets.insert(self.sent, packet);
        }
        Ok(())
    }

    fn as_leader(&mut self, node: Member, event: Event<H::Body>) -> Result<(), Fault> {
        match self.view(node)?.map(|view| view.role) {
            Some(Role::Leader) => self.handle(node, event),
            _ => Err(Fault::Refused("it does not lead".to_owned())),
        }
    }
}

impl<H: Handlers> System for Network<H> {
    fn lifecycle(&mut self) -> Option<&mut dyn Lifecycle> {
        Some(self)
    }

    fn timers(&mut self) -> Option<&mut dyn Timers> {
        Some(self)
    }

    fn messages(&mut self) -> Option<&mut dyn Messages> {
        Some(self)
    }

    fn quorum(&mut self) -> Option<&mut dyn Quorum> {
        Some(self)
    }
}

impl<H: Handlers> Lifecycle for Network<H> {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        self.down.insert(node);
        Ok(())
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        self.kill(node)
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        self.down.remove(&node);
        self.handle(node, Event::Restart)
    }

    fn wipe(&mut self, _node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported("a lost disk".to_owned()))
    }
}

impl<H: Handlers> Timers for Network<H> {
    fn expire(&mut self, node: Member) -> Result<(), Fault> {
        self.handle(node, Event::Timeout)
    }

    fn beat(&mut self, node: Member) -> Result<(), Fault> {
        self.handle(node, Event::Beat)
    }
}

impl<H: Handlers> Messages for Network<H> {
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault> {
        let envelope = |(id, packet): (&u64, &Packet<H::Body>)| Envelope {
            id: *id,
            kind: packet.kind,
            from: member(packet.from),
            to: member(packet.to),
            text: String::new(),
        };
        Ok(self.packets.iter().map(envelope).collect())
    }

    fn deliver(&mut self, id: u64) -> Result<(), Fault> {
        self.duplicate(id)?;
        self.lose(id)
    }

    fn lose(&mut self, id: u64) -> Result<(), Fault> {
        self.packets.remove(&id);
        Ok(())
    }

    fn duplicate(&mut self, id: u64) -> Result<(), Fault> {
        let packet =
            *self.packets.get(&id).ok_or_else(|| Fault::Refused(format!("there is no message {id}")))?;
        self.handle(member(packet.to), Event::Receive(packet))
    }
}

impl<H: Handlers> Quorum for Network<H> {
    fn append(&mut self, node: Member, _value: &Value) -> Result<(), Fault> {
        self.as_leader(node, Event::Append)
    }

    fn resign(&mut self, node: Member) -> Result<(), Fault> {
        self.as_leader(node, Event::Resign)
    }

    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault> {
        Ok((!self.down.contains(&node)).then(|| self.nodes.view(usize::from(node.0 - 1))))
    }
}
