//! The actions and their effects.

use highwater_core::quorum::{Quorum, Request, RoleName, Timer};
use highwater_model::kraft::state::{LOG_MAX, Node, ghost};
use highwater_model::voting::NOBODY;

use super::message::{Body, Message};
use super::state::State;
use super::symmetry::Origin;
use super::voter::{Event, Group, Output, Voter};
use super::{InternedVoter, QuorumCores, properties};

/// One step of a voter or the environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// A local event at a voter.
    At {
        /// The voter's index.
        voter: u8,
        /// The event.
        event: Event,
        /// One bit per transient message sent, set if it gets a slot. The others are lost.
        kept: u8,
    },
    /// A message arrives.
    Arrive {
        /// The message's name.
        message: u64,
        /// Whether a copy of it stays in flight.
        copied: bool,
        /// Same as `kept` above.
        kept: u8,
    },
    /// A message is lost.
    Lose {
        /// The message's name.
        message: u64,
    },
}

/// The effect of a step on one voter: its new name and the names of the messages it sent.
#[derive(Debug)]
pub(crate) struct Reaction {
    pub(crate) voter: u64,
    /// Persistent requests.
    pub(crate) lasting: Vec<u64>,
    /// Transient messages, which each need a slot.
    pub(crate) passing: Vec<u64>,
    /// Rejections that report a later epoch. These arrive immediately.
    pub(crate) refusals: Vec<u64>,
}

/// The names of the action kinds.
pub(super) const KINDS: &[&str] = &[
    "election-timer",
    "fetch-timer",
    "retry-timer",
    "check-quorum-timer",
    "beat-timer",
    "hold-timer",
    "flushed",
    "transmit",
    "append",
    "resign",
    "restart",
    "restart-losing-tail",
    "wipe",
    "arrive",
    "arrive-copied",
    "lose",
];

impl Action {
    /// The index of its kind in [`KINDS`].
    pub(super) fn kind(self) -> usize {
        match self {
            Self::At { event, .. } => match event {
                Event::Expire(Timer::Election) => 0,
                Event::Expire(Timer::Fetch) => 1,
                Event::Expire(Timer::Retry) => 2,
                Event::Expire(Timer::CheckQuorum) => 3,
                Event::Expire(Timer::Beat) => 4,
                Event::Expire(Timer::Hold) => 5,
                Event::Flushed => 6,
                Event::Transmit => 7,
                Event::Append(_) => 8,
                Event::Resign => 9,
                Event::Restart { lost: false, .. } => 10,
                Event::Restart { lost: true, .. } => 11,
                Event::Wipe => 12,
            },
            Self::Arrive { copied: false, .. } => 13,
            Self::Arrive { copied: true, .. } => 14,
            Self::Lose { .. } => 15,
        }
    }
}

