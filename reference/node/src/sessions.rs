//! Followers' fetch sessions on a leader (KIP-227), which make the cost of a fetch proportional to what
//! changed.
//!
//! # What a session is
//! A follower's first fetch lists every partition it follows from this leader, and gets an immediate response
//! for each. From then on the leader caches the follower's fetch parameters for each partition. Later fetches
//! list only the differences, and responses cover only partitions with something to report. **A session holds
//! exactly what a full fetch would list at that moment**, so everything the replication protocol says about
//! fetches also holds for session fetches. The cores fence and count them as usual.
//!
//! # Queued or watched
//! Each partition of a session is in one of two states:
//! - **queued** (in `line`): the next fetch examines it. That is a fetch on the core, which records the
//!   follower's progress.
//! - **watched**: it was examined and had nothing to report. Its replica tracks the watchers, and queues the
//!   partition again as soon as the epochs, the log start or end, or the high watermark change.
//!
//! While a fetch waits, queued partitions are watched too, so a fetch only ever examines the queue. An
//! examined partition stays queued as long as it has something to report (records that did not fit, errors,
//! diverging logs), and as long as the follower is outside the ISR, since any fetch may let it join. A
//! partition that returned records moves to the back of the queue, so that none starves.
//!
//! A follower outside the ISR may lag in far more partitions than a response can take. Those that were left out are
//! `deferred`: they keep their places in the queue, but a fetch whose response is full skips them, unless they change.
//!
//! | a session fetch that | is |
//! |---|---|
//! | finds an error, diverging logs, or enough bytes | answered at once |
//! | finds only changed high watermarks and log starts | not answered early: they go out with the next response, or at the deadline |
//! | finds less | left waiting; only partitions queued in the meantime are examined |
//!
//! # Idle partitions
//! An unlisted partition counts as fetched by every fetch of its session. It is watched, so the follower is
//! caught up until something changes, and until then the core need not be told. Before the log grows, the
//! core is told when the session was last used
//! ([`Partition::followed_until`](highwater_core::partition::Partition::followed_until)), so a follower does
//! not count as lagging just because a partition was idle for a long time.
//!
//! # Lost sessions
//! The epoch counts a session's fetches. A lost, late or duplicated fetch shows up as an unexpected epoch or
//! another session's id. Such a fetch is rejected and none of it is applied. The same goes for fetches after
//! a leader restart. The follower then starts over with a full fetch, as it does when a fetch gets no
//! response: it cannot know whether the leader applied the fetch, and the leader cannot know whether the
//! response arrived.
//!
//! A follower has at most one session. Only a broker's registered incarnation gets one: an older incarnation
//! could not use it, and non-brokers must not consume memory. A fetcher without a session sends full fetches,
//! which wait like a consumer's.
//!
//! # Invariants
//! - Every partition of a session is queued or watched by its replica. While a fetch waits, it is always
//!   watched.
//! - A session never serves two fetches at once.
//!
//! # Differences from Kafka
//! - Kafka's leader and follower both iterate over all partitions of a session on every fetch. Here neither
//!   does.
//! - The full fetch that opens a session is answered at once, even with nothing to report.
//! - Every partition a follower lists gets a response by the deadline, even if it repeats the previous one.
//! - There is no cap on sessions: there is one per broker, and it ends with the broker's registration.
//! - A partition missing from this leader's metadata gets a response but is not kept in the session. The next
//!   fetch must list or forget it. Otherwise the follower still counts on it, and has to start over.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::partition::{PartitionFetch, PartitionFetched};
use highwater_core::{Instant, NodeId, Offset, Token};

use crate::message::{FetchSession, FetchSessionError, ReplicaFetch, ReplicaFetchPartition, TopicPartition};
use crate::ports::Ports;
use crate::timers::Timer;

/// A follower's fetch parameters for a partition, and what it was last sent.
#[derive(Debug)]
struct Held {
    fetch: PartitionFetch,
    max_bytes: u32,
    /// The high watermark and log start last sent since the follower listed the partition.
    said: Option<(Offset, Offset)>,
    /// Its position in the queue.
    place: Option<u64>,
}

/// A fetch with nothing to return yet.
///
/// - `bytes` is the sum of `available`, which has an entry for each partition that has any bytes.
#[derive(Debug)]
struct Waiting {
    token: Token,
    armed: Option<Instant>,
    available: BTreeMap<TopicPartition, u64>,
    bytes: u64,
}

