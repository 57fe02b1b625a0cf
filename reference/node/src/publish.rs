//! Applies committed metadata changes to a broker's replicas.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::controller::{ConfigKey, Image, METADATA_TOPIC};
use highwater_core::partition::{self, Partition, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_log::disk::Disk;
use highwater_log::{DataDirectory, directory_name};

use crate::broker::{Broker, Dirty};
use crate::config::NodeConfig;
use crate::message::TopicPartition;
use crate::ports::{Fatal, Ports};
use crate::replica::Replica;
use crate::settings::{self, TopicSettings};
use crate::store;
use crate::strays::{self, Assignment};
use crate::timers::Timer;
use crate::unidentified;

/// The maximum number of new partitions whose files are created in one step. Ten thousand at once would stall
/// the node for seconds on a slow disk, long enough for it to give up on its leader or for its followers to
/// elect another.
const MADE_MAX: usize = 100;

/// The parts of the node that publishing needs.
pub(crate) struct Publisher<'a, D: Disk> {
    pub(crate) config: &'a NodeConfig,
    /// Whether the image has every topic.
    pub(crate) is_complete: bool,
    pub(crate) rules: partition::Rules,
    pub(crate) directory: &'a mut DataDirectory<D>,
    pub(crate) image: &'a Image,
    /// A lazily filled cache of topic settings.
    pub(crate) settings: BTreeMap<Uuid, Arc<TopicSettings>>,
}

impl<D: Disk> Publisher<'_, D> {
    fn settings_of(&mut self, topic: Uuid, name: &str) -> Arc<TopicSettings> {
        let (config, image) = (self.config, self.image);
        let settings = || Arc::new(TopicSettings::of(config, image, name));
        self.settings.entry(topic).or_insert_with(settings).clone()
    }
}

impl<D: Disk> Broker<D> {
    /// Acts on metadata changes. Returns whether there was anything to do.
    pub(crate) fn publish(&mut self, ports: &mut Ports, with: &mut Publisher<'_, D>) -> Result<bool, Fatal> {
        if !self.dirty.any() {
            return Ok(false);
        }
        let registered = with.image.broker(with.config.node_id).map(|registration| registration.epoch);
        let caught_up = registered.is_some() && registered == self.lifecycle.broker_epoch();
        if caught_up && self.published != registered {
            self.published = registered;
            self.dirty.all = true;
        }
        self.lifecycle.set_caught_up(ports, caught_up && self.behind.is_empty());
        let Some(broker_epoch) = self.published else {
            // Roles from before this start say nothing about the broker's current ones.
            self.dirty = Dirty { all: true, ..Dirty::default() };
            return Ok(false);
        };
        let dirty = std::mem::take(&mut self.dirty);
        if dirty.all {
            for replica in self.replicas.values_mut() {
                replica.core.set_broker_epoch(broker_epoch);
            }
        }
        let concerned = self.concerned(&dirty, with);
        self.drop_replicas(ports, &concerned, &dirty, with)?;
        if dirty.all || dirty.brokers {
            self.tell_brokers(ports, with)?;
        }
        if dirty.all || !dirty.configs.is_empty() {
            self.raise_min_isrs(ports, &concerned, with);
        }
        let mut room = MADE_MAX;
        for id in &concerned {
            if !self.replicas.contains_key(id) && hosted(with, *id) {
                if room == 0 {
                    self.to_make.insert(*id);
                    continue;
                }
                room -= 1;
            }
            self.assign(ports, *id, with, broker_epoch)?;
        }
        if !self.to_make.is_empty() {
            ports.timers.arm(Timer::Make, &mut self.to_make_armed, Some(ports.now));
        }
        self.tell_configs(ports, &dirty, with)?;
        self.raise_epochs(ports, &concerned, with, caught_up);
        Ok(true)
    }

