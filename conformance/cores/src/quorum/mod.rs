//! Model-checks the quorum cores. Several cores, their disks and the network between them form one model.
//!
//! This runs the production core. The lab's host applies its effects, holds its log and election
//! state, and may lose unflushed data. The search decides when messages arrive, timers fire, flushes complete
//! and voters stop. Every step must refine the [`kraft`](highwater_model::kraft) model by mapping to one
//! model step, a short fixed sequence of them, or none (`map.rs`). The model's own properties are checked
//! directly on the cores, so their safety does not depend on that mapping.
//!
//! # State representation
//! - Messages, and cores with their disks, are interned by content hash, and a state is a handful of these
//!   hashes. The effect of each event on a core is computed once and memoized, so the cores run on the order
//!   of ten thousand times while millions of states are visited.
//! - Time is frozen and the search fires the timers
//!   ([`Config::timeless`](highwater_core::quorum::Config::timeless)), so states contain no deadlines or RNG
//!   state.
//! - States that differ only in voter ids are merged, as long as nothing prefers the smaller id
//!   (`symmetry.rs`).
//!
//! # Possible events
//! - **Messages.** A few fetches and responses can be in flight at once. They arrive in any order, late or
//!   never, and a bounded number arrive twice. Vote requests, announcements and resignations are persistent:
//!   once sent, they may arrive at any time and any number of times.
//! - **Disk.** A flush is a separate event. A crash keeps any number of records beyond the flush point.
//! - **Timers** of every kind fire. Those that make a leader resign count against the bound on resignations.
//! - **Fetch responses** carry one record each.
//!
//! # Reductions
//! [`Bounds::thrift`] skips behaviours that are covered by others. As with the model's own reductions, this
//! rests on argument and is tested only at bounds small enough to search without it.
//! - Responses that add nothing to the persistent requests (they only name the leader, deny a vote or
//!   acknowledge an announcement) are lost. Those that report a later epoch arrive immediately.
//! - A follower holds its fetch until its arrival would change something, and reissues it as soon as the
//!   request or response is gone. A leader never holds a fetch. It responds immediately, and a response that
//!   changes nothing is lost.
//! - A leader immediately repeats its announcement to voters that were silent, which only adds requests that
//!   are persistent anyway.
//! - A flush that would change only the flush point never completes, since a crash may keep what it wrote.
//!   Once no more data can be lost, flushes complete immediately.
//! - A restart that loses only the high watermark is omitted, because it is equivalent to learning the high
//!   watermark late.
//! - Anything that can no longer have an effect is dropped, following the model's own rules.
//!
//! # Figures
//! The default bounds (3 voters, 3 epochs, 2 records, 2 messages in flight, one restart with or without loss)
//! give 28,977,380 orbits from 131,484,725 generated states, at depth 75. At those bounds the model has
//! 11,593,630 states in about 2 million orbits. The search takes about 115 CPU seconds, and took 236 s on two
//! cores shared with seven other jobs.
//!
//! # Findings
//! - Every step of the correct core exists in the model, within the bounds that `.ci/run` searches
//!   exhaustively.
//! - Each model flaw that the core also has breaks refinement and violates a property of the model. It takes
//!   as many steps as in the model, except for A15 (17 instead of 20) and A20 (10 instead of 9).
//! - A voter that discovers its leader from a response with records (while searching, or returning from a
//!   pre-vote) requests the same records again before appending them. The extra fetch is harmless.
//! - A campaign that is waiting for a flush keeps waiting when the voter learns of a later epoch, and then
//!   starts immediately in that epoch.
//!
//! # Not modelled
//! Snapshots, observers (other than a voter that lost its disk), voter set changes, responses with multiple
//! records, time (and hence that a leader resigns only when fetches stop), torn writes, and liveness.

mod bounds;
mod map;
mod message;
mod properties;
mod state;
mod step;
mod story;
mod symmetry;
#[cfg(test)]
mod tests;
mod voter;

pub use state::State;
pub use step::Action;
pub use voter::Event;

