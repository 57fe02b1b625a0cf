//! Zab: how ZooKeeper's servers elect a leader, agree on one history, and extend it.
//!
//! # The protocol
//!
//! A leader numbers transactions with **zxids**, an epoch and a counter, and broadcasts them over an ordered
//! link to each follower. A transaction is committed once a quorum has it on disk, and every server delivers
//! it in order. The hard part is changing leaders. A new leader first secures an epoch that no quorum has
//! accepted from another leader (*discovery*). It then brings a quorum to exactly its own history
//! (*synchronisation*), which commits all of that history, whoever proposed it. Only then is it established,
//! and accepts requests (*broadcast*). Each server stores two epochs: the **accepted** epoch is the last that
//! a leader proposed to it, and the **current** epoch says whose history it has. Histories are compared by
//! current epoch first, which is Zab's fix for what Raft calls Figure 8.
//!
//! # Phases
//!
//! | phase of a server | what comes next | and then it is |
//! |---|---|---|
//! | `looking` | elected together with another looking server; gets its accepted epoch (FOLLOWERINFO), sends LEADERINFO | `discovering` |
//! | `looking` | finds a leader; FOLLOWERINFO, LEADERINFO | `registered` |
//! | `registered` | LEADERINFO: accepts the epoch, on disk, and acknowledges it (ACKEPOCH) | `accepted`; `repeating` if it had accepted it before |
//! | leader, `discovering` | the first ACKEPOCH that counts: the epoch is its current one | `synchronising` |
//! | `accepted`, `repeating` | the leader gets its ACKEPOCH, and plans: DIFF, TRUNC or SNAP | `syncing` or `synced`; `looking` if it is ahead of its leader |
//! | `syncing` | the first packet, if it has an effect of its own | `synced` |
//! | `synced` | NEWLEADER: transactions, then current epoch to disk; ACK | `ready` |
//! | `ready` | the leader gets that ACK | `joined` |
//! | leader, `synchronising` | a quorum has joined: its whole history is committed | `established` |
//! | `joined` | UPTODATE | `serving` |
//! | `serving` | PROPOSAL, to disk, ACK; COMMIT | |
//!
//! Any link may break, and any leader may step down, at any time. A server may crash, losing whatever was not
//! on its disk.
//!
//! # How it is modelled
//!
//! - **Two granularities.** The fine one replaces the election with an oracle: of two looking servers, one
//!   may lead if its history is at least as recent as the other's. `full-election` models fast leader
//!   election with rounds, votes and notifications, from every combination of small histories, and treats a
//!   leader with a follower as established; see `election.rs`.
//! - **Links.** A link is ordered, and a leader's history only grows while it leads. So the packets in flight
//!   follow from the positions of the two ends: which transactions and commits have reached the learner, and
//!   which acknowledgements have reached the leader. Each packet arrives in its own step, or never. A commit
//!   may overtake earlier proposals, which is equivalent to a crash that loses them.
//! - **Packets in flight when a link ends** are dropped; other behaviours cover their arriving first. For the
//!   same reason, the learners of a leader that stops start looking at once.
//! - **Disk.** A follower flushes what it acknowledges in the step in which it receives it, since unflushed
//!   data is equivalent to data not yet received. A leader flushes in a separate step, and may commit before
//!   that. A learner writes twice at NEWLEADER, and may crash in between ([`Action::CrashInSync`]).
//! - **Restarts** are bounded, and only those that lose something are modelled: any other is equivalent to a
//!   broken link.
//! - **Snapshots.** A leader sends one whenever ZooKeeper must, and a bounded number of times when its log
//!   might not reach back far enough.
//! - **Ghost variables** record the history that properties need: the longest sequence ever delivered, the
//!   epochs that were acknowledged and established, and flags for violations that no single state shows
//!   ([`state::ghost`]).
//! - **Time.** For liveness only, there is a step after which faults stop and servers no longer time out
//!   early.
//!
//! # Findings
//!
//! - **Safety does not depend on the election.** With an oracle that lets any server lead, every property
//!   holds, because discovery rejects any learner that is ahead of its leader (control `anybody-may-lead`).
//!   The election is needed for liveness.
//! - An epoch **may** be proposed twice: a leader that got no response can be followed by one that never
//!   heard of it. What does hold is that no epoch is proposed again once a quorum has acknowledged it.
//! - ZooKeeper truncates a returning follower to the *commit point* and resends the rest, but still counts
//!   its old acknowledgement. That is C35, found by this model.
//!
//! # Sources
//!
//! Junqueira, Reed, Serafini, *Zab: High-performance broadcast for primary-backup systems* (DSN 2011);
//! ZooKeeper's wiki on Zab 1.0; its FastLeaderElection, Leader, LearnerHandler, Learner and Follower as of
//! July 2026, and their bug history; the TLA+ specifications in its repository, for their invariants and the
//! ambiguities that they found. The clauses are in `specs/zab.md`.
//!
//! # What is not modelled
//!
//! Observers and weights; reconfiguration; more than three servers (so a leader and one learner are always a
//! quorum); the content of transactions, and sessions, which belong to the coordination service; lost
//! histories and half-written epoch files; a crash that keeps part of the unflushed data; the length of
//! timeouts. The full election omits late notifications that their senders would no longer send, and restarts
//! that forget the round.

