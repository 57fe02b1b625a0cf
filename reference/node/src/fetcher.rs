//! A follower's fetch sessions (KIP-227). Each leader gets one fetch at a time, covering all partitions
//! followed from it.
//!
//! A session begins with a full fetch that lists every partition, and `last_sent` records what the leader was
//! sent. Later fetches list only the partitions that differ from that: the log grew or was truncated, the
//! leader epoch changed, or the partition was added, removed or paused after an error. These are added to
//! `changed` as it happens, so the cost of a fetch is proportional to what changed.
//!
//! A partition whose response had more than a high watermark is always listed again, so that the leader is
//! asked again if the response was unusable.
//!
//! An unanswered fetch may or may not have been processed, so the next one starts a new session, as after any
//! unexpected response.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::partition::PartitionFetch;
use highwater_core::{Instant, NodeId, Offset};

use crate::message::{FetchSession, FetchSessionError, TopicPartition};
use crate::ports::Ports;
use crate::timers::Timer;

/// A partition's position in the fetch order of its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchOrder {
    /// The leader that it is fetched from.
    pub(crate) leader: NodeId,
    number: u64,
}

/// A partition's state as sent to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SentFetch {
    /// The fetch position.
    pub(crate) fetch: PartitionFetch,
    /// The log start offset.
    pub(crate) log_start: Offset,
}

/// The fetch state for one leader.
///
/// - `turns` holds every partition followed from it, in the order in which they should be served. A full
///   fetch lists them in this order.
/// - No fetch is sent while `resume` is set, or any partition is `flushing`.
/// - During a session, each partition whose state differs from `last_sent` is either in `changed`, or in `paused`
///   and absent from `last_sent`.
#[derive(Debug)]
struct Fetcher {
    turns: BTreeMap<u64, TopicPartition>,
    outstanding: Option<u64>,
    resume: Option<Instant>,
    /// The session id and epoch of the fetch in flight, or else of the next one.
    session: FetchSession,
    /// The broker epoch in which the session began.
    broker_epoch: i64,
    last_sent: BTreeMap<TopicPartition, SentFetch>,
    /// Partitions that may have to be sent to the leader again.
    changed: BTreeSet<TopicPartition>,
    /// Partitions that are not fetched until the given time.
    paused: BTreeSet<(Instant, TopicPartition)>,
    /// Partitions whose records must be flushed before a fetch acknowledges them.
    flushing: BTreeSet<TopicPartition>,
}

/// A broker's fetches as a follower.
#[derive(Debug, Default)]
pub(crate) struct Fetchers {
    by_leader: BTreeMap<NodeId, Fetcher>,
    /// Leaders that may be due a fetch.
    ready: Vec<NodeId>,
    number: u64,
}

/// The partitions that a fetch may have to list: all of them, or those that changed.
#[derive(Debug)]
pub(crate) struct Scope {
    /// The fetch's session id and epoch.
    pub(crate) session: FetchSession,
    /// The partitions to check for changes that the leader must be sent.
    pub(crate) partitions: Vec<TopicPartition>,
}

impl Default for Fetcher {
    fn default() -> Self {
        Self {
            turns: BTreeMap::new(),
            outstanding: None,
            resume: None,
            session: FetchSession::NEW,
            broker_epoch: -1,
            last_sent: BTreeMap::new(),
            changed: BTreeSet::new(),
            paused: BTreeSet::new(),
            flushing: BTreeSet::new(),
        }
    }
}

impl Fetcher {
    fn is_idle(&self) -> bool {
        self.turns.is_empty() && self.outstanding.is_none()
    }
}

impl Fetchers {
    /// Starts following a partition from a leader, last in its fetch order.
    pub(crate) fn follow(&mut self, partition: TopicPartition, leader: NodeId) -> FetchOrder {
        self.number += 1;
        let number = self.number;
        let fetcher = self.by_leader.entry(leader).or_default();
        fetcher.turns.insert(number, partition);
        fetcher.changed.insert(partition);
        self.ready(leader);
        FetchOrder { leader, number }
    }

