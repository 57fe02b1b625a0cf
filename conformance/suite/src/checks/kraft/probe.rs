//! The responses of a KRaft node to requests that change nothing. They follow from its state.

use super::state::NodeState;
use crate::checks;
use crate::checks::{Mismatch, Outcome};
use crate::scenario::Role;
use crate::targets::probe::ProbeResponse;

/// A node's response to a request.
#[derive(Clone, Copy)]
pub(crate) struct Response<'a> {
    pub(crate) response: &'a ProbeResponse,
    /// Describes the node, the request and the response.
    pub(crate) finding: &'a dyn Fn() -> String,
}

impl Response<'_> {
    fn is(self, expected: &ProbeResponse) -> Outcome {
        if expected.is_met_by(self.response) { Ok(()) } else { self.is_not(expected.to_string()) }
    }

    fn is_refusal(self, error: &str) -> Outcome {
        self.is(&ProbeResponse::Refused { error: error.to_owned() })
    }

    fn is_not(self, expected: impl Into<String>) -> Outcome {
        Err(Mismatch::new((self.finding)(), expected))
    }
}

/// A node has responded to a fetch.
pub(crate) struct FetchProbe<'a> {
    pub(crate) state: &'a NodeState,
    pub(crate) epoch: u64,
    pub(crate) offset: u64,
    pub(crate) last_epoch: u64,
    pub(crate) response: Response<'a>,
}

fn only_the_epochs_leader_serves(&FetchProbe { state, epoch, response, .. }: &FetchProbe<'_>) -> Outcome {
    if epoch > state.epoch {
        response.is_refusal("UNKNOWN_LEADER_EPOCH")
    } else if epoch < state.epoch {
        response.is_refusal("FENCED_LEADER_EPOCH")
    } else if state.role != Role::Leader {
        response.is_refusal("NOT_LEADER_OR_FOLLOWER")
    } else {
        Ok(())
    }
}

fn leader_serves_only_a_matching_position(probe: &FetchProbe<'_>) -> Outcome {
    let FetchProbe { state, offset, last_epoch, response, .. } = *probe;
    let Some((epoch, end)) = state.end_of(last_epoch).filter(|_| state.leads(probe.epoch)) else {
        return Ok(());
    };
    if epoch != last_epoch || offset > end {
        response.is(&ProbeResponse::Diverging { epoch: epoch as i64, end: end as i64 })
    } else if matches!(response.response, ProbeResponse::Records { .. }) {
        Ok(())
    } else {
        response.is_not("records")
    }
}

/// What speaks against a request for a vote.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The node has voted for another candidate, or knows the epoch's leader.
    EpochIsTaken,
    /// It asks the leader for a pre-vote.
    NodeLeads,
    OlderEpoch,
    /// The candidate's log is less up to date than the node's.
    OlderLog,
}

/// A node has responded to a request for its vote or pre-vote.
pub(crate) struct VoteProbe<'a> {
    pub(crate) obstacle: Obstacle,
    pub(crate) response: Response<'a>,
}

impl VoteProbe<'_> {
    fn is_denied_for(&self, obstacle: Obstacle) -> Outcome {
        if self.obstacle == obstacle { self.response.is(&ProbeResponse::Denied) } else { Ok(()) }
    }
}

fn second_candidate_is_denied(probe: &VoteProbe<'_>) -> Outcome {
    probe.is_denied_for(Obstacle::EpochIsTaken)
}

fn leader_denies_pre_votes(probe: &VoteProbe<'_>) -> Outcome {
    probe.is_denied_for(Obstacle::NodeLeads)
}

fn older_log_is_denied(probe: &VoteProbe<'_>) -> Outcome {
    probe.is_denied_for(Obstacle::OlderLog)
}

fn older_epoch_is_fenced(probe: &VoteProbe<'_>) -> Outcome {
    if probe.obstacle == Obstacle::OlderEpoch {
        probe.response.is_refusal("FENCED_LEADER_EPOCH")
    } else {
        Ok(())
    }
}

checks! {
    FetchProbe<'_>: [
        "kraft/fetch/2" => only_the_epochs_leader_serves,
        "kraft/fetch/3" => leader_serves_only_a_matching_position,
    ];
    VoteProbe<'_>: [
        "kraft/vote/1" => second_candidate_is_denied,
        "kraft/prevote/1" => leader_denies_pre_votes,
        "kraft/vote/2" => older_log_is_denied,
        "kraft/vote/4" => older_epoch_is_fenced,
    ];
}
