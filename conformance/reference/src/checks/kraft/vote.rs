//! Requests for votes, and what must be stored before a message is sent. The suite checks the decisions.

use std::fmt::Display;

use highwater_conformance_suite::checks::kraft::vote::{LogEnd, Vote};
use highwater_conformance_suite::checks::{Observation, Outcome, Violation};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{ElectionState, QuorumError, ReplicaKey, RoleName, VoteRequest, VoteResponse};
use highwater_core::{Epoch, LogView, NodeId};

use super::model::Sent;
use super::{Defect, is_position, member, names};

/// A node that is asked for its vote.
#[derive(Clone, Copy)]
pub(crate) struct Receiver<'a> {
    pub(crate) me: ReplicaKey,
    pub(crate) epoch: Epoch,
    /// Whether others may treat it as a voter.
    pub(crate) may_vote: bool,
    /// Its voters. `None` if they can change, since its set may then be out of date.
    pub(crate) voters: Option<&'a [ReplicaKey]>,
}

impl Receiver<'_> {
    /// Why the request is invalid, if it is.
    pub(crate) fn defect(self, request: &VoteRequest) -> Option<Defect> {
        let VoteRequest { epoch, candidate, voter, last_epoch, last_offset, pre_vote } = *request;
        if !self.may_vote || candidate.id == self.me.id {
            Some(Defect::NotAVoter)
        } else if !names(voter, self.me) {
            Some(Defect::OtherDisk)
        } else if !is_position(last_offset, last_epoch) || last_epoch >= epoch + i32::from(pre_vote) {
            Some(Defect::Position)
        } else if epoch < self.epoch {
            Some(Defect::OtherEpoch)
        } else {
            Defect::of_sender(candidate, self.voters?)
        }
    }
}

/// A node's response to a request for its vote or pre-vote, which may be invalid.
pub(crate) struct VoteExchange<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) receiver: Receiver<'a>,
    pub(crate) request: &'a VoteRequest,
    pub(crate) response: Option<&'a VoteResponse>,
}

impl VoteExchange<'_> {
    /// Checks the exchange and then, if the request is valid, the decision. See [`Vote`] for the arguments.
    pub(crate) fn check_with(
        &self,
        log: &LogView,
        earlier_vote: Option<NodeId>,
        has_leader: Option<bool>,
    ) -> Result<(), Violation> {
        let Self { node, receiver, request, response } = *self;
        self.check()?;
        if receiver.defect(request).is_some() {
            return Ok(());
        }
        let (candidate, granted) = (member(request.candidate.id), response.is_some_and(|it| it.granted));
        let logs =
            (LogEnd::new(log.last_epoch(), log.end()), LogEnd::new(request.last_epoch, request.last_offset));
        let refusing = format_args!("{node} refusing {candidate} its vote in epoch {}", request.epoch);
        Vote {
            node: if granted || request.pre_vote { node } else { &refusing },
            epoch: request.epoch.into(),
            candidate,
            is_pre_vote: request.pre_vote,
            granted,
            logs: Some(logs),
            earlier_vote: earlier_vote.map(member),
            has_leader,
        }
        .check()
    }

    fn is_refused_for(&self, defect: Defect, expected: &str) -> Outcome {
        let Self { node, receiver, request, response } = *self;
        ensure!(
            !response.is_some_and(|response| response.granted) || receiver.defect(request) != Some(defect),
            "a refusal, since {expected}",
            "{node} granting {request:?}"
        );
        Ok(())
    }
}

fn only_voters_vote_and_campaign(exchange: &VoteExchange<'_>) -> Outcome {
    exchange.is_refused_for(Defect::NotAVoter, "one of the two is not a voter")
}

fn other_disk_is_another_voter(exchange: &VoteExchange<'_>) -> Outcome {
    exchange.is_refused_for(Defect::OtherDisk, "the request names another disk")
}

fn impossible_log_is_refused(exchange: &VoteExchange<'_>) -> Outcome {
    exchange.is_refused_for(Defect::Position, "no candidate of that epoch has such a log")
}

fn older_epoch_is_refused(exchange: &VoteExchange<'_>) -> Outcome {
    exchange.is_refused_for(Defect::OtherEpoch, "the epoch is over")
}

fn voter_set_may_be_out_of_date(
    &VoteExchange { node, receiver, request, response }: &VoteExchange<'_>,
) -> Outcome {
    let is_considered = response.is_some_and(|response| response.error.is_none());
    ensure!(
        is_considered || receiver.voters.is_some() || receiver.defect(request).is_some(),
        "it to consider a candidate whatever its own voter set is",
        "{node} answering {request:?} with {response:?}"
    );
    Ok(())
}

