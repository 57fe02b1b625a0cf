//! The refinement mapping from the cores to the [`isr`] model, for both states and steps.
//!
//! **States.** [`PartitionCores::picture`] maps a state to a model state, its picture. This covers each
//! replica's log, high watermark, epoch, role and whether it is running; a leader's committed and proposed
//! ISR, partition epoch, epoch start and view of its followers; everything in the model's controller
//! register; and the history variables. Messages are not mapped. Each is injected when it arrives, and was
//! checked against the model's message when it was sent. States and messages are both compared in full.
//!
//! Kafka's controller starts a new leader epoch when a partition loses its leader, but the model's does so
//! only when it gains one. The model therefore counts only epochs that have a leader.
//!
//! **Steps.** For each step of the cores, [`PartitionCores::refines`] starts from the picture of the old
//! state, takes model steps with the model's own `next_state`, and must reach the picture of the new state.
//! It uses the literal model, without the reductions for loss and learning. Steps map as follows:
//!
//! | the cores | the model |
//! |---|---|
//! | a record is produced | produce |
//! | a fetch is sent | fetch, which must send the same message and change nothing else |
//! | a fetch arrives and is served | handle-fetch, which must send the same response; then expand, if the leader proposes |
//! | a response arrives and changes its receiver | handle-response |
//! | a member lags for too long | shrink |
//! | AlterPartition arrives | handle-alter, if the controller accepts it or finds an ineligible member, which uses up a partition epoch in both |
//! | its response arrives with the new state; with an ineligible member | learn; handle-refusal |
//! | a broker learns metadata | learn |
//! | a session expires | fence, with the successor the controller elects; then unfence and elect, if the broker heartbeats in the same step |
//! | a heartbeat | unfence; then elect, if there is no leader and the broker is eligible |
//! | a preferred leader election | elect |
//! | a broker stops; starts | shut-down or crash; restart, then elect as above |
//! | anything else, and steps that change nothing | none |
//!
//! **Where the mapping allows more than the model.** Refinement is shown only up to these differences:
//! - A broker may learn that there is no leader. In the model it learns nothing and keeps leading or
//!   following. Here it maps to a broker that has learned nothing since it started.
//! - An AlterPartition response may be older than the latest metadata. In the model a broker always learns
//!   the latest. Here the learn step uses the controller state in the response.
//! - A leader may make a proposal that the controller would reject because the partition has changed, which
//!   the model omits. Here it proposes as if its metadata were the latest. A proposal may also be lost and
//!   retried, while in the model it just waits.
//! - Fetch error responses, and AlterPartition rejections for reasons other than eligibility, have no effect
//!   in the model.
//! - A fetch may be sent even if nobody learns anything from it, and any number of messages may be in flight.
//!   The model steps start with just the message they need.

use highwater_core::Epoch;
use highwater_core::partition::{
    AlterPartition, Partition, PartitionError, PartitionFetch, PartitionFetched, PartitionState, Role,
};
use highwater_model::family::Family;
use highwater_model::isr::state::{
    ALTER, Controller, DIVERGING, FETCH, Follower, LEADS, Message as ModelMessage, NOBODY, Node, RECORDS,
    REFUSED, UNCLEAN, UP, epoch_of,
};
use highwater_model::isr::{self, Action as ModelAction, Isr, Rules};
use stateright::Model;

use super::controller::{Register, Request};
use super::message::{Body, CONTROLLER, Message};
use super::replica::{Event, Log, Replica};
use super::state::{LED_BY_NOBODY, LED_BY_SOMEBODY, State};
use super::step::{Action, StepRecord};
use super::{Bounds, PartitionCores};
use crate::numbering::{index_of, small};

/// Builds the model with bounds large enough never to disable a step.
pub(super) fn isr(bounds: &Bounds) -> Isr {
    let bounds = isr::Bounds {
        nodes: bounds.replicas,
        epochs: isr::state::EPOCHS_MAX,
        records: isr::state::RECORDS_MAX as u8,
        messages: isr::state::MESSAGES_MAX as u8 - 1,
        changes: 15,
        crashes: u8::MAX,
        min_isr: bounds.min_isr,
        unfence: 1,
        atomic_fetch: 0,
        stabilise: 0,
    };
    Isr::new(bounds, Rules::default()).literally()
}

