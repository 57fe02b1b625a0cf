//! Who leads, and what a group does in bounded time once the adapter has stopped its own faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::live::Status;
use crate::wording::names;
use crate::{checks, ensure};

/// The nodes that have led a term.
pub(crate) struct TermLeaders<'a> {
    pub(crate) term: u64,
    pub(crate) leaders: &'a BTreeSet<Member>,
    /// The leaders of any term that have acknowledged a record, with their terms.
    pub(crate) served: &'a BTreeSet<(u64, Member)>,
}

/// openraft orders the candidates of a term by id, and lets a higher one replace a leader that has committed
/// nothing.
fn one_leader_per_term(&TermLeaders { term, leaders, served }: &TermLeaders<'_>) -> Outcome {
    let Some(highest) = leaders.last() else { return Ok(()) };
    for lower in leaders.iter().rev().skip(1) {
        ensure!(
            !served.contains(&(term, *lower)),
            "one leader in a term",
            "{lower} and {highest}, both leaders of term {term}"
        );
    }
    Ok(())
}

/// The running nodes at the last poll.
#[derive(Clone, Copy)]
pub(crate) struct Group<'a> {
    pub(crate) statuses: &'a BTreeMap<Member, Status>,
    /// Describes all nodes.
    pub(crate) text: &'a dyn Fn() -> String,
}

impl Group<'_> {
    fn term(self, node: Member) -> Option<u64> {
        self.statuses.get(&node)?.term
    }

    fn leads(self, node: Member) -> bool {
        self.statuses.get(&node).is_some_and(|status| status.leads)
    }
}

/// What is cut while a leader keeps its majority.
#[derive(Clone, Copy)]
pub(crate) enum Cut<'a> {
    Nothing,
    /// These nodes from all others.
    Minority(&'a [Member]),
    /// Only the link between the leader and this follower.
    LinkTo(Member),
}

/// A group that had a stable leader, after every election timer has fired twice.
pub(crate) struct AfterTimeouts<'a> {
    pub(crate) leader: Member,
    pub(crate) term: u64,
    pub(crate) cut: Cut<'a>,
    pub(crate) has_pre_vote: bool,
    pub(crate) group: Group<'a>,
}

impl AfterTimeouts<'_> {
    fn found(&self) -> String {
        let cut = match self.cut {
            Cut::Nothing => "without any fault".to_owned(),
            Cut::Minority(nodes) => format!("with {} cut off", names(nodes)),
            Cut::LinkTo(node) => format!("with only the link between {} and {node} cut", self.leader),
        };
        format!("{cut}: {}", (self.group.text)())
    }

    fn leader_is_kept(&self) -> Outcome {
        let Self { leader, term, group, .. } = *self;
        ensure!(
            group.leads(leader) && group.term(leader) == Some(term),
            "{leader} to go on leading term {term}",
            "{}",
            self.found()
        );
        Ok(())
    }
}

fn leader_with_a_majority_stays(after: &AfterTimeouts<'_>) -> Outcome {
    if matches!(after.cut, Cut::LinkTo(_)) { Ok(()) } else { after.leader_is_kept() }
}

fn one_follower_cannot_depose_it(after: &AfterTimeouts<'_>) -> Outcome {
    if matches!(after.cut, Cut::LinkTo(_)) { after.leader_is_kept() } else { Ok(()) }
}

fn minority_stays_in_its_term(after: &AfterTimeouts<'_>) -> Outcome {
    let AfterTimeouts { term, cut: Cut::Minority(nodes), has_pre_vote: true, group, .. } = *after else {
        return Ok(());
    };
    ensure!(
        nodes.iter().all(|node| group.term(*node) <= Some(term)),
        "a new term only after pre-votes from a majority",
        "{}",
        after.found()
    );
    Ok(())
}

/// A group, at most `limit` after a transfer to a follower that was up to date.
pub(crate) struct Transfer<'a> {
    pub(crate) from: Member,
    pub(crate) to: Member,
    pub(crate) limit: Duration,
    pub(crate) group: Group<'a>,
}

fn transfer_succeeds(&Transfer { from, to, limit, group }: &Transfer<'_>) -> Outcome {
    let millis = limit.as_millis();
    ensure!(
        group.leads(to),
        "{to} to lead within {millis} ms",
        "after a transfer from {from} to {to}, which was up to date: {}",
        (group.text)()
    );
    Ok(())
}

/// A group, two heartbeats after a node that missed an election could hear the new leader.
pub(crate) struct Reconnected<'a> {
    pub(crate) node: Member,
    pub(crate) leader: Member,
    pub(crate) term: Option<u64>,
    pub(crate) group: Group<'a>,
}

fn later_term_is_adopted(&Reconnected { node, leader, term, group }: &Reconnected<'_>) -> Outcome {
    ensure!(
        !group.leads(leader) || group.term(node) >= term,
        "{node} to adopt the later term",
        "two heartbeats after {node} could hear the new leader {leader}: {}",
        (group.text)()
    );
    Ok(())
}

/// A group that checks its quorum, at most `limit` after its leader has lost its majority.
pub(crate) struct LostMajority<'a> {
    pub(crate) leader: Member,
    pub(crate) cut_off: &'a [Member],
    pub(crate) limit: Duration,
    pub(crate) group: Group<'a>,
}

fn leader_steps_down(&LostMajority { leader, cut_off, limit, group }: &LostMajority<'_>) -> Outcome {
    let millis = limit.as_millis();
    ensure!(
        !group.leads(leader),
        "{leader} to step down within {millis} ms",
        "with {} cut off: {}",
        names(cut_off),
        (group.text)()
    );
    Ok(())
}

checks! {
    TermLeaders<'_>: ["live/leader/1" => one_leader_per_term];
    AfterTimeouts<'_>: [
        "live/leader/2" => leader_with_a_majority_stays,
        "live/leader/3" => one_follower_cannot_depose_it,
        "kraft/prevote/1" => minority_stays_in_its_term,
    ];
    Transfer<'_>: ["live/transfer/1" => transfer_succeeds];
    Reconnected<'_>: ["kraft/epoch/1" => later_term_is_adopted];
    LostMajority<'_>: ["kraft/check-quorum/1" => leader_steps_down];
}
