//! Trials of votes and announcements.

use highwater_core::quorum::{
    BeginQuorumEpochRequest, Effect, EndQuorumEpochRequest, Quorum, ReplicaKey, Request, Response, RoleName,
    Rules, SnapshotId, Timer, VoteRequest, VoteResponse,
};
use highwater_core::{Epoch, Rng};

use super::{Check, CoreCopy, STRANGER, reformatted};

impl CoreCopy {
    /// A vote request from a candidate with the same log.
    pub(super) fn ballot(&self, candidate: ReplicaKey, epoch: Epoch) -> VoteRequest {
        let (last_epoch, last_offset) = (self.core.log().last_epoch(), self.core.log().end());
        VoteRequest { epoch, candidate, voter: self.me(), last_epoch, last_offset, pre_vote: false }
    }

    pub(super) fn grants(&mut self, request: VoteRequest) -> bool {
        matches!(self.ask(Request::Vote(request)), Some(Response::Vote(answer)) if answer.granted)
    }

    pub(super) fn announcement(&self, leader: ReplicaKey, epoch: Epoch) -> Request {
        Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader: leader.id, voter: self.me() })
    }

    pub(super) fn resignation(&self, leader: ReplicaKey, epoch: Epoch) -> Request {
        let successors = vec![self.me().id];
        Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader: leader.id, successors })
    }

    /// Whether a message is sent before the current epoch and vote are stored.
    fn speaks_before_saving(&self) -> bool {
        let now = self.core.election();
        let first = self.effects.iter().find_map(|effect| match effect {
            Effect::SaveElection(saved) if (saved.epoch, saved.voted) == (now.epoch, now.voted) => {
                Some(false)
            }
            Effect::Send { .. } | Effect::Reply { response: Response::Vote(_), .. } => Some(true),
            _ => None,
        });
        first == Some(true)
    }
}

pub(super) fn refuses_votes(copy: CoreCopy, other: ReplicaKey) -> Check {
    let fair = copy.ballot(other, copy.core.epoch() + 1);
    for (request, clause, defect) in [
        (VoteRequest { candidate: STRANGER, ..fair }, "kraft/observers/1", "from a node that is not a voter"),
        (
            VoteRequest { candidate: reformatted(other), ..fair },
            "kraft/epoch/3",
            "from a voter on another disk",
        ),
        (VoteRequest { voter: reformatted(copy.me()), ..fair }, "kraft/epoch/3", "addressed to another disk"),
        (
            VoteRequest { last_epoch: fair.epoch, last_offset: 1, ..fair },
            "kraft/vote/6",
            "with a log from the epoch being contested",
        ),
        (
            VoteRequest { last_epoch: fair.epoch - 1, last_offset: -1, ..fair },
            "kraft/vote/6",
            "with a log end below 0",
        ),
    ] {
        demand!(
            !copy.clone().grants(request),
            clause,
            "a refusal",
            "{copy} granting a vote request {defect}"
        );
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
            let granted = copy.clone().grants(VoteRequest { last_epoch, last_offset, pre_vote, ..fair });
            demand!(
                granted == ((epochs, records) >= (0, 0)),
                "kraft/vote/2",
                "logs to be compared by last epoch, then by end",
                "{copy} at {}@{} {} a candidate at {last_offset}@{last_epoch}",
                fair.last_offset,
                fair.last_epoch,
                if granted { "supporting" } else { "refusing" }
            );
        }
    }
    Ok(())
}

pub(super) fn ignores_false_leaders(copy: CoreCopy, other: ReplicaKey) -> Check {
    let before = copy.core.election();
    let mut announced =
        vec![(other, before.epoch - 1, "kraft/fetch/2"), (STRANGER, before.epoch, "kraft/observers/1")];
    if before.leader.is_some_and(|leader| leader != other.id) {
        announced.push((other, before.epoch, "kraft/safety/1"));
    }
    for (leader, epoch, clause) in announced {
        for (request, name) in
            [(copy.announcement(leader, epoch), "Begin"), (copy.resignation(leader, epoch), "End")]
        {
            let mut after = copy.clone();
            after.ask(request);
            demand!(
                (after.core.election(), after.core.leader()) == (before, copy.core.leader()),
                clause,
                "it to obey only the leader of its epoch or a later one",
                "{copy} in epoch {} obeying {name}QuorumEpoch of {} for epoch {epoch}",
                before.epoch,
                leader.id
            );
        }
    }
    Ok(())
}

