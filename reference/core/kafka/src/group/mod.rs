//! The group core: the coordinator of groups and their offsets for one partition of `__consumer_offsets`.
//!
//! The consumers in a **group** divide the partitions they read among themselves. A group's coordinator is
//! the leader of the `__consumer_offsets` partition that its id maps to ([`partition_of`]). A **rebalance**
//! starts a new **generation** of the group. All members join (JoinGroup), the coordinator picks a protocol
//! they all support and one member as **leader**, the leader computes the assignments, and each member
//! fetches its own from the coordinator (SyncGroup). The next rebalance starts when a member's session times
//! out, or when a member joins, leaves or changes its metadata. Members commit their progress (OffsetCommit)
//! and read it back (OffsetFetch).
//!
//! That is the **classic** protocol. In a **consumer group** (KIP-848) the coordinator computes the assignment,
//! and members move towards it one by one (`consumer/mod.rs`). A group changes between the two while it runs.
//!
//! Offsets that are committed in a transaction (TxnOffsetCommit) are pending until its marker.
//!
//! The core is **event-sourced**. Its durable state is a series of records in Kafka's own schemas
//! ([`Record`]). It requests appends ([`Output::Append`]) and is given their outcome
//! ([`Groups::written`]). A core that takes over loads what its predecessor appended.
//!
//! # Roles
//! | role | on | becomes | and |
//! |---|---|---|---|
//! | standby | [`begin_load`](Groups::begin_load) | loading | |
//! | standby | [`submit`](Groups::submit) | unchanged | responds with NotCoordinator |
//! | standby, loading | [`load_record`](Groups::load_record) | unchanged | applies the log's records |
//! | loading | [`submit`](Groups::submit) | unchanged | responds with CoordinatorLoadInProgress, but heartbeats succeed, and a sync gets RebalanceInProgress |
//! | standby, loading | [`lead`](Groups::lead) | leading | restarts every member's session |
//! | any | [`unlead`](Groups::unlead) | standby | fails pending requests with NotCoordinator and drops all state |
//!
//! # A classic group's states
//! | state | on | becomes |
//! |---|---|---|
//! | Empty | a member joins | PreparingRebalance, for `group.initial.rebalance.delay.ms`, extended while more members arrive (KIP-134) |
//! | Empty | it is deleted, or its offsets expire | Dead |
//! | PreparingRebalance | all members have joined (except during the initial delay), or the timeout expires | CompletingRebalance; members that have not joined are dropped unless they are static |
//! | PreparingRebalance | the same, with no members left | Empty, with a new generation |
//! | PreparingRebalance | the same, with only static members left and none of them joined | PreparingRebalance, for another timeout |
//! | CompletingRebalance | the leader's assignments are in the log | Stable |
//! | CompletingRebalance | the leader's assignments could not be written | PreparingRebalance |
//! | CompletingRebalance, Stable | a member joins for the first time or with different metadata; a session expires; a member leaves | PreparingRebalance |
//! | CompletingRebalance, Stable | a member has not fetched its assignment within the rebalance timeout | PreparingRebalance, without that member |
//! | CompletingRebalance | a static member's new process joins | PreparingRebalance |
//! | Stable | the leader rejoins | PreparingRebalance |
//! | Stable | a static member's new process joins, and the protocol is unchanged | Stable; it inherits the old process's assignment (KIP-345) |
//! | Stable | the replacement of a static member could not be written | PreparingRebalance |
//! | Dead | the tombstone is in the log | removed |
//! | Dead | the tombstone could not be written | Empty |
//! | Dead | the tombstone timed out | Dead; the write is retried at the next check for expired offsets |
//!
//! # Durability
//! - An assignment is handed out only once it is in the log. An offset is acknowledged, and becomes readable,
//!   only once it is in the log.
//! - A request that empties a group or gives a static member a new id is answered only once that change is in
//!   the log.
//! - A consumer group logs every change, and responds once it is committed.
//! - A classic group logs nothing else (joins, sessions, generations without assignments). After a failover the group is
//!   in its last generation that had assignments, or is empty. Members of a later generation get an error
//!   (IllegalGeneration, UnknownMemberId) and rejoin.
//! - If a write is in the log but not known to be committed (it timed out), the waiting client is told to
//!   retry. Its offsets and deletions take effect when a later write commits. Until then reads return the old
//!   offsets, and the groups it deletes stay Dead. A write that is not in the log leaves no trace.
//!
//! # Invariants
//! - A generation has one leader, and each of its members gets that leader's assignment or none.
//! - Every request is answered exactly once.
//! - Loading all appended records reproduces the groups' offsets and generations.
//! - Work is proportional to what changes. Heartbeats and commits do not touch other members.
//!
//! # Time
//! Sessions, rebalances and retention checks run on the driver's time. Records carry wall-clock time
//! ([`Groups::set_clock`]) in milliseconds since 1970, and retention compares those timestamps.
//!
//! # Sources
//! KIP-62 (rebalance timeout), 134 (initial delay), 345 (static members), 394 (member id required), 211
//! (offset retention), 229 (DeleteGroups), 496 (OffsetDelete), 518 (states filter), 447 (stable offsets), 800
//! (reasons), 814 (skipped assignments), 848 (consumer groups), 1043 (missing groups), 1251 (assignment epochs),
//! and Kafka's published group coordinator,
//! version 4.
//!
//! # Where it differs from Kafka 4.3
//! - A group with nothing in the log yet is dropped along with its last pending member. Kafka writes a record
//!   for every group id that a client tries to join.
//! - A pending request that is superseded by a retry gets RebalanceInProgress, and a member that leaves while
//!   waiting for its assignment gets UnknownMemberId. Kafka responds to neither.
//! - If a leader submits assignments twice in a generation, the first set wins.
//! - A pending member that leaves does not start a rebalance, and one that times out does not end the initial
//!   delay.
//! - Members are listed, and ties between protocols or leaders are broken, in id order. Kafka uses hash table
//!   order.
//! - If the replacement of a static member cannot be written to the log, a rebalance starts. Kafka reinstates
//!   the old process, which disagrees with the log if another such write is in flight.
//! - `group.max.size` also counts static members that have not joined yet, and never stops a static member's
//!   new process from replacing the old one.
//! - While a group is being deleted it is Dead, rather than in its previous state.
//! - Names too long for a record's strings (32,767 bytes) are rejected as invalid. Kafka returns an unknown
//!   error.
//! - The differences of consumer groups are in `specs/manual/groups.md`.
//!
//! # Not implemented
//! - Share groups (KIP-932) and streams groups (KIP-1071). Their records are skipped and counted when a log is
//!   loaded.
//! - Quotas. An empty group id can commit and fetch offsets, as in Kafka.
//! - Validation of topics and their ids. The server must check that they exist.