/// Converts ISR members to the model's bitmask.
fn mask(members: impl IntoIterator<Item = highwater_core::NodeId>) -> u8 {
    members.into_iter().fold(0, |mask, member| mask | 1 << index_of(member))
}

/// Converts a broker epoch for the model, or returns 0 if none was given.
fn stated(epoch: i64) -> u8 {
    u8::try_from(epoch).unwrap_or(0)
}

/// The reason a step matches no model step.
pub(super) type Refusal = &'static str;

impl State {
    /// Converts a record's epoch to the model's numbering.
    fn record(&self, record: u8) -> u8 {
        if record == 0 { 0 } else { self.epoch(epoch_of(record).into()) << 4 | record & 0xf }
    }

    fn log(&self, log: &Log) -> Log {
        log.map(|record| self.record(record))
    }

    /// Maps a replica to a model node.
    fn node(&self, replica: &Replica) -> Node {
        let mut node: Node = bytemuck::Zeroable::zeroed();
        node.log = self.log(&replica.log());
        node.high_watermark = replica.high_watermark();
        node.status = if self.unclean & 1 << replica.index == 0 { 0 } else { UNCLEAN };
        let Some(core) = &replica.host.core else { return node };
        node.status |= UP;
        match core.role() {
            // In the model, a broker knows nothing about a leaderless partition.
            Role::Unassigned | Role::Leaderless => {}
            Role::Follower { .. } => node.epoch = self.epoch(core.leader_epoch()),
            Role::Leader => self.leading(core, &mut node),
        }
        node
    }

    fn leading(&self, core: &Partition, node: &mut Node) {
        node.epoch = self.epoch(core.leader_epoch());
        node.status |= LEADS;
        let proposed =
            core.proposal().map_or(0, |request| mask(request.isr.iter().map(|(member, _)| *member)));
        node.isr_pending = mask(core.isr().iter().copied()) | proposed << 4;
        node.partition_epoch = small(core.state().partition_epoch);
        node.start = small(core.epoch_start().expect("it leads"));
        for &id in &core.state().replicas {
            if let Some((end, broker_epoch)) = core.follower(id) {
                let known = Follower { leo: small(end), broker_epoch: stated(broker_epoch) };
                node.followers[usize::from(index_of(id))] = known.pack();
            }
        }
    }

    /// Maps a partition into the model's controller register, taking the other fields from `known`.
    fn partition(&self, known: Controller, partition: &PartitionState) -> Controller {
        Controller {
            epoch: self.epoch(partition.leader_epoch),
            leader: partition.leader.map_or(NOBODY, index_of),
            isr: mask(partition.isr.iter().copied()),
            elr: mask(partition.elr.iter().copied()),
            partition_epoch: small(partition.partition_epoch),
            ..known
        }
    }

    /// Maps a register to the model's controller. `nodes` determines which epochs are still remembered.
    fn controller(&self, register: &Register, nodes: &[Node]) -> Controller {
        let mut known: Controller = bytemuck::Zeroable::zeroed();
        for (index, broker) in register.brokers.iter().enumerate() {
            known.broker_epochs[index] = broker.epoch;
            known.fenced |= u8::from(broker.fenced) << index;
        }
        let mut controller = self.partition(known, &register.partition);
        let current = usize::try_from(register.partition.leader_epoch).expect("epochs are counted from 0");
        let led = self.leaders[..=current].iter().filter(|leader| **leader != LED_BY_NOBODY);
        for (epoch, leader) in (1..).zip(led) {
            let forgotten = *leader == LED_BY_SOMEBODY
                || epoch < controller.epoch && nodes.iter().all(|node| node.epoch != epoch);
            let leader = if forgotten { NOBODY } else { leader - 1 };
            controller.leaders |= leader << (2 * (epoch - 1));
        }
        controller
    }

