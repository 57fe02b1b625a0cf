//! Kafka's controller in the ZooKeeper era: one broker, elected through an ephemeral node, that elects the
//! leaders of all partitions.
//!
//! # The protocol
//!
//! The tree holds `/controller` (ephemeral, at most one), `/controller_epoch` (a counter, conditional on its
//! version), `/brokers/ids/N` (ephemeral, one for each live broker) and the state of every partition: leader,
//! leader epoch, ISR, each with the version of its node.
//!
//! Every broker registers, and then tries to create `/controller`. The first one wins. In the same
//! transaction it increments `/controller_epoch`, and uses the new value as its epoch. The others watch
//! `/controller` and try again when it is deleted. The winner **restores** its state: it reads and watches
//! the live brokers, reads all partitions, and sends every broker what it found. When a broker's node
//! disappears, the controller elects a new leader for each partition that the broker led, from the live
//! members of the ISR. It writes one conditional transaction per partition, and sends the brokers the result.
//!
//! A controller whose session expires is **deposed**, and may not know it. Its client gets a new session,
//! through which its requests reach the tree again, before the controller's logic learns of the expiry. Two
//! fences stop this zombie. The tree rejects its transactions, because they are conditional on the version of
//! `/controller_epoch`. Brokers that have heard from its successor reject its requests.
//!
//! # Phases
//!
//! | phase of a broker | what it does next | and then is |
//! |---|---|---|
//! | `standby` (and registered) | tries to create `/controller` | `won`, or `beaten`; disconnected if the response is lost |
//! | `beaten` | checks that `/controller` exists, and watches it | `watching`, or `standby` if it has been deleted |
//! | `watching` | nothing; the service sends the event when `/controller` is deleted | `woken` |
//! | `woken` | gets the event | `standby` |
//! | `won` | reads brokers and partitions from the tree | `active` |
//! | `active` | elects, sends, rereads the brokers when they change | `standby` if its epoch is rejected, or it learns of a new session |
//!
//! Apart from the race, every broker handles requests, and remembers the largest controller epoch and each
//! partition's latest leader epoch. A leader may drop a replica from its ISR with its own conditional write,
//! so the controller's view of a partition can be stale ([`Action::Shrink`]).
//!
//! Links, sessions and ephemeral nodes come from [`coordination`](crate::coordination). A watch event is a
//! message: the phase `woken` for `/controller`, and the flag [`BROKERS_CHANGED`] for `/brokers/ids`.
//! Requests to brokers are held in slots and arrive in any order; they are lost if the receiver crashes. A
//! restarted broker is recognised by its node's creation id (its broker epoch), not by its id. The result of
//! comparing creation ids is stored as one bit per controller and broker.
//!
//! # Properties
//!
//! Safety:
//! - `controller-fence`: a deposed controller changes nothing.
//! - `controller-epoch-unique`: each epoch belongs to one controller.
//! - `controller-belief`: if two brokers believe that they are the controller, one has lost its session.
//! - `partition-leader-unique`, `leader-from-isr`: each partition has one leader per leader epoch, elected
//!   from the ISR.
//! - `leader-epoch-monotone`: leader epochs never decrease.
//! - `ephemeral-session`: ephemeral nodes have live sessions.
//! - `registration`: a broker that believes it is registered really is.
//!
//! Liveness: once faults stop, some broker is the controller, and every partition whose ISR has a live member
//! has a leader.
//!
//! `controller-fence` applies to each place separately: to the tree once the successor has won, and to a
//! broker once its current incarnation has accepted a request from the successor. As in Kafka, a broker that
//! has not heard from the successor still obeys the predecessor.
//!
//! # Sources
//!
//! Kafka's controller as of 2.x and its issues KAFKA-532, 1029, 1096, 1387, 1451, 2437, 6082, 6584, 7165, 7235;
//! KIP-380 (broker epoch); KIP-497 for what later replaced the ISR write of leaders. The clauses are
//! `specs/zk-controller.md`.
//!
//! # What is not modelled
//!
//! - Logs. The ISR is given and only shrinks, and any member may be elected (see [`isr`](crate::isr)).
//! - A new controller reads the tree in one step. It learns of later broker changes through the watch that it
//!   sets before reading, and of later partition changes when its conditional write is rejected.
//! - UpdateMetadata, StopReplica, controlled shutdown, reassignment, topic deletion, unclean election.
//! - Requests are lost only when their receiver crashes, and are never duplicated: a controller retries until
//!   the broker's node disappears, and a duplicate has a leader epoch that the broker already knows.
//! - Rejected requests get no response. A zombie learns that it is deposed from the tree or its session.
//! - An outage of the whole service, which here would be many separate expiries.
//! - The broker epoch in requests (the second half of KIP-380): a request to a broker's former incarnation is
//!   lost with it.

