//! Trials of votes and announcements.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::kraft::vote::{Campaign, Election};
use highwater_conformance_suite::checks::kraft::voters::VoterSet;
use highwater_core::quorum::{
    BeginQuorumEpochRequest, Effect, ElectionState, EndQuorumEpochRequest, Quorum, ReplicaKey, Request,
    Response, RoleName, Rules, SnapshotId, Timer, VoteRequest, VoteResponse,
};
use highwater_core::{Epoch, NodeId, Rng};

use super::{Check, CoreCopy, NON_MEMBER, reformatted};
use crate::checks::kraft::epoch::{Announcement, Start};
use crate::checks::kraft::liveness::LeaderSearch;
use crate::checks::kraft::member;
use crate::checks::kraft::snapshot::Reopened;
use crate::checks::kraft::vote::{Receiver, VoteExchange, VoteMessage};

impl CoreCopy {
    /// A vote request from a candidate with the same log.
    pub(super) fn ballot(&self, candidate: ReplicaKey, epoch: Epoch) -> VoteRequest {
        let (last_epoch, last_offset) = (self.core.log().last_epoch(), self.core.log().end());
        VoteRequest { epoch, candidate, voter: self.me(), last_epoch, last_offset, pre_vote: false }
    }

    /// Asks for its vote, observes the response, and returns whether it is a grant. `earlier_vote` and
    /// `has_leader` are what the trial knows of the request's epoch.
    pub(super) fn grants(
        &mut self,
        request: &VoteRequest,
        earlier_vote: Option<NodeId>,
        has_leader: Option<bool>,
    ) -> Result<bool, String> {
        let (epoch, answer) = (self.core.epoch(), self.ask(Request::Vote(request.clone())));
        let response = if let Some(Response::Vote(response)) = &answer { Some(response) } else { None };
        let voters = Some(self.core.voters().keys());
        let receiver = Receiver { me: self.me(), epoch, may_vote: self.core.is_voter(), voters };
        VoteExchange { node: self, receiver, request, response }.check_with(
            self.core.log(),
            earlier_vote,
            has_leader,
        )?;
        Ok(response.is_some_and(|response| response.granted))
    }

