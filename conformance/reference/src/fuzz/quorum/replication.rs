//! Keeps the history of logs, fetches, snapshots and the high watermark, carries out the core's effects, and
//! builds their observations.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::kraft::commit::HighWatermark;
use highwater_core::quorum::{Effect, Input, QuorumError, Request, Response, RoleName};
use highwater_core::{LogView, NodeId, Token};

use super::{CheckResult, NODE, Run, Step, append, ms};
use crate::checks::kraft::commit::{Activation, LeaderChange, LeaderCommit, StepEnd, fetch_defect};
use crate::checks::kraft::epoch::EpochInUse;
use crate::checks::kraft::fetch::{Answered, FetchAnswered, FetchExchange, HeldFetch};
use crate::checks::kraft::follower::{
    Acknowledgement, FetchedAppend, FollowerStep, Instruction, NextRequest, Truncation,
};
use crate::checks::kraft::liveness::NewRole;
use crate::checks::kraft::model::{PendingFetch, Sent};
use crate::checks::kraft::names;
use crate::checks::kraft::snapshot::{Installation, Part, PartRequest, SnapshotExchange, SnapshotWrites};
use crate::checks::kraft::vote::VoteMessage;

fn pending_fetch(request: &Request) -> Option<PendingFetch> {
    match request {
        Request::Fetch(it) => Some(PendingFetch::Records(it.epoch, it.offset, it.last_epoch)),
        Request::FetchSnapshot(it) => Some(PendingFetch::Part(it.epoch, it.snapshot, it.position)),
        _ => None,
    }
}

