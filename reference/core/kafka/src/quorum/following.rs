//! Replication as a follower or an observer.

use core::time::Duration;

use super::role::{ElectionTimer, FetchState, Follower, InFlightRequest, Observer, Role};
use super::{
    Effect, FetchCorrelation, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
    FollowerHighWatermark, Quorum, QuorumError, Request, Response, SnapshotId,
};
use crate::{Epoch, EpochEnd, Extent, Instant, LogView, NodeId, Offset};

/// No real log grows this far, and accepting such an offset would leave no room to append.
const OFFSET_MAX: Offset = Offset::MAX / 2;

/// Responses.
impl Quorum {
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        from: NodeId,
        request: Request,
        response: Response,
    ) {
        let voter = self.voters().index(from);
        if voter.is_none() && !self.is_dynamic() && self.leader() != Some(from) {
            return;
        }
        let (epoch, leader) = response.epoch_and_leader();
        // Granting a vote implies that the leader the voter knew, if any, is not an obstacle.
        let is_grant = matches!(&response, Response::Vote(vote) if vote.granted);
        // A node outside the voter set keeps naming a dead leader forever. That must not abort every pre-vote
        // round against that leader.
        let is_doubted = self.is_dynamic()
            && epoch == self.epoch
            && matches!(&self.role, Role::Prospective(prospective) if prospective.leader == leader);
        if let Some(leader) = leader {
            // `learn` keeps the known leader.
            self.refuse_second_leader(epoch, leader);
        }
        self.learn(now, epoch, leader.filter(|_| !is_grant && !is_doubted));
        match (&request, response, voter) {
            (Request::Vote(request), Response::Vote(response), Some(voter)) => {
                self.handle_vote_response(now, voter, request, &response);
            }
            (Request::BeginQuorumEpoch(request), Response::BeginQuorumEpoch(response), Some(voter)) => {
                self.handle_begin_response(voter, request, &response);
            }
            (Request::EndQuorumEpoch(request), Response::EndQuorumEpoch(_), Some(voter)) => {
                self.handle_end_response(voter, request)
            }
            (Request::Fetch(request), Response::Fetch(response), _) => {
                self.handle_fetched(now, from, request, &response)
            }
            (Request::FetchSnapshot(request), Response::FetchSnapshot(response), _) => {
                self.handle_snapshot_part(now, from, request, &response);
            }
            // The sender is no longer a voter.
            (Request::Vote(_), Response::Vote(_), None)
            | (Request::BeginQuorumEpoch(_), Response::BeginQuorumEpoch(_), None)
            | (Request::EndQuorumEpoch(_), Response::EndQuorumEpoch(_), None) => {}
            _ => {
                let reason = format_args!("a response of another kind from {from} to {request:?}");
                self.invalid.set("kraft/fetch/4", reason);
            }
        }
    }

    /// Handles a request that will get no response. If it was still outstanding, it is retried after a
    /// backoff.
    pub(super) fn handle_failed(&mut self, now: Instant, to: NodeId, request: &Request) {
        let retry = now + self.config().retry_backoff;
        let is_awaited = match request {
            Request::Vote(request) => request.epoch == self.epoch,
            Request::EndQuorumEpoch(request) => request.epoch == self.epoch,
            Request::Fetch(request) => self.is_outstanding(to, request),
            Request::FetchSnapshot(request) => self.is_outstanding_part(to, request),
            // The next beat resends it.
            Request::BeginQuorumEpoch(_) => false,
        };
        if let Request::Fetch(request) = request {
            self.search_on(now, request);
        }
        if !is_awaited {
            return;
        }
        match &mut self.role {
            Role::Prospective(prospective) => prospective.retry = prospective.retry.min(retry),
            Role::Candidate(candidate) => candidate.retry = candidate.retry.min(retry),
            Role::Resigned(resigned) => resigned.retry = resigned.retry.min(retry),
            Role::Follower(_) | Role::Observer(_) => self.put_off_pull(now),
            Role::Unattached(_) | Role::Voted(_) | Role::Leader(_) => {}
        }
    }

    fn handle_fetched(
        &mut self,
        now: Instant,
        from: NodeId,
        request: &FetchRequest,
        response: &FetchResponse,
    ) {
        let is_outstanding = self.is_outstanding(from, request);
        if response.error.is_some() {
            if self.is_dynamic() {
                // Many of the nodes asked may be former voters, or this node itself.
                self.search_on(now, request);
            }
            // A fetch that was superseded by a newer one leaves the newer one outstanding.
            if is_outstanding && response.error != Some(QuorumError::RequestTimedOut) {
                self.handle_refusal(now, response.error, response.epoch);
            }
            return;
        }
        if !self.takes(from, request, response, is_outstanding) {
            return;
        }
        self.note_answer(now);
        let taken = match (response.diverging, response.snapshot) {
            (Some(diverging), _) => self.truncate(from, response, diverging),
            (None, Some(snapshot)) => self.begin_snapshot(from, snapshot),
            (None, None) => self.append_fetched(from, &response.records),
        };
        if taken {
            if response.diverging.is_none() && response.snapshot.is_none() {
                self.learn_high_watermark(response.high_watermark);
            }
            self.pull_again(now);
        } else {
            self.put_off_pull(now);
        }
    }

    /// Whether this is the outstanding fetch.
    fn is_outstanding(&self, from: NodeId, request: &FetchRequest) -> bool {
        self.pull_of().is_some_and(|(leader, pull)| {
            pull.in_flight == InFlightRequest::Records
                && leader == from
                && request.epoch == self.epoch
                && (request.offset, request.last_epoch) == (self.log.end(), self.log.last_epoch())
        })
    }

    fn takes(
        &self,
        from: NodeId,
        request: &FetchRequest,
        response: &FetchResponse,
        is_outstanding: bool,
    ) -> bool {
        let Some((leader, _)) = self.pull_of() else { return false };
        let current = response.epoch == self.epoch && leader == from;
        let at_end = request.offset == self.log.end();
        let position = at_end && request.last_epoch == self.log.last_epoch();
        match self.rules().fetch_correlation() {
            FetchCorrelation::Exact => is_outstanding && response.epoch == self.epoch,
            FetchCorrelation::Position => position,
            FetchCorrelation::EpochAndOffset => current && at_end,
            FetchCorrelation::Offset => at_end,
        }
    }

    /// The leader being followed, and the state of the request to it.
    fn pull_of(&self) -> Option<(NodeId, &FetchState)> {
        match &self.role {
            Role::Follower(Follower { leader, pull, .. })
            | Role::Observer(Observer::Following { leader, pull, .. }) => Some((*leader, pull)),
            _ => None,
        }
    }

    pub(super) fn pull_mut(&mut self) -> Option<&mut FetchState> {
        match &mut self.role {
            Role::Follower(Follower { pull, .. }) | Role::Observer(Observer::Following { pull, .. }) => {
                Some(pull)
            }
            _ => None,
        }
    }

    /// Handles an error response from the presumed leader.
    fn handle_refusal(&mut self, now: Instant, error: Option<QuorumError>, epoch: Epoch) {
        if matches!(self.role, Role::Observer(_)) && epoch > self.epoch {
            // The observer has heard of a newer epoch but does not know its leader.
            return self.miss_leader(now);
        }
        let frees = self.rules().resignation_frees();
        if let Role::Follower(follower) = &mut self.role
            && error == Some(QuorumError::NotLeaderOrFollower)
            && frees
        {
            // The leader has resigned, so it is no longer a reason to refuse candidates.
            follower.heard = false;
        }
        self.put_off_pull(now);
    }

    /// Records that the leader is alive, and restarts the fetch timeout.
    fn note_answer(&mut self, now: Instant) {
        let silence = now + self.config().fetch_timeout;
        match &mut self.role {
            Role::Follower(follower) => {
                follower.heard = true;
                follower.election_timer = ElectionTimer::Until(silence);
                follower.pull.in_flight = InFlightRequest::Nothing;
            }
            Role::Observer(Observer::Following { pull, deadline, .. }) => {
                *deadline = silence;
                pull.in_flight = InFlightRequest::Nothing;
            }
            _ => {}
        }
    }

    fn put_off_pull(&mut self, now: Instant) {
        let retry = now + self.config().retry_backoff;
        if let Some(pull) = self.pull_mut() {
            *pull = FetchState { in_flight: InFlightRequest::Nothing, retry: Some(retry) };
        }
    }

    /// Truncates the records that the leader does not have, and returns whether there were any.
    fn truncate(&mut self, leader: NodeId, response: &FetchResponse, diverging: EpochEnd) -> bool {
        if self.rules().follower_high_watermark() == FollowerHighWatermark::LogEnd {
            self.learn_high_watermark(response.high_watermark);
        }
        // Use the leader's end of that epoch, or ours if it is earlier, since the leader lacks our records
        // after it.
        let end = self.log.end_of(diverging.epoch).end.min(diverging.end).max(self.log.start());
        if end >= self.log.end() {
            let reason =
                format_args!("{diverging:?} from {leader}, which leaves nothing to truncate at {end}");
            self.invalid.set("kraft/fetch/3", reason);
            return false;
        }
        let committed = self.committed_end();
        if end < committed && self.rules().leaders_have_committed_records() {
            let reason = format_args!(
                "a response from {leader} that would truncate the log to {end}, below the high watermark {committed}"
            );
            self.invalid.set("kraft/safety/6", reason);
            return false;
        }
        self.log.truncate_to(end);
        if self.rules().truncation_reverts_voters() {
            self.forget_voters_from(end);
        }
        self.flushing = None;
        self.effects.push_back(Effect::Truncate { end });
        true
    }

    /// Appends records up to the first that does not continue the log, and drops the rest. Returns whether
    /// all were appended.
    fn append_fetched(&mut self, leader: NodeId, records: &[Extent]) -> bool {
        let from = self.log.end();
        let refused = records.iter().find(|extent| !self.append_extent(**extent));
        let end = self.log.end();
        if let Some(extent) = refused {
            let (epoch, last_epoch) = (self.epoch, self.log.last_epoch());
            let reason = format_args!(
                "{extent:?} from {leader} in epoch {epoch}, for a log that ends at {end} in epoch {last_epoch}"
            );
            self.invalid.set("kraft/fetch/6", reason);
        }
        if from < end {
            self.effects.push_back(Effect::AppendFetched { end });
            if self.may_be_counted() {
                self.flush();
            }
        }
        refused.is_none()
    }

    /// Appends one extent. Fails if it would leave a gap, or if no leader of the fetch's epoch could have
    /// written its epoch.
    fn append_extent(&mut self, extent: Extent) -> bool {
        let (end, epoch) = (self.log.end(), self.log.last_epoch().max(0));
        let fits = extent.base == end && end < extent.end && extent.end <= OFFSET_MAX;
        let is_later = extent.epoch > self.epoch && self.rules().batch_epoch_check();
        fits && extent.epoch >= epoch && !is_later && self.log.append(extent).is_ok()
    }

    /// A follower's high watermark is the leader's, capped at its own log end, and never moves back.
    fn learn_high_watermark(&mut self, leader: Option<Offset>) {
        let high_watermark = leader.unwrap_or(0).min(self.log.end());
        if high_watermark > self.committed_end() {
            self.high_watermark = Some(high_watermark);
            self.effects.push_back(Effect::Committed { high_watermark });
        }
    }

    /// Sends the next fetch once the log is fully flushed, because the fetch acknowledges it (KAFKA-10533).
    pub(super) fn pull(&mut self, now: Instant) {
        let must_flush =
            self.may_be_counted() && self.rules().follower_flush() && self.log.flushed() < self.log.end();
        let retry = now + self.fetch_retry_timeout();
        let Some((leader, &FetchState { in_flight, .. })) = self.pull_of() else { return };
        if let Role::Follower(follower) = &mut self.role
            && follower.resigned
        {
            // The leader is gone, so there is no one to fetch from and no retry to schedule.
            follower.pull.retry = None;
            return;
        }
        let (in_flight, retry, request) = match in_flight {
            InFlightRequest::Nothing if must_flush => {
                self.flush();
                (InFlightRequest::Nothing, None, None)
            }
            InFlightRequest::Nothing => {
                (InFlightRequest::Records, Some(retry), Some(self.fetch_request(self.fetch_wait_ms())))
            }
            InFlightRequest::Records | InFlightRequest::Snapshot { .. } | InFlightRequest::Durability(_) => {
                return;
            }
        };
        if let Some(pull) = self.pull_mut() {
            *pull = FetchState { in_flight, retry };
        }
        if let Some(request) = request {
            self.send(leader, request);
        }
    }

    /// The timeout for retrying a fetch, short enough that one lost fetch does not depose the leader.
    fn fetch_retry_timeout(&self) -> Duration {
        self.config().request_timeout.min(self.config().fetch_timeout / 2)
    }

    /// How long the leader may hold a fetch. A fetch held until the follower retries looks like silence, and
    /// would cause elections in an idle cluster.
    fn fetch_wait_ms(&self) -> u32 {
        let config = self.config();
        if config.fetch_timeout.is_zero() {
            // A driver without time fires timers whenever it likes.
            return config.fetch_max_wait_ms;
        }
        let timeout_ms = u32::try_from(self.fetch_retry_timeout().as_millis()).unwrap_or(u32::MAX);
        config.fetch_max_wait_ms.min(timeout_ms / 4 * 3)
    }

    /// Resends the current fetch or snapshot request.
    pub(super) fn pull_again(&mut self, now: Instant) {
        match self.pull_mut().map(|pull| pull.in_flight) {
            Some(InFlightRequest::Snapshot { snapshot, position }) => {
                self.ask_for_part(now, snapshot, position)
            }
            Some(InFlightRequest::Nothing | InFlightRequest::Records) => {
                if let Some(pull) = self.pull_mut() {
                    pull.in_flight = InFlightRequest::Nothing;
                }
                self.pull(now);
            }
            Some(InFlightRequest::Durability(_)) | None => {}
        }
    }
}