    fn fetch(&self, from: u8, to: u8, broker_epoch: u8, fetch: &PartitionFetch) -> ModelMessage {
        let epoch = self.epoch(fetch.leader_epoch);
        let mut message = ModelMessage::new(FETCH, from, to, epoch, broker_epoch, small(fetch.offset));
        message.body = self.epoch(fetch.last_epoch);
        message
    }

    fn fetched(
        &self,
        message: &Message,
        broker_epoch: u8,
        request: &PartitionFetch,
        response: &PartitionFetched,
        record: u8,
    ) -> ModelMessage {
        let kind = if response.diverging.is_some() { DIVERGING } else { RECORDS };
        let epoch = self.epoch(request.leader_epoch);
        let mut fetched =
            ModelMessage::new(kind, message.from, message.to, epoch, broker_epoch, small(request.offset));
        fetched.body = match response.diverging {
            Some(end) => self.epoch(end.epoch) << 4 | small(end.end),
            None => self.record(record),
        };
        fetched.tail = small(response.high_watermark);
        fetched
    }

    fn alter(&self, kind: u8, request: &AlterPartition) -> ModelMessage {
        let leader = index_of(request.leader);
        let epoch = self.epoch(request.leader_epoch);
        let (from, to) = if kind == ALTER { (leader, NOBODY) } else { (NOBODY, leader) };
        let mut message = ModelMessage::new(kind, from, to, epoch, 0, 0);
        message.body =
            small(request.partition_epoch) << 4 | mask(request.isr.iter().map(|(member, _)| *member));
        if kind == ALTER {
            for &(member, broker_epoch) in &request.isr {
                message.tail |= stated(broker_epoch) << (2 * index_of(member));
            }
        }
        message
    }

    /// Whether the epoch had a leader, and so exists in the model.
    fn is_led(&self, epoch: Epoch) -> bool {
        usize::try_from(epoch).is_ok_and(|epoch| self.leaders[epoch] != LED_BY_NOBODY)
    }
}

impl PartitionCores {
    /// Maps a state to a model state. Messages are omitted and injected when needed.
    pub(super) fn picture(&self, state: &State) -> isr::State {
        let mut picture: isr::State = bytemuck::Zeroable::zeroed();
        for replica in self.all(state) {
            picture.nodes[usize::from(replica.index)] = state.node(replica);
        }
        picture.controller = state.controller(self.register(state), &picture.nodes);
        picture.ghost.produced = state.produced;
        picture.ghost.acknowledged = state.acknowledged;
        picture.ghost.exposed = state.exposed;
        picture.ghost.stain = state.stain;
        picture.ghost.crashes = state.crashes;
        picture
    }

    /// Checks that a step of the cores maps to one model step, a short fixed sequence of them, or none.
    pub(super) fn refines(
        &self,
        before: &State,
        action: Action,
        course: &StepRecord<'_>,
        state: &State,
        after: &isr::State,
    ) -> Result<(), Refusal> {
        let mut walk =
            Walk { isr: &self.isr, state, at: self.picture(before), response: None, proposed: None };
        let node = |index: u8| &after.nodes[usize::from(index)];
        match action {
            Action::At { replica, event } => walk.happen(replica, event, node(replica))?,
            Action::Learn { replica } => {
                walk.learn(replica, &self.register(before).partition, node(replica))?;
            }
            Action::Arrive { message } => {
                let message = self.messages.value(message);
                if message.to != CONTROLLER {
                    self.arrives(&mut walk, message, course, node(message.to))?;
                }
            }
            Action::Fence { .. } | Action::Unfence { .. } | Action::Prefer | Action::Lose { .. } => {}
        }
        for (request, register) in &course.decisions {
            let after = state.controller(self.registers.value(*register), &after.nodes);
            match (*request, action) {
                (Request::Alter(proposal), Action::Arrive { message }) => {
                    let response = &self.decide(before.controller, *request, message).altered;
                    walk.altered(
                        proposal,
                        response.as_ref().and_then(|result| result.as_ref().err()),
                        after,
                    )?;
                }
                _ => walk.decide(*request, after)?,
            }
        }
        if let Some((actor, reaction)) = course.reaction {
            for name in &reaction.sent {
                walk.say(actor, self.messages.value(*name), node(actor))?;
            }
        }
        for &follower in &course.followed {
            walk.learn(follower, &self.register(state).partition, node(follower))?;
        }
        walk.reached(after)
    }

