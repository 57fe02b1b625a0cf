//! The state machine behind [`kraft_voters`](crate::kraft_voters) and [`raft_members`](crate::raft_members): consensus with a
//! voter set that changes.
//!
//! The two protocols share elections, the commit rule and voter changes. They differ here:
//!
//! | | `kraft-voters` | `raft-members` |
//! |---|---|---|
//! | replication | a fetch acknowledges what the previous one brought | AppendEntries is acknowledged at once |
//! | changes | one voter, which has caught up | one voter, or several through joint consensus |
//! | a follower that hears its leader | rejects pre-votes | rejects votes too, which gives the leader a lease |
//! | also | directory ids, snapshots | CheckQuorum, lease reads, leadership transfer |
//!
//! `election.rs` and `replication.rs` hold the protocol, `step.rs` enables its steps, and `properties.rs` judges the states.
//!
//! **Reductions.** `kraft` and `raft` check elections and replication message by message. These models take larger steps, to afford
//! four nodes and several changes. Each step is something that the real protocol can do, but for four kinds that
//! `specs/specifications/kraft.md` lists. A test compares the
//! first reduction with elections vote by vote, at small bounds. That the others miss nothing is only argued.
//! - A won election is one step, in the first epoch in which its voters are free. Lost elections only raise epochs, which makes
//!   nodes reject messages that might as well be lost. They are left out, except where a pre-vote lets one depose a leader.
//! - A request and its response are one step, and the response may be lost. A message carries at most one record, so Figure 8 can
//!   happen. Only TimeoutNow stays in flight.
//! - A crash and the restart are one step, since a node that is down is only silent. Logs are flushed at once.
//! - A node that follows a leader no longer votes in that epoch.
//! - Every node knows the initial voters, and a leader replicates to every node, voter or not.
//!
//! **Time** is one bit for each node: whether it has heard from a leader within its election timeout. With `timers` at 0 the bit stays
//! clear and any node may campaign at any moment, so the safety of the log is shown without any assumption on clocks. With
//! `timers` at 1, a pre-vote round is instantaneous, and a leader stops counting on a follower before that follower's timer expires.

use std::marker::PhantomData;

use bytemuck::Zeroable;
use stateright::{Model, Property};

use crate::check::{Abstraction, Spec, SpecProperty, stateright_properties};
use crate::family::{Bound, Control, Family, Flaw, Rule, Scale};

mod abstraction;
mod action;
mod compiled;
mod election;
mod properties;
mod readable;
mod replication;
mod rules;
pub(crate) mod state;
mod step;
mod story;
mod symmetry;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use readable::ReadableState;
pub use rules::{Bounds, Rules};
use state::{Node, Nodes};
pub use state::{Outline, State, Voters};

/// The state machine. It is not generic, so it is compiled once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Machine {
    is_kraft: bool,
    pub(crate) bounds: Bounds,
    rules: Rules,
    start: State,
}

impl Machine {
    #[inline]
    fn all(&self) -> Nodes {
        (1 << self.bounds.nodes) - 1
    }
}

/// The declarations of one of the two models. The constants match those of [`Family`].
pub trait Protocol: Copy + Send + Sync + 'static {
    /// The name on the command line.
    const NAME: &'static str;
    /// One line for `--help`.
    const SUMMARY: &'static str;
    /// True for KRaft, false for Raft.
    const IS_KRAFT: bool;
    /// The bounds that apply to it.
    const BOUNDS: &'static [Bound<Bounds>];
    /// The rules that apply to it.
    const RULES: &'static [Rule<Rules>];
    /// Its flaws.
    const FLAWS: &'static [Flaw<Bounds, Rules>];
    /// Its controls.
    const CONTROLS: &'static [Control<Bounds, Rules>];

    /// The bounds of each scale.
    fn bounds_at(scale: Scale) -> Bounds;
}

/// The model of a protocol.
#[derive(Debug, Clone)]
pub struct Reconfig<P> {
    pub(crate) machine: Machine,
    protocol: PhantomData<P>,
}

impl<P: Protocol> Model for Reconfig<P> {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.machine.start]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.machine.enabled(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.machine.after(state, action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        stateright_properties(self)
    }

    crate::explorer_views!();
}

impl<P: Protocol> Spec for Reconfig<P> {
    fn action_kinds(&self) -> &'static [&'static str] {
        if self.machine.is_kraft { action::KRAFT_KINDS } else { action::RAFT_KINDS }
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        let bounds = &self.machine.bounds;
        if self.machine.is_kraft {
            crate::kraft_voters::properties::all(bounds)
        } else {
            crate::raft_members::properties::all(bounds)
        }
    }

    fn abstraction(&self) -> Option<Abstraction<Self>> {
        let Machine { bounds, rules, start, .. } = self.machine;
        let applies = rules == Rules::default() && start == Self::new(bounds, rules).machine.start;
        applies.then_some(|model, state| model.machine.abstract_state(state))
    }

    fn canonical(&self, state: &State) -> State {
        self.machine.representative(state)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        let orders = 0..crate::orders::orders(self.machine.bounds.nodes.into()).len();
        Some(crate::orders::orbit_size(state, orders.map(|order| symmetry::renamed(state, order))))
    }

    fn may_end(&self, state: &State) -> bool {
        // The epochs are used up, or a lost disk may have taken the majority.
        state.such(|node| node.epoch == self.machine.bounds.epochs) != 0 || state.new_disks != 0
    }
}

impl<P: Protocol> Family for Reconfig<P> {
    const NAME: &'static str = P::NAME;
    const SUMMARY: &'static str = P::SUMMARY;
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        let mut start = State { initial: Voters::new((1 << bounds.voters) - 1, 0, 0), ..State::zeroed() };
        start.nodes[..usize::from(bounds.nodes)].fill(Node::blank(start.initial));
        Self { machine: Machine { is_kraft: P::IS_KRAFT, bounds, rules, start }, protocol: PhantomData }
    }

    fn bounds(&self) -> Bounds {
        self.machine.bounds
    }

    fn starting_from(self, start: State) -> Self {
        Self { machine: Machine { start, ..self.machine }, ..self }
    }

    fn admit(bounds: &Bounds, _: &Rules) -> Result<(), String> {
        bounds.admit()
    }

    fn bound_table() -> &'static [Bound<Bounds>] {
        P::BOUNDS
    }

    fn bounds_at(scale: Scale) -> Bounds {
        P::bounds_at(scale)
    }

    fn rules() -> &'static [Rule<Rules>] {
        P::RULES
    }

    fn flaws() -> &'static [Flaw<Bounds, Rules>] {
        P::FLAWS
    }

    fn controls() -> &'static [Control<Bounds, Rules>] {
        P::CONTROLS
    }

    #[inline]
    fn outcomes(&self, state: &State, action: Action, _taken: &State) -> Vec<State> {
        crate::family::outcomes(
            self,
            state,
            action,
            matches!(action, Action::Restart(_) | Action::Fetch { .. } | Action::Replicate { .. }),
        )
    }

    fn readable(&self, state: &State) -> ReadableState {
        self.machine.to_readable(state)
    }

    fn state_from(&self, readable: &ReadableState) -> Result<State, String> {
        self.machine.state_of(readable)
    }
}
