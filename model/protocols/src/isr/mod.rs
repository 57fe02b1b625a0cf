//! Replication of one partition, with an always-consistent controller: leader and followers, in-sync
//! replicas, high watermark, truncation by leader epoch, clean and unclean election.
//!
//! # Roles
//! - **Producers** send records to any presumed leader. With `acks=all` a record is acknowledged once it is
//!   below the high watermark; the ghost variable `acknowledged` records that.
//! - **Followers pull.** A fetch carries the offset, the leader epoch, the last record's epoch and the broker
//!   epoch. The leader responds with the next record and its high watermark, or with a diverging epoch and
//!   its end offset, and the follower then truncates. Request and response are separate messages.
//! - **The leader** learns each follower's log end from its fetches, and advances its high watermark to the
//!   smallest log end in the *maximal* ISR (committed plus proposed). It asks the controller to shrink or
//!   expand the ISR (AlterPartition), and waits for the members of both until it gets a response.
//! - **The controller** is one register: leader, leader epoch, ISR, ELR, partition epoch, and each broker's
//!   epoch and fenced flag. It accepts an AlterPartition only for the newest partition epoch, with current,
//!   unfenced members; rejecting a member bumps that epoch. It may fence a broker at any time, since all it
//!   can see is a lost session. If that was the leader, it elects another in the same step. It may also move
//!   leadership at will (`elect`), which covers choosing the preferred or the most complete replica.
//! - **Metadata** reaches each broker in a separate step (`learn`), so a deposed leader can stay in its old
//!   epoch indefinitely: it appends, serves, and commits what its own ISR fetches.
//! - **Brokers** shut down cleanly, or crash and keep any prefix of their log. They return by registering,
//!   which requires that they were fenced, assigns a new broker epoch, and after a crash ends their
//!   eligibility.
//!
//! # A replica's states
//! | state | on | becomes |
//! |---|---|---|
//! | unattached | newest metadata: it leads | leader: epoch start = log end, followers unknown |
//! | unattached | newest metadata: another leads | follower |
//! | follower | response of its epoch | follower: appends, or truncates; high watermark = minimum of the leader's and its own log end |
//! | follower | newer epoch: it leads | leader |
//! | leader | fetch of its epoch | leader: follower noted, high watermark moved |
//! | leader | newer partition epoch | leader: committed ISR replaced, proposal dropped |
//! | leader | newer epoch: another leads | follower: what it knew of its followers is forgotten |
//! | any | shutdown, crash | down |
//! | down | restart, once fenced | unattached, under a new broker epoch |
//!
//! # Properties and their assumption
//! Clean elections lose nothing that was acknowledged or read, *provided* that at any time fewer than
//! `min.insync.replicas` replicas have crashed uncleanly and not yet rejoined the ISR. Acknowledged records
//! are in page caches, not on disks, so `min.insync.replicas` simultaneous lossy crashes lose data in any
//! correct Kafka. The model therefore does not enable such a crash (clean shutdowns are always enabled). The
//! properties are in `properties.rs`, and the clauses in `specs/isr.md`. Unclean elections violate most of them,
//! each with its own shortest counterexample (flaw B38a), but not `log-matching`: the replicas converge on
//! what is left.
//!
//! # Reductions of the state space
//! Each removes only behaviours that another behaviour represents:
//! - A message that its receiver would always reject is dropped at once. An awaited message is delayed rather
//!   than lost, since it would be resent with the same or newer content.
//! - Unanswered requests are retried, so a copy of an AlterPartition may arrive after its response. The copy
//!   stays in flight only while it could still be granted. A grant ends that, and under the correct rules so
//!   does a rejection.
//! - A fetch that would be rejected, or change nothing on either side, is not sent. Nor is a proposal that
//!   the compare-and-set would reject.
//! - A follower whose leader has stopped leading learns of the newer epoch at once. Learning later could only
//!   delay its first fetch, which may be delayed anyway. This is off if a rule allows acting across epochs. A
//!   replica that still has a (zombie) leader, or is about to lead, may learn at any time.
//! - A running broker that is fenced is unfenced in the same step, unless the bound `unfence` makes that a
//!   separate step. Registration and the first heartbeat are one step.
//! - Replicas are interchangeable ([`Spec::canonical`]).
//!
//! # Sources
//! KIP-101, 279, 320 (truncation by epoch, fencing), 392, 497 (AlterPartition), 595 (diverging fetch), 841,
//! 903 (broker epochs), 966 (eligible leader replicas); hachikuji/kafka-specification, whose StrongIsr is the
//! first property; Vanlightly/kafka-tlaplus, *replication correctness*. Each flaw names its own issues.
//!
//! # Not modelled
//! - The controller's own replication, and intermediate versions of the metadata: `learn` takes a broker
//!   straight to the newest. Having no leader does not use a leader epoch, and brokers are not told of it.
//! - Replica reassignment, topics that are deleted and recreated, more than one partition.
//! - Flushing: any crash may lose any suffix, even one that a real disk would keep. Every crash loses the
//!   high watermark checkpoint (it may be arbitrarily old).
//! - Retention and log start offsets, compaction, tiered storage, transactions and idempotent producers.
//! - More than one record per response; OffsetsForLeaderEpoch as a separate request; waiting for caught-up
//!   replicas outside the ISR; delayed fetches. Time: lag limits and sessions may expire at any moment.
//! - The last known ELR, and recovery when the ISR and ELR are empty (KIP-966, second part).
//! - Rejecting `acks=all` while the ISR is too small: the model allows every append.

