//! A cluster on simulated disks, and the client calls and checks that the tests share.

mod driver;

use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::{BatchBuilder, batches};
use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, ControllerResponse, NewTopic,
};
use highwater_core::partition::{Acks, PartitionError, PartitionFetch, PartitionFetched};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{NO_EPOCH, NodeId, Offset, Uuid};
use highwater_lab::Driver;
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_node::message::{
    ClientRequest, ClientResponse, Fetch, FetchPartition, FetchReader, Input, ListOffsets, ListedOffset,
    LogId, OffsetAt, OffsetQuery, OffsetReader, PeerResponse, Produce, TopicPartition,
};
use highwater_node::{Node, NodeConfig, Roles};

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

    /// Begins a controlled shutdown.
    pub(crate) fn deliver_shut_down(&mut self, id: i32) {
        self.tell(id, Input::ShutDown);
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
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: -1,
            replication_factor: -1,
            assignments: replicas.iter().map(ids).collect(),
            configs: configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        };
        let request = ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false };
        let Some(ControllerResponse::CreateTopics(Ok(created))) = self.controller_request(id, request) else {
            panic!("no answer to CreateTopics");
        };
        let topic = *created[0].as_ref().expect("the topic is created");
        let partitions: Vec<_> =
            (0..replicas.len() as i32).map(|partition| TopicPartition { topic, partition }).collect();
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
            leader.is_some_and(|replica| {
                let mut found = replica.isr.clone();
                found.sort_unstable();
                found == expected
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
            LogId::Partition(partition) => node.replica(partition).expect("a replica").log.start(),
        };
        let batches = node.read(log, start, usize::MAX).expect("a log that can be read");
        batches.into_iter().flat_map(|(_, _, bytes)| bytes).collect()
    }
}

/// A batch of these values, as a producer sends it.
pub(crate) fn records(values: &[&str]) -> Bytes {
    let mut batch = BatchBuilder::new(0, NO_EPOCH);
    for value in values {
        batch.record(0, Some(b""), Some(value.as_bytes()));
    }
    batch.build().into()
}

pub(crate) fn produce_request(partition: TopicPartition, acks: Acks, values: &[&str]) -> ClientRequest {
    ClientRequest::Produce(Produce {
        acks,
        timeout_ms: 30_000,
        partitions: vec![(partition, records(values))],
    })
}

pub(crate) fn fetch_request(partition: TopicPartition, offset: Offset, max_wait_ms: u32) -> ClientRequest {
    let fetch = PartitionFetch { leader_epoch: NO_EPOCH, offset, last_epoch: NO_EPOCH };
    let partitions = vec![FetchPartition { partition, fetch, max_bytes: 1 << 20 }];
    let reader = FetchReader::Consumer;
    ClientRequest::Fetch(Fetch { reader, max_wait_ms, min_bytes: 1, max_bytes: 1 << 20, partitions })
}

/// The result of a produce request for one partition.
pub(crate) fn produced(response: ClientResponse) -> Result<Offset, PartitionError> {
    match response {
        ClientResponse::Produce(answers) if answers.len() == 1 => answers
            .into_iter()
            .map(|(_, result)| result)
            .next()
            .map_or(Err(PartitionError::InvalidRequest), |result| {
                result.map(|produced| produced.base).map_err(|refusal| refusal.error)
            }),
        other => panic!("{other:?}"),
    }
}

/// The result of a fetch for one partition.
pub(crate) fn fetched(response: ClientResponse) -> (PartitionFetched, Bytes) {
    match response {
        ClientResponse::Fetch(mut answers) if answers.len() == 1 => {
            let part = answers.remove(0);
            (part.answer, part.records)
        }
        other => panic!("{other:?}"),
    }
}

/// A ListOffsets request for one partition.
pub(crate) fn offset_request(partition: TopicPartition, at: OffsetAt) -> ClientRequest {
    let partitions = vec![OffsetQuery { partition, leader_epoch: NO_EPOCH, at }];
    ClientRequest::ListOffsets(ListOffsets { reader: OffsetReader::Client, partitions })
}

/// The result of a ListOffsets request for one partition.
pub(crate) fn listed(response: ClientResponse) -> Result<Option<ListedOffset>, PartitionError> {
    match response {
        ClientResponse::ListOffsets(answers) if answers.len() == 1 => answers[0].1,
        other => panic!("{other:?}"),
    }
}

/// The values of the data records of these batches.
pub(crate) fn values_of(bytes: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    for batch in batches(bytes).map(|batch| batch.expect("a sound batch")) {
        if !batch.header().is_control() {
            for record in batch.records().expect("not compressed") {
                let value = record.expect("a sound record").value.unwrap_or_default().to_vec();
                values.push(String::from_utf8(value).expect("text"));
            }
        }
    }
    values
}