mod abstraction;
mod action;
mod flaws;
mod properties;
mod readable;
mod rules;
mod state;
mod step;
mod story;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use readable::{
    ReadableBroker, ReadableControllerState, ReadableNode, ReadablePartition, ReadableRequest, ReadableState,
};
pub use rules::{
    Bounce, Bounds, ElectableBrokers, EpochSource, Expiry, LeaderEpoch, NodeOwner, OnNewSession,
    PartitionWrite, Reelection, RequestFence, Rules, TreeFence, Win,
};
pub use state::{
    BROKERS_CHANGED, Broker, Partition, PartitionState, Phase, REGISTERED, Request, RequestState, State,
    UNAWARE,
};

use stateright::{Model, Property};

use crate::check::{self, Abstraction, Spec, SpecProperty};
use crate::family::Family;
use crate::family::tables::forward_to_modules;

/// The maximum number of brokers in a state.
pub const BROKERS_MAX: usize = 3;
/// The maximum number of partitions in a state.
pub const PARTITIONS_MAX: usize = 2;
/// The maximum number of requests in flight.
pub const REQUESTS_MAX: usize = 3;
/// The maximum number of controller epochs.
pub const EPOCHS_MAX: u8 = 7;
/// The maximum number of leader epochs.
pub const LEADER_EPOCHS_MAX: u8 = 7;
/// The maximum version of a partition's znode.
const VERSIONS_MAX: u8 = 15;

/// The model: brokers, one of them the controller, and a coordination service.
#[derive(Debug, Clone, Copy)]
pub struct ZkController {
    bounds: Bounds,
    rules: Rules,
    start: State,
}

impl Model for ZkController {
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

impl Spec for ZkController {
    fn action_kinds(&self) -> &'static [&'static str] {
        action::KINDS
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
        state.canonical(self.bounds.brokers)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        Some(crate::orders::orbit_size(state, state.renamings(self.bounds.brokers)))
    }

    /// Once no faults are left, the system may stop under a controller that has done all that the leader
    /// epoch bound allows, or without one if all wins are used up or no broker is alive.
    fn may_end(&self, state: &State) -> bool {
        self.governed(state) || state.wins >= self.bounds.epochs || !self.alive(state)
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }
}

impl Family for ZkController {
    const NAME: &'static str = "zk-controller";
    const SUMMARY: &'static str = "Kafka's controller on ZooKeeper: the race for /controller, its epoch, and the leaders that it elects";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        Self { bounds, rules, start: State::initial(bounds.brokers, bounds.partitions) }
    }

    fn starting_from(self, state: State) -> Self {
        Self { start: state, ..self }
    }

    fn admit(bounds: &Bounds, _rules: &Rules) -> Result<(), String> {
        if bounds.stabilises() && bounds.epochs < 2 {
            return Err(format!(
                "--epochs {} leaves none to use before faults stop: with --stabilise 1 one is reserved; \
                 the nearest choice is --epochs 2",
                bounds.epochs
            ));
        }
        if bounds.stabilises() && bounds.leader_epochs < 5 {
            return Err(format!(
                "--leader-epochs {} leaves none to use before faults stop: with --stabilise 1 four are \
                 reserved; the nearest choice is --leader-epochs 5",
                bounds.leader_epochs
            ));
        }
        Ok(())
    }

    forward_to_modules!();
}

// The former names.
#[doc(hidden)]
pub use {ElectableBrokers as Electorate, ReadableControllerState as ReadableOffice};
