//! What a node must do, and by when.

use std::fmt::Display;
use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{Effect, Request, Response, RoleName};
use highwater_core::{Instant, NodeId};

use super::model::Model;

/// A node that is not waiting for a flush, and whose timers have fired on time.
pub(crate) struct RoleTimeout<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) role: RoleName,
    /// When it had to give up that role at the latest.
    pub(crate) due: Option<Instant>,
    pub(crate) now: Instant,
    pub(crate) leader_has_resigned: bool,
}

fn role_ends_in_time(&RoleTimeout { node, role, due, now, .. }: &RoleTimeout<'_>) -> Outcome {
    ensure!(due.is_none_or(|due| now <= due), "it to move on", "{node} still {role:?} after its timeout");
    Ok(())
}

fn successor_campaigns_in_time(timeout: &RoleTimeout<'_>) -> Outcome {
    if timeout.leader_has_resigned { role_ends_in_time(timeout) } else { Ok(()) }
}

/// A node that has led, and when voters last fetched from it.
pub(crate) struct QuorumCheck<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) leads: bool,
    /// Every timer before this time has fired.
    pub(crate) now: Instant,
    pub(crate) fetch_timeout: Duration,
    /// The earliest and the latest time at which it can have last counted fetches from a majority. `None` for
    /// the only voter.
    pub(crate) majority_fetched: Option<(Instant, Instant)>,
}

fn leader_resigns_exactly_without_a_majority(check: &QuorumCheck<'_>) -> Outcome {
    let QuorumCheck { node, leads, now, fetch_timeout, majority_fetched } = *check;
    let limit = fetch_timeout * 3 / 2;
    ensure!(
        !leads || majority_fetched.is_none_or(|(_, latest)| now <= latest + limit),
        "it to resign",
        "{node} leading more than 1.5 fetch timeouts after a majority last fetched"
    );
    ensure!(
        leads || majority_fetched.is_some_and(|(earliest, _)| now >= earliest + limit),
        "it to keep leading",
        "{node} resigning less than 1.5 fetch timeouts after it heard a majority"
    );
    Ok(())
}

/// A request that a node must repeat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owed {
    BeginQuorumEpoch,
    EndQuorumEpoch,
    Vote,
    Fetch,
    /// A fetch that asks who leads.
    LeaderSearch,
}

impl Model {
    /// The request that it must keep sending to a voter, if any.
    pub(crate) fn owes(&self, voter: NodeId) -> Option<Owed> {
        let is_open = !self.in_role.granted.contains(&voter) && !self.in_role.answered.contains(&voter);
        match (self.role, self.followed()) {
            (RoleName::Leader, _) => Some(Owed::BeginQuorumEpoch),
            (RoleName::Resigned, _) => is_open.then_some(Owed::EndQuorumEpoch),
            (RoleName::Prospective | RoleName::Candidate, _) => is_open.then_some(Owed::Vote),
            _ if self.awaits_flush() => None,
            (_, Some(leader)) => {
                let waits = self.in_epoch.resigned || self.in_role.complete.is_some();
                (leader == voter && !waits).then_some(Owed::Fetch)
            }
            (_, None) => Some(Owed::LeaderSearch),
        }
    }
}

/// A node owes a voter a request.
#[derive(Clone, Copy)]
pub(crate) struct Silence<'a> {
    pub(crate) model: &'a Model,
    pub(crate) voter: NodeId,
    pub(crate) owed: Owed,
    /// When it last sent that voter one, or had no reason to.
    pub(crate) since: Instant,
}

impl Silence<'_> {
    fn ends_in_time_for(&self, owed: Owed) -> Outcome {
        if self.owed != owed {
            return Ok(());
        }
        let (Self { model, voter, since, .. }, config) = (*self, &self.model.config);
        let retry = config.request_timeout + 2 * config.retry_backoff;
        let limit = match owed {
            Owed::BeginQuorumEpoch => config.fetch_timeout,
            Owed::EndQuorumEpoch | Owed::Vote => retry,
            Owed::Fetch => config.fetch_timeout * 3 / 4,
            Owed::LeaderSearch => retry * config.voters.len() as u32,
        };
        ensure!(
            model.now <= since + limit,
            "one within {limit:?}",
            "a node that is {:?} and sends {voter} no request",
            model.role
        );
        Ok(())
    }
}

