//! Topics in the model.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_core::controller::{
    ControllerError as Error, INTERNAL_TOPICS, Image, METADATA_TOPIC, MorePartitions, NewTopic,
    PartitionRegistration, Topic, TopicReference,
};
use highwater_core::partition::{LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};

use super::{Content, Expected, INVALID_VALUE, Model, of_topic, unless};
use crate::checks::controller::topic::{Placement, TopicId};

pub(crate) const PER_REQUEST: i32 = 10_000;

/// The new partitions of a topic.
struct NewPartitions<'a> {
    first: i32,
    count: i32,
    factor: usize,
    /// Empty if the controller chooses.
    assignments: &'a [Vec<NodeId>],
}

impl Model {
    /// `chosen` is the image after the request, or `None` if the request only validates.
    pub(super) fn create_topics(
        &mut self,
        topics: &[NewTopic],
        chosen: Option<&Image>,
    ) -> Result<Vec<Expected>, Violation> {
        let (partitions, replicas) = (self.config.default_partitions, self.config.default_replication_factor);
        let size =
            |topic: &NewTopic| match (&topic.assignments[..], topic.partitions, topic.replication_factor) {
                ([], count, factor) => (
                    if count == -1 { partitions } else { count },
                    if factor == -1 { replicas } else { factor },
                ),
                (given, ..) => (given.len() as i32, given[0].len() as i16),
            };
        if topics.iter().map(|topic| size(topic).0.max(0)).sum::<i32>() > PER_REQUEST {
            return Ok(vec![Err(vec![Error::POLICY_VIOLATION])]);
        }
        let mut results = Vec::new();
        for (at, topic) in topics.iter().enumerate() {
            let (count, factor) = size(topic);
            let wanted = NewPartitions {
                first: 0,
                count,
                factor: factor.max(0) as usize,
                assignments: &topic.assignments,
            };
            let is_repeated = topics.iter().filter(|other| other.name == topic.name).count() > 1;
            if let Err(codes) = self.check_topic(topic, &wanted, is_repeated) {
                results.push(Err(codes));
                continue;
            }
            let id = chosen.map_or(Some(Uuid(2 + at as u128)), |image| image.topic_id(&topic.name));
            TopicId { name: &topic.name, id, topics: &self.topics }.check()?;
            let id = id.unwrap_or_default();
            self.topics.insert(id, Topic { name: topic.name.clone(), partitions: BTreeMap::new() });
            topic.configs.iter().for_each(|(key, value)| self.set(&of_topic(&topic.name), key, Some(value)));
            self.add_partitions(id, &wanted, chosen)?;
            results.push(Ok(if chosen.is_some() { Content::Topic(id) } else { Content::None }));
        }
        Ok(results)
    }

    fn check_topic(
        &self,
        topic: &NewTopic,
        wanted: &NewPartitions<'_>,
        is_repeated: bool,
    ) -> Result<(), Vec<i16>> {
        let name = topic.name.as_str();
        let is_word = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        let is_like =
            |other: &Topic| other.name != name && other.name.replace('.', "_") == name.replace('.', "_");
        let collides = !INTERNAL_TOPICS.contains(&name) && self.topics.values().any(is_like);
        let has_both =
            !topic.assignments.is_empty() && (topic.partitions, topic.replication_factor) != (-1, -1);
        let (is_misplaced, misplacement) = self.misplacement(wanted);
        unless(&[
            (is_repeated || name == METADATA_TOPIC || has_both, Error::INVALID_REQUEST),
            (
                !is_word || ["", ".", ".."].contains(&name) || name.len() > 249 || collides,
                Error::INVALID_TOPIC,
            ),
            (self.topic_id(name).is_some(), Error::TOPIC_ALREADY_EXISTS),
            (topic.configs.iter().any(|(_, value)| value == INVALID_VALUE), Error::INVALID_CONFIG),
            (wanted.count <= 0, Error::INVALID_PARTITIONS),
            (is_misplaced, misplacement),
        ])
    }

