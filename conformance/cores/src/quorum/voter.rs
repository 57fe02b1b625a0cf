//! One voter: the lab's host of a quorum core, and the reductions that the search applies to it.

use highwater_core::batch;
use highwater_core::quorum::{Config, Effect, Input, Quorum, ReplicaKey, Request, Response, Rules, Timer};
use highwater_core::{Epoch, NodeId, Rng, Uuid};
use highwater_lab::host::{Host, QuorumHost, QuorumRecord};
use highwater_model::kraft::state::{Log, record, record_epoch};

use super::message::{Body, Message};
use crate::numbering::{NOW, id_of, index_of, small};

/// A record, packed as in the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Record(u8);

impl QuorumRecord for Record {
    fn epoch(&self) -> Epoch {
        record_epoch(self.0).into()
    }

    fn control(epoch: Epoch, _: NodeId, _: Option<&[batch::Voter]>) -> Self {
        Self(record(small(epoch), 0))
    }
}

/// A voter. It is always up, because a restart is one step.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Voter {
    /// The index of the voter, which a core's hash omits.
    pub(crate) index: u8,
    pub(crate) host: QuorumHost<Record>,
    /// A fetch that has not been sent yet, with its receiver.
    pub(crate) waiting: Option<(u8, Request)>,
    /// The directory that holds the log. It changes when the disk is lost.
    directory: u8,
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
    pub(crate) is_reduced: bool,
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

/// Returns a voter's key for the given directory number.
pub(crate) fn key_of(index: u8, directory: u8) -> ReplicaKey {
    ReplicaKey { id: id_of(index), directory: Uuid(0x100 + u128::from(index) * 0x10 + u128::from(directory)) }
}

/// Converts an epoch to the model's numbering, where 0 means none.
pub(crate) fn small_epoch(epoch: Epoch) -> u8 {
    small(epoch.max(0))
}

impl Group {
    /// A voter at its first start, and the messages that it sends.
    pub(crate) fn first(&self, index: u8) -> (Voter, Vec<Output>) {
        let mut voter = Voter { index, host: QuorumHost::formatted(None), waiting: None, directory: 0 };
        self.open(&mut voter);
        self.carry_out(voter, &[])
    }

    /// Starts a voter from its disk.
    fn open(&self, voter: &mut Voter) {
        let voters = (0..self.voters).map(|other| key_of(other, 0)).collect();
        let timeless = Config::timeless(key_of(voter.index, voter.directory), voters);
        let fetch_max_wait_ms = if self.is_reduced { 0 } else { timeless.fetch_max_wait_ms };
        let config = Config { pre_vote: self.pre_vote, fetch_max_wait_ms, ..timeless };
        voter
            .host
            .open(config, Vec::new(), self.rules, Rng::new(0), NOW)
            .expect("a host opens what it saved");
        voter.waiting = None;
    }

    /// The voter after `event`, and the messages that it sends.
    pub(crate) fn happen(&self, voter: &Voter, event: Event) -> (Voter, Vec<Output>) {
        let mut after = voter.clone();
        match event {
            Event::Expire(timer) => after.core_mut().expire(NOW, timer),
            Event::Transmit => {
                let (to, request) = after.waiting.take().expect("only a held fetch is sent");
                return (after, vec![Output::Request { to, request }]);
            }
            Event::Flushed => assert!(after.host.flush(NOW), "only a pending flush completes"),
            Event::Append(value) => {
                if after.host.append(NOW, |epoch| Record(record(small(epoch), value))).is_none() {
                    return (after, Vec::new());
                }
            }
            Event::Resign => after.core_mut().handle(NOW, Input::Resign),
            Event::Restart { kept, .. } => {
                after.host.crash(kept.into());
                self.open(&mut after);
            }
            Event::Wipe => {
                (after.host, after.directory) = (QuorumHost::formatted(None), voter.directory + 1);
                self.open(&mut after);
            }
        }
        self.carry_out(after, &[])
    }