    /// Replays the effect of a message's arrival on its receiver.
    fn arrives(
        &self,
        walk: &mut Walk<'_>,
        message: &Message,
        course: &StepRecord<'_>,
        after: &Node,
    ) -> Result<(), Refusal> {
        let to = message.to;
        let changes = walk.node(to) != after;
        match &message.body {
            Body::Fetch { broker_epoch, fetch } => {
                let sent = course.reaction.map(|(_, reaction)| reaction.sent.as_slice()).unwrap_or_default();
                let serves = sent.iter().any(|response| {
                    matches!(&self.messages.value(*response).body, Body::Fetched { response, .. } if response.error.is_none())
                });
                if serves || changes {
                    walk.handle_fetch(walk.state.fetch(message.from, to, *broker_epoch, fetch))?;
                    walk.propose(to, after)?;
                }
                Ok(())
            }
            _ if !changes => Ok(()),
            Body::Fetched { request, response, record } => {
                let broker_epoch = walk.at.controller.broker_epochs[usize::from(to)];
                let fetched = walk.state.fetched(message, broker_epoch, request, response, *record);
                walk.inject(
                    fetched,
                    |slot| ModelAction::HandleResponse { slot },
                    "a replica accepts a response that it is not waiting for",
                )
            }
            Body::Altered { result: Ok(partition), .. } => walk.learn(to, partition, after),
            Body::Altered { request, result: Err(PartitionError::IneligibleReplica) } => {
                walk.hear_refusal(to, request)
            }
            Body::Altered { .. } => Err("a rejection that does not decide the proposal changes the state"),
            Body::Alter(_) => Err("an AlterPartition is sent to a replica"),
        }
    }
}

/// The path through the model for one step of the cores.
struct Walk<'a> {
    isr: &'a Isr,
    /// The cores' state after the step, used to convert epochs to the model's numbering.
    state: &'a State,
    at: isr::State,
    /// The model leader's response to the fetch that arrived.
    response: Option<ModelMessage>,
    /// The model leader's request to the controller.
    proposed: Option<ModelMessage>,
}

