//! Voter changes: a node's voter sets, and a leader's answers to requests to change them.

use std::time::Duration;

use highwater_conformance_suite::checks::{Mismatch, Outcome};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::batch::Voter;
use highwater_core::quorum::{
    ChangeError, OpenError, Quorum, ReplicaKey, RoleName, VoteRequest, VoterChange,
};
use highwater_core::{Epoch, Extent, NodeId, Offset, Uuid};

/// The voter sets in a log, each with its offset. The first may be that of a snapshot.
pub(crate) type VoterHistory = [(Offset, Vec<Voter>)];

/// The last voter set below an offset.
pub(crate) fn set_below(history: &VoterHistory, end: Offset) -> Option<&[Voter]> {
    history.iter().rev().find(|(offset, _)| *offset < end).map(|(_, set)| &set[..])
}

/// A core after a step, and the voter sets that its driver has seen.
pub(crate) struct VoterSets<'a> {
    pub(crate) core: &'a Quorum,
    pub(crate) history: &'a VoterHistory,
    /// The last set of the history, or else the configured voters. Sorted.
    pub(crate) voters: &'a [ReplicaKey],
    /// Whether those list the node with its disk.
    pub(crate) is_listed: bool,
}

fn voters_are_the_last_set_in_the_log(&VoterSets { core, history, voters, .. }: &VoterSets<'_>) -> Outcome {
    let found = core.voters().keys();
    ensure!(found == voters, "{voters:?}", "the voters {found:?}");
    let (found, last) = (core.recorded_voters(), history.last().map(|(offset, set)| (*offset, &set[..])));
    ensure!(found == last, "{last:?}", "{found:?} as the last VotersRecord");
    Ok(())
}

fn node_votes_if_its_disk_is_listed(&VoterSets { core, is_listed, .. }: &VoterSets<'_>) -> Outcome {
    ensure!(
        core.is_voter() == is_listed && !(is_listed && core.role() == RoleName::Observer),
        "is_voter = {is_listed}",
        "a node that is {:?}, with is_voter = {}",
        core.role(),
        core.is_voter()
    );
    Ok(())
}

fn snapshot_gets_the_last_set_below_it(&VoterSets { core, history, .. }: &VoterSets<'_>) -> Outcome {
    for end in core.snapshot().map_or(0, |snapshot| snapshot.end)..=core.log().end() {
        let (found, expected) = (core.voters_below(end), set_below(history, end));
        ensure!(found == expected, "{expected:?}", "{found:?} for a snapshot at {end}");
    }
    Ok(())
}

/// A core was given a valid voter set from fetched records or from a snapshot.
pub(crate) struct ReceivedVoters(pub(crate) Result<(), OpenError>);

fn valid_set_is_accepted(ReceivedVoters(result): &ReceivedVoters) -> Outcome {
    ensure!(result.is_ok(), "it to be accepted", "{result:?} for a valid voter set");
    Ok(())
}

/// The records with which a leader opens its epoch.
pub(crate) struct OpeningRecords {
    pub(crate) extent: Extent,
    /// Whether its last voter set is the initial one, which is not in the log.
    pub(crate) has_initial_voters: bool,
}

fn first_leader_copies_the_initial_voters(records: &OpeningRecords) -> Outcome {
    let (count, expected) =
        (records.extent.end - records.extent.base, if records.has_initial_voters { 3 } else { 1 });
    ensure!(count == expected, "{expected}", "an epoch that opens with {count} records");
    Ok(())
}

/// A node asks for a vote.
pub(crate) struct VoteRecipient<'a> {
    pub(crate) to: NodeId,
    pub(crate) request: &'a VoteRequest,
    pub(crate) voters: &'a [ReplicaKey],
}

fn request_names_a_listed_disk(&VoteRecipient { to, request, voters }: &VoteRecipient<'_>) -> Outcome {
    ensure!(
        voters.contains(&request.voter) && request.voter.id == to,
        "a request to one of {voters:?}",
        "{request:?} sent to {to}"
    );
    Ok(())
}

/// The election or fetch timer of a node with a flushed log has fired.
pub(crate) struct ElectionTimeout {
    /// Whether it is a voter, or does not know its removal to be committed.
    pub(crate) may_lead: bool,
    pub(crate) before: RoleName,
    pub(crate) after: RoleName,
}

