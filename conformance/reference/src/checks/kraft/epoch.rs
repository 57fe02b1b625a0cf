//! Starts, epochs, leaders, resignations, and the reasons for which a node changes its role.

use std::fmt::Display;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{
    BeginQuorumEpochRequest, Effect, ElectionState, EndQuorumEpochRequest, Input, OpenError, Quorum, Request,
    Response, RoleName,
};
use highwater_core::{Epoch, Instant, NodeId};

use super::Defect;
use super::model::{Model, Sent};

/// An attempt to start a node.
pub(crate) struct Start<'a> {
    /// The node and what it has stored.
    pub(crate) node: &'a dyn Display,
    /// Whether the driver has made its files contradict each other or the configuration.
    pub(crate) is_damaged: bool,
    pub(crate) error: Option<&'a OpenError>,
}

fn starts_exactly_from_consistent_files(&Start { node, is_damaged, error }: &Start<'_>) -> Outcome {
    match error {
        Some(error) => ensure!(is_damaged, "it to start", "{node} refusing to start: {error}"),
        None => ensure!(!is_damaged, "a refusal", "{node} starting"),
    }
    Ok(())
}

/// Why a node with fixed voters must ignore a BeginQuorumEpoch or EndQuorumEpoch request, if it must.
pub(crate) fn announcement_defect(
    epoch: Epoch,
    leader: NodeId,
    own: ElectionState,
    other_voters: &[NodeId],
) -> Option<Defect> {
    if epoch < own.epoch {
        Some(Defect::OtherEpoch)
    } else if !other_voters.contains(&leader) {
        Some(Defect::NotAVoter)
    } else {
        (epoch == own.epoch && own.leader.is_some_and(|known| known != leader)).then_some(Defect::OtherLeader)
    }
}

/// A node with fixed voters, before and after a BeginQuorumEpoch or EndQuorumEpoch request.
pub(crate) struct Announcement<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) request_name: &'a str,
    pub(crate) epoch: Epoch,
    pub(crate) leader: NodeId,
    pub(crate) other_voters: &'a [NodeId],
    pub(crate) before: &'a Quorum,
    pub(crate) after: &'a Quorum,
}

impl Announcement<'_> {
    fn is_ignored_for(&self, defect: Defect) -> Outcome {
        let Self { node, request_name, epoch, leader, other_voters, before, after } = *self;
        ensure!(
            announcement_defect(epoch, leader, before.election(), other_voters) != Some(defect)
                || (after.election(), after.leader()) == (before.election(), before.leader()),
            "it to obey only the leader of its epoch or a later one",
            "{node} in epoch {} obeying {request_name} of {leader} for epoch {epoch}",
            before.epoch()
        );
        Ok(())
    }
}

fn leader_of_an_older_epoch_is_ignored(announcement: &Announcement<'_>) -> Outcome {
    announcement.is_ignored_for(Defect::OtherEpoch)
}

fn leader_that_is_no_voter_is_ignored(announcement: &Announcement<'_>) -> Outcome {
    announcement.is_ignored_for(Defect::NotAVoter)
}

fn second_leader_is_ignored(announcement: &Announcement<'_>) -> Outcome {
    announcement.is_ignored_for(Defect::OtherLeader)
}

/// What makes a node take a step.
#[derive(Clone, Copy)]
pub(crate) enum Trigger<'a> {
    Start,
    Time,
    Input(&'a Input),
    Other,
}

/// A step of a node with fixed voters.
pub(crate) struct RoleChange<'a> {
    /// The node before the step, with the input's vote counted.
    pub(crate) model: &'a Model,
    pub(crate) trigger: Trigger<'a>,
    pub(crate) after: &'a Quorum,
    pub(crate) effects: &'a [Effect],
    /// The latest epoch that it has been told of.
    pub(crate) known_epoch: Epoch,
    /// Whether the input names a later epoch or a leader.
    pub(crate) has_updates: bool,
}

