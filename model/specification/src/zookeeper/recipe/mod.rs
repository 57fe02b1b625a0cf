//! ZooKeeper's recipe for electing a leader with ephemeral sequential znodes.
//!
//! Each candidate creates an *offer* under `/election`. The owner of the smallest sequence number leads, and every
//! other candidate watches the offer just below its own. A leader that pauses for longer than its session is deposed
//! without knowing it, so the *resource* that leaders write to uses the sequence number as a fencing token.
//!
//! ZooKeeper is one atomic state machine here. A request and its response are one step, except that the response to a
//! create may be lost. The clauses are in `specs/zk-election.md`.

mod options;

use stateright::{Model, Property};

use super::Connection::{self, Connected, Disconnected, Down, Expired, Paused};
use super::{Session, step};
use crate::collections::List;

pub(crate) use options::Options;
pub use options::{Bounds, Rule};

/// The specification.
#[derive(Debug, Clone)]
pub struct Recipe {
    pub bounds: Bounds,
    pub without: Option<Rule>,
}

// ---- State ----

pub type CandidateId = usize;
/// An index into [`State::offers`]. An older offer has a smaller one.
pub type OfferId = usize;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub candidates: List<Candidate>,
    /// Every offer that was ever created.
    pub offers: List<Offer, 5>,
    /// ZooKeeper is stopped.
    pub outage: bool,
    /// The fencing token of the last write that the resource accepted.
    pub token: u8,
    pub history: History,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Offer {
    pub sequence: u8,
    /// `None` once the offer is deleted.
    pub owner: Option<Session>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Candidate {
    pub connection: Connection,
    pub phase: Phase,
    /// The offer that it takes for its own.
    pub offer: Option<OfferId>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    #[default]
    Idle,
    Offered,
    /// It has read the children, and found this predecessor.
    Listed(OfferId),
    Watching(Znode),
    /// The watch has fired, and its event is in flight.
    Notified(Znode),
    Leading,
    /// It has stopped leading, and will delete its offer.
    Resigned,
    /// Only without [`Rule::AtomicWatch`]: it saw its predecessor, and has set no watch yet.
    Checked(OfferId),
    /// Only without [`Rule::SetWatches`]: it waits for a watch that ZooKeeper no longer has.
    WatchLost,
    /// Only without [`Rule::StopBeforeDelete`].
    LeadingWithoutOffer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Znode {
    Offer(OfferId),
    /// `/election`. It is watched only without [`Rule::PredecessorWatch`].
    Parent,
}

/// What only the properties and the bounds read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct History {
    pub newest_writer: Option<OfferId>,
    pub accepted_stale_write: bool,
    pub woke_several: bool,
    pub storms: u8,
    pub faults_stopped: bool,
}

impl Candidate {
    /// Whether it believes that it leads.
    pub fn leads(&self) -> bool {
        matches!(self.phase, Phase::Leading | Phase::LeadingWithoutOffer)
    }

    /// An event in flight is lost with the connection.
    fn disconnect(&mut self) {
        self.connection = Disconnected;
        if let Phase::Notified(znode) = self.phase {
            self.phase = Phase::Watching(znode);
        }
    }
}

impl State {
    /// The candidate, if it can make a request.
    fn connected(&self, id: CandidateId) -> Option<Candidate> {
        Some(self.candidates[id]).filter(|candidate| candidate.connection == Connected)
    }

    fn exists(&self, offer: OfferId) -> bool {
        self.offers[offer].owner.is_some()
    }

    fn children(&self) -> impl Iterator<Item = OfferId> {
        (0..self.offers.len()).filter(|&offer| self.exists(offer))
    }

    fn owned_by(&self, session: Session) -> impl Iterator<Item = OfferId> {
        self.children().filter(move |&offer| self.offers[offer].owner == Some(session))
    }

    fn delete(&mut self, offer: OfferId) {
        if self.offers[offer].owner.take().is_some() {
            let woken = self.fire_watches(Znode::Offer(offer)) + self.fire_watches(Znode::Parent);
            self.history.woke_several |= woken > 1;
        }
    }

    /// Returns how many fired.
    fn fire_watches(&mut self, znode: Znode) -> usize {
        let mut fired = 0;
        for candidate in &mut self.candidates {
            if candidate.phase == Phase::Watching(znode) && candidate.connection.is_open() {
                candidate.phase = Phase::Notified(znode);
                fired += 1;
            }
        }
        fired
    }
}

// ---- Actions ----

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    Create { id: CandidateId, response_lost: bool },
    FindOwnOffer(CandidateId),
    GetChildren(CandidateId),
    WatchPredecessor(CandidateId),
    HandleWatchEvent(CandidateId),
    Write(CandidateId),
    Resign(CandidateId),
    Leave(CandidateId),
    Reconnect(CandidateId),
    NewSession(CandidateId),
    Disconnect(CandidateId),
    Pause(CandidateId),
    Resume(CandidateId),
    Crash(CandidateId),
    ExpireSession(CandidateId),
    ExpirePreviousSession(OfferId),
    StopZooKeeper,
    StartZooKeeper { storm: bool },
    StopFaults,
}

