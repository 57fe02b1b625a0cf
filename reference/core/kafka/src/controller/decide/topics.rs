//! Creating and deleting topics, and adding partitions.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::placement::Placement;
use super::{Decision, PARTITIONS_PER_REQUEST_MAX, listed};
use crate::controller::image::PartitionRegistration;
use crate::controller::internal::{INTERNAL_TOPICS, METADATA_TOPIC};
use crate::controller::message::{ControllerError, MorePartitions, NewTopic, TopicReference};
use crate::controller::record::{RemoveTopicRecord, TopicRecord};
use crate::controller::rules::FirstIsr;
use crate::partition::{LeaderRecovery, PartitionState};
use crate::{NodeId, Uuid};

/// The maximum length of a topic name, so that it fits in a file name together with a partition index.
const NAME_MAX: usize = 249;

/// The maximum length of a partition's directory name, `TOPIC-INDEX`.
const DIRECTORY_NAME_MAX: usize = 255;

fn error(code: i16, message: impl Into<String>) -> ControllerError {
    ControllerError::new(code, message)
}

/// Validates a topic name.
fn check_name(name: &str) -> Result<(), ControllerError> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ['.', '_', '-'].contains(&letter);
    let message = match name {
        METADATA_TOPIC => {
            let message = format!("{name} is reserved for the cluster's metadata log; choose another name");
            return Err(error(ControllerError::INVALID_REQUEST, message));
        }
        "" => "a topic's name is not empty".into(),
        "." | ".." => format!("no topic is called {name}"),
        _ if name.len() > NAME_MAX => {
            format!("a topic's name has at most {NAME_MAX} letters, this one {}", name.len())
        }
        _ if !name.chars().all(is_allowed) => {
            format!("a topic's name consists of ASCII letters, digits, '.', '_' and '-', not {name:?}")
        }
        _ => return Ok(()),
    };
    Err(error(ControllerError::INVALID_TOPIC, message))
}

