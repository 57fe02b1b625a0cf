//! Polls the nodes four times a second, using the client protocol.
//!
//! | information | request |
//! |---|---|
//! | the leader of the coordination ensemble | the word `srvr`, to each server |
//! | the controller that ZooKeeper elected | DescribeCluster |
//! | the quorum's leader and log end offsets | DescribeQuorum, directly to each controller |
//! | leaders, epochs, ISR and ELR as a broker sees them | DescribeTopicPartitions |
//! | a replica's log end offset | ListOffsets as replica -2, which each replica answers for itself |
//! | a replica's high watermark | Fetch as replica -3 at the end of its log |
//!
//! If brokers disagree about a partition, the highest leader epoch wins. On a tie, the partition's leader
//! wins.
//!
//! # Invariants
//! - Polling never blocks on a node. Each request times out after [`RESPONSE_TIMEOUT`], and the node's state is then
//!   unknown.
//! - A slow cluster is polled less often, so that polling takes at most a quarter of the time.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use highwater_client::{Connection, ConnectionConfig};
use highwater_security::Connector;
use highwater_wire::messages::describe_quorum::request::{PartitionData, TopicData};
use highwater_wire::messages::describe_topic_partitions::response::DescribeTopicPartitionsResponseTopic;
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic, ReplicaState as FetchReplica};
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::{
    DescribeClusterRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest, FetchRequest,
    ListOffsetsRequest,
};
use highwater_wire::{Str, Uuid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::layout::{Layout, loopback};
use crate::state::{
    Observation, PartitionState, QuorumState, QuorumView, ReplicaState, ServerMode, ServerState,
};

/// The polling interval.
const INTERVAL: Duration = Duration::from_millis(250);

/// The response timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of partitions polled.
pub(crate) const PARTITIONS_MAX: i32 = 200;

/// The debugging replica id, which may read followers and past the high watermark.
const DEBUG: i32 = -2;
/// The same for a fetch, in which the debugging id is a consumer.
const FUTURE_REPLICA: i32 = -3;

/// The `timestamp` value that requests the end of a log.
const LATEST: i64 = -1;

/// A node, and the connections to it.
struct Poller {
    node: i32,
    broker: Option<Line>,
    controller: Option<Line>,
    /// The client address of its coordination server.
    server: Option<SocketAddr>,
    /// Whether ZooKeeper elects the controller.
    is_on_zookeeper: bool,
}

/// A connection that reconnects after it breaks.
struct Line {
    place: String,
    connector: Connector,
    connection: Option<Connection>,
}

/// What one node reported.
#[derive(Default)]
struct Report {
    belief: Option<QuorumView>,
    quorum: Option<QuorumState>,
    server: Option<ServerState>,
    controller: Option<i32>,
    topics: Option<Vec<DescribeTopicPartitionsResponseTopic>>,
    more: bool,
    ends: BTreeMap<(Str, i32), Ends>,
}

/// A replica's offsets.
#[derive(Debug, Clone, Copy, Default)]
struct Ends {
    log_end: Option<i64>,
    high_watermark: Option<i64>,
}

/// Polls the nodes until the receiver is dropped. With `as_node`, it uses the listeners for nodes.
pub(crate) async fn watch(
    layout: Layout,
    as_node: Option<Connector>,
    answering: watch::Receiver<BTreeSet<i32>>,
    seen: mpsc::Sender<Observation>,
) {
    let line = |port| Line {
        place: loopback(port).to_string(),
        connector: as_node.clone().unwrap_or_default(),
        connection: None,
    };
    let mut pollers: Vec<Poller> = layout
        .nodes
        .iter()
        .map(|node| Poller {
            node: node.id,
            broker: node
                .broker
                .map(|ports| line(if as_node.is_some() { ports.internal } else { ports.client })),
            controller: node.controller.map(line),
            server: node.coordination.map(|ports| loopback(ports.client)),
            is_on_zookeeper: layout.is_on_zookeeper(),
        })
        .collect();
    loop {
        let began = Instant::now();
        let requested = answering.borrow().clone();
        let mut polls = JoinSet::new();
        for mut poller in pollers.drain(..) {
            let is_asked = requested.contains(&poller.node);
            polls.spawn(async move {
                let report = if is_asked { poller.poll().await } else { poller.disconnect() };
                (poller, report)
            });
        }
        let mut all = BTreeMap::new();
        for (poller, report) in polls.join_all().await {
            all.insert(poller.node, report);
            pollers.push(poller);
        }
        if seen.send(merge(all)).await.is_err() {
            return;
        }
        sleep(INTERVAL.max(began.elapsed() * 4) - began.elapsed()).await;
    }
}

impl Line {
    async fn connection(&mut self) -> Option<Connection> {
        if self.connection.as_ref().is_none_or(Connection::is_closed) {
            let config = ConnectionConfig {
                client_id: Str::from_static("highwater-cluster"),
                connect_timeout: RESPONSE_TIMEOUT,
                request_timeout: RESPONSE_TIMEOUT,
                frame_bytes_max: 16 << 20,
            };
            self.connection = Connection::open_secured(&self.place, &config, &self.connector).await.ok();
        }
        self.connection.clone()
    }
}

impl Poller {
    /// Drops the connections to a node that cannot respond.
    fn disconnect(&mut self) -> Report {
        for line in [&mut self.broker, &mut self.controller].into_iter().flatten() {
            line.connection = None;
        }
        Report::default()
    }

    async fn poll(&mut self) -> Report {
        let (quorum, server, replicas) = tokio::join!(
            async { quorum(self.controller.as_mut()?).await },
            async { timeout(RESPONSE_TIMEOUT, ask_server(self.server?)).await.ok()?.ok()? },
            async { replicas(self.broker.as_mut()?, self.node, self.is_on_zookeeper).await },
        );
        let mut report = replicas.unwrap_or_default();
        report.server = server;
        if let Some((belief, quorum)) = quorum {
            (report.belief, report.quorum) = (Some(belief), quorum);
        }
        report
    }
}

/// Queries a coordination server's state.
pub(crate) async fn ask_server(address: SocketAddr) -> io::Result<Option<ServerState>> {
    /// The maximum size of a `srvr` response.
    const ANSWER_MAX: u64 = 4 << 10;
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"srvr").await?;
    let mut answer = String::new();
    stream.take(ANSWER_MAX).read_to_string(&mut answer).await?;
    Ok(server_state(&answer))
}

