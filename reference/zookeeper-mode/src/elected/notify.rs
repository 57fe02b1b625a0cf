//! The requests that notify brokers of written changes.
//!
//! | change | LeaderAndIsr to | UpdateMetadata to |
//! |---|---|---|
//! | a partition's leader or leader epoch; a new partition | its replicas | all |
//! | only its ISR | none, since the leader requested it and gets a response | all |
//! | a broker joined | that broker, with all its partitions | that broker, with all topics; the others, with the brokers |
//! | a broker left | | all, with the brokers |
//! | a topic was deleted | | all; StopReplica to its replicas |
//! | a new controller | all, each with all its partitions | all, with all topics |

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::controller::{Image, PartitionRegistration};
use highwater_core::{NodeId, Uuid};
use highwater_wire::Str;
use highwater_wire::messages::{
    LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest, leader_and_isr, stop_replica,
    update_metadata,
};

use super::Live;
use crate::broker::{FULL, LEADER_DURING_DELETE};
use crate::message::Order;
use crate::tree::ids;

/// A deleted topic: its name, its id, and each partition's index, replicas and leader epoch.
pub(crate) type Removed = (String, Uuid, Vec<(i32, Vec<NodeId>, i32)>);

/// Changes that were written but not yet sent to brokers.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Whether the controller is new, so that every broker needs the full state.
    pub(crate) everything: bool,
    /// Whether the set of brokers changed.
    pub(crate) brokers: bool,
    /// The brokers that joined.
    pub(crate) newcomers: BTreeSet<NodeId>,
    /// Changed partitions, and whether their replicas need a LeaderAndIsr request.
    pub(crate) partitions: BTreeMap<(Uuid, i32), bool>,
    /// Topics that were deleted.
    pub(crate) removed: Vec<Removed>,
}

/// Builds the requests to brokers.
pub(crate) struct RequestBuilder<'a> {
    pub(crate) image: &'a Image,
    pub(crate) live: &'a BTreeMap<NodeId, Live>,
    pub(crate) me: NodeId,
    pub(crate) epoch: i32,
    /// The listener that brokers use to reach each other.
    pub(crate) listener: &'a str,
}

impl Changes {
    pub(crate) fn any(&self) -> bool {
        self.everything
            || self.brokers
            || !self.newcomers.is_empty()
            || !self.partitions.is_empty()
            || !self.removed.is_empty()
    }
}

/// Groups partitions by topic. They must be sorted by topic.
fn by_topic<T>(partitions: impl Iterator<Item = ((Uuid, i32), T)>) -> Vec<(Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for ((topic, _), partition) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic => partitions.push(partition),
            _ => topics.push((topic, vec![partition])),
        }
    }
    topics
}