/// Snapshots.
impl Quorum {
    /// Starts fetching a snapshot because the log ends before the leader's start.
    fn begin_snapshot(&mut self, leader: NodeId, snapshot: SnapshotId) -> bool {
        let is_later = self.committed_end() < snapshot.end && snapshot.end <= OFFSET_MAX;
        if !is_later || snapshot.epoch > self.epoch || snapshot.epoch < 0 {
            let (epoch, committed) = (self.epoch, self.committed_end());
            let reason = format_args!(
                "{snapshot:?} from {leader} in epoch {epoch}, at the high watermark {committed}"
            );
            self.invalid.set("kraft/snapshot/1", reason);
            return false;
        }
        if let Some(pull) = self.pull_mut() {
            pull.in_flight = InFlightRequest::Snapshot { snapshot, position: 0 };
            pull.retry = None;
        }
        true
    }

    fn ask_for_part(&mut self, now: Instant, snapshot: SnapshotId, position: u64) {
        let retry = now + self.fetch_retry_timeout();
        let Some((leader, _)) = self.pull_of() else { return };
        let request = FetchSnapshotRequest { replica: self.me(), epoch: self.epoch, snapshot, position };
        if let Some(pull) = self.pull_mut() {
            *pull = FetchState {
                in_flight: InFlightRequest::Snapshot { snapshot, position },
                retry: Some(retry),
            };
        }
        self.send(leader, Request::FetchSnapshot(request));
    }

