//! The rules of the protocol, each with its correct value as default, and the bounds.

use crate::family::{Bound, Granularity, Rule, Scale};
use crate::voting::LogCheck;

use super::state::{ENTRIES_MAX, MESSAGES_MAX, RECORDS_MAX, SERVERS_MAX, TERMS_MAX};

/// The rules of Raft that can be broken, one at a time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rules {
    /// How a voter compares logs.
    pub log_check: LogCheck,
    /// A server votes for one candidate per term.
    pub one_vote: bool,
    /// Term and vote survive a restart.
    pub ballot_durable: bool,
    /// A vote counts only in the term in which it was cast.
    pub vote_of_term: bool,
    /// A candidate whose timer expires begins a new term.
    pub new_term: bool,
    /// A leader that hears of a later term becomes a follower.
    pub step_down: bool,
    /// A leader begins its term with a no-op entry.
    pub no_op: bool,
    /// AppendEntries from an earlier term is rejected.
    pub stale_append: bool,
    /// AppendEntries requires the preceding entry to be in the follower's log.
    pub consistency: bool,
    /// What a follower deletes.
    pub truncation: Truncation,
    /// Entries are on disk before they are acknowledged.
    pub flush: bool,
    /// A success counts only in the term of its request.
    pub reply_of_term: bool,
    /// Which index a success acknowledges.
    pub acknowledgement: Acknowledgement,
    /// A rejection decrements nextIndex.
    pub walk_back: bool,
    /// An entry is committed on a majority; half is not enough.
    pub majority: bool,
    /// Only an entry of the leader's own term is committed by counting.
    pub commit_gate: bool,
    /// How far a follower advances towards leaderCommit.
    pub commit_bound: CommitBound,
    /// commitIndex never decreases.
    pub commit_grows: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            log_check: LogCheck::EpochThenOffset,
            one_vote: true,
            ballot_durable: true,
            vote_of_term: true,
            new_term: true,
            step_down: true,
            no_op: true,
            stale_append: true,
            consistency: true,
            truncation: Truncation::OnConflict,
            flush: true,
            reply_of_term: true,
            acknowledgement: Acknowledgement::Verified,
            walk_back: true,
            majority: true,
            commit_gate: true,
            commit_bound: CommitBound::Verified,
            commit_grows: true,
        }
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
    Bound {
        name: "nodes",
        summary: "servers",
        min: 1,
        max: SERVERS_MAX as u8,
        get: |bounds| bounds.nodes,
        set: |bounds, value| bounds.nodes = value,
    },
    Bound {
        name: "epochs",
        summary: "terms",
        min: 1,
        max: TERMS_MAX,
        get: |bounds| bounds.terms,
        set: |bounds, value| bounds.terms = value,
    },
    Bound {
        name: "records",
        summary: "records that clients append",
        min: 0,
        max: RECORDS_MAX,
        get: |bounds| bounds.records,
        set: |bounds, value| bounds.records = value,
    },
    Bound {
        name: "messages",
        summary: "messages in flight at a time",
        min: 1,
        max: MESSAGES_MAX as u8,
        get: |bounds| bounds.messages,
        set: |bounds, value| bounds.messages = value,
    },
    Bound {
        name: "restarts",
        summary: "1: servers may crash and restart any number of times; 0: never",
        min: 0,
        max: 1,
        get: |bounds| bounds.restarts,
        set: |bounds, value| bounds.restarts = value,
    },
    Bound {
        name: "stabilise",
        summary: "1: the network eventually becomes stable (liveness); 0: never",
        min: 0,
        max: 1,
        get: |bounds| bounds.stabilises,
        set: |bounds, value| bounds.stabilises = value,
    },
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
    bounds: || Bounds {
        nodes: 5,
        terms: 3,
        records: 1,
        messages: 1,
        restarts: 1,
        stabilises: 0,
        atomic: true,
    },
}];

/// The rules, as the command lists them.
pub(crate) const RULES: &[Rule<Rules>] = &[
    Rule {
        name: "log-check",
        clause: "raft/vote/3",
        summary: "a server votes only for a log at least as up to date as its own",
        off: |rules| rules.log_check = LogCheck::Absent,
    },
    Rule {
        name: "one-vote",
        clause: "raft/vote/1",
        summary: "a server votes for at most one candidate per term",
        off: |rules| rules.one_vote = false,
    },
    Rule {
        name: "ballot-durable",
        clause: "raft/vote/2",
        summary: "the term and the vote are on disk before the vote response is sent",
        off: |rules| rules.ballot_durable = false,
    },
    Rule {
        name: "vote-of-term",
        clause: "raft/vote/4",
        summary: "a candidate counts only votes from its own term",
        off: |rules| rules.vote_of_term = false,
    },
    Rule {
        name: "new-term",
        clause: "raft/term/1",
        summary: "a candidate that times out starts a new term",
        off: |rules| rules.new_term = false,
    },
    Rule {
        name: "step-down",
        clause: "raft/term/2",
        summary: "a leader that learns of a later term becomes a follower",
        off: |rules| rules.step_down = false,
    },
    Rule {
        name: "no-op",
        clause: "raft/leader/2",
        summary: "a leader begins its term with a no-op entry",
        off: |rules| rules.no_op = false,
    },
    Rule {
        name: "stale-append",
        clause: "raft/append/1",
        summary: "AppendEntries from an earlier term is rejected",
        off: |rules| rules.stale_append = false,
    },
    Rule {
        name: "consistency-check",
        clause: "raft/append/2",
        summary: "AppendEntries is rejected unless the log holds the preceding entry",
        off: |rules| rules.consistency = false,
    },
    Rule {
        name: "truncation",
        clause: "raft/append/3",
        summary: "a follower deletes a conflicting entry and all that follow it, and nothing else",
        off: |rules| rules.truncation = Truncation::Never,
    },
    Rule {
        name: "flush-before-ack",
        clause: "raft/append/4",
        summary: "entries are on disk before they are acknowledged",
        off: |rules| rules.flush = false,
    },
    Rule {
        name: "acknowledgement",
        clause: "raft/reply/2",
        summary: "a success covers only what its request carried or checked, not the follower's whole log",
        off: |rules| rules.acknowledgement = Acknowledgement::OwnEnd,
    },
    Rule {
        name: "walk-back",
        clause: "raft/reply/3",
        summary: "a rejection decrements nextIndex until the logs match",
        off: |rules| rules.walk_back = false,
    },
    Rule {
        name: "commit-majority",
        clause: "raft/commit/1",
        summary: "an entry is committed once it is on a majority",
        off: |rules| rules.majority = false,
    },
    Rule {
        name: "commit-gate",
        clause: "raft/commit/2",
        summary: "only an entry of the leader's own term is committed by counting",
        off: |rules| rules.commit_gate = false,
    },
    Rule {
        name: "commit-bound",
        clause: "raft/commit/3",
        summary: "a follower commits no further than the last entry verified against the leader",
        off: |rules| rules.commit_bound = CommitBound::OwnEnd,
    },
    Rule {
        name: "commit-grows",
        clause: "raft/commit/4",
        summary: "a follower never lowers its commitIndex",
        off: |rules| rules.commit_grows = false,
    },
];
