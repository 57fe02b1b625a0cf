//! One voter: the shipped core, its disk, and the driver that applies the core's effects.

use highwater_core::quorum::{
    Config, Effect, ElectionState, FetchResponse, Input, Quorum, ReplicaKey, Request, Response, Rules, Timer,
};
use highwater_core::{Dice, Epoch, Extent, Instant, NO_EPOCH, NodeId, Uuid};
use highwater_lab::log_view;
use highwater_model::kraft::state::{Log, record, record_epoch};

use super::message::{Body, Message};

/// The clock is frozen. The search decides when a timer fires.
const NOW: Instant = Instant(0);

/// A voter.
///
/// - `election`, and `log` up to `flushed`, are on disk. A crash loses everything else.
/// - `core.log()` has the shape of `log`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Voter {
    /// The index of the voter, which a core's hash omits.
    pub(crate) index: u8,
    pub(crate) core: Quorum,
    pub(crate) election: ElectionState,
    pub(crate) log: Log,
    /// Records below this offset survive a crash.
    pub(crate) flushed: u8,
    /// The end offset of the flush in progress.
    pub(crate) flushing: Option<u8>,
    /// A fetch that has not been sent yet, with its receiver.
    pub(crate) waiting: Option<(u8, Request)>,
    /// The directory that holds the log. It changes when the disk is lost.
    pub(crate) directory: u8,
}

/// A voter's local events, which exclude messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    /// A timer fires.
    Expire(Timer),
    /// The flush in progress completes.
    Flushed,
    /// The held fetch is sent.
    Transmit,
    /// A client sends a record with this value.
    Append(u8),
    /// The leader resigns.
    Resign,
    /// The voter restarts.
    Restart {
        /// The number of records that survive: at least the flushed ones.
        kept: u8,
        /// Whether any are lost.
        lost: bool,
    },
    /// The voter restarts with a blank disk.
    Wipe,
}

/// Settings shared by every voter in a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Group {
    pub(crate) voters: u8,
    pub(crate) pre_vote: bool,
    /// Whether the driver applies the reductions of [`Bounds::thrift`](super::Bounds::thrift).
    pub(crate) thrift: bool,
    /// Whether flushes complete immediately.
    pub(crate) flushes_at_once: bool,
    pub(crate) rules: Rules,
}

impl Event {
    /// A small positive number that identifies the event.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::Flushed => 1,
            Self::Resign => 2,
            Self::Wipe => 5,
            Self::Transmit => 6,
            Self::Expire(timer) => 16 + timer as u64,
            Self::Append(value) => 32 + u64::from(value),
            Self::Restart { kept, .. } => 64 + u64::from(kept),
        }
    }
}

/// The node id of the voter with this index.
pub(crate) fn id_of(index: u8) -> NodeId {
    NodeId(i32::from(index) + 1)
}

/// The index of the voter with this node id.
pub(crate) fn index_of(id: NodeId) -> u8 {
    u8::try_from(id.0 - 1).expect("ids are those of a few voters")
}

/// Returns a voter's key for the given directory number.
pub(crate) fn key_of(index: u8, directory: u8) -> ReplicaKey {
    ReplicaKey { id: id_of(index), directory: Uuid(0x100 + u128::from(index) * 0x10 + u128::from(directory)) }
}

/// Converts an epoch to the model's numbering, where 0 means none.
pub(crate) fn small_epoch(epoch: Epoch) -> u8 {
    u8::try_from(epoch.max(0)).expect("epochs are bounded")
}

/// Narrows an offset to the model's type.
pub(crate) fn small(offset: i64) -> u8 {
    u8::try_from(offset).expect("logs are bounded, and no offset is negative")
}

impl Group {
    /// A voter at its first start, and the messages that it sends.
    pub(crate) fn first(&self, index: u8) -> (Voter, Vec<Said>) {
        self.open(index, 0, ElectionState::default(), Log::default())
    }

    /// Starts a voter from its disk.
    fn open(&self, index: u8, directory: u8, election: ElectionState, log: Log) -> (Voter, Vec<Said>) {
        let voters = (0..self.voters).map(|other| key_of(other, 0)).collect();
        let timeless = Config::timeless(key_of(index, directory), voters);
        let fetch_max_wait_ms = if self.thrift { 0 } else { timeless.fetch_max_wait_ms };
        let config = Config { pre_vote: self.pre_vote, fetch_max_wait_ms, ..timeless };
        let view = log_view(0, NO_EPOCH, log.records().map(|record| record_epoch(record).into()));
        let core = Quorum::open(config, self.rules, election, view, None, Dice::new(0), NOW)
            .expect("what a driver saved can be opened");
        let flushed = log.len();
        let mut voter =
            Voter { index, core, election, log, flushed, flushing: None, waiting: None, directory };
        let said = self.carry_out(&mut voter, Log::default());
        (voter, said)
    }

    /// The voter after `event`, and the messages that it sends.
    pub(crate) fn happen(&self, voter: &Voter, event: Event) -> (Voter, Vec<Said>) {
        let mut after = voter.clone();
        match event {
            Event::Expire(timer) => after.core.expire(NOW, timer),
            Event::Transmit => {
                let (to, request) = after.waiting.take().expect("only what waits is sent");
                return (after, vec![Said::Ask { to, request }]);
            }
            Event::Flushed => {
                assert!(after.flush(), "only a flush that was begun is done");
            }
            Event::Append(value) => {
                let epoch = after.core.epoch();
                let Ok(extent) = after.core.append(NOW, epoch, 1) else { return (after, Vec::new()) };
                after.append(extent, record(small_epoch(epoch), value));
            }
            Event::Resign => after.core.handle(NOW, Input::Resign),
            Event::Restart { kept, .. } => {
                return self.open(voter.index, voter.directory, voter.election, voter.log.prefix(kept));
            }
            Event::Wipe => {
                return self.open(voter.index, voter.directory + 1, ElectionState::default(), Log::default());
            }
        }
        let said = self.carry_out(&mut after, Log::default());
        (after, said)
    }

