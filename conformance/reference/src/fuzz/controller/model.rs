//! The metadata that the clauses require, with its configuration and feature levels.

use std::collections::BTreeMap;

use highwater_core::controller::{
    BrokerRegistration, Config, ConfigChange, ConfigKey, ConfigOperation, ConfigResource,
    ControllerError as Error, ControllerRegistration, Image, MIN_ISR, MetadataVersion, Topic,
    UNCLEAN_ELECTION,
};
use highwater_core::{NodeId, Uuid};

use super::{CheckResult, Fact, Verdict, unless};
use crate::oracle::same_members;

pub(super) const ELR: &str = "eligible.leader.replicas.version";
pub(super) const VERSION: &str = MetadataVersion::FEATURE;
/// No setting accepts this value.
pub(super) const NONSENSE: &str = "nonsense";

/// Where the controller has a choice, such as among several eligible leaders, the model follows the
/// controller's image.
#[derive(Clone)]
pub(super) struct Model {
    pub(super) config: Config,
    pub(super) brokers: BTreeMap<NodeId, BrokerRegistration>,
    pub(super) controllers: BTreeMap<NodeId, ControllerRegistration>,
    pub(super) topics: BTreeMap<Uuid, Topic>,
    pub(super) settings: BTreeMap<ConfigKey, BTreeMap<String, String>>,
    pub(super) features: BTreeMap<String, i16>,
    pub(super) next_producer_id: i64,
}

/// The key of a topic's settings.
pub(super) fn of_topic(name: &str) -> ConfigKey {
    ConfigKey { kind: ConfigKey::TOPIC, name: name.to_owned() }
}

/// The key of one broker's settings, or of the cluster-wide ones.
fn of_broker(id: Option<NodeId>) -> ConfigKey {
    ConfigKey { kind: ConfigKey::BROKER, name: id.map(|id| id.0.to_string()).unwrap_or_default() }
}

impl Model {
    pub(super) fn new(config: Config) -> Self {
        Self::of(config, &Image::default())
    }

    pub(super) fn of(config: Config, image: &Image) -> Self {
        Self {
            config,
            brokers: image.brokers().clone(),
            controllers: image.controllers().clone(),
            topics: image.topics().clone(),
            settings: image.configs().clone(),
            features: image.features().clone(),
            next_producer_id: image.next_producer_id(),
        }
    }

    /// Compares the model with the image, which may have higher epochs and list replicas in a different
    /// order.
    pub(super) fn compare(&mut self, image: &Image, clause: &'static str) -> CheckResult {
        let (brokers, settings) = (image.brokers(), image.configs());
        rule!(self.brokers == *brokers, clause, "{brokers:?} instead of {:?}", self.brokers);
        rule!(self.settings == *settings, clause, "{settings:?} instead of {:?}", self.settings);
        let is_same = (&self.features, &self.controllers, self.next_producer_id)
            == (image.features(), image.controllers(), image.next_producer_id());
        rule!(is_same, clause, "unexpected features, controllers or producer ids");
        if self.topics == *image.topics() {
            return Ok(());
        }
        for (id, topic) in &mut self.topics {
            for (index, expected) in &mut topic.partitions {
                let Some(found) = image.registration(*id, *index) else { continue };
                let (state, actual) = (&mut expected.state, &found.state);
                if same_members(&state.isr, &actual.isr) && same_members(&state.elr, &actual.elr) {
                    (state.isr, state.elr) = (actual.isr.clone(), actual.elr.clone());
                }
                state.leader_epoch = state.leader_epoch.max(actual.leader_epoch);
                state.partition_epoch = state.partition_epoch.max(actual.partition_epoch);
                rule!(expected == found, clause, "{found:?} instead of {expected:?}");
            }
        }
        rule!(self.topics == *image.topics(), clause, "unexpected topics or partitions");
        Ok(())
    }

    /// Checks that an image's indexes of names, hosts and leaders agree with its topics.
    pub(super) fn compare_indexes(&self, image: &Image) -> CheckResult {
        let names: BTreeMap<_, _> = self.topics.iter().map(|(id, topic)| (topic.name.clone(), *id)).collect();
        let is_led =
            |&(topic, index): &(Uuid, i32)| self.state(topic, index).is_some_and(|it| it.leader.is_some());
        let is_right = names == *image.topic_names()
            && image.leaderless().eq(self.partitions().into_iter().filter(|it| !is_led(it)))
            && (0..5).map(NodeId).all(|id| image.hosted_by(id).eq(self.hosted_by(id)));
        rule!(is_right, "controller/log/2", "a stale index of topics or partitions");
        Ok(())
    }