/// The size limits of a fetch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// The minimum bytes for a response.
    pub(crate) min_bytes: u32,
    /// The maximum bytes in a response.
    pub(crate) max_bytes: u32,
}

/// A follower's session.
#[derive(Debug)]
struct Session {
    /// The session id and epoch expected in the next fetch.
    expected: FetchSession,
    broker_epoch: i64,
    limits: Limits,
    held: BTreeMap<TopicPartition, Held>,
    line: BTreeMap<u64, TopicPartition>,
    /// The rest of the queue. These partitions are watched.
    deferred: BTreeMap<u64, TopicPartition>,
    next_place: u64,
    /// The partitions that the last response reported as unknown, and that were then removed.
    dropped: BTreeSet<TopicPartition>,
    /// When it last fetched.
    used: Instant,
    waiting: Option<Waiting>,
}

/// The sessions of a broker.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_follower: BTreeMap<NodeId, Session>,
    by_token: BTreeMap<Token, NodeId>,
    /// Partitions that changed while a fetch was waiting.
    changed: Vec<(NodeId, TopicPartition)>,
}

/// The fetch parameters of a queued partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueuedFetch {
    /// Its position in the queue.
    pub(crate) place: u64,
    /// The partition.
    pub(crate) partition: TopicPartition,
    /// The fetch position.
    pub(crate) fetch: PartitionFetch,
    /// The maximum bytes to return.
    pub(crate) max_bytes: u32,
    pub(crate) is_deferred: bool,
}

impl Session {
    fn new(expected: FetchSession, broker_epoch: i64, now: Instant) -> Self {
        Self {
            expected,
            broker_epoch,
            limits: Limits { min_bytes: 0, max_bytes: 0 },
            held: BTreeMap::new(),
            line: BTreeMap::new(),
            deferred: BTreeMap::new(),
            next_place: 0,
            dropped: BTreeSet::new(),
            used: now,
            waiting: None,
        }
    }

    /// Applies a fetch and queues every partition it lists.
    fn take(&mut self, fetch: &ReplicaFetch) {
        for ReplicaFetchPartition { partition, fetch, max_bytes, .. } in &fetch.partitions {
            let wanted = Held { fetch: *fetch, max_bytes: *max_bytes, said: None, place: None };
            match self.held.get_mut(partition) {
                Some(held) => *held = Held { place: held.place, ..wanted },
                None => {
                    self.held.insert(*partition, wanted);
                }
            }
            self.put_in_line(*partition);
        }
        for partition in &fetch.forgotten {
            self.forget(*partition);
        }
        self.limits = Limits { min_bytes: fetch.min_bytes, max_bytes: fetch.max_bytes };
    }

    fn forget(&mut self, partition: TopicPartition) {
        if let Some(place) = self.held.remove(&partition).and_then(|held| held.place) {
            self.line.remove(&place);
            self.deferred.remove(&place);
        }
    }

    /// Adds a partition of the session to the back of the queue, unless it is already queued.
    fn put_in_line(&mut self, partition: TopicPartition) {
        if !self.deferred.is_empty() {
            self.set_deferred(partition, false);
        }
        if let Some(held) = self.held.get_mut(&partition)
            && held.place.is_none()
        {
            held.place = Some(self.next_place);
            self.line.insert(self.next_place, partition);
            self.next_place += 1;
        }
    }

    fn set_deferred(&mut self, partition: TopicPartition, is_deferred: bool) {
        let Self { held, line, deferred, .. } = self;
        let (from, to) = if is_deferred { (line, deferred) } else { (deferred, line) };
        to.extend(held.get(&partition).and_then(|held| from.remove_entry(&held.place?)));
    }

    fn take_out_of_line(&mut self, partition: TopicPartition) {
        if let Some(place) = self.held.get_mut(&partition).and_then(|held| held.place.take()) {
            self.line.remove(&place);
        }
    }
}

impl Waiting {
    /// Records the bytes available for a partition and returns the total.
    fn note(&mut self, partition: TopicPartition, bytes: u64) -> u64 {
        let before = match bytes {
            0 => self.available.remove(&partition),
            _ => self.available.insert(partition, bytes),
        };
        self.bytes = self.bytes.saturating_sub(before.unwrap_or(0)).saturating_add(bytes);
        self.bytes
    }
}

impl Sessions {
    // ---- session lifecycle ----