impl RoleChange<'_> {
    pub(crate) fn campaigns(&self) -> bool {
        self.after.election().epoch == self.known_epoch + 1
            && matches!(self.after.role(), RoleName::Candidate | RoleName::Leader)
    }

    fn is_told_to_resign(&self) -> bool {
        self.model.leads() && matches!(self.trigger, Trigger::Input(Input::Resign))
    }

    fn is_timeout(&self) -> bool {
        matches!(self.trigger, Trigger::Time)
    }

    /// The role that it gives up by its own decision, unless that is in order to lead.
    pub(crate) fn abandoned_role(&self) -> Option<RoleName> {
        let (was, is) = (self.model.role, self.after.role());
        let stays = is == was && self.after.epoch() == self.model.election.epoch;
        let is_forced =
            matches!(self.trigger, Trigger::Start) || self.has_updates || self.is_told_to_resign();
        (!stays && !is_forced && is != RoleName::Leader).then_some(was)
    }

    fn has_reason(&self, has_reason: bool, expected: &str) -> Outcome {
        ensure!(
            has_reason,
            "{expected}",
            "a node that goes from {:?} to {:?}",
            self.model.role,
            self.after.role()
        );
        Ok(())
    }
}

fn exactly_non_voters_are_observers(change: &RoleChange<'_>) -> Outcome {
    let role = change.after.role();
    ensure!(
        (role == RoleName::Observer) != change.model.is_voter,
        "exactly the nodes that are not voters to be observers",
        "the role {role:?}"
    );
    Ok(())
}

fn only_a_campaign_starts_an_epoch(change: &RoleChange<'_>) -> Outcome {
    let (epoch, known) = (change.after.election().epoch, change.known_epoch);
    ensure!(
        (epoch <= known || change.campaigns()) && change.after.epoch() == epoch,
        "epoch {known}, or a campaign in the next",
        "a node in epoch {epoch}"
    );
    Ok(())
}

fn leader_resigns_when_told(change: &RoleChange<'_>) -> Outcome {
    let role = change.after.role();
    ensure!(
        !change.is_told_to_resign() || role == RoleName::Resigned,
        "it to resign",
        "a node that is {role:?} after it was told to resign"
    );
    Ok(())
}

fn resignation_names_the_successors(change: &RoleChange<'_>) -> Outcome {
    let RoleChange { model, trigger, after, effects, .. } = *change;
    if !model.leads() || after.role() != RoleName::Resigned || matches!(trigger, Trigger::Start) {
        return Ok(());
    }
    let reached = |id: &NodeId| model.in_role.reached.get(id).copied().unwrap_or_default();
    let names_successors = |effect: &&Effect| match effect {
        Effect::Send { request: Request::EndQuorumEpoch(end), .. } => {
            let is_sorted = end.successors.is_sorted_by(|one, next| reached(one).1 >= reached(next).0);
            is_sorted && model.others.iter().all(|id| end.successors.contains(id))
        }
        _ => false,
    };
    ensure!(
        effects.iter().filter(names_successors).count() >= model.others.len(),
        "every voter to be told the successors, the most caught-up first",
        "a resignation with {effects:?}"
    );
    Ok(())
}

fn leader_gives_up_only_at_a_timeout(change: &RoleChange<'_>) -> Outcome {
    let Some(RoleName::Leader) = change.abandoned_role() else { return Ok(()) };
    change.has_reason(change.is_timeout(), "it to lead until a timeout")
}

fn follower_stays_while_its_leader_responds(change: &RoleChange<'_>) -> Outcome {
    let (Some(RoleName::Follower), model) = (change.abandoned_role(), change.model) else { return Ok(()) };
    let is_silent =
        model.in_epoch.resigned || model.now >= model.in_role.answered_at + model.config.fetch_timeout;
    change.has_reason(
        is_silent && (change.is_timeout() || change.campaigns()),
        "it to follow until its leader resigns or is silent for the fetch timeout",
    )
}

fn pre_vote_lasts_until_it_is_decided(change: &RoleChange<'_>) -> Outcome {
    let (Some(RoleName::Prospective), model) = (change.abandoned_role(), change.model) else { return Ok(()) };
    let is_over = change.is_timeout() && model.now >= model.in_role.since + model.config.election_timeout;
    let is_lost = model.config.voters.len() - model.in_role.answered.len() < model.majority();
    change.has_reason(
        is_over || is_lost || change.campaigns() || change.after.role() == RoleName::Voted,
        "the round to last until it is won, lost or timed out",
    )
}

