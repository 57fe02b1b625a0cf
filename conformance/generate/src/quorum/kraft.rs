//! Drives the `kraft` model message by message, with pre-vote (KIP-996) layered on top.
//!
//! Votes, logs and commits change only through the model's actions. This layer adds what the model omits:
//! rejections, which report an epoch and its leader, and a pre-vote round that must be won before the model's
//! timeout action is taken.

use std::collections::BTreeSet;

use highwater_conformance_suite::scenario::{Kind, Role};
use highwater_conformance_suite::targets::{Builder, Capability, Entry, Fault, NodeView, Setup, System};
use highwater_model::family::Family;
use highwater_model::kraft::state::{Fields, Message, NODES_MAX, kind, record_epoch, record_value, role};
use highwater_model::kraft::{Action, Bounds, Kraft, Rules, State};
use highwater_model::voting::{LogCheck, LogEnd, NOBODY};
use stateright::Model;

use super::network::{Event, Handlers, Network, Packet, member};

pub(super) struct KraftModel;

impl Builder for KraftModel {
    fn name(&self) -> String {
        "kraft".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [C::Quorum, C::Timers, C::Messages, C::Processes, C::Resign, C::PreVote, C::NoPreVote, C::Pull].into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let voters = setup.quorum.len();
        if voters > NODES_MAX {
            return Err(Fault::Unsupported(format!("more than {NODES_MAX} voters")));
        }
        let model = Kraft::new(Bounds::widest(voters as u8), Rules::default());
        let state = model.init_states()[0];
        Ok(Box::new(Network::new(Nodes {
            model,
            state,
            pre_vote: setup.pre_vote,
            extras: vec![Extra::default(); voters],
        })))
    }
}

/// A message's content. Every message carries its sender's epoch, leader and log end.
#[derive(Clone, Copy)]
struct Body {
    epoch: u8,
    leader: u8,
    end: LogEnd,
    pre_vote: bool,
    granted: bool,
    /// The corresponding model message, if there is one.
    message: Option<Message>,
}

/// Voter state that the model lacks. It is reset when the role or epoch changes.
#[derive(Clone, Default)]
struct Extra {
    /// The voters that have granted a pre-vote, while this one is prospective.
    granted: Option<BTreeSet<usize>>,
    refused: BTreeSet<usize>,
    /// Whether its leader has answered a fetch.
    has_fetched: bool,
    /// The fetches that it holds as leader until there is something new to send.
    parked: Vec<Packet<Body>>,
}

struct Nodes {
    model: Kraft,
    state: State,
    pre_vote: bool,
    extras: Vec<Extra>,
}

impl Nodes {
    /// Takes a model action and returns the message it sent, if any.
    fn act(&mut self, action: Action) -> Option<Message> {
        self.state = self.model.next_state(&self.state, action).unwrap_or(self.state);
        let sent = self.state.in_flight().next();
        self.state.messages = Default::default();
        (self.state.produced, self.state.restarts, self.state.resignations) = (0, 0, 0);
        sent
    }

    fn deliver(&mut self, message: Message) -> Option<Message> {
        self.state.send(message);
        self.act(Action::Deliver { message })
    }

    fn packet(&self, kind: Kind, from: usize, to: usize, message: Option<Message>) -> Packet<Body> {
        let node = &self.state.nodes[from];
        let pre_vote = kind == Kind::Vote && self.extras[from].granted.is_some();
        let body = Body {
            epoch: node.ballot.epoch,
            leader: node.leader,
            end: node.end(),
            pre_vote,
            granted: false,
            message,
        };
        Packet { kind, from, to, body }
    }

    fn broadcast(&self, kind: Kind, from: usize) -> Vec<Packet<Body>> {
        (0..self.extras.len()).filter(|to| *to != from).map(|to| self.packet(kind, from, to, None)).collect()
    }

    /// Returns the messages that a voter sends on entering its role.
    fn enter(&mut self, from: usize) -> Vec<Packet<Body>> {
        let node = self.state.nodes[from];
        match node.role {
            _ if self.extras[from].granted.is_some() => self.broadcast(Kind::Vote, from),
            role::CANDIDATE => self.broadcast(Kind::Vote, from),
            role::LEADER => self.broadcast(Kind::Announcement, from),
            role::RESIGNED => self.broadcast(Kind::Resignation, from),
            role::FOLLOWER => {
                self.act(Action::Fetch { node: from as u8 });
                let (to, epoch, end) = (usize::from(node.leader - 1), node.ballot.epoch, node.end());
                let fetch = Fields {
                    kind: kind::FETCH,
                    from,
                    to,
                    epoch,
                    offset: end.offset,
                    last: end.epoch,
                    ..Fields::default()
                };
                vec![self.packet(Kind::Position, from, to, Some(Message::new(fetch)))]
            }
            _ => Vec::new(),
        }
    }

    fn learn(&mut self, me: usize, epoch: u8, leader: u8) {
        let node = &mut self.state.nodes[me];
        if node.ballot.hear(epoch) {
            node.become_role(role::UNATTACHED, NOBODY);
        }
        if epoch == node.ballot.epoch && leader != NOBODY && usize::from(leader) != me + 1 {
            self.state.leaders.set(epoch, leader);
            self.act(Action::BeginQuorumEpoch { voter: me as u8, epoch });
        }
    }

    /// Campaigns once a majority has granted the pre-vote, and gives up once a majority is out of reach.
    fn count(&mut self, me: usize) {
        let voters = self.extras.len();
        let extra = &mut self.extras[me];
        if extra.granted.as_ref().is_some_and(|granted| 2 * granted.len() > voters) {
            self.act(Action::ElectionTimeout { node: me as u8 });
        } else if 2 * extra.refused.len() >= voters {
            extra.granted = None;
        }
    }

