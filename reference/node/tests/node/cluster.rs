//! A cluster on simulated disks, and the client calls and checks that the tests share.

pub(crate) mod driver;
mod requests;

use std::time::Duration;

use bytes::Bytes;
use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, ControllerResponse, NewTopic,
    TopicReference,
};
use highwater_core::partition::{Acks, PartitionError, PartitionFetched};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{NodeId, Offset, Uuid};
use highwater_lab::Driver;
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_node::message::{ClientRequest, ClientResponse, Input, LogId, PeerResponse, TopicPartition};
use highwater_node::{Node, NodeConfig, ReplicaView, Roles};

pub(crate) use requests::*;

pub(crate) type Cluster = driver::Cluster<SimulatedDisk>;

/// Nodes 1 to 3, each a broker and a controller. `adapt` changes their configuration.
pub(crate) fn combined(adapt: impl Fn(&mut NodeConfig)) -> Cluster {
    Cluster::start((1..=3).map(|id| (id, Roles::COMBINED)), adapt)
}

/// [`combined`] nodes with the default configuration, once they have settled.
pub(crate) fn settled() -> Cluster {
    settled_with(|_| {})
}

/// [`combined`] nodes, once they have settled.
pub(crate) fn settled_with(adapt: impl Fn(&mut NodeConfig)) -> Cluster {
    let mut cluster = combined(adapt);
    cluster.settle();
    cluster
}

/// Brokers 1 to 3 and the controller 9, once they have settled.
pub(crate) fn separate(adapt: impl Fn(&mut NodeConfig)) -> Cluster {
    let mut cluster =
        Cluster::start((1..=3).map(|id| (id, Roles::BROKER)).chain([(9, Roles::CONTROLLER)]), adapt);
    cluster.settle();
    cluster
}

/// A [`settled`] cluster with a topic "orders", whose only partition has these replicas.
pub(crate) fn orders(replicas: &[i32]) -> (Cluster, TopicPartition) {
    orders_with(replicas, |_| {})
}

/// The same, and `adapt` changes the nodes' configuration.
pub(crate) fn orders_with(replicas: &[i32], adapt: impl Fn(&mut NodeConfig)) -> (Cluster, TopicPartition) {
    let mut cluster = settled_with(adapt);
    let partition = cluster.create_topic(1, "orders", replicas);
    (cluster, partition)
}

/// Snapshots the metadata log every kilobyte, and sends snapshots in small chunks.
pub(crate) fn small_snapshots(config: &mut NodeConfig) {
    config.metadata_snapshot_bytes = 1_000;
    config.quorum_snapshot_chunk_bytes = 300;
}

impl Cluster {
    /// Formats and starts nodes; `adapt` changes their configuration.
    pub(crate) fn start(
        nodes: impl IntoIterator<Item = (i32, Roles)>,
        adapt: impl Fn(&mut NodeConfig),
    ) -> Self {
        let nodes: Vec<(i32, Roles)> = nodes.into_iter().collect();
        let directory = |id: i32| Uuid(0x1000 + id as u128);
        let voters: Vec<ReplicaKey> = nodes
            .iter()
            .filter(|(_, roles)| roles.controller)
            .map(|(id, _)| ReplicaKey { id: NodeId(*id), directory: directory(*id) })
            .collect();
        let mut cluster = Self::new(Duration::from_millis(1));
        for (id, roles) in nodes {
            let mut config = NodeConfig::new(NodeId(id), roles, "a-cluster", directory(id), voters.clone());
            config.default_replication_factor = 3;
            config.min_insync_replicas = 2;
            config.replica_lag_time_max = Duration::from_secs(3);
            adapt(&mut config);
            let disk = SimulatedDisk::new(id as u64);
            Node::format(&config, &disk).expect("an empty disk can be formatted");
            cluster.configs.insert(NodeId(id), config);
            cluster.disks.insert(NodeId(id), disk);
            cluster.restart(id).expect("a formatted disk can be opened");
        }
        cluster
    }

    /// Makes the nodes queue their disk work, as in the server.
    pub(crate) fn queue_disk_work(&mut self) {
        self.slow_operations = Some(SimulatedDisk::slow_operations);
        self.nodes.values_mut().for_each(Node::queue_disk_work);
    }