fn other_roles_end_for_a_reason(change: &RoleChange<'_>) -> Outcome {
    match change.abandoned_role() {
        None | Some(RoleName::Leader | RoleName::Follower | RoleName::Prospective) => Ok(()),
        Some(_) => change.has_reason(
            change.is_timeout() || change.campaigns() || change.after.role() == RoleName::Voted,
            "a timeout, a campaign or a vote as the reason",
        ),
    }
}

/// What a node with fixed voters makes of the leader that it was told of.
pub(crate) struct KnownLeader<'a> {
    /// The node before the step, with the leader that it must know after it.
    pub(crate) model: &'a Model,
    pub(crate) trigger: Trigger<'a>,
    pub(crate) after: &'a Quorum,
    /// The leader of its epoch that the input names.
    pub(crate) named: Option<NodeId>,
}

/// Whether an observer has a reason to forget its leader.
fn has_lost_its_leader(&KnownLeader { model, trigger, .. }: &KnownLeader<'_>) -> bool {
    let (error, epoch) = match trigger {
        Trigger::Time => return model.now >= model.in_role.answered_at + model.config.fetch_timeout,
        Trigger::Input(Input::Request { request: Request::EndQuorumEpoch(_), .. }) => return true,
        Trigger::Input(Input::Response { response: Response::Fetch(it), .. }) => (it.error, it.epoch),
        Trigger::Input(Input::Response { response: Response::FetchSnapshot(it), .. }) => (it.error, it.epoch),
        _ => return false,
    };
    error.is_some() && epoch > model.election.epoch
}

fn leader_is_remembered(known: &KnownLeader<'_>) -> Outcome {
    let (found, leader) = (known.after.election().leader, known.model.in_epoch.leader);
    ensure!(
        found == leader || !known.model.is_voter && found.is_none() && has_lost_its_leader(known),
        "{leader:?}",
        "{found:?} as the leader"
    );
    Ok(())
}

fn voter_follows_the_leader(&KnownLeader { model, after, named, .. }: &KnownLeader<'_>) -> Outcome {
    let must_follow =
        model.is_voter && named.is_some() && named == model.in_epoch.leader && !model.in_epoch.resigned;
    let role = after.role();
    ensure!(
        !must_follow || role == RoleName::Follower,
        "it to follow",
        "a node that is {role:?} after it learned who leads"
    );
    Ok(())
}

/// The leader that a node names to others.
pub(crate) struct NamedLeader<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) named: Option<NodeId>,
    /// The leader of its epoch, if it knows one.
    pub(crate) elected: Option<NodeId>,
    /// Whether it knows that this leader has resigned.
    pub(crate) has_resigned: bool,
}

fn resigned_leader_is_not_named(
    &NamedLeader { node, named, elected, has_resigned }: &NamedLeader<'_>,
) -> Outcome {
    let expected = elected.filter(|_| !has_resigned);
    ensure!(
        named == expected,
        "{expected:?}: the epoch's leader, until it resigns",
        "{node} naming {named:?} as the leader"
    );
    Ok(())
}

/// The epoch and the leader in a response to a Vote, BeginQuorumEpoch or EndQuorumEpoch request.
pub(crate) struct ResponseHint<'a> {
    pub(crate) hint: (Epoch, Option<NodeId>),
    pub(crate) after: &'a Quorum,
}

fn response_names_epoch_and_leader(&ResponseHint { hint, after }: &ResponseHint<'_>) -> Outcome {
    let own = (after.epoch(), after.leader());
    ensure!(hint == own, "its own, {own:?}", "a response with the epoch and leader {hint:?}");
    Ok(())
}

/// A follower has just been told that its leader resigns.
pub(crate) struct Successor {
    /// Its index among the successors.
    pub(crate) place: Option<usize>,
    pub(crate) now: Instant,
    /// Its next timer.
    pub(crate) deadline: Option<Instant>,
}

