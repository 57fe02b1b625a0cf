//! The refinement mapping from the cores to the [`kraft`] model, for both states and steps.
//!
//! **States.** [`picture`] maps a voter to a model node: its log, epoch, vote, role, leader, high watermark,
//! flush point, and a leader's or candidate's tally. A state's picture consists of its voters and the history
//! variables. Messages are not mapped. Each is injected when it arrives, and was checked against the model's
//! message when it was sent.
//!
//! **Steps.** For each step of the cores, [`QuorumCores::refines`] starts from the picture of the old state,
//! takes model steps with the model's own `next_state`, and must reach the picture of the new state. Steps
//! map as follows:
//!
//! | the cores | the model |
//! |---|---|
//! | a timer, or a flush that a campaign was waiting for, starts an epoch | fetch timeout or election timeout |
//! | a leader resigns, on a timer or on request | resign |
//! | a client appends a record | append |
//! | a stop and a start | restart, with or without losing the tail; wipe |
//! | a vote request arrives | vote request |
//! | BeginQuorumEpoch, or any response that names the leader, arrives | begin-quorum-epoch |
//! | a fetch is sent | fetch |
//! | a fetch, a response with records or a divergence, or a vote arrives | deliver |
//! | a leader's flush completes | redelivery of a fetch that was already counted |
//! | anything else, and messages that do not change their receiver | none |
//!
//! **Checks on sent messages.** A vote is granted only if the model grants it. A fetch starts at the end of a
//! fully flushed log. A fetch response that its receiver would accept equals the one the model's leader would
//! send at that moment. A persistent request matches its sender's actual state. Every response carries its
//! sender's epoch, and names only a leader that was elected.
//!
//! **Where the mapping allows more than the model.** Refinement is shown only up to these differences:
//! - A disk may be flushed at any time, while the model flushes only when it must. The model's flush points
//!   are checked only as lower bounds. A leader counts itself only for what is on disk
//!   ([`LeaderFlush::InItsOwnTime`]), while the model's leader flushes as it counts.
//! - A voter may learn of an epoch from any message that carries it, and has then not voted in it. In the
//!   model, epochs spread only through vote requests, announcements and rejections.
//! - Vote requests from any campaign may arrive. In the model, only those from each candidate's latest
//!   campaign do.
//! - Responses with no new information are sent. Any number of messages may be in flight, and each may arrive
//!   any number of times. The model steps start with whatever messages they need in flight.
//! - With pre-vote, a prospective voter maps to its previous role. A candidate that falls back to pre-vote
//!   maps to a candidate that gets no more votes.
//! - With pre-vote or leader discovery, a follower may refetch records that it has since received.
//!
//! A voter that has lost its disk is treated as no longer participating, whatever it does. Nothing else about
//! it is checked.

use highwater_core::quorum::{FetchRequest, FetchResponse, Request, Response, RoleName, VoteResponse};
use highwater_core::{Epoch, NodeId};
use highwater_model::family::Family;
use highwater_model::kraft::rules::LeaderFlush;
use highwater_model::kraft::state::{Fields, Log, Message as ModelMessage, Node, kind, role};
use highwater_model::kraft::{self, Action as ModelAction, Bounds, Kraft, Rules};
use highwater_model::voting::NOBODY;
use stateright::Model;

use super::QuorumCores;
use super::message::{Body, Message};
use super::state::State;
use super::step::{Action, Reaction};
use super::voter::{Event, Voter, small_epoch};
use crate::numbering::{id_of, index_of, small};

/// Builds the model with bounds large enough never to disable a step.
pub(super) fn kraft(voters: u8) -> Kraft {
    let bounds = Bounds::widest(voters);
    Kraft::new(bounds, Rules { leader_flush: LeaderFlush::InItsOwnTime, ..Rules::default() })
}

