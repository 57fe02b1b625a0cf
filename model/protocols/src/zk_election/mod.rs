//! Leader election by ephemeral sequential nodes: the recipe of the ZooKeeper era.
//!
//! # The protocol
//!
//! Every candidate creates one **offer**, an ephemeral sequential node under `/election`. The service numbers
//! offers in order and never reuses a number. Offers are deleted with their sessions, so the remaining
//! numbers have gaps. The owner of the smallest number leads. Every other candidate watches only the offer
//! just below its own. When that is deleted, exactly one candidate is woken, and it reads the children again
//! before it decides anything.
//!
//! Nothing here stops two candidates from *believing* that they lead. A leader that pauses for longer than
//! its session timeout (a garbage collection, a suspended laptop) is deposed without knowing, and resumes
//! where it stopped. The service cannot close this window. The **resource** that the leader works on makes it
//! harmless: it remembers the largest creation id that it has seen, and rejects smaller ones.
//!
//! # Phases
//!
//! | phase of a candidate | what it does next | and then is |
//! |---|---|---|
//! | `idle` | looks for an offer of its own session, creates one if there is none | `offered`; `idle` and disconnected if the response is lost |
//! | `offered` | reads the children | `leading` if its own is the smallest, else `listed` with the offer just below |
//! | `listed` | checks that this offer exists, and watches it, in one request | `waiting`, or `offered` if it has been deleted |
//! | `waiting` | nothing; the service sends the event when the offer is deleted | `woken` |
//! | `woken` | gets the event | `offered` |
//! | `leading` | writes to the resource; may resign | `leaving` |
//! | `leaving` | deletes its offer (it has already stopped leading) | `idle` |
//!
//! In any phase a candidate may pause ([`Action::Pause`]), lose its connection or crash, and the service may
//! expire an unattended session ([`Action::Expire`]). The **whole service** may stop ([`Action::Outage`]).
//! When it returns ([`Action::Return`]), either all sessions have survived or, after a long garbage
//! collection or its own election, all have expired at once: a **session storm**.
//!
//! [`coordination`](crate::coordination) describes the link between a candidate and the service, and why no
//! session ids are needed. A watch that has fired is a message in flight (`woken`): it is sent in one step,
//! delivered in another, and lost with the connection. The result of `getChildren` is used in a later step,
//! so anything may happen between `listed` and the watch.
//!
//! # Properties
//!
//! Safety:
//! - `mutual-exclusion`: once the resource has accepted a newer leader, it accepts nothing from an older one.
//! - `belief`: if two candidates believe that they lead, one has no live session.
//! - `ephemeral-session`: every ephemeral node has a live session.
//! - `no-herd`: a deletion wakes at most one candidate.
//! - `sequence-unique`: numbers are never reused.
//! - `single-offer`: a session has at most one offer.
//!
//! Liveness (`leader-eventually`): once faults stop, some candidate leads, if any is alive.
//!
//! Lost connections, pauses, crashes and expiries are unlimited. Only offers (sequence numbers) and session
//! storms are bounded.
//!
//! # Sources
//!
//! ZooKeeper Recipes and Solutions, "Leader Election" and "Locks"; ZooKeeper Programmer's Guide, "ZooKeeper
//! Sessions" and "ZooKeeper Watches"; Apache Curator's LeaderLatch and its issues (CURATOR-644, 645, 696);
//! Hunt, Konar, Junqueira, Reed, "ZooKeeper: Wait-free coordination for Internet-scale systems" (2010), 2.4.
//! The clauses are `specs/zk-election.md`.
//!
//! # What is not modelled
//!
//! - The service's servers: it is one atomic state machine, and their agreement is left to Zab. A client
//!   never reads from a lagging server.
//! - A request and its response are one step, except for create, whose response may be lost. An idempotent
//!   request is simply retried.
//! - A write to the resource is one step. To the resource, a delayed write is the same as a leader that
//!   pauses before sending it.
//! - Partial fencing. A resource that does not remember tokens is flaw D01.
//! - Time. Until faults stop, any unattended session may expire at any moment, but none has to.

mod abstraction;
mod flaws;
mod properties;
mod readable;
mod rules;
mod state;
mod step;
mod story;
#[cfg(test)]
mod tests;

pub use readable::{ReadableCandidate, ReadableOffer, ReadableState};
pub use rules::{
    Bounds, CreateRetry, Expiry, Fence, NodeOwnership, OnEvent, OnExpiry, Predecessor, Rearm, Resignation,
    Rules, Sequence, Watch, WatchRead,
};
pub use state::{Client, Phase, State};
pub use step::Action;

use stateright::{Model, Property};

use crate::check::{self, Abstraction, Spec, SpecProperty};
use crate::family::Family;
use crate::family::tables::forward_to_modules;

/// The maximum number of candidates in a state.
pub const CANDIDATES_MAX: usize = 4;
/// The maximum number of offers in a state.
pub const OFFERS_MAX: usize = 8;

/// The model: candidates, a coordination service, and a resource.
#[derive(Debug, Clone, Copy)]
pub struct ZkElection {
    bounds: Bounds,
    rules: Rules,
    start: State,
}

impl Model for ZkElection {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.enabled(state, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        self.step(last, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        check::stateright_properties(self)
    }

    crate::explorer_views!();
}

impl Spec for ZkElection {
    fn action_kinds(&self) -> &'static [&'static str] {
        step::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::all(&self.bounds)
    }

    fn abstraction(&self) -> Option<Abstraction<Self>> {
        let applies = self.rules == Rules::default()
            && self.start == Self::new(self.bounds, self.rules).start
            && !self.bounds.stabilises();
        applies.then_some(Self::abstract_state)
    }

    fn canonical(&self, state: &State) -> State {
        state.canonical(self.bounds.candidates)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        Some(crate::orders::orbit_size(state, state.renamings(self.bounds.candidates)))
    }

    /// A state may be terminal only after faults have stopped, since until then any candidate can be
    /// disturbed. A stabilised system is finished when its candidates wait behind an idle leader, or when no
    /// candidate is alive. Offers are reserved for stabilised candidates, so none gets stuck.
    fn may_end(&self, state: &State) -> bool {
        state.stabilised != 0 && (self.led(state) || !self.alive(state))
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }
}

impl Family for ZkElection {
    const NAME: &'static str = "zk-election";
    const SUMMARY: &'static str =
        "ZooKeeper's election recipe: ephemeral sequential offers, predecessor watches, a fenced resource";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        Self { bounds, rules, start: State::initial(bounds.candidates) }
    }

    fn starting_from(self, state: State) -> Self {
        Self { start: state, ..self }
    }

    fn admit(bounds: &Bounds, _rules: &Rules) -> Result<(), String> {
        if bounds.stabilises() && bounds.offers <= bounds.candidates {
            return Err(format!(
                "--offers {} leaves none to use before faults stop: with --stabilise 1 each of {} \
                 candidates reserves one; the nearest choice is --offers {}",
                bounds.offers,
                bounds.candidates,
                bounds.candidates + 1
            ));
        }
        Ok(())
    }

    forward_to_modules!();
}