mod abstraction;
mod action;
mod flaws;
mod properties;
mod readable;
mod rules;
pub mod state;
mod step;
mod story;
mod symmetry;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use readable::{Readable, ReadableController, ReadableHistory, ReadableMessage, ReadableReplica};
pub use rules::*;
pub use state::{Controller, Follower, Ghost, Message, Node, State};

use stateright::{Model, Property};

use crate::check::{Abstraction, Spec, SpecProperty, Walk, stateright_properties};
use crate::family::tables::forward_to_modules;
use crate::family::{Family, Granularity};

/// The model: replication of one partition.
#[derive(Debug, Clone, Copy)]
pub struct Isr {
    bounds: Bounds,
    rules: Rules,
    start: Option<State>,
    /// Disables the reductions on loss and learning: any fetch or response may be lost, and any broker may
    /// learn late.
    literal: bool,
}

impl Isr {
    /// The same model without the reductions on loss and learning, as a baseline for checking those
    /// reductions and any refinement.
    #[must_use]
    pub fn literally(self) -> Self {
        Self { literal: true, ..self }
    }

    /// The initial state: n1 leads epoch 1, all replicas know that and are in the ISR, and all logs are
    /// empty.
    fn first_state(&self) -> State {
        let mut state: State = bytemuck::Zeroable::zeroed();
        let all = (1 << self.bounds.nodes) - 1;
        for node in &mut state.nodes[..self.bounds.nodes as usize] {
            node.epoch = 1;
            node.status = state::UP;
        }
        let leader = &mut state.nodes[0];
        leader.status |= state::LEADS;
        leader.isr_pending = all;
        let controller = &mut state.controller;
        controller.epoch = 1;
        controller.isr = all;
        for epoch in &mut controller.broker_epochs[..self.bounds.nodes as usize] {
            *epoch = 1;
        }
        state
    }
}

impl Model for Isr {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start.unwrap_or_else(|| self.first_state())]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.enabled(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let after = self.step(state, action);
        (after != *state).then_some(after)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        stateright_properties(self)
    }

    crate::explorer_views!();
}

impl Spec for Isr {
    fn action_kinds(&self) -> &'static [&'static str] {
        action::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::all()
    }

    fn abstraction(&self) -> Option<Abstraction<Self>> {
        let applies = self.rules == Rules::default()
            && self.start.is_none()
            && self.bounds.stabilise == 0
            && self.bounds.atomic_fetch == 0
            && !self.literal
            && 2 * self.bounds.min_isr > self.bounds.nodes;
        applies.then_some(Self::abstract_state)
    }

    fn canonical(&self, state: &State) -> State {
        symmetry::canonical(state, self.bounds.nodes)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        Some(crate::orders::orbit_size(state, symmetry::orbit(state, self.bounds.nodes.into())))
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }

    /// A state may be terminal if a lost leader cannot be replaced because the bound on leader epochs or on
    /// controller changes is used up, or if all work is done and faults have stopped.
    fn may_end(&self, state: &State) -> bool {
        if self.bounds.stabilise == 1 {
            return true;
        }
        state.controller.epoch == self.bounds.epochs
            || state.controller.partition_epoch == self.bounds.changes
    }
}

impl Family for Isr {
    const NAME: &'static str = "isr";
    const SUMMARY: &'static str = "partition replication: in-sync replicas, high watermark, truncation by epoch, clean and unclean election";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = Readable;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        Self { bounds, rules, start: None, literal: false }
    }

    fn starting_from(self, state: State) -> Self {
        Self { start: Some(state), ..self }
    }

    fn admit(bounds: &Bounds, _rules: &Rules) -> Result<(), String> {
        rules::admit(bounds)
    }

    fn grains() -> &'static [Granularity<Bounds>] {
        rules::GRANULARITIES
    }

    #[inline]
    fn outcomes(&self, state: &State, action: Action, taken: &State) -> Vec<State> {
        // A lower min.insync.replicas also leaves the ELR smaller, which is seldom what does the harm.
        let lower = Self { rules: Rules { min_isr: MinIsr::One, ..self.rules }, ..*self };
        if matches!(action, Action::Fence { .. } | Action::HandleAlter { .. })
            && taken.controller.isr.count_ones() < state.controller.isr.count_ones()
            && crate::family::outcomes(&lower, state, action, false).contains(taken)
        {
            return [crate::family::outcomes(self, state, action, false), vec![*taken]].concat();
        }
        let always_allowed = match action {
            Action::HandleFetch { slot } | Action::HandleResponse { slot } | Action::HandleAlter { slot }
                if self.is_futile(state, &state.messages[usize::from(slot)]) =>
            {
                return Vec::new();
            }
            Action::Expand { leader, follower } => {
                let node = &state.nodes[usize::from(leader)];
                Follower::unpack(node.followers[usize::from(follower)])
                    .is_some_and(|known| self.has_caught_up(node, known))
            }
            _ => matches!(
                action,
                Action::Fetch { .. } | Action::Shrink { .. } | Action::Learn { .. } | Action::Lose { .. }
            ),
        };
        [*self, self.literally()]
            .iter()
            .flat_map(|model| crate::family::outcomes(model, state, action, always_allowed))
            .collect()
    }

    #[inline]
    fn reordered(&self, walk: &Walk<Self>) -> Option<Walk<Self>> {
        story::write_first(self, walk)
    }

    forward_to_modules!();
}
