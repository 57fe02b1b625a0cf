//! Model-checks the partition cores. The replicas of one partition, their logs, their controller and the
//! network form one model.
//!
//! This runs the production partition core and controller. The lab's host applies a partition
//! core's effects and holds its log. The search decides when messages arrive, metadata is learned, sessions
//! expire and brokers stop. Every step must refine the [`isr`](highwater_model::isr) model by mapping to one
//! model step, a short fixed sequence of them, or none (`map.rs`). The model's own properties are checked on
//! the mapped state, whether or not the steps refine it.
//!
//! # The controller
//! The real controller runs one decision at a time (`controller.rs`). Its full state would never repeat,
//! because broker epochs are log offsets and sessions expire by time. Between decisions, only the part of its
//! image that covers this partition and its brokers is kept, with broker epochs numbered from 1. For each
//! decision a controller is opened on that image, elected and given one input (a session expiry, a
//! registration, a heartbeat, AlterPartition or ElectLeaders), and its records are committed immediately.
//! This checks its decisions. It does **not** check the rest of the controller: uncommitted records, rollback
//! on loss of leadership, deferred responses, timed sessions, multiple partitions, controlled shutdown or
//! `unclean.leader.election.enable`.
//!
//! The election of the last known leader (`isr/elect/4`) is on, as in the broker. The property `elections-are-clean`
//! shows that it never happens while fewer than `min.insync.replicas` replicas have crashed. `tests.rs` allows one more
//! crash: an acknowledged record is then lost with that election, and not without it.
//!
//! # State representation
//! - Replicas, messages and controller decisions are interned by content hash, and a state is a handful of
//!   these hashes. The effect of each input on a replica or the controller is computed once and memoized.
//! - Time is frozen. `now` is 0, waiting for a replica that is about to join is disabled, and the search
//!   triggers lag and retries.
//! - There is no symmetry reduction. Replicas are not interchangeable, because the controller prefers those
//!   listed first.
//!
//! # Possible events
//! - **Messages.** A few fetch requests and responses can be in flight at once, and arrive in any order, late
//!   or never. A follower has one outstanding fetch per leader epoch and incarnation, so a late message
//!   belongs to an older one. AlterPartition requests and responses are also in flight. A bounded number of
//!   them are lost, and the leader is notified. A duplicate of an AlterPartition that was rejected because of
//!   a member may arrive late, unless it would be rejected forever. Each fetch response carries one record.
//! - **Metadata.** A broker learns the latest metadata at any time. A leader also learns from AlterPartition
//!   responses, which may be stale.
//! - **Brokers** shut down cleanly, or crash and keep any prefix of their log (fewer than
//!   `min.insync.replicas` of them at a time). Once fenced, they come back by registering. The controller may
//!   fence any broker at any time, and receives requests to elect the preferred replica. A write with
//!   `acks=all` that is rejected because the ISR is too small is followed by one with `acks=1`.
//! - **Flushes** complete immediately, since nothing depends on them.
//!
//! # Reductions
//! [`Bounds::thrift`] skips behaviours that are covered by others. As with the model's own reductions, this
//! rests on argument and is tested only at bounds small enough to search without it.
//! - A fetch is sent only if the request or its response would change something right now.
//! - A proposal that the controller rejects because the partition has changed is dropped. Its leader waits
//!   for metadata either way.
//! - Followers are not sent the ISR, which they do not read, and learn of each leader epoch only once.
//! - A leader gets broker updates along with partition updates, and otherwise only if a broker has become
//!   able to join. Learning late that a broker must not join is equivalent to never learning it.
//! - A follower whose leader has stepped down learns the new leader immediately, as in the model.
//! - A broker that is fenced while running heartbeats in the same step (`unfence=0`).
//!
//! Even without `thrift`, messages that can no longer have any effect are dropped, following the model's
//! rules.
//!
//! # Coverage
//! [`Bounds::DEFAULT`] gives 7,354,167 states at depth 45. With a third leader epoch, a lost proposal and no
//! crashes (`epochs=3 crashes=0 losses=1`) there are 2,363,886 at depth 41. All properties hold in both.
//! Smaller bounds are in `tests.rs`.
//!
//! # Findings
//! - Every step of the correct cores exists in the model, apart from the exceptions listed in `map.rs`.
//! - Flaws in the partition core and in the controller's decisions break refinement, and violate the same
//!   properties as in the model (`tests.rs`). Some need a longer trace here, because the controller picks the
//!   first eligible replica while the model picks any.
//!
//! # Not modelled
//! Other unclean elections, metadata versions between a broker's current one and the latest,
//! reassignment, retention and log start offsets, waiting fetches, consumer fetches (the high watermark
//! stands for what they may read), responses with multiple records, and liveness.

