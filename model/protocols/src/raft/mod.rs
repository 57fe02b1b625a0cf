//! Raft as in the paper (Ongaro and Ousterhout, extended version, 5.1 to 5.4), for comparison with KRaft.
//!
//! Servers elect a leader for a term. Clients send records to the leader, which pushes them to its peers with
//! AppendEntries and commits what a majority holds. The clauses are in `specs/raft.md`.
//!
//! | state | on | becomes |
//! |---|---|---|
//! | follower, candidate | election timeout | candidate of the next term, votes for itself |
//! | candidate | votes of a majority | leader: nextIndex after its log, matchIndex 0, a no-op appended |
//! | candidate | AppendEntries of its own term | follower |
//! | any | any message of a later term | follower of that term, without a vote |
//! | any | crash and restart | follower of its term |
//!
//! **Entries from earlier terms need two rules.** Figure 8 of the paper shows that such an entry can be on a
//! majority and still be overwritten. The *commit gate* lets a leader commit by counting only entries of its
//! own term, and earlier ones along with them. Without it Raft loses committed entries (flaw A01). With the
//! gate alone, an earlier term's entry waits for a client to write, possibly for ever (flaw E18), hence the
//! *no-op* at the start of each term. The gate provides safety and the no-op liveness; each has its own
//! switch. KRaft's epoch-gated high watermark and LeaderChange record are the same two rules.
//!
//! **Compared with KRaft.** A Raft leader keeps nextIndex and matchIndex for each peer, and decrements
//! nextIndex on each rejection until the logs match, whereas KRaft's followers send their own position. Here
//! an AppendEntries carries one entry, and a batch is a sequence of them. So Figure 8 shows even at the
//! coarse granularity, where KRaft's atomic fetch hides it: the old entry can be pushed without the new one.
//!
//! **Reductions of the state space, and why they are sound.**
//! - A crash and the following restart are one step, because a server that is down is equivalent to a silent
//!   one. With all rules on, only a leader restarts, and it then times out at once: a restarted follower can
//!   do nothing that a silent one could not.
//! - A message that is never delivered counts as lost. Loss is an explicit step only when its slot is needed.
//! - Rejections, heartbeats and their responses are delivered in the step that sends them, because a late one
//!   says nothing that a later one would not. Votes, entries and successes can be delayed.
//! - A message from an earlier term than its receiver's is dropped: it would be rejected, and its sender
//!   learns of the later term by sending again. So is an AppendEntries that its receiver has already
//!   absorbed. A server that follows the term's leader counts as having voted for it, and a candidate that
//!   can no longer win counts as a follower. [`Raft`] does this only while the rules that make it sound are
//!   on.
//! - A timer does not expire twice unless another server learned of the term in between.
//! - Record values have no meaning, so symmetry reduction merges states that differ only in them, as it does
//!   for server names.
//!
//! The ghost variables are the committed entries with the term that first committed them, the terms that were
//! won, and flags for steps that broke a rule.
//!
//! **Liveness** assumes that the network eventually becomes stable. From then on no message is lost or
//! duplicated, no server restarts, and clients are silent. Timers expire only when the system is idle and has
//! no leader, each once per round, and one term per server is reserved for this phase.
//!
//! **Not modelled:** membership changes (6), snapshots (7), client sessions and linearizable reads (8), the
//! thesis's pre-vote and leadership transfer, batches, late heartbeats and, with all rules on, late
//! rejections. So the rejection that would move nextIndex below matchIndex (conformance case KH-13) never
//! occurs. commitIndex survives a restart, as in implementations that persist it, because applied entries
//! have been observed. A leader's own entries are on disk when it sends them. The clause raft/reply/1 forbids
//! counting a success from an earlier term, but no flaw shows why: with three servers one acknowledgement is
//! already a commit (a control checks this), and five servers are too many at this granularity.

use stateright::{Model, Property};

use crate::check::{Abstraction, Spec, SpecProperty, stateright_properties};
use crate::family::tables::forward_to_modules;
use crate::family::{Family, Granularity};
use crate::voting::LogCheck;

