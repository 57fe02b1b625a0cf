//! The rules that an event can break.

pub(crate) struct Rule {
    pub(crate) clause: &'static str,
    pub(crate) demand: &'static str,
    /// Whether an event of another node could still satisfy it.
    pub(crate) awaits_evidence: bool,
}

pub(crate) type Checked = Result<(), &'static Rule>;

pub(crate) fn require(holds: bool, rule: &'static Rule) -> Checked {
    if holds { Ok(()) } else { Err(rule) }
}

const fn invariant(clause: &'static str, demand: &'static str) -> Rule {
    Rule { clause, demand, awaits_evidence: false }
}

const fn evidence(clause: &'static str, demand: &'static str) -> Rule {
    Rule { clause, demand, awaits_evidence: true }
}

pub(crate) const EPOCH_KEPT: Rule = invariant("kraft/epoch/7", "a node's epoch never decreases");
pub(crate) const EPOCH_STARTED: Rule =
    evidence("kraft/epoch/1", "only a candidate begins an epoch, one at a time");
pub(crate) const LEADS_ONCE: Rule =
    invariant("kraft/epoch/2", "a leader that restarts or resigns does not lead that epoch again");
pub(crate) const ABSTAINS: Rule = invariant("kraft/epoch/3", "a voter that lost its disk is an observer");
pub(crate) const FOLLOWS_LEADER: Rule =
    evidence("kraft/epoch/4", "a node follows only another node that won its epoch");
pub(crate) const ONE_VOTE: Rule = invariant("kraft/vote/1", "a voter votes once per epoch");
pub(crate) const NEW_EPOCH: Rule =
    invariant("kraft/vote/1", "without pre-vote, a campaign begins a new epoch");
pub(crate) const DESERVED_VOTE: Rule =
    evidence("kraft/vote/2", "a vote goes to a candidate whose log is at least as up to date");
pub(crate) const CAMPAIGNED: Rule = invariant("kraft/vote/4", "a leader was a candidate in its epoch");
pub(crate) const ELECTED: Rule = evidence(
    "kraft/vote/5",
    "a leader needs votes in its epoch from a majority whose logs are not ahead of its own",
);
pub(crate) const ONE_LEADER: Rule = invariant("kraft/safety/1", "an epoch has at most one leader");
pub(crate) const APPEND_ONLY: Rule =
    invariant("kraft/safety/2", "a leader only appends, and only records of its epoch");
pub(crate) const UNIQUE_RECORD: Rule =
    invariant("kraft/safety/3", "an offset and an epoch identify one record");
pub(crate) const LOG_MATCHING: Rule =
    invariant("kraft/safety/4", "a record follows the same records in every log");
pub(crate) const COMPLETE_LEADER: Rule =
    invariant("kraft/safety/5", "a leader holds every record committed in earlier epochs");
pub(crate) const COMMITTED_STAYS: Rule =
    invariant("kraft/safety/6", "below its high watermark a node holds the committed records");
pub(crate) const MONOTONIC: Rule =
    invariant("kraft/safety/7", "a running node's high watermark never decreases");
pub(crate) const DURABLE: Rule = invariant("kraft/safety/8", "a majority keeps every committed record");
pub(crate) const FROM_LEADER: Rule = evidence(
    "kraft/fetch/4",
    "a node accepts records only as a follower, from the log of its epoch's leader",
);
pub(crate) const DIVERGED: Rule =
    invariant("kraft/fetch/3", "a follower truncates only records that its leader lacks");
pub(crate) const OWN_EPOCH: Rule =
    invariant("kraft/commit/1", "a leader advances its high watermark only past a record of its own epoch");
pub(crate) const OPENS: Rule = invariant("kraft/commit/2", "a new leader appends a record immediately");
pub(crate) const REPLICATED: Rule =
    evidence("kraft/commit/3", "a leader commits only what a majority held in its epoch");
pub(crate) const LEARNED: Rule =
    evidence("kraft/commit/5", "a follower's high watermark covers only what a leader committed");
