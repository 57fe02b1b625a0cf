//! The group epoch and the target assignment.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{Assignor, ConsumerGroup, MetadataImage, TopicIdPartition};
use crate::collect::CollectTree;
use crate::group::assign::{self, StickyMember};
use crate::group::context::CoordinatorContext;
use crate::group::record::consumer::{Change, ConsumerMember, ResolvedRegex};
use crate::{Instant, Rng, Uuid, invariant};

impl ConsumerGroup {
    /// Bumps the group epoch if the members have changed (`groups/member/1`), or the topics that they read.
    pub(super) fn refresh(&mut self, context: &CoordinatorContext, now: Instant, members_changed: bool) {
        let is_stale = self.refreshed.replace(context.image.version) != Some(context.image.version);
        if !members_changed && !is_stale {
            return;
        }
        let matches_changed = self.resolve_regexes(context, now, is_stale);
        let hash = self.hash_topics(&context.image);
        if members_changed || matches_changed || hash != self.metadata_hash {
            self.change(Change::Group(Some((self.epoch.saturating_add(1), hash))));
        }
    }

    /// Keeps a record for exactly the regular expressions in use. Returns whether one matches other topics.
    fn resolve_regexes(&mut self, context: &CoordinatorContext, now: Instant, is_stale: bool) -> bool {
        let image = &*context.image;
        let used = self.members.values().map(|member| &member.regex).filter(|regex| !regex.is_empty());
        let used: BTreeSet<&String> = used.collect_tree();
        let unused = self.regexes.keys().filter(|regex| !used.contains(regex));
        let mut changes: Vec<Change> = unused.map(|regex| Change::Regex(regex.clone(), None)).collect();
        self.filters.retain(|regex, _| used.contains(regex));
        for regex in used {
            let old = self.regexes.get(regex);
            // One that only Kafka could compile keeps the topics that Kafka found.
            if (is_stale || old.is_none())
                && let Some(topics) = self.matching(regex, image)
                && old.is_none_or(|old| old.topics != topics)
            {
                let resolved = ResolvedRegex { topics, version: image.version, timestamp: context.wall(now) };
                changes.push(Change::Regex(regex.clone(), Some(resolved)));
            }
        }
        let is_changed = !changes.is_empty();
        changes.into_iter().for_each(|change| self.change(change));
        is_changed
    }

    /// The topics that match and that a subscriber may describe, if that can be told.
    fn matching(&self, regex: &str, image: &MetadataImage) -> Option<BTreeSet<String>> {
        let mut topics = (image.resolve_regex)(regex, image).ok()?;
        if image.has_authorizer {
            let filter = self.filters.get(regex)?;
            topics.retain(|name| (filter.allows)(name));
        }
        Some(topics)
    }

    /// The subscribed topics that exist, with their ids and partition counts.
    pub(super) fn topics<'a>(
        &'a self,
        image: &'a MetadataImage,
    ) -> impl Iterator<Item = (&'a String, &'a (Uuid, i32))> {
        self.subscribed.keys().filter_map(|name| image.topics().get_key_value(name))
    }

    /// A hash of those, or 0 if there are none.
    pub(super) fn hash_topics(&self, image: &MetadataImage) -> i64 {
        let words = self
            .topics(image)
            .flat_map(|(_, (Uuid(id), partitions))| [(id >> 64) as u64, *id as u64, *partitions as u64]);
        words.fold(0, |hash, word| Rng::new(hash ^ word).roll()) as i64
    }

    /// The topics that a member subscribes to, by name and by regular expression.
    pub(super) fn subscriptions<'a>(
        &'a self,
        member: &'a ConsumerMember,
    ) -> impl Iterator<Item = &'a BTreeSet<String>> {
        [&*member.topics].into_iter().chain(self.regexes.get(&member.regex).map(|regex| &regex.topics))
    }

    /// The assignor that most members prefer. Ties go to the earlier one in `group.consumer.assignors`.
    pub(super) fn assignor(&self, image: &MetadataImage) -> Assignor {
        let votes = |assignor: &Assignor| {
            let prefers = |member: &&ConsumerMember| member.assignor.as_deref() == Some(assignor.name());
            Reverse(self.members.values().filter(prefers).count())
        };
        image.config.assignors.iter().copied().min_by_key(votes).unwrap_or(Assignor::Uniform)
    }

    /// Computes the target assignment of the group epoch, unless it exists or the last one is too recent.
    pub(super) fn update_target(&mut self, context: &CoordinatorContext, now: Instant) {
        let (image, wall) = (&*context.image, context.wall(now));
        // A timestamp from another broker's clock may lie in the future.
        let age = u128::from(wall.abs_diff(self.assignment_timestamp));
        let is_recent =
            self.assignment_timestamp != 0 && age < image.config_of(&self.id).assignment_interval.as_millis();
        if self.assignment_epoch >= self.epoch || is_recent {
            return;
        }
        for (id, partitions) in self.assign(image) {
            let target: BTreeSet<TopicIdPartition> =
                partitions.iter().filter_map(|(topic, index)| image.partition(topic, *index)).collect_tree();
            if self.targets.get(&id) != Some(&target) {
                self.change(Change::Target(id, Some(target)));
            }
        }
        self.change(Change::TargetMetadata(Some((self.epoch, wall))));
    }

    fn assign(&self, image: &MetadataImage) -> assign::Assigned {
        let counts: BTreeMap<String, i32> =
            self.topics(image).map(|(name, (_, count))| (name.clone(), *count)).collect_tree();
        let members = self.members.iter().map(|(id, member)| assign::Member {
            member_id: id.clone(),
            group_instance_id: member.instance_id.clone(),
            topics: self.subscriptions(member).flatten().cloned().collect_tree(),
        });
        let with_target = |member: assign::Member| {
            let target = self.target(&member.member_id).iter();
            let owned = target.filter_map(|(id, index)| Some((image.name(*id)?.clone(), *index))).collect();
            StickyMember { member, owned, generation: self.assignment_epoch }
        };
        let assigned = match self.assignor(image) {
            Assignor::Range => assign::range(&Vec::from_iter(members), &counts),
            Assignor::Uniform => assign::sticky(&Vec::from_iter(members.map(with_target)), &counts),
        };
        let all: usize = counts.values().map(|count| (0..*count).len()).sum();
        let given: usize = assigned.values().map(Vec::len).sum();
        invariant!(given == all, "groups/consumer/1", "{:?} assigns {given} of {all} partitions", self.id);
        assigned
    }
}