fn node_that_may_lead_campaigns(&ElectionTimeout { may_lead, before, after }: &ElectionTimeout) -> Outcome {
    let campaigns = matches!(after, RoleName::Prospective | RoleName::Candidate | RoleName::Leader);
    ensure!(
        campaigns || !may_lead || before == RoleName::Prospective,
        "it to campaign",
        "a node that may lead, but is {after:?} after its timeout"
    );
    Ok(())
}

/// A leader has resigned without being told to.
pub(crate) struct Resignation {
    /// Whether it is a voter, or does not know its removal to be committed.
    pub(crate) may_lead: bool,
    /// The time since it was elected or last changed the voters.
    pub(crate) elapsed: Duration,
    pub(crate) fetch_timeout: Duration,
}

/// Only the commit of its removal, or a lack of fetches, ends its epoch.
fn leader_stays_until_it_is_removed(resignation: &Resignation) -> Outcome {
    let Resignation { may_lead, elapsed, fetch_timeout } = *resignation;
    ensure!(
        !may_lead || elapsed >= fetch_timeout,
        "it to lead until its removal is committed",
        "a leader that resigns after {elapsed:?}"
    );
    Ok(())
}

/// A node has been told who leads an epoch in which it knew no leader.
pub(crate) struct LeaderHint<'a> {
    pub(crate) epoch: Epoch,
    pub(crate) leader: NodeId,
    /// Its voters. `None` if they can change, since its set may then be out of date.
    pub(crate) voters: Option<&'a [ReplicaKey]>,
    pub(crate) after: &'a Quorum,
}

fn leader_outside_the_set_is_followed(
    &LeaderHint { epoch, leader, voters, after }: &LeaderHint<'_>,
) -> Outcome {
    let must_follow = voters.is_none_or(|voters| voters.iter().any(|voter| voter.id == leader));
    ensure!(
        ((after.epoch(), after.leader()) == (epoch, Some(leader))) == must_follow,
        "it to follow, unless its voters are static and lack that node",
        "{:?} as the leader after it was told that {leader} leads epoch {epoch}",
        after.leader()
    );
    Ok(())
}

/// A request to change the voters, and the node as it was when it got it.
#[derive(Clone, Copy)]
pub(crate) struct ChangeRequest<'a> {
    pub(crate) change: &'a VoterChange,
    pub(crate) leads: bool,
    pub(crate) committed: Offset,
    pub(crate) epoch_start: Offset,
    pub(crate) log_end: Offset,
    pub(crate) history: &'a VoterHistory,
    /// The last set of the history, or else the configured voters.
    pub(crate) voters: &'a [ReplicaKey],
}

fn is_valid(key: ReplicaKey) -> bool {
    key.id.0 >= 0 && key.directory != Uuid::ZERO
}

impl ChangeRequest<'_> {
    /// The voter set after the change, or every reason to refuse it.
    pub(crate) fn new_voters(&self) -> Result<Vec<Voter>, Vec<ChangeError>> {
        let (change, recorded) = (self.change, self.history.last());
        let mut set = recorded.map_or_else(Vec::new, |(_, set)| set.clone());
        let has = |key: ReplicaKey| set.iter().any(|voter| voter.key == key);
        let mut reasons = vec![
            (!self.leads, ChangeError::NotLeader),
            (self.committed <= self.epoch_start, ChangeError::EpochNotCommitted),
            (recorded.is_some_and(|(offset, _)| *offset >= self.committed), ChangeError::Pending),
            (recorded.is_none() && !matches!(change, VoterChange::Upgrade(_)), ChangeError::Static),
        ];
        match change {
            VoterChange::Add(new) => {
                reasons.push((!is_valid(new.key), ChangeError::InvalidKey));
                let is_duplicate = set.iter().any(|voter| voter.key.id == new.key.id);
                reasons.push((is_duplicate, ChangeError::Duplicate(new.key.id)));
                set.push(new.clone());
            }
            VoterChange::Remove(key) => {
                reasons.push((!is_valid(*key), ChangeError::InvalidKey));
                reasons.push((!has(*key), ChangeError::NotFound));
                set.retain(|voter| voter.key != *key);
                reasons.push((set.is_empty(), ChangeError::LastVoter));
            }
            VoterChange::Update(new) => {
                reasons.push((!has(new.key), ChangeError::NotFound));
                set.iter_mut().filter(|voter| voter.key == new.key).for_each(|voter| *voter = new.clone());
            }
            VoterChange::Upgrade(given) => {
                reasons.push((recorded.is_some(), ChangeError::Upgraded));
                for &ReplicaKey { id, .. } in self.voters {
                    let found = given.iter().find(|voter| voter.key.id == id && is_valid(voter.key));
                    reasons.push((found.is_none(), ChangeError::Absent(id)));
                    set.extend(found.cloned());
                }
            }
            _ => unreachable!("the fuzzer draws no other change"),
        }
        let reasons: Vec<ChangeError> =
            reasons.into_iter().filter(|(applies, _)| *applies).map(|(_, error)| error).collect();
        if reasons.is_empty() { Ok(set) } else { Err(reasons) }
    }
}

