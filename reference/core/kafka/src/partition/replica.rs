//! State that a replica has in every role: its log, high watermark, metadata and waiting fetches.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use super::leader::Progress;
use super::{
    Config, Divergence, Effect, Fence, FollowerHighWatermark, LeaderRecovery, PartitionError, PartitionFetch,
    PartitionFetched, PartitionState, Reader, Rules,
};
use crate::{Epoch, EpochEnd, Extent, LastInvalid, LogView, NO_EPOCH, NodeId, Offset, Token};

/// The part of a partition core that outlives its roles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Replica {
    pub(super) config: Config,
    pub(super) rules: Rules,
    pub(super) log: LogView,
    pub(super) high_watermark: Offset,
    /// The newest metadata. Its ISR is the committed one.
    pub(super) state: PartitionState,
    /// The cluster's brokers, sorted by id.
    pub(super) brokers: Vec<Broker>,
    pub(super) waiting: Vec<WaitingFetch>,
    /// Its followers' progress from when it last led. Always empty under the correct rules.
    pub(super) former: Vec<Progress>,
    pub(super) effects: VecDeque<Effect>,
    pub(super) invalid: LastInvalid,
}

/// A broker's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Broker {
    pub(super) id: NodeId,
    pub(super) epoch: i64,
    pub(super) may_join: bool,
}

/// A fetch waiting for records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct WaitingFetch {
    pub(super) token: Token,
    pub(super) reader: Reader,
    pub(super) fetch: PartitionFetch,
}

/// How a fetch position compares with a log.
pub(super) enum Position {
    /// The logs match below the fetch offset.
    Confirmed,
    /// The logs diverge, and the reader must truncate to this epoch end.
    Diverging(EpochEnd),
    /// The offset is not in the log.
    OutOfRange,
}

/// Skips fields that never change. Equal replicas still have equal hashes, and a search has less to hash.
impl Hash for Replica {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.config.me.hash(state);
        self.log.hash(state);
        self.high_watermark.hash(state);
        self.state.hash(state);
        self.brokers.hash(state);
        self.waiting.hash(state);
        self.former.hash(state);
        self.effects.hash(state);
    }
}

impl Replica {
    pub(super) fn in_isr(&self, id: NodeId) -> bool {
        self.state.isr.contains(&id)
    }

    pub(super) fn broker(&self, id: NodeId) -> Option<&Broker> {
        self.brokers.binary_search_by_key(&id, |broker| broker.id).ok().map(|index| &self.brokers[index])
    }

    /// `min.insync.replicas`, capped at the number of replicas.
    pub(super) fn min_isr(&self) -> usize {
        self.config.min_isr.min(self.state.replicas.len())
    }

