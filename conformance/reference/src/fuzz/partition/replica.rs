//! The rules for a replica in any role: the required result of each input, and the allowed effects.

use highwater_core::partition::{
    Acks, Effect, PartitionError, PartitionFetch, PartitionFetched, PartitionState, Reader, Role,
};
use highwater_core::{EpochEnd, Extent, LogView, NodeId, Offset, Token};

use super::{CheckResult, LeaderState, ME, Producer, Run, Step};
use crate::oracle::{self, Located, locate, role_of};

/// The required result of a step.
struct Outcome {
    log: LogView,
    /// For a follower, the lowest and highest allowed high watermark.
    high_watermark: (Offset, Offset),
    proposal: Option<Vec<NodeId>>,
    /// Whether its role ends.
    wakes_all: bool,
}

impl Run<'_> {
    pub(super) fn step(&mut self, step: &Step) -> CheckResult {
        let (now, role, before) = (self.now, self.role, self.high_watermark);
        self.chance.step(format_args!("{role:?} at {} ms: {step:?}", now.0 / 1000));
        let (token, log) = (self.chance.steps as Token, self.log.clone());
        let mut outcome = Outcome { log, high_watermark: (before, before), proposal: None, wakes_all: false };
        let fetched = self.give(step, token, &mut outcome)?;
        while let Some(effect) = self.core.poll() {
            self.carry_out(&effect, step, &mut outcome)?;
        }
        let (core, found) = (&self.core, self.high_watermark);
        let is_newest = core.role() == self.role && *core.state() == self.state;
        rule!(is_newest, "isr/elect/1", "it is {:?} with {:?}", core.role(), core.state());
        let is_shown = core.isr() == self.state.isr && core.leader_epoch() == self.state.leader_epoch;
        rule!(is_shown, "isr/fetch/5", "it reports a different ISR or leader epoch than it has");
        rule!(self.log == outcome.log, "isr/truncate/2", "{:?} instead of {:?}", self.log, outcome.log);
        let is_known = *core.log() == self.log && core.high_watermark() == found;
        rule!(is_known, "isr/safety/6", "a log or high watermark that does not follow from its effects");
        rule!(outcome.proposal.is_none(), "isr/liveness/1", "no proposal of {:?}", outcome.proposal);
        rule!(
            core.proposal() == self.leader_state.proposal.as_ref(),
            "isr/isr/7",
            "the proposal {:?}",
            core.proposal()
        );
        let (least, most) = if self.leads() { self.commit_range() } else { outcome.high_watermark };
        if self.leads() {
            // Several timers that are due at the same instant may each take a separate step.
            let least = if matches!(step, Step::Time) { before } else { least.max(before) };
            let clause = if self.is_below_min_isr() { "isr/commit/2" } else { "isr/commit/1" };
            rule!(
                least <= found && found <= most.max(before),
                clause,
                "high watermark {found}, from {before}"
            );
            rule!(
                core.epoch_start() == Some(self.leader_state.start),
                "isr/read/3",
                "a wrong start offset for its epoch"
            );
        } else {
            rule!(least <= found && found <= most, "isr/read/2", "high watermark {found} instead of {most}");
        }
        if let Some((answer, expected)) = fetched {
            let is_right = answer == PartitionFetched { high_watermark: found, ..expected.clone() };
            rule!(is_right, "isr/fetch/1", "{answer:?} instead of {expected:?}");
        }
        let is_owed = self.producers.iter().any(|producer| producer.needs <= found || !self.leads());
        rule!(!is_owed, "isr/produce/6", "a producer still waiting although its outcome is known");
        let has_news = |&(_, reader, offset): &(Token, Reader, Offset)| {
            outcome.wakes_all || offset < self.limit(reader) || offset < self.log.start()
        };
        rule!(
            !self.waiting.iter().any(has_news),
            "isr/fetch/6",
            "a fetch that waits although its response is ready"
        );
        self.judge_position()
    }

    /// Feeds a step to the core. For a fetch, returns the actual and the expected response.
    fn give(
        &mut self,
        step: &Step,
        token: Token,
        outcome: &mut Outcome,
    ) -> CheckResult<Option<(PartitionFetched, PartitionFetched)>> {
        let now = self.now;
        match *step {
            Step::Metadata(ref state) => {
                self.core.assign(now, state);
                if state.partition_epoch > self.state.partition_epoch
                    && state.leader_epoch >= self.state.leader_epoch
                {
                    self.adopt(state.clone(), outcome);
                }
            }
            Step::Brokers(ref brokers) => {
                self.core.set_brokers(brokers);
                self.brokers =
                    brokers.iter().map(|&(id, epoch, is_active)| (id, (epoch, is_active))).collect();
            }
            Step::BrokerEpoch(epoch) => {
                self.core.set_broker_epoch(epoch);
                self.config.broker_epoch = epoch;
            }
            Step::MinIsr(size) => {
                self.core.set_min_isr(now, size);
                self.config.min_isr = size;
            }
            Step::Unassign => {
                self.core.unassign();
                (self.role, self.leader_state, outcome.wakes_all) =
                    (Role::Unassigned, LeaderState::default(), true);
            }
            Step::Produce(acks, count, deadline) => {
                let (epoch, base) = (self.state.leader_epoch, self.log.end());
                let extent = Extent { epoch, base, end: base + i64::from(count) };
                let (found, expected) =
                    (self.core.produce(now, token, acks, count, deadline), self.admits(acks));
                rule!(found == expected.map(|()| extent), "isr/produce/3", "{found:?}");
                if expected.is_ok() {
                    rule!(self.log.append(extent).is_ok(), "isr/safety/6", "{extent:?} appended");
                    outcome.log = self.log.clone();
                    self.await_answer(acks, Producer { token, base, needs: extent.end, deadline });
                }
            }
            Step::Repeat(acks, base, end, deadline) => {
                let found = self.core.repeat(token, acks, (base, end), deadline);
                rule!(found == self.admits(acks), "isr/produce/3", "{found:?}");
                if found.is_ok() {
                    self.await_answer(acks, Producer { token, base, needs: end, deadline });
                }
            }
            Step::Fetch(reader, ref fetch) => {
                let answer = self.core.fetch(now, reader, fetch);
                return Ok(Some((answer, self.serve(reader, fetch, outcome))));
            }
            Step::Wait(reader, ref fetch) => {
                self.core.wait(token, reader, fetch);
                self.waiting.push((token, reader, fetch.offset));
            }
            Step::Forget(token) => {
                self.core.forget(token);
                self.waiting.retain(|waiting| waiting.0 != token);
            }
            Step::FollowedUntil(id, at) => {
                self.core.followed_until(id, at);
                self.leader_state.followers.get_mut(&id).into_iter().for_each(|it| it.repeats_its_fetch(at));
            }
            Step::Fetched(leader, ref asked, ref answer) => {
                self.core.fetched(now, leader, asked, answer);
                let is_current = answer.error.is_some() || answer.leader_epoch == self.state.leader_epoch;
                if is_current && self.position() == Some((leader, *asked)) {
                    self.take(answer, outcome);
                }
            }
            Step::Altered(ref asked, ref result) => {
                self.core.altered(now, asked, result.clone());
                if let Some(state) = self.take_outcome(asked, result) {
                    self.adopt(state, outcome);
                }
            }
            Step::Flushed(through) => {
                self.core.flushed(through);
                self.log.flush_to(through);
                outcome.log.flush_to(through);
            }
            Step::ForgetBefore(start) => {
                self.core.forget_before(start);
                outcome.log.forget_before(start.min(self.high_watermark));
            }
            Step::Time => {
                self.core.elapse(now);
                outcome.proposal = self.shrinking();
            }
        }
        Ok(None)
    }

    fn adopt(&mut self, state: PartitionState, outcome: &mut Outcome) {
        let role = if state.replicas.contains(&ME) { role_of(ME, &state) } else { Role::Unassigned };
        if role != self.role || state.leader_epoch != self.state.leader_epoch {
            self.leader_state = LeaderState::default();
            self.leader_state.start = self.log.end();
            outcome.wakes_all = role != self.role || role != Role::Leaderless;
        }
        (self.role, self.state) = (role, state);
        outcome.proposal = self.leads().then(|| self.lead()).flatten();
    }

    fn admits(&self, acks: Acks) -> Result<(), PartitionError> {
        match acks {
            _ if !self.leads() => Err(PartitionError::NotLeaderOrFollower),
            Acks::All if self.is_below_min_isr() => Err(PartitionError::NotEnoughReplicas),
            _ => Ok(()),
        }
    }

    fn await_answer(&mut self, acks: Acks, producer: Producer) {
        match acks {
            Acks::None => {}
            Acks::Leader => self.producers.push(Producer { needs: 0, ..producer }),
            Acks::All => self.producers.push(producer),
        }
    }

    /// The offset up to which it serves a reader.
    fn limit(&self, reader: Reader) -> Offset {
        if reader == Reader::Consumer { self.high_watermark } else { self.log.end() }
    }

    /// The expected response to a fetch, apart from the high watermark.
    fn serve(&mut self, reader: Reader, fetch: &PartitionFetch, outcome: &mut Outcome) -> PartitionFetched {
        let log = &self.log;
        let mut answer = oracle::fetched(self.state.leader_epoch, 0, log.start());
        answer.error = self.refusal(reader, fetch);
        if answer.error.is_some() {
            return answer;
        }
        match locate(log, &self.state, self.role, fetch) {
            Located::Diverging(shared) => answer.diverging = Some(shared),
            Located::Refused(error) => {
                answer.error = Some(error);
                let is_beyond = matches!(reader, Reader::Replica { .. }) && fetch.offset > log.end();
                answer.diverging = is_beyond.then_some(EpochEnd { epoch: log.last_epoch(), end: log.end() });
            }
            Located::Within => {
                answer.records = log.extents(fetch.offset, self.limit(reader));
                if let Reader::Replica { id, broker_epoch } = reader
                    && fetch.leader_epoch >= 0
                    && let Some(follower) = self.leader_state.followers.get_mut(&id)
                {
                    follower.fetches(fetch.offset, broker_epoch, log.end(), self.now);
                    outcome.proposal = self.expansion(id, fetch.offset);
                }
            }
        }
        answer
    }

    fn refusal(&self, reader: Reader, fetch: &PartitionFetch) -> Option<PartitionError> {
        let is_stated = fetch.leader_epoch >= 0;
        match reader {
            _ if self.role == Role::Unassigned => Some(PartitionError::UnknownTopicOrPartition),
            _ if is_stated && fetch.leader_epoch < self.state.leader_epoch => {
                Some(PartitionError::FencedLeaderEpoch)
            }
            _ if is_stated && fetch.leader_epoch > self.state.leader_epoch => {
                Some(PartitionError::UnknownLeaderEpoch)
            }
            Reader::Replica { id, broker_epoch } => {
                let Some(follower) = self.leader_state.followers.get(&id) else {
                    // Metadata that this leader has not seen yet may have made the fetcher a replica.
                    let retries = is_stated && self.leads();
                    return Some(if retries {
                        PartitionError::UnknownLeaderEpoch
                    } else {
                        PartitionError::NotLeaderOrFollower
                    });
                };
                let newest = self.brokers.get(&id).map(|it| it.0).max(follower.fetched.map(|it| it.1));
                (broker_epoch != -1 && Some(broker_epoch) < newest)
                    .then_some(PartitionError::NotLeaderOrFollower)
            }
            Reader::Consumer | Reader::Debug => None,
        }
    }

    fn position(&self) -> Option<(NodeId, PartitionFetch)> {
        let Role::Follower { leader } = self.role else { return None };
        let (offset, last_epoch) = (self.log.end(), self.log.last_epoch());
        Some((leader, PartitionFetch { leader_epoch: self.state.leader_epoch, offset, last_epoch }))
    }

    fn judge_position(&mut self) -> CheckResult {
        let found = self.core.position();
        rule!(found == self.position(), "isr/truncate/3", "it is about to fetch {found:?}");
        if found.is_some() && found != self.positions.last().copied() {
            if self.positions.len() == 4 {
                self.positions.remove(0);
            }
            self.positions.extend(found);
        }
        Ok(())
    }

    /// Computes what a follower must do with the response to its outstanding fetch.
    fn take(&self, answer: &PartitionFetched, outcome: &mut Outcome) {
        let (log, start, end) = (&mut outcome.log, self.log.start(), self.log.end());
        let (mut cut, mut restart, mut reported) = (None, None, None);
        match (answer.error, answer.diverging) {
            (None, None) => {
                let is_sound = answer.records.iter().all(|it| {
                    let fits = it.base <= log.end() && it.epoch <= self.state.leader_epoch;
                    fits && (it.end <= log.end() || log.append(Extent { base: log.end(), ..*it }).is_ok())
                });
                reported = is_sound.then_some(answer.high_watermark);
            }
            // Only deleted records diverge, so there is nothing to truncate.
            (None, Some(theirs)) if start == end && end <= theirs.end && theirs.epoch < log.base_epoch() => {
                restart = Some(answer.log_start.min(start));
            }
            (None, Some(theirs)) => cut = Some(theirs.end.min(log.end_of(theirs.epoch).end)),
            (Some(PartitionError::OffsetOutOfRange), _) if answer.log_start > end => {
                restart = Some(answer.log_start)
            }
            (Some(PartitionError::OffsetOutOfRange), theirs) => cut = theirs.map(|theirs| theirs.end),
            (Some(_), _) => {}
        }
        let cut = cut.map(|cut| cut.max(0));
        match restart.or(cut.filter(|cut| *cut < start)) {
            Some(start) => *log = LogView::empty_from(start, -1),
            None => log.truncate_to(cut.unwrap_or(Offset::MAX)),
        }
        let within = |offset: Offset| offset.clamp(log.start(), log.end());
        let least = within(reported.unwrap_or(self.high_watermark));
        // It may keep a high watermark above that of a new leader.
        outcome.high_watermark = (least, least.max(within(self.high_watermark)));
        if reported.is_some() {
            log.forget_before(answer.log_start.min(self.core.high_watermark()));
        }
    }

    fn carry_out(&mut self, effect: &Effect, step: &Step, outcome: &mut Outcome) -> CheckResult {
        match *effect {
            Effect::Truncate { end } => self.log.truncate_to(end),
            Effect::Restart { start } => {
                self.log = LogView::empty_from(start, -1);
                // A debug reader is only guaranteed a wake-up for new records.
                self.waiting.iter_mut().filter(|it| it.1 == Reader::Debug).for_each(|it| it.2 = Offset::MAX);
            }
            Effect::AppendFetched { from, end } => {
                let mut appended = from == self.log.end();
                let records = if let Step::Fetched(.., answer) = step { &answer.records[..] } else { &[] };
                for extent in records.iter().filter(|it| it.end > from && it.base < end) {
                    let base = self.log.end();
                    appended &= extent.end <= base || self.log.append(Extent { base, ..*extent }).is_ok();
                    if self.log.end() >= end {
                        break;
                    }
                }
                rule!(appended && self.log.end() == end, "isr/safety/6", "{effect:?}");
            }
            Effect::ForgetBefore { start } => self.log.forget_before(start),
            Effect::AlterPartition(ref wish) => self.judge_proposal(wish, outcome.proposal.take())?,
            Effect::Produced { token, result } => {
                let place = self.producers.iter().position(|producer| producer.token == token);
                let is_right =
                    place.map(|place| self.producers.remove(place)).is_some_and(|it| match result {
                        Ok(base) => base == it.base && it.needs <= self.high_watermark && self.leads(),
                        Err(PartitionError::RequestTimedOut) => it.deadline <= self.now,
                        Err(error) => error == PartitionError::NotLeaderOrFollower && outcome.wakes_all,
                    });
                rule!(is_right, "isr/produce/1", "{effect:?} at high watermark {}", self.high_watermark);
            }
            Effect::Wake { token } => {
                // A fetch would spin if it were needlessly woken in the same step in which it starts waiting.
                let is_new = token == self.chance.steps as Token;
                let spins = self.waiting.last().is_some_and(|it| is_new && it.2 >= self.limit(it.1));
                rule!(
                    !spins,
                    "isr/fetch/6",
                    "a fetch that is not allowed to wait although there is nothing to return"
                );
                let count = self.waiting.len();
                self.waiting.retain(|waiting| waiting.0 != token);
                rule!(
                    self.waiting.len() < count,
                    "isr/fetch/6",
                    "a fetch that it wakes twice, or after it has completed"
                );
            }
            Effect::HighWatermark(offset) => self.high_watermark = offset,
        }
        Ok(())
    }
}
