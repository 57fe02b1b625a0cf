//! Consumer groups (KIP-848), in which the coordinator assigns the partitions.
//!
//! A change of members, subscriptions or topics bumps the **group epoch**. The coordinator then computes a
//! **target assignment** for that epoch. Each member moves towards its target on its own heartbeats: it first
//! revokes what it loses, then enters the target's epoch, and gets each new partition once that has no owner.
//!
//! | file | job |
//! |---|---|
//! | `update` | dispatches requests, writes their changes, and holds the responses until those are committed |
//! | `heartbeat` | members of the consumer protocol |
//! | `connections` | recognises their delayed heartbeats |
//! | `classic` | members of the classic protocol in a consumer group |
//! | `target` | the group epoch and the target assignment |
//! | `reconcile` | one member's next step |
//! | `migration` | converts a group from and to the classic protocol |
//! | `queries` | descriptions, and the checks of commits and fetches |

mod classic;
mod connections;
mod heartbeat;
mod message;
mod metadata;
mod migration;
mod queries;
mod reconcile;
mod target;
mod timers;
mod update;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use connections::Connections;
pub use message::*;
pub use metadata::{Assignor, ConsumerConfig, MetadataImage, RegexResolver, TopicFilter};
use timers::{Timeout, Timers};
pub(super) use update::Update;

use super::context::CoordinatorContext;
use super::record::consumer::{Change, ConsumerMember, CurrentAssignment, MemberState, ResolvedRegex};
use super::state::millis;
use super::{ConsumerGroupRecord, GroupError, Record};
use crate::{Instant, Offset};

/// The member epoch with which a member joins.
const JOIN_EPOCH: i32 = 0;
/// The member epoch with which a member leaves.
const LEAVE_EPOCH: i32 = -1;
/// The epoch of a static member that has left, and whose partitions wait for its successor.
const STATIC_LEAVE_EPOCH: i32 = -2;
/// The epoch of a new group, and of its empty target assignment.
const FIRST_EPOCH: i32 = 1;

/// A consumer group: the latest value of each of its records, and indexes of them.
///
/// - Only [`ConsumerGroup::apply`] changes those, so loading the log gives the same group.
/// - Once the log is loaded, `targets`, `assignments`, `timers` and `connections` name only members.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct ConsumerGroup {
    id: Arc<str>,
    epoch: i32,
    metadata_hash: i64,
    assignment_epoch: i32,
    /// When the target assignment was computed, in milliseconds since 1970, or 0.
    assignment_timestamp: i64,
    members: BTreeMap<String, ConsumerMember>,
    targets: BTreeMap<String, BTreeSet<TopicIdPartition>>,
    assignments: BTreeMap<String, CurrentAssignment>,
    regexes: BTreeMap<String, ResolvedRegex>,

    /// Member ids by `group.instance.id`.
    statics: BTreeMap<String, String>,
    /// How many members own each partition. More than one only halfway through a compacted log.
    owners: BTreeMap<TopicIdPartition, usize>,
    /// How many members and regular expressions name each topic.
    subscribed: BTreeMap<String, usize>,

    timers: Timers,
    connections: BTreeMap<String, Connections>,
    /// For each regular expression, the filter of the subscriber that was heard last.
    filters: BTreeMap<String, TopicFilter>,
    /// The version of the metadata that `regexes` and `metadata_hash` reflect.
    refreshed: Option<Offset>,
    /// The changes that are applied but not yet handed to the driver.
    unwritten: Vec<Record>,
    /// Their encoded size.
    unwritten_bytes: usize,
    /// The inverse of each change that the log may still refuse.
    undo: Vec<Change>,
    /// Whether the last write timed out, so that the group may be ahead of what is committed.
    is_in_doubt: bool,
}

impl ConsumerGroup {
    pub(super) fn new(id: Arc<str>) -> Self {
        Self { id, epoch: FIRST_EPOCH, assignment_epoch: FIRST_EPOCH, ..Self::default() }
    }

    /// Applies a record, and returns the one that reverts it.
    pub(super) fn apply(&mut self, change: Change) -> Change {
        match change {
            Change::Group(value) => {
                let old = (self.epoch, self.metadata_hash);
                (self.epoch, self.metadata_hash) = value.unwrap_or_default();
                Change::Group(Some(old))
            }
            Change::PartitionMetadata => Change::PartitionMetadata,
            Change::Member(id, member) => {
                let old = set(&mut self.members, &id, member);
                if let Some(old) = &old {
                    uncount(&mut self.subscribed, old.topics.iter());
                    if let Some(instance) = &old.instance_id
                        && self.statics.get(instance) == Some(&id)
                    {
                        self.statics.remove(instance);
                    }
                }
                if let Some(new) = self.members.get(&id) {
                    count(&mut self.subscribed, new.topics.iter());
                    self.statics.extend(new.instance_id.clone().map(|instance| (instance, id.clone())));
                }
                Change::Member(id, old)
            }
            Change::TargetMetadata(value) => {
                let old = (self.assignment_epoch, self.assignment_timestamp);
                (self.assignment_epoch, self.assignment_timestamp) = value.unwrap_or_default();
                Change::TargetMetadata(Some(old))
            }
            Change::Target(id, target) => {
                let old = set(&mut self.targets, &id, target);
                Change::Target(id, old)
            }
            Change::Current(id, current) => {
                count(&mut self.owners, current.iter().flat_map(CurrentAssignment::owned));
                let old = set(&mut self.assignments, &id, current);
                uncount(&mut self.owners, old.iter().flat_map(CurrentAssignment::owned));
                Change::Current(id, old)
            }
            Change::Regex(regex, resolved) => {
                count(&mut self.subscribed, resolved.iter().flat_map(|new| &new.topics));
                let old = set(&mut self.regexes, &regex, resolved);
                uncount(&mut self.subscribed, old.iter().flat_map(|old| &old.topics));
                Change::Regex(regex, old)
            }
        }
    }

