//! Fetch sessions (KIP-227): after one full fetch, requests and responses carry only what changed.
//!
//! # Invariants
//! - The number of sessions is capped, and together they hold at most [`PARTITIONS_MAX`] partitions. A client
//!   without a session sends full fetches.
//! - A session accepts only the epoch it expects, so lost and duplicated requests are detected.
//! - A partition that returned records moves to the back of the queue, so that none starves.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic, ForgottenTopic};
use highwater_wire::messages::fetch::response::PartitionData;
use highwater_wire::{ErrorCode, Str, Uuid};
use tokio::time::Instant;

/// No session.
pub(super) const NO_SESSION: i32 = 0;
/// The epoch of a request that wants a new session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that wants no session.
const FINAL_EPOCH: i32 = -1;

/// A session may be evicted once it has been idle for this long, and not before.
const STALE_AFTER: Duration = Duration::from_secs(120);

/// The maximum number of partitions across all sessions.
pub(super) const PARTITIONS_MAX: usize = 1_000_000;

/// A partition as requests identify it: by topic id from version 13, by topic name before.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) name: Str,
    pub(super) topic: Uuid,
    pub(super) partition: i32,
}

/// A partition's fetch parameters, and the last response for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CachedPartition {
    pub(super) leader_epoch: i32,
    pub(super) offset: i64,
    pub(super) last_epoch: i32,
    pub(super) max_bytes: i32,
    said: LastResponse,
}

/// The last response for a partition. Any change from it must be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LastResponse {
    high_watermark: i64,
    log_start: i64,
    error: bool,
}

const NOTHING_SAID: LastResponse = LastResponse { high_watermark: -1, log_start: -1, error: false };

/// A session.
#[derive(Debug)]
struct Session {
    /// The epoch expected in the next request.
    epoch: i32,
    uses_ids: bool,
    used: Instant,
    /// The partitions in serving order.
    turns: BTreeMap<u64, (Key, CachedPartition)>,
    places: HashMap<Key, u64>,
    next_turn: u64,
}

/// The sessions of a broker.
#[derive(Debug)]
pub(crate) struct Sessions {
    kept: Mutex<SessionCache>,
    sessions_max: usize,
}

#[derive(Debug, Default)]
struct SessionCache {
    sessions: HashMap<i32, Arc<Mutex<Session>>>,
    /// Each session's last known time of use and partition count.
    sizes: BTreeMap<i32, (Instant, usize)>,
    partitions: usize,
}

/// What a response must cover.
#[derive(Debug)]
pub(super) enum Scope {
    /// Every partition that the request lists, plus a new session if there is room.
    Full {
        /// Whether a session is wanted.
        wants_session: bool,
    },
    /// Only what changed in this session.
    Incremental(i32),
}

/// A request's scope and its partitions, in serving order.
#[derive(Debug)]
pub(super) struct FetchContext {
    pub(super) scope: Scope,
    pub(super) partitions: Vec<(Key, CachedPartition)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// The next epoch. Wraps to 1, since 0 is the initial epoch.
fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// The partitions that a request lists, in order.
fn named(topics: Vec<FetchTopic>) -> impl Iterator<Item = (Key, CachedPartition)> {
    topics.into_iter().flat_map(|topic| {
        let (name, id) = (topic.topic, topic.topic_id);
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| {
            let key = Key { name: name.clone(), topic: id, partition: partition.partition };
            (key, wanted(&partition))
        })
    })
}

fn wanted(partition: &FetchPartition) -> CachedPartition {
    CachedPartition {
        leader_epoch: partition.current_leader_epoch,
        offset: partition.fetch_offset,
        last_epoch: partition.last_fetched_epoch,
        max_bytes: partition.partition_max_bytes,
        said: NOTHING_SAID,
    }
}

impl Key {
    /// Copies the name, so that a session does not keep request frames alive.
    fn owned(self) -> Self {
        Self { name: Str::from(&*self.name), ..self }
    }
}

impl Sessions {
    /// Creates a cache for up to `sessions_max` sessions.
    pub(crate) fn new(sessions_max: usize) -> Self {
        Self { kept: Mutex::default(), sessions_max }
    }

