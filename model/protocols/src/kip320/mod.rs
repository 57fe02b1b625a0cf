//! The public TLA+ specification `Kip320`, reproduced state for state as a benchmark.
//!
//! Kafka's committers used `hachikuji/kafka-specification` to find the rules of KIP-320. It models one
//! partition whose leaders a controller elects from the in-sync replicas (ISR). TLC's figures for it are well
//! known, which makes it the yardstick for the search in [`crate::check`]. With [`Bounds::COMPARISON`], this
//! model has exactly the distinct states, depth and generated successors that TLC reports.
//!
//! # Roles
//!
//! | part | does | clauses |
//! |---|---|---|
//! | controller | elects a member of the ISR or removes a replica from it; either bumps the leader epoch and sends a LeaderAndIsr request | `kip320/controller/1`–`3` |
//! | replica | applies any request of a newer epoch, as its leader or as a follower, in any order | `kip320/role/1`–`2` |
//! | leader | writes, advances its high watermark, shrinks and expands the ISR in the quorum | `kip320/leader/1`–`4` |
//! | follower | truncates when its epoch changes, then fetches one record at a time | `kip320/follower/1`–`2` |
//!
//! Requests are never consumed. A lost request is one that no replica applies, a late one is applied after a
//! newer one was sent, and a duplicate is rejected by its epoch. A crash is modelled as the controller
//! shrinking the ISR, so a replica that was shut down is indistinguishable from a zombie.
//!
//! # Packing
//!
//! The specification keeps a *set* of requests. Each request has its own epoch, so the set becomes an array
//! indexed by epoch, one byte each (leader and ISR), and `nextLeaderEpoch` is its length. Records have unique
//! ids and take one byte each, including their epoch. A [`State`] with three replicas is 32 bytes, and the
//! mapping from the specification's states is one to one.
//!
//! # How successors are counted
//!
//! TLC generates a successor for every *way* to satisfy the next-state relation. Only one action here reaches
//! the same successor in two ways: a leader drops a follower from the ISR because the follower is not in its
//! epoch **or** because its log is shorter. If both hold, TLC counts two. [`Action::ShrinkIsr`] carries that
//! [`Reason`], so that the generated counts match too.
//!
//! # The rules and what breaks without them
//!
//! [`Rules`] has a switch for each rule of KIP-320, plus one for the controller:
//!
//! | without | violates | steps | epochs | records |
//! |---|---|---|---|---|
//! | [`Rules::fetch_fenced`] | `weak-isr` | 12 | 3 | 1 |
//! | [`Rules::truncation_fenced`] | `strong-isr`, `weak-isr` | 13 | 3 | 2 |
//! | [`Rules::high_watermark_fenced`] | `strong-isr`, `weak-isr` | 12 | 3 | 1 |
//! | [`Rules::expansion_awaits_epoch`] | `strong-isr` (`weak-isr` with 3 epochs, 13) | 11 | 2 | 1 |
//! | [`Rules::failed_leader_steps_down`] | `leader-in-isr` | 2 | 2 | 1 |
//!
//! # Sources
//!
//! KIP-101, KIP-279, KIP-320, and the specification's modules `Kip320`, `Kip279`, `KafkaReplication`,
//! `FiniteReplicatedLog` and `IdSequence`, restated in our own words in `specs/kip320.md`.
//!
//! # What is not modelled
//!
//! The specification leaves out ZooKeeper itself (its writes are atomic and visible to all), separate fetch
//! requests and responses (a fetch is one step on both ends), the loss of an unflushed tail, unclean
//! election, producers and acks. [`crate::isr`] models these.
//!
//! This model also omits the specification's fairness (no temporal property needs it) and `TypeOk`, which the
//! Rust types cover. `LeaderInIsr` is false in the specification's own initial state, which has no leader
//! yet, so it is checked only in states that have a leader.

mod action;
mod properties;
mod rules;
mod state;
#[cfg(test)]
mod tests;

use stateright::{Model, Property};

use crate::check::{self, Spec, SpecProperty};

pub use action::{Action, Reason};
pub use rules::{Bounds, Rules};
pub use state::{Quorum, REPLICAS_MAX, Replica, State};

/// The `Kip320` specification at given bounds.
#[derive(Debug, Clone, Copy)]
pub struct Kip320 {
    bounds: Bounds,
    rules: Rules,
}

impl Kip320 {
    /// Creates the model with the correct rules.
    ///
    /// # Panics
    ///
    /// If a bound exceeds what a [`State`] can hold.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        Self::with_rules(bounds, Rules::default())
    }

    /// Creates the model with the given rules.
    ///
    /// # Panics
    ///
    /// If a bound exceeds what a [`State`] can hold.
    #[must_use]
    pub fn with_rules(bounds: Bounds, rules: Rules) -> Self {
        bounds.assert_fits();
        Self { bounds, rules }
    }

    /// The current bounds.
    #[must_use]
    pub const fn bounds(&self) -> Bounds {
        self.bounds
    }

    /// The replicas, as indices.
    fn replicas(&self) -> std::ops::Range<usize> {
        0..usize::from(self.bounds.replicas)
    }
}

impl Model for Kip320 {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::initial(self.bounds.replicas)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.enabled(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.after(state, action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        check::stateright_properties(self)
    }
}

impl Spec for Kip320 {
    fn action_kinds(&self) -> &'static [&'static str] {
        action::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::all()
    }

    /// A state may be terminal once the controller has no epoch or no candidate left. Until then it always
    /// has a step.
    fn may_end(&self, state: &State) -> bool {
        let quorum = &state.quorum;
        quorum.epochs_issued() > self.bounds.leader_epoch_max || quorum.isr == 0
    }
}