/// Maps a voter to a model node.
pub(super) fn picture(voter: &Voter, voters: u8) -> Node {
    let core = voter.core();
    let own = voter.index + 1;
    let id = |node: NodeId| index_of(node) + 1;
    let election = core.election();
    let voted = election.voted.map_or(NOBODY, |candidate| id(candidate.id));
    let leader = election.leader.map_or(NOBODY, id);
    let (role, leader, voted) = match core.role() {
        // A candidate that fell back to pre-vote maps to a candidate that gets no more votes.
        RoleName::Voted if voted == own => (role::CANDIDATE, NOBODY, own),
        RoleName::Unattached | RoleName::Voted => (role::UNATTACHED, NOBODY, voted),
        RoleName::Candidate => (role::CANDIDATE, NOBODY, own),
        RoleName::Leader => (role::LEADER, own, own),
        RoleName::Follower => (role::FOLLOWER, leader, NOBODY),
        RoleName::Resigned => (role::RESIGNED, own, own),
        // A pre-vote changes nothing, so the voter maps to its previous role.
        RoleName::Prospective if leader == own => (role::RESIGNED, own, own),
        RoleName::Prospective if leader != NOBODY => (role::FOLLOWER, leader, NOBODY),
        RoleName::Prospective if voted == own => (role::CANDIDATE, NOBODY, own),
        RoleName::Prospective => (role::UNATTACHED, NOBODY, voted),
        RoleName::Observer => (role::GONE, NOBODY, NOBODY),
    };
    let mut node = Node { role, leader, log: voter.log(), ..bytemuck::Zeroable::zeroed() };
    if role == role::GONE {
        return Node { role, ..bytemuck::Zeroable::zeroed() };
    }
    node.ballot.epoch = small_epoch(core.epoch());
    node.ballot.voted = voted;
    node.flushed = voter.flushed();
    node.high_watermark = core.high_watermark().map_or(0, small);
    for other in 0..voters {
        let kept = match core.role() {
            RoleName::Leader if other != voter.index => core.reached(id_of(other)).map_or(0, small),
            RoleName::Candidate => u8::from(core.is_granted_by(id_of(other))),
            _ if role == role::CANDIDATE => u8::from(other == voter.index),
            _ => 0,
        };
        node.progress.set(other.into(), kept);
    }
    node
}

/// Maps a message to the model. Returns `None` for persistent or uninformative messages, which the model does
/// not represent.
fn picture_of_message(message: &Message) -> Option<ModelMessage> {
    let ends = Fields { from: message.from.into(), to: message.to.into(), ..Fields::default() };
    let fields = match &message.body {
        Body::Request(Request::Fetch(fetch)) => Fields {
            kind: kind::FETCH,
            epoch: small_epoch(fetch.epoch),
            offset: small(fetch.offset),
            last: small_epoch(fetch.last_epoch),
            ..ends
        },
        Body::Response { request: Request::Vote(requested), response: Response::Vote(vote), .. } => {
            let VoteResponse { granted: true, .. } = vote else { return None };
            if requested.pre_vote {
                return None;
            }
            Fields { kind: kind::VOTE_GRANTED, epoch: small_epoch(requested.epoch), ..ends }
        }
        Body::Response {
            request: Request::Fetch(requested),
            response: Response::Fetch(fetched),
            records,
        } => fetched_fields(ends, requested, fetched, *records)?,
        _ => return None,
    };
    Some(ModelMessage::new(fields))
}

fn fetched_fields(
    ends: Fields,
    requested: &FetchRequest,
    fetched: &FetchResponse,
    records: Log,
) -> Option<Fields> {
    let answer = Fields {
        epoch: small_epoch(fetched.epoch),
        offset: small(requested.offset),
        fetched: small_epoch(requested.last_epoch),
        high_watermark: fetched.high_watermark.map_or(0, small),
        ..ends
    };
    if fetched.error.is_some() {
        return None;
    }
    Some(match fetched.diverging {
        None => Fields { kind: kind::RECORDS, record: records.get(0), ..answer },
        Some(diverging) => Fields {
            kind: kind::DIVERGING,
            last: small_epoch(diverging.epoch),
            record: small(diverging.end),
            ..answer
        },
    })
}

/// The reason a step matches no model step.
pub(super) type Refusal = &'static str;

impl QuorumCores {
    /// Maps a state to a model state. Messages are omitted and injected when needed.
    pub(super) fn picture(&self, state: &State) -> kraft::State {
        let mut picture: kraft::State = bytemuck::Zeroable::zeroed();
        for voter in 0..usize::from(self.bounds.voters) {
            picture.nodes[voter] = self.voters.value(state.voters[voter]).picture;
        }
        picture.committed = state.committed;
        picture.leaders = state.leaders;
        picture.committed_in = state.committed_in;
        picture.stain = state.stain;
        picture.produced = state.produced;
        picture.wiped = state.wiped;
        picture
    }