    /// The voter after `message` arrives, and the messages that it sends. `token` identifies the message.
    pub(crate) fn hear(&self, voter: &Voter, token: u64, message: &Message) -> (Voter, Vec<Said>) {
        let mut after = voter.clone();
        let (input, arrived) = match message.body.clone() {
            Body::Request(request) => (Input::Request { token, request }, Log::default()),
            Body::Answer { request, response, records } => {
                (Input::Response { from: id_of(message.from), request, response }, records)
            }
        };
        after.core.handle(NOW, input);
        let said = self.carry_out(&mut after, arrived);
        (after, said)
    }

    fn carry_out(&self, voter: &mut Voter, arrived: Log) -> Vec<Said> {
        // A flush that is already in progress completes in a step of its own.
        let at_once = self.flushes_at_once && voter.flushing.is_none();
        let mut said = voter.carry_out(arrived, self.thrift);
        while at_once && voter.flush() {
            said.extend(voter.carry_out(Log::default(), self.thrift));
        }
        // Repeating the announcement at once keeps the set of silent voters out of the state.
        if self.thrift && voter.core.timers().any(|timer| timer == Timer::Beat) {
            voter.core.expire(NOW, Timer::Beat);
            said.extend(voter.carry_out(Log::default(), true));
        }
        if !voter.core.is_fetching() {
            voter.waiting = None;
        }
        said
    }
}

/// A message that a voter sends.
#[derive(Debug)]
pub(crate) enum Said {
    /// A request.
    Ask {
        /// The receiver.
        to: u8,
        /// The content.
        request: Request,
    },
    /// A response.
    Answer {
        /// Identifies the message that carried the request.
        token: u64,
        /// The content.
        response: Response,
        /// The records that go with it.
        records: Log,
    },
}

impl Voter {
    /// Applies the core's effects in order. `arrived` are the records of the response being handled. With `waits`, a
    /// follower's fetch is not sent yet.
    fn carry_out(&mut self, arrived: Log, waits: bool) -> Vec<Said> {
        let mut said = Vec::new();
        while let Some(effect) = self.core.poll() {
            match effect {
                Effect::SaveElection(election) => self.election = election,
                Effect::Truncate { end } => {
                    self.log = self.log.prefix(small(end));
                    self.flushed = self.flushed.min(self.log.len());
                    // The flush in progress no longer covers the truncated records.
                    self.flushing = self.flushing.map(|through| through.min(self.log.len()));
                }
                Effect::AppendLeaderChange { extent, leader, .. } => {
                    assert_eq!(leader, id_of(self.index), "a LeaderChange record names its writer");
                    self.append(extent, record(small_epoch(extent.epoch), 0));
                }
                Effect::AppendFetched { end } => {
                    for record in arrived.records() {
                        self.log = self.log.with(record);
                    }
                    assert_eq!(small(end), self.log.len(), "all that came is appended");
                }
                Effect::Flush { through } => {
                    self.flushing = Some(self.flushing.unwrap_or(0).max(small(through).min(self.log.len())));
                }
                Effect::Send { to, request: request @ Request::Fetch(_) }
                    if waits && self.core.is_fetching() =>
                {
                    self.waiting = Some((index_of(to), request));
                }
                Effect::Send { to, mut request } => {
                    // The order only sets their backoff, and the clock is frozen.
                    if let Request::EndQuorumEpoch(end) = &mut request {
                        end.successors.sort_unstable();
                    }
                    said.push(Said::Ask { to: index_of(to), request });
                }
                Effect::Reply { token, response } => {
                    let (response, records) = self.fill(response);
                    said.push(Said::Answer { token, response, records });
                }
                Effect::Committed { high_watermark } => {
                    assert!(small(high_watermark) <= self.log.len(), "only what is there is committed");
                }
                Effect::Lead { .. } | Effect::Unlead { .. } => {}
                Effect::WriteSnapshot { .. } | Effect::RestartFromSnapshot(_) => {
                    unreachable!("nobody has a snapshot")
                }
            }
        }
        // Clones compare equal regardless of what the effect queue held earlier.
        debug_assert_eq!(small(self.core.log().end()), self.log.len(), "the core knows the log's end");
        said
    }

    /// Completes the flush in progress, if there is one.
    fn flush(&mut self) -> bool {
        let Some(through) = self.flushing.take() else { return false };
        self.flushed = self.flushed.max(through);
        self.core.handle(NOW, Input::Flushed { through: through.into() });
        true
    }

    fn append(&mut self, extent: Extent, record: u8) {
        assert_eq!((extent.base, extent.end), (self.log.len().into(), i64::from(self.log.len()) + 1));
        assert_eq!(small_epoch(extent.epoch), record_epoch(record));
        self.log = self.log.with(record);
    }

    /// Limits a fetch response to one record, and reads that record.
    fn fill(&self, response: Response) -> (Response, Log) {
        let Response::Fetch(mut fetched) = response else { return (response, Log::default()) };
        let mut records = Log::default();
        if let Some(first) = fetched.records.first().copied() {
            let offset = small(first.base);
            let found = self.log.get(offset);
            assert_eq!(i32::from(record_epoch(found)), first.epoch, "the core knows the epochs of the log");
            records = records.with(found);
            let sent = Extent { end: first.base + 1, ..first };
            fetched = FetchResponse { records: vec![sent], ..fetched };
        }
        (Response::Fetch(fetched), records)
    }
}