/// The candidates.
impl Recipe {
    /// zk-election/offer/1: ZooKeeper numbers a new offer from a counter that only grows.
    fn create(&self, state: &State, id: CandidateId, response_lost: bool) -> Option<State> {
        let enabled = state.connected(id)?.phase == Phase::Idle && self.own_offer(state, id).is_none();
        step(state, enabled, |next| {
            let counted =
                state.offers.iter().filter(|offer| self.has(Rule::SequenceCounter) || offer.owner.is_some());
            let sequence = counted.map(|offer| offer.sequence).max().unwrap_or(0) + 1;
            next.offers.push(Offer { sequence, owner: Some(Session::Current(id)) });
            next.fire_watches(Znode::Parent);
            if response_lost {
                next.candidates[id].disconnect();
            } else {
                next.candidates[id].phase = Phase::Offered;
                next.candidates[id].offer = Some(state.offers.len());
            }
        })
    }

    /// zk-election/offer/3: a create without a response may have succeeded, so the candidate looks first.
    fn find_own_offer(&self, state: &State, id: CandidateId) -> Option<State> {
        let offer = self.own_offer(state, id)?;
        step(state, state.connected(id)?.phase == Phase::Idle, |next| {
            next.candidates[id].phase = Phase::Offered;
            next.candidates[id].offer = Some(offer);
        })
    }

    /// zk-election/offer/2: only an offer of its current session is its own.
    fn own_offer(&self, state: &State, id: CandidateId) -> Option<OfferId> {
        let is_own = |owner: Session| {
            if self.has(Rule::SessionOwnership) {
                owner == Session::Current(id)
            } else {
                owner.client() == id
            }
        };
        state.offers.iter().position(|offer| self.has(Rule::FindOwnOffer) && offer.owner.is_some_and(is_own))
    }

    /// zk-election/lead/1, zk-election/lead/2: the smallest number leads. Any other has the next smaller as its predecessor.
    fn get_children(&self, state: &State, id: CandidateId) -> Option<State> {
        let me = state.connected(id)?;
        let own = me.offer?;
        step(state, me.phase == Phase::Offered, |next| {
            if !state.exists(own) {
                next.candidates[id] = Candidate::default();
                return;
            }
            let sequence = |offer: OfferId| state.offers[offer].sequence;
            let predecessor = state
                .children()
                .filter(|&offer| sequence(offer) < sequence(own))
                .filter(|&offer| self.has(Rule::PredecessorByOrder) || sequence(offer) + 1 == sequence(own))
                .max_by_key(|&offer| sequence(offer));
            next.candidates[id].phase = match predecessor {
                None => Phase::Leading,
                Some(offer) if self.has(Rule::PredecessorWatch) => Phase::Listed(offer),
                Some(_) => Phase::Watching(Znode::Parent),
            };
        })
    }

    /// zk-election/watch/1, zk-election/watch/2: one request checks that the predecessor exists, and watches it.
    fn watch_predecessor(&self, state: &State, id: CandidateId) -> Option<State> {
        let phase = match state.connected(id)?.phase {
            Phase::Listed(offer) if !state.exists(offer) => Phase::Offered,
            Phase::Listed(offer) if !self.has(Rule::AtomicWatch) => Phase::Checked(offer),
            Phase::Listed(offer) | Phase::Checked(offer) => Phase::Watching(Znode::Offer(offer)),
            _ => return None,
        };
        step(state, true, |next| next.candidates[id].phase = phase)
    }

    /// zk-election/watch/3: the predecessor may have left without ever leading, so the candidate reads the children again.
    fn handle_watch_event(&self, state: &State, id: CandidateId) -> Option<State> {
        step(state, matches!(state.connected(id)?.phase, Phase::Notified(_)), |next| {
            next.candidates[id].phase =
                if self.has(Rule::ListAgain) { Phase::Offered } else { Phase::Leading };
        })
    }

    /// zk-election/resource/1: the resource rejects a smaller token than it has seen. A writer needs no session.
    fn write(&self, state: &State, id: CandidateId) -> Option<State> {
        let me = state.candidates[id];
        let token = state.offers[me.offer?].sequence;
        let fenced = self.has(Rule::Fence) && token < state.token;
        step(state, me.leads() && me.connection.is_running() && !fenced, |next| {
            next.token = token;
            next.history.accepted_stale_write |= me.offer < state.history.newest_writer;
            next.history.newest_writer = state.history.newest_writer.max(me.offer);
        })
    }

