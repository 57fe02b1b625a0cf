//! Gives the core and the model each input, carries out the core's effects, and observes the results.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::isr::read::LeaderOffsets;
use highwater_core::partition::{
    Acks, AlterPartition, Effect, PartitionError, PartitionFetch, PartitionFetched, Reader,
};
use highwater_core::{Extent, Instant, LogView, NodeId, Offset, Token};

use super::{CheckResult, ME, Run, Step};
use crate::checks::isr::broker::AppliedMetadata;
use crate::checks::isr::commit::Commit;
use crate::checks::isr::fetch::{CoreFetchResponse, FetchResponse};
use crate::checks::isr::metadata::Registration;
use crate::checks::isr::model::Required;
use crate::checks::isr::produce::{Admission, ProduceResponse, WaitingProducer, Write};
use crate::checks::isr::proposal::Proposal;
use crate::checks::isr::replica::{Located, ReplicaState};
use crate::checks::isr::step::{
    Append, AppendFetched, NewProposal, ProduceError, RepeatedProposal, StepEnd, Wake,
};
use crate::checks::isr::truncate::{CoreFollowerStep, FollowerStep};

/// Adds an item to a list of the last four.
fn remember<T>(latest: &mut Vec<T>, item: T) {
    if latest.len() == 4 {
        latest.remove(0);
    }
    latest.push(item);
}

