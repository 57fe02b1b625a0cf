//! The rules for logs, fetches, snapshots and the high watermark, and for what must be stored before a
//! message is sent.

use highwater_core::quorum::{
    Effect, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, Input, QuorumError,
    Request, Response, RoleName, SnapshotId,
};
use highwater_core::{Epoch, Extent, LogView, NodeId, Offset, Token};

use super::{Ask, CheckResult, Run, Step, extend, is_position, ms};

/// No log reaches this offset by appending records.
const ABSURD: Offset = Offset::MAX - 100;

/// What an input allows a follower to do.
struct Outcome {
    /// Whether it must act on the input. Otherwise it may also drop it.
    is_due: bool,
    log: LogView,
    /// The lowest and highest allowed high watermark.
    committed: (Offset, Offset),
    /// Whether it fetches again immediately, unless it has to flush first.
    asks_on: bool,
    /// The snapshot that it fetches next.
    offer: Option<SnapshotId>,
    /// The snapshot chunk that it writes: its start, its end, and whether it is the last.
    part: Option<(SnapshotId, u64, u64, bool)>,
}

fn ask_of(request: &Request) -> Option<Ask> {
    match request {
        Request::Fetch(it) => Some(Ask::Records(it.epoch, it.offset, it.last_epoch)),
        Request::FetchSnapshot(it) => Some(Ask::Part(it.epoch, it.snapshot, it.position)),
        _ => None,
    }
}