fn later_successor_waits(&Successor { place, now, deadline }: &Successor) -> Outcome {
    ensure!(
        place <= Some(0) || deadline > Some(now),
        "it to wait for the first",
        "a later successor that campaigns at once"
    );
    Ok(())
}

/// What a leader that has resigned sends when its retry timer fires, without having had a response.
pub(crate) struct ResignationRetry<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) sent: Option<&'a Request>,
}

fn resignation_is_repeated(&ResignationRetry { node, sent }: &ResignationRetry<'_>) -> Outcome {
    ensure!(
        matches!(sent, Some(Request::EndQuorumEpoch(_))),
        "its followers to be told",
        "{node} not retrying an EndQuorumEpoch that got no response"
    );
    Ok(())
}

fn only_the_leader_announces(sent: &Sent<'_, BeginQuorumEpochRequest>) -> Outcome {
    let Sent { model, to, request } = *sent;
    ensure!(
        model.leads()
            && model.saved.leader == Some(model.me())
            && request.leader == model.me()
            && sent.is_to(request.voter)
            && sent.is_to_a_peer_in(request.epoch),
        "only the stored leader to announce its epoch, to another voter",
        "{request:?} sent to {to}"
    );
    Ok(())
}

fn only_the_former_leader_resigns(sent: &Sent<'_, EndQuorumEpochRequest>) -> Outcome {
    let Sent { model, to, request } = *sent;
    ensure!(
        !model.leads()
            && model.saved.leader == Some(model.me())
            && request.leader == model.me()
            && !request.successors.contains(&model.me())
            && sent.is_to_a_peer_in(request.epoch),
        "only the former leader to end its epoch, with other nodes as successors",
        "{request:?} sent to {to}"
    );
    Ok(())
}

/// A node's epoch when it sends a request or ends a step.
pub(crate) struct EpochInUse {
    pub(crate) epoch: Epoch,
    pub(crate) saved: ElectionState,
}

fn epoch_is_stored(&EpochInUse { epoch, saved }: &EpochInUse) -> Outcome {
    ensure!(
        epoch == saved.epoch,
        "the epoch to be stored first",
        "a node in epoch {epoch} that has stored {saved:?}"
    );
    Ok(())
}

checks! {
    Start<'_>: ["kraft/epoch/9" => starts_exactly_from_consistent_files];
    Announcement<'_>: [
        "kraft/fetch/2" => leader_of_an_older_epoch_is_ignored,
        "kraft/observers/1" => leader_that_is_no_voter_is_ignored,
        "kraft/safety/1" => second_leader_is_ignored,
    ];
    RoleChange<'_>: [
        "kraft/observers/1" => exactly_non_voters_are_observers,
        "kraft/epoch/1" => only_a_campaign_starts_an_epoch,
        "kraft/epoch/5" => leader_resigns_when_told,
        "kraft/epoch/5" => resignation_names_the_successors,
        "kraft/check-quorum/1" => leader_gives_up_only_at_a_timeout,
        "kraft/prevote/1" => follower_stays_while_its_leader_responds,
        "kraft/vote/7" => pre_vote_lasts_until_it_is_decided,
        "kraft/liveness/1" => other_roles_end_for_a_reason,
    ];
    KnownLeader<'_>: ["kraft/epoch/4" => leader_is_remembered, "kraft/epoch/4" => voter_follows_the_leader];
    NamedLeader<'_>: ["kraft/epoch/8" => resigned_leader_is_not_named];
    ResponseHint<'_>: ["kraft/epoch/6" => response_names_epoch_and_leader];
    Successor: ["kraft/epoch/5" => later_successor_waits];
    ResignationRetry<'_>: ["kraft/epoch/5" => resignation_is_repeated];
    Sent<'_, BeginQuorumEpochRequest>: ["kraft/epoch/4" => only_the_leader_announces];
    Sent<'_, EndQuorumEpochRequest>: ["kraft/epoch/5" => only_the_former_leader_resigns];
    EpochInUse: ["kraft/epoch/7" => epoch_is_stored];
}