/// A node's answer to a request to change the voters.
pub(crate) struct ChangeResponse<'a> {
    pub(crate) request: &'a ChangeRequest<'a>,
    /// The replica that it wanted to catch up first.
    pub(crate) awaited: Option<ReplicaKey>,
    pub(crate) result: &'a Result<Extent, ChangeError>,
}

fn added_voter_must_catch_up(&ChangeResponse { request, awaited, .. }: &ChangeResponse<'_>) -> Outcome {
    let added = if let VoterChange::Add(voter) = request.change { Some(voter.key) } else { None };
    ensure!(awaited == added, "{added:?}", "{awaited:?} as the node to wait for before {:?}", request.change);
    Ok(())
}

fn exactly_valid_changes_are_made(&ChangeResponse { request, result, .. }: &ChangeResponse<'_>) -> Outcome {
    match (result, request.new_voters()) {
        (Ok(_), Ok(_)) => Ok(()),
        (Err(error), Err(reasons)) if reasons.contains(error) => Ok(()),
        (_, expected) => {
            Err(Mismatch::new(format!("{result:?} for {:?}", request.change), format!("{expected:?}")))
        }
    }
}

fn own_epoch_is_committed_first(response: &ChangeResponse<'_>) -> Outcome {
    let is_early =
        response.request.new_voters().is_err_and(|reasons| reasons == [ChangeError::EpochNotCommitted]);
    if is_early { exactly_valid_changes_are_made(response) } else { Ok(()) }
}

fn change_is_appended_to_the_log(&ChangeResponse { request, result, .. }: &ChangeResponse<'_>) -> Outcome {
    let (Ok(extent), ChangeRequest { change, log_end, .. }) = (result, *request) else { return Ok(()) };
    let end = log_end + if matches!(change, VoterChange::Upgrade(_)) { 2 } else { 1 };
    ensure!(
        (extent.base, extent.end) == (log_end, end),
        "the offsets {log_end} to {end}",
        "{change:?} at {extent:?}"
    );
    Ok(())
}

checks! {
    VoterSets<'_>: [
        "kraft/voters/2" => voters_are_the_last_set_in_the_log,
        "kraft/voters/8" => node_votes_if_its_disk_is_listed,
        "kraft/voters/7" => snapshot_gets_the_last_set_below_it,
    ];
    ReceivedVoters: ["kraft/voters/2" => valid_set_is_accepted];
    OpeningRecords: ["kraft/voters/7" => first_leader_copies_the_initial_voters];
    VoteRecipient<'_>: ["kraft/voters/8" => request_names_a_listed_disk];
    ElectionTimeout: ["kraft/voters/4" => node_that_may_lead_campaigns];
    Resignation: ["kraft/voters/4" => leader_stays_until_it_is_removed];
    LeaderHint<'_>: ["kraft/voters/6" => leader_outside_the_set_is_followed];
    ChangeResponse<'_>: [
        "kraft/voters/5" => added_voter_must_catch_up,
        "kraft/voters/3" => own_epoch_is_committed_first,
        "kraft/voters/1" => exactly_valid_changes_are_made,
        "kraft/voters/2" => change_is_appended_to_the_log,
    ];
}