    /// Whether the replicas cannot be placed, and the error for that.
    fn misplacement(&self, wanted: &NewPartitions<'_>) -> (bool, i16) {
        if wanted.assignments.is_empty() {
            let usable = self.brokers.values().filter(|broker| !broker.in_controlled_shutdown).count();
            let has_leader = self.brokers.keys().any(|id| self.is_active(*id));
            return (
                !(1..=usable).contains(&wanted.factor) || !has_leader,
                Error::INVALID_REPLICATION_FACTOR,
            );
        }
        let is_sound = |replicas: &Vec<NodeId>| {
            let distinct: BTreeSet<_> = replicas.iter().filter(|id| self.brokers.contains_key(id)).collect();
            [replicas.len(), distinct.len()] == [wanted.factor; 2]
                && replicas.iter().any(|id| self.is_active(*id))
        };
        let is_complete = wanted.assignments.len() as i32 == wanted.count;
        (!is_complete || !wanted.assignments.iter().all(is_sound), Error::INVALID_REPLICA_ASSIGNMENT)
    }

    pub(super) fn create_partitions(
        &mut self,
        topics: &[MorePartitions],
        chosen: Option<&Image>,
    ) -> Result<Vec<Expected>, Violation> {
        let (mut results, mut left) = (Vec::new(), PER_REQUEST);
        for more in topics {
            let Some(id) = self.topic_id(&more.name) else {
                results.push(Err(vec![Error::UNKNOWN_TOPIC_OR_PARTITION]));
                continue;
            };
            let partitions = &self.topics[&id].partitions;
            let factor = partitions.get(&0).map_or(1, |first| first.state.replicas.len());
            let first = partitions.len() as i32;
            let wanted =
                NewPartitions { first, count: more.count - first, factor, assignments: &more.assignments };
            let result = unless(&[
                (wanted.count <= 0, Error::INVALID_PARTITIONS),
                (INTERNAL_TOPICS.contains(&more.name.as_str()), Error::INVALID_TOPIC),
                (wanted.count > left, Error::POLICY_VIOLATION),
            ])
            .and_then(|()| unless(&[self.misplacement(&wanted)]));
            if result.is_ok() {
                left -= wanted.count;
                self.add_partitions(id, &wanted, chosen)?;
            }
            results.push(result.map(|()| Content::None));
        }
        Ok(results)
    }

    fn add_partitions(
        &mut self,
        topic: Uuid,
        wanted: &NewPartitions<'_>,
        chosen: Option<&Image>,
    ) -> Result<(), Violation> {
        let mut placed = wanted.assignments.to_vec();
        if placed.is_empty() {
            let indexes = wanted.first..wanted.first + wanted.count;
            let found =
                |index| chosen.and_then(|image| image.partition(topic, index)).map(|it| it.replicas.clone());
            placed = indexes.map(|index| found(index).unwrap_or(vec![NodeId(0); wanted.factor])).collect();
            if chosen.is_some() {
                Placement { brokers: &self.brokers, partitions: &placed, replication_factor: wanted.factor }
                    .check()?;
            }
        }
        for (index, replicas) in (wanted.first..).zip(placed) {
            let isr: Vec<_> = replicas.iter().copied().filter(|id| self.is_active(*id)).collect();
            let directories =
                replicas.iter().filter(|_| self.version() >= 17).map(|id| self.new_directory(*id)).collect();
            let state = PartitionState {
                leader: isr.first().copied(),
                replicas,
                isr,
                elr: Vec::new(),
                last_known_elr: Vec::new(),
                leader_epoch: 0,
                partition_epoch: 0,
                recovery: LeaderRecovery::Recovered,
            };
            let partition =
                PartitionRegistration { state, directories, adding: Vec::new(), removing: Vec::new() };
            self.topics.entry(topic).and_modify(|topic| _ = topic.partitions.insert(index, partition));
        }
        Ok(())
    }

    pub(super) fn delete_topic(&mut self, topic: &TopicReference) -> Expected {
        let id = match topic {
            TopicReference::Name(name) => {
                self.topic_id(name).ok_or(vec![Error::UNKNOWN_TOPIC_OR_PARTITION])?
            }
            TopicReference::Id(id) => *id,
        };
        let topic = self.topics.remove(&id).ok_or(vec![Error::UNKNOWN_TOPIC_ID])?;
        self.settings.remove(&of_topic(&topic.name));
        Ok(Content::None)
    }
}