    /// A higher `min.insync.replicas` applies before the partition's new state, and a lower one after it. Otherwise a leader
    /// could commit with an ISR that was never large enough (`isr/elr/4`).
    fn raise_min_isrs(
        &mut self,
        ports: &Ports,
        concerned: &BTreeSet<TopicPartition>,
        with: &mut Publisher<'_, D>,
    ) {
        let image = with.image;
        for id in concerned.iter().filter(|id| image.topic(id.topic).is_some()) {
            let Some(replica) = self.replicas.get_mut(id) else { continue };
            let min_isr = with.settings_of(id.topic, &replica.topic).min_isr;
            if min_isr > replica.core.config().min_isr {
                replica.core.set_min_isr(ports.now, min_isr);
            }
        }
    }

    /// Metadata that was restored from an older copy may have lower leader epochs than the logs, which then take no records.
    /// No request sets an epoch, but every election raises it. So the broker asks to be fenced whenever it leads such a log.
    fn raise_epochs(
        &mut self,
        ports: &mut Ports,
        concerned: &BTreeSet<TopicPartition>,
        with: &Publisher<'_, D>,
        caught_up: bool,
    ) {
        let was_behind = !self.behind.is_empty();
        for id in concerned {
            let is_behind = |replica: &&Replica<D>| {
                replica.core.state().leader == Some(with.config.node_id)
                    && replica.core.leader_epoch() < replica.log.view().last_epoch()
            };
            let Some(replica) = self.replicas.get(id).filter(is_behind) else {
                self.behind.remove(id);
                continue;
            };
            let (name, epoch, last) =
                (replica.log.directory(), replica.core.leader_epoch(), replica.log.view().last_epoch());
            ports.report(format!(
                "{name} has records of leader epoch {last}, but the metadata is at {epoch}, so it is an older copy. The \
                 partition takes no records until elections have raised its epoch"
            ));
            self.behind.extend((!with.config.zookeeper).then_some(*id));
        }
        if was_behind == self.behind.is_empty() {
            self.lifecycle.set_caught_up(ports, caught_up && self.behind.is_empty());
            self.lifecycle.expedite(ports);
        }
    }

    /// Schedules the next group of new partitions for creation.
    pub(crate) fn make_more(&mut self) {
        self.to_make_armed = None;
        let next = std::iter::from_fn(|| self.to_make.pop_first()).take(MADE_MAX);
        self.dirty.partitions.extend(next);
    }

    /// Returns the partitions whose state, or assignment to this broker, may have changed.
    fn concerned(&self, dirty: &Dirty, with: &Publisher<'_, D>) -> BTreeSet<TopicPartition> {
        let mut concerned = dirty.partitions.clone();
        for &topic in &dirty.removed {
            let of_topic =
                TopicPartition { topic, partition: i32::MIN }..=TopicPartition { topic, partition: i32::MAX };
            concerned.extend(self.replicas.range(of_topic).map(|(id, _)| *id));
        }
        if dirty.all {
            concerned.extend(self.replicas.keys());
            let hosted = with.image.hosted_by(with.config.node_id);
            concerned.extend(hosted.map(|(topic, partition)| TopicPartition { topic, partition }));
        }
        if !with.is_complete {
            let replaced =
                self.replicas.iter().filter(|(id, replica)| is_replaced(with.image, **id, replica));
            concerned.extend(replaced.map(|(id, _)| *id));
        }
        concerned
    }