use highwater_core::quorum::{RoleName, Rules};
use highwater_model::check::{Spec, SpecProperty, stateright_properties};
use highwater_model::kraft::Kraft;
use highwater_model::kraft::state::Node;
use stateright::{Model, Property};

use crate::intern::{Interner, Memo, equal_by};
use crate::properties::Held;
use message::Message;
use step::Reaction;
use symmetry::Origin;
use voter::{Group, Voter};

pub use bounds::Bounds;

/// Several quorum cores, their disks and the network between them.
pub struct QuorumCores {
    bounds: Bounds,
    group: Group,
    kraft: Kraft,
    model_properties: Vec<Held<Kraft>>,
    voters: Interner<InternedVoter>,
    messages: Interner<Message>,
    sets: Interner<Vec<u64>>,
    /// Memoized reactions with deferred flushes, and with immediate flushes.
    reactions: [Memo<Box<Reaction>>; 2],
    renamed_voters: Memo<u64>,
    renamed_messages: Memo<u64>,
    renamed_sets: Memo<u64>,
}

/// A voter, with derived data and how it was first reached.
#[derive(Debug)]
struct InternedVoter {
    voter: Voter,
    /// The corresponding model node.
    picture: Node,
    /// The model node with voter ids left out.
    signature: u64,
    origin: Origin,
}

equal_by!(InternedVoter, voter);

impl QuorumCores {
    /// Creates cores with these rules. `bounds` must pass
    /// [`NamedBounds::admit`](super::bounds::NamedBounds::admit).
    pub fn new(bounds: Bounds, rules: Rules) -> Self {
        let kraft = map::kraft(bounds.voters);
        Self {
            bounds,
            group: Group {
                voters: bounds.voters,
                pre_vote: bounds.pre_vote > 0,
                is_reduced: bounds.is_reduced(),
                flushes_at_once: false,
                rules,
            },
            model_properties: properties::of_model(&kraft),
            kraft,
            voters: Interner::new(),
            messages: Interner::new(),
            sets: Interner::new(),
            reactions: [Memo::new(), Memo::new()],
            renamed_voters: Memo::new(),
            renamed_messages: Memo::new(),
            renamed_sets: Memo::new(),
        }
    }

    /// Returns the number of distinct voters, messages and core reactions seen so far.
    pub fn met(&self) -> (usize, usize, usize) {
        (self.voters.len(), self.messages.len(), self.reactions.iter().map(Memo::len).sum())
    }

    /// The voters.
    fn all<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Voter> {
        (0..self.bounds.voters).map(|voter| self.voter(state, voter))
    }

    /// The voters that are leaders.
    fn leaders<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Voter> {
        self.all(state).filter(|voter| voter.core().role() == RoleName::Leader)
    }

    fn keep(&self, voter: Voter, origin: Origin) -> u64 {
        let picture = map::picture(&voter, self.bounds.voters);
        let signature = symmetry::signature(&picture, voter.index);
        self.voters.name(InternedVoter { voter, picture, signature, origin })
    }
}

impl Model for QuorumCores {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state: State = bytemuck::Zeroable::zeroed();
        state.lasting = self.sets.name(Vec::new());
        for index in 0..self.bounds.voters {
            let (voter, outputs) = self.group.first(index);
            assert!(outputs.is_empty(), "a voter says nothing as it first starts");
            state.voters[usize::from(index)] = self.keep(voter, Origin::Started);
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.enabled(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.step(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        stateright_properties(self)
    }
}

impl Spec for QuorumCores {
    fn action_kinds(&self) -> &'static [&'static str] {
        step::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::properties(&self.model_properties, &self.bounds)
    }

    fn canonical(&self, state: &State) -> State {
        self.representative(state)
    }

    fn may_end(&self, state: &State) -> bool {
        // The protocol holds elections forever, but here they stop at the last epoch.
        (0..self.bounds.voters)
            .any(|voter| self.voter(state, voter).core().epoch() >= i32::from(self.bounds.epochs))
    }
}