    /// The node of each report that contains `text`, sorted.
    pub(crate) fn reporters(&self, text: &str) -> Vec<i32> {
        let reports = self.reports.iter().filter(|(_, report)| report.contains(text));
        let mut ids: Vec<i32> = reports.map(|(id, _)| id.0).collect();
        ids.sort_unstable();
        ids
    }

    /// Cuts a node's power. It loses its unflushed writes.
    pub(crate) fn crash(&mut self, id: i32) {
        self.remove(id);
        self.disks[&NodeId(id)].crash(Loss::Everything);
    }

    /// Kills a node's process. Its writes survive.
    pub(crate) fn kill(&mut self, id: i32) {
        self.remove(id);
        self.disks[&NodeId(id)].crash(Loss::Nothing);
    }

    /// Lets `tamper` change `times` responses. It is passed the receiver, and returns whether it changed the
    /// response.
    pub(crate) fn tamper_with(
        &mut self,
        mut times: u32,
        mut tamper: impl FnMut(NodeId, &mut PeerResponse) -> bool + 'static,
    ) {
        self.tamper = Some(Box::new(move |_, to, response| {
            if times > 0 && tamper(to, response) {
                times -= 1;
            }
            true
        }));
    }

    /// Drops the next response that matches `is_meant`, which is passed the receiver.
    pub(crate) fn lose_one(&mut self, is_meant: impl Fn(NodeId, &PeerResponse) -> bool + 'static) {
        let mut lost = false;
        self.tamper = Some(Box::new(move |_, to, response| {
            let arrives = lost || !is_meant(to, response);
            lost |= !arrives;
            arrives
        }));
    }

    /// Sends a request and waits for the response. Returns `None` if the node stops first.
    pub(crate) fn ask_while_running(&mut self, id: i32, request: ClientRequest) -> Option<ClientResponse> {
        let token = self.send(id, request);
        self.pass_until(Duration::MAX, |cluster| {
            cluster.answers.contains_key(&token) || cluster.node(id).stopped()
        });
        self.answer(token)
    }

    /// Delivers an input to a node.
    pub(crate) fn tell(&mut self, id: i32, input: Input) {
        self.receive((NodeId(id), input));
    }

    /// Drops all responses to follower fetches that match `is_meant`, which is passed the sender and the receiver.
    pub(crate) fn lose_fetched(&mut self, is_meant: impl Fn(i32, i32) -> bool + 'static) {
        self.tamper = Some(Box::new(move |from, to, response| {
            !(matches!(response, PeerResponse::Fetch(_)) && is_meant(from.0, to.0))
        }));
    }