    fn is_outstanding_part(&self, from: NodeId, request: &FetchSnapshotRequest) -> bool {
        let in_flight = InFlightRequest::Snapshot { snapshot: request.snapshot, position: request.position };
        self.pull_of().is_some_and(|(leader, pull)| {
            pull.in_flight == in_flight && leader == from && request.epoch == self.epoch
        })
    }

    fn handle_snapshot_part(
        &mut self,
        now: Instant,
        from: NodeId,
        request: &FetchSnapshotRequest,
        response: &FetchSnapshotResponse,
    ) {
        if !self.is_outstanding_part(from, request) {
            return;
        }
        if response.error.is_some() {
            return self.handle_refusal(now, response.error, response.epoch);
        }
        let (snapshot, position) = (request.snapshot, request.position);
        let end = position.checked_add(response.length).filter(|&end| end <= response.size);
        let fits = (response.snapshot, response.position, response.epoch) == (snapshot, position, self.epoch);
        let Some(end) = end.filter(|&end| fits && (response.length > 0 || end == response.size)) else {
            self.invalid.set("kraft/snapshot/1", format_args!("{response:?} from {from} to {request:?}"));
            return self.put_off_pull(now);
        };
        self.note_answer(now);
        let complete = end == response.size;
        self.effects.push_back(Effect::WriteSnapshot { snapshot, position, complete });
        if !complete {
            self.ask_for_part(now, snapshot, end);
        } else if let Some(pull) = self.pull_mut() {
            *pull = FetchState { in_flight: InFlightRequest::Durability(snapshot), retry: None };
        }
    }

    /// Handles a completed snapshot. A fetched one replaces the log, and one from the local state machine
    /// lets the log's start advance.
    pub(super) fn handle_snapshot(&mut self, now: Instant, snapshot: SnapshotId) {
        let was_fetched =
            self.pull_of().is_some_and(|(_, pull)| pull.in_flight == InFlightRequest::Durability(snapshot));
        if was_fetched {
            self.snapshot = Some(snapshot);
            if self.rules().install_discards_log() || self.log.end() <= snapshot.end {
                self.log = LogView::empty_from(snapshot.end, snapshot.epoch);
                self.flushing = None;
                self.effects.push_back(Effect::RestartFromSnapshot(snapshot));
            }
            self.learn_high_watermark(Some(snapshot.end));
            self.put_off_pull(now);
            return self.pull(now);
        }
        let is_own = snapshot.end <= self.committed_end() && self.log.holds(snapshot.end, snapshot.epoch);
        if is_own && self.snapshot.is_none_or(|known| known.end < snapshot.end) {
            let whole_log = SnapshotId { end: self.log.end(), epoch: self.log.last_epoch() };
            self.snapshot = Some(if self.rules().snapshot_committed() { snapshot } else { whole_log });
        }
    }
}