    fn vote(&mut self, Packet { from, to: me, body, .. }: Packet<Body>) -> Packet<Body> {
        let before = self.state.nodes[me];
        self.learn(me, body.epoch, NOBODY);
        let node = self.state.nodes[me];
        let (mut granted, mut message) = (body.epoch == node.ballot.epoch, None);
        if body.pre_vote {
            let shields =
                self.extras[me].has_fetched && node == before && usize::from(node.leader) != from + 1;
            granted &= !node.leads() && !shields && LogCheck::default().admits(body.end, node.end());
        } else if granted {
            let asking = &mut self.state.nodes[from];
            (asking.asked, asking.asked_last, asking.asked_end) =
                (body.epoch, body.end.epoch, body.end.offset);
            message = self.act(Action::RequestVote { voter: me as u8, candidate: from as u8 });
            granted = message.is_some();
        }
        let mut answer = self.packet(Kind::VoteAnswer, me, from, message);
        (answer.body.pre_vote, answer.body.granted) = (body.pre_vote, granted);
        answer
    }

    fn serve(&mut self, fetch: Packet<Body>) -> Option<Packet<Body>> {
        let Packet { from, to: me, body, .. } = fetch;
        let answer = self.deliver(body.message?);
        let node = self.state.nodes[me];
        self.extras[me].parked.retain(|parked| parked.from != from);
        if answer.is_none() && node.leads() && node.ballot.epoch == body.epoch && body.end == node.end() {
            self.extras[me].parked.push(fetch);
            return None;
        }
        Some(self.packet(Kind::Records, me, from, answer))
    }

    fn receive(&mut self, packet: Packet<Body>) -> Vec<Packet<Body>> {
        let Packet { kind, from, to: me, body } = packet;
        match kind {
            Kind::Vote => return vec![self.vote(packet)],
            Kind::Position => return self.serve(packet).into_iter().collect(),
            _ => self.learn(me, body.epoch, if body.granted { NOBODY } else { body.leader }),
        }
        let before = self.state.nodes[me];
        let current = body.epoch == before.ballot.epoch;
        let extra = &mut self.extras[me];
        match (kind, &mut extra.granted, body.message) {
            (Kind::Announcement, ..) => {
                extra.granted.take_if(|_| current);
                return vec![self.packet(Kind::AnnouncementAnswer, me, from, None)];
            }
            (Kind::Resignation, ..) => {
                extra.has_fetched &= !current;
                return vec![self.packet(Kind::ResignationAnswer, me, from, None)];
            }
            (Kind::VoteAnswer, Some(granted), _) if body.pre_vote && current => {
                let side = if body.granted { granted } else { &mut extra.refused };
                side.insert(from);
                self.count(me);
            }
            (_, None, Some(message)) => {
                self.deliver(message);
                if kind == Kind::Records && self.state.nodes[me] != before {
                    self.extras[me].has_fetched = true;
                    return self.enter(me);
                }
            }
            _ => {}
        }
        Vec::new()
    }
}

impl Handlers for Nodes {
    type Body = Body;

    fn handle(&mut self, me: usize, event: Event<Body>) -> Option<Vec<Packet<Body>>> {
        let (before, node) = (self.state.nodes[me], me as u8);
        let was_prospective = self.extras[me].granted.is_some();
        if before.log.is_full() || before.ballot.epoch >= self.model.bounds().epochs {
            return None;
        }
        let mut enters = matches!(event, Event::Restart);
        let mut sent = Vec::new();
        match event {
            Event::Timeout if was_prospective => self.extras[me].granted = None,
            Event::Timeout if self.pre_vote => {
                self.extras[me] = Extra { granted: Some([me].into()), ..Extra::default() };
                self.count(me);
            }
            Event::Timeout => drop(self.act(Action::ElectionTimeout { node })),
            // Kafka's controller does not write until the first record of its epoch is committed.
            Event::Append if before.high_watermark <= before.epoch_start() => {}
            Event::Append => drop(self.act(Action::Append { node })),
            Event::Resign => drop(self.act(Action::Resign { node })),
            Event::Restart => {
                self.act(Action::Restart { node, lost: false });
                self.extras[me] = Extra::default();
            }
            Event::Beat => enters = !was_prospective && matches!(before.role, role::LEADER | role::FOLLOWER),
            Event::Receive(packet) => sent = self.receive(packet),
        }
        let after = self.state.nodes[me];
        if after != before {
            for fetch in std::mem::take(&mut self.extras[me].parked) {
                sent.extend(self.serve(fetch));
            }
        }
        if (after.role, after.ballot) != (before.role, before.ballot) {
            self.extras[me] = Extra::default();
            enters = true;
        }
        if enters || was_prospective != self.extras[me].granted.is_some() {
            sent.extend(self.enter(me));
        }
        Some(sent)
    }

    fn view(&self, me: usize) -> NodeView {
        let node = &self.state.nodes[me];
        let (role, leader) = match node.role {
            _ if self.extras[me].granted.is_some() => (Role::Candidate, NOBODY),
            role::LEADER => (Role::Leader, node.leader),
            role::FOLLOWER => (Role::Follower, node.leader),
            role::CANDIDATE => (Role::Candidate, NOBODY),
            _ => (Role::Unattached, NOBODY),
        };
        let entry = |record| Entry {
            epoch: record_epoch(record).into(),
            value: (record_value(record) > 0).then(|| "x".to_owned()),
        };
        NodeView {
            role,
            epoch: node.ballot.epoch.into(),
            leader: usize::from(leader).checked_sub(1).map(member),
            voted: None,
            log_start: 0,
            log: node.log.records().map(entry).collect(),
            committed: node.high_watermark.into(),
        }
    }
}