impl QuorumCores {
    /// Collects all enabled actions.
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        let free = usize::from(bounds.messages) - state.in_flight().count();
        let may_fail = state.faults() < bounds.faults;
        if self.flushes_at_once(state, None)
            && let Some(voter) = (0..bounds.voters).find(|voter| self.may_flush(state, *voter))
        {
            // First complete any flush that started while data could still be lost.
            let passing = self.happen(state, voter, Event::Flushed).passing.len();
            choices(passing, free, |kept| actions.push(Action::At { voter, event: Event::Flushed, kept }));
            return;
        }
        for voter in 0..bounds.voters {
            let at = self.voter(state, voter);
            let mut add = |event| {
                let reaction = self.happen(state, voter, event);
                // A campaign that was waiting for a flush is also subject to the epoch bound.
                if self.voters.value(reaction.voter).voter.core().epoch() > i32::from(bounds.epochs) {
                    return;
                }
                choices(reaction.passing.len(), free, |kept| actions.push(Action::At { voter, event, kept }));
            };
            for timer in at.core().timers().filter(|timer| self.may_expire(state, voter, *timer)) {
                add(Event::Expire(timer));
            }
            if at.host.flushing.is_some() && (!bounds.is_reduced() || self.flush_matters(state, voter)) {
                add(Event::Flushed);
            }
            if at.waiting.is_some() && free > 0 && self.would_matter(state, voter) {
                add(Event::Transmit);
            }
            let leads = at.core().role() == RoleName::Leader;
            if leads && state.produced < bounds.records && at.end() < LOG_MAX {
                add(Event::Append(state.produced + 1));
            }
            if !bounds.is_reduced() && leads && may_fail && state.resignations < bounds.resignations {
                add(Event::Resign);
            }
            if may_fail && state.restarts < bounds.restarts {
                for kept in at.flushed()..at.end() {
                    add(Event::Restart { kept, lost: true });
                }
                let all = Event::Restart { kept: at.end(), lost: false };
                let again = self.voters.value(self.happen(state, voter, all).voter).picture;
                // A restart that loses only the high watermark is equivalent to learning it late, so skip it.
                let blank = |node: &Node| Node { high_watermark: 0, flushed: 0, ..*node };
                if !bounds.is_reduced() || blank(&self.kept(state, voter).picture) != blank(&again) {
                    add(all);
                }
            }
            if state.wiped.count_ones() < u32::from(bounds.wipes) {
                add(Event::Wipe);
            }
        }
        let may_copy = may_fail && state.duplicates < bounds.duplicates;
        for message in state.in_flight() {
            let passing = self.arrive(state, message).passing.len();
            choices(passing, free + 1, |kept| {
                actions.push(Action::Arrive { message, copied: false, kept });
            });
            if may_copy {
                choices(passing, free, |kept| actions.push(Action::Arrive { message, copied: true, kept }));
            }
            // A message that stays in flight forever is effectively lost, so loss is a step only when it
            // frees a slot.
            if free == 0 {
                actions.push(Action::Lose { message });
            }
        }
        for &message in self.sets.value(state.lasting) {
            let passing = self.arrive(state, message).passing.len();
            choices(passing, free, |kept| actions.push(Action::Arrive { message, copied: false, kept }));
        }
    }

    /// Whether the bounds allow this timer to fire.
    fn may_expire(&self, state: &State, voter: u8, timer: Timer) -> bool {
        let at = self.voter(state, voter);
        let last = at.core().epoch() >= i32::from(self.bounds.epochs);
        match timer {
            Timer::Election | Timer::Fetch => !last,
            // Equivalent to being asked to resign.
            Timer::CheckQuorum => {
                state.faults() < self.bounds.faults && state.resignations < self.bounds.resignations
            }
            Timer::Retry => match at.core().role() {
                RoleName::Unattached | RoleName::Voted | RoleName::Observer => self.bounds.search > 0,
                // The request they would retry is either persistent or reissued immediately.
                _ => !self.bounds.is_reduced(),
            },
            Timer::Hold => !self.bounds.is_reduced(),
            // The driver fires this one itself.
            Timer::Beat => !self.bounds.is_reduced(),
        }
    }

    /// Whether a voter's outstanding fetch, or its response, is in flight.
    fn is_exchanging(&self, state: &State, voter: u8) -> bool {
        let core = self.voter(state, voter).core();
        state.in_flight().any(|message| {
            self.messages.value(message).fetch().is_some_and(|(fetcher, fetch)| {
                fetcher == voter
                    && fetch.epoch == core.epoch()
                    && (fetch.offset, fetch.last_epoch) == (core.log().end(), core.log().last_epoch())
            })
        })
    }

    /// Whether a flush is in progress and the bounds allow it to complete.
    fn may_flush(&self, state: &State, voter: u8) -> bool {
        self.voter(state, voter).host.flushing.is_some() && {
            let after = self.happen(state, voter, Event::Flushed).voter;
            self.voters.value(after).voter.core().epoch() <= i32::from(self.bounds.epochs)
        }
    }

    /// Whether completing the flush changes more than the flush point. If not, a crash that keeps those
    /// records covers the same behaviour.
    fn flush_matters(&self, state: &State, voter: u8) -> bool {
        let reaction = self.happen(state, voter, Event::Flushed);
        let after = self.voters.value(reaction.voter);
        let but_flushed = |node: &Node| Node { flushed: 0, ..*node };
        let before = self.kept(state, voter);
        but_flushed(&before.picture) != but_flushed(&after.picture)
            || before.voter.waiting != after.voter.waiting
            || !reaction.passing.is_empty()
            || !reaction.lasting.is_empty()
    }

    /// Whether a voter's held fetch would change the receiver's picture, or produce a response that affects
    /// the voter.
    fn would_matter(&self, state: &State, voter: u8) -> bool {
        let sent = self.happen(state, voter, Event::Transmit);
        let fetch = sent.passing[0];
        let to = self.messages.value(fetch).to;
        let served = self.arrive(state, fetch);
        self.looks_other(state.voters[usize::from(to)], served.voter)
            || served.passing.iter().any(|answer| self.changes_receiver(state, *answer))
    }

    /// Whether two voters map to different model nodes.
    fn looks_other(&self, left: u64, right: u64) -> bool {
        left != right && self.voters.value(left).picture != self.voters.value(right).picture
    }

    /// Whether delivering this message would change its receiver's picture.
    fn changes_receiver(&self, state: &State, message: u64) -> bool {
        let to = self.messages.value(message).to;
        self.looks_other(state.voters[usize::from(to)], self.arrive(state, message).voter)
    }

    /// Returns the state after `action`, or `None` if it changes nothing.
    pub(super) fn step(&self, before: &State, action: Action) -> Option<State> {
        let mut state = State { broken: 0, ..*before };
        let reaction = match action {
            Action::At { voter, event, kept } => {
                let reaction = self.happen(before, voter, event);
                self.react(&mut state, voter, reaction, kept);
                match event {
                    Event::Append(_) => state.produced += 1,
                    Event::Resign | Event::Expire(Timer::CheckQuorum) => state.resignations += 1,
                    Event::Restart { .. } => state.restarts += 1,
                    Event::Wipe => state.wiped |= 1 << voter,
                    Event::Expire(_) | Event::Flushed | Event::Transmit => {}
                }
                Some(reaction)
            }
            Action::Arrive { message, copied, kept } => {
                let reaction = self.arrive(before, message);
                if !copied {
                    state.take(message);
                }
                self.react(&mut state, self.messages.value(message).to, reaction, kept);
                for &refusal in &reaction.refusals {
                    let heard = self.arrive(&state, refusal);
                    let to = self.messages.value(refusal).to;
                    self.react(&mut state, to, heard, 0);
                }
                if copied {
                    self.tidy(before, &mut state);
                    if state == *before || !state.in_flight().any(|other| other == message) {
                        return None;
                    }
                    state.duplicates += 1;
                }
                Some(reaction)
            }
            Action::Lose { message } => {
                state.take(message);
                None
            }
        };
        self.tidy(before, &mut state);
        self.note(before, action, &mut state);
        let picture = self.picture(&state);
        let refines = self.refines(before, action, reaction, &picture);
        state.broken = properties::broken(&self.kraft, &self.model_properties, &picture, refines.is_ok());
        (state != *before).then_some(state)
    }

    /// Updates the history variables.
    fn note(&self, before: &State, action: Action, state: &mut State) {
        let restarted = matches!(action, Action::At { event: Event::Restart { .. }, .. });
        if matches!(action, Action::At { event: Event::Wipe, .. }) {
            return;
        }
        for (voter, (was, is)) in (0..).zip(before.voters.into_iter().zip(state.voters)) {
            if was == is {
                continue;
            }
            let (was, is) = (&self.voters.value(was).picture, &self.voters.value(is).picture);
            let leads_on = was.leads() && is.leads() && was.ballot.epoch == is.ballot.epoch;
            if leads_on && !is.log.starts_with(was.log) {
                state.stain |= ghost::LEADER_LOG_CUT;
            }
            if is.high_watermark < was.high_watermark && !restarted {
                state.stain |= ghost::HIGH_WATERMARK_BACK;
            }
            if is.leads() && !leads_on {
                let epoch = is.ballot.epoch;
                match state.leaders.get(epoch) {
                    NOBODY => state.leaders.set(epoch, voter + 1),
                    winner if winner == voter + 1 => {}
                    _ => state.stain |= ghost::SECOND_LEADER,
                }
            }
            if is.leads() && is.high_watermark > was.high_watermark {
                let passed = is.log.prefix(is.high_watermark);
                if passed.len() > state.committed.len() && passed.starts_with(state.committed) {
                    state.committed = passed;
                    state.committed_in = state.committed_in.max(is.ballot.epoch);
                }
            }
        }
    }

    /// Drops anything that can no longer have an effect, so that equivalent states merge.
    fn tidy(&self, before: &State, state: &mut State) {
        if !self.bounds.is_reduced() {
            return;
        }
        for message in state.messages {
            if message != 0 && self.is_dead(state, message) {
                state.take(message);
            }
        }
        for voter in 0..self.bounds.voters {
            let at = self.voter(state, voter);
            // A voter whose fetch or response is gone retries immediately.
            if at.core().is_fetching() && at.waiting.is_none() && !self.is_exchanging(state, voter) {
                let again = self.happen(state, voter, Event::Expire(Timer::Retry));
                state.voters[usize::from(voter)] = again.voter;
            }
        }
        if state.lasting == before.lasting && state.voters == before.voters {
            return;
        }
        let set = self.sets.value(state.lasting);
        let is_past = |message: u64| self.is_dead(state, message) || self.is_superseded(set, message);
        if set.iter().any(|message| is_past(*message)) {
            let alive = set.iter().copied().filter(|message| !is_past(*message)).collect();
            state.lasting = self.sets.name(alive);
        }
    }

    /// Whether the sender of a vote request has campaigned again since.
    fn is_superseded(&self, set: &[u64], name: u64) -> bool {
        let message = self.messages.value(name);
        let Body::Request(Request::Vote(vote)) = &message.body else { return false };
        set.iter().any(|other| {
            let other = self.messages.value(*other);
            let Body::Request(Request::Vote(later)) = &other.body else { return false };
            (other.from, other.to) == (message.from, message.to)
                && (later.epoch, !later.pre_vote) > (vote.epoch, !vote.pre_vote)
        })
    }

    /// Whether a message can no longer have any effect, given that epochs never decrease.
    fn is_dead(&self, state: &State, name: u64) -> bool {
        let message = self.messages.value(name);
        let epoch = message.epoch();
        let (sender, receiver) =
            (self.voter(state, message.from).core(), self.voter(state, message.to).core());
        let changes_nothing = || self.arrive(state, name).voter == state.voters[usize::from(message.to)];
        let past = receiver.epoch() > epoch;
        match &message.body {
            // A request from a finished campaign can at most advance the receiver's epoch. An active
            // campaigner must still learn of later epochs.
            Body::Request(Request::Vote(_)) => {
                let campaigns = sender.epoch() == epoch
                    && matches!(sender.role(), RoleName::Candidate | RoleName::Prospective);
                !campaigns && receiver.epoch() >= epoch
            }
            // A later epoch is learned from the requests of the voter that campaigned in it.
            Body::Request(_) => {
                past || receiver.epoch() == epoch && !is_leading(receiver) && changes_nothing()
            }
            // A voter does not repeat a request that has been answered.
            Body::Response { .. } => receiver.epoch() >= epoch && changes_nothing(),
        }
    }

    fn kept(&self, state: &State, voter: u8) -> &InternedVoter {
        self.voters.value(state.voters[usize::from(voter)])
    }

    /// The voter with this index.
    pub(crate) fn voter(&self, state: &State, voter: u8) -> &Voter {
        &self.voters.value(state.voters[usize::from(voter)]).voter
    }

    /// Whether flushes complete immediately. Once no more data can be lost, their duration is unobservable.
    fn flushes_at_once(&self, state: &State, event: Option<Event>) -> bool {
        let restarts = state.restarts + u8::from(matches!(event, Some(Event::Restart { .. })));
        let may_lose = restarts < self.bounds.restarts && state.faults() < self.bounds.faults;
        self.bounds.is_reduced() && !may_lose
    }

    /// Returns a voter's reaction to `event`.
    pub(crate) fn happen(&self, state: &State, voter: u8, event: Event) -> &Reaction {
        let at_once = self.flushes_at_once(state, Some(event));
        self.happened(state.voters[usize::from(voter)], event, at_once)
    }

    /// Returns the receiver's reaction to `message`.
    pub(crate) fn arrive(&self, state: &State, message: u64) -> &Reaction {
        let to = self.messages.value(message).to;
        let at_once = self.flushes_at_once(state, None);
        self.arrived(state.voters[usize::from(to)], message, at_once)
    }

    /// Returns the named voter's reaction to `event`.
    pub(super) fn happened(&self, voter: u64, event: Event, at_once: bool) -> &Reaction {
        self.reactions[usize::from(at_once)].get_or((voter, event.number()), || {
            let group = Group { flushes_at_once: at_once, ..self.group };
            let (after, outputs) = group.happen(&self.voters.value(voter).voter, event);
            Box::new(self.reaction(after, outputs, Origin::Happened { voter, event, at_once }))
        })
    }

    /// Returns the named voter's reaction to `message`.
    pub(super) fn arrived(&self, voter: u64, message: u64, at_once: bool) -> &Reaction {
        self.reactions[usize::from(at_once)].get_or((voter, message), || {
            let group = Group { flushes_at_once: at_once, ..self.group };
            let at = &self.voters.value(voter).voter;
            let (after, outputs) = group.receive(at, message, self.messages.value(message));
            Box::new(self.reaction(after, outputs, Origin::Arrived { voter, message, at_once }))
        })
    }

    fn reaction(&self, after: Voter, outputs: Vec<Output>, origin: Origin) -> Reaction {
        let (mut lasting, mut passing, mut refusals) = (Vec::new(), Vec::new(), Vec::new());
        for output in outputs {
            let message = self.message(after.index, output);
            if self.bounds.is_reduced() && message.is_idle() {
                continue;
            }
            let (lasts, refuses) = (message.lasts(), self.bounds.is_reduced() && message.is_refusal());
            let name = self.messages.name(message);
            let list = match (lasts, refuses) {
                (true, _) => &mut lasting,
                (false, true) => &mut refusals,
                (false, false) => &mut passing,
            };
            if !list.contains(&name) {
                list.push(name);
            }
        }
        Reaction { voter: self.keep(after, origin), lasting, passing, refusals }
    }

    /// Converts a voter's output into a message.
    fn message(&self, from: u8, output: Output) -> Message {
        match output {
            Output::Request { to, request } => Message { from, to, body: Body::Request(request) },
            Output::Response { token, response, records } => {
                let requested = self.messages.value(token);
                let Body::Request(request) = requested.body.clone() else {
                    unreachable!("only requests have responses");
                };
                Message { from, to: requested.from, body: Body::Response { request, response, records } }
            }
        }
    }

    fn react(&self, state: &mut State, voter: u8, reaction: &Reaction, kept: u8) {
        state.voters[usize::from(voter)] = reaction.voter;
        for (index, &message) in reaction.passing.iter().enumerate() {
            let is_fetch = self.bounds.is_reduced() && self.messages.value(message).fetch().is_some();
            if kept >> index & 1 == 1
                && !(is_fetch
                    && self.messages.value(message).is_response()
                    && !self.changes_receiver(state, message))
            {
                state.send(message);
            }
        }
        if !reaction.lasting.is_empty() {
            let mut set = self.sets.value(state.lasting).clone();
            set.extend(&reaction.lasting);
            set.sort_unstable();
            set.dedup();
            state.lasting = self.sets.name(set);
        }
    }
}

fn is_leading(core: &Quorum) -> bool {
    core.role() == RoleName::Leader
}

/// Enumerates the choices of which messages get a slot: all of them, or as many as fit.
fn choices(passing: usize, free: usize, mut choose: impl FnMut(u8)) {
    let all = (1u8 << passing) - 1;
    if passing <= free {
        choose(all);
        return;
    }
    (0..=all).filter(|kept| kept.count_ones() as usize == free).for_each(choose);
}