    pub(super) fn announcement(&self, leader: ReplicaKey, epoch: Epoch) -> Request {
        Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader: leader.id, voter: self.me() })
    }

    pub(super) fn resignation(&self, leader: ReplicaKey, epoch: Epoch) -> Request {
        let successors = vec![self.me().id];
        Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader: leader.id, successors })
    }

    /// Observes what it has stored when it first sends a message, after a step from `saved` in which it voted.
    fn observe_first_message(&self, mut saved: ElectionState) -> Check {
        let ElectionState { epoch, voted: vote, .. } = self.core.election();
        for effect in &self.effects {
            match effect {
                Effect::SaveElection(election) => saved = *election,
                Effect::Send { .. } | Effect::Reply { response: Response::Vote(_), .. } => {
                    return Ok(VoteMessage { node: self, epoch, vote, saved }.check()?);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn other_ids(&self) -> Vec<NodeId> {
        self.others().iter().map(|key| key.id).collect()
    }
}

pub(super) fn refuses_votes(copy: CoreCopy, other: ReplicaKey) -> Check {
    let fair = copy.ballot(other, copy.core.epoch() + 1);
    for request in [
        VoteRequest { candidate: NON_MEMBER, ..fair },
        VoteRequest { candidate: reformatted(other), ..fair },
        VoteRequest { voter: reformatted(copy.me()), ..fair },
        VoteRequest { last_epoch: fair.epoch, last_offset: 1, ..fair },
        VoteRequest { last_epoch: fair.epoch - 1, last_offset: -1, ..fair },
    ] {
        copy.clone().grants(&request, None, None)?;
    }
    Ok(())
}

pub(super) fn compares_logs(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    copy.flush();
    let fair = copy.ballot(other, copy.core.epoch() + 2);
    if fair.last_offset < 2 || !copy.core.is_voter() {
        return Ok(());
    }
    for (epochs, records) in [(-1, 1), (0, -1), (0, 0), (1, -1)] {
        for pre_vote in [false, true] {
            let (last_epoch, last_offset) = (fair.last_epoch + epochs, fair.last_offset + records);
            copy.clone().grants(
                &VoteRequest { last_epoch, last_offset, pre_vote, ..fair },
                None,
                Some(false),
            )?;
        }
    }
    Ok(())
}

pub(super) fn ignores_false_leaders(copy: CoreCopy, other: ReplicaKey) -> Check {
    let (before, other_voters) = (copy.core.election(), &copy.other_ids());
    let mut announced = vec![(other, before.epoch - 1), (NON_MEMBER, before.epoch)];
    if before.leader.is_some_and(|leader| leader != other.id) {
        announced.push((other, before.epoch));
    }
    for (leader, epoch) in announced {
        for (request, request_name) in [
            (copy.announcement(leader, epoch), "BeginQuorumEpoch"),
            (copy.resignation(leader, epoch), "EndQuorumEpoch"),
        ] {
            let mut after = copy.clone();
            after.ask(request);
            let (leader, before, after) = (leader.id, &copy.core, &after.core);
            Announcement { node: &copy, request_name, epoch, leader, other_voters, before, after }.check()?;
        }
    }
    Ok(())
}

/// A vote is stored before it is sent, and survives whatever else happens in its epoch.
pub(super) fn keeps_its_vote(mut copy: CoreCopy, first: ReplicaKey) -> Check {
    let Some(rival) = copy.others().into_iter().find(|key| *key != first) else { return Ok(()) };
    copy.flush();
    let (before, epoch) = (copy.core.election(), copy.core.epoch() + 1);
    if !copy.grants(&copy.ballot(first, epoch), None, None)? {
        return Ok(());
    }
    copy.observe_first_message(before)?;
    for turn in 0..6 {
        let before = copy.core.election();
        match turn {
            0 => _ = copy.ask(Request::Vote(VoteRequest { pre_vote: true, ..copy.ballot(rival, epoch) })),
            3 => _ = copy.ask(copy.resignation(first, epoch)),
            4 => copy.expire(Timer::Fetch),
            _ => copy.expire(Timer::Election),
        }
        if copy.core.epoch() > epoch {
            return copy.observe_first_message(before);
        }
        copy.clone().grants(&copy.ballot(rival, epoch), Some(first.id), None)?;
    }
    Ok(())
}

pub(super) fn counts_votes(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    copy.flush();
    let (epoch, role, others) = (copy.core.epoch(), copy.core.role(), copy.others());
    let requested = VoteRequest { pre_vote: role == RoleName::Prospective, ..copy.ballot(copy.me(), epoch) };
    let grant = VoteResponse { error: None, epoch, leader: None, granted: true };
    let (strangers, again) = ([NON_MEMBER; 3], [other; 3]);
    // Its earlier votes are no majority, so each case lists only its own and those that the case adds.
    let (own, with_other) = ([member(copy.me().id)], [member(copy.me().id), member(other.id)]);
    let mut answers = vec![
        (
            &others[..],
            VoteRequest { epoch: epoch - 1, ..requested },
            VoteResponse { epoch: epoch - 1, ..grant },
            &own[..],
            "votes from the previous epoch",
        ),
        (&others, requested.clone(), VoteResponse { granted: false, ..grant }, &own, "refusals"),
        (&strangers, requested.clone(), grant.clone(), &own, "votes from a node that is not a voter"),
    ];
    let has = others.iter().filter(|key| **key == other || copy.core.is_granted_by(key.id)).count();
    if 2 * (has + 1) <= others.len() + 1 {
        answers.push((&again, requested, grant, &with_other, "one vote that arrives three times"));
    }
    for (senders, request, response, votes, what) in answers {
        let mut after = copy.clone();
        for sender in senders {
            let request = Request::Vote(VoteRequest { voter: *sender, ..request });
            after.respond(sender.id, request, Response::Vote(response.clone()));
        }
        let node = format_args!("{copy}, after {what},");
        let (now, voters) = (after.core.epoch(), copy.core.voters().count());
        if after.core.role() == RoleName::Leader {
            Election { node: &node, epoch: now.into(), votes, voters: VoterSet::Count(voters) }.check()?;
        }
        if now != epoch {
            Campaign {
                node: &node,
                epoch: now.into(),
                has_flushed: true,
                pre_votes: Some(votes.len()),
                voters,
            }
            .check()?;
        }
    }
    Ok(())
}

pub(super) fn searches(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    copy.flush();
    if matches!(copy.core.role(), RoleName::Candidate | RoleName::Prospective) {
        return Ok(());
    }
    let mut requested = Vec::new();
    for _ in 0..2 * copy.core.voters().count() {
        copy.expire(Timer::Retry);
        requested.extend(copy.effects.iter().filter_map(|effect| match effect {
            Effect::Send { to, .. } => Some(*to),
            _ => None,
        }));
    }
    Ok(LeaderSearch { node: &copy, known: &copy.other_ids(), requested: &requested }.check()?)
}

/// Restarts it from its current state, and also as if it had crashed between storing a fetched snapshot and
/// emptying its log.
pub(super) fn restarts(copy: CoreCopy, other: ReplicaKey) -> Check {
    let (saved, log) = (copy.core.election(), copy.core.log());
    for snapshot in [copy.core.snapshot(), Some(SnapshotId { end: log.end() + 1, epoch: saved.epoch })] {
        let (config, rules) = (copy.core.config().clone(), Rules::default());
        let opened = Quorum::open(config, rules, saved, log.clone(), snapshot, Rng::new(0), copy.now);
        Start { node: &copy, is_damaged: false, error: opened.as_ref().err() }.check()?;
        let core = opened.map_err(|error| error.to_string())?;
        Reopened { node: &copy, snapshot, before: &copy.core, after: &core }.check()?;
        if let Some(voted) = saved.voted.filter(|voted| *voted != other) {
            let mut after = CoreCopy { core, now: copy.now, effects: Vec::new() };
            after.grants(&after.ballot(other, saved.epoch), Some(voted.id), None)?;
        }
    }
    Ok(())
}