mod abstraction;
mod action;
mod election;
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
pub use readable::{ReadableBallot, ReadableServer, ReadableState, ReadableSync};
pub use rules::{
    Bounds, Commits, EpochProposal, EpochWrite, FailedSync, Forwarding, LastZxid, Oracle, RepeatedProposal,
    Rules, SyncFlush, VoteOrder,
};
pub use state::State;

use stateright::{Model, Property};

use crate::check::{Abstraction, Spec, SpecProperty, stateright_properties};
use crate::family::tables::forward_to_modules;
use crate::family::{Family, Granularity};
use state::{HISTORY_MAX, ROUNDS_MAX};

/// The model of a ZooKeeper ensemble.
#[derive(Debug, Clone, Copy)]
pub struct Zab {
    bounds: Bounds,
    rules: Rules,
    /// A custom initial state, if any.
    start: Option<State>,
}

impl Model for Zab {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        match self.start {
            Some(start) => vec![start],
            None if self.bounds.is_full_election() => election::beginnings(&self.bounds),
            None => vec![bytemuck::Zeroable::zeroed()],
        }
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

impl Spec for Zab {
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
            && self.start.is_none()
            && self.bounds.stabilise == 0
            && !self.bounds.is_full_election();
        applies.then_some(Self::abstract_state)
    }

    fn canonical(&self, state: &State) -> State {
        self.representative(state)
    }

    #[inline(never)]
    fn orbit_size(&self, state: &State) -> Option<u64> {
        if self.bounds.is_full_election() {
            return Some(1);
        }
        Some(crate::orders::orbit_size(state, symmetry::renamings(state, self.bounds.servers.into())))
    }

    /// The protocol holds elections forever. The model stops at the last epoch or round, or once there is an
    /// undisturbed leader.
    fn may_end(&self, state: &State) -> bool {
        let spent = |server: &state::Server| {
            let last = self.bounds.epochs;
            server.accepted >= last || self.bounds.is_full_election() && server.ballot.round() >= last
        };
        state.servers.iter().any(spent) || properties::is_led(self, state)
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }
}

impl Family for Zab {
    const NAME: &'static str = "zab";
    const SUMMARY: &'static str =
        "Zab among ZooKeeper's servers: election, discovery, synchronisation, broadcast";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        Self { bounds, rules, start: None }
    }

    fn starting_from(self, state: State) -> Self {
        Self { start: Some(state), ..self }
    }

    fn admit(bounds: &Bounds, _rules: &Rules) -> Result<(), String> {
        if bounds.is_full_election() && bounds.epochs > ROUNDS_MAX {
            return Err(format!(
                "--epochs {}: the full election has at most {ROUNDS_MAX} rounds; the nearest choice is --epochs \
                 {ROUNDS_MAX}",
                bounds.epochs
            ));
        }
        if bounds.stabilise != 0 && !bounds.is_full_election() && bounds.epochs <= action::RESERVE {
            return Err(format!(
                "--epochs {} leaves none to use before faults stop: with --stabilise 1 the last {} are \
                 reserved; the nearest choice is --epochs {}",
                bounds.epochs,
                action::RESERVE,
                action::RESERVE + 1
            ));
        }
        debug_assert!(bounds.transactions <= HISTORY_MAX, "the table of bounds leaves room in a history");
        Ok(())
    }

    fn grains() -> &'static [Granularity<Bounds>] {
        rules::GRANULARITIES
    }

    #[inline]
    fn outcomes(&self, state: &State, action: Action, _taken: &State) -> Vec<State> {
        let mut outcomes = crate::family::outcomes(self, state, action, false);
        // A synchronisation's first packet may always arrive alone. The search tries that only under these rules.
        if matches!(action, Action::AckEpoch { .. }) {
            let rules =
                Rules { failed_sync: FailedSync::MemoryCounts, last_zxid: LastZxid::OfDiff, ..self.rules };
            outcomes.extend(crate::family::outcomes(&Self::new(self.bounds, rules), state, action, false));
        }
        if let (Action::Sync { learner }, Some(after)) = (action, outcomes.first_mut())
            && self.rules.last_zxid != LastZxid::OfDiff
        {
            after.servers[usize::from(learner)].claimed = 0;
        }
        outcomes
    }

    forward_to_modules!();
}