    /// Checks that a step of the cores maps to one model step, a short fixed sequence of them, or none.
    pub(super) fn refines(
        &self,
        before: &State,
        action: Action,
        reaction: Option<&Reaction>,
        after: &kraft::State,
    ) -> Result<(), Refusal> {
        let mut walk = Walk {
            kraft: &self.kraft,
            at: self.picture(before),
            may_repeat: self.bounds.search > 0 || self.bounds.pre_vote > 0,
        };
        let actor = match action {
            Action::At { voter, event, .. } => {
                walk.happen(voter, event, &after.nodes[usize::from(voter)])?;
                walk.settle(voter, &after.nodes[usize::from(voter)])?;
                voter
            }
            Action::Arrive { message, .. } => {
                let message = self.messages.value(message);
                walk.arrive(message, &after.nodes[usize::from(message.to)])?;
                walk.settle(message.to, &after.nodes[usize::from(message.to)])?;
                message.to
            }
            Action::Lose { .. } => return walk.reached(after),
        };
        let reaction = reaction.expect("whoever acts reacts");
        for name in &reaction.passing {
            walk.say(actor, self.messages.value(*name))?;
        }
        for name in &reaction.refusals {
            let refusal = self.messages.value(*name);
            walk.say(actor, refusal)?;
            walk.arrive(refusal, &after.nodes[usize::from(refusal.to)])?;
        }
        walk.reached(after)?;
        for name in &reaction.lasting {
            lasting(&after.nodes[usize::from(actor)], actor, self.messages.value(*name))?;
        }
        Ok(())
    }
}

/// The path through the model for one step of the cores.
struct Walk<'a> {
    kraft: &'a Kraft,
    at: kraft::State,
    /// Whether voters can search for a leader, or return to one after a pre-vote.
    may_repeat: bool,
}