    /// zk-election/lead/3: a leader first stops leading.
    fn resign(&self, state: &State, id: CandidateId) -> Option<State> {
        let me = state.connected(id)?;
        let own = me.offer?;
        step(state, me.phase == Phase::Leading, |next| {
            if self.has(Rule::StopBeforeDelete) {
                next.candidates[id].phase = Phase::Resigned;
            } else {
                next.candidates[id].phase = Phase::LeadingWithoutOffer;
                next.delete(own);
            }
        })
    }

    /// zk-election/lead/3: then it deletes its offer.
    fn leave(&self, state: &State, id: CandidateId) -> Option<State> {
        let me = state.connected(id)?;
        let own = me.offer?;
        step(state, matches!(me.phase, Phase::Resigned | Phase::LeadingWithoutOffer), |next| {
            next.candidates[id] = Candidate::default();
            next.delete(own);
        })
    }

    /// zk-election/watch/4: within its session, a client sets its watch again and gets the event that it missed.
    fn reconnect(&self, state: &State, id: CandidateId) -> Option<State> {
        step(state, state.candidates[id].connection == Disconnected && !state.outage, |next| {
            let me = &mut next.candidates[id];
            me.connection = Connected;
            match me.phase {
                Phase::Watching(_) if !self.has(Rule::SetWatches) => me.phase = Phase::WatchLost,
                Phase::Watching(Znode::Offer(offer)) if state.exists(offer) => {}
                Phase::Watching(znode) => me.phase = Phase::Notified(znode),
                _ => {}
            }
        })
    }

    /// zk-election/session/3, zk-election/session/4: only now does a candidate learn of an expiry. It starts over.
    fn new_session(&self, state: &State, id: CandidateId) -> Option<State> {
        let me = state.candidates[id];
        step(state, !me.connection.has_session() && !state.outage, |next| {
            for offer in state.owned_by(Session::Current(id)) {
                next.offers[offer].owner = Some(Session::Ended(id));
            }
            if self.has(Rule::ExpiryDeposes) || !me.leads() {
                next.candidates[id] = Candidate::default();
            }
            next.candidates[id].connection = Connected;
        })
    }
}

/// Faults, and ZooKeeper's own steps.
impl Recipe {
    fn disconnect(&self, state: &State, id: CandidateId) -> Option<State> {
        step(state, state.candidates[id].connection.is_open(), |next| next.candidates[id].disconnect())
    }

    fn pause(&self, state: &State, id: CandidateId) -> Option<State> {
        step(state, state.connected(id).is_some(), |next| next.candidates[id].connection = Paused)
    }

    fn resume(&self, state: &State, id: CandidateId) -> Option<State> {
        let enabled = state.candidates[id].connection == Paused;
        step(state, enabled, |next| next.candidates[id].connection = Connected)
    }

    /// The session outlives the process.
    fn crash(&self, state: &State, id: CandidateId) -> Option<State> {
        step(state, state.candidates[id].connection != Down, |next| {
            next.candidates[id] = Candidate { connection: Down, ..Candidate::default() };
            for offer in state.owned_by(Session::Current(id)) {
                next.offers[offer].owner = Some(Session::Previous(id));
            }
        })
    }

    /// zk-election/session/1: a session without heartbeats ends, and its offers go in the same step.
    fn expire_session(&self, state: &State, id: CandidateId) -> Option<State> {
        let enabled = matches!(state.candidates[id].connection, Paused | Disconnected) && !state.outage;
        step(state, enabled, |next| {
            next.candidates[id].disconnect();
            next.candidates[id].connection = Expired;
            state.owned_by(Session::Current(id)).for_each(|offer| self.delete_expired(next, offer));
        })
    }

    /// zk-election/session/1, for the session of a process that has crashed.
    fn expire_previous_session(&self, state: &State, offer: OfferId) -> Option<State> {
        let enabled = matches!(state.offers[offer].owner, Some(Session::Previous(_))) && !state.outage;
        step(state, enabled, |next| self.delete_expired(next, offer))
    }

    fn delete_expired(&self, next: &mut State, offer: OfferId) {
        if self.has(Rule::ExpiryDeletes) {
            next.delete(offer);
        } else if let Some(Session::Previous(id)) = next.offers[offer].owner {
            next.offers[offer].owner = Some(Session::Ended(id));
        }
    }