    /// Opens a session with all the partitions a fetch lists. Returns any fetch waiting in the previous
    /// session, which the caller must reject.
    pub(crate) fn begin(
        &mut self,
        follower: NodeId,
        fetch: &ReplicaFetch,
        id: i32,
        ports: &mut Ports,
    ) -> Option<Token> {
        let waited = self.end(follower, ports);
        let mut session = Session::new(FetchSession::first_incremental(id), fetch.broker_epoch, ports.now);
        session.take(fetch);
        self.by_follower.insert(follower, session);
        waited
    }

    /// Applies an incremental fetch to its session.
    ///
    /// # Errors
    /// If the follower has no such session, or the session expects another epoch. Nothing is applied.
    pub(crate) fn go_on(
        &mut self,
        follower: NodeId,
        fetch: &ReplicaFetch,
        now: Instant,
    ) -> Result<(), FetchSessionError> {
        let session = self.by_follower.get_mut(&follower);
        let session = session
            .filter(|session| {
                session.expected.id == fetch.session.id && session.broker_epoch == fetch.broker_epoch
            })
            .ok_or(FetchSessionError::NotFound)?;
        if session.expected != fetch.session || session.waiting.is_some() {
            return Err(FetchSessionError::InvalidEpoch);
        }
        if !session.dropped.is_empty() {
            let listed = fetch.partitions.iter().map(|listed| &listed.partition);
            for partition in listed.chain(&fetch.forgotten) {
                session.dropped.remove(partition);
            }
            if !session.dropped.is_empty() {
                return Err(FetchSessionError::InvalidEpoch);
            }
        }
        session.expected = session.expected.next();
        session.used = session.used.max(now);
        session.take(fetch);
        Ok(())
    }

    /// Ends a follower's session, if it has one. Returns any fetch waiting in it, which the caller must
    /// reject.
    pub(crate) fn end(&mut self, follower: NodeId, ports: &mut Ports) -> Option<Token> {
        let waited = self.stop_waiting(follower, ports);
        self.by_follower.remove(&follower);
        waited
    }

    /// Ends a follower's session if it has this id.
    pub(crate) fn end_this(&mut self, follower: NodeId, id: i32, ports: &mut Ports) -> Option<Token> {
        if self.id(follower)? == id { self.end(follower, ports) } else { None }
    }

