//! The actions and their effects.

use highwater_core::partition::{AlterPartitionResult, PartitionError, Role, Timer};
use highwater_model::isr::state::{
    GHOST_LEADER_TRUNCATED, GHOST_RECOVERED, GHOST_TRUNCATED, GHOST_TRUNCATED_BELOW_HIGH_WATERMARK,
    RECORDS_MAX,
};

use super::PartitionCores;
use super::controller::{Register, RegistrationState, Request};
use super::message::{Body, CONTROLLER, Message};
use super::properties::{self, StepViolations};
use super::replica::{Event, Outcome, Replica, len, values_below};
use super::state::{LED_BY_NOBODY, LED_BY_SOMEBODY, State};
use crate::numbering::{id_of, index_of};

/// One step of a replica, the controller or the environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// A local event at a replica.
    At {
        /// The replica's index.
        replica: u8,
        /// The event.
        event: Event,
    },
    /// A broker learns the controller's latest decisions.
    Learn {
        /// The replica's index.
        replica: u8,
    },
    /// A broker's session expires.
    Fence {
        /// The replica's index.
        broker: u8,
    },
    /// A fenced broker sends a heartbeat.
    Unfence {
        /// The replica's index.
        broker: u8,
    },
    /// The controller is asked to elect the preferred replica.
    Prefer,
    /// A message arrives.
    Arrive {
        /// The message's name.
        message: u64,
    },
    /// A message is lost.
    Lose {
        /// The message's name.
        message: u64,
    },
}

/// The effect of a step on one replica: its new name, the names of the messages it sent, and the values it
/// acknowledged.
#[derive(Debug)]
pub(crate) struct Reaction {
    pub(crate) replica: u64,
    pub(crate) sent: Vec<u64>,
    pub(crate) acknowledged: u8,
}

/// A controller decision.
#[derive(Debug)]
pub(crate) struct Decision {
    /// The resulting register.
    pub(crate) register: u64,
    pub(crate) altered: Option<AlterPartitionResult>,
    pub(crate) accepted: bool,
}