/// A vote is stored before it is sent, and survives whatever else happens in its epoch.
pub(super) fn keeps_its_vote(mut copy: CoreCopy, first: ReplicaKey) -> Check {
    let Some(rival) = copy.others().into_iter().find(|key| *key != first) else { return Ok(()) };
    copy.flush();
    let epoch = copy.core.epoch() + 1;
    if !copy.grants(copy.ballot(first, epoch)) {
        return Ok(());
    }
    demand!(
        !copy.speaks_before_saving(),
        "kraft/vote/3",
        "the vote to be stored first",
        "{copy} responding to a candidate before it stores its vote"
    );
    for turn in 0..6 {
        match turn {
            0 => _ = copy.grants(VoteRequest { pre_vote: true, ..copy.ballot(rival, epoch) }),
            3 => _ = copy.ask(copy.resignation(first, epoch)),
            4 => copy.expire(Timer::Fetch),
            _ => copy.expire(Timer::Election),
        }
        if copy.core.epoch() > epoch {
            demand!(
                !copy.speaks_before_saving(),
                "kraft/vote/3",
                "the vote to be stored first",
                "{copy} campaigning before it stores its own vote"
            );
            break;
        }
        demand!(
            !copy.clone().grants(copy.ballot(rival, epoch)),
            "kraft/vote/1",
            "one vote per epoch",
            "{copy} voting for {} and later for {} in epoch {epoch}",
            first.id,
            rival.id
        );
    }
    Ok(())
}

pub(super) fn counts_votes(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    copy.flush();
    let (epoch, role, others) = (copy.core.epoch(), copy.core.role(), copy.others());
    let asked = VoteRequest { pre_vote: role == RoleName::Prospective, ..copy.ballot(copy.me(), epoch) };
    let grant = VoteResponse { error: None, epoch, leader: None, granted: true };
    let (strangers, again) = ([STRANGER; 3], [other; 3]);
    let mut answers = vec![
        (
            &others[..],
            VoteRequest { epoch: epoch - 1, ..asked },
            VoteResponse { epoch: epoch - 1, ..grant },
            "kraft/vote/4",
            "votes from the previous epoch",
        ),
        (&others, asked.clone(), VoteResponse { granted: false, ..grant }, "kraft/vote/5", "refusals"),
        (
            &strangers,
            asked.clone(),
            grant.clone(),
            "kraft/observers/1",
            "votes from a node that is not a voter",
        ),
    ];
    let has = others.iter().filter(|key| **key == other || copy.core.is_granted_by(key.id)).count();
    if 2 * (has + 1) <= others.len() + 1 {
        answers.push((&again, asked, grant, "kraft/vote/5", "one vote that arrives three times"));
    }
    for (voters, request, response, clause, what) in answers {
        let mut after = copy.clone();
        for voter in voters {
            let request = Request::Vote(VoteRequest { voter: *voter, ..request });
            after.respond(voter.id, request, Response::Vote(response.clone()));
        }
        demand!(
            after.core.epoch() == epoch && after.core.role() != RoleName::Leader,
            clause,
            "a majority of this round's votes",
            "{copy} winning its round with {what}"
        );
    }
    Ok(())
}

pub(super) fn searches(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    copy.flush();
    if matches!(copy.core.role(), RoleName::Candidate | RoleName::Prospective) {
        return Ok(());
    }
    let mut unasked = copy.others();
    for _ in 0..2 * copy.core.voters().count() {
        copy.expire(Timer::Retry);
        for effect in &copy.effects {
            unasked.retain(|key| !matches!(effect, Effect::Send { to, .. } if *to == key.id));
        }
    }
    demand!(
        unasked.is_empty(),
        "kraft/epoch/6",
        "it to ask every voter in turn",
        "{copy} never asking {} who leads",
        unasked[0].id
    );
    Ok(())
}

/// Restarts it from its current state, and also as if it had crashed between storing a fetched snapshot and
/// emptying its log.
pub(super) fn restarts(copy: CoreCopy, other: ReplicaKey) -> Check {
    let (saved, log) = (copy.core.election(), copy.core.log());
    for snapshot in [copy.core.snapshot(), Some(SnapshotId { end: log.end() + 1, epoch: saved.epoch })] {
        let (config, rules) = (copy.core.config().clone(), Rules::default());
        let core = Quorum::open(config, rules, saved, log.clone(), snapshot, Rng::new(0), copy.now)
            .map_err(|error| format!("{copy} cannot restart from what it stored: {error}"))?;
        let (end, covered) = (core.log().end(), snapshot.map_or(0, |it| it.end));
        let mut after = CoreCopy { core, now: copy.now, effects: Vec::new() };
        demand!(
            end == log.end().max(covered) && after.committed() <= covered.max(copy.committed()),
            "kraft/snapshot/2",
            "its log and snapshot, and no new commit",
            "{copy} restarting with log end {end} and high watermark {}",
            after.committed()
        );
        let is_bound = saved.voted.is_some_and(|voted| voted != other);
        demand!(
            !is_bound || !after.grants(after.ballot(other, saved.epoch)),
            "kraft/vote/1",
            "one vote per epoch",
            "{copy} voting again after a restart"
        );
    }
    Ok(())
}
