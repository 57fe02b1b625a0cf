//! Model-checks the Zab cores. Several cores, their disks and the links between them form one model.
//!
//! This runs the production core. The lab's host applies its effects, holds its log, snapshot
//! and epochs, and may lose unflushed data. The search decides when packets arrive, links break, leaders time
//! out, flushes complete and servers crash, and who takes part in an election. The properties of the
//! [`zab`](highwater_model::zab) model are checked on the cores.
//!
//! # Possible events
//! - **Elections.** Any set of looking servers can hold an election in one step, and a single looking server
//!   may learn of an existing leader (`election.rs`). The core decides who is elected and whom the others
//!   follow.
//! - **Links.** Packets arrive one at a time, in order. A link may break at any time, dropping the packets in
//!   flight. Both ends notice immediately, for the reason given in the model.
//! - **Disk.** A flush is a separate event. A crash keeps any number of transactions beyond the flush point.
//!   Once no more data can be lost, flushes complete immediately.
//! - **Snapshots.** A bounded number of times, a leader's log does not go back far enough for a learner.
//!
//! # State representation
//! As with the [quorum](super::quorum) cores, servers are interned by content hash and the effect of each
//! event is computed once. Time is frozen, and every election is in round 1. A packet that changes nothing
//! arrives immediately.
//!
//! # Why there is no refinement check
//! The quorum and partition cores are checked against their models step by step, but these only against the
//! model's properties. The model and the core run the same protocol in a different order. The model logs a
//! learner's missing transactions in one step at NEWLEADER, as ZooKeeper does, while the core logs them as
//! they arrive. The core's leader sends uncommitted transactions before NEWLEADER, and the model's after it.
//! A mapping loose enough to cover both would show little beyond the properties.
//!
//! # Not modelled
//! Observers, one end noticing a broken link later than the other, votes lost partway through an election
//! (the model's `full-election` granularity and simulated ensembles cover that), and time and hence liveness.

mod bounds;
mod election;
mod properties;
mod server;
mod state;
mod step;
mod story;
#[cfg(test)]
mod tests;

pub use bounds::Bounds;
pub use server::Event;
pub use state::State;
pub use step::Action;

use highwater_core::zab::{Notification, Rules};
use highwater_model::check::{Spec, SpecProperty, stateright_properties};
use highwater_model::zab::Zab;
use highwater_model::zab::state::Server as Picture;
use stateright::{Model, Property};

use crate::intern::{Interner, Memo, equal_by};
use crate::numbering::small;
use crate::properties::{Held, of_model};
use server::{Ensemble, Message, Server, index_of};
use step::Reaction;

/// Several Zab cores, their disks and the links between them.
pub struct ZabCores {
    bounds: Bounds,
    ensemble: Ensemble,
    zab: Zab,
    model_properties: Vec<Held<Zab>>,
    servers: Interner<InternedServer>,
    messages: Interner<Message>,
    lines: Interner<Line>,
    /// Sets of servers that hold an election.
    sets: Interner<Vec<u64>>,
    /// The notifications that a looking server gets from servers with a leader.
    answers: Interner<Vec<(u8, Notification)>>,
    /// Memoized reactions with deferred and with immediate flushes, then the same two for leaders that must
    /// send a snapshot.
    reactions: [Memo<Box<Reaction>>; 4],
    elections: [Memo<Vec<(u8, Reaction)>>; 2],
}

/// A server with its derived data.
#[derive(Debug)]
struct InternedServer {
    server: Server,
    /// The corresponding server in the model.
    picture: Picture,
    /// Its notification to looking servers, if it has a leader.
    answer: Option<Notification>,
}

equal_by!(InternedServer, server);

/// A learner's link and the packets in flight on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Line {
    /// The server at the other end.
    to: u8,
    up: Vec<u64>,
    down: Vec<u64>,
}

impl ZabCores {
    /// Creates cores with these rules. `bounds` must pass
    /// [`NamedBounds::admit`](super::bounds::NamedBounds::admit).
    pub fn new(bounds: Bounds, rules: Rules) -> Self {
        let zab = properties::model(&bounds);
        let Bounds { servers, counter, .. } = bounds;
        Self {
            bounds,
            ensemble: Ensemble { servers, counter, rules, flushes_at_once: false, sends_snapshot: false },
            model_properties: of_model(&zab, u16::BITS as usize),
            zab,
            servers: Interner::new(),
            messages: Interner::new(),
            lines: Interner::new(),
            sets: Interner::new(),
            answers: Interner::new(),
            reactions: std::array::from_fn(|_| Memo::new()),
            elections: [Memo::new(), Memo::new()],
        }
    }

    /// Returns the number of distinct servers, packets and core reactions seen so far.
    pub fn met(&self) -> (usize, usize, usize) {
        (self.servers.len(), self.messages.len(), self.reactions.iter().map(Memo::len).sum())
    }

    /// The servers.
    fn all<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Server> {
        (0..self.bounds.servers).map(|server| self.server(state, server))
    }

    fn keep(&self, server: Server) -> u64 {
        let picture = Picture {
            log: server.log(),
            disk: server.log().prefix(server.flushed()),
            phase: step::phase_of(&server),
            leader: server.core().leader().map_or(0, |leader| index_of(leader) + 1),
            accepted: small(server.host.epochs.accepted),
            current: small(server.host.epochs.current),
            epoch: server.proposed,
            delivered: server.delivered(),
            ..bytemuck::Zeroable::zeroed()
        };
        let answer = election::answer(&self.ensemble, &server);
        self.servers.name(InternedServer { server, picture, answer })
    }

    /// Maps a state to a model state, filling in only what the properties read.
    fn picture(&self, state: &State) -> highwater_model::zab::State {
        let mut picture: highwater_model::zab::State = bytemuck::Zeroable::zeroed();
        for (server, name) in picture.servers.iter_mut().zip(state.servers).take(self.bounds.servers.into()) {
            *server = self.servers.value(name).picture;
        }
        picture.delivered = state.delivered;
        picture.delivered_in = state.delivered_in;
        picture.established = state.established;
        picture.acknowledged = state.acknowledged;
        picture.stain = state.stain;
        picture
    }
}

impl Model for ZabCores {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state: State = bytemuck::Zeroable::zeroed();
        for index in 0..self.bounds.servers {
            state.servers[usize::from(index)] = self.keep(self.ensemble.first(index));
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

impl Spec for ZabCores {
    fn action_kinds(&self) -> &'static [&'static str] {
        step::KINDS
    }

    fn kind_of(&self, action: &Action) -> usize {
        action.kind()
    }

    fn claims(&self) -> Vec<SpecProperty<Self>> {
        properties::properties(&self.model_properties, &self.bounds)
    }

    /// Servers are not symmetric, because the higher id wins a tied election.
    fn canonical(&self, state: &State) -> State {
        *state
    }

    fn may_end(&self, state: &State) -> bool {
        // The protocol holds elections forever, but here they stop at the last epoch.
        self.all(state).any(|server| server.host.epochs.accepted >= self.bounds.epochs.into())
    }
}