/// A record of what happened in a step.
#[derive(Default)]
pub(crate) struct StepRecord<'a> {
    /// The replica that acted, and its reaction.
    pub(crate) reaction: Option<(u8, &'a Reaction)>,
    /// The controller's inputs, each with the resulting register.
    pub(crate) decisions: Vec<(Request<'a>, u64)>,
    /// The followers that immediately learned their new leader.
    pub(crate) followed: Vec<u8>,
}

/// The names of the action kinds.
pub(super) const KINDS: &[&str] = &[
    "produce",
    "fetch",
    "lag",
    "retry",
    "shut-down",
    "crash",
    "start",
    "learn",
    "fence",
    "unfence",
    "prefer",
    "arrive",
    "lose",
];

/// Distinguishes the memo key for a message's loss from the key for its arrival.
const LOST: u64 = 0x6c6f_7374;

impl Action {
    /// The index of its kind in [`KINDS`].
    pub(super) fn kind(self) -> usize {
        match self {
            Self::At { event, .. } => match event {
                Event::Produce(_) => 0,
                Event::Fetch => 1,
                Event::Lag(_) => 2,
                Event::Retry => 3,
                Event::ShutDown => 4,
                Event::Crash { .. } => 5,
                Event::Start => 6,
            },
            Self::Learn { .. } => 7,
            Self::Fence { .. } => 8,
            Self::Unfence { .. } => 9,
            Self::Prefer => 10,
            Self::Arrive { .. } => 11,
            Self::Lose { .. } => 12,
        }
    }
}

impl PartitionCores {
    /// Collects all enabled actions.
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        let taken = state.in_flight().filter(|message| self.messages.value(*message).takes_room()).count();
        let free = usize::from(self.bounds.messages) - taken;
        for replica in 0..self.bounds.replicas {
            self.enabled_at(state, replica, free, actions);
        }
        if self.may_prefer(state) {
            actions.push(Action::Prefer);
        }
        for message in state.in_flight() {
            actions.push(Action::Arrive { message });
            let body = &self.messages.value(message).body;
            let may_lose = match body {
                // A message that stays in flight forever is effectively lost, so loss is a step only when it
                // frees a slot.
                Body::Fetch { .. } | Body::Fetched { .. } => free == 0,
                // The leader notices this kind of loss.
                Body::Alter(_) | Body::Altered { .. } => state.losses < self.bounds.losses,
            };
            if may_lose {
                actions.push(Action::Lose { message });
            }
        }
    }

    fn enabled_at(&self, state: &State, index: u8, free: usize, actions: &mut Vec<Action>) {
        let replica = self.replica(state, index);
        let register = self.register(state);
        let status = register.brokers[usize::from(index)];
        let mut add = |event| actions.push(Action::At { replica: index, event });
        let Some(core) = &replica.host.core else {
            if status.fenced {
                add(Event::Start);
            } else {
                actions.push(Action::Fence { broker: index });
            }
            return;
        };
        if replica.leads() {
            if state.produced < self.bounds.records && usize::from(len(&replica.log())) < RECORDS_MAX {
                add(Event::Produce(state.produced));
            }
            for timer in core.timers() {
                match timer {
                    Timer::Lag(follower) => add(Event::Lag(index_of(follower))),
                    Timer::AlterPartition => add(Event::Retry),
                    // Handling a timeout is up to the producer.
                    Timer::Produce(_) => {}
                }
            }
        }
        if free > 0 && self.may_fetch(state, replica) {
            add(Event::Fetch);
        }
        if state.crashes < self.bounds.crashes {
            add(Event::ShutDown);
            let unclean = (state.unclean & !(1 << index)).count_ones();
            if unclean < u32::from(self.unclean_max) {
                (0..=len(&replica.log())).for_each(|kept| add(Event::Crash { kept }));
            }
        }
        if self.may_learn(state, replica) {
            actions.push(Action::Learn { replica: index });
        }
        if status.fenced {
            actions.push(Action::Unfence { broker: index });
        } else if matters(register, index) || self.bounds.unfence == 1 && self.is_proposed(state, index) {
            actions.push(Action::Fence { broker: index });
        }
    }

    /// Whether the leader's pending proposal includes this replica. It is rejected while the replica is
    /// fenced.
    fn is_proposed(&self, state: &State, index: u8) -> bool {
        let leader =
            self.register(state).partition.leader.map(|leader| self.replica(state, index_of(leader)));
        let proposal = leader.and_then(|leader| leader.host.core.as_ref()).and_then(|core| core.proposal());
        proposal.is_some_and(|request| request.isr.iter().any(|(member, _)| *member == id_of(index)))
    }

    /// Whether there is a newer leader epoch to learn or, for a leader, a newer ISR or broker state.
    fn may_learn(&self, state: &State, replica: &Replica) -> bool {
        let register = self.register(state);
        let partition = &register.partition;
        if partition.leader_epoch > replica.epoch() {
            return true;
        }
        let Some(core) = replica.host.core.as_ref().filter(|_| replica.leads()) else { return false };
        if !self.bounds.is_reduced() {
            let name = state.replicas[usize::from(replica.index)];
            return self.learned(name, state.controller).replica != name;
        }
        // Learning late that a broker must not join is equivalent to never learning it.
        let joins = |(index, (reported, is)): (u8, (&RegistrationState, &RegistrationState))| {
            reported != is && !is.fenced && !core.isr().contains(&id_of(index))
        };
        partition.partition_epoch > core.state().partition_epoch
            || (0..).zip(replica.brokers.iter().zip(&register.brokers)).any(joins)
    }

    /// Whether leadership can return to the preferred replica.
    fn may_prefer(&self, state: &State) -> bool {
        let has_leader = self.register(state).partition.leader.is_some();
        has_leader && self.decide(state.controller, Request::Prefer, 0).register != state.controller
    }

    /// A follower has one fetch outstanding at a time, and sends it only if it would have an effect.
    fn may_fetch(&self, state: &State, replica: &Replica) -> bool {
        let Some(position) = replica.position() else { return false };
        let own = |message: &Message| match &message.body {
            Body::Fetch { broker_epoch, fetch } => {
                message.from == replica.index
                    && *broker_epoch == replica.broker_epoch
                    && fetch.leader_epoch == position.leader_epoch
            }
            Body::Fetched { request, .. } => {
                message.to == replica.index && request.leader_epoch == position.leader_epoch
            }
            Body::Alter(_) | Body::Altered { .. } => false,
        };
        let name = state.replicas[usize::from(replica.index)];
        !state.in_flight().any(|message| own(self.messages.value(message))) && {
            let fetch = self.happen(name, Event::Fetch).sent[0];
            let to = self.messages.value(fetch).to;
            self.replica(state, to).host.core.is_some() && {
                let leader = state.replicas[usize::from(to)];
                let served = self.arrive(leader, fetch);
                let is_news = |response: &u64| {
                    self.answers(state, *response) && self.changes_receiver(state, *response)
                };
                served.replica != leader || served.sent.iter().any(is_news)
            }
        }
    }

    /// Whether delivering this response would change its receiver.
    fn changes_receiver(&self, state: &State, message: u64) -> bool {
        let to = state.replicas[usize::from(self.messages.value(message).to)];
        self.arrive(to, message).replica != to
    }

    /// Whether the process waiting for this response is still running. No other process would receive it.
    fn answers(&self, state: &State, message: u64) -> bool {
        let message = self.messages.value(message);
        matches!(message.body, Body::Fetched { .. }) && self.replica(state, message.to).host.core.is_some()
    }

    /// Returns the state after `action`, or `None` if it changes nothing or exceeds the bounds.
    pub(super) fn step(&self, before: &State, action: Action) -> Option<State> {
        let mut state = State { broken: 0, ..*before };
        let course = self.run(&mut state, action);
        let partition = &self.register(&state).partition;
        if partition.partition_epoch > i32::from(self.bounds.changes)
            || state.epoch(partition.leader_epoch) > self.bounds.epochs
        {
            return None;
        }
        let wrongs = self.note(before, action, &course, &mut state);
        let picture = self.picture(&state);
        let refines = self.refines(before, action, &course, &state, &picture);
        let wrongs = StepViolations { strays: refines.is_err(), ..wrongs };
        state.broken = properties::broken(&self.isr, &self.model_properties, &picture, wrongs);
        (state != *before).then_some(state)
    }

    /// Applies `action` and its immediate consequences.
    pub(super) fn run(&self, state: &mut State, action: Action) -> StepRecord<'_> {
        let mut course = self.act(state, action);
        self.tidy(state);
        if self.follows_at_once {
            course.followed =
                (0..self.bounds.replicas).filter(|index| self.is_left_behind(state, *index)).collect();
            for &index in &course.followed {
                let reaction = self.learned(state.replicas[usize::from(index)], state.controller);
                self.react(state, index, reaction);
            }
            if !course.followed.is_empty() {
                self.tidy(state);
            }
        }
        course
    }

    /// Whether a follower's only possible step is to learn of a newer leader epoch in which it is a follower.
    fn is_left_behind(&self, state: &State, index: u8) -> bool {
        let replica = self.replica(state, index);
        let partition = &self.register(state).partition;
        let may_follow = partition.leader.is_some_and(|leader| leader != id_of(index));
        let served = match replica.role() {
            None | Some(Role::Leader) => return false,
            Some(Role::Follower { leader }) => {
                let leader = self.replica(state, index_of(leader));
                leader.leads() && leader.epoch() == replica.epoch()
            }
            Some(Role::Unassigned | Role::Leaderless) => false,
        };
        let is_awaited = |name: u64| {
            let message = self.messages.value(name);
            message.to == index && matches!(message.body, Body::Fetched { .. })
        };
        may_follow
            && partition.leader_epoch > replica.epoch()
            && !served
            && !state.in_flight().any(is_awaited)
    }

    fn act(&self, state: &mut State, action: Action) -> StepRecord<'_> {
        let mut course = StepRecord::default();
        match action {
            Action::At { replica, event } => {
                let clean = self.replica(state, replica).clean;
                let reaction = self.happen(state.replicas[usize::from(replica)], event);
                self.react(state, replica, reaction);
                course.reaction = Some((replica, reaction));
                match event {
                    Event::Produce(_) => state.produced += 1,
                    Event::ShutDown => self.stop(state, replica),
                    Event::Crash { .. } => {
                        state.unclean |= 1 << replica;
                        self.stop(state, replica);
                    }
                    Event::Start => {
                        self.tell(state, &mut course, Request::Register { broker: replica, clean }, 0);
                        self.tell(state, &mut course, Request::Heartbeat(replica), 0);
                    }
                    Event::Fetch | Event::Lag(_) | Event::Retry => {}
                }
            }
            Action::Learn { replica } => {
                let reaction = self.learned(state.replicas[usize::from(replica)], state.controller);
                self.react(state, replica, reaction);
                course.reaction = Some((replica, reaction));
            }
            Action::Fence { broker } => {
                self.tell(state, &mut course, Request::Expire(broker), 0);
                if self.bounds.unfence == 0 && self.replica(state, broker).host.core.is_some() {
                    self.tell(state, &mut course, Request::Heartbeat(broker), 0);
                }
            }
            Action::Unfence { broker } => {
                self.tell(state, &mut course, Request::Heartbeat(broker), 0);
            }
            Action::Prefer => {
                self.tell(state, &mut course, Request::Prefer, 0);
            }
            Action::Arrive { message } => {
                state.take(message);
                let arrived = self.messages.value(message);
                if let Body::Alter(request) = &arrived.body {
                    let decision = self.tell(state, &mut course, Request::Alter(request), message);
                    self.answer(state, arrived, decision);
                    // A leader that gets no response retries, so a duplicate may be in flight. It is dropped
                    // if it would be rejected forever.
                    let ineligible = Err(PartitionError::IneligibleReplica);
                    if decision.altered.as_ref() == Some(&ineligible) && state.messages.contains(&0) {
                        state.send(message);
                    }
                } else {
                    let reaction = self.arrive(state.replicas[usize::from(arrived.to)], message);
                    self.react(state, arrived.to, reaction);
                    course.reaction = Some((arrived.to, reaction));
                }
            }
            Action::Lose { message } => {
                state.take(message);
                let lost = self.messages.value(message);
                if !lost.takes_room() {
                    let leader = if lost.to == CONTROLLER { lost.from } else { lost.to };
                    state.losses += 1;
                    if self.awaits(state, leader, lost) {
                        let reaction = self.missed(state.replicas[usize::from(leader)], message);
                        self.react(state, leader, reaction);
                        course.reaction = Some((leader, reaction));
                    }
                }
            }
        }
        course
    }

    /// Passes a request to the controller.
    fn tell<'a>(
        &'a self,
        state: &mut State,
        course: &mut StepRecord<'a>,
        request: Request<'a>,
        message: u64,
    ) -> &'a Decision {
        let before = self.register(state);
        let decision = self.decide(state.controller, request, message);
        assert!(
            decision.accepted || matches!(request, Request::Alter(_)),
            "a broker is heard that may be: {request:?}"
        );
        state.controller = decision.register;
        course.decisions.push((request, decision.register));
        let (was, is) = (&before.partition, &self.register(state).partition);
        if is.leader_epoch != was.leader_epoch {
            assert_eq!(is.leader_epoch, was.leader_epoch + 1, "leader epochs begin one by one");
            let epoch = usize::try_from(is.leader_epoch).expect("epochs are counted from 0");
            state.leaders[epoch] = is.leader.map_or(LED_BY_NOBODY, |leader| index_of(leader) + 1);
        }
        for member in is.isr.iter().filter(|member| !was.isr.contains(member)) {
            let member = index_of(*member);
            if state.unclean & 1 << member != 0 && self.replica(state, member).host.core.is_some() {
                state.unclean &= !(1 << member);
                state.stain |= GHOST_RECOVERED;
            }
        }
        decision
    }

    /// Sends the controller's response to a proposal, if the requesting process is still running.
    fn answer(&self, state: &mut State, request: &Message, decision: &Decision) {
        if let (Body::Alter(requested), Some(result)) = (&request.body, &decision.altered)
            && self.awaits(state, request.from, request)
        {
            let body = Body::Altered { request: requested.clone(), result: result.clone() };
            state.send(self.messages.name(Message { from: CONTROLLER, to: request.from, body }));
        }
    }

    /// Whether the leader is still waiting for the result of this proposal.
    fn awaits(&self, state: &State, leader: u8, message: &Message) -> bool {
        let (Body::Alter(request) | Body::Altered { request, .. }) = &message.body else { return false };
        let core = &self.replica(state, leader).host.core;
        core.as_ref().and_then(|core| core.proposal()) == Some(request)
    }

    fn react(&self, state: &mut State, replica: u8, reaction: &Reaction) {
        state.replicas[usize::from(replica)] = reaction.replica;
        for &message in &reaction.sent {
            let is_answer = matches!(self.messages.value(message).body, Body::Fetched { .. });
            if !is_answer || self.answers(state, message) {
                state.send(message);
            }
        }
    }

    /// Stops a process and drops the messages in flight to it.
    fn stop(&self, state: &mut State, index: u8) {
        state.crashes += 1;
        for message in state.messages {
            if message != 0 && self.messages.value(message).to == index {
                state.take(message);
            }
        }
    }

    /// Updates the history variables. Returns the violations that the model's state cannot record.
    fn note(
        &self,
        before: &State,
        action: Action,
        course: &StepRecord<'_>,
        state: &mut State,
    ) -> StepViolations {
        let mut wrongs = StepViolations::default();
        let stopped = matches!(action, Action::At { event: Event::ShutDown | Event::Crash { .. }, .. });
        for (was, is) in before.replicas.into_iter().zip(state.replicas) {
            if was == is || stopped {
                continue;
            }
            let (was, is) = (self.replicas.value(was), self.replicas.value(is));
            let kept =
                was.log().iter().zip(&is.log()).take_while(|(was, is)| was == is && **was != 0).count() as u8;
            if kept < len(&was.log()) {
                state.stain |= GHOST_TRUNCATED;
                if kept < was.high_watermark() {
                    state.stain |= GHOST_TRUNCATED_BELOW_HIGH_WATERMARK;
                }
                if was.leads() {
                    state.stain |= GHOST_LEADER_TRUNCATED;
                }
            }
            let (old, new) = (was.high_watermark(), is.high_watermark());
            if is.leads() {
                wrongs.high_watermark_back |= was.leads() && new < old;
                let enough = is.host.core.as_ref().map_or(0, |core| core.maximal_isr().len());
                if new > old && enough >= usize::from(self.bounds.min_isr) {
                    state.acknowledged |= values_below(&is.log(), new) & !values_below(&was.log(), old);
                }
            }
        }
        let readable =
            self.all(state).filter(|replica| replica.role().is_some_and(|role| role != Role::Unassigned));
        state.exposed |=
            readable.fold(0, |mask, replica| mask | values_below(&replica.log(), replica.high_watermark()));
        let acknowledged = course.reaction.map_or(0, |(_, reaction)| reaction.acknowledged);
        wrongs.acknowledged_too_soon = acknowledged & !state.acknowledged != 0;
        wrongs
    }

    /// Drops anything that can no longer have an effect, so that equivalent states merge.
    fn tidy(&self, state: &mut State) {
        for message in state.messages {
            if message != 0 && self.is_dead(state, message) {
                state.take(message);
            }
        }
        // The model never forgets the most recent leader.
        let is_led = |leader: &u8| (1..LED_BY_NOBODY).contains(leader);
        let newest = state.leaders.iter().rposition(is_led).unwrap_or(0);
        let replicas = state.replicas.iter().take(self.bounds.replicas.into());
        let epochs: Vec<_> = replicas.map(|name| self.replicas.value(*name).epoch()).collect();
        for (epoch, leader) in (0..).zip(&mut state.leaders[..newest]) {
            if is_led(leader) && !epochs.contains(&epoch) {
                *leader = LED_BY_SOMEBODY;
            }
        }
    }

    /// Whether a message can no longer have any effect, given that epochs never decrease.
    fn is_dead(&self, state: &State, name: u64) -> bool {
        let message = self.messages.value(name);
        let (fetches_fenced, answers_fenced) = self.fences;
        let receiver = state.replicas.get(usize::from(message.to)).copied();
        let changes_nothing = |receiver| self.arrive(receiver, name).replica == receiver;
        match (&message.body, receiver) {
            (Body::Fetch { fetch, .. }, Some(receiver)) => {
                let leader = self.replicas.value(receiver);
                leader.host.core.is_none()
                    || fetches_fenced && leader.epoch() > fetch.leader_epoch
                    || leader.epoch() == fetch.leader_epoch && self.is_refused(receiver, name)
            }
            (Body::Fetched { .. }, Some(receiver)) => answers_fenced && changes_nothing(receiver),
            (Body::Altered { .. }, Some(receiver)) => changes_nothing(receiver),
            (Body::Alter(request), _) => {
                // The rejection only signals newer metadata, which the leader is waiting for anyway.
                let thrifty = self.bounds.is_reduced() || !self.awaits(state, message.from, message);
                let decision = self.decide(state.controller, Request::Alter(request), name);
                let refused = matches!(&decision.altered, Some(Err(error)) if *error != PartitionError::IneligibleReplica);
                thrifty && refused
            }
            (_, None) => unreachable!("the controller is only asked for ISRs"),
        }
    }

    fn is_refused(&self, receiver: u64, name: u64) -> bool {
        self.arrive(receiver, name).sent.iter().any(|response| {
            matches!(&self.messages.value(*response).body, Body::Fetched { response, .. } if response.error.is_some())
        })
    }

    /// The replica with this index.
    pub(crate) fn replica(&self, state: &State, replica: u8) -> &Replica {
        self.replicas.value(state.replicas[usize::from(replica)])
    }

    /// The controller's current register.
    pub(crate) fn register(&self, state: &State) -> &Register {
        self.registers.value(state.controller)
    }

    /// Returns the controller's decision from `register`. `message` names the message that carried the
    /// request.
    pub(crate) fn decide(&self, register: u64, request: Request<'_>, message: u64) -> &Decision {
        self.decisions.get_or((register, request.number().unwrap_or(message)), || {
            let decided = self.controller_config.decide(self.registers.value(register), request);
            Decision {
                register: self.registers.name(decided.register),
                altered: decided.altered,
                accepted: decided.accepted,
            }
        })
    }

    /// Returns the named replica's reaction to `event`.
    pub(crate) fn happen(&self, replica: u64, event: Event) -> &Reaction {
        self.reactions.get_or((replica, event.number()), || {
            self.reaction(self.group.happen(self.replicas.value(replica), event))
        })
    }

    /// Returns a replica's reaction to learning the named register.
    pub(crate) fn learned(&self, replica: u64, register: u64) -> &Reaction {
        self.reactions.get_or((replica, register), || {
            self.reaction(self.group.learn(self.replicas.value(replica), self.registers.value(register)))
        })
    }

    /// Returns a replica's reaction to receiving `message`.
    pub(crate) fn arrive(&self, replica: u64, message: u64) -> &Reaction {
        self.reactions.get_or((replica, message), || {
            self.reaction(self.group.receive(self.replicas.value(replica), self.messages.value(message)))
        })
    }

    /// Returns a leader's reaction to the loss of its proposal or the response.
    fn missed(&self, replica: u64, message: u64) -> &Reaction {
        self.reactions.get_or((replica, message ^ LOST), || {
            self.reaction(self.group.miss(self.replicas.value(replica), self.messages.value(message)))
        })
    }

    fn reaction(&self, outcome: Outcome) -> Reaction {
        Reaction {
            replica: self.replicas.name(outcome.replica),
            sent: outcome.sent.into_iter().map(|message| self.messages.name(message)).collect(),
            acknowledged: outcome.acknowledged,
        }
    }
}

/// Whether fencing this broker would change the partition.
fn matters(register: &Register, index: u8) -> bool {
    let partition = &register.partition;
    let id = id_of(index);
    partition.leader == Some(id) || partition.isr.contains(&id)
}