    fn stop_zookeeper(&self, state: &State) -> Option<State> {
        step(state, !state.outage, |next| {
            next.outage = true;
            next.candidates.iter_mut().filter(|one| one.connection.is_open()).for_each(Candidate::disconnect);
        })
    }

    /// zk-election/session/5: after an outage, every session may expire at once.
    fn start_zookeeper(&self, state: &State, storm: bool) -> Option<State> {
        step(state, state.outage, |next| {
            next.outage = false;
            if storm {
                next.history.storms += 1;
                for candidate in next.candidates.iter_mut().filter(|one| one.connection.has_session()) {
                    candidate.connection = Expired;
                }
                state.children().for_each(|offer| self.delete_expired(next, offer));
            }
        })
    }
}

impl Model for Recipe {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            candidates: (0..self.bounds.candidates).map(|_| Candidate::default()).collect(),
            ..State::default()
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        use Action::*;
        for id in 0..state.candidates.len() {
            actions.extend([false, true].map(|response_lost| Create { id, response_lost }));
            actions.extend([FindOwnOffer(id), GetChildren(id), WatchPredecessor(id), HandleWatchEvent(id)]);
            actions.extend([Write(id), Resign(id), Leave(id), Reconnect(id), NewSession(id)]);
            actions.extend([Disconnect(id), Pause(id), Resume(id), Crash(id), ExpireSession(id)]);
        }
        actions.extend(state.children().map(ExpirePreviousSession));
        actions.extend([false, true].map(|storm| StartZooKeeper { storm }));
        actions.extend([StopZooKeeper, StopFaults]);
        actions.retain(|action| self.bounds.allow(state, action));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        match action {
            Action::Create { id, response_lost } => self.create(state, id, response_lost),
            Action::FindOwnOffer(id) => self.find_own_offer(state, id),
            Action::GetChildren(id) => self.get_children(state, id),
            Action::WatchPredecessor(id) => self.watch_predecessor(state, id),
            Action::HandleWatchEvent(id) => self.handle_watch_event(state, id),
            Action::Write(id) => self.write(state, id),
            Action::Resign(id) => self.resign(state, id),
            Action::Leave(id) => self.leave(state, id),
            Action::Reconnect(id) => self.reconnect(state, id),
            Action::NewSession(id) => self.new_session(state, id),
            Action::Disconnect(id) => self.disconnect(state, id),
            Action::Pause(id) => self.pause(state, id),
            Action::Resume(id) => self.resume(state, id),
            Action::Crash(id) => self.crash(state, id),
            Action::ExpireSession(id) => self.expire_session(state, id),
            Action::ExpirePreviousSession(offer) => self.expire_previous_session(state, offer),
            Action::StopZooKeeper => self.stop_zookeeper(state),
            Action::StartZooKeeper { storm } => self.start_zookeeper(state, storm),
            Action::StopFaults => step(state, true, |next| next.history.faults_stopped = true),
        }
    }

    // ---- Properties ----

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        let mut properties = vec![
            // zk-election/safety/1
            always("mutual-exclusion", |_, state| !state.history.accepted_stale_write),
            // zk-election/safety/2
            always("belief", |_, state| {
                state.candidates.iter().filter(|one| one.leads() && one.connection.has_session()).count() <= 1
            }),
            // zk-election/safety/3
            always("ephemeral-session", |_, state| {
                let mut owners = state.offers.iter().filter_map(|offer| offer.owner);
                owners.all(|owner| owner.is_live(state.candidates[owner.client()].connection))
            }),
            // zk-election/safety/4
            always("no-herd", |_, state| !state.history.woke_several),
            // zk-election/safety/5
            always("sequence-unique", |_, state| state.offers.is_sorted_by(|a, b| a.sequence < b.sequence)),
            // zk-election/safety/6
            always("single-offer", |_, state| {
                (0..state.candidates.len()).all(|id| state.owned_by(Session::Current(id)).count() <= 1)
            }),
            sometimes("writes", |_, state| state.history.newest_writer.is_some()),
        ];
        if self.bounds.candidates >= 2 && self.bounds.offers >= 2 {
            properties.push(sometimes("zombie-is-fenced", |_, state| {
                state.candidates.iter().any(|one| one.leads() && one.offer < state.history.newest_writer)
            }));
        }
        if self.bounds.liveness {
            // zk-election/liveness/1: once faults stop, the candidates come to rest with a leader.
            properties.push(Property::<Self>::eventually("leader-eventually", |recipe, state| {
                let led = state.candidates.iter().any(Candidate::leads);
                let all_down = state.candidates.iter().all(|one| one.connection == Down);
                state.history.faults_stopped && (led || all_down) && recipe.next_states(state).is_empty()
            }));
        }
        properties
    }
}