impl Run<'_> {
    pub(super) fn judge_replication(&mut self, step: &Step, is_new_seat: bool) -> CheckResult {
        let (before, committed) = (self.log.clone(), self.committed);
        let outcome = self.outcome(step);
        if let Step::Input(Input::Request { token, request }) = step {
            self.note_fetch(*token, request);
        }
        let effects = std::mem::take(&mut self.effects);
        for effect in &effects {
            self.carry_out(effect, step, &outcome)?;
        }
        if is_new_seat && matches!(step, Step::Input(Input::Response { .. })) {
            // The response that named the leader may also have been taken as the response to the first fetch.
            self.seat.asked = None;
        }
        let asks_all = matches!(self.role, RoleName::Prospective | RoleName::Candidate | RoleName::Leader);
        let is_silent = asks_all
            && is_new_seat
            && !matches!(step, Step::Start)
            && self.seat.contact.len() < self.others.len();
        rule!(!is_silent, "kraft/liveness/1", "it is {:?} without telling every voter", self.role);
        let has_written = effects.iter().any(|effect| matches!(effect, Effect::WriteSnapshot { .. }));
        let goes_on = self.seat.written.is_some_and(|it| Some(it) == outcome.offer.map(|offer| (offer, 0)));
        let is_done = has_written == outcome.part.is_some() && (goes_on || outcome.offer.is_none());
        rule!(
            is_done || !outcome.is_due,
            "kraft/snapshot/1",
            "a snapshot, or part of one, that it does not accept"
        );
        let waits = outcome.is_due
            && outcome.asks_on
            && (self.is_flushed() || !self.is_voter)
            && self.seat.asked.is_none();
        rule!(!waits, "kraft/liveness/2", "no next request after a response");
        if self.role == RoleName::Leader {
            self.judge_leader(committed)?;
        } else {
            let (least, most) = outcome.committed;
            let is_dropped = !outcome.is_due && self.log == before && self.committed == committed;
            let (log, found) = (&self.log, self.committed);
            rule!(is_dropped || *log == outcome.log, "kraft/fetch/4", "{log:?} instead of {:?}", outcome.log);
            let is_right = is_dropped || least <= found && found <= most;
            rule!(is_right, "kraft/commit/5", "high watermark {found} instead of {most}");
            rule!(self.held.is_empty(), "kraft/fetch/7", "a fetch that it holds without leading");
        }
        self.effects = effects;
        let (core, leads) = (&self.core, self.role == RoleName::Leader && self.committed > self.seat.start);
        rule!(
            *core.log() == self.log,
            "kraft/flush/1",
            "its log is {:?}, but it believes it is {:?}",
            self.log,
            core.log()
        );
        let reported = core.high_watermark().unwrap_or(0);
        rule!(
            reported == self.committed,
            "kraft/safety/7",
            "high watermark {reported}, not {}",
            self.committed
        );
        rule!(core.snapshot() == self.snapshot, "kraft/snapshot/2", "the snapshot {:?}", core.snapshot());
        rule!(self.active == leads, "kraft/activation/1", "a state machine with leads = {}", self.active);
        let is_flushing = !self.is_voter || self.is_flushed() || self.flush.is_some();
        rule!(is_flushing, "kraft/liveness/2", "records that it does not flush");
        rule!(self.saved.epoch == self.was.epoch, "kraft/epoch/7", "an epoch that is not stored");
        Ok(())
    }

    fn outcome(&mut self, step: &Step) -> Outcome {
        let (log, committed) = (self.log.clone(), (self.committed, self.committed));
        let mut outcome = Outcome { is_due: true, log, committed, asks_on: false, offer: None, part: None };
        let (from, request, response) = match step {
            Step::Start => {
                if let Some(snapshot) = self.snapshot.filter(|it| it.end > self.log.end()) {
                    outcome.log = LogView::empty_from(snapshot.end, snapshot.epoch);
                }
                return outcome;
            }
            &Step::Input(Input::Snapshot(snapshot)) => {
                let is_own = snapshot.end <= self.committed && self.log.holds(snapshot.end, snapshot.epoch);
                if self.seat.complete.take_if(|it| *it == snapshot).is_some() {
                    outcome.log = LogView::empty_from(snapshot.end, snapshot.epoch);
                    (outcome.committed, self.snapshot) = ((snapshot.end, snapshot.end), Some(snapshot));
                } else if is_own && self.snapshot.is_none_or(|known| known.end < snapshot.end) {
                    self.snapshot = Some(snapshot);
                }
                return outcome;
            }
            Step::Input(Input::Response { from, request, response }) => (from, request, Some(response)),
            Step::Input(Input::Failed { request: Request::Vote(_) | Request::EndQuorumEpoch(_), .. }) => {
                // It may treat any broken connection as a reason to fetch again.
                self.seat.asked = None;
                return outcome;
            }
            Step::Input(Input::Failed { to, request }) => (to, request, None),
            _ => return outcome,
        };
        let (Some(ask), epoch) = (ask_of(request), self.was.epoch) else { return outcome };
        let next_part = self.seat.written.map(|(snapshot, position)| Ask::Part(epoch, snapshot, position));
        let fits =
            ask == Ask::Records(epoch, self.log.end(), self.log.last_epoch()) || Some(ask) == next_part;
        if !fits || self.followed() != Some(*from) || self.term.resigned {
            return outcome;
        }
        outcome.is_due = self.seat.asked.take_if(|asked| *asked == ask).is_some();
        let (error, is_answer) = match (request, response) {
            (_, Some(Response::Fetch(answer))) => {
                let is_answer = answer.error.is_none() && answer.epoch == epoch;
                if is_answer {
                    self.take_records(answer, &mut outcome);
                }
                (answer.error, is_answer)
            }
            (Request::FetchSnapshot(asked), Some(Response::FetchSnapshot(answer))) => {
                outcome.part = part(asked, answer);
                outcome.asks_on = outcome.part.is_some_and(|(.., is_last)| !is_last);
                (answer.error, outcome.part.is_some())
            }
            _ => (None, false),
        };
        if is_answer || error == Some(QuorumError::NotLeaderOrFollower) {
            let is_sure = outcome.is_due || self.seat.heard == Some(is_answer);
            self.seat.heard = is_sure.then_some(is_answer);
        }
        if is_answer {
            self.seat.due = Some(self.now + self.config.fetch_timeout);
            self.seat.answered_at = if outcome.is_due { self.now } else { self.seat.answered_at };
        }
        outcome
    }

    fn take_records(&self, answer: &FetchResponse, outcome: &mut Outcome) {
        let (log, epoch) = (&mut outcome.log, self.was.epoch);
        if let Some(theirs) = answer.diverging {
            let shared = log.end_of(theirs.epoch).end.min(theirs.end).max(log.start());
            if shared >= self.committed {
                log.truncate_to(shared);
            }
        } else if let Some(snapshot) = answer.snapshot {
            let is_later = self.committed < snapshot.end && snapshot.end < ABSURD;
            outcome.offer = (is_later && (0..=epoch).contains(&snapshot.epoch)).then_some(snapshot);
        } else {
            let mut fits = |it: &Extent| it.epoch <= epoch && it.end < ABSURD && log.append(*it).is_ok();
            let is_sound = answer.records.iter().all(&mut fits);
            let most = answer.high_watermark.unwrap_or(0).min(log.end()).max(self.committed);
            outcome.asks_on = is_sound;
            outcome.committed = (if is_sound { most } else { self.committed }, most);
        }
    }

    /// The error, if any, for a fetch in this epoch.
    fn refusal(&self, epoch: Epoch) -> Option<QuorumError> {
        match epoch.cmp(&self.was.epoch) {
            std::cmp::Ordering::Less => Some(QuorumError::FencedLeaderEpoch),
            std::cmp::Ordering::Greater => Some(QuorumError::UnknownLeaderEpoch),
            _ => (self.role != RoleName::Leader).then_some(QuorumError::NotLeaderOrFollower),
        }
    }

    fn refusal_of(&self, fetch: &FetchRequest) -> Option<QuorumError> {
        let is_sound = is_position(fetch.offset, fetch.last_epoch) && fetch.last_epoch.max(0) <= fetch.epoch;
        if is_sound { self.refusal(fetch.epoch) } else { Some(QuorumError::InvalidRequest) }
    }

    fn note_fetch(&mut self, token: Token, request: &Request) {
        let (replica, refusal) = match request {
            Request::Fetch(fetch) => {
                self.held.push((token, fetch.clone(), self.now + ms(fetch.max_wait_ms.into())));
                (fetch.replica, self.refusal_of(fetch))
            }
            Request::FetchSnapshot(part) => (part.replica, self.refusal(part.epoch)),
            _ => return,
        };
        if refusal.is_some() || !self.votes(replica) {
            return;
        }
        self.seat.fetched.insert(replica.id, self.now);
        self.seat.contact.insert(replica.id, self.now);
        if let Request::Fetch(fetch) = request
            && self.log.holds(fetch.offset, fetch.last_epoch)
        {
            let reached = self.seat.reached.entry(replica.id).or_default();
            *reached = (fetch.offset, fetch.offset.max(reached.1));
        }
    }

    fn judge_leader(&self, before: Offset) -> CheckResult {
        let by_majority = |offset: fn(&(Offset, Offset)) -> Offset| {
            let mut all: Vec<_> =
                self.seat.reached.values().map(offset).chain([self.log.flushed()]).collect();
            all.sort_unstable();
            all.into_iter()
                .nth_back(self.majority() - 1)
                .filter(|it| *it > self.seat.start)
                .unwrap_or(0)
                .max(before)
        };
        let (least, most, found) = (by_majority(|it| it.0), by_majority(|it| it.1), self.committed);
        rule!(least <= found && found <= most, "kraft/commit/3", "high watermark {found} instead of {least}");
        rule!(self.log.last_epoch() == self.was.epoch, "kraft/commit/2", "no record of its own epoch");
        let has_news = |fetch: &FetchRequest| {
            let is_idle =
                fetch.offset >= self.log.flushed() && self.log.holds(fetch.offset, fetch.last_epoch);
            !is_idle || fetch.high_watermark.unwrap_or(0) < found || self.refusal_of(fetch).is_some()
        };
        let waits = self.held.iter().any(|(_, fetch, _)| has_news(fetch) || fetch.max_wait_ms == 0);
        rule!(!waits, "kraft/fetch/7", "a fetch that it holds although its response is ready");
        Ok(())
    }

    fn carry_out(&mut self, effect: &Effect, step: &Step, outcome: &Outcome) -> CheckResult {
        let leads = self.role == RoleName::Leader;
        match *effect {
            Effect::SaveElection(election) => self.saved = election,
            Effect::Truncate { end } => {
                rule!(!leads && end >= self.committed, "kraft/safety/6", "a truncation to {end}");
                self.log.truncate_to(end);
                self.flush = None;
            }
            Effect::AppendLeaderChange { extent, leader, ref voters, ref granting } => {
                self.seat.start = self.log.end();
                let mut all: Vec<_> = self.config.voters.iter().map(|voter| voter.id).collect();
                all.sort_unstable();
                let is_true = (extent, leader, voters)
                    == (extend(&mut self.log, self.was.epoch, 1)?, self.me(), &all)
                    && granting.len() == self.majority()
                    && granting.contains(&leader);
                rule!(leads && is_true, "kraft/commit/2", "{effect:?}");
            }
            Effect::AppendFetched { end } => {
                for extent in outcome.log.extents(self.log.end(), end) {
                    extend(&mut self.log, extent.epoch, extent.end - extent.base)?;
                }
                rule!(self.log.end() == end, "kraft/fetch/4", "records up to {end} that it must not accept");
            }
            Effect::Flush { through } => self.flush = Some(through),
            Effect::WriteSnapshot { snapshot, position, complete } => {
                let part = outcome.part.filter(|it| (it.0, it.1, it.3) == (snapshot, position, complete));
                rule!(part.is_some(), "kraft/snapshot/1", "{effect:?}");
                self.seat.written = part.map(|it| (snapshot, it.2)).filter(|_| !complete);
                self.seat.complete = complete.then_some(snapshot);
            }
            Effect::RestartFromSnapshot(snapshot) => {
                rule!(!leads, "kraft/snapshot/3", "a leader that loads a snapshot");
                (self.log, self.flush) = (LogView::empty_from(snapshot.end, snapshot.epoch), None);
            }
            Effect::Committed { high_watermark } => {
                rule!(high_watermark >= self.committed, "kraft/commit/4", "{effect:?}");
                self.committed = high_watermark;
            }
            Effect::Lead { epoch, start } => {
                let is_due = !self.active && (epoch, start) == (self.was.epoch, self.seat.start);
                rule!(is_due && self.committed > start, "kraft/activation/1", "{effect:?}");
                self.active = true;
            }
            Effect::Unlead { .. } => self.active = false,
            Effect::Send { to, ref request } => self.judge_request(to, request, outcome)?,
            Effect::Reply { token, ref response } => self.judge_reply(token, response, step)?,
        }
        Ok(())
    }

    fn judge_request(&mut self, to: NodeId, request: &Request, outcome: &Outcome) -> CheckResult {
        let (me, saved, position) = (self.config.me, self.saved, (self.log.end(), self.log.last_epoch()));
        let is_to = |voter| self.config.voters.contains(&voter) && voter.id == to;
        let may_fetch = !self.term.resigned && self.followed().is_none_or(|leader| leader == to);
        let (epoch, is_true, clause) = match request {
            Request::Vote(vote) => {
                let is_stored = vote.pre_vote || saved.voted == Some(me);
                rule!(is_stored, "kraft/vote/3", "a campaign before its own vote is stored");
                let is_true = (vote.last_offset, vote.last_epoch, vote.candidate)
                    == (position.0, position.1, me)
                    && vote.pre_vote == (self.role == RoleName::Prospective);
                (vote.epoch, is_true && is_to(vote.voter), "kraft/vote/2")
            }
            Request::BeginQuorumEpoch(begin) => {
                let leads = self.role == RoleName::Leader && saved.leader == Some(me.id);
                (begin.epoch, leads && begin.leader == me.id && is_to(begin.voter), "kraft/epoch/4")
            }
            Request::EndQuorumEpoch(end) => {
                let led = self.role != RoleName::Leader && saved.leader == Some(me.id);
                (end.epoch, led && end.leader == me.id && !end.successors.contains(&me.id), "kraft/epoch/5")
            }
            Request::Fetch(fetch) => {
                rule!(!self.is_voter || self.is_flushed(), "kraft/flush/1", "a fetch before a flush");
                let (wait, patience) = (
                    ms(fetch.max_wait_ms.into()),
                    self.config.request_timeout.min(self.config.fetch_timeout),
                );
                let spins = self.followed().is_some()
                    && 4 * wait < patience.min(ms(self.config.fetch_max_wait_ms.into()));
                rule!(wait < patience && !spins, "kraft/fetch/7", "a fetch that may be held for {wait:?}");
                let is_true = (fetch.offset, fetch.last_epoch, fetch.replica) == (position.0, position.1, me);
                (fetch.epoch, is_true && may_fetch, "kraft/fetch/1")
            }
            Request::FetchSnapshot(part) => {
                let next = Some((part.snapshot, part.position));
                let is_next = next == self.seat.written || next == outcome.offer.map(|offer| (offer, 0));
                self.seat.written = next;
                (part.epoch, is_next && may_fetch && part.replica == me, "kraft/snapshot/1")
            }
        };
        rule!(
            is_true && epoch == self.was.epoch && (to != me.id || !self.is_voter),
            clause,
            "it sends {to} {request:?}"
        );
        rule!(epoch == saved.epoch, "kraft/epoch/7", "a request in an epoch that is not stored");
        self.seat.asked = ask_of(request).filter(|_| self.followed().is_some());
        self.seat.contact.insert(to, self.now);
        if self.sent.len() == 8 {
            self.sent.remove(0);
        }
        self.sent.push((to, request.clone()));
        Ok(())
    }

    fn judge_reply(&mut self, token: Token, response: &Response, step: &Step) -> CheckResult {
        let asked = match step {
            Step::Input(Input::Request { token: own, request }) => Some((*own, request)),
            _ => None,
        };
        match (response, asked) {
            (Response::Vote(answer), Some((_, Request::Vote(vote)))) => {
                let is_bound = answer.granted && !vote.pre_vote;
                let is_stored = !is_bound || self.saved.voted == Some(vote.candidate);
                rule!(
                    is_stored && self.saved.epoch == answer.epoch,
                    "kraft/vote/3",
                    "a response before {:?}",
                    self.was
                );
            }
            (Response::FetchSnapshot(answer), Some((_, Request::FetchSnapshot(part)))) => {
                let missing = (self.snapshot != Some(part.snapshot)).then_some(QuorumError::SnapshotNotFound);
                let expected =
                    (self.refusal(part.epoch).or(missing), self.was.epoch, part.snapshot, part.position);
                let found = (answer.error, answer.epoch, answer.snapshot, answer.position);
                rule!(found == expected, "kraft/snapshot/1", "{answer:?}");
            }
            (Response::Fetch(answer), _) => {
                let Some(place) = self.held.iter().position(|(held, ..)| *held == token) else {
                    return Err("kraft/fetch/7: a second response".to_owned());
                };
                let (_, fetch, _) = self.held.remove(place);
                let is_direct = asked.is_some_and(|(own, _)| own == token);
                let is_replaced = !is_direct
                    && matches!(asked, Some((_, Request::Fetch(later))) if later.replica == fetch.replica);
                self.judge_fetched(&fetch, answer, is_direct, is_replaced)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn judge_fetched(
        &self,
        fetch: &FetchRequest,
        answer: &FetchResponse,
        is_direct: bool,
        is_replaced: bool,
    ) -> CheckResult {
        let (refusal, log) = (self.refusal_of(fetch), &self.log);
        let is_right = match answer.error {
            Some(QuorumError::RequestTimedOut) => is_replaced,
            error if is_direct => error == refusal && answer.leader == self.core.leader(),
            error => error.is_some() == refusal.is_some(),
        };
        rule!(is_right && answer.epoch == self.was.epoch, "kraft/fetch/2", "{answer:?} to {fetch:?}");
        let (mut records, mut diverging, mut snapshot) = (Vec::new(), None, None);
        if answer.error.is_some() {
        } else if log.holds(fetch.offset, fetch.last_epoch) {
            let served = answer.records.last().map_or(0, |last| last.end);
            records = log.extents(fetch.offset, served.max(log.flushed()));
        } else if log.start() > 0 && (fetch.offset <= log.start() || fetch.last_epoch < log.base_epoch()) {
            snapshot = self.snapshot;
        } else {
            diverging = Some(log.end_of(fetch.last_epoch));
        }
        let is_right =
            (&answer.records, answer.diverging, answer.snapshot) == (&records, diverging, snapshot);
        rule!(is_right, "kraft/fetch/3", "{answer:?} to {fetch:?}, at {log:?}");
        let reported = answer.high_watermark.unwrap_or(0);
        rule!(
            reported == self.committed || answer.error.is_some(),
            "kraft/commit/5",
            "high watermark {reported}"
        );
        // Otherwise a follower would fetch in a busy loop.
        let is_idle = is_direct && answer.error.is_none() && fetch.offset == log.end() && diverging.is_none();
        let is_early = is_idle
            && snapshot.is_none()
            && fetch.max_wait_ms > 0
            && fetch.high_watermark.unwrap_or(0) >= reported;
        rule!(!is_early, "kraft/fetch/7", "an immediate empty response to a fetch that may wait");
        Ok(())
    }
}

fn part(
    asked: &FetchSnapshotRequest,
    answer: &FetchSnapshotResponse,
) -> Option<(SnapshotId, u64, u64, bool)> {
    let end = asked.position + answer.length;
    let is_asked =
        (answer.epoch, answer.snapshot, answer.position) == (asked.epoch, asked.snapshot, asked.position);
    let is_sound = answer.error.is_none() && (end == answer.size || end < answer.size && answer.length > 0);
    (is_asked && is_sound).then_some((asked.snapshot, asked.position, end, end == answer.size))
}