impl RequestBuilder<'_> {
    /// The requests for each broker, in order.
    pub(crate) fn orders(&self, changes: &Changes) -> Vec<(NodeId, Order)> {
        let mut orders = Vec::new();
        let everybody = |id: &NodeId| changes.everything || changes.newcomers.contains(id);
        let concerned = self.concerned(changes);
        let some = self.update_metadata(changes.partitions.keys().copied(), &changes.removed, 0);
        let all = self.live.keys().any(everybody).then(|| {
            let topics = self.image.topics().iter();
            let partitions =
                topics.flat_map(|(id, topic)| topic.partitions.keys().map(|index| (*id, *index)));
            self.update_metadata(partitions, &[], FULL)
        });
        for (&id, live) in self.live {
            let is_all = everybody(&id);
            let led: Vec<(Uuid, i32)> = match is_all {
                true => self.image.hosted_by(id).collect(),
                false => concerned.get(&id).cloned().unwrap_or_default(),
            };
            let update = if is_all { all.as_ref().unwrap_or(&some) } else { &some };
            let request = UpdateMetadataRequest { broker_epoch: live.epoch, ..update.clone() };
            let place = orders.len();
            orders.push((id, Order::UpdateMetadata(request)));
            if !led.is_empty() {
                let request = self.leader_and_isr(&led, changes, live.epoch);
                // A follower must know its leader's broker first. Otherwise LeaderAndIsr goes first, so that
                // leaders learn early.
                let place = if is_all || changes.brokers { orders.len() } else { place };
                orders.insert(place, (id, Order::LeaderAndIsr(request)));
            }
            if let Some(request) = self.stop_replica(id, &changes.removed, live.epoch) {
                orders.push((id, Order::StopReplica(request)));
            }
        }
        orders
    }

    /// The partitions in each broker's LeaderAndIsr request.
    fn concerned(&self, changes: &Changes) -> BTreeMap<NodeId, Vec<(Uuid, i32)>> {
        let mut concerned: BTreeMap<NodeId, Vec<(Uuid, i32)>> = BTreeMap::new();
        for (&(topic, index), _) in changes.partitions.iter().filter(|(_, is_led)| **is_led) {
            for replica in self.image.partition(topic, index).into_iter().flat_map(|state| &state.replicas) {
                concerned.entry(*replica).or_default().push((topic, index));
            }
        }
        concerned
    }

    fn name(&self, topic: Uuid) -> Str {
        self.image.topic(topic).map_or_else(Str::default, |topic| topic.name.as_str().into())
    }

    /// A broker's inter-broker address.
    pub(crate) fn address(&self, id: NodeId) -> Option<(String, u16)> {
        let endpoints = &self.live.get(&id)?.broker.endpoints;
        let named = endpoints.iter().find(|endpoint| endpoint.name == self.listener);
        let endpoint = named.or_else(|| endpoints.iter().find(|endpoint| endpoint.security_protocol == 0))?;
        Some((endpoint.host.clone(), endpoint.port))
    }

    fn leader_and_isr(
        &self,
        partitions: &[(Uuid, i32)],
        changes: &Changes,
        broker_epoch: i64,
    ) -> LeaderAndIsrRequest {
        use leader_and_isr::request::{LiveLeader, PartitionState, TopicState};
        let mut leaders = BTreeSet::new();
        let mut state = |(topic, index): (Uuid, i32), partition: &PartitionRegistration| {
            let state = &partition.state;
            leaders.extend(state.leader);
            PartitionState {
                topic_name: Str::default(),
                partition_index: index,
                controller_epoch: self.epoch,
                leader: state.leader.map_or(-1, |leader| leader.0),
                leader_epoch: state.leader_epoch,
                isr: ids(&state.isr),
                partition_epoch: state.partition_epoch,
                replicas: ids(&state.replicas),
                adding_replicas: ids(&partition.adding),
                removing_replicas: ids(&partition.removing),
                is_new: state.partition_epoch == 0 && changes.partitions.contains_key(&(topic, index)),
                leader_recovery_state: state.recovery as i8,
            }
        };
        let known = partitions.iter().filter_map(|&(topic, index)| {
            Some(((topic, index), state((topic, index), self.image.registration(topic, index)?)))
        });
        let topics = by_topic(known).into_iter().map(|(topic_id, partition_states)| TopicState {
            topic_name: self.name(topic_id),
            topic_id,
            partition_states,
        });
        let topic_states = topics.collect();
        let leader = |id: NodeId| {
            let (host, port) = self.address(id)?;
            Some(LiveLeader { broker_id: id.0, host_name: host.into(), port: port.into() })
        };
        LeaderAndIsrRequest {
            controller_id: self.me.0,
            is_kraft_controller: false,
            controller_epoch: self.epoch,
            broker_epoch,
            // Full or incremental. This only matters during a migration.
            kind: 0,
            ungrouped_partition_states: Vec::new(),
            topic_states,
            live_leaders: leaders.into_iter().filter_map(leader).collect(),
        }
    }

    fn update_metadata(
        &self,
        partitions: impl Iterator<Item = (Uuid, i32)>,
        removed: &[Removed],
        kind: i8,
    ) -> UpdateMetadataRequest {
        use update_metadata::request::{Broker, Endpoint, PartitionState, TopicState};
        let state = |index: i32, partition: &PartitionRegistration| {
            let state = &partition.state;
            let offline = state.replicas.iter().filter(|id| !self.live.contains_key(id));
            PartitionState {
                topic_name: Str::default(),
                partition_index: index,
                controller_epoch: self.epoch,
                leader: state.leader.map_or(-1, |leader| leader.0),
                leader_epoch: state.leader_epoch,
                isr: ids(&state.isr),
                zk_version: state.partition_epoch,
                replicas: ids(&state.replicas),
                offline_replicas: offline.map(|id| id.0).collect(),
            }
        };
        let known = partitions.filter_map(|(topic, index)| {
            Some(((topic, index), state(index, self.image.registration(topic, index)?)))
        });
        let topics = by_topic(known).into_iter().map(|(topic_id, partition_states)| TopicState {
            topic_name: self.name(topic_id),
            topic_id,
            partition_states,
        });
        let gone = removed.iter().map(|(name, topic_id, partitions)| {
            let state = |(index, replicas, leader_epoch): &(i32, Vec<NodeId>, i32)| PartitionState {
                partition_index: *index,
                controller_epoch: self.epoch,
                leader: LEADER_DURING_DELETE,
                leader_epoch: *leader_epoch,
                replicas: ids(replicas),
                ..PartitionState::default()
            };
            TopicState {
                topic_name: name.as_str().into(),
                topic_id: *topic_id,
                partition_states: partitions.iter().map(state).collect(),
            }
        });
        let endpoint = |endpoint: &highwater_core::controller::Endpoint| Endpoint {
            port: endpoint.port.into(),
            host: endpoint.host.as_str().into(),
            listener: endpoint.name.as_str().into(),
            security_protocol: endpoint.security_protocol,
        };
        let broker = |(id, live): (&NodeId, &Live)| Broker {
            id: id.0,
            endpoints: live.broker.endpoints.iter().map(endpoint).collect(),
            rack: live.broker.rack.as_deref().map(Into::into),
            ..Broker::default()
        };
        UpdateMetadataRequest {
            controller_id: self.me.0,
            is_kraft_controller: false,
            controller_epoch: self.epoch,
            broker_epoch: -1,
            ungrouped_partition_states: Vec::new(),
            // Deleted topics come first, so that a new topic can reuse a name.
            topic_states: gone.chain(topics).collect(),
            live_brokers: self.live.iter().map(broker).collect(),
            kind,
        }
    }

    fn stop_replica(&self, id: NodeId, removed: &[Removed], broker_epoch: i64) -> Option<StopReplicaRequest> {
        use stop_replica::request::{PartitionState, TopicState};
        let topics = removed.iter().filter_map(|(name, _, partitions)| {
            let held = partitions.iter().filter(|(_, replicas, _)| replicas.contains(&id));
            // A leader epoch of -2 means that the topic is deleted (KIP-570).
            let state = |(index, ..): &(i32, Vec<NodeId>, i32)| PartitionState {
                partition_index: *index,
                leader_epoch: -2,
                delete_partition: true,
            };
            let partition_states: Vec<PartitionState> = held.map(state).collect();
            let topic_name = name.as_str().into();
            (!partition_states.is_empty()).then_some(TopicState { topic_name, partition_states })
        });
        let topic_states: Vec<TopicState> = topics.collect();
        (!topic_states.is_empty()).then(|| StopReplicaRequest {
            controller_id: self.me.0,
            is_kraft_controller: false,
            controller_epoch: self.epoch,
            broker_epoch,
            topic_states,
            ..StopReplicaRequest::default()
        })
    }
}