impl Run<'_> {
    pub(super) fn observe_replication(&mut self, step: &Step, is_new_role: bool) -> CheckResult {
        let (log, committed) = (self.model.log.clone(), self.model.committed);
        let instruction = self.instruction(step);
        if let Step::Input(Input::Request { token, request }) = step {
            self.note_fetch(*token, request);
        }
        let effects = std::mem::take(&mut self.effects);
        let Instruction { part, is_binding, .. } = instruction;
        SnapshotWrites { node: NODE, part, is_binding, effects: &effects }.check()?;
        for effect in &effects {
            self.carry_out(effect, step, &instruction)?;
        }
        if is_new_role && matches!(step, Step::Input(Input::Response { .. })) {
            // The response that named the leader may also have been taken as the response to the first fetch.
            self.model.in_role.in_flight = None;
        }
        let asks_all =
            matches!(self.model.role, RoleName::Prospective | RoleName::Candidate | RoleName::Leader);
        if asks_all && is_new_role && !matches!(step, Step::Start) {
            NewRole { role: self.model.role, other_voters: &self.model.others, effects: &effects }.check()?;
        }
        self.effects = effects;
        NextRequest { model: &self.model, instruction: &instruction }.check()?;
        if self.model.leads() {
            let fetched: Vec<_> = self.model.in_role.reached.values().copied().collect();
            LeaderCommit {
                node: NODE,
                high_watermark: self.model.committed,
                before: committed,
                epoch_start: self.model.in_role.start,
                voters: self.model.config.voters.len(),
                own: Some(&self.model.log),
                fetched: &fetched,
            }
            .check()?;
        } else {
            let after = (&self.model.log, self.model.committed);
            FollowerStep { node: NODE, instruction: &instruction, before: (&log, committed), after }
                .check()?;
        }
        self.observe_held_fetches()?;
        StepEnd { model: &self.model, core: &self.core }.check()?;
        Ok(EpochInUse { epoch: self.model.election.epoch, saved: self.model.saved }.check()?)
    }

    pub(super) fn observe_held_fetches(&self) -> CheckResult {
        for (_, request, deadline) in &self.model.held {
            HeldFetch { server: self.model.server(), request, deadline: *deadline, now: self.model.now }
                .check()?;
        }
        Ok(())
    }

    /// Matches an input with the outstanding request, and returns what it tells a follower to do.
    fn instruction(&mut self, step: &Step) -> Instruction {
        let mut instruction = Instruction::keep(&self.model.log, self.model.committed);
        let (from, request, response) = match step {
            Step::Start => {
                if let Some(snapshot) = self.model.snapshot.filter(|it| it.end > self.model.log.end()) {
                    instruction.log = LogView::empty_from(snapshot.end, snapshot.epoch);
                }
                return instruction;
            }
            &Step::Input(Input::Snapshot(snapshot)) => {
                let is_own = snapshot.end <= self.model.committed
                    && self.model.log.holds(snapshot.end, snapshot.epoch);
                if self.model.in_role.complete.take_if(|it| *it == snapshot).is_some() {
                    (instruction, self.model.snapshot) = (Instruction::install(snapshot), Some(snapshot));
                } else if is_own && self.model.snapshot.is_none_or(|known| known.end < snapshot.end) {
                    self.model.snapshot = Some(snapshot);
                }
                return instruction;
            }
            Step::Input(Input::Response { from, request, response }) => (from, request, Some(response)),
            Step::Input(Input::Failed { request: Request::Vote(_) | Request::EndQuorumEpoch(_), .. }) => {
                // It may treat any broken connection as a reason to fetch again.
                self.model.in_role.in_flight = None;
                return instruction;
            }
            Step::Input(Input::Failed { to, request }) => (to, request, None),
            _ => return instruction,
        };
        let (Some(ask), epoch) = (pending_fetch(request), self.model.election.epoch) else {
            return instruction;
        };
        let next_part = self
            .model
            .in_role
            .written
            .map(|(snapshot, position)| PendingFetch::Part(epoch, snapshot, position));
        let fits = ask == PendingFetch::Records(epoch, self.model.log.end(), self.model.log.last_epoch())
            || Some(ask) == next_part;
        if !fits || self.model.followed() != Some(*from) || self.model.in_epoch.resigned {
            return instruction;
        }
        instruction.is_binding =
            self.model.in_role.in_flight.take_if(|requested| *requested == ask).is_some();
        let (error, is_answer) = match (request, response) {
            (_, Some(Response::Fetch(answer))) => {
                let is_answer = answer.error.is_none() && answer.epoch == epoch;
                if is_answer {
                    instruction.take(answer);
                }
                (answer.error, is_answer)
            }
            (Request::FetchSnapshot(requested), Some(Response::FetchSnapshot(answer))) => {
                instruction.part = Part::of(requested, answer);
                instruction.fetches_again = instruction.part.is_some_and(|part| !part.is_last);
                (answer.error, instruction.part.is_some())
            }
            _ => (None, false),
        };
        if is_answer || error == Some(QuorumError::NotLeaderOrFollower) {
            let is_sure = instruction.is_binding || self.model.in_role.heard == Some(is_answer);
            self.model.in_role.heard = is_sure.then_some(is_answer);
        }
        if is_answer {
            self.model.in_role.due = Some(self.model.now + self.model.config.fetch_timeout);
            self.model.in_role.answered_at =
                if instruction.is_binding { self.model.now } else { self.model.in_role.answered_at };
        }
        instruction
    }

    fn note_fetch(&mut self, token: Token, request: &Request) {
        let (replica, error) = match request {
            Request::Fetch(fetch) => {
                self.model.held.push((token, fetch.clone(), self.model.now + ms(fetch.max_wait_ms.into())));
                (fetch.replica, self.model.server().error_for(fetch))
            }
            Request::FetchSnapshot(part) => (part.replica, self.model.server().error_in(part.epoch)),
            _ => return,
        };
        if error.is_some() || !self.model.config.voters.iter().any(|voter| names(*voter, replica)) {
            return;
        }
        self.model.in_role.fetched.insert(replica.id, self.model.now);
        self.model.in_role.contact.insert(replica.id, self.model.now);
        if let Request::Fetch(fetch) = request
            && fetch_defect(fetch, self.model.election.epoch, &self.model.config.voters, &self.model.log)
                .is_none()
        {
            let reached = self.model.in_role.reached.entry(replica.id).or_default();
            *reached = (fetch.offset, fetch.offset.max(reached.1));
        }
    }

    fn carry_out(&mut self, effect: &Effect, step: &Step, instruction: &Instruction) -> CheckResult {
        let model = &mut self.model;
        match *effect {
            Effect::SaveElection(election) => model.saved = election,
            Effect::Truncate { end } => {
                Truncation { model, end }.check()?;
                model.log.truncate_to(end);
                model.flush = None;
            }
            Effect::AppendLeaderChange { extent, leader, ref voters, ref granting } => {
                LeaderChange { model, extent, leader, voters, granting }.check()?;
                model.in_role.start = extent.base;
                append(&mut model.log, extent)?;
            }
            Effect::AppendFetched { end } => {
                for extent in instruction.log.extents(model.log.end(), end) {
                    append(&mut model.log, extent)?;
                }
                FetchedAppend { asked_end: end, log_end: model.log.end() }.check()?;
            }
            Effect::Flush { through } => model.flush = Some(through),
            Effect::WriteSnapshot { snapshot, complete, .. } => {
                model.in_role.written =
                    instruction.part.map(|part| (snapshot, part.end)).filter(|_| !complete);
                model.in_role.complete = complete.then_some(snapshot);
            }
            Effect::RestartFromSnapshot(snapshot) => {
                Installation { leads: model.leads(), snapshot }.check()?;
                (model.log, model.flush) = (LogView::empty_from(snapshot.end, snapshot.epoch), None);
            }
            Effect::Committed { high_watermark } => {
                let (before, log_end) = (model.committed.into(), model.log.end().into());
                HighWatermark { node: NODE, offset: high_watermark.into(), before, log_end }.check()?;
                model.committed = high_watermark;
            }
            Effect::Lead { epoch, start } => {
                Activation { model, epoch, start }.check()?;
                model.active = true;
            }
            Effect::Unlead { .. } => model.active = false,
            Effect::Send { to, ref request } => self.send(to, request, instruction)?,
            Effect::Reply { token, ref response } => self.reply(token, response, step)?,
        }
        Ok(())
    }

    fn send(&mut self, to: NodeId, request: &Request, instruction: &Instruction) -> CheckResult {
        let model = &self.model;
        match request {
            Request::Vote(request) => {
                let vote = (!request.pre_vote).then_some(model.config.me);
                VoteMessage { node: NODE, epoch: request.epoch, vote, saved: model.saved }.check()?;
                Sent { model, to, request }.check()?;
            }
            Request::BeginQuorumEpoch(request) => Sent { model, to, request }.check()?,
            Request::EndQuorumEpoch(request) => Sent { model, to, request }.check()?,
            Request::Fetch(request) => {
                let (offset, flushed) = (model.log.end(), model.log.flushed());
                Acknowledgement { node: NODE, offset, flushed, may_be_counted: model.is_voter }.check()?;
                Sent { model, to, request }.check()?;
            }
            Request::FetchSnapshot(request) => {
                PartRequest { node: NODE, request, written: model.in_role.written, offer: instruction.offer }
                    .check()?;
                Sent { model, to, request }.check()?;
                self.model.in_role.written = Some((request.snapshot, request.position));
            }
        }
        EpochInUse { epoch: self.model.election.epoch, saved: self.model.saved }.check()?;
        self.model.in_role.in_flight = pending_fetch(request).filter(|_| self.model.followed().is_some());
        self.model.in_role.contact.insert(to, self.model.now);
        if self.sent.len() == 8 {
            self.sent.remove(0);
        }
        self.sent.push((to, request.clone()));
        Ok(())
    }

    fn reply(&mut self, token: Token, response: &Response, step: &Step) -> CheckResult {
        let requested = match step {
            Step::Input(Input::Request { token: own, request }) => Some((*own, request)),
            _ => None,
        };
        match (response, requested) {
            (Response::Vote(response), Some((_, Request::Vote(request)))) => {
                let vote = (response.granted && !request.pre_vote).then_some(request.candidate);
                VoteMessage { node: NODE, epoch: response.epoch, vote, saved: self.model.saved }.check()?;
            }
            (Response::FetchSnapshot(response), Some((_, Request::FetchSnapshot(request)))) => {
                SnapshotExchange { node: NODE, server: self.model.server(), request, response }.check()?;
            }
            (Response::Fetch(response), _) => {
                FetchAnswered { model: &self.model, token }.check()?;
                let place = self.model.held.iter().position(|(held, ..)| *held == token);
                let (_, request, _) =
                    self.model.held.remove(place.expect("the fetch was checked to be held"));
                let when = match requested {
                    Some((own, _)) if own == token => Answered::AtOnce(self.core.leader()),
                    Some((_, Request::Fetch(later))) if later.replica == request.replica => {
                        Answered::OnNextFetch
                    }
                    _ => Answered::Later,
                };
                FetchExchange { node: NODE, server: self.model.server(), request: &request, response, when }
                    .check()?;
            }
            _ => {}
        }
        Ok(())
    }
}
