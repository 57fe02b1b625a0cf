//! Drives the `raft` model message by message.

use std::collections::BTreeSet;

use highwater_conformance_suite::scenario::{Kind, Role};
use highwater_conformance_suite::targets::{Builder, Capability, Entry, Fault, NodeView, Setup, System};
use highwater_model::family::{Family, Scale};
use highwater_model::raft::handlers::Servers;
use highwater_model::raft::{Bounds, Message, Raft, Rules};

use super::network::{Event, Handlers, Network, Packet, member};

#[derive(Clone, Copy, Default)]
pub(super) struct RaftModel(pub(super) Rules);

impl Builder for RaftModel {
    fn name(&self) -> String {
        "raft".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [C::Quorum, C::Timers, C::Messages, C::Processes, C::Votes, C::NoPreVote, C::Push].into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let bounds = Bounds { nodes: setup.quorum.len() as u8, ..Raft::bounds_at(Scale::Default) };
        Ok(Box::new(Network::new(Nodes {
            servers: Servers::new(bounds, self.0),
            leaders: vec![None; setup.quorum.len()],
        })))
    }
}

struct Nodes {
    servers: Servers,
    /// The term and leader that each server last heard from. The model does not track this.
    leaders: Vec<Option<(u8, usize)>>,
}

impl Nodes {
    fn broadcast(&mut self, from: usize, heartbeat: bool) -> Vec<Packet<Message>> {
        let kind = if self.servers.server(from).leads { Kind::Records } else { Kind::Vote };
        let peers = (0..self.leaders.len()).filter(|to| *to != from);
        let mut body =
            |to| if heartbeat { self.servers.heartbeat(from, to) } else { self.servers.request(from, to) };
        peers.map(|to| Packet { kind, from, to, body: body(to) }).collect()
    }

    fn receive(
        &mut self,
        Packet { kind, from: peer, to: me, body }: Packet<Message>,
    ) -> Vec<Packet<Message>> {
        let led = self.servers.server(me).leads;
        let answer = self.servers.receive(body);
        let now = self.servers.server(me);
        let back = |kind, body| vec![Packet { kind, from: me, to: peer, body }];
        let current = Servers::term_of(body) == now.term;
        if kind == Kind::Records && current {
            self.leaders[me] = Some((now.term, peer));
        }
        match (kind, answer) {
            (Kind::Vote, Some(answer)) => back(Kind::VoteAnswer, answer),
            (_, Some(answer)) => back(Kind::Position, answer),
            _ if now.leads && !led => self.broadcast(me, false),
            (Kind::Position, _) if now.leads && current => {
                let next = self.servers.request(me, peer);
                if next == self.servers.heartbeat(me, peer) { Vec::new() } else { back(Kind::Records, next) }
            }
            _ => Vec::new(),
        }
    }
}

impl Handlers for Nodes {
    type Body = Message;

    fn handle(&mut self, node: usize, event: Event<Message>) -> Option<Vec<Packet<Message>>> {
        match event {
            Event::Timeout => self.servers.time_out(node).then(|| self.broadcast(node, false)),
            Event::Append => self.servers.append(node).then(|| self.broadcast(node, false)),
            Event::Beat if self.servers.server(node).leads => Some(self.broadcast(node, true)),
            Event::Beat | Event::Resign => Some(Vec::new()),
            Event::Receive(packet) => Some(self.receive(packet)),
            Event::Restart => {
                self.servers.restart(node);
                self.leaders[node] = None;
                Some(Vec::new())
            }
        }
    }

    fn view(&self, node: usize) -> NodeView {
        let server = self.servers.server(node);
        let (role, leader) = match self.leaders[node] {
            _ if server.leads => (Role::Leader, Some(node)),
            _ if server.campaigns => (Role::Candidate, None),
            Some((term, leader)) if term == server.term => (Role::Follower, Some(leader)),
            _ => (Role::Unattached, None),
        };
        let entry = |(term, value): (u8, u8)| Entry {
            epoch: term.into(),
            value: (value > 0).then(|| value.to_string()),
        };
        NodeView {
            role,
            epoch: server.term.into(),
            leader: leader.map(member),
            voted: server.voted.map(member),
            log_start: 0,
            log: server.log.into_iter().map(entry).collect(),
            committed: server.commit.into(),
        }
    }
}