    /// The voter after `message` arrives, and the messages that it sends. `token` identifies the message.
    pub(crate) fn receive(&self, voter: &Voter, token: u64, message: &Message) -> (Voter, Vec<Output>) {
        let mut after = voter.clone();
        let (input, arrived) = match message.body.clone() {
            Body::Request(request) => (Input::Request { token, request }, Log::default()),
            Body::Response { request, response, records } => {
                (Input::Response { from: id_of(message.from), request, response }, records)
            }
        };
        after.core_mut().handle(NOW, input);
        self.carry_out(after, &arrived.records().map(Record).collect::<Vec<_>>())
    }

    fn carry_out(&self, mut voter: Voter, arrived: &[Record]) -> (Voter, Vec<Output>) {
        // A flush that is already in progress completes in a step of its own.
        let at_once = self.flushes_at_once && voter.host.flushing.is_none();
        let mut outputs = voter.drain(arrived, self.is_reduced);
        while at_once && voter.host.flush(NOW) {
            outputs.extend(voter.drain(&[], self.is_reduced));
        }
        // Repeating the announcement at once keeps the set of silent voters out of the state.
        if self.is_reduced && voter.core().timers().any(|timer| timer == Timer::Beat) {
            voter.core_mut().expire(NOW, Timer::Beat);
            outputs.extend(voter.drain(&[], true));
        }
        if !voter.core().is_fetching() {
            voter.waiting = None;
        }
        (voter, outputs)
    }
}

/// A message that a voter sends.
#[derive(Debug)]
pub(crate) enum Output {
    Request {
        to: u8,
        request: Request,
    },
    /// `token` is the name of the message that carried the request.
    Response {
        token: u64,
        response: Response,
        records: Log,
    },
}

impl Voter {
    pub(crate) fn core(&self) -> &Quorum {
        self.host.core.as_ref().expect("a voter is always up")
    }

    fn core_mut(&mut self) -> &mut Quorum {
        self.host.core.as_mut().expect("a voter is always up")
    }

    pub(crate) fn log(&self) -> Log {
        pack(&self.host.log.records)
    }

    /// The log end offset.
    pub(crate) fn end(&self) -> u8 {
        small(self.host.end())
    }

    /// Records below this offset survive a crash.
    pub(crate) fn flushed(&self) -> u8 {
        small(self.host.log.flushed)
    }

    /// Returns the messages among the core's effects. With `holds_fetch`, a follower's fetch is not sent yet.
    fn drain(&mut self, arrived: &[Record], holds_fetch: bool) -> Vec<Output> {
        let mut outputs = Vec::new();
        while let Some(effect) = self.host.poll(NOW, arrived) {
            match effect {
                Effect::AppendLeaderChange { extent, leader, .. } => {
                    assert_eq!(extent.end, extent.base + 1, "an epoch begins with one record");
                    assert_eq!(leader, id_of(self.index), "a LeaderChange record names its writer");
                }
                Effect::Send { to, request: request @ Request::Fetch(_) }
                    if holds_fetch && self.core().is_fetching() =>
                {
                    self.waiting = Some((index_of(to), request));
                }
                Effect::Send { to, mut request } => {
                    // The order only sets their backoff, and the clock is frozen.
                    if let Request::EndQuorumEpoch(end) = &mut request {
                        end.successors.sort_unstable();
                    }
                    outputs.push(Output::Request { to: index_of(to), request });
                }
                Effect::Reply { token, mut response } => {
                    let records = pack(&self.host.read(&mut response, 1, 0));
                    outputs.push(Output::Response { token, response, records });
                }
                Effect::Committed { high_watermark } => {
                    assert!(high_watermark <= self.host.end(), "only records in the log are committed");
                }
                Effect::WriteSnapshot { .. } | Effect::RestartFromSnapshot(_) => {
                    unreachable!("no voter has a snapshot")
                }
                _ => {}
            }
        }
        debug_assert_eq!(self.core().log().end(), self.host.end(), "the core knows the log's end");
        outputs
    }
}

fn pack(records: &[Record]) -> Log {
    records.iter().fold(Log::default(), |log, record| log.with(record.0))
}