    pub(super) fn version(&self) -> i16 {
        self.features.get(VERSION).copied().unwrap_or(0)
    }

    pub(super) fn has_elr(&self) -> bool {
        self.features.contains_key(ELR)
    }

    pub(super) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topics.iter().find(|(_, topic)| topic.name == name).map(|(id, _)| *id)
    }

    pub(super) fn is_active(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
    }

    pub(super) fn check_broker_epoch(&self, id: NodeId, epoch: i64) -> Result<(), Vec<i16>> {
        let known = self.brokers.get(&id).ok_or(vec![Error::BROKER_ID_NOT_REGISTERED])?;
        unless(&[(known.epoch != epoch, Error::STALE_BROKER_EPOCH)])
    }

    fn own_setting(&self, resource: &ConfigKey, key: &str) -> Option<&str> {
        self.settings.get(resource)?.get(key).map(String::as_str)
    }

    /// The topic's own value, or else the cluster-wide one.
    pub(super) fn setting(&self, topic: Uuid, key: &str) -> Option<&str> {
        let own = self.own_setting(&of_topic(&self.topics[&topic].name), key);
        own.or_else(|| self.own_setting(&of_broker(None), key))
    }

    pub(super) fn set(&mut self, resource: &ConfigKey, key: &str, value: Option<&str>) {
        let values = self.settings.entry(resource.clone()).or_default();
        match value {
            Some(value) => values.insert(key.to_owned(), value.to_owned()),
            None => values.remove(key),
        };
        self.settings.retain(|_, values| !values.is_empty());
    }

    pub(super) fn alter_configs(
        &mut self,
        changes: &[(ConfigResource, Vec<ConfigChange>)],
        image: &Image,
    ) -> Vec<Verdict> {
        let (mut verdicts, mut elects) = (Vec::new(), false);
        for (at, (resource, changed)) in changes.iter().enumerate() {
            let is_repeated = changes[..at].iter().any(|(other, _)| other == resource);
            let verdict = unless(&[(is_repeated, Error::INVALID_REQUEST)])
                .and_then(|()| self.configure(resource, changed));
            elects |= verdict == Ok(true);
            verdicts.push(verdict.map(|_| Fact::None));
        }
        if elects {
            self.elect_leaderless(image);
        }
        verdicts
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
            ConfigOperation::Append(_) | ConfigOperation::Subtract(_) => Some(NONSENSE.to_owned()),
        };
        // With eligible leader replicas, all brokers must agree on min.insync.replicas.
        let is_invalid = |change: &ConfigChange| {
            let is_shared = change.key == MIN_ISR && topic.is_none() && self.has_elr();
            value(change).map_or(is_shared, |value| value == NONSENSE || is_shared && !key.name.is_empty())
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
                self.set(&key, &change.key, value(change).as_deref());
                elects |= change.key == UNCLEAN_ELECTION;
                if change.key == MIN_ISR && self.has_elr() {
                    self.clear_elr(topic);
                }
            }
        }
        Ok(elects)
    }

    pub(super) fn update_features(&mut self, updates: &[(String, i16)]) -> Verdict {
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
        Ok(Fact::None)
    }

    pub(super) fn set_level(&mut self, name: &str, level: i16) {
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

    pub(super) fn allocate_producer_ids(&mut self, broker: NodeId, epoch: i64, image: &Image) -> Verdict {
        self.check_broker_epoch(broker, epoch)?;
        let first = self.next_producer_id;
        self.next_producer_id = image.next_producer_id().max(first + 1);
        Ok(Fact::Numbers(first, self.next_producer_id - first))
    }
}

/// A node that does not list a feature supports only its level 0.
pub(super) fn supports(features: &BTreeMap<String, (i16, i16)>, name: &str, level: i16) -> bool {
    let (lowest, highest) = features.get(name).copied().unwrap_or((0, 0));
    (lowest..=highest).contains(&level)
}