fn server_state(answer: &str) -> Option<ServerState> {
    if answer.contains("not currently serving") {
        return Some(ServerState { mode: ServerMode::Looking, zxid: 0 });
    }
    let value = |key: &str| answer.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    let mode = match value("Mode:")? {
        "leader" => ServerMode::Leader,
        "follower" => ServerMode::Follower,
        "standalone" => ServerMode::Standalone,
        _ => return None,
    };
    Some(ServerState { mode, zxid: u64::from_str_radix(value("Zxid:")?.strip_prefix("0x")?, 16).ok()? })
}

/// Queries a controller's view of the quorum, and the full quorum state if it is the leader.
async fn quorum(line: &mut Line) -> Option<(QuorumView, Option<QuorumState>)> {
    let connection = line.connection().await?;
    let topic = TopicData {
        topic_name: Str::from_static("__cluster_metadata"),
        partitions: vec![PartitionData { partition_index: 0 }],
    };
    let answer = connection.ask(&DescribeQuorumRequest { topics: vec![topic] }).await.ok()?;
    let report = answer.topics.into_iter().next()?.partitions.into_iter().next()?;
    let leader = (report.leader_id >= 0).then_some(report.leader_id);
    let belief = QuorumView { leader, epoch: report.leader_epoch };
    let leads = report.error_code == 0 && leader.is_some();
    let state = leads.then(|| QuorumState {
        leader: report.leader_id,
        epoch: report.leader_epoch,
        high_watermark: report.high_watermark,
        ends: report.current_voters.iter().map(|voter| (voter.replica_id, voter.log_end_offset)).collect(),
    });
    Some((belief, state))
}

/// Queries a broker's view of all partitions, and the offsets of its own replicas.
async fn replicas(line: &mut Line, node: i32, is_on_zookeeper: bool) -> Option<Report> {
    let connection = line.connection().await?;
    let request =
        DescribeTopicPartitionsRequest { response_partition_limit: PARTITIONS_MAX, ..Default::default() };
    let answer = connection.ask(&request).await.ok()?;
    let mut report = Report { more: answer.next_cursor.is_some(), ..Report::default() };
    let own: Vec<(Str, Uuid, Vec<i32>)> = answer
        .topics
        .iter()
        .filter_map(|topic| {
            let held = topic.partitions.iter().filter(|partition| partition.replica_nodes.contains(&node));
            let held: Vec<i32> = held.map(|partition| partition.partition_index).collect();
            (!held.is_empty()).then(|| Some((topic.name.clone()?, topic.topic_id, held)))?
        })
        .collect();
    if let Some(ends) = log_ends(&connection, &own).await {
        report.ends = ends;
        high_watermarks(&connection, &own, &mut report.ends).await;
    }
    report.topics = Some(answer.topics);
    if is_on_zookeeper {
        let answer = connection.ask(&DescribeClusterRequest::default()).await.ok()?;
        report.controller = (answer.controller_id >= 0).then_some(answer.controller_id);
    }
    Some(report)
}