    /// Applies a change and queues its record.
    fn change(&mut self, change: Change) {
        let inverse = self.apply(change.clone());
        self.undo.push(inverse);
        let record = self.record(change);
        let (key, value) = record.encode();
        self.unwritten_bytes += key.len() + value.map_or(0, |value| value.len());
        self.unwritten.push(record);
    }

    fn record(&self, change: Change) -> Record {
        Record::Consumer(ConsumerGroupRecord { group: self.id.clone(), change })
    }

    fn take_records(&mut self) -> Vec<Record> {
        self.unwritten_bytes = 0;
        core::mem::take(&mut self.unwritten)
    }

    /// The records that delete the group. Kafka refuses to load a whole's tombstone before those of its parts.
    pub(super) fn tombstones(&self) -> Vec<Record> {
        let mut changes: Vec<Change> = self.members.keys().flat_map(|id| member_tombstones(id)).collect();
        changes.extend(self.regexes.keys().map(|regex| Change::Regex(regex.clone(), None)));
        changes.extend([Change::TargetMetadata(None), Change::PartitionMetadata, Change::Group(None)]);
        changes.into_iter().map(|change| self.record(change)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn is_subscribed(&self, topic: &str) -> bool {
        self.subscribed.contains_key(topic)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.timers.earliest()
    }

    /// A member's assignment. A new member has an empty one.
    fn current(&self, id: &str) -> &CurrentAssignment {
        static NEW: CurrentAssignment = CurrentAssignment {
            epoch: JOIN_EPOCH,
            previous_epoch: -1,
            state: MemberState::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        };
        self.assignments.get(id).unwrap_or(&NEW)
    }

    fn target(&self, id: &str) -> &BTreeSet<TopicIdPartition> {
        static EMPTY: BTreeSet<TopicIdPartition> = BTreeSet::new();
        self.targets.get(id).unwrap_or(&EMPTY)
    }

    /// The member that a request names (`groups/member/3`).
    fn member(&self, id: &str, instance: Option<&str>) -> Result<&ConsumerMember, GroupError> {
        match instance.map(|instance| self.statics.get(instance)) {
            Some(None) => Err(GroupError::UnknownMemberId),
            Some(Some(current)) if current != id => Err(GroupError::FencedInstanceId),
            _ => self.members.get(id).ok_or(GroupError::UnknownMemberId),
        }
    }

    fn has_room_for(&self, context: &CoordinatorContext, id: &str) -> bool {
        self.members.len() < context.image.config.max_size || self.members.contains_key(id)
    }

    fn remove_member(&mut self, id: &str) {
        member_tombstones(id).into_iter().for_each(|change| self.change(change));
        self.timers.cancel_all(id);
        self.connections.remove(id);
    }

    /// Hands the partitions of the static member with this instance id, if any, to its successor `id`.
    fn replace_static_member(
        &mut self,
        context: &CoordinatorContext,
        now: Instant,
        instance: &str,
        id: &str,
    ) {
        let Some(old) = self.statics.get(instance).cloned() else { return };
        if old != id && self.members.contains_key(id) {
            // The successor was another member until now, whose partitions need new owners.
            self.remove_member(id);
            self.refresh(context, now, true);
        }
        let (member, target) = (self.members.get(&old).cloned(), self.target(&old).clone());
        let current =
            CurrentAssignment { epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..self.current(&old).clone() };
        self.remove_member(&old);
        self.change(Change::Member(id.into(), member));
        self.change(Change::Target(id.into(), Some(target)));
        self.change(Change::Current(id.into(), Some(current)));
    }

    fn renew_session(&mut self, context: &CoordinatorContext, now: Instant, id: &str) {
        let timeout = match self.members.get(id).and_then(|member| member.classic.as_ref()) {
            Some(classic) => millis(classic.session_timeout_ms),
            None => context.image.config_of(&self.id).session_timeout,
        };
        self.timers.schedule(id, Timeout::Session, now + timeout);
    }

    /// Gives every member its full timeouts, after a time in which it could not be served.
    pub(super) fn restart_timers(&mut self, context: &CoordinatorContext, now: Instant) {
        // If a member's record was unreadable, its partitions must still expire.
        for id in self.assignments.keys().chain(self.targets.keys()) {
            self.members.entry(id.clone()).or_default();
        }
        self.timers = Timers::default();
        for id in Vec::from_iter(self.members.keys().cloned()) {
            self.renew_session(context, now, &id);
            self.time_revocation(now, &id);
        }
    }
}

impl CurrentAssignment {
    fn owned(&self) -> impl Iterator<Item = &TopicIdPartition> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == epoch
    }
}

fn member_tombstones(id: &str) -> [Change; 3] {
    [Change::Current(id.into(), None), Change::Target(id.into(), None), Change::Member(id.into(), None)]
}

/// Inserts or removes a value, and returns the former one.
fn set<T>(map: &mut BTreeMap<String, T>, key: &str, value: Option<T>) -> Option<T> {
    match value {
        Some(value) => map.insert(key.into(), value),
        None => map.remove(key),
    }
}

fn count<'a, K: Ord + Clone + 'a>(counts: &mut BTreeMap<K, usize>, keys: impl Iterator<Item = &'a K>) {
    keys.for_each(|key| *counts.entry(key.clone()).or_default() += 1);
}

fn uncount<'a, K: Ord + 'a>(counts: &mut BTreeMap<K, usize>, keys: impl Iterator<Item = &'a K>) {
    for key in keys {
        match counts.get_mut(key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(key)),
        }
    }
}