mod admin;
pub mod assign;
mod compat;
mod consumer;
mod context;
#[cfg(feature = "flaws")]
mod flaws;
mod membership;
mod message;
mod offsets;
mod partition;
mod rebalance;
mod record;
mod request;
mod rules;
mod serve;
mod state;
mod subscription;
mod transactions;
mod written;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

pub use compat::Effect;
pub use consumer::{
    Assignor, ConsumerConfig, ConsumerGroupHeartbeat, ConsumerGroupHeartbeatResponse, DescribedConsumer,
    DescribedConsumerGroup, MetadataImage, RegexResolver, TopicFilter, TopicIdPartition,
};
use context::{AfterWrite, CoordinatorContext};
#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use message::*;
pub use partition::partition_of;
pub use record::{
    ConsumerGroupRecord, DecodeError, Decoded, GroupMetadataValue, GroupRecord, MemberMetadata,
    OffsetCommitKey, OffsetCommitValue, Record,
};
pub(crate) use record::{Reader, Writer};
pub use request::{CoordinatorError, Refusal, Request, Response, Transaction};
pub use rules::Rules;
use state::{Group, State};

use crate::producer::Marker;
use crate::{Epoch, Instant, Rng, Token};

/// The longest string that a record can hold, in bytes.
const STRING_MAX: usize = i16::MAX as usize;

