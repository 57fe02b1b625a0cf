//! Generates random broker and client requests for a controller.

use std::collections::BTreeMap;

use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest as Request, ElectionKind, Endpoint,
    Heartbeat, METADATA_TOPIC, MIN_ISR, MorePartitions, NewTopic, OFFSETS_TOPIC, RegisterBroker,
    TopicReference, UNCLEAN_ELECTION,
};
use highwater_core::partition::{AlterPartition, LeaderRecovery};
use highwater_core::{NodeId, Uuid};

use super::{CLUSTER, CheckResult, Run};
use crate::checks::controller::model::{ELR, INVALID_VALUE, PER_REQUEST, VERSION};
use crate::oracle::new_topic;

/// Above this many partitions, topics are deleted, because the cost of a step grows with their number.
const PARTITIONS_MAX: usize = 5;

impl Run<'_> {
    pub(super) fn act(&mut self) -> CheckResult {
        let (validate_only, partitions) = (self.random.one_in(6), self.model.partitions());
        let active = self.model.brokers.keys().filter(|id| self.model.is_active(**id)).count();
        let request = match self.random.below(60) {
            0 if active > 1 && self.random.one_in(8) => return self.spreads_leaders(),
            0 => return self.fail_over(),
            1..4 => {
                let millis = self.random.pick(&[100, 100, 250, 500, 1000]);
                return self.wait(millis);
            }
            4 if self.random.one_in(2) => {
                let id = self.broker();
                let request = self.registration(id);
                return self.admit(&request);
            }
            4 => Request::UnregisterBroker(self.broker()),
            5 => {
                let broker = self.broker();
                Request::AllocateProducerIds { broker, broker_epoch: self.broker_epoch(broker, 4) }
            }
            6..8 => Request::UpdateFeatures { updates: self.updates(), validate_only },
            8..12 => Request::AlterConfigs { changes: self.some(Self::changes), validate_only },
            12..22 => self.heartbeat_or_registration(),
            22..40 if active < 3 && !self.random.one_in(4) => self.heartbeat_or_registration(),
            22..30 if partitions.len() > PARTITIONS_MAX || self.model.topics.len() > 3 => {
                Request::DeleteTopics(self.some(Self::reference))
            }
            22..28 => Request::CreateTopics { topics: self.some(Self::topic), validate_only },
            28..30 => Request::CreatePartitions { topics: self.some(Self::more), validate_only },
            30..35 => {
                let kind = self.random.pick(&[ElectionKind::Preferred, ElectionKind::Unclean]);
                let named = self.some(|run| (run.known_name(), run.random.pick(&[0, 0, 1])));
                Request::ElectLeaders { kind, partitions: self.random.one_in(2).then_some(named) }
            }
            35..50 if !partitions.is_empty() => {
                let (topic, index) = self.random.pick(&partitions);
                Request::AlterPartitions(vec![self.proposal(topic, index)])
            }
            _ => self.heartbeat_or_registration(),
        };
        self.ask(&request)?;
        match self.random.below(4) {
            0 if self.random.one_in(12) => self.fail_over(),
            0 => Ok(()),
            1 => {
                let offset = self.batches[self.batches.len().saturating_sub(1 + self.random.below(4))].0;
                self.commit(offset)
            }
            _ => self.commit(self.end),
        }
    }

    /// One item, or sometimes more.
    fn some<T>(&mut self, item: fn(&mut Self) -> T) -> Vec<T> {
        (0..self.random.pick(&[1, 1, 1, 1, 2, 3])).map(|_| item(self)).collect()
    }

    pub(super) fn broker(&mut self) -> NodeId {
        NodeId(self.random.below(4) as i32)
    }

    /// The broker's registered epoch, off by one with a chance of one in `times`.
    pub(super) fn broker_epoch(&mut self, id: NodeId, times: usize) -> i64 {
        self.model.brokers.get(&id).map_or(0, |broker| broker.epoch) + i64::from(self.random.slip(times))
    }

    /// A heartbeat or a registration, usually the one that a broker in that state would send.
    fn heartbeat_or_registration(&mut self) -> Request {
        let id = self.broker();
        let known = self.model.brokers.get(&id);
        let is_over = known.is_none_or(|broker| broker.fenced && broker.in_controlled_shutdown);
        let registers = if is_over {
            !self.random.one_in(8)
        } else {
            self.random.one_in(if self.model.has_session(id) { 10 } else { 2 })
        };
        if registers {
            return Request::RegisterBroker(self.faulty_registration(id));
        }
        let broker_epoch = self.broker_epoch(id, 16);
        let behind = self.random.pick(&[broker_epoch, broker_epoch + 1, self.end - 1]);
        Request::Heartbeat(Heartbeat {
            id,
            broker_epoch,
            metadata_offset: if self.random.one_in(5) { behind } else { self.end },
            want_fence: self.random.one_in(8),
            want_shut_down: self.random.one_in(7),
        })
    }

    fn registration(&mut self, id: NodeId) -> RegisterBroker {
        let own = |disk: u128| Uuid(100 + 10 * id.0 as u128 + disk);
        let port = self.random.steps as u16;
        let listener = Endpoint { name: String::new(), host: String::new(), port, security_protocol: 0 };
        RegisterBroker {
            id,
            cluster: CLUSTER.to_owned(),
            incarnation: Uuid(1000 + self.random.steps as u128),
            previous_broker_epoch: self.broker_epoch(id, 2),
            listeners: vec![listener],
            features: BTreeMap::from([(VERSION.to_owned(), (7, 31)), (ELR.to_owned(), (0, 2))]),
            rack: (id.0 % self.racks > 0).then(|| (id.0 % self.racks).to_string()),
            directories: match self.random.below(8) {
                0 => vec![own(1)],
                1 => vec![own(1), own(0)],
                _ => vec![own(0)],
            },
        }
    }

    fn faulty_registration(&mut self, id: NodeId) -> RegisterBroker {
        let mut request = self.registration(id);
        if let Some(known) = self.model.brokers.get(&id).filter(|_| self.random.one_in(4)) {
            (request.incarnation, request.directories) = (known.incarnation, known.directories.clone());
        }
        let level = self.model.version();
        match self.random.below(36) {
            0 => request.id = NodeId(-1),
            1 => request.cluster.clear(),
            2 => request.directories.clear(),
            3 => request.directories.push(Uuid(99)),
            4 => request.directories.extend(request.directories.first().copied()),
            5 => request.directories.push(Uuid(100 + 10 * self.broker().0 as u128)),
            6 => _ = request.features.remove(VERSION),
            7 => _ = request.features.remove(ELR),
            8..12 => {
                let levels =
                    self.random.pick(&[(level, level), (level, level + 1), (level + 1, 30), (7, level - 1)]);
                request.features.insert(VERSION.to_owned(), levels);
            }
            12 => _ = request.features.insert(ELR.to_owned(), self.random.pick(&[(1, 1), (-1, 1)])),
            _ => {}
        }
        request
    }

    fn updates(&mut self) -> Vec<(String, i16)> {
        let level = self.model.version();
        let version =
            (VERSION.to_owned(), self.random.pick(&[level - 1, level, level + 1, level + 1, 23, 31]));
        let elr = (ELR.to_owned(), self.random.pick(&[-1, 0, 1, 1, 1, 1, 2]));
        match self.random.below(8) {
            0 => vec![elr, ("unknown.version".to_owned(), 0)],
            1 => vec![version, elr],
            2 => vec![elr, version],
            3..5 => vec![version],
            _ => vec![elr],
        }
    }

    fn setting(&mut self) -> (String, String) {
        let (key, values): (_, &[_]) = if self.random.one_in(3) {
            (UNCLEAN_ELECTION, &["true", "false"])
        } else {
            (MIN_ISR, &["1", "2", "3"])
        };
        (
            key.to_owned(),
            if self.random.one_in(12) { INVALID_VALUE } else { self.random.pick(values) }.to_owned(),
        )
    }

    fn changes(&mut self) -> (ConfigResource, Vec<ConfigChange>) {
        let resource = match self.random.below(4) {
            0 => ConfigResource::Broker(None),
            1 => ConfigResource::Broker(Some(self.broker())),
            _ => ConfigResource::Topic(self.known_name()),
        };
        let change = |run: &mut Self| {
            let (key, value) = run.setting();
            let operation = match run.random.below(12) {
                0 => ConfigOperation::Append(value),
                1..4 => ConfigOperation::Delete,
                _ => ConfigOperation::Set(value),
            };
            ConfigChange { key, operation }
        };
        (resource, self.some(change))
    }

    fn name(&mut self) -> String {
        match self.random.below(12) {
            0 => self.random.pick(&["", ".", "..", "a b", METADATA_TOPIC]).to_owned(),
            1 => "n".repeat(self.random.pick(&[249, 249, 250, 251])),
            2 | 3 => self.random.pick(&[OFFSETS_TOPIC, "__consumer.offsets"]).to_owned(),
            _ => self.random.pick(&["a", "b-2", "a.b", "a_b", "a.b_c", "a_b.c"]).to_owned(),
        }
    }

    pub(super) fn known_name(&mut self) -> String {
        let names: Vec<_> = self.model.topics.values().map(|topic| topic.name.clone()).collect();
        if names.is_empty() || self.random.one_in(10) { self.name() } else { self.random.pick(&names) }
    }

    fn reference(&mut self) -> TopicReference {
        let name = self.known_name();
        if self.random.one_in(2) {
            TopicReference::Id(self.model.topic_id(&name).unwrap_or_default())
        } else {
            TopicReference::Name(name)
        }
    }

    fn assignments(&mut self, count: usize, factor: usize) -> Vec<Vec<NodeId>> {
        let mut replicas = || {
            let (first, step) = (self.random.below(4), self.random.pick(&[1, 1, 1, 3, 3, 2]));
            let factor = factor.saturating_add_signed(self.random.slip(10) as isize);
            (0..factor).map(|at| NodeId(((first + at * step) % 4) as i32)).collect()
        };
        (0..count).map(|_| replicas()).collect()
    }

    fn topic(&mut self) -> NewTopic {
        let (name, partitions) = (self.name(), self.random.pick(&[-2, -1, -1, 0, 1, 1, 1, 2, 3, 4, 8]));
        let mut topic = new_topic(name, partitions, self.random.pick(&[-1, -1, 0, 1, 2, 2, 3, 3, 3, 4]));
        topic.configs.extend(self.random.one_in(2).then(|| self.setting()));
        match self.random.below(16) {
            // Too many replicas, so that only the error shows whether the limit applies.
            0 => (topic.partitions, topic.replication_factor) = (PER_REQUEST + self.random.pick(&[0, 1]), 9),
            1..6 => {
                let (count, factor) = (self.random.pick(&[1, 2]), self.random.pick(&[1, 2, 3]));
                topic.assignments = self.assignments(count, factor);
                (topic.partitions, topic.replication_factor) =
                    self.random.pick(&[(-1, -1), (-1, -1), (-1, -1), (1, -1), (-1, 1)]);
            }
            _ => {}
        }
        topic
    }

    fn more(&mut self) -> MorePartitions {
        let name = self.known_name();
        let partitions = self.model.topic_id(&name).map(|id| &self.model.topics[&id].partitions);
        let factor = partitions.and_then(|all| all.get(&0)).map_or(1, |first| first.state.replicas.len());
        let (had, added) =
            (partitions.map_or(0, BTreeMap::len) as i32, self.random.pick(&[-1, 0, 1, 1, 1, 2, 2]));
        if self.random.one_in(4) {
            let count = had + PER_REQUEST + self.random.slip(2);
            return MorePartitions { name, count, assignments: vec![Vec::new()] };
        }
        let given = self.random.pick(&[0, 0, added, added, 1]).max(0) as usize;
        MorePartitions { name, count: had + added, assignments: self.assignments(given, factor) }
    }

    fn proposal(&mut self, topic: Uuid, index: i32) -> (Uuid, i32, AlterPartition) {
        let state = self.model.topics[&topic].partitions[&index].state.clone();
        let leader = state.leader.filter(|_| !self.random.one_in(16)).unwrap_or(state.replicas[0]);
        let mut members = self.random.most_of(&state.replicas);
        members.retain(|id| *id != leader && (self.model.is_active(*id) || self.random.one_in(4)));
        members.insert(self.random.below(members.len() + 1), leader);
        match self.random.below(24) {
            0 => members.retain(|id| *id != leader),
            1 | 2 => members.push(self.broker()),
            _ => {}
        }
        let recovers = !self.random.one_in(if state.recovery == LeaderRecovery::Recovering { 2 } else { 12 });
        let proposal = AlterPartition {
            leader,
            broker_epoch: self.broker_epoch(leader, 20),
            leader_epoch: state.leader_epoch + self.random.slip(16),
            partition_epoch: state.partition_epoch + self.random.slip(16),
            isr: members
                .into_iter()
                .map(|id| (id, if self.random.one_in(4) { -1 } else { self.broker_epoch(id, 20) }))
                .collect(),
            recovery: if recovers { LeaderRecovery::Recovered } else { LeaderRecovery::Recovering },
        };
        (Uuid(topic.0 ^ u128::from(self.random.one_in(40))), index + self.random.slip(40), proposal)
    }
}
