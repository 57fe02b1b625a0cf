//! KRaft: the pull-based Raft of Kafka's controllers.
//!
//! Raft's leader pushes log entries; KRaft's followers **fetch** them, as every Kafka replica does (KIP-595).
//! The other differences follow from that. A follower reports where its log ends (offset and last fetched
//! epoch). The leader responds with records, or with the point where the logs diverge, and the follower then
//! truncates. A follower's next fetch acknowledges the previous response. A leader announces itself with
//! BeginQuorumEpoch instead of heartbeats, and sends EndQuorumEpoch when it resigns. Followers campaign if
//! they get no response within the fetch timeout.
//!
//! # Roles
//! | role | on | does |
//! |---|---|---|
//! | unattached | vote request | votes, once per epoch and durably, for a log at least as up to date as its own |
//! | unattached, candidate | BeginQuorumEpoch of its epoch | follows |
//! | unattached, candidate, resigned | election timeout | flushes, campaigns for the next epoch |
//! | follower | any time | flushes, fetches from the end of its log |
//! | follower | the response to its fetch | appends or truncates, learns the high watermark |
//! | follower | fetch timeout, EndQuorumEpoch | flushes, campaigns for the next epoch |
//! | candidate | a majority of votes | leads; appends a LeaderChange record; announces itself |
//! | candidate | rejection with a later epoch | becomes unattached in that epoch |
//! | leader | fetch of its epoch | validates the position, counts it, may commit, responds |
//! | leader | client | appends |
//! | leader | shutdown, too few fetches, restart | resigns: inert until an election timeout |
//! | any | vote request or BeginQuorumEpoch of a later epoch | first becomes unattached in that epoch |
//!
//! # How it is modelled
//! - **Messages.** Votes, fetches and responses are separate messages, a few in flight at a time. They arrive
//!   in any order, late or never; a bounded number arrive twice. Loss is an explicit step only when it frees
//!   a slot, since a message that never arrives is equivalent to a lost one.
//! - **Persistent requests.** A vote request stays in flight to every voter until its sender campaigns again,
//!   and an announcement stays for ever. Neither takes a slot, because both follow from the sender's history.
//!   So they can arrive late, twice, out of order or never.
//! - **Rejections** arrive immediately; a late one has the same effect as a late request. Fenced fetches get
//!   no response, since an error would say no more than the new leader's announcement.
//! - **Fetches.** Each response carries one record; a larger response is several with nothing in between. A
//!   fetch that would return nothing is not sent, since the leader would park it.
//! - **Disk.** A crash loses either everything after the flush point or nothing. A follower flushes when it
//!   fetches, and a candidate when it campaigns. A leader may serve unflushed records, but flushes what it
//!   counts itself for.
//! - **Restart** is one step, because a voter that is down is equivalent to one that does nothing. A restart
//!   that would lose only the high watermark is left out.
//! - **Dead state is dropped**, so that equivalent states are merged: messages that no voter would accept,
//!   requests and winners of epochs that all voters have left, a follower's vote (it grants none, and
//!   restarts as a follower), and flush points once nothing more can be lost.
//! - **Ghost variables** record the history that properties need: who won each epoch, what was ever
//!   committed, and flags for violations that no single state shows ([`state::ghost`]).
//! - **Time.** Timers may expire at any time. For liveness only, there is a step after which faults stop and
//!   timers are well-behaved ([`Bounds::stable_after`]).
//!
//! # Findings
//! - A candidate must flush before it campaigns. Otherwise a crash can lose the record for which it was
//!   granted a vote that is still in flight (E09). Kafka flushes on every append.
//! - Given the commit gate and exact matching of responses, neither side needs the epoch on fetches for
//!   safety: a position past the start of an epoch can only have been reached in that epoch. Both fences are
//!   therefore controls; A15 shows when they matter.
//! - If a fetch and its response are one step, Figure 8 cannot happen: see the granularity `atomic-fetch`.
//!
//! # Sources
//! KIP-595 (the protocol), KIP-853 (directory ids), Kafka's `QuorumState`, `LeaderState` and `KafkaRaftClient` as
//! published; Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm*, 5.1 to 5.4, 8 and
//! Figure 8; the public TLA+ specifications of hachikuji and Vanlightly. The clauses are in `specs/kraft.md`.
//!
//! # What is not modelled
//! Snapshots and log start offsets; changes of the voter set (KIP-853 beyond identity); observers; pre-vote
//! (KIP-996); the order of successors in EndQuorumEpoch; batches; the errors of fenced requests; a crash that keeps
//! part of a tail; a torn or corrupt file; vote requests from a candidate's earlier campaigns; clocks.