/// The error in the response to a Vote, BeginQuorumEpoch or EndQuorumEpoch request.
pub(crate) struct ElectionError {
    pub(crate) defect: Option<Defect>,
    pub(crate) error: Option<QuorumError>,
}

fn exactly_invalid_requests_are_rejected(&ElectionError { defect, error }: &ElectionError) -> Outcome {
    ensure!(
        error.is_some() == defect.is_some(),
        "an error exactly if the request is invalid",
        "the error {error:?} for a request with the defect {defect:?}"
    );
    Ok(())
}

/// A node sends a request for votes or a response to one.
pub(crate) struct VoteMessage<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) epoch: Epoch,
    /// The vote that the message casts.
    pub(crate) vote: Option<ReplicaKey>,
    /// What the node has stored by then.
    pub(crate) saved: ElectionState,
}

fn vote_is_stored_first(&VoteMessage { node, epoch, vote, saved }: &VoteMessage<'_>) -> Outcome {
    ensure!(
        saved.epoch == epoch && (vote.is_none() || saved.voted == vote),
        "the epoch and the vote to be stored first",
        "{node} sending a message of epoch {epoch} with the vote {vote:?}, having stored {saved:?}"
    );
    Ok(())
}

/// A node replaces its stored election state.
pub(crate) struct ElectionSaved {
    pub(crate) old: ElectionState,
    pub(crate) new: ElectionState,
}

fn stored_vote_is_kept(&ElectionSaved { old, new }: &ElectionSaved) -> Outcome {
    ensure!(
        new.epoch > old.epoch || old.voted.is_none() || new.voted == old.voted,
        "one vote in an epoch",
        "{new:?} stored over {old:?}"
    );
    Ok(())
}

/// A node's election state, and the vote that it was seen to cast in that epoch.
pub(crate) struct ReportedVote {
    pub(crate) election: ElectionState,
    pub(crate) cast: Option<NodeId>,
}

fn vote_is_remembered(&ReportedVote { election, cast }: &ReportedVote) -> Outcome {
    let voted = election.voted.map(|voted| voted.id);
    ensure!(
        voted == cast || voted.is_none() && election.leader.is_some(),
        "{cast:?}, for which it voted",
        "a vote for {voted:?}"
    );
    Ok(())
}

fn request_describes_the_candidate(sent: &Sent<'_, VoteRequest>) -> Outcome {
    let (Sent { model, to, request }, log) = (sent, &sent.model.log);
    ensure!(
        (request.candidate, request.last_offset, request.last_epoch)
            == (model.config.me, log.end(), log.last_epoch())
            && request.pre_vote == (model.role == RoleName::Prospective)
            && sent.is_to(request.voter)
            && sent.is_to_a_peer_in(request.epoch),
        "its own epoch, round and log end, sent to another voter",
        "{request:?} sent to {to}"
    );
    Ok(())
}

/// A step has left a node in its round of votes or pre-votes, although it waits for no flush.
pub(crate) struct OpenRound {
    pub(crate) role: RoleName,
    /// The grants that it has received from its voters, its own included.
    pub(crate) votes: usize,
    pub(crate) voters: usize,
}

fn majority_wins_the_round(&OpenRound { role, votes, voters }: &OpenRound) -> Outcome {
    ensure!(
        2 * votes <= voters,
        "it to win its round",
        "a node that is still {role:?} with {votes} of {voters} votes"
    );
    Ok(())
}

/// A node's first election timeout in microseconds, for several seeds.
pub(crate) struct ElectionTimeouts<'a>(pub(crate) &'a [Option<u64>]);

fn timeouts_are_random(&ElectionTimeouts(timeouts): &ElectionTimeouts<'_>) -> Outcome {
    ensure!(
        timeouts.iter().any(|timeout| *timeout != timeouts[0]),
        "a random timeout",
        "the election timeout {:?} at every start",
        timeouts[0]
    );
    Ok(())
}

checks! {
    VoteExchange<'_>: [
        "kraft/observers/1" => only_voters_vote_and_campaign,
        "kraft/epoch/3" => other_disk_is_another_voter,
        "kraft/vote/6" => impossible_log_is_refused,
        "kraft/vote/4" => older_epoch_is_refused,
        "kraft/voters/6" => voter_set_may_be_out_of_date,
    ];
    ElectionError: ["kraft/vote/6" => exactly_invalid_requests_are_rejected];
    VoteMessage<'_>: ["kraft/vote/3" => vote_is_stored_first];
    ElectionSaved: ["kraft/vote/1" => stored_vote_is_kept];
    ReportedVote: ["kraft/vote/1" => vote_is_remembered];
    Sent<'_, VoteRequest>: ["kraft/vote/2" => request_describes_the_candidate];
    OpenRound: ["kraft/vote/5" => majority_wins_the_round];
    ElectionTimeouts<'_>: ["kraft/vote/7" => timeouts_are_random];
}