mod bounds;
mod controller;
mod map;
mod message;
mod properties;
mod replica;
mod state;
mod step;
mod story;
#[cfg(test)]
mod tests;

pub use bounds::Bounds;
pub use replica::Event;
pub use state::State;
pub use step::Action;

use highwater_core::controller::Rules as ControllerRules;
use highwater_core::partition::Rules;
use highwater_model::check::{Spec, SpecProperty, stateright_properties};
use highwater_model::isr::Isr;
use stateright::{Model, Property};

use crate::intern::{Interner, Memo};
use crate::properties::Held;
use controller::{ControllerConfig, Register};
use message::Message;
use replica::{Group, Replica};
use step::{Decision, Reaction};

/// Several partition cores, their logs, their controller and the network between them.
pub struct PartitionCores {
    bounds: Bounds,
    group: Group,
    controller_config: ControllerConfig,
    /// How many replicas may have crashed uncleanly and not rejoined the ISR. The model assumes fewer than
    /// `min.insync.replicas`.
    unclean_max: u8,
    isr: Isr,
    model_properties: Vec<Held<Isr>>,
    replicas: Interner<Replica>,
    registers: Interner<Register>,
    messages: Interner<Message>,
    reactions: Memo<Reaction>,
    decisions: Memo<Decision>,
    /// Whether leaders reject fetches from another epoch, and whether followers ignore responses from another
    /// epoch.
    fences: (bool, bool),
    /// Whether a follower immediately learns the new leader when its own steps down.
    follows_at_once: bool,
}

impl PartitionCores {
    /// Creates cores with these rules. `bounds` must pass
    /// [`NamedBounds::admit`](super::bounds::NamedBounds::admit).
    pub fn new(bounds: Bounds, rules: Rules, controller_rules: ControllerRules) -> Self {
        let isr = map::isr(&bounds);
        Self {
            bounds,
            group: Group { min_isr: bounds.min_isr, is_reduced: bounds.is_reduced(), rules },
            follows_at_once: bounds.is_reduced() && rules == Rules::default(),
            controller_config: ControllerConfig {
                replicas: bounds.replicas,
                min_isr: bounds.min_isr,
                last_known_leader: true,
                rules: controller_rules,
            },
            unclean_max: bounds.min_isr - 1,
            model_properties: properties::of_model(&isr),
            isr,
            replicas: Interner::new(),
            registers: Interner::new(),
            messages: Interner::new(),
            reactions: Memo::new(),
            decisions: Memo::new(),
            fences: fences(&rules),
        }
    }

    /// Returns the number of distinct replicas, messages, core steps, controller states and decisions seen so
    /// far.
    pub fn met(&self) -> [usize; 5] {
        [
            self.replicas.len(),
            self.messages.len(),
            self.reactions.len(),
            self.registers.len(),
            self.decisions.len(),
        ]
    }

    /// The replicas.
    fn all<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Replica> {
        (0..self.bounds.replicas).map(|replica| self.replica(state, replica))
    }
}

#[cfg(feature = "flaws")]
fn fences(rules: &Rules) -> (bool, bool) {
    use highwater_core::partition::Fence;
    (rules.fetch_fence == Fence::Checked, rules.response_fence == Fence::Checked)
}

#[cfg(not(feature = "flaws"))]
fn fences(_: &Rules) -> (bool, bool) {
    (true, true)
}

impl Model for PartitionCores {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state: State = bytemuck::Zeroable::zeroed();
        let register = self.controller_config.first();
        for index in 0..self.bounds.replicas {
            state.replicas[usize::from(index)] = self.replicas.name(self.group.first(index, &register));
        }
        state.controller = self.registers.name(register);
        state.leaders[0] = 1;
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

impl Spec for PartitionCores {
    fn action_kinds(&self) -> &'static [&'static str] {
        step::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::properties(&self.model_properties, &self.bounds)
    }

    fn may_end(&self, state: &State) -> bool {
        // A run may end when the leader is gone and the bounds do not allow replacing it.
        let partition = &self.register(state).partition;
        partition.partition_epoch >= i32::from(self.bounds.changes)
            || state.epoch(partition.leader_epoch) >= self.bounds.epochs
    }
}