    /// Resolves a request against its session.
    ///
    /// # Errors
    /// If the session does not exist or does not match the request.
    pub(super) fn begin(
        &self,
        (id, epoch): (i32, i32),
        uses_ids: bool,
        topics: Vec<FetchTopic>,
        forgotten: Vec<ForgottenTopic>,
        now: Instant,
    ) -> Result<FetchContext, ErrorCode> {
        if epoch == INITIAL_EPOCH || epoch == FINAL_EPOCH {
            if id != NO_SESSION {
                lock(&self.kept).remove(id);
            }
            let scope = Scope::Full { wants_session: epoch == INITIAL_EPOCH };
            let mut seen = HashSet::new();
            let partitions = named(topics).filter(|(key, _)| seen.insert(key.clone())).collect();
            return Ok(FetchContext { scope, partitions });
        }
        let mut kept = lock(&self.kept);
        let session = kept.sessions.get(&id).cloned().ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let mut session = lock(&session);
        if session.epoch != epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.uses_ids != uses_ids {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        let room = PARTITIONS_MAX.saturating_sub(kept.partitions);
        session.update(topics, forgotten, room);
        if session.turns.is_empty() {
            kept.remove(id);
            return Ok(FetchContext { scope: Scope::Full { wants_session: false }, partitions: Vec::new() });
        }
        session.epoch = next_epoch(session.epoch);
        session.used = now;
        kept.note(id, now, session.turns.len());
        Ok(FetchContext {
            scope: Scope::Incremental(id),
            partitions: session.turns.values().cloned().collect(),
        })
    }

    /// Opens a session after a full fetch, if there is room. Returns its id, or `NO_SESSION`.
    pub(super) fn open(
        &self,
        uses_ids: bool,
        partitions: impl ExactSizeIterator<Item = (Key, CachedPartition)>,
        now: Instant,
    ) -> i32 {
        let size = partitions.len();
        let mut kept = lock(&self.kept);
        if size == 0 || !kept.make_room(size, self.sessions_max, now) {
            return NO_SESSION;
        }
        let id = kept.unused_id();
        let mut session = Session {
            epoch: next_epoch(INITIAL_EPOCH),
            uses_ids,
            used: now,
            turns: BTreeMap::new(),
            places: HashMap::new(),
            next_turn: 0,
        };
        for (key, wanted) in partitions {
            session.put(key.owned(), wanted);
        }
        let size = session.turns.len();
        kept.sessions.insert(id, Arc::new(Mutex::new(session)));
        kept.note(id, now, size);
        id
    }

    /// Records the responses for a session's partitions, and removes those with nothing new.
    pub(super) fn filter(&self, id: i32, answers: &mut Vec<(Key, PartitionData)>) {
        let Some(session) = lock(&self.kept).sessions.get(&id).cloned() else { return };
        let mut session = lock(&session);
        answers.retain(|(key, answer)| session.note(key, answer));
    }

    /// The number of sessions and their total number of partitions.
    #[cfg(test)]
    fn count(&self) -> (usize, usize) {
        let kept = lock(&self.kept);
        (kept.sessions.len(), kept.partitions)
    }
}

impl CachedPartition {
    /// Records the response sent for the partition.
    pub(super) fn with_response(mut self, answer: &PartitionData) -> Self {
        self.said = said(answer);
        self
    }
}

fn said(answer: &PartitionData) -> LastResponse {
    LastResponse {
        high_watermark: answer.high_watermark,
        log_start: answer.log_start_offset,
        error: answer.error_code != 0,
    }
}

impl Session {
    fn put(&mut self, key: Key, wanted: CachedPartition) {
        if let Some(turn) = self.places.get(&key) {
            if let Some((_, old)) = self.turns.get_mut(turn) {
                *old = CachedPartition { said: old.said, ..wanted };
            }
            return;
        }
        self.places.insert(key.clone(), self.next_turn);
        self.turns.insert(self.next_turn, (key, wanted));
        self.next_turn += 1;
    }

    /// Applies an incremental request. Partitions that do not fit are dropped, and so get no response.
    fn update(&mut self, topics: Vec<FetchTopic>, forgotten: Vec<ForgottenTopic>, room: usize) {
        let size_max = self.turns.len() + room;
        for (key, wanted) in named(topics) {
            if self.turns.len() < size_max || self.places.contains_key(&key) {
                self.put(key.owned(), wanted);
            }
        }
        for topic in forgotten {
            for partition in topic.partitions {
                let key = Key { name: topic.topic.clone(), topic: topic.topic_id, partition };
                if let Some(turn) = self.places.remove(&key) {
                    self.turns.remove(&turn);
                }
            }
        }
    }

    /// Records a partition's response, and returns whether it needs to be sent.
    fn note(&mut self, key: &Key, answer: &PartitionData) -> bool {
        let Some(turn) = self.places.get_mut(key) else { return true };
        let Some((_, wanted)) = self.turns.get_mut(turn) else { return true };
        let now = said(answer);
        let has_records = answer.records.as_ref().is_some_and(|records| !records.is_empty());
        let is_news = has_records || now.error || now != wanted.said || answer.diverging_epoch.epoch >= 0;
        wanted.said = now;
        if has_records && let Some(entry) = self.turns.remove(turn) {
            *turn = self.next_turn;
            self.turns.insert(self.next_turn, entry);
            self.next_turn += 1;
        }
        is_news
    }
}

impl SessionCache {
    fn remove(&mut self, id: i32) {
        self.sessions.remove(&id);
        if let Some((_, size)) = self.sizes.remove(&id) {
            self.partitions -= size;
        }
    }

    fn note(&mut self, id: i32, now: Instant, size: usize) {
        let before = self.sizes.insert(id, (now, size)).map_or(0, |(_, size)| size);
        self.partitions = self.partitions - before + size;
    }

    /// Makes room for a session of `size` partitions by evicting stale sessions.
    fn make_room(&mut self, size: usize, sessions_max: usize, now: Instant) -> bool {
        let fits = |kept: &Self| {
            kept.sessions.len() < sessions_max && kept.partitions.saturating_add(size) <= PARTITIONS_MAX
        };
        if sessions_max == 0 || size > PARTITIONS_MAX {
            return false;
        }
        if !fits(self) {
            let stale =
                self.sizes.iter().filter(|(_, (used, _))| now.saturating_duration_since(*used) > STALE_AFTER);
            let stale: Vec<i32> = stale.map(|(id, _)| *id).collect();
            stale.into_iter().for_each(|id| self.remove(id));
        }
        fits(self)
    }

    /// An unused, unguessable id.
    fn unused_id(&self) -> i32 {
        loop {
            let id = (highwater_net::seed() as i32) & i32::MAX;
            if id != NO_SESSION && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests;
