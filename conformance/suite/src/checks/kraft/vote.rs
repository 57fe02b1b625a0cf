//! Votes, pre-votes and elections.

use std::fmt::{self, Display};

use super::state::NodeState;
use super::voters::VoterSet;
use super::{Epoch, Offset, is_majority};
use crate::checks::Outcome;
use crate::scenario::Member;
use crate::wording::names;
use crate::{checks, ensure};

/// The last epoch and the end offset of a log, by which votes compare logs.
#[derive(Clone, Copy)]
pub struct LogEnd<'a> {
    position: (Epoch, Offset),
    /// The whole log, if the target shows it.
    state: Option<&'a NodeState>,
}

impl<'a> LogEnd<'a> {
    /// The end of a log whose records are not visible.
    pub fn new(last_epoch: impl Into<Epoch>, end: impl Into<Offset>) -> Self {
        Self { position: (last_epoch.into(), end.into()), state: None }
    }

    pub(crate) fn of(state: &'a NodeState) -> Option<Self> {
        state.tail().map(|(last_epoch, end)| Self { state: Some(state), ..Self::new(last_epoch, end) })
    }
}

impl Display for LogEnd<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.state {
            Some(state) => f.write_str(&state.log_text()),
            None => write!(f, "a log that ends at {} in epoch {}", self.position.1, self.position.0),
        }
    }
}

/// A voter's decision on a valid request for its vote or pre-vote.
pub struct Vote<'a> {
    /// The voter.
    pub node: &'a dyn Display,
    /// The epoch of the request.
    pub epoch: Epoch,
    /// Who asks.
    pub candidate: Member,
    /// Whether it asks for a pre-vote.
    pub is_pre_vote: bool,
    /// The decision.
    pub granted: bool,
    /// The voter's log and the candidate's, if both are known.
    pub logs: Option<(LogEnd<'a>, LogEnd<'a>)>,
    /// Whom the voter has already voted for in that epoch.
    pub earlier_vote: Option<Member>,
    /// For a vote, whether the voter knows the epoch's leader. For a pre-vote, whether it leads or hears from
    /// its leader. `None` if that is not known.
    pub has_leader: Option<bool>,
}

impl Vote<'_> {
    fn is_up_to_date(&self) -> Option<bool> {
        self.logs.map(|(own, theirs)| theirs.position >= own.position)
    }

    fn other_vote(&self) -> Option<Member> {
        self.earlier_vote.filter(|first| *first != self.candidate && !self.is_pre_vote)
    }

    /// Whether it is known that nothing speaks against the request.
    fn must_be_granted(&self) -> bool {
        self.is_up_to_date() == Some(true) && self.has_leader == Some(false) && self.other_vote().is_none()
    }
}

fn log_is_up_to_date(vote: &Vote<'_>) -> Outcome {
    let Vote { node, candidate, granted: true, logs: Some((own, theirs)), .. } = vote else { return Ok(()) };
    ensure!(
        vote.is_up_to_date() == Some(true),
        "a vote only for a log at least as up to date",
        "{node} with {own}, voting for {candidate} with {theirs}"
    );
    Ok(())
}

fn one_vote_per_epoch(vote: &Vote<'_>) -> Outcome {
    let (Vote { node, epoch, candidate, .. }, Some(first)) = (vote, vote.other_vote()) else { return Ok(()) };
    ensure!(
        !vote.granted,
        "one vote in an epoch",
        "{node} voting for {candidate} in epoch {epoch}, in which it has voted for {first}"
    );
    Ok(())
}

fn no_vote_once_the_leader_is_known(vote: &Vote<'_>) -> Outcome {
    let Vote { node, epoch, candidate, is_pre_vote: false, granted: true, .. } = vote else { return Ok(()) };
    ensure!(
        vote.has_leader != Some(true),
        "no vote once it knows the epoch's leader",
        "{node} voting for {candidate} in epoch {epoch}"
    );
    Ok(())
}

