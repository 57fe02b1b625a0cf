//! The rules of the protocol, each with its correct value as default, and the bounds.

use crate::family::tables::{bound, rule, with_defaults};
use crate::family::{Bound, Granularity, Rule, Scale};
use crate::voting::LogCheck;

use super::state::{ENTRIES_MAX, MESSAGES_MAX, RECORDS_MAX, SERVERS_MAX, TERMS_MAX};

with_defaults! {
    /// The rules of Raft that can be broken, one at a time.
    #[derive(Debug, Clone, Copy, PartialEq)]
    pub struct Rules {
        /// How a voter compares logs.
        pub log_check: LogCheck = LogCheck::EpochThenOffset,
        /// A server votes for one candidate per term.
        pub one_vote: bool = true,
        /// Term and vote survive a restart.
        pub ballot_durable: bool = true,
        /// A vote counts only in the term in which it was cast.
        pub vote_of_term: bool = true,
        /// A candidate whose timer expires begins a new term.
        pub new_term: bool = true,
        /// A leader that hears of a later term becomes a follower.
        pub step_down: bool = true,
        /// A leader begins its term with a no-op entry.
        pub no_op: bool = true,
        /// AppendEntries from an earlier term is rejected.
        pub stale_append: bool = true,
        /// AppendEntries requires the preceding entry to be in the follower's log.
        pub consistency: bool = true,
        /// What a follower deletes.
        pub truncation: Truncation = Truncation::OnConflict,
        /// Entries are on disk before they are acknowledged.
        pub flush: bool = true,
        /// A success counts only in the term of its request.
        pub reply_of_term: bool = true,
        /// Which index a success acknowledges.
        pub acknowledgement: Acknowledgement = Acknowledgement::Verified,
        /// A rejection decrements nextIndex.
        pub walk_back: bool = true,
        /// An entry is committed on a majority; half is not enough.
        pub majority: bool = true,
        /// Only an entry of the leader's own term is committed by counting.
        pub commit_gate: bool = true,
        /// How far a follower advances towards leaderCommit.
        pub commit_bound: CommitBound = CommitBound::Verified,
        /// commitIndex never decreases.
        pub commit_grows: bool = true,
    }
}

/// What a follower deletes from its log when AppendEntries passes the consistency check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Truncation {
    /// A conflicting entry and all that follow it, nothing else.
    OnConflict,
    /// Everything after prevLogIndex, whether it conflicts or not.
    Always,
    /// Nothing. Existing entries stay.
    Never,
}

/// The index up to which a success reports that the logs match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The last entry that this request carried or checked.
    Verified,
    /// The end of the follower's log.
    OwnEnd,
}

/// How far a follower advances towards leaderCommit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitBound {
    /// To the last entry that this request carried or checked.
    Verified,
    /// To the end of its own log.
    OwnEnd,
}

/// The parameters that make the state space finite.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bounds {
    /// Servers.
    pub nodes: u8,
    /// Terms.
    pub terms: u8,
    /// Records that clients append.
    pub records: u8,
    /// Messages in flight at a time.
    pub messages: u8,
    /// Whether servers may crash and restart, any number of times.
    pub restarts: u8,
    /// Whether the network stabilises at some point, for liveness.
    pub stabilises: u8,
    /// Whether a request, its handling and its response are one step.
    pub atomic: bool,
}

/// The table of bounds.
pub(crate) const BOUNDS: &[Bound<Bounds>] = &[
    bound!(nodes, 1, SERVERS_MAX as u8, "servers"),
    bound!("epochs", terms, 1, TERMS_MAX, "terms"),
    bound!(records, 0, RECORDS_MAX, "records that clients append"),
    bound!(messages, 1, MESSAGES_MAX as u8, "messages in flight at a time"),
    bound!(restarts, 0, 1, "1: servers may crash and restart any number of times; 0: never"),
    bound!("stabilise", stabilises, 0, 1, "1: the network eventually becomes stable (liveness); 0: never"),
];

/// The bounds of each scale.
pub(crate) fn bounds_at(scale: Scale) -> Bounds {
    let base =
        Bounds { nodes: 3, terms: 4, records: 2, messages: 2, restarts: 0, stabilises: 0, atomic: false };
    match scale {
        Scale::Test => Bounds { terms: 2, records: 1, restarts: 1, ..base },
        Scale::Default => Bounds { records: 1, restarts: 1, ..base },
        Scale::Deep => Bounds { restarts: 1, ..base },
        Scale::Liveness => Bounds { terms: 5, records: 1, messages: 1, restarts: 1, stabilises: 1, ..base },
        Scale::Flaw => Bounds { terms: 2, records: 0, messages: 1, restarts: 1, ..base },
    }
}