impl Decision<'_> {
    /// Creates topics, each atomically. A request with too many partitions is rejected as a whole.
    pub(in crate::controller) fn create_topics(
        &mut self,
        topics: &[NewTopic],
    ) -> Result<Vec<Result<Uuid, ControllerError>>, ControllerError> {
        let partitions = |topic: &NewTopic| match topic.assignments.len() {
            0 if topic.partitions == -1 => usize::try_from(self.config.default_partitions).unwrap_or(0),
            0 => usize::try_from(topic.partitions).unwrap_or(0),
            count => count,
        };
        let count = topics.iter().map(partitions).fold(0, usize::saturating_add);
        if count > PARTITIONS_PER_REQUEST_MAX {
            let message =
                format!("{count} partitions in one request, at most {PARTITIONS_PER_REQUEST_MAX} may be");
            return Err(error(ControllerError::POLICY_VIOLATION, message));
        }
        let mut names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        names.sort_unstable();
        let twice: BTreeSet<&str> =
            names.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect();
        let created = topics.iter().map(|topic| {
            if twice.contains(topic.name.as_str()) {
                let message = format!("topic {} stands in the request twice", topic.name);
                return Err(error(ControllerError::INVALID_REQUEST, message));
            }
            self.create_topic(topic)
        });
        Ok(created.collect())
    }

    fn create_topic(&mut self, topic: &NewTopic) -> Result<Uuid, ControllerError> {
        check_name(&topic.name)?;
        self.check_free(&topic.name)?;
        let configs = self.check_creation_configs(&topic.name, &topic.configs)?;
        let assignments = self.first_assignments(topic)?;
        let id = self.new_topic_id();
        self.record(TopicRecord { name: topic.name.clone(), topic: id });
        configs.into_iter().for_each(|record| self.record(record));
        self.record_partitions(id, 0, assignments);
        Ok(id)
    }

    /// Checks that no topic has this name, or one that differs only in dots and underscores, which metric
    /// names treat as the same.
    fn check_free(&self, name: &str) -> Result<(), ControllerError> {
        let names = self.image.topic_names();
        if names.contains_key(name) {
            return Err(error(
                ControllerError::TOPIC_ALREADY_EXISTS,
                format!("Topic '{name}' already exists."),
            ));
        }
        if INTERNAL_TOPICS.contains(&name) {
            // Otherwise a client could break all groups by creating `__consumer.offsets`.
            return Ok(());
        }
        // The spellings of the name so far that are a prefix of some topic's name.
        let mut pieces = name.split(['.', '_']);
        let mut spellings: Vec<String> = pieces.next().map(String::from).into_iter().collect();
        for piece in pieces {
            spellings = spellings
                .iter()
                .flat_map(|front| [".", "_"].map(|mark| [front, mark, piece].concat()))
                .collect();
            spellings.retain(|front| {
                names.range::<String, _>(front..).next().is_some_and(|(other, _)| other.starts_with(front))
            });
        }
        match spellings.iter().find(|other| names.contains_key(*other)) {
            Some(other) => {
                let message = format!("topic {name} collides with {other}: '.' and '_' count as the same");
                Err(error(ControllerError::INVALID_TOPIC, message))
            }
            None => Ok(()),
        }
    }

    fn first_assignments(&mut self, topic: &NewTopic) -> Result<Vec<Vec<NodeId>>, ControllerError> {
        if !topic.assignments.is_empty() {
            if topic.partitions != -1 || topic.replication_factor != -1 {
                let message =
                    "with replicas given by partition, the numbers of partitions and replicas are -1";
                return Err(error(ControllerError::INVALID_REQUEST, message));
            }
            let factor = topic.assignments[0].len();
            self.check_assignments(&topic.assignments, factor)?;
            return Ok(topic.assignments.clone());
        }
        let or_default = |number: i32, default: i32| if number == -1 { default } else { number };
        let factor =
            or_default(topic.replication_factor.into(), self.config.default_replication_factor.into());
        let factor = usize::try_from(factor).ok().filter(|&factor| factor > 0).ok_or_else(|| {
            let message = format!("the replication factor is {factor}; it is above 0, or -1 for the default");
            error(ControllerError::INVALID_REPLICATION_FACTOR, message)
        })?;
        let count = or_default(topic.partitions, self.config.default_partitions);
        if count <= 0 {
            let message =
                format!("the number of partitions is {count}; it is above 0, or -1 for the default");
            return Err(error(ControllerError::INVALID_PARTITIONS, message));
        }
        self.place(count as usize, factor)
    }

    fn place(&mut self, count: usize, factor: usize) -> Result<Vec<Vec<NodeId>>, ControllerError> {
        let mut placement = Placement::new(self.image.brokers(), self.rng);
        let placed: Result<Vec<_>, String> = (0..count).map(|_| placement.place(factor)).collect();
        placed.map_err(|message| error(ControllerError::INVALID_REPLICATION_FACTOR, message))
    }

    /// Validates manual assignments. Each must list registered, distinct brokers, as many as the others do,
    /// and at least one that can lead.
    fn check_assignments(&self, assignments: &[Vec<NodeId>], factor: usize) -> Result<(), ControllerError> {
        for (index, replicas) in assignments.iter().enumerate() {
            let message = if let Some(fault) = self.fault_of_replicas(replicas) {
                format!("assignment {index} {fault}")
            } else if replicas.len() != factor {
                format!("assignment {index} names {} replicas, others {factor}", replicas.len())
            } else if !replicas.iter().any(|&id| self.is_active(id)) {
                format!(
                    "assignment {index} names brokers {}, which are all fenced or shutting down",
                    listed(replicas)
                )
            } else {
                continue;
            };
            return Err(error(ControllerError::INVALID_REPLICA_ASSIGNMENT, message));
        }
        Ok(())
    }

    /// Why these are not distinct, registered brokers.
    pub(super) fn fault_of_replicas(&self, replicas: &[NodeId]) -> Option<String> {
        if replicas.is_empty() {
            return Some("names no replica".into());
        }
        if let Some(id) = replicas.iter().find(|&&id| self.image.broker(id).is_none()) {
            return Some(format!("names broker {}, which is not registered", id.0));
        }
        // This search is short only if all the brokers are registered.
        let twice = (1..replicas.len()).find(|&at| replicas[..at].contains(&replicas[at]))?;
        Some(format!("names broker {} twice", replicas[twice].0))
    }

    fn is_active(&self, id: NodeId) -> bool {
        self.image.broker(id).is_some_and(|broker| broker.is_active())
    }

    /// Records new partitions. The initial ISR consists of the active replicas (KAFKA-13083), and the first
    /// of them leads.
    fn record_partitions(&mut self, topic: Uuid, first: i32, assignments: Vec<Vec<NodeId>>) {
        for (index, replicas) in (first..).zip(assignments) {
            let is_in = |id: &NodeId| self.rules.first_isr() == FirstIsr::All || self.is_active(*id);
            let isr: Vec<NodeId> = replicas.iter().copied().filter(is_in).collect();
            let has_directories = self.version().has_directories();
            let directory = |&id: &NodeId| self.default_directory(id);
            let partition = PartitionRegistration {
                directories: if has_directories {
                    replicas.iter().map(directory).collect()
                } else {
                    Vec::new()
                },
                state: PartitionState {
                    leader: isr.first().copied(),
                    replicas,
                    isr,
                    elr: Vec::new(),
                    last_known_elr: Vec::new(),
                    leader_epoch: 0,
                    partition_epoch: 0,
                    recovery: LeaderRecovery::Recovered,
                },
                adding: Vec::new(),
                removing: Vec::new(),
            };
            self.record(partition.record(topic, index));
        }
    }

    /// Deletes topics and everything that belongs to them.
    pub(in crate::controller) fn delete_topics(
        &mut self,
        topics: &[TopicReference],
    ) -> Vec<Result<(), ControllerError>> {
        let delete = |topic: &TopicReference| {
            let topic = match topic {
                TopicReference::Name(name) => {
                    self.image.topic_id(name).ok_or_else(|| ControllerError::unknown_topic(name))?
                }
                TopicReference::Id(id) => *id,
            };
            if self.image.topic(topic).is_none() {
                let message = format!("no topic has the id {:032x}", topic.0);
                return Err(error(ControllerError::UNKNOWN_TOPIC_ID, message));
            }
            self.record(RemoveTopicRecord { topic });
            Ok(())
        };
        topics.iter().map(delete).collect()
    }

    /// Adds partitions to topics, each atomically.
    pub(in crate::controller) fn create_partitions(
        &mut self,
        topics: &[MorePartitions],
    ) -> Vec<Result<(), ControllerError>> {
        let mut left = PARTITIONS_PER_REQUEST_MAX;
        topics.iter().map(|topic| self.add_partitions(topic, &mut left)).collect()
    }

    fn add_partitions(&mut self, more: &MorePartitions, left: &mut usize) -> Result<(), ControllerError> {
        let id = self.image.topic_id(&more.name).ok_or_else(|| ControllerError::unknown_topic(&more.name))?;
        let partitions = self.image.topic(id).map(|topic| &topic.partitions);
        let count = partitions.map_or(0, |partitions| partitions.len());
        let wanted = usize::try_from(more.count).unwrap_or(0);
        if wanted <= count {
            let message =
                format!("topic {} has {count} partitions, {} would not be more", more.name, more.count);
            return Err(error(ControllerError::INVALID_PARTITIONS, message));
        }
        if INTERNAL_TOPICS.contains(&more.name.as_str()) {
            let message = format!(
                "internal topic {} keeps its {count} partitions: with more, coordinators would not find what they stored",
                more.name
            );
            return Err(error(ControllerError::INVALID_TOPIC, message));
        }
        let additional = wanted - count;
        if additional > *left {
            let message = format!("more than {PARTITIONS_PER_REQUEST_MAX} new partitions in one request");
            return Err(error(ControllerError::POLICY_VIOLATION, message));
        }
        if format!("{}-{}", more.name, wanted - 1).len() > DIRECTORY_NAME_MAX {
            let message = format!(
                "the directory of partition {} would have a name of more than {DIRECTORY_NAME_MAX} bytes; use a topic with a shorter name",
                wanted - 1
            );
            return Err(error(ControllerError::INVALID_PARTITIONS, message));
        }
        let first = partitions.and_then(|partitions| partitions.values().next());
        let factor = first.map_or(1, |partition| partition.state.replicas.len());
        let assignments = if more.assignments.is_empty() {
            self.place(additional, factor)?
        } else if more.assignments.len() != additional {
            let message = format!(
                "{additional} partitions are to be added, but replicas are given for {}",
                more.assignments.len()
            );
            return Err(error(ControllerError::INVALID_REPLICA_ASSIGNMENT, message));
        } else {
            self.check_assignments(&more.assignments, factor)?;
            more.assignments.clone()
        };
        *left -= additional;
        self.record_partitions(id, count as i32, assignments);
        Ok(())
    }
}
