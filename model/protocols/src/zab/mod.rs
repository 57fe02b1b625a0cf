//! Zab: how ZooKeeper's servers elect a leader, agree on one history, and extend it.
//!
//! # The protocol
//!
//! A leader numbers transactions by **zxids**, an epoch and a counter, and broadcasts them over an ordered link to each follower.
//! One that a quorum has on disk is committed, and everybody delivers it in order. All the difficulty is in the change of
//! leaders. A new one first secures an epoch that no quorum has promised to anybody else (*discovery*), then brings a quorum to
//! exactly its own history (*synchronisation*), and with that commits all of it, whoever began it. Only then it is established
//! and takes requests (*broadcast*). Each server keeps two epochs on disk: the **accepted** one, a promise to a leader, and the
//! **current** one, which says whose history it has. Histories are compared by current epoch first: that is Zab's cure for what
//! Raft calls Figure 8.
//!
//! # Who does what
//!
//! | phase of a server | what comes next | and then it is |
//! |---|---|---|
//! | `looking` | elected, with a second one that looks; FOLLOWERINFO brings that one's accepted epoch, LEADERINFO leaves | `discovering` |
//! | `looking` | finds a leader; FOLLOWERINFO, LEADERINFO | `registered` |
//! | `registered` | LEADERINFO: accepts the epoch, on disk, and acknowledges it (ACKEPOCH) | `accepted`; `repeating` if it had accepted it before |
//! | leader, `discovering` | the first ACKEPOCH that counts: the epoch is its current one | `synchronising` |
//! | `accepted`, `repeating` | the leader gets its ACKEPOCH, and plans: DIFF, TRUNC or SNAP | `syncing` or `synced`; `looking` if it is ahead of its leader |
//! | `syncing` | the first packet, where it does something by itself | `synced` |
//! | `synced` | NEWLEADER: transactions, then current epoch to disk; ACK | `ready` |
//! | `ready` | the leader gets that ACK | `joined` |
//! | leader, `synchronising` | a quorum has joined: its whole history is committed | `established` |
//! | `joined` | UPTODATE | `serving` |
//! | `serving` | PROPOSAL, to disk, ACK; COMMIT | |
//!
//! Any link may break, any leader give up, at any time and for no reason. A server may crash, and loses what was not on its disk.
//!
//! # How it is modelled
//!
//! - **Two grains.** The fine one has an oracle for the election: of two servers that look, one may lead whose history is at least
//!   as recent as the other's. `full-election` has fast leader election with rounds, votes and notifications, from every combination of
//!   small histories, and takes a leader with a follower for established; it is told in `election.rs`.
//! - **Links.** A link is ordered and a leader's history only grows while it leads. So what is under way follows from where the two ends
//!   stand: which transactions and commits have reached the learner, and which acknowledgements the leader. Each packet
//!   arrives in a step of its own, or never. A commit may overtake proposals that were sent before it, which looks like a crash that takes these.
//! - **What a server has sent when its link ends** could have arrived before, and is dropped with the link. For the same reason the
//!   learners of a leader that stops look for another one at once.
//! - **Disk.** A follower flushes what it acknowledges in the step in which it gets it; what it held unflushed would look as if it had not
//!   come. A leader flushes in a step of its own, and may commit before. A learner writes twice at NEWLEADER, and may crash
//!   in between ([`Action::CrashInSync`]).
//! - **Restarts** are counted, and only those that lose something: any other is as good as a broken link.
//! - **Snapshots.** A leader sends one where ZooKeeper must, and a bounded number of times where its log might not reach back.
//! - **History** is kept where a claim needs it: the longest that was ever delivered, the epochs that were acknowledged and established,
//!   and a stain for steps that no state shows ([`state::stain`]).
//! - **Time.** For liveness alone there is a step after which nothing fails, and servers are patient.
//!
//! # What it taught
//!
//! - **Safety does not rest on the election.** With an oracle that lets anybody lead every claim holds: discovery turns
//!   away whoever is ahead of its leader (control `anybody-may-lead`). The election is there for liveness.
//! - An epoch **may** be proposed twice: a leader that nobody answered is followed by one that never heard of it. What holds is
//!   that no epoch is proposed that a quorum has acknowledged.
//! - ZooKeeper truncates a follower that comes back to what is *committed*, and sends it again what is not. Its old
//!   acknowledgement still counts then: C35, found here.
//!
//! # Sources
//!
//! Junqueira, Reed, Serafini, *Zab: High-performance broadcast for primary-backup systems* (DSN 2011); ZooKeeper's wiki on Zab 1.0;
//! its FastLeaderElection, Leader, LearnerHandler, Learner and Follower as of July 2026, and the history of their mistakes; the
//! TLA+ specifications in its repository, for their invariants and the ambiguities that they found. The clauses are `specs/zab.md`.
//!
//! # What is not modelled
//!
//! Observers and weights; reconfiguration; more than three servers, so that a leader and one learner are always a quorum; what a
//! transaction does, and sessions (they are the coordination service's, not Zab's); lost histories and half-written epoch files; a
//! crash that keeps a part of what was not flushed; timeouts, except as patience; in the full election late notifications beyond
//! what their senders would still say, and restarts that forget the round.

mod action;
mod claims;
mod election;
mod flaws;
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

use crate::check::{Claim, Spec, stateright_properties};
use crate::family::{Bound, Control, Family, Flaw, Grain, Rule, Scale};
use state::{HISTORY_MAX, ROUNDS_MAX};

/// An ensemble of ZooKeeper's servers as a model.
#[derive(Debug, Clone, Copy)]
pub struct Zab {
    bounds: Bounds,
    rules: Rules,
    /// Where it starts, if not at the beginning.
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

    fn claims(&self) -> Vec<Claim<Self>> {
        claims::all(&self.bounds)
    }

    fn canonical(&self, state: &State) -> State {
        self.representative(state)
    }

    /// Elections go on for ever in the protocol. Here they end with the last epoch or round, unless there is a leader whom
    /// nothing disturbs any more.
    fn may_end(&self, state: &State) -> bool {
        let spent = |server: &state::Server| {
            let last = self.bounds.epochs;
            server.accepted >= last || self.bounds.is_full_election() && server.ballot.round() >= last
        };
        state.servers.iter().any(spent) || claims::is_led(self, state)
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

    fn bounds(&self) -> Bounds {
        self.bounds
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

    fn bound_table() -> &'static [Bound<Bounds>] {
        rules::BOUNDS
    }

    fn bounds_at(scale: Scale) -> Bounds {
        rules::bounds_at(scale)
    }

    fn rules() -> &'static [Rule<Rules>] {
        rules::RULES
    }

    fn flaws() -> &'static [Flaw<Bounds, Rules>] {
        flaws::FLAWS
    }

    fn controls() -> &'static [Control<Bounds, Rules>] {
        flaws::CONTROLS
    }

    fn grains() -> &'static [Grain<Bounds>] {
        rules::GRAINS
    }

    #[inline]
    fn readable(&self, state: &State) -> ReadableState {
        readable::read(self, state)
    }

    #[inline]
    fn state_from(&self, readable: &ReadableState) -> Result<State, String> {
        readable::write(self, readable)
    }
}