/// Rejects combinations of bounds that do not fit the packed state or make no sense.
pub(crate) fn admit(bounds: &Bounds, rules: &Rules) -> Result<(), String> {
    let no_ops = if rules.no_op { bounds.terms } else { 0 };
    if no_ops + bounds.records > ENTRIES_MAX {
        return Err(format!(
            "--epochs {} and --records {} may fill a log with {} entries, but the limit is {ENTRIES_MAX}: \
             try --records {}, or --epochs {}",
            bounds.terms,
            bounds.records,
            no_ops + bounds.records,
            ENTRIES_MAX.saturating_sub(no_ops),
            ENTRIES_MAX - bounds.records,
        ));
    }
    if bounds.stabilises == 1 && bounds.terms <= bounds.nodes {
        return Err(format!(
            "--epochs {} leaves no term before the network stabilises, since {} are reserved for \
             afterwards: try --epochs {}",
            bounds.terms,
            bounds.nodes,
            bounds.nodes + 1,
        ));
    }
    Ok(())
}

/// The coarser granularity.
pub(crate) const GRANULARITIES: &[Granularity<Bounds>] = &[Granularity {
    name: "atomic-append",
    summary: "a request, its handling and its response are one step, so no message is late, lost or \
        duplicated. Still shows Figure 8, because each AppendEntries carries one entry",
    apply: |bounds| bounds.atomic = true,
    bounds: || Bounds { nodes: 5, terms: 3, messages: 1, atomic: true, ..bounds_at(Scale::Default) },
}];

/// The rules, as the command lists them.
pub(crate) const RULES: &[Rule<Rules>] = &[
    rule("log-check", "raft/vote/3")
        .summary("a server votes only for a log at least as up to date as its own")
        .off(|rules| rules.log_check = LogCheck::Absent),
    rule("one-vote", "raft/vote/1")
        .summary("a server votes for at most one candidate per term")
        .off(|rules| rules.one_vote = false),
    rule("ballot-durable", "raft/vote/2")
        .summary("the term and the vote are on disk before the vote response is sent")
        .off(|rules| rules.ballot_durable = false),
    rule("vote-of-term", "raft/vote/4")
        .summary("a candidate counts only votes from its own term")
        .off(|rules| rules.vote_of_term = false),
    rule("new-term", "raft/term/1")
        .summary("a candidate that times out starts a new term")
        .off(|rules| rules.new_term = false),
    rule("step-down", "raft/term/2")
        .summary("a leader that learns of a later term becomes a follower")
        .off(|rules| rules.step_down = false),
    rule("no-op", "raft/leader/2")
        .summary("a leader begins its term with a no-op entry")
        .off(|rules| rules.no_op = false),
    rule("stale-append", "raft/append/1")
        .summary("AppendEntries from an earlier term is rejected")
        .off(|rules| rules.stale_append = false),
    rule("consistency-check", "raft/append/2")
        .summary("AppendEntries is rejected unless the log holds the preceding entry")
        .off(|rules| rules.consistency = false),
    rule("truncation", "raft/append/3")
        .summary("a follower deletes a conflicting entry and all that follow it, and nothing else")
        .off(|rules| rules.truncation = Truncation::Never),
    rule("flush-before-ack", "raft/append/4")
        .summary("entries are on disk before they are acknowledged")
        .off(|rules| rules.flush = false),
    rule("acknowledgement", "raft/reply/2")
        .summary("a success covers only what its request carried or checked, not the follower's whole log")
        .off(|rules| rules.acknowledgement = Acknowledgement::OwnEnd),
    rule("walk-back", "raft/reply/3")
        .summary("a rejection decrements nextIndex until the logs match")
        .off(|rules| rules.walk_back = false),
    rule("commit-majority", "raft/commit/1")
        .summary("an entry is committed once it is on a majority")
        .off(|rules| rules.majority = false),
    rule("commit-gate", "raft/commit/2")
        .summary("only an entry of the leader's own term is committed by counting")
        .off(|rules| rules.commit_gate = false),
    rule("commit-bound", "raft/commit/3")
        .summary("a follower commits no further than the last entry verified against the leader")
        .off(|rules| rules.commit_bound = CommitBound::OwnEnd),
    rule("commit-grows", "raft/commit/4")
        .summary("a follower never lowers its commitIndex")
        .off(|rules| rules.commit_grows = false),
];