mod abstraction;
mod action;
mod flaws;
pub mod handlers;
mod properties;
mod readable;
mod rules;
mod state;
mod step;
mod story;
mod symmetry;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use readable::ReadableState;
pub use rules::{Acknowledgement, Bounds, CommitBound, Rules, Truncation};
pub use state::{Message, State};

/// The model.
#[derive(Debug, Clone)]
pub struct Raft {
    bounds: Bounds,
    rules: Rules,
    start: State,
    /// Whether messages that can no longer change anything are dropped. That is sound only under certain
    /// rules, so breaking any of them keeps all messages.
    forgets: bool,
    /// Disables the other reductions, so that a test can compare with them.
    #[cfg(test)]
    literal: bool,
}

impl Raft {
    /// Whether losses and timeouts that make no difference are pruned. Constant outside tests.
    #[inline(always)]
    fn reduces(&self) -> bool {
        #[cfg(test)]
        if self.literal {
            return false;
        }
        true
    }
}

impl Model for Raft {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.enabled(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.after(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        stateright_properties(self)
    }

    crate::explorer_views!();
}

impl Spec for Raft {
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
            && self.start == bytemuck::Zeroable::zeroed()
            && self.bounds.stabilises == 0
            && !self.bounds.atomic
            && usize::from(self.bounds.nodes) == abstraction::SERVERS;
        applies.then_some(Self::abstract_state)
    }

    fn canonical(&self, state: &State) -> State {
        self.representative(state)
    }

    fn orbit_size(&self, state: &State) -> Option<u64> {
        self.orbit(state)
    }

    fn may_end(&self, state: &State) -> bool {
        // Once terms run out, a non-leader can only respond. In a stable network nothing more is required
        // once everything has been sent, and the liveness properties say what must have happened by then.
        (0..usize::from(self.bounds.nodes)).all(|server| state.term(server) == self.bounds.terms)
            || state.is_stable()
            // A lone leader cannot be deposed.
            || self.bounds.nodes == 1 && state.role(0) == state::Role::Leader
    }

    fn fairness(&self, action: &Action) -> Option<u8> {
        action.fairness()
    }
}

impl Family for Raft {
    const NAME: &'static str = "raft";
    const SUMMARY: &'static str =
        "Raft as in the paper: pushed AppendEntries, votes, commit by majority and current term";
    type Bounds = Bounds;
    type Rules = Rules;
    type Readable = ReadableState;

    fn new(bounds: Bounds, rules: Rules) -> Self {
        let forgets = rules.one_vote
            && rules.ballot_durable
            && rules.vote_of_term
            && rules.new_term
            && rules.step_down
            && rules.stale_append
            && rules.reply_of_term
            && rules.truncation == Truncation::OnConflict
            && rules.consistency
            && rules.commit_grows
            && rules.flush
            && rules.log_check == LogCheck::EpochThenOffset;
        Self {
            bounds,
            rules,
            start: bytemuck::Zeroable::zeroed(),
            forgets,
            #[cfg(test)]
            literal: false,
        }
    }

    fn starting_from(self, start: State) -> Self {
        Self { start, ..self }
    }

    fn admit(bounds: &Bounds, rules: &Rules) -> Result<(), String> {
        rules::admit(bounds, rules)
    }

    fn grains() -> &'static [Granularity<Bounds>] {
        rules::GRANULARITIES
    }

    #[inline]
    fn outcomes(&self, state: &State, action: Action, taken: &State) -> Vec<State> {
        // Only a timer has a guard that is not a bound or a reduction.
        let always_allowed = !matches!(action, Action::Timeout(_)) || !state.is_stable();
        let models = [self.forgets, false].map(|forgets| Self { forgets, ..*self });
        let mut outcomes =
            models.map(|model| crate::family::outcomes(&model, state, action, always_allowed)).concat();
        // A request that will be rejected may be in flight first.
        if let Action::SendAppend(leader, peer) = action {
            let (mut sent, request) = (*state, self.append_request(state, leader.into(), peer.into()));
            sent.send(request, self.bounds.messages);
            outcomes.extend(
                (!self.bounds.atomic && request.parts().entry.is_some() && sent == *taken).then_some(sent),
            );
        }
        outcomes
    }

    forward_to_modules!();
}