    /// Stops following a partition.
    pub(crate) fn unfollow(&mut self, turn: FetchOrder, partition: TopicPartition, ports: &mut Ports) {
        self.set_flushing(turn.leader, partition, false);
        let Some(fetcher) = self.by_leader.get_mut(&turn.leader) else { return };
        if fetcher.turns.remove(&turn.number).is_some() {
            fetcher.changed.insert(partition);
        }
        if fetcher.is_idle() {
            ports.timers.arm(Timer::Fetcher(turn.leader), &mut fetcher.resume, None);
            self.by_leader.remove(&turn.leader);
        }
    }

    /// Holds a leader's next fetch during a partition's flush, as Kafka does. A fetch without it could keep it waiting at the leader.
    pub(crate) fn set_flushing(&mut self, leader: NodeId, partition: TopicPartition, is_flushing: bool) {
        let Some(fetcher) = self.by_leader.get_mut(&leader) else { return };
        if is_flushing {
            fetcher.flushing.insert(partition);
        } else if fetcher.flushing.remove(&partition) {
            self.ready(leader);
        }
    }

    /// Moves a partition that has just received records to the end of its leader's fetch order.
    pub(crate) fn rotate(&mut self, turn: &mut FetchOrder) {
        let Some(fetcher) = self.by_leader.get_mut(&turn.leader) else { return };
        if let Some(partition) = fetcher.turns.remove(&turn.number) {
            self.number += 1;
            turn.number = self.number;
            fetcher.turns.insert(self.number, partition);
        }
    }

