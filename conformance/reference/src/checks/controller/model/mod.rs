//! The metadata that the clauses require, with its configuration and feature levels.

mod brokers;
mod partitions;
mod topics;

use std::collections::BTreeMap;

use highwater_conformance_suite::checks::Violation;
use highwater_core::controller::{
    BrokerRegistration, BrokerStatus, Config, ConfigChange, ConfigKey, ConfigOperation, ConfigResource,
    ControllerError as Error, ControllerRegistration, ControllerRequest, Image, MIN_ISR, MetadataVersion,
    Topic, UNCLEAN_ELECTION,
};
use highwater_core::partition::PartitionState;
use highwater_core::{Instant, NodeId, Offset, Uuid};

use super::decision::Input;
use crate::checks::isr::metadata::{Registration, same_members};
use brokers::Session;
pub(crate) use topics::PER_REQUEST;

pub(crate) const ELR: &str = "eligible.leader.replicas.version";
pub(crate) const VERSION: &str = MetadataVersion::FEATURE;
/// No setting accepts this value.
pub(crate) const INVALID_VALUE: &str = "nonsense";

/// The content of a successful response.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    None,
    Numbers(i64, i64),
    Standing(BrokerStatus),
    Topic(Uuid),
    Partition(Uuid, i32, PartitionState),
}

/// A success, or every error code that applies.
pub(crate) type Expected = Result<Content, Vec<i16>>;

/// Fails with the codes of the conditions that hold, if any do.
fn unless(defects: &[(bool, i16)]) -> Result<(), Vec<i16>> {
    let codes: Vec<i16> = defects.iter().filter(|it| it.0).map(|it| it.1).collect();
    if codes.is_empty() { Ok(()) } else { Err(codes) }
}

/// The controller and its log, just after it has handled an input.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) now: Instant,
    /// The end of the log.
    pub(crate) end: Offset,
    /// The offset of the latest registration.
    pub(crate) registered_at: Offset,
    pub(crate) image: &'a Image,
}

/// Where the controller has a choice, such as among several eligible leaders, the model follows the
/// controller's image.
#[derive(Clone)]
pub(crate) struct Model {
    pub(crate) config: Config,
    pub(crate) brokers: BTreeMap<NodeId, BrokerRegistration>,
    pub(crate) controllers: BTreeMap<NodeId, ControllerRegistration>,
    pub(crate) topics: BTreeMap<Uuid, Topic>,
    pub(crate) settings: BTreeMap<ConfigKey, BTreeMap<String, String>>,
    pub(crate) features: BTreeMap<String, i16>,
    pub(crate) next_producer_id: i64,
    sessions: BTreeMap<NodeId, Session>,
    rebalance_at: Option<Instant>,
}

/// The key of a topic's settings.
fn of_topic(name: &str) -> ConfigKey {
    ConfigKey { kind: ConfigKey::TOPIC, name: name.to_owned() }
}

/// The key of one broker's settings, or of the cluster-wide ones.
fn of_broker(id: Option<NodeId>) -> ConfigKey {
    ConfigKey { kind: ConfigKey::BROKER, name: id.map(|id| id.0.to_string()).unwrap_or_default() }
}

impl Model {
    pub(crate) fn new(config: Config) -> Self {
        Self::of(config, &Image::default())
    }

    pub(crate) fn of(config: Config, image: &Image) -> Self {
        Self {
            config,
            brokers: image.brokers().clone(),
            controllers: image.controllers().clone(),
            topics: image.topics().clone(),
            settings: image.configs().clone(),
            features: image.features().clone(),
            next_producer_id: image.next_producer_id(),
            sessions: BTreeMap::new(),
            rebalance_at: None,
        }
    }