    pub(super) fn emit(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    /// Sets the high watermark, clamped to the log's bounds.
    pub(super) fn set_high_watermark(&mut self, to: Offset) {
        let to = to.clamp(self.log.start(), self.log.end());
        if to != self.high_watermark {
            self.high_watermark = to;
            self.emit(Effect::HighWatermark(to));
            self.wake_to_high_watermark();
        }
    }

    /// Builds a response without records.
    pub(super) fn answer(&self, error: Option<PartitionError>) -> PartitionFetched {
        PartitionFetched {
            error,
            leader_epoch: self.state.leader_epoch,
            high_watermark: self.high_watermark,
            log_start: self.log.start(),
            diverging: None,
            records: Vec::new(),
        }
    }

    /// Validates the reader's leader epoch (KIP-320).
    pub(super) fn check_epoch(&self, epoch: Epoch) -> Option<PartitionError> {
        if epoch < 0 || epoch == self.state.leader_epoch {
            None
        } else if epoch < self.state.leader_epoch {
            Some(PartitionError::FencedLeaderEpoch)
        } else {
            Some(PartitionError::UnknownLeaderEpoch)
        }
    }

    /// Answers a consumer, which reads below `limit`.
    pub(super) fn serve(&self, fetch: &PartitionFetch, limit: Offset) -> PartitionFetched {
        let mut answer = self.answer(self.check_epoch(fetch.leader_epoch));
        if answer.error.is_some() {
            return answer;
        }
        match self.locate(fetch) {
            Position::Confirmed => answer.records = self.log.extents(fetch.offset, limit),
            Position::Diverging(end) => answer.diverging = Some(end),
            Position::OutOfRange => answer.error = Some(PartitionError::OffsetOutOfRange),
        }
        answer
    }

    /// Compares a reader's position with the log (KIP-279, KIP-595).
    pub(super) fn locate(&self, fetch: &PartitionFetch) -> Position {
        // A future epoch has nothing to be compared with (as in Kafka's epoch cache).
        let is_ahead = fetch.last_epoch > self.state.leader_epoch;
        if fetch.offset < self.log.start() || is_ahead {
            return Position::OutOfRange;
        }
        if fetch.last_epoch >= 0
            && let Some(end) = self.diverging(fetch)
        {
            return Position::Diverging(end);
        }
        if fetch.offset > self.log.end() { Position::OutOfRange } else { Position::Confirmed }
    }

    /// Like [`Self::locate`]. But where the leader has no epoch to compare with, only the ISR and ELR show that a
    /// follower's records below the log start offset were committed. Any other follower must drop them, and their
    /// producers' state (`isr/truncate/7`).
    pub(super) fn locate_follower(&self, id: NodeId, fetch: &PartitionFetch) -> Position {
        let position = self.locate(fetch);
        let is_complete = self.in_isr(id) || self.state.elr.contains(&id);
        if matches!(position, Position::OutOfRange) || fetch.last_epoch < 0 || is_complete {
            return position;
        }
        let end = self.end_of(fetch.last_epoch);
        if end.epoch == NO_EPOCH && self.has_forgotten_epochs() { Position::Diverging(end) } else { position }
    }

    /// Whether the epoch of the record before the log start offset is unknown.
    fn has_forgotten_epochs(&self) -> bool {
        self.log.start() > 0 && self.log.base_epoch() == NO_EPOCH
    }

    /// A leader knows its own epoch even if it has no records in it yet (as in Kafka's epoch cache).
    fn end_of(&self, epoch: Epoch) -> EpochEnd {
        let is_own = epoch == self.state.leader_epoch && self.state.leader == Some(self.config.me);
        if is_own { EpochEnd { epoch, end: self.log.end() } } else { self.log.end_of(epoch) }
    }

    fn diverging(&self, fetch: &PartitionFetch) -> Option<EpochEnd> {
        let mut end = self.end_of(fetch.last_epoch);
        match self.rules.divergence() {
            Divergence::EpochAndEnd => {
                // Any records of the reader's last epoch have been deleted here, so the only thing left to
                // compare with is the start of the first known epoch (as in Kafka's epoch cache).
                if end.epoch == NO_EPOCH && self.has_forgotten_epochs() {
                    end.epoch = fetch.last_epoch;
                }
                (end.epoch < fetch.last_epoch || end.end < fetch.offset).then_some(end)
            }
            Divergence::EndOnly => {
                end.epoch = fetch.last_epoch;
                (end.end < fetch.offset).then_some(end)
            }
        }
    }

    // ---- waiting fetches ----

    /// Parks a fetch, or wakes it immediately if records are already available.
    pub(super) fn wait(&mut self, waiting: WaitingFetch, leads: bool) {
        let limit = match waiting.reader {
            Reader::Debug => self.log.end(),
            Reader::Replica { .. } if leads => self.log.end(),
            Reader::Replica { .. } | Reader::Consumer => self.high_watermark,
        };
        if waiting.fetch.offset < limit {
            self.emit(Effect::Wake { token: waiting.token });
        } else {
            self.waiting.push(waiting);
        }
    }

    pub(super) fn wake(&mut self, due: impl Fn(&WaitingFetch) -> bool) {
        if self.waiting.is_empty() {
            return;
        }
        let effects = &mut self.effects;
        self.waiting.retain(|waiting| {
            let due = due(waiting);
            if due {
                effects.push_back(Effect::Wake { token: waiting.token });
            }
            !due
        });
    }

    fn wake_to_high_watermark(&mut self) {
        let high_watermark = self.high_watermark;
        self.wake(|waiting| waiting.reader == Reader::Consumer && waiting.fetch.offset < high_watermark);
    }

    /// Wakes the waiting followers and other readers that read up to the log's end.
    pub(super) fn wake_to_log_end(&mut self) {
        let end = self.log.end();
        self.wake(|waiting| waiting.reader != Reader::Consumer && waiting.fetch.offset < end);
    }

    // ---- following ----

    /// Handles a leader's response to a fetch from the log's end.
    pub(super) fn take_answer(&mut self, answer: &PartitionFetched) {
        if self.rules.follower_high_watermark() == FollowerHighWatermark::AnyResponse {
            self.set_high_watermark(answer.high_watermark);
        }
        match (answer.error, answer.diverging) {
            (None, None) => self.take_records(answer),
            // Only deleted records diverge. There is nothing to truncate, so the same fetch would repeat
            // forever.
            (None, Some(end)) if self.diverges_before_start(end) => {
                self.restart_at(answer.log_start.clamp(0, self.log.start()));
            }
            (None, Some(diverging)) => {
                let end = self.log.end();
                self.truncate_by(diverging);
                if self.log.end() == end {
                    let reason = format_args!("{diverging:?}, which leaves nothing to truncate at {end}");
                    self.invalid.set("isr/truncate/2", reason);
                }
            }
            (Some(PartitionError::OffsetOutOfRange), end) => self.take_out_of_range(answer, end),
            (Some(_), _) => {}
        }
    }

    fn take_records(&mut self, answer: &PartitionFetched) {
        let from = self.log.end();
        let refused = answer.records.iter().find(|extent| !self.take_extent(**extent));
        let end = self.log.end();
        if end > from {
            self.emit(Effect::AppendFetched { from, end });
            self.wake_to_log_end();
        }
        if let Some(extent) = refused {
            let (epoch, last_epoch) = (self.state.leader_epoch, self.log.last_epoch());
            let reason = format_args!(
                "{extent:?} in leader epoch {epoch}, for a log that ends at {end} in epoch {last_epoch}"
            );
            self.invalid.set("isr/safety/6", reason);
        } else {
            self.set_high_watermark(answer.high_watermark);
            self.forget_before(answer.log_start);
        }
    }

    /// Appends the new part of an extent. Fails if it would leave a gap, or if its epoch cannot come from
    /// this leader.
    fn take_extent(&mut self, extent: Extent) -> bool {
        let end = self.log.end();
        if extent.base > end || extent.epoch > self.state.leader_epoch {
            return false;
        }
        extent.end <= end || self.log.append(Extent { base: end, ..extent }).is_ok()
    }

    fn diverges_before_start(&self, diverging: EpochEnd) -> bool {
        let log = &self.log;
        log.start() == log.end() && log.end() <= diverging.end && diverging.epoch < log.base_epoch()
    }

    /// Truncates the log where it diverges from the leader's: at the smaller of the two logs' ends for that
    /// epoch.
    fn truncate_by(&mut self, diverging: EpochEnd) {
        let own = self.log.end_of(diverging.epoch).end;
        self.truncate_to(diverging.end.min(own));
    }

    /// Handles an offset outside the leader's log. That log either starts later, or ends earlier and the
    /// response says where. A follower that sends the epoch of its last record gets a divergence instead.
    fn take_out_of_range(&mut self, answer: &PartitionFetched, end: Option<EpochEnd>) {
        if answer.log_start > self.log.end() {
            self.restart_at(answer.log_start);
        } else if let Some(end) = end {
            self.truncate_to(end.end);
        }
    }

    pub(super) fn truncate_to(&mut self, end: Offset) {
        let end = end.max(0);
        if end < self.log.start() {
            self.restart_at(end);
        } else if end < self.log.end() {
            self.log.truncate_to(end);
            self.emit(Effect::Truncate { end });
            self.set_high_watermark(self.high_watermark);
        }
    }

    fn restart_at(&mut self, start: Offset) {
        self.log = LogView::empty_from(start, NO_EPOCH);
        self.emit(Effect::Restart { start });
        self.set_high_watermark(start);
    }

    /// Deletes the records before `start`, but only those below the high watermark.
    pub(super) fn forget_before(&mut self, start: Offset) {
        let start = start.min(self.high_watermark);
        if start > self.log.start() {
            self.log.forget_before(start);
            self.emit(Effect::ForgetBefore { start });
            self.wake(|waiting| waiting.fetch.offset < start);
        }
    }

    /// Handles a response that is no longer expected. The correct rules ignore it.
    pub(super) fn take_late(&mut self, request: &PartitionFetch, answer: &PartitionFetched) {
        if self.rules.response_fence() == Fence::Open
            && request.offset == self.log.end()
            && let Some(end) = answer.diverging
        {
            self.truncate_by(end);
        }
    }

    pub(super) fn is_recovering(&self) -> bool {
        self.state.recovery == LeaderRecovery::Recovering
    }
}