    /// The followers that have a session.
    pub(crate) fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.by_follower.keys().copied()
    }

    /// The id of a follower's session.
    pub(crate) fn id(&self, follower: NodeId) -> Option<i32> {
        self.by_follower.get(&follower).map(|session| session.expected.id)
    }

    /// The broker epoch and size limits of a follower's session.
    pub(crate) fn terms(&self, follower: NodeId) -> Option<(i64, Limits)> {
        self.by_follower.get(&follower).map(|session| (session.broker_epoch, session.limits))
    }

    /// When a follower last fetched in its session.
    pub(crate) fn used(&self, follower: NodeId) -> Option<Instant> {
        self.by_follower.get(&follower).map(|session| session.used)
    }

    // ---- the queue ----

    /// Queues a watched partition that has changed.
    pub(crate) fn mark_changed(&mut self, follower: NodeId, partition: TopicPartition) {
        if let Some(session) = self.by_follower.get_mut(&follower) {
            session.put_in_line(partition);
            if session.waiting.is_some() {
                self.changed.push((follower, partition));
            }
        }
    }

    /// Pops a partition that changed while a fetch was waiting.
    pub(crate) fn next_changed(&mut self) -> Option<(NodeId, TopicPartition)> {
        self.changed.pop()
    }

    /// The next queued partition after position `behind`.
    pub(crate) fn next_in_line(
        &self,
        follower: NodeId,
        behind: Option<u64>,
        skips_deferred: bool,
    ) -> Option<QueuedFetch> {
        let session = self.by_follower.get(&follower)?;
        let from = behind.map_or(0, |place| place + 1);
        let deferred = session.deferred.range(from..).next().filter(|_| !skips_deferred);
        let (place, partition) = session.line.range(from..).next().into_iter().chain(deferred).min()?;
        let held = session.held.get(partition)?;
        Some(QueuedFetch {
            place: *place,
            partition: *partition,
            fetch: held.fetch,
            max_bytes: held.max_bytes,
            is_deferred: deferred == Some((place, partition)),
        })
    }

    /// Records whether a queued partition waits only for room in a response.
    pub(crate) fn set_deferred(&mut self, follower: NodeId, partition: TopicPartition, is_deferred: bool) {
        if let Some(session) = self.by_follower.get_mut(&follower) {
            session.set_deferred(partition, is_deferred);
        }
    }

    /// The follower's fetch position for a partition.
    pub(crate) fn wanted(&self, follower: NodeId, partition: TopicPartition) -> Option<PartitionFetch> {
        self.by_follower.get(&follower)?.held.get(&partition).map(|held| held.fetch)
    }

    /// Whether a response without records differs from the last one sent.
    pub(crate) fn differs_from_last(
        &self,
        follower: NodeId,
        partition: TopicPartition,
        answer: &PartitionFetched,
    ) -> bool {
        let held = self.by_follower.get(&follower).and_then(|session| session.held.get(&partition));
        held.is_some_and(|held| held.said != Some((answer.high_watermark, answer.log_start)))
    }

    /// Records the response sent for a partition.
    pub(crate) fn said(&mut self, follower: NodeId, partition: TopicPartition, answer: &PartitionFetched) {
        let session = self.by_follower.get_mut(&follower);
        if let Some(held) = session.and_then(|session| session.held.get_mut(&partition)) {
            held.said = Some((answer.high_watermark, answer.log_start));
        }
    }

    /// Moves a partition that returned records to the back of the queue.
    pub(crate) fn put_last(&mut self, follower: NodeId, partition: TopicPartition) {
        if let Some(session) = self.by_follower.get_mut(&follower) {
            session.take_out_of_line(partition);
            session.put_in_line(partition);
        }
    }

    /// Dequeues a partition with nothing to report. Its replica, which the follower now watches, queues it
    /// again on a change.
    pub(crate) fn leave_line(&mut self, follower: NodeId, partition: TopicPartition) {
        if let Some(session) = self.by_follower.get_mut(&follower) {
            session.take_out_of_line(partition);
        }
    }

    /// Removes a partition that this leader does not know from the session.
    pub(crate) fn forget(&mut self, follower: NodeId, partition: TopicPartition) {
        if let Some(session) = self.by_follower.get_mut(&follower) {
            session.dropped.insert(partition);
            session.forget(partition);
        }
    }

    // ---- waiting fetches ----

    /// The number of waiting fetches.
    pub(crate) fn waiting(&self) -> usize {
        self.by_token.len()
    }

    /// The follower whose fetch is waiting under this token.
    pub(crate) fn waits_under(&self, token: Token) -> Option<NodeId> {
        self.by_token.get(&token).copied()
    }

    /// Parks a follower's fetch until `deadline` at the latest. `available` gives the bytes already
    /// available.
    pub(crate) fn wait(
        &mut self,
        follower: NodeId,
        token: Token,
        available: BTreeMap<TopicPartition, u64>,
        deadline: Instant,
        ports: &mut Ports,
    ) {
        let Some(session) = self.by_follower.get_mut(&follower) else { return };
        let mut armed = None;
        ports.timers.arm(Timer::WaitingFetch(token), &mut armed, Some(deadline));
        let bytes = available.values().sum();
        session.waiting = Some(Waiting { token, armed, available, bytes });
        self.by_token.insert(token, follower);
    }

    /// Records the bytes available for a partition of the waiting fetch, and returns whether the total is
    /// enough.
    pub(crate) fn note(&mut self, follower: NodeId, partition: TopicPartition, bytes: u64) -> bool {
        let Some(session) = self.by_follower.get_mut(&follower) else { return false };
        let min_bytes = session.limits.min_bytes.into();
        session.waiting.as_mut().is_some_and(|waiting| waiting.note(partition, bytes) >= min_bytes)
    }

    /// Removes a follower's waiting fetch and returns its token.
    pub(crate) fn stop_waiting(&mut self, follower: NodeId, ports: &mut Ports) -> Option<Token> {
        let mut waiting = self.by_follower.get_mut(&follower)?.waiting.take()?;
        ports.timers.arm(Timer::WaitingFetch(waiting.token), &mut waiting.armed, None);
        self.by_token.remove(&waiting.token);
        Some(waiting.token)
    }

    /// The fetches waiting in sessions that include this partition.
    pub(crate) fn waiting_for(&self, partition: TopicPartition) -> impl Iterator<Item = Token> {
        let sessions = self.by_follower.values();
        let sessions = sessions.filter(move |session| session.held.contains_key(&partition));
        sessions.filter_map(|session| session.waiting.as_ref().map(|waiting| waiting.token))
    }
}