    /// Applies a request. Returns its kind, and what is expected for each of its items.
    pub(crate) fn decide(
        &mut self,
        request: &ControllerRequest,
        validates_only: bool,
        context: Context<'_>,
    ) -> Result<(Input, Vec<Expected>), Violation> {
        let image = context.image;
        let chosen = (!validates_only).then_some(image);
        Ok(match request {
            ControllerRequest::RegisterBroker(request) => {
                (Input::RegisterBroker, vec![self.register(request, context)])
            }
            ControllerRequest::Heartbeat(request) => {
                (Input::Heartbeat, vec![self.heartbeat(request, context)])
            }
            ControllerRequest::UnregisterBroker(id) => {
                (Input::UnregisterBroker, vec![self.unregister(*id, image)])
            }
            ControllerRequest::AlterPartitions(proposals) => (
                Input::AlterPartition,
                proposals
                    .iter()
                    .map(|(topic, index, proposal)| self.alter(*topic, *index, proposal, image))
                    .collect(),
            ),
            ControllerRequest::ElectLeaders { kind, partitions } => {
                (Input::ElectLeaders, self.elect_leaders(*kind, partitions.as_deref(), image))
            }
            ControllerRequest::CreateTopics { topics, .. } => {
                (Input::CreateTopics, self.create_topics(topics, chosen)?)
            }
            ControllerRequest::CreatePartitions { topics, .. } => {
                (Input::CreatePartitions, self.create_partitions(topics, chosen)?)
            }
            ControllerRequest::DeleteTopics(topics) => {
                (Input::DeleteTopics, topics.iter().map(|topic| self.delete_topic(topic)).collect())
            }
            ControllerRequest::AlterConfigs { changes, .. } => {
                (Input::AlterConfigs, self.alter_configs(changes, image))
            }
            ControllerRequest::UpdateFeatures { updates, .. } => {
                (Input::UpdateFeatures, vec![self.update_features(updates)])
            }
            ControllerRequest::AllocateProducerIds { broker, broker_epoch } => {
                (Input::AllocateProducerIds, vec![self.allocate_producer_ids(*broker, *broker_epoch, image)])
            }
        })
    }

    /// Follows the image where it has higher epochs, or lists the members of an ISR or ELR in a different order.
    pub(crate) fn adopt_choices(&mut self, image: &Image) {
        for (id, topic) in &mut self.topics {
            for (index, expected) in &mut topic.partitions {
                let Some(found) = image.registration(*id, *index) else { continue };
                let (state, actual) = (&mut expected.state, &found.state);
                if same_members(&state.isr, &actual.isr) && same_members(&state.elr, &actual.elr) {
                    (state.isr, state.elr) = (actual.isr.clone(), actual.elr.clone());
                }
                state.leader_epoch = state.leader_epoch.max(actual.leader_epoch);
                state.partition_epoch = state.partition_epoch.max(actual.partition_epoch);
            }
        }
    }

    pub(crate) fn version(&self) -> i16 {
        self.features.get(VERSION).copied().unwrap_or(0)
    }

    fn has_elr(&self) -> bool {
        self.features.contains_key(ELR)
    }