impl Walk<'_> {
    fn node(&self, voter: u8) -> &Node {
        &self.at.nodes[usize::from(voter)]
    }

    /// Takes a model step, which must be enabled.
    fn take(&mut self, action: ModelAction, otherwise: Refusal) -> Result<(), Refusal> {
        let mut enabled = Vec::new();
        self.kraft.actions(&self.at, &mut enabled);
        if !enabled.contains(&action) {
            return Err(otherwise);
        }
        self.force(action);
        Ok(())
    }

    /// Takes a model step without checking its guard. Each guard condition is known to hold or is only a
    /// reduction.
    fn force(&mut self, action: ModelAction) {
        if let Some(next) = self.kraft.next_state(&self.at, action) {
            self.at = next;
        }
    }

    /// Delivers a previously sent message in the model. Any resulting messages are left in flight.
    fn deliver(&mut self, message: ModelMessage) {
        self.at.messages = Default::default();
        self.at.send(message);
        self.force(ModelAction::Deliver { message });
    }

    /// Whether a message is in flight.
    fn in_flight(&self, message: ModelMessage) -> bool {
        self.at.in_flight().any(|other| other == message)
    }

    /// Replays a local event at a voter.
    fn happen(&mut self, voter: u8, event: Event, after: &Node) -> Result<(), Refusal> {
        match event {
            Event::Expire(_) if self.node(voter).leads() && after.role == role::RESIGNED => self.take(
                ModelAction::Resign { node: voter },
                "a timer makes a voter resign that is not a leader in the model",
            ),
            Event::Expire(_) | Event::Flushed | Event::Transmit => Ok(()),
            Event::Append(_) => {
                self.take(ModelAction::Append { node: voter }, "a voter that is not a leader appends")
            }
            Event::Resign => {
                self.take(ModelAction::Resign { node: voter }, "a voter that is not a leader resigns")
            }
            Event::Restart { kept, lost } => {
                if self.node(voter).role != role::GONE {
                    // Records lost in the crash were not flushed, and those that survived may have been.
                    let node = &mut self.at.nodes[usize::from(voter)];
                    node.flushed = node.flushed.max(kept);
                    self.force(ModelAction::Restart { node: voter, lost });
                    // The model omits a restart that loses only the high watermark.
                    let node = &mut self.at.nodes[usize::from(voter)];
                    node.high_watermark = 0;
                    node.flushed = node.log.len();
                }
                Ok(())
            }
            Event::Wipe => self
                .take(ModelAction::Wipe { node: voter }, "the model does not allow a disk to be lost here"),
        }
    }

    /// Replays what any step can trigger: a flush completing, after which a leader recounts, and a voter
    /// campaigning.
    fn settle(&mut self, voter: u8, after: &Node) -> Result<(), Refusal> {
        let node = &mut self.at.nodes[usize::from(voter)];
        if after.flushed > node.flushed && after.log == node.log {
            node.flushed = after.flushed;
            self.recount(voter);
        }
        let before = self.node(voter);
        if after.ballot.epoch != before.ballot.epoch + 1 {
            return Ok(());
        }
        let action = match before.role {
            role::FOLLOWER => ModelAction::FetchTimeout { node: voter },
            _ => ModelAction::ElectionTimeout { node: voter },
        };
        self.take(action, "a leader campaigns")
    }

    /// Makes a leader recount after its flush point moves, by redelivering a fetch it has already counted.
    fn recount(&mut self, voter: u8) {
        let leader = *self.node(voter);
        let furthest = (0..).zip(&self.at.nodes).map(|(other, _)| (leader.progress.get(other), other)).max();
        if let Some((offset, from)) = furthest.filter(|(offset, _)| leader.leads() && *offset > 0) {
            self.deliver(ModelMessage::new(Fields {
                kind: kind::FETCH,
                from,
                to: voter.into(),
                epoch: leader.ballot.epoch,
                offset,
                last: leader.log.prefix(offset).last_epoch(),
                ..Fields::default()
            }));
        }
    }

    /// Replays the effect of a message's arrival on its receiver.
    fn arrive(&mut self, message: &Message, after: &Node) -> Result<(), Refusal> {
        let to = message.to;
        if self.node(to) == after {
            // A message that changes nothing is effectively lost.
            return Ok(());
        }
        match &message.body {
            Body::Request(Request::Vote(vote)) if !vote.pre_vote => {
                let (voter, candidate) = (to, message.from);
                // Requests from any campaign may arrive, not just the latest.
                let asking = &mut self.at.nodes[usize::from(candidate)];
                let requested = (asking.asked, asking.asked_last, asking.asked_end);
                (asking.asked, asking.asked_last, asking.asked_end) =
                    (small_epoch(vote.epoch), small_epoch(vote.last_epoch), small(vote.last_offset));
                if self.node(voter).ballot.epoch <= small_epoch(vote.epoch) {
                    self.force(ModelAction::RequestVote { voter, candidate });
                }
                let asking = &mut self.at.nodes[usize::from(candidate)];
                (asking.asked, asking.asked_last, asking.asked_end) = requested;
                Ok(())
            }
            Body::Request(Request::Vote(vote)) => self.hear(to, vote.epoch, after),
            Body::Request(Request::BeginQuorumEpoch(begin)) => {
                self.learn(to, begin.epoch, Some(begin.leader), after)
            }
            Body::Request(Request::EndQuorumEpoch(end)) => self.learn(to, end.epoch, Some(end.leader), after),
            Body::Request(Request::Fetch(_)) => {
                let fetch = picture_of_message(message).expect("the model has fetches");
                if self.node(to).leads() && fetch.fields().epoch == self.node(to).ballot.epoch {
                    self.deliver(fetch);
                }
                Ok(())
            }
            Body::Request(Request::FetchSnapshot(_)) => Err("the model has no snapshots"),
            Body::Response { response, .. } => {
                let (epoch, leader) = match response {
                    Response::Vote(vote) => (vote.epoch, vote.leader),
                    Response::BeginQuorumEpoch(heard) | Response::EndQuorumEpoch(heard) => {
                        (heard.epoch, heard.leader)
                    }
                    Response::Fetch(fetched) => (fetched.epoch, fetched.leader),
                    Response::FetchSnapshot(fetched) => (fetched.epoch, fetched.leader),
                };
                self.learn(to, epoch, leader, after)?;
                if let Some(answer) = picture_of_message(message) {
                    self.deliver(answer);
                }
                Ok(())
            }
        }
    }

    /// Replays a voter learning of an epoch from a message.
    fn hear(&mut self, voter: u8, epoch: Epoch, after: &Node) -> Result<(), Refusal> {
        let epoch = small_epoch(epoch);
        if epoch <= self.node(voter).ballot.epoch || after.ballot.epoch < epoch {
            return Ok(());
        }
        if self.at.nodes.iter().all(|node| node.ballot.epoch < epoch) {
            return Err("a message carries an epoch that no voter was ever in");
        }
        let node = &mut self.at.nodes[usize::from(voter)];
        node.ballot.hear(epoch);
        node.become_role(role::UNATTACHED, NOBODY);
        Ok(())
    }

    /// Replays a voter learning of an epoch and its leader.
    fn learn(
        &mut self,
        voter: u8,
        epoch: Epoch,
        leader: Option<NodeId>,
        after: &Node,
    ) -> Result<(), Refusal> {
        self.hear(voter, epoch, after)?;
        let epoch = small_epoch(epoch);
        let Some(leader) = leader.map(|leader| index_of(leader) + 1) else { return Ok(()) };
        if leader == voter + 1 || after.role != role::FOLLOWER || after.ballot.epoch != epoch {
            return Ok(());
        }
        if self.at.leaders.get(epoch) != leader {
            return Err("a message names a leader that was never elected");
        }
        self.force(ModelAction::BeginQuorumEpoch { voter, epoch });
        Ok(())
    }

    /// Checks a transient message sent by a voter against the model.
    fn say(&mut self, voter: u8, message: &Message) -> Result<(), Refusal> {
        match &message.body {
            Body::Request(Request::Fetch(_)) => self.say_fetch(voter, message),
            Body::Request(_) => Err("a request other than a fetch is sent as a transient message"),
            Body::Response { request: Request::Vote(requested), response: Response::Vote(vote), .. } => {
                let node = self.node(voter);
                let bound = node.role == role::UNATTACHED
                    && node.ballot.voted == message.to + 1
                    && node.ballot.epoch == small_epoch(requested.epoch);
                if vote.granted && !requested.pre_vote && !bound {
                    return Err("a vote is granted that the model did not see");
                }
                self.check_response_epoch(voter, vote.epoch, vote.leader)
            }
            Body::Response { request: Request::Fetch(_), response: Response::Fetch(fetched), .. } => {
                self.check_response_epoch(voter, fetched.epoch, fetched.leader)?;
                self.say_records(voter, message)
            }
            Body::Response { response, .. } => match response {
                Response::BeginQuorumEpoch(heard) | Response::EndQuorumEpoch(heard) => {
                    self.check_response_epoch(voter, heard.epoch, heard.leader)
                }
                _ => Err("a response does not match its request"),
            },
        }
    }

    /// Checks that a response carries its sender's epoch, and that any leader it names was elected in that
    /// epoch.
    fn check_response_epoch(&self, voter: u8, epoch: Epoch, leader: Option<NodeId>) -> Result<(), Refusal> {
        if self.node(voter).role == role::GONE {
            return Ok(());
        }
        if small_epoch(epoch) != self.node(voter).ballot.epoch {
            return Err("a response does not carry its sender's epoch");
        }
        let named = leader.map(|leader| index_of(leader) + 1);
        if named.is_some_and(|leader| self.at.leaders.get(small_epoch(epoch)) != leader) {
            return Err("a response names a leader that was never elected");
        }
        Ok(())
    }

    /// Checks that a fetch starts at the end of a fully flushed log.
    fn say_fetch(&mut self, voter: u8, message: &Message) -> Result<(), Refusal> {
        let node = *self.node(voter);
        let said = picture_of_message(message).expect("the model has fetches").fields();
        let end = node.end();
        if node.role == role::GONE {
            return Ok(());
        }
        // A voter that discovers its leader from a response with records requests the same records again
        // before appending them.
        let passed = self.may_repeat
            && said.offset < end.offset
            && node.log.prefix(said.offset).last_epoch() == said.last
            && said.epoch == node.ballot.epoch;
        if passed {
            return Ok(());
        }
        if (said.epoch, said.offset, said.last) != (node.ballot.epoch, end.offset, end.epoch) {
            return Err("a fetch does not match its sender's log end or epoch");
        }
        if node.flushed < end.offset {
            return Err("a voter fetches before it has flushed");
        }
        if node.role == role::FOLLOWER {
            if said.to + 1 != usize::from(node.leader) {
                return Err("a follower fetches from a voter other than its leader");
            }
            self.at.messages = Default::default();
            self.force(ModelAction::Fetch { node: voter });
        }
        Ok(())
    }

    /// Checks that a fetch response matches what the model's leader would send now, or carries nothing new.
    fn say_records(&mut self, voter: u8, message: &Message) -> Result<(), Refusal> {
        let Some(said) = picture_of_message(message) else { return Ok(()) };
        let Body::Response { request, .. } = &message.body else { return Ok(()) };
        if !self.node(voter).leads() {
            return Err("a voter that is not a leader serves a fetch");
        }
        let requested = Message { from: message.to, to: message.from, body: Body::Request(request.clone()) };
        let fetch = picture_of_message(&requested).expect("the model has fetches");
        let fields = said.fields();
        let mut again = Self { ..*self };
        again.deliver(fetch);
        let nothing_new = fields.kind == kind::RECORDS
            && fields.record == 0
            && fields.high_watermark <= self.node(voter).high_watermark;
        if !again.in_flight(said) && !nothing_new && again.expects(message.to, said) {
            return Err("a fetch response differs from the model's");
        }
        Ok(())
    }

    /// Whether a voter would accept this response now. The model does not send responses that would be
    /// ignored.
    fn expects(&self, voter: u8, answer: ModelMessage) -> bool {
        let mut after = Self { ..*self };
        after.deliver(answer);
        after.node(voter) != self.node(voter)
    }

    /// Checks that the model steps ended in `after`. Flushing more than the model requires is always allowed.
    fn reached(&self, after: &kraft::State) -> Result<(), Refusal> {
        for (at, is) in self.at.nodes.iter().zip(&after.nodes) {
            let voted = |node: &Node| if node.role == role::FOLLOWER { NOBODY } else { node.ballot.voted };
            if (at.ballot.epoch, at.role, at.leader) != (is.ballot.epoch, is.role, is.leader) {
                return Err("the epoch, role or leader differs");
            }
            if voted(at) != voted(is) {
                return Err("the vote differs");
            }
            if at.log != is.log {
                return Err("the log differs");
            }
            if at.high_watermark != is.high_watermark {
                return Err("the high watermark differs");
            }
            if at.progress != is.progress {
                return Err("a leader's or candidate's count differs");
            }
            if at.flushed > is.flushed {
                return Err("less is flushed than the model requires");
            }
        }
        if (self.at.committed, self.at.committed_in) != (after.committed, after.committed_in) {
            return Err("the committed records differ");
        }
        if self.at.stain != after.stain {
            return Err("the recorded violations differ");
        }
        // The model forgets epochs that every voter has left.
        let known = |epoch: &u8| self.at.leaders.get(*epoch) != NOBODY;
        if (1..=7).filter(known).any(|epoch| self.at.leaders.get(epoch) != after.leaders.get(epoch)) {
            return Err("the elected leaders differ");
        }
        Ok(())
    }
}

/// Checks that a persistent request matches its sender's state.
fn lasting(node: &Node, voter: u8, message: &Message) -> Result<(), Refusal> {
    let current = small_epoch(message.epoch()) == node.ballot.epoch;
    match &message.body {
        Body::Request(Request::Vote(vote)) => {
            let end = (small_epoch(vote.last_epoch), small(vote.last_offset));
            let honest = current && end == (node.log.last_epoch(), node.log.len());
            let candidate = vote.pre_vote || node.role == role::CANDIDATE && node.flushed == node.log.len();
            if honest && candidate {
                Ok(())
            } else {
                Err("a vote request does not match the candidate's log")
            }
        }
        Body::Request(Request::BeginQuorumEpoch(begin)) => {
            let honest = current && node.leads() && begin.leader == id_of(voter);
            if honest { Ok(()) } else { Err("a voter that is not a leader is announced as one") }
        }
        Body::Request(Request::EndQuorumEpoch(end)) => {
            let honest = current && node.role == role::RESIGNED && end.leader == id_of(voter);
            if honest { Ok(()) } else { Err("a voter that did not lead announces its resignation") }
        }
        _ => Err("a persistent message is not a vote, an announcement or a resignation"),
    }
}