/// Coordinator configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Config {
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `group.min.session.timeout.ms`.
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`.
    pub session_timeout_max: Duration,
    /// `group.max.size`: the maximum number of members in a group.
    pub group_max_size: usize,
    /// `offset.metadata.max.bytes`, which Kafka counts in UTF-16 units.
    pub offset_metadata_max: usize,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval: Duration,
    /// The maximum number of tombstones per [`Output::Append`], where they need not be in one batch.
    pub records_per_write_max: usize,
}

impl Default for Config {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            initial_rebalance_delay: Duration::from_secs(3),
            session_timeout_min: Duration::from_secs(6),
            session_timeout_max: Duration::from_secs(1800),
            group_max_size: i32::MAX as usize,
            offset_metadata_max: 4096,
            offsets_retention: Duration::from_secs(7 * 24 * 60 * 60),
            offsets_retention_check_interval: Duration::from_secs(600),
            records_per_write_max: 1000,
        }
    }
}

/// An action for the driver to perform, in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Output {
    /// Append these records as one batch with acks=all, and call [`Groups::written`] with the outcome.
    Append {
        /// Identifies the write. These numbers only increase.
        write: u64,
        /// The records' wall-clock timestamp, in milliseconds since 1970.
        timestamp: i64,
        /// The records.
        records: Vec<Record>,
        /// The transaction that the batch belongs to, if any.
        transaction: Option<Transaction>,
    },
    /// Append a marker in the same way.
    AppendMarker {
        /// Identifies the write.
        write: u64,
        /// Its wall-clock timestamp.
        timestamp: i64,
        /// The marker.
        marker: Marker,
    },
    /// Respond to a request.
    Reply {
        /// Identifies the request.
        token: Token,
        /// The response.
        response: Response,
    },
}

/// Counts of the records loaded from a log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Loaded {
    /// How many records were applied.
    pub applied: u64,
    /// How many were skipped because their type is unknown, by type number.
    pub passed_over: BTreeMap<i16, u64>,
}

/// A record in the log is not a valid coordinator record.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LoadError {
    /// Its zero-based index among the records passed in. Earlier records were applied.
    pub index: u64,
    /// What is wrong with it.
    pub error: DecodeError,
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {} of __consumer_offsets: {}", self.index, self.error)
    }
}

impl core::error::Error for LoadError {}

/// The coordinator's current role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Role {
    Standby,
    Loading,
    Leading {
        epoch: Epoch,
        /// When the next check for expired offsets is due.
        retention: Instant,
    },
}

/// The groups of one partition of `__consumer_offsets`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Groups {
    context: CoordinatorContext,
    role: Role,
    groups: BTreeMap<Arc<str>, Group>,
    /// Timer queue with each group's `wake` time.
    wakes: BTreeSet<(Instant, Arc<str>)>,
    /// Fetches waiting for in-flight offsets, each with the last write it waits for.
    fetches: VecDeque<(u64, Token, OffsetFetch)>,
    /// The offsets that each producer has in the log and whose marker is not committed.
    transactions: BTreeMap<i64, BTreeSet<OffsetCommitKey>>,
}

impl Groups {
    /// Creates an empty coordinator in standby. The RNG generates member ids, so no two coordinators may
    /// share a seed.
    pub fn open(config: Config, rng: Rng, now: Instant) -> Self {
        Self {
            context: CoordinatorContext::new(config, rng, now),
            role: Role::Standby,
            groups: BTreeMap::new(),
            wakes: BTreeSet::new(),
            fetches: VecDeque::new(),
            transactions: BTreeMap::new(),
        }
    }

    /// Sets the wall-clock time, in milliseconds since 1970. Call it at the start and then periodically.
    /// Between calls the clock is assumed to advance with the driver's time.
    pub fn set_clock(&mut self, now: Instant, millis: i64) {
        self.context.clock = (now, millis);
    }

    /// Replaces the configuration. Deadlines that are already set do not change.
    pub fn set_config(&mut self, config: Config) {
        self.context.config = config;
    }

    /// Replaces the rules, which differ from the correct ones only in a build with flaws.
    pub fn set_rules(&mut self, rules: Rules) {
        self.context.rules = rules;
    }

    /// Replaces the topics and the configuration of consumer groups. A group follows at its next heartbeat.
    pub fn set_image(&mut self, image: Arc<MetadataImage>) {
        self.context.image = image;
    }

    /// Call when this broker becomes the partition's leader and starts reading its log. Clients are told to
    /// retry.
    pub fn begin_load(&mut self, now: Instant) {
        self.unlead(now);
        self.role = Role::Loading;
    }

    /// Applies one record of the partition, with its batch's producer if that is transactional, and counts it in
    /// `loaded`. Pass the whole log in order, and its markers to [`Groups::load_marker`].
    ///
    /// # Errors
    /// If the record is malformed or has an unknown version. A record of an unknown type is only counted.
    ///
    /// # Panics
    /// If this coordinator is leading, since it already knows what it wrote.
    pub fn load_record(
        &mut self,
        producer_id: Option<i64>,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        loaded: &mut Loaded,
    ) -> Result<(), DecodeError> {
        assert!(!self.is_leading(), "a leader loads no records");
        match (GroupRecord::decode(key, value)?, producer_id) {
            (
                Decoded::Known { record: GroupRecord::OffsetCommit { key, value: Some(value) }, .. },
                Some(id),
            ) => {
                self.load_pending(id, key, value);
            }
            (Decoded::Known { record, .. }, _) => self.replay(record),
            (Decoded::Unknown { key_version }, _) => {
                let Some(record) = ConsumerGroupRecord::decode(key.unwrap_or_default(), value)? else {
                    *loaded.passed_over.entry(key_version).or_default() += 1;
                    return Ok(());
                };
                self.replay_consumer(record);
            }
        }
        loaded.applied += 1;
        Ok(())
    }

    fn replay(&mut self, record: GroupRecord) {
        let (id, group) = match &record {
            GroupRecord::OffsetCommit { key, value } => {
                let group = entry(&mut self.groups, &key.group);
                group.offsets.load(key.topic.clone(), key.partition, value.clone());
                (&key.group, group)
            }
            GroupRecord::GroupMetadata { group: id, value } => {
                let group = entry(&mut self.groups, id);
                match value {
                    Some(value) => group.restore(value.clone()),
                    None => {
                        let offsets = core::mem::take(&mut group.offsets);
                        *group = Group::new(group.id.clone());
                        group.offsets = offsets;
                    }
                }
                (id, group)
            }
        };
        if group.is_forgettable() {
            self.groups.remove(id.as_str());
        }
    }

    /// Starts serving requests. Call once the log is fully loaded and this broker leads the partition in
    /// `epoch`.
    pub fn lead(&mut self, now: Instant, epoch: Epoch) {
        self.role =
            Role::Leading { epoch, retention: now + self.context.config.offsets_retention_check_interval };
        let ids: Vec<Arc<str>> = self.groups.keys().cloned().collect();
        for id in ids {
            if let Some(group) = self.groups.get_mut(&id) {
                group.start_sessions(now);
                if let Some(consumer) = &mut group.consumer {
                    consumer.restart_timers(&self.context, now);
                }
                if group.members.len() > self.context.config.group_max_size {
                    group.prepare(&mut self.context, now);
                }
                self.settle(&id);
            }
        }
    }

    /// Call when this broker stops leading the partition. Fails pending requests and drops all state, because
    /// the next leader's log may differ from this one.
    pub fn unlead(&mut self, _now: Instant) {
        self.role = Role::Standby;
        self.wakes.clear();
        self.transactions.clear();
        let context = &mut self.context;
        context.effects.retain(|effect| matches!(effect, Output::Reply { .. }));
        let error = GroupError::NotCoordinator;
        for (id, member) in core::mem::take(&mut self.groups).into_values().flat_map(|group| group.members) {
            if let Some(token) = member.joining {
                context.reply(token, GroupResponse::Join(JoinGroupResponse::refused(error, &id)));
            }
            if let Some(token) = member.syncing {
                context.reply(token, GroupResponse::Sync(SyncGroupResponse::refused(error)));
            }
        }
        for update in core::mem::take(&mut context.updates).into_values() {
            update.refuse(context, error);
        }
        context.doubtful.clear();
        for write in core::mem::take(&mut context.writes).into_values() {
            // The other kinds of write belong to members, which were answered above.
            if let AfterWrite::Reply { token, response } = write.then {
                context.reply(token, response.refused(error));
            }
        }
        for (_, token, request) in core::mem::take(&mut self.fetches) {
            let response =
                OffsetFetchResponse { group_id: request.group_id, error: Some(error), topics: Vec::new() };
            context.reply(token, Response::OffsetFetch { response, unstable: BTreeSet::new() });
        }
    }

    /// Whether requests are served.
    pub fn is_leading(&self) -> bool {
        matches!(self.role, Role::Leading { .. })
    }

    /// The epoch in which this broker leads the partition.
    pub fn epoch(&self) -> Option<Epoch> {
        match self.role {
            Role::Leading { epoch, .. } => Some(epoch),
            Role::Standby | Role::Loading => None,
        }
    }

    /// The number of groups.
    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Whether there are no groups.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Deletes the offsets committed for a deleted topic.
    pub fn forget_topic(&mut self, now: Instant, name: &str) {
        if self.is_leading() {
            for group in self.groups.values_mut().filter(|group| !matches!(group.state, State::Dead { .. })) {
                group.forget_topic(&mut self.context, now, name);
            }
        }
    }

    /// Returns the next action for the driver.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.context.effects.pop_front()
    }

    /// The latest time by which [`Groups::elapse`] must be called.
    pub fn deadline(&self) -> Option<Instant> {
        let Role::Leading { retention, .. } = self.role else { return None };
        let wake = self.wakes.first().map(|(wake, _)| *wake);
        Some(wake.map_or(retention, |wake| wake.min(retention)))
    }

    /// Handles the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        let Role::Leading { retention, .. } = &mut self.role else { return };
        let is_due = *retention <= now;
        if is_due {
            *retention = now + self.context.config.offsets_retention_check_interval;
            for group in self.groups.values_mut() {
                group.retain(&mut self.context, now);
            }
            self.delete_doubtful(now);
        }
        // Only timers that are due now. A group that immediately needs another wake-up gets it on the next
        // call.
        let due: Vec<Arc<str>> =
            self.wakes.iter().take_while(|(wake, _)| *wake <= now).map(|(_, id)| id.clone()).collect();
        for id in due {
            if let Some(group) = self.groups.get_mut(&id) {
                if let Some(wake) = group.wake.take() {
                    self.wakes.remove(&(wake, id.clone()));
                }
                if group.consumer.is_some() || self.context.updates.contains_key(&id) {
                    self.expire_consumers(now, &id);
                    continue;
                }
                group.elapse(&mut self.context, now);
                self.settle(&id);
            }
        }
    }

    /// After a group changes, drops it if it holds no state, or else schedules its next wake-up.
    fn settle(&mut self, id: &str) {
        let Some(group) = self.groups.get(id) else { return };
        group.assert_invariants();
        if self.context.updates.contains_key(id) {
            // The outcome of its write settles it.
            return;
        }
        if group.is_forgettable() {
            self.remove(id);
        } else {
            let deadline = group.deadline();
            self.arm(id, deadline);
        }
    }

    /// Schedules a wake-up by `deadline`. An earlier wake-up is kept, even if it turns out to be unnecessary.
    fn arm(&mut self, id: &str, deadline: Option<Instant>) {
        let Some(group) = self.groups.get_mut(id) else { return };
        let Some(deadline) = deadline else { return };
        if group.wake.is_none_or(|wake| deadline < wake) {
            if let Some(wake) = group.wake.replace(deadline) {
                self.wakes.remove(&(wake, group.id.clone()));
            }
            self.wakes.insert((deadline, group.id.clone()));
        }
    }

    fn remove(&mut self, id: &str) {
        if let Some(group) = self.groups.remove(id)
            && let Some(wake) = group.wake
        {
            self.wakes.remove(&(wake, group.id));
        }
    }
}

/// Returns the group with this id, creating it if needed.
fn entry<'a>(groups: &'a mut BTreeMap<Arc<str>, Group>, id: &str) -> &'a mut Group {
    let id: Arc<str> = id.into();
    groups.entry(id.clone()).or_insert_with(|| Group::new(id))
}