fn leader_repeats_its_announcement(silence: &Silence<'_>) -> Outcome {
    silence.ends_in_time_for(Owed::BeginQuorumEpoch)
}

fn former_leader_repeats_its_resignation(silence: &Silence<'_>) -> Outcome {
    silence.ends_in_time_for(Owed::EndQuorumEpoch)
}

fn candidate_repeats_its_request(silence: &Silence<'_>) -> Outcome {
    silence.ends_in_time_for(Owed::Vote)
}

fn follower_keeps_fetching(silence: &Silence<'_>) -> Outcome {
    silence.ends_in_time_for(Owed::Fetch)
}

fn search_for_the_leader_goes_on(silence: &Silence<'_>) -> Outcome {
    silence.ends_in_time_for(Owed::LeaderSearch)
}

/// A node without a leader has had no response for many retries.
pub(crate) struct LeaderSearch<'a> {
    pub(crate) node: &'a dyn Display,
    /// The other voters, and its bootstrap servers.
    pub(crate) known: &'a [NodeId],
    pub(crate) requested: &'a [NodeId],
}

fn every_known_node_is_asked(&LeaderSearch { node, known, requested }: &LeaderSearch<'_>) -> Outcome {
    for id in known {
        ensure!(
            requested.contains(id),
            "it to ask every voter in turn",
            "{node} never asking {id} who leads"
        );
    }
    Ok(())
}

/// A node has begun to campaign, to lead or to resign.
pub(crate) struct NewRole<'a> {
    pub(crate) role: RoleName,
    pub(crate) other_voters: &'a [NodeId],
    /// The effects of that step.
    pub(crate) effects: &'a [Effect],
}

fn every_voter_is_told(&NewRole { role, other_voters, effects }: &NewRole<'_>) -> Outcome {
    for voter in other_voters {
        ensure!(
            effects.iter().any(|effect| matches!(effect, Effect::Send { to, .. } if to == voter)),
            "a request to every other voter",
            "a node that becomes {role:?} and does not tell {voter}"
        );
    }
    Ok(())
}

/// A request that cannot wait, and the response in the same step.
pub(crate) struct Reply<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) request: &'a Request,
    pub(crate) response: Option<&'a Response>,
}

fn request_is_answered(&Reply { node, request, response }: &Reply<'_>) -> Outcome {
    let is_answered = matches!(
        (request, response),
        (Request::Vote(_), Some(Response::Vote(_)))
            | (Request::BeginQuorumEpoch(_), Some(Response::BeginQuorumEpoch(_)))
            | (Request::EndQuorumEpoch(_), Some(Response::EndQuorumEpoch(_)))
            | (Request::Fetch(_), Some(Response::Fetch(_)))
            | (Request::FetchSnapshot(_), Some(Response::FetchSnapshot(_)))
    );
    ensure!(is_answered, "a response of that kind", "{node} answering {request:?} with {response:?}");
    Ok(())
}

checks! {
    RoleTimeout<'_>: ["kraft/epoch/5" => successor_campaigns_in_time, "kraft/liveness/1" => role_ends_in_time];
    QuorumCheck<'_>: ["kraft/check-quorum/1" => leader_resigns_exactly_without_a_majority];
    Silence<'_>: [
        "kraft/epoch/4" => leader_repeats_its_announcement,
        "kraft/epoch/5" => former_leader_repeats_its_resignation,
        "kraft/liveness/1" => candidate_repeats_its_request,
        "kraft/liveness/2" => follower_keeps_fetching,
        "kraft/epoch/6" => search_for_the_leader_goes_on,
    ];
    LeaderSearch<'_>: ["kraft/epoch/6" => every_known_node_is_asked];
    NewRole<'_>: ["kraft/liveness/1" => every_voter_is_told];
    Reply<'_>: ["kraft/liveness/1" => request_is_answered];
}