async fn log_ends(
    connection: &Connection,
    own: &[(Str, Uuid, Vec<i32>)],
) -> Option<BTreeMap<(Str, i32), Ends>> {
    let partition = |index: &i32| ListOffsetsPartition {
        partition_index: *index,
        timestamp: LATEST,
        ..Default::default()
    };
    let topics = own.iter().map(|(name, _, held)| ListOffsetsTopic {
        name: name.clone(),
        partitions: held.iter().map(partition).collect(),
    });
    let request = ListOffsetsRequest { replica_id: DEBUG, topics: topics.collect(), ..Default::default() };
    let answer = connection.ask(&request).await.ok()?;
    let ends = answer.topics.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |partition| {
            let log_end = (partition.error_code == 0).then_some(partition.offset);
            ((topic.name.clone(), partition.partition_index), Ends { log_end, high_watermark: None })
        })
    });
    Some(ends.collect())
}

async fn high_watermarks(
    connection: &Connection,
    own: &[(Str, Uuid, Vec<i32>)],
    ends: &mut BTreeMap<(Str, i32), Ends>,
) {
    let topics = own.iter().map(|(name, id, held)| {
        let at_end = held.iter().filter_map(|index| {
            let fetch_offset = ends.get(&(name.clone(), *index))?.log_end?;
            Some(FetchPartition {
                partition: *index,
                fetch_offset,
                partition_max_bytes: 1,
                ..Default::default()
            })
        });
        FetchTopic { topic_id: *id, partitions: at_end.collect(), ..Default::default() }
    });
    let request = FetchRequest {
        max_wait_ms: 0,
        max_bytes: 1,
        topics: topics.collect(),
        replica_state: FetchReplica { replica_id: FUTURE_REPLICA, replica_epoch: -1 },
        ..Default::default()
    };
    let Ok(answer) = connection.ask(&request).await else { return };
    for topic in answer.responses {
        let Some((name, ..)) = own.iter().find(|(_, id, _)| *id == topic.topic_id) else { continue };
        for partition in topic.partitions {
            if let Some(ends) = ends.get_mut(&(name.clone(), partition.partition_index)) {
                ends.high_watermark = (partition.high_watermark >= 0).then_some(partition.high_watermark);
            }
        }
    }
}

/// Merges the reports of all nodes.
fn merge(all: BTreeMap<i32, Report>) -> Observation {
    let mut seen = Observation::default();
    let mut partitions: BTreeMap<(Str, i32), (bool, PartitionState)> = BTreeMap::new();
    let mut named: BTreeMap<i32, usize> = BTreeMap::new();
    let mut anybody = false;
    for (node, report) in &all {
        if let Some(server) = report.server {
            seen.servers.insert(*node, server);
        }
        if let Some(controller) = report.controller {
            *named.entry(controller).or_default() += 1;
        }
        if let Some(belief) = report.belief {
            seen.beliefs.insert(*node, belief);
        }
        // Two nodes may claim to lead, in different epochs.
        if let Some(quorum) = &report.quorum
            && seen.quorum.as_ref().is_none_or(|best| quorum.epoch > best.epoch)
        {
            seen.quorum = Some(quorum.clone());
        }
        let Some(topics) = &report.topics else { continue };
        anybody = true;
        seen.more_partitions |= report.more;
        for topic in topics {
            let Some(name) = &topic.name else { continue };
            for partition in &topic.partitions {
                let leads = partition.leader_id == *node;
                let state = PartitionState {
                    topic: name.to_string(),
                    partition: partition.partition_index,
                    leader: (partition.leader_id >= 0).then_some(partition.leader_id),
                    leader_epoch: partition.leader_epoch,
                    isr: partition.isr_nodes.clone(),
                    elr: partition.eligible_leader_replicas.clone().unwrap_or_default(),
                    replicas: partition
                        .replica_nodes
                        .iter()
                        .map(|replica| ReplicaState { node: *replica, log_end: None, high_watermark: None })
                        .collect(),
                };
                let key = (name.clone(), partition.partition_index);
                let is_better = partitions.get(&key).is_none_or(|(leader_says, best)| {
                    (state.leader_epoch, leads) > (best.leader_epoch, *leader_says)
                });
                if is_better {
                    partitions.insert(key, (leads, state));
                }
            }
        }
    }
    // A broker that knows of no controller names itself.
    let answers: usize = named.values().sum();
    seen.controller = named.into_iter().find(|(_, brokers)| brokers * 2 > answers).map(|(id, _)| id);
    for (key, (_, partition)) in &mut partitions {
        for replica in &mut partition.replicas {
            if let Some(ends) = all.get(&replica.node).and_then(|report| report.ends.get(key)) {
                (replica.log_end, replica.high_watermark) = (ends.log_end, ends.high_watermark);
            }
        }
    }
    seen.partitions = anybody.then(|| partitions.into_values().map(|(_, partition)| partition).collect());
    seen
}