    /// Marks a partition as changed if its state differs from what this leader was sent.
    pub(crate) fn note(&mut self, leader: NodeId, partition: TopicPartition, stands: &SentFetch) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader)
            && fetcher.last_sent.get(&partition) != Some(stands)
        {
            fetcher.changed.insert(partition);
        }
    }

    /// Forces a partition to be sent to this leader again.
    pub(crate) fn tell_again(&mut self, leader: NodeId, partition: TopicPartition) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader) {
            if let Some(sent) = fetcher.last_sent.get_mut(&partition) {
                // No fetch has this offset, so it differs from any real state.
                sent.fetch.offset = -1;
            }
            fetcher.changed.insert(partition);
        }
    }

    /// Stops fetching a partition from this leader until `until`.
    pub(crate) fn pause_partition(&mut self, leader: NodeId, partition: TopicPartition, until: Instant) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader) {
            fetcher.paused.insert((until, partition));
            fetcher.changed.insert(partition);
        }
    }

    /// Marks a leader as possibly due a fetch.
    pub(crate) fn ready(&mut self, leader: NodeId) {
        if !self.ready.contains(&leader) {
            self.ready.push(leader);
        }
    }

    /// Pops a leader that may be due a fetch.
    pub(crate) fn next_ready(&mut self) -> Option<NodeId> {
        self.ready.pop()
    }

    /// Returns the scope of the next fetch from this leader, unless one is in flight, the leader is paused or a flush is due.
    pub(crate) fn next_scope(&mut self, leader: NodeId, broker_epoch: i64, now: Instant) -> Option<Scope> {
        let fetcher = self.by_leader.get_mut(&leader)?;
        if fetcher.outstanding.is_some() || fetcher.resume.is_some() || !fetcher.flushing.is_empty() {
            return None;
        }
        if fetcher.broker_epoch != broker_epoch {
            fetcher.session = fetcher.session.anew();
            fetcher.broker_epoch = broker_epoch;
        }
        while let Some((until, partition)) = fetcher.paused.first().copied()
            && until <= now
        {
            fetcher.paused.pop_first();
            fetcher.changed.insert(partition);
        }
        let changed = std::mem::take(&mut fetcher.changed);
        let partitions = if fetcher.session.is_full() {
            fetcher.last_sent.clear();
            fetcher.turns.values().copied().collect()
        } else {
            changed.into_iter().collect()
        };
        Some(Scope { session: fetcher.session, partitions })
    }

    /// Records the state to send to the leader for a partition, or `None` if it is not to be fetched. Returns
    /// whether that is a change.
    pub(crate) fn tell(
        &mut self,
        leader: NodeId,
        partition: TopicPartition,
        stands: Option<SentFetch>,
    ) -> bool {
        let Some(fetcher) = self.by_leader.get_mut(&leader) else { return false };
        match stands {
            Some(stands) => fetcher.last_sent.insert(partition, stands) != Some(stands),
            None => fetcher.last_sent.remove(&partition).is_some(),
        }
    }

    /// The state last sent to the leader for a partition.
    pub(crate) fn last_sent(&self, leader: NodeId, partition: TopicPartition) -> Option<SentFetch> {
        self.by_leader.get(&leader)?.last_sent.get(&partition).copied()
    }

    /// Records a fetch in flight to this leader, with its correlation id.
    pub(crate) fn record_in_flight(&mut self, leader: NodeId, correlation: u64) {
        self.by_leader.entry(leader).or_default().outstanding = Some(correlation);
    }

    /// Idles a leader that has nothing to be fetched, until a partition's pause ends.
    pub(crate) fn rest(&mut self, leader: NodeId, ports: &mut Ports) {
        let Some(fetcher) = self.by_leader.get_mut(&leader) else { return };
        // A session without partitions ends.
        fetcher.session = fetcher.session.anew();
        if let Some((until, _)) = fetcher.paused.first().copied() {
            self.pause(leader, until, ports);
        }
    }

    /// Whether the session with this leader has any partitions.
    pub(crate) fn asks_for_any(&self, leader: NodeId) -> bool {
        self.by_leader.get(&leader).is_some_and(|fetcher| !fetcher.last_sent.is_empty())
    }

    /// Records that the fetch from this leader is no longer in flight.
    pub(crate) fn settled(&mut self, leader: NodeId, correlation: u64) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader)
            && fetcher.outstanding == Some(correlation)
        {
            fetcher.outstanding = None;
            if fetcher.turns.is_empty() && fetcher.resume.is_none() {
                self.by_leader.remove(&leader);
            }
            self.ready(leader);
        }
    }

    /// Advances the session after a response with this session id, where 0 means no session.
    pub(crate) fn answered(&mut self, leader: NodeId, id: i32) {
        let Some(fetcher) = self.by_leader.get_mut(&leader) else { return };
        fetcher.session = match fetcher.session {
            session if session.is_full() && id != 0 => FetchSession::first_incremental(id),
            session if !session.is_full() && id == session.id => session.next(),
            _ => FetchSession::NEW,
        };
    }

    /// Abandons the session, whether or not the leader knows. The next fetch starts a new one.
    pub(crate) fn begin_anew(&mut self, leader: NodeId) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader) {
            fetcher.session = fetcher.session.anew();
        }
    }

    /// Handles a session error from the leader, so that the next fetch starts a new session. Returns whether
    /// to retry immediately, which is the case if the old session had been working.
    pub(crate) fn refused(&mut self, leader: NodeId, error: FetchSessionError) -> bool {
        let Some(fetcher) = self.by_leader.get_mut(&leader) else { return false };
        let was_of_use = fetcher.session.epoch > 1;
        fetcher.session = match error {
            FetchSessionError::NotFound => FetchSession::NEW,
            FetchSessionError::InvalidEpoch => fetcher.session.anew(),
        };
        was_of_use
    }

    /// Pauses fetching from a leader until `until`.
    pub(crate) fn pause(&mut self, leader: NodeId, until: Instant, ports: &mut Ports) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader)
            && fetcher.resume.is_none_or(|resume| resume > until)
        {
            ports.timers.arm(Timer::Fetcher(leader), &mut fetcher.resume, Some(until));
        }
    }

    /// Ends a leader's pause early, because this partition's problem may be resolved.
    pub(crate) fn expedite(&mut self, leader: NodeId, partition: TopicPartition, ports: &mut Ports) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader) {
            fetcher.changed.insert(partition);
            ports.timers.arm(Timer::Fetcher(leader), &mut fetcher.resume, None);
            self.ready(leader);
        }
    }

    /// Resumes fetching from a leader when its pause expires.
    pub(crate) fn resume(&mut self, leader: NodeId) {
        if let Some(fetcher) = self.by_leader.get_mut(&leader) {
            fetcher.resume = None;
            if fetcher.is_idle() {
                self.by_leader.remove(&leader);
            }
            self.ready(leader);
        }
    }
}