    /// Deletes or [sets aside](strays) the replicas that are not assigned here, before a new one can need the same name.
    fn drop_replicas(
        &mut self,
        ports: &mut Ports,
        concerned: &BTreeSet<TopicPartition>,
        dirty: &Dirty,
        with: &mut Publisher<'_, D>,
    ) -> Result<(), Fatal> {
        let (mut dropped, mut unknown) = (Vec::new(), Vec::new());
        for id in concerned {
            let Some(replica) = self.replicas.get(id) else { continue };
            let topic = with.image.topic(id.topic);
            // An operator may have renamed its directory.
            let is_misnamed = topic.is_some_and(|topic| topic.name != replica.topic);
            if hosted(with, *id) && !is_misnamed {
                continue;
            }
            let is_deleted = dirty.removed.contains(&id.topic);
            if topic.is_none() && !is_deleted && !with.is_complete && !is_replaced(with.image, *id, replica) {
                continue;
            }
            let was_assigned = !replica.core.state().replicas.is_empty()
                || replica.assignment == Assignment::MovedAway && !is_misnamed;
            let is_dispensable = is_deleted || was_assigned && topic.is_some();
            if let Some(replica) = self.replicas.get_mut(id) {
                // Notify the requests that are waiting on it.
                replica.core.assign(ports.now, &gone(replica.core.state()));
                self.drain(ports, *id, &Bytes::new())?;
            }
            let Some(mut replica) = self.replicas.remove(id) else { continue };
            replica.detach(*id, &mut self.fetchers, ports);
            if is_dispensable {
                dropped.push(replica.log);
            } else {
                unknown.push((replica.log.directory().to_owned(), id.topic));
            }
        }
        for found in std::mem::take(&mut self.unidentified) {
            let topic = with.image.topic_id(&found.topic);
            let is_meant = |topic| {
                found.topic_id.is_none_or(|id| id == topic)
                    && hosted(with, TopicPartition { topic, partition: found.partition })
            };
            let is_replaced = topic.zip(found.topic_id).is_some_and(|(now, id)| now != id);
            if topic.is_some_and(is_meant) || !with.is_complete && !is_replaced {
                self.unidentified.push(found);
            } else if let Some(id) = found.topic_id {
                unknown.push((found.name(), id));
            } else {
                unidentified::set_aside(with.directory, &found.name(), ports)?;
            }
        }
        strays::set_aside(with.directory, &unknown, ports)?;
        store::delete_replicas(with.directory, dropped)
    }

    fn tell_brokers(&mut self, ports: &mut Ports, with: &Publisher<'_, D>) -> Result<(), Fatal> {
        self.end_sessions_of_the_gone(ports, with.image);
        let brokers = brokers(with.image);
        let ids: Vec<_> = self.replicas.keys().copied().collect();
        for id in ids {
            if let Some(replica) = self.replicas.get_mut(&id) {
                replica.core.set_brokers(&brokers);
            }
            self.drain(ports, id, &Bytes::new())?;
        }
        Ok(())
    }

    fn assign(
        &mut self,
        ports: &mut Ports,
        id: TopicPartition,
        with: &mut Publisher<'_, D>,
        broker_epoch: i64,
    ) -> Result<(), Fatal> {
        let Some(state) = with.image.partition(id.topic, id.partition) else { return Ok(()) };
        if !hosted(with, id) {
            return Ok(());
        }
        let Some(topic) = with.image.topic(id.topic) else { return Ok(()) };
        if let Entry::Vacant(place) = self.replicas.entry(id) {
            let settings = with.settings_of(id.topic, &topic.name);
            let waiting = self
                .unidentified
                .iter()
                .position(|found| found.partition == id.partition && found.topic == topic.name);
            let name = directory_name(&topic.name, id.partition);
            let exists = waiting.map(|at| self.unidentified.swap_remove(at)).is_some()
                || !is_added_anew(with, id) && strays::take_back(with.directory, &name, id.topic, ports)?;
            let adopted = exists.then_some(name);
            let log = match &adopted {
                Some(name) => {
                    store::adopt_replica(with.directory, settings.log.clone(), name, id.topic, ports)?
                }
                None => store::create_replica(with.directory, settings.log.clone(), &topic.name, id)?,
            };
            let high_watermark = adopted.as_ref().map_or(0, |name| with.directory.high_watermark(name));
            let config = partition_config(with.config, settings.min_isr, broker_epoch);
            let mut core = Partition::open(config, with.rules, log.view().clone(), high_watermark, ports.now);
            core.set_brokers(&brokers(with.image));
            let replica = place.insert(Replica::new(topic.name.clone(), log, core, settings));
            replica.producer_rules = self.producer_rules;
            if adopted.is_some() {
                replica.open_producers(false, ports)?;
            }
        }
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.core.assign(ports.now, state);
        }
        self.drain(ports, id, &Bytes::new())?;
        // Newer metadata may resolve the error in the last fetch response.
        if let Some(replica) = self.replicas.get_mut(&id)
            && replica.paused.take().is_some()
            && let Some(turn) = replica.turn
        {
            self.fetchers.expedite(turn.leader, id, ports);
        }
        Ok(())
    }

    fn tell_configs(
        &mut self,
        ports: &mut Ports,
        dirty: &Dirty,
        with: &mut Publisher<'_, D>,
    ) -> Result<(), Fatal> {
        if dirty.configs.is_empty() && !dirty.all {
            return Ok(());
        }
        for resource in with.image.configs().keys().filter(|key| dirty.all || dirty.configs.contains(key)) {
            settings::warnings(with.image, resource).into_iter().for_each(|warning| ports.report(warning));
        }
        let of_brokers = dirty.all || dirty.configs.iter().any(|key| key.kind == ConfigKey::BROKER);
        if of_brokers {
            self.throttles.configure(with.config, with.image);
        }
        let mut changed = Vec::new();
        for (id, replica) in &mut self.replicas {
            if !of_brokers && !dirty.configs.contains(&ConfigKey::topic(&replica.topic)) {
                continue;
            }
            let Some(topic) = with.image.topic(id.topic) else { continue };
            let settings = with.settings_of(id.topic, &topic.name);
            if replica.configure(ports.now, &settings) {
                changed.push(*id);
            }
        }
        for id in changed {
            self.drain(ports, id, &Bytes::new())?;
        }
        Ok(())
    }
}