    /// A node's replica of a partition.
    pub(crate) fn replica(&self, id: i32, partition: TopicPartition) -> ReplicaView<'_> {
        self.node(id).replica(partition).expect("a replica")
    }

    /// Waits until a broker other than `old` leads the partition, and returns it.
    pub(crate) fn leader_after(&mut self, old: i32, partition: TopicPartition) -> i32 {
        let has_moved = |cluster: &Self| cluster.leader(partition).is_some_and(|id| id != old);
        self.run_until("another leader", Duration::from_secs(30), has_moved);
        self.leader(partition).expect("a leader")
    }

    /// Deletes a topic through node 2.
    pub(crate) fn delete_topic(&mut self, name: &str) {
        let request = ControllerRequest::DeleteTopics(vec![TopicReference::Name(name.to_owned())]);
        self.controller_request(2, request).expect("a response");
    }

    /// Creates a topic with one partition through node `id`, and waits for its leader.
    pub(crate) fn create_topic(&mut self, id: i32, name: &str, replicas: &[i32]) -> TopicPartition {
        self.create_topic_with(id, name, &[replicas], &[])[0]
    }

    /// Creates a topic with a partition for each list of replicas, and waits for their leaders.
    pub(crate) fn create_topic_with(
        &mut self,
        id: i32,
        name: &str,
        replicas: &[&[i32]],
        configs: &[(&str, &str)],
    ) -> Vec<TopicPartition> {
        let ids = |replicas: &&[i32]| replicas.iter().map(|id| NodeId(*id)).collect();
        let assignments = replicas.iter().map(ids).collect();
        let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let topic = NewTopic { assignments, configs, ..new_topic(name, -1, -1) };
        let partitions = self.create(id, topic, replicas.len() as i32);
        self.run_until("leaders", Duration::from_secs(10), |cluster| {
            partitions.iter().all(|partition| cluster.leader(*partition).is_some())
        });
        partitions
    }

    /// Changes a setting through node 1, and waits for it to propagate.
    pub(crate) fn configure(&mut self, resource: ConfigResource, key: &str, value: &str) {
        let operation = ConfigOperation::Set(value.to_owned());
        let changes = vec![(resource, vec![ConfigChange { key: key.to_owned(), operation }])];
        let request = ControllerRequest::AlterConfigs { changes, validate_only: false };
        match self.controller_request(1, request) {
            Some(ControllerResponse::AlterConfigs(Ok(results))) => assert_eq!(results, [Ok(())]),
            other => panic!("{other:?}"),
        }
        self.run_for(Duration::from_secs(1));
    }

    pub(crate) fn produce(
        &mut self,
        id: i32,
        partition: TopicPartition,
        acks: Acks,
        value: &str,
    ) -> Result<Offset, PartitionError> {
        let request = produce_request(partition, acks, &[value]);
        produced(self.ask(id, request))
    }

    /// Produces a value with `acks=all`, which must succeed.
    pub(crate) fn commit(&mut self, id: i32, partition: TopicPartition, value: &str) {
        self.produce(id, partition, Acks::All, value).expect("acknowledged");
    }

    /// Consumes from offset 0. Returns the values and the high watermark.
    pub(crate) fn consume(&mut self, id: i32, partition: TopicPartition) -> (Vec<String>, Offset) {
        let (mut values, mut offset) = (Vec::new(), 0);
        loop {
            let (fetched, bytes) = self.fetch(id, partition, offset, 0);
            assert_eq!(fetched.error, None, "fetching {offset} of {partition:?} from {id}");
            if bytes.is_empty() {
                return (values, fetched.high_watermark);
            }
            values.extend(values_of(&bytes));
            offset = fetched.records.last().expect("what the bytes are").end;
        }
    }

    pub(crate) fn fetch(
        &mut self,
        id: i32,
        partition: TopicPartition,
        offset: Offset,
        max_wait_ms: u32,
    ) -> (PartitionFetched, Bytes) {
        fetched(self.ask(id, fetch_request(partition, offset, max_wait_ms)))
    }

    /// The active controller, and one of the other nodes among 1 to 3.
    pub(crate) fn active_and_another(&self) -> (i32, i32) {
        let active = self.active().expect("a controller");
        (active, (1..=3).find(|&id| id != active).expect("another"))
    }

    /// Waits until the partition's leader sees this ISR.
    pub(crate) fn run_until_isr(&mut self, partition: TopicPartition, isr: &[i32]) {
        let expected: Vec<NodeId> = isr.iter().map(|id| NodeId(*id)).collect();
        self.run_until(&format!("ISR {isr:?}"), Duration::from_secs(120), |cluster| {
            let leader = cluster.leader(partition).and_then(|id| cluster.node(id).replica(partition));
            leader.is_some_and(|mut replica| {
                replica.isr.sort_unstable();
                replica.isr == expected
            })
        });
    }

    /// Asserts that the logs of two nodes have the same bytes.
    pub(crate) fn assert_same_log(&self, partition: TopicPartition, one: i32, other: i32) {
        let bytes = |id| self.bytes_of(id, LogId::Partition(partition));
        assert_eq!(bytes(one), bytes(other), "nodes {one} and {other}");
    }

    /// All bytes of a node's log.
    pub(crate) fn bytes_of(&self, id: i32, log: LogId) -> Vec<u8> {
        let node = self.node(id);
        let start = match log {
            LogId::Metadata => node.metadata().log.start(),
            LogId::Partition(partition) => self.replica(id, partition).log.start(),
        };
        let batches = node.read(log, start, usize::MAX).expect("a log that can be read");
        batches.into_iter().flat_map(|(_, _, bytes)| bytes).collect()
    }
}