impl Run<'_> {
    pub(super) fn step(&mut self, step: &Step) -> CheckResult {
        let (role, before) = (self.model.role, self.model.high_watermark);
        self.random.step(format_args!("{role:?} at {} ms: {step:?}", self.model.now.0 / 1000));
        let (token, log) = (self.random.steps as Token, self.model.log.clone());
        let mut required = Required { log, high_watermark: before, proposal: None, ends_role: false };
        self.give(step, token, &mut required)?;
        while let Some(effect) = self.core.poll() {
            self.carry_out(&effect, step, &mut required)?;
        }
        let (core, model, high_watermark) = (&self.core, &self.model, self.model.high_watermark);
        AppliedMetadata { replica: ReplicaState::of(core), newest: &model.state, role: model.role }
            .check()?;
        StepEnd { core, model, required: &required, high_watermark_before: before }.check()?;
        if model.leads() {
            self.observe_commit(step, before)?;
        }
        for &(_, write) in &model.producers {
            WaitingProducer { node: ME, write, role: model.role, high_watermark }.check()?;
        }
        if let Some(position) = core.position().filter(|it| Some(it) != self.positions.last()) {
            remember(&mut self.positions, position);
        }
        Ok(())
    }

    fn observe_commit(&self, step: &Step, before: Offset) -> CheckResult {
        let (model, high_watermark) = (&self.model, self.model.high_watermark);
        LeaderOffsets {
            topic: "a topic",
            node: &ME,
            log_end: None,
            high_watermark: Some((before, high_watermark)),
        }
        .check()?;
        Commit {
            node: ME,
            state: &model.state,
            proposal: model.leader.proposal.as_ref(),
            isr_size: model.state.isr.len(),
            min_isr: model.min_isr(),
            before,
            high_watermark,
            fetched: &|id| model.fetched(id).map_or(0, |(offset, _)| offset),
        }
        .check()?;
        // Several timers that are due at the same instant may each take a separate step.
        if !matches!(step, Step::Time) {
            model.replication().check()?;
        }
        Ok(())
    }

    fn give(&mut self, step: &Step, token: Token, required: &mut Required) -> CheckResult {
        let (core, now) = (&mut self.core, self.model.now);
        let model = &mut self.model;
        match *step {
            Step::Metadata(ref state) => {
                core.assign(now, state);
                model.assign(state, required);
            }
            Step::Brokers(ref brokers) => {
                core.set_brokers(brokers);
                model.brokers = brokers
                    .iter()
                    .map(|&(id, epoch, is_active)| (id, Registration { epoch, is_active }))
                    .collect();
            }
            Step::BrokerEpoch(epoch) => {
                core.set_broker_epoch(epoch);
                model.config.broker_epoch = epoch;
            }
            Step::MinIsr(size) => {
                core.set_min_isr(now, size);
                model.config.min_isr = size;
            }
            Step::Unassign => {
                core.unassign();
                model.unassign(required);
            }
            Step::Produce(acks, records, deadline) => {
                let (request, result) =
                    (model.produce_request(acks), core.produce(now, token, acks, records, deadline));
                Admission { node: ME, request, error: result.err(), log_end: core.log().end() }.check()?;
                if let Ok(extent) = result {
                    Append { model, records, extent }.check()?;
                    model.log.append(extent).map_err(|error| format!("{error:?}"))?;
                    required.log = model.log.clone();
                    self.await_response(token, acks, (extent.base, extent.end), deadline);
                }
            }
            Step::Repeat(acks, base, end, deadline) => {
                let (request, result) =
                    (model.produce_request(acks), core.repeat(token, acks, (base, end), deadline));
                Admission { node: ME, request, error: result.err(), log_end: core.log().end() }.check()?;
                if result.is_ok() {
                    self.await_response(token, acks, (base, end), deadline);
                }
            }
            Step::Fetch(reader, ref fetch) => self.serve(reader, fetch, required)?,
            Step::Wait(reader, ref fetch) => {
                core.wait(token, reader, fetch);
                model.waiting.push((token, reader, fetch.offset));
            }
            Step::Forget(token) => {
                core.forget(token);
                model.waiting.retain(|waiting| waiting.0 != token);
            }
            Step::FollowedUntil(id, at) => {
                core.followed_until(id, at);
                model.leader.followers.get_mut(&id).into_iter().for_each(|it| it.repeats_its_fetch(at));
            }
            Step::Fetched(leader, requested, ref response) => {
                self.take(leader, requested, response, required)?
            }
            Step::Altered(ref requested, ref result) => {
                core.altered(now, requested, result.clone());
                model.altered(requested, result.as_ref(), required);
            }
            Step::Flushed(through) => {
                core.flushed(through);
                model.log.flush_to(through);
                required.log.flush_to(through);
            }
            Step::ForgetBefore(start) => {
                core.forget_before(start);
                required.log.forget_before(start.min(model.high_watermark));
            }
            Step::Time => {
                core.elapse(now);
                model.elapse(required);
            }
        }
        Ok(())
    }

    fn await_response(&mut self, token: Token, acks: Acks, (base, end): (Offset, Offset), deadline: Instant) {
        if acks != Acks::None {
            self.model
                .producers
                .push((token, Write { acks, base, end, deadline: deadline.since(Instant(0)) }));
        }
    }

    /// Gives the core a fetch.
    fn serve(&mut self, reader: Reader, request: &PartitionFetch, required: &mut Required) -> CheckResult {
        let response = &self.core.fetch(self.model.now, reader, request);
        let fetch = FetchResponse {
            replica: self.model.replica(),
            fetcher: self.model.fetcher(reader),
            request,
            response,
        };
        fetch.check()?;
        CoreFetchResponse { fetch, high_watermark: self.core.high_watermark() }.check()?;
        if let Reader::Replica { id, broker_epoch } = reader
            && request.leader_epoch >= 0
            && fetch.located() == Some(Located::Within)
        {
            self.model.count_fetch(id, request.offset, broker_epoch, required);
        }
        Ok(())
    }

    /// Gives the core the response to a fetch.
    fn take(
        &mut self,
        leader: NodeId,
        request: PartitionFetch,
        response: &PartitionFetched,
        required: &mut Required,
    ) -> CheckResult {
        self.core.fetched(self.model.now, leader, &request, response);
        let step = FollowerStep {
            before: self.model.replica(),
            response: Some(response),
            request: Some((leader, request)),
            log_end: self.core.log().end(),
            high_watermark: self.core.high_watermark(),
        };
        step.check()?;
        CoreFollowerStep(&step).check()?;
        (required.log, required.high_watermark) = (step.required().0, step.high_watermark);
        Ok(())
    }

    fn carry_out(&mut self, effect: &Effect, step: &Step, required: &mut Required) -> CheckResult {
        let model = &mut self.model;
        match *effect {
            Effect::Truncate { end } => model.log.truncate_to(end),
            Effect::Restart { start } => {
                model.log = LogView::empty_from(start, -1);
                // A debug reader is only guaranteed a wake-up for new records.
                model.waiting.iter_mut().filter(|it| it.1 == Reader::Debug).for_each(|it| it.2 = Offset::MAX);
            }
            Effect::AppendFetched { from, end } => {
                let before = model.log.end();
                let records =
                    if let Step::Fetched(.., response) = step { &response.records[..] } else { &[] };
                for extent in records.iter().filter(|it| it.end > from && it.base < end) {
                    let base = model.log.end();
                    if base >= end
                        || extent.end > base && model.log.append(Extent { base, ..*extent }).is_err()
                    {
                        break;
                    }
                }
                AppendFetched { offsets: (from, end), log_ends: (before, model.log.end()) }.check()?;
            }
            Effect::ForgetBefore { start } => model.log.forget_before(start),
            Effect::AlterPartition(ref proposal) => self.propose(proposal, required)?,
            Effect::Produced { token, result } => self.respond(token, result, required)?,
            Effect::Wake { token } => {
                Wake { model, token, is_new: token == self.random.steps as Token }.check()?;
                model.waiting.retain(|waiting| waiting.0 != token);
            }
            Effect::HighWatermark(offset) => model.high_watermark = offset,
        }
        Ok(())
    }

    fn respond(
        &mut self,
        token: Token,
        result: Result<Offset, PartitionError>,
        required: &Required,
    ) -> CheckResult {
        let model = &mut self.model;
        let place = model.producers.iter().position(|(waiting, _)| *waiting == token);
        ProduceResponse {
            node: ME,
            write: place.map(|place| model.producers.remove(place).1),
            result,
            high_watermark: model.high_watermark,
            // Only a leader's log is certain to keep it.
            has_batch: model.leads(),
            was_deposed: required.ends_role,
            is_below_min_isr: model.state.isr.len() < model.min_isr(),
            now: model.now.since(Instant(0)),
        }
        .check()?;
        Ok(result.err().map_or(Ok(()), |error| ProduceError(error).check())?)
    }

    fn propose(&mut self, proposal: &AlterPartition, required: &mut Required) -> CheckResult {
        let (model, due) = (&mut self.model, required.proposal.take().unwrap_or_default());
        if let Some(open) = &model.leader.proposal {
            return Ok(RepeatedProposal { open, proposal, retry: model.leader.retry.take(), now: model.now }
                .check()?);
        }
        NewProposal { model, proposal, due: &due }.check()?;
        Proposal { node: ME, state: &model.state, broker_epoch: model.config.broker_epoch, proposal }
            .check()?;
        model.leader.proposal = Some(proposal.clone());
        remember(&mut self.proposed, proposal.clone());
        Ok(())
    }
}