impl Walk<'_> {
    fn node(&self, index: u8) -> &Node {
        &self.at.nodes[usize::from(index)]
    }

    /// Takes a model step, which must be enabled.
    fn take(&mut self, action: ModelAction, otherwise: Refusal) -> Result<(), Refusal> {
        let mut enabled = Vec::new();
        self.isr.actions(&self.at, &mut enabled);
        if !enabled.contains(&action) {
            return Err(otherwise);
        }
        self.force(action);
        Ok(())
    }

    /// Takes a model step without checking its guard. Each guard condition is known to hold or is only a
    /// reduction.
    fn force(&mut self, action: ModelAction) {
        if let Some(next) = self.isr.next_state(&self.at, action) {
            self.at = next;
        }
    }

    /// Delivers a previously sent message in the model.
    fn inject(
        &mut self,
        message: ModelMessage,
        action: fn(u8) -> ModelAction,
        otherwise: Refusal,
    ) -> Result<(), Refusal> {
        self.at.messages = bytemuck::Zeroable::zeroed();
        self.at.messages[0] = message;
        self.take(action(0), otherwise)
    }

    /// Removes and returns the only message in flight.
    fn sent(&mut self) -> Option<ModelMessage> {
        let sent = self.at.messages[0];
        self.at.messages = bytemuck::Zeroable::zeroed();
        (sent.kind() != isr::state::EMPTY).then_some(sent)
    }

    /// Replays a local event at a replica.
    fn happen(&mut self, index: u8, event: Event, after: &Node) -> Result<(), Refusal> {
        match event {
            Event::Produce(_) => self.take(
                ModelAction::Produce { leader: index },
                "a replica that is not the leader accepts a record",
            ),
            Event::Lag(_) => self.propose(index, after),
            Event::Fetch | Event::Retry => Ok(()),
            Event::ShutDown => {
                self.take(ModelAction::ShutDown { node: index }, "a broker shuts down that is not running")
            }
            Event::Crash { kept } => {
                self.take(ModelAction::Crash { node: index, keep: kept }, "too many replicas crash at a time")
            }
            Event::Start => {
                self.take(ModelAction::Restart { node: index }, "a broker returns without having been fenced")
            }
        }
    }

    /// Replays a broker learning a current or earlier controller decision.
    fn learn(&mut self, index: u8, partition: &PartitionState, after: &Node) -> Result<(), Refusal> {
        if self.node(index) == after {
            // The update is only about brokers, or repeats what the broker already knows.
            return Ok(());
        }
        if !self.state.is_led(partition.leader_epoch) {
            let node = &mut self.at.nodes[usize::from(index)];
            node.forget_leadership();
            node.epoch = 0;
            self.forget_leaders();
            return Ok(());
        }
        let newest = self.at.controller;
        self.at.controller = self.state.partition(newest, partition);
        self.take(ModelAction::Learn { node: index }, "stale metadata is applied")?;
        self.at.controller = newest;
        self.forget_leaders();
        Ok(())
    }

    /// Forgets the leaders of epochs that no node is in any more, as the model does after each step.
    fn forget_leaders(&mut self) {
        for epoch in 1..self.at.controller.epoch {
            if self.at.nodes.iter().all(|node| node.epoch != epoch) {
                self.at.controller.leaders |= NOBODY << (2 * (epoch - 1));
            }
        }
    }

    fn handle_fetch(&mut self, fetch: ModelMessage) -> Result<(), Refusal> {
        self.inject(
            fetch,
            |slot| ModelAction::HandleFetch { slot },
            "a fetch is served although it is from another epoch or an older incarnation, or the receiver \
             is not a leader",
        )?;
        self.response = self.sent();
        Ok(())
    }

    /// Replays an ISR proposal, if any. It is based on the leader's view, which may be behind the
    /// controller's.
    fn propose(&mut self, leader: u8, after: &Node) -> Result<(), Refusal> {
        let node = *self.node(leader);
        if after.pending() == node.pending() || after.pending() == 0 {
            return Ok(());
        }
        let changed = after.pending() ^ node.isr();
        if node.pending() != 0 || changed.count_ones() != 1 {
            return Err("a proposal does not add or remove exactly one member, or another proposal is open");
        }
        let follower = changed.trailing_zeros() as u8;
        let action = if node.isr() & changed == 0 {
            ModelAction::Expand { leader, follower }
        } else {
            ModelAction::Shrink { leader, follower }
        };
        let newest = self.at.controller;
        let (epoch, partition_epoch) = (node.epoch, node.partition_epoch);
        self.at.controller = Controller { epoch, leader, partition_epoch, ..newest };
        self.take(action, "a proposal adds a member that has not caught up, or drops one that has")?;
        self.at.controller = newest;
        self.proposed = self.sent();
        Ok(())
    }

    /// Replays a controller decision that leaves its register as `after`.
    fn decide(&mut self, request: Request<'_>, after: Controller) -> Result<(), Refusal> {
        match request {
            Request::Expire(node) => {
                let successor = if self.at.controller.leader == node { after.leader } else { NOBODY };
                self.take(
                    ModelAction::Fence { node, successor },
                    "fencing a broker leaves a leader that the model does not allow",
                )?;
            }
            Request::Heartbeat(node) if self.at.controller.fenced & !after.fenced & 1 << node != 0 => {
                self.take(ModelAction::Unfence { node }, "a broker that is not running is unfenced")?;
            }
            // Registration is part of the restart step.
            Request::Heartbeat(_) | Request::Alter(_) | Request::Register { .. } | Request::Prefer => {}
        }
        if after.epoch > self.at.controller.epoch {
            self.take(ModelAction::Elect { node: after.leader }, "an ineligible replica is elected")?;
        }
        Ok(())
    }

    /// Replays the controller's decision on a proposal. `after` is the new register, and `error` the
    /// rejection, if any.
    fn altered(
        &mut self,
        request: &AlterPartition,
        error: Option<&PartitionError>,
        after: Controller,
    ) -> Result<(), Refusal> {
        let is_ineligible = error == Some(&PartitionError::IneligibleReplica);
        let before = self.at.controller;
        if before.partition_epoch == after.partition_epoch && !is_ineligible {
            return Ok(());
        }
        let alter = self.state.alter(ALTER, request);
        if (before.leader, before.epoch, before.partition_epoch)
            != (alter.from(), alter.epoch(), alter.high())
        {
            return Err("the controller accepts a proposal that is not based on its latest state");
        }
        self.inject(
            alter,
            |slot| ModelAction::HandleAlter { slot },
            "the controller accepts a proposal that the model does not",
        )?;
        let is_refused = self.at.controller.isr == before.isr;
        self.sent();
        match (is_refused, is_ineligible) {
            (true, false) => {
                Err("the controller accepts a member that is fenced or from an older incarnation")
            }
            (false, true) => Err("the controller rejects an eligible member"),
            _ => Ok(()),
        }
    }

    /// Replays a leader learning that a member it proposed is ineligible.
    fn hear_refusal(&mut self, leader: u8, request: &AlterPartition) -> Result<(), Refusal> {
        let refusal = self.state.alter(REFUSED, request);
        let node = self.node(leader);
        if (node.epoch, node.partition_epoch, node.pending())
            != (refusal.epoch(), refusal.high(), refusal.low())
        {
            return Err("a leader accepts the rejection of another proposal");
        }
        self.inject(
            refusal,
            |slot| ModelAction::HandleRefusal { slot },
            "a leader accepts a rejection that the model does not",
        )
    }

    /// Checks a message sent by a replica against the model.
    fn say(&mut self, index: u8, message: &Message, after: &Node) -> Result<(), Refusal> {
        match &message.body {
            Body::Fetch { broker_epoch, fetch } => {
                let sent = self.state.fetch(message.from, message.to, *broker_epoch, fetch);
                let mut asking = Self { response: None, proposed: None, ..*self };
                asking.at.messages = bytemuck::Zeroable::zeroed();
                asking.force(ModelAction::Fetch { follower: index });
                if asking.sent() == Some(sent) {
                    Ok(())
                } else {
                    Err("a fetch does not match its sender's log end or epochs")
                }
            }
            Body::Fetched { response, .. } if response.error.is_some() => Ok(()),
            Body::Fetched { request, response, record } => {
                let Some(expected) = self.response else { return Ok(()) };
                let sent = self.state.fetched(message, expected.broker_epoch(), request, response, *record);
                if sent == expected { Ok(()) } else { Err("a fetch response differs from the model's") }
            }
            Body::Alter(request) => {
                let sent = self.state.alter(ALTER, request);
                let own = (sent.epoch(), sent.high(), sent.low());
                if self.proposed.is_some_and(|proposed| proposed != sent) {
                    return Err(
                        "a proposal's broker epochs differ from those that its leader learned from fetches",
                    );
                }
                if own == (after.epoch, after.partition_epoch, after.pending()) {
                    Ok(())
                } else {
                    Err("an AlterPartition is sent for a proposal that is not open")
                }
            }
            Body::Altered { .. } => Err("a replica responds in place of the controller"),
        }
    }

    /// Checks that the model steps ended in `after`.
    fn reached(&self, after: &isr::State) -> Result<(), Refusal> {
        for (at, is) in self.at.nodes.iter().zip(&after.nodes) {
            if (at.status, at.epoch) != (is.status, is.epoch) {
                return Err("the role or epoch differs");
            }
            if at.log != is.log {
                return Err("the log differs");
            }
            if at.high_watermark != is.high_watermark {
                return Err("the high watermark differs");
            }
            if (at.isr_pending, at.partition_epoch) != (is.isr_pending, is.partition_epoch) {
                return Err("the ISR or proposal differs");
            }
            if (at.start, at.followers) != (is.start, is.followers) {
                return Err("a leader's view of its followers differs");
            }
        }
        if self.at.controller != after.controller {
            return Err("the controller's decisions differ");
        }
        if self.at.ghost != after.ghost {
            return Err("the ghost variables differ (acknowledged records, exposed records or violations)");
        }
        Ok(())
    }
}