/// The configuration of a partition core.
pub(crate) fn partition_config(config: &NodeConfig, min_isr: usize, broker_epoch: i64) -> partition::Config {
    partition::Config {
        me: config.node_id,
        broker_epoch,
        min_isr,
        replica_lag_max: config.replica_lag_time_max,
        alter_retry: config.alter_partition_retry,
        wait_for_joining: true,
    }
}

/// Returns the state for a partition that this node no longer hosts.
fn gone(state: &PartitionState) -> PartitionState {
    PartitionState { replicas: Vec::new(), leader: None, partition_epoch: i32::MAX, ..state.clone() }
}

/// Whether this node is a replica of the partition.
fn hosted<D: Disk>(with: &Publisher<'_, D>, id: TopicPartition) -> bool {
    let state = with.image.partition(id.topic, id.partition);
    // Controllers refuse the name, but older metadata or ZooKeeper may have it.
    let is_reserved = id.partition == 0 && with.image.topic_id(METADATA_TOPIC) == Some(id.topic);
    !is_reserved && state.is_some_and(|state| state.replicas.contains(&with.config.node_id))
}

/// Whether a reassignment is adding this broker, and nothing counts on what it had before. A stray log from an earlier
/// assignment may have missed tombstones and markers, so the replica starts empty.
fn is_added_anew<D: Disk>(with: &Publisher<'_, D>, id: TopicPartition) -> bool {
    let me = &with.config.node_id;
    with.image.registration(id.topic, id.partition).is_some_and(|partition| {
        let PartitionState { leader, isr, elr, .. } = &partition.state;
        partition.adding.contains(me) && leader.is_some() && !isr.contains(me) && !elr.contains(me)
    })
}

/// Whether the name of a replica's topic belongs to another topic now.
fn is_replaced<D: Disk>(image: &Image, id: TopicPartition, replica: &Replica<D>) -> bool {
    image.topic_id(&replica.topic).is_some_and(|topic| topic != id.topic)
}

/// Lists the brokers for the cores, as (id, broker epoch, whether it may join an ISR).
fn brokers(image: &Image) -> Vec<(NodeId, i64, bool)> {
    let broker = |(id, broker): (&NodeId, &highwater_core::controller::BrokerRegistration)| {
        (*id, broker.epoch, broker.is_active())
    };
    image.brokers().iter().map(broker).collect()
}