mod abstraction;
mod action;
mod flaws;
mod properties;
mod readable;
pub mod rules;
pub mod state;
mod step;
mod story;
mod symmetry;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use readable::{ReadableMessage, ReadableState, ReadableVoter};
pub use rules::{Bounds, Rules};
pub use state::State;

use stateright::{Model, Property};

use crate::check::{Abstraction, Spec, SpecProperty, stateright_properties};
use crate::family::tables::forward_to_modules;
use crate::family::{Family, Granularity};
use state::{LOG_MAX, role};

/// The model of a KRaft controller quorum.
#[derive(Debug, Clone, Copy)]
pub struct Kraft {
    bounds: Bounds,
    rules: Rules,
    start: State,
    /// Disables the reductions, so that a test can compare with them.
    #[cfg(test)]
    literal: bool,
}

impl Kraft {
    /// Whether subsumed behaviours are pruned. Constant outside tests.
    #[inline(always)]
    fn reduces(&self) -> bool {
        #[cfg(test)]
        if self.literal {
            return false;
        }
        true
    }
}

impl Model for Kraft {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start]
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

    crate::explorer_views!();
}

impl Spec for Kraft {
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
            && self.start == bytemuck::Zeroable::zeroed()
            && self.bounds.stable_after == 0
            && self.bounds.grain == 0
            && self.bounds.nodes <= 3;
        applies.then_some(Self::abstract_state)
    }

    fn canonical(&self, state: &State) -> State {
        self.representative(state)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        Some(crate::orders::orbit_size(state, symmetry::renamings(state, self.bounds.nodes.into())))
    }

    fn may_end(&self, state: &State) -> bool {
        // The protocol holds elections forever, but the model stops at the last epoch. Progress is also not
        // required once half of the voters have lost their disks.
        let gone = state.nodes.iter().filter(|node| node.role == role::GONE).count();
        state.nodes.iter().any(|node| node.role != role::GONE && node.ballot.epoch >= self.bounds.epochs)
            || 2 * gone >= usize::from(self.bounds.nodes)
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }
}

impl Family for Kraft {
    const NAME: &'static str = "kraft";
    const SUMMARY: &'static str = "KRaft: the pull-based Raft of Kafka's controllers (KIP-595)";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        Self {
            bounds,
            rules,
            start: bytemuck::Zeroable::zeroed(),
            #[cfg(test)]
            literal: false,
        }
    }

    fn starting_from(self, state: State) -> Self {
        Self { start: state, ..self }
    }

    fn admit(bounds: &Bounds, _rules: &Rules) -> Result<(), String> {
        let Bounds { nodes, epochs, records, messages, wipes, stable_after, .. } = *bounds;
        if epochs + records > LOG_MAX {
            let left = LOG_MAX - epochs;
            return Err(format!(
                "--epochs {epochs} with --records {records}: a log has room for {LOG_MAX} records, \
                 including one per epoch; the nearest choice is --records {left}"
            ));
        }
        if stable_after > 0 && (nodes > 3 || messages + 1 < nodes || wipes > 0 || epochs < stable_after + 3) {
            return Err(format!(
                "--stable-after {stable_after}: checking liveness needs --nodes 3 or less, --messages 2 or \
                 more, --wipes 0 and three spare epochs; the nearest choice is --nodes 3 --messages 2 \
                 --wipes 0 --epochs {}",
                stable_after + 3
            ));
        }
        Ok(())
    }

    fn grains() -> &'static [Granularity<Bounds>] {
        rules::GRANULARITIES
    }

    #[inline]
    fn outcomes(&self, state: &State, action: Action, _taken: &State) -> Vec<State> {
        // A copy that will be ignored is not kept.
        let action = match action {
            Action::Duplicate { message } if self.step(state, action).is_none() => {
                Action::Deliver { message }
            }
            _ => action,
        };
        let always_allowed =
            matches!(action, Action::Restart { .. } | Action::Deliver { .. } | Action::Fetch { .. });
        crate::family::outcomes(self, state, action, always_allowed)
    }

    forward_to_modules!();
}