fn first_candidate_gets_the_vote(vote: &Vote<'_>) -> Outcome {
    let Vote { node, is_pre_vote: false, granted: false, .. } = vote else { return Ok(()) };
    ensure!(!vote.must_be_granted(), "a vote for the first candidate whose log is up to date", "{node}");
    Ok(())
}

fn pre_vote_is_granted_only_without_a_leader(vote: &Vote<'_>) -> Outcome {
    let Vote { node, candidate, is_pre_vote: true, granted, .. } = *vote else { return Ok(()) };
    ensure!(
        !granted || vote.has_leader != Some(true),
        "a refusal while it has a leader that responds",
        "{node} granting a pre-vote to {candidate}"
    );
    ensure!(
        granted || !vote.must_be_granted(),
        "a grant, since it has no leader that responds",
        "{node} refusing a pre-vote to {candidate}"
    );
    Ok(())
}

/// A node that has restarted in the epoch in which it stopped.
pub(crate) struct RestartedVoter {
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    /// The vote that it sent in a response in that epoch.
    pub(crate) sent_vote: Option<Member>,
    /// The vote that it reports now.
    pub(crate) voted: Option<Member>,
    pub(crate) epoch_has_leader: bool,
}

fn vote_survives_a_restart(voter: &RestartedVoter) -> Outcome {
    let RestartedVoter { node, epoch, sent_vote: Some(candidate), .. } = voter else { return Ok(()) };
    ensure!(
        voter.voted.is_some() || voter.epoch_has_leader,
        "a vote that was sent in a response to survive a restart",
        "{node} back in epoch {epoch} without its vote for {candidate}"
    );
    Ok(())
}

/// A node has raised its epoch in order to campaign.
pub struct Campaign<'a> {
    /// The candidate.
    pub node: &'a dyn Display,
    /// Its new epoch.
    pub epoch: Epoch,
    /// False if its last record is known not to be on its disk.
    pub has_flushed: bool,
    /// How many voters may have granted it a pre-vote, itself included. `None` without pre-vote.
    pub pre_votes: Option<usize>,
    /// The number of voters.
    pub voters: usize,
}

fn candidate_has_flushed(&Campaign { node, epoch, has_flushed, .. }: &Campaign<'_>) -> Outcome {
    ensure!(has_flushed, "its log to be flushed before it campaigns", "{node} candidate in epoch {epoch}");
    Ok(())
}

fn candidate_has_won_its_pre_vote(
    &Campaign { node, epoch, pre_votes, voters, .. }: &Campaign<'_>,
) -> Outcome {
    ensure!(
        pre_votes.is_none_or(|count| is_majority(count, voters)),
        "a new epoch only after pre-votes from a majority",
        "{node} candidate in epoch {epoch}"
    );
    Ok(())
}

/// A node has become the leader of an epoch.
pub struct Election<'a> {
    /// The new leader.
    pub node: &'a dyn Display,
    /// Its epoch.
    pub epoch: Epoch,
    /// The voters whose vote of that epoch may have reached it, itself included.
    pub votes: &'a [Member],
    /// Its voters.
    pub voters: VoterSet<'a>,
}

fn leader_has_a_majority(&Election { node, epoch, votes, voters }: &Election<'_>) -> Outcome {
    ensure!(
        is_majority(votes.len(), voters.count()),
        "votes of that epoch from more than half of {voters}",
        "{node} leading epoch {epoch} with the votes of {} at most",
        names(votes)
    );
    Ok(())
}

checks! {
    Vote<'_>: [
        "kraft/vote/2" => log_is_up_to_date,
        "kraft/vote/1" => one_vote_per_epoch,
        "kraft/vote/1" => no_vote_once_the_leader_is_known,
        "kraft/vote/1" => first_candidate_gets_the_vote,
        "kraft/prevote/1" => pre_vote_is_granted_only_without_a_leader,
    ];
    RestartedVoter: ["kraft/vote/3" => vote_survives_a_restart];
    Campaign<'_>: [
        "kraft/flush/3" => candidate_has_flushed,
        "kraft/prevote/1" => candidate_has_won_its_pre_vote,
    ];
    Election<'_>: ["kraft/vote/5" => leader_has_a_majority];
}