    pub(crate) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topics.iter().find(|(_, topic)| topic.name == name).map(|(id, _)| *id)
    }

    pub(crate) fn is_active(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| Registration::of(broker).is_active)
    }

    fn check_broker_epoch(&self, id: NodeId, epoch: i64) -> Result<(), Vec<i16>> {
        let known = self.brokers.get(&id).ok_or(vec![Error::BROKER_ID_NOT_REGISTERED])?;
        unless(&[(known.epoch != epoch, Error::STALE_BROKER_EPOCH)])
    }

    fn own_setting(&self, resource: &ConfigKey, key: &str) -> Option<&str> {
        self.settings.get(resource)?.get(key).map(String::as_str)
    }

    /// The topic's own value, or else the cluster-wide one.
    fn setting(&self, topic: Uuid, key: &str) -> Option<&str> {
        let own = self.own_setting(&of_topic(&self.topics[&topic].name), key);
        own.or_else(|| self.own_setting(&of_broker(None), key))
    }

    fn set(&mut self, resource: &ConfigKey, key: &str, value: Option<&str>) {
        let values = self.settings.entry(resource.clone()).or_default();
        match value {
            Some(value) => values.insert(key.to_owned(), value.to_owned()),
            None => values.remove(key),
        };
        self.settings.retain(|_, values| !values.is_empty());
    }

    fn alter_configs(
        &mut self,
        changes: &[(ConfigResource, Vec<ConfigChange>)],
        image: &Image,
    ) -> Vec<Expected> {
        let (mut results, mut elects) = (Vec::new(), false);
        for (at, (resource, changed)) in changes.iter().enumerate() {
            let is_repeated = changes[..at].iter().any(|(other, _)| other == resource);
            let result = unless(&[(is_repeated, Error::INVALID_REQUEST)])
                .and_then(|()| self.configure(resource, changed));
            elects |= result == Ok(true);
            results.push(result.map(|_| Content::None));
        }
        if elects {
            self.elect_leaderless(image);
        }
        results
    }

    /// Returns whether `unclean.leader.election.enable` has changed.
    fn configure(&mut self, resource: &ConfigResource, changes: &[ConfigChange]) -> Result<bool, Vec<i16>> {
        let (key, topic) = match resource {
            ConfigResource::Topic(name) => {
                (of_topic(name), Some(self.topic_id(name).ok_or(vec![Error::UNKNOWN_TOPIC_OR_PARTITION])?))
            }
            ConfigResource::Broker(id) => {
                unless(&[(
                    id.is_some_and(|id| !self.brokers.contains_key(&id)),
                    Error::BROKER_ID_NOT_REGISTERED,
                )])?;
                (of_broker(*id), None)
            }
        };
        let value = |change: &ConfigChange| match &change.operation {
            ConfigOperation::Set(value) => Some(value.clone()),
            ConfigOperation::Delete => None,
            ConfigOperation::Append(_) | ConfigOperation::Subtract(_) => Some(INVALID_VALUE.to_owned()),
        };
        // With eligible leader replicas, all brokers must agree on min.insync.replicas.
        let is_invalid = |change: &ConfigChange| {
            let is_shared = change.key == MIN_ISR && topic.is_none() && self.has_elr();
            value(change)
                .map_or(is_shared, |value| value == INVALID_VALUE || is_shared && !key.name.is_empty())
        };
        unless(&[
            (changes.iter().any(is_invalid), Error::INVALID_CONFIG),
            (
                (1..changes.len()).any(|at| changes[..at].iter().any(|other| other.key == changes[at].key)),
                Error::INVALID_REQUEST,
            ),
        ])?;
        let mut elects = false;
        for change in changes {
            if self.own_setting(&key, &change.key) != value(change).as_deref() {
                let before: Vec<_> = self.topics.keys().map(|id| (*id, self.min_isr(*id))).collect();
                self.set(&key, &change.key, value(change).as_deref());
                elects |= change.key == UNCLEAN_ELECTION;
                if change.key == MIN_ISR && self.has_elr() {
                    self.clear_elr(topic);
                    before.into_iter().for_each(|(topic, min_isr)| self.bump_epochs_if_above(topic, min_isr));
                }
            }
        }
        Ok(elects)
    }

    fn update_features(&mut self, updates: &[(String, i16)]) -> Expected {
        let wanted = |name: &str| {
            let update = updates.iter().find(|update| update.0 == name);
            update.map_or(self.features.get(name).copied().unwrap_or(0), |update| update.1)
        };
        let same_records =
            [30, 23, 17, 15, 14, 13, 11, 8].into_iter().find(|new| *new <= self.version()).unwrap_or(7);
        let is_possible = |(name, level): &(String, i16)| {
            let is_known = match name.as_str() {
                VERSION => (same_records..=MetadataVersion::HIGHEST.0).contains(level),
                name => name == ELR && (0..=1).contains(level),
            };
            is_known && self.brokers.values().all(|broker| supports(&broker.features, name, *level))
        };
        let is_sound = updates.iter().all(is_possible) && (wanted(ELR) <= 0 || wanted(VERSION) >= 23);
        unless(&[(!is_sound, Error::INVALID_UPDATE_VERSION)])?;
        updates.iter().for_each(|(name, level)| self.set_level(name, *level));
        Ok(Content::None)
    }

    fn set_level(&mut self, name: &str, level: i16) {
        if name == ELR && level > 0 && !self.has_elr() {
            let all = of_broker(None);
            let shared =
                self.own_setting(&all, MIN_ISR).map_or(self.config.min_isr.to_string(), str::to_owned);
            self.set(&all, MIN_ISR, Some(&shared));
            (0..5).for_each(|id| self.set(&of_broker(Some(NodeId(id))), MIN_ISR, None));
        }
        self.features.insert(name.to_owned(), level);
        self.features.retain(|_, level| *level != 0);
    }

    fn allocate_producer_ids(&mut self, broker: NodeId, epoch: i64, image: &Image) -> Expected {
        self.check_broker_epoch(broker, epoch)?;
        let first = self.next_producer_id;
        self.next_producer_id = image.next_producer_id().max(first + 1);
        Ok(Content::Numbers(first, self.next_producer_id - first))
    }
}

/// A node that does not list a feature supports only its level 0.
fn supports(features: &BTreeMap<String, (i16, i16)>, name: &str, level: i16) -> bool {
    let (lowest, highest) = features.get(name).copied().unwrap_or((0, 0));
    (lowest..=highest).contains(&level)
}
