//! The replicas fetching from the quorum leader and their progress, as DescribeQuorum reports it (KIP-595,
//! KIP-836).
//!
//! The core tracks voters for the high watermark. This module adds fetch times, and observers, which never
//! count. Safety does not depend on it: it only stops the leader from making voter changes that would stall
//! the quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::quorum::{FetchRequest, Quorum, ReplicaKey};
use highwater_core::{Epoch, Instant, NO_EPOCH, Offset, Uuid};

/// An observer is dropped after this long without a fetch, as in Kafka.
const OBSERVER_SESSION: Duration = Duration::from_secs(300);
/// The maximum number of observers tracked.
const OBSERVERS_MAX: usize = 10_000;

/// The quorum leader's view of a replica of the metadata log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumReplica {
    /// The replica's key.
    pub key: ReplicaKey,
    /// Whether it is a voter.
    pub is_voter: bool,
    /// Its log end offset, from its last fetch that matched the leader's log. -1 if it has not fetched in
    /// this epoch.
    pub log_end: Offset,
    /// The time of its last fetch. For the leader itself, now.
    pub last_fetch: Option<Instant>,
    /// When it was last caught up with the leader.
    pub last_caught_up: Option<Instant>,
}

/// Whether `replica` is `voter`. For a voter from `controller.quorum.voters`, only the id is known.
fn is_same(voter: ReplicaKey, replica: ReplicaKey) -> bool {
    voter.id == replica.id && (voter.directory == Uuid::ZERO || voter.directory == replica.directory)
}

/// Replica progress from the fetches of one epoch.
#[derive(Debug)]
pub(crate) struct Followers {
    epoch: Epoch,
    seen: BTreeMap<ReplicaKey, Seen>,
}

#[derive(Debug, Clone, Copy)]
struct Seen {
    log_end: Offset,
    last_fetch: Instant,
    last_caught_up: Option<Instant>,
    /// The leader's log end at that fetch.
    end_then: Offset,
}

impl Followers {
    /// An empty set.
    pub(crate) fn none() -> Self {
        Self { epoch: NO_EPOCH, seen: BTreeMap::new() }
    }

    /// Records an incoming fetch, before the core handles it.
    pub(crate) fn note(&mut self, now: Instant, core: &Quorum, fetch: &FetchRequest) {
        let me = core.config().me;
        let leads = core.leader() == Some(me.id) && fetch.epoch == core.epoch();
        if !leads || fetch.replica == me || !core.log().holds(fetch.offset, fetch.last_epoch) {
            return;
        }
        if self.epoch != core.epoch() {
            *self = Self { epoch: core.epoch(), seen: BTreeMap::new() };
        }
        if self.seen.len() >= OBSERVERS_MAX && !self.seen.contains_key(&fetch.replica) {
            self.seen.retain(|_, seen| now.since(seen.last_fetch) < OBSERVER_SESSION);
            if self.seen.len() >= OBSERVERS_MAX {
                return;
            }
        }
        let (end, before) = (core.log().end(), self.seen.get(&fetch.replica));
        let last_caught_up = match before {
            _ if fetch.offset >= end => Some(now),
            // It now has everything the leader had at its previous fetch.
            Some(before) if fetch.offset >= before.end_then => {
                before.last_caught_up.max(Some(before.last_fetch))
            }
            before => before.and_then(|before| before.last_caught_up),
        };
        let seen = Seen { log_end: fetch.offset, last_fetch: now, last_caught_up, end_then: end };
        self.seen.insert(fetch.replica, seen);
    }

    /// All replicas, voters first. Empty unless this node leads.
    pub(crate) fn view(&self, now: Instant, core: &Quorum) -> Vec<QuorumReplica> {
        let me = core.config().me;
        if core.leader() != Some(me.id) {
            return Vec::new();
        }
        let of_epoch = |key: &ReplicaKey| {
            let seen = self.seen.iter().filter(|(seen, _)| is_same(*key, **seen));
            let newest = seen.map(|(_, seen)| seen).max_by_key(|seen| seen.last_fetch);
            newest.filter(|_| self.epoch == core.epoch())
        };
        let view = |key: ReplicaKey, is_voter: bool| {
            let seen = of_epoch(&key);
            QuorumReplica {
                key,
                is_voter,
                log_end: seen.map_or(-1, |seen| seen.log_end),
                last_fetch: seen.map(|seen| seen.last_fetch),
                last_caught_up: seen.and_then(|seen| seen.last_caught_up),
            }
        };
        let own = |key, is_voter| {
            let (log_end, now) = (core.log().end(), Some(now));
            QuorumReplica { key, is_voter, log_end, last_fetch: now, last_caught_up: now }
        };
        let voters = core
            .voters()
            .keys()
            .iter()
            .map(|key| if is_same(*key, me) { own(*key, true) } else { view(*key, true) });
        let observers = self.seen.iter().filter(|(key, seen)| {
            let is_voter = core.voters().keys().iter().any(|voter| is_same(*voter, **key));
            !is_voter && now.since(seen.last_fetch) < OBSERVER_SESSION && self.epoch == core.epoch()
        });
        let removed = (!core.is_voter()).then(|| own(me, false));
        voters.chain(removed).chain(observers.map(|(key, _)| view(*key, false))).collect()
    }

    /// The replica that recently fetched as this voter, or the leader if it is that voter.
    pub(crate) fn running_as(&self, now: Instant, core: &Quorum, voter: ReplicaKey) -> Option<ReplicaKey> {
        if is_same(voter, core.config().me) {
            return Some(core.config().me);
        }
        let seen = self.seen.iter().filter(|(key, _)| is_same(voter, **key));
        let (key, seen) = seen.max_by_key(|(_, seen)| seen.last_fetch)?;
        self.is_recent(now, core, seen.last_fetch).then_some(*key)
    }

    /// Whether this replica was recently caught up with the leader.
    pub(crate) fn is_caught_up(&self, now: Instant, core: &Quorum, replica: ReplicaKey) -> bool {
        let caught_up = self.seen.get(&replica).and_then(|seen| seen.last_caught_up);
        caught_up.is_some_and(|moment| self.is_recent(now, core, moment))
    }

    fn is_recent(&self, now: Instant, core: &Quorum, moment: Instant) -> bool {
        self.epoch == core.epoch() && now.since(moment) <= core.config().fetch_timeout
    }
}
